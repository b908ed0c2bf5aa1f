//! Downloads Sigstore's trusted root from its TUF repository.

use crate::cache::Note;
use crate::http::{FetchError, FetchOutcome};
use crate::limits::TUF_TIMESTAMP_BYTES;
use crate::site::{Site, blocking};
use kedge_feeds::trusted_root::VerifiedRoot;
use kedge_signature::tuf::{self, Downloads, Step};

const TIMESTAMP: &str = "timestamp.json";

/// Verifies the repository and caches the result as `document`. Returns `None` if there is no
/// repository.
pub(crate) async fn trusted_root(
    site: &Site<'_>,
    document: &str,
) -> Result<Option<Note>, FetchError> {
    let timestamp = download(site, TIMESTAMP, TUF_TIMESTAMP_BYTES).await;
    // Mirrors return all kinds of errors and pages for a host that they do not have.
    let is_json =
        matches!(&timestamp, Ok(Some(bytes)) if bytes.trim_ascii_start().starts_with(b"{"));
    if !is_json && site.mirrored && !site.is_own && site.previous_root.is_none() {
        return Ok(None);
    }
    let Some(timestamp) = timestamp? else { return Ok(None) };
    let mut downloads = Downloads::from([(TIMESTAMP.to_owned(), Some(timestamp))]);
    let root = loop {
        let previous = site.previous_root.map(|root| root.metadata.clone()).unwrap_or_default();
        let (anchor, files, now) = (site.options.tuf_anchor, downloads.clone(), site.now);
        match blocking(&site.base, move || Ok(tuf::update(anchor, &previous, files, now))).await? {
            Ok(Step::Download { path, bytes_max }) => {
                let content = download(site, &path, bytes_max).await?;
                downloads.insert(path, content);
            }
            Ok(Step::Done { trusted_root, metadata }) => {
                break VerifiedRoot { trusted_root, metadata };
            }
            Err(cause) => {
                let fix = if site.mirrored {
                    "update the mirror"
                } else {
                    "check the clock and the proxy"
                };
                let what = format!("TUF verification failed: {cause}; {fix}");
                return Err(FetchError::Content { place: site.base.to_string(), what });
            }
        }
    };
    let (cache, key) = (site.cache.clone(), site.base.join(document).key());
    let store = move || {
        let file = cache.scratch();
        std::fs::write(&file, serde_json::to_vec(&root)?)?;
        cache.adopt(&key, &file).map(Some)
    };
    blocking(&site.base, store).await
}

async fn download(
    site: &Site<'_>,
    path: &str,
    bytes_max: u64,
) -> Result<Option<Vec<u8>>, FetchError> {
    let limit = bytes_max.min(site.source.document_bytes_max);
    match site.bytes(&site.base.join(path), limit, None).await {
        Ok(FetchOutcome::Fresh(bytes, _)) => Ok(Some(bytes)),
        Ok(FetchOutcome::Absent | FetchOutcome::Unchanged) => Ok(None),
        // Every update requests a root that does not exist yet, and object stores may forbid that.
        Err(FetchError::Status { status: 403, .. }) if path.ends_with(".root.json") => Ok(None),
        Err(error) => Err(error),
    }
}
