//! Streams changes to an account's images, jobs and vulnerability data as [server-sent events].
//!
//! Every node applies every log entry, and an event's ID is its log index. A client that loses its
//! connection can therefore resume on any node with the last ID that it received. An event reports
//! that an object changed, together with the object's current state. The journal is bounded, so a
//! client that falls too far behind receives `missed` and must reload.
//!
//! `streams` limits the number of open streams.
//!
//! [server-sent events]: https://html.spec.whatwg.org/multipage/server-sent-events.html

mod streams;

use self::streams::{Slot, Streams};
use crate::Context;
use crate::access::credentials::login;
use crate::access::logins::{self, Credentials};
use crate::access::{authentication, sessions};
use crate::assets::images::anchore::analysis_status;
use crate::context::WeakContext;
use crate::error::AppError;
use crate::handler::{Handlers, Request, Response};
use crate::identity::{Identity, Need};
use crate::limits::{
    STREAM_CHECK_INTERVAL, STREAM_JOURNAL_ENTRIES_MAX, STREAM_KEEP_ALIVE_INTERVAL,
};
use crate::system::jobs::kedge::job;
use crate::system::probes;
use bytes::Bytes;
use http::HeaderName;
use kedge_actors::runtime::periodic::{RunsOn, Schedule, Task, Work};
use kedge_actors::tree::Group;
use kedge_api::kedge::stream::{
    AnalysisNews, ImageNews, JobNews, LayerNews, Operations, StreamEvents, StreamQuery,
};
use kedge_artifact::digest::Digest;
use kedge_cluster::{Change, Handle};
use kedge_model::event::{Event, LiveUpdate};
use kedge_model::image::AnalysisState;
use kedge_model::job::Job;
use kedge_model::permission::Permission;
use kedge_model::progress::{Layer, Progress};
use kedge_model::tokens::{AccountName, JobId};
use kedge_state::account::{self, AccountKey};
use kedge_state::{image, job};
use parking_lot::Mutex;
use serde::Serialize;
use std::collections::{HashMap, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use tokio::sync::broadcast;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::watch;
use tokio::time::Instant;

const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");
/// Disables response buffering in nginx.
const ACCEL_BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");
/// Sets the client's reconnection delay, in milliseconds.
const PREAMBLE: &str = "retry: 2000\n\n";
/// A comment, which browsers ignore.
const KEEP_ALIVE: &str = ":\n\n";

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add_http(stream_events)
}

async fn stream_events(
    cx: &Context,
    mut request: Request,
    StreamEvents { query }: StreamEvents,
) -> Result<Response, AppError> {
    let StreamQuery { after } = query;
    let identity = request.take_caller()?;
    let headers = &request.headers;
    let last_id = headers.get(LAST_EVENT_ID).and_then(|value| value.to_str().ok()?.parse().ok());
    let credentials = login(headers, request.client).ok_or(AppError::Unauthenticated)?;
    cx.allow(&identity, Permission::ListImages)?;
    let stream =
        EventStream::open(cx, identity, credentials, request.client.address, last_id.or(after))?;
    let events = futures::stream::unfold(stream, |mut stream| async move {
        let (index, update) = stream.next().await?;
        Some((Ok(Bytes::from(encode(index, update))), stream))
    });
    let preamble = futures::stream::once(async { Ok(Bytes::from_static(PREAMBLE.as_bytes())) });
    Ok(Response::stream("text/event-stream", futures::StreamExt::chain(preamble, events))
        .with_header(ACCEL_BUFFERING, "no"))
}

fn encode(index: Option<u64>, update: Update) -> String {
    match update {
        Update::Image(digest, state) => {
            let (image_digest, analysis_status) = (digest, state.map(analysis_status));
            format_event(index, "image", &ImageNews { image_digest, analysis_status })
        }
        Update::Job(row) => {
            let row = job(*row);
            let data =
                JobNews { id: row.id, kind: row.kind, subject: row.subject, state: row.state };
            format_event(index, "job", &data)
        }
        Update::Analysis(progress) => {
            let layer = |layer: &Layer| LayerNews {
                size: layer.size_bytes,
                read: layer.read_bytes,
                done: layer.is_done,
            };
            let layers = progress.layers.iter().map(layer).collect();
            let image_digest = progress.digest;
            format_event(index, "analysis", &AnalysisNews { image_digest, layers })
        }
        Update::Data => format_event(index, "data", &()),
        Update::Missed => format_event(index, "missed", &()),
        Update::KeepAlive => KEEP_ALIVE.to_owned(),
    }
}

/// Formats one event. Compact JSON contains no line breaks, which would end the event.
fn format_event(index: Option<u64>, name: &str, data: &impl Serialize) -> String {
    let data = serde_json::to_string(data).unwrap_or_default();
    let id = index.map(|index| format!("id: {index}\n")).unwrap_or_default();
    format!("{id}event: {name}\ndata: {data}\n\n")
}

/// A change in the journal, which all accounts share.
#[derive(Debug, Clone)]
enum Entry {
    Image(AccountKey, Digest),
    Job(AccountKey, JobId),
    Analysis(AccountKey, Arc<Progress>),
    Data,
    Missed,
}

/// An event for one client.
#[derive(Debug, Clone)]
pub(crate) enum Update {
    /// The state is `None` if the image was deleted.
    Image(Digest, Option<AnalysisState>),
    Job(Box<Job>),
    Analysis(Arc<Progress>),
    /// New vulnerability data was activated.
    Data,
    /// Changes were lost, so the client must reload.
    Missed,
    KeepAlive,
}

/// The most recent changes to this node's state.
pub(crate) struct Journal {
    buffer: Mutex<Buffer>,
    /// The total number of entries ever added. An update wakes all streams.
    count: watch::Sender<u64>,
    streams: Streams,
    /// The subscription for the task's first run, which has all changes since startup.
    first_subscription: Mutex<Option<broadcast::Receiver<Change>>>,
}

#[derive(Default)]
struct Buffer {
    /// The log index from which the buffer is complete.
    first_index: u64,
    /// Each entry with its log index.
    entries: VecDeque<(u64, Entry)>,
    evicted_count: u64,
    /// The latest progress of each running analysis.
    running: HashMap<(AccountName, Digest), Arc<Progress>>,
}

impl Default for Journal {
    fn default() -> Self {
        Self {
            buffer: Mutex::default(),
            count: watch::Sender::new(0),
            streams: Streams::default(),
            first_subscription: Mutex::default(),
        }
    }
}

impl Buffer {
    fn add(&mut self, index: u64, change: Entry) {
        match &change {
            Entry::Analysis(_, progress) => {
                let key = (progress.account.clone(), progress.digest);
                self.running.insert(key, Arc::clone(progress));
            }
            Entry::Image(account, digest) => {
                self.running.remove(&(account.name.clone(), *digest));
            }
            Entry::Missed => self.running.clear(),
            Entry::Job(..) | Entry::Data => {}
        }
        self.entries.push_back((index, change));
        if self.entries.len() > STREAM_JOURNAL_ENTRIES_MAX
            && let Some((index, _)) = self.entries.pop_front()
        {
            self.first_index = index + 1;
            self.evicted_count += 1;
        }
    }

    fn count(&self) -> u64 {
        self.evicted_count + self.entries.len() as u64
    }

    /// Returns the position at which a client resumes after log index `index`, or `None` if entries
    /// may be missing. Entries at `index` itself are repeated, because several can share an index.
    fn resume_position(&self, index: u64) -> Option<u64> {
        let seen =
            self.entries.iter().take_while(|(entry_index, _)| *entry_index < index).count() as u64;
        (index >= self.first_index).then_some(self.evicted_count + seen)
    }
}

impl Journal {
    fn add(&self, index: u64, change: Entry) {
        let count = {
            let mut buffer = self.buffer.lock();
            buffer.add(index, change);
            buffer.count()
        };
        self.count.send_replace(count);
    }

    /// Makes every stream check whether it may continue.
    pub(crate) fn wake(&self) {
        self.count.send_modify(|_| {});
    }
}

/// Starts the task that records changes in the journal.
pub(crate) fn start(cx: &Context) {
    let journal = &cx.activity.journal;
    // Subscribe before reading the index, so that no change after that index is lost.
    *journal.first_subscription.lock() = Some(cx.handle().changes());
    journal.buffer.lock().first_index = applied_index(cx) + 1;

    let task = Task {
        name: "record_changes",
        schedule: Schedule::Once,
        runs_on: RunsOn::AllNodes,
        failure: "failed to record changes for event streams",
        work: Work::single(&cx.downgrade(), |weak| {
            Box::pin(async {
                record_changes(weak).await;
                Ok(0)
            })
        }),
    };
    cx.system().tree().add(Group::Maintenance, task);
}

fn applied_index(cx: &Context) -> u64 {
    cx.handle().metrics().applied_index.unwrap_or_default()
}

/// Returns a subscription, and the index of the last change before it.
fn subscribe(cx: &Context) -> (broadcast::Receiver<Change>, u64) {
    let journal = &cx.activity.journal;
    let first_subscription = journal.first_subscription.lock().take();
    if let Some(changes) = first_subscription {
        return (changes, journal.buffer.lock().first_index - 1);
    }

    // The task was restarted, and changes may have happened in the meantime.
    let changes = cx.handle().changes();
    let index = applied_index(cx);
    journal.add(index, Entry::Missed);
    (changes, index)
}

/// Runs until the context is dropped.
async fn record_changes(weak: &WeakContext) {
    let Some((mut changes, mut last)) = weak.upgrade().map(|cx| subscribe(&cx)) else { return };
    loop {
        let change = changes.recv().await;
        let Some(cx) = weak.upgrade() else { return };
        let (index, entry) = match change {
            Ok(Change { index, event }) => (index, to_entry(cx.handle(), event)),
            Err(RecvError::Lagged(_)) => (last, Some(Entry::Missed)),
            Err(RecvError::Closed) => return,
        };

        last = last.max(index);
        if let Some(entry) = entry {
            cx.activity.journal.add(index, entry);
        }
    }
}

fn to_entry(handle: &Handle, event: Option<Event>) -> Option<Entry> {
    let key = |name: &AccountName| handle.read(|view| account::key(view, name));
    match event {
        None => Some(Entry::Missed),
        Some(Event::ImageChanged { account, digest }) => {
            Some(key(&account).map_or(Entry::Missed, |key| Entry::Image(key, digest)))
        }
        Some(Event::LiveUpdate(LiveUpdate::Job(account, job))) => {
            Some(key(&account).map_or(Entry::Missed, |key| Entry::Job(key, job)))
        }
        Some(Event::LiveUpdate(LiveUpdate::Analysis(progress))) => {
            let owner = key(&progress.account);
            Some(owner.map_or(Entry::Missed, |key| Entry::Analysis(key, Arc::new(*progress))))
        }
        Some(Event::GenerationActivated) => Some(Entry::Data),
        Some(Event::JobReady(_) | Event::Recorded | Event::ClusterChanged) => None,
    }
}

/// One client's stream of an account's changes.
pub(crate) struct EventStream {
    cx: Context,
    identity: Identity,
    /// Excludes the changes of an earlier account with the same name.
    account: AccountKey,
    credentials: Credentials,
    address: Option<IpAddr>,
    /// The number of journal entries consumed, including evicted entries.
    position: u64,
    /// Updates to send before any journal entry.
    initial: Vec<Update>,
    count: watch::Receiver<u64>,
    /// The version of the users and accounts at the last check of the credentials.
    caller_changes: u64,
    /// The time of that check. Sessions and keys also expire without a state change.
    checked_at: Instant,
    _slot: Slot,
}

impl EventStream {
    /// Opens a stream that resumes at the log index `after`, or starts with the next change.
    ///
    /// # Errors
    /// 429 if the user or the account has too many streams, and 503 if the node has.
    fn open(
        cx: &Context,
        identity: Identity,
        credentials: Credentials,
        address: Option<IpAddr>,
        after: Option<u64>,
    ) -> Result<Self, AppError> {
        let account = cx.account_key(&identity.account)?;
        let journal = &cx.activity.journal;
        let slot = journal.streams.open(&identity)?;
        let count = journal.count.subscribe();
        let buffer = journal.buffer.lock();
        let running =
            buffer.running.iter().filter(|((account, _), _)| *account == identity.account);
        let mut initial: Vec<Update> =
            running.map(|(_, progress)| Update::Analysis(Arc::clone(progress))).collect();
        let position = match after.map(|index| buffer.resume_position(index)) {
            Some(Some(position)) => position,
            Some(None) => {
                initial.push(Update::Missed);
                buffer.count()
            }
            None => buffer.count(),
        };
        drop(buffer);
        Ok(Self {
            caller_changes: cx.handle().caller_changes(),
            checked_at: Instant::now(),
            cx: cx.clone(),
            identity,
            account,
            credentials,
            address,
            position,
            initial,
            count,
            _slot: slot,
        })
    }

    /// Returns the next update and its log index, or `None` if the client has lost access or the
    /// node is shutting down.
    async fn next(&mut self) -> Option<(Option<u64>, Update)> {
        if let Some(update) = self.initial.pop() {
            return Some((None, update));
        }
        let keep_alive_at = Instant::now() + STREAM_KEEP_ALIVE_INTERVAL;
        loop {
            if probes::is_draining(&self.cx) || !self.may_continue().await {
                return None;
            }
            self.count.borrow_and_update();
            while let Some((index, entry)) = self.next_entry() {
                if let Some(update) = self.resolve(entry) {
                    return Some((Some(index), update));
                }
            }
            match tokio::time::timeout_at(keep_alive_at, self.count.changed()).await {
                Ok(Ok(())) => {}
                Ok(Err(_)) => return None,
                Err(_) => {
                    return self.may_continue().await.then_some((None, Update::KeepAlive));
                }
            }
        }
    }

    async fn may_continue(&mut self) -> bool {
        let changes = self.cx.handle().caller_changes();
        if changes == self.caller_changes && self.checked_at.elapsed() < STREAM_CHECK_INTERVAL {
            return self.has_permission();
        }

        self.caller_changes = changes;
        self.checked_at = Instant::now();
        // If the check fails with an error, the stream ends and the client reconnects.
        let is_same_account =
            self.cx.account_key(&self.account.name).is_ok_and(|key| key == self.account);
        is_same_account && self.is_authorized().await.unwrap_or(false)
    }

    /// Checks the credentials and the permission again. This does not count as session activity.
    async fn is_authorized(&self) -> Result<bool, AppError> {
        let cx = &self.cx;
        let is_authenticated = match &self.credentials {
            Credentials::Session(cookie) => match sessions::session(cx, cookie)? {
                Some(session) => authentication::login(cx, &session.user)?
                    .is_some_and(|login| login.password_tag() == session.password),
                None => false,
            },
            Credentials::Basic(..) | Credentials::Bearer(_) => {
                logins::log_in(cx, &self.credentials, self.address).await.is_ok()
            }
        };
        Ok(is_authenticated && self.has_permission())
    }

    /// A role can expire at any time.
    fn has_permission(&self) -> bool {
        let need = Need::In(self.identity.account.clone(), Permission::ListImages);
        self.cx.authorize(&self.identity, &need).is_ok()
    }

    /// Returns the next journal entry of any account.
    fn next_entry(&mut self) -> Option<(u64, Entry)> {
        let buffer = self.cx.activity.journal.buffer.lock();
        if self.position < buffer.evicted_count {
            self.position = buffer.count();
            return Some((buffer.entries.back().map_or(0, |(index, _)| *index), Entry::Missed));
        }
        let offset = usize::try_from(self.position - buffer.evicted_count).ok()?;
        let entry = buffer.entries.get(offset)?.clone();
        self.position += 1;
        Some(entry)
    }

    /// Reads the current state for an entry of this account. A failed read is skipped, and the
    /// object's next change reports the state.
    fn resolve(&self, entry: Entry) -> Option<Update> {
        let (cx, own) = (&self.cx, &self.account);
        match entry {
            Entry::Image(account, digest) if account == *own => {
                let image = cx.handle().read(|view| image::brief(view, &own.name, &digest)).ok()?;
                Some(Update::Image(digest, image.map(|image| image.analysis)))
            }
            Entry::Job(account, id) if account == *own => {
                cx.allow(&self.identity, Permission::ListJobs).ok()?;
                let job = cx.handle().read(|view| job::get(view, id)).ok()??;
                Some(Update::Job(Box::new(job)))
            }
            Entry::Analysis(account, progress) if account == *own => {
                Some(Update::Analysis(progress))
            }
            Entry::Image(..) | Entry::Job(..) | Entry::Analysis(..) => None,
            Entry::Data => Some(Update::Data),
            Entry::Missed => Some(Update::Missed),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_encoded_as_text() {
        let digest = Digest::of(b"image");
        let text = encode(Some(7), Update::Image(digest, None));
        let data = format!("{{\"image_digest\":\"{digest}\"}}");
        assert_eq!(text, format!("id: 7\nevent: image\ndata: {data}\n\n"));
        assert_eq!(encode(None, Update::Missed), "event: missed\ndata: null\n\n");
        assert_eq!(encode(None, Update::KeepAlive), ":\n\n");
    }

    #[test]
    fn reconnecting_client_resumes_at_its_last_index() {
        let mut changes = Buffer { first_index: 11, ..Buffer::default() };
        for index in [11, 11, 12, 20] {
            changes.add(index, Entry::Data);
        }
        let after = |index| changes.resume_position(index);
        assert_eq!(
            [after(11), after(12), after(20), after(21)],
            [Some(0), Some(2), Some(3), Some(4)]
        );
        assert_eq!(after(10), None, "the journal starts after this index");
    }

    #[test]
    fn oldest_entries_are_evicted() {
        let mut changes = Buffer::default();
        for index in 0..=STREAM_JOURNAL_ENTRIES_MAX as u64 {
            changes.add(index, Entry::Data);
        }
        assert_eq!((changes.entries.len(), changes.first_index), (STREAM_JOURNAL_ENTRIES_MAX, 1));
        assert_eq!(changes.count(), STREAM_JOURNAL_ENTRIES_MAX as u64 + 1);
        assert_eq!((changes.resume_position(0), changes.resume_position(1)), (None, Some(1)));
    }
}
