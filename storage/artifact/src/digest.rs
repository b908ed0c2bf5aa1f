//! Content digests as the OCI image specification writes them: `sha256:<64 hex digits>`.

use kedge_sha256::Sha256;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;
use std::str::FromStr;

/// A SHA-256 content digest. The text form is `sha256:<64 lowercase hex digits>`; the stored form
/// is 32 bytes.
///
/// See the OCI image-spec, `descriptor.md`, "Digests". Other registered algorithms are rejected
/// with an error that names the algorithm. No registry in use serves them, and a single algorithm
/// keeps all keys the same width.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Digest([u8; 32]);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DigestError {
    /// The part before the colon is not `sha256`.
    #[error("unsupported digest algorithm '{0}'; only sha256 is supported")]
    Algorithm(String),
    /// There is no colon, or the hex part is not 64 hex digits.
    #[error("'{0}' is not a digest of the form sha256:<64 hex digits>")]
    Form(String),
}

impl Digest {
    #[must_use]
    pub fn of(bytes: &[u8]) -> Self {
        Self(Sha256::digest(bytes))
    }

    #[must_use]
    pub const fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    #[must_use]
    pub const fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }

    /// Returns the 64 hex digits, without the algorithm.
    #[must_use]
    pub fn hex(&self) -> String {
        self.with_hex(str::to_owned)
    }

    fn with_hex<R>(&self, read: impl FnOnce(&str) -> R) -> R {
        let mut digits = [0; 64];
        hex::encode_to_slice(self.0, &mut digits).expect("a byte has two digits");
        read(str::from_utf8(&digits).expect("the digits are ASCII"))
    }

    /// bincode writes the same bytes for four floats as for 32 bytes, in an eighth of the steps. It would
    /// shorten integers.
    fn to_words(self) -> [f64; 4] {
        let (words, _) = self.0.as_chunks();
        std::array::from_fn(|index| f64::from_le_bytes(words[index]))
    }

    fn from_words(words: [f64; 4]) -> Self {
        let mut bytes = [0; 32];
        bytes.copy_from_slice(words.map(f64::to_le_bytes).as_flattened());
        Self(bytes)
    }

    /// Returns the first twelve hex digits, for display.
    #[must_use]
    pub fn short(&self) -> String {
        hex::encode(&self.0[..6])
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.with_hex(|digits| write!(f, "sha256:{digits}"))
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for Digest {
    type Err = DigestError;

    fn from_str(text: &str) -> Result<Self, DigestError> {
        let form = || DigestError::Form(text.chars().take(100).collect());
        let (algorithm, digits) = text.split_once(':').ok_or_else(form)?;
        if algorithm != "sha256" {
            return Err(DigestError::Algorithm(algorithm.chars().take(40).collect()));
        }
        let mut bytes = [0_u8; 32];
        hex::decode_to_slice(digits, &mut bytes).map_err(|_| form())?;
        Ok(Self(bytes))
    }
}

impl Serialize for Digest {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            serializer.collect_str(self)
        } else {
            self.to_words().serialize(serializer)
        }
    }
}

impl<'de> Deserialize<'de> for Digest {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            let text = String::deserialize(deserializer)?;
            text.parse().map_err(serde::de::Error::custom)
        } else {
            <[f64; 4]>::deserialize(deserializer).map(Self::from_words)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_form_round_trips() {
        let digest = Digest::of(b"");
        let text = "sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
        assert_eq!(digest.to_string(), text);
        assert_eq!(text.parse::<Digest>().unwrap(), digest);
        assert_eq!(serde_json::to_string(&digest).unwrap(), format!("\"{text}\""));
    }

    #[test]
    fn bad_text_is_named() {
        assert_eq!("md5:00".parse::<Digest>(), Err(DigestError::Algorithm("md5".into())));
        assert!(matches!("sha256:zz".parse::<Digest>(), Err(DigestError::Form(_))));
        assert!(matches!("nothing".parse::<Digest>(), Err(DigestError::Form(_))));
    }
}
