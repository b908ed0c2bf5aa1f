//! Notification endpoints and their deliveries.
//!
//! This module reads, validates, stores and tests endpoints for the handlers in `anchore` and
//! `kedge`. `fields` and `selectors` validate parts of an endpoint. `deliveries` serves the
//! delivery history. `global` restricts access to endpoints that receive events of all accounts.

pub(crate) mod anchore;
mod deliveries;
mod fields;
mod global;
pub(crate) mod kedge;
mod options;
mod selectors;

use self::fields::EndpointFields;
use self::global::allow_global;
use self::selectors::validate_selector;
use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use kedge_api::anchore::notifications::NotificationTestResult;
use kedge_artifact::time::Timestamp;
use kedge_model::notification::{
    Answer, Change, Endpoint, EndpointKind, EndpointState, Pace, Selector, SendResult,
};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::tokens::uuid_of;
use kedge_notify::message::Message;
use kedge_notify::sender;
use kedge_notify::{Secrets, new_secret};
use kedge_state::row::StateError;
use kedge_state::{notification, version};

/// How many times an update is attempted if it conflicts with concurrent updates.
const UPDATE_ATTEMPTS_MAX: usize = 3;

/// Changes to an endpoint. `None` keeps the stored value, or the default for a new endpoint.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct EndpointInput {
    fields: EndpointFields,
    is_enabled: Option<bool>,
    /// New selectors have an empty ID.
    selectors: Option<Vec<Selector>>,
    pace: Option<Pace>,
    title_template: Option<String>,
    body_template: Option<String>,
    /// The base URL for links in messages.
    console_url: Option<String>,
}

#[derive(Debug, Clone)]
pub(crate) struct EndpointView {
    pub endpoint: Endpoint,
    /// `None` until the endpoint has had a notification.
    pub state: Option<EndpointState>,
}

/// Returns the error for a missing endpoint or selector.
fn endpoint_not_found() -> AppError {
    let text = "notification endpoint not found";
    Rejection::new(RejectionCode::EndpointNotFound, text).into()
}

fn new_id() -> Result<String, AppError> {
    Ok(uuid_of(&format!("{:?}", random_bytes::<16>()?)))
}

fn random_bytes<const N: usize>() -> Result<[u8; N], AppError> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes)
        .map_err(|error| AppError::internal(format!("failed to generate random bytes: {error}")))?;
    Ok(bytes)
}

/// Returns the account's endpoints, sorted by description.
async fn list_endpoints(
    cx: &Context,
    caller: &Identity,
    kind: Option<EndpointKind>,
) -> Result<Vec<EndpointView>, AppError> {
    cx.allow(caller, Permission::ListNotificationEndpointConfigurations)?;
    let account = caller.account.clone();
    let read = move |handle: &kedge_cluster::Handle| {
        handle.read(|view| {
            let mut found = notification::endpoints(view, &account)?;
            found.retain(|endpoint| kind.is_none_or(|kind| endpoint.target.kind() == kind));
            found.sort_by(|a, b| (&a.description, &a.id).cmp(&(&b.description, &b.id)));
            let views = found.into_iter().map(|endpoint| {
                let state = notification::state(view, &account, &endpoint.id)?;
                Ok(EndpointView { endpoint, state })
            });
            views.collect::<Result<Vec<_>, StateError>>()
        })
    };
    cx.read_blocking(read).await
}

/// Returns an endpoint. If `kind` is set, an endpoint of another kind is reported as not found.
pub(crate) fn get_endpoint(
    cx: &Context,
    caller: &Identity,
    kind: Option<EndpointKind>,
    id: &str,
) -> Result<EndpointView, AppError> {
    cx.allow(caller, Permission::GetNotificationEndpointConfiguration)?;
    find_endpoint(cx, caller, kind, id)
}

fn find_endpoint(
    cx: &Context,
    caller: &Identity,
    kind: Option<EndpointKind>,
    id: &str,
) -> Result<EndpointView, AppError> {
    let account = &caller.account;
    let (endpoint, state) = cx.handle().read(|view| {
        let endpoint = notification::endpoint(view, account, id)?;
        Ok::<_, StateError>((endpoint, notification::state(view, account, id)?))
    })?;
    let is_of_kind = |endpoint: &Endpoint| kind.is_none_or(|kind| endpoint.target.kind() == kind);
    let endpoint = endpoint.filter(is_of_kind).ok_or_else(endpoint_not_found)?;
    Ok(EndpointView { endpoint, state })
}

/// Applies `input` to an existing or new endpoint and validates the result, without storing it.
async fn build_endpoint(
    cx: &Context,
    caller: &Identity,
    kind: EndpointKind,
    existing: Option<&Endpoint>,
    input: &EndpointInput,
) -> Result<(Endpoint, Secrets), AppError> {
    let secrets = match existing {
        Some(existing) => cx.system().notifications().open(existing)?,
        None => Secrets::default(),
    };
    let (target, secrets) = input.fields.apply(kind, existing, secrets)?;
    options::check(kind, &secrets, cx.handle().read(version::level)?)?;
    let selectors = match (&input.selectors, existing) {
        (Some(requested), _) => {
            requested.iter().cloned().map(validate_selector).collect::<Result<_, _>>()?
        }
        (None, Some(existing)) => existing.selectors.clone(),
        (None, None) => Vec::new(),
    };
    let text_or_stored = |requested: &Option<String>, existing: Option<&String>| {
        requested.as_ref().or(existing).cloned().unwrap_or_default()
    };
    let endpoint = Endpoint {
        account: caller.account.clone(),
        id: match existing {
            Some(existing) => existing.id.clone(),
            None => new_id()?,
        },
        description: text_or_stored(
            &input.fields.description,
            existing.map(|old| &old.description),
        ),
        target,
        sealed: Vec::new(),
        verify_tls: input.fields.verify_tls.or(existing.map(|old| old.verify_tls)).unwrap_or(true),
        is_enabled: input.is_enabled.or(existing.map(|old| old.is_enabled)).unwrap_or(true),
        selectors,
        pace: input.pace.clone().or(existing.map(|old| old.pace.clone())).unwrap_or_default(),
        title_template: text_or_stored(
            &input.title_template,
            existing.map(|old| &old.title_template),
        ),
        body_template: text_or_stored(&input.body_template, existing.map(|old| &old.body_template)),
        console_url: text_or_stored(&input.console_url, existing.map(|old| &old.console_url)),
        created_at: Timestamp(0),
        last_updated: Timestamp(0),
    };
    sender::check(&endpoint, &secrets).map_err(AppError::invalid)?;
    let console = &endpoint.console_url;
    if !console.is_empty() && kedge_notify::check_url(console).is_err() {
        let text = "console_url must be a URL such as https://kedge.example.com";
        return Err(AppError::invalid(text));
    }
    // Render a test message, so that template errors surface now instead of at the first event.
    let message =
        Message::of(&deliveries::test_delivery(caller, cx.now(), random_bytes()?), console);
    let rendered = cx.system().notifications().render(&endpoint, &message).await?;
    rendered.map_err(AppError::invalid)?;
    Ok((endpoint, secrets))
}

async fn store_endpoint(
    cx: &Context,
    caller: &Identity,
    mut endpoint: Endpoint,
    secrets: Secrets,
    before: Option<Timestamp>,
) -> Result<Endpoint, AppError> {
    let notifications = cx.system().notifications();

    // Encrypting the same secrets again would look like a rotation in the audit log.
    let account = &endpoint.account;
    let id = &endpoint.id;
    let known = cx.handle().read(|view| kedge_state::notification::endpoint(view, account, id))?;
    endpoint.sealed = match known.filter(|it| notifications.open(it).is_ok_and(|it| it == secrets))
    {
        Some(known) => known.sealed,
        None => notifications.seal(account, id, &secrets)?,
    };

    let change = Change::Put { endpoint: Box::new(endpoint), before };
    let Answer::Endpoint(endpoint) = cx.change(caller.caller(), change).await? else {
        return Err(AppError::unexpected("a notification endpoint"));
    };
    Ok(*endpoint)
}

/// Adds an endpoint. If `is_signed` is set, a webhook without a signing secret gets a generated
/// secret, which is returned only this once.
async fn add_endpoint(
    cx: &Context,
    caller: &Identity,
    kind: EndpointKind,
    input: &EndpointInput,
    is_signed: bool,
) -> Result<(Endpoint, Option<String>), AppError> {
    cx.allow(caller, Permission::CreateNotificationEndpointConfiguration)?;
    let (endpoint, mut secrets) = build_endpoint(cx, caller, kind, None, input).await?;
    allow_global(cx, caller, &endpoint, Permission::CreateNotificationEndpointConfiguration)?;
    let mut signing_secret = None;
    if is_signed && kind == EndpointKind::Webhook && secrets.signing.is_empty() {
        secrets.signing = new_secret(random_bytes()?);
        signing_secret = Some(secrets.signing.clone());
    }
    Ok((store_endpoint(cx, caller, endpoint, secrets, None).await?, signing_secret))
}

async fn update_endpoint(
    cx: &Context,
    caller: &Identity,
    kind: Option<EndpointKind>,
    id: &str,
    input: &EndpointInput,
) -> Result<Endpoint, AppError> {
    change_endpoint(cx, caller, kind, id, |_| Ok(input.clone())).await
}

/// Applies the input that `change` derives from the stored endpoint. Retries after a concurrent
/// update, and fails with 409 if the conflicts persist.
async fn change_endpoint(
    cx: &Context,
    caller: &Identity,
    kind: Option<EndpointKind>,
    id: &str,
    change: impl Fn(&Endpoint) -> Result<EndpointInput, AppError> + Send + Sync,
) -> Result<Endpoint, AppError> {
    let permission = Permission::UpdateNotificationEndpointConfiguration;
    cx.allow(caller, permission)?;
    for attempt in 1.. {
        let existing = find_endpoint(cx, caller, kind, id)?.endpoint;
        allow_global(cx, caller, &existing, permission)?;
        let input = change(&existing)?;
        let (endpoint, secrets) =
            build_endpoint(cx, caller, existing.target.kind(), Some(&existing), &input).await?;
        allow_global(cx, caller, &endpoint, permission)?;
        match store_endpoint(cx, caller, endpoint, secrets, Some(existing.last_updated)).await {
            Err(AppError::Rejected(rejection))
                if rejection.code == RejectionCode::EndpointChanged
                    && attempt < UPDATE_ATTEMPTS_MAX =>
            {
                cx.confirm().await?;
            }
            other => return other,
        }
    }
    Err(endpoint_not_found())
}

/// Deletes an endpoint and its pending deliveries.
async fn delete_endpoint(
    cx: &Context,
    caller: &Identity,
    kind: Option<EndpointKind>,
    id: &str,
) -> Result<(), AppError> {
    cx.allow(caller, Permission::DeleteNotificationEndpointConfiguration)?;
    let existing = find_endpoint(cx, caller, kind, id)?.endpoint;
    allow_global(cx, caller, &existing, Permission::DeleteNotificationEndpointConfiguration)?;
    let change = Change::Delete { account: existing.account, id: existing.id };
    cx.change(caller.caller(), change).await.map(drop)
}

/// Adds a selector if its ID is empty, and otherwise replaces the selector with that ID.
async fn put_selector(
    cx: &Context,
    caller: &Identity,
    kind: EndpointKind,
    id: &str,
    selector: Selector,
) -> Result<Selector, AppError> {
    let is_new = selector.id.is_empty();
    let selector = validate_selector(selector)?;
    let change = |existing: &Endpoint| {
        let mut selectors = existing.selectors.clone();
        match selectors.iter_mut().find(|existing| existing.id == selector.id) {
            Some(existing) => *existing = selector.clone(),
            None if is_new => selectors.push(selector.clone()),
            None => return Err(endpoint_not_found()),
        }
        Ok(EndpointInput { selectors: Some(selectors), ..Default::default() })
    };
    change_endpoint(cx, caller, Some(kind), id, change).await?;
    Ok(selector)
}

/// Sends a test message to the stored endpoint `id`, or to an unsaved endpoint. `input` overrides
/// stored settings. A failed delivery is a test result, not an error.
async fn test_endpoint(
    cx: &Context,
    caller: &Identity,
    kind: Option<EndpointKind>,
    id: Option<&str>,
    input: &EndpointInput,
) -> Result<NotificationTestResult, AppError> {
    cx.allow(caller, Permission::CreateNotificationEndpointConfiguration)?;
    let (endpoint, secrets) = build_trial_endpoint(cx, caller, kind, id, input).await?;
    let delivery = deliveries::test_delivery(caller, cx.now(), random_bytes()?);
    let mut message = Message::of(&delivery, &endpoint.console_url);
    // A test message is not stored, so remove its ID from the link.
    let parent_end = message.url.rfind('/').unwrap_or_default();
    message.url.truncate(parent_end);
    let response = cx.system().notifications().send(&endpoint, &secrets, &message).await?;
    let is_delivered = response.result == SendResult::Delivered;
    let is_stored = id.is_some() && *input == EndpointInput::default();
    if is_stored && is_delivered {
        // The endpoint works, so send its pending deliveries without waiting for the backoff.
        let change = Change::Wake { account: endpoint.account, id: endpoint.id };
        cx.change(caller.caller(), change).await?;
    }
    let status = if is_delivered { "success" } else { "failure" };
    Ok(NotificationTestResult { status: status.to_owned(), response: response.text })
}

/// Builds the endpoint for a test or preview, from the stored endpoint `id` if there is one.
async fn build_trial_endpoint(
    cx: &Context,
    caller: &Identity,
    kind: Option<EndpointKind>,
    id: Option<&str>,
    input: &EndpointInput,
) -> Result<(Endpoint, Secrets), AppError> {
    let existing = id.map(|id| find_endpoint(cx, caller, kind, id)).transpose()?;
    let existing = existing.map(|existing| existing.endpoint);
    if let Some(existing) = &existing {
        allow_global(cx, caller, existing, Permission::CreateNotificationEndpointConfiguration)?;
    }
    let kind = existing.as_ref().map(|existing| existing.target.kind()).or(kind);
    let kind = kind.ok_or_else(|| AppError::invalid("kind: the endpoint type is required"))?;
    build_endpoint(cx, caller, kind, existing.as_ref(), input).await
}
