//! VEX documents of an account.

use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use crate::frame::extract::{check_length, receive_body, take_caller};
use axum::extract::Request;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use kedge_api::kedge::vex::{
    AddVexDocument, AddVexQuery, DeleteVexDocument, GetVexDocument, ListVexDocuments, Operations,
    UnusableStatements, VEX_BODY_BYTES_MAX, VexDocument, VexDocumentList,
};
use kedge_app::App;
use kedge_app::identity::Identity;
use kedge_app::vex::{UnusableStatementGroup, VexView};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_vex_documents)
        .add_http(add_vex_document)
        .add(get_vex_document)
        .add(delete_vex_document)
}

fn document(view: VexView) -> VexDocument {
    let VexView { document, summary } = view;
    let unusable = |unusable: UnusableStatementGroup| UnusableStatements {
        reason: unusable.reason.as_str().to_owned(),
        count: unusable.count,
        example: unusable.example,
    };
    VexDocument {
        name: document.name,
        author: document.author,
        statement_count: document.statement_count,
        usable_statement_count: summary.as_ref().map(|summary| summary.usable_count),
        unusable_statements: summary
            .map(|summary| summary.unusable.into_iter().map(unusable).collect()),
        digest: document.document,
        last_updated: document.last_updated,
        added_by: document.added_by,
    }
}

async fn list_vex_documents(
    app: &App,
    caller: &Identity,
    _: ListVexDocuments,
) -> Result<VexDocumentList, Failure> {
    let documents = app.list_vex_documents(caller).await?;
    Ok(VexDocumentList { documents: documents.into_iter().map(document).collect() })
}

async fn add_vex_document(
    app: &App,
    mut request: Request,
    AddVexDocument { query }: AddVexDocument,
) -> Result<VexDocument, Failure> {
    let AddVexQuery { name } = query;
    let caller = &take_caller(&mut request)?;
    let mut upload = app.receive_vex_document(caller)?;
    check_length(request.headers(), VEX_BODY_BYTES_MAX, "VEX documents")?;
    receive_body(request, &mut upload).await?;
    let added = app.add_vex_document(caller, &name, upload).await?;
    Ok(document(added))
}

async fn get_vex_document(
    app: &App,
    caller: &Identity,
    GetVexDocument { name }: GetVexDocument,
) -> Result<Response, Failure> {
    let bytes = app.get_vex_document(caller, &name).await?;
    Ok(([(CONTENT_TYPE, "application/json")], bytes).into_response())
}

async fn delete_vex_document(
    app: &App,
    caller: &Identity,
    DeleteVexDocument { name }: DeleteVexDocument,
) -> Result<(), Failure> {
    app.delete_vex_document(caller, &name).await?;
    Ok(())
}
