//! Helpers that all schemes share: validation, and comparison of digit strings and lists.

use std::borrow::Cow;
use std::cmp::Ordering;

use crate::limits::{RANGE_BYTES_MAX, VERSION_BYTES_MAX};
use crate::{Scheme, VersionError};

/// Trims whitespace and rejects input that no scheme accepts: empty or overlong text, and control
/// characters, including inner line breaks.
pub(crate) fn check(scheme: Scheme, version: &str) -> Result<&str, VersionError> {
    if version.len() > VERSION_BYTES_MAX {
        return Err(VersionError::TooLong { scheme, bytes: version.len() });
    }
    // Fast path for printable ASCII, which avoids Unicode classification.
    if !version.is_empty() && version.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Ok(version);
    }
    let version = version.trim();
    if version.is_empty() {
        return Err(VersionError::Empty { scheme });
    }
    if version.chars().any(char::is_control) {
        return Err(VersionError::invalid(scheme, version, "contains a control character"));
    }
    Ok(version)
}

/// Trims a range expression and rejects it if it is too long.
pub(crate) fn check_range(scheme: Scheme, range: &str) -> Result<&str, VersionError> {
    if range.len() > RANGE_BYTES_MAX {
        return Err(VersionError::RangeTooLong { scheme, bytes: range.len() });
    }
    Ok(range.trim())
}

/// True for a non-empty run of ASCII digits.
pub(crate) fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// True when a run of digits is the number zero (or empty).
pub(crate) fn is_zero(digits: &str) -> bool {
    digits.bytes().all(|byte| byte == b'0')
}

/// Compares two runs of ASCII digits as numbers of any size; an empty one is zero.
pub(crate) fn compare_digits(a: &str, b: &str) -> Ordering {
    let (a, b) = (a.as_bytes(), b.as_bytes());
    if a.len() == b.len() {
        return a.cmp(b);
    }
    let (a, b) = (without_zeros(a), without_zeros(b));
    a.len().cmp(&b.len()).then_with(|| a.cmp(b))
}

fn without_zeros(digits: &[u8]) -> &[u8] {
    let zeros = digits.iter().take_while(|byte| **byte == b'0').count();
    &digits[zeros..]
}

/// Compares strings, ignoring ASCII case.
pub(crate) fn compare_ignoring_case(a: &str, b: &str) -> Ordering {
    a.bytes().map(|x| x.to_ascii_lowercase()).cmp(b.bytes().map(|y| y.to_ascii_lowercase()))
}

/// Compares two lists item by item, padding the shorter list with `None`.
pub(crate) fn compare_lists<T>(
    a: impl IntoIterator<Item = T>,
    b: impl IntoIterator<Item = T>,
    order: impl Fn(Option<T>, Option<T>) -> Ordering,
) -> Ordering {
    let (mut a, mut b) = (a.into_iter().fuse(), b.into_iter().fuse());
    loop {
        let (x, y) = (a.next(), b.next());
        if x.is_none() && y.is_none() {
            return Ordering::Equal;
        }
        let order = order(x, y);
        if order.is_ne() {
            return order;
        }
    }
}

/// Compares dot-separated numbers, padding the shorter list with zeros.
pub(crate) fn compare_numbers(mut a: &str, mut b: &str) -> Ordering {
    loop {
        let ((x, rest_a), (y, rest_b)) = (take_digits(a), take_digits(b));
        let order = compare_digits(x, y);
        if order.is_ne() || (rest_a.is_empty() && rest_b.is_empty()) {
            return order;
        }
        // Skip the dots.
        (a, b) = (rest_a.get(1..).unwrap_or_default(), rest_b.get(1..).unwrap_or_default());
    }
}

/// Compares dot-prefixed numbers (`.1.02`) using `order`. If they are otherwise equal, the longer
/// list is newer.
pub(crate) fn compare_components(
    mut a: &str,
    mut b: &str,
    order: fn(&str, &str) -> Ordering,
) -> Ordering {
    while let (Some(x), Some(y)) = (a.strip_prefix('.'), b.strip_prefix('.')) {
        let ((x, rest_a), (y, rest_b)) = (take_digits(x), take_digits(y));
        let order = order(x, y);
        if order.is_ne() {
            return order;
        }
        (a, b) = (rest_a, rest_b);
    }
    b.is_empty().cmp(&a.is_empty())
}

/// [`compare_digits`] for [`compare_lists`]: an absent number is zero.
pub(crate) fn order_digits(a: Option<&str>, b: Option<&str>) -> Ordering {
    compare_digits(a.unwrap_or_default(), b.unwrap_or_default())
}

/// Splits off the longest prefix whose bytes satisfy `keep`. `keep` must accept ASCII only, so that
/// the cut is on a character boundary.
pub(crate) fn take(text: &str, keep: impl Fn(u8) -> bool) -> (&str, &str) {
    let end = text.bytes().position(|byte| !keep(byte)).unwrap_or(text.len());
    text.split_at(end)
}

/// Splits off leading digits.
pub(crate) fn take_digits(text: &str) -> (&str, &str) {
    take(text, |byte| byte.is_ascii_digit())
}

/// Returns true if the text contains only dot-separated numbers.
pub(crate) fn is_plain(text: &str) -> bool {
    !text.is_empty() && take_numbers(text, b".").1.is_empty()
}

/// Splits off leading numbers that are joined by `separators`, such as `1.2.3`. The prefix is empty
/// if the text does not start with a digit.
pub(crate) fn take_numbers<'a>(text: &'a str, separators: &[u8]) -> (&'a str, &'a str) {
    let bytes = text.as_bytes();
    let is_digit = |index: usize| bytes.get(index).is_some_and(u8::is_ascii_digit);
    let separates = |index: usize| {
        index > 0
            && bytes.get(index).is_some_and(|byte| separators.contains(byte))
            && is_digit(index + 1)
    };
    let mut end = 0;
    while is_digit(end) || separates(end) {
        end += 1;
    }
    text.split_at(end)
}

/// Strips a prefix, ignoring ASCII case.
pub(crate) fn strip_word<'a>(text: &'a str, word: &str) -> Option<&'a str> {
    let found = text.get(..word.len())?;
    found.eq_ignore_ascii_case(word).then(|| &text[word.len()..])
}

/// Converts to lowercase, borrowing the text if it already is.
pub(crate) fn lower_case(text: &str) -> Cow<'_, str> {
    let lower = |byte: u8| byte.is_ascii() && !byte.is_ascii_uppercase();
    if text.bytes().all(lower) { Cow::Borrowed(text) } else { Cow::Owned(text.to_lowercase()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digits_compare_as_numbers_of_any_size() {
        assert_eq!(compare_digits("007", "7"), Ordering::Equal);
        assert_eq!(compare_digits("9", "10"), Ordering::Less);
        assert_eq!(compare_digits("", "0"), Ordering::Equal);
        let (huge, next) = ("9".repeat(900), format!("1{}", "0".repeat(900)));
        assert_eq!(compare_digits(&huge, &next), Ordering::Less);
    }

    #[test]
    fn numbers_end_before_a_separator_that_no_digit_follows() {
        assert_eq!(take_numbers("1.20.3-rc", b"."), ("1.20.3", "-rc"));
        assert_eq!(take_numbers("1..2", b"."), ("1", "..2"));
        assert_eq!(take_numbers("1.", b"."), ("1", "."));
        assert_eq!(take_numbers(".1", b"."), ("", ".1"));
        assert_eq!(take_numbers("1.2-3-x", b".-"), ("1.2-3", "-x"));
        assert_eq!(compare_numbers("1.0", "1"), Ordering::Equal);
        assert_eq!(compare_numbers("1.0.1", "1"), Ordering::Greater);
    }
}
