//! Under one leader, entry timestamps go backward only if its clock was set back. Across leaders,
//! they may go backward by the clock skew.

use std::collections::BTreeMap;

use kedge_model::tokens::NodeId;

use super::Invariant;
use crate::events::{Event, EventKind};

#[derive(Debug, Clone, Copy)]
struct Written {
    index: u64,
    term: u64,
    leader: NodeId,
    at: i64,
}

#[derive(Debug, Default)]
pub(super) struct MonotonicTime {
    newest: Option<Written>,
    // How often each node's clock was set back, less the earlier timestamps that it has written. A
    // clock can be set back several times before the entries in between are applied.
    set_back: BTreeMap<NodeId, u64>,
}

impl Invariant for MonotonicTime {
    fn name(&self) -> &'static str {
        "time is monotonic under one leader"
    }

    fn see(&mut self, event: &Event) -> Result<(), String> {
        if let EventKind::ClockSetBack(node) = &event.what {
            *self.set_back.entry(*node).or_default() += 1;
        }

        let EventKind::Applied(applied) = &event.what else { return Ok(()) };
        let Some(first) = &applied.first else { return Ok(()) };
        let entry = Written {
            index: applied.index,
            term: applied.term,
            leader: applied.leader,
            at: first.entry.at.0,
        };

        let Some(before) = self.newest.replace(entry) else { return Ok(()) };
        if (before.term, before.leader) != (entry.term, entry.leader) || entry.at >= before.at {
            return Ok(());
        }

        let set_back = self.set_back.entry(entry.leader).or_default();
        if *set_back == 0 {
            let step_ms = before.at - entry.at;
            return Err(format!(
                "entry {} is {step_ms} ms before entry {}",
                entry.index, before.index
            ));
        }

        *set_back -= 1;
        Ok(())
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

        let set = || EventKind::ClockSetBack(NodeId(1));
        assert!(show(&mut rule, [set(), set(), at(6, 0, 2), at(7, -1, 2)]).is_ok());
        assert!(show(&mut rule, [at(8, -2, 2)]).is_err(), "one step for each change");
    }
}
