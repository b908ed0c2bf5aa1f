//! Redirects from an asset's name to its page. Messages link here, because they hold only names.

use crate::client::encode;
use crate::links;
use crate::page::{Content, PageError, Visit, if_allowed};
use crate::pages::findings::{self, Parameters, with};
use crate::pages::search::{exact, source_name};
use kedge_api::anchore::sources::ListSources;
use kedge_api::kedge::finding_list::{ALL_STATES, AssetKind};
use kedge_api::kedge::images::{SearchImages, SearchImagesQuery};

/// Looks among the current assets with findings, where a tag has only one digest.
async fn with_findings(visit: &Visit, name: &str) -> Result<Option<String>, PageError> {
    let filters = [("text", name), ("group", "asset"), ("state", ALL_STATES), ("sort", "name")];
    let page = if_allowed(findings::list(visit, with(&Parameters::new(), &filters)).await)?;
    let row = page.unwrap_or_default().rows.into_iter().find(|row| row.asset.name == name);
    Ok(row.map(|row| match row.asset.kind {
        AssetKind::Image => format!("/images/{}", encode(&row.asset.id)),
        AssetKind::Source | AssetKind::Sbom => format!("/sources/{}", encode(&row.asset.id)),
    }))
}

async fn image(visit: &Visit, name: &str) -> Result<Option<String>, PageError> {
    let query = SearchImagesQuery { text: Some(name.to_owned()), ..Default::default() };
    let images = if_allowed(visit.client.call(SearchImages { query }).await)?.unwrap_or_default();
    let mut images = images.images.into_iter();
    let image = images.find(|image| image.image_detail.iter().any(|it| it.full_tag == name));
    Ok(image.map(|image| format!("/images/{}", encode(&image.image_digest.to_string()))))
}

async fn source(visit: &Visit, name: &str) -> Result<Option<String>, PageError> {
    let sources = if_allowed(visit.client.call(ListSources {}).await)?;
    let sources = sources.into_iter().flat_map(|list| list.items);
    let newest = sources.filter(|it| source_name(it) == name).max_by_key(|it| it.created_at);
    Ok(newest.map(|source| format!("/sources/{}", encode(&source.uuid))))
}

pub(crate) async fn show(visit: Visit) -> Content {
    let Some(name) = visit.query("name") else {
        return Err(PageError::Redirect("/assets".to_owned()));
    };
    let mut path = exact(name).filter(|path| path.starts_with("/images/"));
    if path.is_none() {
        path = with_findings(&visit, name).await?;
    }
    if path.is_none() {
        path = image(&visit, name).await?;
    }
    if path.is_none() {
        path = source(&visit, name).await?;
    }
    let digest = name.rsplit_once('@').and_then(|(_, digest)| exact(digest));
    let path = path.or(digest.filter(|path| path.starts_with("/images/")));
    let search = with(&Parameters::new(), &[("text", name)]);
    Err(PageError::Redirect(path.unwrap_or_else(|| links::place("/findings", &search))))
}
