//! OS packages from a vendor's own repository, such as nginx.org or Remi.
//!
//! The distribution's advisories describe the distribution's builds, which have different versions
//! and patches. A package counts as a vendor's build only if there is clear evidence, because a
//! wrong classification would hide the findings from the distribution's advisories.

use kedge_artifact::package::{Package, PackageDetails, PackageKind};
use kedge_artifact::sbom::Sbom;

use crate::hardened::is_built_by_docker;
use crate::matchers::os::source_name;

/// Endings of words that name a team or a role in the maintainer field.
const ROLES: [&str; 14] = [
    "build",
    "contact",
    "dev",
    "developers",
    "engineering",
    "help",
    "info",
    "maintainers",
    "packages",
    "packaging",
    "release",
    "support",
    "team",
    "tools",
];

/// Mail domains of the distributions that use deb and APK packages.
const DOMAINS: [&str; 8] = [
    "alpinelinux.org",
    "canonical.com",
    "chainguard.dev",
    "debian.net",
    "debian.org",
    "launchpad.net",
    "ubuntu.com",
    "wolfi.dev",
];

/// Names that only the distributions' own teams have.
const DISTRIBUTORS: [&str; 3] = ["canonical", "debian", "ubuntu"];

/// Parts of versions that only the distributions use.
const DISTRIBUTION_MARKS: [&str; 2] = ["~bpo", "+dfsg"];

/// Shorter names occur in addresses by chance.
const PROJECT_BYTES_MIN: usize = 4;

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
    if !matches!(package.kind, PackageKind::Deb | PackageKind::Rpm | PackageKind::Apk)
        || is_built_by_docker(package)
    {
        return false;
    }
    let version = package.version.to_ascii_lowercase();
    let maintainer = maintainer(package);
    if has_vendor_mark(&version) || is_packaged_by_its_project(package, &maintainer) {
        return true;
    }
    if let PackageDetails::Rpm { vendor, .. } = &package.details {
        let is_known = vendor.is_empty() || has(&vendor.to_ascii_lowercase(), &RPM_DISTRIBUTORS);
        // Some of Amazon's packages name only the build system.
        let is_amazons = vendor == "Koji" && version.contains(".amzn");
        return !is_known && !is_amazons && !is_derivative;
    }
    let mut words = version.split(|c: char| !c.is_ascii_alphabetic());
    package.kind == PackageKind::Deb
        && words.any(|word| CODENAMES.contains(&word))
        && !has(&maintainer, &DISTRIBUTORS)
}

/// Returns true if the package names a builder that may not be the distribution. Individuals
/// maintain packages in Debian and Alpine, so this alone does not show a vendor's build.
pub(crate) fn has_other_builder(package: &Package) -> bool {
    let maintainer = maintainer(package);
    matches!(package.kind, PackageKind::Deb | PackageKind::Apk)
        && !maintainer.is_empty()
        && !has(&maintainer, &DOMAINS)
        && !has(&package.version, &DISTRIBUTION_MARKS)
        && !is_stable_update(&package.version)
}

/// Returns true if an OS package has a maintainer or a vendor. Some SBOM formats record neither.
pub(crate) fn names_builder(package: &Package) -> bool {
    let has_vendor =
        matches!(&package.details, PackageDetails::Rpm { vendor, .. } if !vendor.is_empty());
    has_vendor || !maintainer(package).is_empty()
}

/// Returns true for a version that Debian's release or security team assigned: `1.0-1+deb12u2`.
fn is_stable_update(version: &str) -> bool {
    let mut after_marks = version.split("deb").skip(1);
    after_marks.any(|rest| {
        rest.starts_with(char::is_numeric)
            && rest.trim_start_matches(char::is_numeric).starts_with('u')
    })
}

/// Returns true if the maintainer is a team of the packaged project, such as `NGINX Packaging` for
/// `nginx`, and not of the distribution.
fn is_packaged_by_its_project(package: &Package, maintainer: &str) -> bool {
    let mut name = source_name(package).split(|c: char| !c.is_ascii_alphabetic());
    let project = name.next().unwrap_or_default();

    // A host such as `lists.example.dev` does not name a role.
    let without_host = maintainer.split('@').next().unwrap_or_default();
    let mut words = without_host.split(|c: char| !c.is_ascii_alphabetic());

    has_other_builder(package)
        && !has(maintainer, &DISTRIBUTORS)
        && project.len() >= PROJECT_BYTES_MIN
        && maintainer.contains(project)
        && words.any(|word| ROLES.iter().any(|role| word.ends_with(role)))
}

fn maintainer(package: &Package) -> String {
    package.origin.as_deref().unwrap_or_default().to_ascii_lowercase()
}

fn has(text: &str, parts: &[&str]) -> bool {
    parts.iter().any(|part| text.contains(part))
}

/// Checks only the revision, because the upstream version of a snapshot may contain anything.
fn has_vendor_mark(version: &str) -> bool {
    let revision = version.rsplit_once('-').map_or("", |(_, revision)| revision);
    VERSION_MARKS.iter().any(|mark| revision.contains(mark))
}
