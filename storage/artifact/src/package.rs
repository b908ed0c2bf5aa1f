//! An installed package, as a cataloger found it.

use crate::digest::Digest;
use crate::go::GoCode;
use crate::hash::Hash;
pub use crate::kind::{Family, PackageKind};
use crate::license::Licensing;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Bytes kept of one field of package metadata (name, version, license, maintainer).
pub const FIELD_BYTES_MAX: usize = 1024;

/// Licenses kept per package.
pub const LICENSES_MAX: usize = 64;

/// Locations kept per package. One npm module rarely has more than a few hundred.
pub const LOCATIONS_MAX: usize = 1000;

/// One installed package. There is one record per kind, name, version, architecture and owner;
/// `locations` lists every occurrence.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Package {
    /// Stable ID inside one SBOM; see [`PackageId::derive`].
    pub id: PackageId,
    /// The name that the ecosystem's advisories use: the binary package name for Debian,
    /// `@scope/name` for npm, `group:artifact` for Maven (only the artifact if the group is
    /// unknown), the full module path for Go, and the normalized project name for PyPI (PEP 503).
    pub name: String,
    /// The version from the package database, including any epoch.
    pub version: String,
    pub kind: PackageKind,
    /// Package URL (purl-spec), canonical form.
    pub purl: String,
    /// The ecosystem's own architecture name; `None` if it has none.
    pub architecture: Option<String>,
    /// The source package, if known.
    pub source: Option<SourcePackage>,
    /// License expressions or names as found, in order and deduplicated.
    pub licenses: Vec<String>,
    /// Absolute paths in the image, primary evidence first.
    pub locations: Vec<Location>,
    /// The OS package that owns the file in which this package was found.
    pub owned_by: Option<PackageId>,
    /// True if every occurrence marks the package as needed only for builds or tests. Installed
    /// packages count as runtime dependencies. False in documents from older releases.
    #[serde(default)]
    pub development: bool,
    /// Installed size in bytes, if recorded.
    pub size: Option<u64>,
    /// The author or maintainer, as found.
    pub origin: Option<String>,
    pub details: PackageDetails,
    /// The author, if an imported document names a supplier too.
    #[serde(default)]
    pub author: Option<String>,
    #[serde(default)]
    pub hashes: Vec<Hash>,
    #[serde(default)]
    pub licensing: Option<Box<Licensing>>,
}

/// Normalizes a Python project name (PEP 503): lowercase, with each run of `.`, `-` and `_`
/// replaced by one dash.
#[must_use]
pub fn python_name(name: &str) -> String {
    let mut out = String::with_capacity(name.len());
    for c in name.chars() {
        if !matches!(c, '.' | '-' | '_') {
            out.push(c.to_ascii_lowercase());
        } else if !out.ends_with('-') {
            out.push('-');
        }
    }
    out
}

/// A source package. Distribution advisories refer to packages by this name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SourcePackage {
    pub name: String,
    /// Source version; `None` when it equals the binary version.
    pub version: Option<String>,
}

/// A path and the layer that added it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Location {
    /// Absolute path inside the image. Members of archives are appended after `!`
    /// (`/app/a.war!WEB-INF/lib/b.jar`).
    pub path: String,
    /// Diff ID of the layer; `None` for a plain directory.
    pub layer: Option<Digest>,
}

impl Location {
    /// Returns true for a file that Syft lists in addition to a package's own metadata. Such a file
    /// is not another copy of the package.
    #[must_use]
    pub fn is_supporting(&self) -> bool {
        let Some((directory, name)) = self.path.rsplit_once('/') else { return false };
        let is_python = directory.ends_with(".dist-info") || directory.ends_with(".egg-info");
        (is_python && matches!(name, "RECORD" | "top_level.txt" | "direct_url.json"))
            || directory.ends_with("/var/lib/dpkg/info")
            || (name == "copyright" && directory.contains("/usr/share/doc/"))
    }
}

/// Identifies a package inside its SBOM and across SBOMs of the same content: 16 hex digits.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PackageId(pub String);

impl PackageId {
    /// Derives the ID from the package's identity, so the same content has the same ID on every
    /// machine.
    #[must_use]
    pub fn derive(kind: PackageKind, name: &str, version: &str, arch: &str, path: &str) -> Self {
        let text = format!("{}\0{name}\0{version}\0{arch}\0{path}", kind.as_str());
        Self(Digest::of(text.as_bytes()).hex()[..16].to_owned())
    }
}

impl fmt::Display for PackageId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Ecosystem-specific fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PackageDetails {
    #[default]
    None,
    Rpm {
        /// `Epoch` tag; `None` when the header has none (not the same as 0 for source packages).
        epoch: Option<u32>,
        /// `Modularitylabel` tag. `None` if the header cannot hold this tag, and empty if the
        /// package is not modular.
        module: Option<String>,
        vendor: String,
    },
    Go {
        /// The main module of the binary, not a dependency.
        main: bool,
        /// Toolchain, for example `go1.22.3`.
        toolchain: String,
        /// `h1:` sum from the build info; empty when absent.
        sum: String,
        /// The module's code in the binaries. Unknown in documents from older releases.
        #[serde(default)]
        code: GoCode,
    },
    Java {
        /// `groupId`. If `classes` is not empty, this group was inferred and is not certain.
        group: Option<String>,
        /// `artifactId`.
        artifact: String,
        /// `Implementation-Version` of the manifest; empty when absent.
        implementation_version: String,
        /// `Specification-Version` of the manifest; empty when absent.
        specification_version: String,
        /// Hex sha1 of the archive: the key of Maven's own index; empty when not computed.
        sha1: String,
        /// The Java package that contains most of the classes, such as `com.google.gson`. Set only
        /// if the group is unknown or inferred. If no such Java package is known, this is the
        /// inferred group. Empty if the group is certain, and in documents from older releases.
        #[serde(default)]
        classes: String,
    },
    Python {
        /// Importable top-level names (`top_level.txt`), or empty.
        top_level: Vec<String>,
    },
    Npm {
        /// `homepage` or repository URL; empty when absent.
        homepage: String,
    },
    /// A binary that was identified by its content.
    Program {
        /// The detection method: `classifier:<name>`, `elf-note`, `jvm-release`, `jvm-launcher`,
        /// `kernel-image` or `kernel-module`.
        evidence: String,
        /// CPE 2.3 names with the version filled in; may be empty.
        cpes: Vec<String>,
    },
}
