//! An account's trusted signers, and the signatures and attestations of its images.

use crate::routes::Access::InAccount;
use crate::routes::{ApiFamily, Repeat};
use kedge_artifact::attachment::Origin;
use kedge_artifact::attestation::{self, Attestation, Attestations, Kind, SigningMethod};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::ToSchema;

operations! {
    ApiFamily::Kedge;

    /// List trusted signers, sorted by name
    ListSigners: GET "/kedge/v1/signers", InAccount(Permission::ListPolicies) => SignerList;

    /// Get a trusted signer
    GetSigner: GET "/kedge/v1/signers/{signer}", InAccount(Permission::GetPolicy),
        path(signer: String) => Signer;

    /// Add or replace a trusted signer
    PutSigner: PUT "/kedge/v1/signers/{signer}", InAccount(Permission::UpdatePolicy),
        path(signer: String), body: SignerSettings => Signer,
        .read_only(&["name", "fingerprint", "last_updated", "updated_by", "pending_approval"]);

    /// Delete a trusted signer; its signatures are no longer verified
    DeleteSigner: DELETE "/kedge/v1/signers/{signer}", InAccount(Permission::UpdatePolicy),
        path(signer: String) => DeletedSigner;

    /// Get an image's signatures and attestations, verified against the current signers
    GetImageSignatures: GET "/kedge/v1/images/{image_digest}/signatures",
        InAccount(Permission::GetImage), path(image_digest: String) => ImageSignatures;

    /// Look up an image's signatures and attestations in the registry now
    RefreshImageSignatures: POST "/kedge/v1/images/{image_digest}/signatures/refresh",
        InAccount(Permission::CreateImage), path(image_digest: String) => ImageSignatures,
        .repeat(Repeat::Idempotent);
}

/// Either a public key, or an issuer and an identity for keyless signing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SignerSettings {
    /// The public key, in PEM format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public_key: Option<String>,
    /// Requires a transparency log entry for signatures that were made with the key.
    #[serde(default)]
    pub require_log: bool,
    /// The exact OIDC issuer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer: Option<String>,
    /// The certificate's whole email address or URI. `*` matches any text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<String>,
    /// The text of a private Sigstore instance's `trusted_root.json`. It replaces the public root.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trusted_root: Option<String>,
    /// Limits the signer to these kinds of attachment: `signature`, `provenance`, `sbom`, `vex` or
    /// `other`. Default: all except `vex`, which hides findings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trusted_for: Option<Vec<String>>,
}

impl SignerSettings {
    /// Fails unless the settings describe exactly one signing method.
    pub fn into_signer(self, name: String) -> Result<attestation::Signer, &'static str> {
        let Self { public_key, require_log, issuer, identity, trusted_root, trusted_for } = self;
        let method = match (public_key, issuer, identity) {
            (Some(public_key), None, None) => SigningMethod::Key { public_key, require_log },
            (None, Some(issuer), Some(identity)) => SigningMethod::Keyless { issuer, identity },
            _ => return Err("a signer needs either public_key, or both issuer and identity"),
        };
        let trusted_for = match trusted_for {
            Some(names) => parse_kinds(&names)?,
            None => Some(Kind::SIGNABLE.into_iter().filter(|kind| *kind != Kind::Vex).collect()),
        };
        Ok(attestation::Signer { name, method, trusted_root, trusted_for })
    }
}

/// Returns the distinct kinds in a fixed order, or `None` if all kinds are named.
fn parse_kinds(names: &[String]) -> Result<Option<Vec<Kind>>, &'static str> {
    let mut kinds = Kind::SIGNABLE.to_vec();
    kinds.retain(|kind| names.iter().any(|name| name == kind.as_str()));
    if names.is_empty() || names.iter().any(|name| kinds.iter().all(|it| it.as_str() != name)) {
        return Err(
            "trusted_for must list one or more of signature, provenance, sbom, vex and other",
        );
    }
    Ok(Some(kinds).filter(|kinds| *kinds != Kind::SIGNABLE))
}

impl From<attestation::Signer> for SignerSettings {
    fn from(signer: attestation::Signer) -> Self {
        let attestation::Signer { name: _, method, trusted_root, trusted_for } = signer;
        let kinds = trusted_for.unwrap_or_else(|| Kind::SIGNABLE.to_vec());
        let names = kinds.iter().map(|kind| kind.as_str().to_owned()).collect();
        let common = Self { trusted_root, trusted_for: Some(names), ..Self::default() };
        match method {
            SigningMethod::Key { public_key, require_log } => {
                Self { public_key: Some(public_key), require_log, ..common }
            }
            SigningMethod::Keyless { issuer, identity } => {
                Self { issuer: Some(issuer), identity: Some(identity), ..common }
            }
        }
    }
}

/// A trusted signer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Signer {
    /// The name that policy rules use.
    pub name: String,
    /// The public key, in PEM format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public_key: Option<String>,
    /// Requires a transparency log entry for signatures that were made with the key.
    #[serde(default)]
    pub require_log: bool,
    /// The exact OIDC issuer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer: Option<String>,
    /// The certificate's whole email address or URI. `*` matches any text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<String>,
    /// The text of a private Sigstore instance's `trusted_root.json`. It replaces the public root.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trusted_root: Option<String>,
    /// The kinds of attachment that the signer is trusted for: `signature`, `provenance`, `sbom`, `vex`
    /// or `other`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trusted_for: Option<Vec<String>>,
    /// SHA-256 of the public key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<String>))]
    pub fingerprint: Option<Digest>,
    /// Time at which the signer was added or changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_updated: Option<Timestamp>,
    /// User who added or changed the signer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub updated_by: Option<String>,
    /// The ID of the waiver, if a change to it awaits approval and has no effect yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pending_approval: Option<String>,
}

impl From<attestation::Signer> for Signer {
    fn from(signer: attestation::Signer) -> Self {
        let name = signer.name.clone();
        let SignerSettings { public_key, require_log, issuer, identity, trusted_root, trusted_for } =
            signer.into();
        Self {
            name,
            public_key,
            require_log,
            issuer,
            identity,
            trusted_root,
            trusted_for,
            ..Self::default()
        }
    }
}

impl TryFrom<Signer> for attestation::Signer {
    type Error = &'static str;

    fn try_from(signer: Signer) -> Result<Self, Self::Error> {
        let Signer {
            name,
            public_key,
            require_log,
            issuer,
            identity,
            trusted_root,
            trusted_for,
            ..
        } = signer;
        SignerSettings { public_key, require_log, issuer, identity, trusted_root, trusted_for }
            .into_signer(name)
    }
}

/// An account's signers. Local scans read a file of this form.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SignerList {
    pub signers: Vec<Signer>,
}

/// The result of deleting a signer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct DeletedSigner {
    pub name: String,
    /// Names of the policies whose rules still name the signer.
    pub policies: Vec<String>,
}

/// The signatures and attestations of an image and of the indexes that list it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ImageSignatures {
    /// The trusted signers with a verified image signature. Attestations do not count.
    pub signed_by: Vec<String>,
    /// All signatures and attestations, verified or not.
    pub items: Vec<SignatureItem>,
    /// All signers that the items were checked against.
    pub trusted_signers: Vec<String>,
    /// Time of the latest registry lookup that the responding node knows of. Omitted before the
    /// first lookup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checked_at: Option<Timestamp>,
    /// Why the latest lookup failed. Items from earlier lookups and other repositories still count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

impl From<&Attestations> for ImageSignatures {
    fn from(attestations: &Attestations) -> Self {
        let signatures = attestations.verified(Kind::Signature);
        let mut signed_by: Vec<String> = signatures.flat_map(|it| it.signers.clone()).collect();
        signed_by.sort_unstable();
        signed_by.dedup();
        Self {
            signed_by,
            items: attestations.items.iter().cloned().map(SignatureItem::from).collect(),
            trusted_signers: attestations.trusted_signers.clone(),
            checked_at: None,
            error: attestations.error.clone(),
        }
    }
}

/// A signature or an attached document. Unless it is verified, its fields are unchecked claims.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SignatureItem {
    /// `signature`, `provenance`, `sbom`, `vex`, `other` or `unreadable`.
    pub kind: String,
    /// True if a trusted signer signed it for this image.
    pub verified: bool,
    /// The trusted signers that signed it.
    pub signers: Vec<String>,
    /// Why it is not verified, or why a verified document is not used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Digest of the attachment's content.
    #[cfg_attr(test, schema(value_type = String))]
    pub digest: Digest,
    /// Digest of the image manifest or index that it is attached to.
    #[cfg_attr(test, schema(value_type = String))]
    pub subject: Digest,
    /// `referrer`, `cosign_tag`, or `index` for a BuildKit attestation.
    pub origin: String,
    /// Media type of the attachment's content.
    pub media_type: String,
    /// The in-toto predicate type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub predicate_type: Option<String>,
    /// The OIDC issuer in the signing certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer: Option<String>,
    /// The email address or URI in the signing certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<String>,
    /// The signing time, if a transparency log or a timestamp authority proves it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signed_at: Option<Timestamp>,
    /// Set for SLSA provenance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub provenance: Option<BuildProvenance>,
}

impl From<Attestation> for SignatureItem {
    fn from(item: Attestation) -> Self {
        let origin = match item.origin {
            Origin::Referrer => "referrer",
            Origin::CosignTag => "cosign_tag",
            Origin::Index(_) => "index",
        };
        let verified = item.is_verified();
        let (issuer, identity) = item.certificate.map(|it| (it.issuer, it.identity)).unzip();
        Self {
            kind: item.kind.as_str().to_owned(),
            verified,
            signers: item.signers,
            reason: item.reason,
            digest: item.digest,
            subject: item.subject,
            origin: origin.to_owned(),
            media_type: item.media_type,
            predicate_type: item.predicate_type,
            issuer,
            identity,
            signed_at: item.signed_at,
            provenance: item.provenance.map(BuildProvenance::from),
        }
    }
}

/// The main facts of SLSA provenance.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct BuildProvenance {
    /// The builder's ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub builder: Option<String>,
    /// Host and path of the source repository.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repository: Option<String>,
    /// A Git reference such as `refs/heads/main`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    /// The source commit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
    /// The base images of all build stages, as `name:tag@digest`.
    pub base_images: Vec<String>,
}

impl From<attestation::BuildProvenance> for BuildProvenance {
    fn from(provenance: attestation::BuildProvenance) -> Self {
        let attestation::BuildProvenance { builder, repository, reference, commit, base_images } =
            provenance;
        Self { builder, repository, reference, commit, base_images }
    }
}
