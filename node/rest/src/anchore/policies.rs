//! Policies. Documents pass as they came: the engine reports every mistake in them.

use crate::frame::answer::{Serialized, large};
use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use crate::frame::extract::{parse_json, read_policy_body, take_caller};
use axum::extract::Request;
use kedge_api::anchore::policies::{
    AddPolicy, DeletePolicy, GetPolicy, ListPolicies, Operations, PolicyRecord,
    PolicyUpdateRequest, UpdatePolicy,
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
        created_at: policy.created_at.to_string(),
        last_updated: policy.last_updated.to_string(),
    };
    Ok(StoredPolicy { record, policy: view.document.as_deref().map(document_of).transpose()? })
}

async fn list_policies(
    app: &App,
    caller: &Identity,
    ListPolicies { query }: ListPolicies,
) -> Result<Serialized<Vec<PolicyRecord>>, Failure> {
    let views = app.list_policies(caller, query.detail.unwrap_or(false)).await?;
    large(move || views.into_iter().map(stored).collect::<Result<Vec<_>, _>>()).await
}

async fn add_policy(
    app: &App,
    mut request: Request,
    _: AddPolicy,
) -> Result<StoredPolicy, Failure> {
    let caller = &take_caller(&mut request)?;
    let body = read_policy_body(request).await?;
    Ok(stored(app.add_policy(caller, &body).await?)?)
}

async fn get_policy(
    app: &App,
    caller: &Identity,
    GetPolicy { policy_id: id, query }: GetPolicy,
) -> Result<StoredPolicy, Failure> {
    let detail = query.detail.unwrap_or(true);
    Ok(stored(app.get_policy(caller, &id, detail).await?)?)
}

async fn update_policy(
    app: &App,
    mut request: Request,
    UpdatePolicy { policy_id: id, query }: UpdatePolicy,
) -> Result<StoredPolicy, Failure> {
    let caller = &take_caller(&mut request)?;
    let body = read_policy_body(request).await?;
    let body: PolicyUpdateRequest = parse_json(&body)?;
    let change = PolicyChange {
        policy_id: body.policy_id,
        document: body.policy.map(|document| document.get().as_bytes().to_vec()),
        active: query.active.unwrap_or(body.active),
    };
    Ok(stored(app.update_policy(caller, &id, change).await?)?)
}

async fn delete_policy(
    app: &App,
    caller: &Identity,
    DeletePolicy { policy_id: id }: DeletePolicy,
) -> Result<(), Failure> {
    app.delete_policy(caller, &id).await?;
    Ok(())
}
