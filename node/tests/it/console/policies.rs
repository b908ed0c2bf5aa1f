//! The policy editor.

use super::findings::page;
use super::{MARKUP, assert_is_page, node_with_image, start_node};
use crate::imports::{sbom, send};
use kedge_policy::gates::GATES;
use kedge_testkit::node::{Client, TestResponse};
use reqwest::StatusCode;
use serde_json::{Value, json};

const RULE: &str = "/rule_sets/0/rules/0";

fn unescape(text: &str) -> String {
    let entities =
        [("&quot;", "\""), ("&#x27;", "'"), ("&#x2f;", "/"), ("&lt;", "<"), ("&gt;", ">")];
    let text = entities.iter().fold(text.to_owned(), |text, (from, to)| text.replace(from, to));
    text.replace("&amp;", "&")
}

fn attribute(tag: &str, name: &str) -> Option<String> {
    Some(unescape(tag.split_once(&format!(" {name}=\""))?.1.split('"').next()?))
}

/// A policy page whose form is submitted as a browser would submit it.
struct Editor {
    client: Client,
    path: String,
    page: TestResponse,
}

impl Editor {
    async fn open(client: &Client, id: &str) -> Self {
        let path = format!("/console/policies/{id}");
        let page = client.get(&path).await;
        assert_is_page(&path, &page);
        Self { client: client.clone(), path, page }
    }

    fn fields(&self) -> Vec<(String, String)> {
        let form = self.page.text.split_once("<form id=\"editor\"").unwrap().1;
        let (mut fields, mut select) = (Vec::new(), String::new());
        for element in form.split("</form>").next().unwrap().split('<') {
            let (tag, text) = element.split_once('>').unwrap_or_default();
            let [name, value, kind] =
                ["name", "value", "type"].map(|name| attribute(tag, name).unwrap_or_default());
            let is_choice = kind == "radio" || kind == "checkbox";
            match tag.split(' ').next().unwrap() {
                "select" => select = name,
                "option" if tag.ends_with(" selected") => fields.push((select.clone(), value)),
                "textarea" => fields.push((name, unescape(text).replace('\n', "\r\n"))),
                "input" if !is_choice || tag.ends_with(" checked") => {
                    fields.push((name, value.replace('\n', "")));
                }
                _ => {}
            }
        }
        fields
    }

    fn document(&self) -> Value {
        let fields = self.fields();
        serde_json::from_str(&fields.iter().find(|it| it.0 == "document").unwrap().1).unwrap()
    }

    /// Changes fields of the page and presses one of its buttons.
    async fn press(&mut self, action: &str, typed: &[(&str, &str)]) {
        let html = unescape(&self.page.text);
        assert!(html.contains(&format!("value=\"{action}\"")), "no button {action}: {html}");
        let own = self.fields();
        let mut fields: Vec<(&str, &str)> = own.iter().map(|it| (&*it.0, &*it.1)).collect();
        for (name, value) in typed {
            fields.iter_mut().find(|it| it.0 == *name).expect(name).1 = value;
        }
        fields.push(("action", action));
        self.page = self.client.submit(&self.path, &fields).await;
        if action != "save" && !action.starts_with("overwrite ") {
            assert_is_page(action, &self.page);
        }
    }

    /// Returns the value of the first button that starts with `verb`.
    fn button(&self, verb: &str) -> String {
        let mut actions = self.page.text.split('<').filter_map(|tag| attribute(tag, "value"));
        actions.find(|action| action.starts_with(verb)).expect(verb)
    }

    fn assert_shows(&self, expected: &str) {
        let parts = self.page.text.split('<').filter_map(|part| part.split_once('>'));
        let text = unescape(&parts.map(|part| part.1).collect::<String>());
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(text.contains(expected), "no '{expected}' in {text}");
    }
}

async fn create(client: &Client, name: &str, id: &str) -> Editor {
    let fields = [("action", "add"), ("ready", "empty"), ("name", name)];
    let added = client.submit("/console/policies", &fields).await;
    assert_eq!(added.headers["location"], format!("/console/policies/{id}"));
    Editor::open(client, id).await
}

async fn stored(client: &Client, id: &str) -> Value {
    client.get(&format!("/v2/policies/{id}?detail=true")).await.json()["policy"].take()
}

#[tokio::test]
async fn a_policy_is_written_without_json() {
    let node = start_node().await;
    let mut editor = create(&node.admin, "Shop: production", "shop-production").await;
    editor.press("add /rule_sets/0/rules", &[]).await;
    assert!(editor.fields().len() < 15, "{:?}", editor.fields());
    editor.press(&format!("add-condition {RULE} fix_available"), &[]).await;
    editor.press(&format!("add-condition {RULE} epss_score"), &[]).await;
    let score = format!("{RULE}/params/#epss_score");
    editor.press("save", &[(&score, "often")]).await;
    assert_eq!(editor.page.status, StatusCode::BAD_REQUEST);
    let mut tags = editor.page.text.split('<').filter(|tag| tag.contains("aria-invalid=\"true\""));
    assert_eq!(attribute(tags.next().unwrap(), "name"), Some(score));
    editor.press(&format!("remove-condition {RULE} epss_score"), &[]).await;
    editor.press("done", &[(&format!("{RULE}/warn_until"), "2999-01-20")]).await;
    editor.assert_shows(
        "until Jan 20, 2999, then block if a finding is high or above and has a fix.",
    );

    editor.press("view allowlists", &[]).await;
    editor.press("add /allowlists", &[]).await;
    editor.press("add /allowlists/0/items", &[("/allowlists/0/name", MARKUP)]).await;
    editor.press("view scope", &[("/allowlists/0/items/0/trigger_id", "CVE-2024-1+*")]).await;
    editor.press("copy /mappings/0", &[]).await;
    editor.press("done", &[("/mappings/0/repository", "shop/*")]).await;
    editor.press("down /mappings/0", &[]).await;
    editor.assert_shows("'All images (copy)' never matches");
    editor.press("up /mappings/1", &[]).await;
    assert!(!editor.page.text.contains("never matches"));
    editor.press("save", &[]).await;
    assert_eq!(editor.page.status, StatusCode::SEE_OTHER, "{}", editor.page.text);

    let mut policy = stored(&node.admin, "shop-production").await;
    let rule = policy.pointer(RULE).unwrap();
    assert_eq!(rule["warn_until"], "2999-01-20T00:00:00Z");
    assert_eq!(rule["params"].as_array().unwrap().len(), 4, "{rule}");
    assert_eq!(policy["mappings"][0]["repository"], "shop/*");
    assert_eq!(policy["allowlists"][0]["items"][0]["trigger_id"], "CVE-2024-1+*");
    let copy = [("action", "add"), ("ready", "copy:shop-production")];
    node.admin.submit("/console/policies", &copy).await;
    policy["id"] = json!("shop-production-copy");
    policy["name"] = json!("Shop: production (copy)");
    assert_eq!(stored(&node.admin, "shop-production-copy").await, policy);

    let mut editor = Editor::open(&node.admin, "shop-production").await;
    editor.press("edit /rule_sets/0", &[]).await;
    editor.press("delete /rule_sets/0", &[]).await;
    assert_eq!(editor.document()["mappings"][1]["rule_set_ids"], json!([]));
}

#[tokio::test]
async fn every_trigger_and_parameter_has_a_sentence_and_a_field() {
    let node = start_node().await;
    let mut editor = create(&node.admin, "all", "all").await;
    let mut document = editor.document();
    for (gate, trigger) in GATES.iter().flat_map(|it| it.triggers.iter().map(move |t| (it, t))) {
        let params = trigger.params.iter();
        let params: Value =
            params.map(|it| json!({"name": it.name, "value": it.example})).collect();
        document["rule_sets"][0]["rules"] = json!([{"id": "r", "gate": gate.name,
            "trigger": trigger.name, "action": "WARN", "params": params}]);
        let text = document.to_string();
        editor.page = node.admin.submit(&editor.path, &[("document", &text), ("open", RULE)]).await;
        assert_is_page(trigger.name, &editor.page);
        let sentence = editor.page.text.split_once("class=\"sentence\"").unwrap().1;
        let sentence = sentence.split("</p>").next().unwrap();
        assert!(!sentence.contains("unknown check") && !sentence.contains('…'), "{sentence}");
        let fields = editor.fields();
        for param in trigger.params {
            assert!(
                !sentence.contains(&format!(" {} is {}", param.name, param.example)),
                "{sentence}"
            );
            let field = (format!("{RULE}/params/#{}", param.name), param.example.to_owned());
            assert!(fields.contains(&field), "{field:?} is not in {fields:?}");
        }
    }
}

#[tokio::test]
async fn forms_keep_everything_that_the_user_did_not_change() {
    let node = start_node().await;
    let param = |name: &str, value: &str| json!({"name": name, "value": value});
    let set =
        |id: &str, rules: Value| json!({"id": id, "name": MARKUP, "version": "2", "rules": rules});
    let rules = json!([
        {"id": "a", "gate": "Vulnerabilities", "trigger": "package", "action": "STOP",
            "warn_until": "2999-01-20T15:30:00+02:00", "recommendation": " one\ntwo ", "description": "",
            "params": [param("Severity", "HIGH"), param("package_type", "all"), param("epss_score", "")]},
        {"id": "b", "gate": "dockerfile", "trigger": "effective_user", "action": "GO",
            "params": [param("users", "root,\nadmin"), param("type", "blacklist")]},
    ]);
    let document = json!({
        "id": "p", "name": MARKUP, "version": "2", "last_updated": 1.5,
        "rule_sets": [set("one", rules), set("two", json!([]))],
        "allowlists": [{"id": "l", "name": "l", "version": "2", "items": [{"id": "i",
            "gate": "anchoresec", "trigger_id": "CVE-1+*", "expires_on": "tomorrow at noon"}]}],
        "mappings": [{"id": "m", "name": "m", "registry": "*", "repository": "*",
            "image": {"type": "tag", "value": "*"}, "rule_set_ids": ["two", "one"], "allowlist_ids": []}],
        "sbom_mappings": [{"rule_set_ids": ["gone"], "vendor": {"unknown": [1.5, null]}}, 7],
    });
    let added = node.admin.post("/v2/policies", &document).await;
    assert_eq!(added.status, StatusCode::OK, "{}", added.text);
    let before = stored(&node.admin, "p").await;
    let mut editor = Editor::open(&node.admin, "p").await;
    let actions = "edit /name,edit /rule_sets/0,edit /rule_sets/0/rules/0,edit /rule_sets/0/rules/1,\
        view scope,edit /mappings/0,edit /sbom_mappings/0,view allowlists,edit /allowlists/0,\
        edit /allowlists/0/items/0,view json,view rules,view json";
    for action in actions.split(',') {
        editor.press(action, &[]).await;
        assert_eq!(editor.document(), before, "{action}");
    }
    // The API rejects other unknown fields. The editor reports them, and keeps the text.
    let unknown = "{\"id\": \"p\",\n\"owner\": \"web\", \"rule_sets\": []}";
    for text in [unknown, "{\n,"] {
        editor.press("view rules", &[("document", text)]).await;
        editor.assert_shows("Line 2");
        assert!(editor.fields().contains(&("document".to_owned(), text.replace('\n', "\r\n"))));
    }
    editor.press("save", &[("document", &before.to_string())]).await;
    assert_eq!(editor.page.status, StatusCode::SEE_OTHER, "{}", editor.page.text);
    assert_eq!(stored(&node.admin, "p").await, before);
}

#[tokio::test]
async fn the_preview_marks_running_images_and_offers_a_warning_period() {
    let (node, _registry, digest) = node_with_image().await;
    let id = |number: u8| format!("00000000-0000-4000-8000-{number:012}");
    let report = json!({
        "cluster_name": "prod-eu", "timestamp": "2026-01-01T10:00:00Z",
        "namespaces": [{"uid": id(1), "name": "shop"}], "nodes": [{"uid": id(2), "name": "n"}],
        "pods": [{"uid": id(3), "name": "app", "namespace_uid": id(1), "node_uid": id(2)}],
        "containers": [{"id": "containerd://1", "name": "app", "pod_uid": id(3),
            "image_tag": "registry.example.com/app:1", "image_digest": digest}],
    });
    assert!(node.admin.post("/v2/kubernetes-inventory", &report).await.status.is_success());
    let mut editor = create(&node.admin, "p", "p").await;
    node.admin.submit(&editor.path, &[("action", "activate")]).await;
    editor.press("add /rule_sets/0/rules", &[]).await;
    editor.press(&format!("check {RULE} always/always"), &[]).await;
    editor.press("preview", &[]).await;
    for text in ["1 newly blocked", "1 of them running", "Running: 1 container in prod-eu"] {
        editor.assert_shows(text);
    }
    editor.press(&editor.button("postpone "), &[]).await;
    editor.press("preview", &[]).await;
    editor.assert_shows("0 newly blocked");
    editor.assert_shows("1 newly with a warning");
}

#[tokio::test]
async fn a_policy_from_a_template_also_evaluates_uploaded_sboms() {
    let (node, _registry) = super::findings::node_with_assets().await;
    for pack in kedge_policy::packs::PACKS {
        let fields = [("action", "add"), ("ready", pack.id), ("name", pack.id)];
        node.admin.submit("/console/policies", &fields).await;
        let editor = Editor::open(&node.admin, pack.id).await;
        editor.assert_shows(&format!("Created from the template “{}”", pack.name));
        editor.assert_shows("Applies to sources and uploaded SBOMs");
        assert!(!editor.page.text.contains("has no mapping for"), "{}", pack.id);
        let request = json!({"policy_id": pack.id});
        let preview = node.admin.post("/kedge/v1/policies/preview", &request).await.json();
        assert_eq!(preview["warnings"], json!([]), "{}", pack.id);
        assert_eq!(preview["sources"]["looked_at"], 1, "{preview}");
        assert!(!preview.to_string().contains("no mapping matches"), "{preview}");
    }
    let editor = Editor::open(&node.admin, "known-exploited").await;
    assert!(editor.page.text.contains("value=\"activate\" data-confirm="));
    node.admin.submit(&editor.path, &[("action", "activate")]).await;
    let sources = node.admin.get("/v2/sources").await.json();
    let id = sources["items"][0]["uuid"].as_str().unwrap();
    let check = node.admin.get(&format!("/v2/sources/{id}/check")).await;
    assert!(check.text.contains("kev_list"), "{}", check.text);
}

#[tokio::test]
async fn the_preview_names_assets_that_no_rule_evaluates() {
    let (node, _registry) = super::findings::node_with_assets().await;
    let mut editor = create(&node.admin, "p", "p").await;
    editor.assert_shows("has no mapping for sources and uploaded SBOMs");
    editor.press("add /rule_sets/0/rules", &[]).await;
    editor.press("preview", &[]).await;
    for text in ["1 incomplete", "supplier-app", "no mapping matches", "Incomplete was Blocked"] {
        editor.assert_shows(text);
    }
    assert!(!editor.page.text.contains("newly passed"), "{}", editor.page.text);
    editor.press("save", &[]).await;
    node.admin.submit(&editor.path, &[("action", "activate")]).await;

    // Either kind of mapping evaluates an uploaded SBOM, and starts with the rules for images.
    for list in ["source_mappings", "sbom_mappings"] {
        let mut editor = Editor::open(&node.admin, "p").await;
        editor.press("view scope", &[]).await;
        editor.press(&format!("add /{list}"), &[]).await;
        editor.press("preview", &[]).await;
        editor.assert_shows("Blocked was Incomplete");
    }

    let mut editor = Editor::open(&node.admin, "p").await;
    editor.press("view scope", &[]).await;
    editor.press("edit /mappings/0", &[]).await;
    editor.press("preview", &[("/mappings/0/repository", "other/*")]).await;
    for text in ["no longer blocked", "2 incomplete", "0 unchanged", "Incomplete was Blocked"] {
        editor.assert_shows(text);
    }
    let request = json!({"policy": editor.document(), "limit": 1});
    let preview = node.admin.post("/kedge/v1/policies/preview", &request).await.json();
    assert_eq!(preview["changes"][0]["gap"], "no mapping matches, so no rules are evaluated");
}

#[tokio::test]
async fn a_reader_sees_sentences_and_no_buttons() {
    let node = start_node().await;
    let password = "x7#Kq9!vTz2m";
    let user = json!({"username": "bob", "password": password, "role": "read-only"});
    node.admin.post("/kedge/v1/accounts/admin/users", &user).await;
    let reader = node.client("bob", password);
    let list = reader.get("/console/policies").await;
    assert_is_page("policies", &list);
    assert!(!list.text.contains("value=\"add\""), "{}", list.text);
    for (client, can_add) in [(&reader, false), (&node.admin, true)] {
        let corrections = client.get("/console/corrections").await;
        assert_is_page("corrections", &corrections);
        assert_eq!(corrections.text.contains("Add correction"), can_add);
    }
    let policies = reader.get("/v2/policies").await.json();
    let editor = Editor::open(&reader, policies[0]["policy_id"].as_str().unwrap()).await;
    editor.assert_shows("if a finding is");
    for button in ["save", "edit ", "add ", "delete"] {
        assert!(!editor.page.text.contains(&format!("value=\"{button}")), "{button}");
    }
}

async fn rename(client: &Client, name: &str) -> Editor {
    let mut editor = Editor::open(client, "p").await;
    editor.press("edit /name", &[]).await;
    editor.press("done", &[("/name", name)]).await;
    editor
}

#[tokio::test]
async fn a_concurrent_change_is_overwritten_only_on_request() {
    let node = start_node().await;
    let mut other = create(&node.admin, "p", "p").await;
    let mut editor = rename(&node.admin, "mine").await;
    other.press("add /rule_sets/0/rules", &[]).await;
    other.press("save", &[]).await;
    let (draft, saved) = (editor.document(), stored(&node.admin, "p").await);
    for view in ["view json", "view rules"] {
        editor.press(view, &[]).await;
        editor.press("save", &[]).await;
        assert_eq!(editor.page.status, StatusCode::CONFLICT);
        for text in
            ["was not saved", "Version 2 was saved by admin", "stop vulnerabilities/package"]
        {
            editor.assert_shows(text);
        }
        assert_eq!(editor.document(), draft);
        assert_eq!(stored(&node.admin, "p").await, saved);
    }

    // The button overwrites only the version that its page showed.
    rename(&node.admin, "later").await.press("save", &[]).await;
    editor.press(&editor.button("overwrite "), &[]).await;
    assert_eq!(editor.page.status, StatusCode::CONFLICT);
    editor.assert_shows("Version 3 was saved");
    editor.press(&editor.button("overwrite "), &[]).await;
    assert_eq!(editor.page.status, StatusCode::SEE_OTHER, "{}", editor.page.text);
    assert_eq!(stored(&node.admin, "p").await, draft);
}

#[tokio::test]
async fn conflicts_depend_on_the_document() {
    let node = start_node().await;
    create(&node.admin, "p", "p").await;
    let mut editor = rename(&node.admin, "mine").await;
    node.admin.submit(&editor.path, &[("action", "delete")]).await;
    create(&node.admin, "P", "p").await;
    editor.press("save", &[]).await;
    assert_eq!(editor.page.status, StatusCode::CONFLICT);
    editor.assert_shows("The changes cannot be listed");

    // Neither an activation nor an identical change is a conflict.
    let editors = [rename(&node.admin, "same").await, rename(&node.admin, "same").await];
    node.admin.submit(&editor.path, &[("action", "activate")]).await;
    for mut editor in editors {
        editor.press("save", &[]).await;
        assert_eq!(editor.page.status, StatusCode::SEE_OTHER, "{}", editor.page.text);
    }

    let (mut first, mut second) = (rename(&node.admin, "a").await, rename(&node.admin, "b").await);
    tokio::join!(first.press("save", &[]), second.press("save", &[]));
    let mut statuses = [first.page.status, second.page.status];
    statuses.sort();
    assert_eq!(statuses, [StatusCode::SEE_OTHER, StatusCode::CONFLICT]);
}

#[tokio::test]
async fn a_new_mapping_starts_like_the_catch_all_mapping() {
    let node = start_node().await;
    let mut editor = create(&node.admin, "p", "p").await;
    for action in ["add /rule_sets", "view allowlists", "add /allowlists"] {
        editor.press(action, &[]).await;
    }
    let mut document = editor.document();
    document["mappings"][0]["allowlist_ids"] = json!(["allowlist-1"]);
    for (repository, sets, expected) in [
        ("*", json!(["rule-set-1"]), json!([["rule-set-1"], ["allowlist-1"]])),
        ("*", json!([]), json!([["rules"], ["allowlist-1"]])),
        ("shop/*", json!(["rule-set-1"]), json!([["rules"], []])),
    ] {
        document["mappings"][0]["repository"] = repository.into();
        document["mappings"][0]["rule_set_ids"] = sets;
        editor.press("view json", &[]).await;
        editor.press("view scope", &[("document", &document.to_string())]).await;
        editor.press("add /mappings", &[]).await;
        let added = &editor.document()["mappings"][0];
        assert_eq!(json!([added["rule_set_ids"], added["allowlist_ids"]]), expected);
    }
}

#[tokio::test]
async fn a_passed_license_rule_reports_the_packages_without_license_data() {
    let (node, _registry, digest) = node_with_image().await;
    let mut document = sbom("widget");
    document["components"][1]["licenses"] = json!([{"license": {"id": "MIT"}}]);
    let about = json!({"host": "", "repository_name": "gateway", "revision": "2", "contents": {"sbom": ""}});
    let parts = [("request", &about), ("sbom", &document)];
    let added = send(&node.admin, "/kedge/v1/imports/sources", &parts).await.ok();
    let id = added["uuid"].as_str().unwrap();

    let params = json!([{"name": "licenses", "value": "AGPL-3.0-only"}]);
    let rule = json!({"id": "r", "gate": "licenses", "trigger": "denylist_exact_match", "action": "STOP", "params": params});
    let policy = json!({
        "id": "p", "name": "p", "version": "2",
        "rule_sets": [
            {"id": "i", "name": "i", "version": "2", "artifact_type": "image", "rules": [rule]},
            {"id": "s", "name": "s", "version": "2", "artifact_type": "source", "rules": [rule]},
        ],
        "mappings": [{
            "id": "m", "name": "m", "registry": "*", "repository": "*",
            "image": {"type": "tag", "value": "*"}, "rule_set_ids": ["i"], "allowlist_ids": [],
        }],
        "source_mappings": [{
            "id": "n", "name": "n", "host": "*", "repository": "*",
            "rule_set_ids": ["s"], "allowlist_ids": [],
        }],
    });
    let mut record = node.admin.post("/v2/policies", &policy).await.ok();
    record["active"] = json!(true);
    node.admin.put("/v2/policies/p", &record).await.ok();

    for path in
        [format!("sources/{id}"), format!("images/{digest}"), format!("images/{digest}/policy")]
    {
        let text = page(&node, &format!("/console/{path}")).await;
        assert!(text.contains("License data is missing for "), "{path}: {text}");
    }
}
