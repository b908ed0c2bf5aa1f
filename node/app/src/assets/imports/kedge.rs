//! Imports in a single multipart request. Repeating a request changes nothing.

use super::anchore::new_source;
use super::{
    NewImage, PreparedImage, check_size, first_repository, image_digest, parse_tags, put_image,
    put_source, start_sbom_upload,
};
use crate::assets::sources::anchore::source_manifest;
use crate::error::AppError;
use crate::findings::vex;
use crate::findings::waivers::approval;
use crate::handler::{Handlers, Part, Request, parse_json};
use crate::identity::Identity;
use crate::limits::{IMPORT_PART_BYTES_MAX, IMPORT_VEX_BYTES_MAX, JSON_BODY_BYTES_MAX};
use crate::upload::{Received, check_shape, document};
use crate::{Context, blocking};
use kedge_actors::images::contents::Contents;
use kedge_actors::images::imported::ImportAttachments;
use kedge_api::anchore::images::AnchoreImage;
use kedge_api::anchore::imports::SourceImportMetadata;
use kedge_api::anchore::sources::SourceManifest;
use kedge_api::kedge::imports::{
    ImageImportRequest, ImportImage, ImportSource, ImportSourceQuery, Operations,
};
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_model::command::PutVex;
use kedge_model::import::Subject;
use kedge_model::permission::Permission;
use kedge_model::waiver::WaiverId;
use serde::de::DeserializeOwned;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add_http(import_image)
        .add_http(import_source)
        .add(super::history::import_history)
        .add(super::history::hold_imports)
        .add(super::history::release_imports)
}

async fn read_json_part<T: DeserializeOwned>(part: Part) -> Result<T, AppError> {
    parse_json(&part.read(JSON_BODY_BYTES_MAX, "JSON requests").await?)
}

fn missing_part(name: &str) -> AppError {
    AppError::Malformed(format!("the form has no part '{name}'"))
}

fn unknown_part(name: &str) -> AppError {
    let shown: String = name.chars().take(60).collect();
    AppError::Malformed(format!("the form has an unknown part '{shown}'"))
}

async fn read_part(part: Part) -> Result<Vec<u8>, AppError> {
    part.read(IMPORT_PART_BYTES_MAX, "import documents").await
}

async fn read_vex_part(part: Part) -> Result<Vec<u8>, AppError> {
    part.read(IMPORT_VEX_BYTES_MAX, "VEX documents").await
}

fn parse_contents(bytes: &[u8]) -> Result<Contents, AppError> {
    serde_json::from_slice(bytes).map_err(|error| AppError::invalid(format!("contents: {error}")))
}

async fn put_dockerfile(cx: &Context, text: Vec<u8>) -> Result<Digest, AppError> {
    check_size("the Dockerfile", &text, IMPORT_PART_BYTES_MAX, "import documents")?;
    if std::str::from_utf8(&text).is_err() {
        return Err(AppError::invalid("dockerfile must be UTF-8 text"));
    }
    Ok(cx.system().put_blob(text).await?)
}

/// Validates and stores a VEX document. Returns the command that records it under `name`.
async fn prepare_vex(
    cx: &Context,
    caller: &Identity,
    name: &str,
    bytes: Vec<u8>,
) -> Result<PutVex, AppError> {
    let turn = document::document_turn(cx, bytes.len()).await;
    let bytes = blocking(move || check_shape(&bytes).map(|()| bytes)).await??;
    Ok(vex::store_vex_document(cx, caller, name, &turn, bytes).await?.0)
}

async fn import_image(
    cx: &Context,
    mut request: Request,
    _: ImportImage,
) -> Result<AnchoreImage, AppError> {
    let caller = &request.take_caller()?;
    let mut upload = start_sbom_upload(cx, caller, Subject::Image)?;
    let mut form = request.into_form()?;
    let (mut metadata, mut has_sbom) = (None::<ImageImportRequest>, false);
    let mut attachments = ImportAttachments::default();
    let (mut dockerfile, mut contents, mut vex) = (None, None, None);
    while let Some(part) = form.next_part().await? {
        match part.name() {
            "request" => metadata = Some(read_json_part(part).await?),
            "sbom" => {
                part.receive(&mut upload).await?;
                has_sbom = true;
            }
            "manifest" => attachments.manifest = Some(read_part(part).await?),
            "config" => attachments.config = Some(read_part(part).await?),
            "dockerfile" => dockerfile = Some(read_part(part).await?),
            "contents" => {
                let mut contents_upload = upload.contents();
                part.receive(&mut contents_upload).await?;
                contents = Some(contents_upload);
            }
            "vex" => vex = Some(read_vex_part(part).await?),
            other => return Err(unknown_part(other)),
        }
    }
    let ImageImportRequest { tags, digest, parent_digest, platform, annotations, force, vex_name } =
        metadata.ok_or_else(|| missing_part("request"))?;
    if !has_sbom {
        return Err(missing_part("sbom"));
    }
    let vex_name = vex_name.or_else(|| tags.first().cloned()).unwrap_or_default();
    let annotations = annotations.into_iter().collect();
    let new = NewImage { digest, parent_digest, tags, annotations, force, platform };
    parse_tags(&new.tags)?;

    let received = upload.finish().await?;
    let sbom = document::parse_sbom(cx, &received.turn, received.bytes).await?;
    if let Some(upload) = contents {
        attachments.contents = Some(upload.parse(parse_contents).await??);
    }
    let platform = new.platform.as_deref().map(str::parse::<Platform>).transpose();
    attachments.platform =
        platform.map_err(|error| AppError::invalid(format!("platform: {error}")))?;
    let image = image_digest(&new, &sbom, &attachments)?;
    attachments.image = Some(image);
    attachments.repository = first_repository(caller, &new)?;
    let stored = cx.system().imports().store(sbom, attachments).await?;
    drop(received.turn);

    let dockerfile = match dockerfile {
        Some(text) => Some(put_dockerfile(cx, text).await?),
        None => None,
    };
    let vex = match vex {
        Some(bytes) => Some(prepare_vex(cx, caller, &vex_name, bytes).await?),
        None => None,
    };
    let waiver = vex.as_ref().map(|_| WaiverId::Vex(vex_name));
    let prepared = PreparedImage { image, stored, dockerfile, import: None, vex };
    super::to_response(cx, put_image(cx, caller, &new, prepared).await?, waiver)
}

async fn import_source(
    cx: &Context,
    mut request: Request,
    ImportSource { query }: ImportSource,
) -> Result<SourceManifest, AppError> {
    let ImportSourceQuery { force } = query;
    let caller = &request.take_caller()?;
    let mut upload = start_sbom_upload(cx, caller, Subject::Source)?;
    let mut form = request.into_form()?;
    let (mut metadata, mut has_sbom, mut vex) = (None::<SourceImportMetadata>, false, None);
    while let Some(part) = form.next_part().await? {
        match part.name() {
            "request" => metadata = Some(read_json_part(part).await?),
            "sbom" => {
                part.receive(&mut upload).await?;
                has_sbom = true;
            }
            "vex" => vex = Some(read_vex_part(part).await?),
            other => return Err(unknown_part(other)),
        }
    }
    let new = new_source(metadata.ok_or_else(|| missing_part("request"))?)?;
    cx.allow_source(caller, &new.name)?;
    if vex.is_some() {
        cx.allow(caller, Permission::CreateVulnAnnotation)?;
    }
    if !has_sbom {
        return Err(missing_part("sbom"));
    }
    let vex = match vex {
        Some(bytes) => Some(prepare_vex(cx, caller, &new.name.to_string(), bytes).await?),
        None => None,
    };
    let Received { bytes, turn, .. } = upload.finish().await?;
    let sbom = document::parse_sbom(cx, &turn, bytes).await?;

    let waiver = vex.as_ref().map(|vex| WaiverId::Vex(vex.name.clone()));
    let source = put_source(cx, caller, new, sbom, None, vex, force == Some(true)).await?;
    let pending =
        waiver.map(|waiver| approval::pending(cx, &caller.account, &waiver)).transpose()?;
    Ok(SourceManifest { kedge_pending_approval: pending.flatten(), ..source_manifest(source) })
}
