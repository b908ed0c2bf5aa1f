//! Assets, and their conversion to the policy engine's input.

use crate::Name;
use kedge_artifact::digest::Digest;
use kedge_artifact::extras::{AlteredFile, Extras};
use kedge_artifact::finding::Matches;
use kedge_artifact::image::{FileEntry, Platform};
use kedge_artifact::sbom::Sbom;
use kedge_artifact::time::Timestamp;
use kedge_policy::facts::Previous;
use kedge_policy::{Dockerfile, ImageFacts, PolicyContext};

/// Anything that has an SBOM, under one name.
#[derive(Debug, Clone, Copy)]
pub struct Asset<'a> {
    pub kind: AssetKind<'a>,
    pub name: &'a Name,
    pub digest: &'a Digest,
    pub sbom: &'a Sbom,
    /// When the asset was added to its account. `None` in a local scan.
    pub added_at: Option<Timestamp>,
    /// The SBOM of the tag's previous image.
    pub previous: Previous<'a>,
    pub context: PolicyContext<'a>,
}

/// Selects the mappings of a policy.
#[derive(Debug, Clone, Copy)]
pub enum AssetKind<'a> {
    /// Uses `mappings` and the image lists.
    Image(ImageDetails<'a>),
    /// A source repository, or a standalone SBOM if the name has no registry. Uses `source_mappings`
    /// and `sbom_mappings`.
    Source,
    /// A directory or an SBOM in a local scan. It must pass both as an image and as the source
    /// with this name.
    Local { details: ImageDetails<'a>, source: &'a Name },
}

/// The properties of an image besides its packages. Rules that need an unknown property report a
/// gap.
#[derive(Debug, Clone, Copy, Default)]
pub struct ImageDetails<'a> {
    /// Digest of the configuration.
    pub id: Option<&'a Digest>,
    pub files: Option<&'a [FileEntry]>,
    /// Results of the optional analyzers.
    pub extras: Option<&'a Extras>,
    /// Files that differ from their package metadata.
    pub altered: Option<&'a [AlteredFile]>,
    pub dockerfile: Option<Dockerfile<'a>>,
    /// Total size of all files, in bytes.
    pub size: Option<u64>,
    pub layer_count: Option<u64>,
    pub platform: Option<&'a Platform>,
}

impl<'a> Asset<'a> {
    pub(crate) fn image_facts(
        &self,
        details: ImageDetails<'a>,
        matches: &'a Matches,
    ) -> ImageFacts<'a> {
        let ImageDetails { id, files, extras, altered, dockerfile, size, layer_count, platform } =
            details;

        ImageFacts {
            registry: &self.name.registry,
            repository: &self.name.repository,
            tag: &self.name.tag,
            digest: self.digest,
            image_id: id,
            sbom: self.sbom,
            files,
            extras,
            altered,
            matches: Some(matches),
            first_seen: None,
            since: self.added_at,
            previous: self.previous,
            context: self.context,
            dockerfile,
            size,
            layer_count,
            architecture: platform.map_or("", |platform| &platform.architecture),
            os: platform.map_or("", |platform| &platform.os),
        }
    }

    /// Of the context, only the history of findings applies to a source.
    pub(crate) fn source_facts(&self, name: &'a Name, matches: &'a Matches) -> ImageFacts<'a> {
        let context = PolicyContext { history: self.context.history, ..PolicyContext::default() };
        let source = Asset { name, previous: Previous::Unknown, context, ..*self };
        source.image_facts(ImageDetails::default(), matches)
    }
}
