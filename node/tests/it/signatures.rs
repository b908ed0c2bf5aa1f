//! Trusted signers, signature lookups, and the checks and admission that depend on them.

use crate::admission::{add, answer, ask, harmless, pod, review, webhook};
use kedge_artifact::attestation::SIGNATURE;
use kedge_signature::SigningKey;
use kedge_testkit::image::{debian, debian_layers};
use kedge_testkit::node::TestNode;
use kedge_testkit::policy::signed_by_release;
use kedge_testkit::registry::FakeRegistry;
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};

const SIGNER: &str = "/kedge/v1/signers/release";

/// A node whose active policy requires a signature by `release`, which is not a signer yet.
struct Fixture {
    node: TestNode,
    registry: FakeRegistry,
    key: SigningKey,
    webhook: String,
}

fn signatures(digest: &str) -> String {
    format!("/kedge/v1/images/{digest}/signatures")
}

impl Fixture {
    async fn start() -> Self {
        let (node, registry) = (TestNode::start().await, FakeRegistry::open().await);
        node.sync_feeds().await;
        add(&node, &registry).await;
        let record = node.admin.post("/v2/policies", &signed_by_release()).await.json();
        let activated = node.admin.put("/v2/policies/signed?active=true", &record).await;
        assert_eq!(activated.status, StatusCode::OK, "{}", activated.text);
        // Unknown results are allowed, so every denial below comes from a verdict.
        let webhook = webhook(&node, json!([{"name": "all", "unknown": "warn"}]), "block").await;
        Self { node, registry, key: SigningKey::generate().unwrap(), webhook }
    }

    async fn trust(&self, key: &SigningKey) {
        let put = self.node.admin.put(SIGNER, &json!({"public_key": key.public_key_pem()})).await;
        assert_eq!(put.status, StatusCode::OK, "{}", put.text);
    }

    fn sign(&self, repository: &str, digest: &str) {
        let signed = self.key.attest(repository, digest.parse().unwrap(), SIGNATURE, b"{}");
        self.registry.attach(repository, digest, &signed.unwrap().bundle);
    }

    async fn admits(&self, image: &str) -> bool {
        let response = answer(&self.node, &self.webhook, &pod(image)).await;
        assert!(response["warnings"][0].is_null(), "{response}");
        let is_unsigned = response.to_string().contains("No trusted signature");
        assert_eq!(response["allowed"], !is_unsigned, "{response}");
        !is_unsigned
    }

    /// Activates a policy that also denies one image.
    async fn denylist(&self, kind: &str, value: &str) {
        let (mut policy, id) = (signed_by_release(), value.trim_start_matches("sha256:"));
        policy["id"] = id.into();
        policy["denylisted_images"] = json!([{"id": "d", "name": "recalled", "registry": "*",
            "repository": "*", "image": {"type": kind, "value": value}}]);
        let record = self.node.admin.post("/v2/policies", &policy).await.json();
        let put = self.node.admin.put(&format!("/v2/policies/{id}?active=true"), &record).await;
        assert_eq!(put.status, StatusCode::OK, "{}", put.text);
    }

    async fn is_denylisted(&self, image: &str, is_dry_run: bool) -> bool {
        let review = review(&pod(image), &Value::Null, is_dry_run);
        let response = &ask(&self.node, &self.webhook, &review).await.json()["response"];
        let message = response["status"]["message"].as_str().unwrap_or_default();
        assert_eq!(response["allowed"], !message.ends_with("denylist as 'recalled'"), "{response}");
        response["allowed"] == false
    }

    async fn check(&self, digest: &str, tag: &str) -> Value {
        let path = format!("/v2/images/{digest}/check?tag={tag}&history=true");
        self.node.admin.get(&path).await.json()["evaluations"].clone()
    }

    async fn refresh(&self, digest: &str) -> Value {
        let path = format!("{}/refresh", signatures(digest));
        self.node.admin.call(Method::POST, &path, None).await.json()
    }

    /// Waits for the stored verdict of the only image, without requesting a check.
    async fn until_listed(&self, verdict: &str) {
        self.node.admin.until("/kedge/v1/assets", |it| it["rows"][0]["verdict"] == verdict).await;
    }
}

#[tokio::test]
async fn checks_and_admission_follow_signatures_and_signers() {
    let it = Fixture::start().await;
    it.trust(&it.key).await;
    let (digest, tag) = (harmless().manifest.digest, it.registry.push("web", "1", &harmless()));
    let pinned = format!("{tag}@{digest}");
    assert!(!it.admits(&pinned).await);
    it.sign("web", &digest);
    assert!(it.admits(&pinned).await, "the signature arrived after the analysis");

    it.registry.deny(true);
    it.trust(&SigningKey::generate().unwrap()).await;
    assert!(!it.admits(&pinned).await, "the key was replaced");
    it.trust(&it.key).await;
    assert!(it.admits(&pinned).await, "the stored signature needs no registry");
    let failed = it.refresh(&digest).await;
    assert_eq!(failed["signed_by"], json!(["release"]));
    assert!(failed["error"].as_str().unwrap().contains("denied"), "{failed}");

    it.registry.deny(false);
    it.registry.untag("web", &digest.replace(':', "-"));
    assert_eq!(it.refresh(&digest).await["items"], json!([]));
    it.until_listed("stop").await;
    it.sign("web", &digest);
    assert_eq!(it.check(&digest, &tag).await[0]["status"], "pass");

    let deleted = it.node.admin.call(Method::DELETE, SIGNER, None).await.json();
    assert_eq!(deleted, json!({"name": "release", "policies": ["signed"]}));
    assert!(!it.admits(&pinned).await);
    assert_eq!(it.check(&digest, &tag).await[0]["status"], "fail");
}

#[tokio::test]
async fn stored_verdicts_follow_in_the_background() {
    let mut it = Fixture::start().await;
    let (digest, tag) = (harmless().manifest.digest, it.registry.push("web", "1", &harmless()));
    it.sign("web", &digest);
    it.node.analyze(&tag).await;
    it.until_listed("stop").await;
    assert_eq!(it.check(&digest, &tag).await[0]["status"], "fail");
    let never = json!({"signed_by": [], "items": [], "trusted_signers": []});
    assert_eq!(it.node.admin.get(&signatures(&digest)).await.json(), never);
    it.trust(&it.key).await;
    it.until_listed("go").await;
    it.trust(&SigningKey::generate().unwrap()).await;
    it.until_listed("stop").await;
    it.trust(&it.key).await;
    it.until_listed("go").await;

    let refreshed = it.refresh(&digest).await;
    let row = |node: &TestNode| {
        let (handle, digest) = (node.node().system().handle(), digest.parse().unwrap());
        handle.read(|view| kedge_state::signature::lookup(view, &"admin".into(), &digest)).unwrap()
    };
    let before = row(&it.node);
    it.node.restart().await;
    assert_eq!(it.refresh(&digest).await["items"], refreshed["items"]);
    assert_eq!(row(&it.node), before, "an unchanged lookup writes nothing");

    it.registry.untag("web", &digest.replace(':', "-"));
    it.node.analyze(&tag).await;
    it.until_listed("stop").await;
}

#[tokio::test]
async fn the_first_verdict_has_the_signature_and_later_reviews_need_no_registry() {
    let it = Fixture::start().await;
    it.trust(&it.key).await;
    let (digest, tag) = (harmless().manifest.digest, it.registry.push("web", "1", &harmless()));
    it.sign("web", &digest);
    it.node.analyze(&tag).await;
    it.until_listed("go").await;
    let count = it.registry.request_count();
    let history = it.check(&digest, &tag).await;
    assert!(history.as_array().unwrap().iter().all(|it| it["status"] == "pass"), "{history}");
    assert!(it.admits(&format!("{tag}@{digest}")).await);
    assert_eq!(it.registry.request_count(), count);
    it.registry.push("web", "1", &debian());
    assert!(!it.admits(&tag).await, "the tag has moved to an unsigned image");
}

#[tokio::test]
async fn every_platform_needs_its_own_signature_or_that_of_an_index() {
    let it = Fixture::start().await;
    it.trust(&it.key).await;
    let (amd, arm) = (harmless(), debian_layers().architecture("arm64").build());
    for repository in ["web", "prod"] {
        it.registry.push(repository, "amd", &amd);
        it.registry.push(repository, "arm", &arm);
    }
    it.sign("web", &amd.manifest.digest);
    let (mixed, _) = it.registry.push_index("web", "1", &[&amd, &arm]);
    assert!(!it.admits(&mixed).await);
    // Only the pod names this repository and this index.
    let (promoted, index) = it.registry.push_index("prod", "1", &[&arm, &amd]);
    it.sign("prod", &index);
    assert!(it.admits(&promoted).await);
    assert_eq!(it.refresh(&arm.manifest.digest).await["signed_by"], json!(["release"]));

    let (digest, tag) = (debian().manifest.digest, it.registry.push("prod", "2", &debian()));
    let part = |name: &str, value: Value| {
        format!("--x\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n")
    };
    let request = part("request", json!({"tags": [tag], "digest": digest, "parent_digest": index}));
    let package = json!({"type": "library", "name": "a", "version": "1", "purl": "pkg:npm/a@1"});
    let sbom = json!({"bomFormat": "CycloneDX", "specVersion": "1.6", "components": [package]});
    let form = format!("{request}{}--x--\r\n", part("sbom", sbom));
    it.registry.deny(true);
    let media_type = "multipart/form-data; boundary=x";
    let imported = it.node.admin.send_text("/kedge/v1/imports/images", media_type, form).await;
    assert!(imported.text.contains(&index), "{}", imported.text);
    let failed = &it.check(&digest, &tag).await[0];
    assert!(failed["status"] == "fail" && failed.to_string().contains("denied"), "{failed}");
    it.registry.deny(false);
    assert!(!it.admits(&tag).await, "the signed index does not list the imported image");
}

#[tokio::test]
async fn a_windows_image_next_to_a_signed_linux_image_needs_a_signed_index() {
    let it = Fixture::start().await;
    it.trust(&it.key).await;
    let linux = harmless();
    it.registry.push("web", "linux", &linux);
    it.sign("web", &linux.manifest.digest);
    let platform = |os| json!({"platform": {"os": os, "architecture": "amd64"}});
    // In the second round, the Linux image also has the signature of the first index.
    for tag in ["1", "2"] {
        let windows = debian_layers().os("windows").label("version", tag).build();
        it.registry.push("web", "windows", &windows);
        let children = [(&linux, platform("linux")), (&windows, platform("windows"))];
        let (mixed, index) = it.registry.push_children("web", tag, &children);
        assert!(!it.admits(&mixed).await, "{tag}");
        it.sign("web", &index);
        assert!(it.admits(&mixed).await, "{tag}");
    }
}

#[tokio::test]
async fn only_background_lookups_wait_for_a_low_pull_quota() {
    let it = Fixture::start().await;
    let (digest, tag) = (harmless().manifest.digest, it.registry.push("web", "1", &harmless()));
    it.sign("web", &digest);
    it.registry.set_pulls_left(10);
    it.node.analyze(&tag).await;
    it.until_listed("stop").await;
    it.trust(&it.key).await;
    let is_deferred = |it: &Value| it["error"].to_string().contains("few pulls left");
    it.node.admin.until(&signatures(&digest), is_deferred).await;
    assert!(it.admits(&tag).await);
}

#[tokio::test]
async fn a_signed_index_is_denied_by_its_digest_or_its_windows_image() {
    let it = Fixture::start().await;
    it.trust(&it.key).await;
    let (linux, windows) = (harmless(), debian_layers().os("windows").build());
    let single = it.registry.push("web", "linux", &linux);
    it.registry.push("web", "windows", &windows);
    let platform = |os| json!({"platform": {"os": os, "architecture": "amd64"}});
    let children = [(&linux, platform("linux")), (&windows, platform("windows"))];
    let (tag, index) = it.registry.push_children("web", "1", &children);
    it.sign("web", &index);
    assert!(it.admits(&tag).await);
    for (kind, value) in [
        ("digest", &index),
        ("digest", &windows.manifest.digest),
        ("id", &windows.blobs.last().unwrap().digest),
    ] {
        it.denylist(kind, value).await;
        assert!(it.is_denylisted(&tag, false).await, "{value}");
        assert!(it.admits(&single).await);
    }
}

#[tokio::test]
async fn the_denylist_needs_no_analysis() {
    let it = Fixture::start().await;
    let single = it.registry.push("web", "amd", &harmless());
    let (tag, index) = it.registry.push_index("web", "old", &[&harmless()]);
    it.denylist("digest", &index).await;
    it.registry.deny(true);
    assert!(it.is_denylisted(&format!("{tag}@{index}"), false).await);
    it.registry.deny(false);
    // A dry run starts no analysis.
    let id = harmless().blobs.pop().unwrap().digest;
    for (kind, value) in [("digest", &*harmless().manifest.digest), ("tag", "old"), ("id", &id)] {
        it.denylist(kind, value).await;
        assert!(it.is_denylisted(&tag, true).await, "{value}");
    }
    assert!(!it.is_denylisted(&it.registry.push("web", "new", &debian()), true).await);
    it.node.analyze(&single).await;
    assert!(it.is_denylisted(&single, false).await, "the missing signature is not the reason");
    let by_id = answer(&it.node, &it.webhook, &pod(&id)).await;
    assert!(by_id.to_string().contains("denylist as 'recalled'"), "{by_id}");
}

#[tokio::test]
async fn a_large_attachment_does_not_hide_a_signature() {
    let it = Fixture::start().await;
    let (digest, tag) = (harmless().manifest.digest, it.registry.push("web", "1", &harmless()));
    it.registry.attach("web", &digest, &vec![0; 17 << 20]);
    it.sign("web", &digest);
    it.node.analyze(&tag).await;
    let found = it.refresh(&digest).await;
    assert_eq!(found["items"].as_array().unwrap().len(), 2, "{found}");
    it.registry.deny(true);
    it.trust(&it.key).await;
    let verified = it.node.admin.get(&signatures(&digest)).await.json();
    assert_eq!(verified["signed_by"], json!(["release"]));
}

#[tokio::test]
async fn invalid_signers_are_rejected() {
    let node = TestNode::start().await;
    let key = SigningKey::generate().unwrap().public_key_pem();
    for (name, body) in [
        ("a", json!({})),
        ("a", json!({"public_key": "text"})),
        ("a", json!({"public_key": key, "issuer": "https://id.example.com", "identity": "ci"})),
        ("a", json!({"public_key": key, "trusted_root": "text"})),
        ("a", json!({"public_key": key, "trusted_for": []})),
        ("a", json!({"public_key": key, "trusted_for": ["vex", "sboms"]})),
        ("a,b", json!({"public_key": key})),
    ] {
        let put = node.admin.put(&format!("/kedge/v1/signers/{name}"), &body).await;
        assert_eq!(put.status, StatusCode::BAD_REQUEST, "{body}: {}", put.text);
    }
    assert_eq!(node.admin.get("/kedge/v1/signers").await.json(), json!({"signers": []}));
    for method in [Method::GET, Method::DELETE] {
        let missing = node.admin.call(method, SIGNER, None).await;
        assert!(missing.status == 404 && missing.text.contains("signer not found"), "{missing:?}");
    }
}
