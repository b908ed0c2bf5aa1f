//! Applies a policy's image denylist without a verdict. An index and its Windows images never have
//! one, and other images would get the rule's `unknown` outcome until they are analyzed.

use super::images::Members;
use super::rules::rule_policy;
use super::summary::denial_reason;
use crate::Context;
use crate::error::AppError;
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use kedge_model::admission::{Mode, Rule};
use kedge_model::tokens::AccountName;
use kedge_policy::{ImageName, Policy};
use kedge_state::image;
use std::sync::Arc;

pub(super) struct Denylist<'a> {
    policy: Arc<Policy>,
    policy_name: String,
    account: &'a AccountName,
    reference: &'a Reference,
}

impl<'a> Denylist<'a> {
    /// Returns `None` if the rule applies no policy, or the policy denies no image.
    pub(super) async fn load(
        cx: &Context,
        account: &'a AccountName,
        rule: &Rule,
        reference: &'a Reference,
    ) -> Result<Option<Self>, AppError> {
        if !matches!(rule.mode, Mode::Policy | Mode::Audit) {
            return Ok(None);
        }
        let Some(row) = rule_policy(cx, account, &rule.policy)? else { return Ok(None) };
        let policy = cx.system().evaluator().compiled(row.document).await?;
        let has_entries = !policy.document().denylisted_images.is_empty();
        Ok(has_entries.then_some(Self { policy, policy_name: row.name, account, reference }))
    }

    /// Returns the reason for the denial, if an entry selects the image or index.
    pub(super) fn check(&self, digest: &Digest, image_id: Option<&Digest>) -> Option<String> {
        let Reference { registry, repository, tag, .. } = self.reference;
        let tag = tag.as_deref().unwrap_or_default();
        let name = ImageName { registry, repository, tag, digest, image_id };
        let entry = kedge_policy::index::denylist_entry(&self.policy, &name)?;
        Some(format!("policy {}: {}", self.policy_name, denial_reason(&entry.name)))
    }

    pub(super) fn check_members(
        &self,
        cx: &Context,
        members: &Members,
    ) -> Result<Option<String>, AppError> {
        if let Some(listed) = &members.listed {
            return Ok(listed.images.iter().chain(&listed.skipped).find_map(|image| {
                let reason = self.check(&image.digest, Some(&image.image_id))?;
                Some(format!("{}: {reason}", image.platform))
            }));
        }
        for digest in &members.digests {
            let stored = cx.handle().read(|view| image::brief(view, self.account, digest))?;
            if let Some(reason) = self.check(digest, stored.and_then(|it| it.image_id).as_ref()) {
                return Ok(Some(reason));
            }
        }
        Ok(None)
    }
}
