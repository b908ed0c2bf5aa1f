//! Copies vulnerability annotations. They suppress findings, so a later run also follows their
//! changes and deletions in Anchore.

use super::Migration;
use super::anchore::convert;
use super::images::Tagged;
use super::journal::version_of;
use crate::exit::Failure;
use crate::text::{now, short_digest};
use futures::{StreamExt, TryStreamExt, stream};
use kedge_api::anchore::annotations::{
    AnnotationsQuery, CreateImageVulnAnnotation, DeleteImageVulnAnnotation,
    ListImageVulnAnnotations, PackageVulnerabilityAnnotation as Annotation,
    UpdateImageVulnAnnotation,
};
use kedge_artifact::time::Timestamp;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// Runs after all images, because kedge would carry an annotation over to the next image of its tag.
pub(super) async fn copy(migration: &Migration<'_>, tags: &[Tagged]) -> Result<(), Failure> {
    let digests: BTreeSet<&String> = tags.iter().map(|it| &it.digest).collect();

    let copies = stream::iter(digests).map(async |digest| {
        let result = copy_of_image(migration, digest).await;
        migration.attempt(&format!("the annotations of {digest}"), result).map(drop)
    });
    copies.buffer_unordered(migration.jobs).try_collect().await
}

async fn copy_of_image(migration: &Migration<'_>, digest: &str) -> Result<(), Failure> {
    let operation = || ListImageVulnAnnotations {
        image_digest: digest.to_owned(),
        query: AnnotationsQuery::default(),
    };
    let prefix = format!("annotation {} {digest} ", migration.account);
    let by_key = |it: Annotation| {
        let subject = json!([it.annotation.vulnerability_id, it.package_identifier]);
        (format!("{prefix}{subject}"), it)
    };

    let stored = migration.anchore.optional_list(operation()).await?;
    let stored = stored.iter().map(convert).collect::<Result<Vec<Annotation>, _>>()?;
    let wanted: BTreeMap<_, _> = stored.into_iter().filter(is_current).map(by_key).collect();

    let copied_keys = migration.journal.keys_after(&prefix);
    if wanted.is_empty() && copied_keys.is_empty() {
        return Ok(());
    }

    let present = migration.node.call(operation()).await?.items;
    let present: BTreeMap<_, _> = present.into_iter().map(by_key).collect();

    for key in copied_keys.iter().filter(|key| !wanted.contains_key(*key)) {
        if let Some(withdrawn) = present.get(key) {
            let operation = DeleteImageVulnAnnotation {
                image_digest: digest.to_owned(),
                vuln_annotation_uuid: uuid(withdrawn),
            };
            migration.node.send(operation).await?;
        }
        migration.journal.forget(key)?;
    }

    for (key, annotation) in wanted {
        let name =
            format!("{} of {}", annotation.annotation.vulnerability_id, short_digest(digest));
        let put = async || put(migration, digest, &key, annotation, present.get(&key)).await;
        migration.create("annotation", &name, put).await?;
    }
    Ok(())
}

/// Returns true if the node has changed.
async fn put(
    migration: &Migration<'_>,
    digest: &str,
    key: &str,
    wanted: Annotation,
    present: Option<&Annotation>,
) -> Result<bool, Failure> {
    let Migration { journal, node, .. } = migration;
    let version = version_of(&json!(wanted));
    let is_equal = present.is_some_and(|it| it.annotation.status == wanted.annotation.status);
    let is_foreign = present.is_some() && journal.version(key).is_none();

    if journal.has(key, &version) || is_foreign {
        if is_equal {
            journal.record(key, &version)?;
        } else {
            let id = &wanted.annotation.vulnerability_id;
            let object = format!("annotation {id} of {}", short_digest(digest));
            migration.note_kept(&object, "it was changed or deleted in kedge");
        }
        return Ok(false);
    }

    let image_digest = digest.to_owned();
    match present.map(uuid) {
        Some(vuln_annotation_uuid) => {
            let body = wanted.annotation;
            node.send(UpdateImageVulnAnnotation { image_digest, vuln_annotation_uuid, body })
                .await?;
        }
        None => node.send(CreateImageVulnAnnotation { image_digest, body: wanted }).await?,
    }

    journal.record(key, &version)?;
    Ok(true)
}

fn is_current(annotation: &Annotation) -> bool {
    let expiry = annotation.annotation.kedge_expires_at.as_deref();
    expiry.and_then(|it| it.parse::<Timestamp>().ok()).is_none_or(|time| time > now())
}

fn uuid(annotation: &Annotation) -> String {
    annotation.annotation.uuid.clone().unwrap_or_default()
}
