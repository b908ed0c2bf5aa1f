use crate::work::{Script, Waits, pool};
use crate::world::{PACE, World};
use kedge_actors::analyzers::lease_watch::{self, LeaseWatch};
use kedge_artifact::time::{DAY_MS, HOUR_MS};
use kedge_model::command::{Command, Response};
use kedge_model::job::{Job, JobKind, JobState};
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::NodeId;
use ractor::{Actor, ActorRef};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::time::Instant;

async fn watch(world: &World) -> ActorRef<lease_watch::Message> {
    let arguments = (Arc::clone(&world.shared), world.duty.subscribe());
    LeaseWatch::spawn(None, LeaseWatch, arguments).await.unwrap().0
}

/// Leases the waiting job to a nonexistent node.
async fn lease_to_a_stranger(world: &World) -> Job {
    let until = world.shared.now().plus_ms(15_000);
    let lease = Command::LeaseNext { kind: JobKind::Analyze, node: NodeId(77), until };
    let answer = world.shared.propose(lease).await.unwrap();
    let Response::Job(job) = answer else { panic!("no job but {answer:?}") };
    *job
}

#[tokio::test(flavor = "multi_thread")]
async fn a_silent_workers_job_is_taken_over_and_its_late_result_refused() {
    let world = World::new().await;
    let script = Script::new();
    world.add("one").await;
    let lost = lease_to_a_stranger(&world).await;
    let started = Instant::now();
    let _watch = watch(&world).await;
    let jobs = world.until(|jobs| jobs[0].state == JobState::Ready).await;
    assert!(started.elapsed() >= PACE.lease, "no lease ends early");
    assert_eq!(jobs[0].failure.as_ref().unwrap().code, "lease_expired");
    let late = Command::FinishJob { job: lost.id, epoch: lost.epoch };
    let refused = world.shared.propose(late.clone()).await.unwrap_err();
    assert!(
        matches!(&refused, kedge_cluster::ProposeError::Rejected(r) if r.code == RejectionCode::LeaseLost),
        "{refused}"
    );
    script.gate.add_permits(1);
    world.forward(60_000);
    let _pool = pool(&world, Waits(Arc::clone(&script)), 1).await;
    let jobs = world.until(|jobs| jobs[0].state == JobState::Done).await;
    assert_eq!((jobs[0].attempts, jobs[0].epoch.0), (2, 2));
    world.shared.propose(late).await.unwrap_err();
}

#[tokio::test(flavor = "multi_thread")]
async fn clocks_that_jump_cost_no_attempt() {
    let world = World::new().await;
    let script = Script::new();
    world.add("one").await;
    let _watch = watch(&world).await;
    let _pool = pool(&world, Waits(Arc::clone(&script)), 1).await;
    let mut until = world.until(|jobs| jobs[0].state == JobState::Leased).await[0].lease.clone();
    let begin = Instant::now();
    for jump in [HOUR_MS, -HOUR_MS, DAY_MS, -DAY_MS, -HOUR_MS, DAY_MS].into_iter().cycle() {
        // Long enough for a lease to expire.
        if begin.elapsed() > PACE.lease + PACE.slack + PACE.watch {
            break;
        }
        world.forward(jump);
        // Renewed twice under the new clock.
        for _ in 0..2 {
            let moved = world.until(|jobs| jobs[0].lease != until).await;
            assert_eq!(moved[0].state, JobState::Leased, "after a jump of {jump} ms");
            until.clone_from(&moved[0].lease);
        }
    }
    script.gate.add_permits(1);
    let jobs = world.until(|jobs| jobs[0].state == JobState::Done).await;
    assert_eq!((jobs[0].attempts, script.started.load(Ordering::SeqCst)), (1, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn work_whose_lease_is_lost_is_stopped() {
    let world = World::new().await;
    let script = Script::new();
    world.add("one").await;
    let _pool = pool(&world, Waits(Arc::clone(&script)), 1).await;
    let held = world.until(|jobs| jobs[0].state == JobState::Leased).await.remove(0);
    world.shared.propose(Command::CancelJob { job: held.id }).await.unwrap();
    // The gate never opens, so only losing the lease frees the permit for the next job.
    world.add("two").await;
    world.until(|jobs| jobs[1].state == JobState::Leased).await;
    assert_eq!(world.jobs()[0].state, JobState::Cancelled);
}
