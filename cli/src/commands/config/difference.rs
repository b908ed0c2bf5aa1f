//! Describes how two values differ, one line for each field or list item.

use serde_json::Value;
use std::collections::BTreeSet;

/// Longer values are cut. The file has them in full.
const VALUE_CHARS_MAX: usize = 160;

pub(super) fn between(old: &Value, new: &Value) -> Vec<String> {
    let mut lines = Vec::new();
    compare("", old, new, &mut lines);
    lines
}

fn compare(path: &str, old: &Value, new: &Value, lines: &mut Vec<String>) {
    if old == new {
        return;
    }

    let is_all = |test: fn(&Value) -> bool| [old, new].iter().all(|it| it.is_null() || test(it));
    if is_all(Value::is_object) {
        let keys: BTreeSet<&String> =
            [old, new].into_iter().filter_map(Value::as_object).flat_map(|it| it.keys()).collect();
        for key in keys {
            compare(format!("{path}.{key}").trim_start_matches('.'), &old[key], &new[key], lines);
        }
    } else if is_all(Value::is_array) {
        compare_lists(path, items(old), items(new), lines);
    } else {
        lines.push(format!("{path}: {} -> {}", shown(old), shown(new)));
    }
}

fn compare_lists(path: &str, old: &[Value], new: &[Value], lines: &mut Vec<String>) {
    let count_before = lines.len();
    let counterpart = |list: &[Value], item: &Value| {
        let is_same = |other: &Value| label(item).is_some() && label(other) == label(item);
        list.iter().position(|it| it == item).or_else(|| list.iter().position(is_same))
    };

    for item in old.iter().filter(|item| counterpart(new, item).is_none()) {
        lines.push(format!("{path}: - {}", shown(item)));
    }
    for item in new {
        match counterpart(old, item) {
            Some(index) => {
                let path = format!("{path}[{}]", label(item).unwrap_or_default());
                compare(&path, &old[index], item, lines);
            }
            None => lines.push(format!("{path}: + {}", shown(item))),
        }
    }

    let is_reordered = !new.iter().filter_map(|item| counterpart(old, item)).is_sorted();
    if is_reordered || lines.len() == count_before {
        lines.push(format!("{path}: the order or number of items differs"));
    }
}

fn items(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

fn label(item: &Value) -> Option<&str> {
    item["id"].as_str().or_else(|| item["name"].as_str())
}

fn shown(value: &Value) -> String {
    let text = if value.is_null() { "(default)".to_owned() } else { value.to_string() };
    match text.char_indices().nth(VALUE_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use super::between;
    use serde_json::json;

    #[test]
    fn list_items_are_compared_by_their_id() {
        let old = json!({"rules": [{"id": "a", "action": "WARN"}, {"id": "b"}], "tags": ["x"]});
        let new = json!({"rules": [{"id": "c"}, {"id": "a", "action": "STOP"}], "paused": true});

        let expected = [
            "paused: (default) -> true",
            r#"rules: - {"id":"b"}"#,
            r#"rules: + {"id":"c"}"#,
            r#"rules[a].action: "WARN" -> "STOP""#,
            r#"tags: - "x""#,
        ];
        assert_eq!(between(&old, &new), expected);
    }

    #[test]
    fn another_order_is_a_difference() {
        let lines = between(&json!({"rules": [1, 2]}), &json!({"rules": [2, 1]}));
        assert_eq!(lines, ["rules: the order or number of items differs"]);
    }
}
