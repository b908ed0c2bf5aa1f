//! The facts that policy rules read about an image, without descriptions or the file list. They are
//! cached when an image is evaluated, and are small enough to load thousands per second for a
//! policy preview.

use crate::checks::evaluator::Evaluator;
use crate::checks::facts::{Facts, Matched};
use crate::checks::matcher::engine_version;
use crate::images::results::attached::merged_key;
use crate::images::results::{Dockerfile, Results};
use crate::runtime::cache::Cache;
use crate::runtime::fault::Fault;
use crate::runtime::shared::blocking;
use kedge_artifact::digest::Digest;
use kedge_artifact::extras::Extras;
use kedge_artifact::finding::{Finding, MatchEvidence, Matches};
use kedge_artifact::package::{Package, PackageDetails};
use kedge_artifact::sbom::Sbom;
use kedge_feeds::dataset::Dataset;
use kedge_model::image::Image;
use kedge_storage::codec::{self, Stored};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct CachedFacts {
    /// Version of all inputs to the findings other than the advisory data.
    pub(super) engine: String,
    /// The SBOM with at most one OS package. The full package list is the largest part and few
    /// rules read it, so it is cached separately, when a preview first needs it.
    pub(super) sbom: Sbom,
    pub(super) matches: Matches,
    /// Excludes the contents of retrieved files.
    pub(super) extras: Extras,
    /// Total size of all files, in bytes.
    pub(super) size: u64,
    pub(super) dockerfile: String,
    pub(super) is_actual: bool,
    pub(super) runs: Vec<(String, String)>,
}

impl Stored for CachedFacts {
    const VERSION: u8 = 5;
    const NAME: &'static str = "facts for policies";
}

#[derive(Debug, Serialize, Deserialize)]
struct Packages(Vec<Package>);

impl Stored for Packages {
    const VERSION: u8 = 1;
    const NAME: &'static str = "packages for policies";
}

/// Returns the cache key. An image has one entry, so new findings replace the old ones.
fn name(image: &Image) -> Option<String> {
    let result = image.result.as_ref()?;
    let (account, digest) = (&image.account, &image.digest);
    let dockerfile = image.dockerfile.map(|blob| blob.to_string()).unwrap_or_default();
    let (sbom, files) = (result.sbom_content, result.files);
    // The serialized types are specific to this version of kedge.
    let program = engine_version();
    Some(format!("brief\0{account}\0{digest}\0{sbom}\0{files}\0{dockerfile}\0{program}"))
}

impl CachedFacts {
    pub(super) fn new(
        engine: String,
        (sbom, matches): (&Sbom, &Matches),
        (extras, size): (&Extras, u64),
        dockerfile: &Dockerfile,
    ) -> Self {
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
            packages: sbom
                .packages
                .iter()
                .filter(|it| it.kind.is_os())
                .take(1)
                .map(package)
                .collect(),
            problems: sbom.problems.clone(),
            relationships: Vec::new(),
        };
        let extras = Extras {
            states: extras.states.clone(),
            secrets: extras.secrets.clone(),
            content: extras.content.clone(),
            patterns: extras.patterns.clone(),
            retrieved: Vec::new(),
            accounts: extras.accounts.clone(),
            malware: extras.malware.clone(),
        };
        let Dockerfile { text, actual, runs } = dockerfile;
        let (dockerfile, is_actual) = (text.clone(), *actual);
        Self { engine, sbom, matches, extras, size, dockerfile, is_actual, runs: runs.clone() }
    }

    /// Reads the cached facts for the image's current analysis, optionally with its packages.
    pub(super) fn read(cache: &Cache, image: &Image, with_packages: bool) -> Option<Self> {
        let name = name(image)?;
        let mut brief: Self = codec::decode(&cache.get(&name)?).ok()?;
        if with_packages {
            let content = merged_key(image.result.as_ref()?.sbom_content, &brief.sbom);
            let Packages(packages) = codec::decode(&cache.get(&packages_name(content))?).ok()?;
            brief.sbom.packages = packages;
        }
        Some(brief)
    }

    /// Replaces the EPSS values, because a refresh ignores those that no active policy reads.
    /// Returns false if the findings are already from this generation.
    pub(super) fn update_scores(&mut self, data: &Dataset) -> bool {
        if self.matches.generation == data.manifest().generation {
            return false;
        }
        for finding in &mut self.matches.findings {
            finding.epss = kedge_matcher::highest_epss(&finding.cves, data);
        }
        true
    }

    /// Caches the facts. If they are too large for the cache, they are gathered again on demand.
    pub(super) fn store(&self, cache: &Cache, image: &Image) {
        if let (Some(name), Ok(bytes)) = (name(image), codec::encode(self)) {
            cache.put(&name, &bytes);
        }
    }
}

impl Evaluator {
    /// Caches an image's facts for previews.
    pub(super) async fn cache_facts(
        &self,
        image: &Image,
        facts: &Arc<Facts>,
        matched: &Matched,
    ) -> Result<(), Fault> {
        let cache = self.shared.cache.clone();
        let image = image.clone();
        let facts = Arc::clone(facts);
        let matched = matched.clone();
        let keep = move || {
            if let Some(cached) = facts.to_cached(&matched) {
                cached.store(&cache, &image);
            }
            Ok(())
        };
        Ok(blocking(keep).await?)
    }
}

/// Caches an image's package list, unless it is already cached.
pub(super) async fn cache_packages(
    cache: &Cache,
    results: &Results,
    image: &Image,
) -> Result<(), Fault> {
    let Some(content) = image.result.as_ref().map(|it| it.sbom_content) else { return Ok(()) };
    if cache.has(&packages_name(content)) && !results.has_attached_sbom(image)? {
        return Ok(());
    }
    let (cache, sbom) = (cache.clone(), results.sbom(image).await?);
    let store = move || {
        let name = packages_name(merged_key(content, &sbom));
        if !cache.has(&name)
            && let Ok(bytes) = codec::encode(&Packages(sbom.packages.iter().map(package).collect()))
        {
            cache.put(&name, &bytes);
        }
        Ok(())
    };
    Ok(blocking(store).await?)
}

fn packages_name(content: Digest) -> String {
    format!("packages\0{content}\0{}", engine_version())
}

/// Copies a finding for the cache. The code names every field, so that a new field does not compile
/// until its author decides whether to cache it.
fn finding(finding: &Finding) -> Finding {
    Finding {
        vulnerability: finding.vulnerability.clone(),
        aliases: finding.aliases.clone(),
        cves: finding.cves.clone(),
        package: finding.package.clone(),
        package_kind: finding.package_kind,
        package_name: finding.package_name.clone(),
        package_version: finding.package_version.clone(),
        purl: String::new(),
        path: finding.path.clone(),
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
        risk: finding.risk,
        vex: finding.vex.clone(),
        why: MatchEvidence {
            rule: finding.why.rule,
            searched_name: String::new(),
            compared_version: String::new(),
            scheme: String::new(),
            range: String::new(),
            record: String::new(),
            related: Vec::new(),
            assumed: String::new(),
        },
    }
}

fn package(package: &Package) -> Package {
    Package {
        id: package.id.clone(),
        name: package.name.clone(),
        version: package.version.clone(),
        kind: package.kind,
        purl: String::new(),
        architecture: None,
        source: None,
        licenses: package.licenses.clone(),
        locations: package.locations.clone(),
        owned_by: package.owned_by.clone(),
        development: package.development,
        size: None,
        origin: None,
        details: PackageDetails::None,
    }
}
