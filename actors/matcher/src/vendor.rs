//! OS packages from a vendor's own repository, such as nginx.org or Remi.
//!
//! The distribution's advisories describe the distribution's builds, which have different versions
//! and patches. A package counts as a vendor's build only if there is clear evidence, because a
//! wrong classification would hide the findings from the distribution's advisories.

use kedge_artifact::package::{Package, PackageDetails, PackageKind};
use kedge_artifact::sbom::Sbom;

/// Parts of the maintainer field of vendors' packages, in lower case. Whole domains would also match employees
/// who maintain packages in Debian.
const MAINTAINERS: [&str; 13] = [
    "nginx packaging",
    "nginx-packaging@",
    "support@docker.com",
    "cudatools@nvidia.com",
    "developers@lists.mariadb.org",
    "mysql-build@oss.oracle.com",
    "packaging@mongodb.com",
    "dev@couchdb.apache.org",
    "info@elastic.co",
    "contact@grafana.com",
    "support@gitlab.com",
    "support@influxdb.com",
    "@nodesource.com",
];

/// Parts of versions that only vendors use, even when a Debian team is the maintainer.
const VERSION_MARKS: [&str; 6] = ["pgdg", ".remi", ".ngx", "nodesource", "deb.sury.org", "+0~20"];

/// Vendors put the codename into the version (`1.27.0-2~bookworm`). Debian has used numbers instead
/// since jessie (`+deb12u1`, `~bpo12+1`). Ubuntu packages that do contain a codename have an Ubuntu
/// maintainer.
const CODENAMES: [&str; 11] = [
    "stretch", "buster", "bullseye", "bookworm", "trixie", "forky", "bionic", "focal", "jammy",
    "noble", "resolute",
];

/// Parts of the RPM `Vendor` tag of distributions, in lower case.
const RPM_DISTRIBUTORS: [&str; 15] = [
    "almalinux",
    "amazon",
    "broadcom",
    "centos",
    "ciq",
    "cloudlinux",
    "fedora",
    "microsoft",
    "oracle america",
    "red hat",
    "resf",
    "rocky",
    "scientific",
    "suse",
    "vmware",
];

/// Returns true if an SBOM may have OS packages that are matched against NVD and not against its distribution.
#[must_use]
pub fn has_vendor_builds(sbom: &Sbom) -> bool {
    sbom.packages.iter().any(|package| is_vendor_build(package, false))
}

/// Returns true if a vendor built the package. For a derivative distribution (`is_derivative`), an
/// unknown `Vendor` tag may be the distribution's own.
pub(crate) fn is_vendor_build(package: &Package, is_derivative: bool) -> bool {
    if !matches!(package.kind, PackageKind::Deb | PackageKind::Rpm | PackageKind::Apk) {
        return false;
    }
    let has = |text: &str, parts: &[&str]| parts.iter().any(|part| text.contains(part));
    let version = package.version.to_ascii_lowercase();
    let maintainer = package.origin.as_deref().unwrap_or_default().to_ascii_lowercase();
    if has(&maintainer, &MAINTAINERS) || has_vendor_mark(&version) {
        return true;
    }
    if let PackageDetails::Rpm { vendor, .. } = &package.details {
        let is_known = vendor.is_empty() || has(&vendor.to_ascii_lowercase(), &RPM_DISTRIBUTORS);
        return !is_known && !is_derivative;
    }
    let mut words = version.split(|c: char| !c.is_ascii_alphabetic());
    package.kind == PackageKind::Deb
        && words.any(|word| CODENAMES.contains(&word))
        && !has(&maintainer, &["debian", "ubuntu", "canonical"])
}

/// Checks only the revision, because the upstream version of a snapshot may contain anything.
fn has_vendor_mark(version: &str) -> bool {
    let revision = version.rsplit_once('-').map_or("", |(_, revision)| revision);
    VERSION_MARKS.iter().any(|mark| revision.contains(mark))
}
