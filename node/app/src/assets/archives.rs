//! The image archive and the rules that move images into it.
//!
//! Archived images are excluded from lists, searches and checks until they are restored. `anchore`
//! manages archived images and rules. `kedge` previews the effect of archive rules and lifecycle
//! policies. Restoring is part of the operation that adds an image, which calls `restore_image`.

pub(super) mod anchore;
pub(super) mod kedge;

use crate::Context;
use crate::assets::images::{ImageView, parse_image_digest};
use crate::error::AppError;
use crate::identity::Identity;
use kedge_model::archive::{Answer, Change};
use kedge_model::permission::Permission;

/// Restores an archived image with its tags. Its findings and verdicts use the current data.
pub(crate) async fn restore_image(
    cx: &Context,
    caller: &Identity,
    digest: &str,
) -> Result<ImageView, AppError> {
    cx.allow(caller, Permission::CreateImage)?;
    let (account, digest) = (caller.account.clone(), parse_image_digest(digest)?);
    match cx.change(caller.caller(), Change::Restore { account, digest }).await? {
        Answer::Image(image) => Ok(ImageView::whole(*image)),
        Answer::Moved(_) | Answer::Rule(_) | Answer::Done => Err(AppError::unexpected("an image")),
    }
}
