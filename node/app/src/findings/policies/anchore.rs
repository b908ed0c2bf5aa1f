//! Policies. Documents pass as they came: the engine reports every mistake in them.

use crate::Context;
use crate::error::AppError;
use crate::findings::policies;
use crate::findings::policies::{PolicyChange, PolicyView};
use crate::handler::{Handlers, Request, Response, large, parse_json};
use crate::identity::Identity;
use kedge_api::anchore::policies::{
    AddPolicy, DeletePolicy, GetPolicy, ListPolicies, Operations, PolicyDetailQuery, PolicyRecord,
    PolicyUpdateRequest, UpdatePolicy, UpdatePolicyQuery,
};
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
pub(crate) fn document_of(bytes: &[u8]) -> Result<Box<RawValue>, AppError> {
    serde_json::from_slice(bytes).map_err(|error| {
        AppError::internal(format!("failed to parse a stored policy as JSON: {error}"))
    })
}

pub(crate) fn stored(view: PolicyView) -> Result<StoredPolicy, AppError> {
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
fn respond(view: PolicyView) -> Result<Response, AppError> {
    Response::json(&stored(view)?)
}

async fn list_policies(
    cx: &Context,
    caller: &Identity,
    ListPolicies { query }: ListPolicies,
) -> Result<Response, AppError> {
    let PolicyDetailQuery { detail } = query;
    let views = policies::list_policies(cx, caller, detail.unwrap_or(false)).await?;
    let records = move || views.into_iter().map(stored).collect::<Result<Vec<_>, _>>();
    Ok(large(records).await?.into())
}

async fn add_policy(
    cx: &Context,
    mut request: Request,
    _: AddPolicy,
) -> Result<Response, AppError> {
    let caller = &request.take_caller()?;
    let body = request.read_policy_body().await?;
    respond(policies::add_policy(cx, caller, &body).await?)
}

async fn get_policy(
    cx: &Context,
    caller: &Identity,
    GetPolicy { policy_id: id, query }: GetPolicy,
) -> Result<Response, AppError> {
    let PolicyDetailQuery { detail } = query;
    let detail = detail.unwrap_or(true);
    respond(policies::get_policy(cx, caller, &id, detail).await?)
}

async fn update_policy(
    cx: &Context,
    mut request: Request,
    UpdatePolicy { policy_id: id, query }: UpdatePolicy,
) -> Result<Response, AppError> {
    let UpdatePolicyQuery { active: query_active } = query;
    let caller = &request.take_caller()?;
    let body = request.read_policy_body().await?;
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
    respond(policies::update_policy(cx, caller, &id, change).await?)
}

async fn delete_policy(
    cx: &Context,
    caller: &Identity,
    DeletePolicy { policy_id: id }: DeletePolicy,
) -> Result<(), AppError> {
    policies::delete_policy(cx, caller, &id).await?;
    Ok(())
}
