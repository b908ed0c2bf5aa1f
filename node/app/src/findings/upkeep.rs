//! The leader's background task for triage. It announces new findings to teams and saved views, records
//! first-seen times, requests reviews of accepted risks, and updates tickets.

mod exposed;
mod reviews;

use super::list::Reader;
use super::notices::{self, Text};
use super::tickets;
use crate::Context;
use crate::error::AppError;
use crate::limits::{BROKEN_VIEW_INTERVAL, TRIAGE_INTERVAL, TRIAGE_PAUSE_FACTOR, TRIAGE_PAUSE_MAX};
use crate::tasks;
use kedge_actors::estate::finding_list::{FindingQuery, FindingSet, Novelty, SightingChanges};
use kedge_actors::runtime::periodic::{RunsOn, Schedule, Task};
use kedge_actors::tree::Group;
use kedge_api::kedge::decisions::Selection;
use kedge_artifact::digest::Digest;
use kedge_model::first_seen::Update;
use kedge_model::limits::{SIGHTING_UPDATES_MAX, SIGHTINGS_PER_PAGE, TOPIC_RESOURCES_MAX};
use kedge_model::tokens::{AccountName, Caller};
use kedge_model::triage::{LEVEL, NEW_FINDINGS_EVENT, Notice, SavedView};
use kedge_model::{first_seen, triage};
use kedge_state::history::hold;
use kedge_state::{ledger, team, version};
use parking_lot::Mutex;
use std::collections::hash_map::Entry;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Bytes that a sighting takes at most, and that a command may have. A log entry has up to 64 KiB.
const SIGHTING_BYTES: usize = 25;
const COMMAND_BYTES: usize = 48 * 1024;
/// A command rewrites all first-seen times of each of its repositories, which takes about 1 ms.
const COMMAND_REPOSITORIES: usize = SIGHTING_UPDATES_MAX / 10;

#[derive(Default)]
pub(super) struct State {
    /// When each saved view was last reported as broken.
    broken_views: Mutex<HashMap<(AccountName, String), Instant>>,
}

pub(crate) fn start(cx: &Context) {
    if cx.handle().is_drill() {
        return;
    }

    let work = tasks::per_account(cx, |cx, account, next_run| Box::pin(run(cx, account, next_run)));
    let task = Task {
        name: "update_triage",
        schedule: Schedule::NowAndEvery(TRIAGE_INTERVAL),
        runs_on: RunsOn::Leader,
        failure: "failed to update triage data, retrying",
        work: work.pause_after_error(TRIAGE_PAUSE_MAX),
    };
    cx.system().tree().add(Group::Accounts, task);
}

/// `next_run` is the earliest time at which the account's findings may be compared again.
async fn run(
    cx: &Context,
    account: &AccountName,
    next_run: &mut Option<Instant>,
) -> Result<(), AppError> {
    let began = Instant::now();
    if next_run.is_some_and(|next_run| began < next_run)
        || cx.handle().read(version::level)? < LEVEL
    {
        return Ok(());
    }

    // The table remembers which changes it has returned. After a failure or a panic, or under
    // another leader, those may not have been stored.
    if next_run.take().is_none() {
        cx.system().estate().reset_sightings(account).await;
    }

    // A failure in one step must not stop the other.
    let recorded = record_sightings(cx, account).await;
    let followed = follow_findings(cx, account).await;
    recorded.and(followed)?;

    let pause = (began.elapsed() * TRIAGE_PAUSE_FACTOR).min(TRIAGE_PAUSE_MAX);
    *next_run = Some(Instant::now() + pause);
    Ok(())
}

fn node(cx: &Context) -> Caller {
    Caller::Node(cx.system().node())
}

/// Runs the steps that need only the current findings.
async fn follow_findings(cx: &Context, account: &AccountName) -> Result<(), AppError> {
    let reader = Reader::of_account(cx, account).await?;
    let reopened = reviews::announce_reopened(cx, &reader).await;
    let exposed = exposed::announce(cx, &reader).await;
    let followed = tickets::follow(cx, &reader).await;

    // The hourly task continues the ledger, which should cover a new account's first hour too.
    if cx.handle().read(|view| ledger::baseline(view, account))?.is_none() {
        cx.system().estate().advance_ledger(account, &reader.assets).await?;
    }
    reopened.and(exposed).and(followed)
}

async fn record_sightings(cx: &Context, account: &AccountName) -> Result<(), AppError> {
    loop {
        let reader = Reader::of_account(cx, account).await?;
        cx.system().estate().set_current_assets(account, &reader.assets);
        let changes = cx.system().estate().sighting_changes(account, &reader.assets).await?;
        // Announce first: after a failure, a repeated message is better than a lost one.
        announce(cx, &reader, &changes).await?;
        reviews::request(cx, &reader, &changes).await?;

        // Reads of all accounts wait while the store writes, so they get as much time between two commands.
        let mut pause = Duration::ZERO;
        for updates in batches(changes.updates) {
            tokio::time::sleep(pause).await;

            let started = Instant::now();
            let change = first_seen::Change::Record { account: account.clone(), updates };
            cx.change(node(cx), change).await?;
            pause = started.elapsed();
        }
        if !changes.has_more {
            return Ok(());
        }
    }
}

/// Splits updates into commands that fit a log entry.
fn batches(updates: Vec<Update>) -> Vec<Vec<Update>> {
    let (mut batches, mut bytes): (Vec<Vec<Update>>, usize) = (Vec::new(), 0);
    for mut update in updates {
        loop {
            let put = update.put.split_off(update.put.len().saturating_sub(SIGHTINGS_PER_PAGE));
            let room = SIGHTINGS_PER_PAGE - put.len();
            let removed = update.removed.split_off(update.removed.len().saturating_sub(room));
            let is_last = update.put.is_empty() && update.removed.is_empty();
            let (repository, is_deleted) =
                (update.repository.clone(), update.is_deleted && is_last);
            let size = repository.len() + (1 + put.len() + removed.len()) * SIGHTING_BYTES;
            let is_full = |batch: &Vec<Update>| batch.len() == COMMAND_REPOSITORIES;
            if batches.last().is_none_or(is_full) || bytes + size > COMMAND_BYTES {
                batches.push(Vec::new());
                bytes = 0;
            }
            bytes += size;
            let batch = batches.last_mut().expect("a batch was just added if there was none");
            batch.push(Update { repository, put, removed, is_deleted });
            if is_last {
                break;
            }
        }
    }
    batches
}

/// A team or a saved view that receives its new findings.
struct Rule {
    /// `team` or `view`, and the name.
    subject: (&'static str, String),
    endpoints: Vec<String>,
    query: FindingQuery,
    /// Whether an image can enter the rule by starting to run.
    depends_on_running: bool,
}

async fn rules(cx: &Context, reader: &Reader) -> Result<Vec<Rule>, AppError> {
    let (account, mut rules) = (&reader.account, Vec::new());
    let team_rules = cx.handle().read(|view| team::rules(view, account))?.rules;
    let by_workload = |team: &String| {
        team_rules.iter().any(|it| it.needs_workload() && (it.team.is_empty() || it.team == *team))
    };
    for team in cx.handle().read(|view| team::list(view, account))? {
        let mut query = FindingQuery { assets: reader.assets.clone(), ..FindingQuery::default() };
        query.assets.teams = vec![team.name.clone()];
        query.findings.min_severity_unless_attacked = Some(team.min_severity);
        let (depends_on_running, endpoints) = (by_workload(&team.name), team.endpoints);
        rules.push(Rule { subject: ("team", team.name), endpoints, query, depends_on_running });
    }
    let views = cx.handle().read(|view| kedge_state::triage::views(view, account))?;
    for view in views.into_iter().filter(|view| !view.endpoints.is_empty()) {
        let selection = Selection { filter: view.filter.clone(), rows: Vec::new() };
        let query = match reader.select(cx, selection).await {
            Ok(query) => query,
            // The round is repeated, with the same news.
            Err(error) if error.status() >= 500 => return Err(error),
            // For example, its application or team was deleted. The other rules must not wait.
            Err(error) => {
                report_broken_view(cx, account, view, &error).await?;
                continue;
            }
        };
        let assets = &query.assets;
        let depends_on_running = assets.running.is_some()
            || assets.exposure.is_some()
            || assets.among.is_some()
            || assets.teams.iter().any(by_workload);
        let (subject, endpoints) = (("view", view.name), view.endpoints);
        rules.push(Rule { subject, endpoints, query, depends_on_running });
    }
    rules.retain(|rule| !rule.endpoints.is_empty());
    Ok(rules)
}

/// Sends the cause to the endpoints of a view that misses new findings, at most once in an interval.
async fn report_broken_view(
    cx: &Context,
    account: &AccountName,
    view: SavedView,
    error: &AppError,
) -> Result<(), AppError> {
    let (key, reported) = ((account.clone(), view.name.clone()), &cx.findings.upkeep.broken_views);
    reported.lock().retain(|_, at| at.elapsed() < BROKEN_VIEW_INTERVAL);
    if reported.lock().contains_key(&key) {
        return Ok(());
    }
    tracing::warn!(%account, view = %view.name, %error, "failed to evaluate notification rule");
    let topic = notices::broken_view(account, view.name, error);
    let notice = Box::new(Notice { endpoints: view.endpoints, topic });
    cx.change(node(cx), triage::Change::Send { account: account.clone(), notice }).await?;
    reported.lock().insert(key, Instant::now());
    Ok(())
}

async fn announce(
    cx: &Context,
    reader: &Reader,
    changes: &SightingChanges,
) -> Result<(), AppError> {
    if !changes.has_news() {
        return Ok(());
    }
    let (account, mut news) = (&reader.account, HashMap::new());
    let rules = rules(cx, reader).await?;

    // The mark of an image that has just started may not be stored yet.
    if rules.iter().any(|rule| rule.query.assets.exposure.is_some()) {
        cx.system().estate().mark_builds(account).await?;
    }

    for mut rule in rules {
        let Rule { query, depends_on_running, .. } = &mut rule;
        let depends_on_running = *depends_on_running;
        let needs_fix = query.findings.fixable == Some(true);
        let is_news = |it: Novelty| {
            it.is_new_or_worse
                || (needs_fix && it.has_new_fix)
                || (depends_on_running && it.has_started_running)
        };
        let rule_news = match news.entry((needs_fix, depends_on_running)) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(without_held(cx, account, changes.news(is_news))?),
        };
        query.findings.among = Some(Arc::clone(rule_news));

        exposed::omit_unannounced(cx, account, query)?;
        rule.send(cx, account, None).await?;
    }
    Ok(())
}

/// Removes the assets that a migration is importing.
fn without_held(
    cx: &Context,
    account: &AccountName,
    mut news: FindingSet,
) -> Result<Arc<FindingSet>, AppError> {
    let now = cx.now();
    let assets: HashSet<Digest> = news.values().flatten().copied().collect();

    let mut held = HashSet::new();
    for asset in assets {
        if cx.handle().read(|view| hold::covers(view, account, &asset, now))? {
            held.insert(asset);
        }
    }

    news.values_mut().for_each(|assets| assets.retain(|asset| !held.contains(asset)));
    Ok(Arc::new(news))
}

impl Rule {
    /// Sends the findings of the query, if there are any.
    async fn send(
        self,
        cx: &Context,
        account: &AccountName,
        note: Option<String>,
    ) -> Result<(), AppError> {
        let Self { subject: (kind, name), endpoints, query, .. } = self;
        let message = format!("new findings for {kind} {name}");
        let note = note.map(|note| ("note".to_owned(), note));
        let details = [(kind.to_owned(), name)].into_iter().chain(note).collect();

        let text = Text { event: NEW_FINDINGS_EVENT, message, details };
        if let Some(topic) = notices::topic(cx, account, query, text, TOPIC_RESOURCES_MAX).await? {
            let notice = Box::new(Notice { endpoints, topic });
            cx.change(node(cx), triage::Change::Send { account: account.clone(), notice }).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::package::PackageKind;
    use kedge_model::first_seen::FindingKey;

    #[test]
    fn a_large_update_is_split_and_deleted_last() {
        let key = |number: usize| FindingKey::new(&number.to_string(), PackageKind::Deb, "a");
        let removed = (0..5 * SIGHTINGS_PER_PAGE).map(key).collect();
        let large = Update { repository: "a".into(), put: Vec::new(), removed, is_deleted: true };
        let small = (0..2 * SIGHTING_UPDATES_MAX).map(|_| Update::default());
        let batches = batches(std::iter::once(large).chain(small).collect());
        for batch in &batches {
            let keys: usize = batch.iter().map(|update| update.removed.len()).sum();
            assert!(batch.len() <= COMMAND_REPOSITORIES && keys * SIGHTING_BYTES <= COMMAND_BYTES);
        }
        let parts: Vec<Update> = batches.concat();
        assert_eq!(parts.len(), 5 + 2 * SIGHTING_UPDATES_MAX);
        assert_eq!(parts.iter().position(|part| part.is_deleted), Some(4));
    }
}
