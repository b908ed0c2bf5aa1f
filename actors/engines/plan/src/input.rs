//! The inputs of a plan.

use kedge_artifact::finding::Matches;
use kedge_artifact::problem::Problem;
use kedge_artifact::sbom::Sbom;
use kedge_assess::Threshold;
use kedge_policy::{Evaluation, PolicyDocument};

/// An asset and its open findings.
#[derive(Clone, Copy)]
pub struct Asset<'a> {
    pub name: &'a str,
    /// `image`, `source`, `SBOM` or `directory`, for use in sentences.
    pub noun: &'a str,
    pub sbom: &'a Sbom,
    /// The result of [`Checks::find`] for `sbom`.
    pub matches: &'a Matches,
    /// Problems that neither `sbom` nor `matches` contains, such as those from reading the target.
    pub problems: &'a [Problem],
    pub base: Option<CurrentBase<'a>>,
    /// Images that could replace `base`. Ignored if `base` is unknown.
    pub candidates: &'a [BaseCandidate<'a>],
}

/// The image that an image was built on.
#[derive(Clone, Copy)]
pub struct CurrentBase<'a> {
    pub name: &'a str,
    /// Manifest digest, or empty.
    pub digest: &'a str,
    /// Number of the image's lowest layers that belong to the base.
    pub layer_count: usize,
    /// Shows which of the base's packages the image's own layers remove.
    pub sbom: Option<&'a Sbom>,
}

/// An analyzed image that could replace the current base.
#[derive(Clone, Copy)]
pub struct BaseCandidate<'a> {
    /// The reference to write after `FROM`.
    pub name: &'a str,
    /// Manifest digest, or empty.
    pub digest: &'a str,
    pub sbom: &'a Sbom,
}

/// The functions that check the asset and its changed versions.
#[derive(Clone, Copy)]
pub struct Checks<'a> {
    /// Matches an SBOM, and suppresses findings as for the asset itself. The SBOM may contain only
    /// some of the packages. An upgraded package keeps its ID. A failure must be reported as a
    /// problem in the result.
    pub find: &'a dyn Fn(&Sbom) -> Matches,
    pub policy: Option<PolicyCheck<'a>>,
    pub threshold: Threshold,
    /// The number of secrets that block. No upgrade removes them.
    pub secret_count: usize,
    /// Returns true if the gate passes despite the gaps that have this code.
    pub accepts_gap: &'a dyn Fn(&str) -> bool,
}

#[derive(Clone, Copy)]
pub struct PolicyCheck<'a> {
    pub document: &'a PolicyDocument,
    /// The evaluation of the unchanged asset.
    pub current: &'a Evaluation,
    pub evaluate: &'a dyn Fn(&Prediction<'_>) -> Evaluation,
}

/// An asset after some changes.
#[derive(Clone, Copy)]
pub struct Prediction<'a> {
    pub sbom: &'a Sbom,
    pub matches: &'a Matches,
    /// Index of the new base image in [`Asset::candidates`], if the base changes.
    pub base: Option<usize>,
}
