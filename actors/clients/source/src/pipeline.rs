//! Reads one layer on one thread, and on two threads once another thread is free. The first thread
//! then hashes and decompresses the blob, and the second thread hashes and parses the tar. An
//! uncompressed layer is hashed only by the first. The result does not depend on when the second
//! thread joins.

use crate::crew::Crew;
use crate::limits::PIPELINE_CHUNKS;
use kedge_layers::decode::{Decoder, Encoding, decode};
use kedge_layers::layer::{
    LayerError, LayerExpectation, LayerFacts, LayerWalk, Limits, finish_layer,
};
use std::io::Read;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, SyncSender, channel, sync_channel};

/// A layer to read.
pub(crate) struct Job {
    pub(crate) reader: Box<dyn Read + Send>,
    pub(crate) encoding: Encoding,
    pub(crate) expected: LayerExpectation,
    pub(crate) limits: Limits,
}

type Blob = Decoder<Box<dyn Read + Send>>;

impl Job {
    /// Reads the layer on this thread, with a helper thread once `crew` has one free.
    pub(crate) fn read(self, crew: &Arc<Crew>) -> Result<LayerFacts, LayerError> {
        let Self { reader, encoding, expected, limits } = self;
        let mut decoder = decode(reader, encoding, &expected, &limits)?;
        let mut walk = LayerWalk::behind(&decoder, &limits);
        let walked = pump(&mut decoder, &mut walk, crew).map(|()| walk);
        finish_layer(decoder, walked, encoding, expected.diff_id)
    }
}

fn pump(decoder: &mut Blob, walk: &mut LayerWalk, crew: &Arc<Crew>) -> Result<(), LayerError> {
    let mut scratch = vec![0; decoder.scratch_bytes()];
    let mut may_help = true;
    loop {
        if may_help && let Some(_turn) = crew.help() {
            may_help = pump_in_two(decoder, walk, &mut scratch)?;
            if may_help {
                return Ok(());
            }
        }
        if !walk.feed_from(decoder, &mut scratch)? {
            return Ok(());
        }
    }
}

/// Reads the rest of the layer with a second thread. Returns false, without reading, if the thread
/// cannot be spawned.
fn pump_in_two(
    decoder: &mut Blob,
    walk: &mut LayerWalk,
    scratch: &mut [u8],
) -> Result<bool, LayerError> {
    let (chunks, incoming) = sync_channel(PIPELINE_CHUNKS);
    let (returned, spent) = channel();
    std::thread::scope(|scope| {
        let second = move || feed(walk, incoming, &returned);
        let Ok(second) = std::thread::Builder::new().spawn_scoped(scope, second) else {
            return Ok(false);
        };
        let inflated = inflate(decoder, scratch, chunks, &spent);
        // An error from the walk takes precedence, because it is earlier in the stream.
        second.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
        inflated.map(|()| true)
    })
}

/// Runs on the first thread.
fn inflate(
    decoder: &mut Blob,
    scratch: &mut [u8],
    chunks: SyncSender<Vec<u8>>,
    spent: &Receiver<Vec<u8>>,
) -> Result<(), LayerError> {
    loop {
        // Reuse buffers to avoid mapping new pages for every chunk.
        let mut chunk = spent.try_recv().unwrap_or_default();
        chunk.clear();
        chunk.extend_from_slice(decoder.next_chunk(scratch)?);
        // The walk stops early only on an error, which it returns itself.
        if chunk.is_empty() || chunks.send(chunk).is_err() {
            return Ok(());
        }
    }
}

/// Runs on the second thread.
fn feed(
    walk: &mut LayerWalk,
    chunks: Receiver<Vec<u8>>,
    spent: &Sender<Vec<u8>>,
) -> Result<(), LayerError> {
    for chunk in chunks {
        walk.feed(&chunk)?;
        // The first stage may have exited already.
        let _ = spent.send(chunk);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::digest::Digest;
    use std::io::{self, Write as _};

    fn tar(size: usize) -> Vec<u8> {
        let mut builder = tar::Builder::new(Vec::new());
        let body: Vec<u8> = (0..size).map(|index| (index % 251) as u8).collect();
        for name in ["etc/os-release", "var/lib/big"] {
            let mut header = tar::Header::new_gnu();
            header.set_size(body.len() as u64);
            header.set_mode(0o644);
            header.set_cksum();
            builder.append_data(&mut header, name, body.as_slice()).unwrap();
        }
        builder.into_inner().unwrap()
    }

    fn gzip(bytes: &[u8]) -> Vec<u8> {
        let mut out = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        out.write_all(bytes).unwrap();
        out.finish().unwrap()
    }

    fn job(blob: &[u8], encoding: Encoding, expected: &LayerExpectation) -> Job {
        let reader = Box::new(io::Cursor::new(blob.to_vec()));
        Job { reader, encoding, expected: expected.clone(), limits: Limits::default() }
    }

    /// Reads with one thread, with two from the start, and with a second that joins midway.
    fn both(
        blob: &[u8],
        encoding: Encoding,
        expected: &LayerExpectation,
    ) -> Result<LayerFacts, String> {
        let read = |from: u64| {
            let crew = Arc::new(Crew::default());
            if from == 0 {
                crew.all_have_begun(1);
            }
            let mut job = job(blob, encoding, expected);
            job.reader = Box::new(Helped { inner: job.reader, at: from, crew: crew.clone() });
            job.read(&crew).map_err(|error| error.to_string())
        };
        let alone = read(u64::MAX);
        for from in [0, 1, blob.len() as u64 / 2, blob.len() as u64] {
            assert_eq!(alone, read(from), "help from byte {from} on");
        }
        alone
    }

    /// Frees a helper thread after a given number of bytes.
    struct Helped {
        inner: Box<dyn Read + Send>,
        at: u64,
        crew: Arc<Crew>,
    }

    impl Read for Helped {
        fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
            let most = into.len().min(4096);
            let count = self.inner.read(&mut into[..most])?;
            self.at = self.at.saturating_sub(count as u64);
            if self.at == 0 {
                self.crew.all_have_begun(1);
            }
            Ok(count)
        }
    }

    #[test]
    fn two_threads_come_to_the_same_as_one() {
        let tar = tar(3_000_000);
        let blob = gzip(&tar);
        let expected = LayerExpectation {
            digest: Some(Digest::of(&blob)),
            size: Some(blob.len() as u64),
            diff_id: Some(Digest::of(&tar)),
        };
        let facts = both(&blob, Encoding::Gzip, &expected).unwrap();
        assert_eq!(facts.blob, expected.digest);
        assert_eq!(facts.tar_size, tar.len() as u64);
        // A wrong media type produces the same remark.
        let facts = both(&blob, Encoding::Zstd, &expected).unwrap();
        assert!(facts.problems.iter().any(|p| p.code == "layer_encoding_differs"));
    }

    #[test]
    fn errors_are_the_same_too() {
        let tar = tar(1_000_000);
        let blob = gzip(&tar);
        let good = LayerExpectation { digest: Some(Digest::of(&blob)), size: None, diff_id: None };
        let wrong =
            LayerExpectation { digest: Some(Digest::of(b"")), ..LayerExpectation::default() };
        assert!(both(&blob, Encoding::Gzip, &wrong).unwrap_err().contains("has digest"));
        let diff = LayerExpectation { diff_id: Some(Digest::of(b"")), ..good };
        assert!(both(&blob, Encoding::Gzip, &diff).unwrap_err().contains("diff ID"));
        let any = LayerExpectation::default();
        assert!(
            both(&blob[..blob.len() / 2], Encoding::Gzip, &any).unwrap_err().contains("truncated")
        );
        let nonsense = gzip(&vec![7; 5_000_000]);
        assert!(both(&nonsense, Encoding::Gzip, &any).unwrap_err().contains("malformed"));
        // Corruption in transit is reported as a digest mismatch.
        assert!(both(&nonsense, Encoding::Gzip, &wrong).unwrap_err().contains("has digest"));
        let size = LayerExpectation { size: Some(5), ..LayerExpectation::default() };
        assert!(both(&blob, Encoding::Gzip, &size).unwrap_err().contains("descriptor specifies 5"));
    }
}
