//! Divides a large backlog of outdated verdicts among the nodes, without any coordination.
//!
//! An asset's digest assigns it to a node. The other nodes evaluate only their own assets. The leader
//! evaluates its own and then all that remain, so a slow or failed node only takes its help away.

use super::scan::OutdatedAsset;
use crate::limits::DIVIDED_BACKLOG_MIN;
use kedge_artifact::digest::Digest;

/// A node's place among those that evaluate.
#[derive(Debug, Clone, Copy)]
pub(super) struct Share {
    pub(super) is_leader: bool,
    /// `None` if the node takes no new work.
    pub(super) index: Option<usize>,
    pub(super) node_count: usize,
}

impl Share {
    fn includes(self, asset: &Digest) -> bool {
        let [a, b, ..] = *asset.as_bytes();
        self.index == usize::from(u16::from_be_bytes([a, b])).checked_rem(self.node_count)
    }

    /// Returns the assets that this node evaluates, running assets first.
    pub(super) fn select(self, outdated: Vec<OutdatedAsset>) -> Vec<OutdatedAsset> {
        let mut own = self.order(outdated, |it| &it.asset.digest);
        own.sort_by_key(|it| !it.is_running);
        own
    }

    fn order<T>(self, outdated: Vec<T>, digest: impl Fn(&T) -> &Digest) -> Vec<T> {
        if outdated.len() < DIVIDED_BACKLOG_MIN {
            return if self.is_leader { outdated } else { Vec::new() };
        }

        let (mut own, others): (Vec<T>, Vec<T>) =
            outdated.into_iter().partition(|it| self.includes(digest(it)));
        if self.is_leader {
            // The other nodes start at the beginning.
            own.extend(others.into_iter().rev());
        }
        own
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    fn assets(count: usize) -> Vec<Digest> {
        (0..count).map(|number| Digest::of(&number.to_le_bytes())).collect()
    }

    fn of_node(index: usize, count: usize) -> Vec<Digest> {
        let share = Share { is_leader: index == 0, index: Some(index), node_count: 3 };
        share.order(assets(count), |digest| digest)
    }

    #[test]
    fn a_small_backlog_is_left_to_the_leader() {
        let count = DIVIDED_BACKLOG_MIN - 1;
        assert_eq!([0, 1, 2].map(|index| of_node(index, count).len()), [count, 0, 0]);
    }

    #[test]
    fn the_leader_reaches_the_assets_of_other_nodes_last() {
        let [leader, second, third] = [0, 1, 2].map(|index| of_node(index, 3_000));
        assert_eq!(leader.len(), 3_000);

        let helped: HashSet<_> = second.iter().chain(&third).collect();
        assert_eq!(helped.len(), second.len() + third.len());
        assert!((1_900..2_100).contains(&helped.len()));
        assert!(leader[..3_000 - helped.len()].iter().all(|asset| !helped.contains(asset)));
    }
}
