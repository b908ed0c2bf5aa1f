//! Development dependencies that can be identified only from several files.

use crate::support::image;
use crate::support::tar;
use kedge_artifact::sbom::TargetKind;
use kedge_catalogers::Selection;
use kedge_layers::decode::Encoding;
use kedge_layers::layer::{LayerExpectation, Limits, read_layer};
use kedge_layers::tree::{ImageInfo, SquashOptions, squash};
use std::sync::Arc;

/// Names and versions, with a star for development packages.
fn packages(kind: TargetKind, files: &[(&str, &str)]) -> String {
    let mut layer = tar();
    for (path, text) in files {
        layer.file(path, text);
    }
    let catalogers = Selection::directory();
    let limits = Limits { catalogers, ..Limits::default() };
    let facts =
        read_layer(&layer.end()[..], Encoding::Plain, &LayerExpectation::default(), &limits);
    let options = SquashOptions { catalogers, ..SquashOptions::default() };
    let info = ImageInfo { kind, ..image() };
    let analysis = squash(&info, &[Arc::new(facts.unwrap())], &options).unwrap();
    let rows = analysis.sbom.packages.iter().map(|package| {
        let star = if package.development { "*" } else { "" };
        format!("{} {}{star}", package.name, package.version)
    });
    rows.collect::<Vec<_>>().join(", ")
}

const YARN: &str = "# yarn lockfile v1\n\na@^1:\n  version \"1.0.0\"\n  dependencies:\n    c \"^1\"\n\n\
                    b@^1:\n  version \"1.0.0\"\n  dependencies:\n    c \"^1\"\n    d \"^1\"\n\nc@^1:\n  \
                    version \"1.0.0\"\n\nd@^1:\n  version \"1.0.0\"\n\nd@^2:\n  version \"2.0.0\"\n";

#[test]
fn yarn_and_its_manifests() {
    let manifest = r#"{"dependencies": {"a": "^1"}, "devDependencies": {"b": "^1"}}"#;
    let read = |files: &[(&str, &str)]| packages(TargetKind::Directory, files);
    let files = [("app/yarn.lock", YARN), ("app/package.json", manifest)];
    assert_eq!(read(&files), "a 1.0.0, b 1.0.0*, c 1.0.0, d 1.0.0*, d 2.0.0");
    // A workspace member needs one of them at runtime.
    let workspace = ("app/packages/x/package.json", r#"{"dependencies": {"d": "^1"}}"#);
    let files = [files[0], files[1], workspace];
    assert_eq!(read(&files), "a 1.0.0, b 1.0.0*, c 1.0.0, d 1.0.0, d 2.0.0");
    // Without the adjacent manifest, nothing is marked.
    let none = "a 1.0.0, b 1.0.0, c 1.0.0, d 1.0.0, d 2.0.0";
    assert_eq!(read(&files[..1]), none);
    assert_eq!(read(&[files[0], ("other/package.json", manifest)]), none);
    let berry = "__metadata:\n  version: 8\n\n\"a@npm:^1\":\n  version: 1.0.0\n  resolution: \
                 \"a@npm:1.0.0\"\n\n\"b@npm:^1\":\n  version: 1.0.0\n  resolution: \"b@npm:1.0.0\"\n";
    let files = [("yarn.lock", berry), ("package.json", manifest)];
    assert_eq!(read(&files), "a 1.0.0, b 1.0.0*");
}

#[test]
fn installed_packages_are_development_only_in_working_trees() {
    let lock = r#"{"lockfileVersion": 3, "packages": {"node_modules/a": {"version": "1.0.0"},
        "node_modules/b": {"version": "1.0.0", "dev": true},
        "node_modules/c": {"version": "1.0.0", "dev": true}}}"#;
    let (b, other) =
        (r#"{"name": "b", "version": "1.0.0"}"#, r#"{"name": "b", "version": "2.0.0"}"#);
    let files = [
        ("app/package-lock.json", lock),
        ("app/node_modules/b/package.json", b),
        ("srv/node_modules/b/package.json", other),
    ];
    let image = packages(TargetKind::Image, &files);
    assert_eq!(image, "a 1.0.0, b 1.0.0, b 2.0.0, c 1.0.0*");
    // In a working tree, the lock file shows why a package is installed.
    let tree = packages(TargetKind::Directory, &files);
    assert_eq!(tree, "a 1.0.0, b 1.0.0*, b 2.0.0, c 1.0.0*");
    let elsewhere = [files[0], files[1], ("srv/node_modules/b/package.json", b)];
    let tree = packages(TargetKind::Directory, &elsewhere);
    assert_eq!(tree, "a 1.0.0, b 1.0.0, c 1.0.0*", "another place has it installed to run");
    let lock = r#"{"develop": {"pytest": {"version": "==8.0.0"}}}"#;
    let metadata = "Metadata-Version: 2.1\nName: pytest\nVersion: 8.0.0\n";
    let site = "app/.venv/lib/python3.12/site-packages/pytest-8.0.0.dist-info/METADATA";
    let files = [("app/Pipfile.lock", lock), (site, metadata)];
    assert_eq!(packages(TargetKind::Directory, &files), "pytest 8.0.0*");
    assert_eq!(packages(TargetKind::Image, &files), "pytest 8.0.0");
}

#[test]
fn pins_of_setup_count_beside_other_versions_in_requirements() {
    let setup = "setup(install_requires=['a==1.0', 'b==1.0'])\n";
    let read = |files: &[(&str, &str)]| packages(TargetKind::Directory, files);
    assert_eq!(read(&[("app/setup.py", setup)]), "a 1.0, b 1.0");
    let files = [("app/setup.py", setup), ("app/requirements.txt", "a==1.1\n")];
    assert_eq!(read(&files), "a 1.0, a 1.1, b 1.0");
    let files = [("app/setup.py", setup), ("other/requirements.txt", "a==1.1\n")];
    assert_eq!(read(&files), "a 1.0, a 1.1, b 1.0");
}

#[test]
fn manifests_of_other_ecosystems() {
    let read = |files: &[(&str, &str)]| packages(TargetKind::Directory, files);
    let poetry = "[[package]]\nname = 'a'\nversion = '1'\n[[package]]\nname = 'b'\nversion = '1'\n\
                  [package.dependencies]\nc = '*'\n[[package]]\nname = 'c'\nversion = '1'\n";
    let manifest =
        "[tool.poetry.dependencies]\na = '*'\n[tool.poetry.group.dev.dependencies]\nb = '*'\n";
    assert_eq!(read(&[("poetry.lock", poetry), ("pyproject.toml", manifest)]), "a 1, b 1*, c 1*");
    let gems = "GEM\n  remote: https://rubygems.org/\n  specs:\n    a (1)\n    b (1)\n      c\n    c (1)\n\
                \x20   d (1)\n\nDEPENDENCIES\n  a\n  b\n  d!\n";
    let gemfile = "gem 'a'\ngroup :test do\n  gem 'b'\nend\neval_gemfile 'more.rb'\n";
    assert_eq!(read(&[("Gemfile.lock", gems), ("Gemfile", gemfile)]), "a 1, b 1*, c 1*, d 1");
    let mix = "%{\n  \"a\": {:hex, :a, \"1.0.0\", \"x\", [:mix], [], \"hexpm\", \"y\"},\n  \"b\": {:hex, \
               :b, \"1.0.0\", \"x\", [:mix], [], \"hexpm\", \"y\"},\n}\n";
    let project =
        "defp deps do\n  [{:a, \"~> 1.0\"},\n   {:b, \"~> 1.0\", only: [:dev, :test]}]\nend\n";
    assert_eq!(read(&[("mix.lock", mix), ("mix.exs", project)]), "a 1.0.0, b 1.0.0*");
    let cargo = "version = 4\n[[package]]\nname = 'app'\nversion = '1.0.0'\ndependencies = ['log', \
                 'tempfile']\n[[package]]\nname = 'fastrand'\nversion = '1.0.0'\nsource = \
                 'registry+https://github.com/rust-lang/crates.io-index'\n[[package]]\nname = 'log'\n\
                 version = '1.0.0'\nsource = 'registry+https://github.com/rust-lang/crates.io-index'\n\
                 [[package]]\nname = 'tempfile'\nversion = '1.0.0'\nsource = \
                 'registry+https://github.com/rust-lang/crates.io-index'\ndependencies = ['fastrand']\n";
    let manifest =
        "[package]\nname = 'app'\n[dependencies]\nlog = '1'\n[dev-dependencies]\ntempfile = '1'\n";
    let expected = "app 1.0.0, fastrand 1.0.0*, log 1.0.0, tempfile 1.0.0*";
    assert_eq!(read(&[("Cargo.lock", cargo), ("Cargo.toml", manifest)]), expected);
    // A name that is missing from the lock file could refer to any package.
    let renamed = "[package]\nname = 'app'\n[dependencies]\nl = { workspace = true }\n\
                   [dev-dependencies]\ntempfile = '1'\n";
    let all = "app 1.0.0, fastrand 1.0.0, log 1.0.0, tempfile 1.0.0";
    assert_eq!(read(&[("Cargo.lock", cargo), ("Cargo.toml", renamed)]), all);
}

#[test]
fn a_declared_runtime_ships_although_it_is_a_development_dependency() {
    let lock = r#"{"lockfileVersion": 3, "packages": {
        "node_modules/electron": {"version": "1.0.0", "dev": true},
        "node_modules/tool": {"version": "1.0.0", "dev": true}}}"#;
    let read = |manifest| {
        packages(TargetKind::Directory, &[("package-lock.json", lock), ("package.json", manifest)])
    };

    assert_eq!(
        read(r#"{"devDependencies": {"electron": "^1", "tool": "^1"}}"#),
        "electron 1.0.0, tool 1.0.0*"
    );
    assert_eq!(read(r#"{"devDependencies": {"tool": "^1"}}"#), "electron 1.0.0*, tool 1.0.0*");
}
