//! Lists every image in an index that a container runtime could start.
//!
//! Runtimes differ in which child they pick, and they ignore annotations. So each child is fetched and
//! classified by its content, not by what the index claims about it.

use crate::document::{Documents, assemble};
use crate::error::TargetError;
use crate::limits::{INDEX_DEPTH_MAX, INDEX_DOCUMENTS_MAX, INDEX_IMAGES_MAX};
use crate::source::RawDocument;
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_artifact::time::Timestamp;
use kedge_layers::manifest::{
    Document, IndexChild, ManifestError, UNKNOWN_OS, has_filesystem_layers, parse,
};
use std::collections::HashSet;

/// An image behind a reference.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedImage {
    /// Digest of its manifest.
    pub digest: Digest,
    /// Digest of the outermost index, or of the manifest if there is no index.
    pub root: Digest,
    /// Digest of its configuration.
    pub image_id: Digest,
    /// Creation time in its configuration.
    pub created_at: Option<Timestamp>,
    /// Sum of the layer blobs in bytes.
    pub size_bytes: u64,
    /// Platform in its configuration.
    pub platform: Platform,
    /// False only if both the index and the configuration name another operating system.
    pub may_run_on_linux: bool,
}

struct Traversal<'a> {
    documents: &'a dyn Documents,
    place: &'a str,
    root: Digest,
    /// Children to visit, each with its depth. The last element is visited next.
    pending: Vec<(IndexChild, usize)>,
    images: Vec<ListedImage>,
}

/// Returns the distinct images under `root` in index order, without attestations and other
/// artifacts. Fails if a child that a runtime could pick is unreadable.
pub(crate) async fn images(
    documents: &dyn Documents,
    place: &str,
    root: RawDocument,
    stated: &str,
) -> Result<Vec<ListedImage>, TargetError> {
    let mut traversal =
        Traversal { documents, place, root: root.digest, pending: Vec::new(), images: Vec::new() };
    let parsed = parse(&root.bytes, Some(stated)).map_err(TargetError::manifest(place))?;
    traversal.record(parsed, root, None, 0).await?;
    let mut visited = HashSet::new();
    while let Some((child, depth)) = traversal.pending.pop() {
        let os = child.platform.as_ref().map(|platform| platform.os.clone());
        if !visited.insert((child.descriptor.digest, os.clone())) {
            continue;
        }
        let (count, max) = (visited.len(), INDEX_DOCUMENTS_MAX);
        traversal.check_limit(count, max, "index", "children")?;
        traversal.check_limit(depth, INDEX_DEPTH_MAX, "index", "nesting levels")?;
        match traversal.visit(&child, depth).await {
            // Ignore the error, because no runtime selects this platform. BuildKit's attestations
            // reach this branch because their layers are not file systems, or because a mirror did
            // not copy them.
            Err(error) if os.as_deref() == Some(UNKNOWN_OS) && !error.is_transient() => {}
            result => result?,
        }
        let count = traversal.images.len();
        traversal.check_limit(count, INDEX_IMAGES_MAX, "index", "images")?;
    }
    Ok(traversal.images)
}

/// Returns true if the name can mean Linux. containerd ignores case, and treats an empty name as
/// the host's operating system.
fn may_mean_linux(os: &str) -> bool {
    os.is_empty() || os.eq_ignore_ascii_case("linux")
}

impl Traversal<'_> {
    fn check_limit(
        &self,
        value: usize,
        max: usize,
        what: &'static str,
        limit: &'static str,
    ) -> Result<(), TargetError> {
        if value <= max {
            return Ok(());
        }
        let source = ManifestError::Limit { what, limit, max };
        Err(TargetError::Manifest { place: self.place.to_owned(), source })
    }

    async fn visit(&mut self, child: &IndexChild, depth: usize) -> Result<(), TargetError> {
        let descriptor = &child.descriptor;
        let bytes = self.documents.manifest(descriptor).await?;
        let stated = Some(descriptor.media_type.as_str()).filter(|text| !text.is_empty());
        let parsed = match parse(&bytes, stated) {
            Err(ManifestError::Artifact(_)) if !has_filesystem_layers(&bytes) => return Ok(()),
            parsed => parsed.map_err(TargetError::manifest(self.place))?,
        };
        let document = RawDocument { digest: descriptor.digest, bytes };
        let declared_os = child.platform.as_ref().map(|platform| platform.os.as_str());
        self.record(parsed, document, declared_os, depth).await
    }

    async fn record(
        &mut self,
        parsed: Document,
        document: RawDocument,
        declared_os: Option<&str>,
        depth: usize,
    ) -> Result<(), TargetError> {
        let manifest = match parsed {
            Document::Manifest(manifest) => manifest,
            Document::Index(index) => {
                let children = index.children.into_iter().rev();
                self.pending.extend(children.map(|child| (child, depth + 1)));
                return Ok(());
            }
        };
        let digest = document.digest;
        let config = self.documents.config(&manifest.config).await?;
        let image = assemble(&manifest, document, config, None);
        let image = image.map_err(TargetError::manifest(self.place))?;
        let platform = image.platform.unwrap_or_default();
        if declared_os == Some(UNKNOWN_OS) && platform.os == UNKNOWN_OS {
            return Ok(());
        }
        let may_run_on_linux =
            declared_os.is_none_or(may_mean_linux) || may_mean_linux(&platform.os);
        match self.images.iter_mut().find(|known| known.digest == digest) {
            Some(known) => known.may_run_on_linux |= may_run_on_linux,
            None => self.images.push(ListedImage {
                digest,
                root: self.root,
                image_id: manifest.config.digest,
                created_at: image.image_config.and_then(|config| config.created),
                size_bytes: image.layers.iter().map(|layer| layer.size).sum(),
                platform,
                may_run_on_linux,
            }),
        }
        Ok(())
    }
}
