//! Remarks about data that affects findings but that many foreign documents omit.

use crate::Format;
use kedge_artifact::package::{Family, Package, PackageDetails};
use kedge_artifact::problem::Problem;

/// The code of the remark that the module streams of RPM packages are unknown.
pub const MODULE_NOT_STATED: &str = "module_not_stated";
/// The code of the remark that package ownership is unknown.
pub const OWNER_NOT_STATED: &str = "owner_not_stated";

/// Returns an empty module label if the version shows that the RPM package is not in a module.
/// Advisories for Red Hat and its derivatives apply to one module stream, and the build system puts
/// `module+el8.6.0` or `module_el8.6.0` in the release of every modular package.
pub(super) fn outside_of_modules(version: &str) -> Option<String> {
    let (_, release) = version.rsplit_once('-')?;
    let is_modular = ["module+", "module_"].iter().any(|mark| release.contains(mark));
    (!is_modular).then(String::new)
}

/// Returns true if documents of this format and tool record package ownership.
pub(super) fn has_owners(format: Format, tool: &str) -> bool {
    match format {
        Format::Native | Format::Syft => true,
        Format::SpdxJson | Format::SpdxTagValue => tool == "syft",
        Format::CycloneDxJson(_) | Format::CycloneDxXml(_) | Format::Spdx3 => false,
    }
}

/// Returns the remarks for a document's packages. `has_owners` is whether the document records
/// ownership.
pub(super) fn notes(packages: &[Package], has_owners: bool) -> impl Iterator<Item = Problem> {
    module(packages).into_iter().chain(owner(packages).filter(|_| !has_owners))
}

/// A package with an unknown stream is matched against the advisories of every stream.
fn module(packages: &[Package]) -> Option<Problem> {
    let is_unknown = |package: &&Package| {
        matches!(package.details, PackageDetails::Rpm { module: None, .. })
            && package.version.contains('-')
    };
    let count = packages.iter().filter(is_unknown).count();
    (count > 0).then(|| {
        let message = format!(
            "RPM packages without a module stream in the SBOM: {count}; their findings may come \
             from advisories for other streams"
        );
        Problem::info(MODULE_NOT_STATED, "", message)
    })
}

/// Distributions patch language packages without changing their versions, so ownership affects
/// findings.
fn owner(packages: &[Package]) -> Option<Problem> {
    let has_os = packages.iter().any(|package| package.kind.is_os());
    let has_language = packages.iter().any(|package| package.kind.family() == Family::Language);
    let has_owner = packages.iter().any(|package| package.owned_by.is_some());
    (has_os && has_language && !has_owner).then(|| {
        let message = "the SBOM does not record which language packages were installed by OS packages, so \
             findings may include vulnerabilities that the distribution has fixed";
        Problem::info(OWNER_NOT_STATED, "", message)
    })
}
