//! The `sigstore` feed, from a TUF repository with test keys.

use crate::server::{Reply, Server, file};
use crate::support::{TestDir, opened, reason, run, state};
use kedge_artifact::digest::Digest;
use kedge_feeds::dataset::Dataset;
use kedge_fetch::bundle::SigningKey;
use kedge_fetch::shared::{self, Directory, Publication};
use kedge_fetch::{DriverState, OnDemand, Options};
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};

const HOST: &str = "tuf-repo-cdn.sigstore.dev";
const ROOT: &str = r#"{"mediaType": "application/vnd.dev.sigstore.trustedroot+json;version=0.1"}"#;

fn key(seed: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap()
}

fn signed(role: &str, version: u32, mut body: Value, seeds: &[u8]) -> String {
    (body["_type"], body["version"]) = (role.into(), version.into());
    (body["spec_version"], body["expires"]) = ("1.0".into(), "1970-01-02T00:00:00Z".into());
    body.sort_all_objects();
    let sign = |seed: &u8| {
        let signature = hex::encode(key(*seed).sign(body.to_string().as_bytes()));
        json!({"keyid": seed.to_string(), "sig": signature})
    };
    json!({"signatures": seeds.iter().map(sign).collect::<Vec<_>>(), "signed": body}).to_string()
}

/// Version N of the root assigns all roles to key N.
fn tuf_root(version: u8) -> String {
    let (id, public) = (version.to_string(), hex::encode(key(version).public_key()));
    let role = json!({"keyids": [id], "threshold": 1});
    let body = json!({"consistent_snapshot": true,
        "keys": {id: {"keytype": "ed25519", "scheme": "ed25519", "keyval": {"public": public}}},
        "roles": {"root": role, "timestamp": role, "snapshot": role, "targets": role}});
    signed("root", version.into(), body, &[version - 1, version])
}

/// Returns the path of the target.
fn publish(place: &TestDir, version: u32, seed: u8, root: &str) -> String {
    let hash = Digest::of(root.as_bytes()).hex();
    let target = json!({"length": root.len(), "hashes": {"sha256": hash}});
    for (role, body) in [
        ("targets", json!({"targets": {"trusted_root.json": target}})),
        ("snapshot", json!({"meta": {"targets.json": {"version": version}}})),
        ("timestamp", json!({"meta": {"snapshot.json": {"version": version}}})),
    ] {
        let prefix = if role == "timestamp" { String::new() } else { format!("{version}.") };
        place.put(
            &format!("{HOST}/{prefix}{role}.json"),
            signed(role, version, body, &[seed]).as_bytes(),
        );
    }
    let path = format!("{HOST}/targets/{hash}.trusted_root.json");
    place.put(&path, root.as_bytes());
    path
}

fn options(place: &TestDir, now: i64) -> Options {
    let drivers = ["kev".into(), "sigstore".into()].into();
    Options { tuf_anchor: tuf_root(1).leak(), drivers, ..place.options(now) }
}

#[tokio::test]
async fn only_an_authentic_and_current_root_replaces_the_previous_one() {
    let (place, newer) = (TestDir::with_mirror(), format!("{ROOT}\n"));
    place.put(&format!("{HOST}/2.root.json"), tuf_root(2).as_bytes());
    publish(&place, 5, 2, ROOT);
    let first = run(&options(&place, 1), None).await;
    assert_eq!(state(&first, "sigstore"), &DriverState::Updated);
    assert!(!run(&options(&place, 2), Some(&first)).await.changed);
    let fails = async |now, cause: &str| {
        // The next sync may run on another node.
        std::fs::remove_dir_all(place.path("cache")).unwrap();
        let outcome = run(&options(&place, now), Some(&first)).await;
        let reason = reason(&outcome, "sigstore");
        assert!(reason.contains(cause), "{reason}");
        assert_eq!(opened(&outcome).trusted_root(), Some(ROOT));
    };
    fails(2 * 86_400_000, "expired").await;
    publish(&place, 4, 2, &newer);
    fails(3, "rollback").await;
    place.remove(&format!("{HOST}/2.root.json"));
    publish(&place, 6, 1, &newer);
    fails(3, "signature threshold").await;
    place.put(&publish(&place, 6, 2, &newer), format!("{ROOT} ").as_bytes());
    fails(3, "integrity").await;
    publish(&place, 6, 2, "text");
    fails(3, "invalid trusted root").await;
    publish(&place, 6, 2, &newer);
    let second = run(&options(&place, 4), Some(&first)).await;

    let exported = opened(&second).write_file(&|_| true, Vec::new()).unwrap();
    assert_eq!(Dataset::open(Box::new(exported)).unwrap().trusted_root(), Some(&*newer));
    let key = SigningKey::generate().unwrap().0;
    let publication = Publication::new(opened(&second), &key, &place.path("x")).unwrap();
    Directory::publish(&place.path("shared"), &publication).unwrap();
    let base = kedge_fetch::Location::Directory(place.path("shared"));
    let copy = Directory::new(base, vec![key.public()], &place.options(0)).unwrap();
    assert_eq!(shared::trusted_root(&copy).await.unwrap(), Some(newer));
}

#[tokio::test]
async fn a_mirror_may_lack_the_feed() {
    let place = TestDir::with_mirror();
    for status in [200, 403, 404] {
        let mirror = place.path("mirror");
        let server = Server::start(move |request| match request.target.contains(HOST) {
            true => Reply::new(status, "<html>no such repository</html>"),
            false => file(&mirror, request),
        })
        .await;
        let outcome =
            run(&Options { mirror: server.url.parse().ok(), ..options(&place, 1) }, None).await;
        assert!(matches!(state(&outcome, "sigstore"), DriverState::Absent { .. }), "{status}");
        assert_eq!(opened(&outcome).trusted_root(), None);
    }
    publish(&place, 1, 1, ROOT);
    let outcome = run(&place.options(1), None).await;
    assert!(reason(&outcome, "sigstore").contains("threshold not met for role timestamp"));
    assert!(opened(&outcome).manifest().missing.iter().all(|it| it.driver != "sigstore"));
}

#[test]
fn scans_fetch_the_feed_only_on_request() {
    for scope in [None, Some(kedge_feeds::trusted_root::scope())] {
        let mut options = TestDir::new().options(1);
        OnDemand::default().select(&mut options, scope.iter().cloned().collect(), None);
        assert_eq!(options.drivers.contains("sigstore"), scope.is_some());
    }
}
