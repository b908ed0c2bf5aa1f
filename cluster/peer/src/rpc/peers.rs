//! The client side: one connection per peer and lane, opened on first use and reopened after a
//! failure.
//!
//! An unreachable peer is retried with backoff (`limits::RECONNECT`). Calls during the backoff fail
//! immediately, and the first call after the backoff reconnects. A connection attempt continues
//! after its caller cancels, so that the next call can use the connection.
//!
//! After a certificate rotation, a connection stays in use until its replacement is ready. Calls in
//! flight complete on the old connection.

use std::collections::HashMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use kedge_model::tokens::NodeId;
use parking_lot::{Mutex, MutexGuard};
use tarpc::client::RpcError;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use super::book::Book;
use super::connection::{CallCounters, Connection, NoConnection, connect};
use super::frame::{Ask, FrameError, TIMEOUT_MS_MAX};
use super::metrics::{LaneCalls, PerLane};
use super::tls::TlsState;
use super::wire::{Answer, Lane, PeerError, Refusal, Request};
use super::{Boxed, Transport};
use crate::limits::RECONNECT;

/// Margin for the RPC library's deadline. The local timeout must fire first, because it sends the
/// cancellation to the peer.
const DEADLINE_SPARE: Duration = Duration::from_secs(1);

/// Connections to peers. Cheap to clone; all clones share the connections.
#[derive(Clone)]
pub struct Peers {
    inner: Arc<Inner>,
}

struct Inner {
    tls: Arc<TlsState>,
    book: Arc<Book>,
    slots: Mutex<HashMap<(NodeId, Lane), Arc<Slot>>>,
    lanes: Arc<PerLane<LaneCalls>>,
}

/// The connection to one peer on one lane.
struct Slot {
    node: NodeId,
    counters: CallCounters,
    state: Mutex<State>,
    /// Queues the callers that wait for a connection, so that their calls are sent in order.
    turn: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct State {
    current: Option<Arc<Connection>>,
    /// The attempt in progress. Resolves once `current` or `retry_at` is set.
    connecting: Option<Shared<BoxFuture<'static, ()>>>,
    failures: u32,
    retry_at: Option<Instant>,
    /// Why the last attempt failed.
    reason: Option<NoConnection>,
    /// The peer was dropped; remaining holders of the slot get no connection.
    is_dropped: bool,
}

impl std::fmt::Debug for Peers {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "Peers({} connections)", self.inner.slots().len())
    }
}

impl Peers {
    /// Creates a client that uses the addresses in `book` and the credentials in `tls`.
    #[must_use]
    pub fn new(tls: Arc<TlsState>, book: Arc<Book>) -> Self {
        let (slots, lanes) = (Mutex::default(), Arc::default());
        Self { inner: Arc::new(Inner { tls, book, slots, lanes }) }
    }

    /// Closes all connections to a removed node and clears its backoff. Calls in flight get no
    /// response.
    pub fn drop_peer(&self, node: NodeId) {
        let mut slots = self.inner.slots();
        for lane in Lane::ALL {
            if let Some(slot) = slots.remove(&(node, lane)) {
                slot.drop_all();
            }
        }
    }

    pub fn close(&self) {
        for (_, slot) in self.inner.slots().drain() {
            slot.drop_all();
        }
    }

    #[must_use]
    pub fn is_connected(&self, node: NodeId, lane: Lane) -> bool {
        let slot = self.inner.slots().get(&(node, lane)).cloned();
        slot.is_some_and(|slot| slot.state().current.as_ref().is_some_and(|c| c.is_open()))
    }

    /// Returns the error of the last connection attempt, or `None` if it succeeded.
    #[must_use]
    pub fn last_failure(&self, node: NodeId, lane: Lane) -> Option<String> {
        let slot = self.inner.slots().get(&(node, lane)).cloned()?;
        let state = slot.state();
        state.reason.as_ref().map(|reason| match reason {
            NoConnection::Unreachable(reason) => reason.clone(),
            NoConnection::Refused(refusal) => format!("refused: {refusal}"),
        })
    }

    /// Returns a lane's call counters.
    #[must_use]
    pub fn calls(&self, lane: Lane) -> &LaneCalls {
        self.inner.lanes.get(lane)
    }
}

impl Transport for Peers {
    fn call(
        &self,
        to: NodeId,
        lane: Lane,
        request: Request,
        timeout: Duration,
    ) -> Boxed<'_, Result<Answer, PeerError>> {
        Box::pin(self.inner.call(to, lane, request, timeout))
    }
}

impl Inner {
    fn slots(&self) -> MutexGuard<'_, HashMap<(NodeId, Lane), Arc<Slot>>> {
        self.slots.lock()
    }

    fn slot(&self, node: NodeId, lane: Lane) -> Arc<Slot> {
        let new = || {
            let counters = CallCounters { lanes: Arc::clone(&self.lanes), lane };
            let (state, turn) = (Mutex::default(), tokio::sync::Mutex::default());
            Arc::new(Slot { node, counters, state, turn })
        };
        Arc::clone(self.slots().entry((node, lane)).or_insert_with(new))
    }

    async fn call(
        &self,
        node: NodeId,
        lane: Lane,
        request: Request,
        timeout: Duration,
    ) -> Result<Answer, PeerError> {
        let slot = self.slot(node, lane);
        let counters = slot.counters.get();
        counters.calls.add(1);
        let timeout = timeout.min(Duration::from_millis(TIMEOUT_MS_MAX.into()));
        let until = Instant::now() + timeout;
        let result = match slot.connection(self, until).await {
            Ok(connection) => slot.send_request(&connection, request, until).await,
            Err(NoConnection::Unreachable(reason)) => Err(PeerError::Unreachable { node, reason }),
            Err(NoConnection::Refused(refusal)) => Err(PeerError::Refused { node, refusal }),
        };
        counters.count(&result);
        result
    }
}

impl Slot {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    fn drop_all(&self) {
        let mut state = self.state();
        state.is_dropped = true;
        if let Some(connection) = state.current.take() {
            connection.close();
        }
    }

    /// Returns a connection, opening one if necessary.
    async fn connection(
        self: &Arc<Self>,
        peers: &Inner,
        until: Instant,
    ) -> Result<Arc<Connection>, NoConnection> {
        // Callers that are already waiting go first.
        if let Ok(_turn) = self.turn.try_lock()
            && let Some(found) = self.ready_connection(peers)
        {
            return found;
        }
        let late = || NoConnection::Unreachable("timed out waiting for a connection".to_owned());
        let _turn = timeout_at(until, self.turn.lock()).await.map_err(|_| late())?;
        loop {
            if let Some(found) = self.ready_connection(peers) {
                return found;
            }
            let connecting = self.begin(peers);
            timeout_at(until, connecting).await.map_err(|_| late())?;
        }
    }

    /// Returns a connection or an error if either is available without waiting.
    fn ready_connection(
        self: &Arc<Self>,
        peers: &Inner,
    ) -> Option<Result<Arc<Connection>, NoConnection>> {
        let mut state = self.state();
        if state.is_dropped {
            return Some(Err(NoConnection::Unreachable("the peer was dropped".to_owned())));
        }
        if let Some(connection) = state.current.clone().filter(|found| found.is_open()) {
            // A closing connection accepts no new calls. A stale connection accepts calls until it
            // is replaced.
            if !connection.is_closing() {
                let is_stale = connection.is_stale(peers.tls.configs().generation);
                drop(state);
                if is_stale {
                    self.replace(peers);
                }
                return Some(Ok(connection));
            }
            state.current = None;
        }
        let is_early = state.retry_at.is_some_and(|at| Instant::now() < at);
        if state.connecting.is_some() || !is_early {
            return None;
        }
        let broke =
            || NoConnection::Unreachable("the last connection failed immediately".to_owned());
        Some(Err(state.reason.clone().unwrap_or_else(broke)))
    }

    /// Replaces a stale connection, unless a backoff is in effect.
    fn replace(self: &Arc<Self>, peers: &Inner) {
        let is_early = self.state().retry_at.is_some_and(|at| Instant::now() < at);
        if !is_early {
            drop(self.begin(peers));
        }
    }

    /// Starts a connection attempt, or returns the attempt that is already in progress.
    fn begin(self: &Arc<Self>, peers: &Inner) -> Shared<BoxFuture<'static, ()>> {
        let mut state = self.state();
        if let Some(connecting) = &state.connecting {
            return connecting.clone();
        }
        let candidates = peers.book.candidates(self.node);
        let (configs, counters) = (peers.tls.configs(), self.counters.clone());
        let slot = Arc::clone(self);
        let attempt = kedge_task::spawn(async move {
            let result = connect(slot.node, candidates, configs, counters).await;
            let closing = result.as_ref().ok().map(|connection| connection.closing.clone());
            slot.finish(result);
            if let Some(closing) = closing {
                kedge_task::spawn(retire(Arc::downgrade(&slot), closing));
            }
        });
        // A panic in the attempt is not logged elsewhere and must not leave callers waiting.
        let slot = Arc::downgrade(self);
        let connecting = async move {
            if attempt.await.is_err()
                && let Some(slot) = slot.upgrade()
            {
                slot.finish(Err(NoConnection::Unreachable("connecting failed".to_owned())));
            }
        };
        let connecting = connecting.boxed().shared();
        state.connecting = Some(connecting.clone());
        connecting
    }

    fn finish(&self, result: Result<Connection, NoConnection>) {
        let mut state = self.state();
        state.connecting = None;
        match result {
            Ok(connection) => {
                self.counters.get().connections.add(1);
                if state.reason.take().is_some() {
                    let (peer, lane) = (self.node.0, self.counters.lane.as_str());
                    tracing::debug!(peer, lane, "peer reachable again");
                }
                if state.is_dropped {
                    return connection.close();
                }
                // A connection counts as a failure until it delivers a response.
                state.failures = state.failures.saturating_add(1);
                let retry_at = Instant::now() + RECONNECT.after(state.failures);
                state.retry_at = (state.failures > 1).then_some(retry_at);
                state.current = Some(Arc::new(connection));
            }
            Err(reason) => {
                self.counters.get().connection_failures.add(1);
                if state.reason.as_ref() != Some(&reason) {
                    tracing::debug!(
                        peer = self.node.0,
                        lane = self.counters.lane.as_str(),
                        ?reason,
                        "peer unreachable"
                    );
                }
                state.failures = state.failures.saturating_add(1);
                state.retry_at = Some(Instant::now() + RECONNECT.after(state.failures));
                state.reason = Some(reason);
            }
        }
    }

    async fn send_request(
        &self,
        connection: &Arc<Connection>,
        request: Request,
        until: Instant,
    ) -> Result<Answer, PeerError> {
        let node = self.node;
        let no_answer = |reason: String| Err(PeerError::NoAnswer { node, reason });
        let mut context = tarpc::context::current();
        context.deadline = (until + DEADLINE_SPARE).into_std();
        connection.traffic.record_request();
        let outcome = timeout_at(until, connection.calls.call(context, Ask(request))).await;
        match outcome {
            Ok(Ok(outcome)) => {
                self.proven(connection);
                outcome.map_err(|refusal| PeerError::Refused { node, refusal })
            }
            Ok(Err(RpcError::Send(error))) => {
                let refusal = match error.downcast::<FrameError>() {
                    Ok(error) => Refusal::Bad(error.to_string()),
                    Err(error) => return no_answer(error.to_string()),
                };
                Err(PeerError::Refused { node, refusal })
            }
            Ok(Err(RpcError::Server(error))) => no_answer(error.to_string()),
            Ok(Err(RpcError::Shutdown)) => no_answer("the connection ended".to_owned()),
            Ok(Err(RpcError::Channel(error))) => {
                no_answer(format!("the connection failed: {}", source_of(&error)))
            }
            Ok(Err(RpcError::DeadlineExceeded)) | Err(_) => {
                if connection.is_silent() {
                    connection.close();
                }
                no_answer("timed out".to_owned())
            }
        }
    }

    /// Resets the backoff after the connection's first response.
    fn proven(&self, connection: &Connection) {
        if !connection.is_proven.swap(true, Ordering::AcqRel) {
            let mut state = self.state();
            (state.failures, state.retry_at) = (0, None);
        }
    }
}

/// Releases a closing connection, so that it ends once its calls in flight complete.
async fn retire(slot: Weak<Slot>, closing: CancellationToken) {
    closing.cancelled().await;
    if let Some(slot) = slot.upgrade() {
        let mut state = slot.state();
        state.current = state.current.take().filter(|connection| !connection.is_closing());
    }
}

/// Returns the root cause of an RPC library error.
fn source_of(error: &dyn std::error::Error) -> String {
    let mut last = error;
    while let Some(source) = last.source() {
        last = source;
    }
    last.to_string()
}
