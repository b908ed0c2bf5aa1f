//! Computes the fix plan of a scan, with the scan's own data, filters and CI gates.

use super::ScanArgs;
use super::bases::Bases;
use super::data::Advisories;
use super::document::secrets;
use super::gaps::Gaps;
use super::policy::Subject;
use super::render::ScanFormat;
use super::target::Content;
use super::unidentified::as_gap;
use super::waivers::ScanWaivers;
use crate::exit::Failure;
use crate::{Session, text};
use kedge_api::kedge::fix_plan::FixPlan;
use kedge_artifact::finding::{Finding, Matches};
use kedge_artifact::sbom::Sbom;
use kedge_artifact::unidentified::{Unidentified, UnidentifiedKind};
use kedge_assess::Adjustments;
use kedge_matcher::MatchOptions;
use kedge_plan::{Asset, BaseCandidate, Checks, CurrentBase, PolicyCheck, Prediction};
use kedge_policy::{Action, Evaluation, Policy};
use std::borrow::Cow;

/// A finished scan.
pub(super) struct Planner<'a> {
    pub(super) args: &'a ScanArgs,
    pub(super) content: &'a Content,
    pub(super) bases: &'a Bases,
    pub(super) options: &'a MatchOptions,
    pub(super) waivers: ScanWaivers<'a>,
    pub(super) matches: &'a Matches,
    pub(super) gaps: &'a Gaps,
    pub(super) policy: Option<(&'a Policy, &'a Evaluation)>,
    pub(super) subject: &'a Subject<'a>,
    /// The software that fails `--fail-on-unidentified`.
    pub(super) rejected: &'a [Unidentified<'a>],
}

/// Fails if a plan is requested that no output can show.
pub(super) fn check_outputs(args: &ScanArgs) -> Result<(), Failure> {
    if !args.wants_plan() || args.specs.iter().any(|spec| spec.format.shows_plan(true)) {
        return Ok(());
    }
    let failure = Failure::usage("no output format can show the fix plan of --fix-plan or --base");
    Err(failure.hint("add -o with grouped, table, wide, json, markdown or sarif"))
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
        let is_shown = self.args.specs.iter().any(|spec| shows_plan(spec.format));
        let has_fix = |finding: &Finding| !finding.fix.versions.is_empty() || finding.is_malware();
        let is_useful = is_shown && self.matches.findings.iter().any(has_fix);
        if !is_requested && !is_useful {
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
        let Self {
            args,
            content,
            bases,
            options,
            waivers,
            matches,
            gaps,
            policy,
            subject,
            rejected,
        } = *self;
        let adjustments = Adjustments { waivers: Some(&waivers), ..options.into() };
        let find = |sbom: &Sbom| advisories.finder().find(sbom, adjustments);
        let evaluate = |prediction: &Prediction<'_>| {
            let (policy, _) = policy.expect("only a plan with a policy evaluates");
            let Prediction { sbom, matches, base: _ } = *prediction;
            let evaluation = subject.evaluate(policy, sbom, matches);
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

        // No upgrade identifies software, so the plan must not predict that the gate passes.
        let unidentified = rejected.iter().map(|item| as_gap(item.problem));
        let problems: &Vec<_> = &content.notes.iter().cloned().chain(unidentified).collect();

        let asset = Asset { name, noun, sbom, matches, problems, base, candidates: &candidates };
        let secrets = args.fail_on_secrets.then(|| secrets(content)).flatten();
        let gate = args.gate();
        let accepts_gap = &|code: &str| {
            UnidentifiedKind::of_code(code).is_none() && (gate.accepts(code) || gaps.excuses(code))
        };
        let checks = Checks {
            find: &find,
            policy,
            threshold: gate.threshold,
            secret_count: secrets.map_or(0, |found| found.len()),
            accepts_gap,
        };
        let mut plan = kedge_plan::plan(&asset, &checks);
        // Markdown output has only the plan, so the plan repeats this remark of the table.
        if let Some(count) = content.development_count().filter(|_| !args.dev) {
            let packages = text::count(count, "development package");
            plan.notes.push(format!("The plan omits {packages}. Use --dev to include them."));
        }
        plan
    }

    /// With `--fail-on-policy=warn`, a warning blocks, so the plan must remove it too.
    fn as_gated<'e>(&self, mut evaluation: Cow<'e, Evaluation>) -> Cow<'e, Evaluation> {
        if self.args.gate().policy == Some(Action::Warn) && evaluation.final_action != Action::Go {
            let evaluation = evaluation.to_mut();
            evaluation.final_action = Action::Stop;
            for finding in evaluation.findings.iter_mut().filter(|it| it.action == Action::Warn) {
                finding.action = Action::Stop;
            }
        }
        evaluation
    }
}
