//! What reading a document gives beside the SBOM, and what writing one costs.

use crate::Format;
use kedge_artifact::digest::Digest;
use kedge_artifact::package::PackageId;
use kedge_artifact::sbom::Sbom;
use kedge_artifact::time::Timestamp;
use kedge_sha256::Sha256;
use serde::{Deserialize, Serialize};
use std::collections::HashSet;

/// What the public formats want to know beside the SBOM.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DocumentInfo {
    /// Name of what is described: an image reference, a path.
    pub name: String,
    /// When the image was made, by its configuration. The beginning of 1970 stands in when it
    /// does not say: a clock would make every document different.
    pub created: Option<Timestamp>,
    /// What serial number and namespace are made of, see [`DocumentInfo::of_stored`]. Without it
    /// they follow from the SBOM as this program writes it.
    pub digest: Option<Digest>,
}

impl DocumentInfo {
    /// For the SBOM that is read from the native document `stored`. Its numbers follow from those
    /// bytes, so they stay when later programs know more fields.
    #[must_use]
    pub fn of_stored(stored: &[u8], name: String, created: Option<Timestamp>) -> Self {
        let info = Self { name, created, digest: None };
        let mut hash = Sha256::new();
        hash.update(stored);
        Self { digest: Some(info.digest_after(hash)), ..info }
    }

    /// Completes the hash of a native document with name and time.
    pub(super) fn digest_after(&self, mut hash: Sha256) -> Digest {
        hash.update(format!("\0{}\0{}", self.name, self.created_text()));
        Digest::from_bytes(hash.finalize())
    }

    /// Whether the time is a known one.
    pub(super) fn is_dated(&self) -> bool {
        self.created.is_some_and(|time| time != Timestamp(0))
    }

    /// RFC 3339 in whole seconds, as all formats accept it.
    pub(super) fn created_text(&self) -> String {
        let ms = self.created.unwrap_or_default().0;
        Timestamp(ms - ms.rem_euclid(1000)).to_string()
    }
}

/// A document that was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Document {
    /// In which format it is; of several versions the nearest that we write.
    pub format: Format,
    /// What it says.
    pub sbom: Sbom,
    /// Name and time, as far as it gives them.
    pub info: DocumentInfo,
    /// Whether it says when it was made.
    pub dated: bool,
    /// Whether it says how anything in it hangs together.
    pub related: bool,
    /// Packages for which it gives a CPE name.
    pub named: HashSet<PackageId>,
    /// Who made it: people, organisations, tools.
    pub authors: Vec<String>,
    /// What is wrong with it, in the order of reading.
    pub issues: Vec<Issue>,
    /// What it says that an SBOM of ours has no place for.
    pub left: Vec<Loss>,
}

/// How wrong something is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Level {
    /// Allowed, and worse than it could be.
    Warning,
    /// Against the format.
    Error,
}

/// Something wrong with a document.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Issue {
    /// How wrong.
    pub level: Level,
    /// Stable code in snake case.
    pub code: &'static str,
    /// An id, a package, a field; empty for the whole document.
    pub place: String,
    /// What is wrong, for people.
    pub message: String,
}

/// Facts that one side of a conversion has and the other has no place for.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Loss {
    /// Which fact.
    pub fact: String,
    /// How often.
    pub count: usize,
    /// Whether it is in the result in kedge's own property or annotation, so that kedge reads it
    /// back and others do not see it.
    pub carried: bool,
}

impl Loss {
    pub(super) fn gone(fact: impl Into<String>, count: usize) -> Self {
        Self { fact: fact.into(), count, carried: false }
    }

    pub(super) fn carried(fact: impl Into<String>, count: usize) -> Self {
        Self { fact: fact.into(), count, carried: true }
    }
}
