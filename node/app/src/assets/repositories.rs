//! Watched repositories: what is watched, how it fares, and what it would cost.

pub(crate) mod kedge;

use crate::Context;
use crate::assets::subscriptions;
use crate::assets::subscriptions::{SubscriptionView, read_key, watch_value};
use crate::error::AppError;
use crate::identity::Identity;
use kedge_actors::runtime::fault::Fault;
use kedge_actors::watches::{Preview, choice};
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

/// How a repository shall be watched. What is absent stays as it is, or is the default for a new one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct NewWatch {
    /// `host[:port]/path`.
    pub repository: String,
    /// Analyse tags again when they move.
    pub follows_tags: Option<bool>,
    /// Leave the tags alone that are there now.
    pub exclude_existing: Option<bool>,
    /// Which tags count.
    pub choice: Option<TagChoice>,
    /// Platforms of an index, `os/architecture[/variant]`.
    pub platforms: Option<Vec<String>>,
}

/// A watched repository.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RepositoryView {
    /// The subscription.
    pub subscription: EffectiveSubscription,
    /// How the last look went; `None` before the first one.
    pub last: Option<WatchedRepository>,
    /// The registry entry whose login is used; `None` without one.
    pub login: Option<String>,
}

/// Watched repositories of the account, by name, those that are switched off too.
///
/// # Errors
/// 403.
pub(crate) async fn list_repositories(
    cx: &Context,
    caller: &Identity,
) -> Result<Vec<RepositoryView>, AppError> {
    cx.allow(caller, Permission::ListSubscriptions)?;
    let account = caller.account.clone();
    let read = move |handle: &Handle| {
        handle.read(|view| {
            let registries = registry::list(view, &account)?;
            let rows = subscription::list(view, &account, SubscriptionKind::RepoUpdate)?;
            let rows = rows.into_iter().filter(|row| row.state != SubscriptionState::Deleted);
            rows.map(|row| {
                let SubscriptionTarget { registry, repository, .. } = &row.place;
                let login = best_fit(&registries, registry, repository);
                Ok::<_, StateError>(RepositoryView {
                    login: login.map(|entry| entry.registry.clone()),
                    last: subscription::repository(view, &account, &row.place)?,
                    subscription: row.into(),
                })
            })
            .collect::<Result<Vec<_>, _>>()
        })
    };
    cx.read_blocking(read).await
}

/// What watching a repository would find and cost. Changes nothing.
///
/// # Errors
/// 400, 403, 404 when the registry has no tags of it.
pub(crate) async fn preview_watch(
    cx: &Context,
    caller: &Identity,
    new: &NewWatch,
) -> Result<(SubscriptionView, Preview), AppError> {
    cx.allow(caller, Permission::CreateRepository)?;
    let (place, known, watch) = wanted(cx, caller, new)?;
    let tags = tags(cx, caller, &place).await?;
    let mut preview = cx.system().watches().preview(&caller.account, &place, &watch, tags).await?;
    if new.exclude_existing == Some(true) {
        let new = std::mem::take(&mut preview.new);
        preview.chosen.retain(|tag| !new.contains(tag));
        preview.download_bytes = 0;
    }
    let now = cx.system().now();
    let subscription = EffectiveSubscription {
        kind: SubscriptionKind::RepoUpdate,
        place,
        is_active: known.as_ref().is_some_and(|known| known.is_active),
        created_at: known.map_or(now, |known| known.created_at),
        last_updated: now,
        watch: Some(watch.clone()),
    };
    let value = Some(watch_value(&watch, &preview.tags));
    Ok((SubscriptionView { subscription, value }, preview))
}

/// Watches a repository, or changes how it is watched. Its tags are analysed from now on.
///
/// # Errors
/// 400, 403, 404 when the registry has no tags of it.
pub(crate) async fn watch_repository(
    cx: &Context,
    caller: &Identity,
    new: &NewWatch,
) -> Result<SubscriptionView, AppError> {
    cx.allow(caller, Permission::CreateRepository)?;
    let (place, _, mut watch) = wanted(cx, caller, new)?;
    let tags = tags(cx, caller, &place).await?;
    match new.exclude_existing {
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
    match subscriptions::change_subscription(cx, caller, change).await? {
        Answer::Subscription(row) => Ok(SubscriptionView { subscription: (*row).into(), value }),
        Answer::Done | Answer::Ignored => Err(AppError::unexpected("a subscription")),
    }
}

/// The repository, its subscription as it is, and the watch that is wanted.
fn wanted(
    cx: &Context,
    caller: &Identity,
    new: &NewWatch,
) -> Result<(SubscriptionTarget, Option<EffectiveSubscription>, Watch), AppError> {
    let kind = SubscriptionKind::RepoUpdate;
    let place = read_key(kind, &new.repository)?;
    let known =
        cx.handle().read(|view| subscription::of_place(view, &caller.account, kind, &place))?;
    let mut watch = known.as_ref().and_then(|known| known.watch.clone()).unwrap_or_default();
    if let Some(follows_tags) = new.follows_tags {
        watch.follows_tags = follows_tags;
    }
    if let Some(wanted) = &new.choice {
        choice::check(wanted)
            .map_err(|text| AppError::invalid(format!("version range: {text}")))?;
        watch.choice = wanted.clone();
    }
    if let Some(platforms) = &new.platforms {
        let read = platforms.iter().map(|text| text.parse::<Platform>()).collect();
        let read: Result<Vec<Platform>, _> = read;
        watch.platforms = read.map_err(|error| AppError::invalid(format!("platforms: {error}")))?;
    }
    Ok((place, known, watch))
}

async fn tags(
    cx: &Context,
    caller: &Identity,
    place: &SubscriptionTarget,
) -> Result<Vec<String>, AppError> {
    // The contract fixes how this text begins.
    let none = |why: &str| {
        let name = place.name();
        let text = format!("no tags could be added from input regrepo ({name}){why}");
        AppError::not_found("repository_without_tags", text)
    };
    match cx.system().watches().tags(&caller.account, place).await {
        Ok(tags) if tags.is_empty() => Err(none("")),
        Ok(tags) => Ok(tags),
        Err(Fault { status: 500, message, .. }) => Err(AppError::internal(message)),
        Err(fault) => Err(none(&format!(": {}", fault.message))),
    }
}

/// Stores the names of the tags that are to be left alone: those that were not seen before.
async fn store_existing(
    cx: &Context,
    caller: &Identity,
    place: &SubscriptionTarget,
    tags: &[String],
) -> Result<kedge_artifact::digest::Digest, AppError> {
    let account = &caller.account;
    let seen = cx.handle().read(|view| subscription::watched_tags(view, account, place))?;
    let seen: HashSet<&str> = seen.iter().map(|(tag, _)| tag.as_str()).collect();
    let mut left: Vec<&str> =
        tags.iter().map(String::as_str).filter(|tag| !seen.contains(tag)).collect();
    left.sort_unstable();
    Ok(cx.system().put_blob(left.join("\n").into_bytes()).await?)
}
