//! Policy operations of the kedge API: packs, lint, previews and version history.

use crate::Context;
use crate::error::AppError;
use crate::findings::policies::preview::preview_policy;
use crate::findings::policies::versions::{
    compare_policy_versions, get_policy_version, list_policy_versions, restore_policy_version,
};
use crate::handler::{Handlers, Request, Response};
use crate::identity::Identity;
use kedge_api::kedge::policies::{
    LintPolicy, ListPolicyPacks, Operations, PolicyProblem, PolicyProblemList,
};
use kedge_model::permission::Permission;
use kedge_policy::packs::{self, PACKS};
use kedge_policy::validate::ValidationProblem;
use serde::Serialize;
use serde_json::Value;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add_http(preview_policy)
        .add(list_policy_packs)
        .add(list_policy_versions)
        .add(get_policy_version)
        .add(compare_policy_versions)
        .add(restore_policy_version)
        .add_http(lint_policy)
}

async fn lint_policy(
    cx: &Context,
    mut request: Request,
    _: LintPolicy,
) -> Result<PolicyProblemList, AppError> {
    let caller = &request.take_caller()?;
    let body = request.read_policy_body().await?;
    cx.allow(caller, Permission::GetPolicy)?;
    let lint = move || kedge_policy::parse(&body).map_or_else(|all| all, |(_, warnings)| warnings);
    let to_api = |ValidationProblem { class, warning, place, message }| PolicyProblem {
        class,
        warning,
        place,
        message,
    };
    let problems = crate::blocking(lint).await?;
    Ok(PolicyProblemList { problems: problems.into_iter().map(to_api).collect() })
}

/// A built-in policy, with its document in the form in which it would be stored.
#[derive(Serialize)]
struct Pack {
    id: &'static str,
    name: &'static str,
    description: &'static str,
    policy: Value,
}

#[derive(Serialize)]
struct Packs {
    packs: Vec<Pack>,
}

async fn list_policy_packs(
    _: &Context,
    _: &Identity,
    _: ListPolicyPacks,
) -> Result<Response, AppError> {
    let to_api = |pack: &'static packs::Pack| {
        let policy = serde_json::to_value(pack.document())
            .map_err(|error| AppError::internal(format!("policy document: {error}")))?;
        Ok(Pack { id: pack.id, name: pack.name, description: pack.description, policy })
    };
    let packs = PACKS.iter().map(to_api).collect::<Result<_, AppError>>()?;
    Response::json(&Packs { packs })
}
