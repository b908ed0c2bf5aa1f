//! Chooses the nodes that store a blob.
//!
//! Uses rendezvous hashing: each node has a score for each blob, and the highest-scoring nodes
//! store it. Adding or removing a node moves only that node's share. Nothing moves between the
//! other nodes, and no coordination is needed.

use std::cmp::Reverse;

use kedge_model::tokens::NodeId;
use kedge_sha256::Sha256;
use kedge_storage::blobs::BlobDigest;

use super::limits::COPIES_MIN;

/// Returns the size of a majority of the voters.
#[must_use]
pub fn quorum(voters_count: usize) -> usize {
    voters_count / 2 + 1
}

/// Returns the target number of replicas.
#[must_use]
pub fn copies(voters_count: usize) -> usize {
    quorum(voters_count).max(COPIES_MIN)
}

/// Returns the nodes sorted by their score for a blob, best first.
#[must_use]
pub fn ranked(digest: &BlobDigest, nodes: &[NodeId]) -> Vec<NodeId> {
    let mut scored: Vec<([u8; 32], NodeId)> =
        nodes.iter().map(|node| (score(digest, *node), *node)).collect();
    scored.sort_unstable_by_key(|scored| Reverse(*scored));
    scored.dedup();
    scored.into_iter().map(|(_, node)| node).collect()
}

/// Returns up to `copies` nodes that should store a blob, best first.
#[must_use]
pub fn placed(digest: &BlobDigest, keepers: &[NodeId], copies: usize) -> Vec<NodeId> {
    let mut nodes = ranked(digest, keepers);
    nodes.truncate(copies);
    nodes
}

fn score(digest: &BlobDigest, node: NodeId) -> [u8; 32] {
    Sha256::new().chain_update(node.0.to_le_bytes()).chain_update(digest.as_bytes()).finalize()
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use proptest::prelude::*;

    use super::*;

    fn digests(count: u64) -> impl Iterator<Item = BlobDigest> {
        (0..count).map(|number| BlobDigest::of(&number.to_le_bytes()))
    }

    #[test]
    fn copies_are_three_or_a_majority() {
        let copies: Vec<usize> = [0, 1, 2, 3, 4, 5, 6, 7, 9].map(copies).into();
        assert_eq!(copies, [3, 3, 3, 3, 3, 3, 4, 4, 5]);
    }

    #[test]
    fn five_nodes_share_evenly() {
        let nodes: Vec<NodeId> = (1..=5).map(NodeId).collect();
        let mut kept = BTreeMap::new();
        for digest in digests(5_000) {
            for node in placed(&digest, &nodes, 3) {
                *kept.entry(node).or_insert(0_u32) += 1;
            }
        }
        // The expected count is 3,000 per node. Five standard deviations are less than 180.
        assert_eq!(kept.len(), 5);
        assert!(kept.values().all(|count| (2_820..=3_180).contains(count)), "{kept:?}");
    }

    #[test]
    fn a_new_node_takes_only_its_share() {
        let before: Vec<NodeId> = (1..=5).map(NodeId).collect();
        let after: Vec<NodeId> = (1..=6).map(NodeId).collect();
        let moved = digests(6_000)
            .filter(|digest| placed(digest, &before, 3) != placed(digest, &after, 3))
            .count();
        // For half of the blobs, the new node is among the three highest-scoring of the six nodes.
        assert!((2_800..=3_200).contains(&moved), "{moved}");
    }

    proptest! {
        #[test]
        fn placement_changes_only_for_the_added_or_removed_node(
            nodes in proptest::collection::btree_set(any::<u64>(), 2..12),
            one in any::<u64>(),
            copies in 1_usize..6,
            seed in any::<u64>(),
        ) {
            let digest = BlobDigest::of(&seed.to_le_bytes());
            let nodes: Vec<NodeId> = nodes.into_iter().map(NodeId).collect();
            let gone = nodes[usize::try_from(one % nodes.len() as u64).unwrap()];
            let rest: Vec<NodeId> = nodes.iter().copied().filter(|node| *node != gone).collect();
            let with: BTreeSet<NodeId> = placed(&digest, &nodes, copies).into_iter().collect();
            let without: BTreeSet<NodeId> = placed(&digest, &rest, copies).into_iter().collect();
            prop_assert_eq!(with.len(), copies.min(nodes.len()));
            let kept: BTreeSet<NodeId> = with.iter().copied().filter(|node| *node != gone).collect();
            prop_assert!(kept.is_subset(&without));
            let filled = without.len() - kept.len();
            prop_assert!(filled <= usize::from(with.contains(&gone)));
        }

        #[test]
        fn placement_ignores_node_order_and_duplicates(
            mut nodes in proptest::collection::vec(any::<u64>().prop_map(NodeId), 1..9),
            seed in any::<u64>(),
        ) {
            let digest = BlobDigest::of(&seed.to_le_bytes());
            let ranked = super::ranked(&digest, &nodes);
            nodes.reverse();
            nodes.push(nodes[0]);
            prop_assert_eq!(super::ranked(&digest, &nodes), ranked);
        }
    }
}
