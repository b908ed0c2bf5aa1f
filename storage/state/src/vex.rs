//! An account's VEX documents.

use crate::apply::{Result, Work, cut, reject};
use crate::approval;
use crate::row::{self, StateError, at};
use kedge_model::approval::HeldChange;
use kedge_model::command::{PutVex, Response};
use kedge_model::limits::{ERROR_BYTES_MAX, VEX_DOCUMENTS_MAX, VEX_NAME_BYTES_MAX};
use kedge_model::message;
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::{AccountName, Caller};
use kedge_model::vex::VexDocument;
use kedge_model::waiver::WaiverId;
use kedge_storage::kv::View;

type Read<T> = std::result::Result<T, StateError>;

pub(crate) fn put(work: &mut Work<'_, '_>, command: &PutVex) -> Result<Response> {
    let account = &command.account;
    if !(1..=VEX_NAME_BYTES_MAX).contains(&command.name.len()) {
        return reject(RejectionCode::Limit, message::vex_name_length(&VEX_NAME_BYTES_MAX));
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

    let known = get(&work.txn, account, &command.name)?;
    let is_unchanged = known.is_some_and(|known| known.document == document.document);
    if approval::is_required(work, account)?
        && !approval::is_vex_exempt(&work.txn, account)?
        && !is_unchanged
    {
        check_room(work, &document)?;
        approval::hold(work, account, HeldChange::Vex(document.clone()))?;
    } else {
        store(work, &document)?;
    }
    Ok(Response::Vex(Box::new(document)))
}

fn check_room(work: &Work<'_, '_>, document: &VexDocument) -> Result<()> {
    let all = at::vex_documents(&document.account);
    if get(&work.txn, &document.account, &document.name)?.is_none()
        && row::keys(&work.txn, &all, VEX_DOCUMENTS_MAX)?.len() >= VEX_DOCUMENTS_MAX
    {
        return reject(RejectionCode::Limit, message::too_many_vex_documents(&VEX_DOCUMENTS_MAX));
    }
    Ok(())
}

pub(crate) fn store(work: &mut Work<'_, '_>, document: &VexDocument) -> Result<()> {
    let VexDocument { account, name, .. } = document;
    check_room(work, document)?;

    approval::discard(work, account, &WaiverId::Vex(name.clone()))?;
    Ok(row::put(&mut work.txn, at::vex_document(account, name), document)?)
}

pub(crate) fn delete(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    name: &str,
) -> Result<Response> {
    let key = at::vex_document(account, name);
    let had_request = approval::discard(work, account, &WaiverId::Vex(name.to_owned()))?;
    if row::get::<VexDocument>(&work.txn, key.clone())?.is_none() && !had_request {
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
