//! Best-effort ordering for versions without a known scheme, following Repology's libversion
//! (`doc/ALGORITHM.md`).
//!
//! Runs of digits and letters are compared in turn, and the shorter version is padded with zeros. A
//! word marks a pre-release, unless it is a known post-release word or directly follows the last
//! number (`1.0a`).
//!
//! The differences from libversion are:
//!
//! - Whole words are compared instead of their first letters.
//! - `p1` is a patch (OpenSSH, sudo, ntp).
//! - Text after a plus never makes a version older.
//! - Words before the first number are treated as the project name and ignored.

use std::cmp::Ordering;

use crate::text::{
    check, compare_digits, compare_ignoring_case, compare_lists, is_zero, strip_word, take,
    take_digits,
};
use crate::{Scheme, VersionError};

/// Compares two versions of unknown scheme. Fails if a version is empty, too long or has no digits
/// (`unknown`, `(devel)`, `latest`).
pub fn compare(a: &str, b: &str) -> Result<Ordering, VersionError> {
    Ok(compare_lists(Parts::of(a)?, Parts::of(b)?, |x, y| {
        let ((x, text_x), (y, text_y)) = (x.unwrap_or(PADDING), y.unwrap_or(PADDING));
        x.cmp(&y).then_with(|| match x {
            Rank::Number => compare_digits(text_x, text_y),
            Rank::Before | Rank::Zero | Rank::After | Rank::Letter => {
                compare_ignoring_case(text_x, text_y)
            }
        })
    }))
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// A word that makes the version older.
    Before,
    Zero,
    /// A word that makes the version newer.
    After,
    Number,
    /// A word that directly follows a number and is not directly followed by another number.
    Letter,
}

const PADDING: (Rank, &str) = (Rank::Zero, "");

struct Parts<'a> {
    rest: &'a str,
    /// The last part was a number.
    after_number: bool,
    after_plus: bool,
}

impl<'a> Parts<'a> {
    fn of(version: &'a str) -> Result<Self, VersionError> {
        let whole = check(Scheme::Fuzzy, version)?;
        match whole.find(|c: char| c.is_ascii_digit()) {
            Some(start) => {
                Ok(Self { rest: &whole[start..], after_number: false, after_plus: false })
            }
            None => Err(VersionError::invalid(Scheme::Fuzzy, whole, "contains no digits")),
        }
    }
}

impl<'a> Iterator for Parts<'a> {
    type Item = (Rank, &'a str);

    fn next(&mut self) -> Option<Self::Item> {
        let text = self.rest.trim_start_matches(|c: char| !c.is_ascii_alphanumeric());
        let separators = &self.rest[..self.rest.len() - text.len()];
        self.after_plus |= separators.contains('+');
        let touches = self.after_number && separators.is_empty();
        let (digits, rest) = take_digits(text);
        self.after_number = !digits.is_empty();
        if self.after_number {
            self.rest = rest;
            return Some(if is_zero(digits) { PADDING } else { (Rank::Number, digits) });
        }
        let (word, rest) = take(text, |byte| byte.is_ascii_alphabetic());
        self.rest = rest;
        let glued = touches && !rest.starts_with(|c: char| c.is_ascii_digit());
        (!word.is_empty()).then(|| classify(word, glued, self.after_plus))
    }
}

fn classify(word: &str, glued: bool, after_plus: bool) -> (Rank, &str) {
    let starts = |words: &[&str]| words.iter().any(|known| strip_word(word, known).is_some());
    let is = |words: &[&str]| words.iter().any(|known| word.eq_ignore_ascii_case(known));
    if starts(&["alpha", "beta", "rc", "pre", "dev", "snapshot"]) {
        (Rank::Before, word)
    } else if starts(&["post", "patch", "errata", "hotfix", "update"])
        || is(&["pl", "sp"])
        // `8u202` is an update and `9.3p1` a patch; OpenSSL's `1.0.2u` ends in a letter.
        || (!glued && is(&["p", "u"]))
        || after_plus
    {
        (Rank::After, word)
    } else if glued {
        (Rank::Letter, word)
    } else if is(&["a"]) {
        (Rank::Before, "alpha")
    } else if is(&["b"]) {
        (Rank::Before, "beta")
    } else {
        (Rank::Before, word)
    }
}
