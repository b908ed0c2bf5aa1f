//! `kedgectl admission rule`.

use super::changes::{self, Setting};
use super::{Outcome, get, store};
use crate::Session;
use crate::exit::Failure;
use crate::output::list::{Column, column};
use clap::{Args, Subcommand, ValueEnum};
use kedge_api::kedge::admission::{AdmissionRule, AdmissionWebhook};
use kedge_client::Client;

/// Add, change or delete a rule
#[derive(Debug, Subcommand)]
pub(crate) enum RuleCommand {
    /// Append a rule, or replace the rule with the same name
    Add(Box<AddArgs>),
    /// Change a rule; omitted options are unchanged, and '' clears a selector or the policy
    Set(Box<SetArgs>),
    /// Delete a rule
    Delete(DeleteArgs),
}

/// Requirement that an image must meet
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Mode {
    /// Require that the image is analyzed and passes the policy
    Policy,
    /// Require only that the image is analyzed
    Analysis,
    /// Allow every image and record the request
    Breakglass,
    /// Allow every image and record the decision that the policy would have made
    Audit,
}

/// Tag pinning mode
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Pin {
    /// Leave tags unchanged
    Off,
    /// Leave tags unchanged, but record the digest that would be pinned
    DryRun,
    /// Append the evaluated digest to each tag
    On,
}

fn word(value: impl ValueEnum) -> String {
    value.to_possible_value().map(|it| it.get_name().to_owned()).unwrap_or_default()
}

/// Rule options. Patterns may contain *; a rule without selectors matches every image
#[derive(Debug, Args)]
pub(crate) struct RuleArgs {
    /// Match only this namespace (repeatable)
    #[arg(long = "namespace", value_name = "PATTERN")]
    namespaces: Vec<String>,
    /// Match only pods with this label or annotation (repeatable)
    #[arg(long = "label", value_name = "KEY=PATTERN")]
    labels: Vec<String>,
    /// Match only pods that use this service account (repeatable)
    #[arg(long = "service-account", value_name = "PATTERN")]
    service_accounts: Vec<String>,
    /// Match only these images, as registry/repository:tag (repeatable)
    #[arg(long = "image", value_name = "PATTERN")]
    images: Vec<String>,
    /// Requirement that an image must meet (default: policy)
    #[arg(long, value_name = "MODE")]
    mode: Option<Mode>,
    /// ID of the policy to evaluate (default: the active policy)
    #[arg(long, value_name = "ID")]
    policy: Option<String>,
    /// Action for images that fail the requirement (default: block)
    #[arg(long, value_name = "ACTION")]
    failed: Option<Outcome>,
    /// Action when no result is available in time (default: same as --failed)
    #[arg(long, value_name = "ACTION")]
    unknown: Option<Outcome>,
    /// Pin image tags in pods to the evaluated digest (default: off)
    #[arg(long, value_name = "MODE", num_args = 0..=1, default_missing_value = "on", require_equals = true)]
    pin: Option<Pin>,
}

impl RuleArgs {
    /// Returns a new rule. The node applies the defaults.
    pub(super) fn read(self, name: String) -> AdmissionRule {
        AdmissionRule {
            name,
            namespaces: self.namespaces,
            labels: self.labels,
            service_accounts: self.service_accounts,
            images: self.images,
            mode: self.mode.map(word),
            policy_id: self.policy,
            failed: self.failed.map(Outcome::word),
            unknown: self.unknown.map(Outcome::word),
            pin: self.pin.map(word),
        }
    }

    /// Changes only the given options.
    fn apply(self, rule: &mut AdmissionRule) {
        for (mut given, selector) in [
            (self.namespaces, &mut rule.namespaces),
            (self.labels, &mut rule.labels),
            (self.service_accounts, &mut rule.service_accounts),
            (self.images, &mut rule.images),
        ] {
            if !given.is_empty() {
                given.retain(|pattern| !pattern.is_empty());
                *selector = given;
            }
        }

        // Enforcing a rule must not leave unknown images allowed, unless they were set separately.
        let follows = self.failed == Some(Outcome::Block) && rule.unknown == rule.failed;
        let unknown = self.unknown.or(self.failed.filter(|_| follows));
        rule.unknown = unknown.map(Outcome::word).or(rule.unknown.take());
        rule.failed = self.failed.map(Outcome::word).or(rule.failed.take());
        rule.mode = self.mode.map(word).or(rule.mode.take());
        rule.policy_id = self.policy.or(rule.policy_id.take());
        rule.pin = self.pin.map(word).or(rule.pin.take());
    }
}

#[derive(Debug, Args)]
pub(crate) struct SetArgs {
    /// Webhook name
    webhook: String,
    /// Rule name
    rule: String,
    #[command(flatten)]
    args: RuleArgs,
    /// Move the rule before all others
    #[arg(long)]
    first: bool,
}

#[derive(Debug, Args)]
pub(crate) struct AddArgs {
    /// Webhook name
    webhook: String,
    /// Rule name
    rule: String,
    #[command(flatten)]
    args: RuleArgs,
    /// Insert the rule before all others
    #[arg(long)]
    first: bool,
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// Webhook name
    webhook: String,
    /// Rule name
    rule: String,
}

pub(super) async fn run(
    session: &Session,
    client: &Client,
    command: RuleCommand,
) -> Result<(), Failure> {
    match command {
        RuleCommand::Add(args) => {
            let AddArgs { webhook, rule, args, first } = *args;
            let known = get(client, &webhook).await?;
            save(session, client, &known, args.read(rule.clone()), first).await?;

            if position(&known, &rule).is_ok() {
                session.ui.note(
                    "to change only some options of a rule, use 'kedgectl admission rule set'",
                );
            }
        }
        RuleCommand::Set(args) => {
            let SetArgs { webhook, rule, args, first } = *args;
            let known = get(client, &webhook).await?;

            let mut rule = known.rules[position(&known, &rule)?].clone();
            args.apply(&mut rule);
            save(session, client, &known, rule, first).await?;
        }
        RuleCommand::Delete(DeleteArgs { webhook, rule }) => {
            let mut known = get(client, &webhook).await?;
            known.rules.remove(position(&known, &rule)?);

            store(client, &webhook, known.rules, known.unmatched, false).await?;
            session.ui.note(&format!("deleted rule {rule}"));
        }
    }
    Ok(())
}

fn position(webhook: &AdmissionWebhook, rule: &str) -> Result<usize, Failure> {
    let index = webhook.rules.iter().position(|known| known.name == rule);
    index.ok_or_else(|| Failure::usage(format!("webhook {} has no rule {rule}", webhook.name)))
}

/// Adds a rule or replaces the rule with its name, and reports the effect.
async fn save(
    session: &Session,
    client: &Client,
    known: &AdmissionWebhook,
    rule: AdmissionRule,
    is_first: bool,
) -> Result<(), Failure> {
    let webhook = &known.name;
    let mut rules = known.rules.clone();
    let old_index = position(known, &rule.name).ok();
    let replaced = old_index.map(|index| rules.remove(index));

    let index = if is_first { 0 } else { old_index.unwrap_or(rules.len()) };
    rules.insert(index, rule);
    let stored = store(client, webhook, rules, known.unmatched.clone(), false).await?;
    let Some(saved) = stored.rules.get(index) else { return Ok(()) };

    let place = index + 1;
    session.ui.note(&format!("saved rule {} at position {place} in webhook {webhook}", saved.name));
    if let Some(replaced) = replaced {
        changes::report(session, &settings(&replaced), &settings(saved));
    }
    if let Some(earlier) = stored.rules[..index].iter().find(|rule| matches_everything(rule)) {
        session.ui.warn(&format!(
            "the rule never applies, because rule {} before it matches every image; pass --first",
            earlier.name
        ));
    }
    if let Some(later) = stored.rules.get(index + 1).filter(|_| matches_everything(saved)) {
        session.ui.warn(&format!(
            "the rule matches every image, so rule {} and those after it never apply",
            later.name
        ));
    }
    if saved.pins() && !known.rules.iter().any(AdmissionRule::pins) {
        session.ui.note(&format!(
            "pinning tags requires a mutating webhook; run: kedgectl admission renew {webhook} \
             --keep-old-key 1h | kubectl apply -f -"
        ));
    }
    Ok(())
}

fn matches_everything(rule: &AdmissionRule) -> bool {
    let is_open =
        |patterns: &&Vec<String>| patterns.is_empty() || patterns.iter().any(|it| it == "*");
    rule.labels.is_empty()
        && [&rule.namespaces, &rule.service_accounts, &rule.images].iter().all(is_open)
}

fn all(patterns: &[String]) -> String {
    if patterns.is_empty() { "*".to_owned() } else { patterns.join(",") }
}

fn settings(rule: &AdmissionRule) -> [Setting; 9] {
    [
        ("namespace", all(&rule.namespaces)),
        ("label", all(&rule.labels)),
        ("service-account", all(&rule.service_accounts)),
        ("image", all(&rule.images)),
        ("mode", rule.mode.clone().unwrap_or_default()),
        ("policy", rule.policy_id.clone().unwrap_or_else(|| "the active policy".to_owned())),
        ("failed", rule.failed.clone().unwrap_or_default()),
        ("unknown", rule.unknown.clone().unwrap_or_default()),
        ("pin", rule.pin.clone().unwrap_or_default()),
    ]
}

pub(super) fn columns() -> [Column<AdmissionRule>; 9] {
    [
        column("RULE", |row| row.name.as_str().into()),
        column("NAMESPACES", |row| all(&row.namespaces).into()),
        column("LABELS", |row| all(&row.labels).into()),
        column("SERVICE ACCOUNTS", |row| all(&row.service_accounts).into()),
        column("IMAGES", |row| all(&row.images).into()),
        column("MODE", |row| row.mode.as_deref().unwrap_or_default().into()),
        column("FAILED", |row| row.failed.as_deref().unwrap_or_default().into()),
        column("UNKNOWN", |row| row.unknown.as_deref().unwrap_or_default().into()),
        column("PIN", |row| row.pin.as_deref().unwrap_or_default().into()),
    ]
}
