//! Subscriptions as the contract has them. A tag that was analysed has some without anybody making
//! them; `kedge_state::subscription` says which.

pub(crate) mod anchore;

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use crate::limits::SUBSCRIPTIONS_LISTED_MAX;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kedge_artifact::reference::Reference;
use kedge_model::command::entities::{Answer as EntityAnswer, Change as EntityChange};
use kedge_model::command::{Command, Response};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::subscription::{Answer, Change, SubscriptionKind, SubscriptionTarget, Watch};
use kedge_state::row::StateError;
use kedge_state::subscription::{self, EffectiveSubscription};
use kedge_state::tag::TagName;
use serde_json::{Value, json};

/// A subscription with what its `subscription_value` says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SubscriptionView {
    /// The subscription.
    pub subscription: EffectiveSubscription,
    /// JSON text about the tags of a watched repository.
    pub value: Option<String>,
}

impl SubscriptionView {
    /// Names it in paths.
    pub(crate) fn id(&self) -> String {
        subscription_id(self.subscription.kind, &self.subscription.place)
    }
}

/// Names a subscription in paths. Clients treat it as opaque.
pub(crate) fn subscription_id(kind: SubscriptionKind, place: &SubscriptionTarget) -> String {
    URL_SAFE_NO_PAD.encode(format!("{}:{}", kind.as_str(), place.key()))
}

fn read_id(id: &str) -> Option<(SubscriptionKind, SubscriptionTarget)> {
    let text = String::from_utf8(URL_SAFE_NO_PAD.decode(id).ok()?).ok()?;
    let (kind, key) = text.split_once(':')?;
    let kind = SubscriptionKind::parse(kind)?;
    Some((kind, read_key(kind, key).ok()?))
}

/// Reads the key of a subscription: a repository, or a tag of one.
pub(crate) fn read_key(kind: SubscriptionKind, key: &str) -> Result<SubscriptionTarget, AppError> {
    let reference: Reference =
        key.parse().map_err(|error| AppError::invalid(format!("subscription_key: {error}")))?;
    if reference.digest.is_some() {
        return Err(AppError::invalid("subscription_key must not contain a digest"));
    }
    let Reference { registry, repository, tag, .. } = reference;
    if kind != SubscriptionKind::RepoUpdate {
        return Ok(SubscriptionTarget { registry, repository, tag: tag.unwrap_or_default() });
    }
    // The reference has a tag also where the text has none.
    let last = key.rsplit('/').next().unwrap_or(key);
    if key.contains('/') && last.contains(':') {
        return Err(AppError::invalid("subscription_key of repo_update must not contain a tag"));
    }
    Ok(SubscriptionTarget { registry, repository, tag: String::new() })
}

fn read_kind(text: &str) -> Result<SubscriptionKind, AppError> {
    SubscriptionKind::parse(text).ok_or_else(|| {
        let shown: String = text.chars().take(60).collect();
        // The contract fixes this text.
        AppError::invalid(format!("{shown} is not a supported subscription type"))
    })
}

/// What clients read of a watched repository, as text.
pub(crate) fn watch_value(watch: &Watch, tags: &[String]) -> String {
    let latest = tags.iter().find(|tag| *tag == "latest").or_else(|| tags.first());
    json!({
        "autosubscribe": watch.follows_tags,
        "lookuptag": latest,
        "repotags": tags,
        "tagcount": tags.len(),
    })
    .to_string()
}

/// What a client's `subscription_value` asks of a watch.
fn read_value(kind: SubscriptionKind, value: Option<&str>) -> Result<Option<bool>, AppError> {
    let Some(text) = value.filter(|text| !text.is_empty()) else { return Ok(None) };
    if kind != SubscriptionKind::RepoUpdate {
        return Err(AppError::invalid("only repo_update has a subscription_value"));
    }
    let value: Value = serde_json::from_str(text).map_err(|error| {
        AppError::invalid(format!("subscription_value is not valid JSON: {error}"))
    })?;
    match value.get("autosubscribe") {
        None => Ok(None),
        Some(follows) => follows.as_bool().map(Some).ok_or_else(|| {
            AppError::invalid("autosubscribe in subscription_value must be true or false")
        }),
    }
}

fn not_found() -> AppError {
    let text = "subscription not found in DB";
    Rejection::new(RejectionCode::SubscriptionNotFound, text).into()
}

pub(crate) async fn change_subscription(
    cx: &Context,
    caller: &Identity,
    change: Change,
) -> Result<Answer, AppError> {
    let command = Command::Entity(Box::new(EntityChange::Subscription(change)));
    if let Response::Entity(answer) = cx.propose(caller.caller(), command).await?
        && let EntityAnswer::Subscription(answer) = *answer
    {
        return Ok(answer);
    }
    Err(AppError::unexpected("a subscription"))
}

/// Activates the `tag_update` subscription of a tag that was just added.
pub(crate) async fn watch_tag(
    cx: &Context,
    caller: &Identity,
    name: TagName,
) -> Result<(), AppError> {
    let (registry, repository, tag) = name;
    let place = SubscriptionTarget { registry, repository, tag };
    let (account, kind) = (caller.account.clone(), SubscriptionKind::TagUpdate);
    let known = cx.handle().read(|view| subscription::of_place(view, &account, kind, &place))?;
    if known.is_some_and(|known| known.is_active) {
        return Ok(());
    }
    let change = Change::Put { account, kind, place, is_active: true, watch: None, create: None };
    match change_subscription(cx, caller, change).await {
        // The image is already queued. Released nodes accept the request even if the caller may
        // not subscribe or the account has no room, so neither case is an error.
        Err(AppError::Rejected(rejection))
            if matches!(rejection.code, RejectionCode::Forbidden | RejectionCode::Limit) =>
        {
            tracing::warn!(error = %rejection, "failed to subscribe to the added tag");
            Ok(())
        }
        result => result.map(drop),
    }
}

fn subscription_view(
    cx: &Context,
    caller: &Identity,
    subscription: EffectiveSubscription,
) -> Result<SubscriptionView, StateError> {
    let value = match &subscription.watch {
        Some(watch) => {
            let (account, place) = (&caller.account, &subscription.place);
            let seen = cx.handle().read(|view| subscription::watched_tags(view, account, place))?;
            let there = seen.into_iter().filter(|(_, seen)| !seen.is_gone);
            Some(watch_value(watch, &there.map(|(tag, _)| tag).collect::<Vec<_>>()))
        }
        None => None,
    };
    Ok(SubscriptionView { subscription, value })
}

/// Subscriptions of the account, by what they are about.
///
/// # Errors
/// 400 for an unknown type, or when there are too many for one answer; 403.
pub(crate) async fn list_subscriptions(
    cx: &Context,
    caller: &Identity,
    key: Option<&str>,
    kind: Option<&str>,
) -> Result<Vec<SubscriptionView>, AppError> {
    cx.allow(caller, Permission::ListSubscriptions)?;
    let kind = kind.map(read_kind).transpose()?;
    let account = caller.account.clone();
    let found = if let Some(key) = key {
        let is_wanted = |it: &EffectiveSubscription| kind.is_none_or(|kind| it.kind == kind);
        // A key that no subscription can have has none.
        let of_tag = read_key(SubscriptionKind::TagUpdate, key).ok();
        let of_repository = read_key(SubscriptionKind::RepoUpdate, key).ok();
        let mut found = Vec::new();
        for place in of_tag.into_iter().chain(of_repository) {
            let of_place = cx.handle().read(|view| subscription::of_tag(view, &account, &place))?;
            found.extend(of_place.into_iter().filter(is_wanted));
        }
        found
    } else {
        let all = cx.read_blocking(move |handle| {
            handle.read(|view| subscription::all(view, &account, kind, SUBSCRIPTIONS_LISTED_MAX))
        });
        all.await?.ok_or_else(|| {
            AppError::invalid(format!(
                "more than {SUBSCRIPTIONS_LISTED_MAX} subscriptions match; filter by \
                 subscription_type or subscription_key"
            ))
        })?
    };
    let views = found.into_iter().map(|it| subscription_view(cx, caller, it));
    Ok(views.collect::<Result<_, _>>()?)
}

/// One subscription; none when there is none, as the contract has it.
///
/// # Errors
/// 403.
pub(crate) fn get_subscription(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<Option<SubscriptionView>, AppError> {
    cx.allow(caller, Permission::GetSubscription)?;
    let Some((kind, place)) = read_id(id) else { return Ok(None) };
    let account = &caller.account;
    let found = cx.handle().read(|view| subscription::of_place(view, account, kind, &place))?;
    Ok(found.map(|found| subscription_view(cx, caller, found)).transpose()?)
}

/// Makes a subscription, active.
///
/// # Errors
/// 400 for an unknown type or a malformed key, 403, 409 when there is one.
pub(crate) async fn add_subscription(
    cx: &Context,
    caller: &Identity,
    (kind, key): (&str, &str),
    value: Option<&str>,
) -> Result<SubscriptionView, AppError> {
    cx.allow(caller, Permission::CreateSubscription)?;
    let kind = read_kind(kind)?;
    let place = read_key(kind, key)?;
    let follows_tags = read_value(kind, value)?.unwrap_or_default();
    let is_watch = kind == SubscriptionKind::RepoUpdate;
    let watch = is_watch.then(|| Box::new(Watch { follows_tags, ..Watch::default() }));
    let account = caller.account.clone();
    let (is_active, create) = (true, Some(true));
    let change = Change::Put { account, kind, place, is_active, watch, create };
    changed(cx, caller, change).await
}

/// Switches a subscription on or off, or changes how a repository is watched.
///
/// # Errors
/// 400, 403, 404.
pub(crate) async fn update_subscription(
    cx: &Context,
    caller: &Identity,
    id: &str,
    active: Option<bool>,
    value: Option<&str>,
) -> Result<SubscriptionView, AppError> {
    cx.allow(caller, Permission::UpdateSubscription)?;
    let (kind, place) = read_id(id).ok_or_else(not_found)?;
    let account = caller.account.clone();
    let known = cx.handle().read(|view| subscription::of_place(view, &account, kind, &place))?;
    let known = known.ok_or_else(not_found)?;
    let follows_tags = read_value(kind, value)?;
    let watch = known.watch.map(|watch| {
        let follows_tags = follows_tags.unwrap_or(watch.follows_tags);
        Box::new(Watch { follows_tags, ..watch })
    });
    let (is_active, create) = (active.unwrap_or(known.is_active), Some(false));
    let change = Change::Put { account, kind, place, is_active, watch, create };
    changed(cx, caller, change).await
}

async fn changed(
    cx: &Context,
    caller: &Identity,
    change: Change,
) -> Result<SubscriptionView, AppError> {
    match change_subscription(cx, caller, change).await? {
        Answer::Subscription(row) => Ok(subscription_view(cx, caller, (*row).into())?),
        Answer::Done | Answer::Ignored => Err(AppError::unexpected("a subscription")),
    }
}

/// Deletes a subscription. Images stay.
///
/// # Errors
/// 403, 404.
pub(crate) async fn delete_subscription(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<(), AppError> {
    cx.allow(caller, Permission::DeleteSubscription)?;
    let (kind, place) = read_id(id).ok_or_else(not_found)?;
    let account = caller.account.clone();
    change_subscription(cx, caller, Change::Delete { account, kind, place }).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_names_one_subscription() {
        let place = read_key(SubscriptionKind::TagUpdate, "alpine:3.19").unwrap();
        assert_eq!(place.key(), "docker.io/library/alpine:3.19");
        let id = subscription_id(SubscriptionKind::TagUpdate, &place);
        assert_eq!(read_id(&id), Some((SubscriptionKind::TagUpdate, place)));
        for bad in ["", "x", "a/b", &URL_SAFE_NO_PAD.encode("nothing:alpine")] {
            assert_eq!(read_id(bad), None, "{bad}");
        }
    }

    #[test]
    fn repositories_have_no_tag_and_tags_have_one() {
        let repository = |key: &str| read_key(SubscriptionKind::RepoUpdate, key);
        for (key, expect) in [
            ("alpine", "docker.io/library/alpine"),
            ("localhost:5000/app", "localhost:5000/app"),
            ("docker.io/library/alpine", "docker.io/library/alpine"),
        ] {
            assert_eq!(repository(key).unwrap().key(), expect);
        }
        assert_eq!(repository("q.io/app:1").unwrap_err().status(), 400);
        assert_eq!(repository("https://q.io/app").unwrap_err().status(), 400);
    }

    #[test]
    fn values_say_whether_tags_are_followed() {
        let read = |text| read_value(SubscriptionKind::RepoUpdate, text).unwrap();
        assert_eq!(read(Some(r#"{"autosubscribe": true, "tagcount": 2}"#)), Some(true));
        assert_eq!((read(Some("")), read(Some("{}"))), (None, None));
        for (kind, text) in [
            (SubscriptionKind::RepoUpdate, "{"),
            (SubscriptionKind::RepoUpdate, r#"{"autosubscribe": 1}"#),
            (SubscriptionKind::TagUpdate, "{}"),
        ] {
            assert_eq!(read_value(kind, Some(text)).unwrap_err().status(), 400);
        }
        assert_eq!(
            read_kind("alerts").unwrap_err().to_string(),
            "alerts is not a supported subscription type"
        );
    }
}
