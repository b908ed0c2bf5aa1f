//! A policy's version history, with comparison and restore.

use super::json as document;
use crate::form::Form;
use crate::page::{Content, PageError, Visit};
use futures::join;
use kedge_api::anchore::policies::{GetPolicy, PolicyDetailQuery};
use kedge_api::kedge::policies::{
    ComparePolicyVersions, GetPolicyVersion, ListPolicyVersions, PolicyChangesQuery,
    RestorePolicyVersion,
};
use minijinja::context;
use minijinja::value::Serde;
use serde_json::Value;

pub(crate) async fn show(visit: Visit) -> Content {
    let id = || visit.param("id").to_owned();
    let (policy, versions) = join!(
        visit.client.call(GetPolicy { policy_id: id(), query: PolicyDetailQuery::default() }),
        visit.client.call(ListPolicyVersions { policy_id: id() }),
    );
    let versions = versions?.versions;
    // By default, show the most recent change.
    let before = versions.get(1).map(|version| version.version);
    let from = visit.query("from").and_then(|from| from.parse().ok()).or(before);
    let (changes, text) = match from {
        Some(version) => {
            let query = PolicyChangesQuery::default();
            let (changes, said) = join!(
                visit.client.call(ComparePolicyVersions { policy_id: id(), version, query }),
                visit.client.call_as::<Value>(GetPolicyVersion { policy_id: id(), version }),
            );
            (Some(changes?), document::write(&said?["policy"]))
        }
        None => (None, String::new()),
    };
    Ok(context! {
        policy => Serde(policy?),
        versions => Serde(versions),
        changes => changes.map(Serde),
        text,
    })
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let id = visit.segment("id");
    match form.action() {
        "restore" => {
            let version: u64 = form.text("version").parse().unwrap_or_default();
            let policy_id = visit.param("id").to_owned();
            visit.client.send(RestorePolicyVersion { policy_id, version }).await?;
            Ok(format!("/policies/{id}/versions?done=saved"))
        }
        _ => Err(PageError::method_not_allowed()),
    }
}
