//! Handles the GitHub Advisory Database's extension of OSV.

use crate::{limits, ranges, text};
use kedge_artifact::advisory::{Range, Scope};
use serde_json::Value;
use std::cmp::Ordering;

/// Ends an open range at `last_known_affected_version_range`.
///
/// OSV cannot express "before 2.0, without a patched version", so GitHub exports an open range and
/// puts the bound in `database_specific`. osv.dev then lists every later version as affected too.
/// The range stays open if the bound is not a version within it.
pub(super) fn close_range(
    database_specific: &Value,
    scope: &Scope,
    ranges: &mut [Range],
    versions: &mut Vec<String>,
) {
    let [range @ Range { fixed: None, last_affected: None, .. }] = ranges else { return };
    let constraint = database_specific["last_known_affected_version_range"].as_str();
    let Some(rest) = constraint.and_then(|text| text.strip_prefix('<')) else { return };
    let (is_inclusive, bound) = (rest.starts_with('='), rest.trim_start_matches('=').trim());
    let scheme = ranges::scheme(scope, range.kind);
    let is_after = |version: &String| match scheme.compare(version, bound) {
        Ok(Ordering::Greater) => true,
        Ok(Ordering::Equal) => !is_inclusive,
        Ok(Ordering::Less) | Err(_) => false,
    };
    let is_version = text::is_word(bound, limits::VERSION_CHARS) && scheme.validate(bound).is_ok();
    if !is_version || range.introduced.as_ref().is_some_and(is_after) {
        return;
    }
    versions.retain(|version| !is_after(version));
    let end = if is_inclusive { &mut range.last_affected } else { &mut range.fixed };
    *end = Some(bound.to_owned());
}
