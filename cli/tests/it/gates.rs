//! Every surface reaches the same decision. These tests run `kedgectl` against a real node, with default settings.

use crate::baseline::git;
use crate::fixtures::put;
use crate::run::{Home, Run};
use kedge_testkit::image::{DEBIAN_12, Image, ImageBuilder, dpkg_status};
use kedge_testkit::node::{PASSWORD, TestNode};
use kedge_testkit::registry::FakeRegistry;
use serde_json::{Value, json};
use std::path::Path;

const HIGH: &str = "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:H/I:N/A:N";
const MEDIUM: &str = "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:L/I:N/A:N";

/// npm packages, each with its CVE and rating. The Debian package `gadget` has CVE-2031-0005, which will not be fixed.
const ADVISORIES: [(&str, &str, Option<&str>); 4] = [
    ("acme-parse", "CVE-2031-0001", Some(HIGH)),
    ("acme-new", "CVE-2031-0002", None),
    ("acme-hot", "CVE-2031-0003", None),
    ("acme-used", "CVE-2031-0004", Some(MEDIUM)),
];
const EXPLOITED: [&str; 3] = ["CVE-2031-0003", "CVE-2031-0004", "CVE-2031-0005"];

/// Its owner has revoked and published it.
fn token() -> String {
    ["ghp_zQWBuTSOoRi4A9", "spHcVY5ncnsDkxkJ", "0mLq17"].concat()
}

fn write_feeds(mirror: &Path) {
    for (name, cve, vector) in ADVISORIES {
        let severity = Vec::from_iter(vector.map(|it| json!({"type": "CVSS_V3", "score": it})));
        let record = json!({"id": cve, "modified": "2030-01-01T00:00:00Z", "severity": severity, "affected": [{
            "package": {"ecosystem": "npm", "name": name},
            "ranges": [{"type": "SEMVER", "events": [{"introduced": "0"}, {"fixed": "1.2.0"}]}]}]});
        put(
            mirror,
            &format!("osv-vulnerabilities.storage.googleapis.com/npm/{cve}.json"),
            record.to_string(),
        );
    }

    let release = json!({"status": "open", "urgency": "high", "nodsa": "minor", "nodsa_reason": "ignored",
        "repositories": {"bookworm": "1.0-1"}});
    let tracker = json!({"gadget": {"CVE-2031-0005": {"releases": {"bookworm": release}}}});
    put(mirror, "security-tracker.debian.org/tracker/data/json", tracker.to_string());

    let path = "www.cisa.gov/sites/default/files/feeds/known_exploited_vulnerabilities.json";
    let mut catalog: Value =
        serde_json::from_slice(&std::fs::read(mirror.join(path)).unwrap()).unwrap();
    let entry = catalog["vulnerabilities"][0].clone();
    catalog["vulnerabilities"] = EXPLOITED.map(|_| entry.clone()).into();
    for (index, cve) in EXPLOITED.into_iter().enumerate() {
        catalog["vulnerabilities"][index]["cveID"] = cve.into();
    }
    catalog["count"] = EXPLOITED.len().into();
    put(mirror, path, catalog.to_string());
}

/// Returns a Debian image with one more part: a package, `broken-jar`, `token` or `nothing`.
fn layers(part: &str) -> ImageBuilder {
    let mut packages = vec![("base-files", "12.4", "")];
    packages.extend((part == "gadget").then_some(("gadget", "1.0-1", "")));
    let status = dpkg_status(&packages);

    let (path, content) = match part {
        "gadget" | "nothing" => ("app/README".to_owned(), part.to_owned()),
        "broken-jar" => ("app/lib.jar".to_owned(), "PK\u{3}\u{4}truncated".repeat(8)),
        "token" => ("app/.env".to_owned(), format!("GITHUB_TOKEN={}\n", token())),
        name => (
            format!("app/node_modules/{name}/package.json"),
            json!({"name": name, "version": "1.0.0"}).to_string(),
        ),
    };

    let base =
        [("etc/os-release", DEBIAN_12.as_bytes()), ("var/lib/dpkg/status", status.as_bytes())];
    ImageBuilder::new()
        .layer(&base)
        .layer(&[(&path, content.as_bytes())])
        .step("HEALTHCHECK CMD true")
}

struct Site {
    node: TestNode,
    registry: FakeRegistry,
    home: Home,
}

impl Site {
    async fn start() -> Self {
        let node = TestNode::start().await;
        write_feeds(&node.path("mirror"));
        node.sync_without_nvd().await;

        let registry = FakeRegistry::open().await;
        node.admin
            .post("/v2/registries?validate=false", &json!({"registry": registry.host()}))
            .await
            .ok();

        let mut home = Home::new();
        home.set("KEDGE_URL", node.admin.base());
        home.set("KEDGE_USERNAME", "admin");
        home.set("KEDGE_PASSWORD", PASSWORD);

        let mirror = node.path("mirror");
        home.ok(&[
            "db",
            "update",
            "--mirror",
            mirror.to_str().unwrap(),
            "--offline",
            "--disable",
            "nvd",
        ]);
        Self { node, registry, home }
    }

    /// `line` has arguments that are separated by spaces.
    fn run(&self, line: &str) -> Run {
        self.home.run(&line.split(' ').collect::<Vec<_>>())
    }

    #[track_caller]
    fn expect(&self, line: &str, code: i32) -> Run {
        let run = self.run(line);
        assert_eq!(run.code, code, "{line}: {run:?}");
        run
    }

    /// Returns the tag.
    async fn add(&self, repository: &str, image: &Image) -> String {
        let tag = self.registry.push(repository, "1", image);
        self.node.analyze(&tag).await;
        tag
    }

    /// Writes an SBOM with one npm package.
    fn write_sbom(&self, file: &str, name: &str, version: &str) {
        let package = json!({"type": "library", "name": name, "version": version, "purl": format!("pkg:npm/{name}@{version}")});
        let sbom = json!({"bomFormat": "CycloneDX", "specVersion": "1.6", "components": [package]});
        put(&self.home.path(""), file, sbom.to_string());
    }

    async fn open_finding_count(&self, count: usize) {
        let is_complete = |page: &Value| {
            page["coverage"]["pending"] == 0 && page["rows"].as_array().unwrap().len() == count
        };
        self.node.admin.until("/kedge/v1/findings?group=finding", is_complete).await;
    }
}

/// Each part, with the exit codes of `--fail-on high` and `--fail-on-kev`, and its verdict.
const PARTS: [(&str, [i32; 2], &str); 8] = [
    ("nothing", [0, 0], "go"),
    ("gadget", [2, 2], "stop"),
    ("acme-parse", [2, 0], "stop"),
    ("acme-new", [0, 0], "warn"),
    ("acme-hot", [2, 2], "stop"),
    ("acme-used", [0, 2], "stop"),
    ("token", [0, 0], "warn"),
    ("broken-jar", [1, 1], "incomplete"),
];

#[tokio::test(flavor = "multi_thread")]
async fn every_command_gives_a_threshold_the_same_result() {
    let site = Site::start().await;

    for (part, [on_high, on_kev], _) in PARTS {
        let tag = site.add(part, &layers(part).build()).await;
        site.expect(&format!("application add {part} 1 --image {tag}"), 0);

        // A stricter gate fails if either of its flags does.
        let gates = [
            ("--fail-on high", on_high),
            ("--fail-on-kev", on_kev),
            ("--fail-on high --fail-on-kev", on_high.max(on_kev)),
        ];
        for (flags, code) in gates {
            site.expect(&format!("scan {tag} {flags}"), code);
            site.expect(&format!("image vuln {tag} {flags}"), code);
            site.expect(&format!("application vuln {part} {flags}"), code);
        }
    }

    for search in ["vuln images CVE-2031-0005", "vuln images --kev"] {
        assert!(site.expect(search, 0).stdout.contains("gadget"), "{search}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_surface_gives_the_default_policy_the_same_result() {
    let site = Site::start().await;
    let rules = json!({"rules": [{"name": "all"}], "unmatched": "block"});
    let webhook = site.node.admin.put("/kedge/v1/admission/prod", &rules).await.ok()["path"].take();

    for (part, _, verdict) in PARTS {
        let image = layers(part).build();
        let tag = site.add(part, &image).await;
        site.expect(&format!("application add {part} 1 --image {tag}"), 0);

        let code = match verdict {
            "stop" => 2,
            "incomplete" => 1,
            _ => 0,
        };
        site.expect(&format!("scan {tag} --fail-on-policy"), code);
        site.expect(&format!("image check {tag} --gate"), code);
        site.expect(&format!("application check {part} --gate"), if code == 0 { 0 } else { 2 });
        site.expect(
            &format!("scan {tag} --fail-on-policy=warn"),
            if verdict == "go" { 0 } else { 2 },
        );

        let check = site
            .node
            .admin
            .get(&format!("/v2/images/{}/check?tag={tag}", image.manifest.digest))
            .await
            .ok();
        let action = if verdict == "incomplete" { "stop" } else { verdict };
        assert_eq!(check["evaluations"][0]["final_action"], action, "{part}: {check}");

        let pod = json!({"kind": "Pod", "spec": {"containers": [{"image": tag}]}});
        let review = json!({"kind": "AdmissionReview", "request": {"uid": "1", "namespace": "shop", "object": pod}});
        let answer =
            site.node.admin.anonymous().post(webhook.as_str().unwrap(), &review).await.ok();
        assert_eq!(answer["response"]["allowed"], code == 0, "{part}: {answer}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_named_vulnerability_stops_an_image_and_an_unmapped_image_does_not_pass() {
    let site = Site::start().await;
    let image = layers("gadget").build();
    let tag = site.add("gadget", &image).await;

    for (id, registry, code) in [("mapped", "*", 2), ("unmapped", "other.example", 1)] {
        let rule = json!({"id": "1", "gate": "vulnerabilities", "trigger": "denylist", "action": "STOP",
            "params": [{"name": "vulnerability_ids", "value": "CVE-2031-0005"}]});
        let mapping = json!({"id": "m", "name": "m", "registry": registry, "repository": "*",
            "image": {"type": "tag", "value": "*"}, "rule_set_ids": ["r"], "allowlist_ids": []});
        let policy = json!({"id": id, "name": id, "version": "2", "mappings": [mapping], "allowlists": [],
            "rule_sets": [{"id": "r", "name": "r", "version": "2", "artifact_type": "image", "rules": [rule]}]});
        site.node.admin.post("/v2/policies", &policy).await.ok();

        site.expect(&format!("image check {tag} --gate --policy {id}"), code);
        let path = format!("/v2/images/{}/check?tag={tag}&policy_id={id}", image.manifest.digest);
        assert_eq!(site.node.admin.get(&path).await.ok()["evaluations"][0]["status"], "fail");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gate_on_a_tag_covers_its_current_images_on_every_platform() {
    let site = Site::start().await;
    let clean = layers("nothing").build();

    for gate in ["check TAG --gate", "vuln TAG --fail-on high"] {
        let repository = gate.split(' ').next().unwrap();
        let gate = |tag: &str| format!("image {}", gate.replace("TAG", tag));
        let vulnerable = || layers("acme-parse").label("for", repository);

        let moved = site.add(repository, &clean).await;
        site.expect(&gate(&moved), 0);
        site.registry.push(repository, "1", &vulnerable().build());
        site.expect(&gate(&moved), 2);

        let arm = vulnerable().architecture("arm64").build();
        site.registry.push(repository, "arm", &arm);
        let (index, digest) = site.registry.push_index(repository, "2", &[&clean, &arm]);
        site.expect(&format!("image add {index} --platform amd64 --wait"), 0);
        let pinned = site.expect(&gate(&format!("{index}@{digest}")), 1);
        assert!(pinned.stderr.contains("platform_not_checked"), "{pinned:?}");
        site.expect(&gate(&index), 2);
        site.expect(&gate(&digest), 2);
        site.expect(&format!("image check {index} --gate --baseline {index}"), 0);

        let scan = site.expect(&format!("scan {index} --platform linux/amd64 --fail-on high"), 0);
        assert!(scan.stdout.contains("linux/amd64, but not those for linux/arm64"), "{scan:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_application_gate_follows_a_tag_back_to_an_earlier_image() {
    let site = Site::start().await;
    let vulnerable = layers("acme-parse").build();
    let tag = site.add("web", &vulnerable).await;
    site.expect(&format!("application add shop 1 --tag {tag}"), 0);

    for gate in ["check shop --gate", "vuln shop --fail-on high"] {
        for (image, code) in [(&layers("nothing").build(), 0), (&vulnerable, 2)] {
            site.registry.push("web", "1", image);
            site.expect(&format!("application {gate}"), code);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_tag_of_an_imported_image_is_resolved_once_the_image_is_pushed() {
    let site = Site::start().await;
    let clean = layers("nothing").build();
    let vulnerable = layers("acme-parse").build();

    let tag = site.registry.push("web", "1", &vulnerable);
    let build = site.registry.push("builds", "1", &clean);
    site.expect(&format!("image add {tag} --from registry:{build}"), 0);
    site.expect(&format!("image check {tag} --gate"), 0);

    site.registry.deny(true);
    let unresolved = site.expect(&format!("image check {tag} --gate"), 1);
    assert!(unresolved.stderr.contains("tag_not_resolved"), "{unresolved:?}");
    site.registry.deny(false);

    site.registry.push("web", "1", &clean);
    site.expect(&format!("image check {tag} --gate"), 0);

    site.registry.push("web", "1", &vulnerable);
    let moved = site.expect(&format!("image check {tag} --gate -o json"), 1).json();
    assert_eq!(moved["evaluations"][0]["kedge_not_checked"][0]["code"], "tag_not_resolved");
    site.expect(&format!("image check {tag}@{} --gate", clean.manifest.digest), 0);

    site.expect(&format!("image add {tag} --wait"), 0);
    site.expect(&format!("image check {tag} --gate"), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_imported_build_that_has_another_tag_in_the_registry_is_checked() {
    let site = Site::start().await;
    let tag = site.registry.push("web", "main", &layers("nothing").build());
    let build = site.registry.push("web", "build", &layers("acme-parse").build());

    site.expect(&format!("image add {tag} --from registry:{build}"), 0);

    site.expect(&format!("image check {tag} --gate"), 2);
    site.expect(&format!("image vuln {tag} --fail-on high"), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_digest_of_an_index_has_the_verdict_of_its_worst_platform() {
    let site = Site::start().await;

    for (part, status, code) in [("acme-parse", "fail", 2), ("nothing", "pass", 0)] {
        let images = [layers("nothing"), layers(part).architecture("arm64")];
        let [amd, arm] = images.map(|image| image.label("for", part).build());
        site.registry.push(part, "amd", &amd);
        site.registry.push(part, "arm", &arm);
        let (tag, digest) = site.registry.push_index(part, "1", &[&amd, &arm]);
        let path = format!("/v2/images/{digest}/check?tag={tag}");
        let check = async || site.node.admin.get(&path).await.ok()["evaluations"][0].take();

        site.expect(&format!("image add {tag} --platform amd64 --wait"), 0);
        let partial = check().await;
        assert_eq!(partial["status"], "fail");
        assert_eq!(partial["kedge_not_checked"][0]["code"], "platform_not_checked");

        site.expect(&format!("image add {tag} --platform all --wait"), 0);
        assert_eq!(check().await["status"], status);
        site.expect(&format!("image check {}@{digest} --gate", tag.trim_end_matches(":1")), code);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_platform_is_not_compared_with_another_platform_of_the_baseline() {
    let site = Site::start().await;
    let push = |version: &str, arm_part: &str| {
        let images = [layers("acme-parse"), layers(arm_part).architecture("arm64")];
        let [amd, arm] = images.map(|image| image.label("version", version).build());
        site.registry.push("web", "amd", &amd);
        site.registry.push("web", "arm", &arm);

        let (tag, _) = site.registry.push_index("web", version, &[&amd, &arm]);
        site.expect(&format!("image add {tag} --platform amd64 --wait"), 0);
        tag
    };
    let old = push("1", "nothing");
    let gate = format!("image check {} --gate --baseline {old}", push("2", "acme-parse"));

    assert!(site.expect(&gate, 1).stderr.contains("platform_not_checked"));

    site.expect(&format!("image add {old} --platform all --wait"), 0);
    site.expect(&gate, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_reports_of_a_nodes_gates_show_why_they_failed() {
    let site = Site::start().await;
    let tag = site.add("web", &layers("acme-used").build()).await;
    site.expect(&format!("application add shop 1 --tag {tag}"), 0);

    let image_gate = format!("image vuln {tag} --fail-on-kev");
    for gate in
        [&image_gate, "application vuln shop --fail-on-kev", "application check shop --gate"]
    {
        assert_eq!(site.expect(&format!("{gate} -o json"), 2).json()["gate"]["result"], "failed");
        assert!(site.expect(&format!("{gate} -o markdown"), 2).stdout.contains("**gate failed"));
    }
    site.expect(&format!("image check {tag} --gate --baseline {tag}"), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_reads_the_lock_file_of_a_bundle_through_an_import() {
    let site = Site::start().await;
    let packages = json!({"": {"dependencies": {"acme-parse": "1"}}, "node_modules/acme-parse": {"version": "1.0.0"}});
    let lock = json!({"lockfileVersion": 3, "packages": packages}).to_string();
    let files = [("app/package-lock.json", lock.as_bytes()), ("app/dist/server.js", b"run()")];
    let tag = site.add("web", &layers("nothing").layer(&files).build()).await;
    site.expect(&format!("image check {tag} --gate"), 1);

    site.expect(&format!("image add {tag} --from registry --force --catalogers +declared"), 0);

    site.expect(&format!("image check {tag} --gate"), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_higher_minor_version_does_not_supersede_an_image() {
    let site = Site::start().await;
    site.expect("asset settings --supersede --retire-inactive", 0);

    for (version, part) in [("5.1.6", "acme-hot"), ("5.1.7", "acme-parse"), ("5.2.0", "nothing")] {
        site.node.analyze(&site.registry.push("lib", version, &layers(part).build())).await;
    }

    // Only 5.1.6 is superseded.
    site.node.node().system().tasks().run_now("supersede_builds");
    let is_settled = |page: &Value| {
        page["rows"].as_array().unwrap().len() == 1 && page.to_string().contains("acme-parse")
    };
    site.node.admin.until("/kedge/v1/findings?group=finding", is_settled).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_project_does_not_replace_a_source() {
    let site = Site::start().await;
    crate::baseline::project(&site.home, "api", &["acme-parse@1.0.0"]);
    crate::baseline::project(&site.home, "web", &["acme-new@1.2.0"]);

    site.expect("source add git.example/shop@4f --from api", 0);
    site.expect("source add git.example/shop@4f --from web", 1);
    site.open_finding_count(1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_to_check_never_passes() {
    let site = Site::start().await;

    put(&site.home.path("empty"), "README", "no packages");
    for gate in ["--fail-on high", "--fail-on-policy"] {
        assert!(
            site.expect(&format!("scan dir:empty {gate}"), 1).stderr.contains("nothing_to_check")
        );
    }

    put(&site.home.path("module"), "go.mod", "module example.org/tool\ngo 1.25\n");
    site.expect("scan dir:module --fail-on high", 0);
    site.expect("source add example.org/tool@1 --from module", 0);
    site.expect("source vuln example.org/tool@1 --fail-on high", 0);

    let image = ImageBuilder::new().layer(&[("app/README", b"no packages".as_slice())]).build();
    let tag = site.add("empty", &image).await;
    for gate in
        ["scan TAG --fail-on-policy", "image check TAG --gate", "image vuln TAG --fail-on high"]
    {
        assert!(site.expect(&gate.replace("TAG", &tag), 1).stderr.contains("nothing_to_check"));
    }

    site.expect("application add shop 1", 0);
    site.expect("application vuln shop --fail-on high", 1);
    site.expect("application check shop --gate", 2);

    // A failed command leaves no empty version behind.
    assert_ne!(site.run("application add shop 2 --tag registry.example/unknown:1").code, 0);
    site.expect("application get shop 2", 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_report_shows_a_secret_in_the_configuration() {
    let site = Site::start().await;
    let image = layers("nothing").step(&format!("RUN |1 TOKEN={} npm ci", token())).build();
    let tag = site.registry.push("web", "1", &image);

    let formats = ["markdown", "junit", "sarif", "gitlab", "json"];
    let outputs = formats.map(|format| format!("-o {format}={format}.out")).join(" ");
    site.expect(&format!("scan {tag} --fail-on-secrets {outputs}"), 2);

    for format in formats {
        let report = std::fs::read_to_string(site.home.path(&format!("{format}.out"))).unwrap();
        assert!(report.contains("gate failed"), "{format}: {report}");
        assert!(report.contains("history"), "{format}: {report}");
        assert!(!report.contains(&token()), "{format}");
    }

    let with_variable = layers("nothing").variable(&format!("TOKEN={}", token())).build();
    site.expect(
        &format!("scan {} --fail-on-secrets", site.registry.push("api", "1", &with_variable)),
        2,
    );

    // The layers are those of an image that the node has analyzed.
    site.add("base", &layers("nothing").build()).await;
    site.node.analyze(&tag).await;
    assert!(site.expect(&format!("image check {tag} --detail"), 0).stdout.contains("secret_scans"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_license_gate_needs_the_licenses_of_the_dependencies() {
    let site = Site::start().await;
    let write = |license: Option<&str>| {
        let own = json!({"name": "shop", "version": "1.0.0", "license": "AGPL-3.0-only", "dependencies": {"left": "^1"}});
        let lock = json!({"lockfileVersion": 3, "packages": {"": own, "node_modules/left": {"version": "1.0.0", "license": license}}});
        put(&site.home.path("shop"), "package.json", own.to_string());
        put(&site.home.path("shop"), "package-lock.json", lock.to_string());
    };
    let gate = "scan dir:shop --policy licenses --fail-on-policy stop -o junit";

    write(Some("MIT"));
    site.expect(gate, 0);
    write(None);
    site.expect(gate, 1);
    write(Some("AGPL-3.0-only"));
    assert!(site.expect(gate, 2).stdout.contains("AGPL-3.0-only"));
}

#[tokio::test(flavor = "multi_thread")]
async fn another_version_of_an_sbom_neither_fixes_nor_replaces_one() {
    let site = Site::start().await;
    site.write_sbom("old.json", "acme-parse", "1.0.0");
    site.write_sbom("new.json", "acme-parse", "1.2.0");

    site.expect("sbom upload old.json --name firmware --version 1.4.0", 0);
    site.expect("sbom upload old.json --name firmware --version 1.4.0", 0);
    let refusal = site.expect("sbom upload new.json --name firmware --version 1.4.0", 1);
    assert!(refusal.stderr.contains("acme-parse 1.0.0"), "{refusal:?}");

    site.expect("sbom upload new.json --name firmware --version 1.4.1", 0);
    site.expect("sbom upload new.json --name firmware --version 2.0", 0);
    site.open_finding_count(1).await;

    site.expect("asset settings --supersede", 0);
    site.open_finding_count(0).await;

    site.expect("sbom upload old.json --name firmware --version 1.4.1 --force", 0);
    site.expect("sbom upload new.json --name firmware --version 2.0", 0);
    site.open_finding_count(1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unmerged_branch_does_not_fix_the_main_branch() {
    let mut site = Site::start().await;
    site.home.set("PATH", &std::env::var("PATH").unwrap());

    for (step, version) in [("init -q -b main", "1.0.0"), ("checkout -q -b upgrade", "1.2.0")] {
        crate::baseline::project(&site.home, "repo", &[&format!("acme-parse@{version}")]);
        for arguments in [step, "add -A", "commit -qm change"] {
            git(&site.home, "repo", arguments);
        }

        let commit = git(&site.home, "repo", "rev-parse HEAD");
        site.expect(&format!("source add git.example/shop@{commit} --from repo"), 0);
    }
    site.open_finding_count(1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_watch_follows_its_tags() {
    let site = Site::start().await;
    site.registry.push("web", "latest", &layers("nothing").build());

    for (flags, follows) in [("", true), (" --watch=false", false), ("", false)] {
        site.expect(&format!("repo add {}/web{flags}", site.registry.host()), 0);

        let list = site.node.admin.get("/kedge/v1/repositories").await.ok();
        assert_eq!(list["repositories"][0]["follow_tags"], follows, "{list}");
    }
}
