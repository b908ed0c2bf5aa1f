//! Formats values for display.

use crate::limits::SHOWN_BYTES_MAX;
use jiff::Timestamp;
use minijinja::{HtmlEscape, Value};
use std::borrow::Cow;

/// Formats a time relative to now, with the exact time as a tooltip. Other text is returned
/// unchanged.
pub(crate) fn ago(text: &str) -> Value {
    since(text, Timestamp::now())
}

fn since(text: &str, now: Timestamp) -> Value {
    let Ok(time) = text.parse::<Timestamp>() else {
        return Value::from(text);
    };
    let seconds = now.as_second() - time.as_second();
    let words = if seconds < 0 { format!("in {}", length(-seconds)) } else { past(seconds) };
    let exact = time.strftime("%Y-%m-%d %H:%M:%S UTC");
    let text = HtmlEscape(text);
    Value::from_safe_string(format!("<time datetime=\"{text}\" title=\"{exact}\">{words}</time>"))
}

/// Formats the duration since a time.
pub(crate) fn age(text: &str, now: Timestamp) -> String {
    let seconds = |time: Timestamp| (now.as_second() - time.as_second()).max(0);
    text.parse().map_or_else(|_| text.to_owned(), |time| length(seconds(time)))
}

/// Formats the UTC date of a time, with the year if it is not the current year.
pub(crate) fn day(text: &str, now: Timestamp) -> Value {
    let Ok(time) = text.parse::<Timestamp>() else {
        return Value::from(text);
    };
    let year = |time: Timestamp| time.strftime("%Y").to_string();
    let words = time.strftime(if year(time) == year(now) { "%b %-d" } else { "%b %-d, %Y" });
    let exact = time.strftime("%Y-%m-%d %H:%M:%S UTC");
    Value::from_safe_string(format!("<time datetime=\"{time}\" title=\"{exact}\">{words}</time>"))
}

/// Formats the time until or since a due date, rounded up to whole days.
pub(crate) fn due(text: &str, now: Timestamp) -> String {
    let Ok(time) = text.parse::<Timestamp>() else {
        return text.to_owned();
    };
    let days = (now.as_second() - time.as_second()).unsigned_abs().div_ceil(86_400).max(1);
    let unit = if days == 1 { "day" } else { "days" };
    if time < now { format!("{days} {unit} late") } else { format!("in {days} {unit}") }
}

fn past(seconds: i64) -> String {
    if seconds < 10 { "just now".to_owned() } else { format!("{} ago", length(seconds)) }
}

/// Formats a duration in its largest unit.
pub(crate) fn length(seconds: i64) -> String {
    const UNITS: [(i64, &str); 5] = [
        (365 * 86_400, "year"),
        (30 * 86_400, "month"),
        (86_400, "day"),
        (3_600, "h"),
        (60, "min"),
    ];
    let Some((size, unit)) = UNITS.into_iter().find(|(size, _)| seconds >= *size) else {
        return format!("{seconds} s");
    };
    let count = seconds / size;
    let plural = if count > 1 && size >= 86_400 { "s" } else { "" };
    format!("{count} {unit}{plural}")
}

/// Formats a byte count in decimal units.
pub(crate) fn size(bytes: u64) -> String {
    const UNITS: [(u64, &str); 4] =
        [(1_000_000_000_000, "TB"), (1_000_000_000, "GB"), (1_000_000, "MB"), (1_000, "kB")];
    match UNITS.into_iter().find(|(size, _)| bytes >= *size) {
        None => format!("{bytes} B"),
        Some((size, unit)) if bytes / size >= 10 => format!("{} {unit}", bytes / size),
        Some((size, unit)) => format!("{}.{} {unit}", bytes / size, bytes % size * 10 / size),
    }
}

/// Formats a number with thousands separators.
pub(crate) fn number(count: u64) -> String {
    let digits = count.to_string();
    let mut text = String::with_capacity(digits.len() + digits.len() / 3);
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Formats a probability from 0 to 1. Rounding never shows it as impossible or certain.
pub(crate) fn percent(probability: f64) -> String {
    match probability * 100.0 {
        percent if percent < 0.1 => "<0.1%".to_owned(),
        percent if percent > 99.9 => ">99.9%".to_owned(),
        percent => format!("{percent:.1}%"),
    }
}

/// Splits an asset's name into its host, its repository, and its tag or version with the separator.
pub(crate) fn name_parts(name: &str, has_host: bool) -> [&str; 3] {
    let (host, rest) = name.split_once('/').filter(|_| has_host).unwrap_or(("", name));
    // A leading `@` starts an npm scope.
    let version = rest.rfind('@').filter(|index| *index > 0).or_else(|| rest.rfind(':'));
    let (repository, version) = rest.split_at(version.unwrap_or(rest.len()));
    [host, repository, version]
}

/// Shortens a digest to a prefix that is long enough to distinguish images.
pub(crate) fn short(digest: &str) -> String {
    let (kind, hex) = digest.split_once(':').unwrap_or(("", digest));
    let hex: String = hex.chars().take(12).collect();
    if kind.is_empty() { hex } else { format!("{kind}:{hex}") }
}

/// Returns true if untrusted text is an HTTP or HTTPS URL that is safe to link to.
pub(crate) fn is_web_address(text: &str) -> bool {
    text.starts_with("https://") || text.starts_with("http://")
}

/// Quotes text as one shell word, so that a copied command cannot execute any part of it.
pub(crate) fn shell(text: &str) -> Cow<'_, str> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./:@%+=,".contains(&byte);
    if !text.is_empty() && text.bytes().all(is_plain) {
        return Cow::Borrowed(text);
    }
    // A line break in a pasted command would run it before the user can review it.
    let text = text.replace(char::is_control, " ");
    Cow::Owned(format!("'{}'", text.replace('\'', r"'\''")))
}

/// Formats a document for display, indenting JSON. Also returns whether it was truncated.
pub(crate) fn document(bytes: &[u8]) -> (String, bool) {
    let kept = &bytes[..bytes.len().min(SHOWN_BYTES_MAX)];
    let json = serde_json::from_slice::<serde_json::Value>(kept).ok();
    // Indentation can multiply the size of deeply nested JSON.
    let indented = json.and_then(|json| serde_json::to_string_pretty(&json).ok());
    let indented = indented.filter(|text| text.len() <= 4 * SHOWN_BYTES_MAX);
    let text = indented.unwrap_or_else(|| String::from_utf8_lossy(kept).into_owned());
    (text, kept.len() < bytes.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times() {
        let now: Timestamp = "2026-12-22T12:00:00Z".parse().unwrap();
        let shown = |text: &str| since(text, now).to_string();
        assert!(shown("2026-12-22T11:59:58Z").contains(">just now<"));
        assert!(shown("2026-12-22T11:56:00Z").contains(">4 min ago<"));
        assert!(shown("2026-12-20T11:56:00Z").contains(">2 days ago<"));
        assert!(shown("2026-12-22T14:00:00Z").contains(">in 2 h<"));
        assert_eq!(shown("<b>"), "<b>", "text, which templates escape");
        assert!(!since("<b>", now).is_safe());
    }

    #[test]
    fn due_dates() {
        let now: Timestamp = "2026-12-22T12:00:00Z".parse().unwrap();
        assert_eq!(due("2026-12-08T12:00:00Z", now), "14 days late");
        assert_eq!(due("2026-12-22T11:00:00Z", now), "1 day late");
        assert_eq!(due("2026-12-29T11:00:00Z", now), "in 7 days");
        assert!(day("2026-12-08T12:00:00Z", now).to_string().contains(">Dec 8<"));
        assert!(day("2027-01-20T12:00:00Z", now).to_string().contains(">Jan 20, 2027<"));
    }

    #[test]
    fn shell_words_are_quoted() {
        for plain in ["log4j-core", "sha256:ab", "@babel/core@1.2"] {
            assert_eq!(shell(plain), plain);
        }
        assert_eq!(shell("*log4j*"), "'*log4j*'");
        assert_eq!(shell("a b"), "'a b'");
        assert_eq!(shell("'; ls\n#"), r"''\''; ls #'");
        assert_eq!(shell(""), "''");
    }

    #[test]
    fn documents() {
        assert_eq!(document(b"[1]"), ("[\n  1\n]".to_owned(), false));
        assert_eq!(document(b"FROM scratch"), ("FROM scratch".to_owned(), false));
        let (text, is_cut) = document(&vec![b'a'; SHOWN_BYTES_MAX + 1]);
        assert_eq!((text.len(), is_cut), (SHOWN_BYTES_MAX, true));
    }

    #[test]
    fn asset_names() {
        assert_eq!(name_parts("host:5000/team/app:1", true), ["host:5000", "team/app", ":1"]);
        assert_eq!(name_parts("host/app@sha256:ab", true), ["host", "app", "@sha256:ab"]);
        assert_eq!(name_parts("@team/app@1", false), ["", "@team/app", "@1"]);
        assert_eq!(name_parts("", true), ["", "", ""]);
    }

    #[test]
    fn numbers() {
        assert_eq!([0.0004, 0.25, 0.9999].map(percent), ["<0.1%", "25.0%", ">99.9%"]);
        assert_eq!([0, 999, 1_000, 1_234_567].map(number), ["0", "999", "1,000", "1,234,567"]);
        assert_eq!([7, 1_500, 142_000_000].map(size), ["7 B", "1.5 kB", "142 MB"]);
        assert_eq!(short("sha256:0123456789abcdef"), "sha256:0123456789ab");
    }
}
