//! Checks the history of one parameter for linearizability, using only the responses that clients
//! received.
//!
//! A parameter is a register with increasing versions, and every write returns the version it
//! created. There is therefore only one candidate order: the writes are sorted by version, and each
//! read follows the write whose value it returned. The history is linearizable if and only if both
//! of these conditions hold:
//!
//! - If operation A ended before operation B began, the order never puts B before A.
//! - Conditional writes and conflicts are consistent with the order.
//!
//! An operation with an unknown outcome may take effect at any time after it began, or never. A
//! read of its value proves that it took effect.

use std::collections::BTreeMap;

/// A response that a client received. Every write has a unique value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observation {
    /// The write took effect.
    Wrote {
        version: u64,
        value: Vec<u8>,
        /// The version it replaced, when it was conditional.
        expect: Option<u64>,
    },
    /// The outcome of the write is unknown.
    MayHaveWritten { value: Vec<u8> },
    /// The version check failed, and nothing was written.
    Conflict { expect: u64 },
    /// The result of a read. Version 0 means that the parameter does not exist.
    Read { version: u64, value: Vec<u8> },
}

#[derive(Debug, Clone)]
struct Operation {
    began: u64,
    ended: u64,
    observation: Observation,
}

/// The history of one parameter. Times use a logical clock shared by all clients.
#[derive(Debug, Default)]
pub struct Register {
    operations: Vec<Operation>,
    // Start time of the write of each value.
    writes_begun: BTreeMap<Vec<u8>, u64>,
    // The first value reported for each version.
    values: BTreeMap<u64, Vec<u8>>,
}

impl Register {
    /// Records the start of a write.
    pub fn begin(&mut self, at: u64, value: Vec<u8>) {
        self.writes_begun.entry(value).or_insert(at);
    }

    /// Records a response. A write that never gets a response may still take effect.
    pub fn add(&mut self, began: u64, ended: u64, observation: Observation) {
        self.operations.push(Operation { began, ended, observation });
    }

    /// Checks the newest operation against the history.
    ///
    /// # Errors
    /// Describes the contradiction if the history is not linearizable.
    pub fn check(&mut self) -> Result<(), String> {
        let Some(newest) = self.operations.last().cloned() else { return Ok(()) };
        match &newest.observation {
            Observation::Wrote { version, value, expect } => {
                self.check_value(*version, value)?;
                self.check_write(*version, *expect)?;
            }
            Observation::Read { version, value } if *version > 0 => {
                self.check_value(*version, value)?;
                self.check_origin(&newest, value)?;
            }
            Observation::Conflict { expect } => self.check_conflict(&newest, *expect)?,
            Observation::Read { .. } | Observation::MayHaveWritten { .. } => {}
        }
        self.check_order()
    }

    fn check_value(&mut self, version: u64, value: &[u8]) -> Result<(), String> {
        let known = self.values.entry(version).or_insert_with(|| value.to_vec());
        if known == value {
            return Ok(());
        }
        Err(format!("version {version} has two values"))
    }

    fn check_origin(&self, read: &Operation, value: &[u8]) -> Result<(), String> {
        match self.writes_begun.get(value) {
            Some(began) if *began < read.ended => Ok(()),
            Some(_) => Err("a value was read before it was written".to_owned()),
            None => Err("a value was read that was never written".to_owned()),
        }
    }

    fn wrote(&self) -> impl Iterator<Item = (&Operation, u64, Option<u64>)> {
        self.operations.iter().filter_map(|operation| match &operation.observation {
            Observation::Wrote { version, expect, .. } => Some((operation, *version, *expect)),
            Observation::MayHaveWritten { .. }
            | Observation::Conflict { .. }
            | Observation::Read { .. } => None,
        })
    }

    fn check_write(&self, version: u64, expect: Option<u64>) -> Result<(), String> {
        let others = self.wrote().map(|(_, other, expected)| (other, expected));
        // Skip the last write, which is the one being checked.
        let count = self.wrote().count() - 1;
        for (other, expected) in others.take(count) {
            if other == version {
                return Err(format!("two writes made version {version}"));
            }
            let is_between = |low: Option<u64>, inside, high| {
                low.is_some_and(|low| low < inside) && inside < high
            };
            if is_between(expect, other, version) || is_between(expected, version, other) {
                let (low, high) = (version.min(other), version.max(other));
                return Err(format!(
                    "the write of version {high} succeeded although it expected a version older \
                     than {low}"
                ));
            }
            if expect.is_some() && expect == expected {
                let expect = expect.unwrap_or_default();
                return Err(format!("versions {other} and {version} both replaced {expect}"));
            }
        }
        match expect {
            Some(expect) if expect >= version => {
                Err(format!("version {version} replaced version {expect}"))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// A conflict proves that the expected version was not current at some point. That is
    /// impossible if the version was current throughout the write.
    fn check_conflict(&self, conflict: &Operation, expect: u64) -> Result<(), String> {
        let was_there = expect == 0
            || self
                .wrote()
                .any(|(other, version, _)| version == expect && other.ended < conflict.began);
        let made_expect = self.values.get(&expect);
        let may_be_replaced = self.writes_begun.iter().any(|(value, began)| {
            Some(value) != made_expect && *began < conflict.ended && {
                // A write that is known to be older than the expected version cannot have replaced
                // it.
                !self.wrote().any(|(_, version, _)| {
                    version < expect && self.values.get(&version) == Some(value)
                })
            }
        });
        if was_there && !may_be_replaced {
            return Err(format!(
                "a write was rejected although its expected version {expect} was current"
            ));
        }
        Ok(())
    }

    /// Checks that if operation A ended before operation B began, B is not ordered before A.
    fn check_order(&self) -> Result<(), String> {
        let place = |operation: &Operation| match &operation.observation {
            Observation::Wrote { version, .. } => Some(2 * version),
            Observation::Read { version, .. } => Some(2 * version + 1),
            Observation::MayHaveWritten { .. } | Observation::Conflict { .. } => None,
        };
        // The older operations were already compared with each other.
        let Some(newest) = self.operations.last() else { return Ok(()) };
        let Some(new) = place(newest) else { return Ok(()) };
        for other in &self.operations {
            let Some(old) = place(other) else { continue };
            if other.ended < newest.began && old > new {
                return Err(format!(
                    "{:?} came after {:?} had ended",
                    newest.observation, other.observation
                ));
            }
            if newest.ended < other.began && new > old {
                return Err(format!(
                    "{:?} came after {:?} had ended",
                    other.observation, newest.observation
                ));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wrote(version: u64, value: u8, expect: Option<u64>) -> Observation {
        Observation::Wrote { version, value: vec![value], expect }
    }

    fn read(version: u64, value: u8) -> Observation {
        let value = if version == 0 { Vec::new() } else { vec![value] };
        Observation::Read { version, value }
    }

    /// Checks a history of start times, end times and responses.
    fn check_history(history: &[(u64, u64, Observation)]) -> Result<(), String> {
        let mut register = Register::default();
        for (began, _, observation) in history {
            if let Observation::Wrote { value, .. } | Observation::MayHaveWritten { value } =
                observation
            {
                register.begin(*began, value.clone());
            }
        }
        history.iter().try_for_each(|(began, ended, observation)| {
            register.add(*began, *ended, observation.clone());
            register.check()
        })
    }

    #[test]
    fn histories_with_an_order_pass() {
        let fine = [
            (1, 2, read(0, 0)),
            (3, 10, wrote(5, 1, Some(0))),
            // Overlaps the write, so either value is valid.
            (4, 6, read(0, 0)),
            (5, 7, read(5, 1)),
            (11, 14, wrote(9, 2, Some(5))),
            (12, 13, Observation::Conflict { expect: 5 }),
            (20, 21, Observation::MayHaveWritten { value: vec![3] }),
            (22, 23, read(9, 2)),
            // The write took effect later.
            (24, 25, read(12, 3)),
            (26, 27, Observation::Conflict { expect: 9 }),
        ];
        assert_eq!(check_history(&fine), Ok(()));
    }

    #[test]
    fn contradictions_are_named() {
        let check = |history: &[(u64, u64, Observation)], expect: &str| {
            let why = check_history(history).unwrap_err();
            assert!(why.contains(expect), "{why}");
        };
        check(&[(1, 2, wrote(5, 1, None)), (3, 4, read(0, 0))], "had ended");
        check(&[(1, 2, wrote(5, 1, None)), (3, 4, wrote(4, 2, None))], "had ended");
        check(&[(1, 2, wrote(5, 1, None)), (1, 2, wrote(5, 2, None))], "two values");
        check(&[(1, 9, wrote(5, 1, Some(3))), (1, 9, wrote(6, 2, Some(3)))], "older than");
        check(&[(1, 9, wrote(6, 1, Some(4))), (1, 9, wrote(5, 2, None))], "older than");
        check(&[(1, 2, read(5, 1))], "was never written");
        check(&[(9, 10, wrote(5, 1, None)), (1, 2, read(5, 1))], "before it was written");
        let refused = Observation::Conflict { expect: 5 };
        check(&[(1, 2, wrote(5, 1, None)), (3, 4, refused)], "version 5 was current");
        check(&[(1, 2, Observation::Conflict { expect: 0 })], "version 0 was current");
        check(&[(1, 2, wrote(5, 1, Some(5)))], "replaced version 5");
        let later = [(1, 2, wrote(5, 1, None)), (3, 4, read(5, 1)), (5, 6, read(0, 0))];
        check(&later, "had ended");
    }
}
