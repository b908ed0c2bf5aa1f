//! Names, owners and licenses that the squash derives from several files.

use crate::support::{DEBIAN, codes, deb, image, names, squashed, tar};
use kedge_artifact::package::{Package, PackageDetails, PackageKind, SourcePackage};
use kedge_layers::layer::LayerFacts;
use kedge_layers::tree::{Analysis, SquashOptions, squash};
use std::sync::Arc;

/// An archive without members.
const EMPTY_ZIP: &[u8] = b"PK\x05\x06\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0";

const HASH: &str = "0c5iq8nl1h3v0kjqs6c5lzq8qwvbd1x4";

fn find<'a>(analysis: &'a Analysis, name: &str) -> &'a Package {
    analysis.sbom.packages.iter().find(|package| package.name == name).unwrap()
}

fn owner<'a>(analysis: &'a Analysis, name: &str) -> Option<&'a str> {
    let id = find(analysis, name).owned_by.as_ref()?;
    let owner = analysis.sbom.packages.iter().find(|package| package.id == *id)?;
    Some(owner.name.as_str())
}

#[test]
fn a_package_note_adds_no_package_that_the_database_has() {
    let mut layer = tar();
    layer.file("etc/os-release", DEBIAN);
    layer.file("var/lib/dpkg/status", deb("libsystemd0", "252-1+b1") + &deb("tool", "1:2-1"));
    layer.file("var/lib/dpkg/info/libsystemd0.list", "/usr/lib/libsystemd.so.0\n");
    let files = ["usr/lib/libsystemd.so.0", "opt/systemd", "opt/tool", "opt/rpm"];
    for (file, version) in files.iter().zip(1..) {
        layer.file(
            &format!("{file}/package.json"),
            crate::support::module("m", &format!("{version}")),
        );
    }
    // Replace the modules with the binary scanner's results for package notes.
    let mut facts = LayerFacts::clone(&layer.facts());
    let noted = [
        ("systemd", "252-1", "deb"),
        ("systemd", "250-3", "deb"),
        ("tool", "2-1", "deb"),
        ("tool", "2-1", "rpm"),
    ];
    for ((name, version, kind), file) in noted.into_iter().zip(files) {
        let row = facts.entries.find(&format!("{file}/package.json")).unwrap();
        let at = facts.found.iter().position(|found| found.row == row).unwrap();
        let package = &mut facts.found[at].found.packages[0];
        (package.name, package.version) = (name.to_owned(), version.to_owned());
        package.kind = PackageKind::Binary;
        package.purl = format!("pkg:{kind}/x/{name}@{version}");
        package.details = PackageDetails::Program { evidence: "elf-note".into(), cpes: vec![] };
    }
    let status = facts.entries.find("var/lib/dpkg/status").unwrap();
    let status = facts.found.iter_mut().find(|found| found.row == status).unwrap();
    status.found.packages[0].source =
        Some(SourcePackage { name: "systemd".into(), version: Some("252-1".into()) });
    let analysis = squash(&image(), &[Arc::new(facts)], &SquashOptions::default()).unwrap();
    assert_eq!(
        names(&analysis),
        [
            "deb libsystemd0 252-1+b1",
            "deb tool 1:2-1",
            // These have another version or package manager, so they came from elsewhere.
            "binary systemd 250-3",
            "binary tool 2-1",
        ]
    );
}

#[test]
fn maven_repositories_name_the_archives_that_they_link() {
    let mut layer = tar();
    for name in ["asm-9.4.jar", "tomcat10-juli-10.1.jar", "nameless.jar", "unlinked.jar"] {
        layer.file(&format!("usr/share/java/{name}"), EMPTY_ZIP);
    }
    layer.symlink("usr/share/java/asm.jar", "asm-9.4.jar");
    let mut link = |place: &str, target: &str| {
        layer.symlink(
            &format!("usr/share/maven-repo/{place}"),
            &format!("/usr/share/java/{target}"),
        );
    };
    link("org/ow2/asm/asm/9.4/asm-9.4.jar", "asm.jar");
    link("asm/asm/debian/asm-debian.jar", "asm.jar");
    link("org/apache/tomcat/tomcat-juli/10.1/tomcat-juli-10.1.jar", "tomcat10-juli-10.1.jar");
    link("com/x/nameless/3.1/nameless-3.1.jar", "nameless.jar");
    link("com/x/gone/1/gone-1.jar", "gone.jar");
    let analysis = squashed(&[&layer]);
    assert_eq!(
        names(&analysis),
        [
            "java com.x:nameless 3.1",
            "java org.apache.tomcat:tomcat-juli 10.1",
            "java org.ow2.asm:asm 9.4",
        ]
    );
    assert_eq!(find(&analysis, "org.ow2.asm:asm").purl, "pkg:maven/org.ow2.asm/asm@9.4");
    let place = &find(&analysis, "com.x:nameless").locations[0];
    assert_eq!(place.path, "/usr/share/java/nameless.jar");
    assert!(place.layer.is_some());
    assert_eq!(codes(&analysis), ["java_version_unknown", "no_os_packages"], "only the unlinked");
}

/// An archive with one empty member.
fn jar(member: &str) -> Vec<u8> {
    let name_bytes = (member.len() as u16).to_le_bytes();
    let header = [&[20, 0][..], &[0; 20], &name_bytes, &[0; 2]].concat();
    let local = [&b"PK\x03\x04"[..], &header, member.as_bytes()].concat();
    let central = [&b"PK\x01\x02\x14\0"[..], &header, &[0; 14], member.as_bytes()].concat();
    let sizes = [central.len(), local.len()].map(|size| (size as u32).to_le_bytes()).concat();
    let end = [&b"PK\x05\x06\0\0\0\0\x01\0\x01\0"[..], &sizes, &[0; 2]].concat();
    [local, central, end].concat()
}

#[test]
fn a_repository_knows_an_archive_better_than_its_classes() {
    let mut layer = tar();
    for name in ["gson-2.10.jar", "linked/gson-2.9.jar"] {
        layer.file(&format!("opt/{name}"), jar("com/google/gson/Gson.class"));
    }
    let place = "usr/share/maven-repo/org/acme/gson/2.9/gson-2.9.jar";
    layer.symlink(place, "/opt/linked/gson-2.9.jar");
    let expected = ["java com.google.code.gson:gson 2.10", "java org.acme:gson 2.9"];
    assert_eq!(names(&squashed(&[&layer])), expected);
}

#[test]
fn conda_and_nix_own_what_they_installed() {
    let mut layer = tar();
    let record = |version: &str| {
        format!(
            r#"{{"name":"six","version":"{version}","files":["lib/six.dist-info/METADATA"],"subdir":"noarch"}}"#
        )
    };
    for (environment, version) in [("opt/a", "1.15.0"), ("opt/b", "1.16.0")] {
        layer.file(&format!("{environment}/conda-meta/six-{version}-0.json"), record(version));
        let metadata = format!("Name: six\nVersion: {version}\n\n");
        layer.file(&format!("{environment}/lib/six.dist-info/METADATA"), metadata);
    }
    let store = format!("nix/store/{HASH}-python3.11-idna-3.4");
    layer
        .dir(&store)
        .file(&format!("{store}/lib/idna.dist-info/METADATA"), "Name: idna\nVersion: 3.4\n\n");
    layer.dir(&format!("nix/store/{HASH}-source"));
    let analysis = squashed(&[&layer]);
    assert_eq!(
        names(&analysis),
        [
            "python idna 3.4",
            "python six 1.15.0",
            "python six 1.16.0",
            "nix python3.11-idna 3.4",
            "conda six 1.15.0",
            "conda six 1.16.0",
        ]
    );
    assert_eq!(owner(&analysis, "idna"), Some("python3.11-idna"));
    let pairs = analysis.sbom.packages.iter().filter(|package| package.kind == PackageKind::Python);
    for package in pairs.filter(|package| package.name == "six") {
        let owner = package.owned_by.as_ref().unwrap();
        let owner = analysis.sbom.packages.iter().find(|other| other.id == *owner).unwrap();
        assert_eq!((owner.kind, &owner.version), (PackageKind::Conda, &package.version));
    }
}

#[test]
fn portage_licenses_are_next_to_the_file_lists() {
    let mut layer = tar();
    layer.file("var/db/pkg/dev-libs/openssl-3.0.12/CONTENTS", "dir /usr\n");
    layer.file("var/db/pkg/dev-libs/openssl-3.0.12/LICENSE", "Apache-2.0\n");
    layer.file("var/db/pkg/dev-libs/openssl-1.1.1w/CONTENTS", "dir /usr\n");
    layer.file("var/db/pkg/dev-libs/openssl-1.1.1w/LICENSE", "openssl\n");
    let analysis = squashed(&[&layer]);
    let rows: Vec<_> =
        analysis.sbom.packages.iter().map(|p| (p.version.as_str(), p.licenses.join(" "))).collect();
    assert_eq!(rows, [("1.1.1w", "openssl".to_owned()), ("3.0.12", "Apache-2.0".to_owned())]);
}

#[test]
fn a_snap_is_made_of_the_packages_that_were_staged() {
    let manifest = "name: tool\nversion: '1'\nprimed-stage-packages:\n- libc6=2.39-0ubuntu8\n";
    let mut snap = tar();
    snap.file("snap/manifest.yaml", manifest);
    assert_eq!(names(&squashed(&[&snap])), ["deb libc6 2.39-0ubuntu8", "snap tool 1"]);
    // If the system has its own packages, the staged ones are not counted.
    snap.file("var/lib/dpkg/status", deb("bash", "1"));
    let analysis = squashed(&[&snap]);
    assert_eq!(names(&analysis), ["deb bash 1", "snap tool 1"]);
    assert_eq!(codes(&analysis), ["package_database_elsewhere"]);
}

/// Returns a Go program that was built without a version.
fn go_program(module: &str) -> Vec<u8> {
    let list = [
        &b"\x30\x77\xaf\x0c\x92\x74\x08\x02\x41\xe1\xc1\x07\xe6\xd6\x18\xe6"[..],
        format!("mod\t{module}\t(devel)\t\n").as_bytes(),
        b"\xf9\x32\x43\x31\x86\x18\x20\x72\x00\x82\x42\x10\x41\x16\xd8\xf2",
    ]
    .concat();

    let mut bytes = crate::support::program("");
    bytes.extend(b"\xff Go buildinf:\x08\x02");
    bytes.resize(160, 0);
    for string in [b"go1.22.3".as_slice(), &list] {
        bytes.push(u8::try_from(string.len()).unwrap());
        bytes.extend(string);
    }
    bytes.resize(4096, 0);
    bytes
}

#[test]
fn only_the_go_program_that_a_conda_package_is_named_after_gets_its_version() {
    let record = r#"{"name": "acme-cli", "version": "2.1.0", "files": ["bin/a.exe", "bin/b.exe"]}"#;

    let mut layer = tar();
    layer.file("conda-meta/acme-cli-2.1.0-0.json", record);
    layer.file("bin/a.exe", go_program("example.org/acme/v2"));
    layer.file("bin/b.exe", go_program("example.org/other/cli"));

    let mut modules = names(&squashed(&[&layer]));
    modules.retain(|name| name.contains("example.org"));
    assert_eq!(modules, ["go example.org/acme/v2 v2.1.0", "go example.org/other/cli (devel)"]);
}
