//! An account's VEX documents.

use crate::apply::{Result, Work, cut, reject};
use crate::row::{self, StateError, at};
use kedge_model::command::{PutVex, Response};
use kedge_model::limits::{ERROR_BYTES_MAX, VEX_DOCUMENTS_MAX, VEX_NAME_BYTES_MAX};
use kedge_model::message;
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::{AccountName, Caller};
use kedge_model::vex::VexDocument;
use kedge_storage::kv::View;

type Read<T> = std::result::Result<T, StateError>;

pub(crate) fn put(work: &mut Work<'_, '_>, command: &PutVex) -> Result<Response> {
    let account = &command.account;
    if !(1..=VEX_NAME_BYTES_MAX).contains(&command.name.len()) {
        return reject(RejectionCode::Limit, message::vex_name_length(&VEX_NAME_BYTES_MAX));
    }
    let key = at::vex_document(account, &command.name);
    if row::get::<VexDocument>(&work.txn, key.clone())?.is_none()
        && row::keys(&work.txn, &at::vex_documents(account), VEX_DOCUMENTS_MAX)?.len()
            >= VEX_DOCUMENTS_MAX
    {
        return reject(RejectionCode::Limit, message::too_many_vex_documents(&VEX_DOCUMENTS_MAX));
    }
    let added_by = match &work.entry.caller {
        Caller::User { user, .. } => user.clone(),
        Caller::Node(node) => node.to_string(),
    };
    let document = VexDocument {
        account: account.clone(),
        name: command.name.clone(),
        document: command.document,
        author: cut(&command.author, ERROR_BYTES_MAX),
        statement_count: command.statement_count,
        last_updated: work.at(),
        added_by,
    };
    row::put(&mut work.txn, key, &document)?;
    Ok(Response::Vex(Box::new(document)))
}

pub(crate) fn delete(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    name: &str,
) -> Result<Response> {
    let key = at::vex_document(account, name);
    if row::get::<VexDocument>(&work.txn, key.clone())?.is_none() {
        return reject(RejectionCode::VexNotFound, message::vex_not_found(&name));
    }
    row::delete(&mut work.txn, key)?;
    Ok(Response::Done)
}

pub fn get(view: &dyn View, account: &AccountName, name: &str) -> Read<Option<VexDocument>> {
    row::get(view, at::vex_document(account, name))
}

/// Returns an account's documents, sorted by name.
pub fn list(view: &dyn View, account: &AccountName) -> Read<Vec<VexDocument>> {
    row::all(view, &at::vex_documents(account))
}
