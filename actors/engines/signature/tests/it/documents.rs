use crate::common::{Layer, image, key_signer, verify};
use kedge_artifact::attachment::{IN_TOTO, Origin};
use kedge_artifact::attestation::{CYCLONEDX, Kind, OPENVEX, SIGNATURE, SLSA_V1, SPDX, Signer};
use kedge_artifact::digest::Digest;
use kedge_signature::{SigningKey, Trust};
use serde_json::{Value, json};

fn new_signer() -> (SigningKey, Signer) {
    let key = SigningKey::generate().unwrap();
    let signer = key_signer(&key.public_key_pem(), false);
    (key, signer)
}

#[test]
fn only_verified_documents_are_returned() {
    let (key, signer) = new_signer();
    let vex = json!({"vulnerabilities": [{"analysis": {"state": "not_affected"}}]});
    assert_eq!(
        Layer::signed(&key, image(), CYCLONEDX, &vex).assert_verified(&signer).kind,
        Kind::Vex
    );
    let both = json!({"components": [{}], "vulnerabilities": vex["vulnerabilities"]});
    let result = verify(
        &signer,
        &[
            &Layer::signed(&new_signer().0, image(), OPENVEX, &json!({})),
            &Layer::new("application/vnd.openvex+json", "{}"),
            &Layer::signed(&key, image(), SPDX, &json!({"Data": "SPDXVersion: SPDX-2.3"})),
            &Layer::signed(&key, image(), CYCLONEDX, &both),
        ],
    );
    let kinds: Vec<Kind> = result.documents.iter().map(|it| it.kind).collect();
    assert_eq!(kinds, [Kind::Sbom, Kind::Sbom, Kind::Vex]);
    assert_eq!(result.documents[0].content, b"SPDXVersion: SPDX-2.3");
    assert_eq!(result.attestations.items.len(), 4);
    assert_eq!(result.attestations.verified(Kind::Signature).count(), 0);
}

#[test]
fn a_statement_in_an_index_needs_a_signature_of_that_index() {
    let ((key, signer), index) = (new_signer(), Digest::of(b"index"));
    let statement = json!({
        "_type": "https://in-toto.io/Statement/v0.1",
        "subject": [{"digest": {"sha256": image().hex()}}],
        "predicateType": SPDX,
    });
    let referrer = Layer::new(IN_TOTO, statement.to_string());
    let mut listed = referrer.clone();
    listed.attachment.origin = Origin::Index(index);
    let is_used = |layer: &Layer, key, subject, kind| {
        let signature = Layer::signed(key, subject, kind, &json!({}));
        !verify(&signer, &[layer, &signature]).documents.is_empty()
    };
    let stranger = new_signer().0;
    assert!(is_used(&listed, &key, index, SIGNATURE));
    assert!(!is_used(&listed, &key, image(), SIGNATURE));
    assert!(!is_used(&listed, &key, index, "urn:other"));
    assert!(!is_used(&listed, &stranger, index, SIGNATURE));
    assert!(!is_used(&referrer, &key, index, SIGNATURE));
    let misplaced = listed.with("/subject/0/digest/sha256", json!("0".repeat(64)));
    assert!(!is_used(&misplaced, &key, index, SIGNATURE));

    let signature = Layer::signed(&key, index, SIGNATURE, &json!({}));
    for kind in [Kind::Signature, Kind::Sbom] {
        let items = verify(&limited(&signer, kind), &[&listed, &signature]).attestations.items;
        assert!(items.iter().all(|it| it.is_verified() == (it.kind == kind)), "{items:?}");
    }
}

fn limited(signer: &Signer, kind: Kind) -> Signer {
    Signer { trusted_for: Some(vec![kind]), ..signer.clone() }
}

#[test]
fn a_limited_signer_verifies_only_its_kinds() {
    let (key, signer) = new_signer();
    let types = [SIGNATURE, SLSA_V1, SPDX, OPENVEX, "urn:other"];
    for (kind, predicate_type) in Kind::SIGNABLE.into_iter().zip(types) {
        let layer = Layer::signed(&key, image(), predicate_type, &json!({"builder": {"id": "b"}}));
        layer.assert_verified(&limited(&signer, kind));
        for other in Kind::SIGNABLE.into_iter().filter(|it| *it != kind) {
            layer.assert_refused(&limited(&signer, other), "signed by ci, but not by");
        }
    }
    let both = json!({"components": [{}], "vulnerabilities": [{"analysis": {}}]});
    let both = Layer::signed(&key, image(), CYCLONEDX, &both);
    for kind in [Kind::Sbom, Kind::Vex] {
        let result = verify(&limited(&signer, kind), &[&both]);
        assert_eq!(result.documents.iter().map(|it| it.kind).collect::<Vec<_>>(), [kind]);
        let item = result.attestations.verified(kind).next().unwrap();
        assert!(item.reason.as_ref().unwrap().starts_with("partly used"));
    }
    let same_name = Trust::new(&[limited(&signer, Kind::Vex), new_signer().1], None);
    assert!(same_name.unwrap_err().to_string().contains("two signers"));
}

/// Returns repository, reference, commit and base images.
fn source(predicate: &Value) -> String {
    let (key, signer) = new_signer();
    let item = Layer::signed(&key, image(), SLSA_V1, predicate).assert_verified(&signer);
    let facts = item.provenance.unwrap();
    let source =
        [facts.repository, facts.reference, facts.commit].map(|it| it.unwrap_or("-".into()));
    [&source[..], &facts.base_images].concat().join(" ")
}

#[test]
fn provenance_names_the_source_and_the_base_images() {
    let git = |uri: &str| json!({"uri": uri, "digest": {"sha1": "c0ffee"}});
    let main = git("git+https://git.example/a/b@refs/heads/main");
    let workflow = json!({"buildDefinition": {
        "buildType": "https://actions.github.io/buildtypes/workflow/v1",
        "externalParameters": {"workflow": {"repository": "https://git.example/a/b", "ref": "refs/heads/main"}},
        "resolvedDependencies": [git("git+https://git.example/tool"), main],
    }});
    assert_eq!(source(&workflow), "git.example/a/b refs/heads/main c0ffee");

    let mut buildkit = json!({"buildType": "https://mobyproject.org/buildkit@v1", "materials": [
        {"uri": "pkg:docker/docker/dockerfile@1", "digest": {"sha256": "11"}},
        {"uri": "pkg:docker/r.example%3A5000/base@3?platform=linux%2Famd64", "digest": {"sha256": "22"}},
        main,
    ]});
    assert_eq!(source(&buildkit), "- - - r.example:5000/base:3@sha256:22");
    let vcs = json!({"source": "git@git.example:a/c.git", "revision": "beef"});
    buildkit["metadata"]["https://mobyproject.org/buildkit@v1#metadata"]["vcs"] = vcs;
    assert!(source(&buildkit).starts_with("git.example/a/c - beef "));
    buildkit["invocation"]["configSource"] =
        git("https://ci:token@git.example/a/d.git#refs/tags/1:web");
    assert!(source(&buildkit).starts_with("git.example/a/d refs/tags/1 c0ffee "));

    let tekton = json!({"buildDefinition": {
        "buildType": "https://tekton.dev/chains/v2/slsa",
        "externalParameters": {"buildConfigSource": {"repository": "git+https://git.example/ci"}},
        "resolvedDependencies": [{"name": "pipeline", "uri": "git+https://git.example/ci"}, main],
    }});
    assert_eq!(source(&tekton), "git.example/a/b refs/heads/main c0ffee");

    let inputs = |materials| json!({"builder": {"id": "urn:b"}, "materials": materials});
    assert_eq!(source(&inputs(json!([main]))), "git.example/a/b refs/heads/main c0ffee");
    assert_eq!(source(&inputs(json!([main, git("git+https://git.example/c")]))), "- - -");
}

#[test]
fn another_document_under_the_provenance_type_is_refused() {
    let (key, signer) = new_signer();
    let layer = Layer::signed(&key, image(), SLSA_V1, &json!({"bomFormat": "CycloneDX"}));
    layer.assert_refused(&signer, "not SLSA provenance");
}
