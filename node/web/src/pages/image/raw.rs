//! An image's raw API documents.

use super::{digest, head};
use crate::page::{Content, PageError, Visit};
use crate::words;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kedge_api::anchore::content::GetImageMetadataByType;
use kedge_api::anchore::images::GetImage;
use minijinja::context;

pub(crate) async fn show(visit: Visit) -> Content {
    let (_, head) = head(&visit, "raw").await?;
    let document = visit.query("document").unwrap_or_default().to_owned();
    let image_digest = digest(&visit);
    let bytes = match document.as_str() {
        "" => visit.client.bytes(GetImage { image_digest }).await?,
        "manifest" | "docker_history" | "dockerfile" => {
            let operation =
                GetImageMetadataByType { image_digest, metadata_type: document.clone() };
            let answer = visit.client.call(operation).await?;
            STANDARD.decode(&answer.metadata).unwrap_or_default()
        }
        _ => return Err(PageError::not_found()),
    };
    let (text, is_cut) = words::document(&bytes);
    Ok(context! { document, text, is_cut, ..head })
}
