//! VEX documents of an account.

use crate::Context;
use crate::error::AppError;
use crate::findings::vex;
use crate::findings::vex::{UnusableStatementGroup, VexView};
use crate::handler::{Handlers, JSON, Request, Response, check_length};
use crate::identity::Identity;
use kedge_api::kedge::vex::{
    AddVexDocument, AddVexQuery, DeleteVexDocument, GetVexDocument, ListVexDocuments, Operations,
    UnusableStatements, VEX_BODY_BYTES_MAX, VexDocument, VexDocumentList,
};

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
    cx: &Context,
    caller: &Identity,
    _: ListVexDocuments,
) -> Result<VexDocumentList, AppError> {
    let documents = vex::list_vex_documents(cx, caller).await?;
    Ok(VexDocumentList { documents: documents.into_iter().map(document).collect() })
}

async fn add_vex_document(
    cx: &Context,
    mut request: Request,
    AddVexDocument { query }: AddVexDocument,
) -> Result<VexDocument, AppError> {
    let AddVexQuery { name } = query;
    let caller = &request.take_caller()?;
    let mut upload = vex::receive_vex_document(cx, caller)?;
    check_length(&request.headers, VEX_BODY_BYTES_MAX, "VEX documents")?;
    request.receive_body(&mut upload).await?;
    let added = vex::add_vex_document(cx, caller, &name, upload).await?;
    Ok(document(added))
}

async fn get_vex_document(
    cx: &Context,
    caller: &Identity,
    GetVexDocument { name }: GetVexDocument,
) -> Result<Response, AppError> {
    let bytes = vex::get_vex_document(cx, caller, &name).await?;
    Ok(Response::bytes(JSON, bytes))
}

async fn delete_vex_document(
    cx: &Context,
    caller: &Identity,
    DeleteVexDocument { name }: DeleteVexDocument,
) -> Result<(), AppError> {
    vex::delete_vex_document(cx, caller, &name).await?;
    Ok(())
}
