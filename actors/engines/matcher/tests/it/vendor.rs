//! OS packages from a vendor's own repository.

use kedge_artifact::advisory::Level;
use kedge_artifact::distro::Distro;
use kedge_artifact::finding::Matches;
use kedge_artifact::package::PackageKind::{Bitnami, Conda, Deb, Npm, Rpm};
use kedge_artifact::package::{Package, PackageDetails};
use kedge_artifact::problem::{Problem, SBOM_FOREIGN};
use kedge_artifact::sbom::Sbom;
use kedge_matcher::{MatchOptions, find_matches};

use crate::fixture::*;

fn deb(name: &str, version: &str, maintainer: &str) -> Package {
    Package { origin: Some(maintainer.into()), ..package(Deb, name, version) }
}

fn gaps(result: &Matches) -> Vec<&str> {
    result.problems.iter().filter(|it| it.is_gap()).map(|it| it.code.as_str()).collect()
}

fn data() -> Feed {
    feed(vec![
        row("debian:12", "nginx", "CVE-distro"),
        row("debian:12", "tool", "CVE-distro"),
        row("rhel:9", "nginx", "CVE-distro"),
        row("cpe", "f5:nginx", "CVE-old").fixed("1.26.0"),
        row("cpe", "f5:nginx", "CVE-new").fixed("1.27.1"),
        row("cpe", "php:php", "CVE-php").fixed("8.3.9"),
        row("npm", "tool", "GHSA-1"),
    ])
}

#[test]
fn a_vendor_build_is_matched_by_its_upstream_version() {
    for (version, maintainer) in [
        ("1.27.0-2~bookworm", "A <a@example.com>"),
        ("1.27.0-2", "NGINX Packaging <a@example.com>"),
        ("1.27.0-1.pgdg120+1", "Debian PostgreSQL Maintainers <team@tracker.debian.org>"),
    ] {
        let result =
            matches(distro("debian", "12"), vec![deb("nginx", version, maintainer)], &data());
        assert_eq!((found(&result), gaps(&result)), (vec!["CVE-new nginx".to_owned()], vec![]));
        assert_eq!(result.findings[0].fix.versions, ["1.27.1"]);
    }
    let remi = source(package(Rpm, "php83-php-cli", "8.3.8-1.el9.remi"), "php83-php", None);
    assert_eq!(
        found(&matches(distro("rhel", "9.4"), vec![remi], &data())),
        ["CVE-php php83-php-cli"]
    );
}

#[test]
fn builds_of_the_distribution_keep_its_advisories() {
    for (version, maintainer) in [
        ("1.22.1-9+deb12u1", "A <a@nvidia.com>"),
        ("1.26.0-1", "A <contact@example.com>"),
        ("1.26.0-1", "Debian Nginx Maintainers <team@alioth-lists.debian.net>"),
        ("1.0+0~20240101-1", "A <a@example.com>"),
        ("1.0-0ubuntu1~jammy1", "Ubuntu Developers <devel@lists.ubuntu.com>"),
    ] {
        let result =
            matches(distro("debian", "12"), vec![deb("nginx", version, maintainer)], &data());
        assert_eq!((found(&result), gaps(&result)), (vec!["CVE-distro nginx".to_owned()], vec![]));
    }
}

#[test]
fn the_vendor_tag_counts_where_that_of_the_distribution_is_known() {
    let run = |id: &str, vendor: &str| {
        let details = PackageDetails::Rpm { epoch: None, module: None, vendor: vendor.into() };
        let nginx = Package { details, ..package(Rpm, "nginx", "1.27.0-1.el9") };
        let release = distro(id, "9").map(|it| Distro { id_like: vec!["rhel".into()], ..it });
        found(&matches(release, vec![nginx], &data()))
    };
    assert_eq!(run("rhel", "Acme"), ["CVE-new nginx"]);
    for (id, vendor) in [("rhel", "Red Hat, Inc."), ("rhel", ""), ("eurolinux", "EuroLinux")] {
        assert_eq!(run(id, vendor), ["CVE-distro nginx"]);
    }
}

#[test]
fn a_product_that_only_the_distribution_knows_is_a_gap() {
    let run = |name: &str, feed: &Feed| {
        matches(distro("debian", "12"), vec![deb(name, "2.0.0-1~bookworm", "A")], feed)
    };
    assert_eq!(gaps(&run("tool", &data())), ["vendor_package"]);
    assert_eq!(gaps(&run("in-house", &data())), [""; 0]);
    let without_nvd = feed(vec![row("debian:12", "nginx", "CVE-distro")]);
    assert_eq!(gaps(&run("nginx", &without_nvd)), ["nvd_data_missing", "vendor_package"]);
}

#[test]
fn a_vendor_build_does_not_hide_the_packages_that_it_owns() {
    let owned = owned_by(package(Npm, "tool", "2.0.0"), "suite");
    let packages = vec![deb("suite", "2.0.0-1~bookworm", "A"), owned];
    assert_eq!(found(&matches(distro("debian", "12"), packages, &data())), ["GHSA-1 tool"]);
}

#[test]
fn a_package_hides_its_programs_only_if_the_distribution_is_known_to_cover_it() {
    let run = |name: &str, maintainer: &str| {
        let server = owned_by(program("server", "1.27.0", &["a:f5:nginx:1.27.0"]), name);
        let packages = vec![deb(name, "1.27.0-1", maintainer), server];
        found(&matches(distro("debian", "12"), packages, &data()))
    };

    assert_eq!(run("gateway", "Acme <ops@example.com>"), ["CVE-new server"]);
    assert_eq!(run("gateway", "<root@debian>"), ["CVE-new server"]);
    assert_eq!(run("gateway", "A <a@debian.org>"), [""; 0]);
    assert_eq!(run("tool", "A <a@example.com>"), ["CVE-distro tool"]);
}

#[test]
fn a_package_without_a_maintainer_hides_nothing_unless_the_sbom_omits_maintainers() {
    let server = owned_by(program("server", "1.27.0", &["a:f5:nginx:1.27.0"]), "gateway");
    let mut sbom = sbom(distro("debian", "12"), vec![deb("gateway", "1.0", ""), server]);
    let run = |sbom: &Sbom| found(&find_matches(sbom, &data(), &MatchOptions::default()));
    assert_eq!(run(&sbom), ["CVE-new server"]);

    sbom.problems.push(Problem::info(SBOM_FOREIGN, "", "written by another tool"));
    assert_eq!(run(&sbom), [""; 0]);

    sbom.packages.push(deb("base", "1.0", "A <a@debian.org>"));
    assert_eq!(run(&sbom), ["CVE-new server"]);
}

#[test]
fn an_installer_and_its_program_have_one_finding() {
    let data = feed(vec![
        row("cpe", "f5:nginx", "CVE-2030-1").fixed("1.27.1"),
        row("bitnami", "nginx", "BIT-1").aliases(&["CVE-2030-1"]).fixed("1.27.1"),
    ]);
    let run = |kind, name: &str| {
        let server = owned_by(program("server", "1.27.0", &["a:f5:nginx:1.27.0"]), name);
        found(&matches(None, vec![package(kind, name, "1.27.0"), server], &data))
    };

    assert_eq!(run(Conda, "nginx"), ["CVE-2030-1 nginx"]);
    assert_eq!(run(Bitnami, "nginx"), ["BIT-1 nginx"]);
    assert_eq!(run(Conda, "bundle"), ["CVE-2030-1 server"]);
}

#[test]
fn a_backport_has_the_advisories_of_the_next_release() {
    let of_release = || row("debian:12", "curl", "CVE-stable");
    let data = feed(vec![
        of_release(),
        row("debian:13", "curl", "CVE-open").fixed("8.11.0-1"),
        row("debian:13", "curl", "CVE-fixed").fixed("8.10.1-1"),
    ]);
    let run = |data: &Feed| {
        matches(distro("debian", "12"), vec![deb("curl", "8.10.1-1~bpo12+1", "A")], data)
    };

    assert_eq!(found(&run(&data)), ["CVE-open curl"]);
    assert_eq!(gaps(&run(&feed(vec![of_release()]))), ["advisory_data_missing"]);
}

#[test]
fn a_centos_rebuild_has_the_fixes_of_its_original() {
    let data = feed(vec![row("rhel:7", "httpd", "CVE-1").fixed("0:2.4.6-97.el7_9.2")]);

    for (release, count) in [("97.el7.centos", 1), ("97.el7.centos.1", 1), ("97.el7.centos.2", 0)] {
        let httpd = package(Rpm, "httpd", &format!("2.4.6-{release}"));
        let result = matches(distro("centos", "7"), vec![httpd], &data);
        assert_eq!(result.findings.len(), count, "{release}");
    }
}

#[test]
fn a_package_of_a_layered_product_is_a_gap() {
    let run = |release: &str| {
        let tool = package(Rpm, "tool", &format!("4.16.0-{release}"));
        matches(distro("rhel", "9.4"), vec![tool], &data())
    };

    for release in ["1.el9ap", "2.rhaos4.16.git1a.el9", "2024.p0.assembly.stream.el9"] {
        assert_eq!(gaps(&run(release)), ["layered_product"], "{release}");
    }
    for release in ["1.el9", "1.el9_4.2", "1.module+el9.4.0+2+ab", "1.el9fdp", "1.el7a", "1.elrepo"]
    {
        assert_eq!(gaps(&run(release)), [""; 0], "{release}");
    }
}

#[test]
fn red_hat_decides_for_a_library_that_a_wheel_copied_from_its_package() {
    let ids = ["CVE-2030-1", "CVE-2030-2", "CVE-2030-3", "CVE-2030-4"];
    let mut rows = Vec::from(ids.map(|id| row("cpe", "mit:kerberos_5", id).fixed("1.16")));
    rows.extend([
        row("rhel:7", "krb5", ids[0]).level(Level::Source).fixed("1.15.1-34.el7"),
        row("rhel:7", "krb5", ids[1]).level(Level::Source).unaffected(),
        row("rhel:7", "krb5", ids[2]).level(Level::Source).fixed("1.15.1-55.el7_9.2"),
    ]);
    let data = feed(rows);

    let upstream = program("krb5", "1.15.1", &["a:mit:kerberos_5:1.15.1"]);
    let copied = source(upstream.clone(), "krb5", Some("1.15.1-55.el7_9"));

    assert_eq!(found(&matches(None, vec![copied], &data)), ["CVE-2030-3 krb5", "CVE-2030-4 krb5"]);
    assert_eq!(found(&matches(None, vec![upstream], &data)).len(), ids.len());
}
