//! Retention of audit records and admission decisions, and the details of audit records.

use crate::world::{World, node, user};
use kedge_artifact::time::Timestamp;
use kedge_model::account::AccountState;
use kedge_model::admission::{self, Decision, Mode, Outcome, Pin, Rule};
use kedge_model::audit::{self, Attempt, AuditRecord, Audited, Origin, RetentionUpdate};
use kedge_model::command::entities::Change;
use kedge_model::command::{Command, Response};
use kedge_model::event::EventRecord;
use kedge_model::limits::{ATTEMPTS_MAX, DECISIONS_MAX, EVENTS_KEPT_MAX};
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::Caller;
use kedge_model::{backup, group};
use kedge_state::audit::{after, dropped_through, latest, retention};
use kedge_state::event;
use kedge_storage::keyspaces::Keyspace;
use kedge_storage::kv::View;

fn admin() -> Caller {
    user("admin", "admin")
}

fn entity(change: Change) -> Command {
    Command::Entity(Box::new(change))
}

fn origin(path: &str) -> Origin {
    Origin { path: path.into(), ..Origin::default() }
}

fn audited(path: &str, change: Change) -> Command {
    Command::Audited(Box::new(Audited { origin: origin(path), command: entity(change) }))
}

fn of_version(level: u32) -> World {
    let mut world = World::of_version_6();
    (7..=level).for_each(|level| world.raise_to(level));
    world
}

fn set(update: RetentionUpdate) -> Change {
    Change::Audit(audit::Change::SetRetention(update))
}

/// A cluster with every retention setting at its minimum.
fn small() -> World {
    let (mut world, least) = (of_version(10), Some(1_000));
    let update = RetentionUpdate {
        audit_records: least,
        access_changes: least,
        events: least,
        admission_decisions: least,
        breakglass_decisions: least,
    };
    world.ok(admin(), entity(set(update)));
    world
}

fn prune(world: &mut World) {
    while world.ok(node(), Command::Prune) != Response::Count(0) {}
}

/// Appends records of successful requests to `path`.
fn requests(world: &mut World, path: &str, count: usize) {
    append(world, origin(path), "done", count);
}

fn append(world: &mut World, origin: Origin, outcome: &str, count: usize) {
    let attempt = Attempt {
        at: Timestamp(1),
        user: "ann".into(),
        account: "acme".into(),
        origin,
        outcome: outcome.into(),
    };
    for chunk in vec![(attempt, String::new()); count].chunks(ATTEMPTS_MAX) {
        world.ok(node(), entity(Change::Audit(audit::Change::Record(chunk.to_vec()))));
    }
}

fn records(world: &World) -> Vec<AuditRecord> {
    after(&world.kv, 0, usize::MAX).unwrap()
}

#[test]
fn routine_records_do_not_push_out_role_and_key_changes() {
    let mut world = small();
    requests(&mut world, "/kedge/v1/role-members", 1);
    requests(&mut world, "/v2/images", 1);
    requests(&mut world, "/v2/user/api-keys/ci", 1);
    requests(&mut world, "/v2/images", 1_497);
    prune(&mut world);
    let all = records(&world);
    assert_eq!(all[..3].iter().map(|it| it.number).collect::<Vec<_>>(), [1, 3, 501]);
    assert_eq!(dropped_through(&world.kv).unwrap(), 500);
    let notice = all.last().unwrap();
    assert_eq!((&*notice.origin.operation, &*notice.outcome), ("drop_audit_records", "dropped"));
    assert!(notice.subject.starts_with("498 records from 2 "), "{}", notice.subject);
    prune(&mut world);
    assert_eq!(records(&world), all, "the notice itself causes no further drop");
}

#[test]
fn from_version_21_the_operation_classifies_old_and_new_records() {
    let retained = |level: u32| {
        let mut world = small();
        for (operation, path, outcome) in [
            ("create_user_with_role", "/kedge/v1/accounts/acme/users", "done"),
            ("revoke_default_role", "/kedge/v1/accounts/acme/users", "done"),
            ("grant_team_role", "/kedge/v1/teams/web/members", "done"),
            ("grant_team_role", "/kedge/v1/teams/web/members", "forbidden"),
            ("add_image", "/v2/images", "done"),
            ("grant_role", "/kedge/v1/role-members", "done"),
        ] {
            append(&mut world, Origin { operation: operation.into(), ..origin(path) }, outcome, 1);
        }

        (11..=level).for_each(|level| world.raise_to(level));
        requests(&mut world, "/v2/images", 1_500);
        prune(&mut world);

        records(&world).iter().map(|it| it.number).filter(|number| *number <= 6).collect::<Vec<_>>()
    };

    assert_eq!(retained(20), [6]);
    assert_eq!(retained(21), [1, 2, 3, 6]);
}

#[test]
fn access_changes_are_bounded_and_their_drop_is_recorded_for_as_long() {
    let mut world = small();
    requests(&mut world, "/kedge/v1/api-keys", 2_500);
    prune(&mut world);
    assert_eq!(records(&world)[0].number, 501);
    requests(&mut world, "/v2/images", 3_000);
    prune(&mut world);
    let all = records(&world);
    assert!(all.len() <= 2_020, "{}", all.len());
    assert!(
        all.iter().any(|it| it.number == 2_501 && it.origin.operation == "drop_access_changes")
    );
}

#[test]
fn retention_needs_version_10_a_system_permission_and_values_in_range() {
    let events = |count| set(RetentionUpdate { events: Some(count), ..RetentionUpdate::default() });
    assert_eq!(of_version(9).code(admin(), entity(events(2_000))), RejectionCode::ClusterVersion);
    let mut world = small();
    assert_eq!(world.code(user("ann", "acme"), entity(events(2_000))), RejectionCode::Forbidden);
    for count in [0, 999, 200_001] {
        assert_eq!(world.code(admin(), entity(events(count))), RejectionCode::Invalid);
    }
    world.ok(admin(), audited("/kedge/v1/audit/retention", events(2_000)));
    let stored = retention(&world.kv).unwrap();
    assert_eq!((stored.events, stored.audit_records), (2_000, 1_000));
    assert_eq!(latest(&world.kv, 1).unwrap()[0].subject, "events=2000");
}

#[test]
fn from_version_10_group_records_name_role_and_account() {
    let subjects = |level| {
        let (mut world, id) = (of_version(level), [7; 16]);
        let changes = [
            group::Change::Create { id, name: "ops".into(), description: String::new() },
            group::Change::AddRoles { id, account: "acme".into(), roles: vec!["read-only".into()] },
            group::Change::AddUsers { id, users: vec!["ann".into()] },
            group::Change::RemoveRoles { id, roles: Vec::new(), accounts: vec!["acme".into()] },
        ];
        for change in changes {
            world.ok(admin(), audited("/v2/system/user-groups", Change::Group(change)));
        }
        records(&world).into_iter().map(|record| record.subject).collect::<Vec<_>>()
    };
    assert_eq!(subjects(9), ["ops", "", "ann", ""]);
    let grant = "group ops: read-only in acme";
    assert_eq!(subjects(10), ["ops", grant, "ann in group ops: read-only in acme", grant]);
}

/// Records decisions of a webhook with the rules `in an emergency` (breakglass) and `all`.
fn decide(world: &mut World, account: &str, rule_name: &str, count: usize) {
    let rule = |name: &str, mode| Rule {
        name: name.into(),
        namespaces: Vec::new(),
        labels: Vec::new(),
        service_accounts: Vec::new(),
        images: Vec::new(),
        mode,
        policy: String::new(),
        failed: Outcome::Block,
        unknown: Outcome::Block,
        pin: Pin::Off,
    };
    let put = admission::Change::Put {
        account: account.into(),
        name: "prod".into(),
        key_hash: Some([1; 32]),
        rules: vec![rule("in an emergency", Mode::Breakglass), rule("all", Mode::Policy)],
        unmatched: Outcome::Block,
    };
    world.ok(admin(), entity(Change::Admission(put)));
    let decision = Decision {
        account: account.into(),
        webhook: "prod".into(),
        answer: Outcome::Allow,
        subject: "shop/Pod/web".into(),
        reason: rule_name.into(),
        details: vec![("rule".into(), rule_name.into())],
    };
    for chunk in vec![decision; count].chunks(DECISIONS_MAX) {
        world.ok(node(), entity(Change::Admission(admission::Change::Record(chunk.to_vec()))));
    }
}

/// Adds events that are not decisions to the account `admin`.
fn other_events(world: &mut World, count: usize) {
    let (name, error) = (String::new(), String::new());
    let change = backup::Change::Tell { name, outcome: backup::Outcome::Made, error };
    for _ in 0..count {
        world.ok(node(), entity(Change::Backup(change.clone())));
    }
}

fn decisions(world: &World) -> Vec<EventRecord> {
    let mut events = event::list(&world.kv, &"admin".into()).unwrap();
    assert!(events.is_sorted_by(|newer, older| newer.id > older.id));
    events.retain(|event| event.kind.starts_with("user.admission."));
    events
}

#[test]
fn from_version_10_other_events_do_not_push_out_decisions() {
    for (level, kept) in [(9, 0), (10, 1)] {
        let mut world = of_version(level);
        decide(&mut world, "admin", "all", 1);
        other_events(&mut world, EVENTS_KEPT_MAX);
        prune(&mut world);
        assert_eq!(decisions(&world).len(), kept, "version {level}");
    }
}

#[test]
fn routine_decisions_do_not_push_out_breakglass() {
    let mut world = small();
    decide(&mut world, "admin", "all in an emergency", 1);
    decide(&mut world, "admin", "all", 2_500);
    prune(&mut world);
    let kept = decisions(&world);
    assert_eq!(kept.len(), 2_001);
    let breakglass = kept.last().unwrap();
    assert!(breakglass.details.contains(&("breakglass".into(), "true".into())));

    let (account, ids) = ("admin".into(), vec![kept[1_500].id.clone(), breakglass.id.clone()]);
    let found = event::get(&world.kv, &account, &breakglass.id).unwrap();
    assert_eq!(found.as_ref(), Some(breakglass));
    let removed = world.ok(admin(), Command::DeleteEvents { account, ids: ids.clone() });
    assert_eq!(removed, Response::Removed(ids));
    decide(&mut world, "admin", "all", 1);
    prune(&mut world);
    assert_eq!(decisions(&world).len(), 2_000, "a deleted decision frees its place");
}

#[test]
fn retained_decisions_are_deleted_with_their_account() {
    let mut world = small();
    let stored = |world: &World| world.kv.prefix(&[Keyspace::Decisions as u8], 1).unwrap().len();
    decide(&mut world, "acme", "all", 1_100);
    prune(&mut world);
    assert_eq!(stored(&world), 1);
    for state in [AccountState::Disabled, AccountState::Deleting] {
        world.ok(admin(), Command::SetAccountState { account: "acme".into(), state });
    }
    prune(&mut world);
    assert_eq!(stored(&world), 0);
}
