//! Matches a target against the local database, which may have to fetch data first.

use super::ScanArgs;
use super::bases::Bases;
use super::target::{Content, is_offline};
use crate::Session;
use crate::commands::db::{OnDemandDatabase, shared};
use crate::exit::Failure;
use crate::text;
use kedge_artifact::advisory::{AdvisorySource, Scope};
use kedge_artifact::finding::Matches;
use kedge_artifact::sbom::Sbom;
use kedge_feeds::SOURCES;
use kedge_feeds::dataset::Dataset;
use kedge_fetch::shared::{RemoteDataset, SharedCopy};
use kedge_matcher::{AdvisoryCache, MatchOptions, Matching, NVD_GAPS, lacks_rating, needed_scopes};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The vulnerability data of a scan.
pub(super) enum Data<'a> {
    /// A database that the scan does not update: it is from `db update` or `db import`, or
    /// `--offline` is set.
    Fixed(Arc<Dataset>),
    OnDemand(OnDemandDatabase<'a>),
    /// A shared copy that is read for this scan only, without a local database.
    Shared(Box<dyn SharedCopy>),
}

/// The data that a target was matched with. Further matches reuse the advisories that were read.
pub(super) struct Advisories<'a> {
    pub(super) dataset: Arc<Dataset>,
    cache: AdvisoryCache,
    remote: Option<RemoteDataset<'a>>,
}

impl Advisories<'_> {
    pub(super) fn local(dataset: Arc<Dataset>) -> Self {
        Self { dataset, cache: AdvisoryCache::new(), remote: None }
    }

    /// The result is complete once [`Advisories::fetch_missed`] returns false.
    pub(super) fn find(&self, sbom: &Sbom, options: &MatchOptions) -> Matches {
        Matching { sbom, source: &*self.dataset, options, cache: &self.cache }.find()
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
                Some(copy) => Ok(Self::Shared(copy)),
                None => OnDemandDatabase::open(&args.database, &args.mirror).map(Self::OnDemand),
            };
        }
        if args.shared.is_set() {
            session.ui.note("--feeds-from is ignored: --offline is set, or the database is from 'db update' or 'db import'");
        }
        let dataset = args.database.open()?;
        describe(session, &dataset);
        Ok(Self::Fixed(Arc::new(dataset)))
    }

    /// Returns Sigstore's trusted root from the feeds, or `None` for the built-in root.
    pub(super) async fn trusted_root(&self, session: &Session) -> Result<Option<String>, Failure> {
        let dataset = match self {
            Self::Fixed(dataset) => Some(Arc::clone(dataset)),
            Self::Shared(copy) => {
                return kedge_fetch::shared::trusted_root(&**copy).await.map_err(shared::failure);
            }
            // The database may still be empty. Matching reports any other failure.
            Self::OnDemand(database) => {
                database.get(session, &[kedge_feeds::trusted_root::scope()].into()).await.ok()
            }
        };
        Ok(dataset.and_then(|dataset| dataset.trusted_root().map(str::to_owned)))
    }

    /// Finds the vulnerabilities. NVD is by far the largest download, so it is fetched only for a policy,
    /// on request, or when a gate or a filter depends on it.
    pub(super) async fn find(
        &self,
        session: &Session,
        args: &ScanArgs,
        content: &Content,
        bases: &Bases,
        options: &MatchOptions,
    ) -> Result<(Advisories<'_>, Matches), Failure> {
        let find = |dataset| super::find(session, content, dataset, options);
        let needed = || {
            let sboms = bases.candidates.iter().map(|base| &base.sbom).chain([&content.sbom]);
            sboms.flat_map(|sbom| needed_scopes(sbom, options)).collect::<BTreeSet<_>>()
        };
        let database = match self {
            Self::Fixed(dataset) => return find(Arc::clone(dataset)).await,
            Self::Shared(copy) => {
                return find_remotely(session, &**copy, &needed(), content, options).await;
            }
            Self::OnDemand(database) => database,
        };
        let mut scopes = needed();
        let wants_nvd = args.fetch_nvd || args.policy.is_some() || args.fail_on_policy.is_some();
        scopes.extend(wants_nvd.then_some(Scope::Cpe));
        let dataset = database.get(session, &scopes).await?;
        describe(session, &dataset);
        let (mut used, mut matches) = find(dataset).await?;
        let has_gap = matches.problems.iter().any(|it| NVD_GAPS.contains(&it.code.as_str()));
        let lacks_nvd = !wants_nvd && has_gap && used.dataset.coverage(&Scope::Cpe).is_none();
        if !wants_nvd && args.fail_on.is_none() && !args.fail_on_kev && args.severity.is_empty() {
            if lacks_nvd {
                session.ui.note(
                    "NVD has not been downloaded, so severities and findings may be missing. To \
                     download it once, add --fetch-nvd or a CI gate such as --fail-on",
                );
            }
            return Ok((used, matches));
        }
        if lacks_nvd {
            scopes.insert(Scope::Cpe);
            (used, matches) = find(database.get(session, &scopes).await?).await?;
        }
        let has_go = scopes.contains(&Scope::Ecosystem { name: "go".into() });
        if !has_go && !matches.findings.iter().any(lacks_rating) {
            return Ok((used, matches));
        }
        // Also fetch the feeds of other ecosystems. They rate some CVEs that NVD does not rate.
        // Their advisories also list some Go modules for CVEs that Go's own database lacks.
        let feeds = SOURCES.iter().filter(|source| source.default_enabled);
        scopes.extend(feeds.flat_map(|source| source.ecosystems()));
        let extended = database.get(session, &scopes).await?;
        if extended.manifest().generation == used.dataset.manifest().generation {
            return Ok((used, matches));
        }
        find(extended).await
    }
}

/// Repeats matching until no block of the shared copy is missing. Each pass identifies the blocks
/// that the next pass needs: first the advisories, then the records with their severity ratings.
async fn find_remotely<'a>(
    session: &Session,
    copy: &'a dyn SharedCopy,
    scopes: &BTreeSet<Scope>,
    content: &Content,
    options: &MatchOptions,
) -> Result<(Advisories<'a>, Matches), Failure> {
    let stage = session.ui.stage(&format!("Reading vulnerability data from {}", copy.place()));
    let remote = RemoteDataset::open(copy, scopes).await.map_err(shared::failure)?;
    let dataset = Arc::clone(remote.dataset());
    let mut used = Advisories { dataset, cache: AdvisoryCache::new(), remote: Some(remote) };
    let matches = loop {
        let matches = used.find(&content.sbom, options);
        if !used.fetch_missed().await? {
            break matches;
        }
    };
    let downloaded = used.remote.as_ref().map_or(0, RemoteDataset::downloaded_bytes);
    let detail = format!("{} from {}", text::bytes(downloaded), copy.place());
    stage.done("Read vulnerability data", &detail);
    session.ui.finished("Matched vulnerabilities", &super::match_count(&matches));
    Ok((used, matches))
}

fn describe(session: &Session, dataset: &Dataset) {
    let manifest = dataset.manifest();
    let records: u64 = manifest.drivers.iter().map(|driver| driver.records).sum();
    let records = text::count(usize::try_from(records).unwrap_or(usize::MAX), "record");
    let detail = format!("built {}, {records}", text::ago(manifest.built, text::now()));
    session.ui.finished("Vulnerability database", &detail);
}
