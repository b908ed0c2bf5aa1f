//! Builds ranges for a vulnerability with several fixes, where the vendor maintains several
//! *streams* of a package in one release and fixes each.
//!
//! For example, Red Hat fixed a glibc vulnerability in `2.34-60.el9_2.7` and in `2.34-83.el9_3.7`.
//! A single range up to the higher version would report the first fix as vulnerable. A range up to
//! the lower version would report the initial RHEL 9.3 build as fixed. So each fix ends a range
//! that starts at the beginning of its own stream.

use crate::{limits, text};
use kedge_artifact::advisory::{Affected, Level, Range, RangeKind, Scope};
use kedge_version::{EpochPolicy, Options, Scheme};
use std::cmp::Ordering;
use std::collections::BTreeMap;

/// Returns true for a valid RPM version. [`ranges`] ignores invalid ones.
pub(crate) fn is_version(text: &str) -> bool {
    text::is_word(text, limits::VERSION_CHARS) && Scheme::Rpm.validate(text).is_ok()
}

/// Returns the ranges for `fixes`, lowest first, each with the index of its fix. Invalid versions
/// and rebuilds of an already fixed stream get no range.
///
/// If `minors` is set, a new release number within the same upstream version starts a stream. This
/// is needed where minor releases share a scope (RHEL). Otherwise only a new upstream version
/// starts a stream (SUSE).
pub(crate) fn ranges(fixes: &[&str], minors: bool) -> Vec<(usize, Range)> {
    let mut order: Vec<usize> =
        (0..fixes.len()).filter(|index| is_version(fixes[*index])).collect();
    order.sort_by(|a, b| compare(fixes[*a], fixes[*b]).then(a.cmp(b)));
    let mut found: Vec<(usize, Range)> = Vec::new();
    let mut last: Option<&str> = None;
    for index in order {
        let fix = fixes[index];
        let introduced = match last {
            None => None,
            Some(last) => match beginning(fix, last, minors) {
                Some(begin) => Some(begin),
                None => continue,
            },
        };
        let fixed = Some(fix.to_owned());
        let range = Range { kind: RangeKind::Ecosystem, introduced, fixed, last_affected: None };
        found.push((index, range));
        last = Some(fix);
    }
    found
}

/// Merges an erratum's rows into one range per stream. AlmaLinux lists every build of a package in
/// a separate row (`2.0.26-1.module_el8.5.0+2614`, `….module_el8.6.0+2876`). Each build has the
/// fix, so the later row must not mark the earlier build as vulnerable.
pub(crate) fn join_builds(rows: Vec<Affected>) -> Vec<Affected> {
    type Key = (Scope, String, Level, Option<String>);
    let key = |row: &Affected| -> Key {
        let module = row.qualifiers.module.clone();
        (row.scope.clone(), row.package.clone(), row.level, module)
    };
    let mut builds: BTreeMap<Key, Vec<Affected>> = BTreeMap::new();
    let mut joined = Vec::with_capacity(rows.len());
    for row in rows {
        let is_rpm =
            matches!(&row.scope, Scope::Distro { id, .. } if id == "almalinux" || id == "rocky");
        let is_build = matches!(&row.ranges[..], [Range { introduced: None, fixed: Some(_), .. }]);
        match is_rpm && is_build && row.versions.is_empty() {
            true => builds.entry(key(&row)).or_default().push(row),
            false => joined.push(row),
        }
    }
    for rows in builds.into_values() {
        let fixes: Vec<&str> =
            rows.iter().filter_map(|row| row.ranges[0].fixed.as_deref()).collect();
        let ranges = ranges(&fixes, false);
        // Rows with invalid RPM versions are kept unchanged.
        if rows.len() == 1 || ranges.is_empty() {
            joined.extend(rows);
            continue;
        }
        let row = |(index, range): (usize, Range)| Affected {
            ranges: vec![range],
            ..rows[index].clone()
        };
        joined.extend(ranges.into_iter().map(row));
    }
    joined
}

/// Compares two RPM versions. Returns `Equal` if either is invalid.
pub(crate) fn compare(a: &str, b: &str) -> Ordering {
    // Treat a missing epoch as zero. The epoch policy for matching cannot be used for sorting,
    // because it is not a total order over versions with and without epochs.
    let options = Options { rpm_epoch: EpochPolicy::Zero };
    Scheme::Rpm.compare_with(a, b, options).unwrap_or(Ordering::Equal)
}

/// Returns the start of the stream that `fix` belongs to, if it is after `last`.
fn beginning(fix: &str, last: &str, minors: bool) -> Option<String> {
    let (version, release) = fix.rsplit_once('-')?;
    let last_version = last.rsplit_once('-').map_or(last, |(version, _)| version);
    if version != last_version {
        return Some(format!("{version}-0"));
    }
    if !minors {
        return None;
    }
    // Try `83` from `83.el9_3.7`. If a minor release reused the previous release's build, try
    // `5.el9_3` from `5.el9_3.1`.
    let number = release.split('.').next()?;
    let tag = release.find(".el").map(|at| {
        let rest = &release[at + 1..];
        &release[..at + 1 + rest.find('.').unwrap_or(rest.len())]
    });
    [Some(number), tag]
        .into_iter()
        .flatten()
        .map(|release| format!("{version}-{release}"))
        .find(|begin| compare(begin, last).is_gt() && compare(begin, fix).is_lt())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(fixes: &[&str], minors: bool, expect: &[(Option<&str>, &str)]) {
        let found = ranges(fixes, minors);
        let found: Vec<(Option<&str>, &str)> = found
            .iter()
            .map(|(_, r)| (r.introduced.as_deref(), r.fixed.as_deref().unwrap_or_default()))
            .collect();
        assert_eq!(found, expect, "{fixes:?}");
    }

    #[test]
    fn each_minor_release_ends_its_own_range() {
        check(&["0:1.2-3.el9"], true, &[(None, "0:1.2-3.el9")]);
        check(
            &["0:2.34-83.el9_3.7", "0:2.34-60.el9_2.7"],
            true,
            &[(None, "0:2.34-60.el9_2.7"), (Some("0:2.34-83"), "0:2.34-83.el9_3.7")],
        );
        check(
            &["0:1-5.el9_2.3", "0:1-5.el9_3.1"],
            true,
            &[(None, "0:1-5.el9_2.3"), (Some("0:1-5.el9_3"), "0:1-5.el9_3.1")],
        );
        check(&["0:1-5.el9", "0:1-5.el9"], true, &[(None, "0:1-5.el9")]);
    }

    #[test]
    fn a_new_upstream_version_begins_a_stream_everywhere() {
        check(
            &["2.24.0-8.20.1", "2.11.1-6.40.1"],
            false,
            &[(None, "2.11.1-6.40.1"), (Some("2.24.0-0"), "2.24.0-8.20.1")],
        );
        check(&["1.1-5.2", "1.1-7.1"], false, &[(None, "1.1-5.2")]);
    }

    #[test]
    fn invalid_versions_have_no_range() {
        check(&["", "1-1"], true, &[(None, "1-1")]);
        check(&[], true, &[]);
    }
}
