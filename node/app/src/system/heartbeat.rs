//! Publishes this node's status to its peers, so that `cluster status` works on any node.

use crate::Context;
use crate::limits::REPORT_LEASES_MAX;
use kedge_cluster::Report;
use kedge_state::job;

pub(super) fn publish(cx: &Context) {
    let local_id = cx.system().node();
    let leases = cx.handle().read(|view| job::held(view, REPORT_LEASES_MAX));
    let (jobs_count, problems) = match leases {
        Ok(leases) => (leases.iter().filter(|lease| lease.node == local_id).count(), Vec::new()),
        Err(error) => (0, vec![format!("failed to read the state: {error}")]),
    };
    cx.handle().set_report(Report {
        api_url: cx.options().base_url.clone(),
        jobs_count: u32::try_from(jobs_count).unwrap_or(u32::MAX),
        problems,
    });
}
