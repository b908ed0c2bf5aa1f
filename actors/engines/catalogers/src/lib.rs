//! Catalogers: parsers that each find one kind of package metadata in the files of an image or
//! directory.
//!
//! `kedge-layers` walks each layer and uses a [`Selection`] of [`CATALOGERS`] to decide which files
//! to *capture*, that is, to read into memory. A cataloger parses one captured file and returns
//! packages, dependencies and *problems*. A problem is either a *gap* (something was not checked)
//! or a *remark*. The catalogers in [`GROUPS`] parse related files together, and [`binary`] scans
//! executables as a stream.
//!
//! The *squash* in `kedge-layers` then merges the results of all files and layers, applies
//! whiteouts and file ownership, and uses [`evidence`] to report files that no cataloger covered.
//!
//! This crate is an engine: it does no I/O, reads no clock, starts no threads and does not log. All
//! input is untrusted. Shared limits are in [`limits`].

mod alpm;
mod apk;
mod apple;
pub mod binary;
mod bitnami;
mod blank;
mod brew;
mod cargo_lock;
pub mod chisel;
mod cocoapods;
mod conan;
mod conan_lock;
mod conda;
mod conda_environment;
mod content_sets;
mod cpan;
mod cpan_snapshot;
mod cpe;
#[cfg(test)]
mod damaged;
mod dart;
mod debian_copyright;
pub mod declaration;
pub mod development;
pub mod distro;
mod dotnet;
mod dpkg;
pub mod evidence;
mod fingerprint;
mod gem;
mod gemfile;
mod gguf;
mod github_actions;
mod go_mod;
mod go_sum;
pub mod graph;
mod haskell;
mod hex;
pub mod java;
mod julia;
mod julia_manifest;
pub mod jvm;
mod kernel;
mod license_files;
pub mod limits;
mod listing;
mod lua;
mod manifest;
mod marks;
pub mod nix;
mod node;
mod octets;
mod opam;
mod opam_lock;
mod opkg;
mod otp;
mod package_files;
mod php;
mod places;
mod portage;
mod python;
mod r;
mod rpm;
mod safetensors;
pub mod sbom_file;
mod selection;
mod sieve;
pub mod snap;
mod sqlite;
pub mod stated;
mod swift;
mod swipl;
mod terms;
mod terraform;
mod text;
mod vcpkg;
mod vcpkg_manifest;
pub mod windows;
mod wordpress;
pub mod workspace;
pub mod yaml;

pub use fingerprint::SETTINGS_FILES;
pub use java::skim::{Contents, Skim};
pub use marks::may_be_metadata;
pub use package_files::is_package_file;
pub use places::has_credentials;
pub use selection::{BINARY, BINARY_ABOUT, Choice, Selection, SelectionError};

use crate::declaration::Declaration;
use crate::development::Purpose;
use crate::limits::{NEED_BYTES_MAX, NEEDS_MAX, OWNED_FILE_BYTES, PATH_BYTES_MAX};
use kedge_artifact::distro::Distro;
use kedge_artifact::license::{LicenseTexts, Licensing};
use kedge_artifact::package::{Package, PackageKind, SourcePackage};
use kedge_artifact::problem::Problem;
use kedge_artifact::project::Fingerprint;
use serde::{Deserialize, Serialize};

/// A file read from a layer.
#[derive(Debug, Clone, Copy)]
pub struct CatalogerInput<'a> {
    /// Normalized path without a leading slash (`var/lib/dpkg/status`).
    pub path: &'a str,
    /// The whole content, or only the first bytes for [`Want::Head`].
    pub bytes: &'a [u8],
}

/// The result of cataloging one file.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct CatalogResult {
    /// The squash fills in `id`, `locations` and `owned_by`. A cataloger may put the paths of
    /// archive members into `locations` (path `a.war!b.jar`, layer `None`); empty `locations` means
    /// the captured file itself.
    pub packages: Vec<Package>,
    /// File lists of packages, for ownership.
    pub owned: Vec<OwnedFiles>,
    /// The distribution, if the file is os-release or a similar release file.
    pub distro: Option<Distro>,
    /// Licenses of OS packages that are recorded outside the package database.
    pub licenses: Vec<OwnedLicenses>,
    pub problems: Vec<Problem>,
    /// Dependencies of `packages`. The squash resolves the names to packages.
    pub needs: Vec<Need>,
    /// Alternative names that satisfy a dependency (`Provides` in dpkg, `p:` in apk).
    pub provides: Vec<ProvidedName>,
    /// Nesting among `packages`, such as a JAR inside a JAR.
    pub holds: Vec<Containment>,
    /// Packages that the file lists without a version. If all of them are installed,
    /// `version_not_exact` is not reported as a gap.
    pub unversioned: Vec<UnversionedPackage>,
    /// Declared dependencies. They are used only if no other file, such as a lock file, covers this
    /// file; see [`evidence`].
    pub declaration: Option<Box<Declaration>>,
    /// Data for the graph of a project.
    pub purpose: Option<Box<Purpose>>,
    /// Set for a manifest, and for a file that is an input of manifests.
    pub fingerprint: Option<Box<Fingerprint>>,
    /// True for an ELF program, as opposed to a shared library or a script.
    pub is_executable: bool,
    /// Set for a license file. The squash finds its package.
    pub licensing: Option<Box<Licensing>>,
    /// The texts that `licensing` and the packages refer to.
    pub license_texts: LicenseTexts,
    /// Set for a `go.sum`. The squash finds the packages.
    pub module_sums: Vec<ModuleSum>,
    /// Set for a wheel's SBOM: the RPMs that its libraries were copied from. The squash finds the libraries.
    pub copied_from: Vec<SourcePackage>,
    /// Set for a wheel's `RECORD`: the paths and sizes of its largest files.
    pub recorded_sizes: Vec<(String, u64)>,
}

pub use go_sum::ModuleSum;
pub use python::auditwheel::ENDING as WHEEL_SBOM_ENDING;
pub use python::handwritten::REQUIREMENTS_INCOMPLETE;

/// Problem code for a file that lists packages without a version.
pub const VERSION_NOT_EXACT: &str = "version_not_exact";

/// Remark code for a manifest whose build may resolve other versions than its lock file has.
pub const LOCK_NOT_ENFORCED: &str = "lock_file_not_enforced";

/// Remark code that replaces [`VERSION_NOT_EXACT`] if all packages without a version are
/// development dependencies.
pub const DEVELOPMENT_VERSION_NOT_EXACT: &str = "development_version_not_exact";

/// Remark code that replaces any other gap that affects only development dependencies.
pub const DEVELOPMENT_NOT_READ: &str = "development_not_read";

/// A package that a file lists without a version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnversionedPackage {
    pub kind: PackageKind,
    /// The name as written in the file.
    pub name: String,
    /// The allowed versions, in the ecosystem's syntax. Empty allows every version.
    pub range: String,
}

impl UnversionedPackage {
    /// Returns false only if the version is certainly outside the range.
    #[must_use]
    pub fn allows(&self, version: &str) -> bool {
        kedge_version::declared::allows(self.kind.purl_type(), &self.range, version).unwrap_or(true)
    }
}

/// A package nested in another package of the same file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Containment {
    /// Index of the outer package in [`CatalogResult::packages`].
    pub outer: u32,
    /// Index of the inner package in [`CatalogResult::packages`].
    pub inner: u32,
}

/// One file's remaining budget of dependencies ([`NEEDS_MAX`](crate::limits::NEEDS_MAX)) and name
/// bytes.
struct DependencyBudget {
    needs: usize,
    bytes: usize,
}

impl DependencyBudget {
    fn new() -> Self {
        Self { needs: NEEDS_MAX, bytes: NEED_BYTES_MAX }
    }

    /// Reserves one dependency or provided name of `bytes` bytes. Returns false if the budget is
    /// exhausted.
    fn take(&mut self, bytes: usize) -> bool {
        match (self.needs.checked_sub(1), self.bytes.checked_sub(bytes)) {
            (Some(needs), Some(bytes)) => {
                (self.needs, self.bytes) = (needs, bytes);
                true
            }
            _ => {
                self.needs = 0;
                false
            }
        }
    }

    /// Returns a remark if the budget is exhausted.
    fn problem(&self, path: &str) -> Option<Problem> {
        (self.needs == 0).then(|| {
            let what =
                "all packages are listed, but the dependency graph is incomplete (limit: 300000 \
                 dependencies or 16 MiB of names)";
            Problem::info("needs_cut", format!("/{path}"), what)
        })
    }
}

/// A dependency of a package. The required package may be listed in another file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Need {
    /// Index into [`CatalogResult::packages`].
    pub from: u32,
    /// Ecosystem of the required package.
    pub kind: PackageKind,
    /// Alternatives (`a | b` in dpkg). Each is a [`Package::name`] or a provided name.
    pub any_of: Vec<String>,
    /// Exact version if the file pins one, as lock files do. Empty matches any version.
    pub version: String,
}

/// An alternative name of a package.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProvidedName {
    /// Index into [`CatalogResult::packages`].
    pub package: u32,
    pub name: String,
}

/// Licenses of an OS package from outside the package database (Debian's `copyright` files).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnedLicenses {
    pub kind: PackageKind,
    pub name: String,
    /// License names in order of appearance, without duplicates.
    pub licenses: Vec<String>,
}

/// The files that one package owns.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnedFiles {
    pub kind: PackageKind,
    pub name: String,
    /// Architecture of the owner; empty if unknown.
    pub architecture: String,
    /// Paths without a leading slash.
    pub files: Vec<String>,
}

/// Appends a path to `files` and charges it to `left`, the budget of one database, which starts at
/// [`OWNED_BYTES_MAX`](crate::limits::OWNED_BYTES_MAX). Returns false if the budget is exhausted.
fn own(files: &mut Vec<String>, directory: &str, name: &str, left: &mut usize) -> bool {
    let bytes = directory.len() + 1 + name.len();
    match left.checked_sub(bytes + OWNED_FILE_BYTES) {
        Some(rest) if bytes <= PATH_BYTES_MAX => *left = rest,
        // Skip an overlong path, but continue the list.
        Some(_) => return true,
        None => return false,
    }
    let slash = if directory.is_empty() { "" } else { "/" };
    files.push([directory, slash, name].concat());
    true
}

/// Returns the remark for when [`own`] exhausts its budget.
fn file_lists_truncated(path: &str) -> Problem {
    let what = "file lists exceed 64 MiB; the remaining files are omitted";
    Problem::info("file_list_cut", format!("/{path}"), what)
}

/// How much of a file a cataloger needs, decided from the tar header alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Want {
    No,
    /// The whole content. A file larger than `bytes_max` is skipped and reported as a problem.
    Whole {
        bytes_max: u64,
    },
    /// An archive of any size, reduced while it streams. The cataloger receives an archive with
    /// every member, but only the members selected by `contents` keep their data.
    Skimmed {
        contents: Contents,
    },
    /// Only the first bytes, for formats with a header followed by gigabytes of data (model
    /// weights). A shorter file is passed whole.
    Head {
        bytes: u64,
    },
}

/// The targets for which a cataloger is enabled by default.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Reads {
    /// Installed packages: enabled for images and directories.
    Installed,
    /// Declared or locked packages (`Cargo.lock`, `go.mod`): enabled for directories only, because
    /// in an image such files often list packages that are not installed.
    Declared,
    /// Disabled unless selected explicitly.
    OnRequest,
}

/// An entry of [`CATALOGERS`].
pub struct Cataloger {
    /// Stable name, such as `dpkg`.
    pub name: &'static str,
    /// One-line description for users: the kind of package and the files it is read from.
    pub about: &'static str,
    pub reads: Reads,
    /// Incremented when the output for the same input changes. Part of every cache key.
    pub version: u32,
    /// Path suffixes, ignoring ASCII case. `wants` is called only if the last four bytes of a path
    /// match one of the suffixes. If the list is empty, `wants` is called for every file.
    pub endings: &'static [&'static str],
    /// Returns how much of a file to capture.
    pub wants: fn(path: &str, mode: u32, size: u64) -> Want,
    pub catalog: fn(file: CatalogerInput<'_>) -> CatalogResult,
}

impl Cataloger {
    /// Catalogs a file. Users save declarations themselves, so these may have any text encoding.
    #[must_use]
    pub fn read(&self, path: &str, bytes: &[u8]) -> CatalogResult {
        let text = match self.reads {
            Reads::Declared => kedge_artifact::encoding::to_utf8(bytes).ok(),
            Reads::Installed | Reads::OnRequest => None,
        };
        (self.catalog)(CatalogerInput { path, bytes: text.as_deref().unwrap_or(bytes) })
    }

    /// Catalogs a reduced archive. Its hash is not that of the file.
    #[must_use]
    pub fn read_skimmed(&self, path: &str, skim: Skim) -> CatalogResult {
        let (bytes, problems) = skim.finish(&format!("/{path}"));
        let mut found = self.read(path, &bytes);

        found.problems.extend(problems);
        found.packages.iter_mut().for_each(|package| package.hashes.clear());
        found
    }
}

/// All file catalogers. A file goes to the first cataloger that accepts it. Executables that no
/// cataloger accepts go to [`binary`].
pub const CATALOGERS: &[Cataloger] = &[
    dpkg::CATALOGER,
    apk::CATALOGER,
    chisel::CATALOGER,
    distro::CATALOGER,
    python::CATALOGER,
    python::direct_url::CATALOGER,
    python::egg::CATALOGER,
    python::lock::CATALOGER,
    python::pipfile::CATALOGER,
    python::vendored::CATALOGER,
    python::requirements::CATALOGER,
    python::setup::CATALOGER,
    node::CATALOGER,
    node::npm::CATALOGER,
    node::yarn::CATALOGER,
    node::pnp::CATALOGER,
    node::pnpm::CATALOGER,
    node::bun::CATALOGER,
    node::deno::CATALOGER,
    gem::CATALOGER,
    rpm::CATALOGER,
    java::CATALOGER,
    java::gradle::CATALOGER,
    java::pom::CATALOGER,
    java::sbt::CATALOGER,
    go_mod::CATALOGER,
    cargo_lock::CATALOGER,
    gemfile::CATALOGER,
    php::composer_installed::CATALOGER,
    php::composer_lock::CATALOGER,
    php::drupal::CATALOGER,
    php::pear::CATALOGER,
    dotnet::deps::CATALOGER,
    dotnet::nuget_lock::CATALOGER,
    dotnet::config::CATALOGER,
    dotnet::props::CATALOGER,
    dotnet::assets::CATALOGER,
    opkg::CATALOGER,
    package_files::CATALOGER,
    alpm::CATALOGER,
    portage::CATALOGER,
    nix::CATALOGER,
    snap::CATALOGER,
    brew::CATALOGER,
    conda::CATALOGER,
    conda_environment::CATALOGER,
    apple::CATALOGER,
    kernel::CATALOGER,
    jvm::CATALOGER,
    bitnami::CATALOGER,
    wordpress::CATALOGER,
    hex::CATALOGER,
    otp::CATALOGER,
    dart::CATALOGER,
    swift::CATALOGER,
    cocoapods::CATALOGER,
    haskell::CATALOGER,
    lua::CATALOGER,
    r::CATALOGER,
    conan::CATALOGER,
    conan_lock::CATALOGER,
    vcpkg::CATALOGER,
    vcpkg_manifest::CATALOGER,
    julia::CATALOGER,
    julia_manifest::CATALOGER,
    opam::CATALOGER,
    opam_lock::CATALOGER,
    cpan::CATALOGER,
    cpan_snapshot::CATALOGER,
    swipl::CATALOGER,
    terraform::CATALOGER,
    manifest::CATALOGER,
    github_actions::CATALOGER,
    gguf::CATALOGER,
    safetensors::CATALOGER,
    sbom_file::CATALOGER,
    go_sum::CATALOGER,
    license_files::CATALOGER,
];

/// Catalogs several files together. Only local scans have a Maven repository.
pub type CatalogAll = fn(
    files: &[CatalogerInput<'_>],
    maven: Option<&dyn java::pom::LocalRepository>,
) -> Vec<CatalogResult>;

/// A cataloger whose files depend on each other, so all its files in a layer are parsed together.
pub struct Group {
    /// Name of the cataloger.
    pub name: &'static str,
    pub catalog_all: CatalogAll,
    /// Returns the paths of other files, of any name, that a file refers to. `DIRECTORY/**ENDING`
    /// stands for all files with that ending below a directory.
    pub includes: fn(file: CatalogerInput<'_>) -> Vec<String>,
}

pub const GROUPS: [Group; 6] = [
    Group {
        name: java::pom::CATALOGER.name,
        catalog_all: java::pom::catalog_all,
        includes: java::pom::includes,
    },
    Group {
        name: dotnet::props::CATALOGER.name,
        catalog_all: |files, _| dotnet::props::catalog_all(files),
        includes: fingerprint::msbuild::includes,
    },
    Group {
        name: manifest::CATALOGER.name,
        catalog_all: |files, _| manifest::catalog_all(files),
        includes: manifest::includes,
    },
    Group {
        name: python::setup::CATALOGER.name,
        catalog_all: |files, _| python::setup::catalog_all(files),
        includes: fingerprint::python::includes,
    },
    Group {
        name: python::requirements::CATALOGER.name,
        catalog_all: |files, _| python::includes::catalog_all(files),
        includes: python::includes::includes,
    },
    Group {
        name: go_mod::CATALOGER.name,
        catalog_all: |files, _| go_mod::catalog_all(files),
        includes: |_| Vec::new(),
    },
];

/// The reader selected for a file.
#[derive(Clone, Copy)]
pub enum SelectedReader {
    /// A cataloger that needs the whole content.
    Whole { cataloger: &'static Cataloger, bytes_max: u64 },
    /// A cataloger that receives a reduced copy of an archive; see [`Want::Skimmed`].
    Skimmed { cataloger: &'static Cataloger, contents: Contents },
    /// A cataloger that needs only the first bytes; see [`Want::Head`].
    Head { cataloger: &'static Cataloger, bytes: u64 },
    /// The streaming binary scanner.
    Binary,
}

/// Returns the [`Selection::version`] of the default selection for images.
#[must_use]
pub fn version() -> String {
    Selection::installed().version()
}

/// Incremented when a change to layer reading or to the squash changes the output.
pub const FACTS_VERSION: u32 = 19;
