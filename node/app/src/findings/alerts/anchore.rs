//! Alert handlers of the Anchore API.

use crate::Context;
use crate::error::AppError;
use crate::findings::alerts;
use crate::findings::alerts::{AlertFilter, AlertState, AlertView, labels};
use crate::handler::Handlers;
use crate::identity::Identity;
use kedge_api::anchore::alerts::{
    ALERT_TYPE, AlertSummariesQuery, AlertSummary, AlertsQuery, ComplianceResource,
    ComplianceViolationAlert, ComplianceViolationAlertState, GetAlertSummaries,
    GetComplianceViolationAlert, GetComplianceViolationAlerts, Operations, ResourceLabel,
    UpdateComplianceViolationAlertState,
};
use kedge_model::alert::{Alert, Edit};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(get_compliance_violation_alerts)
        .add(get_compliance_violation_alert)
        .add(update_compliance_violation_alert_state)
        .add(get_alert_summaries)
}

/// The value of `closed_by` for an alert that the cluster closed automatically.
const SYSTEM: &str = "system";
/// The state filters that the contract defines.
const STATES: [&str; 3] = ["all", "open", "closed"];

/// Returns the error for a query or body value that is not in `known`.
pub(crate) fn invalid_choice(name: &str, known: &[&str]) -> AppError {
    AppError::Malformed(format!("'{name}' must be one of {}", known.join(", ")))
}

/// Returns the user who closed an alert and the reason.
pub(super) fn closed_by_and_reason(alert: &Alert) -> (Option<String>, Option<String>) {
    let Some(closed) = &alert.closed else { return (None, None) };
    let by = if closed.by.is_empty() { SYSTEM } else { &closed.by };
    (Some(by.to_owned()), Some(closed.reason.clone()))
}

const fn state(alert: &Alert) -> &'static str {
    if alert.closed.is_some() { "closed" } else { "open" }
}

fn parse_state(word: Option<&str>) -> Result<AlertState, AppError> {
    let Some(word) = word else { return Ok(AlertState::Open) };
    let known = STATES.contains(&word).then(|| AlertState::parse(word)).flatten();
    known.ok_or_else(|| invalid_choice("state", &STATES))
}

fn to_violation(view: AlertView) -> ComplianceViolationAlert {
    let AlertView { alert, reasons, .. } = view;
    let value = |name: &str| {
        let found = labels(&alert).into_iter().find(|(known, _)| *known == name);
        found.map(|(_, value)| value).unwrap_or_default()
    };
    let (closed_by, closed_reason) = closed_by_and_reason(&alert);
    ComplianceViolationAlert {
        uuid: alert.id(),
        kind: ALERT_TYPE.to_owned(),
        state: state(&alert).to_owned(),
        resource: ComplianceResource {
            image_digest: alert.digest,
            policy_id: alert.policy.clone(),
            registry: value("registry"),
            repository: value("repository"),
            evaluation_id: alert.details.hex(),
            evaluated_at: alert.evaluated_at,
            image_tag: alert.tag,
        },
        closed_by,
        closed_reason,
        created_at: alert.created_at,
        last_updated: alert.last_updated,
        compliance_status_reason: reasons.as_ref().map(|it| it.decided_by().to_owned()),
        violations_count: reasons.map(|reasons| reasons.count),
    }
}

fn to_summary(alert: &Alert) -> AlertSummary {
    let (closed_by, closed_reason) = closed_by_and_reason(alert);
    let label = |(key, value): (&str, String)| ResourceLabel { key: key.to_owned(), value };
    AlertSummary {
        uuid: alert.id(),
        kind: ALERT_TYPE.to_owned(),
        state: state(alert).to_owned(),
        resource_labels: labels(alert).into_iter().map(label).collect(),
        closed_by,
        closed_reason,
        created_at: alert.created_at,
        last_updated: alert.last_updated,
    }
}

async fn get_compliance_violation_alerts(
    cx: &Context,
    caller: &Identity,
    GetComplianceViolationAlerts { query }: GetComplianceViolationAlerts,
) -> Result<Vec<ComplianceViolationAlert>, AppError> {
    let AlertsQuery {
        page,
        limit,
        state,
        created_after,
        created_before,
        resource_image_digest,
        resource_image_tag,
        resource_registry,
        resource_repository,
    } = query;
    let labels = [
        ("image_digest", resource_image_digest),
        ("tag", resource_image_tag),
        ("registry", resource_registry),
        ("repository", resource_repository),
    ];
    let labels = labels.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?)));
    let filter = AlertFilter {
        state: parse_state(state.as_deref())?,
        after: created_after,
        before: created_before,
        labels: labels.collect(),
        ..AlertFilter::default()
    };
    let page = alerts::list_alerts(cx, caller, filter, page, limit, true).await?;
    Ok(page.alerts.into_iter().map(to_violation).collect())
}

async fn get_compliance_violation_alert(
    cx: &Context,
    caller: &Identity,
    GetComplianceViolationAlert { uuid }: GetComplianceViolationAlert,
) -> Result<ComplianceViolationAlert, AppError> {
    Ok(to_violation(alerts::get_alert(cx, caller, &uuid).await?))
}

async fn update_compliance_violation_alert_state(
    cx: &Context,
    caller: &Identity,
    UpdateComplianceViolationAlertState { uuid, body }: UpdateComplianceViolationAlertState,
) -> Result<ComplianceViolationAlert, AppError> {
    let ComplianceViolationAlertState { state } = body;
    let edit = match state.as_str() {
        "open" => Edit::Open,
        "closed" => Edit::Close("closed manually".to_owned()),
        _ => return Err(invalid_choice("state", &STATES[1..])),
    };
    Ok(to_violation(alerts::update_alert(cx, caller, &uuid, vec![edit]).await?))
}

async fn get_alert_summaries(
    cx: &Context,
    caller: &Identity,
    GetAlertSummaries { query }: GetAlertSummaries,
) -> Result<Vec<AlertSummary>, AppError> {
    let AlertSummariesQuery {
        page,
        limit,
        kind,
        state,
        created_after,
        created_before,
        resource_label,
    } = query;
    if kind.as_deref().is_some_and(|kind| !["all", ALERT_TYPE].contains(&kind)) {
        return Err(invalid_choice("type", &["all", ALERT_TYPE]));
    }
    let label = |text: &String| {
        let parts = text.split_once('=').map(|(key, value)| (key.to_owned(), value.to_owned()));
        parts.ok_or_else(|| {
            AppError::Malformed(format!("resource_label '{text}': expected key=value"))
        })
    };
    let labels: Result<Vec<_>, AppError> = resource_label.iter().map(label).collect();
    let filter = AlertFilter {
        state: parse_state(state.as_deref())?,
        after: created_after,
        before: created_before,
        labels: labels?,
        ..AlertFilter::default()
    };
    let page = alerts::list_alerts(cx, caller, filter, page, limit, false).await?;
    Ok(page.alerts.iter().map(|view| to_summary(&view.alert)).collect())
}
