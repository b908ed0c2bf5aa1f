//! The latest changes to an account's images. A reader that is not far behind reads only these.

use crate::limits::IMAGE_CHANGES_KEPT;
use kedge_artifact::digest::Digest;
use std::collections::VecDeque;
use std::sync::Arc;

#[derive(Debug, Default)]
pub(super) struct ChangeLog {
    /// Distinguishes this log from those of earlier inventories.
    identity: Arc<()>,
    latest: VecDeque<Digest>,
    total_count: u64,
}

/// A reader's position in a log.
pub(super) struct LogPosition {
    identity: Arc<()>,
    count: u64,
}

impl ChangeLog {
    pub(super) fn push(&mut self, image: Digest) {
        if self.latest.len() == IMAGE_CHANGES_KEPT {
            self.latest.pop_front();
        }
        self.latest.push_back(image);
        self.total_count += 1;
    }

    pub(super) fn end(&self) -> LogPosition {
        LogPosition { identity: Arc::clone(&self.identity), count: self.total_count }
    }

    /// Returns the images that have changed, or `None` if the log lacks some of them.
    pub(super) fn since(&self, position: &LogPosition) -> Option<Vec<Digest>> {
        if !Arc::ptr_eq(&self.identity, &position.identity) {
            return None;
        }

        let new_count = usize::try_from(self.total_count - position.count).ok()?;
        let start = self.latest.len().checked_sub(new_count)?;
        Some(self.latest.range(start..).copied().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_gets_all_changes_or_none() {
        let [first, second] = [b"a", b"b"].map(|bytes| Digest::of(bytes));
        let mut log = ChangeLog::default();
        let start = log.end();

        log.push(first);
        let after_first = log.end();
        assert_eq!(log.since(&start), Some(vec![first]));
        assert_eq!(log.since(&after_first), Some(Vec::new()));

        (0..IMAGE_CHANGES_KEPT).for_each(|_| log.push(second));
        assert_eq!(log.since(&start), None);
        assert_eq!(log.since(&after_first), Some(vec![second; IMAGE_CHANGES_KEPT]));
        assert_eq!(ChangeLog::default().since(&start), None);
    }
}
