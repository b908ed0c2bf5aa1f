//! Executables that no package accounts for, and the entry point among them.

use crate::support::{TarBytes, deb, image, module, places, program, squashed, tar};
use kedge_artifact::problem::{ENTRY_POINT_UNIDENTIFIED, EXECUTABLE_UNIDENTIFIED, Problem};
use kedge_catalogers::binary::{PACKED_NOT_READ, PROGRAM_VERSION_UNKNOWN};
use kedge_layers::entry_point::EntryPoint;
use kedge_layers::manifest::ImageConfig;
use kedge_layers::tree::{SquashOptions, squash};
use std::sync::Arc;

const OWNED: [&str; 7] = [
    "app/tool/run",
    "usr/bin/tool",
    "app/node_modules/@a/tool/bin/tool",
    "venv/bin/tool",
    "venv/lib/python3.11/site-packages/tool/run",
    "bundle/gems/tool-1.0/exe/tool",
    "opt/jdk/bin/keytool",
];

/// The packages that own the files in [`OWNED`].
fn packages() -> TarBytes {
    let python = "venv/lib/python3.11/site-packages/tool-1.dist-info";
    let gem = "Gem::Specification.new do |s|\n  s.name = \"tool\"\n  s.version = \"1.0\"\nend\n";

    let mut layer = tar();
    layer.symlink("bin", "usr/bin").file("var/lib/dpkg/status", deb("tool", "1"));
    layer.file("var/lib/dpkg/info/tool.list", "/bin/tool\n");
    layer.file("app/package.json", module("app", "1.0.0"));
    layer.file("app/node_modules/@a/tool/package.json", module("@a/tool", "1.0.0"));
    layer.file(&format!("{python}/METADATA"), "Name: tool\nVersion: 1\n");
    layer.file(&format!("{python}/RECORD"), "../../../bin/tool,sha256=a,1\r\ntool/run,,\r\n");
    layer.file("app/tool-1.dist-info/METADATA", "Name: tool\nVersion: 1\n");
    layer.file("app/tool-1.dist-info/RECORD", "tool/run,,\n\n./x,,\n");
    layer.file("bundle/specifications/tool-1.0.gemspec", gem);
    layer.file("opt/jdk/release", "JAVA_VERSION=\"17.0.9\"\n");
    layer
}

#[test]
fn only_executables_outside_packages_are_named_and_only_once() {
    let mut layer = tar();
    for path in OWNED.into_iter().chain(["app/server", "venv/bin/own", "lib/a.so", "srv/Shop"]) {
        layer.executable(path, program(""));
    }
    layer.executable("srv/node", program("node.js/v20.1.0 ")).file("srv/Shop.deps.json", "{}");
    layer.executable("run.sh", "#!/bin/sh\n".repeat(20));
    layer.hardlink("app/worker", "app/server").hardlink("alias", "usr/bin/tool");

    let analysis = squashed(&[&packages(), &layer]);

    assert_eq!(places(&analysis, EXECUTABLE_UNIDENTIFIED), ["/app/server", "/venv/bin/own"]);
    assert!(!analysis.sbom.problems.iter().any(Problem::is_gap));
}

#[test]
fn a_packed_executable_is_a_gap_unless_a_package_owns_it() {
    let mut layer = tar();
    for path in OWNED.into_iter().chain(["app/server", "bin/moved"]) {
        layer.executable(path, program("UPX!"));
    }

    let analysis = squashed(&[&packages(), &layer]);

    assert_eq!(places(&analysis, PACKED_NOT_READ), ["/app/server", "/usr/bin/moved"]);
    assert_eq!(places(&analysis, "packed_executable_owned").len(), OWNED.len());
}

#[test]
fn an_unknown_version_is_a_gap_unless_the_installation_is_identified() {
    let unknown = ["/opt/bin/python3.11", "/usr/local/bin/python3.9"];
    let known = ["/usr/bin/tool", "/usr/local/bin/python3.11", "/venv/bin/python3.11"];

    let mut layer = packages();
    layer.file("usr/local/lib/libpython3.11.so.1.0", program("\x003.11.7\0"));
    layer.file("venv/pyvenv.cfg", "");
    for path in unknown.iter().chain(&known) {
        layer.executable(path, program(""));
    }

    let gap = |path: &&str| Problem::degraded(PROGRAM_VERSION_UNKNOWN, *path, "python has none");
    let mut facts = layer.facts();
    Arc::get_mut(&mut facts).unwrap().problems = unknown.iter().chain(&known).map(gap).collect();
    let analysis = squash(&image(), &[facts], &SquashOptions::default()).unwrap();

    assert_eq!(places(&analysis, PROGRAM_VERSION_UNKNOWN), unknown);
    assert_eq!(places(&analysis, EXECUTABLE_UNIDENTIFIED), unknown);
}

#[test]
fn the_entry_point_is_found_through_wrappers_and_links() {
    let mut layer = packages();
    for path in ["usr/bin/tool", "usr/bin/tini", "usr/bin/sh", "usr/bin/shop", "srv/v1/server"] {
        layer.executable(path, program(""));
    }
    layer.executable("usr/bin/docker-entrypoint.sh", "#!/bin/sh\nexec \"$@\"\n");
    layer.symlink("opt/bin/server", "/srv/v1/server");

    let server = &["/srv/v1/server"][..];
    for (line, expected) in [
        ("server|shop", server),
        ("./v1/server", server),
        ("/bin/tini|--|docker-entrypoint.sh|server|-c|shop", server),
        ("gosu|shop|server", server),
        ("/bin/sh|-ec|shop migrate && cd v1; A=1 exec './server' 2>&1|shop", server),
        ("sh|-c|exec \"$@\"|--|server", server),
        ("sh|-c|exec \"${APP_HOME}\"/server", server),
        ("sh|-c|server --dsn 'a=1;b=2'", server),
        ("sh", &["/usr/bin/sh"]),
        ("tool|server", &[]),
        ("tini|docker-entrypoint.sh", &[]),
        ("missing", &[]),
    ] {
        let mut words = line.split('|').map(str::to_owned);
        let entry_point = EntryPoint::of(&ImageConfig {
            entrypoint: words.next().into_iter().collect(),
            cmd: words.collect(),
            env: vec!["PATH=/opt/bin:/bin".into(), "APP_HOME=/srv/v1".into()],
            working_dir: "/srv".into(),
            ..ImageConfig::default()
        });

        let options = SquashOptions { entry_point, ..SquashOptions::default() };
        let analysis = squash(&image(), &[layer.facts()], &options).unwrap();

        assert_eq!(places(&analysis, ENTRY_POINT_UNIDENTIFIED), expected, "{line}");
        assert_eq!(places(&analysis, EXECUTABLE_UNIDENTIFIED).len(), 4 - expected.len(), "{line}");
    }
}

#[test]
fn executables_over_the_limit_are_counted() {
    let mut layer = tar();
    for i in 0..501 {
        layer.executable(&format!("app/tool-{i}"), program(""));
    }

    let analysis = squashed(&[&layer]);

    assert_eq!(places(&analysis, EXECUTABLE_UNIDENTIFIED).len(), 500);
    assert_eq!(places(&analysis, "executables_cut"), [""]);
}

#[test]
fn drupal_is_listed_once_if_composer_installed_the_same_release() {
    for (version, package_count) in [("10.3.6", 1), ("10.3.5", 2)] {
        let mut layer = tar();
        layer.file(
            "app/vendor/composer/installed.json",
            r#"{"packages": [{"name": "drupal/core", "version": "10.3.6"}]}"#,
        );
        layer.file(
            "app/web/core/lib/Drupal.php",
            format!("<?php\n  const VERSION = '{version}';\n"),
        );

        assert_eq!(squashed(&[&layer]).sbom.packages.len(), package_count);
    }
}

#[test]
fn the_checkout_of_a_contributed_drupal_module_is_listed_once() {
    let mut layer = tar();
    layer.file(
        "vendor/composer/installed.json",
        r#"{"packages": [{"name": "drupal/key", "version": "1.0.0"}]}"#,
    );
    for module in ["contrib/key/key", "contrib/pdf/pdf", "custom/shop/shop"] {
        layer.file(&format!("web/modules/{module}.info.yml"), "type: module\n");
    }

    assert_eq!(
        crate::support::names(&squashed(&[&layer])),
        ["composer drupal/key 1.0.0", "composer drupal/pdf "]
    );
}

#[test]
fn a_pyinstaller_program_is_a_gap_unless_its_python_is_beside_it() {
    // The payload follows the segments, so the header needs a table with one empty segment.
    let mut packed = program("MEI\x0c\x0b\x0a\x0b\x0e");
    packed[0x20] = 64;
    packed[0x36] = 56;
    packed[0x38] = 1;

    let mut layer = tar();
    for path in ["aws/dist/aws", "opt/shop/shop", "usr/bin/single", "srv/single"] {
        layer.executable(path, &packed);
    }
    for path in [
        "aws/dist/libpython3.11.so.1.0",
        "opt/shop/_internal/libpython3.11.so.1.0",
        "usr/bin/python3.11",
    ] {
        layer.executable(path, program("\x003.11.7\0"));
    }

    let analysis = squashed(&[&layer]);

    assert_eq!(places(&analysis, PACKED_NOT_READ), ["/srv/single", "/usr/bin/single"]);
    assert_eq!(
        places(&analysis, "packed_executable_directory"),
        ["/aws/dist/aws", "/opt/shop/shop"]
    );

    for (program, is_gap) in [("/opt/shop/shop", true), ("/aws/dist/aws", false)] {
        let config = ImageConfig { entrypoint: vec![program.into()], ..ImageConfig::default() };
        let options =
            SquashOptions { entry_point: EntryPoint::of(&config), ..SquashOptions::default() };
        let started = squash(&image(), &[layer.facts()], &options).unwrap();

        assert_eq!(places(&started, PACKED_NOT_READ).contains(&program), is_gap, "{program}");
    }
}
