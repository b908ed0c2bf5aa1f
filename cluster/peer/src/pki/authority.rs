//! The CA that signs node certificates.
//!
//! A cluster has one CA, or two during a rotation. The private key is stored encrypted in the
//! replicated state, so that any node can sign.

use std::fmt;
use std::time::Duration;

use kedge_model::tokens::NodeId;
use kedge_sha256::Sha256;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose,
    GeneralSubtree, IsCa, Issuer, KeyPair, KeyUsagePurpose, NameConstraints,
    PKCS_ECDSA_P256_SHA256, PublicKeyData, SerialNumber, date_time_ymd,
};
use rustls_pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use zeroize::Zeroizing;

use super::{PkiError, keys, names};
use crate::identity::ClusterId;

const DAY_MS: i64 = 24 * 3_600_000;
/// Certificates are backdated by this much, for nodes whose clocks are behind.
const BACKDATED_MS: i64 = 2 * DAY_MS;
/// Lifetime of a node certificate: 30 days including the backdating.
const NODE_MS: i64 = 28 * DAY_MS;
/// Lifetime of a CA. A CA is retired by removing its row, long before it expires.
const AUTHORITY_MS: i64 = 3652 * DAY_MS;

/// A certificate's validity period, in Unix milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Validity {
    pub not_before_ms: i64,
    pub not_after_ms: i64,
}

impl Validity {
    /// Returns the validity of a node certificate issued now.
    #[must_use]
    pub fn of_node(now_ms: i64) -> Self {
        Self { not_before_ms: now_ms - BACKDATED_MS, not_after_ms: now_ms + NODE_MS }
    }

    fn of_authority(now_ms: i64) -> Self {
        Self { not_before_ms: now_ms - BACKDATED_MS, not_after_ms: now_ms + AUTHORITY_MS }
    }

    fn write_to(self, params: &mut CertificateParams) {
        let at = |ms: i64| {
            let ms = u64::try_from(ms).unwrap_or(0).min(AFTER_ALL_MS);
            date_time_ymd(1970, 1, 1) + Duration::from_millis(ms)
        };
        params.not_before = at(self.not_before_ms);
        params.not_after = at(self.not_after_ms);
    }
}

/// The year 9000. Later dates cannot be encoded in a certificate.
const AFTER_ALL_MS: u64 = 221_845_392_000_000;

/// A certificate authority with its private key.
pub struct Authority {
    certificate: CertificateDer<'static>,
    issuer: Issuer<'static, KeyPair>,
}

impl fmt::Debug for Authority {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Authority({})", hex::encode(&self.digest()[..8]))
    }
}

impl Authority {
    /// Generates a CA that is constrained to the nodes of `cluster`.
    pub fn generate(cluster: ClusterId, now_ms: i64) -> Result<Self, PkiError> {
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(PkiError::Sign)?;
        let mut params = CertificateParams::default();
        let serial = serial()?;
        // A cluster's CAs must have distinct names, because verifiers look them up by name.
        let name = format!("kedge {cluster} {}", hex::encode(&serial[..4]));
        params.distinguished_name = common_name(&name);
        params.serial_number = Some(SerialNumber::from_slice(&serial));
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        params.name_constraints = Some(NameConstraints {
            permitted_subtrees: vec![GeneralSubtree::DnsName(names::of_cluster(cluster))],
            excluded_subtrees: Vec::new(),
        });
        Validity::of_authority(now_ms).write_to(&mut params);
        let certificate = params.self_signed(&key).map_err(PkiError::Sign)?.der().clone();
        Ok(Self { certificate, issuer: Issuer::new(params, key) })
    }

    /// Loads a CA from its certificate and PKCS #8 private key, both DER. Fails if they do not
    /// match.
    pub fn from_der(certificate: &[u8], key: &[u8]) -> Result<Self, PkiError> {
        super::check_size("certificate", certificate)?;
        let parsed = names::parse(certificate)?;
        let der = PrivatePkcs8KeyDer::from(key);
        let key = KeyPair::from_pkcs8_der_and_sign_algo(&der, &PKCS_ECDSA_P256_SHA256)
            .map_err(|_| PkiError::NotAKey)?;
        if parsed.public_key().raw != key.subject_public_key_info() {
            return Err(PkiError::OtherKey);
        }
        let certificate = CertificateDer::from(certificate.to_vec());
        let issuer = Issuer::from_ca_cert_der(&certificate, key)
            .map_err(|error| PkiError::NotACertificate(error.to_string()))?;
        Ok(Self { certificate, issuer })
    }

    /// Returns the DER certificate.
    #[must_use]
    pub fn certificate(&self) -> &[u8] {
        &self.certificate
    }

    /// Returns the private key (PKCS #8, DER), which must be encrypted for storage.
    #[must_use]
    pub fn private_key(&self) -> Zeroizing<Vec<u8>> {
        Zeroizing::new(self.issuer.key().serialize_der())
    }

    /// Returns the SHA-256 of the certificate.
    #[must_use]
    pub fn digest(&self) -> [u8; 32] {
        super::digest(&self.certificate)
    }

    /// Signs a node certificate, valid for 30 days starting two days ago. Only the public key is
    /// taken from the request, and the request must be signed with that key.
    pub fn sign(
        &self,
        request: &[u8],
        node: NodeId,
        cluster: ClusterId,
        now_ms: i64,
    ) -> Result<Vec<u8>, PkiError> {
        self.sign_for(request, node, cluster, Validity::of_node(now_ms))
    }

    /// Like [`Authority::sign`], with a custom validity period.
    pub fn sign_for(
        &self,
        request: &[u8],
        node: NodeId,
        cluster: ClusterId,
        validity: Validity,
    ) -> Result<Vec<u8>, PkiError> {
        let request = keys::read_request(request)?;
        let mut params =
            CertificateParams::new([names::of_node(node, cluster), names::of_join(cluster)])
                .map_err(PkiError::Sign)?;
        params.distinguished_name = common_name(&format!("kedge node {}", node.0));
        params.serial_number = Some(SerialNumber::from_slice(&serial()?));
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        params.use_authority_key_identifier_extension = true;
        validity.write_to(&mut params);
        let signed = params.signed_by(&request.public_key, &self.issuer).map_err(PkiError::Sign)?;
        Ok(signed.der().to_vec())
    }

    /// Returns the SHA-256 of the public key, for manual comparison.
    #[must_use]
    pub fn public_key(&self) -> [u8; 32] {
        Sha256::digest(self.issuer.key().subject_public_key_info())
    }
}

fn common_name(name: &str) -> DistinguishedName {
    let mut full = DistinguishedName::new();
    full.push(DnType::CommonName, name);
    full
}

/// A positive number of 16 bytes without a leading zero (RFC 5280, section 4.1.2.2).
fn serial() -> Result<[u8; 16], PkiError> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(PkiError::Random)?;
    bytes[0] = bytes[0] & 0x7f | 0x40;
    Ok(bytes)
}
