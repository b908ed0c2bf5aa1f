//! Replaces `isolate` on systems other than Linux, which lack its sandbox. These types have no
//! values, so a caller cannot request isolation and silently run without it.

use crate::error::TargetError;
use crate::pipeline::Job;
use kedge_layers::layer::{LayerFacts, Limits};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Isolation {}

#[derive(Debug, thiserror::Error)]
pub enum Crash {}

impl Crash {
    #[must_use]
    pub const fn code(&self) -> &'static str {
        match *self {}
    }

    #[must_use]
    pub const fn is_transient(&self) -> bool {
        match *self {}
    }
}

pub(crate) struct Reader(Isolation);

impl Reader {
    pub(crate) fn new(isolation: Isolation, _limits: Limits) -> Self {
        Self(isolation)
    }

    pub(crate) fn with_limits(&self, _limits: Limits) -> Self {
        match self.0 {}
    }

    pub(crate) async fn read(
        &self,
        _index: usize,
        _place: &str,
        _job: Job,
        _threads: usize,
    ) -> Result<LayerFacts, TargetError> {
        match self.0 {}
    }
}
