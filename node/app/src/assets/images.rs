//! Images: submission, listing, deletion.

pub(crate) mod anchore;
pub(crate) mod kedge;
pub(crate) mod summaries;

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use crate::limits::DELETE_IMAGES_MAX;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use kedge_cluster::Handle;
use kedge_model::command::Command;
use kedge_model::image::{AnalysisState, Image, ImageTag};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::tokens::AccountName;
use kedge_state::image;
use kedge_state::listing::{self, ListedImage};
use kedge_state::row::StateError;
use wanted::Wanted;

pub(crate) mod ancestors;
mod search;
pub(crate) mod submission;
mod tags;
mod wanted;

pub(crate) use ancestors::{Ancestor, AncestorBasis};
pub(crate) use kedge_actors::images::results::gap_count;
pub(crate) use kedge_actors::images::version::{is_imported, is_outdated};
pub(crate) use search::{ImageSearch, Order, SearchFilter};
pub(crate) use tags::{TagColumn, TagRow, TagSearch};

/// Where a submitted image is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Source {
    /// What a tag points to now.
    Tag {
        /// Reference with a tag.
        pull_string: String,
    },
    /// A digest, recorded under a tag.
    Digest {
        /// Reference with a digest.
        pull_string: String,
        /// Reference with the tag.
        tag: String,
        /// RFC 3339 time from which the tag counts as pointing here.
        created_at: Option<String>,
    },
}

/// A submission.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NewImage {
    /// Where the image is.
    pub source: Source,
    /// Base64 text of the dockerfile.
    pub dockerfile: Option<String>,
    /// Keys to set; without a value they are removed.
    pub annotations: Vec<(String, Option<String>)>,
    /// Analyse again.
    pub force: bool,
    /// Platforms of an index, `os/architecture[/variant]`, or `all`; none: the node's default.
    pub platforms: Vec<String>,
    /// Whether to activate the tag's `tag_update` subscription.
    pub watches_tag: bool,
}

/// Which images to list.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ImageFilter {
    /// Only with this image id.
    pub image_id: Option<String>,
    /// Also what a tag pointed to before.
    pub history: bool,
    /// Only of this tag.
    pub full_tag: Option<String>,
    /// Only those being removed; there are none, because removal is immediate here.
    pub deleting: bool,
    /// Only in this state.
    pub analysis: Option<AnalysisState>,
    /// Only analysed at or after this RFC 3339 time.
    pub analyzed_since: Option<String>,
}

/// An image with the names to show.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ImageView {
    /// The image.
    pub image: Image,
    /// Tags, the most wanted first.
    pub tags: Vec<ImageTag>,
    /// How many of its tags a long list leaves out.
    pub more_tags: u64,
    /// Base64 text of the dockerfile the user gave, where one image is asked for.
    pub dockerfile: Option<String>,
}

impl ImageView {
    /// An image with all its tags.
    pub(crate) fn whole(image: Image) -> Self {
        Self { tags: image.tags.clone(), image, more_tags: 0, dockerfile: None }
    }
}

impl From<ListedImage> for ImageView {
    fn from(listed: ListedImage) -> Self {
        let ListedImage { image, tags, more_tags } = listed;
        Self { image, tags, more_tags, dockerfile: None }
    }
}

/// What became of one deletion.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Deletion {
    /// As it was asked for.
    pub digest: String,
    /// What happened.
    pub outcome: DeletionOutcome,
}

/// See [`Deletion`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum DeletionOutcome {
    /// No such image.
    NotFound,
    /// Gone or going.
    Deleting,
    /// Refused, for this reason.
    Failed(String),
}

/// Reads a reference of a request.
fn reference(name: &str, text: &str) -> Result<Reference, AppError> {
    text.parse().map_err(|error| AppError::invalid(format!("{name}: {error}")))
}

/// Returns true if the image's digest is known to name one manifest, not an index.
///
/// An import may use any digest, so it counts only if it came with the manifest that has this digest.
/// An image without a result was resolved at its registry.
pub(crate) fn is_single_manifest(image: &Image) -> bool {
    image.result.as_ref().is_none_or(|result| result.manifest == image.digest)
}

pub(crate) fn image_not_found() -> AppError {
    Rejection::new(RejectionCode::ImageNotFound, "image not found in DB").into()
}

/// Images of the account, newest first. Without `history` only what each tag points to now.
///
/// # Errors
/// 400 for a malformed filter, 403, 404 when no image has the tag or id that was asked for.
pub(crate) async fn list_images(
    cx: &Context,
    caller: &Identity,
    filter: &ImageFilter,
) -> Result<Vec<ImageView>, AppError> {
    cx.allow(caller, Permission::ListImages)?;
    let wanted = Wanted::read(filter)?;
    if let Some((registry, repository, digest)) = &wanted.pinned {
        let place = (registry.clone(), repository.clone());
        let image = pinned_image(cx, &caller.account, place, *digest).await?;
        let is_there =
            |seen: &ImageTag| seen.registry == *registry && seen.repository == *repository;
        let is_other = wanted.images.image_id.is_some_and(|id| image.image_id != Some(id));
        if is_other || !image.tags.iter().any(is_there) {
            return Err(image_not_found());
        }
        let is_kept = wanted.keeps(&image);
        return Ok(if is_kept { vec![ImageView::whole(image)] } else { Vec::new() });
    }
    let account = caller.account.clone();
    let views = cx.read_blocking(move |handle| {
        let is_particular = wanted.is_particular();
        let mut listed = handle.read(|view| {
            let keeps = |image: &Image| is_particular || wanted.keeps(image);
            listing::select(view, &account, &wanted.images, keeps)
        })?;
        if listed.is_empty() && is_particular {
            // Clients look at the status to learn that they must submit the image.
            return Err(AppError::not_found("image_not_found", "image data not found in DB"));
        }
        listed.retain(|listed| wanted.keeps(&listed.image));
        Ok(listed.into_iter().map(ImageView::from).collect())
    });
    views.await
}

/// One image, with the dockerfile that was given for it.
///
/// # Errors
/// 403, 404.
pub(crate) async fn get_image(
    cx: &Context,
    caller: &Identity,
    digest: &str,
) -> Result<ImageView, AppError> {
    let image = existing_image(cx, caller, digest, Permission::GetImage).await?;
    let dockerfile = match image.dockerfile {
        Some(blob) => Some(STANDARD.encode(cx.system().get_blob(blob).await?)),
        None => None,
    };
    Ok(ImageView { dockerfile, ..ImageView::whole(image) })
}

/// The image of the account with this digest, for who has `permission`: that of its manifest, of
/// its configuration, or of its index. Of several images of an index it is that for the node's
/// default platform.
pub(crate) async fn existing_image(
    cx: &Context,
    caller: &Identity,
    digest: &str,
    permission: Permission,
) -> Result<Image, AppError> {
    cx.allow(caller, permission)?;
    let digest = read_digest(digest)?;
    let account = &caller.account;
    match image_by_digest(cx, account, &digest)? {
        Some(image) => Ok(image),
        None => image_of_index(cx, account, digest).await,
    }
}

/// The image with this digest of its manifest or of its configuration.
fn image_by_digest(
    cx: &Context,
    account: &AccountName,
    digest: &Digest,
) -> Result<Option<Image>, AppError> {
    let found = cx.handle().read(|view| match image::get(view, account, digest)? {
        None => Ok(image::by_id(view, account, digest)?.into_iter().next()),
        found => Ok::<_, StateError>(found),
    })?;
    Ok(found)
}

/// The image of a name with a digest. An admission controller asks so for each pod, so an index is
/// looked for in the named repository only.
async fn pinned_image(
    cx: &Context,
    account: &AccountName,
    (registry, repository): (String, String),
    digest: Digest,
) -> Result<Image, AppError> {
    if let Some(image) = image_by_digest(cx, account, &digest)? {
        return Ok(image);
    }
    let (account, default) = (account.clone(), cx.platform.clone());
    let find = move |handle: &Handle| {
        handle.read(|view| {
            let place = (registry.as_str(), repository.as_str());
            let images = image::of_index(view, &account, place, &digest)?;
            match images.into_iter().min_by_key(|image| image.platform != default) {
                Some(image) => image::get(view, &account, &image.digest),
                None => Ok(None),
            }
        })
    };
    cx.read_blocking(find).await?.ok_or_else(image_not_found)
}

pub(crate) async fn image_of_index(
    cx: &Context,
    account: &AccountName,
    index: Digest,
) -> Result<Image, AppError> {
    let (account, default) = (account.clone(), cx.platform.clone());
    let find = move |handle: &Handle| {
        handle.read(|view| {
            let images = image::list(view, &account)?.into_iter();
            let of_index = images.filter(|image| image.parent_digest == index);
            match of_index.min_by_key(|image| image.platform != default) {
                Some(image) => image::get(view, &account, &image.digest),
                None => Ok(None),
            }
        })
    };
    cx.read_blocking(find).await?.ok_or_else(image_not_found)
}

/// The same, when its analysis has a result.
pub(crate) async fn analyzed_image(
    cx: &Context,
    caller: &Identity,
    digest: &str,
    permission: Permission,
) -> Result<Image, AppError> {
    let image = existing_image(cx, caller, digest, permission).await?;
    if image.result.is_some() {
        return Ok(image);
    }
    // Clients read the state out of this text.
    let text = format!("image is not analyzed - analysis_status: {}", image.analysis.as_str());
    let error = AppError::not_found("image_not_analyzed", text);
    Err(match &image.failure {
        Some(failure) => error.with_detail("failure", failure.message.clone().into()),
        None => error,
    })
}

/// Removes images with everything known about them, one by one. Answers for each.
///
/// # Errors
/// 400 for too many, 403, or when the cluster takes no commands.
pub(crate) async fn delete_images(
    cx: &Context,
    caller: &Identity,
    digests: &[String],
    force: bool,
) -> Result<Vec<Deletion>, AppError> {
    cx.allow(caller, Permission::DeleteImage)?;
    if digests.len() > DELETE_IMAGES_MAX {
        return Err(AppError::invalid(format!(
            "too many images in one request (limit: {DELETE_IMAGES_MAX})"
        )));
    }
    let mut deletions = Vec::with_capacity(digests.len());
    for digest in digests {
        deletions.push(delete_one(cx, caller, digest, force).await?);
    }
    Ok(deletions)
}

async fn delete_one(
    cx: &Context,
    caller: &Identity,
    text: &str,
    force: bool,
) -> Result<Deletion, AppError> {
    let deletion = |outcome| Deletion { digest: text.to_owned(), outcome };
    let Ok(digest) = text.parse::<Digest>() else {
        return Ok(deletion(DeletionOutcome::NotFound));
    };
    let account = caller.account.clone();
    let digest = cx.handle().read(|view| match image::get(view, &account, &digest)? {
        Some(image) => Ok::<_, StateError>(image.digest),
        // The digest of a configuration means the same image as everywhere.
        None => {
            let found = image::by_id(view, &account, &digest)?.into_iter().next();
            Ok(found.map_or(digest, |image| image.digest))
        }
    })?;
    let command = Command::DeleteImage { account, digest, force };
    match cx.propose(caller.caller(), command).await {
        Ok(_) => Ok(deletion(DeletionOutcome::Deleting)),
        Err(AppError::Rejected(rejection)) if rejection.code == RejectionCode::ImageNotFound => {
            Ok(deletion(DeletionOutcome::NotFound))
        }
        Err(AppError::Rejected(rejection)) if rejection.code == RejectionCode::ImageBusy => {
            Ok(deletion(DeletionOutcome::Failed(rejection.message)))
        }
        Err(error) => Err(error),
    }
}

/// Reads the digest of a path.
pub(crate) fn read_digest(text: &str) -> Result<Digest, AppError> {
    text.parse().map_err(|error| AppError::invalid(format!("image_digest: {error}")))
}
