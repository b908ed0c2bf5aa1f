//! Opens generation and segment files, and verifies a replacement generation.

use crate::limits::SEGMENT_IN_MEMORY_BYTES;
use kedge_artifact::time::Timestamp;
use kedge_feeds::dataset::{Dataset, DatasetError, ReadAt, Segment, SegmentFile};
use std::fs::File;
use std::io;
use std::path::Path;

/// Reads a file with positional reads, so several threads can share it.
#[derive(Debug)]
pub struct FileReader(File);

impl FileReader {
    pub fn open(path: &Path) -> io::Result<Self> {
        File::open(path).map(Self)
    }
}

impl ReadAt for FileReader {
    #[cfg(unix)]
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        std::os::unix::fs::FileExt::read_exact_at(&self.0, buffer, offset)
    }

    #[cfg(windows)]
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        use std::os::windows::fs::FileExt as _;
        let mut filled = 0;
        while filled < buffer.len() {
            match self.0.seek_read(&mut buffer[filled..], offset + filled as u64)? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                count => filled += count,
            }
        }
        Ok(())
    }

    fn len(&self) -> io::Result<u64> {
        self.0.metadata().map(|metadata| metadata.len())
    }
}

/// Opens a single-file generation. Only the indexes and the manifest are verified; records are
/// verified when they are read.
pub fn open_file(path: &Path) -> Result<Dataset, DatasetError> {
    Dataset::open(Box::new(FileReader::open(path)?))
}

/// Opens a segment. A small segment is read into memory, because a generation has hundreds of them
/// and the number of open files is limited.
pub fn open_segment(path: &Path) -> Result<Segment, DatasetError> {
    let reader = FileReader::open(path)?;
    let length = reader.len()?;
    if length > SEGMENT_IN_MEMORY_BYTES {
        return Segment::open(Box::new(reader));
    }
    let mut bytes = vec![0; length as usize];
    reader.read_at(0, &mut bytes)?;
    Segment::open(Box::new(bytes))
}

/// Returns the name of a segment's file in [`crate::Options::output`] and in the local store.
#[must_use]
pub fn segment_name(file: &SegmentFile) -> String {
    format!("{}.kdb", hex::encode(file.digest.as_bytes()))
}

/// A generation may not replace the current one.
#[derive(Debug, thiserror::Error)]
pub enum VerifyError {
    /// The file is damaged, has another format version, or is not a dataset.
    #[error(transparent)]
    Dataset(#[from] DatasetError),
    /// The candidate is older than the current generation, so it would hide known vulnerabilities.
    #[error("generation (built {candidate}) is older than the current one (built {current})")]
    Older {
        /// When the candidate was built.
        candidate: Timestamp,
        /// When the current one was built.
        current: Timestamp,
    },
}

/// Verifies every byte of `candidate` and checks that it is not older than `current`. `force`
/// allows an older generation, but never a damaged one.
pub fn check_replacement(
    candidate: &Dataset,
    current: Option<Timestamp>,
    force: bool,
) -> Result<(), VerifyError> {
    candidate.verify()?;
    let built = candidate.manifest().built;
    match current {
        Some(current) if built < current && !force => {
            Err(VerifyError::Older { candidate: built, current })
        }
        Some(_) | None => Ok(()),
    }
}
