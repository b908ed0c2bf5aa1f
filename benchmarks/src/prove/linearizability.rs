//! Clients use registers, sets and analyses on all nodes while nodes are killed, paused and
//! partitioned. `kedge_rig::check` then checks each object's history (Wing and Gong's search with
//! Lowe's memoization).

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use http::Method;
use kedge_rig::check::{Model, Verdict, check};
use kedge_rig::cluster::{Cluster, Topology};
use kedge_rig::history::{Call, History};
use kedge_rig::kedge::{Condition, Kedge, WriteOutcome};
use kedge_rig::random::Random;
use kedge_rig::registers::{Job, JobOp, Progress, Register, RegisterOp, RegisterRet, Set, SetOp};
use serde_json::json;
use tokio::task::JoinSet;

use super::nemesis::InjectedFault;
use super::{Common, Report, images};

/// Options for the linearizability test
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    #[command(flatten)]
    common: Common,
    /// Total duration in minutes
    #[arg(long, default_value_t = 30)]
    minutes: u64,
    /// Registry for `--images`
    #[arg(long, value_name = "HOST:PORT", requires = "images")]
    registry: Option<String>,
    /// Images to analyze, two per epoch, as `REPOSITORY:TAG DIGEST` lines
    #[arg(long, value_name = "FILE", requires = "registry")]
    images: Option<PathBuf>,
    /// Output directory for histories that are not linearizable
    #[arg(long, default_value = "/tmp")]
    anomalies: PathBuf,
}

const REGISTERS: u64 = 4;
const WORKERS: u64 = 6;
const SETTERS: u64 = 3;
/// Images per epoch.
const JOBS: usize = 2;
/// A call that takes longer has an unknown outcome.
const TIMEOUT: Duration = Duration::from_secs(4);
/// Faults per epoch, and the quiet time after each.
const TROUBLES: u64 = 2;
const QUIET: Duration = Duration::from_secs(2);
const PAUSE_MAX_MS: u64 = 30;

#[derive(Default)]
struct Tally {
    calls: usize,
    open: usize,
    histories: usize,
    anomalies: Vec<String>,
    undecided: usize,
    troubles: BTreeMap<String, usize>,
    /// Digests of the images whose analysis was acknowledged.
    analyses: Vec<String>,
    /// Number of those analyses that completed exactly once.
    exact: usize,
}

/// State shared by the clients of one epoch.
struct Epoch {
    number: u64,
    stop: AtomicBool,
    /// Every value is written once.
    values: Arc<AtomicU64>,
    registers: Vec<History<RegisterOp, RegisterRet>>,
    set: History<SetOp, BTreeSet<u64>>,
    jobs: Vec<Analysis>,
}

/// Runs the test. Fails if the cluster does not recover or a history is not linearizable.
pub async fn run(options: &Options) -> Result<Report> {
    let mut cluster = Cluster::form(options.common.program(), 3, Topology::Proxies).await?;
    let images = Images::read(options)?;
    if let Some(registry) = &options.registry {
        images::add_registry(&cluster, registry).await?;
    }
    let (mut random, mut tally) = (Random::new(options.common.seed), Tally::default());
    let values = Arc::new(AtomicU64::new(1));
    let end = Instant::now() + Duration::from_secs(options.minutes * 60);
    for number in 0.. {
        if Instant::now() > end {
            break;
        }
        let epoch = Arc::new(Epoch {
            number,
            stop: AtomicBool::new(false),
            values: Arc::clone(&values),
            registers: (0..REGISTERS).map(|_| History::default()).collect(),
            set: History::default(),
            jobs: images.of_epoch(number),
        });
        let clients = epoch.start(&cluster, &mut random);
        for _ in 0..TROUBLES {
            tokio::time::sleep(QUIET / 2).await;
            let trouble = InjectedFault::make(&mut cluster, &mut random).await;
            let kind: String =
                format!("{trouble:?}").chars().take_while(|c| c.is_alphabetic()).collect();
            *tally.troubles.entry(kind).or_default() += 1;
            tokio::time::sleep(Duration::from_millis(1_000 + random.below(4_000))).await;
            trouble.undo(&mut cluster).await?;
            tokio::time::sleep(QUIET / 2).await;
        }
        cluster.wait_voters(3).await?;
        tokio::time::sleep(QUIET / 2).await;
        epoch.stop.store(true, Ordering::Relaxed);
        clients.join_all().await;
        for (at, history) in epoch.registers.iter().enumerate() {
            let name = format!("register {at} of epoch {number}");
            tally.check_history(&Register, &name, &history.take(), &options.anomalies)?;
        }
        let name = format!("set of epoch {number}");
        tally.check_history(&Set, &name, &epoch.set.take(), &options.anomalies)?;
        for job in &epoch.jobs {
            let name = format!("analysis of {}", job.digest.replace(':', "-"));
            tally.check_history(&Job, &name, &job.history.take(), &options.anomalies)?;
            if job.is_acknowledged.load(Ordering::Relaxed) {
                tally.analyses.push(job.digest.clone());
            }
        }
    }
    let analyses = std::mem::take(&mut tally.analyses);
    tally.exact = images::each_done_once(&cluster, &analyses).await?;
    tally.analyses = analyses;
    let report = tally.report(options);
    ensure!(tally.anomalies.is_empty(), "{}", report.text());
    ensure!(tally.exact == tally.analyses.len(), "{}", report.text());
    Ok(report)
}

impl Tally {
    fn check_history<M: Model>(
        &mut self,
        model: &M,
        name: &str,
        calls: &[Call<M::Op, M::Ret>],
        folder: &std::path::Path,
    ) -> Result<()> {
        self.calls += calls.len();
        self.open += calls.iter().filter(|call| call.returned.is_none()).count();
        self.histories += 1;
        match check(model, calls) {
            Verdict::Linearizable => {}
            Verdict::Unknown => self.undecided += 1,
            Verdict::Anomaly(why) => {
                self.anomalies.push(format!("{name}: {}", why.join("; ")));
                let lines: Vec<String> = calls.iter().map(|call| format!("{call:?}")).collect();
                let file = folder.join(format!("{}.txt", name.replace(' ', "-")));
                std::fs::write(file, lines.join("\n"))?;
            }
        }
        Ok(())
    }

    fn report(&self, options: &Options) -> Report {
        let mut report = Report::default();
        report.line(&format!(
            "The test runs for {} minutes on three voters, with seed {}. The clients are spread across \
             all nodes and use\nnew objects in every epoch:\n\n\
             - {WORKERS} clients read, write, compare-and-set and delete {REGISTERS} registers.\n\
             - {SETTERS} clients update a set with compare-and-set.\n\
             - One client per node submits {JOBS} images and polls their status.\n\nResults:\n",
            options.minutes, options.common.seed
        ));
        report.line(&format!(
            "- Calls: {}, of which {} had an unknown outcome",
            self.calls, self.open
        ));
        report.line(&format!(
            "- Histories: {}, of which {} were too large for the checker to decide",
            self.histories, self.undecided
        ));
        report.line(&format!(
            "- Acknowledged analyses: {}, of which {} had exactly one result from one job",
            self.analyses.len(),
            self.exact
        ));
        let [kills, network, pauses] =
            ["Killed", "Network", "Paused"].map(|kind| self.troubles.get(kind).unwrap_or(&0));
        report.line(&format!(
            "- Injected faults: {kills} kills, {network} network faults, {pauses} pauses"
        ));
        report.line(&format!("- Anomalies: {}", self.anomalies.len()));
        self.anomalies.iter().for_each(|line| report.line(&format!("- {line}")));
        report
    }
}

impl Epoch {
    fn start(self: &Arc<Self>, cluster: &Cluster, random: &mut Random) -> JoinSet<()> {
        let mut clients = JoinSet::new();
        for node in &cluster.nodes {
            if !self.jobs.is_empty() {
                let (node, epoch) = (Kedge::new(node.api), Arc::clone(self));
                let random = Random::new(random.number());
                clients.spawn(async move { epoch.use_jobs(&node, random).await });
            }
        }
        for worker in 0..WORKERS + SETTERS {
            let at = usize::try_from(worker).unwrap_or(0) % cluster.nodes.len();
            let node = Kedge::new(cluster.nodes[at].api);
            let (epoch, random) = (Arc::clone(self), Random::new(random.number()));
            if worker < WORKERS {
                clients.spawn(async move { epoch.use_registers(&node, random).await });
            } else {
                clients.spawn(async move { epoch.use_set(&node, random).await });
            }
        }
        clients
    }

    async fn use_registers(&self, node: &Kedge, mut random: Random) {
        // The last value and version that this client saw in each register, for compare-and-set.
        let mut seen: HashMap<usize, (u64, u64)> = HashMap::new();
        while !self.stop.load(Ordering::Relaxed) {
            let at = usize::try_from(random.below(REGISTERS)).unwrap_or(0);
            let name = format!("lin/{}/{at}", self.number);
            let history = &self.registers[at];
            let value = self.values.fetch_add(1, Ordering::Relaxed);
            let (op, condition) = match (random.below(20), seen.get(&at)) {
                (0, _) => (RegisterOp::Clear, Condition::Always),
                (1..=5, _) => (RegisterOp::Write(value), Condition::Always),
                (6..=10, Some((old, version))) => {
                    (RegisterOp::CompareAndSet(*old, value), Condition::Version(*version))
                }
                _ => (RegisterOp::Read, Condition::Always),
            };
            let open = history.invoke(op.clone());
            if op == RegisterOp::Read {
                match node.get(&name, false, TIMEOUT).await {
                    Ok(found) => {
                        let found = found.map(|(bytes, version)| (number(&bytes), version));
                        history.answer(&open, RegisterRet::Found(found.map(|(value, _)| value)));
                        found.map(|found| seen.insert(at, found));
                    }
                    Err(_) => history.withdraw(&open),
                }
            } else {
                let written = if op == RegisterOp::Clear {
                    node.delete(&name, TIMEOUT).await
                } else {
                    node.put(&name, value.to_string().into(), condition, TIMEOUT).await
                };
                match written {
                    WriteOutcome::Done(version) => {
                        history.answer(&open, RegisterRet::Done);
                        if op != RegisterOp::Clear {
                            seen.insert(at, (value, version));
                        }
                    }
                    WriteOutcome::Differs => history.answer(&open, RegisterRet::Differs),
                    WriteOutcome::Refused(..) => history.withdraw(&open),
                    WriteOutcome::Unknown(_) => {}
                }
            }
            tokio::time::sleep(Duration::from_millis(random.below(PAUSE_MAX_MS))).await;
        }
    }

    /// Submits images and polls their analysis status.
    async fn use_jobs(&self, node: &Kedge, mut random: Random) {
        while !self.stop.load(Ordering::Relaxed) {
            let at = usize::try_from(random.below(self.jobs.len() as u64)).unwrap_or(0);
            let job = &self.jobs[at];
            if random.below(6) == 0 {
                job.submit(node).await;
            } else {
                job.look(node).await;
            }
            let pause = Duration::from_millis(20 + random.below(8 * PAUSE_MAX_MS));
            tokio::time::sleep(pause).await;
        }
    }

    async fn use_set(&self, node: &Kedge, mut random: Random) {
        let name = format!("lin/{}/set", self.number);
        while !self.stop.load(Ordering::Relaxed) {
            if random.coin() {
                let open = self.set.invoke(SetOp::Read);
                match node.get(&name, false, TIMEOUT).await {
                    Ok(found) => {
                        let found = found.map(|(bytes, _)| members(&bytes)).unwrap_or_default();
                        self.set.answer(&open, found);
                    }
                    Err(_) => self.set.withdraw(&open),
                }
            } else {
                let value = self.values.fetch_add(1, Ordering::Relaxed);
                let open = self.set.invoke(SetOp::Add(value));
                match add(node, &name, value).await {
                    Some(true) => self.set.answer(&open, BTreeSet::new()),
                    Some(false) => self.set.withdraw(&open),
                    None => {}
                }
            }
            tokio::time::sleep(Duration::from_millis(20 + random.below(4 * PAUSE_MAX_MS))).await;
        }
    }
}

struct Analysis {
    reference: String,
    digest: String,
    history: History<JobOp, Progress>,
    is_acknowledged: AtomicBool,
}

impl Analysis {
    async fn submit(&self, node: &Kedge) {
        let open = self.history.invoke(JobOp::Submit);
        let body = json!({"source": {"tag": {"pull_string": self.reference}}});
        // After any other response, it is unknown whether the image was accepted.
        if let Ok((200..=299, _)) = node.json(Method::POST, "/v2/images", Some(&body)).await {
            self.is_acknowledged.store(true, Ordering::Relaxed);
            self.history.answer(&open, Progress::Open);
        }
    }

    async fn look(&self, node: &Kedge) {
        let open = self.history.invoke(JobOp::Look);
        let path = format!("/v2/images/{}", self.digest);
        match node.json(Method::GET, &path, None).await {
            Ok((404, _)) => self.history.answer(&open, Progress::Absent),
            Ok((200, image)) if image["analysis_status"] == "analyzed" => {
                self.history.answer(&open, Progress::Done);
            }
            Ok((200, _)) => self.history.answer(&open, Progress::Open),
            Ok(_) | Err(_) => self.history.withdraw(&open),
        }
    }
}

/// References and digests of the available images.
struct Images(Vec<(String, String)>);

impl Images {
    fn read(options: &Options) -> Result<Self> {
        let (Some(registry), Some(file)) = (&options.registry, &options.images) else {
            return Ok(Self(Vec::new()));
        };
        let text = std::fs::read_to_string(file)?;
        let lines = text.lines().map(|line| match line.split_once(' ') {
            Some((name, digest)) => Ok((format!("{registry}/{name}"), digest.to_owned())),
            None => bail!("{}: expected REPOSITORY:TAG DIGEST, found: {line}", file.display()),
        });
        lines.collect::<Result<_>>().map(Self)
    }

    fn of_epoch(&self, number: u64) -> Vec<Analysis> {
        let begin = usize::try_from(number).unwrap_or(usize::MAX).saturating_mul(JOBS);
        let own = self.0.iter().skip(begin).take(JOBS);
        own.map(|(reference, digest)| Analysis {
            reference: reference.clone(),
            digest: digest.clone(),
            history: History::default(),
            is_acknowledged: AtomicBool::new(false),
        })
        .collect()
    }
}

/// Adds a value to a set. Returns whether it was added, or `None` if the outcome is unknown.
async fn add(node: &Kedge, name: &str, value: u64) -> Option<bool> {
    for _ in 0..20 {
        let Ok(found) = node.get(name, false, TIMEOUT).await else { return Some(false) };
        let (text, condition) = match found {
            Some((bytes, version)) => {
                let text = String::from_utf8_lossy(&bytes).into_owned();
                (format!("{text} {value}"), Condition::Version(version))
            }
            None => (value.to_string(), Condition::Absent),
        };
        match node.put(name, text.into(), condition, TIMEOUT).await {
            WriteOutcome::Done(_) => return Some(true),
            WriteOutcome::Differs => {}
            WriteOutcome::Refused(..) => return Some(false),
            WriteOutcome::Unknown(_) => return None,
        }
    }
    Some(false)
}

fn number(bytes: &[u8]) -> u64 {
    std::str::from_utf8(bytes).ok().and_then(|text| text.parse().ok()).unwrap_or(u64::MAX)
}

fn members(bytes: &[u8]) -> BTreeSet<u64> {
    String::from_utf8_lossy(bytes).split(' ').map(|word| number(word.as_bytes())).collect()
}
