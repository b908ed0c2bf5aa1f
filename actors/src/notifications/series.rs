//! Assigns pending alerts to the series of their line of builds, and decides whether they are news. See
//! `docs/decisions/056-alert-series.md`.

use crate::checks::names::repository_part;
use crate::limits::{ANNOUNCED_AT_A_TIME, SUCCESSOR_WAIT_MS, SUCCESSORS_FOLLOWED_MAX};
use crate::runtime::fault::Fault;
use crate::runtime::shared::blocking;
use crate::services::Services;
use crate::usage::AssetsInUse;
use futures::StreamExt;
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use kedge_artifact::time::Timestamp;
use kedge_model::alert::{Alert, Change, Edit, JoinSeries, PendingAlert, Series, SeriesId};
use kedge_model::evaluation::Action;
use kedge_model::image::ImageTag;
use kedge_model::limits::{IMAGE_TAGS_MAX, SERIES_CAUSES_MAX, SERIES_LEFT_MAX};
use kedge_model::line;
use kedge_model::tokens::AccountName;
use kedge_state::alert::{is_settled, numbered, of_tag, series};
use kedge_state::inventory::is_untagged;
use kedge_state::row::StateError;
use kedge_state::{build, evaluation, image, usage, verdict};
use kedge_storage::kv::View;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use tokio::sync::OnceCell;

const OTHER_REPOSITORY: &str =
    "the image came from another repository, and its successor gets a new alert";

/// Minor versions share a line even if each is maintained, because one problem needs only one issue. So do
/// the years of a calendar version.
pub(super) fn line_of(tag: &str) -> String {
    line::name_across_years(tag)
}

/// The numbers of a repository's pending alerts.
#[derive(Default)]
struct Backlog {
    joining: Vec<u64>,
    leaving: Vec<u64>,
}

/// The numbers of a repository's series, by policy and line.
#[derive(Default)]
struct SeriesIndex(HashMap<(String, String), u64>);

impl SeriesIndex {
    fn add(&mut self, policy: &str, tags: &[String], number: u64) {
        for tag in tags {
            self.0.entry((policy.to_owned(), line_of(tag))).or_insert(number);
        }
    }

    fn find(&self, policy: &str, tags: &[String]) -> Option<u64> {
        tags.iter().filter_map(|tag| self.0.get(&(policy.to_owned(), line_of(tag)))).min().copied()
    }
}

/// Returns the number of alerts processed.
pub(crate) async fn announce(services: &Services, account: &AccountName) -> Result<u64, Fault> {
    replace_moved_alerts(services, account).await?;

    let handle = services.shared.handle.clone();
    let owner = account.clone();
    let now = services.shared.now();
    let (mut leaving, doubtful) =
        blocking(move || Ok(handle.read(|view| closed_alerts(view, &owner, now)))).await??;

    // A mark follows the start of a use by seconds, and the alert then opens again.
    if !doubtful.is_empty() {
        let in_use = AssetsInUse::read(&services.shared, account).await?;
        leaving.extend(doubtful.into_iter().filter(|alert| in_use.reason(&alert.digest).is_none()));
    }

    let handle = services.shared.handle.clone();
    let owner = account.clone();
    let backlogs =
        blocking(move || Ok(handle.read(|view| backlogs(view, &owner, &leaving)))).await??;

    // Only an image without a tag needs the reports of agents.
    let in_use = OnceCell::new();

    // A repository that fails does not stop the others.
    let results = futures::stream::iter(backlogs)
        .map(|(repository, backlog)| process(services, account, &in_use, repository, backlog))
        .buffer_unordered(ANNOUNCED_AT_A_TIME);
    results.collect::<Vec<_>>().await.into_iter().sum()
}

/// The alert of an image with several names can move to another repository, but it stays in its series. A new
/// alert takes over at the next build, whose causes would otherwise count as known in the first repository.
async fn replace_moved_alerts(services: &Services, account: &AccountName) -> Result<(), Fault> {
    let shared = &services.shared;
    let handle = shared.handle.clone();
    let owner = account.clone();
    let moved = blocking(move || Ok(handle.read(|view| moved_alerts(view, &owner)))).await??;

    for alert in moved {
        if alert.closed.is_none() {
            let edits = vec![Edit::Close(OTHER_REPOSITORY.to_owned())];
            let close = Change::Update { account: account.clone(), id: alert.id(), edits };
            shared.propose(close.into()).await?;
        }

        // After a failure at this point, the next run finds the closed alert.
        if shared.handle.read(|view| awaits_replacement(view, &alert))? {
            let raise = Change::Raise { account: account.clone(), ids: vec![alert.id()] };
            shared.propose(raise.into()).await?;
        }
    }
    Ok(())
}

/// Returns the pending alerts that have moved out of the repository of their series.
fn moved_alerts(view: &dyn View, account: &AccountName) -> Result<Vec<Alert>, StateError> {
    let mut moved = Vec::new();
    for pending in series::all_pending(view, account)? {
        // A move does not update the pending copy.
        if let Some(alert) = numbered(view, account, pending.alert.number)?
            && has_moved(view, &alert)?
        {
            moved.push(alert);
        }
    }
    Ok(moved)
}

fn has_moved(view: &dyn View, alert: &Alert) -> Result<bool, StateError> {
    let series = series::of_alert(view, alert)?;
    Ok(series.is_some_and(|series| series.id.repository != repository_part(&alert.tag)))
}

/// Returns true if kedge has closed the alert, and its tag has no newer one. A user's decision stands.
fn awaits_replacement(view: &dyn View, alert: &Alert) -> Result<bool, StateError> {
    let current = of_tag(view, &alert.account, &alert.tag, &alert.policy)?;
    let closed = current.filter(|current| current.number == alert.number).and_then(|it| it.closed);

    Ok(closed.is_some_and(|closed| closed.by.is_empty()))
}

/// Returns the closed alerts that can leave their series, and those that can if their image is not in use.
fn closed_alerts(
    view: &dyn View,
    account: &AccountName,
    now: Timestamp,
) -> Result<(Vec<Alert>, Vec<Alert>), StateError> {
    let mut leaving = Vec::new();
    let mut doubtful = Vec::new();
    for PendingAlert { alert, .. } in series::all_pending(view, account)? {
        if alert.closed.is_none() || awaits_successor(view, &alert, now)? {
            continue;
        }

        if !may_reopen(view, &alert, now)? {
            leaving.push(alert);
        } else if usage::reason(view, account, &alert.digest)?.is_none() {
            doubtful.push(alert);
        } else if is_settled(view, account, &alert.tag, &alert.policy)? {
            leaving.push(alert);
        }
    }
    Ok((leaving, doubtful))
}

/// Returns true if kedge has just closed the alert, although its image still fails.
fn may_reopen(view: &dyn View, alert: &Alert, now: Timestamp) -> Result<bool, StateError> {
    let Alert { account, digest, tag, policy, .. } = alert;
    let verdict = evaluation::latest(view, account, digest, tag, policy)?;

    Ok(alert.closed.as_ref().is_some_and(|closed| closed.by.is_empty())
        && now < alert.last_updated.plus_ms(SUCCESSOR_WAIT_MS)
        && verdict.is_some_and(|verdict| verdict.action == Action::Stop))
}

fn backlogs(
    view: &dyn View,
    account: &AccountName,
    leaving: &[Alert],
) -> Result<BTreeMap<String, Backlog>, StateError> {
    let repository = |alert: &Alert| {
        let known = series::of_alert(view, alert)?.map(|series| series.id.repository);
        Ok::<_, StateError>(known.unwrap_or_else(|| repository_part(&alert.tag).to_owned()))
    };

    let mut backlogs: BTreeMap<String, Backlog> = BTreeMap::new();
    for alert in leaving {
        backlogs.entry(repository(alert)?).or_default().leaving.push(alert.number);
    }

    // Read again, because a successor may have got its verdict and its alert in the meantime.
    for PendingAlert { alert, .. } in series::all_pending(view, account)? {
        if alert.closed.is_none() {
            backlogs.entry(repository(&alert)?).or_default().joining.push(alert.number);
        }
    }
    Ok(backlogs)
}

/// A build can supersede another before it has a verdict. The series must outlast that gap.
fn awaits_successor(view: &dyn View, alert: &Alert, now: Timestamp) -> Result<bool, StateError> {
    let account = &alert.account;

    let mut newest = alert.digest;
    for _ in 0..SUCCESSORS_FOLLOWED_MAX {
        let Some(supersession) = build::supersession(view, account, &newest)? else { break };
        newest = supersession.by;
    }

    Ok(newest != alert.digest
        && now < alert.last_updated.plus_ms(SUCCESSOR_WAIT_MS)
        && image::brief(view, account, &newest)?.is_some()
        && verdict::statuses(view, account, &newest, &alert.policy)?.is_empty())
}

/// Alerts join before others leave, so that a rebuild never ends its series.
async fn process(
    services: &Services,
    account: &AccountName,
    in_use: &OnceCell<AssetsInUse>,
    repository: String,
    backlog: Backlog,
) -> Result<u64, Fault> {
    let shared = &services.shared;
    let mut index = SeriesIndex::default();
    for series in shared.handle.read(|view| series::of_repository(view, account, &repository))? {
        index.add(&series.policy, &series.tags, series.id.number);
    }

    let mut count = 0;
    for number in backlog.joining {
        // If an alert has changed in the meantime, the backlog is outdated. The next run continues.
        let alert = shared.handle.read(|view| numbered(view, account, number))?;
        let Some(alert) = alert else { return Ok(count) };
        if shared.handle.read(|view| has_moved(view, &alert))? {
            return Ok(count);
        }

        let join = Box::new(plan(services, in_use, &repository, &index, &alert).await?);
        shared.propose(Change::JoinSeries { account: account.clone(), join }.into()).await?;

        let joined = shared.handle.read(|view| series::of_alert(view, &alert))?;
        let Some(series) = joined else { return Ok(count) };
        index.add(&series.policy, &series.tags, series.id.number);
        count += 1;
    }

    for alerts in backlog.leaving.chunks(SERIES_LEFT_MAX) {
        let change = Change::LeaveSeries { account: account.clone(), alerts: alerts.to_vec() };
        shared.propose(change.into()).await?;
    }
    Ok(count + backlog.leaving.len() as u64)
}

async fn plan(
    services: &Services,
    in_use: &OnceCell<AssetsInUse>,
    repository: &str,
    index: &SeriesIndex,
    alert: &Alert,
) -> Result<JoinSeries, Fault> {
    let handle = &services.shared.handle;
    let mut tags = line_tags(services, in_use, repository, alert).await?;
    let mut causes = causes_of(services, alert.details).await?;

    let joined = handle.read(|view| series::of_alert(view, alert))?;
    let mut number =
        joined.map(|series| series.id.number).or_else(|| index.find(&alert.policy, &tags));

    // Nothing names the line of such an image, so its causes decide. The guess connects no lines.
    if are_placeholders(&tags) {
        if let (None, Some(causes)) = (number, &causes) {
            number = handle.read(|view| series_with_causes(view, repository, alert, causes))?;
        }
        if number.is_some() {
            tags.clear();
        }
    }

    let id = SeriesId { repository: repository.to_owned(), number: number.unwrap_or(alert.number) };
    let series = handle.read(|view| series::get(view, &alert.account, &id))?;

    let mut has_new_cause = false;
    if let Some(series) = series {
        let known: BTreeSet<u64> = series.causes.iter().copied().collect();
        causes = causes.map(|causes| &causes - &known);
        has_new_cause = match &causes {
            Some(causes) if causes.is_empty() => false,
            Some(causes) => !causes.is_subset(&previous_causes(services, &series, alert).await?),
            // A new failure must not go unnoticed.
            None => true,
        };
        tags.extend(series.tags);
    }

    let mut lines = HashSet::new();
    tags.retain(|tag| lines.insert(line_of(tag)));
    tags.truncate(IMAGE_TAGS_MAX);

    let causes = causes.into_iter().flatten().take(SERIES_CAUSES_MAX).collect();
    Ok(JoinSeries {
        alert: alert.number,
        image: alert.digest,
        series: id,
        tags,
        causes,
        has_new_cause,
    })
}

/// Returns the tags that an alert's image has had in a repository.
///
/// An image that runs before a pipeline adds it has only a placeholder, because an agent's report must not
/// move a tag. The tags under which it runs then take the placeholder's place.
async fn line_tags(
    services: &Services,
    in_use: &OnceCell<AssetsInUse>,
    repository: &str,
    alert: &Alert,
) -> Result<Vec<String>, Fault> {
    let shared = &services.shared;
    let short = |name: String| Some(name.strip_prefix(repository)?.strip_prefix(':')?.to_owned());

    let image = shared.handle.read(|view| image::brief(view, &alert.account, &alert.digest))?;
    let others = image.iter().flat_map(|image| &image.tags).map(ImageTag::full_tag);
    let tags: Vec<String> =
        std::iter::once(alert.tag.clone()).chain(others).filter_map(short).collect();
    if !are_placeholders(&tags) {
        return Ok(tags);
    }

    let in_use = in_use.get_or_try_init(|| AssetsInUse::read(shared, &alert.account)).await?;
    let reported: Vec<String> = in_use
        .references(&alert.digest)
        .filter_map(|reference| short(reference.parse::<Reference>().ok()?.full_tag()?))
        .collect();
    Ok(if reported.is_empty() { tags } else { reported })
}

fn are_placeholders(tags: &[String]) -> bool {
    tags.iter().all(|tag| is_untagged(tag))
}

/// Returns the repository's series that has the most of these causes, and at least one.
fn series_with_causes(
    view: &dyn View,
    repository: &str,
    alert: &Alert,
    causes: &BTreeSet<u64>,
) -> Result<Option<u64>, StateError> {
    let shared_count =
        |series: &Series| series.causes.iter().filter(|cause| causes.contains(cause)).count();

    let mut all = series::of_repository(view, &alert.account, repository)?;
    all.retain(|series| series.policy == alert.policy && shared_count(series) > 0);

    let closest = all.iter().min_by_key(|series| Reverse(shared_count(series)));
    Ok(closest.map(|series| series.id.number))
}

/// Returns the causes that the previous build has now. New feed data may have added some since it joined.
async fn previous_causes(
    services: &Services,
    series: &Series,
    alert: &Alert,
) -> Result<BTreeSet<u64>, Fault> {
    let (image, tag) = &series.newest;
    let read =
        |view: &dyn View| evaluation::latest(view, &alert.account, image, tag, &alert.policy);

    let verdict = services.shared.handle.read(read)?.filter(|_| *image != alert.digest);
    let Some(verdict) = verdict else { return Ok(BTreeSet::new()) };
    Ok(causes_of(services, verdict.details).await?.unwrap_or_default())
}

/// Returns `None` if the verdict's details are lost.
async fn causes_of(services: &Services, details: Digest) -> Result<Option<BTreeSet<u64>>, Fault> {
    match services.evaluator.reasons(details).await {
        Ok(reasons) => Ok(Some(reasons.causes.clone())),
        Err(error) if error.is_lost_document() => Ok(None),
        Err(error) => Err(error),
    }
}
