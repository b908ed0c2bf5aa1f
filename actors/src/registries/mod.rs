//! The registry service. `credentials` selects and decrypts an account's credentials, `lookup`
//! resolves image references, and `health` records whether stored credentials work. For cloud
//! registries, `passes` exchanges the credentials for a short-lived token, called a *pass*.
//! `upkeep` repeats both for each stored registry.

pub(crate) mod actors;
pub mod credentials;
mod diagnose;
mod digests;
pub mod health;
pub mod lookup;
pub mod options;
pub mod passes;
pub mod scans;
mod upkeep;

pub use kedge_registry::login::TemporaryCredentials;
pub use kedge_registry::{Budget, Proxy, Step, StepResult};

/// Validates PEM certificates and returns their number. Fails if non-empty text contains none.
pub fn certificates(pem: &str) -> Result<usize, String> {
    let found = kedge_egress::certificates(pem.as_bytes())?;
    if found.is_empty() && !pem.is_empty() {
        return Err("no PEM certificate found".into());
    }
    Ok(found.len())
}
