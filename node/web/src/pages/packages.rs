//! Package search: a package's versions and the images that contain it.

use crate::page::{Content, Visit};
use futures::join;
use kedge_api::anchore::search::{QueryByPackageQuery, QueryImagesByPackage};
use kedge_api::kedge::packages::{SearchPackages, SearchPackagesQuery, containing};
use minijinja::context;
use minijinja::value::Serde;

/// Rows per page.
const ROWS: u32 = 50;

pub(super) async fn show(visit: Visit) -> Content {
    let typed = visit.query("q").unwrap_or_default().trim();
    let is_exact = visit.query("exact").is_some();
    let name = if is_exact { typed.to_owned() } else { containing(typed) };
    let range = visit.query("version").unwrap_or_default();
    let wanted = if range.is_empty() { name.clone() } else { format!("{name}@{range}") };
    let query = SearchPackagesQuery {
        package: (!name.is_empty()).then_some(wanted),
        after: visit.query_text("after"),
        limit: Some(ROWS as usize),
        ..Default::default()
    };
    let versions = SearchPackages { query };
    if name.is_empty() {
        let versions = visit.client.call(versions).await?;
        let next = versions.next.map(|next| visit.link("after", &next));
        return Ok(
            context! { versions => Serde(versions.packages), images => (), next, unsearched => versions.unsearched_source_count },
        );
    }
    let page = visit.page();
    let query = QueryByPackageQuery {
        name,
        version: visit.query_text("version"),
        package_type: None,
        page: Some(page),
        limit: Some(ROWS),
    };
    let (versions, images) =
        join!(visit.client.call(versions), visit.client.call(QueryImagesByPackage { query }));
    let (versions, images) = (versions?, images?);
    let link = |page: u32| visit.link("page", &page.to_string());
    Ok(context! {
        more_versions => versions.next.map(|next| visit.link("after", &next)),
        versions => Serde(versions.packages),
        unsearched => versions.unsearched_source_count,
        images => Serde(images.images),
        looked_at => Serde(images.kedge_looked_at),
        previous => (page > 1).then(|| link(page - 1)),
        next => (!images.next_page.is_empty()).then(|| link(page + 1)),
    })
}
