//! Analyzes images on clusters of one to three nodes, and during a leader failure.

use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use http::Method;
use kedge_rig::cluster::{Cluster, Topology};
use serde_json::{Value, json};

use super::{Common, Report};

/// Options for the analysis benchmark
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    #[command(flatten)]
    common: Common,
    /// Registry with the images `bench/many-N:1`, starting at N = 1
    #[arg(long, value_name = "HOST:PORT")]
    registry: String,
    /// Number of images
    #[arg(long, default_value_t = 50)]
    images: usize,
    /// Cluster sizes to measure
    #[arg(long, value_delimiter = ',', default_value = "1,2,3")]
    nodes: Vec<usize>,
}

/// Timeout for analyzing all images.
const TIMEOUT: Duration = Duration::from_secs(900);
/// Delay before the killed leader restarts.
const DOWN: Duration = Duration::from_secs(5);

/// Runs the benchmark. Fails unless every acknowledged image is analyzed exactly once.
pub async fn run(options: &Options) -> Result<Report> {
    let mut report = Report::default();
    report.line(&format!("The cluster analyzes {} images.\n", options.images));
    report.line(
        "| Nodes | Leader killed | Seconds | Images/s | Analyzed | Jobs | Completion events | \
         Retried |",
    );
    report.line("|---|---|---|---|---|---|---|---|");
    for (count, is_killed) in options.nodes.iter().map(|count| (*count, false)).chain([(3, true)]) {
        let round = Round::run(options, count, is_killed).await?;
        report.line(&round.row(count, is_killed, options.images));
        ensure!(round.is_exact(options.images), "{}", report.text());
    }
    Ok(report)
}

#[derive(Default)]
struct Round {
    seconds: f64,
    analyzed: usize,
    jobs: usize,
    events: usize,
    retried: usize,
}

impl Round {
    async fn run(options: &Options, count: usize, is_killed: bool) -> Result<Self> {
        let mut cluster =
            Cluster::form(options.common.program(), count, Topology::Loopback).await?;
        add_registry(&cluster, &options.registry).await?;
        let began = Instant::now();
        let mut digests = Vec::new();
        let mut killed = None;
        for number in 1..=options.images {
            digests.push(submit(&cluster, options, number).await?);
            if is_killed && number == options.images / 2 {
                let leader = cluster.wait_leader().await?;
                cluster.nodes[leader].process().kill();
                killed = Some((leader, Instant::now()));
            }
        }
        let end = Instant::now() + TIMEOUT;
        let mut waiting = digests.clone();
        while !waiting.is_empty() {
            if let Some((leader, _)) = killed.take_if(|(_, at)| at.elapsed() > DOWN) {
                cluster.restart(leader).await?;
            }
            ensure!(Instant::now() < end, "{} images were not analyzed in time", waiting.len());
            let mut left = Vec::new();
            for digest in waiting {
                let image =
                    any(&cluster, Method::GET, &format!("/v2/images/{digest}"), None).await?;
                match image["analysis_status"].as_str() {
                    Some("analyzed") => {}
                    Some("analysis_failed") => bail!("{digest} failed: {image}"),
                    _ => left.push(digest),
                }
            }
            waiting = left;
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        let mut round = Self { seconds: began.elapsed().as_secs_f64(), ..Self::default() };
        if let Some((leader, _)) = killed {
            cluster.restart(leader).await?;
        }
        for digest in &digests {
            round.count(&cluster, digest).await?;
        }
        Ok(round)
    }

    async fn count(&mut self, cluster: &Cluster, digest: &str) -> Result<()> {
        let image = any(cluster, Method::GET, &format!("/v2/images/{digest}"), None).await?;
        self.analyzed += usize::from(image["analysis_status"] == "analyzed");
        let path = format!("/kedge/v1/jobs?kind=analyze&subject={digest}&limit=1000");
        let jobs = any(cluster, Method::GET, &path, None).await?;
        let jobs = jobs["jobs"].as_array().cloned().unwrap_or_default();
        self.jobs += jobs.iter().filter(|job| job["state"] == "done").count();
        self.retried += jobs.iter().filter(|job| job["attempts"].as_u64() > Some(1)).count();
        let path = format!(
            "/v2/events?event_type=user.image.analysis.completed&resource_id={digest}&limit=100"
        );
        let events = any(cluster, Method::GET, &path, None).await?;
        self.events += events["results"].as_array().map_or(0, Vec::len);
        Ok(())
    }

    fn is_exact(&self, images: usize) -> bool {
        self.analyzed == images && self.jobs == images && self.events == images
    }

    fn row(&self, count: usize, is_killed: bool, images: usize) -> String {
        let killed = if is_killed { "yes" } else { "no" };
        format!(
            "| {count} | {killed} | {:.1} | {:.2} | {} | {} | {} | {} |",
            self.seconds,
            images as f64 / self.seconds,
            self.analyzed,
            self.jobs,
            self.events,
            self.retried
        )
    }
}

/// Adds a registry without credentials.
pub(super) async fn add_registry(cluster: &Cluster, registry: &str) -> Result<()> {
    let entry = json!({"registry": registry, "registry_type": "docker_v2",
        "registry_verify": false});
    cluster.nodes[0].client.ok(Method::POST, "/v2/registries", Some(&entry)).await?;
    Ok(())
}

/// Waits for the analyses, and returns how many completed exactly once.
pub(super) async fn each_done_once(cluster: &Cluster, digests: &[String]) -> Result<usize> {
    let end = Instant::now() + TIMEOUT;
    let mut exact = 0;
    for digest in digests {
        loop {
            let image = any(cluster, Method::GET, &format!("/v2/images/{digest}"), None).await?;
            if image["analysis_status"] == "analyzed" || Instant::now() > end {
                break;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        let mut round = Round::default();
        round.count(cluster, digest).await?;
        exact += usize::from(round.is_exact(1));
    }
    Ok(exact)
}

/// Submits an image until it is acknowledged, and returns its digest.
async fn submit(cluster: &Cluster, options: &Options, number: usize) -> Result<String> {
    let reference = format!("{}/bench/many-{number}:1", options.registry);
    let body = json!({"source": {"tag": {"pull_string": reference}}});
    let image = any(cluster, Method::POST, "/v2/images", Some(&body)).await?;
    match image["image_digest"].as_str() {
        Some(digest) => Ok(digest.to_owned()),
        None => bail!("{reference}: no digest in {image}"),
    }
}

/// Sends a request to each node in turn until one succeeds.
async fn any(cluster: &Cluster, method: Method, path: &str, body: Option<&Value>) -> Result<Value> {
    let end = Instant::now() + Duration::from_secs(60);
    loop {
        for node in &cluster.nodes {
            match node.client.json(method.clone(), path, body).await {
                Ok((200..=299, answer)) => return Ok(answer),
                Ok((status, answer)) if Instant::now() > end => bail!("{path}: {status} {answer}"),
                Err(error) if Instant::now() > end => return Err(error),
                Ok(_) | Err(_) => {}
            }
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}
