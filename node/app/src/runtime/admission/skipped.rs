//! Applies signature rules to the Windows images of an index that also has Linux images. Otherwise,
//! an unsigned image would be admitted in any index that lists a signed Linux image.

use super::evaluate::{PlatformResult, ReviewContext};
use super::summary::truncate;
use crate::Context;
use crate::error::AppError;
use kedge_actors::registries::lookup::ResolvedImage;
use kedge_actors::signatures::Location;
use kedge_model::admission::{Mode, Rule};
use kedge_model::image::Image;
use kedge_policy::Action;
use tokio::time::timeout;

pub(super) struct SkippedImages<'a> {
    pub(super) images: Vec<ResolvedImage>,
    /// An analyzed image of the same index.
    pub(super) sibling: &'a Image,
    pub(super) tag: &'a str,
    pub(super) rule: &'a Rule,
}

impl SkippedImages<'_> {
    /// Returns `None` if the index meets the rules.
    pub(super) async fn check(
        &self,
        cx: &Context,
        review: &ReviewContext<'_>,
        location: Option<&Location>,
    ) -> Option<PlatformResult> {
        if self.images.is_empty() || !matches!(self.rule.mode, Mode::Policy | Mode::Audit) {
            return None;
        }
        let result = match self.evaluate(cx).await {
            Ok(result) => result?,
            Err(error) => PlatformResult::Unknown(error.to_string()),
        };
        if matches!(result, PlatformResult::Failed(_)) && !review.is_dry_run {
            let signatures = cx.system().signatures();
            signatures.retry(self.sibling, location.cloned(), review.signature_wait()).await;
            if let Ok(Ok(newer)) = timeout(review.signature_wait(), self.evaluate(cx)).await {
                return newer;
            }
        }
        Some(result)
    }

    async fn evaluate(&self, cx: &Context) -> Result<Option<PlatformResult>, AppError> {
        let policy = Some(self.rule.policy.as_str()).filter(|id| !id.is_empty());
        let (evaluator, images) = (cx.system().evaluator(), self.images.clone());
        let unmet = evaluator.check_skipped(images, self.sibling, self.tag, policy).await?;
        Ok(unmet.map(|(platform, finding)| {
            let message = truncate(&finding.message);
            let reason =
                format!("the index must be signed, because it lists {platform}: {message}");
            match finding.action {
                Action::Stop => PlatformResult::Failed(reason),
                Action::Warn | Action::Go => PlatformResult::Passed(Some(reason)),
            }
        }))
    }
}
