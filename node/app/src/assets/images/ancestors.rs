//! Selection of the base image to compare an image with.

use crate::Context;
use crate::error::AppError;
use kedge_actors::images::ancestors::choose;
use kedge_model::image::Image;

/// Returns the digest of the base image to compare with, if any. `requested` is a digest, or `auto`
/// to select the base image from the image's ancestors.
pub(crate) async fn resolve_base_digest(
    cx: &Context,
    image: &Image,
    requested: Option<&str>,
) -> Result<Option<String>, AppError> {
    if requested != Some("auto") {
        return Ok(requested.map(str::to_owned));
    }
    let mut ancestors = cx.system().results().ancestors(image).await?;
    ancestors.retain(|ancestor| !ancestor.layers.is_empty());
    choose(&mut ancestors);
    Ok(ancestors.iter().find(|ancestor| ancestor.is_base).map(|base| base.digest.to_string()))
}
