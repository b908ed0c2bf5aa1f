//! Compares the scans before and after an upgrade.

use super::upgrade::Upgrade;
use crate::commands::scan::trial::Trial;
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::finding::Finding;
use kedge_artifact::package::{Package, PackageId};
use kedge_artifact::project::Project;
use kedge_plan::is_major_upgrade;
use std::collections::{BTreeSet, HashSet};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Objection {
    /// The change leaves a finding that it should fix.
    Ineffective(String),
    /// The change adds a blocker or a gap.
    Harmful(String),
    NeedsConsent(String),
}

fn project<'t>(trial: &'t Trial, path: &str) -> Option<&'t Project> {
    trial.sbom.projects.iter().find(|project| project.path.trim_start_matches('/') == path)
}

fn packages<'t>(trial: &'t Trial, ids: &HashSet<&PackageId>) -> Vec<&'t Package> {
    trial.sbom.packages.iter().filter(|package| ids.contains(&package.id)).collect()
}

/// Returns the findings in the packages that a project ships.
pub(super) fn findings<'t>(trial: &'t Trial, path: &str) -> Vec<&'t Finding> {
    let nodes = project(trial, path).into_iter().flat_map(|project| &project.nodes);
    let ids: HashSet<_> =
        nodes.filter(|it| trial.has_development || !it.development).map(|it| &it.package).collect();
    trial.findings.iter().filter(|finding| ids.contains(&finding.package)).collect()
}

/// Returns the versions of a package in a project.
pub(super) fn versions<'t>(trial: &'t Trial, path: &str, name: &str) -> BTreeSet<&'t str> {
    let ids = project(trial, path)
        .into_iter()
        .flat_map(|project| &project.nodes)
        .map(|it| &it.package)
        .collect();
    packages(trial, &ids)
        .into_iter()
        .filter(|it| it.name == name)
        .map(|it| it.version.as_str())
        .collect()
}

/// Returns a project's direct dependencies, or all its packages if they are unknown.
fn direct<'t>(trial: &'t Trial, path: &str) -> Vec<&'t Package> {
    let Some(project) = project(trial, path) else { return Vec::new() };
    let roots = project.manifests.iter().flat_map(|manifest| &manifest.direct);
    let roots = roots.filter_map(|direct| project.nodes.get(direct.edge.node_index()));

    let nodes: Vec<_> =
        if project.has_roots() { roots.collect() } else { project.nodes.iter().collect() };
    packages(trial, &nodes.into_iter().map(|node| &node.package).collect())
}

/// Returns each direct dependency that has another version afterward, with that version.
pub(super) fn moved<'t>(
    before: &'t Trial,
    after: &'t Trial,
    path: &str,
) -> Vec<(&'t Package, &'t str)> {
    let earlier = direct(before, path);
    let later = direct(after, path);
    let has = |all: &[&Package], package: &Package| all.iter().any(|it| it.id == package.id);

    let replaced = earlier.iter().filter(|old| !has(&later, old));
    let pairs = replaced.filter_map(|old| {
        let new = later.iter().find(|new| new.name == old.name && !has(&earlier, new))?;
        Some((*old, new.version.as_str()))
    });
    pairs.collect()
}

/// Returns a finding of the upgrade that the project still has. Another version that was affected before has its
/// own step.
pub(super) fn remaining<'t>(
    upgrade: &Upgrade,
    before: &Trial,
    after: &'t Trial,
) -> Option<&'t Finding> {
    let earlier = findings(before, &upgrade.project);
    let is_of_step = |finding: &Finding| {
        upgrade
            .family
            .iter()
            .any(|(it, _)| it.name == finding.package_name && it.version == finding.package_version)
    };

    findings(after, &upgrade.project).into_iter().find(|finding| {
        let is_target = upgrade
            .fixes
            .iter()
            .any(|it| it.package == finding.package_name && finding.is_about(&it.vulnerability));
        let is_known = earlier
            .iter()
            .any(|it| it.package == finding.package && it.vulnerability == finding.vulnerability);
        is_target && (is_of_step(finding) || !is_known)
    })
}

pub(super) fn check(
    upgrade: &Upgrade,
    before: &Trial,
    after: &Trial,
    allows_major: bool,
) -> Result<(), Objection> {
    // A gap could hide the finding.
    let is_known =
        |code: &str, place: &str| before.gaps.iter().any(|it| it.code == code && it.place == place);
    if let Some(gap) = after.gaps.iter().find(|gap| !is_known(&gap.code, &gap.place)) {
        return Err(Objection::Harmful(format!(
            "the result cannot be checked: {} {}",
            gap.place, gap.message
        )));
    }
    if project(after, &upgrade.project).is_none() {
        return Err(Objection::Harmful(format!("{} lists no packages afterward", upgrade.project)));
    }

    if let Some(finding) = remaining(upgrade, before, after) {
        return Err(Objection::Ineffective(format!(
            "{} {} still has {}",
            finding.package_name,
            finding.package_version,
            finding.display_id()
        )));
    }
    if let Some(blocker) = added_blocker(upgrade, before, after) {
        return Err(Objection::Harmful(format!("it would add {blocker}")));
    }

    let mut moved = moved(before, after, &upgrade.project).into_iter();
    match moved
        .find(|(old, to)| !allows_major && is_major_upgrade(old.kind.as_str(), &old.version, to))
    {
        Some((old, to)) => Err(Objection::NeedsConsent(format!(
            "{} {} → {to} is a major upgrade",
            old.name, old.version
        ))),
        None => Ok(()),
    }
}

/// Without a gate, a new finding blocks if it is malware, or more severe than all that the change removes.
fn added_blocker(upgrade: &Upgrade, before: &Trial, after: &Trial) -> Option<String> {
    // A package that two projects shared has two versions until both are upgraded, so only new findings count.
    let is_added = |(blocker, count): &(&String, &usize)| match before.blockers.get(*blocker) {
        Some(earlier) => *count > earlier && !blocker.contains(" in "),
        None => true,
    };
    if before.plan.now.verdict.is_some() {
        return after.blockers.iter().find(is_added).map(|(blocker, _)| blocker.clone());
    }

    let worst = upgrade
        .fixes
        .iter()
        .filter_map(|it| SeverityRank::parse(&it.severity))
        .max()
        .unwrap_or_default();
    let is_new = |finding: &Finding| {
        !before.findings.iter().any(|it| {
            it.package_name == finding.package_name && it.vulnerability == finding.vulnerability
        })
    };
    let added =
        after.findings.iter().find(|it| (it.severity > worst || it.is_malware()) && is_new(it))?;
    Some(format!("{} in {}", added.display_id(), added.package_name))
}
