//! OpenSSL versions, following the project's release strategy and versioning policy.
//!
//! Up to 1.1.1, letters after the numbers mark patch releases: `1.0.2`, `1.0.2a` … `1.0.2z`,
//! `1.0.2za`. Since 3.0.0, versions have only three numbers. `-dev`, `-alpha1`, `-beta1` and
//! `-pre1` sort before the release, and `-fips` is a build of the same source.

use std::cmp::Ordering;

use crate::text::{check, compare_digits, compare_numbers, is_number, take, take_numbers};
use crate::{Scheme, VersionError};

/// Compares two OpenSSL versions, ignoring text after a plus or a space (the date in `openssl
/// version`). Fails if a version is empty or too long, does not start with a number, or has an
/// unknown suffix.
pub fn compare(a: &str, b: &str) -> Result<Ordering, VersionError> {
    let (a, b) = (parse(a)?, parse(b)?);
    Ok(compare_numbers(a.numbers, b.numbers)
        .then_with(|| a.letters.cmp(b.letters))
        .then_with(|| a.phase.cmp(&b.phase))
        .then_with(|| compare_digits(a.count, b.count))
        .then_with(|| b.in_development.cmp(&a.in_development)))
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    Development,
    Alpha,
    Beta,
    /// The name that 1.1.0 and 1.1.1 used for alphas and betas.
    Preview,
    Release,
}

struct Version<'a> {
    numbers: &'a str,
    letters: &'a str,
    phase: Phase,
    /// The number after the phase.
    count: &'a str,
    in_development: bool,
}

/// Letter releases have at most two letters (`1.0.2za`); longer runs are words.
const LETTERS_MAX: usize = 2;

fn parse(version: &str) -> Result<Version<'_>, VersionError> {
    let whole = check(Scheme::Openssl, version)?;
    let invalid = |reason| Err(VersionError::invalid(Scheme::Openssl, whole, reason));
    let bare = whole.split([' ', '+']).next().unwrap_or_default();
    let (numbers, rest) = take_numbers(bare, b".");
    let (letters, rest) = take(rest, |byte| byte.is_ascii_lowercase());
    if numbers.is_empty() || letters.len() > LETTERS_MAX {
        return invalid("expected numbers and at most two letters");
    }
    let (mut phase, mut count, mut in_development) = (Phase::Release, "", false);
    let mut suffixes = rest.split('-');
    if suffixes.next() != Some("") {
        return invalid("unexpected text after the version");
    }
    for suffix in suffixes {
        let (word, number) = take(suffix, |byte| byte.is_ascii_lowercase());
        let found = match word {
            "fips" if number.is_empty() => continue,
            "dev" if number.is_empty() => {
                in_development = true;
                continue;
            }
            "alpha" => Phase::Alpha,
            "beta" => Phase::Beta,
            "pre" => Phase::Preview,
            _ => return invalid("unknown suffix"),
        };
        if !is_number(number) || phase != Phase::Release {
            return invalid("expected one pre-release with a number");
        }
        (phase, count) = (found, number);
    }
    if in_development && phase == Phase::Release {
        phase = Phase::Development;
    }
    Ok(Version { numbers, letters, phase, count, in_development })
}
