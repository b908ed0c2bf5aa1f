//! What the audit log tells an auditor.

use crate::world::{ADMIN, ALICE, PASSWORD, World};
use kedge_artifact::time::Timestamp;
use kedge_model::audit::{Attempt, Change, Origin};
use kedge_model::tokens::{Caller, NodeId};
use serde_json::{Value, json};

async fn records(world: &World, path: &str) -> Vec<Value> {
    let page = world.get(path, ADMIN).await.expect(200).json();
    page["records"].as_array().unwrap().clone()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_period_has_its_records_although_some_were_written_late() {
    let world = World::start().await;
    let attempt = |second: i64| {
        let attempt = Attempt {
            at: Timestamp(second * 1_000),
            user: "ann".into(),
            account: "admin".into(),
            origin: Origin::default(),
            outcome: "forbidden".into(),
        };
        (attempt, second.to_string())
    };
    let change = Change::Record([5, 11, 25, 1, 2, 3, 4, 12, 30].map(attempt).into());
    world.app.system().handle().propose(Caller::Node(NodeId(1)), change.into()).await.unwrap();

    let period = "since=1970-01-01T00:00:10Z&until=1970-01-01T00:00:20Z";
    for (route, expected) in [("audit", "11 12"), ("audit/export", "11 25 1 2 3 4 12")] {
        let found = records(&world, &format!("/kedge/v1/{route}?{period}")).await;
        let subjects: Vec<_> = found.iter().map(|it| it["subject"].as_str().unwrap()).collect();
        assert_eq!(subjects.join(" "), expected);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_user_never_has_another_role_than_the_named_one() {
    let world = World::start().await;
    let user = json!({"username": "tom", "password": PASSWORD, "role": "read-only"});
    let created = world.send("POST", "/kedge/v1/accounts/team-a/users", ALICE, &user).await;
    assert!(created.status.is_success(), "{}", created.text);

    let log = json!(records(&world, "/kedge/v1/audit").await).to_string();
    assert!(log.contains("read-only") && !log.contains("ReadOnly"), "{log}");
    assert!(!log.contains("full-control"), "{log}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiver_is_recorded_with_its_terms() {
    let world = World::start().await;
    let exception = json!({"subject": {"vulnerability": "CVE-2030-0001"},
        "reason": "not reachable", "expires_at": "2999-01-31T00:00:00Z"});
    let put = world.send("POST", "/kedge/v1/exceptions", ALICE, &exception).await;
    assert!(put.status.is_success(), "{}", put.text);

    let record = records(&world, "/kedge/v1/audit?text=put_exception").await.remove(0);
    let changes = record["changes"].as_array().unwrap();
    assert!(changes.iter().any(|it| it["field"] == "reason" && it["after"] == "not reachable"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_weakened_rule_is_recorded_with_both_actions() {
    let world = World::start().await;
    let record = world.get("/v2/policies?detail=true", ALICE).await.expect(200).json()[0].clone();
    let path = format!("/v2/policies/{}", record["policy_id"].as_str().unwrap());

    let weakened = record.to_string().replacen(r#""STOP""#, r#""WARN""#, 1);
    let call = world.call("PUT", &path).by(ALICE).text("application/json", &weakened);
    call.send().await.expect(200);

    let newest = records(&world, "/kedge/v1/audit?text=update_policy").await.pop().unwrap();
    let [change] = newest["changes"].as_array().unwrap().as_slice() else { panic!("{newest}") };
    let text = |name: &str| change[name].as_str().unwrap();

    assert_eq!(newest["user"], "alice");
    assert!(text("before").starts_with("stop ") && text("after").starts_with("warn "), "{change}");
}
