//! The remarks about the findings of a run, and the final list of its problems.

use std::collections::HashSet;

use kedge_artifact::advisory::Scope;
use kedge_artifact::finding::Finding;
use kedge_artifact::package::{Package, PackageDetails, PackageId};
use kedge_artifact::problem::Problem;
use kedge_artifact::sbom::Sbom;

use crate::limits::PROBLEMS_MAX;

/// Code of the remark that Go modules were matched by version only.
pub const GO_BY_VERSION: &str = "go_matched_by_version";

/// Code of the remark about findings in OS packages that only NVD lists.
pub const OS_BY_NVD: &str = "os_matched_by_nvd";

/// Returns a remark if there are findings in Go modules whose linked code is unknown.
pub(crate) fn go_by_version(sbom: &Sbom, findings: &[Finding]) -> Option<Problem> {
    let is_unknown = |package: &&Package| matches!(&package.details, PackageDetails::Go { code, .. } if code.packages.is_none());
    let unknown: HashSet<&PackageId> =
        sbom.packages.iter().filter(is_unknown).map(|package| &package.id).collect();
    let count = findings.iter().filter(|finding| unknown.contains(&finding.package)).count();
    (count > 0).then(|| {
        let what =
            if count == 1 { "finding in a Go module is" } else { "findings in Go modules are" };
        let message =
            format!("{count} {what} based on the version only: the linked functions are unknown");
        Problem::info(GO_BY_VERSION, "", message)
    })
}

/// Returns a remark if findings in OS packages come from NVD instead of the distribution's feed.
pub(crate) fn os_by_nvd(findings: &[Finding]) -> Option<Problem> {
    let is_from_nvd = |it: &&Finding| it.package_kind.is_os() && it.scope == Scope::Cpe;
    let count = findings.iter().filter(is_from_nvd).count();

    (count > 0).then(|| {
        let what =
            if count == 1 { "finding in an OS package is" } else { "findings in OS packages are" };
        let message = format!(
            "{count} {what} based on NVD's upstream versions: the distribution has not confirmed \
             that its builds are affected"
        );
        Problem::info(OS_BY_NVD, "", message)
    })
}

/// Sorts and deduplicates problems, and truncates them with a final problem that reports the
/// truncation.
pub(crate) fn finalize_problems(mut problems: Vec<Problem>) -> Vec<Problem> {
    problems.sort();
    problems.dedup();
    if problems.len() > PROBLEMS_MAX {
        let dropped = problems.len() - PROBLEMS_MAX;
        // Keep the most severe problems. The sort above is by code.
        problems.sort_by(|a, b| b.severity.cmp(&a.severity).then_with(|| a.cmp(b)));
        let is_gap = problems[PROBLEMS_MAX].is_gap();
        problems.truncate(PROBLEMS_MAX);
        problems.sort();
        let subject = if dropped == 1 { "problem is" } else { "problems are" };
        let what = format!("{dropped} more {subject} not listed (limit: {PROBLEMS_MAX})");
        problems.push(match is_gap {
            true => Problem::error("problems_truncated", "", what),
            false => Problem::info("problems_truncated", "", what),
        });
    }
    problems
}
