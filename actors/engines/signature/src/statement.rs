//! The content that is signed: an in-toto statement, or the payload of a cosign 2 signature.

use crate::limits::TEXT_BYTES_MAX;
use crate::material::{parse, parse_part};
use kedge_artifact::attestation::{self, Kind, is_of_type};
use kedge_artifact::digest::Digest;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Value, json};

const STATEMENT: &str = "https://in-toto.io/Statement";

const KINDS: &[(&str, Kind)] = &[
    (attestation::SIGNATURE, Kind::Signature),
    (attestation::SLSA_V02, Kind::Provenance),
    (attestation::SLSA_V1, Kind::Provenance),
    (attestation::SPDX, Kind::Sbom),
    (attestation::CYCLONEDX, Kind::Sbom),
    ("https://syft.dev/bom", Kind::Sbom),
    (attestation::OPENVEX, Kind::Vex),
    ("https://cyclonedx.org/vex", Kind::Vex),
];

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Fields<'a, Subjects> {
    #[serde(rename = "_type")]
    version: String,
    subject: Subjects,
    predicate_type: String,
    #[serde(borrow)]
    predicate: Option<&'a RawValue>,
}

/// The parts of a CycloneDX document that distinguish an SBOM from a VEX document.
#[derive(Deserialize)]
struct CycloneDx {
    #[serde(default)]
    components: Vec<IgnoredAny>,
    vulnerabilities: Vec<Vulnerability>,
}

#[derive(Deserialize)]
struct Vulnerability {
    analysis: Option<IgnoredAny>,
}

impl CycloneDx {
    fn with_vex(json: &str) -> Option<Self> {
        let document: Self = serde_json::from_str(json).ok()?;
        document.vulnerabilities.iter().any(|it| it.analysis.is_some()).then_some(document)
    }
}

pub(crate) struct Statement<'a> {
    pub(crate) kind: Kind,
    pub(crate) subjects: Vec<Digest>,
    pub(crate) predicate_type: Option<String>,
    /// In JSON.
    pub(crate) predicate: &'a str,
}

impl<'a> Statement<'a> {
    pub(crate) fn parse(json: &'a [u8]) -> Result<Self, String> {
        let Fields::<&RawValue> { version, subject, predicate_type, predicate } =
            parse("in-toto statement", json)?;
        if !is_of_type(&version, STATEMENT) {
            return Err(format!("malformed in-toto statement: unknown _type {version}"));
        }
        if predicate_type.len() > TEXT_BYTES_MAX {
            return Err(format!("the predicate type is longer than {TEXT_BYTES_MAX} bytes"));
        }
        let subjects: Value = parse_part("list of subjects", subject.get())?;
        let hashes = subjects.as_array().into_iter().flatten().map(|it| &it["digest"]["sha256"]);
        let kind = KINDS.iter().find(|(uri, _)| is_of_type(&predicate_type, uri));
        let kind = kind.map_or(Kind::Other, |(_, kind)| *kind);
        let predicate = predicate.map_or("{}", RawValue::get);
        let is_only_vex = kind == Kind::Sbom
            && CycloneDx::with_vex(predicate).is_some_and(|it| it.components.is_empty());
        Ok(Self {
            kind: if is_only_vex { Kind::Vex } else { kind },
            subjects: hashes
                .filter_map(|it| format!("sha256:{}", it.as_str()?).parse().ok())
                .collect(),
            predicate_type: Some(predicate_type),
            predicate,
        })
    }

    pub(crate) fn parse_simple_signing(json: &[u8]) -> Result<Self, String> {
        let payload: Value = parse_part("signature payload", &String::from_utf8_lossy(json))?;
        let digest = payload["critical"]["image"]["docker-manifest-digest"].as_str();
        let digest = digest.and_then(|it| it.parse().ok());
        let digest = digest.ok_or("malformed signature payload: it names no image digest")?;
        Ok(Self::without_predicate(Kind::Signature, digest))
    }

    pub(crate) fn without_predicate(kind: Kind, subject: Digest) -> Self {
        Self { kind, subjects: vec![subject], predicate_type: None, predicate: "{}" }
    }

    pub(crate) fn require_subject(&self, subject: Digest) -> Result<(), String> {
        match self.subjects.first() {
            _ if self.subjects.contains(&subject) => Ok(()),
            Some(other) => Err(format!("it was made for another digest, {other}")),
            None => Err("it names no SHA-256 digest as its subject".to_owned()),
        }
    }

    /// A CycloneDX document can be an SBOM and a VEX document at once.
    pub(crate) fn document_kinds(&self) -> Vec<Kind> {
        match self.kind {
            Kind::Sbom if CycloneDx::with_vex(self.predicate).is_some() => {
                vec![Kind::Sbom, Kind::Vex]
            }
            Kind::Sbom | Kind::Vex => vec![self.kind],
            Kind::Signature | Kind::Provenance | Kind::Other | Kind::Unreadable => Vec::new(),
        }
    }

    /// Returns the document in the predicate. cosign stores some documents as a JSON string, or in
    /// a field named `Data`.
    pub(crate) fn document(&self) -> Vec<u8> {
        #[derive(Deserialize)]
        struct Wrapper<'a> {
            #[serde(borrow, rename = "Data")]
            data: &'a RawValue,
        }
        let wrapper = serde_json::from_str::<Wrapper<'_>>(self.predicate);
        let json = wrapper.map_or(self.predicate, |it| it.data.get());
        serde_json::from_str(json).unwrap_or_else(|_| json.to_owned()).into_bytes()
    }
}

pub(crate) fn write(
    name: &str,
    digest: Digest,
    predicate_type: &str,
    predicate: &RawValue,
) -> Vec<u8> {
    let fields = Fields {
        version: format!("{STATEMENT}/v1"),
        subject: json!([{"name": name, "digest": {"sha256": digest.hex()}}]),
        predicate_type: predicate_type.to_owned(),
        predicate: Some(predicate),
    };
    serde_json::to_vec(&fields).expect("a statement has only string keys")
}
