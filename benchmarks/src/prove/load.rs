//! Compares replicated writes with etcd or another kedge build, in alternating runs with the same
//! client, durability and disk. `client` generates the load, using the HTTP/2 code in `frames`.

mod client;
mod frames;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;
use bytes::Bytes;
use futures::future::join_all;
use kedge_rig::cluster::{Cluster, Topology};
use kedge_rig::figures::Figures;
use kedge_rig::kedge::Kedge;
use kedge_rig::node::Program;
use kedge_rig::random::Random;

use super::etcd::{self, Etcd};
use super::{Common, Report, progress};
use client::{Plan, Write, WriteStats};

/// Number of keys that are overwritten repeatedly.
const KEYS: u64 = 1_000;
/// Time under load before anything is counted.
const WARM_UP: Duration = Duration::from_millis(500);
/// Maximum wait for the machine to become idle.
const SETTLE_MAX: Duration = Duration::from_secs(20);
/// Raises the concurrent request limit, because one user may use only a quarter of the limit.
const SETTINGS: &str = "[rest]\nrequests_max = 4096\n";

/// Options for the write benchmark
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    #[command(flatten)]
    common: Common,
    /// Path to the etcd binary; if omitted, only kedge is measured
    #[arg(long, value_name = "FILE")]
    etcd: Option<PathBuf>,
    /// Path to another kedge binary to measure instead of etcd
    #[arg(long, value_name = "FILE", conflicts_with = "etcd")]
    other: Option<PathBuf>,
    /// Numbers of concurrent clients
    #[arg(long, value_delimiter = ',', default_value = "1,16,128,512")]
    clients: Vec<usize>,
    /// Number of connections that the clients share
    #[arg(long, default_value_t = 16)]
    connections: usize,
    /// Value sizes in bytes
    #[arg(long, value_delimiter = ',', default_value = "256,4096")]
    sizes: Vec<usize>,
    /// Number of rounds
    #[arg(long, default_value_t = 5)]
    rounds: usize,
    /// Duration of each measurement in seconds
    #[arg(long, default_value_t = 8)]
    seconds: u64,
}

/// The system under test.
enum Target {
    Kedge { leader: SocketAddr, authorization: String },
    Etcd { leader: SocketAddr },
}

impl Target {
    /// Returns a plan that writes `value` for `length` after the warm-up.
    fn plan(self, value: Bytes, length: Duration) -> Plan {
        let begin = Instant::now() + WARM_UP;
        let (end, writes_max) = (begin + length, usize::MAX);
        let common = |method: &str, server: SocketAddr, others: &[(&'static str, &str)]| {
            let mut all = vec![
                (":method", method.to_owned()),
                (":scheme", "http".to_owned()),
                (":authority", server.to_string()),
            ];
            all.extend(others.iter().map(|(name, value)| (*name, (*value).to_owned())));
            all
        };
        let keys = (0..KEYS).map(|key| format!("load/{key}"));
        match self {
            Self::Kedge { leader: server, authorization } => {
                let others = [
                    ("authorization", authorization.as_str()),
                    ("content-type", "application/octet-stream"),
                    ("prefer", "return=minimal"),
                ];
                let path = |key| format!("/kedge/v1/parameters/{key}");
                let writes = keys.map(|key| Write { path: path(key), before: Vec::new() });
                let (common, writes) = (common("PUT", server, &others), writes.collect());
                Plan { needs_body: false, server, common, writes, value, begin, end, writes_max }
            }
            Self::Etcd { leader: server } => {
                let others = [("content-type", "application/grpc"), ("te", "trailers")];
                let body = |key: String| etcd::put_body(key.as_bytes(), value.len());
                let writes =
                    keys.map(|key| Write { path: etcd::PUT.to_owned(), before: body(key) });
                let (common, writes) = (common("POST", server, &others), writes.collect());
                Plan { needs_body: true, server, common, writes, value, begin, end, writes_max }
            }
        }
    }
}

/// Runs all clients and merges their results.
async fn measure(plan: Plan, clients: usize, connections: usize, seed: u64) -> Result<WriteStats> {
    let plan = Arc::new(plan);
    let tasks = (0..connections).map(|at| {
        let own = clients / connections + usize::from(at < clients % connections);
        tokio::spawn(client::run(Arc::clone(&plan), own, seed ^ (at as u64) << 32))
    });
    let mut all = WriteStats::default();
    for written in join_all(tasks).await {
        let written = written??;
        all.latency.extend(written.latency);
        all.failed_count += written.failed_count;
        all.failure = all.failure.or(written.failure);
    }
    Ok(all)
}

/// Waits until the machine is idle, so that one system's pending writes do not slow the other.
async fn settle() {
    let begin = Instant::now();
    while begin.elapsed() < SETTLE_MAX {
        let before = processor_time();
        tokio::time::sleep(Duration::from_secs(1)).await;
        let (Some((busy, all)), Some((busy_before, all_before))) = (processor_time(), before)
        else {
            return;
        };
        if (busy - busy_before) * 10 < all - all_before {
            return;
        }
    }
}

/// Returns busy and total CPU time since boot (proc_stat(5)). I/O wait counts as busy.
fn processor_time() -> Option<(u64, u64)> {
    let stat = std::fs::read_to_string("/proc/stat").ok()?;
    let times = stat.lines().next()?.split_whitespace().skip(1).take(8);
    let times: Vec<u64> = times.map(str::parse).collect::<Result<_, _>>().ok()?;
    let (all, idle) = (times.iter().sum::<u64>(), *times.get(3)?);
    Some((all - idle, all))
}

async fn kedge_target(cluster: &Cluster) -> Result<Target> {
    let leader = cluster.nodes[cluster.wait_leader().await?].api;
    let kedge = Kedge::new(leader);
    // The first request verifies and caches the password.
    kedge.status().await?;
    Ok(Target::Kedge { leader, authorization: kedge.authorization().to_owned() })
}

/// The system that kedge is compared with.
enum Rival {
    Etcd(Etcd),
    Kedge(Box<Cluster>),
}

impl Rival {
    async fn target(&self) -> Result<Target> {
        match self {
            Self::Etcd(etcd) => Ok(Target::Etcd { leader: etcd.leader().await? }),
            Self::Kedge(cluster) => kedge_target(cluster).await,
        }
    }
}

async fn form(mut program: Program) -> Result<Cluster> {
    program.settings = SETTINGS.to_owned();
    program.log = "warn".to_owned();
    Cluster::form(program, 3, Topology::Loopback).await
}

pub async fn run(options: &Options) -> Result<Report> {
    let rival_name = if options.other.is_some() { "other" } else { "etcd" };
    let mut report = Report::default();
    report.line(&format!(
        "Each system runs {} rounds of {} s, in alternation, over at most {} connections.",
        options.rounds, options.seconds, options.connections
    ));
    report.line("");
    report.line(&format!(
        "| Clients | Bytes | System | Writes/s, median (min–max) | p50 ms | p99 ms | Failed | × {rival_name} |"
    ));
    report.line("|---|---|---|---|---|---|---|---|");
    let length = Duration::from_secs(options.seconds);
    for &clients in &options.clients {
        for &size in &options.sizes {
            let samples = in_turns(options, clients, size).await?;
            let ratio = ratio(&samples).map(|ratio| format!("{ratio:.2}")).unwrap_or_default();
            let [kedge, other] = samples.map(|samples| Row::of(&samples, length));
            report.line(&kedge.text(clients, size, "kedge", &ratio));
            if options.etcd.is_some() || options.other.is_some() {
                report.line(&other.text(clients, size, rival_name, ""));
            }
        }
    }
    Ok(report)
}

/// Starts fresh clusters of both systems and measures them alternately.
async fn in_turns(options: &Options, clients: usize, size: usize) -> Result<[Vec<WriteStats>; 2]> {
    let cluster = form(options.common.program()).await?;
    let rival = match (&options.etcd, &options.other) {
        (Some(program), _) => {
            Some(Rival::Etcd(Etcd::start(program, cluster.directory(), 3).await?))
        }
        (None, Some(program)) => Some(Rival::Kedge(Box::new(form(Program::new(program)).await?))),
        (None, None) => None,
    };
    let connections = clients.min(options.connections);
    let length = Duration::from_secs(options.seconds);
    let mut samples = [Vec::new(), Vec::new()];
    for round in 0..options.rounds {
        let seed = options.common.seed + round as u64;
        for turn in 0..2 {
            let which = (turn + round) % 2;
            let target = match (which, &rival) {
                (0, _) => kedge_target(&cluster).await?,
                (_, Some(rival)) => rival.target().await?,
                (_, None) => continue,
            };
            settle().await;
            let plan = target.plan(Random::new(seed).bytes(size).into(), length);
            let written = measure(plan, clients, connections, seed).await?;
            if let Some(failure) = &written.failure {
                progress(&format!("{clients} clients, {size} bytes, round {round}: {failure}"));
            }
            samples[which].push(written);
        }
    }
    Ok(samples)
}

/// Returns the median of the per-round ratios, or `None` if only kedge was measured.
fn ratio([kedge, other]: &[Vec<WriteStats>; 2]) -> Option<f64> {
    let count = |written: &WriteStats| written.latency.count() as f64;
    let rounds = kedge.iter().zip(other).filter(|(_, other)| other.latency.count() > 0);
    median(rounds.map(|(kedge, other)| count(kedge) / count(other)).collect())
}

fn median(mut values: Vec<f64>) -> Option<f64> {
    values.sort_by(f64::total_cmp);
    let upper = values.get(values.len() / 2)?;
    let lower = values.get((values.len() - 1) / 2)?;
    Some(f64::midpoint(*lower, *upper))
}

struct Row {
    median: f64,
    range: (f64, f64),
    p50_ms: f64,
    p99_ms: f64,
    failed_count: usize,
}

impl Row {
    fn of(samples: &[WriteStats], length: Duration) -> Self {
        let rate = |sample: &WriteStats| sample.latency.count() as f64 / length.as_secs_f64();
        let mut rates: Vec<f64> = samples.iter().map(rate).collect();
        rates.sort_by(f64::total_cmp);
        let at = |index: usize| rates.get(index).copied().unwrap_or_default();
        let mut latency = Figures::default();
        samples.iter().for_each(|sample| latency.extend(sample.latency.clone()));
        let ms = |percent| latency.percentile(percent).as_secs_f64() * 1_000.0;
        Self {
            range: (at(0), at(rates.len().saturating_sub(1))),
            median: median(rates).unwrap_or_default(),
            p50_ms: ms(50),
            p99_ms: ms(99),
            failed_count: samples.iter().map(|sample| sample.failed_count).sum(),
        }
    }

    fn text(&self, clients: usize, size: usize, system: &str, ratio: &str) -> String {
        let Self { median, range: (least, most), p50_ms, p99_ms, failed_count } = self;
        format!(
            "| {clients} | {size} | {system} | {median:.0} ({least:.0}–{most:.0}) | {p50_ms:.2} | \
             {p99_ms:.2} | {failed_count} | {ratio} |"
        )
    }
}
