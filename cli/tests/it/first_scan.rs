//! The requests of a scan that starts without a database.

use crate::run::{Home, Run};
use crate::stub::{Stub, StubResponse};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_testkit::feeds::{END_OF_LIFE, OVERRIDES};
use serde_json::{Value, json};
use std::fs;
use std::time::{SystemTime, UNIX_EPOCH};

const CVE: &str = "CVE-2030-0001";
const CRITICAL: &str = "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:H/I:H/A:H";
const ALPINE: &str = "pkg:apk/alpine/widget@1.0-r0?distro=alpine-3.22.0";
const UBUNTU: &str = "pkg:deb/ubuntu/widget@1.0-1?distro=ubuntu-24.04";

/// Scans one package against a mirror that has only `documents`, end-of-life dates and overrides.
struct Scanner {
    home: Home,
    mirror: Stub,
}

impl Scanner {
    fn new(mut documents: Vec<StubResponse>) -> Self {
        documents.push(("GET /endoflife.date/", 200, END_OF_LIFE.to_owned()));
        documents.push(("GET /github.com/anchore/", 200, OVERRIDES.to_owned()));

        let mirror = Stub::new(documents);
        let mut home = Home::new();
        home.set("KEDGE_FEEDS_MIRROR", &mirror.url);
        Self { home, mirror }
    }

    fn scan(&self, purl: &str, flags: &[&str]) -> Run {
        let (path, version) = purl.split('?').next().unwrap().split_once('@').unwrap();
        let name = path.strip_prefix("pkg:golang/").or(path.rsplit('/').next());
        let package = json!({"type": "library", "name": name, "version": version, "purl": purl});
        let sbom = json!({"bomFormat": "CycloneDX", "specVersion": "1.5", "components": [package]});
        fs::write(self.home.path("sbom.json"), sbom.to_string()).unwrap();

        self.home.run(&[&["scan", "sbom:sbom.json", "-o", "json"], flags].concat())
    }

    /// Returns the requests whose method and target contain `text`.
    fn requests(&self, text: &str) -> Vec<String> {
        let lines = self.mirror.requests().into_iter().map(|request| request.line);
        lines.filter(|line| line.contains(text)).collect()
    }
}

fn severities(run: &Run) -> Vec<String> {
    let report = run.json();
    let findings = report["findings"].as_array().unwrap().iter();
    findings.map(|finding| finding["severity"].as_str().unwrap().to_lowercase()).collect()
}

fn document(request: &'static str, body: &Value) -> StubResponse {
    (request, 200, body.to_string())
}

fn secdb() -> Vec<StubResponse> {
    let packages = json!([{"pkg": {"name": "widget", "secfixes": {"1.0-r1": [CVE]}}}]);
    let main = json!({"distroversion": "v3.22", "packages": packages});
    vec![
        ("GET /secdb.alpinelinux.org/index.html", 200, "<a href=\"v3.22/\">v3.22/</a>".into()),
        document("GET /secdb.alpinelinux.org/v3.22/main.json", &main),
    ]
}

/// An unrated finding could be known exploited, so a gate needs this catalog.
fn kev() -> Vec<StubResponse> {
    let catalog =
        json!({"vulnerabilities": [{"cveID": "CVE-2029-0001", "dateAdded": "2029-01-01"}]});
    vec![document("GET /www.cisa.gov/", &catalog)]
}

/// NVD's API, its file of recent changes and its files for 2029 and 2030.
fn nvd() -> Vec<StubResponse> {
    nvd_with(CVE)
}

fn nvd_with(cve: &str) -> Vec<StubResponse> {
    let page = |id: &str| {
        let metric = json!({"source": "nvd@nist.gov", "cvssData": {"vectorString": CRITICAL}});
        let record = json!({
            "id": id, "lastModified": "2030-03-01T00:00:00.000", "metrics": {"cvssMetricV31": [metric]},
        });
        json!({"totalResults": 1, "format": "NVD_CVE", "vulnerabilities": [{"cve": record}]})
    };
    vec![
        document("GET /services.nvd.nist.gov/rest/json/cves/2.0?cveIds=", &page(cve)),
        document("GET /nvd.nist.gov/feeds/json/cve/2.0/nvdcve-2.0-mod", &page("CVE-2030-0002")),
        document("GET /nvd.nist.gov/feeds/json/cve/2.0/nvdcve-2.0-2029", &page("CVE-2029-0001")),
        document("GET /nvd.nist.gov/feeds/json/cve/2.0/nvdcve-2.0-2030", &page(cve)),
    ]
}

#[test]
fn an_alpine_scan_without_a_gate_is_rated_without_nvd() {
    let rating = json!({
        "id": format!("ALPINE-{CVE}"), "upstream": [CVE],
        "severity": [{"type": "CVSS_V3", "score": CRITICAL}],
    });
    let archive = "GET /osv-vulnerabilities.storage.googleapis.com/Alpine/all.zip";
    let scanner = Scanner::new([secdb(), nvd(), vec![document(archive, &rating)]].concat());

    let run = scanner.scan(ALPINE, &[]);

    assert_eq!(severities(&run), ["critical"]);
    assert_eq!(scanner.requests("nvd.nist.gov"), [""; 0]);
}

#[test]
fn a_lookup_is_announced_and_sends_only_cve_ids() {
    let scanner = Scanner::new([secdb(), nvd()].concat());

    let run = scanner.scan(ALPINE, &["--fail-on", "high"]);

    assert_eq!(run.code, 2, "{run:?}");
    assert!(run.stderr.contains("Sending 1 CVE ID to 127.0.0.1"), "{run:?}");
    let lookup = format!("GET /services.nvd.nist.gov/rest/json/cves/2.0?cveIds={CVE}");
    assert_eq!(scanner.requests("nvd.nist.gov"), [lookup]);
    assert_eq!(scanner.requests("widget"), [""; 0]);
}

#[test]
fn a_scan_without_lookups_fetches_only_the_years_of_its_findings() {
    let scanner = Scanner::new([secdb(), nvd()].concat());

    let run = scanner.scan(ALPINE, &["--fail-on", "high", "--no-cve-lookup"]);

    assert_eq!(run.code, 2, "{run:?}");
    assert_eq!(scanner.requests(CVE), [""; 0]);
    assert_eq!(scanner.requests("nvdcve-2.0-2").len(), 1);
}

#[test]
fn a_gated_go_scan_fetches_no_other_ecosystem() {
    let record = |id: &str, module: &str| {
        let ranges = json!([{"type": "SEMVER", "events": [{"introduced": "0"}]}]);
        let affected = json!({"package": {"ecosystem": "Go", "name": module}, "ranges": ranges});
        json!({"id": id, "affected": [affected]})
    };
    let archive = "GET /osv-vulnerabilities.storage.googleapis.com/Go/all.zip";
    let scanner = Scanner::new(vec![
        document("GET /vuln.go.dev/vulndb.zip", &record("GO-2030-0001", "example.org/other")),
        document(archive, &record("MAL-2030-1", "example.org/widget")),
    ]);

    let run = scanner.scan("pkg:golang/example.org/widget@v1.0.0", &["--fail-on", "high"]);

    assert_eq!(run.code, 2, "{run:?}");
    assert_eq!(scanner.requests("all.zip"), scanner.requests("/Go/all.zip"));
}

#[test]
fn other_ecosystems_are_fetched_for_an_unrated_cve_only_while_the_gate_passes() {
    let unrated = "CVE-2030-0009";
    let packages = json!([{"pkg": {"name": "widget", "secfixes": {"1.0-r1": [CVE, unrated]}}}]);
    let main = json!({"distroversion": "v3.22", "packages": packages});
    let rating = json!({
        "id": "GHSA-2030-1", "aliases": [unrated], "database_specific": {"severity": "HIGH"},
        "affected": [{"package": {"ecosystem": "Maven", "name": "a:b"}, "versions": ["1"]}],
    });
    let documents = vec![
        document("GET /secdb.alpinelinux.org/v3.22/main.json", &main),
        document("GET /osv-vulnerabilities.storage.googleapis.com/Maven/all.zip", &rating),
    ];
    let scanner = Scanner::new([documents, secdb(), nvd()].concat());

    let failed = scanner.scan(ALPINE, &["--fail-on", "high"]);
    assert_eq!(severities(&failed), ["critical", "unknown"]);
    assert_eq!(scanner.requests("Maven"), [""; 0]);
    assert!(failed.stderr.contains("may fail the gate too"), "{failed:?}");

    fs::write(scanner.home.path(".kedgeignore"), CVE).unwrap();
    let offline = scanner.scan(ALPINE, &["--fail-on", "high", "--offline"]);
    assert_eq!(offline.code, 1, "{offline:?}");
    assert!(offline.stderr.contains("ratings_missing"), "{offline:?}");

    scanner.home.ok(&["db", "export", "partial.kdb"]);
    scanner.home.ok(&["db", "import", "partial.kdb", "--db-dir", "copy"]);
    let copied = scanner.scan(ALPINE, &["--fail-on", "high", "--offline", "--db-dir", "copy"]);
    assert_eq!(copied.code, 1, "{copied:?}");
    assert!(copied.stderr.contains("ratings_missing"), "{copied:?}");

    let rated = scanner.scan(ALPINE, &["--fail-on", "high"]);
    assert_eq!(severities(&rated), ["high"]);
    assert_eq!(rated.code, 2);
}

#[test]
fn an_offline_gate_passes_an_unrated_cve_after_a_scan_has_tried_every_source() {
    let scanner = Scanner::new([secdb(), kev(), nvd_with("CVE-2030-0003")].concat());
    let online = scanner.scan(ALPINE, &["--fail-on", "high"]);
    assert_eq!(online.code, 0, "{online:?}");

    let offline = scanner.scan(ALPINE, &["--fail-on", "high", "--offline"]);

    assert_eq!(offline.code, 0, "{offline:?}");
}

const CURL: &str = "pkg:apk/alpine/curl@8.5.0-r0?distro=alpine-3.22.0";
const EXPLOITED_QUERY: &str = "GET /services.nvd.nist.gov/rest/json/cves/2.0?hasKev&startIndex=";

/// A page of NVD's API with one CVE that affects curl.
fn curl_page(cve: &str, start_index: usize, total: usize) -> Value {
    let product = json!({
        "vulnerable": true, "criteria": "cpe:2.3:a:haxx:curl:*:*:*:*:*:*:*:*", "versionEndExcluding": "9.0",
    });
    let record = json!({
        "id": cve, "lastModified": "2030-03-01T00:00:00.000",
        "configurations": [{"nodes": [{"operator": "OR", "cpeMatch": [product]}]}],
    });
    json!({"startIndex": start_index, "totalResults": total, "vulnerabilities": [{"cve": record}]})
}

fn alpine_with_kev() -> Vec<StubResponse> {
    let community = json!({"distroversion": "v3.22", "packages": [{"pkg": {"name": "a", "secfixes": {"1-r1": [CVE]}}}]});
    let community = document("GET /secdb.alpinelinux.org/v3.22/community.json", &community);
    [secdb(), kev(), vec![community]].concat()
}

#[test]
fn an_alpine_scan_fetches_only_the_known_exploited_records_of_nvd() {
    let pages = vec![
        document(
            "GET /services.nvd.nist.gov/rest/json/cves/2.0?hasKev&startIndex=0",
            &curl_page("CVE-2029-0002", 0, 2),
        ),
        document(
            "GET /services.nvd.nist.gov/rest/json/cves/2.0?hasKev&startIndex=1",
            &curl_page("CVE-2029-0001", 1, 2),
        ),
    ];
    let scanner = Scanner::new([alpine_with_kev(), pages, nvd()].concat());

    for flags in [&["--fail-on-kev"][..], &["--fail-on-kev"], &["--fail-on-kev", "--offline"]] {
        let run = scanner.scan(CURL, flags);
        assert_eq!(run.code, 2, "{run:?}");
        assert_eq!(severities(&run).len(), 1);
    }

    let expected = [0, 1].map(|start| format!("{EXPLOITED_QUERY}{start}"));
    assert_eq!(scanner.requests("nvd.nist.gov"), expected);
}

#[test]
fn a_mirror_that_ignores_the_query_for_known_exploited_records_is_read_by_year() {
    let documents = vec![
        document(EXPLOITED_QUERY, &curl_page("CVE-2029-0002", 0, 400_000)),
        document(
            "GET /nvd.nist.gov/feeds/json/cve/2.0/nvdcve-2.0-2029",
            &curl_page("CVE-2029-0001", 0, 1),
        ),
    ];
    let scanner = Scanner::new([alpine_with_kev(), documents, nvd()].concat());

    let run = scanner.scan(CURL, &["--fail-on-kev"]);

    assert_eq!(run.code, 2, "{run:?}");
    assert_eq!(scanner.requests("nvdcve-2.0-2030"), [""; 0]);
}

#[test]
fn an_update_for_alpine_fetches_only_the_known_exploited_records_of_nvd() {
    let page = document(EXPLOITED_QUERY, &curl_page("CVE-2029-0001", 0, 1));
    let scanner = Scanner::new([alpine_with_kev(), vec![page], nvd()].concat());

    scanner.home.ok(&["db", "update", "--scope", "alpine:3.22"]);

    assert_eq!(scanner.scan(CURL, &["--fail-on-kev"]).code, 2);
    assert_eq!(scanner.scan(&CURL.replace("8.5", "9.5"), &["--fail-on-kev"]).code, 0);
    assert_eq!(scanner.requests("nvd.nist.gov"), [format!("{EXPLOITED_QUERY}0")]);
}

#[test]
fn an_override_supplies_the_products_of_a_known_exploited_record() {
    let record = &curl_page("CVE-2029-0001", 0, 1)["vulnerabilities"][0]["cve"];
    let corrected = json!({"_annotation": {"cve_id": "CVE-2029-0001"}, "cve": record});
    let bare = json!({"totalResults": 1, "vulnerabilities": [{"cve": {"id": "CVE-2029-0001"}}]});

    for (status, code) in [(200, 2), (404, 1)] {
        let overrides = ("GET /github.com/anchore/", status, corrected.to_string());
        let documents = [alpine_with_kev(), vec![document(EXPLOITED_QUERY, &bare), overrides]];
        let scanner = Scanner::new(documents.concat());
        scanner.home.ok(&["db", "update", "--scope", "alpine:3.22", "--db-dir", "updated"]);

        for directory in ["scanned", "updated"] {
            let run = scanner.scan(CURL, &["--fail-on-kev", "--db-dir", directory]);
            assert_eq!(run.code, code, "{directory}: {run:?}");
        }
    }
}

#[test]
fn an_alpine_gate_without_nvd_is_incomplete_until_the_feed_is_disabled() {
    let scanner = Scanner::new(alpine_with_kev());
    let incomplete = scanner.scan(CURL, &["--fail-on-kev"]);
    assert_eq!(incomplete.code, 1, "{incomplete:?}");
    assert!(incomplete.stderr.contains("that Alpine has not fixed"), "{incomplete:?}");

    scanner.home.ok(&["db", "update", "--driver", "kev", "--disable", "nvd"]);
    let request_count = scanner.requests("nvd.nist.gov").len();
    let passed = scanner.scan(CURL, &["--fail-on-kev"]);

    assert_eq!(passed.code, 0, "{passed:?}");
    assert_eq!(scanner.requests("nvd.nist.gov").len(), request_count);
}

#[test]
fn an_alpine_gate_without_kev_is_incomplete() {
    let mut documents = alpine_with_kev();
    documents.retain(|document| !kev().contains(document));

    let run = Scanner::new(documents).scan(CURL, &["--fail-on", "high"]);

    assert_eq!(run.code, 1, "{run:?}");
    assert!(run.stderr.contains("the kev feed has not been downloaded"), "{run:?}");
}

#[test]
fn a_go_gate_is_incomplete_if_the_mirror_lacks_the_malware_records() {
    let ranges = json!([{"type": "SEMVER", "events": [{"introduced": "0"}]}]);
    let affected =
        json!({"package": {"ecosystem": "Go", "name": "example.org/other"}, "ranges": ranges});
    let record = json!({"id": "GO-2030-0001", "affected": [affected]});
    let scanner = Scanner::new(vec![document("GET /vuln.go.dev/vulndb.zip", &record)]);

    let run = scanner.scan("pkg:golang/example.org/widget@v1.0.0", &["--fail-on", "high"]);

    assert_eq!(run.code, 1, "{run:?}");
    assert!(run.stderr.contains("a mirror must have Go/all.zip"), "{run:?}");
}

/// The file for Ubuntu 24.04, and archives in which the same CVE will not be fixed.
fn ubuntu() -> Vec<StubResponse> {
    let release = json!({
        "release": "noble",
        "packages": {"widget": {"cves": {CVE: {"source_fixed_version": null, "status": "vulnerable"}}}},
        "security_issues": {"cves": {CVE: {"ubuntu_priority": "high"}}},
    });
    let ranges = json!([{"type": "ECOSYSTEM", "events": [{"introduced": "0"}]}]);
    let record = json!({
        "id": format!("UBUNTU-{CVE}"), "upstream": [CVE],
        "severity": [{"type": "Ubuntu", "score": "high"}],
        "affected": [{"package": {"ecosystem": "Ubuntu:Pro:24.04:LTS", "name": "widget"}, "ranges": ranges}],
    });
    vec![
        document("HEAD /security-metadata.canonical.com/", &Value::Null),
        document(
            "GET /security-metadata.canonical.com/oval/com.ubuntu.noble.pkg.json.xz",
            &release,
        ),
        document("GET /security-metadata.canonical.com/osv/osv-all.tar.xz", &record),
    ]
}

#[test]
fn an_ubuntu_scan_fetches_the_archives_only_once_it_reads_fix_states() {
    let scanner = Scanner::new(ubuntu());

    let gated = scanner.scan(UBUNTU, &["--fail-on", "high"]);
    assert_eq!(gated.code, 2, "{gated:?}");
    assert_eq!(scanner.requests("-all.tar"), [""; 0]);

    let filtered = scanner.scan(UBUNTU, &["--fail-on", "high", "--ignore-states", "wont-fix"]);
    assert_eq!(filtered.code, 0, "{filtered:?}");
    assert_eq!(severities(&filtered), [""; 0]);
}

#[test]
fn a_filter_on_fix_states_has_a_gap_while_ubuntus_archives_are_missing() {
    let scanner = Scanner::new(ubuntu());
    scanner.scan(UBUNTU, &[]);

    let run = scanner.scan(UBUNTU, &["--offline", "-f", "high", "--ignore-states", "not-fixed"]);

    assert_eq!(run.code, 1, "{run:?}");
    assert!(run.stderr.contains("whether a fix is planned"), "{run:?}");
}

#[test]
fn a_gate_asks_again_for_documents_that_an_earlier_scan_did_not_find() {
    let mut scanner = Scanner::new(secdb());
    let community_package = ALPINE.replace("widget", "gadget");
    let first = scanner.scan(&community_package, &["--fail-on", "high"]);
    assert!(first.stderr.contains("the mirror lacks v3.22/community.json"), "{first:?}");
    assert!(first.code == 1 && first.stderr.contains("must have community.json"), "{first:?}");
    assert_eq!(severities(&scanner.scan(ALPINE, &[])), ["unknown"]);

    let packages = json!([{"pkg": {"name": "gadget", "secfixes": {"1.0-r1": [CVE]}}}]);
    let community = json!({"distroversion": "v3.22", "packages": packages});
    let community = document("GET /secdb.alpinelinux.org/v3.22/community.json", &community);
    let repaired = Stub::new([vec![community], secdb(), nvd()].concat());
    scanner.home.set("KEDGE_FEEDS_MIRROR", &repaired.url);

    let second = scanner.scan(&community_package, &["--fail-on", "high"]);
    assert_eq!(severities(&second), ["critical"]);
}

#[test]
fn a_mirror_without_nvd_has_a_gap() {
    let scanner = Scanner::new([secdb(), kev()].concat());
    let run = scanner.scan(ALPINE, &["--fail-on", "high"]);
    assert!(run.code == 1 && run.stderr.contains("if a mirror omits the feed"), "{run:?}");

    let accepted = scanner
        .scan(ALPINE, &["--fail-on", "high", "--allow-incomplete=ratings_missing,feed_missing"]);
    assert_eq!(accepted.code, 0, "{accepted:?}");
}

#[test]
fn a_new_database_of_selected_feeds_has_a_gap_unless_nvd_is_disabled() {
    for (flags, code) in [(&[][..], 1), (&["--disable", "nvd"], 0)] {
        let scanner = Scanner::new([secdb(), kev(), nvd()].concat());
        scanner
            .home
            .ok(&[&["db", "update", "--driver", "alpine", "--driver", "kev"], flags].concat());

        assert_eq!(scanner.scan(ALPINE, &["--fail-on", "high"]).code, code);
    }
}

#[test]
fn the_data_of_scans_does_not_count_as_an_update() {
    let scanner = Scanner::new(ubuntu());
    scanner.scan(UBUNTU, &[]);
    let update = || scanner.home.ok(&["db", "update", "--driver", "ubuntu", "--max-age", "1h"]);

    let export = scanner.home.ok(&["db", "export", "partial.kdb"]);
    assert!(export.stderr.contains("only the data for their targets"), "{export:?}");

    update();
    update();
    assert_eq!(scanner.requests("osv-all.tar.xz").len(), 1);
}

#[test]
fn status_counts_skipped_statements_and_warns_when_their_share_jumps() {
    let mut home = Home::new();
    home.set("KEDGE_FEEDS_MIRROR", "mirror");
    let directory = home.path("mirror/osv-vulnerabilities.storage.googleapis.com/PyPI");
    fs::create_dir_all(&directory).unwrap();
    let publish = |ecosystem: &str| {
        for number in 0..20 {
            let package = json!({"ecosystem": ecosystem, "name": "widget"});
            let id = format!("PYSEC-2030-{number}");
            let record = json!({"id": id, "affected": [{"package": package, "versions": ["1"]}]});
            fs::write(directory.join(format!("{id}.json")), record.to_string()).unwrap();
        }
        home.ok(&["db", "update", "--driver", "osv"]);
        home.ok(&["db", "status"]).stderr
    };

    let before = publish("PyPI");
    assert!(!before.contains("skipped"), "{before}");

    let after = publish("Python");
    assert!(after.contains("feed osv: skipped 20 of 40 statements"), "{after}");
    assert!(after.contains("skipped as unknown_ecosystem rose from 0% to 50%"), "{after}");

    fs::write(home.path("requirements.txt"), "widget==1").unwrap();
    let scan = home.ok(&["scan", "dir:."]);
    assert!(scan.stderr.contains("its format may have changed"), "{scan:?}");
}

#[test]
fn a_gate_fetches_nvd_for_a_java_product_but_not_for_a_library() {
    let scanner = Scanner::new([nvd(), secdb()].concat());
    scanner.scan(ALPINE, &[]);

    scanner.scan("pkg:maven/org.example/library@1.0", &["--fail-on", "high"]);
    assert_eq!(scanner.requests("nvdcve"), [""; 0]);

    scanner.scan("pkg:maven/org.apache.solr/solr-core@9.0.0", &["--fail-on", "high"]);
    assert_ne!(scanner.requests("nvdcve"), [""; 0]);
}

/// Serves the public copy as of 30 hours ago, in which a CVE has no rating. Returns that time too.
fn copy_without_rating() -> (Vec<StubResponse>, Timestamp) {
    const COPY: &str = "GET /github.com/fkie-cad/nvd-json-data-feeds/releases/latest/download/CVE-";

    let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis();
    let released = Timestamp(i64::try_from(now_ms).unwrap() - 30 * 3_600_000);
    let file = json!({"cve_items": [{"id": "CVE-2020-0001"}]}).to_string();
    let digest = Digest::of(file.as_bytes());
    let metadata = format!("lastModifiedDate:{released}\nsize:{}\n{digest}", file.len());

    (vec![(format!("{COPY}2020.json").leak(), 200, file), (COPY, 200, metadata)], released)
}

/// Scans a package with a CVE that NVD has rated after the release of its copy, and delivers at `route`.
fn scan_after_rating(route: &'static str, gate: &str) -> (Scanner, Run) {
    scan_after_changes(route, gate, 1)
}

/// Like [`scan_after_rating`], with the rating as the first of `change_count` changes.
fn scan_after_changes(route: &'static str, gate: &str, change_count: usize) -> (Scanner, Run) {
    let (copy, released) = copy_without_rating();
    let record = json!({
        "id": "CVE-2020-0001", "lastModified": released.plus_ms(3_600_000).to_string(),
        "metrics": {"cvssMetricV31": [{"source": "nvd@nist.gov", "cvssData": {"vectorString": CRITICAL}}]},
    });
    let changes = document(
        route,
        &json!({"totalResults": change_count, "vulnerabilities": [{"cve": record}]}),
    );

    let mut documents = secdb();
    documents[1].2 = documents[1].2.replace(CVE, "CVE-2020-0001");
    let scanner = Scanner::new([documents, copy, vec![changes]].concat());

    let run = scanner.scan(ALPINE, &["--fail-on", gate, "--no-cve-lookup"]);
    (scanner, run)
}

#[test]
fn a_gate_adds_nvds_latest_changes_before_it_passes() {
    let api = "GET /services.nvd.nist.gov/rest/json/cves/2.0?resultsPerPage";
    let file = "GET /nvd.nist.gov/feeds/json/cve/2.0/nvdcve-2.0-modified";

    for (route, file_count) in [(api, 0), (file, 1)] {
        let (scanner, run) = scan_after_rating(route, "high");

        assert_eq!(run.code, 2, "{run:?}");
        assert_eq!(scanner.requests("nvdcve").len(), file_count);
    }
}

#[test]
fn the_first_page_of_nvds_changes_counts_if_the_others_are_unavailable() {
    let first_page =
        "GET /services.nvd.nist.gov/rest/json/cves/2.0?resultsPerPage=2000&startIndex=0";

    let (_, run) = scan_after_changes(first_page, "high", 2);

    assert_eq!(run.code, 2, "{run:?}");
    assert!(run.stdout.contains("nvd_changes_missing"), "{run:?}");
}

#[test]
fn a_failed_gate_does_not_wait_for_nvds_latest_changes() {
    let (scanner, run) = scan_after_rating("GET /services.nvd.nist.gov", "unknown");

    assert_eq!(run.code, 2, "{run:?}");
    assert_eq!(scanner.requests("nvd.nist.gov"), [""; 0]);
}

#[test]
fn a_gate_warns_if_nvds_latest_changes_are_unavailable() {
    let (scanner, run) = scan_after_rating("GET /elsewhere", "high");
    assert!(run.stderr.contains("warning: NVD's changes since"), "{run:?}");
    assert!(run.stdout.contains("nvd_changes_missing"), "{run:?}");

    let strict = scanner.scan(ALPINE, &["--fail-on", "high", "--max-db-age", "6h"]);
    assert!(strict.stderr.contains("database_stale"), "{strict:?}");
}

#[test]
fn a_failed_feed_is_requested_once_in_a_scan_with_several_steps() {
    let refusal = ("GET /endoflife.date", 403, String::new());
    let scanner = Scanner::new([secdb(), vec![refusal]].concat());

    scanner.scan(ALPINE, &["--fail-on", "high"]);

    assert_ne!(scanner.requests("Maven/all.zip"), [""; 0]);
    assert_eq!(scanner.requests("endoflife.date").len(), 1);
}

#[test]
fn an_images_configuration_starts_downloads_unless_the_scan_is_offline() {
    let layer = "\0".repeat(1024);
    let digest = |text: &str| Digest::of(text.as_bytes()).to_string();
    let config = json!({
        "architecture": "amd64", "os": "linux", "config": {"Env": ["PYTHON_VERSION=3.13.1"]},
        "rootfs": {"type": "layers", "diff_ids": [digest(&layer)]},
    })
    .to_string();

    let descriptor = |kind: &str, text: &str| json!({"mediaType": format!("application/vnd.oci.image.{kind}"), "digest": digest(text), "size": text.len()});
    let manifest = json!({
        "schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "config": descriptor("config.v1+json", &config), "layers": [descriptor("layer.v1.tar", &layer)],
    });
    let blob = |text: String| (&*format!("GET /v2/app/blobs/{}", digest(&text)).leak(), 200, text);
    let registry = Stub::new(vec![
        document("GET /v2/app/manifests/", &manifest),
        blob(config),
        blob(layer),
        document("GET /v2/", &json!({})),
    ]);
    let image = registry.url.replace("http://", "registry:") + "/app:1";

    for (flags, expects_download) in [(&["--offline"][..], false), (&[], true)] {
        let scanner = Scanner::new([secdb(), nvd()].concat());
        scanner.scan(ALPINE, &[]);

        let run = scanner.home.run(&[&["scan", &image, "--registry-insecure"], flags].concat());

        assert!(run.stderr.contains("Cataloged packages"), "{run:?}");
        assert_eq!(run.stderr.contains("Downloading vulnerability"), expects_download, "{run:?}");
        assert_eq!(run.code, 0, "{run:?}");
    }
}
