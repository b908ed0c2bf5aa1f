//! Reads the output of `docker save`: a tar with `manifest.json`, configurations and layer tars.
//! There is no manifest digest; the configuration's digest is the image ID.

use crate::archive::Archive;
use crate::document::check_platform;
use crate::error::TargetError;
use crate::limits::{LAYOUT_DOCUMENT_BYTES_MAX, NAMES_SHOWN_MAX};
use crate::source::{Image, ImageSource, LayerInput, LayerSource, LayerStream, RawDocument};
use crate::sources::blocking;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_artifact::sbom::TargetKind;
use kedge_layers::decode::Encoding;
use kedge_layers::limits::{CONFIG_DOCUMENT_BYTES_MAX, LAYERS_MAX};
use kedge_layers::manifest::{ManifestError, parse_config};
use serde::Deserialize;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

pub struct DockerArchiveSource {
    archive: Arc<Archive>,
    name: Option<String>,
}

/// One image of `manifest.json`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Entry {
    config: String,
    #[serde(default)]
    repo_tags: Option<Vec<String>>,
    #[serde(default)]
    layers: Option<Vec<String>>,
}

impl DockerArchiveSource {
    /// Indexes the archive. `name` is a repository tag (`alpine:3.20`). Fails if the file is
    /// unreadable, is not a tar or refers to files outside itself.
    pub async fn open(path: PathBuf, name: Option<String>) -> Result<Self, TargetError> {
        let place = path.display().to_string();
        let archive = blocking(&place, move || Archive::open(&path)).await?;
        Ok(Self { archive: Arc::new(archive), name })
    }

    /// Returns the image's first repository tag, if any. Fails if the archive has no such image.
    pub async fn tag(&self) -> Result<Option<String>, TargetError> {
        let (archive, name) = (Arc::clone(&self.archive), self.name.clone());
        let read = move || {
            let entry = choose(&archive, entries(&archive)?, name.as_deref())?;
            Ok(entry.repo_tags.into_iter().flatten().next())
        };
        blocking(&self.place(), read).await
    }

    fn place(&self) -> String {
        self.archive.path().display().to_string()
    }
}

fn names(entries: &[Entry]) -> String {
    let tags = entries.iter().flat_map(|entry| entry.repo_tags.iter().flatten());
    let shown: Vec<&str> = tags.take(NAMES_SHOWN_MAX).map(String::as_str).collect();
    shown.join(", ").chars().filter(|c| !c.is_control()).take(1000).collect()
}

fn choose(
    archive: &Archive,
    mut entries: Vec<Entry>,
    wanted: Option<&str>,
) -> Result<Entry, TargetError> {
    let path = || archive.path().to_owned();
    let available = names(&entries);
    let Some(wanted) = wanted else {
        return match entries.len() {
            0 => Err(TargetError::form(archive.path(), "manifest.json lists no images")),
            1 => Ok(entries.remove(0)),
            _ => Err(TargetError::Ambiguous { path: path(), available }),
        };
    };
    let named = entries.into_iter().find(|entry| {
        let mut tags = entry.repo_tags.iter().flatten();
        tags.any(|tag| tag == wanted || tag.rsplit_once(':').is_some_and(|(_, t)| t == wanted))
    });
    named.ok_or_else(|| {
        let wanted = wanted.to_owned();
        TargetError::ImageNotFound { path: path(), wanted, available }
    })
}

fn entries(archive: &Archive) -> Result<Vec<Entry>, TargetError> {
    let limit = ("bytes", LAYOUT_DOCUMENT_BYTES_MAX);
    let bytes = archive.bytes("manifest.json", limit)?;
    serde_json::from_slice(&bytes).map_err(|error| {
        TargetError::form(archive.path(), format!("manifest.json is malformed: {error}"))
    })
}

fn config(archive: &Archive, name: &str) -> Result<Vec<u8>, TargetError> {
    archive.bytes(name, ("bytes", CONFIG_DOCUMENT_BYTES_MAX as u64))
}

/// Checks that `manifest.json` and `index.json` do not name different images for the same platform.
/// `image` was resolved from `index.json`. Newer engines write both files, and tools differ in
/// which file they load.
pub(crate) fn check_same(archive: &Archive, image: &Image) -> Result<(), TargetError> {
    // Without a valid `manifest.json`, there is no other image to load.
    let entries = entries(archive).unwrap_or_default();
    let wanted = image.config.as_ref().map(|document| document.digest);
    let mut has_other = false;
    for name in entries.into_iter().map(|entry| entry.config).collect::<BTreeSet<String>>() {
        let Ok(bytes) = config(archive, &name) else { continue };
        if Some(Digest::of(&bytes)) == wanted {
            return Ok(());
        }
        let platform = parse_config(&bytes).ok().map(|config| config.platform());
        has_other |= platform.is_some() && platform == image.platform;
    }
    if !has_other {
        return Ok(());
    }
    let what = "index.json and manifest.json name different images, so different tools would load \
         different images";
    Err(TargetError::form(archive.path(), what))
}

fn find(
    archive: &Archive,
    name: Option<&str>,
    platform: Option<&Platform>,
) -> Result<Image, TargetError> {
    let entry = choose(archive, entries(archive)?, name)?;
    let config = config(archive, &entry.config)?;
    let place = archive.path().display().to_string();
    let parsed = parse_config(&config).map_err(TargetError::manifest(&place))?;
    check_platform(&parsed, platform).map_err(TargetError::manifest(&place))?;
    let names = entry.layers.unwrap_or_default();
    let (count, diff_ids) = (names.len(), parsed.diff_ids.len());
    if count != diff_ids || count > LAYERS_MAX {
        let source = ManifestError::LayerCount { layers: count, diff_ids };
        return Err(TargetError::Manifest { place, source });
    }
    let layer = |(name, diff_id): (String, &Digest)| {
        // Identical layers are links to one member. Using that member's name ensures that the
        // member is read only once.
        let (place, size) = archive.member(&name)?;
        Ok(LayerSource {
            size,
            place,
            blob: None,
            encoding: Encoding::Detect,
            diff_id: Some(*diff_id),
        })
    };
    let layers = names.into_iter().zip(&parsed.diff_ids).map(layer);
    Ok(Image {
        kind: TargetKind::Image,
        manifest: None,
        index: None,
        layers: layers.collect::<Result<_, TargetError>>()?,
        config: Some(RawDocument { digest: Digest::of(&config), bytes: config.into() }),
        platform: Some(parsed.platform()),
        image_config: Some(parsed),
        notes: archive.notes(),
    })
}

impl ImageSource for DockerArchiveSource {
    fn image<'a>(
        &'a self,
        platform: Option<&'a Platform>,
    ) -> BoxFuture<'a, Result<Image, TargetError>> {
        let (archive, name, platform) =
            (self.archive.clone(), self.name.clone(), platform.cloned());
        let place = self.place();
        async move {
            let work = move || find(&archive, name.as_deref(), platform.as_ref());
            blocking(&place, work).await
        }
        .boxed()
    }

    fn open_layer<'a>(
        &'a self,
        layer: &'a LayerSource,
    ) -> BoxFuture<'a, Result<LayerInput, TargetError>> {
        let (archive, name, place) = (self.archive.clone(), layer.place.clone(), self.place());
        async move {
            let reader = blocking(&place, move || archive.reader(&name)).await?;
            Ok(LayerInput::Stream(LayerStream { reader: Box::new(reader), pump: None }))
        }
        .boxed()
    }
}
