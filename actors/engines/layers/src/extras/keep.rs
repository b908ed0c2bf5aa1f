//! Buffers the body of one file.

/// A body buffer with a size limit.
pub(crate) struct BodyBuffer {
    bytes: Vec<u8>,
    max: u64,
    over: bool,
}

impl BodyBuffer {
    pub(crate) const fn new(max: u64) -> Self {
        Self { bytes: Vec::new(), max, over: false }
    }

    pub(crate) fn feed(&mut self, chunk: &[u8]) {
        if (self.bytes.len() + chunk.len()) as u64 > self.max {
            self.over = true;
            self.bytes = Vec::new();
        }
        if !self.over {
            self.bytes.extend_from_slice(chunk);
        }
    }

    /// Returns the body, or `None` if it exceeded the limit.
    pub(crate) fn finish(self) -> Option<Vec<u8>> {
        (!self.over).then_some(self.bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_or_nothing() {
        for (max, whole) in [(4, true), (3, false), (0, false)] {
            let mut keep = BodyBuffer::new(max);
            for piece in [b"ab".as_slice(), b"", b"cd"] {
                keep.feed(piece);
            }
            assert_eq!(keep.finish(), whole.then(|| b"abcd".to_vec()), "{max}");
        }
    }
}
