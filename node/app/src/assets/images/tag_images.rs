//! Lists the images that a tag has in its registry now. A tag can move, and can have many platforms.

use crate::Context;
use crate::error::AppError;
use crate::findings::checks::{full_tag, parse_tag};
use crate::identity::Identity;
use crate::limits::INDEX_LOOKUP_TIMEOUT;
use kedge_api::kedge::findings::convert;
use kedge_api::kedge::images::{ListTagImages, TagImage, TagImageList, TagImagesQuery};
use kedge_artifact::not_checked::not_checked;
use kedge_artifact::problem::Problem;
use kedge_model::permission::Permission;
use kedge_state::image;
use tokio::time::timeout;

pub(super) async fn list_tag_images(
    cx: &Context,
    caller: &Identity,
    ListTagImages { image_digest, query }: ListTagImages,
) -> Result<TagImageList, AppError> {
    let TagImagesQuery { tag } = query;
    let stored = super::analyzed_image(cx, caller, &image_digest, Permission::GetImage).await?;

    // A reader must not make the node contact a registry of the reader's choice.
    let tag = full_tag(&tag)?;
    if !stored.tags.iter().any(|seen| seen.full_tag() == tag) {
        return Err(AppError::not_found("tag_not_found", format!("the image has no tag {tag}")));
    }

    let only_stored = |gap: Option<Problem>| TagImageList {
        images: vec![TagImage {
            digest: stored.digest.to_string(),
            platform: stored.platform.to_string(),
            is_analyzed: true,
        }],
        not_checked: convert::not_checked(&not_checked(&gap)),
    };
    if stored.result.as_ref().is_some_and(|result| result.is_imported()) {
        return Ok(only_stored(None));
    }

    let reference = parse_tag(&tag)?;
    let lookup = cx.system().registries().resolve_for_linux(&caller.account, &reference);
    let selection = match timeout(INDEX_LOOKUP_TIMEOUT, lookup).await {
        Ok(Ok(selection)) => selection,
        Ok(Err(fault)) if fault.code == "image_not_found" => return Ok(only_stored(None)),
        Ok(Err(fault)) => return Ok(only_stored(Some(unresolved(&tag, &fault.to_string())))),
        Err(_) => return Ok(only_stored(Some(unresolved(&tag, "the registry did not respond")))),
    };

    let mut images = Vec::new();
    for listed in selection.images {
        let known = cx.handle().read(|view| image::brief(view, &caller.account, &listed.digest))?;
        images.push(TagImage {
            digest: listed.digest.to_string(),
            platform: listed.platform.to_string(),
            is_analyzed: known.is_some_and(|image| image.result.is_some()),
        });
    }
    Ok(TagImageList { images, not_checked: Vec::new() })
}

fn unresolved(tag: &str, cause: &str) -> Problem {
    let what = format!(
        "failed to look up the images that {tag} has now: {cause}; try again, or check one image by its digest"
    );
    Problem::error("tag_not_resolved", "", what)
}
