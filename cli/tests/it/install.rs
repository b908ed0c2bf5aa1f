//! `kedgectl install`: manifests and the air-gap bundle.

use crate::run::Home;
use kedge_artifact::digest::Digest;
use kedge_fetch::bundle::SigningKey;
use std::collections::BTreeMap;
use std::io::Read as _;

const ARCHIVE: &str = "kedge-0.1.0-linux-x86_64.tar.gz";

/// Returns a home with a one-file release and a signing key.
fn release() -> Home {
    let home = Home::with_database();
    std::fs::create_dir(home.path("release")).unwrap();
    std::fs::write(home.path("release").join(ARCHIVE), "programs").unwrap();
    list(&home, &Digest::of(b"programs").hex(), ARCHIVE);
    let (_, key) = SigningKey::generate().unwrap();
    std::fs::write(home.path("ours.pem"), key.as_bytes()).unwrap();
    home
}

fn list(home: &Home, digest: &str, name: &str) {
    std::fs::write(home.path("release/SHA256SUMS"), format!("{digest}  {name}\n")).unwrap();
}

const PACK: [&str; 7] =
    ["install", "airgap-bundle", "kedge.tar", "--release", "release", "--key", "ours.pem"];

#[test]
fn a_bundle_has_release_data_and_what_installs_them() {
    let home = release();
    let run = home.ok(&PACK);
    assert!(run.stderr.contains("signed with"), "{run:?}");
    let mut files = BTreeMap::new();
    let mut archive = tar::Archive::new(std::fs::File::open(home.path("kedge.tar")).unwrap());
    for entry in archive.entries().unwrap() {
        let mut entry = entry.unwrap();
        let name = entry.path().unwrap().display().to_string();
        let mut bytes = Vec::new();
        entry.read_to_end(&mut bytes).unwrap();
        files.insert(name.strip_prefix("kedge/").unwrap().to_owned(), bytes);
    }
    let sums = String::from_utf8(files["SHA256SUMS"].clone()).unwrap();
    for name in [ARCHIVE, "feeds.bundle", "install", "release.pub"] {
        let line = format!("{}  {name}\n", Digest::of(&files[name]).hex());
        assert!(sums.contains(&line), "{name} in {sums}");
    }
    assert_eq!(files["SHA256SUMS.sig"].len(), 64);
    let first = std::fs::read(home.path("kedge.tar")).unwrap();
    home.ok(&PACK);
    assert!(first == std::fs::read(home.path("kedge.tar")).unwrap(), "the same bytes again");
    assert!(home.leftovers().is_empty());
}

#[test]
fn a_release_that_is_not_whole_is_refused() {
    let home = release();
    std::fs::write(home.path("release").join(ARCHIVE), "others").unwrap();
    let run = home.run(&PACK);
    assert!(run.code == 1 && run.stderr.contains("does not match its checksum"), "{run:?}");
    list(&home, &Digest::of(b"x").hex(), "../ours.pem");
    let run = home.run(&PACK);
    assert!(run.code == 1 && run.stderr.contains("SHA256SUMS, line 1"), "{run:?}");
    std::fs::remove_dir_all(home.path("release")).unwrap();
    assert_eq!(home.run(&PACK).code, 3);
    assert!(!home.path("kedge.tar").exists() && home.leftovers().is_empty());
}

#[test]
fn manifests_are_printed_and_mistakes_are_usage() {
    let home = Home::new();
    let text = home.ok(&["install", "kubernetes", "--set", "replicas=1"]).stdout;
    assert!(text.contains("kind: StatefulSet") && !text.contains("{{"), "{text}");
    assert!(home.ok(&["install", "compose"]).stdout.contains("kedge-3:"));
    assert_eq!(home.run(&["install", "kubernetes", "--set", "replica=1"]).code, 64);
}
