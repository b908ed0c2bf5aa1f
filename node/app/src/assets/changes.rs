//! What is different between two images: packages and findings.

pub(crate) mod kedge;

use crate::Context;
use crate::error::AppError;
use crate::findings::vulnerabilities;
use crate::identity::Identity;
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::{Finding, Matches};
use kedge_artifact::package::PackageKind;
use kedge_artifact::sbom::Sbom;
use std::collections::{BTreeMap, BTreeSet};

/// A package that is not the same in both images.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PackageChange {
    /// Its kind.
    pub kind: PackageKind,
    /// Its name.
    pub name: String,
    /// Versions that only the earlier image has.
    pub before: Vec<String>,
    /// Versions that only the later image has.
    pub after: Vec<String>,
}

/// What is different in one image from another.
#[derive(Debug, Clone)]
pub(crate) struct Changes {
    /// The image.
    pub image: Digest,
    /// What it is compared with.
    pub from: Digest,
    /// Packages by kind and name.
    pub packages: Vec<PackageChange>,
    /// Findings that only the image has.
    pub new: Vec<Finding>,
    /// Findings that only the other one has.
    pub gone: Vec<Finding>,
}

type Versions<'a> = BTreeMap<(PackageKind, &'a str), BTreeSet<&'a str>>;

fn versions(sbom: &Sbom) -> Versions<'_> {
    let mut all = Versions::new();
    for package in &sbom.packages {
        let versions = all.entry((package.kind, package.name.as_str())).or_default();
        versions.insert(package.version.as_str());
    }
    all
}

fn packages(before: &Sbom, after: &Sbom) -> Vec<PackageChange> {
    let (before, after) = (versions(before), versions(after));
    let names: BTreeSet<_> = before.keys().chain(after.keys()).collect();
    let none = BTreeSet::new();
    let changes = names.into_iter().filter_map(|key| {
        let (old, new) = (before.get(key).unwrap_or(&none), after.get(key).unwrap_or(&none));
        let only = |own: &BTreeSet<&str>, other: &BTreeSet<&str>| -> Vec<String> {
            own.difference(other).map(|version| (*version).to_owned()).collect()
        };
        let (kind, name) = *key;
        let (before, after) = (only(old, new), only(new, old));
        let is_changed = !before.is_empty() || !after.is_empty();
        is_changed.then(|| PackageChange { kind, name: name.to_owned(), before, after })
    });
    changes.collect()
}

/// The findings of one image that the other has in no version of their package.
fn only(own: &Matches, other: &Matches) -> Vec<Finding> {
    fn key(finding: &Finding) -> (PackageKind, &str, &str) {
        (finding.package_kind, &finding.package_name, &finding.vulnerability)
    }
    let known: BTreeSet<_> = other.findings.iter().map(key).collect();
    let (mut told, mut only) = (BTreeSet::new(), Vec::new());
    for finding in &own.findings {
        if !known.contains(&key(finding)) && told.insert(key(finding)) {
            only.push(finding.clone());
        }
    }
    only
}

/// What is different in an image from another of the account.
///
/// # Errors
/// 403, 404 when one of them does not exist or is not analysed.
pub(crate) async fn image_changes(
    cx: &Context,
    caller: &Identity,
    digest: &str,
    from: &str,
) -> Result<Changes, AppError> {
    let (before, old) = vulnerabilities::findings(cx, caller, from).await?;
    let (after, new) = vulnerabilities::findings(cx, caller, digest).await?;
    crate::blocking(move || Changes {
        image: after.image.digest,
        from: before.image.digest,
        packages: packages(&before.sbom, &after.sbom),
        new: only(&new, &old),
        gone: only(&old, &new),
    })
    .await
}
