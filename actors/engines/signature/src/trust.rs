//! Validates trusted signers and trusted roots, and prepares them for verification.

use crate::limits::{
    NAME_BYTES_MAX, PUBLIC_KEY_BYTES_MAX, ROOT_BYTES_MAX, SIGNERS_MAX, TEXT_BYTES_MAX,
};
use crate::{Error, install_provider};
use kedge_artifact::attestation::{Kind, Signer, SigningMethod};
use kedge_artifact::digest::Digest;
use sigstore_verify::crypto::{
    KeyAlgorithm, SigningScheme, VerificationKey, validate_raw_public_key,
};
use sigstore_verify::trust_root::{SIGSTORE_PRODUCTION_TRUSTED_ROOT, TrustedRoot};
use sigstore_verify::types::{DerPublicKey, SignatureBytes};
use sigstore_verify::{VerificationPolicy, Verifier};
use std::sync::Arc;

/// A set of trusted signers.
pub struct Trust {
    pub(crate) signers: Vec<TrustedSigner>,
}

pub(crate) struct TrustedSigner {
    pub(crate) name: String,
    pub(crate) method: Method,
    pub(crate) root: Arc<Root>,
    kinds: Vec<Kind>,
}

pub(crate) enum Method {
    Key { key: PublicKey, require_log: bool },
    Keyless { issuer: String, identity: String },
}

pub(crate) struct Root {
    pub(crate) verifier: Verifier,
    /// The evidence that a certificate needs. The caller checks the identity.
    pub(crate) policy: VerificationPolicy,
}

pub(crate) struct PublicKey {
    pub(crate) der: DerPublicKey,
    /// The key with each scheme that it may be used with.
    schemes: Vec<VerificationKey>,
}

impl Trust {
    /// Without `public_root`, uses the copy of Sigstore's public root in this binary.
    pub fn new(signers: &[Signer], public_root: Option<&str>) -> Result<Self, Error> {
        if signers.len() > SIGNERS_MAX {
            return Err(Error::Signer(format!("at most {SIGNERS_MAX} signers are allowed")));
        }
        for (index, Signer { name, .. }) in signers.iter().enumerate() {
            if signers[..index].iter().any(|earlier| earlier.name == *name) {
                return Err(Error::Signer(format!("two signers are named {name:?}; rename one")));
            }
        }
        let root = Root::parse(public_root.unwrap_or(SIGSTORE_PRODUCTION_TRUSTED_ROOT))?;
        let public_root = Arc::new(Root { policy: VerificationPolicy::any_identity(), ..root });
        let signers = signers.iter().map(|signer| TrustedSigner::new(signer, &public_root));
        Ok(Self { signers: signers.collect::<Result<_, _>>()? })
    }

    /// Returns the names whose signers are trusted for `kind`.
    pub(crate) fn trusted_for(&self, kind: Kind, names: &[String]) -> Vec<String> {
        let is_trusted = |name: &&String| {
            self.signers.iter().any(|it| it.name == **name && it.kinds.contains(&kind))
        };
        names.iter().filter(is_trusted).cloned().collect()
    }
}

impl std::fmt::Debug for Trust {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_list().entries(self.signers.iter().map(|signer| &signer.name)).finish()
    }
}

pub fn validate_signer(signer: &Signer) -> Result<(), Error> {
    Trust::new(std::slice::from_ref(signer), None).map(drop)
}

pub fn validate_root(json: &str) -> Result<(), Error> {
    Root::parse(json).map(drop)
}

/// Returns the SHA-256 hash of a public key in DER format.
pub fn key_fingerprint(pem: &str) -> Result<Digest, Error> {
    Ok(Digest::of(PublicKey::from_pem(pem)?.der.as_bytes()))
}

impl TrustedSigner {
    fn new(signer: &Signer, public_root: &Arc<Root>) -> Result<Self, Error> {
        let Signer { name, method, trusted_root, trusted_for } = signer;
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
        if name.len() > NAME_BYTES_MAX
            || !name.starts_with(|c: char| c.is_ascii_alphanumeric())
            || !name.chars().all(is_allowed)
        {
            return Err(Error::Signer(format!(
                "the name must start with a letter or digit, and have at most {NAME_BYTES_MAX} \
                 letters, digits, '.', '_' and '-'"
            )));
        }
        let method = match method {
            SigningMethod::Key { public_key, require_log } => {
                Method::Key { key: PublicKey::from_pem(public_key)?, require_log: *require_log }
            }
            SigningMethod::Keyless { issuer, identity } => {
                validate_identity(issuer, identity).map_err(Error::Signer)?;
                Method::Keyless { issuer: issuer.clone(), identity: identity.clone() }
            }
        };
        let root = match trusted_root {
            Some(json) => Arc::new(Root::parse(json)?),
            None => Arc::clone(public_root),
        };
        let kinds = trusted_for.clone().unwrap_or_else(|| Kind::SIGNABLE.to_vec());
        Ok(Self { name: name.clone(), method, root, kinds })
    }
}

fn validate_identity(issuer: &str, identity: &str) -> Result<(), String> {
    for (field, text) in [("issuer", issuer), ("identity", identity)] {
        let has_space = text.contains(|c: char| c.is_whitespace() || c.is_control());
        if text.is_empty() || text.len() > TEXT_BYTES_MAX || has_space {
            return Err(format!("the {field} must have 1 to {TEXT_BYTES_MAX} bytes and no spaces"));
        }
    }
    let problem = if !issuer.contains("://") || issuer.contains('*') {
        "the issuer must be an exact URL, such as https://token.actions.githubusercontent.com"
    } else if !identity.contains(char::is_alphanumeric) {
        "the identity matches every user of the issuer; name your workflow or email address"
    } else if matches_other_owners(issuer, identity) {
        "the identity matches the repositories of other owners; use * only after the owner, as in \
         https://github.com/example/*"
    } else if identity.contains(['^', '$', '\\', '|']) || identity.ends_with("/.*") {
        "the identity is not a regular expression; write it in full, with * for any text"
    } else {
        return Ok(());
    };
    Err(problem.to_owned())
}

/// Any user of a public CI service can get a certificate for `https://HOST/OWNER/…`.
fn matches_other_owners(issuer: &str, identity: &str) -> bool {
    ["https://token.actions.githubusercontent.com", "https://gitlab.com"].contains(&issuer)
        && identity.split_once('*').is_some_and(|(fixed, _)| fixed.matches('/').count() < 4)
}

impl Root {
    /// A private instance need not have logs, so only the kinds of log that it lists are required.
    fn parse(json: &str) -> Result<Self, Error> {
        install_provider();
        if json.len() > ROOT_BYTES_MAX {
            return Err(Error::Root(format!("it is larger than {} MiB", ROOT_BYTES_MAX >> 20)));
        }
        let invalid = |cause: &dyn std::fmt::Display| {
            Error::Root(format!("{cause}; use the trusted_root.json of the Sigstore instance"))
        };
        let root = TrustedRoot::from_json(json).map_err(|error| invalid(&error))?;
        let mut policy = VerificationPolicy::any_identity();
        if root.ctlogs.is_empty() {
            policy = policy.skip_sct();
        }
        if root.tlogs.is_empty() {
            policy = policy.skip_tlog_unsafe();
        }
        Ok(Self { verifier: Verifier::new(&root).map_err(|error| invalid(&error))?, policy })
    }
}

impl PublicKey {
    fn from_pem(pem: &str) -> Result<Self, Error> {
        let invalid =
            |cause: &str| Error::PublicKey(format!("{cause}; use a PEM file such as cosign.pub"));
        if pem.contains("PRIVATE KEY") {
            return Err(invalid("this is a private key"));
        }
        if pem.len() > PUBLIC_KEY_BYTES_MAX {
            return Err(invalid(&format!("it is larger than {} KiB", PUBLIC_KEY_BYTES_MAX >> 10)));
        }
        if pem.matches("-----BEGIN").count() > 1 {
            return Err(Error::PublicKey("there are several; add one signer for each key".into()));
        }
        Self::new(DerPublicKey::from_pem(pem).map_err(|_| invalid("no PUBLIC KEY block found"))?)
    }

    pub(crate) fn new(der: DerPublicKey) -> Result<Self, Error> {
        use SigningScheme as Scheme;
        // The scheme is not recorded. It depends on the cosign version and the key management service.
        let schemes: &[Scheme] = match KeyAlgorithm::from_spki(&der) {
            Ok(KeyAlgorithm::EcdsaP256) => &[Scheme::EcdsaP256Sha256],
            Ok(KeyAlgorithm::EcdsaP384) => &[Scheme::EcdsaP384Sha384, Scheme::EcdsaP384Sha256],
            Ok(KeyAlgorithm::Ed25519) => &[Scheme::Ed25519, Scheme::Ed25519Ph],
            Ok(KeyAlgorithm::Rsa) => {
                &[Scheme::RsaPkcs1Sha256, Scheme::RsaPkcs1Sha512, Scheme::RsaPssSha256]
            }
            _ => return Err(Error::PublicKey(UNSUPPORTED_KEY.to_owned())),
        };
        let schemes = schemes.iter().map(|scheme| {
            let key = VerificationKey::from_spki_with_scheme(&der, *scheme)?;
            validate_raw_public_key(*scheme, key.as_bytes()).map(|()| key)
        });
        let schemes: Result<_, _> = schemes.collect();
        Ok(Self { schemes: schemes.map_err(|error| Error::PublicKey(error.to_string()))?, der })
    }

    pub(crate) fn has_signed(&self, message: &[u8], signature: &SignatureBytes) -> bool {
        self.schemes.iter().any(|key| key.verify(message, signature).is_ok())
    }

    pub(crate) fn has_signed_hash(&self, hash: Digest, signature: &SignatureBytes) -> bool {
        self.schemes.iter().any(|key| key.verify_prehashed(hash.as_bytes(), signature).is_ok())
    }
}

pub(crate) const UNSUPPORTED_KEY: &str =
    "the key type is not supported; use ECDSA P-256 or P-384, Ed25519 or RSA";
