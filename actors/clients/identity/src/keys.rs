//! A provider's public keys (RFC 7517) and signature verification (RFC 7518).

use crate::limits::KEYS_MAX;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::signature as curves;
use ring::signature::{RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey};
use serde::Deserialize;

/// Accepted signature algorithms. `none` and the `HS…` family are excluded, so that a public key
/// can never be used as a shared secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Algorithm {
    /// RSA, PKCS #1 v1.5, SHA-256.
    Rs256,
    /// RSA, PKCS #1 v1.5, SHA-384.
    Rs384,
    /// RSA, PKCS #1 v1.5, SHA-512.
    Rs512,
    /// RSA, PSS, SHA-256.
    Ps256,
    /// P-256, SHA-256.
    Es256,
    /// P-384, SHA-384.
    Es384,
    /// Ed25519.
    EdDsa,
}

impl Algorithm {
    /// Parses the `alg` header of a token.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Some(match name {
            "RS256" => Self::Rs256,
            "RS384" => Self::Rs384,
            "RS512" => Self::Rs512,
            "PS256" => Self::Ps256,
            "ES256" => Self::Es256,
            "ES384" => Self::Es384,
            "EdDSA" => Self::EdDsa,
            _ => return None,
        })
    }

    /// Returns the key type and curve.
    const fn family(self) -> (&'static str, &'static str) {
        match self {
            Self::Rs256 | Self::Rs384 | Self::Rs512 | Self::Ps256 => ("RSA", ""),
            Self::Es256 => ("EC", "P-256"),
            Self::Es384 => ("EC", "P-384"),
            Self::EdDsa => ("OKP", "Ed25519"),
        }
    }

    fn rsa(self) -> Option<&'static RsaParameters> {
        match self {
            Self::Rs256 => Some(&curves::RSA_PKCS1_2048_8192_SHA256),
            Self::Rs384 => Some(&curves::RSA_PKCS1_2048_8192_SHA384),
            Self::Rs512 => Some(&curves::RSA_PKCS1_2048_8192_SHA512),
            Self::Ps256 => Some(&curves::RSA_PSS_2048_8192_SHA256),
            Self::Es256 | Self::Es384 | Self::EdDsa => None,
        }
    }
}

/// A JSON Web Key. Unknown members are ignored, as RFC 7517 requires.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
pub struct Key {
    /// Key ID.
    #[serde(default)]
    pub kid: Option<String>,
    /// Key type.
    pub kty: String,
    /// `sig` or `enc`.
    #[serde(default, rename = "use")]
    pub purpose: Option<String>,
    /// Restricts the key to one algorithm.
    #[serde(default)]
    pub alg: Option<String>,
    #[serde(default)]
    crv: String,
    #[serde(default)]
    n: String,
    #[serde(default)]
    e: String,
    #[serde(default)]
    x: String,
    #[serde(default)]
    y: String,
}

impl Key {
    /// Returns true if the key may verify signatures of this algorithm.
    #[must_use]
    pub fn fits(&self, algorithm: Algorithm) -> bool {
        let (kind, curve) = algorithm.family();
        self.kty == kind
            && (curve.is_empty() || self.crv == curve)
            && self.purpose.as_deref().is_none_or(|purpose| purpose == "sig")
            && self.alg.as_deref().is_none_or(|name| Algorithm::named(name) == Some(algorithm))
    }

    /// Returns true if `signature` is this key's signature of `message`.
    #[must_use]
    pub fn verifies(&self, algorithm: Algorithm, message: &[u8], signature: &[u8]) -> bool {
        self.fits(algorithm) && self.check(algorithm, message, signature).is_some()
    }

    fn check(&self, algorithm: Algorithm, message: &[u8], signature: &[u8]) -> Option<()> {
        let part = |text: &str| URL_SAFE_NO_PAD.decode(text).ok();
        if let Some(parameters) = algorithm.rsa() {
            let key = RsaPublicKeyComponents { n: part(&self.n)?, e: part(&self.e)? };
            return key.verify(parameters, message, signature).ok();
        }
        // An uncompressed SEC 1 point.
        let point = || Some([vec![4], part(&self.x)?, part(&self.y)?].concat());
        let verified = match algorithm {
            Algorithm::Es256 => UnparsedPublicKey::new(&curves::ECDSA_P256_SHA256_FIXED, point()?)
                .verify(message, signature),
            Algorithm::Es384 => UnparsedPublicKey::new(&curves::ECDSA_P384_SHA384_FIXED, point()?)
                .verify(message, signature),
            Algorithm::EdDsa => {
                UnparsedPublicKey::new(&curves::ED25519, part(&self.x)?).verify(message, signature)
            }
            Algorithm::Rs256 | Algorithm::Rs384 | Algorithm::Rs512 | Algorithm::Ps256 => {
                return None;
            }
        };
        verified.ok()
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeySet(Vec<Key>);

impl KeySet {
    /// Parses a JSON Web Key Set, skipping keys that cannot be parsed.
    pub fn read(bytes: &[u8]) -> Result<Self, String> {
        #[derive(Deserialize)]
        struct Document {
            keys: Vec<serde_json::Value>,
        }
        let document: Document =
            serde_json::from_slice(bytes).map_err(|error| format!("invalid key set: {error}"))?;
        if document.keys.len() > KEYS_MAX {
            return Err(format!("the key set exceeds the limit of {KEYS_MAX} keys"));
        }
        let keys = document.keys.into_iter();
        Ok(Self(keys.filter_map(|key| serde_json::from_value(key).ok()).collect()))
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the keys that support `algorithm` and have the ID `kid`, if one is given.
    pub fn candidates<'a>(
        &'a self,
        kid: Option<&'a str>,
        algorithm: Algorithm,
    ) -> impl Iterator<Item = &'a Key> {
        let is_named = move |key: &&Key| kid.is_none() || key.kid.as_deref() == kid;
        self.0.iter().filter(is_named).filter(move |key| key.fits(algorithm))
    }
}
