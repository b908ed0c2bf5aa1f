//! Image search with server-side filtering, sorting and pagination.

use super::ImageView;
use super::anchore::{analysis_state, anchore_image};
use crate::access::team_limits::with_requested;
use crate::assets::packages::{page_limit, parse_package_filter};
use crate::error::AppError;
use crate::findings::search::anchore::to_search_coverage;
use crate::findings::teams;
use crate::handler::Handlers;
use crate::identity::Identity;
use crate::runtime::inventory::running::{require_placement, running_counts};
use crate::{Context, cursor};
use kedge_actors::estate::{ImageFilter, ImagePlace, IndexCoverage, Order};
use kedge_api::anchore::images::{AnchoreImage, VerdictAction};
use kedge_api::kedge::images::{
    ImageOrder, ImagePage, Operations, SearchImages, SearchImagesQuery,
};
use kedge_artifact::digest::Digest;
use kedge_cluster::Handle;
use kedge_model::evaluation::Action;
use kedge_model::permission::Permission;
use kedge_state::listing;
use std::collections::HashMap;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(search_images).add(super::tag_images::list_tag_images)
}

pub(crate) const fn action(verdict: VerdictAction) -> Action {
    match verdict {
        VerdictAction::Go => Action::Go,
        VerdictAction::Warn => Action::Warn,
        VerdictAction::Stop => Action::Stop,
    }
}

pub(crate) const fn verdict(action: Action) -> VerdictAction {
    match action {
        Action::Go => VerdictAction::Go,
        Action::Warn => VerdictAction::Warn,
        Action::Stop => VerdictAction::Stop,
    }
}

const fn order(sort: ImageOrder) -> Order {
    match sort {
        ImageOrder::Newest => Order::Newest,
        ImageOrder::Oldest => Order::Oldest,
        ImageOrder::Name => Order::Name,
    }
}

/// Returns the images that are among `own` and `running`, or `None` if neither is set.
fn restrict(
    own: Option<Vec<Digest>>,
    running: Option<&HashMap<Digest, u64>>,
) -> Option<Vec<Digest>> {
    let Some(mut own) = own else { return Some(running?.keys().copied().collect()) };
    own.retain(|digest| running.is_none_or(|running| running.contains_key(digest)));
    Some(own)
}

/// Reports the coverage for a team's images. Any unindexed image of the account may be one of them.
fn narrow(all: IndexCoverage, own_count: usize) -> IndexCoverage {
    let images = own_count as u64;
    IndexCoverage { images, indexed: images.saturating_sub(all.images.saturating_sub(all.indexed)) }
}

async fn search_images(
    cx: &Context,
    caller: &Identity,
    SearchImages { query }: SearchImages,
) -> Result<ImagePage, AppError> {
    let SearchImagesQuery {
        registry,
        repository,
        text,
        analysis_status,
        verdict,
        distro,
        annotation,
        package,
        package_type,
        license,
        running,
        history,
        team,
        sort,
        limit,
        after,
    } = query;
    let containers = running_counts(cx, caller).await?;
    let annotation = annotation.map(|text| match text.split_once('=') {
        Some((key, value)) => (key.to_owned(), Some(value.to_owned())),
        None => (text, None),
    });
    let running = running.unwrap_or(false);
    if running {
        require_placement(cx, &caller.account).await?;
    }

    // A running image matches even if its tag has moved to another image.
    let history = running || history.unwrap_or(false);
    teams::check_filter(cx, caller, &team).await?;
    let own = match with_requested(cx.team_limit(caller, Permission::ListImages)?, &team) {
        Some(teams) => Some(cx.team_images(&caller.account, teams).await?),
        None => None,
    };
    let own_count = own.as_ref().map(Vec::len);
    let filter = ImageFilter {
        registry,
        repository,
        text,
        analysis: analysis_status.map(analysis_state),
        verdict: verdict.map(action),
        distro,
        annotation,
        history,
        only: restrict(own, running.then_some(&*containers)),
    };
    let after: Option<(String, Digest)> = after.as_deref().map(cursor::read).transpose()?;
    let after = after.map(|(key, digest)| ImagePlace { key, digest });
    let packages = parse_package_filter(package.as_deref(), package_type.as_deref(), license)?;
    let (estate, order) = (cx.system().estate(), order(sort.unwrap_or_default()));
    let (page, total) = estate
        .images(&caller.account, (filter, packages), order, (after, page_limit(limit)))
        .await?;
    let (images, verdicts): (Vec<_>, Vec<_>) = page.items.into_iter().unzip();
    let read = move |handle: &Handle| {
        handle.read(|view| match history {
            true => listing::with_tags(view, images),
            false => listing::with_current_tags(view, images),
        })
    };
    let listed = cx.read_blocking(read).await?;
    let images = listed.into_iter().zip(verdicts).map(|(listed, action)| AnchoreImage {
        kedge_running: containers.get(&listed.image.digest).copied(),
        kedge_verdict: action.map(self::verdict),
        ..anchore_image(ImageView::from(listed))
    });
    Ok(ImagePage {
        images: images.collect(),
        total,
        next: page.next.map(|last| cursor::write(&(last.key, last.digest))),
        looked_at: to_search_coverage(
            own_count.map_or(page.indexed, |it| narrow(page.indexed, it)),
        ),
    })
}
