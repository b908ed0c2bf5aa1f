//! STIG evaluations of images.

use crate::Context;
use crate::assets::images;
use crate::blocking;
use crate::error::AppError;
use crate::handler::{Handlers, JSON, Request, Response};
use crate::identity::Identity;
use crate::limits::STIG_FILE_BYTES_MAX;
use crate::upload::{check_shape, document};
use kedge_api::anchore::stigs::{
    DeleteImageStig, GetImageStig, ListImageStig, Operations, PostImageStig, PutImageStig,
    StigMetadataResponse, StigMetadataResponseList,
};
use kedge_artifact::digest::Digest;
use kedge_model::image::Image;
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::stig::{Answer, Change, Controls, Evaluation};
use kedge_state::stig as state;
use serde::Deserialize;

pub(super) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_image_stig)
        .add_http(post_image_stig)
        .add_http(put_image_stig)
        .add(delete_image_stig)
        .add(get_image_stig)
}

/// The parts of a Heimdall Data Format (HDF) file that are needed to count its controls.
#[derive(Deserialize)]
struct Document {
    profiles: Vec<Profile>,
}

#[derive(Deserialize)]
struct Profile {
    #[serde(default)]
    controls: Vec<Control>,
}

#[derive(Deserialize)]
struct Control {
    #[serde(default)]
    results: Vec<ControlResult>,
}

#[derive(Deserialize)]
struct ControlResult {
    #[serde(default)]
    status: String,
}

/// Counts the controls by result. A control passes only if all its tests pass.
fn count_controls(bytes: &[u8]) -> Result<Controls, AppError> {
    let document: Document = serde_json::from_slice(bytes).map_err(|error| {
        AppError::invalid(format!("file is not a STIG evaluation in HDF JSON format: {error}"))
    })?;
    let mut counts = Controls::default();
    for control in document.profiles.iter().flat_map(|profile| &profile.controls) {
        let has = |status: &str| control.results.iter().any(|result| result.status == status);
        let has_others = control.results.iter().any(|result| result.status != "passed");
        let count = if has("failed") {
            &mut counts.failed
        } else if has("passed") && !has_others {
            &mut counts.passed
        } else {
            &mut counts.other
        };
        *count = count.saturating_add(1);
    }
    Ok(counts)
}

fn to_api_metadata(row: Evaluation) -> StigMetadataResponse {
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

/// Returns the parts `stig_profile` and `file` of a multipart form.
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
    let image = images::existing_image(cx, caller, &digest, Permission::GetImage).await?;
    let rows = cx.handle().read(|view| state::list(view, &image.account, &image.digest))?;
    Ok(StigMetadataResponseList { items: rows.into_iter().map(to_api_metadata).collect() })
}

async fn post_image_stig(
    cx: &Context,
    request: Request,
    PostImageStig { image_digest: digest }: PostImageStig,
) -> Result<StigMetadataResponse, AppError> {
    upload_evaluation(cx, request, &digest, None).await
}

async fn put_image_stig(
    cx: &Context,
    request: Request,
    PutImageStig { image_digest: digest, evaluation_uuid: id }: PutImageStig,
) -> Result<StigMetadataResponse, AppError> {
    upload_evaluation(cx, request, &digest, Some(id)).await
}

/// Adds an evaluation to an image, or replaces the evaluation `id`.
async fn upload_evaluation(
    cx: &Context,
    mut request: Request,
    digest: &str,
    id: Option<String>,
) -> Result<StigMetadataResponse, AppError> {
    let caller = &request.take_caller()?;
    let (profile, file) = read_form(request).await?;
    let image = images::existing_image(cx, caller, digest, Permission::CreateImage).await?;
    if file.len() > STIG_FILE_BYTES_MAX {
        let text = format!("the file exceeds the limit of {STIG_FILE_BYTES_MAX} bytes");
        return Err(AppError::refused(413, "limit", text));
    }
    let turn = document::document_turn(cx, file.len()).await;
    let parse = move || (check_shape(&file).and_then(|()| count_controls(&file)), file);
    let (controls, file) = turn.run(blocking(parse)).await?;
    drop(turn);
    let (controls, file) = (controls?, cx.system().put_blob(file).await?);
    let Image { account, digest, .. } = image;
    let change = Change::Put { account, digest, id, profile, file, controls };
    match cx.change(caller.caller(), change).await? {
        Answer::Evaluation(row) => Ok(to_api_metadata(*row)),
        Answer::Done => Err(AppError::unexpected("a STIG evaluation")),
    }
}

async fn delete_image_stig(
    cx: &Context,
    caller: &Identity,
    DeleteImageStig { image_digest: digest, evaluation_uuid: id }: DeleteImageStig,
) -> Result<(), AppError> {
    let image = images::existing_image(cx, caller, &digest, Permission::DeleteImage).await?;
    let (account, digest) = (image.account, image.digest);
    cx.change(caller.caller(), Change::Delete { account, digest, id }).await?;
    Ok(())
}

/// Returns the file exactly as it was uploaded.
async fn get_image_stig(
    cx: &Context,
    caller: &Identity,
    GetImageStig { image_digest: digest, evaluation_uuid: id }: GetImageStig,
) -> Result<Response, AppError> {
    let image = images::existing_image(cx, caller, &digest, Permission::GetImage).await?;
    let found: Option<Digest> = cx
        .handle()
        .read(|view| state::get(view, &image.account, &image.digest, &id))?
        .map(|evaluation| evaluation.file);
    let missing = || Rejection::new(RejectionCode::StigNotFound, "STIG evaluation not found");
    let file = cx.system().get_blob(found.ok_or_else(missing)?).await?;
    Ok(Response::bytes(JSON, file))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn controls_are_counted() {
        let file = br#"{"platform": {}, "profiles": [{"name": "a", "controls": [
            {"id": "1", "results": [{"status": "passed"}, {"status": "passed"}]},
            {"id": "2", "results": [{"status": "passed"}, {"status": "failed"}]},
            {"id": "3", "results": [{"status": "skipped"}]},
            {"id": "4", "results": []}]}]}"#;
        assert_eq!(count_controls(file).unwrap(), Controls { passed: 1, failed: 1, other: 2 });
        for bad in [&b"{}"[..], b"[]", b"", br#"{"profiles": 7}"#] {
            assert_eq!(count_controls(bad).unwrap_err().status(), 400);
        }
    }
}
