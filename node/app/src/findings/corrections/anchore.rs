//! Corrections of packages.

use crate::Context;
use crate::error::AppError;
use crate::findings::alerts::anchore::one_of;
use crate::findings::corrections;
use crate::handler::Handlers;
use crate::identity::Identity;
use kedge_api::anchore::corrections::{
    AddCorrection, CORRECTION_TYPE, Correction, CorrectionFieldMatch, CorrectionMatch,
    CorrectionsQuery, DeleteCorrectionByUuid, GetCorrectionByUuid, GetCorrections, Operations,
    UpdateCorrectionByUuid,
};
use kedge_model::correction::{self, Rule};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(get_corrections)
        .add(add_correction)
        .add(get_correction_by_uuid)
        .add(update_correction_by_uuid)
        .add(delete_correction_by_uuid)
}

fn check(kind: &str) -> Result<(), AppError> {
    if kind == CORRECTION_TYPE { Ok(()) } else { Err(one_of("type", &[CORRECTION_TYPE])) }
}

fn shown(correction: correction::Correction) -> Correction {
    let uuid = correction.id();
    let Rule { description, kind, fields, replace } = correction.rule;
    let named = |fields: Vec<(String, String)>| {
        let field = |(field_name, field_value)| CorrectionFieldMatch { field_name, field_value };
        fields.into_iter().map(field).collect()
    };
    Correction {
        uuid: Some(uuid),
        kind: CORRECTION_TYPE.to_owned(),
        description: Some(description),
        matches: CorrectionMatch { kind, field_matches: named(fields) },
        replace: named(replace),
        created_at: Some(correction.created_at.to_string()),
        last_updated: Some(correction.last_updated.to_string()),
    }
}

fn rule(body: Correction) -> Result<Rule, AppError> {
    let Correction {
        uuid: _,
        kind: correction_type,
        description,
        matches,
        replace,
        created_at: _,
        last_updated: _,
    } = body;
    check(&correction_type)?;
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

async fn get_corrections(
    cx: &Context,
    caller: &Identity,
    GetCorrections { query }: GetCorrections,
) -> Result<Vec<Correction>, AppError> {
    let CorrectionsQuery { correction_type } = query;
    correction_type.as_deref().map_or(Ok(()), check)?;
    Ok(corrections::list_corrections(cx, caller)?.into_iter().map(shown).collect())
}

async fn add_correction(
    cx: &Context,
    caller: &Identity,
    AddCorrection { body }: AddCorrection,
) -> Result<Correction, AppError> {
    Ok(shown(corrections::add_correction(cx, caller, rule(body)?).await?))
}

async fn get_correction_by_uuid(
    cx: &Context,
    caller: &Identity,
    GetCorrectionByUuid { uuid }: GetCorrectionByUuid,
) -> Result<Correction, AppError> {
    Ok(shown(corrections::get_correction(cx, caller, &uuid)?))
}

async fn update_correction_by_uuid(
    cx: &Context,
    caller: &Identity,
    UpdateCorrectionByUuid { uuid, body }: UpdateCorrectionByUuid,
) -> Result<Correction, AppError> {
    Ok(shown(corrections::update_correction(cx, caller, &uuid, rule(body)?).await?))
}

async fn delete_correction_by_uuid(
    cx: &Context,
    caller: &Identity,
    DeleteCorrectionByUuid { uuid }: DeleteCorrectionByUuid,
) -> Result<(), AppError> {
    corrections::delete_correction(cx, caller, &uuid).await?;
    Ok(())
}
