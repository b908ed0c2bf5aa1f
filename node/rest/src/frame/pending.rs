//! Bounds the request bodies that are still arriving, without letting them lock others out.

use parking_lot::Mutex;
use std::collections::VecDeque;
use tokio::sync::oneshot;

/// Unfinished reads. When the limit is reached, the oldest read is canceled instead of the newest
/// being refused: a normal client sends a small body within milliseconds, so the oldest has stalled.
#[derive(Debug)]
pub struct PendingReads {
    count_max: usize,
    /// Oldest first. Dropping a sender cancels its read.
    reads: Mutex<VecDeque<oneshot::Sender<()>>>,
}

impl PendingReads {
    /// Allows `count_max` unfinished reads.
    #[must_use]
    pub fn new(count_max: usize) -> Self {
        Self { count_max, reads: Mutex::default() }
    }

    /// Runs `read`. Returns `None` if it was canceled to make room for a newer one.
    pub async fn run<F: Future>(&self, read: F) -> Option<F::Output> {
        tokio::select! {
            biased;
            output = read => Some(output),
            // Not polled, and so not counted, if the body has already arrived.
            _ = async { self.register().await } => None,
        }
    }

    fn register(&self) -> oneshot::Receiver<()> {
        let (sender, receiver) = oneshot::channel();
        let mut reads = self.reads.lock();
        reads.retain(|read| !read.is_closed());
        reads.push_back(sender);
        if reads.len() > self.count_max {
            reads.pop_front();
        }
        receiver
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;
    use std::future::{pending, ready};

    #[test]
    fn only_the_oldest_unfinished_read_is_canceled() {
        let reads = PendingReads::new(2);
        let [mut first, mut second, mut third] =
            [(); 3].map(|()| Box::pin(reads.run(pending::<u8>())));
        assert_eq!((&mut first).now_or_never(), None);
        assert_eq!((&mut second).now_or_never(), None);
        assert_eq!(reads.run(ready(7)).now_or_never(), Some(Some(7)));
        assert_eq!((&mut first).now_or_never(), None, "a complete body needs no room");
        assert_eq!((&mut third).now_or_never(), None);
        assert_eq!(first.now_or_never(), Some(None));
        assert_eq!(second.now_or_never(), None);
    }
}
