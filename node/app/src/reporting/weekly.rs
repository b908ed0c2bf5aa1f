//! The one-page weekly report.
//!
//! `content` computes it with the findings query, `fix_time` and `wording`. `pdf` draws it, and
//! `email` sends it.

mod content;
pub(super) mod email;
mod fix_time;
mod pdf;
mod wording;

pub(super) use fix_time::FixTimeCache;

use crate::Context;
use crate::error::AppError;
use crate::findings::list::Reader;
use crate::handler::{Handlers, Response};
use crate::identity::Identity;
use http::header::{CACHE_CONTROL, CONTENT_DISPOSITION, X_CONTENT_TYPE_OPTIONS};
use kedge_api::kedge::weekly_report::{
    GetWeeklyReport, GetWeeklyReportPdf, Operations, WeeklyReport,
};
use kedge_model::permission::Permission;

pub(super) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(get_weekly_report)
        .add(get_weekly_report_pdf)
        .add(email::get_weekly_email)
        .add(email::put_weekly_email)
        .add(email::delete_weekly_email)
        .add(email::send_weekly_email)
}

async fn of_caller(cx: &Context, caller: &Identity) -> Result<WeeklyReport, AppError> {
    cx.allow(caller, Permission::ListImages)?;
    content::compute(cx, &Reader::of_caller(cx, caller).await?).await
}

async fn get_weekly_report(
    cx: &Context,
    caller: &Identity,
    _: GetWeeklyReport,
) -> Result<WeeklyReport, AppError> {
    of_caller(cx, caller).await
}

async fn get_weekly_report_pdf(
    cx: &Context,
    caller: &Identity,
    _: GetWeeklyReportPdf,
) -> Result<Response, AppError> {
    let report = of_caller(cx, caller).await?;
    let name = pdf::file_name(&report);
    Ok(Response::bytes(pdf::MEDIA_TYPE, pdf::draw(&report))
        .with_header(CONTENT_DISPOSITION, format!("attachment; filename=\"{name}\""))
        .with_header(CACHE_CONTROL, "no-store")
        .with_header(X_CONTENT_TYPE_OPTIONS, "nosniff"))
}
