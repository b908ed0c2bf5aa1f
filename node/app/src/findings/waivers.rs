//! Waivers: one list of everything that hides a finding. `rows` converts each kind, `counts` adds the
//! numbers of findings, `changes` renews and revokes, and `approval` reviews requests.

mod allowlists;
pub(crate) mod approval;
mod changes;
mod counts;
mod rows;

pub(super) use rows::to_review;

use crate::Context;
use crate::assets::list::lowercase;
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use kedge_api::kedge::waivers::{
    GetWaiver, ListWaivers, ListWaiversQuery, Operations, WAIVER_PAGE_DEFAULT, WAIVER_PAGE_MAX,
    Waiver, WaiverCounts, WaiverList, WaiverStatus,
};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::waiver::WaiverId;
use kedge_state::triage;
use rows::Row;
use std::cmp::Reverse;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_waivers)
        .add(get_waiver)
        .add(changes::renew_waiver)
        .add(changes::revoke_waiver)
        .add(approval::review_waiver)
        .add(approval::get_waiver_document)
        .add(approval::end_vex_exemption)
}

pub(crate) fn parse_id(text: &str) -> Result<WaiverId, AppError> {
    text.parse::<WaiverId>().map_err(|error| AppError::invalid(error.to_string()))
}

fn not_found(id: &WaiverId) -> AppError {
    let text = format!("waiver {id} not found; run 'kedgectl waiver list'");
    Rejection::new(RejectionCode::WaiverNotFound, text).into()
}

fn is_pending(waiver: &Waiver) -> bool {
    waiver.request.is_some()
}

async fn list_waivers(
    cx: &Context,
    caller: &Identity,
    ListWaivers { query }: ListWaivers,
) -> Result<WaiverList, AppError> {
    let ListWaiversQuery { kind, status, needs_review, text, offset, limit } = query;
    let limit = limit.unwrap_or(WAIVER_PAGE_DEFAULT);
    if limit > WAIVER_PAGE_MAX {
        return Err(AppError::invalid(format!("limit must be at most {WAIVER_PAGE_MAX}")));
    }

    let (mut rows, mut warnings) =
        rows::visible(cx, caller, Permission::ListVulnAnnotations).await?;
    rows.retain(|row| kind.is_none_or(|kind| kind == row.waiver.kind));
    if let Some(text) = lowercase(text) {
        rows = rows::with_text(cx, rows, &text).await?;
    }
    let counts = count(&rows);

    rows.retain(|Row { waiver, .. }| {
        let has_status =
            |it| it == waiver.status || (it == WaiverStatus::Pending && is_pending(waiver));
        status.is_none_or(has_status) && needs_review.is_none_or(|it| it == waiver.review.is_some())
    });
    rows.sort_by_cached_key(|Row { waiver, .. }| {
        let cause =
            waiver.review.as_ref().and_then(|it| it.changes.first()).map(|it| it.cause as u8);
        let urgency =
            (cause.is_none(), cause, !is_pending(waiver), waiver.status == WaiverStatus::Expired);
        (
            urgency,
            waiver.expires_at.is_none(),
            waiver.expires_at,
            Reverse(waiver.created_at),
            waiver.id.clone(),
        )
    });

    let total = rows.len();
    let mut page: Vec<Row> = rows.into_iter().skip(offset.unwrap_or(0)).take(limit).collect();
    warnings.extend(counts::add(cx, caller, &mut page).await?);

    let account = &caller.account;
    Ok(WaiverList {
        waivers: page.into_iter().map(|row| row.waiver).collect(),
        total,
        counts,
        require_approval: cx
            .handle()
            .read(|view| triage::settings(view, account))?
            .requires_approval,
        vex_exempt: cx.handle().read(|view| kedge_state::approval::is_vex_exempt(view, account))?,
        warnings,
    })
}

fn count(rows: &[Row]) -> WaiverCounts {
    let count = |accept: fn(&Waiver) -> bool| rows.iter().filter(|row| accept(&row.waiver)).count();
    WaiverCounts {
        active: count(|waiver| waiver.status == WaiverStatus::Active),
        pending: count(is_pending),
        expired: count(|waiver| waiver.status == WaiverStatus::Expired),
        needs_review: count(|waiver| waiver.review.is_some()),
    }
}

/// Returns a waiver that the caller may see with the permission.
async fn find(
    cx: &Context,
    caller: &Identity,
    id: &WaiverId,
    permission: Permission,
) -> Result<Row, AppError> {
    let (rows, _) = rows::visible(cx, caller, permission).await?;
    rows.into_iter().find(|row| row.id == *id).ok_or_else(|| not_found(id))
}

async fn with_counts(cx: &Context, caller: &Identity, row: Row) -> Result<Waiver, AppError> {
    let mut rows = [row];
    counts::add(cx, caller, &mut rows).await?;

    let [row] = rows;
    Ok(row.waiver)
}

async fn get_waiver(
    cx: &Context,
    caller: &Identity,
    GetWaiver { waiver }: GetWaiver,
) -> Result<Waiver, AppError> {
    let row = find(cx, caller, &parse_id(&waiver)?, Permission::GetVulnAnnotation).await?;
    with_counts(cx, caller, row).await
}
