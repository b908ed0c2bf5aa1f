//! Trust rules, with which pipelines and agents log in without a stored key.
//!
//! A *trust rule* selects tokens of an OpenID issuer by their claims. The bearer of such a token acts
//! as the user with the rule's name, so that user's roles are the rule's rights.

use crate::command::Needs;
use crate::command::entities::Rules;
use crate::limits::TRUST_RULE_BYTES_MAX;
use crate::permission::Permission;
use crate::tokens::AccountName;
use kedge_artifact::text::wildcard;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
pub const LEVEL: u32 = 28;

/// GitHub's claim with the ID of an organization. Unlike the name, it never passes to a stranger.
pub const OWNER_ID_CLAIM: &str = "repository_owner_id";

/// The claims of GitHub and GitLab whose whole value identifies an owner, and `sub`.
const OWNER_CLAIMS: [&str; 7] = [
    "repository_owner",
    OWNER_ID_CLAIM,
    "repository_id",
    "namespace_path",
    "namespace_id",
    "project_id",
    "sub",
];

/// The claims whose values have the form `OWNER/NAME`.
const PATH_CLAIMS: [&str; 2] = ["repository", "project_path"];

/// Starts the subject of a Kubernetes token. `NAMESPACE:NAME` follows.
pub const SERVICE_ACCOUNT_PREFIX: &str = "system:serviceaccount:";

/// The events of GitHub Actions that need write access to the repository. The tokens of other events
/// name the repository even if a fork's pull request caused the run.
const MEMBER_EVENTS: [&str; 8] = [
    "push",
    "create",
    "release",
    "schedule",
    "workflow_dispatch",
    "repository_dispatch",
    "deployment",
    "merge_group",
];

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrustRule {
    /// Also the name of the rule's user.
    pub name: String,
    pub issuer: String,
    pub audience: String,
    /// For each claim that is named here, one of its conditions must match.
    pub conditions: Vec<ClaimCondition>,
    /// Additional trusted CA certificates (PEM); may be empty.
    pub certificates: String,
    /// The issuer's key set (JWKS). If it is empty, the keys are fetched from the issuer.
    pub keys: String,
    /// The [`OWNER_ID_CLAIM`] of the first token that had one. Later tokens must have the same.
    pub owner_id: Option<String>,
    pub last_updated: Timestamp,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimCondition {
    pub claim: String,
    /// `*` matches any text.
    pub pattern: String,
}

impl ClaimCondition {
    /// Returns true if only one owner can get a token that matches.
    fn pins_owner(&self) -> bool {
        let claim = self.claim.as_str();
        let owner = if PATH_CLAIMS.contains(&claim) {
            self.pattern.split_once('/').map(|(owner, _)| owner)
        } else if let Some(account) = self.pattern.strip_prefix(SERVICE_ACCOUNT_PREFIX) {
            account.split_once(':').filter(|_| claim == "sub").map(|(namespace, _)| namespace)
        } else {
            OWNER_CLAIMS.contains(&claim).then_some(self.pattern.as_str())
        };

        owner.is_some_and(|owner| !owner.is_empty() && !owner.contains('*'))
    }

    fn matches(&self, value: &str) -> bool {
        // GitHub and GitLab ignore case in these names.
        if PATH_CLAIMS.contains(&self.claim.as_str()) {
            return wildcard(&self.pattern.to_ascii_lowercase(), &value.to_ascii_lowercase());
        }
        wildcard(&self.pattern, value)
    }
}

/// Returns the text of a verified token's claim.
pub type ClaimLookup<'a> = &'a dyn Fn(&str) -> Option<String>;

impl TrustRule {
    fn conditions_on<'a>(&'a self, claim: &'a str) -> impl Iterator<Item = &'a ClaimCondition> {
        self.conditions.iter().filter(move |condition| condition.claim == claim)
    }

    /// Returns the number of distinct claims that the rule restricts.
    #[must_use]
    pub fn claim_count(&self) -> usize {
        let claims = self.conditions.iter().map(|condition| &condition.claim);
        claims.collect::<std::collections::BTreeSet<_>>().len()
    }

    /// # Errors
    /// Returns the reason why the rule is too large, or could admit a stranger.
    pub fn check(&self) -> Result<(), String> {
        let conditions = self.conditions.iter().flat_map(|it| [&it.claim, &it.pattern]);
        let texts =
            conditions.chain([&self.issuer, &self.audience, &self.certificates, &self.keys]);
        if texts.map(String::len).sum::<usize>() > TRUST_RULE_BYTES_MAX {
            return Err(format!("its texts exceed the limit of {TRUST_RULE_BYTES_MAX} bytes"));
        }

        if self.audience.is_empty() || self.audience.contains('*') {
            return Err("the audience must be one exact value, such as this cluster's URL".into());
        }

        let is_pinned = |condition: &ClaimCondition| {
            self.conditions_on(&condition.claim).all(ClaimCondition::pins_owner)
        };
        if !self.conditions.iter().any(is_pinned) {
            return Err(
                "it would match the tokens of strangers; name the owner without '*', as in \
                        repository=OWNER/*, project_path=GROUP/* or an exact sub"
                    .into(),
            );
        }
        Ok(())
    }

    /// Returns the reason why the rule does not select a verified token.
    #[must_use]
    pub fn mismatch(&self, claim: ClaimLookup<'_>) -> Option<String> {
        for ClaimCondition { claim: name, .. } in &self.conditions {
            let Some(value) = claim(name) else {
                return Some(format!("the token has no claim {name}"));
            };
            if !self.conditions_on(name).any(|condition| condition.matches(&value)) {
                return Some(format!("{name} is {value}"));
            }
        }

        if self.owner_id.is_some() && self.owner_id != claim(OWNER_ID_CLAIM) {
            return Some("the owner's ID changed; if it is still yours, add the rule again".into());
        }
        self.possible_fork(claim)
    }

    /// Ranks the rules that do not select a token: the lowest is probably the one that was meant.
    #[must_use]
    pub fn distance(&self, claim: ClaimLookup<'_>) -> usize {
        let is_met = |name: &str| {
            claim(name).is_some_and(|value| self.conditions_on(name).any(|it| it.matches(&value)))
        };
        let unmet = self.conditions.iter().filter(|condition| !is_met(&condition.claim));
        unmet.map(|condition| if condition.pins_owner() { 100 } else { 1 }).sum()
    }

    /// Returns the reason why a job may run the code of a fork.
    fn possible_fork(&self, claim: ClaimLookup<'_>) -> Option<String> {
        if let Some(event) = claim("event_name")
            && !MEMBER_EVENTS.contains(&event.as_str())
            && !self.conditions_on("event_name").any(|condition| condition.pattern == event)
        {
            return Some(format!(
                "a fork can cause the event {event}, and the rule does not name it"
            ));
        }

        // Before GitLab 18.4, a token does not show both projects of a merge request.
        let source = claim("pipeline_source")?;
        let is_own_request = claim("job_project_id").is_some()
            && claim("job_project_id") == claim("project_id")
            && claim("source_project_id").is_none_or(|id| Some(id) == claim("project_id"));
        let is_suspect = source == "external_pull_request_event"
            || source == "merge_request_event" && !is_own_request;
        is_suspect.then(|| "the merge request may be from a fork".to_owned())
    }

    /// Returns true if the rule names a single owner, whose ID can be recorded.
    #[must_use]
    pub fn has_one_owner(&self) -> bool {
        let pinning = self.conditions.iter().filter(|condition| condition.pins_owner());
        let mut owners = pinning.map(|it| it.pattern.split('/').next().map(str::to_lowercase));
        owners.next().is_some_and(|first| owners.all(|owner| owner == first))
    }
}

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Adds or replaces a rule and its user, who gets only `role`, in the account or in its `team`.
    Put { rule: Box<TrustRule>, account: AccountName, role: String, team: Option<String> },
    /// Deletes a rule and its user.
    Delete { name: String },
    /// Sets [`TrustRule::owner_id`], unless it is set or the rule was replaced after `last_updated`.
    RecordOwner { name: String, last_updated: Timestamp, owner_id: String },
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Rule(Box<TrustRule>),
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        match self {
            Self::Put { .. } | Self::Delete { .. } => Needs::System(Permission::UpdateSystemConfig),
            Self::RecordOwner { .. } => Needs::Node,
        }
    }

    fn level(&self) -> u32 {
        LEVEL
    }

    fn allowed_when_disk_full(&self) -> bool {
        !matches!(self, Self::Put { .. })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(conditions: &[(&str, &str)]) -> TrustRule {
        let conditions = conditions.iter().map(|(claim, pattern)| ClaimCondition {
            claim: (*claim).to_owned(),
            pattern: (*pattern).to_owned(),
        });
        TrustRule {
            audience: "kedge".into(),
            conditions: conditions.collect(),
            ..Default::default()
        }
    }

    fn accepts(rule: &TrustRule, claims: &[(&str, &str)]) -> bool {
        let claim = |name: &str| claims.iter().find(|it| it.0 == name).map(|it| it.1.to_owned());
        rule.mismatch(&claim).is_none()
    }

    #[test]
    fn a_rule_must_pin_the_owner() {
        for pinned in [
            ("repository", "example/*"),
            ("project_path", "example/*/api"),
            ("namespace_id", "72"),
            ("sub", "system:serviceaccount:shop:*"),
            ("sub", "repo:example/shop:environment:production"),
        ] {
            assert_eq!(rule(&[pinned]).check(), Ok(()), "{pinned:?}");
        }

        for open in [
            &[][..],
            &[("ref", "refs/heads/main")],
            &[("repository", "example*")],
            &[("repository", "example*/shop")],
            &[("repository", "*/shop")],
            &[("repository", "example/shop"), ("repository", "*")],
            &[("job_project_path", "example/shop")],
            &[("sub", "repo:example*")],
            &[("sub", "system:serviceaccount:*:ci")],
            &[("sub", "system:serviceaccount:shop*")],
        ] {
            assert!(rule(open).check().is_err(), "{open:?}");
        }
    }

    #[test]
    fn every_claim_must_match_one_of_its_patterns() {
        let rule = rule(&[("repository", "example/*"), ("ref", "refs/tags/v*"), ("ref", "main")]);

        assert!(accepts(&rule, &[("repository", "Example/shop"), ("ref", "main")]));
        assert!(accepts(&rule, &[("repository", "example/shop"), ("ref", "refs/tags/v1")]));
        assert!(!accepts(&rule, &[("repository", "example/shop"), ("ref", "other")]));
        assert!(!accepts(&rule, &[("repository", "example-2/shop"), ("ref", "main")]));
        assert!(!accepts(&rule, &[("repository", "example/shop")]));
    }

    #[test]
    fn an_event_that_a_fork_can_cause_must_be_named() {
        let repository = ("repository", "example/shop");
        let event = ("event_name", "pull_request_target");

        assert!(!accepts(&rule(&[repository]), &[repository, event]));
        assert!(!accepts(&rule(&[repository, ("event_name", "pull*")]), &[repository, event]));
        assert!(accepts(&rule(&[repository, event]), &[repository, event]));
    }

    #[test]
    fn a_merge_request_is_accepted_only_from_the_project_itself() {
        let rule = rule(&[("project_path", "example/*")]);
        let request = [
            ("project_path", "example/shop"),
            ("project_id", "20"),
            ("pipeline_source", "merge_request_event"),
        ];

        assert!(accepts(&rule, &[&request[..], &[("job_project_id", "20")]].concat()));
        assert!(!accepts(&rule, &[&request[..], &[("job_project_id", "21")]].concat()));
        assert!(!accepts(&rule, &request));
    }

    #[test]
    fn a_new_owner_of_the_name_is_refused() {
        let repository = ("repository", "example/shop");
        let rule = TrustRule { owner_id: Some("65".into()), ..rule(&[repository]) };

        assert!(accepts(&rule, &[repository, (OWNER_ID_CLAIM, "65")]));
        assert!(!accepts(&rule, &[repository, (OWNER_ID_CLAIM, "66")]));
    }
}
