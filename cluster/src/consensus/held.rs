//! Briefly delays commit notifications so that they can be sent with the next entries.
//!
//! The engine notifies every follower of every commit. If no entries follow immediately, it sends
//! an empty append. An empty append costs both nodes nearly as much as an append with entries, and
//! it competes with the response to the client.
//!
//! A client that writes again does so within a millisecond or two, so the notification is delayed
//! that long. It is not delayed if the follower is known to be waiting for it ([`AwaitedCommits`]).

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::stream::{Fuse, Stream, StreamExt};
use futures::task::AtomicWaker;
use kedge_model::tokens::NodeId;
use openraft::raft::AppendEntriesRequest;
use parking_lot::Mutex;
use tokio::time::{Instant, Sleep};

use super::TypeConfig;
use crate::limits::COMMIT_HELD_MS;

type Append = AppendEntriesRequest<TypeConfig>;

/// The commit that each follower is waiting for.
#[derive(Debug, Default)]
pub(super) struct AwaitedCommits(Mutex<BTreeMap<NodeId, Arc<Wait>>>);

#[derive(Debug, Default)]
pub(super) struct Wait {
    /// The highest index that the follower is waiting for.
    index: AtomicU64,
    waker: AtomicWaker,
}

impl AwaitedCommits {
    pub(super) fn of(&self, node: NodeId) -> Arc<Wait> {
        let mut all = self.0.lock();
        Arc::clone(all.entry(node).or_default())
    }

    /// Records that the follower was just given this commit index and is waiting to apply it.
    pub(super) fn await_commit(&self, node: NodeId, index: u64) {
        let wait = self.of(node);
        wait.index.fetch_max(index, Ordering::Release);
        wait.waker.wake();
    }
}

/// The stream of appends to one follower, with commit-only appends delayed.
pub(super) struct DelayedCommits<S> {
    appends: Fuse<S>,
    held: Option<Append>,
    until: Pin<Box<Sleep>>,
    awaited: Arc<Wait>,
    /// The latest commit index sent on this stream.
    sent_index: u64,
}

impl<S: Stream<Item = Append>> DelayedCommits<S> {
    pub(super) fn new(appends: S, awaited: Arc<Wait>) -> Self {
        let until = Box::pin(tokio::time::sleep(Duration::ZERO));
        Self { appends: appends.fuse(), held: None, until, awaited, sent_index: 0 }
    }

    fn hold(&mut self, append: Append) {
        if self.held.is_none() {
            self.until.as_mut().reset(Instant::now() + Duration::from_millis(COMMIT_HELD_MS));
        }
        self.held = Some(append);
    }

    fn release(&mut self, append: Append) -> Append {
        self.held = None;
        self.sent_index = append.leader_commit.map_or(0, |commit| commit.index);
        append
    }
}

impl<S: Stream<Item = Append> + Unpin> Stream for DelayedCommits<S> {
    type Item = Append;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Append>> {
        while let Poll::Ready(next) = self.appends.poll_next_unpin(cx) {
            match next {
                Some(append) if append.entries.is_empty() => self.hold(append),
                // This append also carries the latest commit index.
                Some(append) => return Poll::Ready(Some(self.release(append))),
                None => return Poll::Ready(self.held.take()),
            }
        }
        let Some(held) = self.held.take() else { return Poll::Pending };
        self.awaited.waker.register(cx.waker());
        if self.awaited.index.load(Ordering::Acquire) <= self.sent_index
            && self.until.as_mut().poll(cx).is_pending()
        {
            self.held = Some(held);
            return Poll::Pending;
        }
        Poll::Ready(Some(self.release(held)))
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use futures::channel::mpsc::{UnboundedSender, unbounded};

    use super::*;
    use crate::consensus::record::LogIdRecord;
    use crate::consensus::{EntryOf, LogIdOf, PayloadOf, VoteOf};

    fn id(index: u64) -> LogIdOf {
        LogIdRecord { term: 1, node: 1, index }.into()
    }

    /// Builds an append that ends at `last`, with or without that entry, with commit index
    /// `commit`.
    fn append(last: u64, has_entry: bool, commit: u64) -> Append {
        let entry = || EntryOf { log_id: id(last), payload: PayloadOf::Blank };
        Append {
            vote: VoteOf { leader_id: id(0).leader_id, committed: true },
            prev_log_id: Some(id(last - u64::from(has_entry))),
            leader_commit: Some(id(commit)),
            entries: has_entry.then(entry).into_iter().collect(),
        }
    }

    fn held() -> (UnboundedSender<Append>, AwaitedCommits, impl Stream<Item = Append> + Unpin) {
        let (appends, stream) = unbounded();
        let awaited = AwaitedCommits::default();
        let held = DelayedCommits::new(stream, awaited.of(NodeId(2)));
        (appends, awaited, held)
    }

    fn commit_of(append: Option<Option<Append>>) -> Option<u64> {
        append.flatten().and_then(|append| append.leader_commit).map(|commit| commit.index)
    }

    #[tokio::test(start_paused = true)]
    async fn a_commit_goes_with_the_next_entries() {
        let (appends, _awaited, mut held) = held();
        appends.unbounded_send(append(7, true, 6)).unwrap();
        assert_eq!(commit_of(held.next().now_or_never()), Some(6));
        appends.unbounded_send(append(7, false, 7)).unwrap();
        assert!(held.next().now_or_never().is_none());
        appends.unbounded_send(append(8, true, 7)).unwrap();
        assert_eq!(commit_of(held.next().now_or_never()), Some(7));
        tokio::time::advance(Duration::from_secs(1)).await;
        assert!(held.next().now_or_never().is_none(), "nothing is told twice");
    }

    #[tokio::test(start_paused = true)]
    async fn a_commit_without_entries_goes_after_a_moment() {
        let (appends, _awaited, mut held) = held();
        appends.unbounded_send(append(7, false, 6)).unwrap();
        assert!(held.next().now_or_never().is_none());
        appends.unbounded_send(append(7, false, 7)).unwrap();
        let began = Instant::now();
        assert_eq!(commit_of(Some(held.next().await)), Some(7));
        assert_eq!(began.elapsed(), Duration::from_millis(COMMIT_HELD_MS));
    }

    #[tokio::test(start_paused = true)]
    async fn a_waiting_follower_is_notified_immediately() {
        let (appends, awaited, mut held) = held();
        appends.unbounded_send(append(7, false, 7)).unwrap();
        let mut next = held.next();
        assert!((&mut next).now_or_never().is_none());
        awaited.await_commit(NodeId(2), 7);
        assert_eq!(commit_of(next.now_or_never()), Some(7));
        // The wait may be registered before the commit notification arrives.
        awaited.await_commit(NodeId(2), 8);
        appends.unbounded_send(append(8, false, 8)).unwrap();
        assert_eq!(commit_of(held.next().now_or_never()), Some(8));
        appends.unbounded_send(append(8, false, 9)).unwrap();
        assert!(held.next().now_or_never().is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn a_delayed_commit_is_sent_before_the_stream_ends() {
        let (appends, _awaited, mut held) = held();
        appends.unbounded_send(append(7, false, 7)).unwrap();
        drop(appends);
        assert_eq!(commit_of(held.next().now_or_never()), Some(7));
        assert!(matches!(held.next().now_or_never(), Some(None)));
    }
}
