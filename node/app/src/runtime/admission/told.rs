//! What a verdict says, in the few words that Kubernetes shows.

use crate::limits::{REASON_CHARS_MAX, REASONS_TOLD_MAX};
use kedge_policy::{Action, Evaluation};

/// What a policy says of an image, in short.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Told {
    /// `None`: something was not looked at, so nobody can tell.
    pub(super) action: Option<Action>,
    pub(super) reason: String,
}

/// The verdict in short: what decided it, the first reasons by name.
pub(super) fn tell(verdict: &Evaluation) -> Told {
    let action = verdict.final_action;
    let gaps = verdict.not_checked();
    if action != Action::Stop
        && let Some(first) = gaps.first()
    {
        return Told { action: None, reason: cut(&format!("not checked: {first}")) };
    }
    let deciding = || {
        verdict.findings.iter().filter(|finding| finding.action == action && !finding.allowlisted)
    };
    let count = deciding().count() as u64 + verdict.unlisted_finding_count;
    let first: Vec<String> = deciding()
        .take(REASONS_TOLD_MAX)
        .map(|finding| summary(&finding.message, &finding.trigger_id))
        .collect();
    let reason = match (action, count) {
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
    Told { action: Some(action), reason }
}

/// A long message names its vulnerability last, so the trigger ID (`CVE-…+package`) goes first.
fn summary(message: &str, trigger_id: &str) -> String {
    match trigger_id.split_once('+') {
        Some((id, _)) if message.chars().count() > REASON_CHARS_MAX => {
            cut(&format!("{id}: {message}"))
        }
        _ => cut(message),
    }
}

/// Warnings of Kubernetes should be short.
fn cut(text: &str) -> String {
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
        assert_eq!(summary("short", "CVE-2030-1+zlib"), "short");
        let long = format!("{} (CVE-2030-1)", "/path".repeat(REASON_CHARS_MAX));
        assert!(summary(&long, "CVE-2030-1+zlib").starts_with("CVE-2030-1: /path"));
    }

    #[test]
    fn long_reasons_are_cut_at_characters() {
        assert_eq!(cut("short"), "short");
        let cut = cut(&"ä".repeat(REASON_CHARS_MAX + 1));
        assert!(cut.ends_with('…') && cut.chars().count() == REASON_CHARS_MAX + 1);
    }
}
