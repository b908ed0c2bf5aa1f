//! The inputs of an evaluation: everything known about the image.

use kedge_artifact::attestation::Attestations;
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

/// First detection time, keyed by vulnerability ID and package.
pub type FirstSeen = BTreeMap<(String, PackageId), Timestamp>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DockerfileMode {
    /// Derived from the image's history.
    Guessed,
    /// Given by the user.
    Actual,
}

#[derive(Debug, Clone, Copy)]
pub struct Dockerfile<'a> {
    pub text: &'a str,
    pub mode: DockerfileMode,
    /// For a guessed Dockerfile: each `RUN` instruction of the text, and the `created_by` of its
    /// history entry.
    pub runs: &'a [(String, String)],
    /// The user in the image's configuration. A runtime uses it, whatever the text contains.
    pub configured_user: Option<&'a str>,
    /// The ports in the image's configuration, such as `22/tcp`. They include those of its base.
    pub configured_ports: &'a [String],
}

/// The facts about one image under one tag. `None` means unknown: rules that need the field cannot
/// be evaluated.
#[derive(Debug, Clone, Copy)]
pub struct ImageFacts<'a> {
    /// Host and port of the registry.
    pub registry: &'a str,
    pub repository: &'a str,
    /// Empty if the image is evaluated without a tag.
    pub tag: &'a str,
    /// Digest of the manifest.
    pub digest: &'a Digest,
    /// Digest of the configuration.
    pub image_id: Option<&'a Digest>,
    pub sbom: &'a Sbom,
    /// Files of the squashed image.
    pub files: Option<&'a [FileEntry]>,
    /// Results of the optional analyzers.
    pub extras: Option<&'a Extras>,
    /// Files that differ from their package metadata, if they were verified.
    pub altered: Option<&'a [AlteredFile]>,
    pub matches: Option<&'a Matches>,
    /// First detection time of each vulnerability in this image, where recorded.
    pub first_seen: Option<&'a FirstSeen>,
    /// When the image was first seen.
    pub since: Option<Timestamp>,
    /// The SBOM of the tag's previous image.
    pub previous: Previous<'a>,
    pub context: PolicyContext<'a>,
    pub dockerfile: Option<Dockerfile<'a>>,
    /// Total size of all files in bytes.
    pub size: Option<u64>,
    pub layer_count: Option<u64>,
    /// CPU architecture, for instance `amd64`.
    pub architecture: &'a str,
    /// Operating system, for instance `linux`.
    pub os: &'a str,
}

/// The SBOM of the tag's previous image.
#[derive(Debug, Clone, Copy, Default)]
pub enum Previous<'a> {
    /// The previous image was not looked up.
    #[default]
    Unknown,
    /// The tag has no previous image.
    None,
    Sbom(&'a Sbom),
}

/// Data about an image that does not come from its own analysis. `None` means unknown.
#[derive(Debug, Clone, Copy, Default)]
pub struct PolicyContext<'a> {
    /// Upload times of the image's STIG evaluations.
    pub stigs: Option<&'a [Timestamp]>,
    /// SBOMs of the source repositories that the image contains.
    pub sources: Option<&'a [Arc<Sbom>]>,
    pub ancestry: Option<&'a Ancestry>,
    /// SBOM of the base image: the account's image that shares the most of this image's lowest
    /// layers.
    pub base: Option<&'a Sbom>,
    pub published: Option<&'a PublishedVersions>,
    pub history: Option<&'a dyn FindingHistory>,
    /// Rules of the `signatures` gate fire if this is unknown.
    pub attestations: Option<&'a Attestations>,
}

/// The first-seen times of the findings in an asset's repositories, and the account's remediation
/// targets.
pub trait FindingHistory: std::fmt::Debug + Sync {
    /// Returns `None` for a new finding.
    fn first_seen(&self, finding: &Finding) -> Option<Timestamp>;

    /// Returns `None` for a finding that is never due.
    fn target_days(&self, finding: &Finding) -> Option<u32>;

    /// Returns the time from which the target counts, unless the finding was seen earlier.
    fn latest_start(&self, finding: &Finding) -> Option<Timestamp>;

    /// Returns the inputs of the target, unless they are only the finding's severity and exploitation.
    fn explain_target(&self, finding: &Finding) -> Option<String>;

    /// Returns true if known exploited vulnerabilities have a target of their own.
    fn has_exploited_target(&self) -> bool;
}

/// The images that an image was built on.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Ancestry {
    pub ancestors: Vec<Ancestor>,
    /// Images whose layers are unknown, spelled as in the rules. They may or may not be ancestors.
    pub unknown: BTreeSet<String>,
}

/// An image that another image was built on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ancestor {
    /// Its manifest and index digests.
    pub digests: Vec<Digest>,
    /// Tags in the form `registry/repository:tag`.
    pub tags: Vec<String>,
    /// True for the base image, which is the closest ancestor.
    pub is_base: bool,
}

/// Published versions by package name.
pub type Versions = BTreeMap<String, Vec<String>>;

/// The published versions of an image's packages. A field is `None` if there is no data for that
/// registry.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PublishedVersions {
    /// registry.npmjs.org.
    pub npms: Option<Versions>,
    /// rubygems.org.
    pub gems: Option<Versions>,
}

/// The identifiers of an image that mappings and image lists match on.
#[derive(Debug, Clone, Copy)]
pub struct ImageName<'a> {
    /// Host and port of the registry.
    pub registry: &'a str,
    pub repository: &'a str,
    /// Empty if the image is evaluated without a tag.
    pub tag: &'a str,
    /// Digest of the manifest.
    pub digest: &'a Digest,
    /// Digest of the configuration.
    pub image_id: Option<&'a Digest>,
}

impl<'a> ImageFacts<'a> {
    #[must_use]
    pub const fn name(&self) -> ImageName<'a> {
        let Self { registry, repository, tag, digest, image_id, .. } = *self;
        ImageName { registry, repository, tag, digest, image_id }
    }

    /// Returns when a vulnerability was first detected in the image. If that was not recorded,
    /// returns the vulnerability's publication time or the time when the image was first seen,
    /// whichever is later.
    pub(crate) fn detected(&self, finding: &Finding) -> Option<Timestamp> {
        let key = || (finding.vulnerability.clone(), finding.package.clone());
        let seen = self.first_seen.and_then(|seen| seen.get(&key()).copied());
        seen.or_else(|| finding.published.into_iter().chain(self.since).max())
    }

    /// Returns true if the SBOM was imported without the image configuration. History, platform and
    /// layers are then available only if the SBOM contains them.
    pub(crate) fn lacks_config(&self) -> bool {
        self.has_problem("config_missing")
    }

    /// Returns true if the SBOM has a problem with this code, of any severity.
    pub(crate) fn has_problem(&self, code: &str) -> bool {
        self.sbom.problems.iter().any(|problem| problem.code == code)
    }

    /// Returns the problems from analysis and matching.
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
