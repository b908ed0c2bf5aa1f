//! What people say about vulnerabilities of an image.

use crate::Context;
use crate::error::AppError;
use crate::findings::alerts::anchore::one_of;
use crate::findings::annotations;
use crate::findings::annotations::{AnnotationFilter, Statement, VexFormat, status};
use crate::handler::{Handlers, Response, time};
use crate::identity::Identity;
use kedge_api::anchore::annotations::{
    ANNOTATION_JUSTIFICATIONS, ANNOTATION_STATUSES, AnnotationsQuery, CreateImageVulnAnnotation,
    DeleteImageVulnAnnotation, GetImageCyclonedxJson, GetImageCyclonedxXml, GetImageOpenvex,
    GetImageVulnAnnotation, ListImageVulnAnnotations, Operations, PackageIdentifier,
    PackageVulnerabilityAnnotation, PackageVulnerabilityAnnotationResponseList,
    UpdateImageVulnAnnotation, VulnerabilityAnnotation,
};
use kedge_model::annotation::{Annotation, AnnotationStatement, Subject};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_image_vuln_annotations)
        .add(create_image_vuln_annotation)
        .add(get_image_vuln_annotation)
        .add(update_image_vuln_annotation)
        .add(delete_image_vuln_annotation)
        .add(get_image_openvex)
        .add(get_image_cyclonedx_json)
        .add(get_image_cyclonedx_xml)
}

fn shown(annotation: Annotation) -> PackageVulnerabilityAnnotation {
    let uuid = annotation.id();
    let Annotation { subject: Subject { vulnerability, package }, said, .. } = annotation;
    let AnnotationStatement { status, notes, justification, impact, action, details } = said;
    let text = |text: String| Some(text).filter(|text| !text.is_empty());
    PackageVulnerabilityAnnotation {
        annotation: VulnerabilityAnnotation {
            uuid: Some(uuid),
            vulnerability_id: vulnerability,
            author: Some(annotation.author),
            created_at: Some(annotation.created_at.to_string()),
            updated_at: Some(annotation.updated_at.to_string()),
            version: Some(annotation.version),
            status: status.as_str().to_owned(),
            status_notes: text(notes),
            justification: text(justification),
            impact_statement: text(impact),
            action_statement: text(action),
            additional_details: text(details),
            kedge_expires_at: annotation.expires_at.map(|end| end.to_string()),
            kedge_carried_from: annotation.carried_from.map(|from| from.to_string()),
        },
        package_identifier: package.map(|package| PackageIdentifier {
            name: package.name,
            version: package.version,
            kind: package.kind,
        }),
    }
}

fn statement(body: VulnerabilityAnnotation) -> Result<Statement, AppError> {
    let VulnerabilityAnnotation {
        uuid: _,
        vulnerability_id,
        author: _,
        created_at: _,
        updated_at: _,
        version: _,
        status: word,
        status_notes,
        justification,
        impact_statement,
        action_statement,
        additional_details,
        kedge_expires_at,
        kedge_carried_from: _,
    } = body;
    let status = status(&word).ok_or_else(|| one_of("status", ANNOTATION_STATUSES))?;
    let justification = justification.unwrap_or_default();
    if !justification.is_empty() && !ANNOTATION_JUSTIFICATIONS.contains(&justification.as_str()) {
        return Err(one_of("justification", ANNOTATION_JUSTIFICATIONS));
    }
    let end = kedge_expires_at.filter(|end| !end.is_empty());
    Ok(Statement {
        vulnerability: vulnerability_id,
        said: AnnotationStatement {
            status,
            notes: status_notes.unwrap_or_default(),
            justification,
            impact: impact_statement.unwrap_or_default(),
            action: action_statement.unwrap_or_default(),
            details: additional_details.unwrap_or_default(),
        },
        expires_at: end.map(|end| time("kedge_expires_at", &end)).transpose()?,
    })
}

async fn list_image_vuln_annotations(
    cx: &Context,
    caller: &Identity,
    ListImageVulnAnnotations { image_digest: digest, query }: ListImageVulnAnnotations,
) -> Result<PackageVulnerabilityAnnotationResponseList, AppError> {
    let AnnotationsQuery { vulnerability_id, package_name, package_version, package_type } = query;
    let vulnerability = vulnerability_id;
    let filter = AnnotationFilter { vulnerability, package_name, package_version, package_type };
    let found = annotations::list_annotations(cx, caller, &digest, &filter).await?;
    let items = found.into_iter().map(shown).collect();
    Ok(PackageVulnerabilityAnnotationResponseList { items })
}

async fn create_image_vuln_annotation(
    cx: &Context,
    caller: &Identity,
    CreateImageVulnAnnotation { image_digest: digest, body }: CreateImageVulnAnnotation,
) -> Result<PackageVulnerabilityAnnotation, AppError> {
    let PackageVulnerabilityAnnotation { annotation, package_identifier } = body;
    let package =
        package_identifier.map(|PackageIdentifier { name, version, kind }| (name, version, kind));
    let statement = statement(annotation)?;
    let made = annotations::add_annotation(cx, caller, &digest, package, statement).await?;
    Ok(shown(made))
}

async fn get_image_vuln_annotation(
    cx: &Context,
    caller: &Identity,
    GetImageVulnAnnotation {
        image_digest: digest,
        vuln_annotation_uuid: uuid,
    }: GetImageVulnAnnotation,
) -> Result<PackageVulnerabilityAnnotation, AppError> {
    Ok(shown(annotations::get_annotation(cx, caller, &digest, &uuid).await?))
}

async fn update_image_vuln_annotation(
    cx: &Context,
    caller: &Identity,
    UpdateImageVulnAnnotation {
        image_digest: digest,
        vuln_annotation_uuid: uuid,
        body,
    }: UpdateImageVulnAnnotation,
) -> Result<PackageVulnerabilityAnnotation, AppError> {
    let statement = statement(body)?;
    let changed = annotations::update_annotation(cx, caller, &digest, &uuid, statement).await?;
    Ok(shown(changed))
}

async fn delete_image_vuln_annotation(
    cx: &Context,
    caller: &Identity,
    DeleteImageVulnAnnotation {
        image_digest: digest,
        vuln_annotation_uuid: uuid,
    }: DeleteImageVulnAnnotation,
) -> Result<(), AppError> {
    annotations::delete_annotation(cx, caller, &digest, &uuid).await?;
    Ok(())
}

async fn vex(
    cx: &Context,
    caller: &Identity,
    digest: &str,
    format: VexFormat,
    media: &'static str,
) -> Result<Response, AppError> {
    let bytes = annotations::vex_document(cx, caller, digest, format).await?;
    Ok(Response::bytes(media, bytes))
}

async fn get_image_openvex(
    cx: &Context,
    caller: &Identity,
    GetImageOpenvex { image_digest: digest }: GetImageOpenvex,
) -> Result<Response, AppError> {
    vex(cx, caller, &digest, VexFormat::OpenVex, "application/json").await
}

async fn get_image_cyclonedx_json(
    cx: &Context,
    caller: &Identity,
    GetImageCyclonedxJson { image_digest: digest }: GetImageCyclonedxJson,
) -> Result<Response, AppError> {
    vex(cx, caller, &digest, VexFormat::CycloneDxJson, "application/json").await
}

async fn get_image_cyclonedx_xml(
    cx: &Context,
    caller: &Identity,
    GetImageCyclonedxXml { image_digest: digest }: GetImageCyclonedxXml,
) -> Result<Response, AppError> {
    vex(cx, caller, &digest, VexFormat::CycloneDxXml, "application/xml").await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_that_are_not_known_are_refused() {
        let read = |status: &str, justification: Option<&str>, end: Option<&str>| {
            statement(VulnerabilityAnnotation {
                vulnerability_id: "CVE-1".into(),
                status: status.into(),
                justification: justification.map(str::to_owned),
                kedge_expires_at: end.map(str::to_owned),
                ..VulnerabilityAnnotation::default()
            })
        };
        let good = read("not_affected", Some("component_not_present"), Some("")).unwrap();
        assert_eq!(good.expires_at, None);
        for bad in [
            read("accepted", None, None),
            read("fixed", Some("because"), None),
            read("fixed", None, Some("soon")),
        ] {
            assert!(matches!(bad, Err(AppError::Malformed(_))));
        }
    }
}
