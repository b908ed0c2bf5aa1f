//! Resolves a reference to a digest, and keeps the name that selects mappings and waivers.

use super::{ImageName, digest, find_named, parse};
use crate::Session;
use crate::exit::Failure;
use kedge_api::anchore::images::AnchoreImage;
use kedge_artifact::reference::Reference;
use kedge_client::Client;

/// Resolves a reference to `REPOSITORY[:TAG]@DIGEST`, or to its digest if it has no known name.
pub(crate) async fn named_digest(
    session: &Session,
    client: &Client,
    text: &str,
) -> Result<String, Failure> {
    if let ImageName::Digest(digest) = parse(text)?
        && digest == text
    {
        return Ok(digest);
    }

    let (image, name) = find_named(session, client, text).await?;
    Ok(with_name(&name, &image))
}

pub(super) fn with_name(typed: &str, image: &AnchoreImage) -> String {
    let name = name_to_evaluate(typed, image);
    if image.image_detail.iter().any(|detail| detail.full_tag == name) {
        format!("{name}@{}", image.image_digest)
    } else if name.contains('@') && !is_foreign(&name, image) {
        name
    } else {
        image.image_digest.to_string()
    }
}

/// Returns the repository of a reference, and the image's digest.
pub(crate) async fn repository_and_digest(
    session: &Session,
    client: &Client,
    text: &str,
) -> Result<(Option<String>, String), Failure> {
    if !matches!(parse(text)?, ImageName::Tag(_)) {
        return Ok((repository(text), digest(session, client, text).await?));
    }

    let (image, name) = find_named(session, client, text).await?;
    Ok((repository(&name), image.image_digest.to_string()))
}

/// Returns the `tag` parameter of a check. A digest without a tag of the image selects the worst
/// verdict in its repository, or under all names.
pub(super) fn name_to_evaluate(typed: &str, image: &AnchoreImage) -> String {
    let tags: Vec<&str> = image.image_detail.iter().map(|it| it.full_tag.as_str()).collect();
    select_name(typed, &tags, &image.image_digest.to_string())
}

fn select_name(typed: &str, tags: &[&str], digest: &str) -> String {
    if let Some(reference) = reference(typed) {
        let is_selected = |tag: &String| reference.digest.is_none() || tags.contains(&tag.as_str());
        let tag = reference.full_tag();
        return match tag.clone().filter(is_selected) {
            Some(tag) => tag,
            None => format!("{}@{digest}", tag.unwrap_or_else(|| reference.name())),
        };
    }

    match tags {
        [only] => (*only).to_owned(),
        _ => digest.to_owned(),
    }
}

/// A bare digest would parse as a reference with the repository `sha256`.
fn reference(typed: &str) -> Option<Reference> {
    typed
        .parse()
        .ok()
        .filter(|_| matches!(parse(typed), Ok(ImageName::Tag(_))) || typed.contains('@'))
}

/// Returns the repository that selects the waivers, unless only a digest or an ID was typed.
pub(super) fn repository(typed: &str) -> Option<String> {
    reference(typed).map(|reference| reference.name())
}

/// Returns true for a result of [`name_to_evaluate`] whose tag or repository the image has never
/// had. The node evaluates such a name only interactively.
pub(super) fn is_foreign(name: &str, image: &AnchoreImage) -> bool {
    let Some(reference) = reference(name).filter(|it| it.digest.is_some()) else { return false };
    let mut repositories = image.image_detail.iter().filter_map(|it| it.full_tag.rsplit_once(':'));
    reference.tag.is_some() || !repositories.any(|(repository, _)| repository == reference.name())
}

#[cfg(test)]
mod tests {
    use super::select_name;

    #[test]
    fn a_digest_selects_every_name_in_its_repository() {
        let digest = format!("sha256:{}", "0".repeat(64));
        for (typed, expected) in [
            ("q.io/a:2", "q.io/a:2"),
            ("q.io/a:1@{D}", "q.io/a:1"),
            ("q.io/a:2@{D}", "q.io/a:2@{D}"),
            ("q.io/a@{D}", "q.io/a@{D}"),
            ("q.io/c@{D}", "q.io/c@{D}"),
            ("{D}", "{D}"),
        ] {
            let selected =
                select_name(&typed.replace("{D}", &digest), &["q.io/a:1", "q.io/b:1"], &digest);
            assert_eq!(selected, expected.replace("{D}", &digest), "{typed}");
        }
    }
}
