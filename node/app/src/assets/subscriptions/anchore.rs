//! Subscriptions, and repositories to watch. Every method answers a list, also for one.

use crate::Context;
use crate::assets::repositories;
use crate::assets::repositories::NewWatch;
use crate::assets::subscriptions;
use crate::assets::subscriptions::SubscriptionView;
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use kedge_api::anchore::subscriptions::{
    AddRepository, AddRepositoryQuery, AddSubscription, DeleteSubscription, GetSubscription,
    ListSubscriptions, ListSubscriptionsQuery, Operations, Subscription, SubscriptionRequest,
    SubscriptionUpdate, UpdateSubscription,
};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_subscriptions)
        .add(add_subscription)
        .add(get_subscription)
        .add(update_subscription)
        .add(delete_subscription)
        .add(add_repository)
}

fn subscription(caller: &Identity, view: SubscriptionView) -> Subscription {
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

async fn list_subscriptions(
    cx: &Context,
    caller: &Identity,
    ListSubscriptions { query }: ListSubscriptions,
) -> Result<Vec<Subscription>, AppError> {
    let ListSubscriptionsQuery { subscription_key, subscription_type } = query;
    let (key, kind) = (subscription_key.as_deref(), subscription_type.as_deref());
    let views = subscriptions::list_subscriptions(cx, caller, key, kind).await?;
    Ok(views.into_iter().map(|view| subscription(caller, view)).collect())
}

async fn add_subscription(
    cx: &Context,
    caller: &Identity,
    AddSubscription { body }: AddSubscription,
) -> Result<Vec<Subscription>, AppError> {
    let SubscriptionRequest { subscription_key, subscription_value, subscription_type } = body;
    let named = (subscription_type.as_str(), subscription_key.as_str());
    let value = subscription_value.as_deref();
    let view = subscriptions::add_subscription(cx, caller, named, value).await?;
    Ok(vec![subscription(caller, view)])
}

async fn get_subscription(
    cx: &Context,
    caller: &Identity,
    GetSubscription { subscription_id: id }: GetSubscription,
) -> Result<Vec<Subscription>, AppError> {
    let found = subscriptions::get_subscription(cx, caller, &id)?;
    Ok(found.into_iter().map(|view| subscription(caller, view)).collect())
}

async fn update_subscription(
    cx: &Context,
    caller: &Identity,
    UpdateSubscription { subscription_id: id, body }: UpdateSubscription,
) -> Result<Vec<Subscription>, AppError> {
    let SubscriptionUpdate { subscription_value, active } = body;
    let value = subscription_value.as_deref();
    let view = subscriptions::update_subscription(cx, caller, &id, active, value).await?;
    Ok(vec![subscription(caller, view)])
}

async fn delete_subscription(
    cx: &Context,
    caller: &Identity,
    DeleteSubscription { subscription_id: id }: DeleteSubscription,
) -> Result<(), AppError> {
    subscriptions::delete_subscription(cx, caller, &id).await?;
    Ok(())
}

async fn add_repository(
    cx: &Context,
    caller: &Identity,
    AddRepository { query }: AddRepository,
) -> Result<Vec<Subscription>, AppError> {
    let AddRepositoryQuery { repository, auto_subscribe, dry_run, exclude_existing_tags } = query;
    let watch = NewWatch {
        repository,
        follows_tags: auto_subscribe,
        exclude_existing: exclude_existing_tags,
        choice: None,
        platforms: None,
    };
    let view = match dry_run.unwrap_or_default() {
        true => repositories::preview_watch(cx, caller, &watch).await?.0,
        false => repositories::watch_repository(cx, caller, &watch).await?,
    };
    Ok(vec![subscription(caller, view)])
}
