//! What is different between two images.

use crate::Context;
use crate::assets::changes;
use crate::assets::changes::{Changes, PackageChange};
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use kedge_api::kedge::changes as api;
use kedge_api::kedge::changes::{GetImageChanges, Operations};
use kedge_artifact::finding::Finding;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(get_image_changes)
}

fn package(change: PackageChange) -> api::PackageChange {
    let word = match (change.before.is_empty(), change.after.is_empty()) {
        (true, _) => "added",
        (false, true) => "removed",
        (false, false) => "changed",
    };
    api::PackageChange {
        change: word.to_owned(),
        kind: change.kind.as_str().to_owned(),
        name: change.name,
        from: change.before,
        to: change.after,
    }
}

fn finding(finding: Finding) -> api::FindingChange {
    api::FindingChange {
        vulnerability: finding.vulnerability,
        severity: finding.severity.as_str().to_owned(),
        known_exploited: finding.kev.is_some(),
        package: finding.package_name,
        version: finding.package_version,
        fix: finding.fix.versions,
    }
}

async fn get_image_changes(
    cx: &Context,
    caller: &Identity,
    GetImageChanges { image_digest: digest, query }: GetImageChanges,
) -> Result<api::ImageChanges, AppError> {
    let api::ImageChangesQuery { from } = query;
    let Changes { image, from, packages, new, gone } =
        changes::image_changes(cx, caller, &digest, &from).await?;
    Ok(api::ImageChanges {
        image_digest: image,
        from: from.to_string(),
        packages: packages.into_iter().map(package).collect(),
        new_findings: new.into_iter().map(finding).collect(),
        gone_findings: gone.into_iter().map(finding).collect(),
    })
}
