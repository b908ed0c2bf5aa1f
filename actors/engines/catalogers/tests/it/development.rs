//! Tests of development dependency detection for every format that supports it.

use kedge_catalogers::{CATALOGERS, CatalogResult, CatalogerInput, Want};

fn read(path: &str, text: &str) -> CatalogResult {
    let mut rows = CATALOGERS.iter();
    let row = rows.find(|row| (row.wants)(path, 0o644, text.len() as u64) != Want::No);
    (row.expect(path).catalog)(CatalogerInput { path, bytes: text.as_bytes() })
}

/// Checks the package names in order. Development dependencies are marked with a star.
#[track_caller]
fn check(path: &str, text: &str, expected: &str) {
    let found = read(path, text);
    assert_eq!(found.problems, [], "{path}");
    let star = |development| if development { "*" } else { "" };
    let packages = found.packages.iter();
    let names: Vec<String> =
        packages.map(|package| format!("{}{}", package.name, star(package.development))).collect();
    assert_eq!(names.join(" "), expected, "{path}");
}

#[test]
fn npm() {
    // `devOptional`: an optional dependency of the project needs it too, and `--omit=dev` keeps it.
    let text = r#"{"lockfileVersion": 3, "packages": {
        "": {"name": "app", "version": "1.0.0"},
        "node_modules/express": {"version": "4.19.2"},
        "node_modules/jest": {"version": "29.7.0", "dev": true},
        "node_modules/ms": {"version": "2.1.3", "dev": true},
        "node_modules/express/node_modules/ms": {"version": "2.1.3"},
        "node_modules/fsevents": {"version": "2.3.3", "devOptional": true, "optional": true}
    }}"#;
    check("app/package-lock.json", text, "app express jest* ms fsevents");
    let older = r#"{"lockfileVersion": 1, "dependencies": {
        "a": {"version": "1.0.0"},
        "b": {"version": "1.0.0", "dev": true, "dependencies": {"c": {"version": "2.0.0", "dev": true}}}
    }}"#;
    check("package-lock.json", older, "a b* c*");
}

#[test]
fn pnpm() {
    let older = "lockfileVersion: 5.4\npackages:\n  /a/1.0.0:\n    dev: false\n  /b/1.0.0:\n    dev: \
                 true\n  /c/1.0.0:\n    optional: true\n";
    check("pnpm-lock.yaml", older, "a b* c");
    let text = "lockfileVersion: '9.0'\nimporters:\n  .:\n    dependencies:\n      a: {specifier: ^1, \
                version: 1.0.0}\n    devDependencies:\n      b: {specifier: ^1, version: 1.0.0(a@1.0.0)}\n\
                \x20     own: {specifier: 'workspace:*', version: 'link:packages/own'}\n  packages/own:\n\
                \x20   optionalDependencies:\n      d: {specifier: ^1, version: 1.0.0}\npackages:\n  \
                a@1.0.0: {}\n  b@1.0.0: {}\n  c@1.0.0: {}\n  d@1.0.0: {}\n  e@1.0.0: {}\nsnapshots:\n  \
                a@1.0.0: {}\n  b@1.0.0(a@1.0.0):\n    dependencies: {a: 1.0.0, c: 1.0.0, e: 1.0.0}\n  \
                c@1.0.0: {}\n  d@1.0.0:\n    dependencies: {e: 1.0.0}\n  e@1.0.0: {}\n";
    check("pnpm-lock.yaml", text, "a b* c* d e");
    let one = "lockfileVersion: '6.1'\ndependencies:\n  a: {specifier: ^1, version: 1.0.0}\n\
               devDependencies:\n  b: {specifier: ^1, version: 1.0.0}\npackages:\n  /a@1.0.0: {}\n  \
               /b@1.0.0: {}\n";
    check("pnpm-lock.yaml", one, "a b*");
}

#[test]
fn bun() {
    let text = r#"{"lockfileVersion": 1, "workspaces": {
        "": {"name": "app", "dependencies": {"a": "^1"}, "devDependencies": {"b": "^1", "ui": "workspace:*"}},
        "packages/ui": {"name": "ui", "dependencies": {"c": "^2"}}
    }, "packages": {
        "a": ["a@1.0.0", "", {}, ""],
        "b": ["b@1.0.0", "", {"dependencies": {"a": "^1", "c": "^1"}}, ""],
        "c": ["c@1.0.0", "", {}, ""],
        "ui": ["ui@workspace:packages/ui"],
        "ui/c": ["c@2.0.0", "", {}, ""],
    }}"#;
    check("bun.lock", text, "a b* c* c");
}

#[test]
fn python() {
    let poetry = "[[package]]\nname = 'a'\nversion = '1'\ngroups = ['main']\n[[package]]\nname = 'b'\n\
                  version = '1'\ngroups = ['docs', 'dev']\n[[package]]\nname = 'c'\nversion = '1'\ngroups \
                  = ['dev', 'main']\n";
    check("poetry.lock", poetry, "a b* c");
    let older = "[[package]]\nname = 'a'\nversion = '1'\ncategory = 'main'\n[[package]]\nname = 'b'\n\
                 version = '1'\ncategory = 'dev'\n";
    check("poetry.lock", older, "a b*");
    // `pyyaml` is a runtime dependency, because the project requests an extra of `uvicorn`.
    let uv = "version = 1\n[[package]]\nname = 'app'\nversion = '1'\nsource = { editable = '.' }\n\
              dependencies = [{ name = 'uvicorn', extra = ['standard'] }]\n[package.dev-dependencies]\ndev \
              = [{ name = 'pytest' }]\n[[package]]\nname = 'pluggy'\nversion = '1'\n[[package]]\nname = \
              'pytest'\nversion = '1'\ndependencies = [{ name = 'pluggy' }, { name = 'pyyaml' }]\n\
              [[package]]\nname = 'pyyaml'\nversion = '1'\n[[package]]\nname = 'uvicorn'\nversion = '1'\n\
              [package.optional-dependencies]\nstandard = [{ name = 'pyyaml' }]\n";
    check("uv.lock", uv, "app pluggy* pytest* pyyaml uvicorn");
    let pdm = "[metadata]\ngroups = ['default', 'dev']\n[[package]]\nname = 'a'\nversion = '1'\ngroups = \
               ['default']\n[[package]]\nname = 'b'\nversion = '1'\ngroups = ['dev']\n";
    check("pdm.lock", pdm, "a b*");
    let pylock = "lock-version = '1.0'\ndependency-groups = ['dev']\n[[packages]]\nname = 'a'\nversion = \
                  '1'\n[[packages]]\nname = 'b'\nversion = '1'\nmarker = \"'dev' in dependency_groups\"\n";
    check("pylock.toml", pylock, "a b*");
    let pipenv = r#"{"default": {"a": {"version": "==1"}, "b": {"version": "==1"}},
        "develop": {"b": {"version": "==1"}, "c": {"version": "==1"}}}"#;
    check("Pipfile.lock", pipenv, "a b c*");
}

#[test]
fn java() {
    let gradle = "a:a:1=compileClasspath,testCompileClasspath\na:b:1=testRuntimeClasspath\na:c:1=\
                  debugUnitTestCompileClasspath,testCompileClasspath\na:d:1=latestRuntime\nempty=\n";
    check("gradle.lockfile", gradle, "a:a a:b* a:c* a:d");
    let one = "gradle/dependency-locks/testRuntimeClasspath.lockfile";
    check(one, "a:b:1\n", "a:b*");
    let sbt = r#"{"lockVersion": 1, "dependencies": [
        {"org": "a", "name": "a", "version": "1", "configurations": ["test", "compile"]},
        {"org": "a", "name": "b", "version": "1", "configurations": ["test"]},
        {"org": "a", "name": "c", "version": "1"}]}"#;
    check("build.sbt.lock", sbt, "a:a a:b* a:c");
    let dependency = |name: &str, more: &str| {
        format!(
            "<dependency><groupId>g</groupId><artifactId>{name}</artifactId>{more}</dependency>"
        )
    };
    let version = "<version>1</version>";
    let maven = [
        "<project><groupId>g</groupId><artifactId>app</artifactId><version>1</version>",
        "<dependencyManagement><dependencies>",
        &dependency("managed", &format!("{version}<scope>test</scope>")),
        "</dependencies></dependencyManagement><dependencies>",
        &dependency("plain", version),
        &dependency("servlet", &format!("{version}<scope>provided</scope>")),
        &dependency("junit", &format!("{version}<scope>test</scope>")),
        &dependency("managed", ""),
        "</dependencies></project>",
    ]
    .concat();
    check("pom.xml", &maven, "g:app g:plain g:servlet g:junit* g:managed*");
    check("src/it/one/pom.xml", &maven, "g:app* g:plain* g:servlet* g:junit* g:managed*");
}

#[test]
fn others() {
    let composer = r#"{"packages": [{"name": "a/a", "version": "1.0.0"}],
        "packages-dev": [{"name": "a/b", "version": "1.0.0"}]}"#;
    check("composer.lock", composer, "a/a a/b*");
    let dart = "packages:\n  a:\n    dependency: transitive\n    source: hosted\n    description: {url: \
                'https://pub.dev'}\n    version: '1.0.0'\n  b:\n    dependency: 'direct dev'\n    source: \
                hosted\n    description: {url: 'https://pub.dev'}\n    version: '1.0.0'\n";
    check("pubspec.lock", dart, "a b*");
    let conan = r#"{"version": "0.5", "requires": ["zlib/1.2.13"], "build_requires": ["cmake/3.27.1"],
        "python_requires": []}"#;
    check("conan.lock", conan, "zlib cmake*");
    check(
        "conanfile.txt",
        "[requires]\nzlib/1.2.13\n[tool_requires]\ncmake/3.27.1\n",
        "zlib cmake*",
    );
}

#[test]
fn dotnet() {
    let config = "<packages><package id='A' version='1.0.0'/><package id='B' version='1.0.0' \
                  developmentDependency='true'/></packages>";
    check("packages.config", config, "A B*");
    let assets = |more: &str| {
        format!(
            r#"{{"version": 3, "targets": {{"net8.0": {{
            "Analyzer/1.0.0": {{"type": "package", "dependencies": {{"Shared": "1.0.0", "Own": "1.0.0"}}}},
            "Json/1.0.0": {{"type": "package", "dependencies": {{"Shared": "1.0.0"}}}},
            "Own/1.0.0": {{"type": "package", "runtime": {{"lib/net8.0/_._": {{}}}}}},
            "Loaded/1.0.0": {{"type": "package", "runtime": {{"lib/net8.0/Loaded.dll": {{}}}}}},
            "Shared/1.0.0": {{"type": "package"}}}}}},
            "project": {{"frameworks": {{"net8.0": {{"dependencies": {{
            "analyzer": {{"target": "Package", "suppressParent": "All"}}{more},
            "Loaded": {{"target": "Package", "suppressParent": "All"}},
            "Json": {{"target": "Package"}}}}}}}}}}}}"#
        )
    };
    check("obj/project.assets.json", &assets(""), "Analyzer* Json Own* Loaded Shared");
    let tests = assets(r#", "Microsoft.NET.Test.Sdk": {"target": "Package"}"#);
    check("obj/project.assets.json", &tests, "Analyzer* Json* Own* Loaded* Shared*");
}

#[test]
fn a_lock_file_of_an_unknown_version_is_a_gap() {
    let formats = [
        ("package-lock.json", r#"{"lockfileVersion": N}"#, "4"),
        ("bun.lock", r#"{"lockfileVersion": N}"#, "3"),
        ("deno.lock", r#"{"version": "N"}"#, "5"),
        ("Cargo.lock", "version = N", "4"),
        ("uv.lock", "version = N", "1"),
        ("pylock.toml", "lock-version = 'N.1'", "1"),
        ("poetry.lock", "metadata.lock-version = 'N.1'", "2"),
        ("pdm.lock", "metadata.lock_version = 'N.5.0'", "4"),
    ];

    for (path, text, newest) in formats {
        check(path, &text.replace('N', newest), "");

        let problems = read(path, &text.replace('N', "20")).problems;
        assert!(problems[0].is_gap() && problems[0].message.contains("upgrade kedge"), "{path}");
    }
}
