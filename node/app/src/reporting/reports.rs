//! Reports on all images of an account.
//!
//! `kedge` streams reports on demand and manages saved reports. `schedule` runs saved reports in
//! the background and stores their results, which `kedge` streams and `anchore` returns in pages.
//! This module opens the table of a new report or a stored result, and `download` streams it.
//! `view` resolves the saved view that a report may be based on.

pub(super) mod anchore;
mod download;
pub(super) mod kedge;
pub(super) mod schedule;
mod view;

pub(super) use schedule::{ActiveRuns, start};

use crate::Context;
use crate::error::AppError;
use crate::findings::list::Reader;
use crate::identity::Identity;
use crate::runtime::inventory::running;
use kedge_actors::reports::{self, ReportRequest, Table};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::report::{Definition, Outcome, Run};
use std::sync::Arc;

fn not_found() -> AppError {
    Rejection::new(RejectionCode::ReportNotFound, "report not found").into()
}

/// Starts generating a report. The caller must check permissions.
pub(super) async fn open_report(
    cx: &Context,
    reader: Reader,
    definition: Definition,
    include_runtime_data: bool,
    limit: Option<u64>,
) -> Result<Table, AppError> {
    let view = view::resolve(cx, &reader, &definition).await?;
    let Reader { account, assets, .. } = reader;
    let (containers, not_added) = match include_runtime_data {
        true => {
            let (counts, not_added) = running::count_running_containers(cx, &account).await?;
            (Some(Arc::new(counts)), not_added)
        }
        false => (None, Vec::new()),
    };
    let inventory_gap = running::placement_warning(cx, &account).await?;
    let request = ReportRequest {
        account,
        definition,
        containers,
        not_added,
        inventory_gap,
        assets,
        view,
        limit,
    };
    Ok(cx.system().reports().open(request).await?)
}

/// Opens the stored result of a run. A result with runtime data also requires permission to list
/// inventories.
async fn open_result(cx: &Context, caller: &Identity, run: &Run) -> Result<Table, AppError> {
    let document = match &run.outcome {
        Outcome::Done { document, .. } => *document,
        Outcome::Running => {
            let text = "the report is still running; try again shortly";
            return Err(Rejection::new(RejectionCode::ReportRunning, text).into());
        }
        Outcome::Failed(reason) | Outcome::Skipped(reason) => {
            let text = format!("this run has no result: {reason}");
            return Err(AppError::not_found("report_not_found", text));
        }
    };
    let table = cx.system().reports().open_stored(document).await?;
    if reports::result_has_runtime_data(&table.head) {
        cx.allow(caller, Permission::ListRuntimeInventories)?;
    }
    if reports::result_has_sources(&table.head) {
        cx.allow(caller, Permission::ListSources)?;
    }
    if let Some(filter) = reports::result_view_filter(&table.head) {
        view::allow_result(cx, caller, filter)?;
    }
    Ok(table)
}
