//! The fault schedule. It is drawn from the seed before the run, so events during the run cannot
//! affect it.

use kedge_artifact::time::HOUR_MS;
use kedge_model::tokens::NodeId;

use crate::network::LinkConditions;
use crate::random::Random;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fault {
    /// A node's process is killed and later restarts.
    Kill { node: NodeId, down_ms: u64 },
    /// A machine loses power and later restarts.
    PowerCut { node: NodeId, down_ms: u64 },
    /// A node is killed and restarts without these parts of its data directory.
    LoseFiles { node: NodeId, parts: Vec<Part>, down_ms: u64 },
    /// All machines lose power at once.
    BlackOut { down_ms: u64 },
    /// A node is paused, as with SIGSTOP, and later resumes.
    Pause { node: NodeId, still_ms: u64 },
    /// No message passes between these nodes and the others.
    Partition { side: Vec<NodeId> },
    /// Messages from `from` to `to` are dropped; the other direction still works.
    OneWay { from: NodeId, to: NodeId },
    /// All links work again.
    RestoreLinks,
    /// Latency and failure rates change.
    Weather(LinkConditions),
    /// The sync latency of a node's disk changes.
    SlowDisk {
        node: NodeId,
        /// Minimum and maximum latency.
        delay_ms: (u64, u64),
    },
    /// The next sync on a node fails. The node must exit and is then restarted.
    SyncError { node: NodeId },
    /// The clock of a node jumps; it stays wrong from then on.
    Clock {
        node: NodeId,
        /// The new offset from true time.
        skew_ms: i64,
    },
}

/// A part of a simulated node's data directory. The state is in memory and is lost at every stop;
/// the identity always survives, as it does in `keys/`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// The Raft log with the vote.
    Log,
    /// All snapshots.
    Snapshots,
    /// All blobs.
    Blobs,
    /// The file that marks the directory as a data directory.
    Format,
}

impl Part {
    pub const ALL: [Self; 4] = [Self::Log, Self::Snapshots, Self::Blobs, Self::Format];

    /// Returns the parts whose bit is set in `mask`, in the order of [`Part::ALL`].
    #[must_use]
    pub fn subset(mask: u64) -> Vec<Self> {
        let numbered = Self::ALL.into_iter().enumerate();
        numbered.filter(|(bit, _)| mask & (1 << bit) != 0).map(|(_, part)| part).collect()
    }

    /// Returns the name in the data directory.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Log => "log",
            Self::Snapshots => "snapshots",
            Self::Blobs => "blobs",
            Self::Format => "FORMAT",
        }
    }
}

/// The faults of a run, by time.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Plan {
    /// Faults with their times in milliseconds.
    pub faults: Vec<(u64, Fault)>,
}

impl Plan {
    /// Draws the faults for a phase of `steps` seconds that begins at `start_ms`.
    #[must_use]
    pub fn draw(random: &mut Random, nodes: &[NodeId], start_ms: u64, steps: u64) -> Self {
        let mut faults = Vec::new();
        // Each run favors one kind of fault.
        let taste = random.below(12);
        for step in 0..steps {
            if random.chance(450) {
                let at_ms = start_ms + step * 1_000 + random.below(1_000);
                faults.push((at_ms, fault(random, nodes, taste)));
            }
        }
        // At most one node loses files, because a cluster of three nodes does not survive the loss
        // of two nodes.
        if random.chance(200) && !faults.is_empty() {
            let (node, parts) =
                (*random.pick(nodes), Part::subset(random.below(1 << Part::ALL.len())));
            let position = usize::try_from(random.below(faults.len() as u64)).unwrap_or(0);
            faults[position].1 =
                Fault::LoseFiles { node, parts, down_ms: random.between(50, 6_000) };
        }
        Self { faults }
    }
}

fn fault(random: &mut Random, nodes: &[NodeId], taste: u64) -> Fault {
    let node = *random.pick(nodes);
    let kind = if random.chance(500) { taste } else { random.below(12) };
    match kind {
        0 => Fault::Kill { node, down_ms: random.between(50, 6_000) },
        1 => Fault::PowerCut { node, down_ms: random.between(200, 6_000) },
        2 => Fault::BlackOut { down_ms: random.between(200, 3_000) },
        3 => Fault::Pause { node, still_ms: random.between(200, 8_000) },
        4 => Fault::Partition { side: side(random, nodes) },
        5 => Fault::OneWay { from: node, to: *random.pick(nodes) },
        6 | 7 => Fault::RestoreLinks,
        8 => Fault::Weather(weather(random)),
        9 => {
            // The largest value simulates a hung disk, on which a leader must step down.
            let slowest = *random.pick(&[2, 20, 200, 900, 9_000]);
            Fault::SlowDisk { node, delay_ms: (1, slowest) }
        }
        10 => Fault::SyncError { node },
        _ => Fault::Clock { node, skew_ms: skew(random) },
    }
}

fn side(random: &mut Random, nodes: &[NodeId]) -> Vec<NodeId> {
    let mut nodes = nodes.to_vec();
    random.shuffle(&mut nodes);
    let count = random.between(1, (nodes.len() as u64 / 2).max(1));
    nodes.truncate(usize::try_from(count).unwrap_or(1));
    nodes.sort_unstable();
    nodes
}

fn weather(random: &mut Random) -> LinkConditions {
    LinkConditions {
        delay_ms: (1, *random.pick(&[4, 20, 80, 200])),
        lost_per_mille: *random.pick(&[0, 10, 50, 200]),
        repeated_per_mille: *random.pick(&[0, 20, 200]),
        late_per_mille: *random.pick(&[0, 20, 100]),
    }
}

fn skew(random: &mut Random) -> i64 {
    let small = random.between(0, 4_000).cast_signed() - 2_000;
    *random.pick(&[0, small, HOUR_MS, -HOUR_MS, 24 * HOUR_MS, -24 * HOUR_MS])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_follows_from_its_seed() {
        let nodes = [1, 2, 3].map(NodeId);
        let draw = |seed| Plan::draw(&mut Random::new(seed), &nodes, 5_000, 60);
        assert_eq!(draw(1), draw(1));
        assert_ne!(draw(1), draw(2));
        let plan = draw(1);
        assert!(plan.faults.len() > 10);
        assert!(plan.faults.is_sorted_by_key(|(at_ms, _)| *at_ms));
        assert!(plan.faults.iter().all(|(at_ms, _)| (5_000..65_000).contains(at_ms)));
    }
}
