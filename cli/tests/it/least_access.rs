//! Commands grant only what they name, keep no secrets, and leave audit records. These tests run
//! `kedgectl` against a real node.

use crate::run::{Home, Run};
use kedge_testkit::image::debian_layers;
use kedge_testkit::node::{PASSWORD, TestNode};
use kedge_testkit::registry::FakeRegistry;
use serde_json::{Value, json};

const USER_PASSWORD: &str = "otter lamp 41 gravel";
const CANARY: &str = "canary7f3a9c51d2e8b4";

/// A user's terminal.
struct Terminal(Home);

impl Terminal {
    fn new(node: &TestNode, variables: &[(&str, &str)]) -> Self {
        let mut home = Home::new();
        home.set("KEDGE_URL", node.admin.base());
        home.set("KEDGE_USER_PASSWORD", USER_PASSWORD);
        variables.iter().for_each(|(name, value)| home.set(name, value));
        Self(home)
    }

    fn of_admin(node: &TestNode) -> Self {
        Self::new(node, &[("KEDGE_USERNAME", "admin"), ("KEDGE_PASSWORD", PASSWORD)])
    }

    fn of_user(node: &TestNode, name: &str) -> Self {
        Self::new(node, &[("KEDGE_USERNAME", name), ("KEDGE_PASSWORD", USER_PASSWORD)])
    }

    /// `line` has arguments that are separated by spaces.
    fn run(&self, line: &str) -> Run {
        self.0.run(&line.split(' ').collect::<Vec<_>>())
    }

    #[track_caller]
    fn ok(&self, line: &str) -> Run {
        self.0.ok(&line.split(' ').collect::<Vec<_>>())
    }

    #[track_caller]
    fn refuses(&self, line: &str, reason: &str) {
        let run = self.run(line);
        assert!(run.code != 0 && run.stderr.contains(reason), "{line}: {run:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_is_an_administrator_only_with_that_role() {
    let node = TestNode::start().await;
    let admin = Terminal::of_admin(&node);
    let bob = Terminal::of_user(&node, "bob");
    admin.ok("account add shop");

    admin.ok("user add bob");
    bob.refuses("image list", "listImages");

    admin.ok("role grant bob full-control");
    bob.ok("image list");
    bob.refuses("--account shop image list", "shop");

    admin.refuses("role revoke admin administrator --yes", "last administrator");
    admin.ok("role grant bob administrator");
    assert!(admin.ok("user list").stdout.matches("administrator").count() >= 2);
    bob.ok("--account shop image list");

    bob.ok("role revoke admin administrator --yes");
    admin.refuses("--account shop image list", "shop");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_for_an_account_is_valid_only_there() {
    let node = TestNode::start().await;
    let admin = Terminal::of_admin(&node);
    admin.ok("account add shop");
    admin.ok("account add bank");

    let key = admin.ok("key add ci --account shop -o json").json();
    let job = Terminal::new(&node, &[("KEDGE_API_KEY", key["value"].as_str().unwrap())]);

    job.ok("image list");
    job.ok("--account shop image list");
    for line in ["--account bank image list", "--account admin image list", "account add other"] {
        job.refuses(line, "key");
    }

    let client = node.client("_api_key", key["value"].as_str().unwrap());
    client.post("/v2/applications", &json!({"name": "cart"})).await.ok();
    assert!(admin.ok("audit export").stdout.contains(r#""api_key":"ci""#));
    admin.ok("audit verify");
}

#[tokio::test(flavor = "multi_thread")]
async fn login_saves_a_token_that_logout_revokes() {
    let node = TestNode::start().await;
    let home = Home::new();
    let login = ["login", node.admin.base(), "--username", "admin", "--password-stdin"];
    assert_eq!(home.run_with(&login, PASSWORD.as_bytes()).code, 0);

    let path = home.path(".config/kedge/config.toml");
    let saved = std::fs::read_to_string(&path).unwrap();
    assert!(!saved.contains(PASSWORD), "{saved}");
    home.ok(&["image", "list"]);

    home.ok(&["logout"]);
    std::fs::write(&path, saved).unwrap();
    assert_ne!(home.run(&["image", "list"]).code, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_cannot_add_a_registry_on_the_nodes_machine() {
    let node = TestNode::start().await;
    let admin = Terminal::of_admin(&node);
    admin.ok("account add shop");
    admin.ok("user add bob --account shop --role full-control");

    let bob = node.client("bob", USER_PASSWORD);
    for (host, status) in [("127.0.0.1:1", 403), ("localhost:1", 403), ("10.1.2.3:5000", 200)] {
        let added = bob.post("/v2/registries?validate=false", &json!({"registry": host})).await;
        assert_eq!(added.status, status, "{host}: {}", added.text);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_endpoint_of_a_team_keeps_only_events_that_were_chosen() {
    let node = TestNode::start().await;
    let mut admin = Terminal::of_admin(&node);
    admin.0.set("KEDGE_NOTIFICATION_SECRET", "http://127.0.0.1:1/hook");

    admin.ok("notification add slack usual");
    admin.ok("notification add slack chosen --on user.alert.*");
    admin.ok("notification add slack silent --on none");
    admin.ok("team set shop --notify usual --notify chosen");

    for (name, events) in [("usual", "none ("), ("chosen", "user.alert.*"), ("silent", "none (")] {
        let shown = admin.ok(&format!("notification endpoint {name}")).stdout;
        assert!(shown.contains(events), "{shown}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_shows_each_changed_field_and_detects_its_forgery() {
    let node = TestNode::start().await;
    let mut admin = Terminal::of_admin(&node);
    admin.0.set("KEDGE_NOTIFICATION_SECRET", &format!("http://127.0.0.1:1/{CANARY}"));

    for is_required in [true, false] {
        let settings = json!({"target_days": {}, "require_approval": is_required});
        node.admin.put("/kedge/v1/triage-settings", &settings).await.ok();
    }
    admin.ok("notification add slack security");
    let registry = json!({"registry": "q.example", "registry_user": "a", "registry_pass": CANARY});
    node.admin.post("/v2/registries?validate=false", &registry).await.ok();

    let export = admin.ok("audit export --since 1h").stdout;
    let records = export.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let changes: Vec<Value> =
        records.flat_map(|it| it["changes"].as_array().cloned().unwrap_or_default()).collect();

    let weakened = json!({"object": "finding settings in admin", "field": "requires_approval",
        "before": "true", "after": "false"});
    assert!(changes.contains(&weakened), "{changes:?}");
    assert!(export.contains("(new secret)") && !export.contains(CANARY), "{export}");

    std::fs::write(admin.0.path("audit.pub"), admin.ok("audit key").stdout).unwrap();
    let forged = export.replace(r#""after":"false""#, r#""after":"true""#);
    for (text, code) in [(export, 0), (forged, 1)] {
        std::fs::write(admin.0.path("audit.jsonl"), text).unwrap();
        assert_eq!(admin.run("audit verify audit.jsonl --key audit.pub --period").code, code);
    }

    assert!(!admin.ok("audit export --until 1h").stdout.contains("operation"));
}

/// Returns files that have the canary where people put credentials.
fn files_with_canary() -> Vec<(&'static str, String)> {
    let conda = json!({"name": "zlib", "version": "1.3", "build": "h0", "subdir": "linux-64",
        "channel": format!("https://conda.example/t/{CANARY}/team/linux-64"), "files": [],
        "url": format!("https://conda.example/t/{CANARY}/team/linux-64/zlib-1.3-h0.conda")});
    let url = format!("https://ci:{CANARY}@npm.example/a/-/a-1.0.0.tgz?token={CANARY}");
    let lock = json!({"name": "app", "lockfileVersion": 3, "packages": {
        "": {"dependencies": {"a": "1.0.0"}},
        "node_modules/a": {"version": "1.0.0", "resolved": url}}});
    let package = json!({"name": "a", "version": "1.0.0", "_resolved": url,
        "repository": format!("git+https://{CANARY}@git.example/a.git")});
    let requirements = format!(
        "--index-url https://ci:{CANARY}@pypi.example/simple\nsix==1.16.0\n\
         b @ git+https://ci:{CANARY}@git.example/b.git\n"
    );

    vec![
        ("opt/conda/conda-meta/zlib-1.3-h0.json", conda.to_string()),
        ("app/package-lock.json", lock.to_string()),
        ("app/node_modules/a/package.json", package.to_string()),
        ("app/requirements.txt", requirements),
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn no_result_contains_the_credentials_of_an_image_or_project() {
    let node = TestNode::start().await;
    node.sync_feeds().await;
    let admin = Terminal::of_admin(&node);
    let registry = FakeRegistry::open().await;
    let entry = json!({"registry": registry.host()});
    node.admin.post("/v2/registries?validate=false", &entry).await.ok();

    let files = files_with_canary();
    let layer: Vec<_> = files.iter().map(|(path, text)| (*path, text.as_bytes())).collect();
    let image = debian_layers()
        .layer(&layer)
        .variable(&format!("NPM_TOKEN={CANARY}"))
        .label("org.opencontainers.image.source", &format!("https://ci:{CANARY}@git.example/a"))
        .label("deploy_token", CANARY)
        .step(&format!("ENV NPM_TOKEN={CANARY}"))
        .step(&format!("RUN pip install -i https://ci:{CANARY}@pypi.example six"));
    let tag = registry.push("shop/app", "1", &image.build());
    let digest = node.analyze(&tag).await["image_digest"].as_str().unwrap().to_owned();

    let mut routes = 0;
    for route in kedge_api::routes::all().filter(|it| it.method.as_str() == "GET") {
        let path = route.path.replace("{image_digest}", &digest).replace("{vuln_type}", "all");
        let kinds = ["dockerfile", "docker_history", "manifest", "npm", "conda", "python"];
        let mut paths = kinds
            .map(|it| path.replace("{metadata_type}", it).replace("{content_type}", it))
            .to_vec();
        paths.dedup();

        let is_of_assets = ["/images", "/assets", "/packages", "/findings", "/alerts"];
        for path in paths.iter().filter(|path| is_of_assets.iter().any(|it| path.contains(it))) {
            let query =
                if path.ends_with("/check") { format!("?tag={tag}") } else { String::new() };
            let answer = node.admin.get(&format!("{path}{query}")).await;

            assert!(!answer.text.contains(CANARY), "{path}: {}", answer.text);
            routes += usize::from(answer.status == 200);
        }
    }
    assert!(routes > 30, "{routes}");

    for (path, text) in &files {
        crate::fixtures::put(&admin.0.path("project"), path, text);
    }
    let formats = ["json", "cyclonedx-json", "spdx-json"];
    let local = formats.map(|format| format!("sbom generate dir:project -o {format}"));
    let stored = ["dockerfile", "docker_history"].map(|it| format!("image metadata {tag} -t {it}"));
    for line in local.into_iter().chain(stored) {
        let Run { stdout, stderr, .. } = admin.ok(&line);
        assert!(stdout.contains("six") && !(stdout + &stderr).contains(CANARY), "{line}");
    }
}
