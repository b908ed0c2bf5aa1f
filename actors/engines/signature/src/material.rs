//! Reads a signed attachment into a Sigstore bundle, whichever cosign version wrote it.

use crate::limits::PART_BYTES_MAX;
use base64::prelude::{BASE64_STANDARD, Engine};
use kedge_artifact::attachment::IN_TOTO;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use sigstore_verify::crypto::{CertificateInfo, parse_certificate_info};
use sigstore_verify::types::bundle::{MessageSignature, VerificationMaterial};
use sigstore_verify::types::{
    Bundle, DerCertificate, DsseEnvelope, DsseSignature, MediaType, PayloadBytes, SignatureBytes,
    SignatureContent, TransparencyLogEntry,
};
use std::collections::BTreeMap;

// The layer annotations of cosign 2 (specs/SIGNATURE_SPEC.md in its repository).
const SIGNATURE: &str = "dev.cosignproject.cosign/signature";
const CERTIFICATE: &str = "dev.sigstore.cosign/certificate";
const LOG_ENTRY: &str = "dev.sigstore.cosign/bundle";
const TIMESTAMP: &str = "dev.sigstore.cosign/rfc3161timestamp";

type Annotations = BTreeMap<String, String>;

/// A signature with its evidence. Nothing in it has been checked.
pub(crate) struct Material {
    pub(crate) bundle: Bundle,
    pub(crate) signature: SignatureBytes,
    /// The signed bytes. `None` for a signature of the manifest itself, whose hash is the subject.
    pub(crate) message: Option<Vec<u8>>,
    pub(crate) certificate: Option<CertificateInfo>,
    /// The type of a log entry that was left out because the library cannot read it.
    pub(crate) unsupported_entry: Option<String>,
}

impl Material {
    pub(crate) fn from_bundle(content: &[u8]) -> Result<Self, String> {
        // The library's own parser buffers unknown fields without a limit.
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Parts<'a> {
            media_type: MediaType,
            #[serde(borrow)]
            verification_material: &'a RawValue,
            dsse_envelope: Option<&'a RawValue>,
            message_signature: Option<MessageSignature>,
        }
        let parts: Parts<'_> = parse("Sigstore bundle", content)?;
        let evidence = parse_part("verification material", parts.verification_material.get())?;
        let bundle = |content| Bundle::new(parts.media_type, evidence, content);
        match (parts.dsse_envelope, parts.message_signature) {
            (Some(envelope), None) => {
                let envelope = parse_envelope(envelope.get().as_bytes())?;
                let (signature, message) = (envelope.signature.sig.clone(), envelope.pae());
                Self::new(
                    bundle(SignatureContent::DsseEnvelope(envelope)),
                    signature,
                    Some(message),
                )
            }
            (None, Some(signed)) => {
                let signature = signed.signature.clone();
                Self::new(bundle(SignatureContent::MessageSignature(signed)), signature, None)
            }
            _ => Err("malformed Sigstore bundle: expected one envelope or signature".to_owned()),
        }
    }

    pub(crate) fn from_envelope(content: &[u8], annotations: &Annotations) -> Result<Self, String> {
        let envelope = parse_envelope(content)?;
        let (signature, message) = (envelope.signature.sig.clone(), envelope.pae());
        Self::annotated(SignatureContent::DsseEnvelope(envelope), signature, message, annotations)
    }

    pub(crate) fn from_payload(content: &[u8], annotations: &Annotations) -> Result<Self, String> {
        let signature =
            annotations.get(SIGNATURE).and_then(|it| BASE64_STANDARD.decode(it.trim()).ok());
        let signature = SignatureBytes::new(signature.ok_or("missing or malformed signature")?);
        let signed = SignatureContent::MessageSignature(MessageSignature::new(signature.clone()));
        Self::annotated(signed, signature, content.to_vec(), annotations)
    }

    /// Returns the in-toto statement, if this is an attestation.
    pub(crate) fn statement(&self) -> Option<&[u8]> {
        let SignatureContent::DsseEnvelope(envelope) = &self.bundle.content else { return None };
        Some(envelope.payload.as_bytes())
    }

    fn new(
        bundle: Bundle,
        signature: SignatureBytes,
        message: Option<Vec<u8>>,
    ) -> Result<Self, String> {
        let certificate = bundle.signing_certificate().map(parse_certificate_info).transpose();
        let certificate = certificate.map_err(|error| error.to_string())?;
        Ok(Self { bundle, signature, message, certificate, unsupported_entry: None })
    }

    fn annotated(
        content: SignatureContent,
        signature: SignatureBytes,
        message: Vec<u8>,
        annotations: &Annotations,
    ) -> Result<Self, String> {
        let annotation = |name| annotations.get(name).filter(|text| !text.is_empty());
        let mut evidence = match annotation(CERTIFICATE).map(|pem| DerCertificate::from_pem(pem)) {
            Some(Ok(der)) => json!({"x509CertificateChain": {"certificates": [{"rawBytes": der}]}}),
            Some(Err(error)) => return Err(format!("malformed certificate: {error}")),
            None => json!({"publicKey": {}}),
        };
        // cosign 2 timestamps a whole envelope, which a bundle cannot express.
        if let (Some(text), SignatureContent::MessageSignature(_)) =
            (annotation(TIMESTAMP), &content)
        {
            let token = &parse_part::<Value>("timestamp", text)?["SignedRFC3161Timestamp"];
            evidence["timestampVerificationData"] =
                json!({"rfc3161Timestamps": [{"signedTimestamp": token}]});
        }
        let mut evidence: VerificationMaterial =
            parse_part("verification material", &evidence.to_string())?;
        let mut unsupported_entry = None;
        // Only version 0.1 allows a log entry without an inclusion proof, and it requires an entry.
        let mut version = MediaType::Bundle0_2;
        match annotation(LOG_ENTRY).map(|text| parse_log_entry(text)).transpose()? {
            Some(LogEntry::Supported(entry)) => {
                evidence.tlog_entries.push(*entry);
                version = MediaType::Bundle0_1;
            }
            Some(LogEntry::Unsupported(kind)) => unsupported_entry = Some(kind),
            None => {}
        }
        let material =
            Self::new(Bundle::new(version, evidence, content), signature, Some(message))?;
        Ok(Self { unsupported_entry, ..material })
    }
}

enum LogEntry {
    Supported(Box<TransparencyLogEntry>),
    Unsupported(String),
}

fn parse_log_entry(text: &str) -> Result<LogEntry, String> {
    const NAME: &str = "transparency log entry";
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Body {
        kind: String,
        api_version: String,
    }
    let annotation: Value = parse_part(NAME, text)?;
    let payload = &annotation["Payload"];
    let body = payload["body"].as_str().and_then(|it| BASE64_STANDARD.decode(it).ok());
    let log_id = payload["logID"].as_str().and_then(|it| hex::decode(it).ok());
    let (body, log_id) = body.zip(log_id).ok_or_else(|| format!("malformed {NAME}"))?;
    let Body { kind, api_version } = parse(NAME, &body)?;
    if matches!((&*kind, &*api_version), ("intoto" | "rekord", "0.0.1")) {
        return Ok(LogEntry::Unsupported(format!("{kind} {api_version}")));
    }
    let entry = json!({
        "logIndex": payload["logIndex"].to_string(),
        "logId": {"keyId": BASE64_STANDARD.encode(log_id)},
        "kindVersion": {"kind": kind, "version": api_version},
        "integratedTime": payload["integratedTime"].to_string(),
        "inclusionPromise": {"signedEntryTimestamp": annotation["SignedEntryTimestamp"]},
        "canonicalizedBody": payload["body"],
    });
    parse_part(NAME, &entry.to_string()).map(LogEntry::Supported)
}

fn parse_envelope(content: &[u8]) -> Result<DsseEnvelope, String> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Parts<'a> {
        payload_type: String,
        payload: PayloadBytes,
        #[serde(borrow)]
        signatures: &'a RawValue,
    }
    let Parts { payload_type, payload, signatures } = parse("DSSE envelope", content)?;
    if payload_type != IN_TOTO {
        return Err(format!("the envelope's payload type is {payload_type}, not {IN_TOTO}"));
    }
    let signatures: Vec<DsseSignature> = parse_part("list of signatures", signatures.get())?;
    match <[_; 1]>::try_from(signatures) {
        Ok([signature]) => Ok(DsseEnvelope::new(payload_type, payload, signature)),
        Err(all) => Err(format!("the envelope has {} signatures instead of one", all.len())),
    }
}

pub(crate) fn parse<'a, T: Deserialize<'a>>(name: &str, json: &'a [u8]) -> Result<T, String> {
    serde_json::from_slice(json).map_err(|error| format!("malformed {name}: {error}"))
}

pub(crate) fn parse_part<T: DeserializeOwned>(name: &str, json: &str) -> Result<T, String> {
    if json.len() > PART_BYTES_MAX {
        return Err(format!("the {name} is larger than {} KiB", PART_BYTES_MAX >> 10));
    }
    parse(name, json.as_bytes())
}
