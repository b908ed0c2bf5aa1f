//! A package for unit tests.

use kedge_artifact::package::{Package, PackageDetails, PackageId, PackageKind};

pub(crate) fn package(kind: PackageKind, name: &str, version: &str) -> Package {
    Package {
        id: PackageId(name.to_owned()),
        name: name.to_owned(),
        version: version.to_owned(),
        kind,
        purl: String::new(),
        architecture: None,
        source: None,
        licenses: Vec::new(),
        locations: Vec::new(),
        owned_by: None,
        development: false,
        size: None,
        origin: None,
        details: PackageDetails::None,
    }
}
