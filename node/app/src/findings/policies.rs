//! Policies. A policy's record is a row in the state, and its document is a blob.
//!
//! A document is parsed and serialized again before it is stored, so its digest does not depend on
//! the formatting of the request.
//!
//! This module validates and stores documents. `anchore` contains the handlers that create, read,
//! update and delete policies. `kedge` lists the policy packs and registers the handlers of
//! `preview` and `versions`.

pub(crate) mod anchore;
mod audit;
pub(crate) mod default;
pub(crate) mod kedge;
mod preview;
mod versions;

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use crate::limits::POLICY_LIST_BYTES_MAX;
use kedge_model::command::{Command, PolicySeed, PutPolicy, Response};
use kedge_model::limits::POLICY_ID_BYTES_MAX;
use kedge_model::policy::Policy;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_policy::validate::ValidationProblem;
use kedge_policy::{PolicyDocument, earlier};
use kedge_state::{policy, version};
use serde_json::Value;

#[derive(Debug, Clone, PartialEq)]
struct PolicyView {
    policy: Policy,
    /// The document as JSON, if it was requested.
    document: Option<Vec<u8>>,
}

pub(super) fn policy_not_found(text: &str) -> AppError {
    Rejection::new(RejectionCode::PolicyNotFound, text).into()
}

/// Serializes a document in the form in which it is stored.
fn document_bytes(document: &PolicyDocument) -> Result<Vec<u8>, AppError> {
    serde_json::to_vec(document)
        .map_err(|error| AppError::internal(format!("policy document: {error}")))
}

/// Parses and validates a document.
///
/// # Errors
/// Fails with 400 and lists every problem in `validation_details`.
fn read_document(json: &[u8]) -> Result<PolicyDocument, AppError> {
    read_with_warnings(json).map(|(document, _)| document)
}

/// Parses and validates a document, and also returns the problems that do not prevent its use.
fn read_with_warnings(json: &[u8]) -> Result<(PolicyDocument, Vec<String>), AppError> {
    match kedge_policy::parse(json) {
        Ok((mut document, warnings)) => {
            if document.id.len() > POLICY_ID_BYTES_MAX {
                let text = format!("id exceeds the limit of {POLICY_ID_BYTES_MAX} bytes");
                return Err(validation_error(vec![Value::String(text)]));
            }
            for rule in document.rule_sets.iter_mut().flat_map(|set| &mut set.rules) {
                rule.action.make_ascii_uppercase();
            }
            Ok((document, warnings.iter().map(ToString::to_string).collect()))
        }
        Err(problems) => {
            // Each problem is a string, because older clients print it as is. Newer clients parse
            // the location at the start of the string.
            let detail = |problem: &ValidationProblem| Value::String(problem.to_string());
            Err(validation_error(problems.iter().map(detail).collect()))
        }
    }
}

/// Rejects a document that needs a newer cluster version, because older nodes cannot use it.
fn check_cluster_version(document: &PolicyDocument, level: u32) -> Result<(), AppError> {
    let Some((needed, feature)) = earlier::required_version(document, level) else { return Ok(()) };
    let text = format!(
        "this policy requires cluster version {needed} ({feature}), but the cluster has version \
         {level}; finalize the upgrade first"
    );
    Err(Rejection::new(RejectionCode::ClusterVersion, text).into())
}

fn validation_error(details: Vec<Value>) -> AppError {
    AppError::refused(400, "policy_invalid", "Policy failed validation")
        .with_detail("validation_details", Value::Array(details))
}

/// The total size in bytes of the documents in one response.
#[derive(Default)]
struct ResponseBudget(usize);

impl ResponseBudget {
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

/// Stores a document as a blob and returns the policy's fields for a `PutPolicy` command.
async fn store_document(cx: &Context, document: PolicyDocument) -> Result<PolicySeed, AppError> {
    check_cluster_version(&document, cx.handle().read(version::level)?)?;
    let bytes = document_bytes(&document)?;
    Ok(PolicySeed {
        id: document.id,
        name: document.name,
        description: document.description.unwrap_or_default(),
        document: cx.system().put_blob(bytes).await?,
    })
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

fn stored_policy(cx: &Context, caller: &Identity, id: &str) -> Result<Option<Policy>, AppError> {
    Ok(cx.handle().read(|view| policy::get(view, &caller.account, id))?)
}

fn existing_policy(cx: &Context, caller: &Identity, id: &str) -> Result<Policy, AppError> {
    stored_policy(cx, caller, id)?.ok_or_else(|| policy_not_found("policy not found"))
}

async fn put_policy(
    cx: &Context,
    caller: &Identity,
    put: PutPolicy,
) -> Result<PolicyView, AppError> {
    let before = stored_policy(cx, caller, &put.policy.id)?.map(|known| known.document);
    let response = cx.propose(caller.caller(), Command::PutPolicy(Box::new(put))).await?;
    let Response::Policy(policy) = response else { return Err(AppError::unexpected("a policy")) };

    // The policy is saved, and its own record names both documents.
    if let Err(error) = audit::record_difference(cx, caller, before, &policy).await {
        tracing::warn!(policy = policy.id, %error, "failed to record the changed rules");
    }

    policy_view(cx, *policy, true).await
}

/// Saves a new version of an existing policy.
pub(super) async fn replace_document(
    cx: &Context,
    caller: &Identity,
    document: PolicyDocument,
) -> Result<(), AppError> {
    let policy = store_document(cx, document).await?;
    let put = PutPolicy { account: caller.account.clone(), policy, create: false, active: None };
    put_policy(cx, caller, put).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_policy_round_trips() {
        let bytes = document_bytes(&kedge_policy::default::default_policy()).unwrap();
        let again = document_bytes(&read_document(&bytes).unwrap()).unwrap();
        assert_eq!(bytes, again);
    }

    #[test]
    fn reports_validation_details() {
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
    fn limits_the_total_size_of_listed_documents() {
        let document = vec![0; POLICY_LIST_BYTES_MAX / 4];
        let mut budget = ResponseBudget::default();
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
    fn rejects_documents_that_need_a_newer_cluster_version() {
        let mut document = kedge_policy::default::default_policy();
        assert!(check_cluster_version(&document, 27).is_err());

        document.rule_sets.iter_mut().for_each(|set| set.rules.truncate(1));
        assert!(check_cluster_version(&document, 7).is_ok());
        document.sbom_mappings.push(Value::Null);
        let error = check_cluster_version(&document, 7).unwrap_err();
        assert_eq!((error.status(), error.code()), (409, "cluster_version"));
        assert!(error.to_string().contains("finalize the upgrade first"), "{error}");
        assert!(check_cluster_version(&document, 8).is_ok());
        document.mappings.clear();
        document.source_mappings.clear();
        let error = check_cluster_version(&document, 8).unwrap_err();
        assert!(error.to_string().contains("requires cluster version 9 (sbom_mappings"), "{error}");
        assert!(check_cluster_version(&document, kedge_model::cluster::LEVEL).is_ok());
    }
}
