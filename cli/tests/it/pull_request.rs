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
    project(&home, "repo", &["clean@1.0.0"]);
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

/// Returns the exit code for a change that replaces a text in one file.
fn code_of_change(files: &[(&str, &str)], path: &str, [old, new]: [&str; 2]) -> i32 {
    let home = home(&[
        ("npm", "a", "CVE-2030-1"),
        ("PyPI", "a", "CVE-2030-2"),
        ("Maven", "acme:bad", "CVE-2030-3"),
        ("NuGet", "A", "CVE-2030-4"),
    ]);
    files.iter().for_each(|(path, text)| put(&home.path("repo"), path, text));
    commit(&home);

    let text = files.iter().find(|(name, _)| *name == path).map_or("", |(_, text)| text);
    put(&home.path("repo"), path, text.replacen(old, new, 1));
    against(&home, "repo", "HEAD").code
}

#[test]
fn every_way_to_add_a_gradle_dependency_counts() {
    for (added, code) in [
        (r#"dependencies { add("implementation", "acme:bad:1") }"#, 2),
        (r#"dependencies.implementation "acme:bad:1""#, 2),
        (r#"dependencies { shade "acme:other:1" }"#, 1),
        (r#"plugins { kotlin("jvm") version "2.0.0" }"#, 1),
        (r#"plugins { kotlin("jvm") version "2.0.0" apply false }"#, 0),
        (r#"dependencies { add("testImplementation", "acme:bad:1") }"#, 0),
        (r#"task a { dependsOn "web:build" }"#, 0),
    ] {
        assert_eq!(
            code_of_change(&[("build.gradle", "// new")], "build.gradle", ["// new", added]),
            code,
            "{added}"
        );
    }
}

#[test]
fn a_gradle_lock_file_that_nothing_enforces_must_have_each_dependency() {
    let script =
        "dependencyLocking { lockAllConfigurations() }\ndependencies { api 'acme:web:1' }\n";
    let files = [("build.gradle", script), ("gradle.lockfile", "acme:web:1=runtimeClasspath\n")];
    let code = |new| code_of_change(&files, "build.gradle", [script.lines().next().unwrap(), new]);

    assert_eq!(code("dependencies { constraints { api 'acme:other:1' } }"), 1);
    assert_eq!(code("dependencies { api 'acme:bad:1' }"), 2);
}

#[test]
fn a_gradle_lock_file_that_nothing_enforces_does_not_hide_a_change() {
    let script = "// mocking\ndependencies {\n  api 'acme:web:2'\n  api 'acme:bad:2'\n}\n";
    let lock = "acme:bad:2=runtimeClasspath\nacme:web:2=runtimeClasspath\n";
    let files = [("build.gradle", script), ("gradle.lockfile", lock)];
    let code = |change| code_of_change(&files, "build.gradle", change);

    assert_eq!(code(["// mocking", "// a comment"]), 0);
    assert_eq!(code(["web:2", "web:1"]), 1);
    assert_eq!(code(["bad:2", "bad:1"]), 2);
}

#[test]
fn the_files_that_a_python_manifest_reads_are_declarations() {
    let pyproject = "[project]\ndynamic = ['dependencies']\n[tool.setuptools.dynamic]\ndependencies = { file = ['deps.txt'] }\n";
    for (manifest, path) in [
        (("pyproject.toml", pyproject), "deps.txt"),
        (("setup.py", "setup(install_requires=read(join('meta', 'deps.txt')))"), "meta/deps.txt"),
        (("setup.py", "from app.deps import ALL\nsetup(install_requires=ALL)"), "src/app/deps.py"),
    ] {
        let files = [manifest, (path, "six # old\n")];
        assert_eq!(code_of_change(&files, path, ["old", "new"]), 0, "{path}");
        assert_eq!(code_of_change(&files, path, ["six", "a"]), 1, "{path}");
    }
}

#[test]
fn the_settings_of_a_resolver_count_and_its_logins_do_not() {
    let files = [("package.json", r#"{"dependencies": {"b": "^1"}}"#)];

    assert_eq!(code_of_change(&files, ".npmrc", ["", "before=2020-01-01"]), 1);
    assert_eq!(code_of_change(&files, ".npmrc", ["", "//registry.example/:_authToken=before"]), 0);
}

#[test]
fn an_example_that_ships_is_gated() {
    for (list, code) in [("dependencies", 1), ("devDependencies", 0)] {
        let root = json!({list: {"e": "file:examples/e"}}).to_string();
        let files = [
            ("package.json", &*root),
            ("examples/e/package.json", r#"{"dependencies": {"b": "^1"}}"#),
        ];
        assert_eq!(code_of_change(&files, "examples/e/package.json", ["^1", "^0"]), code, "{list}");
    }

    let files = [
        ("build.gradle", "dependencies { api project(':docs') }"),
        ("docs/build.gradle", "dependencies { api 'acme:web:2' }"),
    ];
    assert_eq!(code_of_change(&files, "docs/build.gradle", [":2", ":1"]), 1);
}

#[test]
fn a_maven_profile_counts_if_a_current_linux_machine_or_the_project_activates_it() {
    let profile = |activation: &str| {
        format!(
            "<profiles><profile><id>extra</id><activation>{activation}</activation><dependencies><dependency>\
            <groupId>acme</groupId><artifactId>bad</artifactId><version>1</version></dependency></dependencies></profile></profiles>"
        )
    };
    let pom = "<project><groupId>acme</groupId><artifactId>app</artifactId><version>1</version><!-- --></project>";

    for (activation, code) in [
        ("<jdk>17</jdk>", 2),
        ("<jdk>[11,21)</jdk>", 2),
        ("<os><family>unix</family></os>", 2),
        ("<jdk>[1.8,11)</jdk>", 0),
        ("<os><family>windows</family></os>", 0),
    ] {
        assert_eq!(
            code_of_change(&[("pom.xml", pom)], "pom.xml", ["<!-- -->", &profile(activation)]),
            code,
            "{activation}"
        );
    }

    let with_repository = [("pom.xml", pom), ("../.m2/repository/empty", "")];
    let unresolved = profile("<jdk>17</jdk>").replace("bad", "other");
    assert_eq!(code_of_change(&with_repository, "pom.xml", ["<!-- -->", &unresolved]), 1);

    let pom = pom.replace("<!-- -->", &profile("<property><name>legacy</name></property>"));
    for (options, code) in [("-Pextra", 2), ("-Dlegacy", 2), ("-Dlegacy -P !extra", 0), ("-T 2", 0)]
    {
        assert_eq!(
            code_of_change(&[("pom.xml", &pom)], ".mvn/maven.config", ["", options]),
            code,
            "{options}"
        );
    }
}

#[test]
fn a_lower_nuget_version_or_a_failed_restore_is_a_gap() {
    let project = r#"<Project><ItemGroup><PackageReference Include="Web" Version="2.0" /></ItemGroup></Project>"#;
    let assets = r#"{"logs": [], "targets": {"net8.0": {"Web/2.0.0": {"type": "package"}}}}"#;
    let files = [("App.csproj", project), ("obj/project.assets.json", assets)];
    assert_eq!(code_of_change(&files, "App.csproj", ["2.0", "2.0.0"]), 0);
    assert_eq!(code_of_change(&files, "App.csproj", ["2.0", "1.0"]), 1);

    let error = r#"[{"code": "NU1101", "level": "Error", "libraryId": "Private"}]"#;
    assert_eq!(code_of_change(&files, "obj/project.assets.json", ["[]", error]), 1);
}

#[test]
fn a_partial_clone_gets_the_files_of_its_baseline() {
    for filter in ["blob:none", "tree:0"] {
        let mut home = diverged();
        git(&home, "repo", "config uploadpack.allowFilter true");
        clone(&home, &format!("--filter={filter} --branch=main"));
        assert_eq!(against(&home, "clone", "HEAD~1").code, 1, "{filter}");

        home.set("CI", "true");
        let run = against(&home, "clone", "HEAD~1");
        assert!(run.code == 0 && run.stdout.contains("1 fixed"), "{filter}: {run:?}");
    }
}
