//! VEX documents of an account: statements about vulnerabilities that count for all its images.

pub(crate) mod kedge;

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use crate::upload::document;
use crate::upload::{DocumentUpload, Kind, Turn};
use kedge_actors::checks::vex::{AddError, Summary};
use kedge_model::command::{Command, PutVex, Response};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::vex::VexDocument;
use kedge_state::vex;
use std::sync::Arc;

pub(crate) use kedge_actors::checks::vex::UnusableStatementGroup;

/// A document and what can be used of it.
#[derive(Debug, Clone)]
pub(crate) struct VexView {
    /// The row.
    pub document: VexDocument,
    /// `None` when the document cannot be read.
    pub summary: Option<Summary>,
}

/// Documents of the account, by name.
///
/// # Errors
/// 403.
pub(crate) async fn list_vex_documents(
    cx: &Context,
    caller: &Identity,
) -> Result<Vec<VexView>, AppError> {
    cx.allow(caller, Permission::ListVulnAnnotations)?;
    let rows = cx.handle().read(|view| vex::list(view, &caller.account))?;
    // A damaged document must not hide the list in which it can be found.
    let read = cx.system().matcher().vex(&caller.account).await.unwrap_or_else(|error| {
        tracing::warn!(%error, "failed to summarize VEX documents");
        Arc::default()
    });
    let view = |document: VexDocument| {
        let summary = read.summary(&document.document).cloned();
        VexView { document, summary }
    };
    Ok(rows.into_iter().map(view).collect())
}

/// A document as it was given.
///
/// # Errors
/// 403, 404.
pub(crate) async fn get_vex_document(
    cx: &Context,
    caller: &Identity,
    name: &str,
) -> Result<Vec<u8>, AppError> {
    cx.allow(caller, Permission::GetVulnAnnotation)?;
    let found = cx.handle().read(|view| vex::get(view, &caller.account, name))?;
    let missing = || Rejection::new(RejectionCode::VexNotFound, "VEX document not found");
    Ok(cx.system().get_blob(found.ok_or_else(missing)?.document).await?)
}

/// Begins to receive a document. The permission is checked before the first byte is taken.
///
/// # Errors
/// 403.
pub(crate) fn receive_vex_document(
    cx: &Context,
    caller: &Identity,
) -> Result<DocumentUpload, AppError> {
    cx.allow(caller, Permission::CreateVulnAnnotation)?;
    Ok(document::document_upload(cx, Kind::Vex))
}

/// Adds or replaces a document. Findings and verdicts heed it from now on.
///
/// # Errors
/// 400 when it cannot be read or says nothing that can apply, 403.
pub(crate) async fn add_vex_document(
    cx: &Context,
    caller: &Identity,
    name: &str,
    upload: DocumentUpload,
) -> Result<VexView, AppError> {
    let received = upload.finish().await?;
    let (command, summary) = read_vex(cx, caller, name, &received.turn, received.bytes).await?;
    drop(received.turn);
    let answer = cx.propose(caller.caller(), Command::PutVex(Box::new(command))).await?;
    let Response::Vex(document) = answer else {
        return Err(AppError::unexpected("a VEX document"));
    };
    Ok(VexView { document: *document, summary: Some(summary) })
}

/// Reads and stores a document, for the command that makes it count.
pub(crate) async fn read_vex(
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

/// Removes a document: what it said does not count any more.
///
/// # Errors
/// 403, 404.
pub(crate) async fn delete_vex_document(
    cx: &Context,
    caller: &Identity,
    name: &str,
) -> Result<(), AppError> {
    let command = Command::DeleteVex { account: caller.account.clone(), name: name.to_owned() };
    cx.propose(caller.caller(), command).await?;
    Ok(())
}
