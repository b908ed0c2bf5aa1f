//! Checks the images of an index that admission does not analyze.

use crate::checks::evaluator::Evaluator;
use crate::registries::lookup::ResolvedImage;
use crate::runtime::fault::Fault;
use crate::runtime::shared::blocking;
use kedge_artifact::image::Platform;
use kedge_assess::{Name, UnanalyzedImage};
use kedge_model::image::Image;
use kedge_policy::Action;
use kedge_policy::evaluation::PolicyFinding;

impl Evaluator {
    /// Returns the strictest signature rule that one of `skipped` fails. `sibling` is an analyzed
    /// image of the same index, whose lookup also covers the index.
    pub async fn check_skipped(
        &self,
        skipped: Vec<ResolvedImage>,
        sibling: &Image,
        tag: &str,
        policy: Option<&str>,
    ) -> Result<Option<(Platform, PolicyFinding)>, Fault> {
        let policy = self.policy(&sibling.account, policy).await?.policy;
        if !policy.required_context().attestations {
            return Ok(None);
        }
        let attestations = self.signatures.status(sibling).await?.attestations;
        let name = Name::of_full_tag(tag);
        let now = self.shared.now();
        let check = move |ResolvedImage { digest, parent_digest, image_id, platform, .. }| {
            let image = UnanalyzedImage {
                name: &name,
                digest,
                id: image_id,
                index: parent_digest,
                attestations: &attestations,
            };
            Some((platform, image.unmet_rule(&policy, now)?))
        };
        let unmet = skipped.into_iter().filter_map(check);
        Ok(blocking(move || Ok(unmet.min_by_key(|(_, it)| it.action != Action::Stop))).await?)
    }
}
