//! Alerts: tags that the active policy stops, and what people do about them.

pub(crate) mod anchore;
pub(crate) mod kedge;

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use crate::text::time;
use futures::StreamExt as _;
use kedge_actors::checks::alerts::Reasons;
use kedge_artifact::time::Timestamp;
use kedge_cluster::Handle;
use kedge_model::alert::{self, Alert, Edit};
use kedge_model::command::entities::{Answer, Change};
use kedge_model::command::{Command, Response};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_state::alert as state;
use kedge_state::row::StateError;
use std::sync::Arc;

/// Alerts on a page when the request does not say, and the most it may say.
const ALERTS_PAGE_MAX: usize = 100;
/// Verdicts whose reasons are read at a time for one list.
const REASONS_READ_AT_A_TIME: usize = 8;

/// Where an alert stands.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum AlertState {
    /// Every alert.
    All,
    /// Open, snoozed or not.
    #[default]
    Open,
    /// Open, and nobody said that it can wait.
    Due,
    /// Open, and put off.
    Snoozed,
    /// Closed.
    Closed,
}

impl AlertState {
    /// The state of this name.
    pub(crate) fn parse(word: &str) -> Option<Self> {
        match word {
            "all" => Some(Self::All),
            "open" => Some(Self::Open),
            "due" => Some(Self::Due),
            "snoozed" => Some(Self::Snoozed),
            "closed" => Some(Self::Closed),
            _ => None,
        }
    }

    fn has(self, alert: &Alert, now: Timestamp) -> bool {
        match self {
            Self::All => true,
            Self::Open => alert.closed.is_none(),
            Self::Due => alert.closed.is_none() && !alert.is_snoozed_at(now),
            Self::Snoozed => alert.is_snoozed_at(now),
            Self::Closed => alert.closed.is_some(),
        }
    }

    /// Which of the two lists in the state it needs.
    const fn lists(self) -> &'static [bool] {
        match self {
            Self::All => &[false, true],
            Self::Open | Self::Due | Self::Snoozed => &[false],
            Self::Closed => &[true],
        }
    }
}

/// Which alerts; every given field must fit.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct AlertFilter {
    /// Where they stand.
    pub state: AlertState,
    /// Opened after this RFC 3339 time.
    pub after: Option<String>,
    /// Opened before this RFC 3339 time.
    pub before: Option<String>,
    /// Names and values, see [`labels`].
    pub labels: Vec<(String, String)>,
    /// With this text in the tag, in any case.
    pub text: Option<String>,
    /// Of this person or team; empty for nobody.
    pub assignee: Option<String>,
}

/// An alert with what its verdict says.
#[derive(Debug, Clone)]
pub(crate) struct AlertView {
    /// The row.
    pub alert: Alert,
    /// Whether it is open and put off.
    pub is_snoozed: bool,
    /// Why the verdict fails; `None` when that was not asked for or cannot be read now.
    pub reasons: Option<Arc<Reasons>>,
}

/// Alerts, the newest first.
#[derive(Debug, Clone)]
pub(crate) struct AlertPage {
    /// Those on this page.
    pub alerts: Vec<AlertView>,
    /// Whether there are more.
    pub has_more: bool,
}

/// What an alert is about, as names and values.
pub(crate) fn labels(alert: &Alert) -> Vec<(&'static str, String)> {
    let (registry, rest) = alert.tag.split_once('/').unwrap_or(("", &alert.tag));
    let repository = rest.rsplit_once(':').map_or(rest, |(repository, _)| repository);
    vec![
        ("tag", alert.tag.clone()),
        ("registry", registry.to_owned()),
        ("repository", repository.to_owned()),
        ("image_digest", alert.digest.to_string()),
        ("policy_id", alert.policy.clone()),
    ]
}

/// A filter whose values were read.
struct Wanted {
    filter: AlertFilter,
    after: Option<Timestamp>,
    before: Option<Timestamp>,
    now: Timestamp,
}

impl Wanted {
    fn read(mut filter: AlertFilter, now: Timestamp) -> Result<Self, AppError> {
        let read = |name, text: &Option<String>| text.as_deref().map(|it| time(name, it));
        let after = read("created_after", &filter.after).transpose()?;
        let before = read("created_before", &filter.before).transpose()?;
        filter.text = filter.text.map(|text| text.to_lowercase());
        Ok(Self { filter, after, before, now })
    }

    fn takes(&self, alert: &Alert) -> bool {
        let filter = &self.filter;
        let has_labels = || {
            let own = labels(alert);
            let has = |(name, value): &(String, String)| {
                own.iter().any(|(known, text)| known == name && text == value)
            };
            filter.labels.iter().all(has)
        };
        filter.state.has(alert, self.now)
            && self.after.is_none_or(|after| alert.created_at > after)
            && self.before.is_none_or(|before| alert.created_at < before)
            && filter.assignee.as_ref().is_none_or(|name| *name == alert.assignee)
            && filter.text.as_ref().is_none_or(|text| alert.tag.to_lowercase().contains(text))
            && (filter.labels.is_empty() || has_labels())
    }
}

/// Alerts of the account, the newest first. With `reasons` their verdicts are read.
///
/// # Errors
/// 400 for a malformed filter, 403.
pub(crate) async fn list_alerts(
    cx: &Context,
    caller: &Identity,
    filter: AlertFilter,
    (page, limit): (Option<u32>, Option<u32>),
    reasons: bool,
) -> Result<AlertPage, AppError> {
    cx.allow(caller, Permission::ListAlerts)?;
    let wanted = Wanted::read(filter, cx.now())?;
    let limit = limit.map_or(ALERTS_PAGE_MAX, |it| it as usize).clamp(1, ALERTS_PAGE_MAX);
    let start = (page.unwrap_or(1).max(1) as usize - 1).saturating_mul(limit);
    let (account, most) = (caller.account.clone(), start.saturating_add(limit + 1));
    let read = move |handle: &Handle| {
        let mut alerts = Vec::new();
        for is_closed in wanted.filter.state.lists() {
            let accept = |alert: &Alert| wanted.takes(alert);
            alerts.extend(
                handle.read(|view| state::list(view, &account, *is_closed, &accept, most))?,
            );
        }
        alerts.sort_by_key(|alert| std::cmp::Reverse(alert.number));
        Ok::<_, StateError>(alerts)
    };
    let found = cx.read_blocking(read).await?;
    let has_more = found.len() > start + limit;
    let alerts = found.into_iter().skip(start).take(limit);
    let alerts = futures::stream::iter(alerts)
        .map(|alert| alert_view(cx, alert, reasons))
        .buffered(REASONS_READ_AT_A_TIME);
    Ok(AlertPage { alerts: alerts.collect().await, has_more })
}

async fn alert_view(cx: &Context, alert: Alert, reasons: bool) -> AlertView {
    let reasons = match reasons {
        true => cx.system().evaluator().reasons(alert.details).await.map_err(|error| {
            tracing::warn!(%error, "failed to read alert reasons");
        }),
        false => Err(()),
    };
    AlertView { is_snoozed: alert.is_snoozed_at(cx.now()), alert, reasons: reasons.ok() }
}

/// One alert.
///
/// # Errors
/// 403, 404.
pub(crate) async fn get_alert(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<AlertView, AppError> {
    cx.allow(caller, Permission::GetAlert)?;
    let found = cx.handle().read(|view| state::get(view, &caller.account, id))?;
    let missing = || Rejection::new(RejectionCode::AlertNotFound, "alert not found");
    Ok(alert_view(cx, found.ok_or_else(missing)?, true).await)
}

/// Closes, opens, assigns or snoozes an alert.
///
/// # Errors
/// 400, 403, 404, 409 when it cannot be opened because the tag has a newer one.
pub(crate) async fn update_alert(
    cx: &Context,
    caller: &Identity,
    id: &str,
    edits: Vec<Edit>,
) -> Result<AlertView, AppError> {
    cx.allow(caller, Permission::UpdateAlert)?;
    let (account, id) = (caller.account.clone(), id.to_owned());
    let change = Change::Alert(alert::Change::Update { account, id, edits });
    let response = cx.propose(caller.caller(), Command::Entity(Box::new(change))).await?;
    if let Response::Entity(answer) = response
        && let Answer::Alert(alert::Answer::Alert(alert)) = *answer
    {
        return Ok(alert_view(cx, *alert, true).await);
    }
    Err(AppError::unexpected("an alert"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::digest::Digest;

    fn alert() -> Alert {
        Alert {
            account: "acme".into(),
            number: 7,
            tag: "q.io:5000/Team/app:1".into(),
            policy: "default".into(),
            digest: Digest::of(b"image"),
            details: Digest::of(b"details"),
            evaluated_at: Timestamp(0),
            created_at: Timestamp(1_000),
            last_updated: Timestamp(0),
            assignee: "web team".into(),
            snoozed_until: Some(Timestamp(5_000)),
            closed: None,
        }
    }

    #[test]
    fn filters() {
        let takes = |filter| Wanted::read(filter, Timestamp(2_000)).unwrap().takes(&alert());
        let label = |name: &str, value: &str| AlertFilter {
            labels: vec![(name.into(), value.into())],
            ..AlertFilter::default()
        };
        assert!(takes(AlertFilter::default()));
        for (name, value) in
            [("registry", "q.io:5000"), ("repository", "Team/app"), ("tag", "q.io:5000/Team/app:1")]
        {
            assert!(takes(label(name, value)) && !takes(label(name, "other")), "{name}");
        }
        assert!(!takes(label("unknown", "")));
        for (state, expect) in [
            (AlertState::All, true),
            (AlertState::Due, false),
            (AlertState::Snoozed, true),
            (AlertState::Closed, false),
        ] {
            assert_eq!(takes(AlertFilter { state, ..AlertFilter::default() }), expect, "{state:?}");
        }
        let text = |text: &str| AlertFilter { text: Some(text.into()), ..AlertFilter::default() };
        assert!(takes(text("TEAM/")) && !takes(text("x")));
        let after = |time: &str| AlertFilter { after: Some(time.into()), ..AlertFilter::default() };
        assert!(takes(after("1970-01-01T00:00:00Z")) && !takes(after("1970-01-01T00:00:01Z")));
        assert_eq!(Wanted::read(after("soon"), Timestamp(0)).err().unwrap().status(), 400);
        let of = |name: &str| AlertFilter { assignee: Some(name.into()), ..Default::default() };
        assert!(takes(of("web team")) && !takes(of("")));
    }
}
