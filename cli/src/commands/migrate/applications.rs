//! Copies sources, applications, and the relationships between images and sources.

use super::Migration;
use super::anchore::{convert, items, text, time};
use super::hold;
use super::journal::version_of;
use super::records::create_once;
use super::report::Section;
use crate::exit::Failure;
use crate::parts::Parts;
use kedge_api::anchore::applications::{
    AddApplication, AddApplicationVersion, AddArtifactToApplicationVersion, ApplicationRequest,
    ApplicationVersionRequest, ApplicationsQuery, ArtifactAssociationRequest, ArtifactType,
    ArtifactsQuery, GetApplicationVersions, GetApplications, ListArtifacts,
};
use kedge_api::anchore::imports::SourceImportMetadata;
use kedge_api::anchore::relationships::{
    AddArtifactRelationship, ArtifactRelationship, ListArtifactRelationships,
    ListRelationshipsQuery,
};
use kedge_api::anchore::sources::{
    GetSource, GetSourceSbomNativeJson, ListSources, SourceManifest,
};
use kedge_api::kedge::imports::{
    HistoryRequest, ImportHistory, ImportSource, ImportSourceQuery, SourceName,
};
use kedge_artifact::digest::Digest;
use kedge_client::Request;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The node's ID of each source, by Anchore's.
type SourceIds = BTreeMap<String, String>;

pub(super) struct CopiedSource {
    pub(super) label: String,
    pub(super) anchore_id: String,
    pub(super) id: String,
}

pub(super) async fn sources(migration: &Migration<'_>) -> Result<Vec<CopiedSource>, Failure> {
    let present = migration.node.call(ListSources {}).await?.items;
    let present =
        present.into_iter().map(|it| ([it.host, it.repository_name, it.revision], it.uuid));
    let present: BTreeMap<_, _> = present.collect();

    // The revision that was uploaded last is the current one.
    let mut wanted = migration.anchore.optional_list(ListSources {}).await?;
    wanted.sort_by_key(|source| time(source, "created_at"));

    let mut copies = Vec::new();
    for stored in wanted {
        let name = ["host", "repository_name", "revision"].map(|field| text(&stored, field));
        let label = format!("{}/{}@{}", name[0], name[1], name[2]);

        if stored["source_status"] == "deleting" {
            migration.ignore(&migration.read("source", &label), "deleted");
            continue;
        }
        if stored["analysis_status"].as_str().is_some_and(|status| status != "analyzed") {
            migration.skip(
                &migration.read("source", &label),
                Section::NotCopied,
                "Anchore has no SBOM",
            );
            continue;
        }

        let create = async || {
            let (id, is_new) = copy_source(migration, &stored, present.get(&name)).await?;
            copies.push(CopiedSource {
                label: label.clone(),
                anchore_id: text(&stored, "uuid"),
                id,
            });
            Ok(is_new)
        };
        migration.create("source", &label, create).await?;
    }
    Ok(copies)
}

/// Returns the node's ID of the source, and whether its SBOM was imported now.
async fn copy_source(
    migration: &Migration<'_>,
    stored: &Value,
    known: Option<&String>,
) -> Result<(String, bool), Failure> {
    let Migration { account, anchore, journal, node, .. } = migration;
    let key = |fact: &str, id: &str| format!("{fact} {account} {id}");

    let last_updated = version_of(&stored["last_updated"]);
    if let Some(id) = known.filter(|id| journal.has(&key("update", id), &last_updated)) {
        return Ok((id.clone(), false));
    }

    // Anchore also changes `last_updated` for reasons other than an upload. A source that no run has copied stays.
    let sbom = anchore.bytes(GetSourceSbomNativeJson { source_id: text(stored, "uuid") }).await?;
    let content = Digest::of(&sbom).to_string();
    let unchanged =
        known.filter(|id| journal.version(&key("sbom", id)).is_none_or(|copied| copied == content));

    let id = match unchanged {
        Some(id) => id.clone(),
        None => {
            let id = import_source(migration, stored, sbom).await?;
            journal.forget(&key("dates", &id))?;
            journal.record(&key("sbom", &id), &content)?;
            id
        }
    };

    if journal.version(&key("dates", &id)).is_none() {
        let added_at = time(stored, "created_at");
        let body = HistoryRequest {
            asset: id.clone(),
            added_at,
            analyzed_at: added_at,
            ..HistoryRequest::default()
        };
        node.send(ImportHistory { body }).await?;
        journal.record(&key("dates", &id), "copied")?;
    }

    journal.record(&key("update", &id), &last_updated)?;
    Ok((id, unchanged.is_none()))
}

async fn import_source(
    migration: &Migration<'_>,
    stored: &Value,
    sbom: Vec<u8>,
) -> Result<String, Failure> {
    // The branch decides which revisions are current.
    let manifest = migration
        .anchore
        .optional(GetSource { source_id: text(stored, "uuid") })
        .await?
        .unwrap_or_default();
    let of_build = |field: &str| manifest["metadata_records"][0][field].as_str().map(str::to_owned);

    let request = SourceImportMetadata {
        host: text(stored, "host"),
        repository_name: text(stored, "repository_name"),
        revision: text(stored, "revision"),
        branch_name: of_build("branch_name"),
        change_author: of_build("change_author"),
        ci_workflow_name: of_build("ci_workflow_name"),
        ..SourceImportMetadata::default()
    };

    let name = SourceName {
        host: request.host.clone(),
        repository: request.repository_name.clone(),
        revision: request.revision.clone(),
    };
    hold::add(migration, name.id()).await?;

    let mut parts = Parts::new()?;
    parts.put("request", Some(serde_json::to_vec(&request).map_err(Failure::error)?));
    parts.put("sbom", Some(sbom));

    let (media_type, bytes) = parts.finish();
    let query = ImportSourceQuery { force: Some(true) };
    let response = migration
        .node
        .fetch(Request::new(ImportSource { query }).with_body(&media_type, bytes))
        .await?;
    Ok(migration.node.json::<SourceManifest>(&response.bytes)?.source.uuid)
}

/// Copies the applications with their versions and artifacts.
pub(super) async fn copy(migration: &Migration<'_>, source_ids: &SourceIds) -> Result<(), Failure> {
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

            versions(migration, &stored, &id, source_ids).await?;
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
    source_ids: &SourceIds,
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

        let object = migration.read("application version", &label);
        let known_version = present.iter().find(|it| it.version_name == version_name);
        let version_id = match known_version {
            Some(known) => known.application_version_id.clone(),
            None => {
                let body = ApplicationVersionRequest { version_name };
                node.call(AddApplicationVersion { application_id: application_id.to_owned(), body })
                    .await?
                    .application_version_id
            }
        };

        migration.report.borrow_mut().copied(&object, known_version.is_none());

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
            let artifact_keys = [(field.to_owned(), json!(id))].into_iter().collect();
            let operation = AddArtifactToApplicationVersion {
                application_id: application_id.to_owned(),
                application_version_id: version_id.clone(),
                body: ArtifactAssociationRequest { artifact_type, artifact_keys },
            };

            let create = async || {
                let is_new = known.iter().all(|(.., known)| *known != id);
                if is_new {
                    node.send(operation).await?;
                }
                Ok(is_new)
            };
            migration.create("artifact", &format!("{id} of {label}"), create).await?;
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

/// Copies the relationships that the gate `image_source_drift` reads.
pub(super) async fn relationships(
    migration: &Migration<'_>,
    source_ids: &SourceIds,
) -> Result<(), Failure> {
    let operation = || ListArtifactRelationships { query: ListRelationshipsQuery::default() };
    let present = migration.node.call(operation()).await?;

    for stored in migration.anchore.optional_list(operation()).await? {
        let [source, target] = ["source", "target"].map(|side| text(&stored[side], "artifact_id"));
        let name = format!("{source} {} {target}", text(&stored, "relationship_type"));

        let create = async || {
            let mut body: ArtifactRelationship = convert(&stored)?;
            for side in [&mut body.source, &mut body.target] {
                if let Some(id) = source_ids.get(&side.artifact_id) {
                    side.artifact_id.clone_from(id);
                }
            }

            let is_same = |it: &ArtifactRelationship| {
                it.source == body.source
                    && it.target == body.target
                    && it.relationship_type == body.relationship_type
            };
            if present.iter().any(is_same) {
                return Ok(false);
            }

            migration.node.send(AddArtifactRelationship { body }).await?;
            Ok(true)
        };
        create_once(migration, "relationship", &name, create).await?;
    }
    Ok(())
}
