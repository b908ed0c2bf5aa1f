//! Closes and reopens the issues of ticket decisions, and describes them.

use super::list::Reader;
use crate::Context;
use crate::error::AppError;
use kedge_actors::estate::finding_list::{Departure, TicketFindings};
use kedge_api::kedge::decisions::TicketIssue;
use kedge_model::notification::DeliveryState;
use kedge_model::ticket::Change;
use kedge_model::tokens::{AccountName, Caller};
use kedge_state::View;
use kedge_state::row::StateError;
use kedge_state::{notification, ticket};
use std::collections::HashSet;

/// Returns the issue of a decision, once it has been created.
pub(super) fn issue(
    view: &dyn View,
    account: &AccountName,
    decision: u64,
) -> Result<Option<TicketIssue>, StateError> {
    let Some(ticket) = ticket::get(view, account, decision)? else { return Ok(None) };
    let message = notification::delivery(view, account, ticket.message)?;
    let failure =
        message.filter(|message| message.state == DeliveryState::Dead).and_then(|it| it.last);

    let id = ticket.issue.id();
    let is_number = id.bytes().all(|byte| byte.is_ascii_digit());
    Ok(Some(TicketIssue {
        key: if is_number { format!("#{id}") } else { id.to_owned() },
        url: Some(ticket.issue.page_url).filter(|url| !url.is_empty()),
        closed: ticket.is_closed != failure.is_some(),
        error: failure.map(|attempt| attempt.answer),
    }))
}

/// Queues a message for each issue whose findings were fixed or have returned.
pub(super) async fn follow(cx: &Context, reader: &Reader) -> Result<(), AppError> {
    let account = reader.account.clone();
    let tickets =
        cx.read_blocking(move |handle| handle.read(|view| ticket::list(view, &account))).await?;
    if tickets.is_empty() {
        return Ok(());
    }

    let account = &reader.account;
    let estate = cx.system().estate();
    let ids = tickets.iter().map(|ticket| ticket.decision).collect();
    let mut all = estate.ticket_findings(account, &reader.assets, ids, false).await?;

    let closing = tickets.iter().filter(|ticket| {
        !ticket.is_closed
            && matches!(all.get(&ticket.decision).and_then(wanted_state), Some((true, _)))
    });
    let closing: HashSet<u64> = closing.map(|ticket| ticket.decision).collect();
    if !closing.is_empty() {
        let assets = estate.with_assets_in_use(account, &reader.assets).await?;
        all.retain(|decision, _| !closing.contains(decision));
        all.extend(estate.ticket_findings(account, &assets, closing, true).await?);
    }

    for ticket in tickets {
        let Some((is_closed, comment)) = all.get(&ticket.decision).and_then(wanted_state) else {
            continue;
        };
        if is_closed == ticket.is_closed {
            continue;
        }

        let has_endpoint = cx
            .handle()
            .read(|view| notification::endpoint(view, account, &ticket.endpoint))?
            .is_some();
        if has_endpoint && !cx.handle().read(|view| ticket::is_busy(view, account, &ticket))? {
            let change = Change::Follow {
                account: account.clone(),
                decision: ticket.decision,
                is_closed,
                comment,
            };
            cx.change(Caller::Node(cx.system().node()), change).await?;
        }
    }
    Ok(())
}

/// Returns whether the issue should be closed, with a comment. Returns `None` if that is not known.
fn wanted_state(findings: &TicketFindings) -> Option<(bool, String)> {
    let TicketFindings { open_count, waived_count, is_partial, departures } = findings;
    if *open_count > 0 {
        let comment =
            format!("kedge reopened this issue. Findings that are open again: {open_count}.");
        return Some((false, comment));
    }
    if *is_partial {
        return None;
    }

    let mut comment = "kedge closed this issue.".to_owned();
    if *waived_count == 0 && departures.iter().eq(&[Departure::Fixed]) {
        return Some((true, comment + " Its findings are fixed in all current assets."));
    }

    comment += " No finding is open.";
    if *waived_count > 0 {
        comment +=
            &format!(" Findings that are accepted or not affected, but not fixed: {waived_count}.");
    }
    comment.extend(departures.iter().map(|departure| match departure {
        Departure::Fixed => " Some findings are fixed.",
        Departure::Withdrawn => " An advisory was withdrawn.",
        Departure::Reassessed => " The vulnerability data changed, without a new build.",
        Departure::Inactive => " Affected builds became inactive without a fix.",
        Departure::Deleted => " Affected assets were deleted or are no longer current.",
        Departure::ReleaseNotChecked => {
            " A supported release has an image that was deleted, archived or never added, and may still \
             be affected."
        }
    }));
    Some((true, comment))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comment_names_each_cause_and_claims_no_complete_fix() {
        let departures = [Departure::Fixed, Departure::Inactive].into();
        let (_, comment) =
            wanted_state(&TicketFindings { departures, ..TicketFindings::default() }).unwrap();

        assert_eq!(
            comment,
            "kedge closed this issue. No finding is open. Some findings are fixed. \
             Affected builds became inactive without a fix."
        );
    }

    #[test]
    fn an_unchecked_asset_never_closes_an_issue() {
        let fixed = TicketFindings::default();
        assert!(wanted_state(&fixed).is_some_and(|(is_closed, _)| is_closed));
        assert_eq!(wanted_state(&TicketFindings { is_partial: true, ..fixed.clone() }), None);

        let returned = TicketFindings { is_partial: true, open_count: 1, ..fixed };
        assert!(wanted_state(&returned).is_some_and(|(is_closed, _)| !is_closed));
    }
}
