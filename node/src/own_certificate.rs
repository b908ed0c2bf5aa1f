//! The node's self-signed certificate, which provides TLS without a CA. Clients verify its
//! fingerprint once and then pin it, as `kedgectl login` does.

use crate::base_url::{host, machine_name, url_host};
use crate::config::Config;
use crate::tls::Files;
use anyhow::{Context as _, Result};
use kedge_storage::blobs::BlobDigest;
use kedge_storage::private_files;
use kedge_storage::secrets::Secret;
use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair, PKCS_ECDSA_P256_SHA256};
use std::collections::BTreeSet;
use std::path::Path;

/// Filename in the keys directory.
const CERTIFICATE: &str = "api.crt";
const KEY: &str = "api.key";
/// Maximum size of each file. Generated files are smaller than 1 KiB.
const FILE_BYTES_MAX: u64 = 64 << 10;

/// The certificate and its key, in PEM format.
pub(crate) struct SelfSignedCertificate {
    pub(crate) files: Files,
    /// SHA-256 fingerprint of the certificate.
    pub(crate) fingerprint: String,
    /// Whether the certificate was just generated and must be saved once the data directory exists.
    is_new: bool,
}

impl SelfSignedCertificate {
    /// Loads the certificate from the data directory, or generates a new one.
    pub(crate) fn open(config: &Config) -> Result<Self> {
        let keys = config.data_dir.join("keys");
        let certificate = private_files::read_open(&keys.join(CERTIFICATE), FILE_BYTES_MAX)?;
        let key = private_files::read(&keys.join(KEY), FILE_BYTES_MAX)?;
        if let (Some(certificate), Some(key)) = (certificate, key) {
            let key = key.expose().to_vec();
            let fingerprint = fingerprint(&certificate)?;
            return Ok(Self { files: Files { certificate, key }, fingerprint, is_new: false });
        }
        Self::make(names(config))
    }

    fn make(names: BTreeSet<String>) -> Result<Self> {
        let made = || {
            let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
            let mut params = CertificateParams::new(names.iter().cloned().collect::<Vec<_>>())?;
            let mut name = DistinguishedName::new();
            name.push(DnType::CommonName, "kedge");
            params.distinguished_name = name;
            Ok::<_, rcgen::Error>((params.self_signed(&key)?.pem(), key.serialize_pem()))
        };
        let (certificate, key) =
            made().with_context(|| format!("failed to generate a certificate for {names:?}"))?;
        let files = Files { certificate: certificate.into_bytes(), key: key.into_bytes() };
        Ok(Self { fingerprint: fingerprint(&files.certificate)?, files, is_new: true })
    }

    /// Saves a new certificate to the keys directory, so that it survives restarts.
    pub(crate) fn save(&self, keys: &Path) -> Result<()> {
        if self.is_new {
            private_files::write(&keys.join(KEY), &Secret::new(self.files.key.clone()))?;
            private_files::write_open(&keys.join(CERTIFICATE), &self.files.certificate)?;
        }
        Ok(())
    }
}

fn fingerprint(pem: &[u8]) -> Result<String> {
    use rustls::pki_types::CertificateDer;
    use rustls::pki_types::pem::PemObject as _;
    let der = CertificateDer::from_pem_slice(pem).map_err(|error| anyhow::anyhow!("{error}"));
    let digest = BlobDigest::of(&der.context("the self-signed certificate is damaged")?);
    Ok(format!("sha256:{digest}"))
}

/// Returns the names that clients may use for this node.
fn names(config: &Config) -> BTreeSet<String> {
    let mut names: BTreeSet<String> = ["localhost", "127.0.0.1", "::1"].map(str::to_owned).into();
    let listen = config.listen_address().ok().map(|address| address.ip());
    names.extend(listen.filter(|ip| !ip.is_unspecified()).map(|ip| ip.to_string()));
    names.insert(machine_name());
    names.extend(host(&config.cluster.advertise));
    names.extend(url_host(&config.app.base_url));
    names.retain(|name| !name.is_empty());
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_saved_certificate_is_reused() {
        let dir = tempfile::tempdir().unwrap();
        let config = Config { data_dir: dir.path().into(), ..Config::default() };
        let made = SelfSignedCertificate::open(&config).unwrap();
        assert_eq!(made.fingerprint.len(), 71);
        std::fs::create_dir(dir.path().join("keys")).unwrap();
        made.save(&dir.path().join("keys")).unwrap();
        assert_eq!(SelfSignedCertificate::open(&config).unwrap().fingerprint, made.fingerprint);
    }
}
