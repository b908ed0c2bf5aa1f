//! Kills the leader repeatedly. Measures the write outage, and checks that stale reads continue and
//! acknowledged writes survive.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use kedge_rig::cluster::{Cluster, Topology};
use kedge_rig::figures::Figures;
use kedge_rig::wait;

use super::probe::{Probe, ProbeKind, count_lost, longest_gap};
use super::{Common, Report};

/// Interval at which one write and one stale read are sent.
const PACE: Duration = Duration::from_millis(25);
/// Writes before and after the kill.
const AROUND: usize = 20;

/// Options for the failover test
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    #[command(flatten)]
    common: Common,
    /// Number of kills
    #[arg(long, default_value_t = 50)]
    rounds: usize,
}

/// Runs the test. Fails if the cluster does not recover, a write is lost or a stale read fails.
pub async fn run(options: &Options) -> Result<Report> {
    let mut cluster = Cluster::form(options.common.program(), 3, Topology::Loopback).await?;
    let nodes: Vec<_> = cluster.nodes.iter().map(|node| node.api).collect();
    let mut report = Report::default();
    let (mut gaps, mut stale, mut stale_failed, mut lost) = (Figures::default(), 0, 0, 0);
    let (mut acknowledged, mut writes_failed) = (0, 0);
    for round in 0..options.rounds {
        cluster.wait_voters(3).await?;
        let writes =
            Probe::start(&nodes, ProbeKind::Write, PACE, wait_max(), &format!("kill/{round}"));
        let reads = Probe::start(&nodes, ProbeKind::StaleRead, PACE, wait_max(), "");
        written(&writes, AROUND).await?;
        let leader = cluster.wait_leader().await?;
        let struck = Instant::now();
        cluster.nodes[leader].process().kill();
        let before = writes.look(|seen| seen.acknowledged.len());
        written(&writes, before + AROUND).await?;
        let (writes, reads) = (writes.stop().await, reads.stop().await);
        let gap = longest_gap(&writes, struck);
        gaps.push(gap);
        stale += reads.answered_count;
        stale_failed += reads.failed.len();
        acknowledged += writes.acknowledged.len();
        writes_failed += writes.failed.len();
        cluster.restart(leader).await?;
        cluster.wait_caught_up().await?;
        for node in &cluster.nodes {
            lost += count_lost(&node.client, &writes).await?;
        }
    }
    report.line(&format!("- Kills: {}", options.rounds));
    report.line(&format!("- Write gap, p50 / p99 / maximum: {} ms", gaps.line()));
    report.line(&format!(
        "- Acknowledged writes: {acknowledged}, of which {lost} were lost (read back from every node)"
    ));
    report
        .line(&format!("- Writes that failed within {} s: {writes_failed}", wait_max().as_secs()));
    report.line(&format!("- Stale reads: {stale} succeeded, {stale_failed} failed"));
    ensure!(lost == 0 && stale_failed == 0, "{}", report.text());
    Ok(report)
}

const fn wait_max() -> Duration {
    Duration::from_secs(20)
}

async fn written(probe: &Probe, count: usize) -> Result<()> {
    let look = || {
        let is_there = probe.look(|seen| seen.acknowledged.len() >= count);
        async move { is_there.then_some(()) }
    };
    wait::until("writes", Duration::from_secs(60), look).await
}
