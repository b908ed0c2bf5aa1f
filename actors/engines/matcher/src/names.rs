//! The names under which advisories may list a package, independent of the available data.

use std::collections::BTreeSet;

use kedge_artifact::package::{Package, PackageDetails};
use kedge_version::{VersionError, constraint};

use crate::cpe;
use crate::matchers::cpe::composer_name;
use crate::matchers::kinds::{self, Data, Naming};
use crate::matchers::{conda, go, java, os};

/// Returns every name by which the package may be looked up: its original and normalized names, its
/// source name, its Maven artifact ID, and the products of its CPEs. An index on these names finds
/// every package that an advisory may affect; matching then determines whether it does.
#[must_use]
pub fn names(package: &Package) -> BTreeSet<String> {
    let kind = kinds::of(package.kind);
    let naming = match kind.data {
        Data::Cpe(naming) | Data::EcosystemOrCpe(_, naming) => Some(naming),
        // NVD is consulted after the distribution's end of life.
        Data::Distro => Some(Naming::Upstream),
        Data::Ecosystem(_) | Data::Nowhere => None,
    };
    let products = naming.map(|naming| cpe::names(package, naming)).unwrap_or_default();
    let product = |name: cpe::Name| name.product.rsplit(':').next().map(str::to_owned);
    let mut names: BTreeSet<String> = products.into_iter().filter_map(product).collect();
    names.insert(package.name.clone());
    names.insert(kind.normalize(&package.name).into_owned());
    names.insert(os::source_name(package).to_owned());
    names.extend(java::products(package).into_iter().filter_map(product));
    names.extend(conda::pypi_name(package).map(String::from));
    names.extend(composer_name(package).map(String::from));
    if let PackageDetails::Java { .. } = &package.details {
        let coordinates = java::coordinates(package);
        names.extend(coordinates.split_once(':').map(|(_, artifact)| artifact.to_owned()));
        names.insert(coordinates.into_owned());
        names.extend(java::other_readings(package));
        names.extend(java::distribution(package).map(str::to_owned));
    }
    if let PackageDetails::Go { main: true, .. } = &package.details {
        names.insert(go::STDLIB.to_owned());
    }
    names
}

/// Returns true if the package's version is in a range such as `<2.17.1` or `>=1, <2`. A version
/// that cannot be compared is in every range, so that a search for old versions does not miss it.
///
/// # Errors
/// Fails if the range is invalid for the package's version scheme.
pub fn is_in_range(package: &Package, range: &str) -> Result<bool, VersionError> {
    let scheme = kinds::scheme_of(package.kind);
    if scheme.validate(&package.version).is_err() {
        return Ok(true);
    }
    constraint::satisfies(scheme, &package.version, range)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::blank::package;
    use kedge_artifact::package::{PackageKind, SourcePackage};

    fn has(package: &Package, expected: &[&str]) {
        let names = names(package);
        for name in expected {
            assert!(names.contains(*name), "{name} is not in {names:?}");
        }
    }

    #[test]
    fn a_package_is_known_by_every_name_that_advisories_use() {
        let mut deb = package(PackageKind::Deb, "libcurl4", "7.88.1-10");
        deb.source = Some(SourcePackage { name: "curl".into(), version: None });
        has(&deb, &["libcurl4", "curl", "libcurl"]);
        has(&package(PackageKind::Python, "Zope.Interface", "1"), &["zope-interface"]);
        let mut java = package(PackageKind::Java, "log4j-core", "2.14.1");
        java.details = PackageDetails::Java {
            group: Some("org.apache.logging.log4j".into()),
            artifact: "log4j-core".into(),
            implementation_version: String::new(),
            specification_version: String::new(),
            sha1: String::new(),
            classes: String::new(),
        };
        has(&java, &["log4j-core", "org.apache.logging.log4j:log4j-core"]);
        let mut go = package(PackageKind::Go, "example.org/app", "v1.0.0");
        go.details = PackageDetails::Go {
            main: true,
            toolchain: "go1.20".into(),
            sum: String::new(),
            code: kedge_artifact::go::GoCode::default(),
        };
        has(&go, &["stdlib"]);
    }

    #[test]
    fn versions_are_compared_by_the_order_of_their_kind() {
        let is_in = |kind, version: &str, range: &str| {
            is_in_range(&package(kind, "a", version), range).map_err(|error| error.to_string())
        };
        assert_eq!(is_in(PackageKind::Npm, "2.9.0", "<2.17.1"), Ok(true));
        assert_eq!(is_in(PackageKind::Npm, "2.17.1", "<2.17.1"), Ok(false));
        assert_eq!(is_in(PackageKind::Deb, "1:1.0-1", "<2.0"), Ok(false), "an epoch counts");
        assert_eq!(is_in(PackageKind::Npm, "no version", "<2.17.1"), Ok(true));
        assert!(is_in(PackageKind::Npm, "1.0.0", "<").is_err());
    }
}
