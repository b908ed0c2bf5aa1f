use crate::common::{COSIGN, ISSUER, Layer, image, key_signer, keyless};
use kedge_artifact::attachment::DSSE_ENVELOPE;
use kedge_artifact::attestation::{Signer, VERDICT};
use kedge_signature::{Error, SigningKey, validate_signer};

const PRIVATE_KEY: &str = include_str!("../../testdata/cosign.key");

#[test]
fn invalid_signers_are_refused_with_the_cause() {
    let (valid, public) =
        (keyless(ISSUER, "*@example.com"), COSIGN["keys"]["p256"].as_str().unwrap());
    assert_eq!(validate_signer(&valid), Ok(()));
    let github = |identity| keyless("https://token.actions.githubusercontent.com", identity);
    assert_eq!(validate_signer(&github("https://github.com/example/*")), Ok(()));
    for (signer, cause) in [
        (github("https://github.com/example*"), "other owners"),
        (github("*/example/shop/.github/workflows/*"), "other owners"),
        (key_signer(PRIVATE_KEY, false), "this is a private key"),
        (key_signer("cosign.pub", false), "no PUBLIC KEY block"),
        (key_signer(&public.repeat(2), false), "one signer for each key"),
        (keyless(ISSUER, "*"), "every user"),
        (keyless(ISSUER, "^https://git.example.com/"), "not a regular expression"),
        (keyless("https://*", "ci@example.com"), "exact URL"),
        (Signer { name: "a,b".into(), ..valid.clone() }, "the name must"),
        (Signer { trusted_root: Some("{}".into()), ..valid }, "invalid trusted root"),
    ] {
        let error = validate_signer(&signer).unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn a_key_that_cosign_encrypted_signs_attestations() {
    let public = COSIGN["keys"]["p256"].as_str().unwrap();
    assert_eq!(SigningKey::from_pem(PRIVATE_KEY, b"wrong").err(), Some(Error::Password));
    assert!(matches!(SigningKey::from_pem(public, b""), Err(Error::PrivateKey(_))));
    let key = SigningKey::from_pem(PRIVATE_KEY, b"test-password").unwrap();
    assert!(matches!(key.attest("web", image(), VERDICT, b"[]"), Err(Error::Predicate(_))));
    let layer =
        Layer::new(DSSE_ENVELOPE, key.attest("web", image(), VERDICT, b"{}").unwrap().envelope);
    layer.assert_verified(&key_signer(public, false));
    layer.assert_refused(&key_signer(public, true), "no transparency log entry");
}
