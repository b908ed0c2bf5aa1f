//! Source repositories, and other things that are known by their SBOM alone.

use crate::command::entities::Rules;
use crate::command::{Needs, PutVex};
use crate::image::{AnalysisResult, AnalysisState, Image, TagSeen};
use crate::permission::Permission;
use crate::tokens::{AccountName, uuid_of};
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The cluster version that knows source repositories.
const LEVEL: u32 = 8;

/// A source repository at one commit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    /// Owner.
    pub account: AccountName,
    /// A UUID, made of `name`.
    pub id: String,
    /// Host, repository and commit.
    pub name: SourceName,
    /// What its SBOM says.
    pub result: AnalysisResult,
    /// The builds that sent it, newest first; at most `SOURCE_BUILDS_MAX`.
    pub builds: Vec<Build>,
    /// When it was first imported.
    pub created_at: Timestamp,
    /// When it last changed.
    pub last_updated: Timestamp,
}

/// Which repository, at which commit. There is one source repository of a name in an account.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SourceName {
    /// Host, for instance `github.com`. Empty for what came as an SBOM alone.
    pub host: String,
    /// Repository on the host, for instance `acme/shop`; else the name of what the SBOM describes.
    pub repository: String,
    /// Commit; else its version.
    pub revision: String,
}

impl SourceName {
    /// The id of the source repository of this name.
    #[must_use]
    pub fn id(&self) -> String {
        uuid_of(&format!("{}\0{}\0{}", self.host, self.repository, self.revision))
    }

    /// Whether it is a repository, not an SBOM alone.
    #[must_use]
    pub fn is_repository(&self) -> bool {
        !self.host.is_empty()
    }
}

impl std::fmt::Display for SourceName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.is_repository() {
            write!(f, "{}/", self.host)?;
        }
        write!(f, "{}@{}", self.repository, self.revision)
    }
}

/// A build that sent an SBOM.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Build {
    /// Name of the workflow; empty when it was not told, as all texts here.
    pub workflow: String,
    /// When the workflow ran.
    pub ran_at: Option<Timestamp>,
    /// Branch.
    pub branch: String,
    /// Who made the change.
    pub author: String,
}

impl Build {
    /// Its id within the source repository, made of what it says.
    #[must_use]
    pub fn id(&self) -> String {
        let Self { workflow, ran_at, branch, author } = self;
        // The ID is stored, so these bytes must never change.
        let ran_at = ran_at.map_or("None".to_owned(), |at| format!("Some(Timestamp({}))", at.0));
        uuid_of(&format!("{workflow}\0{ran_at}\0{branch}\0{author}"))
    }
}

impl Source {
    /// The blobs it refers to: they are kept as long as it is there.
    #[must_use]
    pub fn blobs(&self) -> Vec<Digest> {
        let made = &self.result;
        vec![made.sbom, made.files, made.manifest, made.config]
    }

    /// It as those see it who match and judge images: an image `HOST/REPOSITORY:REVISION`, which is in
    /// no list.
    #[must_use]
    pub fn as_image(&self) -> Image {
        let SourceName { host, repository, revision } = self.name.clone();
        let digest = Digest::of(format!("source\0{}", self.id).as_bytes());
        let detected_at = self.created_at;
        let seen = TagSeen { registry: host, repository, tag: revision, detected_at };
        Image {
            account: self.account.clone(),
            digest,
            parent_digest: digest,
            image_id: Some(self.result.image_id),
            tags: vec![seen],
            analysis: AnalysisState::Analyzed,
            created_at: self.created_at,
            last_updated: self.last_updated,
            analyzed_at: Some(self.last_updated),
            annotations: Vec::new(),
            dockerfile: None,
            platform: Platform::default(),
            result: Some(self.result.clone()),
            failure: None,
        }
    }
}

/// A source repository that is imported.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceImport {
    /// Owner.
    pub account: AccountName,
    /// Host, repository and commit.
    pub name: SourceName,
    /// What its SBOM says.
    pub result: AnalysisResult,
    /// The build that sent it.
    pub build: Option<Build>,
    /// The import that it ends.
    pub import: Option<String>,
    /// A VEX document that came with it.
    pub vex: Option<PutVex>,
}

/// What can be done to source repositories.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Add one, or replace what is known of it.
    Put(Box<SourceImport>),
    /// Delete one.
    Delete {
        /// Owner.
        account: AccountName,
        /// Which.
        id: String,
    },
}

/// What such a change answers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// The source repository as it is now.
    Source(Box<Source>),
    /// Done.
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        match self {
            Self::Put(import) => Needs::Account(&import.account, Permission::ImportSource),
            Self::Delete { account, .. } => Needs::Account(account, Permission::DeleteSource),
        }
    }

    fn level(&self) -> u32 {
        LEVEL
    }

    fn is_relief(&self) -> bool {
        matches!(self, Self::Delete { .. })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_apart_and_their_ids_too() {
        let name = |host: &str, repository: &str| SourceName {
            host: host.into(),
            repository: repository.into(),
            revision: "a1".into(),
        };
        assert_eq!(name("github.com", "acme/shop").to_string(), "github.com/acme/shop@a1");
        assert_eq!(name("", "firmware").to_string(), "firmware@a1");
        assert_ne!(name("a", "b/c").id(), name("a/b", "c").id());
        assert_eq!(name("a", "b").id().len(), 36);
    }
}
