//! An image's layers, with their instructions, packages and findings.

use super::{all_findings, digest, head};
use crate::page::{Content, PageError, Visit, if_allowed};
use crate::parse;
use crate::severity::Counts;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures::join;
use kedge_api::anchore::ancestors::ImageAncestorBasis;
use kedge_api::anchore::content::{GetImageMetadataByType, GetImageSbomNativeJson};
use kedge_api::anchore::images::GetImageAncestors;
use kedge_api::kedge::findings::Finding;
use minijinja::context;
use minijinja::value::Serde;
use serde::Serialize;
use serde_json::Value;
use std::collections::{HashMap, HashSet};

/// Maps a package ID to the number of the layer with its first location. The lowest layer is 1.
pub(super) struct PackageLayers(HashMap<String, usize>);

/// A layer, or a build step that adds no layer.
#[derive(Debug, Default, Serialize)]
struct Row {
    number: Option<usize>,
    /// Size in the registry, in bytes.
    size: u64,
    /// The entry of the build history, or null.
    step: Value,
    package_count: usize,
    findings: Counts,
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map(Vec::as_slice).unwrap_or_default()
}

impl PackageLayers {
    pub(super) fn of(sbom: &Value) -> Self {
        let layers = items(&sbom["target"]["layers"]);
        let entries = items(&sbom["packages"]).iter().filter_map(|package| {
            let diff_id = &package["locations"][0]["layer"];
            let index = layers.iter().position(|layer| layer["diff_id"] == *diff_id)?;
            Some((package["id"].as_str()?.to_owned(), index + 1))
        });
        Self(entries.collect())
    }

    /// Returns the names and versions of a layer's packages.
    pub(super) fn packages<'a>(
        &self,
        sbom: &'a Value,
        layer: usize,
    ) -> HashSet<(&'a str, &'a str)> {
        let entry = |package: &'a Value| {
            let is_own = self.number(package["id"].as_str()?) == Some(layer);
            package["name"].as_str().zip(package["version"].as_str()).filter(|_| is_own)
        };
        items(&sbom["packages"]).iter().filter_map(entry).collect()
    }

    pub(super) fn number(&self, package_id: &str) -> Option<usize> {
        self.0.get(package_id).copied()
    }
}

/// Returns the layer number that the `layer` filter selects.
pub(super) fn requested(visit: &Visit) -> Result<Option<usize>, PageError> {
    visit.query_as("layer", parse::number)
}

fn rows(sbom: &Value, history: &[Value], findings: &[Finding]) -> Vec<Row> {
    let (layers, packages) = (items(&sbom["target"]["layers"]), PackageLayers::of(sbom));
    let mut unlisted = layers.iter().zip(1..).map(|(layer, number)| {
        let own = findings.iter().filter(|it| packages.number(&it.package.id) == Some(number));
        Row {
            number: Some(number),
            size: layer["size"].as_u64().unwrap_or(0),
            step: Value::Null,
            package_count: packages.0.values().filter(|other| **other == number).count(),
            findings: Counts::of(own.map(|finding| finding.severity.as_str())),
        }
    });
    let adds_layer = |step: &Value| step["empty_layer"] != true;
    // The history is optional. If it has too few or too many steps, no step has a known layer.
    let is_aligned = history.iter().filter(|step| adds_layer(step)).count() == layers.len();
    let mut rows = Vec::new();
    for step in history {
        let layer = if is_aligned && adds_layer(step) { unlisted.next() } else { None };
        rows.push(Row { step: step.clone(), ..layer.unwrap_or_default() });
    }
    rows.extend(unlisted);
    rows
}

pub(crate) async fn show(visit: Visit) -> Content {
    let (_, head) = head(&visit, "layers").await?;
    let (image_digest, metadata_type) = (digest(&visit), "docker_history".to_owned());
    let (history, sbom, found, ancestors) = join!(
        visit.client.call(GetImageMetadataByType { image_digest, metadata_type }),
        visit.client.call(GetImageSbomNativeJson { image_digest: digest(&visit) }),
        visit.client.call(all_findings(&visit)),
        visit.client.call(GetImageAncestors { image_digest: digest(&visit) }),
    );
    let history = STANDARD.decode(&history?.metadata).unwrap_or_default();
    let history = serde_json::from_slice::<Value>(&history).unwrap_or_default();
    let ancestors = if_allowed(ancestors)?;
    // The fix plan selects its base in the same way.
    let proven =
        ancestors.iter().flatten().filter(|it| it.kedge_basis == ImageAncestorBasis::Layers);
    let base_image = proven.max_by_key(|it| (it.chosen_base_image, it.layers.len())).cloned();
    // Without vulnerability data, the layers are still worth showing.
    let (findings, result) = match found {
        Ok(found) => (found.findings, context! { gaps => Serde(found.not_checked) }),
        Err(error) => (Vec::new(), context! { findings_problem => error.value() }),
    };
    Ok(context! {
        layers => Serde(rows(&sbom?, items(&history), &findings)),
        base_image => base_image.map(Serde),
        ancestors => ancestors.map(Serde),
        result,
        ..head
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn steps_get_a_layer_only_if_the_history_is_complete() {
        let sbom = json!({
            "target": {"layers": [{"diff_id": "a", "size": 7}, {"diff_id": "b", "size": 9}]},
            "packages": [{"id": "1", "locations": [{"layer": "b"}]}, {"id": "2", "locations": []}],
        });
        let history = [json!({}), json!({"empty_layer": true}), json!({})];
        let summary = |history: &[Value]| -> Vec<_> {
            rows(&sbom, history, &[])
                .iter()
                .map(|it| (it.number, it.size, it.package_count))
                .collect()
        };
        let (first, second, step) = ((Some(1), 7, 0), (Some(2), 9, 1), (None, 0, 0));
        assert_eq!(summary(&history), [first, step, second]);
        assert_eq!(summary(&history[..1]), [step, first, second]);
    }
}
