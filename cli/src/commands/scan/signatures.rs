//! Verifies the signatures of a target against local signers.

use super::registry::RegistryFlags;
use super::target::Content;
use super::vex;
use crate::commands::signer::SignerFlags;
use crate::exit::Failure;
use crate::output::signatures::details;
use crate::output::table::plain;
use crate::{Session, input, text};
use clap::Args;
use kedge_api::kedge::signatures::{ImageSignatures, SignerSettings};
use kedge_artifact::attachment::Discovery;
use kedge_artifact::attestation::{Attestations, Kind, Signer, SigningMethod};
use kedge_artifact::digest::Digest;
use kedge_artifact::problem::Problem;
use kedge_matcher::AttachedVex;
use kedge_policy::Policy;
use kedge_signature::Trust;
use serde::Deserialize;
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// The name of the signer that the flags describe.
const FLAG_SIGNER: &str = "command-line";

pub(crate) const NO_SIGNERS: &str =
    "no trusted signer is specified; pass --key, --certificate-identity or --signers";

/// Trusted signers
#[derive(Debug, Args)]
pub(crate) struct TrustFlags {
    /// Trust the signers in this file, which has the format of 'kedgectl signer list -o json'
    #[arg(long, value_name = "FILE")]
    signers: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) signer: SignerFlags,
}

#[derive(Default, Deserialize)]
struct SignersFile {
    signers: Vec<ListedSigner>,
}

#[derive(Deserialize)]
struct ListedSigner {
    name: String,
    #[serde(flatten)]
    fields: Map<String, Value>,
}

impl ListedSigner {
    /// Rejects unknown fields, because a misspelled restriction would widen the trust.
    fn parse(mut self) -> Result<Signer, String> {
        for informational in ["fingerprint", "last_updated", "updated_by"] {
            self.fields.remove(informational);
        }
        let settings: SignerSettings =
            serde_json::from_value(self.fields.into()).map_err(|error| error.to_string())?;
        let signer = settings.into_signer(self.name)?;
        kedge_signature::validate_signer(&signer).map_err(|error| error.to_string())?;
        Ok(signer)
    }
}

impl TrustFlags {
    pub(crate) fn read(&self) -> Result<Signers, Failure> {
        let list: SignersFile = input::optional_json(self.signers.as_deref())?.unwrap_or_default();
        let mut signers = Vec::new();
        for signer in list.signers {
            let name = plain(&signer.name);
            let invalid = |error| Failure::error(format!("--signers: '{name}': {error}"));
            signers.push(signer.parse().map_err(invalid)?);
        }
        signers.extend(self.signer.read(FLAG_SIGNER)?);
        Ok(Signers(signers))
    }
}

pub(crate) struct Signers(Vec<Signer>);

impl Signers {
    pub(crate) fn need_public_root(&self) -> bool {
        let mut public = self.0.iter().filter(|signer| signer.trusted_root.is_none());
        public.any(|signer| !matches!(signer.method, SigningMethod::Key { require_log: false, .. }))
    }

    /// Returns `None` if there are no signers.
    pub(crate) fn trust(&self, public_root: Option<&str>) -> Result<Option<Trust>, Failure> {
        let trust = (!self.0.is_empty()).then(|| Trust::new(&self.0, public_root));
        trust.transpose().map_err(Failure::error)
    }
}

/// Sets the target's attestations, adds the packages of verified SBOMs, and returns the verified VEX
/// documents. Sends no request without signers.
pub(super) async fn apply(
    session: &Session,
    trust: Option<&Trust>,
    policy: Option<&Policy>,
    registry: &RegistryFlags,
    content: &mut Content,
) -> Result<Vec<AttachedVex>, Failure> {
    let Some(trust) = trust else {
        let is_needed = policy.is_some_and(|policy| policy.required_context().attestations);
        content.attestations = is_needed.then(|| Attestations::unavailable(NO_SIGNERS));
        return Ok(Vec::new());
    };
    let Some((reference, image)) = content.reference.as_ref().zip(content.sbom.target.manifest)
    else {
        let reason =
            "the target was not read from a registry; to verify signatures, scan registry:IMAGE";
        session.ui.warn(reason);
        content.attestations = Some(Attestations::unavailable(reason));
        return Ok(Vec::new());
    };

    crate::foreign::warn_about_sigstore();
    let (client, endpoint) = registry.connect(reference)?;
    let index = content.analysis.as_ref().and_then(|analysis| analysis.index);
    let (stage, known) = (session.ui.stage("Verifying signatures"), Discovery::default());
    let verification =
        match client.discover(&endpoint, &reference.repository, image, index, &known).await {
            Ok(discovery) => trust.verify(&discovery),
            Err(error) => {
                // An attached SBOM could have added vulnerable packages.
                let what = format!("failed to read signatures and attached documents: {error}");
                content.notes.push(Problem::error("attachments_not_read", "", what));
                content.attestations = Some(Attestations::unavailable(error.to_string()));
                return Ok(Vec::new());
            }
        };
    let items = &verification.attestations.items;
    let verified_count = items.iter().filter(|item| item.is_verified()).count();
    let total = text::count(items.len(), "attachment");
    stage.done("Checked signatures", &format!("{verified_count} of {total} verified"));
    print_warnings(session, &verification.attestations, policy, index);
    content.attestations = Some(verification.attestations);
    Ok(vex::apply_attached(session, &mut content.sbom, &verification.documents))
}

fn print_warnings(
    session: &Session,
    found: &Attestations,
    policy: Option<&Policy>,
    index: Option<Digest>,
) {
    let signed: Vec<Digest> = found.verified(Kind::Signature).map(|it| it.subject).collect();
    if !signed.is_empty() && index.is_some_and(|index| !signed.contains(&index)) {
        session
            .ui
            .warn("the index has no trusted signature, and its other platforms were not checked");
    }
    let mut names = policy.into_iter().flat_map(Policy::signer_names);
    if found.trusted_signers == [FLAG_SIGNER] && names.any(|name| name != FLAG_SIGNER) {
        session.ui.warn("the policy names its signers; pass them with --signers");
    }
}

/// Returns the summary lines of a scan. Repeated attestations share a line.
pub(super) fn summary(attestations: &Attestations) -> String {
    let ImageSignatures { signed_by, items, error, .. } = attestations.into();
    let mut text = match error {
        Some(error) => format!("signature not verified: {}\n", plain(&error)),
        None if signed_by.is_empty() => "not signed by a trusted signer\n".to_owned(),
        None => format!("signed by {}\n", plain(&signed_by.join(", "))),
    };
    let mut counts = BTreeMap::<_, usize>::new();
    for item in &items {
        let title = match item.verified {
            true => format!("verified {} ({})", item.kind, item.signers.join(", ")),
            false => format!("unverified {} (not used)", item.kind),
        };
        let details = details(item);
        if item.kind != "signature" || !details.is_empty() {
            let line = if details.is_empty() { title } else { format!("{title}: {details}") };
            *counts.entry((!item.verified, plain(&line))).or_default() += 1;
        }
    }
    for ((_, line), count) in counts {
        let times = if count > 1 { format!(" ({count} times)") } else { String::new() };
        text.push_str(&format!("  {line}{times}\n"));
    }
    text
}
