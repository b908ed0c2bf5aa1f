//! Combines the findings of several images, such as those of an application version.
//!
//! Each image's findings are cached while its SBOM, the advisory data and the VEX documents are
//! unchanged, so replacing one image matches only that image again.

use crate::checks::matcher::Matcher;
use crate::images::results::Results;
use crate::limits::{JOINED_AT_A_TIME, JOINED_FINDINGS_MAX, JOINED_KEPT_MAX};
use crate::runtime::fault::Fault;
use crate::runtime::recent::RecentCache;
use crate::runtime::shared::{blocking, free};
use futures::stream::{StreamExt as _, TryStreamExt as _};
use kedge_artifact::advisory::{Epss, FixState, Severity, SeverityRank};
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::{Finding, Matches};
use kedge_artifact::not_checked::{NotChecked, not_checked};
use kedge_artifact::package::PackageKind;
use kedge_artifact::sbom::Sbom;
use kedge_assess::Name;
use kedge_model::asset::StoredAsset;
use std::collections::HashMap;
use std::sync::Arc;

/// A vulnerability as one feed describes it. Shared by all affected packages.
#[derive(Debug, Clone, PartialEq)]
pub struct Vulnerability {
    pub id: String,
    /// Its CVE IDs.
    pub cves: Vec<String>,
    pub severity: SeverityRank,
    /// All severity ratings.
    pub severities: Vec<Severity>,
    /// One-line summary.
    pub summary: String,
    /// URL of the advisory.
    pub url: String,
    /// The advisory's scope, such as `debian:12`.
    pub scope: String,
    /// Known to be exploited.
    pub is_exploited: bool,
    pub epss: Option<Epss>,
}

/// A vulnerability in a package of one image.
#[derive(Debug, Clone, PartialEq)]
pub struct PackageFinding {
    pub vulnerability: Arc<Vulnerability>,
    pub kind: PackageKind,
    pub package: String,
    pub version: String,
    /// Location of the package in the image.
    pub path: String,
    /// Versions that fix the vulnerability.
    pub fixes: Vec<String>,
    /// The vendor's fix status.
    pub fix_state: FixState,
    /// Risk score, for prioritization.
    pub risk: f64,
}

/// The results for one image.
#[derive(Debug)]
pub struct ImageFindings {
    name: (Digest, String),
    /// Most severe first.
    pub findings: Vec<PackageFinding>,
    /// Gaps in the results.
    pub not_checked: Vec<NotChecked>,
    /// Number of findings that are not open.
    pub hidden_count: usize,
}

/// The results for several images, in order.
type JoinedFindings = Vec<Arc<ImageFindings>>;

/// Combines the findings of several images. Cheap to share.
pub struct Joiner {
    results: Arc<Results>,
    matcher: Arc<Matcher>,
    /// Cached results, keyed by subject, such as an application version.
    recent: RecentCache<String, JoinedFindings>,
}

impl Joiner {
    #[must_use]
    pub(crate) fn new(results: Arc<Results>, matcher: Arc<Matcher>) -> Self {
        Self { results, matcher, recent: RecentCache::new(JOINED_KEPT_MAX, JOINED_FINDINGS_MAX) }
    }

    /// Returns the current results for the assets under their names, in order. `subject` identifies the group of
    /// images, and earlier results for it are reused.
    pub async fn of(
        &self,
        subject: &str,
        images: Vec<(Box<dyn StoredAsset>, Option<Name>)>,
    ) -> Result<Arc<JoinedFindings>, Fault> {
        let known = self.recent.get(&subject.to_owned()).unwrap_or_default();
        let mut names = Vec::with_capacity(images.len());
        for (asset, name) in &images {
            names.push(self.matcher.findings_key(&**asset, name.as_ref()).await?);
        }
        if known.iter().map(|part| &part.name).eq(&names) {
            return Ok(known);
        }
        let parts: HashMap<&(Digest, String), &Arc<ImageFindings>> =
            known.iter().map(|part| (&part.name, part)).collect();
        let mut wanted = Vec::with_capacity(images.len());
        for ((asset, name), key) in images.into_iter().zip(names) {
            let part = parts.get(&key).map(|part| Arc::clone(part));
            wanted.push(async move {
                match part {
                    Some(part) => Ok(Step::Known(part)),
                    None => self.part(&*asset, name.as_ref(), key).await.map(Step::New),
                }
            });
        }
        let found = futures::stream::iter(wanted).buffered(JOINED_AT_A_TIME);
        let steps: Vec<Step> = found.try_collect().await?;
        let joined = Arc::new(blocking(move || Ok(join(steps))).await?);
        let weight = joined.iter().map(|part| part.findings.len()).sum();
        free(self.recent.insert(subject.to_owned(), weight, &joined));
        Ok(joined)
    }

    async fn part(
        &self,
        asset: &dyn StoredAsset,
        name: Option<&Name>,
        key: (Digest, String),
    ) -> Result<ImageFindings, Fault> {
        let sbom = self.results.sbom(asset).await?;
        let matches = self.matcher.findings(asset, name, Arc::clone(&sbom)).await?;
        Ok(blocking(move || Ok(part(key, &sbom, &matches))).await?)
    }
}

fn part(name: (Digest, String), sbom: &Sbom, matches: &Matches) -> ImageFindings {
    ImageFindings {
        name,
        findings: matches.findings.iter().map(found).collect(),
        not_checked: not_checked(&matches.gaps(sbom)),
        hidden_count: matches.suppressed.len(),
    }
}

fn found(finding: &Finding) -> PackageFinding {
    let vulnerability = Vulnerability {
        id: finding.vulnerability.clone(),
        cves: finding.cves.clone(),
        severity: finding.severity,
        severities: finding.severities.clone(),
        summary: finding.summary.clone(),
        url: finding.references.first().map(|link| link.url.clone()).unwrap_or_default(),
        scope: finding.scope.label(),
        is_exploited: finding.kev.is_some(),
        epss: finding.epss,
    };
    PackageFinding {
        vulnerability: Arc::new(vulnerability),
        kind: finding.package_kind,
        package: finding.package_name.clone(),
        version: finding.package_version.clone(),
        path: finding.path.clone(),
        fixes: finding.fix.versions.clone(),
        fix_state: finding.fix.state,
        risk: finding.risk.score,
    }
}

/// An image's results, either cached or newly computed.
enum Step {
    Known(Arc<ImageFindings>),
    New(ImageFindings),
}

/// Combines the results, so that each vulnerability is allocated once however many images have it.
fn join(steps: Vec<Step>) -> JoinedFindings {
    let name = |it: &Vulnerability| (it.id.clone(), it.scope.clone());
    let mut known: HashMap<(String, String), Arc<Vulnerability>> = HashMap::new();
    for step in &steps {
        if let Step::Known(part) = step {
            let all = part.findings.iter().map(|found| &found.vulnerability);
            known.extend(all.map(|it| (name(it), Arc::clone(it))));
        }
    }
    let mut whole = |mut part: ImageFindings| {
        for found in &mut part.findings {
            let first = known.entry(name(&found.vulnerability));
            let first = first.or_insert_with(|| Arc::clone(&found.vulnerability));
            if *first == found.vulnerability {
                found.vulnerability = Arc::clone(first);
            }
        }
        Arc::new(part)
    };
    let parts = steps.into_iter().map(|step| match step {
        Step::Known(part) => part,
        Step::New(part) => whole(part),
    });
    parts.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(id: &str, scope: &str) -> PackageFinding {
        let vulnerability = Vulnerability {
            id: id.into(),
            cves: Vec::new(),
            severity: SeverityRank::High,
            severities: Vec::new(),
            summary: String::new(),
            url: String::new(),
            scope: scope.into(),
            is_exploited: false,
            epss: None,
        };
        PackageFinding {
            vulnerability: Arc::new(vulnerability),
            kind: PackageKind::Deb,
            package: "a".into(),
            version: "1".into(),
            path: String::new(),
            fixes: Vec::new(),
            fix_state: FixState::Unknown,
            risk: 1.0,
        }
    }

    fn part(findings: Vec<PackageFinding>) -> ImageFindings {
        ImageFindings {
            name: (Digest::of(b"a"), String::new()),
            findings,
            not_checked: Vec::new(),
            hidden_count: 0,
        }
    }

    #[test]
    fn a_vulnerability_is_allocated_once() {
        let before = Arc::new(part(vec![found("CVE-1", "debian:12")]));
        let new = part(vec![found("CVE-1", "debian:12"), found("CVE-1", "npm")]);
        let joined = join(vec![Step::New(new), Step::Known(Arc::clone(&before))]);
        let first = &joined[0].findings;
        assert!(Arc::ptr_eq(&first[0].vulnerability, &before.findings[0].vulnerability));
        assert_eq!(first[1].vulnerability.scope, "npm");
        assert!(Arc::ptr_eq(&joined[1], &before));
    }
}
