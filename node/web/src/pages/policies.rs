//! The policy list. `editor` edits one policy: `draft` applies form input to its document, `sentence`
//! and `rule` describe its rules, `problems` validates it, and `preview` shows its effect. `json`
//! formats a document, `conflict` detects concurrent edits, and `versions` shows the history.

mod conflict;
mod draft;
mod editor;
mod json;
mod preview;
mod problems;
mod rule;
mod sentence;
mod versions;

pub(crate) use editor::{act as act_on_one, show as one};
pub(crate) use versions::{act as go_back, show as versions};

use crate::client::encode;
use crate::form::Form;
use crate::limits::POLICY_ID_CHARS_MAX;
use crate::page::{Content, PageError, Visit, if_allowed};
use futures::join;
use kedge_api::anchore::policies::{AddPolicy, ListPolicies, PolicyDetailQuery};
use kedge_api::kedge::policies::ListPolicyPacks;
use minijinja::context;
use minijinja::value::Serde;
use sentence::{items, text};
use serde_json::{Value, json};

pub(crate) async fn list(visit: Visit) -> Content {
    let (policies, packs) = join!(
        visit.client.call(ListPolicies { query: PolicyDetailQuery { detail: Some(true) } }),
        visit.client.call(ListPolicyPacks {}),
    );
    let mut policies = policies?;
    policies.sort_by_cached_key(|policy| (!policy.active, policy.name.to_lowercase()));
    Ok(context! {
        policies => Serde(policies),
        packs => Serde(if_allowed(packs)?.map(|list| list.packs).unwrap_or_default()),
        details => Serde(visit.validation_errors()),
    })
}

/// Returns the document that a new policy starts from: `empty`, `copy:ID` or the ID of a pack.
async fn template(visit: &Visit, source: &str) -> Result<Value, PageError> {
    if source == "empty" {
        return Ok(json!({
            "id": "policy", "name": "New policy", "version": "2",
            "rule_sets": [{"id": "rules", "name": "Rules", "version": "2", "rules": []}],
            "mappings": [{
                "id": "all-images", "name": "All images", "registry": "*", "repository": "*",
                "image": {"type": "tag", "value": "*"},
                "rule_set_ids": ["rules"], "allowlist_ids": [],
            }],
        }));
    }
    if let Some(id) = source.strip_prefix("copy:") {
        let mut document = editor::record(visit, id).await?["policy"].take();
        document["name"] = format!("{} (copy)", text(&document["name"])).into();
        document["id"] = id_for(text(&document["name"])).into();
        return Ok(document);
    }
    let packs = visit.client.call_as::<Value>(ListPolicyPacks {}).await?;
    let pack = items(&packs["packs"]).iter().find(|pack| pack["id"] == source);
    let pack = pack.ok_or_else(PageError::not_found)?;
    let mut document = pack["policy"].clone();
    // The pack's description would become wrong when the rules change.
    document["description"] = format!("Created from the template “{}”", text(&pack["name"])).into();
    draft::cover_sources(&mut document);
    Ok(document)
}

/// Derives an ID that needs no quoting in a command.
fn id_for(name: &str) -> String {
    let words = name.split(|it: char| !it.is_ascii_alphanumeric()).filter(|it| !it.is_empty());
    let mut id = words.collect::<Vec<_>>().join("-").to_ascii_lowercase();
    id.truncate(POLICY_ID_CHARS_MAX);
    if id.is_empty() { "policy".to_owned() } else { id }
}

async fn unused_id(visit: &Visit, id: &str) -> Result<String, PageError> {
    let known = visit.client.call(ListPolicies { query: PolicyDetailQuery::default() }).await?;
    let is_free = |id: &String| known.iter().all(|policy| policy.policy_id != *id);
    let numbered = (2..known.len() + 2).map(|number| format!("{id}-{number}"));
    Ok(std::iter::once(id.to_owned()).chain(numbered).find(is_free).unwrap_or_default())
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    if form.action() != "add" {
        return Err(PageError::method_not_allowed());
    }
    // A template is preselected, so a pasted document takes precedence.
    let is_template = form.text("document").is_empty() && !form.text("ready").is_empty();
    let mut document = match is_template {
        true => template(&visit, form.text("ready")).await?,
        false => draft::parse(form.text("document"))?,
    };
    let name = form.optional("name").filter(|_| document.is_object());
    if is_template {
        let id = name.as_deref().map_or_else(|| text(&document["id"]).to_owned(), id_for);
        document["id"] = unused_id(&visit, &id).await?.into();
    }
    if let Some(name) = name {
        document["name"] = name.into();
    }
    let added = visit.client.call_with_json(AddPolicy {}, &document).await?;
    Ok(format!("/policies/{}", encode(text(&added["policy_id"]))))
}
