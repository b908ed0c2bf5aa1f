//! The virtual network. It delays, drops, duplicates and reorders messages, and cuts links in one
//! or both directions.
//!
//! A dropped message makes the caller time out, like a dropped packet. A stopped node refuses
//! connections immediately. The consensus lane models a single connection: it preserves order
//! except for late messages, never duplicates, and after one loss drops everything until it
//! reconnects.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kedge_model::tokens::NodeId;
use kedge_peer::rpc::wire::{Answer, Lane, PeerError, RaftCall, Refusal, Request};
use kedge_peer::rpc::{Boxed, Transport};
use tokio::sync::oneshot;

use crate::random::Random;

type CallResult = Result<Answer, PeerError>;
type ResponseSlot = Arc<Mutex<Option<oneshot::Sender<CallResult>>>>;

/// Latency and failure rates of the network.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LinkConditions {
    /// Minimum and maximum latency.
    pub delay_ms: (u64, u64),
    pub lost_per_mille: u64,
    /// Requests per thousand that arrive twice.
    pub repeated_per_mille: u64,
    /// Messages per thousand that take up to ten times longer.
    pub late_per_mille: u64,
}

impl LinkConditions {
    /// A good local network.
    pub const CALM: Self =
        Self { delay_ms: (1, 4), lost_per_mille: 0, repeated_per_mille: 0, late_per_mille: 0 };
}

/// Alters messages in transit, to test how the cluster and the invariants react.
pub trait Tamper: Send {
    /// Returns a forged response, or `None` to deliver the request.
    fn request(&mut self, _from: NodeId, _to: NodeId, _request: &mut Request) -> Option<Answer> {
        None
    }

    /// Returns true if the request is lost.
    fn loses(&mut self, _request: &Request) -> bool {
        false
    }

    /// Observes a response on its way to the caller.
    fn answer(&mut self, _from: NodeId, _to: NodeId, _answer: &Answer) {}
}

pub enum Delivery {
    Request {
        from: NodeId,
        to: NodeId,
        request: Request,
        reply: Reply,
    },
    /// A response that was passed to its caller.
    Answered,
}

/// The return path for a response.
#[derive(Clone)]
pub struct Reply {
    network: Network,
    from: NodeId,
    to: NodeId,
    lane: Lane,
    waiting: ResponseSlot,
}

impl Reply {
    pub fn send(self, answer: Result<Answer, Refusal>) {
        let node = self.from;
        let answer = answer.map_err(|refusal| PeerError::Refused { node, refusal });
        self.network.lock().send_answer(self.from, self.to, self.lane, answer, self.waiting);
    }

    /// Responds with "connection refused".
    pub fn refuse(self) {
        let node = self.from;
        let error = PeerError::Unreachable { node, reason: "connection refused".into() };
        self.network.lock().send_answer(self.from, self.to, self.lane, Err(error), self.waiting);
    }
}

enum Message {
    Request { from: NodeId, to: NodeId, lane: Lane, request: Request, waiting: ResponseSlot },
    Answer { from: NodeId, to: NodeId, answer: CallResult, waiting: ResponseSlot },
}

/// One direction of an ordered connection.
#[derive(Debug, Clone, Copy, Default)]
struct OrderedLink {
    last_arrival_ms: u64,
    broken_until_ms: u64,
}

struct Inner {
    now_ms: u64,
    random: Random,
    weather: LinkConditions,
    cut: BTreeSet<(NodeId, NodeId)>,
    ordered: BTreeMap<(NodeId, NodeId), OrderedLink>,
    // Keyed by arrival time, then send order.
    under_way: BTreeMap<(u64, u64), Message>,
    sent_count: u64,
    lost_count: u64,
    events: Vec<String>,
    tamper: Option<Box<dyn Tamper>>,
}

/// All links. Cheap to clone.
#[derive(Clone)]
pub struct Network(Arc<Mutex<Inner>>);

impl Network {
    /// Creates a fault-free network.
    #[must_use]
    pub fn new(random: Random) -> Self {
        Self(Arc::new(Mutex::new(Inner {
            now_ms: 0,
            random,
            weather: LinkConditions::CALM,
            cut: BTreeSet::new(),
            ordered: BTreeMap::new(),
            under_way: BTreeMap::new(),
            sent_count: 0,
            lost_count: 0,
            events: Vec::new(),
            tamper: None,
        })))
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        // One thread only; a panic of a node cannot have happened under this lock.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the transport for `node`.
    #[must_use]
    pub fn port(&self, node: NodeId) -> Port {
        Port { network: self.clone(), node }
    }

    pub fn set_conditions(&self, weather: LinkConditions) {
        self.lock().weather = weather;
    }

    /// Drops all messages from `from` to `to`.
    pub fn cut(&self, from: NodeId, to: NodeId) {
        self.lock().cut.insert((from, to));
    }

    /// Restores all links.
    pub fn restore_links(&self) {
        let mut inner = self.lock();
        inner.cut.clear();
        inner.ordered.values_mut().for_each(|ordered| ordered.broken_until_ms = 0);
    }

    /// Lets a test change messages.
    pub fn set_tamper(&self, tamper: Box<dyn Tamper>) {
        self.lock().tamper = Some(tamper);
    }

    /// Messages sent and lost so far.
    #[must_use]
    pub fn counts(&self) -> (u64, u64) {
        let inner = self.lock();
        (inner.sent_count, inner.lost_count)
    }

    /// Returns the trace lines since the last call.
    #[must_use]
    pub fn take_events(&self) -> Vec<String> {
        std::mem::take(&mut self.lock().events)
    }

    /// Advances time and returns the messages that are due. Responses are passed to their callers
    /// immediately.
    #[must_use]
    pub fn advance(&self, now_ms: u64) -> Vec<Delivery> {
        let mut deliveries = Vec::new();
        loop {
            let message = {
                let mut inner = self.lock();
                inner.now_ms = now_ms;
                let is_due = |(at, _): &(u64, u64)| *at <= now_ms;
                match inner.under_way.first_entry() {
                    Some(first) if is_due(first.key()) => first.remove(),
                    Some(_) | None => return deliveries,
                }
            };
            deliveries.push(self.deliver(message));
        }
    }

    fn deliver(&self, message: Message) -> Delivery {
        match message {
            Message::Request { from, to, lane, request, waiting } => {
                let reply = Reply { network: self.clone(), from: to, to: from, lane, waiting };
                Delivery::Request { from, to, request, reply }
            }
            Message::Answer { from, to, answer, waiting } => {
                let mut inner = self.lock();
                if let (Some(tamper), Ok(answer)) = (&mut inner.tamper, &answer) {
                    tamper.answer(from, to, answer);
                }
                drop(inner);
                let waiting = waiting.lock().unwrap_or_else(PoisonError::into_inner).take();
                if let Some(waiting) = waiting {
                    // The caller may have timed out.
                    let _ = waiting.send(answer);
                }
                Delivery::Answered
            }
        }
    }

    /// Resets the connections of a node whose process died. Requests in flight to it fail, and
    /// responses to it are dropped.
    pub fn reset(&self, node: NodeId) {
        let mut inner = self.lock();
        let all = std::mem::take(&mut inner.under_way);
        for (key, message) in all {
            match message {
                Message::Request { from, to, lane, waiting, .. } if to == node => {
                    let reason = "connection reset".to_owned();
                    let error = PeerError::NoAnswer { node, reason };
                    inner.send_answer(to, from, lane, Err(error), waiting);
                }
                // The caller no longer exists.
                Message::Answer { to, .. } if to == node => {}
                other @ (Message::Request { .. } | Message::Answer { .. }) => {
                    inner.under_way.insert(key, other);
                }
            }
        }
    }
}

impl Inner {
    /// Returns the arrival key of a message sent now, or `None` if it is dropped.
    fn arrival(&mut self, link: (NodeId, NodeId), lane: Lane) -> Option<(u64, u64)> {
        let weather = self.weather;
        let mut delay_ms = self.random.between(weather.delay_ms.0, weather.delay_ms.1);
        let is_late = self.random.chance(weather.late_per_mille);
        if is_late {
            delay_ms *= self.random.between(2, 10);
        }
        let mut is_lost = self.random.chance(weather.lost_per_mille) || self.cut.contains(&link);
        let mut arrival_ms = self.now_ms + delay_ms.max(1);
        self.sent_count += 1;
        if lane == Lane::Consensus {
            let again_ms = self.now_ms + self.random.between(20, 800);
            let ordered = self.ordered.entry(link).or_default();
            if self.now_ms < ordered.broken_until_ms {
                is_lost = true;
            } else if is_lost {
                ordered.broken_until_ms = again_ms;
            } else {
                arrival_ms = arrival_ms.max(ordered.last_arrival_ms);

                // Later messages can overtake a late message.
                if !is_late {
                    ordered.last_arrival_ms = arrival_ms;
                }
            }
        }
        if is_lost {
            self.lost_count += 1;
            return None;
        }
        Some((arrival_ms, self.sent_count))
    }

    fn send_request(
        &mut self,
        from: NodeId,
        to: NodeId,
        lane: Lane,
        mut request: Request,
        waiting: ResponseSlot,
    ) {
        let name = name(&request);
        if self.tamper.as_mut().is_some_and(|tamper| tamper.loses(&request)) {
            return self.events.push(format!("net {from} > {to} {name} lost"));
        }

        if let Some(mut tamper) = self.tamper.take() {
            let forged = tamper.request(from, to, &mut request);
            self.tamper = Some(tamper);
            if let Some(answer) = forged {
                self.events.push(format!("net {from} > {to} {name} gets a forged response"));
                return self.send_answer(to, from, lane, Ok(answer), waiting);
            }
        }
        let is_repeated = self.random.chance(self.weather.repeated_per_mille);
        let copies = if is_repeated && lane != Lane::Consensus { 2 } else { 1 };
        for _ in 0..copies {
            let Some(arrival) = self.arrival((from, to), lane) else {
                self.events.push(format!("net {from} > {to} {name} lost"));
                continue;
            };
            self.events.push(format!("net {from} > {to} {name} arrives at {}", arrival.0));
            let (request, waiting) = (request.clone(), Arc::clone(&waiting));
            let message = Message::Request { from, to, lane, request, waiting };
            self.under_way.insert(arrival, message);
        }
    }

    fn send_answer(
        &mut self,
        from: NodeId,
        to: NodeId,
        lane: Lane,
        answer: CallResult,
        waiting: ResponseSlot,
    ) {
        let Some(arrival) = self.arrival((from, to), lane) else { return };
        self.under_way.insert(arrival, Message::Answer { from, to, answer, waiting });
    }
}

fn name(request: &Request) -> String {
    match request {
        Request::Raft { call, body } => {
            let call = match call {
                RaftCall::Vote => "vote",
                RaftCall::PreVote => "pre-vote",
                RaftCall::Append => "append",
                RaftCall::Transfer => "transfer",
            };
            format!("{call} of {} bytes", body.0.len())
        }
        Request::Propose { entry } => format!("proposal of {} bytes", entry.0.len()),
        Request::ReadIndex => "read index".into(),
        Request::Pulse(_) => "pulse".into(),
        Request::TransferLeadership { .. } => "leadership transfer".into(),
        Request::Rejoin { .. } => "rejoin".into(),
        Request::SnapshotBegin { bytes, .. } => format!("snapshot of {bytes} bytes"),
        Request::SnapshotPiece { offset, .. } => format!("snapshot piece at {offset}"),
        Request::SnapshotInstall { .. } => "snapshot install".into(),
        Request::BlobsStored { digests } => format!("query for {} blobs", digests.len()),
        Request::BlobPiece { offset, .. } => format!("blob piece at {offset}"),
        Request::BlobRead { offset, .. } => format!("blob read at {offset}"),
        Request::BlobDifference { bytes, .. } => {
            format!("blob difference of {} bytes", bytes.0.len())
        }
        Request::BlobBatch { blobs } => format!("batch of {} blobs", blobs.len()),
        Request::BlobBatchRead { digests } => format!("read of {} blobs", digests.len()),
        Request::DerivedRead { offset, .. } => format!("derived result at {offset}"),
        Request::Ask { question } => format!("query of {} bytes", question.0.len()),
    }
}

/// One node's transport.
#[derive(Clone)]
pub struct Port {
    network: Network,
    node: NodeId,
}

impl Transport for Port {
    fn call(
        &self,
        to: NodeId,
        lane: Lane,
        request: Request,
        timeout: Duration,
    ) -> Boxed<'_, CallResult> {
        Box::pin(async move {
            let (sender, receiver) = oneshot::channel();
            let waiting: ResponseSlot = Arc::new(Mutex::new(Some(sender)));
            self.network.lock().send_request(self.node, to, lane, request, waiting);
            let answered = tokio::time::timeout(timeout, async {
                match receiver.await {
                    Ok(answer) => answer,
                    // The message was dropped, so wait for the timeout.
                    Err(_) => std::future::pending().await,
                }
            });
            let reason = || "request timed out".to_owned();
            answered
                .await
                .unwrap_or_else(|_| Err(PeerError::NoAnswer { node: to, reason: reason() }))
        })
    }
}
