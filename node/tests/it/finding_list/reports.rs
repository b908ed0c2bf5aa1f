//! Reports of saved views, and sources and SBOMs in the other reports and in exception previews.

use super::fixture::{Fixture, Upload, delete, get, post, put, python_image, text, upload};
use super::{DJANGO, FLASK, REQUESTS};
use kedge_testkit::image::ImageBuilder;
use kedge_testkit::node::Client;
use serde_json::{Value, json};

const VIEW: &str = "/kedge/v1/report-templates/saved-view/report?format=json";
const SAVED: &str = "/kedge/v1/reports";

/// Starts a node with two images, a source, an SBOM, the team `shop` and the view `all`.
async fn start() -> Fixture {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let web = fixture.add_image("shop/web", &python_image(&[DJANGO, FLASK])).await;
    fixture.add_image("data/etl", &python_image(&[DJANGO, REQUESTS])).await;
    let source = Upload { host: "git.example.com", name: "api", version: "1", packages: &[FLASK] };
    upload(admin, &source).await;
    upload(admin, &Upload { host: "", name: "firmware", ..source }).await;
    let rules = json!({"rules": [{"team": "shop", "repository": "shop/*"}]});
    put(admin, "/kedge/v1/team-rules", &rules).await;
    put(admin, "/kedge/v1/views/all", &json!({"filter": "state=all&group=finding"})).await;
    fixture.report_running("prod", "shop", &[&web]).await;
    fixture
}

/// Returns a value of each row, without the notes of a report.
fn values(page: &Value, pointer: &str) -> Vec<Value> {
    let rows = page["rows"].as_array().unwrap().iter().filter(|row| row["note"].is_null());
    rows.map(|row| row.pointer(pointer).cloned().unwrap_or_default()).collect()
}

fn notes(report: &Value) -> String {
    report["rows"].as_array().unwrap().iter().filter_map(|row| row["note"].as_str()).collect()
}

/// Runs the saved report `weekly`, and returns the run after it has ended.
async fn run(admin: &Client) -> Value {
    let id = post(admin, &format!("{SAVED}/weekly/results"), &Value::Null).await["id"].clone();
    let ended = |list: &Value| {
        let mut runs = list["reports"][0]["runs"].as_array().unwrap().iter();
        runs.find(|run| run["id"] == id && run["state"] != "running").cloned()
    };
    ended(&admin.until(SAVED, |list| ended(list).is_some()).await).unwrap()
}

#[tokio::test]
async fn a_view_report_has_the_rows_of_the_list() {
    let fixture = start().await;
    let admin = &fixture.node.admin;
    let accept = json!({"selection": {"filter": "package=requests"}, "action": "accept",
        "scope": "repository", "reason": "isolated"});
    post(admin, "/kedge/v1/decisions", &accept).await;
    let columns = [
        ("asset_id", "/asset/id"),
        ("kind", "/asset/kind"),
        ("vulnerability", "/vulnerability/id"),
        ("package", "/package/name"),
        ("state", "/state"),
        ("origin", "/origin"),
        ("findings", "/finding_count"),
        ("assets", "/asset_count"),
        ("running_assets", "/running_asset_count"),
    ];
    let names = columns.map(|(name, _)| name).join(",");
    for group in ["vulnerability", "upgrade", "asset", "team", "finding"] {
        let query = format!("view=all&group={group}");
        let page = fixture.list(&query).await;
        let report = get(admin, &format!("{VIEW}&{query}&columns={names},note")).await;
        for (name, pointer) in columns {
            let cells = values(&report, &format!("/{name}"));
            assert_eq!(cells, values(&page, pointer), "{group}: {name}");
        }
        let defaults = get(admin, &format!("{VIEW}&{query}")).await;
        assert_eq!(json!(values(&defaults, "/team").len()), page["row_count"], "{group}");
    }
    let report = get(admin, &format!("{VIEW}&view=all")).await;
    assert_eq!(values(&report, "/asset").len(), 6, "{report}");
    let first = &report["rows"][0];
    assert_eq!((&first["team"], &first["running"]), (&json!("shop"), &json!(true)), "{first}");
    assert!(text(&first["first_seen"]).starts_with("20"), "{first}");
    let preview = get(admin, &format!("{VIEW}&view=all&limit=2")).await;
    assert_eq!(values(&preview, "/asset"), values(&report, "/asset")[..2]);
    assert_eq!(preview["notes"], json!(["There are more rows."]));

    let page = admin.get("/console/reports?template=saved-view").await;
    assert!(page.text.contains("Choose a view above"), "{}", page.text);
    for (query, status) in [("", 400), ("&view=all&group=color", 400), ("&view=absent", 404)] {
        assert_eq!(admin.get(&format!("{VIEW}{query}")).await.status, status, "{query}");
    }
}

#[tokio::test]
async fn a_view_report_notes_incomplete_coverage() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    put(admin, "/kedge/v1/views/all", &json!({"filter": ""})).await;
    let path = format!("{VIEW}&view=all");
    assert!(notes(&get(admin, &path).await).contains("no asset matches"));
    let alpine = ImageBuilder::new().layer(&[
        ("etc/os-release", b"ID=alpine\nVERSION_ID=3.19.0\n"),
        ("lib/apk/db/installed", b"P:musl\nV:1.2.4-r0\nA:x86_64\no:musl\n\n"),
    ]);
    fixture.add_image("team/alpine", &alpine.build()).await;
    let report = get(admin, &path).await;
    let [note] = report["rows"].as_array().unwrap().as_slice() else { panic!("{report}") };
    assert!(note["vulnerability"] == "unknown" && note["severity"].is_null(), "{note}");
    assert_eq!(report["title"], "all");
    assert!(notes(&report).contains("no vulnerability data for alpine"), "{report}");
}

#[tokio::test]
async fn a_saved_report_follows_its_view_until_that_is_deleted() {
    let fixture = start().await;
    let admin = &fixture.node.admin;
    let request = json!({"name": "weekly", "template": "saved-view", "filters": {"view": "all"}});
    post(admin, SAVED, &request).await;
    put(admin, "/kedge/v1/views/all", &json!({"filter": "kind=sbom&group=finding"})).await;
    let id = text(&run(&fixture.node.admin).await["id"]);
    let result = format!("{SAVED}/weekly/results/{id}?format=json");
    assert_eq!(values(&get(admin, &result).await, "/asset"), ["firmware@1"]);

    delete(admin, "/kedge/v1/views/all").await;
    let failed = run(&fixture.node.admin).await;
    assert_eq!(failed["state"], "failed", "{failed}");
    assert!(text(&failed["problem"]).contains("saved view 'all' not found"), "{failed}");
    assert_eq!(admin.post(SAVED, &request).await.status, 404);
    assert_eq!(values(&get(admin, &result).await, "/asset"), ["firmware@1"]);
}

#[tokio::test]
async fn a_view_report_reveals_no_more_than_the_list() {
    let fixture = Fixture::start().await;
    let owner = fixture.add_account("team").await;
    let team = fixture.node.admin.acting_in("team");
    fixture.add_registry(&team).await;
    fixture.add_image_as(&team, "team/web", &python_image(&[DJANGO])).await;
    upload(&owner, &Upload { host: "", name: "firmware", version: "1", packages: &[FLASK] }).await;
    put(&owner, "/kedge/v1/views/all", &json!({"filter": "group=finding"})).await;
    put(&owner, "/kedge/v1/views/running", &json!({"filter": "running=true"})).await;
    let role = json!({"permissions": ["listImages", "viewReports", "updateReports"]});
    put(&fixture.node.admin, "/kedge/v1/roles/reporter", &role).await;
    let reporter = fixture.add_user("team", "reporter", "reporter").await;

    let report = get(&reporter, &format!("{VIEW}&view=all")).await;
    assert_eq!(values(&report, "/package"), ["django"]);
    assert_eq!(values(&report, "/running"), ["unknown"]);
    assert!(notes(&report).contains("listSources"), "{report}");
    assert_eq!(reporter.get(&format!("{VIEW}&view=running")).await.status, 403);

    let request = json!({"name": "weekly", "template": "saved-view", "filters": {"view": "all"}});
    assert_eq!(reporter.post(SAVED, &request).await.status, 403);
    post(&owner, SAVED, &request).await;
    let id = text(&post(&owner, &format!("{SAVED}/weekly/results"), &Value::Null).await["id"]);
    owner.until(SAVED, |list| list["reports"][0]["runs"][0]["state"] == "done").await;
    let result = format!("{SAVED}/weekly/results/{id}?format=json");
    assert_eq!(values(&get(&owner, &result).await, "/package"), ["flask", "django"]);
    assert_eq!(reporter.get(&result).await.status, 403);
}

#[tokio::test]
async fn finding_reports_cover_all_assets_and_filter_by_team() {
    let fixture = start().await;
    for template in ["vulnerabilities", "images"] {
        let report = async |query: &str| {
            let path = format!("/kedge/v1/report-templates/{template}/report?format=json{query}");
            get(&fixture.node.admin, &path).await
        };
        let all = report("").await;
        let list = get(&fixture.node.admin, "/kedge/v1/findings?group=finding").await;
        assert_eq!(values(&all, "/package").len(), 6, "{all}");
        assert_eq!(values(&list, "/package").len(), 6, "{list}");
        assert_eq!(values(&report("&text=FIRM").await, "/image"), ["firmware@1"]);
        assert_eq!(values(&report("&repository=api").await, "/image"), ["git.example.com/api@1"]);

        let shop = report("&team=Shop").await;
        let images = values(&shop, "/image");
        assert_eq!(images.len(), 2, "{shop}");
        assert!(images.iter().all(|image| text(image).ends_with("/shop/web:1")), "{shop}");
        assert!(notes(&report("&team=shop&text=FIRM").await).contains("no asset of team shop"));
    }
}

#[tokio::test]
async fn every_template_covers_sources_for_callers_who_may_list_them() {
    let fixture = Fixture::start().await;
    fixture.node.sync_without_nvd().await;
    let role = json!({"permissions": ["listImages", "viewReports"]});
    put(&fixture.node.admin, "/kedge/v1/roles/reporter", &role).await;
    let admin = &fixture.add_account("acme").await;
    let reporter = fixture.add_user("acme", "reporter", "reporter").await;
    fixture.add_registry(&fixture.node.admin.acting_in("acme")).await;
    fixture.add_image_as(admin, "shop/web", &python_image(&[DJANGO, FLASK])).await;
    let source = Upload { host: "git.example.com", name: "api", version: "1", packages: &[FLASK] };
    upload(admin, &source).await;
    upload(admin, &Upload { host: "", name: "firmware", ..source }).await;
    let path = |name: &str| format!("/kedge/v1/report-templates/{name}/report?format=json");
    for template in ["vulnerabilities", "compliance", "time-to-fix"] {
        let report = get(admin, &path(template)).await;
        assert!(values(&report, "/image").contains(&json!("firmware@1")), "{report}");
        let report = get(&reporter, &path(template)).await.to_string();
        assert!(!report.contains("firmware") && report.contains("shop/web"), "{report}");
    }
    let licenses = format!("{}&package=flask", path("licences"));
    assert!(values(&get(admin, &licenses).await, "/sources").contains(&json!(2)));
    assert_eq!(values(&get(&reporter, &licenses).await, "/sources"), ["unknown"]);

    post(admin, SAVED, &json!({"name": "weekly", "template": "vulnerabilities"})).await;
    let result = format!("{SAVED}/weekly/results/{}?format=json", text(&run(admin).await["id"]));
    assert!(values(&get(admin, &result).await, "/image").contains(&json!("firmware@1")));
    assert_eq!(reporter.get(&result).await.status, 403);
}

#[tokio::test]
async fn an_exception_preview_lists_sources_and_warns_about_an_empty_scope() {
    let fixture = start().await;
    let admin = &fixture.node.admin;
    let list = get(admin, "/kedge/v1/findings?group=finding&package=flask").await;
    let id = &list["rows"][0]["vulnerability"]["id"];
    let preview = async |repository: Option<&str>| {
        let subject = json!({"vulnerability": id, "repository": repository});
        post(admin, "/kedge/v1/exceptions/preview", &subject).await
    };
    assert_eq!(preview(None).await["sources"], json!(["firmware@1", "git.example.com/api@1"]));
    let full = preview(Some("git.example.com/api")).await;
    assert_eq!(full["sources"], json!(["git.example.com/api@1"]));
    assert_eq!(full["warnings"], json!([]));
    let warning = text(&preview(Some("shop/web")).await["warnings"][0]);
    assert!(warning.contains("use the full name: ") && warning.ends_with("/shop/web"), "{warning}");
}

#[tokio::test]
async fn a_policy_preview_covers_sources_or_warns_that_it_does_not() {
    let fixture = Fixture::start().await;
    let owner = &fixture.add_account("acme").await;
    let source = Upload { host: "git.example.com", name: "api", version: "1", packages: &[DJANGO] };
    upload(owner, &source).await;
    let id = upload(owner, &Upload { host: "", name: "firmware", ..source }).await;
    let rule = json!({"id": "r", "gate": "vulnerabilities", "trigger": "package", "action": "STOP",
        "params": [{"name": "package_type", "value": "all"}]});
    let policy = json!({"id": "strict", "name": "strict", "version": "2",
        "rule_sets": [{"id": "rs", "name": "rs", "version": "2", "rules": [rule]}],
        "sbom_mappings": [{"id": "m", "name": "m", "rule_set_ids": ["rs"]}]});
    let empty = json!({"id": "empty", "name": "empty", "version": "2", "rule_sets": [],
        "mappings": []});
    post(owner, "/v2/policies", &policy).await;
    post(owner, "/v2/policies", &empty).await;
    let path = "/kedge/v1/policies/preview";
    let request = json!({"policy_id": "strict", "compare_with": "empty"});
    let sources = &post(owner, path, &request).await["sources"];
    assert_eq!(sources["newly"], json!({"stop": 1, "warn": 0, "go": 0, "unchanged": 1}));
    let change = &sources["changes"][0];
    assert_eq!((text(&change["source_id"]), text(&change["name"])), (id, "firmware@1".to_owned()));
    assert_eq!(change["causes"][0]["rule_id"], "r", "{change}");

    let role = json!({"permissions": ["listImages", "getImageEvaluation", "getPolicy"]});
    put(&fixture.node.admin, "/kedge/v1/roles/author", &role).await;
    let author = fixture.add_user("acme", "author", "author").await;
    let preview = post(&author, path, &request).await.to_string();
    assert!(preview.contains("were not previewed") && !preview.contains("firmware"), "{preview}");
}
