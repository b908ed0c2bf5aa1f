//! Exceptions: previews, suppression in findings and verdicts, and expiry.

use kedge_testkit::image::{ImageBuilder, debian_layers};
use kedge_testkit::node::TestNode;
use kedge_testkit::registry::FakeRegistry;
use reqwest::StatusCode;
use serde_json::{Value, json};

const PACKAGE: &str = "pkg:deb/debian/libssl3";

struct World {
    node: TestNode,
    registry: FakeRegistry,
    digest: String,
}

impl World {
    async fn new() -> Self {
        let node = TestNode::start().await;
        let registry = FakeRegistry::open().await;
        let login =
            json!({"registry": registry.host(), "registry_user": "u", "registry_pass": "p"});
        node.admin.post("/v2/registries?validate=false", &login).await;
        node.sync_feeds().await;
        let image = node.analyze(&registry.push("team/app", "1", &debian_layers().build())).await;
        let digest = image["image_digest"].as_str().unwrap().to_owned();
        Self { node, registry, digest }
    }

    /// Returns the IDs of the open findings and the rules that suppressed the others.
    async fn findings(&self) -> (Vec<String>, Vec<String>) {
        let found =
            self.node.admin.get(&format!("/kedge/v1/images/{}/findings", self.digest)).await;
        let found = found.json();
        let texts = |list: &str, name: &str| -> Vec<String> {
            let all = found[list].as_array().unwrap().iter();
            all.map(|it| it[name].as_str().unwrap().to_owned()).collect()
        };
        (texts("findings", "vulnerability"), texts("suppressed", "rule"))
    }

    async fn covered(&self, subject: &Value) -> usize {
        let found = self.node.admin.post("/kedge/v1/exceptions/preview", subject).await;
        assert_eq!(found.status, StatusCode::OK, "{}", found.text);
        found.json()["images"].as_array().unwrap().len()
    }
}

#[tokio::test]
async fn an_exception_counts_until_it_is_deleted() {
    let world = World::new().await;
    let admin = &world.node.admin;
    assert_eq!(world.findings().await.0.len(), 3);
    let repository = format!("{}/team/app", world.registry.host());
    let subject = |scope: &str, name: &str| json!({"vulnerability": "cve-2030-0001", "package": PACKAGE, scope: name});
    assert_eq!(world.covered(&subject("image", &world.digest)).await, 1);
    assert_eq!(world.covered(&subject("repository", &repository)).await, 1);
    assert_eq!(world.covered(&subject("repository", "elsewhere/app")).await, 0);
    let other = json!({"vulnerability": "CVE-2030-0001", "package": "pkg:deb/debian/zlib1g"});
    assert_eq!(world.covered(&other).await, 0);

    let request = json!({
        "subject": subject("repository", &repository), "reason": "not <b>reachable</b>",
        "owner": "platform", "expires_at": "2999-01-31T00:00:00Z"
    });
    let made = admin.post("/kedge/v1/exceptions", &request).await;
    assert_eq!(made.status, StatusCode::OK, "{}", made.text);
    let (found, rules) = world.findings().await;
    assert_eq!((found.len(), rules.as_slice()), (2, ["accepted_risk".to_owned()].as_slice()));
    assert!(!found.contains(&"CVE-2030-0001".to_owned()), "{found:?}");
    let explain = format!("/kedge/v1/images/{}/explain/CVE-2030-0001", world.digest);
    let reason = admin.get(&explain).await.json()["suppressed"][0]["reason"].clone();
    assert_eq!(reason, "accepted by platform until 2999-01-31: not <b>reachable</b>");
    let page = admin.get("/console/exceptions").await.text;
    assert!(page.contains("not &lt;b&gt;reachable&lt;&#x2f;b&gt;"), "{page}");

    let id = made.json()["id"].as_str().unwrap().to_owned();
    let deleted = admin.delete(&format!("/kedge/v1/exceptions/{id}")).await;
    assert_eq!(deleted.status, StatusCode::NO_CONTENT, "{}", deleted.text);
    assert_eq!(world.findings().await.0.len(), 3);
}

#[tokio::test]
async fn other_images_keep_their_findings() {
    let world = World::new().await;
    let other = debian_layers().layer(&[("app", b"other")]).build();
    let other = world.node.analyze(&world.registry.push("team/other", "1", &other)).await;
    let subject = json!({"vulnerability": "CVE-2030-0001", "image": other["image_digest"]});
    let request = json!({"subject": subject, "reason": "r"});
    let made = world.node.admin.post("/kedge/v1/exceptions", &request).await;
    assert_eq!(made.status, StatusCode::OK, "{}", made.text);
    assert_eq!(made.json()["owner"], "admin");
    assert_eq!(world.findings().await.0.len(), 3);
    let found = "/kedge/v1/query/images/by-vulnerability?vulnerability_id=CVE-2030-0001";
    let found = world.node.admin.get(found).await.json();
    assert_eq!(found["returned_count"], 1, "{found}");
    assert_eq!(found["images"][0]["image"]["image_digest"], world.digest.as_str());
}

#[tokio::test]
async fn a_finding_is_accepted_in_the_console() {
    let world = World::new().await;
    let admin = &world.node.admin;
    let list = admin.get(&format!("/console/images/{}/vulnerabilities", world.digest)).await.text;
    let links = list.split("href=\"").skip(1);
    let mut links = links.map(|rest| rest.split('"').next().unwrap());
    let link = links.find(|it| it.contains("vulnerability%3DCVE-2030-0001")).unwrap();
    let link = link.replace("&amp;", "&").replace("&#x2f;", "/");
    let page = admin.get(&link).await.text;
    assert!(page.contains("Also close 1 finding that is known exploited"), "{page}");

    let filter = format!("asset={}&vulnerability=CVE-2030-0001", world.digest);
    let mut fields = vec![
        ("action", "confirm"),
        ("filter", &filter),
        ("from", &world.digest),
        ("all", "on"),
        ("scope", "asset"),
        ("shown_scope", "asset"),
        ("expiry", "never"),
        ("reason", "behind a proxy"),
        ("has_exploited", "on"),
    ];
    let refused = admin.submit("/console/findings/triage", &fields).await;
    assert_eq!(refused.status, StatusCode::BAD_REQUEST);

    fields.push(("exploited", "on"));
    let saved = admin.submit("/console/findings/triage", &fields).await;
    let to = saved.headers["location"].to_str().unwrap();
    assert!(to.ends_with("/vulnerabilities?done=decided-1"), "{to}");
    assert!(admin.get("/console/waivers").await.text.contains("accepted: behind a proxy"));
}

#[tokio::test]
async fn invalid_exceptions_are_rejected() {
    let world = World::new().await;
    let admin = &world.node.admin;
    for (request, word) in [
        (
            json!({"subject": {"vulnerability": "CVE-1", "package": "openssl"}, "reason": "r"}),
            "package",
        ),
        (json!({"subject": {"vulnerability": "CVE-1", "image": "latest"}, "reason": "r"}), "image"),
        (json!({"subject": {"vulnerability": "CVE-1"}, "reason": " "}), "reason"),
        (
            json!({"subject": {"vulnerability": "CVE-1"}, "reason": "r", "expires_at": "2001-01-01T00:00:00Z"}),
            "expires_at",
        ),
    ] {
        let refused = admin.post("/kedge/v1/exceptions", &request).await;
        assert_eq!(refused.status, StatusCode::BAD_REQUEST, "{request}: {}", refused.text);
        assert!(refused.text.contains(word), "{}", refused.text);
    }
    let missing = admin.delete("/kedge/v1/exceptions/0123456789abcdef").await;
    assert_eq!(missing.status, StatusCode::NOT_FOUND);
}

/// Packages and findings that only one of two images has.
#[tokio::test]
async fn images_are_compared() {
    let world = World::new().await;
    let empty = ImageBuilder::new().layer(&[("app", b"x")]).build();
    let newer = world.node.analyze(&world.registry.push("team/app", "2", &empty)).await;
    let newer = newer["image_digest"].as_str().unwrap();
    let compare = async |image: &str, from: &str| {
        let path = format!("/kedge/v1/images/{image}/changes?from={from}");
        world.node.admin.get(&path).await.json()
    };
    let count = |changes: &Value, list: &str| changes[list].as_array().unwrap().len();
    let changes = compare(newer, &world.digest).await;
    assert_eq!((count(&changes, "new_findings"), count(&changes, "gone_findings")), (0, 3));
    let all = changes["packages"].as_array().unwrap();
    assert!(all.iter().all(|package| package["change"] == "removed"), "{changes}");
    let back = compare(&world.digest, newer).await;
    assert_eq!((count(&back, "new_findings"), count(&back, "gone_findings")), (3, 0));
    assert_eq!(back["packages"][0]["change"], "added", "{back}");
    assert_eq!(back["packages"][0]["from"], json!([]));
    let page = world.node.admin.get(&format!("/console/images/{newer}/changes")).await.text;
    assert!(page.contains("CVE-2030-0001") && page.contains("libssl3"), "{page}");
    let older = world.node.admin.get(&format!("/console/images/{}/changes", world.digest)).await;
    assert!(older.text.contains("There is no earlier build"), "{}", older.text);
}

#[tokio::test]
async fn a_scan_of_an_sbom_lists_the_findings_that_waivers_close_under_a_name() {
    let world = World::new().await;
    let admin = &world.node.admin;
    let repository = format!("{}/team/app", world.registry.host());
    let subject =
        json!({"vulnerability": "CVE-2030-0001", "package": PACKAGE, "repository": repository});
    let exception = json!({
        "subject": subject, "reason": "not reachable", "owner": "platform",
        "expires_at": "2999-01-31T00:00:00Z"
    });
    admin.post("/kedge/v1/exceptions", &exception).await.ok();
    let sbom = admin.get(&format!("/v2/images/{}/sboms/native-json", world.digest)).await.ok();

    for (query, count) in [
        (format!("?kedge_name={repository}:2"), Some(1)),
        ("?kedge_name=example.com/other".to_owned(), Some(0)),
        ("?kedge_name=*".to_owned(), Some(0)),
        (String::new(), None),
    ] {
        let scan = admin.post(&format!("/v2/vulnerability-scan{query}"), &sbom).await.ok();
        assert_eq!(scan["kedge_waived"].as_array().map(Vec::len), count, "{query}");
    }
}
