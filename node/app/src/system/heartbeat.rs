//! What this node tells the cluster of itself, for `cluster status` on any node.

use crate::Context;
use crate::limits::REPORT_LEASES_MAX;
use kedge_cluster::Report;
use kedge_state::job;

pub(super) fn tell_cluster(cx: &Context) {
    let own = cx.system().node();
    let held = cx.handle().read(|view| job::held(view, REPORT_LEASES_MAX));
    let (jobs_count, problems) = match held {
        Ok(held) => (held.iter().filter(|lease| lease.node == own).count(), Vec::new()),
        Err(error) => (0, vec![format!("failed to read the state: {error}")]),
    };
    cx.handle().set_report(Report {
        api_url: cx.options().base_url.clone(),
        jobs_count: u32::try_from(jobs_count).unwrap_or(u32::MAX),
        problems,
    });
}
