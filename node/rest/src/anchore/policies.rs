//! Policies. Documents pass as they came: the engine reports every mistake in them.

use crate::frame::answer::{Serialized, large};
use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use crate::frame::extract::{parse_json, read_policy_body, take_caller};
use axum::extract::Request;
use axum::response::{IntoResponse as _, Response};
use kedge_api::anchore::policies::{
    AddPolicy, DeletePolicy, GetPolicy, ListPolicies, Operations, PolicyDetailQuery, PolicyRecord,
    PolicyUpdateRequest, UpdatePolicy, UpdatePolicyQuery,
};
use kedge_app::App;
use kedge_app::identity::Identity;
use kedge_app::policies::{PolicyChange, PolicyView};
use serde::Serialize;
use serde_json::value::RawValue;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_policies)
        .add_http(add_policy)
        .add(get_policy)
        .add_http(update_policy)
        .add(delete_policy)
}

/// A record with its document as it was stored.
#[derive(Serialize)]
pub(crate) struct StoredPolicy {
    #[serde(flatten)]
    record: PolicyRecord,
    #[serde(skip_serializing_if = "Option::is_none")]
    policy: Option<Box<RawValue>>,
}

/// The JSON of a stored document.
pub(crate) fn document_of(bytes: &[u8]) -> Result<Box<RawValue>, Failure> {
    serde_json::from_slice(bytes).map_err(|error| {
        tracing::error!(%error, "failed to parse a stored policy as JSON");
        Failure::Panicked
    })
}

pub(crate) fn stored(view: PolicyView) -> Result<StoredPolicy, Failure> {
    let policy = view.policy;
    let record = PolicyRecord {
        policy_id: policy.id,
        active: policy.active,
        account_name: policy.account.0,
        policy_source: policy.source.as_str().to_owned(),
        name: policy.name,
        description: Some(policy.description).filter(|text| !text.is_empty()),
        policy: None,
        created_at: policy.created_at,
        last_updated: policy.last_updated,
    };
    Ok(StoredPolicy { record, policy: view.document.as_deref().map(document_of).transpose()? })
}

/// Responds with the stored JSON of the document instead of the typed `Policy`.
fn respond(view: PolicyView) -> Result<Response, Failure> {
    Ok(Serialized::of(&stored(view)?)?.into_response())
}

async fn list_policies(
    app: &App,
    caller: &Identity,
    ListPolicies { query }: ListPolicies,
) -> Result<Response, Failure> {
    let PolicyDetailQuery { detail } = query;
    let views = app.list_policies(caller, detail.unwrap_or(false)).await?;
    let records = move || views.into_iter().map(stored).collect::<Result<Vec<_>, _>>();
    Ok(large(records).await?.into_response())
}

async fn add_policy(app: &App, mut request: Request, _: AddPolicy) -> Result<Response, Failure> {
    let caller = &take_caller(&mut request)?;
    let body = read_policy_body(request).await?;
    respond(app.add_policy(caller, &body).await?)
}

async fn get_policy(
    app: &App,
    caller: &Identity,
    GetPolicy { policy_id: id, query }: GetPolicy,
) -> Result<Response, Failure> {
    let PolicyDetailQuery { detail } = query;
    let detail = detail.unwrap_or(true);
    respond(app.get_policy(caller, &id, detail).await?)
}

async fn update_policy(
    app: &App,
    mut request: Request,
    UpdatePolicy { policy_id: id, query }: UpdatePolicy,
) -> Result<Response, Failure> {
    let UpdatePolicyQuery { active: query_active } = query;
    let caller = &take_caller(&mut request)?;
    let body = read_policy_body(request).await?;
    let PolicyUpdateRequest {
        policy_id,
        active,
        account_name: _,
        policy_source: _,
        name: _,
        description: _,
        policy,
        created_at: _,
        last_updated: _,
    } = parse_json(&body)?;
    let change = PolicyChange {
        policy_id,
        document: policy.map(|document| document.get().as_bytes().to_vec()),
        active: query_active.unwrap_or(active),
    };
    respond(app.update_policy(caller, &id, change).await?)
}

async fn delete_policy(
    app: &App,
    caller: &Identity,
    DeletePolicy { policy_id: id }: DeletePolicy,
) -> Result<(), Failure> {
    app.delete_policy(caller, &id).await?;
    Ok(())
}
