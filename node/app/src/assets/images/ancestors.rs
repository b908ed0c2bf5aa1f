//! What an image was built on, for whoever asks.

use crate::Context;
use crate::assets::images;
use crate::error::AppError;
use crate::identity::Identity;
use kedge_actors::images::ancestors::choose;
use kedge_model::image::Image;
use kedge_model::permission::Permission;

pub(crate) use kedge_actors::images::ancestors::{Ancestor, AncestorBasis};

/// The images that one was built on, by increasing number of layers; none when it is not
/// analysed yet.
///
/// # Errors
/// 403, 404.
pub(crate) async fn ancestors(
    cx: &Context,
    caller: &Identity,
    digest: &str,
) -> Result<Vec<Ancestor>, AppError> {
    let image = images::existing_image(cx, caller, digest, Permission::GetImage).await?;
    if image.result.is_none() {
        return Ok(Vec::new());
    }
    Ok(cx.system().results().ancestors(&image).await?)
}

/// The base image that a request asks to compare with: a digest, or `auto` for the one that is
/// taken as the base. `None` when there is none to compare with.
pub(crate) async fn base_to_compare(
    cx: &Context,
    image: &Image,
    asked: Option<&str>,
) -> Result<Option<String>, AppError> {
    if asked != Some("auto") {
        return Ok(asked.map(str::to_owned));
    }
    let mut known = cx.system().results().ancestors(image).await?;
    known.retain(|ancestor| !ancestor.layers.is_empty());
    choose(&mut known);
    Ok(known.iter().find(|ancestor| ancestor.is_base).map(|base| base.digest.to_string()))
}
