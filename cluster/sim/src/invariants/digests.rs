//! Two nodes that applied the same entries have the same state, at every position.

use std::collections::BTreeMap;

use kedge_model::tokens::NodeId;

use super::Invariant;
use crate::events::{Event, EventKind};

#[derive(Debug, Default)]
pub(super) struct EqualStates {
    known: BTreeMap<u64, (NodeId, [u8; 32])>,
}

impl EqualStates {
    fn compare(&mut self, node: NodeId, index: u64, digest: [u8; 32]) -> Result<(), String> {
        let (other, known) = *self.known.entry(index).or_insert((node, digest));
        if known == digest {
            return Ok(());
        }
        let (digest, known) = (hex::encode(&digest[..8]), hex::encode(&known[..8]));
        Err(format!(
            "the state digest at index {index} is {digest} on {node}, but was {known} on {other}"
        ))
    }
}

impl Invariant for EqualStates {
    fn name(&self) -> &'static str {
        "equal states at equal positions"
    }

    fn see(&mut self, event: &Event) -> Result<(), String> {
        match &event.what {
            EventKind::Applied(applied) => {
                self.compare(applied.node, applied.index, applied.digest)
            }
            EventKind::Installed { node, index, digest } => self.compare(*node, *index, *digest),
            EventKind::Converged { states, .. } => {
                for (node, index, digest) in states {
                    self.compare(*node, *index, *digest)?;
                }
                let reached: Vec<u64> = states.iter().map(|(_, index, _)| *index).collect();
                if reached.windows(2).any(|pair| pair[0] != pair[1]) {
                    return Err(format!("nodes converged at different positions: {reached:?}"));
                }
                Ok(())
            }
            EventKind::Started(_)
            | EventKind::Stopped(_)
            | EventKind::StartFailed(..)
            | EventKind::Panicked(_)
            | EventKind::Fatal { .. }
            | EventKind::ClockSetBack(_)
            | EventKind::Leads { .. }
            | EventKind::Began { .. }
            | EventKind::Ended { .. } => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::tests::{applied, show};

    #[test]
    fn another_state_is_noticed() {
        let mut rule = EqualStates::default();
        let same = [1, 2].map(|node| EventKind::Applied(applied(node, 5, None)));
        assert!(show(&mut rule, same).is_ok());
        let mut other = applied(3, 5, None);
        other.digest = [9; 32];
        assert!(show(&mut rule, [EventKind::Applied(other)]).is_err());
        let digest = [9; 32];
        let loaded = EventKind::Installed { node: NodeId(3), index: 5, digest };
        assert!(show(&mut rule, [loaded]).is_err());
        let states = vec![(NodeId(1), 7, [1; 32]), (NodeId(2), 8, [2; 32])];
        let end = EventKind::Converged { states, jobs: Vec::new(), forgotten: Vec::new() };
        assert!(show(&mut rule, [end]).is_err());
    }
}
