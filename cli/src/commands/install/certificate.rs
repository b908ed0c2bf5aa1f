//! Issues a certificate for a Kubernetes Service from a single-use CA.

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, date_time_ymd,
};
use std::time::{Duration, SystemTime};

const DAY_S: u64 = 24 * 3_600;
/// Certificates are backdated by this much to tolerate API servers with slow clocks.
const BACKDATED: Duration = Duration::from_secs(2 * DAY_S);
/// Ten years, because nothing renews the certificates and an expired certificate blocks every new
/// pod.
const VALID: Duration = Duration::from_secs(3_652 * DAY_S);

/// All fields are PEM. The CA's private key is discarded.
pub(super) struct ServiceCertificate {
    pub(super) authority: String,
    pub(super) certificate: String,
    pub(super) key: String,
}

/// Generates a CA and uses it to sign a certificate for the Service `name` in `namespace`.
pub(super) fn issue(name: &str, namespace: &str) -> Result<ServiceCertificate, rcgen::Error> {
    let host = format!("{name}.{namespace}.svc");
    let authority_key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    let mut authority = params(&format!("{name} authority"), Vec::new())?;
    authority.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    authority.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    let authority_pem = authority.self_signed(&authority_key)?.pem();

    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    let mut own = params(name, vec![format!("{host}.cluster.local"), host])?;
    own.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    own.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    own.use_authority_key_identifier_extension = true;
    let certificate = own.signed_by(&key, &Issuer::new(authority, authority_key))?.pem();
    Ok(ServiceCertificate { authority: authority_pem, certificate, key: key.serialize_pem() })
}

fn params(common_name: &str, hosts: Vec<String>) -> Result<CertificateParams, rcgen::Error> {
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    let now = date_time_ymd(1970, 1, 1) + SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    params.not_before = now - BACKDATED;
    params.not_after = now + VALID;
    Ok(params)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustls::RootCertStore;
    use rustls::client::WebPkiServerVerifier;
    use rustls::client::danger::ServerCertVerifier as _;
    use rustls_pki_types::pem::PemObject as _;
    use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
    use std::sync::Arc;

    fn der(pem: &str) -> CertificateDer<'static> {
        CertificateDer::from_pem_slice(pem.as_bytes()).unwrap()
    }

    #[test]
    fn certificate_is_valid_only_for_the_service() {
        let provider = Arc::new(kedge_egress::tls_provider());
        let (issued, other) = (issue("agent", "safe").unwrap(), issue("agent", "safe").unwrap());
        let own = der(&issued.certificate);
        let is_trusted = |authority: &str, host: &'static str| {
            let mut roots = RootCertStore::empty();
            roots.add(der(authority)).unwrap();
            let verifier =
                WebPkiServerVerifier::builder_with_provider(Arc::new(roots), Arc::clone(&provider));
            let (verifier, host) = (verifier.build().unwrap(), ServerName::try_from(host).unwrap());
            verifier.verify_server_cert(&own, &[], &host, &[], UnixTime::now()).is_ok()
        };
        assert!(is_trusted(&issued.authority, "agent.safe.svc"));
        assert!(is_trusted(&issued.authority, "agent.safe.svc.cluster.local"));
        assert!(!is_trusted(&issued.authority, "agent.kedge.svc"));
        assert!(!is_trusted(&other.authority, "agent.safe.svc"));
        let key = PrivateKeyDer::from_pem_slice(issued.key.as_bytes()).unwrap();
        let pair = rustls::sign::CertifiedKey::from_der(vec![own], key, &provider);
        assert!(pair.is_ok(), "the key is that of the certificate");
    }
}
