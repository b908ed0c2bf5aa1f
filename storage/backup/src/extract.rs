//! Reads single blobs from a backup, to repair a running cluster.

use std::collections::HashSet;
use std::io::{Read, Write};

use crate::passphrase::Passphrase;
use crate::reader::{ReadError, Reader, Record};
use crate::record::Digest;

/// Finds selected blobs in a backup. Reads no further than the last of them.
#[derive(Debug)]
pub struct Extractor<R> {
    reader: Reader<R>,
    remaining: HashSet<Digest>,
}

impl<R: Read> Extractor<R> {
    pub fn open(
        input: R,
        passphrase: &Passphrase,
        digests: HashSet<Digest>,
    ) -> Result<Self, ReadError> {
        Ok(Self { reader: Reader::open(input, passphrase)?, remaining: digests })
    }

    /// Copies and verifies the next selected blob, and returns its digest. Returns `None` if the
    /// backup has no more.
    pub fn copy_next(&mut self, out: &mut dyn Write) -> Result<Option<Digest>, ReadError> {
        while !self.remaining.is_empty()
            && let Some(record) = self.reader.next()?
        {
            match record {
                Record::Listing { here, .. } => {
                    self.remaining =
                        here.into_iter().filter(|it| self.remaining.contains(it)).collect();
                }
                Record::Blob { digest, .. } if self.remaining.contains(&digest) => {
                    self.remaining.remove(&digest);
                    self.reader.copy(out)?;
                    return Ok(Some(digest));
                }
                Record::Lost(digest) => {
                    self.remaining.remove(&digest);
                }
                Record::Keys(_) | Record::Snapshot { .. } | Record::Blob { .. } => {}
            }
        }
        Ok(None)
    }
}
