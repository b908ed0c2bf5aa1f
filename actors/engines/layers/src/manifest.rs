//! Parses the documents that describe an image: index, manifest and configuration (`config`).
//!
//! Formats: OCI image-spec 1.1 (`image-index.md`, `manifest.md`, `config.md`) and Docker "Image
//! Manifest V 2, Schema 2". Schema 1 is rejected with a specific error. Unknown fields are ignored,
//! as both specifications require. Sizes and counts are bounded by [`crate::limits`].
//!
//! `lenient` first normalizes the documents that registries serve, so that the `oci-spec` types can
//! parse them.

use crate::decode::Encoding;
use crate::limits::{INDEX_CHILDREN_MAX, LAYERS_MAX, MANIFEST_DOCUMENT_BYTES_MAX};
use kedge_artifact::digest::{Digest, DigestError};
use kedge_artifact::image::Platform;
use kedge_artifact::text::truncate_chars;
use lenient::{Field, Shape, needed, optional};
use oci_spec::image as oci;
use oci_spec::image::ToDockerV2S2 as _;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::HashMap;

mod config;
mod lenient;

pub use config::{HistoryEntry, ImageConfig, parse_config};
pub use lenient::check_embedded;

pub const OCI_MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
pub const OCI_INDEX: &str = "application/vnd.oci.image.index.v1+json";
pub const DOCKER_MANIFEST: &str = "application/vnd.docker.distribution.manifest.v2+json";
pub const DOCKER_LIST: &str = "application/vnd.docker.distribution.manifest.list.v2+json";
pub const OCI_CONFIG: &str = "application/vnd.oci.image.config.v1+json";
pub const DOCKER_CONFIG: &str = "application/vnd.docker.container.image.v1+json";

/// Configuration media types that old clients wrote for images (docker/distribution#1621).
const OLD_CONFIGS: [&str; 3] = ["application/octet-stream", "application/json", "text/html"];

const SCHEMA_1: &str = "application/vnd.docker.distribution.manifest.v1";
/// Annotation by which BuildKit marks attestations in an index.
const REFERENCE_TYPE: &str = "vnd.docker.reference.type";
/// The operating system that BuildKit declares for attestations, so that no runtime picks them.
pub const UNKNOWN_OS: &str = "unknown";
/// Prefixes of the layer types that containerd unpacks (`images.IsLayerType`).
const FILESYSTEM_LAYERS: [&str; 2] =
    ["application/vnd.oci.image.layer.", "application/vnd.docker.image.rootfs."];
/// The configuration of a BuildKit cache, which an index lists beside the layers.
const BUILD_CACHE: &str = "application/vnd.buildkit.cacheconfig.v0";
/// Maximum number of platforms listed in a message.
const PLATFORMS_NAMED_MAX: usize = 20;

/// An invalid or unsupported manifest, index or configuration.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ManifestError {
    #[error("{what} exceeds the limit of {max} {limit}")]
    Limit {
        /// The document that exceeds the limit.
        what: &'static str,
        /// The unit of `max`, such as "layers".
        limit: &'static str,
        max: usize,
    },
    #[error("{document} is malformed: {message}")]
    Malformed { document: &'static str, message: String },
    #[error(
        "Docker schema 1 manifests are not supported; push the image again with a current tool"
    )]
    Schema1,
    #[error("media type '{0}' is not an image manifest or index")]
    MediaType(String),
    /// A digest is malformed or uses an unsupported algorithm.
    #[error("{document} has an invalid digest: {source}")]
    Digest { document: &'static str, source: DigestError },
    /// A descriptor's embedded `data` does not match its digest and size.
    #[error("{document} embeds data for {digest} that does not match the digest or size")]
    EmbeddedData { document: &'static str, digest: Digest },
    /// The manifest describes a chart, signature, attestation or other artifact.
    #[error("not an image: the manifest is an artifact of type '{0}'")]
    Artifact(String),
    /// An encrypted layer (ocicrypt).
    #[error("layer {index} is encrypted ({media_type}) and cannot be analyzed")]
    EncryptedLayer {
        /// Zero-based, starting at the base layer.
        index: usize,
        media_type: String,
    },
    #[error("layer {index} has the unsupported media type '{media_type}'")]
    LayerType {
        /// Zero-based, starting at the base layer.
        index: usize,
        media_type: String,
    },
    #[error("no image for platform {wanted}; available platforms: {available}")]
    NoPlatform {
        wanted: Platform,
        /// The platforms of the index, separated by commas.
        available: String,
    },
    #[error("the manifest has {layers} layers, but the configuration has {diff_ids} diff IDs")]
    LayerCount { layers: usize, diff_ids: usize },
}

/// A reference to a blob or document.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Descriptor {
    pub media_type: String,
    pub digest: Digest,
    /// Size in bytes.
    pub size: u64,
    /// Whether the descriptor has external URLs (a foreign or non-distributable layer). The URLs
    /// are never stored or fetched.
    pub foreign: bool,
}

impl Descriptor {
    /// Returns the compression that the media type declares.
    #[must_use]
    pub fn encoding(&self) -> Encoding {
        Encoding::of_media_type(&self.media_type).unwrap_or(Encoding::Detect)
    }
}

/// The manifest of a single image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageManifest {
    /// Media type of the manifest itself.
    pub media_type: String,
    pub config: Descriptor,
    /// Layers, lowest first.
    pub layers: Vec<Descriptor>,
}

/// A child of an index.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexChild {
    pub descriptor: Descriptor,
    /// The platform, if declared.
    pub platform: Option<Platform>,
    /// True for a BuildKit attestation.
    pub attestation: bool,
}

/// A multi-platform image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageIndex {
    /// Media type of the index itself.
    pub media_type: String,
    /// Children in document order.
    pub children: Vec<IndexChild>,
}

/// A parsed manifest or index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Document {
    Manifest(ImageManifest),
    Index(ImageIndex),
}

/// For lists that are limited only by the size of their document.
const ANY_COUNT: usize = usize::MAX;

/// The retained fields of a platform. Not parsed with `oci-spec`, which confuses `armbe` with
/// `arm64be`.
static PLATFORM: [Field; 3] = [
    needed("os", Shape::Text),
    needed("architecture", Shape::Text),
    needed("variant", Shape::Text),
];

/// The retained fields of a descriptor. Digest and size have no default and must be present.
static DESCRIPTOR: [Field; 7] = [
    needed("mediaType", Shape::Text),
    optional("digest", Shape::Text),
    optional("size", Shape::Number),
    optional("urls", Shape::List(&Shape::Text, ANY_COUNT)),
    optional("platform", Shape::Object(&PLATFORM)),
    optional("annotations", Shape::Texts),
    optional("data", Shape::Embedded),
];

/// The retained fields of a manifest or index.
static DOCUMENT: Shape = Shape::Object(&[
    needed("schemaVersion", Shape::Number),
    optional("mediaType", Shape::Text),
    optional("artifactType", Shape::Text),
    optional("config", Shape::Object(&DESCRIPTOR)),
    optional("layers", Shape::List(&Shape::Object(&DESCRIPTOR), LAYERS_MAX)),
    optional("manifests", Shape::List(&Shape::Object(&DESCRIPTOR), INDEX_CHILDREN_MAX)),
]);

fn descriptor(read: &oci::Descriptor, document: &'static str) -> Result<Descriptor, ManifestError> {
    let digest = read.digest().as_ref().parse();
    Ok(Descriptor {
        media_type: read.media_type().to_string(),
        digest: digest.map_err(|source| ManifestError::Digest { document, source })?,
        size: read.size(),
        foreign: read.urls().as_ref().is_some_and(|urls| !urls.is_empty()),
    })
}

/// Returns true if `media_type` is `of_oci` or its Docker equivalent.
fn is_either(media_type: &oci::MediaType, of_oci: &oci::MediaType) -> bool {
    media_type == of_oci || of_oci.to_docker_v2s2() == Ok(media_type.as_ref())
}

fn malformed(document: &'static str) -> impl Fn(serde_json::Error) -> ManifestError {
    move |error| ManifestError::Malformed { document, message: error.to_string() }
}

/// Requires a JSON object, because serde would also deserialize a struct from an array.
fn check_object(bytes: &[u8], document: &'static str) -> Result<(), ManifestError> {
    if bytes.trim_ascii_start().first() == Some(&b'{') {
        return Ok(());
    }
    Err(ManifestError::Malformed { document, message: "it is not a JSON object".to_owned() })
}

/// Parses a manifest or index. `stated` is the media type from the response or descriptor. The
/// document's own media type and structure take precedence, because registries send wrong types.
pub fn parse(bytes: &[u8], stated: Option<&str>) -> Result<Document, ManifestError> {
    if bytes.len() > MANIFEST_DOCUMENT_BYTES_MAX {
        return Err(ManifestError::Limit {
            what: "manifest",
            limit: "bytes",
            max: MANIFEST_DOCUMENT_BYTES_MAX,
        });
    }
    check_object(bytes, "manifest")?;
    let raw = lenient::read(bytes, &DOCUMENT).map_err(malformed("manifest"))?;
    let own_type = raw.get("mediaType").and_then(Value::as_str);
    if raw["schemaVersion"] == 1 || own_type.is_some_and(|text| text.starts_with(SCHEMA_1)) {
        return Err(ManifestError::Schema1);
    }
    let stated = stated.map(|text| text.split(';').next().unwrap_or(text).trim());
    let media_type = own_type.or(stated).map(oci::MediaType::from);
    let has = |name| raw.get(name).is_some();
    match (has("manifests"), has("config"), has("layers")) {
        (true, false, false) => {
            index(media_type.unwrap_or(oci::MediaType::ImageIndex), raw).map(Document::Index)
        }
        (false, true, _) => manifest(media_type.unwrap_or(oci::MediaType::ImageManifest), raw)
            .map(Document::Manifest),
        (true, _, _) => Err(ManifestError::Malformed {
            document: "manifest",
            message: "it has the fields of both an index and a manifest".to_owned(),
        }),
        (false, false, _) => Err(ManifestError::MediaType(
            media_type.map(|it| truncate_chars(it.as_ref(), 100)).unwrap_or_default(),
        )),
    }
}

/// Returns false only if the manifest is readable and has no layer that a runtime would unpack.
#[must_use]
pub fn has_filesystem_layers(bytes: &[u8]) -> bool {
    let Ok(mut raw) = lenient::read(bytes, &DOCUMENT) else { return true };
    elements(&mut raw, "layers").iter().any(is_filesystem_layer)
}

fn is_filesystem_layer(descriptor: &Value) -> bool {
    let media_type = descriptor["mediaType"].as_str().unwrap_or_default();
    FILESYSTEM_LAYERS.iter().any(|prefix| media_type.starts_with(prefix))
}

/// An index with any other child may contain an image.
fn is_build_cache(children: &[Value]) -> bool {
    let mut others = children.iter().filter(|child| !is_filesystem_layer(child));
    others.next().is_some_and(|it| it["mediaType"] == BUILD_CACHE) && others.next().is_none()
}

fn elements<'a>(document: &'a mut Value, name: &str) -> &'a mut [Value] {
    document.get_mut(name).and_then(Value::as_array_mut).map_or(&mut [], Vec::as_mut_slice)
}

fn index(media_type: oci::MediaType, mut raw: Value) -> Result<ImageIndex, ManifestError> {
    if !is_either(&media_type, &oci::MediaType::ImageIndex) {
        return Err(ManifestError::MediaType(truncate_chars(media_type.as_ref(), 100)));
    }
    let children = elements(&mut raw, "manifests");
    if children.len() > INDEX_CHILDREN_MAX {
        return Err(ManifestError::Limit {
            what: "index",
            limit: "children",
            max: INDEX_CHILDREN_MAX,
        });
    }
    if is_build_cache(children) {
        return Err(ManifestError::Artifact(BUILD_CACHE.to_owned()));
    }
    let mut platforms = Vec::with_capacity(children.len());
    for child in children {
        lenient::check_descriptor(child, "index")?;
        platforms.push(child.as_object_mut().and_then(|fields| fields.remove("platform")));
    }
    let read: oci::ImageIndex = serde_json::from_value(raw).map_err(malformed("manifest"))?;
    let child = |(read, platform): (&oci::Descriptor, Option<Value>)| {
        let marked = |them: &HashMap<String, String>| them.contains_key(REFERENCE_TYPE);
        let platform = platform.map(|raw| platform_of(&raw));
        // Container runtimes select an image by its platform and ignore the annotation.
        let attestation = match &platform {
            Some(platform) => platform.os == UNKNOWN_OS,
            None => read.annotations().as_ref().is_some_and(marked),
        };
        Ok(IndexChild { attestation, descriptor: descriptor(read, "index")?, platform })
    };
    let children = read.manifests().iter().zip(platforms).map(child).collect::<Result<_, _>>()?;
    Ok(ImageIndex { media_type: media_type.to_string(), children })
}

/// Converts an object with the fields of [`PLATFORM`].
fn platform_of(raw: &Value) -> Platform {
    let text = |name: &str| raw[name].as_str().unwrap_or_default().to_owned();
    Platform { os: text("os"), architecture: text("architecture"), variant: text("variant") }
}

fn manifest(media_type: oci::MediaType, mut raw: Value) -> Result<ImageManifest, ManifestError> {
    if !is_either(&media_type, &oci::MediaType::ImageManifest) {
        return Err(ManifestError::MediaType(truncate_chars(media_type.as_ref(), 100)));
    }
    let read = read_manifest(&mut raw)?;
    let config_type = read.config().media_type();
    let is_old =
        media_type.as_ref() == DOCKER_MANIFEST && OLD_CONFIGS.contains(&config_type.as_ref());
    if !is_old && !is_either(config_type, &oci::MediaType::ImageConfig) {
        let kind = read.artifact_type().as_ref().unwrap_or(config_type);
        return Err(ManifestError::Artifact(truncate_chars(kind.as_ref(), 100)));
    }
    if read.layers().len() > LAYERS_MAX {
        return Err(ManifestError::Limit { what: "manifest", limit: "layers", max: LAYERS_MAX });
    }
    let layer = |(index, read): (usize, &oci::Descriptor)| {
        let media_type = read.media_type().as_ref();
        if media_type.ends_with("+encrypted") {
            let media_type = media_type.to_owned();
            return Err(ManifestError::EncryptedLayer { index, media_type });
        }
        if Encoding::of_media_type(media_type).is_none() {
            return Err(ManifestError::LayerType {
                index,
                media_type: truncate_chars(media_type, 100),
            });
        }
        descriptor(read, "manifest")
    };
    Ok(ImageManifest {
        media_type: media_type.to_string(),
        config: descriptor(read.config(), "manifest")?,
        layers: read.layers().iter().enumerate().map(layer).collect::<Result<_, _>>()?,
    })
}

/// Parses a normalized manifest. The layer list may be absent: Go encodes an empty list as `null`,
/// and normalization removes `null` values.
fn read_manifest(raw: &mut Value) -> Result<oci::ImageManifest, ManifestError> {
    if let Some(fields) = raw.as_object_mut() {
        fields.entry("layers").or_insert_with(|| Value::Array(Vec::new()));
    }
    for layer in elements(raw, "layers") {
        lenient::check_descriptor(layer, "manifest")?;
    }
    if let Some(config) = raw.get_mut("config") {
        lenient::check_descriptor(config, "manifest")?;
    }
    serde_json::from_value(raw.take()).map_err(malformed("manifest"))
}

/// Selects the child for a platform. Prefers the exact variant, then the architecture's default
/// variant, then any variant if none was requested. Never selects an attestation. A single child
/// without a platform always matches.
///
/// # Errors
/// [`ManifestError::NoPlatform`], which lists the available platforms.
pub fn pick_platform<'a>(
    index: &'a ImageIndex,
    wanted: &Platform,
) -> Result<&'a IndexChild, ManifestError> {
    let images: Vec<&IndexChild> =
        index.children.iter().filter(|child| !child.attestation).collect();
    let of_platform = |fits: &dyn Fn(&str) -> bool| {
        images.iter().copied().find(|child| {
            child.platform.as_ref().is_some_and(|platform| {
                platform.os == wanted.os
                    && platform.architecture == wanted.architecture
                    && fits(&platform.variant)
            })
        })
    };
    let implied = default_variant(&wanted.architecture);
    let picked = of_platform(&|variant| variant == wanted.variant)
        .or_else(|| of_platform(&|v| v.is_empty() && wanted.variant == implied))
        .or_else(|| of_platform(&|v| wanted.variant.is_empty() && v == implied))
        .or_else(|| of_platform(&|_| wanted.variant.is_empty()));
    match (picked, images.as_slice()) {
        (Some(child), _) => Ok(child),
        (None, [only]) if only.platform.is_none() => Ok(only),
        (None, _) => {
            let mut names: Vec<String> = images
                .iter()
                .filter_map(|child| child.platform.as_ref().map(Platform::to_string))
                .collect();
            names.sort();
            names.dedup();
            names.truncate(PLATFORMS_NAMED_MAX);
            Err(ManifestError::NoPlatform { wanted: wanted.clone(), available: names.join(", ") })
        }
    }
}

/// Returns the default variant of an architecture, as in containerd's platform normalization.
fn default_variant(architecture: &str) -> &'static str {
    match architecture {
        "arm64" => "v8",
        "arm" => "v7",
        "amd64" => "v1",
        _ => "",
    }
}

/// Checks that the manifest and the configuration have the same number of layers.
pub fn check_layers(manifest: &ImageManifest, config: &ImageConfig) -> Result<(), ManifestError> {
    let (layers, diff_ids) = (manifest.layers.len(), config.diff_ids.len());
    if layers == diff_ids { Ok(()) } else { Err(ManifestError::LayerCount { layers, diff_ids }) }
}

#[cfg(test)]
mod tests;
