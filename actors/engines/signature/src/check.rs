//! Decides whether one trusted signer made one signature.

use crate::limits::UNTRUSTED_TREE_BYTES_MAX;
use crate::material::Material;
use crate::statement;
use crate::trust::{Method, PublicKey, Root, TrustedSigner};
use kedge_artifact::digest::Digest;
use kedge_artifact::text::wildcard;
use kedge_artifact::time::Timestamp;
use serde_json::value::RawValue;
use sigstore_verify::crypto::CertificateInfo;
use sigstore_verify::types::bundle::{PublicKeyIdentifier, VerificationMaterialContent};
use sigstore_verify::types::{Artifact, Bundle, PayloadBytes, Sha256Hash, SignatureContent};
use sigstore_verify::{
    CertificateError, Error, PublicKeyVerificationPolicy, TransparencyLogError, VerificationResult,
};

const NO_LOG_ENTRY: &str = "the signature has no transparency log entry";
const WRONG_SIGNATURE: &str = "the signature does not match the signed content";

pub(crate) enum Outcome {
    /// The key or the certificate's identity is not this signer's.
    OtherSigner,
    Invalid(String),
    /// The log entry is newer than this machine's clock.
    TooEarly,
    Valid {
        signed_at: Option<Timestamp>,
    },
}

impl TrustedSigner {
    /// The caller checks that the signed content names `subject`.
    pub(crate) fn check(&self, material: &Material, subject: Digest) -> Outcome {
        let check = Check { material, subject, root: &self.root };
        match (&self.method, &material.certificate) {
            (Method::Key { key, require_log }, _) => check.with_key(key, *require_log),
            (Method::Keyless { issuer, identity }, Some(certificate))
                if certificate.issuer.as_ref() == Some(issuer)
                    && certificate
                        .identity
                        .as_ref()
                        .is_some_and(|it| wildcard(identity, it.as_str())) =>
            {
                check.with_certificate(certificate)
            }
            (Method::Keyless { .. }, _) => Outcome::OtherSigner,
        }
    }
}

struct Check<'a> {
    material: &'a Material,
    subject: Digest,
    root: &'a Root,
}

impl Check<'_> {
    fn with_key(&self, key: &PublicKey, require_log: bool) -> Outcome {
        let Material { message, signature, .. } = self.material;
        let has_signed = match message {
            Some(message) => key.has_signed(message, signature),
            None => key.has_signed_hash(self.subject, signature),
        };
        if !has_signed {
            return Outcome::OtherSigner;
        }
        if let Some(reason) = self.missing_log_entry() {
            return if require_log {
                Outcome::Invalid(reason)
            } else {
                Outcome::Valid { signed_at: None }
            };
        }
        // A key does not expire, so it needs neither a certificate nor a timestamp.
        let mut bundle = self.material.bundle.clone();
        let evidence = &mut bundle.verification_material;
        evidence.content = VerificationMaterialContent::PublicKey(PublicKeyIdentifier::new(""));
        evidence.timestamp_verification_data.rfc3161_timestamps.clear();
        let policy = PublicKeyVerificationPolicy::new(key.der.clone());
        let result = self.root.verifier.verify(self.artifact(), &bundle, &policy);
        if require_log && matches!(result, Err(Error::SignatureInvalid { .. })) {
            let reason = "log entries cannot be verified for this key type; use ECDSA P-256";
            return Outcome::Invalid(reason.to_owned());
        }
        if require_log || result.is_ok() {
            return outcome(result);
        }
        // An optional entry may come from an unknown log, but it must describe this signature.
        match self.root.verifier.verify(self.artifact(), &bundle, &policy.skip_tlog_unsafe()) {
            Err(error @ Error::TransparencyLog(_)) => outcome(Err(error)),
            _ => Outcome::Valid { signed_at: None },
        }
    }

    fn with_certificate(&self, certificate: &CertificateInfo) -> Outcome {
        if let Some(reason) = self.missing_log_entry()
            && self.root.policy.verifies_tlog()
        {
            return Outcome::Invalid(reason);
        }
        let verify =
            |bundle: &Bundle| self.root.verifier.verify(self.artifact(), bundle, &self.root.policy);
        // The library parses a statement before it authenticates it. Given a small stand-in, it
        // reaches the signature check only if the certificate is trusted.
        if let Some(stand_in) = self.stand_in() {
            match verify(&stand_in) {
                Ok(_) | Err(Error::SignatureInvalid { .. }) => {}
                Err(error) => return outcome(Err(error)),
            }
            let message = self.material.message.as_deref().unwrap_or_default();
            let key = PublicKey::new(certificate.public_key.clone());
            if !key.is_ok_and(|key| key.has_signed(message, &self.material.signature)) {
                return Outcome::Invalid(WRONG_SIGNATURE.to_owned());
            }
        }
        outcome(verify(&self.material.bundle))
    }

    /// Returns a copy of the bundle with an empty statement, if the statement is large.
    fn stand_in(&self) -> Option<Bundle> {
        self.material.statement().filter(|json| json.len() > UNTRUSTED_TREE_BYTES_MAX)?;
        let mut bundle = self.material.bundle.clone();
        let SignatureContent::DsseEnvelope(envelope) = &mut bundle.content else { return None };
        envelope.payload =
            PayloadBytes::new(statement::write("", self.subject, "", RawValue::NULL));
        Some(bundle)
    }

    fn missing_log_entry(&self) -> Option<String> {
        let is_missing = self.material.bundle.verification_material.tlog_entries.is_empty();
        is_missing.then(|| match &self.material.unsupported_entry {
            Some(kind) => format!(
                "transparency log entries of type {kind} are not supported; sign again with a current cosign"
            ),
            None => NO_LOG_ENTRY.to_owned(),
        })
    }

    fn artifact(&self) -> Artifact<'_> {
        match (self.material.statement(), &self.material.message) {
            (None, Some(payload)) => payload.as_slice().into(),
            _ => Sha256Hash::from(*self.subject.as_bytes()).into(),
        }
    }
}

fn outcome(result: Result<VerificationResult, Error>) -> Outcome {
    use TransparencyLogError as Log;
    Outcome::Invalid(match result {
        Ok(result) => {
            let earliest = result.verified_timestamps().iter().min();
            return Outcome::Valid { signed_at: earliest.map(|it| Timestamp(it.as_millisecond())) };
        }
        Err(Error::TransparencyLog(Log::IntegratedTimeInFuture { .. })) => {
            return Outcome::TooEarly;
        }
        Err(Error::TransparencyLog(Log::EntryMismatch(_))) => {
            "the transparency log entry belongs to another artifact or signature".to_owned()
        }
        Err(Error::TransparencyLog(Log::UnknownLog { .. })) => {
            "the transparency log is not in the trusted root; sync the feeds, or give the signer \
             the trusted root of its Sigstore instance"
                .to_owned()
        }
        Err(Error::Certificate(CertificateError::ChainInvalid(cause))) => {
            format!("the certificate was not issued by a CA of the trusted root ({cause})")
        }
        Err(Error::SignatureInvalid { .. }) => WRONG_SIGNATURE.to_owned(),
        Err(error) => error.to_string(),
    })
}
