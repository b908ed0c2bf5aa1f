//! Assesses an image of an index that is not analyzed, such as a Windows image.

use crate::Name;
use kedge_artifact::attestation::Attestations;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_policy::evaluation::PolicyFinding;
use kedge_policy::{ImageName, Policy};

/// An image without an SBOM, to which only signature rules apply.
#[derive(Debug, Clone, Copy)]
pub struct UnanalyzedImage<'a> {
    pub name: &'a Name,
    pub digest: Digest,
    pub id: Digest,
    pub index: Digest,
    /// Those of an analyzed image in the same index.
    pub attestations: &'a Attestations,
}

impl UnanalyzedImage<'_> {
    /// Returns the strictest signature rule that the image fails.
    #[must_use]
    pub fn unmet_rule(&self, policy: &Policy, now: Timestamp) -> Option<PolicyFinding> {
        let Name { registry, repository, tag } = self.name;
        let name =
            ImageName { registry, repository, tag, digest: &self.digest, image_id: Some(&self.id) };
        kedge_policy::index::unmet_rule(policy, name, self.index, self.attestations.clone(), now)
    }
}
