//! What is known about the image that is judged.

use kedge_artifact::digest::Digest;
use kedge_artifact::extras::{AlteredFile, Extras};
use kedge_artifact::finding::{Finding, Matches};
use kedge_artifact::image::FileEntry;
use kedge_artifact::package::PackageId;
use kedge_artifact::problem::Problem;
use kedge_artifact::sbom::Sbom;
use kedge_artifact::time::Timestamp;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// When each vulnerability was first found in a package of the image: (vulnerability, package).
pub type FirstSeen = BTreeMap<(String, PackageId), Timestamp>;

/// Where a dockerfile came from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DockerfileMode {
    /// Derived from the image's history.
    Guessed,
    /// Given by the user.
    Actual,
}

/// A dockerfile.
#[derive(Debug, Clone, Copy)]
pub struct Dockerfile<'a> {
    /// Its text.
    pub text: &'a str,
    /// Where it came from.
    pub mode: DockerfileMode,
    /// For a guessed Dockerfile: each `RUN` instruction of the text, and the `created_by` of its
    /// history entry.
    pub runs: &'a [(String, String)],
}

/// The facts about one image under one tag. A part that is `None` is unknown; rules that need it
/// say that they cannot be evaluated.
#[derive(Debug, Clone, Copy)]
pub struct ImageFacts<'a> {
    /// Host and port of the registry.
    pub registry: &'a str,
    /// Repository.
    pub repository: &'a str,
    /// Tag; empty when the image is judged without one.
    pub tag: &'a str,
    /// Digest of the manifest.
    pub digest: &'a Digest,
    /// Digest of the configuration.
    pub image_id: Option<&'a Digest>,
    /// What is inside.
    pub sbom: &'a Sbom,
    /// Files of the squashed image.
    pub files: Option<&'a [FileEntry]>,
    /// What was found beside packages.
    pub extras: Option<&'a Extras>,
    /// Files that are not as their packages brought them, when somebody looked.
    pub altered: Option<&'a [AlteredFile]>,
    /// Vulnerabilities.
    pub matches: Option<&'a Matches>,
    /// When vulnerabilities were first found here, where that is known for each.
    pub first_seen: Option<&'a FirstSeen>,
    /// Since when the image is known.
    pub since: Option<Timestamp>,
    /// What the last image with the same tag had.
    pub previous: Previous<'a>,
    /// What users sent beside it.
    pub beside: Beside<'a>,
    /// Dockerfile.
    pub dockerfile: Option<Dockerfile<'a>>,
    /// Bytes of all files.
    pub size: Option<u64>,
    /// Number of layers.
    pub layer_count: Option<u64>,
    /// CPU architecture, for instance `amd64`.
    pub architecture: &'a str,
    /// Operating system, for instance `linux`.
    pub os: &'a str,
}

/// The SBOM of the last image with the same tag.
#[derive(Debug, Clone, Copy, Default)]
pub enum Previous<'a> {
    /// Nobody looked.
    #[default]
    Unknown,
    /// The tag has no earlier image.
    None,
    /// This one.
    Sbom(&'a Sbom),
}

/// What is known beside an image. A part that is `None` is unknown.
#[derive(Debug, Clone, Copy, Default)]
pub struct Beside<'a> {
    /// When STIG evaluations of it were sent.
    pub stigs: Option<&'a [Timestamp]>,
    /// The SBOMs of the source repositories that are in it.
    pub sources: Option<&'a [Arc<Sbom>]>,
    /// The images that it was built on.
    pub ancestry: Option<&'a Ancestry>,
    /// What its base has: the image of the account with most of its lowest layers.
    pub base: Option<&'a Sbom>,
    /// What package registries have.
    pub published: Option<&'a Published>,
}

/// The images that an image was built on.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Ancestry {
    /// Those that are known.
    pub ancestors: Vec<Ancestor>,
    /// Images that rules name, as they write them, and whose layers nobody knows: whether this one was
    /// built on them cannot be told.
    pub unknown: BTreeSet<String>,
}

/// An image that another one was built on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ancestor {
    /// Digests of its manifest and of its index.
    pub digests: Vec<Digest>,
    /// Its tags, `registry/repository:tag`.
    pub tags: Vec<String>,
    /// Whether it is the base: the last image before this one.
    pub is_base: bool,
}

/// The versions of packages that a registry has, by name.
pub type Versions = BTreeMap<String, Vec<String>>;

/// What package registries have of the packages in an image. `None` without data about a registry.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Published {
    /// registry.npmjs.org.
    pub npms: Option<Versions>,
    /// rubygems.org.
    pub gems: Option<Versions>,
}

/// What an image is called: all that mappings and lists of images go by.
#[derive(Debug, Clone, Copy)]
pub struct ImageName<'a> {
    /// Host and port of the registry.
    pub registry: &'a str,
    /// Repository.
    pub repository: &'a str,
    /// Tag; empty when the image is judged without one.
    pub tag: &'a str,
    /// Digest of the manifest.
    pub digest: &'a Digest,
    /// Digest of the configuration.
    pub image_id: Option<&'a Digest>,
}

impl<'a> ImageFacts<'a> {
    /// What the image is called.
    #[must_use]
    pub const fn name(&self) -> ImageName<'a> {
        let Self { registry, repository, tag, digest, image_id, .. } = *self;
        ImageName { registry, repository, tag, digest, image_id }
    }

    /// Since when the image has a vulnerability: since both are known. `None` when no date is.
    pub(crate) fn detected(&self, finding: &Finding) -> Option<Timestamp> {
        let key = || (finding.vulnerability.clone(), finding.package.clone());
        let seen = self.first_seen.and_then(|seen| seen.get(&key()).copied());
        seen.or_else(|| finding.published.into_iter().chain(self.since).max())
    }

    /// Whether the SBOM was imported without the image's configuration: history, platform and layers are
    /// then known only as far as the SBOM tells them.
    pub(crate) fn lacks_config(&self) -> bool {
        self.has_problem("config_missing")
    }

    /// Whether the SBOM has a problem of this code, however grave.
    pub(crate) fn has_problem(&self, code: &str) -> bool {
        self.sbom.problems.iter().any(|problem| problem.code == code)
    }

    /// What analysis and matching could not do.
    pub fn problems(&self) -> impl Iterator<Item = &Problem> {
        let matching = self.matches.into_iter().flat_map(|matches| &matches.problems);
        self.sbom.problems.iter().chain(matching)
    }

    /// `registry/repository:tag`, or with the digest when there is no tag.
    #[must_use]
    pub fn full_tag(&self) -> String {
        match self.tag {
            "" => format!("{}/{}@{}", self.registry, self.repository, self.digest),
            tag => format!("{}/{}:{tag}", self.registry, self.repository),
        }
    }
}
