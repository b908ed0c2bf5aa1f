//! The accepted risks that need a review.

use crate::apply::{Result, Work};
use crate::event::{self, Draft};
use crate::row::{self, StateError, rows};
use crate::{notification, team, triage};
use kedge_model::alert::SERIES_LEVEL;
use kedge_model::event::EventLevel;
use kedge_model::limits::{NOTICE_ENDPOINTS_MAX, REVIEW_ITEMS_MAX};
use kedge_model::message;
use kedge_model::tokens::AccountName;
use kedge_model::waiver::{
    Answer, Cause, Change, FactChange, LEVEL, REVIEW_EVENT, Review, WaiverId,
};
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

rows! {
    Review => WaiverReviews, 1, "waiver review", [];
}

type Read<T> = std::result::Result<T, StateError>;

fn all(account: &AccountName) -> Key {
    Key::new(Keyspace::WaiverReviews).text(&account.0)
}

fn key(account: &AccountName, waiver: &WaiverId) -> Key {
    all(account).text(&waiver.to_string())
}

pub fn reviews(view: &dyn View, account: &AccountName) -> Read<Vec<Review>> {
    row::all(view, &all(account))
}

pub fn review(view: &dyn View, account: &AccountName, waiver: &WaiverId) -> Read<Option<Review>> {
    row::get(view, key(account, waiver))
}

/// Completes a review, because the waiver was renewed or has ended.
pub(crate) fn drop_review(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    waiver: &WaiverId,
) -> Read<()> {
    if work.knows(LEVEL) && review(&work.txn, account, waiver)?.is_some() {
        row::delete(&mut work.txn, key(account, waiver))?;
    }
    Ok(())
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::RequestReview { account, waiver, changes, teams } => {
            request_review(work, account, waiver, changes, teams)?;
        }
        Change::DropReview { account, waiver } => drop_review(work, account, waiver)?,
    }
    Ok(Answer::Done)
}

fn merged<T: Ord + Clone>(known: &[T], new: &[T]) -> Vec<T> {
    let mut all = [known, new].concat();
    all.sort();
    all.dedup();
    all.truncate(REVIEW_ITEMS_MAX);
    all
}

fn request_review(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    waiver: &WaiverId,
    changes: &[FactChange],
    teams: &[String],
) -> Result<()> {
    triage::check_account(work, account)?;
    let known = review(&work.txn, account, waiver)?.unwrap_or_else(|| Review {
        waiver: waiver.clone(),
        since: work.at(),
        changes: Vec::new(),
        teams: Vec::new(),
    });
    let news = changes.iter().filter(|change| !known.changes.contains(change)).min();

    // The endpoints of these teams have got a message with their findings.
    let mut notified = Vec::new();
    for name in teams.iter().filter(|_| work.knows(SERIES_LEVEL)) {
        let endpoints =
            team::get(&work.txn, account, name)?.into_iter().flat_map(|it| it.endpoints);
        notified.extend(endpoints.take(NOTICE_ENDPOINTS_MAX));
    }

    let changes = merged(&known.changes, changes);
    let teams = merged(&known.teams, teams);
    row::put(&mut work.txn, key(account, waiver), &Review { changes, teams, ..known })?;

    let Some(FactChange { cause, vulnerability }) = news else { return Ok(()) };
    let message = if let Cause::Renamed { from, to } = cause {
        message::waiver_package_renamed(waiver, vulnerability, from, to)
    } else {
        message::waiver_needs_review(waiver, vulnerability)
    };
    let draft = Draft {
        kind: REVIEW_EVENT,
        level: EventLevel::Info,
        resource: ("waiver", &waiver.to_string()),
        message,
        details: Vec::new(),
        service: "policy_engine",
    };
    let record = event::append(work, account, draft)?;
    notification::route_event_to(work, &record, None, &|endpoint| {
        !(endpoint.is_for_people() && notified.contains(&endpoint.id))
    })
}
