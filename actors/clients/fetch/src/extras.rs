//! Fetches Amazon Linux 2 extras. A catalog lists about 70 topics, each an RPM repository. Their
//! errata are packed into one archive, so that they form one segment.

use crate::cache::Note;
use crate::http::FetchError;
use crate::limits::{DEPRECATED_TOPIC_MS, PARALLEL_RECORDS, TOPIC_CHARS, TOPICS};
use crate::records::Writer;
use crate::referenced;
use crate::site::{Site, blocking};
use futures::{StreamExt, TryStreamExt};
use kedge_feeds::source::{AMAZON_EXTRAS, TOPIC_ENDING};
use serde::Deserialize;
use std::io::Read;

#[derive(Deserialize)]
struct Catalog {
    topics: Vec<Topic>,
}

#[derive(Deserialize)]
struct Topic {
    #[serde(rename = "n")]
    name: String,
    /// The day on which support ends: `2018-11-14`.
    #[serde(rename = "deprecated-at")]
    deprecated_at: Option<String>,
}

/// Returns the archive of all topics as a body in the cache, or `None` if there is no catalog.
pub(crate) async fn archive(site: &Site<'_>) -> Result<Option<Note>, FetchError> {
    let Some(topics) = topics(site).await? else { return Ok(None) };
    let place = site.base.join(AMAZON_EXTRAS);
    let key = format!("{}#current", place.key());
    let previous = site.cache.note(&key);
    // `since` is the last time that the deprecated topics were checked.
    let recent = previous.as_ref().filter(|previous| {
        previous
            .since
            .is_some_and(|since| (0..DEPRECATED_TOPIC_MS).contains(&(site.now.0 - since.0)))
    });
    let work: Vec<_> = topics.iter().map(|topic| errata(site, topic, recent)).collect();
    let found: Vec<Option<Note>> =
        futures::stream::iter(work).buffered(PARALLEL_RECORDS).try_collect().await?;
    let member = |(topic, note): (Topic, Option<Note>)| Some((topic.name, note?.digest));
    let members: Vec<(String, String)> = topics.into_iter().zip(found).filter_map(member).collect();
    let lists: Vec<String> =
        members.iter().map(|(name, digest)| format!("{name} {digest}")).collect();
    if recent.is_some_and(|recent| recent.lists == lists) {
        return Ok(previous);
    }
    if members.is_empty() {
        return Ok(None);
    }
    let since = recent.and_then(|recent| recent.since).or(Some(site.now));
    let cache = site.cache.clone();
    let pack = move || {
        let out = cache.scratch();
        let mut archive = Writer::create(&out)?;
        for (name, digest) in members {
            let mut bytes = Vec::new();
            cache.open_body(&digest)?.read_to_end(&mut bytes)?;
            archive.add(&format!("{name}{TOPIC_ENDING}"), &bytes)?;
        }
        archive.finish()?;
        let note = Note { lists, since, ..cache.adopt(&key, &out)? };
        cache.store_note(&key, &note)?;
        Ok(Some(note))
    };
    blocking(&place, pack).await
}

async fn topics(site: &Site<'_>) -> Result<Option<Vec<Topic>>, FetchError> {
    let text = match site.page(AMAZON_EXTRAS).await {
        // A bucket that does not permit listing returns 403 for a missing file.
        Err(FetchError::Status { status: 403, .. }) if site.mirrored => None,
        other => other?,
    };
    let Some(text) = text else { return Ok(None) };
    let malformed =
        |what| FetchError::Content { place: site.base.join(AMAZON_EXTRAS).to_string(), what };
    let Catalog { mut topics } = serde_json::from_str(&text)
        .map_err(|error| malformed(format!("is not the expected JSON: {error}")))?;
    if topics.len() > TOPICS {
        return Err(malformed(format!("lists too many topics (limit: {TOPICS})")));
    }
    let is_name = |name: &str| {
        name.len() <= TOPIC_CHARS
            && name.starts_with(|c: char| c.is_ascii_alphanumeric())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || "._-+".contains(c))
    };
    if !topics.iter().all(|topic| is_name(&topic.name)) {
        return Err(malformed("has a topic whose name is not a valid directory name".into()));
    }
    topics.sort_by(|a, b| a.name.cmp(&b.name));
    topics.dedup_by(|a, b| a.name == b.name);
    Ok(Some(topics))
}

/// Returns a topic's `updateinfo`. A topic whose repository is gone keeps its last copy.
async fn errata(
    site: &Site<'_>,
    topic: &Topic,
    recent: Option<&Note>,
) -> Result<Option<Note>, FetchError> {
    let path = format!("2/extras/{}/latest/x86_64/mirror.list", topic.name);
    let cached = referenced::cached(site, &path);
    let is_deprecated = topic.deprecated_at.as_ref().is_some_and(|day| *day < site.now.to_string());
    if let Some(recent) = recent.filter(|_| is_deprecated) {
        let prefix = format!("{} ", topic.name);
        let packed = recent.lists.iter().find_map(|member| member.strip_prefix(&prefix));
        if packed == cached.as_ref().map(|note| note.digest.as_str()) {
            return Ok(cached);
        }
    }
    match referenced::optional_updateinfo(site, &path).await {
        Err(FetchError::Status { status: 403, .. }) if site.mirrored => Ok(cached),
        result => Ok(result?.or(cached)),
    }
}
