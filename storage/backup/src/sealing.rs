//! The encrypted stream after the header: XChaCha20-Poly1305 chunks of [`CHUNK_BYTES`]. The last
//! chunk may be shorter or empty.
//!
//! This is the STREAM construction (Hoang, Reyhanitabar, Rogaway, Vizár 2015). A chunk's nonce is
//! 15 random bytes from the header, the chunk number (8 bytes, big-endian), and 1 for the last
//! chunk or 0 otherwise. A chunk therefore decrypts only at its own position, and a truncated file
//! has no last chunk. The header's SHA-256 is the associated data of every chunk.

use argon2::{Algorithm, Argon2, Params, Version};
use chacha20poly1305::aead::{Aead, KeyInit, Payload};
use chacha20poly1305::{Key, XChaCha20Poly1305, XNonce};
use kedge_sha256::Sha256;
use std::io::{self, Read, Write};
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

use crate::header::{Cost, Header};
use crate::limits::CHUNK_BYTES;
use crate::passphrase::Passphrase;
use crate::reader::ReadError;
use crate::writer::WriteError;

const TAG_BYTES: usize = 16;

/// A file's key, and the check value by which its header identifies the key.
pub(crate) struct FileKey {
    cipher: XChaCha20Poly1305,
    check: [u8; 16],
}

impl FileKey {
    /// Derives 48 bytes with Argon2id: the key and the check value. The check value does not help
    /// an attacker, because testing a passphrase against it costs as much as trying to decrypt the
    /// first chunk.
    pub(crate) fn derive(
        passphrase: &Passphrase,
        salt: &[u8; 16],
        cost: Cost,
    ) -> Result<Self, String> {
        let Cost { memory_kib, passes, lanes } = cost;
        let params =
            Params::new(memory_kib, passes, lanes, Some(48)).map_err(|error| error.to_string())?;
        let mut derived = Zeroizing::new([0; 48]);
        Argon2::new(Algorithm::Argon2id, Version::V0x13, params)
            .hash_password_into(passphrase.expose(), salt, &mut derived[..])
            .map_err(|error| error.to_string())?;
        let mut key = Zeroizing::new([0; 32]);
        key.copy_from_slice(&derived[..32]);
        let mut check = [0; 16];
        check.copy_from_slice(&derived[32..]);
        Ok(Self { cipher: XChaCha20Poly1305::new(&Key::from(*key)), check })
    }

    pub(crate) fn check(&self) -> [u8; 16] {
        self.check
    }

    pub(crate) fn is_of(&self, header: &Header) -> bool {
        self.check.ct_eq(&header.key_check).into()
    }
}

/// State shared by encryption and decryption.
struct Stream {
    key: FileKey,
    nonce: [u8; 15],
    aad: [u8; 32],
    next: u64,
}

impl Stream {
    fn new(key: FileKey, nonce: [u8; 15], header: &[u8]) -> Self {
        Self { key, nonce, aad: Sha256::digest(header), next: 0 }
    }

    fn nonce(&self, is_last: bool) -> XNonce {
        let mut nonce = [0; 24];
        nonce[..15].copy_from_slice(&self.nonce);
        nonce[15..23].copy_from_slice(&self.next.to_be_bytes());
        nonce[23] = u8::from(is_last);
        XNonce::from(nonce)
    }

    fn seal(&mut self, plain: &[u8], is_last: bool) -> Vec<u8> {
        let nonce = self.nonce(is_last);
        self.next += 1;
        self.key
            .cipher
            .encrypt(&nonce, Payload { msg: plain, aad: &self.aad })
            .expect("far below the cipher's limit of 256 GiB")
    }

    fn open(&self, sealed: &[u8], is_last: bool) -> Option<Zeroizing<Vec<u8>>> {
        let payload = Payload { msg: sealed, aad: &self.aad };
        self.key.cipher.decrypt(&self.nonce(is_last), payload).ok().map(Zeroizing::new)
    }
}

/// Encrypts the bytes written to it.
pub(crate) struct SealWriter<W> {
    out: W,
    stream: Stream,
    plain: Zeroizing<Vec<u8>>,
}

impl<W: Write> SealWriter<W> {
    pub(crate) fn new(
        mut out: W,
        key: FileKey,
        nonce: [u8; 15],
        header: &[u8],
    ) -> Result<Self, WriteError> {
        out.write_all(header).map_err(WriteError::Output)?;
        let plain = Zeroizing::new(Vec::with_capacity(CHUNK_BYTES));
        Ok(Self { out, stream: Stream::new(key, nonce, header), plain })
    }

    pub(crate) fn write(&mut self, mut bytes: &[u8]) -> Result<(), WriteError> {
        while !bytes.is_empty() {
            // A full chunk is held until more data arrives, which shows that it is not the last.
            if self.plain.len() == CHUNK_BYTES {
                self.flush_piece(false)?;
            }
            let room = (CHUNK_BYTES - self.plain.len()).min(bytes.len());
            let (head, rest) = bytes.split_at(room);
            self.plain.extend_from_slice(head);
            bytes = rest;
        }
        Ok(())
    }

    pub(crate) fn finish(mut self) -> Result<W, WriteError> {
        self.flush_piece(true)?;
        self.out.flush().map_err(WriteError::Output)?;
        Ok(self.out)
    }

    fn flush_piece(&mut self, is_last: bool) -> Result<(), WriteError> {
        let sealed = self.stream.seal(&self.plain, is_last);
        self.plain.clear();
        self.out.write_all(&sealed).map_err(WriteError::Output)
    }
}

/// Decrypts the output of [`SealWriter`].
pub(crate) struct OpenReader<R> {
    input: R,
    stream: Stream,
    plain: Zeroizing<Vec<u8>>,
    used: usize,
    // The first bytes of the next chunk. If empty, the current chunk is the last.
    ahead: Vec<u8>,
    is_last: bool,
}

impl<R: Read> OpenReader<R> {
    /// Decrypts the first chunk, which authenticates the header.
    pub(crate) fn new(
        input: R,
        key: FileKey,
        nonce: [u8; 15],
        header: &[u8],
    ) -> Result<Self, ReadError> {
        let stream = Stream::new(key, nonce, header);
        let (plain, ahead) = (Zeroizing::new(Vec::new()), Vec::new());
        let mut reader = Self { input, stream, plain, used: 0, ahead, is_last: false };
        reader.next_piece()?;
        Ok(reader)
    }

    /// Fills the buffer.
    pub(crate) fn read(&mut self, buffer: &mut [u8]) -> Result<(), ReadError> {
        let mut filled = 0;
        while filled < buffer.len() {
            let piece = self.some(buffer.len() - filled)?;
            buffer[filled..filled + piece.len()].copy_from_slice(piece);
            filled += piece.len();
        }
        Ok(())
    }

    /// Returns between one and `bytes_max` bytes.
    pub(crate) fn some(&mut self, bytes_max: usize) -> Result<&[u8], ReadError> {
        while self.used == self.plain.len() {
            if self.is_last {
                return Err(ReadError::Malformed("the stream ends in the middle of a record"));
            }
            self.next_piece()?;
        }
        let end = self.plain.len().min(self.used.saturating_add(bytes_max));
        let piece = &self.plain[self.used..end];
        self.used = end;
        Ok(piece)
    }

    /// Returns true if the last chunk has been fully read.
    pub(crate) fn is_at_end(&self) -> bool {
        self.is_last && self.used == self.plain.len()
    }

    fn next_piece(&mut self) -> Result<(), ReadError> {
        let full = CHUNK_BYTES + TAG_BYTES;
        let mut sealed = std::mem::take(&mut self.ahead);
        sealed.reserve(full + 1 - sealed.len());
        // Read one extra byte to detect whether another chunk follows.
        let wanted = (full + 1 - sealed.len()) as u64;
        match (&mut self.input).take(wanted).read_to_end(&mut sealed) {
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {}
            Err(error) => return Err(ReadError::Input(error)),
        }
        let is_last = sealed.len() <= full;
        if !is_last {
            self.ahead = sealed.split_off(full);
        }
        let Some(plain) = self.stream.open(&sealed, is_last) else {
            return Err(self.explain(&sealed, is_last));
        };
        self.stream.next += 1;
        (self.plain, self.used, self.is_last) = (plain, 0, is_last);
        Ok(())
    }

    /// Determines why a chunk failed to decrypt.
    fn explain(&self, sealed: &[u8], is_last: bool) -> ReadError {
        if self.stream.open(sealed, !is_last).is_some() {
            return if is_last { ReadError::Cut } else { ReadError::Trailing };
        }
        match (self.stream.next, is_last && sealed.len() < CHUNK_BYTES + TAG_BYTES) {
            (0, false) => ReadError::HeaderChanged,
            (_, true) => ReadError::CutOrChanged { chunk: self.stream.next },
            (chunk, false) => ReadError::Changed { chunk },
        }
    }
}
