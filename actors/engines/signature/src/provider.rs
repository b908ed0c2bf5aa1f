//! Connects `sigstore-verify` to ring. ring cannot verify a signature of a precomputed hash, so
//! the RustCrypto crates do that.

use p256::ecdsa::signature::hazmat::PrehashVerifier;
use ring::{digest, signature as algorithms};
use rsa::Pkcs1v15Sign;
use rsa::pkcs1::DecodeRsaPublicKey;
use sigstore_verify::crypto::{
    CryptoProvider, Error, HashContext, Result, SigningScheme as Scheme, install_default_provider,
};
use sigstore_verify::types::HashAlgorithm;

/// Must precede any use of the Sigstore libraries. Later calls have no effect.
pub fn install_provider() {
    let _ = install_default_provider(&Provider);
}

#[derive(Debug)]
struct Provider;

struct Hasher(digest::Context);

impl HashContext for Hasher {
    fn update(&mut self, data: &[u8]) {
        self.0.update(data);
    }

    fn finalize(self: Box<Self>) -> Vec<u8> {
        self.0.finish().as_ref().to_vec()
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the library's enums are non-exhaustive")]
impl CryptoProvider for Provider {
    fn hash(&self, algorithm: HashAlgorithm) -> Result<Box<dyn HashContext>> {
        let algorithm = match algorithm {
            HashAlgorithm::Sha2256 => &digest::SHA256,
            HashAlgorithm::Sha2384 => &digest::SHA384,
            HashAlgorithm::Sha2512 => &digest::SHA512,
            other => return Err(Error::UnsupportedAlgorithm(other.to_string())),
        };
        Ok(Box::new(Hasher(digest::Context::new(algorithm))))
    }

    fn verify_raw(&self, scheme: Scheme, key: &[u8], data: &[u8], signature: &[u8]) -> Result<()> {
        let algorithm: &dyn algorithms::VerificationAlgorithm = match scheme {
            Scheme::EcdsaP256Sha256 => &algorithms::ECDSA_P256_SHA256_ASN1,
            Scheme::EcdsaP256Sha384 => &algorithms::ECDSA_P256_SHA384_ASN1,
            Scheme::EcdsaP384Sha256 => &algorithms::ECDSA_P384_SHA256_ASN1,
            Scheme::EcdsaP384Sha384 => &algorithms::ECDSA_P384_SHA384_ASN1,
            Scheme::Ed25519 => &algorithms::ED25519,
            Scheme::RsaPkcs1Sha256 => &algorithms::RSA_PKCS1_2048_8192_SHA256,
            Scheme::RsaPkcs1Sha384 => &algorithms::RSA_PKCS1_2048_8192_SHA384,
            Scheme::RsaPkcs1Sha512 => &algorithms::RSA_PKCS1_2048_8192_SHA512,
            Scheme::RsaPssSha256 => &algorithms::RSA_PSS_2048_8192_SHA256,
            Scheme::RsaPssSha384 => &algorithms::RSA_PSS_2048_8192_SHA384,
            Scheme::RsaPssSha512 => &algorithms::RSA_PSS_2048_8192_SHA512,
            other => return Err(Error::UnsupportedAlgorithm(other.name().to_owned())),
        };
        let key = algorithms::UnparsedPublicKey::new(algorithm, key);
        key.verify(data, signature).map_err(|_| Error::SignatureInvalid { scheme })
    }

    fn verify_prehashed(
        &self,
        scheme: Scheme,
        key: &[u8],
        hash: &[u8],
        signature: &[u8],
    ) -> Result<()> {
        let p256 = || {
            let signature = p256::ecdsa::Signature::from_der(signature)?;
            p256::ecdsa::VerifyingKey::from_sec1_bytes(key)?.verify_prehash(hash, &signature)
        };
        let p384 = || {
            let signature = p384::ecdsa::Signature::from_der(signature)?;
            p384::ecdsa::VerifyingKey::from_sec1_bytes(key)?.verify_prehash(hash, &signature)
        };
        let rsa = |padding: Pkcs1v15Sign| {
            let key = rsa::PublicKey::from_pkcs1_der(key);
            key.is_ok_and(|key| key.verify(padding, hash, signature).is_ok())
        };
        let is_valid = match scheme {
            Scheme::EcdsaP256Sha256 | Scheme::EcdsaP256Sha384 => p256().is_ok(),
            Scheme::EcdsaP384Sha256 | Scheme::EcdsaP384Sha384 => p384().is_ok(),
            Scheme::RsaPkcs1Sha256 => rsa(Pkcs1v15Sign::new::<sha2::Sha256>()),
            Scheme::RsaPkcs1Sha384 => rsa(Pkcs1v15Sign::new::<sha2::Sha384>()),
            Scheme::RsaPkcs1Sha512 => rsa(Pkcs1v15Sign::new::<sha2::Sha512>()),
            other => return Err(Error::UnsupportedAlgorithm(other.name().to_owned())),
        };
        is_valid.then_some(()).ok_or(Error::SignatureInvalid { scheme })
    }
}
