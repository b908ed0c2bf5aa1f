//! Adapts a framed connection to the message stream and sink that the RPC library needs, and adds
//! timeouts.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::{Sink, SinkExt, Stream, StreamExt};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep};
use tokio_util::codec::{Decoder, Encoder, Framed};
use tokio_util::sync::WaitForCancellationFutureOwned;

use super::frame::{FrameError, ServerCodec, ToClient};
use super::metrics::Counter;
use crate::limits::{FRAME_IDLE_S, FRAME_WHOLE_S};

/// A connection's activity times, in milliseconds since it opened.
#[derive(Debug)]
pub(super) struct Traffic {
    began: Instant,
    received_ms: AtomicU64,
    /// When the first request after the last received data was sent.
    requested_ms: AtomicU64,
}

impl Traffic {
    pub(super) fn new() -> Arc<Self> {
        let (received_ms, requested_ms) = (AtomicU64::new(0), AtomicU64::new(0));
        Arc::new(Self { began: Instant::now(), received_ms, requested_ms })
    }

    /// Returns how long a request has been pending with no data received.
    pub(super) fn silence(&self) -> Duration {
        let (requested, received) =
            (self.requested_ms.load(Ordering::Relaxed), self.received_ms.load(Ordering::Relaxed));
        if requested < received {
            return Duration::ZERO;
        }
        Duration::from_millis(self.now_ms().saturating_sub(requested))
    }

    /// Records that a request was sent.
    pub(super) fn record_request(&self) {
        if self.requested_ms.load(Ordering::Relaxed) <= self.received_ms.load(Ordering::Relaxed) {
            self.requested_ms.store(self.now_ms(), Ordering::Relaxed);
        }
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    pub(super) fn age(&self) -> Duration {
        self.began.elapsed()
    }

    fn received(&self) {
        self.received_ms.store(self.now_ms(), Ordering::Relaxed);
    }
}

/// Counts a connection's sent and received bytes in `counters`.
pub(super) struct Counted<S, C> {
    stream: S,
    traffic: Arc<Traffic>,
    counters: C,
}

impl<S, C> Counted<S, C> {
    pub(super) fn new(stream: S, traffic: Arc<Traffic>, counters: C) -> Self {
        Self { stream, traffic, counters }
    }
}

pub(super) trait ByteCounters: Unpin {
    fn sent(&self) -> &Counter;
    fn received(&self) -> &Counter;
}

impl<S: AsyncRead + Unpin, C: ByteCounters> AsyncRead for Counted<S, C> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = into.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(cx, into))?;
        let bytes = into.filled().len() - before;
        if bytes > 0 {
            self.counters.received().add(bytes as u64);
            self.traffic.received();
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin, C: ByteCounters> AsyncWrite for Counted<S, C> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.stream).poll_write(cx, bytes))?;
        self.counters.sent().add(written as u64);
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

/// Times out an incomplete frame.
struct SlowFrame {
    /// When the incomplete frame began, and its size at the last poll.
    partial: Option<(Instant, usize)>,
    timer: Pin<Box<Sleep>>,
}

impl SlowFrame {
    fn new() -> Self {
        Self { partial: None, timer: Box::pin(tokio::time::sleep(Duration::ZERO)) }
    }

    /// Resets the timer when no frame is incomplete.
    fn clear(&mut self) {
        self.partial = None;
    }

    /// Polls the timeout of a frame of which `bytes` have arrived.
    fn poll_waiting(&mut self, bytes: usize, cx: &mut Context<'_>) -> Poll<FrameError> {
        let (idle, whole) = (Duration::from_secs(FRAME_IDLE_S), Duration::from_secs(FRAME_WHOLE_S));
        let now = Instant::now();
        let began = self.partial.map_or(now, |(began, _)| began);
        if self.partial.is_none_or(|(_, seen)| seen != bytes) {
            self.partial = Some((began, bytes));
            self.timer.as_mut().reset((now + idle).min(began + whole));
        }
        ready!(self.timer.as_mut().poll(cx));
        Poll::Ready(FrameError::Slow(began.elapsed().as_secs()))
    }
}

/// The client side of a connection.
pub(super) struct Messages<S, K> {
    framed: Framed<S, K>,
    slow: SlowFrame,
}

impl<S: AsyncRead + AsyncWrite, K> Messages<S, K> {
    pub(super) fn new(framed: Framed<S, K>) -> Self {
        Self { framed, slow: SlowFrame::new() }
    }
}

impl<S, K> Stream for Messages<S, K>
where
    S: AsyncRead + AsyncWrite + Unpin,
    K: Decoder<Error = FrameError> + Unpin,
{
    type Item = Result<K::Item, FrameError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if let Poll::Ready(message) = self.framed.poll_next_unpin(cx) {
            self.slow.clear();
            return Poll::Ready(message);
        }
        match self.framed.read_buffer().len() {
            0 => {
                self.slow.clear();
                Poll::Pending
            }
            bytes => self.slow.poll_waiting(bytes, cx).map(|error| Some(Err(error))),
        }
    }
}

impl<S, K, M> Sink<M> for Messages<S, K>
where
    S: AsyncRead + AsyncWrite + Unpin,
    K: Encoder<M, Error = FrameError> + Unpin,
{
    type Error = FrameError;

    fn poll_ready(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), FrameError>> {
        self.framed.poll_ready_unpin(cx)
    }

    fn start_send(mut self: Pin<&mut Self>, message: M) -> Result<(), FrameError> {
        self.framed.start_send_unpin(message)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), FrameError>> {
        self.framed.poll_flush_unpin(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), FrameError>> {
        self.framed.poll_close_unpin(cx)
    }
}

/// The server side of a connection. On stop, it notifies the client and serves until the client
/// disconnects. After a timeout it stops reading new requests and completes those in flight.
pub(super) struct ServerMessages<S> {
    messages: Messages<S, ServerCodec>,
    stopping: Stopping,
    timeout: Duration,
}

enum Stopping {
    No(Pin<Box<WaitForCancellationFutureOwned>>),
    Announced(Pin<Box<Sleep>>),
    Done,
}

impl<S: AsyncRead + AsyncWrite> ServerMessages<S> {
    pub(super) fn new(
        framed: Framed<S, ServerCodec>,
        stop: WaitForCancellationFutureOwned,
        timeout: Duration,
    ) -> Self {
        let stopping = Stopping::No(Box::pin(stop));
        Self { messages: Messages::new(framed), stopping, timeout }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> ServerMessages<S> {
    /// Resolves when reading should stop.
    fn poll_stop(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        loop {
            match &mut self.stopping {
                Stopping::No(stop) => {
                    ready!(stop.as_mut().poll(cx));
                    // Best effort: the connection may already be closed.
                    let _ = self.messages.start_send_unpin(ToClient::Closing);
                    let timer = Box::pin(tokio::time::sleep(self.timeout));
                    self.stopping = Stopping::Announced(timer);
                }
                Stopping::Announced(timer) => {
                    ready!(timer.as_mut().poll(cx));
                    self.stopping = Stopping::Done;
                }
                Stopping::Done => return Poll::Ready(()),
            }
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Stream for ServerMessages<S> {
    type Item = <Messages<S, ServerCodec> as Stream>::Item;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if self.poll_stop(cx).is_ready() {
            return Poll::Ready(None);
        }
        self.messages.poll_next_unpin(cx)
    }
}

impl<S, M> Sink<M> for ServerMessages<S>
where
    S: AsyncRead + AsyncWrite + Unpin,
    ServerCodec: Encoder<M, Error = FrameError>,
{
    type Error = FrameError;

    fn poll_ready(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), FrameError>> {
        self.messages.poll_ready_unpin(cx)
    }

    fn start_send(mut self: Pin<&mut Self>, message: M) -> Result<(), FrameError> {
        self.messages.start_send_unpin(message)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), FrameError>> {
        self.messages.poll_flush_unpin(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), FrameError>> {
        self.messages.poll_close_unpin(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn silence_begins_with_a_request() {
        let traffic = Traffic::new();
        let later = |seconds| tokio::time::advance(Duration::from_secs(seconds));
        later(100).await;
        traffic.record_request();
        assert_eq!(traffic.silence(), Duration::ZERO);
        later(3).await;
        traffic.record_request();
        assert_eq!(traffic.silence(), Duration::from_secs(3));
        traffic.received();
        assert_eq!(traffic.silence(), Duration::ZERO);
        later(100).await;
        assert_eq!(traffic.silence(), Duration::ZERO);
        traffic.record_request();
        later(1).await;
        assert_eq!(traffic.silence(), Duration::from_secs(1));
    }
}
