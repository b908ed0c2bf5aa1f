//! Upgrades a cluster from an earlier release node by node under load, rolls back, upgrades again
//! and finalizes.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use kedge_rig::cluster::{Cluster, Topology};
use kedge_rig::kedge::{Condition, Method, WriteOutcome};
use kedge_rig::node::Program;
use serde_json::{Value, json};

use super::probe::{Probe, ProbeKind, count_lost, longest_gap};
use super::{Common, Report, version};

/// One write and one read per interval: 20 requests per second.
const PACE: Duration = Duration::from_millis(100);
const TIMEOUT: Duration = Duration::from_secs(10);
/// Nodes compare state digests at this interval.
const ENTRIES_BETWEEN_DIGESTS: usize = 1_000;

/// Options for the upgrade test
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    #[command(flatten)]
    common: Common,
    /// Path to the binary of the earlier release
    #[arg(long, value_name = "FILE")]
    from: PathBuf,
}

/// Restarts each node in turn with `program`.
async fn replace(cluster: &mut Cluster, program: &Program) -> Result<()> {
    cluster.program = program.clone();
    for index in 0..cluster.nodes.len() {
        cluster.wait_voters(cluster.nodes.len()).await?;
        cluster.wait_caught_up().await?;
        cluster.nodes[index].stop().await?;
        cluster.restart(index).await?;
        cluster.wait_voters(cluster.nodes.len()).await?;
        use_all(cluster).await?;
    }
    Ok(())
}

/// Runs typical operations on every node, then writes enough entries to trigger a digest
/// comparison.
async fn use_all(cluster: &mut Cluster) -> Result<()> {
    for node in &cluster.nodes {
        let (client, registry) = (&node.client, node.api.to_string());
        let login = json!({"registry": registry, "registry_name": "here", "registry_type": "docker_v2",
            "registry_user": "puller", "registry_pass": "for-this-proof-1"});
        client.ok(Method::POST, "/v2/registries?validate=false", Some(&login)).await?;
        client.ok(Method::DELETE, &format!("/v2/registries/{registry}"), None).await?;
        let user = json!({"username": "ann", "password": "for-this-proof-2"});
        client.ok(Method::POST, "/v2/accounts/admin/users", Some(&user)).await?;
        // Older versions may lack these routes, and newer ones may have to reject the requests.
        client.json(Method::POST, "/kedge/v1/session", Some(&user)).await?;
        client.json(Method::POST, "/v2/applications", Some(&json!({"name": "shop"}))).await?;
        client.ok(Method::DELETE, "/v2/accounts/admin/users/ann", None).await?;
    }
    let client = &cluster.nodes[cluster.wait_leader().await?].client;
    for _ in 0..ENTRIES_BETWEEN_DIGESTS {
        let written = client.put("filler", "x".into(), Condition::Always, TIMEOUT).await;
        ensure!(matches!(written, WriteOutcome::Done(_)), "{written:?}");
    }
    cluster.wait_caught_up().await?;
    for node in &mut cluster.nodes {
        let process = node.process();
        ensure!(!process.output().contains("state digests differ"), "{}", process.tail());
    }
    Ok(())
}

/// Returns the cluster version and the version that finalizing would set.
async fn levels(cluster: &Cluster) -> Result<(Value, Value)> {
    let status = cluster.nodes[cluster.wait_leader().await?].client.status().await?;
    Ok((status["level"].clone(), status["level_available"].clone()))
}

/// Runs the test. Fails if the cluster does not recover, a request fails, or finalizing does not
/// reach the newest version.
pub async fn run(options: &Options) -> Result<Report> {
    let (new, old) = (options.common.program(), Program::new(&options.from));
    let mut cluster = Cluster::form(old.clone(), 3, Topology::Loopback).await?;
    let nodes: Vec<_> = cluster.nodes.iter().map(|node| node.api).collect();
    let writes = Probe::start(&nodes, ProbeKind::Write, PACE, TIMEOUT, "upgrade/write");
    let reads = Probe::start(&nodes, ProbeKind::Read, PACE, TIMEOUT, "");
    let began = Instant::now();
    let (before, _) = levels(&cluster).await?;
    for program in [&new, &old, &new] {
        replace(&mut cluster, program).await?;
    }
    let leader = cluster.wait_leader().await?;
    let client = &cluster.nodes[leader].client;
    client.ok(Method::POST, "/kedge/v1/cluster/finalize", None).await?;
    cluster.wait_caught_up().await?;
    let (after, next) = levels(&cluster).await?;
    let (writes, reads) = (writes.stop().await, reads.stop().await);
    let failed = writes.failed.len() + reads.failed.len();
    let lost = count_lost(&cluster.nodes[0].client, &writes).await?;
    let mut report = Report::default();
    report.line(&format!("### From cluster version {before}\n"));
    report.line(&format!("- Old binary: {}", version(&options.from)));
    report.line(&format!("- Cluster version: {before} before, {after} after"));
    report.line(&format!(
        "- Requests: {} succeeded, {failed} failed",
        writes.answered_count + reads.answered_count
    ));
    report.line(&format!("- Acknowledged writes lost: {lost}"));
    report.line(&format!("- Longest write gap: {} ms", longest_gap(&writes, began).as_millis()));
    let retried: u64 =
        writes.retried.iter().chain(&reads.retried).map(|(_, count)| *count as u64).sum();
    report.line(&format!("- Retried on the next node because a node was down: {retried} times"));
    let is_newest = after != before && next == after;
    ensure!(failed == 0 && lost == 0 && is_newest, "{}", report.text());
    Ok(report)
}
