//! Lists and then watches one kind of object.

use super::api::{Api, Error, Event};
use super::cluster::Cluster;
use crate::Logger;
use crate::limits::{DISCOVERY_INTERVAL, PAUSE};
use crate::nodes::FailureLog;
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use std::time::Duration;
use tokio::time::Instant;

/// A kind of object that the agent tracks.
pub(super) trait Kind: DeserializeOwned + Send + 'static {
    /// The API path of the list.
    const PATH: &'static str;
    /// The plural name for log messages.
    const NAME: &'static str;
    /// For a kind that a cluster need not have: the versions to try in place of `{}` in the path.
    const VERSIONS: &'static [&'static str] = &[];

    /// Adds or updates the object. `round` is the number of the latest list.
    fn put(self, cluster: &mut Cluster, round: u32);

    /// Removes the object.
    fn delete(self, cluster: &mut Cluster);

    /// Removes the objects that the completed list did not contain.
    fn listed(cluster: &mut Cluster, round: u32);

    /// Records whether the watch is up to date.
    fn set_current(cluster: &mut Cluster, is_current: bool);
}

/// Keeps `cluster` in sync with the API server. Never returns.
pub(super) async fn follow<K: Kind>(api: &Api, cluster: &Mutex<Cluster>, logger: &Logger) {
    let mut follower = Follower::new(logger, K::NAME);
    loop {
        let pause = follower.step::<K>(api, cluster).await;
        tokio::time::sleep(pause).await;
    }
}

/// The watch state for one kind of object.
struct Follower {
    trouble: FailureLog,
    /// The resource version to resume from; empty if a new list is needed.
    since: String,
    round: u32,
    /// The position in [`Kind::VERSIONS`] of the version in use.
    version: usize,
    /// The delay after the next failure.
    pause: Duration,
}

impl Follower {
    fn new(logger: &Logger, name: &str) -> Self {
        let trouble = FailureLog::new(logger, format!("watching {name}"));
        Self { trouble, since: String::new(), round: 0, version: 0, pause: PAUSE.0 }
    }

    /// Runs one list or watch. Returns the delay before the next one.
    async fn step<K: Kind>(&mut self, api: &Api, cluster: &Mutex<Cluster>) -> Duration {
        let (begun, before) = (Instant::now(), self.since.clone());
        let is_watch = !before.is_empty();
        let path = K::PATH.replace("{}", K::VERSIONS.get(self.version).unwrap_or(&""));
        let result = if is_watch {
            watch::<K>(api, &path, cluster, &mut self.since, self.round).await
        } else {
            self.round += 1;
            list::<K>(api, &path, cluster, self.round).await.map(|mark| self.since = mark)
        };
        if !K::VERSIONS.is_empty() && matches!(result, Err(Error::Refused { status: 404, .. })) {
            return self.try_next_version::<K>(cluster, is_watch);
        }

        if result.is_ok() || self.since != before {
            self.trouble.record_success();
            self.pause = PAUSE.0;
        }
        let Err(error) = result else {
            // Rate-limit watches that end immediately.
            return if is_watch { PAUSE.0.saturating_sub(begun.elapsed()) } else { Duration::ZERO };
        };
        K::set_current(&mut cluster.lock(), false);
        if is_watch && error == Error::ResourceVersionExpired {
            self.since.clear();
            return PAUSE.0;
        }
        self.trouble.record_failure(&error.to_string());
        let pause = self.pause;
        self.pause = (pause * 2).min(PAUSE.1);
        if self.pause == PAUSE.1 {
            // List again, because the resource version may be the cause of the failure. A restored
            // API server does not have that version, and resuming from it would deliver an
            // unparsable event again.
            self.since.clear();
        }
        pause
    }

    /// A kind that has none of the versions is not installed, so it has no objects.
    fn try_next_version<K: Kind>(&mut self, cluster: &Mutex<Cluster>, was_watch: bool) -> Duration {
        self.since.clear();
        self.version = if was_watch { 0 } else { (self.version + 1) % K::VERSIONS.len() };
        if was_watch || self.version > 0 {
            return Duration::ZERO;
        }

        let mut cluster = cluster.lock();
        K::listed(&mut cluster, self.round);
        K::set_current(&mut cluster, true);
        self.trouble.record_success();
        DISCOVERY_INTERVAL
    }
}

async fn list<K: Kind>(
    api: &Api,
    path: &str,
    cluster: &Mutex<Cluster>,
    round: u32,
) -> Result<String, Error> {
    let take = |items: Vec<K>| {
        let mut cluster = cluster.lock();
        items.into_iter().for_each(|item| item.put(&mut cluster, round));
    };
    let mark = api.list::<K>(path, take).await?;
    let mut cluster = cluster.lock();
    K::listed(&mut cluster, round);
    K::set_current(&mut cluster, true);
    Ok(mark)
}

async fn watch<K: Kind>(
    api: &Api,
    path: &str,
    cluster: &Mutex<Cluster>,
    since: &mut String,
    round: u32,
) -> Result<(), Error> {
    let response = api.watch(path, since).await?;
    K::set_current(&mut cluster.lock(), true);
    let take = |event, item: K| {
        let mut cluster = cluster.lock();
        match event {
            Event::Put => item.put(&mut cluster, round),
            Event::Delete => item.delete(&mut cluster),
        }
    };
    api.changes::<K>(response, since, take).await
}

#[cfg(test)]
mod tests;
