//! Evaluates a policy without a node.

use super::target::Content;
use crate::exit::Failure;
use crate::text;
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::Matches;
use kedge_artifact::problem::Problem;
use kedge_artifact::reference::Reference;
use kedge_artifact::sbom::{Sbom, TargetKind};
use kedge_feeds::dataset::Dataset;
use kedge_feeds::published::Registry;
use kedge_policy::facts::PublishedVersions;
use kedge_policy::{Dockerfile, DockerfileMode, Evaluation, ImageFacts, Policy};
use std::borrow::Cow;

/// Loads package registry metadata if the policy needs it.
pub(super) fn published(
    policy: Option<&Policy>,
    dataset: &Dataset,
    content: &Content,
) -> Result<Option<PublishedVersions>, Failure> {
    if !policy.is_some_and(|policy| policy.required_context().published) {
        return Ok(None);
    }
    let of = |registry| dataset.published(registry, &content.sbom.packages);
    let read = of(Registry::Npm).and_then(|npms| Ok((npms, of(Registry::RubyGems)?)));
    let (npms, gems) = read.map_err(|error| Failure::error(error.to_string()))?;
    Ok(Some(PublishedVersions { npms, gems }))
}

/// Evaluates a policy against the facts that a local scan has. `sbom` is the target's own SBOM, or
/// the SBOM after the changes of a fix plan.
pub(super) fn evaluate(
    policy: &Policy,
    content: &Content,
    sbom: &Sbom,
    matches: &Matches,
    published: Option<&PublishedVersions>,
) -> Evaluation {
    let mut sbom = Cow::Borrowed(sbom);
    if content.analysis.is_none() && sbom.target.kind == TargetKind::Image {
        // With this remark, rules about the image's history report a gap, as they do for an import
        // on a node.
        let remark = Problem::info("config_missing", "", "an SBOM has no image configuration");
        sbom.to_mut().problems.push(remark);
    }
    let sbom = &*sbom;
    let name = content.tag.as_ref().unwrap_or(&content.name);
    let reference: Option<Reference> =
        name.parse().ok().filter(|_| content.kind == "image" || content.tag.is_some());
    let (registry, repository, tag) = match &reference {
        Some(found) => (
            found.registry.as_str(),
            found.repository.as_str(),
            found.tag.as_deref().unwrap_or_default(),
        ),
        None => ("local", content.name.as_str(), ""),
    };
    // A target without a manifest is identified by its config digest, or else by its SBOM's digest.
    let digest = sbom
        .target
        .manifest
        .or(sbom.target.config)
        .unwrap_or_else(|| Digest::of(&kedge_sbom::native::to_bytes(sbom)));
    let analysis = content.analysis.as_ref();
    let config = analysis.and_then(|analysis| analysis.image_config.as_ref());
    let dockerfile = config
        .map(|config| kedge_layers::dockerfile::guess(&config.history, &config.exposed_ports));
    let runs = config.map(|it| kedge_layers::dockerfile::runs(&it.history)).unwrap_or_default();
    let platform = sbom.target.platform.clone();
    let facts = ImageFacts {
        registry,
        repository,
        tag,
        digest: &digest,
        image_id: sbom.target.config.as_ref(),
        sbom,
        files: analysis.map(|analysis| analysis.analysis.files.as_slice()),
        extras: analysis.map(|analysis| &analysis.analysis.extras),
        altered: analysis.map(|analysis| &*analysis.analysis.altered),
        matches: Some(matches),
        first_seen: None,
        since: None,
        previous: kedge_policy::facts::Previous::Unknown,
        context: kedge_policy::PolicyContext {
            published,
            attestations: content.attestations.as_ref(),
            ..kedge_policy::PolicyContext::default()
        },
        dockerfile: dockerfile.as_deref().map(|text| Dockerfile {
            text,
            mode: DockerfileMode::Guessed,
            runs: &runs,
        }),
        size: analysis.map(|it| it.analysis.files.iter().map(|file| file.size).sum()),
        layer_count: Some(sbom.target.layers.len() as u64).filter(|count| *count > 0),
        architecture: platform.as_ref().map_or("", |platform| platform.architecture.as_str()),
        os: platform.as_ref().map_or("", |platform| platform.os.as_str()),
    };
    kedge_policy::evaluate(policy, &facts, text::now())
}
