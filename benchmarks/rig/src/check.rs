//! Linearizability checker: every call must appear to take effect at one instant between its
//! invocation and its response.
//!
//! This is Wing and Gong's search with Lowe's memoization of visited configurations: pick a call
//! that no pending call precedes, apply it to the model, and backtrack if none fits. Independent
//! objects are checked separately, because a history is linearizable if and only if each object's
//! subhistory is (Herlihy and Wing's locality).

use std::collections::HashSet;
use std::fmt::Debug;
use std::hash::Hash;

use crate::history::Call;

/// The sequential specification of an object.
pub trait Model {
    type Op: Clone + Debug;
    type Ret: Clone + Debug;
    type State: Clone + Eq + Hash + Debug;

    fn initial(&self) -> Self::State;

    /// Returns the state after the call, or `None` if the response is impossible. A call without a
    /// response may have returned anything.
    fn step(
        &self,
        state: &Self::State,
        op: &Self::Op,
        ret: Option<&Self::Ret>,
    ) -> Option<Self::State>;

    /// Returns true if `ret` proves that the unanswered call `open` took effect. The first search
    /// omits unobserved calls, because they may never have happened.
    fn shows(&self, open: &Self::Op, op: &Self::Op, ret: &Self::Ret) -> bool;
}

/// Configurations to visit before giving up. They take a few gigabytes.
const CONFIGURATIONS_MAX: usize = 3_000_000;

/// Maximum unanswered calls per history. Each one doubles the search space.
const OPEN_MAX: usize = 128;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    Linearizable,
    /// No valid order exists. Lists the calls at which the search got stuck.
    Anomaly(Vec<String>),
    /// The search space is too large; shorten the history.
    Unknown,
}

/// The calls that have taken effect: answered calls before `first` or in `beyond`, and unanswered
/// calls whose bit is set in `open`.
#[derive(Clone, PartialEq, Eq, Hash)]
struct AppliedCalls {
    first: usize,
    beyond: Vec<usize>,
    open: u128,
}

impl AppliedCalls {
    fn with(&self, call: usize) -> Self {
        let mut next = self.clone();
        match next.beyond.binary_search(&call) {
            Ok(_) => return next,
            Err(at) => next.beyond.insert(at, call),
        }
        let run = next.beyond.iter().zip(next.first..).take_while(|(a, b)| **a == *b).count();
        next.beyond.drain(..run);
        next.first += run;
        next
    }

    fn with_open(&self, call: usize) -> Self {
        Self { open: self.open | (1 << call), ..self.clone() }
    }
}

/// The calls of a history, in the order of their invocations.
struct Calls<'a, Op, Ret> {
    answered: Vec<(u64, u64, &'a Op, &'a Ret)>,
    open: Vec<(u64, &'a Op)>,
}

impl<'a, Op, Ret> Calls<'a, Op, Ret> {
    fn new(calls: &'a [Call<Op, Ret>]) -> Self {
        let (mut answered, mut open) = (Vec::new(), Vec::new());
        for call in calls {
            match &call.returned {
                Some((at, ret)) => answered.push((call.invoked, *at, &call.op, ret)),
                None => open.push((call.invoked, &call.op)),
            }
        }
        answered.sort_by_key(|call| call.0);
        open.sort_by_key(|call| call.0);
        Self { answered, open }
    }

    /// Returns the answered calls that may take effect next, earliest response first, and the time
    /// before which an unanswered call must have been invoked to be a candidate too.
    fn candidates(&self, done: &AppliedCalls) -> (Vec<usize>, u64) {
        let (mut found, mut end) = (Vec::new(), u64::MAX);
        for (at, call) in self.answered.iter().enumerate().skip(done.first) {
            if call.0 > end {
                break;
            }
            if done.beyond.binary_search(&at).is_err() {
                found.push(at);
                end = end.min(call.1);
            }
        }
        found.retain(|at| self.answered[*at].0 < end);
        found.sort_by_key(|at| self.answered[*at].1);
        (found, end)
    }
}

/// Checks the calls on one object.
#[must_use]
pub fn check<M: Model>(model: &M, calls: &[Call<M::Op, M::Ret>]) -> Verdict {
    let all = Calls::new(calls);
    let is_seen = |op: &M::Op| all.answered.iter().any(|(_, _, by, ret)| model.shows(op, by, ret));
    let open: Vec<_> = all.open.iter().filter(|(_, op)| is_seen(op)).copied().collect();
    let seen = Calls { answered: all.answered.clone(), open };
    if search(model, &seen) == Verdict::Linearizable {
        return Verdict::Linearizable;
    }
    search(model, &all)
}

fn search<M: Model>(model: &M, calls: &Calls<'_, M::Op, M::Ret>) -> Verdict {
    if calls.open.len() > OPEN_MAX {
        return Verdict::Unknown;
    }
    let start = (AppliedCalls { first: 0, beyond: Vec::new(), open: 0 }, model.initial());
    let (mut seen, mut stack) = (HashSet::from([start.clone()]), vec![start]);
    // The configuration with the most applied calls, for the report.
    let mut best = (0, Vec::new());
    while let Some((done, state)) = stack.pop() {
        let explained = done.first + done.beyond.len();
        if explained == calls.answered.len() {
            return Verdict::Linearizable;
        }
        let (next, end) = calls.candidates(&done);
        if explained >= best.0 {
            best = (explained, describe(calls, &next, &state));
        }
        // Push unanswered calls first, so that they are tried only if nothing else fits.
        let mut found = Vec::new();
        for (at, (invoked, op)) in calls.open.iter().enumerate() {
            if *invoked < end && done.open & (1 << at) == 0 {
                let after = model.step(&state, op, None).filter(|after| *after != state);
                found.extend(after.map(|after| (done.with_open(at), after)));
            }
        }
        for at in next.into_iter().rev() {
            let (_, _, op, ret) = calls.answered[at];
            found.extend(model.step(&state, op, Some(ret)).map(|after| (done.with(at), after)));
        }
        for entry in found {
            if seen.len() > CONFIGURATIONS_MAX {
                return Verdict::Unknown;
            }
            if seen.insert(entry.clone()) {
                stack.push(entry);
            }
        }
    }
    Verdict::Anomaly(best.1)
}

fn describe<Op: Debug, Ret: Debug, S: Debug>(
    calls: &Calls<'_, Op, Ret>,
    next: &[usize],
    state: &S,
) -> Vec<String> {
    let mut lines = vec![format!("state {state:?}")];
    lines.extend(next.iter().map(|at| format!("{:?}", calls.answered[*at])));
    lines
}

#[cfg(test)]
#[path = "check_tests.rs"]
mod tests;
