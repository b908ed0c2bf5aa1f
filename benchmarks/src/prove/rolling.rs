//! Restarts all nodes one at a time with SIGTERM, under client load.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use kedge_rig::cluster::{Cluster, Topology};

use super::probe::{Probe, ProbeKind, count_lost, longest_gap};
use super::{Common, Report, progress};

/// One write and one read per interval: 20 requests per second.
const PACE: Duration = Duration::from_millis(100);
/// Measuring the longest write gap needs a higher rate.
const GAP_PACE: Duration = Duration::from_millis(20);
const TIMEOUT: Duration = Duration::from_secs(10);

/// Options for the rolling restart test
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    #[command(flatten)]
    common: Common,
    /// Number of restarts per node
    #[arg(long, default_value_t = 3)]
    rounds: usize,
}

/// Runs the test. Fails if the cluster does not recover, a request fails or a write is lost.
pub async fn run(options: &Options) -> Result<Report> {
    let mut cluster = Cluster::form(options.common.program(), 3, Topology::Loopback).await?;
    let nodes: Vec<_> = cluster.nodes.iter().map(|node| node.api).collect();
    let writes = Probe::start(&nodes, ProbeKind::Write, PACE, TIMEOUT, "roll/write");
    let reads = Probe::start(&nodes, ProbeKind::Read, PACE, TIMEOUT, "");
    let gaps = Probe::start(&nodes, ProbeKind::Write, GAP_PACE, TIMEOUT, "roll/gap");
    let began = Instant::now();
    let mut rows = Vec::new();
    for round in 0..options.rounds {
        for index in 0..3 {
            cluster.wait_voters(3).await?;
            cluster.wait_caught_up().await?;
            let (was_leader, from) = (cluster.leader().await == Some(index), Instant::now());
            cluster.nodes[index].stop().await?;
            let stopped = from.elapsed();
            cluster.restart(index).await?;
            let gap = gaps.look(|seen| longest_gap(seen, from));
            let role = if was_leader { "leader" } else { "follower" };
            rows.push(format!(
                "| {round} | {index} | {role} | {} | {} | {} |",
                stopped.as_millis(),
                from.elapsed().as_millis(),
                gap.as_millis()
            ));
        }
    }
    cluster.wait_caught_up().await?;
    let (writes, reads, gaps) = (writes.stop().await, reads.stop().await, gaps.stop().await);
    let mut report = Report::default();
    report.line(
        "| Round | Node | Role | Stopped after, ms | Back after, ms | Longest write gap, ms |",
    );
    report.line("|---|---|---|---|---|---|");
    rows.iter().for_each(|row| report.line(row));
    report.line("");
    let failed = writes.failed.len() + reads.failed.len() + gaps.failed.len();
    let lost = count_lost(&cluster.nodes[0].client, &writes).await?;
    let answered = writes.answered_count + reads.answered_count + gaps.answered_count;
    report.line(&format!("- Requests: {answered} succeeded, {failed} failed"));
    report.line(&format!("- Acknowledged writes lost: {lost}"));
    let longest = longest_gap(&gaps, began);
    report.line(&format!("- Longest write gap: {} ms", longest.as_millis()));
    report.line(&format!(
        "- Slowest request, including retries: write {} ms, read {} ms",
        writes.latency.longest().as_millis(),
        reads.latency.longest().as_millis()
    ));

    let mut retried = 0;
    for (reason, count) in writes.retried.iter().chain(&reads.retried).chain(&gaps.retried) {
        progress(&format!("retried {count} times: {reason}"));
        retried += count;
    }
    report.line(&format!("- Retried on the next node: {retried} times"));

    ensure!(failed == 0 && lost == 0, "{}", report.text());
    Ok(report)
}
