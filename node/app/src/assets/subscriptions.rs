//! Subscriptions to tags and repositories.
//!
//! An analyzed tag has implicit subscriptions, which `kedge_state::subscription` defines. The API
//! contract requires a list in the response even for a single subscription.

mod alerts;

use crate::Context;
use crate::assets::repositories::{self, WatchUpdate};
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use crate::limits::SUBSCRIPTIONS_LISTED_MAX;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kedge_api::anchore::subscriptions::{
    AddRepository, AddRepositoryQuery, AddSubscription, DeleteSubscription, GetSubscription,
    ListSubscriptions, ListSubscriptionsQuery, Operations, Subscription, SubscriptionRequest,
    SubscriptionUpdate, UpdateSubscription,
};
use kedge_artifact::reference::Reference;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::subscription::{Answer, Change, SubscriptionKind, SubscriptionTarget, Watch};
use kedge_state::row::StateError;
use kedge_state::subscription::{self, EffectiveSubscription};
use kedge_state::tag::TagName;
use serde_json::{Value, json};

pub(super) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_subscriptions)
        .add(add_subscription)
        .add(get_subscription)
        .add(update_subscription)
        .add(delete_subscription)
        .add(add_repository)
}

pub(super) struct SubscriptionView {
    pub subscription: EffectiveSubscription,
    /// The `subscription_value`: JSON that describes the tags of a watched repository.
    pub value: Option<String>,
}

impl SubscriptionView {
    pub(super) fn id(&self) -> String {
        encode_id(self.subscription.kind, &self.subscription.place)
    }
}

fn to_api_subscription(caller: &Identity, view: SubscriptionView) -> Subscription {
    let subscription_id = view.id();
    let SubscriptionView { subscription: row, value } = view;
    Subscription {
        subscription_key: row.place.key(),
        subscription_type: row.kind.as_str().to_owned(),
        subscription_value: value,
        account_name: caller.account.0.clone(),
        active: row.is_active,
        subscription_id,
        created_at: row.created_at,
        last_updated: row.last_updated,
    }
}

/// Returns the ID that identifies a subscription in URL paths. Clients treat it as opaque.
fn encode_id(kind: SubscriptionKind, place: &SubscriptionTarget) -> String {
    URL_SAFE_NO_PAD.encode(format!("{}:{}", kind.as_str(), place.key()))
}

fn parse_id(id: &str) -> Option<(SubscriptionKind, SubscriptionTarget)> {
    let text = String::from_utf8(URL_SAFE_NO_PAD.decode(id).ok()?).ok()?;
    let (kind, key) = text.split_once(':')?;
    let kind = SubscriptionKind::parse(kind)?;
    Some((kind, parse_key(kind, key).ok()?))
}

/// Parses a `subscription_key`: a repository for `repo_update`, otherwise a tag.
pub(super) fn parse_key(kind: SubscriptionKind, key: &str) -> Result<SubscriptionTarget, AppError> {
    let reference: Reference =
        key.parse().map_err(|error| AppError::invalid(format!("subscription_key: {error}")))?;
    if reference.digest.is_some() {
        return Err(AppError::invalid("subscription_key must not contain a digest"));
    }
    let Reference { registry, repository, tag, .. } = reference;
    if kind != SubscriptionKind::RepoUpdate {
        return Ok(SubscriptionTarget { registry, repository, tag: tag.unwrap_or_default() });
    }
    // Parsing adds a default tag, so only the text shows whether the key has a tag.
    let last = key.rsplit('/').next().unwrap_or(key);
    if key.contains('/') && last.contains(':') {
        return Err(AppError::invalid("subscription_key of repo_update must not contain a tag"));
    }
    Ok(SubscriptionTarget { registry, repository, tag: String::new() })
}

fn parse_kind(text: &str) -> Result<SubscriptionKind, AppError> {
    SubscriptionKind::parse(text).ok_or_else(|| {
        let truncated: String = text.chars().take(60).collect();
        // The API contract fixes this message.
        AppError::invalid(format!("{truncated} is not a supported subscription type"))
    })
}

/// Returns the `subscription_value` of a watched repository.
pub(super) fn watch_value(watch: &Watch, tags: &[String]) -> String {
    let latest = tags.iter().find(|tag| *tag == "latest").or_else(|| tags.first());
    json!({
        "autosubscribe": watch.follows_tags,
        "lookuptag": latest,
        "repotags": tags,
        "tagcount": tags.len(),
    })
    .to_string()
}

/// Returns the `autosubscribe` setting in a request's `subscription_value`.
fn parse_value(kind: SubscriptionKind, value: Option<&str>) -> Result<Option<bool>, AppError> {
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

/// Activates the `tag_update` subscription of a tag that was just added.
pub(crate) async fn watch_tag(
    cx: &Context,
    caller: &Identity,
    name: TagName,
) -> Result<(), AppError> {
    let (registry, repository, tag) = name;
    let place = SubscriptionTarget { registry, repository, tag };
    let (account, kind) = (caller.account.clone(), SubscriptionKind::TagUpdate);
    let stored = cx.handle().read(|view| subscription::of_place(view, &account, kind, &place))?;
    if stored.is_some_and(|stored| stored.is_active) {
        return Ok(());
    }
    let change = Change::Put { account, kind, place, is_active: true, watch: None, create: None };
    match cx.change(caller.caller(), change).await {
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

fn load_view(
    cx: &Context,
    caller: &Identity,
    subscription: EffectiveSubscription,
) -> Result<SubscriptionView, StateError> {
    let value = match &subscription.watch {
        Some(watch) => {
            let (account, place) = (&caller.account, &subscription.place);
            let seen = cx.handle().read(|view| subscription::watched_tags(view, account, place))?;
            let present = seen.into_iter().filter(|(_, seen)| !seen.is_gone);
            Some(watch_value(watch, &present.map(|(tag, _)| tag).collect::<Vec<_>>()))
        }
        None => None,
    };
    Ok(SubscriptionView { subscription, value })
}

async fn list_subscriptions(
    cx: &Context,
    caller: &Identity,
    ListSubscriptions { query }: ListSubscriptions,
) -> Result<Vec<Subscription>, AppError> {
    let ListSubscriptionsQuery { subscription_key, subscription_type } = query;
    if subscription_type.as_deref() == Some(alerts::TYPE) {
        return Ok(subscription_key
            .iter()
            .map(|key| alerts::subscription(cx, caller, key))
            .collect());
    }

    let kind = subscription_type.as_deref().map(parse_kind).transpose()?;
    let account = caller.account.clone();
    let found = if let Some(key) = &subscription_key {
        let matches_kind = |it: &EffectiveSubscription| kind.is_none_or(|kind| it.kind == kind);
        // An invalid key matches no subscription and is not an error.
        let of_tag = parse_key(SubscriptionKind::TagUpdate, key).ok();
        let of_repository = parse_key(SubscriptionKind::RepoUpdate, key).ok();
        let mut found = Vec::new();
        for place in of_tag.into_iter().chain(of_repository) {
            let of_place = cx.handle().read(|view| subscription::of_tag(view, &account, &place))?;
            found.extend(of_place.into_iter().filter(matches_kind));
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
    let views = found.into_iter().map(|it| load_view(cx, caller, it));
    views.map(|view| Ok(to_api_subscription(caller, view?))).collect()
}

/// Returns an empty list for an unknown ID, as the API contract requires.
async fn get_subscription(
    cx: &Context,
    caller: &Identity,
    GetSubscription { subscription_id: id }: GetSubscription,
) -> Result<Vec<Subscription>, AppError> {
    if let Some(key) = alerts::key_of(&id) {
        return Ok(vec![alerts::subscription(cx, caller, &key)]);
    }

    let Some((kind, place)) = parse_id(&id) else { return Ok(Vec::new()) };
    let account = &caller.account;
    let found = cx.handle().read(|view| subscription::of_place(view, account, kind, &place))?;
    let Some(found) = found else { return Ok(Vec::new()) };
    Ok(vec![to_api_subscription(caller, load_view(cx, caller, found)?)])
}

async fn add_subscription(
    cx: &Context,
    caller: &Identity,
    AddSubscription { body }: AddSubscription,
) -> Result<Vec<Subscription>, AppError> {
    let SubscriptionRequest { subscription_key, subscription_value, subscription_type } = body;
    if subscription_type == alerts::TYPE {
        return Ok(vec![alerts::subscription(cx, caller, &subscription_key)]);
    }

    let kind = parse_kind(&subscription_type)?;
    let place = parse_key(kind, &subscription_key)?;
    let follows_tags = parse_value(kind, subscription_value.as_deref())?.unwrap_or_default();
    let is_watch = kind == SubscriptionKind::RepoUpdate;
    let watch = is_watch.then(|| Box::new(Watch { follows_tags, ..Watch::default() }));
    let account = caller.account.clone();
    let (is_active, create) = (true, Some(true));
    let change = Change::Put { account, kind, place, is_active, watch, create };
    put_subscription(cx, caller, change).await
}

async fn update_subscription(
    cx: &Context,
    caller: &Identity,
    UpdateSubscription { subscription_id: id, body }: UpdateSubscription,
) -> Result<Vec<Subscription>, AppError> {
    let SubscriptionUpdate { subscription_value, active } = body;
    if let Some(key) = alerts::key_of(&id) {
        let subscription = alerts::subscription(cx, caller, &key);
        return if active == Some(false) {
            Err(alerts::always_on())
        } else {
            Ok(vec![subscription])
        };
    }

    let (kind, place) = parse_id(&id).ok_or_else(not_found)?;
    let account = caller.account.clone();
    let stored = cx.handle().read(|view| subscription::of_place(view, &account, kind, &place))?;
    let stored = stored.ok_or_else(not_found)?;
    let follows_tags = parse_value(kind, subscription_value.as_deref())?;
    let watch = stored.watch.map(|watch| {
        let follows_tags = follows_tags.unwrap_or(watch.follows_tags);
        Box::new(Watch { follows_tags, ..watch })
    });
    let (is_active, create) = (active.unwrap_or(stored.is_active), Some(false));
    let change = Change::Put { account, kind, place, is_active, watch, create };
    put_subscription(cx, caller, change).await
}

async fn put_subscription(
    cx: &Context,
    caller: &Identity,
    change: Change,
) -> Result<Vec<Subscription>, AppError> {
    match cx.change(caller.caller(), change).await? {
        Answer::Subscription(row) => {
            let view = load_view(cx, caller, (*row).into())?;
            Ok(vec![to_api_subscription(caller, view)])
        }
        Answer::Done | Answer::Ignored => Err(AppError::unexpected("a subscription")),
    }
}

async fn delete_subscription(
    cx: &Context,
    caller: &Identity,
    DeleteSubscription { subscription_id: id }: DeleteSubscription,
) -> Result<(), AppError> {
    if alerts::key_of(&id).is_some() {
        return Err(alerts::always_on());
    }

    let (kind, place) = parse_id(&id).ok_or_else(not_found)?;
    let account = caller.account.clone();
    cx.change(caller.caller(), Change::Delete { account, kind, place }).await?;
    Ok(())
}

async fn add_repository(
    cx: &Context,
    caller: &Identity,
    AddRepository { query }: AddRepository,
) -> Result<Vec<Subscription>, AppError> {
    let AddRepositoryQuery { repository, auto_subscribe, dry_run, exclude_existing_tags } = query;
    let update = WatchUpdate {
        repository,
        follows_tags: auto_subscribe,
        follows_by_default: false,
        exclude_existing: exclude_existing_tags,
        choice: None,
        platforms: None,
    };
    let view = match dry_run.unwrap_or_default() {
        true => repositories::preview_watch(cx, caller, &update).await?.0,
        false => repositories::put_watch(cx, caller, &update).await?,
    };
    Ok(vec![to_api_subscription(caller, view)])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_round_trip() {
        let place = parse_key(SubscriptionKind::TagUpdate, "alpine:3.19").unwrap();
        assert_eq!(place.key(), "docker.io/library/alpine:3.19");
        let id = encode_id(SubscriptionKind::TagUpdate, &place);
        assert_eq!(parse_id(&id), Some((SubscriptionKind::TagUpdate, place)));
        for bad in ["", "x", "a/b", &URL_SAFE_NO_PAD.encode("nothing:alpine")] {
            assert_eq!(parse_id(bad), None, "{bad}");
        }
    }

    #[test]
    fn repository_keys_have_no_tag() {
        let repository = |key: &str| parse_key(SubscriptionKind::RepoUpdate, key);
        for (key, expected) in [
            ("alpine", "docker.io/library/alpine"),
            ("localhost:5000/app", "localhost:5000/app"),
            ("docker.io/library/alpine", "docker.io/library/alpine"),
        ] {
            assert_eq!(repository(key).unwrap().key(), expected);
        }
        assert_eq!(repository("q.io/app:1").unwrap_err().status(), 400);
        assert_eq!(repository("https://q.io/app").unwrap_err().status(), 400);
    }

    #[test]
    fn parses_autosubscribe_from_the_value() {
        let read = |text| parse_value(SubscriptionKind::RepoUpdate, text).unwrap();
        assert_eq!(read(Some(r#"{"autosubscribe": true, "tagcount": 2}"#)), Some(true));
        assert_eq!((read(Some("")), read(Some("{}"))), (None, None));
        for (kind, text) in [
            (SubscriptionKind::RepoUpdate, "{"),
            (SubscriptionKind::RepoUpdate, r#"{"autosubscribe": 1}"#),
            (SubscriptionKind::TagUpdate, "{}"),
        ] {
            assert_eq!(parse_value(kind, Some(text)).unwrap_err().status(), 400);
        }
        assert_eq!(
            parse_kind("builds").unwrap_err().to_string(),
            "builds is not a supported subscription type"
        );
    }
}
