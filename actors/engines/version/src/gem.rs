//! RubyGems versions, following the documentation of `Gem::Version`.
//!
//! A version consists of numeric and alphabetic segments. An alphabetic segment marks a
//! pre-release, and a hyphen means `.pre.`. A trailing platform from a file name
//! (`1.2.3-x86_64-linux`) is ignored.

use std::cmp::Ordering;

use crate::text::{
    check, compare_digits, compare_lists, compare_numbers, is_number, is_plain, is_zero, take,
};
use crate::{Scheme, VersionError};

/// Compares two gem versions. Fails if a version is empty, too long or does not match
/// `Gem::Version`'s pattern.
pub fn compare(a: &str, b: &str) -> Result<Ordering, VersionError> {
    let (a, b) = (check(Scheme::Gem, a)?, check(Scheme::Gem, b)?);
    // Fast path for plain dotted numbers.
    if is_plain(a) && is_plain(b) {
        return Ok(compare_numbers(a, b));
    }
    Ok(compare_lists(parse(a)?, parse(b)?, |x, y| {
        let (x, y) = (x.unwrap_or("0"), y.unwrap_or("0"));
        match (is_number(x), is_number(y)) {
            (true, true) => compare_digits(x, y),
            (false, false) => x.cmp(y),
            (x, y) => x.cmp(&y),
        }
    }))
}

/// Prefixes of the platform part of a gem's file name.
const PLATFORMS: [&str; 14] = [
    "x86",
    "x64",
    "i386",
    "i486",
    "i586",
    "i686",
    "amd64",
    "arm",
    "aarch64",
    "java",
    "jruby",
    "universal",
    "mswin",
    "ppc",
];

/// Returns the segments, without trailing zeros or zeros before the first word.
fn parse(whole: &str) -> Result<Vec<&str>, VersionError> {
    let invalid = |reason| VersionError::invalid(Scheme::Gem, whole, reason);
    let bare = match whole.split_once('-') {
        Some((bare, tail)) if PLATFORMS.iter().any(|name| tail.starts_with(name)) => bare,
        Some(_) | None => whole,
    };
    if !bare.starts_with(|c: char| c.is_ascii_digit()) {
        return Err(invalid("must start with a number"));
    }
    let mut segments = Segments { list: Vec::with_capacity(8), has_word: false };
    for (index, dashed) in bare.split('-').enumerate() {
        if index > 0 {
            segments.push("pre");
        }
        for mut part in dashed.split('.') {
            if part.is_empty() || !part.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
                return Err(invalid("expected letters and digits separated by dots"));
            }
            while !part.is_empty() {
                let digits = part.starts_with(|c: char| c.is_ascii_digit());
                let (segment, rest) = take(part, |byte| byte.is_ascii_digit() == digits);
                segments.push(segment);
                part = rest;
            }
        }
    }
    segments.trim();
    Ok(segments.list)
}

struct Segments<'a> {
    list: Vec<&'a str>,
    has_word: bool,
}

impl<'a> Segments<'a> {
    fn push(&mut self, segment: &'a str) {
        if !self.has_word && !is_number(segment) {
            self.trim();
            self.has_word = true;
        }
        self.list.push(segment);
    }

    fn trim(&mut self) {
        while self.list.last().is_some_and(|segment| is_zero(segment)) {
            self.list.pop();
        }
    }
}
