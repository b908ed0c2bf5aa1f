//! After any change of grants, groups and keys, the lists show the rights that requests have.

use crate::world::{ADMIN, PASSWORD, World};
use kedge_artifact::time::Timestamp;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

const STEPS: usize = 150;

/// With their accounts.
const USERS: [(&str, &str); 2] = [("ann", "admin"), ("tom", "team-a")];
const ACCOUNTS: [&str; 3] = ["admin", "team-a", "team-b"];
const ROLES: [&str; 6] = [
    "administrator",
    "full-control",
    "read-only",
    "policy-editor",
    "image-analyzer",
    "account-user-admin",
];
const GROUP: &str = "/v2/system/user-groups/platform";

/// Requests that change nothing, each with its permission and whether a role in a team suffices.
const PROBES: [(&str, &str, &str, bool); 6] = [
    ("GET", "/v2/images", "listImages", false),
    ("GET", "/kedge/v1/images", "listImages", true),
    ("DELETE", "/v2/registries/absent", "deleteRegistry", false),
    ("DELETE", "/v2/policies/absent", "deletePolicy", false),
    ("DELETE", "/v2/applications/absent", "deleteApplication", true),
    ("GET", "/kedge/v1/teams/blue/members", "listRoleMembers", false),
];

/// A request by the administrator. It may be refused.
#[derive(Debug, Clone)]
struct Step {
    method: &'static str,
    path: String,
    account: &'static str,
    body: Value,
}

fn step() -> impl Strategy<Value = Step> {
    let choices = (0..11_u8, select(&USERS), select(&ACCOUNTS), select(&ROLES), any::<[bool; 2]>());

    choices.prop_map(|(kind, (user, home), account, role, [has_scope, has_account])| {
        let members = "/kedge/v1/teams/blue/members";
        let holder = json!({"username": user, "role": role});
        let (method, path, body) = match kind {
            0 | 1 => {
                let body = json!({"username": user, "role": role, "account": account});
                ("POST", "/kedge/v1/role-members".to_owned(), body)
            }
            2..=4 => {
                let query = format!("username={user}&domain_name={account}");
                ("DELETE", format!("/v2/rbac-manager/roles/{role}/members?{query}"), Value::Null)
            }
            5 if has_scope => ("POST", members.to_owned(), holder),
            5 => ("DELETE", format!("{members}?username={user}&role={role}"), Value::Null),
            6 => {
                let body = json!({"domain_name": account, "roles": [{"role": role}]});
                ("POST", format!("{GROUP}/roles"), body)
            }
            7 => ("DELETE", format!("{GROUP}/roles?all_roles_for_account={account}"), Value::Null),
            8 => ("POST", format!("{GROUP}/users"), json!({"usernames": [{"username": user}]})),
            9 => ("DELETE", format!("{GROUP}/users?username={user}"), Value::Null),
            _ => {
                let body = json!({"name": format!("{role}-{account}"), "username": user,
                    "account": home, "scope": has_scope.then_some(role),
                    "valid_in": has_account.then_some(account)});
                ("POST", "/kedge/v1/api-keys".to_owned(), body)
            }
        };
        Step { method, path, account: if kind == 5 { account } else { "admin" }, body }
    })
}

async fn start() -> World {
    let world = World::start().await;

    for (user, account) in USERS {
        let body = json!({"username": user, "password": PASSWORD});
        let path = format!("/kedge/v1/accounts/{account}/users");
        assert!(world.send("POST", &path, ADMIN, &body).await.status.is_success());
    }
    for account in ACCOUNTS {
        let team = world.call("PUT", "/kedge/v1/teams/blue").by(ADMIN).acting_in(account);
        team.json(&json!({})).send().await.expect(204);
    }

    let group = json!({"name": "platform"});
    world.send("POST", "/v2/system/user-groups", ADMIN, &group).await.expect(201);
    world
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

/// Compares an entry of the access review with the results of requests, and returns those results.
async fn check_requests(world: &World, entry: &Value, (user, secret): (&str, &str)) -> Vec<bool> {
    let is_listed = |account: &str, permission: &str, accepts_teams: bool| {
        items(&entry["rights"]).iter().any(|rights| {
            [account, "*"].contains(&text(&rights["account"]))
                && (accepts_teams || rights["team"].is_null())
                && items(&rights["permissions"]).contains(&json!(permission))
        })
    };
    let in_accounts = ACCOUNTS.into_iter().flat_map(|account| PROBES.map(|it| (account, it)));
    let in_system = ("admin", ("GET", "/kedge/v1/audit/key", "listAuditRecords", false));

    let mut results = Vec::new();
    for (account, (method, path, permission, accepts_teams)) in in_accounts.chain([in_system]) {
        let answer = world.call(method, path).login(user, secret).acting_in(account).send().await;
        let is_allowed = answer.status != 403;

        // Deleting an application also requires finding it.
        let is_expected = is_listed(account, permission, accepts_teams)
            && (permission != "deleteApplication" || is_listed(account, "getApplication", true));
        assert_ne!(answer.status, 401);
        assert_eq!(is_allowed, is_expected, "{method} {path} in {account}: {entry}");
        results.push(is_allowed);
    }
    results
}

/// Compares an entry of the access review with the roles in the list of users.
async fn check_roles(world: &World, entry: &Value) {
    let users = world.get("/v2/accounts/users", ADMIN).await.expect(200).json();
    let user = items(&users["items"]).iter().find(|it| it["username"] == entry["name"]).unwrap();

    let shown: BTreeSet<&str> =
        items(&user["unified_roles"]).iter().map(|it| text(&it["role_name"])).collect();
    let in_accounts = items(&entry["rights"]).iter().filter(|rights| rights["team"].is_null());
    let effective: BTreeSet<&str> =
        in_accounts.flat_map(|it| items(&it["roles"])).map(text).collect();

    assert!(effective.is_subset(&shown), "{entry} {user}");
    assert_eq!(shown.contains("administrator"), effective.contains("administrator"), "{user}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_listed_rights_are_those_that_requests_have() {
    let world = start().await;
    let steps = prop::collection::vec(step(), STEPS);
    let steps = steps.new_tree(&mut TestRunner::deterministic()).unwrap().current();
    let tomorrow = Timestamp(kedge_cluster::options::system_clock()() + 86_400_000);

    let mut keys = BTreeMap::new();
    let mut outcomes = BTreeSet::new();
    for (index, Step { method, path, account, mut body }) in steps.into_iter().enumerate() {
        let is_key = path.ends_with("api-keys");
        if is_key {
            body["expires_at"] = json!(tomorrow);
        }

        let call = world.call(method, &path).by(ADMIN).acting_in(account);
        let answer = if body.is_null() { call } else { call.json(&body) }.send().await;
        assert!(!answer.status.is_server_error(), "{method} {path}: {}", answer.text);
        if !answer.status.is_success() {
            continue;
        }
        if is_key {
            let name = format!("{}/{}", text(&body["username"]), text(&body["name"]));
            keys.insert(name, text(&answer.json()["value"]).to_owned());
        }

        // To keep the test quick, the keys take turns.
        let next_key = keys.values().nth(index % keys.len().max(1));
        let review = world.get("/kedge/v1/audit/access", ADMIN).await.expect(200).json();
        for entry in items(&review["entries"]) {
            let user = text(&entry["username"]);
            let name = text(&entry["name"]);
            if let Some(key) =
                keys.get(&format!("{user}/{name}")).filter(|it| Some(*it) == next_key)
            {
                outcomes.insert(check_requests(&world, entry, ("_api_key", key)).await);
            } else if USERS.iter().any(|(known, _)| *known == name) {
                outcomes.insert(check_requests(&world, entry, (name, PASSWORD)).await);
                check_roles(&world, entry).await;
            }
        }
    }

    assert!(keys.len() >= 5 && outcomes.len() >= 15, "{} {}", keys.len(), outcomes.len());
    assert!(outcomes.iter().any(|results| !results.contains(&false)), "no administrator");
}
