//! Reads layers in a sandboxed child process, so that malicious content cannot harm the node.
//!
//! Each analysis on a node gets a *child*: the same binary, without access to files, the network or
//! secrets (`child`, `sandbox`). The *parent* (`host`) keeps the registry credentials, streams each
//! layer through a pipe and receives the facts (`wire`). If a child dies, only its analysis fails,
//! and the error includes the signal, layers, peak memory and last stderr output (`evidence`).
//! `call` runs other work in the same sandbox.
//!
//! `kedgectl` reads layers in its own process, because its user chose the image and no other user's
//! work is at risk.

pub mod call;
pub mod child;
mod evidence;
mod host;
mod sandbox;
mod wire;

pub use evidence::{Crash, End};
pub use wire::{ChildBudget, Sandbox};

use crate::error::TargetError;
use crate::limits::{CHILD_CPU_SECONDS, CHILD_MEMORY_BYTES, CHILD_PIPE_BYTES};
use crate::memory::ContainerMemory;
use crate::pipeline::Job;
use host::{Failure, Host};
use kedge_artifact::digest::Digest;
use kedge_layers::layer::{LayerError, LayerExpectation, LayerFacts, Limits};
use kedge_task::spawn_blocking;
use rustix::pipe::{PipeFlags, fcntl_setpipe_size, pipe_with};
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read, Write as _};
use std::path::PathBuf;
use tokio::sync::OnceCell;

/// How to start a child.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Isolation {
    /// The binary to run. It must call [`child::run`] when it is given `arguments`.
    pub program: PathBuf,
    pub arguments: Vec<OsString>,
    /// The child's resource limits.
    pub budget: ChildBudget,
    /// A child is stopped before it fills the container.
    pub container: ContainerMemory,
}

impl Default for ChildBudget {
    fn default() -> Self {
        Self { memory_bytes: CHILD_MEMORY_BYTES, cpu_seconds: CHILD_CPU_SECONDS }
    }
}

impl Isolation {
    /// Runs the current binary, even if its file has been replaced or deleted since startup.
    #[must_use]
    pub fn this_program(arguments: &[&str], budget: ChildBudget) -> Self {
        let arguments = arguments.iter().map(OsString::from).collect();
        let container = ContainerMemory::default();
        Self { program: "/proc/self/exe".into(), arguments, budget, container }
    }

    /// Starts a child and returns the sandbox features that are available on this machine.
    pub async fn probe(&self) -> Result<Sandbox, TargetError> {
        let started = Host::start(self, &Limits::default()).await;
        let host = started.map_err(|failure| failure.into_error(0, "a test"))?;
        Ok(host.sandbox())
    }
}

/// Owns the child of one analysis. The child starts with the first uncached layer and is killed on
/// drop.
pub(crate) struct Reader {
    isolation: Isolation,
    limits: Limits,
    host: OnceCell<Host>,
}

impl Reader {
    pub(crate) fn new(isolation: Isolation, limits: Limits) -> Self {
        Self { isolation, limits, host: OnceCell::new() }
    }

    /// Returns a reader with the same isolation and its own child.
    pub(crate) fn with_limits(&self, limits: Limits) -> Self {
        Self::new(self.isolation.clone(), limits)
    }

    /// Reads one layer in the child. `threads` is the total thread limit if this is the last layer
    /// to start, and zero otherwise.
    pub(crate) async fn read(
        &self,
        index: usize,
        place: &str,
        job: Job,
        threads: usize,
    ) -> Result<LayerFacts, TargetError> {
        let Job { reader, encoding, expected, limits: _ } = job;
        let failed = |failure: Failure| failure.into_error(index, place);
        let start = || Host::start(&self.isolation, &self.limits);
        let host = self.host.get_or_try_init(start).await.map_err(failed)?;
        let (theirs, ours) =
            pipe_with(PipeFlags::CLOEXEC).map_err(|error| failed(Failure::Start(error.into())))?;
        // A larger pipe reduces context switches. A failure affects only speed.
        let _ = fcntl_setpipe_size(&ours, CHILD_PIPE_BYTES);
        let layer = host::Layer { index, place, encoding, expected: &expected, threads };
        let answer = host.order(&layer, theirs).map_err(failed)?;
        let copying = spawn_blocking(move || copy(reader, File::from(ours)));
        let (copied, answer) = futures::join!(copying, answer);
        // A read error takes precedence, because the child would report it only as a truncated
        // layer.
        match copied {
            Ok(Ok(())) => {}
            Ok(Err(error)) => {
                return Err(TargetError::layer(index, place, LayerError::Read(error)));
            }
            Err(error) => return Err(crate::sources::panicked(place, error)),
        }
        let facts = answer.map_err(failed)?;
        self.check(&facts, &expected).map_err(|what| failed(Failure::InvalidFacts(what)))?;
        let held = self.limits.held.hold_facts(&facts);
        held.map_err(|error| TargetError::layer(index, place, error))?;
        Ok(facts)
    }

    /// Validates the facts as far as possible, because a compromised child could return anything.
    fn check(&self, facts: &LayerFacts, expected: &LayerExpectation) -> Result<(), &'static str> {
        let right = |wanted: Option<Digest>, found| wanted == found || wanted.is_none();
        if !right(expected.digest, facts.blob)
            || !right(expected.diff_id, facts.diff_id)
            || expected.size.is_some_and(|size| size != facts.blob_size)
        {
            return Err("the analysis process returned results for a different layer");
        }
        if facts.catalogers != self.limits.version() {
            return Err("the analysis process used different catalogers");
        }
        if facts.extras.key != self.limits.extras.key() {
            return Err("the analysis process used different analyzers");
        }
        Ok(())
    }
}

/// Copies a blob into the pipe. A closed pipe is not an error, because the child's reply has the
/// reason.
fn copy(mut reader: Box<dyn Read + Send>, mut pipe: File) -> io::Result<()> {
    let mut buffer = vec![0; CHILD_PIPE_BYTES];
    loop {
        let count = match reader.read(&mut buffer) {
            Ok(0) => return Ok(()),
            Ok(count) => count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(error),
        };
        if pipe.write_all(&buffer[..count]).is_err() {
            return Ok(());
        }
    }
}
