//! RPM versions: `[epoch:]version[-release]`, ordered as by `rpmvercmp` in rpm(8).
//!
//! The epoch policy is explicit because feeds and package databases omit epochs inconsistently.

use std::cmp::Ordering;

use crate::text::{check, compare_digits, is_number, take, take_digits};
use crate::{Scheme, VersionError};

/// How to treat a missing epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum EpochPolicy {
    /// Epochs are compared only if both sides have one. This suits matching, because source RPM
    /// names and many advisories have no epoch. The relation is not transitive over a mixed set
    /// (`1:1` < `2` < `0:3` < `1:1`), so never sort by it.
    #[default]
    Auto,
    /// A missing epoch is zero, as in rpm itself. A total order.
    Zero,
}

/// Compares two RPM versions. Fails if a version is empty or too long, contains whitespace, or has
/// an empty version part.
pub fn compare(a: &str, b: &str, policy: EpochPolicy) -> Result<Ordering, VersionError> {
    let (a, b) = (parse(a)?, parse(b)?);
    let epochs = match (policy, a.epoch, b.epoch) {
        (EpochPolicy::Auto, Some(x), Some(y)) => compare_digits(x, y),
        (EpochPolicy::Auto, Some(_) | None, None) | (EpochPolicy::Auto, None, Some(_)) => {
            Ordering::Equal
        }
        (EpochPolicy::Zero, x, y) => compare_digits(x.unwrap_or("0"), y.unwrap_or("0")),
    };
    Ok(epochs
        .then_with(|| compare_part(a.version, b.version))
        .then_with(|| a.release.is_some().cmp(&b.release.is_some()))
        .then_with(|| compare_part(a.release.unwrap_or_default(), b.release.unwrap_or_default())))
}

/// Strips the release. A dependency without a release matches every release.
#[must_use]
pub fn without_release(version: &str) -> &str {
    version.rsplit_once('-').map_or(version, |(version, _)| version)
}

/// Returns the version's explicit epoch, if any.
#[must_use]
pub fn epoch(version: &str) -> Option<&str> {
    parse(version).ok().and_then(|evr| evr.epoch)
}

struct Evr<'a> {
    epoch: Option<&'a str>,
    version: &'a str,
    release: Option<&'a str>,
}

fn parse(text: &str) -> Result<Evr<'_>, VersionError> {
    let whole = check(Scheme::Rpm, text)?;
    if whole.contains(char::is_whitespace) {
        return Err(VersionError::invalid(Scheme::Rpm, whole, "contains whitespace"));
    }
    // `rpm -q` prints a missing epoch as "(none)"; some inventories keep it.
    let rest = whole.strip_prefix("(none):").unwrap_or(whole);
    let (epoch, rest) = match rest.split_once(':') {
        // rpm reads an empty epoch before the colon as zero.
        Some(("", rest)) => (Some("0"), rest),
        Some((epoch, rest)) if is_number(epoch) => (Some(epoch), rest),
        Some(_) | None => (None, rest),
    };
    let (version, release) = match rest.rsplit_once('-') {
        Some((version, release)) => (version, Some(release)),
        None => (rest, None),
    };
    if version.is_empty() {
        return Err(VersionError::invalid(Scheme::Rpm, whole, "the version part is empty"));
    }
    Ok(Evr { epoch, version, release })
}

/// An `rpmvercmp` token, in sort order: a tilde, the end, a caret, words, then numbers.
#[derive(PartialEq, Eq)]
enum Token<'a> {
    Tilde,
    End,
    Caret,
    Word(&'a str),
    Number(&'a str),
}

impl Token<'_> {
    fn rank(&self) -> u8 {
        match self {
            Token::Tilde => 0,
            Token::End => 1,
            Token::Caret => 2,
            Token::Word(_) => 3,
            Token::Number(_) => 4,
        }
    }
}

/// Splits off the next token. Characters other than letters, digits, `~` and `^` are separators.
fn next(text: &str) -> (Token<'_>, &str) {
    let text =
        text.trim_start_matches(|c: char| !c.is_ascii_alphanumeric() && c != '~' && c != '^');
    match text.bytes().next() {
        None => (Token::End, text),
        Some(b'~') => (Token::Tilde, &text[1..]),
        Some(b'^') => (Token::Caret, &text[1..]),
        Some(byte) if byte.is_ascii_digit() => {
            let (digits, rest) = take_digits(text);
            (Token::Number(digits), rest)
        }
        Some(_) => {
            let (word, rest) = take(text, |byte| byte.is_ascii_alphabetic());
            (Token::Word(word), rest)
        }
    }
}

fn compare_part(mut a: &str, mut b: &str) -> Ordering {
    loop {
        let ((token_a, rest_a), (token_b, rest_b)) = (next(a), next(b));
        let order = match (&token_a, &token_b) {
            (Token::Number(x), Token::Number(y)) => compare_digits(x, y),
            (Token::Word(x), Token::Word(y)) => x.cmp(y),
            (x, y) => x.rank().cmp(&y.rank()),
        };
        if order.is_ne() || token_a == Token::End {
            return order;
        }
        (a, b) = (rest_a, rest_b);
    }
}
