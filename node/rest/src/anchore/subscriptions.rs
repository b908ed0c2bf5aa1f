//! Subscriptions, and repositories to watch. Every method answers a list, also for one.

use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use kedge_api::anchore::subscriptions::{
    AddRepository, AddRepositoryQuery, AddSubscription, DeleteSubscription, GetSubscription,
    ListSubscriptions, ListSubscriptionsQuery, Operations, Subscription, SubscriptionRequest,
    SubscriptionUpdate, UpdateSubscription,
};
use kedge_app::App;
use kedge_app::identity::Identity;
use kedge_app::repositories::NewWatch;
use kedge_app::subscriptions::SubscriptionView;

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
    app: &App,
    caller: &Identity,
    ListSubscriptions { query }: ListSubscriptions,
) -> Result<Vec<Subscription>, Failure> {
    let ListSubscriptionsQuery { subscription_key, subscription_type } = query;
    let (key, kind) = (subscription_key.as_deref(), subscription_type.as_deref());
    let views = app.list_subscriptions(caller, key, kind).await?;
    Ok(views.into_iter().map(|view| subscription(caller, view)).collect())
}

async fn add_subscription(
    app: &App,
    caller: &Identity,
    AddSubscription { body }: AddSubscription,
) -> Result<Vec<Subscription>, Failure> {
    let SubscriptionRequest { subscription_key, subscription_value, subscription_type } = body;
    let named = (subscription_type.as_str(), subscription_key.as_str());
    let value = subscription_value.as_deref();
    let view = app.add_subscription(caller, named, value).await?;
    Ok(vec![subscription(caller, view)])
}

async fn get_subscription(
    app: &App,
    caller: &Identity,
    GetSubscription { subscription_id: id }: GetSubscription,
) -> Result<Vec<Subscription>, Failure> {
    let found = app.get_subscription(caller, &id)?;
    Ok(found.into_iter().map(|view| subscription(caller, view)).collect())
}

async fn update_subscription(
    app: &App,
    caller: &Identity,
    UpdateSubscription { subscription_id: id, body }: UpdateSubscription,
) -> Result<Vec<Subscription>, Failure> {
    let SubscriptionUpdate { subscription_value, active } = body;
    let value = subscription_value.as_deref();
    let view = app.update_subscription(caller, &id, active, value).await?;
    Ok(vec![subscription(caller, view)])
}

async fn delete_subscription(
    app: &App,
    caller: &Identity,
    DeleteSubscription { subscription_id: id }: DeleteSubscription,
) -> Result<(), Failure> {
    app.delete_subscription(caller, &id).await?;
    Ok(())
}

async fn add_repository(
    app: &App,
    caller: &Identity,
    AddRepository { query }: AddRepository,
) -> Result<Vec<Subscription>, Failure> {
    let AddRepositoryQuery { repository, auto_subscribe, dry_run, exclude_existing_tags } = query;
    let watch = NewWatch {
        repository,
        follows_tags: auto_subscribe,
        exclude_existing: exclude_existing_tags,
        choice: None,
        platforms: None,
    };
    let view = match dry_run.unwrap_or_default() {
        true => app.preview_watch(caller, &watch).await?.0,
        false => app.watch_repository(caller, &watch).await?,
    };
    Ok(vec![subscription(caller, view)])
}
