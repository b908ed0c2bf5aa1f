//! Parses a tag into its *line*: the series of builds in which a newer one replaces an older one.
//!
//! A tag is only a hint, and the leader also compares the builds. The parser knows the general parts of
//! tags (versions, counters, dates and hashes), and no scheme of a single tool.

use std::cmp::Ordering;
use std::ops::RangeInclusive;

/// Words that mark a version as a pre-release. A number may follow without a separator.
const PRE_RELEASE_WORDS: [&str; 13] = [
    "a", "alpha", "b", "beta", "canary", "dev", "m", "next", "nightly", "pre", "preview", "rc",
    "snapshot",
];
const PULL_REQUEST_WORDS: [&str; 5] = ["merge", "mr", "pr", "pull", "pullrequest"];
/// After these words, a number of any size is a counter.
const COUNTER_WORDS: [&str; 6] = ["b", "build", "pipeline", "rev", "revision", "run"];

/// The lengths of a commit hash, from Git's shortest abbreviation to SHA-256.
const HASH_CHARS: RangeInclusive<usize> = 7..=64;
/// Shorter words, such as "effaced", may consist of hex digits by chance.
const HASH_WITHOUT_DIGIT_CHARS_MIN: usize = 8;
/// A smaller number may be a major version, as in `postgres:16`.
const COUNTER_MIN: u64 = 100;
/// A smaller number may be a version without its dot, as in `py311` or `ubuntu-2404`.
const CERTAIN_COUNTER_MIN: u64 = 10_000;
/// Products are also named after years, as in `amazonlinux:2023`.
const YEARS: RangeInclusive<u64> = 2000..=2039;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ParsedTag {
    /// The words that do not change between builds.
    variant: Vec<String>,
    /// The numbers of a dotted version. Empty for any other tag.
    pub version: Vec<u64>,
    /// Counters and the parts of dates.
    pub counters: Vec<u64>,
    /// The first counter that may also be the version of a variant.
    pub doubtful_counter: Option<u64>,
    /// A hash, or a date or counter that is as long.
    pub stamp: Option<String>,
    pub is_pre_release: bool,
    pub is_pull_request: bool,
}

/// Returns a name that is equal for the tags of one line.
#[must_use]
pub fn name(tag: &str, has_minor_lines: bool) -> String {
    ParsedTag::new(tag).line(has_minor_lines).unwrap_or_else(|| format!("tag {tag}"))
}

/// Like [`name`] without minor lines, but `2026.12.31` and `2027.01.01` get the same name.
#[must_use]
pub fn name_across_years(tag: &str) -> String {
    let mut parsed = ParsedTag::new(tag);
    if let Some(year) = parsed.version.first_mut().filter(|major| YEARS.contains(major)) {
        *year = *YEARS.start();
    }

    parsed.line(false).unwrap_or_else(|| name(tag, false))
}

impl ParsedTag {
    #[must_use]
    pub fn new(tag: &str) -> Self {
        let tag = tag.to_ascii_lowercase();
        let words: Vec<&str> = tag.split(['-', '_']).collect();

        let mut parsed = Self::default();
        let mut tokens: Vec<&str> = Vec::new();
        for word in words {
            // In `16-alpine-3.18` or `20261231-node-22.1`, the version is that of a variant.
            let mut earlier = tokens.iter().map(|it| it.trim_end_matches('.'));
            let is_first = !parsed.is_version() && !earlier.any(|it| is_number(it) || is_hash(it));
            let ends_date =
                matches!(tokens[..], [.., year, month] if starts_with_date(&[year, month, word]));

            match leading_version(word) {
                Some((version, rest)) if is_first => {
                    parsed.read(&std::mem::take(&mut tokens));
                    parsed.version = version;
                    tokens.extend(rest.split_inclusive('.'));
                }
                Some(_) | None if is_variant_version(word) && !ends_date => tokens.push(word),
                Some(_) | None => tokens.extend(word.split_inclusive('.')),
            }
        }

        parsed.read(&tokens);
        parsed
    }

    /// Returns `None` for a tag that is its own line, such as `latest`.
    #[must_use]
    pub fn line(&self, has_minor_lines: bool) -> Option<String> {
        let variant = self.variant.join("-");
        let Some(series) = self.version.get(..if has_minor_lines { 2 } else { 1 }) else {
            return self.names_build().then(|| format!("build {variant}"));
        };

        // `1.2.3-4-gabc1234` is a commit near a release, and may be before or after it.
        let kind = if self.stamp.is_some() { "snapshot" } else { "version" };
        Some(format!("{kind} {series:?} {variant}"))
    }

    #[must_use]
    pub const fn is_version(&self) -> bool {
        !self.version.is_empty()
    }

    #[must_use]
    pub const fn is_preview(&self) -> bool {
        self.is_pre_release || self.is_pull_request
    }

    /// Returns `Equal` for two builds of one version or without versions, and `None` if one tag may be an
    /// alias that follows the other.
    #[must_use]
    pub fn compare_versions(&self, other: &Self) -> Option<Ordering> {
        let mut orders = self.version.iter().zip(&other.version).map(|(own, other)| own.cmp(other));
        if let Some(order) = orders.find(|order| order.is_ne()) {
            return Some(order);
        }

        // `1.2` usually follows the newest `1.2.x`, and `1.2.3` the newest `1.2.3-r4`.
        let are_releases = !self.is_preview() && !other.is_preview();
        let is_alias = self.version.len() != other.version.len()
            || (are_releases && !(self.names_build() && other.names_build()));
        (!is_alias).then(|| other.is_preview().cmp(&self.is_preview()))
    }

    const fn names_build(&self) -> bool {
        self.stamp.is_some() || !self.counters.is_empty() || self.is_pull_request
    }

    /// Reads the tokens before or after the version. Each includes the dot that follows it.
    fn read(&mut self, dotted: &[&str]) {
        let tokens: Vec<&str> = dotted.iter().map(|it| it.trim_end_matches('.')).collect();
        let mut expects_counter = false;

        for (index, token) in tokens.iter().enumerate() {
            let word = token.trim_end_matches(|c: char| c.is_ascii_digit());
            let number = token[word.len()..].parse::<u64>().ok();
            let neighbors = &tokens[index.saturating_sub(1)..tokens.len().min(index + 2)];

            if is_hash(token) || is_timestamp(token) {
                self.stamp = Some((*token).to_owned());
                self.counters.extend(number.filter(|_| word.is_empty()));
                expects_counter = is_number(token) || is_timestamp(token);
            } else if let Some(number) = number.filter(|_| word.is_empty()) {
                let is_certain = expects_counter || starts_with_date(&tokens[index..]);
                // Semantic Versioning counts as in `1.2.3-4` and `1.2.3-topic.4`.
                let is_revision =
                    self.is_version() && (index == 0 || dotted[index - 1].ends_with('.'));
                let is_of_pull_request = neighbors.iter().any(|it| PULL_REQUEST_WORDS.contains(it));

                // The number of a pull request says nothing about the order of builds.
                self.is_pull_request |= is_of_pull_request;
                expects_counter =
                    is_of_pull_request || self.read_number(number, is_certain, is_revision);
            } else {
                expects_counter = self.read_word(token, word, number);
            }
        }
    }

    /// Returns true if the number is a counter.
    fn read_number(&mut self, number: u64, is_certain: bool, is_revision: bool) -> bool {
        let is_certain = is_certain || number >= CERTAIN_COUNTER_MIN;
        let is_likely = is_revision || (number >= COUNTER_MIN && !YEARS.contains(&number));
        if !is_certain && !is_likely {
            self.variant.push(number.to_string());
            return false;
        }

        if !is_certain {
            self.doubtful_counter.get_or_insert(number);
        }
        self.counters.push(number);
        true
    }

    /// Reads a token that consists of `word` and `number`. Returns true if a counter may follow.
    fn read_word(&mut self, token: &str, word: &str, number: Option<u64>) -> bool {
        let is_pull_request = PULL_REQUEST_WORDS.contains(&word);
        let is_pre_release = self.is_version() && PRE_RELEASE_WORDS.contains(&word);
        let is_counter = COUNTER_WORDS.contains(&word)
            || (self.is_version() && ["post", "r"].contains(&word))
            || number.is_some_and(|number| number >= CERTAIN_COUNTER_MIN);
        if !(is_pull_request || is_pre_release || is_counter) {
            self.variant.push(token.to_owned());
            return false;
        }

        self.is_pull_request |= is_pull_request && (number.is_some() || word.len() == 2);
        self.is_pre_release |= is_pre_release;
        self.counters.extend(number.filter(|_| !is_pull_request));

        // `1.2.3-dev` is also a common name for a variant with development tools.
        if !self.is_version() || token == "dev" || (is_counter && !is_pre_release) {
            self.variant.push(word.to_owned());
        }
        true
    }
}

/// Splits `v1.2.3rc1` into its numbers, of which it needs two, and `rc1`.
fn leading_version(word: &str) -> Option<(Vec<u64>, &str)> {
    let mut rest = word.strip_prefix('v').unwrap_or(word);
    let mut numbers: Vec<u64> = Vec::new();

    loop {
        let part = rest.split('.').next().unwrap_or(rest);
        let digit_count = part.bytes().take_while(u8::is_ascii_digit).count();
        if digit_count == 0 || (is_hash(part) && !is_number(part)) {
            break;
        }

        numbers.push(part[..digit_count].parse().ok()?);
        rest = &rest[digit_count..];
        rest = rest.strip_prefix('.').unwrap_or(rest);
    }

    // `20261231.4` is a date with a counter.
    (numbers.len() >= 2 && numbers[0] < CERTAIN_COUNTER_MIN).then_some((numbers, rest))
}

/// Recognizes `alpine3.18` and `8.0.100`, whose numbers are not counters.
fn is_variant_version(word: &str) -> bool {
    let numbers = word.trim_start_matches(|c: char| c.is_ascii_alphabetic());
    let name = &word[..word.len() - numbers.len()];
    let parts: Vec<&str> = numbers.split('.').collect();

    leading_version(numbers).is_some()
        && !starts_with_date(&parts)
        && !parts.iter().any(|part| is_hash(part))
        && ![&PRE_RELEASE_WORDS[..], &PULL_REQUEST_WORDS, &COUNTER_WORDS].concat().contains(&name)
}

fn is_number(word: &str) -> bool {
    !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_digit())
}

/// A hash may have a label without a separator, as in `git0a1b2c3`.
fn is_hash(word: &str) -> bool {
    let label = word.trim_end_matches(|c: char| c.is_ascii_hexdigit());
    let hash = &word[label.len()..];
    let has_digit = hash.bytes().any(|byte| byte.is_ascii_digit());

    ["", "g", "git", "sh"].contains(&label)
        && HASH_CHARS.contains(&hash.len())
        && (has_digit || hash.len() >= HASH_WITHOUT_DIGIT_CHARS_MIN)
}

/// Recognizes `20261231t120000z`, and `31t12` and `00z` in `2026-12-31t12-00-00z`.
fn is_timestamp(word: &str) -> bool {
    let parts = word.strip_suffix('z').map_or(word, |time| time.trim_start_matches('t'));
    !is_number(word) && parts.split('t').all(|part| part.len() >= 2 && is_number(part))
}

fn starts_with_date(tokens: &[&str]) -> bool {
    let number = |token: &&str| token.split(['t', '.']).next()?.parse().ok();
    let numbers: Vec<u64> = tokens.iter().take(3).map_while(number).collect();
    matches!(numbers[..], [year, 1..=12, 1..=31] if YEARS.contains(&year))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_year_is_no_major_version_for_messages() {
        assert_eq!(name_across_years("2026.12.31"), name_across_years("2027.01.01"));
        assert_ne!(name_across_years("26.1"), name_across_years("27.1"));
    }

    fn line(tag: &str) -> Option<String> {
        ParsedTag::new(tag).line(false)
    }

    fn compare(one: &str, other: &str) -> Option<Ordering> {
        ParsedTag::new(one).compare_versions(&ParsedTag::new(other))
    }

    #[test]
    fn tags_of_one_series_share_a_line() {
        for series in [
            "1.0.5 v1.0.6 1.9 1.2.0-rc.1 1.2.0rc1 1.2.4-SNAPSHOT 1.2.5-2",
            "1.2.3-0a1b2c3 1.2.3-4-g0a1b2c3 1.3.0-20261231 1.3.0.0a1b2c3",
            "1.1-alpine 1.2.3-alpine 1.3.0-beta2-alpine",
            "7.2.4-debian-12-r9 7.4.0-debian-12-r0",
            "release-1.0.0 release-1.1.0",
            "0a1b2c3 1234567 20261231 2026-12-31 20261231.4 118 2041 2026-12-31T12-00-00Z",
            "main-0a1b2c3 main.311.4be1f0a main-20261231T120000Z-0a1b2c3",
            "sha-0a1b2c3 sha-abcdefabcdefabcdefabcdefabcdefabcdefabcd",
            "b9 b57 b-58",
            "2026-04-01.104630 20260402.T104630Z",
            "1.0.1-topic.1 1.0.1-topic.2-3",
            "1.0.0.post1 1.0.0.post2",
            "pr-9 pr12 pr-12-0a1b2c3",
            "bookworm-20240110-slim bookworm-20261231-slim",
        ] {
            let first = series.split(' ').next().and_then(line);
            assert!(first.is_some(), "{series}");
            for tag in series.split(' ') {
                assert_eq!(line(tag), first, "{tag}");
            }
        }
    }

    #[test]
    fn other_series_have_other_lines() {
        for (one, other) in [
            ("15.4", "16.1"),
            ("1.1", "1.2-alpine"),
            ("1.2-alpine3.18", "1.3-alpine3.19"),
            ("1.2-sdk-8.0.100", "1.3-sdk-8.0.200"),
            ("3.9.6-jdk-17", "3.9.7-jdk-21"),
            ("1.2.3", "1.2.4-dev"),
            ("1.2.3", "1.2.3-5-g3f9c2ab"),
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
    fn names_and_small_numbers_are_their_own_lines() {
        let tags =
            "latest prod effaced 16 v2 16-alpine3.18 jdk-17 py311 2023 ltsc2022 18-node-22.1";
        for tag in tags.split(' ').chain(["", "-", "..", "1..2", "é1", "build", "merge"]) {
            assert_eq!(line(tag), None, "{tag}");
        }
    }

    #[test]
    fn a_repository_can_keep_a_line_for_each_minor_version() {
        assert_eq!(name("3.11.2-slim", true), name("3.11.9-slim", true));
        assert_ne!(name("3.11.2-slim", true), name("3.12.0-slim", true));
    }

    #[test]
    fn versions_are_ordered_unless_one_may_be_an_alias() {
        assert_eq!(compare("1.0.10", "1.0.9"), Some(Ordering::Greater));
        assert_eq!(compare("1.3", "1.2.9"), Some(Ordering::Greater));
        assert_eq!(compare("1.2.0", "1.2.0-rc.2"), Some(Ordering::Greater));
        assert_eq!(compare("1.2.0-rc.1", "1.2.0-rc.2"), Some(Ordering::Equal));
        assert_eq!(compare("1.2.0-r1", "1.2.0-r2"), Some(Ordering::Equal));
        assert_eq!(compare("1.2", "1.2.9"), None);
        assert_eq!(compare("1.2.0", "1.2.0-2"), None);
        assert_eq!(compare("1.2.0", "v1.2.0"), None);
    }
}
