//! What a policy would change for all images of an account, without storing anything.

use super::{document_bytes, policy_not_found, read_with_warnings};
use crate::Context;
use crate::cursor;
use crate::error::AppError;
use crate::findings::policies;
use crate::identity::Identity;
use kedge_artifact::digest::Digest;
use kedge_model::evaluation::Action;
use kedge_model::permission::Permission;
use kedge_policy::Policy;
use std::sync::Arc;

pub(crate) use kedge_actors::checks::preview::{Cause, ImageChange, LeftOut, Preview, Reason};

/// The policy to look at.
#[derive(Debug, Clone)]
pub(crate) enum Candidate {
    /// A document as it was sent.
    Document(Vec<u8>),
    /// A stored one.
    Id(String),
}

/// What to compare.
#[derive(Debug, Clone)]
pub(crate) struct PreviewInput {
    /// The policy.
    pub candidate: Candidate,
    /// The one that it is compared with; the active one when absent.
    pub with: Option<String>,
    /// Only images with this new verdict.
    pub verdict: Option<Action>,
    /// Images on a page.
    pub limit: usize,
    /// Where the page begins: the end of the one before.
    pub after: Option<String>,
}

/// A page of a preview.
pub(crate) struct PreviewPage {
    /// Id of the policy.
    pub policy_id: String,
    /// Mistakes that do not keep the document from being used.
    pub warnings: Vec<String>,
    /// What was found.
    pub preview: Arc<Preview>,
    /// The images of the page.
    pub changes: Vec<ImageChange>,
    /// Images on all pages.
    pub total: u64,
    /// Where the next page begins.
    pub next: Option<String>,
}

/// Compares the verdicts of a policy with those of another one for all images that a tag points to.
///
/// # Errors
/// 400 with every mistake of the document, 403, 404 when a policy is not there.
pub(crate) async fn preview_policy(
    cx: &Context,
    caller: &Identity,
    input: PreviewInput,
) -> Result<PreviewPage, AppError> {
    cx.allow(caller, Permission::GetImageEvaluation)?;
    cx.allow(caller, Permission::GetPolicy)?;
    let skip = input.after.as_deref().map(cursor::read::<usize>).transpose()?;
    let bytes = match input.candidate {
        Candidate::Document(bytes) => bytes,
        Candidate::Id(id) => {
            let stored = policies::stored_policy(cx, caller, &id).await?;
            let policy = stored.ok_or_else(|| policy_not_found("policy not found"))?;
            cx.system().get_blob(policy.document).await?
        }
    };
    let read = move || {
        let (document, warnings) = read_with_warnings(&bytes)?;
        let digest = Digest::of(&document_bytes(&document)?);
        Ok::<_, AppError>((Arc::new(Policy::new(document)), digest, warnings))
    };
    let (policy, digest, warnings) = crate::blocking(read).await??;
    let (account, with) = (&caller.account, input.with.as_deref());
    let after = (Arc::clone(&policy), digest);
    let evaluator = cx.system().evaluator();
    let preview = evaluator.preview(account, after, with, skip.is_some()).await?;
    let is_wanted = |change: &&ImageChange| input.verdict.is_none_or(|it| it == change.after);
    let wanted = || preview.changes.iter().filter(is_wanted);
    let (skip, total) = (skip.unwrap_or_default(), wanted().count());
    let changes: Vec<ImageChange> = wanted().skip(skip).take(input.limit).cloned().collect();
    let end = skip.saturating_add(changes.len());
    let next = (end < total && !changes.is_empty()).then(|| cursor::write(&end));
    let policy_id = policy.document().id.clone();
    Ok(PreviewPage { policy_id, warnings, changes, total: total as u64, next, preview })
}
