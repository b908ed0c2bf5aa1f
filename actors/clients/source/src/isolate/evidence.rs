//! Diagnostics for a child process that exited unexpectedly.

use std::fmt;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;

/// How a child ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    Signal(i32),
    /// With an exit code, before its work was done.
    Exit(i32),
    /// The parent killed it for exceeding its memory budget.
    Memory,
    /// The parent killed it, because their container was about to reach its memory limit.
    ContainerFull,
    /// It sent an invalid reply.
    InvalidReply,
}

/// Diagnostics for a child that exited before finishing its work.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Crash {
    pub end: End,
    /// The layers that it was reading.
    pub reading: Vec<String>,
    /// Peak observed memory in bytes; 0 if it exited before the first measurement.
    pub peak_bytes: u64,
    pub memory_bytes: u64,
    /// The end of its standard error, without control characters.
    pub stderr_tail: String,
}

impl Crash {
    /// Returns true if the child hit the parent's or the kernel's memory limit.
    #[must_use]
    pub fn is_memory(&self) -> bool {
        // The standard library prints this text when an allocation fails.
        self.end == End::Memory || self.stderr_tail.contains("memory allocation of")
    }

    /// Returns the stable snake_case error code.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self.end {
            _ if self.is_memory() => "analysis_out_of_memory",
            End::ContainerFull => "analysis_out_of_memory",
            End::Signal(libc::SIGXCPU) => "analysis_out_of_time",
            End::Signal(libc::SIGSYS) => "analysis_forbidden_call",
            End::Signal(_) | End::Exit(_) | End::InvalidReply | End::Memory => "analysis_crashed",
        }
    }

    /// Returns true if a retry may succeed, which is only when the child was killed externally, for
    /// example by the OOM killer, or when other work had filled the container.
    #[must_use]
    pub const fn is_transient(&self) -> bool {
        matches!(self.end, End::Signal(libc::SIGKILL | libc::SIGTERM) | End::ContainerFull)
    }
}

impl fmt::Display for Crash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let budget = self.memory_bytes >> 20;
        match self.end {
            _ if self.is_memory() => {
                write!(f, "the analysis process needed more than {budget} MiB of memory")?;
            }
            End::Signal(libc::SIGXCPU) => {
                write!(f, "the analysis process exceeded its CPU time limit")?;
            }
            End::Signal(signal) => {
                write!(f, "the analysis process was terminated by signal {signal}")?;
                if let Some(name) = name(signal) {
                    write!(f, " ({name})")?;
                }
            }
            End::ContainerFull => write!(
                f,
                "the analysis process was stopped because the container is nearly out of memory; \
                 raise its memory limit"
            )?,
            End::Exit(code) => write!(f, "the analysis process exited with code {code}")?,
            End::InvalidReply | End::Memory => {
                write!(f, "the analysis process sent an invalid response and was terminated")?;
            }
        }
        if self.peak_bytes > 0 {
            write!(f, "; peak memory: {} MiB", self.peak_bytes >> 20)?;
        }
        if !self.reading.is_empty() {
            write!(f, "; while reading {}", self.reading.join(", "))?;
        }
        if !self.stderr_tail.is_empty() {
            write!(f, "; last output: {}", self.stderr_tail)?;
        }
        Ok(())
    }
}

const fn name(signal: i32) -> Option<&'static str> {
    Some(match signal {
        libc::SIGABRT => "SIGABRT",
        libc::SIGBUS => "SIGBUS",
        libc::SIGFPE => "SIGFPE",
        libc::SIGILL => "SIGILL",
        libc::SIGKILL => "SIGKILL",
        libc::SIGSEGV => "SIGSEGV",
        libc::SIGSYS => "SIGSYS",
        libc::SIGTERM => "SIGTERM",
        _ => return None,
    })
}

pub(super) fn end_of(status: ExitStatus) -> End {
    match status.signal() {
        Some(signal) => End::Signal(signal),
        None => End::Exit(status.code().unwrap_or(-1)),
    }
}

/// Returns the last `bytes_max` bytes as one line without control characters.
pub(super) fn printable(bytes: &[u8], bytes_max: usize) -> String {
    let tail = &bytes[bytes.len().saturating_sub(bytes_max)..];
    let text = String::from_utf8_lossy(tail);
    let words: Vec<&str> = text.split_whitespace().collect();
    words.join(" ").chars().filter(|c| !c.is_control()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn crashes_have_a_message_and_a_code() {
        let crash = |end| Crash {
            end,
            reading: vec!["sha256:ab".to_owned()],
            peak_bytes: 300 << 20,
            memory_bytes: 512 << 20,
            stderr_tail: String::new(),
        };
        let check = |end, code, text: &str| {
            let crash = crash(end);
            assert_eq!(crash.code(), code);
            assert!(crash.to_string().contains(text), "{crash}");
            assert!(crash.to_string().ends_with("; peak memory: 300 MiB; while reading sha256:ab"));
        };
        check(End::Signal(9), "analysis_crashed", "terminated by signal 9 (SIGKILL)");
        check(End::Signal(31), "analysis_forbidden_call", "(SIGSYS)");
        check(End::Signal(libc::SIGXCPU), "analysis_out_of_time", "CPU time limit");
        check(End::Memory, "analysis_out_of_memory", "more than 512 MiB");
        check(End::Exit(3), "analysis_crashed", "with code 3");
        let abort = Crash {
            stderr_tail: "memory allocation of 8 bytes failed".to_owned(),
            ..crash(End::Signal(libc::SIGABRT))
        };
        assert_eq!(abort.code(), "analysis_out_of_memory");
        assert!(!abort.is_transient() && crash(End::Signal(9)).is_transient());
        assert!(!crash(End::Memory).is_transient() && !crash(End::Signal(11)).is_transient());
        assert_eq!(printable(b"xx a\x1b[31m\n b\n", 10), "a[31m b");
    }
}
