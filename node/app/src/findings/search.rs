//! Searches of the vulnerability data and of an account's images.
//!
//! This module contains the queries that both APIs use. `anchore` also defines the pagination and
//! the image references that the responses of `kedge` reuse.

pub(crate) mod anchore;
pub(crate) mod kedge;

use crate::Context;
use crate::assets::images::ImageView;
use crate::error::AppError;
use crate::identity::{Identity, Need};
use kedge_actors::estate::{ImageMatches, IndexCoverage};
use kedge_actors::feeds::search::{Record, Search};
use kedge_artifact::enrichment::{KEV_MISSING, KEV_MISSING_TEXT};
use kedge_artifact::not_checked::{NotChecked, not_checked};
use kedge_artifact::problem::Problem;
use kedge_cluster::Handle;
use kedge_state::listing;

/// A page of images, ordered by digest, each with its matching packages or findings.
#[derive(Debug)]
pub(crate) struct ImagePage<T> {
    pub images: Vec<(ImageView, Vec<T>)>,
    pub has_more: bool,
    /// The number of images that the search covered.
    pub indexed: IndexCoverage,
}

/// Returns the gap to report with KEV flags if there is no KEV data.
async fn missing_kev_gap(cx: &Context) -> Result<Vec<NotChecked>, AppError> {
    let has_kev_data = cx.system().feeds().has_kev_data().await?;
    let gap = Problem::error(KEV_MISSING, "", KEV_MISSING_TEXT);
    Ok(if has_kev_data { Vec::new() } else { not_checked([&gap]) })
}

/// Searches the current generation. Returns its name, the records that follow `after` in ID order,
/// and whether there are more records.
///
/// # Errors
/// Fails with 409 if the search filters by KEV and there is no KEV data.
async fn search_records(
    cx: &Context,
    caller: &Identity,
    search: Search,
    after: Option<(String, String)>,
    limit: usize,
) -> Result<(String, Vec<Record>, bool), AppError> {
    cx.authorize(caller, &Need::Any)?;
    if !search.is_anchored() {
        let text = "specify an id, a package, a purl or kev=true; the other parameters only filter \
             the results";
        return Err(AppError::invalid(text));
    }
    if search.kev.is_some() {
        cx.system().feeds().require_kev_data().await?;
    }
    Ok(cx.system().feeds().search(search, after, limit).await?)
}

pub(super) async fn with_tags<T>(
    cx: &Context,
    found: ImageMatches<T>,
) -> Result<ImagePage<T>, AppError> {
    let ImageMatches { images, is_more, indexed } = found;
    let (images, rows): (Vec<_>, Vec<_>) = images.into_iter().unzip();
    let read = move |handle: &Handle| handle.read(|view| listing::with_tags(view, images));
    let views = cx.read_blocking(read).await?;
    let images = views.into_iter().map(ImageView::from).zip(rows).collect();
    Ok(ImagePage { images, has_more: is_more, indexed })
}
