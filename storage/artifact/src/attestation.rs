//! Trusted signers, and the result of verifying an image's attachments against them.

use crate::attachment::Origin;
use crate::digest::Digest;
use crate::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The predicate type of an image signature in a Sigstore bundle.
pub const SIGNATURE: &str = "https://sigstore.dev/cosign/sign/v1";
pub const SLSA_V02: &str = "https://slsa.dev/provenance/v0.2";
pub const SLSA_V1: &str = "https://slsa.dev/provenance/v1";
pub const SPDX: &str = "https://spdx.dev/Document";
pub const CYCLONEDX: &str = "https://cyclonedx.org/bom";
pub const OPENVEX: &str = "https://openvex.dev/ns";
/// The predicate type of a policy verdict.
pub const VERDICT: &str = "urn:kedge:verdict:v1";

/// Short names of predicate types. All but `verdict` are those of cosign's `--type` flag.
pub const PREDICATE_NAMES: &[(&str, &str)] = &[
    ("custom", "https://cosign.sigstore.dev/attestation/v1"),
    ("cyclonedx", CYCLONEDX),
    ("link", "https://in-toto.io/Link/v1"),
    ("openvex", OPENVEX),
    ("slsaprovenance", SLSA_V02),
    ("slsaprovenance02", SLSA_V02),
    ("slsaprovenance1", SLSA_V1),
    ("spdx", SPDX),
    ("spdxjson", SPDX),
    ("verdict", VERDICT),
    ("vuln", "https://cosign.sigstore.dev/attestation/vuln/v1"),
];

/// Resolves a short name or a URI to a predicate type.
#[must_use]
pub fn predicate_type(name: &str) -> Option<&str> {
    let known = PREDICATE_NAMES.iter().find(|(short, _)| short.eq_ignore_ascii_case(name));
    known.map(|(_, uri)| *uri).or_else(|| name.contains(':').then_some(name))
}

/// Returns true if `actual` is the predicate type `wanted`, or that type followed by a version, as
/// in `https://spdx.dev/Document/v2.3`.
#[must_use]
pub fn is_of_type(actual: &str, wanted: &str) -> bool {
    let is_version = |text: &str| text.split('.').all(|part| part.parse::<u32>().is_ok());
    let suffix = actual.strip_prefix(wanted);
    suffix.is_some_and(|it| it.is_empty() || it.strip_prefix("/v").is_some_and(is_version))
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signer {
    /// The name that policy rules use.
    pub name: String,
    pub method: SigningMethod,
    /// The `trusted_root.json` of a private Sigstore instance. It replaces the public root.
    pub trusted_root: Option<String>,
    /// The kinds of attachment that the signer is limited to. `None` means all kinds.
    pub trusted_for: Option<Vec<Kind>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SigningMethod {
    Key {
        /// In PEM format.
        public_key: String,
        /// Requires an entry in a transparency log of the trusted root.
        require_log: bool,
    },
    Keyless {
        /// The exact OIDC issuer.
        issuer: String,
        /// The certificate's whole email address or URI. `*` matches any text.
        identity: String,
    },
}

/// The signatures and attestations of one image.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attestations {
    pub items: Vec<Attestation>,
    /// The names of all signers that the items were checked against.
    pub trusted_signers: Vec<String>,
    /// Why the attachments are unknown. There are no items then.
    pub error: Option<String>,
}

impl Attestations {
    #[must_use]
    pub fn unavailable(reason: impl Into<String>) -> Self {
        Self { error: Some(reason.into()), ..Self::default() }
    }

    pub fn verified(&self, kind: Kind) -> impl Iterator<Item = &Attestation> {
        self.items.iter().filter(move |item| item.kind == kind && item.is_verified())
    }
}

/// A signature or an attached document. Unless it is verified, its fields are unchecked claims.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attestation {
    /// The digest of the attachment's content.
    pub digest: Digest,
    /// The image manifest or index that it is attached to.
    pub subject: Digest,
    pub origin: Origin,
    pub kind: Kind,
    pub media_type: String,
    pub predicate_type: Option<String>,
    /// The trusted signers that signed it for this subject.
    pub signers: Vec<String>,
    /// Why it is not verified.
    pub reason: Option<String>,
    pub certificate: Option<CertificateIdentity>,
    /// The signing time, if a transparency log or a timestamp authority proves it.
    pub signed_at: Option<Timestamp>,
    pub provenance: Option<BuildProvenance>,
}

impl Attestation {
    #[must_use]
    pub const fn is_verified(&self) -> bool {
        !self.signers.is_empty()
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    Signature,
    Provenance,
    Sbom,
    Vex,
    Other,
    /// The content is unavailable or malformed, so it could be of any kind.
    Unreadable,
}

impl Kind {
    /// The kinds that a signer can be trusted for.
    pub const SIGNABLE: [Self; 5] =
        [Self::Signature, Self::Provenance, Self::Sbom, Self::Vex, Self::Other];

    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Signature => "signature",
            Self::Provenance => "provenance",
            Self::Sbom => "sbom",
            Self::Vex => "vex",
            Self::Other => "other",
            Self::Unreadable => "unreadable",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateIdentity {
    pub issuer: String,
    pub identity: String,
}

/// The main facts of SLSA provenance.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BuildProvenance {
    pub builder: Option<String>,
    /// In the form of [`normalize_repository`].
    pub repository: Option<String>,
    /// A Git reference such as `refs/heads/main`. Some builders record only `main`.
    pub reference: Option<String>,
    pub commit: Option<String>,
    /// The base images of all build stages, as `name:tag@digest`.
    pub base_images: Vec<String>,
}

/// Reduces the URL of a Git repository to host and path, such as `github.com/example/shop`.
#[must_use]
pub fn normalize_repository(url: &str) -> String {
    let (scheme, rest) = url.split_once("://").unwrap_or(("", url));
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let (user, host) = authority.rsplit_once('@').unwrap_or(("", authority));
    let path = path.trim_end_matches('/');
    let location = match host.split_once(':') {
        Some((host, first)) if scheme.is_empty() && !user.is_empty() => {
            format!("{}/{first}{path}", host.to_ascii_lowercase())
        }
        _ => format!("{}{path}", host.to_ascii_lowercase()),
    };
    location.strip_suffix(".git").unwrap_or(&location).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repository_urls_lose_scheme_credentials_and_suffix() {
        for url in [
            "git+https://Git.example.com/Shop/web.git",
            "https://ci:secret@git.example.com/Shop/web/",
            "git@git.example.com:Shop/web.git",
            "ssh://git@git.example.com/Shop/web",
            "git.example.com/Shop/web",
        ] {
            assert_eq!(normalize_repository(url), "git.example.com/Shop/web", "{url}");
        }
        assert_eq!(
            normalize_repository("https://a.example/x@b.example/y"),
            "a.example/x@b.example/y"
        );
    }

    #[test]
    fn a_predicate_type_matches_only_itself_and_its_versions() {
        assert!(is_of_type(SPDX, SPDX));
        assert!(is_of_type("https://spdx.dev/Document/v2.3", SPDX));
        assert!(!is_of_type("https://spdx.dev/Document/vex", SPDX));
        assert!(!is_of_type("https://slsa.dev/provenance/v10", SLSA_V1));
    }
}
