//! Roles that are limited to a team, in the console.

use super::findings::{node_with_assets, page};
use super::{assert_is_page, links};
use kedge_testkit::image::ImageBuilder;
use kedge_testkit::node::{Client, TestNode};
use kedge_testkit::registry::FakeRegistry;
use reqwest::StatusCode;
use serde_json::json;

const SHOP: &str = "/console/teams?team=shop";

async fn change_member(node: &TestNode, action: &str) {
    let member = [("name", "shop"), ("holder", "user"), ("member", "ann"), ("role", "read-write")];
    let fields = [[("action", action)].as_slice(), &member].concat();
    let answer = node.admin.submit(SHOP, &fields).await;
    assert_eq!(answer.status, StatusCode::SEE_OTHER, "{}", answer.text);
}

/// Also returns a client of ann, whose only role in `admin` is in the team that owns the image.
async fn node_with_member() -> (TestNode, FakeRegistry, Client) {
    let (node, registry) = node_with_assets().await;
    let rules = json!({"rules": [{"team": "shop", "repository": "team/*"}]});
    node.admin.put("/kedge/v1/team-rules", &rules).await;
    node.admin.until("/kedge/v1/findings?team=shop", |page| page["coverage"]["checked"] == 1).await;
    node.admin.post("/v2/accounts", &json!({"name": "dev"})).await;
    let user = json!({"username": "ann", "password": "ann's password"});
    node.admin.post("/v2/accounts/dev/users", &user).await;
    change_member(&node, "grant").await;
    let ann = node.client("ann", "ann's password").sending("cookie", "kedge-account=admin");
    (node, registry, ann)
}

#[tokio::test]
async fn a_role_in_a_team_is_listed_until_it_is_revoked() {
    let (node, _registry, ann) = node_with_member().await;
    assert!(page(&node, SHOP).await.contains("<strong>ann</strong>"));
    assert_eq!(ann.get("/console/findings").await.status, StatusCode::OK);
    change_member(&node, "revoke").await;
    assert!(page(&node, SHOP).await.contains("No user or user group has a role in this team."));
    assert_eq!(ann.get("/console/findings").await.status, StatusCode::FORBIDDEN);
}

#[tokio::test]
async fn a_team_member_can_follow_the_menu_and_triage_the_team_image() {
    let (node, _registry, ann) = node_with_member().await;
    let fields = [
        ("action", "confirm"),
        ("filter", "vulnerability=CVE-2030-0002"),
        ("all", "on"),
        ("scope", "repository"),
        ("shown_scope", "repository"),
        ("expiry", "30"),
        ("reason", "not reachable"),
    ];
    let made = ann.submit("/console/findings/triage", &fields).await;
    assert_eq!(made.status, StatusCode::SEE_OTHER, "{}", made.text);

    let images = node.admin.get("/kedge/v1/images").await.json();
    let digest = images["images"][0]["image_digest"].as_str().unwrap();
    let image = format!("/console/images/{digest}");
    let vulnerability = "/console/vulnerabilities/CVE-2030-0001";
    for path in ["/console/", "/console/settings", "/console/decisions/1", vulnerability, &image] {
        let answer = ann.get(path).await;
        assert_is_page(path, &answer);
        assert!(answer.text.contains("Your teams only"), "{path}: {}", answer.text);
        assert!(!answer.text.contains("supplier-app"), "{path}: {}", answer.text);
        for link in links(&answer.text) {
            assert_is_page(&link, &ann.get(&link).await);
        }
    }
    assert!(page(&node, vulnerability).await.contains("supplier-app"));

    let at_home = node.client("ann", "ann's password").get("/console/").await.text;
    assert!(at_home.contains(">Policies<") && !at_home.contains("Your teams only"), "{at_home}");
}

#[tokio::test]
async fn an_empty_account_offers_the_accounts_of_other_roles() {
    let (node, _registry, ann) = node_with_member().await;
    let at_home = node.client("ann", "ann's password");
    for path in ["/console/", "/console/findings"] {
        let text = at_home.get(path).await.text;
        assert!(text.contains("Switch to admin") && !text.contains("Switch to dev"), "{text}");
        let text = ann.get(path).await.text;
        assert!(text.contains("Switch to dev") && !text.contains("You have a role in"), "{text}");
    }
    let members = "/v2/rbac-manager/roles/full-control/members?username=ann&for_account=dev";
    assert!(node.admin.delete(members).await.status.is_success());
    for path in ["/console/", "/console/findings"] {
        assert!(at_home.get(path).await.text.contains("Switch to admin"), "without a role: {path}");
    }
    change_member(&node, "revoke").await;
    assert!(!at_home.get("/console/").await.text.contains("Switch to"));
}

#[tokio::test]
async fn buttons_that_a_role_cannot_use_are_hidden() {
    let (node, _registry, ann) = node_with_member().await;
    let text = ann.get("/console/findings").await.text;
    assert!(text.contains(">Accept risk<") && !text.contains("Save view</button>"), "{text}");
    assert!(ann.get("/console/assets").await.text.contains("<b>Upload SBOM</b>"));
    for (role, is_shown) in [("read-only", false), ("read-write", true)] {
        let grant = json!({"username": "ann", "role": role, "account": "admin"});
        node.admin.post("/kedge/v1/role-members", &grant).await;
        for (path, label) in [
            ("/console/assets", "Analyze again</button>"),
            ("/console/assets", "Delete</button>"),
            ("/console/assets", "<b>Watch repositories</b>"),
        ] {
            let answer = ann.get(path).await;
            assert_is_page(path, &answer);
            assert_eq!(answer.text.contains(label), is_shown, "{role}: {label}");
        }
    }
}

#[tokio::test]
async fn a_team_member_pins_the_team_image_and_takes_its_alert() {
    let (node, registry, ann) = node_with_member().await;
    let alerts = node.admin.until("/kedge/v1/alerts", |list| list["alerts"][0].is_object()).await;
    let id = alerts["alerts"][0]["id"].as_str().unwrap();
    let digest = alerts["alerts"][0]["image_digest"].as_str().unwrap();

    let image = format!("/console/images/{digest}");
    for (action, label, author) in
        [("pin", ">Pin as current<", json!("ann")), ("unpin", ">Unpin<", json!(null))]
    {
        assert!(ann.get(&image).await.text.contains(label), "{label}");
        let answer = ann.submit(&image, &[("action", action)]).await;
        assert_eq!(answer.status, StatusCode::SEE_OTHER, "{}", answer.text);

        let build = node.admin.get(&format!("/kedge/v1/images/{digest}/build")).await.json();
        assert_eq!(build["pin"]["by"], author);
    }

    let other = ImageBuilder::new().layer(&[("app", b"x")]).build();
    node.analyze(&registry.push("other/app", "1", &other)).await;
    let other = format!("/console/images/{}", other.manifest.digest);
    assert_eq!(ann.submit(&other, &[("action", "pin")]).await.status, StatusCode::NOT_FOUND);

    let dialog = ann.get(&format!("/console/alerts?alert={id}")).await.text;
    assert!(dialog.contains(">Save</button>"), "{dialog}");
    let fields = [("action", "save"), ("id", id), ("assignee", "ann")];
    let answer = ann.submit("/console/alerts", &fields).await;
    assert_eq!(answer.status, StatusCode::SEE_OTHER, "{}", answer.text);
    assert_eq!(node.admin.get(&format!("/kedge/v1/alerts/{id}")).await.json()["assignee"], "ann");
}

#[tokio::test]
async fn only_users_who_may_see_applications_see_the_affected_releases() {
    let (node, _registry, ann) = node_with_member().await;
    let images = node.admin.get("/kedge/v1/images").await.json();
    let release = json!({"images": [images["images"][0]["image_digest"]]});
    node.admin.post("/v2/applications", &json!({"name": "<b>store"})).await.ok();
    let application = node.admin.get("/v2/applications").await.json()[0]["application_id"].clone();
    let application = format!("applications/{}", application.as_str().unwrap());
    node.admin
        .post(&format!("/v2/{application}/versions"), &json!({"version_name": "1"}))
        .await
        .ok();
    node.admin.post(&format!("/kedge/v1/{application}/versions/1/artifacts"), &release).await.ok();

    let path = "/console/vulnerabilities/CVE-2030-0001";
    let text = page(&node, path).await;
    assert!(text.contains(">&lt;b&gt;store@1</a>"), "{text}");
    let link = links(&text).find(|link| link.contains(&application)).unwrap();
    assert!(page(&node, &link).await.contains("CVE-2030-0001"));

    let answer = ann.get(path).await;
    assert_is_page(path, &answer);
    assert!(!answer.text.contains("store@1"), "{}", answer.text);
}
