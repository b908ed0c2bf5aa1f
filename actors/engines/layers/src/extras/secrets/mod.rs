//! Searches files and image configurations for leaked credentials.
//!
//! `rules` loads the rules from `data/secrets.toml`. A rule has keywords and a regular expression
//! that is anchored at a keyword. `scan` finds all keywords with one automaton and runs an
//! expression only where a keyword is found, so the search takes linear time. `check` filters
//! matches by entropy and by the checksum or structure of the token format. Values with words
//! typical of examples are ignored.
//!
//! A secret's value exists only in this module's buffer. The result contains the secret's location
//! and the rule name. It also contains a hash of the value, unless the value could be guessed from
//! the hash.

mod check;
mod config;
mod redact;
mod rules;
mod scan;

pub use config::in_config;
pub use redact::redact;
pub use rules::{Rule, RulesError, SecretSearch};
pub(crate) use scan::{Scan, ScanExtent};

use kedge_artifact::digest::Digest;

/// Returns the SHA-256 of a fixed prefix and the value. There is no salt, so the same secret can be
/// recognized across images. Use it only for random values: a user-chosen password could be guessed
/// from its hash.
#[must_use]
pub fn fingerprint(value: &[u8]) -> Digest {
    let mut text = b"kedge secret\0".to_vec();
    text.extend_from_slice(value);
    Digest::of(&text)
}

#[cfg(test)]
mod tests;
