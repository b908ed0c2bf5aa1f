//! Cuts the power of one node or all nodes during writes of various sizes. Checks that acknowledged
//! writes survive and every store opens.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Result, ensure};
use kedge_rig::cluster::{Cluster, Topology};
use kedge_rig::kedge::Kedge;
use kedge_rig::node::StartMode;
use kedge_rig::random::Random;
use tokio::task::JoinSet;

use super::values::{ReadBack, TestValue};
use super::{Common, Report, progress};
use crate::powerloss::disk::Survival;
use crate::powerloss::{self, Cut};

/// The nodes that lose power
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Victims {
    /// One node; the others keep running
    One,
    /// All nodes simultaneously
    All,
}

/// Options for the power loss test
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    #[command(flatten)]
    common: Common,
    /// Nodes that lose power
    #[arg(long, value_enum, default_value = "all")]
    victims: Victims,
    /// Number of nodes in the cluster
    #[arg(long, default_value_t = 3)]
    nodes: usize,
    /// Number of power cuts
    #[arg(long, default_value_t = 100)]
    rounds: u64,
}

/// Power cuts per cluster. Limited because recorded directories are held in memory.
const ROUNDS_OF_A_CLUSTER: u64 = 20;
/// Writers of small and of large values.
const WRITERS: (u64, u64) = (4, 2);
/// Maximum values per writer and round.
const VALUES_MAX: u64 = 150;
const TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Default)]
struct Tally {
    acknowledged: usize,
    bytes: u64,
    lost: Vec<String>,
    unopened: Vec<String>,
    rebuilt: usize,
    unsynced_bytes: u64,
    unsynced_names: usize,
}

struct Bench {
    cluster: Cluster,
    library: PathBuf,
    cuts: Vec<Option<Cut>>,
    boot: u64,
    random: Random,
    /// Everything acknowledged since the cluster was formed.
    stored: Vec<TestValue>,
}

pub async fn run(options: &Options) -> Result<Report> {
    let mut tally = Tally::default();
    let mut round = 0;
    while round < options.rounds {
        let seed = options.common.seed.wrapping_add(round);
        let mut bench = Bench::form(options, seed).await?;
        let end = (round + ROUNDS_OF_A_CLUSTER).min(options.rounds);
        while round < end {
            let is_up = bench.round(round, options.victims, &mut tally).await?;
            round += 1;
            progress(&format!("round {round}: {}", tally.line()));
            if !is_up {
                break;
            }
        }
    }
    let mut report = Report::default();
    report.line(&format!(
        "{} nodes, {round} power cuts, seed {}.\n",
        options.nodes, options.common.seed
    ));
    report.line(&format!(
        "- Acknowledged: {} values ({} bytes), of which {} were lost",
        tally.acknowledged,
        tally.bytes,
        tally.lost.len()
    ));
    report.line(&format!("- Stores that failed to open: {}", tally.unopened.len()));
    report.line(&format!(
        "- Unsynced data dropped by the cuts: {} bytes and {} directory entry changes",
        tally.unsynced_bytes, tally.unsynced_names
    ));
    report.line(&format!("- Stores moved aside and rebuilt automatically: {}", tally.rebuilt));
    for line in tally.lost.iter().chain(&tally.unopened).take(50) {
        report.line(&format!("- {line}"));
    }
    ensure!(tally.lost.is_empty() && tally.unopened.is_empty(), "{}", report.text());
    Ok(report)
}

impl Tally {
    fn line(&self) -> String {
        format!(
            "acknowledged {} values of {} bytes, lost {}, stores that did not open {}",
            self.acknowledged,
            self.bytes,
            self.lost.len(),
            self.unopened.len()
        )
    }
}

impl Bench {
    async fn form(options: &Options, seed: u64) -> Result<Self> {
        let cluster = Cluster::empty(options.common.program())?;
        let library = powerloss::build(cluster.directory())?;
        let random = Random::new(seed);
        let cuts = Vec::new();
        let mut bench =
            Self { cluster, library, cuts, boot: seed << 20, random, stored: Vec::new() };
        for _ in 0..options.nodes {
            let index = bench.cluster.add(Topology::Loopback).await?;
            bench.cuts.push(None);
            bench.watch(index)?;
            bench.cluster.join(index).await?;
        }
        bench.cluster.wait_voters(options.nodes).await?;
        Ok(bench)
    }

    /// Simulates a boot of the node's machine and starts recording its disk.
    fn watch(&mut self, index: usize) -> Result<()> {
        self.boot += 1;
        let node = &mut self.cluster.nodes[index];
        let cut = Cut::watch(&self.library, &node.data_dir(), &node.side(), self.boot)?;
        node.environment = cut.environment();
        self.cuts[index] = Some(cut);
        Ok(())
    }

    /// Runs one power cut. Returns true if all nodes restarted.
    async fn round(&mut self, round: u64, victims: Victims, tally: &mut Tally) -> Result<bool> {
        let victims: Vec<usize> = match victims {
            // Rotate through the nodes, so that no journal covers many rounds.
            Victims::One => vec![usize::try_from(round)? % self.cluster.nodes.len()],
            Victims::All => (0..self.cluster.nodes.len()).collect(),
        };
        let keep = [Survival::Nothing, Survival::Pieces(4_096), Survival::Pieces(512)]
            [usize::try_from(round / 3 % 3)?];
        let stop = Arc::new(AtomicBool::new(false));
        let mut writers = self.write(round, &stop);
        let moment = Duration::from_millis(100 + self.random.below(1_400));
        tokio::time::sleep(moment).await;
        for &index in &victims {
            self.cluster.nodes[index].process().strike();
        }
        for &index in &victims {
            self.cluster.nodes[index].process().kill();
        }
        stop.store(true, Ordering::Relaxed);
        while let Some(done) = writers.join_next().await {
            let done: Vec<TestValue> = done?;
            tally.acknowledged += done.len();
            tally.bytes += done.iter().map(|it| it.bytes).sum::<u64>();
            self.stored.extend(done);
        }
        for &index in &victims {
            if let Some(cut) = self.cuts[index].take() {
                let damage = cut.strike(keep, &mut self.random)?;
                tally.unsynced_bytes += damage.unsynced_bytes;
                tally.unsynced_names += damage.unsynced_names_count;
            }
        }
        self.boot_again(round, &victims, tally).await
    }

    fn write(&mut self, round: u64, stop: &Arc<AtomicBool>) -> JoinSet<Vec<TestValue>> {
        let mut writers = JoinSet::new();
        for writer in 0..WRITERS.0 + WRITERS.1 {
            let nodes: Vec<Kedge> =
                self.cluster.nodes.iter().map(|node| Kedge::new(node.api)).collect();
            let (stop, mut random) = (Arc::clone(stop), Random::new(self.random.number()));
            writers.spawn(async move {
                let mut acknowledged = Vec::new();
                for number in 0..VALUES_MAX {
                    if stop.load(Ordering::Relaxed) {
                        break;
                    }
                    let name = format!("cut-{round}-{writer}-{number}");
                    let stored = if writer < WRITERS.0 {
                        TestValue::small(name, &mut random)
                    } else {
                        TestValue::large(name, &mut random)
                    };
                    let at = usize::try_from(number + writer).unwrap_or(0) % nodes.len();
                    if stored.write(&nodes[at], TIMEOUT).await.is_ok() {
                        acknowledged.push(stored);
                    }
                }
                acknowledged
            });
        }
        writers
    }

    async fn boot_again(
        &mut self,
        round: u64,
        victims: &[usize],
        tally: &mut Tally,
    ) -> Result<bool> {
        for &index in victims {
            self.watch(index)?;
            let program = self.cluster.program.clone();
            self.cluster.nodes[index].spawn(&program, StartMode::Up)?;
        }
        let unopened_before = tally.unopened.len();
        for &index in victims {
            if let Err(error) = self.cluster.nodes[index].ready().await {
                tally.unopened.push(format!("round {round}: {error:#}"));
            }
            let output = self.cluster.nodes[index].process().output();
            tally.rebuilt += output.lines().filter(|line| line.contains("aside")).count();
        }
        if tally.unopened.len() > unopened_before {
            return Ok(false);
        }
        self.cluster.wait_leader().await?;
        self.cluster.wait_caught_up().await?;
        // Read the recent writes back from the affected nodes.
        for &index in victims {
            let node = &self.cluster.nodes[index].client;
            let recent = self.stored.len().saturating_sub(1_500);
            for stored in &self.stored[recent..] {
                match stored.find(node, TIMEOUT).await {
                    Ok(ReadBack::Whole) => {}
                    Ok(found) => {
                        tally
                            .lost
                            .push(format!("round {round}, node {index}: {stored:?} {found:?}"));
                    }
                    Err(why) => tally.lost.push(format!("round {round}, node {index}: {why}")),
                }
            }
        }
        Ok(true)
    }
}
