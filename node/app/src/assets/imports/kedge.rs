//! Imports in one call.

use crate::Context;
use crate::assets::images::anchore::anchore_image;
use crate::assets::imports;
use crate::assets::imports::anchore::new_source;
use crate::assets::imports::{Beside, NewImage};
use crate::assets::sources::anchore::manifest;
use crate::error::AppError;
use crate::handler::Part;
use crate::handler::{Handlers, Request, parse_json};
use crate::limits::{IMPORT_PART_BYTES_MAX, IMPORT_VEX_BYTES_MAX, JSON_BODY_BYTES_MAX};
use kedge_api::anchore::images::AnchoreImage;
use kedge_api::anchore::imports::SourceImportMetadata;
use kedge_api::anchore::sources::SourceManifest;
use kedge_api::kedge::imports::{ImageImportRequest, ImportImage, ImportSource, Operations};
use kedge_model::import::Subject;
use serde::de::DeserializeOwned;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add_http(import_image).add_http(import_source)
}

async fn json<T: DeserializeOwned>(part: Part) -> Result<T, AppError> {
    parse_json(&part.read(JSON_BODY_BYTES_MAX, "JSON requests").await?)
}

fn missing(name: &str) -> AppError {
    AppError::Malformed(format!("the form has no part '{name}'"))
}

fn unknown_part(name: &str) -> AppError {
    let shown: String = name.chars().take(60).collect();
    AppError::Malformed(format!("the form has an unknown part '{shown}'"))
}

async fn read(part: Part) -> Result<Vec<u8>, AppError> {
    part.read(IMPORT_PART_BYTES_MAX, "import documents").await
}

async fn read_vex(part: Part) -> Result<Vec<u8>, AppError> {
    part.read(IMPORT_VEX_BYTES_MAX, "VEX documents").await
}

async fn import_image(
    cx: &Context,
    mut request: Request,
    _: ImportImage,
) -> Result<AnchoreImage, AppError> {
    let caller = &request.take_caller()?;
    let mut upload = imports::receive_sbom(cx, caller, Subject::Image)?;
    let mut form = request.into_form()?;
    let (mut about, mut has_sbom) = (None::<ImageImportRequest>, false);
    let (mut beside, mut vex) = (Beside::default(), None);
    while let Some(part) = form.next_part().await? {
        match part.name() {
            "request" => about = Some(json(part).await?),
            "sbom" => {
                part.receive(&mut upload).await?;
                has_sbom = true;
            }
            "manifest" => beside.manifest = Some(read(part).await?),
            "config" => beside.config = Some(read(part).await?),
            "dockerfile" => beside.dockerfile = Some(read(part).await?),
            "contents" => {
                let mut contents = upload.contents();
                part.receive(&mut contents).await?;
                beside.contents = Some(contents);
            }
            "vex" => vex = Some(read_vex(part).await?),
            other => return Err(unknown_part(other)),
        }
    }
    let ImageImportRequest { tags, digest, parent_digest, platform, annotations, force, vex_name } =
        about.ok_or_else(|| missing("request"))?;
    if !has_sbom {
        return Err(missing("sbom"));
    }
    let name = vex_name.or_else(|| tags.first().cloned()).unwrap_or_default();
    beside.vex = vex.map(|bytes| (name, bytes));
    let new = NewImage {
        digest,
        parent_digest,
        tags,
        annotations: annotations.into_iter().collect(),
        force,
        platform,
    };
    let view = imports::import_image(cx, caller, &new, (upload, beside)).await?;
    Ok(anchore_image(view))
}

async fn import_source(
    cx: &Context,
    mut request: Request,
    _: ImportSource,
) -> Result<SourceManifest, AppError> {
    let caller = &request.take_caller()?;
    let mut upload = imports::receive_sbom(cx, caller, Subject::Source)?;
    let mut form = request.into_form()?;
    let (mut about, mut has_sbom, mut vex) = (None::<SourceImportMetadata>, false, None);
    while let Some(part) = form.next_part().await? {
        match part.name() {
            "request" => about = Some(json(part).await?),
            "sbom" => {
                part.receive(&mut upload).await?;
                has_sbom = true;
            }
            "vex" => vex = Some(read_vex(part).await?),
            other => return Err(unknown_part(other)),
        }
    }
    let new = new_source(about.ok_or_else(|| missing("request"))?)?;
    if !has_sbom {
        return Err(missing("sbom"));
    }
    let vex = vex.map(|bytes| (new.name.to_string(), bytes));
    Ok(manifest(imports::import_source(cx, caller, new, (upload, vex)).await?))
}
