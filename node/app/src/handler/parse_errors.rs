//! Rewrites serde's errors, which refer to Rust types, in terms of JSON and query parameters.

use crate::limits::ECHO_CHARS_MAX;

/// Describes an error in a JSON body at the path `place`, which is `.` for the whole body.
pub(crate) fn in_body(place: &str, reason: &str) -> String {
    let reason = without_position(reason);
    // The path of an unknown field ends with that field.
    let unknown = reason.strip_prefix("unknown field `").and_then(|rest| rest.split_once('`'));
    let place = match unknown.and_then(|(name, _)| place.strip_suffix(name)) {
        Some("") => ".",
        parent => parent.and_then(|it| it.strip_suffix('.')).unwrap_or(place),
    };
    let whole = place == ".";
    if let Some(name) = missing(reason) {
        return cut(&match whole {
            true => format!("'{name}' is a required property"),
            false => format!("'{name}' is a required property - '{place}'"),
        });
    }
    let subject = if whole { "the body".to_owned() } else { format!("'{place}'") };
    cut(&match predicate(reason) {
        Some(predicate) => format!("{subject} {predicate}"),
        None if reason.starts_with("EOF") => "the body is not complete JSON".to_owned(),
        None if is_syntax(reason) => format!("the body is not JSON: {reason}"),
        None => format!("{subject}: {reason}"),
    })
}

pub(crate) fn in_query(reason: &str) -> String {
    if let Some(name) = missing(reason) {
        return format!("Missing query parameter '{name}'");
    }
    let (name, rest) = match reason.split_once(": ") {
        Some((name, rest)) if is_name(name) => (format!("query parameter '{name}'"), rest),
        Some(_) | None => ("the query".to_owned(), reason),
    };
    cut(&match predicate(rest) {
        Some(predicate) => format!("{name} {predicate}"),
        None => format!("{name}: {rest}"),
    })
}

/// Truncates a message that quotes the request.
pub fn cut(text: &str) -> String {
    text.chars().take(ECHO_CHARS_MAX).collect()
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

/// Removes the line and column, which are useless for generated JSON.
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

/// Returns the part of the message that follows the field's name.
fn predicate(reason: &str) -> Option<String> {
    if let Some(rest) = reason.strip_prefix("invalid type: ") {
        let (found, expected) = rest.rsplit_once(", expected ")?;
        return Some(format!("must be {}, not {}", expected_type(expected), found_value(found)));
    }
    if let Some(rest) = reason.strip_prefix("invalid value: ") {
        let (found, expected) = rest.rsplit_once(", expected ")?;
        return Some(format!("must be {}, not {}", expected_type(expected), found_value(found)));
    }
    if let Some(rest) = reason.strip_prefix("unknown variant `") {
        let (found, expected) = rest.split_once("`, expected ")?;
        let expected = expected.strip_prefix("one of ").unwrap_or(expected);
        let expected = expected.replace("` or `", ", ").replace('`', "");
        return Some(format!("must be one of {expected}, not '{found}'"));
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

fn expected_type(expected: &str) -> &str {
    match expected {
        "a string" | "a borrowed string" => "text",
        "a boolean" => "true or false",
        "a sequence" => "a list",
        "a map" | "an object" => "an object",
        "u8" | "u16" | "u32" | "u64" | "usize" => "a whole number from 0",
        "i8" | "i16" | "i32" | "i64" | "isize" => "a whole number",
        "f32" | "f64" => "a number",
        _ if expected.starts_with("struct ") => "an object",
        _ if expected.contains("enum ") => "one of the allowed values",
        _ => expected,
    }
}

fn found_value(found: &str) -> String {
    let (kind, value) = found.split_once(' ').unwrap_or((found, ""));
    match kind {
        "integer" => format!("the number {}", value.trim_matches('`')),
        "floating" => {
            format!("the number {}", value.trim_start_matches("point ").trim_matches('`'))
        }
        "boolean" => value.trim_matches('`').to_owned(),
        // The value is omitted, because it may be a password in the wrong field.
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

    fn error_text(text: &str) -> String {
        let mut reader = serde_json::Deserializer::from_str(text);
        let error = serde_path_to_error::deserialize::<_, Thing>(&mut reader).unwrap_err();
        in_body(&error.path().to_string(), &error.inner().to_string())
    }

    #[test]
    fn body_errors_use_json_terms() {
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
            assert_eq!(error_text(text), expect, "{text}");
        }
        let unknown = error_text(r#"{"name":"a","nmae":"b"}"#);
        assert!(
            unknown.contains("the body has no field 'nmae'; expected one of 'name', 'count'"),
            "{unknown}"
        );
    }

    #[test]
    fn query_errors_use_plain_terms() {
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
