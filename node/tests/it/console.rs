//! The console, as used by a browser.

mod findings;
mod first_steps;
mod fix_plan;
mod packages;
mod permissions;
mod policies;
mod settings;
mod signatures;
mod sources;
mod teams;
mod triage;

use kedge_testkit::image::{ImageBuilder, debian_layers};
use kedge_testkit::node::{Client, TestNode, TestResponse};
use kedge_testkit::registry::FakeRegistry;
use reqwest::StatusCode;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// An XSS payload, placed in names that an image controls.
const MARKUP: &str = "<img src=x onerror=alert(1)>";

/// Maximum number of query variants visited per page.
const QUERIES_MAX: usize = 4;

fn hostile() -> ImageBuilder {
    let metadata = format!("Metadata-Version: 2.1\nName: x\nVersion: 1\nLicense: {MARKUP}\n");
    debian_layers()
        .layer(&[("usr/lib/python3/site-packages/x-1.dist-info/METADATA", metadata.as_bytes())])
        .label("org.opencontainers.image.title", MARKUP)
        .step(MARKUP)
}

/// Starts a node with two accounts, so that the administrator's pages have the account menu.
async fn start_node() -> TestNode {
    let node = TestNode::start().await;
    node.admin.post("/v2/accounts", &json!({"name": "second"})).await.ok();
    node
}

async fn node_with_image() -> (TestNode, FakeRegistry, String) {
    let node = start_node().await;
    let registry = FakeRegistry::open().await;
    let host = json!({"registry": registry.host(), "registry_user": MARKUP, "registry_pass": "p"});
    node.admin.post("/v2/registries?validate=false", &host).await;
    node.sync_feeds().await;
    let image = node.analyze(&registry.push("team/app", "1", &hostile().build())).await;
    let digest = image["image_digest"].as_str().unwrap().to_owned();
    (node, registry, digest)
}

/// Returns a page's links to other console pages.
fn links(page: &str) -> impl Iterator<Item = String> {
    let links = page.split("href=\"").skip(1).filter_map(|rest| rest.split('"').next());
    let links = links.map(|link| link.replace("&#x2f;", "/").replace("&amp;", "&"));
    let is_page = |link: &String| {
        let others = ["/console/assets/", "/console/download/", "/console/export/"];
        link.starts_with("/console/") && !others.iter().any(|other| link.starts_with(other))
    };
    links.filter(is_page)
}

fn assert_is_page(path: &str, answer: &TestResponse) {
    assert_eq!(answer.status, StatusCode::OK, "{path}: {}", answer.text);
    assert!(answer.text.ends_with("</html>"), "{path}: {}", answer.text);
    assert!(!answer.text.contains(MARKUP), "{path} has markup of others");
    assert!(!answer.text.contains(" style="), "{path} has a style that browsers refuse");
    let policy = answer.headers["content-security-policy"].to_str().unwrap();
    assert!(policy.starts_with("default-src 'none'"), "{path}: {policy}");
}

/// Follows every link from the dashboard, visiting only some query variants of each page.
async fn crawl(client: &Client) -> BTreeSet<String> {
    let mut waiting = vec!["/console/".to_owned()];
    let (mut seen, mut queries) = (BTreeSet::new(), BTreeMap::new());
    while let Some(path) = waiting.pop() {
        let queried = path.split('?').next().unwrap().to_owned();
        if seen.contains(&path) || *queries.entry(queried).or_insert(0) == QUERIES_MAX {
            continue;
        }
        *queries.get_mut(path.split('?').next().unwrap()).unwrap() += 1;
        let answer = client.get(&path).await;
        assert_is_page(&path, &answer);
        waiting.extend(links(&answer.text));
        seen.insert(path);
    }
    seen
}

#[tokio::test]
async fn every_link_leads_to_a_page_and_text_stays_text() {
    let (node, registry, digest) = node_with_image().await;
    let scratch = ImageBuilder::new().layer(&[("app", b"x")]).build();
    node.analyze(&registry.push("team/scratch", "1", &scratch)).await;
    let seen = crawl(&node.admin).await;
    let tabs = "vulnerabilities policy annotations stig packages relationships layers files raw \
                workloads history changes";
    for path in tabs.split(' ') {
        let path = format!("/console/images/{digest}/{path}");
        assert!(seen.contains(&path), "{path} is not linked: {seen:#?}");
    }
    for part in ["/packages/", "/raw?document=manifest", "/api?operation=", "/teams", "/decisions"]
    {
        assert!(seen.iter().any(|path| path.contains(part)), "{part} is not linked: {seen:#?}");
    }
    let history = node.admin.get(&format!("/console/images/{digest}/history")).await.text;
    for text in ["image analysis completed", "Decided by", "team&#x2f;app:1"] {
        assert!(history.replace('/', "&#x2f;").contains(text), "{text}: {history}");
    }
    let raw = format!("/console/images/{digest}/raw?document=docker_history");
    let raw = node.admin.get(&raw).await.text;
    assert!(raw.contains("&lt;img src=x onerror=alert(1)&gt;"), "{raw}");
    let packages = node.admin.get(&format!("/console/images/{digest}/packages")).await.text;
    assert!(packages.contains("&lt;img src=x onerror=alert(1)&gt;"), "{packages}");
    let sbom = format!("/console/download/v2/images/{digest}/sboms/spdx-json");
    assert_eq!(node.admin.get(&sbom).await.json()["spdxVersion"], "SPDX-2.3");
    let findings = node.admin.get(&format!("/console/images/{digest}/vulnerabilities")).await.text;
    assert!(findings.contains("CVE-2030-0001"), "{findings}");
}

#[tokio::test]
async fn a_package_page_shows_its_dependents() {
    let node = start_node().await;
    let registry = FakeRegistry::open().await;
    let host = json!({"registry": registry.host(), "registry_user": "u", "registry_pass": "p"});
    node.admin.post("/v2/registries?validate=false", &host).await;
    node.sync_feeds().await;
    let stanza = |(name, needs): (&str, &str)| {
        let state = "Status: install ok installed\nArchitecture: amd64\nVersion: 1";
        format!("Package: {name}\n{state}\nDepends: {needs}\n\n")
    };
    let needs = [("shop", "libweb"), ("libweb", "libzip"), ("libzip", "libweb")];
    let status = needs.map(stanza).concat();
    let image = debian_layers().layer(&[("var/lib/dpkg/status", status.as_bytes())]).build();
    let image = node.analyze(&registry.push("team/shop", "1", &image)).await;
    let packages = format!("/console/images/{}/packages", image["image_digest"].as_str().unwrap());

    let top = node.admin.get(&format!("{packages}?only=top")).await.text;
    assert!(top.contains(">shop<") && !top.contains(">libweb<"), "{top}");
    let found = node.admin.get(&format!("{packages}?q=libzip")).await.text;
    let why = links(&found).find(|link| link.starts_with(&format!("{packages}/"))).unwrap();
    let page = node.admin.get(&why).await;
    assert_is_page(&why, &page);
    let (up, down) = page.text.split_once(">Dependencies<").unwrap();
    assert!(up.find(">libweb<").unwrap() < up.find(">shop<").unwrap(), "{up}");
    assert!(down.contains(">libweb<") && !down.contains(">shop<"), "{down}");
    assert_eq!(node.admin.get(&format!("{packages}/none")).await.status, StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn the_api_browser_tries_an_operation() {
    let node = start_node().await;
    let create = "/console/api?operation=create_account";
    let fields = [("action", "try"), ("body", r#"{"name": "team"}"#)];
    let foreign = node.admin.sending("origin", "http://elsewhere.example");
    assert_eq!(foreign.submit(create, &fields).await.status, StatusCode::FORBIDDEN);
    assert_is_page(create, &node.admin.get(&format!("{create}&action=try")).await);
    assert_eq!(node.admin.get("/v2/accounts/team").await.status, StatusCode::NOT_FOUND);
    let made = node.admin.submit(create, &fields).await;
    assert_is_page(create, &made);
    assert!(made.text.contains(">200 OK<"), "{}", made.text);
    assert_eq!(node.admin.get("/v2/accounts/team").await.status, StatusCode::OK);

    let one = "/console/api?operation=get_image";
    let refused = node.admin.submit(one, &[("action", "try"), ("path.image_digest", MARKUP)]).await;
    assert_is_page(one, &refused);
    assert!(refused.text.contains("class=\"tag critical\">40"), "{}", refused.text);
    // The first operation lacks a path parameter, and the second returns an endless stream.
    for page in [one, "/console/api?operation=stream_events"] {
        let refused = node.admin.submit(page, &[("action", "try")]).await;
        assert_eq!(refused.status, StatusCode::BAD_REQUEST, "{page}: {}", refused.text);
    }
}

#[tokio::test]
async fn forms_do_what_the_api_does() {
    let node = start_node().await;
    let registry = FakeRegistry::open().await;
    let reference = registry.push("team/app", "2", &debian_layers().build());
    let host = registry.host();
    let fields = [
        ("action", "add"),
        ("registry", host.as_str()),
        ("type", "docker_v2"),
        ("self_signed", "on"),
        ("validate", "on"),
    ];
    let added = node.admin.submit("/console/registries", &fields).await;
    assert_eq!(added.headers["location"], "/console/registries?done=added", "{}", added.text);
    let fields = [("action", "add"), ("reference", reference.as_str())];
    let added = node.admin.submit("/console/images", &fields).await;
    let page = added.headers["location"].to_str().unwrap();
    assert!(page.starts_with("/console/images/sha256:"), "{page}");
    node.wait_analyzed(page.trim_start_matches("/console/images/")).await;

    let fields = [("action", "add"), ("reference", "no image <b>")];
    let refused = node.admin.submit("/console/images", &fields).await;
    assert_eq!(refused.status, StatusCode::BAD_REQUEST);
    assert!(refused.text.contains("role=\"alert\""), "{}", refused.text);
    assert!(refused.text.contains("value=\"no image &lt;b&gt;\""), "what was typed is kept");
    let foreign = node.admin.sending("origin", "http://elsewhere.example");
    let refused = foreign.submit("/console/images", &fields).await;
    assert_eq!(refused.status, StatusCode::FORBIDDEN);
}

#[tokio::test]
async fn a_new_user_is_read_only_unless_another_role_is_chosen() {
    let node = start_node().await;
    let page = node.admin.get("/console/access").await.text;
    assert!(page.contains("<option value=\"read-only\" selected>"), "{page}");
    for (name, role, tag, status) in [
        ("dan", "full-control", "full-control in admin", StatusCode::FORBIDDEN),
        ("eve", "administrator", ">Administrator<", StatusCode::OK),
    ] {
        let user = [("username", name), ("password", "x7#Kq9!vTz2m"), ("role", role)];
        let fields = [[("action", "add-user"), ("account", "admin")].as_slice(), &user].concat();
        node.admin.submit("/console/access", &fields).await;
        let page = node.admin.get("/console/access").await.text;
        let row = page.split("<tr>").find(|row| row.contains(&format!("<strong>{name}<")));
        assert!(row.unwrap().contains(tag), "{page}");
        assert_eq!(node.client(name, "x7#Kq9!vTz2m").get("/v2/accounts").await.status, status);
    }
    node.admin.post("/v2/accounts", &json!({"name": "team"})).await;
    let owner = json!({"username": "owner", "password": "owner's password"});
    node.admin.post("/v2/accounts/team/users", &owner).await;
    let owner = node.client("owner", "owner's password");
    let page = owner.get("/console/access").await.text;
    assert!(page.contains("<option value=\"read-only\" selected>"), "{page}");

    let add = async |password: &str| {
        let user = [("username", "carol"), ("password", password), ("role", "policy-editor")];
        let fields = [[("action", "add-user"), ("account", "team")].as_slice(), &user].concat();
        owner.submit("/console/access", &fields).await
    };
    let weak = add("123456").await;
    assert_eq!(weak.status, StatusCode::BAD_REQUEST);
    assert!(weak.text.contains("<option value=\"policy-editor\" selected>"), "{}", weak.text);
    let added = add("x7#Kq9!vTz2m").await;
    assert_eq!(added.headers["location"], "/console/access?done=saved", "{}", added.text);
    let roles = &owner.get("/v2/accounts/team/users/carol").await.json()["unified_roles"];
    assert_eq!((&roles[0]["role_name"], roles.get(1)), (&json!("policy-editor"), None));
}

#[tokio::test]
async fn the_own_password_cannot_be_changed_to_a_weak_one() {
    let node = start_node().await;
    let change = async |password: &str| {
        let fields = [("action", "own-password"), ("password", password)];
        node.admin.submit("/console/sign-in", &fields).await
    };
    let weak = change("password1234").await;
    assert_eq!(weak.status, StatusCode::BAD_REQUEST);
    assert!(weak.text.contains("too easy to guess"), "{}", weak.text);
    assert!(change("x7#Kq9!vTz2m").await.status.is_redirection());
    assert_eq!(node.client("admin", "x7#Kq9!vTz2m").get("/v2/user").await.status, StatusCode::OK);
}

#[tokio::test]
async fn a_browser_signs_in_and_out() {
    let node = start_node().await;
    let browser = node.admin.anonymous().sending("accept", "text/html");
    let page = browser.get("/").await;
    assert!(page.text.contains("Sign in to kedge"), "{}", page.text);
    let sign_in = async |password: &str| {
        let fields = [("username", "admin"), ("password", password), ("next", "/console/feeds")];
        browser.submit("/console/sign-in", &fields).await
    };
    let wrong = sign_in("wrong-password").await;
    assert_eq!(wrong.status, StatusCode::UNAUTHORIZED);
    assert!(
        wrong.text.contains("Incorrect username or password")
            && !wrong.headers.contains_key("set-cookie")
    );
    let right = sign_in(kedge_testkit::node::PASSWORD).await;
    assert_eq!(right.headers["location"], "/console/feeds", "{}", right.text);
    let cookies = right.headers.get_all("set-cookie").iter().map(|it| it.to_str().unwrap());
    let cookie = cookies.into_iter().find(|it| it.starts_with("kedge-session=")).unwrap();
    assert!(cookie.contains("HttpOnly") && cookie.contains("SameSite"), "{cookie}");

    let known = node.admin.anonymous().sending("cookie", cookie.split(';').next().unwrap());
    assert_is_page("/console/feeds", &known.get("/console/feeds").await);
    let fields = [("action", "add-account"), ("account", "team")];
    let added = known.submit("/console/access", &fields).await;
    assert_eq!(added.headers["location"], "/console/access?done=saved", "{}", added.text);
    known.submit("/console/sign-in", &[("action", "sign-out")]).await;
    assert!(known.get("/console/feeds").await.text.contains("Sign in to kedge"));
}

#[tokio::test]
async fn programs_still_get_the_version_of_the_api() {
    let node = start_node().await;
    assert_eq!(node.admin.anonymous().get("/").await.text, "\"v2\"");
}

#[tokio::test]
async fn search_results_are_independent_of_the_account_menu() {
    let node = start_node().await;

    let page = findings::page(&node, "/console/search?q=admin").await;
    assert!(page.contains("Switch to second"), "{page}");
    assert!(page.contains(">admin</a>"), "{page}");

    let page = findings::page(&node, "/console/search?q=absent").await;
    assert!(!page.contains(">admin</a>"), "{page}");
}
