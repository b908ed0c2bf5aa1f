//! The trace of a run. It keeps the last lines for failure reports, and a digest of all lines for
//! comparing two runs of a seed.

use std::collections::VecDeque;

use kedge_sha256::Sha256;

use crate::limits::TRACE_LINES_KEPT;

#[derive(Debug, Clone, Default)]
pub struct Trace {
    digest: Sha256,
    lines_count: u64,
    last: VecDeque<String>,
    all: Option<Vec<String>>,
}

impl Trace {
    /// Creates a trace that keeps every line.
    #[must_use]
    pub fn complete() -> Self {
        Self { all: Some(Vec::new()), ..Self::default() }
    }

    pub fn note(&mut self, at_ms: u64, what: &str) {
        let line = format!("{:>7}.{:03} {what}", at_ms / 1_000, at_ms % 1_000);
        self.digest.update(line.as_bytes());
        self.digest.update(b"\n");
        self.lines_count += 1;
        if let Some(all) = &mut self.all {
            all.push(line.clone());
        }
        if self.last.len() == TRACE_LINES_KEPT {
            self.last.pop_front();
        }
        self.last.push_back(line);
    }

    #[must_use]
    pub const fn lines_count(&self) -> u64 {
        self.lines_count
    }

    /// Returns the hex-encoded SHA-256 of all lines so far.
    #[must_use]
    pub fn digest(&self) -> String {
        hex::encode(self.digest.clone().finalize())
    }

    /// Returns the most recent lines, oldest first.
    #[must_use]
    pub fn last(&self) -> Vec<String> {
        self.last.iter().cloned().collect()
    }

    /// Returns all lines if the trace keeps every line, and otherwise an empty slice.
    #[must_use]
    pub fn all(&self) -> &[String] {
        self.all.as_deref().unwrap_or_default()
    }
}
