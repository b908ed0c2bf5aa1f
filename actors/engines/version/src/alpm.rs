//! Arch Linux versions, following vercmp(8) and pacman's `lib/libalpm/version.c`.
//!
//! The format is `[epoch:]pkgver[-pkgrel]`, and a missing epoch is zero. The comparison is like
//! rpm's without `~` and `^`, with two exceptions: a word directly after a number makes the version
//! older (`1.0rc1`), and a longer separator makes it newer.
//!
//! pacman ignores the pkgrel if one side lacks it, so its comparison is not a total order. Here a
//! version without a pkgrel sorts first, and [`crate::ranges`] applies pacman's rule to inclusive
//! bounds.

use std::cmp::Ordering;

use crate::text::{check, compare_digits, is_number, take, take_digits};
use crate::{Scheme, VersionError};

/// Compares two pacman versions. Fails if a version is empty or too long, contains whitespace, or
/// has an invalid epoch or an empty pkgver.
pub fn compare(a: &str, b: &str) -> Result<Ordering, VersionError> {
    let (a, b) = (parse(a)?, parse(b)?);
    Ok(compare_digits(a.epoch, b.epoch)
        .then_with(|| compare_part(a.version, b.version))
        .then_with(|| b.release.is_empty().cmp(&a.release.is_empty()))
        .then_with(|| compare_part(a.release, b.release)))
}

struct Evr<'a> {
    epoch: &'a str,
    version: &'a str,
    release: &'a str,
}

fn parse(text: &str) -> Result<Evr<'_>, VersionError> {
    let whole = check(Scheme::Alpm, text)?;
    let invalid = |reason| Err(VersionError::invalid(Scheme::Alpm, whole, reason));
    if whole.contains(char::is_whitespace) {
        return invalid("contains whitespace");
    }
    let (epoch, rest) = whole.split_once(':').unwrap_or(("0", whole));
    if !is_number(epoch) {
        return invalid("the epoch is not a number");
    }
    let (version, release) = rest.rsplit_once('-').unwrap_or((rest, ""));
    if !version.contains(|c: char| c.is_ascii_alphanumeric()) {
        return invalid("the version part is empty");
    }
    Ok(Evr { epoch, version, release })
}

/// A version token, in sort order. Without a separator, a word can only follow a number, and a
/// number can only follow a word.
#[derive(PartialEq, Eq)]
enum Token<'a> {
    GluedWord(&'a str),
    End,
    Word(usize, &'a str),
    Number(usize, &'a str),
}

impl Token<'_> {
    fn rank(&self) -> (u8, usize, u8) {
        match self {
            Token::GluedWord(_) => (0, 0, 0),
            Token::End => (1, 0, 0),
            Token::Word(separators, _) => (2, *separators, 0),
            Token::Number(separators, _) => (2, *separators, 1),
        }
    }
}

fn next(text: &str) -> (Token<'_>, &str) {
    let (separators, text) = take_separators(text);
    match text.bytes().next() {
        None => (Token::End, text),
        Some(byte) if byte.is_ascii_digit() => {
            let (digits, rest) = take_digits(text);
            (Token::Number(separators, digits), rest)
        }
        Some(_) => {
            let (word, rest) = take(text, |byte| byte.is_ascii_alphabetic());
            let token = match separators {
                0 => Token::GluedWord(word),
                _ => Token::Word(separators, word),
            };
            (token, rest)
        }
    }
}

/// Returns the number of bytes before the next letter or digit, and the remaining text.
fn take_separators(text: &str) -> (usize, &str) {
    let rest = text.trim_start_matches(|c: char| !c.is_ascii_alphanumeric());
    (text.len() - rest.len(), rest)
}

fn compare_part(mut a: &str, mut b: &str) -> Ordering {
    loop {
        let ((token_a, rest_a), (token_b, rest_b)) = (next(a), next(b));
        let order = token_a.rank().cmp(&token_b.rank()).then_with(|| match (&token_a, &token_b) {
            (Token::Number(_, x), Token::Number(_, y)) => compare_digits(x, y),
            (Token::Word(_, x), Token::Word(_, y)) | (Token::GluedWord(x), Token::GluedWord(y)) => {
                x.cmp(y)
            }
            // The ranks are equal, so both versions have ended.
            _ => Ordering::Equal,
        });
        if order.is_ne() || token_a == Token::End {
            return order;
        }
        (a, b) = (rest_a, rest_b);
    }
}
