//! Parameters: small named values with conditional updates.

use crate::apply::{Result, Work, reject};
use crate::row::{self, StateError, at};
use kedge_artifact::time::Timestamp;
use kedge_model::cluster::Parameter;
use kedge_model::command::Response;
use kedge_model::limits::{
    PAGE_ROWS_MAX, PARAMETER_BYTES_MAX, PARAMETER_NAME_BYTES_MAX, PARAMETERS_MAX,
};
use kedge_model::message;
use kedge_model::rejection::RejectionCode;
use kedge_storage::kv::View;
use serde::{Deserialize, Serialize};

type Read<T> = std::result::Result<T, StateError>;

/// Name of the parameter counter, which lets the limit be checked without a scan.
const COUNTER: &str = "parameters";

/// The stored form of a [`Parameter`]. It borrows the value, so writing it or reading the version
/// needs no copy.
#[derive(Serialize, Deserialize)]
struct BorrowedParameter<'a> {
    name: &'a str,
    #[serde(with = "serde_bytes")]
    value: &'a [u8],
    version: u64,
    last_updated: Timestamp,
}

/// Slight overestimate of a stored parameter's size, excluding its name and value.
const HEAD_BYTES: usize = 32;

/// Returns the version of the parameter with this key, if it exists.
fn version(work: &Work<'_, '_>, key: &[u8]) -> Result<Option<u64>> {
    let Some(bytes) = work.txn.get(key).map_err(StateError::from)? else { return Ok(None) };
    Ok(Some(row::decode_borrowing::<Parameter, BorrowedParameter<'_>>(&bytes)?.version))
}

/// Rejects the write if the parameter is not at the expected version; 0 means absent.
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

pub(crate) fn put(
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
    let stored = BorrowedParameter { name, value, version, last_updated };
    let bytes = HEAD_BYTES + name.len() + value.len();
    let stored = row::encode_borrowing::<Parameter, _>(&stored, bytes)?;
    work.txn.put(key, stored).map_err(StateError::from)?;
    // Responses are stored for a day, so omit the value to avoid a second copy.
    let (name, value) = (name.to_owned(), Vec::new());
    Ok(Response::Parameter(Box::new(Parameter { name, value, version, last_updated })))
}

pub(crate) fn delete(work: &mut Work<'_, '_>, name: &str, expect: Option<u64>) -> Result<Response> {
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

pub fn parameter(view: &dyn View, name: &str) -> Read<Option<Parameter>> {
    row::get(view, at::parameter(name))
}

/// Returns up to `limit` parameters after `after`, sorted by name. `limit` is capped at
/// `PAGE_ROWS_MAX`.
pub fn parameters(view: &dyn View, after: Option<&str>, limit: usize) -> Read<Vec<Parameter>> {
    let after = after.map(|name| at::parameter(name).build());
    let limit = limit.min(PAGE_ROWS_MAX);
    let page = row::page(view, at::parameters(), after.as_deref(), limit)?;
    Ok(page.into_iter().map(|(_, parameter)| parameter).collect())
}
