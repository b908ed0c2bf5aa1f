//! Job scheduling: fairness among accounts and classes, and fencing of unresponsive workers.

use crate::world::{World, add_image, node, user};
use kedge_artifact::time::Timestamp;
use kedge_model::command::{Command, Response};
use kedge_model::image::Failure;
use kedge_model::job::{Job, JobKind, JobState};
use kedge_model::limits::{CLASS_TURN, JOBS_WOKEN_MAX, LEASE_MS_MAX};
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::{AccountName, NodeId};
use kedge_state::row::{self, Share, at};
use kedge_state::{job, schedule, version};
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Asserts that every index entry has a job and every job has its index entries.
pub(crate) fn check_indexes(world: &World) {
    let jobs = job::list(&world.kv).unwrap();
    let far = Timestamp(i64::MAX);
    let ready: BTreeSet<_> = JobKind::ALL
        .into_iter()
        .flat_map(|kind| schedule::next(&world.kv, kind, far, 1_000).unwrap())
        .map(|job| job.id)
        .collect();
    let in_state = |state| jobs.iter().filter(move |job| job.state == state);
    assert_eq!(ready, in_state(JobState::Ready).map(|job| job.id).collect());
    let held: BTreeSet<_> = schedule::leased(&world.kv, 1_000).unwrap().into_iter().collect();
    assert_eq!(held, in_state(JobState::Leased).map(|job| job.id).collect());
    for account in ["acme", "admin"] {
        let open = jobs.iter().filter(|job| !job.state.is_final() && job.account.0 == account);
        let counter = at::counter("jobs_open", &account.into());
        assert_eq!(row::counter(&world.kv, counter).unwrap(), open.count() as u64);
    }
    if version::level(&world.kv).unwrap() >= 2 {
        check_queues(world, &jobs);
    } else {
        for keyspace in [Keyspace::JobsQueued, Keyspace::JobsDelayed, Keyspace::JobsByAccount] {
            assert!(keys(world, keyspace).is_empty(), "version 1 has no {keyspace:?}");
        }
    }
}

fn keys(world: &World, keyspace: Keyspace) -> BTreeSet<Vec<u8>> {
    let found = row::keys(&world.kv, &Key::new(keyspace), usize::MAX).unwrap();
    found.into_iter().collect()
}

fn check_queues(world: &World, jobs: &[Job]) {
    assert!(keys(world, Keyspace::JobsReady).is_empty(), "version 2 has one order only");
    let of_account = jobs.iter().map(|job| at::jobs_of_account(&job.account).number(job.id.0));
    assert_eq!(keys(world, Keyspace::JobsByAccount), of_account.map(Key::build).collect());
    let mut waiting = 0;
    let mut places = BTreeSet::new();
    let mut running: BTreeMap<(JobKind, &AccountName), u64> = BTreeMap::new();
    for job in jobs {
        let kind = job.task.kind();
        if job.state == JobState::Leased {
            *running.entry((kind, &job.account)).or_default() += 1;
        }
        let is_queued = world.kv.get(&at::job_queued(job).build()).unwrap().is_some();
        let is_delayed = world.kv.get(&at::job_delayed(job).build()).unwrap().is_some();
        assert!(!(is_queued && is_delayed), "{job:?} is in two queues");
        assert_eq!(is_queued || is_delayed, job.state == JobState::Ready, "{job:?}");
        waiting += usize::from(is_queued || is_delayed);
        if is_queued {
            let share = row::get::<Share>(&world.kv, at::job_share(kind, &job.account)).unwrap();
            let share = share.unwrap_or_default();
            places.insert(at::job_by_share(kind, job.priority, share, &job.account).build());
        }
    }
    let queued = keys(world, Keyspace::JobsQueued).len() + keys(world, Keyspace::JobsDelayed).len();
    assert_eq!(queued, waiting, "no entry without its job");
    assert_eq!(keys(world, Keyspace::JobsByShare), places);
    for kind in JobKind::ALL {
        for account in ["acme", "admin"].map(AccountName::from) {
            let share = row::get::<Share>(&world.kv, at::job_share(kind, &account)).unwrap();
            let known = share.unwrap_or_default().running;
            assert_eq!(known, running.get(&(kind, &account)).copied().unwrap_or(0));
        }
    }
}

fn add(world: &mut World, account: &str, name: &str) {
    let mut image = add_image(account, &format!("{account}/{name}"));
    // Use one tag per image. The long history of a shared tag would dominate the test's run time.
    image.tag = name.to_owned();
    world.ok(user("admin", "admin"), Command::AddImage(Box::new(image)));
}

fn finish(job: &Job) -> Command {
    Command::FinishJob { job: job.id, epoch: job.epoch }
}

fn fail(job: &Job) -> Command {
    let failure = Failure { code: "c".into(), message: "m".into() };
    Command::FailJob { job: job.id, epoch: job.epoch, failure, transient: true }
}

fn stored(world: &World, job: &Job) -> Job {
    job::get(&world.kv, job.id).unwrap().unwrap()
}

/// Runs the jobs of nine accounts on four workers. Returns, for each of their jobs, the number of
/// jobs that started before it.
fn waits(flood: usize) -> Vec<usize> {
    let mut world = World::new();
    for n in 0..flood {
        add(&mut world, "flood", &n.to_string());
    }
    for account in 0..9 {
        for n in 0..20 {
            add(&mut world, &format!("calm-{account}"), &n.to_string());
        }
    }
    let mut running = VecDeque::new();
    let mut waits = Vec::new();
    let mut begun = 0;
    while waits.len() < 9 * 20 {
        if running.len() == 4 {
            let done: Job = running.pop_front().unwrap();
            world.ok(node(), finish(&done));
        }
        let job = world.lease_next(JobKind::Analyze, 1).expect("some of the jobs still wait");
        if job.account.0 != "flood" {
            waits.push(begun);
        }
        begun += 1;
        running.push_back(job);
    }
    waits
}

#[test]
fn an_account_with_ten_thousand_jobs_delays_others_at_most_twofold() {
    let (alone, beside) = (waits(0), waits(10_000));
    for (number, (alone, beside)) in alone.iter().zip(&beside).enumerate() {
        // The first few jobs cannot start before a worker is free.
        assert!(*beside <= 2 * alone + 4, "job {number} began after {beside}, alone after {alone}");
    }
    let sum = |waits: &[usize]| waits.iter().sum::<usize>();
    assert!(sum(&beside) <= 2 * sum(&alone), "{} and {}", sum(&beside), sum(&alone));
}

#[test]
fn no_account_is_skipped() {
    let mut world = World::new();
    for round in 0..3 {
        for account in 0..200 {
            add(&mut world, &format!("a{account}"), &round.to_string());
        }
    }
    for round in 1..=3 {
        let mut served = BTreeSet::new();
        for _ in 0..200 {
            let job = world.lease_next(JobKind::Analyze, 1).unwrap();
            world.ok(node(), finish(&job));
            served.insert(job.account);
        }
        assert_eq!(served.len(), 200, "in round {round} everybody had a turn");
    }
}

/// An account that submits one job at a time must not overtake waiting accounts.
#[test]
fn resubmitting_immediately_gives_no_advantage() {
    let mut world = World::new();
    for account in ["patient", "eager"] {
        add(&mut world, account, "first");
        add(&mut world, account, "second");
    }
    let mut order = Vec::new();
    for n in 0..6 {
        let job = world.lease_next(JobKind::Analyze, 1).unwrap();
        world.ok(node(), finish(&job));
        if job.account.0 == "eager" {
            add(&mut world, "eager", &n.to_string());
        }
        order.push(job.account.0);
    }
    assert_eq!(order, ["eager", "patient", "eager", "patient", "eager", "eager"]);
}

/// The test's commands create only interactive jobs, so this changes a job's class directly.
fn make_background(world: &mut World, job: &Job) {
    use kedge_model::job::Priority;
    use kedge_storage::kv::{Kv, Txn};
    let mut txn = Txn::new(&world.kv);
    let changed = Job { priority: Priority::Background, ..job.clone() };
    let share = Share::default();
    let kind = JobKind::Analyze;
    row::delete(&mut txn, at::job_queued(job)).unwrap();
    row::delete(&mut txn, at::job_by_share(kind, job.priority, share, &job.account)).unwrap();
    row::mark(&mut txn, at::job_queued(&changed)).unwrap();
    row::mark(&mut txn, at::job_by_share(kind, changed.priority, share, &job.account)).unwrap();
    row::put(&mut txn, at::job(job.id), &changed).unwrap();
    let batch = txn.into_batch();
    world.kv.apply(batch).unwrap();
}

#[test]
fn urgent_jobs_do_not_starve_other_classes() {
    let mut world = World::new();
    add(&mut world, "acme", "nobody waits for it");
    let background = world.next(JobKind::Analyze).unwrap();
    make_background(&mut world, &background);
    for n in 0..50 {
        add(&mut world, "flood", &n.to_string());
    }
    let mut turns = 1;
    loop {
        let job = world.lease_next(JobKind::Analyze, 1).unwrap();
        if job.id == background.id {
            break;
        }
        assert_eq!(job.account.0, "flood");
        turns += 1;
    }
    assert_eq!(turns, CLASS_TURN);
    check_indexes(&world);
}

#[test]
fn delayed_jobs_block_no_others_and_become_due() {
    let mut world = World::new();
    let count = JOBS_WOKEN_MAX + 10;
    for n in 0..count {
        add(&mut world, "acme", &n.to_string());
    }
    for _ in 0..count {
        let job = world.lease_next(JobKind::Analyze, 1).unwrap();
        world.ok(node(), fail(&job));
    }
    assert!(world.lease_next(JobKind::Analyze, 1).is_none(), "all wait for their back-off");
    let earliest = schedule::earliest(&world.kv, JobKind::Analyze).unwrap().unwrap();
    assert!(earliest > world.now);
    add(&mut world, "late", "x");
    assert_eq!(world.lease_next(JobKind::Analyze, 1).unwrap().account.0, "late");
    world.now = earliest;
    assert_eq!(world.next(JobKind::Analyze).unwrap().not_before, earliest);
    for _ in 0..count {
        assert_eq!(world.lease_next(JobKind::Analyze, 1).unwrap().attempts, 2);
    }
    assert!(world.lease_next(JobKind::Analyze, 1).is_none());
    check_indexes(&world);
}

#[test]
fn a_repeated_lease_request_returns_one_job() {
    let mut world = World::new();
    let ask = Command::LeaseNext {
        kind: JobKind::Analyze,
        node: NodeId(1),
        until: world.now.plus_ms(15_000),
    };
    let early = world.entry(node(), ask.clone());
    assert_eq!(world.apply(&early).response, Ok(Response::Done));
    add(&mut world, "acme", "x");
    add(&mut world, "acme", "y");
    assert!(matches!(world.apply(&early).response, Ok(Response::Job(_))), "nothing is forgotten");
    let entry = world.entry(node(), ask);
    let first = world.apply(&entry).response;
    assert_eq!(world.apply(&entry).response, first);
    assert_eq!(schedule::leased(&world.kv, 10).unwrap().len(), 2);
}

#[test]
fn a_silent_worker_loses_its_job_and_a_renewed_one_keeps_it() {
    let mut world = World::new();
    for name in ["x", "y"] {
        add(&mut world, "acme", name);
        world.lease_next(JobKind::Analyze, 1).unwrap();
    }
    let seen = job::held(&world.kv, 10).unwrap();
    let held: Vec<_> = seen.iter().map(|held| (held.job, held.epoch, held.until)).collect();
    let renewed = &seen[0];
    // A worker whose clock is behind requests an expiry in the past.
    let (job, epoch) = (renewed.job, renewed.epoch);
    world.ok(node(), Command::RenewLease { job, epoch, until: Timestamp(0) });
    assert_eq!(world.code(user("ann", "acme"), expire(&held)), RejectionCode::Forbidden);
    assert_eq!(world.ok(node(), expire(&held)), Response::Count(1));
    let jobs = job::list(&world.kv).unwrap();
    let state = |id| jobs.iter().find(|job| job.id == id).unwrap().state;
    assert_eq!(state(renewed.job), JobState::Leased, "it was heard of since");
    assert_eq!(state(seen[1].job), JobState::Ready);
    assert_eq!(world.next(JobKind::Analyze).unwrap().id, seen[1].job, "and at once");
    assert_eq!(world.ok(node(), expire(&held)), Response::Count(0), "once is enough");
    let late = Command::FinishJob { job: seen[1].job, epoch: seen[1].epoch };
    assert_eq!(world.code(node(), late), RejectionCode::LeaseLost);
    check_indexes(&world);
}

fn expire(held: &[(kedge_model::tokens::JobId, kedge_model::tokens::Epoch, Timestamp)]) -> Command {
    Command::ExpireHeld { held: held.to_vec() }
}

#[test]
fn too_many_silent_leases_in_one_command_are_refused() {
    let mut world = World::new();
    let one = (kedge_model::tokens::JobId(1), kedge_model::tokens::Epoch(1), world.now);
    let refused = world.refused(node(), expire(&[one; 1_001]));
    assert_eq!(refused.code, RejectionCode::Limit);
    assert!(refused.message.contains("(limit: 1000)"), "{refused}");
    assert_eq!(
        world.ok(node(), expire(&[one; 1_000])),
        Response::Count(0),
        "unknown ones are none"
    );
}

#[test]
fn every_renewal_moves_the_end_and_stays_near_the_entry_s_time() {
    let mut world = World::new();
    add(&mut world, "acme", "x");
    let job = world.lease_next(JobKind::Analyze, 1).unwrap();
    let end = |world: &World| stored(world, &job).lease.unwrap().until;
    let renew = |until| Command::RenewLease { job: job.id, epoch: job.epoch, until };
    let mut last = end(&world);
    for asked in [world.now, Timestamp(i64::MAX), Timestamp(i64::MAX), Timestamp(i64::MIN)] {
        world.ok(node(), renew(asked));
        let now = end(&world);
        assert!(now > last, "{now} after {last}");
        assert!(now <= world.now.plus_ms(2 * LEASE_MS_MAX));
        last = now;
    }
    // A clock that went back a day must not leave an expiry that is a day away.
    world.now = world.now.plus_ms(-24 * 3_600_000);
    world.ok(node(), renew(world.now.plus_ms(15_000)));
    assert!(end(&world) <= world.now.plus_ms(2 * LEASE_MS_MAX));
}

#[test]
fn queue_position_counts_jobs_of_the_same_account() {
    let mut world = World::new();
    for name in ["x", "y", "z"] {
        add(&mut world, "acme", name);
    }
    let jobs = job::of_account(&world.kv, &"acme".into(), None, 10).unwrap();
    let ahead: Vec<_> = jobs.iter().map(|job| job::ahead(&world.kv, job).unwrap()).collect();
    assert_eq!(ahead, [Some(2), Some(1), Some(0)], "newest first");
    world.lease_next(JobKind::Analyze, 1).unwrap();
    let first = stored(&world, &jobs[2]);
    assert_eq!(job::ahead(&world.kv, &first).unwrap(), None);
}

#[test]
fn jobs_of_an_account_come_in_pages_newest_first() {
    for mut world in [World::new(), World::of_version_1()] {
        for n in 0..5 {
            add(&mut world, "acme", &n.to_string());
            add(&mut world, "acmes", &n.to_string());
        }
        let account = AccountName::from("acme");
        let page = |before, limit| job::of_account(&world.kv, &account, before, limit).unwrap();
        let all = page(None, 100);
        assert_eq!(all.len(), 5);
        assert!(all.is_sorted_by(|a, b| a.id > b.id));
        assert!(all.iter().all(|job| job.account == account));
        let first = page(None, 2);
        let second = page(Some(first[1].id), 2);
        assert_eq!([first, second].concat(), all[..4]);
    }
}
