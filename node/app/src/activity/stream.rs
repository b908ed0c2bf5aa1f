//! What happens in an account, for those who follow it: images, jobs, vulnerability data.
//!
//! Every node applies every entry of the log, so each can tell, under the same numbers: who loses a node
//! goes on at another one with the number of the last thing they heard of. What is told is that something
//! changed and how it is now; it is not kept for ever, and who missed something is told to read again.

pub(crate) mod kedge;
mod streams;

use self::streams::{Slot, Streams};
use crate::Context;
use crate::access::authentication;
use crate::access::logins;
use crate::access::logins::Credentials;
use crate::access::sessions;
use crate::error::AppError;
use crate::identity::{Identity, Need};
use crate::limits::{CHANGES_KEPT_MAX, FOLLOWER_INTERVAL};
use crate::system::probes;
use kedge_artifact::digest::Digest;
use kedge_cluster::{Change, Handle};
use kedge_model::event::{Event, LiveUpdate};
use kedge_model::image::AnalysisState;
use kedge_model::job::Job;
use kedge_model::permission::Permission;
use kedge_model::progress::Progress;
use kedge_model::tokens::{AccountName, JobId};
use kedge_state::account::{self, AccountKey};
use kedge_state::{image, job};
use parking_lot::Mutex;
use std::collections::{HashMap, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::watch;
use tokio::time::Instant;

/// Something that happened, as it is kept.
#[derive(Debug, Clone)]
enum Kept {
    Image(AccountKey, Digest),
    Job(AccountKey, JobId),
    Analysis(AccountKey, Arc<Progress>),
    Data,
    Missed,
}

/// What a follower is told.
#[derive(Debug, Clone)]
pub(crate) enum News {
    /// An image changed; without a state it is not there any more.
    Image(Digest, Option<AnalysisState>),
    /// A job changed.
    Job(Box<Job>),
    /// An analysis went on.
    Analysis(Arc<Progress>),
    /// Other vulnerability data is in use.
    Data,
    /// Something was missed: whatever is shown must be read again.
    Missed,
    /// Nothing happened for a while.
    Quiet,
}

/// The last changes of this node's state.
pub(crate) struct Journal {
    kept: Mutex<Changes>,
    /// How many there were; changes wake the followers.
    count: watch::Sender<u64>,
    streams: Streams,
}

#[derive(Default)]
struct Changes {
    /// The place in the log from which on everything is here.
    since: u64,
    /// With their places in the log.
    all: VecDeque<(u64, Kept)>,
    /// How many there were before the first of them.
    before: u64,
    /// Analyses that run.
    running: HashMap<(AccountName, Digest), Arc<Progress>>,
}

impl Default for Journal {
    fn default() -> Self {
        Self { kept: Mutex::default(), count: watch::Sender::new(0), streams: Streams::default() }
    }
}

impl Changes {
    fn add(&mut self, index: u64, change: Kept) {
        match &change {
            Kept::Analysis(_, progress) => {
                let key = (progress.account.clone(), progress.digest);
                self.running.insert(key, Arc::clone(progress));
            }
            Kept::Image(account, digest) => {
                self.running.remove(&(account.name.clone(), *digest));
            }
            Kept::Missed => self.running.clear(),
            Kept::Job(..) | Kept::Data => {}
        }
        self.all.push_back((index, change));
        if self.all.len() > CHANGES_KEPT_MAX
            && let Some((index, _)) = self.all.pop_front()
        {
            self.since = index + 1;
            self.before += 1;
        }
    }

    fn count(&self) -> u64 {
        self.before + self.all.len() as u64
    }

    /// The first thing after what somebody heard last; `None` when something may be missing. What happened
    /// in the same place of the log is told again.
    fn after(&self, index: u64) -> Option<u64> {
        let seen = self.all.iter().take_while(|(own, _)| *own < index).count() as u64;
        (index >= self.since).then_some(self.before + seen)
    }
}

impl Journal {
    fn add(&self, index: u64, change: Kept) {
        let count = {
            let mut kept = self.kept.lock();
            kept.add(index, change);
            kept.count()
        };
        self.count.send_replace(count);
    }

    /// Lets every follower look whether they may go on.
    pub(crate) fn wake(&self) {
        self.count.send_modify(|_| {});
    }
}

/// Keeps what happens, as long as the use cases are there.
pub(crate) fn start(cx: &Context) {
    let weak = cx.downgrade();
    let handle = cx.system().handle();
    // In this order: what is applied in between is told, and is after the place.
    let mut changes = handle.changes();
    let applied = handle.metrics().applied_index.unwrap_or_default();
    cx.activity.journal.kept.lock().since = applied + 1;
    kedge_task::spawn(async move {
        let mut last = applied;
        loop {
            let change = changes.recv().await;
            let Some(cx) = weak.upgrade() else { return };
            let (index, kept) = match change {
                Ok(Change { index, event }) => (index, kept(cx.system().handle(), event)),
                Err(RecvError::Lagged(_)) => (last, Some(Kept::Missed)),
                Err(RecvError::Closed) => return,
            };
            last = last.max(index);
            if let Some(kept) = kept {
                cx.activity.journal.add(index, kept);
            }
        }
    });
}

fn kept(handle: &Handle, event: Option<Event>) -> Option<Kept> {
    let key = |name: &AccountName| handle.read(|view| account::key(view, name));
    match event {
        None => Some(Kept::Missed),
        Some(Event::ImageChanged { account, digest }) => {
            Some(key(&account).map_or(Kept::Missed, |key| Kept::Image(key, digest)))
        }
        Some(Event::LiveUpdate(LiveUpdate::Job(account, job))) => {
            Some(key(&account).map_or(Kept::Missed, |key| Kept::Job(key, job)))
        }
        Some(Event::LiveUpdate(LiveUpdate::Analysis(progress))) => {
            let owner = key(&progress.account);
            Some(owner.map_or(Kept::Missed, |key| Kept::Analysis(key, Arc::new(*progress))))
        }
        Some(Event::GenerationActivated) => Some(Kept::Data),
        Some(Event::JobReady(_) | Event::Recorded | Event::ClusterChanged) => None,
    }
}

/// Somebody who follows an account.
pub(crate) struct Follower {
    cx: Context,
    identity: Identity,
    /// What happened in an earlier account of its name is not told.
    account: AccountKey,
    login: (Credentials, Option<IpAddr>),
    /// How many changes they heard of.
    heard: u64,
    /// What they are told before anything else.
    first: Vec<News>,
    count: watch::Receiver<u64>,
    /// Of users and accounts, when the login was last checked.
    caller_changes: u64,
    _slot: Slot,
}

/// Follows the account in which somebody acts, from the thing on that they heard of last, or from now
/// on.
///
/// # Errors
/// 403; 429 when the user or the account has too many streams, 503 when the node has.
pub(crate) fn follow(
    cx: &Context,
    identity: Identity,
    login: (Credentials, Option<IpAddr>),
    after: Option<u64>,
) -> Result<Follower, AppError> {
    cx.allow(&identity, Permission::ListImages)?;
    let account = cx.account_key(&identity.account)?;
    let journal = &cx.activity.journal;
    let slot = journal.streams.open(&identity)?;
    let count = journal.count.subscribe();
    let kept = journal.kept.lock();
    let running = kept.running.iter().filter(|((account, _), _)| *account == identity.account);
    let mut first: Vec<News> =
        running.map(|(_, progress)| News::Analysis(Arc::clone(progress))).collect();
    let heard = match after.map(|index| kept.after(index)) {
        Some(Some(heard)) => heard,
        Some(None) => {
            first.push(News::Missed);
            kept.count()
        }
        None => kept.count(),
    };
    drop(kept);
    Ok(Follower {
        caller_changes: cx.handle().caller_changes(),
        cx: cx.clone(),
        identity,
        account,
        login,
        heard,
        first,
        count,
        _slot: slot,
    })
}

/// Whether a login is still good for what it was let in for. Asking does not use a session.
async fn is_still_in(
    cx: &Context,
    caller: &Identity,
    (credentials, source): &(Credentials, Option<IpAddr>),
) -> Result<bool, AppError> {
    let is_in = match credentials {
        Credentials::Session(cookie) => match sessions::session(cx, cookie)? {
            Some(session) => authentication::login(cx, &session.user)?
                .is_some_and(|login| login.password_tag() == session.password),
            None => false,
        },
        Credentials::Basic(..) | Credentials::Bearer(_) => {
            logins::log_in(cx, credentials, *source).await.is_ok()
        }
    };
    let need = Need::In(caller.account.clone(), Permission::ListImages);
    Ok(is_in && cx.authorize(caller, &need).is_ok())
}

impl Follower {
    /// The next thing with its place in the log; `None` when the login has ended or the node stops.
    pub(crate) async fn next(&mut self) -> Option<(Option<u64>, News)> {
        if let Some(first) = self.first.pop() {
            return Some((None, first));
        }
        let quiet_at = Instant::now() + FOLLOWER_INTERVAL;
        loop {
            if probes::is_draining(&self.cx) || !self.may_go_on().await {
                return None;
            }
            self.count.borrow_and_update();
            while let Some((index, kept)) = self.take() {
                if let Some(news) = self.news(kept) {
                    return Some((Some(index), news));
                }
            }
            match tokio::time::timeout_at(quiet_at, self.count.changed()).await {
                Ok(Ok(())) => {}
                Ok(Err(_)) => return None,
                Err(_) => {
                    // A session ends by itself, too.
                    self.caller_changes = 0;
                    return self.may_go_on().await.then_some((None, News::Quiet));
                }
            }
        }
    }

    async fn may_go_on(&mut self) -> bool {
        let changes = self.cx.handle().caller_changes();
        if changes == self.caller_changes {
            return true;
        }
        self.caller_changes = changes;
        // Who cannot be checked is let go: they come back.
        let is_same = self.cx.account_key(&self.account.name).is_ok_and(|now| now == self.account);
        is_same && is_still_in(&self.cx, &self.identity, &self.login).await.unwrap_or(false)
    }

    /// The next change, whomever it concerns.
    fn take(&mut self) -> Option<(u64, Kept)> {
        let kept = self.cx.activity.journal.kept.lock();
        if self.heard < kept.before {
            self.heard = kept.count();
            return Some((kept.all.back().map_or(0, |(index, _)| *index), Kept::Missed));
        }
        let place = usize::try_from(self.heard - kept.before).ok()?;
        let found = kept.all.get(place)?.clone();
        self.heard += 1;
        Some(found)
    }

    /// How it is now, if it concerns the account. What cannot be read is told by the next change.
    fn news(&self, kept: Kept) -> Option<News> {
        let (cx, own) = (&self.cx, &self.account);
        match kept {
            Kept::Image(account, digest) if account == *own => {
                let image = cx.handle().read(|view| image::brief(view, &own.name, &digest)).ok()?;
                Some(News::Image(digest, image.map(|image| image.analysis)))
            }
            Kept::Job(account, id) if account == *own => {
                cx.allow(&self.identity, Permission::ListJobs).ok()?;
                let job = cx.handle().read(|view| job::get(view, id)).ok()??;
                Some(News::Job(Box::new(job)))
            }
            Kept::Analysis(account, progress) if account == *own => Some(News::Analysis(progress)),
            Kept::Image(..) | Kept::Job(..) | Kept::Analysis(..) => None,
            Kept::Data => Some(News::Data),
            Kept::Missed => Some(News::Missed),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_comes_back_hears_what_they_missed() {
        let mut changes = Changes { since: 11, ..Changes::default() };
        for index in [11, 11, 12, 20] {
            changes.add(index, Kept::Data);
        }
        let after = |index| changes.after(index);
        assert_eq!(
            [after(11), after(12), after(20), after(21)],
            [Some(0), Some(2), Some(3), Some(4)]
        );
        assert_eq!(after(10), None, "some of what happened there was before this node listened");
    }

    #[test]
    fn only_the_newest_are_kept() {
        let mut changes = Changes::default();
        for index in 0..=CHANGES_KEPT_MAX as u64 {
            changes.add(index, Kept::Data);
        }
        assert_eq!((changes.all.len(), changes.since), (CHANGES_KEPT_MAX, 1));
        assert_eq!(changes.count(), CHANGES_KEPT_MAX as u64 + 1);
        assert_eq!((changes.after(0), changes.after(1)), (None, Some(1)));
    }
}
