//! Finds the compressed dependency list that cargo-auditable embeds in a Rust binary.

use super::part;
use crate::binary::limits::{
    AUDIT_CANDIDATES_MAX, AUDIT_JSON_BYTES_MAX, AUDIT_STREAMS_MAX, AUDIT_TRIALS_MAX,
    LOOK_AHEAD_BYTES,
};
use crate::binary::rust::{self, InflateStatus, Inflater};

pub(super) struct Audit {
    /// True while searching for streams (ELF). Other formats locate the section in advance.
    pub(super) searching: bool,
    pub(super) inflater: Inflater,
    /// Start offset of the stream being decompressed, and the offset of its next input byte.
    pub(super) active: Option<(u64, u64)>,
    /// Offset, compressed length and JSON of complete streams.
    pub(super) candidates: Vec<(u64, u64, Vec<u8>)>,
    pub(super) trials: usize,
    pub(super) streams: usize,
    pub(super) error: Option<&'static str>,
}

impl Audit {
    pub(super) fn search(&mut self, base: u64, window: &[u8], search_len: usize) {
        for at in memchr::memchr_iter(0x78, &window[..search_len]) {
            let start = &window[at..window.len().min(at + LOOK_AHEAD_BYTES)];
            if !rust::may_start(start) || self.active.is_some() {
                continue;
            }
            self.trials += 1;
            if self.trials > AUDIT_TRIALS_MAX {
                self.searching = false;
                return;
            }
            if !self.inflater.begins(start) {
                continue;
            }
            self.streams += 1;
            if self.streams > AUDIT_STREAMS_MAX || self.candidates.len() == AUDIT_CANDIDATES_MAX {
                self.error = Some(
                    "too many possible cargo-auditable dependency lists (limit: 16 streams, 4 \
                     of them complete)",
                );
                self.searching = false;
                return;
            }
            let offset = base + at as u64;
            self.active = Some((offset, offset));
            self.offer(base, window);
        }
    }

    pub(super) fn offer(&mut self, base: u64, bytes: &[u8]) {
        let Some((start, next)) = self.active else { return };
        let Some(new) = part(base, bytes, next) else { return };
        match self.inflater.feed(new, AUDIT_JSON_BYTES_MAX) {
            InflateStatus::More => self.active = Some((start, next + new.len() as u64)),
            InflateStatus::Bad(reason) => {
                self.error = Some(reason);
                self.active = None;
            }
            InflateStatus::Done(length) => {
                self.candidates.push((start, length, self.inflater.take_json()));
                self.active = None;
            }
        }
    }
}
