//! Images of an account by page, filtered and sorted on the server.

use super::ImageView;
use crate::Context;
use crate::assets::packages::{PackageSearch, page_limit};
use crate::cursor;
use crate::error::AppError;
use crate::identity::Identity;
use crate::runtime::inventory::Counts;
use crate::runtime::inventory::running;
use kedge_actors::estate::{ImagePlace, IndexCoverage};
use kedge_cluster::Handle;
use kedge_model::evaluation::Action;
use kedge_model::permission::Permission;
use kedge_state::listing;
use std::sync::Arc;

pub(crate) use kedge_actors::estate::{ImageFilter as SearchFilter, Order};

/// Which images, and in which order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ImageSearch {
    /// What the images are.
    pub filter: SearchFilter,
    /// Only those that run.
    pub running: bool,
    /// What they have.
    pub packages: PackageSearch,
    /// How they are sorted.
    pub order: Order,
    /// Images on a page.
    pub limit: Option<usize>,
    /// `next` of the page before.
    pub after: Option<String>,
}

/// A page of images.
#[derive(Debug)]
pub(crate) struct ImagePage {
    /// The images with the newest verdict of the active policy.
    pub images: Vec<(ImageView, Option<Action>)>,
    /// How many containers run of each image of the account.
    pub containers: Arc<Counts>,
    /// Images on all pages.
    pub total: u64,
    /// What to pass as `after` for the next page.
    pub next: Option<String>,
    /// How many images were looked at.
    pub indexed: IndexCoverage,
}

/// Images of the account. Without `history` only those that a tag points to now.
///
/// # Errors
/// 400 for what cannot be read, 403.
pub(crate) async fn search_images(
    cx: &Context,
    caller: &Identity,
    search: ImageSearch,
) -> Result<ImagePage, AppError> {
    cx.allow(caller, Permission::ListImages)?;
    let ImageSearch { mut filter, running, packages, order, limit, after } = search;
    let containers = running::running_counts(cx, caller).await?;
    if running {
        filter.only = Some(containers.keys().copied().collect());
        // What runs counts, whatever a tag points to since.
        filter.history = true;
    }
    let after: Option<(String, kedge_artifact::digest::Digest)> =
        after.as_deref().map(cursor::read).transpose()?;
    let after = after.map(|(key, digest)| ImagePlace { key, digest });
    let (packages, history) = (packages.read()?, filter.history);
    let (estate, account) = (cx.system().estate(), &caller.account);
    let place = (after, page_limit(limit));
    let (page, total) = estate.images(account, (filter, packages), order, place).await?;
    let (images, verdicts): (Vec<_>, Vec<_>) = page.items.into_iter().unzip();
    let read = move |handle: &Handle| {
        handle.read(|view| match history {
            true => listing::with_tags(view, images),
            false => listing::with_current_tags(view, images),
        })
    };
    let views = cx.read_blocking(read).await?;
    Ok(ImagePage {
        images: views.into_iter().map(ImageView::from).zip(verdicts).collect(),
        containers,
        total,
        next: page.next.map(|place| cursor::write(&(place.key, place.digest))),
        indexed: page.indexed,
    })
}
