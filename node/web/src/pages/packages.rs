//! Package search: a package's versions and the images that contain it.

use crate::page::{Content, Visit, if_allowed};
use crate::pages::assets;
use crate::table::{Column, Table, Window};
use crate::words::number;
use futures::join;
use kedge_api::anchore::search::{LookedAt, QueryByPackageQuery, QueryImagesByPackage};
use kedge_api::kedge::images::{SearchImages, SearchImagesQuery};
use kedge_api::kedge::packages::{SearchPackages, SearchPackagesQuery, containing};
use minijinja::context;
use minijinja::value::Serde;

/// Rows per page.
const ROWS: u32 = 50;

const TABLE: Table = Table {
    columns: &[
        Column::new("package", "Package").flexible(),
        Column::new("version", "Version"),
        Column::new("type", "Type"),
        Column::new("licenses", "Licenses").flexible(),
        Column::new("images", "Images"),
        Column::new("sources", "Sources and SBOMs").flexible(),
    ],
    unit: ["package", "packages"],
};

pub(crate) async fn show(visit: Visit) -> Content {
    // The API pages with a cursor and has no total, so the page renders its own links to other pages.
    let layout = TABLE.value(&visit, Window::default());
    let results = search(&visit).await?;
    Ok(context! { layout, ..results })
}

/// Returns the reasons why a package search may have missed an asset.
pub(crate) fn search_warnings(looked_at: LookedAt, unsearched_source_count: u64) -> Vec<String> {
    let mut warnings = Vec::new();

    if looked_at.indexed < looked_at.images {
        warnings.push(format!(
            "{} of {} images have been searched so far. The rest are still being indexed.",
            number(looked_at.indexed),
            number(looked_at.images)
        ));
    }
    if unsearched_source_count > 0 {
        warnings.push(format!(
            "Sources and SBOMs not searched: {}. They are unreadable or not indexed yet.",
            number(unsearched_source_count)
        ));
    }

    warnings
}

async fn search(visit: &Visit) -> Content {
    let typed = visit.query("q").unwrap_or_default().trim();
    let is_exact = visit.query("exact").is_some();
    let name = if is_exact { typed.to_owned() } else { containing(typed) };
    let range = visit.query("version").unwrap_or_default();
    let wanted = if range.is_empty() { name.clone() } else { format!("{name}@{range}") };
    let (team, teams) = (super::teams::selected(visit), super::teams::names(visit).await?);
    let query = SearchPackagesQuery {
        package: (!name.is_empty()).then(|| wanted.clone()),
        team: team.clone(),
        after: visit.query_text("after"),
        limit: Some(ROWS as usize),
        ..Default::default()
    };
    let filters =
        context! { package => query.package.clone().unwrap_or_default(), team => team.join(",") };
    let versions = SearchPackages { query };
    if name.is_empty() {
        let versions = visit.client.call(versions).await?;
        let next = versions.next.map(|next| visit.link("after", &next));
        return Ok(context! {
            teams,
            filters,
            versions => Serde(versions.packages),
            images => (),
            next,
            gaps => search_warnings(versions.looked_at, versions.unsearched_source_count),
        });
    }
    let page = visit.page();
    let image_filters = context! { name => name.clone(), version => range };
    let query = QueryByPackageQuery {
        name,
        version: visit.query_text("version"),
        package_type: None,
        page: Some(page),
        limit: Some(ROWS),
    };
    let (versions, images) =
        join!(visit.client.call(versions), visit.client.call(QueryImagesByPackage { query }));
    let versions = versions?;
    // The Anchore API has no team filter, and refuses a role that is limited to teams.
    let Some(images) = if_allowed(images)?.filter(|_| team.is_empty()) else {
        let (package, history, limit) = (Some(wanted), Some(true), Some(ROWS as usize));
        let after = visit.query_text("after_image");
        let query =
            SearchImagesQuery { package, team, history, limit, after, ..Default::default() };
        let found = visit.client.call(SearchImages { query }).await?;
        let ids: Vec<String> = found.images.iter().map(|it| it.image_digest.to_string()).collect();
        let rows = assets::by_id(visit, ids.clone()).await?;
        return Ok(context! {
            rows => Serde(rows),
            teams,
            filters,
            more_versions => versions.next.map(|next| visit.link("after", &next)),
            versions => Serde(versions.packages),
            images => (),
            team_images => ids,
            gaps => search_warnings(versions.looked_at, versions.unsearched_source_count),
            more_images => found.next.map(|next| visit.link("after_image", &next)),
        });
    };
    let link = |page: u32| visit.link("page", &page.to_string());
    let ids = images.images.iter().map(|it| it.image.image_digest.to_string()).collect();
    let rows = assets::by_id(visit, ids).await?;
    Ok(context! {
        rows => Serde(rows),
        teams,
        filters,
        image_filters,
        more_versions => versions.next.map(|next| visit.link("after", &next)),
        versions => Serde(versions.packages),
        images => Serde(images.images),
        gaps => search_warnings(images.kedge_looked_at, versions.unsearched_source_count),
        previous => (page > 1).then(|| link(page - 1)),
        next => (!images.next_page.is_empty()).then(|| link(page + 1)),
    })
}
