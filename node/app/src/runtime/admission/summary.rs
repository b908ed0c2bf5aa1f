//! Summarizes a policy verdict in a message that is short enough for Kubernetes to display.

use crate::findings::signatures::lacks_signature;
use crate::limits::{REASON_CHARS_MAX, REASON_FINDINGS_MAX};
use kedge_assess::Evidence;
use kedge_policy::evaluation::{FinalReason, with_cve};
use kedge_policy::{Action, Evaluation};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct VerdictSummary {
    pub(super) evidence: Evidence,
    /// The first findings that caused the verdict's action.
    pub(super) reason: String,
    pub(super) lacks_signature: bool,
    /// Whether the image lists decided, so that no gap can change the verdict.
    pub(super) is_listed: bool,
}

pub(super) fn summarize(verdict: &Evaluation) -> VerdictSummary {
    let action = verdict.final_action;
    let deciding = || {
        verdict.findings.iter().filter(|finding| finding.action == action && !finding.allowlisted)
    };
    let count = deciding().count() as u64 + verdict.unlisted_finding_count;
    let first: Vec<String> = deciding()
        .take(REASON_FINDINGS_MAX)
        .map(|finding| match &finding.cve {
            Some(cve) => truncate(&with_cve(Some(cve), &finding.message)),
            None => shorten_message(&finding.message, &finding.trigger_id),
        })
        .collect();
    let reason = match (action, count) {
        _ if verdict.final_action_reason == FinalReason::Denylisted => {
            let entry = verdict.matched_denylisted_images_rule.as_ref();
            denial_reason(entry.map_or("", |it| &it.name))
        }
        (Action::Go, _) => String::new(),
        (Action::Warn | Action::Stop, 0) => {
            "decided by the policy's image allowlist or denylist".to_owned()
        }
        (Action::Warn | Action::Stop, count) => {
            let more = count.saturating_sub(first.len() as u64);
            let more = if more > 0 { format!(" and {more} more") } else { String::new() };
            format!("{}{more}", first.join("; "))
        }
    };

    VerdictSummary {
        evidence: Evidence::from(verdict),
        reason,
        lacks_signature: lacks_signature(verdict),
        is_listed: verdict.final_action_reason != FinalReason::PolicyEvaluation,
    }
}

pub(super) fn denial_reason(entry: &str) -> String {
    format!("on the image denylist as '{}'", truncate(entry))
}

/// Shortens a finding's message. Truncation would remove the vulnerability ID at the end, so a long
/// message is prefixed with the ID from the trigger ID (`CVE-…+package`).
fn shorten_message(message: &str, trigger_id: &str) -> String {
    match trigger_id.split_once('+') {
        Some((id, _)) if message.chars().count() > REASON_CHARS_MAX => {
            truncate(&format!("{id}: {message}"))
        }
        _ => truncate(message),
    }
}

pub(super) fn truncate(text: &str) -> String {
    let mut short: String = text.chars().take(REASON_CHARS_MAX).collect();
    if short.len() < text.len() {
        short.push('…');
    }
    short
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_truncated_reason_names_its_vulnerability() {
        assert_eq!(shorten_message("short", "CVE-2030-1+zlib"), "short");
        let long = format!("{} (CVE-2030-1)", "/path".repeat(REASON_CHARS_MAX));
        assert!(shorten_message(&long, "CVE-2030-1+zlib").starts_with("CVE-2030-1: /path"));
    }

    #[test]
    fn long_reasons_are_truncated_at_character_boundaries() {
        assert_eq!(truncate("short"), "short");
        let short = truncate(&"ä".repeat(REASON_CHARS_MAX + 1));
        assert!(short.ends_with('…') && short.chars().count() == REASON_CHARS_MAX + 1);
    }
}
