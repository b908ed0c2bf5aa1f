//! Pulls images with the credentials supplied in a scan request.

use crate::registries::credentials::{CredentialError, for_repository};
use crate::registries::lookup::{Registries, ResolvedImage};
use crate::runtime::fault::Fault;
use crate::runtime::shared::Shared;
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use kedge_model::scan::Scan;
use kedge_model::tokens::AccountName;
use kedge_registry::{Credential, Endpoint, Password};
use kedge_source::RegistrySource;
use kedge_state::{account, scan};

/// Parses a scan's plaintext credentials: `basic USER:PASSWORD` or `bearer TOKEN`.
fn credential(text: &str) -> Option<Credential> {
    let secret = |text: &str| Password::new(text.to_owned());
    if let Some(token) = text.strip_prefix("bearer ") {
        return Some(Credential::Token { token: secret(token) });
    }
    let (username, password) = text.strip_prefix("basic ")?.split_once(':')?;
    Some(Credential::Basic { username: username.to_owned(), password: secret(password) })
}

/// Returns the encryption context, which binds the credentials to this repository.
fn place(scan: &Scan) -> String {
    format!("scan\0{}/{}", scan.registry, scan.repository)
}

fn data_key(shared: &Shared, account: &AccountName) -> Result<Vec<u8>, CredentialError> {
    let owner = shared.handle.read(|view| account::get(view, account))?;
    let owner = owner.ok_or_else(|| CredentialError::NoAccount(account.clone()))?;
    Ok(owner.data_key)
}

/// Returns the endpoint for a scan: the account's settings for the registry, with the scan's
/// credentials and host.
async fn endpoint(shared: &Shared, scan: &Scan) -> Result<Endpoint, CredentialError> {
    let known = for_repository(shared, &scan.account, &scan.registry, &scan.repository).await?;
    let credential = if scan.sealed_login.is_empty() {
        Credential::Anonymous
    } else {
        let key = data_key(shared, &scan.account)?;
        let opened = shared.vault.open(&scan.account, &key, &place(scan), &scan.sealed_login);
        let failed = |source| CredentialError::Vault { registry: scan.registry.clone(), source };
        let secret = opened.map_err(failed)?;
        secret.expose_text().and_then(credential).unwrap_or(Credential::Anonymous)
    };
    // The registry's proxy does not apply to a different, internal address.
    let proxy = known.proxy.clone().filter(|_| scan.host == scan.registry);
    let mut token_hosts = known.token_hosts.clone();
    // The registry's token server uses the registry's public name.
    token_hosts.push(scan.registry.clone());
    Ok(Endpoint {
        host: scan.host.clone(),
        credential,
        tls_verify: known.tls_verify && !scan.is_plain,
        // The requester has permission to add registries.
        egress: super::credentials::egress(&scan.account, &scan.host),
        token_hosts,
        proxy,
        // Pull only from the host that the scan names. The scan's credentials are not meant for any
        // other host.
        mirrors: Vec::new(),
        repositories: String::new(),
        ..known
    })
}

fn reference(scan: &Scan) -> Reference {
    Reference {
        registry: scan.registry.clone(),
        repository: scan.repository.clone(),
        tag: None,
        digest: Some(scan.digest),
    }
}

/// Returns the endpoint and reference for pulling an image, using a scan's credentials if a scan
/// requested it.
pub(crate) async fn pull_target(
    shared: &Shared,
    account: &AccountName,
    digest: &Digest,
    named: Reference,
) -> Result<(Endpoint, Reference), CredentialError> {
    let requested = shared.handle.read(|view| scan::get(view, account, digest))?;
    match requested {
        Some(scan) => Ok((endpoint(shared, &scan).await?, reference(&scan))),
        None => {
            Ok((for_repository(shared, account, &named.registry, &named.repository).await?, named))
        }
    }
}

impl Registries {
    /// Encrypts a scan's credentials: `basic USER:PASSWORD`, `bearer TOKEN`, or empty. Fails if the
    /// account does not exist or they are too long.
    pub fn seal_login(&self, scan: &Scan, login: &str) -> Result<Vec<u8>, Fault> {
        if login.is_empty() {
            return Ok(Vec::new());
        }
        let key = data_key(&self.shared, &scan.account)?;
        let vault = &self.shared.vault;
        let sealed = vault.seal(&scan.account, &key, &place(scan), login.as_bytes());
        Ok(sealed
            .map_err(|source| CredentialError::Vault { registry: scan.registry.clone(), source })?)
    }

    /// Resolves a scan to its image, or to all images of its index.
    pub async fn resolve_scan(&self, scan: &Scan) -> Result<Vec<ResolvedImage>, Fault> {
        let (endpoint, reference) = (endpoint(&self.shared, scan).await?, reference(scan));
        let source = RegistrySource::new(self.shared.registry.clone(), endpoint, reference);
        Ok(source.images().await?.into_iter().map(ResolvedImage::from).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logins_are_read_as_they_are_written() {
        // Everything after the first colon is the password.
        let basic = credential("basic robot$x:a:\"b\\ ");
        assert!(matches!(basic, Some(Credential::Basic { username, .. }) if username == "robot$x"));
        assert!(matches!(credential("bearer abc"), Some(Credential::Token { .. })));
        assert!(credential("").is_none() && credential("basic robot").is_none());
    }
}
