//! An image's STIG evaluations, which external tools produce.

use super::{digest, head};
use crate::form::Form;
use crate::page::{Content, PageError, Visit};
use kedge_api::anchore::stigs::{DeleteImageStig, ListImageStig, PostImageStig};
use minijinja::context;
use minijinja::value::Serde;

pub(crate) async fn show(visit: Visit) -> Content {
    let (_, head) = head(&visit, "stig").await?;
    let found = visit.client.call(ListImageStig { image_digest: digest(&visit) }).await?;
    Ok(context! { results => Serde(found.items), ..head })
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let (image_digest, digest) = (digest(&visit), visit.segment("digest"));
    match form.action() {
        "add" => {
            let parts = [("stig_profile", form.text("profile")), ("file", form.exact("document"))];
            visit.client.send_parts(PostImageStig { image_digest }, &parts).await?;
            Ok(format!("/images/{digest}/stig?done=added"))
        }
        "delete" => {
            let evaluation_uuid = form.text("id").to_owned();
            visit.client.send(DeleteImageStig { image_digest, evaluation_uuid }).await?;
            Ok(format!("/images/{digest}/stig?done=deleted"))
        }
        _ => Err(PageError::method_not_allowed()),
    }
}
