//! An image's findings, in the table that the Findings page uses.

use super::layers::{self, PackageLayers};
use super::{all_findings, digest, head};
use crate::page::{Content, PageError, Visit};
use crate::pages::findings::{self, Parameters, with};
use crate::table::{Column, Table};
use crate::{links, parse};
use kedge_api::anchore::content::GetImageSbomNativeJson;
use kedge_api::kedge::finding_list::{FINDING_PAGE_DEFAULT, FINDING_PAGE_MAX, FindingPage};
use minijinja::context;
use minijinja::value::Serde;

const TABLE: Table = Table {
    columns: &[
        findings::VULNERABILITY,
        findings::SEVERITY,
        findings::PACKAGE,
        findings::STATE,
        findings::FIRST_SEEN,
        findings::DUE,
        Column::new("actions", ""),
    ],
    unit: ["finding", "findings"],
};

fn filters(visit: &Visit) -> Parameters {
    let only = visit.query("only").filter(|name| ["fixable", "exploited"].contains(name));
    let pairs = [
        ("asset", Some(visit.param("digest"))),
        ("text", visit.query("q")),
        ("severity", visit.query("severity")),
        ("state", visit.query("state")),
    ];
    let pairs = pairs.into_iter().chain(only.map(|name| (name, Some("true"))));
    pairs.filter_map(|(name, value)| Some((name.to_owned(), value?.to_owned()))).collect()
}

/// The list has no filter by layer, so this reads all of its pages.
async fn of_layer(
    visit: &Visit,
    query: &Parameters,
    layer: usize,
) -> Result<FindingPage, PageError> {
    let request = |offset: u64| {
        let paging = [("offset", offset.to_string()), ("limit", FINDING_PAGE_MAX.to_string())];
        let paging = paging.map(|(name, value)| (name.to_owned(), value));
        findings::list(visit, query.clone().into_iter().chain(paging).collect())
    };
    let mut all = request(0).await?;
    while let Some(offset) = all.next_offset {
        let page = request(offset).await?;
        all.next_offset = page.next_offset.filter(|next| *next > offset);
        all.rows.extend(page.rows);
    }

    let sbom = visit.client.call(GetImageSbomNativeJson { image_digest: digest(visit) }).await?;
    let packages = PackageLayers::of(&sbom).packages(&sbom, layer);
    all.rows.retain(|row| packages.contains(&(&row.package.name, &row.package.version)));
    all.row_count = all.rows.len() as u64;
    all.finding_count = all.row_count;

    let offset = visit.query_as("offset", parse::number)?.unwrap_or(0);
    all.rows = all.rows.into_iter().skip(offset).take(FINDING_PAGE_DEFAULT).collect();
    let end = offset.saturating_add(FINDING_PAGE_DEFAULT) as u64;
    all.next_offset = (end < all.row_count).then_some(end);
    Ok(all)
}

pub(crate) async fn show(visit: Visit) -> Content {
    let (_, head) = head(&visit, "vulnerabilities").await?;
    // This also reports an image that cannot be matched.
    let gaps = visit.client.call(all_findings(&visit)).await?.not_checked;

    let filters = filters(&visit);
    let sort = visit.query("sort").unwrap_or("priority");
    let query = with(&filters, &[("group", "finding"), ("sort", sort)]);
    let page = match layers::requested(&visit)? {
        Some(layer) => of_layer(&visit, &query, layer).await?,
        None => {
            let offset = visit.query("offset").unwrap_or("0");
            findings::list(&visit, with(&query, &[("offset", offset)])).await?
        }
    };

    Ok(context! {
        layout => TABLE.value(&visit, findings::window(&visit, &page)?),
        page => Serde(page),
        gaps => Serde(gaps),
        severities => crate::severity::SEVERITIES.to_vec(),
        filter_text => links::query_string(&query),
        same_as => findings::command(&with(&filters, &[("group", "finding")])),
        filters => Serde(filters),
        ..head
    })
}
