//! Annotations: what people say about vulnerabilities of an image, and all that is said as VEX
//! documents.

pub(crate) mod anchore;

use crate::Context;
use crate::assets::content::type_word;
use crate::assets::images;
use crate::error::AppError;
use crate::identity::Identity;
use kedge_actors::checks::annotations::is_named;
use kedge_actors::checks::export::Export;
use kedge_artifact::time::Timestamp;
use kedge_artifact::vex::Status;
use kedge_model::annotation::{self, Annotation, AnnotationStatement, Package, Subject};
use kedge_model::command::entities::{Answer, Change};
use kedge_model::command::{Command, Response};
use kedge_model::image::Image;
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_state::annotation as state;
use std::collections::BTreeSet;

pub(crate) use kedge_actors::checks::annotations::DOCUMENT;

/// Package URLs of one package that an annotation keeps: one, but for distributions of several names.
const PURLS_MAX: usize = 4;

/// Which annotations of an image; every given field must fit.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct AnnotationFilter {
    /// About this vulnerability.
    pub vulnerability: Option<String>,
    /// About packages of this name.
    pub package_name: Option<String>,
    /// About packages of this version.
    pub package_version: Option<String>,
    /// About packages of this type.
    pub package_type: Option<String>,
}

/// What is to be said.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Statement {
    /// About this vulnerability.
    pub vulnerability: String,
    /// What is said.
    pub said: AnnotationStatement,
    /// When it stops to count.
    pub expires_at: Option<Timestamp>,
}

/// The forms in which all that is said about an image is answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum VexFormat {
    /// OpenVEX 0.2.0.
    OpenVex,
    /// CycloneDX 1.6 in JSON.
    CycloneDxJson,
    /// CycloneDX 1.6 in XML.
    CycloneDxXml,
}

/// The status of this name.
pub(crate) fn status(word: &str) -> Option<Status> {
    [Status::NotAffected, Status::Affected, Status::Fixed, Status::UnderInvestigation]
        .into_iter()
        .find(|status| status.as_str() == word)
}

impl AnnotationFilter {
    fn takes(&self, annotation: &Annotation) -> bool {
        let package = annotation.subject.package.as_ref();
        let has = |wanted: &Option<String>, field: fn(&Package) -> &String| {
            wanted.as_ref().is_none_or(|wanted| {
                package.is_some_and(|package| field(package).eq_ignore_ascii_case(wanted))
            })
        };
        let id = &annotation.subject.vulnerability;
        self.vulnerability.as_ref().is_none_or(|wanted| wanted.eq_ignore_ascii_case(id))
            && has(&self.package_name, |package| &package.name)
            && has(&self.package_version, |package| &package.version)
            && has(&self.package_type, |package| &package.kind)
    }
}

/// Annotations of an image, the oldest first.
///
/// # Errors
/// 400, 403, 404.
pub(crate) async fn list_annotations(
    cx: &Context,
    caller: &Identity,
    digest: &str,
    filter: &AnnotationFilter,
) -> Result<Vec<Annotation>, AppError> {
    let image = images::existing_image(cx, caller, digest, Permission::ListVulnAnnotations).await?;
    let (account, digest) = (&image.account, &image.digest);
    let mut found = cx.handle().read(|view| state::list(view, account, digest))?;
    found.retain(|annotation| filter.takes(annotation));
    Ok(found)
}

/// One annotation.
///
/// # Errors
/// 400, 403, 404.
pub(crate) async fn get_annotation(
    cx: &Context,
    caller: &Identity,
    digest: &str,
    id: &str,
) -> Result<Annotation, AppError> {
    let image = images::existing_image(cx, caller, digest, Permission::GetVulnAnnotation).await?;
    let place = (&image.digest, id);
    let found = cx.handle().read(|view| state::get(view, &image.account, place))?;
    found.ok_or_else(|| {
        let text = "vulnerability annotation not found";
        Rejection::new(RejectionCode::AnnotationNotFound, text).into()
    })
}

/// Says something about a vulnerability of an image, in a package or in all of it.
///
/// # Errors
/// 400 when the image has no such package and over a limit, 403, 404, 409 when something is said
/// already.
pub(crate) async fn add_annotation(
    cx: &Context,
    caller: &Identity,
    digest: &str,
    package: Option<(String, String, String)>,
    statement: Statement,
) -> Result<Annotation, AppError> {
    let permission = Permission::CreateVulnAnnotation;
    let package = match package {
        Some(named) => {
            let image = images::analyzed_image(cx, caller, digest, permission).await?;
            Some(package_named(cx, &image, named).await?)
        }
        None => None,
    };
    let digest = images::existing_image(cx, caller, digest, permission).await?.digest;
    let Statement { vulnerability, said, expires_at } = statement;
    let subject = Subject { vulnerability: vulnerability.trim().to_owned(), package };
    let account = caller.account.clone();
    let change = annotation::Change::Add { account, digest, subject, said, expires_at };
    annotate(cx, caller, change).await
}

/// Says something else about the same vulnerability.
///
/// # Errors
/// 400 for another vulnerability and over a limit, 403, 404.
pub(crate) async fn update_annotation(
    cx: &Context,
    caller: &Identity,
    digest: &str,
    id: &str,
    statement: Statement,
) -> Result<Annotation, AppError> {
    let digest =
        images::existing_image(cx, caller, digest, Permission::UpdateVulnAnnotation).await?.digest;
    let account = caller.account.clone();
    let known = cx.handle().read(|view| state::get(view, &account, (&digest, id)))?;
    let is_other = |known: &Annotation| {
        !known.subject.vulnerability.eq_ignore_ascii_case(statement.vulnerability.trim())
    };
    if known.as_ref().is_some_and(is_other) {
        let text = "vulnerability_id cannot be changed; add a new annotation instead";
        return Err(AppError::invalid(text));
    }
    let Statement { vulnerability: _, said, expires_at } = statement;
    let id = id.to_owned();
    let change = annotation::Change::Update { account, digest, id, said, expires_at };
    annotate(cx, caller, change).await
}

/// Deletes an annotation: what it said does not count any more.
///
/// # Errors
/// 400, 403, 404.
pub(crate) async fn delete_annotation(
    cx: &Context,
    caller: &Identity,
    digest: &str,
    id: &str,
) -> Result<(), AppError> {
    let digest =
        images::existing_image(cx, caller, digest, Permission::DeleteVulnAnnotation).await?.digest;
    let (account, id) = (caller.account.clone(), id.to_owned());
    let change = Change::Annotation(annotation::Change::Delete { account, digest, id });
    cx.propose(caller.caller(), Command::Entity(Box::new(change))).await?;
    Ok(())
}

/// All that is said about vulnerabilities of an image, as a document.
///
/// # Errors
/// 400, 403, 404 when the image is not there or not analysed.
pub(crate) async fn vex_document(
    cx: &Context,
    caller: &Identity,
    digest: &str,
    format: VexFormat,
) -> Result<Vec<u8>, AppError> {
    let image = images::analyzed_image(cx, caller, digest, Permission::ListVulnAnnotations).await?;
    let export: Export = cx.system().evaluator().vex_of(&image).await?;
    let written = crate::blocking(move || match format {
        VexFormat::OpenVex => Ok(export.openvex()),
        VexFormat::CycloneDxJson => Ok(export.cyclonedx_json()),
        VexFormat::CycloneDxXml => export.cyclonedx_xml(),
    });
    written.await?.map_err(|error| AppError::internal(format!("VEX export: {error}")))
}

async fn annotate(
    cx: &Context,
    caller: &Identity,
    change: annotation::Change,
) -> Result<Annotation, AppError> {
    let command = Command::Entity(Box::new(Change::Annotation(change)));
    let response = cx.propose(caller.caller(), command).await?;
    if let Response::Entity(answer) = response
        && let Answer::Annotation(annotation::Answer::Annotation(annotation)) = *answer
    {
        return Ok(*annotation);
    }
    Err(AppError::unexpected("an annotation"))
}

/// A package of an image with the package URLs by which statements find it.
async fn package_named(
    cx: &Context,
    image: &Image,
    (name, version, kind): (String, String, String),
) -> Result<Package, AppError> {
    let sbom = cx.system().results().sbom(image).await?;
    let plain = |purl: &str| purl.split(['?', '#']).next().unwrap_or(purl).to_owned();
    let own = sbom.packages.iter().filter(|it| is_named(it, (&name, &version, &kind)));
    // One word for it, whatever the request calls it.
    let word = own.clone().next().map(|it| type_word(it.kind).to_owned());
    let purls: BTreeSet<String> =
        own.map(|it| plain(&it.purl)).filter(|purl| !purl.is_empty()).collect();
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
