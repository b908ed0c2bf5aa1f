//! Creates attestations with a private key.

use crate::limits::SCRYPT_COST_MAX;
use crate::trust::UNSUPPORTED_KEY;
use crate::{Error, statement};
use base64::prelude::{BASE64_STANDARD, Engine};
use crypto_secretbox::XSalsa20Poly1305;
use crypto_secretbox::aead::{Aead, KeyInit};
use kedge_artifact::attachment::{BUNDLE, IN_TOTO};
use kedge_artifact::digest::Digest;
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256, PublicKeyData};
use serde_json::value::RawValue;
use serde_json::{Value, json};
use sigstore_verify::types::dsse::pae;
use zeroize::Zeroizing;

const ENCRYPTED_LABELS: [&str; 2] =
    ["ENCRYPTED SIGSTORE PRIVATE KEY", "ENCRYPTED COSIGN PRIVATE KEY"];

pub struct SigningKey(KeyPair);

/// One attestation in the formats of cosign 3 and cosign 2.
#[derive(Debug, Clone)]
pub struct Signed {
    pub bundle: Vec<u8>,
    pub envelope: Vec<u8>,
}

impl SigningKey {
    /// Creates an ECDSA P-256 key.
    pub fn generate() -> Result<Self, Error> {
        KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
            .map(Self)
            .map_err(|error| Error::PrivateKey(error.to_string()))
    }

    #[must_use]
    pub fn is_encrypted(pem: &str) -> bool {
        ENCRYPTED_LABELS.iter().any(|label| pem.contains(label))
    }

    /// Reads a key that cosign wrote, or an unencrypted PKCS #8 key.
    pub fn from_pem(pem: &str, password: &[u8]) -> Result<Self, Error> {
        let der = match pem::parse(pem) {
            Ok(block) if ENCRYPTED_LABELS.contains(&block.tag()) => {
                let key = EncryptedKey::parse(block.contents());
                key.ok_or_else(|| Error::PrivateKey("the file is damaged".into()))?
                    .decrypt(password)?
            }
            Ok(block) if block.tag() == "PRIVATE KEY" => Zeroizing::new(block.into_contents()),
            _ => {
                return Err(Error::PrivateKey(
                    "expected the .key file of `cosign generate-key-pair` or `cosign \
                     import-key-pair`, or an unencrypted PKCS #8 key"
                        .into(),
                ));
            }
        };
        KeyPair::try_from(der.as_slice())
            .map(Self)
            .map_err(|_| Error::PrivateKey(UNSUPPORTED_KEY.into()))
    }

    #[must_use]
    pub fn public_key_pem(&self) -> String {
        self.0.public_key_pem()
    }

    /// Signs an in-toto statement about the image `digest` in the repository `name`.
    pub fn attest(
        &self,
        name: &str,
        digest: Digest,
        predicate_type: &str,
        predicate_json: &[u8],
    ) -> Result<Signed, Error> {
        let predicate: &RawValue = serde_json::from_slice(predicate_json)
            .map_err(|error| Error::Predicate(format!("it is not JSON: {error}")))?;
        if !predicate.get().starts_with('{') {
            return Err(Error::Predicate("it must be a JSON object".into()));
        }
        let payload = statement::write(name, digest, predicate_type, predicate);
        let signature = rcgen::SigningKey::sign(&self.0, &pae(IN_TOTO, &payload))
            .map_err(|error| Error::PrivateKey(error.to_string()))?;
        let envelope = json!({
            "payloadType": IN_TOTO,
            "payload": BASE64_STANDARD.encode(payload),
            "signatures": [{"keyid": "", "sig": BASE64_STANDARD.encode(signature)}],
        });
        let bundle = self.bundle("dsseEnvelope", &envelope);
        Ok(Signed { bundle: bundle.to_string().into(), envelope: envelope.to_string().into() })
    }

    /// Returns a Sigstore bundle with the signature of a file, as `cosign sign-blob` writes it.
    pub fn sign_file(&self, content: &[u8]) -> Result<Vec<u8>, Error> {
        let signature = rcgen::SigningKey::sign(&self.0, content)
            .map_err(|error| Error::PrivateKey(error.to_string()))?;
        let message = json!({
            "messageDigest": {"algorithm": "SHA2_256", "digest": BASE64_STANDARD.encode(Digest::of(content).as_bytes())},
            "signature": BASE64_STANDARD.encode(signature),
        });
        Ok(self.bundle("messageSignature", &message).to_string().into())
    }

    fn bundle(&self, member: &str, content: &Value) -> Value {
        let hint = BASE64_STANDARD.encode(Digest::of(&self.0.subject_public_key_info()).as_bytes());
        json!({"mediaType": BUNDLE, "verificationMaterial": {"publicKey": {"hint": hint}}, member: content})
    }
}

/// A PKCS #8 key in a NaCl secretbox, whose key is derived from the password with scrypt.
struct EncryptedKey {
    parameters: scrypt::Params,
    salt: Vec<u8>,
    nonce: [u8; 24],
    ciphertext: Vec<u8>,
}

impl EncryptedKey {
    fn parse(json: &[u8]) -> Option<Self> {
        let file: Value = serde_json::from_slice(json).ok()?;
        let bytes = |value: &Value| BASE64_STANDARD.decode(value.as_str()?).ok();
        let number = |name: &str| u32::try_from(file["kdf"]["params"][name].as_u64()?).ok();
        let (cost, block_size, lanes) = (number("N")?, number("r")?, number("p")?);
        if u64::from(cost.checked_mul(block_size)?.checked_mul(lanes)?) > SCRYPT_COST_MAX {
            return None;
        }
        let cost_log2 = u8::try_from(cost.checked_ilog2()?).ok()?;
        Some(Self {
            parameters: scrypt::Params::new(cost_log2, block_size, lanes).ok()?,
            salt: bytes(&file["kdf"]["salt"])?,
            nonce: bytes(&file["cipher"]["nonce"])?.try_into().ok()?,
            ciphertext: bytes(&file["ciphertext"])?,
        })
    }

    fn decrypt(&self, password: &[u8]) -> Result<Zeroizing<Vec<u8>>, Error> {
        let mut key = Zeroizing::new([0; 32]);
        scrypt::scrypt(password, &self.salt, &self.parameters, &mut *key)
            .expect("32 bytes is a valid output length");
        let cipher = XSalsa20Poly1305::new((&*key).into());
        let der = cipher.decrypt(&self.nonce.into(), self.ciphertext.as_slice());
        der.map(Zeroizing::new).map_err(|_| Error::Password)
    }
}
