//! A leader never writes after its successor.
//!
//! The engine orders leaders by term, and then by node ID. A term can therefore have several
//! leaders, each of which replaces those with a lower ID.

use kedge_model::tokens::NodeId;

use super::Invariant;
use crate::events::{Event, EventKind};

#[derive(Debug, Default)]
pub(super) struct LeadersInOrder {
    // Index, term and leader of the newest entry.
    last: Option<(u64, u64, NodeId)>,
}

impl Invariant for LeadersInOrder {
    fn name(&self) -> &'static str {
        "leaders write in order"
    }

    fn see(&mut self, event: &Event) -> Result<(), String> {
        let EventKind::Applied(applied) = &event.what else { return Ok(()) };

        if let Some((index, term, leader)) = self.last {
            if applied.index <= index {
                return Ok(());
            }

            if (applied.term, applied.leader) < (term, leader) {
                return Err(format!(
                    "{} wrote entry {} in term {}, after {leader} wrote entry {index} in term {term}",
                    applied.leader, applied.index, applied.term
                ));
            }
        }

        self.last = Some((applied.index, applied.term, applied.leader));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::events::Applied;
    use crate::invariants::tests::{applied, show};

    fn written(index: u64, term: u64, leader: u64) -> EventKind {
        EventKind::Applied(Applied { term, leader: NodeId(leader), ..applied(1, index, None) })
    }

    #[test]
    fn an_entry_from_a_replaced_leader_is_noticed() {
        let mut rule = LeadersInOrder::default();
        let successors = [written(1, 1, 2), written(2, 2, 1), written(3, 2, 3)];
        assert!(show(&mut rule, successors).is_ok());
        assert!(show(&mut rule, [written(1, 1, 2)]).is_ok(), "a follower applies it later");

        assert!(show(&mut rule, [written(4, 2, 1)]).is_err());
        assert!(show(&mut rule, [written(4, 1, 4)]).is_err());
    }
}
