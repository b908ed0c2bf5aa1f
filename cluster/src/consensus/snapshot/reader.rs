//! Reads a snapshot file as untrusted input.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use kedge_sha256::Sha256;
use kedge_storage::limits::{KEY_BYTES_MAX, VALUE_BYTES_MAX};

use super::{CHECKSUM_BYTES, END, FORMAT, MAGIC, SnapshotError, SnapshotFile};
use crate::consensus::encoding;
use crate::consensus::record::SnapshotHeader;
use crate::limits::SNAPSHOT_HEADER_BYTES_MAX;

/// A key and its value.
pub(crate) type Record = (Vec<u8>, Vec<u8>);

/// Reads records in order. They may be trusted only after the reader returns `None`, because the
/// checksum is at the end.
pub(crate) struct SnapshotReader {
    path: PathBuf,
    header: SnapshotHeader,
    input: BufReader<OffsetReader>,
    hash: Sha256,
    records_count: u64,
    last_key: Vec<u8>,
    ended: bool,
    // Set once `ended` is true.
    checksum: [u8; CHECKSUM_BYTES],
}

/// Reads a shared file without moving its cursor, so that readers do not interfere.
pub(super) struct OffsetReader {
    pub(super) file: Arc<File>,
    pub(super) offset: u64,
}

impl Read for OffsetReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.file.read_at(buffer, self.offset)?;
        self.offset += count as u64;
        Ok(count)
    }
}

impl SnapshotReader {
    pub(crate) fn open(snapshot: &SnapshotFile) -> Result<Self, SnapshotError> {
        Self::begin(&snapshot.path, Arc::clone(&snapshot.file))
    }

    pub(super) fn begin(path: &Path, file: Arc<File>) -> Result<Self, SnapshotError> {
        let input = BufReader::with_capacity(256 * 1024, OffsetReader { file, offset: 0 });
        let mut reader = Self {
            path: path.to_owned(),
            header: SnapshotHeader::default(),
            input,
            hash: Sha256::new(),
            records_count: 0,
            last_key: Vec::new(),
            ended: false,
            checksum: [0; CHECKSUM_BYTES],
        };
        reader.header = reader.read_header()?;
        Ok(reader)
    }

    /// Returns the next record, or `None` at the end if the checksum matched.
    pub(crate) fn next_record(&mut self) -> Result<Option<Record>, SnapshotError> {
        if self.ended {
            return Ok(None);
        }
        let key_bytes = self.read_u32()?;
        if key_bytes == END {
            self.read_end()?;
            self.ended = true;
            return Ok(None);
        }
        let key_bytes = key_bytes as usize;
        let value_bytes = self.read_u32()? as usize;
        if key_bytes == 0 || key_bytes > KEY_BYTES_MAX {
            return Err(self.corrupt("key length is zero or exceeds the limit of 4 KiB"));
        }
        if value_bytes > VALUE_BYTES_MAX {
            return Err(self.corrupt("value length exceeds the limit of 32 KiB"));
        }
        let mut key = vec![0; key_bytes];
        self.read(&mut key)?;
        if key <= self.last_key {
            return Err(self.corrupt("keys are not in ascending order"));
        }
        let mut value = vec![0; value_bytes];
        self.read(&mut value)?;
        self.last_key.clone_from(&key);
        self.records_count += 1;
        Ok(Some((key, value)))
    }

    /// Reads the rest of the file to verify it, and returns its header and checksum.
    pub(super) fn verify(mut self) -> Result<(SnapshotHeader, [u8; 32]), SnapshotError> {
        while self.next_record()?.is_some() {}
        Ok((self.header, self.checksum))
    }

    fn read_header(&mut self) -> Result<SnapshotHeader, SnapshotError> {
        let mut magic = [0; MAGIC.len()];
        self.read(&mut magic)?;
        if &magic != MAGIC {
            return Err(self.corrupt("invalid magic number"));
        }
        let found = self.read_u32()?;
        if found > FORMAT {
            return Err(SnapshotError::NewerFormat {
                path: self.path.clone(),
                found,
                known: FORMAT,
            });
        }
        if found == 0 {
            return Err(self.corrupt("format number is zero"));
        }
        let header_bytes = self.read_u32()? as usize;
        if header_bytes > SNAPSHOT_HEADER_BYTES_MAX {
            return Err(self.corrupt("header length exceeds the limit of 1 MiB"));
        }
        let mut encoded = vec![0; header_bytes];
        self.read(&mut encoded)?;
        encoding::decode_header(&encoded).map_err(|_| self.corrupt("header cannot be decoded"))
    }

    fn read_end(&mut self) -> Result<(), SnapshotError> {
        let mut count = [0; 8];
        self.read(&mut count)?;
        if u64::from_le_bytes(count) != self.records_count {
            return Err(self.corrupt("number of records is wrong"));
        }
        let expected: [u8; CHECKSUM_BYTES] = self.hash.clone().finalize();
        let mut found = [0; CHECKSUM_BYTES];
        self.read(&mut found)?;
        if found != expected {
            return Err(self.corrupt("checksum is wrong"));
        }
        self.checksum = found;
        match self.input.read(&mut [0]) {
            Ok(0) => Ok(()),
            Ok(_) => Err(self.corrupt("trailing bytes after the checksum")),
            Err(source) => Err(SnapshotError::io("read snapshot", &self.path)(source)),
        }
    }

    fn read_u32(&mut self) -> Result<u32, SnapshotError> {
        let mut bytes = [0; 4];
        self.read(&mut bytes)?;
        Ok(u32::from_le_bytes(bytes))
    }

    fn read(&mut self, buffer: &mut [u8]) -> Result<(), SnapshotError> {
        match self.input.read_exact(buffer) {
            Ok(()) => {
                self.hash.update(&*buffer);
                Ok(())
            }
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                Err(self.corrupt("file is truncated"))
            }
            Err(source) => Err(SnapshotError::io("read snapshot", &self.path)(source)),
        }
    }

    fn corrupt(&self, reason: &'static str) -> SnapshotError {
        SnapshotError::Corrupt { path: self.path.clone(), reason }
    }
}
