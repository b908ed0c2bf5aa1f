//! Selection of the base image to compare an image with.

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use kedge_actors::images::ancestors::choose;
use kedge_model::image::Image;

/// Returns the digest of the base image to compare with, if any. `requested` is a digest, or `auto`
/// to select the base image from the image's ancestors. It selects no image that the caller may
/// not see.
pub(crate) async fn resolve_base_digest(
    cx: &Context,
    caller: &Identity,
    image: &Image,
    requested: Option<&str>,
) -> Result<Option<String>, AppError> {
    if requested != Some("auto") {
        return Ok(requested.map(str::to_owned));
    }
    let mut ancestors = cx.system().results().ancestors(image).await?;
    ancestors.retain(|ancestor| !ancestor.layers.is_empty());
    choose(&mut ancestors);
    let Some(base) = ancestors.iter().find(|ancestor| ancestor.is_base) else { return Ok(None) };
    let is_visible = match caller.team_route {
        Some(permission) => cx.is_visible(caller, permission, &base.digest).await?,
        None => true,
    };
    Ok(is_visible.then(|| base.digest.to_string()))
}
