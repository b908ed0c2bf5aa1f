//! Describes a change as a step of the plan.

use crate::base::{END_OF_LIFE, Rebased, repository};
use crate::findings::{self, priority};
use crate::gate::Assessment;
use crate::input::Asset;
use crate::instructions::{self, Upgrade};
use crate::library::{self, short_name};
use crate::minimal::Assessments;
use crate::origin::Graph;
use crate::scenario::{self, Change, Scenario};
use crate::text::{agree, count, list};
use kedge_artifact::finding::Finding;
use kedge_artifact::package::Package;
use kedge_artifact::sbom::Sbom;
use kedge_remedy::{
    FixStep, FixStepKind, PackageUpgrade, PlanBase, PlanFinding, SeriesAlternative,
};
use std::collections::HashSet;

pub(crate) struct Describer<'a> {
    scenario: &'a Scenario<'a>,
    assessments: &'a Assessments<'a>,
    sbom: &'a Sbom,
    graph: Graph<'a>,
}

impl<'a> Describer<'a> {
    pub(crate) fn new(scenario: &'a Scenario<'a>, assessments: &'a Assessments<'a>) -> Self {
        let (sbom, _) = scenario::start(scenario.asset, scenario.rebased);
        Self { scenario, assessments, sbom, graph: Graph::of(sbom) }
    }

    pub(crate) fn step(&self, change: &Change<'_>) -> FixStep {
        let (fixed, introduced) = (change.fixed(), change.introduced());
        let before = self.assessments.before(change.needs_base);
        let is_base = change.kind == FixStepKind::BaseImage;
        let after = if is_base { self.assessments.before(true) } else { &self.assessments.all };
        let risk = findings::risk(&fixed) - findings::risk(&introduced);
        let changed = change.packages.iter().filter(|(old, new)| new.as_ref() != Some(*old));
        let upgrades: Vec<Upgrade<'_>> =
            changed.clone().filter_map(|(old, new)| Some((*old, new.as_ref()?))).collect();
        let mut step = FixStep {
            kind: change.kind,
            needs_base: change.needs_base,
            from_base: change.from_base,
            packages: changed.map(|(old, new)| package_upgrade(old, new.as_ref())).collect(),
            fixes: findings::count(&fixed, self.scenario.asset.matches.enrichment.kev),
            fixed: plan_findings(&fixed, before),
            introduced: plan_findings(&introduced, after),
            risk_removed: (risk * 10.0).round() / 10.0,
            ..FixStep::default()
        };
        match (change.kind, self.scenario.rebased) {
            (FixStepKind::BaseImage, Some(rebased)) => self.base(&mut step, rebased),
            (FixStepKind::Upgrade, _) if !upgrades.is_empty() => {
                library::describe(
                    &mut step,
                    &upgrades,
                    self.sbom,
                    &self.graph,
                    &self.scenario.layers,
                );
                step.alternative = alternative(change, before, &step.to);
            }
            (FixStepKind::OsPackages, _) => self.os_packages(&mut step, &upgrades),
            (FixStepKind::Remove, _) => self.removal(&mut step, change.packages[0].0),
            (FixStepKind::BaseImage | FixStepKind::Upgrade, _) => {}
        }
        if change.needs_base {
            let note = "Rebuild on the new base image first: this change applies to its packages.";
            step.notes.insert(0, note.into());
        }
        step.notes.extend(alternative_note(&step));
        step.notes.extend(further_note(change));
        step.notes.extend(introduced_note(&step, &fixed, &introduced));
        step.estimate |= !is_base && !self.scenario.new_gaps.is_empty();
        step
    }

    fn base(&self, step: &mut FixStep, rebased: &Rebased) {
        let asset = self.scenario.asset;
        let candidate = asset.candidates[rebased.candidate];
        step.title = format!("Rebuild on {}", candidate.name);
        step.from = asset.base.map(|base| base.name.to_owned()).unwrap_or_default();
        step.to = candidate.name.to_owned();
        if step.from == step.to {
            step.description = "The tag now points to a newer image. Rebuild with `--pull`.".into();
        } else {
            step.description = format!("Replace the base image {} and rebuild.", step.from);
            step.instructions = instructions::base_image(&step.from, &step.to);
        }
        if rebased.own_os_count > 0 {
            step.estimate = true;
            step.notes.push(format!(
                "The result is an estimate: the image's own layers install or upgrade {}, and a \
                 rebuild may install other versions.",
                count(rebased.own_os_count, "OS package")
            ));
        }
        if repository(&step.from) != repository(&step.to) {
            step.estimate = true;
            step.notes.push(
                "The new base image is from another repository. Check that it has the runtime and \
                 the libraries that the application needs."
                    .into(),
            );
        } else if !rebased.is_in_series {
            step.notes.push(
                "The new base image is from another release series. Test the application on it."
                    .into(),
            );
        }
        let major = |sbom: &Sbom| {
            sbom.distro.as_ref().and_then(|it| it.version_id.split('.').next().map(str::to_owned))
        };
        if let (Some(from), Some(to)) = (&asset.sbom.distro, &rebased.sbom.distro)
            && major(asset.sbom) != major(&rebased.sbom)
        {
            step.notes.push(format!(
                "The distribution changes from {} to {}.",
                from.label(),
                to.label()
            ));
        }

        if rebased.is_other_ended_release {
            step.estimate = true;
            step.notes.push(
                "The new base image's distribution has also reached its end of life. A finding that \
                 disappears may only be unreported there, so it will not count as fixed."
                    .into(),
            );
        }
    }

    fn os_packages(&self, step: &mut FixStep, upgrades: &[Upgrade<'_>]) {
        if let [(old, new)] = upgrades {
            step.title = format!("Upgrade {}", old.name);
            (step.from, step.to) = (old.version.clone(), new.version.clone());
        } else {
            step.title = format!("Upgrade {}", count(upgrades.len(), "OS package"));
        }
        step.instructions = instructions::os_packages(self.sbom, upgrades);
        let names: Vec<&str> = upgrades.iter().map(|(old, _)| old.name.as_str()).collect();
        step.description = format!("Install the distribution's updates for {}.", list(&names));
        if step.instructions.is_empty() {
            step.description.push_str(" Without a package manager, use a newer base image.");
        }
        let (_, matches) = scenario::start(self.scenario.asset, self.scenario.rebased);
        if matches.problems.iter().any(|problem| problem.code == END_OF_LIFE) {
            let note = "The distribution has reached its end of life, so its repositories may no \
                        longer offer these updates.";
            step.notes.push(note.into());
        }
    }

    fn removal(&self, step: &mut FixStep, package: &Package) {
        step.title = format!("Remove {}", short_name(package));
        step.from.clone_from(&package.version);
        step.via = self.graph.origin(&[package], None).via;
        step.description =
            "The package is malicious. Remove it, and replace every credential that \
                            the build or the application could read."
                .into();
        if !step.via.is_empty() {
            step.notes.push(format!("It is installed through {}.", list(&step.via)));
        }
    }
}

fn package_upgrade(old: &Package, new: Option<&Package>) -> PackageUpgrade {
    PackageUpgrade {
        name: old.name.clone(),
        kind: old.kind.as_str().to_owned(),
        from: old.version.clone(),
        to: new.map(|new| new.version.clone()).unwrap_or_default(),
        path: old.locations.first().map(|location| location.path.clone()).unwrap_or_default(),
        other_paths: old.locations.iter().skip(1).map(|location| location.path.clone()).collect(),
    }
}

fn plan_findings(findings: &[&Finding], assessment: &Assessment<'_>) -> Vec<PlanFinding> {
    let convert = |finding: &&Finding| PlanFinding {
        vulnerability: finding.display_id().clone(),
        package: finding.package_name.clone(),
        severity: finding.severity.as_str().to_owned(),
        known_exploited: finding.kev.is_some(),
        blocking: assessment.may_block(finding),
    };
    findings.iter().map(convert).collect()
}

fn alternative(
    change: &Change<'_>,
    before: &Assessment<'_>,
    to: &str,
) -> Option<SeriesAlternative> {
    let target = change.alternative.as_ref().filter(|target| target.packages[0].version != to)?;
    let (open, after): (Vec<_>, Vec<_>) =
        (target.findings.iter().collect(), change.after.iter().collect());
    let leaves = plan_findings(&findings::difference(&open, &after), before);
    Some(SeriesAlternative { version: target.packages[0].version.clone(), leaves })
}

fn alternative_note(step: &FixStep) -> Option<String> {
    let SeriesAlternative { version, leaves } = step.alternative.as_ref()?;
    let ids: Vec<&str> = leaves.iter().map(|finding| finding.vulnerability.as_str()).collect();
    let rest = if ids.is_empty() { "nothing more".to_owned() } else { list(&ids) };
    let mut note = format!(
        "In the current release series, the best version is {version}; it leaves {rest} open."
    );
    // Only the findings of the installed version have been evaluated.
    let is_harmless = |finding: &PlanFinding| !finding.blocking && step.fixed.contains(finding);
    if step.fixed.iter().any(|finding| finding.blocking) && leaves.iter().all(is_harmless) {
        note += " It is enough to fix the blocking findings.";
    }
    Some(note)
}

fn further_note(change: &Change<'_>) -> Option<String> {
    let version = &change.further.as_ref()?.packages[0].version;
    let ids: Vec<&str> = change.postponed().iter().map(|it| it.display_id().as_str()).collect();

    (!ids.is_empty()).then(|| {
        format!(
            "{version} also fixes {}, but is in another release series and not needed to pass.",
            list(&ids)
        )
    })
}

fn introduced_note(step: &FixStep, fixed: &[&Finding], introduced: &[&Finding]) -> Option<String> {
    let worst = priority(introduced.first()?);
    let mut seen = HashSet::new();
    let ids = introduced.iter().map(|finding| finding.display_id().as_str());
    let ids: Vec<&str> = ids.filter(|id| seen.insert(*id)).collect();
    let named = match ids.len() {
        ..=3 => format!(": {}", list(&ids)),
        _ => format!(", such as {}", list(&ids[..3])),
    };
    let mut note = format!("The change adds {}{named}.", count(introduced.len(), "finding"));
    let subject = agree(introduced.len(), "It", "At least one");
    if step.introduced.iter().any(|finding| finding.blocking) {
        note += &format!(" {subject} blocks.");
    } else if fixed.iter().all(|finding| priority(finding) <= worst) {
        note += &format!(" {subject} is as serious as any finding that the change fixes.");
    }
    Some(note)
}

pub(crate) fn other_base(asset: &Asset<'_>, rebased: &Rebased) -> PlanBase {
    let candidate = asset.candidates[rebased.candidate];
    let (of_base, _) = rebased.layers.split(&rebased.sbom, &rebased.matches);
    PlanBase {
        name: candidate.name.to_owned(),
        digest: candidate.digest.to_owned(),
        layer_count: candidate.sbom.target.layers.len() as u64,
        findings: findings::count(&of_base, rebased.matches.enrichment.kev),
    }
}
