//! Audit evidence, early warnings, and schedules under a wrong clock.

use crate::world::{ADMIN, ALICE, World};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kedge_api::kedge::audit::{AuditCheckpoint, AuditExportPage};
use kedge_artifact::time::{DAY_MS, Timestamp};
use kedge_model::audit::{self, Attempt, Origin};
use kedge_model::command::{Command, Response, entities};
use kedge_model::report::{self, Definition};
use kedge_model::tokens::{Caller, NodeId};
use ring::signature::{ED25519, UnparsedPublicKey};
use serde_json::{Value, json};
use std::sync::atomic::Ordering;
use std::time::Duration;

async fn propose(world: &World, command: Command) -> Response {
    world.app.system().handle().propose(Caller::Node(NodeId(1)), command).await.unwrap()
}

/// Polls `path` until its JSON meets a condition.
async fn until(world: &World, path: &str, is_met: impl Fn(&Value) -> bool) -> Value {
    let mut ticks = tokio::time::interval(Duration::from_millis(100));
    let poll = async {
        loop {
            ticks.tick().await;
            let found = world.get(path, ADMIN).await.expect(200).json();
            if is_met(&found) {
                return found;
            }
        }
    };
    tokio::time::timeout(Duration::from_secs(120), poll).await.expect("the condition is met")
}

async fn finding(world: &World, check: &str) -> Value {
    let doctor = world.get("/kedge/v1/system/doctor", ADMIN).await.expect(200).json();
    doctor["findings"].as_array().unwrap().iter().find(|it| it["check"] == check).unwrap().clone()
}

async fn metric(world: &World, name: &str) -> i64 {
    let text = world.get("/metrics", ADMIN).await.text;
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value.unwrap_or_else(|| panic!("{name} is missing: {text}")).parse().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_logins_name_the_user_but_never_a_mistyped_secret() {
    let world = World::start().await;
    world.call("GET", "/v2/images").login("alice", "wrong").send().await.expect(401);
    let session = json!({"username": "bob", "password": "wrong"});
    world.call("POST", "/kedge/v1/session").json(&session).send().await.expect(401);
    let form = "grant_type=password&username=admin&password=wrong";
    world
        .call("POST", "/v2/oauth/token")
        .text("application/x-www-form-urlencoded", form)
        .send()
        .await;
    world.call("GET", "/v2/images").login("my secret", "alice").send().await.expect(401);
    let log = until(&world, "/kedge/v1/audit", |log| log["records"][3].is_object()).await;
    let users: Vec<&Value> =
        log["records"].as_array().unwrap().iter().map(|it| &it["user"]).collect();
    assert_eq!(users, ["alice", "bob", "admin", "(unknown user)"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_export_is_signed_and_has_access_changes_that_routine_records_outnumber() {
    let world = World::start().await;
    let settings = json!({"audit_records": 1_000});
    world.send("PUT", "/kedge/v1/audit/retention", ALICE, &settings).await.expect(403);
    let kept = world.send("PUT", "/kedge/v1/audit/retention", ADMIN, &settings).await.expect(200);
    assert_eq!(kept.json()["access_changes"], 100_000);
    let grant = json!({"username": "bob", "role": "read-only", "account": "team-a"});
    assert!(world.send("POST", "/kedge/v1/role-members", ADMIN, &grant).await.status.is_success());
    let routine = Attempt {
        at: Timestamp(1),
        user: "alice".into(),
        account: "team-a".into(),
        origin: Origin { path: "/v2/images".into(), ..Origin::default() },
        outcome: "done".into(),
    };
    for _ in 0..12 {
        let change = entities::Change::Audit(audit::Change::Refused(vec![routine.clone(); 100]));
        propose(&world, Command::Entity(Box::new(change))).await;
    }
    while propose(&world, Command::Prune).await != Response::Count(0) {}

    let key = world.get("/kedge/v1/audit/key", ADMIN).await.expect(200).json();
    let der = STANDARD.decode(key["public_key"].as_str().unwrap().lines().nth(1).unwrap()).unwrap();
    let public = UnparsedPublicKey::new(&ED25519, &der[der.len() - 32..]);
    let (mut records, mut after) = (Vec::new(), 0);
    for is_end in [false, true] {
        let page = world.get(&format!("/kedge/v1/audit/export?after={after}"), ADMIN).await;
        let AuditExportPage { records: page, checkpoint } =
            serde_json::from_str(&page.expect(200).text).unwrap();
        let signature = STANDARD.decode(&checkpoint.signature).unwrap();
        public.verify(checkpoint.signed_text().as_bytes(), &signature).unwrap();
        assert_eq!((checkpoint.after, checkpoint.is_end), (after, is_end));
        assert_eq!(checkpoint.digest, AuditCheckpoint::digest_of(&page));
        after = checkpoint.last;
        records.extend(page);
    }
    assert_eq!(records[0].subject, "audit_records=1000");
    assert_eq!(records[1].subject, "bob: read-only in team-a");
    assert!(records[2].number > 200 && records.iter().any(|it| it.outcome == "dropped"));
    let listed = world.get("/kedge/v1/audit?after=0&limit=1", ADMIN).await.json();
    assert_eq!(listed["records"][0]["number"], records[2].number, "this route has no gaps");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_that_expire_within_30_days_are_reported_until_they_are_deleted() {
    let world = World::start().await;
    let now = world.app.system().now();
    for (name, life_ms) in [("soon", 29 * DAY_MS), ("later", 31 * DAY_MS), ("build", DAY_MS / 2)] {
        let key = json!({"name": name, "expires_at": now.plus_ms(life_ms).to_string()});
        world.send("POST", "/kedge/v1/api-keys", ALICE, &key).await.expect(201);
    }
    let found = finding(&world, "keys").await;
    assert!(found["message"].as_str().unwrap().contains("soon of user alice"), "{found}");
    assert_eq!(metric(&world, "kedge_api_keys_expiring").await, 1);
    let deleted = world.call("DELETE", "/v2/user/api-keys/soon").by(ALICE).send().await;
    assert!(deleted.status.is_success(), "{}", deleted.text);
    assert_eq!(finding(&world, "keys").await["level"], "ok");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_clock_jump_is_reported_and_a_stranded_report_schedule_recovers() {
    let world = World::start().await;
    assert_eq!(finding(&world, "clock").await["level"], "ok");
    world.ahead.store(3_650 * DAY_MS, Ordering::Relaxed);
    assert_eq!(finding(&world, "clock").await["level"], "warn");
    assert!(metric(&world, "kedge_clock_ahead_seconds").await > 3_649 * 86_400);

    // Two days of operation make the cluster accept the clock, as older releases did at once.
    for _ in 0..2 * 144 + 1 {
        world.ahead.fetch_add(600_000, Ordering::Relaxed);
        propose(&world, Command::Prune).await;
    }
    assert_eq!(finding(&world, "clock").await["level"], "ok");
    let put = report::Change::Put {
        account: "admin".into(),
        name: "weekly".into(),
        definition: Definition { template: "vulnerabilities".into(), ..Definition::default() },
        schedule: "0 7 * * 1".into(),
        keep_days: 30,
    };
    propose(&world, Command::Entity(Box::new(entities::Change::Report(put)))).await;
    let next_at = |list: &Value| -> Timestamp {
        list["reports"][0]["next_at"].as_str().unwrap().parse().unwrap()
    };
    world.ahead.store(0, Ordering::Relaxed);
    let next_week = world.app.system().now().plus_ms(8 * DAY_MS);
    until(&world, "/kedge/v1/reports", |list| next_at(list) < next_week).await;
}
