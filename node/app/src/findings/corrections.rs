//! Corrections, which change a package's name, version or CPE before matching.

use crate::Context;
use crate::error::AppError;
use crate::findings::alerts::anchore::invalid_choice;
use crate::findings::waivers::approval;
use crate::handler::Handlers;
use crate::identity::Identity;
use kedge_actors::checks::corrections::rule as to_matcher_rule;
use kedge_api::anchore::corrections::{
    AddCorrection, CORRECTION_TYPE, Correction, CorrectionFieldMatch, CorrectionMatch,
    CorrectionsQuery, DeleteCorrectionByUuid, GetCorrectionByUuid, GetCorrections, Operations,
    UpdateCorrectionByUuid,
};
use kedge_model::correction::{self, Answer, Change, Rule};
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::waiver::WaiverId;
use kedge_state::correction as state;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(get_corrections)
        .add(add_correction)
        .add(get_correction_by_uuid)
        .add(update_correction_by_uuid)
        .add(delete_correction_by_uuid)
}

async fn get_corrections(
    cx: &Context,
    caller: &Identity,
    GetCorrections { query }: GetCorrections,
) -> Result<Vec<Correction>, AppError> {
    let CorrectionsQuery { correction_type } = query;
    correction_type.as_deref().map_or(Ok(()), check_type)?;
    let corrections = cx.handle().read(|view| state::list(view, &caller.account))?;
    Ok(corrections.into_iter().map(to_api).collect())
}

async fn get_correction_by_uuid(
    cx: &Context,
    caller: &Identity,
    GetCorrectionByUuid { uuid }: GetCorrectionByUuid,
) -> Result<Correction, AppError> {
    with_request(cx, existing_correction(cx, caller, &uuid)?)
}

fn existing_correction(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<correction::Correction, AppError> {
    let found = cx.handle().read(|view| state::stored_or_requested(view, &caller.account, id))?;
    let missing = || Rejection::new(RejectionCode::CorrectionNotFound, "correction not found");
    Ok(found.ok_or_else(missing)?)
}

async fn add_correction(
    cx: &Context,
    caller: &Identity,
    AddCorrection { body }: AddCorrection,
) -> Result<Correction, AppError> {
    let rule = parse_rule(body)?;
    to_matcher_rule(&rule).check().map_err(AppError::invalid)?;
    let account = caller.account.clone();
    let change = Change::Add { account, rule, images: Vec::new() };
    save_correction(cx, caller, change).await
}

async fn update_correction_by_uuid(
    cx: &Context,
    caller: &Identity,
    UpdateCorrectionByUuid { uuid, body }: UpdateCorrectionByUuid,
) -> Result<Correction, AppError> {
    let rule = parse_rule(body)?;
    existing_correction(cx, caller, &uuid)?;
    to_matcher_rule(&rule).check().map_err(AppError::invalid)?;
    let change =
        Change::Update { account: caller.account.clone(), id: uuid, rule, images: Vec::new() };
    save_correction(cx, caller, change).await
}

async fn delete_correction_by_uuid(
    cx: &Context,
    caller: &Identity,
    DeleteCorrectionByUuid { uuid }: DeleteCorrectionByUuid,
) -> Result<(), AppError> {
    existing_correction(cx, caller, &uuid)?;
    let change = Change::Delete { account: caller.account.clone(), id: uuid, images: Vec::new() };
    cx.propose(caller.caller(), change.into()).await?;
    Ok(())
}

async fn save_correction(
    cx: &Context,
    caller: &Identity,
    change: Change,
) -> Result<Correction, AppError> {
    match cx.change(caller.caller(), change).await? {
        Answer::Correction(correction) => with_request(cx, *correction),
        Answer::Done => Err(AppError::unexpected("a correction")),
    }
}

fn with_request(cx: &Context, row: correction::Correction) -> Result<Correction, AppError> {
    let pending = approval::pending(cx, &row.account, &WaiverId::Correction(row.id()))?;
    Ok(Correction { kedge_pending_approval: pending, ..to_api(row) })
}

fn check_type(kind: &str) -> Result<(), AppError> {
    if kind == CORRECTION_TYPE { Ok(()) } else { Err(invalid_choice("type", &[CORRECTION_TYPE])) }
}

fn to_api(correction: correction::Correction) -> Correction {
    let uuid = correction.id();
    let Rule { description, kind, fields, replace } = correction.rule;
    let to_matches = |fields: Vec<(String, String)>| {
        let field = |(field_name, field_value)| CorrectionFieldMatch { field_name, field_value };
        fields.into_iter().map(field).collect()
    };
    Correction {
        uuid: Some(uuid),
        kind: CORRECTION_TYPE.to_owned(),
        description: Some(description),
        matches: CorrectionMatch { kind, field_matches: to_matches(fields) },
        replace: to_matches(replace),
        created_at: Some(correction.created_at.to_string()),
        last_updated: Some(correction.last_updated.to_string()),
        kedge_pending_approval: None,
    }
}

fn parse_rule(body: Correction) -> Result<Rule, AppError> {
    let Correction {
        uuid: _,
        kind: correction_type,
        description,
        matches,
        replace,
        created_at: _,
        last_updated: _,
        kedge_pending_approval: _,
    } = body;
    check_type(&correction_type)?;
    let CorrectionMatch { kind, field_matches } = matches;
    let fields = |fields: Vec<CorrectionFieldMatch>| {
        let field = |CorrectionFieldMatch { field_name, field_value }| (field_name, field_value);
        fields.into_iter().map(field).collect()
    };
    Ok(Rule {
        description: description.unwrap_or_default(),
        kind,
        fields: fields(field_matches),
        replace: fields(replace),
    })
}
