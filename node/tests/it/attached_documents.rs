//! The effect of attached SBOMs and VEX documents on every view of an image.

use kedge_artifact::attestation::{CYCLONEDX, OPENVEX, SIGNATURE};
use kedge_signature::SigningKey;
use kedge_testkit::image::{debian, debian_layers};
use kedge_testkit::node::TestNode;
use kedge_testkit::registry::FakeRegistry;
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};

const SIGNER: &str = "/kedge/v1/signers/vendor";
/// A vulnerability of the image's OpenSSL.
const CLEARED: &str = "CVE-2030-0001";
/// A vulnerable version of Django that the image does not contain.
const ADDED: &str = "3.1.77";

struct Fixture {
    node: TestNode,
    registry: FakeRegistry,
    key: SigningKey,
    digest: String,
    tag: String,
}

fn vex(status: &str, products: &[&str]) -> Value {
    json!({"@context": "https://openvex.dev/ns/v0.2.0", "statements": [
        {"vulnerability": CLEARED, "products": products, "status": status}]})
}

impl Fixture {
    async fn start() -> Self {
        let (node, registry) = (TestNode::start().await, FakeRegistry::open().await);
        node.admin.post("/v2/registries", &json!({"registry": registry.host()})).await;
        node.sync_feeds().await;
        let (digest, tag) = (debian().manifest.digest, registry.push("mirror/app", "1", &debian()));
        node.analyze(&tag).await;
        let fixture = Self { node, registry, key: SigningKey::generate().unwrap(), digest, tag };

        let kinds = ["signature", "sbom", "vex"];
        let signer = json!({"public_key": fixture.key.public_key_pem(), "trusted_for": kinds});
        fixture.node.admin.put(SIGNER, &signer).await;
        fixture
    }

    fn bundle(&self, key: &SigningKey, kind: &str, document: &Value) -> Vec<u8> {
        let digest = self.digest.parse().unwrap();
        key.attest("app", digest, kind, document.to_string().as_bytes()).unwrap().bundle
    }

    async fn attach(&self, key: &SigningKey, kind: &str, document: &Value) {
        self.registry.attach("mirror/app", &self.digest, &self.bundle(key, kind, document));
        let path = format!("/kedge/v1/images/{}/signatures/refresh", self.digest);
        assert_eq!(self.node.admin.call(Method::POST, &path, None).await.status, StatusCode::OK);
    }

    async fn upload(&self, kind: &str, document: &Value) -> StatusCode {
        let bundle: Value =
            serde_json::from_slice(&self.bundle(&self.key, kind, document)).unwrap();
        self.node.admin.post("/kedge/v1/vex?name=own", &bundle).await.status
    }

    async fn expect(&self, path: &str, text: &str, is_present: bool) {
        let response = self.node.admin.get(&path.replace("DIGEST", &self.digest)).await;
        assert_eq!(response.status, StatusCode::OK, "{path}: {}", response.text);
        assert_eq!(response.text.contains(text), is_present, "{text} in {path}: {}", response.text);
    }

    async fn expect_everywhere(&self, is_added: bool, is_cleared: bool) {
        let check = format!("/v2/images/DIGEST/check?tag={}&detail=true", self.tag);
        for path in [&check, "/v2/images/DIGEST/vuln/all", "/kedge/v1/findings?group=finding"] {
            self.expect(path, "attached-sbom:vendor", is_added).await;
            self.expect(path, CLEARED, !is_cleared).await;
        }
        let search = "/kedge/v1/query/images/by-vulnerability?vulnerability_id";
        for path in [
            &format!("{search}=CVE-2030-0100"),
            "/v2/query/images/by-package?name=django",
            "/v2/images/DIGEST/content/python",
            "/v2/images/DIGEST/sboms/native-json",
        ] {
            self.expect(path, ADDED, is_added).await;
        }
        self.expect(&format!("{search}={CLEARED}"), &self.digest, !is_cleared).await;
        let explain = format!("/kedge/v1/images/DIGEST/explain/{CLEARED}");
        self.expect(&explain, "an attached document signed by vendor", is_cleared).await;
    }
}

#[tokio::test]
async fn documents_apply_only_while_their_signer_is_trusted() {
    let it = Fixture::start().await;
    let sbom = json!({"bomFormat": "CycloneDX", "specVersion": "1.6", "components": [
        {"type": "library", "name": "django", "purl": format!("pkg:pypi/django@{ADDED}")}]});
    let cleared = vex("not_affected", &["pkg:docker/vendor/app@1"]);
    let untrusted = SigningKey::generate().unwrap();
    it.attach(&untrusted, CYCLONEDX, &sbom).await;
    it.attach(&untrusted, OPENVEX, &cleared).await;
    it.expect_everywhere(false, false).await;
    it.attach(&it.key, OPENVEX, &cleared).await;
    it.expect_everywhere(false, true).await;
    it.attach(&it.key, CYCLONEDX, &sbom).await;
    it.expect_everywhere(true, true).await;

    assert_eq!(it.upload(SIGNATURE, &json!({})).await, StatusCode::BAD_REQUEST);
    assert_eq!(it.upload(OPENVEX, &vex("affected", &[])).await, StatusCode::OK);
    it.expect_everywhere(true, false).await;
    it.node.admin.delete("/kedge/v1/vex/own").await;

    for (kind, code) in
        [(CYCLONEDX, "attached_sbom_unreadable"), (OPENVEX, "attached_vex_unreadable")]
    {
        it.attach(&it.key, kind, &json!({"not": "a document"})).await;
        it.expect("/kedge/v1/images/DIGEST/findings", code, true).await;
    }
    it.expect("/kedge/v1/findings", "unreadable attached SBOM", true).await;
    it.expect_everywhere(true, true).await;
    it.node.admin.delete(SIGNER).await;
    it.expect_everywhere(false, false).await;
}

#[tokio::test]
async fn a_signer_suppresses_findings_only_while_it_is_trusted_for_vex() {
    let it = Fixture::start().await;
    it.attach(&it.key, OPENVEX, &vex("not_affected", &[])).await;
    it.expect_everywhere(false, true).await;
    let limit = |kind| json!({"public_key": it.key.public_key_pem(), "trusted_for": [kind]});
    it.node.admin.put(SIGNER, &limit("signature")).await;
    it.expect_everywhere(false, false).await;
    it.expect("/kedge/v1/images/DIGEST/signatures", "trusted for VEX documents", true).await;
    it.node.admin.put(SIGNER, &limit("vex")).await;
    it.attach(&it.key, SIGNATURE, &json!({})).await;
    it.expect_everywhere(false, true).await;
    it.expect("/kedge/v1/images/DIGEST/signatures", r#""signed_by":[]"#, true).await;
}

#[tokio::test]
async fn a_search_still_finds_the_images_without_the_document() {
    let it = Fixture::start().await;
    let other = debian_layers().label("version", "2").build();
    it.node.analyze(&it.registry.push("mirror/app", "2", &other)).await;
    it.attach(&it.key, OPENVEX, &vex("not_affected", &[])).await;
    let search = format!("/kedge/v1/query/images/by-vulnerability?vulnerability_id={CLEARED}");
    it.expect(&search, &other.manifest.digest, true).await;
    it.expect(&search, &it.digest, false).await;
}

#[tokio::test]
async fn an_explanation_names_the_reason_why_a_document_was_not_applied() {
    let it = Fixture::start().await;
    let explain = format!("/kedge/v1/images/DIGEST/explain/{CLEARED}");
    it.attach(&it.key, OPENVEX, &vex("not_affected", &["pkg:docker/vendor/app@2"])).await;
    it.expect(&explain, "for pkg:docker/vendor/app@2, but not for pkg:deb/", true).await;
    it.expect("/kedge/v1/images/DIGEST/explain/CVE-2030-0100", "remarks", false).await;
    for is_failing in [true, false] {
        it.registry.deny(is_failing);
        it.attach(&it.key, OPENVEX, &vex("not_affected", &[])).await;
        for path in [&explain, "/kedge/v1/images/DIGEST/findings"] {
            it.expect(path, "may be missing or outdated", is_failing).await;
            it.expect(path, "but not for", is_failing).await;
        }
        for history in [false, true] {
            let check = format!("/v2/images/DIGEST/check?tag={}&history={history}", it.tag);
            it.expect(&check, "AttachmentLookupWarning", is_failing).await;
        }
    }
    it.attach(&it.key, OPENVEX, &vex("not-affected", &[])).await;
    it.expect(&explain, "unknown status", true).await;
    it.node.admin.delete(SIGNER).await;
    it.expect(&explain, "not applied: there are no trusted signers", true).await;
}
