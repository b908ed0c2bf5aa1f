//! An image's vulnerability annotations.

use super::{digest, head};
use crate::form::Form;
use crate::page::{Content, PageError, Visit};
use kedge_api::anchore::annotations::{
    ANNOTATION_JUSTIFICATIONS, ANNOTATION_STATUSES, AnnotationsQuery, CreateImageVulnAnnotation,
    DeleteImageVulnAnnotation, ListImageVulnAnnotations, PackageIdentifier,
    PackageVulnerabilityAnnotation, VulnerabilityAnnotation,
};
use minijinja::context;
use minijinja::value::Serde;

pub(crate) async fn show(visit: Visit) -> Content {
    let (_, head) = head(&visit, "annotations").await?;
    let (image_digest, query) = (digest(&visit), AnnotationsQuery::default());
    let found = visit.client.call(ListImageVulnAnnotations { image_digest, query }).await?;
    Ok(context! {
        annotations => Serde(found.items),
        statuses => ANNOTATION_STATUSES.to_vec(),
        justifications => ANNOTATION_JUSTIFICATIONS.to_vec(),
        ..head
    })
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let (image_digest, digest) = (digest(&visit), visit.segment("digest"));
    match form.action() {
        "delete" => {
            let vuln_annotation_uuid = form.text("id").to_owned();
            visit
                .client
                .send(DeleteImageVulnAnnotation { image_digest, vuln_annotation_uuid })
                .await?;
            Ok(format!("/images/{digest}/annotations?done=deleted"))
        }
        "add" => {
            let annotation = VulnerabilityAnnotation {
                vulnerability_id: form.text("vulnerability").to_owned(),
                status: form.text("status").to_owned(),
                justification: form.optional("justification"),
                impact_statement: form.optional("impact"),
                action_statement: form.optional("plan"),
                kedge_expires_at: form.optional("expires").map(|day| format!("{day}T00:00:00Z")),
                ..VulnerabilityAnnotation::default()
            };
            let package_identifier = form.optional("package").map(|name| PackageIdentifier {
                name,
                version: form.text("version").to_owned(),
                kind: form.text("type").to_owned(),
            });
            let body = PackageVulnerabilityAnnotation { annotation, package_identifier };
            visit.client.send(CreateImageVulnAnnotation { image_digest, body }).await?;
            Ok(format!("/images/{digest}/annotations?done=added"))
        }
        _ => Err(PageError::method_not_allowed()),
    }
}
