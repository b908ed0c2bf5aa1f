//! Copies what an account has besides its configuration and images.

use super::Migration;
use super::anchore::{convert, items, text};
use crate::exit::Failure;
use crate::parts::Parts;
use kedge_api::anchore::applications::{
    AddApplication, AddApplicationVersion, AddArtifactToApplicationVersion, ApplicationRequest,
    ApplicationVersionRequest, ApplicationsQuery, ArtifactAssociationRequest, ArtifactType,
    ArtifactsQuery, GetApplicationVersions, GetApplications, ListArtifacts,
};
use kedge_api::anchore::archives::{
    AnalysisArchiveTransitionRule, CreateAnalysisArchiveRule, ListAnalysisArchiveRules,
    ListArchiveRulesQuery,
};
use kedge_api::anchore::corrections::{
    AddCorrection, Correction, CorrectionsQuery, GetCorrections,
};
use kedge_api::anchore::imports::SourceImportMetadata;
use kedge_api::anchore::sources::{GetSourceSbomNativeJson, ListSources, SourceManifest};
use kedge_api::anchore::subscriptions::{
    AddSubscription, ListSubscriptions, ListSubscriptionsQuery, SubscriptionRequest,
    SubscriptionUpdate, UpdateSubscription,
};
use kedge_api::kedge::imports::ImportSource;
use kedge_client::Request;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The subscriptions of a tag. Those of a repository are watches, and alerts are always on.
const TAG_SUBSCRIPTIONS: [&str; 4] =
    ["tag_update", "vuln_update", "policy_eval", "analysis_update"];

/// Creates an object unless an earlier run did, so that a user's deletion lasts.
async fn create_once(
    migration: &Migration<'_>,
    noun: &'static str,
    name: &str,
    create: impl AsyncFnOnce() -> Result<bool, Failure>,
) -> Result<(), Failure> {
    let key = format!("{noun} {} {name}", migration.account);

    let create = async || {
        let is_new = migration.journal.version(&key).is_none() && create().await?;
        migration.journal.record(&key, "copied")?;
        Ok(is_new)
    };
    migration.create(noun, name, create).await
}

pub(super) async fn corrections(migration: &Migration<'_>) -> Result<(), Failure> {
    let operation = || GetCorrections { query: CorrectionsQuery::default() };
    let present = migration.node.call(operation()).await?;

    let wanted = migration.anchore.optional_list(operation()).await?;

    let prefix = format!("correction {} ", migration.account);
    for key in migration.journal.keys_after(&prefix) {
        let uuid = &key[prefix.len()..];
        if wanted.iter().all(|it| it["uuid"] != uuid) {
            let reason = "Anchore no longer has it; see 'kedgectl correction list'";
            migration.note_kept(&format!("the copy of correction {uuid}"), reason);
        }
    }

    for stored in wanted {
        let create = async || {
            let body: Correction = convert(&stored)?;
            if present.iter().any(|it| it.matches == body.matches && it.replace == body.replace) {
                return Ok(false);
            }

            match migration.node.call(AddCorrection { body }).await?.kedge_pending_approval {
                Some(waiver) => Err(Failure::error(format!("it awaits approval as {waiver}"))),
                None => Ok(true),
            }
        };
        create_once(migration, "correction", &text(&stored, "uuid"), create).await?;
    }
    Ok(())
}

pub(super) async fn subscriptions(migration: &Migration<'_>) -> Result<(), Failure> {
    let operation = |kind: &str| {
        let query = ListSubscriptionsQuery {
            subscription_key: None,
            subscription_type: Some(kind.to_owned()),
        };
        ListSubscriptions { query }
    };

    for kind in TAG_SUBSCRIPTIONS {
        let present = migration.node.call(operation(kind)).await?;
        let present: BTreeMap<_, _> = present.iter().map(|it| (&it.subscription_key, it)).collect();

        for stored in
            migration.anchore.list(operation(kind)).await?.iter().filter(|it| it["active"] == true)
        {
            let key = text(stored, "subscription_key");
            let create = async || {
                match present.get(&key) {
                    Some(known) if known.active => return Ok(false),
                    Some(known) => {
                        let body = SubscriptionUpdate {
                            active: Some(true),
                            ..SubscriptionUpdate::default()
                        };
                        let subscription_id = known.subscription_id.clone();
                        migration.node.send(UpdateSubscription { subscription_id, body }).await?;
                    }
                    None => {
                        let subscription_type = kind.to_owned();
                        let body = SubscriptionRequest {
                            subscription_key: key.clone(),
                            subscription_value: None,
                            subscription_type,
                        };
                        migration.node.send(AddSubscription { body }).await?;
                    }
                }
                Ok(true)
            };
            create_once(migration, "subscription", &format!("{kind} of {key}"), create).await?;
        }
    }
    Ok(())
}

pub(super) async fn archive_rules(migration: &Migration<'_>) -> Result<(), Failure> {
    let is_admin = migration.account == crate::commands::config::node::ADMIN;
    let operation = || ListAnalysisArchiveRules {
        query: ListArchiveRulesQuery { system_global: Some(is_admin) },
    };

    let present: Vec<Value> =
        migration.node.call(operation()).await?.iter().map(conditions).collect();

    for stored in migration.anchore.optional_list(operation()).await? {
        let create = async || {
            let body: AnalysisArchiveTransitionRule = convert(&stored)?;
            if present.contains(&conditions(&body)) {
                return Ok(false);
            }

            migration.node.send(CreateAnalysisArchiveRule { body }).await?;
            Ok(true)
        };
        create_once(migration, "archive rule", &text(&stored, "rule_id"), create).await?;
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

/// Copies the source repositories, and returns the node's ID for each of Anchore's.
async fn sources(migration: &Migration<'_>) -> Result<BTreeMap<String, String>, Failure> {
    let present = migration.node.call(ListSources {}).await?.items;
    let present =
        present.into_iter().map(|it| ([it.host, it.repository_name, it.revision], it.uuid));
    let present: BTreeMap<_, _> = present.collect();

    let mut ids = BTreeMap::new();
    for stored in migration.anchore.optional_list(ListSources {}).await? {
        let source_id = text(&stored, "uuid");
        let name = ["host", "repository_name", "revision"].map(|field| text(&stored, field));

        let create = async || {
            let known = present.get(&name);
            let id = match known {
                Some(id) => id.clone(),
                None => import_source(migration, &source_id, name.clone()).await?,
            };
            ids.insert(source_id.clone(), id);
            Ok(known.is_none())
        };
        migration.create("source", &format!("{}/{}@{}", name[0], name[1], name[2]), create).await?;
    }
    Ok(ids)
}

async fn import_source(
    migration: &Migration<'_>,
    id: &str,
    name: [String; 3],
) -> Result<String, Failure> {
    let [host, repository_name, revision] = name;
    let request =
        SourceImportMetadata { host, repository_name, revision, ..SourceImportMetadata::default() };
    let sbom =
        migration.anchore.bytes(GetSourceSbomNativeJson { source_id: id.to_owned() }).await?;

    let mut parts = Parts::new()?;
    parts.put("request", Some(serde_json::to_vec(&request).map_err(Failure::error)?));
    parts.put("sbom", Some(sbom));

    let (media_type, bytes) = parts.finish();
    let response =
        migration.node.fetch(Request::new(ImportSource {}).with_body(&media_type, bytes)).await?;
    Ok(migration.node.json::<SourceManifest>(&response.bytes)?.source.uuid)
}

/// Copies the sources, and then the applications with their versions and artifacts.
pub(super) async fn applications(migration: &Migration<'_>) -> Result<(), Failure> {
    let source_ids = sources(migration).await?;

    let operation = || GetApplications { query: ApplicationsQuery::default() };
    let present = migration.node.call(operation()).await?;

    for stored in migration.anchore.optional_list(operation()).await? {
        let name = text(&stored, "name");
        let create = async || {
            let known = present.iter().find(|it| it.name == name);
            let id = match known {
                Some(known) => known.application_id.clone(),
                None => {
                    let body = ApplicationRequest {
                        name: Some(name.clone()),
                        description: Some(text(&stored, "description")),
                    };
                    migration.node.call(AddApplication { body }).await?.application_id
                }
            };

            versions(migration, &stored, &id, &source_ids).await?;
            Ok(known.is_none())
        };
        migration.create("application", &name, create).await?;
    }
    Ok(())
}

async fn versions(
    migration: &Migration<'_>,
    application: &Value,
    application_id: &str,
    source_ids: &BTreeMap<String, String>,
) -> Result<(), Failure> {
    let Migration { anchore, node, .. } = migration;
    let old_id = text(application, "application_id");
    let present =
        node.call(GetApplicationVersions { application_id: application_id.to_owned() }).await?;

    let mut versions =
        anchore.list(GetApplicationVersions { application_id: old_id.clone() }).await?;
    versions.reverse();
    versions.sort_by_key(|version| text(version, "created_at"));

    for version in versions {
        let version_name = text(&version, "version_name");
        let label = format!("{}@{version_name}", text(application, "name"));

        let version_id = match present.iter().find(|it| it.version_name == version_name) {
            Some(known) => known.application_version_id.clone(),
            None => {
                let body = ApplicationVersionRequest { version_name };
                node.call(AddApplicationVersion { application_id: application_id.to_owned(), body })
                    .await?
                    .application_version_id
            }
        };

        let list = |application_id: &str, application_version_id: String| ListArtifacts {
            application_id: application_id.to_owned(),
            application_version_id,
            query: ArtifactsQuery::default(),
        };
        let known = artifacts(&json!(node.call(list(application_id, version_id.clone())).await?));
        let wanted =
            artifacts(&anchore.get(list(&old_id, text(&version, "application_version_id"))).await?);

        for (artifact_type, field, id) in wanted {
            let id = source_ids.get(&id).cloned().unwrap_or(id);
            if known.iter().any(|(.., known)| *known == id) {
                continue;
            }

            let artifact_keys = [(field.to_owned(), json!(id))].into_iter().collect();
            let operation = AddArtifactToApplicationVersion {
                application_id: application_id.to_owned(),
                application_version_id: version_id.clone(),
                body: ArtifactAssociationRequest { artifact_type, artifact_keys },
            };
            migration.attempt(
                &format!("{id} of {label}"),
                node.send(operation).await.map_err(Failure::from),
            )?;
        }
    }
    Ok(())
}

/// Returns the type of each artifact, the field that identifies it, and the value of that field.
fn artifacts(response: &Value) -> Vec<(ArtifactType, &'static str, String)> {
    let images = items(&response["associated_image_artifacts"]).iter();
    let images =
        images.map(|it| (ArtifactType::Image, "image_digest", text(&it["image"], "image_digest")));

    let sources = items(&response["associated_source_artifacts"]).iter();
    images
        .chain(sources.map(|it| (ArtifactType::Source, "uuid", text(&it["source"], "uuid"))))
        .collect()
}
