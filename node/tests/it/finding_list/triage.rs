//! Decisions, teams, dates, saved views and their notifications.

use super::fixture::{
    Fixture, Upload, column, delete, get, post, put, python_image, text, upload, with_python,
};
use super::{DJANGO, FLASK, REQUESTS, assets, vulnerabilities};
use kedge_testkit::image::{ImageBuilder, debian_layers};
use serde_json::{Value, json};

const DECISIONS: &str = "/kedge/v1/decisions";

pub(super) fn accept(filter: &str, scope: &str) -> Value {
    json!({"selection": {"filter": filter}, "action": "accept", "scope": scope, "reason": "isolated"})
}

impl Fixture {
    pub(super) async fn decide(&self, request: &Value) -> Value {
        post(&self.node.admin, DECISIONS, request).await
    }

    async fn count(&self, query: &str) -> u64 {
        self.list(query).await["finding_count"].as_u64().unwrap()
    }

    pub(super) async fn set_rules(&self, rules: Value) {
        put(&self.node.admin, "/kedge/v1/team-rules", &json!({"rules": rules})).await;
    }

    /// Adds a webhook on the test's own registry, which refuses messages but is a valid receiver.
    pub(super) async fn add_endpoint(&self, name: &str) -> String {
        let url = format!("http://{}/hook", self.registry.host());
        let request = json!({"kind": "webhook", "selectors": [],
            "configuration": {"description": name, "url": url}});
        text(&post(&self.node.admin, "/kedge/v1/notifications/endpoints", &request).await["id"])
    }

    /// Waits until an endpoint has this many messages, and returns them as text, newest first.
    pub(super) async fn messages(&self, endpoint: &str, count: usize) -> Vec<String> {
        let path = format!("/kedge/v1/notifications/messages?endpoint={endpoint}");
        let has_all = |page: &Value| page["messages"].as_array().unwrap().len() >= count;
        let page = self.node.admin.until(&path, has_all).await;
        let mut messages = Vec::new();
        for delivery in page["messages"].as_array().unwrap() {
            let path = format!("/kedge/v1/notifications/messages/{}", text(&delivery["id"]));
            messages.push(get(&self.node.admin, &path).await.to_string());
        }
        assert_eq!(messages.len(), count, "{messages:#?}");
        messages
    }
}

#[tokio::test]
async fn each_scope_covers_what_its_preview_shows() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let web = fixture.add_image("shop/web", &python_image(&[DJANGO, FLASK])).await;
    fixture.add_image("shop/cart", &python_image(&[DJANGO])).await;
    fixture.add_image("data/etl", &python_image(&[DJANGO, REQUESTS])).await;
    fixture.set_rules(json!([{"team": "shop", "repository": "shop/*"}])).await;
    let filter = format!("vulnerability=CVE-2030-0100&asset={web}");
    for (scope, covered) in [("asset", 1), ("repository", 1), ("team", 2), ("account", 3)] {
        let request = json!({"selection": {"filter": filter}, "action": "accept", "scope": scope});
        let preview = post(admin, "/kedge/v1/decisions/preview", &request).await;
        assert_eq!(preview["selected"]["finding_count"], 1, "{scope}");
        assert_eq!(preview["covered"]["finding_count"], covered, "{scope}");
        let id = fixture.decide(&accept(&filter, scope)).await["id"].clone();
        assert_eq!(fixture.count("").await, 5 - covered, "{scope}");
        assert_eq!(fixture.count(&format!("state=accepted&decision={id}")).await, covered);
        delete(admin, &format!("{DECISIONS}/{id}")).await;
        assert_eq!(fixture.count("").await, 5, "{scope}");
    }
}

#[tokio::test]
async fn a_repository_decision_survives_a_rebuild_and_an_asset_decision_does_not() {
    let fixture = Fixture::start().await;
    fixture.add_image("shop/web", &python_image(&[DJANGO, FLASK])).await;
    fixture.decide(&accept("package=django", "repository")).await;
    fixture.decide(&accept("package=flask", "asset")).await;
    assert_eq!(fixture.count("").await, 0);
    let rebuilt = fixture.add_image("shop/web", &python_image(&[FLASK, DJANGO])).await;
    assert_eq!(column(&fixture.list("").await, "/package/name"), ["flask"]);
    let own = get(&fixture.node.admin, &format!("/kedge/v1/images/{rebuilt}/findings")).await;
    assert_eq!(own["findings"].as_array().unwrap().len(), 1, "{own}");
    assert_eq!(own["suppressed"][0]["reason"], "accepted by admin: isolated (decision 1)");
}

#[tokio::test]
async fn a_decision_changes_the_stored_verdict() {
    let fixture = Fixture::start().await;
    let image = with_python(debian_layers(), &[DJANGO]).build();
    fixture.add_image("shop/web", &image).await;
    let (admin, path) = (&fixture.node.admin, "/kedge/v1/findings?state=all&limit=1");
    let is_blocked = |page: &Value| page["rows"][0]["asset"]["verdict"] == "stop";
    admin.until(path, is_blocked).await;
    fixture.decide(&accept("", "repository")).await;
    admin.until(path, |page| !is_blocked(page)).await;
    delete(admin, &format!("{DECISIONS}/1")).await;

    let blocked = get(admin, "/kedge/v1/assets?verdict=stop").await;
    assert!(blocked["row_count"] == 1 || blocked["verdicts_outdated"] == true, "{blocked}");
    admin.until(path, is_blocked).await;
}

#[tokio::test]
async fn a_changed_or_empty_selection_is_refused() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    fixture.add_image("shop/web", &python_image(&[DJANGO])).await;
    let request = json!({"selection": {"filter": ""}, "action": "accept"});
    let preview = post(admin, "/kedge/v1/decisions/preview", &request).await;
    fixture.add_image("shop/cart", &python_image(&[DJANGO, FLASK])).await;
    let mut request = accept("", "repository");
    request["preview"] = preview["token"].clone();
    let refused = admin.post(DECISIONS, &request).await;
    assert_eq!(refused.status, 409);
    let change = "CVE-2030-0100 has 2 findings instead of 1, CVE-2030-0200 was added (1 finding)";
    assert!(refused.text.contains(change), "{}", refused.text);
    let refused = admin.post(DECISIONS, &accept("repository=absent", "account")).await;
    assert!(refused.text.contains("No asset matches"), "{}", refused.text);
    assert_eq!(admin.post(DECISIONS, &accept("repository=", "account")).await.status, 400);
    assert_eq!(get(admin, DECISIONS).await["total"], 0);
}

#[tokio::test]
async fn row_keys_select_exactly_their_rows() {
    let fixture = Fixture::start().await;
    fixture.add_image("shop/web", &python_image(&[DJANGO, FLASK, ("django", "3.2.0")])).await;
    fixture.add_image("data/etl", &python_image(&[DJANGO, REQUESTS])).await;
    fixture.set_rules(json!([{"team": "shop", "repository": "shop/*"}])).await;
    for group in ["vulnerability", "upgrade", "asset", "team", "finding"] {
        let filter = format!("group={group}");
        for row in fixture.list(&filter).await["rows"].as_array().unwrap() {
            let selection = json!({"filter": filter, "rows": [row["key"]]});
            let request = json!({"selection": selection, "action": "accept", "scope": "asset"});
            let preview = post(&fixture.node.admin, "/kedge/v1/decisions/preview", &request).await;
            assert_eq!(preview["selected"]["finding_count"], row["finding_count"], "{row}");
            assert_eq!(preview["covered"], preview["selected"], "{row}");
        }
    }
}

#[tokio::test]
async fn a_request_takes_effect_after_a_second_user_approves_it() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    fixture.add_image("shop/web", &python_image(&[DJANGO])).await;
    let settings = json!({"target_days": {}, "require_approval": true});
    put(admin, "/kedge/v1/triage-settings", &settings).await;
    let decision = fixture.decide(&accept("", "account")).await;
    assert_eq!((&decision["status"], fixture.count("").await), (&json!("pending"), 1));
    let review = json!({"revision": decision["revision"], "approve": true});
    let path = format!("{DECISIONS}/1/review");
    assert_eq!(admin.post(&path, &review).await.status, 403);
    let lead = fixture.add_user("admin", "lead", "full-control").await;
    let approved = post(&lead, &path, &review).await;
    assert_eq!((&approved["status"], fixture.count("").await), (&json!("active"), 0));
    assert_eq!(approved["history"][1]["by"], "lead");
}

#[tokio::test]
async fn the_latest_assignment_counts_and_findings_stay_open() {
    let fixture = Fixture::start().await;
    fixture.add_image("shop/web", &python_image(&[DJANGO, FLASK, REQUESTS])).await;
    for (filter, assignee) in [("fixable=true", "oncall"), ("package=flask", "backend")] {
        let request =
            json!({"selection": {"filter": filter}, "action": "assign", "assignee": assignee});
        fixture.decide(&request).await;
    }
    for (assignee, package) in [("oncall", "django"), ("backend", "flask"), ("none", "requests")] {
        let page = fixture.list(&format!("assignee={assignee}")).await;
        assert_eq!(column(&page, "/package/name"), [package]);
    }
    assert_eq!(fixture.list("package=flask").await["rows"][0]["assignee"], "backend");
    let selection = json!({"filter": "package=Flask"});
    fixture.decide(&json!({"selection": selection, "action": "assign", "assignee": "none"})).await;
    let page = fixture.list("assignee=none").await;
    assert_eq!(column(&page, "/package/name"), ["flask", "requests"]);
    assert!(page["rows"][0]["assignee"].is_null(), "{page}");
}

#[tokio::test]
async fn the_first_matching_rule_assigns_the_team() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let labeled = with_python(ImageBuilder::new().label("team", "Data Platform"), &[DJANGO]);
    let etl = fixture.add_image("shop/etl", &labeled.build()).await;
    let web = fixture.add_image("shop/web", &python_image(&[FLASK])).await;
    let proxy = fixture.add_image("tools/proxy", &python_image(&[REQUESTS])).await;
    let firmware = Upload { host: "", name: "firmware", version: "1", packages: &[DJANGO] };
    let firmware = upload(admin, &firmware).await;
    fixture.report_running("prod", "edge", &[&proxy, &web]).await;
    let rules = json!([{"label": "team"}, {"team": "shop", "repository": "shop/*"},
        {"team": "platform", "namespace": "ed*"}, {"team": "unused", "repository": "shop/web"}]);
    let preview = post(admin, "/kedge/v1/team-rules/preview", &json!({"rules": rules})).await;
    assert_eq!(preview["rule_counts"], json!([1, 1, 1, 0]));
    assert_eq!((&preview["move_count"], &preview["unassigned_count"]), (&json!(3), &json!(1)));
    assert!(preview["warnings"][0].to_string().contains("Rule 4"), "{preview}");
    assert_eq!(column(&fixture.list("group=team").await, "/key"), ["none"]);

    fixture.set_rules(rules).await;
    for (team, id) in
        [("data-platform", &etl), ("shop", &web), ("platform", &proxy), ("none", &firmware)]
    {
        assert_eq!(assets(&fixture.list(&format!("team={team}")).await), [id.as_str()], "{team}");
    }
    assert_eq!(assets(&fixture.list("label=team%3DData*").await), [etl]);
    let page = fixture.list("group=team&sort=name").await;
    assert_eq!(column(&page, "/key"), ["data-platform", "none", "platform", "shop"]);
}

#[tokio::test]
async fn the_origin_is_known_only_with_the_base_image() {
    let fixture = Fixture::start().await;
    let web = with_python(debian_layers(), &[FLASK]).build();
    let web = fixture.add_image("shop/web", &web).await;
    let packages = |origin: &'static str| {
        let query = format!("asset={web}&group=upgrade&sort=name&origin={origin}");
        let fixture = &fixture;
        async move { column(&fixture.list(&query).await, "/package/name") }
    };
    let mut all = packages("unknown").await;
    fixture.add_image("base/debian", &debian_layers().build()).await;
    assert_eq!(packages("own").await, ["flask"]);
    all.retain(|name| name != "flask");
    assert!(!all.is_empty() && packages("unknown").await.is_empty());
    assert_eq!(packages("base").await, all);
}

#[tokio::test]
async fn upgrades_rank_by_risk_and_base_images_count_their_lists() {
    let fixture = Fixture::start().await;
    let on_base = |own: &[(&str, &str)]| python_image(&[&[DJANGO, REQUESTS], own].concat());
    let old = fixture.add_image("base/python", &on_base(&[])).await;
    fixture.add_image("shop/web", &on_base(&[FLASK])).await;
    fixture.add_image("data/etl", &on_base(&[("six", "1.0")])).await;
    let rules = ["shop", "data"].map(|it| json!({"team": it, "repository": format!("{it}/*")}));
    fixture.set_rules(json!(rules)).await;
    let page = fixture.list("group=upgrade").await;
    assert_eq!(column(&page, "/package/name"), ["flask", "django", "requests"]);
    let risks = [0, 1, 2].map(|index| page["rows"][index]["risk_removed"].as_f64().unwrap());
    assert!(risks[1] > 0.0 && risks[2] < 0.1, "requests has no fix: {risks:?}");
    let row = &page["base_images"][0];
    assert_eq!((&row["digest"], &row["teams"]), (&json!(old), &json!(["data", "shop"])));
    assert!(row["newer"].is_null(), "{row}");

    let new = fixture.add_image("base/python", &python_image(&[REQUESTS])).await;
    for (filter, counts) in [("", [4, 2, 2]), ("team=shop&", [2, 1, 1])] {
        let row = fixture.list(&format!("{filter}group=upgrade")).await["base_images"][0].clone();
        let query = format!("{filter}base={old}&origin=base&group=asset");
        let inherited = fixture.list(&query).await;
        let removed = fixture.list(&format!("{query}&absent_from={new}")).await;
        let listed =
            [&inherited["finding_count"], &inherited["row_count"], &removed["finding_count"]];
        let shown = [&row["finding_count"], &row["image_count"], &row["newer"]["removed_count"]];
        assert_eq!((json!(shown), json!(listed)), (json!(counts), json!(counts)), "{row}");
        assert_eq!(row["newer"]["digest"], new);
    }
    let unknown = format!("/kedge/v1/findings?absent_from=sha256:{}", "0".repeat(64));
    assert_eq!(fixture.node.admin.get(&unknown).await.status, 404);
}

#[tokio::test]
async fn the_base_filter_follows_images_that_are_built_on_each_other() {
    let fixture = Fixture::start().await;
    let base = fixture.add_image("base/debian", &python_image(&[DJANGO])).await;
    let child = fixture.add_image("base/python", &python_image(&[DJANGO, REQUESTS])).await;
    fixture.add_image("shop/web", &python_image(&[DJANGO, REQUESTS, FLASK])).await;

    let all = fixture.list(&format!("base={base}&group=asset")).await;
    assert_eq!(column(&all, "/asset/id").len(), 2);

    let inherited = fixture.list(&format!("base={base}&origin=base&group=asset")).await;
    assert_eq!(column(&inherited, "/asset/id"), [child]);
}

#[tokio::test]
async fn a_finding_is_fixed_when_it_leaves_the_repository() {
    let fixture = Fixture::start().await;
    let old = fixture.add_image("shop/web", &python_image(&[DJANGO, FLASK])).await;
    fixture.add_image("shop/cart", &python_image(&[FLASK])).await;
    assert_eq!(fixture.count("state=fixed").await, 0);
    fixture.add_image("shop/web", &python_image(&[DJANGO])).await;
    let page = fixture.list("state=fixed").await;
    assert_eq!((vulnerabilities(&page), assets(&page)), (vec!["CVE-2030-0200".into()], vec![old]));
    assert_eq!(page["rows"][0]["state"], "fixed");
}

#[tokio::test]
async fn targets_set_due_dates_for_open_findings() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    fixture.add_image("shop/web", &python_image(&[DJANGO, FLASK, REQUESTS])).await;
    let page = fixture.list("sort=due").await;
    assert_eq!(column(&page, "/package/name"), ["flask", "django", "requests"]);
    assert!(page["rows"][2]["due_at"].is_null(), "{page}");
    assert_eq!(fixture.count("overdue=true").await, 0);
    assert_eq!(
        (fixture.count("max_age_days=1").await, fixture.count("min_age_days=1").await),
        (3, 0)
    );

    let settings = json!({"target_days": {"low": 0}, "require_approval": false});
    put(admin, "/kedge/v1/triage-settings", &settings).await;
    let page = admin.until("/kedge/v1/findings?overdue=true", |it| it["finding_count"] == 1).await;
    assert_eq!(page["rows"][0]["due_at"], page["rows"][0]["first_seen"]);
    assert_eq!(page["rows"][0]["overdue_count"], 1);
    fixture.decide(&accept("overdue=true", "asset")).await;
    assert_eq!(fixture.count("overdue=true&state=all").await, 0);
}

#[tokio::test]
async fn teams_and_views_receive_each_new_finding_once() {
    let mut fixture = Fixture::start().await;
    let (shop, low) = (fixture.add_endpoint("shop chat").await, fixture.add_endpoint("low").await);
    let admin = fixture.node.admin.clone();
    fixture.set_rules(json!([{"team": "shop", "repository": "shop/*"}])).await;
    put(&admin, "/kedge/v1/teams/shop", &json!({"endpoints": ["shop chat"]})).await;
    put(&admin, "/kedge/v1/views/minor", &json!({"filter": "severity=low", "endpoints": [low]}))
        .await;
    fixture.add_image("data/etl", &python_image(&[FLASK])).await;
    fixture.add_image("shop/web", &python_image(&[DJANGO, REQUESTS])).await;
    let first = fixture.messages(&shop, 1).await.remove(0);
    assert!(
        first.contains("shop/web:1") && first.contains("CVE-2030-0100 in django 3.2.4, fixed in"),
        "{first}"
    );
    assert!(!first.contains("CVE-2030-0300") && !first.contains("data/etl"), "{first}");
    assert!(fixture.messages(&low, 1).await[0].contains("CVE-2030-0300"));
    assert_eq!(vulnerabilities(&fixture.list("view=minor").await), ["CVE-2030-0300"]);
    assert_eq!(fixture.count("view=minor&severity=critical").await, 1);

    // A later message proves that the first findings have been recorded. If the node stops before it
    // records the later finding, it may announce that again, so it goes to the other endpoint.
    fixture.add_image("data/cache", &python_image(&[REQUESTS])).await;
    fixture.messages(&low, 2).await;
    let query = "repository=shop/web&package=django";
    let first_seen = fixture.list(query).await["rows"][0]["first_seen"].clone();
    fixture.node.restart().await;
    fixture.add_image("shop/web", &python_image(&[FLASK, DJANGO, REQUESTS])).await;
    let rebuilt = fixture.messages(&shop, 2).await.remove(0);
    assert!(rebuilt.contains("CVE-2030-0200") && !rebuilt.contains("CVE-2030-0100"), "{rebuilt}");
    assert_eq!(fixture.list(query).await["rows"][0]["first_seen"], first_seen);
}

#[tokio::test]
async fn a_view_that_cannot_be_evaluated_reports_that_once() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let (broken, all) = (fixture.add_endpoint("broken").await, fixture.add_endpoint("all").await);
    let application = post(admin, "/v2/applications", &json!({"name": "store"})).await;
    let path = format!("/v2/applications/{}", text(&application["application_id"]));
    let version = post(admin, &format!("{path}/versions"), &json!({"version_name": "1"})).await;
    let view = json!({"filter": "application=store", "endpoints": [broken]});
    put(admin, "/kedge/v1/views/store", &view).await;
    put(admin, "/kedge/v1/views/all", &json!({"filter": "state=open", "endpoints": [all]})).await;
    delete(admin, &format!("{path}/versions/{}", text(&version["application_version_id"]))).await;
    for (number, name) in [(1, "shop/web"), (2, "shop/cart")] {
        fixture.add_image(name, &python_image(&[FLASK])).await;
        fixture.messages(&all, number).await;
    }
    let message = fixture.messages(&broken, 1).await.remove(0);
    assert!(message.contains("application version 'store' not found"), "{message}");
}

#[tokio::test]
async fn a_deleted_team_fails_its_views_and_reports() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let (broken, all) = (fixture.add_endpoint("broken").await, fixture.add_endpoint("all").await);
    fixture.set_rules(json!([{"label": "team"}])).await;
    put(admin, "/kedge/v1/teams/shop", &json!({})).await;
    put(admin, "/kedge/v1/views/own", &json!({"filter": "team=shop", "endpoints": [broken]})).await;
    put(admin, "/kedge/v1/views/all", &json!({"filter": "state=open", "endpoints": [all]})).await;
    let paths = [
        "/kedge/v1/findings?team=none,Shop&limit=0",
        "/kedge/v1/findings?view=own",
        "/kedge/v1/report-templates/saved-view/report?format=json&view=own",
        "/kedge/v1/report-templates/vulnerabilities/report?format=json&team=shop",
    ];
    for path in paths {
        get(admin, path).await;
    }
    delete(admin, "/kedge/v1/teams/shop").await;
    for path in paths {
        let response = admin.get(path).await;
        assert_eq!(response.status, 404, "{path}: {}", response.text);
        assert!(response.text.contains("team 'shop' not found"), "{path}: {}", response.text);
    }
    fixture.add_image("shop/web", &python_image(&[FLASK])).await;
    fixture.messages(&all, 1).await;
    let message = fixture.messages(&broken, 1).await.remove(0);
    assert!(message.contains("team 'shop' not found"), "{message}");
}

#[tokio::test]
async fn an_sbom_has_a_verdict_history_and_reports_a_change() {
    let fixture = Fixture::start().await;
    fixture.node.sync_without_nvd().await;
    let admin = &fixture.node.admin;
    let firmware = Upload { host: "", name: "firmware", version: "1", packages: &[DJANGO, FLASK] };
    let id = upload(admin, &firmware).await;
    let path = format!("/kedge/v1/sources/{id}/verdicts");
    let history = async |count: usize| {
        assert!(fixture.node.node().system().tasks().run_now("reconcile_verdicts"));
        let has_all = |page: &Value| page["verdicts"].as_array().unwrap().len() == count;
        admin.until(&path, has_all).await["verdicts"].clone()
    };
    let verdict = async || fixture.list("state=all").await["rows"][0]["asset"]["verdict"].clone();
    let first = history(1).await[0].clone();
    assert_eq!((&first["action"], verdict().await), (&json!("stop"), json!("stop")));
    assert!(first["blocked_by"].to_string().contains("django"), "{first}");
    // The SBOM has no paths, so the messages name the package.
    let check = get(admin, &format!("/v2/sources/{id}/check")).await["findings"].to_string();
    assert!(check.to_lowercase().contains("(python) - django ("), "{check}");
    let vulnerabilities = format!("/v2/sources/{id}/vuln/all");
    let open = get(admin, &vulnerabilities).await;
    assert_eq!(open.get("kedge_accepted_count"), None);

    fixture.decide(&accept("", "repository")).await;
    let verdicts = history(2).await;
    assert_eq!((&verdicts[0]["stop_count"], &verdicts[1]), (&json!(0), &first));
    assert_eq!(verdicts[0]["changed"], json!(["exceptions"]));
    assert_eq!(verdict().await, verdicts[0]["action"]);
    let events = "/v2/events?event_type=user.checks.source.policy_evaluation.update";
    let events = get(admin, events).await["results"].clone();
    assert_eq!(events.as_array().unwrap().len(), 1, "{events}");
    assert_eq!(events[0]["event"]["resource"]["id"], "firmware@1");
    let accepted = get(admin, &vulnerabilities).await["kedge_accepted_count"].clone();
    assert_eq!(accepted, open["vulnerabilities"].as_array().unwrap().len());

    upload(admin, &Upload { version: "2", ..firmware }).await;
    let older = fixture.list(&format!("asset={id}&state=all")).await["rows"][0]["asset"].clone();
    assert_eq!(older["verdict"], verdicts[0]["action"], "another version replaces nothing");
}

#[tokio::test]
async fn a_ticket_and_a_team_message_name_only_the_selected_findings() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    fixture.add_image("shop/web", &python_image(&[REQUESTS, ("requests", "2.4.0")])).await;
    fixture.add_image("data/etl", &python_image(&[REQUESTS])).await;
    let (tracker, chat) =
        (fixture.add_endpoint("tracker").await, fixture.add_endpoint("chat").await);
    fixture.set_rules(json!([{"team": "shop", "repository": "shop/*"}])).await;
    put(admin, "/kedge/v1/teams/shop", &json!({"endpoints": [chat]})).await;
    let selection = json!({"filter": "", "rows": ["CVE-2030-0300"]});
    let request = json!({"selection": selection, "action": "ticket", "endpoint": "tracker"});
    let id = fixture.decide(&request).await["id"].clone();
    let ticket = fixture.messages(&tracker, 1).await.remove(0);
    assert!(ticket.contains("data/etl") && !ticket.contains("PYSEC-2030-4"), "{ticket}");
    assert_eq!(fixture.list("vulnerability=CVE-2030-0300").await["rows"][0]["ticket"], id);

    assert!(!ticket.contains("pip install"), "the finding has no fix: {ticket}");
    let fixable = json!({"filter": "", "rows": ["PYSEC-2030-4"]});
    fixture.decide(&json!({"selection": fixable, "action": "ticket", "endpoint": "tracker"})).await;
    let tickets = fixture.messages(&tracker, 2).await.join(" ");
    assert!(tickets.contains("pip install 'requests==2.5.0'"), "{tickets}");

    let request = json!({"selection": selection, "note": "please upgrade"});
    let result = post(admin, "/kedge/v1/findings/notify", &request).await;
    assert!(result["warnings"].to_string().contains("without a team (1)"), "{result}");
    let message = fixture.messages(&chat, 1).await.remove(0);
    assert!(message.contains("please upgrade") && !message.contains("data/etl"), "{message}");
    assert!(message.contains(r#""findings":[{"#), "{message}");
}
