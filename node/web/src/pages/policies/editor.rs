//! The policy editor, with form and JSON views and a preview of verdict changes.

use super::{draft, json as document};
use crate::form::Form;
use crate::page::{Content, PageError, Visit};
use futures::join;
use kedge_api::anchore::policies::{
    DeletePolicy, GetPolicy, PolicyDetailQuery, UpdatePolicy, UpdatePolicyQuery,
};
use kedge_api::anchore::system::DescribePolicy;
use kedge_api::kedge::policies::{PreviewPolicy, PreviewRequest};
use minijinja::value::Serde;
use minijinja::{Value as Shown, context};
use serde_json::value::to_raw_value;
use serde_json::{Value, json};

/// Maximum number of images listed in a preview. The counts include all images.
const CHANGES: usize = 50;

/// A validation error and its location.
struct ValidationError {
    place: String,
    text: String,
    line: usize,
}

/// Parses validation errors of the form `Class: place: text` or `line 3: text`.
fn mistakes(visit: &Visit, document: &str) -> Vec<ValidationError> {
    let read = |all: &String| {
        if let Some((line, text)) = all.strip_prefix("line ").and_then(|it| it.split_once(": ")) {
            let line = line.parse().unwrap_or(1);
            return ValidationError { place: String::new(), text: text.to_owned(), line };
        }
        let mut parts = all.splitn(3, ": ").skip(1);
        let place = parts.next().unwrap_or_default().to_owned();
        let text = parts.next().unwrap_or(all).to_owned();
        let line = document::line_of(document, &place);
        ValidationError { place, text, line }
    };
    visit.validation_errors().iter().map(read).collect()
}

/// Looks up a rule's gate and trigger in the policy specification.
fn describe<'a>(gates: &'a Value, rule: &Value) -> (&'a Value, &'a Value) {
    let named = |all: &'a Value, name: &Value| {
        let all = all.as_array().into_iter().flatten();
        all.into_iter().find(|it| it["name"] == *name).unwrap_or(&Value::Null)
    };
    let gate = named(gates, &rule["gate"]);
    (gate, named(&gate["triggers"], &rule["trigger"]))
}

/// Returns a rule's parameters: its trigger's parameters with their help text, followed by any
/// unknown parameters.
fn params(trigger: &Value, rule: &Value) -> Vec<Value> {
    let own: Vec<&Value> = rule["params"].as_array().into_iter().flatten().collect();
    let known = trigger["parameters"].as_array().into_iter().flatten();
    let mut all: Vec<Value> = known
        .map(|param| {
            let value = own.iter().find(|it| it["name"] == param["name"]).map(|it| &it["value"]);
            let mut shown = param.clone();
            shown["value"] = value.cloned().unwrap_or_else(|| json!(""));
            shown["options"] = match param["validator"]["type"].as_str() {
                Some("boolean") => json!(["true", "false"]),
                _ => param["validator"]["enum"].clone(),
            };
            shown
        })
        .collect();
    let is_known = |param: &&&Value| all.iter().any(|known| known["name"] == param["name"]);
    let others: Vec<Value> =
        own.iter().filter(|it| !is_known(it)).map(|it| (*it).clone()).collect();
    all.extend(others);
    all
}

fn rule(gates: &Value, rule: &Value, place: &str, mistakes: &[ValidationError]) -> Shown {
    let (gate, trigger) = describe(gates, rule);
    let wrong = mistakes.iter().filter(|it| it.place.starts_with(place));
    context! {
        gate => Serde(&rule["gate"]),
        trigger => Serde(&rule["trigger"]),
        action => rule["action"].as_str().unwrap_or_default().to_uppercase(),
        recommendation => rule["recommendation"].as_str(),
        about => trigger["description"].as_str().or(gate["description"].as_str()),
        params => Serde(params(trigger, rule)),
        mistakes => wrong.map(|it| it.text.clone()).collect::<Vec<String>>(),
    }
}

/// Returns a document's rule sets for display in the form.
fn rule_sets(gates: &Value, document: &Value, mistakes: &[ValidationError]) -> Vec<Shown> {
    let sets = document["rule_sets"].as_array().into_iter().flatten();
    let shown = sets.enumerate().map(|(set_index, set)| {
        let rules = set["rules"].as_array().into_iter().flatten().enumerate();
        let rules = rules.map(|(index, own)| {
            let place = format!("rule_sets[{set_index}].rules[{index}]");
            rule(gates, own, &place, mistakes)
        });
        let name = set["name"].as_str().or(set["id"].as_str());
        context! { id => Serde(&set["id"]), name, rules => rules.collect::<Vec<Shown>>() }
    });
    shown.collect()
}

/// Returns the requested policy's record as JSON, so that fields unknown to the console are kept.
async fn record(visit: &Visit, detail: Option<bool>) -> Result<Value, PageError> {
    let policy_id = visit.param("id").to_owned();
    visit.client.call_as(GetPolicy { policy_id, query: PolicyDetailQuery { detail } }).await
}

pub(crate) async fn show(visit: Visit) -> Content {
    let (record, gates) =
        join!(record(&visit, Some(true)), visit.client.call_as::<Value>(DescribePolicy {}));
    let (record, gates) = (record?, gates?);
    let stored = document::write(&record["policy"]);
    let typed = visit.form().filter(|form| form.is_checked("document"));
    let draft = typed.map(draft::of);
    let is_json = |form: &Form| match form.action() {
        "json" => true,
        "form" => false,
        _ => form.text("view") == "json",
    };
    // Invalid JSON can only be displayed as text.
    let (view, text, shown) = match (typed, draft) {
        (Some(form), Some(Ok(draft))) => {
            let is_text = is_json(form);
            let own = form.text("view") == "json" && form.action() != "form";
            let text = if own { form.text("document").to_owned() } else { document::write(&draft) };
            (if is_text { "json" } else { "form" }, text, draft)
        }
        (Some(form), _) => ("json", form.text("document").to_owned(), record["policy"].clone()),
        (None, _) => {
            let view = if visit.query("view") == Some("json") { "json" } else { "form" };
            (view, stored.clone(), record["policy"].clone())
        }
    };
    let mistakes = mistakes(&visit, &text);
    let is_changed = shown != record["policy"];
    let preview = match typed.filter(|form| form.action() == "preview" && visit.is_draft()) {
        Some(_) => Some(Serde(preview(&visit, &shown).await?)),
        None => None,
    };
    Ok(context! {
        policy => Serde(&record),
        view,
        text,
        is_changed,
        preview,
        gates => Serde(&gates),
        rule_sets => rule_sets(&gates, &shown, &mistakes),
        document => Serde(shown),
        mistakes => mistakes
            .into_iter()
            .map(|ValidationError { place, text, line }| context! { line, place, text })
            .collect::<Vec<Shown>>(),
    })
}

/// Previews the document's effect. The API caches the result for repeated requests.
async fn preview(visit: &Visit, document: &Value) -> Result<Value, PageError> {
    let policy = Some(to_raw_value(document).expect("a JSON value can be serialized"));
    let body = PreviewRequest { policy, limit: Some(CHANGES), ..Default::default() };
    visit.client.call_with_json(PreviewPolicy {}, &body).await
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let id = visit.segment("id");
    let policy_id = visit.param("id").to_owned();
    match form.action() {
        "save" => {
            let document = draft::of(&form)?;
            let mut record = record(&visit, None).await?;
            record["policy"] = document;
            let query = UpdatePolicyQuery::default();
            visit.client.call_with_json(UpdatePolicy { policy_id, query }, &record).await?;
            let view = if form.text("view") == "json" { "&view=json" } else { "" };
            Ok(format!("/policies/{id}?done=saved{view}"))
        }
        "activate" => {
            let mut record = record(&visit, Some(true)).await?;
            record["active"] = json!(true);
            let query = UpdatePolicyQuery { active: Some(true) };
            visit.client.call_with_json(UpdatePolicy { policy_id, query }, &record).await?;
            Ok("/policies?done=activated".to_owned())
        }
        "delete" => {
            visit.client.send(DeletePolicy { policy_id }).await?;
            Ok("/policies?done=deleted".to_owned())
        }
        "preview" => preview(&visit, &draft::of(&form)?).await.and(Err(PageError::Draft)),
        _ if form.is_checked("document") => draft::of(&form).and(Err(PageError::Draft)),
        _ => Err(PageError::method_not_allowed()),
    }
}
