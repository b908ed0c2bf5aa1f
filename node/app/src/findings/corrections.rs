//! Corrections: what packages are called for the search of vulnerabilities.

pub(crate) mod anchore;

use crate::Context;
use crate::error::AppError;
use crate::findings::exceptions;
use crate::identity::Identity;
use kedge_actors::checks::corrections::rule as as_applied;
use kedge_actors::estate::OutdatedImages;
use kedge_artifact::digest::Digest;
use kedge_model::command::entities::{Answer, Change};
use kedge_model::command::{Command, Response};
use kedge_model::correction::{self, Correction, Rule};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_state::correction as state;
use std::collections::BTreeSet;

/// Corrections of the account, in the order in which they are applied.
///
/// # Errors
/// 403.
pub(crate) fn list_corrections(
    cx: &Context,
    caller: &Identity,
) -> Result<Vec<Correction>, AppError> {
    cx.allow(caller, Permission::GetCorrection)?;
    Ok(cx.handle().read(|view| state::list(view, &caller.account))?)
}

/// One correction.
///
/// # Errors
/// 403, 404.
pub(crate) fn get_correction(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<Correction, AppError> {
    cx.allow(caller, Permission::GetCorrection)?;
    existing_correction(cx, caller, id)
}

fn existing_correction(cx: &Context, caller: &Identity, id: &str) -> Result<Correction, AppError> {
    let found = cx.handle().read(|view| state::get(view, &caller.account, id))?;
    let missing = || Rejection::new(RejectionCode::CorrectionNotFound, "correction not found");
    Ok(found.ok_or_else(missing)?)
}

/// Corrects packages from now on. Images that have them are judged anew.
///
/// # Errors
/// 400 for a correction that could never do anything and over a limit, 403.
pub(crate) async fn add_correction(
    cx: &Context,
    caller: &Identity,
    rule: Rule,
) -> Result<Correction, AppError> {
    cx.allow(caller, Permission::AddCorrection)?;
    as_applied(&rule).check().map_err(AppError::invalid)?;
    let OutdatedImages { first: images, rest } = corrected(cx, caller, &[&rule]).await?;
    let account = caller.account.clone();
    let change = correction::Change::Add { account, rule, images };
    let made = correct(cx, caller, change).await?;
    exceptions::judge_rest(cx, caller, &rest).await;
    Ok(made)
}

/// Changes a correction.
///
/// # Errors
/// As [`Context::add_correction`], and 404.
pub(crate) async fn update_correction(
    cx: &Context,
    caller: &Identity,
    id: &str,
    rule: Rule,
) -> Result<Correction, AppError> {
    cx.allow(caller, Permission::UpdateCorrection)?;
    let known = existing_correction(cx, caller, id)?;
    as_applied(&rule).check().map_err(AppError::invalid)?;
    let OutdatedImages { first: images, rest } =
        corrected(cx, caller, &[&known.rule, &rule]).await?;
    let (account, id) = (caller.account.clone(), id.to_owned());
    let change = correction::Change::Update { account, id, rule, images };
    let made = correct(cx, caller, change).await?;
    exceptions::judge_rest(cx, caller, &rest).await;
    Ok(made)
}

/// Deletes a correction.
///
/// # Errors
/// 403, 404.
pub(crate) async fn delete_correction(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<(), AppError> {
    cx.allow(caller, Permission::DeleteCorrection)?;
    let known = existing_correction(cx, caller, id)?;
    let OutdatedImages { first: images, rest } = corrected(cx, caller, &[&known.rule]).await?;
    let (account, id) = (caller.account.clone(), id.to_owned());
    let change = Change::Correction(correction::Change::Delete { account, id, images });
    cx.propose(caller.caller(), Command::Entity(Box::new(change))).await?;
    exceptions::judge_rest(cx, caller, &rest).await;
    Ok(())
}

/// Images with packages that rules may be about.
async fn corrected(
    cx: &Context,
    caller: &Identity,
    rules: &[&Rule],
) -> Result<OutdatedImages, AppError> {
    let mut images = BTreeSet::new();
    for rule in rules {
        let correction = as_applied(rule);
        let found = cx.system().estate().corrected_by(&caller.account, &correction).await?;
        images.extend(found.into_iter().map(|image| image.digest));
    }
    Ok(OutdatedImages::from(images.into_iter().collect::<Vec<Digest>>()))
}

async fn correct(
    cx: &Context,
    caller: &Identity,
    change: correction::Change,
) -> Result<Correction, AppError> {
    let command = Command::Entity(Box::new(Change::Correction(change)));
    let response = cx.propose(caller.caller(), command).await?;
    if let Response::Entity(answer) = response
        && let Answer::Correction(correction::Answer::Correction(correction)) = *answer
    {
        return Ok(*correction);
    }
    Err(AppError::unexpected("a correction"))
}
