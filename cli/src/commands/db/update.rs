//! `db update` and `db check`. Both run the same sync, but only `update` installs the result.

use super::shared::SharedFlags;
use super::sources::{MirrorFlags, OPTIONAL_FEEDS, location};
use super::sync::{self, Incoming};
use super::{DatabaseFlags, headline, store_failure, warn_about_formats};
use crate::Session;
use crate::commands::scan::registry::RegistryFlags;
use crate::commands::scan::target::is_offline;
use crate::exit::{Exit, Failure};
use crate::text;
use clap::Args;
use kedge_artifact::advisory::{AdvisorySource, Scope};
use kedge_feeds::dataset::Manifest;
use kedge_feeds::{SOURCES, Source};
use kedge_fetch::{DriverState, LocalStore, Location, OnDemand, Options, SyncOutcome};
use std::sync::Arc;
use std::time::Duration;

#[derive(Debug, Args)]
pub(crate) struct UpdateArgs {
    #[command(flatten)]
    mirror: MirrorFlags,
    #[command(flatten)]
    shared: SharedFlags,
    #[command(flatten)]
    registry: RegistryFlags,
    /// Override the directory or URL of one feed (repeatable)
    #[arg(long, value_name = "NAME=PLACE")]
    base: Vec<String>,
    /// Update only these feeds and keep the data of the others (repeatable)
    #[arg(long, value_name = "NAME")]
    driver: Vec<String>,
    /// Disable these feeds (repeatable)
    #[arg(long, value_name = "NAME")]
    disable: Vec<String>,
    /// Fetch data only for these releases and ecosystems, such as debian:12, pypi or cpe (NVD)
    #[arg(long, value_name = "SCOPE,…", value_delimiter = ',', value_parser = scope)]
    scope: Vec<Scope>,
    /// Skip feeds that were fetched within this duration, such as 6h or 1d
    #[arg(long, value_name = "AGE", value_parser = text::duration, conflicts_with = "scope")]
    max_age: Option<Duration>,
    /// Replace the database even if it is damaged or newer than the fetched data
    #[arg(long)]
    force: bool,
    /// Disable network access and read only local directories
    #[arg(long)]
    offline: bool,
    #[command(flatten)]
    pub(super) database: DatabaseFlags,
}

fn scope(label: &str) -> Result<Scope, String> {
    let scope = Scope::of_label(&label.to_ascii_lowercase());
    let is_known = SOURCES.iter().any(|source| source.is_used_for("", &scope));
    is_known.then_some(scope).ok_or_else(|| {
        "no feed covers this scope; use a release (alpine:3.22) or an ecosystem (npm, pypi, \
         maven, go, crates.io, rubygems, nuget)"
            .to_owned()
    })
}

/// Runs `db update` if `install` is true, and otherwise `db check`.
pub(crate) async fn run(
    session: &Session,
    args: &UpdateArgs,
    install: bool,
) -> Result<Exit, Failure> {
    let store = args.database.store()?;
    let _lock = store.lock_updates(false).map_err(store_failure)?;
    let previous = match store.current() {
        Ok(previous) => previous.map(Arc::new),
        Err(error) if args.force => {
            session.ui.warn(&error.to_string());
            None
        }
        Err(error) => return Err(store_failure(error)),
    };
    let mut options = options(args, &store, previous.is_none())?;
    if let Some(previous) = &previous {
        enable_installed(&mut options, previous.manifest());
    }
    let _incoming = Incoming(options.output.clone());
    let copy = args.shared.open(session, &options, &args.registry)?;
    options.force_shrink = args.force && copy.is_some();

    // A shared copy has no excerpt of NVD, and a database with all of NVD must keep it current.
    let has_nvd = previous.as_ref().is_some_and(|it| it.coverage(&Scope::Cpe).is_some());
    if needs_exploited(&options) && (copy.is_some() || has_nvd) {
        options.scopes.get_or_insert_default().insert(Scope::Cpe);
    }

    if is_offline(args.offline) {
        check_offline(args, &options, copy.is_some())?;
    }
    let on_demand = if previous.is_some() {
        store.on_demand()
    } else {
        only_enables_feeds(args).then(OnDemand::default)
    };
    if let (Some(age), Some(previous)) = (args.max_age, &previous)
        && !skip_fresh(&mut options, previous.manifest(), on_demand.as_ref(), age)
    {
        session.ui.finished("Already current", &headline(previous.manifest()));
        return Ok(Exit::Ok);
    }
    if install && previous.is_none() {
        store.set_on_demand(on_demand.as_ref()).map_err(store_failure)?;
    }
    let partial = (install && !args.force).then_some(&store);
    let mut outcome = match copy {
        Some(copy) if args.shared.feeds_fallback && !is_offline(args.offline) => {
            sync::pull_or_run(session, &options, &*copy, previous).await?
        }
        Some(copy) => sync::pull(session, &options, &*copy, previous).await?,
        None => sync::run(session, &options, previous, partial).await?,
    };
    if needs_exploited(&options) {
        add_exploited(session, &options, &mut outcome).await?;
    }

    let Some(dataset) = &outcome.dataset else { return Err(no_feeds_error(&outcome)) };
    warn_about_formats(session, dataset.manifest());
    if install {
        store.install(dataset.manifest(), &options.output, args.force).map_err(store_failure)?;
        if let Some(mut state) = on_demand.filter(|_| args.scope.is_empty()) {
            state.record_update(options.now, &outcome);
            store.set_on_demand(Some(&state)).map_err(store_failure)?;
        }

        let what = if outcome.changed { "Updated" } else { "Already current" };
        session.ui.finished(what, &headline(dataset.manifest()));
    } else if outcome.changed {
        session.ui.note("newer data is available; run 'kedgectl db update'");
        return finish(&outcome, Exit::UpdateAvailable);
    } else {
        session.ui.note("the database is current");
    }
    finish(&outcome, Exit::Ok)
}

/// Returns true if the update is for Alpine, and would not fetch NVD.
fn needs_exploited(options: &Options) -> bool {
    let scopes = || options.scopes.iter().flatten();
    let is_alpine = |scope: &Scope| matches!(scope, Scope::Distro { id, .. } if id == "alpine");

    scopes().any(is_alpine)
        && !scopes().any(|scope| *scope == Scope::Cpe)
        && options.drivers.is_empty()
        && !options.disabled.contains("nvd")
}

/// Adds NVD's records of the known exploited CVEs, from the first source that has them.
async fn add_exploited(
    session: &Session,
    options: &Options,
    outcome: &mut SyncOutcome,
) -> Result<(), Failure> {
    let current = outcome.dataset.as_deref().filter(|it| !it.kev_entries().is_empty());
    let Some(current) = current else { return Ok(()) };

    for part in options.exploited_selections(current) {
        let mut options = options.clone();
        options.select_nvd(part);
        let next = sync::run(session, &options, outcome.dataset.clone(), None).await?;

        outcome.changed |= next.changed;
        outcome.dataset = next.dataset.or(outcome.dataset.take());
        outcome.drivers.retain(|feed| feed.driver != "nvd");
        outcome.drivers.extend(next.drivers.into_iter().filter(|feed| feed.driver == "nvd"));

        if outcome.dataset.as_ref().is_some_and(|it| !it.are_exploited_records_pending()) {
            break;
        }
    }
    Ok(())
}

/// Returns true if the update fetches only optional feeds, from the hosts that scans use. Such a
/// database cannot give a result alone, so scans complete it.
fn only_enables_feeds(args: &UpdateArgs) -> bool {
    let has_own_sources = !args.mirror.is_default()
        || !args.base.is_empty()
        || args.shared.is_set()
        || is_offline(args.offline);

    !args.driver.is_empty()
        && args.driver.iter().all(|name| OPTIONAL_FEEDS.contains(&name.as_str()))
        && args.disable.is_empty()
        && !has_own_sources
}

/// Enables the optional feeds that the database already has, so that they stay up to date. Feeds
/// that need a token or a user-supplied source are left out. They came from an import or from
/// explicit flags, and fetching them would fail here.
fn enable_installed(options: &mut Options, current: &Manifest) {
    let names = current.drivers.iter().map(|driver| driver.name.as_str());
    let public = names.filter(|name| OPTIONAL_FEEDS.contains(name) || *name == "gems");
    options.enabled.extend(public.map(str::to_owned));
}

/// Restricts the options to feeds that are incomplete or older than `age`. Returns false if there are none.
fn skip_fresh(
    options: &mut Options,
    current: &Manifest,
    on_demand: Option<&OnDemand>,
    age: Duration,
) -> bool {
    let since = options.now.plus_ms(-i64::try_from(age.as_millis()).unwrap_or(i64::MAX));
    let is_fresh = |name: &str| {
        let inputs = current.inputs().filter(|(driver, _)| *driver == name);
        // Use the newest fetch time, because the data of retired releases keeps its old time.
        let newest = inputs.map(|(_, input)| input.fetched).max();
        // Scans fetch only some of a feed's documents.
        let newest = on_demand.map_or(newest, |state| state.updated(name));
        // A mirror without such a feed must not make every update due.
        let newest = newest.or(Source::has_fallback(name).then_some(current.built));
        newest.is_some_and(|at| at >= since) && !current.is_incomplete(name)
    };
    let stale = SOURCES.iter().filter(|source| options.fetches(source) && !is_fresh(source.name));
    options.drivers = stale.map(|source| source.name.to_owned()).collect();
    !options.drivers.is_empty()
}

fn options(args: &UpdateArgs, store: &LocalStore, is_new: bool) -> Result<Options, Failure> {
    let mut options = args.mirror.options(store)?;
    options.drivers = args.driver.iter().cloned().collect();
    options.disabled = args.disable.iter().cloned().collect();
    options.scopes = (!args.scope.is_empty()).then(|| args.scope.iter().cloned().collect());
    if !args.scope.is_empty() || is_new && !args.driver.is_empty() {
        // A result that depends on a feed that was left out must have a gap.
        let has_go = options.drivers.contains("govulndb");
        let others =
            SOURCES.iter().filter(|it| it.completes_other_feeds() || has_go && it.name == "osv");
        let names = others.map(|source| source.name.to_owned());
        options.deferred = names.filter(|name| !args.disable.contains(name)).collect();
    }
    for base in &args.base {
        let (name, place) = base.split_once('=').ok_or_else(|| {
            Failure::usage("--base expects NAME=PLACE, for example debian=/srv/debian")
        })?;
        options.bases.insert(name.to_owned(), location(place)?);
    }
    Ok(options)
}

fn check_offline(args: &UpdateArgs, options: &Options, is_shared: bool) -> Result<(), Failure> {
    let is_remote = |source: &&Source| {
        let is_fetched =
            options.fetches(source) || source.name == "nvd" && needs_exploited(options);
        !is_shared && is_fetched && matches!(options.base(source), Location::Web(_))
    };
    let what = match SOURCES.iter().find(is_remote) {
        Some(source) => format!("offline: feed '{}' is not in a local directory", source.name),
        None if args.shared.is_remote() => {
            "offline: --feeds-from is not a local directory".to_owned()
        }
        None => return Ok(()),
    };
    Err(Failure::usage(what).hint("pass a directory with --mirror, or use 'kedgectl db import'"))
}

fn failed(outcome: &SyncOutcome) -> Vec<&'static str> {
    let failed = outcome.drivers.iter();
    failed.filter(|d| matches!(d.state, DriverState::Failed { .. })).map(|d| d.driver).collect()
}

/// Returns the error for a sync in which no feed could be read.
fn no_feeds_error(outcome: &SyncOutcome) -> Failure {
    let failed = failed(outcome);
    if failed.is_empty() {
        return Failure::not_found("no feeds found at that location; the database is unchanged")
            .code("feeds_absent")
            .hint("a mirror must be laid out as HOST/PATH; see 'kedgectl db providers -o wide'");
    }
    let what = format!("no feed could be read ({}); the database is unchanged", failed.join(", "));
    Failure::new(Exit::Unavailable, what).code("feeds_unavailable")
}

/// Returns `exit`, or an error if any feed failed. The data of the other feeds is used in either
/// case.
fn finish(outcome: &SyncOutcome, exit: Exit) -> Result<Exit, Failure> {
    let mut failed = failed(outcome);
    // A warning is enough for a feed that most scans can do without.
    failed.retain(|name| !Source::has_fallback(name));
    if failed.is_empty() {
        return Ok(exit);
    }
    let what = format!("these feeds failed and keep their previous data: {}", failed.join(", "));
    Err(Failure::error(what).code("feed_sync_failed"))
}
