//! Watched repositories.

use crate::form::Form;
use crate::page::{Content, PageError, Visit};
use kedge_api::anchore::subscriptions::{
    DeleteSubscription, SubscriptionUpdate, UpdateSubscription,
};
use kedge_api::kedge::repositories::{
    ListRepositories, TagSelection, WatchRepository, WatchRequest,
};
use minijinja::context;
use minijinja::value::Serde;

pub(crate) async fn show(visit: Visit) -> Content {
    let list = visit.client.call(ListRepositories {}).await?;
    let edited = visit.query("edit").map(str::to_owned);
    let edited = list.repositories.iter().find(|row| Some(&row.repository) == edited.as_ref());
    let edited = edited.cloned().map(Serde);
    let preview = match visit.form().filter(|_| visit.is_draft()) {
        Some(form) => preview(&visit, form).await?,
        None => None,
    };
    Ok(context! { repositories => Serde(list.repositories), edited, preview })
}

/// Builds a watch request from a form.
fn watch(form: &Form, dry_run: bool) -> WatchRepository {
    let patterns = |name: &str| -> Vec<String> {
        form.text(name)
            .split([',', ' ', '\n'])
            .filter(|it| !it.is_empty())
            .map(str::to_owned)
            .collect()
    };
    let body = WatchRequest {
        repository: form.text("repository").to_owned(),
        follow_tags: Some(form.is_checked("follow_tags")),
        exclude_existing_tags: form.is_checked("exclude_existing").then_some(true),
        tags: Some(TagSelection {
            include: patterns("include"),
            exclude: patterns("exclude"),
            versions: form.text("versions").to_owned(),
            newest: form.text("newest").parse().unwrap_or_default(),
        }),
        platforms: Some(patterns("platforms")),
        dry_run,
    };
    WatchRepository { body }
}

/// Estimates the tags and cost of the watch in a form.
async fn preview(visit: &Visit, form: &Form) -> Result<Option<minijinja::Value>, PageError> {
    let answer = visit.client.call(watch(form, true)).await?;
    Ok(answer.preview.map(|it| minijinja::Value::from(Serde(it))))
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let subscription_id = form.text("id").to_owned();
    match form.action() {
        "preview" => {
            // Run the preview here too, so that an error is shown next to the form.
            preview(&visit, &form).await?;
            Err(PageError::Draft)
        }
        "add" => {
            visit.client.send(watch(&form, false)).await?;
            Ok("/repositories?done=saved".to_owned())
        }
        action @ ("watch" | "unwatch") => {
            let body = SubscriptionUpdate { active: Some(action == "watch"), ..Default::default() };
            visit.client.send(UpdateSubscription { subscription_id, body }).await?;
            Ok("/repositories?done=saved".to_owned())
        }
        "delete" => {
            visit.client.send(DeleteSubscription { subscription_id }).await?;
            Ok("/repositories?done=deleted".to_owned())
        }
        _ => Err(PageError::method_not_allowed()),
    }
}
