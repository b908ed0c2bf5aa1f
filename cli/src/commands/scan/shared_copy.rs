//! Matches a target against a shared copy of the feeds, and decides when the public sources take over.

use super::data::{Advisories, Query, find_on_demand, on_demand};
use crate::commands::db::{announce, shared, sync};
use crate::exit::Failure;
use crate::{Session, text};
use kedge_artifact::advisory::Scope;
use kedge_artifact::finding::Matches;
use kedge_artifact::problem::Problem;
use kedge_feeds::dataset::Manifest;
use kedge_fetch::limits::{OPTIONAL_TIMEOUT, PUBLIC_COPY_AGE_MS, SHARED_COPY_AGE_MS};
use kedge_fetch::shared::{RemoteDataset, SharedCopy, SharedError, outdated_feeds};
use kedge_fetch::{DriverState, Options};
use kedge_matcher::{NVD_DATA_MISSING, VENDOR_RECORDS_MISSING};

/// Feeds that a scan fetches in steps, so that it cannot add them to a copy.
const RATING_FEEDS: [&str; 2] = ["nvd", "osv"];

pub(super) async fn find<'a>(
    session: &Session,
    copy: &'a dyn SharedCopy,
    query: &Query<'_>,
) -> Result<(Advisories<'a>, Matches), Failure> {
    let result = match kedge_fetch::shared::manifest(copy).await {
        Ok(manifest) => read(session, copy, &manifest, query).await,
        Err(error) if error.is_untrusted => return Err(shared::failure(error)),
        Err(error) => Err(shared::failure(error)),
    };
    if !query.args.shared.feeds_fallback {
        return result;
    }

    let reason = match &result {
        Ok((advisories, matches)) => outdated_data(advisories, matches, query)?
            .map(|cause| SharedError::new(copy.place(), cause).to_string()),
        Err(failure) => Some(failure.message.clone()),
    };
    let Some(reason) = reason else { return result };
    session.ui.warn(&format!("{reason}; using the public sources"));

    let database = on_demand(query.args)?;
    let Ok((advisories, mut matches)) = result else {
        return find_on_demand(session, &database, query).await;
    };

    // Data that earlier scans have cached must not hide a finding that the copy has.
    database.expire()?;
    match find_on_demand(session, &database, query).await {
        Ok(public) if is_as_current(&public.1, &matches) => return Ok(public),
        Ok(_) => {}
        Err(failure) => session.ui.warn(&failure.message),
    }

    let what = format!("{reason}, and the public sources could not replace it");
    matches.problems.push(Problem::error("feed_missing", "", what));
    Ok((advisories, matches))
}

/// Returns true if no scope has older data than in `other`, apart from the delay of NVD's public copy.
fn is_as_current(matches: &Matches, other: &Matches) -> bool {
    other.coverage.iter().all(|expected| {
        let delay_ms = if expected.scope == Scope::Cpe.label() { PUBLIC_COPY_AGE_MS } else { 0 };
        let same = matches.coverage.iter().find(|it| it.scope == expected.scope);

        same.and_then(|it| it.fetched).map(|time| time.plus_ms(delay_ms)) >= expected.fetched
    })
}

/// Repeats matching until no block of the shared copy is missing. Each pass identifies the blocks
/// that the next pass needs: first the advisories, then the records with their severity ratings.
async fn read<'a>(
    session: &Session,
    copy: &'a dyn SharedCopy,
    manifest: &Manifest,
    query: &Query<'_>,
) -> Result<(Advisories<'a>, Matches), Failure> {
    let direct = direct_feeds(manifest, query)?;

    let stage = session.ui.stage(&format!("Reading vulnerability data from {}", copy.place()));
    let mut remote =
        RemoteDataset::open(copy, manifest, &query.scopes()).await.map_err(shared::failure)?;
    if !direct.drivers.is_empty() {
        add_feeds(session, &mut remote, direct).await?;
    }

    let mut advisories = Advisories::remote(remote);
    let matches = loop {
        let matches = advisories.find(&query.content.sbom, query.options);
        // This only records the blocks that the policy reads later, when an error is reported.
        let _ = super::policy::published(query.policy, &advisories.dataset, query.content);

        if !advisories.fetch_missed().await? {
            break matches;
        }
    };

    let detail = format!("{} from {}", text::bytes(advisories.downloaded_bytes()), copy.place());
    stage.done("Read vulnerability data", &detail);
    session.ui.finished("Matched vulnerabilities", &super::match_count(&matches));
    Ok((advisories, matches))
}

fn age_max_ms(query: &Query<'_>) -> i64 {
    let required = query.args.max_db_age.and_then(|age| i64::try_from(age.as_millis()).ok());
    required.unwrap_or(i64::MAX).min(SHARED_COPY_AGE_MS)
}

/// Returns a release or ecosystem that is absent or stale although its feed is current. An ended release
/// is exempt, because only the copy still has its data.
fn outdated_scope<'m>(matches: &'m Matches, query: &Query<'_>) -> Option<&'m str> {
    let oldest = text::now().plus_ms(-age_max_ms(query));
    let has_ended = matches.problems.iter().any(|problem| problem.code == "distro_end_of_life");

    let mut outdated = matches
        .coverage
        .iter()
        .filter(|it| it.fetched.is_none_or(|time| time < oldest && !has_ended));
    let has_default_feed = |label: &str| {
        kedge_feeds::SOURCES
            .iter()
            .any(|it| it.default_enabled && it.is_required_for("", &Scope::of_label(label)))
    };
    outdated.find(|it| has_default_feed(&it.scope)).map(|it| it.scope.as_str())
}

/// Returns why the data of a result from the copy is not sufficient.
fn outdated_data(
    advisories: &Advisories<'_>,
    matches: &Matches,
    query: &Query<'_>,
) -> Result<Option<String>, Failure> {
    let uses_nvd = matches.coverage.iter().any(|it| it.scope == Scope::Cpe.label())
        || matches
            .problems
            .iter()
            .any(|it| [NVD_DATA_MISSING, VENDOR_RECORDS_MISSING].contains(&it.code.as_str()))
        || query.policy.is_some()
        || !advisories.cves_to_rate(&query.content.sbom, query.options).is_empty();

    let manifest = advisories.dataset.manifest();
    let mut outdated = outdated_feeds(manifest, &feed_options(query, uses_nvd)?, age_max_ms(query));

    // The scan has already requested the other absent feeds from their public sources.
    outdated.retain(|feed, _| !can_add(manifest, feed));

    let scope = outdated_scope(matches, query).map(|scope| format!("no current data for {scope}"));
    Ok(outdated.into_values().next().or(scope))
}

fn feed_options(query: &Query<'_>, uses_nvd: bool) -> Result<Options, Failure> {
    Ok(Options {
        enabled: query.args.enable_feed.iter().cloned().collect(),
        scopes: Some(query.scopes().into_iter().chain(uses_nvd.then_some(Scope::Cpe)).collect()),
        optional_timeout: Some(OPTIONAL_TIMEOUT),
        ..query.args.mirror.network()?
    })
}

fn can_add(manifest: &Manifest, feed: &str) -> bool {
    manifest.inputs().all(|(name, _)| name != feed) && !RATING_FEEDS.contains(&feed)
}

/// Returns the options for the feeds that the scan adds to the copy.
fn direct_feeds(manifest: &Manifest, query: &Query<'_>) -> Result<Options, Failure> {
    let options = feed_options(query, true)?;

    let feeds = kedge_feeds::SOURCES
        .iter()
        .filter(|source| options.fetches(source))
        .map(|source| source.name);
    let allowed =
        feeds.filter(|feed| query.args.shared.feeds_fallback || options.enabled.contains(*feed));
    let drivers = allowed.filter(|feed| can_add(manifest, feed)).map(str::to_owned).collect();

    Ok(Options { drivers, ..options })
}

/// The segments stay readable after their directory is deleted, so the scan still stores no feed data.
async fn add_feeds(
    session: &Session,
    remote: &mut RemoteDataset<'_>,
    options: Options,
) -> Result<(), Failure> {
    let directory =
        tempfile::tempdir().map_err(|error| Failure::file(&std::env::temp_dir(), &error))?;
    let options = Options {
        cache_dir: directory.path().join("raw"),
        output: directory.path().join("segments"),
        ..options
    };

    announce(session, &options, None);
    let outcome = sync::run(session, &options, None, None).await?;

    let failed =
        outcome.drivers.iter().filter(|feed| matches!(feed.state, DriverState::Failed { .. }));
    remote.add(outcome.dataset.as_deref(), failed.map(|feed| feed.driver)).map_err(shared::failure)
}
