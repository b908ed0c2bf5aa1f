//! Tests the parsers for distribution feeds.

use crate::support::{
    AMAZON, Builder, OSV, VEX, add, advisories, distributions, distro, open, plain_documents,
    testdata, ubuntu,
};
use kedge_artifact::advisory::{
    Advisory, AdvisorySource, Affected, Level, SeverityRank, Verdict, VulnerabilityStatus,
};
use kedge_artifact::time::Timestamp;

/// Formats each row of a record as one line: scope, package, level, verdict or fix state, ranges.
fn rows(all: &[Advisory], id: &str) -> Vec<String> {
    let records = all.iter().filter(|a| a.vulnerability.id == id);
    let mut lines: Vec<String> = records.flat_map(|a| &a.affected).map(line).collect();
    lines.sort();
    lines
}

fn line(row: &Affected) -> String {
    let said = match row.verdict {
        Verdict::Affected => format!("{:?}", row.fix.state),
        Verdict::Unaffected => "Clean".to_owned(),
        Verdict::UnderInvestigation => "Undecided".to_owned(),
    };
    let mut line = format!("{} {} {said}", row.scope.label(), row.package);
    for range in &row.ranges {
        let bound = |sign: &str, bound: &Option<String>| {
            bound.as_ref().map(|version| format!(" {sign}{version}")).unwrap_or_default()
        };
        line += &bound(">=", &range.introduced);
        line += &bound("<", &range.fixed);
        line += &bound("<=", &range.last_affected);
    }
    for architecture in &row.qualifiers.architectures {
        line += &format!(" {architecture}");
    }
    if let Some(module) = row.qualifiers.module.as_ref().filter(|module| !module.is_empty()) {
        line += &format!(" [{module}]");
    }
    line
}

fn record<'a>(all: &'a [Advisory], id: &str) -> &'a Advisory {
    all.iter().find(|a| a.vulnerability.id == id).unwrap()
}

fn day(text: &str) -> Option<Timestamp> {
    Some(text.parse().unwrap())
}

#[test]
fn every_document_is_read_as_it_is_published() {
    for (plain, packed) in plain_documents().into_iter().zip(distributions()) {
        let (driver, document, bytes) = packed;
        let (all, report) = advisories(driver, document, &bytes);
        assert!(!all.is_empty() && report.skipped == 0, "{driver} {document}: {report:?}");
        assert_eq!(advisories(driver, document, &plain.2).0, all, "{driver}");
    }
}

/// Parses a feed's test document.
fn read(driver: &str) -> Vec<Advisory> {
    let mut documents = plain_documents().into_iter();
    let (driver, document, bytes) = documents.find(|(name, _, _)| *name == driver).unwrap();
    advisories(driver, document, &bytes).0
}

#[test]
fn rolling_secdb_has_one_release() {
    let all = read("wolfi");
    assert_eq!(rows(&all, "CVE-2030-4101"), ["wolfi:rolling openssl Fixed <3.1.4-r1"]);
    assert_eq!(rows(&all, "CVE-2030-4102"), ["wolfi:rolling openssl Clean"]);
}

#[test]
fn ubuntu_pro_fixes_affect_the_base_release() {
    let names = ["UBUNTU-CVE-2030-7001", "UBUNTU-CVE-2030-7002", "USN-9001-1"];
    let (all, _) = advisories("ubuntu", OSV, &ubuntu(&names));
    assert_eq!(all.len(), 2, "notices are no records");
    let expect = [
        "ubuntu:18.04 netty WontFix <1:4.1.7-4ubuntu0.1+esm3",
        "ubuntu:18.04+esm netty Fixed <1:4.1.7-4ubuntu0.1+esm3",
        "ubuntu:22.04 netty Fixed <1:4.1.48-4ubuntu0.1",
        "ubuntu:24.04 netty Unknown",
    ];
    assert_eq!(rows(&all, "CVE-2030-7001"), expect);
    let netty = record(&all, "CVE-2030-7001");
    assert_eq!(netty.vulnerability.aliases, ["UBUNTU-CVE-2030-7001"]);
    assert_eq!(netty.vulnerability.severities.len(), 2, "a repeated vector counts once");
    assert!(netty.vulnerability.withdrawn.is_none(), "not written anew is not taken back");
    let jammy = netty.affected.iter().find(|r| r.scope == distro("ubuntu", "22.04")).unwrap();
    assert_eq!(jammy.fix.advisory, "USN-9001-1");
    assert_eq!(jammy.fix.available, day("2030-05-09T16:43:06Z"));
    let rejected = record(&all, "CVE-2030-7002");
    assert_eq!(rejected.vulnerability.status, VulnerabilityStatus::Rejected);
}

#[test]
fn ubuntu_statements_mark_wont_fix() {
    let (all, report) = advisories("ubuntu", VEX, &ubuntu(&["CVE-2030-7001"]));
    let expect = [
        "ubuntu:14.04 netty Clean",
        // Analyzed for Ubuntu Pro, which has the same code.
        "ubuntu:20.04 netty-3.9 Clean",
        "ubuntu:24.04 netty WontFix <=1:4.1.48-10",
        "ubuntu:24.04 netty-3.9 NotFixed <=3.9.9",
    ];
    assert_eq!(rows(&all, "CVE-2030-7001"), expect);
    assert_eq!(report.statements.skipped["unknown_release"], 1);
}

#[test]
fn red_hat_streams_states_and_modules() {
    let all = read("rhel");
    let expect = [
        "rhel:7 glibc WontFix <0:2.17-326.el7_9.3",
        "rhel:7+els glibc Fixed <0:2.17-326.el7_9.3",
        "rhel:8 glibc WontFix",
        "rhel:8 nodejs Fixed <1:16.20.2-8.module+el8.10.0+1+ab [nodejs:16]",
        "rhel:9 compat-glibc Deferred",
        "rhel:9 glibc Fixed <0:2.34-60.el9_2.7",
        "rhel:9 glibc Fixed >=0:2.34-83 <0:2.34-83.el9_3.7",
        "rhel:9 musl Undecided",
        "rhel:9 shim Clean",
        "rhel:9.0+eus glibc Fixed <0:2.34-28.el9_0.6",
    ];
    assert_eq!(rows(&all, "CVE-2030-8001"), expect);
    let glibc = record(&all, "CVE-2030-8001");
    assert!(glibc.affected.iter().all(|row| row.level == Level::Source));
    let second = glibc.affected.iter().find(|r| r.fix.advisory == "RHSA-2030:8002").unwrap();
    assert_eq!(second.fix.versions, ["0:2.34-83.el9_3.7"]);
    assert_eq!(second.fix.available, day("2030-02-02T10:00:00Z"));
    assert_eq!(glibc.vulnerability.severities[0].rank, SeverityRank::High);
    assert_eq!(glibc.vulnerability.cwes, ["CWE-787"]);
}

#[test]
fn oracle_architectures_modules_and_live_patches() {
    let all = read("oracle");
    assert_eq!(all.len(), 2, "live patches are left out");
    let expect = [
        "oracle:7 rsyslog Fixed <0:8.24.0-57.0.1.el7_9.3 x86_64",
        "oracle:7 rsyslog Fixed <0:8.24.0-57.0.4.el7_9.3 aarch64",
        "oracle:7 rsyslog-doc Fixed <0:8.24.0-57.0.4.el7_9.3",
    ];
    assert_eq!(rows(&all, "ELSA-2030-9001"), expect);
    let expect = ["oracle:8 nodejs Fixed <1:16.20.2-2.module+el8.8.0+90038+cd [nodejs:16]"];
    assert_eq!(rows(&all, "ELSA-2030-9002"), expect);
    let erratum = &record(&all, "ELSA-2030-9002").vulnerability;
    assert_eq!(erratum.upstream, ["CVE-2030-9002", "CVE-2030-9003"]);
    assert_eq!(erratum.severities[0].rank, SeverityRank::Medium);
    let first = &record(&all, "ELSA-2030-9001").vulnerability;
    assert_eq!(first.summary, "rsyslog security update (IMPORTANT)");
    assert_eq!(first.severities[1].score, Some(8.1));
}

#[test]
fn suse_base_release_inherits_extended_support_fixes() {
    let all = read("sles");
    let expect = [
        "sles:15.1 krb5 Fixed <0:1.15.2-6.9",
        "sles:15.1+ltss krb5 Fixed <0:1.15.2-6.9",
        "sles:15.2 krb5 Fixed <0:1.16.3-3.15.1",
        "sles:15.2 python3-cryptography Clean",
    ];
    assert_eq!(rows(&all, "CVE-2030-9101"), expect, "a desktop is no server");
}

/// Covers the constructs that appear only in SUSE's "affected" documents.
#[test]
fn suse_lists_unfixed_vulnerabilities() {
    let bytes = testdata("oval/suse-affected.xml");
    let read = |document| advisories("sles", document, &bytes);
    let (all, report) = read("suse.linux.enterprise.server.16.xml.bz2");
    assert_eq!(report.skipped, 0, "{report:?}");
    assert_eq!(rows(&all, "CVE-2030-9111"), ["sles:16.0 MozillaFirefox NotFixed"]);
    assert_eq!(rows(&all, "CVE-2030-9112"), ["sles:16.0 postfix Clean"], "was already fixed");
    // Kernels with live patches are vulnerable without them, up to the fixed build. Data for the
    // SAP edition also applies to the server.
    let expect = [
        "sles:15.1 kernel-default Fixed <0:4.12.14-197.105.1",
        "sles:15.1 kernel-source Fixed <0:4.12.14-197.105.1",
    ];
    assert_eq!(rows(&all, "CVE-2030-9113"), expect);
    assert_eq!(all.len(), 3, "special builds and other products are left out");
    let said = &record(&all, "CVE-2030-9111").vulnerability.severities;
    assert_eq!(said.len(), 3, "a word, CVSS 4 and CVSS 3: {said:?}");
    let (leap, _) = advisories("opensuse", "opensuse.leap.15.6.xml.bz2", &bytes);
    assert_eq!(rows(&leap, "CVE-2030-9115"), ["opensuse-leap:15.6 tar Fixed <0:1.34-150600.2.1"]);
    let (rolling, _) = advisories("opensuse", "opensuse.tumbleweed.xml.bz2", &bytes);
    let expect = ["opensuse-tumbleweed:rolling tar Fixed <0:1.34-150600.2.1"];
    assert_eq!(rows(&rolling, "CVE-2030-9115"), expect);
}

#[test]
fn azure_linux_may_have_no_fix_or_no_flaw() {
    let all = read("azurelinux");
    assert_eq!(rows(&all, "CVE-2030-9201"), ["azurelinux:3.0 cmake Fixed <0:3.30.3-2.azl3"]);
    assert!(rows(&all, "CVE-2030-9202").is_empty(), "it must not suppress another definition");
    assert_eq!(rows(&all, "CVE-2030-9203"), ["azurelinux:3.0 syslinux NotFixed <=0:6.04-9.azl3"]);
    let fix = &record(&all, "CVE-2030-9201").affected[0].fix;
    assert_eq!(fix.available, day("2030-10-01T18:58:50Z"));
}

#[test]
fn amazon_fedora_arch_photon_and_echo() {
    let amazon = read("amazon");
    assert_eq!(amazon.len(), 1, "security updates only");
    assert_eq!(
        rows(&amazon, "ALAS2-2030-939"),
        ["amazon:2 openssl-libs Fixed <1:1.0.2k-12.amzn2.0.3"]
    );
    assert_eq!(amazon[0].vulnerability.upstream, ["CVE-2030-9301"]);
    assert_eq!(amazon[0].affected[0].fix.available, day("2030-01-03T22:10:00Z"));
    let fedora = read("fedora");
    assert_eq!(fedora.len(), 2, "EPEL is not Fedora");
    assert_eq!(fedora[0].vulnerability.upstream, ["CVE-2030-9401"]);
    assert_eq!(fedora[1].vulnerability.upstream, ["CVE-2030-9402"]);
    let alias = "FEDORA-2030-aaa1111111";
    assert_eq!(rows(&fedora, alias), ["fedora:45 libxml2 Fixed <0:2.12.10-1.fc45"]);
    let arch = read("arch");
    let glibc = ["arch:rolling glibc Fixed <2.38-2", "arch:rolling lib32-glibc Fixed <2.38-2"];
    assert_eq!(rows(&arch, "AVG-9001"), glibc);
    assert_eq!(rows(&arch, "AVG-9002"), ["arch:rolling pam NotFixed"]);
    assert_eq!(rows(&arch, "AVG-9003"), ["arch:rolling pam Clean"]);
    let photon = read("photon");
    assert_eq!(rows(&photon, "CVE-2030-9601")[0], "photon:4.0 curl Fixed <7.88.1-4.ph4");
    assert_eq!(rows(&photon, "CVE-2030-9602")[0], "photon:4.0 httpd Clean");
    assert_eq!(rows(&photon, "CVE-2030-9603")[0], "photon:4.0 python3 Undecided");
    assert_eq!(photon.len(), 5, "ids of a private database are left out");
    let echo = read("echo");
    assert_eq!(rows(&echo, "CVE-2030-9701"), ["echo:rolling openssl Fixed <3.0.17-1+e1"]);
    assert_eq!(rows(&echo, "CVE-2030-9702"), ["echo:rolling openssl NotFixed"]);
    assert_eq!(rows(&echo, "CVE-2030-9703"), ["echo:rolling openssl Clean"]);
}

#[test]
fn debian_advisories_with_revisions_and_states() {
    let all = read("debian-advisories");
    let expect = [
        "debian:10 sox Fixed <14.4.2-3+deb10u1",
        "debian:3.1 sox Deferred",
        "debian:4 sox WontFix",
        "debian:5 sox Clean",
        // The revision added a release and corrected the original fix in the others.
        "debian:9 sox Fixed <14.4.1-5+deb9u3",
    ];
    assert_eq!(rows(&all, "CVE-2030-6001"), expect);
    let revision = &record(&all, "DSA-9001-2").vulnerability;
    assert_eq!(revision.upstream, ["CVE-2030-6001", "CVE-2030-6002"]);
    assert_eq!(revision.published, day("2030-03-17"));
    assert!(record(&all, "DSA-9000").affected.is_empty());
}

/// Lookups combine several feeds. Debian's lists add fix dates and releases that the tracker has
/// dropped, and Alpine's rejections apply to every release.
#[test]
fn documents_of_one_distribution_are_joined() {
    let mut builder = Builder::new(Vec::new()).unwrap();
    add(&mut builder, "alpine", "v3.19/main.json", &testdata("secdb-main.json"), 5);
    add(&mut builder, "alpine-rejections", "main.yaml", &testdata("rejections.yaml"), 5);
    add(&mut builder, "debian", "tracker/data/json", &testdata("debian.json"), 5);
    add(&mut builder, "debian-advisories", "DSA/list", &testdata("dsa-list"), 5);
    let data = open(builder.finish(Timestamp(9)).unwrap().0);
    let rows = |scope, package: &str| {
        let rows = data.candidates(&scope, package).unwrap();
        let of = |id: &str| {
            let found = rows.iter().filter(|row| row.vulnerability.id == id);
            found.map(|row| row.affected.clone()).collect::<Vec<_>>()
        };
        ["CVE-2030-5001", "CVE-2030-6001", "CVE-2030-4003", "CVE-2030-4009"].map(of)
    };
    let [openssl, ..] = rows(distro("debian", "12"), "openssl");
    assert_eq!(openssl.len(), 1);
    assert_eq!(openssl[0].fix.advisory, "DSA-9002-1");
    assert_eq!(openssl[0].fix.available, day("2030-03-13"));
    let [_, sox, ..] = rows(distro("debian", "9"), "sox");
    assert_eq!(sox.len(), 1, "the tracker has nothing of this release");
    let [_, _, reported, rejected] = rows(distro("alpine", "3.19"), "openssl");
    assert_eq!((reported.len(), rejected.len()), (1, 1));
    assert_eq!(rejected[0].verdict, Verdict::Unaffected);
    assert!(data.search("DSA-9001-1").unwrap().iter().any(|a| a.affected.is_empty()));
}

/// Debian's tracker lists a vulnerability once per package, and the advisory lists repeat it.
#[test]
fn a_vulnerability_is_listed_once_per_release() {
    let package = |name: &str| {
        format!(
            r#""{name}":{{"CVE-2030-1008":{{"releases":{{"bookworm":
                {{"status":"resolved","fixed_version":"1.2"}}}}}}}}"#
        )
    };
    let tracker = format!("{{{},{}}}", package("expat"), package("firefox-esr"));
    let list = "[01 Mar 2030] DSA-9009-1 expat - security update\n\t{CVE-2030-1008}\n\t[bookworm] - expat 1.2\n";
    let mut builder = Builder::new(Vec::new()).unwrap();
    add(&mut builder, "debian", "tracker/data/json", tracker.as_bytes(), 5);
    add(&mut builder, "debian-advisories", "DSA/list", list.as_bytes(), 5);
    let data = open(builder.finish(Timestamp(9)).unwrap().0);
    let found = data.search("CVE-2030-1008").unwrap();
    let reported: Vec<_> =
        found.iter().map(|a| (a.vulnerability.id.as_str(), a.affected.len())).collect();
    assert_eq!(reported, [("CVE-2030-1008", 2), ("DSA-9009-1", 0)]);
}

#[test]
fn rejects_a_repository_without_a_release() {
    let bytes = testdata("updateinfo.xml");
    assert!(crate::support::read("amazon", "3/core/mirror.list", &bytes).is_err());
    assert_eq!(advisories("amazon", AMAZON, &bytes).0.len(), 1);
}

#[test]
fn a_debian_urgency_rates_only_its_own_release() {
    let tracker = br#"{"xz": {"CVE-2030-0001": {"releases": {
        "bookworm": {"status": "resolved", "fixed_version": "0", "urgency": "unimportant"},
        "bullseye": {"status": "open", "urgency": "low"},
        "trixie": {"status": "open", "urgency": "not yet assigned"}}}}}"#;
    let (all, _) = advisories("debian", "tracker/data/json", tracker);

    let rank = |release| {
        let scope = distro("debian", release);
        let record = all.iter().find(|it| it.affected.iter().any(|row| row.scope == scope));
        record.unwrap().vulnerability.severities.first().map(|rating| rating.rank)
    };
    assert_eq!(rank("11"), Some(SeverityRank::Low));
    assert_eq!(rank("13"), None);
}
