//! Within a term, entry timestamps go backward only if the leader's clock was set back. Across
//! leaders, they may go backward by the clock skew.

use std::collections::BTreeSet;

use kedge_model::tokens::NodeId;

use super::Invariant;
use crate::events::{Event, EventKind};

#[derive(Debug, Default)]
pub(super) struct MonotonicTime {
    // Index, term and time of the newest entry.
    last: Option<(u64, u64, i64)>,
    // Nodes whose clock was set back. A node stays in this set until it writes an earlier
    // timestamp.
    set_back: BTreeSet<NodeId>,
}

impl Invariant for MonotonicTime {
    fn name(&self) -> &'static str {
        "time is monotonic within a term"
    }

    fn see(&mut self, event: &Event) -> Result<(), String> {
        if let EventKind::ClockSetBack(node) = &event.what {
            self.set_back.insert(*node);
        }
        let EventKind::Applied(applied) = &event.what else { return Ok(()) };
        let Some(first) = &applied.first else { return Ok(()) };
        let (index, term, at) = (applied.index, applied.term, first.entry.at.0);
        match self.last.replace((index, term, at)) {
            Some((before, same, last)) if same == term && at < last => {
                if self.set_back.remove(&applied.leader) {
                    return Ok(());
                }
                Err(format!("entry {index} is {} ms before entry {before}", last - at))
            }
            Some(_) | None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::tests::{applied, first, show};
    use kedge_model::command::{Command, Response};

    #[test]
    fn a_step_back_is_noticed() {
        let at = |index, at, term| {
            let first = first(at, 1, Command::Prune, Ok(Response::Done));
            let applied = applied(1, index, Some(first));
            EventKind::Applied(crate::events::Applied { term, ..applied })
        };
        let mut rule = MonotonicTime::default();
        assert!(show(&mut rule, [at(1, 5, 1), at(2, 5, 1), at(3, 6, 1), at(4, 2, 2)]).is_ok());
        assert!(show(&mut rule, [at(5, 1, 2)]).is_err());
        let set = EventKind::ClockSetBack(NodeId(1));
        assert!(show(&mut rule, [set, at(6, 0, 2)]).is_ok());
        assert!(show(&mut rule, [at(7, -1, 2)]).is_err(), "once");
    }
}
