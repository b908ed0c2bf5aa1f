//! Submission of images from a registry: validates the request, resolves the reference and records
//! the resulting images.

use super::{ImageView, parse_reference};
use crate::Context;
use crate::error::AppError;
use crate::findings::checks;
use crate::identity::Identity;
use crate::limits::{ANNOTATIONS_MAX, DOCKERFILE_BYTES_MAX, PLATFORMS_MAX};
use crate::text::time;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kedge_actors::registries::lookup::{Platforms, ResolvedImage};
use kedge_artifact::credentials::without_credentials;
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_artifact::not_checked::{NotChecked, not_checked};
use kedge_artifact::reference::Reference;
use kedge_artifact::time::Timestamp;
use kedge_model::command::{AddImage, Command, Response};
use kedge_model::image::{AnalysisState, Image, ImageTag};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::team_role;
use kedge_state::row::StateError;
use kedge_state::tag::{self, TagName};
use kedge_state::{alert, image};

/// The unit of image sizes in the Anchore API.
const MB: u64 = 1 << 20;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Source {
    /// The image that a tag currently points to.
    Tag { pull_string: String },
    /// The image with the digest in `pull_string`, to be recorded under the reference `tag`.
    Digest {
        pull_string: String,
        tag: String,
        /// The RFC 3339 time from which the tag is considered to point to this image.
        created_at: Option<String>,
    },
}

/// A validated request: the reference to resolve and the tag to record the image under.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Submission {
    reference: Reference,
    tag: String,
    digest: Option<Digest>,
    created_at: Option<Timestamp>,
    dockerfile: Option<Vec<u8>>,
    annotations: Vec<(String, String)>,
}

impl Submission {
    /// Validates a request. `dockerfile` is base64 text. An annotation without a value is removed
    /// from the image.
    pub(super) fn parse(
        source: &Source,
        dockerfile: Option<&str>,
        annotations: Vec<(String, Option<String>)>,
    ) -> Result<Self, AppError> {
        let (reference, tag, created_at) = match source {
            Source::Tag { pull_string } => {
                let (reference, tag) = parse_tag_source(pull_string)?;
                (reference, tag, None)
            }
            Source::Digest { pull_string, tag, created_at } => {
                let (reference, tag) = parse_digest_source(pull_string, tag)?;
                // The Anchore API requires this exact message.
                let invalid = |_| AppError::invalid("Invalid formatted date");
                let at = created_at.as_deref().map(|text| time("date", text)).transpose();
                (reference, tag, at.map_err(invalid)?)
            }
        };
        if annotations.len() > ANNOTATIONS_MAX {
            return Err(AppError::invalid(format!(
                "the request exceeds the limit of {ANNOTATIONS_MAX} annotations"
            )));
        }
        let or_null = |value: Option<String>| value.unwrap_or_else(|| "null".to_owned());
        Ok(Self {
            digest: reference.digest,
            reference,
            tag,
            created_at,
            dockerfile: dockerfile.map(decode_dockerfile).transpose()?,
            annotations: annotations
                .into_iter()
                .map(|(key, value)| (key, without_credentials(&or_null(value)).into_owned()))
                .collect(),
        })
    }

    /// Resolves the reference at its registry and submits the image of each platform for analysis.
    /// Returns the image that the tag points to afterward.
    /// Also returns the gaps for the Windows releases that were not selected.
    pub(super) async fn submit(
        &self,
        cx: &Context,
        caller: &Identity,
        platforms: &[String],
        force: bool,
    ) -> Result<(Image, Vec<NotChecked>), AppError> {
        let is_limited = self.check_teams(cx, caller).await?;
        let mut resolved = resolve(cx, caller, &self.reference, platforms).await?;
        let gaps = not_checked(resolved.iter().flat_map(|image| &image.notes));
        if platforms.is_empty() {
            resolved.extend(self.resolve_earlier_platforms(cx, caller, &resolved).await?);
        }

        for image in &resolved {
            check_size(cx, image)?;
            let existing = find_image(cx, caller, &image.digest)?;
            if existing.is_some()
                && !cx.is_visible(caller, Permission::CreateImage, &image.digest).await?
            {
                let text =
                    "this image belongs to another team; ask an administrator to add the tag";
                return Err(Rejection::new(RejectionCode::Forbidden, text).into());
            }
            if force && self.digest.is_some() && existing.is_none() {
                // The Anchore API requires this exact message.
                let text = "image digest must already exist to force re-analyze using tag+digest";
                return Err(AppError::invalid(text));
            }
        }
        let dockerfile = match &self.dockerfile {
            Some(bytes) => Some(cx.system().put_blob(bytes.clone()).await?),
            None => None,
        };
        // The tag points to the image that is recorded last, so the default platform goes last.
        resolved.sort_by_key(|image| image.platform == cx.platform);
        let count = resolved.len();
        let mut added = None;
        for (image, position) in resolved.into_iter().zip(1..) {
            if position < count && !force && is_recorded(cx, caller, &image.digest, self)? {
                continue;
            }

            let force = force || self.completes_import(cx, caller, &image.digest).await?;
            let command = self.command(caller, image, dockerfile, force);
            added = Some(add(cx, caller, command, is_limited).await?);
        }
        added.map(|image| (image, gaps)).ok_or_else(|| AppError::invalid("the index has no images"))
    }

    /// Returns true if the image was imported without contents that a `STOP` rule needs. Any other
    /// imported SBOM stays, because it may be more accurate than an analysis.
    async fn completes_import(
        &self,
        cx: &Context,
        caller: &Identity,
        digest: &Digest,
    ) -> Result<bool, AppError> {
        let is_imported = |image: &Image| image.result.as_ref().is_some_and(|it| it.is_imported());
        let Some(image) = find_image(cx, caller, digest)?.filter(is_imported) else {
            return Ok(false);
        };

        let (registry, repository, tag) = self.tag_name();
        let name = format!("{registry}/{repository}:{tag}");
        let memory = checks::verdict_memory(cx);
        let verdict = cx.system().evaluator().evaluate(&image, &name, None, false, &memory).await;

        // Without a verdict, for example without an active policy, the image is added as usual.
        Ok(verdict.is_ok_and(|verdict| verdict.detail.lacks_image_contents()))
    }

    /// Returns the new index's images for the other platforms that were added from the tag's previous
    /// index. Without them, the findings and the alert of those platforms would close unchecked.
    async fn resolve_earlier_platforms(
        &self,
        cx: &Context,
        caller: &Identity,
        resolved: &[ResolvedImage],
    ) -> Result<Vec<ResolvedImage>, AppError> {
        let Some(default) = resolved.first().filter(|image| image.parent_digest != image.digest)
        else {
            return Ok(Vec::new());
        };

        let (registry, repository, tag) = self.tag_name();
        let name = format!("{registry}/{repository}:{tag}");
        let mut platforms = Vec::new();
        for digest in cx.handle().read(|view| alert::newest_push(view, &caller.account, &name))? {
            let earlier = find_image(cx, caller, &digest)?.filter(|image| {
                image.parent_digest != default.parent_digest && image.platform != default.platform
            });
            platforms.extend(earlier.map(|image| image.platform));
        }
        if platforms.is_empty() {
            return Ok(Vec::new());
        }

        let registries = cx.system().registries();
        let mut images =
            registries.resolve_several(&caller.account, &self.reference, &Platforms::All).await?;

        // The tag may have moved again, and an index lists several Windows releases for one platform.
        images.retain(|image| {
            let position = platforms.iter().position(|platform| *platform == image.platform);
            image.parent_digest == default.parent_digest
                && position.map(|position| platforms.swap_remove(position)).is_some()
        });
        Ok(images)
    }

    /// Returns true if the caller may add images only for some teams, to which the repository belongs.
    async fn check_teams(&self, cx: &Context, caller: &Identity) -> Result<bool, AppError> {
        let limit = caller.team_route.map(|_| cx.team_limit(caller, Permission::CreateImage));
        let Some(teams) = limit.transpose()?.flatten() else { return Ok(false) };

        let repository = format!("{}/{}", self.reference.registry, self.reference.repository);
        if cx.owns_repository(&caller.account, teams, &repository).await? {
            return Ok(true);
        }

        let text = format!(
            "the repository {repository} does not belong to your teams; ask an administrator to add its \
             first image, or a team rule for it"
        );
        Err(Rejection::new(RejectionCode::Forbidden, text).into())
    }

    /// Returns a view of `image` with the submitted tag first. Older tags are only counted, to
    /// avoid reading them all on every submission.
    pub(super) fn view(&self, cx: &Context, image: Image) -> Result<ImageView, AppError> {
        let (submitted, older_count) = cx.handle().read(|view| {
            let submitted = tag::seen_as(view, &image, &self.tag_name())?;
            Ok::<_, StateError>((submitted, tag::older_tag_count(view, &image)?))
        })?;
        let mut tags = image.tags.clone();
        tags.retain(|tag| !self.is_submitted_tag(tag));
        tags.splice(..0, submitted);
        let more_tags = (image.tags.len() as u64 + older_count).saturating_sub(tags.len() as u64);
        Ok(ImageView { image, tags, more_tags, dockerfile: None })
    }

    pub(super) fn tag_name(&self) -> TagName {
        let Reference { registry, repository, .. } = &self.reference;
        (registry.clone(), repository.clone(), self.tag.clone())
    }

    fn is_submitted_tag(&self, tag: &ImageTag) -> bool {
        tag.tag == self.tag
            && tag.repository == self.reference.repository
            && tag.registry == self.reference.registry
    }

    fn command(
        &self,
        caller: &Identity,
        image: ResolvedImage,
        dockerfile: Option<Digest>,
        force: bool,
    ) -> AddImage {
        AddImage {
            account: caller.account.clone(),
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

async fn add(
    cx: &Context,
    caller: &Identity,
    command: AddImage,
    is_limited: bool,
) -> Result<Image, AppError> {
    let command = Box::new(command);
    if is_limited {
        let answer = cx.change(caller.caller(), team_role::Change::AddImage(command)).await?;
        let team_role::Answer::Image(image) = answer else {
            return Err(AppError::unexpected("an image"));
        };
        return Ok(*image);
    }

    let response = cx.propose(caller.caller(), Command::AddImage(command)).await?;
    let Response::Image(image) = response else { return Err(AppError::unexpected("an image")) };
    Ok(*image)
}

/// Parses `all` or a list of `os/architecture[/variant]`. Returns `None` for an empty list, which
/// selects the node's default platform.
fn parse_platforms(texts: &[String]) -> Result<Option<Platforms>, AppError> {
    match texts {
        [] => Ok(None),
        [all] if all == "all" => Ok(Some(Platforms::All)),
        _ if texts.len() > PLATFORMS_MAX => Err(AppError::invalid(format!(
            "the request exceeds the limit of {PLATFORMS_MAX} platforms"
        ))),
        _ => {
            let parsed =
                texts.iter().map(|text| text.parse::<Platform>()).collect::<Result<_, _>>();
            let parsed =
                parsed.map_err(|error| AppError::invalid(format!("platforms: {error}")))?;
            Ok(Some(Platforms::Chosen(parsed)))
        }
    }
}

fn parse_tag_source(pull_string: &str) -> Result<(Reference, String), AppError> {
    let reference = parse_reference("pull_string", pull_string)?;
    match (&reference.tag, reference.digest) {
        (Some(tag), None) => {
            let tag = tag.clone();
            Ok((reference, tag))
        }
        (_, Some(_)) | (None, None) => Err(AppError::invalid(
            "pull_string of source.tag must not contain a digest; use source.digest with a tag",
        )),
    }
}

fn parse_digest_source(pull_string: &str, tag: &str) -> Result<(Reference, String), AppError> {
    let image = parse_reference("pull_string", pull_string)?;
    if image.digest.is_none() {
        return Err(AppError::invalid("pull_string of source.digest must contain a digest"));
    }
    let tagged = parse_reference("tag", tag)?;
    if tagged.name() != image.name() {
        return Err(AppError::invalid(format!(
            "tag refers to {}, but pull_string refers to {}",
            tagged.name(),
            image.name()
        )));
    }
    match (tagged.tag, tagged.digest) {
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

async fn resolve(
    cx: &Context,
    caller: &Identity,
    reference: &Reference,
    platforms: &[String],
) -> Result<Vec<ResolvedImage>, AppError> {
    let (account, registries) = (&caller.account, cx.system().registries());
    Ok(match parse_platforms(platforms)? {
        None => vec![registries.resolve_default(account, reference, &cx.platform).await?],
        Some(platforms) => registries.resolve_several(account, reference, &platforms).await?,
    })
}

fn find_image(cx: &Context, caller: &Identity, digest: &Digest) -> Result<Option<Image>, AppError> {
    Ok(cx.handle().read(|view| image::brief(view, &caller.account, digest))?)
}

/// Returns true if submitting this image of an index would only change the tag's history.
fn is_recorded(
    cx: &Context,
    caller: &Identity,
    digest: &Digest,
    submission: &Submission,
) -> Result<bool, AppError> {
    let has_changes = submission.dockerfile.is_some() || !submission.annotations.is_empty();
    let existing = find_image(cx, caller, digest)?.filter(|_| !has_changes);
    let Some(image) = existing.filter(|image| image.analysis != AnalysisState::Failed) else {
        return Ok(false);
    };
    let name = submission.tag_name();
    Ok(cx.handle().read(|view| tag::seen_as(view, &image, &name))?.is_some())
}

pub(crate) fn check_size(cx: &Context, resolved: &ResolvedImage) -> Result<(), AppError> {
    let max_mb = cx.options().image_compressed_mb_max;
    if max_mb == 0 || resolved.size_bytes <= max_mb.saturating_mul(MB) {
        return Ok(());
    }
    // The Anchore API requires this exact message and these details.
    let text = "Image size is too large based on max size specified in the configuration";
    let size = resolved.size_bytes.div_ceil(MB).to_string();
    Err(AppError::refused(400, "image_too_large", text)
        .with_detail("requested_image_compressed_size_mb", size.into())
        .with_detail("max_compressed_image_size_mb", max_mb.to_string().into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(source: Source) -> Result<Submission, AppError> {
        Submission::parse(&source, None, Vec::new())
    }

    fn digest(number: u8) -> Digest {
        Digest::from_bytes([number; 32])
    }

    fn sha() -> String {
        digest(7).to_string()
    }

    #[test]
    fn normalizes_references() {
        let submission = parse(Source::Tag { pull_string: "alpine".into() }).unwrap();
        assert_eq!(submission.reference.to_string(), "docker.io/library/alpine:latest");
        assert_eq!(submission.tag, "latest");
        let source = Source::Digest {
            pull_string: format!("q.io/app@{}", sha()),
            tag: "q.io/app:1".into(),
            created_at: Some("2024-05-01T10:00:00Z".into()),
        };
        let submission = parse(source).unwrap();
        assert_eq!((submission.tag.as_str(), submission.digest), ("1", Some(digest(7))));
        assert!(submission.created_at.is_some());
    }

    #[test]
    fn parses_platforms() {
        let parse = |texts: &[&str]| {
            parse_platforms(&texts.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>())
        };
        assert_eq!(parse(&[]).unwrap(), None);
        assert_eq!(parse(&["all"]).unwrap(), Some(Platforms::All));
        let arm = "linux/arm64/v8".parse().unwrap();
        assert_eq!(parse(&["linux/arm64/v8"]).unwrap(), Some(Platforms::Chosen(vec![arm])));
        for bad in [&["all", "linux/arm64"][..], &["linux"], &["linux/a"; PLATFORMS_MAX + 1]] {
            assert_eq!(parse(bad).unwrap_err().status(), 400);
        }
    }

    #[test]
    fn rejects_invalid_sources() {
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
            let error = parse(source.clone()).unwrap_err();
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
        let source = Source::Tag { pull_string: "a".into() };
        let annotations = vec![("k".into(), Some("v".into())), ("gone".into(), None)];
        let expected = [("k".to_owned(), "v".to_owned()), ("gone".to_owned(), "null".to_owned())];
        assert_eq!(Submission::parse(&source, None, annotations).unwrap().annotations, expected);
    }
}
