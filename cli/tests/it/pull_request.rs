//! Gates on pull requests: `--baseline auto`, kinds of checkouts, and changes to declarations.

use crate::baseline::{RECORDS, commit, gate, git, project};
use crate::fixtures::put;
use crate::matching::home;
use crate::run::{Home, Run};
use serde_json::json;

fn against(home: &Home, directory: &str, baseline: &str) -> Run {
    gate(home, &format!("dir:{directory}"), &["--baseline", baseline])
}

/// The branch `topic` adds a harmless package. Since then, `main` has fixed the old finding.
fn diverged() -> Home {
    let home = home(&RECORDS);
    project(&home, "repo/web", &["parse@1.0.0"]);
    commit(&home);

    git(&home, "repo", "branch topic");
    project(&home, "repo/web", &["left@1.0.0"]);
    commit(&home);

    git(&home, "repo", "checkout -q topic");
    project(&home, "repo/api", &["right@1.0.0"]);
    commit(&home);
    home
}

fn clone(home: &Home, options: &str) {
    git(home, ".", &format!("clone -q {options} file://{} clone", home.path("repo").display()));
}

#[test]
fn a_branch_is_compared_with_its_merge_base() {
    let home = diverged();
    for baseline in ["auto", "main"] {
        let run = against(&home, "repo", baseline);
        assert!(run.code == 0 && run.stdout.contains("1 unchanged"), "{baseline}: {run:?}");
    }

    project(&home, "repo/api", &["zip@1.0.0"]);
    assert_eq!(against(&home, "repo", "auto").code, 2);
}

#[test]
fn without_a_baseline_every_finding_counts() {
    let mut home = home(&RECORDS);
    project(&home, "repo", &["parse@1.0.0"]);
    let assert_reason = |home: &Home, reason: &str| {
        let run = against(home, "repo", "auto");
        assert!(run.code == 2 && run.stderr.contains(reason), "{run:?}");
    };

    assert_reason(&home, "not in a Git repository");
    commit(&home);
    assert_reason(&home, "this is the default branch");

    git(&home, "repo", "checkout -q -b topic");
    home.set("CI", "true");
    assert_reason(&home, "not for a pull request");
}

#[test]
fn a_shallow_clone_of_a_pull_request_gets_its_merge_base() {
    let mut home = diverged();
    clone(&home, "--depth=1 --branch=topic");
    home.set("CI", "true");
    home.set("CHANGE_TARGET", "main");

    let offline = gate(&home, "dir:clone", &["--baseline", "auto", "--offline"]);
    assert!(offline.code == 1 && offline.stderr.contains("baseline_unreadable"), "{offline:?}");

    let run = against(&home, "clone", "auto");
    assert!(run.code == 0 && run.stdout.contains("1 unchanged"), "{run:?}");
}

#[test]
fn a_test_merge_is_compared_with_its_first_parent() {
    let mut home = diverged();
    let stale = git(&home, "repo", "rev-parse main");
    git(&home, "repo", "checkout -q main");
    project(&home, "repo/web", &["zip@1.0.0"]);
    commit(&home);

    git(&home, "repo", "checkout -q -b merge");
    git(&home, "repo", "merge -q --no-edit topic");
    clone(&home, "--depth=1");

    let event = json!({"pull_request": {"base": {"sha": stale}}});
    put(&home.path(""), "event.json", event.to_string());
    home.set("GITHUB_SHA", &git(&home, "clone", "rev-parse HEAD"));
    for (name, value) in [
        ("CI", "true"),
        ("GITHUB_BASE_REF", "main"),
        ("GITHUB_REF", "refs/pull/7/merge"),
        ("GITHUB_EVENT_PATH", "event.json"),
    ] {
        home.set(name, value);
    }

    let run = against(&home, "clone", "auto");
    assert!(run.code == 0 && run.stdout.contains("0 new, 0 fixed, 1 unchanged"), "{run:?}");
}

#[test]
fn a_sparse_checkout_fixes_nothing_that_it_leaves_out() {
    let home = diverged();
    git(&home, "repo", "sparse-checkout set api");

    let run = against(&home, "repo", "HEAD");
    assert!(run.code == 0 && run.stdout.contains("0 new, 0 fixed, 0 unchanged"), "{run:?}");
}

#[test]
fn ignored_files_are_left_out_only_of_a_comparison() {
    let home = home(&RECORDS);
    put(&home.path("repo"), ".gitignore", "out/\n");
    commit(&home);
    project(&home, "repo/out", &["zip@1.0.0"]);

    let run = against(&home, "repo", "HEAD");
    assert!(run.code == 0 && run.stdout.contains("Git ignores them"), "{run:?}");
    assert_eq!(gate(&home, "dir:repo", &[]).code, 2);

    git(&home, "repo", "add --force out");
    assert_eq!(against(&home, "repo", "HEAD").code, 2);
}

#[test]
fn a_finding_that_the_change_ignores_is_named() {
    let home = home(&RECORDS);
    project(&home, "repo", &["parse@1.0.0"]);
    put(&home.path("repo"), ".kedgeignore", "CVE-2030-1 # old\n");
    commit(&home);

    project(&home, "repo", &["parse@1.0.0", "zip@1.0.0"]);
    put(&home.path("repo"), ".kedgeignore", "CVE-2030-1 # old\nCVE-2030-2 # new\n");

    let run = gate(&home, "dir:repo", &["--baseline=HEAD", "--ignore-file=repo/.kedgeignore"]);
    let named: Vec<&str> =
        run.stdout.lines().filter(|it| it.contains("IGNORED BY THIS CHANGE")).collect();
    assert!(run.code == 0 && matches!(named[..], [line] if line.contains("CVE-2030-2")), "{run:?}");
}

#[test]
fn only_changed_declarations_make_a_gap_new() {
    let home = home(&RECORDS);
    let script = "version = \"1.0\"\ndependencies {\n    implementation(Libraries.json)\n}\n";
    let logic = "object Libraries { const val json = \"acme:json:1.2\" }\n";
    put(&home.path("repo"), "build.gradle.kts", script);
    put(&home.path("repo"), "buildSrc/src/main/kotlin/Libraries.kt", logic);
    commit(&home);

    put(
        &home.path("repo"),
        "build.gradle.kts",
        format!("// A comment.\n{}", script.replace("1.0", "1.1")),
    );
    assert_eq!(against(&home, "repo", "HEAD").code, 0);

    put(&home.path("repo"), "buildSrc/src/main/kotlin/Libraries.kt", logic.replace("1.2", "1.0"));
    let run = against(&home, "repo", "HEAD");
    assert!(run.code == 1 && run.stdout.contains("--run-build-tools"), "{run:?}");
}

#[test]
fn a_development_dependency_that_starts_to_ship_is_new_in_its_project() {
    let home = home(&RECORDS);
    let write = |is_development: bool| {
        let lock = json!({"lockfileVersion": 3, "packages": {"node_modules/parse": {"version": "1.0.0", "dev": is_development}}});
        put(&home.path("repo"), "api/package-lock.json", lock.to_string());
    };
    project(&home, "repo/web", &["parse@1.0.0"]);
    write(true);
    commit(&home);

    write(false);
    assert_eq!(against(&home, "repo", "HEAD").code, 2);
}

#[test]
fn the_default_output_shows_the_path_from_a_runtime_dependency() {
    let home = home(&RECORDS);
    let needs = |name: &str| json!({"version": "1.0.0", "dependencies": {name: "^1"}});
    let lock = json!({"lockfileVersion": 3, "packages": {
        "": {"dependencies": {"web": "^1"}, "devDependencies": {"lint": "^1"}},
        "node_modules/web": needs("body"),
        "node_modules/body": needs("parse"),
        "node_modules/lint": {"version": "1.0.0", "dev": true, "dependencies": {"parse": "^1"}},
        "node_modules/parse": {"version": "1.0.0"}}});
    put(&home.path("app"), "package-lock.json", lock.to_string());

    home.ok(&["sbom", "generate", "dir:app", "-o", "cyclonedx-json=bom.json"]);
    for target in ["dir:app", "bom.json"] {
        let text = home.ok(&["scan", target, "-o", "grouped"]).stdout;
        assert!(text.contains("  parse 1.0.0 (npm)\n    via web > body\n"), "{target}: {text}");
    }
}

#[test]
fn a_stale_lock_file_of_a_workspace_makes_no_old_finding_new() {
    let home = home(&RECORDS);
    let repo = home.path("repo");
    let member = |dependencies| json!({"name": "web", "dependencies": dependencies}).to_string();
    put(&repo, "package.json", json!({"workspaces": ["web"]}).to_string());
    put(&repo, "web/package.json", member(json!({"parse": "1.0.0"})));
    put(&repo, "yarn.lock", "# yarn lockfile v1\n\nparse@1.0.0:\n  version \"1.0.0\"\n");
    commit(&home);

    put(&repo, "web/package.json", member(json!({"parse": "1.0.0", "left": "^1"})));
    let run = against(&home, "repo", "HEAD");
    assert!(run.code == 1 && run.stdout.contains("`yarn install`"), "{run:?}");

    put(&repo, "web/package.json", member(json!({"parse": "1.0.0", "zip": "1.0.0"})));
    assert_eq!(against(&home, "repo", "HEAD").code, 2);
}

#[test]
fn a_second_version_of_a_direct_crate_is_indirect() {
    let home = home(&[("crates.io", "nix", "CVE-2030-1")]);
    let entry = |name: &str, version: &str, needs: &str| {
        let source = if name == "app" {
            ""
        } else {
            "source = \"registry+https://github.com/rust-lang/crates.io-index\"\n"
        };
        format!(
            "[[package]]\nname = \"{name}\"\nversion = \"{version}\"\n{source}dependencies = [{needs}]\n"
        )
    };
    let lock = [
        entry("app", "1.0.0", r#""args", "nix 0.2.0""#),
        entry("args", "1.0.0", r#""nix 0.1.0""#),
        entry("nix", "0.1.0", ""),
        entry("nix", "0.2.0", ""),
    ];
    put(&home.path("app"), "Cargo.lock", lock.concat());
    put(
        &home.path("app"),
        "Cargo.toml",
        "[package]\nname = \"app\"\n[dependencies]\nargs = \"1\"\nnix = \"0.2\"\n",
    );

    let text = home.ok(&["scan", "dir:app", "-o", "grouped"]).stdout;
    assert!(
        text.contains("nix 0.1.0 (rust)\n    via args\n") && text.matches("via ").count() == 1,
        "{text}"
    );
}
