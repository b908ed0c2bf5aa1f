//! Python versions, following PEP 440 (packaging.python.org, "Version specifiers").
//!
//! All forms that the specification normalizes are accepted: a `v` prefix, any case, alternative
//! spellings and separators, implicit numbers and implicit post-releases.

use std::cmp::Ordering;

use crate::npm::order_start;
use crate::text::{
    check, compare_digits, compare_ignoring_case, compare_lists, compare_numbers, is_number,
    strip_word, take_digits, take_numbers,
};
use crate::{Scheme, VersionError};

/// Compares two Python versions. Fails if a version is empty, too long or not valid under PEP 440.
pub fn compare(a: &str, b: &str) -> Result<Ordering, VersionError> {
    Ok(Version::parse(a)?.order(&Version::parse(b)?))
}

/// Strips the local part (`1.0+cu118` becomes `1.0`). Advisories use public versions.
#[must_use]
pub fn public(version: &str) -> &str {
    version.split_once('+').map_or(version, |(public, _)| public)
}

/// Evaluates `== prefix.*`: the same epoch, and a release that starts with the numbers in `prefix`.
pub(crate) fn has_prefix(version: &str, prefix: &str) -> Result<bool, VersionError> {
    let (version, prefix) = (Version::parse(version)?, Version::parse(prefix)?);
    Ok(version.starts_like(&prefix, prefix.release.split('.').count()))
}

/// Evaluates `~= operand`: at least `operand`, and equal to it in all but its last release number.
pub(crate) fn is_compatible(version: &str, operand: &str) -> Result<bool, VersionError> {
    let (version, parsed) = (Version::parse(public(version))?, Version::parse(operand)?);
    let numbers = parsed.release.split('.').count();
    if numbers < 2 {
        return Err(VersionError::range(
            Scheme::Pep440,
            operand,
            "~= requires at least two release numbers",
        ));
    }
    if !parsed.local.is_empty() {
        return Err(VersionError::range(
            Scheme::Pep440,
            operand,
            "~= does not allow a local version",
        ));
    }
    Ok(version.order(&parsed).is_ge() && version.starts_like(&parsed, numbers - 1))
}

/// Pre-release phases in sort order. A development release without a pre-release sorts first, and a
/// final release last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    Development,
    Alpha,
    Beta,
    Candidate,
    Final,
}

/// Pre-release spellings. Longer spellings precede their prefixes.
const PRE_WORDS: [(&str, Phase); 8] = [
    ("alpha", Phase::Alpha),
    ("beta", Phase::Beta),
    ("preview", Phase::Candidate),
    ("pre", Phase::Candidate),
    ("rc", Phase::Candidate),
    ("a", Phase::Alpha),
    ("b", Phase::Beta),
    ("c", Phase::Candidate),
];
const POST_WORDS: [&str; 3] = ["post", "rev", "r"];

struct Version<'a> {
    epoch: &'a str,
    /// Numbers between dots.
    release: &'a str,
    pre: Option<(Phase, &'a str)>,
    post: Option<&'a str>,
    dev: Option<&'a str>,
    /// The local version label; empty for a public version.
    local: &'a str,
}

impl<'a> Version<'a> {
    fn parse(version: &'a str) -> Result<Self, VersionError> {
        let whole = check(Scheme::Pep440, version)?;
        let invalid = |reason| VersionError::invalid(Scheme::Pep440, whole, reason);
        let text = whole.strip_prefix(['v', 'V']).unwrap_or(whole);
        let (text, local) = match text.split_once('+') {
            Some((text, local)) if is_local(local) => (text, local),
            Some(_) => return Err(invalid("invalid local version label")),
            None => (text, ""),
        };
        let (epoch, rest) = match text.split_once('!') {
            Some((epoch, rest)) if is_number(epoch) => (epoch, rest),
            Some(_) => return Err(invalid("the epoch is not a number")),
            None => ("0", text),
        };
        let (release, rest) = take_numbers(rest, b".");
        if release.is_empty() {
            return Err(invalid("a release number is missing"));
        }
        if rest.is_empty() {
            return Ok(Self { epoch, release, pre: None, post: None, dev: None, local });
        }
        let pre = PRE_WORDS.into_iter().find_map(|(word, phase)| {
            labeled(rest, word).map(|(number, rest)| ((phase, number), rest))
        });
        let (pre, rest) = pre.map_or((None, rest), |(pre, rest)| (Some(pre), rest));
        let (post, rest) = parse_post(rest);
        let (dev, rest) = match labeled(rest, "dev") {
            Some((number, rest)) => (Some(number), rest),
            None => (None, rest),
        };
        if !rest.is_empty() {
            return Err(invalid("unexpected text after the version"));
        }
        Ok(Self { epoch, release, pre, post, dev, local })
    }

    fn order(&self, other: &Version<'_>) -> Ordering {
        compare_digits(self.epoch, other.epoch)
            .then_with(|| compare_numbers(self.release, other.release))
            .then_with(|| order_pre(self.pre_key(), other.pre_key()))
            .then_with(|| order_option(self.post, other.post, Ordering::Less))
            .then_with(|| order_option(self.dev, other.dev, Ordering::Greater))
            .then_with(|| order_local(self.local, other.local))
    }

    fn starts_like(&self, other: &Version<'_>, numbers: usize) -> bool {
        compare_digits(self.epoch, other.epoch).is_eq()
            && order_start(self.release, other.release, numbers).is_eq()
    }

    /// A development release without a pre- or post-release sorts first: `1.0.dev1` is before
    /// `1.0a1`.
    fn pre_key(&self) -> (Phase, &'a str) {
        match (self.pre, self.post, self.dev) {
            (Some(pre), _, _) => pre,
            (None, None, Some(_)) => (Phase::Development, "0"),
            (None, _, _) => (Phase::Final, "0"),
        }
    }
}

/// Separators inside pre-, post- and local parts.
const SEPARATORS: [char; 3] = ['-', '_', '.'];

/// Parses `[-_.]?word[-_.]?digits?`. The separator and the number are independently optional.
fn labeled<'a>(text: &'a str, word: &str) -> Option<(&'a str, &'a str)> {
    let rest = strip_word(text.strip_prefix(SEPARATORS).unwrap_or(text), word)?;
    Some(take_digits(rest.strip_prefix(SEPARATORS).unwrap_or(rest)))
}

fn parse_post(text: &str) -> (Option<&str>, &str) {
    if let Some((number, rest)) = POST_WORDS.into_iter().find_map(|word| labeled(text, word)) {
        return (Some(number), rest);
    }
    // `1.0-1` is an implicit post release.
    match text.strip_prefix('-').map(take_digits) {
        Some((number, rest)) if !number.is_empty() => (Some(number), rest),
        Some(_) | None => (None, text),
    }
}

fn is_local(text: &str) -> bool {
    text.split(SEPARATORS)
        .all(|part| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_alphanumeric()))
}

fn order_pre(a: (Phase, &str), b: (Phase, &str)) -> Ordering {
    a.0.cmp(&b.0).then_with(|| compare_digits(a.1, b.1))
}

/// Compares optional numbers. `absent` is the order of a missing number relative to a present one.
fn order_option(a: Option<&str>, b: Option<&str>, absent: Ordering) -> Ordering {
    match (a, b) {
        (Some(x), Some(y)) => compare_digits(x, y),
        (None, None) => Ordering::Equal,
        (None, Some(_)) => absent,
        (Some(_), None) => absent.reverse(),
    }
}

/// Compares local labels: none first, words before numbers, and shorter before longer.
fn order_local(a: &str, b: &str) -> Ordering {
    if a.is_empty() || b.is_empty() {
        return (!a.is_empty()).cmp(&!b.is_empty());
    }
    compare_lists(a.split(SEPARATORS), b.split(SEPARATORS), |x, y| match (x, y) {
        (Some(x), Some(y)) => match (is_number(x), is_number(y)) {
            (true, true) => compare_digits(x, y),
            (false, false) => compare_ignoring_case(x, y),
            (x, y) => x.cmp(&y),
        },
        (x, y) => x.is_some().cmp(&y.is_some()),
    })
}
