//! Lists and fetches a feed's documents, using the method that its source requires.

use crate::cache::Note;
use crate::changes::IncrementalArchive;
use crate::content::Content;
use crate::directory;
use crate::extras;
use crate::http::FetchError;
use crate::location::Location;
use crate::nvd::{self, RecentChanges};
use crate::pages::Pages;
use crate::referenced;
use crate::releases::{Releases, discover};
use crate::site::{Site, blocking};
use kedge_feeds::release_documents;
use kedge_feeds::source::{
    AMAZON_EXTRAS, ARCHIVE_LATEST, Document, Documents, Format, NVD_FILES, Paging, Repository,
    Updates,
};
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
    Listed(&'static Document),
    /// A release that only the upstream's index lists.
    Discovered,
    Pages(Paging),
    NvdYear(u16, Arc<RecentChanges>),
    Csaf(&'static [&'static str]),
    Repository(&'static Repository),
    Pointer(&'static str),
}

/// A document and the location at which it was found.
type LocatedContent = (Location, Content);

/// Lists the documents of a feed.
pub(crate) async fn requests(site: &Site<'_>) -> Result<Vec<Request>, FetchError> {
    let request = |path: &str, method| Request { document: path.to_owned(), method };
    let pages = |paging| vec![request(crate::pages::path(paging), Method::Pages(paging))];
    Ok(match site.source.documents {
        Documents::Listed(list) => {
            let Releases { compiled, discovered } = discover(site, list).await;
            let compiled = compiled.into_iter().map(|it| request(it.path, Method::Listed(it)));
            compiled.chain(discovered.iter().map(|it| request(it, Method::Discovered))).collect()
        }
        Documents::AlpineReleases => {
            releases(site).await?.iter().map(|path| request(path, Method::Whole)).collect()
        }
        Documents::Pages(paging) => pages(paging),
        Documents::Nvd(paging) => {
            let has_files = site.previous.iter().any(|it| it.document.starts_with(NVD_FILES));
            match RecentChanges::fetch(&nvd_files(site)).await {
                Ok(Some(recent)) => {
                    let recent = Arc::new(recent);
                    let year =
                        |it| request(&nvd::document(it), Method::NvdYear(it, recent.clone()));
                    // The newest years are the largest.
                    recent.years(site).rev().map(year).collect()
                }
                Err(error) if has_files => return Err(error),
                Err(error) => {
                    tracing::warn!(%error, "failed to fetch NVD's feed files, using its API");
                    pages(paging)
                }
                Ok(None) => pages(paging),
            }
        }
        Documents::CsafArchive(folders) => vec![request(ARCHIVE_LATEST, Method::Csaf(folders))],
        Documents::Pointer(path) => vec![request(path, Method::Pointer(path))],
        Documents::Repositories(list) => {
            list.iter().map(|one| request(one.path, Method::Repository(one))).collect()
        }
    })
}

fn nvd_files<'a>(site: &Site<'a>) -> Site<'a> {
    site.second().unwrap_or_else(|| site.clone())
}

pub(crate) async fn fetch(site: &Site<'_>, request: &Request) -> FetchResult {
    let result = document(site, request).await;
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
    let note = match &request.method {
        Method::Whole => site.packed(&request.document).await?,
        Method::Listed(document) if site.source.format == Format::TrustedRoot => {
            crate::tuf::trusted_root(site, document.path).await?
        }
        Method::Listed(document) => return with_fallback(site, document).await,
        Method::Discovered => {
            if let Some(fuller) = site.source.fuller_document(&request.document)
                && let Some(note) = site.packed(&fuller).await?
            {
                return Ok(found(site, &fuller, Some(note)));
            }
            site.packed(&request.document).await?
        }
        Method::Pages(paging) => Pages::new(site, *paging).current().await?,
        Method::NvdYear(year, recent) => {
            let files = nvd_files(site);
            return Ok(found(&files, &request.document, recent.year(&files, *year).await?));
        }
        Method::Csaf(folders) => return csaf(site, folders).await,
        Method::Repository(Repository { path: AMAZON_EXTRAS, .. }) => extras::archive(site).await?,
        Method::Repository(repository) => referenced::updateinfo(site, repository.path).await?,
        Method::Pointer(path) => referenced::latest(site, path).await?,
    };
    Ok(found(site, &request.document, note))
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
    if let Some(fuller) = document.fuller
        && let Some(note) = site.packed(fuller).await?
    {
        return Ok(found(site, fuller, Some(note)));
    }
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

/// Fetches the documents of a CSAF provider from the first directory that has them.
async fn csaf(site: &Site<'_>, folders: &[&str]) -> Result<Option<LocatedContent>, FetchError> {
    let mut refused = None;
    for folder in folders.iter().copied().chain(site.is_own.then_some("")) {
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
async fn releases(site: &Site<'_>) -> Result<Vec<String>, FetchError> {
    if let Location::Directory(path) = &site.base {
        let place = site.base.to_string();
        let landing = directory::landing(path);
        let landing = landing.map_err(|source| FetchError::File { place, source })?;
        return Ok(release_documents(&landing));
    }
    for name in ["", "index.html"] {
        if let Some(page) = site.page(name).await? {
            return Ok(release_documents(&page));
        }
    }
    Ok(Vec::new())
}
