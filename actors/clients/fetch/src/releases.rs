//! Discovers the releases of feeds that also have a built-in list of documents.

use crate::directory;
use crate::http::FetchError;
use crate::location::Location;
use crate::site::Site;
use kedge_feeds::dataset::RETIRED;
use kedge_feeds::limits::INDEX_RELEASES;
use kedge_feeds::source::{Document, ReleaseIndex};
use std::collections::BTreeSet;

/// The documents to request.
pub(crate) struct Releases {
    /// The built-in documents, except those that the upstream has removed.
    pub(crate) compiled: Vec<&'static Document>,
    pub(crate) discovered: Vec<String>,
}

/// Reads the feed's index. If it is unavailable, returns the built-in and previously discovered
/// documents.
pub(crate) async fn discover(site: &Site<'_>, list: &'static [Document]) -> Releases {
    let Some(index) = site.source.release_index() else {
        return Releases { compiled: list.iter().collect(), discovered: Vec::new() };
    };
    let mut indexed = read(site, index, list).await.unwrap_or_else(|error| {
        tracing::warn!(%error, feed = site.source.name, "failed to read the index of releases");
        BTreeSet::new()
    });
    if indexed.is_empty() {
        let previous = site.previous.iter().map(|input| input.document.clone());
        indexed.extend(previous.filter(|document| !document.ends_with(RETIRED)));
        indexed.extend(list.iter().map(|document| document.path.to_owned()));
    }
    let mut compiled = Vec::new();
    for document in list {
        if indexed.remove(document.path) || !is_removed(site, document).await {
            compiled.push(document);
        }
    }
    Releases { compiled, discovered: indexed.into_iter().collect() }
}

/// Checks that the document is gone upstream, because an index can omit a document that still
/// exists.
async fn is_removed(site: &Site<'_>, document: &Document) -> bool {
    let fuller = site.source.fuller_documents(document.path);
    let as_bzip2: Vec<String> = fuller.iter().map(|path| path.replace(".gz", ".bz2")).collect();
    for path in fuller.iter().chain(&as_bzip2).map(String::as_str).chain([document.path]) {
        if !matches!(site.validators(&site.base.join(path)).await, Ok(None)) {
            return false;
        }
    }
    true
}

async fn read(
    site: &Site<'_>,
    index: ReleaseIndex,
    list: &[Document],
) -> Result<BTreeSet<String>, FetchError> {
    let (path, text) = match (index, &site.base) {
        (ReleaseIndex::NextMajor, _) => return probe(site, list).await,
        (ReleaseIndex::Branches(path), _) => (path, site.page(path).await?),
        (ReleaseIndex::Directory, Location::Web(_)) => match site.page("").await? {
            None if site.mirrored => ("index.html", site.page("index.html").await?),
            page => ("", page),
        },
        (ReleaseIndex::Directory, Location::Directory(directory)) => {
            let failed = |source| FetchError::File { place: site.base.to_string(), source };
            ("", Some(directory::listing(directory).map_err(failed)?))
        }
    };
    let Some(text) = text else { return Ok(BTreeSet::new()) };
    let malformed = |what| FetchError::Content { place: site.base.join(path).to_string(), what };
    site.source.indexed_documents(&text).map_err(malformed)
}

/// Returns the built-in documents and their successors, up to the first that does not exist.
async fn probe(site: &Site<'_>, list: &[Document]) -> Result<BTreeSet<String>, FetchError> {
    let mut found: BTreeSet<String> = list.iter().map(|it| it.path.to_owned()).collect();
    let majors = (1..INDEX_RELEASES).map(|major| format!("{major}.0"));
    for document in majors.filter_map(|release| site.source.document_of_release(&release)) {
        if found.contains(&document) {
            continue;
        }
        if site.validators(&site.base.join(&document)).await?.is_none() {
            return Ok(found);
        }
        found.insert(document);
    }
    let what = format!("has too many releases (limit: {INDEX_RELEASES})");
    Err(FetchError::Content { place: site.base.to_string(), what })
}
