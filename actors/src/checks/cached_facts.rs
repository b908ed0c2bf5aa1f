//! Disk caches of the facts that policy rules read about an image.
//!
//! [`CachedFacts`] replace the file list and the configuration in a re-evaluation, and are written
//! once. [`CachedFindings`] let a policy preview load thousands of images per second, and are written
//! by previews.

use crate::checks::facts::Matched;
use crate::checks::matcher::engine_version;
use crate::images::results::Dockerfile;
use crate::runtime::cache::Cache;
use kedge_artifact::extras::Extras;
use kedge_artifact::finding::{Finding, MatchEvidence, Matches, PackageFinding};
use kedge_artifact::sbom::Sbom;
use kedge_model::image::Image;
use kedge_storage::codec::{self, Stored};
use serde::{Deserialize, Serialize};

/// The facts that do not depend on the SBOM or the feeds, without the file list.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct CachedFacts {
    /// Excludes the contents of retrieved files.
    pub(super) extras: Extras,
    /// Total size of all files, in bytes.
    pub(super) size: u64,
    pub(super) dockerfile: String,
    pub(super) is_actual: bool,
    pub(super) runs: Vec<(String, String)>,
    pub(super) user: String,
    pub(super) ports: Vec<String>,
}

impl Stored for CachedFacts {
    const VERSION: u8 = 8;
    const NAME: &'static str = "facts for policies";
}

/// An image's open findings without descriptions.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct CachedFindings {
    /// Version of all inputs to the findings other than the advisory data.
    pub(super) engine: String,
    /// The SBOM with at most one OS package. The package list is its largest part, and few rules read
    /// it.
    pub(super) sbom: Sbom,
    pub(super) matches: Matches,
}

impl Stored for CachedFindings {
    const VERSION: u8 = 4;
    const NAME: &'static str = "findings for previews";
}

/// An image has one entry of each type, so new findings replace the old ones.
fn key<T: Stored>(image: &Image) -> Option<String> {
    let Image { account, digest, result, dockerfile, .. } = image;
    let result = result.as_ref()?;
    let dockerfile = dockerfile.map(|blob| blob.to_string()).unwrap_or_default();

    // The serialized types are specific to this version of kedge.
    let analysis = format!("{}\0{}\0{dockerfile}", result.sbom_content, result.files);
    Some(format!("{}\0{account}\0{digest}\0{analysis}\0{}", T::NAME, engine_version()))
}

/// Reads the entry for the image's current analysis. Blocks.
pub(super) fn read<T: Stored>(cache: &Cache, image: &Image) -> Option<T> {
    codec::decode(&cache.get(&key::<T>(image)?)?).ok()
}

/// A value that is too large for the cache is gathered again on demand. Blocks.
pub(super) fn store<T: Stored>(cache: &Cache, image: &Image, value: &T) {
    if let (Some(key), Ok(bytes)) = (key::<T>(image), codec::encode(value)) {
        cache.put(&key, &bytes);
    }
}

impl CachedFacts {
    pub(super) fn new(extras: &Extras, size: u64, dockerfile: &Dockerfile) -> Self {
        let extras = Extras {
            states: extras.states.clone(),
            secrets: extras.secrets.clone(),
            content: extras.content.clone(),
            patterns: extras.patterns.clone(),
            retrieved: Vec::new(),
            accounts: extras.accounts.clone(),
            malware: extras.malware.clone(),
        };
        let Dockerfile { text, actual, runs, user, ports } = dockerfile.clone();
        Self { extras, size, dockerfile: text, is_actual: actual, runs, user, ports }
    }
}

impl CachedFindings {
    pub(super) fn new(Matched { sbom, matches, engine, .. }: &Matched) -> Self {
        let matches = Matches {
            generation: matches.generation.clone(),
            engine: matches.engine.clone(),
            findings: matches.findings.iter().map(finding).collect(),
            suppressed: Vec::new(),
            coverage: matches.coverage.clone(),
            problems: matches.problems.clone(),
            enrichment: matches.enrichment,
        };
        let sbom = Sbom {
            schema: sbom.schema,
            generator: sbom.generator.clone(),
            target: sbom.target.clone(),
            distro: sbom.distro.clone(),
            packages: sbom.packages.iter().filter(|it| it.kind.is_os()).take(1).cloned().collect(),
            problems: sbom.problems.clone(),
            relationships: Vec::new(),
            projects: Vec::new(),
            authorship: Default::default(),
            license_texts: Default::default(),
        };
        Self { engine: engine.clone(), sbom, matches }
    }
}

/// Copies a finding for the cache. The code names every field, so that a new field does not compile
/// until its author decides whether to cache it.
fn finding(finding: &Finding) -> Finding {
    let shared = PackageFinding {
        vulnerability: finding.vulnerability.clone(),
        aliases: finding.aliases.clone(),
        cves: finding.cves.clone(),
        package_kind: finding.package_kind,
        package_name: finding.package_name.clone(),
        package_version: finding.package_version.clone(),
        purl: String::new(),
        severity: finding.severity,
        severities: finding.severities.clone(),
        fix: finding.fix.clone(),
        scope: finding.scope.clone(),
        driver: String::new(),
        summary: String::new(),
        details: String::new(),
        references: finding.references.iter().take(1).cloned().collect(),
        published: finding.published,
        epss: finding.epss,
        kev: finding.kev.clone(),
        ssvc: finding.ssvc,
        risk: finding.risk,
        why: MatchEvidence {
            rule: finding.why.rule,
            searched_name: String::new(),
            compared_version: String::new(),
            scheme: String::new(),
            range: String::new(),
            record: String::new(),
            related: Vec::new(),
            assumed: String::new(),
            // The due date of a renamed package depends on it.
            source_name: finding.why.source_name.clone(),
        },
    };
    Finding {
        package: finding.package.clone(),
        path: finding.path.clone(),
        vex: finding.vex.clone(),
        shared: shared.into(),
    }
}
