//! The policy editor. The unsaved document travels in the form, so the server keeps no draft.

use super::conflict::{self, Origin};
use super::draft::{self, Draft};
use super::rule::Language;
use super::sentence::{self, items, text};
use super::{json as document, preview, problems};
use crate::form::Form;
use crate::limits::ALLOWLIST_ROWS_MAX;
use crate::page::{Content, PageError, Visit, if_allowed};
use futures::join;
use kedge_api::anchore::policies::{
    DeletePolicy, GetPolicy, PolicyDetailQuery, UpdatePolicy, UpdatePolicyQuery,
};
use kedge_api::anchore::system::DescribePolicy;
use kedge_api::kedge::policies::ListPolicyVersions;
use minijinja::context;
use minijinja::value::Serde;
use serde_json::{Value, json};
use tokio::sync::Mutex;

const VIEWS: [&str; 4] = ["rules", "scope", "allowlists", "json"];

/// Held from reading a policy until it is written, because the API has no conditional update.
static UPDATE_LOCK: Mutex<()> = Mutex::const_new(());

fn is_save(action: &str) -> bool {
    action == "save" || action.starts_with("overwrite ")
}

/// Returns a policy's record as JSON, so that fields unknown to the console are kept.
pub(super) async fn record(visit: &Visit, id: &str) -> Result<Value, PageError> {
    let query = PolicyDetailQuery { detail: Some(true) };
    visit.client.call_as(GetPolicy { policy_id: id.to_owned(), query }).await
}

async fn language(visit: &Visit) -> Result<Language, PageError> {
    visit.client.call_as::<Value>(DescribePolicy {}).await.map(Language::new)
}

/// Returns the tab that has the open entry, or else the requested tab.
fn view(visit: &Visit, open: &str) -> &'static str {
    let requested = match visit.form() {
        Some(form) => form.action().strip_prefix("view ").unwrap_or(form.text("view")),
        None => visit.query("view").unwrap_or_default(),
    };
    let name = match open.split('/').nth(1) {
        None | Some("name") => requested,
        Some("rule_sets") => "rules",
        Some("allowlists") => "allowlists",
        Some(_) => "scope",
    };
    VIEWS.into_iter().find(|view| *view == name).unwrap_or("rules")
}

/// Returns the sentence of each rule of each rule set.
fn sentences(language: &Language, document: &Value) -> Vec<Vec<Value>> {
    let now = jiff::Timestamp::now().to_string();
    let rule = |rule: &Value| {
        let check = sentence::check_of(&language.checks, rule);
        let until = text(&rule["warn_until"]);
        let until = until.parse::<jiff::Timestamp>().map_or(until.to_owned(), |it| it.to_string());
        json!({"spans": sentence::describe(check, rule), "is_postponed": until > now})
    };
    let sets = items(&document["rule_sets"]).iter();
    sets.map(|set| items(&set["rules"]).iter().map(rule).collect()).collect()
}

pub(crate) async fn show(visit: Visit) -> Content {
    let id = visit.param("id");
    let (record, language, versions) = join!(
        record(&visit, id),
        language(&visit),
        visit.client.call(ListPolicyVersions { policy_id: id.to_owned() }),
    );
    let (record, language, versions) =
        (record?, language?, if_allowed(versions)?.unwrap_or_default().versions);
    let form = visit.form().filter(|form| form.is_checked("document"));
    let draft = form.map(|form| draft::of(form, &language));
    let is_json =
        |form: &&Form| form.text("view") == "json" && !form.action().starts_with("postpone");
    let typed = form.filter(|form| is_json(form) || matches!(draft, Some(Err(_))));
    let Draft { document: shown, mut open } = match draft {
        Some(Ok(draft)) => draft,
        Some(Err(_)) => Draft { document: Value::Null, open: String::new() },
        None => Draft { document: record["policy"].clone(), open: String::new() },
    };
    let text = typed.map_or_else(|| document::write(&shown), |it| it.text("document").to_owned());
    let mut problems = problems::find(&visit, &text).await?;
    let error = problems.iter().find(|problem| !problem.is_warning);
    let action = form.map_or("", Form::action);
    if let Some(error) = error.filter(|_| is_save(action) && typed.is_none()) {
        open.clone_from(&error.owner);
    }
    // The forms need the structure of a version 2 document.
    let has_forms = shown["rule_sets"].is_array() && !problems.iter().any(|it| it.is_structural);
    let view = if has_forms { view(&visit, &open) } else { "json" };
    let has_errors = error.is_some();
    if view == "json" {
        for problem in &mut problems {
            problem.find_line(&text);
        }
    }
    let preview = match action == "preview" && !has_errors {
        true => Some(preview::load(&visit, &shown).await),
        false => None,
    };
    let rule = shown.pointer(&open).filter(|_| open.contains("/rules/"));
    let version = versions.first().map_or(0, |latest| latest.version);
    let origin = Origin::new(form, version, &record["policy"], &shown);
    let conflict = origin.conflict(&visit, &record["policy"]).await;
    Ok(context! {
        origin => Serde(origin),
        conflict => conflict.map(Serde),
        is_changed => shown != record["policy"],
        policy => Serde(&record),
        latest => versions.first().map(Serde),
        version_count => versions.len(),
        view,
        text,
        has_forms,
        has_errors,
        problems => Serde(problems),
        preview_error => preview.as_ref().and_then(|it| it.as_ref().err()).map(PageError::value),
        preview => preview.and_then(Result::ok).map(Serde),
        editor => rule.map(|rule| Serde(language.editor(rule))),
        open,
        checks => Serde(&language.checks),
        sentences => Serde(sentences(&language, &shown)),
        rows_max => ALLOWLIST_ROWS_MAX,
        document => Serde(&shown),
    })
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let policy_id = visit.param("id").to_owned();
    match form.action() {
        action if is_save(action) => {
            let document = draft::of(&form, &language(&visit).await?)?.document;
            let _guard = UPDATE_LOCK.lock().await;
            let mut record = record(&visit, &policy_id).await?;
            conflict::check(&form, &record["policy"], &document)?;
            record["policy"] = document;
            let query = UpdatePolicyQuery::default();
            visit.client.call_with_json(UpdatePolicy { policy_id, query }, &record).await?;
            let view = VIEWS.into_iter().find(|view| *view == form.text("view")).unwrap_or("rules");
            Ok(format!("/policies/{}?done=saved&view={view}", visit.segment("id")))
        }
        "activate" => {
            let _guard = UPDATE_LOCK.lock().await;
            let mut record = record(&visit, &policy_id).await?;
            record["active"] = json!(true);
            let query = UpdatePolicyQuery { active: Some(true) };
            visit.client.call_with_json(UpdatePolicy { policy_id, query }, &record).await?;
            Ok("/policies?done=activated".to_owned())
        }
        "delete" => {
            visit.client.send(DeletePolicy { policy_id }).await?;
            Ok("/policies?done=deleted".to_owned())
        }
        _ if form.is_checked("document") => Err(PageError::Draft),
        _ => Err(PageError::method_not_allowed()),
    }
}
