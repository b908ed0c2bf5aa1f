use kedge_artifact::attachment::{Attachment, BUNDLE, Discovery, Origin};
use kedge_artifact::attestation::{Attestation, Signer, SigningMethod};
use kedge_artifact::digest::Digest;
use kedge_signature::{SigningKey, Trust, Verification};
use serde_json::Value;
use std::sync::LazyLock;

pub(crate) const ISSUER: &str = "https://ci.example.com";
pub(crate) const ROOT: &str = include_str!("../../testdata/trusted_root.json");
pub(crate) static COSIGN: LazyLock<Value> =
    LazyLock::new(|| serde_json::from_str(include_str!("../../testdata/cosign.json")).unwrap());

pub(crate) fn image() -> Digest {
    COSIGN["subject"].as_str().unwrap().parse().unwrap()
}

pub(crate) fn key_signer(pem: &str, require_log: bool) -> Signer {
    signer(SigningMethod::Key { public_key: pem.into(), require_log })
}

pub(crate) fn keyless(issuer: &str, identity: &str) -> Signer {
    signer(SigningMethod::Keyless { issuer: issuer.into(), identity: identity.into() })
}

fn signer(method: SigningMethod) -> Signer {
    Signer { name: "ci".into(), method, trusted_root: Some(ROOT.into()), trusted_for: None }
}

#[derive(Clone)]
pub(crate) struct Layer {
    pub(crate) attachment: Attachment,
    pub(crate) content: Vec<u8>,
}

impl Layer {
    pub(crate) fn new(media_type: &str, content: impl Into<Vec<u8>>) -> Self {
        let content = content.into();
        let attachment = Attachment {
            subject: image(),
            origin: Origin::Referrer,
            manifest: Digest::of(b"manifest"),
            digest: Digest::of(&content),
            media_type: media_type.into(),
            annotations: Default::default(),
            problem: None,
        };
        Self { attachment, content }
    }

    pub(crate) fn from_cosign(name: &str) -> Self {
        let fields = &COSIGN["attachments"][name];
        let mut layer =
            Self::new(fields["media_type"].as_str().unwrap(), fields["content"].as_str().unwrap());
        layer.attachment.annotations =
            serde_json::from_value(fields["annotations"].clone()).unwrap();
        layer
    }

    pub(crate) fn signed(key: &SigningKey, subject: Digest, kind: &str, predicate: &Value) -> Self {
        let signed = key.attest("r.example/web", subject, kind, predicate.to_string().as_bytes());
        let mut layer = Self::new(BUNDLE, signed.unwrap().bundle);
        layer.attachment.subject = subject;
        layer
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.content).unwrap()
    }

    pub(crate) fn with(&self, pointer: &str, value: Value) -> Self {
        let mut json = self.json();
        *json.pointer_mut(pointer).unwrap() = value;
        Self { content: json.to_string().into(), ..self.clone() }
    }

    #[track_caller]
    pub(crate) fn assert_verified(&self, signer: &Signer) -> Attestation {
        let item = verify(signer, &[self]).attestations.items.remove(0);
        assert_eq!((&item.reason, &item.signers), (&None, &vec!["ci".to_owned()]));
        item
    }

    #[track_caller]
    pub(crate) fn assert_refused(&self, signer: &Signer, reason: &str) {
        let result = verify(signer, &[self]);
        let item = &result.attestations.items[0];
        assert!(!item.is_verified() && result.documents.is_empty(), "{item:?}");
        assert!(item.reason.as_ref().unwrap().contains(reason), "{item:?}");
    }
}

pub(crate) fn verify(signer: &Signer, layers: &[&Layer]) -> Verification {
    Trust::new(std::slice::from_ref(signer), None).unwrap().verify(&Discovery {
        attachments: layers.iter().map(|it| it.attachment.clone()).collect(),
        contents: layers.iter().map(|it| (it.attachment.digest, it.content.clone())).collect(),
    })
}
