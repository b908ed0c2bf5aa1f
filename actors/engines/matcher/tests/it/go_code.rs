//! Vulnerabilities in Go code that is not linked into the binary.

use kedge_artifact::advisory::GoImport;
use kedge_artifact::go::{GoCode, package_hash};
use kedge_artifact::name_set::{NameSet, combine_hashes, hash_part};
use kedge_artifact::package::{Package, PackageDetails, PackageKind};
use kedge_matcher::{GO_BY_VERSION, MatchOptions};

use crate::fixture::*;

/// Builds a module's code from pairs of module-relative package path and function.
fn code(functions: &[(&str, &str)]) -> GoCode {
    let packages = functions.iter().map(|(path, _)| package_hash(path)).collect();
    let hash = |(path, name): &(&str, &str)| {
        combine_hashes(hash_part(path.as_bytes()), hash_part(name.as_bytes()))
    };
    GoCode {
        platforms: vec!["linux/amd64".to_owned()],
        packages: Some(NameSet::of(packages)),
        functions: Some(NameSet::of(functions.iter().map(hash).collect())),
    }
}

fn module(name: &str, code: GoCode) -> Package {
    let mut package = package(PackageKind::Go, name, "1.0.0");
    let (toolchain, sum) = ("go1.22.3".to_owned(), String::new());
    package.details = PackageDetails::Go { main: false, toolchain, sum, code };
    package
}

/// Returns a record that lists packages and their functions.
fn about(module: &str, id: &str, imports: &[(&str, &[&str])]) -> Row {
    let import = |(path, symbols): &(&str, &[&str])| GoImport {
        path: (*path).to_owned(),
        symbols: symbols.iter().map(|name| (*name).to_owned()).collect(),
    };
    let imports = imports.iter().map(import).collect();
    row("go", module, id).edit(|_, row| row.qualifiers.imports = imports)
}

/// Returns the finding for one record, or the suppression rule and reason.
fn check(row: Row, package: &Package) -> String {
    let result = matches(None, vec![package.clone()], &feed(vec![row]));
    match &result.suppressed[..] {
        [] => found(&result).join(", "),
        [taken] => format!("{}: {}", taken.rule, taken.reason),
        more => panic!("{more:?}"),
    }
}

#[test]
fn unlinked_code_is_suppressed() {
    const ABSENT: &str = "vulnerable_code_not_present";
    let net = module("b.org/net", code(&[("html", "Parse"), ("http2", "Server.Serve")]));
    for (imports, expected) in [
        (&[("b.org/net/html", &["Parse"][..])][..], None),
        (&[("b.org/net/html", &["Render", "Parse"])], None),
        (&[("b.org/net/html", &[])], None),
        (&[("b.org/net/idna", &[]), ("b.org/net/http2", &["Server.Serve"])], None),
        // This package belongs to another module and may be in the binary, so the finding stays.
        (&[("b.org/network", &["Dial"])], None),
        (&[], None),
        (&[("b.org/net/html", &["Render"])], Some("none of the functions affected by GO-1")),
        (&[("b.org/net/idna", &["Parse"])], Some("none of the packages affected by GO-1")),
        (&[("b.org/net", &[])], Some("none of the packages affected by GO-1")),
    ] {
        let expected = match expected {
            None => "GO-1 b.org/net".to_owned(),
            Some(what) => format!("{ABSENT}: the binary contains {what}"),
        };
        assert_eq!(check(about("b.org/net", "GO-1", imports), &net), expected, "{imports:?}");
    }
    let mut unused = module("b.org/net", code(&[]));
    let reason = format!("{ABSENT}: the binary contains no code of b.org/net");
    assert_eq!(check(about("b.org/net", "GHSA-1", &[]), &unused), reason);
    unused.locations.push(unused.locations[0].clone());
    let reason = format!("{ABSENT}: none of the 2 binaries contains code of b.org/net");
    assert_eq!(check(about("b.org/net", "GO-1", &[("b.org/net/html", &[])]), &unused), reason);
    let stdlib = module("stdlib", code(&[("net/url", "Parse")]));
    assert_eq!(check(about("stdlib", "GO-1", &[("net/url", &["Parse"])]), &stdlib), "GO-1 stdlib");
    assert!(check(about("stdlib", "GO-1", &[("os", &["Open"])]), &stdlib).starts_with(ABSENT));
}

#[test]
fn without_the_functions_the_version_decides() {
    let row = || about("b.org/net", "GO-1", &[("b.org/net/html", &["Render"])]);
    assert_eq!(check(row(), &module("b.org/net", GoCode::default())), "GO-1 b.org/net");
    // The module is too large to store its functions.
    let large = GoCode { functions: None, ..code(&[("html", "Parse")]) };
    assert_eq!(check(row(), &module("b.org/net", large)), "GO-1 b.org/net");
}

#[test]
fn flaws_of_other_systems_are_suppressed() {
    let net = module("b.org/net", code(&[("", "Dial")]));
    let on = |systems: &[&str], architectures: &[&str]| {
        let words = |list: &[&str]| list.iter().map(|word| (*word).to_owned()).collect();
        let (systems, architectures) = (words(systems), words(architectures));
        about("b.org/net", "GO-1", &[("b.org/net", &["Dial"])]).edit(|_, row| {
            (row.qualifiers.platforms, row.qualifiers.architectures) = (systems, architectures);
        })
    };
    let other = |what: &str| {
        format!("other_platform: GO-1 affects {what}; the binary is built for linux/amd64")
    };
    assert_eq!(check(on(&["windows"], &[]), &net), other("windows"));
    assert_eq!(check(on(&[], &["ppc64le", "s390x"]), &net), other("ppc64le, s390x"));
    assert_eq!(check(on(&["linux"], &["arm64"]), &net), other("linux, arm64"));
    for (systems, architectures) in [(&["linux"][..], &["amd64"][..]), (&[], &["amd64"])] {
        assert_eq!(check(on(systems, architectures), &net), "GO-1 b.org/net");
    }
    let unknown = module("b.org/net", GoCode::default());
    assert_eq!(check(on(&["windows"], &[]), &unknown), "GO-1 b.org/net");
}

#[test]
fn one_record_applies_to_its_aliases() {
    let net = || module("b.org/net", code(&[("html", "Parse")]));
    let go = |name| about("b.org/net", "GO-1", &[("b.org/net/html", &[name])]).aliases(&["CVE-1"]);
    let github = || row("go", "b.org/net", "GHSA-1").aliases(&["CVE-1"]);
    let by_cve = MatchOptions { by_cve: true, ..MatchOptions::default() };
    for options in [MatchOptions::default(), by_cve] {
        let absent = feed(vec![github(), go("Render"), row("go", "b.org/net", "GHSA-2")]);
        let result = matches_with(None, vec![net()], &absent, &options);
        assert_eq!(found(&result), ["GHSA-2 b.org/net"]);
        assert_eq!(result.suppressed.len(), 1);
        let present = feed(vec![github(), go("Parse")]);
        assert_eq!(matches_with(None, vec![net()], &present, &options).findings.len(), 1);
    }
}

/// Only a scan of the binary yields its functions. Most SBOM formats omit them.
#[test]
fn version_only_matches_have_a_remark() {
    let row = || about("b.org/net", "GO-1", &[("b.org/net/html", &["Parse"])]);
    let remark = |package: Package| {
        let result = matches(None, vec![package], &feed(vec![row()]));
        assert_eq!(found(&result), ["GO-1 b.org/net"]);
        let mut remarks = result.problems.into_iter();
        remarks.find(|problem| problem.code == GO_BY_VERSION).map(|remark| remark.message)
    };
    assert_eq!(remark(module("b.org/net", code(&[("html", "Parse")]))), None);
    let reported = remark(module("b.org/net", GoCode::default())).unwrap();
    assert!(
        reported.starts_with("1 finding in a Go module is based on the version only"),
        "{reported}"
    );
}
