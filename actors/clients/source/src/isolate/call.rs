//! Runs a function that takes bytes and returns bytes in a sandboxed child process.
//!
//! A failed allocation or a stack overflow aborts a Rust process and cannot be caught. Work whose
//! memory use depends on its input therefore runs in a child, where the kernel enforces the limits.
//!
//! The child reads three little-endian `u64` (memory limit, CPU limit, input length) and the input
//! from standard input, and writes its result to standard output.

use super::{ChildBudget, Isolation, host, sandbox};
use crate::limits::CALL_MEMORY_BYTES_MIN;
use std::io::{self, Read, Write as _};
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Child, ExitCode, Stdio};

/// Why a call returned no result.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// The child exceeded its memory limit, overflowed its stack, or returned too much output.
    #[error("memory limit exceeded")]
    Memory,
    /// The child got less than its memory limit, and that was not enough.
    #[error(
        "the node's container has only {} MiB of free memory; try again later, or raise its memory \
         limit",
        .free_bytes >> 20
    )]
    ContainerFull { free_bytes: u64 },
    /// The child exceeded its CPU limit.
    #[error("CPU time limit exceeded")]
    Cpu,
    /// The child could not be started, or ended for another reason.
    #[error("child process failed: {0}")]
    Process(#[from] io::Error),
}

/// Runs a child that calls [`serve`], and returns its result. Blocks until the child has exited. An
/// owned `input` is freed as soon as it is sent.
pub fn call(
    isolation: &Isolation,
    input: impl AsRef<[u8]>,
    output_bytes_max: u64,
) -> Result<Vec<u8>, CallError> {
    let free_bytes = isolation.container.free_bytes().unwrap_or(u64::MAX);
    let memory_bytes = isolation.budget.memory_bytes.min(free_bytes.max(CALL_MEMORY_BYTES_MIN));
    let is_reduced = memory_bytes < isolation.budget.memory_bytes;

    let budget = ChildBudget { memory_bytes, ..isolation.budget };
    let mut command = host::command(isolation);
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
    let output = exchange(&mut child, budget, input, output_bytes_max);
    let status = child.wait()?;
    match (output, status.signal()) {
        (Ok(output), _) if output.len() as u64 > output_bytes_max => Err(CallError::Memory),
        (Ok(output), _) if status.success() => Ok(output),
        (_, Some(libc::SIGXCPU)) => Err(CallError::Cpu),
        // The runtime aborts on a failed allocation and on a stack overflow.
        (_, Some(libc::SIGABRT | libc::SIGSEGV)) if is_reduced => {
            Err(CallError::ContainerFull { free_bytes })
        }
        (_, Some(libc::SIGABRT | libc::SIGSEGV)) => Err(CallError::Memory),
        (_, _) => Err(io::Error::other(status.to_string()).into()),
    }
}

/// Sends the input and reads the output. Both pipes are closed on return, so a child that still
/// uses either pipe exits.
fn exchange(
    child: &mut Child,
    budget: ChildBudget,
    input: impl AsRef<[u8]>,
    output_bytes_max: u64,
) -> io::Result<Vec<u8>> {
    let pipes = child.stdin.take().zip(child.stdout.take());
    let (mut stdin, stdout) = pipes.ok_or_else(|| io::Error::other("the child has no pipes"))?;
    let header = [budget.memory_bytes, budget.cpu_seconds, input.as_ref().len() as u64];
    stdin.write_all(header.map(u64::to_le_bytes).as_flattened())?;
    stdin.write_all(input.as_ref())?;
    drop((stdin, input));
    let mut output = Vec::new();
    stdout.take(output_bytes_max.saturating_add(1)).read_to_end(&mut output)?;
    Ok(output)
}

/// The child's side of [`call`]. Call it first in `main` and exit with its code.
pub fn serve(work: fn(Vec<u8>) -> Vec<u8>) -> ExitCode {
    let served = receive().and_then(|input| {
        let mut stdout = io::stdout().lock();
        stdout.write_all(&work(input))?;
        stdout.flush()
    });
    if served.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn receive() -> io::Result<Vec<u8>> {
    let mut stdin = io::stdin().lock();
    let mut header = [[0_u8; 8]; 3];
    stdin.read_exact(header.as_flattened_mut())?;
    let [memory_bytes, cpu_seconds, length] = header.map(u64::from_le_bytes);
    sandbox::enter_with(memory_bytes, cpu_seconds);
    let mut input = vec![0; usize::try_from(length).map_err(io::Error::other)?];
    stdin.read_exact(&mut input)?;
    Ok(input)
}
