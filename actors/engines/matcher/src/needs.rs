//! Determines which advisory data an SBOM needs, before any data is available.

use crate::run::{ImageSetup, PlannedPackage, planned};
use crate::{AdvisoryCache, MatchOptions, Matching, NVD_DATA_MISSING, find_matches};
use kedge_artifact::advisory::{
    Advisory, AdvisorySource, Candidate, EndOfLife, Epss, Kev, Scope, SourceError,
};
use kedge_artifact::sbom::Sbom;
use kedge_artifact::time::Timestamp;
use std::collections::BTreeSet;

/// An advisory source that reports every scope as covered, so that every lookup is planned.
struct Everything {
    is_nvd_pending: bool,
}

impl AdvisorySource for Everything {
    fn generation(&self) -> String {
        String::new()
    }

    fn candidates(&self, _: &Scope, _: &str) -> Result<Vec<Candidate>, SourceError> {
        Ok(Vec::new())
    }

    fn coverage(&self, scope: &Scope) -> Option<Timestamp> {
        self.pending_feed(scope).is_none().then_some(Timestamp(0))
    }

    fn pending_feed(&self, scope: &Scope) -> Option<&str> {
        (self.is_nvd_pending && *scope == Scope::Cpe).then_some("nvd")
    }

    fn by_id(&self, _: &str) -> Result<Vec<Advisory>, SourceError> {
        Ok(Vec::new())
    }

    fn epss(&self, _: &str) -> Option<Epss> {
        None
    }

    fn kev(&self, _: &str) -> Option<Kev> {
        None
    }

    fn end_of_life(&self, _: &str, _: &str) -> Option<EndOfLife> {
        None
    }
}

impl Matching<'_> {
    /// Returns every scope and name that matching looks up. The result depends on the packages, the
    /// options, and which scopes have data.
    #[must_use]
    pub fn lookups(&self) -> BTreeSet<(Scope, String)> {
        let setup = ImageSetup::of(self);
        let context = setup.context(self);

        let mut names = BTreeSet::new();
        for PlannedPackage { plan, .. } in planned(self.sbom, &context) {
            let keys = plan.lookups.into_iter().map(|lookup| (lookup.scope, lookup.name));
            // A skipped package becomes a gap as soon as an advisory has its name.
            let keys = keys.chain(plan.skipped);
            names.extend(keys.map(|(scope, name)| (scope.clone(), name.into_owned())));
        }
        names
    }
}

/// Returns true if the SBOM has a gap without NVD, whatever the other feeds contain.
#[must_use]
pub fn needs_nvd(sbom: &Sbom, options: &MatchOptions) -> bool {
    let matches = find_matches(sbom, &Everything { is_nvd_pending: true }, options);
    matches.problems.iter().any(|problem| problem.code == NVD_DATA_MISSING)
}

/// Returns the releases and ecosystems in which the SBOM's packages are looked up. A release
/// implies its support channels. NVD is not included.
#[must_use]
pub fn needed_scopes(sbom: &Sbom, options: &MatchOptions) -> BTreeSet<Scope> {
    // Kernel headers count toward the coverage of their release.
    let options = &MatchOptions { kernel_headers: true, ..options.clone() };
    let matching = Matching {
        sbom,
        source: &Everything { is_nvd_pending: false },
        options,
        cache: &AdvisoryCache::default(),
    };
    let is_needed = |scope: &Scope| match scope {
        Scope::Distro { version, channel, .. } => !version.is_empty() && channel.is_empty(),
        Scope::Ecosystem { .. } => true,
        Scope::Cpe => false,
    };
    matching.lookups().into_iter().map(|(scope, _)| scope).filter(is_needed).collect()
}
