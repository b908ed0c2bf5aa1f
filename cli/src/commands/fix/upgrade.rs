//! Derives the upgrades of single projects from the steps of a fix plan.

use crate::commands::scan::trial::Trial;
use crate::limits::UPDATED_PACKAGES_MAX;
use kedge_api::kedge::fix_plan::{FixStep, FixStepKind, PackageUpgrade, PlanFinding};
use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::project::{Dependency, Override, ProjectIndex};
use kedge_artifact::provenance::Provenance;
use kedge_plan::{is_major_upgrade, is_plain_package};

/// A package whose name and version are safe as arguments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Locked {
    pub(super) name: String,
    pub(super) version: String,
}

/// One step of the plan in one project. Paths are relative to the scanned directory.
#[derive(Debug, Clone)]
pub(super) struct Upgrade {
    pub(super) kind: PackageKind,
    pub(super) name: String,
    pub(super) from: String,
    pub(super) to: String,
    /// The packages that must move with it, each with its target version.
    pub(super) family: Vec<(Locked, String)>,
    /// The findings that must disappear.
    pub(super) fixes: Vec<PlanFinding>,
    /// The lock file.
    pub(super) project: String,
    pub(super) directory: String,
    pub(super) manifests: Vec<String>,
    /// True if a manifest declares the package, or if that is unknown.
    pub(super) is_direct: bool,
    /// The direct dependencies that bring the package in.
    pub(super) parents: Vec<Locked>,
    /// All packages that need it, nearest first.
    pub(super) ancestors: Vec<Locked>,
    /// The packages that need it directly.
    pub(super) dependents: Vec<Locked>,
    /// Each override for its name, after the manifest that has it.
    pub(super) overrides: Vec<(String, Override)>,
}

impl Upgrade {
    pub(super) fn is_major(&self) -> bool {
        is_major_upgrade(self.kind.as_str(), &self.from, &self.to)
    }

    pub(super) fn locked(&self) -> Locked {
        Locked { name: self.name.clone(), version: self.from.clone() }
    }

    pub(super) fn path(&self, name: &str) -> String {
        format!("{}/{name}", self.directory).trim_start_matches('/').to_owned()
    }
}

/// Returns the steps that the user has asked for: those that a gate requires, or all without a gate.
pub(super) fn steps(trial: &Trial) -> impl Iterator<Item = &FixStep> {
    let has_gate = trial.plan.now.verdict.is_some();
    trial.plan.steps.iter().filter(move |step| step.required || !has_gate)
}

/// Returns the upgrades in the order of the plan. Within a step, a project that declares the package comes first,
/// because others may inherit it from there.
pub(super) fn all(trial: &Trial, allows_major: bool) -> Vec<Upgrade> {
    let index = ProjectIndex::of(&trial.sbom);
    let has_gate = trial.plan.now.verdict.is_some();
    let mut upgrades = Vec::new();

    for step in steps(trial).filter(|step| step.kind == FixStepKind::Upgrade) {
        let Some(lead) = step.packages.first() else { continue };
        let is_lead = |it: &&Package| {
            it.kind.as_str() == lead.kind && it.name == lead.name && it.version == lead.from
        };
        let packages = trial.sbom.packages.iter().filter(is_lead);

        let dependencies = packages.flat_map(|package| index.find(&package.id));
        let shipped = dependencies.filter(|it| trial.has_development || !it.is_development());
        let mut of_step: Vec<Upgrade> =
            shipped.filter_map(|it| of(step, lead, it, has_gate, allows_major)).collect();

        of_step.sort_by_key(|upgrade| !upgrade.is_direct);
        upgrades.extend(of_step);
    }
    upgrades
}

fn of(
    step: &FixStep,
    lead: &PackageUpgrade,
    dependency: Dependency<'_, '_>,
    has_gate: bool,
    allows_major: bool,
) -> Option<Upgrade> {
    let package =
        dependency.package().filter(|it| Provenance::of(&it.purl) == Provenance::Registry)?;
    let kind = package.kind;
    let project = dependency.project();

    let mut fixes: Vec<PlanFinding> = step.fixed.clone();
    if has_gate && fixes.iter().any(|finding| finding.blocking) {
        fixes.retain(|finding| finding.blocking);
    }

    // Without consent, the best version of the current series is the target, if it fixes anything.
    let in_series = step
        .alternative
        .as_ref()
        .filter(|it| !allows_major && fixes.iter().any(|fix| !it.leaves.contains(fix)));
    fixes.retain(|finding| in_series.is_none_or(|it| !it.leaves.contains(finding)));
    let target = |member: &PackageUpgrade| in_series.map_or(&member.to, |it| &it.version).clone();

    let locked = |name: &str, version: &str| {
        is_plain_package(kind, name, version)
            .then(|| Locked { name: name.to_owned(), version: version.to_owned() })
    };
    let member = |it: &PackageUpgrade| {
        Some((locked(&it.name, &it.from)?, locked(&it.name, &target(it))?.version))
    };
    let plain = |all: Vec<Dependency<'_, '_>>| -> Vec<Locked> {
        let packages = all.into_iter().filter_map(Dependency::package);
        let published = packages.filter(|it| Provenance::of(&it.purl) == Provenance::Registry);
        published
            .filter_map(|it| locked(&it.name, &it.version))
            .take(UPDATED_PACKAGES_MAX)
            .collect()
    };

    let relative = |path: &str| path.trim_start_matches('/').to_owned();
    let ancestors = dependency.ancestors();
    let parents = ancestors.iter().copied().filter(|it| it.declarations().next().is_some());
    let manifests = project.manifests.iter().map(|manifest| relative(&manifest.path));

    Some(Upgrade {
        kind,
        name: lead.name.clone(),
        from: lead.from.clone(),
        to: member(lead)?.1,
        family: step.packages.iter().map(member).collect::<Option<_>>()?,
        fixes,
        project: relative(&project.path),
        directory: relative(&project.directory),
        manifests: manifests.collect(),
        is_direct: dependency.declarations().next().is_some() || !project.has_roots(),
        parents: plain(parents.collect()),
        dependents: plain(dependency.dependents().map(|(dependent, _)| dependent).collect()),
        ancestors: plain(ancestors),
        overrides: dependency
            .overrides()
            .map(|(manifest, it)| (relative(&manifest.path), it.clone()))
            .collect(),
    })
}
