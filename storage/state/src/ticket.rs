//! The issues that ticket decisions created, and the messages that close and reopen them.

use crate::apply::{Result, Work, cut};
use crate::row::{self, StateError, rows};
use crate::{decision, notification};
use kedge_model::event::EventLevel;
use kedge_model::limits::ERROR_BYTES_MAX;
use kedge_model::message;
use kedge_model::notification::{ISSUE_DETAIL, Resource, Topic};
use kedge_model::ticket::{
    Answer, CLOSED_EVENT, COMMENT_DETAIL, Change, Issue, REOPENED_EVENT, Ticket,
};
use kedge_model::tokens::AccountName;
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

rows! {
    Ticket => Tickets, 1, "ticket", [];
}

type Read<T> = std::result::Result<T, StateError>;

fn all(account: &AccountName) -> Key {
    Key::new(Keyspace::Tickets).text(&account.0)
}

pub fn list(view: &dyn View, account: &AccountName) -> Read<Vec<Ticket>> {
    row::all(view, &all(account))
}

pub fn get(view: &dyn View, account: &AccountName, decision: u64) -> Read<Option<Ticket>> {
    row::get(view, all(account).number(decision))
}

/// Returns true if the ticket's latest message is still being delivered.
pub fn is_busy(view: &dyn View, account: &AccountName, ticket: &Ticket) -> Read<bool> {
    let message = notification::delivery(view, account, ticket.message)?;
    Ok(message.is_some_and(|message| !message.state.is_final()))
}

pub(crate) fn forget(work: &mut Work<'_, '_>, account: &AccountName, decision: u64) -> Read<()> {
    if get(&work.txn, account, decision)?.is_some() {
        row::delete(&mut work.txn, all(account).number(decision))?;
    }
    Ok(())
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::Link { account, decision, message, issue } => {
            link(work, account, *decision, *message, issue)?;
        }
        Change::Follow { account, decision, is_closed, comment } => {
            let ticket = get(&work.txn, account, *decision)?;
            if let Some(ticket) = ticket.filter(|ticket| ticket.is_closed != *is_closed) {
                toggle(work, account, ticket, comment)?;
            }
        }
    }
    Ok(Answer::Done)
}

fn link(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    decision: u64,
    message: u64,
    issue: &Issue,
) -> Read<()> {
    let delivery = notification::delivery(&work.txn, account, message)?;
    let Some((delivery, _)) = delivery.zip(decision::get(&work.txn, account, decision)?) else {
        return Ok(());
    };

    let issue = Issue {
        api_url: cut(&issue.api_url, ERROR_BYTES_MAX),
        page_url: cut(&issue.page_url, ERROR_BYTES_MAX),
    };
    let ticket = Ticket {
        decision,
        endpoint: delivery.endpoint,
        issue,
        is_closed: false,
        message,
        changed_at: work.at(),
    };
    row::put(&mut work.txn, all(account).number(decision), &ticket)
}

/// A ticket has one pending message at most, so retries cannot reverse their order.
fn toggle(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    ticket: Ticket,
    comment: &str,
) -> Result<()> {
    let endpoint = notification::endpoint(&work.txn, account, &ticket.endpoint)?;
    let Some(endpoint) = endpoint else { return Ok(()) };
    if is_busy(&work.txn, account, &ticket)? {
        return Ok(());
    }

    let is_closed = !ticket.is_closed;
    let (event, text) = if is_closed {
        (CLOSED_EVENT, message::ticket_closed(&ticket.issue.id()))
    } else {
        (REOPENED_EVENT, message::ticket_reopened(&ticket.issue.id()))
    };
    let id = ticket.decision.to_string();
    let topic = Topic {
        event: event.to_owned(),
        level: EventLevel::Info,
        message: text.stored(work.level),
        resource_kind: "decision".to_owned(),
        count: 1,
        resources: vec![Resource { account: account.clone(), id, note: String::new() }],
        details: vec![
            (ISSUE_DETAIL.to_owned(), ticket.issue.api_url.clone()),
            (COMMENT_DETAIL.to_owned(), cut(comment, ERROR_BYTES_MAX)),
        ],
        vulnerabilities: Vec::new(),
        has_more: false,
    };

    let message = notification::send_follow_up(work, &endpoint, topic)?;
    let ticket = Ticket { is_closed, message, changed_at: work.at(), ..ticket };
    Ok(row::put(&mut work.txn, all(account).number(ticket.decision), &ticket)?)
}
