//! Every kind of caller, and the response that each must receive.

use super::later;
use crate::world::{ADMIN, ALICE, Answer, BOB, Call, PASSWORD, World};
use kedge_api::routes::{Access, Auth, Method, Route};
use kedge_artifact::time::Timestamp;
use kedge_model::account::Role;
use kedge_model::command::Command;
use kedge_model::command::entities::Change as Entity;
use kedge_model::provider::{AuthenticatedUser, Change, Check, Ldap, Protocol, Provider, Verdict};
use kedge_model::tokens::{Caller as Proposer, NodeId};
use serde_json::json;
use std::sync::atomic::Ordering;
use wiremock::MockServer;

/// The expected outcome, regardless of the object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The credentials are unknown. After many attempts, the caller is throttled.
    Unknown,
    /// The caller lacks the permission.
    Refused,
    /// Another site made a browser send the request.
    Forged,
    /// The request reached its handler.
    Passed,
}

impl Outcome {
    pub(super) fn fits(self, answer: &Answer) -> bool {
        let status = answer.status.as_u16();
        match self {
            Self::Unknown => matches!(status, 401 | 429),
            Self::Refused => status == 403,
            Self::Forged => status == 403 && answer.text.contains("X-CSRF-Token"),
            Self::Passed => !matches!(status, 401 | 403),
        }
    }
}

/// How the server classifies a caller.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Standing {
    Anonymous,
    /// The account or the user is locked out.
    Disabled,
    Member(Role),
    /// Belongs to another account and tries to act in this one.
    Stranger,
    /// Has a session cookie, but nothing that a page on another site could not send.
    Forged,
}

pub(super) struct Caller {
    pub(super) name: String,
    standing: Standing,
    headers: Vec<(&'static str, String)>,
}

impl Caller {
    fn new(name: &str, standing: Standing) -> Self {
        Self { name: name.to_owned(), standing, headers: Vec::new() }
    }

    fn with(mut self, header: &'static str, value: String) -> Self {
        self.headers.push((header, value));
        self
    }

    fn login(self, user: &str, password: &str) -> Self {
        use base64::Engine as _;
        let pair = base64::engine::general_purpose::STANDARD.encode(format!("{user}:{password}"));
        self.with("authorization", format!("Basic {pair}"))
    }

    pub(super) fn sign(&self, call: Call) -> Call {
        self.headers.iter().fold(call, |call, (name, value)| call.header(name, value))
    }

    pub(super) fn expected(&self, route: &Route) -> Outcome {
        if route.auth() == Auth::None {
            // The only open route that authenticates by itself. A locked-out user gets no token.
            let is_locked_out = self.standing == Standing::Disabled;
            let gives_tokens = route.path.ends_with("/oauth/token");
            return if is_locked_out && gives_tokens { Outcome::Refused } else { Outcome::Passed };
        }
        let may = match self.standing {
            Standing::Anonymous => return Outcome::Unknown,
            Standing::Disabled | Standing::Stranger => return Outcome::Refused,
            Standing::Forged if route.method != Method::Get => return Outcome::Forged,
            Standing::Forged => may(Role::FullControl, route),
            Standing::Member(role) => may(role, route),
        };
        if may { Outcome::Passed } else { Outcome::Refused }
    }
}

/// Whether a member of a role gets through to a route's handler.
fn may(role: Role, route: &Route) -> bool {
    match route.access {
        Access::Open | Access::AnyUser => true,
        Access::InAccount(permission) | Access::InPathAccount(permission) => {
            role.permits(permission)
        }
        // The handler checks the accounts that the request names, and this request names none.
        Access::InNamedAccount(_) => true,
        Access::InSystem(_) => false,
    }
}

async fn create_user(world: &World, account: &str, name: &str) {
    let body = json!({"username": name, "password": PASSWORD});
    world.send("POST", &format!("/v2/accounts/{account}/users"), ADMIN, &body).await.expect(200);
}

/// A user of `team-a` with one role there.
async fn member(world: &World, role: Role) -> Caller {
    let name = format!("the-{}", role.as_str());
    create_user(world, "team-a", &name).await;
    let members = |role: &str| format!("/v2/rbac-manager/roles/{role}/members");
    let body = json!({"username": name, "domain_name": "team-a"});
    world.send("POST", &members(role.as_str()), ALICE, &body).await.expect(200);
    if role != Role::FullControl {
        let first = format!("{}?username={name}&domain_name=team-a", members("full-control"));
        world.call("DELETE", &first).by(ALICE).send().await.expect(204);
    }
    Caller::new(role.as_str(), Standing::Member(role)).login(&name, PASSWORD)
}

/// Creates a key for `user` as the user's administrator.
async fn key(world: &World, user: &str, seconds: i64) -> String {
    let body = json!({"name": "matrix", "expires_at": later(seconds)});
    let path = format!("/v2/accounts/team-a/users/{user}/api-keys");
    let made = world.send("POST", &path, ADMIN, &body).await.expect(201).json();
    made["value"].as_str().unwrap().to_owned()
}

async fn propose(world: &World, change: Change) {
    let command = Command::Entity(Box::new(Entity::Provider(change)));
    let node = Proposer::Node(NodeId(1));
    world.app.system().handle().propose(node, command).await.unwrap();
}

/// A user whom the identity provider has locked out.
async fn disabled_user(world: &World, server: &MockServer) -> Caller {
    let ldap = Ldap {
        url: format!("ldaps://{}", server.address()),
        bind_dn: String::new(),
        base: "dc=example".into(),
        filter: "(a=b)".into(),
        user_attribute: "uid".into(),
        groups_attribute: String::new(),
        group_base: String::new(),
    };
    let provider = Provider {
        name: "corp".into(),
        label: "corp".into(),
        protocol: Protocol::Ldap(ldap),
        secret: Vec::new(),
        certificates: String::new(),
        new_users: Some("team-a".into()),
        groups: Vec::new(),
        created_at: Timestamp(0),
        last_updated: Timestamp(0),
    };
    propose(world, Change::Put(Box::new(provider))).await;
    let visitor = AuthenticatedUser {
        provider: "corp".into(),
        subject: "1".into(),
        user: "gone".into(),
        groups: Vec::new(),
        token: Some(Vec::new()),
        request: None,
    };
    propose(world, Change::LogIn(visitor)).await;
    let value = key(world, "gone", 86_400).await;
    let watches = world.app.system().handle().read(kedge_state::provider::watches).unwrap();
    let asked_with = watches[0].checked_at;
    let check = Check { user: "gone".into(), asked_with, verdict: Verdict::Gone };
    propose(world, Change::Checked(vec![check])).await;
    Caller::new("disabled user", Standing::Disabled).login("_api_key", &value)
}

pub(super) struct Callers(Vec<Caller>);

impl Callers {
    pub(super) fn all(&self) -> impl Iterator<Item = &Caller> {
        self.0.iter()
    }

    pub(super) async fn make(world: &World, server: &MockServer) -> Self {
        for name in ["typo", "carl"] {
            create_user(world, "team-a", name).await;
        }
        let mut callers = vec![
            Caller::new("nobody", Standing::Anonymous),
            Caller::new("wrong password", Standing::Anonymous).login("typo", "wrong password"),
            disabled_user(world, server).await,
            Caller::new("other account", Standing::Stranger)
                .login(BOB.0, PASSWORD)
                .with("x-anchore-account", "team-a".to_owned()),
        ];
        for role in Role::ALL.into_iter().filter(|role| *role != Role::Administrator) {
            callers.push(member(world, role).await);
        }
        let body = json!({"name": "team-c"});
        world.send("POST", "/v2/accounts", ADMIN, &body).await.expect(200);
        create_user(world, "team-c", "carol").await;
        let body = json!({"state": "disabled"});
        world.send("PUT", "/v2/accounts/team-c/state", ADMIN, &body).await.expect(200);
        callers.push(Caller::new("disabled account", Standing::Disabled).login("carol", PASSWORD));
        let body = json!({"username": "alice", "password": PASSWORD});
        let begun = world.call("POST", "/kedge/v1/session").json(&body).send().await.expect(200);
        let cookie = begun.header("set-cookie").split(';').next().unwrap().to_owned();
        callers.push(Caller::new("no CSRF token", Standing::Forged).with("cookie", cookie));
        let guess = Caller::new("guessed session", Standing::Anonymous)
            .with("cookie", "kedge-session=guess".to_owned())
            .with("x-csrf-token", kedge_app::access::sessions::csrf_token("guess"));
        callers.push(guess);
        let value = key(world, "carl", 86_400).await;
        let path = "/v2/accounts/team-a/users/carl/api-keys/matrix";
        let revoked = json!({"status": "revoked"});
        world.send("PATCH", path, ADMIN, &revoked).await.expect(200);
        callers.push(Caller::new("revoked key", Standing::Anonymous).login("_api_key", &value));
        let value = key(world, "typo", 600).await;
        world.call("GET", "/v2/user").login("_api_key", &value).send().await.expect(200);
        world.ahead.store(601_000, Ordering::Relaxed);
        callers.push(Caller::new("expired key", Standing::Anonymous).login("_api_key", &value));
        Self(callers)
    }
}
