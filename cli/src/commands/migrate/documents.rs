//! The documents of one image, as Anchore has them and as the node imports them.

use super::Migration;
use super::anchore::{Anchore, decoded, items};
use super::images::Tagged;
use super::{evidence, hold};
use crate::exit::{Exit, Failure};
use crate::parts::Parts;
use crate::text::short_digest;
use kedge_api::anchore::content::{GetImageMetadataByType, GetImageSbomNativeJson};
use kedge_api::anchore::images::{AnchoreImage, GetImage};
use kedge_api::kedge::imports::{
    ANNOTATION_BYTES_MAX, ANNOTATIONS_BYTES_MAX, ANNOTATIONS_MAX, ImageImportRequest, ImportImage,
};
use kedge_artifact::digest::Digest;
use kedge_artifact::text::truncate_chars;
use kedge_client::Request;
use kedge_layers::dockerfile;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

#[derive(Default)]
pub(super) struct Documents {
    /// Anchore's record of the image.
    image: Value,
    sbom: Vec<u8>,
    manifest: Option<Vec<u8>>,
    config: Option<Vec<u8>>,
    contents: Option<Vec<u8>>,
    annotations: BTreeMap<String, Option<String>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct SbomHeader {
    /// In Syft's format.
    source: Value,
    /// In kedge's format.
    target: Value,
}

impl Documents {
    pub(super) fn of_sbom(sbom: Vec<u8>) -> Self {
        Self { sbom, ..Self::default() }
    }

    pub(super) async fn read(migration: &Migration<'_>, digest: &str) -> Result<Self, Failure> {
        let anchore = &migration.anchore;
        let image = anchore.get(GetImage { image_digest: digest.to_owned() }).await?;
        let sbom =
            anchore.bytes(GetImageSbomNativeJson { image_digest: digest.to_owned() }).await?;

        // Syft embeds the image's own documents. Before its schema 11, `metadata` was `target`.
        let header = serde_json::from_slice::<SbomHeader>(&sbom).unwrap_or_default();
        let places = [&header.source["metadata"], &header.source["target"], &header.target];
        let embedded = places.into_iter().find(|it| it.is_object()).unwrap_or(&Value::Null);

        let manifest = match decoded(&embedded["manifest"]) {
            Some(manifest) => Some(manifest),
            None => metadata(anchore, digest, "manifest").await?,
        };
        let config = match decoded(&embedded["config"]) {
            Some(config) => Some(config),
            None => metadata(anchore, digest, "docker_history")
                .await?
                .and_then(|it| config_of(&it, embedded)),
        };

        // With a configuration, the node takes the sizes of the layers from the manifest.
        let has_layers = |bytes: &Vec<u8>| {
            serde_json::from_slice::<Value>(bytes).is_ok_and(|it| !items(&it["layers"]).is_empty())
        };
        let (manifest, config) = manifest.filter(has_layers).zip(config).unzip();

        let contents = Some(evidence::read(migration, digest).await?);

        let (annotations, omitted_keys) = annotations(&image);
        for key in omitted_keys {
            let object = format!(
                "the annotation '{}' of {}",
                truncate_chars(&key, 60),
                short_digest(digest)
            );
            migration.note_not_copied(&object, "it exceeds the limits for an image's annotations");
        }
        Ok(Self { image, sbom, manifest, config, contents, annotations })
    }

    /// `replaces_import` replaces the result of an earlier import, but never the node's own analysis.
    pub(super) async fn send(
        &self,
        migration: &Migration<'_>,
        tagged: &Tagged,
        replaces_import: bool,
    ) -> Result<(), Failure> {
        let node = &migration.node;
        let known = match node
            .call(GetImage { image_digest: tagged.digest.clone() })
            .await
            .map_err(Failure::from)
        {
            Err(failure) if failure.exit == Exit::NotFound => None,
            response => Some(response?),
        };

        let request = ImageImportRequest {
            tags: vec![tagged.tag.clone()],
            digest: Some(tagged.digest.clone()),
            parent_digest: self.image["parent_digest"]
                .as_str()
                .filter(|it| it.parse::<Digest>().is_ok())
                .map(str::to_owned),
            annotations: self.annotations.clone(),
            force: replaces_import
                && known.as_ref().is_some_and(|it| it.kedge_analyzer_version.is_none()),
            ..ImageImportRequest::default()
        };

        if known.is_none() || request.force {
            hold::add(migration, tagged.digest.clone()).await?;
        }

        // The node rejects another Dockerfile for an image that it has.
        let dockerfile = self.dockerfile().filter(|_| known.is_none());

        let mut parts = Parts::new()?;
        parts.put("request", Some(serde_json::to_vec(&request).map_err(Failure::error)?));
        parts.put("sbom", Some(self.sbom.clone()));
        parts.put("manifest", self.manifest.clone());
        parts.put("config", self.config.clone());
        parts.put("contents", self.contents.clone());
        parts.put("dockerfile", dockerfile);

        let (media_type, bytes) = parts.finish();
        let response =
            node.fetch(Request::new(ImportImage {}).with_body(&media_type, bytes)).await?;

        match node.json::<AnchoreImage>(&response.bytes)?.kedge_pending_approval {
            Some(waiver) => Err(Failure::error(format!("the import awaits approval as {waiver}"))),
            None => Ok(()),
        }
    }

    /// Returns a Dockerfile that a user supplied. The node guesses one from the history itself.
    fn dockerfile(&self) -> Option<Vec<u8>> {
        let is_actual = self.image["image_content"]["metadata"]["dockerfile_mode"] == "Actual";
        let details = items(&self.image["image_detail"]);

        let bytes = details
            .iter()
            .filter(|_| is_actual)
            .find_map(|detail| decoded(&detail["dockerfile"]))?;
        Some(String::from_utf8_lossy(&bytes).into_owned().into_bytes())
    }
}

/// Returns the annotations within the node's limits, and the keys of the others. Short ones come first.
fn annotations(image: &Value) -> (BTreeMap<String, Option<String>>, Vec<String>) {
    let pairs = image["annotations"].as_object().into_iter().flatten();
    let mut pairs: Vec<(&String, String)> = pairs
        .map(|(key, value)| (key, value.as_str().map_or_else(|| value.to_string(), str::to_owned)))
        .collect();
    pairs.sort_by_key(|(key, value)| key.len() + value.len());

    let mut kept = BTreeMap::new();
    let mut omitted_keys = Vec::new();
    let mut bytes = 0;
    for (key, value) in pairs {
        let size = key.len() + value.len();
        if key.len().max(value.len()) > ANNOTATION_BYTES_MAX
            || bytes + size > ANNOTATIONS_BYTES_MAX
            || kept.len() == ANNOTATIONS_MAX
        {
            omitted_keys.push(key.clone());
        } else {
            bytes += size;
            kept.insert(key.clone(), Some(value));
        }
    }
    (kept, omitted_keys)
}

async fn metadata(anchore: &Anchore, digest: &str, kind: &str) -> Result<Option<Vec<u8>>, Failure> {
    let operation =
        GetImageMetadataByType { image_digest: digest.to_owned(), metadata_type: kind.to_owned() };

    Ok(anchore.optional(operation).await?.and_then(|response| decoded(&response["metadata"])))
}

/// Builds a configuration from the image's history, which the Dockerfile rules of a policy need.
/// `embedded` is the SBOM's description of the image. Returns `None` unless a Dockerfile made every
/// step, because other builders set the user and the ports without recording them.
fn config_of(history: &[u8], embedded: &Value) -> Option<Vec<u8>> {
    let history: Vec<Value> = serde_json::from_slice(history).ok()?;

    let mut steps = Vec::new();
    let mut user = String::new();
    let mut ports = Map::new();
    for step in &history {
        let command = step["created_by"].as_str().or(step["CreatedBy"].as_str())?;
        let is_empty = step["empty_layer"] == true || step["Id"] == "<missing>";
        steps.push(json!({"created_by": command, "empty_layer": is_empty}));

        // The first step of Debian's images is a comment.
        match dockerfile::instruction(command)?.split_once(' ')? {
            ("#", _) if !command.starts_with('#') => return None,
            ("USER", name) => name.trim_matches(['[', ']', ' ']).clone_into(&mut user),
            ("EXPOSE", list) => ports.extend(ports_of(list).map(|port| (port, json!({})))),
            _ => {}
        }
    }

    let layers = items(&embedded["layers"]).iter();
    let diff_ids: Vec<_> = layers.map(|it| it.get("diff_id").unwrap_or(&it["digest"])).collect();
    let platform = embedded.get("platform").unwrap_or(embedded);

    let config = json!({
        "architecture": platform["architecture"].as_str()?,
        "os": platform["os"].as_str()?,
        "config": {"Labels": embedded["labels"], "User": user, "ExposedPorts": ports},
        "rootfs": {"type": "layers", "diff_ids": diff_ids},
        "history": steps,
    });
    (!history.is_empty()).then(|| config.to_string().into_bytes())
}

/// Parses `80 53/udp`, and BuildKit's `map[80/tcp:{}]` and `[80/tcp]`.
fn ports_of(list: &str) -> impl Iterator<Item = String> {
    let words = list.split([' ', '[', ']', ':']);
    let ports = words.filter(|word| word.starts_with(|c: char| c.is_ascii_digit()));

    ports.map(|port| if port.contains('/') { port.to_owned() } else { format!("{port}/tcp") })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(commands: &[&str]) -> Option<Value> {
        let history: Value = commands.iter().map(|it| json!({"created_by": it})).collect();
        let embedded = json!({"architecture": "amd64", "os": "linux"});

        let bytes = config_of(history.to_string().as_bytes(), &embedded)?;
        Some(serde_json::from_slice::<Value>(&bytes).unwrap()["config"].take())
    }

    #[test]
    fn the_history_gives_the_user_and_the_ports() {
        let commands = [
            "# debian.sh --arch 'amd64'",
            "USER root",
            "/bin/sh -c #(nop)  EXPOSE 22",
            "EXPOSE map[53/udp:{} 80/tcp:{}]",
            "USER app",
        ];

        let config = config(&commands).unwrap();
        assert_eq!(config["User"], "app");
        assert_eq!(config["ExposedPorts"], json!({"22/tcp": {}, "53/udp": {}, "80/tcp": {}}));
    }

    #[test]
    fn the_history_of_another_builder_gives_no_configuration() {
        assert_eq!(config(&["USER app", "jib-maven-plugin:3.4.0"]), None);
        assert_eq!(config(&["USER app", ""]), None);
    }
}
