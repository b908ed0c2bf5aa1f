//! Reports why the findings for Windows may be incomplete. Windows is matched like any other product.

use kedge_artifact::advisory::AdvisorySource;
use kedge_artifact::package::{Package, PackageDetails};
use kedge_artifact::problem::Problem;
use kedge_artifact::sbom::Sbom;
use kedge_artifact::time::Timestamp;
use kedge_products::{WindowsRelease, catalog};

use crate::matchers::CPE;
use crate::matchers::kinds::Naming;
use crate::{cpe, support};

const OS_NOT_SUPPORTED: &str = "os_not_supported";

/// The product's name at endoflife.date.
const PRODUCT: &str = "windows-server";

/// Returns true if the package is the Windows operating system.
#[must_use]
pub fn is_windows(package: &Package) -> bool {
    release_of(package).is_some()
}

fn release_of(package: &Package) -> Option<(&'static WindowsRelease, cpe::Name)> {
    let PackageDetails::Program { cpes, .. } = &package.details else { return None };
    if !cpes.iter().any(|cpe| cpe.starts_with("cpe:2.3:o:")) {
        return None;
    }

    let mut names = cpe::names(package, Naming::Stated).into_iter();
    names.find_map(|name| Some((catalog().windows_release(&name.product)?, name)))
}

fn label(release: &WindowsRelease) -> String {
    format!("{PRODUCT}:{}", release.name)
}

/// Returns the problems of the Windows version: it is unknown, too old, or unsupported at `at`.
pub(crate) fn version_problems(
    sbom: &Sbom,
    source: &dyn AdvisorySource,
    at: Option<Timestamp>,
) -> Vec<Problem> {
    let mut problems = Vec::new();
    for (release, name) in sbom.packages.iter().filter_map(release_of) {
        match release.revision(&name.version) {
            None => problems.push(unknown_version()),
            Some(revision) if revision < release.first_covered_revision => {
                let what = "vulnerabilities that were fixed before June 2021 are not reported, because \
                            their records name no version; rebuild on a current base image";
                problems.push(Problem::degraded(OS_NOT_SUPPORTED, label(release), what));
            }
            Some(_) => {}
        }

        let ends = source.end_of_life(PRODUCT, &release.name);
        problems.extend(support::of_dates(label(release), ends.as_ref(), at, source.enrichment()));
    }

    // Another tool's SBOM of a Windows image has neither the package nor the gap.
    if sbom.target.platform.as_ref().is_some_and(|platform| platform.os == "windows")
        && !sbom.packages.iter().any(is_windows)
        && !sbom.problems.iter().any(|problem| problem.code == OS_NOT_SUPPORTED)
    {
        problems.push(unknown_version());
    }
    problems
}

fn unknown_version() -> Problem {
    let what = "Windows was not checked: the SBOM lacks its full version; scan the image instead";
    Problem::degraded(OS_NOT_SUPPORTED, "windows", what)
}

/// Returns a gap if NVD's data lacks Microsoft's versions, because a mirror omits them or an earlier
/// release converted it. NVD's own analysis has versions for only some of the CVEs.
pub(crate) fn without_vendor_records(sbom: &Sbom, source: &dyn AdvisorySource) -> Option<Problem> {
    let (release, name) = sbom.packages.iter().find_map(release_of)?;

    // Missing and unreadable data have their own gaps.
    source.coverage(&CPE)?;
    let rows = source.rows(&CPE, &name.product).ok()?;

    let start = Some(release.range_start());
    let nvd_rows = rows.iter().filter(|row| row.vulnerability.driver == "nvd");
    let mut ranges = nvd_rows.flat_map(|row| &row.affected.ranges);

    let what = "the nvd feed has none of Microsoft's fixed versions for this release; update the \
                feed, or upgrade the publisher of its copy";
    ranges
        .all(|range| range.introduced != start)
        .then(|| Problem::error("advisory_data_missing", label(release), what))
}
