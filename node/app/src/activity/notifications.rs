//! Notification endpoints, and what is sent to them.

pub(crate) mod anchore;
mod deliveries;
mod fields;
mod global;
pub(crate) mod kedge;
mod selectors;

pub(crate) use deliveries::{DeliveryFilter, DeliveryView};
pub(crate) use fields::EndpointFields;

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use kedge_artifact::time::Timestamp;
use kedge_model::command::entities::{self, Answer};
use kedge_model::command::{Command, Response};
use kedge_model::notification::{
    Answer as Told, Change, Endpoint, EndpointKind, EndpointState, KindState, Pace, Selector,
    SendResult,
};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::tokens::uuid_of;
use kedge_notify::message::Message;
use kedge_notify::sender::{self, Preview};
use kedge_notify::{Secrets, new_secret};
use kedge_state::notification;
use kedge_state::row::StateError;
use selectors::{checked, usual_selectors};

/// How often a change is tried that somebody else's came before.
const CHANGES_TRIED: usize = 3;

/// An endpoint as somebody writes it. What is `None` stays as it is; for a new one it is the usual.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct EndpointInput {
    /// Where it is.
    pub fields: EndpointFields,
    /// Whether it is told anything.
    pub is_enabled: Option<bool>,
    /// What it is told of. The ids of new ones are empty.
    pub selectors: Option<Vec<Selector>>,
    /// How often it is told.
    pub pace: Option<Pace>,
    /// Template of the title.
    pub title_template: Option<String>,
    /// Template of the text.
    pub body_template: Option<String>,
    /// Address of the console, for links.
    pub console_url: Option<String>,
}

/// An endpoint, and how it fares.
#[derive(Debug, Clone)]
pub(crate) struct EndpointView {
    /// The endpoint.
    pub endpoint: Endpoint,
    /// How it fares; `None` before it was first told anything.
    pub state: Option<EndpointState>,
}

/// What an endpoint said to a test.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Tested {
    /// Whether it took the message.
    pub is_taken: bool,
    /// Its words.
    pub answer: String,
}

/// That there is no such endpoint, or no such selector of it.
pub(crate) fn endpoint_not_found() -> AppError {
    let text = "notification endpoint not found";
    Rejection::new(RejectionCode::EndpointNotFound, text).into()
}

fn new_id() -> Result<String, AppError> {
    Ok(uuid_of(&format!("{:?}", random::<16>()?)))
}

fn random<const N: usize>() -> Result<[u8; N], AppError> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes)
        .map_err(|error| AppError::internal(format!("failed to generate random bytes: {error}")))?;
    Ok(bytes)
}

/// Whether each kind of endpoint is on.
///
/// # Errors
/// 403.
pub(crate) fn list_endpoint_kinds(
    cx: &Context,
    caller: &Identity,
) -> Result<Vec<KindState>, AppError> {
    cx.allow(caller, Permission::ListNotificationEndpoints)?;
    Ok(cx.handle().read(notification::kinds)?)
}

/// Switches a kind of endpoint on or off, for the whole system.
///
/// # Errors
/// 403.
pub(crate) async fn set_endpoint_kind(
    cx: &Context,
    caller: &Identity,
    kind: EndpointKind,
    is_enabled: bool,
) -> Result<KindState, AppError> {
    cx.allow_system(caller, Permission::UpdateNotificationEndpoint)?;
    let answer = notify(cx, caller, Change::SetKind { kind, is_enabled }).await?;
    let Told::Kind(state) = answer else {
        return Err(AppError::unexpected("a kind of notification endpoint"));
    };
    Ok(state)
}

/// The account's endpoints, of one kind or all, by description.
///
/// # Errors
/// 403.
pub(crate) async fn list_endpoints(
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

/// One endpoint, when it is of that kind.
///
/// # Errors
/// 403, 404.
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
    let found = cx.handle().read(|view| {
        let endpoint = notification::endpoint(view, account, id)?;
        Ok::<_, StateError>((endpoint, notification::state(view, account, id)?))
    })?;
    let (endpoint, state) = found;
    let is_of_kind = |it: &Endpoint| kind.is_none_or(|kind| it.target.kind() == kind);
    let endpoint = endpoint.filter(is_of_kind).ok_or_else(endpoint_not_found)?;
    Ok(EndpointView { endpoint, state })
}

/// An endpoint as it will be, with its secrets.
async fn drafted(
    cx: &Context,
    caller: &Identity,
    kind: EndpointKind,
    known: Option<&Endpoint>,
    input: &EndpointInput,
) -> Result<(Endpoint, Secrets), AppError> {
    let secrets = match known {
        Some(known) => cx.system().notifications().open(known)?,
        None => Secrets::default(),
    };
    let known = known.cloned();
    let (target, secrets) = input.fields.apply(kind, known.as_ref(), secrets)?;
    let selectors = match (&input.selectors, &known) {
        (Some(wanted), _) => wanted.iter().cloned().map(checked).collect::<Result<_, _>>()?,
        (None, Some(known)) => known.selectors.clone(),
        (None, None) => Vec::new(),
    };
    let or = |wanted: &Option<String>, known: Option<&String>| {
        wanted.as_ref().or(known).cloned().unwrap_or_default()
    };
    let stored = known.as_ref();
    let endpoint = Endpoint {
        account: caller.account.clone(),
        id: match stored {
            Some(known) => known.id.clone(),
            None => new_id()?,
        },
        description: or(&input.fields.description, stored.map(|it| &it.description)),
        target,
        sealed: Vec::new(),
        verify_tls: input.fields.verify_tls.or(stored.map(|it| it.verify_tls)).unwrap_or(true),
        is_enabled: input.is_enabled.or(stored.map(|it| it.is_enabled)).unwrap_or(true),
        selectors,
        pace: input.pace.clone().or(stored.map(|it| it.pace.clone())).unwrap_or_default(),
        title_template: or(&input.title_template, stored.map(|it| &it.title_template)),
        body_template: or(&input.body_template, stored.map(|it| &it.body_template)),
        console_url: or(&input.console_url, stored.map(|it| &it.console_url)),
        created_at: Timestamp(0),
        last_updated: Timestamp(0),
    };
    sender::check(&endpoint, &secrets).map_err(AppError::invalid)?;
    let console = &endpoint.console_url;
    if !console.is_empty() && kedge_notify::check_url(console).is_err() {
        let text = "console_url must be a URL such as https://kedge.example.com";
        return Err(AppError::invalid(text));
    }
    // Whoever writes a template hears of its mistakes now, and not when something happens.
    let message = Message::of(&deliveries::test(caller, cx.now(), random()?), console);
    let rendered = cx.system().notifications().render(&endpoint, &message).await?;
    rendered.map_err(AppError::invalid)?;
    Ok((endpoint, secrets))
}

async fn store(
    cx: &Context,
    caller: &Identity,
    (mut endpoint, secrets): (Endpoint, Secrets),
    before: Option<Timestamp>,
) -> Result<Endpoint, AppError> {
    let notifications = cx.system().notifications();
    endpoint.sealed = notifications.seal(&endpoint.account, &endpoint.id, &secrets)?;
    let change = Change::Put { endpoint: Box::new(endpoint), before };
    let Told::Endpoint(endpoint) = notify(cx, caller, change).await? else {
        return Err(AppError::unexpected("a notification endpoint"));
    };
    Ok(*endpoint)
}

/// Adds an endpoint. With `is_signed`, a webhook that programs read gets a secret to sign with, which is
/// answered now and never again.
///
/// # Errors
/// 400 for a wrong setting, 403.
pub(crate) async fn add_endpoint(
    cx: &Context,
    caller: &Identity,
    kind: EndpointKind,
    input: &EndpointInput,
    is_signed: bool,
) -> Result<(Endpoint, Option<String>), AppError> {
    cx.allow(caller, Permission::CreateNotificationEndpointConfiguration)?;
    let (endpoint, mut secrets) = drafted(cx, caller, kind, None, input).await?;
    global::allow_global(
        cx,
        caller,
        &endpoint,
        Permission::CreateNotificationEndpointConfiguration,
    )?;
    let mut made = None;
    if is_signed && kind == EndpointKind::Webhook && secrets.signing.is_empty() {
        secrets.signing = new_secret(random()?);
        made = Some(secrets.signing.clone());
    }
    Ok((store(cx, caller, (endpoint, secrets), None).await?, made))
}

/// What an endpoint is told of when nobody says otherwise.
///
/// # Errors
/// When there are no random bytes.
pub(crate) fn default_selectors() -> Result<Vec<Selector>, AppError> {
    usual_selectors().into_iter().map(checked).collect()
}

/// Changes an endpoint.
///
/// # Errors
/// 400 for a wrong setting, 403, 404, 409 when others change it all the time.
pub(crate) async fn update_endpoint(
    cx: &Context,
    caller: &Identity,
    (kind, id): (Option<EndpointKind>, &str),
    input: &EndpointInput,
) -> Result<Endpoint, AppError> {
    change_endpoint(cx, caller, kind, id, |_| Ok(input.clone())).await
}

/// Changes an endpoint by what it is now.
async fn change_endpoint(
    cx: &Context,
    caller: &Identity,
    kind: Option<EndpointKind>,
    id: &str,
    change: impl Fn(&Endpoint) -> Result<EndpointInput, AppError> + Send + Sync,
) -> Result<Endpoint, AppError> {
    let permission = Permission::UpdateNotificationEndpointConfiguration;
    cx.allow(caller, permission)?;
    for tried in 1.. {
        let known = find_endpoint(cx, caller, kind, id)?.endpoint;
        global::allow_global(cx, caller, &known, permission)?;
        let input = change(&known)?;
        let drafted = drafted(cx, caller, known.target.kind(), Some(&known), &input).await?;
        global::allow_global(cx, caller, &drafted.0, permission)?;
        match store(cx, caller, drafted, Some(known.last_updated)).await {
            Err(AppError::Rejected(rejection))
                if rejection.code == RejectionCode::EndpointChanged && tried < CHANGES_TRIED =>
            {
                cx.confirm().await?;
            }
            other => return other,
        }
    }
    Err(endpoint_not_found())
}

/// Gives a webhook another secret to sign with; the one before signs too until the next change of it.
///
/// # Errors
/// 403, 404.
pub(crate) async fn renew_signing_secret(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<String, AppError> {
    let secret = new_secret(random()?);
    let fields = EndpointFields { signing_secret: Some(secret.clone()), ..Default::default() };
    let input = EndpointInput { fields, ..Default::default() };
    update_endpoint(cx, caller, (Some(EndpointKind::Webhook), id), &input).await?;
    Ok(secret)
}

/// Deletes an endpoint, with what is on its way to it.
///
/// # Errors
/// 403, 404.
pub(crate) async fn delete_endpoint(
    cx: &Context,
    caller: &Identity,
    kind: Option<EndpointKind>,
    id: &str,
) -> Result<(), AppError> {
    cx.allow(caller, Permission::DeleteNotificationEndpointConfiguration)?;
    let known = find_endpoint(cx, caller, kind, id)?.endpoint;
    global::allow_global(cx, caller, &known, Permission::DeleteNotificationEndpointConfiguration)?;
    let change = Change::Delete { account: known.account, id: known.id };
    notify(cx, caller, change).await.map(drop)
}

/// Adds a selector, or puts one in the place of another.
///
/// # Errors
/// 400 for a wrong one, 403, 404.
pub(crate) async fn put_selector(
    cx: &Context,
    caller: &Identity,
    kind: EndpointKind,
    id: &str,
    selector: Selector,
) -> Result<Selector, AppError> {
    let is_new = selector.id.is_empty();
    let selector = checked(selector)?;
    let change = |known: &Endpoint| {
        let mut selectors = known.selectors.clone();
        match selectors.iter_mut().find(|known| known.id == selector.id) {
            Some(known) => *known = selector.clone(),
            None if is_new => selectors.push(selector.clone()),
            None => return Err(endpoint_not_found()),
        }
        Ok(EndpointInput { selectors: Some(selectors), ..Default::default() })
    };
    change_endpoint(cx, caller, Some(kind), id, change).await?;
    Ok(selector)
}

/// Deletes a selector.
///
/// # Errors
/// 403, 404.
pub(crate) async fn delete_selector(
    cx: &Context,
    caller: &Identity,
    kind: EndpointKind,
    id: &str,
    selector: &str,
) -> Result<(), AppError> {
    let change = |known: &Endpoint| {
        let mut selectors = known.selectors.clone();
        selectors.retain(|known| known.id != selector);
        if selectors.len() == known.selectors.len() {
            return Err(endpoint_not_found());
        }
        Ok(EndpointInput { selectors: Some(selectors), ..Default::default() })
    };
    change_endpoint(cx, caller, Some(kind), id, change).await.map(drop)
}

/// Sends a test to an endpoint: to a stored one, or to one that is only described. What of a stored one
/// is described counts instead.
///
/// # Errors
/// 400 for a wrong setting, 403, 404. That an endpoint does not take it is an answer.
pub(crate) async fn test_endpoint(
    cx: &Context,
    caller: &Identity,
    (kind, id): (Option<EndpointKind>, Option<&str>),
    input: &EndpointInput,
) -> Result<Tested, AppError> {
    cx.allow(caller, Permission::CreateNotificationEndpointConfiguration)?;
    let (endpoint, secrets) = described(cx, caller, kind, id, input).await?;
    let delivery = deliveries::test(caller, cx.now(), random()?);
    let mut message = Message::of(&delivery, &endpoint.console_url);
    // A test is not kept.
    let kept = message.url.rfind('/').unwrap_or_default();
    message.url.truncate(kept);
    let answer = cx.system().notifications().send(&endpoint, &secrets, &message).await?;
    let is_stored = id.is_some() && *input == EndpointInput::default();
    if is_stored && answer.result == SendResult::Delivered {
        // What waits for it goes now, and not when its rest ends.
        let change = Change::Wake { account: endpoint.account, id: endpoint.id };
        notify(cx, caller, change).await?;
    }
    Ok(Tested { is_taken: answer.result == SendResult::Delivered, answer: answer.text })
}

async fn described(
    cx: &Context,
    caller: &Identity,
    kind: Option<EndpointKind>,
    id: Option<&str>,
    input: &EndpointInput,
) -> Result<(Endpoint, Secrets), AppError> {
    let known = id.map(|id| find_endpoint(cx, caller, kind, id)).transpose()?;
    let known = known.map(|known| known.endpoint);
    if let Some(known) = &known {
        global::allow_global(
            cx,
            caller,
            known,
            Permission::CreateNotificationEndpointConfiguration,
        )?;
    }
    let kind = known.as_ref().map(|known| known.target.kind()).or(kind);
    let kind = kind.ok_or_else(|| AppError::invalid("kind: the endpoint type is required"))?;
    drafted(cx, caller, kind, known.as_ref(), input).await
}

/// What an endpoint would be sent for an example, and what templates have to do with.
///
/// # Errors
/// 400 for a wrong setting or template, 403, 404.
pub(crate) async fn preview_endpoint(
    cx: &Context,
    caller: &Identity,
    kind: Option<EndpointKind>,
    id: Option<&str>,
    input: &EndpointInput,
) -> Result<(Preview, Message), AppError> {
    cx.allow(caller, Permission::CreateNotificationEndpointConfiguration)?;
    let (endpoint, _) = described(cx, caller, kind, id, input).await?;
    let delivery = deliveries::imagined(caller, cx.now());
    let message = Message::of(&delivery, &endpoint.console_url);
    let rendered = cx.system().notifications().render(&endpoint, &message).await?;
    let preview = sender::preview(&endpoint, &message, rendered.map_err(AppError::invalid)?);
    Ok((preview, message))
}

async fn notify(cx: &Context, caller: &Identity, change: Change) -> Result<Told, AppError> {
    let command = Command::Entity(Box::new(entities::Change::Notification(change)));
    if let Response::Entity(answer) = cx.propose(caller.caller(), command).await?
        && let Answer::Notification(answer) = *answer
    {
        return Ok(answer);
    }
    Err(AppError::unexpected("a notification"))
}
