//! `kedgectl verify`: verifies an image's signature or attestation, without pulling its layers.

use super::db::DatabaseFlags;
use super::scan::registry::RegistryFlags;
use super::scan::signatures::{NO_SIGNERS, TrustFlags};
use crate::Session;
use crate::exit::{Exit, Failure};
use crate::output::list::ListOutput;
use crate::output::signatures::columns;
use clap::Args;
use kedge_api::kedge::signatures::ImageSignatures;
use kedge_artifact::attachment::Discovery;
use kedge_artifact::attestation::{self, Attestation, Attestations, Kind, PREDICATE_NAMES};
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_artifact::reference::Reference;
use kedge_policy::gates::signatures::has_type;
use kedge_source::{ImageSource, RegistrySource, TargetSpec};
use serde::Serialize;

const NOTES: &str =
    "Exits with code 2 if no trusted signer signed the image, or an attestation of --type.";

/// Verify the signature or an attestation of an image in a registry
#[derive(Debug, Args)]
#[command(after_help = NOTES)]
pub(crate) struct VerifyArgs {
    /// Image reference
    image: String,
    /// Require an attestation instead of an image signature: slsaprovenance1, cyclonedx, spdxjson,
    /// openvex, verdict, another of cosign's names, or a URI
    #[arg(long = "type", value_name = "PREDICATE", value_parser = predicate_type)]
    predicate_type: Option<String>,
    /// Verify one image of a multi-platform index, as os/architecture[/variant]. A signature of the
    /// index also counts (default: verify only the index)
    #[arg(long, value_name = "PLATFORM")]
    platform: Option<Platform>,
    #[command(flatten)]
    trust: TrustFlags,
    #[command(flatten)]
    registry: RegistryFlags,
    #[command(flatten)]
    database: DatabaseFlags,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Serialize)]
struct Report {
    /// The repository and the digest that was checked.
    image: String,
    digest: Digest,
    verified: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    #[serde(flatten)]
    signatures: ImageSignatures,
}

pub(super) fn predicate_type(name: &str) -> Result<String, String> {
    attestation::predicate_type(name).map(str::to_owned).ok_or_else(|| {
        let names: Vec<&str> = PREDICATE_NAMES.iter().map(|(name, _)| *name).collect();
        format!("use a URI or one of {}", names.join(", "))
    })
}

pub(super) fn registry_reference(text: &str) -> Result<Reference, Failure> {
    let TargetSpec::Registry(reference) = TargetSpec::parse(text)? else {
        let what = format!("{text} is a local target, but signatures are stored in a registry");
        return Err(Failure::usage(what).hint("push the image, and pass registry:REFERENCE"));
    };
    Ok(reference)
}

/// Returns the digests of a platform's manifest and of its index.
pub(super) async fn select_platform(
    source: &RegistrySource,
    platform: &Platform,
) -> Result<(Digest, Option<Digest>), Failure> {
    let image = source.image(Some(platform)).await?;
    Ok((image.manifest.expect("an image in a registry has a manifest").digest, image.index))
}

pub(crate) async fn run(session: &Session, mut args: VerifyArgs) -> Result<Exit, Failure> {
    let reference = registry_reference(&args.image)?;
    args.trust.signer.default_to_all_kinds();
    let signers = args.trust.read()?;
    // Without a local database, the built-in trusted root applies.
    let dataset = signers.need_public_root().then(|| args.database.open().ok()).flatten();
    let trust = signers.trust(dataset.as_ref().and_then(|dataset| dataset.trusted_root()))?;
    let trust = trust.ok_or_else(|| Failure::usage(NO_SIGNERS))?;

    crate::foreign::warn_about_sigstore();
    let (client, endpoint) = args.registry.connect(&reference)?;
    let stage = session.ui.stage("Verifying signatures");
    let (digest, index) = match &args.platform {
        Some(platform) => {
            let source = RegistrySource::new(client.clone(), endpoint.clone(), reference.clone());
            select_platform(&source, platform).await?
        }
        None => (client.resolve(&endpoint, &reference).await?.digest, None),
    };
    let known = Discovery::default();
    let discovery =
        client.discover(&endpoint, &reference.repository, digest, index, &known).await?;
    let attestations = trust.verify(&discovery).attestations;
    drop(stage);
    let reason = failure_reason(&attestations, args.predicate_type.as_deref());
    let report = Report {
        image: format!("{}@{digest}", reference.name()),
        digest,
        verified: reason.is_none(),
        reason,
        signatures: (&attestations).into(),
    };
    let items = &report.signatures.items;
    if !items.is_empty() || !args.output.is_plain() {
        args.output.list_in(session.out, "Verification", &report, items, &columns())?;
    }
    if let Some(reason) = &report.reason {
        let what = format!("{}: {reason}", report.image);
        return Err(Failure::new(Exit::GateFailed, what));
    }
    session.ui.note(&format!("Verified {}", report.image));
    Ok(Exit::Ok)
}

fn failure_reason(attestations: &Attestations, predicate_type: Option<&str>) -> Option<String> {
    let is_wanted = |item: &&Attestation| {
        predicate_type.map_or(item.kind == Kind::Signature, |wanted| has_type(item, wanted))
    };
    let wanted = attestations.items.iter().filter(is_wanted);
    if wanted.clone().any(Attestation::is_verified) {
        return None;
    }
    let noun =
        predicate_type.map_or("image signature".into(), |it| format!("attestation of type {it}"));
    let unreadable = attestations.items.iter().filter(|item| item.kind == Kind::Unreadable);
    let reasons = wanted.chain(unreadable).filter_map(|item| item.reason.as_ref());
    Some(match attestations.error.iter().chain(reasons).next() {
        Some(reason) => format!("no trusted {noun}: {}", crate::output::table::plain(reason)),
        None => format!("no {noun} was found"),
    })
}
