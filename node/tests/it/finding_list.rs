//! The findings of all assets in an account: order, filters, permissions and coverage.

mod alerts;
mod assets;
mod builds;
mod export;
mod exposure;
mod fixture;
mod identity;
mod many_assets;
mod messages;
mod month;
mod oracle;
mod random;
mod rebuild;
mod refresh;
mod renamed_waivers;
mod reports;
mod retention;
mod search;
mod triage;
mod updates;
mod usage;
mod waivers;
mod weekly;

use fixture::{Fixture, Upload, column, get, list, python_image, upload};
use kedge_testkit::image::{ImageBuilder, debian};
use reqwest::StatusCode;
use serde_json::{Value, json};
use std::collections::BTreeSet;

const DJANGO: (&str, &str) = ("django", "3.2.4");
const FLASK: (&str, &str) = ("flask", "2.0.0");
const REQUESTS: (&str, &str) = ("requests", "2.6.0");

fn vulnerabilities(page: &Value) -> Vec<String> {
    column(page, "/vulnerability/id")
}

fn assets(page: &Value) -> Vec<String> {
    column(page, "/asset/id")
}

fn warnings(page: &Value) -> BTreeSet<String> {
    page["warnings"].as_array().unwrap().iter().map(fixture::text).collect()
}

#[tokio::test]
async fn priority_ranks_exploited_then_running_then_severity() {
    let fixture = Fixture::start().await;
    fixture.add_image("team/idle", &python_image(&[DJANGO, FLASK])).await;
    let running = fixture.add_image("team/web", &python_image(&[REQUESTS])).await;
    let page = fixture.list("").await;
    assert_eq!(vulnerabilities(&page), ["CVE-2030-0200", "CVE-2030-0100", "CVE-2030-0300"]);
    assert_eq!(column(&page, "/vulnerability/severity"), ["unknown", "critical", "low"]);
    assert_eq!(page["rows"][0]["vulnerability"]["exploited"], true, "{page}");
    let severe = fixture.list("min_severity=critical").await;
    assert_eq!(vulnerabilities(&severe), ["CVE-2030-0200", "CVE-2030-0100"]);

    fixture.report_running("prod", "shop", &[&running]).await;
    let page = fixture.list("").await;
    assert_eq!(vulnerabilities(&page), ["CVE-2030-0200", "CVE-2030-0300", "CVE-2030-0100"]);
    assert_eq!(vulnerabilities(&fixture.list("sort=severity").await)[0], "CVE-2030-0100");
    assert_eq!(vulnerabilities(&fixture.list("sort=epss").await)[0], "CVE-2030-0300");
}

#[tokio::test]
async fn text_matches_part_of_an_id_a_package_or_an_asset() {
    let fixture = Fixture::start().await;
    fixture.add_image("team/billing", &python_image(&[DJANGO])).await;
    fixture.add_image("team/web", &python_image(&[FLASK, REQUESTS])).await;
    for (text, expected) in [
        ("2030-0100", "CVE-2030-0100"),
        ("pysec-2030-2", "CVE-2030-0200"),
        ("GHSA-2222", "CVE-2030-0300"),
        ("QUEST", "CVE-2030-0300"),
        ("billi", "CVE-2030-0100"),
        ("ISSUE+in+fl", "CVE-2030-0200"),
    ] {
        let page = fixture.list(&format!("text={text}")).await;
        assert_eq!(vulnerabilities(&page), [expected], "{text}");
    }
    assert_eq!(fixture.list("text=absent").await["finding_count"], 0);
}

#[tokio::test]
async fn an_unknown_vulnerability_differs_from_an_absent_one() {
    let fixture = Fixture::start().await;
    fixture.add_image("team/web", &python_image(&[DJANGO])).await;
    for (id, is_known, count) in [
        ("CVE-1999-0001", false, 0),
        ("CVE-2030-0200", true, 0),
        ("CVE-2030-0100", true, 1),
        ("PYSEC-2030-1", true, 1),
    ] {
        let page = fixture.list(&format!("vulnerability={id}")).await;
        assert_eq!(page["vulnerability_known"], is_known, "{id}: {page}");
        assert_eq!(page["finding_count"], count, "{id}: {page}");
    }
    assert_eq!(fixture.list("").await["vulnerability_known"], Value::Null);
}

#[tokio::test]
async fn a_repository_that_matches_no_asset_causes_a_warning() {
    let fixture = Fixture::start().await;
    fixture.add_image("team/web", &debian()).await;
    let page = fixture.list("repository=team/web").await;
    assert_eq!(page["coverage"]["assets"], 1, "{page}");
    assert_eq!(page["warnings"], fixture.list("").await["warnings"]);
    let known_warnings = warnings(&page);
    let page = fixture.list("repository=team/wbe").await;
    assert_eq!((&page["coverage"]["assets"], &page["row_count"]), (&json!(0), &json!(0)));
    assert!(!warnings(&page).is_subset(&known_warnings), "{page}");
}

#[tokio::test]
async fn invalid_queries_are_rejected() {
    let fixture = Fixture::start().await;
    for query in [
        "state=closed",
        "severity=high,severe",
        "min_severity=severe",
        "min_epss=1.5",
        "min_epss=-0.1",
        "limit=501",
        "group=color",
        "color=red",
    ] {
        let response = fixture.node.admin.get(&format!("/kedge/v1/findings?{query}")).await;
        assert_eq!(response.status, StatusCode::BAD_REQUEST, "{query}: {}", response.text);
    }
    assert_eq!(fixture.list("min_epss=1&limit=500").await["row_count"], 0);
}

#[tokio::test]
async fn running_images_are_current_and_filtered_by_location() {
    let fixture = Fixture::start().await;
    let older = fixture.add_image("team/web", &python_image(&[DJANGO])).await;
    let newer = fixture.add_image("team/web", &python_image(&[FLASK])).await;
    let other = fixture.add_image("team/other", &python_image(&[REQUESTS])).await;
    let (older, newer, other) = (older.as_str(), newer.as_str(), other.as_str());
    let select = async |query: &str| assets(&fixture.list(&format!("group=asset&{query}")).await);
    assert_eq!(select("assets=current").await, [newer, other]);
    assert_eq!(select("assets=all").await, [newer, older, other]);
    assert_eq!(select("running=true").await.len(), 0);

    fixture.report_running("prod", "shop", &[older, older]).await;
    fixture.report_running("staging", "tools", &[other]).await;
    assert_eq!(select("assets=current").await, [newer, older, other]);
    assert_eq!(select("running=true").await, [older, other]);
    assert_eq!(select("running=false").await, [newer]);
    assert_eq!(select("cluster=prod").await, [older]);
    assert_eq!(select("namespace=tools").await, [other]);
    assert_eq!(select("cluster=prod&namespace=tools").await.len(), 0);
    let row = &fixture.list("cluster=prod").await["rows"][0];
    assert_eq!((&row["asset"]["current"], &row["asset"]["containers"]), (&json!(true), &json!(2)));
    assert_eq!(row["running_asset_count"], 1, "{row}");
}

#[tokio::test]
async fn package_search_covers_the_sources_and_sboms_of_the_account() {
    let fixture = Fixture::start().await;
    fixture.add_image("team/web", &python_image(&[DJANGO])).await;
    let sbom = Upload { host: "", name: "firmware", version: "1", packages: &[DJANGO, FLASK] };
    let id = upload(&fixture.node.admin, &sbom).await;
    let found = get(&fixture.node.admin, "/kedge/v1/packages?type=python").await;
    let rows = found["packages"].as_array().unwrap().iter();
    let counts: Vec<Value> =
        rows.map(|row| json!([row["name"], row["image_count"], row["source_count"]])).collect();
    assert_eq!(counts, [json!(["django", 1, 1]), json!(["flask", 0, 1])]);
    assert_eq!(found["packages"][1]["sources"], json!([{"uuid": id, "name": "firmware@1"}]));
    let other = fixture.add_account("other").await;
    assert_eq!(get(&other, "/kedge/v1/packages").await["packages"], json!([]));

    fixture::delete(&fixture.node.admin, &format!("/v2/sources/{id}")).await;
    let found = get(&fixture.node.admin, "/kedge/v1/packages?package=flask").await;
    assert_eq!(found["packages"], json!([]));
}

#[tokio::test]
async fn a_later_upload_of_an_old_version_does_not_hide_the_highest_version() {
    let fixture = Fixture::start().await;
    fixture.supersede_builds().await;

    let sbom = Upload { host: "", name: "firmware", version: "1.0.10", packages: &[FLASK] };
    let highest = upload(&fixture.node.admin, &sbom).await;
    upload(&fixture.node.admin, &Upload { version: "1.0.8", ..sbom }).await;
    let last = upload(&fixture.node.admin, &Upload { version: "1.0.9", ..sbom }).await;

    let current = [highest, last];
    let path = "/kedge/v1/findings?group=asset&sort=name";
    fixture.settle(path, |page| assets(page) == current).await;
}

#[tokio::test]
async fn package_types_have_two_spellings() {
    let fixture = Fixture::start().await;
    fixture.add_image("team/web", &debian()).await;
    let page = fixture.list("group=upgrade&package_type=deb").await;
    assert_eq!(column(&page, "/package/type"), ["deb"]);
    let other = fixture.list("group=upgrade&package_type=dpkg").await;
    assert_eq!(column(&other, "/package/name"), ["libssl3"]);
    let unknown = fixture.node.admin.get("/kedge/v1/findings?package_type=debian").await;
    assert_eq!(unknown.status, StatusCode::BAD_REQUEST, "{}", unknown.text);
}

#[tokio::test]
async fn another_account_sees_no_findings() {
    let fixture = Fixture::start().await;
    let digest = fixture.add_image("team/web", &debian()).await;
    let sbom = Upload { host: "", name: "firmware", version: "1", packages: &[FLASK] };
    let id = upload(&fixture.node.admin, &sbom).await;
    assert_eq!(fixture.list("").await["finding_count"], 5);
    let other = fixture.add_account("other").await;
    for query in ["state=all&assets=all".into(), format!("asset={digest}"), format!("asset={id}")] {
        let page = list(&other, &query).await;
        assert_eq!((&page["rows"], &page["finding_count"]), (&json!([]), &json!(0)), "{query}");
        assert_eq!(page["coverage"]["assets"], 0, "{query}");
    }
}

#[tokio::test]
async fn a_role_that_only_lists_images_sees_no_sources_and_no_inventory() {
    let fixture = Fixture::start().await;
    let owner = fixture.add_account("team").await;
    let team = fixture.node.admin.acting_in("team");
    fixture.add_registry(&team).await;
    let digest = fixture.add_image_as(&team, "team/web", &python_image(&[DJANGO])).await;
    let source = Upload { host: "git.example.com", name: "shop", version: "1", packages: &[FLASK] };
    let source_id = upload(&owner, &source).await;
    upload(&owner, &Upload { host: "", name: "firmware", ..source }).await;
    assert_eq!(list(&owner, "group=asset").await["row_count"], 3);

    let role = json!({"permissions": ["listImages"]});
    let created = fixture.node.admin.put("/kedge/v1/roles/image-lister", &role).await;
    assert_eq!(created.status, StatusCode::OK, "{}", created.text);
    let lister = fixture.add_user("team", "lister", "image-lister").await;
    let page = list(&lister, "group=asset&assets=all&state=all").await;
    assert_eq!(assets(&page), [digest]);
    assert_eq!((&page["finding_count"], &page["coverage"]["assets"]), (&json!(1), &json!(1)));
    assert_eq!(get(&lister, "/kedge/v1/summary").await["findings"], page["findings"]);
    assert_eq!(get(&lister, "/kedge/v1/packages?package=flask").await["packages"], json!([]));
    assert_eq!(list(&lister, &format!("asset={source_id}")).await["finding_count"], 0);
    for query in ["running=true", "running=false", "cluster=prod", "namespace=shop"] {
        let response = lister.get(&format!("/kedge/v1/findings?{query}")).await;
        assert_eq!(response.status, StatusCode::FORBIDDEN, "{query}: {}", response.text);
    }
}

#[tokio::test]
async fn an_asset_without_vulnerability_data_is_incomplete() {
    let fixture = Fixture::start().await;
    fixture.add_image("team/web", &debian()).await;
    let page = fixture.list("").await;
    assert_eq!(page["coverage"]["incomplete"], 0, "{page}");
    let known_warnings = warnings(&page);

    let alpine = ImageBuilder::new().layer(&[
        ("etc/os-release", b"ID=alpine\nVERSION_ID=3.19.0\n"),
        ("lib/apk/db/installed", b"P:musl\nV:1.2.4-r0\nA:x86_64\no:musl\n\n"),
    ]);
    fixture.add_image("team/alpine", &alpine.build()).await;
    let page = fixture.list("").await;
    let coverage = json!({
        "assets": 2, "checked": 2, "incomplete": 1, "pending": 0, "not_analyzed": 0, "failed": 0,
        "updating": false
    });
    assert_eq!(page["coverage"], coverage);
    assert!(!warnings(&page).is_subset(&known_warnings), "{page}");
}

#[tokio::test]
async fn one_critical_finding_outranks_many_medium_ones_among_upgrades() {
    let fixture = Fixture::start().await;
    fixture.add_image("shop/web", &python_image(&[DJANGO])).await;
    for name in ["a", "b", "c", "d"] {
        let packages = &[("requests", "2.4.0")];
        upload(&fixture.node.admin, &Upload { host: "", name, version: "1", packages }).await;
    }
    let page = fixture.list("group=upgrade").await;
    assert_eq!(column(&page, "/package/name"), ["django", "requests"]);
    assert!(page["rows"][0]["risk_removed"].as_f64() < page["rows"][1]["risk_removed"].as_f64());
}
