//! Resolves a root document through its indexes to one manifest and its configuration. Registries
//! and OCI layouts share this code, so both select the same image.

use crate::error::TargetError;
use crate::limits::{INDEX_DEPTH_MAX, INDEX_IMAGES_MAX};
use crate::source::{Image, LayerSource, RawDocument};
use bytes::Bytes;
use futures::future::BoxFuture;
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_artifact::problem::Problem;
use kedge_artifact::sbom::TargetKind;
use kedge_layers::manifest::{
    Descriptor, Document, ImageConfig, ImageIndex, ImageManifest, IndexChild, ManifestError,
    check_layers, parse, parse_config, pick_platform,
};
use std::collections::{BTreeSet, HashSet};
use std::path::Path;

/// Fetches documents by descriptor and verifies their digests.
pub(crate) trait Documents: Send + Sync {
    /// Fetches a manifest or index.
    fn manifest<'a>(
        &'a self,
        descriptor: &'a Descriptor,
    ) -> BoxFuture<'a, Result<Bytes, TargetError>>;

    /// Fetches an image configuration.
    fn config<'a>(
        &'a self,
        descriptor: &'a Descriptor,
    ) -> BoxFuture<'a, Result<Bytes, TargetError>>;

    /// Returns true if the manifest is known to be absent.
    fn lacks(&self, _: &Descriptor) -> bool {
        false
    }
}

/// Removes the absent images from an index, unless all are absent. `docker save` writes the index
/// of all platforms, but the content of only those that were pulled.
fn present(mut index: ImageIndex, documents: &dyn Documents) -> ImageIndex {
    let is_present = |child: &IndexChild| !documents.lacks(&child.descriptor);
    if index.children.iter().any(|child| !child.attestation && is_present(child)) {
        index.children.retain(is_present);
    }
    index
}

/// Follows indexes from `root` to the image.
pub(crate) async fn follow(
    documents: &dyn Documents,
    place: &str,
    root: RawDocument,
    stated: Option<&str>,
    platform: Option<&Platform>,
) -> Result<Image, TargetError> {
    let mut current = root;
    let mut stated = stated.map(str::to_owned);
    let mut index = None;
    let mut notes = Vec::new();
    for _ in 0..=INDEX_DEPTH_MAX {
        let parsed = parse(&current.bytes, stated.as_deref());
        match parsed.map_err(TargetError::manifest(place))? {
            Document::Manifest(manifest) => {
                let config = documents.config(&manifest.config).await?;
                let image = assemble(&manifest, current, config, platform);
                let image = image.map_err(TargetError::manifest(place))?;
                return Ok(Image { index, notes, ..image });
            }
            Document::Index(found) => {
                let found = present(found, documents);
                let child = choose(&found, platform).map_err(TargetError::manifest(place))?;
                notes.extend(other_windows_releases(&found, child));
                notes.extend(other_platforms(&found, child));

                let bytes = documents.manifest(&child.descriptor).await?;
                index.get_or_insert(current.digest);
                current = RawDocument { digest: child.descriptor.digest, bytes };
                stated = Some(child.descriptor.media_type.clone()).filter(|text| !text.is_empty());
            }
        }
    }
    let what = "index";
    let source = ManifestError::Limit { what, limit: "nesting levels", max: INDEX_DEPTH_MAX };
    Err(TargetError::Manifest { place: place.to_owned(), source })
}

/// Returns the distinct platforms of the images under `root`, in index order. If the index has no
/// platform for an image, the platform comes from the image's configuration and is listed last.
pub(crate) async fn platforms(
    documents: &dyn Documents,
    place: &str,
    root: RawDocument,
    stated: Option<&str>,
) -> Result<Vec<Platform>, TargetError> {
    let over = |what, limit, max| {
        let source = ManifestError::Limit { what, limit, max };
        Err(TargetError::Manifest { place: place.to_owned(), source })
    };
    let (mut found, mut left) = (Vec::new(), Vec::new());
    let (mut bytes, mut stated, mut depth) = (root.bytes, stated.map(str::to_owned), 0);
    for _ in 0..INDEX_IMAGES_MAX {
        match parse(&bytes, stated.as_deref()).map_err(TargetError::manifest(place))? {
            Document::Manifest(manifest) => {
                let config = documents.config(&manifest.config).await?;
                let config = parse_config(&config).map_err(TargetError::manifest(place))?;
                found.push(config.platform());
            }
            Document::Index(index) => {
                let index = present(index, documents);
                for child in index.children.into_iter().filter(|child| !child.attestation) {
                    match child.platform {
                        Some(platform) => found.push(platform),
                        None => left.push((child.descriptor, depth + 1)),
                    }
                }
            }
        }
        let Some((descriptor, below)) = left.pop() else {
            let mut seen = HashSet::new();
            found.retain(|platform| seen.insert(platform.clone()));
            return match found.len() {
                0..=INDEX_IMAGES_MAX => Ok(found),
                _ => over("index", "images", INDEX_IMAGES_MAX),
            };
        };
        if below > INDEX_DEPTH_MAX {
            return over("index", "nesting levels", INDEX_DEPTH_MAX);
        }
        (bytes, depth) = (documents.manifest(&descriptor).await?, below);
        stated = Some(descriptor.media_type).filter(|text| !text.is_empty());
    }
    over("index", "images", INDEX_IMAGES_MAX)
}

/// Selects the child for a platform. Defaults to `linux/amd64`, or the only image.
fn choose<'a>(
    index: &'a ImageIndex,
    platform: Option<&Platform>,
) -> Result<&'a IndexChild, ManifestError> {
    if let Some(wanted) = platform {
        return pick_platform(index, wanted);
    }
    pick_platform(index, &Platform::default()).or_else(|error| {
        let mut images = index.children.iter().filter(|child| !child.attestation);
        match (images.next(), images.next()) {
            (Some(only), None) => Ok(only),
            (Some(_) | None, _) => Err(error),
        }
    })
}

/// Returns a remark that names the selected platform, if the index has others.
fn other_platforms(index: &ImageIndex, selected: &IndexChild) -> Option<Problem> {
    let selected = selected.platform.as_ref()?;
    let images = index.children.iter().filter(|child| !child.attestation);
    let others = images.filter_map(|child| child.platform.as_ref()).filter(|it| *it != selected);
    let others = Vec::from_iter(others.map(ToString::to_string).collect::<BTreeSet<_>>());

    let what = format!(
        "checked the image for {selected}, but not those for {}; select one with --platform",
        others.join(", ")
    );
    (!others.is_empty()).then(|| Problem::info(crate::OTHER_PLATFORMS, "", what))
}

/// Returns a gap for each other Windows image with the same platform. A host pulls the image for its
/// own release, which a platform does not name.
fn other_windows_releases(index: &ImageIndex, selected: &IndexChild) -> Vec<Problem> {
    if selected.platform.as_ref().is_none_or(|platform| platform.os != "windows") {
        return Vec::new();
    }

    let images = index.children.iter().filter(|child| child.platform == selected.platform);
    let mut digests: BTreeSet<Digest> = images.map(|child| child.descriptor.digest).collect();
    digests.remove(&selected.descriptor.digest);

    let what = format!(
        "the index has images for several Windows releases, and only {} was selected; name each \
         image by its digest",
        selected.descriptor.digest
    );
    digests
        .iter()
        .map(|digest| Problem::degraded("os_not_supported", digest.to_string(), &what))
        .collect()
}

pub(crate) fn assemble(
    manifest: &ImageManifest,
    document: RawDocument,
    config: Bytes,
    platform: Option<&Platform>,
) -> Result<Image, ManifestError> {
    let image_config = parse_config(&config)?;
    check_layers(manifest, &image_config)?;
    check_platform(&image_config, platform)?;
    let layer = |(layer, diff_id): (&Descriptor, &Digest)| LayerSource {
        place: layer.digest.to_string(),
        blob: Some(layer.digest),
        size: layer.size,
        encoding: layer.encoding(),
        diff_id: Some(*diff_id),
    };
    // Skip the foreign base layers of Windows images, because registries usually do not have them.
    // The squash reports them as a gap.
    let is_windows = image_config.platform().os == "windows";
    let layers = manifest.layers.iter().zip(&image_config.diff_ids);
    let layers = layers.filter(|(layer, _)| !(is_windows && layer.foreign)).map(layer).collect();
    Ok(Image {
        kind: TargetKind::Image,
        manifest: Some(document),
        index: None,
        config: Some(RawDocument { digest: manifest.config.digest, bytes: config }),
        platform: Some(image_config.platform()),
        image_config: Some(image_config),
        layers,
        notes: Vec::new(),
    })
}

/// Checks the platform in the configuration, because an image without an index may not match the
/// request.
pub(crate) fn check_platform(
    config: &ImageConfig,
    wanted: Option<&Platform>,
) -> Result<(), ManifestError> {
    let Some(wanted) = wanted else { return Ok(()) };
    let found = config.platform();
    let fits = found.os == wanted.os
        && found.architecture == wanted.architecture
        && (found.variant == wanted.variant
            || found.variant.is_empty()
            || wanted.variant.is_empty());
    if fits {
        return Ok(());
    }
    Err(ManifestError::NoPlatform { wanted: wanted.clone(), available: found.to_string() })
}

/// Verifies a local document against its descriptor's digest.
pub(crate) fn check_digest(
    path: &Path,
    descriptor: &Descriptor,
    bytes: &[u8],
) -> Result<(), TargetError> {
    let actual = Digest::of(bytes);
    if actual == descriptor.digest {
        return Ok(());
    }
    Err(TargetError::DigestMismatch { path: path.to_owned(), expected: descriptor.digest, actual })
}
