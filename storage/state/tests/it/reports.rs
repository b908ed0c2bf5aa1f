//! Saved reports: exclusive runs, result retention and validation.

use crate::world::{World, node, user};
use kedge_artifact::digest::Digest;
use kedge_model::command::{Command, Response, entities};
use kedge_model::limits::REPORT_DAYS_MAX;
use kedge_model::rejection::RejectionCode;
use kedge_model::report::{Answer, Change, Definition, Outcome, Run};
use kedge_model::tokens::Caller;
use kedge_state::{event, report};

fn command(change: Change) -> Command {
    Command::Entity(Box::new(entities::Change::Report(change)))
}

fn put(name: &str, keep_days: u32) -> Command {
    command(Change::Put {
        account: "acme".into(),
        name: name.into(),
        definition: Definition {
            template: "vulnerabilities".into(),
            filters: vec![("severity".into(), "high".into())],
            columns: vec!["image".into()],
        },
        schedule: "0 7 * * 1".into(),
        keep_days,
    })
}

fn begin(name: &str, is_scheduled: bool) -> Command {
    command(Change::Begin { account: "acme".into(), name: name.into(), is_scheduled })
}

fn end(id: &str, outcome: Outcome) -> Command {
    command(Change::End { account: "acme".into(), id: id.into(), outcome })
}

fn done() -> Outcome {
    Outcome::Done { document: Digest::of(b"rows of a report"), row_count: 3 }
}

/// Adds rows for the `kinds` tests.
pub(crate) fn fill(world: &mut World) {
    world.ok(user("ann", "acme"), put("weekly", 30));
    let run = run(world, node(), "weekly", true);
    world.ok(node(), end(&run.id, done()));
}

fn run(world: &mut World, caller: Caller, name: &str, is_scheduled: bool) -> Run {
    let Response::Entity(answer) = world.ok(caller, begin(name, is_scheduled)) else {
        panic!("an entity answers")
    };
    let entities::Answer::Report(Answer::Run(run)) = *answer else { panic!("it is a run") };
    *run
}

fn world() -> World {
    let mut world = World::of_version_6();
    world.raise_to(7);
    world.raise_to(8);
    world
}

#[test]
fn overlapping_runs_are_skipped_and_reported() {
    let mut world = world();
    let ann = || user("ann", "acme");
    world.ok(ann(), put("weekly", 30));
    world.ok(ann(), put("other", 30));
    let first = run(&mut world, node(), "weekly", true);
    assert_eq!(world.code(ann(), begin("weekly", false)), RejectionCode::ReportRunning);
    let second = run(&mut world, node(), "weekly", true);
    let Outcome::Skipped(why) = &second.outcome else { panic!("{second:?}") };
    assert!(why.contains(&first.begun_at.to_string()), "{why}");
    let other = run(&mut world, ann(), "other", false);
    assert_eq!(other.outcome, Outcome::Running, "nothing else waits for it");
    world.ok(node(), end(&first.id, done()));
    assert_eq!(world.code(node(), end(&first.id, done())), RejectionCode::ReportNotFound);
    assert_eq!(run(&mut world, ann(), "weekly", false).outcome, Outcome::Running);
    let events = event::list(&world.kv, &"acme".into()).unwrap();
    let kinds: Vec<&str> = events.iter().map(|event| event.kind.as_str()).take(2).collect();
    assert_eq!(kinds, ["user.report.completed", "user.report.skipped"]);
}

#[test]
fn results_expire_and_are_deleted_with_their_report() {
    let mut world = world();
    world.ok(user("ann", "acme"), put("weekly", 1));
    let first = run(&mut world, node(), "weekly", true);
    world.ok(node(), end(&first.id, done()));
    let runs = |world: &World| report::runs(&world.kv, &"acme".into()).unwrap().len();
    // Pruning follows the clock only in limited steps.
    let wait = |world: &mut World, rounds: usize| {
        for _ in 0..rounds {
            world.now = world.now.plus_ms(600_000);
            world.ok(node(), Command::Prune);
        }
        runs(world)
    };
    assert_eq!(wait(&mut world, 72), 1);
    assert_eq!(wait(&mut world, 144), 0);
    run(&mut world, node(), "weekly", true);
    let delete = || command(Change::Delete { account: "acme".into(), name: "weekly".into() });
    world.ok(user("ann", "acme"), delete());
    assert_eq!(runs(&world), 0);
    assert_eq!(world.code(user("ann", "acme"), delete()), RejectionCode::ReportNotFound);
}

#[test]
fn invalid_reports_are_rejected() {
    let mut world = world();
    let ann = || user("ann", "acme");
    for bad in [put("", 1), put(&"x".repeat(101), 1), put("a", 0), put("a", REPORT_DAYS_MAX + 1)] {
        assert_eq!(world.code(ann(), bad), RejectionCode::Limit);
    }
    assert_eq!(world.code(ann(), begin("a", false)), RejectionCode::ReportNotFound);
    world.ok(ann(), put("a", 1));
    assert_eq!(world.code(ann(), begin("a", true)), RejectionCode::Forbidden);
    assert_eq!(world.code(ann(), end("0", done())), RejectionCode::Forbidden);
}

#[test]
fn from_version_10_a_run_under_a_wrong_clock_does_not_move_the_schedule_ahead() {
    for (level, is_guarded) in [(9, false), (10, true)] {
        let mut world = world();
        (9..=level).for_each(|level| world.raise_to(level));
        world.ok(user("ann", "acme"), put("weekly", 30));
        let tomorrow = world.now.plus_ms(86_400_000);
        world.now = world.now.plus_ms(3_650 * 86_400_000);
        run(&mut world, node(), "weekly", true);
        let stored = report::get(&world.kv, &"acme".into(), "weekly").unwrap().unwrap();
        assert_eq!(stored.begun_at < tomorrow, is_guarded, "version {level}");
    }
}
