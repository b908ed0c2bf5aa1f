//! The parent's side of one child: starts it, exchanges requests and replies, monitors its memory
//! and collects its exit status.

use super::Isolation;
use super::evidence::{Crash, End, end_of, printable};
use super::wire::{Order, Outcome, Reply, Sandbox, WireLimits, read_reply, send_order};
use crate::error::TargetError;
use crate::limits::{ANALYSIS_BYTES_MIN, CHILD_STDERR_BYTES_MAX, CHILD_WATCH_INTERVAL};
use crate::memory::ContainerMemory;
use kedge_layers::decode::Encoding;
use kedge_layers::layer::{LayerExpectation, LayerFacts, Limits};
use std::collections::HashMap;
use std::future::Future;
use std::io::{self, BufReader, Read};
use std::ops::ControlFlow;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, ChildStderr, Command, Stdio};
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use tokio::sync::oneshot;

/// The reason why a child returned no facts.
#[derive(Debug)]
pub(super) enum Failure {
    /// The child could not be started or could not receive a request.
    Start(io::Error),
    Crashed(Arc<Crash>),
    Refused(super::LayerError),
    Panicked(String),
    /// The child's reply failed validation.
    InvalidFacts(&'static str),
}

impl Failure {
    pub(super) fn into_error(self, index: usize, place: &str) -> TargetError {
        match self {
            Self::Start(source) => TargetError::Isolation { source },
            Self::Crashed(crash) => TargetError::Crashed { index, layer: place.to_owned(), crash },
            Self::Refused(error) => TargetError::layer(index, place, error),
            Self::Panicked(what) => TargetError::Panicked { place: place.to_owned(), what },
            Self::InvalidFacts(what) => {
                TargetError::Panicked { place: place.to_owned(), what: what.to_owned() }
            }
        }
    }
}

/// A request to read one layer.
pub(super) struct Layer<'a> {
    pub(super) index: usize,
    pub(super) place: &'a str,
    pub(super) encoding: Encoding,
    pub(super) expected: &'a LayerExpectation,
    pub(super) threads: usize,
}

type Answer = Result<LayerFacts, Failure>;

/// Pending requests by ID.
#[derive(Default)]
struct PendingRequests {
    waiting: HashMap<u32, (String, oneshot::Sender<Answer>)>,
    /// Set once the child has exited.
    crash: Option<Arc<Crash>>,
}

/// State shared by the host and its supervisor thread.
struct Shared {
    process: Mutex<Child>,
    desk: Mutex<PendingRequests>,
    peak_bytes: AtomicU64,
    /// Set if the parent killed the child because of its memory.
    stopped: OnceLock<End>,
    memory_bytes: u64,
    container: ContainerMemory,
}

impl Shared {
    fn desk(&self) -> MutexGuard<'_, PendingRequests> {
        self.desk.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn process(&self) -> MutexGuard<'_, Child> {
        self.process.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Kills the child. A child that has already exited keeps its exit status.
    fn kill(&self) {
        let _ = self.process().kill();
    }
}

/// A running child, killed on drop.
pub(super) struct Host {
    socket: Mutex<UnixStream>,
    shared: Arc<Shared>,
    sandbox: Sandbox,
    next: AtomicU32,
    watch: tokio::task::JoinHandle<()>,
}

impl Drop for Host {
    fn drop(&mut self) {
        self.watch.abort();
        self.shared.kill();
    }
}

impl Host {
    /// Starts a child and waits until it has entered the sandbox.
    pub(super) async fn start(isolation: &Isolation, limits: &Limits) -> Result<Self, Failure> {
        let (ours, theirs) = UnixStream::pair().map_err(Failure::Start)?;
        let answers = ours.try_clone().map_err(Failure::Start)?;
        let begin = Order::Begin { budget: isolation.budget, limits: WireLimits::of(limits) };
        let (ready, started) = oneshot::channel();
        let isolation = isolation.clone();
        // The kernel kills a child when the thread that spawned it exits, so the same thread spawns
        // and supervises it.
        let stay = move || match spawn(&isolation, theirs) {
            Ok(process) => supervise(process, &isolation, answers, ready),
            Err(error) => {
                let _ = ready.send(Err(Failure::Start(error)));
            }
        };
        let thread = std::thread::Builder::new().name("isolate".into()).spawn(stay);
        thread.map_err(Failure::Start)?;
        // Check the send error last, because the child's exit explains a failure better.
        let sent = send_order(&ours, &begin, None);
        let gone = || {
            Failure::Start(io::Error::other("the supervisor thread of the analysis process exited"))
        };
        let (shared, sandbox) = started.await.map_err(|_| gone())??;
        sent.map_err(Failure::Start)?;
        let watch = kedge_task::spawn(watch(shared.clone()));
        Ok(Self { socket: Mutex::new(ours), shared, sandbox, next: AtomicU32::new(0), watch })
    }

    pub(super) fn sandbox(&self) -> Sandbox {
        self.sandbox
    }

    /// Requests a layer whose bytes arrive through `pipe`, and returns a future for the reply.
    pub(super) fn order(
        &self,
        layer: &Layer<'_>,
        pipe: OwnedFd,
    ) -> Result<impl Future<Output = Answer> + use<>, Failure> {
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        let (sender, receiver) = oneshot::channel();
        {
            let mut desk = self.shared.desk();
            if let Some(crash) = &desk.crash {
                return Err(Failure::Crashed(crash.clone()));
            }
            let name = format!("layer {} ({})", layer.index, layer.place);
            desk.waiting.insert(id, (name, sender));
        }
        let order = Order::Read {
            id,
            encoding: layer.encoding.into(),
            expected: layer.expected.into(),
            threads: layer.threads,
        };
        let socket = self.socket.lock().unwrap_or_else(PoisonError::into_inner);
        // If the child has exited, the request fails with its crash report.
        let _ = send_order(&*socket, &order, Some(pipe.as_fd()));
        Ok(async move {
            let gone = || {
                Failure::Start(io::Error::other(
                    "the supervisor thread of the analysis process exited",
                ))
            };
            receiver.await.unwrap_or_else(|_| Err(gone()))
        })
    }
}

/// The command that starts a child, without its standard streams.
pub(super) fn command(isolation: &Isolation) -> Command {
    let mut command = Command::new(&isolation.program);
    command
        .args(&isolation.arguments)
        .env_clear()
        // Otherwise the allocator commits a gigabyte at startup, which counts as used memory.
        .env("MIMALLOC_ARENA_EAGER_COMMIT", "0")
        .env("MIMALLOC_ARENA_RESERVE", "65536")
        // Keep signals from the node's terminal away from the child.
        .process_group(0);
    command
}

fn spawn(isolation: &Isolation, socket: UnixStream) -> io::Result<Child> {
    let mut command = command(isolation);
    command.stdin(OwnedFd::from(socket)).stdout(Stdio::null()).stderr(Stdio::piped()).spawn()
}

type Started = Result<(Arc<Shared>, Sandbox), Failure>;

/// Handles a child's replies until it exits.
fn supervise(
    mut process: Child,
    isolation: &Isolation,
    answers: UnixStream,
    ready: oneshot::Sender<Started>,
) {
    let words = process.stderr.take();
    let memory_bytes = isolation.budget.memory_bytes;
    let shared = Arc::new(Shared {
        process: Mutex::new(process),
        desk: Mutex::default(),
        peak_bytes: AtomicU64::new(0),
        stopped: OnceLock::new(),
        memory_bytes,
        container: isolation.container.clone(),
    });
    let mut answers = BufReader::with_capacity(crate::limits::CHILD_PIPE_BYTES, answers);
    let mut ready = Some(ready);
    let end = loop {
        match read_reply(&mut answers) {
            Ok(Some(Reply::Ready(sandbox))) if ready.is_some() => {
                // Measure now, because a small image may finish before the first timer tick.
                let _ = check_memory(&shared);
                if let Some(ready) = ready.take() {
                    let _ = ready.send(Ok((shared.clone(), sandbox)));
                }
            }
            Ok(Some(Reply::Layer { id, outcome })) if shared.desk().waiting.contains_key(&id) => {
                settle(&shared, id, *outcome);
            }
            Ok(Some(Reply::Ready(_) | Reply::Layer { .. })) => break Some(End::InvalidReply),
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                break Some(End::InvalidReply);
            }
            Ok(None) | Err(_) => break None,
        }
    };
    shared.kill();
    let status = shared.process().wait();
    let how = end.or_else(|| shared.stopped.get().copied());
    let how = how.unwrap_or_else(|| status.map_or(End::Exit(-1), end_of));
    let mut desk = shared.desk();
    let mut reading: Vec<String> = desk.waiting.values().map(|(name, _)| name.clone()).collect();
    reading.sort();
    let crash = Arc::new(Crash {
        end: how,
        reading,
        peak_bytes: shared.peak_bytes.load(Ordering::Relaxed),
        memory_bytes,
        stderr_tail: words.map(read_stderr_tail).unwrap_or_default(),
    });
    desk.crash = Some(crash.clone());
    for (_, (_, waiting)) in desk.waiting.drain() {
        let _ = waiting.send(Err(Failure::Crashed(crash.clone())));
    }
    if let Some(ready) = ready {
        let what = io::Error::other(crash.to_string());
        let _ = ready.send(Err(Failure::Start(what)));
    }
}

fn settle(shared: &Shared, id: u32, outcome: Outcome) {
    let Some((_, waiting)) = shared.desk().waiting.remove(&id) else { return };
    let answer = match outcome {
        Outcome::Facts(facts) => Ok(facts),
        Outcome::Refused(refusal) => Err(Failure::Refused(refusal.into())),
        Outcome::Panicked(what) => Err(Failure::Panicked(what)),
    };
    // The receiver is gone if the analysis was canceled.
    let _ = waiting.send(answer);
}

/// Returns the child's last output. The read is bounded, so that output from any descendants cannot
/// prolong it.
fn read_stderr_tail(stderr: ChildStderr) -> String {
    let mut bytes = Vec::new();
    let _ = stderr.take(64 << 10).read_to_end(&mut bytes);
    printable(&bytes, CHILD_STDERR_BYTES_MAX)
}

/// Checks the child's memory periodically.
async fn watch(shared: Arc<Shared>) {
    let mut timer = tokio::time::interval(CHILD_WATCH_INTERVAL);
    loop {
        timer.tick().await;
        if check_memory(&shared).is_break() {
            return;
        }
    }
}

/// Kills the child if it exceeds its memory budget or fills the container. Breaks once the child is gone.
fn check_memory(shared: &Shared) -> ControlFlow<()> {
    let path = format!("/proc/{}/status", shared.process().id());
    // Reading procfs does not block on a disk.
    let Ok(status) = std::fs::read_to_string(path) else { return ControlFlow::Break(()) };
    let Some(held) = resident(&status, "VmHWM:") else { return ControlFlow::Continue(()) };
    shared.peak_bytes.fetch_max(held, Ordering::Relaxed);

    // Stopping a small child would free little, and a node that is always full would analyze nothing.
    let end = if held > shared.memory_bytes {
        End::Memory
    } else if held > ANALYSIS_BYTES_MIN && shared.container.free_bytes() == Some(0) {
        End::ContainerFull
    } else {
        return ControlFlow::Continue(());
    };

    let _ = shared.stopped.set(end);
    shared.kill();
    ControlFlow::Break(())
}

/// Parses a line of `/proc/PID/status` into bytes (proc_pid_status(5): always in kB).
fn resident(status: &str, field: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix(field))?;
    let kib: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    kib.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proc_status_is_parsed() {
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        assert!(resident(&status, "VmHWM:").unwrap() > 1 << 20);
        assert_eq!(resident("VmHWM:\t  2048 kB\n", "VmHWM:"), Some(2 << 20));
        assert_eq!(resident("VmRSS: 1 kB", "VmHWM:"), None);
    }
}
