//! Copies what an account has besides its configuration and assets: corrections, subscriptions and archive rules.

use super::anchore::{convert, stored_tag, text};
use super::report::Section;
use super::{Migration, NO_EQUIVALENT};
use crate::commands::config::node::pending_names;
use crate::commands::inventory::watch::SUBSCRIPTION_TYPE as INVENTORY;
use crate::exit::Failure;
use kedge_api::anchore::archives::{
    AnalysisArchiveTransitionRule, CreateAnalysisArchiveRule, ListAnalysisArchiveRules,
    ListArchiveRulesQuery,
};
use kedge_api::anchore::corrections::{
    AddCorrection, Correction, CorrectionsQuery, GetCorrectionByUuid, GetCorrections,
};
use kedge_api::anchore::subscriptions::{
    AddSubscription, ListSubscriptions, ListSubscriptionsQuery, Subscription, SubscriptionRequest,
    SubscriptionUpdate, UpdateSubscription,
};
use kedge_api::kedge::running::GetRunningAnalysis;
use kedge_api::kedge::waivers::WaiverKind;
use kedge_client::Error;
use kedge_sbom::correct::is_replaceable;
use serde_json::{Value, json};
use std::collections::BTreeMap;

const SUBSCRIPTION: &str = "subscription";
const ARCHIVE_RULE: &str = "archive rule";

/// The subscriptions of a tag. Those of a repository are watches, and alerts are always on.
const TAG_SUBSCRIPTIONS: [&str; 4] =
    ["tag_update", "vuln_update", "policy_eval", "analysis_update"];

fn journal_key(migration: &Migration<'_>, noun: &str, name: &str) -> String {
    format!("{noun} {} {name}", migration.account)
}

/// Reports the copies of earlier runs that no longer equal Anchore's objects. `has_equal` says for each of those
/// objects, by ID, if the node has an equal one.
fn report_conflicts(migration: &Migration<'_>, noun: &str, has_equal: &BTreeMap<String, bool>) {
    let prefix = journal_key(migration, noun, "");

    for key in migration.journal.keys_after(&prefix) {
        let id = &key[prefix.len()..];
        let cause = match has_equal.get(id) {
            Some(true) => continue,
            Some(false) => "it has changed in Anchore, or in kedge",
            None => "Anchore no longer has it",
        };
        migration.note_kept(
            &format!("the copy of {noun} {id}"),
            &format!("{cause}; see 'kedgectl {noun} list'"),
        );
    }
}

/// Creates an object unless an earlier run did, so that a user's deletion lasts.
pub(super) async fn create_once(
    migration: &Migration<'_>,
    noun: &'static str,
    name: &str,
    create: impl AsyncFnOnce() -> Result<bool, Failure>,
) -> Result<(), Failure> {
    let key = journal_key(migration, noun, name);

    let create = async || {
        let is_new = migration.journal.version(&key).is_none() && create().await?;
        migration.journal.record(&key, "copied")?;
        Ok(is_new)
    };
    migration.create(noun, name, create).await
}

fn rejection(error: Error) -> Failure {
    let is_invalid =
        matches!(&error, Error::Refused(refusal) if matches!(refusal.status, 400 | 422));
    let failure = Failure::from(error);

    if is_invalid { failure.code(NO_EQUIVALENT) } else { failure }
}

/// Returns a correction, and the fields that it no longer replaces. Anchore can replace any field of its listings.
fn correction(stored: &Value) -> Result<(Correction, Vec<String>), Failure> {
    let mut body: Correction = convert(stored)?;

    let has_effect = body.replace.iter().any(|field| is_replaceable(&field.field_name));
    let omitted =
        body.replace.extract_if(.., |field| has_effect && !is_replaceable(&field.field_name));
    let omitted = omitted.map(|field| field.field_name).collect();
    Ok((body, omitted))
}

pub(super) async fn corrections(migration: &Migration<'_>) -> Result<(), Failure> {
    let operation = || GetCorrections { query: CorrectionsQuery::default() };
    let present = migration.node.call(operation()).await?;

    let wanted = migration.anchore.optional_list(operation()).await?;

    let mut pending = Vec::new();
    for uuid in pending_names(&migration.node, WaiverKind::Correction).await? {
        pending.push(migration.node.call(GetCorrectionByUuid { uuid }).await?);
    }

    let is_equal =
        |a: &Correction, b: &Correction| a.matches == b.matches && a.replace == b.replace;
    let is_present = |body: &Correction| present.iter().any(|it| is_equal(it, body));
    let has_equal = wanted
        .iter()
        .map(|it| (text(it, "uuid"), correction(it).is_ok_and(|(body, _)| is_present(&body))));
    report_conflicts(migration, "correction", &has_equal.collect());

    for stored in wanted {
        let create = async || {
            let (body, omitted) = correction(&stored)?;
            for field in omitted {
                let name = format!("the field '{field}' of correction {}", text(&stored, "uuid"));
                migration.note_not_copied(&name, "kedge does not match by this field");
            }

            if is_present(&body) {
                return Ok(false);
            }

            let requested = match pending.iter().find(|it| is_equal(it, &body)) {
                Some(earlier) => earlier.clone(),
                None => migration.node.call(AddCorrection { body }).await.map_err(rejection)?,
            };
            match requested.kedge_pending_approval {
                Some(waiver) => Err(Failure::error(format!("it awaits approval as {waiver}"))),
                None => Ok(true),
            }
        };
        create_once(migration, "correction", &text(&stored, "uuid"), create).await?;
    }
    Ok(())
}

pub(super) async fn subscriptions(migration: &Migration<'_>) -> Result<(), Failure> {
    let operation = || ListSubscriptions {
        query: ListSubscriptionsQuery { subscription_key: None, subscription_type: None },
    };

    let present = migration.node.call(operation()).await?;
    let present: BTreeMap<_, _> = present
        .iter()
        .map(|it| ((it.subscription_type.as_str(), it.subscription_key.as_str()), it))
        .collect();
    let analyzes_running = migration.node.call(GetRunningAnalysis {}).await?.enabled;

    for stored in migration.anchore.list(operation()).await? {
        let kind = text(&stored, "subscription_type");
        let key = text(&stored, "subscription_key");
        let name = format!("{kind} of {key}");

        // These are the watches of the configuration.
        if kind == "repo_update" {
            continue;
        }

        let object = migration.read(SUBSCRIPTION, &name);
        if stored["active"] != true {
            migration.ignore(&object, "inactive");
        } else if kind == "alerts" || kind == INVENTORY && analyzes_running {
            migration.report.borrow_mut().copied(&object, false);
        } else if kind == INVENTORY {
            let reason = "kedge analyzes the running images of all clusters or of none; see 'kedgectl inventory watch'";
            migration.skip(&object, Section::NotCopied, reason);
        } else if TAG_SUBSCRIPTIONS.contains(&kind.as_str()) {
            let tag = stored_tag(&key);
            let known = present.get(&(kind.as_str(), tag.as_str())).copied();

            let create = async || subscribe(migration, &kind, &tag, known).await;
            create_once(migration, SUBSCRIPTION, &name, create).await?;
        } else {
            migration.skip(&object, Section::NotCopied, "kedge has no such type");
        }
    }
    Ok(())
}

/// Returns false if the subscription is already active.
async fn subscribe(
    migration: &Migration<'_>,
    kind: &str,
    tag: &str,
    known: Option<&Subscription>,
) -> Result<bool, Failure> {
    match known {
        Some(known) if known.active => return Ok(false),
        Some(known) => {
            let body = SubscriptionUpdate { active: Some(true), ..SubscriptionUpdate::default() };
            let subscription_id = known.subscription_id.clone();
            migration.node.send(UpdateSubscription { subscription_id, body }).await?;
        }
        None => {
            let body = SubscriptionRequest {
                subscription_key: tag.to_owned(),
                subscription_value: None,
                subscription_type: kind.to_owned(),
            };
            migration.node.send(AddSubscription { body }).await?;
        }
    }
    Ok(true)
}

pub(super) async fn archive_rules(
    migration: &Migration<'_>,
    has_all_accounts: bool,
) -> Result<(), Failure> {
    let is_admin = migration.account == crate::commands::config::node::ADMIN;
    let operation = || ListAnalysisArchiveRules {
        query: ListArchiveRulesQuery { system_global: Some(is_admin) },
    };

    let present: Vec<Value> =
        migration.node.call(operation()).await?.iter().map(conditions).collect();

    let wanted = migration.anchore.optional_list(operation()).await?;

    let is_present = |body: &AnalysisArchiveTransitionRule| present.contains(&conditions(body));
    let has_equal = wanted
        .iter()
        .map(|it| (text(it, "rule_id"), convert(it).is_ok_and(|body| is_present(&body))));
    report_conflicts(migration, ARCHIVE_RULE, &has_equal.collect());

    for stored in wanted {
        let id = text(&stored, "rule_id");
        let is_new =
            migration.journal.version(&journal_key(migration, ARCHIVE_RULE, &id)).is_none();

        if is_new && stored["system_global"] == true && !has_all_accounts {
            let reason = "it applies to all accounts; run this command without --only";
            migration.skip(&migration.read(ARCHIVE_RULE, &id), Section::NotCopied, reason);
            continue;
        }

        let create = async || {
            let body: AnalysisArchiveTransitionRule = convert(&stored)?;
            if is_present(&body) {
                return Ok(false);
            }

            migration.node.send(CreateAnalysisArchiveRule { body }).await.map_err(rejection)?;
            Ok(true)
        };
        create_once(migration, ARCHIVE_RULE, &id, create).await?;
    }
    Ok(())
}

/// Returns what a rule does, without the values that mean "no condition".
fn conditions(rule: &AnalysisArchiveTransitionRule) -> Value {
    let rule = json!(rule);
    let number = |value: &Value| value.as_i64().unwrap_or_default().max(0);
    let selector = |value: &Value| {
        ["registry", "repository", "tag"].map(|it| text(value, it).replace('*', ""))
    };

    let exclude = &rule["exclude"];
    let numbers = ["tag_versions_newer", "analysis_age_days", "max_images_per_account"]
        .map(|it| number(&rule[it]));
    let exclusions = ["expiration_days", "last_seen_in_days"].map(|it| number(&exclude[it]));
    let selectors = [&rule["selector"], &exclude["selector"]].map(selector);

    json!([rule["transition"], rule["system_global"] == true, numbers, exclusions, selectors])
}
