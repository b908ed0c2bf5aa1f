//! A load generator that keeps a fixed number of writes in flight on a connection.
//!
//! On a machine that also runs all members, a general-purpose client uses a quarter of the CPU and
//! hides differences between the systems. This client sends all pending data in one call and reuses
//! request data.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use bytes::{Bytes, BytesMut};
use kedge_rig::figures::Figures;
use kedge_rig::random::Random;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::frames::{self, Frame};

const TIMEOUT: Duration = Duration::from_secs(20);
/// Bytes to keep of an error response.
const FAILURE_BYTES_MAX: usize = 400;

#[derive(Debug)]
pub(super) struct Plan {
    pub(super) server: SocketAddr,
    /// Headers shared by all requests.
    pub(super) common: Vec<(&'static str, String)>,
    /// Each request picks one at random.
    pub(super) writes: Vec<Write>,
    pub(super) value: Bytes,
    /// Whether an empty response body means failure (gRPC).
    pub(super) needs_body: bool,
    /// End of the warm-up.
    pub(super) begin: Instant,
    /// Time at which sending stops.
    pub(super) end: Instant,
    /// Maximum writes per connection.
    pub(super) writes_max: usize,
}

#[derive(Debug)]
pub(super) struct Write {
    pub(super) path: String,
    /// The part of the body that precedes the value.
    pub(super) before: Vec<u8>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct WriteStats {
    pub(super) latency: Figures,
    pub(super) failed_count: usize,
    /// The error of the first failed write.
    pub(super) failure: Option<String>,
}

struct PendingRequest {
    since: Instant,
    is_success: Option<bool>,
    body: BytesMut,
}

struct Client {
    plan: Arc<Plan>,
    random: Random,
    written: WriteStats,
    /// Output buffer.
    out: Vec<u8>,
    in_flight: BTreeMap<u32, PendingRequest>,
    /// Due times of the writes that are waiting for flow control.
    due: VecDeque<Instant>,
    next_stream: u32,
    /// Remaining send window, in bytes.
    window: i64,
    /// Body bytes received since the last `WINDOW_UPDATE`.
    read: u32,
}

/// Keeps `count` writes in flight on a new connection until the plan ends.
///
/// # Errors
/// If the connection closes, or the server times out or uses an unsupported feature.
pub(super) async fn run(plan: Arc<Plan>, count: usize, seed: u64) -> Result<WriteStats> {
    let mut stream = TcpStream::connect(plan.server).await?;
    stream.set_nodelay(true)?;
    let mut client = Client {
        random: Random::new(seed),
        plan,
        written: WriteStats::default(),
        out: Vec::new(),
        in_flight: BTreeMap::new(),
        due: VecDeque::new(),
        next_stream: 1,
        window: frames::FIRST_WINDOW,
        read: 0,
    };
    frames::put_preface(&mut client.out);
    let mut input = BytesMut::with_capacity(1 << 16);
    let mut has_begun = false;
    loop {
        stream.write_all(&client.out).await?;
        client.out.clear();
        if has_begun && client.in_flight.is_empty() && client.due.is_empty() {
            return Ok(client.written);
        }
        input.reserve(1 << 14);
        let read = timeout(TIMEOUT, stream.read_buf(&mut input)).await;
        ensure!(read.context("request timed out")?? > 0, "the server closed the connection");
        while let Some(frame) = Frame::take(&mut input) {
            if frame.kind == frames::SETTINGS && !has_begun {
                client.check(&frame, count)?;
                client.due.extend(std::iter::repeat_n(Instant::now(), count));
                has_begun = true;
            }
            client.take(frame)?;
        }
        client.send();
    }
}

impl Client {
    /// Checks that the server's settings allow the plan. This client has no per-stream flow
    /// control.
    fn check(&self, settings: &Frame, count: usize) -> Result<()> {
        let allowed = frames::allowed(&settings.content)?;
        let before = self.plan.writes.iter().map(|write| write.before.len()).max().unwrap_or(0);
        let bytes = before + self.plan.value.len();
        ensure!(
            bytes <= allowed.body_bytes as usize,
            "a body of {bytes} bytes exceeds the server's limits: {allowed:?}"
        );
        ensure!(
            count <= allowed.streams as usize,
            "{count} concurrent requests exceed the server's limits: {allowed:?}"
        );
        Ok(())
    }

    /// Sends the due writes that fit in the window.
    fn send(&mut self) {
        while let Some(since) = self.due.front().copied() {
            let sent_count = self.next_stream as usize / 2;
            if sent_count >= self.plan.writes_max || Instant::now() >= self.plan.end {
                self.due.clear();
                return;
            }
            let at = self.random.below(self.plan.writes.len() as u64);
            let write = &self.plan.writes[usize::try_from(at).expect("an index")];
            let (before, value) = (&write.before[..], &self.plan.value[..]);
            let bytes = i64::try_from(before.len() + value.len()).expect("within the window");
            if bytes > self.window {
                return;
            }
            self.window -= bytes;
            self.due.pop_front();
            let (stream, is_first) = (self.next_stream, self.next_stream == 1);
            self.next_stream += 2;
            let (common, path) = (&self.plan.common, &write.path);
            frames::put_headers(&mut self.out, stream, common, path, is_first);
            frames::put_body(&mut self.out, stream, &[before, value].concat());
            let body = BytesMut::new();
            self.in_flight.insert(stream, PendingRequest { since, is_success: None, body });
        }
    }

    fn take(&mut self, frame: Frame) -> Result<()> {
        let (stream, is_last) = (frame.stream, frame.flags & frames::END != 0);
        match frame.kind {
            frames::HEADERS => {
                let pending =
                    self.in_flight.get_mut(&stream).context("response on an unknown stream")?;
                // Headers after a body are trailers.
                if pending.is_success.is_none() {
                    pending.is_success = Some(frame.is_success()?);
                }
            }
            frames::DATA => {
                let pending =
                    self.in_flight.get_mut(&stream).context("response on an unknown stream")?;
                pending.body.extend_from_slice(&frame.content);
                self.read += u32::try_from(frame.content.len())?;
                if self.read > frames::WINDOW / 2 {
                    let read = std::mem::take(&mut self.read).to_be_bytes();
                    frames::put_frame(&mut self.out, frames::WINDOW_UPDATE, 0, 0, &read);
                }
            }
            // A reset also follows a response that was sent before the request was complete.
            frames::RST_STREAM if self.in_flight.contains_key(&stream) => {
                self.fail(stream, "the server reset the stream".to_owned())
            }
            frames::SETTINGS | frames::PING if !is_last => {
                let content = if frame.kind == frames::PING { &frame.content[..] } else { &[] };
                frames::put_frame(&mut self.out, frame.kind, frames::END, 0, content);
            }
            frames::WINDOW_UPDATE if stream == 0 => {
                let more =
                    frame.content.first_chunk().context("WINDOW_UPDATE frame has no size")?;
                self.window += i64::from(u32::from_be_bytes(*more));
            }
            frames::GOAWAY => bail!("the server sent GOAWAY: {:?}", frame.content),
            _ => {}
        }
        if is_last && matches!(frame.kind, frames::HEADERS | frames::DATA) {
            self.finish(stream);
        }
        Ok(())
    }

    fn finish(&mut self, stream: u32) {
        let Some(pending) = self.in_flight.get(&stream) else { return };
        let is_empty = pending.body.is_empty();
        if pending.is_success != Some(true) || self.plan.needs_body && is_empty {
            let excerpt = &pending.body[..pending.body.len().min(FAILURE_BYTES_MAX)];
            let text = String::from_utf8_lossy(excerpt).into_owned();
            return self.fail(
                stream,
                if is_empty { "rejected with an empty response body".into() } else { text },
            );
        }
        let (since, now) = (pending.since, Instant::now());
        // Count only writes that lie entirely within the measurement period.
        if since >= self.plan.begin && now <= self.plan.end {
            self.written.latency.push(now - since);
        }
        self.ended(stream, now);
    }

    fn fail(&mut self, stream: u32, reason: String) {
        self.written.failed_count += 1;
        self.written.failure.get_or_insert(reason);
        self.ended(stream, Instant::now());
    }

    /// Ends a write and schedules the next one.
    fn ended(&mut self, stream: u32, now: Instant) {
        self.in_flight.remove(&stream);
        self.due.push_back(now);
    }
}

#[cfg(test)]
#[path = "client_tests.rs"]
mod tests;
