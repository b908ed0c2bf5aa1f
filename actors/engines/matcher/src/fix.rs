//! Determines the versions that fix a vulnerability.

use std::cmp::Ordering;

use kedge_artifact::advisory::{Fix, FixState, Scope};
use kedge_artifact::finding::MatchRule;
use kedge_artifact::package::Package;
use kedge_version::{EpochPolicy, Options, ranges};

use crate::examine::Hit;
use crate::limits::FIXES_TRIED;
use crate::matchers::Role;
use crate::{ids, vendor};

/// Returns a subscribed channel's fix, which keeps the system on its release. Falls back to the
/// primary record's fix, then to a related record's.
pub(crate) fn of(
    package: &Package,
    cluster: &[&Hit<'_>],
    channel: &[Hit<'_>],
    same: &[String],
) -> Fix {
    let channel = channel
        .iter()
        .filter(|hit| ids::covered_ids(hit.vulnerability()).any(|id| same.contains(id)))
        .map(|hit| fix_of(hit, package))
        .find(|fix| fix.state == FixState::Fixed);
    if let Some(fix) = channel {
        return fix;
    }
    if cluster[0].lookup.role == Role::Channel {
        // Only a subscriber can install this fix.
        return Fix::default();
    }

    let own = fix_of(cluster[0], package);
    // A distribution's "will not fix" overrides an upstream fix. An unknown state does not.
    if own.state != FixState::Unknown {
        return own;
    }
    let mut others = cluster.iter().map(|hit| fix_of(hit, package));
    others.find(|fix| fix.state != FixState::Unknown).unwrap_or(own)
}

/// Returns a row's fix, limited to the versions that are upgrades.
fn fix_of(hit: &Hit<'_>, package: &Package) -> Fix {
    // NVD has upstream versions, not the versions of a distribution's packages.
    let is_upstream = || hit.lookup.role == Role::Base && vendor::is_vendor_build(package, false);
    if hit.lookup.rule == MatchRule::Cpe && package.kind.is_os() && !is_upstream() {
        return Fix::default();
    }
    let mut fix = hit.affected().fix.clone();
    // GitHub ends a range even if the package has no such release, as when its name has changed.
    if let Some(fixed) = hit.fixed().filter(|_| fix.state != FixState::NotFixed) {
        if !fix.versions.iter().any(|version| version == fixed) {
            fix.versions.push(fixed.to_owned());
        }
        if fix.state == FixState::Unknown {
            fix.state = FixState::Fixed;
        }
    }
    nearest_first(&mut fix.versions, hit);
    let record = hit.vulnerability();
    if fix.state == FixState::Fixed && fix.advisory.is_empty() && is_erratum(hit) {
        fix.advisory = record.id.clone();
        fix.available = fix.available.or(record.published);
    }
    fix
}

/// Keeps the versions newer than the installed one and sorts the nearest first. For 2.3.1 with
/// fixes 1.9.5, 2.3.4 and 3.0.1, the first is 2.3.4.
fn nearest_first(versions: &mut Vec<String>, hit: &Hit<'_>) {
    let (scheme, installed) = (hit.lookup.scheme, hit.lookup.version.as_ref());
    // The epoch policy used for matching is not a total order over versions with and without
    // epochs.
    let options = Options { rpm_epoch: EpochPolicy::Zero };
    // Keep versions that cannot be compared, as the vendor wrote them.
    versions.retain(|version| {
        hit.fixed() == Some(version)
            || scheme.compare(version, installed).map_or(true, Ordering::is_gt)
    });
    if versions.len() < 2 || !versions.iter().all(|version| scheme.validate(version).is_ok()) {
        return;
    }
    versions.sort_by(|a, b| scheme.compare_with(a, b, options).unwrap_or(Ordering::Equal));
    // If release series overlap, one series' fix may be vulnerable in another.
    let is_vulnerable = |version: &String| {
        hit.affected().ranges.iter().any(|range| {
            let ends = (
                range.introduced.as_deref(),
                range.fixed.as_deref(),
                range.last_affected.as_deref(),
            );
            ranges::contains_with(scheme, options, version, ends).unwrap_or(false)
        })
    };
    let candidates = versions.iter().take(FIXES_TRIED);
    if let Some(first @ 1..) = candidates.map(is_vulnerable).position(|vulnerable| !vulnerable) {
        versions[..=first].rotate_right(1);
    }
}

/// Returns true for errata (`ALSA-…`, `RLSA-…`), which are published together with the fixed
/// packages.
fn is_erratum(hit: &Hit<'_>) -> bool {
    let record = hit.vulnerability();
    let of_distro = matches!(hit.lookup.scope, Scope::Distro { .. });
    of_distro && !record.upstream.is_empty() && !record.id.contains("CVE-")
}
