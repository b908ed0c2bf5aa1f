//! Identifies Windows from `os.version` in an image's configuration (OCI image-spec, `config.md`).

use crate::{blank, cpe};
use kedge_artifact::package::{Package, PackageDetails, PackageKind};
use kedge_products::catalog;

/// Returns `None` unless the version has a revision and the build of a cataloged release.
#[must_use]
pub fn package(os_version: &str) -> Option<Package> {
    let product = catalog().products().iter().find(|product| {
        product.windows_release.as_ref().is_some_and(|it| it.revision(os_version).is_some())
    })?;
    let (vendor, name) = product.main_cpe()?.split_once(':')?;

    let mut package = blank::with_purl(PackageKind::Binary, &product.name, os_version, &[])?;
    let cpes = vec![cpe::name('o', vendor, name, os_version, "")];
    package.details = PackageDetails::Program { evidence: "os-version".to_owned(), cpes };
    Some(package)
}
