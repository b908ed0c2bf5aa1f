//! Transfers a large snapshot to a new node. Measures time, memory and the effect on client
//! latency.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use http::Method;
use kedge_rig::cluster::{Cluster, Topology};
use kedge_rig::kedge::{Condition, Kedge, WriteOutcome};
use kedge_rig::node::StartMode;
use kedge_rig::random::Random;
use kedge_rig::wait;
use tokio::task::JoinSet;

use super::probe::{Probe, ProbeKind};
use super::{Common, Report};

/// Options for the snapshot benchmark
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    #[command(flatten)]
    common: Common,
    /// State size in MiB
    #[arg(long, default_value_t = 1_024)]
    mib: u64,
}

const VALUE_BYTES: u64 = 16 << 10;
const WRITERS: u64 = 16;
const PACE: Duration = Duration::from_millis(20);
const TIMEOUT: Duration = Duration::from_secs(30);
const INSTALL_TIMEOUT: Duration = Duration::from_secs(900);

pub async fn run(options: &Options) -> Result<Report> {
    let mut cluster = Cluster::form(options.common.program(), 3, Topology::Loopback).await?;
    let leader = cluster.wait_leader().await?;
    let filled = Instant::now();
    fill(&cluster, leader, options.mib << 20, options.common.seed).await?;
    let filled = filled.elapsed();
    // Take a snapshot, so that the new node cannot catch up from the log.
    let path = "/kedge/v1/cluster/snapshot";
    let request = cluster.nodes[leader].client.request(Method::POST, path);
    let made = Instant::now();
    let answer = cluster.nodes[leader].client.send(request, Bytes::new(), INSTALL_TIMEOUT).await;
    let answer = answer.map_err(|fault| anyhow::anyhow!("{path}: {fault:?}"))?;
    ensure!(answer.status == 200, "{path}: {} {:?}", answer.status, answer.body);
    let made = made.elapsed();
    cluster.wait_caught_up().await?;

    let nodes: Vec<_> = cluster.nodes.iter().map(|node| node.api).collect();
    let before = probed(&nodes, "before", Duration::from_secs(20)).await;
    let leader = cluster.wait_leader().await?;
    cluster.nodes[leader].process().forget_peak()?;
    let during = Probe::start(&nodes, ProbeKind::Write, PACE, TIMEOUT, "snapshot/during");
    let began = Instant::now();
    let index = cluster.add(Topology::Loopback).await?;
    let wanted = applied(&cluster.nodes[leader].client)
        .await
        .context("the leader's status has no applied index")?;
    let token = cluster.nodes[leader].client.token().await?;
    let (at, program) = (cluster.nodes[leader].advertised, cluster.program.clone());
    cluster.nodes[index].spawn(&program, StartMode::Join { at, token: &token })?;
    let client = &cluster.nodes[index].client;
    let look = || async { (applied(client).await? >= wanted).then_some(()) };
    wait::until("the new node to have the state", INSTALL_TIMEOUT, look).await?;
    let took = began.elapsed();
    let during = during.stop().await;
    let sender = cluster.nodes[leader].process().usage()?;
    let receiver = cluster.nodes[index].process().usage()?;

    let mut report = Report::default();
    report.line(&format!("The state is {} MiB, made up of 16 KiB parameters.", options.mib));
    report.line("");
    report.line(&format!(
        "- Writing the state: {:.1} s\n- Creating the snapshot: {:.1} s",
        filled.as_secs_f64(),
        made.as_secs_f64()
    ));
    report.line(&format!(
        "- From startup of the new node until it has the complete state: {:.1} s",
        took.as_secs_f64()
    ));
    report.line(&format!(
        "- Peak RSS: leader {} MiB, new node {} MiB",
        sender.peak_kib / 1_024,
        receiver.peak_kib / 1_024
    ));
    report.line(&format!(
        "- Write latency before the transfer, p50 / p99 / maximum: {} ms",
        before.latency.line()
    ));
    report.line(&format!(
        "- Write latency during the transfer, p50 / p99 / maximum: {} ms",
        during.latency.line()
    ));
    report.line(&format!("- Failed writes during the transfer: {}", during.failed.len()));
    Ok(report)
}

async fn probed(
    nodes: &[std::net::SocketAddr],
    label: &str,
    length: Duration,
) -> super::probe::ProbeResults {
    let label = format!("snapshot/{label}");
    let probe = Probe::start(nodes, ProbeKind::Write, PACE, TIMEOUT, &label);
    tokio::time::sleep(length).await;
    probe.stop().await
}

async fn fill(cluster: &Cluster, leader: usize, bytes: u64, seed: u64) -> Result<()> {
    let mut writers = JoinSet::new();
    for writer in 0..WRITERS {
        let node = Kedge::new(cluster.nodes[leader].api);
        writers.spawn(async move {
            let mut random = Random::new(seed ^ writer << 40);
            for number in 0..bytes / VALUE_BYTES / WRITERS {
                let value = Bytes::from(random.bytes(VALUE_BYTES as usize));
                let name = format!("fill/{writer}/{number}");
                let end = Instant::now() + Duration::from_secs(60);
                loop {
                    let done = node.put(&name, value.clone(), Condition::Always, TIMEOUT).await;
                    if matches!(done, WriteOutcome::Done(_)) {
                        break;
                    }
                    ensure!(Instant::now() < end, "{name}: {done:?}");
                }
            }
            Ok(())
        });
    }
    while let Some(done) = writers.join_next().await {
        done??;
    }
    Ok(())
}

async fn applied(node: &Kedge) -> Option<u64> {
    let status = node.status().await.ok()?;
    let nodes = status["nodes"].as_array()?;
    nodes.iter().find(|it| it["id"] == status["node"])?["applied_index"].as_u64()
}
