//! Plans the lookups for a package. A *lookup* is a scope, name, version and version scheme, and a
//! *plan* is all lookups of one package.
//!
//! [`kinds`] has an entry for every package type, and the other submodules handle types with
//! special rules. Planning does not read advisories.

pub(crate) mod kinds;

mod action;
mod bundled;
pub(crate) mod conda;
pub(crate) mod cpe;
pub(crate) mod go;
pub(crate) mod java;
mod language;
pub(crate) mod os;
mod rpm;
mod rust;

use std::borrow::Cow;
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use kedge_artifact::advisory::{AdvisorySource, Candidate, Level, Scope, SourceError};
use kedge_artifact::finding::MatchRule;
use kedge_artifact::package::{Family, Package, PackageId, PackageKind};
use kedge_artifact::problem::{Problem, ProblemSeverity};
use kedge_artifact::provenance::Provenance;
use kedge_artifact::sbom::Sbom;
use kedge_version::Scheme;

use crate::cpe::{System, is_of_other_edition};
use crate::distro::DistroData;
use crate::headers::is_kernel_headers;
use crate::owner::Owners;
use crate::row::may_affect;

/// The scope of lookups by CPE.
pub(crate) static CPE: Scope = Scope::Cpe;

/// The facts about the image and the advisory data that planning needs.
pub(crate) struct Context<'a> {
    /// The data for the image's OS packages.
    pub(crate) distro: Option<&'a DistroData>,
    /// Whether to consult NVD for vulnerabilities that the distribution's data omits.
    pub(crate) uses_nvd_for_os: bool,
    /// Whether the cataloger listed the Go standard library as a package.
    pub(crate) has_stdlib: bool,
    /// Whether development dependencies are matched.
    pub(crate) matches_development: bool,
    /// Whether kernel headers are looked up.
    pub(crate) matches_kernel_headers: bool,
    /// CPEs assigned to packages.
    pub(crate) cpes: Option<&'a BTreeMap<PackageId, Vec<String>>>,
    /// Compared with NVD's platform conditions.
    pub(crate) system: System,
    /// Package types whose ecosystem has no data and that are matched by CPE instead.
    without_data: Vec<PackageKind>,
    /// Paths of the binaries that are matched against NVD.
    programs: HashSet<&'a str>,
    pub(crate) owners: Owners<'a>,
}

impl<'a> Context<'a> {
    pub(crate) fn new(
        sbom: &'a Sbom,
        distro: Option<&'a DistroData>,
        source: &dyn AdvisorySource,
        asks_nvd_for_os: bool,
    ) -> Self {
        let has_stdlib = sbom
            .packages
            .iter()
            .any(|package| package.kind == PackageKind::Go && package.name == go::STDLIB);
        let without_data = |kind: &PackageKind| {
            let row = kinds::of(*kind);
            matches!(row.data, kinds::Data::EcosystemOrCpe(..))
                && row.ecosystem().is_some_and(|scope| source.coverage(scope).is_none())
        };
        Self {
            distro,
            uses_nvd_for_os: asks_nvd_for_os,
            has_stdlib,
            matches_development: false,
            matches_kernel_headers: false,
            cpes: None,
            system: System::of(sbom),
            owners: Owners::of(sbom, distro, source),
            without_data: PackageKind::ALL.into_iter().filter(without_data).collect(),
            programs: match source.coverage(&CPE) {
                Some(_) => programs(sbom),
                None => HashSet::new(),
            },
        }
    }

    /// Describes the facts that apply to all packages. Returns `None` if the distribution's data
    /// depends on the IDs of packages.
    pub(crate) fn setting(&self) -> Option<String> {
        let Self {
            distro,
            uses_nvd_for_os,
            has_stdlib,
            matches_development,
            matches_kernel_headers,
            system,
            without_data,
            // These are about single packages. See [`crate::reuse::ResultKeys::of`].
            cpes: _,
            programs: _,
            owners: _,
        } = self;
        if distro.is_some_and(|distro| distro.layered.has_packages()) {
            return None;
        }

        let flags = [uses_nvd_for_os, has_stdlib, matches_development, matches_kernel_headers];
        Some(format!("{distro:?} {flags:?} {system:?} {without_data:?}"))
    }

    /// Returns true for a development dependency that is matched only against malware.
    pub(crate) const fn matches_only_malware(&self, package: &Package) -> bool {
        package.development && !self.matches_development
    }

    /// Returns the distribution's data if the package has the distribution's package type.
    pub(crate) fn distro_of(&self, package: &Package) -> Option<&'a DistroData> {
        self.distro.filter(|chosen| chosen.kind == package.kind)
    }

    /// Returns true if a binary at the same path is matched against NVD.
    pub(crate) fn has_program_at(&self, package: &Package) -> bool {
        package.locations.iter().any(|location| self.programs.contains(location.path.as_str()))
    }

    /// Returns true if CPEs replace the ecosystem's missing data.
    pub(crate) fn lacks_ecosystem(&self, kind: PackageKind) -> bool {
        self.without_data.contains(&kind)
    }
}

/// Returns the paths of the binaries that have a CPE and a version.
fn programs(sbom: &Sbom) -> HashSet<&str> {
    let programs = sbom
        .packages
        .iter()
        .filter(|package| package.kind.family() == Family::Program && cpe::has_version(package));
    programs.flat_map(|program| &program.locations).map(|place| place.path.as_str()).collect()
}

/// How the results of a lookup are used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    /// The authoritative data.
    Base,
    /// Applies only to IDs that the base data lacks. For example, a RHEL rebuild uses RHEL's
    /// advisories in this role.
    Disclosure,
    /// Like `Disclosure`, but only for known exploited vulnerabilities.
    Exploited,
    /// Only the fixes apply (EUS, ESM).
    Channel,
}

/// One query against the advisory data.
#[derive(Debug, Clone)]
pub(crate) struct Lookup<'a> {
    pub(crate) scope: &'a Scope,
    pub(crate) name: Cow<'a, str>,
    /// Rows with the same name at another level refer to a different package.
    pub(crate) level: Level,
    pub(crate) version: Cow<'a, str>,
    pub(crate) scheme: Scheme,
    pub(crate) rule: MatchRule,
    pub(crate) role: Role,
}

impl Lookup<'_> {
    /// Returns true if the name is a short name that several packages may share.
    pub(crate) fn is_short(&self) -> bool {
        self.scope.is_short(&self.name)
    }

    /// Returns the rows that the role uses.
    pub(crate) fn rows(
        &self,
        source: &dyn AdvisorySource,
    ) -> Result<Arc<[Candidate]>, SourceError> {
        match self.role {
            Role::Exploited => source.exploited_rows(&self.name),
            Role::Base | Role::Disclosure | Role::Channel => source.rows(self.scope, &self.name),
        }
    }
}

/// The lookups for one package, and the problem that prevented further lookups, if any.
#[derive(Debug)]
pub(crate) struct Plan<'a> {
    pub(crate) lookups: Vec<Lookup<'a>>,
    pub(crate) problem: Option<Problem>,
    /// The scope and name of the lookup that the problem prevented.
    pub(crate) skipped: Option<(&'a Scope, Cow<'a, str>)>,
    /// Rules out unrelated artifacts with the same name as a skipped Java archive.
    evidence: Option<java::Evidence<'a>>,
    /// The release that a skipped fork is based on, which rules out the advisories for other releases.
    base_version: Option<(Scheme, &'a str)>,
}

impl Plan<'_> {
    /// Returns an empty plan. The coverage reports the reason.
    const fn none() -> Self {
        Self::of(Vec::new())
    }
}

impl<'a> Plan<'a> {
    const fn of(lookups: Vec<Lookup<'a>>) -> Self {
        Self { lookups, problem: None, skipped: None, evidence: None, base_version: None }
    }

    fn problem(problem: Problem) -> Self {
        Self { problem: Some(problem), ..Self::of(Vec::new()) }
    }

    /// Returns the plan for a package that may have advisories but cannot be compared with them.
    fn skipped(package: &'a Package, name: Cow<'a, str>, problem: Problem) -> Self {
        let unasked = kinds::of(package.kind).ecosystem().map(|scope| (scope, name));
        let evidence = Some(java::Evidence::of(package));
        Self { skipped: unasked, evidence, ..Self::problem(problem) }
    }

    /// Returns the plan's problem, if any. It is downgraded to a remark if no advisory has the
    /// package's name, if an OS package owns the package, or if NVD covers a vendor's build.
    pub(crate) fn reported_problem(
        &self,
        is_owned: bool,
        source: &dyn AdvisorySource,
    ) -> Option<Problem> {
        let mut problem = self.problem.clone()?;
        let is_unknown = self.skipped.as_ref().is_some_and(|(scope, name)| {
            let evidence = self.evidence.filter(|_| scope.is_short(name));
            let is_ruled_out = |Candidate { affected: row, .. }: &Candidate| {
                evidence.is_some_and(|it| it.rules_out(&row.package))
                    || self.base_version.is_some_and(|(scheme, it)| !may_affect(row, scheme, it))
            };
            source.candidates(scope, name).is_ok_and(|rows| rows.iter().all(is_ruled_out))
        });
        let is_in_nvd = |lookup: &Lookup<'_>| {
            lookup.rule == MatchRule::Cpe
                && source.rows(lookup.scope, &lookup.name).is_ok_and(|rows| !rows.is_empty())
        };
        let is_vendor_build = matches!(self.skipped, Some((Scope::Distro { .. }, _)));
        if is_owned || is_unknown || is_vendor_build && self.lookups.iter().any(is_in_nvd) {
            problem.severity = ProblemSeverity::Info;
        }
        Some(problem)
    }
}

/// Plans the lookups of a package by its kind.
pub(crate) fn plan<'a>(package: &'a Package, context: &'a Context<'a>) -> Plan<'a> {
    // Crates have their own remark.
    if package.kind != PackageKind::Rust && Provenance::of(&package.purl) == Provenance::Local {
        let what = "a workspace member or editor extension is not matched against the public package \
             with the same name";
        return Plan::problem(Problem::info("local_package", place(package), what));
    }

    let mut plan = (kinds::of(package.kind).plan)(package, context);
    let products = cpe::added_products(package, context).into_iter();
    plan.lookups.extend(products.map(|name| cpe::cpe_lookup(name, Role::Disclosure)));

    let installed = context.owners.of_package(package).map_or(package, |owner| owner.package);
    plan.lookups.retain(|it| *it.scope != CPE || !is_of_other_edition(&it.name, installed));

    if is_kernel_headers(package) {
        // Every match would be suppressed, so a package that cannot be compared is not a gap.
        return if context.matches_kernel_headers { Plan::of(plan.lookups) } else { Plan::none() };
    }
    match context.cpes.and_then(|all| all.get(&package.id)) {
        Some(cpes) => cpe::given(package, cpes, plan),
        None => plan,
    }
}

/// Returns the lookup in the package's own ecosystem.
fn ecosystem_lookup<'a>(
    package: &Package,
    name: Cow<'a, str>,
    version: &'a str,
) -> Option<Lookup<'a>> {
    lookup_as(package.kind, name, version)
}

/// Returns the lookup in the ecosystem of a kind of package.
fn lookup_as<'a>(kind: PackageKind, name: Cow<'a, str>, version: &'a str) -> Option<Lookup<'a>> {
    let kind = kinds::of(kind);
    Some(Lookup {
        scope: kind.ecosystem()?,
        name,
        level: Level::Module,
        version: Cow::Borrowed(version),
        scheme: kind.scheme,
        rule: MatchRule::Ecosystem,
        role: Role::Base,
    })
}

fn without_version(package: &Package) -> Problem {
    Problem::degraded(
        "package_version_missing",
        place(package),
        "the package has no version, so it was not matched",
    )
}

/// Returns true if the version is empty or a build variable that was not replaced.
fn lacks_version(package: &Package) -> bool {
    package.version.trim().is_empty() || package.version.contains("${")
}

/// Formats a package for use as a problem's location.
#[must_use]
pub fn place(package: &Package) -> String {
    let path = package.locations.first().map_or("", |location| location.path.as_str());
    format!("{} {}@{} {path}", package.kind, package.name, package.version).trim_end().to_owned()
}
