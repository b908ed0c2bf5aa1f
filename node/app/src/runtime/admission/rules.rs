//! Selects the admission rule for an image, and the rule's policy.

use super::workload::Workload;
use crate::Context;
use crate::error::AppError;
use kedge_artifact::reference::Reference;
use kedge_artifact::text::wildcard;
use kedge_model::admission::{Rule, Webhook};
use kedge_model::policy::Policy;
use kedge_model::tokens::AccountName;
use kedge_state::policy;

/// Returns whether any text matches any pattern. An empty list of patterns matches everything.
pub(super) fn matches_any<'t>(
    patterns: &[String],
    texts: impl IntoIterator<Item = &'t str>,
) -> bool {
    let is_match = |text: &str| patterns.iter().any(|pattern| wildcard(pattern, text));
    patterns.is_empty() || texts.into_iter().any(is_match)
}

/// Returns the first rule whose selectors all match.
pub(super) fn find_rule<'a>(
    webhook: &'a Webhook,
    workload: &Workload,
    image: &str,
) -> Option<&'a Rule> {
    let names = selector_names(image);
    webhook.rules.iter().find(|rule| {
        matches_any(&rule.namespaces, [workload.namespace.as_str()])
            && matches_any(&rule.labels, workload.labels.iter().map(String::as_str))
            && matches_any(
                &rule.service_accounts,
                workload.service_accounts.iter().map(String::as_str),
            )
            && matches_any(&rule.images, names.iter().map(String::as_str))
    })
}

/// Returns the names that image selectors are matched against: the full reference, and also the tag
/// alone if the reference has both a tag and a digest. An invalid reference is matched as written.
fn selector_names(text: &str) -> Vec<String> {
    let Ok(reference) = text.parse::<Reference>() else { return vec![text.to_owned()] };
    let tagged = reference.full_tag().filter(|_| reference.digest.is_some());
    tagged.into_iter().chain([reference.to_string()]).collect()
}

/// Returns the policy with this ID, or the active policy if `id` is empty.
pub(super) fn rule_policy(
    cx: &Context,
    account: &AccountName,
    id: &str,
) -> Result<Option<Policy>, AppError> {
    Ok(cx.handle().read(|view| match id {
        "" => policy::active(view, account),
        id => policy::get(view, account, id),
    })?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::digest::Digest;
    use kedge_artifact::time::Timestamp;
    use kedge_model::admission::{Mode, Outcome, Pin};

    fn rule(name: &str) -> Rule {
        Rule {
            name: name.into(),
            namespaces: Vec::new(),
            labels: Vec::new(),
            service_accounts: Vec::new(),
            images: Vec::new(),
            mode: Mode::Policy,
            policy: String::new(),
            failed: Outcome::Block,
            unknown: Outcome::Block,
            pin: Pin::Off,
        }
    }

    #[test]
    fn selects_the_first_rule_whose_selectors_all_match() {
        let list = |text: &str| vec![text.to_owned()];
        let webhook = Webhook {
            account: "a".into(),
            name: "w".into(),
            key_hash: [0; 32],
            rules: vec![
                Rule { namespaces: list("kube-*"), ..rule("system") },
                Rule { labels: list("tier=*"), service_accounts: list("ci"), ..rule("ci") },
                Rule { images: list("docker.io/library/*"), ..rule("hub") },
            ],
            unmatched: Outcome::Allow,
            created_at: Timestamp(0),
            last_updated: Timestamp(0),
        };
        let matching_rule = |namespace: &str, label: &str, account: &str, image: &str| {
            let workload = Workload {
                namespace: namespace.into(),
                labels: [label.to_owned()].into(),
                service_accounts: [account.to_owned()].into(),
                ..Workload::default()
            };
            find_rule(&webhook, &workload, image).map(|rule| rule.name.clone())
        };
        assert_eq!(matching_rule("kube-system", "a=b", "x", "q.io/a").as_deref(), Some("system"));
        assert_eq!(matching_rule("shop", "tier=web", "ci", "alpine").as_deref(), Some("ci"));
        assert_eq!(matching_rule("shop", "tier=web", "x", "alpine").as_deref(), Some("hub"));
        assert_eq!(matching_rule("shop", "a=b", "ci", "q.io/a:1"), None);
        let webhook =
            Webhook { rules: vec![Rule { images: list("q.io/a:1"), ..rule("one") }], ..webhook };
        let pinned = format!("q.io/a:1@{}", Digest::of(b"image"));
        assert!(
            find_rule(&webhook, &Workload::default(), &pinned).is_some(),
            "a pinned tag matches"
        );
    }
}
