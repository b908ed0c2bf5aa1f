//! The policy list. `editor` edits one policy, `draft` applies form input to its document, `json`
//! formats the document, and `versions` shows its history.

mod draft;
mod editor;
mod json;
mod versions;

pub(crate) use editor::{act as act_on_one, show as one};
pub(crate) use versions::{act as go_back, show as versions};

use crate::client::encode;
use crate::form::Form;
use crate::page::{Content, PageError, Visit};
use futures::join;
use kedge_api::anchore::policies::{AddPolicy, ListPolicies, PolicyDetailQuery};
use kedge_api::kedge::policies::ListPolicyPacks;
use minijinja::context;
use minijinja::value::Serde;
use serde_json::Value;

pub(crate) async fn list(visit: Visit) -> Content {
    let (policies, packs) = join!(
        visit.client.call(ListPolicies { query: PolicyDetailQuery { detail: Some(true) } }),
        visit.client.call(ListPolicyPacks {}),
    );
    Ok(context! { policies => Serde(policies?), packs => Serde(packs?.packs) })
}

/// Returns the document of a built-in policy, with an unused ID.
async fn ready(visit: &Visit, id: &str) -> Result<Value, PageError> {
    let (packs, known) = join!(
        visit.client.call_as::<Value>(ListPolicyPacks {}),
        visit.client.call(ListPolicies { query: PolicyDetailQuery::default() }),
    );
    let (packs, known) = (packs?, known?);
    let mut packs = packs["packs"].as_array().into_iter().flatten();
    let pack = packs.find(|pack| pack["id"] == id).ok_or_else(PageError::not_found)?;
    let is_free = |id: &String| known.iter().all(|policy| policy.policy_id != *id);
    let numbered = (2..).map(|number| format!("{id}-{number}"));
    let free = std::iter::once(id.to_owned()).chain(numbered).find(is_free);
    let mut document = pack["policy"].clone();
    document["id"] = free.into();
    Ok(document)
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    match form.action() {
        "add" => {
            // A built-in policy is preselected, so a pasted document takes precedence.
            let document = match (form.text("ready"), form.text("document")) {
                (id, "") if !id.is_empty() => ready(&visit, id).await?,
                (_, text) => draft::parse(text)?,
            };
            let added = visit.client.call_with_json(AddPolicy {}, &document).await?;
            Ok(format!("/policies/{}", encode(added["policy_id"].as_str().unwrap_or_default())))
        }
        _ => Err(PageError::method_not_allowed()),
    }
}
