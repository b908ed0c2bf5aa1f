//! Package fixtures for this crate's tests.

use crate::foreign::bare;
use kedge_artifact::package::{Package, PackageId, PackageKind};

/// Returns a package with only a kind, name and version.
pub(crate) fn package(kind: PackageKind, name: &str, version: &str) -> Package {
    let mut package = bare(kind, name.to_owned(), version.to_owned());
    package.id = PackageId::derive(kind, name, version, "", "");
    package
}
