//! Notification endpoints in the contract's shape.

use crate::Context;
use crate::activity::notifications;
use crate::activity::notifications::{EndpointFields, EndpointInput, EndpointView, Tested};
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
use kedge_model::notification::{Condition, Endpoint, EndpointKind, EndpointState, Selector};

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

/// The kind in a path or body.
pub(crate) fn kind(name: &str) -> Result<EndpointKind, AppError> {
    EndpointKind::parse(name).ok_or_else(|| {
        let known = EndpointKind::ALL.map(EndpointKind::as_str).join(", ");
        AppError::Malformed(format!("'{name}' is not one of {known}"))
    })
}

/// The address by which the caller reaches this node: links lead there.
pub(crate) fn console_url(request: &Request) -> Option<String> {
    let host = request.header(HOST)?;
    let scheme = if request.client.is_secure { "https" } else { "http" };
    Some(format!("{scheme}://{host}"))
}

pub(crate) fn fields(body: NotificationConfiguration) -> EndpointFields {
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

pub(crate) fn configuration(endpoint: &Endpoint) -> NotificationConfiguration {
    let fields = EndpointFields::of_endpoint(endpoint);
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

fn input(body: NotificationConfiguration, request: &Request) -> EndpointInput {
    EndpointInput {
        fields: fields(body),
        console_url: console_url(request),
        ..EndpointInput::default()
    }
}

/// Whether an endpoint takes messages.
pub(crate) fn status(state: Option<&EndpointState>) -> TargetStatus {
    let last = state.and_then(|state| state.last.as_ref());
    match last {
        None => TargetStatus::Unknown,
        Some(last) if last.is_taken => TargetStatus::Healthy,
        Some(_) => TargetStatus::Unhealthy,
    }
}

pub(crate) fn tested(tested: Tested) -> NotificationTestResult {
    let status = if tested.is_taken { "success" } else { "failure" };
    NotificationTestResult { status: status.to_owned(), response: tested.answer }
}

fn shown(endpoint: &str, selector: &Selector) -> NotificationSelector {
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

/// A selector of the contract. It keeps what the contract cannot say.
fn selector(
    id: &str,
    body: NotificationSelector,
    condition: Condition,
) -> Result<Selector, AppError> {
    let NotificationSelector { uuid: _, configuration_uuid: _, scope, event } = body;
    let NotificationEventSelector { level, resource_type, event_type } = event;
    let wrong =
        |name: &str, known: &str| AppError::Malformed(format!("'{name}' must be one of {known}"));
    let is_global = match scope.as_str() {
        "account" => false,
        "global" => true,
        _ => return Err(wrong("scope", "account, global")),
    };
    let level = match level.as_str() {
        "*" => None,
        "info" => Some(EventLevel::Info),
        "error" => Some(EventLevel::Error),
        _ => return Err(wrong("level", "*, info, error")),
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
    let kinds = notifications::list_endpoint_kinds(cx, caller)?;
    let shown = kinds.into_iter().map(|state| NotificationEndpoint {
        name: state.kind.as_str().to_owned(),
        enabled: state.is_enabled,
        last_updated: state.last_updated,
    });
    Ok(shown.collect())
}

async fn update_endpoint_status(
    cx: &Context,
    caller: &Identity,
    UpdateEndpointStatus { kind: name, body }: UpdateEndpointStatus,
) -> Result<NotificationEndpointEnabledStatus, AppError> {
    let NotificationEndpointEnabledStatus { enabled, last_updated: _ } = body;
    let state = notifications::set_endpoint_kind(cx, caller, kind(&name)?, enabled).await?;
    Ok(NotificationEndpointEnabledStatus {
        enabled: state.is_enabled,
        last_updated: Some(state.last_updated.to_string()),
    })
}

async fn list_notification_configurations(
    cx: &Context,
    caller: &Identity,
    ListNotificationConfigurations { kind: name }: ListNotificationConfigurations,
) -> Result<Vec<NotificationConfiguration>, AppError> {
    let found = notifications::list_endpoints(cx, caller, Some(kind(&name)?)).await?;
    Ok(found.iter().map(|view| configuration(&view.endpoint)).collect())
}

async fn add_notification_configuration(
    cx: &Context,
    mut request: Request,
    AddNotificationConfiguration { kind: name, body }: AddNotificationConfiguration,
) -> Result<NotificationConfiguration, AppError> {
    let caller = &request.take_caller()?;
    let input = input(body, &request);
    let added = notifications::add_endpoint(cx, caller, kind(&name)?, &input, false).await?;
    Ok(configuration(&added.0))
}

async fn get_notification_configuration(
    cx: &Context,
    caller: &Identity,
    GetNotificationConfiguration { kind: name, uuid: id }: GetNotificationConfiguration,
) -> Result<NotificationConfiguration, AppError> {
    let view = notifications::get_endpoint(cx, caller, Some(kind(&name)?), &id)?;
    Ok(configuration(&view.endpoint))
}

async fn update_notification_configuration(
    cx: &Context,
    caller: &Identity,
    UpdateNotificationConfiguration { kind: name, uuid: id, body }: UpdateNotificationConfiguration,
) -> Result<NotificationConfiguration, AppError> {
    let input = EndpointInput { fields: fields(body), ..EndpointInput::default() };
    let named = (Some(kind(&name)?), id.as_str());
    Ok(configuration(&notifications::update_endpoint(cx, caller, named, &input).await?))
}

async fn delete_notification_configuration(
    cx: &Context,
    caller: &Identity,
    DeleteNotificationConfiguration { kind: name, uuid: id }: DeleteNotificationConfiguration,
) -> Result<(), AppError> {
    notifications::delete_endpoint(cx, caller, Some(kind(&name)?), &id).await?;
    Ok(())
}

async fn get_notification_status(
    cx: &Context,
    caller: &Identity,
    GetNotificationStatus { kind: name, uuid: id }: GetNotificationStatus,
) -> Result<NotificationOperationalStatus, AppError> {
    let EndpointView { state, .. } =
        notifications::get_endpoint(cx, caller, Some(kind(&name)?), &id)?;
    Ok(NotificationOperationalStatus { status: status(state.as_ref()).as_str().to_owned() })
}

async fn test_stored_notification_configuration(
    cx: &Context,
    caller: &Identity,
    TestStoredNotificationConfiguration {
        kind: name,
        uuid: id,
    }: TestStoredNotificationConfiguration,
) -> Result<NotificationTestResult, AppError> {
    let named = (Some(kind(&name)?), Some(id.as_str()));
    Ok(tested(notifications::test_endpoint(cx, caller, named, &EndpointInput::default()).await?))
}

async fn test_notification_configuration(
    cx: &Context,
    mut request: Request,
    TestNotificationConfiguration { kind: name, body }: TestNotificationConfiguration,
) -> Result<NotificationTestResult, AppError> {
    let caller = &request.take_caller()?;
    let (named, input) = ((Some(kind(&name)?), None), input(body, &request));
    Ok(tested(notifications::test_endpoint(cx, caller, named, &input).await?))
}

async fn list_configuration_selectors(
    cx: &Context,
    caller: &Identity,
    ListConfigurationSelectors { kind: name, uuid: id }: ListConfigurationSelectors,
) -> Result<Vec<NotificationSelector>, AppError> {
    let endpoint = notifications::get_endpoint(cx, caller, Some(kind(&name)?), &id)?.endpoint;
    Ok(endpoint.selectors.iter().map(|selector| shown(&id, selector)).collect())
}

async fn add_notification_selector(
    cx: &Context,
    caller: &Identity,
    AddNotificationSelector { kind: name, uuid: id, body }: AddNotificationSelector,
) -> Result<NotificationSelector, AppError> {
    let selector = selector("", body, Condition::default())?;
    let stored = notifications::put_selector(cx, caller, kind(&name)?, &id, selector).await?;
    Ok(shown(&id, &stored))
}

/// One selector of an endpoint.
fn find(
    cx: &Context,
    caller: &crate::identity::Identity,
    name: &str,
    id: &str,
    selector: &str,
) -> Result<Selector, AppError> {
    let endpoint = notifications::get_endpoint(cx, caller, Some(kind(name)?), id)?.endpoint;
    let found = endpoint.selectors.into_iter().find(|known| known.id == selector);
    found.ok_or_else(crate::activity::notifications::endpoint_not_found)
}

async fn get_notification_selector(
    cx: &Context,
    caller: &Identity,
    GetNotificationSelector {
        kind: name,
        uuid: id,
        selector_uuid: selector,
    }: GetNotificationSelector,
) -> Result<NotificationSelector, AppError> {
    Ok(shown(&id, &find(cx, caller, &name, &id, &selector)?))
}

async fn update_notification_selector(
    cx: &Context,
    caller: &Identity,
    UpdateNotificationSelector {
        kind: name,
        uuid: id,
        selector_uuid: selector_id,
        body,
    }: UpdateNotificationSelector,
) -> Result<NotificationSelector, AppError> {
    let known = find(cx, caller, &name, &id, &selector_id)?;
    let selector = selector(&selector_id, body, known.condition)?;
    let stored = notifications::put_selector(cx, caller, kind(&name)?, &id, selector).await?;
    Ok(shown(&id, &stored))
}

async fn delete_notification_selector(
    cx: &Context,
    caller: &Identity,
    DeleteNotificationSelector {
        kind: name,
        uuid: id,
        selector_uuid: selector,
    }: DeleteNotificationSelector,
) -> Result<(), AppError> {
    notifications::delete_selector(cx, caller, kind(&name)?, &id, &selector).await?;
    Ok(())
}

async fn list_selectors(
    cx: &Context,
    caller: &Identity,
    _: ListSelectors,
) -> Result<Vec<NotificationSelector>, AppError> {
    let found = notifications::list_endpoints(cx, caller, None).await?;
    let selectors = found.iter().flat_map(|EndpointView { endpoint, .. }| {
        endpoint.selectors.iter().map(|selector| shown(&endpoint.id, selector))
    });
    Ok(selectors.collect())
}
