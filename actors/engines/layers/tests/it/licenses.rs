//! Packages get the license files beside them, and the hashes in their lock files.

use crate::coverage::project;
use crate::support::{deb, module, squashed, tar};
use kedge_artifact::package::PackageDetails;
use kedge_artifact::sbom::Sbom;
use kedge_sbom::licenses::{notices, rated};

const GRANT: &str = "Copyright 2020 Acme\n\nYou may use this under the terms of the GNU Affero General Public License, version 3.";

fn licenses(sbom: &Sbom) -> Vec<String> {
    sbom.packages.iter().map(|package| format!("{} {}", package.name, rated(package).0)).collect()
}

#[test]
fn a_license_file_belongs_only_to_the_package_in_its_directory() {
    let mut layer = tar();
    layer
        .file("app/LICENSE", "Licensed under the Apache License 2.0")
        .file("app/node_modules/a/package.json", module("a", "1"))
        .file("app/node_modules/a/node_modules/b/package.json", module("b", "1"))
        .executable("app/node_modules/a/COPYING", GRANT)
        .file("site-packages/c-1.dist-info/METADATA", "Name: c\nVersion: 1\nLicense: AGPL\n")
        .file("site-packages/c-1.dist-info/licenses/LICENSE", GRANT)
        .file(
            "site-packages/c-1.dist-info/licenses/bundled/LICENSE",
            "Released under the MIT license",
        );
    let sbom = squashed(&[&layer]).sbom;

    let mut found = licenses(&sbom);
    found.sort();
    assert_eq!(found, ["a MIT AND AGPL-3.0-only", "b MIT", "c AGPL-3.0-only"]);
    assert_eq!(sbom.license_texts.values().collect::<Vec<_>>(), ["Released under the MIT license"]);
}

#[test]
fn a_link_to_a_license_file_is_no_gap() {
    let mut layer = tar();
    layer
        .file("store/0af3", GRANT)
        .file("node_modules/a/package.json", module("a", "1"))
        .hardlink("node_modules/a/LICENSE", "store/0af3")
        .symlink("node_modules/a/COPYING", "../../store/0af3");

    assert_eq!(crate::coverage::gaps(&squashed(&[&layer]).sbom), Vec::<String>::new());
}

#[test]
fn a_debian_package_gets_the_copyright_file_that_its_directory_links_to() {
    let mut layer = tar();
    layer
        .file("var/lib/dpkg/status", deb("liba", "1"))
        .file("usr/share/doc/a/copyright", GRANT)
        .symlink("usr/share/doc/liba", "a");

    assert_eq!(licenses(&squashed(&[&layer]).sbom), ["liba AGPL-3.0-only"]);
}

#[test]
fn notices_have_each_text_once_and_name_what_is_missing() {
    let own_terms = "Copyright 2020 Acme\nAsk us before you copy this.";
    let sbom = project(&[
        (
            "go.mod",
            "module m\nrequire (\n a.io/a v1.0.0\n a.io/b v1.0.0\n a.io/c v1.0.0\n a.io/d v1.0.0\n)",
        ),
        ("vendor/a.io/a/LICENSE", own_terms),
        ("vendor/a.io/b/LICENSE", own_terms),
        ("vendor/a.io/c/LICENSE", GRANT),
    ]);
    let text = notices::write(&sbom, "shop 1");

    assert_eq!(text.matches("Ask us before").count(), 1);
    assert!(
        text.contains("a.io/c v1.0.0 (go)\n  License: AGPL-3.0-only\n  Copyright 2020 Acme\n"),
        "{text}"
    );
    assert!(text.contains("Remote Network Interaction"));
    assert!(text.contains("a.io/d v1.0.0 (go): no license; no copyright line"), "{text}");
}

fn cargo_lock(crates: &[(&str, &str)]) -> String {
    let source = "registry+https://github.com/rust-lang/crates.io-index";
    let row = |(name, version): &(&str, &str)| {
        format!("[[package]]\nname = \"{name}\"\nversion = \"{version}\"\nsource = \"{source}\"\n")
    };
    crates.iter().map(row).collect()
}

#[test]
fn a_vendored_crate_has_the_license_of_its_own_manifest() {
    let sbom = project(&[
        ("Cargo.lock", &cargo_lock(&[("a", "1.0.0"), ("a", "2.0.0")])),
        ("vendor/a-1.0.0/Cargo.toml", "[package]\nlicense = \"Apache-2.0 OR GPL-2.0-only\""),
        ("vendor/a/Cargo.toml", "[package]\nlicense = \"MIT\""),
        ("vendor/a/COPYING", GRANT),
    ]);

    assert_eq!(licenses(&sbom), ["a Apache-2.0 OR GPL-2.0-only", "a MIT AND AGPL-3.0-only"]);
}

#[test]
fn the_lock_file_of_a_vendored_crate_counts_only_without_a_lock_file_above_it() {
    let outer = cargo_lock(&[("a", "1.0.0")]);
    let inner = cargo_lock(&[("bench", "1.0.0")]);
    let files = [
        ("Cargo.lock", outer.as_str()),
        ("vendor/a/.cargo-checksum.json", "{}"),
        ("vendor/a/Cargo.lock", inner.as_str()),
    ];

    assert_eq!(licenses(&project(&files)), ["a "]);
    assert_eq!(licenses(&project(&files[1..])), ["bench "]);
}

#[test]
fn notices_leave_out_the_project_itself() {
    let lock = format!(
        "[[package]]\nname = \"shop\"\nversion = \"1.0.0\"\ndependencies = [\"a\"]\n{}",
        cargo_lock(&[("a", "1.0.0")])
    );
    let sbom = project(&[
        ("Cargo.toml", "[package]\nname = \"shop\"\n[dependencies]\na = \"1\""),
        ("Cargo.lock", &lock),
    ]);
    let text = notices::write(&sbom, "release 1");

    assert!(text.contains("a 1.0.0 (rust)"), "{text}");
    assert!(!text.contains("shop"), "{text}");
}

#[test]
fn a_module_has_the_checksum_of_its_version_in_go_sum() {
    let sum = |letter: &str| format!("h1:{}=", letter.repeat(43));
    let sums = format!(
        "a.io/a v0.9.0 {}\na.io/a v1.0.0 {}\na.io/a v1.0.0/go.mod {}\na.io/unused v1.0.0 {}\n",
        sum("A"),
        sum("E"),
        sum("I"),
        sum("M")
    );
    let sbom = project(&[("api/go.mod", "module m\nrequire a.io/a v1.0.0"), ("api/go.sum", &sums)]);

    let [package] = sbom.packages.as_slice() else { panic!("{:?}", sbom.packages) };
    let PackageDetails::Go { sum: found, .. } = &package.details else { panic!("{package:?}") };
    assert_eq!(*found, sum("E"));
}

#[test]
fn lock_files_give_their_hashes() {
    let hex = "ab".repeat(32);
    let base64 = format!("{}qw==", "q6ur".repeat(21));

    for (path, text) in [
        (
            "package-lock.json",
            r#"{"packages":{"node_modules/a":{"version":"1.0.0","integrity":"sha512-BASE64"}}}"#,
        ),
        ("yarn.lock", "a@^1:\n  version \"1.0.0\"\n  integrity sha512-BASE64\n"),
        (
            "pnpm-lock.yaml",
            "lockfileVersion: '9.0'\npackages:\n  a@1.0.0:\n    resolution: {integrity: sha512-BASE64}\n",
        ),
        (
            "bun.lock",
            r#"{"lockfileVersion":1,"workspaces":{},"packages":{"a":["a@1.0.0","",{},"sha512-BASE64"]}}"#,
        ),
        ("deno.lock", r#"{"version":"4","npm":{"a@1.0.0":{"integrity":"sha512-BASE64"}}}"#),
        (
            "packages.lock.json",
            r#"{"dependencies":{"net8.0":{"A":{"resolved":"1.0.0","contentHash":"BASE64"}}}}"#,
        ),
        ("Cargo.lock", "[[package]]\nname = \"a\"\nversion = \"1.0.0\"\nchecksum = \"HEX\"\n"),
        (
            "uv.lock",
            "[[package]]\nname = \"a\"\nversion = \"1\"\nsdist = { url = \"a.tar.gz\", hash = \"sha256:HEX\" }\n",
        ),
        (
            "poetry.lock",
            "[[package]]\nname = \"a\"\nversion = \"1\"\nfiles = [{file = \"a.zip\", hash = \"sha256:HEX\"}]\n",
        ),
        ("Pipfile.lock", r#"{"default":{"a":{"version":"==1","hashes":["sha256:HEX"]}}}"#),
        ("requirements.txt", "a==1 \\\n    --hash=sha256:HEX\n"),
        ("Gemfile.lock", "GEM\n  specs:\n    a (1.0)\n\nCHECKSUMS\n  a (1.0) sha256=HEX\n"),
    ] {
        let sbom = project(&[(path, &text.replace("BASE64", &base64).replace("HEX", &hex))]);
        let hashes = sbom.packages.iter().flat_map(|package| &package.hashes);

        assert_eq!(hashes.map(|hash| &hash.value[..64]).collect::<Vec<_>>(), [&hex], "{path}");
    }
}

#[test]
fn a_classifier_outweighs_the_texts_in_a_license_field() {
    let metadata = "Name: c\nVersion: 1\nLicense: Copyright (c) 2001 Acme\n  \n  More terms\n\
                    Classifier: License :: OSI Approved :: MIT License\n";

    let mut layer = tar();
    layer.file("site-packages/c-1.dist-info/METADATA", metadata);

    assert_eq!(licenses(&squashed(&[&layer]).sbom), ["c MIT"]);
}

#[test]
fn a_nuget_package_gets_the_license_in_its_packages_folder() {
    let packages = r#"<packages><package id="Shop.Pdf" version="9.0.0"/></packages>"#;
    let nuspec = |license| {
        format!(
            r#"<package><metadata><license type="expression">{license}</license></metadata></package>"#
        )
    };

    let sbom = project(&[
        ("packages.config", packages),
        ("packages/shop.pdf/9.0.0/shop.pdf.nuspec", &nuspec("AGPL-3.0-only")),
        ("packages/shop.pdf/8.0.0/shop.pdf.nuspec", &nuspec("MIT")),
    ]);

    assert_eq!(licenses(&sbom), ["Shop.Pdf AGPL-3.0-only"]);
}
