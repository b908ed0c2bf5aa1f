//! Watched repositories: their settings, their status and a preview of the cost of a watch.

use crate::Context;
use crate::assets::pushes;
use crate::assets::registries::parse_pattern;
use crate::assets::subscriptions::{SubscriptionView, parse_key, watch_value};
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use crate::limits::WATCH_TAGS_SHOWN_MAX;
use kedge_actors::runtime::fault::Fault;
use kedge_actors::watches::{Preview, choice};
use kedge_api::kedge::repositories::{
    Catalog, CatalogEntry, CatalogQuery, ListCatalog, ListRepositories, Operations, Repository,
    RepositoryList, TagSelection, WatchAnswer, WatchPreview, WatchRepository, WatchRequest,
};
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_cluster::Handle;
use kedge_model::permission::Permission;
use kedge_model::registry::best_fit;
use kedge_model::subscription::{
    Answer, Change, SubscriptionKind, SubscriptionState, SubscriptionTarget, TagChoice, Watch,
    WatchedRepository,
};
use kedge_state::registry;
use kedge_state::row::StateError;
use kedge_state::subscription::{self, EffectiveSubscription};
use std::collections::HashSet;

pub(super) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_repositories)
        .add(watch_repository)
        .add(pushes::create_registry_hook)
        .add(pushes::delete_registry_hook)
        .add_http(pushes::registry_notice)
        .add(list_catalog)
}

/// The requested settings of a watch, from either API. An absent setting keeps its stored value, or
/// has the default value in a new watch.
pub(super) struct WatchUpdate {
    /// `host[:port]/path`.
    pub repository: String,
    /// Analyze a tag again when it moves to another image.
    pub follows_tags: Option<bool>,
    /// The value of `follows_tags` in a new watch. Anchore's API has another default than kedge's.
    pub follows_by_default: bool,
    /// Skip the tags that the repository already has.
    pub exclude_existing: Option<bool>,
    pub choice: Option<TagChoice>,
    /// The platforms to select from an image index, as `os/architecture[/variant]`.
    pub platforms: Option<Vec<String>>,
}

/// Converts a watch. `last` is the result of the latest check, if there has been a check. `login`
/// names the registry entry that provides the credentials.
fn to_api_repository(
    subscription: EffectiveSubscription,
    last: Option<WatchedRepository>,
    login: Option<String>,
) -> Repository {
    let view = SubscriptionView { subscription, value: None };
    let subscription_id = view.id();
    let watch = view.subscription.watch.unwrap_or_default();
    let TagChoice { include, exclude, versions, newest } = watch.choice;
    let (checked_at, tag_count, selected_count, failure) = match last {
        Some(last) => (Some(last.checked_at), last.tag_count, last.chosen_count, last.failure),
        None => (None, 0, 0, None),
    };
    Repository {
        repository: view.subscription.place.name(),
        active: view.subscription.is_active,
        follow_tags: watch.follows_tags,
        tags: TagSelection { include, exclude, versions, newest },
        excludes_existing_tags: watch.existing.is_some(),
        platforms: watch.platforms.iter().map(ToString::to_string).collect(),
        login,
        tag_count,
        selected_count,
        checked_at,
        failure_code: failure.as_ref().map(|failure| failure.code.clone()),
        failure: failure.map(|failure| failure.message),
        subscription_id,
    }
}

/// Lists the watches by name, including inactive watches.
async fn list_repositories(
    cx: &Context,
    caller: &Identity,
    _: ListRepositories,
) -> Result<RepositoryList, AppError> {
    let account = caller.account.clone();
    let read = move |handle: &Handle| {
        handle.read(|view| {
            let registries = registry::list(view, &account)?;
            let rows = subscription::list(view, &account, SubscriptionKind::RepoUpdate)?;
            let rows = rows.into_iter().filter(|row| row.state != SubscriptionState::Deleted);
            rows.map(|row| {
                let SubscriptionTarget { registry, repository, .. } = &row.place;
                let login = best_fit(&registries, registry, repository);
                let login = login.map(|entry| entry.registry.clone());
                let last = subscription::repository(view, &account, &row.place)?;
                Ok::<_, StateError>((row.into(), last, login))
            })
            .collect::<Result<Vec<_>, _>>()
        })
    };
    let rows = cx.read_blocking(read).await?.into_iter();
    let repositories = rows.map(|(row, last, login)| to_api_repository(row, last, login));
    Ok(RepositoryList { repositories: repositories.collect() })
}

async fn list_catalog(
    cx: &Context,
    caller: &Identity,
    ListCatalog { query }: ListCatalog,
) -> Result<Catalog, AppError> {
    let CatalogQuery { pattern } = query;
    let (host, pattern) = parse_pattern(cx, caller, &pattern)?;
    let names = cx.system().registries().catalog(&caller.account, &host, pattern).await?;
    let account = caller.account.clone();
    let rows = cx.read_blocking(move |handle| {
        handle.read(|view| subscription::list(view, &account, SubscriptionKind::RepoUpdate))
    });
    let rows = rows.await?.into_iter().filter(|row| row.state != SubscriptionState::Deleted);
    let watched: HashSet<String> = rows.map(|row| row.place.name()).collect();
    let entries = names.into_iter().map(|name| {
        let repository = format!("{host}/{name}");
        CatalogEntry { has_watch: watched.contains(&repository), repository }
    });
    Ok(Catalog { repositories: entries.collect() })
}

async fn watch_repository(
    cx: &Context,
    caller: &Identity,
    WatchRepository { body }: WatchRepository,
) -> Result<WatchAnswer, AppError> {
    let WatchRequest { repository, follow_tags, exclude_existing_tags, tags, platforms, dry_run } =
        body;
    let choice = tags.map(|tags| {
        let TagSelection { include, exclude, versions, newest } = tags;
        TagChoice { include, exclude, versions, newest }
    });
    let update = WatchUpdate {
        repository,
        follows_tags: follow_tags,
        follows_by_default: true,
        exclude_existing: exclude_existing_tags,
        choice,
        platforms,
    };
    let (view, preview) = if dry_run {
        let (view, preview) = preview_watch(cx, caller, &update).await?;
        let preview = WatchPreview {
            tag_count: preview.tags.len() as u64,
            selected_count: preview.chosen.len() as u64,
            new_count: preview.new.len() as u64,
            new_tags: preview.new.into_iter().take(WATCH_TAGS_SHOWN_MAX).collect(),
            download_bytes: preview.download_bytes,
            requests_per_hour: preview.requests_hour,
        };
        (view, Some(preview))
    } else {
        (put_watch(cx, caller, &update).await?, None)
    };
    let subscription_id = view.id();
    let (repository, active) = (view.subscription.place.name(), view.subscription.is_active);
    Ok(WatchAnswer { repository, active, subscription_id, preview })
}

/// Returns the tags that a watch would select, and its cost, without storing anything.
pub(super) async fn preview_watch(
    cx: &Context,
    caller: &Identity,
    update: &WatchUpdate,
) -> Result<(SubscriptionView, Preview), AppError> {
    cx.allow(caller, Permission::CreateRepository)?;
    let (place, stored, watch) = merge_watch(cx, caller, update)?;
    let tags = fetch_tags(cx, caller, &place).await?;
    let mut preview = cx.system().watches().preview(&caller.account, &place, &watch, tags).await?;
    if update.exclude_existing == Some(true) {
        let new = std::mem::take(&mut preview.new);
        preview.chosen.retain(|tag| !new.contains(tag));
        preview.download_bytes = 0;
    }
    let now = cx.system().now();
    let subscription = EffectiveSubscription {
        kind: SubscriptionKind::RepoUpdate,
        place,
        is_active: stored.as_ref().is_some_and(|stored| stored.is_active),
        created_at: stored.map_or(now, |stored| stored.created_at),
        last_updated: now,
        watch: Some(watch.clone()),
    };
    let value = Some(watch_value(&watch, &preview.tags));
    Ok((SubscriptionView { subscription, value }, preview))
}

/// Creates or updates a watch, and activates it.
pub(super) async fn put_watch(
    cx: &Context,
    caller: &Identity,
    update: &WatchUpdate,
) -> Result<SubscriptionView, AppError> {
    cx.allow(caller, Permission::CreateRepository)?;
    let (place, _, mut watch) = merge_watch(cx, caller, update)?;
    let tags = fetch_tags(cx, caller, &place).await?;
    match update.exclude_existing {
        Some(true) => watch.existing = Some(store_existing(cx, caller, &place, &tags).await?),
        Some(false) => watch.existing = None,
        None => {}
    }
    let value = Some(watch_value(&watch, &tags));
    let change = Change::Put {
        account: caller.account.clone(),
        kind: SubscriptionKind::RepoUpdate,
        place,
        is_active: true,
        watch: Some(Box::new(watch)),
        create: None,
    };
    match cx.change(caller.caller(), change).await? {
        Answer::Subscription(row) => Ok(SubscriptionView { subscription: (*row).into(), value }),
        Answer::Done | Answer::Ignored => Err(AppError::unexpected("a subscription")),
    }
}

/// Returns the repository, its stored subscription, and the watch with `update` applied.
fn merge_watch(
    cx: &Context,
    caller: &Identity,
    update: &WatchUpdate,
) -> Result<(SubscriptionTarget, Option<EffectiveSubscription>, Watch), AppError> {
    let kind = SubscriptionKind::RepoUpdate;
    let place = parse_key(kind, &update.repository)?;
    let stored =
        cx.handle().read(|view| subscription::of_place(view, &caller.account, kind, &place))?;

    let new = || Watch { follows_tags: update.follows_by_default, ..Watch::default() };
    let mut watch = stored.as_ref().and_then(|stored| stored.watch.clone()).unwrap_or_else(new);
    if let Some(follows_tags) = update.follows_tags {
        watch.follows_tags = follows_tags;
    }
    if let Some(selection) = &update.choice {
        choice::check(selection)
            .map_err(|text| AppError::invalid(format!("version range: {text}")))?;
        watch.choice = selection.clone();
    }
    if let Some(platforms) = &update.platforms {
        let parsed: Result<Vec<Platform>, _> = platforms.iter().map(|text| text.parse()).collect();
        watch.platforms =
            parsed.map_err(|error| AppError::invalid(format!("platforms: {error}")))?;
    }
    Ok((place, stored, watch))
}

/// Lists the repository's tags. An empty list or a registry error results in 404.
async fn fetch_tags(
    cx: &Context,
    caller: &Identity,
    place: &SubscriptionTarget,
) -> Result<Vec<String>, AppError> {
    // The API contract fixes the beginning of this message.
    let no_tags = |reason: &str| {
        let name = place.name();
        let text = format!("no tags could be added from input regrepo ({name}){reason}");
        AppError::not_found("repository_without_tags", text)
    };
    match cx.system().watches().tags(&caller.account, place).await {
        Ok(tags) if tags.is_empty() => Err(no_tags("")),
        Ok(tags) => Ok(tags),
        Err(Fault { status: 500, message, .. }) => Err(AppError::internal(message)),
        Err(fault) => Err(no_tags(&format!(": {}", fault.message))),
    }
}

/// Stores the names of the tags to skip as a blob. Tags that the watch already tracks are omitted.
async fn store_existing(
    cx: &Context,
    caller: &Identity,
    place: &SubscriptionTarget,
    tags: &[String],
) -> Result<Digest, AppError> {
    let account = &caller.account;
    let seen = cx.handle().read(|view| subscription::watched_tags(view, account, place))?;
    let seen: HashSet<&str> = seen.iter().map(|(tag, _)| tag.as_str()).collect();
    let mut unseen: Vec<&str> =
        tags.iter().map(String::as_str).filter(|tag| !seen.contains(tag)).collect();
    unseen.sort_unstable();
    Ok(cx.system().put_blob(unseen.join("\n").into_bytes()).await?)
}
