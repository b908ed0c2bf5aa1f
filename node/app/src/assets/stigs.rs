//! STIG evaluations of images.

pub(crate) mod anchore;

use crate::Context;
use crate::assets::images;
use crate::error::AppError;
use crate::identity::Identity;
use crate::limits::STIG_FILE_BYTES_MAX;
use crate::upload::check_shape;
use crate::upload::document;
use kedge_artifact::digest::Digest;
use kedge_model::command::entities::{Answer, Change};
use kedge_model::command::{Command, Response};
use kedge_model::image::Image;
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::stig::{self, Controls, Evaluation};
use kedge_state::stig as state;
use serde::Deserialize;

/// A file in the Heimdall Data Format, as far as it is looked at.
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

/// What an evaluation says: a control has passed when all of its tests have.
fn count(bytes: &[u8]) -> Result<Controls, AppError> {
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

/// The STIG evaluations of an image, the newest first.
///
/// # Errors
/// 400, 403, 404 when there is no such image.
pub(crate) async fn list_stigs(
    cx: &Context,
    caller: &Identity,
    digest: &str,
) -> Result<Vec<Evaluation>, AppError> {
    let image = images::existing_image(cx, caller, digest, Permission::GetImage).await?;
    Ok(cx.handle().read(|view| state::list(view, &image.account, &image.digest))?)
}

/// Adds an evaluation to an image, or replaces the one with this id.
///
/// # Errors
/// 400 for what is no evaluation, 403, 404, 413.
pub(crate) async fn put_stig(
    cx: &Context,
    caller: &Identity,
    digest: &str,
    id: Option<&str>,
    profile: String,
    file: Vec<u8>,
) -> Result<Evaluation, AppError> {
    let image = images::existing_image(cx, caller, digest, Permission::CreateImage).await?;
    if file.len() > STIG_FILE_BYTES_MAX {
        let text = format!("the file exceeds the limit of {STIG_FILE_BYTES_MAX} bytes");
        return Err(AppError::refused(413, "limit", text));
    }
    let turn = document::document_turn(cx, file.len()).await;
    let parse = move || (check_shape(&file).and_then(|()| count(&file)), file);
    let (controls, file) = turn.run(crate::blocking(parse)).await?;
    drop(turn);
    let (controls, file) = (controls?, cx.system().put_blob(file).await?);
    let id = id.map(str::to_owned);
    let Image { account, digest, .. } = image;
    let change = stig::Change::Put { account, digest, id, profile, file, controls };
    match change_stig(cx, caller, change).await? {
        stig::Answer::Evaluation(row) => Ok(*row),
        stig::Answer::Done => Err(AppError::unexpected("a STIG evaluation")),
    }
}

/// Deletes an evaluation.
///
/// # Errors
/// 400, 403, 404.
pub(crate) async fn delete_stig(
    cx: &Context,
    caller: &Identity,
    digest: &str,
    id: &str,
) -> Result<(), AppError> {
    let image = images::existing_image(cx, caller, digest, Permission::DeleteImage).await?;
    let (account, digest) = (image.account, image.digest);
    change_stig(cx, caller, stig::Change::Delete { account, digest, id: id.to_owned() }).await?;
    Ok(())
}

/// The file of an evaluation, as it was sent.
///
/// # Errors
/// 400, 403, 404.
pub(crate) async fn stig_file(
    cx: &Context,
    caller: &Identity,
    digest: &str,
    id: &str,
) -> Result<Vec<u8>, AppError> {
    let image = images::existing_image(cx, caller, digest, Permission::GetImage).await?;
    let found: Option<Digest> = cx
        .handle()
        .read(|view| state::get(view, &image.account, &image.digest, id))?
        .map(|evaluation| evaluation.file);
    let missing = || Rejection::new(RejectionCode::StigNotFound, "STIG evaluation not found");
    Ok(cx.system().get_blob(found.ok_or_else(missing)?).await?)
}

async fn change_stig(
    cx: &Context,
    caller: &Identity,
    change: stig::Change,
) -> Result<stig::Answer, AppError> {
    let command = Command::Entity(Box::new(Change::Stig(change)));
    if let Response::Entity(answer) = cx.propose(caller.caller(), command).await?
        && let Answer::Stig(answer) = *answer
    {
        return Ok(answer);
    }
    Err(AppError::unexpected("a STIG evaluation"))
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
        assert_eq!(count(file).unwrap(), Controls { passed: 1, failed: 1, other: 2 });
        for bad in [&b"{}"[..], b"[]", b"", br#"{"profiles": 7}"#] {
            assert_eq!(count(bad).unwrap_err().status(), 400);
        }
    }
}
