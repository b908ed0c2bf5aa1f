//! Matches a target against the local database, which may have to fetch data first.

use super::ScanArgs;
use super::target::{Content, is_offline};
use crate::Session;
use crate::commands::db::{OnDemandDatabase, shared};
use crate::exit::Failure;
use crate::text;
use kedge_artifact::advisory::{AdvisorySource, Scope};
use kedge_artifact::finding::Matches;
use kedge_feeds::SOURCES;
use kedge_feeds::dataset::Dataset;
use kedge_fetch::shared::{RemoteDataset, SharedCopy};
use kedge_matcher::{MatchOptions, NVD_GAPS, find_matches, lacks_rating, needed_scopes};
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

    /// Finds the vulnerabilities. NVD is by far the largest download, so it is fetched only for a policy,
    /// on request, or when a gate or a filter depends on it.
    pub(super) async fn find(
        self,
        session: &Session,
        args: &ScanArgs,
        content: &Content,
        options: MatchOptions,
    ) -> Result<(Arc<Dataset>, Matches), Failure> {
        let find = async |dataset: Arc<Dataset>| {
            let matches = super::find(session, content, Arc::clone(&dataset), options.clone());
            matches.await.map(|matches| (dataset, matches))
        };
        let database = match self {
            Self::Fixed(dataset) => return find(dataset).await,
            Self::Shared(copy) => return find_remotely(session, &*copy, content, options).await,
            Self::OnDemand(database) => database,
        };
        let mut scopes = needed_scopes(&content.sbom, &options);
        let wants_nvd = args.fetch_nvd || args.policy.is_some() || args.fail_on_policy.is_some();
        scopes.extend(wants_nvd.then_some(Scope::Cpe));
        let dataset = database.get(session, &scopes).await?;
        describe(session, &dataset);
        let (mut dataset, mut matches) = find(dataset).await?;
        let has_gap = matches.problems.iter().any(|it| NVD_GAPS.contains(&it.code.as_str()));
        let lacks_nvd = !wants_nvd && has_gap && dataset.coverage(&Scope::Cpe).is_none();
        if !wants_nvd && args.fail_on.is_none() && !args.fail_on_kev && args.severity.is_none() {
            if lacks_nvd {
                session.ui.note(
                    "NVD has not been downloaded, so severities and findings may be missing. To \
                     download it once, add --fetch-nvd or a CI gate such as --fail-on",
                );
            }
            return Ok((dataset, matches));
        }
        if lacks_nvd {
            scopes.insert(Scope::Cpe);
            (dataset, matches) = find(database.get(session, &scopes).await?).await?;
        }
        let has_go = scopes.contains(&Scope::Ecosystem { name: "go".into() });
        if !has_go && !matches.findings.iter().any(lacks_rating) {
            return Ok((dataset, matches));
        }
        // Also fetch the feeds of other ecosystems. They rate some CVEs that NVD does not rate.
        // Their advisories also list some Go modules for CVEs that Go's own database lacks.
        let feeds = SOURCES.iter().filter(|source| source.default_enabled);
        scopes.extend(feeds.flat_map(|source| source.ecosystems()));
        let extended = database.get(session, &scopes).await?;
        if extended.manifest().generation == dataset.manifest().generation {
            return Ok((dataset, matches));
        }
        find(extended).await
    }
}

/// Repeats matching until no block of the shared copy is missing. Each pass identifies the blocks
/// that the next pass needs: first the advisories, then the records with their severity ratings.
async fn find_remotely(
    session: &Session,
    copy: &dyn SharedCopy,
    content: &Content,
    options: MatchOptions,
) -> Result<(Arc<Dataset>, Matches), Failure> {
    let stage = session.ui.stage(&format!("Reading vulnerability data from {}", copy.place()));
    let scopes = needed_scopes(&content.sbom, &options);
    let remote = RemoteDataset::open(copy, &scopes).await.map_err(shared::failure)?;
    let dataset = Arc::clone(remote.dataset());
    let matches = loop {
        let matches = find_matches(&content.sbom, &*dataset, &options);
        if !remote.fetch_missed().await.map_err(shared::failure)? {
            break matches;
        }
    };
    let detail = format!("{} from {}", text::bytes(remote.downloaded_bytes()), copy.place());
    stage.done("Read vulnerability data", &detail);
    session.ui.finished("Matched vulnerabilities", &super::counts(&matches));
    Ok((dataset, matches))
}

fn describe(session: &Session, dataset: &Dataset) {
    let manifest = dataset.manifest();
    let records: u64 = manifest.drivers.iter().map(|driver| driver.records).sum();
    let records = text::count(usize::try_from(records).unwrap_or(usize::MAX), "record");
    let detail = format!("built {}, {records}", text::ago(manifest.built, text::now()));
    session.ui.finished("Vulnerability database", &detail);
}
