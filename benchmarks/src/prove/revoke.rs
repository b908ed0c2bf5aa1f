//! Measures how quickly every node rejects a revoked API key.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use kedge_rig::cluster::{Cluster, Topology};
use kedge_rig::figures::Figures;
use kedge_rig::kedge::{Kedge, Method};
use serde_json::json;

use super::{Common, Report};

/// Timeout for a node to accept or reject a key.
const PATIENCE: Duration = Duration::from_secs(30);
/// The promised maximum delay.
const GOAL: Duration = Duration::from_secs(1);

/// Options for the revocation test
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    #[command(flatten)]
    common: Common,
    /// Number of keys to revoke, both with all nodes connected and with one partitioned
    #[arg(long, default_value_t = 20)]
    rounds: usize,
}

/// Waits until a read with `key` returns `status`. The read is stale, so it also works on a
/// partitioned node.
async fn until(node: &Kedge, key: &str, status: u16) -> Result<()> {
    let end = Instant::now() + PATIENCE;
    while Instant::now() < end {
        let mut request = node.request(Method::GET, "/v2/user?stale=ok");
        let headers = request.headers_mut().context("failed to build the request")?;
        headers.insert("authorization", format!("Bearer {key}").parse()?);
        if let Ok(answer) = node.send(request, Bytes::new(), PATIENCE).await
            && answer.status == status
        {
            return Ok(());
        }
    }
    anyhow::bail!("a node did not return {status} within {PATIENCE:?}")
}

async fn make(cluster: &Cluster, by: usize, name: &str) -> Result<String> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
    let end = kedge_artifact::time::Timestamp((now as i64 + 86_400) * 1_000).to_string();
    let body = json!({ "name": name, "expires_at": end });
    let node = &cluster.nodes[by].client;
    let made = node.ok(Method::POST, "/v2/user/api-keys", Some(&body)).await?;
    let key = made["value"].as_str().context("response has no API key")?.to_owned();
    for node in &cluster.nodes {
        until(&node.client, &key, 200).await?;
    }
    Ok(key)
}

async fn revoke(cluster: &Cluster, by: usize, name: &str) -> Result<()> {
    let path = format!("/v2/user/api-keys/{name}");
    let body = json!({ "status": "revoked" });
    cluster.nodes[by].client.ok(Method::PATCH, &path, Some(&body)).await.map(drop)
}

/// Runs the test. Fails if a node takes longer than `GOAL` to reject a key.
pub async fn run(options: &Options) -> Result<Report> {
    let cluster = Cluster::form(options.common.program(), 3, Topology::Proxies).await?;
    let (mut together, mut back) = (Figures::default(), Figures::default());
    for round in 0..options.rounds {
        let leader = cluster.wait_leader().await?;
        let (by, name) = (round % 3, format!("together-{round}"));
        let key = make(&cluster, by, &name).await?;
        revoke(&cluster, by, &name).await?;
        let revoked = Instant::now();
        for node in &cluster.nodes {
            until(&node.client, &key, 401).await?;
        }
        together.push(revoked.elapsed());

        let (away, name) = ((leader + 1) % 3, format!("apart-{round}"));
        let key = make(&cluster, leader, &name).await?;
        cluster.isolate(&[away]);
        revoke(&cluster, leader, &name).await?;
        cluster.network.heal();
        let healed = Instant::now();
        until(&cluster.nodes[away].client, &key, 401).await?;
        back.push(healed.elapsed());
    }
    let mut report = Report::default();
    report.line(&format!(
        "Three nodes, {} keys per scenario. The table shows the time until a revoked key is rejected.",
        options.rounds
    ));
    report.line("");
    report.line("| Scenario | Median | Maximum |");
    report.line("|---|---|---|");
    let rows = [
        ("Revoked on one node, until all nodes reject the key", &together),
        (
            "Revoked while a node is partitioned, from its reconnection until it rejects the key",
            &back,
        ),
    ];
    for (what, figures) in rows {
        let (median, longest) = (figures.percentile(50), figures.longest());
        report.line(&format!("| {what} | {median:.1?} | {longest:.1?} |"));
        ensure!(longest <= GOAL, "{what}: {longest:?}, the goal is {GOAL:?}");
    }
    Ok(report)
}
