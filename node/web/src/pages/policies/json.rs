//! Formats policy documents in a readable key order, and maps locations in them to line numbers.

use serde_json::Value;

/// Keys that come first, in this order. The other keys follow alphabetically.
const FIRST: [&str; 23] = [
    "id",
    "name",
    "description",
    "version",
    "gate",
    "trigger",
    "trigger_id",
    "action",
    "warn_until",
    "value",
    "params",
    "recommendation",
    "expires_on",
    "registry",
    "repository",
    "image",
    "type",
    "rule_set_ids",
    "allowlist_ids",
    "rule_sets",
    "mappings",
    "allowlists",
    "rules",
];

fn place(key: &str) -> usize {
    FIRST.iter().position(|first| *first == key).unwrap_or(FIRST.len())
}

/// Formats a document with one value per line.
pub(super) fn write(value: &Value) -> String {
    let mut text = String::new();
    write_at(value, 0, &mut text);
    text
}

fn write_at(value: &Value, depth: usize, text: &mut String) {
    let line = |text: &mut String, depth: usize| {
        text.push('\n');
        text.push_str(&"  ".repeat(depth));
    };
    let (open, close, parts): (char, char, Vec<(Option<&String>, &Value)>) = match value {
        Value::Array(all) if !all.is_empty() => {
            ('[', ']', all.iter().map(|part| (None, part)).collect())
        }
        Value::Object(all) if !all.is_empty() => {
            let mut parts: Vec<_> = all.iter().map(|(key, part)| (Some(key), part)).collect();
            parts.sort_by_key(|(key, _)| key.map(|key| (place(key), key.as_str())));
            ('{', '}', parts)
        }
        Value::Null
        | Value::Bool(_)
        | Value::Number(_)
        | Value::String(_)
        | Value::Array(_)
        | Value::Object(_) => return text.push_str(&value.to_string()),
    };
    text.push(open);
    for (index, (key, part)) in parts.into_iter().enumerate() {
        if index > 0 {
            text.push(',');
        }
        line(text, depth + 1);
        if let Some(key) = key {
            text.push_str(&Value::from(key.as_str()).to_string());
            text.push_str(": ");
        }
        write_at(part, depth + 1, text);
    }
    line(text, depth);
    text.push(close);
}

/// One step of a path into a JSON value.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Step {
    Key(String),
    Index(usize),
}

/// Resolves a location such as `rule_sets[0].rules[2].params.severity`, as far as it exists in the
/// document. List items may be addressed by name.
fn resolve_path(document: &Value, place: &str) -> Vec<Step> {
    let (mut at, mut steps) = (document, Vec::new());
    for word in place.split(['.', '[']).map(|word| word.trim_end_matches(']')) {
        let (step, next) = match at {
            Value::Array(all) => {
                let index =
                    word.parse().ok().or_else(|| all.iter().position(|it| it["name"] == word));
                let Some(index) = index else { break };
                (Step::Index(index), all.get(index))
            }
            Value::Object(all) => (Step::Key(word.to_owned()), all.get(word)),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => break,
        };
        let Some(next) = next else { break };
        steps.push(step);
        at = next;
    }
    steps
}

/// Returns the line number of a location in a document, starting at 1.
pub(super) fn line_of(text: &str, place: &str) -> usize {
    let document = serde_json::from_str(text).unwrap_or_default();
    let mut scan = Scan { text: text.as_bytes(), at: 0 };
    for step in resolve_path(&document, place) {
        scan.enter(&step);
    }
    scan.skip_separators();
    1 + text.as_bytes()[..scan.at.min(text.len())].iter().filter(|byte| **byte == b'\n').count()
}

/// A scanner for text that is known to be valid JSON.
struct Scan<'a> {
    text: &'a [u8],
    at: usize,
}

impl Scan<'_> {
    fn byte(&self) -> u8 {
        self.text.get(self.at).copied().unwrap_or_default()
    }

    fn skip_separators(&mut self) {
        while matches!(self.byte(), b' ' | b'\n' | b'\r' | b'\t' | b',' | b':') {
            self.at += 1;
        }
    }

    /// Consumes a value or key.
    fn value(&mut self) -> &[u8] {
        self.skip_separators();
        let (begin, mut depth) = (self.at, 0_usize);
        while self.at < self.text.len() {
            match self.byte() {
                b'"' => self.string(),
                b'[' | b'{' => depth += 1,
                b']' | b'}' if depth == 0 => break,
                b']' | b'}' => depth -= 1,
                b',' | b':' | b' ' | b'\n' | b'\r' | b'\t' if depth == 0 => break,
                _ => {}
            }
            self.at += 1;
            if depth == 0 && matches!(self.text[self.at - 1], b'"' | b']' | b'}') {
                break;
            }
        }
        &self.text[begin..self.at]
    }

    /// Advances to the closing quote of a string.
    fn string(&mut self) {
        self.at += 1;
        while self.at < self.text.len() && self.byte() != b'"' {
            self.at += if self.byte() == b'\\' { 2 } else { 1 };
        }
    }

    /// Advances from the start of a value to the start of one of its children.
    fn enter(&mut self, step: &Step) {
        self.skip_separators();
        self.at += 1;
        match step {
            Step::Index(index) => (0..*index).for_each(|_| {
                self.value();
            }),
            Step::Key(wanted) => {
                while self.at < self.text.len() {
                    let key = serde_json::from_slice::<String>(self.value());
                    if key.is_ok_and(|key| key == *wanted) {
                        return;
                    }
                    self.value();
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn documents_are_written_in_their_order_and_read_back() {
        let document = json!({"rule_sets": [{"rules": [], "id": "a"}], "id": "p", "zeta": {}});
        let text = write(&document);
        let expected = "{\n  \"id\": \"p\",\n  \"rule_sets\": [\n    {\n      \"id\": \"a\",\n      \
                        \"rules\": []\n    }\n  ],\n  \"zeta\": {}\n}";
        assert_eq!(text, expected);
        assert_eq!(serde_json::from_str::<Value>(&text).unwrap(), document);
    }

    #[test]
    fn locations_map_to_line_numbers() {
        let text = "{\"id\": \"a \\\" ] {\",\n\"rule_sets\": [\n{\"rules\": [ {\"x\": [1, {}]},\n \
                    {\"gate\":\n \"g\", \"params\": [{\"name\": \"p\"},\n{\"name\": \"q\",\n\
                    \"value\": \"1\"}]}]}]}";
        serde_json::from_str::<Value>(text).unwrap();
        for (place, line) in [
            ("policy", 1),
            ("rule_sets[0]", 3),
            ("rule_sets[0].rules[1]", 4),
            ("rule_sets[0].rules[1].gate", 5),
            ("rule_sets[0].rules[1].params.q", 6),
            ("rule_sets[0].rules[1].params.q.value", 7),
            ("rule_sets[0].rules[7]", 3),
        ] {
            assert_eq!(line_of(text, place), line, "{place}");
        }
        assert_eq!(line_of("{ no json", "rule_sets[0]"), 1);
    }
}
