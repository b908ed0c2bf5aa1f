//! A simulated client. It sends one operation at a time to any running node, and retries with the
//! same request ID if the outcome is unknown.

use std::collections::BTreeMap;

use kedge_model::command::Response;
use kedge_model::tokens::{NodeId, RequestId};

use crate::events::{Ended, EventKind};
use crate::machine::Machine;
use crate::operations::{Operation, Slot};
use crate::random::Random;

/// An operation in progress.
struct Running {
    operation: u64,
    what: Operation,
    request: RequestId,
    // The node that is handling the current attempt.
    in_flight: Option<(NodeId, Slot)>,
    next_at_ms: u64,
    attempts: u32,
    // An earlier attempt may have taken effect.
    is_unknown: bool,
}

pub struct Client {
    number: u64,
    random: Random,
    operations_count: u64,
    versions: BTreeMap<u64, u64>,
    running: Option<Running>,
    next_at_ms: u64,
}

/// Attempts before a client abandons an operation during the fault phase.
const ATTEMPTS_MAX: u32 = 6;

impl Client {
    #[must_use]
    pub const fn new(number: u64, random: Random) -> Self {
        let versions = BTreeMap::new();
        Self { number, random, operations_count: 0, versions, running: None, next_at_ms: 0 }
    }

    #[must_use]
    pub const fn is_idle(&self) -> bool {
        self.running.is_none()
    }

    /// Handles the exit of `node`: the outcome of a request in flight to it becomes unknown.
    pub fn lose(&mut self, node: NodeId, now_ms: u64) {
        let Some(running) = &mut self.running else { return };
        if running.in_flight.as_ref().is_some_and(|(asked, _)| *asked == node) {
            running.in_flight = None;
            running.is_unknown = true;
            running.next_at_ms = now_ms + self.random.between(20, 500);
        }
    }

    /// Handles a response, retries, or starts a new operation. During the healing phase, the client
    /// starts no new operation and never abandons an operation whose outcome is unknown.
    pub fn step(&mut self, now_ms: u64, machines: &[Machine], is_healing: bool) -> Vec<EventKind> {
        let mut happened = Vec::new();
        if self.running.is_none() {
            if is_healing || now_ms < self.next_at_ms {
                return happened;
            }
            happened.push(self.begin());
        }
        let Some(running) = &mut self.running else { return happened };
        if let Some((_, slot)) = &running.in_flight {
            let Some(answer) = slot.take() else { return happened };
            running.in_flight = None;
            if let Some(how) = self.handle_response(answer, now_ms, is_healing) {
                happened.push(self.end(how, now_ms));
            }
            return happened;
        }
        if now_ms >= running.next_at_ms {
            self.send_attempt(now_ms, machines);
        }
        happened
    }

    fn begin(&mut self) -> EventKind {
        self.operations_count += 1;
        let operation = self.number * 1_000_000 + self.operations_count;
        let versions = &self.versions;
        let version = |key| versions.get(&key).copied();
        let what = Operation::choose(&mut self.random, operation, version);
        let mut request = [0; 16];
        request[..8].copy_from_slice(&operation.to_be_bytes());
        request[8..].copy_from_slice(&self.random.next().to_be_bytes());
        let request = RequestId(request);
        let began = EventKind::Began { operation, what: what.clone(), request };
        let (asked, next_at_ms, attempts, is_unknown) = (None, 0, 0, false);
        self.running = Some(Running {
            operation,
            what,
            request,
            in_flight: asked,
            next_at_ms,
            attempts,
            is_unknown,
        });
        began
    }

    fn send_attempt(&mut self, now_ms: u64, machines: &[Machine]) {
        let Some(running) = &mut self.running else { return };
        let up: Vec<&Machine> =
            machines.iter().filter(|machine| machine.handle().is_some()).collect();
        if up.is_empty() {
            running.next_at_ms = now_ms + 100;
            return;
        }
        let machine = *self.random.pick(&up);
        let Some(handle) = machine.handle().cloned() else { return };
        let slot = Slot::default();
        let (answer, what, request) = (slot.clone(), running.what.clone(), running.request);
        machine.spawn(async move { answer.put(what.execute(handle, request).await) });
        running.in_flight = Some((machine.node, slot));
        running.attempts += 1;
    }

    /// Returns the final result of the operation, or `None` to retry.
    fn handle_response(&mut self, answer: Ended, now_ms: u64, is_healing: bool) -> Option<Ended> {
        let running = self.running.as_mut()?;
        let why = match answer {
            Ended::Applied(_) | Ended::Read(..) => return Some(answer),
            Ended::Failed(why) => why,
            Ended::Unknown(why) => {
                running.is_unknown = true;
                why
            }
        };
        let gives_up = running.attempts >= ATTEMPTS_MAX || self.random.chance(150);
        if is_healing && running.is_unknown || !gives_up {
            running.next_at_ms = now_ms + self.random.between(50, 1_000);
            return None;
        }
        // Reads have no side effects.
        let is_write = !matches!(running.what, Operation::Read { .. });
        if running.is_unknown && is_write {
            return Some(Ended::Unknown(why));
        }
        Some(Ended::Failed(why))
    }

    fn end(&mut self, how: Ended, now_ms: u64) -> EventKind {
        self.next_at_ms = now_ms + self.random.between(10, 400);
        let running = self.running.take().expect("an operation ended, so it was running");
        match (&running.what, &how) {
            (Operation::Put { key, .. }, Ended::Applied(Ok(Response::Parameter(now)))) => {
                self.versions.insert(*key, now.version);
            }
            (Operation::Read { key }, Ended::Read(version, _)) => {
                self.versions.insert(*key, *version);
            }
            (
                Operation::Put { .. } | Operation::Read { .. } | Operation::AddImage { .. },
                Ended::Applied(_) | Ended::Read(..) | Ended::Failed(_) | Ended::Unknown(_),
            ) => {}
        }
        EventKind::Ended { operation: running.operation, how }
    }
}
