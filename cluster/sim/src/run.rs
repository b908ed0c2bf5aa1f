//! One simulation run: start a cluster, apply the planned faults (`inject`), then stop the faults
//! and check that the cluster recovers (`heal`). Every event is passed to the invariants. `history`
//! also formats each event for the trace.

mod heal;
mod history;
mod inject;

use std::cell::Cell;
use std::sync::Arc;
use std::sync::Once;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};

use kedge_cluster::simulation;
use kedge_model::command::{Command, Response};
use kedge_model::tokens::{Caller, NodeId, RequestId};

use crate::client::Client;
use crate::events::{Ended, Event, EventKind};
use crate::invariants::{self, Invariant};
use crate::limits::{ELECTION_MS_MAX, NODES_MAX, STEPS, TICK_MS};
use crate::machine::{Machine, Setup, StepOutcome};
use crate::network::{Delivery, Network, Tamper};
use crate::operations::{self, Slot, classify_result};
use crate::plan::Plan;
use crate::random::Random;
use crate::report::{Failure, Summary};
use crate::trace::Trace;
use crate::worker::{self, WorkerBehavior};
use crate::world::World;

/// Start time of every simulation, in milliseconds since the Unix epoch. Leaves room for a day of
/// clock skew in either direction.
const WALL_START_MS: i64 = 1_800_000_000_000;

/// A deliberate bug, to test that an invariant detects it.
pub enum Sabotage {
    /// All disks report successful syncs without persisting anything.
    LyingDisks,
    /// Messages are altered in transit.
    Forger(Box<dyn Tamper>),
    /// The lease monitor expires leases after this many milliseconds.
    EarlyLeaseExpiry(u64),
}

pub struct Config {
    pub seed: u64,
    /// Duration of the fault phase, in seconds.
    pub steps: u64,
    /// Overrides the faults drawn from the seed.
    pub plan: Option<Plan>,
    pub sabotage: Option<Sabotage>,
    /// Keep the full trace.
    pub keep_trace: bool,
}

impl Config {
    #[must_use]
    pub const fn new(seed: u64) -> Self {
        Self { seed, steps: STEPS, plan: None, sabotage: None, keep_trace: false }
    }
}

pub struct RunResult {
    pub outcome: Result<Summary, Box<Failure>>,
    /// The full trace, if `keep_trace` was set.
    pub trace: Vec<String>,
}

struct Run {
    folder: String,
    seed: u64,
    steps: u64,
    now_ms: u64,
    wall: Arc<AtomicI64>,
    world: World,
    network: Network,
    machines: Vec<Machine>,
    clients: Vec<Client>,
    order: Random,
    chance: Random,
    manners: WorkerBehavior,
    rules: Vec<Box<dyn Invariant>>,
    trace: Trace,
    summary: Summary,
    acknowledged: Vec<(RequestId, u64)>,
    begun: std::collections::BTreeMap<u64, RequestId>,
}

type BoxedFailure = Box<Failure>;

/// Runs the simulation for one seed.
///
/// # Panics
/// If a temporary directory or a runtime cannot be created.
#[must_use]
pub fn run(config: Config) -> RunResult {
    note_panics();
    let folder = scratch();
    let (mut run, plan) = Run::new(config, folder.path());
    let _entered = simulation::enter(std::rc::Rc::new(run.world.clone()));
    let outcome = run.all(&plan).map(|()| run.finish());
    // Drop the nodes before their world.
    run.machines.clear();
    RunResult { outcome, trace: run.trace.all().to_vec() }
}

/// Creates a temporary directory, in memory if possible.
fn scratch() -> tempfile::TempDir {
    let memory = std::path::Path::new("/dev/shm");
    let made = if memory.is_dir() { tempfile::tempdir_in(memory) } else { tempfile::tempdir() };
    made.expect("failed to create a temporary directory")
}

thread_local! {
    static PANICS: Cell<Option<String>> = const { Cell::new(None) };
}

/// Records task panics. The runtime catches them, but they must fail the simulation.
fn note_panics() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let before = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            PANICS.set(Some(info.to_string()));
            before(info);
        }));
    });
    PANICS.set(None);
}

impl Run {
    fn new(config: Config, folder: &std::path::Path) -> (Self, Plan) {
        let seed = Random::new(config.seed);
        let mut shape = seed.part("shape", 0);
        // Usually three nodes, sometimes five.
        let count = if shape.chance(250) { NODES_MAX } else { 3 };
        let nodes: Vec<NodeId> = (1..=count).map(NodeId).collect();
        let network = Network::new(seed.part("network", 0));
        let wall = Arc::new(AtomicI64::new(WALL_START_MS));
        let setup = Setup {
            cluster: *b"simulated  nodes",
            members: nodes.clone(),
            network: network.clone(),
            snapshot_every_entries: *shape.pick(&[15, 40, 120, 400]),
            wall: Arc::clone(&wall),
        };
        let machine = |node: &NodeId| {
            Machine::new(*node, folder.join(format!("node-{}", node.0)), setup.clone())
        };
        let machines: Vec<Machine> = nodes.iter().map(machine).collect();
        let clients = (1..=shape.between(3, 8))
            .map(|number| Client::new(number, seed.part("client", number)))
            .collect();
        let mut manners = WorkerBehavior::good(Arc::new(AtomicBool::new(false)));
        match config.sabotage {
            Some(Sabotage::LyingDisks) => machines.iter().for_each(|m| m.disk.lie()),
            Some(Sabotage::Forger(tamper)) => network.set_tamper(tamper),
            Some(Sabotage::EarlyLeaseExpiry(patience_ms)) => manners.patience_ms = patience_ms,
            None => {}
        }
        let drawn = || Plan::draw(&mut seed.part("plan", 0), &nodes, 4_000, config.steps);
        let plan = config.plan.unwrap_or_else(drawn);
        let summary = Summary { seed: config.seed, nodes_count: nodes.len(), ..Summary::default() };
        let run = Self {
            folder: folder.display().to_string(),
            seed: config.seed,
            steps: config.steps,
            now_ms: 0,
            wall,
            world: World::new(&seed, &nodes),
            network,
            machines,
            clients,
            order: seed.part("order", 0),
            chance: seed.part("chance", 0),
            manners,
            rules: invariants::all(),
            trace: if config.keep_trace { Trace::complete() } else { Trace::default() },
            summary,
            acknowledged: Vec::new(),
            begun: std::collections::BTreeMap::new(),
        };
        (run, plan)
    }

    fn all(&mut self, plan: &Plan) -> Result<(), BoxedFailure> {
        self.prepare()?;
        let end_ms = self.now_ms + self.steps * 1_000;
        let start_ms = self.now_ms;
        let mut faults = plan.faults.iter().peekable();
        while self.now_ms < end_ms {
            // Plan times are relative to the end of cluster setup.
            let planned_ms = self.now_ms - start_ms + 4_000;
            while let Some((_, fault)) = faults.next_if(|(at_ms, _)| *at_ms <= planned_ms) {
                self.inject(fault)?;
            }
            self.tick(false)?;
        }
        self.heal()
    }

    /// Starts and initializes the cluster, without faults.
    fn prepare(&mut self) -> Result<(), BoxedFailure> {
        for number in 0..self.machines.len() {
            self.start(number)?;
        }
        for (number, (caller, command)) in operations::preparations().into_iter().enumerate() {
            let request = RequestId([0xf0 + u8::try_from(number).unwrap_or(0); 16]);
            let deadline = self.now_ms + ELECTION_MS_MAX;
            let mut slot: Option<Slot> = None;
            loop {
                self.tick_without_clients()?;
                match slot.as_ref().and_then(Slot::take) {
                    Some(Ended::Applied(Ok(_))) => break,
                    Some(Ended::Applied(Err(error))) => {
                        return Err(self.broken("the cluster is set up", error.to_string()));
                    }
                    Some(Ended::Read(..) | Ended::Failed(_) | Ended::Unknown(_)) => slot = None,
                    None => {}
                }
                if self.now_ms > deadline {
                    let reason = format!(
                        "setup did not finish within {ELECTION_MS_MAX} ms, although no fault \
                         was injected"
                    );
                    return Err(self.broken("the cluster is set up", reason));
                }
                if slot.is_none() {
                    slot = self.propose(request, caller.clone(), &command);
                }
            }
        }
        Ok(())
    }

    fn propose(&self, request: RequestId, caller: Caller, command: &Command) -> Option<Slot> {
        let machine = self.machines.iter().find(|machine| machine.handle().is_some())?;
        let handle = machine.handle()?.clone();
        let slot = Slot::default();
        let (answer, command) = (slot.clone(), command.clone());
        machine.spawn(async move {
            answer.put(classify_result(handle.propose_with(request, caller, command).await));
        });
        Some(slot)
    }

    /// Advances one tick: delivers messages, runs nodes and clients, and checks the invariants.
    fn tick(&mut self, is_healing: bool) -> Result<(), BoxedFailure> {
        self.tick_without_clients()?;
        for number in 0..self.clients.len() {
            let happened = self.clients[number].step(self.now_ms, &self.machines, is_healing);
            for what in happened {
                self.see(what)?;
            }
        }
        Ok(())
    }

    fn tick_without_clients(&mut self) -> Result<(), BoxedFailure> {
        self.now_ms += TICK_MS;
        self.wall.fetch_add(TICK_MS.cast_signed(), Ordering::Relaxed);
        for delivery in self.network.advance(self.now_ms) {
            if let Delivery::Request { from, to, request, reply } = delivery {
                match self.machines.iter().find(|machine| machine.node == to) {
                    Some(machine) => machine.deliver(from, request, reply),
                    None => reply.refuse(),
                }
            }
        }
        let mut order: Vec<usize> = (0..self.machines.len()).collect();
        self.order.shuffle(&mut order);
        for number in order {
            self.run_machine(number)?;
        }
        for line in self.network.take_events() {
            self.trace.note(self.now_ms, &line);
        }
        Ok(())
    }

    fn run_machine(&mut self, number: usize) -> Result<(), BoxedFailure> {
        let now_ms = self.now_ms;
        let machine = &mut self.machines[number];
        let node = machine.node;
        self.world.run(node, machine.sync_ms);
        if !machine.is_on() {
            let is_due = now_ms >= machine.starts_at_ms && !machine.is_retired();
            return if is_due { self.start(number) } else { Ok(()) };
        }
        if now_ms < machine.still_until_ms {
            machine.missed_ticks += 1;
            return Ok(());
        }
        let missed_ticks = std::mem::take(&mut machine.missed_ticks);
        if missed_ticks > 0 {
            machine.skip(missed_ticks);
        }
        let stepped = machine.step();
        for what in self.world.take() {
            self.see(what)?;
        }
        if let Some(panic) = PANICS.take() {
            return Err(self.see(EventKind::Panicked(panic)).err().unwrap_or_else(|| self.odd()));
        }
        match stepped {
            StepOutcome::Ran => self.look_for_leader(number),
            StepOutcome::Started(handle) => {
                let random = self.chance.part("worker", self.now_ms ^ node.0);
                let machine = &self.machines[number];
                machine.spawn(worker::work(handle.clone(), random, self.manners.clone()));
                machine.spawn(worker::watch(handle, self.manners.clone()));
                self.see(EventKind::Started(node))
            }
            StepOutcome::Retired => {
                self.summary.retired_count += 1;
                self.kill(number, 0)
            }
            StepOutcome::StartFailed(error) if !self.machines[number].may_give_up => {
                self.see(EventKind::StartFailed(node, error))
            }
            // An injected disk fault hit the node during startup.
            StepOutcome::StartFailed(reason) => {
                self.see(EventKind::Fatal { node, reason, is_explained: true })?;
                let down_ms = self.chance.between(100, 2_000);
                self.kill(number, down_ms)
            }
            StepOutcome::Fatal(reason) => {
                let is_explained = self.machines[number].may_give_up;
                self.see(EventKind::Fatal { node, reason, is_explained })?;
                let down_ms = self.chance.between(100, 2_000);
                self.kill(number, down_ms)
            }
        }
    }

    fn look_for_leader(&mut self, number: usize) -> Result<(), BoxedFailure> {
        let Some(handle) = self.machines[number].handle() else { return Ok(()) };
        if !handle.is_leader() {
            return Ok(());
        }
        let metrics = handle.metrics();
        if !metrics.is_leader {
            return Ok(());
        }
        self.see(EventKind::Leads { node: metrics.node, term: metrics.term })
    }

    fn start(&mut self, number: usize) -> Result<(), BoxedFailure> {
        let machine = &mut self.machines[number];
        self.world.run(machine.node, machine.sync_ms);
        match machine.start() {
            Ok(()) => Ok(()),
            Err(error) => Err(self.broken("the simulation itself", error.to_string())),
        }
    }

    fn kill(&mut self, number: usize, down_ms: u64) -> Result<(), BoxedFailure> {
        let machine = &mut self.machines[number];
        if !machine.is_on() {
            return Ok(());
        }
        self.world.run(machine.node, machine.sync_ms);
        machine.kill();
        self.after_death(number, down_ms)
    }

    fn cut_power(&mut self, number: usize, down_ms: u64) -> Result<(), BoxedFailure> {
        let machine = &mut self.machines[number];
        self.world.run(machine.node, machine.sync_ms);
        if let Err(error) = machine.cut_power(&mut self.chance) {
            return Err(self.broken("the simulation itself", error.to_string()));
        }
        self.after_death(number, down_ms)
    }

    fn after_death(&mut self, number: usize, down_ms: u64) -> Result<(), BoxedFailure> {
        let machine = &mut self.machines[number];
        let node = machine.node;
        machine.starts_at_ms = self.now_ms + down_ms;
        machine.still_until_ms = 0;
        machine.missed_ticks = 0;
        self.network.reset(node);
        for client in &mut self.clients {
            client.lose(node, self.now_ms);
        }
        for what in self.world.take() {
            self.see(what)?;
        }
        self.see(EventKind::Stopped(node))
    }

    fn number_of(&self, node: NodeId) -> usize {
        self.machines.iter().position(|machine| machine.node == node).unwrap_or(0)
    }

    /// Passes an event to all invariants.
    fn see(&mut self, what: EventKind) -> Result<(), BoxedFailure> {
        self.count(&what);
        if let Some(line) = history::describe(&what) {
            // Strip the directory name, which differs between runs.
            self.trace.note(self.now_ms, &line.replace(&self.folder, ""));
        }
        let event = Event { at_ms: self.now_ms, what };
        let mut broken = None;
        for rule in &mut self.rules {
            if let Err(reason) = rule.see(&event) {
                broken = Some((rule.name(), reason));
                break;
            }
        }
        match broken {
            Some((rule, reason)) => Err(self.broken(rule, reason)),
            None => Ok(()),
        }
    }

    fn count(&mut self, what: &EventKind) {
        match what {
            EventKind::Began { operation, request, .. } => {
                self.begun.insert(*operation, *request);
            }
            EventKind::Ended { operation, how } => match how {
                Ended::Applied(Ok(answer)) => {
                    self.summary.operations.0 += 1;
                    let is_write = !matches!(answer, Response::Done);
                    if let (true, Some(request)) = (is_write, self.begun.remove(operation)) {
                        self.acknowledged.push((request, *operation));
                    }
                }
                Ended::Applied(Err(_)) | Ended::Read(..) => self.summary.operations.0 += 1,
                Ended::Failed(_) => self.summary.operations.1 += 1,
                Ended::Unknown(_) => self.summary.operations.2 += 1,
            },
            EventKind::Installed { .. } => self.summary.snapshots_count += 1,
            EventKind::Leads { term, .. } => {
                self.summary.leaders_count = self.summary.leaders_count.max(*term);
            }
            EventKind::Started(_)
            | EventKind::Stopped(_)
            | EventKind::StartFailed(..)
            | EventKind::Panicked(_)
            | EventKind::Fatal { .. }
            | EventKind::ClockSetBack(_)
            | EventKind::Applied(_)
            | EventKind::Converged { .. } => {}
        }
    }

    fn odd(&self) -> BoxedFailure {
        self.broken("the simulation itself", "no invariant reported the panic".into())
    }

    fn broken(&self, rule: &str, reason: String) -> BoxedFailure {
        Box::new(Failure {
            seed: self.seed,
            steps: self.steps,
            rule: rule.to_owned(),
            reason,
            at_ms: self.now_ms,
            last: self.trace.last(),
        })
    }

    fn finish(&mut self) -> Summary {
        self.summary.simulated_ms = self.now_ms;
        self.summary.messages = self.network.counts();
        self.summary.trace = self.trace.digest();
        self.summary.clone()
    }
}
