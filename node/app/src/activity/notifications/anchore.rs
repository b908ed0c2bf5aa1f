//! The Anchore-compatible API for notification endpoints and selectors.

use super::fields::EndpointFields;
use super::{
    EndpointInput, EndpointView, add_endpoint, change_endpoint, delete_endpoint,
    endpoint_not_found, get_endpoint, put_selector, test_endpoint, update_endpoint,
};
use crate::Context;
use crate::error::AppError;
use crate::handler::{Handlers, Request};
use crate::identity::Identity;
use http::header::HOST;
use kedge_api::anchore::notifications::{
    AddNotificationConfiguration, AddNotificationSelector, DeleteNotificationConfiguration,
    DeleteNotificationSelector, GetNotificationConfiguration, GetNotificationSelector,
    GetNotificationStatus, ListConfigurationSelectors, ListEndpoints,
    ListNotificationConfigurations, ListSelectors, NotificationConfiguration, NotificationEndpoint,
    NotificationEndpointEnabledStatus, NotificationEventSelector, NotificationOperationalStatus,
    NotificationSelector, NotificationTestResult, Operations, TestNotificationConfiguration,
    TestStoredNotificationConfiguration, UpdateEndpointStatus, UpdateNotificationConfiguration,
    UpdateNotificationSelector,
};
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::notifications::TargetStatus;
use kedge_model::event::EventLevel;
use kedge_model::notification::{
    Answer, Change, Condition, Endpoint, EndpointKind, EndpointState, Selector,
};
use kedge_model::permission::Permission;
use kedge_state::notification;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_endpoints)
        .add(update_endpoint_status)
        .add(list_notification_configurations)
        .add_http(add_notification_configuration)
        .add(get_notification_configuration)
        .add(update_notification_configuration)
        .add(delete_notification_configuration)
        .add(get_notification_status)
        .add(test_stored_notification_configuration)
        .add_http(test_notification_configuration)
        .add(list_configuration_selectors)
        .add(add_notification_selector)
        .add(get_notification_selector)
        .add(update_notification_selector)
        .add(delete_notification_selector)
        .add(list_selectors)
}

pub(super) fn parse_kind(name: &str) -> Result<EndpointKind, AppError> {
    EndpointKind::parse(name).ok_or_else(|| {
        let known = EndpointKind::ALL.map(EndpointKind::as_str).join(", ");
        AppError::Malformed(format!("'{name}' is not one of {known}"))
    })
}

/// Returns the public base URL, or else the URL at which the caller reached this node.
pub(super) fn default_console_url(cx: &Context, request: &Request) -> Option<String> {
    let options = cx.options();
    if options.is_base_url_public && kedge_notify::check_url(&options.base_url).is_ok() {
        return Some(options.base_url.clone());
    }
    let host = request.header(HOST)?;
    let scheme = if request.client.is_secure { "https" } else { "http" };
    Some(format!("{scheme}://{host}"))
}

pub(super) fn to_fields(body: NotificationConfiguration) -> EndpointFields {
    let NotificationConfiguration {
        uuid: _,
        description,
        verify_tls,
        verify_ssl,
        created_at: _,
        last_updated: _,
        url,
        username,
        password,
        access_token,
        host,
        port,
        use_tls,
        from,
        to,
        project_key,
        issue_type,
        priority,
        assignee,
        labels,
        owner,
        repository,
        milestone,
        assignees,
    } = body;
    EndpointFields {
        description,
        verify_tls: verify_tls.or(verify_ssl),
        url,
        username,
        password: password.or(access_token).map(Secret::into_text),
        preset: None,
        oauth: Default::default(),
        jira: Default::default(),
        signing_secret: None,
        host,
        port,
        use_tls,
        from,
        to,
        project_key,
        issue_type,
        priority,
        assignee,
        assignees,
        labels,
        owner,
        repository,
        milestone,
    }
}

pub(super) fn to_configuration(endpoint: &Endpoint) -> NotificationConfiguration {
    let fields = EndpointFields::from_endpoint(endpoint);
    let is_webhook = endpoint.target.kind() == EndpointKind::Webhook;
    NotificationConfiguration {
        uuid: Some(endpoint.id.clone()),
        description: fields.description,
        verify_tls: fields.verify_tls,
        verify_ssl: fields.verify_tls.filter(|_| is_webhook),
        created_at: Some(endpoint.created_at.to_string()),
        last_updated: Some(endpoint.last_updated.to_string()),
        url: fields.url,
        username: fields.username,
        password: None,
        access_token: None,
        host: fields.host,
        port: fields.port,
        use_tls: fields.use_tls,
        from: fields.from,
        to: fields.to,
        project_key: fields.project_key,
        issue_type: fields.issue_type,
        priority: fields.priority,
        assignee: fields.assignee,
        assignees: fields.assignees,
        labels: fields.labels,
        owner: fields.owner,
        repository: fields.repository,
        milestone: fields.milestone,
    }
}

fn to_input(cx: &Context, body: NotificationConfiguration, request: &Request) -> EndpointInput {
    EndpointInput {
        fields: to_fields(body),
        console_url: default_console_url(cx, request),
        ..EndpointInput::default()
    }
}

pub(crate) fn target_status(state: Option<&EndpointState>) -> TargetStatus {
    let last = state.and_then(|state| state.last.as_ref());
    match last {
        None => TargetStatus::Unknown,
        Some(last) if last.is_taken => TargetStatus::Healthy,
        Some(_) => TargetStatus::Unhealthy,
    }
}

fn to_api_selector(endpoint: &str, selector: &Selector) -> NotificationSelector {
    NotificationSelector {
        uuid: Some(selector.id.clone()),
        configuration_uuid: Some(endpoint.to_owned()),
        scope: if selector.is_global { "global" } else { "account" }.to_owned(),
        event: NotificationEventSelector {
            level: selector.level.map_or("*", EventLevel::as_str).to_owned(),
            resource_type: selector.resource_kind.clone(),
            event_type: selector.event.clone(),
        },
    }
}

/// Parses a selector. The caller supplies `condition`, which this API cannot express.
fn parse_selector(
    id: &str,
    body: NotificationSelector,
    condition: Condition,
) -> Result<Selector, AppError> {
    let NotificationSelector { uuid: _, configuration_uuid: _, scope, event } = body;
    let NotificationEventSelector { level, resource_type, event_type } = event;
    let invalid =
        |name: &str, known: &str| AppError::Malformed(format!("'{name}' must be one of {known}"));
    let is_global = match scope.as_str() {
        "account" => false,
        "global" => true,
        _ => return Err(invalid("scope", "account, global")),
    };
    let level = match level.as_str() {
        "*" => None,
        "info" => Some(EventLevel::Info),
        "error" => Some(EventLevel::Error),
        _ => return Err(invalid("level", "*, info, error")),
    };
    Ok(Selector {
        id: id.to_owned(),
        is_global,
        level,
        resource_kind: resource_type,
        event: event_type,
        condition,
    })
}

async fn list_endpoints(
    cx: &Context,
    caller: &Identity,
    _: ListEndpoints,
) -> Result<Vec<NotificationEndpoint>, AppError> {
    cx.allow(caller, Permission::ListNotificationEndpoints)?;
    let kinds = cx.handle().read(notification::kinds)?;
    let endpoints = kinds.into_iter().map(|state| NotificationEndpoint {
        name: state.kind.as_str().to_owned(),
        enabled: state.is_enabled,
        last_updated: state.last_updated,
    });
    Ok(endpoints.collect())
}

/// Enables or disables an endpoint kind for all accounts.
async fn update_endpoint_status(
    cx: &Context,
    caller: &Identity,
    UpdateEndpointStatus { kind, body }: UpdateEndpointStatus,
) -> Result<NotificationEndpointEnabledStatus, AppError> {
    let NotificationEndpointEnabledStatus { enabled, last_updated: _ } = body;
    let change = Change::SetKind { kind: parse_kind(&kind)?, is_enabled: enabled };
    cx.allow_system(caller, Permission::UpdateNotificationEndpoint)?;
    let Answer::Kind(state) = cx.change(caller.caller(), change).await? else {
        return Err(AppError::unexpected("a kind of notification endpoint"));
    };
    Ok(NotificationEndpointEnabledStatus {
        enabled: state.is_enabled,
        last_updated: Some(state.last_updated.to_string()),
    })
}

async fn list_notification_configurations(
    cx: &Context,
    caller: &Identity,
    ListNotificationConfigurations { kind }: ListNotificationConfigurations,
) -> Result<Vec<NotificationConfiguration>, AppError> {
    let views = super::list_endpoints(cx, caller, Some(parse_kind(&kind)?)).await?;
    Ok(views.iter().map(|view| to_configuration(&view.endpoint)).collect())
}

async fn add_notification_configuration(
    cx: &Context,
    mut request: Request,
    AddNotificationConfiguration { kind, body }: AddNotificationConfiguration,
) -> Result<NotificationConfiguration, AppError> {
    let caller = &request.take_caller()?;
    let input = to_input(cx, body, &request);
    let (endpoint, _) = add_endpoint(cx, caller, parse_kind(&kind)?, &input, false).await?;
    Ok(to_configuration(&endpoint))
}

async fn get_notification_configuration(
    cx: &Context,
    caller: &Identity,
    GetNotificationConfiguration { kind, uuid }: GetNotificationConfiguration,
) -> Result<NotificationConfiguration, AppError> {
    let view = get_endpoint(cx, caller, Some(parse_kind(&kind)?), &uuid)?;
    Ok(to_configuration(&view.endpoint))
}

async fn update_notification_configuration(
    cx: &Context,
    caller: &Identity,
    UpdateNotificationConfiguration { kind, uuid, body }: UpdateNotificationConfiguration,
) -> Result<NotificationConfiguration, AppError> {
    let input = EndpointInput { fields: to_fields(body), ..EndpointInput::default() };
    let endpoint = update_endpoint(cx, caller, Some(parse_kind(&kind)?), &uuid, &input).await?;
    Ok(to_configuration(&endpoint))
}

async fn delete_notification_configuration(
    cx: &Context,
    caller: &Identity,
    DeleteNotificationConfiguration { kind, uuid }: DeleteNotificationConfiguration,
) -> Result<(), AppError> {
    delete_endpoint(cx, caller, Some(parse_kind(&kind)?), &uuid).await
}

async fn get_notification_status(
    cx: &Context,
    caller: &Identity,
    GetNotificationStatus { kind, uuid }: GetNotificationStatus,
) -> Result<NotificationOperationalStatus, AppError> {
    let state = get_endpoint(cx, caller, Some(parse_kind(&kind)?), &uuid)?.state;
    Ok(NotificationOperationalStatus { status: target_status(state.as_ref()).as_str().to_owned() })
}

async fn test_stored_notification_configuration(
    cx: &Context,
    caller: &Identity,
    TestStoredNotificationConfiguration { kind, uuid }: TestStoredNotificationConfiguration,
) -> Result<NotificationTestResult, AppError> {
    let kind = parse_kind(&kind)?;
    test_endpoint(cx, caller, Some(kind), Some(&uuid), &EndpointInput::default()).await
}

async fn test_notification_configuration(
    cx: &Context,
    mut request: Request,
    TestNotificationConfiguration { kind, body }: TestNotificationConfiguration,
) -> Result<NotificationTestResult, AppError> {
    let caller = &request.take_caller()?;
    test_endpoint(cx, caller, Some(parse_kind(&kind)?), None, &to_input(cx, body, &request)).await
}

async fn list_configuration_selectors(
    cx: &Context,
    caller: &Identity,
    ListConfigurationSelectors { kind, uuid }: ListConfigurationSelectors,
) -> Result<Vec<NotificationSelector>, AppError> {
    let endpoint = get_endpoint(cx, caller, Some(parse_kind(&kind)?), &uuid)?.endpoint;
    Ok(endpoint.selectors.iter().map(|selector| to_api_selector(&uuid, selector)).collect())
}

async fn add_notification_selector(
    cx: &Context,
    caller: &Identity,
    AddNotificationSelector { kind, uuid, body }: AddNotificationSelector,
) -> Result<NotificationSelector, AppError> {
    let selector = parse_selector("", body, Condition::default())?;
    let stored = put_selector(cx, caller, parse_kind(&kind)?, &uuid, selector).await?;
    Ok(to_api_selector(&uuid, &stored))
}

fn find_selector(
    cx: &Context,
    caller: &Identity,
    kind: EndpointKind,
    endpoint_id: &str,
    selector_id: &str,
) -> Result<Selector, AppError> {
    let endpoint = get_endpoint(cx, caller, Some(kind), endpoint_id)?.endpoint;
    let selector = endpoint.selectors.into_iter().find(|selector| selector.id == selector_id);
    selector.ok_or_else(endpoint_not_found)
}

async fn get_notification_selector(
    cx: &Context,
    caller: &Identity,
    GetNotificationSelector { kind, uuid, selector_uuid }: GetNotificationSelector,
) -> Result<NotificationSelector, AppError> {
    let selector = find_selector(cx, caller, parse_kind(&kind)?, &uuid, &selector_uuid)?;
    Ok(to_api_selector(&uuid, &selector))
}

async fn update_notification_selector(
    cx: &Context,
    caller: &Identity,
    UpdateNotificationSelector { kind, uuid, selector_uuid, body }: UpdateNotificationSelector,
) -> Result<NotificationSelector, AppError> {
    let kind = parse_kind(&kind)?;
    let existing = find_selector(cx, caller, kind, &uuid, &selector_uuid)?;
    let selector = parse_selector(&selector_uuid, body, existing.condition)?;
    let stored = put_selector(cx, caller, kind, &uuid, selector).await?;
    Ok(to_api_selector(&uuid, &stored))
}

async fn delete_notification_selector(
    cx: &Context,
    caller: &Identity,
    DeleteNotificationSelector { kind, uuid, selector_uuid }: DeleteNotificationSelector,
) -> Result<(), AppError> {
    let change = |endpoint: &Endpoint| {
        let mut selectors = endpoint.selectors.clone();
        selectors.retain(|selector| selector.id != selector_uuid);
        if selectors.len() == endpoint.selectors.len() {
            return Err(endpoint_not_found());
        }
        Ok(EndpointInput { selectors: Some(selectors), ..Default::default() })
    };
    change_endpoint(cx, caller, Some(parse_kind(&kind)?), &uuid, change).await.map(drop)
}

async fn list_selectors(
    cx: &Context,
    caller: &Identity,
    _: ListSelectors,
) -> Result<Vec<NotificationSelector>, AppError> {
    let views = super::list_endpoints(cx, caller, None).await?;
    let selectors = views.iter().flat_map(|EndpointView { endpoint, .. }| {
        endpoint.selectors.iter().map(|selector| to_api_selector(&endpoint.id, selector))
    });
    Ok(selectors.collect())
}
