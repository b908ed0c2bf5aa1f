//! Anchore API handlers for the stored results of scheduled reports.

use super::{not_found, open_result};
use crate::Context;
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::{Identity, Need};
use kedge_actors::reports::{Cell, ReportPart};
use kedge_api::anchore::reporting::{
    GetGlobalQueryResult, GetQueryResult, Operations, QueryResultQuery,
};
use kedge_model::permission::Permission;
use kedge_model::tokens::AccountName;
use kedge_state::{account, report as state};
use serde_json::{Map, Value, json};

/// The page size that the API contract specifies.
const PAGE_ROWS: u64 = 1_000;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(get_global_query_result).add(get_query_result)
}

async fn get_global_query_result(
    cx: &Context,
    caller: &Identity,
    GetGlobalQueryResult { result_uuid: id, query }: GetGlobalQueryResult,
) -> Result<Value, AppError> {
    cx.authorize(caller, &Need::System(Permission::ViewReports))?;
    let accounts = cx.handle().read(account::list)?;
    let accounts: Vec<_> = accounts.into_iter().map(|account| account.name).collect();
    read_page(cx, caller, &accounts, &id, query).await
}

async fn get_query_result(
    cx: &Context,
    caller: &Identity,
    GetQueryResult { result_uuid: id, query }: GetQueryResult,
) -> Result<Value, AppError> {
    read_page(cx, caller, std::slice::from_ref(&caller.account), &id, query).await
}

/// Returns a page of the result of run `id`, which may belong to any of `accounts`.
async fn read_page(
    cx: &Context,
    caller: &Identity,
    accounts: &[AccountName],
    id: &str,
    QueryResultQuery { page }: QueryResultQuery,
) -> Result<Value, AppError> {
    let page = page.unwrap_or(1);
    let page_index =
        page.checked_sub(1).ok_or_else(|| AppError::invalid("page must be at least 1"))?;
    let mut skip = page_index.saturating_mul(PAGE_ROWS);
    let find = |account| cx.handle().read(|view| state::run(view, account, id)).transpose();
    let run = accounts.iter().find_map(find).transpose()?.ok_or_else(not_found)?;
    let mut table = open_result(cx, caller, &run).await?;
    let (mut rows, mut has_more) = (Vec::new(), false);
    while let ReportPart::Rows(next) = table.next().await? {
        for row in next {
            if skip > 0 {
                skip -= 1;
            } else if rows.len() as u64 == PAGE_ROWS {
                has_more = true;
            } else {
                rows.push(row);
            }
        }
        if has_more {
            break;
        }
    }
    let to_object = |row: &Vec<Cell>| -> Map<String, Value> {
        let cells = table.head.columns.iter().zip(row);
        cells.map(|(column, cell)| (column.name.clone(), cell.json())).collect()
    };
    let next_page = if has_more { (page + 1).to_string() } else { String::new() };
    // The contract does not define this response. These fields match its other paged responses.
    Ok(json!({
        "result_uuid": run.id,
        "name": run.report,
        "created_at": run.begun_at.to_string(),
        "page": page.to_string(),
        "next_page": next_page,
        "returned_count": rows.len(),
        "results": rows.iter().map(to_object).collect::<Vec<_>>(),
    }))
}
