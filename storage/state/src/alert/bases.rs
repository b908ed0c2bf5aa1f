//! Keeps the details of alerts readable. They may be a delta of the first verdict in their history,
//! and an alert can outlive that history.

use super::Read;
use crate::apply::Work;
use crate::evaluation;
use crate::row;
use kedge_artifact::digest::Digest;
use kedge_model::alert::Alert;
use kedge_model::verdict::LEVEL;
use kedge_storage::keyspaces::{Key, Keyspace};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
pub(super) struct Bases(Vec<Digest>);

impl Bases {
    pub(super) fn blobs(&self) -> Vec<Digest> {
        self.0.clone()
    }
}

fn key_of(alert: &Alert) -> Key {
    Key::new(Keyspace::AlertBases).text(&alert.account.0).newest_first(alert.number)
}

/// Protects the base of an alert's details from garbage collection.
pub(super) fn protect(work: &mut Work<'_, '_>, alert: &Alert) -> Read<()> {
    if !work.knows(LEVEL) {
        return Ok(());
    }

    // After an image is deleted, the stored row is still right.
    let Alert { account, digest, tag, policy, .. } = alert;
    let Some(first) = evaluation::first(&work.txn, account, digest, tag, policy)? else {
        return Ok(());
    };

    let key = key_of(alert);
    let Bases(mut bases) = row::get(&work.txn, key.clone())?.unwrap_or(Bases(Vec::new()));
    if first.details == alert.details || bases.last() == Some(&first.details) {
        return Ok(());
    }

    // A closed alert also has the details of the time when it was closed.
    if alert.closed.is_none() {
        bases.clear();
    }
    bases.push(first.details);
    row::put(&mut work.txn, key, &Bases(bases))
}

/// Call this with the stored row of an alert that is deleted.
pub(super) fn release(work: &mut Work<'_, '_>, stored_alert: &[u8]) -> Read<()> {
    // A delete is part of the state digest even if the key is missing.
    if work.knows(LEVEL) {
        row::delete(&mut work.txn, key_of(&row::decode(stored_alert)?))?;
    }
    Ok(())
}
