//! STIG evaluations of images.

use crate::Context;
use crate::assets::stigs;
use crate::error::AppError;
use crate::handler::{Handlers, JSON, Request, Response};
use crate::identity::Identity;
use crate::limits::STIG_FILE_BYTES_MAX;
use kedge_api::anchore::stigs::{
    DeleteImageStig, GetImageStig, ListImageStig, Operations, PostImageStig, PutImageStig,
    StigMetadataResponse, StigMetadataResponseList,
};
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
async fn read_form(request: Request) -> Result<(String, Vec<u8>), AppError> {
    let missing = |name: &str| AppError::Malformed(format!("form: the part '{name}' is missing"));
    let mut form = request.into_form()?;
    let (mut profile, mut file) = (None, None);
    while let Some(part) = form.next_part().await? {
        let name = part.name().to_owned();
        let bytes = part.read(STIG_FILE_BYTES_MAX, "STIG evaluations").await?;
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
    cx: &Context,
    caller: &Identity,
    ListImageStig { image_digest: digest }: ListImageStig,
) -> Result<StigMetadataResponseList, AppError> {
    let rows = stigs::list_stigs(cx, caller, &digest).await?;
    Ok(StigMetadataResponseList { items: rows.into_iter().map(metadata).collect() })
}

async fn post_image_stig(
    cx: &Context,
    mut request: Request,
    PostImageStig { image_digest: digest }: PostImageStig,
) -> Result<StigMetadataResponse, AppError> {
    let caller = &request.take_caller()?;
    let (profile, file) = read_form(request).await?;
    let row = stigs::put_stig(cx, caller, &digest, None, profile, file).await?;
    Ok(metadata(row))
}

async fn put_image_stig(
    cx: &Context,
    mut request: Request,
    PutImageStig { image_digest: digest, evaluation_uuid: id }: PutImageStig,
) -> Result<StigMetadataResponse, AppError> {
    let caller = &request.take_caller()?;
    let (profile, file) = read_form(request).await?;
    let row = stigs::put_stig(cx, caller, &digest, Some(&id), profile, file).await?;
    Ok(metadata(row))
}

async fn delete_image_stig(
    cx: &Context,
    caller: &Identity,
    DeleteImageStig { image_digest: digest, evaluation_uuid: id }: DeleteImageStig,
) -> Result<(), AppError> {
    stigs::delete_stig(cx, caller, &digest, &id).await?;
    Ok(())
}

async fn get_image_stig(
    cx: &Context,
    caller: &Identity,
    GetImageStig { image_digest: digest, evaluation_uuid: id }: GetImageStig,
) -> Result<Response, AppError> {
    let file = stigs::stig_file(cx, caller, &digest, &id).await?;
    Ok(Response::bytes(JSON, file))
}
