//! An image's signatures, provenance and other attachments. The shared header loads them.

use super::{digest, head};
use crate::form::Form;
use crate::page::{Content, PageError, Visit};
use kedge_api::kedge::signatures::RefreshImageSignatures;

pub(crate) async fn show(visit: Visit) -> Content {
    Ok(head(&visit, "signatures").await?.1)
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    if form.action() != "refresh" {
        return Err(PageError::method_not_allowed());
    }
    visit.client.send(RefreshImageSignatures { image_digest: digest(&visit) }).await?;
    Ok(format!("/images/{}/signatures", visit.segment("digest")))
}
