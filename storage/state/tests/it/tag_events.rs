//! The effect of a tag's subscriptions on its events.

use crate::subscriptions::{put, world as of_version_8};
use crate::world::{World, add_image, node, result, user};
use kedge_artifact::digest::Digest;
use kedge_model::command::{
    ActivateGeneration, AddImage, ChangedVulnerabilities, Command, ImageChange, RecordChanges,
};
use kedge_model::evaluation::{Action, Evaluation};
use kedge_model::feed::Generation;
use kedge_model::job::{JobKind, Task};
use kedge_model::subscription::SubscriptionKind as Kind;
use kedge_state::event;

const TAG: &str = "h.io/team/app:1";
const ANALYSIS: &str = "user.image.analysis.completed";
const VERDICT: &str = "user.checks.tag.policy_evaluation.update";
const VULNERABILITIES: &str = "user.checks.tag.vulnerabilities.update";

/// A cluster of version 9 in which the tag has these subscriptions.
fn subscribed(switches: &[(Kind, bool)]) -> World {
    let mut world = of_version_8();
    world.raise_to(9);
    for (kind, is_active) in switches {
        world.ok(user("ann", "acme"), put(*kind, "1", *is_active));
    }
    world
}

fn submit(world: &mut World, image: AddImage) {
    world.ok(user("ann", "acme"), Command::AddImage(Box::new(image)));
}

/// Finishes the queued analyses, and the evaluations without a verdict. Tests record verdicts
/// themselves.
fn analyze(world: &mut World) {
    while let Some(job) = world.lease_next(JobKind::Analyze, 1) {
        let result = Box::new(result());
        world.ok(node(), Command::FinishAnalysis { job: job.id, epoch: job.epoch, result });
    }
    while let Some(job) = world.lease_next(JobKind::Evaluate, 1) {
        world.ok(node(), Command::FinishJob { job: job.id, epoch: job.epoch });
    }
}

fn push(world: &mut World, content: &str) {
    submit(world, add_image("acme", content));
    analyze(world);
}

fn record_verdict(world: &mut World, content: &str, action: Action) {
    let evaluation = Evaluation {
        account: "acme".into(),
        digest: Digest::of(content.as_bytes()),
        tag: TAG.into(),
        policy: "default".into(),
        document: Digest::of(b"default policy"),
        sbom: Digest::of(b"sbom"),
        generation: "g".into(),
        engine: "1".into(),
        action,
        at: world.now,
        details: Digest::of(b"details"),
    };
    world.ok(node(), Command::RecordEvaluation(Box::new(evaluation)));
}

/// Simulates new feed data that adds a vulnerability to an image.
fn refresh(world: &mut World, content: &str) {
    let generation = Generation {
        id: "g".into(),
        blob: Digest::of(b"g"),
        bytes: 7,
        built_at: world.now,
        record_count: 3,
        imported: false,
    };
    let activate =
        ActivateGeneration { job: None, generation: Some(generation), drivers: Vec::new() };
    world.ok(node(), Command::ActivateGeneration(Box::new(activate)));
    let job = world.lease_next(JobKind::Refresh, 1).unwrap();
    let change = ImageChange {
        account: "acme".into(),
        digest: Digest::of(content.as_bytes()),
        added: ChangedVulnerabilities { count: 1, ids: vec!["CVE-1".into()] },
        updated: ChangedVulnerabilities::default(),
        removed: ChangedVulnerabilities::default(),
    };
    let changes =
        RecordChanges { job: job.id, epoch: job.epoch, changes: vec![change], done: None };
    world.ok(node(), Command::RecordChanges(Box::new(changes)));
}

/// Returns one detail of each event of a type, oldest first; empty if the event lacks it.
fn event_details(world: &World, kind: &str, detail: &str) -> Vec<String> {
    let events = event::list(&world.kv, &"acme".into()).unwrap();
    let events = events.into_iter().rev().filter(|event| event.kind == kind);
    let found = events.map(|event| event.details.into_iter().find(|(key, _)| key == detail));
    found.map(|pair| pair.unwrap_or_default().1).collect()
}

#[test]
fn a_move_to_another_verdict_is_reported_once() {
    let mut world = subscribed(&[(Kind::PolicyEval, true)]);
    for (content, action) in [("a", Action::Go), ("b", Action::Warn), ("c", Action::Stop)] {
        push(&mut world, content);
        record_verdict(&mut world, content, action);
    }
    push(&mut world, "c");
    record_verdict(&mut world, "c", Action::Stop);
    assert_eq!(event_details(&world, VERDICT, "current"), ["fail"]);
    push(&mut world, "a");
    assert_eq!(
        event_details(&world, VERDICT, "current"),
        ["fail", "pass"],
        "back, without a new verdict"
    );
    record_verdict(&mut world, "a", Action::Go);
    let digests = |names: [&str; 2]| names.map(|name| Digest::of(name.as_bytes()).to_string());
    assert_eq!(event_details(&world, VERDICT, "last"), ["pass", "fail"]);
    assert_eq!(event_details(&world, VERDICT, "last_image_digest"), digests(["b", "c"]));
    assert_eq!(event_details(&world, VERDICT, "image_digest"), digests(["c", "a"]));
    assert_eq!(event_details(&world, VERDICT, "subscription_key"), [TAG; 2]);
}

#[test]
fn verdicts_may_come_in_any_order() {
    let mut world = subscribed(&[(Kind::PolicyEval, true)]);
    for content in ["a", "b", "c"] {
        push(&mut world, content);
    }
    record_verdict(&mut world, "c", Action::Stop);
    record_verdict(&mut world, "b", Action::Stop);
    assert!(event_details(&world, VERDICT, "current").is_empty());
    record_verdict(&mut world, "a", Action::Go);
    assert_eq!(event_details(&world, VERDICT, "image_digest"), [Digest::of(b"b").to_string()]);
}

#[test]
fn an_image_of_another_tag_is_evaluated_for_the_move() {
    let mut world = subscribed(&[(Kind::PolicyEval, true)]);
    submit(&mut world, AddImage { tag: "2".into(), ..add_image("acme", "b") });
    push(&mut world, "a");
    record_verdict(&mut world, "a", Action::Go);
    submit(&mut world, add_image("acme", "b"));
    let job = world.lease_next(JobKind::Evaluate, 1).unwrap();
    assert_eq!(job.task, Task::Evaluate { digest: Digest::of(b"b") });
    record_verdict(&mut world, "b", Action::Stop);
    assert_eq!(event_details(&world, VERDICT, "current"), ["fail"]);
}

#[test]
fn another_platform_is_no_move() {
    let mut world = subscribed(&[(Kind::PolicyEval, true)]);
    let mut other = add_image("acme", "b");
    other.platform.architecture = "s390x".into();
    submit(&mut world, other);
    push(&mut world, "a");
    record_verdict(&mut world, "a", Action::Go);
    record_verdict(&mut world, "b", Action::Stop);
    assert!(event_details(&world, VERDICT, "current").is_empty());
}

#[test]
fn an_analysis_is_reported_if_any_tag_is_subscribed() {
    let mut world = subscribed(&[(Kind::AnalysisUpdate, false)]);
    push(&mut world, "a");
    assert!(event_details(&world, ANALYSIS, "sbom").is_empty());
    submit(&mut world, AddImage { tag: "2".into(), ..add_image("acme", "b") });
    push(&mut world, "b");
    assert_eq!(event_details(&world, ANALYSIS, "subscription_key"), ["h.io/team/app:2"]);
}

/// Moves the tag to a failing image. That image then passes and gains a vulnerability, and the tag
/// is moved back. Returns the subscriptions named in the analysis, verdict and vulnerability
/// events.
fn story(world: &mut World) -> [Vec<String>; 3] {
    for (content, action) in [("a", Action::Go), ("b", Action::Stop)] {
        push(world, content);
        record_verdict(world, content, action);
    }
    record_verdict(world, "b", Action::Go);
    refresh(world, "b");
    push(world, "a");
    [ANALYSIS, VERDICT, VULNERABILITIES].map(|kind| event_details(world, kind, "subscription_type"))
}

#[test]
fn events_name_active_subscriptions() {
    let untouched = story(&mut subscribed(&[]));
    assert_eq!(untouched, [vec!["analysis_update"; 2], vec![""], vec![""]]);
    let active = story(&mut subscribed(&[(Kind::PolicyEval, true), (Kind::VulnUpdate, true)]));
    assert_eq!(active, [vec!["analysis_update"; 2], vec!["policy_eval"; 2], vec!["vuln_update"]]);
}

#[test]
fn version_8_writes_the_same_whatever_is_switched() {
    let batches = |is_switched: bool| {
        let start = || {
            let mut world = of_version_8();
            for kind in [Kind::PolicyEval, Kind::VulnUpdate, Kind::AnalysisUpdate] {
                let is_active = is_switched != (kind == Kind::AnalysisUpdate);
                world.ok(user("ann", "acme"), put(kind, "1", is_active));
            }
            world
        };
        let (mut world, mut replay) = (start(), start());
        assert_eq!(story(&mut world), [vec![""; 2], vec![""], vec![""]]);
        let entries = world.log.split_off(replay.log.len());
        entries.iter().map(|entry| replay.apply(entry).writes).collect::<Vec<_>>()
    };
    assert_eq!(batches(true), batches(false));
}
