//! Alpine package versions, following apk-package(5) and `src/version.c` in apk-tools 3.
//!
//! The format is `digits{.digits}[letter]{_suffix[digits]}[~hash][-rN]`. A digit after the letter
//! (`1.0a1`) is accepted, as in apk-tools 2.

use std::cmp::Ordering;

use crate::text::{
    check, compare_components, compare_digits, is_number, take, take_digits, take_numbers,
};
use crate::{Scheme, VersionError};

/// Compares two apk versions.
///
/// Like apk, it stops at the first difference, so versions with typos in Alpine's data
/// (`4.10-1-r1`) can be compared if an earlier number differs.
///
/// # Errors
/// Fails if a version is empty or too long, or if it is malformed and no earlier number differs.
pub fn compare(a: &str, b: &str) -> Result<Ordering, VersionError> {
    let (a, b) = match (parse(a), parse(b)) {
        (Ok(a), Ok(b)) => (a, b),
        (Err(error), _) | (_, Err(error)) => return first_difference(a, b).ok_or(error),
    };
    Ok(compare_digits(a.first, b.first)
        .then_with(|| compare_components(a.others, b.others, order_component))
        .then_with(|| a.letter.cmp(b.letter))
        .then_with(|| order_component(a.after_letter, b.after_letter))
        .then_with(|| compare_suffixes(a.suffixes, b.suffixes))
        .then_with(|| a.hash.cmp(b.hash))
        .then_with(|| b.revision.is_empty().cmp(&a.revision.is_empty()))
        .then_with(|| compare_digits(a.revision, b.revision)))
}

/// Returns the order of the first differing number that both versions have.
fn first_difference(a: &str, b: &str) -> Option<Ordering> {
    let numbers = |version| {
        let numbers = take_numbers(check(Scheme::Apk, version).ok()?, b".").0;
        (!numbers.is_empty()).then(|| numbers.split('.'))
    };
    let (mut a, mut b) = (numbers(a)?, numbers(b)?);
    let first = compare_digits(a.next()?, b.next()?);
    let others = a.zip(b).map(|(a, b)| order_component(a, b));
    std::iter::once(first).chain(others).find(|order| order.is_ne())
}

/// Strips the package revision (`-rN`), which upstream advisories do not use.
#[must_use]
pub fn without_revision(version: &str) -> &str {
    match version.rsplit_once("-r") {
        Some((upstream, revision)) if is_number(revision) && !upstream.is_empty() => upstream,
        Some(_) | None => version,
    }
}

/// Suffix words; those before [`POST_RELEASE`] sort before the version without a suffix.
const SUFFIXES: [&str; 9] = ["alpha", "beta", "pre", "rc", "cvs", "svn", "git", "hg", "p"];
const POST_RELEASE: usize = 4;

/// A parsed version. Missing parts are empty.
struct Version<'a> {
    first: &'a str,
    /// `.1.02`
    others: &'a str,
    letter: &'a str,
    after_letter: &'a str,
    /// `_rc1_p2`
    suffixes: &'a str,
    hash: &'a str,
    revision: &'a str,
}

fn parse(version: &str) -> Result<Version<'_>, VersionError> {
    let whole = check(Scheme::Apk, version)?;
    let invalid = |reason| Err(VersionError::invalid(Scheme::Apk, whole, reason));
    let first = take_digits(whole).0;
    if first.is_empty() {
        return invalid("a number is missing");
    }
    let (numbers, rest) = take_numbers(whole, b".");
    let others = &numbers[first.len()..];
    let (letter, rest) =
        rest.split_at(usize::from(rest.starts_with(|c: char| c.is_ascii_lowercase())));
    let (after_letter, rest) = if letter.is_empty() { ("", rest) } else { take_digits(rest) };
    let (suffixes, rest) =
        take(rest, |byte| byte == b'_' || byte.is_ascii_lowercase() || byte.is_ascii_digit());
    let mut tail = suffixes;
    while !tail.is_empty() {
        tail = match next(tail) {
            (Token::Before(_) | Token::After(_), rest) => take_digits(rest).1,
            (Token::End | Token::Number(_), _) => return invalid("unknown suffix"),
        };
    }
    let (hash, rest) = marked(rest, "~", |byte| byte.is_ascii_hexdigit());
    let (revision, rest) = marked(rest, "-r", |byte| byte.is_ascii_digit());
    if !rest.is_empty() {
        return invalid("unexpected text after the version");
    }
    Ok(Version { first, others, letter, after_letter, suffixes, hash, revision })
}

/// Splits off the part after `mark`. Consumes nothing if that part is empty.
fn marked<'a>(text: &'a str, mark: &str, keep: impl Fn(u8) -> bool) -> (&'a str, &'a str) {
    match text.strip_prefix(mark).map(|rest| take(rest, keep)) {
        Some((part, rest)) if !part.is_empty() => (part, rest),
        Some(_) | None => ("", text),
    }
}

/// A component with a leading zero is a fraction and is compared as text.
fn order_component(a: &str, b: &str) -> Ordering {
    if a.starts_with('0') || b.starts_with('0') { a.cmp(b) } else { compare_digits(a, b) }
}

/// A suffix token, in sort order. A suffix's number is a separate token, so that `_p_p` is newer
/// than `_p1`.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Token<'a> {
    Before(usize),
    End,
    Number(&'a str),
    After(usize),
}

/// Splits off the next token. Invalid input yields `End`.
fn next(text: &str) -> (Token<'_>, &str) {
    let Some(rest) = text.strip_prefix('_') else {
        let (digits, rest) = take_digits(text);
        return if digits.is_empty() { (Token::End, rest) } else { (Token::Number(digits), rest) };
    };
    let (word, rest) = take(rest, |byte| byte.is_ascii_lowercase());
    match SUFFIXES.iter().position(|suffix| *suffix == word) {
        Some(index) if index < POST_RELEASE => (Token::Before(index), rest),
        Some(index) => (Token::After(index), rest),
        None => (Token::End, rest),
    }
}

fn compare_suffixes(mut a: &str, mut b: &str) -> Ordering {
    while !a.is_empty() || !b.is_empty() {
        let ((token_a, rest_a), (token_b, rest_b)) = (next(a), next(b));
        let order = match (&token_a, &token_b) {
            (Token::Number(x), Token::Number(y)) => compare_digits(x, y),
            (x, y) => x.cmp(y),
        };
        if order.is_ne() {
            return order;
        }
        (a, b) = (rest_a, rest_b);
    }
    Ordering::Equal
}
