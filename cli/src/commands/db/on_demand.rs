//! The vulnerability data of a scan. Without a database, the scan fetches what its target needs.

use super::sources::MirrorFlags;
use super::sync::{self, Incoming};
use super::{DatabaseFlags, store_failure};
use crate::Session;
use crate::exit::Failure;
use crate::text;
use kedge_artifact::advisory::{AdvisorySource, Scope};
use kedge_artifact::time::Timestamp;
use kedge_feeds::dataset::Dataset;
use kedge_feeds::source::{ARCHIVE_LATEST, UBUNTU_RECORDS, nvd_document, nvd_year};
use kedge_fetch::limits::{
    GATE_RATINGS_TIMEOUT, NVD_LOOKUP_IDS, NVD_LOOKUPS_MAX, NVD_REQUESTS, OPTIONAL_TIMEOUT,
    RATINGS_TIMEOUT,
};
use kedge_fetch::{
    DriverState, LocalStore, NvdSelection, OnDemand, Options, PrefetchedChanges, PublicCopyUse,
    StoreError,
};
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::sync::Mutex;

/// The requirements of a scan besides its scopes.
#[derive(Clone, Copy, Default)]
pub(crate) struct Demand {
    /// Whether a gate, a policy or a filter depends on the result, which justifies a longer wait.
    pub(crate) is_gated: bool,
    /// Whether CVE IDs may be sent to NVD.
    pub(crate) allows_lookup: bool,
    /// See [`Options::accepts_ubuntu_summary`].
    pub(crate) accepts_ubuntu_summary: bool,
}

type Select<'a> = dyn Fn(&OnDemand, &mut Options, Option<&Dataset>) -> bool + Sync + 'a;

/// The database after an update.
struct Update {
    dataset: Arc<Dataset>,
    /// `None` if nothing was due.
    nvd: Option<DriverState>,
}

impl Update {
    /// Returns true if the source does not answer NVD's queries.
    const fn is_unsupported(&self) -> bool {
        matches!(self.nvd, Some(DriverState::Absent { .. }))
    }
}

/// A database that scans populate as needed.
pub(crate) struct OnDemandDatabase<'a> {
    store: LocalStore,
    mirror: &'a MirrorFlags,
    /// The feeds to use although they are disabled by default.
    enabled: &'a [String],
    opened: Timestamp,
    /// See [`OnDemand::failed`].
    failed: Mutex<BTreeSet<String>>,
    prefetched_changes: PrefetchedChanges,
}

impl<'a> OnDemandDatabase<'a> {
    /// Opens the database, creating its directory.
    pub(crate) fn open(
        database: &DatabaseFlags,
        mirror: &'a MirrorFlags,
        enabled: &'a [String],
    ) -> Result<Self, Failure> {
        Ok(Self {
            store: database.store()?,
            mirror,
            enabled,
            opened: text::now(),
            failed: Mutex::default(),
            prefetched_changes: PrefetchedChanges::default(),
        })
    }

    /// Makes the next scan check its feeds for updates.
    pub(crate) fn expire(&self) -> Result<(), Failure> {
        let Some(mut state) = self.store.on_demand() else { return Ok(()) };

        state.expire();
        self.store.set_on_demand(Some(&state)).map_err(store_failure)
    }

    fn current(&self) -> Result<Option<Arc<Dataset>>, Failure> {
        Ok(self.store.current().map_err(store_failure)?.map(Arc::new))
    }

    /// Fetches the missing and stale data of `scopes`. A failed download only causes a warning. If
    /// the scan needs the feed that failed, the result has a gap.
    pub(crate) async fn get(
        &self,
        session: &Session,
        scopes: &BTreeSet<Scope>,
        demand: Demand,
    ) -> Result<Arc<Dataset>, Failure> {
        let select = |state: &OnDemand, options: &mut Options, current: Option<&Dataset>| {
            options.optional_timeout = Some(OPTIONAL_TIMEOUT);
            options.accepts_ubuntu_summary = demand.accepts_ubuntu_summary;
            options.enabled = self.enabled.iter().cloned().collect();
            options.prefetched_changes = demand.is_gated.then(|| self.prefetched_changes.clone());

            let lacks_nvd = current.is_none_or(|it| it.coverage(&Scope::Cpe).is_none());
            if lacks_nvd
                && !demand.is_gated
                && options.public_copy == PublicCopyUse::InsteadOfPublisher
            {
                options.public_copy = PublicCopyUse::Only;
            }

            state.select(options, scopes.clone(), current.map(Dataset::manifest))
        };
        Ok(self.update(session, demand, &select).await?.dataset)
    }

    /// Fetches NVD's ratings for `cves`: by ID if possible, and otherwise from the files of their
    /// years.
    pub(crate) async fn rate(
        &self,
        session: &Session,
        cves: &BTreeSet<String>,
        current: &Dataset,
        demand: Demand,
    ) -> Result<Arc<Dataset>, Failure> {
        let fetch = async |part| self.fetch_part(session, part, demand).await;

        let has_api = self.mirror.options(&self.store)?.has_nvd_api();
        if demand.allows_lookup && has_api && cves.len() <= NVD_LOOKUPS_MAX {
            // The stored years come first, because updating them discards the earlier lookups.
            fetch(NvdSelection::years_of(
                cves.iter().filter(|cve| current.manifest().has_nvd_year(cve)),
            ))
            .await?;

            let update = fetch(NvdSelection::Cves(cves.clone())).await?;
            let has_gap = cves.iter().any(|cve| update.dataset.is_rating_pending(cve));
            if !(update.is_unsupported() || has_gap && demand.is_gated) {
                return Ok(update.dataset);
            }
        }

        Ok(fetch(NvdSelection::years_of(cves.iter())).await?.dataset)
    }

    /// Fetches NVD's records of the known exploited CVEs: with one query if possible, and otherwise
    /// from the files of their years.
    pub(crate) async fn add_exploited(
        &self,
        session: &Session,
        current: &Arc<Dataset>,
        demand: Demand,
    ) -> Result<Arc<Dataset>, Failure> {
        let mut dataset = Arc::clone(current);
        for part in self.mirror.options(&self.store)?.exploited_selections(current) {
            let update = self.fetch_part(session, part, demand).await?;
            let has_gap = update.dataset.are_exploited_records_pending();
            let is_done = !(update.is_unsupported() || has_gap && demand.is_gated);

            dataset = update.dataset;
            if is_done {
                break;
            }
        }
        Ok(dataset)
    }

    async fn fetch_part(
        &self,
        session: &Session,
        part: NvdSelection,
        demand: Demand,
    ) -> Result<Update, Failure> {
        let timeout = if demand.is_gated { GATE_RATINGS_TIMEOUT } else { RATINGS_TIMEOUT };
        let select = |state: &OnDemand, options: &mut Options, current: Option<&Dataset>| {
            options.optional_timeout = Some(timeout);
            current.is_some_and(|it| state.select_ratings(options, part.clone(), it))
        };
        self.update(session, demand, &select).await
    }

    /// Adds NVD's own changes to data that is from before `time`, as its public copy can be. If the
    /// database has only some years, this concerns the years of `cves`.
    pub(crate) async fn add_latest(
        &self,
        session: &Session,
        cves: &BTreeSet<String>,
        time: Timestamp,
    ) -> Result<Arc<Dataset>, Failure> {
        let outdated =
            |dataset: &Dataset| stored_nvd(dataset, cves).filter(|(_, fetched)| *fetched < time);
        let select = |state: &OnDemand, options: &mut Options, current: Option<&Dataset>| {
            options.optional_timeout = Some(RATINGS_TIMEOUT);
            options.prefetched_changes = Some(self.prefetched_changes.clone());
            current.and_then(outdated).is_some_and(|(part, _)| state.select_latest(options, part))
        };
        Ok(self.update(session, Demand::default(), &select).await?.dataset)
    }

    /// Waits for the parsers of a download that was dropped, because they keep the cache locked.
    pub(crate) async fn wait_for_parsers(&self) -> Result<(), Failure> {
        let options = self.mirror.options(&self.store)?;
        kedge_fetch::sync::wait_for_cache(&options).await.map_err(sync::failure)
    }

    /// Runs a sync with the options that `select` sets, unless it returns false.
    async fn update(
        &self,
        session: &Session,
        demand: Demand,
        select: &Select<'_>,
    ) -> Result<Update, Failure> {
        let unchanged = |dataset| Ok(Update { dataset, nvd: None });
        let mut options = self.mirror.options(&self.store)?;
        if self.mirror.allows_third_parties() {
            options.public_copy = PublicCopyUse::InsteadOfPublisher;
        }

        let _incoming = Incoming(options.output.clone());
        let mut failed = self.failed.lock().await;
        let mut lock = None;
        // Check again after taking the lock: another scan may have fetched the same data meanwhile.
        let (mut state, current) = loop {
            let (state, current) = (self.store.on_demand(), self.current()?);
            if let (None, Some(updated)) = (&state, &current) {
                return unchanged(Arc::clone(updated));
            }
            let mut state = state.unwrap_or_default();
            state.failed.clone_from(&failed);
            if demand.is_gated {
                state.recheck_incomplete(self.opened);
            }

            options.now = text::now();
            let is_due = select(&state, &mut options, current.as_deref());
            match (current, &lock) {
                (Some(current), _) if !is_due => return unchanged(current),
                (current, Some(_)) => break (state, current),
                (current, None) => match (self.lock(session).await, current) {
                    (Ok(file), _) => lock = Some(file),
                    (Err(error), Some(current)) => {
                        session.ui.warn(&format!("failed to update the database: {error}"));
                        return unchanged(current);
                    }
                    (Err(error), None) => return Err(store_failure(error)),
                },
            }
        };

        announce(session, &options, current.as_deref());
        self.store.set_on_demand(Some(&state)).map_err(store_failure)?;
        let outcome = sync::run(session, &options, current.clone(), Some(&self.store)).await?;
        if let Some(dataset) = &outcome.dataset {
            self.store.install(dataset.manifest(), &options.output, true).map_err(store_failure)?;
        }
        state.record(&options, &outcome);
        failed.clone_from(&state.failed);
        self.store.set_on_demand(Some(&state)).map_err(store_failure)?;
        let empty = || store_failure(StoreError::Empty { path: self.store.dir().to_owned() });
        let dataset = outcome.dataset.or(current).ok_or_else(empty)?;
        let nvd = outcome.drivers.into_iter().find(|feed| feed.driver == "nvd");
        Ok(Update { dataset, nvd: nvd.map(|feed| feed.state) })
    }

    async fn lock(&self, session: &Session) -> Result<kedge_fetch::FileLock, StoreError> {
        let busy = match self.store.lock_updates(false) {
            Err(busy @ StoreError::Busy { .. }) => busy,
            other => return other,
        };
        session.ui.note("Waiting for another process to update the vulnerability database");
        let store = self.store.clone();
        tokio::task::spawn_blocking(move || store.lock_updates(true)).await.unwrap_or(Err(busy))
    }
}

/// Returns the stored part of NVD that a scan with these CVEs uses, and the time of its oldest data.
pub(crate) fn stored_nvd(
    dataset: &Dataset,
    cves: &BTreeSet<String>,
) -> Option<(NvdSelection, Timestamp)> {
    if let Some(fetched) = dataset.coverage(&Scope::Cpe) {
        return Some((NvdSelection::All, fetched));
    }

    let stored = |year: &u16| dataset.manifest().input("nvd", &nvd_document(*year));
    let mut years: BTreeSet<u16> = cves.iter().filter_map(|cve| nvd_year(cve)).collect();
    years.retain(|year| stored(year).is_some());

    let fetched = years.iter().filter_map(stored).map(|input| input.fetched).min()?;
    Some((NvdSelection::Years(years), fetched))
}

/// Names the hosts before they are contacted, and warns about long downloads.
pub(crate) fn announce(session: &Session, options: &Options, current: Option<&Dataset>) {
    let hosts = Vec::from_iter(options.hosts()).join(", ");
    if hosts.is_empty() {
        return;
    }

    if let NvdSelection::Cves(cves) = &options.nvd {
        let ids = text::count(cves.len(), "CVE ID");
        session.ui.note(&format!(
            "Sending {ids} to {hosts} to look up severities (--no-cve-lookup prevents this)"
        ));

        let per_window = NVD_LOOKUP_IDS * NVD_REQUESTS;
        if cves.len() > per_window && !options.connections.contains_key("nvd") {
            session.ui.note(&format!(
                "NVD accepts {per_window} IDs in 30 seconds; set KEDGE_NVD_API_KEY to raise the limit"
            ));
        }
        return;
    }

    session
        .ui
        .note(&format!("Downloading vulnerability data from {hosts} (--offline prevents this)"));

    let lacks = |feed, document| current.is_none_or(|it| it.part(feed, document).is_none());
    let lacks_nvd = current.is_none_or(|it| it.coverage(&Scope::Cpe).is_none());
    for feed in &options.drivers {
        let megabytes = match feed.as_str() {
            "rhel" if lacks("rhel", ARCHIVE_LATEST) => 320,
            "ubuntu" if !options.accepts_ubuntu_summary && lacks("ubuntu", UBUNTU_RECORDS) => 115,
            "nvd"
                if options.nvd == NvdSelection::All
                    && lacks_nvd
                    && options.public_copy == PublicCopyUse::Never =>
            {
                220
            }
            _ => continue,
        };
        session.ui.note(&format!(
            "The {feed} feed has about {megabytes} MB upstream and can take minutes. To share one \
             copy between machines, use 'kedgectl db publish' and --feeds-from"
        ));
    }
}
