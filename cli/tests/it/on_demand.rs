//! Scans that fetch their own data: from the feeds, or from a published copy.

use crate::fixtures;
use crate::run::Home;
use kedge_fetch::bundle::SigningKey;
use serde_json::json;
use std::fs;

/// An image, and a mirror in which only NVD rates one of its findings.
fn home() -> Home {
    let mut home = Home::new();
    fixtures::docker_archive(&home.path("app.tar"));
    fixtures::mirror(&home.path("mirror"));
    let tracker = home.path("mirror/security-tracker.debian.org/tracker/data/json");
    let text = fs::read_to_string(&tracker).unwrap();
    fs::write(tracker, text.replace("medium", "not yet assigned")).unwrap();
    let vector = json!({"vectorString": "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:H/I:H/A:H"});
    let cve = json!({
        "id": "CVE-2030-0002", "metrics": {"cvssMetricV31": [{"source": "nvd@nist.gov", "cvssData": vector}]},
        "configurations": [{"nodes": [{"operator": "OR",
            "cpeMatch": [{"vulnerable": true, "criteria": "cpe:2.3:a:acme:tool:1:*:*:*:*:*:*:*"}]}]}],
    });
    let api = home.path("mirror/services.nvd.nist.gov/rest/json/cves");
    fs::create_dir_all(&api).unwrap();
    fs::write(
        api.join("2.0"),
        json!({"totalResults": 1, "vulnerabilities": [{"cve": cve}]}).to_string(),
    )
    .unwrap();
    home.set("KEDGE_FEEDS_MIRROR", "mirror");
    home
}

/// Returns the severity of the finding that NVD rates, and the codes of the gaps.
fn scan(home: &Home, flags: &[&str]) -> (String, Vec<String>) {
    let result = home.run(&[&["scan", "app.tar", "-o", "json"], flags].concat()).json();
    let mut findings = result["findings"].as_array().unwrap().iter();
    let finding = findings.find(|it| it["vulnerability"] == "CVE-2030-0002").unwrap();
    let gaps = result["notChecked"].as_array().unwrap().iter();
    let codes = gaps.map(|gap| gap["code"].as_str().unwrap().to_owned()).collect();
    (finding["severity"].as_str().unwrap().to_lowercase(), codes)
}

#[test]
fn old_data_is_a_gap_without_a_flag() {
    let mut home = home();
    home.set("KEDGE_DB_DIR", "db");
    assert_eq!(scan(&home, &[]).1, [""; 0]);

    for entry in fs::read_dir(home.path("db/generations")).unwrap() {
        let path = entry.unwrap().path();
        let mut manifest: serde_json::Value =
            serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
        for driver in manifest["drivers"].as_array_mut().unwrap() {
            for input in driver["inputs"].as_array_mut().unwrap() {
                input["fetched"] = json!("2020-01-01T00:00:00Z");
            }
        }
        fs::write(path, manifest.to_string()).unwrap();
    }

    assert_eq!(scan(&home, &["--offline"]).1, ["advisory_data_outdated"]);
}

#[test]
fn a_scan_fetches_its_data_and_ratings_once() {
    let home = home();
    let offline = home.run(&["scan", "app.tar", "--offline"]);
    assert!(offline.code == 1 && offline.stderr.contains("[database_missing]"), "{offline:?}");
    assert_eq!(scan(&home, &[]), ("critical".into(), vec![]));
    assert_eq!(scan(&home, &["--offline", "--fail-on", "critical"]), ("critical".into(), vec![]));
    let again = home.ok(&["scan", "app.tar"]);
    assert!(!again.stderr.contains("Fetched feeds"), "{again:?}");
}

#[test]
fn a_failed_supplement_is_a_gap_until_the_next_scan_fetches_it() {
    let home = home();
    let program = json!({"type": "application", "name": "tool", "version": "2", "cpe": "cpe:2.3:a:acme:tool:2:*:*:*:*:*:*:*"});
    let sbom = json!({"bomFormat": "CycloneDX", "specVersion": "1.5", "components": [program]});
    fs::write(home.path("tool.json"), sbom.to_string()).unwrap();
    let overrides = "github.com/anchore/nvd-data-overrides/archive/refs/heads/main.tar.gz";
    let future = json!({"type": "library", "name": "a", "version": "1", "purl": "pkg:deb/debian/a@1?distro=debian-99"});
    let sbom = json!({"bomFormat": "CycloneDX", "specVersion": "1.5", "components": [future]});
    fs::write(home.path("future.json"), sbom.to_string()).unwrap();
    let dates = json!({"result": [{"name": "debian", "releases": [{"name": "12", "eolFrom": "2099-01-01"}]}]});
    let record = json!({"_annotation": {"cve_id": "CVE-2030-0002"}, "cve": {"configurations": []}});
    for (target, feed, path, content) in [
        ("sbom:future.json", "eol", "endoflife.date/api/v1/products/full", dates),
        ("sbom:tool.json", "nvd-overrides", overrides, record),
    ] {
        fixtures::put(&home.path("mirror"), path, "{");
        let scan = || home.ok(&["scan", target, "--fetch-nvd", "--db-dir", feed]).stdout;
        let failed = scan();
        assert!(
            failed.contains(&format!("the {feed} feed has not been downloaded"))
                && failed.contains("(feed_missing)"),
            "{failed}"
        );

        fixtures::put(&home.path("mirror"), path, content.to_string());
        assert!(!scan().contains("feed_missing"), "{feed}");
    }
}

#[test]
fn built_in_end_of_life_dates_apply_until_the_feed_is_fetched() {
    let home = home();
    let path = home.path("mirror/endoflife.date/api/v1/products/full");
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    let scan = || home.ok(&["scan", "app.tar", "-o", "json"]).stdout;

    fs::write(&path, "{").unwrap();
    let pending = scan();
    assert!(pending.contains("end_of_life_built_in"), "{pending}");
    assert!(!pending.contains("feed_missing"), "{pending}");

    let release = json!({"name": "12", "eolFrom": "2011-06-10"});
    let ends = json!({"result": [{"name": "debian", "releases": [release]}]});
    fs::write(&path, ends.to_string()).unwrap();
    let fetched = scan();
    assert!(fetched.contains("ended on 2011-06-10"), "{fetched}");
    assert!(!fetched.contains("end_of_life_built_in"), "{fetched}");
}

#[test]
fn a_database_from_an_update_is_used_as_it_is() {
    let home = home();
    home.ok(&["db", "update", "--scope", "debian:12"]);
    let (severity, mut gaps) = scan(&home, &["--fetch-nvd"]);
    gaps.sort();
    assert_eq!(severity, "unknown");
    assert_eq!(gaps, ["advisory_data_missing", "ratings_missing"]);
    let fresh = home.ok(&["db", "update", "--driver", "debian", "--max-age", "1h"]);
    assert!(!fresh.stderr.contains("Fetched feeds"), "{fresh:?}");
    assert_eq!(home.run(&["db", "update", "--scope", "debain:12"]).code, 64);
}

/// Publishes the mirror's feeds to `shared`, with the key `ours`.
fn home_with_copy() -> Home {
    let home = home();
    for name in ["ours", "other"] {
        let (key, pem) = SigningKey::generate().unwrap();
        fs::write(home.path(&format!("{name}.pem")), pem.as_bytes()).unwrap();
        fs::write(home.path(&format!("{name}.pub")), key.public().to_pem()).unwrap();
    }
    home.ok(&["db", "update", "--db-dir", "publisher"]);
    home.ok(&["db", "publish", "shared", "--key", "ours.pem", "--db-dir", "publisher"]);
    home
}

#[test]
fn a_scan_falls_back_only_on_request_and_never_from_an_untrusted_copy() {
    let home = home_with_copy();
    let flags = |key| ["--feeds-from", "shared", "--feeds-keys", key, "--feeds-fallback"];
    let exit_code = |flags: &[&str]| home.run(&[&["scan", "app.tar"], flags].concat()).code;

    assert_eq!(scan(&home, &flags("ours.pub")), ("critical".into(), vec![]));
    assert_eq!(exit_code(&flags("other.pub")), 1);

    fs::remove_dir_all(home.path("shared/segments")).unwrap();
    assert_eq!(exit_code(&flags("ours.pub")[..4]), 1);
    assert!(!home.path(".cache/kedge/db").exists());

    assert_eq!(scan(&home, &flags("ours.pub")), ("critical".into(), vec![]));
}

#[test]
fn a_failed_fallback_keeps_the_findings_of_the_copy_and_has_a_gap() {
    let home = home_with_copy();
    home.ok(&["db", "update", "--db-dir", "publisher", "--disable", "nvd"]);
    home.ok(&["db", "publish", "shared", "--key", "ours.pem", "--db-dir", "publisher"]);
    let flags = |directory| {
        [
            "--feeds-from",
            "shared",
            "--feeds-keys",
            "ours.pub",
            "--feeds-fallback",
            "--db-dir",
            directory,
        ]
    };

    assert_eq!(scan(&home, &flags("first")), ("critical".into(), vec![]));

    fs::remove_dir_all(home.path("mirror/security-tracker.debian.org")).unwrap();
    assert_eq!(scan(&home, &flags("second")), ("unknown".into(), vec!["feed_missing".into()]));
}

#[test]
fn one_option_gives_a_wolfi_image_its_result() {
    let home = home_with_copy();
    let feed =
        json!({"packages": [{"pkg": {"name": "zlib", "secfixes": {"1.3-r0": ["CVE-2030-0002"]}}}]});
    fs::create_dir_all(home.path("mirror/packages.wolfi.dev/os")).unwrap();
    fs::write(home.path("mirror/packages.wolfi.dev/os/security.json"), feed.to_string()).unwrap();

    let purl = "pkg:apk/wolfi/zlib@1.2-r0?distro=wolfi-20230201";
    let package = json!({"type": "library", "name": "zlib", "version": "1.2-r0", "purl": purl});
    let sbom = json!({"bomFormat": "CycloneDX", "specVersion": "1.5", "components": [package]});
    fs::write(home.path("wolfi.json"), sbom.to_string()).unwrap();

    home.ok(&["db", "update", "--driver", "wolfi", "--db-dir", "updated"]);
    home.ok(&["db", "update", "--driver", "wolfi", "--db-dir", "mirrored", "--mirror", "./mirror"]);

    for (flags, expected) in [
        ("--db-dir plain", 1),
        ("--db-dir enabled --enable-feed Wolfi,", 2),
        ("--feeds-from shared --feeds-keys ours.pub --enable-feed wolfi", 2),
        ("--db-dir updated", 2),
        ("--db-dir mirrored", 1),
    ] {
        let command = format!("scan wolfi.json --fail-on critical {flags}");

        assert_eq!(home.run(&Vec::from_iter(command.split(' '))).code, expected, "{flags}");
    }
}

#[test]
fn a_scan_without_a_gate_checks_a_program_unless_nvd_is_slow() {
    let home = home();
    let program = json!({"type": "application", "name": "tool", "version": "1", "cpe": "cpe:2.3:a:acme:tool:1:*:*:*:*:*:*:*"});
    let sbom = json!({"bomFormat": "CycloneDX", "specVersion": "1.5", "components": [program]});
    fs::write(home.path("tool.json"), sbom.to_string()).unwrap();

    assert!(
        home.ok(&["scan", "tool.json", "--no-third-party-feeds"])
            .stdout
            .contains("nvd_data_missing")
    );
    assert!(home.ok(&["scan", "tool.json"]).stdout.contains("CVE-2030-0002"));
}

#[test]
fn a_published_copy_serves_scans_and_updates_only_with_its_key() {
    let home = home_with_copy();
    fs::remove_dir_all(home.path("mirror/security-tracker.debian.org")).unwrap();
    let from = ["--feeds-from", "shared", "--feeds-keys", "ours.pub"];
    assert_eq!(scan(&home, &from), ("critical".into(), vec![]));
    assert!(!home.path(".cache/kedge/db").exists(), "a scan of a shared copy stores no feed data");
    let refused =
        home.run(&["scan", "app.tar", "--feeds-from", "shared", "--feeds-keys", "other.pub"]);
    assert!(refused.code == 1 && refused.stderr.contains("not trusted"), "{refused:?}");
    assert_eq!(home.run(&["scan", "app.tar", "--feeds-from", "shared"]).code, 64);
    home.ok(&[&["db", "update"], &from[..]].concat());
    assert_eq!(scan(&home, &["--offline"]), ("critical".into(), vec![]));
    home.ok(&["db", "export", "signed", "--key", "ours.pem"]);
    home.ok(&["db", "import", "signed", "--keys", "ours.pub", "--db-dir", "imported"]);
}

#[test]
fn an_update_refreshes_an_optional_feed_that_the_database_has() {
    let home = home();
    let directory = home.path("mirror/packages.wolfi.dev/os");
    fs::create_dir_all(&directory).unwrap();
    let publish = |ids: &[&str]| {
        let packages = json!([{"pkg": {"name": "zlib", "secfixes": {"1.3-r1": ids}}}]);
        let secdb = json!({"reponame": "os", "packages": packages});
        fs::write(directory.join("security.json"), secdb.to_string()).unwrap();
    };
    publish(&["CVE-2030-0100"]);
    home.ok(&["db", "update", "--driver", "wolfi"]);
    publish(&["CVE-2030-0100", "CVE-2030-0101"]);
    home.ok(&["db", "update"]);
    let found = home.ok(&["db", "search", "CVE-2030-0101"]);
    assert!(found.stdout.contains("zlib"), "{found:?}");
}

#[test]
fn a_gate_uses_ratings_from_other_ecosystems_in_every_mode() {
    let home = home();
    let nvd = home.path("mirror/services.nvd.nist.gov/rest/json/cves/2.0");
    fs::write(&nvd, fs::read_to_string(&nvd).unwrap().replace("0002", "0999")).unwrap();
    let record = home.path("mirror/github.com/bitnami/vulndb/data/BIT-tool-2030-0002.json");
    fs::create_dir_all(record.parent().unwrap()).unwrap();
    fs::write(&record, "{\"id\": truncated").unwrap();

    // Without the other critical finding, the gate depends on this rating.
    fs::write(home.path(".kedgeignore"), "PYSEC-2030-1").unwrap();
    let gate = ["--fail-on", "critical"];
    assert_eq!(scan(&home, &gate), ("unknown".into(), vec!["ratings_missing".to_owned()]));

    let advisory = json!({
        "id": "BIT-tool-2030-0002", "aliases": ["CVE-2030-0002"],
        "severity": [{"type": "CVSS_V3", "score": "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:H/I:H/A:H"}],
        "affected": [{"package": {"ecosystem": "Bitnami", "name": "tool"}, "versions": ["1"]}],
    });
    fs::write(record, advisory.to_string()).unwrap();
    assert_eq!(scan(&home, &gate), ("critical".into(), vec![]));

    let (key, pem) = SigningKey::generate().unwrap();
    fs::write(home.path("key.pem"), pem.as_bytes()).unwrap();
    fs::write(home.path("key.pub"), key.public().to_pem()).unwrap();
    home.ok(&["db", "publish", "shared", "--key", "key.pem"]);
    let from = ["--feeds-from", "shared", "--feeds-keys", "key.pub"];
    assert_eq!(scan(&home, &from), ("critical".into(), vec![]));
}

#[test]
fn a_rating_from_another_ecosystem_does_not_replace_a_missing_one_from_nvd() {
    let home = home();
    let record = home.path("mirror/github.com/bitnami/vulndb/data/BIT-tool-2030-0002.json");
    let advisory = json!({
        "id": "BIT-tool-2030-0002", "aliases": ["CVE-2030-0002"], "database_specific": {"severity": "Low"},
        "affected": [{"package": {"ecosystem": "Bitnami", "name": "tool"}, "versions": ["1"]}],
    });
    fs::create_dir_all(record.parent().unwrap()).unwrap();
    fs::write(record, advisory.to_string()).unwrap();

    home.ok(&["db", "update", "--scope", "debian:12,pypi,bitnami"]);
    assert_eq!(scan(&home, &[]), ("low".into(), vec!["ratings_missing".to_owned()]));

    home.ok(&["db", "update"]);
    assert_eq!(scan(&home, &[]), ("critical".into(), vec![]));
}
