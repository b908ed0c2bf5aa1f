//! Every pattern of every built-in classifier has an example: the bytes around the version in a
//! released binary.

use super::super::limits::{CLASSIFIER_OVERLAP_BYTES, CLASSIFIER_WINDOW_BYTES};
use super::super::{BinaryScanner, wants};
use super::rules::matches;
use super::*;
use kedge_artifact::digest::Digest;
use kedge_artifact::package::{Package, PackageDetails};

/// Classifier, file name, bytes, version.
const EXAMPLES: &[(&str, &str, &[u8], &str)] = &[
    ("python", "python3.11", b"\x003.1.4\0\x003.11.2\0", "3.11.2"),
    ("python", "libpython3.12.so.1.0", b"x\x003.12.0rc1\0", "3.12.0rc1"),
    ("python", "libpython3.11.so.1.0", b"\0/root/.pyenv/versions/3.11.7\0", "3.11.7"),
    ("pypy", "libpypy3.9-c.so", b"\0[PyPy 7.3.11 with GCC 10.2.1]", "7.3.11"),
    ("node", "node", b"https://node.js/v22.9.0\0", "22.9.0"),
    ("node", "node", b"\0node v0.10.48\0", "0.10.48"),
    ("deno", "deno", b"\0Deno/1.41.0\0", "1.41.0"),
    ("bun", "bun", b"\0Bun/1.1.3 \0", "1.1.3"),
    ("perl", "perl", b"/usr/local/lib/perl5/5.36.0/x86_64", "5.36.0"),
    ("perl", "perl5.38.2", b"\0v5.38.2\0", "5.38.2"),
    ("php", "php-fpm8.2", b"X-Powered-By: PHP/8.2.7\0", "8.2.7"),
    ("ruby", "libruby.so.3.2", b"\0ruby 3.2.1 (2023-02-08 revision 31819e82c8) ", "3.2.1"),
    ("ruby", "ruby", b"\0ruby 2.7.7p221 (2022-11-24 revision", "2.7.7p221"),
    ("julia", "libjulia-internal.so", b"__init__\x001.9.3\0verify", "1.9.3"),
    ("julia", "libjulia-internal.so.1.12.5", b"__init__\x001.12.5\0branch\0", "1.12.5"),
    ("ffmpeg", "libavutil-cba138de.so.60.26.103", b"\0FFmpeg version 8.1.2\0", "8.1.2"),
    ("libcrypto", "libcrypto.so.3", b"\0OpenSSL 3.0.22 9 Jun 2026\0", "3.0.22"),
    ("bundled-openssl", "libcrypto-fb8d5b21.so.3", b"\0OpenSSL 3.5.8 25 Aug 2026\0", "3.5.8"),
    ("bundled-libpng", "libpng16-1d1ba958.so.16.58.0", b"\0libpng version 1.6.58\n", "1.6.58"),
    ("bundled-libtiff", "libtiff-20b7e810.so.6.3.0", b"\0LIBTIFF, Version 4.7.2\n", "4.7.2"),
    ("bundled-libvpx", "libvpx-e67815b1.so.12.1.0", b"\0WebM Project VP8 Decoder v1.17.0\0", "1.17.0"),
    ("bundled-openjpeg", "libopenjp2-e530e1bf.so.2.5.4", b"\x002.5.4\0", "2.5.4"),
    ("bundled-xz", "liblzma-de26b416.so.5.8.4", b"\x005.8.4\0", "5.8.4"),
    ("bundled-zstd", "libzstd-40ad5e7e.so.1.5.7", b"\x001.5.7\0", "1.5.7"),
    ("node", "libnode.so.147", b"https://nodejs.org/download/release/v26.10.0/node-v26.10.0.tar.gz", "26.10.0"),
    ("perl", "libperl.so", b"\0%s\0v5.44.0\0panic", "5.44.0"),
    ("redis", "redis-server", b"db%d_%s:\x008.8.01779748437046690297\0", "8.8.0"),
    ("redis", "redis-server", b"A7.0.151790282056000000000\0", "7.0.15"),
    ("valkey", "valkey-server", b"\0valkey9.1.01779220030030d80890\0", "9.1.0"),
    ("mongodb", "mongod", b"Windows\x008.3.7\0\0nogitversion\0tcmalloc-google", "8.3.7"),
    ("haproxy", "haproxy", b"\0 version 2.6.12-1+deb12u4, released 2026/10/17", "2.6.12"),
    ("swipl", "swipl", b"/src/swipl-9.1.16/src/x.c", "9.1.16"),
    ("erlang", "erlexec", b"\0/usr/src/otp_src_25.3.2.6/erts/", "25.3.2.6"),
    ("erlang", "beam.smp", b"\x0026.1.2\0\0\0Erlang/OTP %s", "26.1.2"),
    ("erlang", "beam.smp", b"[async-threads:%d] [jit:ns%s]\n\x0029.0.1\0", "29.0.1"),
    ("elixir", "elixir", b"#!/bin/sh\nset -e\nELIXIR_VERSION=1.15.7-rc.1\n", "1.15.7-rc.1"),
    ("dart", "dart", b"Dart,GC\"\x003.6.0-216.1.beta (beta) ", "3.6.0-216.1.beta"),
    ("go", "go", b"\x08go1.21.3\0", "1.21.3"),
    (
        "rust-std",
        "libstd-0123456789abcdef.so",
        b"\0clang LLVM (rustc version 1.48.0 (7eac88abb 2020-11-16))",
        "1.48.0",
    ),
    ("gcc", "gcc", b"GCC: (GNU) 12.3.0\0", "12.3.0"),
    ("ghc", "ghc-9.4.7", b"\0GHC 9.4.7\0", "9.4.7"),
    ("ghc", "ghc", b"\0libHSghc-8.10.4-ghc8.10.4.so\0", "8.10.4"),
    ("cabal", "cabal", b"/lib/cabal-install-1.22.6.0-AfxbHi\0", "1.22.6.0"),
    ("cabal", "cabal", b"\0Cabal-3.8.1.0-x\0", "3.8.1.0"),
    ("stack", "stack", b"Version 2.9.3, Git revision", "2.9.3"),
    ("bash", "bash", b"@(#)Bash version 5.2.15(1) release GNU", "5.2.15"),
    ("busybox", "busybox", b"BusyBox v1.36.1 (2023-06-01)", "1.36.1"),
    ("util-linux", "getopt", b"\0util-linux 2.38.1\0", "2.38.1"),
    ("curl", "curl", b"\0curl/7.88.1\0", "7.88.1"),
    ("jq", "jq", b"\x001.7.1\0", "1.7.1"),
    ("zstd", "zstd", b"\0v1.5.4\0", "1.5.4"),
    ("xz", "xz", b"\0xz (XZ Utils) 5.4.1\0", "5.4.1"),
    ("gzip", "gzip", b"\x001.12\0", "1.12"),
    ("ffmpeg", "ffmpeg", b"%s version 7.1.1\0", "7.1.1"),
    ("ffmpeg", "libavcodec.so.60.3.100", b"FFmpeg version n6.0\0", "6.0"),
    ("openldap", "ldapsearch", b"$OpenLDAP: ldapsearch 2.4.45 (", "2.4.45"),
    ("ffmpeg", "libswscale.so.9", b"FFmpeg version 9.0.2\0", "9.0.2"),
    ("krb5", "libkrb5.so.3.3", b"\0KRB5_BRAND: krb5-1.22.2-final 1.22.2 [", "1.22.2"),
    ("heimdal", "libkrb5.so.26.0.0", b"match\0Heimdal 7.8.0\0@(#)", "7.8.0"),
    ("aws-lc", "openssl", b"\0OpenSSL 1.1.1 (compatible; AWS-LC 1.69.0)\0", "1.69.0"),
    ("openssl", "openssl", b"\0OpenSSL 1.1.1w  11 Sep 2023\0", "1.1.1w"),
    ("openssl", "openssl", b"\0OpenSSL 3.1.4 24 Oct 2023\0", "3.1.4"),
    ("composer", "composer", b"<?php 'pretty_version' => '2.6.5'", "2.6.5"),
    ("wp-cli", "wp", b"#!/usr/bin/env php wp-cli/wp-cli 2.9.0", "2.9.0"),
    ("helm", "helm", b"\0v3.14.2\0", "3.14.2"),
    ("helm", "helm", b"clean\0\0\0v4.2.0\0", "4.2.0"),
    ("nginx", "nginx", b"\0nginx version: openresty/1.21.4.1\0", "1.21.4"),
    ("httpd", "httpd", b"\0Apache/2.4.54 (Unix)\0", "2.4.54"),
    ("lighttpd", "lighttpd", b"\0lighttpd/1.4.73\0", "1.4.73"),
    ("haproxy", "haproxy", b"HA-Proxy version 1.8.22 2019/10/25", "1.8.22"),
    ("haproxy", "haproxy", b"version 2.7.3-1065b10, released 2023", "2.7.3"),
    ("haproxy", "haproxy", b"\x002.8.1-a90123a\0 HAProxy version", "2.8.1"),
    ("traefik", "traefik", b"github.com/traefik/traefik/v3/pkg/version.Version=3.0.4 ", "3.0.4"),
    ("traefik", "traefik", b"\0v1.7.34\0", "1.7.34"),
    ("envoy", "envoy", b"\x001.36.4\0abc\0envoy_reloadable_features", "1.36.4"),
    ("envoy", "envoy", b"\x001.14.3\0abc ValidationError", "1.14.3"),
    ("envoy", "envoy", b"\x001.6.0\0RELEASE", "1.6.0"),
    ("istio-pilot", "pilot-agent", b"istio.io/istio/pkg/version.buildVersion=1.20.1 ", "1.20.1"),
    ("istio-pilot", "pilot-discovery", b"Clean\0\0\x001.8.0\0", "1.8.0"),
    ("istio-pilot", "pilot-discovery", b"1.26.8\0\x001.26.8\0", "1.26.8"),
    ("ingress-nginx", "nginx-ingress-controller", b"version.RELEASE=v1.9.6 ", "1.9.6"),
    ("ingress-nginx", "nginx-ingress-controller", b"\0v1.2.0-beta.1\0", "1.2.0-beta.1"),
    ("consul", "consul", b"CONSUL_VERSION: 1.15.1\0", "1.15.1"),
    ("consul", "consul", b"version.GitDescribe=1.12.9\"", "1.12.9"),
    ("consul", "consul", b"\0v1.7.14\0", "1.7.14"),
    ("vault", "vault", b"github.com/hashicorp/vault/version.fullVersion=1.20.0-rc1 ", "1.20.0-rc1"),
    ("vault", "vault", b"\x001.11.6\0", "1.11.6"),
    ("grafana", "grafana", b"-w -X main.version=10.4.1 -X main.commit=a", "10.4.1"),
    ("grafana", "grafana", b"\0release-12.3.2+security-01\0", "12.3.2"),
    ("grafana", "grafana", b"\0go1.21.8\0\0\x0011.0.0-preview\0", "11.0.0-preview"),
    ("grafana", "grafana-server", b"HEAD\0\0\x009.0.0\0", "9.0.0"),
    ("fluent-bit", "fluent-bit", b"\x003.0.2\0%sFluent Bit", "3.0.2"),
    ("proftpd", "proftpd", b"\0ProFTPD Version 1.3.8b\0", "1.3.8b"),
    ("redis", "redis-server", b"\x007.0.14buildkitsandbox-1702957741000000000", "7.0.14"),
    ("redis", "redis-server", b"\x004.0.11841ce7054bd9-1542359302000000000", "4.0.11"),
    ("redis", "redis-server", b"Server started, Redis version 2.8.23", "2.8.23"),
    ("valkey", "valkey-server", b"valkey9.0.0buildkitsandbox-1764887574000000000", "9.0.0"),
    ("valkey", "valkey-server", b"\x008.0.1841ce7054bd9-1742359302000000000", "8.0.1"),
    ("memcached", "memcached", b"memcached 1.6.18\0", "1.6.18"),
    ("postgresql", "postgres", b"PostgreSQL 15.1 on x86_64-pc-linux-gnu", "15.1"),
    ("postgresql", "postgres", b"\0PostgreSQL 15beta4\0", "15beta4"),
    ("mariadb", "mariadbd", b"\x0010.6.15-MariaDB\0", "10.6.15"),
    ("percona-xtradb-cluster", "mysql", b"/src/Percona-XtraDB-Cluster-8.0.28/x.cc", "8.0.28"),
    ("percona-server", "mysql", b"/src/percona-server-8.0.35/x.cc", "8.0.35"),
    ("mysql", "mysql", b"/release/mysql-8.0.4/mysys_ssl/my_default.cc", "8.0.4"),
    ("mysql", "mysqld", b"shutdown\x008.0.37\0\0\0\0mysql_real_esc", "8.0.37"),
    ("mysql", "mysqld", b"empty()\0MySQL 9.6.0\0log_", "9.6.0"),
    ("mysql", "mysql", b"/BUILD/mysql-cluster-gpl-9.7.0/x.cc", "9.7.0"),
    ("mysql", "mysql", b"-cluster-gpl\x005.7.33-ndb-7.6.17\0", "5.7.33"),
    ("mysql-cluster", "ndb_mgmd", b"/BUILD/mysql-cluster-gpl-9.7.0/x.cc", "9.7.0"),
    ("mysql-cluster", "ndbd", b"\x005.7.33-ndb-7.6.17\0", "7.6.17"),
    ("xtrabackup", "xtrabackup", b"/src/percona-xtrabackup-8.0.34-29/x", "8.0.34"),
    ("mongodb", "mongod", b"\x006.0.27\0tcmalloc", "6.0.27"),
    ("arangodb", "arangosh", b"\x003.11.8 [linux]", "3.11.8"),
    ("sqlcipher", "sqlcipher", b"x\x004.5.5 community\0", "4.5.5"),
    ("auditbeat", "auditbeat", b"stdinsetupTest 9.4.2%s %w", "9.4.2"),
    ("auditbeat", "auditbeat", b"configcreateplugin8.18.4global", "8.18.4"),
    ("auditbeat", "auditbeat", b"5m.rate8.11.2-9765625", "8.11.2"),
    ("filebeat", "filebeat", b"stdinsetupTest 9.4.2%s %w", "9.4.2"),
    ("filebeat", "filebeat", b"configcreateplugin8.18.4global", "8.18.4"),
    ("filebeat", "filebeat", b"5m.rate8.11.2-9765625", "8.11.2"),
    ("heartbeat", "heartbeat", b"stdinsetupTest 9.4.2%s %w", "9.4.2"),
    ("heartbeat", "heartbeat", b"configcreateplugin8.18.4global", "8.18.4"),
    ("heartbeat", "heartbeat", b"5m.rate8.11.2-9765625", "8.11.2"),
    ("metricbeat", "metricbeat", b"stdinsetupTest 9.4.2%s %w", "9.4.2"),
    ("metricbeat", "metricbeat", b"configcreateplugin8.18.4global", "8.18.4"),
    ("metricbeat", "metricbeat", b"5m.rate8.11.2-9765625", "8.11.2"),
    ("packetbeat", "packetbeat", b"stdinsetupTest 9.4.2%s %w", "9.4.2"),
    ("packetbeat", "packetbeat", b"configcreateplugin8.18.4global", "8.18.4"),
    ("packetbeat", "packetbeat", b"5m.rate8.11.2-9765625", "8.11.2"),
    ("elastic-agent", "elastic-agent", b"/statsenroll: true9.4.2-headeruint16", "9.4.2"),
    ("elastic-agent", "elastic-agent", b"/statsenroll8.19.4headeruint16", "8.19.4"),
    ("elastic-agent", "elastic-agent", b"3906253:04PM8.11.2:https", "8.11.2"),
    ("chrome", "chrome", b"\x00127.0.6533.119\0Default", "127.0.6533.119"),
    (
        "firefox",
        "application.ini",
        b"[App]\nVendor=Mozilla\nName=Firefox\nCodeName=Firefox\nVersion=157.0\n[Gecko]\nMinVersion=1",
        "157.0",
    ),
    ("qt", "libQt6Core.so.6", b"\0\0Qt 6.5.0 (x86_64-little_endian", "6.5.0"),
    ("qt", "libQtCore.so.4", b"QtCore library version 4.8.7", "4.8.7"),
];

fn classify(set: &Arc<Classifiers>, file: &str, bytes: &[u8], chunk: usize) -> Vec<Package> {
    let Some(mut classify) = ClassifierScan::of(set, file) else { return Vec::new() };
    bytes.chunks(chunk).for_each(|part| classify.feed(part));
    classify.finish()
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
    let set = Classifiers::parse(BUILT_IN.as_bytes()).unwrap();
    assert!(set.names().count() > 50);
    // When the data changes, update the digest and increment VERSION, which is part of cache keys.
    assert_eq!(Digest::of(BUILT_IN.as_bytes()).short(), DATA_DIGEST);
    assert_eq!(built_in().names().count(), set.names().count());
}

const DATA_DIGEST: &str = "69a110802e0b";

#[test]
fn every_example_has_its_version() {
    for (name, file, bytes, version) in EXAMPLES {
        let bytes = [b"\x7fELF and more ".as_slice(), bytes, b" the end"].concat();
        let found = rows(&classify(built_in(), file, &bytes, 7));
        assert_eq!(found, [format!("classifier:{name} {version}")], "{file}");
    }
}

/// The conda-forge build has no separate version string, but contains the version of a
/// cryptographic library.
#[test]
fn version_of_an_embedded_library_is_ignored() {
    let found = classify(built_in(), "vault", b"\x7fELF\0\0\x000.0.1\0 the end", 7);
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
            assert!(own.any(|row| regex.is_match(row.2)), "pattern {number} of {name}");
        }
    }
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
    let helm = package("helm", b"\0v3.14.2\0");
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
        let bytes = [vec![b'x'; start], end.to_vec(), vec![b'y'; 5000]].concat();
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
    let base = Classifiers::parse(BUILT_IN.as_bytes()).unwrap();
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
