//! `kedgectl admission rule`.

use super::{Outcome, get, store};
use crate::Session;
use crate::exit::Failure;
use crate::output::list::{Column, column};
use clap::{Args, Subcommand, ValueEnum};
use kedge_api::kedge::admission::AdmissionRule;
use kedge_client::Client;

/// Add or delete a rule
#[derive(Debug, Subcommand)]
pub(crate) enum RuleCommand {
    /// Append a rule, or replace the rule with the same name
    Add(Box<AddArgs>),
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

const OFF: &str = "off";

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
    /// Requirement that an image must meet
    #[arg(long, value_name = "MODE", default_value = "policy")]
    mode: Mode,
    /// ID of the policy to evaluate (default: the active policy)
    #[arg(long, value_name = "ID")]
    policy: Option<String>,
    /// Action for images that fail the requirement
    #[arg(long, value_name = "ACTION", default_value = "block")]
    failed: Outcome,
    /// Action when no result is available in time (default: same as --failed)
    #[arg(long, value_name = "ACTION")]
    unknown: Option<Outcome>,
    /// Pin image tags in pods to the evaluated digest
    #[arg(long, value_name = "MODE", num_args = 0..=1, default_value = "off", default_missing_value = "on", require_equals = true)]
    pin: Pin,
}

impl RuleArgs {
    pub(super) fn read(self, name: String) -> AdmissionRule {
        let mode = match self.mode {
            Mode::Policy => "policy",
            Mode::Analysis => "analysis",
            Mode::Breakglass => "breakglass",
            Mode::Audit => "audit",
        };
        let pin = match self.pin {
            Pin::Off => OFF,
            Pin::DryRun => "dry-run",
            Pin::On => "on",
        };
        AdmissionRule {
            name,
            namespaces: self.namespaces,
            labels: self.labels,
            service_accounts: self.service_accounts,
            images: self.images,
            mode: Some(mode.to_owned()),
            policy_id: self.policy,
            failed: Some(self.failed.word()),
            unknown: self.unknown.map(Outcome::word),
            pin: Some(pin.to_owned()),
        }
    }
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
            let mut rules = known.rules;
            let had_pins = rules.iter().any(AdmissionRule::pins);
            let place = rules.iter().position(|known| known.name == rule);
            rules.retain(|known| known.name != rule);
            let place = if first { 0 } else { place.unwrap_or(rules.len()) };
            let added = args.read(rule.clone());
            let enables_pinning = added.pins() && !had_pins;
            rules.insert(place, added);
            store(client, &webhook, rules, known.unmatched, false).await?;
            session
                .ui
                .note(&format!("saved rule {rule} at position {} in webhook {webhook}", place + 1));
            if enables_pinning {
                let text = "pinning tags requires a mutating webhook; apply the manifest that \
                     'kedgectl admission renew' prints";
                session.ui.note(text);
            }
        }
        RuleCommand::Delete(args) => {
            let known = get(client, &args.webhook).await?;
            let (mut rules, name) = (known.rules, args.rule);
            let before = rules.len();
            rules.retain(|known| known.name != name);
            if rules.len() == before {
                let text = format!("webhook {} has no rule {name}", args.webhook);
                return Err(Failure::usage(text));
            }
            store(client, &args.webhook, rules, known.unmatched, false).await?;
            session.ui.note(&format!("deleted rule {name}"));
        }
    }
    Ok(())
}

pub(super) fn columns() -> [Column<AdmissionRule>; 9] {
    fn all(patterns: &[String]) -> String {
        if patterns.is_empty() { "*".to_owned() } else { patterns.join(",") }
    }
    fn word(word: Option<&String>) -> String {
        word.cloned().unwrap_or_default()
    }
    [
        column("RULE", |row| row.name.as_str().into()),
        column("NAMESPACES", |row| all(&row.namespaces).into()),
        column("LABELS", |row| all(&row.labels).into()),
        column("SERVICE ACCOUNTS", |row| all(&row.service_accounts).into()),
        column("IMAGES", |row| all(&row.images).into()),
        column("MODE", |row| word(row.mode.as_ref()).into()),
        column("FAILED", |row| word(row.failed.as_ref()).into()),
        column("UNKNOWN", |row| word(row.unknown.as_ref()).into()),
        column("PIN", |row| word(row.pin.as_ref()).into()),
    ]
}
