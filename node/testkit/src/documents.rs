//! Creates objects that own stored documents, and damages those documents on disk.

use crate::image::{ImageBuilder, base64, debian};
use crate::node::Client;
use crate::registry::FakeRegistry;
use kedge_storage::blobs::{BlobDigest, Blobs};
use serde_json::{Value, json};
use std::fs;
use std::path::Path;

pub const DOCKERFILE: &str = "FROM debian:12";

/// The digest and the tag of an analyzed image.
#[derive(Debug, Clone)]
pub struct Added {
    pub digest: String,
    pub tag: String,
}

impl Added {
    /// Returns the paths of the image's findings and verdict.
    #[must_use]
    pub fn paths(&self) -> [String; 2] {
        let Self { digest, tag } = self;
        [format!("/v2/images/{digest}/vuln/all"), format!("/v2/images/{digest}/check?tag={tag}")]
    }
}

async fn add_image(admin: &Client, tag: String, dockerfile: Option<&str>) -> Added {
    let dockerfile = dockerfile.map(|text| base64(text.as_bytes()));
    let source = json!({"source": {"tag": {"pull_string": tag, "dockerfile": dockerfile}}});
    let image = admin.post("/v2/images", &source).await.ok();

    let digest = image["image_digest"].as_str().unwrap().to_owned();
    admin.until(&format!("/v2/images/{digest}"), |it| it["analysis_status"] == "analyzed").await;
    Added { digest, tag }
}

async fn send_form(admin: &Client, path: &str, parts: &[(&str, String)]) {
    let part = |(name, value): &(&str, String)| {
        format!("--x\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n")
    };
    let form = parts.iter().map(part).collect::<String>() + "--x--\r\n";
    admin.send_text(path, "multipart/form-data; boundary=x", form).await.ok();
}

fn python_image(name: &str) -> crate::image::Image {
    let path = format!("opt/site-packages/{name}-1.0.dist-info/METADATA");
    let metadata = format!("Metadata-Version: 2.1\nName: {name}\nVersion: 1.0\n");
    ImageBuilder::new().layer(&[(&path, metadata.as_bytes())]).build()
}

fn inventory(image: &Added) -> Value {
    let id = |number: u32| format!("00000000-0000-4000-8000-{number:012}");
    let container = json!({"id": "containerd://1", "name": "web", "pod_uid": id(2),
        "image_tag": image.tag, "image_digest": image.digest});
    json!({"cluster_name": "prod", "timestamp": "2026-01-01T10:00:00Z",
        "namespaces": [{"uid": id(1), "name": "shop"}], "nodes": [{"uid": id(3), "name": "n"}],
        "pods": [{"uid": id(2), "name": "web", "namespace_uid": id(1), "node_uid": id(3)}],
        "containers": [container]})
}

/// Creates an object of each kind that owns documents. Returns the image that most of them concern,
/// and an image that none of them concerns.
pub async fn add_each_kind(admin: &Client, registry: &FakeRegistry) -> (Added, Added) {
    admin.post("/v2/registries", &json!({"registry": registry.host()})).await.ok();
    admin.post("/v2/system/feeds", &Value::Null).await.ok();
    admin.post("/v2/policies", &crate::policy::signed_by_release()).await.ok();

    let image = add_image(admin, registry.push("shop/web", "1", &debian()), Some(DOCKERFILE)).await;
    let other = add_image(admin, registry.push("other", "1", &python_image("other")), None).await;
    let old = add_image(admin, registry.push("old", "1", &python_image("old")), None).await;
    admin.post("/v2/archives/images", &json!([old.digest])).await.ok();
    admin.get(&image.paths()[1]).await.ok();
    admin.post("/v2/kubernetes-inventory", &inventory(&image)).await.ok();

    let stig = [("stig_profile", "p".to_owned()), ("file", json!({"profiles": []}).to_string())];
    send_form(admin, &format!("/v2/images/{}/stig", image.digest), &stig).await;

    let request = json!({"host": "git.example", "repository_name": "shop", "revision": "4f"});
    let sbom = json!({"bomFormat": "CycloneDX", "specVersion": "1.6", "components": [
        {"type": "library", "name": "x", "version": "1", "purl": "pkg:pypi/x@1"}]});
    let source = [("request", request.to_string()), ("sbom", sbom.to_string())];
    send_form(admin, "/kedge/v1/imports/sources", &source).await;

    let statement = json!({"vulnerability": {"name": "CVE-2030-0002"}, "status": "not_affected",
        "products": [{"@id": "pkg:deb/debian/libssl3"}], "justification": "component_not_present"});
    let vex = json!({"@context": "https://openvex.dev/ns/v0.2.0", "@id": "d", "author": "us",
        "timestamp": "2026-01-01T00:00:00Z", "version": 1, "statements": [statement]});
    admin.post("/kedge/v1/vex?name=vendor", &vex).await.ok();
    // The statement changes the verdict, so the first verdict is now an old one.
    admin.get(&image.paths()[1]).await.ok();

    let selection = json!({"filter": "vulnerability=CVE-2030-0001"});
    let assignment = json!({"selection": selection, "action": "assign", "assignee": "oncall"});
    admin.post("/kedge/v1/decisions", &assignment).await.ok();

    let report = json!({"name": "monthly", "template": "vulnerabilities"});
    admin.post("/kedge/v1/reports", &report).await.ok();
    let run = admin.post("/kedge/v1/reports/monthly/results", &json!({})).await.ok();
    let path = format!("/kedge/v1/reports/monthly/results/{}", run["id"].as_str().unwrap());
    let download = |client: Client| {
        let path = path.clone();
        async move { client.get(&path).await }
    };
    admin.until_answer(download, |response| response.status == 200).await;
    (image, other)
}

/// Flips one bit in each selected blob of a stopped node, and deletes the node's cache.
pub fn damage(data_dir: &Path, is_selected: impl Fn(&BlobDigest) -> bool) {
    let blobs = Blobs::open(data_dir.join("blobs")).unwrap();
    let digests = blobs.list().unwrap().into_iter().map(|entry| entry.digest);
    let packs = fs::read_dir(data_dir.join("blobs/packs")).into_iter().flatten();
    let packs: Vec<_> = packs.map(|entry| entry.unwrap().path()).collect();

    // Read first, because a read of a damaged pack changes the store.
    let read = |digest| Some((digest, blobs.get(&digest).ok().filter(|it| !it.is_empty())?));
    let contents: Vec<_> = digests.filter(is_selected).filter_map(read).collect();
    assert!(!contents.is_empty(), "no blob is selected");

    for (digest, content) in contents {
        for path in packs.iter().chain([&blobs.path(&digest)]) {
            let Ok(mut bytes) = fs::read(path) else { continue };
            if let Some(start) = bytes.windows(content.len()).position(|window| *window == content)
            {
                bytes[start + content.len() / 2] ^= 1;
                fs::remove_file(path).unwrap();
                fs::write(path, bytes).unwrap();
            }
        }
    }
    fs::remove_dir_all(data_dir.join("cache")).unwrap();
}
