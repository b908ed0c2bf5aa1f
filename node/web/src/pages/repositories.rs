//! Watched repositories.

use crate::form::Form;
use crate::limits::ROWS_MAX;
use crate::page::{Content, PageError, Pagination, Visit, if_allowed};
use crate::pages::registries::{names, repository_pattern};
use futures::future::join_all;
use kedge_api::anchore::registries::ListRegistries;
use kedge_api::anchore::subscriptions::{
    DeleteSubscription, SubscriptionUpdate, UpdateSubscription,
};
use kedge_api::kedge::repositories::{
    CatalogQuery, ListCatalog, ListRepositories, TagSelection, WatchAnswer, WatchPreview,
    WatchRepository, WatchRequest,
};
use minijinja::value::Serde;
use minijinja::{Value, context};
use std::collections::BTreeSet;

/// Maximum number of repositories that one form lists and watches. Each needs registry requests.
const LISTED_MAX: usize = 200;
/// Number of repositories that are read from the registry concurrently.
const READS_AT_ONCE: usize = 4;
/// Maximum number of failed repositories that an error names.
const FAILURES_SHOWN_MAX: usize = 3;

pub(crate) async fn show(visit: Visit) -> Content {
    let list = visit.client.call(ListRepositories {}).await?.repositories;
    let edited = list.iter().find(|row| Some(row.repository.as_str()) == visit.query("edit"));
    let edited = edited.cloned().map(Serde);
    let registries = if_allowed(visit.client.call(ListRegistries {}).await)?.unwrap_or_default();
    let patterns: Vec<String> = registries.iter().map(repository_pattern).collect();
    let draft = match (visit.form(), visit.query("browse")) {
        (Some(form), _) => draft(&visit, form).await,
        (None, Some(pattern)) => catalog(&visit, pattern, None).await,
        (None, None) => Ok(context! {}),
    };
    let draft = draft.unwrap_or_else(|error| context! { error => error.value() });
    let (rows, part) = Pagination::of(&visit, list, ROWS_MAX);
    Ok(context! { repositories => Serde(rows), part => Serde(part), edited, patterns, draft })
}

/// Returns the pattern in a form, unless the form names a single repository.
fn pattern(form: &Form) -> Option<&str> {
    Some(form.text("repository")).filter(|text| text.contains('*'))
}

/// Returns the checked repositories, unless the form has no list for its current pattern.
fn selection(form: &Form) -> Option<BTreeSet<&str>> {
    let is_listed = pattern(form) == Some(form.text("listed"));
    is_listed.then(|| form.all("selected").take(LISTED_MAX).collect())
}

/// Returns the list and the preview for a form that is shown again.
async fn draft(visit: &Visit, form: &Form) -> Content {
    if pattern(form).is_some() {
        return catalog(visit, form.text("repository"), Some(form)).await;
    }
    if !visit.is_draft() {
        return Ok(context! {});
    }
    let answer = visit.client.call(watch(form, form.text("repository"), true)).await?;
    Ok(context! { preview => answer.preview.map(Serde) })
}

/// Lists the repositories that match a pattern. A pattern that was just entered selects all of them.
async fn catalog(visit: &Visit, pattern: &str, form: Option<&Form>) -> Content {
    let query = CatalogQuery { pattern: pattern.to_owned() };
    let mut entries = visit.client.call(ListCatalog { query }).await?.repositories;
    let match_count = entries.len();
    // Repeating the form then reaches the repositories beyond the limit.
    entries.sort_by_key(|entry| entry.has_watch);
    entries.truncate(LISTED_MAX);
    let checked = form.map_or_else(|| Some(BTreeSet::new()), selection);
    let checked = checked.filter(|_| form.is_none_or(|form| form.action() != "select-all"));
    let selected = entries.iter().filter(|entry| !entry.has_watch).map(|it| it.repository.clone());
    let selected: Vec<String> = selected
        .filter(|name| checked.as_ref().is_none_or(|checked| checked.contains(name.as_str())))
        .collect();
    let preview = match form.filter(|form| visit.is_draft() && form.action() != "select-all") {
        Some(form) if !selected.is_empty() => Some(total(send(visit, form, &selected, true).await)),
        Some(_) | None => None,
    };
    Ok(context! { pattern, entries => Serde(entries), match_count, selected, preview })
}

/// Adds up the previews of several repositories.
fn total(answers: Vec<Result<WatchAnswer, String>>) -> Value {
    let (mut sum, mut failures) = (WatchPreview::default(), Vec::new());
    for answer in answers {
        let preview = match answer {
            Ok(answer) => answer.preview.unwrap_or_default(),
            Err(failure) => {
                failures.push(failure);
                continue;
            }
        };
        sum.tag_count += preview.tag_count;
        sum.selected_count += preview.selected_count;
        sum.new_count += preview.new_count;
        sum.download_bytes = sum.download_bytes.saturating_add(preview.download_bytes);
        sum.requests_per_hour += preview.requests_per_hour;
    }
    context! { failures, ..Value::from(Serde(sum)) }
}

/// Watches or previews repositories. A failure does not skip the other repositories.
async fn send(
    visit: &Visit,
    form: &Form,
    repositories: &[String],
    dry_run: bool,
) -> Vec<Result<WatchAnswer, String>> {
    let mut calls = Vec::new();
    for repository in repositories {
        calls.push(visit.client.call(watch(form, repository, dry_run)));
    }
    let mut answers = Vec::new();
    while !calls.is_empty() {
        let batch: Vec<_> = calls.drain(..calls.len().min(READS_AT_ONCE)).collect();
        answers.extend(join_all(batch).await);
    }
    let describe = |error: PageError| error.value().get_attr("message").unwrap_or_default();
    answers.into_iter().map(|answer| answer.map_err(|error| describe(error).to_string())).collect()
}

/// Builds a watch request from a form.
fn watch(form: &Form, repository: &str, dry_run: bool) -> WatchRepository {
    let body = WatchRequest {
        repository: repository.to_owned(),
        follow_tags: Some(form.is_checked("follow_tags")),
        exclude_existing_tags: form.is_checked("exclude_existing").then_some(true),
        tags: Some(TagSelection {
            include: names(form.text("include")),
            exclude: names(form.text("exclude")),
            versions: form.text("versions").to_owned(),
            newest: form.text("newest").parse().unwrap_or_default(),
        }),
        platforms: Some(names(form.text("platforms"))),
        dry_run,
    };
    WatchRepository { body }
}

/// Watches the checked repositories. A pattern is always previewed first.
async fn watch_selection(visit: &Visit, form: &Form) -> Result<(), PageError> {
    let selected = selection(form).ok_or(PageError::Draft)?;
    let selected: Vec<String> = selected.into_iter().map(str::to_owned).collect();
    if selected.is_empty() {
        return Err(PageError::invalid("Select at least one repository."));
    }
    let answers = send(visit, form, &selected, false).await;
    let failures: Vec<String> = answers.into_iter().filter_map(Result::err).collect();
    if failures.is_empty() {
        return Ok(());
    }
    Err(PageError::invalid(&format!(
        "{} of {} repositories are now watched. The others failed and are still selected: {}",
        selected.len() - failures.len(),
        selected.len(),
        failures[..failures.len().min(FAILURES_SHOWN_MAX)].join("; "),
    )))
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let subscription_id = form.text("id").to_owned();
    match form.action() {
        "preview" | "select-all" => Err(PageError::Draft),
        "add" if pattern(&form).is_some() => {
            watch_selection(&visit, &form).await?;
            Ok("/repositories?done=saved".to_owned())
        }
        "add" | "edit" => {
            visit.client.send(watch(&form, form.text("repository"), false)).await?;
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
