//! Answers that are remembered, so that a request that is made again changes nothing.
//!
//! A request with a client's key may come again for a day. Every other one is repeated only by the
//! node that took it, while it looks for a leader: those are nearly all, so their answers lie in the
//! order of time, and those of a few milliseconds in one row.

use super::{Refusal, too_large};
use crate::row::{self, Answer, Answered, StateError};
use kedge_artifact::time::Timestamp;
use kedge_model::cluster::{ClusterVersion, LEVEL_FIRST};
use kedge_model::command::{self, Outcome};
use kedge_model::limits::{ANSWER_KEPT_MS, PAGE_ROWS_MAX};
use kedge_model::tokens::RequestId;
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::{Txn, View, prefix_end};
use kedge_storage::limits::VALUE_BYTES_MAX;
use serde::Serialize;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

/// Bytes of a shared row; what does not fit into it has a row of its own.
const SHARED_BYTES_MAX: usize = 8 * 1024;

/// Shared rows looked at in one go while old ones are sought.
const PRUNE_ROWS: usize = 100;

/// Rows looked at for answers from before; if there are more, every request is looked for until the last
/// of those answers is forgotten.
const EARLIER_ROWS_MAX: usize = 256;

/// What a shared row has of an answer with a row of its own: only when it was given, in so many bytes. No
/// stored [`Answer`] is so short.
const ELSEWHERE_BYTES: usize = 8;

/// Bytes before each answer in a shared row: the id of its request, and its length.
const HEAD_BYTES: usize = 16 + 4;

/// The row of one answer.
fn key_of(request: &RequestId) -> Key {
    let keyspace = if request.is_fleeting() { Keyspace::Answers } else { Keyspace::Requests };
    Key::new(keyspace).fixed(&request.0)
}

/// What the requests of one shared row have in common.
type Moment = [u8; 9];

/// The row that the fleeting requests of a moment share.
fn shared_key(moment: &Moment) -> Vec<u8> {
    Key::new(Keyspace::Answers).fixed(moment).build()
}

/// The answers in a shared row: id and stored [`Answer`]. Ends where the row is damaged.
fn answers(mut row: &[u8]) -> impl Iterator<Item = (&[u8; 16], &[u8])> {
    std::iter::from_fn(move || {
        let (id, rest) = row.split_first_chunk::<16>()?;
        let (length, rest) = rest.split_first_chunk::<4>()?;
        let (answer, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        row = rest;
        Some((id, answer))
    })
}

/// Answers that were given before the cluster had a version and have rows of their own: no shared row
/// tells of them.
#[derive(Debug, Default)]
enum Earlier {
    #[default]
    Unknown,
    /// These are all.
    Few(BTreeSet<[u8; 16]>),
    Many,
}

impl Earlier {
    /// Looks for them. Mostly they are the first steps of the cluster's founding.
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

/// Shared rows that entries have looked at since they were last written.
#[derive(Debug, Default)]
pub(super) struct Gathered {
    rows: BTreeMap<Moment, Shared>,
    earlier: Earlier,
}

#[derive(Debug, Default)]
struct Shared {
    row: Vec<u8>,
    is_changed: bool,
}

/// An [`Answer`] as it is stored, whose outcome somebody else has.
#[derive(Serialize)]
struct Stored<'a> {
    at: Timestamp,
    outcome: &'a Outcome,
}

/// Most answers take less.
const ANSWER_BYTES: usize = 96;

impl Gathered {
    /// The row that a request shares, as it will be written.
    fn shared(&mut self, view: &dyn View, request: &RequestId) -> Result<&mut Shared, StateError> {
        match self.rows.entry(request.moment()) {
            Entry::Occupied(known) => Ok(known.into_mut()),
            Entry::Vacant(place) => {
                let row = view.get(&shared_key(place.key()))?.map(Vec::from).unwrap_or_default();
                Ok(place.insert(Shared { row, is_changed: false }))
            }
        }
    }

    /// Whether a request that no shared row tells of may have been answered before there was a version.
    fn may_be_earlier(&mut self, view: &dyn View, request: &RequestId) -> Result<bool, StateError> {
        if matches!(self.earlier, Earlier::Unknown) {
            self.earlier = Earlier::look(view)?;
        }
        Ok(match &self.earlier {
            Earlier::Few(ids) => ids.contains(&request.0),
            Earlier::Unknown | Earlier::Many => true,
        })
    }

    /// What was answered to a request, if it was made before.
    pub(super) fn find(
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
            _ => Known::Nothing,
        };
        match known {
            Known::Answer(outcome) => return Ok(Some(outcome)),
            // Nothing is left from before, when a row of its own was not told of.
            Known::Nothing
                if level >= LEVEL_FIRST
                    && (entry.at > since.plus_ms(ANSWER_KEPT_MS)
                        || !self.may_be_earlier(view, request)?) =>
            {
                return Ok(None);
            }
            Known::Elsewhere | Known::Nothing => {}
        }
        Ok(row::get::<Answer>(view, key_of(request))?.map(|known| known.outcome))
    }

    /// Remembers an answer. One that does not fit is not remembered; repeating such a request is then
    /// refused by the command's own checks. Returns what was added to a shared row that is yet to be
    /// written.
    pub(super) fn keep(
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
            let answer = Stored { at, outcome };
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

    /// Writes the rows that have changed.
    pub(super) fn settle(&mut self, txn: &mut Txn<'_>) -> Result<(), StateError> {
        for (moment, shared) in std::mem::take(&mut self.rows) {
            if shared.is_changed {
                txn.put(shared_key(&moment), shared.row)?;
            }
        }
        Ok(())
    }
}

/// What a shared row says of a request.
enum Known {
    Answer(Outcome),
    /// The answer has a row of its own.
    Elsewhere,
    Nothing,
}

fn known(row: &[u8], request: &RequestId) -> Result<Known, StateError> {
    match answers(row).find(|(id, _)| **id == request.0) {
        Some((_, answer)) if answer.len() > ELSEWHERE_BYTES => {
            Ok(Known::Answer(row::decode::<Answer>(answer)?.outcome))
        }
        Some(_) => Ok(Known::Elsewhere),
        None => Ok(Known::Nothing),
    }
}

/// An answer as it lies in a shared row.
fn with_head(request: &RequestId, answer: &[u8]) -> Vec<u8> {
    let length = u32::try_from(answer.len()).expect("within VALUE_BYTES_MAX");
    let mut bytes = Vec::with_capacity(HEAD_BYTES + answer.len());
    bytes.extend_from_slice(&request.0);
    bytes.extend_from_slice(&length.to_le_bytes());
    bytes.extend_from_slice(answer);
    bytes
}

/// Forgets answers that nobody can ask for any more; a bounded number of rows, from both ends: what
/// a node with a wrong clock asked for is not where its time belongs.
pub(super) fn prune(txn: &mut Txn<'_>, level: u32, now: Timestamp) -> Result<u64, Refusal> {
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

/// Looks at the first or the last rows that are there.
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
        // The answers of a shared row were given within moments, the last one last.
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

/// When an answer was given.
fn given_at(answer: &[u8]) -> Result<Timestamp, StateError> {
    match <[u8; ELSEWHERE_BYTES]>::try_from(answer) {
        Ok(at) => Ok(Timestamp(i64::from_le_bytes(at))),
        Err(_) => Ok(row::decode::<Answer>(answer)?.at),
    }
}
