//! What is wrong with a request, in words of the interface: the readers of JSON and queries speak of
//! types of the program.

use crate::limits::ECHO_CHARS_MAX;

/// A mistake in a JSON body, at `place` (`.` for the whole).
pub(crate) fn in_body(place: &str, reason: &str) -> String {
    let reason = without_position(reason);
    let whole = place == ".";
    if let Some(name) = missing(reason) {
        return cut(&match whole {
            true => format!("'{name}' is a required property"),
            false => format!("'{name}' is a required property - '{place}'"),
        });
    }
    let subject = if whole { "the body".to_owned() } else { format!("'{place}'") };
    cut(&match said(reason) {
        Some(said) => format!("{subject} {said}"),
        None if reason.starts_with("EOF") => "the body is not complete JSON".to_owned(),
        None if is_syntax(reason) => format!("the body is not JSON: {reason}"),
        None => format!("{subject}: {reason}"),
    })
}

/// A mistake in the query.
pub(crate) fn in_query(reason: &str) -> String {
    if let Some(name) = missing(reason) {
        return format!("Missing query parameter '{name}'");
    }
    let (name, rest) = match reason.split_once(": ") {
        Some((name, rest)) if is_name(name) => (format!("query parameter '{name}'"), rest),
        Some(_) | None => ("the query".to_owned(), reason),
    };
    cut(&match said(rest) {
        Some(said) => format!("{name} {said}"),
        None => format!("{name}: {rest}"),
    })
}

/// At most as much as an answer repeats of what was sent.
pub fn cut(text: &str) -> String {
    text.chars().take(ECHO_CHARS_MAX).collect()
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

/// Lines and columns help nobody who did not write the JSON by hand.
fn without_position(reason: &str) -> &str {
    reason.rfind(" at line ").map_or(reason, |at| &reason[..at])
}

fn missing(reason: &str) -> Option<&str> {
    reason.split_once("missing field `")?.1.split_once('`').map(|(name, _)| name)
}

fn is_syntax(reason: &str) -> bool {
    let starts =
        ["expected ", "trailing ", "invalid escape", "invalid number", "control character"];
    starts.iter().any(|start| reason.starts_with(start)) || reason.starts_with("key must be")
}

/// What follows the name of the thing.
fn said(reason: &str) -> Option<String> {
    if let Some(rest) = reason.strip_prefix("invalid type: ") {
        let (found, wanted) = rest.rsplit_once(", expected ")?;
        return Some(format!("must be {}, not {}", wanted_word(wanted), found_word(found)));
    }
    if let Some(rest) = reason.strip_prefix("invalid value: ") {
        let (found, wanted) = rest.rsplit_once(", expected ")?;
        return Some(format!("must be {}, not {}", wanted_word(wanted), found_word(found)));
    }
    if let Some(rest) = reason.strip_prefix("unknown variant `") {
        let (found, wanted) = rest.split_once("`, expected ")?;
        let wanted = wanted.strip_prefix("one of ").unwrap_or(wanted);
        let wanted = wanted.replace("` or `", ", ").replace('`', "");
        return Some(format!("must be one of {wanted}, not '{found}'"));
    }
    if let Some(rest) = reason.strip_prefix("unknown field `") {
        let (found, known) = rest.split_once('`')?;
        let known = known.trim_start_matches(", expected ").trim_start_matches("one of ");
        let known = known.replace('`', "'");
        return Some(match known.starts_with('\'') {
            true => format!("has no field '{found}'; expected one of {known}"),
            false => format!("has no field '{found}'"),
        });
    }
    match reason {
        "invalid digit found in string" | "cannot parse integer from empty string" => {
            Some("must be a whole number".to_owned())
        }
        _ if reason.starts_with("must ") => Some(reason.to_owned()),
        "number too large to fit in target type" => Some("is too large".to_owned()),
        _ => None,
    }
}

fn wanted_word(wanted: &str) -> &str {
    match wanted {
        "a string" | "a borrowed string" => "text",
        "a boolean" => "true or false",
        "a sequence" => "a list",
        "a map" | "an object" => "an object",
        "u8" | "u16" | "u32" | "u64" | "usize" => "a whole number from 0",
        "i8" | "i16" | "i32" | "i64" | "isize" => "a whole number",
        "f32" | "f64" => "a number",
        _ if wanted.starts_with("struct ") => "an object",
        _ if wanted.contains("enum ") => "one of the allowed values",
        _ => wanted,
    }
}

fn found_word(found: &str) -> String {
    let (kind, value) = found.split_once(' ').unwrap_or((found, ""));
    match kind {
        "integer" => format!("the number {}", value.trim_matches('`')),
        "floating" => {
            format!("the number {}", value.trim_start_matches("point ").trim_matches('`'))
        }
        "boolean" => value.trim_matches('`').to_owned(),
        // Not which: it may be a password in the wrong place.
        "string" => "text".to_owned(),
        "map" => "an object".to_owned(),
        "sequence" => "a list".to_owned(),
        _ => found.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde::Deserialize;
    use serde_json::Value;

    #[derive(Debug, Deserialize)]
    #[serde(rename_all = "lowercase")]
    enum Colour {
        Red,
        Blue,
    }

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[expect(dead_code, reason = "only its mistakes are looked at")]
    struct Thing {
        name: String,
        #[serde(default)]
        count: u32,
        #[serde(default)]
        is_new: bool,
        colour: Option<Colour>,
        #[serde(default)]
        parts: Vec<Value>,
    }

    fn mistake(text: &str) -> String {
        let mut reader = serde_json::Deserializer::from_str(text);
        let error = serde_path_to_error::deserialize::<_, Thing>(&mut reader).unwrap_err();
        in_body(&error.path().to_string(), &error.inner().to_string())
    }

    #[test]
    fn mistakes_are_told_to_people() {
        for (text, expect) in [
            (r#"{"name":7}"#, "'name' must be text, not the number 7"),
            (r#"{"name":"a","count":"7"}"#, "'count' must be a whole number from 0, not text"),
            (
                r#"{"name":"a","count":-1}"#,
                "'count' must be a whole number from 0, not the number -1",
            ),
            (
                r#"{"name":"a","count":1.5}"#,
                "'count' must be a whole number from 0, not the number 1.5",
            ),
            (r#"{"name":"a","is_new":"yes"}"#, "'is_new' must be true or false, not text"),
            (r#"{"name":"a","parts":{}}"#, "'parts' must be a list, not an object"),
            (r#"{"name":"a","colour":"green"}"#, "'colour' must be one of red, blue, not 'green'"),
            ("{}", "'name' is a required property"),
            ("7", "the body must be an object, not the number 7"),
            ("", "the body is not complete JSON"),
            (r#"{"name":"a""#, "the body is not complete JSON"),
            ("name=a", "the body is not JSON: expected ident"),
        ] {
            assert_eq!(mistake(text), expect, "{text}");
        }
        let unknown = mistake(r#"{"name":"a","nmae":"b"}"#);
        assert!(
            unknown.contains("has no field 'nmae'; expected one of 'name', 'count'"),
            "{unknown}"
        );
    }

    #[test]
    fn mistakes_in_queries_are_too() {
        for (reason, expect) in [
            ("missing field `tag`", "Missing query parameter 'tag'"),
            (
                "limit: invalid digit found in string",
                "query parameter 'limit' must be a whole number",
            ),
            (
                "level: unknown variant `WARN`, expected `INFO` or `ERROR`",
                "query parameter 'level' must be one of INFO, ERROR, not 'WARN'",
            ),
            ("a b: c", "the query: a b: c"),
        ] {
            assert_eq!(in_query(reason), expect);
        }
    }
}
