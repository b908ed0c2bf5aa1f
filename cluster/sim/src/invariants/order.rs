//! A node applies entries consecutively. It goes back only on restart, to a snapshot or an empty
//! state, and skips entries only by installing a snapshot.

use std::collections::BTreeMap;

use kedge_model::tokens::NodeId;

use super::Invariant;
use crate::events::{Event, EventKind};

#[derive(Debug, Default)]
pub(super) struct InOrder {
    // The last index that each node applied since it started.
    last: BTreeMap<NodeId, u64>,
}

impl Invariant for InOrder {
    fn name(&self) -> &'static str {
        "entries are applied in order"
    }

    fn see(&mut self, event: &Event) -> Result<(), String> {
        match &event.what {
            EventKind::Stopped(node) => _ = self.last.remove(node),
            EventKind::Installed { node, index, .. } => {
                let last = self.last.insert(*node, *index);
                if let Some(last) = last.filter(|last| last > index) {
                    return Err(format!(
                        "{node} went back from entry {last} to a snapshot at entry {index}"
                    ));
                }
            }
            EventKind::Applied(applied) => {
                let (node, index) = (applied.node, applied.index);
                match self.last.insert(node, index) {
                    Some(last) if last + 1 != index => {
                        return Err(format!("{node} applied entry {index} after entry {last}"));
                    }
                    // The first entry after a start is either the first entry of the log or follows
                    // a snapshot. The digest comparison checks the snapshot case.
                    Some(_) | None => {}
                }
            }
            EventKind::Started(_)
            | EventKind::StartFailed(..)
            | EventKind::Panicked(_)
            | EventKind::Fatal { .. }
            | EventKind::ClockSetBack(_)
            | EventKind::Leads { .. }
            | EventKind::Began { .. }
            | EventKind::Ended { .. }
            | EventKind::Converged { .. } => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::tests::{applied, show};

    fn at(index: u64) -> EventKind {
        EventKind::Applied(applied(1, index, None))
    }

    #[test]
    fn gaps_and_repetitions_are_noticed() {
        let node = NodeId(1);
        let snapshot = |index| EventKind::Installed { node, index, digest: [0; 32] };
        let fine = [at(3), at(4), EventKind::Stopped(node), at(1), snapshot(9), at(10)];
        assert!(show(&mut InOrder::default(), fine).is_ok());
        assert!(show(&mut InOrder::default(), [at(3), at(5)]).is_err());
        assert!(show(&mut InOrder::default(), [at(3), at(3)]).is_err());
        assert!(show(&mut InOrder::default(), [at(3), snapshot(2)]).is_err());
        assert!(show(&mut InOrder::default(), [snapshot(9), at(11)]).is_err());
    }
}
