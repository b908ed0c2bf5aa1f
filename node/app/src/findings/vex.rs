//! VEX documents, whose statements apply to all images of an account.

use crate::Context;
use crate::error::AppError;
use crate::findings::waivers::approval;
use crate::handler::{Handlers, JSON, Request, Response, check_length};
use crate::identity::Identity;
use crate::upload::{Kind, Turn, document};
use kedge_actors::checks::vex::{AddError, Summary, UnusableStatementGroup};
use kedge_api::kedge::vex::{
    AddVexDocument, AddVexQuery, DeleteVexDocument, GetVexDocument, ListVexDocuments, Operations,
    UnusableStatements, VEX_BODY_BYTES_MAX, VexDocument, VexDocumentList,
};
use kedge_model::command::{self, Command, PutVex};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::waiver::WaiverId;
use kedge_state::vex;
use std::sync::Arc;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_vex_documents)
        .add_http(add_vex_document)
        .add(get_vex_document)
        .add(delete_vex_document)
}

async fn list_vex_documents(
    cx: &Context,
    caller: &Identity,
    _: ListVexDocuments,
) -> Result<VexDocumentList, AppError> {
    let rows = cx.handle().read(|view| vex::list(view, &caller.account))?;
    // A corrupt document must not fail the list, which users need in order to find that document.
    let loaded = cx.system().matcher().vex(&caller.account).await.unwrap_or_else(|error| {
        tracing::warn!(%error, "failed to summarize VEX documents");
        Arc::default()
    });
    let documents = rows.into_iter().map(|document| {
        let summary = loaded.summary(&document.document).cloned();
        to_api(document, summary)
    });
    Ok(VexDocumentList { documents: documents.collect() })
}

async fn get_vex_document(
    cx: &Context,
    caller: &Identity,
    GetVexDocument { name }: GetVexDocument,
) -> Result<Response, AppError> {
    let found = cx.handle().read(|view| vex::get(view, &caller.account, &name))?;
    let missing = || Rejection::new(RejectionCode::VexNotFound, "VEX document not found");
    let bytes = cx.system().get_blob(found.ok_or_else(missing)?.document).await?;
    Ok(Response::bytes(JSON, bytes))
}

async fn add_vex_document(
    cx: &Context,
    mut request: Request,
    AddVexDocument { query }: AddVexDocument,
) -> Result<VexDocument, AppError> {
    let AddVexQuery { name } = query;
    let caller = &request.take_caller()?;
    // Check the permission before reading any of the body.
    cx.allow(caller, Permission::CreateVulnAnnotation)?;
    let mut upload = document::document_upload(cx, Kind::Vex);
    check_length(&request.headers, VEX_BODY_BYTES_MAX, "VEX documents")?;
    request.receive_body(&mut upload).await?;
    let received = upload.finish().await?;
    let (command, summary) =
        store_vex_document(cx, caller, &name, &received.turn, received.bytes).await?;
    drop(received.turn);
    let response = cx.propose(caller.caller(), Command::PutVex(Box::new(command))).await?;
    let command::Response::Vex(document) = response else {
        return Err(AppError::unexpected("a VEX document"));
    };

    let pending_approval = approval::pending(cx, &caller.account, &WaiverId::Vex(name))?;
    Ok(VexDocument { pending_approval, ..to_api(*document, Some(summary)) })
}

/// Parses a document, stores it as a blob, and returns the command that adds it to the account.
///
/// # Errors
/// Fails with 400 if the document is invalid, exceeds a limit or has no usable statement.
pub(crate) async fn store_vex_document(
    cx: &Context,
    caller: &Identity,
    name: &str,
    turn: &Turn,
    bytes: Vec<u8>,
) -> Result<(PutVex, Summary), AppError> {
    let (cx, account) = (cx.clone(), caller.account.clone());
    let added = async move { Ok(cx.system().matcher().add_vex(&account, bytes).await) };
    let (blob, summary) = turn.run(added).await?.map_err(|error| match error {
        AddError::Fault(fault) => AppError::Fault(fault),
        refused @ (AddError::Document(_)
        | AddError::Nothing(_)
        | AddError::TooMany { .. }
        | AddError::TooLargeYet) => {
            AppError::invalid(format!("the VEX document was rejected: {refused}"))
        }
    })?;
    let command = PutVex {
        account: caller.account.clone(),
        name: name.to_owned(),
        document: blob,
        author: summary.author.clone(),
        statement_count: u32::try_from(summary.statement_count).unwrap_or(u32::MAX),
    };
    Ok((command, summary))
}

async fn delete_vex_document(
    cx: &Context,
    caller: &Identity,
    DeleteVexDocument { name }: DeleteVexDocument,
) -> Result<(), AppError> {
    let command = Command::DeleteVex { account: caller.account.clone(), name };
    cx.propose(caller.caller(), command).await?;
    Ok(())
}

/// Converts a stored document. `summary` is `None` if the document is unreadable.
fn to_api(document: kedge_model::vex::VexDocument, summary: Option<Summary>) -> VexDocument {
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
        pending_approval: None,
    }
}
