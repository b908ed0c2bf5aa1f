//! Responses to clients are accurate. An acknowledged write was applied before the acknowledgment,
//! and it eventually reaches every node. The client receives the same outcome that the log entry
//! had. A write reported as failed is never applied.

use std::collections::{BTreeMap, BTreeSet};

use kedge_model::command::Outcome;
use kedge_model::tokens::RequestId;

use super::Invariant;
use crate::events::{Ended, Event, EventKind};

#[derive(Debug, Default)]
pub(super) struct AcknowledgedSurvives {
    applied: BTreeMap<RequestId, Outcome>,
    begun: BTreeMap<u64, RequestId>,
    refused: BTreeSet<RequestId>,
}

impl AcknowledgedSurvives {
    fn check(&self, operation: u64, reported: &Outcome) -> Result<(), String> {
        let Some(request) = self.begun.get(&operation) else { return Ok(()) };
        match self.applied.get(request) {
            Some(outcome) if outcome == reported => Ok(()),
            Some(outcome) => Err(format!(
                "operation {operation} returned {reported:?}, but the outcome of its entry is \
                 {outcome:?}"
            )),
            None => {
                Err(format!("operation {operation} returned {reported:?}, but no node applied it"))
            }
        }
    }
}

impl Invariant for AcknowledgedSurvives {
    fn name(&self) -> &'static str {
        "acknowledged writes survive"
    }

    fn see(&mut self, event: &Event) -> Result<(), String> {
        match &event.what {
            EventKind::Applied(applied) => {
                let Some(first) = &applied.first else { return Ok(()) };
                let request = first.entry.request;
                if self.refused.contains(&request) {
                    let index = applied.index;
                    return Err(format!(
                        "entry {index} was applied after it was reported as failed"
                    ));
                }
                self.applied.entry(request).or_insert_with(|| first.outcome.clone());
                Ok(())
            }
            EventKind::Began { operation, request, .. } => {
                self.begun.insert(*operation, *request);
                Ok(())
            }
            EventKind::Ended { operation, how: Ended::Applied(reported) } => {
                self.check(*operation, reported)
            }
            EventKind::Ended { operation, how: Ended::Failed(why) } => {
                let Some(request) = self.begun.get(operation) else { return Ok(()) };
                self.refused.insert(*request);
                if self.applied.contains_key(request) {
                    return Err(format!(
                        "operation {operation} was reported as failed ({why}), but was applied"
                    ));
                }
                Ok(())
            }
            EventKind::Converged { forgotten, .. } => match forgotten.first() {
                Some(one) => Err(format!(
                    "acknowledged writes were lost ({} in total), including {one}",
                    forgotten.len()
                )),
                None => Ok(()),
            },
            EventKind::Ended { .. }
            | EventKind::Started(_)
            | EventKind::Stopped(_)
            | EventKind::StartFailed(..)
            | EventKind::Panicked(_)
            | EventKind::Fatal { .. }
            | EventKind::ClockSetBack(_)
            | EventKind::Leads { .. }
            | EventKind::Installed { .. } => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::tests::{applied, first, show};
    use crate::operations::Operation;
    use kedge_model::command::{Command, Response};

    fn began(operation: u64, request: u8) -> EventKind {
        let what = Operation::AddImage { number: 1 };
        EventKind::Began { operation, what, request: RequestId([request; 16]) }
    }

    fn observed(operation: u64) -> EventKind {
        EventKind::Ended { operation, how: Ended::Applied(Ok(Response::Done)) }
    }

    #[test]
    fn a_lost_or_changed_write_is_noticed() {
        let entry = |answer| {
            EventKind::Applied(applied(1, 1, Some(first(0, 1, Command::Prune, Ok(answer)))))
        };
        let mut rule = AcknowledgedSurvives::default();
        assert!(show(&mut rule, [began(1, 1), entry(Response::Done), observed(1)]).is_ok());
        let mut rule = AcknowledgedSurvives::default();
        assert!(show(&mut rule, [began(1, 1), observed(1)]).is_err(), "not applied anywhere");
        let mut rule = AcknowledgedSurvives::default();
        assert!(show(&mut rule, [began(1, 1), entry(Response::Count(1)), observed(1)]).is_err());
        let mut rule = AcknowledgedSurvives::default();
        let failed = || EventKind::Ended { operation: 1, how: Ended::Failed("no".into()) };
        assert!(show(&mut rule, [began(1, 1), failed()]).is_ok());
        assert!(show(&mut rule, [entry(Response::Done)]).is_err(), "it was written after all");
        let mut rule = AcknowledgedSurvives::default();
        let late = [began(1, 1), entry(Response::Done), failed()];
        assert!(show(&mut rule, late).is_err(), "it had been written");
        let forgotten = vec!["one".to_owned()];
        let end = EventKind::Converged { states: Vec::new(), jobs: Vec::new(), forgotten };
        assert!(show(&mut AcknowledgedSurvives::default(), [end]).is_err());
    }
}
