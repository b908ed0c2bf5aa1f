//! Decisions, saved views and teams in the console.

use super::assert_is_page;
use super::findings::{node_with_assets, page};
use kedge_testkit::node::{TestNode, TestResponse};
use reqwest::StatusCode;
use serde_json::json;

const TRIAGE: &str = "/console/findings/triage";
const TEAMS: &str = "/console/teams";

/// Returns the value of the first field with this name.
fn field(page: &str, name: &str) -> String {
    let (_, rest) = page.split_once(&format!("name=\"{name}\" value=\"")).expect(page);
    let value = rest.split('"').next().unwrap();
    value.replace("&#x2f;", "/").replace("&quot;", "\"").replace("&amp;", "&")
}

fn location(answer: &TestResponse) -> &str {
    assert_eq!(answer.status, StatusCode::SEE_OTHER, "{}", answer.text);
    answer.headers["location"].to_str().unwrap()
}

/// Submits a form whose result is a page.
async fn draft(node: &TestNode, path: &str, fields: &[(&str, &str)]) -> String {
    let answer = node.admin.submit(path, fields).await;
    assert_is_page(path, &answer);
    answer.text
}

/// Accepts the selected findings for 30 days. `changes` override the other fields.
async fn accept(node: &TestNode, changes: &[(&str, &str)]) -> TestResponse {
    let fields = [
        ("action", "confirm"),
        ("kind", "accept"),
        ("scope", "repository"),
        ("shown_scope", "repository"),
        ("expiry", "30"),
        ("reason", "not <b>reachable"),
    ];
    node.admin.submit(TRIAGE, &[fields.as_slice(), changes].concat()).await
}

#[tokio::test]
async fn an_unknown_parameter_never_selects_all_findings() {
    let (node, _registry) = node_with_assets().await;
    for (path, name) in [
        ("/console/findings/triage?package=libssl3", "package"),
        ("/console/findings/triage?filter=pakage%3Dlibssl3", "pakage"),
        ("/console/findings?pakage=libssl3", "pakage"),
    ] {
        let text = node.admin.get(path).await.text;
        let errors = ["has no parameter", "has no field", "unknown field"];
        assert!(errors.iter().any(|error| text.contains(error)), "{path}: {text}");
        assert!(text.contains(name) && !text.contains("You selected"), "{path}: {text}");
    }
}

#[tokio::test]
async fn a_decision_closes_the_selected_row_until_it_is_revoked() {
    let (node, _registry) = node_with_assets().await;
    let list = page(&node, "/console/findings?package=libssl3").await;
    assert!(list.contains("4 open findings"), "{list}");
    let (filter, row) = (field(&list, "filter"), field(&list, "row"));
    let selection = [("filter", filter.as_str()), ("row", row.as_str())];
    let form = draft(&node, TRIAGE, &selection).await;
    assert!(form.contains("You selected 2 findings in 2 assets."), "{form}");
    for kind in ["not_affected", "assign", "ticket", "notify"] {
        let other = draft(&node, TRIAGE, &[selection[0], selection[1], ("kind", kind)]).await;
        assert_eq!(field(&other, "shown_kind"), kind);
    }

    let token = field(&form, "preview");
    let made = accept(&node, &[selection[0], selection[1], ("preview", &token)]).await;
    assert_eq!(location(&made), "/console/findings?done=decided-1&package=libssl3");
    node.admin.until("/kedge/v1/findings", |page| page["states"]["accepted"] == 2).await;
    let list = page(&node, location(&made)).await;
    for text in [
        "2 open findings",
        "Risk accepted: 2 findings in 2 assets",
        "href=\"/console/decisions/1\"",
    ] {
        assert!(list.contains(text), "{text}: {list}");
    }
    let covered = page(&node, "/console/findings?decision=1&state=all&group=finding").await;
    assert!(covered.contains(">Decision #1<") && covered.contains(">until <time"), "{covered}");
    let vulnerability = format!("/console/vulnerabilities/{row}");
    for path in ["/console/decisions", "/console/decisions/1", &vulnerability] {
        let text = page(&node, path).await;
        assert!(text.contains("#1 Risk accepted") && text.contains("not &lt;b&gt;"), "{text}");
    }

    let revision = field(&page(&node, "/console/decisions/1").await, "revision");
    let fields = [("action", "revoke"), ("revision", revision.as_str())];
    let revoked = node.admin.submit("/console/decisions/1", &fields).await;
    assert!(page(&node, location(&revoked)).await.contains("Revoked by admin"));
    node.admin.until("/kedge/v1/findings", |page| page["states"]["accepted"] == 0).await;
}

#[tokio::test]
async fn a_decision_must_match_its_preview() {
    let (node, _registry) = node_with_assets().await;
    assert_eq!(accept(&node, &[]).await.status, StatusCode::BAD_REQUEST, "no row is selected");
    let wider = accept(&node, &[("all", "on"), ("scope", "account")]).await;
    assert_eq!(wider.status, StatusCode::CONFLICT, "{}", wider.text);
    assert_eq!(field(&wider.text, "shown_scope"), "account");

    let token = field(&page(&node, TRIAGE).await, "preview");
    let request = json!({"subject": {"vulnerability": "CVE-2030-0001"}, "reason": "unused"});
    node.admin.post("/kedge/v1/exceptions", &request).await;
    node.admin.until("/kedge/v1/findings", |page| page["states"]["accepted"] == 2).await;
    let stale = accept(&node, &[("all", "on"), ("preview", &token)]).await;
    assert_eq!(stale.status, StatusCode::CONFLICT, "{}", stale.text);
    assert!(stale.text.contains(">not &lt;b&gt;reachable</textarea>"), "{}", stale.text);
    assert_ne!(field(&stale.text, "preview"), token);
    assert_eq!(node.admin.get("/kedge/v1/decisions").await.json()["total"], 0);
}

#[tokio::test]
async fn a_request_waits_for_another_user() {
    let (node, _registry) = node_with_assets().await;
    let fields = [("action", "save"), ("high", "10"), ("require_approval", "on")];
    let saved = node.admin.submit("/console/triage-settings", &fields).await;
    assert_eq!(field(&page(&node, location(&saved)).await, "high"), "10");
    assert!(page(&node, TRIAGE).await.contains("Request approval"));
    let made = accept(&node, &[("all", "on")]).await;
    let list = page(&node, location(&made)).await;
    assert!(list.contains("Pending approval <small>1<") && !list.contains("hidden:"), "{list}");
    let decision = page(&node, "/console/decisions/1").await;
    assert!(decision.contains("Another user must approve"), "{decision}");
    assert!(decision.contains("known exploited or malicious:</b> CVE-2030-0001"), "{decision}");
    assert!(decision.contains("<dt>Severities</dt>"), "{decision}");
}

#[tokio::test]
async fn not_affected_assets_are_not_counted_as_affected() {
    let (node, _registry) = node_with_assets().await;
    let filter = ("filter", "vulnerability=CVE-2030-0001&kind=sbom");
    let fields = [filter, ("all", "on"), ("kind", "not_affected"), ("from", "CVE-2030-0001")];
    let made = accept(&node, &fields).await;
    assert_eq!(location(&made), "/console/vulnerabilities/CVE-2030-0001?done=decided-1");
    node.admin.until("/kedge/v1/findings", |page| page["states"]["not_affected"] == 1).await;
    let text = page(&node, location(&made)).await;
    assert!(text.contains("state=open%2Caccepted&vulnerability=CVE-2030-0001\">1</a>"), "{text}");
}

#[tokio::test]
async fn a_team_gets_assets_from_previewed_rules_and_can_be_notified() {
    let (node, _registry) = node_with_assets().await;
    let revision = field(&page(&node, TEAMS).await, "revision");
    let rule = [("revision", revision.as_str()), ("team", "shop"), ("repository", "team/*")];
    let save = async |previewed: &str| {
        let fields = [("action", "save-rules"), ("previewed", previewed)];
        node.admin.submit(TEAMS, &[rule.as_slice(), &fields].concat()).await
    };
    let preview = draft(&node, TEAMS, &rule).await;
    assert!(preview.contains("1 asset changes its team"), "{preview}");
    assert_eq!(save("[]").await.status, StatusCode::CONFLICT);
    assert_eq!(node.admin.get("/kedge/v1/team-rules").await.json()["rules"], json!([]));
    assert_eq!(location(&save(&field(&preview, "previewed")).await), "/console/teams?done=saved");
    node.admin.until("/kedge/v1/findings?team=shop", |page| page["coverage"]["checked"] == 1).await;

    let by_team = page(&node, "/console/findings?group=team").await;
    assert!(by_team.contains(">shop</a>") && by_team.contains("2 teams"), "{by_team}");
    let vulnerability = page(&node, "/console/vulnerabilities/CVE-2030-0001").await;
    assert!(vulnerability.contains("shop has no enabled endpoint"), "{vulnerability}");
    let notify = [("action", "confirm"), ("kind", "notify"), ("all", "on")];
    assert_eq!(node.admin.submit(TRIAGE, &notify).await.status, StatusCode::CONFLICT);

    let receiver = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/hook", receiver.local_addr().unwrap());
    let endpoint = json!({"kind": "webhook", "configuration": {"description": "chat", "url": url}});
    node.admin.post("/kedge/v1/notifications/endpoints", &endpoint).await;
    let team = [("action", "save-team"), ("name", "shop"), ("endpoint", "chat")];
    location(&node.admin.submit(TEAMS, &team).await);
    assert!(page(&node, "/console/teams?team=shop").await.contains(" checked>chat "));
    let vulnerability = page(&node, "/console/vulnerabilities/CVE-2030-0001").await;
    assert!(vulnerability.contains(">Notify 1 team<"), "{vulnerability}");
    let sent = node.admin.submit(TRIAGE, &notify).await;
    assert_eq!(location(&sent), "/console/findings?done=notified-1");
}

#[tokio::test]
async fn a_saved_view_becomes_a_tab() {
    let (node, _registry) = node_with_assets().await;
    let view =
        |action| [("action", action), ("name", "Uploads"), ("filter", "kind=sbom&group=asset")];
    location(&node.admin.submit("/console/findings", &view("save-view")).await);
    let text = page(&node, "/console/findings?view=Uploads").await;
    assert!(text.contains("aria-current=\"page\">Uploads<") && text.contains("1 asset"), "{text}");
    let deleted = node.admin.submit("/console/findings", &view("delete-view")).await;
    assert!(!page(&node, location(&deleted)).await.contains("Uploads"));
}

#[tokio::test]
async fn an_asset_name_leads_to_its_page() {
    let (node, registry) = node_with_assets().await;
    let image = format!("{}/team/app:1", registry.host());
    for (name, text) in [
        (image.as_str(), "/layers\""),
        ("supplier-app@7", "<h1>supplier-app "),
        ("supplier", "kedgectl finding list --text supplier"),
    ] {
        let found = page(&node, &format!("/console/asset?name={name}")).await;
        assert!(found.contains(text), "{name}: {found}");
    }
}
