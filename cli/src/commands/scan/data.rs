//! Matches a target against the local database, which may have to fetch data first.

use super::ScanArgs;
use super::bases::Bases;
use super::ignore::IgnoreFile;
use super::target::{Content, ResolvedTarget, TargetFlags, is_offline};
use crate::Session;
use crate::commands::db::{Demand, OnDemandDatabase, shared};
use crate::exit::Failure;
use crate::text;
use futures::FutureExt;
use kedge_artifact::advisory::Scope;
use kedge_artifact::finding::Matches;
use kedge_artifact::sbom::Sbom;
use kedge_artifact::time::Timestamp;
use kedge_assess::Finder;
use kedge_feeds::dataset::Dataset;
use kedge_fetch::shared::{Prefetched, RemoteDataset};
use kedge_matcher::{AdvisoryCache, MatchOptions, needed_scopes};
use kedge_policy::Policy;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The vulnerability data of a scan.
pub(super) enum Data<'a> {
    /// A database that the scan does not update: it is from `db update` or `db import`, or
    /// `--offline` is set.
    Fixed(Arc<Dataset>),
    OnDemand(OnDemandDatabase<'a>),
    /// A shared copy that is read for this scan only, without a local database.
    Shared(Box<Prefetched>),
}

/// The inputs of a scan that determine which data it needs.
pub(super) struct Query<'a> {
    pub(super) args: &'a ScanArgs,
    pub(super) content: &'a Content,
    pub(super) bases: &'a Bases,
    pub(super) baseline: Option<&'a Sbom>,
    pub(super) options: &'a MatchOptions,
    pub(super) ignored: &'a [IgnoreFile],
    pub(super) policy: Option<&'a Policy>,
}

impl Query<'_> {
    /// Returns the SBOMs of the target, of its baseline and of the base images in its fix plan.
    pub(super) fn sboms(&self) -> impl Iterator<Item = &Sbom> {
        let bases = self.bases.candidates.iter().map(|base| &base.sbom);
        bases.chain(self.baseline).chain([&self.content.sbom])
    }

    pub(super) const fn criteria(&self) -> Criteria<'_> {
        Criteria { args: self.args, ignored: self.ignored, policy: self.policy }
    }

    pub(super) fn scopes(&self) -> BTreeSet<Scope> {
        self.sboms().flat_map(|sbom| needed_scopes(sbom, self.options)).collect()
    }
}

/// The part of a [`Query`] that is known before the target is read.
#[derive(Clone, Copy)]
pub(super) struct Criteria<'a> {
    pub(super) args: &'a ScanArgs,
    pub(super) ignored: &'a [IgnoreFile],
    pub(super) policy: Option<&'a Policy>,
}

impl Criteria<'_> {
    /// Returns true if the result may depend on whether a vendor plans a fix.
    pub(super) fn reads_fix_states(self) -> bool {
        self.policy.is_some()
            || !self.args.ignore_states.is_empty()
            || self.ignored.iter().any(IgnoreFile::reads_fix_states)
    }

    pub(super) fn demand(self) -> Demand {
        let has_gate = self.args.gate().reads_feeds() || self.policy.is_some();

        Demand {
            is_gated: has_gate || self.args.fetch_nvd || !self.args.severity.is_empty(),
            allows_lookup: !self.args.no_cve_lookup,
            accepts_ubuntu_summary: !self.reads_fix_states(),
        }
    }
}

/// The data that a target was matched with. Further matches reuse the advisories that were read.
pub(super) struct Advisories<'a> {
    pub(super) dataset: Arc<Dataset>,
    /// The time of NVD's data, if findings depend on its ratings and it could not be updated.
    pub(super) outdated_ratings: Option<Timestamp>,
    cache: AdvisoryCache,
    remote: Option<RemoteDataset<'a>>,
}

impl<'a> Advisories<'a> {
    pub(super) fn remote(remote: RemoteDataset<'a>) -> Self {
        Self {
            dataset: Arc::clone(remote.dataset()),
            cache: AdvisoryCache::new(),
            outdated_ratings: None,
            remote: Some(remote),
        }
    }

    pub(super) fn downloaded_bytes(&self) -> u64 {
        self.remote.as_ref().map_or(0, RemoteDataset::downloaded_bytes)
    }

    pub(super) fn local(dataset: Arc<Dataset>) -> Self {
        Self { dataset, cache: AdvisoryCache::new(), outdated_ratings: None, remote: None }
    }

    /// Its results are complete once [`Advisories::fetch_missed`] returns false.
    pub(super) fn finder(&self) -> Finder<'_> {
        Finder { feeds: &*self.dataset, cache: &self.cache }
    }

    pub(super) fn find(&self, sbom: &Sbom, options: &MatchOptions) -> Matches {
        self.finder().find_before_waivers(sbom, options.into())
    }

    pub(super) fn cves_to_rate(&self, sbom: &Sbom, options: &MatchOptions) -> BTreeSet<String> {
        self.finder().cves_to_rate(sbom, options.into())
    }

    /// Downloads the blocks of a shared copy that lookups missed. Returns false if there were none.
    pub(super) async fn fetch_missed(&mut self) -> Result<bool, Failure> {
        let Some(remote) = &self.remote else { return Ok(false) };
        let has_missed = remote.fetch_missed().await.map_err(shared::failure)?;
        if has_missed {
            // The cache holds the failed lookups.
            self.cache = AdvisoryCache::new();
        }
        Ok(has_missed)
    }
}

impl<'a> Data<'a> {
    /// Opens the database before the target is pulled, so that a problem with it is reported early.
    pub(super) fn open(session: &Session, args: &'a ScanArgs) -> Result<Self, Failure> {
        if !is_offline(args.offline) && !args.database.is_fixed()? {
            let registry = &args.target_flags.registry;
            return match args.shared.open(session, &args.mirror.network()?, registry)? {
                Some(copy) => Ok(Self::Shared(Box::new(Prefetched::new(copy)))),
                None => on_demand(args).map(Self::OnDemand),
            };
        }
        if args.shared.is_set() {
            session.ui.note("--feeds-from is ignored: --offline is set, or the database is from 'db update' or 'db import'");
        }
        let dataset = args.database.open()?;
        for feed in args
            .enable_feed
            .iter()
            .filter(|feed| dataset.manifest().inputs().all(|(name, _)| name != *feed))
        {
            session.ui.note(&format!("this scan downloads no feeds; to add {feed}, run 'kedgectl db update --driver {feed}'"));
        }
        Ok(Self::Fixed(Arc::new(dataset)))
    }

    /// Returns Sigstore's trusted root from the feeds, or `None` for the built-in root.
    pub(super) async fn trusted_root(
        &self,
        session: &Session,
        args: &ScanArgs,
    ) -> Result<Option<String>, Failure> {
        // The database may still be empty. Matching reports any other failure.
        let scopes = [kedge_feeds::trusted_root::scope()].into();
        let dataset = match self {
            Self::Fixed(dataset) => Some(Arc::clone(dataset)),
            Self::Shared(copy) => match kedge_fetch::shared::trusted_root(&**copy).await {
                Err(error) if args.shared.feeds_fallback && !error.is_untrusted => {
                    on_demand(args)?.get(session, &scopes, Demand::default()).await.ok()
                }
                result => return result.map_err(shared::failure),
            },
            Self::OnDemand(database) => {
                database.get(session, &scopes, Demand::default()).await.ok()
            }
        };
        Ok(dataset.and_then(|dataset| dataset.trusted_root().map(str::to_owned)))
    }

    /// Reads the target. If that needs a pull, data is downloaded at the same time.
    pub(super) async fn read_target(
        &self,
        session: &Session,
        located: ResolvedTarget,
        criteria: Criteria<'_>,
    ) -> Result<Content, Failure> {
        let args = criteria.args;
        let (sender, mut pulls) = tokio::sync::mpsc::channel(1);
        let flags = TargetFlags { on_pull: Some(sender), ..args.target_flags.clone() };
        let mut reading = Box::pin(args.open(session, &args.target, located, &flags));

        let config = tokio::select! {
            biased;
            Some(config) = pulls.recv() => config,
            content = &mut reading => return content,
        };

        match self {
            Self::Fixed(_) => reading.await,
            Self::Shared(copy) => {
                tokio::try_join!(reading, copy.prefetch().map(Ok)).map(|(content, ())| content)
            }
            Self::OnDemand(database) => {
                super::on_demand::prefetch_during(reading, session, database, criteria, &config)
                    .await
            }
        }
    }

    pub(super) async fn find(
        &self,
        session: &Session,
        query: &Query<'_>,
    ) -> Result<(Advisories<'_>, Matches), Failure> {
        let Query { content, options, .. } = *query;
        match self {
            Self::Fixed(dataset) => {
                let (advisories, mut matches) =
                    super::find(session, content, Arc::clone(dataset), options).await?;
                if let Some(state) = query.args.database.on_demand_state() {
                    let gap = super::on_demand::ratings_not_fetched(query, &matches, &state);
                    matches.problems.extend(gap);
                }

                describe(session, &advisories, &matches);
                Ok((advisories, matches))
            }
            Self::Shared(copy) => super::shared_copy::find(session, &**copy, query).await,
            Self::OnDemand(database) => find_on_demand(session, database, query).await,
        }
    }
}

pub(super) fn on_demand(args: &ScanArgs) -> Result<OnDemandDatabase<'_>, Failure> {
    OnDemandDatabase::open(&args.database, &args.mirror, &args.enable_feed)
}

pub(super) async fn find_on_demand(
    session: &Session,
    database: &OnDemandDatabase<'_>,
    query: &Query<'_>,
) -> Result<(Advisories<'static>, Matches), Failure> {
    let (advisories, matches) = super::on_demand::find(session, database, query).await?;

    describe(session, &advisories, &matches);
    session.ui.finished("Matched vulnerabilities", &super::match_count(&matches));
    Ok((advisories, matches))
}

fn describe(session: &Session, advisories: &Advisories<'_>, matches: &Matches) {
    let drivers = advisories.dataset.manifest().drivers.iter();
    let mut detail = text::count_u64(drivers.map(|driver| driver.records).sum(), "record");

    if let Some(age) = super::age::oldest(advisories, matches, None) {
        detail += &format!(", {} as of {}", age.scope, text::age(age.fetched));
    }
    session.ui.finished("Vulnerability database", &detail);
}
