//! `kedgectl admission`: manages Kubernetes admission webhooks.
//!
//! A webhook is an ordered list of rules that the nodes store. `rule` edits the list, and
//! `manifest` prints the configuration that makes Kubernetes call the webhook. Both report their
//! effect with `changes`.

mod changes;
mod manifest;
mod rule;

use crate::Session;
use crate::exit::{Exit, Failure};
use crate::output::list::{Column, ListOutput, column};
use crate::text;
use clap::{Args, Subcommand, ValueEnum};
use kedge_api::kedge::admission::{
    AdmissionRule, AdmissionRules, AdmissionWebhook, DeleteAdmissionWebhook, GetAdmissionWebhook,
    KeyRotation, ListAdmissionWebhooks, ManifestOptions, PutAdmissionWebhook, PutWebhookQuery,
    RotateAdmissionKey,
};
use kedge_client::{Client, Error};
use manifest::ManifestArgs;
use rule::{RuleArgs, RuleCommand};
use std::time::Duration;

const NOTES: &str = "\
The first rule that matches an image applies. To review admission decisions, run
'kedgectl event list' or open the console.";

const RENEW_NOTES: &str = "\
Without --keep-old-key, all earlier URLs stop working at once, and Kubernetes cannot call the
webhook until you apply the output.";

/// Admission response
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Outcome {
    /// Allow the image
    Allow,
    /// Allow the image and return a warning
    Warn,
    /// Reject the image
    Block,
}

impl Outcome {
    fn word(self) -> String {
        match self {
            Self::Allow => "allow",
            Self::Warn => "warn",
            Self::Block => "block",
        }
        .to_owned()
    }
}

/// Control which images can run in Kubernetes
#[derive(Debug, Subcommand)]
#[command(after_help = NOTES)]
pub(crate) enum AdmissionCommand {
    /// Create an admission webhook with one rule and print its Kubernetes manifest
    #[command(after_help = NOTES)]
    Add(Box<CreateArgs>),
    /// List admission webhooks
    List(ListOutput),
    /// Show a webhook's rules in evaluation order
    Get(GetArgs),
    /// Add, change or delete a rule
    #[command(subcommand)]
    Rule(RuleCommand),
    /// Set the action for images that match no rule
    Unmatched(UnmatchedArgs),
    /// Rotate a webhook's key and print the new manifest; omitted options are unchanged
    #[command(after_help = RENEW_NOTES)]
    Renew(RenewArgs),
    /// Delete a webhook; its URL stops working
    Delete(NameArgs),
}

#[derive(Debug, Args)]
pub(crate) struct CreateArgs {
    /// Webhook name (lowercase letters, digits and hyphens)
    webhook: String,
    #[command(flatten)]
    rule: RuleArgs,
    /// Action for images that do not match the rule
    #[arg(long, value_name = "ACTION", default_value = "allow")]
    unmatched: Outcome,
    #[command(flatten)]
    manifest: ManifestArgs,
}

#[derive(Debug, Args)]
pub(crate) struct GetArgs {
    /// Webhook name
    webhook: String,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct UnmatchedArgs {
    /// Webhook name
    webhook: String,
    /// Action to take
    answer: Outcome,
}

#[derive(Debug, Args)]
pub(crate) struct RenewArgs {
    /// Webhook name
    webhook: String,
    /// Accept the current key for this long, such as 1h, so that no request fails in the meantime
    #[arg(long, value_name = "DURATION", value_parser = text::duration)]
    keep_old_key: Option<Duration>,
    #[command(flatten)]
    manifest: ManifestArgs,
}

#[derive(Debug, Args)]
pub(crate) struct NameArgs {
    /// Webhook name
    webhook: String,
}

async fn get(client: &Client, webhook: &str) -> Result<AdmissionWebhook, Failure> {
    Ok(client.call(GetAdmissionWebhook { webhook: webhook.to_owned() }).await?)
}

async fn store(
    client: &Client,
    webhook: &str,
    rules: Vec<AdmissionRule>,
    unmatched: String,
    renew: bool,
) -> Result<AdmissionWebhook, Failure> {
    let query = PutWebhookQuery { renew: renew.then_some(true) };
    let body = AdmissionRules { rules, unmatched };
    Ok(client.call(PutAdmissionWebhook { webhook: webhook.to_owned(), query, body }).await?)
}

pub(crate) async fn run(session: &Session, command: AdmissionCommand) -> Result<Exit, Failure> {
    let client = session.client()?;
    match command {
        AdmissionCommand::Add(args) => create(session, &client, *args).await?,
        AdmissionCommand::List(output) => {
            let list = client.call(ListAdmissionWebhooks {}).await?;
            output.list(session.out, "AdmissionWebhookList", &list.webhooks, &columns())?;
        }
        AdmissionCommand::Get(args) => {
            let found = get(&client, &args.webhook).await?;
            session.ui.note(&format!("action when no rule matches: {}", found.unmatched));
            if let Some(options) = &found.registration {
                session.ui.note(&format!(
                    "registration: {}",
                    changes::list(&manifest::settings(options))
                ));
            }
            report_old_keys(session, &found);
            args.output.list(session.out, "AdmissionRuleList", &found.rules, &rule::columns())?;
        }
        AdmissionCommand::Rule(command) => rule::run(session, &client, command).await?,
        AdmissionCommand::Unmatched(args) => {
            let known = get(&client, &args.webhook).await?;
            store(&client, &args.webhook, known.rules, args.answer.word(), false).await?;
            session.ui.note(&format!("action when no rule matches: {}", args.answer.word()));
        }
        AdmissionCommand::Renew(args) => renew(session, &client, args).await?,
        AdmissionCommand::Delete(args) => {
            let question = format!("delete admission webhook {}?", args.webhook);
            session.confirm(&question)?;
            client.send(DeleteAdmissionWebhook { webhook: args.webhook.clone() }).await?;
            session.ui.note(&format!("deleted admission webhook {}", args.webhook));
        }
    }
    Ok(Exit::Ok)
}

async fn create(session: &Session, client: &Client, args: CreateArgs) -> Result<(), Failure> {
    let CreateArgs { webhook, rule, unmatched, manifest } = args;
    let rules = vec![rule.read("default".to_owned())];
    let options = manifest.apply(ManifestOptions::new(client.node()))?.for_rules(&rules);

    // Only a missing webhook may be written, because the request would replace an existing one.
    match client.call(GetAdmissionWebhook { webhook: webhook.clone() }).await {
        Err(Error::Refused(refusal)) if refusal.status == 404 => {}
        Err(error) => return Err(error.into()),
        Ok(_) => {
            return Err(Failure::usage(format!(
                "admission webhook {webhook} already exists; change it with 'kedgectl admission \
                 rule' or 'kedgectl admission renew'"
            )));
        }
    }

    let made = store(client, &webhook, rules, unmatched.word(), false).await?;
    manifest::print(session, client, &made, options).await
}

async fn renew(session: &Session, client: &Client, args: RenewArgs) -> Result<(), Failure> {
    let RenewArgs { webhook, keep_old_key, manifest } = args;
    let known = get(client, &webhook).await?;
    let before = ManifestOptions::of(&known, client.node());
    let options = manifest.apply(before.clone())?.for_rules(&known.rules);
    if known.registration.is_some() {
        manifest::check_change(session, &before, &options)?;
    }

    let made = match keep_old_key {
        Some(duration) => {
            let keep_old_key_seconds = u32::try_from(duration.as_secs()).unwrap_or(u32::MAX);
            let body = KeyRotation { keep_old_key_seconds };
            client.call(RotateAdmissionKey { webhook, body }).await?
        }
        None => store(client, &webhook, known.rules, known.unmatched, true).await?,
    };

    let settings = manifest::settings(&options);
    if known.registration.is_some() {
        changes::report(session, &manifest::settings(&before), &settings);
    } else {
        session.ui.warn(&format!(
            "the webhook has no stored options; check these before you apply the output: {}",
            changes::list(&settings)
        ));
    }
    if made.old_keys_expire_at.is_empty() {
        session.ui.note("the old key is revoked; apply the output now");
    }
    report_old_keys(session, &made);
    manifest::print(session, client, &made, options).await
}

fn report_old_keys(session: &Session, webhook: &AdmissionWebhook) {
    let Some((last, earlier)) = webhook.old_keys_expire_at.split_last() else { return };

    session.ui.note(&format!("the previous key is accepted until {last}"));
    for end in earlier.iter().rev() {
        session.ui.note(&format!("the key before it is accepted until {end}"));
    }
}

fn columns() -> [Column<AdmissionWebhook>; 4] {
    [
        column("WEBHOOK", |row| row.name.as_str().into()),
        column("RULES", |row| row.rules.len().to_string().into()),
        column("UNMATCHED", |row| row.unmatched.as_str().into()),
        column("UPDATED", |row| text::age(row.last_updated).into()),
    ]
}
