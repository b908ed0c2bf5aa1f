//! Expiry dates of stored certificates.

use x509_parser::prelude::{FromDer, X509Certificate};

/// Returns `notAfter` of a DER certificate in milliseconds since 1970; `None` if it is malformed.
#[must_use]
pub fn expiry_ms(der: &[u8]) -> Option<i64> {
    let (_, certificate) = X509Certificate::from_der(der).ok()?;
    Some(certificate.validity().not_after.timestamp().saturating_mul(1_000))
}

/// Returns [`expiry_ms`] for each certificate in a PEM text. Returns a single `None` if the text is
/// malformed.
#[must_use]
pub fn pem_expiries_ms(pem: &str) -> Vec<Option<i64>> {
    match kedge_egress::certificates(pem.as_bytes()) {
        Ok(certificates) => certificates.iter().map(|der| expiry_ms(der)).collect(),
        Err(_) => vec![None],
    }
}
