//! Sends reports to the kedge nodes on behalf of one or more accounts.

use crate::Logger;
use crate::limits::{PROBLEMS_MAX, REPORT_TIMEOUT};
use kedge_api::operation::Operation;
use kedge_client::{Client, Request};
use parking_lot::Mutex;
use serde::Serialize;
use std::sync::Arc;

/// Maps a namespace to its account's index in [`Nodes::clients`], or to `None` if it is not
/// reported.
pub type Route = Arc<dyn Fn(&str) -> Option<usize> + Send + Sync>;

/// The kedge nodes that receive reports.
#[derive(Clone)]
pub struct Nodes {
    /// The name and client of each account. The first one registers the agent.
    pub clients: Vec<(String, Client)>,
    /// Selects the account for a namespace.
    pub route: Route,
    /// Problems since the last health report, with their account index.
    problems: Arc<Mutex<Vec<(usize, String)>>>,
}

impl Nodes {
    pub fn new(
        clients: Vec<(String, Client)>,
        route: impl Fn(&str) -> Option<usize> + Send + Sync + 'static,
    ) -> Self {
        Self { clients, route: Arc::new(route), problems: Arc::default() }
    }

    /// Sends a report on behalf of an account.
    pub(crate) async fn report(
        &self,
        to: usize,
        operation: impl Operation,
        report: Vec<u8>,
    ) -> Result<(), String> {
        let Some((_, client)) = self.clients.get(to) else { return Ok(()) };
        let request = Request::new(operation).with_body("application/json", report);
        let client = client.without_retries();
        let sent = tokio::time::timeout(REPORT_TIMEOUT, client.fetch_without_key(request)).await;
        let sent = sent.map_err(|_| {
            format!("the node did not respond within {} seconds", REPORT_TIMEOUT.as_secs())
        })?;
        sent.map(drop).map_err(|error| error.to_string())
    }

    /// Records a problem for the next health report.
    pub(crate) fn note(&self, to: usize, problem: String) {
        let mut problems = self.problems.lock();
        if problems.len() < PROBLEMS_MAX {
            problems.push((to, problem));
        }
    }

    pub(crate) fn take_problems(&self) -> Vec<(usize, String)> {
        std::mem::take(&mut self.problems.lock())
    }
}

impl std::fmt::Debug for Nodes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.clients.iter().map(|(name, _)| name)).finish()
    }
}

/// Logs once when an activity starts to fail and once when it recovers.
#[derive(Debug)]
pub(crate) struct FailureLog {
    logger: Logger,
    what: String,
    is_failing: bool,
}

impl FailureLog {
    pub(crate) fn new(logger: &Logger, what: impl Into<String>) -> Self {
        Self { logger: logger.clone(), what: what.into(), is_failing: false }
    }

    pub(crate) fn record_failure(&mut self, why: &str) {
        if !std::mem::replace(&mut self.is_failing, true) {
            self.logger.warn(&format!("{} failed: {why}; retrying", self.what));
        }
    }

    pub(crate) fn record_success(&mut self) {
        if std::mem::replace(&mut self.is_failing, false) {
            self.logger.note(&format!("{} recovered", self.what));
        }
    }
}

/// Serializes a report. Reports contain only plain data, so this does not fail.
pub(crate) fn bytes(report: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(report).unwrap_or_default()
}
