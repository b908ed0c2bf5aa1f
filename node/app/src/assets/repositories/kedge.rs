//! Watched repositories, and notices of registries.

use crate::Context;
use crate::assets::pushes;
use crate::assets::repositories;
use crate::assets::repositories::{NewWatch, RepositoryView};
use crate::assets::subscriptions::SubscriptionView;
use crate::error::AppError;
use crate::handler::{Handlers, Request, parse_json};
use crate::identity::Identity;
use crate::limits::{NOTICE_BODY_BYTES_MAX, WATCH_TAGS_SHOWN_MAX};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::header::AUTHORIZATION;
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::repositories::{
    CreateRegistryHook, DeleteRegistryHook, ListRepositories, NoticeAnswer, NoticeQuery,
    Operations, RegistryHook, RegistryNotice, Repository, RepositoryList, TagSelection,
    WatchAnswer, WatchPreview, WatchRepository, WatchRequest,
};
use kedge_model::subscription::TagChoice;
use serde_json::Value;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_repositories)
        .add(watch_repository)
        .add(create_registry_hook)
        .add(delete_registry_hook)
        .add_http(registry_notice)
}

fn repository(view: RepositoryView) -> Repository {
    let RepositoryView { subscription, last, login } = view;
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

async fn list_repositories(
    cx: &Context,
    caller: &Identity,
    _: ListRepositories,
) -> Result<RepositoryList, AppError> {
    let views = repositories::list_repositories(cx, caller).await?;
    Ok(RepositoryList { repositories: views.into_iter().map(repository).collect() })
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
    let watch = NewWatch {
        repository,
        follows_tags: follow_tags,
        exclude_existing: exclude_existing_tags,
        choice,
        platforms,
    };
    let (view, preview) = if dry_run {
        let (view, preview) = repositories::preview_watch(cx, caller, &watch).await?;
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
        (repositories::watch_repository(cx, caller, &watch).await?, None)
    };
    let subscription_id = view.id();
    let (repository, active) = (view.subscription.place.name(), view.subscription.is_active);
    Ok(WatchAnswer { repository, active, subscription_id, preview })
}

async fn create_registry_hook(
    cx: &Context,
    caller: &Identity,
    _: CreateRegistryHook,
) -> Result<RegistryHook, AppError> {
    let secret = pushes::create_registry_hook(cx, caller).await?;
    let base = cx.options().base_url.trim_end_matches('/');
    let url = format!("{base}/kedge/v1/registry-notices?secret={secret}");
    Ok(RegistryHook { url: Secret::new(url), secret: Secret::new(secret) })
}

async fn delete_registry_hook(
    cx: &Context,
    caller: &Identity,
    _: DeleteRegistryHook,
) -> Result<(), AppError> {
    pushes::delete_registry_hook(cx, caller).await?;
    Ok(())
}

/// The secret in an `Authorization` header: a bearer's token, a password with any user name, or the
/// header as it is. Registries differ in what they let people set.
fn secret_of(header: &str) -> String {
    let (scheme, rest) = header.split_once(' ').unwrap_or(("", header));
    if scheme.eq_ignore_ascii_case("basic")
        && let Ok(login) = STANDARD.decode(rest.trim())
        && let Ok(login) = String::from_utf8(login)
        && let Some((_, password)) = login.split_once(':')
    {
        return password.to_owned();
    }
    rest.trim().to_owned()
}

async fn registry_notice(
    cx: &Context,
    mut request: Request,
    RegistryNotice { query }: RegistryNotice,
) -> Result<NoticeAnswer, AppError> {
    let NoticeQuery { secret } = query;
    let header = request.headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok());
    let secret = secret.map(Secret::into_text).or_else(|| header.map(secret_of));
    let body = request.read_body(NOTICE_BODY_BYTES_MAX, "push notifications").await?;
    let notice: Value = parse_json(&body)?;
    let noticed = pushes::registry_notice(cx, &secret.unwrap_or_default(), &notice).await?;
    Ok(NoticeAnswer { accepted: noticed.accepted as u64, ignored: noticed.ignored as u64 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_secret_comes_as_registries_send_it() {
        let basic = format!("Basic {}", STANDARD.encode("any:s.1"));
        for header in ["Bearer s.1", "bearer s.1", "s.1", &basic] {
            assert_eq!(secret_of(header), "s.1", "{header}");
        }
        assert_eq!(secret_of("Basic ???"), "???");
    }
}
