//! Chooses a scenario and assembles its plan.

use crate::base::{self, BaseLayers, Rebased};
use crate::findings;
use crate::gate::Assessment;
use crate::input::{Asset, Checks};
use crate::limits::REQUIRED_NAMES_MAX;
use crate::minimal::{self, Assessments};
use crate::reasons;
use crate::scenario::{Change, Scenario, State};
use crate::steps::{Describer, other_base};
use crate::text::{agree, count, list_up_to};
use kedge_artifact::finding::Finding;
use kedge_artifact::not_checked::not_checked;
use kedge_remedy::{FixPlan, FixStep, FixStepKind, NotChecked, PlanBase, PlanOutcome, PlanVerdict};
use std::collections::BTreeSet;

/// How a plan divides the updates of OS packages.
#[derive(Clone, Copy)]
enum OsSteps<'a> {
    One,
    /// By whether an update is required, and whether it fixes a selected finding.
    Separate(&'a dyn Fn(&Finding) -> bool),
}

/// Computes the fix plan of an asset. All OS packages are one step, which scripts rely on.
#[must_use]
pub fn plan(asset: &Asset<'_>, checks: &Checks<'_>) -> FixPlan {
    plan_on_best_base(asset, checks, OsSteps::One)
}

/// Like [`plan`], but for a message that shows only some steps. The OS packages that are required get their
/// own step, and so do those with a selected finding.
#[must_use]
pub fn plan_with_selection(
    asset: &Asset<'_>,
    checks: &Checks<'_>,
    is_selected: &dyn Fn(&Finding) -> bool,
) -> FixPlan {
    plan_on_best_base(asset, checks, OsSteps::Separate(is_selected))
}

fn plan_on_best_base(asset: &Asset<'_>, checks: &Checks<'_>, os_steps: OsSteps<'_>) -> FixPlan {
    let mut notes = Vec::new();
    let bases = base::compare(asset, checks, &mut notes);
    let is_blocked = |plan: &FixPlan| plan.after_required.verdict == Some(PlanVerdict::Blocked);
    let mut plan = assemble(asset, checks, bases.first(), os_steps);
    let mut chosen = bases.first();
    if let Some(first) = chosen.filter(|_| is_blocked(&plan)) {
        // A base from a later series may pass. So may the current base, if a rule rejects the others.
        let later = bases.iter().find(|it| !it.is_in_series && it.risk() < first.risk());
        let others = later.map(Some).into_iter().chain([None]);
        let mut plans = others.map(|base| (assemble(asset, checks, base, os_steps), base));
        if let Some(passing) = plans.find(|(plan, _)| !is_blocked(plan)) {
            let name = asset.candidates[first.candidate].name;
            notes.push(format!("On {name}, the image would still be blocked."));
            (plan, chosen) = passing;
        }
    }
    if let Some(step) = plan.steps.iter_mut().find(|step| step.kind == FixStepKind::BaseImage) {
        let others =
            bases.iter().filter(|it| chosen.is_some_and(|chosen| chosen.candidate != it.candidate));
        step.other_bases = others.map(|other| other_base(asset, other)).collect();
    }
    plan.notes.extend(notes);
    plan.notes.extend(signing_note(checks).filter(|_| !plan.steps.is_empty()));
    if asset.sbom.packages.is_empty() {
        plan.notes.push("No packages were found, so there was nothing to check.".into());
    }
    plan
}

fn assemble(
    asset: &Asset<'_>,
    checks: &Checks<'_>,
    base: Option<&Rebased>,
    os_steps: OsSteps<'_>,
) -> FixPlan {
    let mut scenario = smallest_upgrades(Scenario::new(asset, checks, base), checks);
    let assessments = Assessments::of(&scenario, checks);
    let mut required = minimal::select(&scenario, checks, &assessments);

    let is_selected: &dyn Fn(&Finding) -> bool = match os_steps {
        OsSteps::One => &|_| false,
        OsSteps::Separate(is_selected) => is_selected,
    };
    required.changes = scenario.join_os_packages(&required.changes, is_selected);

    let os_note =
        required_os_note(&scenario, &required.changes).filter(|_| matches!(os_steps, OsSteps::One));
    if os_note.is_some() {
        // The other updates now come with the required ones, and can change the verdict.
        scenario.join_os_packages(&[], is_selected);
        required = minimal::select(&scenario, checks, &assessments);
    }

    let describer = Describer::new(&scenario, &assessments);
    let mut steps: Vec<FixStep> = scenario.changes.iter().map(|it| describer.step(it)).collect();
    for &index in &required.changes {
        steps[index].required = true;
    }
    if let Some(step) = steps.iter_mut().find(|step| step.kind == FixStepKind::OsPackages) {
        step.notes.extend(os_note);
    }

    let all: Vec<usize> = (0..steps.len()).collect();
    let [now, after_required, after_all] =
        [&[][..], &required.changes[..], &all[..]].map(|selection| scenario.apply(selection));
    let postponed: Vec<_> = scenario.changes.iter().flat_map(Change::postponed).collect();
    let has_kev_data = asset.matches.enrichment.kev;
    let outcome =
        |state: &State<'_>, assessment: &Assessment<'_>, selection: &[usize]| PlanOutcome {
            verdict: assessment.verdict,
            findings: findings::count(&state.findings, has_kev_data),
            estimate: selection.iter().any(|&index| steps[index].estimate),
        };
    let mut plan = FixPlan {
        target: asset.name.to_owned(),
        policy: checks.policy.map(|policy| policy.document.name.clone()),
        now: outcome(&now, &assessments.now, &[]),
        after_required: outcome(&after_required, &required.assessment, &required.changes),
        after_all: outcome(&after_all, &assessments.all, &all),
        reasons: reasons::of(&assessments.now, &now.findings, checks),
        remaining: reasons::of(&required.assessment, &after_required.findings, checks),
        unfixed: findings::grouped(findings::difference(&after_all.findings, &postponed)),
        ..FixPlan::default()
    };
    plan.remaining.retain(|reason| reason.blocking);
    steps.sort_by(|a, b| rank(a).cmp(&rank(b)).then(b.risk_removed.total_cmp(&a.risk_removed)));
    plan.steps = steps;

    // A policy rule can have a gap although all packages were checked.
    let has_gaps = !now.gaps().is_empty() || plan.now.verdict == Some(PlanVerdict::Incomplete);
    plan.summary = summary(&plan, asset.noun, has_gaps);
    plan.effect = match required.changes.len() {
        0 => effect("The plan fixes", &now, &after_all),
        count if count == all.len() => effect("The plan fixes", &now, &after_required),
        _ => effect("The required part of the plan fixes", &now, &after_required),
    };
    plan.notes.extend(pin_note(&plan.steps));
    add_origins(&mut plan, asset);
    add_gaps(&mut plan, &scenario, &now, checks);
    if !required.is_smallest {
        plan.notes.push("Some of the required changes may not be needed to pass.".into());
    }
    plan
}

/// Names the required OS packages. Returns `None` if all of them or none are required.
fn required_os_note(scenario: &Scenario<'_>, required: &[usize]) -> Option<String> {
    let changes = scenario.changes.iter().enumerate();
    let (needed, optional): (Vec<_>, Vec<_>) = changes
        .filter(|(_, change)| change.kind == FixStepKind::OsPackages)
        .partition(|(index, _)| required.contains(index));
    if needed.is_empty() || optional.is_empty() {
        return None;
    }

    let packages = needed.iter().flat_map(|(_, change)| &change.packages);
    let names: BTreeSet<&str> = packages.map(|(package, _)| package.name.as_str()).collect();
    let names = list_up_to(REQUIRED_NAMES_MAX, &Vec::from_iter(names));
    Some(format!("Only {names} must change. The other updates lower the risk."))
}

/// Replaces each major upgrade that is not needed to pass.
fn smallest_upgrades<'a>(mut scenario: Scenario<'a>, checks: &Checks<'_>) -> Scenario<'a> {
    if scenario.changes.iter().any(|change| change.alternative.is_some()) {
        let now = Assessment::of(&scenario.apply(&[]), checks);
        for change in scenario.changes.iter_mut().filter(|change| !change.needs_base) {
            change.stay_in_series(|finding| now.may_block(finding));
        }
    }
    scenario
}

fn rank(step: &FixStep) -> (bool, bool, bool) {
    (!step.required, step.kind != FixStepKind::Remove, step.kind != FixStepKind::BaseImage)
}

/// Predictions keep the signatures of the current image, which do not cover a rebuilt image.
fn signing_note(checks: &Checks<'_>) -> Option<String> {
    let policy = checks.policy?;
    let mapped = &policy.current.matched_mapping_rule.as_ref()?.rule_set_ids;
    let sets = policy.document.rule_sets.iter().filter(|set| mapped.contains(&set.id));
    let mut rules = sets.flat_map(|set| &set.rules);
    rules.any(|rule| rule.gate.eq_ignore_ascii_case("signatures")).then(|| {
        "The rebuilt image has a new digest, so it needs its own signatures and attestations."
            .into()
    })
}

/// Requirements files and `uv.lock` do not show which packages limit each other's versions.
fn pin_note(steps: &[FixStep]) -> Option<String> {
    let python = steps.iter().flat_map(|step| &step.packages).filter(|it| it.kind == "python");
    let mut paths = python.flat_map(|it| it.other_paths.iter().chain([&it.path]));
    paths.any(|path| path.ends_with(".txt") || path.ends_with("/uv.lock")).then(|| {
        "Another Python package may not allow a target version. If pip or uv reports a conflict, \
         upgrade that package too."
            .into()
    })
}

fn add_origins(plan: &mut FixPlan, asset: &Asset<'_>) {
    let has_kev_data = asset.matches.enrichment.kev;
    let layers = BaseLayers::of(asset.sbom, asset.base.map_or(0, |base| base.layer_count));
    let (of_base, own) = layers.split(asset.sbom, asset.matches);
    plan.own_findings = findings::count(&own, has_kev_data);
    plan.base = asset.base.map(|base| PlanBase {
        name: base.name.to_owned(),
        digest: base.digest.to_owned(),
        layer_count: base.layer_count as u64,
        findings: findings::count(&of_base, has_kev_data),
    });
}

fn add_gaps(plan: &mut FixPlan, scenario: &Scenario<'_>, now: &State<'_>, checks: &Checks<'_>) {
    let mut gaps = not_checked(now.gaps().iter().chain(&scenario.new_gaps));
    for gap in checks.policy.iter().flat_map(|policy| policy.current.not_checked()) {
        if gaps.iter().all(|known| known.code != gap.code) {
            gaps.push(gap);
        }
    }
    plan.not_checked = gaps.iter().map(NotChecked::from).collect();
    if let Some(rebased) = scenario.rebased {
        let (known, on_new_base) = (now.gaps(), rebased.matches.gaps(&rebased.sbom));
        let added = not_checked(on_new_base.iter().filter(|it| it.is_gap() && !known.contains(it)));
        plan.not_checked.extend(added.iter().map(NotChecked::from).map(|mut gap| {
            gap.message = format!("on the new base image, {}", gap.message);
            gap
        }));
    }
    if !scenario.new_gaps.is_empty() {
        plan.notes.push("The plan is an estimate: some target versions were not checked.".into());
    }
}

fn summary(plan: &FixPlan, noun: &str, has_gaps: bool) -> String {
    let required = plan.steps.iter().filter(|step| step.required).count();
    let changes = count(required, "change");
    let verb = |singular, plural| agree(required, singular, plural);
    let mut blocking = plan.reasons.iter().filter(|reason| reason.blocking).peekable();
    if blocking.peek().is_some() && blocking.all(|reason| reason.gate == "signatures") {
        return format!("This {noun} needs a trusted signature or attestation");
    }
    match (plan.now.verdict, plan.after_required.verdict) {
        (Some(PlanVerdict::Blocked), Some(PlanVerdict::Blocked)) if required == 0 => {
            format!("No upgrade makes this {noun} pass")
        }
        (Some(PlanVerdict::Blocked), Some(PlanVerdict::Blocked)) => {
            format!("{changes} {}, but this {noun} stays blocked", verb("helps", "help"))
        }
        (Some(PlanVerdict::Blocked), Some(PlanVerdict::Incomplete)) => format!(
            "{changes} {} every blocking finding, but this {noun} was not completely checked",
            verb("removes", "remove")
        ),
        (Some(PlanVerdict::Blocked), _) if plan.after_required.estimate => {
            format!("{changes} should make this {noun} pass")
        }
        (Some(PlanVerdict::Blocked), _) => {
            format!("{changes} {} this {noun} pass", verb("makes", "make"))
        }
        _ if !plan.steps.is_empty() => {
            let kind = if plan.now.verdict.is_some() { "optional change" } else { "change" };
            let verb = agree(plan.steps.len(), "lowers", "lower");
            format!("{} {verb} the risk", count(plan.steps.len(), kind))
        }
        _ if has_gaps => format!("No upgrade is known, but this {noun} was not completely checked"),
        _ if plan.unfixed.is_empty() => "Nothing to fix".to_owned(),
        _ => "No fix is available yet".to_owned(),
    }
}

fn effect(subject: &str, now: &State<'_>, after: &State<'_>) -> String {
    let open = count(now.findings.len(), "open finding");
    if now.findings.is_empty() {
        return "There are no open findings.".into();
    }
    if after.is_unchanged() {
        return format!("There {} {open}.", agree(now.findings.len(), "is", "are"));
    }
    let fixed = findings::difference(&now.findings, &after.findings).len();
    let added = match findings::difference(&after.findings, &now.findings).len() {
        0 => "no new findings".to_owned(),
        number => count(number, "new finding"),
    };
    format!("{subject} {fixed} of {open} and adds {added}.")
}
