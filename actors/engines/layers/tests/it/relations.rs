//! Package dependencies across layers.

use crate::support::{DEBIAN, module, squashed, tar};
use kedge_artifact::sbom::RelationshipKind;
use kedge_layers::tree::Analysis;

/// Formats each relationship as `from -> to`, with names and versions.
fn edges(analysis: &Analysis) -> Vec<String> {
    let named = |id| {
        let package = analysis.sbom.packages.iter().find(|package| package.id == id);
        let package = package.expect("relationships are between packages of the SBOM");
        format!("{} {}", package.name, package.version)
    };
    let arrow = |kind| match kind {
        RelationshipKind::DependsOn => "->",
        RelationshipKind::Contains => "()",
    };
    let row = |edge: kedge_artifact::sbom::Relationship| {
        format!("{} {} {}", named(edge.from), arrow(edge.kind), named(edge.to))
    };
    let mut edges: Vec<String> = analysis.sbom.relationships.iter().cloned().map(row).collect();
    edges.sort();
    edges
}

#[test]
fn debian_packages_need_and_provide() {
    let status = "Package: mail\nStatus: install ok installed\nVersion: 1\nArchitecture: amd64\n\
        Pre-Depends: libc6 (>= 2.36)\n\
        Depends: exim4 | mail-transport-agent, debconf (>= 0.5) | debconf-2.0, perl:any, gone\n\n\
        Package: libc6\nStatus: install ok installed\nVersion: 2\nArchitecture: amd64\n\n\
        Package: libc6\nStatus: install ok installed\nVersion: 2\nArchitecture: i386\n\n\
        Package: postfix\nStatus: install ok installed\nVersion: 3\nArchitecture: amd64\n\
        Provides: mail-transport-agent, mta (= 3)\n\n\
        Package: cdebconf\nStatus: deinstall ok config-files\nVersion: 4\nArchitecture: amd64\n\
        Provides: debconf-2.0\n\n\
        Package: perl\nStatus: install ok installed\nVersion: 5\nArchitecture: amd64\n\n";
    let mut layer = tar();
    layer.file("etc/os-release", DEBIAN).file("var/lib/dpkg/status", status);
    let analysis = squashed(&[&layer]);
    assert_eq!(edges(&analysis), ["mail 1 -> libc6 2", "mail 1 -> perl 5", "mail 1 -> postfix 3"]);
    let needed = &analysis.sbom.relationships;
    let libc = analysis.sbom.packages.iter().filter(|package| package.name == "libc6");
    let met = libc.filter(|libc| needed.iter().any(|edge| edge.to == libc.id));
    let met: Vec<_> = met.map(|libc| libc.architecture.as_deref()).collect();
    assert_eq!(met, [Some("amd64")], "that of its own architecture");
}

#[test]
fn alpine_packages_need_libraries_commands_and_files() {
    let installed = "P:app\nV:1-r0\nA:x86_64\nD:so:libc.musl-x86_64.so.1 /bin/sh musl>=1.2 !old cmd:ls~1\n\n\
        P:musl\nV:1.2-r0\nA:x86_64\np:so:libc.musl-x86_64.so.1=1\n\n\
        P:busybox\nV:3-r0\nA:x86_64\np:cmd:ls=3-r0\nF:bin\nR:sh\n\n\
        P:old\nV:4-r0\nA:x86_64\n\n";
    let mut layer = tar();
    layer.file("lib/apk/db/installed", installed);
    assert_eq!(
        edges(&squashed(&[&layer])),
        ["app 1-r0 -> busybox 3-r0", "app 1-r0 -> musl 1.2-r0"]
    );
}

#[test]
fn only_visible_packages_satisfy_dependencies() {
    let (mut low, mut high) = (tar(), tar());
    let app = r#"{"name":"app","version":"1.0.0","dependencies":{"a":"^1","b":"*"}}"#;
    low.file("srv/package.json", app);
    low.file("srv/node_modules/a/package.json", module("a", "1.0.0"));
    low.file("srv/node_modules/b/package.json", module("b", "1.0.0"));
    assert_eq!(edges(&squashed(&[&low])), ["app 1.0.0 -> a 1.0.0", "app 1.0.0 -> b 1.0.0"]);
    high.whiteout("srv/node_modules/a");
    high.file("srv/node_modules/b/package.json", module("b", "2.0.0"));
    assert_eq!(edges(&squashed(&[&low, &high])), ["app 1.0.0 -> b 2.0.0"]);
}
