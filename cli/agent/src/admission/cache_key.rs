//! Computes the cache key of a review. Reviews that differ only in fields that rules ignore, such
//! as pod names, have the same key.

use kedge_api::kedge::admission::runs_on_windows;
use kedge_egress::signature::body_digest;
use serde_json::Value;

/// Labels that only number pods or identify their controller.
const COUNTERS: [&str; 9] = [
    "apps.kubernetes.io/pod-index",
    "batch.kubernetes.io/controller-uid",
    "batch.kubernetes.io/job-name",
    "controller-revision-hash",
    "controller-uid",
    "job-name",
    "pod-template-generation",
    "pod-template-hash",
    "statefulset.kubernetes.io/pod-name",
];

/// Maximum nesting depth. No Kubernetes object is this deep, and the nodes reject deeper nesting.
const DEPTH_MAX: usize = 64;

/// Returns a digest of everything that affects a review's result.
pub(super) fn cache_key(path: &str, review: &Value) -> String {
    let request = &review["request"];
    let mut text = format!("{path}\n{}\n{}\n", review["kind"], request["dryRun"] == true);
    for part in [&request["namespace"], &request["object"]["kind"], &review["spec"]] {
        line(&mut text, "", part);
    }
    append_fields(&mut text, "new", &request["object"], 0);
    // The old object is part of the key, because the nodes do not re-evaluate the images that it
    // already has.
    append_fields(&mut text, "old", &request["oldObject"], 0);
    body_digest(text.as_bytes())
}

/// Appends a value as JSON, so that its content cannot be mistaken for the next line.
fn line(text: &mut String, at: &str, value: &Value) {
    text.push_str(at);
    text.push(' ');
    text.push_str(&value.to_string());
    text.push('\n');
}

fn append_fields(text: &mut String, at: &str, value: &Value, depth: usize) {
    if depth > DEPTH_MAX {
        return line(text, at, value);
    }
    match value {
        Value::Object(map) => {
            if runs_on_windows(map) {
                line(text, at, &"windows".into());
            }
            for (key, inner) in map {
                let place = format!("{at}/{}", Value::from(key.as_str()));
                match (key.as_str(), inner) {
                    ("status", _) => {}
                    ("metadata", metadata) => {
                        for kind in ["labels", "annotations"] {
                            let all = metadata[kind].as_object().into_iter().flatten();
                            let fixed = all.filter(|(name, _)| !COUNTERS.contains(&name.as_str()));
                            fixed.for_each(|(name, value)| line(text, name, value));
                        }
                    }
                    ("image" | "reference" | "serviceAccountName", Value::String(_)) => {
                        line(text, &place, inner);
                    }
                    (_, inner) => append_fields(text, &place, inner, depth + 1),
                }
            }
        }
        Value::Array(values) => {
            for (index, inner) in values.iter().enumerate() {
                append_fields(text, &format!("{at}/{index}"), inner, depth + 1);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn pod(name: &str, image: &str) -> Value {
        json!({"kind": "Pod", "metadata": {"name": name, "labels": {"app": "a", "job-name": name}},
            "spec": {"containers": [{"name": name, "image": image}], "volumes": [{"name": name}]}})
    }

    fn of(object: &Value, old: &Value) -> String {
        let request = json!({"uid": "1", "namespace": "shop", "object": object, "oldObject": old});
        cache_key("/p", &json!({"kind": "AdmissionReview", "request": request}))
    }

    #[test]
    fn replicas_are_alike_and_other_images_are_not() {
        let first = of(&pod("a", "x:1"), &Value::Null);
        assert_eq!(first, of(&pod("b", "x:1"), &Value::Null));
        assert_ne!(first, of(&pod("a", "x:2"), &Value::Null));
        assert_ne!(
            first,
            of(&pod("a", "x:1"), &pod("a", "x:1")),
            "a change is judged less strictly"
        );
        let mut labelled = pod("a", "x:1");
        labelled["metadata"]["labels"]["incident"] = "1".into();
        assert_ne!(first, of(&labelled, &Value::Null), "a rule may go by it");
        let mut windows = pod("a", "x:1");
        windows["spec"]["os"] = json!({"name": "windows"});
        assert_ne!(first, of(&windows, &Value::Null));
        let images = |image: &str| {
            cache_key(
                "/p",
                &json!({"kind": "ImageReview", "spec": {"containers": [{"image": image}]}}),
            )
        };
        assert_ne!(images("x:1"), images("x:2"));
    }
}
