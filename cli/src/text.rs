//! Parses and formats sizes, counts, times and durations.

use crate::limits::LISTED_MAX;
use kedge_artifact::time::Timestamp;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Returns the current time. All commands read the clock through this function.
pub(crate) fn now() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
}

/// `5d`, `12h`, `30m`, `90s`, or several together (`1h30m`).
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    let bad = || format!("'{text}' is not a duration; use 90s, 30m, 12h, 5d or 1h30m");
    let mut seconds: u64 = 0;
    let mut digits = String::new();
    for c in text.chars() {
        if c.is_ascii_digit() {
            digits.push(c);
            continue;
        }
        let unit = match c {
            's' => 1,
            'm' => 60,
            'h' => 3600,
            'd' => 86_400,
            _ => return Err(bad()),
        };
        let count: u64 = digits.parse().map_err(|_| bad())?;
        digits.clear();
        let part = count.checked_mul(unit).ok_or_else(bad)?;
        seconds = seconds.checked_add(part).ok_or_else(bad)?;
    }
    if !digits.is_empty() || text.is_empty() {
        return Err(bad());
    }
    Ok(Duration::from_secs(seconds))
}

/// Parses a duration, or a future date or time as the duration from now.
pub(crate) fn lifetime(text: &str) -> Result<Duration, String> {
    duration(text).or_else(|_| {
        let end: Timestamp = until(text)?.parse().map_err(|_| format!("invalid time '{text}'"))?;
        let ms = u64::try_from(end.0 - now().0).map_err(|_| format!("'{text}' is in the past"))?;
        Ok(Duration::from_millis(ms))
    })
}

/// Converts a duration from now (`8h`), a date or a time to RFC 3339.
pub(crate) fn until(text: &str) -> Result<String, String> {
    if let Ok(span) = duration(text) {
        let ms = i64::try_from(span.as_millis()).unwrap_or(i64::MAX);
        // Truncate to seconds, because times in Anchore's API have no fraction.
        return Ok(Timestamp(now().plus_ms(ms).0 / 1000 * 1000).to_string());
    }
    let bad = |_| {
        format!("'{text}' is not a valid time; use 8h, 30d, 2027-01-31 or 2027-01-31T18:00:00Z")
    };
    text.parse::<Timestamp>().map(|time| time.to_string()).map_err(bad)
}

/// Converts a duration before now (`30d`), a date or a time to RFC 3339.
pub(crate) fn since(text: &str) -> Result<String, String> {
    let Ok(span) = duration(text) else { return until(text) };
    let ms = i64::try_from(span.as_millis()).unwrap_or(i64::MAX);
    Ok(Timestamp(now().0.saturating_sub(ms).max(0)).to_string())
}

/// `2 h`, `5 days`: the largest unit that fits.
pub(crate) fn span(ms: i64) -> String {
    let seconds = ms.max(0) / 1000;
    match seconds {
        0..60 => format!("{seconds} s"),
        60..3600 => format!("{} min", seconds / 60),
        3600..172_800 => format!("{} h", seconds / 3600),
        _ => format!("{} days", seconds / 86_400),
    }
}

pub(crate) fn ago(time: Timestamp, now: Timestamp) -> String {
    format!("{} ago", span(now.0.saturating_sub(time.0)))
}

/// Formats `time` as RFC 3339, or returns `absent` if there is none.
pub(crate) fn time_or(time: Option<Timestamp>, absent: &str) -> String {
    time.map_or_else(|| absent.to_owned(), |time| time.to_string())
}

/// Formats the date of `time` in UTC, such as `2030-06-30`.
pub(crate) fn date(time: Timestamp) -> String {
    time.to_string().split('T').next().unwrap_or_default().to_owned()
}

/// Formats how long ago `time` was.
pub(crate) fn age(time: Timestamp) -> String {
    ago(time, now())
}

/// Formats the age of an RFC 3339 time. Other text is returned unchanged.
pub(crate) fn ago_text(time: &str) -> String {
    time.parse::<Timestamp>().map_or_else(|_| time.to_owned(), age)
}

/// `142.0 MB`.
#[allow(clippy::cast_precision_loss, reason = "one decimal is shown")]
pub(crate) fn bytes(count: u64) -> String {
    const UNITS: [&str; 5] = ["B", "kB", "MB", "GB", "TB"];
    let mut value = count as f64;
    let mut unit = 0;
    while value >= 1000.0 && unit + 1 < UNITS.len() {
        value /= 1000.0;
        unit += 1;
    }
    if unit == 0 { format!("{count} B") } else { format!("{value:.1} {}", UNITS[unit]) }
}

/// `1 package`, `2 packages`.
pub(crate) fn count(number: usize, noun: &str) -> String {
    let stem = noun.strip_suffix('y').filter(|stem| !stem.ends_with(['a', 'e', 'o', 'u']));
    match (number, stem) {
        (1, _) => format!("1 {noun}"),
        (_, Some(stem)) => format!("{number} {stem}ies"),
        (_, None) => format!("{number} {noun}s"),
    }
}

/// Like `count`, for a `u64`.
pub(crate) fn count_u64(number: u64, noun: &str) -> String {
    count(usize::try_from(number).unwrap_or(usize::MAX), noun)
}

/// Quotes a word for a shell command that the user may copy.
pub(crate) fn shell(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:@".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word.to_owned();
    }
    // Replace control characters: a line break would run a pasted command before the user could
    // review it.
    format!("'{}'", word.replace(char::is_control, " ").replace('\'', r"'\''"))
}

/// The first twelve digits of a digest, for tables.
pub(crate) fn short_digest(digest: &str) -> String {
    let hex = digest.strip_prefix("sha256:").unwrap_or(digest);
    hex.chars().take(12).collect()
}

/// Describes the sync of a feed: `parsing (3 of 25 documents, 80 MB)`.
pub(crate) fn feed_progress(stage: &str, received_bytes: u64, done: u64, count: u64) -> String {
    match count {
        0 | 1 => format!("{stage} ({})", bytes(received_bytes)),
        _ => format!("{stage} ({done} of {count} documents, {})", bytes(received_bytes)),
    }
}

/// Parses a duration, a number of seconds, or -1 for no timeout.
pub(crate) fn timeout(text: &str) -> Result<Duration, String> {
    if text == "-1" {
        return Ok(Duration::MAX);
    }
    text.parse().map(Duration::from_secs).or_else(|_| duration(text))
}

/// Formats a feed's counts, such as `5 of 90 statements (no_versions 3, undetermined 2)`.
pub(crate) fn skipped_statements(
    total: u64,
    by_reason: &std::collections::BTreeMap<String, u64>,
) -> String {
    let skipped: u64 = by_reason.values().sum();
    let reasons: Vec<String> =
        by_reason.iter().map(|(reason, count)| format!("{reason} {count}")).collect();
    format!("{skipped} of {} ({})", count_u64(total, "statement"), reasons.join(", "))
}

/// Joins the first items, and counts the rest.
pub(crate) fn listed(items: &[String]) -> String {
    let shown = items[..items.len().min(LISTED_MAX)].join(", ");
    match items.len().saturating_sub(LISTED_MAX) {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_of_commands_stay_words() {
        assert_eq!(shell("weekly"), "weekly");
        assert_eq!(shell("ann's week\n"), r"'ann'\''s week '");
    }

    #[test]
    fn numbers_of_things() {
        let said = [count(1, "entry"), count(2, "entry"), count(0, "day"), count(2, "finding")];
        assert_eq!(said, ["1 entry", "2 entries", "0 days", "2 findings"]);
    }

    #[test]
    fn durations() {
        assert_eq!(duration("1h30m").unwrap().as_secs(), 5400);
        assert_eq!(duration("5d").unwrap().as_secs(), 432_000);
        for bad in ["", "5", "h", "5 d", "-1d", "99999999999999999999d", "9999999999999999d"] {
            assert!(duration(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn sizes_and_spans() {
        assert_eq!(bytes(999), "999 B");
        assert_eq!(bytes(142_000_000), "142.0 MB");
        assert_eq!(span(7_200_000), "2 h");
        assert_eq!(span(-5), "0 s");
    }
}
