//! Invariants: properties that must hold in every run, one per file. Each invariant receives all
//! events in order and returns an error when it is violated.

mod acknowledged;
mod alive;
mod committed;
mod digests;
mod final_jobs;
mod jobs;
mod leaders;
mod leases;
mod once;
mod order;
mod registers;
mod time;

use crate::events::Event;

pub trait Invariant {
    /// Returns the name used in reports.
    fn name(&self) -> &'static str;

    /// Checks the next event.
    ///
    /// # Errors
    /// Returns a description of the violation.
    fn see(&mut self, event: &Event) -> Result<(), String>;
}

#[must_use]
pub fn all() -> Vec<Box<dyn Invariant>> {
    vec![
        Box::new(alive::Alive),
        Box::new(leaders::LeadersInOrder::default()),
        Box::new(committed::CommittedNeverChanges::default()),
        Box::new(order::InOrder::default()),
        Box::new(digests::EqualStates::default()),
        Box::new(time::MonotonicTime::default()),
        Box::new(acknowledged::AcknowledgedSurvives::default()),
        Box::new(once::RequestsTakeEffectOnce::default()),
        Box::new(jobs::OneHolder::default()),
        Box::new(leases::LeasesLast::default()),
        Box::new(registers::Linearizable::default()),
        Box::new(final_jobs::WorkEnds),
    ]
}

/// Helpers for the invariants' tests.
#[cfg(test)]
mod tests {
    use kedge_artifact::time::Timestamp;
    use kedge_model::command::{Command, Entry, Outcome};
    use kedge_model::tokens::{Caller, NodeId, RequestId};

    use super::*;
    use crate::events::{Applied, EventKind, FirstApplication};

    /// Passes events to an invariant and returns the first violation.
    pub(super) fn show(
        rule: &mut dyn Invariant,
        happened: impl IntoIterator<Item = EventKind>,
    ) -> Result<(), String> {
        let timed = happened.into_iter().enumerate();
        show_at(rule, timed.map(|(at, what)| (at as u64, what)))
    }

    /// Like [`show`], at given times.
    pub(super) fn show_at(
        rule: &mut dyn Invariant,
        happened: impl IntoIterator<Item = (u64, EventKind)>,
    ) -> Result<(), String> {
        happened.into_iter().try_for_each(|(at_ms, what)| rule.see(&Event { at_ms, what }))
    }

    pub(super) fn applied(node: u64, index: u64, first: Option<FirstApplication>) -> Applied {
        Applied {
            node: NodeId(node),
            index,
            term: 1,
            leader: NodeId(1),
            command: Some([7; 32]),
            digest: [u8::try_from(index).unwrap(); 32],
            first: first.map(Box::new),
        }
    }

    pub(super) fn first(
        at: i64,
        request: u8,
        command: Command,
        outcome: Outcome,
    ) -> FirstApplication {
        let entry = Entry {
            at: Timestamp(at),
            proposer: NodeId(1),
            request: RequestId([request; 16]),
            random: [0; 16],
            caller: Caller::Node(NodeId(1)),
            command,
        };
        FirstApplication { entry, outcome, jobs: Vec::new() }
    }

    #[test]
    fn every_rule_has_a_name_of_its_own() {
        let mut names: Vec<_> = all().iter().map(|rule| rule.name()).collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), all().len());
    }
}
