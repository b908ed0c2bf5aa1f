//! Tests with paused time, which advances only when all tasks are idle.

use super::*;
use crate::runtime::status::{ActorState, ActorStatus};
use crate::runtime::supervisor::{Branch, TreeContext};
use kedge_model::tokens::NodeId;
use ractor::ActorCell;
use std::collections::HashMap;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

const INTERVAL: Duration = Duration::from_secs(100);

/// A run in progress, which the test ends.
struct Started {
    subject: &'static str,
    /// The number of runs that the worker's state has seen, including this one.
    run_count: u32,
    at: Instant,
    /// Dropping this makes the run panic.
    end: oneshot::Sender<Result<u64, Fault>>,
}

#[derive(Clone)]
struct Bench {
    subjects: Arc<Mutex<Vec<&'static str>>>,
    started: mpsc::UnboundedSender<Started>,
}

impl Bench {
    async fn run(&self, subject: &'static str, run_count: &mut u32) -> Result<u64, Fault> {
        *run_count += 1;
        let (end, ended) = oneshot::channel();
        let started = Started { subject, run_count: *run_count, at: Instant::now(), end };
        assert!(self.started.send(started).is_ok());
        ended.await.expect("a bug in the task")
    }
}

/// Advances time, pausing at each timer until the work that it woke is done.
async fn pass(time: Duration) {
    tokio::time::sleep(time).await;
}

async fn end(run: Started, result: Result<u64, Fault>) {
    run.end.send(result).unwrap();
    pass(Duration::from_millis(1)).await;
}

fn broken() -> Fault {
    Fault::permanent("broken", 500, "it is broken")
}

struct World {
    tasks: Tasks,
    root: Branch,
    cell: ActorCell,
    duty: watch::Sender<Duty>,
    subjects: Arc<Mutex<Vec<&'static str>>>,
    started: mpsc::UnboundedReceiver<Started>,
}

impl World {
    /// Starts a leader's task that runs two workers at a time. `configure` can change it.
    async fn new(subjects: &[&'static str], configure: fn(Task) -> Task) -> Self {
        let subjects = Arc::new(Mutex::new(subjects.to_vec()));
        let (sender, started) = mpsc::unbounded_channel();
        let bench = Bench { subjects: Arc::clone(&subjects), started: sender };
        let task = Task {
            name: "task",
            schedule: Schedule::NowAndEvery(INTERVAL),
            runs_on: RunsOn::Leader,
            failure: "failed on purpose",
            work: Work::per_subject(
                &bench,
                2,
                |bench| Ok(bench.subjects.lock().clone()),
                |bench, subject, run_count| Box::pin(bench.run(subject, run_count)),
            ),
        };

        let (duty, duty_receiver) = watch::channel(Duty::alone(NodeId(1)));
        let tasks = Tasks::new(duty_receiver, Metrics::default());
        let (fatal, _) = mpsc::unbounded_channel();
        let context =
            TreeContext { metrics: Metrics::default(), fatal, is_stopping: Arc::default() };
        let root = Branch::new("root", &context);
        root.add(tasks.register(configure(task)));

        let cell = root.start_root().await.unwrap();
        Self { tasks, root, cell, duty, subjects, started }
    }

    /// Needs a timeout, because timers fire forever in paused time.
    async fn next_run(&mut self) -> Started {
        let started = tokio::time::timeout(INTERVAL * 3, self.started.recv()).await;
        started.expect("a run starts").expect("the task exists")
    }

    async fn next_runs(&mut self, count: usize) -> HashMap<&'static str, Started> {
        let mut runs = HashMap::new();
        for _ in 0..count {
            let run = self.next_run().await;
            runs.insert(run.subject, run);
        }
        runs
    }

    fn has_started_run(&self) -> bool {
        !self.started.is_empty()
    }

    fn status(&self) -> TaskStatus {
        self.tasks.status().remove(0)
    }

    fn actor(&self, path: &[&str]) -> Option<ActorStatus> {
        let actors = self.root.record.descendants(&self.duty.borrow());
        actors.into_iter().find(|actor| actor.path == path)
    }

    fn lead(&self, is_leader: bool) {
        self.duty.send_modify(|duty| duty.is_leader = is_leader);
    }
}

#[tokio::test(start_paused = true)]
async fn a_task_runs_at_its_interval_and_keeps_its_last_result() {
    let start = Instant::now();
    let mut world =
        World::new(&[""], |task| Task { schedule: Schedule::Every(INTERVAL), ..task }).await;
    let intervals = INTERVAL..=INTERVAL.mul_f64(1.1);

    let first = world.next_run().await;
    let first_at = first.at;
    assert!(intervals.contains(&(first_at - start)));
    assert!(world.status().is_running);
    end(first, Ok(7)).await;
    assert_eq!(world.status().last.unwrap().result, Ok(7));
    assert!(!world.status().is_running);

    let last_success = world.status().last_success.unwrap();
    let second = world.next_run().await;
    assert!(intervals.contains(&(second.at - first_at)));
    end(second, Err(broken())).await;
    assert_eq!(world.status().last.unwrap().result, Err(broken()));
    assert_eq!(world.status().last_success, Some(last_success));
}

#[tokio::test(start_paused = true)]
async fn a_request_during_a_run_starts_one_more_run_after_it() {
    let mut world = World::new(&[""], |task| task).await;
    let first = world.next_run().await;

    pass(INTERVAL * 3).await;
    assert!(world.tasks.run_now("task"));
    pass(Duration::from_millis(1)).await;
    assert!(!world.has_started_run(), "runs never overlap");

    end(first, Ok(1)).await;
    let second = world.started.try_recv().unwrap();
    end(second, Ok(1)).await;
    assert!(!world.has_started_run(), "missed intervals are skipped");
}

#[tokio::test(start_paused = true)]
async fn only_the_leader_runs_and_a_new_term_starts_with_new_state() {
    let mut world = World::new(&["a"], |task| task).await;
    end(world.next_run().await, Ok(1)).await;

    world.lead(false);
    assert!(!world.tasks.run_now("task"));
    pass(INTERVAL * 5).await;
    assert!(!world.has_started_run());
    assert_eq!(world.actor(&["task"]).unwrap().state, ActorState::Standby);

    let elected = Instant::now();
    world.lead(true);
    let run = world.next_run().await;
    assert_eq!(run.at, elected);
    assert_eq!(run.run_count, 1);
}

#[tokio::test(start_paused = true)]
async fn queued_workers_do_not_start_after_the_leadership_is_lost() {
    let mut world = World::new(&["a", "b", "c"], |task| task).await;
    let runs = world.next_runs(2).await;

    world.lead(false);
    for run in runs.into_values() {
        end(run, Ok(1)).await;
    }

    assert!(!world.has_started_run());
    assert_eq!(world.status().last_success, None, "one subject was not processed");
}

#[tokio::test(start_paused = true)]
async fn a_hanging_worker_delays_no_other() {
    let mut world = World::new(&["hanging", "b"], |task| task).await;
    let mut runs = world.next_runs(2).await;
    end(runs.remove("b").unwrap(), Ok(1)).await;

    for run_count in 2..5 {
        let run = world.next_run().await;
        assert_eq!(run.subject, "b");
        assert_eq!(run.run_count, run_count);
        end(run, Ok(1)).await;
    }
    assert_eq!(world.status().last_success, None, "one subject has never finished");

    end(runs.remove("hanging").unwrap(), Ok(1)).await;
    assert_eq!(world.status().last.unwrap().result, Ok(5));
}

#[tokio::test(start_paused = true)]
async fn a_panic_restarts_only_its_worker_with_new_state() {
    let mut world = World::new(&["a", "b"], |task| task).await;
    for run in world.next_runs(2).await.into_values() {
        end(run, Ok(1)).await;
    }
    let mut runs = world.next_runs(2).await;

    let panicked_at = Instant::now();
    drop(runs.remove("a"));
    let retry = world.next_run().await;
    assert_eq!(retry.subject, "a");
    assert_eq!(retry.run_count, 1);
    assert!(retry.at - panicked_at < INTERVAL / 10);

    end(retry, Ok(1)).await;
    end(runs.remove("b").unwrap(), Ok(1)).await;
    assert_eq!(world.next_runs(2).await["b"].run_count, 3);

    let task = world.actor(&["task"]).unwrap();
    assert_eq!(task.restart_count, 1);
    assert!(
        task.last_restart.unwrap().message.starts_with("a: the task panicked: a bug in the task")
    );
    assert_eq!(world.actor(&["task", "a"]).unwrap().restart_count, 1);
    assert_eq!(world.actor(&["task", "b"]).unwrap().restart_count, 0);
}

#[tokio::test(start_paused = true)]
async fn a_worker_that_always_panics_backs_off_to_the_interval() {
    let mut world = World::new(&["a"], |task| task).await;

    let mut starts = Vec::new();
    for _ in 0..20 {
        starts.push(world.next_run().await.at);
    }
    pass(Duration::from_millis(1)).await;

    assert!(starts[19] - starts[18] >= INTERVAL);
    assert_eq!(world.actor(&["task", "a"]).unwrap().state, ActorState::Restarting);
    assert_eq!(world.actor(&["task"]).unwrap().state, ActorState::Failing);
}

#[tokio::test(start_paused = true)]
async fn a_task_fails_until_its_failing_subject_is_removed() {
    let mut world = World::new(&["a", "b"], |task| Task {
        work: task.work.pause_after_error(INTERVAL * 10),
        ..task
    })
    .await;
    let mut runs = world.next_runs(2).await;
    end(runs.remove("a").unwrap(), Err(broken())).await;
    end(runs.remove("b").unwrap(), Ok(1)).await;

    let run = world.next_run().await;
    assert_eq!(run.subject, "b");
    end(run, Ok(1)).await;
    assert_eq!(world.status().last.unwrap().result.unwrap_err().message, "a: it is broken");

    world.subjects.lock().remove(0);
    end(world.next_run().await, Ok(1)).await;
    assert_eq!(world.status().last.unwrap().result, Ok(1));
    assert_eq!(world.actor(&["task", "a"]), None);
}

#[tokio::test(start_paused = true)]
async fn subjects_with_a_backlog_take_turns() {
    let mut world = World::new(&["a", "b", "c"], |task| {
        let work = Work { concurrency: 1, ..task.work.repeat_until_idle() };
        Task { work, ..task }
    })
    .await;

    let mut order = Vec::new();
    for count in [5, 5, 0, 0, 5, 0] {
        let run = world.next_run().await;
        order.push(run.subject);
        end(run, Ok(count)).await;
    }

    assert_eq!(order, ["a", "b", "c", "a", "b", "b"]);
    assert_eq!(world.status().last.unwrap().result, Ok(15));
}

#[tokio::test(start_paused = true)]
async fn a_restarted_scheduler_repeats_its_open_round() {
    let mut world =
        World::new(&["a"], |task| Task { schedule: Schedule::Every(INTERVAL), ..task }).await;
    let first = world.next_run().await;

    assert!(world.root.record.find(&["task"]).unwrap().request_panic());
    let second = world.next_run().await;

    assert!(first.end.is_closed(), "the old run was canceled");
    assert!(second.at - first.at < INTERVAL / 10);
}

#[tokio::test(start_paused = true)]
async fn a_stop_cancels_the_current_run() {
    let mut world = World::new(&["a"], |task| task).await;
    let run = world.next_run().await;

    world.cell.stop_and_wait(None, None).await.unwrap();

    assert!(run.end.is_closed());
}
