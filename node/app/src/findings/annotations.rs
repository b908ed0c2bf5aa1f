//! Annotations, which are VEX statements about one vulnerability in one image, and the export of an
//! image's statements as a VEX document.

use crate::Context;
use crate::assets::content::package_type_name;
use crate::assets::images;
use crate::error::AppError;
use crate::findings::alerts::anchore::invalid_choice;
use crate::handler::{Handlers, Response, time};
use crate::identity::Identity;
use kedge_actors::checks::annotations::is_named;
use kedge_actors::checks::export::Audience;
use kedge_api::anchore::annotations::{
    ANNOTATION_JUSTIFICATIONS, ANNOTATION_STATUSES, AnnotationsQuery, CreateImageVulnAnnotation,
    DeleteImageVulnAnnotation, GetImageCyclonedxJson, GetImageCyclonedxXml, GetImageOpenvex,
    GetImageVulnAnnotation, ListImageVulnAnnotations, Operations, PackageIdentifier,
    PackageVulnerabilityAnnotation, PackageVulnerabilityAnnotationResponseList,
    UpdateImageVulnAnnotation, VulnerabilityAnnotation,
};
use kedge_artifact::time::Timestamp;
use kedge_artifact::vex::Status;
use kedge_model::annotation::{Annotation, AnnotationStatement, Answer, Change, Package, Subject};
use kedge_model::image::Image;
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_state::annotation as state;
use std::collections::BTreeSet;

/// The maximum number of package URLs in an annotation. A package has only one, unless its
/// distribution has several names.
const PURLS_MAX: usize = 4;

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

/// The validated fields of a request body.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Statement {
    vulnerability: String,
    content: AnnotationStatement,
    expires_at: Option<Timestamp>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum VexFormat {
    /// OpenVEX 0.2.0.
    OpenVex,
    /// CycloneDX 1.6 in JSON.
    CycloneDxJson,
    /// CycloneDX 1.6 in XML.
    CycloneDxXml,
}

async fn list_image_vuln_annotations(
    cx: &Context,
    caller: &Identity,
    ListImageVulnAnnotations { image_digest: digest, query }: ListImageVulnAnnotations,
) -> Result<PackageVulnerabilityAnnotationResponseList, AppError> {
    let AnnotationsQuery { vulnerability_id, package_name, package_version, package_type } = query;
    let image =
        images::existing_image(cx, caller, &digest, Permission::ListVulnAnnotations).await?;
    let mut annotations =
        cx.handle().read(|view| state::list(view, &image.account, &image.digest))?;
    annotations.retain(|annotation| {
        let package = annotation.subject.package.as_ref();
        let matches = |filter: &Option<String>, field: fn(&Package) -> &String| {
            filter.as_ref().is_none_or(|value| {
                package.is_some_and(|package| field(package).eq_ignore_ascii_case(value))
            })
        };
        let id = &annotation.subject.vulnerability;
        vulnerability_id.as_ref().is_none_or(|value| value.eq_ignore_ascii_case(id))
            && matches(&package_name, |package| &package.name)
            && matches(&package_version, |package| &package.version)
            && matches(&package_type, |package| &package.kind)
    });
    let items = annotations.into_iter().map(to_api).collect();
    Ok(PackageVulnerabilityAnnotationResponseList { items })
}

async fn create_image_vuln_annotation(
    cx: &Context,
    caller: &Identity,
    CreateImageVulnAnnotation { image_digest: digest, body }: CreateImageVulnAnnotation,
) -> Result<PackageVulnerabilityAnnotation, AppError> {
    let PackageVulnerabilityAnnotation { annotation, package_identifier } = body;
    let Statement { vulnerability, content, expires_at } = parse_statement(annotation)?;
    let permission = Permission::CreateVulnAnnotation;
    let package = match package_identifier {
        Some(identifier) => {
            let image = images::analyzed_image(cx, caller, &digest, permission).await?;
            Some(resolve_package(cx, &image, identifier).await?)
        }
        None => None,
    };
    let digest = images::existing_image(cx, caller, &digest, permission).await?.digest;
    let subject = Subject { vulnerability: vulnerability.trim().to_owned(), package };
    let account = caller.account.clone();
    let change = Change::Add { account, digest, subject, said: content, expires_at };
    save_annotation(cx, caller, change).await
}

async fn get_image_vuln_annotation(
    cx: &Context,
    caller: &Identity,
    GetImageVulnAnnotation {
        image_digest: digest,
        vuln_annotation_uuid: uuid,
    }: GetImageVulnAnnotation,
) -> Result<PackageVulnerabilityAnnotation, AppError> {
    let image = images::existing_image(cx, caller, &digest, Permission::GetVulnAnnotation).await?;
    let key = (&image.digest, uuid.as_str());
    let found = cx.handle().read(|view| state::get(view, &image.account, key))?;
    found.map(to_api).ok_or_else(|| {
        let text = "vulnerability annotation not found";
        Rejection::new(RejectionCode::AnnotationNotFound, text).into()
    })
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
    let Statement { vulnerability, content, expires_at } = parse_statement(body)?;
    let digest =
        images::existing_image(cx, caller, &digest, Permission::UpdateVulnAnnotation).await?.digest;
    let account = caller.account.clone();
    let stored = cx.handle().read(|view| state::get(view, &account, (&digest, &uuid)))?;
    if stored.is_some_and(|it| !it.subject.vulnerability.eq_ignore_ascii_case(vulnerability.trim()))
    {
        let text = "vulnerability_id cannot be changed; add a new annotation instead";
        return Err(AppError::invalid(text));
    }
    let change = Change::Update { account, digest, id: uuid, said: content, expires_at };
    save_annotation(cx, caller, change).await
}

async fn delete_image_vuln_annotation(
    cx: &Context,
    caller: &Identity,
    DeleteImageVulnAnnotation {
        image_digest: digest,
        vuln_annotation_uuid: uuid,
    }: DeleteImageVulnAnnotation,
) -> Result<(), AppError> {
    let digest =
        images::existing_image(cx, caller, &digest, Permission::DeleteVulnAnnotation).await?.digest;
    let change = Change::Delete { account: caller.account.clone(), digest, id: uuid };
    cx.propose(caller.caller(), change.into()).await?;
    Ok(())
}

async fn get_image_openvex(
    cx: &Context,
    caller: &Identity,
    GetImageOpenvex { image_digest: digest }: GetImageOpenvex,
) -> Result<Response, AppError> {
    export_vex(cx, caller, &digest, VexFormat::OpenVex, "application/json").await
}

async fn get_image_cyclonedx_json(
    cx: &Context,
    caller: &Identity,
    GetImageCyclonedxJson { image_digest: digest }: GetImageCyclonedxJson,
) -> Result<Response, AppError> {
    export_vex(cx, caller, &digest, VexFormat::CycloneDxJson, "application/json").await
}

async fn get_image_cyclonedx_xml(
    cx: &Context,
    caller: &Identity,
    GetImageCyclonedxXml { image_digest: digest }: GetImageCyclonedxXml,
) -> Result<Response, AppError> {
    export_vex(cx, caller, &digest, VexFormat::CycloneDxXml, "application/xml").await
}

async fn export_vex(
    cx: &Context,
    caller: &Identity,
    digest: &str,
    format: VexFormat,
    media_type: &'static str,
) -> Result<Response, AppError> {
    let image = images::analyzed_image(cx, caller, digest, Permission::ListVulnAnnotations).await?;
    let export = cx.system().evaluator().vex_of(&image, Audience::Internal).await?.export;
    let written = crate::blocking(move || match format {
        VexFormat::OpenVex => Ok(export.openvex()),
        VexFormat::CycloneDxJson => Ok(export.cyclonedx_json()),
        VexFormat::CycloneDxXml => export.cyclonedx_xml(),
    });
    let bytes =
        written.await?.map_err(|error| AppError::internal(format!("VEX export: {error}")))?;
    Ok(Response::bytes(media_type, bytes))
}

async fn save_annotation(
    cx: &Context,
    caller: &Identity,
    change: Change,
) -> Result<PackageVulnerabilityAnnotation, AppError> {
    match cx.change(caller.caller(), change).await? {
        Answer::Annotation(annotation) => Ok(to_api(*annotation)),
        Answer::Count(_) => Err(AppError::unexpected("an annotation")),
    }
}

/// Finds a package in the image's SBOM and collects the package URLs that statements match on.
async fn resolve_package(
    cx: &Context,
    image: &Image,
    PackageIdentifier { name, version, kind }: PackageIdentifier,
) -> Result<Package, AppError> {
    let sbom = cx.system().results().sbom(image).await?;
    let strip_qualifiers = |purl: &str| purl.split(['?', '#']).next().unwrap_or(purl).to_owned();
    let packages = sbom.packages.iter().filter(|it| is_named(it, (&name, &version, &kind)));
    // Store the canonical type name, regardless of the spelling in the request.
    let word = packages.clone().next().map(|it| package_type_name(it.kind).to_owned());
    let purls: BTreeSet<String> =
        packages.map(|it| strip_qualifiers(&it.purl)).filter(|purl| !purl.is_empty()).collect();
    if purls.is_empty() {
        let text = format!(
            "package_identifier: the image has no package {name} {version} of type {kind}; 'kedgectl \
             image vuln' shows names, versions and types"
        );
        return Err(AppError::invalid(text));
    }
    let kind = word.unwrap_or(kind);
    Ok(Package { name, version, kind, purls: purls.into_iter().take(PURLS_MAX).collect() })
}

fn to_api(annotation: Annotation) -> PackageVulnerabilityAnnotation {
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

fn parse_status(word: &str) -> Option<Status> {
    [Status::NotAffected, Status::Affected, Status::Fixed, Status::UnderInvestigation]
        .into_iter()
        .find(|status| status.as_str() == word)
}

fn parse_statement(body: VulnerabilityAnnotation) -> Result<Statement, AppError> {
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
    let status =
        parse_status(&word).ok_or_else(|| invalid_choice("status", ANNOTATION_STATUSES))?;
    let justification = justification.unwrap_or_default();
    if !justification.is_empty() && !ANNOTATION_JUSTIFICATIONS.contains(&justification.as_str()) {
        return Err(invalid_choice("justification", ANNOTATION_JUSTIFICATIONS));
    }
    let end = kedge_expires_at.filter(|end| !end.is_empty());
    Ok(Statement {
        vulnerability: vulnerability_id,
        content: AnnotationStatement {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_unknown_values() {
        let read = |status: &str, justification: Option<&str>, end: Option<&str>| {
            parse_statement(VulnerabilityAnnotation {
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
