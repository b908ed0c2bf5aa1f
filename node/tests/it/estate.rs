//! Searches across all images, compared with each image's own results.

use kedge_testkit::image::{DEBIAN_12, Image, ImageBuilder, debian_layers, dpkg_status};
use kedge_testkit::node::TestNode;
use kedge_testkit::registry::FakeRegistry;
use reqwest::StatusCode;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

const OPENSSL: [&str; 2] = ["3.0.9-1", "3.0.11-1"];
const DJANGO: [&str; 3] = ["3.2.0", "3.2.4", "3.2.5"];
const LICENCES: [&str; 2] = ["BSD-3-Clause", "MIT OR GPL-2.0-only"];
const IDS: [&str; 6] = [
    "CVE-2030-0001",
    "CVE-2030-0002",
    "CVE-2030-0003",
    "PYSEC-2030-1",
    "cve-2030-0100",
    "CVE-1999-0001",
];

/// Covers every combination of versions. In every fourth image, an OS package owns the Python
/// package.
fn image(number: usize) -> Image {
    let (openssl, django) = (OPENSSL[number % 2], DJANGO[number / 2 % 3]);
    let status = dpkg_status(&[
        ("libssl3", openssl, "openssl"),
        ("python3-django", &format!("3:{django}-1"), "python-django"),
    ]);
    let licence = LICENCES[number / 6 % 2];
    let metadata =
        format!("Metadata-Version: 2.1\nName: Django\nVersion: {django}\nLicense: {licence}\n");
    let place = "usr/lib/python3/dist-packages/Django.dist-info/METADATA";
    let owned = format!("/{place}\n");
    let list: &[u8] = if number.is_multiple_of(4) { owned.as_bytes() } else { b"/usr\n" };
    ImageBuilder::new()
        .layer(&[
            ("etc/os-release", DEBIAN_12.as_bytes()),
            ("var/lib/dpkg/status", status.as_bytes()),
            ("var/lib/dpkg/info/python3-django.list", list),
        ])
        .layer(&[(place, metadata.as_bytes()), ("number", number.to_string().as_bytes())])
        .build()
}

struct Fleet {
    node: TestNode,
    /// Indexed by image number.
    digests: Vec<String>,
    registry: FakeRegistry,
}

/// Matches by image digest, as text.
type Answer = BTreeMap<String, BTreeSet<String>>;

impl Fleet {
    async fn new(count: usize) -> Self {
        let (node, registry) = (TestNode::start().await, FakeRegistry::open().await);
        node.admin.post("/v2/registries", &json!({"registry": registry.host()})).await;
        node.sync_feeds().await;
        let mut digests = Vec::new();
        for number in 0..count {
            let reference = registry.push(&format!("team/app{number:02}"), "1", &image(number));
            let added = node.analyze(&reference).await;
            assert_eq!(added["analysis_status"], "analyzed", "{added}");
            digests.push(added["image_digest"].as_str().unwrap().to_owned());
        }
        Self { node, digests, registry }
    }

    async fn get(&self, path: &str) -> Value {
        let answer = self.node.admin.get(path).await;
        assert_eq!(answer.status, StatusCode::OK, "{path}: {}", answer.text);
        answer.json()
    }

    /// Fetches all pages of a search, two images per page.
    async fn ask(&self, path: &str, rows: &str, text: impl Fn(&Value) -> String) -> Answer {
        let (mut found, mut page) = (Answer::new(), "1".to_owned());
        while !page.is_empty() {
            let answer = self.get(&format!("{path}&limit=2&page={page}")).await;
            for image in answer["images"].as_array().unwrap() {
                let digest = image["image"]["image_digest"].as_str().unwrap().to_owned();
                let rows = image[rows].as_array().unwrap().iter().map(&text).collect();
                assert!(found.insert(digest, rows).is_none(), "an image is on two pages");
            }
            page = answer["next_page"].as_str().unwrap().to_owned();
        }
        found
    }

    async fn with_vulnerability(&self, id: &str) -> Answer {
        let path = "/kedge/v1/query/images/by-vulnerability?vendor_only=false&vulnerability_id=";
        let text = |row: &Value| format!("{}@{}", row["name"], row["version"]);
        self.ask(&format!("{path}{id}"), "affected_packages", text).await
    }

    async fn with_package(&self, query: &str) -> Answer {
        let text = |row: &Value| format!("{}@{}", row["name"], row["version"]);
        self.ask(&format!("/v2/query/images/by-package?{query}"), "packages", text).await
    }

    /// Returns the expected result, from each image's own findings.
    async fn truth(&self, id: &str) -> Answer {
        let mut truth = Answer::new();
        for digest in &self.digests {
            let path = format!("/kedge/v1/images/{digest}/findings?vulnerability={id}");
            let report = self.get(&path).await;
            let text = |row: &Value| format!("{}@{}", row["name"], row["version"]);
            let findings = report["findings"].as_array().unwrap().iter();
            let packages: BTreeSet<String> = findings.map(|row| text(&row["package"])).collect();
            if !packages.is_empty() {
                truth.insert(digest.clone(), packages);
            }
        }
        truth
    }

    /// Waits until no job is left and returns the number of evaluations so far.
    async fn verdicts(&self) -> u64 {
        let has_ended = |job: &Value| !matches!(job["state"].as_str(), Some("ready" | "leased"));
        let is_idle = |answer: &Value| answer["jobs"].as_array().unwrap().iter().all(has_ended);
        self.node.admin.until("/kedge/v1/jobs?limit=1000", is_idle).await;
        let metrics = self.node.admin.get("/metrics").await.text;
        let counts = metrics.lines().filter_map(|line| {
            let line = line.strip_prefix("kedge_policy_evaluations_total")?;
            line.rsplit_once(' ')?.1.parse::<u64>().ok()
        });
        counts.sum()
    }

    async fn check(&self) {
        for id in IDS {
            assert_eq!(self.with_vulnerability(id).await, self.truth(id).await, "{id}");
        }
    }
}

#[tokio::test]
async fn the_index_agrees_with_each_image() {
    let mut fleet = Fleet::new(12).await;
    fleet.check().await;
    let all = fleet.with_package("name=openssl").await;
    assert_eq!(all.len(), 12, "found by the source package");
    assert_eq!(all[&fleet.digests[1]], ["\"libssl3\"@\"3.0.11-1\"".to_owned()].into());
    assert_eq!(fleet.with_package("name=Django&version=3.2.4&package_type=python").await.len(), 4);
    assert_eq!(
        fleet.with_package("name=django&version=%3C3.2.5&package_type=python").await.len(),
        8
    );
    assert!(fleet.with_package("name=libssl").await.is_empty());

    // A deleted image immediately disappears from all results.
    let gone = fleet.digests.remove(0);
    fleet.node.admin.delete(&format!("/v2/images/{gone}")).await;
    assert!(!fleet.with_package("name=openssl").await.contains_key(&gone));
    // Page numbers shift when the index drops the image, which happens a moment later.
    let is_dropped = |answer: &Value| answer["kedge_looked_at"]["images"] == 11;
    fleet.node.admin.until("/v2/query/images/by-package?name=openssl", is_dropped).await;
    fleet.check().await;

    // The index may be deleted at any time.
    fleet.node.stop().await;
    std::fs::remove_dir_all(fleet.node.data_dir().join("cache/estate")).unwrap();
    fleet.node.restart().await;
    fleet.check().await;
    let answer = fleet.get("/v2/query/images/by-package?name=openssl").await;
    assert_eq!(answer["kedge_looked_at"], json!({"indexed": 11, "images": 11}));
}

#[tokio::test]
async fn packages_and_images_are_listed_by_page() {
    let fleet = Fleet::new(12).await;
    let packages = async |query: &str| {
        let (mut found, mut after) = (Vec::new(), String::new());
        loop {
            let page = fleet.get(&format!("/kedge/v1/packages?limit=2{query}{after}")).await;
            for row in page["packages"].as_array().unwrap() {
                let name = format!("{} {}", row["name"], row["version"]).replace('"', "");
                found.push((name, row["image_count"].as_u64().unwrap()));
            }
            let Some(next) = page["next"].as_str() else { return found };
            after = format!("&after={next}");
        }
    };
    let row = |name: &str, count| (name.to_owned(), count);
    let django = packages("&package=django%40%3C3.2.5&type=python").await;
    assert_eq!(django, [row("django 3.2.0", 4), row("django 3.2.4", 4)]);
    let gpl = packages("&license=gpl-2.0-only").await;
    assert_eq!(gpl, [row("django 3.2.0", 2), row("django 3.2.4", 2), row("django 3.2.5", 2)]);
    assert_eq!(packages("&package=LIB*").await, packages("&package=libssl3").await);
    assert_eq!(packages("&package=*j*ngo&license=gpl-2.0-only").await, gpl);
    assert_eq!(packages("&package=openss*").await, packages("&package=libssl3").await);
    assert_eq!(packages("&package=*go*lib*").await, []);
    let all = packages("").await;
    assert_eq!(all.len(), 8, "{all:?}");
    assert_eq!(all[3], row("libssl3 3.0.11-1", 6));

    let images = async |query: &str| {
        let (mut found, mut after, mut total) = (Vec::new(), String::new(), 0);
        loop {
            let page = fleet.get(&format!("/kedge/v1/images?limit=5{query}{after}")).await;
            total = page["total"].as_u64().unwrap().max(total);
            let images = page["images"].as_array().unwrap();
            found.extend(images.iter().map(|i| i["image_digest"].as_str().unwrap().to_owned()));
            let Some(next) = page["next"].as_str() else { break };
            after = format!("&after={next}");
        }
        assert_eq!(total, found.len() as u64);
        found
    };
    assert_eq!(images("&sort=name").await, fleet.digests);
    assert_eq!(images("&sort=oldest").await, fleet.digests);
    let newest: Vec<String> = fleet.digests.iter().rev().cloned().collect();
    assert_eq!(images("").await, newest);
    assert_eq!(images("&text=APP07").await, [fleet.digests[7].clone()]);
    assert_eq!(images("&repository=team/app03").await, [fleet.digests[3].clone()]);
    assert_eq!(images("&distro=debian").await.len(), 12);
    assert_eq!(images("&distro=alpine").await.len(), 0);
    assert_eq!(images("&package=libssl3%40%3C3.0.10").await.len(), 6);
    assert_eq!(images("&package=*ssl*%40%3C3.0.10").await.len(), 6);
    assert_eq!(images("&license=GPL-2.0-only").await.len(), 6);
    assert_eq!(images("&analysis_status=analysis_failed").await.len(), 0);

    let exploited = "/kedge/v1/query/images/by-vulnerability?known_exploited=true";
    let exploited = fleet.get(exploited).await;
    assert_eq!(exploited["returned_count"], 6, "{exploited}");
    let package = &exploited["images"][0]["affected_packages"][0];
    assert_eq!(package["vulnerability_id"], "CVE-2030-0001");

    // Filter by verdict and by running state.
    let with = async |choice: &str| {
        let id = "vulnerability_id=CVE-2030-0001&limit=4";
        let path = format!("/kedge/v1/query/images/by-vulnerability?{id}{choice}");
        let found = fleet.get(&path).await;
        let images = found["images"].as_array().unwrap().clone();
        (images, found["next_page"].as_str().unwrap().to_owned())
    };
    fleet.verdicts().await;
    let listed = fleet.get("/kedge/v1/images?history=true").await;
    let listed = listed["images"].as_array().unwrap();
    let (all, next) = with("").await;
    assert_eq!((all.len(), next.as_str()), (4, "2"));
    for image in &all {
        let is_it = |row: &&Value| row["image_digest"] == image["image"]["image_digest"];
        assert_eq!(
            image["verdict"],
            listed.iter().find(is_it).unwrap()["kedge_verdict"],
            "{image}"
        );
    }
    let verdict = all[0]["verdict"].as_str().unwrap();
    assert_eq!(with(&format!("&verdict={verdict}")).await, (all.clone(), next));
    assert_eq!(with(&format!("&verdict={verdict}&page=2")).await.0.len(), 2);
    let other = if verdict == "go" { "stop" } else { "go" };
    assert_eq!(with(&format!("&verdict={other}")).await, (Vec::new(), String::new()));
    assert_eq!(with("&running=true").await.0, Vec::<Value>::new());
}

#[tokio::test]
async fn accounts_see_their_own_images_only() {
    let fleet = Fleet::new(2).await;
    let made = fleet.node.admin.post("/v2/accounts", &json!({"name": "other"})).await;
    assert_eq!(made.status, StatusCode::OK, "{}", made.text);
    let other = fleet.node.admin.acting_in("other");
    for path in [
        "/v2/query/images/by-package?name=openssl",
        "/kedge/v1/query/images/by-vulnerability?vulnerability_id=CVE-2030-0001",
        "/kedge/v1/images?history=true",
        "/kedge/v1/packages?package=libssl3",
    ] {
        let answer = other.get(path).await;
        assert_eq!(answer.status, StatusCode::OK, "{path}: {}", answer.text);
        let answer = answer.json();
        let rows = answer.get("images").or(answer.get("packages")).unwrap();
        assert_eq!(*rows, json!([]), "{path}");
    }
}

#[tokio::test]
async fn malformed_queries_are_rejected() {
    let fleet = Fleet::new(1).await;
    for path in [
        "/kedge/v1/packages?package=%20",
        "/kedge/v1/packages?package=libssl3%40%3C",
        "/kedge/v1/packages?type=cheese",
        "/kedge/v1/packages?after=x",
        "/kedge/v1/images?after=x",
        "/kedge/v1/images?sort=cheese",
        "/kedge/v1/images?cheese=1",
        "/kedge/v1/query/images/by-vulnerability",
        "/v2/query/images/by-package?name=libssl3&version=%3C",
    ] {
        let answer = fleet.node.admin.get(path).await;
        assert_eq!(answer.status, StatusCode::BAD_REQUEST, "{path}: {}", answer.text);
    }
}

/// An advisory changes for the Django version that most images have. Images in which an OS package
/// owns Django are unaffected, because Debian's data applies.
#[tokio::test]
async fn a_changed_record_reaches_the_images_that_have_the_package_and_only_those() {
    let fleet = Fleet::new(12).await;
    let before = fleet.verdicts().await;
    let place = "osv-vulnerabilities.storage.googleapis.com/PyPI/PYSEC-2030-1.json";
    let path = fleet.node.path("mirror").join(place);
    let record = std::fs::read_to_string(&path).unwrap();
    let changed = record.replace("3.2.5", "3.2.4");
    assert_ne!(changed, record);
    std::fs::write(&path, changed).unwrap();
    fleet.node.sync_feeds().await;
    let concerned =
        (0..12_usize).filter(|n| !n.is_multiple_of(4) && DJANGO[n / 2 % 3] != "3.2.5").count();
    fleet
        .node
        .admin
        .until("/kedge/v1/assets", |page| {
            page["rows"].as_array().unwrap().iter().all(|row| row["verdict_outdated"] == false)
        })
        .await;
    assert_eq!(fleet.verdicts().await - before, concerned as u64);
    fleet.check().await;
    assert_eq!(fleet.with_vulnerability("CVE-2030-0100").await.len(), 3, "those before 3.2.4");
}

/// Lists reflect tag changes immediately, even if the event mentions only one of several images.
#[tokio::test]
async fn images_are_listed_by_the_tags_that_they_have_and_had() {
    let fleet = Fleet::new(0).await;
    let (admin, registry) = (&fleet.node.admin, &fleet.registry);
    let platforms = ["amd64", "arm64"];
    let images = platforms.map(|name| debian_layers().architecture(name).build());
    for image in &images {
        registry.push("team/app", image.architecture, image);
    }
    let (name, _) = registry.push_index("team/app", "1", &images.each_ref());
    let source = json!({"source": {"tag": {"pull_string": name}}});
    let added = admin.post("/v2/images?kedge_platforms=all", &source).await;
    assert_eq!(added.status, StatusCode::OK, "{}", added.text);
    for image in &images {
        fleet.node.wait_analyzed(&image.manifest.digest).await;
    }
    let listed = async |query: &str| {
        let answer = fleet.get(&format!("/kedge/v1/images?repository=team/app{query}")).await;
        answer["total"].as_u64().unwrap()
    };
    assert_eq!(listed("").await, 2);
    fleet.node.analyze(&registry.push("team/app", "1", &image(1))).await;
    assert_eq!(listed("").await, 1, "the tag left both");
    assert_eq!(listed("&history=true").await, 3);
    assert_eq!(listed("&history=true&text=app:1").await, 3);

    for number in 0..40 {
        let tag = format!("build-{number}");
        let source =
            json!({"source": {"tag": {"pull_string": registry.push("team/app", &tag, &image(1))}}});
        let added = admin.post("/v2/images", &source).await;
        assert_eq!(added.status, StatusCode::OK, "{}", added.text);
    }
    assert_eq!(listed("&text=build-0").await, 1, "found by the oldest of its tags");
    assert_eq!(listed("&text=build-39").await, 1);
}

#[tokio::test]
async fn a_range_is_read_for_the_packages_of_the_account_only() {
    let fleet = Fleet::new(2).await;
    let made = fleet.node.admin.post("/v2/accounts", &json!({"name": "other"})).await;
    assert_eq!(made.status, StatusCode::OK, "{}", made.text);
    let (other, registry) = (fleet.node.admin.acting_in("other"), &fleet.registry);
    other.post("/v2/registries", &json!({"registry": registry.host()})).await;
    let status = dpkg_status(&[("django", "3.2-1", "")]);
    let files =
        [("etc/os-release", DEBIAN_12.as_bytes()), ("var/lib/dpkg/status", status.as_bytes())];
    let name = registry.push("other", "1", &ImageBuilder::new().layer(&files).build());
    let source = json!({"source": {"tag": {"pull_string": name}}});
    let added = other.post("/v2/images", &source).await.json();
    let path = format!("/v2/images/{}", added["image_digest"].as_str().unwrap());
    other.until(&path, |image| image["analysis_status"] == "analyzed").await;
    // A Python version operator that Debian does not have.
    let query = "/v2/query/images/by-package?name=django&version=~%3D3.2.0";
    let refused = other.get(query).await;
    assert_eq!(refused.status, StatusCode::BAD_REQUEST, "{}", refused.text);
    assert_eq!(fleet.with_package("name=django&version=~%3D3.2.0").await.len(), 2);
}
