//! `attest`, `verify`, and scans with trusted signers.

use crate::fixtures;
use crate::run::{Home, Run};
use kedge_artifact::attestation::SIGNATURE;
use kedge_artifact::digest::Digest;
use serde_json::{Value, json};
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;

/// Serves manifests and blobs from the files in `store`, by tag or hex digest. The referrers API is
/// missing, or fails if the file `failing` exists.
fn respond(mut stream: &TcpStream, store: &Path) -> std::io::Result<()> {
    let mut reader = BufReader::new(stream);
    // The client tries TLS first.
    if !reader.fill_buf()?.first().is_some_and(u8::is_ascii_uppercase) {
        return Ok(());
    }
    let lines = reader.by_ref().lines().map_while(Result::ok);
    let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    reader.read_exact(&mut body)?;
    let (method, path) = head[0].trim_end_matches(" HTTP/1.1").split_once(' ').unwrap();
    let file = store.join(path.rsplit(['/', ':', '=']).next().unwrap());
    let (status, body) = match method {
        "POST" => (202, Vec::new()),
        "PUT" => {
            fs::write(store.join(Digest::of(&body).hex()), &body)?;
            fs::write(file, body)?;
            (201, Vec::new())
        }
        _ if !path.contains("/referrers/") => {
            fs::read(file).map_or((404, Vec::new()), |it| (200, it))
        }
        _ => (if store.join("failing").exists() { 503 } else { 404 }, Vec::new()),
    };
    let headers = "connection: close\r\nlocation: /v2/app/blobs/uploads/1\r\nretry-after: 60";
    write!(stream, "HTTP/1.1 {status} X\r\n{headers}\r\ncontent-length: {}\r\n\r\n", body.len())?;
    stream.write_all(if method == "HEAD" { &[] } else { &body })
}

/// An image in a registry, the key pairs `ci` and `other`, and a policy that requires a signature.
struct Pipeline {
    home: Home,
    image: String,
    digest: String,
}

impl Pipeline {
    fn new() -> Self {
        let home = Home::with_database();
        fixtures::oci_layout(&home.path("oci"));
        let index: Value =
            serde_json::from_slice(&fs::read(home.path("oci/index.json")).unwrap()).unwrap();
        let store = home.path("oci/blobs/sha256");
        fs::write(store.join("1"), index.to_string()).unwrap();
        fs::copy(store.join("1"), store.join(Digest::of(index.to_string().as_bytes()).hex()))
            .unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let image = format!("{}/app:1", listener.local_addr().unwrap());
        std::thread::spawn(move || {
            listener.incoming().flatten().for_each(|it| drop(respond(&it, &store)))
        });
        for name in ["ci", "other"] {
            let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
            fs::write(home.path(&format!("{name}.key")), key.serialize_pem()).unwrap();
            fs::write(home.path(&format!("{name}.pub")), key.public_key_pem()).unwrap();
        }
        let policy = home.ok(&["policy", "init", "signed-images"]).stdout;
        fs::write(home.path("policy.json"), policy).unwrap();
        Self { home, image, digest: index["manifests"][0]["digest"].as_str().unwrap().into() }
    }

    #[track_caller]
    fn expect_with(&self, line: &str, stdin: &str, code: i32, text: &str) -> Run {
        let line = line.replace("IMAGE", &self.image);
        let run = self.home.run_with(&line.split(' ').collect::<Vec<_>>(), stdin.as_bytes());
        let has_text = run.stdout.contains(text) || run.stderr.contains(text);
        assert!(run.code == code && has_text, "{line}: {run:?}");
        run
    }

    #[track_caller]
    fn expect(&self, line: &str, code: i32, text: &str) -> Run {
        self.expect_with(line, "", code, text)
    }

    #[track_caller]
    fn attest(&self, kind: &str, document: impl ToString, code: i32, text: &str) {
        let line = format!("attest IMAGE --key ci.key --predicate - --type {kind}");
        self.expect_with(&line, &document.to_string(), code, text);
    }
}

#[test]
fn only_a_trusted_signature_passes_verify_and_the_policy() {
    let it = Pipeline::new();
    let gate = "scan IMAGE --policy policy.json --fail-on-policy --allow-incomplete";
    it.expect("verify IMAGE", 64, "no trusted signer is specified");
    it.expect("verify oci:oci --key ci.pub", 64, "stored in a registry");
    let provenance = json!({"buildDefinition": {}, "runDetails": {"builder": {"id": "urn:ci"}}});
    it.attest("slsaprovenance1 --legacy-format", provenance, 0, "/app@sha256:");
    it.expect("verify IMAGE --key ci.pub --type slsaprovenance1", 0, "builder urn:ci");
    it.expect("verify IMAGE --key ci.pub --type openvex", 2, "no attestation of type");
    it.expect("verify IMAGE --key ci.pub", 2, "no image signature was found");

    it.attest(SIGNATURE, "{}", 0, "using cosign 2's format");
    it.expect("verify IMAGE --key other.pub -o json", 2, r#""verified": false"#);
    let key = fs::read_to_string(it.home.path("ci.pub")).unwrap();
    let signers =
        json!({"signers": [{"name": "release", "public_key": key, "updated_by": "a"}]}).to_string();
    let misspelled = signers.replace("updated_by", "trusted-for");
    it.expect_with("verify IMAGE --signers -", &misspelled, 1, "unknown field `trusted-for`");
    let run = it.expect_with(&format!("{gate} --signers - -o json"), &signers, 0, "urn:ci");
    assert_eq!(run.json()["signatures"]["signed_by"], json!(["release"]));
    it.expect(&format!("{gate} --key other.pub"), 2, "not signed by a trusted signer");
    it.expect(&format!("{gate} --key ci.pub --trusted-for vex"), 2, "trusted for image signatures");
    it.expect(gate, 2, "no trusted signer is specified");
    it.expect(&gate.replace("IMAGE", "oci:oci --key ci.pub"), 2, "not read from a registry");
    it.expect("policy explain policy.json IMAGE --key other.pub", 0, "no trusted key");

    fs::write(it.home.path("oci/blobs/sha256/failing"), "").unwrap();
    it.expect("verify IMAGE --key ci.pub", 6, "status 503");
    it.expect(&format!("{gate} --key ci.pub -o json"), 2, "attachments_not_read");
    let run = it.expect("scan IMAGE -o json", 0, "");
    assert!(!run.stdout.contains("signatures"), "{run:?}");
}

#[test]
fn only_verified_documents_change_findings() {
    let it = Pipeline::new();
    let vex = json!({
        "@context": "https://openvex.dev/ns/v0.2.0", "@id": "urn:vex:1", "author": "Example",
        "timestamp": "2026-01-01T00:00:00Z", "version": 1,
        "statements": [{
            "vulnerability": {"name": "CVE-2030-0001"}, "products": [{"@id": "pkg:deb/debian/libssl3"}],
            "status": "not_affected", "justification": "vulnerable_code_not_present",
        }],
    });
    it.attest("openvex", vex, 0, "");
    let added = json!({"type": "library", "name": "django", "version": "3.1", "purl": "pkg:pypi/django@3.1"});
    let sbom = json!({"bomFormat": "CycloneDX", "specVersion": "1.6", "components": [added]});
    it.attest("cyclonedx", sbom, 0, "");
    for (key, expected, line) in [
        ("ci.pub --trusted-for sbom,vex", (3, 1), "verified vex (command-line)"),
        ("ci.pub", (3, 0), "unverified vex (not used)"),
        ("other.pub", (2, 0), "unverified vex (not used)"),
    ] {
        it.expect(&format!("scan IMAGE --key {key} -o table -o json=scan.json"), 0, line);
        let scan: Value =
            serde_json::from_slice(&fs::read(it.home.path("scan.json")).unwrap()).unwrap();
        let package_count = scan["sbom"]["packageCount"].as_u64().unwrap();
        assert_eq!((package_count, scan["suppressed"].as_array().unwrap().len()), expected);
    }
}

#[test]
fn vex_statements_that_do_not_apply_are_reported() {
    let it = Pipeline::new();
    let vex = |products: &[&str]| {
        json!({"@context": "https://openvex.dev/ns/v0.2.0", "statements": [
            {"vulnerability": "CVE-2030-0001", "products": products, "status": "not_affected"}]})
    };
    let scan = || it.expect("scan IMAGE --key ci.pub --trusted-for vex -o json", 0, "");
    it.attest("openvex", vex(&["shop"]), 0, "kedge cannot apply");
    it.attest("openvex", vex(&["pkg:docker/app@2"]), 0, "");
    it.expect_with(
        "explain CVE-2030-0001 --in -",
        &scan().stdout,
        0,
        "for pkg:docker/app@2, but not",
    );
    it.attest("openvex", vex(&[]), 0, "");
    assert_eq!(scan().json()["suppressed"].as_array().unwrap().len(), 1);
}

#[test]
fn a_signer_for_vex_does_not_verify_an_sbom() {
    let it = Pipeline::new();
    let both = json!({"bomFormat": "CycloneDX", "specVersion": "1.6",
        "components": [{"type": "library", "name": "a", "purl": "pkg:npm/a@1"}],
        "vulnerabilities": [{"id": "CVE-2030-0001", "analysis": {"state": "not_affected"}}]});
    it.attest("cyclonedx", both, 0, "");
    let verify = "verify IMAGE --key ci.pub --type cyclonedx --trusted-for";
    it.expect(&format!("{verify} sbom"), 0, "partly used");
    it.expect(&format!("{verify} vex"), 2, "no attestation of type");
}

#[test]
fn attest_checks_the_type_the_image_and_the_key() {
    let mut it = Pipeline::new();
    let scan = it.expect("scan IMAGE -o json", 0, "").json();
    it.attest("verdict", &scan, 1, "not a verdict");
    let (image_id, moved) =
        (scan["target"]["imageId"].as_str().unwrap(), Digest::of(b"").to_string());
    let output = |line| it.expect(line, 0, "").stdout;
    let stopped = output("scan IMAGE --policy policy.json -o json");
    it.attest("verdict", &stopped, 2, "the verdict is stop");
    let check = json!({"policy_id": "p", "image_digest": it.digest, "evaluated_tag": "t", "evaluations": []});
    for (kind, document) in [
        ("cyclonedx", output("sbom generate IMAGE -o cyclonedx-json")),
        ("spdxjson", output("sbom generate IMAGE -o spdx-json")),
        ("verdict --allow-failed", stopped),
        ("verdict", check.to_string()),
    ] {
        it.attest(kind, &document, 0, "");
        let stale = document.replace(&it.digest, &moved).replace(image_id, &moved);
        it.attest(kind, stale, 1, "the tag may have moved");
    }
    for kind in ["cyclonedx", "openvex"] {
        it.attest(kind, &check, 1, "check --type");
    }
    let key = fs::read_to_string(it.home.path("ci.key")).unwrap();
    it.home.set("CI_KEY", &key);
    for (place, code) in
        [("env://CI_KEY", 0), (&key, 1), (&format!("env://{key}"), 1), ("ci.pub", 1)]
    {
        let run = it.home.run(&[
            "attest",
            &it.image,
            "--type=a:b",
            "--predicate=policy.json",
            "--key",
            place,
        ]);
        assert!(run.code == code && !run.stderr.contains(key.lines().nth(1).unwrap()), "{run:?}");
    }
}

#[test]
fn a_scan_warns_about_an_unsigned_index_and_an_unnamed_signer() {
    let it = Pipeline::new();
    it.attest(&format!("{SIGNATURE} --platform linux/amd64"), "{}", 0, "");
    it.expect("scan IMAGE --key ci.pub", 0, "other platforms were not checked");
    it.attest(SIGNATURE, "{}", 0, "");
    let mut policy: Value =
        serde_json::from_slice(&fs::read(it.home.path("policy.json")).unwrap()).unwrap();
    policy["rule_sets"][0]["rules"][0]["params"] = json!([{"name": "signers", "value": "release"}]);
    fs::write(it.home.path("policy.json"), policy.to_string()).unwrap();
    let run = it.expect("scan IMAGE --key ci.pub --policy policy.json", 0, "with --signers");
    assert!(!run.stderr.contains("other platforms"), "{run:?}");
}

#[test]
fn an_update_only_warns_if_the_trusted_root_fails() {
    let home = Home::with_database();
    let repository = home.path("mirror/tuf-repo-cdn.sigstore.dev");
    fs::create_dir(&repository).unwrap();
    fs::write(repository.join("timestamp.json"), "{}").unwrap();
    let run = home.ok(&["db", "update", "--mirror", "mirror", "--offline"]);
    assert!(run.stderr.contains("TUF verification failed"), "{run:?}");
}
