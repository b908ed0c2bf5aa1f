//! Selects the documents for single releases, so that a scan does not fetch a whole distribution.

use crate::directory;
use crate::http::FetchError;
use crate::location::Location;
use crate::site::Site;
use kedge_artifact::advisory::Scope;
use kedge_feeds::source::{Format, UBUNTU_RELEASES};
use std::collections::BTreeSet;

/// Returns a document for each requested release of the feed. Returns `None` if one of the releases
/// needs the feed's regular documents.
pub(crate) async fn documents(site: &Site<'_>) -> Result<Option<BTreeSet<String>>, FetchError> {
    let Some(scopes) = &site.options.scopes else { return Ok(None) };

    let mut documents = BTreeSet::new();
    for scope in scopes {
        if !site.source.is_used_for("", scope) {
            continue;
        }
        let Some(document) = document(site, scope).await? else { return Ok(None) };
        documents.insert(document);
    }
    Ok((!documents.is_empty()).then_some(documents))
}

async fn document(site: &Site<'_>, scope: &Scope) -> Result<Option<String>, FetchError> {
    let source = site.source;
    let mut path = source.single_release_document(scope, "");
    if source.format == Format::Ubuntu {
        if !site.options.accepts_ubuntu_summary && has_archives(site).await? {
            return Ok(None);
        }
        if path.is_none() {
            path = source.single_release_document(scope, &listing(site).await.unwrap_or_default());
        }
    }
    let Some(path) = path else { return Ok(None) };

    // A database that has the whole distribution keeps it up to date.
    if site.stored.iter().any(|input| source.supersedes(&input.document, &path)) {
        return Ok(None);
    }

    let is_stored = site.stored.iter().any(|input| input.document == path);
    Ok((is_stored || site.has(&path).await?).then_some(path))
}

async fn has_archives(site: &Site<'_>) -> Result<bool, FetchError> {
    match site.source.document_names().unwrap_or_default().first() {
        Some(archive) if site.mirrored => site.has(archive).await,
        Some(_) | None => Ok(true),
    }
}

/// Returns `None` on failure, because the archives also have the release.
async fn listing(site: &Site<'_>) -> Option<String> {
    match site.base.join(UBUNTU_RELEASES) {
        Location::Directory(path) => directory::listing(&path).ok(),
        Location::Web(_) => site.page(UBUNTU_RELEASES).await.ok()?,
    }
}
