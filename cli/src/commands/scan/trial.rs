//! Scans the copy of a project that `kedgectl fix` changes, with the gate that the user named.

use super::target::ResolvedTarget;
use super::{Conclusion, Scan, ScanArgs, examine, prepare};
use crate::Session;
use crate::exit::Failure;
use kedge_api::kedge::fix_plan::FixPlan;
use kedge_artifact::finding::Finding;
use kedge_artifact::problem::Problem;
use kedge_artifact::sbom::Sbom;
use kedge_assess::GateResult;
use kedge_policy::{Action, Policy};
use kedge_source::TargetSpec;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

pub(crate) struct Scanner {
    args: ScanArgs,
    policy: Option<Policy>,
    /// The user's directory.
    pub(crate) directory: PathBuf,
}

/// The result of one scan.
pub(crate) struct Trial {
    pub(crate) sbom: Sbom,
    pub(crate) findings: Vec<Finding>,
    pub(crate) plan: FixPlan,
    /// `None` without a gate.
    pub(crate) gate: Option<GateResult>,
    /// How often each cause fails the gate, by its description.
    pub(crate) blockers: BTreeMap<String, usize>,
    pub(crate) gaps: Vec<Problem>,
    /// Whether development dependencies were checked.
    pub(crate) has_development: bool,
}

impl Scanner {
    pub(crate) async fn new(session: &Session, mut args: ScanArgs) -> Result<Self, Failure> {
        let refused = [
            ("--baseline", args.baseline.is_some()),
            ("--base", !args.base.is_empty()),
            ("--output", !args.output.is_empty()),
        ];
        if let Some((flag, _)) = refused.iter().find(|(_, is_set)| *is_set) {
            return Err(Failure::usage(format!("{flag} does not apply to 'kedgectl fix'"))
                .hint("remove it"));
        }

        let ResolvedTarget::Content(TargetSpec::Directory(directory)) =
            super::target::locate(&args.target)?
        else {
            let failure = Failure::usage(format!("{} is not a directory", args.target));
            return Err(
                failure.hint("for other targets, 'kedgectl scan --fix-plan' lists the changes")
            );
        };

        let policy = prepare(session, &mut args).await?;
        args.fix_plan = true;

        // A policy is always enforced, because the plan removes what it stops.
        if policy.is_some() {
            args.fail_on_policy.get_or_insert_with(|| Action::Stop.as_str().to_owned());
        }
        Ok(Self { args, policy, directory })
    }

    /// Returns the value of `--fetch-poms`.
    pub(crate) fn fetch_poms(&self) -> Option<&str> {
        self.args.target_flags.fetch_poms.as_deref()
    }

    pub(crate) async fn scan(&self, session: &Session, copy: &Path) -> Result<Trial, Failure> {
        let scan = Scan {
            args: &self.args,
            policy: self.policy.as_ref(),
            located: ResolvedTarget::Content(TargetSpec::Directory(copy.to_owned())),
            baseline: None,
            original: Some(&self.directory),
        };

        let finish = |conclusion: Conclusion<'_>| {
            let outcome = &conclusion.outcome;
            let gaps = outcome.gaps.each.iter().map(|gap| gap.problem.clone());
            let trial = Trial {
                sbom: outcome.content.sbom.clone(),
                findings: outcome.matches.findings.clone(),
                plan: outcome.plan.cloned().unwrap_or_default(),
                gate: outcome.gate.map(|report| report.result.clone()),
                blockers: self.blockers(&conclusion),
                gaps: gaps.collect(),
                has_development: outcome.has_development,
            };
            conclusion.age.map(|()| trial)
        };
        Box::pin(examine(session, scan, finish)).await
    }

    fn blockers(&self, Conclusion { outcome, .. }: &Conclusion<'_>) -> BTreeMap<String, usize> {
        let gate = self.args.gate();
        let findings = outcome.matches.findings.iter().filter(|it| gate.threshold.blocks(*it));
        let findings = findings.map(|it| format!("{} in {}", it.display_id(), it.package_name));

        // The trigger ID of a rule about anything else changes with a package's version.
        let least = gate.policy.unwrap_or(Action::Stop);
        let results =
            outcome.policy.iter().flat_map(|it| &it.findings).filter(|it| it.action >= least);
        let results = results.map(|result| match result.trigger_id.split_once('+') {
            Some((id, package)) if result.gate.eq_ignore_ascii_case("vulnerabilities") => {
                format!("{id} in {package}")
            }
            Some(_) | None => format!(
                "a result of the rule {} ({} {})",
                result.rule_id, result.gate, result.trigger
            ),
        });

        let mut counts = BTreeMap::new();
        for blocker in findings.chain(results) {
            *counts.entry(blocker).or_default() += 1;
        }
        counts
    }
}
