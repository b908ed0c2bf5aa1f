//! The wire format of Raft messages.
//!
//! Like the disk format, it uses kedge's own records, so that different engine releases
//! interoperate during a rolling upgrade.

use kedge_peer::rpc::wire::Bytes;
use kedge_storage::codec::{self, Stored};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
    VoteRequest, VoteResponse,
};
use serde::{Deserialize, Serialize};

use super::record::{LogIdRecord, VoteRecord};
use super::{EntryOf, LogIdOf, TypeConfig, VoteOf, encoding};

type Append = AppendEntriesRequest<TypeConfig>;
type Appended = AppendResult<TypeConfig>;
type Vote = VoteRequest<TypeConfig>;
type Voted = VoteResponse<TypeConfig>;
type Transfer = TransferLeaderRequest<TypeConfig>;

/// Generous estimates of an append's header size and of each entry's length prefix.
const APPEND_HEAD_BYTES: usize = 128;
const LENGTH_BYTES_MAX: usize = 9;

/// The reason that a peer's message could not be decoded.
pub(crate) type Malformed = String;

#[derive(Serialize, Deserialize)]
struct VoteMessage {
    vote: VoteRecord,
    last: Option<LogIdRecord>,
    leadership_transfer: bool,
}

#[derive(Serialize, Deserialize)]
struct VotedMessage {
    vote: VoteRecord,
    granted: bool,
    last: Option<LogIdRecord>,
}

#[derive(Serialize, Deserialize)]
struct AppendMessage<'a> {
    vote: VoteRecord,
    previous: Option<LogIdRecord>,
    commit: Option<LogIdRecord>,
    /// Each entry in its log encoding.
    #[serde(borrow)]
    entries: Vec<&'a serde_bytes::Bytes>,
}

/// Name and version of an append.
const APPEND: (&str, u8) = ("append request", 1);

/// The part of the log that an append covers. A response does not repeat it.
#[derive(Clone, Copy)]
pub(crate) struct AppendRange {
    previous: Option<LogIdOf>,
    pub(crate) last: Option<LogIdOf>,
}

impl AppendRange {
    pub(crate) fn of(request: &Append) -> Self {
        let previous = request.prev_log_id;
        let last = request.entries.last().map(|entry| entry.log_id).or(previous);
        Self { previous, last }
    }
}

#[derive(Serialize, Deserialize)]
enum AppendedMessage {
    Success,
    Partial(Option<LogIdRecord>),
    Conflict,
    HigherVote(VoteRecord),
}

#[derive(Serialize, Deserialize)]
struct TransferMessage {
    from: VoteRecord,
    to: u64,
    last: Option<LogIdRecord>,
}

/// The response to a leadership transfer. The refusal reason is for display only.
#[derive(Serialize, Deserialize)]
struct TransferredMessage {
    refused: Option<String>,
}

macro_rules! messages {
    ($($type:ty, $name:literal;)+) => {
        $(impl Stored for $type {
            const VERSION: u8 = 1;
            const NAME: &'static str = $name;
        })+
    };
}

messages! {
    VoteMessage, "vote request";
    VotedMessage, "vote response";
    AppendedMessage, "append response";
    TransferMessage, "transfer request";
    TransferredMessage, "transfer response";
}

fn encode<T: Stored>(message: &T) -> Bytes {
    // Cannot fail: the message is a few integers.
    Bytes(codec::encode(message).expect("messages are bounded and encodable"))
}

fn decode<T: Stored>(bytes: &Bytes) -> Result<T, Malformed> {
    codec::decode(&bytes.0).map_err(|error| error.to_string())
}

pub(crate) fn encode_vote(request: &Vote) -> Bytes {
    encode(&VoteMessage {
        vote: request.vote.into(),
        last: request.last_log_id.map(Into::into),
        leadership_transfer: request.leadership_transfer_from.is_some(),
    })
}

/// The message does not say which leader began a transfer, so it counts as the one in `own_vote`.
/// A late request can therefore end a newer leader's lease. That is safe, because no read relies on
/// the lease.
pub(crate) fn decode_vote(bytes: &Bytes, own_vote: VoteOf) -> Result<Vote, Malformed> {
    let message: VoteMessage = decode(bytes)?;
    let mut request = Vote::new(message.vote.into(), message.last.map(Into::into));
    request.leadership_transfer_from = message.leadership_transfer.then_some(own_vote);
    Ok(request)
}

pub(crate) fn encode_voted(answer: &Voted) -> Bytes {
    encode(&VotedMessage {
        vote: answer.vote.into(),
        granted: answer.vote_granted,
        last: answer.last_log_id.map(Into::into),
    })
}

pub(crate) fn decode_voted(bytes: &Bytes) -> Result<Voted, Malformed> {
    let message: VotedMessage = decode(bytes)?;
    let vote: VoteOf = message.vote.into();
    Ok(Voted::new(vote, message.last.map(Into::into), message.granted))
}

pub(crate) fn encode_append(request: &Append) -> Bytes {
    let entries: Vec<_> = request.entries.iter().map(encoding::encode_entry).collect();
    let message = AppendMessage {
        vote: request.vote.into(),
        previous: request.prev_log_id.map(Into::into),
        commit: request.leader_commit.map(Into::into),
        entries: entries.iter().map(|entry| serde_bytes::Bytes::new(entry)).collect(),
    };
    // Preallocate, because appends often reach hundreds of kilobytes and a growing buffer would
    // copy them repeatedly.
    let bytes: usize = entries.iter().map(|entry| entry.len() + LENGTH_BYTES_MAX).sum();
    let encoded = codec::encode_borrowing(APPEND, &message, bytes + APPEND_HEAD_BYTES);
    Bytes(encoded.expect("an append is bounded by READ_BYTES_MAX"))
}

/// Decodes an append and rejects non-consecutive entries, which the engine does not check. The
/// entries share the message's bytes.
pub(crate) fn decode_append(bytes: Bytes) -> Result<Append, Malformed> {
    let bytes = bytes::Bytes::from(bytes.0);
    let message: AppendMessage<'_> =
        codec::decode_borrowing(APPEND, &bytes).map_err(|error| error.to_string())?;
    let first = message.previous.map_or(0, |previous| previous.index + 1);
    let mut entries: Vec<EntryOf> = Vec::with_capacity(message.entries.len());
    for (next, entry) in (first..).zip(&message.entries) {
        let entry = bytes.slice_ref(entry);
        let entry = encoding::decode_entry(&entry).map_err(|error| error.to_string())?;
        if entry.log_id.index != next {
            let found = entry.log_id.index;
            return Err(format!("found entry {found}, expected entry {next}"));
        }
        entries.push(entry);
    }
    Ok(Append {
        vote: message.vote.into(),
        prev_log_id: message.previous.map(Into::into),
        leader_commit: message.commit.map(Into::into),
        entries,
    })
}

/// Omits the hint of a conflict. The leader then finds the matching entry by binary search.
pub(crate) fn encode_appended(answer: &Appended, range: AppendRange) -> Bytes {
    encode(&match answer {
        Ok(last) if *last == range.last => AppendedMessage::Success,
        Ok(last) => AppendedMessage::Partial(last.map(Into::into)),
        Err(AppendError::Conflict { .. }) => AppendedMessage::Conflict,
        Err(AppendError::HigherVote(vote)) => AppendedMessage::HigherVote((*vote).into()),
    })
}

pub(crate) fn decode_appended(bytes: &Bytes, range: AppendRange) -> Result<Appended, Malformed> {
    Ok(match decode(bytes)? {
        AppendedMessage::Success => Ok(range.last),
        AppendedMessage::Partial(last) => Ok(last.map(Into::into)),
        AppendedMessage::Conflict => {
            let log_id =
                range.previous.ok_or("an append at the start of the log cannot conflict")?;
            Err(AppendError::Conflict { log_id, hint: None })
        }
        AppendedMessage::HigherVote(vote) => Err(AppendError::HigherVote(vote.into())),
    })
}

pub(crate) fn encode_transfer(request: &Transfer) -> Bytes {
    encode(&TransferMessage {
        from: (*request.from_leader()).into(),
        to: *request.to_node_id(),
        last: request.last_log_id().map(|id| (*id).into()),
    })
}

pub(crate) fn decode_transfer(bytes: &Bytes) -> Result<Transfer, Malformed> {
    let message: TransferMessage = decode(bytes)?;
    Ok(Transfer::new(message.from.into(), message.to, message.last.map(Into::into)))
}

pub(crate) fn encode_transferred(refused: Option<String>) -> Bytes {
    encode(&TransferredMessage { refused })
}

pub(crate) fn decode_transferred(bytes: &Bytes) -> Result<Option<String>, Malformed> {
    decode::<TransferredMessage>(bytes).map(|message| message.refused)
}

/// Encodes the vote that accompanies a snapshot.
pub(crate) fn encode_snapshot_vote(vote: VoteOf) -> Bytes {
    Bytes(encoding::encode_vote(vote))
}

pub(crate) fn decode_snapshot_vote(bytes: &Bytes) -> Result<VoteOf, Malformed> {
    encoding::decode_vote(&bytes.0).map_err(|error| error.to_string())
}

pub(crate) fn encode_installed(answer: &SnapshotResponse<TypeConfig>) -> Bytes {
    Bytes(encoding::encode_vote(answer.vote))
}

pub(crate) fn decode_installed(bytes: &Bytes) -> Result<SnapshotResponse<TypeConfig>, Malformed> {
    decode_snapshot_vote(bytes).map(SnapshotResponse::new)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::PayloadOf;

    fn id(index: u64) -> LogIdRecord {
        LogIdRecord { term: 2, node: 3, index }
    }

    fn entry(index: u64) -> EntryOf {
        let payload = PayloadOf::Normal(vec![9; 5].into());
        EntryOf { log_id: id(index).into(), payload }
    }

    fn vote() -> VoteOf {
        let leader_id = LogIdOf::from(id(0)).leader_id;
        VoteOf { leader_id, committed: true }
    }

    fn append(previous: Option<u64>, indexes: &[u64]) -> Append {
        Append {
            vote: vote(),
            prev_log_id: previous.map(|index| id(index).into()),
            leader_commit: Some(id(4).into()),
            entries: indexes.iter().map(|index| entry(*index)).collect(),
        }
    }

    #[test]
    fn appends_read_back() {
        let bytes = encode_append(&append(Some(4), &[5, 6]));
        let read = decode_append(bytes.clone()).unwrap();
        assert_eq!(read.entries, [entry(5), entry(6)]);
        assert_eq!(read.prev_log_id, Some(id(4).into()));
        assert_eq!(read.leader_commit, Some(id(4).into()));
        assert_eq!(read.vote, vote());
        for cut in 0..bytes.0.len() {
            assert!(decode_append(Bytes(bytes.0[..cut].to_vec())).is_err(), "cut at {cut}");
        }
    }

    #[test]
    fn entries_out_of_order_are_refused() {
        for (previous, indexes) in [(Some(4), &[6][..]), (None, &[1]), (Some(4), &[5, 7])] {
            let error = decode_append(encode_append(&append(previous, indexes))).unwrap_err();
            assert!(error.contains("expected entry"), "{error}");
        }
    }

    /// These bytes must never change, because nodes of the previous release exchange them during a
    /// rolling upgrade. Layout: format byte, version, fields. A vote is term, node, committed.
    #[track_caller]
    fn check<T: PartialEq + std::fmt::Debug>(
        message: &T,
        bytes: &Bytes,
        read: impl Fn(&Bytes) -> Result<T, Malformed>,
        golden: &str,
    ) {
        assert_eq!(hex::encode(&bytes.0), golden.replace(' ', ""));
        assert_eq!(&read(bytes).unwrap(), message);
        for cut in 0..bytes.0.len() {
            assert!(read(&Bytes(bytes.0[..cut].to_vec())).is_err(), "cut at {cut}");
        }
    }

    #[test]
    fn appends_version_1_are_pinned() {
        let entry = |index: &str| format!("0c 01 01 02 03 {index} 01 05 0909090909");
        let entries = format!("02 {} {}", entry("05"), entry("06"));
        let golden = format!("01 01 020301 01 020304 01 020304 {entries}");
        let request = append(Some(4), &[5, 6]);
        assert_eq!(hex::encode(&encode_append(&request).0), golden.replace(' ', ""));

        let range = AppendRange::of(&request);
        let decode = |bytes: &Bytes| decode_appended(bytes, range);
        for (answer, golden) in [
            (Ok(Some(id(6).into())), "01 01 00"),
            (Ok(Some(id(5).into())), "01 01 01 01 020305"),
            (Ok(None), "01 01 01 00"),
            (Err(AppendError::Conflict { log_id: id(4).into(), hint: None }), "01 01 02"),
            (Err(AppendError::HigherVote(vote())), "01 01 03 020301"),
        ] {
            check(&answer, &encode_appended(&answer, range), decode, golden);
        }
    }

    #[test]
    fn a_conflict_at_the_start_of_the_log_is_refused() {
        let range = AppendRange::of(&append(None, &[0]));
        let error = decode_appended(&encode(&AppendedMessage::Conflict), range).unwrap_err();
        assert!(error.contains("cannot conflict"), "{error}");
    }

    #[test]
    fn votes_and_transfers_version_1_are_pinned() {
        let last = Some(id(9).into());
        let mut request = Vote::new(vote(), last);
        let decode = |bytes: &Bytes| decode_vote(bytes, vote());
        check(&request, &encode_vote(&request), decode, "01 01 020301 01 020309 00");
        request.leadership_transfer_from = Some(vote());
        check(&request, &encode_vote(&request), decode, "01 01 020301 01 020309 01");
        let answer = Voted::new(vote(), last, true);
        check(&answer, &encode_voted(&answer), decode_voted, "01 01 020301 01 01 020309");
        let transfer = Transfer::new(vote(), 7, last);
        let golden = "01 01 020301 07 01 020309";
        check(&transfer, &encode_transfer(&transfer), decode_transfer, golden);
        for (refused, golden) in [(None, "01 01 00"), (Some("no".to_owned()), "01 01 01 02 6e6f")] {
            let bytes = encode_transferred(refused.clone());
            check(&refused, &bytes, decode_transferred, golden);
        }
        let installed = SnapshotResponse::new(vote());
        check(&installed, &encode_installed(&installed), decode_installed, "01 01 020301");
    }
}
