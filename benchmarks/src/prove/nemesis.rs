//! Random fault injection.

use std::time::Duration;

use anyhow::Result;
use kedge_rig::cluster::Cluster;
use kedge_rig::proxy::Line;
use kedge_rig::random::Random;

/// Number of fault kinds.
const KINDS: u64 = 9;

/// An injected fault that must be undone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InjectedFault {
    Killed(Vec<usize>),
    Paused(usize),
    /// Links were cut or slowed.
    Network(String),
}

impl InjectedFault {
    /// Injects a random fault.
    pub async fn make(cluster: &mut Cluster, random: &mut Random) -> Self {
        let count = cluster.nodes.len();
        let any = usize::try_from(random.below(count as u64)).unwrap_or(0);
        let leader = cluster.leader().await.unwrap_or(any);
        let others = |one: usize| (0..count).filter(move |other| *other != one);
        match random.below(KINDS) {
            0 => Self::kill(cluster, vec![leader]),
            1 => Self::kill(cluster, vec![any]),
            2 => Self::kill(cluster, others(any).collect()),
            3 => Self::pause(cluster, leader),
            4 => Self::pause(cluster, any),
            5 => {
                cluster.isolate(&[leader]);
                Self::Network(format!("leader {leader} cut off"))
            }
            6 => {
                cluster.isolate(&[any]);
                Self::Network(format!("{any} cut off"))
            }
            7 => {
                others(leader).for_each(|other| cluster.network.set(leader, other, Line::Cut));
                Self::Network(format!("traffic from leader {leader} blocked"))
            }
            _ => {
                let line = Line::Slow(Duration::from_millis(20 + random.below(200)));
                for one in 0..count {
                    others(one).for_each(|other| cluster.network.set(one, other, line));
                }
                Self::Network(format!("{line:?} everywhere"))
            }
        }
    }

    fn kill(cluster: &mut Cluster, which: Vec<usize>) -> Self {
        for index in &which {
            cluster.nodes[*index].process().kill();
        }
        Self::Killed(which)
    }

    fn pause(cluster: &mut Cluster, index: usize) -> Self {
        cluster.nodes[index].process().pause();
        Self::Paused(index)
    }

    /// Undoes the fault.
    pub async fn undo(&self, cluster: &mut Cluster) -> Result<()> {
        match self {
            Self::Killed(which) => {
                for index in which {
                    cluster.spawn(*index)?;
                }
                for index in which {
                    cluster.nodes[*index].ready().await?;
                }
            }
            Self::Paused(index) => cluster.nodes[*index].process().resume(),
            Self::Network(_) => cluster.network.heal(),
        }
        Ok(())
    }
}
