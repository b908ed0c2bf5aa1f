//! Imports in one call.

use crate::anchore::images::anchore_image;
use crate::anchore::imports::new_source;
use crate::anchore::sources::manifest;
use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use crate::frame::extract::{parse_json, take_caller};
use crate::limits::{IMPORT_PART_BYTES_MAX, IMPORT_VEX_BYTES_MAX, JSON_BODY_BYTES_MAX};
use axum::extract::multipart::{Field, MultipartError};
use axum::extract::{FromRequest as _, Multipart, Request};
use kedge_api::anchore::images::AnchoreImage;
use kedge_api::anchore::imports::SourceImportMetadata;
use kedge_api::anchore::sources::SourceManifest;
use kedge_api::kedge::imports::{ImageImportRequest, ImportImage, ImportSource, Operations};
use kedge_app::App;
use kedge_app::imports::{Beside, NewImage};
use kedge_app::upload::DocumentUpload;
use kedge_model::import::Subject;
use serde::de::DeserializeOwned;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add_http(import_image).add_http(import_source)
}

fn malformed(error: MultipartError) -> Failure {
    Failure::Malformed(format!("the body is not a complete multipart form: {}", error.body_text()))
}

async fn form(request: Request, app: &App) -> Result<Multipart, Failure> {
    Multipart::from_request(request, app)
        .await
        .map_err(|_| Failure::MediaType { wanted: "multipart/form-data" })
}

/// Reads a part that is held in memory.
async fn read(
    mut part: Field<'_>,
    (limit, name): (usize, &'static str),
) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    while let Some(piece) = part.chunk().await.map_err(malformed)? {
        if bytes.len() + piece.len() > limit {
            return Err(Failure::TooLarge { limit, name });
        }
        bytes.extend_from_slice(&piece);
    }
    Ok(bytes)
}

async fn json<T: DeserializeOwned>(part: Field<'_>) -> Result<T, Failure> {
    parse_json(&read(part, (JSON_BODY_BYTES_MAX, "JSON requests")).await?)
}

/// Takes a part piece by piece.
async fn receive(mut part: Field<'_>, upload: &mut DocumentUpload) -> Result<(), Failure> {
    while let Some(piece) = part.chunk().await.map_err(malformed)? {
        upload.write(&piece).await?;
    }
    Ok(())
}

fn missing(name: &str) -> Failure {
    Failure::Malformed(format!("the form has no part '{name}'"))
}

fn unknown_part(name: &str) -> Failure {
    let shown: String = name.chars().take(60).collect();
    Failure::Malformed(format!("the form has an unknown part '{shown}'"))
}

const PART: (usize, &str) = (IMPORT_PART_BYTES_MAX, "import documents");
const VEX: (usize, &str) = (IMPORT_VEX_BYTES_MAX, "VEX documents");

async fn import_image(
    app: &App,
    mut request: Request,
    _: ImportImage,
) -> Result<AnchoreImage, Failure> {
    let caller = &take_caller(&mut request)?;
    let mut upload = app.receive_sbom(caller, Subject::Image)?;
    let mut form = form(request, app).await?;
    let (mut about, mut has_sbom) = (None::<ImageImportRequest>, false);
    let (mut beside, mut vex) = (Beside::default(), None);
    while let Some(part) = form.next_field().await.map_err(malformed)? {
        match part.name().unwrap_or_default() {
            "request" => about = Some(json(part).await?),
            "sbom" => {
                receive(part, &mut upload).await?;
                has_sbom = true;
            }
            "manifest" => beside.manifest = Some(read(part, PART).await?),
            "config" => beside.config = Some(read(part, PART).await?),
            "dockerfile" => beside.dockerfile = Some(read(part, PART).await?),
            "contents" => {
                let mut contents = upload.contents();
                receive(part, &mut contents).await?;
                beside.contents = Some(contents);
            }
            "vex" => vex = Some(read(part, VEX).await?),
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
    let view = app.import_image(caller, &new, (upload, beside)).await?;
    Ok(anchore_image(view))
}

async fn import_source(
    app: &App,
    mut request: Request,
    _: ImportSource,
) -> Result<SourceManifest, Failure> {
    let caller = &take_caller(&mut request)?;
    let mut upload = app.receive_sbom(caller, Subject::Source)?;
    let mut form = form(request, app).await?;
    let (mut about, mut has_sbom, mut vex) = (None::<SourceImportMetadata>, false, None);
    while let Some(part) = form.next_field().await.map_err(malformed)? {
        match part.name().unwrap_or_default() {
            "request" => about = Some(json(part).await?),
            "sbom" => {
                receive(part, &mut upload).await?;
                has_sbom = true;
            }
            "vex" => vex = Some(read(part, VEX).await?),
            other => return Err(unknown_part(other)),
        }
    }
    let new = new_source(about.ok_or_else(|| missing("request"))?)?;
    if !has_sbom {
        return Err(missing("sbom"));
    }
    let vex = vex.map(|bytes| (new.name.to_string(), bytes));
    Ok(manifest(app.import_source(caller, new, (upload, vex)).await?))
}
