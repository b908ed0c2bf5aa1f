//! Policies: the record is a row, the document a blob. Documents are stored as the engine reads
//! them back, so that one document has one digest however it was written.

pub(crate) mod anchore;
pub(crate) mod kedge;
pub(crate) mod preview;
pub(crate) mod versions;

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use crate::limits::POLICY_LIST_BYTES_MAX;
use kedge_cluster::Handle;
use kedge_model::command::{Command, PolicySeed, PutPolicy, Response};
use kedge_model::limits::POLICY_ID_BYTES_MAX;
use kedge_model::permission::Permission;
use kedge_model::policy::Policy;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_policy::packs::Pack;
use kedge_policy::validate::ValidationProblem;
use kedge_policy::{PolicyDocument, earlier};
use kedge_state::{policy, version};
use serde_json::Value;

/// A policy, with its document when that was asked for.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct PolicyView {
    /// The record.
    pub policy: Policy,
    /// JSON bytes of the document.
    pub document: Option<Vec<u8>>,
}

pub(crate) fn policy_not_found(text: &str) -> AppError {
    Rejection::new(RejectionCode::PolicyNotFound, text).into()
}

/// The stored form of a document.
pub(crate) fn document_bytes(document: &PolicyDocument) -> Result<Vec<u8>, AppError> {
    serde_json::to_vec(document)
        .map_err(|error| AppError::internal(format!("policy document: {error}")))
}

/// Reads and checks a document.
///
/// # Errors
/// 400 with every mistake in `validation_details`.
pub(crate) fn read_document(json: &[u8]) -> Result<PolicyDocument, AppError> {
    read_with_warnings(json).map(|(document, _)| document)
}

/// The same with the mistakes that do not keep the document from being used.
fn read_with_warnings(json: &[u8]) -> Result<(PolicyDocument, Vec<String>), AppError> {
    match kedge_policy::parse(json) {
        Ok((mut document, warnings)) => {
            if document.id.len() > POLICY_ID_BYTES_MAX {
                let text = format!("id exceeds the limit of {POLICY_ID_BYTES_MAX} bytes");
                return Err(not_valid(vec![Value::String(text)]));
            }
            for rule in document.rule_sets.iter_mut().flat_map(|set| &mut set.rules) {
                rule.action.make_ascii_uppercase();
            }
            Ok((document, warnings.iter().map(ToString::to_string).collect()))
        }
        Err(problems) => {
            // Older clients print texts, so each is one; newer ones find the place at its start.
            let detail = |problem: &ValidationProblem| Value::String(problem.to_string());
            Err(not_valid(problems.iter().map(detail).collect()))
        }
    }
}

/// Refuses a document that nodes of earlier releases cannot use, while the cluster may have some.
fn check_level(document: &PolicyDocument, level: u32) -> Result<(), AppError> {
    let Some((needed, what)) = earlier::required_version(document, level) else { return Ok(()) };
    let text = format!(
        "this policy requires cluster version {needed} ({what}), but the cluster has version \
         {level}; finalize the upgrade first"
    );
    Err(Rejection::new(RejectionCode::ClusterVersion, text).into())
}

fn not_valid(details: Vec<Value>) -> AppError {
    AppError::refused(400, "policy_invalid", "Policy failed validation")
        .with_detail("validation_details", Value::Array(details))
}

/// Counts the bytes of documents that are answered together.
#[derive(Default)]
struct Budget(usize);

impl Budget {
    fn spend(&mut self, document: &[u8]) -> Result<(), AppError> {
        self.0 = self.0.saturating_add(document.len());
        if self.0 <= POLICY_LIST_BYTES_MAX {
            return Ok(());
        }
        let text = format!(
            "the policy documents exceed the limit of {POLICY_LIST_BYTES_MAX} bytes; list them \
             without detail and fetch them individually"
        );
        Err(AppError::refused(413, "limit", text))
    }
}

async fn seed(cx: &Context, document: PolicyDocument) -> Result<PolicySeed, AppError> {
    check_level(&document, cx.handle().read(version::level)?)?;
    let bytes = document_bytes(&document)?;
    Ok(PolicySeed {
        id: document.id,
        name: document.name,
        description: document.description.unwrap_or_default(),
        document: cx.system().put_blob(bytes).await?,
    })
}

fn policy_of(response: Response) -> Result<Policy, AppError> {
    let Response::Policy(policy) = response else { return Err(AppError::unexpected("a policy")) };
    Ok(*policy)
}

/// A change of a policy.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct PolicyChange {
    /// The id in the body.
    pub policy_id: String,
    /// The new document; the old one stays when absent.
    pub document: Option<Vec<u8>>,
    /// Make it the active one. False is refused for the active one.
    pub active: bool,
}

/// Policies of the account, by id.
///
/// # Errors
/// 403 without the permission, 413 when the documents are too large together.
pub(crate) async fn list_policies(
    cx: &Context,
    caller: &Identity,
    with_documents: bool,
) -> Result<Vec<PolicyView>, AppError> {
    cx.allow(caller, Permission::ListPolicies)?;
    let account = caller.account.clone();
    let list = move |handle: &Handle| handle.read(|view| policy::list(view, &account));
    let (mut views, mut budget) = (Vec::new(), Budget::default());
    for policy in cx.read_blocking(list).await? {
        let view = policy_view(cx, policy, with_documents).await?;
        budget.spend(view.document.as_deref().unwrap_or_default())?;
        views.push(view);
    }
    Ok(views)
}

async fn policy_view(
    cx: &Context,
    policy: Policy,
    with_document: bool,
) -> Result<PolicyView, AppError> {
    let document = match with_document {
        true => Some(cx.system().get_blob(policy.document).await?),
        false => None,
    };
    Ok(PolicyView { policy, document })
}

pub(crate) async fn stored_policy(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<Option<Policy>, AppError> {
    let found = cx.handle().read(|view| policy::get(view, &caller.account, id));
    Ok(found?)
}

/// Ready policies with their documents.
///
/// # Errors
/// 403.
pub(crate) fn policy_packs(
    cx: &Context,
    caller: &Identity,
) -> Result<Vec<(&'static Pack, Value)>, AppError> {
    cx.allow(caller, Permission::ListPolicies)?;
    let read = |pack: &'static Pack| {
        let document = serde_json::to_value(pack.document());
        let failed = |error| AppError::internal(format!("policy document: {error}"));
        Ok((pack, document.map_err(failed)?))
    };
    kedge_policy::packs::PACKS.iter().map(read).collect()
}

/// One policy.
///
/// # Errors
/// 403, 404.
pub(crate) async fn get_policy(
    cx: &Context,
    caller: &Identity,
    id: &str,
    with_document: bool,
) -> Result<PolicyView, AppError> {
    cx.allow(caller, Permission::GetPolicy)?;
    let found = stored_policy(cx, caller, id).await?;
    let policy = found.ok_or_else(|| policy_not_found("policy not found"))?;
    policy_view(cx, policy, with_document).await
}

/// Adds a policy, inactive.
///
/// # Errors
/// 400 with every mistake of the document, 403, 409 when the id is taken or the cluster's version
/// is too old for the document.
pub(crate) async fn add_policy(
    cx: &Context,
    caller: &Identity,
    json: &[u8],
) -> Result<PolicyView, AppError> {
    cx.allow(caller, Permission::CreatePolicy)?;
    let document = read_document(json)?;
    let command = PutPolicy {
        account: caller.account.clone(),
        policy: seed(cx, document).await?,
        create: true,
        active: None,
    };
    put_policy(cx, caller, command).await
}

async fn put_policy(
    cx: &Context,
    caller: &Identity,
    put: PutPolicy,
) -> Result<PolicyView, AppError> {
    let answer = cx.propose(caller.caller(), Command::PutPolicy(Box::new(put))).await?;
    policy_view(cx, policy_of(answer)?, true).await
}

/// Changes or activates a policy.
///
/// # Errors
/// 400 with every mistake of the document, 403, 404, and 500 with the contract's texts for
/// another id than the path's and for deactivating the active policy.
pub(crate) async fn update_policy(
    cx: &Context,
    caller: &Identity,
    id: &str,
    change: PolicyChange,
) -> Result<PolicyView, AppError> {
    cx.allow(caller, Permission::UpdatePolicy)?;
    if change.policy_id != id {
        return Err(other_id(id, &change.policy_id));
    }
    let Some(stored) = stored_policy(cx, caller, id).await? else {
        // The contract fixes this text.
        return Err(policy_not_found("Existing policyId not found to update"));
    };
    let policy = match &change.document {
        Some(json) => {
            let document = read_document(json)?;
            if document.id != id {
                return Err(other_id(id, &document.id));
            }
            seed(cx, document).await?
        }
        None => PolicySeed {
            id: stored.id,
            name: stored.name,
            description: stored.description,
            document: stored.document,
        },
    };
    let (account, active) = (caller.account.clone(), Some(change.active));
    put_policy(cx, caller, PutPolicy { account, policy, create: false, active }).await
}

/// Removes a policy.
///
/// # Errors
/// 403, 404, 500 with the contract's text for the active one.
pub(crate) async fn delete_policy(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<(), AppError> {
    cx.allow(caller, Permission::DeletePolicy)?;
    let (account, id) = (caller.account.clone(), id.to_owned());
    cx.propose(caller.caller(), Command::DeletePolicy { account, id }).await?;
    Ok(())
}

fn other_id(route: &str, payload: &str) -> AppError {
    let cut = |text: &str| text.chars().take(100).collect::<String>();
    // The contract fixes the text.
    let text = format!(
        "policyId in route is different from policyId in payload: {} != {}",
        cut(route),
        cut(payload)
    );
    AppError::refused(400, "policy_id_mismatch", text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_policy_is_read_back_as_it_is_stored() {
        let bytes = document_bytes(&kedge_policy::default::default_policy()).unwrap();
        let again = document_bytes(&read_document(&bytes).unwrap()).unwrap();
        assert_eq!(bytes, again);
    }

    #[test]
    fn every_mistake_is_told() {
        let error = read_document(br#"{"id":"a"}"#).unwrap_err();
        assert_eq!((error.status(), error.code()), (400, "policy_invalid"));
        assert_eq!(error.to_string(), "Policy failed validation");
        let details = error.detail();
        assert!(!details["validation_details"].as_array().unwrap().is_empty());
    }

    #[test]
    fn ids_are_bounded() {
        let with_id = |id: String| {
            let mut document = kedge_policy::default::default_policy();
            document.id = id;
            read_document(&document_bytes(&document).unwrap())
        };
        assert!(with_id("x".repeat(POLICY_ID_BYTES_MAX)).is_ok());
        let error = with_id("x".repeat(POLICY_ID_BYTES_MAX + 1)).unwrap_err();
        assert_eq!((error.status(), error.code()), (400, "policy_invalid"));
        let detail = error.detail()["validation_details"][0].as_str().unwrap().to_owned();
        assert!(detail.contains("id exceeds the limit of 256 bytes"), "{detail}");
    }

    #[test]
    fn documents_answered_together_are_bounded() {
        let document = vec![0; POLICY_LIST_BYTES_MAX / 4];
        let mut budget = Budget::default();
        for _ in 0..4 {
            budget.spend(&document).unwrap();
        }
        budget.spend(b"").unwrap();
        let error = budget.spend(b"x").unwrap_err();
        assert_eq!((error.status(), error.code()), (413, "limit"));
        assert!(error.to_string().contains("policy documents exceed the limit"));
    }

    #[test]
    fn actions_are_stored_in_upper_case() {
        let mut document = kedge_policy::default::default_policy();
        document.rule_sets[0].rules[0].action = "wArN".into();
        let read = read_document(&document_bytes(&document).unwrap()).unwrap();
        assert_eq!(read.rule_sets[0].rules[0].action, "WARN");
    }

    #[test]
    fn what_older_nodes_refuse_waits_for_the_end_of_the_upgrade() {
        let mut document = kedge_policy::default::default_policy();
        assert!(check_level(&document, 7).is_ok());
        document.sbom_mappings.push(Value::Null);
        let error = check_level(&document, 7).unwrap_err();
        assert_eq!((error.status(), error.code()), (409, "cluster_version"));
        assert!(error.to_string().contains("finalize the upgrade first"), "{error}");
        assert!(check_level(&document, 8).is_ok());
        document.mappings.clear();
        document.source_mappings.clear();
        let error = check_level(&document, 8).unwrap_err();
        assert!(error.to_string().contains("requires cluster version 9 (sbom_mappings"), "{error}");
        assert!(check_level(&document, kedge_model::cluster::LEVEL).is_ok());
    }
}
