//! What this node tells the cluster of itself, for `cluster status` on any node.

use crate::limits::{REPORT_INTERVAL, REPORT_LEASES_MAX};
use crate::{App, Inner};
use kedge_cluster::Report;
use kedge_state::job;
use std::sync::{Arc, Weak};
use tokio::time::MissedTickBehavior;

/// Reports regularly, as long as the use cases are there.
pub(crate) fn run(inner: &Arc<Inner>) {
    let known: Weak<Inner> = Arc::downgrade(inner);
    kedge_task::spawn(async move {
        let mut ticks = tokio::time::interval(REPORT_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let Some(inner) = known.upgrade() else { return };
            App { inner }.tell_cluster();
        }
    });
}

impl App {
    fn tell_cluster(&self) {
        let own = self.system().node();
        let held = self.handle().read(|view| job::held(view, REPORT_LEASES_MAX));
        let (jobs_count, problems) = match held {
            Ok(held) => (held.iter().filter(|lease| lease.node == own).count(), Vec::new()),
            Err(error) => (0, vec![format!("failed to read the state: {error}")]),
        };
        self.handle().set_report(Report {
            api_url: self.options().base_url.clone(),
            jobs_count: u32::try_from(jobs_count).unwrap_or(u32::MAX),
            problems,
        });
    }
}
