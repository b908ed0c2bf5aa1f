//! The export of an application version.

use super::fixture::{Fixture, get, post, python_image};
use super::{DJANGO, FLASK, REQUESTS};
use serde_json::{Value, json};

const VERSION: &str = "/kedge/v1/applications/Shop/versions/2.0";
const RELEASE: &str = "pkg:generic/shop@2.0";

/// Returns the status of each vulnerability in the statements about the release itself.
fn of_release(document: &Value) -> Vec<(&str, &str)> {
    let has_release =
        |it: &&Value| it["products"].as_array().unwrap().iter().any(|it| it["@id"] == RELEASE);
    let statements = document["statements"].as_array().unwrap().iter().filter(has_release);
    statements
        .map(|it| (it["vulnerability"]["name"].as_str().unwrap(), it["status"].as_str().unwrap()))
        .collect()
}

#[tokio::test]
async fn a_statement_covers_the_release_only_if_it_covers_every_artifact() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let web = fixture.add_image("shop/web", &python_image(&[DJANGO, FLASK, REQUESTS])).await;
    let api = fixture.add_image("shop/api", &python_image(&[DJANGO, FLASK])).await;
    post(admin, "/v2/applications", &json!({"name": "Shop"})).await;
    post(admin, "/v2/applications/Shop/versions", &json!({"version_name": "2.0"})).await;
    let empty = admin.get(&format!("{VERSION}/export")).await;
    assert_eq!(empty.status, 409, "{}", empty.text);
    post(admin, &format!("{VERSION}/artifacts"), &json!({"images": [web, api]})).await;

    for (filter, action) in [
        ("package=django".to_owned(), "not_affected"),
        (format!("package=flask&asset={web}"), "not_affected"),
        ("package=requests".to_owned(), "accept"),
    ] {
        let request =
            json!({"selection": {"filter": filter}, "action": action, "reason": "a secret"});
        fixture.decide(&request).await;
    }

    let public = get(admin, &format!("{VERSION}/vex")).await;
    assert_eq!(
        of_release(&public),
        [("CVE-2030-0100", "not_affected"), ("CVE-2030-0300", "affected")]
    );
    assert_eq!(public["statements"][0]["vulnerability"]["aliases"], json!(["PYSEC-2030-1"]));
    assert!(!public["statements"].to_string().contains("secret"), "{public}");
    assert!(!public["statements"].to_string().contains("admin"), "{public}");
    let internal = get(admin, &format!("{VERSION}/vex?internal=true")).await.to_string();
    assert!(internal.contains("accepted by admin: a secret"), "{internal}");

    let sbom = get(admin, &format!("{VERSION}/sbom?format=cyclonedx-json")).await;
    let subject = &sbom["metadata"]["component"];
    let fields = ["type", "name", "version", "purl"].map(|field| &subject[field]);
    assert_eq!(fields, ["application", "Shop", "2.0", RELEASE]);
    assert_eq!(sbom["metadata"]["tools"]["components"][0]["version"], env!("CARGO_PKG_VERSION"));

    let archive = admin.get(&format!("{VERSION}/export")).await;
    assert_eq!(archive.headers["content-disposition"], "attachment; filename=\"Shop-2.0.zip\"");
    assert!(
        archive.text.contains("Shop-2.0.cdx.json")
            && archive.text.contains("Shop-2.0.openvex.json")
    );
}
