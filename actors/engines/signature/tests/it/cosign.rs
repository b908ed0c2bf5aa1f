use crate::common::{COSIGN, ISSUER, Layer, ROOT, image, key_signer, keyless};
use kedge_artifact::attestation::{Kind, SIGNATURE, Signer};
use kedge_artifact::digest::Digest;
use kedge_signature::SigningKey;
use serde_json::{Value, json};

const LOG_ENTRY: &str = "dev.sigstore.cosign/bundle";

fn workflow() -> Signer {
    keyless(ISSUER, "https://git.example.com/shop/web/release.yml@refs/heads/*")
}

fn key(name: &str, require_log: bool) -> Signer {
    key_signer(COSIGN["keys"][name].as_str().unwrap(), require_log)
}

fn untrusted_ca() -> Signer {
    let other = rcgen::generate_simple_self_signed([]).unwrap().cert.pem();
    let der: String = other.lines().filter(|line| !line.starts_with('-')).collect();
    let mut root: Value = serde_json::from_str(ROOT).unwrap();
    root["certificateAuthorities"][0]["certChain"]["certificates"][0]["rawBytes"] = der.into();
    Signer { trusted_root: Some(root.to_string()), ..workflow() }
}

#[test]
fn keyless_signatures_need_identity_issuer_root_and_digest() {
    for (name, kind) in [
        ("keyless", Kind::Signature),
        ("keyless-old", Kind::Signature),
        ("provenance", Kind::Provenance),
        ("provenance-old", Kind::Provenance),
    ] {
        let mut layer = Layer::from_cosign(name);
        let item = layer.assert_verified(&workflow());
        assert_eq!(item.kind, kind);
        assert!(item.signed_at.unwrap().to_string().starts_with("2026-12-30"));
        layer.assert_refused(&keyless(ISSUER, "https://git.example.com/shop"), "has the identity");
        layer.assert_refused(&keyless("https://ci.example", "https://git.*"), "and the issuer");
        layer.assert_refused(
            &Signer { trusted_root: None, ..workflow() },
            "not in the trusted root",
        );
        layer.assert_refused(&untrusted_ca(), "not issued by a CA");
        layer.attachment.subject = Digest::of(b"other");
        layer.assert_refused(&workflow(), "another digest");
    }
}

#[test]
fn a_certificate_must_be_valid_at_a_proven_signing_time() {
    Layer::from_cosign("expired-old").assert_refused(&workflow(), "had expired");
    Layer::from_cosign("early-old").assert_refused(&workflow(), "not yet valid");
    let mut layer = Layer::from_cosign("keyless-old");
    layer.attachment.annotations.remove(LOG_ENTRY);
    layer.assert_refused(&workflow(), "no transparency log entry");
}

#[test]
fn keys_of_each_type_verify_with_and_without_the_log() {
    let stranger = key_signer(&SigningKey::generate().unwrap().public_key_pem(), false);
    for name in ["p256", "p256-old", "p384-old", "rsa-old", "ed25519-old"] {
        let (layer, name) = (Layer::from_cosign(name), name.trim_end_matches("-old"));
        let in_unknown_log =
            layer.assert_verified(&Signer { trusted_root: None, ..key(name, false) });
        assert_eq!(in_unknown_log.signed_at, None);
        layer.assert_refused(&Signer { trusted_root: None, ..key(name, true) }, "trusted root");
        layer.assert_refused(&stranger, "matches no trusted key");
        match name {
            // cosign accepts this, but the library cannot verify Ed25519ph with Rekor version 1.
            "ed25519" => layer.assert_refused(&key(name, true), "for this key type"),
            _ => assert!(layer.assert_verified(&key(name, true)).signed_at.is_some()),
        }
    }
}

#[test]
fn a_log_entry_of_another_artifact_is_refused() {
    let pointer = "/verificationMaterial/tlogEntries";
    let entries = Layer::from_cosign("provenance").json().pointer(pointer).unwrap().clone();
    let entry = &Layer::from_cosign("rsa-old").attachment.annotations[LOG_ENTRY];
    for (name, signer) in [("keyless", workflow()), ("p256", key("p256", false))] {
        Layer::from_cosign(name)
            .with(pointer, entries.clone())
            .assert_refused(&signer, "another artifact");
        let mut old = Layer::from_cosign(&format!("{name}-old"));
        old.attachment.annotations.insert(LOG_ENTRY.into(), entry.clone());
        old.assert_refused(&signer, "another artifact");
    }
}

#[test]
fn changed_and_malformed_content_is_refused() {
    let bundle = Layer::from_cosign("keyless");
    let other = Layer::from_cosign("provenance").json();
    for (pointer, value, reason) in [
        ("/dsseEnvelope/payload", other["dsseEnvelope"]["payload"].clone(), "does not match"),
        ("/dsseEnvelope/payload", json!("!"), "malformed DSSE envelope"),
        ("/dsseEnvelope/payload", json!("e30="), "malformed in-toto statement"),
        ("/dsseEnvelope/payloadType", json!("a\u{1b}b"), "payload type is a\u{fffd}b"),
        ("/dsseEnvelope/signatures", json!([]), "0 signatures"),
        ("/dsseEnvelope", Value::Null, "expected one envelope"),
        ("/verificationMaterial", json!("x".repeat(300_000)), "larger than 256 KiB"),
    ] {
        bundle.with(pointer, value).assert_refused(&workflow(), reason);
    }
    let payload = Layer::from_cosign("keyless-old").with("/optional", json!({"added": true}));
    payload.assert_refused(&workflow(), "does not match");
}

#[test]
fn a_large_statement_needs_a_trusted_certificate_and_its_signature() {
    let large = json!({"text": "x".repeat(1 << 20)});
    let forged = Layer::signed(&SigningKey::generate().unwrap(), image(), SIGNATURE, &large);
    let layer =
        Layer::from_cosign("keyless").with("/dsseEnvelope", forged.json()["dsseEnvelope"].take());
    layer.assert_refused(&workflow(), "does not match");
    layer.assert_refused(&untrusted_ca(), "not issued by a CA");
}

#[test]
fn the_source_in_a_certificate_overrides_the_predicate() {
    let layer = Layer::from_cosign("provenance");
    let provenance = layer.assert_verified(&workflow()).provenance.unwrap();
    assert_eq!(provenance.repository.unwrap(), "git.example.com/shop/web");
    assert_eq!(provenance.reference.unwrap(), "refs/heads/main");
    assert_eq!(provenance.builder.unwrap(), "https://ci.example.com/runner");
}

#[test]
fn a_certificate_next_to_a_key_signature_is_not_reported() {
    let mut layer = Layer::from_cosign("p256-old");
    let name = "dev.sigstore.cosign/certificate";
    let certificate = Layer::from_cosign("keyless-old").attachment.annotations[name].clone();
    layer.attachment.annotations.insert(name.into(), certificate);
    assert_eq!(layer.assert_verified(&key("p256", false)).certificate, None);
    layer.assert_refused(&workflow(), "does not match");
}
