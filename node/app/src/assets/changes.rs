//! Differences in packages and findings between two images.

use crate::error::AppError;
use crate::findings::vulnerabilities;
use crate::handler::Handlers;
use crate::identity::Identity;
use crate::{Context, blocking};
use kedge_api::kedge::changes::{
    FindingChange, GetImageChanges, ImageChanges, ImageChangesQuery, Operations, PackageChange,
};
use kedge_artifact::finding::{Finding, Matches};
use kedge_artifact::package::PackageKind;
use kedge_artifact::sbom::Sbom;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(get_image_changes)
}

type Versions<'a> = BTreeMap<(PackageKind, &'a str), BTreeSet<&'a str>>;

fn versions(sbom: &Sbom) -> Versions<'_> {
    let mut all = Versions::new();
    for package in &sbom.packages {
        let versions = all.entry((package.kind, package.name.as_str())).or_default();
        versions.insert(package.version.as_str());
    }
    all
}

/// Returns the packages whose versions differ, sorted by kind and name. Omits the versions that
/// both SBOMs contain.
fn package_changes(before: &Sbom, after: &Sbom) -> Vec<PackageChange> {
    let (before, after) = (versions(before), versions(after));
    let names: BTreeSet<_> = before.keys().chain(after.keys()).collect();
    let empty = BTreeSet::new();
    let changes = names.into_iter().filter_map(|key| {
        let (old, new) = (before.get(key).unwrap_or(&empty), after.get(key).unwrap_or(&empty));
        let difference = |own: &BTreeSet<&str>, other: &BTreeSet<&str>| -> Vec<String> {
            own.difference(other).map(|version| (*version).to_owned()).collect()
        };
        let (kind, name) = *key;
        let (from, to) = (difference(old, new), difference(new, old));
        let change = match (from.is_empty(), to.is_empty()) {
            (true, true) => return None,
            (true, false) => "added",
            (false, true) => "removed",
            (false, false) => "changed",
        };
        Some(PackageChange {
            change: change.to_owned(),
            kind: kind.as_str().to_owned(),
            name: name.to_owned(),
            from,
            to,
        })
    });
    changes.collect()
}

/// Returns the findings in `own` that `other` does not have for any version of the same package.
fn exclusive_findings(own: &Matches, other: &Matches) -> Vec<Finding> {
    fn key(finding: &Finding) -> (PackageKind, &str, &str) {
        (finding.package_kind, &finding.package_name, &finding.vulnerability)
    }
    let other_keys: BTreeSet<_> = other.findings.iter().map(key).collect();
    let (mut seen, mut exclusive) = (BTreeSet::new(), Vec::new());
    for finding in &own.findings {
        if !other_keys.contains(&key(finding)) && seen.insert(key(finding)) {
            exclusive.push(finding.clone());
        }
    }
    exclusive
}

fn finding_change(finding: Finding) -> FindingChange {
    let finding = Arc::unwrap_or_clone(finding.shared);
    FindingChange {
        cve: finding.other_display_id(),
        vulnerability: finding.vulnerability,
        severity: finding.severity.as_str().to_owned(),
        known_exploited: finding.kev.is_some(),
        package: finding.package_name,
        version: finding.package_version,
        fix: finding.fix.versions,
    }
}

async fn get_image_changes(
    cx: &Context,
    caller: &Identity,
    GetImageChanges { image_digest: digest, query }: GetImageChanges,
) -> Result<ImageChanges, AppError> {
    let ImageChangesQuery { from } = query;
    let (before, old) = vulnerabilities::findings(cx, caller, &from).await?;
    let (after, new) = vulnerabilities::findings(cx, caller, &digest).await?;
    let (image_digest, from) = (after.image.digest, before.image.digest);
    let (packages, added, removed) = blocking(move || {
        let packages = package_changes(&before.sbom, &after.sbom);
        (packages, exclusive_findings(&new, &old), exclusive_findings(&old, &new))
    })
    .await?;
    Ok(ImageChanges {
        image_digest,
        from: from.to_string(),
        packages,
        new_findings: added.into_iter().map(finding_change).collect(),
        gone_findings: removed.into_iter().map(finding_change).collect(),
    })
}
