//! Adapts the asynchronous blob stream to [`std::io::Read`] for blocking threads.

use crate::blob::BlobStream;
use crate::error::Error;
use crate::limits::READER_CHUNKS;
use bytes::{Buf, Bytes};
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::sync::mpsc;

/// The downloading half. It must be awaited or spawned while another thread reads the
/// [`BlobReader`]. If it is dropped early, the reader fails immediately.
pub struct Pump(Pin<Box<dyn Future<Output = ()> + Send>>);

impl Future for Pump {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        self.0.as_mut().poll(context)
    }
}

/// The blocking half. End of file is reported only after the length and digest are verified. A
/// download [`Error`] is wrapped in the [`io::Error`]; a dropped pump is also an I/O error.
pub struct BlobReader {
    chunks: mpsc::Receiver<Result<Bytes, Error>>,
    current: Bytes,
    ended: bool,
}

impl BlobStream {
    /// Splits the stream into two halves that are joined by a bounded queue.
    #[must_use]
    pub fn into_reader(self) -> (BlobReader, Pump) {
        let (sender, chunks) = mpsc::channel(READER_CHUNKS);
        let pump = Pump(Box::pin(pump(self, sender)));
        (BlobReader { chunks, current: Bytes::new(), ended: false }, pump)
    }
}

async fn pump(mut stream: BlobStream, sender: mpsc::Sender<Result<Bytes, Error>>) {
    // Wake when half of the queue is free rather than for each chunk, because the reader and the
    // registry may be competing for the same cores.
    while let Ok(places) = sender.reserve_many(READER_CHUNKS / 2).await {
        for place in places {
            let next = tokio::select! {
                next = stream.chunk() => next,
                () = sender.closed() => return,
            };
            match next {
                Ok(Some(chunk)) => place.send(Ok(chunk)),
                // An empty chunk marks the verified end of the blob. A queue that closes without
                // this chunk is an error.
                Ok(None) => return place.send(Ok(Bytes::new())),
                Err(error) => return place.send(Err(error)),
            }
        }
    }
}

impl io::Read for BlobReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.current.is_empty() {
            if self.ended || buffer.is_empty() {
                return Ok(0);
            }
            match self.chunks.blocking_recv() {
                Some(Ok(chunk)) => {
                    self.ended = chunk.is_empty();
                    self.current = chunk;
                }
                Some(Err(error)) => return Err(io::Error::other(error)),
                None => {
                    let what = "the download was canceled";
                    return Err(io::Error::new(io::ErrorKind::ConnectionAborted, what));
                }
            }
        }
        let count = self.current.len().min(buffer.len());
        self.current.copy_to_slice(&mut buffer[..count]);
        Ok(count)
    }
}
