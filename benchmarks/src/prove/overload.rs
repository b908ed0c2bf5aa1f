//! Loads a node at four times its capacity. Measures accepted and rejected requests, and the effect
//! on another account.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use bytes::Bytes;
use futures::future::join_all;
use http::header::CONTENT_TYPE;
use kedge_rig::cluster::{Cluster, Topology};
use kedge_rig::figures::Figures;
use kedge_rig::kedge::{Kedge, Method};
use serde_json::json;
use tokio::task::JoinSet;

use super::{Common, Report, progress};

/// The policies of an account with all their rules.
const POLICIES: &str = "/v2/policies?detail=true&stale=ok";
/// Number of policies in a large read.
const MANY_POLICIES: usize = 50;
/// The `Retry-After` value of rejections.
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// Slower responses count as failures.
const TIMEOUT: Duration = Duration::from_secs(20);
/// Requests per second from the account that should be unaffected.
const QUIET_RATE: f64 = 50.0;
/// Readiness checks per second.
const MONITOR_RATE: f64 = 10.0;
/// Closed-loop clients needed to saturate the node.
const BUSY_CLIENTS: usize = 16;
/// Closed-loop clients that model a large thread pool. The number is below the threshold at which a
/// node rejects requests.
const MANY_CLIENTS: usize = 400;
/// The start of a flood is reported separately, because a node treats it as a burst.
const ONSET_S: u64 = 2;
/// A node's limit on concurrent requests per connection.
const STREAMS_MAX: usize = 200;
/// Interval at which due requests are sent.
const TICK: Duration = Duration::from_millis(1);

/// Options for the overload benchmark
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    #[command(flatten)]
    common: Common,
    /// Load as a multiple of the node's capacity
    #[arg(long, default_value_t = 4.0)]
    times: f64,
    /// Number of connections for the flood
    #[arg(long, default_value_t = 32)]
    connections: usize,
    /// Duration of each measurement in seconds
    #[arg(long, default_value_t = 10)]
    seconds: u64,
}

#[derive(Debug, Default)]
struct Outcome {
    accepted: Figures,
    refused: Figures,
    /// Rejections without `Retry-After`, and failed requests.
    broken_count: usize,
    /// Requests skipped because their connection was at its limit.
    unsent_count: usize,
}

impl Outcome {
    fn add(&mut self, other: Self) {
        self.accepted.extend(other.accepted);
        self.refused.extend(other.refused);
        self.broken_count += other.broken_count;
        self.unsent_count += other.unsent_count;
    }

    fn row(&self, what: &str, seconds: u64) -> String {
        let seconds = seconds as f64;
        format!(
            "| {what} | {:.0} | {} | {:.0} | {} | {:.0} | {} |",
            self.accepted.count() as f64 / seconds,
            self.accepted.line(),
            self.refused.count() as f64 / seconds,
            self.refused.line(),
            self.unsent_count as f64 / seconds,
            self.broken_count
        )
    }
}

/// The kind of request to repeat.
#[derive(Debug, Clone, Copy)]
enum Work {
    SmallRead,
    LargeRead,
    Change,
}

impl Work {
    fn heading(self) -> String {
        match self {
            Self::SmallRead => "Small read: one policy".to_owned(),
            Self::LargeRead => format!("Large read: {MANY_POLICIES} policies"),
            Self::Change => "Write: storing a policy".to_owned(),
        }
    }
}

/// A request and its connection.
struct PreparedRequest {
    client: Kedge,
    method: Method,
    path: String,
    body: Bytes,
}

struct User {
    connections: Vec<Arc<PreparedRequest>>,
}

const PASSWORD: &str = "an-example-1";

impl User {
    async fn make(cluster: &Cluster, name: &str, work: Work, connections: usize) -> Result<Self> {
        let (admin, api) = (&cluster.nodes[0].client, cluster.nodes[0].api);
        admin.ok(Method::POST, "/v2/accounts", Some(&json!({ "name": name }))).await?;
        let user = json!({ "username": name, "password": PASSWORD });
        admin.ok(Method::POST, &format!("/v2/accounts/{name}/users"), Some(&user)).await?;
        let own = Kedge::of(api, name, PASSWORD);
        let stored = own.ok(Method::GET, POLICIES, None).await?[0].take();
        let (method, path, body) = match work {
            Work::SmallRead => (Method::GET, POLICIES.to_owned(), Bytes::new()),
            Work::LargeRead => {
                let mut policy = stored["policy"].clone();
                for number in 1..MANY_POLICIES {
                    (policy["id"], policy["name"]) = (json!(number.to_string()), json!("copy"));
                    own.ok(Method::POST, "/v2/policies", Some(&policy)).await?;
                }
                (Method::GET, POLICIES.to_owned(), Bytes::new())
            }
            Work::Change => {
                let id = stored["policy_id"].as_str().unwrap_or_default();
                (Method::PUT, format!("/v2/policies/{id}"), stored.to_string().into())
            }
        };
        let connect = |_| {
            let (method, path, body) = (method.clone(), path.clone(), body.clone());
            Arc::new(PreparedRequest { client: Kedge::of(api, name, PASSWORD), method, path, body })
        };
        Ok(Self { connections: (0..connections).map(connect).collect() })
    }

    /// Creates a client that polls readiness.
    fn monitor(cluster: &Cluster) -> Self {
        let (client, path) = (Kedge::new(cluster.nodes[0].api), "/readyz".to_owned());
        let asking = PreparedRequest { client, method: Method::GET, path, body: Bytes::new() };
        Self { connections: vec![Arc::new(asking)] }
    }
}

async fn send_request(asking: &PreparedRequest, since: Instant) -> Outcome {
    let PreparedRequest { client, method, path, body } = asking;
    let mut request = client.request(method.clone(), path);
    if !body.is_empty() {
        request = request.header(CONTENT_TYPE, "application/json");
    }
    let mut outcome = Outcome::default();
    match client.send(request, body.clone(), TIMEOUT).await {
        Ok(answer) if answer.status == 200 => outcome.accepted.push(since.elapsed()),
        Ok(answer) if matches!(answer.status, 429 | 503) => {
            outcome.refused.push(since.elapsed());
            outcome.broken_count += usize::from(!answer.headers.contains_key("retry-after"));
        }
        Ok(_) | Err(_) => outcome.broken_count += 1,
    }
    outcome
}

/// Runs closed-loop clients as fast as the node responds.
async fn busy(user: &User, clients: usize, seconds: u64) -> Outcome {
    let is_over = AtomicBool::new(false);
    let clients = (0..clients).map(|at| {
        let (client, is_over) = (&user.connections[at % user.connections.len()], &is_over);
        async move {
            let mut outcome = Outcome::default();
            while !is_over.load(Ordering::Relaxed) {
                outcome.add(send_request(client, Instant::now()).await);
            }
            outcome
        }
    });
    let end = async {
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        is_over.store(true, Ordering::Relaxed);
    };
    let (outcomes, ()) = tokio::join!(join_all(clients), end);
    sum(outcomes)
}

fn sum(outcomes: Vec<Outcome>) -> Outcome {
    let mut all = Outcome::default();
    outcomes.into_iter().for_each(|outcome| all.add(outcome));
    all
}

/// Sends `rate` requests per second, regardless of responses. Returns the outcomes of the onset and
/// of the following `seconds`.
async fn steady(user: &User, rate: f64, seconds: u64) -> (Outcome, Outcome) {
    let (begin, length) = (Instant::now(), Duration::from_secs(ONSET_S + seconds));
    let (mut onset, mut rest, mut sent) = (JoinSet::new(), JoinSet::new(), 0_usize);
    let (mut first, mut later) = (Outcome::default(), Outcome::default());
    let mut ticks = tokio::time::interval(TICK);
    while begin.elapsed() < length {
        ticks.tick().await;
        let due = (begin.elapsed().as_secs_f64() * rate) as usize;
        for at in sent..due {
            let (client, since) = (&user.connections[at % user.connections.len()], Instant::now());
            let is_onset = (since - begin).as_secs() < ONSET_S;
            let (tasks, outcome) =
                if is_onset { (&mut onset, &mut first) } else { (&mut rest, &mut later) };
            // The user and each in-flight request hold one reference.
            if Arc::strong_count(client) > STREAMS_MAX {
                outcome.unsent_count += 1;
                continue;
            }
            let client = Arc::clone(client);
            tasks.spawn(async move { send_request(&client, since).await });
        }
        sent = due;
    }
    first.add(sum(onset.join_all().await));
    later.add(sum(rest.join_all().await));
    (first, later)
}

/// Measures one kind of request on a fresh node.
async fn measure(options: &Options, work: Work, report: &mut Report) -> Result<()> {
    let mut cluster = Cluster::empty(options.common.program())?;
    cluster.add(Topology::Loopback).await?;
    // Leave CPU for the load generator.
    let one = ("TOKIO_WORKER_THREADS".to_owned(), "1".to_owned());
    cluster.nodes[0].environment.push(one);
    cluster.join(0).await?;
    let loud = User::make(&cluster, "loud", work, options.connections).await?;
    let usual = if matches!(work, Work::Change) { work } else { Work::SmallRead };
    let quiet = User::make(&cluster, "quiet", usual, 1).await?;
    let monitor = User::monitor(&cluster);
    // Warm up connections and caches.
    busy(&loud, options.connections, 1).await;

    let (seconds, half) = (options.seconds, options.seconds.div_ceil(2));
    let (_, alone) = steady(&quiet, QUIET_RATE, half).await;
    let (many, (_, beside_many)) =
        tokio::join!(busy(&loud, MANY_CLIENTS, ONSET_S + half), steady(&quiet, QUIET_RATE, half));
    tokio::time::sleep(RETRY_AFTER).await;
    let peak = busy(&loud, BUSY_CLIENTS, seconds).await;
    let rate = peak.accepted.count() as f64 / seconds as f64;
    ensure!(rate > 0.0, "{work:?}: no request was accepted");
    progress(&format!(
        "{rate:.0} requests per second; increasing the load {} times",
        options.times
    ));
    let before_mib = cluster.nodes[0].process().usage()?.resident_kib / 1024;
    cluster.nodes[0].process().forget_peak()?;
    let (flood, beside, ready) = tokio::join!(
        steady(&loud, rate * options.times, seconds),
        steady(&quiet, QUIET_RATE, seconds),
        steady(&monitor, MONITOR_RATE, seconds)
    );
    let most_mib = cluster.nodes[0].process().usage()?.peak_kib / 1024;
    tokio::time::sleep(RETRY_AFTER).await;
    let after = busy(&loud, BUSY_CLIENTS, 1).await;

    report.line(&format!("\n### {}\n", work.heading()));
    report.line(
        "| Load | Accepted/s | Latency, accepted | Rejected/s | Latency, rejected | Not sent/s | \
         No response or no `Retry-After` |",
    );
    report.line("|---|---|---|---|---|---|---|");
    report.line(&peak.row(&format!("Full capacity, {BUSY_CLIENTS} clients"), seconds));
    report.line(&many.row(&format!("{MANY_CLIENTS} clients"), ONSET_S + half));
    report
        .line(&flood.0.row(&format!("Flood at {} times capacity: onset", options.times), ONSET_S));
    report.line(&flood.1.row("Flood: sustained", seconds));
    report.line(&after.row(&format!("{BUSY_CLIENTS} clients, one second after the flood"), 1));
    report.line(&alone.row("Second account, no other load", half));
    report
        .line(&beside_many.row(&format!("Second account, alongside {MANY_CLIENTS} clients"), half));
    report.line(&beside.0.row("Second account, flood onset", ONSET_S));
    report.line(&beside.1.row("Second account, flood sustained", seconds));
    report.line(&ready.1.row("`/readyz` during the flood", seconds));
    report.line(&format!(
        "\nMemory: {before_mib} MiB before the flood and at most {most_mib} MiB during the flood."
    ));
    Ok(())
}

pub async fn run(options: &Options) -> Result<Report> {
    let mut report = Report::default();
    report.line(&format!(
        "One node runs with one request thread. The flood comes from the same machine over {} HTTP/2 \
         connections\nand ignores `Retry-After`. It has two phases: an onset of {ONSET_S} s, then a \
         sustained phase of {} s. The client\nskips a request if its connection already has \
         {STREAMS_MAX} requests in flight.",
        options.connections, options.seconds
    ));
    for work in [Work::SmallRead, Work::LargeRead, Work::Change] {
        measure(options, work, &mut report).await?;
    }
    Ok(report)
}
