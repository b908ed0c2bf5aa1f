//! The default policy of new accounts, and the leader's task that renews it in existing accounts.

use super::document_bytes;
use crate::Context;
use crate::error::AppError;
use crate::limits::DEFAULT_POLICY_INTERVAL;
use crate::tasks;
use kedge_actors::runtime::periodic::{RunsOn, Schedule, Task};
use kedge_actors::tree::Group;
use kedge_artifact::digest::Digest;
use kedge_cluster::Handle;
use kedge_model::command::PolicySeed;
use kedge_model::policy::{Change, DEFAULT_RULES_LEVEL};
use kedge_model::tokens::{AccountName, Caller};
use kedge_policy::PolicyDocument;
use kedge_policy::default::{
    DEFAULT_POLICY_ID, default_policy, earlier_default_policy, is_earlier_default,
};
use kedge_state::{policy, version};

/// Stores the default policy that every node of the cluster can evaluate.
pub(crate) async fn seed(handle: &Handle) -> Result<PolicySeed, AppError> {
    let is_current = handle.read(version::level)? >= DEFAULT_RULES_LEVEL;
    store(handle, if is_current { default_policy() } else { earlier_default_policy() }).await
}

/// Stores the default policy of this release. A new cluster has no older nodes.
pub(crate) async fn first_seed(handle: &Handle) -> Result<PolicySeed, AppError> {
    store(handle, default_policy()).await
}

async fn store(handle: &Handle, document: PolicyDocument) -> Result<PolicySeed, AppError> {
    let stored = handle.put_blob(document_bytes(&document)?).await;
    let blob = stored.map_err(|error| AppError::internal(error.to_string()))?;

    Ok(PolicySeed {
        id: document.id,
        name: document.name,
        description: document.description.unwrap_or_default(),
        document: Digest::from_bytes(*blob.as_bytes()),
    })
}

pub(crate) fn start(cx: &Context) {
    if cx.handle().is_drill() {
        return;
    }

    let task = Task {
        name: "renew_default_policies",
        schedule: Schedule::NowAndEvery(DEFAULT_POLICY_INTERVAL),
        runs_on: RunsOn::Leader,
        failure: "failed to renew the default policy, retrying",
        work: tasks::per_account(cx, |cx, account, is_done| Box::pin(run(cx, account, is_done))),
    };
    cx.system().tree().add(Group::Accounts, task);
}

async fn run(cx: &Context, account: &AccountName, is_done: &mut bool) -> Result<(), AppError> {
    if !*is_done && cx.handle().read(version::level)? >= DEFAULT_RULES_LEVEL {
        renew(cx, account).await?;
        *is_done = true;
    }
    Ok(())
}

/// A policy with several versions was edited, even if it has the earlier rules again.
async fn renew(cx: &Context, account: &AccountName) -> Result<(), AppError> {
    let stored = cx.handle().read(|view| policy::get(view, account, DEFAULT_POLICY_ID))?;
    let Some(stored) = stored else { return Ok(()) };
    if cx.handle().read(|view| policy::versions(view, &stored))?.len() > 1 {
        return Ok(());
    }

    let compiled = cx.system().evaluator().compiled(stored.document).await?;
    if !is_earlier_default(compiled.document()) {
        return Ok(());
    }

    let policy = seed(cx.handle()).await?;
    let change =
        Change::RenewDefault { account: account.clone(), previous: stored.document, policy };
    cx.change(Caller::Node(cx.system().node()), change).await?;
    Ok(())
}
