//! Parses query parameters in the formats that existing clients send.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

/// Maximum number of items in a comma-separated parameter. The longest accepted request line cannot
/// hold more digests than this, so the limit only affects lists of very short items.
pub const LIST_ITEMS_MAX: usize = 1000;

/// Maximum length of an `Idempotency-Key`, in characters. A UUID has 36.
pub const IDEMPOTENCY_KEY_CHARS_MAX: usize = 128;

/// Parses a boolean as clients send it: `true`, `True`, `1` and their opposites.
#[must_use]
pub fn parse_flag(text: &str) -> Option<bool> {
    match text {
        "1" => Some(true),
        "0" => Some(false),
        _ if text.eq_ignore_ascii_case("true") => Some(true),
        _ if text.eq_ignore_ascii_case("false") => Some(false),
        _ => None,
    }
}

/// Splits a comma-separated parameter, trimming whitespace and dropping empty items. Fails if there
/// are more than [`LIST_ITEMS_MAX`] items.
pub fn parse_list(text: &str) -> Result<Vec<String>, String> {
    let items: Vec<String> = text
        .split(',')
        .map(str::trim)
        .filter(|item| !item.is_empty())
        .take(LIST_ITEMS_MAX + 1)
        .map(str::to_owned)
        .collect();
    if items.len() > LIST_ITEMS_MAX {
        return Err(format!("too many items (limit: {LIST_ITEMS_MAX})"));
    }
    Ok(items)
}

/// For `#[serde(deserialize_with)]` on `Option<bool>` query parameters.
pub(crate) fn flag<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<bool>, D::Error> {
    let Some(text) = Option::<String>::deserialize(deserializer)? else { return Ok(None) };
    if text.is_empty() {
        return Ok(None);
    }
    match parse_flag(&text) {
        Some(value) => Ok(Some(value)),
        None => Err(D::Error::custom(format_args!(
            "'{}' is not a boolean: expected true or false",
            text.chars().take(40).collect::<String>()
        ))),
    }
}

/// For `#[serde(deserialize_with)]` on comma-separated query parameters.
pub(crate) fn list<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    let text = String::deserialize(deserializer)?;
    parse_list(&text).map_err(D::Error::custom)
}

/// Deserializes a required page number. Pages start at 1.
pub(crate) fn page_number<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u32, D::Error> {
    let text = String::deserialize(deserializer)?;
    text.parse().ok().filter(|number| *number > 0).ok_or_else(|| {
        let shown: String = text.chars().take(40).collect();
        D::Error::custom(format_args!("must be a whole number from 1, not '{shown}'"))
    })
}

/// Deserializes an optional page number. Callers default to 1.
pub(crate) fn page<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u32>, D::Error> {
    page_number(deserializer).map(Some)
}

/// Deserializes a page size. 0 is treated as omitted and selects the route's maximum. Any size
/// above the maximum also selects the maximum.
pub(crate) fn limit<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u32>, D::Error> {
    let text = String::deserialize(deserializer)?;
    if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_digit()) {
        let shown: String = text.chars().take(40).collect();
        return Err(D::Error::custom(format_args!("must be a whole number from 0, not '{shown}'")));
    }
    // A number that overflows `u32` also exceeds every route's maximum.
    Ok(Some(text.parse().unwrap_or(u32::MAX)).filter(|limit| *limit > 0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn python_booleans_and_digits_are_understood() {
        for text in ["true", "True", "TRUE", "1"] {
            assert_eq!(parse_flag(text), Some(true), "{text}");
        }
        for text in ["false", "False", "0"] {
            assert_eq!(parse_flag(text), Some(false), "{text}");
        }
        for text in ["", "yes", "2", "truee"] {
            assert_eq!(parse_flag(text), None, "{text}");
        }
    }

    #[test]
    fn pages_follow_one_rule() {
        #[derive(Deserialize)]
        struct Query {
            #[serde(default, deserialize_with = "page")]
            page: Option<u32>,
            #[serde(default, deserialize_with = "limit")]
            limit: Option<u32>,
        }
        let read = |page: &str, limit: &str| {
            let query = serde_json::json!({"page": page, "limit": limit});
            serde_json::from_value::<Query>(query).map(|query| (query.page, query.limit))
        };
        assert_eq!(read("2", "7").unwrap(), (Some(2), Some(7)));
        assert_eq!(read("1", "0").unwrap(), (Some(1), None));
        assert_eq!(read("1", "99999999999999999999").unwrap().1, Some(u32::MAX));
        for (page, limit) in [("0", "1"), ("-1", "1"), ("a", "1"), ("1", "-1"), ("1", "b")] {
            let error = read(page, limit).unwrap_err().to_string();
            assert!(error.contains("must be a whole number from"), "{error}");
        }
    }

    #[test]
    fn lists_are_split_and_bounded() {
        assert_eq!(parse_list("a, b,,c").unwrap(), ["a", "b", "c"]);
        assert!(parse_list("").unwrap().is_empty());
        assert!(parse_list(&"x,".repeat(LIST_ITEMS_MAX)).is_ok());
        assert!(parse_list(&"x,".repeat(LIST_ITEMS_MAX + 1)).is_err());
    }
}
