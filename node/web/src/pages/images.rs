//! Searching, adding and deleting images.

use crate::client::{Client, encode};
use crate::form::Form;
use crate::page::{Content, PageError, Visit};
use crate::parse;
use kedge_api::anchore::images::{
    AddImage, AddImageQuery, DeleteImage, DeleteImageQuery, ImageAnalysisRequest, ImageSource,
    RegistryTagSource,
};
use kedge_api::kedge::images::{SearchImages, SearchImagesQuery};
use minijinja::context;
use minijinja::value::Serde;

/// Images per page.
const ROWS: usize = 50;

/// The query parameters that filter the list.
const FILTERS: [&str; 6] = ["q", "team", "state", "verdict", "running", "after"];

pub(crate) async fn show(visit: Visit) -> Content {
    let query = SearchImagesQuery {
        text: visit.query_text("q"),
        analysis_status: visit.query_as("state", parse::variant)?,
        verdict: visit.query_as("verdict", parse::variant)?,
        running: visit.query_as("running", parse::flag)?,
        team: super::teams::selected(&visit),
        after: visit.query_text("after"),
        limit: Some(ROWS),
        ..Default::default()
    };
    let found = visit.client.call(SearchImages { query }).await?;
    let next = found.next.map(|next| visit.link("after", &next));
    let is_filtered = FILTERS.into_iter().any(|name| visit.query(name).is_some());
    let teams = super::teams::names(&visit).await?;
    Ok(context! { teams, total => found.total, images => Serde(found.images), is_filtered, next })
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    match form.action() {
        "add" => add(&visit.client, form.text("reference")).await,
        "analyze" => {
            for digest in form.all("image") {
                super::image::analyze(&visit.client, digest).await?;
            }
            Ok("/images?done=queued".to_owned())
        }
        "delete" => {
            for digest in form.all("image") {
                let query = DeleteImageQuery { force: Some(true) };
                visit.client.send(DeleteImage { image_digest: digest.to_owned(), query }).await?;
            }
            Ok("/images?done=deleted".to_owned())
        }
        _ => Err(PageError::method_not_allowed()),
    }
}

pub(super) async fn add(client: &Client, reference: &str) -> Result<String, PageError> {
    let tag = Some(RegistryTagSource { pull_string: reference.to_owned(), dockerfile: None });
    let source = Some(ImageSource { tag, ..Default::default() });
    let body = ImageAnalysisRequest { source, ..Default::default() };
    let image = client.call(AddImage { query: AddImageQuery::default(), body }).await?;
    Ok(format!("/images/{}", encode(&image.image_digest.to_string())))
}
