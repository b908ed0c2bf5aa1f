//! Packages that do not come from a registry.

use crate::support::{image, tar};
use kedge_artifact::problem::Problem;
use kedge_artifact::provenance::Provenance;
use kedge_artifact::sbom::TargetKind;
use kedge_catalogers::Selection;
use kedge_layers::decode::Encoding;
use kedge_layers::layer::{LayerExpectation, Limits, read_layer};
use kedge_layers::tree::{ImageInfo, SquashOptions, squash};
use std::sync::Arc;

/// Sorted names, each with its provenance unless that is a registry.
fn read(kind: TargetKind, files: &[(&str, &str)]) -> String {
    let mut layer = tar();
    for (path, text) in files {
        layer.file(path, text);
    }
    let catalogers = match kind {
        TargetKind::Directory => Selection::directory(),
        TargetKind::Image => Limits::default().catalogers,
    };
    let limits = Limits { catalogers, ..Limits::default() };
    let facts =
        read_layer(&layer.end()[..], Encoding::Plain, &LayerExpectation::default(), &limits);
    let options = SquashOptions { catalogers, ..SquashOptions::default() };
    let analysis = squash(&ImageInfo { kind, ..image() }, &[Arc::new(facts.unwrap())], &options);
    let packages = analysis.unwrap().sbom.packages;
    let row = |name: &str, purl: &str| format!("{name} {}", Provenance::of(purl).as_str());
    let mut rows: Vec<String> =
        packages.iter().map(|it| row(&it.name, &it.purl).trim_end().to_owned()).collect();
    rows.sort();
    rows.join(", ")
}

fn manifest(name: &str) -> String {
    format!(r#"{{"name": "{name}", "version": "1.0.0"}}"#)
}

#[test]
fn an_npm_workspace_is_listed_once_and_hides_no_registry_package() {
    let lock = r#"{"lockfileVersion": 3, "packages": {
        "": {"name": "shop", "version": "1.0.0", "workspaces": ["packages/*"]},
        "node_modules/auth": {"resolved": "packages/auth", "link": true},
        "node_modules/fork": {"version": "1.0.0", "resolved": "git+ssh://git@example.com/a/fork.git#4f2a9c1"},
        "node_modules/fork/node_modules/auth": {"version": "1.0.0"},
        "packages/auth": {"name": "auth", "version": "1.0.0"},
        "third/copy": {"name": "copy", "version": "1.0.0"}}}"#;
    let expected = "auth, auth local, copy source, fork source, shop source";
    assert_eq!(read(TargetKind::Directory, &[("package-lock.json", lock)]), expected);
    let files = [
        ("package-lock.json", lock),
        ("package.json", r#"{"name": "shop", "version": "1.0.0", "workspaces": ["packages/*"]}"#),
        ("packages/auth/package.json", &manifest("auth")),
        ("third/copy/package.json", &manifest("copy")),
        ("node_modules/fork/package.json", &manifest("fork")),
        ("node_modules/fork/node_modules/auth/package.json", &manifest("auth")),
    ];
    assert_eq!(read(TargetKind::Directory, &files), expected);
}

#[test]
fn pnpm_members_are_the_importers_of_the_lock_file() {
    let files = [
        ("pnpm-lock.yaml", "lockfileVersion: '9.0'\nimporters:\n  .: {}\n  apps/web: {}\n"),
        ("pnpm-workspace.yaml", "packages: ['apps/*']\n"),
        ("apps/web/package.json", &manifest("web")),
        ("static/jquery/package.json", &manifest("jquery")),
    ];
    assert_eq!(read(TargetKind::Directory, &files), "jquery, web local");
}

#[test]
fn an_image_has_members_git_dependencies_and_editor_extensions() {
    let extension = |name: &str| {
        format!(
            r#"{{"name": "{name}", "version": "1.0.0", "private": true, "publisher": "vscode",
                "engines": {{"vscode": "*"}}}}"#
        )
    };
    let root = r#"{"workspaces": ["packages/*"],
        "dependencies": {"fork": "acme/fork#main", "left": "^1", "alias": "npm:@acme/alias@1"}}"#;
    let files = [
        ("app/package.json", root),
        ("app/packages/auth/package.json", &manifest("auth")),
        ("app/node_modules/alias/package.json", &manifest("alias")),
        ("app/node_modules/fork/package.json", &manifest("fork")),
        ("app/node_modules/left/package.json", &manifest("left")),
        ("app/node_modules/disguised/package.json", &extension("disguised")),
        ("lib/node_modules/code-server/extensions/ini/package.json", &extension("ini")),
        ("opt/yarn/package.json", &manifest("yarn")),
    ];
    let expected = "alias, auth local, disguised, fork source, ini local, left, yarn";
    assert_eq!(read(TargetKind::Image, &files), expected);
}

#[test]
fn python_installs_from_source_trees() {
    let metadata = |name: &str| format!("Name: {name}\nVersion: 1.0\n");
    let files = [
        ("site-packages/a-1.0.dist-info/METADATA", &*metadata("a")),
        ("site-packages/a-1.0.dist-info/direct_url.json", r#"{"dir_info": {"editable": true}}"#),
        ("site-packages/b-1.0.dist-info/METADATA", &metadata("b")),
        ("site-packages/b-1.0.dist-info/direct_url.json", r#"{"vcs_info": {"vcs": "git"}}"#),
        ("site-packages/c-1.0.dist-info/METADATA", &metadata("c")),
        ("site-packages/c-1.0.dist-info/direct_url.json", r#"{"archive_info": {}}"#),
        ("src/d.egg-info/PKG-INFO", &metadata("d")),
        ("task/e-1.0-py3.12.egg-info/PKG-INFO", &metadata("e")),
    ];
    assert_eq!(read(TargetKind::Image, &files), "a source, b source, c, d source, e");
    let lock = "version = 1\n[manifest]\nmembers = [\"a\"]\n\
        [[package]]\nname = \"a\"\nversion = \"1.0\"\nsource = { editable = \"a\" }\n\
        [[package]]\nname = \"f\"\nversion = \"1.0\"\nsource = { editable = \"../f\" }\n";
    let project = [files[0], files[1], ("uv.lock", lock)];
    assert_eq!(read(TargetKind::Directory, &project), "a local, f source");
    let from_index = [files[0], ("uv.lock", lock)];
    assert_eq!(read(TargetKind::Directory, &from_index), "a, a local, f source");
}

#[test]
fn a_stored_gap_hides_the_login_of_a_go_module() {
    let mut sbom = crate::coverage::project(&[]);
    sbom.problems = vec![
        Problem::degraded("version_not_exact", "/app/go.mod", "for me:canary@c.org/b"),
        Problem::degraded("version_not_exact", "/app/package.json", "for @shop/ui"),
    ];

    sbom.remove_credentials();

    let messages: Vec<&str> = sbom.problems.iter().map(|it| it.message.as_str()).collect();
    assert_eq!(messages, ["for …@c.org/b", "for @shop/ui"]);
}
