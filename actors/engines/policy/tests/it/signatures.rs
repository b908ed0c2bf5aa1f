//! The `signatures` gate.

use crate::common::{Image, image, policy, read, rule};
use kedge_artifact::attachment::{BUNDLE, Origin};
use kedge_artifact::attestation::{
    Attestation, Attestations, BuildProvenance, CYCLONEDX, Kind, SIGNATURE, SLSA_V1,
};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_policy::earlier::required_version;
use kedge_policy::limits::SIGNATURE_MESSAGE_CHARS_MAX;
use kedge_policy::{Action, ImageName, Policy, index, parse};
use serde_json::{Value, json};

fn signature() -> Attestation {
    Attestation {
        digest: Digest::of(b"bundle"),
        subject: Digest::of(b"image"),
        origin: Origin::Referrer,
        kind: Kind::Signature,
        media_type: BUNDLE.into(),
        predicate_type: Some(SIGNATURE.into()),
        signers: vec!["ci".into()],
        reason: None,
        certificate: None,
        signed_at: None,
        provenance: None,
    }
}

fn provenance(repository: &str, reference: &str) -> Attestation {
    let provenance = Some(BuildProvenance {
        builder: Some("https://ci.example.com/1".into()),
        repository: Some(format!("example.com/{repository}")),
        reference: Some(reference.into()),
        ..BuildProvenance::default()
    });
    Attestation {
        kind: Kind::Provenance,
        predicate_type: Some(SLSA_V1.into()),
        provenance,
        ..signature()
    }
}

fn unverified(item: Attestation) -> Attestation {
    Attestation { signers: Vec::new(), reason: Some("wrong key".into()), ..item }
}

fn attached(items: Vec<Attestation>) -> Attestations {
    Attestations { items, trusted_signers: vec!["ci".into(), "release".into()], error: None }
}

pub(crate) fn sign(image: &mut Image) {
    image.attestations = Some(attached(vec![signature(), provenance("shop", "refs/heads/main")]));
}

fn document(trigger: &str, params: &str) -> Value {
    policy(&[rule("r", "signatures", trigger, "STOP", params)])
}

/// Returns the reason why a rule stops the image, or an empty string if the image passes.
fn reason(attestations: impl Into<Option<Attestations>>, trigger: &str, params: &str) -> String {
    let image = Image { attestations: attestations.into(), ..image() };
    let verdict = image.evaluate(&document(trigger, params));
    let Some(finding) = verdict.findings.first() else {
        assert_eq!(verdict.final_action, Action::Go);
        return String::new();
    };
    assert_eq!(verdict.final_action, Action::Stop);
    assert_eq!(finding.trigger_id, format!("{trigger}+r"));
    finding.message.split_once(": ").expect("a reason").1.to_owned()
}

#[test]
fn missing_and_unverified_data_stops_the_image() {
    let claims = vec![unverified(signature()), unverified(provenance("shop", "refs/heads/main"))];
    let unreadable = Attestation { kind: Kind::Unreadable, ..unverified(signature()) };
    for (data, expected) in [
        (None, "signatures were not looked up"),
        (Some(Attestations::unavailable("status 503")), "status 503"),
        (Some(Attestations::default()), "there are no trusted signers"),
        (Some(attached(Vec::new())), "the image has no "),
        (Some(attached(claims)), "wrong key"),
        (Some(attached(vec![unreadable])), "an attachment is unreadable"),
    ] {
        for (trigger, params) in [
            ("not_signed", ""),
            ("provenance_missing", ""),
            ("attestation_missing", "type=slsaprovenance1"),
        ] {
            let reason = reason(data.clone(), trigger, params);
            assert!(reason.starts_with(expected), "{trigger}: {reason}");
        }
    }
}

#[test]
fn one_of_the_named_signers_must_have_signed() {
    for (params, expected) in [
        ("signers=", ""),
        ("signers=release ci", ""),
        ("signers=old,ci", ""),
        ("signers=release", "signed by ci, not by release"),
        ("signers=old", "signer 'old' does not exist; add the signer or correct the rule"),
    ] {
        let items = attached(vec![unverified(signature()), signature()]);
        assert_eq!(reason(items, "not_signed", params), expected);
    }
    let mut image = image();
    sign(&mut image);
    let problems = image.evaluate(&document("not_signed", "signers=old,ci")).problems;
    assert!(problems.iter().any(|it| it.details == "rule 'r': signer 'old' does not exist"));
}

#[test]
fn an_attestation_counts_only_for_its_type() {
    let items = || attached(vec![provenance("shop", "refs/heads/main")]);
    assert_eq!(reason(items(), "not_signed", ""), "the image has no signature");
    assert_eq!(reason(items(), "attestation_missing", &format!("type={SLSA_V1}")), "");
    assert_ne!(reason(items(), "attestation_missing", "type=spdx"), "");
    for kind in [Kind::Sbom, Kind::Vex] {
        let item = Attestation { kind, predicate_type: Some(CYCLONEDX.into()), ..signature() };
        let reason = reason(attached(vec![item]), "attestation_missing", "type=cyclonedx");
        assert_eq!(reason.is_empty(), kind == Kind::Sbom);
    }
}

#[test]
fn patterns_match_whole_values_and_the_right_kind_of_reference() {
    for (reference, params, passes) in [
        ("refs/heads/main", "branch=dev,main;builder=https://ci.example.com/*", true),
        ("refs/heads/main", "branch=refs/heads/main;repository=https://example.com/shop.git", true),
        ("refs/heads/main", "repository=example.com/sho", false),
        ("refs/heads/main", "builder=https://ci.example.com", false),
        ("refs/heads/main", "tag=*", false),
        ("refs/heads/main-2", "branch=main", false),
        ("refs/tags/v1", "branch=main;tag=v*", true),
        ("refs/tags/main", "branch=*,refs/tags/main", false),
        ("refs/pull/7/merge", "branch=*;tag=*", false),
        ("main", "branch=main", false),
    ] {
        let reason =
            reason(attached(vec![provenance("shop", reference)]), "provenance_missing", params);
        assert_eq!(reason.is_empty(), passes, "{reference} {params}: {reason}");
    }
}

#[test]
fn one_verified_provenance_must_meet_all_conditions() {
    let check = |items, params| reason(attached(items), "provenance_missing", params);
    let params = "repository=example.com/shop;branch=main";
    let right = provenance("shop", "refs/heads/main");
    let mut items = vec![
        provenance("shop", "refs/heads/dev"),
        provenance("fork", "refs/heads/main"),
        unverified(right.clone()),
    ];
    assert_eq!(
        check(items.clone(), params),
        "the Git reference is refs/heads/dev, not refs/heads/main"
    );
    items.push(right.clone());
    assert_eq!(check(items, params), "");
    let empty = Attestation { provenance: None, ..right };
    assert_eq!(check(vec![empty], "builder=*"), "the builder is not recorded");
}

#[test]
fn a_message_is_one_line_of_limited_length() {
    let reason = reason(Attestations::unavailable("é\n".repeat(1000)), "not_signed", "");
    assert!(reason.chars().count() < SIGNATURE_MESSAGE_CHARS_MAX && reason.ends_with('…'));
    assert!(!reason.contains('\n'));
}

#[test]
fn mistakes_in_rules_are_reported() {
    for params in ["", "type=sbom", "type=urn:a,urn:b", "type=spdx;signers=,"] {
        assert!(
            parse(document("attestation_missing", params).to_string().as_bytes()).is_err(),
            "{params}"
        );
    }
    let mut document = document("not_signed", "");
    document["rule_sets"][0]["artifact_type"] = json!("source");
    let (_, warnings) = parse(document.to_string().as_bytes()).unwrap();
    assert!(warnings.iter().any(|it| it.class == "MisplacedRuleWarning"), "{warnings:?}");
}

#[test]
fn the_gate_requires_attestations_and_cluster_version_16() {
    let document = read(&document("not_signed", "signers=a, b"));
    let feature = "rule_sets[0].rules[0]: gate signatures".to_owned();
    assert_eq!(required_version(&document, 15), Some((16, feature)));
    assert_eq!(required_version(&document, 16), None);
    assert!(Policy::new(document.clone()).signer_names().eq(["a", "b"]));
    assert!(Policy::new(document).required_context().attestations);
    assert!(!Policy::new(read(&policy(&[]))).required_context().attestations);
}

#[test]
fn an_image_that_is_not_analyzed_depends_on_the_attachments_of_its_index() {
    let (index, digest) = (Digest::of(b"index"), Digest::of(b"windows"));
    let action = |document: &Value, item| {
        let name = ImageName {
            registry: "r.example",
            repository: "web",
            tag: "1",
            digest: &digest,
            image_id: None,
        };
        let policy = Policy::new(read(document));
        index::unmet_rule(&policy, name, index, attached(vec![item]), Timestamp(0))
            .map(|it| it.action)
    };
    let mut signed = document("not_signed", "");
    assert_eq!(action(&signed, signature()), Some(Action::Stop));
    assert_eq!(action(&signed, Attestation { subject: index, ..signature() }), None);
    let (built, item) = (document("provenance_missing", ""), provenance("shop", "main"));
    assert_eq!(action(&built, item.clone()), Some(Action::Stop));
    assert_eq!(action(&built, Attestation { origin: Origin::Index(index), ..item }), None);

    let others = policy(&[
        rule("a", "always", "always", "STOP", ""),
        rule("b", "signatures", "attestation_missing", "STOP", "type=spdx"),
        rule("c", "signatures", "not_signed", "WARN", ""),
    ]);
    assert_eq!(action(&others, signature()), Some(Action::Warn));
    signed["allowlisted_images"] = json!([{"id": "a", "name": "a", "registry": "*",
        "repository": "web", "image": {"type": "tag", "value": "*"}}]);
    assert_eq!(action(&signed, signature()), None);
}
