//! A local database that scans fill with only the data that they need. It records when each feed was
//! last checked for each scope, so that a scan with fresh data makes no request.

use crate::limits::{ON_DEMAND_INTERVAL_MS, ON_DEMAND_RETRY_MS};
use crate::options::{NvdSelection, Options, PublicCopyUse};
use crate::outcome::{DocumentResult, DocumentState, DriverResult, DriverState, SyncOutcome};
use crate::remarks::fewer_findings;
use kedge_artifact::advisory::{AdvisorySource, Scope};
use kedge_artifact::time::Timestamp;
use kedge_feeds::dataset::{Dataset, Manifest, MissingInput, NORMALIZER_VERSION};
use kedge_feeds::source::{Documents, Format, NVD_EXPLOITED, nvd_document};
use kedge_feeds::{SOURCES, Source};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// When feeds are due again.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OnDemand {
    /// By `FEED SCOPE`, or by `FEED` for the tables that every scan uses. The parts of NVD are
    /// listed by CVE or by year.
    due: BTreeMap<String, Timestamp>,
    /// After an upgrade that changes the parsers, all feeds are due.
    #[serde(default)]
    normalizer: u32,
    /// When the keys in `due` were last checked, if some of their data was not available.
    #[serde(default)]
    incomplete: BTreeMap<String, Timestamp>,
    /// When `db update` last fetched all documents of each feed.
    #[serde(default)]
    updated: BTreeMap<String, Timestamp>,
    /// The labels of all scopes that scans have requested.
    #[serde(default)]
    requested: BTreeSet<String>,
    /// The feeds that `db update` has disabled.
    #[serde(default)]
    disabled: BTreeSet<String>,
    /// The downloads that have failed in this scan, which its later steps do not wait for again.
    #[serde(skip)]
    pub failed: BTreeSet<String>,
}

fn interval_ms(source: &Source) -> i64 {
    (i64::from(source.interval_minutes) * 60_000).max(ON_DEMAND_INTERVAL_MS)
}

fn keys(source: &Source, options: &Options) -> Vec<String> {
    match &options.nvd {
        NvdSelection::All if source.is_table() => return vec![source.name.to_owned()],
        NvdSelection::All => {}
        NvdSelection::Years(years) => return years.iter().map(u16::to_string).collect(),
        NvdSelection::Cves(cves) => return cves.iter().cloned().collect(),
        NvdSelection::Exploited => return vec![NVD_EXPLOITED.to_owned()],
    }

    let is_summary = source.format == Format::Ubuntu && options.accepts_ubuntu_summary;
    let suffix = if is_summary { " summary" } else { "" };

    let used = options.scopes.iter().flatten().filter(|scope| source.is_used_for("", scope));
    used.map(|scope| format!("{} {}{suffix}", source.name, scope.label())).collect()
}

/// Returns the entry in [`OnDemand::failed`]. An attempt without NVD's own host does not rule that host out.
fn attempt(source: &Source, options: &Options, key: &str) -> String {
    // All of Red Hat's scopes share one archive.
    if source.format == Format::RedHatVex {
        return source.name.to_owned();
    }

    let is_copy_only = source.format == Format::Nvd && options.public_copy == PublicCopyUse::Only;
    if is_copy_only { format!("{key} copy") } else { key.to_owned() }
}

const fn can_cause_gap(source: &Source) -> bool {
    matches!(source.format, Format::EndOfLife | Format::NvdOverrides)
}

/// Returns true if a gate may have another result once the source has all of the feed's data.
fn is_incomplete(source: &Source, result: &DriverResult) -> bool {
    let omits_findings = |it: &DocumentResult| {
        let is_map = it.document == kedge_feeds::source::CONTENT_SETS;
        it.state == DocumentState::Absent && (is_map || fewer_findings(it).is_some())
            || it.omission.as_ref().is_some_and(|omission| omission.is_awaited)
    };

    match result.state {
        DriverState::Absent { .. } => !Source::has_fallback(source.name),
        DriverState::Failed { .. } => source.is_table() && result.records == 0,
        DriverState::Updated | DriverState::Unchanged => {
            result.documents.iter().any(omits_findings)
        }
        DriverState::NotRequested | DriverState::Disabled => false,
    }
}

fn has_feed(manifest: Option<&Manifest>, name: &str) -> bool {
    manifest.is_some_and(|manifest| manifest.drivers.iter().any(|driver| driver.name == name))
}

impl OnDemand {
    /// Restricts `options` to the feeds of `scopes` that are missing or stale. Returns false if
    /// there are none. NVD is deferred unless `scopes` contains [`Scope::Cpe`] or the database
    /// already has all of NVD.
    pub fn select(
        &self,
        options: &mut Options,
        mut scopes: BTreeSet<Scope>,
        current: Option<&Manifest>,
    ) -> bool {
        if has_feed(current, "nvd")
            && current.is_some_and(|it| it.pending_feed(&Scope::Cpe).is_none())
        {
            scopes.insert(Scope::Cpe);
        }
        options.scopes = Some(scopes);

        let is_due = |source: &&Source| {
            let is_fresh = |key: &String| {
                let has_failed = self.failed.contains(&attempt(source, options, key));
                current.is_some()
                    && (has_failed || self.is_fresh(key, interval_ms(source), options.now))
            };
            (source.default_enabled
                || options.enabled.contains(source.name)
                || has_feed(current, source.name))
                && !self.disabled.contains(source.name)
                && !keys(source, options).iter().all(is_fresh)
        };
        options.drivers = SOURCES.iter().filter(is_due).map(|it| it.name.to_owned()).collect();
        if current.is_none() {
            options.deferred.insert("nvd".to_owned());
        }
        !options.drivers.is_empty()
    }

    /// Restricts `options` to the missing or stale items of a part of NVD. Returns false if there
    /// are none.
    pub fn select_ratings(
        &self,
        options: &mut Options,
        mut part: NvdSelection,
        current: &Dataset,
    ) -> bool {
        if current.coverage(&Scope::Cpe).is_some() || self.disabled.contains("nvd") {
            return false;
        }

        let manifest = current.manifest();
        let is_pending = current.pending_feed(&Scope::Cpe).is_some();
        let is_stale = |key: &str| !self.is_fresh(key, ON_DEMAND_INTERVAL_MS, options.now);
        let is_due = match &mut part {
            NvdSelection::All => true,
            NvdSelection::Exploited => {
                is_stale(NVD_EXPLOITED) || current.are_exploited_records_pending()
            }
            NvdSelection::Years(years) => {
                let is_missing =
                    |year| is_pending && manifest.input("nvd", &nvd_document(year)).is_none();
                years.retain(|year| is_missing(*year) || is_stale(&year.to_string()));
                !years.is_empty()
            }
            NvdSelection::Cves(cves) => {
                let has_exploited = manifest.input("nvd", NVD_EXPLOITED).is_some();
                let is_stored = |cve: &str| {
                    manifest.has_nvd_year(cve) || has_exploited && current.kev(cve).is_some()
                };
                cves.retain(|cve| {
                    current.is_rating_pending(cve) || !is_stored(cve) && is_stale(cve)
                });
                !cves.is_empty()
            }
        };

        options.select_nvd(part);
        is_due
    }

    /// Restricts `options` to the latest changes in a stored part of NVD. Returns false if NVD has
    /// already failed in this scan.
    pub fn select_latest(&self, options: &mut Options, part: NvdSelection) -> bool {
        options.select_nvd(part);
        if options.public_copy != PublicCopyUse::Never {
            options.public_copy = PublicCopyUse::BeforePublisher;
        }

        Source::named("nvd")
            .is_some_and(|nvd| keys(nvd, options).iter().any(|key| !self.failed.contains(key)))
    }

    /// Makes the data due that was not available when it was checked before `time`. A gate must not
    /// pass because of a brief 404 in an earlier scan.
    pub fn recheck_incomplete(&mut self, time: Timestamp) {
        self.due.retain(|key, _| self.incomplete.get(key).is_none_or(|checked| *checked >= time));
    }

    /// Makes all data due.
    pub fn expire(&mut self) {
        self.due.clear();
    }

    /// Returns when all documents of the feed were last fetched.
    #[must_use]
    pub fn updated(&self, feed: &str) -> Option<Timestamp> {
        self.updated.get(feed).copied()
    }

    /// Returns true if a scan has requested the data of the scope, or `db update` has fetched it.
    #[must_use]
    pub fn has_requested(&self, scope: &Scope) -> bool {
        let is_updated = |it: &Source| it.is_used_for("", scope) && self.updated(it.name).is_some();
        self.requested.contains(&scope.label()) || SOURCES.iter().any(is_updated)
    }

    /// Returns the ecosystems whose advisories rate a few CVEs that NVD does not. npm's archive is
    /// larger than all others together, and nearly all of it is malware.
    pub fn rating_scopes() -> impl Iterator<Item = Scope> {
        let feeds = SOURCES.iter().filter(|source| source.default_enabled);
        feeds.flat_map(|it| it.ecosystems()).filter(|scope| scope.label() != "npm")
    }

    /// Returns the documents of [`Self::rating_scopes`] that nothing has requested.
    #[must_use]
    pub fn unrequested_ratings(&self) -> Vec<MissingInput> {
        let scopes: Vec<Scope> =
            Self::rating_scopes().filter(|it| !self.has_requested(it)).collect();

        let mut missing = Vec::new();
        for source in SOURCES.iter().filter(|source| source.default_enabled) {
            let Documents::Listed(documents) = source.documents else { continue };
            for path in documents.iter().map(|document| document.path) {
                if scopes.iter().any(|scope| source.is_required_for(path, scope)) {
                    missing
                        .push(MissingInput { driver: source.name.into(), document: path.into() });
                }
            }
        }
        missing
    }

    /// Returns false if only scans have fetched data.
    #[must_use]
    pub fn has_update(&self) -> bool {
        !self.updated.is_empty()
    }

    /// Records the result of a sync without scopes.
    pub fn record_update(&mut self, now: Timestamp, outcome: &SyncOutcome) {
        for result in &outcome.drivers {
            if result.state == DriverState::Disabled {
                self.disabled.insert(result.driver.to_owned());
            } else if result.state != DriverState::NotRequested {
                self.disabled.remove(result.driver);
            }

            if matches!(result.state, DriverState::Updated | DriverState::Unchanged) {
                self.updated.insert(result.driver.to_owned(), now);
            }
        }
    }

    fn is_fresh(&self, key: &str, interval_ms: i64, now: Timestamp) -> bool {
        // A time too far in the future was recorded with a wrong clock.
        let due = self.due.get(key).filter(|_| self.normalizer == NORMALIZER_VERSION);
        due.is_some_and(|due| (1..=interval_ms).contains(&(due.0 - now.0)))
    }

    /// Records the result of a sync with the options of [`OnDemand::select`].
    pub fn record(&mut self, options: &Options, outcome: &SyncOutcome) {
        let is_same_version = self.normalizer == NORMALIZER_VERSION;
        self.due.retain(|_, due| is_same_version && *due > options.now);
        self.incomplete.retain(|key, _| self.due.contains_key(key));
        self.normalizer = NORMALIZER_VERSION;

        let scopes = options.scopes.clone().unwrap_or_default();
        self.requested.extend(scopes.iter().map(Scope::label));
        for result in &outcome.drivers {
            let Some(source) = Source::named(result.driver) else { continue };
            let is_lacking = |scope: &Scope| {
                source.is_required_for("", scope)
                    && outcome.dataset.as_ref().map_or(result.records == 0, |dataset| {
                        !dataset.coverage_all().contains_key(scope)
                    })
            };
            let lacks_supplement = |scope: &Scope| {
                result
                    .documents
                    .iter()
                    .any(|it| it.records == 0 && source.supplements(&it.document, scope))
            };
            let wait_ms = match result.state {
                DriverState::Updated | DriverState::Unchanged => interval_ms(source),
                DriverState::Failed { .. } if scopes.iter().any(is_lacking) => 0,
                DriverState::Failed { .. } if scopes.iter().any(lacks_supplement) => 0,
                // A mirror may omit NVD, but any other absent feed is a gap that may be brief.
                DriverState::Absent { .. }
                    if source.format != Format::Nvd && scopes.iter().any(is_lacking) =>
                {
                    0
                }
                DriverState::Failed { .. } if result.records == 0 && can_cause_gap(source) => 0,
                // Scans can produce a result without this feed, so they should not each wait for a
                // broken upstream.
                DriverState::Failed { .. } | DriverState::Absent { .. } => ON_DEMAND_RETRY_MS,
                DriverState::NotRequested | DriverState::Disabled => continue,
            };

            let is_incomplete = is_incomplete(source, result);
            let wait_ms = if is_incomplete { wait_ms.min(ON_DEMAND_RETRY_MS) } else { wait_ms };
            for key in keys(source, options) {
                if matches!(result.state, DriverState::Failed { .. }) {
                    self.failed.insert(attempt(source, options, &key));
                }

                self.incomplete.remove(&key);
                self.incomplete.extend(is_incomplete.then(|| (key.clone(), options.now)));
                self.due.insert(key, options.now.plus_ms(wait_ms));
            }
        }
    }
}
