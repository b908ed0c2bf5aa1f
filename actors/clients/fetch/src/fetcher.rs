//! Lists and fetches a feed's documents, using the method that its source requires.

use crate::cache::Note;
use crate::changes::IncrementalArchive;
use crate::content::Content;
use crate::directory;
use crate::extras;
use crate::http::FetchError;
use crate::limits::LATEST_CHANGES_TIMEOUT;
use crate::location::Location;
use crate::nvd::copy::{self, CopyRelease};
use crate::nvd::latest::LatestChanges;
use crate::nvd::{self, RecentChanges};
use crate::options::NvdSelection;
use crate::pages::Pages;
use crate::referenced;
use crate::releases::{Releases, discover};
use crate::site::{Site, blocking};
use crate::successor::{self, Choice};
use kedge_feeds::release_documents;
use kedge_feeds::source::{
    AMAZON_2027, AMAZON_EXTRAS, ARCHIVE_LATEST, CONTENT_SETS, Document, Documents, Format,
    NVD_EXPLOITED, NVD_LOOKUPS, Paging, Repository, Updates, nvd_document,
};
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

/// The result of fetching one document.
pub(crate) struct FetchResult {
    pub(crate) location: String,
    /// `None` if the document does not exist.
    pub(crate) result: Result<Option<Content>, FetchError>,
}

/// A document to fetch, and the method to use.
pub(crate) struct Request {
    pub(crate) document: String,
    method: Method,
}

enum Method {
    /// Download the whole document if it has changed.
    Whole,
    /// The document was downloaded while the documents were listed.
    Cached(Note),
    Successor,
    Listed(&'static Document),
    Pages(Paging),
    NvdYear(u16, Arc<RecentChanges>),
    CopiedNvdYear(u16, Arc<CopyRelease>),
    NvdLookup(Paging, BTreeSet<String>),
    NvdExploited(Paging),
    Csaf(&'static [&'static str]),
    ContentSets,
    Repository(&'static Repository),
    Pointer(&'static str),
}

/// A document and the location at which it was found.
type LocatedContent = (Location, Content);

/// Lists the documents of a feed.
pub(crate) async fn requests(site: &Site<'_>) -> Result<Vec<Request>, FetchError> {
    if let Some(documents) = crate::single::documents(site).await? {
        return Ok(documents.iter().map(|path| request(path, Method::Whole)).collect());
    }

    if let Documents::Listed([deprecated]) = site.source.documents
        && let Some(path) = site.source.successor()
    {
        return Ok(vec![match successor::choose(site, deprecated.path, path).await? {
            Choice::Deprecated(note) => {
                request(deprecated.path, note.map_or(Method::Whole, Method::Cached))
            }
            Choice::Successor => request(path, Method::Successor),
        }]);
    }

    Ok(match site.source.documents {
        Documents::Listed(list) => {
            let Releases { compiled, discovered } = discover(site, list).await;
            let compiled = compiled.into_iter().map(|it| request(it.path, Method::Listed(it)));
            compiled.chain(discovered.iter().map(|it| request(it, Method::Whole))).collect()
        }
        Documents::AlpineReleases => {
            alpine_releases(site).await?.iter().map(|path| request(path, Method::Whole)).collect()
        }
        Documents::Pages(paging) => pages(paging),
        Documents::Nvd(paging) => nvd_requests(site, paging).await?,
        Documents::CsafArchive(folders) if site.source.format == Format::RedHatVex => vec![
            request(ARCHIVE_LATEST, Method::Csaf(folders)),
            request(CONTENT_SETS, Method::ContentSets),
        ],
        Documents::CsafArchive(folders) => vec![request(ARCHIVE_LATEST, Method::Csaf(folders))],
        Documents::Pointer(path) => vec![request(path, Method::Pointer(path))],
        Documents::Repositories(list) => {
            list.iter().map(|one| request(one.path, Method::Repository(one))).collect()
        }
    })
}

/// Lists the documents of NVD's public copy. There are none if a mirror does not have the copy.
pub(crate) async fn copy_requests(site: &Site<'_>) -> Result<Vec<Request>, FetchError> {
    let Some(release) = CopyRelease::open(site).await?.map(Arc::new) else { return Ok(Vec::new()) };

    let year = |it| request(&nvd_document(it), Method::CopiedNvdYear(it, Arc::clone(&release)));
    Ok(from_both_ends(release.years(site)).map(year).collect())
}

/// The newest years are the largest, so they must start early. The oldest arrive quickly, and occupy the
/// parsers meanwhile.
fn from_both_ends(mut years: RangeInclusive<u16>) -> impl Iterator<Item = u16> {
    let takes_newest = [true, false, false].into_iter().cycle();
    takes_newest
        .map_while(move |is_newest| if is_newest { years.next_back() } else { years.next() })
}

/// Lists NVD's years with the changes that its public copy does not have yet.
pub(crate) async fn latest_requests(site: &Site<'_>) -> Result<Vec<Request>, FetchError> {
    let mut latest = LatestChanges::default();
    let listing = async {
        if let Some(recent) = latest.fetch(site).await {
            return Ok(year_requests(site, recent));
        }
        if latest.is_partial() {
            return latest.add_file(&nvd_files(site)).await.map(|()| Vec::new());
        }
        requests(site).await
    };

    let listed = tokio::time::timeout(LATEST_CHANGES_TIMEOUT, listing).await.unwrap_or_else(|_| {
        let what =
            format!("the download took more than {} seconds", LATEST_CHANGES_TIMEOUT.as_secs());
        Err(FetchError::Network { url: nvd_files(site).base.to_string(), what })
    });

    if !latest.is_partial() {
        return listed;
    }

    // The pages that have arrived count even if the file has failed too.
    let partial = latest.into_partial(site).await.ok_or_else(|| FetchError::Content {
        place: site.base.to_string(),
        what: "the latest changes are incomplete and unusable".into(),
    })?;
    Ok(year_requests(site, partial))
}

fn year_requests(site: &Site<'_>, recent: RecentChanges) -> Vec<Request> {
    let recent = Arc::new(recent);
    let year = |it| request(&nvd_document(it), Method::NvdYear(it, recent.clone()));

    // The newest years are the largest.
    recent.years(site).rev().map(year).collect()
}

fn request(path: &str, method: Method) -> Request {
    Request { document: path.to_owned(), method }
}

fn pages(paging: Paging) -> Vec<Request> {
    vec![request(crate::pages::path(paging), Method::Pages(paging))]
}

async fn nvd_requests(site: &Site<'_>, paging: Paging) -> Result<Vec<Request>, FetchError> {
    let selection = &site.options.nvd;
    if let NvdSelection::Cves(cves) = selection {
        return Ok(vec![request(NVD_LOOKUPS, Method::NvdLookup(paging, cves.clone()))]);
    }
    if *selection == NvdSelection::Exploited {
        return Ok(vec![request(NVD_EXPLOITED, Method::NvdExploited(paging))]);
    }

    // All of the upstream's API takes 20 minutes, which is too long for a few ratings.
    let may_use_api = !nvd::has_files(site) && *selection == NvdSelection::All;
    match RecentChanges::fetch(&nvd_files(site)).await {
        Ok(Some(recent)) => Ok(year_requests(site, recent)),
        Ok(None) if may_use_api || site.mirrored => Ok(pages(paging)),
        Ok(None) => {
            let place = nvd_files(site).base.to_string();
            Err(FetchError::Content { place, what: "NVD's feed files were not found".into() })
        }
        // A mirror that has broken files and no API must not count as a mirror without NVD.
        Err(error) if !may_use_api || site.mirrored && !has_api(site, paging).await => Err(error),
        Err(error) => {
            tracing::warn!(%error, "failed to fetch NVD's feed files, using its API");
            Ok(pages(paging))
        }
    }
}

async fn has_api(site: &Site<'_>, paging: Paging) -> bool {
    match site.base.join(crate::pages::path(paging)) {
        Location::Directory(path) => path.exists(),
        place @ Location::Web(_) => !matches!(site.validators(&place).await, Ok(None)),
    }
}

fn nvd_files<'a>(site: &Site<'a>) -> Site<'a> {
    site.second().unwrap_or_else(|| site.clone())
}

pub(crate) async fn fetch(site: &Site<'_>, request: &Request) -> FetchResult {
    let second = site.second().filter(|_| matches!(request.method, Method::ContentSets));
    let site = second.as_ref().unwrap_or(site);

    let path = &request.document;
    let is_published = !site.mirrored && site.source.is_always_published(path);
    let is_needed = site.source.format != Format::Nvd && site.options.needs(site.source, path);

    let mut result =
        site.retry_if_absent(is_published || is_needed, || document(site, request)).await;
    if is_published && matches!(result, Ok(None)) {
        let url = site.base.join(path).to_string();
        result = Err(FetchError::Status { url, status: 404, pause_ms: None });
    }

    let location = match &result {
        Ok(Some((place, _))) => place.to_string(),
        Ok(None) | Err(_) => site.base.join(&request.document).to_string(),
    };
    FetchResult { location, result: result.map(|found| found.map(|(_, content)| content)) }
}

fn found(
    site: &Site<'_>,
    path: &str,
    content: Option<impl Into<Content>>,
) -> Option<LocatedContent> {
    content.map(|content| (site.base.join(path), content.into()))
}

async fn document(
    site: &Site<'_>,
    request: &Request,
) -> Result<Option<LocatedContent>, FetchError> {
    for fuller in site.source.fuller_documents(&request.document) {
        if let Some(note) = site.packed(&fuller).await? {
            return Ok(found(site, &fuller, Some(note)));
        }
        // The other variant would make the unfixed vulnerabilities disappear.
        if site.previous_at(&site.base.join(&fuller)).is_some() {
            return Ok(None);
        }
    }

    let note = match &request.method {
        Method::Whole => site.packed(&request.document).await?,
        Method::Cached(note) => Some(note.clone()),
        Method::Successor => return successor_document(site, &request.document).await.map(Some),
        Method::Listed(document) if site.source.format == Format::TrustedRoot => {
            crate::tuf::trusted_root(site, document.path).await?
        }
        Method::Listed(document) => return with_fallback(site, document).await,
        Method::NvdLookup(paging, cves) => {
            let path = crate::pages::path(*paging);
            return Ok(found(site, path, nvd::lookup::fetch(site, path, cves).await?));
        }
        Method::NvdExploited(paging) => {
            let path = crate::pages::path(*paging);
            return Ok(found(site, path, nvd::exploited::fetch(site, path).await?));
        }
        Method::Pages(paging) => Pages::new(site, *paging).current().await?,
        Method::NvdYear(year, recent) => {
            let files = nvd_files(site);
            return Ok(found(&files, &request.document, recent.year(&files, *year).await?));
        }
        Method::CopiedNvdYear(year, release) => {
            return Ok(found(site, &copy::file_name(year), Some(release.year(site, *year).await?)));
        }
        Method::ContentSets => return content_sets(site).await,
        Method::Csaf(folders) => return csaf(site, folders).await,
        Method::Repository(Repository { path: AMAZON_EXTRAS, .. }) => extras::archive(site).await?,
        Method::Repository(Repository { path: AMAZON_2027, .. }) => amazon_2027(site).await?,
        Method::Repository(Repository { path, .. }) => referenced::updateinfo(site, path).await?,
        Method::Pointer(path) => referenced::latest(site, path).await?,
    };
    Ok(found(site, &request.document, note))
}

async fn amazon_2027(site: &Site<'_>) -> Result<Option<Note>, FetchError> {
    let own_host = site.second().map(|site| (site, AMAZON_2027.trim_start_matches("al2027/")));

    for (site, path) in own_host.into_iter().chain([(site.clone(), AMAZON_2027)]) {
        match referenced::updateinfo(&site, path).await {
            // A bucket that does not permit listing returns 403 for a missing file.
            Ok(None) | Err(FetchError::Status { status: 403, .. }) => {}
            result => return result,
        }
    }
    Ok(None)
}

/// A missing successor is a failure, because the deprecated document is already outdated.
async fn successor_document(site: &Site<'_>, path: &str) -> Result<LocatedContent, FetchError> {
    let site = successor::site_of(site);
    let note = site.retry_if_absent(true, || site.packed(path)).await?;

    found(&site, path, note).ok_or_else(|| FetchError::Content {
        place: site.base.join(path).to_string(),
        what: "document was not found".into(),
    })
}

async fn content_sets(site: &Site<'_>) -> Result<Option<LocatedContent>, FetchError> {
    match site.document(CONTENT_SETS).await {
        // An older mirror may be a bucket, or a proxy that permits only the archive's directory.
        Err(FetchError::Status { status: 403, .. }) if site.mirrored => Ok(None),
        result => Ok(found(site, CONTENT_SETS, result?)),
    }
}

/// Tries the feed's second base URL if the first fails. If both fail, returns the first error.
async fn with_fallback(
    site: &Site<'_>,
    document: &Document,
) -> Result<Option<LocatedContent>, FetchError> {
    let first = listed(site, document).await;
    let Some(second) = site.second().filter(|_| !matches!(first, Ok(Some(_)))) else {
        return first;
    };
    let name = document.path.rsplit('/').next().unwrap_or(document.path);
    match second.packed(name).await {
        Ok(Some(note)) => Ok(found(&second, name, Some(note))),
        Err(error) if first.is_ok() => Err(error),
        Ok(None) | Err(_) => first,
    }
}

async fn listed(
    site: &Site<'_>,
    document: &Document,
) -> Result<Option<LocatedContent>, FetchError> {
    let content = match document.updates {
        Updates::Whole => whole(site, document).await?.map(Content::from),
        Updates::ModifiedIds => IncrementalArchive::export(site, document).current().await?,
        Updates::ByPrefix { folder, prefix } => {
            if let Some(content) =
                IncrementalArchive::by_prefix(site, folder, prefix).current().await?
            {
                return Ok(found(site, &format!("{folder}/all.zip"), Some(content)));
            }
            IncrementalArchive::export(site, document).current().await?
        }
    };
    Ok(found(site, document.path, content))
}

/// Fetches a whole document, or packs a local directory of individual records instead.
async fn whole(site: &Site<'_>, document: &Document) -> Result<Option<Note>, FetchError> {
    match (site.packed(document.path).await?, &site.base, document.directory) {
        (None, Location::Directory(base), Some(folder)) => {
            let (cache, folder) = (site.cache.clone(), base.join(folder));
            let (key, limit) = (folder.display().to_string(), site.source.document_bytes_max);
            blocking(&site.base, move || directory::pack(&cache, &key, &folder, limit)).await
        }
        (found, _, _) => Ok(found),
    }
}

/// Fetches the documents of a CSAF provider from the first directory that has them. The preferred
/// directory comes last once its archive is no longer updated.
async fn csaf(site: &Site<'_>, folders: &[&str]) -> Result<Option<LocatedContent>, FetchError> {
    let mut folders = folders.to_vec();
    if let [preferred, successor] = folders[..]
        && IncrementalArchive::csaf(site, preferred)
            .is_left_behind_by(&IncrementalArchive::csaf(site, successor))
            .await
    {
        folders.reverse();
    }

    let mut refused = None;
    for folder in folders.into_iter().chain(site.is_own.then_some("")) {
        match IncrementalArchive::csaf(site, folder).current().await {
            Ok(Some(content)) => {
                return Ok(found(site, &format!("{folder}{ARCHIVE_LATEST}"), Some(content)));
            }
            Ok(None) => {}
            // Some servers return these statuses for missing files.
            Err(error @ FetchError::Status { status: 400..=403, .. }) => {
                refused = refused.or(Some(error));
            }
            Err(error) => return Err(error),
        }
    }
    refused.map_or(Ok(None), Err)
}

/// Returns the release documents that a landing page or local directory lists.
async fn alpine_releases(site: &Site<'_>) -> Result<Vec<String>, FetchError> {
    if let Location::Directory(path) = &site.base {
        let place = site.base.to_string();
        let landing = directory::landing(path);
        let landing = landing.map_err(|source| FetchError::File { place, source })?;
        return Ok(release_documents(&landing));
    }

    let landing = || async {
        match site.page("").await? {
            None => site.page("index.html").await,
            page => Ok(page),
        }
    };
    let is_expected = !site.stored.is_empty() || site.options.needs(site.source, "");
    let page = site.retry_if_absent(is_expected, landing).await?;
    Ok(release_documents(&page.unwrap_or_default()))
}
