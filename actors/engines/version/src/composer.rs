//! PHP package versions, following Composer's "Versions and constraints", `VersionParser` in
//! composer/semver, and PHP's `version_compare`.
//!
//! A version has up to four numbers (missing ones are zero), then a stability (`alpha`, `beta`,
//! `RC`, `patch`) with its own numbers, then `-dev`. The branch `2.x-dev` is newer than all 2.x
//! releases. Composer does not order named branches (`dev-main`). Here they are newer than every
//! release, as `dev-master` was in Composer 1, so that old advisories do not match them. Dates may
//! use hyphens (`2010-01-02`) and equal their dotted form.

use std::cmp::Ordering;
use std::iter::repeat_n;

use crate::text::{
    check, compare_digits, compare_lists, order_digits, strip_word, take, take_numbers,
};
use crate::{Scheme, VersionError};

/// Compares two Composer versions. Fails if a version is empty, too long or does not match
/// Composer's patterns.
pub fn compare(a: &str, b: &str) -> Result<Ordering, VersionError> {
    Ok(match (parse(a)?, parse(b)?) {
        (Version::Branch(x), Version::Branch(y)) => x.cmp(y),
        (Version::Branch(_), Version::Release(_)) => Ordering::Greater,
        (Version::Release(_), Version::Branch(_)) => Ordering::Less,
        (Version::Release(x), Version::Release(y)) => {
            compare_lists(x.numbers(), y.numbers(), order_digits)
                .then_with(|| compare_lists(x.tokens(), y.tokens(), order_token))
        }
    })
}

enum Version<'a> {
    Branch(&'a str),
    Release(Release<'a>),
}

struct Release<'a> {
    /// Numbers between [`SEPARATORS`].
    core: &'a str,
    /// Whether `.x` follows the numbers.
    open: bool,
    stability: Option<u8>,
    /// The numbers after the stability, separated by any dots or hyphens.
    count: &'a str,
    dev: bool,
}

/// Dates may use any of these separators; other versions use only dots.
const SEPARATORS: [char; 3] = ['.', '-', ':'];
/// The number that Composer substitutes for each `x` in a branch version.
const OPEN: &str = "9999999";

/// Ranks of the tokens after the numbers. The end of the version sorts between a release candidate
/// and a number.
const DEV: u8 = 0;
const END: u8 = 4;
const NUMBER: u8 = 5;
const STABILITIES: [(&str, u8); 8] =
    [("alpha", 1), ("a", 1), ("beta", 2), ("b", 2), ("rc", 3), ("patch", 6), ("pl", 6), ("p", 6)];

fn order_token(a: Option<(u8, &str)>, b: Option<(u8, &str)>) -> Ordering {
    let ((rank_a, digits_a), (rank_b, digits_b)) = (a.unwrap_or((END, "")), b.unwrap_or((END, "")));
    rank_a.cmp(&rank_b).then_with(|| compare_digits(digits_a, digits_b))
}

impl<'a> Release<'a> {
    fn numbers(&self) -> impl Iterator<Item = &'a str> {
        let written = self.core.split(SEPARATORS).count();
        let open = if self.open { 4_usize.saturating_sub(written) } else { 0 };
        self.core.split(SEPARATORS).chain(repeat_n(OPEN, open))
    }

    fn tokens(&self) -> impl Iterator<Item = (u8, &'a str)> {
        let numbers = self.count.split(SEPARATORS).filter(|number| !number.is_empty());
        let stability = self.stability.map(|rank| (rank, ""));
        stability
            .into_iter()
            .chain(numbers.map(|number| (NUMBER, number)))
            .chain(self.dev.then_some((DEV, "")))
    }
}

fn parse(version: &str) -> Result<Version<'_>, VersionError> {
    let whole = check(Scheme::Composer, version)?;
    if let Some(name) = strip_word(whole, "dev-") {
        return Ok(Version::Branch(name));
    }
    if matches!(whole, "master" | "trunk" | "default") {
        return Ok(Version::Branch(whole));
    }
    let bare = whole.strip_prefix(['v', 'V']).unwrap_or(whole);
    let bare = bare.split_once('+').map_or(bare, |(bare, _)| bare);
    // Hyphens and colons separate numbers only in a date, which starts with a year.
    let dated = take(bare, |byte| byte.is_ascii_digit()).0.len() >= 4;
    let (core, rest) = take_numbers(bare, if dated { b".-:" } else { b"." });
    let unwild = rest.trim_start_matches(".x").trim_start_matches(".X").trim_start_matches(".*");
    let open = unwild.len() < rest.len();
    match modifier(unwild) {
        Some((stability, count, dev)) if !core.is_empty() && (!open || dev) => {
            Ok(Version::Release(Release { core, open, stability, count, dev }))
        }
        Some(_) | None => Err(VersionError::invalid(
            Scheme::Composer,
            whole,
            "does not match Composer's version syntax",
        )),
    }
}

/// Parses `[._-]?(stability numbers?)?([.-]?dev)?`.
fn modifier(text: &str) -> Option<(Option<u8>, &str, bool)> {
    let bare = text.strip_prefix(['.', '_', '-']).unwrap_or(text);
    let (word, rest) = take(bare, |byte| byte.is_ascii_alphabetic());
    if word.is_empty() {
        return text.is_empty().then_some((None, "", false));
    }
    if word.eq_ignore_ascii_case("dev") && rest.is_empty() {
        return Some((None, "", true));
    }
    let (count, rest) = take(rest, |byte| byte.is_ascii_digit() || matches!(byte, b'.' | b'-'));
    let dev = rest.eq_ignore_ascii_case("dev");
    if !rest.is_empty() && !dev {
        return None;
    }
    if word.eq_ignore_ascii_case("stable") {
        return Some((None, "", false));
    }
    let rank = STABILITIES.iter().find(|(known, _)| word.eq_ignore_ascii_case(known))?.1;
    Some((Some(rank), count, dev))
}
