//! Results of scheduled reports.

use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use kedge_api::anchore::reporting::{
    GetGlobalQueryResult, GetQueryResult, Operations, QueryResultQuery,
};
use kedge_app::App;
use kedge_app::identity::Identity;
use kedge_app::reports::ResultPage;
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
            .map(|(name, cell): (_, &kedge_app::reports::Cell)| ((*name).to_owned(), cell.json()))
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
    app: &App,
    caller: &Identity,
    id: String,
    is_global: bool,
    query: QueryResultQuery,
) -> Result<Value, Failure> {
    let QueryResultQuery { page } = query;
    let number = page.unwrap_or(1);
    let page = app.report_page(caller, &id, is_global, number).await?;
    Ok(written(page, number))
}

async fn get_global_query_result(
    app: &App,
    caller: &Identity,
    GetGlobalQueryResult { result_uuid: id, query }: GetGlobalQueryResult,
) -> Result<Value, Failure> {
    answer(app, caller, id, true, query).await
}

async fn get_query_result(
    app: &App,
    caller: &Identity,
    GetQueryResult { result_uuid: id, query }: GetQueryResult,
) -> Result<Value, Failure> {
    answer(app, caller, id, false, query).await
}
