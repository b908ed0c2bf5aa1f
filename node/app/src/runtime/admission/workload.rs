//! What Kubernetes is about to run: the images in an object of any kind.

use crate::limits::{IMAGES_REVIEWED_MAX, OBJECT_DEPTH_MAX};
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};

/// Lists of containers in a pod's specification.
const CONTAINERS: [&str; 3] = ["containers", "initContainers", "ephemeralContainers"];

/// An object that holds pods, or their template.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Workload {
    /// Its namespace; may be empty.
    pub(super) namespace: String,
    /// Its kind.
    pub(super) kind: String,
    /// Its name, or what its name will begin with.
    pub(super) name: String,
    /// Labels and annotations of it and of its pods: `key=value`.
    pub(super) labels: BTreeSet<String>,
    /// Service accounts of its pods.
    pub(super) service_accounts: BTreeSet<String>,
    /// Images as they are written there.
    pub(super) images: BTreeSet<String>,
    /// Whether there are more images than are looked at.
    pub(super) is_cut: bool,
}

impl Workload {
    /// Reads an object. Pods may be anywhere in it: a kind that nobody here has heard of has its pod
    /// template somewhere, too.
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
        workload.look(object, 0);
        workload
    }

    /// `namespace/Kind/name`.
    pub(super) fn subject(&self) -> String {
        format!("{}/{}/{}", self.namespace, self.kind, self.name)
    }

    fn look(&mut self, value: &Value, depth: usize) {
        if depth > OBJECT_DEPTH_MAX {
            // Whatever is below was not looked at.
            self.is_cut = true;
            return;
        }
        match value {
            Value::Object(map) => {
                self.look_at_pod(map);
                for (key, inner) in map {
                    match key.as_str() {
                        "metadata" => self.label(inner),
                        // What was, not what is to be.
                        "status" => {}
                        _ => self.look(inner, depth + 1),
                    }
                }
            }
            Value::Array(values) => values.iter().for_each(|value| self.look(value, depth + 1)),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }

    fn label(&mut self, metadata: &Value) {
        for kind in ["labels", "annotations"] {
            let pairs = metadata[kind].as_object().into_iter().flatten();
            let pairs = pairs.filter_map(|(key, value)| Some(format!("{key}={}", value.as_str()?)));
            self.labels.extend(pairs);
        }
    }

    fn look_at_pod(&mut self, spec: &Map<String, Value>) {
        let images = images_of(spec).into_iter().map(|(_, image)| image);
        let mut is_pod = false;
        for image in images {
            is_pod = true;
            if self.images.len() == IMAGES_REVIEWED_MAX && !self.images.contains(image) {
                self.is_cut = true;
                return;
            }
            self.images.insert(image.to_owned());
        }
        if is_pod {
            let account = spec.get("serviceAccountName").and_then(Value::as_str);
            self.service_accounts.insert(account.unwrap_or("default").to_owned());
        }
    }
}

/// The images of a pod's specification, and where each is in it; none when it is something else.
fn images_of(spec: &Map<String, Value>) -> Vec<(String, &str)> {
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

/// Where an object names an image that has another name now, and that name: JSON pointers (RFC 6901).
pub(super) fn renamed(object: &Value, names: &BTreeMap<String, String>) -> Vec<(String, String)> {
    let mut found = Vec::new();
    rename(object, names, String::new(), &mut found);
    found
}

fn rename(
    value: &Value,
    names: &BTreeMap<String, String>,
    at: String,
    found: &mut Vec<(String, String)>,
) {
    match value {
        Value::Object(map) => {
            let images = images_of(map).into_iter();
            found.extend(images.filter_map(|(place, image)| {
                Some((format!("{at}{place}"), names.get(image)?.clone()))
            }));
            for (key, inner) in
                map.iter().filter(|(key, _)| !["metadata", "status"].contains(&key.as_str()))
            {
                let key = key.replace('~', "~0").replace('/', "~1");
                rename(inner, names, format!("{at}/{key}"), found);
            }
        }
        Value::Array(values) => {
            for (index, inner) in values.iter().enumerate() {
                rename(inner, names, format!("{at}/{index}"), found);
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
    fn what_holds_no_pods_has_no_images() {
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
    fn what_is_left_out_shows() {
        let containers: Vec<Value> =
            (0..=IMAGES_REVIEWED_MAX).map(|n| json!({"image": format!("a:{n}")})).collect();
        let found = Workload::read(&json!({"spec": {"containers": containers}}));
        assert!(found.is_cut && found.images.len() == IMAGES_REVIEWED_MAX);
        let mut deep = json!({"spec": pod_spec()});
        for _ in 0..=OBJECT_DEPTH_MAX {
            deep = json!({ "a": deep });
        }
        assert!(Workload::read(&deep).is_cut);
    }

    #[test]
    fn an_image_is_renamed_wherever_it_is() {
        let template = json!({"metadata": {"image": "a:1"}, "spec": pod_spec()});
        let object = json!({"spec": {"a/b~": template, "other": {"image": "a:1"}}});
        let names = [("a:1", "a:1@x"), ("volume:1", "volume:1@y")];
        let names = names.map(|(old, new)| (old.to_owned(), new.to_owned())).into();
        let expected = [
            ("/spec/a~1b~0/spec/containers/0/image", "a:1@x"),
            ("/spec/a~1b~0/spec/containers/1/image", "a:1@x"),
            ("/spec/a~1b~0/spec/volumes/0/image/reference", "volume:1@y"),
        ];
        let expected = expected.map(|(place, name)| (place.to_owned(), name.to_owned()));
        assert_eq!(renamed(&object, &names), expected);
        let pointed = expected.iter().filter_map(|(place, _)| object.pointer(place)?.as_str());
        assert_eq!(pointed.collect::<Vec<_>>(), ["a:1", "a:1", "volume:1"]);
    }
}
