//! STIG evaluations of images.

use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use crate::frame::extract::take_caller;
use crate::limits::STIG_BODY_BYTES_MAX;
use axum::extract::{FromRequest as _, Multipart, Request};
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use kedge_api::anchore::stigs::{
    DeleteImageStig, GetImageStig, ListImageStig, Operations, PostImageStig, PutImageStig,
    StigMetadataResponse, StigMetadataResponseList,
};
use kedge_app::App;
use kedge_app::identity::Identity;
use kedge_model::stig::Evaluation;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_image_stig)
        .add_http(post_image_stig)
        .add_http(put_image_stig)
        .add(delete_image_stig)
        .add(get_image_stig)
}

fn metadata(row: Evaluation) -> StigMetadataResponse {
    StigMetadataResponse {
        evaluation_uuid: row.id,
        uploaded_at: row.uploaded_at,
        stig_profile: row.profile,
        evaluation_format: "hdfjson".to_owned(),
        kedge_passed: row.controls.passed,
        kedge_failed: row.controls.failed,
        kedge_other: row.controls.other,
    }
}

/// The parts `stig_profile` and `file` of a form.
async fn read_form(app: &App, request: Request) -> Result<(String, Vec<u8>), Failure> {
    let malformed = |error: axum::extract::multipart::MultipartError| {
        Failure::Malformed(format!("form: {}", error.body_text()))
    };
    let missing = |name: &str| Failure::Malformed(format!("form: the part '{name}' is missing"));
    let mut form = Multipart::from_request(request, app)
        .await
        .map_err(|_| Failure::MediaType { wanted: "multipart/form-data" })?;
    let (mut profile, mut file) = (None, None);
    while let Some(mut part) = form.next_field().await.map_err(malformed)? {
        let name = part.name().unwrap_or_default().to_owned();
        let mut bytes = Vec::new();
        while let Some(piece) = part.chunk().await.map_err(malformed)? {
            bytes.extend_from_slice(&piece);
            if bytes.len() > STIG_BODY_BYTES_MAX {
                let (limit, name) = (STIG_BODY_BYTES_MAX, "STIG evaluations");
                return Err(Failure::TooLarge { limit, name });
            }
        }
        match name.as_str() {
            "stig_profile" => profile = Some(String::from_utf8_lossy(&bytes).into_owned()),
            "file" => file = Some(bytes),
            _ => {}
        }
    }
    let profile = profile.ok_or_else(|| missing("stig_profile"))?;
    Ok((profile, file.ok_or_else(|| missing("file"))?))
}

async fn list_image_stig(
    app: &App,
    caller: &Identity,
    ListImageStig { image_digest: digest }: ListImageStig,
) -> Result<StigMetadataResponseList, Failure> {
    let rows = app.list_stigs(caller, &digest).await?;
    Ok(StigMetadataResponseList { items: rows.into_iter().map(metadata).collect() })
}

async fn post_image_stig(
    app: &App,
    mut request: Request,
    PostImageStig { image_digest: digest }: PostImageStig,
) -> Result<StigMetadataResponse, Failure> {
    let caller = &take_caller(&mut request)?;
    let (profile, file) = read_form(app, request).await?;
    let row = app.put_stig(caller, &digest, None, profile, file).await?;
    Ok(metadata(row))
}

async fn put_image_stig(
    app: &App,
    mut request: Request,
    PutImageStig { image_digest: digest, evaluation_uuid: id }: PutImageStig,
) -> Result<StigMetadataResponse, Failure> {
    let caller = &take_caller(&mut request)?;
    let (profile, file) = read_form(app, request).await?;
    let row = app.put_stig(caller, &digest, Some(&id), profile, file).await?;
    Ok(metadata(row))
}

async fn delete_image_stig(
    app: &App,
    caller: &Identity,
    DeleteImageStig { image_digest: digest, evaluation_uuid: id }: DeleteImageStig,
) -> Result<(), Failure> {
    app.delete_stig(caller, &digest, &id).await?;
    Ok(())
}

async fn get_image_stig(
    app: &App,
    caller: &Identity,
    GetImageStig { image_digest: digest, evaluation_uuid: id }: GetImageStig,
) -> Result<Response, Failure> {
    let file = app.stig_file(caller, &digest, &id).await?;
    Ok(([(CONTENT_TYPE, "application/json")], file).into_response())
}
