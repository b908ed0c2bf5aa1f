//! The join token that an operator copies to a new node.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kedge_sha256::Sha256;
use thiserror::Error;
use zeroize::{Zeroize, Zeroizing};

use super::PkiError;
use crate::identity::ClusterId;

const PREFIX: &str = "kedge1.";
const SECRET_BYTES: usize = 16;
const BYTES: usize = 16 + 32 + SECRET_BYTES;

#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum TokenError {
    #[error("a join token must start with \"{PREFIX}\"")]
    OtherKind,
    #[error("the join token was created by a newer version of kedge")]
    Newer,
    #[error("the join token has the wrong length: it must have {} characters", text_bytes())]
    Length,
    #[error("the join token contains invalid characters")]
    Characters,
}

/// A single-use credential for joining a cluster: the cluster ID, the CA's digest, and a secret
/// whose hash the cluster stores.
///
/// Text form: `kedge1.` followed by unpadded base64url of the cluster ID (16 bytes), the SHA-256 of
/// the CA certificate (32) and the secret (16).
#[derive(Clone)]
pub struct JoinToken {
    pub cluster: ClusterId,
    /// SHA-256 of the CA certificate that signed the nodes' certificates.
    pub authority: [u8; 32],
    secret: Zeroizing<[u8; SECRET_BYTES]>,
}

impl fmt::Debug for JoinToken {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "JoinToken(cluster {})", self.cluster)
    }
}

impl JoinToken {
    #[must_use]
    pub fn new(cluster: ClusterId, authority: [u8; 32], secret: [u8; SECRET_BYTES]) -> Self {
        Self { cluster, authority, secret: Zeroizing::new(secret) }
    }

    /// Generates a token with a random secret.
    pub fn generate(cluster: ClusterId, authority: [u8; 32]) -> Result<Self, PkiError> {
        let mut secret = Zeroizing::new([0; SECRET_BYTES]);
        getrandom::fill(&mut secret[..]).map_err(PkiError::Random)?;
        Ok(Self { cluster, authority, secret })
    }

    /// Parses the text form, ignoring surrounding whitespace. Errors never include the text.
    pub fn parse(text: &str) -> Result<Self, TokenError> {
        let text = text.trim();
        let Some(rest) = text.strip_prefix(PREFIX) else {
            let is_newer = text
                .strip_prefix("kedge")
                .and_then(|rest| rest.split_once('.'))
                .is_some_and(|(version, _)| version.parse::<u32>().is_ok_and(|v| v > 1));
            return Err(if is_newer { TokenError::Newer } else { TokenError::OtherKind });
        };
        if text.len() != text_bytes() {
            return Err(TokenError::Length);
        }
        let bytes = URL_SAFE_NO_PAD.decode(rest).map_err(|_| TokenError::Characters)?;
        let bytes = Zeroizing::new(bytes);
        let (&cluster, rest) = bytes.split_first_chunk().ok_or(TokenError::Length)?;
        let (&authority, rest) = rest.split_first_chunk().ok_or(TokenError::Length)?;
        let secret = rest.try_into().map_err(|_| TokenError::Length)?;
        Ok(Self { cluster: ClusterId(cluster), authority, secret: Zeroizing::new(secret) })
    }

    /// The text form, with the secret.
    #[must_use]
    pub fn to_text(&self) -> Zeroizing<String> {
        let mut bytes = [&self.cluster.0[..], &self.authority, &self.secret[..]].concat();
        let mut text = String::with_capacity(text_bytes());
        text.push_str(PREFIX);
        URL_SAFE_NO_PAD.encode_string(&bytes, &mut text);
        bytes.zeroize();
        Zeroizing::new(text)
    }

    #[must_use]
    pub fn secret(&self) -> &[u8; SECRET_BYTES] {
        &self.secret
    }

    /// Returns the SHA-256 of the secret, which the cluster stores.
    #[must_use]
    pub fn hash(&self) -> [u8; 32] {
        Self::hash_of(&self.secret)
    }

    /// Hashes a presented secret.
    #[must_use]
    pub fn hash_of(secret: &[u8; SECRET_BYTES]) -> [u8; 32] {
        Sha256::digest(secret)
    }
}

/// Length of the text form.
const fn text_bytes() -> usize {
    PREFIX.len() + (BYTES * 8).div_ceil(6)
}
