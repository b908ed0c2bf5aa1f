//! Differences in packages and findings between two images.

use crate::assets::content::Inventory;
use crate::error::AppError;
use crate::findings::vulnerabilities;
use crate::handler::Handlers;
use crate::identity::Identity;
use crate::{Context, blocking};
use kedge_actors::estate::finding_list::UnreadFiles;
use kedge_api::kedge::changes::{
    FindingChange, GetImageChanges, ImageChanges, ImageChangesQuery, Operations, PackageChange,
};
use kedge_api::kedge::findings::{NotChecked, convert};
use kedge_artifact::finding::{Finding, Matches};
use kedge_artifact::finding_identity::continuations;
use kedge_artifact::not_checked::not_checked;
use kedge_artifact::package::PackageKind;
use kedge_artifact::sbom::Sbom;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(get_image_changes)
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

/// Returns the packages whose versions differ, sorted by kind and name. Omits the versions that
/// both SBOMs contain.
fn package_changes(before: &Sbom, after: &Sbom) -> Vec<PackageChange> {
    let (before, after) = (versions(before), versions(after));
    let names: BTreeSet<_> = before.keys().chain(after.keys()).collect();
    let empty = BTreeSet::new();
    let changes = names.into_iter().filter_map(|key| {
        let (old, new) = (before.get(key).unwrap_or(&empty), after.get(key).unwrap_or(&empty));
        let difference = |own: &BTreeSet<&str>, other: &BTreeSet<&str>| -> Vec<String> {
            own.difference(other).map(|version| (*version).to_owned()).collect()
        };
        let (kind, name) = *key;
        let (from, to) = (difference(old, new), difference(new, old));
        let change = match (from.is_empty(), to.is_empty()) {
            (true, true) => return None,
            (true, false) => "added",
            (false, true) => "removed",
            (false, false) => "changed",
        };
        Some(PackageChange {
            change: change.to_owned(),
            kind: kind.as_str().to_owned(),
            name: name.to_owned(),
            from,
            to,
        })
    });
    changes.collect()
}

/// Returns the findings that are not at one of the `continued` positions, each once for a package name.
fn exclusive_findings(findings: &[Finding], continued: &BTreeSet<usize>) -> Vec<FindingChange> {
    let mut seen = BTreeSet::new();
    let mut exclusive = Vec::new();

    for (position, finding) in findings.iter().enumerate() {
        let key = (finding.package_kind, &finding.package_name, &finding.vulnerability);
        if !continued.contains(&position) && seen.insert(key) {
            exclusive.push(finding_change(finding.clone()));
        }
    }
    exclusive
}

/// Returns the new findings, and those that are gone. A finding that is only suppressed is not gone.
fn finding_changes(before: &Matches, after: &Matches) -> (Vec<FindingChange>, Vec<FindingChange>) {
    let suppressed = after.suppressed.iter().map(|suppressed| &suppressed.finding);
    let earlier: Vec<_> = before.findings.iter().map(|finding| finding.identity()).collect();
    let present = after.findings.iter().chain(suppressed);
    let later: Vec<_> = present.map(|finding| finding.identity()).collect();

    let (remaining, known) = continuations(&earlier, &later).into_iter().unzip();
    (exclusive_findings(&after.findings, &known), exclusive_findings(&before.findings, &remaining))
}

/// Returns the gaps that can hide an earlier finding. A gap that both images have did not hide it.
fn new_gaps(
    before: &Inventory,
    old: &Matches,
    after: &Inventory,
    new: &Matches,
) -> Vec<NotChecked> {
    let mut known = old.gaps(&before.sbom);
    if has_same_unread_files(before, after) {
        known.extend_from_slice(&after.sbom.problems);
    }
    let known: BTreeSet<_> = known.iter().map(|gap| (&gap.code, &gap.place)).collect();

    let gaps = new.gaps(&after.sbom);
    let unknown = gaps.iter().filter(|gap| !known.contains(&(&gap.code, &gap.place)));
    convert::not_checked(&not_checked(unknown))
}

fn has_same_unread_files(before: &Inventory, after: &Inventory) -> bool {
    let unread = |it: &Inventory| Some(UnreadFiles::of(it.image.result.as_ref()?, &it.sbom));
    unread(before).zip(unread(after)).is_some_and(|(old, new)| new.are_known_from(&old))
}

fn finding_change(finding: Finding) -> FindingChange {
    let finding = Arc::unwrap_or_clone(finding.shared);
    FindingChange {
        cve: finding.other_display_id(),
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
) -> Result<ImageChanges, AppError> {
    let ImageChangesQuery { from } = query;
    let (before, old) = vulnerabilities::findings(cx, caller, &from).await?;
    let (after, new) = vulnerabilities::findings(cx, caller, &digest).await?;

    blocking(move || {
        let (new_findings, gone_findings) = finding_changes(&old, &new);
        ImageChanges {
            image_digest: after.image.digest,
            from: before.image.digest.to_string(),
            packages: package_changes(&before.sbom, &after.sbom),
            new_findings,
            gone_findings,
            new_gaps: new_gaps(&before, &old, &after, &new),
        }
    })
    .await
}
