//! Results of scheduled reports.

use crate::Context;
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use crate::reporting::reports;
use crate::reporting::reports::ResultPage;
use kedge_api::anchore::reporting::{
    GetGlobalQueryResult, GetQueryResult, Operations, QueryResultQuery,
};
use serde_json::{Map, Value, json};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(get_global_query_result).add(get_query_result)
}

/// The contract leaves the form of a page open; this has the fields of its other pages.
fn written(page: ResultPage, number: u64) -> Value {
    let names: Vec<&str> = page.head.columns.iter().map(|column| column.name.as_str()).collect();
    let object = |row: Vec<_>| -> Map<String, Value> {
        let cells = names.iter().zip(&row);
        cells
            .map(|(name, cell): (_, &crate::reporting::reports::Cell)| {
                ((*name).to_owned(), cell.json())
            })
            .collect()
    };
    let next_page = if page.is_more { (number + 1).to_string() } else { String::new() };
    json!({
        "result_uuid": page.run.id,
        "name": page.run.report,
        "created_at": page.run.begun_at.to_string(),
        "page": number.to_string(),
        "next_page": next_page,
        "returned_count": page.rows.len(),
        "results": page.rows.into_iter().map(object).collect::<Vec<_>>(),
    })
}

async fn answer(
    cx: &Context,
    caller: &Identity,
    id: String,
    is_global: bool,
    query: QueryResultQuery,
) -> Result<Value, AppError> {
    let QueryResultQuery { page } = query;
    let number = page.unwrap_or(1);
    let page = reports::report_page(cx, caller, &id, is_global, number).await?;
    Ok(written(page, number))
}

async fn get_global_query_result(
    cx: &Context,
    caller: &Identity,
    GetGlobalQueryResult { result_uuid: id, query }: GetGlobalQueryResult,
) -> Result<Value, AppError> {
    answer(cx, caller, id, true, query).await
}

async fn get_query_result(
    cx: &Context,
    caller: &Identity,
    GetQueryResult { result_uuid: id, query }: GetQueryResult,
) -> Result<Value, AppError> {
    answer(cx, caller, id, false, query).await
}
