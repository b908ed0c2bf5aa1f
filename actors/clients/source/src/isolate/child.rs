//! The child process, which only reads layers.
//!
//! Its standard input is the socket to the parent. It enters the sandbox, reports the active
//! sandbox features, and then reads one layer per request, each on its own thread, until the parent
//! closes the socket.

use super::sandbox;
use super::wire::{Order, Outcome, Reply, receive_order, write_reply};
use crate::crew::Crew;
use crate::limits::{CHILD_LAYERS_MAX, CHILD_PANIC_BYTES_MAX};
use crate::pipeline::Job;
use kedge_layers::decode::Encoding;
use kedge_layers::layer::{LayerError, LayerExpectation, LayerFacts, Limits};
use std::fs::File;
use std::io::{self, Read, Write as _};
use std::os::fd::AsFd as _;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

/// A layer for the child to read.
pub struct ChildLayer {
    pub reader: Box<dyn Read + Send>,
    /// The compression that the source declares.
    pub encoding: Encoding,
    pub expected: LayerExpectation,
    pub limits: Limits,
    /// Provides helper threads.
    pub crew: Arc<Crew>,
}

/// How a child reads a layer.
pub type ReadLayer = fn(ChildLayer) -> Result<LayerFacts, LayerError>;

/// The entry point of a child process. Call it first in `main` and exit with its code.
pub fn run() -> ExitCode {
    run_with(read)
}

/// Like [`run`], with a custom layer reader. Tests use it to make a child crash.
pub fn run_with(read: ReadLayer) -> ExitCode {
    std::panic::set_hook(Box::new(|panic| {
        let place = panic.location().map(ToString::to_string).unwrap_or_default();
        let text = format!("panicked at {place}: {}\n", message(panic.payload()));
        // Standard error may be closed.
        let _ = io::stderr().write_all(&text.as_bytes()[..text.len().min(CHILD_PANIC_BYTES_MAX)]);
    }));
    match serve(read) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let _ = writeln!(io::stderr(), "{error}");
            ExitCode::FAILURE
        }
    }
}

/// Reads a layer on this thread, with a helper thread once one is free. Returns the same errors as
/// [`kedge_layers::layer::read_layer`].
pub fn read(layer: ChildLayer) -> Result<LayerFacts, LayerError> {
    let ChildLayer { reader, encoding, expected, limits, crew } = layer;
    Job { reader, encoding, expected, limits }.read(&crew)
}

fn serve(read: ReadLayer) -> io::Result<()> {
    // Use the socket as a file, so that replies need no socket-specific system calls.
    let socket = File::from(io::stdin().as_fd().try_clone_to_owned()?);
    let Some((Order::Begin { budget, limits }, _)) = receive_order(&socket)? else {
        return Err(io::Error::other("the first request is not an initialization request"));
    };
    let limits = limits
        .into_limits()
        .ok_or_else(|| io::Error::other("parent and child processes have different versions"))?;
    let answers = Arc::new(Mutex::new(socket.try_clone()?));
    let sandbox = sandbox::enter(&budget);
    answer(&answers, &Reply::Ready(sandbox))?;
    let running = Arc::new(AtomicUsize::new(0));
    let crew = Arc::new(Crew::default());
    while let Some((order, beside)) = receive_order(&socket)? {
        let (Order::Read { id, encoding, expected, threads }, Some(pipe)) = (order, beside) else {
            return Err(io::Error::other("invalid request from the parent process"));
        };
        if running.fetch_add(1, Ordering::Relaxed) >= CHILD_LAYERS_MAX {
            return Err(io::Error::other("too many concurrent layers (limit: 32)"));
        }
        let layer = ChildLayer {
            reader: Box::new(File::from(pipe)),
            encoding: encoding.into(),
            expected: expected.into(),
            limits: limits.clone(),
            crew: crew.clone(),
        };
        let turn = crew.begin();
        if threads > 0 {
            crew.all_have_begun(threads);
        }
        let (answers, running) = (answers.clone(), running.clone());
        let work = move || {
            let outcome = Box::new(outcome(read, layer));
            drop(turn);
            running.fetch_sub(1, Ordering::Relaxed);
            if answer(&answers, &Reply::Layer { id, outcome }).is_err() {
                // The parent is gone.
                std::process::exit(1);
            }
        };
        std::thread::Builder::new().name(format!("layer-{id}")).spawn(work)?;
    }
    // Layers that are still being read are no longer needed.
    std::process::exit(0)
}

fn outcome(read: ReadLayer, layer: ChildLayer) -> Outcome {
    match catch_unwind(AssertUnwindSafe(|| read(layer))) {
        Ok(Ok(facts)) => Outcome::Facts(facts),
        Ok(Err(error)) => Outcome::Refused(error.into()),
        Err(panic) => {
            let text = message(&*panic);
            Outcome::Panicked(text.chars().take(CHILD_PANIC_BYTES_MAX).collect())
        }
    }
}

fn message(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_else(|| "panic".to_owned())
}

fn answer(answers: &Mutex<File>, reply: &Reply) -> io::Result<()> {
    let mut output = answers.lock().unwrap_or_else(PoisonError::into_inner);
    write_reply(&mut *output, reply)
}
