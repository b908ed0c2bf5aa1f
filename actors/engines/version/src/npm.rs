//! npm versions, and the comparators of node-semver's range grammar ("Ranges" in the `semver`
//! package's documentation), which Cargo's requirements share (Cargo book, "Specifying
//! dependencies").
//!
//! A partial version (`1.2`, `1.x`, `*`) stands for all versions that start with its numbers, so
//! every operator compares only those numbers.

use std::cmp::Ordering;

use crate::semver::Semver;
use crate::text::{compare_lists, is_zero, order_digits, take_numbers};
use crate::{Scheme, VersionError};

/// Compares two npm versions leniently. Fails if a version is empty, too long or does not start
/// with a number.
pub fn compare(a: &str, b: &str) -> Result<Ordering, VersionError> {
    Ok(Semver::parse(Scheme::Npm, a)?.order(&Semver::parse(Scheme::Npm, b)?))
}

/// Returns true if `version` satisfies one comparator. Behaves like node-semver's
/// `includePrerelease`, because an advisory must not miss a pre-release.
pub(crate) fn accepts(
    scheme: Scheme,
    version: &str,
    operator: &str,
    operand: &str,
) -> Result<bool, VersionError> {
    let version = Semver::parse(scheme, version)?;
    let (operand, known) = partial(scheme, operand)?;
    let same_start = |count| order_start(version.core, operand.core, count).is_eq();
    let order = match known {
        0..=2 => order_start(version.core, operand.core, known),
        _ => version.order(&operand),
    };
    Ok(match operator {
        "" | "=" | "==" => order.is_eq(),
        "!=" => order.is_ne(),
        "<" => order.is_lt(),
        "<=" => order.is_le(),
        ">" => order.is_gt(),
        ">=" => order.is_ge(),
        "~" => order.is_ge() && same_start(known.min(2)),
        "~>" if scheme == Scheme::Npm => order.is_ge() && same_start(known.min(2)),
        "^" => order.is_ge() && same_start(significant(operand.core).min(known)),
        _ => return Err(VersionError::range(scheme, operator, "unknown operator")),
    })
}

/// Returns how many leading numbers a caret holds fixed: up to and including the first nonzero
/// number.
pub(crate) fn significant(numbers: &str) -> usize {
    let zeros = numbers.split('.').take_while(|number| is_zero(number)).count();
    (zeros + 1).min(numbers.split('.').count())
}

/// Compares the first `count` numbers, treating missing ones as zero.
pub(crate) fn order_start(a: &str, b: &str, count: usize) -> Ordering {
    compare_lists(a.split('.').take(count), b.split('.').take(count), order_digits)
}

/// Parses a version in a range. Also returns how many numbers it specifies: 0 for `*`, 1 for `1`
/// and `1.x`.
fn partial(scheme: Scheme, text: &str) -> Result<(Semver<'_>, usize), VersionError> {
    let bare = text.trim_start_matches(['v', 'V', '=']);
    let (core, rest) = take_numbers(bare, b".");
    let known = if core.is_empty() { 0 } else { core.split('.').count() };
    let open = if known == 0 { Some(rest) } else { rest.strip_prefix('.') };
    if known < 3 && open.is_some_and(starts_wild) {
        return Ok((Semver { core, pre: "", build: "" }, known));
    }
    let version = Semver::parse(scheme, bare)
        .map_err(|_| VersionError::range(scheme, text, "invalid version"))?;
    if open.is_some_and(starts_wild) || (scheme == Scheme::Npm && known > 3) {
        return Err(VersionError::range(scheme, text, "more than three numbers"));
    }
    Ok((version, known))
}

/// Returns true for `x`, `X` or `*`, alone or before a separator.
fn starts_wild(text: &str) -> bool {
    text.strip_prefix(['x', 'X', '*'])
        .is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '-', '+']))
}
