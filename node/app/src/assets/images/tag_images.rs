//! Lists the images that a tag has in its registry now. A tag can move, and can have many platforms.

use crate::Context;
use crate::error::AppError;
use crate::findings::checks::{full_tag, parse_tag};
use crate::identity::Identity;
use crate::limits::INDEX_LOOKUP_TIMEOUT;
use kedge_api::kedge::findings::convert;
use kedge_api::kedge::images::{ListTagImages, TagImage, TagImageList, TagImagesQuery};
use kedge_artifact::digest::Digest;
use kedge_artifact::not_checked::not_checked;
use kedge_artifact::problem::Problem;
use kedge_artifact::reference::Reference;
use kedge_model::image::Image;
use kedge_model::permission::Permission;
use kedge_state::{image, registry};
use tokio::time::timeout;

const TAG_NOT_RESOLVED: &str = "tag_not_resolved";

pub(super) async fn list_tag_images(
    cx: &Context,
    caller: &Identity,
    ListTagImages { image_digest, query }: ListTagImages,
) -> Result<TagImageList, AppError> {
    let TagImagesQuery { tag, index } = query;
    let stored = super::analyzed_image(cx, caller, &image_digest, Permission::GetImage).await?;

    // A reader must not make the node contact a registry of the reader's choice.
    let tag = full_tag(&tag)?;
    if !stored.tags.iter().any(|seen| seen.full_tag() == tag) {
        return Err(AppError::not_found("tag_not_found", format!("the image has no tag {tag}")));
    }

    let index = index.as_deref().map(super::parse_image_digest).transpose()?;
    let (images, gap) = current_images(cx, &stored, &tag, index).await?;
    Ok(TagImageList { images, not_checked: convert::not_checked(&not_checked(&gap)) })
}

/// Returns the images of `tag`, or those of `index` in its repository. If the registry does not show them,
/// returns `stored`, with a gap if there may be others.
pub(crate) async fn current_images(
    cx: &Context,
    stored: &Image,
    tag: &str,
    index: Option<Digest>,
) -> Result<(Vec<TagImage>, Option<Problem>), AppError> {
    let account = &stored.account;
    let only_stored = |gap: Option<Problem>| {
        let digest = stored.digest.to_string();
        (vec![TagImage { digest, platform: stored.platform.to_string(), is_analyzed: true }], gap)
    };
    let reference = Reference { digest: index, ..parse_tag(tag)? };

    // A pipeline may import a build before it pushes it. The tag then still has the previous build.
    let is_imported = stored.result.as_ref().is_some_and(|result| result.is_imported());
    if is_imported && !may_be_pushed(cx, stored, &reference).await? {
        return Ok(only_stored(None));
    }

    let lookup = cx.system().registries().resolve_for_linux(account, &reference);
    let selection = match timeout(INDEX_LOOKUP_TIMEOUT, lookup).await {
        Ok(Ok(selection)) => selection,
        Ok(Err(fault)) if fault.code == "image_not_found" => return Ok(only_stored(None)),
        Ok(Err(fault)) => return Ok(only_stored(Some(unresolved(tag, &fault.to_string())))),
        Err(_) => return Ok(only_stored(Some(unresolved(tag, "the registry did not respond")))),
    };

    // The import may be an earlier build of the tag, or the next one.
    if is_imported && selection.images.iter().all(|listed| listed.digest != stored.digest) {
        let what = format!(
            "{tag} has another image in its registry than the one that was imported; name the digest {} \
             to check the import, or run 'kedgectl image add {tag}' to check the other",
            stored.digest
        );
        return Ok(only_stored(Some(Problem::error(TAG_NOT_RESOLVED, "", what))));
    }

    let mut images = Vec::new();
    for listed in selection.images {
        let known = cx.handle().read(|view| image::brief(view, account, &listed.digest))?;
        images.push(TagImage {
            digest: listed.digest.to_string(),
            platform: listed.platform.to_string(),
            is_analyzed: known.is_some_and(|image| image.result.is_some()),
        });
    }
    Ok((images, None))
}

/// Returns false if the account has not added the image's registry, which is then not contacted, or if that
/// registry lacks the image.
async fn may_be_pushed(cx: &Context, image: &Image, tag: &Reference) -> Result<bool, AppError> {
    let account = &image.account;
    let added = cx
        .handle()
        .read(|view| registry::fitting(view, account, &tag.registry, &tag.repository))?;
    if added.is_none() {
        return Ok(false);
    }

    let pinned = Reference { digest: Some(image.digest), ..tag.clone() };
    let lookup = cx.system().registries().resolve_for_linux(account, &pinned);
    let result = timeout(INDEX_LOOKUP_TIMEOUT, lookup).await;
    Ok(!matches!(result, Ok(Err(fault)) if fault.code == "image_not_found"))
}

fn unresolved(tag: &str, cause: &str) -> Problem {
    let what = format!(
        "failed to look up the images that {tag} has now: {cause}; try again, or check one image by its digest"
    );
    Problem::error(TAG_NOT_RESOLVED, "", what)
}
