//! A lock file covers its manifest only while it has everything that the manifest asks for.

use crate::coverage::{gaps, project};

/// Asserts that `manifest` is covered, and that each replacement in it makes the lock file stale.
fn assert_stale_after(others: &[(&str, &str)], manifest: (&str, &str), changes: &[(&str, &str)]) {
    let (path, text) = manifest;
    let gaps_with = |text: &str| gaps(&project(&[others, &[(path, text)]].concat()));
    assert_eq!(gaps_with(text), [""; 0], "{path}");

    for (before, after) in changes {
        let changed = text.replace(before, after);
        assert_eq!(gaps_with(&changed), [format!("lock_file_missing /{path}")], "{after}");
    }
}

#[test]
fn uv_is_compared_by_range_extra_and_marker() {
    let lock = r#"version = 1
[[package]]
name = "shop"
version = "1.0"
source = { virtual = "." }
dependencies = [{ name = "requests", extra = ["socks"] }]
[package.metadata]
requires-dist = [{ name = "requests", extras = ["socks"], specifier = ">=2.28" }]
[[package]]
name = "requests"
version = "2.31.0"
"#;
    let manifest = r#"[project]
name = "shop"
requires-python = ">=3.10"
dependencies = ["Requests[SOCKS] >=2.28", "backport; python_version < '3.9'"]
[project.optional-dependencies]
postgres = []
test = ["pytest"]
"#;

    let changes = [
        (">=2.28", "<2.20"),
        ("[SOCKS]", "[socks,security]"),
        ("postgres = []", "postgres = ['psycopg2']"),
        ("< '3.9'", "< '3.11'"),
        ("python_version < '3.9'", "sys_platform == 'win32'"),
    ];
    assert_stale_after(&[("uv.lock", lock)], ("pyproject.toml", manifest), &changes);
}

#[test]
fn poetry_is_compared_by_range_extra_and_option() {
    let lock = r#"[[package]]
name = "requests"
version = "2.31.0"
[package.extras]
socks = ["PySocks (>=1.5.6,!=1.5.7)"]
"#;
    let manifest = "[tool.poetry.dependencies]\npython = '^3.10'\n\
        requests = { version = '^2.28', extras = ['security'] }\n# more";

    let changes = [
        ("^2.28", "~2.28"),
        ("security", "socks"),
        ("# more", "redis = { version = '*', optional = true }"),
    ];
    assert_stale_after(&[("poetry.lock", lock)], ("pyproject.toml", manifest), &changes);
}

#[test]
fn pipenv_and_pdm_are_compared_by_range_and_extra() {
    let lock = r#"{"default": {"requests": {"version": "==2.31.0", "extras": ["socks"]}}}"#;
    let manifest = "[packages]\nrequests = { version = '>=2', extras = ['socks'] }";
    let changes = [(">=2", "<2"), ("socks", "security")];
    assert_stale_after(&[("Pipfile.lock", lock)], ("Pipfile", manifest), &changes);

    let lock = "[[package]]\nname = 'requests'\nversion = '2.31.0'\nextras = ['socks']";
    let manifest = "[project]\ndependencies = ['requests[socks]>=2']";
    assert_stale_after(&[("pdm.lock", lock)], ("pyproject.toml", manifest), &changes);
}

#[test]
fn npm_is_compared_by_range_unless_the_version_is_overridden() {
    let lock = r#"{"lockfileVersion": 3, "packages": {
        "node_modules/ms": {"version": "2.1.3"}, "node_modules/@a/b": {"version": "1.0.0"}}}"#;
    let manifest = r#"{"dependencies": {"ms": "^2.1", "@a/b": "^3"},
        "optionalDependencies": {}, "resolutions": {"**/@a/b": "1.0.0"}}"#;

    let changes = [("^2.1", "^0.7"), ("{}", r#"{"fsevents": "^2"}"#), ("**/@a/b", "other")];
    assert_stale_after(&[("package-lock.json", lock)], ("package.json", manifest), &changes);
}

#[test]
fn a_cargo_member_is_compared_by_its_own_and_its_inherited_ranges() {
    let lock = "version = 3\n[[package]]\nname = 'shop'\nversion = '0.1.0'\n\
        [[package]]\nname = 'log'\nversion = '0.4.20'\n[[package]]\nname = 'http'\nversion = '1.1.0'";
    let root = "[workspace.dependencies]\nlogging = { package = 'log', version = '0.4.1' }\n\
        log = '0.3'\nunused = '1'";
    let member = "[package]\nname = 'shop'\n[dependencies]\nlogging.workspace = true\nhttp = '1'";

    let changes = [("http = '1'", "http = '0.2'"), ("logging.", "log."), ("logging.", "unused.")];
    let others = [("Cargo.lock", lock), ("Cargo.toml", root)];
    assert_stale_after(&others, ("shop/Cargo.toml", member), &changes);
}

#[test]
fn bundler_is_compared_by_range_also_in_groups() {
    let lock = "GEM\n  specs:\n    nokogiri (1.15.0-x86_64-linux)\n\nDEPENDENCIES\n  nokogiri\n";
    let manifest = "gem 'nokogiri', '~> 1.14', '>= 1.15'\ngroup :production do\n  # more\nend\n\
        if ENV['CI']\n  gem 'other'\nend\n";

    let changes = [(">= 1.15", "< 1.15"), ("# more", "gem 'pg'")];
    assert_stale_after(&[("Gemfile.lock", lock)], ("Gemfile", manifest), &changes);
}

#[test]
fn composer_is_compared_by_range_unless_it_locks_a_branch() {
    let lock = r#"{"packages": [{"name": "a/b", "version": "v2.1.0"},
        {"name": "a/c", "version": "dev-main"}]}"#;
    let manifest = r#"{"require": {"a/b": "^1.4 || ^2.0", "a/c": "^9"}}"#;

    assert_stale_after(
        &[("composer.lock", lock)],
        ("composer.json", manifest),
        &[(" || ^2.0", "")],
    );
}

#[test]
fn nuget_is_compared_by_its_minimum_version() {
    let lock = r#"{"version": 1, "dependencies": {"net8.0": {
        "Serilog": {"type": "Direct", "requested": "[2.9.0, )", "resolved": "2.10.0"}}}}"#;
    let manifest = r#"<Project><ItemGroup><PackageReference Include="serilog" Version="2.9.0"/>
        </ItemGroup></Project>"#;

    let changes = [("2.9.0", "3.0.0"), ("serilog", "Polly")];
    assert_stale_after(&[("packages.lock.json", lock)], ("App.csproj", manifest), &changes);
}

#[test]
fn compiled_requirements_are_compared_by_range() {
    let changes = [(">=1.15", "==1.12.0"), (">=1.15", "<1.15")];
    assert_stale_after(
        &[("requirements.txt", "six==1.16.0")],
        ("requirements.in", "six>=1.15"),
        &changes,
    );
}

#[test]
fn a_runtime_dependency_of_a_member_must_not_be_locked_for_development() {
    let lock = r#"{"lockfileVersion": 3, "packages": {"node_modules/ms": {"version": "2.1.3"},
        "node_modules/lodash": {"version": "2.4.2", "dev": true}}}"#;
    let others = [("package-lock.json", lock), ("package.json", r#"{"workspaces": ["ui"]}"#)];

    assert_stale_after(
        &others,
        ("ui/package.json", r#"{"dependencies": {"ms": "^2"}}"#),
        &[("ms", "lodash")],
    );
}

#[test]
fn a_gemspec_is_compared_with_the_lock_file() {
    let lock = "GEM\n  specs:\n    rack (2.2.8)\n";
    let gemspec = "Gem::Specification.new do |s|\n  s.add_dependency 'rack', '~> 2.2'\n  \
        s.add_development_dependency 'rspec'\nend\n";

    let changes = [("2.2", "1.6"), ("development_", "")];
    assert_stale_after(&[("Gemfile.lock", lock)], ("shop.gemspec", gemspec), &changes);
}

#[test]
fn a_path_dependency_is_covered_without_its_optional_dependencies() {
    let lock = r#"{"lockfileVersion": 3, "packages": {"node_modules/ms": {"version": "2.1.3"}}}"#;
    let others =
        [("package-lock.json", lock), ("package.json", r#"{"dependencies": {"a": "file:./a"}}"#)];
    assert_stale_after(
        &others,
        ("a/package.json", r#"{"dependencies": {"ms": "^2"}}"#),
        &[("ms", "qs"), ("^2", "^1")],
    );

    let lock = "version = 3\n[[package]]\nname = 'a'\nversion = '0.1.0'\n[[package]]\nname = 'log'\nversion = '0.4.20'";
    let manifest = "[package]\nname = 'a'\n[dependencies]\nlog = '0.4'\nhex = { version = '0.4', optional = true }";
    assert_stale_after(&[("Cargo.lock", lock)], ("a/Cargo.toml", manifest), &[("true", "false")]);
}

#[test]
fn npm_is_compared_by_its_overrides() {
    let lock = r#"{"lockfileVersion": 3, "packages": {"node_modules/a": {"version": "1.0.0"}, "node_modules/b": {"version": "1.2.8"}}}"#;
    let manifest = r#"{"dependencies": {"a": "^1"}, "overrides": {"b": "^1.2.6", "c": "2.0.0", "a": {"b": "$b"}}}"#;

    assert_stale_after(
        &[("package-lock.json", lock)],
        ("package.json", manifest),
        &[("^1.2.6", "1.2.5")],
    );
}
