//! Local commands: no server, no network.

use crate::fixtures;
use crate::run::Home;
use std::fs;

fn scanned() -> Home {
    let home = Home::with_database();
    fixtures::docker_archive(&home.path("app.tar"));
    fixtures::oci_layout(&home.path("layout"));
    fixtures::directory(&home.path("tree"));
    home
}

#[test]
fn a_scan_lists_what_is_vulnerable_and_why() {
    let home = scanned();
    let run = home.ok(&["scan", "docker-archive:app.tar"]);
    for text in ["CVE-2030-0001", "CVE-2030-0002", "CVE-2030-0100", "Critical", "3.0.11-1", "KEV"] {
        assert!(run.stdout.contains(text), "{text}: {}", run.stdout);
    }
    assert!(!run.stdout.contains("CVE-2030-0003"), "{}", run.stdout);
    assert!(!run.stdout.contains('\u{1b}') && !run.stdout.contains('│'), "{}", run.stdout);
    assert!(
        run.stderr.contains("Cataloged packages: 2 packages [deb 1, python 1]"),
        "{}",
        run.stderr
    );
    let document = home.ok(&["scan", "app.tar", "-o", "json", "-q"]).json();
    assert_eq!(document["kind"], "ScanResult");
    assert_eq!(document["target"]["distro"], "debian:12");
    assert_eq!(document["sbom"]["packageCount"], 2);
    assert!(document["sbom"]["digest"].as_str().unwrap().starts_with("sha256:"));
    assert_eq!(document["generation"].as_str().unwrap().len(), 64);
    let findings = document["findings"].as_array().unwrap();
    let openssl = findings.iter().find(|f| f["vulnerability"] == "CVE-2030-0001").unwrap();
    assert_eq!(openssl["why"]["rule"], "distro_source");
    assert_eq!(openssl["why"]["searched_name"], "openssl");
    assert_eq!(openssl["package"]["name"], "libssl3");
}

#[test]
fn equal_content_gives_equal_bytes_from_everywhere() {
    let home = scanned();
    let first = home.ok(&["scan", "app.tar", "-q", "-o", "json"]).stdout;
    assert_eq!(first, home.ok(&["scan", "app.tar", "-q", "-o", "kedge-json"]).stdout);
    let layout = home.ok(&["scan", "oci:layout", "-q", "-o", "json"]).json();
    let archive: serde_json::Value = serde_json::from_str(&first).unwrap();
    assert_eq!(layout["findings"], archive["findings"]);
    assert_eq!(layout["target"]["imageId"], archive["target"]["imageId"]);
}

#[test]
fn gates_fail_with_2() {
    let home = scanned();
    let code = |flags: &[&str]| {
        let arguments: Vec<&str> = ["scan", "app.tar", "-q"].iter().chain(flags).copied().collect();
        home.run(&arguments).code
    };
    assert_eq!(code(&[]), 0);
    assert_eq!(code(&["--fail-on", "high"]), 2);
    assert_eq!(code(&["--fail-on", "CRITICAL"]), 2);
    assert_eq!(code(&["--fail-on-kev"]), 2);
    assert_eq!(code(&["--fail-on-policy"]), 2);
    let fixed = home.ok(&["scan", "app.tar", "--only-fixed", "-o", "json"]).json();
    assert_eq!(fixed["findings"].as_array().unwrap().len(), 2);
    assert_eq!(fixed["suppressed"][0]["rule"], "not_fixed");
    let states = ["scan", "app.tar", "--ignore-states", "fixed", "--fail-on", "high", "-q"];
    assert_eq!(home.run(&states).code, 0);
    let shown = home.ok(&["scan", "app.tar", "--only-fixed", "--show-suppressed"]).stdout;
    assert!(shown.contains("not_fixed") && shown.contains("CVE-2030-0002"), "{shown}");
}

#[test]
fn a_closed_pipe_skips_neither_the_gate_nor_the_reports() {
    let home = scanned();
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let scan = ["scan", "app.tar", "-q", "--fail-on", "high", "-o", "table", "-o", "json=a.json"];
    assert_eq!(home.command(&scan).stdout(writer).status().unwrap().code(), Some(2));
    assert!(home.path("a.json").exists());
}

#[test]
fn report_paths_start_at_the_root_of_the_repository() {
    let home = Home::with_database();
    fs::create_dir_all(home.path("shop/api")).unwrap();
    fs::write(home.path("shop/api/requirements.txt"), "django==3.2.0\n").unwrap();
    let uri = "/runs/0/results/0/locations/0/physicalLocation/artifactLocation/uri";
    let assert_path = |expected: &str| {
        let absolute = home.path("shop").display().to_string();
        for target in ["dir:shop/api", "shop/api/requirements.txt", &absolute] {
            for (format, field) in [("sarif", uri), ("gitlab", "/vulnerabilities/0/location/file")]
            {
                let report = home.ok(&["scan", target, "-o", format]).json();
                assert_eq!(report.pointer(field).unwrap(), expected, "{target} {format}");
            }
        }
    };
    assert_path("shop/api/requirements.txt");
    fs::create_dir(home.path("shop/.git")).unwrap();
    assert_path("api/requirements.txt");
    // `shop` is now a submodule.
    fs::create_dir(home.path(".git")).unwrap();
    assert_path("shop/api/requirements.txt");
}

#[test]
fn a_gitlab_report_names_the_image_of_the_default_branch() {
    let mut home = scanned();
    home.set("CS_DEFAULT_BRANCH_IMAGE", "registry.example.com/app:main");

    let report = home.ok(&["scan", "app.tar", "-o", "gitlab"]).json();
    let location = &report["vulnerabilities"][0]["location"];
    assert_eq!(location["default_branch_image"], "registry.example.com/app:main");
}

#[test]
fn other_programs_get_reports_in_their_formats() {
    let home = scanned();
    let report = |format: &str| home.ok(&["scan", "app.tar", "-q", "-o", format]);
    let sarif = report("sarif").json();
    let run = &sarif["runs"][0];
    let results = run["results"].as_array().unwrap();
    assert_eq!(results.len(), 3);
    for result in results {
        let index = usize::try_from(result["ruleIndex"].as_u64().unwrap()).unwrap();
        assert_eq!(run["tool"]["driver"]["rules"][index]["id"], result["ruleId"]);
        let uri = &result["locations"][0]["physicalLocation"]["artifactLocation"]["uri"];
        assert!(!uri.as_str().unwrap().starts_with('/'), "{uri}");
    }
    let gitlab = report("gitlab").json();
    assert_eq!(gitlab["scan"]["type"], "container_scanning");
    let openssl = gitlab["vulnerabilities"].as_array().unwrap();
    let openssl = openssl.iter().find(|found| found["identifiers"][0]["value"] == "CVE-2030-0001");
    let openssl = openssl.unwrap();
    assert_eq!(openssl["location"]["operating_system"], "debian:12");
    assert!(openssl["solution"].as_str().unwrap().contains("3.0.11-1"), "{openssl}");
    let junit = report("junit").stdout;
    assert!(junit.contains("failures=\"3\"") && junit.contains("CVE-2030-0001 High"), "{junit}");
    let cyclonedx = report("cyclonedx-json").json();
    let vulnerabilities = cyclonedx["vulnerabilities"].as_array().unwrap();
    assert_eq!(vulnerabilities.len(), 3);
    let reference = &vulnerabilities[0]["affects"][0]["ref"];
    let components = cyclonedx["components"].as_array().unwrap();
    assert!(components.iter().any(|component| component["bom-ref"] == *reference), "{reference}");
    let again = home
        .run_with(&["scan", "-", "-q", "-o", "json"], report("cyclonedx-json").stdout.as_bytes());
    assert_eq!(again.json()["findings"].as_array().unwrap().len(), 3, "it is still an SBOM");
    let xml = report("cyclonedx-xml").stdout;
    assert!(xml.contains("<vulnerabilities>") && xml.contains("CVE-2030-0001"), "{xml}");
}

#[test]
fn accepted_vulnerabilities_are_set_aside_with_their_reason() {
    let home = scanned();
    let lines = "CVE-2030-0001 until=2020-01-01\nCVE-2030-0002 libssl3 # not reachable\nPYSEC-2030-1 other\n";
    fs::write(home.path(".kedgeignore"), lines).unwrap();
    let run = home.ok(&["scan", "app.tar", "-o", "json"]);
    assert!(
        run.stderr.contains(".kedgeignore:1: the entry for CVE-2030-0001 has expired"),
        "{}",
        run.stderr
    );
    let document = run.json();
    assert_eq!(document["findings"].as_array().unwrap().len(), 2);
    assert_eq!(document["suppressed"][0]["rule"], "ignore_file");
    assert_eq!(document["suppressed"][0]["reason"], ".kedgeignore:2 not reachable");
    fs::write(home.path("mine"), "CVE-1 a b").unwrap();
    let bad = home.run(&["scan", "app.tar", "--ignore-file", "mine"]);
    assert!(bad.code == 1 && bad.stderr.contains("mine:1: unexpected 'b'"), "{bad:?}");
    let severe = home.ok(&["scan", "app.tar", "--severity", "critical", "-o", "json=-"]).json();
    assert!(severe["findings"].as_array().unwrap().iter().all(|f| f["severity"] == "critical"));
}

#[test]
fn rules_of_grype_ignore_what_meets_all_their_conditions() {
    let home = scanned();
    fs::write(home.path("mine"), "CVE-2030-0002").unwrap();
    let scan = |settings: &str, more: &[&str]| {
        fs::write(home.path("grype.yaml"), settings).unwrap();
        let flags = ["scan", "app.tar", "-o", "json", "--ignore-file", "grype.yaml"];
        home.run(&[&flags[..], more].concat())
    };
    for (rule, count, warning) in [
        ("vulnerability: CVE-2030-0001", 1, ""),
        ("{vulnerability: CVE-2030-0001, package: {name: other}}", 0, ""),
        ("vulnerability: CVE-2030-0100", 1, ""),
        ("{vulnerability: CVE-2030-0100, include-aliases: false}", 0, ""),
        ("fix-state: not-fixed", 1, ""),
        ("package: {name: 'libssl.*', version: 3.0.9-1, type: deb}", 2, ""),
        ("package: {name: libssl}", 0, ""),
        ("package: {name: libssl3, version: '3'}", 0, ""),
        ("package: {language: python, location: '/usr/lib/**'}", 1, ""),
        ("package: {location: '/usr/lib/*'}", 0, ""),
        ("{vulnerability: CVE-2030-0001, namespace: x}", 0, "'namespace' is not supported"),
        ("{fix-state: fixed, package: libssl3}", 0, "'package' is not supported"),
        ("package: {name: '('}", 0, "is not a valid pattern"),
        ("reason: none", 0, "it has no condition"),
    ] {
        let run = scan(&format!("ignore:\n  - {rule}\n"), &[]);
        assert!(run.code == 0 && run.stderr.contains(warning), "{rule}: {run:?}");
        assert_eq!(run.json()["findings"].as_array().unwrap().len(), 3 - count, "{rule}");
    }
    let settings = "quiet: true\nignore:\n- vulnerability: CVE-2030-0001\n  reason: not used\n";
    let both = scan(settings, &["--ignore-file", "mine"]);
    assert!(both.stderr.contains("the setting 'quiet' is ignored"), "{both:?}");
    assert_eq!(both.json()["findings"].as_array().unwrap().len(), 1);
    assert!(both.stdout.contains("grype.yaml, rule 1 not used"), "{both:?}");
    let ours = scan("# accepted\nCVE-2030-0001  # see: ticket 12\n", &[]);
    assert_eq!(ours.json()["findings"].as_array().unwrap().len(), 2, "{ours:?}");
    let bad = scan("ignore: all", &[]);
    assert!(bad.code == 1 && bad.stderr.contains("'ignore' must be a list"), "{bad:?}");
}

#[test]
fn secrets_are_listed_and_fail_a_gate() {
    let home = scanned();
    let key = format!("aws_secret_access_key = AKIA{}\n", "Q3EGRIPZ7W2XKJ5T");
    fs::write(home.path("tree/.env"), key).unwrap();
    let run = home.ok(&["scan", "dir:tree", "--secrets"]);
    assert!(run.stdout.contains("SECRET") && run.stdout.contains(".env:1"), "{run:?}");
    let gate = home.run(&["scan", "dir:tree", "--fail-on-secrets"]);
    assert!(gate.code == 2 && gate.stderr.contains("1 secret"), "{gate:?}");
    fs::remove_file(home.path("tree/.env")).unwrap();
    let reported = home.ok(&["scan", "dir:tree", "--fail-on-secrets"]).stdout;
    assert!(reported.contains("advisory_data_missing"), "not what this gate is about: {reported}");
    home.ok(&["sbom", "generate", "app.tar", "-o", "spdx-json=app.spdx.json"]);
    let blind = home.run(&["scan", "app.spdx.json", "--fail-on-secrets"]);
    assert!(blind.code == 1 && blind.stdout.contains("(secrets_not_searched)"), "{blind:?}");
}

#[test]
fn a_mistyped_path_is_no_image() {
    let home = scanned();
    for path in ["ap.tar", "no.json", "./x", "app.tar.gz"] {
        let run = home.run(&["scan", path]);
        assert!(run.stderr.contains("does not exist"), "{path}: {run:?}");
    }
}

#[test]
fn gaps_are_reported_and_do_not_pass_a_gate() {
    let home = scanned();
    fs::remove_dir_all(home.path("tree/var")).unwrap();
    fs::remove_dir_all(home.path("tree/usr")).unwrap();
    let run = home.ok(&["scan", "dir:tree"]);
    assert!(run.stdout.contains("no vulnerabilities found in what could be checked"), "{run:?}");
    assert!(run.stdout.contains("NOT CHECKED: no advisory data for npm"), "{run:?}");
    let gate = home.run(&["scan", "dir:tree", "--fail-on", "high"]);
    assert_eq!(gate.code, 1, "{gate:?}");
    assert!(gate.stderr.contains("[scan_incomplete]"), "{gate:?}");
    home.ok(&["scan", "dir:tree", "--fail-on", "high", "--allow-incomplete"]);
    let document = home.ok(&["scan", "dir:tree", "-o", "json"]).json();
    assert_eq!(document["problems"][0]["code"], "advisory_data_missing");
    fs::create_dir(home.path("empty")).unwrap();
    let empty = home.ok(&["scan", "dir:empty"]).stdout;
    assert_eq!(empty, "no packages were found, so there was nothing to check\n");
}

#[test]
fn catalogers_are_listed_with_what_they_read() {
    let home = Home::new();
    let table = home.ok(&["sbom", "catalogers"]).stdout;
    assert!(table.starts_with("NAME") && table.contains("mix.lock, rebar.lock"), "{table}");
    let document = home.ok(&["sbom", "catalogers", "-o", "json"]).json();
    assert_eq!(document["kind"], "CatalogerList");
    let items = document["items"].as_array().unwrap();
    let reads =
        |name: &str| items.iter().find(|item| item["name"] == name).unwrap()["reads"].clone();
    assert_eq!(reads("dpkg"), "installed");
    assert_eq!(reads("hex"), "declared");
    assert_eq!(reads("sbom-file"), "on-request");
    assert_eq!(reads("binary"), "installed");
}

#[test]
fn sboms_travel_through_formats_and_pipes() {
    let home = scanned();
    let native = home.ok(&["sbom", "generate", "app.tar"]).stdout;
    assert_eq!(native, home.ok(&["sbom", "generate", "app.tar", "-o", "json"]).stdout);
    let piped = home.run_with(&["scan", "-", "-o", "json", "-q"], native.as_bytes());
    assert_eq!(piped.code, 0, "{piped:?}");
    let direct = home.ok(&["scan", "app.tar", "-o", "json", "-q"]).json();
    assert_eq!(piped.json()["findings"], direct["findings"]);
    let both = [
        "sbom",
        "generate",
        "app.tar",
        "-o",
        "cyclonedx-json=a.cdx.json",
        "-o",
        "spdx-json=a.spdx.json",
    ];
    assert_eq!(home.ok(&both).stdout, "");
    for file in ["a.cdx.json", "a.spdx.json"] {
        let found = home.ok(&["scan", file, "-o", "csv"]).stdout;
        assert!(found.contains("CVE-2030-0001") && found.contains("PYSEC-2030-1"), "{found}");
    }
    let converted = home.ok(&["sbom", "convert", "a.cdx.json", "-o", "spdx-json"]).json();
    assert_eq!(converted["spdxVersion"], "SPDX-2.3");
    fs::write(home.path("old.json"), &native).unwrap();
    fs::write(home.path("new.json"), native.replace("3.2.0", "3.2.9")).unwrap();
    assert_eq!(home.ok(&["sbom", "diff", "old.json", "old.json"]).stdout, "no difference\n");
    let diff = home.run(&["sbom", "diff", "old.json", "new.json", "--fail-on-change"]);
    assert_eq!(diff.code, 2, "{diff:?}");
    assert!(diff.stdout.contains("changed") && diff.stdout.contains("3.2.9"), "{diff:?}");
}

#[test]
fn bad_input_is_named() {
    let home = scanned();
    fs::write(home.path("cut.tar"), &fs::read(home.path("app.tar")).unwrap()[..700]).unwrap();
    fs::write(home.path("text.txt"), "hello").unwrap();
    fs::write(home.path("wrong.json"), "{\"a\":1}").unwrap();
    fs::write(home.path("policy.json"), "{\"id\":\"x\",\"nmae\":\"y\"}").unwrap();
    let check = |arguments: &[&str], code: i32, text: &str| {
        let run = home.run(arguments);
        assert_eq!(run.code, code, "{arguments:?}: {run:?}");
        assert!(run.stderr.contains(text), "{arguments:?}: {run:?}");
        assert_eq!(run.stdout, "", "{arguments:?}");
    };
    check(&["scan", "./gone"], 3, "does not exist");
    check(&["scan", "sbom:gone.json"], 3, "does not exist");
    check(&["scan", "docker-archive:app.tar:other:9"], 3, "no image 'other:9'");
    check(&["scan", "docker-archive:cut.tar"], 1, "cut.tar");
    check(
        &["scan", "./cut.tar"],
        1,
        "neither an OCI archive nor a Docker archive; the file is not a valid tar archive",
    );
    check(&["scan", "wrong.json"], 1, "[sbom_unreadable]");
    check(&["scan", "app.tar", "--policy", "policy.json"], 1, "[policy_invalid]");
    check(&["scan", "app.tar", "--policy", "gone.json"], 3, "gone.json");
    check(&["scan", "127.0.0.1:1/app:1"], 6, "[registry_unreachable]");
    check(&["policy", "lint", "policy.json"], 1, "nmae");
    check(&["explain", "CVE-1-1", "--in", "wrong.json"], 1, "not a scan result");
    check(&["scan", "app.tar", "--max-db-age", "0s", "-o", "json=out.json"], 1, "[database_stale]");
    assert_eq!(home.run(&["policy", "init"]).code, 0);
    let text = home.run(&["scan", "text.txt", "--fail-on", "high"]);
    assert!(text.code == 1 && text.stdout.contains("(file_not_recognized)"), "{text:?}");
}

#[test]
fn a_damaged_or_utf16_sbom_is_not_a_target_without_packages() {
    let home = scanned();
    let sbom = home.ok(&["sbom", "generate", "app.tar", "-o", "cyclonedx-json"]).stdout;
    fs::write(home.path("logged.cdx.json"), format!("INFO scanning\n{sbom}")).unwrap();
    let run = home.run(&["scan", "logged.cdx.json", "--fail-on", "high"]);
    assert!(run.code == 1 && run.stderr.contains("[sbom_unreadable]"), "{run:?}");

    // PowerShell redirects output like this.
    let wide = format!("\u{feff}{sbom}");
    let bytes: Vec<u8> = wide.encode_utf16().flat_map(u16::to_le_bytes).collect();
    fs::write(home.path("wide.cdx.json"), bytes).unwrap();
    assert_eq!(home.run(&["scan", "wide.cdx.json", "--fail-on", "high"]).code, 2);
}

#[test]
fn a_policy_file_is_evaluated() {
    let home = scanned();
    let policy = home.ok(&["policy", "init"]).stdout;
    fs::write(home.path("policy.json"), policy).unwrap();
    home.ok(&["policy", "lint", "policy.json"]);
    let run = home.run(&["scan", "app.tar", "--policy", "policy.json", "--fail-on-policy"]);
    assert_eq!(run.code, 2, "{run:?}");
    assert!(run.stdout.contains("policy: fail (stop)"), "{run:?}");
    let spec = home.ok(&["policy", "spec", "vulnerabilities", "--local", "-o", "name"]).stdout;
    assert!(spec.lines().all(|line| line == "vulnerabilities") && !spec.is_empty());
}

#[test]
fn the_database_is_kept_exported_and_imported() {
    let home = Home::new();
    let none = home.run(&["db", "status"]);
    assert_eq!(none.code, 1, "{none:?}");
    assert!(none.stderr.contains("[database_missing]") && none.stderr.contains("db update"));
    assert!(!home.path(".cache").exists(), "looking must not create folders");
    fixtures::mirror(&home.path("mirror"));
    home.ok(&["db", "update", "--mirror", "mirror"]);
    let status = home.ok(&["db", "status", "-o", "json"]).json();
    let groups: Vec<&str> =
        status["items"].as_array().unwrap().iter().map(|g| g["group"].as_str().unwrap()).collect();
    assert!(groups.contains(&"debian:12") && groups.contains(&"pypi"), "{groups:?}");
    assert_eq!(home.run(&["db", "check", "--mirror", "mirror"]).code, 0);
    home.ok(&["db", "export", "old.kdb"]);
    fixtures::advisory(&home.path("mirror"), "PYSEC-2030-2", "flask");
    assert_eq!(home.run(&["db", "check", "--mirror", "mirror"]).code, 100);
    assert_eq!(home.run(&["db", "search", "--pkg", "flask"]).code, 3);
    home.ok(&["db", "update", "--mirror", "mirror"]);
    assert!(home.ok(&["db", "search", "--pkg", "flask"]).stdout.contains("PYSEC-2030-2"));
    assert!(home.ok(&["db", "search", "cve-2030-0100"]).stdout.contains(">= 3.0, < 3.2.5"));
    let older = home.run(&["db", "import", "old.kdb"]);
    assert_eq!(older.code, 1, "{older:?}");
    assert!(older.stderr.contains("older"), "{older:?}");
    home.ok(&["db", "import", "old.kdb", "--force"]);
    let mut damaged = fs::read(home.path("old.kdb")).unwrap();
    let middle = damaged.len() / 2;
    damaged[middle] ^= 1;
    fs::write(home.path("bad.kdb"), damaged).unwrap();
    assert_eq!(home.run(&["db", "import", "bad.kdb", "--force"]).code, 1);
    assert_eq!(home.run(&["db", "import", "gone.kdb"]).code, 3);
    let absent = home.run(&["db", "update", "--mirror", "tree"]);
    assert_eq!(absent.code, 3, "{absent:?}");
    assert_eq!(home.run(&["db", "update", "--driver", "nvdd"]).code, 64);
    assert_eq!(home.run(&["db", "update", "--offline", "--mirror", "http://127.0.0.1:1"]).code, 64);
    assert!(home.ok(&["db", "providers", "-o", "name"]).stdout.contains("debian"));
}

#[test]
fn explain_prints_the_match_details() {
    let home = scanned();
    home.ok(&["scan", "app.tar", "--only-fixed", "-o", "json=result.json"]);
    let found = home.ok(&["explain", "CVE-2030-0001", "--in", "result.json"]).stdout;
    assert!(
        found.contains("openssl in debian:12") && found.contains("3.0.9-1 by deb rules"),
        "{found}"
    );
    let suppressed = home.ok(&["explain", "CVE-2030-0002", "--in", "result.json"]).stdout;
    assert!(suppressed.contains("not_fixed"), "{suppressed}");
    let other = home.run(&["explain", "CVE-2030-0003", "--in", "result.json"]);
    assert_eq!(other.code, 3);
    assert!(other.stderr.contains("no row matches a package"), "{other:?}");
}

#[test]
fn output_is_for_terminals_only_where_there_is_one() {
    let home = scanned();
    let forced = home.ok(&["scan", "app.tar", "--color", "always"]).stdout;
    assert!(forced.contains("\u{1b}[") && forced.contains("Critical"), "{forced}");
    let mut quiet = Home::with_database();
    fixtures::docker_archive(&quiet.path("app.tar"));
    quiet.set("CLICOLOR_FORCE", "1");
    assert!(quiet.ok(&["scan", "app.tar"]).stdout.contains("\u{1b}["));
    quiet.set("NO_COLOR", "1");
    assert!(!quiet.ok(&["scan", "app.tar"]).stdout.contains("\u{1b}["));
    let events = home.ok(&["scan", "app.tar", "--progress", "json", "-o", "csv"]).stderr;
    for line in events.lines() {
        let event: serde_json::Value = serde_json::from_str(line).unwrap();
        assert!(event["event"].is_string(), "{line}");
    }
    assert_eq!(home.ok(&["scan", "app.tar", "-q"]).stderr, "");
}

#[test]
fn supplier_vex_statements_are_applied() {
    let home = scanned();
    let write = |name: &str, product: &str| {
        let text = format!(
            r#"{{"@context":"https://openvex.dev/ns/v0.2.0","@id":"d","author":"supplier",
                "statements":[{{"vulnerability":"CVE-2030-0002","status":"not_affected",
                "products":["{product}"]}}]}}"#
        );
        fs::write(home.path(name), text).unwrap();
    };
    write("fits.json", "pkg:deb/debian/libssl3");
    write("other.json", "pkg:npm/left-pad");
    write("nothing.json", "Our Product");
    let scan = |document: &str| home.run(&["scan", "app.tar", "-o", "json", "--vex", document]);
    let run = scan("fits.json");
    let taken = run.json()["suppressed"][0].clone();
    assert_eq!((&taken["rule"], run.code), (&"vex_not_affected".into(), 0), "{run:?}");
    assert!(!run.stderr.contains("no VEX statement applies"), "{run:?}");
    let run = scan("other.json");
    assert!(run.stderr.contains("no VEX statement applies"), "{run:?}");
    let problems = run.json()["problems"].to_string();
    assert!(problems.contains("vex_not_applied"), "{problems}");
    let run = scan("nothing.json");
    assert_eq!(run.code, 1);
    assert!(run.stderr.contains("none of its statements can apply"), "{run:?}");
}

#[test]
fn development_packages_are_checked_on_request() {
    let home = Home::with_database();
    let lock = r#"{"default": {"idna": {"version": "==3.7"}},
        "develop": {"django": {"version": "==3.2.0"}}}"#;
    fs::create_dir(home.path("tree")).unwrap();
    fs::write(home.path("tree/Pipfile.lock"), lock).unwrap();
    let line = "1 development package not checked; use --dev to include them";
    let table = home.ok(&["scan", "dir:tree", "--fail-on", "low"]);
    assert!(table.stdout.contains(line) && !table.stdout.contains("PYSEC"), "{table:?}");
    let sarif = home.ok(&["scan", "dir:tree", "-o", "sarif"]);
    assert!(sarif.stderr.contains(line), "{sarif:?}");
    let result = home.ok(&["scan", "dir:tree", "-o", "json=result.json", "-o", "table"]);
    assert_eq!(result.stdout.matches(line).count() + result.stderr.matches(line).count(), 1);
    let explained = home.run(&["explain", "PYSEC-2030-1", "--in", "result.json"]);
    assert!(explained.code != 0 && explained.stderr.contains("--dev"), "{explained:?}");
    let document = fs::read_to_string(home.path("result.json")).unwrap();
    assert!(document.contains("\"developmentNotJudged\": 1"), "{document}");
    let evaluated = home.run(&["scan", "dir:tree", "--dev", "--fail-on", "low"]);
    assert_eq!(evaluated.code, 2);
    assert!(
        evaluated.stdout.contains("CVE-2030-0100") && !evaluated.stdout.contains(line),
        "{evaluated:?}"
    );
    // An SBOM keeps the development flag of the package.
    home.ok(&["sbom", "generate", "dir:tree", "-o", "cyclonedx-json=tree.json"]);
    let scan = home.ok(&["scan", "tree.json", "--fail-on", "low"]);
    assert!(scan.stdout.contains(line), "{scan:?}");
}

#[test]
fn paths_are_left_out_on_request() {
    let home = scanned();
    let json = |flags: &[&str]| {
        let command = ["sbom", "generate", "dir:tree", "-o", "kedge-json"];
        let arguments: Vec<&str> = command.iter().chain(flags).copied().collect();
        home.ok(&arguments)
    };
    let names = |run: &crate::run::Run| {
        let document = run.json();
        let packages = document["packages"].as_array().unwrap().iter();
        packages.map(|it| it["name"].as_str().unwrap().to_owned()).collect::<Vec<_>>().join(" ")
    };
    assert!(names(&json(&[])).contains("left"));
    let run = json(&["--exclude", "./app", "--exclude", "nothing"]);
    assert!(!names(&run).contains("left"), "{run:?}");
    assert!(run.stderr.contains("--exclude 'nothing' matches nothing"), "{run:?}");
    assert!(!run.stderr.contains("'./app' matches"), "{run:?}");
    assert!(run.stdout.contains("excluded paths: ./app, nothing"), "{run:?}");
    // An image keeps its distribution even if `/etc` is excluded.
    let run = home.ok(&["scan", "app.tar", "--exclude", "/etc", "--exclude", "**/*.dist-info"]);
    assert!(run.stdout.contains("excluded paths: /etc, **/*.dist-info"), "{run:?}");
    assert!(run.stdout.contains("CVE-2030-0001") && !run.stdout.contains("PYSEC"), "{run:?}");
    assert_eq!(home.run(&["scan", "app.tar", "--exclude", "a["]).code, 64);
}

#[test]
fn a_file_with_the_name_of_an_sbom_never_passes_without_packages() {
    let home = scanned();
    for (name, text) in
        [("bom.xml", ""), ("app.spdx", "INFO done"), ("sbom-app.json", "<html>502</html>")]
    {
        fs::write(home.path(name), text).unwrap();
        let run = home.run(&["scan", name, "--fail-on", "high"]);
        assert!(run.code == 1 && run.stderr.contains("[sbom_unreadable]"), "{run:?}");
    }
    fs::write(home.path("out"), "\u{feff}{\"bomFormat\": \"CycloneDX\", \"specVersion\": \"1.6\"}")
        .unwrap();
    let run = home.run(&["scan", "out", "--fail-on", "high"]);
    assert!(run.code == 1 && run.stderr.contains("--allow-incomplete=sbom_empty"), "{run:?}");
}

#[test]
fn a_lock_file_is_scanned_by_its_path() {
    let home = scanned();
    let lock = r#"{"lockfileVersion": 3, "packages": {"node_modules/ms": {"version": "2.1.3"}}}"#;
    fs::write(home.path("package-lock.json"), lock).unwrap();
    let sbom = home.ok(&["sbom", "generate", "package-lock.json", "-o", "cyclonedx-json"]).stdout;
    assert!(sbom.contains("pkg:npm/ms@2.1.3"), "{sbom}");
}

#[test]
fn file_names_stay_text_in_markdown() {
    let home = Home::with_database();
    let directory = home.path("app/<img src=x>[click](javascript:x)");
    fs::create_dir_all(&directory).unwrap();
    fs::write(directory.join("requirements.txt"), "django==3.1\n").unwrap();
    fs::write(directory.join("package-lock.json"), "{").unwrap();

    let markdown = home.run(&["scan", "dir:app", "--offline", "-o", "markdown"]).stdout;
    assert!(markdown.contains("img src"), "{markdown}");
    for markup in [" <img", "/<img", "[click]("] {
        assert!(!markdown.contains(markup), "{markdown}");
    }
}

#[test]
fn only_the_piped_default_output_has_the_package_before_each_severity() {
    let home = Home::with_database();
    fixtures::docker_archive(&home.path("app.tar"));
    let critical_row = |arguments: &[&str]| {
        let text = home.ok(arguments).stdout;
        assert!(text.contains("\nLayer 1 of 1"), "{text}");

        let line = text.lines().find(|line| line.contains("Critical")).unwrap();
        line.to_lowercase().split_whitespace().take(3).collect::<Vec<_>>().join(" ")
    };

    assert_eq!(critical_row(&["scan", "app.tar"]), "django 3.2.0 critical");
    assert_eq!(critical_row(&["scan", "app.tar", "-o", "grouped"]), "critical cve-2030-0100 3.2.5");
}
