//! The API browser, generated from the node's OpenAPI document. It lists all operations, shows one
//! operation's parameters and bodies, and has a form to try it (`trial`).

mod trial;

use crate::form::Form;
use crate::page::{Content, PageError, Visit};
use crate::words;
use kedge_api::anchore::system::GetOpenapi;
use minijinja::context;
use minijinja::value::Serde;
use serde_json::{Value, json};
use trial::Trial;

fn operations(document: &Value) -> Vec<Value> {
    let paths = document["paths"].as_object().into_iter().flatten();
    let operations = paths.flat_map(|(path, methods)| {
        let methods = methods.as_object().into_iter().flatten();
        methods.map(move |(method, operation)| describe(path, method, operation))
    });
    operations.collect()
}

/// Returns the operation selected in the query.
fn chosen(visit: &Visit, operations: &[Value]) -> Option<Value> {
    let id = visit.query("operation")?;
    operations.iter().find(|operation| operation["id"] == id).cloned()
}

pub(crate) async fn show(visit: Visit) -> Content {
    let document = visit.client.call(GetOpenapi {}).await?;
    let mut operations = operations(&document);
    let chosen = chosen(&visit, &operations);
    let wanted = visit.query("q").unwrap_or_default().to_lowercase();
    operations.retain(|operation| matches_search(operation, &wanted));
    // The response is not stored, so the request is sent while rendering the page.
    let tried = match (&chosen, visit.form()) {
        (Some(operation), Some(form)) if visit.is_draft() => {
            Some(send(&visit, Trial::of(operation, form)?).await?)
        }
        _ => None,
    };
    let schemas = &document["components"]["schemas"];
    let body = chosen.as_ref().and_then(|operation| operation["body"].as_str());
    let skeleton = body.map(|name| trial::skeleton(&schemas[name]));
    let schema = visit.query("schema").and_then(|name| Some((name, schemas.get(name)?)));
    let schema = schema.map(|(name, schema)| {
        context! { name, text => serde_json::to_string_pretty(schema).unwrap_or_default() }
    });
    Ok(context! {
        operations => Serde(operations),
        chosen => chosen.map(Serde),
        schema,
        skeleton,
        tried,
    })
}

async fn send(visit: &Visit, trial: Trial) -> Content {
    let Trial { method, path, body } = trial;
    let (status, bytes) = visit.client.exchange(method, &path, body).await?;
    let (text, is_cut) = words::document(&bytes);
    Ok(
        context! { path, status => status.to_string(), is_good => status.is_success(), text, is_cut },
    )
}

/// Validates the form. If it is valid, [`show`] sends the request.
pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    if form.action() != "try" {
        return Err(PageError::method_not_allowed());
    }
    let document = visit.client.call(GetOpenapi {}).await?;
    let operation = chosen(&visit, &operations(&document)).ok_or_else(PageError::not_found)?;
    Trial::of(&operation, &form).and(Err(PageError::Draft))
}

fn matches_search(operation: &Value, wanted: &str) -> bool {
    let texts = ["method", "path", "summary", "id", "tag"].map(|name| operation[name].as_str());
    wanted.is_empty()
        || texts.into_iter().flatten().any(|text| text.to_lowercase().contains(wanted))
}

fn describe(path: &str, method: &str, operation: &Value) -> Value {
    let answers = operation["responses"].as_object().into_iter().flatten();
    let answers = answers.map(|(status, answer)| {
        json!({ "status": status, "text": answer["description"], "schema": named(&answer["content"]) })
    });
    json!({
        "path": path,
        "method": method.to_uppercase(),
        "id": operation["operationId"],
        "tag": operation["tags"][0],
        "summary": operation["summary"],
        "parameters": operation["parameters"],
        "body": named(&operation["requestBody"]["content"]),
        "takes_body": operation["requestBody"].is_object(),
        "can_try": trial::is_possible(operation),
        "answers": answers.collect::<Vec<Value>>(),
    })
}

/// Returns the name of a body's schema, if it has one.
fn named(content: &Value) -> Option<&str> {
    let schema = &content.as_object()?.values().next()?["schema"];
    let reference = schema["$ref"].as_str().or_else(|| schema["items"]["$ref"].as_str())?;
    reference.rsplit('/').next()
}
