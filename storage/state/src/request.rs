//! Stored responses, which make a repeated request a no-op.
//!
//! A request with a client's idempotency key may be repeated for a day. Any other request (a
//! *fleeting* request) is retried only by the node that received it, while that node looks for a
//! leader. Nearly all requests are fleeting, so their responses are stored in time order. Responses
//! from the same few milliseconds (one *moment*) are stored together in a *shared row*.

use crate::apply::{Refusal, too_large};
use crate::row::{self, Answer, Answered, StateError};
use kedge_artifact::time::Timestamp;
use kedge_model::cluster::{ClusterVersion, LEVEL_FIRST};
use kedge_model::command::{self, Outcome};
use kedge_model::limits::{ANSWER_KEPT_MS, PAGE_ROWS_MAX};
use kedge_model::tokens::RequestId;
use kedge_storage::keyspaces::{Key, KeyReader, Keyspace};
use kedge_storage::kv::{Txn, View, prefix_end};
use kedge_storage::limits::VALUE_BYTES_MAX;
use serde::Serialize;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum size of a shared row. A response that does not fit gets its own row.
const SHARED_BYTES_MAX: usize = 8 * 1024;

/// Shared rows read per page during pruning.
const PRUNE_ROWS: usize = 100;

/// Maximum number of rows scanned for responses that were stored before the cluster had a version.
/// If there are more rows, every request is looked up individually until the last of those
/// responses has expired.
const EARLIER_ROWS_MAX: usize = 256;

/// Size of a placeholder in a shared row. A placeholder stands for a response that has its own row,
/// and contains only the timestamp. No stored [`Answer`] is this short.
const ELSEWHERE_BYTES: usize = 8;

/// Size of the header before each response in a shared row: the request ID and the response length.
const HEAD_BYTES: usize = 16 + 4;

/// Key of a response that has its own row.
fn key_of(request: &RequestId) -> Key {
    let keyspace = if request.is_fleeting() { Keyspace::Answers } else { Keyspace::Requests };
    Key::new(keyspace).fixed(&request.0)
}

/// The ID prefix that all requests in one shared row have in common.
type Moment = [u8; 9];

/// Key of the row that the fleeting requests of one moment share.
fn shared_key(moment: &Moment) -> Vec<u8> {
    Key::new(Keyspace::Answers).fixed(moment).build()
}

/// Iterates over a shared row's request IDs and stored [`Answer`]s. Stops at the first corrupt
/// item.
fn answers(mut row: &[u8]) -> impl Iterator<Item = (&[u8; 16], &[u8])> {
    std::iter::from_fn(move || {
        let (id, rest) = row.split_first_chunk::<16>()?;
        let (length, rest) = rest.split_first_chunk::<4>()?;
        let (answer, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        row = rest;
        Some((id, answer))
    })
}

/// Responses from before the cluster had a version. They have their own rows, and no shared row
/// refers to them.
#[derive(Debug, Default)]
enum LegacyAnswers {
    #[default]
    Unknown,
    /// The complete set of request IDs.
    Few(BTreeSet<[u8; 16]>),
    Many,
}

impl LegacyAnswers {
    /// Scans for responses from before the cluster had a version. Most come from the first steps of
    /// cluster initialization.
    fn look(view: &dyn View) -> Result<Self, StateError> {
        let prefix = Key::new(Keyspace::Answers).build();
        let end = prefix_end(&prefix);
        let rows = view.range(&prefix, end.as_deref(), false, EARLIER_ROWS_MAX)?;
        if rows.len() == EARLIER_ROWS_MAX {
            return Ok(Self::Many);
        }
        let ids =
            rows.iter().filter_map(|(key, _)| <[u8; 16]>::try_from(&key[prefix.len()..]).ok());
        Ok(Self::Few(ids.collect()))
    }
}

/// Cache of the shared rows that entries have read since those rows were last written.
#[derive(Debug, Default)]
pub(crate) struct AnswerCache {
    rows: BTreeMap<Moment, SharedRow>,
    earlier: LegacyAnswers,
}

#[derive(Debug, Default)]
struct SharedRow {
    row: Vec<u8>,
    is_changed: bool,
}

/// The stored form of an [`Answer`], with a borrowed outcome.
#[derive(Serialize)]
struct BorrowedAnswer<'a> {
    at: Timestamp,
    outcome: &'a Outcome,
}

/// Initial buffer size; most responses are smaller.
const ANSWER_BYTES: usize = 96;

impl AnswerCache {
    /// Returns the request's shared row, including pending changes.
    fn shared(
        &mut self,
        view: &dyn View,
        request: &RequestId,
    ) -> Result<&mut SharedRow, StateError> {
        match self.rows.entry(request.moment()) {
            Entry::Occupied(known) => Ok(known.into_mut()),
            Entry::Vacant(place) => {
                let row = view.get(&shared_key(place.key()))?.map(Vec::from).unwrap_or_default();
                Ok(place.insert(SharedRow { row, is_changed: false }))
            }
        }
    }

    /// Returns true if a request that is in no shared row may have been handled before the cluster
    /// had a version.
    fn may_be_earlier(&mut self, view: &dyn View, request: &RequestId) -> Result<bool, StateError> {
        if matches!(self.earlier, LegacyAnswers::Unknown) {
            self.earlier = LegacyAnswers::look(view)?;
        }
        Ok(match &self.earlier {
            LegacyAnswers::Few(ids) => ids.contains(&request.0),
            LegacyAnswers::Unknown | LegacyAnswers::Many => true,
        })
    }

    /// Returns the stored response if the request was made before.
    pub(crate) fn find(
        &mut self,
        view: &dyn View,
        ClusterVersion { level, since }: ClusterVersion,
        entry: &command::Entry,
    ) -> Result<Option<Outcome>, StateError> {
        let request = &entry.request;
        if !request.is_fleeting() {
            return Ok(row::get::<Answered>(view, key_of(request))?.map(|known| known.outcome));
        }
        let known = match level {
            LEVEL_FIRST.. => known(&self.shared(view, request)?.row, request)?,
            _ => Lookup::Nothing,
        };
        match known {
            Lookup::Answer(outcome) => return Ok(Some(outcome)),
            // Only a response from before the cluster had a version can have its own row without a
            // placeholder in a shared row. Such responses have expired, or this request has none.
            Lookup::Nothing
                if level >= LEVEL_FIRST
                    && (entry.at > since.plus_ms(ANSWER_KEPT_MS)
                        || !self.may_be_earlier(view, request)?) =>
            {
                return Ok(None);
            }
            Lookup::Elsewhere | Lookup::Nothing => {}
        }
        Ok(row::get::<Answer>(view, key_of(request))?.map(|known| known.outcome))
    }

    /// Stores a response. An oversized response is not stored; the command's own checks then reject
    /// a repeated request. Returns the bytes that were appended to a shared row. That row is
    /// written later, by `settle`.
    pub(crate) fn keep(
        &mut self,
        txn: &mut Txn<'_>,
        level: u32,
        entry: &command::Entry,
        outcome: &Outcome,
    ) -> Result<Vec<u8>, StateError> {
        let (request, at) = (&entry.request, entry.at);
        let rejected = outcome.as_ref().err().map(|rejection| Err(rejection.stored(level)));
        let outcome = rejected.as_ref().unwrap_or(outcome);
        let written = if request.is_fleeting() {
            let answer = BorrowedAnswer { at, outcome };
            let answer = row::encode_borrowing::<Answer, _>(&answer, ANSWER_BYTES)?;
            match level {
                LEVEL_FIRST.. => self.add(txn, request, at, answer),
                _ => txn
                    .put(key_of(request).build(), answer)
                    .map(|()| Vec::new())
                    .map_err(Into::into),
            }
        } else {
            let by_time = Key::new(Keyspace::RequestsByTime).signed(at.0);
            row::mark(txn, by_time.fixed(&request.0))?;
            let answered = Answered { outcome: outcome.clone() };
            row::put(txn, key_of(request), &answered).map(|()| Vec::new())
        };
        match written {
            Err(error) if too_large(&error).is_some() => Ok(Vec::new()),
            written => written,
        }
    }

    fn add(
        &mut self,
        txn: &mut Txn<'_>,
        request: &RequestId,
        at: Timestamp,
        mut answer: Vec<u8>,
    ) -> Result<Vec<u8>, StateError> {
        let shared = self.shared(txn, request)?;
        if shared.row.len() + HEAD_BYTES + answer.len() > SHARED_BYTES_MAX {
            if shared.row.len() + HEAD_BYTES + ELSEWHERE_BYTES > VALUE_BYTES_MAX {
                return Ok(Vec::new());
            }
            txn.put(key_of(request).build(), answer)?;
            answer = at.0.to_le_bytes().to_vec();
        }
        let added = with_head(request, &answer);
        shared.row.extend_from_slice(&added);
        shared.is_changed = true;
        Ok(added)
    }

    /// Writes the changed rows.
    pub(crate) fn settle(&mut self, txn: &mut Txn<'_>) -> Result<(), StateError> {
        for (moment, shared) in std::mem::take(&mut self.rows) {
            if shared.is_changed {
                txn.put(shared_key(&moment), shared.row)?;
            }
        }
        Ok(())
    }
}

/// The result of looking up a request in a shared row.
enum Lookup {
    Answer(Outcome),
    /// The response has its own row.
    Elsewhere,
    Nothing,
}

fn known(row: &[u8], request: &RequestId) -> Result<Lookup, StateError> {
    match answers(row).find(|(id, _)| **id == request.0) {
        Some((_, answer)) if answer.len() > ELSEWHERE_BYTES => {
            Ok(Lookup::Answer(row::decode::<Answer>(answer)?.outcome))
        }
        Some(_) => Ok(Lookup::Elsewhere),
        None => Ok(Lookup::Nothing),
    }
}

/// Encodes a response with its header, as stored in a shared row.
fn with_head(request: &RequestId, answer: &[u8]) -> Vec<u8> {
    let length = u32::try_from(answer.len()).expect("within VALUE_BYTES_MAX");
    let mut bytes = Vec::with_capacity(HEAD_BYTES + answer.len());
    bytes.extend_from_slice(&request.0);
    bytes.extend_from_slice(&length.to_le_bytes());
    bytes.extend_from_slice(answer);
    bytes
}

/// Deletes a bounded number of responses that can no longer be requested. Scans from both ends,
/// because requests from a node with a wrong clock are out of time order.
pub(crate) fn prune(txn: &mut Txn<'_>, level: u32, now: Timestamp) -> Result<u64, Refusal> {
    let horizon = Timestamp(now.0.saturating_sub(ANSWER_KEPT_MS));
    let rows = if level >= LEVEL_FIRST { PRUNE_ROWS } else { PAGE_ROWS_MAX };
    let mut total = 0;
    for is_reverse in [false, true] {
        for _ in 0..PAGE_ROWS_MAX / rows {
            let count = prune_page(txn, horizon, is_reverse, rows)?;
            if count == 0 {
                break;
            }
            total += count;
        }
    }
    Ok(total)
}

/// Prunes the first or last `rows` rows.
fn prune_page(
    txn: &mut Txn<'_>,
    horizon: Timestamp,
    is_reverse: bool,
    rows: usize,
) -> Result<u64, StateError> {
    let prefix = Key::new(Keyspace::Answers).build();
    let own_bytes = key_of(&RequestId::fleeting(0, [0; 7])).build().len();
    let mut count = 0;
    for (key, value) in txn.range(&prefix, prefix_end(&prefix).as_deref(), is_reverse, rows)? {
        // The responses in a shared row have almost the same time, and the last response is the
        // newest.
        let last = match key.len() == own_bytes {
            true => Some(&value[..]),
            false => answers(&value).last().map(|(_, answer)| answer),
        };
        let at = last.map(given_at).transpose()?;
        if at.is_none_or(|at| at <= horizon) {
            txn.delete(key)?;
            count += 1;
        }
    }
    Ok(count)
}

/// Returns the timestamp of a stored response.
fn given_at(answer: &[u8]) -> Result<Timestamp, StateError> {
    match <[u8; ELSEWHERE_BYTES]>::try_from(answer) {
        Ok(at) => Ok(Timestamp(i64::from_le_bytes(at))),
        Err(_) => Ok(row::decode::<Answer>(answer)?.at),
    }
}

/// Maximum number of IDs to read. One client request produces far fewer commands.
const REQUESTS_LOOKED_AT: usize = 1_000;

/// Returns up to 1,000 stored request IDs that start with `first`.
pub fn beginning(view: &dyn View, first: &[u8; 8]) -> Result<Vec<RequestId>, StateError> {
    let prefix = Key::new(Keyspace::Requests).fixed(first).build();
    let rows = view.range(&prefix, prefix_end(&prefix).as_deref(), false, REQUESTS_LOOKED_AT)?;
    let id = |key: &[u8]| KeyReader::new(Keyspace::Requests, key)?.fixed::<16>().map(RequestId);
    Ok(rows.iter().filter_map(|(key, _)| id(key)).collect())
}
