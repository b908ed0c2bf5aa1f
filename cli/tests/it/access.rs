//! Roles, keys, integrations and the audit log, against a stub node.

use crate::run::Home;
use crate::stub::{Stub, StubResponse};
use serde_json::{Value, json};

fn home(stub: &Stub) -> Home {
    let mut home = Home::new();
    home.set("KEDGE_URL", &stub.url);
    home.set("KEDGE_API_KEY", "kedge_canary");
    home
}

fn member(role: &str) -> Value {
    json!({"username": "bob", "role": role, "account": "team-a",
        "granted_at": "2026-01-01T00:00:00Z", "expires_at": "2027-01-31T00:00:00Z"})
}

fn key() -> StubResponse {
    let key = json!({"name": "integration", "username": "harbor", "status": "active",
        "created_at": "2026-01-01T00:00:00Z", "expires_at": "2026-04-01T00:00:00Z",
        "value": "kedge_value"});
    ("POST /kedge/v1/api-keys", 201, key.to_string())
}

#[test]
fn a_role_is_granted_until_a_time_and_a_refusal_explained() {
    let report = json!({"username": "bob", "permission": "createImage", "account": "team-a",
        "allowed": false, "reason": "Not authorized.", "roles": ["read-write"],
        "held": [member("read-only")], "holders": [member("read-write")]});
    let stub = Stub::new(vec![
        ("POST /kedge/v1/role-members", 200, member("read-only").to_string()),
        ("GET /kedge/v1/access", 200, report.to_string()),
    ]);
    let home = home(&stub);
    let grant = ["role", "grant", "bob", "read-only", "--in", "team-a", "--until", "2027-01-31"];
    assert!(home.ok(&grant).stdout.contains("2027-01-31T00:00:00Z"));
    let sent: Value = serde_json::from_str(&stub.requests()[0].body).unwrap();
    assert_eq!(sent["expires_at"], "2027-01-31T00:00:00Z");
    // _api_key:kedge_canary
    let login = stub.requests()[0].headers.to_ascii_lowercase();
    assert!(login.contains("basic x2fwav9rzxk6a2vkz2vfy2fuyxj5"), "{login}");
    let why = home.ok(&["--account", "team-a", "role", "why", "bob", "createImage"]);
    assert!(why.stdout.contains("bob (read-write)"), "{}", why.stdout);
    let asked = &stub.requests()[1];
    assert!(asked.line.contains("account=team-a"), "{}", asked.line);
    assert!(!asked.headers.contains("x-anchore-account"), "one need not be able to act there");
    assert_eq!(
        home.run(&["role", "grant", "bob", "read-only", "--in", "a", "--until", "soon"]).code,
        64
    );
}

#[test]
fn an_integration_prints_what_to_set_where() {
    let user = json!({"username": "harbor", "account_name": "harbor", "type": "native",
        "created_at": "2026-01-01T00:00:00Z", "last_updated": "2026-01-01T00:00:00Z"});
    let account = json!({"name": "harbor", "type": "user", "state": "enabled",
        "created_at": "2026-01-01T00:00:00Z", "last_updated": "2026-01-01T00:00:00Z"});
    let stub = Stub::new(vec![
        ("POST /kedge/v1/accounts/harbor/users", 200, user.to_string()),
        ("POST /v2/accounts", 200, account.to_string()),
        ("DELETE /v2/", 204, String::new()),
        ("PUT /kedge/v1/roles/harbor-scanner", 200, "{}".to_owned()),
        key(),
    ]);
    let run = home(&stub).ok(&["integration", "create", "harbor"]);
    for line in ["ANCHORE_USERNAME=_api_key\n", "ANCHORE_PASSWORD=kedge_value\n"] {
        assert!(run.stdout.contains(line), "{}", run.stdout);
    }
    let created = stub.requests().into_iter().find(|it| it.line.ends_with("/harbor/users"));
    assert!(created.unwrap().body.contains(r#""role":"harbor-scanner""#));
    let ecs = home(&stub).ok(&["integration", "create", "ecs", "--in", "harbor"]).stdout;
    assert!(ecs.contains("  account: \"harbor\"\n  user: _api_key\n"), "{ecs}");
    assert!(ecs.starts_with("# ~/.anchore-ecs-inventory.yaml "), "where it looks: {ecs}");
}

#[test]
fn a_second_cluster_of_an_account_gets_a_user_of_its_own() {
    let user = json!({"username": "kubernetes-a", "account_name": "a", "type": "native",
        "created_at": "2026-01-01T00:00:00Z", "last_updated": "2026-01-01T00:00:00Z"});
    let account = json!({"name": "a", "type": "user", "state": "enabled",
        "created_at": "2026-01-01T00:00:00Z", "last_updated": "2026-01-01T00:00:00Z"});
    let stub = Stub::new(vec![
        ("GET /v2/accounts/a/users/kubernetes-a-2", 404, "{}".to_owned()),
        ("GET /v2/accounts/a/users/kubernetes-a", 200, user.to_string()),
        ("GET /v2/accounts/a", 200, account.to_string()),
        ("POST /kedge/v1/accounts/a/users", 200, user.to_string()),
        ("DELETE /v2/", 204, String::new()),
        key(),
    ]);
    let printed = home(&stub).ok(&["integration", "create", "kubernetes", "--in", "a"]).stdout;
    let sent = stub.requests().into_iter().filter(|request| request.line.starts_with("POST "));
    let bodies = sent.map(|request| serde_json::from_str::<Value>(&request.body).unwrap());
    let names: Vec<Value> = bodies.map(|body| body["username"].clone()).collect();
    assert_eq!(names, vec![json!("kubernetes-a-2"); 2], "user and key");

    assert!(printed.contains("kubeconfig.cluster"), "{printed}");
    let selectors = printed.lines().find_map(|line| line.strip_prefix("#   \"policySelectors\": "));
    let selectors: Value = serde_json::from_str(selectors.unwrap()).unwrap();
    assert_eq!(selectors[0]["PolicyReference"]["Username"], "_api_key");
}

#[test]
fn a_username_taken_in_another_account_is_skipped() {
    let account = json!({"name": "a", "type": "user", "state": "enabled",
        "created_at": "2026-01-01T00:00:00Z", "last_updated": "2026-01-01T00:00:00Z"});
    let taken = json!({"message": "User already exists", "httpcode": 400, "code": 400,
        "error_type": "BadRequest", "detail": {"error_codes": []}});
    let stub = Stub::new(vec![
        // Ends the search at the third name.
        ("GET /v2/accounts/a/users/ecs-a-3", 403, "{}".to_owned()),
        ("GET /v2/accounts/a/users/", 404, "{}".to_owned()),
        ("GET /v2/accounts/a", 200, account.to_string()),
        ("POST /kedge/v1/accounts/a/users", 400, taken.to_string()),
    ]);
    let create = ["integration", "create", "ecs", "--in", "a"];
    assert_ne!(home(&stub).run(&create).code, 0);
    let named = home(&stub).run(&[&create[..], &["--name", "mine"]].concat());
    assert!(named.stderr.contains("already exists"), "{}", named.stderr);
    let sent = stub.requests().into_iter().filter(|request| !request.line.starts_with("GET "));
    let bodies = sent.map(|request| serde_json::from_str::<Value>(&request.body).unwrap());
    let names: Vec<Value> = bodies.map(|body| body["username"].clone()).collect();
    assert_eq!(names, ["ecs-a", "ecs-a-2", "mine"], "and no role or key for any of them");
}

fn created_user(route: &'static str, account: &str, role: &str) -> StubResponse {
    let time = "2026-01-01T00:00:00Z";
    let role = json!({"role_name": role, "domain_name": account, "grant_type": "direct", "granted_at": time});
    let user = json!({"username": "bob", "account_name": account, "type": "native",
        "created_at": time, "last_updated": time, "unified_roles": [role]});
    (route, 200, user.to_string())
}

#[test]
fn an_integration_user_is_deleted_when_its_key_is_refused() {
    let time = "2026-01-01T00:00:00Z";
    let account = json!({"name": "a", "type": "user", "state": "enabled",
        "created_at": time, "last_updated": time});
    let refusal = json!({"message": "Not authorized", "httpcode": 403, "code": 403,
        "error_type": "Forbidden", "detail": {"error_codes": []}});
    let stub = Stub::new(vec![
        ("GET /v2/accounts/a", 200, account.to_string()),
        created_user("POST /kedge/v1/accounts/a/users", "a", "image-analyzer"),
        ("DELETE /v2/", 204, String::new()),
        ("POST /kedge/v1/api-keys", 403, refusal.to_string()),
    ]);

    let refused = home(&stub).run(&["integration", "create", "ci", "--in", "a", "--name", "bob"]);
    assert_eq!(refused.code, 4, "{}", refused.stderr);

    let mut requests = stub.requests();
    assert_eq!(requests.pop().unwrap().line, "DELETE /v2/accounts/a/users/bob");
    let sent: Value = serde_json::from_str(&requests.pop().unwrap().body).unwrap();
    assert_eq!((&sent["account_only"], &sent["scope"]), (&json!(true), &json!("image-analyzer")));
}

#[test]
fn a_source_is_not_added_from_an_unrecognized_file() {
    let stub = Stub::new(Vec::new());
    let home = home(&stub);
    std::fs::write(home.path("empty.json"), "").unwrap();
    let run = home.run(&["source", "add", "app@1", "--from", "empty.json"]);
    assert!(run.code == 1 && run.stderr.contains("[file_not_recognized]"), "{run:?}");
    assert!(stub.requests().is_empty());
}

#[test]
fn a_new_user_gets_the_chosen_role_and_the_grant_is_printed() {
    let stub = Stub::new(vec![created_user("POST /kedge/v1/accounts/a/users", "a", "read-only")]);
    let add = |arguments: &[&str], password: &str| {
        let command = [&["user", "add", "bob", "--password-stdin"], arguments].concat();
        home(&stub).run_with(&command, password.as_bytes())
    };
    let with_role = ["--in", "a", "--role", "read-only"];
    assert_eq!(add(&with_role, "123456").code, 64);
    assert!(stub.requests().is_empty());
    let chosen = add(&with_role, "x7#Kq9!vTz2m");
    assert!(chosen.stderr.contains("granted bob read-only in a\n"), "{}", chosen.stderr);
    let sent: Value = serde_json::from_str(&stub.requests()[0].body).unwrap();
    assert_eq!(sent["role"], "read-only");

    assert_eq!(add(&["--in", "a"], "123456").code, 64);
    assert_eq!(add(&["--in", "a"], "x7#Kq9!vTz2m").code, 0);
    assert!(!stub.requests()[1].body.contains("role"));
}

fn provider() -> Value {
    json!({"name": "corp", "label": "Corp", "has_secret": true, "certificates": "",
        "open_id": {"issuer": "https://id.example", "client_id": "kedge",
            "console_url": "https://kedge.example"},
        "redirect_url": "https://kedge.example/console/sign-in/corp/callback",
        "new_users": "team-a", "groups": [{"group": "platform", "provider_group": "theirs"}],
        "created_at": "2026-01-01T00:00:00Z", "last_updated": "2026-01-01T00:00:00Z"})
}

#[test]
fn a_provider_is_set_up_and_its_secret_is_on_no_command_line() {
    let place = "PUT /kedge/v1/identity-providers/corp";
    let stub = Stub::new(vec![(place, 200, provider().to_string())]);
    let mut home = home(&stub);
    home.set("KEDGE_SSO_SECRET", "the client's secret");
    let openid =
        ["sso", "openid", "corp", "--issuer", "https://id.example", "--client-id", "kedge"];
    let more = ["--console-url", "https://kedge.example", "--group", "platform=theirs"];
    let shown = home.ok(&[&openid[..], &more].concat()).stdout;
    assert!(shown.contains("/console/sign-in/corp/callback"), "{shown}");
    let sent: Value = serde_json::from_str(&stub.requests()[1].body).unwrap();
    assert_eq!(sent["secret"], "the client's secret");
    assert_eq!(sent["open_id"]["user_claim"], "preferred_username");
    assert_eq!(sent["new_users"], Value::Null, "only known users get in unless it is said");
    let ldap = ["sso", "ldap", "corp", "--server", "ldaps://a", "--base", "dc=a"];
    home.ok(&[&ldap[..], &["--group", "platform=cn=p,dc=a"]].concat());
    let sent: Value = serde_json::from_str(&stub.requests()[3].body).unwrap();
    assert_eq!(sent["groups"][0]["provider_group"], "cn=p,dc=a");
    assert_eq!(home.run(&[&ldap[..], &["--group", "platform"]].concat()).code, 64);
}

#[test]
fn a_provider_update_keeps_the_other_settings() {
    let stub = Stub::new(vec![("", 200, provider().to_string())]);
    let mut home = home(&stub);
    home.set("KEDGE_SSO_SECRET", "another provider's secret");
    let update = |flags: &[&str]| home.run(&[&["sso", "update", "corp"], flags].concat());
    let sent = || serde_json::from_str::<Value>(&stub.requests().last().unwrap().body).unwrap();
    let shown = update(&["--groups-claim", "roles"]).stdout;
    assert!(shown.contains("client ID") && shown.contains("groups claim"), "{shown}");
    assert_eq!(sent()["open_id"]["groups_claim"], "roles");
    for field in ["label", "new_users", "groups", "secret", "domains"] {
        assert_eq!(sent()[field], provider()[field], "{field}");
    }
    update(&["--no-new-users", "--group", "a=b", "--remove-group", "platform=theirs"]);
    assert_eq!(sent()["groups"], json!([{"group": "a", "provider_group": "b"}]));
    assert_eq!(sent()["new_users"], Value::Null);
    for flags in [&[][..], &["--bind-dn", "cn=a"], &["--remove-group", "a=b"]] {
        assert_eq!(update(flags).code, 64, "{flags:?}");
    }
}

#[test]
fn a_role_in_a_user_group_is_found_by_its_name() {
    let role =
        json!({"role": "read-only", "membership_id": "12", "created_at": "2026-01-01T00:00:00Z"});
    let roles = |account: &str, roles: Vec<Value>| json!({"for_account": account, "domain_name": account, "roles": roles});
    let items = json!({"items": [roles("other", vec![role.clone()]), roles("team-a", vec![role])]});
    let stub = Stub::new(vec![
        ("GET /v2/system/user-groups/platform/roles", 200, items.to_string()),
        ("DELETE /v2/system/user-groups/platform/roles", 204, String::new()),
    ]);
    let home = home(&stub);
    home.ok(&["group", "revoke", "platform", "read-only", "--in", "team-a"]);
    assert!(stub.requests()[1].line.ends_with("membership_id=12"), "{}", stub.requests()[1].line);
    let none = home.run(&["group", "revoke", "platform", "read-write", "--in", "team-a"]);
    assert_ne!(none.code, 0);
}

#[test]
fn a_custom_role_is_created_from_permissions() {
    let role = json!({"name": "releaser", "description": "", "permissions": ["getImage"]});
    let stub = Stub::new(vec![("PUT /kedge/v1/roles/releaser", 200, role.to_string())]);
    home(&stub).ok(&["role", "create", "releaser", "--allow", "getImage,createImage"]);
    let sent: Value = serde_json::from_str(&stub.requests().last().unwrap().body).unwrap();
    assert_eq!(sent["permissions"], json!(["getImage", "createImage"]));
}

#[test]
fn sessions_of_a_user_are_listed_and_ended() {
    let list = json!({"sessions": [{"id": "ab12", "is_current": false, "address": "192.0.2.1",
        "created_at": "2026-01-01T00:00:00Z", "last_used_at": "2026-01-01T00:00:00Z",
        "expires_at": "2026-01-01T12:00:00Z", "user_agent": "a browser"}]});
    let stub = Stub::new(vec![
        ("GET /kedge/v1/sessions?username=bob", 200, list.to_string()),
        ("DELETE /kedge/v1/sessions/ab12?username=bob", 204, String::new()),
    ]);
    let home = home(&stub);
    assert!(home.ok(&["session", "list", "bob"]).stdout.contains("192.0.2.1"));
    home.ok(&["session", "end", "ab12", "--username", "bob"]);
}

#[test]
fn a_job_exchanges_its_token_and_never_prints_it() {
    let exchanged =
        json!({"access_token": "access", "expires_in": 900, "rule": "ci", "account": "shop"});
    let stub = Stub::new(vec![
        ("POST /kedge/v1/token-exchange", 200, exchanged.to_string()),
        ("GET /kedge/v1/trust-rules", 200, json!({"rules": []}).to_string()),
    ]);
    let mut home = Home::new();
    home.set("KEDGE_URL", &stub.url);
    home.set("KEDGE_ID_TOKEN_FILE", "eyJ.canary.x");

    let mistake = home.run(&["trust", "list"]);
    assert!(mistake.code != 0 && !mistake.stderr.contains("canary"), "{mistake:?}");

    std::fs::write(home.path("eyJ.canary.x"), "token of the job").unwrap();
    home.ok(&["trust", "list"]);

    let requests = stub.requests();
    assert!(requests[0].body.contains("token of the job"));
    assert!(requests[1].headers.to_lowercase().contains("authorization: bearer access"));
}
