//! Verification of an audit export: pages of records, each followed by a signed checkpoint.
//!
//! The first checkpoint must start at the beginning of the log. Each later checkpoint must start
//! where the previous checkpoint ended. The last checkpoint must state that the log ended there. The
//! export of a period may start and end anywhere.

use crate::exit::Failure;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kedge_api::kedge::audit::{AuditCheckpoint, AuditRecord};
use kedge_fetch::bundle::PublicKey;
use serde::{Deserialize, Serialize};

const PERIOD_HINT: &str = "if the export was made with --since or --until, pass --period";

/// A line of an export.
#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged, deny_unknown_fields)]
pub(super) enum Line {
    Record(AuditRecord),
    Checkpoint { checkpoint: AuditCheckpoint },
}

impl Line {
    /// Parses a line. An unknown field makes the line invalid, because no signature covers that
    /// field.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let line: Self = serde_json::from_slice(bytes).ok()?;
        let found: serde_json::Value = serde_json::from_slice(bytes).ok()?;
        (serde_json::to_value(&line).ok()? == found).then_some(line)
    }

    pub(super) fn encode(&self) -> Result<Vec<u8>, Failure> {
        let mut bytes = serde_json::to_vec(self).map_err(|error| {
            Failure::error(format!("failed to encode an audit record: {error}"))
        })?;
        bytes.push(b'\n');
        Ok(bytes)
    }
}

pub(super) fn broken(message: String) -> Failure {
    Failure::error(message).code("audit_broken")
}

pub(super) fn empty() -> Failure {
    broken("the export is empty: it has no audit records".to_owned())
}

pub(super) struct Verifier {
    keys: Vec<PublicKey>,
    /// The records since the last checkpoint.
    page: Vec<AuditRecord>,
    previous: Option<AuditRecord>,
    checkpoint: Option<AuditCheckpoint>,
    /// Records that a valid checkpoint covers.
    count: usize,
    is_of_period: bool,
    /// The number and the time of the first record.
    first: Option<(u64, String)>,
}

impl Verifier {
    pub(super) const fn new(keys: Vec<PublicKey>, is_of_period: bool) -> Self {
        Self {
            keys,
            page: Vec::new(),
            previous: None,
            checkpoint: None,
            count: 0,
            is_of_period,
            first: None,
        }
    }

    /// Describes the records so far.
    pub(super) fn period(&self) -> Option<String> {
        let (number, at) = self.first.as_ref()?;
        let last = self.previous.as_ref()?;
        Some(format!("the export has the records {number} ({at}) to {} ({})", last.number, last.at))
    }

    pub(super) fn add(&mut self, line: Line) -> Result<(), Failure> {
        if let Some(end) = self.checkpoint.as_ref().filter(|checkpoint| checkpoint.is_end) {
            let last = end.last;
            return Err(broken(format!(
                "the export continues after its final checkpoint at {last}"
            )));
        }
        match line {
            Line::Record(record) => self.add_record(record),
            Line::Checkpoint { checkpoint } => self.add_checkpoint(checkpoint),
        }
    }

    fn add_record(&mut self, record: AuditRecord) -> Result<(), Failure> {
        let number = record.number;
        if !record.is_intact() {
            return Err(broken(format!("record {number} was changed: its hash does not match")));
        }
        // Record numbers may be skipped here. The checkpoint determines later whether that is
        // allowed.
        let is_linked = |previous: &AuditRecord| {
            number > previous.number && (number - previous.number > 1 || record.follows(previous))
        };
        if !self.previous.as_ref().is_none_or(is_linked) {
            return Err(broken(format!("record {number} does not follow the previous record")));
        }
        self.first.get_or_insert_with(|| (number, record.at.clone()));
        self.previous = Some(record.clone());
        self.page.push(record);
        Ok(())
    }

    fn add_checkpoint(&mut self, checkpoint: AuditCheckpoint) -> Result<(), Failure> {
        self.check_signature(&checkpoint)?;
        let AuditCheckpoint { after, last, dropped_through, .. } = checkpoint;
        let start = if self.is_of_period { after } else { 0 };
        let expected = self.checkpoint.as_ref().map_or(start, |previous| previous.last);
        if after != expected {
            return Err(broken(format!(
                "records are missing or out of order: expected those after {expected}, found those \
                 after {after}"
            ))
            .hint(PERIOD_HINT));
        }
        if self.checkpoint.as_ref().is_some_and(|previous| previous.cluster != checkpoint.cluster) {
            return Err(broken(format!("the records after {after} are from another cluster")));
        }
        if checkpoint.digest != AuditCheckpoint::digest_of(&self.page) {
            return Err(broken(format!(
                "the records after {after} and up to {last} do not match their signed checkpoint: \
                 records were changed, added or removed"
            )));
        }
        let mut previous = after;
        for AuditRecord { number, .. } in self.page.drain(..) {
            if number.saturating_sub(1) > previous.max(dropped_through) {
                return Err(broken(format!("the node's log lacks records before {number}")));
            }
            previous = number;
            self.count += 1;
        }
        self.checkpoint = Some(checkpoint);
        Ok(())
    }

    fn check_signature(&self, checkpoint: &AuditCheckpoint) -> Result<(), Failure> {
        let AuditCheckpoint { key_id, last, .. } = checkpoint;
        let Some(key) = self.keys.iter().find(|key| key.id() == *key_id) else {
            let text =
                format!("the checkpoint at {last} names key {key_id:?}, which is not trusted");
            return Err(broken(text).hint("pass the key of the exporting cluster with --key"));
        };
        let signature = STANDARD.decode(&checkpoint.signature).unwrap_or_default();
        match key.verifies_text(&checkpoint.signed_text(), &signature) {
            true => Ok(()),
            false => Err(broken(format!("the checkpoint at {last} has an invalid signature"))),
        }
    }

    /// Returns the number of verified records and the final checkpoint.
    pub(super) fn finish(self) -> Result<(usize, AuditCheckpoint), Failure> {
        match self.checkpoint {
            Some(end) if end.is_end || self.is_of_period && self.page.is_empty() => Ok((self.count, end)),
            Some(AuditCheckpoint { last, .. }) => Err(broken(format!(
                "the export is truncated: it has no final checkpoint, and is verified only up to {last}"
            )).hint(PERIOD_HINT)),
            None if self.page.is_empty() => Err(empty()),
            None => {
                let text = "the export has no signed checkpoint: it was truncated, or written by an \
                            older release, and cannot be verified";
                let hint = "export the log again with 'kedgectl audit export'";
                Err(Failure::error(text).code("audit_unsigned").hint(hint))
            }
        }
    }
}
