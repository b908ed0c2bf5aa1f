//! Policy handlers of the Anchore API.
//!
//! Documents reach the policy engine as raw JSON, so that the engine can report all their problems.

use crate::Context;
use crate::error::AppError;
use crate::findings::policies::{
    PolicyView, ResponseBudget, existing_policy, policy_not_found, policy_view, put_policy,
    read_document, store_document, stored_policy,
};
use crate::handler::{Handlers, Request, Response, large, parse_json};
use crate::identity::Identity;
use kedge_api::anchore::policies::{
    AddPolicy, DeletePolicy, GetPolicy, ListPolicies, Operations, PolicyDetailQuery, PolicyRecord,
    PolicyUpdateRequest, UpdatePolicy, UpdatePolicyQuery,
};
use kedge_cluster::Handle;
use kedge_model::command::{Command, PolicySeed, PutPolicy};
use kedge_model::permission::Permission;
use kedge_state::policy;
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

/// A policy record with the stored JSON of its document.
#[derive(Serialize)]
struct StoredPolicy {
    #[serde(flatten)]
    record: PolicyRecord,
    #[serde(skip_serializing_if = "Option::is_none")]
    policy: Option<Box<RawValue>>,
}

pub(super) fn to_raw_json(bytes: &[u8]) -> Result<Box<RawValue>, AppError> {
    serde_json::from_slice(bytes).map_err(|error| {
        AppError::internal(format!("failed to parse a stored policy as JSON: {error}"))
    })
}

fn to_api(view: PolicyView) -> Result<StoredPolicy, AppError> {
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
    Ok(StoredPolicy { record, policy: view.document.as_deref().map(to_raw_json).transpose()? })
}

/// Responds with the stored JSON of the document instead of the typed `Policy`.
pub(super) fn respond(view: PolicyView) -> Result<Response, AppError> {
    Response::json(&to_api(view)?)
}

async fn list_policies(
    cx: &Context,
    caller: &Identity,
    ListPolicies { query }: ListPolicies,
) -> Result<Response, AppError> {
    let PolicyDetailQuery { detail } = query;
    let account = caller.account.clone();
    let list = move |handle: &Handle| handle.read(|view| policy::list(view, &account));
    let (mut views, mut budget) = (Vec::new(), ResponseBudget::default());
    let is_limited = cx.team_limit(caller, Permission::ListPolicies)?.is_some();
    for policy in cx.read_blocking(list).await?.into_iter().filter(|it| it.active || !is_limited) {
        let view = policy_view(cx, policy, detail.unwrap_or(false)).await?;
        budget.spend(view.document.as_deref().unwrap_or_default())?;
        views.push(view);
    }
    let records = move || views.into_iter().map(to_api).collect::<Result<Vec<_>, _>>();
    Ok(large(records).await?.into())
}

async fn add_policy(
    cx: &Context,
    mut request: Request,
    _: AddPolicy,
) -> Result<Response, AppError> {
    let caller = &request.take_caller()?;
    let body = request.read_policy_body().await?;
    cx.allow(caller, Permission::CreatePolicy)?;
    let document = read_document(&body)?;
    let command = PutPolicy {
        account: caller.account.clone(),
        policy: store_document(cx, document).await?,
        create: true,
        active: None,
    };
    respond(put_policy(cx, caller, command).await?)
}

async fn get_policy(
    cx: &Context,
    caller: &Identity,
    GetPolicy { policy_id: id, query }: GetPolicy,
) -> Result<Response, AppError> {
    let PolicyDetailQuery { detail } = query;
    let policy = existing_policy(cx, caller, &id)?;
    // A role that is limited to teams may read only the policy that applies to them.
    if cx.team_limit(caller, Permission::GetPolicy)?.is_some() && !policy.active {
        return Err(policy_not_found("policy not found"));
    }

    respond(policy_view(cx, policy, detail.unwrap_or(true)).await?)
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
    cx.allow(caller, Permission::UpdatePolicy)?;
    if policy_id != id {
        return Err(id_mismatch(&id, &policy_id));
    }
    let Some(stored) = stored_policy(cx, caller, &id)? else {
        // The contract fixes this text.
        return Err(policy_not_found("Existing policyId not found to update"));
    };
    let policy = match policy {
        Some(json) => {
            let document = read_document(json.get().as_bytes())?;
            if document.id != id {
                return Err(id_mismatch(&id, &document.id));
            }
            store_document(cx, document).await?
        }
        None => PolicySeed {
            id: stored.id,
            name: stored.name,
            description: stored.description,
            document: stored.document,
        },
    };
    let (account, active) = (caller.account.clone(), Some(query_active.unwrap_or(active)));
    respond(put_policy(cx, caller, PutPolicy { account, policy, create: false, active }).await?)
}

async fn delete_policy(
    cx: &Context,
    caller: &Identity,
    DeletePolicy { policy_id: id }: DeletePolicy,
) -> Result<(), AppError> {
    let account = caller.account.clone();
    crate::runtime::admission::check_policy_unused(cx, &account, &id)?;

    cx.propose(caller.caller(), Command::DeletePolicy { account, id }).await?;
    Ok(())
}

fn id_mismatch(route: &str, payload: &str) -> AppError {
    let truncate = |text: &str| text.chars().take(100).collect::<String>();
    // The contract fixes the text.
    let text = format!(
        "policyId in route is different from policyId in payload: {} != {}",
        truncate(route),
        truncate(payload)
    );
    AppError::refused(400, "policy_id_mismatch", text)
}
