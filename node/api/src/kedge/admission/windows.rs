//! Detects pods that are meant for Windows nodes.

use serde_json::{Map, Value};

/// The keys below a pod spec that select an operating system.
pub(super) const KEYS: [&str; 3] = ["os", "nodeSelector", "nodeSelectorTerms"];

const OS_LABELS: [&str; 2] = ["kubernetes.io/os", "beta.kubernetes.io/os"];
/// Only Windows nodes have this label.
const BUILD_LABEL: &str = "node.kubernetes.io/windows-build";
const WINDOWS: &str = "windows";

/// Returns true if a pod spec names Windows as its operating system, or selects Windows nodes.
#[must_use]
pub fn runs_on_windows(spec: &Map<String, Value>) -> bool {
    let field = |name: &str| spec.get(name).unwrap_or(&Value::Null);

    // The kubelet rejects a pod for another operating system.
    if let Some(os) = field("os")["name"].as_str() {
        return os == WINDOWS;
    }

    let selector = field("nodeSelector");
    if let Some(os) = OS_LABELS.iter().find_map(|label| selector[label].as_str()) {
        return os == WINDOWS;
    }

    let required =
        &field("affinity")["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
    let mut expressions =
        items(&required["nodeSelectorTerms"]).flat_map(|term| items(&term["matchExpressions"]));
    selector[BUILD_LABEL].is_string() || expressions.any(selects_windows)
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn selects_windows(expression: &Value) -> bool {
    let key = expression["key"].as_str().unwrap_or_default();
    let has_value = |os: &str| items(&expression["values"]).any(|value| value == os);

    match expression["operator"].as_str().unwrap_or_default() {
        "In" | "Exists" if key == BUILD_LABEL => true,
        "In" => OS_LABELS.contains(&key) && has_value(WINDOWS),
        "NotIn" => OS_LABELS.contains(&key) && has_value("linux"),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::super::{ParsedReview, parse_review};
    use super::*;
    use serde_json::json;

    fn affinity(operator: &str, os: &str) -> Value {
        let expression = json!({"key": "kubernetes.io/os", "operator": operator, "values": [os]});
        let terms = json!({"nodeSelectorTerms": [{"matchExpressions": [expression]}]});
        json!({"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}}})
    }

    #[test]
    fn each_way_to_select_windows_survives_parsing() {
        for (spec, expected) in [
            (json!({}), false),
            (json!({"os": {"name": "windows"}}), true),
            (json!({"os": {"name": "linux"}}), false),
            (json!({"nodeSelector": {"kubernetes.io/os": "windows"}}), true),
            (json!({"nodeSelector": {"kubernetes.io/os": "linux"}}), false),
            (json!({"nodeSelector": {BUILD_LABEL: "10.0.20348"}}), true),
            (affinity("In", "windows"), true),
            (affinity("In", "linux"), false),
            (affinity("NotIn", "linux"), true),
            (affinity("NotIn", "windows"), false),
        ] {
            let text = json!({"parts": [{"metadata": {}, "spec": spec}]}).to_string();
            let Ok(ParsedReview::Complete { review, .. }) = parse_review(text.as_bytes()) else {
                panic!("{text} was denied");
            };

            let parsed = review["parts"][0]["spec"].as_object().cloned().unwrap_or_default();
            assert_eq!(runs_on_windows(&parsed), expected, "{spec}");
        }
    }
}
