use crate::world::{World, add_image, node, result, user};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::admission;
use kedge_model::command::{
    ActivateGeneration, Command, FinishSync, PolicySeed, PutPolicy, Response,
};
use kedge_model::evaluation::{Action, Evaluation};
use kedge_model::feed::{DriverReport, Generation};
use kedge_model::job::{JobKind, JobState};
use kedge_model::limits::{
    EVALUATIONS_ADMITTED_MAX, EVALUATIONS_KEPT_MAX, IMAGE_TAGS_MAX, POLICY_VERSIONS_MAX,
};
use kedge_model::refresh::{self, VerdictUpdate};
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::{AccountName, Epoch};
use kedge_state::{driver, evaluation, event, job, policy};
use kedge_storage::keyspaces::Keyspace;
use kedge_storage::kv::View;

fn put(id: &str, create: bool, active: Option<bool>) -> Command {
    Command::PutPolicy(Box::new(PutPolicy {
        account: "acme".into(),
        policy: PolicySeed {
            id: id.into(),
            name: id.into(),
            description: String::new(),
            document: Digest::of(id.as_bytes()),
        },
        create,
        active,
    }))
}

fn put_content(id: &str, text: &str) -> Command {
    let policy = PolicySeed {
        id: id.into(),
        name: text.into(),
        description: String::new(),
        document: Digest::of(text.as_bytes()),
    };
    let put = PutPolicy { account: "acme".into(), policy, create: false, active: None };
    Command::PutPolicy(Box::new(put))
}

/// Adds rows for the `kinds` tests.
pub(crate) fn fill(world: &mut World) {
    world.ok(user("ann", "acme"), put("with versions", true, None));
    world.ok(user("ann", "acme"), put_content("with versions", "a later version"));
}

#[test]
fn policy_versions_are_recorded() {
    let mut world = World::new();
    (6..=8).for_each(|level| world.raise_to(level));
    let versions = |world: &World, id: &str| {
        let policy = policy::get(&world.kv, &"acme".into(), id).unwrap().unwrap();
        let all = policy::versions(&world.kv, &policy).unwrap().into_iter();
        all.map(|it| (it.number, it.name, it.by)).collect::<Vec<_>>()
    };
    let row = |number: u64, name: &str, by: &str| (number, name.to_owned(), by.to_owned());
    assert_eq!(versions(&world, "default"), [row(1, "Default", "")]);
    let ann = || user("ann", "acme");
    world.ok(ann(), put_content("default", "second"));
    // Neither identical content nor a change of the active policy creates a version.
    world.ok(ann(), put_content("default", "second"));
    assert_eq!(versions(&world, "default"), [row(2, "second", "ann"), row(1, "Default", "")]);
    for round in 0..POLICY_VERSIONS_MAX {
        world.ok(ann(), put_content("default", &round.to_string()));
    }
    let kept = versions(&world, "default");
    assert_eq!((kept.len(), kept[0].0), (POLICY_VERSIONS_MAX, POLICY_VERSIONS_MAX as u64 + 2));
    // Deleting a policy deletes its history.
    world.ok(ann(), put("other", true, Some(true)));
    world.ok(ann(), Command::DeletePolicy { account: "acme".into(), id: "default".into() });
    world.ok(ann(), put("default", true, None));
    assert_eq!(versions(&world, "default"), [row(1, "default", "ann")]);
}

#[test]
fn exactly_one_policy_is_active() {
    let mut world = World::new();
    let ann = || user("ann", "acme");
    let account = AccountName::from("acme");
    world.ok(ann(), put("strict", true, None));
    let active = |world: &World| policy::active(&world.kv, &account).unwrap().unwrap().id;
    assert_eq!(active(&world), "default");
    world.ok(ann(), put("strict", false, Some(true)));
    assert_eq!(active(&world), "strict");
    let count = policy::list(&world.kv, &account).unwrap().iter().filter(|p| p.active).count();
    assert_eq!(count, 1);
    assert_eq!(world.code(ann(), put("strict", false, Some(false))), RejectionCode::PolicyActive);
    assert_eq!(world.code(ann(), put("strict", true, None)), RejectionCode::PolicyExists);
    assert_eq!(world.code(ann(), put("absent", false, None)), RejectionCode::PolicyNotFound);
    let delete = |id: &str| Command::DeletePolicy { account: "acme".into(), id: id.into() };
    assert_eq!(world.code(ann(), delete("strict")), RejectionCode::PolicyActive);
    world.ok(ann(), delete("default"));
    assert_eq!(world.code(ann(), delete("default")), RejectionCode::PolicyNotFound);
}

pub(crate) fn evaluation(world: &World, action: Action) -> Evaluation {
    Evaluation {
        account: "acme".into(),
        digest: Digest::of(b"x"),
        tag: "h.io/team/app:1".into(),
        policy: "default".into(),
        document: Digest::of(b"default policy"),
        sbom: Digest::of(b"sbom"),
        generation: "g".into(),
        engine: "1".into(),
        action,
        at: world.now,
        details: Digest::of(b"details"),
    }
}

#[test]
fn evaluations_are_newest_first_bounded_and_changes_record_events() {
    let mut world = World::new();
    let early = evaluation(&world, Action::Go);
    assert_eq!(
        world.code(node(), Command::RecordEvaluation(Box::new(early))),
        RejectionCode::ImageNotFound
    );
    world.ok(user("ann", "acme"), Command::AddImage(Box::new(add_image("acme", "x"))));
    let account = AccountName::from("acme");
    for round in 0..(EVALUATIONS_KEPT_MAX + 5) {
        world.now = world.now.plus_ms(1);
        let action = if round < 3 { Action::Warn } else { Action::Stop };
        let next = evaluation(&world, action);
        world.ok(node(), Command::RecordEvaluation(Box::new(next)));
    }
    let digest = Digest::of(b"x");
    let history =
        evaluation::history(&world.kv, &account, &digest, "h.io/team/app:1", "default").unwrap();
    assert_eq!(history.len(), EVALUATIONS_KEPT_MAX);
    assert_eq!(history[0].at, world.now);
    let reported = event::list(&world.kv, &account)
        .unwrap()
        .into_iter()
        .filter(|event| event.kind == "user.checks.tag.policy_evaluation.update")
        .count();
    assert_eq!(reported, 1, "only the change from pass to fail is an event");
}

#[test]
fn a_finished_evaluation_is_stored_whole_or_not_at_all() {
    let mut world = World::new();
    world.ok(user("ann", "acme"), Command::AddImage(Box::new(add_image("acme", "x"))));
    let analysis = world.lease(JobKind::Analyze);
    let early = Command::FinishEvaluation {
        job: analysis.id,
        epoch: analysis.epoch,
        evaluations: Vec::new(),
    };
    assert_eq!(world.code(node(), early), RejectionCode::JobState, "another kind of job");
    let done = Command::FinishAnalysis {
        job: analysis.id,
        epoch: analysis.epoch,
        result: Box::new(result()),
    };
    world.ok(node(), done);
    let held = world.lease(JobKind::Evaluate);
    let finish =
        |epoch, evaluations| Command::FinishEvaluation { job: held.id, epoch, evaluations };
    let verdict = evaluation(&world, Action::Go);
    let other = Evaluation { digest: Digest::of(b"y"), ..verdict.clone() };
    let late = finish(Epoch(held.epoch.0 + 1), vec![verdict.clone()]);
    assert_eq!(world.code(node(), late), RejectionCode::LeaseLost);
    let stranger = finish(held.epoch, vec![verdict.clone(), other]);
    assert_eq!(world.code(node(), stranger), RejectionCode::JobState);
    let flood = finish(held.epoch, vec![verdict.clone(); IMAGE_TAGS_MAX + 1]);
    assert_eq!(world.code(node(), flood), RejectionCode::Limit);
    assert_eq!(
        world.code(user("ann", "acme"), finish(held.epoch, Vec::new())),
        RejectionCode::Forbidden
    );
    let stored = |world: &World| {
        let account = AccountName::from("acme");
        evaluation::history(&world.kv, &account, &verdict.digest, &verdict.tag, "default").unwrap()
    };
    assert_eq!(stored(&world), [], "a refused command stores nothing");
    world.ok(node(), finish(held.epoch, vec![verdict.clone()]));
    assert_eq!(stored(&world), std::slice::from_ref(&verdict));
    let job = job::get(&world.kv, held.id).unwrap().unwrap();
    assert_eq!(job.state, JobState::Done);
    let again = finish(held.epoch, vec![verdict.clone()]);
    assert_eq!(world.code(node(), again), RejectionCode::LeaseLost);
}

#[test]
fn a_failed_sync_reports_its_drivers_under_its_lease_and_goes_on() {
    let mut world = World::new();
    world.ok(node(), Command::SyncFeeds { force: false });
    let held = world.lease(JobKind::SyncFeeds);
    let report = |epoch| {
        let (name, error) = ("osv".into(), "no route".into());
        let reports = vec![DriverReport { name, error, ..DriverReport::default() }];
        Command::FinishSync(Box::new(FinishSync { job: held.id, epoch, generation: None, reports }))
    };
    let late = report(Epoch(held.epoch.0 + 1));
    assert_eq!(world.code(node(), late), RejectionCode::LeaseLost);
    assert_eq!(driver::reports(&world.kv).unwrap(), []);
    world.ok(node(), report(held.epoch));
    assert_eq!(driver::reports(&world.kv).unwrap()[0].error, "no route");
    let job = job::get(&world.kv, held.id).unwrap().unwrap();
    assert_eq!(job.state, JobState::Leased, "its holder says next why it failed");
}

#[test]
fn a_generation_is_activated_and_the_previous_one_kept() {
    let mut world = World::new();
    let generation = |id: &str| Generation {
        id: id.into(),
        blob: Digest::of(id.as_bytes()),
        bytes: 1,
        built_at: world.now,
        record_count: 1,
        imported: true,
    };
    let activate = |generation| {
        Command::ActivateGeneration(Box::new(ActivateGeneration {
            job: None,
            generation: Some(generation),
            drivers: Vec::new(),
        }))
    };
    let (one, two) = (generation("one"), generation("two"));
    assert_eq!(world.code(user("ann", "acme"), activate(one.clone())), RejectionCode::Forbidden);
    world.ok(user("admin", "admin"), activate(one.clone()));
    let Response::Feeds(feeds) = world.ok(user("admin", "admin"), activate(two.clone())) else {
        panic!("feeds are answered");
    };
    assert_eq!(feeds.active, Some(two.clone()));
    assert_eq!(feeds.previous, Some(one.clone()));
    let Response::Feeds(feeds) = world.ok(user("admin", "admin"), activate(two)) else {
        panic!("feeds are answered");
    };
    assert_eq!(feeds.previous, Some(one), "the same one again does not push the previous out");
}

/// Returns a world with one analyzed image and no open job, and a verdict for the image.
pub(crate) fn analyzed() -> (World, Evaluation) {
    let mut world = World::new();
    (6..=refresh::LEVEL).for_each(|level| world.raise_to(level));
    world.ok(user("ann", "acme"), Command::AddImage(Box::new(add_image("acme", "x"))));
    let held = world.lease(JobKind::Analyze);
    let (job, epoch) = (held.id, held.epoch);
    world.ok(node(), Command::FinishAnalysis { job, epoch, result: Box::new(result()) });
    let held = world.lease(JobKind::Evaluate);
    world.ok(node(), Command::FinishJob { job: held.id, epoch: held.epoch });
    let verdict = Evaluation { sbom: result().sbom_content, ..evaluation(&world, Action::Stop) };
    (world, verdict)
}

#[test]
fn a_refresh_never_overwrites_a_verdict_that_it_has_not_seen() {
    let (mut world, stop) = analyzed();
    let analyzed_at = world.image("acme", "x").analyzed_at;
    let update = |evaluation| VerdictUpdate { evaluation, replaces: None, analyzed_at };
    let reanalyzed = VerdictUpdate { analyzed_at: Some(Timestamp(0)), ..update(stop.clone()) };
    let deleted = Evaluation { digest: Digest::of(b"deleted"), ..stop.clone() };
    let batch = vec![update(deleted), reanalyzed, update(stop.clone())];
    world.ok(node(), refresh::Change::UpdateVerdicts(batch).into());
    assert_eq!(world.next(JobKind::Evaluate), None);

    let late = update(Evaluation { action: Action::Go, ..stop.clone() });
    world.ok(node(), refresh::Change::UpdateVerdicts(vec![late]).into());
    let stored = evaluation::history(&world.kv, &stop.account, &stop.digest, &stop.tag, "default");
    assert_eq!(stored.unwrap(), [stop]);
    assert!(world.next(JobKind::Evaluate).is_some());
}

#[test]
fn a_verdict_from_a_replaced_generation_is_evaluated_again() {
    let (mut world, verdict) = analyzed();
    for (active, is_queued) in [("g", false), ("newer", true)] {
        crate::feeds::sync(&mut world, Some(active), Vec::new());
        world.ok(node(), Command::RecordEvaluation(Box::new(verdict.clone())));
        assert_eq!(world.next(JobKind::Evaluate).is_some(), is_queued, "{active}");
    }
}

#[test]
fn the_history_keeps_the_first_verdict_changes_and_admissions() {
    let (mut world, first) = analyzed();
    let record = |world: &mut World, number: i64, is_admitted: bool| {
        let action = if number < 5 { Action::Go } else { Action::Warn };
        let (at, details) = (Timestamp(number), Digest::of(&number.to_be_bytes()));
        let verdict = Evaluation { action, at, details, ..first.clone() };
        world.ok(node(), Command::RecordEvaluation(Box::new(verdict.clone())));
        if is_admitted {
            world.ok(node(), admission::Change::MarkAdmitted(vec![verdict]).into());
        }
    };
    let kept = |world: &World| -> Vec<i64> {
        let history = evaluation::retention::history_of(&world.kv, &first).unwrap();
        history.iter().rev().map(|it| it.evaluation.at.0).collect()
    };
    (0..100).for_each(|number| record(&mut world, number, number == 9));
    assert_eq!(kept(&world), Vec::from_iter([0, 5, 9].into_iter().chain(70..100)));

    (100..400).for_each(|number| record(&mut world, number, number < 399));
    assert_eq!(kept(&world).len(), EVALUATIONS_KEPT_MAX + EVALUATIONS_ADMITTED_MAX);
    assert_eq!(kept(&world)[..3], [0, 5, 9]);

    let (account, digest) = (first.account, first.digest);
    world.ok(user("ann", "acme"), Command::DeleteImage { account, digest, force: true });
    assert_eq!(world.kv.prefix(&[Keyspace::AdmittedVerdicts as u8], 1).unwrap().len(), 0);
}

#[test]
fn a_policy_edit_records_no_event_for_an_earlier_build() {
    for (has_moved, event_count) in [(false, 1), (true, 0)] {
        let (mut world, stop) = analyzed();
        world.ok(node(), Command::RecordEvaluation(Box::new(stop.clone())));
        if has_moved {
            world.now = world.now.plus_ms(1);
            world.ok(user("ann", "acme"), Command::AddImage(Box::new(add_image("acme", "y"))));
        }
        let go = Evaluation { action: Action::Go, document: Digest::of(b"edited"), ..stop };
        world.ok(node(), Command::RecordEvaluation(Box::new(go)));
        let events = event::list(&world.kv, &"acme".into()).unwrap();
        let changes = events.iter().filter(|it| it.kind.ends_with("policy_evaluation.update"));
        assert_eq!(changes.count(), event_count);
    }
}
