//! Alert handlers of the kedge API.

use crate::Context;
use crate::error::AppError;
use crate::findings::alerts;
use crate::findings::alerts::anchore::{closed_by_and_reason, invalid_choice};
use crate::findings::alerts::{AlertFilter, AlertState, AlertView};
use crate::handler::{Handlers, time};
use crate::identity::Identity;
use kedge_api::kedge::alerts::{
    ALERT_STATES, Alert, AlertList, AlertStatus, AlertUpdate, GetAlert, ListAlerts,
    ListAlertsQuery, Operations, UpdateAlert,
};
use kedge_model::alert::Edit;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(list_alerts).add(get_alert).add(update_alert)
}

fn to_api(view: AlertView) -> Alert {
    let AlertView { alert, is_snoozed, reasons } = view;
    let (closed_by, closed_reason) = closed_by_and_reason(&alert);
    let state = match (closed_by.is_some(), is_snoozed) {
        (true, _) => AlertStatus::Closed,
        (false, true) => AlertStatus::Snoozed,
        (false, false) => AlertStatus::Open,
    };
    let until = alert.snoozed_until.filter(|_| is_snoozed);
    Alert {
        id: alert.id(),
        state,
        image_digest: alert.digest,
        violation_count: reasons.map(|reasons| reasons.count),
        evaluated_at: alert.evaluated_at,
        created_at: alert.created_at,
        last_updated: alert.last_updated,
        assignee: Some(alert.assignee).filter(|name| !name.is_empty()),
        snoozed_until: until,
        closed_by,
        closed_reason,
        tag: alert.tag,
        policy_id: alert.policy,
    }
}

async fn list_alerts(
    cx: &Context,
    caller: &Identity,
    ListAlerts { query }: ListAlerts,
) -> Result<AlertList, AppError> {
    let ListAlertsQuery { state, text, assignee, image_digest, page, limit } = query;
    let word = state.as_deref().unwrap_or("due");
    let digest = image_digest.map(|digest| ("image_digest".to_owned(), digest));
    let filter = AlertFilter {
        state: AlertState::parse(word).ok_or_else(|| invalid_choice("state", ALERT_STATES))?,
        text,
        assignee,
        labels: digest.into_iter().collect(),
        ..AlertFilter::default()
    };
    let page = alerts::list_alerts(cx, caller, filter, page, limit, true).await?;
    let alerts = page.alerts.into_iter().map(to_api).collect();
    Ok(AlertList { alerts, has_more: page.has_more })
}

async fn get_alert(
    cx: &Context,
    caller: &Identity,
    GetAlert { id }: GetAlert,
) -> Result<Alert, AppError> {
    Ok(to_api(alerts::get_alert(cx, caller, &id).await?))
}

/// Converts an update to edits, in the order in which they are applied.
fn parse_edits(update: AlertUpdate) -> Result<Vec<Edit>, AppError> {
    let AlertUpdate { state, reason, assignee, snoozed_until } = update;
    let mut edits = Vec::new();
    let reason = reason.filter(|reason| !reason.trim().is_empty());
    match (state.as_deref(), reason) {
        (Some("closed"), Some(reason)) => edits.push(Edit::Close(reason)),
        (Some("closed"), None) => {
            let text = "reason is required to close an alert";
            return Err(AppError::Malformed(text.to_owned()));
        }
        (Some("open"), None) => edits.push(Edit::Open),
        (None, None) => {}
        (Some("open") | None, Some(_)) => {
            let text = "reason is only valid with state 'closed'";
            return Err(AppError::Malformed(text.to_owned()));
        }
        (Some(_), _) => return Err(invalid_choice("state", &["open", "closed"])),
    }
    edits.extend(assignee.map(Edit::Assign));
    if let Some(text) = snoozed_until {
        let until = match text.is_empty() {
            true => None,
            false => Some(time("snoozed_until", &text)?),
        };
        edits.push(Edit::Snooze(until));
    }
    if edits.is_empty() {
        let text = "nothing to change; set state, assignee or snoozed_until";
        return Err(AppError::Malformed(text.to_owned()));
    }
    Ok(edits)
}

async fn update_alert(
    cx: &Context,
    caller: &Identity,
    UpdateAlert { id, body }: UpdateAlert,
) -> Result<Alert, AppError> {
    Ok(to_api(alerts::update_alert(cx, caller, &id, parse_edits(body)?).await?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn updates() {
        let text = |text: &str| Some(text.to_owned());
        let read = |state: Option<&str>, reason: Option<&str>, until: Option<&str>| {
            let (state, reason) = (state.map(str::to_owned), reason.map(str::to_owned));
            let snoozed_until = until.map(str::to_owned);
            parse_edits(AlertUpdate { state, reason, assignee: None, snoozed_until })
        };
        assert_eq!(read(Some("closed"), Some("done"), None).unwrap(), [Edit::Close("done".into())]);
        assert_eq!(read(Some("open"), None, Some("")).unwrap(), [Edit::Open, Edit::Snooze(None)]);
        for bad in [
            read(Some("closed"), Some(" "), None),
            read(None, Some("why"), None),
            read(Some("ajar"), None, None),
            read(None, None, Some("tomorrow")),
            read(None, None, None),
        ] {
            assert!(matches!(bad, Err(AppError::Malformed(_))), "{bad:?}");
        }
        let assigned = AlertUpdate { assignee: text(""), ..AlertUpdate::default() };
        assert_eq!(parse_edits(assigned).unwrap(), [Edit::Assign(String::new())]);
    }
}
