//! Measures the resource usage of an idle cluster.

use std::time::Duration;

use anyhow::Result;
use kedge_rig::cluster::{Cluster, Topology};

use super::{Common, Report};

/// Options for the idle benchmark
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    #[command(flatten)]
    common: Common,
    /// Measurement duration in seconds
    #[arg(long, default_value_t = 60)]
    seconds: u64,
}

pub async fn run(options: &Options) -> Result<Report> {
    let mut cluster = Cluster::form(options.common.program(), 3, Topology::Loopback).await?;
    let length = Duration::from_secs(options.seconds);
    tokio::time::sleep(Duration::from_secs(10)).await;
    let leader = cluster.wait_leader().await?;
    let usage = |cluster: &mut Cluster| {
        cluster.nodes.iter_mut().map(|node| node.process().usage()).collect::<Result<Vec<_>>>()
    };
    let before = usage(&mut cluster)?;
    tokio::time::sleep(length).await;
    let after = usage(&mut cluster)?;
    let mut report = Report::default();
    report.line(&format!("The measurement lasts {} s.", options.seconds));
    report.line("");
    report.line("| Node | CPU, % of a core | RSS MiB |");
    report.line("|---|---|---|");
    for (index, (before, after)) in before.iter().zip(&after).enumerate() {
        let percent = (after.cpu - before.cpu).as_secs_f64() / length.as_secs_f64() * 100.0;
        let role = if index == leader { "Leader" } else { "Follower" };
        report.line(&format!("| {role} | {percent:.2} | {} |", after.resident_kib / 1_024));
    }
    Ok(report)
}
