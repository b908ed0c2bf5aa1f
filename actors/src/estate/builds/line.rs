//! Parses a tag into its *line*: the series of builds in which a newer one replaces an older one.

use std::cmp::Ordering;
use std::ops::RangeInclusive;

/// Words that mark a version as a pre-release. A number may follow without a separator.
const PRE_RELEASE_WORDS: [&str; 17] = [
    "a", "alpha", "b", "beta", "canary", "dev", "dirty", "ea", "m", "mr", "next", "nightly", "pr",
    "pre", "preview", "rc", "snapshot",
];

/// After these words, any number is a build number.
const BUILD_WORDS: [&str; 15] = [
    "build", "ci", "dev", "develop", "job", "main", "master", "mr", "nightly", "pipeline", "pr",
    "pull", "r", "rev", "run",
];

/// The lengths of a commit hash, from Git's shortest abbreviation to SHA-256.
const HASH_CHARS: RangeInclusive<usize> = 7..=64;
/// Shorter words, such as "effaced", may consist of hex digits by chance.
const HASH_WITHOUT_DIGIT_CHARS_MIN: usize = 10;
/// A smaller number may be a major version, as in `postgres:16`.
const BUILD_NUMBER_MIN: u64 = 100;
/// Products are also named after years, as in `amazonlinux:2023`.
const YEARS: RangeInclusive<u64> = 1990..=2099;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ParsedTag {
    /// Equal for the tags of one line.
    pub(super) line: String,
    /// `None` for a commit, date or build number.
    pub(super) version: Option<Version>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Version {
    numbers: Vec<u64>,
    pub(super) is_release: bool,
    /// Whether the tag also has a revision, commit or date.
    has_build: bool,
    /// Whether the tag names a commit after the release.
    is_described: bool,
}

impl Version {
    /// Returns `Equal` for two builds of one version, which only their times can order. Returns `None`
    /// if neither may replace the other.
    pub(super) fn compare(&self, other: &Self) -> Option<Ordering> {
        let mut orders = self.numbers.iter().zip(&other.numbers).map(|(own, other)| own.cmp(other));
        if let Some(order) = orders.find(|order| order.is_ne()) {
            return Some(order);
        }

        // `1.2` usually follows the newest `1.2.x`, and `1.2.3` the newest `1.2.3-r4`.
        let is_alias = self.numbers.len() != other.numbers.len()
            || self.is_described != other.is_described
            || (self.is_release && other.is_release && !(self.has_build && other.has_build));
        (!is_alias).then(|| self.is_release.cmp(&other.is_release))
    }
}

/// Returns `None` for a tag that is its own line, such as `latest`.
pub(super) fn parse(tag: &str, has_minor_lines: bool) -> Option<ParsedTag> {
    let tag = tag.to_ascii_lowercase();
    let words: Vec<&str> = tag.split(['-', '_']).collect();

    let version =
        words.iter().enumerate().find_map(|(at, word)| Some((at, leading_version(word)?)));
    let Some((position, (numbers, rest))) = version else { return parse_build(&words) };

    // In `16-alpine3.18` or `20261231-node-22.1`, the version is that of a variant.
    let prefix = &words[..position];
    if is_dotted_date(&numbers) || prefix.iter().any(|word| is_number(word) || is_hash(word)) {
        return parse_build(&words);
    }

    let rest = Some(rest.trim_start_matches('.')).filter(|rest| !rest.is_empty());
    let suffix: Vec<&str> = rest.into_iter().chain(words[position + 1..].iter().copied()).collect();
    let (variant, version) = parse_suffix(numbers, &suffix);

    let series = &version.numbers[..if has_minor_lines { 2 } else { 1 }];
    let line = format!("version {} {series:?} {}", prefix.join("-"), variant.join("-"));
    Some(ParsedTag { line, version: Some(version) })
}

/// Returns true for the tag of a pull request, such as `pr-42`.
pub(super) fn is_pull_request(tag: &str) -> bool {
    let tag = tag.to_ascii_lowercase();
    let mut names = tag.split(['-', '_']).map(|word| word.trim_end_matches(char::is_numeric));
    names.any(|name| ["mr", "pr", "pull"].contains(&name))
}

/// Splits `v1.2.3rc1` into its numbers, of which it needs two, and `rc1`.
fn leading_version(word: &str) -> Option<(Vec<u64>, &str)> {
    let word = word.strip_prefix('v').unwrap_or(word);
    let end = word.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(word.len());

    let numbers = word[..end].trim_end_matches('.').split('.').map(|number| number.parse().ok());
    let numbers: Vec<u64> = numbers.collect::<Option<_>>()?;
    (numbers.len() >= 2).then(|| (numbers, &word[end..]))
}

/// Returns the words that name a variant, and the version that the other words describe.
fn parse_suffix<'a>(numbers: Vec<u64>, words: &[&'a str]) -> (Vec<&'a str>, Version) {
    let mut version = Version { numbers, is_release: true, has_build: false, is_described: false };
    let mut variant = Vec::new();
    let mut follows_variant = false;

    for word in words {
        let name = word.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.');
        // `git describe` names a commit after a release as `1.2.3-4-gabc1234`.
        let is_described = word.strip_prefix('g').is_some_and(is_hash);
        // `1.2.3-dev` is also a common name for a variant with development tools.
        let is_pre_release = is_described || PRE_RELEASE_WORDS.contains(&name);
        let is_variant_word = *word == "dev";

        let is_small_number = word.parse::<u64>().is_ok_and(|number| !is_build_number(number));
        let is_build = is_hash(word)
            || is_timestamp(word)
            || ["build", "r", "rev"].contains(&name)
            || (is_number(word) && !(is_small_number && follows_variant));

        version.is_release &= !is_pre_release;
        version.has_build |= is_build;
        version.is_described |= is_described;
        follows_variant = !is_pre_release && !is_build;
        if follows_variant || is_variant_word {
            variant.push(*word);
        }
    }
    (variant, version)
}

fn parse_build(words: &[&str]) -> Option<ParsedTag> {
    let mut fixed = Vec::new();
    let mut rest = words;
    let mut previous = "";

    while let [word, ..] = rest {
        let length = build_length(rest, previous);
        if length == 0 {
            fixed.push(*word);
        }
        previous = word;
        rest = &rest[length.max(1)..];
    }

    let line = format!("build {}", fixed.join("-"));
    (fixed.len() < words.len()).then_some(ParsedTag { line, version: None })
}

/// Returns how many of the first words are a commit, date or build number.
fn build_length(words: &[&str], previous: &str) -> usize {
    let numbers: Vec<u64> = words.iter().map_while(|word| word.parse().ok()).collect();
    if is_dotted_date(&numbers) {
        return numbers.len();
    }

    let word = words[0];
    let name = word.trim_end_matches(|c: char| c.is_ascii_digit());
    let is_build = match numbers.first() {
        Some(number) => is_build_number(*number) || BUILD_WORDS.contains(&previous),
        None => {
            is_hash(word.strip_prefix('g').unwrap_or(word))
                || is_timestamp(word)
                || (name != word && ["build", "pr"].contains(&name))
                || leading_version(word).is_some_and(|(numbers, _)| is_dotted_date(&numbers))
        }
    };
    usize::from(is_build)
}

fn is_number(word: &str) -> bool {
    !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_build_number(number: u64) -> bool {
    number >= BUILD_NUMBER_MIN && !YEARS.contains(&number)
}

fn is_hash(word: &str) -> bool {
    let has_digit = word.bytes().any(|byte| byte.is_ascii_digit());
    HASH_CHARS.contains(&word.len())
        && word.bytes().all(|byte| byte.is_ascii_hexdigit())
        && (has_digit || word.len() >= HASH_WITHOUT_DIGIT_CHARS_MIN)
}

/// Recognizes `20261231t120000z`.
fn is_timestamp(word: &str) -> bool {
    let parts = word.trim_end_matches('z').split_once('t');
    parts.is_some_and(|(date, time)| date.len() == 8 && is_number(date) && is_number(time))
}

/// Recognizes `2026.12.31` and `20261231.4`.
fn is_dotted_date(numbers: &[u64]) -> bool {
    match numbers {
        [year, 1..=12, 1..=31, ..] if YEARS.contains(year) => true,
        [date, _, ..] => YEARS.contains(&(date / 10_000)),
        [] | [_] => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(tag: &str) -> Option<String> {
        parse(tag, false).map(|parsed| parsed.line)
    }

    fn compare(one: &str, other: &str) -> Option<Ordering> {
        let version = |tag| parse(tag, false).unwrap().version.unwrap();
        version(one).compare(&version(other))
    }

    #[test]
    fn tags_of_one_series_share_a_line() {
        for tags in [
            &["1.0.5", "v1.0.6", "1.9", "1.2.0-rc.1", "1.2.0rc1", "1.2.3-4-g0a1b2c3"][..],
            &["1.2.3-0a1b2c3", "1.2.4-SNAPSHOT", "1.2.5-build.7", "1.3.0-20261231"],
            &["1.1-alpine", "1.2.3-alpine", "1.3.0-beta2-alpine"],
            &["7.2.4-debian-12-r9", "7.4.0-debian-12-r0"],
            &["release-1.0.0", "release-1.1.0"],
            &["0a1b2c3", "1234567", "20261231", "2026-12-31", "2026.12.31", "20261231.4", "118"],
            &["main-0a1b2c3", "main-7", "main-20261231T120000Z-0a1b2c3"],
            &["sha-0a1b2c3", "sha-abcdefabcdefabcdefabcdefabcdefabcdefabcd"],
            &["pr-9", "pr-12-0a1b2c3"],
            &["bookworm-20240110-slim", "bookworm-20261231-slim"],
        ] {
            assert!(line(tags[0]).is_some(), "{tags:?}");
            for tag in tags {
                assert_eq!(line(tag), line(tags[0]), "{tag}");
            }
        }
    }

    #[test]
    fn other_series_have_other_lines() {
        for (one, other) in [
            ("15.4", "16.1"),
            ("1.1", "1.2-alpine"),
            ("1.2-alpine3.18", "1.3-alpine3.19"),
            ("3.9.6-jdk-17", "3.9.7-jdk-21"),
            ("1.2.3", "1.2.4-dev"),
            ("api-1.0.0", "worker-1.0.1"),
            ("main-0a1b2c3", "pr-12-0a1b2c3"),
            ("0a1b2c3", "0a1b2c3-debug"),
            ("0a1b2c3", "1.0.0"),
            ("bookworm-20261231", "trixie-20261231"),
        ] {
            assert_ne!(line(one), line(other), "{one}, {other}");
        }
    }

    #[test]
    fn names_and_major_versions_are_their_own_lines() {
        let tags =
            "latest prod effaced 16 v2 16-alpine3.18 jdk-17 2023 2019-latest ltsc2022 18-node-22.1";
        for tag in tags.split(' ').chain(["", "-", "..", "1..2"]) {
            assert_eq!(line(tag), None, "{tag}");
        }
    }

    #[test]
    fn a_repository_can_keep_a_line_for_each_minor_version() {
        let line = |tag| parse(tag, true).unwrap().line;
        assert_eq!(line("3.11.2-slim"), line("3.11.9-slim"));
        assert_ne!(line("3.11.2-slim"), line("3.12.0-slim"));
    }

    #[test]
    fn versions_are_ordered_unless_one_may_be_an_alias() {
        assert_eq!(compare("1.0.10", "1.0.9"), Some(Ordering::Greater));
        assert_eq!(compare("1.3", "1.2.9"), Some(Ordering::Greater));
        assert_eq!(compare("1.2.0", "1.2.0-rc.2"), Some(Ordering::Greater));
        assert_eq!(compare("1.2.0-rc.1", "1.2.0-rc.2"), Some(Ordering::Equal));
        assert_eq!(compare("1.2.0-r1", "1.2.0-r2"), Some(Ordering::Equal));
        assert_eq!(compare("1.2", "1.2.9"), None);
        assert_eq!(compare("1.2.0", "1.2.0-r2"), None);
        assert_eq!(compare("1.2.0", "v1.2.0"), None);
        assert_eq!(compare("v1.2.0", "v1.2.0-5-g3f9c2ab"), None);
    }
}
