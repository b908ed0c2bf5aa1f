//! Images by page, filtered and sorted on the server.

use crate::Context;
use crate::assets::images::anchore::{analysis_state, anchore_image};
use crate::assets::images::search;
use crate::assets::images::{ImageSearch, ImageView, Order, SearchFilter};
use crate::assets::packages::PackageSearch;
use crate::error::AppError;
use crate::findings::search::anchore::looked_at;
use crate::handler::Handlers;
use crate::identity::Identity;
use kedge_api::anchore::images::{AnchoreImage, VerdictAction};
use kedge_api::kedge::images::{
    ImageOrder, ImagePage, Operations, SearchImages, SearchImagesQuery,
};
use kedge_model::evaluation::Action;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(search_images)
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

fn search(query: SearchImagesQuery) -> ImageSearch {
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
        sort,
        limit,
        after,
    } = query;
    let annotation = annotation.map(|text| match text.split_once('=') {
        Some((key, value)) => (key.to_owned(), Some(value.to_owned())),
        None => (text, None),
    });
    ImageSearch {
        filter: SearchFilter {
            registry,
            repository,
            text,
            analysis: analysis_status.map(analysis_state),
            verdict: verdict.map(action),
            distro,
            annotation,
            history: history.unwrap_or(false),
            only: None,
        },
        running: running.unwrap_or(false),
        packages: PackageSearch { package, kind: package_type, licence: license },
        order: order(sort.unwrap_or_default()),
        limit,
        after,
    }
}

fn image((view, action): (ImageView, Option<Action>)) -> AnchoreImage {
    AnchoreImage { kedge_verdict: action.map(verdict), ..anchore_image(view) }
}

async fn search_images(
    cx: &Context,
    caller: &Identity,
    SearchImages { query }: SearchImages,
) -> Result<ImagePage, AppError> {
    let found = search::search_images(cx, caller, search(query)).await?;
    let containers = found.containers;
    let marked = |found: (ImageView, Option<Action>)| {
        let kedge_running = containers.get(&found.0.image.digest).copied();
        AnchoreImage { kedge_running, ..image(found) }
    };
    Ok(ImagePage {
        images: found.images.into_iter().map(marked).collect(),
        total: found.total,
        next: found.next,
        looked_at: looked_at(found.indexed),
    })
}
