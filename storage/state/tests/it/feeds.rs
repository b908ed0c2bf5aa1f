//! Feed drivers and generations: settings, sync results, rollback, and the effect of new data on
//! images.

use crate::world::{World, add_image, install, machine, node, result, user};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::command::{
    ActivateGeneration, ChangedVulnerabilities, Command, FinishSync, ImageChange, PutDriver,
    PutVex, RecordChanges, Response,
};
use kedge_model::feed::{DriverReport, DriverSettings, DriverStatus, Generation};
use kedge_model::feed_sync::{Change, FeedProgress, Segments, SyncProgress};
use kedge_model::job::{Job, JobKind, JobState, Task};
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::{AccountName, Caller, Epoch};
use kedge_state::{blobs, driver, event, feed, job, vex};

fn admin() -> Caller {
    user("admin", "admin")
}

fn generation(id: &str) -> Generation {
    Generation {
        id: id.into(),
        blob: Digest::of(id.as_bytes()),
        bytes: 7,
        built_at: Timestamp(1),
        record_count: 3,
        imported: false,
    }
}

fn import(id: &str) -> Command {
    let generation = Some(generation(id));
    Command::ActivateGeneration(Box::new(ActivateGeneration {
        job: None,
        generation,
        drivers: Vec::new(),
    }))
}

fn put(name: &str, settings: DriverSettings, expect: Option<u64>) -> PutDriver {
    PutDriver { name: name.into(), settings, expect }
}

/// Runs a whole sync: requests it, leases it and finishes it with the given result.
pub(crate) fn sync(world: &mut World, id: Option<&str>, reports: Vec<DriverReport>) -> Job {
    world.ok(admin(), Command::SyncDrivers { drivers: Vec::new(), force: false });
    let job = world.lease_next(JobKind::SyncFeeds, 1).unwrap();
    let generation = id.map(generation);
    let finish = FinishSync { job: job.id, epoch: job.epoch, generation, reports };
    world.ok(node(), Command::FinishSync(Box::new(finish)));
    job
}

fn active(world: &World) -> String {
    feed::state(&world.kv).unwrap().active.unwrap().id
}

fn waiting(world: &World) -> Option<String> {
    feed::hold(&world.kv).unwrap().map(|hold| hold.waiting.id)
}

#[test]
fn driver_settings_are_versioned_and_the_token_is_not_returned() {
    let mut world = World::new();
    let settings = DriverSettings {
        enabled: Some(false),
        schedule: Some("1h".into()),
        sealed_token: vec![7, 7],
        ..DriverSettings::default()
    };
    let command = |put: PutDriver| Command::PutDriver(Box::new(put));
    let refused = world.code(user("ann", "acme"), command(put("osv", settings.clone(), None)));
    assert_eq!(refused, RejectionCode::Forbidden);
    let answer = world.ok(admin(), command(put("osv", settings.clone(), Some(0))));
    let Response::Driver(first) = answer else { panic!("a driver was expected") };
    assert!(first.settings.sealed_token.is_empty(), "answers are kept");
    assert_eq!(driver::driver(&world.kv, "osv").unwrap().unwrap().settings, settings);

    let again = command(put("osv", DriverSettings::default(), Some(0)));
    assert_eq!(world.code(admin(), again), RejectionCode::VersionConflict);
    let open = DriverSettings { enabled: Some(true), ..DriverSettings::default() };
    world.ok(admin(), command(put("osv", open.clone(), Some(first.version))));
    assert_eq!(driver::driver(&world.kv, "osv").unwrap().unwrap().settings, open);

    let long = DriverSettings { ca_pem: Some("x".repeat(16_385)), ..DriverSettings::default() };
    assert_eq!(world.code(admin(), command(put("osv", long, None))), RejectionCode::Limit);
    let mut old = World::of_version_1();
    let early = old.code(admin(), command(put("osv", DriverSettings::default(), None)));
    assert_eq!(early, RejectionCode::ClusterVersion);
}

#[test]
fn outcomes_of_drivers_add_up() {
    let mut world = World::of_version_1();
    let before = DriverStatus {
        name: "epss".into(),
        record_count: 5,
        last_success: Some(Timestamp(5)),
        error: String::new(),
    };
    let observed = ActivateGeneration { job: None, generation: None, drivers: vec![before] };
    world.ok(node(), Command::ActivateGeneration(Box::new(observed)));
    world.ok(node(), install(1, Some(machine("one"))));
    assert_eq!(driver::reports(&world.kv).unwrap()[0].record_count, 5, "known from before");

    let good = |records, at| DriverReport {
        name: "osv".into(),
        record_count: records,
        last_attempt: Some(Timestamp(at)),
        last_success: Some(Timestamp(at)),
        ..DriverReport::default()
    };
    let bad = |at| DriverReport { last_success: None, error: "gone".into(), ..good(12, at) };
    sync(&mut world, Some("a"), vec![good(10, 1)]);
    sync(&mut world, Some("b"), vec![good(12, 2)]);
    sync(&mut world, Some("b"), vec![good(12, 3)]);
    sync(&mut world, Some("b"), vec![bad(4)]);
    sync(&mut world, Some("b"), vec![bad(5)]);
    let reports = driver::reports(&world.kv).unwrap();
    let names: Vec<&str> = reports.iter().map(|report| report.name.as_str()).collect();
    assert_eq!(names, ["epss", "osv"]);
    let osv = &reports[1];
    assert_eq!((osv.record_change, osv.failure_count), (2, 2));
    assert_eq!((osv.last_attempt, osv.last_success), (Some(Timestamp(5)), Some(Timestamp(3))));
    sync(&mut world, Some("b"), vec![good(12, 6)]);
    let osv = driver::reports(&world.kv).unwrap().remove(1);
    assert_eq!((osv.failure_count, osv.error.as_str()), (0, ""));
}

#[test]
fn a_rolled_back_generation_is_not_reactivated_automatically() {
    let mut world = World::new();
    sync(&mut world, Some("good"), Vec::new());
    sync(&mut world, Some("bad"), Vec::new());
    let back = |from: &str| Command::RollBackFeeds { from: from.into() };
    assert_eq!(world.code(user("ann", "acme"), back("bad")), RejectionCode::Forbidden);
    assert_eq!(world.code(admin(), back("good")), RejectionCode::GenerationNotFound);
    world.ok(admin(), back("bad"));
    assert_eq!((active(&world).as_str(), waiting(&world).as_deref()), ("good", Some("bad")));
    assert_eq!(world.code(admin(), back("bad")), RejectionCode::GenerationNotFound, "once");
    assert_eq!(world.code(admin(), back("good")), RejectionCode::GenerationNotFound, "the last");
    assert_eq!(active(&world), "good", "a refusal changes nothing");

    sync(&mut world, Some("bad"), Vec::new());
    sync(&mut world, Some("mended"), Vec::new());
    assert_eq!((active(&world).as_str(), waiting(&world).as_deref()), ("good", Some("mended")));
    let referenced = blobs::referenced(&world.kv).unwrap();
    assert!(referenced.contains(&Digest::of(b"mended")), "it must not be collected");

    world.ok(admin(), Command::ReleaseFeeds);
    assert_eq!((active(&world).as_str(), waiting(&world)), ("mended", None));
    assert_eq!(world.code(admin(), Command::ReleaseFeeds), RejectionCode::GenerationNotFound);
    sync(&mut world, Some("next"), Vec::new());
    assert_eq!(active(&world), "next");

    world.ok(admin(), back("next"));
    world.ok(admin(), import("chosen"));
    assert_eq!((active(&world).as_str(), waiting(&world)), ("chosen", None), "a person chose it");
}

#[test]
fn a_sync_without_a_usable_generation_changes_none() {
    let mut world = World::new();
    sync(&mut world, Some("good"), Vec::new());
    let job = sync(&mut world, None, Vec::new());
    assert_eq!(active(&world), "good");
    let job = job::get(&world.kv, job.id).unwrap().unwrap();
    assert_eq!(job.state, JobState::Leased, "its holder says next why it failed");
}

fn add_analyzed(world: &mut World, name: &str) {
    world.ok(user("ann", "acme"), Command::AddImage(Box::new(add_image("acme", name))));
    let job = world.lease_next(JobKind::Analyze, 1).unwrap();
    let finish =
        Command::FinishAnalysis { job: job.id, epoch: job.epoch, result: Box::new(result()) };
    world.ok(node(), finish);
    let job = world.lease_next(JobKind::Evaluate, 1).unwrap();
    world.ok(node(), Command::FinishJob { job: job.id, epoch: job.epoch });
}

fn change(name: &str) -> ImageChange {
    let added = ChangedVulnerabilities { count: 1, ids: vec!["CVE-2030-1".into()] };
    let (account, digest) = ("acme".into(), Digest::of(name.as_bytes()));
    let (updated, removed) = (ChangedVulnerabilities::default(), ChangedVulnerabilities::default());
    ImageChange { account, digest, added, updated, removed }
}

#[test]
fn image_changes_are_reported_once_and_queue_evaluations() {
    let mut world = World::new();
    add_analyzed(&mut world, "old");
    add_analyzed(&mut world, "new");
    world.ok(admin(), import("a"));
    world.ok(admin(), import("b"));
    let first = world.lease_next(JobKind::Refresh, 1).unwrap();
    let of_a = Task::Refresh { before: None, after: Digest::of(b"a"), done: None };
    assert_eq!(first.task, of_a);
    world.ok(node(), Command::FinishJob { job: first.id, epoch: first.epoch });
    let job = world.lease_next(JobKind::Refresh, 1).unwrap();
    let referenced = blobs::referenced(&world.kv).unwrap();
    assert!(referenced.contains(&Digest::of(b"a")) && referenced.contains(&Digest::of(b"b")));

    let done = |name: &str| Some((AccountName::from("acme"), Digest::of(name.as_bytes())));
    let tell = |changes: &[&str], done, epoch| {
        let changes = changes.iter().map(|name| change(name)).collect();
        Command::RecordChanges(Box::new(RecordChanges { job: job.id, epoch, changes, done }))
    };
    let names =
        if Digest::of(b"new") < Digest::of(b"old") { ["new", "old"] } else { ["old", "new"] };
    world.ok(node(), tell(&names[..1], done(names[0]), job.epoch));
    let late = tell(&names[..1], done(names[0]), job.epoch);
    assert_eq!(world.code(node(), late), RejectionCode::JobState, "told already");
    let stale = tell(&[], None, Epoch(job.epoch.0 + 1));
    assert_eq!(world.code(node(), stale), RejectionCode::LeaseLost);

    // The worker stops, and the next worker resumes at the same position.
    world.ok(node(), Command::ReleaseJob { job: job.id, epoch: job.epoch });
    let job = world.lease_next(JobKind::Refresh, 1).unwrap();
    assert!(matches!(&job.task, Task::Refresh { done: reached, .. } if *reached == done(names[0])));
    let last = RecordChanges {
        job: job.id,
        epoch: job.epoch,
        changes: vec![change(names[1]), change("gone")],
        done: None,
    };
    world.ok(node(), Command::RecordChanges(Box::new(last)));
    assert!(world.lease_next(JobKind::Refresh, 1).is_none());

    let events = event::list(&world.kv, &"acme".into()).unwrap();
    let reported: Vec<_> = events
        .iter()
        .filter(|event| event.kind == "user.checks.tag.vulnerabilities.update")
        .collect();
    // Both images had the same tag, which points to the newer image.
    assert_eq!(reported.len(), 1);
    assert_eq!(reported[0].resource_id, "h.io/team/app:1");
    assert!(reported[0].details.contains(&("added_ids".into(), "CVE-2030-1".into())));
    let mut evaluated: Vec<Task> = Vec::new();
    while let Some(job) = world.lease_next(JobKind::Evaluate, 1) {
        evaluated.push(job.task);
    }
    assert_eq!(evaluated.len(), 2, "each image once");
}

#[test]
fn vex_documents_belong_to_an_account() {
    let mut world = World::new();
    let put = |name: &str| {
        Command::PutVex(Box::new(PutVex {
            account: "acme".into(),
            name: name.into(),
            document: Digest::of(name.as_bytes()),
            author: "us".into(),
            statement_count: 2,
        }))
    };
    world.ok(user("ann", "acme"), put("a"));
    world.ok(user("ann", "acme"), put("a"));
    assert_eq!(world.code(user("ann", "acme"), put("")), RejectionCode::Limit);
    let stored = vex::list(&world.kv, &"acme".into()).unwrap();
    assert_eq!((stored.len(), stored[0].added_by.as_str()), (1, "ann"));
    assert!(vex::list(&world.kv, &"admin".into()).unwrap().is_empty());
    assert!(blobs::referenced(&world.kv).unwrap().contains(&Digest::of(b"a")));
    let delete = || Command::DeleteVex { account: "acme".into(), name: "a".into() };
    world.ok(user("ann", "acme"), delete());
    assert_eq!(world.code(user("ann", "acme"), delete()), RejectionCode::VexNotFound);
}

fn step(change: Change) -> Command {
    Command::Entity(Box::new(kedge_model::command::entities::Change::FeedSync(change)))
}

/// Starts the sync that is waiting, and adds its rows.
pub(crate) fn fill_running_sync(world: &mut World) {
    let Job { id: job, epoch, .. } = world.lease_next(JobKind::SyncFeeds, 1).unwrap();
    let segments = Segments { manifest: generation("j").blob, blobs: vec![Digest::of(b"segment")] };
    world.ok(node(), step(Change::AddSegments { job, epoch, segments }));
    let progress = SyncProgress { job, epoch, feeds: vec![nvd_progress()] };
    world.ok(node(), step(Change::Report { progress, partial: Some(generation("j")) }));
}

fn nvd_progress() -> FeedProgress {
    FeedProgress {
        feed: "nvd".into(),
        stage: "parsing".into(),
        received_bytes: 5,
        documents_done: 1,
        document_count: 25,
        records: 9,
    }
}

#[test]
fn segments_are_kept_while_their_generation_is_in_use() {
    let mut world = World::new();
    (6..=11).for_each(|level| world.raise_to(level));
    let segment = |id: &str| Digest::of(format!("segment of {id}").as_bytes());
    for id in ["a", "b", "c", "d"] {
        world.ok(admin(), Command::SyncFeeds { force: false });
        let Job { id: job, epoch, .. } = world.lease_next(JobKind::SyncFeeds, 1).unwrap();
        let segments = Segments { manifest: generation(id).blob, blobs: vec![segment(id)] };
        let late =
            Change::AddSegments { job, epoch: Epoch(epoch.0 + 1), segments: segments.clone() };
        assert_eq!(world.code(node(), step(late)), RejectionCode::LeaseLost);
        world.ok(node(), step(Change::AddSegments { job, epoch, segments }));
        let finish =
            FinishSync { job, epoch, generation: Some(generation(id)), reports: Vec::new() };
        world.ok(node(), Command::FinishSync(Box::new(finish)));
        if id == "a" {
            assert_eq!(
                kedge_state::feed_sync::active_blobs(&world.kv).unwrap()[1..],
                [segment(id)]
            );
        }
        let Job { id: job, epoch, .. } = world.lease_next(JobKind::Refresh, 1).unwrap();
        world.ok(node(), Command::FinishJob { job, epoch });
    }
    let referenced = blobs::referenced(&world.kv).unwrap();
    assert_eq!(["a", "c", "d"].map(|id| referenced.contains(&segment(id))), [false, true, true]);
}

#[test]
fn a_running_sync_reports_progress_and_activates_what_has_arrived() {
    let mut world = World::new();
    (6..=11).for_each(|level| world.raise_to(level));
    world.ok(admin(), Command::SyncFeeds { force: false });
    let Job { id: job, epoch, .. } = world.lease_next(JobKind::SyncFeeds, 1).unwrap();
    let feeds = vec![nvd_progress()];
    let progress = SyncProgress { job, epoch, feeds: feeds.clone() };
    world.ok(node(), step(Change::Report { progress, partial: Some(generation("part")) }));
    assert_eq!(kedge_state::feed_sync::progress(&world.kv).unwrap(), feeds);
    assert_eq!((active(&world), feed::state(&world.kv).unwrap().last_sync), ("part".into(), None));
    let finish =
        FinishSync { job, epoch, generation: Some(generation("all")), reports: Vec::new() };
    world.ok(node(), Command::FinishSync(Box::new(finish)));
    assert_eq!(kedge_state::feed_sync::progress(&world.kv).unwrap(), []);
}
