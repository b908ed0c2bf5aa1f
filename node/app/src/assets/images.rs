//! Images: submission, listing and deletion.
//!
//! This module looks up images by digest for all features. The handlers are in `anchore`, `kedge`
//! and `summaries`. They use `submission` to add an image from a registry, `filter` to parse the
//! query of the image list, and `tags` to list one row per tag. `ancestors` selects base images.

pub(crate) mod ancestors;
pub(crate) mod anchore;
mod filter;
pub(crate) mod kedge;
pub(crate) mod submission;
pub(crate) mod summaries;
pub(crate) mod tag_images;
mod tags;

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use kedge_cluster::Handle;
use kedge_model::image::{Image, ImageTag};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::tokens::AccountName;
use kedge_state::image;
use kedge_state::listing::ListedImage;
use kedge_state::row::StateError;

pub(crate) use kedge_actors::images::version::is_outdated;

/// An image with the tags to include in a response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ImageView {
    pub image: Image,
    /// The most relevant tag comes first.
    pub tags: Vec<ImageTag>,
    /// The number of tags omitted from `tags`.
    pub more_tags: u64,
    /// The submitted Dockerfile in base64. Only set when a single image is requested.
    pub dockerfile: Option<String>,
}

impl ImageView {
    /// Returns a view with every tag in `image.tags`.
    pub(crate) fn whole(image: Image) -> Self {
        Self { tags: image.tags.clone(), image, more_tags: 0, dockerfile: None }
    }

    /// Returns the displayed name, unless it is the first tag.
    pub(crate) fn other_name(&self) -> Option<String> {
        let first = self.tags.first()?.full_tag();
        kedge_actors::checks::names::display(&self.tags).filter(|name| *name != first)
    }
}

impl From<ListedImage> for ImageView {
    fn from(listed: ListedImage) -> Self {
        let ListedImage { image, tags, more_tags } = listed;
        Self { image, tags, more_tags, dockerfile: None }
    }
}

/// Parses an image reference. `name` identifies the request field in the error.
fn parse_reference(name: &str, text: &str) -> Result<Reference, AppError> {
    text.parse().map_err(|error| AppError::invalid(format!("{name}: {error}")))
}

/// Returns true if the image's digest is known to identify a manifest, not an index.
///
/// An import may use any digest, so it qualifies only if it included the manifest with this digest.
/// An image without a result was resolved at its registry.
pub(crate) fn is_single_manifest(image: &Image) -> bool {
    image.result.as_ref().is_none_or(|result| result.manifest == image.digest)
}

fn image_not_found() -> AppError {
    Rejection::new(RejectionCode::ImageNotFound, "image not found in DB").into()
}

/// Returns an image with its submitted Dockerfile.
pub(crate) async fn get_image(
    cx: &Context,
    caller: &Identity,
    digest: &str,
) -> Result<ImageView, AppError> {
    let image = existing_image(cx, caller, digest, Permission::GetImage).await?;
    let dockerfile = match image.dockerfile {
        Some(blob) => {
            let bytes = cx.system().get_blob(blob).await?;
            let redact =
                move || kedge_layers::extras::secrets::redact(&String::from_utf8_lossy(&bytes));
            Some(STANDARD.encode(crate::blocking(redact).await?))
        }
        None => None,
    };
    Ok(ImageView { dockerfile, ..ImageView::whole(image) })
}

/// Checks `permission` and returns the image whose manifest, configuration or index has `digest`.
/// An image outside the caller's teams is reported as missing.
pub(crate) async fn existing_image(
    cx: &Context,
    caller: &Identity,
    digest: &str,
    permission: Permission,
) -> Result<Image, AppError> {
    cx.team_limit(caller, permission)?;
    let digest = parse_image_digest(digest)?;
    let account = &caller.account;
    let image = match image_by_digest(cx, account, &digest)? {
        Some(image) => image,
        None => image_of_index(cx, account, digest).await?,
    };
    let is_visible = cx.is_visible(caller, permission, &image.digest).await?;
    is_visible.then_some(image).ok_or_else(image_not_found)
}

/// Returns the image whose manifest or configuration has `digest`.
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

/// Returns the image for a reference with a digest. An admission controller sends such a request
/// for every pod, so the search for an index is limited to the reference's repository.
async fn pinned_image(
    cx: &Context,
    account: &AccountName,
    registry: String,
    repository: String,
    digest: Digest,
) -> Result<Image, AppError> {
    if let Some(image) = image_by_digest(cx, account, &digest)? {
        return Ok(image);
    }
    let (account, default) = (account.clone(), cx.platform.clone());
    let find = move |handle: &Handle| {
        handle.read(|view| {
            let location = (registry.as_str(), repository.as_str());
            let images = image::of_index(view, &account, location, &digest)?;
            match images.into_iter().min_by_key(|image| image.platform != default) {
                Some(image) => image::get(view, &account, &image.digest),
                None => Ok(None),
            }
        })
    };
    cx.read_blocking(find).await?.ok_or_else(image_not_found)
}

/// Returns one of the account's images in an index, preferring the node's default platform.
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

/// Returns the same image as `existing_image`, but fails with 404 if it has no analysis result.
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
    // Clients parse the analysis status from this message.
    let text = format!("image is not analyzed - analysis_status: {}", image.analysis.as_str());
    let error = AppError::not_found("image_not_analyzed", text);
    Err(match &image.failure {
        Some(failure) => error.with_detail("failure", failure.message.clone().into()),
        None => error,
    })
}

pub(crate) fn parse_image_digest(text: &str) -> Result<Digest, AppError> {
    text.parse().map_err(|error| AppError::invalid(format!("image_digest: {error}")))
}
