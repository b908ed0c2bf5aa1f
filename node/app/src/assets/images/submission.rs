//! Submitting images: what a request names, asked of the registry and recorded.

use super::{ImageView, NewImage, Source, reference};
use crate::Context;
use crate::assets::subscriptions;
use crate::error::AppError;
use crate::identity::Identity;
use crate::limits::{ANNOTATIONS_MAX, DOCKERFILE_BYTES_MAX, PLATFORMS_MAX};
use crate::text::time;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kedge_actors::registries::lookup::{Platforms, ResolvedImage};
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_artifact::reference::Reference;
use kedge_artifact::time::Timestamp;
use kedge_model::command::{AddImage, Command, Response};
use kedge_model::image::{AnalysisState, Image, ImageTag};
use kedge_model::permission::Permission;
use kedge_state::image;
use kedge_state::row::StateError;
use kedge_state::tag::{self, TagName};

/// A submission, read and checked: what to resolve and under which tag to record it.
#[derive(Debug, PartialEq, Eq)]
struct Checked {
    reference: Reference,
    tag: String,
    digest: Option<Digest>,
    created_at: Option<Timestamp>,
    dockerfile: Option<Vec<u8>>,
    annotations: Vec<(String, String)>,
}

impl Checked {
    fn name(&self) -> TagName {
        let Reference { registry, repository, .. } = &self.reference;
        (registry.clone(), repository.clone(), self.tag.clone())
    }

    /// Whether it is the name that was asked for.
    fn is_name(&self, seen: &ImageTag) -> bool {
        seen.tag == self.tag
            && seen.repository == self.reference.repository
            && seen.registry == self.reference.registry
    }

    fn command(
        &self,
        identity: &Identity,
        image: ResolvedImage,
        dockerfile: Option<Digest>,
        force: bool,
    ) -> AddImage {
        AddImage {
            account: identity.account.clone(),
            digest: image.digest,
            parent_digest: self.digest.unwrap_or(image.parent_digest),
            image_id: Some(image.image_id),
            registry: self.reference.registry.clone(),
            repository: self.reference.repository.clone(),
            tag: self.tag.clone(),
            platform: image.platform,
            annotations: self.annotations.clone(),
            dockerfile,
            force,
            created_at: self.created_at,
        }
    }
}

/// `None`: what the node takes by default.
fn wanted_platforms(texts: &[String]) -> Result<Option<Platforms>, AppError> {
    match texts {
        [] => Ok(None),
        [all] if all == "all" => Ok(Some(Platforms::All)),
        some if some.len() > PLATFORMS_MAX => Err(AppError::invalid(format!(
            "the request exceeds the limit of {PLATFORMS_MAX} platforms"
        ))),
        some => {
            let read = some.iter().map(|text| text.parse::<Platform>()).collect::<Result<_, _>>();
            let read = read.map_err(|error| AppError::invalid(format!("platforms: {error}")))?;
            Ok(Some(Platforms::Chosen(read)))
        }
    }
}

fn check(new: &NewImage) -> Result<Checked, AppError> {
    let (reference, tag, created_at) = match &new.source {
        Source::Tag { pull_string } => by_tag(pull_string)?,
        Source::Digest { pull_string, tag, created_at } => {
            let (reference, tag) = by_digest(pull_string, tag)?;
            // The contract fixes this text.
            let bad = |_| AppError::invalid("Invalid formatted date");
            let at = created_at.as_deref().map(|text| time("date", text)).transpose();
            (reference, tag, at.map_err(bad)?)
        }
    };
    if new.annotations.len() > ANNOTATIONS_MAX {
        return Err(AppError::invalid(format!(
            "the request exceeds the limit of {ANNOTATIONS_MAX} annotations"
        )));
    }
    let value = |value: &Option<String>| value.clone().unwrap_or_else(|| "null".to_owned());
    Ok(Checked {
        digest: reference.digest,
        reference,
        tag,
        created_at,
        dockerfile: new.dockerfile.as_deref().map(decode_dockerfile).transpose()?,
        annotations: new.annotations.iter().map(|(key, v)| (key.clone(), value(v))).collect(),
    })
}

type Named = (Reference, String, Option<Timestamp>);

fn by_tag(pull_string: &str) -> Result<Named, AppError> {
    let reference = reference("pull_string", pull_string)?;
    match (&reference.tag, reference.digest) {
        (Some(tag), None) => {
            let tag = tag.clone();
            Ok((reference, tag, None))
        }
        (_, Some(_)) | (None, None) => Err(AppError::invalid(
            "pull_string of source.tag must not contain a digest; use source.digest with a tag",
        )),
    }
}

fn by_digest(pull_string: &str, tag: &str) -> Result<(Reference, String), AppError> {
    let image = reference("pull_string", pull_string)?;
    if image.digest.is_none() {
        return Err(AppError::invalid("pull_string of source.digest must contain a digest"));
    }
    let named = reference("tag", tag)?;
    if named.name() != image.name() {
        return Err(AppError::invalid(format!(
            "tag refers to {}, but pull_string refers to {}",
            named.name(),
            image.name()
        )));
    }
    match (named.tag, named.digest) {
        (Some(tag), None) => Ok((Reference { tag: None, ..image }, tag)),
        (_, Some(_)) | (None, None) => {
            Err(AppError::invalid("tag must contain a tag and no digest"))
        }
    }
}

fn decode_dockerfile(text: &str) -> Result<Vec<u8>, AppError> {
    if text.len() / 4 * 3 > DOCKERFILE_BYTES_MAX {
        return Err(AppError::invalid(format!(
            "dockerfile exceeds the limit of {DOCKERFILE_BYTES_MAX} bytes"
        )));
    }
    let bytes = STANDARD.decode(text).map_err(|_| {
        AppError::invalid("dockerfile must be base64 text matching ^[a-zA-Z0-9+/=]+$")
    })?;
    if bytes.is_empty() || std::str::from_utf8(&bytes).is_err() {
        return Err(AppError::invalid("dockerfile must be base64-encoded UTF-8 text"));
    }
    Ok(bytes)
}

fn image_of(response: Response) -> Result<Image, AppError> {
    let Response::Image(image) = response else { return Err(AppError::unexpected("an image")) };
    Ok(*image)
}

/// Bytes of a megabyte as the contract counts image sizes.
const MB: u64 = 1 << 20;

/// Submits an image for analysis. The registry is asked what the reference means now.
///
/// # Errors
/// 400 with the contract's texts, 403, and what the registry says.
pub(crate) async fn add_image(
    cx: &Context,
    caller: &Identity,
    new: &NewImage,
) -> Result<ImageView, AppError> {
    cx.allow(caller, Permission::CreateImage)?;
    let checked = check(new)?;
    let mut resolved = resolve(cx, caller, &checked, &new.platforms).await?;
    for image in &resolved {
        check_size(cx, image)?;
        let known = known(cx, caller, &image.digest)?;
        if new.force && checked.digest.is_some() && known.is_none() {
            // The contract fixes this text.
            let text = "image digest must already exist to force re-analyze using tag+digest";
            return Err(AppError::invalid(text));
        }
    }
    let dockerfile = match &checked.dockerfile {
        Some(bytes) => Some(cx.system().put_blob(bytes.clone()).await?),
        None => None,
    };
    // The tag points to what is recorded last: the image that the node takes by default.
    resolved.sort_by_key(|image| image.platform == cx.platform);
    let count = resolved.len();
    let mut added = None;
    for (image, place) in resolved.into_iter().zip(1..) {
        if place < count && !new.force && is_recorded(cx, caller, &image.digest, &checked)? {
            continue;
        }
        let command = checked.command(caller, image, dockerfile, new.force);
        let answer = cx.propose(caller.caller(), Command::AddImage(Box::new(command))).await?;
        added = Some(image_of(answer)?);
    }
    let image = added.ok_or_else(|| AppError::invalid("the index has no images"))?;
    if new.watches_tag {
        subscriptions::watch_tag(cx, caller, checked.name()).await?;
    }
    let (asked, older) = cx.handle().read(|view| {
        let asked = tag::seen_as(view, &image, &checked.name())?;
        Ok::<_, StateError>((asked, tag::older_tag_count(view, &image)?))
    })?;
    // The name that was asked for comes first. The others are not read for each new one.
    let mut tags = image.tags.clone();
    tags.retain(|seen| !checked.is_name(seen));
    tags.splice(..0, asked);
    let more_tags = (image.tags.len() as u64 + older).saturating_sub(tags.len() as u64);
    Ok(ImageView { image, tags, more_tags, dockerfile: None })
}

async fn resolve(
    cx: &Context,
    caller: &Identity,
    checked: &Checked,
    platforms: &[String],
) -> Result<Vec<ResolvedImage>, AppError> {
    let (account, reference) = (&caller.account, &checked.reference);
    let Some(wanted) = wanted_platforms(platforms)? else {
        let default = &cx.platform;
        return Ok(vec![
            cx.system().registries().resolve_default(account, reference, default).await?,
        ]);
    };
    Ok(cx.system().registries().resolve_several(account, reference, &wanted).await?)
}

fn known(cx: &Context, caller: &Identity, digest: &Digest) -> Result<Option<Image>, AppError> {
    Ok(cx.handle().read(|view| image::brief(view, &caller.account, digest))?)
}

/// Whether submitting one more image of an index would change nothing but the tag's history.
fn is_recorded(
    cx: &Context,
    caller: &Identity,
    digest: &Digest,
    checked: &Checked,
) -> Result<bool, AppError> {
    let changes = checked.dockerfile.is_some() || !checked.annotations.is_empty();
    let known = known(cx, caller, digest)?.filter(|_| !changes);
    let Some(image) = known.filter(|image| image.analysis != AnalysisState::Failed) else {
        return Ok(false);
    };
    let name = checked.name();
    let seen = cx.handle().read(|view| tag::seen_as(view, &image, &name))?;
    Ok(seen.is_some())
}

pub(crate) fn check_size(cx: &Context, resolved: &ResolvedImage) -> Result<(), AppError> {
    let max_mb = cx.options().image_compressed_mb_max;
    if max_mb == 0 || resolved.size_bytes <= max_mb.saturating_mul(MB) {
        return Ok(());
    }
    // The contract fixes text and details.
    let text = "Image size is too large based on max size specified in the configuration";
    let size = resolved.size_bytes.div_ceil(MB).to_string();
    Err(AppError::refused(400, "image_too_large", text)
        .with_detail("requested_image_compressed_size_mb", size.into())
        .with_detail("max_compressed_image_size_mb", max_mb.to_string().into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn by(source: Source) -> Result<Checked, AppError> {
        check(&NewImage {
            source,
            dockerfile: None,
            annotations: Vec::new(),
            force: false,
            platforms: Vec::new(),
            watches_tag: false,
        })
    }

    fn digest(number: u8) -> Digest {
        Digest::from_bytes([number; 32])
    }

    fn sha() -> String {
        digest(7).to_string()
    }

    #[test]
    fn references_are_completed() {
        let checked = by(Source::Tag { pull_string: "alpine".into() }).unwrap();
        assert_eq!(checked.reference.to_string(), "docker.io/library/alpine:latest");
        assert_eq!(checked.tag, "latest");
        let source = Source::Digest {
            pull_string: format!("q.io/app@{}", sha()),
            tag: "q.io/app:1".into(),
            created_at: Some("2024-05-01T10:00:00Z".into()),
        };
        let checked = by(source).unwrap();
        assert_eq!((checked.tag.as_str(), checked.digest), ("1", Some(digest(7))));
        assert!(checked.created_at.is_some());
    }

    #[test]
    fn platforms_are_all_or_some() {
        let read = |texts: &[&str]| {
            wanted_platforms(&texts.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>())
        };
        assert_eq!(read(&[]).unwrap(), None);
        assert_eq!(read(&["all"]).unwrap(), Some(Platforms::All));
        let arm = "linux/arm64/v8".parse().unwrap();
        assert_eq!(read(&["linux/arm64/v8"]).unwrap(), Some(Platforms::Chosen(vec![arm])));
        for bad in [&["all", "linux/arm64"][..], &["linux"], &["linux/a"; PLATFORMS_MAX + 1]] {
            assert_eq!(read(bad).unwrap_err().status(), 400);
        }
    }

    #[test]
    fn sources_that_do_not_fit_are_refused() {
        let digest_source = |pull: &str, tag: &str, at: Option<&str>| Source::Digest {
            pull_string: pull.into(),
            tag: tag.into(),
            created_at: at.map(str::to_owned),
        };
        let full = format!("q.io/app@{}", sha());
        for (source, part) in [
            (Source::Tag { pull_string: full.clone() }, "source.digest"),
            (Source::Tag { pull_string: "https://q.io/a".into() }, "scheme"),
            (Source::Tag { pull_string: String::new() }, "pull_string"),
            (digest_source("q.io/app:1", "q.io/app:1", None), "must contain a digest"),
            (digest_source(&full, "q.io/other:1", None), "refers to"),
            (digest_source(&full, &full, None), "no digest"),
            (digest_source(&full, "q.io/app:1", Some("soon")), "Invalid formatted date"),
        ] {
            let error = by(source.clone()).unwrap_err();
            assert!(error.to_string().contains(part), "{source:?}: {error}");
            assert_eq!(error.status(), 400);
        }
    }

    #[test]
    fn dockerfiles_are_base64_text_of_bounded_size() {
        assert_eq!(decode_dockerfile("RlJPTSBh").unwrap(), b"FROM a");
        for bad in ["", "RlJ", "RlJP\n", "/w=="] {
            assert!(decode_dockerfile(bad).is_err(), "{bad}");
        }
        let large = STANDARD.encode("x".repeat(DOCKERFILE_BYTES_MAX + 8));
        assert!(decode_dockerfile(&large).unwrap_err().to_string().contains("exceeds the limit"));
    }

    #[test]
    fn an_annotation_without_a_value_is_removed() {
        let new = NewImage {
            source: Source::Tag { pull_string: "a".into() },
            dockerfile: None,
            annotations: vec![("k".into(), Some("v".into())), ("gone".into(), None)],
            force: false,
            platforms: Vec::new(),
            watches_tag: false,
        };
        let expect = [("k".to_owned(), "v".to_owned()), ("gone".to_owned(), "null".to_owned())];
        assert_eq!(check(&new).unwrap().annotations, expect);
    }
}
