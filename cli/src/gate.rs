//! Maps the result of a CI gate to messages and an exit status. [`kedge_assess::Gate`] decides it.

use crate::Session;
use crate::exit::{Exit, Failure};
use crate::text;
use clap::Args;
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::not_checked::NotChecked;
use kedge_assess::{ALL_GAPS, Gate, GateReason, GateResult, Threshold};

/// Gaps that a CI gate accepts
#[derive(Debug, Args)]
pub(crate) struct AllowedGaps {
    /// Let a CI gate pass even if something was not checked; with =CODE,…, accept only the gaps
    /// that have these codes
    #[arg(long, value_name = "CODE,…", num_args = 0..=1, require_equals = true, default_missing_value = ALL_GAPS, value_delimiter = ',')]
    allow_incomplete: Vec<String>,
}

impl AllowedGaps {
    /// Returns the `kedge_allow_incomplete` parameter of a check. Scripts written for AnchoreCTL
    /// may read only the status, so they get `fail` for an incomplete verdict.
    pub(crate) fn query_parameter(&self) -> Option<bool> {
        (!crate::anchorectl::is_invoked() || !self.allow_incomplete.is_empty()).then_some(true)
    }

    pub(crate) fn threshold_gate(&self, threshold: Threshold) -> Gate {
        Gate { threshold, accepted: self.allow_incomplete.clone(), ..Gate::default() }
    }

    /// `flag` is `--gate`. The gate is not set unless the flag or its variable is.
    pub(crate) fn policy_gate(&self, flag: bool) -> Result<Gate, Failure> {
        let is_enabled = crate::environment::is_gate_enabled(flag)?;
        let gate = if is_enabled { Gate::of_policy() } else { Gate::default() };
        Ok(Gate { accepted: self.allow_incomplete.clone(), ..gate })
    }
}

/// Returns the exit status. The caller has shown why a gate failed.
pub(crate) fn exit(result: &GateResult) -> Result<Exit, Failure> {
    match result {
        GateResult::Passed => Ok(Exit::Ok),
        GateResult::Failed { .. } => Ok(Exit::GateFailed),
        GateResult::Incomplete { gaps } => Err(incomplete(gaps, ToString::to_string)),
    }
}

/// Like [`exit`], but first prints why a gate has failed.
pub(crate) fn enforce(session: &Session, result: &GateResult) -> Result<Exit, Failure> {
    if let GateResult::Failed { reasons, .. } = result {
        session.ui.note(&failure_line(reasons, "finding"));
    }
    exit(result)
}

pub(crate) fn incomplete(gaps: &[NotChecked], describe: fn(&NotChecked) -> String) -> Failure {
    let mut codes: Vec<&str> = Vec::new();
    for gap in gaps {
        if !codes.contains(&gap.code.as_str()) {
            codes.push(&gap.code);
        }
    }

    let hint =
        format!("fix the cause, or accept the gaps with --allow-incomplete={}", codes.join(","));
    Failure::error(incomplete_line(gaps, describe)).code("scan_incomplete").hint(hint)
}

fn incomplete_line(gaps: &[NotChecked], describe: fn(&NotChecked) -> String) -> String {
    let lines: Vec<String> = gaps.iter().map(describe).collect();
    let count = text::count(gaps.len(), "part");
    format!("cannot evaluate the gate ({count} not checked): {}", lines.join("; "))
}

/// Returns why a gate did not pass. `noun` names a finding.
pub(crate) fn explanation(result: &GateResult, noun: &str) -> Option<String> {
    match result {
        GateResult::Passed => None,
        GateResult::Failed { reasons, .. } => Some(failure_line(reasons, noun)),
        GateResult::Incomplete { gaps } => Some(incomplete_line(gaps, |gap| gap.code.clone())),
    }
}

pub(crate) fn failure_line(reasons: &[GateReason], noun: &str) -> String {
    let reasons: Vec<String> = reasons.iter().map(|reason| describe(reason, noun)).collect();
    format!("gate failed: {}", reasons.join(", "))
}

pub(crate) fn describe(reason: &GateReason, noun: &str) -> String {
    match reason {
        GateReason::Severity { least: SeverityRank::Unknown, count } => text::count(*count, noun),
        GateReason::Severity { least, count } => {
            format!("{} at or above {least}", text::count(*count, noun))
        }
        GateReason::KnownExploited { count } => {
            format!("{} known to be exploited", text::count(*count, noun))
        }
        GateReason::Secrets { count } => text::count(*count, "secret"),
        GateReason::Policy { action } => format!("policy verdict is {}", action.as_str()),
        GateReason::Unidentified { names } => {
            format!("unidentified software: {}", text::listed(names))
        }
    }
}
