//! A node with additional advisories, and functions that add assets to it.

use crate::imports::send;
use kedge_testkit::image::{Image, ImageBuilder};
use kedge_testkit::node::{Client, TestNode, TestResponse};
use kedge_testkit::registry::FakeRegistry;
use serde_json::{Value, json};
use std::fs;

/// Strong enough for the password check of the native API.
const PASSWORD: &str = "x7#Kq9!vTz2m";
pub(super) const KEV: &str =
    "mirror/www.cisa.gov/sites/default/files/feeds/known_exploited_vulnerabilities.json";

/// The IDs of each vulnerability that an asset can have, and its EPSS score. The first ID is the
/// one in a row.
pub(super) const VULNERABILITIES: [(&[&str], Option<f64>); 7] = [
    (&["CVE-2030-0001"], Some(0.6)),
    (&["CVE-2030-0002"], None),
    (&["CVE-2030-0100", "PYSEC-2030-1"], Some(0.3)),
    (&["CVE-2030-0200", "PYSEC-2030-2"], None),
    (&["CVE-2030-0300", "GHSA-2222-3333-4444"], Some(0.9)),
    (&["PYSEC-2030-4"], None),
    (&["CVE-2030-0500", "PYSEC-2030-5"], Some(0.01)),
];

pub(super) struct Fixture {
    pub(super) node: TestNode,
    pub(super) registry: FakeRegistry,
}

impl Fixture {
    pub(super) async fn start() -> Self {
        let node = TestNode::start().await;
        write_advisories(&node);
        write_exploit_feeds(&node);
        node.sync_feeds().await;
        let fixture = Self { node, registry: FakeRegistry::open().await };
        fixture.add_registry(&fixture.node.admin).await;
        fixture
    }

    pub(super) async fn list(&self, query: &str) -> Value {
        list(&self.node.admin, query).await
    }

    pub(super) async fn add_registry(&self, client: &Client) {
        post(client, "/v2/registries", &json!({"registry": self.registry.host()})).await;
    }

    /// Points the repository's tag `1` to the image, and returns the digest after the analysis.
    pub(super) async fn add_image(&self, repository: &str, image: &Image) -> String {
        self.add_image_as(&self.node.admin, repository, image).await
    }

    pub(super) async fn add_image_as(
        &self,
        client: &Client,
        repository: &str,
        image: &Image,
    ) -> String {
        let reference = self.registry.push(repository, "1", image);
        let request = json!({"source": {"tag": {"pull_string": reference}}});
        let digest = text(&post(client, "/v2/images", &request).await["image_digest"]);
        let is_analyzed = |image: &Value| image["analysis_status"] == "analyzed";
        client.until(&format!("/v2/images/{digest}"), is_analyzed).await;
        digest
    }

    /// Creates an account, and returns a client with full control of the account.
    pub(super) async fn add_account(&self, name: &str) -> Client {
        post(&self.node.admin, "/v2/accounts", &json!({"name": name})).await;
        self.add_user(name, &format!("{name}-owner"), "full-control").await
    }

    pub(super) async fn add_user(&self, account: &str, name: &str, role: &str) -> Client {
        let user = json!({"username": name, "password": PASSWORD, "role": role});
        post(&self.node.admin, &format!("/kedge/v1/accounts/{account}/users"), &user).await;
        self.node.client(name, PASSWORD)
    }

    /// Reports one running container for each digest.
    pub(super) async fn report_running(&self, cluster: &str, namespace: &str, digests: &[&str]) {
        let prefix: u32 = cluster.bytes().map(u32::from).sum();
        let id = |number: usize| format!("{prefix:08}-0000-4000-8000-{number:012}");
        let pod = |i: usize| {
            json!({"uid": id(10 + i), "name": format!("pod-{i}"), "namespace_uid": id(1),
                "node_uid": id(2)})
        };
        let container = |i: usize| {
            json!({"id": format!("containerd://{cluster}-{i}"), "name": "main",
                "pod_uid": id(10 + i), "image_tag": "registry.example.com/app:1",
                "image_digest": digests[i]})
        };
        let pods: Vec<Value> = (0..digests.len()).map(pod).collect();
        let containers: Vec<Value> = (0..digests.len()).map(container).collect();
        let report = json!({
            "cluster_name": cluster, "timestamp": "2026-01-01T10:00:00Z",
            "namespaces": [{"uid": id(1), "name": namespace}],
            "nodes": [{"uid": id(2), "name": "node-1", "arch": "amd64"}],
            "pods": pods, "containers": containers
        });
        post(&self.node.admin, "/v2/kubernetes-inventory", &report).await;
    }
}

fn write_advisories(node: &TestNode) {
    let directory = node.path("mirror/osv-vulnerabilities.storage.googleapis.com/PyPI");
    for (id, alias, package, fixed, severity) in [
        ("PYSEC-2030-2", Some("CVE-2030-0200"), "flask", Some("2.0.5"), None),
        ("GHSA-2222-3333-4444", Some("CVE-2030-0300"), "requests", None, Some("LOW")),
        ("PYSEC-2030-4", None, "requests", Some("2.5.0"), Some("MODERATE")),
        ("PYSEC-2030-5", Some("CVE-2030-0500"), "django", Some("3.2.2"), Some("HIGH")),
    ] {
        let mut events = vec![json!({"introduced": "0"})];
        events.extend(fixed.map(|version| json!({"fixed": version})));
        let mut record = json!({
            "schema_version": "1.6.0", "id": id, "aliases": alias.as_slice(),
            "modified": "2030-01-02T00:00:00Z", "published": "2030-01-01T00:00:00Z",
            "summary": format!("an issue in {package}"),
            "affected": [{
                "package": {"ecosystem": "PyPI", "name": package},
                "ranges": [{"type": "ECOSYSTEM", "events": events}]
            }]
        });
        if let Some(severity) = severity {
            record["database_specific"] = json!({"severity": severity});
        }
        fs::write(directory.join(format!("{id}.json")), record.to_string()).unwrap();
    }
}

/// Adds the unrated `CVE-2030-0200` to the KEV catalog, and writes the EPSS scores.
fn write_exploit_feeds(node: &TestNode) {
    let mut catalog: Value = serde_json::from_slice(&fs::read(node.path(KEV)).unwrap()).unwrap();
    let mut entry = catalog["vulnerabilities"][0].clone();
    entry["cveID"] = json!("CVE-2030-0200");
    catalog["vulnerabilities"].as_array_mut().unwrap().push(entry);
    catalog["count"] = json!(2);
    fs::write(node.path(KEV), catalog.to_string()).unwrap();

    let mut table = "#model_version:v1,score_date:2030-01-01T00:00:00Z\n".to_owned();
    table.push_str("cve,epss,percentile\n");
    let row =
        |(ids, score): &(&[&str], Option<f64>)| Some(format!("{},{},0.5\n", ids[0], (*score)?));
    table.extend(VULNERABILITIES.iter().filter_map(row));
    let directory = node.path("mirror/epss.empiricalsecurity.com");
    fs::create_dir_all(&directory).unwrap();
    // The parser also accepts an uncompressed table.
    fs::write(directory.join("epss_scores-current.csv.gz"), table).unwrap();
}

pub(super) fn python_metadata((name, version): (&str, &str)) -> String {
    format!("Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n")
}

/// Adds Python packages, given as name and version. Each package has its own directory.
pub(super) fn with_python(mut builder: ImageBuilder, packages: &[(&str, &str)]) -> ImageBuilder {
    for (i, &(name, version)) in packages.iter().enumerate() {
        let path = format!("opt/env{i}/site-packages/{name}-{version}.dist-info/METADATA");
        builder = builder.layer(&[(&path, python_metadata((name, version)).as_bytes())]);
    }
    builder
}

pub(super) fn python_image(packages: &[(&str, &str)]) -> Image {
    with_python(ImageBuilder::new(), packages).build()
}

/// A source, or an uploaded SBOM if `host` is empty.
#[derive(Clone, Copy)]
pub(super) struct Upload<'a> {
    pub(super) host: &'a str,
    pub(super) name: &'a str,
    pub(super) version: &'a str,
    /// Python packages, as name and version.
    pub(super) packages: &'a [(&'a str, &'a str)],
}

/// Returns the ID of the new source or SBOM.
pub(super) async fn upload(client: &Client, upload: &Upload<'_>) -> String {
    let component = |(name, version): &(&str, &str)| {
        let purl = format!("pkg:pypi/{name}@{version}");
        json!({"type": "library", "name": name, "version": version, "purl": purl})
    };
    let components: Vec<Value> = upload.packages.iter().map(component).collect();
    let sbom = json!({"bomFormat": "CycloneDX", "specVersion": "1.6", "components": components});
    let request = json!({"host": upload.host, "repository_name": upload.name,
        "revision": upload.version, "contents": {"sbom": ""}});
    let path = "/kedge/v1/imports/sources";
    let response = send(client, path, &[("request", &request), ("sbom", &sbom)]).await;
    text(&body(path, &response)["uuid"])
}

/// Returns the body of a successful response, or null if the body is empty.
fn body(path: &str, response: &TestResponse) -> Value {
    assert!(response.status.is_success(), "{path}: {} {}", response.status, response.text);
    if response.text.is_empty() { Value::Null } else { response.json() }
}

pub(super) async fn get(client: &Client, path: &str) -> Value {
    body(path, &client.get(path).await)
}

pub(super) async fn post(client: &Client, path: &str, request: &Value) -> Value {
    body(path, &client.post(path, request).await)
}

pub(super) async fn put(client: &Client, path: &str, request: &Value) -> Value {
    body(path, &client.put(path, request).await)
}

pub(super) async fn delete(client: &Client, path: &str) {
    body(path, &client.delete(path).await);
}

pub(super) async fn list(client: &Client, query: &str) -> Value {
    get(client, &format!("/kedge/v1/findings?{query}")).await
}

pub(super) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_else(|| panic!("expected a string: {value}")).to_owned()
}

/// Returns one text of each row, selected by a JSON pointer.
pub(super) fn column(page: &Value, pointer: &str) -> Vec<String> {
    let rows = page["rows"].as_array().unwrap();
    rows.iter().map(|row| text(row.pointer(pointer).unwrap())).collect()
}
