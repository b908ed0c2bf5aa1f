//! One test for each well-known class of wrong scanner results. Each test fails if the
//! corresponding rule is removed.

use kedge_artifact::advisory::{EndOfLife, Level};
use kedge_artifact::go::GoCode;
use kedge_artifact::package::PackageKind::{Deb, Go, Java, Lua, Python, Rpm};
use kedge_artifact::package::{Package, PackageDetails};
use kedge_artifact::time::Timestamp;
use kedge_matcher::MatchOptions;

use crate::fixture::*;

#[test]
fn cpe_vendor_wildcard() {
    // Otherwise any `core` would match every vendor's `core`.
    let feed = feed(vec![row("cpe", "mobileiron:core", "CVE-1"), row("cpe", "core:core", "CVE-2")])
        .edit_all(|row| row.range(None, Some("10.6"), None));
    let mine = |vendor: &str| vec![program("core", "3.3.7", &[&format!("a:{vendor}:core:3.3.7")])];
    assert_eq!(found(&matches(None, mine("processing"), &feed)), [""; 0]);
    assert_eq!(found(&matches(None, mine("*"), &feed)), [""; 0]);
    assert_eq!(found(&matches(None, mine("mobileiron"), &feed)), ["CVE-1 core"]);
}

#[test]
fn cpe_product_collision() {
    // The server and its Node.js and Lua clients share a name.
    let of = |id: &str, software: &str| {
        let row = row("cpe", "redis:redis", id).range(None, Some("7.0"), None);
        row.edit(|_, row| row.qualifiers.target_software = software.into())
    };
    let feed = feed(vec![of("CVE-server", ""), of("CVE-node", "node.js"), of("CVE-lua", "lua")]);
    let server = program("redis", "6.0", &["a:redis:redis:6.0"]);
    assert_eq!(found(&matches(None, vec![server], &feed)), ["CVE-server redis"]);
    let client = package(Lua, "redis", "2.0.4");
    assert_eq!(found(&matches(None, vec![client], &feed)), ["CVE-lua redis"]);
}

#[test]
fn sibling_artifact() {
    // MiniZip is in zlib's repository, and NVD names zlib.
    let row = row("cpe", "zlib:zlib", "CVE-2023-45853").range(None, None, Some("1.3"));
    let zlib = |name: &str| vec![program(name, "1.2.13", &["a:zlib:zlib:1.2.13"])];
    let feed = feed(vec![row]);
    let result = matches(None, zlib("zlib"), &feed);
    assert_eq!(suppressed(&result), ["other_part_of_product CVE-2023-45853 zlib"]);
    assert!(result.findings.is_empty());
    assert_eq!(found(&matches(None, zlib("minizip"), &feed)), ["CVE-2023-45853 minizip"]);
}

#[test]
fn a_library_lacks_the_flaws_of_its_products_programs() {
    let row = row("cpe", "sqlite:sqlite", "CVE-1").fixed("4");
    let text = "SQLite command-line shell runs a command";
    let feed = feed(vec![row.edit(|record, _| record.details = text.to_owned())]);

    for (path, is_reported) in [("/lib/libsqlite3.so.0", false), ("/bin/sqlite3", true)] {
        let mut sqlite = program("sqlite", "3.54.1", &["a:sqlite:sqlite:3.54.1"]);
        sqlite.locations[0].path = path.to_owned();

        assert_eq!(!matches(None, vec![sqlite], &feed).findings.is_empty(), is_reported, "{path}");
    }
}

#[test]
fn artifact_of_another_group() {
    // Otherwise any `core` would match the `core` of every group.
    let feed = feed(vec![
        row("maven", "com.xuxueli:core", "GHSA-1").fixed("2.0"),
        row("maven", "org.jenkins-ci.plugins:core", "GHSA-2").fixed("2.0"),
    ]);
    let mut core = package(Java, "core", "1.0");
    core.details = PackageDetails::Java {
        group: None,
        artifact: "core".into(),
        implementation_version: String::new(),
        specification_version: String::new(),
        sha1: String::new(),
        classes: "org.acme.shop".into(),
    };
    let result = matches(None, vec![core], &feed);
    assert!(result.findings.is_empty());
    assert_eq!(suppressed(&result), ["other_group GHSA-1 core", "other_group GHSA-2 core"]);
}

fn rpm(name: &str, version: &str, module: Option<&str>) -> Package {
    let mut package = package(Rpm, name, version);
    let module = module.map(str::to_owned);
    package.details = PackageDetails::Rpm { epoch: None, module, vendor: String::new() };
    package
}

#[test]
fn modularity() {
    // Each stream has its own fixes, whose versions do not apply to other streams.
    let feed = feed(vec![
        row("rhel:8", "nodejs", "CVE-1").module("nodejs:18").fixed("18.20.2-1"),
        row("rhel:8", "nodejs", "CVE-1").module("nodejs:16").fixed("16.20.2-1"),
    ]);
    let node = rpm("nodejs", "16.20.2-4", Some("nodejs:16:8090020240228:a75119d5"));
    assert_eq!(found(&matches(distro("rhel", "8.9"), vec![node], &feed)), [""; 0]);
}

#[test]
fn source_rpm_version() {
    // perl-Pod-Escapes 1.07 is built from perl 5.32.
    let feed = feed(vec![row("rhel:9", "perl", "CVE-1").level(Level::Source).fixed("5.32.1-481")]);
    let escapes =
        |version| source(rpm("perl-Pod-Escapes", "1.07-460", None), "perl", Some(version));
    let of = |version| matches(distro("rhel", "9.3"), vec![escapes(version)], &feed);
    assert_eq!(found(&of("5.32.1-481")), [""; 0]);
    assert_eq!(found(&of("5.32.1-480")), ["CVE-1 perl-Pod-Escapes"]);
}

#[test]
fn epoch() {
    // A binary RPM without an epoch has epoch 0, so 9.16 is older than 32:9.11.
    let feed = feed(vec![row("rhel:8", "bind", "CVE-1").fixed("32:9.11.36-11")]);
    let result = matches(distro("rhel", "8.9"), vec![rpm("bind", "9.16.23-1", None)], &feed);
    assert_eq!(found(&result), ["CVE-1 bind"]);
    let mut imported = rpm("bind", "9.16.23-1", None);
    imported.purl = "pkg:rpm/redhat/bind@9.16.23-1?epoch=32".into();
    assert_eq!(found(&matches(distro("rhel", "8.9"), vec![imported], &feed)), [""; 0]);
}

#[test]
fn os_owned_language_packages() {
    // SUSE fixed urllib3 without changing the version that PyPI's advisories compare.
    let feed = feed(vec![
        row("pypi", "urllib3", "GHSA-1").aliases(&["CVE-2021-33503"]).fixed("1.26.5"),
        row("sles:15.5", "python3-urllib3", "CVE-2021-33503").fixed("1.25.10-150300.4.3.1"),
    ]);
    let packages = vec![
        rpm("python3-urllib3", "1.25.10-150300.4.9.1", None),
        owned_by(package(Python, "urllib3", "1.25.10"), "python3-urllib3"),
    ];
    let result = matches(distro("sles", "15.5"), packages, &feed);
    assert_eq!(found(&result), [""; 0]);
    assert_eq!(suppressed(&result), ["fixed_by_os_package GHSA-1 urllib3"]);
}

fn go(name: &str, version: &str, toolchain: &str) -> Package {
    let mut package = package(Go, name, version);
    let (toolchain, sum) = (toolchain.into(), String::new());
    package.details = PackageDetails::Go { main: true, toolchain, sum, code: GoCode::default() };
    package
}

#[test]
fn go_main_module_without_a_release() {
    let feed = feed(vec![row("go", "github.com/x/app", "GO-1").fixed("1.9.0")]);
    let build = |version| matches(None, vec![go("github.com/x/app", version, "")], &feed);
    assert_eq!(found(&build("v0.0.0-20240101000000-0123456789ab")), [""; 0]);
    assert_eq!(codes(&build("(devel)")), ["go_main_module_without_release"]);
    assert_eq!(found(&build("v1.8.0")), ["GO-1 github.com/x/app"]);
}

#[test]
fn go_standard_library() {
    // The standard library is not in a binary's module list. Its version is the toolchain's.
    let feed = feed(vec![row("go", "stdlib", "GO-2").fixed("1.21.5")]);
    let app = go("github.com/x/app", "(devel)", "go1.21.4 X:boringcrypto");
    assert_eq!(found(&matches(None, vec![app], &feed)), ["GO-2 github.com/x/app"]);
}

#[test]
fn kernel_headers() {
    // Kernel errata list every package built from the kernel source.
    let feed = feed(vec![
        row("debian:12", "linux", "CVE-1"),
        row("almalinux:9", "kernel-headers", "ALSA-1"),
    ]);
    let headers = source(package(Deb, "linux-libc-dev", "6.1.76-1"), "linux", None);
    let result = matches_with_headers(distro("debian", "12"), vec![headers], &feed);
    assert_eq!(suppressed(&result), ["kernel_headers CVE-1 linux-libc-dev"]);
    let headers = vec![rpm("kernel-headers", "5.14.0-1", None)];
    let result = matches_with_headers(distro("almalinux", "9.3"), headers, &feed);
    assert_eq!(suppressed(&result), ["kernel_headers ALSA-1 kernel-headers"]);
    assert!(result.findings.is_empty());
}

#[test]
fn explicit_not_affected_is_dropped() {
    // The distribution's statement also applies to the packages that its package owns.
    let feed = feed(vec![
        row("pypi", "pip", "GHSA-1").aliases(&["CVE-1"]).fixed("23.3"),
        row("alpine:3.19", "py3-pip", "CVE-1").unaffected().versions(&[]),
    ]);
    let packages = vec![
        package(kedge_artifact::package::PackageKind::Apk, "py3-pip", "23.1-r0"),
        owned_by(package(Python, "pip", "22.0"), "py3-pip"),
    ];
    let result = matches(distro("alpine", "3.19.1"), packages, &feed);
    assert_eq!(found(&result), [""; 0]);
    assert_eq!(suppressed(&result), ["not_affected GHSA-1 pip"]);
}

/// Debian 9, whose last updates came in June 2022, with data of 2026.
fn after_the_end(rows: Vec<Row>, nvd: bool) -> kedge_artifact::finding::Matches {
    let mut feed = feed(rows).covering(&["debian:9"]);
    let ended = "2022-06-30".parse::<Timestamp>().ok();
    feed.ends.push(EndOfLife {
        product: "debian".into(),
        release: "9".into(),
        support_ends: ended,
        life_ends: ended,
    });
    let options = MatchOptions {
        nvd_after_end_of_life: nvd,
        data_time: "2026-01-01".parse().ok(),
        ..MatchOptions::default()
    };
    let openssl = source(package(Deb, "libssl1.1", "1.1.0l-1~deb9u6"), "openssl", None);
    matches_with(distro("debian", "9"), vec![openssl], &feed, &options)
}

#[test]
fn out_of_support_release_without_rows() {
    // The release gets no new rows, and NVD does not know which vulnerabilities Debian had patched.
    let nvd = |id: &str| row("cpe", "openssl:openssl", id).fixed("1.1.1t");
    let rows = vec![row("debian:9", "openssl", "CVE-old").fixed("1.1.0l-1~deb9u6"), nvd("CVE-old")];
    let result = after_the_end([rows, vec![nvd("CVE-new")]].concat(), true);
    assert_eq!(found(&result), ["CVE-new libssl1.1"]);
    assert_eq!(result.findings[0].fix.versions, [""; 0]);
}

#[test]
fn out_of_support_release_looks_clean() {
    let result = after_the_end(Vec::new(), false);
    assert_eq!(codes(&result), ["distro_end_of_life"]);
    assert!(result.problems[0].message.contains("ended on 2022-06-30"), "{:?}", result.problems);
}
