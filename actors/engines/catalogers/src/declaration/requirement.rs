//! What a manifest requires of a lock file, and what a lock file records about its resolution.
//! Together they show whether the lock file is out of date.

use kedge_artifact::package::PackageKind;
use kedge_version::declared;
use serde::{Deserialize, Serialize};

/// A runtime dependency that an up-to-date lock file has.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Requirement {
    pub name: String,
    /// The allowed versions, in the ecosystem's syntax. Empty allows every version.
    pub range: String,
    /// Python's extras, each written by `with_extra`.
    pub extras: Vec<String>,
    /// True if only some platforms or features need the dependency.
    pub is_optional: bool,
    /// True if the root of the workspace defines the dependency under this name.
    pub is_inherited: bool,
}

impl Requirement {
    pub(crate) fn new(name: &str, range: &str) -> Self {
        let name = crate::text::cut(name);
        let range =
            crate::text::cut(&kedge_artifact::credentials::without_credentials(range.trim()));

        Self { name, range, ..Self::default() }
    }

    /// Turns an exact version into the lowest allowed one.
    #[must_use]
    pub fn as_minimum(&self) -> Self {
        Self { range: format!(">={}", self.range.trim_start_matches(['>', '='])), ..self.clone() }
    }

    /// Returns false only if the version is certainly outside the range. Branches, tags and
    /// addresses cannot be compared.
    #[must_use]
    pub fn allows(&self, kind: PackageKind, version: &str) -> bool {
        declared::allows(kind.purl_type(), &self.range, version).unwrap_or(true)
    }
}

/// The facts that explain why a lock file may differ from a manifest.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resolution {
    /// Packages whose version the project forces, regardless of the ranges that ask for them.
    pub overridden: Vec<String>,
    /// True for a Python lock file that covers all platforms and all extras of the project.
    pub is_universal: bool,
    pub extras: LockedExtras,
    /// The members of a uv workspace. The extras of other local projects are not locked.
    pub members: Vec<String>,
}

/// The extras of its packages that a Python lock file includes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum LockedExtras {
    #[default]
    Unknown,
    Only(Vec<String>),
    AllExcept(Vec<String>),
}

impl LockedExtras {
    #[must_use]
    pub fn lacks(&self, extra: &String) -> bool {
        match self {
            Self::Unknown => false,
            Self::Only(locked) => !locked.contains(extra),
            Self::AllExcept(unlocked) => unlocked.contains(extra),
        }
    }
}

/// Returns the normalized form of a package with one extra: `requests[socks]`.
pub(crate) fn with_extra(name: &str, extra: &str) -> String {
    format!("{}[{}]", kedge_sbom::python_name(name), kedge_sbom::python_name(extra.trim()))
}
