//! RPM packages. A binary package without an epoch has epoch 0. The name of a source RPM never
//! includes the epoch, so source epochs are not compared.

use std::borrow::Cow;

use kedge_artifact::package::{Package, PackageDetails};
use kedge_version::rpm;
use packageurl::PackageUrl;

use super::{Context, Plan, os};

pub(super) fn plan<'a>(package: &'a Package, context: &'a Context<'a>) -> Plan<'a> {
    os::plan_versions(package, context, with_epoch(package))
}

fn with_epoch(package: &Package) -> Cow<'_, str> {
    if package.version.trim().is_empty() || rpm::epoch(&package.version).is_some() {
        return Cow::Borrowed(&package.version);
    }
    let epoch = header_epoch(package).or_else(|| purl_epoch(&package.purl)).unwrap_or(0);
    Cow::Owned(format!("{epoch}:{}", package.version))
}

fn header_epoch(package: &Package) -> Option<u32> {
    match package.details {
        PackageDetails::Rpm { epoch, .. } => epoch,
        PackageDetails::None
        | PackageDetails::Go { .. }
        | PackageDetails::Java { .. }
        | PackageDetails::Python { .. }
        | PackageDetails::Npm { .. }
        | PackageDetails::Program { .. } => None,
    }
}

/// Reads the epoch from `pkg:rpm/…?epoch=1`, where imported SBOMs store it.
fn purl_epoch(purl: &str) -> Option<u32> {
    if !purl.contains("epoch=") {
        return None;
    }
    purl.parse::<PackageUrl<'_>>().ok()?.qualifiers().get("epoch")?.parse().ok()
}
