//! Identifies the base of an image from its annotations, and computes chain IDs to compare layer
//! stacks.

use crate::limits::MANIFEST_DOCUMENT_BYTES_MAX;
use kedge_artifact::digest::Digest;
use serde::Deserialize;
use std::collections::BTreeMap;

/// Base image keys (OCI image-spec, `annotations.md`). Builders write them to the manifest, the
/// configuration's labels, or both.
const BASE_NAME: &str = "org.opencontainers.image.base.name";
const BASE_DIGEST: &str = "org.opencontainers.image.base.digest";

/// Maximum length of a declared name; valid references are shorter.
const BASE_NAME_BYTES_MAX: usize = 512;

/// The base image that an image declares.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StatedBase {
    /// The reference as written; empty if absent.
    pub name: String,
    /// Digest of its manifest or index.
    pub digest: Option<Digest>,
}

#[derive(Deserialize, Default)]
struct Annotated {
    #[serde(default)]
    annotations: Option<BTreeMap<String, String>>,
}

/// Returns the base image declared in the manifest or the labels. The manifest takes precedence,
/// because labels are inherited and may describe the base image's own base.
#[must_use]
pub fn stated_base(manifest: &[u8], labels: &BTreeMap<String, String>) -> Option<StatedBase> {
    let read = (manifest.len() <= MANIFEST_DOCUMENT_BYTES_MAX)
        .then(|| serde_json::from_slice::<Annotated>(manifest).ok());
    let annotations = read.flatten().unwrap_or_default().annotations.unwrap_or_default();
    [&annotations, labels].into_iter().find_map(stated)
}

fn stated(pairs: &BTreeMap<String, String>) -> Option<StatedBase> {
    let name = pairs.get(BASE_NAME).filter(|name| {
        name.len() <= BASE_NAME_BYTES_MAX && !name.contains(|c: char| c.is_control() || c == ' ')
    });
    let digest = pairs.get(BASE_DIGEST).and_then(|text| text.parse().ok());
    let name = name.cloned().unwrap_or_default();
    (digest.is_some() || !name.is_empty()).then_some(StatedBase { name, digest })
}

/// Returns the chain ID of each layer (OCI image-spec, `config.md`, "Layer ChainID"). Two images
/// share their lowest layers if they have a chain ID in common.
#[must_use]
pub fn chain_ids(diff_ids: &[Digest]) -> Vec<Digest> {
    let mut chain: Vec<Digest> = Vec::with_capacity(diff_ids.len());
    for diff_id in diff_ids {
        chain.push(match chain.last() {
            None => *diff_id,
            Some(below) => Digest::of(format!("{below} {diff_id}").as_bytes()),
        });
    }
    chain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manifest_goes_before_inherited_labels() {
        let pairs = |name: &str| BTreeMap::from([(BASE_NAME.to_owned(), name.to_owned())]);
        let digest = Digest::of(b"base");
        let manifest = format!(
            r#"{{"annotations":{{"{BASE_NAME}":"docker.io/library/debian:12","{BASE_DIGEST}":"{digest}"}}}}"#
        );
        let base = stated_base(manifest.as_bytes(), &pairs("older")).unwrap();
        assert_eq!(
            (base.name.as_str(), base.digest),
            ("docker.io/library/debian:12", Some(digest))
        );
        assert_eq!(stated_base(b"{}", &pairs("debian:12")).unwrap().name, "debian:12");
        for nothing in
            [&b"{}"[..], b"", b"[", br#"{"annotations":null}"#, br#"{"annotations":{"a":1}}"#]
        {
            assert_eq!(stated_base(nothing, &BTreeMap::new()), None);
            assert_eq!(stated_base(nothing, &pairs("two words")), None);
        }
    }

    #[test]
    fn chain_ids_follow_the_specification() {
        let layers = [Digest::of(b"a"), Digest::of(b"b"), Digest::of(b"c")];
        let chain = chain_ids(&layers);
        assert_eq!(chain[0], layers[0]);
        assert_eq!(chain[1], Digest::of(format!("{} {}", layers[0], layers[1]).as_bytes()));
        assert_eq!(chain_ids(&layers[..2]), chain[..2]);
        assert_ne!(chain_ids(&[layers[1], layers[0]])[1], chain[1]);
    }
}
