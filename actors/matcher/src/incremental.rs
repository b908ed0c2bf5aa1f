//! Incremental matching after the advisory data changes.
//!
//! The caller keeps an index from the results of [`Matching::lookups`] to SBOMs. The packages that
//! differ between two generations then identify the affected SBOMs, and [`Matching::find_again`]
//! rematches only their affected packages.

use std::collections::{BTreeSet, HashSet};

use kedge_artifact::advisory::Scope;
use kedge_artifact::finding::{Coverage, Finding, Matches};
use kedge_artifact::package::{Package, PackageId};
use kedge_artifact::problem::Problem;

use crate::limits::FINDINGS_MAX;
use crate::matchers::{Lookup, place};
use crate::run::{ImageSetup, PlannedPackage, Run, planned};
use crate::support::END_OF_LIFE;
use crate::{Matching, RULES_VERSION};

/// The differences between two generations.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DataChanges {
    /// Packages whose row or record changed, named as in the rows.
    pub packages: BTreeSet<(Scope, String)>,
    /// Vulnerabilities whose rating changed in a record, EPSS or KEV. A finding may show ratings
    /// from the records of other packages.
    pub vulnerabilities: BTreeSet<String>,
}

/// Problem codes that indicate a truncated result, where the omitted part is unknown.
const INCOMPLETE: [&str; 5] = [
    "advisory_data_unreadable",
    "advisory_rows_truncated",
    "findings_truncated",
    "problems_truncated",
    "severity_lookups_truncated",
];

impl Matching<'_> {
    /// Returns every scope and name that matching looks up. The result depends on the packages, the
    /// options, and which scopes have data.
    #[must_use]
    pub fn lookups(&self) -> BTreeSet<(Scope, String)> {
        let setting = ImageSetup::of(self);
        let context = setting.context(self);
        let mut names = BTreeSet::new();
        for PlannedPackage { plan, .. } in planned(self.sbom, &context) {
            let keys = plan.lookups.into_iter().map(|lookup| (lookup.scope, lookup.name));
            // Include skipped lookups too. As soon as an advisory has that name, the skipped
            // package becomes a gap.
            let keys = keys.chain(plan.skipped);
            names.extend(keys.map(|(scope, name)| (scope.clone(), name.into_owned())));
        }
        names
    }

    /// Computes the result of [`Matching::find`] from an earlier result for the same SBOM and
    /// options. `touched` must cover all changes to the data since then. Returns `None` if the
    /// earlier result cannot be reused: the rules changed, a scope gained data, or the result was
    /// truncated.
    #[must_use]
    pub fn find_again(&self, earlier: &Matches, touched: &DataChanges) -> Option<Matches> {
        let incomplete = |code: &str| INCOMPLETE.contains(&code);
        if earlier.engine != RULES_VERSION || earlier.problems.iter().any(|p| incomplete(&p.code)) {
            return None;
        }
        let setting = ImageSetup::of(self);
        // After the distribution's end of life, NVD may be consulted as well, which changes the
        // lookups.
        let ended = |problems: &[Problem]| problems.iter().any(|p| p.code == END_OF_LIFE);
        if ended(&setting.problems) != ended(&earlier.problems) {
            return None;
        }
        let context = setting.context(self);
        let packages = planned(self.sbom, &context);
        let concerned = AffectedPackages::of(earlier, touched, &packages);
        let mut run = Run::new(self, &context);
        for PlannedPackage { package, owner, plan } in &packages {
            run.count(package, *owner, plan);
            if concerned.0.contains(&package.id) {
                run.add(package, *owner, plan);
            }
        }
        let kept = |finding: &Finding| !concerned.0.contains(&finding.package);
        run.findings.extend(earlier.findings.iter().filter(|f| kept(f)).cloned());
        run.suppressed.extend(earlier.suppressed.iter().filter(|s| kept(&s.finding)).cloned());
        let is_whole = run.findings.len() + run.suppressed.len() <= FINDINGS_MAX;
        let matches = run.finish(&setting.problems);
        (is_whole && has_same_scopes(&matches.coverage, &earlier.coverage)).then_some(matches)
    }
}

/// Returns true if the same scopes have data.
fn has_same_scopes(a: &[Coverage], b: &[Coverage]) -> bool {
    let scopes = |coverage: &[Coverage]| -> Vec<(String, bool)> {
        coverage.iter().map(|part| (part.scope.clone(), part.fetched.is_some())).collect()
    };
    scopes(a) == scopes(b)
}

/// The packages that must be matched again.
struct AffectedPackages<'a>(HashSet<&'a PackageId>);

impl<'a> AffectedPackages<'a> {
    fn of(earlier: &'a Matches, touched: &DataChanges, packages: &[PlannedPackage<'a>]) -> Self {
        let touched_names = touched.packages.iter().flat_map(|(scope, name)| {
            let short = scope.short_name(name);
            short.into_iter().chain([name.as_str()]).map(move |name| (scope, name))
        });
        let names: HashSet<(&Scope, &str)> = touched_names.collect();
        let found = earlier.findings.iter().chain(earlier.suppressed.iter().map(|s| &s.finding));
        let mut concerned: HashSet<&PackageId> = found
            .filter(|finding| has_changed_rating(finding, touched))
            .map(|finding| &finding.package)
            .collect();
        let unreadable = UnreadableEntries::of(earlier);
        let is_touched = |lookup: &Lookup<'_>| {
            names.contains(&(lookup.scope, lookup.name.as_ref())) || unreadable.has_row_of(lookup)
        };
        for PlannedPackage { package, plan, .. } in packages {
            if plan.lookups.iter().any(is_touched) || unreadable.has(package) {
                concerned.insert(&package.id);
            }
        }
        // Advisories for an owning package affect the packages that it owns.
        let owned = packages
            .iter()
            .filter(|planned| planned.owner.is_some_and(|owner| concerned.contains(&owner.id)));
        let owned: Vec<&PackageId> = owned.map(|planned| &planned.package.id).collect();
        concerned.extend(owned);
        Self(concerned)
    }
}

fn has_changed_rating(finding: &Finding, touched: &DataChanges) -> bool {
    let own = std::iter::once(&finding.vulnerability);
    let mut ids = own.chain(&finding.aliases).chain(&finding.cves);
    !touched.vulnerabilities.is_empty() && ids.any(|id| touched.vulnerabilities.contains(id))
}

/// Packages and rows that were unreadable in the earlier run. They are rematched so that their
/// problems are reported again.
struct UnreadableEntries<'a> {
    packages: HashSet<&'a str>,
    /// Rows as `scope name`.
    rows: HashSet<&'a str>,
}

impl<'a> UnreadableEntries<'a> {
    fn of(earlier: &'a Matches) -> Self {
        let places = |code: &'static str| {
            earlier.problems.iter().filter(move |p| p.code == code).map(|p| p.place.as_str())
        };
        // A row's location starts with its record ID, which contains no spaces.
        let rows = places("advisory_range_unreadable").filter_map(|place| place.split_once(' '));
        Self {
            packages: places("package_version_unreadable").collect(),
            rows: rows.map(|(_, row)| row).collect(),
        }
    }

    fn has(&self, package: &Package) -> bool {
        !self.packages.is_empty() && self.packages.contains(place(package).as_str())
    }

    fn has_row_of(&self, lookup: &Lookup<'_>) -> bool {
        !self.rows.is_empty()
            && self.rows.contains(format!("{} {}", lookup.scope.label(), lookup.name).as_str())
    }
}
