//! Resolves the short image names that the console shows, such as `shop/web:1`, which omit the registry.

use crate::exit::Failure;
use kedge_api::kedge::images::{SearchImages, SearchImagesQuery};
use kedge_client::Client;
use std::collections::BTreeSet;

/// Maximum images per search. If more images match, a short name cannot be confirmed as unique.
const SEARCH_LIMIT: usize = 1000;
const SUGGESTIONS_MAX: usize = 3;
/// Jaro-Winkler similarity below which a tag is not suggested.
const SIMILARITY_MIN: f64 = 0.8;

/// Returns the only full tag whose repository and tag are `name`.
///
/// # Errors
/// No image has the name, or several registries have an image with the name. In the first case, the
/// hint lists similar names.
pub(super) async fn resolve(client: &Client, name: &str) -> Result<String, Failure> {
    let (tags, is_complete) = search(client, name).await;
    let matches: Vec<&str> =
        tags.iter().map(String::as_str).filter(|it| short(it) == name).collect();
    match matches[..] {
        [only] if is_complete => return Ok(only.to_owned()),
        [] => {}
        _ => {
            let failure = Failure::usage(format!("the image name {name} is ambiguous"));
            return Err(failure.hint(format!("include the registry: {}", matches.join(", "))));
        }
    }
    let last = name.rsplit('/').next().unwrap_or(name);
    let (mut candidates, _) = search(client, last.split(':').next().unwrap_or(last)).await;
    if candidates.is_empty() {
        (candidates, _) = search(client, "").await;
    }
    Err(not_found(name, &similar(name, &candidates)))
}

pub(super) fn not_found(name: &str, similar: &[&str]) -> Failure {
    let add = format!("add it with 'kedgectl image add {name}'");
    let hint = match similar {
        [] => add,
        tags => format!("did you mean {}? Otherwise, {add}", tags.join(" or ")),
    };
    Failure::not_found(format!("image {name} not found")).hint(hint)
}

/// Returns the tags of the images whose names contain `text`, and whether that list is complete. A
/// failed search is not an error: the exact lookup has already failed, so the name just stays
/// unresolved.
async fn search(client: &Client, text: &str) -> (BTreeSet<String>, bool) {
    let text = (!text.is_empty()).then(|| text.to_owned());
    let query = SearchImagesQuery { text, limit: Some(SEARCH_LIMIT), ..Default::default() };
    let Ok(page) = client.call(SearchImages { query }).await else {
        return (BTreeSet::new(), false);
    };
    let details = page.images.into_iter().flat_map(|image| image.image_detail);
    (details.map(|detail| detail.full_tag).collect(), page.next.is_none())
}

/// Searches for the image that a full tag points to.
pub(super) async fn digest_of(client: &Client, full_tag: &str) -> Result<Option<String>, Failure> {
    let text = Some(full_tag.to_owned());
    let query = SearchImagesQuery { text, limit: Some(SEARCH_LIMIT), ..Default::default() };
    let images = client.call(SearchImages { query }).await?.images.into_iter();
    let mut named = images.filter(|it| it.image_detail.iter().any(|it| it.full_tag == full_tag));
    Ok(named.next().map(|image| image.image_digest.to_string()))
}

fn short(full_tag: &str) -> &str {
    full_tag.split_once('/').map_or(full_tag, |(_, rest)| rest)
}

fn similar<'a>(name: &str, tags: &'a BTreeSet<String>) -> Vec<&'a str> {
    let score = |tag: &str| {
        let spellings = [tag, short(tag), tag.rsplit('/').next().unwrap_or(tag)];
        spellings.map(|it| strsim::jaro_winkler(it, name)).into_iter().fold(0.0, f64::max)
    };
    let mut scored: Vec<(f64, &str)> = tags.iter().map(|tag| (score(tag), tag.as_str())).collect();
    scored.retain(|(score, _)| *score >= SIMILARITY_MIN);
    scored.sort_by(|a, b| b.0.total_cmp(&a.0));
    scored.into_iter().take(SUGGESTIONS_MAX).map(|(_, tag)| tag).collect()
}
