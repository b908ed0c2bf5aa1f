//! The list of images, sources and uploaded SBOMs. The page's URL has the parameters of the API
//! operation.

use crate::client::{Client, encode};
use crate::form::Form;
use crate::page::{Content, PageError, Visit, if_allowed};
use crate::pages::findings::{self, Parameters};
use crate::table::{Column, Table, Window};
use crate::{links, parse};
use futures::join;
use http::StatusCode;
use kedge_api::anchore::images::{
    AddImage, AddImageQuery, DeleteImage, DeleteImageQuery, ImageAnalysisRequest, ImageSource,
    RegistryTagSource,
};
use kedge_api::anchore::sources::{DeleteSource, DeleteSourceQuery};
use kedge_api::kedge::assets::{AssetRow, ListAssets, ListAssetsQuery};
use kedge_api::kedge::finding_list::FINDING_PAGE_DEFAULT;
use minijinja::value::Serde;
use minijinja::{Value, context};
use std::collections::BTreeMap;

const PATH: &str = "/assets";
/// The order of assets and workloads if the URL has no `sort`.
pub(super) const DEFAULT_ORDER: &str = "verdict";

pub(super) const VERDICT: Column = Column::new("verdict", "Verdict").sorted_by(&["verdict"]);
pub(super) const FINDINGS: Column =
    Column::new("findings", "Open findings").sorted_by(&["findings"]);
pub(super) const EXPLOITED: Column =
    Column::new("exploited", "Exploited").sorted_by(&["exploited"]);
pub(super) const OVERDUE: Column = Column::new("overdue", "Overdue").sorted_by(&["overdue"]);
pub(super) const TEAM: Column = Column::new("team", "Team").sorted_by(&["team"]);

const LAYOUT: [&str; 4] = ["sort", "limit", "offset", "group"];

const TABLE: Table = Table {
    columns: &[
        Column::new("name", "Asset").sorted_by(&["name", "added"]).flexible(),
        VERDICT,
        FINDINGS,
        EXPLOITED,
        OVERDUE,
        Column::new("running", "Running").sorted_by(&["running"]),
        TEAM,
    ],
    unit: ["asset", "assets"],
};

/// Returns the values that the filters and the command of a list need. `noun` names the command.
pub(super) async fn controls(visit: &Visit, noun: &str, parameters: &Parameters) -> Content {
    let mut query = parameters.clone();
    query.remove("offset");
    let mut filters = query.clone();
    filters.retain(|name, _| !LAYOUT.contains(&name.as_str()));

    // `kedgectl` does not group assets.
    let mut flags = parameters.clone();
    flags.remove("group");
    Ok(context! {
        query => Serde(query),
        filters => Serde(filters),
        teams => super::teams::names(visit).await?,
        same_as => findings::list_command(noun, &flags),
    })
}

pub(super) fn window(
    visit: &Visit,
    row_count: u64,
    next_offset: Option<u64>,
) -> Result<Window, PageError> {
    let limit = visit.query_as("limit", parse::number)?.unwrap_or(FINDING_PAGE_DEFAULT as u64);
    let offset = visit.query_as("offset", parse::number)?.unwrap_or(0);
    Ok(Window { offset, limit, row_count, next_offset })
}

/// Keeps the page if the API rejects one of its filters, so that the visitor can remove the filter.
pub(super) fn rejection(error: PageError, parameters: &Parameters) -> Content {
    let statuses = [StatusCode::BAD_REQUEST, StatusCode::NOT_FOUND, StatusCode::CONFLICT];
    if let PageError::Rejected { status, message, .. } = &error
        && statuses.contains(status)
        && !parameters.is_empty()
    {
        return Ok(context! { rejection => message.clone() });
    }
    Err(error)
}

/// Returns the rows of the assets with these IDs, of any age, by ID.
pub(super) async fn by_id(
    visit: &Visit,
    ids: Vec<String>,
) -> Result<BTreeMap<String, AssetRow>, PageError> {
    if ids.is_empty() {
        return Ok(BTreeMap::new());
    }
    let (asset, limit) = (Some(ids.join(",")), Some(ids.len()));
    let query = ListAssetsQuery { asset, limit, ..Default::default() };
    let page = if_allowed(visit.client.call(ListAssets { query }).await)?.unwrap_or_default();
    Ok(page.rows.into_iter().map(|row| (row.id.clone(), row)).collect())
}

pub(crate) async fn show(visit: Visit) -> Content {
    let dialog = visit.query_text("add");
    let reference = visit.query_text("reference");
    let visit = visit.without("add").without("reference");
    let parameters = findings::parameters(&visit)?;

    // A count links to its list with a filter, and must equal the number of rows.
    let has_filter = parameters.keys().any(|name| !LAYOUT.contains(&name.as_str()));
    let group = visit.query("group").unwrap_or(if has_filter { "asset" } else { "repository" });
    let query = findings::with(&parameters, &[("group", group)]);

    let list = ListAssets { query: ListAssetsQuery::default() };
    let (page, controls) = join!(
        visit.client.call_with_query(list, query.into_iter().collect()),
        controls(&visit, "asset", &parameters),
    );
    let result: Value = match page {
        Ok(page) => {
            let window = window(&visit, page.row_count, page.next_offset)?;
            let unit =
                if group == "repository" { ["repository", "repositories"] } else { TABLE.unit };
            let layout = Table { unit, ..TABLE }.value_in_order(&visit, window, DEFAULT_ORDER);
            context! { layout, page => Serde(page) }
        }
        Err(error) => rejection(error, &parameters)?,
    };
    Ok(context! { dialog, reference, group, controls => controls?, ..result })
}

/// Redirects from the former lists of images and sources, unless one of their forms was rejected.
pub(crate) async fn show_former(visit: Visit) -> Content {
    if visit.form().is_some() {
        return show(visit).await;
    }
    let status = visit.query("state").map(|state| match state {
        "analyzed" => "checked",
        "analysis_failed" => "failed",
        _ => "pending",
    });
    let pairs = [
        ("kind", (visit.place == "/images").then_some("image")),
        ("text", visit.query("q").or(visit.query("name"))),
        ("status", status),
        ("team", visit.query("team")),
        ("verdict", visit.query("verdict")),
        ("running", visit.query("running")),
    ];
    let set = pairs.into_iter().filter_map(|(name, value)| Some((name.into(), value?.into())));
    Err(PageError::Redirect(links::place(PATH, &set.collect())))
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    // The former list of images named the field `image`.
    let selected = form.all("row").chain(form.all("image"));
    let (images, sources): (Vec<&str>, Vec<&str>) = selected.partition(|id| id.contains(':'));
    let done = match form.action() {
        "add" => return add_image(&visit.client, form.text("reference")).await,
        "upload" => return super::sources::upload(&visit.client, &form).await,
        "analyze" if images.is_empty() => {
            return Err(PageError::invalid("Select an image. Only images can be analyzed again."));
        }
        "analyze" => {
            for digest in images {
                super::image::analyze(&visit.client, digest).await?;
            }
            "queued"
        }
        "delete" if images.is_empty() && sources.is_empty() => {
            return Err(PageError::invalid("Select the assets to delete."));
        }
        "delete" => {
            for digest in images {
                let query = DeleteImageQuery { force: Some(true) };
                visit.client.send(DeleteImage { image_digest: digest.to_owned(), query }).await?;
            }
            for id in sources {
                let query = DeleteSourceQuery::default();
                visit.client.send(DeleteSource { source_id: id.to_owned(), query }).await?;
            }
            "deleted"
        }
        _ => return Err(PageError::method_not_allowed()),
    };
    let filters = if visit.place == PATH { visit.parameters().clone() } else { Parameters::new() };
    Ok(links::place(PATH, &findings::with(&filters, &[("done", done)])))
}

pub(super) async fn add_image(client: &Client, reference: &str) -> Result<String, PageError> {
    let tag = Some(RegistryTagSource { pull_string: reference.to_owned(), dockerfile: None });
    let source = Some(ImageSource { tag, ..Default::default() });
    let body = ImageAnalysisRequest { source, ..Default::default() };
    let image = client.call(AddImage { query: AddImageQuery::default(), body }).await?;
    Ok(format!("/images/{}", encode(&image.image_digest.to_string())))
}
