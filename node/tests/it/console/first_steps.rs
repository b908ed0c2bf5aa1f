//! The pages lead a new user from each obstacle to the next step.

use super::links;
use crate::admission::{answer, pod, webhook};
use kedge_testkit::image::{debian, debian_layers};
use kedge_testkit::node::{TestNode, TestResponse};
use kedge_testkit::registry::FakeRegistry;
use reqwest::header::{LOCATION, SET_COOKIE};
use serde_json::json;

const DOCTOR: &str = "/kedge/v1/system/doctor";

fn link_to(page: &TestResponse, prefix: &str) -> String {
    let found = links(&page.text).find(|link| link.starts_with(prefix));
    found.unwrap_or_else(|| panic!("no link to {prefix}: {}", page.text))
}

#[tokio::test]
async fn a_private_image_leads_to_its_registry_and_back() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::with_login("ci", "registry-secret").await;
    let image = registry.push("shop/web", "1", &debian());
    let add_image = [("action", "add"), ("reference", image.as_str())];

    let refused = node.admin.submit("/console/assets", &add_image).await;
    let form = node.admin.get(&link_to(&refused, "/console/registries?add=")).await;
    assert!(form.text.contains(&format!("value=\"{}\"", registry.host())), "{}", form.text);

    let host = registry.host();
    let login = [("username", "ci"), ("password", "registry-secret")];
    let fields =
        [[("action", "add"), ("registry", &host), ("for", &image)].as_slice(), &login].concat();
    let added = node.admin.submit("/console/registries", &fields).await;
    let back = node.admin.get(added.headers[LOCATION].to_str().unwrap()).await;
    assert!(back.text.replace("&#x2f;", "/").contains(&format!("value=\"{image}\"")));

    let added = node.admin.submit("/console/assets", &add_image).await;
    assert!(added.headers[LOCATION].to_str().unwrap().starts_with("/console/images/"));
}

#[tokio::test]
async fn the_sso_form_creates_its_account_and_only_the_missing_groups() {
    let node = TestNode::start().await;
    let group = json!({"name": "guests", "description": ""});
    node.admin.post("/v2/system/user-groups", &group).await;

    // The provider is unreachable, so it is not saved. A second attempt must find the rest done.
    let fields = [
        ("action", "ldap"),
        ("name", "corp"),
        ("url", "ldaps://127.0.0.1:1"),
        ("base", "dc=example"),
        ("filter", "(objectClass=person)"),
        ("user_attribute", "uid"),
        ("new_users", "sso"),
        ("groups", "platform = cn=platform\nguests = cn=guests"),
        ("role", "read-only"),
        ("role_account", "admin"),
    ];
    for _ in 0..2 {
        let page = node.admin.submit("/console/access/sign-on", &fields).await;
        assert!(!page.text.contains("already exists"), "{}", page.text);
    }

    assert_eq!(node.admin.get("/v2/accounts/sso").await.ok()["name"], "sso");
    let groups = node.admin.get("/v2/system/user-groups").await.ok();
    let groups = groups.as_array().unwrap().iter();
    let readers = groups.filter(|group| group.to_string().contains("read-only"));
    assert_eq!(readers.map(|group| &group["name"]).collect::<Vec<_>>(), ["platform"]);
}

#[tokio::test]
async fn a_session_begins_in_an_account_in_which_the_user_has_a_role() {
    const PASSWORD: &str = "a long enough password";
    let node = TestNode::start().await;
    node.admin.post("/v2/accounts", &json!({"name": "sso"})).await;
    node.admin
        .post("/v2/accounts/sso/users", &json!({"username": "ann", "password": PASSWORD}))
        .await;
    let own_role = "/v2/rbac-manager/roles/full-control/members?username=ann&domain_name=sso";
    node.admin.delete(own_role).await;

    let mut selected = Vec::new();
    for account in ["admin", "sso"] {
        let member = json!({"username": "ann", "domain_name": account});
        node.admin.post("/v2/rbac-manager/roles/read-only/members", &member).await;

        let fields = [("username", "ann"), ("password", PASSWORD)];
        let signed_in = node.admin.submit("/console/sign-in", &fields).await;
        let cookies = signed_in.headers.get_all(SET_COOKIE).iter().map(|it| it.to_str().unwrap());
        let values = cookies.filter_map(|it| it.strip_prefix("kedge-account=")?.split(';').next());
        selected.extend(values.map(str::to_owned));
    }
    assert_eq!(selected, ["admin", ""]);
}

#[tokio::test]
async fn a_refused_pod_and_a_base_image_link_to_the_image() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    node.admin.post("/v2/registries", &json!({"registry": registry.host()})).await;
    node.sync_feeds().await;

    let base = node.analyze(&registry.push("base/debian", "12", &debian_layers().build())).await;
    let built = debian_layers().layer(&[("app/main", b"main".as_slice())]).build();
    let name = registry.push("shop/web", "1", &built);
    let image = node.analyze(&name).await;
    let page_of = |image: &serde_json::Value| {
        format!("/console/images/{}", image["image_digest"].as_str().unwrap())
    };

    let base_page = node.admin.get(&page_of(&base)).await;
    assert_eq!(link_to(&base_page, &page_of(&image)), page_of(&image));

    crate::admission::stop_high(&node, "strict", "*").await;
    let path = webhook(&node, json!([{"name": "all", "policy_id": "strict"}]), "allow").await;
    assert_eq!(answer(&node, &path, &pod(&name)).await["allowed"], false);
    let events = "/v2/events?event_type=user.admission.blocked";
    node.admin.until(events, |page| page["item_count"] == 1).await;

    let workloads = node.admin.get("/console/workloads?verdict=stop").await;
    assert_eq!(link_to(&workloads, "/console/images/"), page_of(&image));

    let filtered = node.admin.get("/console/workloads?exposure=exposed").await.text;
    assert!(filtered.contains("No workloads match these filters"), "{filtered}");

    let filters = [
        ("text=SHOP/web", true),
        ("text=ledger", false),
        ("namespace=other", false),
        ("team=a", false),
    ];
    for (filter, is_shown) in filters {
        let page = node.admin.get(&format!("/console/workloads?{filter}")).await.text;
        assert_eq!(page.contains("Refused by admission"), is_shown, "{filter}");
    }
}

#[tokio::test]
async fn a_policy_finding_leads_to_an_allowlist_whose_count_is_unknown() {
    let node = TestNode::start().await;
    let registry = FakeRegistry::open().await;
    node.admin.post("/v2/registries", &json!({"registry": registry.host()})).await;
    node.sync_feeds().await;
    let image = node.analyze(&registry.push("shop/web", "1", &debian())).await;

    let params = json!([{"name": "name", "value": "absent"}]);
    let rule = json!({"id": "r", "gate": "packages", "trigger": "required_package", "action": "STOP", "params": params});
    let item = json!({"id": "i", "gate": "licenses", "trigger_id": "GPL-2.0-only+busybox"});
    let document = json!({
        "id": "p", "name": "p", "version": "2",
        "rule_sets": [{"id": "s", "name": "s", "version": "2", "artifact_type": "image", "rules": [rule]}],
        "allowlists": [{"id": "a", "name": "a", "version": "2", "items": [item]}],
        "mappings": [{
            "id": "m", "name": "m", "registry": "*", "repository": "*",
            "image": {"type": "tag", "value": "*"}, "rule_set_ids": ["s"], "allowlist_ids": ["a"],
        }],
    });
    let mut record = node.admin.post("/v2/policies", &document).await.ok();
    record["active"] = json!(true);
    node.admin.put("/v2/policies/p", &record).await.ok();

    let digest = image["image_digest"].as_str().unwrap();
    let check = format!("/v2/images/{digest}/check?detail=true&tag={digest}");
    let check = node.admin.get(&check).await.ok();
    let id = check["evaluations"][0]["details"]["findings"][0]["trigger_id"].as_str().unwrap();

    let page = node.admin.get(&format!("/console/images/{digest}/policy")).await;
    assert!(page.text.contains(&format!("Trigger ID: <code>{id}</code>")), "{}", page.text);
    assert_eq!(link_to(&page, "/console/policies/p?"), "/console/policies/p?view=allowlists");

    let waivers = node.admin.get("/kedge/v1/waivers").await.ok();
    assert_eq!(waivers["waivers"][0]["subject"], "licenses: GPL-2.0-only+busybox");
    assert!(waivers["waivers"][0]["finding_count"].is_null(), "{waivers}");
    assert!(!page.text.contains(">Waived<"), "{}", page.text);

    record["policy"] = document;
    record["policy"]["allowlists"][0]["items"] =
        json!([{"id": "i", "gate": "packages", "trigger_id": id}]);
    node.admin.put("/v2/policies/p", &record).await.ok();

    let page = node.admin.get(&format!("/console/images/{digest}/policy")).await;
    assert!(page.text.contains(">Waived<"), "{}", page.text);
}

#[tokio::test]
async fn a_release_asks_for_the_registry_of_an_unknown_tag() {
    let node = TestNode::start().await;
    let application = node.admin.post("/v2/applications", &json!({"name": "shop"})).await.ok();
    let versions =
        format!("applications/{}/versions", application["application_id"].as_str().unwrap());
    node.admin.post(&format!("/v2/{versions}"), &json!({"version_name": "1"})).await.ok();

    let members = json!({"images": ["shop/web:1"]});
    let refused = node.admin.post(&format!("/kedge/v1/{versions}/1/artifacts"), &members).await;
    assert!(refused.text.contains("not found; include its registry"), "{}", refused.text);
}

#[tokio::test]
async fn a_first_sync_with_a_failed_feed_is_not_done() {
    let node = TestNode::start().await;
    let source = json!({"base_url": "http://127.0.0.1:1"});
    node.admin.put("/kedge/v1/feeds/drivers/debian", &source).await;
    node.admin.call(reqwest::Method::POST, "/v2/system/feeds", None).await;

    let page = node.admin.get("/console/start").await.text;
    let (_, feeds) = page.split_once("These feeds have not synced: ").expect(&page);
    assert!(feeds.split([',', '.']).any(|name| name.trim() == "debian"), "{page}");
}

#[tokio::test]
async fn doctor_names_a_followed_tag_that_cannot_be_checked() {
    let node = TestNode::start().await;
    let registry = json!({"registry": "127.0.0.1:1", "registry_verify": false});
    node.admin.post("/v2/registries?validate=false", &registry).await.ok();

    let tag =
        json!({"subscription_type": "tag_update", "subscription_key": "127.0.0.1:1/shop/web:1"});
    let added = node.admin.post("/v2/subscriptions", &tag).await.ok();
    let path = format!("/v2/subscriptions/{}", added[0]["subscription_id"].as_str().unwrap());
    node.admin.put(&path, &json!({"active": true})).await.ok();

    node.admin.until(DOCTOR, |found| found.to_string().contains("shop/web in admin")).await;
}

#[tokio::test]
async fn the_list_of_users_shows_a_role_in_a_team() {
    let node = TestNode::start().await;
    let user =
        json!({"username": "pam", "password": "a long enough password", "role": "read-only"});
    node.admin.post("/kedge/v1/accounts/admin/users", &user).await;
    let rules = json!({"rules": [{"team": "shop", "repository": "shop/*"}]});
    node.admin.put("/kedge/v1/team-rules", &rules).await;
    let member = json!({"username": "pam", "role": "read-write"});
    node.admin.post("/kedge/v1/teams/shop/members", &member).await;

    let page = node.admin.get("/console/access").await.text;
    assert!(page.contains("read-only in admin, read-write in team shop"), "{page}");
}
