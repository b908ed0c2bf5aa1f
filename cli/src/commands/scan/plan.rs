//! Computes the fix plan of a scan, with the scan's own data, filters and CI gates.

use super::bases::Bases;
use super::data::Advisories;
use super::document::secrets;
use super::ignore::IgnoreFile;
use super::render::ScanFormat;
use super::target::Content;
use super::{ScanArgs, filter};
use crate::exit::Failure;
use crate::{Session, text};
use kedge_api::kedge::findings::convert;
use kedge_api::kedge::fix_plan::{FixPlan, PlanVerdict, PolicyReason};
use kedge_artifact::finding::{Finding, Matches};
use kedge_artifact::not_checked::not_checked;
use kedge_artifact::sbom::Sbom;
use kedge_matcher::MatchOptions;
use kedge_plan::{Asset, BaseCandidate, Checks, CurrentBase, PolicyCheck, Prediction, Threshold};
use kedge_policy::facts::PublishedVersions;
use kedge_policy::{Action, Evaluation, Policy};
use std::borrow::Cow;

/// A finished scan.
pub(super) struct Planner<'a> {
    pub(super) args: &'a ScanArgs,
    pub(super) content: &'a Content,
    pub(super) bases: &'a Bases,
    pub(super) options: &'a MatchOptions,
    pub(super) ignored: &'a [IgnoreFile],
    pub(super) matches: &'a Matches,
    pub(super) policy: Option<(&'a Policy, &'a Evaluation)>,
    pub(super) published: Option<&'a PublishedVersions>,
}

/// Fails if a plan is requested that no output can show.
pub(super) fn check_outputs(args: &ScanArgs) -> Result<(), Failure> {
    if !args.wants_plan() || args.specs().iter().any(|spec| spec.format.shows_plan(true)) {
        return Ok(());
    }
    let failure = Failure::usage("no output format can show the fix plan of --fix-plan or --base");
    Err(failure.hint("add -o with table, wide, json, markdown or sarif"))
}

impl Planner<'_> {
    /// Returns `None` if no output would show the plan.
    pub(super) async fn run(
        &self,
        session: &Session,
        mut advisories: Advisories<'_>,
    ) -> Result<Option<FixPlan>, Failure> {
        let is_requested = self.args.wants_plan();
        let shows_plan = |format: ScanFormat| format.shows_plan(is_requested);
        let is_shown = self.args.specs().iter().any(|spec| shows_plan(spec.format));
        let has_fix = |finding: &Finding| !finding.fix.versions.is_empty() || finding.is_malware();
        if !is_requested && !(is_shown && self.matches.findings.iter().any(has_fix)) {
            return Ok(None);
        }
        loop {
            let plan = self.compute(&advisories);
            match advisories.fetch_missed().await {
                Ok(true) => {}
                Ok(false) => return Ok(Some(plan)),
                Err(failure) if is_requested => return Err(failure),
                // The scan itself is complete, so its result and exit code stand.
                Err(failure) => {
                    session
                        .ui
                        .warn(&format!("failed to compute the fix plan: {}", failure.message));
                    return Ok(None);
                }
            }
        }
    }

    fn compute(&self, advisories: &Advisories<'_>) -> FixPlan {
        let Self { args, content, bases, options, ignored, matches, policy, published } = *self;
        let find = |sbom: &Sbom| {
            let mut matches = advisories.find(sbom, options);
            for file in ignored {
                file.apply(&mut matches);
            }
            filter(&mut matches, args);
            matches
        };
        let evaluate = |prediction: &Prediction<'_>| {
            let (policy, _) = policy.expect("only a plan with a policy evaluates");
            let Prediction { sbom, matches, base: _ } = *prediction;
            let evaluation = super::policy::evaluate(policy, content, sbom, matches, published);
            self.as_gated(Cow::Owned(evaluation)).into_owned()
        };
        let current = policy.map(|(_, evaluation)| self.as_gated(Cow::Borrowed(evaluation)));
        let policy = policy.zip(current.as_deref()).map(|((policy, _), current)| PolicyCheck {
            document: policy.document(),
            current,
            evaluate: &evaluate,
        });
        let base = bases.current.as_ref().map(|base| CurrentBase {
            name: &base.name,
            digest: &base.digest,
            layer_count: base.sbom.target.layers.len(),
            sbom: Some(&base.sbom),
        });
        let candidates: Vec<_> = (bases.candidates.iter())
            .map(|it| BaseCandidate { name: &it.name, digest: &it.digest, sbom: &it.sbom })
            .collect();
        let noun = if content.kind == "sbom" { "SBOM" } else { content.kind };
        let (name, sbom) = (content.name.as_str(), &content.sbom);
        let asset = Asset { name, noun, sbom, matches, base, candidates: &candidates };
        let threshold = Threshold { severity: args.fail_on, known_exploited: args.fail_on_kev };
        let mut plan = kedge_plan::plan(&asset, &Checks { find: &find, policy, threshold });
        add_gaps(&mut plan, content, noun);
        // Markdown output has only the plan, so the plan repeats these remarks of the table.
        if sbom.packages.is_empty() {
            plan.notes.push("No packages were found, so there was nothing to check.".into());
        }
        if let Some(count) = content.development_count().filter(|_| !args.dev) {
            let packages = text::count(count, "development package");
            plan.notes.push(format!("The plan omits {packages}. Use --dev to include them."));
        }
        if args.fail_on_secrets {
            add_secrets(&mut plan, content, noun);
        }
        plan
    }

    /// With `--fail-on-policy=warn`, a warning blocks, so the plan must remove it too.
    fn as_gated<'e>(&self, mut evaluation: Cow<'e, Evaluation>) -> Cow<'e, Evaluation> {
        let least = self.args.fail_on_policy.as_deref().and_then(Action::parse);
        if least == Some(Action::Warn) && evaluation.final_action != Action::Go {
            let evaluation = evaluation.to_mut();
            evaluation.final_action = Action::Stop;
            for finding in evaluation.findings.iter_mut().filter(|it| it.action == Action::Warn) {
                finding.action = Action::Stop;
            }
        }
        evaluation
    }
}

/// Adds the gaps from reading the target and from the flags, which are not part of the SBOM.
fn add_gaps(plan: &mut FixPlan, content: &Content, noun: &str) {
    let mut gaps = convert::not_checked(&not_checked(&content.notes));
    if gaps.is_empty() {
        return;
    }
    gaps.retain(|gap| plan.not_checked.iter().all(|known| known.code != gap.code));
    plan.not_checked.extend(gaps);
    let passes = |verdict| matches!(verdict, Some(PlanVerdict::Passed | PlanVerdict::Warning));
    let required = required_count(plan);
    let caveat = format!("but this {noun} was not completely checked");
    if required > 0 && passes(plan.after_required.verdict) {
        let verb = if required == 1 { "removes" } else { "remove" };
        let changes = text::count(required, "change");
        plan.summary = format!("{changes} {verb} every blocking finding, {caveat}");
    } else if plan.steps.is_empty() && plan.remaining.is_empty() {
        plan.summary = format!("No upgrade is known, {caveat}");
    }
    for outcome in [&mut plan.now, &mut plan.after_required, &mut plan.after_all] {
        if passes(outcome.verdict) {
            outcome.verdict = Some(PlanVerdict::Incomplete);
        }
    }
}

/// Blocks every outcome if the target has secrets, because no upgrade removes them.
fn add_secrets(plan: &mut FixPlan, content: &Content, noun: &str) {
    let count = secrets(content).map_or(0, |found| found.len());
    if count == 0 {
        return;
    }
    let reason = PolicyReason {
        gate: "secrets".into(),
        blocking: true,
        sentence: format!("The {noun} contains {}.", text::count(count, "secret")),
        advice: "Revoke each secret and remove it from the build.".into(),
        count: count as u64,
        ..PolicyReason::default()
    };
    plan.reasons.insert(0, reason.clone());
    plan.remaining.insert(0, reason);
    for outcome in [&mut plan.now, &mut plan.after_required, &mut plan.after_all] {
        outcome.verdict = Some(PlanVerdict::Blocked);
    }
    plan.summary = match required_count(plan) {
        0 => format!("No upgrade makes this {noun} pass"),
        1 => format!("1 change helps, but this {noun} stays blocked"),
        required => format!("{required} changes help, but this {noun} stays blocked"),
    };
}

fn required_count(plan: &FixPlan) -> usize {
    plan.steps.iter().filter(|step| step.required).count()
}
