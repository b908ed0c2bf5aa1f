//! Removes the wrappers that tools and editors add to a document: byte order marks, UTF-16 encoding
//! and JSON envelopes.

use crate::SbomError;
use crate::limits::ATTESTATIONS_MAX;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::value::RawValue;
use std::borrow::Cow;

/// Maximum nesting of envelopes. A signed attestation has two, and a Sigstore bundle three.
const ENVELOPES_MAX: usize = 4;

/// A JSON object that may contain a document. Other fields are ignored.
#[derive(Deserialize)]
struct Envelope<'a> {
    /// GitHub's export of a dependency graph.
    #[serde(borrow, default)]
    sbom: Option<&'a RawValue>,
    /// An in-toto statement (in-toto.io/Statement).
    #[serde(borrow, default)]
    predicate: Option<&'a RawValue>,
    /// The predicate as written by older versions of cosign.
    #[serde(borrow, default, rename = "Data")]
    data: Option<&'a RawValue>,
    /// A DSSE envelope (github.com/secure-systems-lab/dsse). The signature is not verified here.
    #[serde(borrow, default)]
    payload: Option<Cow<'a, str>>,
    /// A Sigstore bundle.
    #[serde(borrow, default, rename = "dsseEnvelope")]
    dsse: Option<&'a RawValue>,
}

/// The content of an in-toto statement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Predicate {
    pub predicate_type: String,
    /// The subjects' digests, as `sha256:…`.
    pub subjects: Vec<String>,
    pub content: Vec<u8>,
}

impl Predicate {
    #[must_use]
    pub fn parts(&self) -> (&str, &[String], &[u8]) {
        (&self.predicate_type, &self.subjects, &self.content)
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct StatementHead {
    predicate_type: String,
    subject: Option<Vec<Subject>>,
}

#[derive(Deserialize)]
struct Subject {
    digest: Option<SubjectDigest>,
}

#[derive(Deserialize)]
struct SubjectDigest {
    sha256: Option<String>,
}

/// Unwraps a sequence of in-toto statements, DSSE envelopes and Sigstore bundles, without verifying
/// them. Returns no predicates if the input does not start with an envelope.
pub fn predicates(bytes: &[u8]) -> Result<Vec<Predicate>, String> {
    let (bytes, mut found) = (text(bytes).map_err(|_| "the file is invalid UTF-16")?, Vec::new());
    for value in serde_json::Deserializer::from_slice(&bytes).into_iter::<&RawValue>() {
        let value = value.map_or("", RawValue::get).as_bytes();
        let is_envelope =
            |it: Envelope<'_>| it.payload.is_some() || it.dsse.or(it.predicate).is_some();
        if found.is_empty() && !serde_json::from_slice(value).is_ok_and(is_envelope) {
            break;
        }
        if found.len() == ATTESTATIONS_MAX {
            return Err(format!(
                "the file has more than {ATTESTATIONS_MAX} attestations; split it"
            ));
        }
        let Some(predicate) = predicate(value) else {
            let number = found.len() + 1;
            return Err(format!(
                "attestation {number} has no valid in-toto statement; download it again"
            ));
        };
        found.push(predicate);
    }
    Ok(found)
}

fn predicate(bytes: &[u8]) -> Option<Predicate> {
    let head = |bytes: &[u8]| serde_json::from_slice::<StatementHead>(bytes).ok();
    let statement = match head(bytes) {
        Some(_) => Cow::Borrowed(bytes),
        None => unwrap_envelopes(bytes.into(), |inner| head(inner).is_some())?,
    };
    let StatementHead { predicate_type, subject } = head(&statement)?;
    let hashes = subject.into_iter().flatten().filter_map(|it| it.digest?.sha256);
    // An image signature may have no predicate.
    let content = unwrap_once(&statement).unwrap_or_default();
    Some(Predicate {
        predicate_type,
        subjects: hashes.map(|hash| format!("sha256:{hash}")).collect(),
        content: unwrap_once(&content).unwrap_or(content),
    })
}

/// Returns the document as UTF-8 without a byte order mark.
pub(super) fn text(bytes: &[u8]) -> Result<Cow<'_, [u8]>, SbomError> {
    kedge_artifact::encoding::to_utf8(bytes)
        .map_err(|error| SbomError::Malformed(error.to_string()))
}

/// Unwraps envelopes until `is_document` accepts the content. Returns `None` if there is no
/// document.
pub(super) fn unwrap_envelopes<'a>(
    mut bytes: Cow<'a, [u8]>,
    is_document: impl Fn(&[u8]) -> bool,
) -> Option<Cow<'a, [u8]>> {
    for _ in 0..ENVELOPES_MAX {
        let next = unwrap_once(&bytes)?;
        if is_document(&next) {
            return Some(Cow::Owned(next));
        }
        bytes = Cow::Owned(next);
    }
    None
}

fn unwrap_once(bytes: &[u8]) -> Option<Vec<u8>> {
    let envelope: Envelope<'_> = serde_json::from_slice(bytes).ok()?;
    if let Some(payload) = envelope.payload {
        return STANDARD.decode(payload.as_bytes()).ok();
    }
    let part = envelope.sbom.or(envelope.predicate).or(envelope.data).or(envelope.dsse)?.get();
    // Some attestations store the document as a JSON string.
    if part.starts_with('"') {
        return serde_json::from_str::<String>(part).ok().map(String::into_bytes);
    }
    part.starts_with('{').then(|| part.as_bytes().to_vec())
}
