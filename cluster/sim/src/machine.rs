//! A simulated machine: a node in its own runtime with manually advanced time, a disk that may lose
//! unsynced writes, and a clock that may be skewed.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use kedge_cluster::handle::Handle;
use kedge_cluster::options::{Clock, Engine, Options, Peering, Timing};
use kedge_cluster::{ClusterId, Identity, StartError};
use kedge_model::tokens::NodeId;
use kedge_peer::rpc::Serve;
use kedge_peer::rpc::wire::Request;
use tokio::runtime::{Builder, Runtime};
use tokio::time::Instant;

use crate::disk::VirtualDisk;
use crate::limits::TICK_MS;
use crate::network::{Network, Reply};
use crate::plan::Part;
use crate::random::Random;

/// Results that a process passes to the simulation.
#[derive(Default)]
struct Outbox {
    started: Option<Result<Handle, StartError>>,
    fatal: Option<String>,
}

struct Process {
    // Declared before the runtime, so that it is dropped first. A node's components must not be
    // dropped while they are being polled, and the runtime drops its own tasks.
    handle: Option<Handle>,
    outbox: Arc<Mutex<Outbox>>,
    born: Instant,
    steps: u64,
    runtime: Runtime,
}

/// The result of one tick.
pub enum StepOutcome {
    Ran,
    Started(Handle),
    StartFailed(String),
    /// The node lost files and refuses to run under its old ID. A real node would rejoin under a
    /// new ID.
    Retired,
    /// The node reported a fatal error.
    Fatal(String),
}

/// Settings shared by all nodes of a run.
#[derive(Clone)]
pub struct Setup {
    pub cluster: [u8; 16],
    /// Initial members.
    pub members: Vec<NodeId>,
    pub network: Network,
    /// Entries between two snapshots.
    pub snapshot_every_entries: u64,
    /// True time, in milliseconds since the Unix epoch.
    pub wall: Arc<AtomicI64>,
}

pub struct Machine {
    pub node: NodeId,
    /// The disk that holds the log.
    pub disk: VirtualDisk,
    /// Offset of the machine's clock from true time.
    pub skew_ms: Arc<AtomicI64>,
    /// Minimum and maximum sync latency.
    pub sync_ms: (u64, u64),
    /// The machine is paused until this time.
    pub still_until_ms: u64,
    /// Ticks since the pause began.
    pub missed_ticks: u64,
    /// Restart time, if the machine is down.
    pub starts_at_ms: u64,
    /// True if a fault was injected that allows the node to report a fatal error or fail to start.
    pub may_give_up: bool,
    /// Parts of its data directory were deleted, so the node may refuse to start.
    has_lost_files: bool,
    is_retired: bool,
    is_first_start: bool,
    directory: PathBuf,
    setup: Setup,
    process: Option<Process>,
}

impl Machine {
    #[must_use]
    pub fn new(node: NodeId, folder: PathBuf, setup: Setup) -> Self {
        Self {
            node,
            disk: VirtualDisk::default(),
            skew_ms: Arc::default(),
            sync_ms: (1, 4),
            still_until_ms: 0,
            missed_ticks: 0,
            starts_at_ms: 0,
            may_give_up: false,
            has_lost_files: false,
            is_retired: false,
            is_first_start: true,
            directory: folder,
            setup,
            process: None,
        }
    }

    /// Returns the node's handle once it has started.
    #[must_use]
    pub fn handle(&self) -> Option<&Handle> {
        self.process.as_ref()?.handle.as_ref()
    }

    /// Returns true if the process is starting or running.
    #[must_use]
    pub const fn is_on(&self) -> bool {
        self.process.is_some()
    }

    /// Returns true if the node has left the cluster permanently; see `StepOutcome::Retired`.
    #[must_use]
    pub const fn is_retired(&self) -> bool {
        self.is_retired
    }

    /// Deletes parts of the data directory of a stopped node.
    pub fn lose(&mut self, parts: &[Part]) -> std::io::Result<()> {
        self.has_lost_files = true;
        for part in parts {
            let path = self.directory.join(part.name());
            if *part == Part::Log {
                self.disk.erase();
            } else if path.is_dir() {
                fs::remove_dir_all(path)?;
            } else if path.exists() {
                fs::remove_file(path)?;
            }
        }
        Ok(())
    }

    fn options(&self) -> Options {
        let (wall, skew) = (Arc::clone(&self.setup.wall), Arc::clone(&self.skew_ms));
        let clock: Clock =
            Arc::new(move || wall.load(Ordering::Relaxed) + skew.load(Ordering::Relaxed));
        Options {
            engine: Engine::Memory,
            snapshot_every_entries: self.setup.snapshot_every_entries,
            log_segment_bytes: 16 * 1024,
            // Slow heartbeats: every message costs CPU time, while simulated time is free.
            timing: Timing { heartbeat_ms: 250, election_ms: (1_000, 2_000) },
            disk_reserve_bytes: 0,
            clock,
            log_disk: Arc::new(self.disk.clone()),
            peering: Peering::Virtual {
                identity: Identity { cluster: ClusterId(self.setup.cluster), node: self.node },
                transport: Arc::new(self.setup.network.port(self.node)),
                members: self.setup.members.clone(),
                is_first_start: self.is_first_start,
            },
            ..Options::new(&self.directory)
        }
    }

    /// Starts the process.
    pub fn start(&mut self) -> std::io::Result<()> {
        let runtime = Builder::new_current_thread().enable_time().start_paused(true).build()?;
        let outbox: Arc<Mutex<Outbox>> = Arc::default();
        let (options, letters) = (self.options(), Arc::clone(&outbox));
        runtime.spawn(async move {
            let started = kedge_cluster::start(options).await;
            let handle = started.as_ref().ok().cloned();
            lock(&letters).started = Some(started);
            if let Some(handle) = handle {
                let reason = handle.fatal().await;
                lock(&letters).fatal = Some(reason);
            }
        });
        let born = runtime.block_on(async { Instant::now() });
        self.process = Some(Process { handle: None, outbox, born, steps: 0, runtime });
        self.may_give_up = false;
        Ok(())
    }

    /// Lets the process run until the end of this tick.
    pub fn step(&mut self) -> StepOutcome {
        let Some(process) = &mut self.process else { return StepOutcome::Ran };
        process.steps += 1;
        let end = process.born + Duration::from_millis(process.steps * TICK_MS);
        process.runtime.block_on(async { tokio::time::sleep_until(end).await });
        let mut outbox = lock(&process.outbox);
        match outbox.started.take() {
            Some(Ok(handle)) => {
                process.handle = Some(handle.clone());
                self.is_first_start = false;
                return StepOutcome::Started(handle);
            }
            Some(Err(error)) if self.has_lost_files && error.is_history_lost() => {
                self.is_retired = true;
                return StepOutcome::Retired;
            }
            Some(Err(error)) => return StepOutcome::StartFailed(error.to_string()),
            None => {}
        }
        outbox.fatal.take().map_or(StepOutcome::Ran, StepOutcome::Fatal)
    }

    /// Resumes the process after a pause of `ticks`, advancing its timers.
    pub fn skip(&mut self, ticks: u64) {
        let Some(process) = &mut self.process else { return };
        process.steps += ticks;
        let gone = Duration::from_millis(ticks * TICK_MS);
        process.runtime.block_on(async { tokio::time::advance(gone).await });
    }

    /// Spawns a task on the node's runtime.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        if let Some(process) = &self.process {
            process.runtime.spawn(task);
        }
    }

    /// Delivers a peer's request to the node.
    pub fn deliver(&self, from: NodeId, request: Request, reply: Reply) {
        let Some(handle) = self.handle() else { return reply.refuse() };
        let serve: Arc<dyn Serve> = handle.serve();
        self.spawn(async move { reply.send(serve.serve(from, request).await) });
    }

    /// Kills the process immediately.
    pub fn kill(&mut self) {
        // Detach the disk first, so that destructors cannot write.
        self.disk.kill_process();
        self.end();
    }

    /// Simulates a power cut.
    pub fn cut_power(&mut self, random: &mut Random) -> std::io::Result<()> {
        self.disk.cut_power(random);
        self.end();
        tear_unfinished(&self.directory, random)
    }

    fn end(&mut self) {
        let Some(process) = self.process.take() else { return };
        let Process { handle, outbox, runtime, .. } = process;
        drop(runtime);
        drop(handle);
        drop(outbox);
    }
}

fn lock(outbox: &Mutex<Outbox>) -> std::sync::MutexGuard<'_, Outbox> {
    outbox.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Simulates the effect of a power cut on snapshot files. Files are synced before they get their
/// final name, so only a file without its final name may be truncated. An interrupted write leaves
/// a temporary file.
fn tear_unfinished(folder: &Path, random: &mut Random) -> std::io::Result<()> {
    let snapshots = folder.join("snapshots");
    if !snapshots.is_dir() {
        return Ok(());
    }
    let mut paths: Vec<PathBuf> =
        fs::read_dir(&snapshots)?.map(|entry| entry.map(|e| e.path())).collect::<Result<_, _>>()?;
    paths.sort();
    for path in paths {
        if path.extension().is_some_and(|ending| ending == "snapshot") {
            continue;
        }
        let bytes = fs::metadata(&path)?.len();
        fs::OpenOptions::new().write(true).open(&path)?.set_len(random.below(bytes + 1))?;
    }
    if random.chance(500) {
        fs::write(snapshots.join("0.tmp"), vec![0xa5; 700])?;
    }
    Ok(())
}
