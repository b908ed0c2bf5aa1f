//! Tests each feed's normalization.

use crate::support::{ALMA, KEV, advisories, gzip, osv_zip, read, tar, testdata, zip};
use kedge_artifact::advisory::{
    Advisory, FixState, Level, RangeKind, SeverityRank, SeverityScheme, Verdict,
};
use kedge_feeds::Item;

fn row<'a>(all: &'a [Advisory], id: &str, scope: &str) -> &'a kedge_artifact::advisory::Affected {
    let records = all.iter().filter(|a| a.vulnerability.id == id);
    records.flat_map(|record| &record.affected).find(|row| row.scope.label() == scope).unwrap()
}

#[test]
fn osv_ranges_versions_aliases_and_names() {
    let (all, report) =
        advisories("osv", "PyPI/all.zip", &osv_zip(&["PYSEC-2030-1", "PYSEC-2030-2"]));
    assert_eq!(all.len(), 2);
    let first = &all[0].vulnerability;
    assert_eq!(first.aliases, ["CVE-2030-1111", "GHSA-aaaa-bbbb-cccc"]);
    assert!(first.upstream.is_empty());
    assert_eq!(first.summary, "Header injection in Test.Pkg");
    assert_eq!(first.cwes, ["CWE-93"]);
    assert_eq!(first.references.len(), 1, "a script link is not a link");
    assert_eq!(first.severities.len(), 1, "a vector that cannot be read is no statement");
    assert_eq!(first.severities[0].score, Some(9.8));
    assert_eq!(first.severities[0].scheme, SeverityScheme::Cvss31);
    assert_eq!(first.severities[0].source, "pysec");
    let row = row(&all, "PYSEC-2030-1", "pypi");
    assert_eq!((row.package.as_str(), row.level), ("test-pkg", Level::Module));
    assert_eq!(row.ranges.len(), 2, "git ranges are left out");
    assert_eq!(row.ranges[1].last_affected.as_deref(), Some("2.1"));
    assert_eq!(row.versions, ["1.0", "1.1"]);
    assert_eq!(
        (row.fix.state, row.fix.versions.as_slice()),
        (FixState::Fixed, &["1.4".into()][..])
    );
    assert!(all[1].vulnerability.withdrawn.is_some());
    assert!(report.problems.iter().any(|p| p.code == "osv_ecosystem_unsupported"));
}

#[test]
fn go_symbols_and_semver_ranges() {
    let (all, _) = advisories("govulndb", "vulndb.zip", &osv_zip(&["GO-2030-0001"]));
    let row = row(&all, "GO-2030-0001", "go");
    assert_eq!(row.package, "stdlib");
    assert_eq!(row.ranges.len(), 2);
    assert!(row.ranges.iter().all(|range| range.kind == RangeKind::Semver));
    assert_eq!(row.qualifiers.imports[0].path, "net/url");
    assert_eq!(row.qualifiers.imports[0].symbols, ["Parse", "URL.Parse"]);
    assert!(row.qualifiers.architectures.is_empty() && row.qualifiers.platforms.is_empty());
}

#[test]
fn platform_specific_go_vulnerabilities() {
    let record = |imports: &str| {
        let text = String::from_utf8(testdata("osv/GO-2030-0001.json")).unwrap();
        let (start, end) = (text.find("[{\"path\"").unwrap(), text.rfind("}}]}").unwrap());
        let text = format!("{}[{imports}]{}", &text[..start], &text[end..]);
        let archive = zip(&[("ID/GO-2030-0001.json", text.as_bytes())]);
        let (all, _) = advisories("govulndb", "vulndb.zip", &archive);
        row(&all, "GO-2030-0001", "go").qualifiers.clone()
    };
    let windows = r#"{"path":"os","goos":["windows"],"goarch":["amd64","arm64"]}"#;
    let found = record(windows);
    assert_eq!((found.platforms, found.architectures.len()), (vec!["windows".to_owned()], 2));
    // One of the packages is affected on every platform.
    let found = record(&format!(r#"{windows},{{"path":"net","symbols":["Dial"]}}"#));
    assert_eq!((found.platforms.len(), found.architectures.len(), found.imports.len()), (0, 0, 2));
    // A partly invalid list widens the match and never narrows it.
    assert!(record(&format!(r#"{windows},{{"path":""}}"#)).imports.is_empty());
    let found = record(r#"{"path":"net","symbols":["Dial",1]}"#);
    assert!(found.imports[0].symbols.is_empty());
}

#[test]
fn errata_name_cves_as_upstream_and_the_module_of_modular_builds() {
    let record = testdata("osv/ALSA-2030_100.json");
    let archive = gzip(&tar(&[("r/advisories/almalinux8/A.json", &record)]));
    let (all, _) = advisories("alma", ALMA, &archive);
    let erratum = &all[0].vulnerability;
    assert_eq!(erratum.upstream, ["CVE-2030-3331", "CVE-2030-3332"]);
    assert!(erratum.aliases.is_empty());
    assert_eq!(erratum.severities[0].rank, SeverityRank::High);
    let modular = row(&all, "ALSA-2030:100", "almalinux:8");
    assert_eq!(modular.qualifiers.module.as_deref(), Some("nodejs:16"));
    assert_eq!(modular.level, Level::Binary);
    let plain = row(&all, "ALSA-2030:100", "almalinux:9");
    assert_eq!(plain.qualifiers.module.as_deref(), Some(""));
}

#[test]
fn bug_fix_errata_are_not_vulnerabilities() {
    let record = testdata("osv/ALSA-2030_100.json");
    let text = String::from_utf8(record).unwrap().replace("ALSA-2030:100", "ALBA-2030:100");
    let archive = |text: &str| gzip(&tar(&[("a.json", text.as_bytes())]));
    let (all, _) = advisories("alma", ALMA, &archive(&text));
    assert!(!all[0].affected.is_empty(), "this one names a CVE");
    let (all, _) = advisories("alma", ALMA, &archive(&text.replace("CVE-", "BUG-")));
    assert_eq!((all.len(), all[0].affected.len()), (1, 0));
}

#[test]
fn unmaintained_crates_are_negligible() {
    let (all, _) = advisories("osv", "crates.io/all.zip", &osv_zip(&["RUSTSEC-2030-0001"]));
    assert_eq!(all[0].vulnerability.severities[0].rank, SeverityRank::Negligible);
    assert_eq!(all[0].affected[0].fix.state, FixState::NotFixed);
}

#[test]
fn alpine_items_with_several_ids_and_not_affected_rows() {
    let (all, report) = advisories("alpine", "v3.19/main.json", &testdata("secdb-main.json"));
    assert_eq!(report.skipped, 0);
    let twice = row(&all, "CVE-2030-4001", "alpine:3.19");
    assert_eq!((twice.package.as_str(), twice.level), ("openssl", Level::Source));
    assert_eq!(twice.fix.versions, ["3.1.4-r1", "3.1.4-r6"]);
    let record = all.iter().find(|a| a.vulnerability.id == "CVE-2030-4001").unwrap();
    assert_eq!(record.vulnerability.aliases, ["XSA-77"]);
    assert_eq!(row(&all, "CVE-2030-4002", "alpine:3.19").verdict, Verdict::Affected);
    let never = row(&all, "CVE-2030-4003", "alpine:3.19");
    assert_eq!(never.verdict, Verdict::Unaffected);
    assert!(never.ranges.is_empty() && never.fix.versions.is_empty());
}

#[test]
fn an_alpine_repository_without_fixes_is_empty() {
    let text = br#"{"distroversion":"v3.3","reponame":"community","packages":null}"#;
    let (all, report) = advisories("alpine", "v3.3/community.json", text);
    assert_eq!((all.len(), report.problems.len()), (0, 0));
}

#[test]
fn debian_states_and_urgencies() {
    let (all, report) = advisories("debian", "tracker/data/json", &testdata("debian.json"));
    let check = |id: &str, scope: &str, verdict: Verdict, state: FixState| {
        let row = row(&all, id, scope);
        assert_eq!((row.verdict, row.fix.state), (verdict, state), "{id} {scope}");
    };
    check("CVE-2030-5001", "debian:12", Verdict::Affected, FixState::Fixed);
    check("CVE-2030-5001", "debian:11", Verdict::Unaffected, FixState::Unknown);
    check("CVE-2030-5001", "debian:13", Verdict::Affected, FixState::NotFixed);
    check("CVE-2030-5002", "debian:12", Verdict::Affected, FixState::NotFixed);
    check("CVE-2030-5002", "debian:13", Verdict::Affected, FixState::Deferred);
    check("CVE-2030-5002", "debian:11", Verdict::Affected, FixState::WontFix);
    check("CVE-2030-5002", "debian:10", Verdict::Affected, FixState::WontFix);
    check("TEMP-0000000-ABCDEF", "debian:12", Verdict::Affected, FixState::NotFixed);
    let first = all.iter().find(|a| a.vulnerability.id == "CVE-2030-5001").unwrap();
    assert_eq!(report.statements.skipped["undetermined"], 1);
    assert_eq!(first.vulnerability.severities[0].rank, SeverityRank::High);
    assert_eq!(first.affected[0].level, Level::Source);
    check("TEMP-0000000-ABCDEF", "debian:nosuchrelease", Verdict::Affected, FixState::NotFixed);
}

#[test]
fn unimportant_everywhere_is_negligible() {
    let text = br#"{"p":{"CVE-2030-1":{"releases":{}},
        "CVE-2030-7777":{"releases":{"bookworm":{"status":"open","urgency":"unimportant"}}}}}"#;
    let (all, _) = advisories("debian", "tracker/data/json", text);
    assert_eq!(all.len(), 1);
    assert_eq!(all[0].vulnerability.severities[0].rank, SeverityRank::Negligible);
}

#[test]
fn kev_and_epss() {
    let (items, _) = read("kev", KEV, &testdata("kev.json")).unwrap();
    let Item::Kev { cve, entry } = &items[0] else { panic!("{items:?}") };
    assert_eq!((cve.as_str(), entry.ransomware), ("CVE-2030-1111", true));
    assert_eq!(entry.added, "2030-01-05".parse().unwrap());
    for bytes in [testdata("epss.csv"), gzip(&testdata("epss.csv"))] {
        let (items, _) = read("epss", "epss_scores-current.csv.gz", &bytes).unwrap();
        let Item::Epss { cve, entry } = &items[0] else { panic!("{items:?}") };
        assert_eq!(
            (cve.as_str(), entry.score, entry.percentile),
            ("CVE-2030-1111", 0.9753, 0.9999)
        );
        assert_eq!(entry.date, "2030-01-07".parse().unwrap());
    }
}

/// Grafana's releases are not versions of its Go module, so its records mark all module versions as
/// affected.
#[test]
fn distinguishes_go_application_releases() {
    let record = r#"{"id":"GO-2030-9","affected":[{"package":{"ecosystem":"Go","name":"h.org/app"},
        "ranges":[{"type":"SEMVER","events":[{"introduced":"0"}]}],
        "ecosystem_specific":{"custom_ranges":[{"type":"ECOSYSTEM",
            "events":[{"introduced":"9.2.0"},{"fixed":"9.5.4"}]}]}}]}"#;
    let (all, _) =
        advisories("govulndb", "vulndb.zip", &zip(&[("ID/GO-2030-9.json", record.as_bytes())]));
    let found = row(&all, "GO-2030-9", "go");
    let [range, commits] = &found.ranges[..] else { panic!("{found:?}") };
    // A dependency at v1.9.2-0.20240101000000-abcdefabcdef may be any release.
    assert_eq!(commits.last_affected.as_deref(), Some("2.0.0-0"));
    assert_eq!(found.fix.versions, ["9.5.4"]);
    assert_eq!(
        (range.introduced.as_deref(), range.fixed.as_deref()),
        (Some("9.2.0"), Some("9.5.4"))
    );
    // A range for the module itself takes precedence.
    let versions =
        record.replace(r#"{"introduced":"0"}"#, r#"{"introduced":"0"},{"fixed":"1.0.1"}"#);
    let (all, _) =
        advisories("govulndb", "vulndb.zip", &zip(&[("ID/GO-2030-9.json", versions.as_bytes())]));
    assert_eq!(row(&all, "GO-2030-9", "go").ranges[0].fixed.as_deref(), Some("1.0.1"));
}

#[test]
fn github_ends_a_range_without_naming_a_fix() {
    let parse = |limit: &str| {
        let record = format!(
            r#"{{"id":"GHSA-aaaa-bbbb-cccc","affected":[{{"package":{{"ecosystem":"PyPI","name":"a"}},
            "ranges":[{{"type":"ECOSYSTEM","events":[{{"introduced":"1.0"}}]}}],
            "versions":["1.9","1.10","1.11"],
            "database_specific":{{"last_known_affected_version_range":"{limit}"}}}}]}}"#
        );
        let archive = zip(&[("GHSA-aaaa-bbbb-cccc.json", record.as_bytes())]);
        let (all, _) = advisories("osv", "PyPI/all.zip", &archive);
        let row = row(&all, "GHSA-aaaa-bbbb-cccc", "pypi").clone();
        assert_eq!((row.fix.state, row.fix.versions.len()), (FixState::NotFixed, 0));
        let range = &row.ranges[0];
        let ends = [&range.fixed, &range.last_affected].map(|end| end.as_deref().unwrap_or("-"));
        format!("{} {}", ends.join(" "), row.versions.join(","))
    };
    assert_eq!(parse("< 1.10"), "1.10 - 1.9");
    assert_eq!(parse("<= 1.10"), "- 1.10 1.9,1.10");
    for unusable in ["< next release", "< 1.0", ">= 1.10"] {
        assert_eq!(parse(unusable), "- - 1.9,1.10,1.11", "{unusable}");
    }
}

#[test]
fn parses_placeholder_versions() {
    let secdb = r#"{"packages":[{"pkg":{"name":"a","secfixes":{"None":["CVE-2030-1"],"1.2":["CVE-2030-2"]}}}]}"#;
    let (all, _) = advisories("secureos", "v1/secdb.json", secdb.as_bytes());
    let state = |id| row(&all, id, "secureos:rolling").fix.state;
    assert_eq!((state("CVE-2030-1"), state("CVE-2030-2")), (FixState::NotFixed, FixState::Fixed));
}

/// Covers vulnerabilities in code that is not built, or that affect only other systems.
#[test]
fn debian_notes_mark_packages_as_not_affected() {
    let verdict = |note: &str| {
        let tracker = format!(
            r#"{{"zlib":{{"CVE-2030-3":{{"releases":{{"bookworm":
                {{"status":"open","nodsa_reason":"ignored","nodsa":"{note}"}}}}}}}}}}"#
        );
        let (all, _) = advisories("debian", "tracker/data/json", tracker.as_bytes());
        row(&all, "CVE-2030-3", "debian:12").verdict
    };
    for note in [
        "contrib/minizip not built and src:zlib not producing binary packages",
        "Vulnerable code not built",
        "Only affects Windows NTFS",
        "Arm v7-M not a supported architecture",
    ] {
        assert_eq!(verdict(note), Verdict::Unaffected, "{note}");
    }
    for note in ["Minor issue", "Minor issue, fix along with the next DSA", ""] {
        assert_eq!(verdict(note), Verdict::Affected, "{note}");
    }
}

/// A module erratum lists builds for several minor releases, and each build has the fix.
#[test]
fn alma_lists_several_builds_of_a_package() {
    let entry = |name: &str, fixed: &str| {
        format!(
            r#"{{"package":{{"ecosystem":"AlmaLinux:8","name":"{name}"}},
                "ranges":[{{"type":"ECOSYSTEM","events":[{{"introduced":"0"}},{{"fixed":"{fixed}"}}]}}]}}"#
        )
    };
    let affected = [
        entry("conmon", "2:2.0.26-1.module_el8.6.0+2876+9ed4eae2"),
        entry("conmon", "2:2.0.26-1.module_el8.5.0+2614+87221ce8"),
        entry("podman", "3.0.1-7.module_el8.5.0+2614+87221ce8"),
    ];
    let record = format!(
        r#"{{"id":"ALSA-2030:7","summary":"Important: container-tools:3.0 security update",
            "related":["CVE-2030-7"],"affected":[{}]}}"#,
        affected.join(",")
    );
    let archive = gzip(&tar(&[("top/advisories/almalinux8/ALSA-2030:7.json", record.as_bytes())]));
    let (all, _) = advisories("alma", ALMA, &archive);
    let found: Vec<_> = all[0]
        .affected
        .iter()
        .map(|row| (row.package.as_str(), row.ranges[0].fixed.as_deref().unwrap()))
        .collect();
    let expect = [
        ("conmon", "2:2.0.26-1.module_el8.5.0+2614+87221ce8"),
        ("podman", "3.0.1-7.module_el8.5.0+2614+87221ce8"),
    ];
    assert_eq!(found, expect);
}

/// Drupal modules are in the Packagist export, and CPython is in osv.dev's Git export.
#[test]
fn finds_records_in_shared_exports() {
    let drupal = r#"{"id":"DRUPAL-CONTRIB-2030-1","aliases":["CVE-2030-8"],"affected":[{
        "package":{"ecosystem":"Packagist:https://packages.drupal.org/8","name":"drupal/token_bar"},
        "ranges":[{"type":"ECOSYSTEM","events":[{"introduced":"0"},{"fixed":"1.4.0"}]}]}]}"#;
    let archive = zip(&[("DRUPAL-CONTRIB-2030-1.json", drupal.as_bytes())]);
    let (all, _) = advisories("osv", "Packagist/all.zip", &archive);
    assert_eq!(row(&all, "DRUPAL-CONTRIB-2030-1", "packagist").package, "drupal/token_bar");
    let record = |id: &str, repository: &str| {
        format!(
            r#"{{"id":"{id}","affected":[{{"ranges":[{{"type":"GIT","repo":"{repository}",
                "events":[{{"introduced":"0"}},{{"fixed":"4df1b6d478020ac51c84467f47e42083f53adbad"}}]}}],
                "versions":["v3.12.0","v3.12.1","v3.13.0a1"]}}]}}"#
        )
    };
    let python = record("PSF-2030-1", "https://github.com/python/cpython");
    let other = record("CVE-2030-9", "https://github.com/example/other");
    let archive =
        zip(&[("PSF-2030-1.json", python.as_bytes()), ("CVE-2030-9.json", other.as_bytes())]);
    let (all, report) = advisories("osv", "PSF/all.zip", &archive);
    assert_eq!((all.len(), report.skipped), (1, 0));
    let found = row(&all, "PSF-2030-1", "cpe");
    assert_eq!((found.package.as_str(), found.versions.len()), ("python:python", 3));
}
