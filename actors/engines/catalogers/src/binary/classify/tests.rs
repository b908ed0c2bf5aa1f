//! Every pattern of every built-in classifier has an example: the bytes around the version in a
//! released binary.

use super::super::limits::{CLASSIFIER_OVERLAP_BYTES, CLASSIFIER_WINDOW_BYTES};
use super::super::{BinaryScanner, wants};
use super::rules::{Role, matches};
use super::*;
use crate::{CatalogResult, blank};
use kedge_artifact::digest::Digest;
use kedge_artifact::package::{Package, PackageDetails, PackageKind};
use kedge_artifact::problem::ProblemSeverity;

mod examples;

use self::examples::{EXAMPLES, MARKERS};

fn scan(set: &Arc<Classifiers>, path: &str, bytes: &[u8], chunk: usize) -> CatalogResult {
    let mut result = CatalogResult::default();
    if let Some(mut classify) = ClassifierScan::of(set, path) {
        bytes.chunks(chunk).for_each(|part| classify.feed(part));
        classify.finish(&mut result);
    }
    result
}

fn classify(set: &Arc<Classifiers>, path: &str, bytes: &[u8], chunk: usize) -> Vec<Package> {
    scan(set, path, bytes, chunk).packages
}

/// Appends the marker of a classifier, if it has one.
fn marked(name: &str, bytes: &[u8]) -> Vec<u8> {
    let marker = MARKERS.iter().find(|row| row.0 == name).map(|row| row.2);
    [bytes, b" and more ", marker.unwrap_or_default(), b" the end"].concat()
}

fn rows(packages: &[Package]) -> Vec<String> {
    let row = |package: &Package| {
        let PackageDetails::Program { evidence, .. } = &package.details else {
            panic!("no program")
        };
        format!("{evidence} {}", package.version)
    };
    packages.iter().map(row).collect()
}

#[test]
fn built_in_classifiers_are_valid_and_versioned() {
    let set = Classifiers::of_catalog().unwrap().compiled().unwrap();
    assert!(set.names().count() > 50);
    // When the data changes, update the digest and increment VERSION, which is part of cache keys.
    assert_eq!(Digest::of(kedge_products::SOURCE.as_bytes()).short(), DATA_DIGEST);
    assert_eq!(built_in().names().count(), set.names().count());
}

const DATA_DIGEST: &str = "c53adaca9727";

#[test]
fn every_example_has_its_version() {
    for (name, file, bytes, version) in EXAMPLES {
        let result = scan(built_in(), file, &marked(name, bytes), 7);
        assert_eq!(rows(&result.packages), [format!("classifier:{name} {version}")], "{file}");
        assert_eq!(result.problems, [], "{file}");
    }
}

/// The conda-forge build has no separate version string, but contains the version of a
/// cryptographic library.
#[test]
fn version_of_an_embedded_library_is_ignored() {
    let found = classify(built_in(), "vault", &marked("vault", b"\0\x000.0.1\0"), 7);
    assert_eq!(rows(&found), [""; 0]);
}

#[test]
fn every_pattern_has_an_example() {
    let set = built_in();
    for (index, name) in set.names().enumerate() {
        let rule = set.rule(index).unwrap();
        for (number, pattern) in rule.patterns.iter().enumerate() {
            let regex = pattern.regex().unwrap();
            let mut own = EXAMPLES.iter().filter(|row| row.0 == name);
            let has_example = match pattern.role {
                Role::Version | Role::BareVersion => own.any(|row| regex.is_match(row.2)),
                Role::PathVersion => own.any(|row| regex.is_match(row.1.as_bytes())),
                Role::Marker => regex.is_match(&marked(name, b"")),
            };
            assert!(has_example, "pattern {number} of {name}");
        }
    }
}

#[test]
fn a_known_program_without_a_version_is_a_gap() {
    let set = built_in();
    for (name, path, bytes) in MARKERS {
        let rule = set.rule(set.names().position(|other| other == *name).unwrap()).unwrap();
        let result = scan(set, path, bytes, 7);
        assert_eq!(result.packages, [], "{name}");

        let [problem] = &result.problems[..] else { panic!("{name}: {result:?}") };
        assert_eq!(problem.code, "program_version_unknown");
        assert_eq!(problem.severity, ProblemSeverity::Degraded);
        assert_eq!(problem.place, format!("/{path}"));
        assert_eq!(problem.message.split(' ').next(), Some(rule.package.as_str()));
    }
}

#[test]
fn another_program_with_a_known_name_is_neither_a_package_nor_a_gap() {
    let bytes = b"\x7fELF\0v3.1.0\x001.12\x001.9.4\0GCC: (GNU) 12.3.0\0 the end";
    for name in ["node", "stack", "jq", "gzip", "zstd", "helm", "vault", "gcc", "sudo", "registry"]
    {
        assert_eq!(scan(built_in(), name, bytes, 7), CatalogResult::default(), "{name}");
    }
}

#[test]
fn bare_versions_that_disagree_are_a_gap() {
    let distant = [b"\x001.6\0".as_slice(), &vec![0; CLASSIFIER_WINDOW_BYTES], b"1.7\0"].concat();
    for bytes in [b"\x001.6\x001.7\0".as_slice(), &distant] {
        let result = scan(built_in(), "jq", &marked("jq", bytes), 999);
        assert_eq!(result.packages, []);
        assert_eq!(result.problems.len(), 1);
    }

    let repeated = marked("jq", b"\x001.6\x001.6\0");
    assert_eq!(rows(&classify(built_in(), "jq", &repeated, 7)), ["classifier:jq 1.6"]);
}

#[test]
fn a_version_in_the_build_info_prevents_the_gap() {
    for (module, version, gap_count) in [
        ("github.com/caddyserver/caddy/v2", "v2.11.2", 0),
        ("github.com/caddyserver/caddy/v2", "(devel)", 1),
        ("github.com/caddyserver/certmagic", "v0.21.3", 1),
    ] {
        let mut result = CatalogResult::default();
        result.packages.push(blank::package(PackageKind::Go, module, version).unwrap());

        let mut classify = ClassifierScan::of(built_in(), "caddy").unwrap();
        classify.feed(&marked("caddy", b""));
        classify.finish(&mut result);
        assert_eq!(result.problems.len(), gap_count, "{module} {version}");
    }
}

#[test]
fn a_version_from_a_custom_classifier_prevents_the_gap() {
    let custom = UserClassifiers::parse(OWN.replace("acme*d", "etcd").as_bytes()).unwrap();
    let result = scan(custom.all(), "etcd", &marked("etcd", b"acme/2.0"), 7);

    assert_eq!(rows(&result.packages), ["classifier:acme 2.0"]);
    assert_eq!(result.problems, []);
}

#[test]
fn a_script_is_read_only_in_its_directory() {
    assert!(wants("include/cacti_version", 0o644, 7));
    assert!(wants("var/www/include/cacti_version", 0o644, 7));
    assert!(!wants("include/cacti_version", 0o644, 1));

    for path in ["cacti_version", "no-include/cacti_version", "include/a/cacti_version"] {
        assert!(!wants(path, 0o644, 500), "{path}");
        assert_eq!(classify(built_in(), path, b"1.2.24\n", 7), [], "{path}");
    }

    let mut scanner = BinaryScanner::new("var/www/include/cacti_version");
    scanner.feed(b"1.2.24\n");
    assert_eq!(rows(&scanner.finish().packages), ["classifier:cacti 1.2.24"]);
}

#[test]
fn valkey_under_the_name_of_redis_is_not_redis() {
    let bytes = b"redis_version:%s\r\nvalkey_version:%s\0valkey9.1.01779220030030d80890\0";
    let found = classify(built_in(), "redis-server", bytes, 7);
    assert_eq!(rows(&found), ["classifier:valkey-as-redis 9.1.0"]);
}

#[test]
fn purls_and_cpes() {
    let package = |file: &str, bytes: &[u8]| classify(built_in(), file, bytes, 100).remove(0);
    let openssl = package("openssl", b"\0OpenSSL 3.1.4 x");
    assert_eq!(openssl.purl, "pkg:generic/openssl@3.1.4");
    let cpes = vec!["cpe:2.3:a:openssl:openssl:3.1.4:*:*:*:*:*:*:*".to_owned()];
    let evidence = "classifier:openssl".to_owned();
    assert_eq!(openssl.details, PackageDetails::Program { evidence, cpes });
    let erlang = package("erlexec", b"/otp-25.3/erts/");
    assert_eq!(erlang.purl, "pkg:generic/erlang@25.3");
    assert!(format!("{:?}", erlang.details).contains("erlang\\\\/otp:25.3"));
    let helm = package("helm", &marked("helm", b"\0v3.14.2\0"));
    assert_eq!(helm.purl, "pkg:golang/helm.sh/helm@3.14.2");
}

#[test]
fn the_server_of_a_mysql_cluster_is_both() {
    let bytes = b"/mysql-cluster-gpl-7.6.17/x.cc\0-cluster-gpl\x005.7.33-ndb-7.6.17\0";
    let found = rows(&classify(built_in(), "mysqld", bytes, 7));
    assert_eq!(found, ["classifier:mysql 5.7.33", "classifier:mysql-cluster 7.6.17"]);
}

#[test]
fn first_match_in_a_group_wins() {
    let both = b"/mysql-8.0.4/x \x0010.6.15-MariaDB\0";
    assert_eq!(rows(&classify(built_in(), "mysql", both, 3)), ["classifier:mariadb 10.6.15"]);
    assert_eq!(classify(built_in(), "mysqlx", both, 3), []);
}

#[test]
fn result_does_not_depend_on_chunk_size() {
    let set = built_in();
    let end = b"\x001.7.1\0";
    // Around each window boundary, and far past the first window.
    let seam = CLASSIFIER_WINDOW_BYTES;
    for start in [seam - 7, seam - 6, seam - 4, seam - 1, seam, 3 * seam - 9000] {
        let bytes = [vec![b'x'; start], marked("jq", end), vec![b'y'; 5000]].concat();
        for chunk in [1000, 65_536, bytes.len()] {
            let found = rows(&classify(set, "jq", &bytes, chunk));
            assert_eq!(found, ["classifier:jq 1.7.1"], "{start} {chunk}");
        }
    }
    // A version that crosses the boundary is not truncated.
    let step = CLASSIFIER_WINDOW_BYTES - CLASSIFIER_OVERLAP_BYTES;
    for cut in 1..8 {
        let start = CLASSIFIER_WINDOW_BYTES + step - b"Deno/1.4".len() - cut;
        let bytes = [vec![b' '; start], b"Deno/1.41.123456 ".to_vec()].concat();
        assert_eq!(rows(&classify(set, "deno", &bytes, 999)), ["classifier:deno 1.41.123456"]);
    }
    assert_eq!(rows(&classify(set, "deno", b"Deno/1.41.12", 1)), ["classifier:deno 1.41.12"]);
}

#[test]
fn scripts_are_read_and_other_files_are_not() {
    let scan = |path: &str, bytes: &[u8]| {
        let mut scanner = BinaryScanner::new(path);
        bytes.chunks(5).for_each(|part| scanner.feed(part));
        rows(&scanner.finish().packages)
    };
    let script = b"#!/bin/sh\n# a comment\nELIXIR_VERSION=1.15.7\n";
    assert_eq!(scan("usr/local/bin/elixir", script), ["classifier:elixir 1.15.7"]);
    // No classifier reads `bash` as a script, so a text file with that name is not searched.
    let text = b"#!/bin/sh\necho '@(#)Bash version 5.2.15(1) release GNU'\n";
    assert_eq!(scan("usr/bin/bash", text), Vec::<String>::new());
    assert!(wants("usr/share/composer.phar", 0o644, 500));
    assert!(!wants("usr/share/bash", 0o644, 500));
    assert_eq!(scan("usr/bin/elixir", b"#"), Vec::<String>::new());
}

const OWN: &str = r#"
format = 1
[[classifier]]
name = "acme"
files = ["acme*d"]
versions = ['acme/(?P<version>[0-9.]+)']
package = "acme"
purl = "pkg:generic/acme/acme-server"
cpes = ["acme:server"]
[[classifier]]
name = "bash"
files = ["bash"]
versions = ['our own bash (?P<version>[0-9.]+)']
package = "bash"
purl = "pkg:generic/bash"
"#;

#[test]
fn users_add_and_replace() {
    let base = Classifiers::of_catalog().unwrap();
    let (count, digest) = (base.names().count(), base.digest().to_owned());
    let set = base.extended(Classifiers::parse(OWN.as_bytes()).unwrap()).unwrap();
    assert_eq!(set.names().count(), count + 1);
    assert_ne!(set.digest(), digest);
    let set = Arc::new(set);
    let found = classify(&set, "acme-httpd", b" acme/2.0.1 ", 100);
    assert_eq!(found[0].purl, "pkg:generic/acme/acme-server@2.0.1");
    let official = b"@(#)Bash version 5.2.15(1) release GNU";
    assert_eq!(classify(&set, "bash", official, 100), []);
    assert_eq!(rows(&classify(&set, "bash", b"our own bash 9 ", 5)), ["classifier:bash 9"]);
    let mut scanner = BinaryScanner::with_classifiers("opt/acmed", &set);
    scanner.feed(b"\xcf\xfa\xed\xfe acme/3 ");
    assert_eq!(rows(&scanner.finish().packages), ["classifier:acme 3"]);
}

#[test]
fn invalid_classifier_files_are_rejected() {
    let error = |text: &str| Classifiers::parse(text.as_bytes()).unwrap_err().to_string();
    for (from, to, what) in [
        ("format = 1", "format = 2", "unsupported format 2"),
        ("name = \"acme\"", "name = \"bash\"", "duplicate name"),
        ("name = \"acme\"", "name = \"a b\"", "'name' is empty"),
        ("\"acme*d\"", "\"**\"", "each entry of 'files' must have"),
        ("\"acme*d\"", "\"a/b\"", "each entry of 'files' must have"),
        ("[\"acme*d\"]", "[]", "'files' must have"),
        ("'acme/(?P<version>[0-9.]+)'", "'(?P<version>'", "regex parse error"),
        ("'acme/(?P<version>[0-9.]+)'", "'acme/[0-9.]+'", "no group named 'version'"),
        ("'acme/(?P<version>[0-9.]+)'", "'(?P<version>(.{500}){500})'", "size limit"),
        ("'acme/(?P<version>[0-9.]+)'", "", "'versions' must have"),
        ("acme/acme-server\"", "acme@1\"", "'purl' must not have"),
        ("pkg:generic/acme/acme-server", "acme", "invalid purl"),
        ("acme:server", "acme", "a CPE"),
        ("cpes = [\"acme:server\"]", "more = 1", "malformed"),
        ("cpes = [\"acme:server\"]", "text = true", "when 'text' is set"),
        ("cpes = [\"acme:server\"]", "bare_versions = ['(?P<version>1)']", "requires 'markers'"),
        ("cpes = [\"acme:server\"]", "directories = ['/a']", "each entry of 'directories'"),
        ("cpes = [\"acme:server\"]", "markers = ['(']", "regex parse error"),
        ("cpes = [\"acme:server\"]", &format!("markers = {:?}", ["a"; 16]), "than 16 patterns"),
        ("cpes = [\"acme:server\"]", &format!("directories = {:?}", ["a"; 33]), "than 32 entries"),
        ("format = 1", "", "malformed"),
    ] {
        assert!(OWN.contains(from), "{from}");
        let error = error(&OWN.replacen(from, to, 1));
        assert!(error.contains(what), "{to}: {error}");
    }
    let long = OWN.replace("acme/(", &format!("{}(", "x".repeat(2000)));
    assert!(error(&long).contains("longer than 1024 bytes"));
    let many = format!("format = 1\n{}", "[[classifier]]\n".repeat(2));
    assert!(error(&many).contains("malformed"));
    let large = format!("{OWN}#{}", " ".repeat(2 << 20));
    assert!(error(&large).contains("limit of 1 MiB"));
    assert!(Classifiers::parse(b"\xff").is_err());
    let deep = format!("format = {}1", "[".repeat(50_000));
    assert!(Classifiers::parse(deep.as_bytes()).is_err());
}

#[test]
fn file_names_with_wildcards() {
    for (glob, name, answer) in [
        ("python?.??", "python3.11", true),
        ("python?.??", "python3.1", false),
        ("libruby*.so*", "libruby-3.2.so.3.2", true),
        ("libruby*.so*", "libruby.a", false),
        ("*a*b*c", "xaxbxbxc", true),
        ("*a*b*c", "xaxbxbxcd", false),
        ("ab", "ab", true),
        ("ab*", "ab", true),
        ("ab", "abc", false),
    ] {
        assert_eq!(matches(glob, name), answer, "{glob} {name}");
    }
    let stars = format!("{}b", "*a".repeat(100));
    assert!(!matches(&stars, &"a".repeat(4000)));
}
