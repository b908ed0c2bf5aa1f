//! Java runtime versions, following JEP 223 and JEP 322 (`java.lang.Runtime.Version`) and the
//! formats of Java 8 and earlier.
//!
//! Current versions look like `17.0.9+9-LTS` or `21-ea+35`. `1.8.0_392-b08`, `8u392` and
//! `1.8.0:update392` (NVD's form) are all Java 8 update 392, or `8.0.392`. Java allows any word as
//! a pre-release, but distributors put other labels there (`8u392-jre`), so only known words count.

use std::cmp::Ordering;

use crate::text::{
    check, compare_digits, compare_numbers, is_number, strip_word, take_digits, take_numbers,
};
use crate::{Scheme, VersionError};

/// Compares two Java versions. A version without a build number is older than the same version with
/// a build number. Fails if a version is empty or too long, does not start with a number, or has an
/// unexpected separator.
pub fn compare(a: &str, b: &str) -> Result<Ordering, VersionError> {
    let (a, b) = (parse(a)?, parse(b)?);
    Ok(compare_digits(a.feature, b.feature)
        .then_with(|| compare_digits(a.interim, b.interim))
        .then_with(|| compare_numbers(a.updates, b.updates))
        .then_with(|| a.pre.is_empty().cmp(&b.pre.is_empty()))
        .then_with(|| a.pre.cmp(b.pre))
        .then_with(|| a.build.is_some().cmp(&b.build.is_some()))
        .then_with(|| compare_digits(a.build.unwrap_or_default(), b.build.unwrap_or_default())))
}

/// Strips the build number, which advisories omit.
#[must_use]
pub fn without_build(version: &str) -> &str {
    let is_new = parse(version).is_ok_and(|found| compare_digits(found.feature, "8").is_gt());
    let mark = version.find(|c: char| c == '+' || (is_new && c == '_'));
    let named = version.match_indices("-b").map(|(at, _)| at).find(|at| {
        let name = version[at + 2..].split(['-', '+']).next();
        name.is_some_and(is_number)
    });
    let end = mark.into_iter().chain(named).min();
    end.map_or(version, |end| &version[..end])
}

/// Prefixes of pre-release labels.
const PRE_RELEASES: [&str; 5] = ["ea", "internal", "alpha", "beta", "rc"];

struct Version<'a> {
    feature: &'a str,
    interim: &'a str,
    /// The dot-separated update, patch and vendor-specific numbers.
    updates: &'a str,
    pre: &'a str,
    build: Option<&'a str>,
}

fn parse(version: &str) -> Result<Version<'_>, VersionError> {
    let whole = check(Scheme::Jvm, version)?;
    let invalid = |reason| Err(VersionError::invalid(Scheme::Jvm, whole, reason));
    // Before Java 9, the feature release was the second number.
    let old =
        whole.strip_prefix("1.").filter(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
    let (numbers, mut rest) = take_numbers(old.unwrap_or(whole), b".");
    if numbers.is_empty() {
        return invalid("a number is missing");
    }
    let (feature, tail) = numbers.split_once('.').unwrap_or((numbers, ""));
    let (interim, mut updates) = tail.split_once('.').unwrap_or((tail, ""));
    let mut build = None;
    if let Some((number, tail)) = take_update(rest) {
        let is_old = old.is_some() || compare_digits(feature, "8").is_le();
        // Image tags use `17.0.9_9`, because they cannot contain a plus.
        if is_old && updates.is_empty() {
            updates = number;
        } else {
            build = Some(number);
        }
        rest = tail;
    }
    let (remarks, tail) = rest.split_once('+').unwrap_or((rest, ""));
    if !remarks.is_empty() && !remarks.starts_with(['-', '.']) {
        return invalid("unexpected text after the numbers");
    }
    let mut pre = "";
    for remark in remarks.split('-') {
        let number = remark.strip_prefix('b').filter(|number| is_number(number));
        let is_pre = PRE_RELEASES.iter().any(|word| remark.starts_with(word));
        // Labels after the build number describe the build, not a pre-release.
        if build.is_none() && number.is_some() {
            build = number;
        } else if build.is_none() && pre.is_empty() && is_pre {
            pre = remark;
        }
    }
    build = build.or(Some(take_digits(tail).0).filter(|number| !number.is_empty()));
    Ok(Version { feature, interim, updates, pre, build })
}

/// Parses the update number in `_392`, `u392`, `-update392` or `:update_392`, and returns it with
/// the remaining text.
fn take_update(text: &str) -> Option<(&str, &str)> {
    let rest = text.strip_prefix(['_', '-', ':']).unwrap_or(text);
    let named = strip_word(rest, "update").or_else(|| strip_word(rest, "u"));
    let (number, tail) = match named {
        Some(rest) => take_digits(rest.strip_prefix('_').unwrap_or(rest)),
        None if rest.len() < text.len() => take_digits(rest),
        None => ("", rest),
    };
    (!number.is_empty()).then_some((number, tail))
}
