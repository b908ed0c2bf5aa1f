//! Checks the images of an index that admission does not analyze.

use crate::checks::evaluator::{Evaluator, parts};
use crate::registries::lookup::ResolvedImage;
use crate::runtime::fault::Fault;
use crate::runtime::shared::blocking;
use kedge_model::image::{Image, ImageTag};
use kedge_policy::ImageName;
use kedge_policy::evaluation::PolicyFinding;

impl Evaluator {
    /// Returns the signature rule that `skipped` fails. `sibling` is an analyzed image of the same
    /// index, whose lookup also covers the index.
    pub async fn check_skipped(
        &self,
        skipped: &ResolvedImage,
        sibling: &Image,
        tag: &str,
        policy: Option<&str>,
    ) -> Result<Option<PolicyFinding>, Fault> {
        let policy = self.policy(&sibling.account, policy).await?.policy;
        if !policy.required_context().attestations {
            return Ok(None);
        }
        let attestations = self.signatures.status(sibling).await?.attestations;
        let ResolvedImage { digest, parent_digest, image_id, .. } = *skipped;
        let (seen, now) = (parts(sibling, tag), self.shared.now());
        let check = move || {
            let ImageTag { registry, repository, tag, .. } = &seen;
            let name =
                ImageName { registry, repository, tag, digest: &digest, image_id: Some(&image_id) };
            Ok(kedge_policy::index::unmet_rule(&policy, name, parent_digest, attestations, now))
        };
        Ok(blocking(check).await?)
    }
}
