//! Parameters: small named values, changed conditionally.

use super::{Result, Work, reject};
use crate::row::{self, StateError, at};
use kedge_artifact::time::Timestamp;
use kedge_model::cluster::Parameter;
use kedge_model::command::Response;
use kedge_model::limits::{PARAMETER_BYTES_MAX, PARAMETER_NAME_BYTES_MAX, PARAMETERS_MAX};
use kedge_model::message;
use kedge_model::rejection::RejectionCode;
use kedge_storage::kv::View;
use serde::{Deserialize, Serialize};

/// Name of the counter of parameters: a limit must not have to count them.
const COUNTER: &str = "parameters";

/// A [`Parameter`] as it is stored: its value need not be copied to be written, or to see the version.
#[derive(Serialize, Deserialize)]
struct Stored<'a> {
    name: &'a str,
    #[serde(with = "serde_bytes")]
    value: &'a [u8],
    version: u64,
    last_updated: Timestamp,
}

/// Bytes of a stored parameter beside its name and value: a little more than enough.
const HEAD_BYTES: usize = 32;

/// The version of the parameter with this key, if there is one.
fn version(work: &Work<'_, '_>, key: &[u8]) -> Result<Option<u64>> {
    let Some(bytes) = work.txn.get(key).map_err(StateError::from)? else { return Ok(None) };
    Ok(Some(row::decode_borrowing::<Parameter, Stored<'_>>(&bytes)?.version))
}

/// Refuses when the parameter is not at the version that the writer saw; 0 means absent.
fn check_version(known: Option<u64>, expect: Option<u64>, name: &str) -> Result<()> {
    let now = known.unwrap_or(0);
    match expect {
        Some(expected) if expected != now => reject(
            RejectionCode::VersionConflict,
            message::parameter_version_conflict(&name, &now, &expected),
        ),
        Some(_) | None => Ok(()),
    }
}

pub(super) fn put(
    work: &mut Work<'_, '_>,
    name: &str,
    value: &[u8],
    expect: Option<u64>,
) -> Result<Response> {
    if !(1..=PARAMETER_NAME_BYTES_MAX).contains(&name.len()) {
        return reject(
            RejectionCode::Limit,
            message::parameter_name_length(&PARAMETER_NAME_BYTES_MAX),
        );
    }
    if value.len() > PARAMETER_BYTES_MAX {
        return reject(
            RejectionCode::Limit,
            message::parameter_too_large(&name, &PARAMETER_BYTES_MAX),
        );
    }
    let key = at::parameter(name).build();
    let known = version(work, &key)?;
    check_version(known, expect, name)?;
    if known.is_none() {
        let count = row::counter(&work.txn, at::system_counter(COUNTER))?;
        if count >= PARAMETERS_MAX {
            return reject(RejectionCode::Limit, message::too_many_parameters(&PARAMETERS_MAX));
        }
        row::set_counter(&mut work.txn, at::system_counter(COUNTER), count + 1)?;
    }
    let (version, last_updated) = (work.index, work.at());
    let stored = Stored { name, value, version, last_updated };
    let bytes = HEAD_BYTES + name.len() + value.len();
    let stored = row::encode_borrowing::<Parameter, _>(&stored, bytes)?;
    work.txn.put(key, stored).map_err(StateError::from)?;
    // Answers are kept for a day: the value would be stored twice.
    let (name, value) = (name.to_owned(), Vec::new());
    Ok(Response::Parameter(Box::new(Parameter { name, value, version, last_updated })))
}

pub(super) fn delete(work: &mut Work<'_, '_>, name: &str, expect: Option<u64>) -> Result<Response> {
    let known = version(work, &at::parameter(name).build())?;
    if known.is_none() {
        return reject(RejectionCode::ParameterNotFound, message::parameter_not_found(&name));
    }
    check_version(known, expect, name)?;
    row::delete(&mut work.txn, at::parameter(name))?;
    let count = row::counter(&work.txn, at::system_counter(COUNTER))?;
    row::set_counter(&mut work.txn, at::system_counter(COUNTER), count.saturating_sub(1))?;
    Ok(Response::Done)
}
