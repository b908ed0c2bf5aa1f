//! Extracts the images from a Kubernetes object of any kind.

use crate::limits::{IMAGES_REVIEWED_MAX, OBJECT_DEPTH_MAX};
use kedge_api::kedge::admission::runs_on_windows;
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};

/// The fields of a pod spec that list containers.
const CONTAINERS: [&str; 3] = ["containers", "initContainers", "ephemeralContainers"];

/// An object that contains pods or pod templates.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Workload {
    /// May be empty.
    pub(super) namespace: String,
    pub(super) kind: String,
    /// `metadata.name`, or else `metadata.generateName`.
    pub(super) name: String,
    /// The labels and annotations of the object and its pods, as `key=value`.
    pub(super) labels: BTreeSet<String>,
    pub(super) service_accounts: BTreeSet<String>,
    /// The image references as written in the object.
    pub(super) images: BTreeSet<String>,
    /// Whether the object exceeds the limit on images or on nesting depth.
    pub(super) is_truncated: bool,
    pub(super) is_for_windows: bool,
}

impl Workload {
    /// Searches the whole object for pod specs, because a custom resource may have them at any
    /// path.
    pub(super) fn read(object: &Value) -> Self {
        let mut workload = Self::default();
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        workload.kind = text(&object["kind"]);
        let metadata = &object["metadata"];
        workload.namespace = text(&metadata["namespace"]);
        workload.name = match metadata["name"].as_str() {
            Some(name) if !name.is_empty() => name.to_owned(),
            _ => text(&metadata["generateName"]),
        };
        workload.visit(object, 0);
        workload
    }

    /// Returns `namespace/Kind/name`.
    pub(super) fn subject(&self) -> String {
        format!("{}/{}/{}", self.namespace, self.kind, self.name)
    }

    fn visit(&mut self, value: &Value, depth: usize) {
        if depth > OBJECT_DEPTH_MAX {
            self.is_truncated = true;
            return;
        }
        match value {
            Value::Object(map) => {
                self.collect_images(map);
                for (key, inner) in map {
                    match key.as_str() {
                        "metadata" => self.collect_labels(inner),
                        // The status describes the past state, not the requested state.
                        "status" => {}
                        _ => self.visit(inner, depth + 1),
                    }
                }
            }
            Value::Array(values) => values.iter().for_each(|value| self.visit(value, depth + 1)),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }

    fn collect_labels(&mut self, metadata: &Value) {
        for kind in ["labels", "annotations"] {
            let pairs = metadata[kind].as_object().into_iter().flatten();
            let pairs = pairs.filter_map(|(key, value)| Some(format!("{key}={}", value.as_str()?)));
            self.labels.extend(pairs);
        }
    }

    fn collect_images(&mut self, spec: &Map<String, Value>) {
        let images = pod_images(spec).into_iter().map(|(_, image)| image);
        let mut is_pod = false;
        for image in images {
            is_pod = true;
            if self.images.len() == IMAGES_REVIEWED_MAX && !self.images.contains(image) {
                self.is_truncated = true;
                return;
            }
            self.images.insert(image.to_owned());
        }
        if is_pod {
            self.is_for_windows |= runs_on_windows(spec);
            let account = spec.get("serviceAccountName").and_then(Value::as_str);
            self.service_accounts.insert(account.unwrap_or("default").to_owned());
        }
    }
}

/// Returns each image of a pod spec with its relative JSON pointer. Other objects have no images.
fn pod_images(spec: &Map<String, Value>) -> Vec<(String, &str)> {
    let list = |name: &str| spec.get(name).and_then(Value::as_array).into_iter().flatten();
    let mut found = Vec::new();
    for name in CONTAINERS {
        let images = list(name).enumerate().filter_map(|(index, container)| {
            Some((format!("/{name}/{index}/image"), container["image"].as_str()?))
        });
        found.extend(images);
    }
    if !found.is_empty() {
        let volumes = list("volumes").enumerate().filter_map(|(index, volume)| {
            let image = volume["image"]["reference"].as_str()?;
            Some((format!("/volumes/{index}/image/reference"), image))
        });
        found.extend(volumes);
    }
    found.retain(|(_, image)| !image.is_empty());
    found
}

/// Returns the JSON pointer (RFC 6901) and new name of each image that is a key of `names`.
pub(super) fn find_replacements(
    object: &Value,
    names: &BTreeMap<String, String>,
) -> Vec<(String, String)> {
    let mut found = Vec::new();
    collect_replacements(object, names, String::new(), &mut found);
    found
}

fn collect_replacements(
    value: &Value,
    names: &BTreeMap<String, String>,
    path: String,
    found: &mut Vec<(String, String)>,
) {
    match value {
        Value::Object(map) => {
            let images = pod_images(map).into_iter();
            found.extend(images.filter_map(|(pointer, image)| {
                Some((format!("{path}{pointer}"), names.get(image)?.clone()))
            }));
            for (key, inner) in
                map.iter().filter(|(key, _)| !["metadata", "status"].contains(&key.as_str()))
            {
                let key = key.replace('~', "~0").replace('/', "~1");
                collect_replacements(inner, names, format!("{path}/{key}"), found);
            }
        }
        Value::Array(values) => {
            for (index, inner) in values.iter().enumerate() {
                collect_replacements(inner, names, format!("{path}/{index}"), found);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn images(object: &Value) -> Vec<String> {
        Workload::read(object).images.into_iter().collect()
    }

    fn pod_spec() -> Value {
        json!({
            "serviceAccountName": "runner",
            "containers": [{"name": "a", "image": "a:1"}, {"name": "b", "image": "a:1"}],
            "initContainers": [{"name": "i", "image": "init:1"}],
            "ephemeralContainers": [{"name": "e", "image": "debug:1"}],
            "volumes": [{"name": "v", "image": {"reference": "volume:1"}}, {"name": "w", "emptyDir": {}}],
        })
    }

    #[test]
    fn every_kind_with_a_pod_template_is_read() {
        let all = ["a:1", "debug:1", "init:1", "volume:1"];
        let template = json!({"metadata": {"labels": {"app": "x"}}, "spec": pod_spec()});
        for object in [
            json!({"kind": "Pod", "spec": pod_spec()}),
            json!({"kind": "PodTemplate", "template": template}),
            json!({"kind": "Deployment", "spec": {"template": template}}),
            json!({"kind": "CronJob", "spec": {"jobTemplate": {"spec": {"template": template}}}}),
            json!({"kind": "Strange", "spec": {"parts": [{"run": {"template": template}}]}}),
        ] {
            assert_eq!(images(&object), all, "{object}");
        }
        let found = Workload::read(&json!({
            "kind": "Deployment",
            "metadata": {"namespace": "shop", "generateName": "web-", "annotations": {"a": "b"}},
            "spec": {"template": template},
        }));
        assert_eq!(found.subject(), "shop/Deployment/web-");
        assert_eq!(found.labels, BTreeSet::from(["a=b".to_owned(), "app=x".to_owned()]));
        assert_eq!(found.service_accounts, BTreeSet::from(["runner".to_owned()]));
    }

    #[test]
    fn objects_without_pods_have_no_images() {
        for object in [
            json!({"kind": "ConfigMap", "data": {"image": "a:1"}}),
            json!({"kind": "Scale", "spec": {"replicas": 3}}),
            json!(null),
            json!({"kind": "Pod", "status": {"containers": [{"image": "a:1"}]}}),
            json!({"spec": {"containers": "a", "volumes": 3}}),
        ] {
            assert_eq!(images(&object), [""; 0], "{object}");
        }
    }

    #[test]
    fn exceeding_a_limit_marks_the_workload_as_truncated() {
        let containers: Vec<Value> =
            (0..=IMAGES_REVIEWED_MAX).map(|n| json!({"image": format!("a:{n}")})).collect();
        let found = Workload::read(&json!({"spec": {"containers": containers}}));
        assert!(found.is_truncated && found.images.len() == IMAGES_REVIEWED_MAX);
        let mut deep = json!({"spec": pod_spec()});
        for _ in 0..=OBJECT_DEPTH_MAX {
            deep = json!({ "a": deep });
        }
        assert!(Workload::read(&deep).is_truncated);
    }

    #[test]
    fn replaces_every_occurrence_of_an_image() {
        let template = json!({"metadata": {"image": "a:1"}, "spec": pod_spec()});
        let object = json!({"spec": {"a/b~": template, "other": {"image": "a:1"}}});
        let names = [("a:1", "a:1@x"), ("volume:1", "volume:1@y")];
        let names = names.map(|(old, new)| (old.to_owned(), new.to_owned())).into();
        let expected = [
            ("/spec/a~1b~0/spec/containers/0/image", "a:1@x"),
            ("/spec/a~1b~0/spec/containers/1/image", "a:1@x"),
            ("/spec/a~1b~0/spec/volumes/0/image/reference", "volume:1@y"),
        ];
        let expected = expected.map(|(pointer, name)| (pointer.to_owned(), name.to_owned()));
        assert_eq!(find_replacements(&object, &names), expected);
        let pointed = expected.iter().filter_map(|(pointer, _)| object.pointer(pointer)?.as_str());
        assert_eq!(pointed.collect::<Vec<_>>(), ["a:1", "a:1", "volume:1"]);
    }
}
