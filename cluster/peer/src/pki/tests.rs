//! Certificates, tokens and their files.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use kedge_model::tokens::NodeId;

use super::authority::Validity;
use super::credentials::open_or_create_key;
use super::names::CertificateInfo;
use super::*;
use crate::identity::{ClusterId, Identity};

const DAY_MS: i64 = 24 * 3_600_000;
const NOW_MS: i64 = 1_800_000_000_000;
const CLUSTER: ClusterId = ClusterId([0xab; 16]);
const NODE: Identity = Identity { cluster: CLUSTER, node: NodeId(7) };

fn authority() -> Authority {
    Authority::generate(CLUSTER, NOW_MS).unwrap()
}

fn issued(authority: &Authority) -> Credentials {
    Credentials::issue(NODE, NodeKeyPair::generate().unwrap(), authority, [], NOW_MS).unwrap()
}

#[test]
fn a_certificate_names_its_node_for_thirty_days() {
    let credentials = issued(&authority());
    let facts = CertificateInfo::read_of(credentials.certificate(), CLUSTER).unwrap();
    assert_eq!(facts.node, NodeId(7));
    assert_eq!(facts.public_key, credentials.key().public_key());
    assert_eq!(facts.not_before_ms, NOW_MS - 2 * DAY_MS);
    assert_eq!(facts.not_after_ms - facts.not_before_ms, 30 * DAY_MS);
    assert!(!credentials.renew_due(NOW_MS));
    assert!(!credentials.renew_due(NOW_MS + 13 * DAY_MS - 1));
    assert!(credentials.renew_due(NOW_MS + 13 * DAY_MS));
    assert!(credentials.renew_due(NOW_MS - 3 * DAY_MS));
    assert!(!credentials.is_expired(NOW_MS + 28 * DAY_MS));
    assert!(credentials.is_expired(NOW_MS + 28 * DAY_MS + 1));
    let error =
        CertificateInfo::read_of(credentials.certificate(), ClusterId([1; 16])).unwrap_err();
    assert!(matches!(error, PkiError::OtherCluster { .. }), "{error}");
}

#[test]
fn names_have_one_spelling() {
    let authority = authority();
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let check = |names: &[&str], expect: Option<u64>| {
        let names: Vec<String> = names.iter().map(|&name| name.to_owned()).collect();
        let certificate = rcgen::CertificateParams::new(names).unwrap().self_signed(&key).unwrap();
        let found = CertificateInfo::read(certificate.der()).ok().map(|facts| facts.node.0);
        assert_eq!(found, expect);
    };
    let hex = "abababababababababababababababab";
    let (node, join) = (format!("node-7.{hex}.kedge"), format!("join.{hex}.kedge"));
    check(&[&node, &join], Some(7));
    check(&[&node], Some(7));
    check(&[], None);
    check(&[&join], None);
    check(&[&node, &format!("node-8.{hex}.kedge")], None);
    check(&[&node, "example.org"], None);
    check(&[&format!("node-07.{hex}.kedge")], None);
    check(&[&format!("node-+7.{hex}.kedge")], None);
    check(&[&format!("node-7.{}.kedge", hex.to_uppercase())], None);
    check(&[&format!("node-99999999999999999999.{hex}.kedge")], None);
    check(&["node-7.abab.kedge"], None);
    for bytes in [&[][..], b"x", &vec![0x30; 10_000], &authority.certificate()[1..]] {
        assert!(CertificateInfo::read(bytes).is_err());
    }
    let trailing = [issued(&authority).certificate(), b"x"].concat();
    assert!(CertificateInfo::read(&trailing).is_err());
}

#[test]
fn of_a_request_only_a_proven_key_is_taken() {
    let authority = authority();
    // The request claims to be a CA and another node.
    let pair = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let mut params = rcgen::CertificateParams::new(vec!["node-1.evil".to_owned()]).unwrap();
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    params.key_usages = vec![rcgen::KeyUsagePurpose::KeyCertSign];
    let request = params.serialize_request(&pair).unwrap();
    let signed = authority.sign(request.der(), NodeId(9), CLUSTER, NOW_MS).unwrap();
    let parsed = names::parse(&signed).unwrap();
    assert!(!parsed.is_ca());
    assert_eq!(CertificateInfo::read(&signed).unwrap().node, NodeId(9));
    let key = keys::public_key_of_request(request.der()).unwrap();
    assert_eq!(CertificateInfo::read(&signed).unwrap().public_key, key);

    let mut forged = request.der().to_vec();
    let last = forged.len() - 1;
    forged[last] ^= 1;
    assert!(authority.sign(&forged, NodeId(9), CLUSTER, NOW_MS).is_err());
    let other = rcgen::KeyPair::generate_for(&rcgen::PKCS_ED25519).unwrap();
    let other = rcgen::CertificateParams::default().serialize_request(&other).unwrap();
    let error = authority.sign(other.der(), NodeId(9), CLUSTER, NOW_MS).unwrap_err();
    assert!(error.to_string().contains("P-256"), "{error}");
    for bytes in [&[][..], b"request", &vec![0x30; 100_000]] {
        assert!(authority.sign(bytes, NodeId(9), CLUSTER, NOW_MS).is_err());
    }
}

#[test]
fn an_authority_comes_back_from_its_parts() {
    let first = authority();
    let second = Authority::from_der(first.certificate(), &first.private_key()).unwrap();
    assert_eq!(first.digest(), second.digest());
    assert_eq!(first.public_key(), second.public_key());
    let signed = issued(&second);
    // Verified against the original CA's certificate.
    let again = Credentials::new(
        NODE,
        NodeKeyPair::from_der(&signed.key().to_der()).unwrap(),
        signed.certificate().to_vec(),
        first.certificate().to_vec(),
        [],
    );
    assert!(again.is_ok());
    let other = authority();
    let error = Authority::from_der(first.certificate(), &other.private_key()).unwrap_err();
    assert!(matches!(error, PkiError::OtherKey), "{error}");
    assert!(Authority::from_der(first.certificate(), b"key").is_err());
    assert!(Authority::from_der(b"certificate", &first.private_key()).is_err());
    let shown = format!("{first:?} {signed:?} {:?}", signed.key());
    assert!(shown.len() < 400, "{shown}");
}

#[test]
fn credentials_must_belong_together() {
    let (authority, other) = (authority(), authority());
    let good = issued(&authority);
    let make = |node: u64, key: &NodeKeyPair, signer: &Authority| {
        let identity = Identity { cluster: CLUSTER, node: NodeId(node) };
        let key = NodeKeyPair::from_der(&key.to_der()).unwrap();
        let certificate = good.certificate().to_vec();
        Credentials::new(identity, key, certificate, signer.certificate().to_vec(), [])
    };
    assert!(make(7, good.key(), &authority).is_ok());
    let error = make(8, good.key(), &authority).unwrap_err();
    assert!(matches!(error, CredentialsError::OtherNode { .. }), "{error}");
    let error = make(7, &NodeKeyPair::generate().unwrap(), &authority).unwrap_err();
    assert!(error.to_string().contains("private key"), "{error}");
    let error = make(7, good.key(), &other).unwrap_err();
    assert!(matches!(error, CredentialsError::NotSigned), "{error}");
    let many = (0..crate::limits::AUTHORITIES_TRUSTED_MAX)
        .map(|_| Authority::generate(CLUSTER, NOW_MS).unwrap().certificate().to_vec());
    let error = good.trusting(many).unwrap_err();
    assert!(error.to_string().contains("trusted CAs; expected between"), "{error}");
}

#[test]
fn credentials_survive_in_files() {
    let dir = tempfile::tempdir().unwrap();
    assert!(Credentials::load(dir.path(), NODE).unwrap().is_none());
    // A retried join reuses its key.
    let key = open_or_create_key(dir.path()).unwrap();
    assert_eq!(open_or_create_key(dir.path()).unwrap().public_key(), key.public_key());
    assert!(Credentials::load(dir.path(), NODE).unwrap().is_none());
    let (first, second) = (authority(), authority());
    let trust = [second.certificate().to_vec(), first.certificate().to_vec()];
    let stored = Credentials::issue(NODE, key, &first, trust, NOW_MS).unwrap();
    stored.save(dir.path()).unwrap();
    let loaded = Credentials::load(dir.path(), NODE).unwrap().unwrap();
    assert_eq!(loaded.certificate(), stored.certificate());
    assert_eq!(loaded.trust(), stored.trust());
    assert_eq!(loaded.trust().len(), 2);
    assert_eq!(loaded.authority_digest(), first.digest());
    // Renewed by the second CA, still trusting the first.
    let renewed = loaded.renew(&second, [first.certificate().to_vec()], NOW_MS + DAY_MS).unwrap();
    renewed.save(dir.path()).unwrap();
    let loaded = Credentials::load(dir.path(), NODE).unwrap().unwrap();
    assert_eq!(loaded.authority_digest(), second.digest());
    assert_eq!(loaded.key().public_key(), stored.key().public_key());
    assert!(loaded.not_after_ms() > stored.not_after_ms());
}

#[test]
fn bad_files_are_refused_by_name() {
    let dir = tempfile::tempdir().unwrap();
    let stored = issued(&authority());
    let (key, pem) = (dir.path().join("peer.key"), dir.path().join("peer.pem"));
    let check = |expect: &str| {
        let error = Credentials::load(dir.path(), NODE).unwrap_err().to_string();
        assert!(error.contains(expect), "{error}");
        stored.save(dir.path()).unwrap();
    };
    stored.save(dir.path()).unwrap();
    let other = Identity { node: NodeId(8), ..NODE };
    assert!(Credentials::load(dir.path(), other).is_err());
    fs::remove_file(&key).unwrap();
    check("peer.key is missing");
    fs::write(&pem, b"").unwrap();
    check("two certificates");
    let text = fs::read_to_string(&pem).unwrap();
    fs::write(&pem, text.replacen('M', "?", 3)).unwrap();
    check("peer.pem is corrupt");
    fs::write(&pem, text.repeat(100)).unwrap();
    check("peer.pem is larger than");
    fs::write(&key, b"key").unwrap();
    check("peer.key is corrupt");
    fs::set_permissions(&key, fs::Permissions::from_mode(0o644)).unwrap();
    assert!(Credentials::load(dir.path(), NODE).unwrap().is_some());
    assert_eq!(fs::metadata(&key).unwrap().permissions().mode() & 0o777, 0o600);
}

#[test]
fn a_validity_outside_of_all_calendars_is_no_panic() {
    let request = NodeKeyPair::generate().unwrap().request().unwrap();
    for (not_before_ms, not_after_ms) in [(i64::MIN, i64::MAX), (0, 1), (i64::MAX, i64::MIN)] {
        let validity = Validity { not_before_ms, not_after_ms };
        let signed = authority().sign_for(&request, NodeId(1), CLUSTER, validity).unwrap();
        assert!(CertificateInfo::read(&signed).is_ok());
    }
}

#[test]
fn a_token_comes_back_and_hides_its_secret() {
    let token = JoinToken::generate(CLUSTER, [5; 32]).unwrap();
    let text = token.to_text();
    assert!(text.starts_with("kedge1.q6urq6urq6urq6urq6urqw"), "{}", text.as_str());
    let parsed = JoinToken::parse(&format!(" {}\n", text.as_str())).unwrap();
    assert_eq!(parsed.cluster, CLUSTER);
    assert_eq!(parsed.authority, [5; 32]);
    assert_eq!(parsed.secret(), token.secret());
    assert_eq!(parsed.hash(), JoinToken::hash_of(token.secret()));
    let shown = format!("{token:?}");
    assert_eq!(shown, "JoinToken(cluster abababababababababababababababab)");
    assert_ne!(token.secret(), JoinToken::generate(CLUSTER, [5; 32]).unwrap().secret());

    let check = |text: &str, expect: TokenError| {
        assert_eq!(JoinToken::parse(text).unwrap_err(), expect, "{text}");
    };
    check("", TokenError::OtherKind);
    check("kedge.x", TokenError::OtherKind);
    check("kedge2.x", TokenError::Newer);
    check("kedge1.", TokenError::Length);
    check(&text[..text.len() - 1], TokenError::Length);
    check(&format!("{}A", text.as_str()), TokenError::Length);
    check(&format!("{}+", &text[..text.len() - 1]), TokenError::Characters);
}
