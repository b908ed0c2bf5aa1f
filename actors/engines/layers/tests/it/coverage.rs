//! Every kind of evidence is read, covered by another file or reported.

use crate::support::{TarBytes, deb, image, module, tar};
use kedge_artifact::image::Platform;
use kedge_artifact::sbom::{Sbom, TargetKind};
use kedge_catalogers::Selection;
use kedge_catalogers::evidence::{self, EVIDENCE, Role};
use kedge_layers::decode::Encoding;
use kedge_layers::layer::{LayerExpectation, Limits, read_layer};
use kedge_layers::manifest::parse_config;
use kedge_layers::tree::{ImageInfo, SquashOptions, squash};
use kedge_layers::windows::WindowsImage;
use std::sync::Arc;

type Files<'a> = &'a [(&'a str, &'a str)];

fn analyze(info: &ImageInfo, files: Files<'_>) -> Sbom {
    let mut layer = tar();
    for (path, text) in files {
        layer.file(path, text);
    }
    analyze_layer(info, &layer)
}

fn analyze_layer(info: &ImageInfo, layer: &TarBytes) -> Sbom {
    let is_image = info.kind == TargetKind::Image;
    let catalogers = if is_image { Selection::installed() } else { Selection::directory() };
    let limits = Limits { catalogers, ..Limits::default() };
    let facts =
        read_layer(&layer.end()[..], Encoding::Plain, &LayerExpectation::default(), &limits);
    let options = SquashOptions { catalogers, ..SquashOptions::default() };
    squash(info, &[Arc::new(facts.unwrap())], &options).unwrap().sbom
}

pub(crate) fn project(files: Files<'_>) -> Sbom {
    analyze(&ImageInfo { kind: TargetKind::Directory, ..image() }, files)
}

pub(crate) fn gaps(sbom: &Sbom) -> Vec<String> {
    let gaps = sbom.problems.iter().filter(|problem| problem.is_gap());
    gaps.map(|problem| format!("{} {}", problem.code, problem.place)).collect()
}

fn has_remark(sbom: &Sbom, code: &str) -> bool {
    sbom.problems.iter().any(|problem| problem.code == code && !problem.is_gap())
}

/// Names and versions, with a star for development packages.
fn packages(sbom: &Sbom) -> String {
    let rows = sbom.packages.iter().map(|package| {
        let star = if package.development { "*" } else { "" };
        format!("{} {}{star}", package.name, package.version)
    });
    rows.collect::<Vec<_>>().join(", ")
}

const NONE: [&str; 0] = [];

const GRADLE: &str = "ext.textVersion = '1.9'\ndependencies {\n  implementation 'org.apache.logging.log4j:log4j-core:2.14.1'\n  \
    api \"org.apache.commons:commons-text:${textVersion}\"\n  // api 'old:old:1'\n  \
    runtimeOnly group: 'org.yaml', name: 'snakeyaml', version: '1.26'\n  implementation 'a:floating:1.+'\n  \
    implementation platform('b:bom:1')\n  testImplementation('junit:junit:4.12')\n}\n";

/// A manifest of every kind, and the packages that it pins.
const MANIFESTS: &[(&str, &str, &str)] = &[
    (
        "package.json",
        r#"{"dependencies": {"lodash": "4.17.20", "ms": "^2.1.3", "a": "1.x", "b": "npm:qs@6.5.1"},
            "devDependencies": {"jest": "29.0.0"}}"#,
        "jest 29.0.0*, lodash 4.17.20, qs 6.5.1",
    ),
    ("deno.json", r#"{"imports": {"chalk": "npm:chalk@5"}}"#, ""),
    (
        "pyproject.toml",
        "[project]\ndependencies = ['Django[argon2]==3.2.0', 'idna>=2']\n[dependency-groups]\ndev = ['black==24.1']",
        "black 24.1*, django 3.2.0",
    ),
    (
        "pyproject.toml",
        "[tool.poetry.dependencies]\npython = '3.9'\nflask = '2.0.1'\nrich = '^13'",
        "flask 2.0.1",
    ),
    ("pyproject.toml", "[project]\ndynamic = ['dependencies']", ""),
    ("pyproject.toml", "[project", ""),
    (
        "Pipfile",
        "[packages]\nrequests = '==2.25.0'\nsix = '*'\nrich = {version = '==13.0.0'}",
        "requests 2.25.0, rich 13.0.0",
    ),
    ("setup.py", "REQUIRES = ['jinja2==2.10']\nsetup(install_requires=REQUIRES)", "jinja2 2.10"),
    ("setup.py", "setup(install_requires=load())", ""),
    ("requirements.in", "-c constraints.txt\nflask\nurllib3==1.26.4  # pinned", "urllib3 1.26.4"),
    (
        "build.gradle",
        GRADLE,
        "junit:junit 4.12*, org.apache.commons:commons-text 1.9, org.apache.logging.log4j:log4j-core 2.14.1, \
         org.yaml:snakeyaml 1.26",
    ),
    ("build.gradle.kts", "dependencies { implementation(libs.log4j.core) }", ""),
    (
        "gradle/libs.versions.toml",
        "[versions]\nlog4j = '2.14.1'\n[libraries]\ncore = { module = 'org.apache.logging.log4j:log4j-core', \
         version.ref = 'log4j' }\nguava = 'com.google.guava:guava:30.0-jre'\nmanaged = { module = 'a:b' }\n\
         text = { group = 'org.apache.commons', name = 'commons-text', version = { strictly = '1.9' } }",
        "com.google.guava:guava 30.0-jre, org.apache.commons:commons-text 1.9, \
         org.apache.logging.log4j:log4j-core 2.14.1",
    ),
    (
        "build.sbt",
        "scalaVersion := \"2.13.8\"\nval akka = \"10.2.6\"\nlibraryDependencies ++= Seq(\n\"com.typesafe.akka\" %% \
         \"akka-http\" % akka,\n\"junit\" % \"junit\" % \"4.12\" % Test)",
        "com.typesafe.akka:akka-http_2.13 10.2.6, junit:junit 4.12*",
    ),
    ("deps.edn", "{:deps {ring/ring {:mvn/version \"1.9.0\"}}}", ""),
    (
        "Gemfile",
        "gem 'rails', '7.0.4'\ngem \"puma\", \"~> 6.0\"\ngem 'rack', '= 2.2.3'",
        "rack 2.2.3, rails 7.0.4",
    ),
    ("Gemfile", "source 'https://gems.example'\ngemspec", ""),
    ("Cargo.toml", "[dependencies]\ntime = '=0.1.43'\nserde = '1.0.100'", "time 0.1.43"),
    (
        "composer.json",
        r#"{"require": {"php": "8.1.0", "twig/twig": "3.3.0", "a/b": "^1"}}"#,
        "twig/twig 3.3.0",
    ),
    (
        "App.csproj",
        r#"<Project><ItemGroup><PackageReference Include="Serilog" Version="2.10.0"/></ItemGroup></Project>"#,
        "Serilog 2.10.0",
    ),
    ("mix.exs", "[{:plug, \"1.3.0\"}, {:jason, \"~> 1.0\"}]", "plug 1.3.0"),
    ("rebar.config", "{deps, [cowboy]}.", ""),
    ("pubspec.yaml", "name: app\ndependencies:\n  http: ^1.0.0\n", ""),
    (
        "Package.swift",
        "dependencies: [.package(url: \"https://git.example/a\", from: \"1.0.0\")]",
        "",
    ),
    ("Podfile", "pod 'Alamofire', '~> 5.0'", ""),
    ("app.cabal", "library\n  Build-Depends: base", ""),
    ("conanfile.py", "requires = \"zlib/1.2.11\"", ""),
    ("shop.gemspec", "Gem::Specification.new do |s|\n  s.add_dependency 'rack'\nend", ""),
    ("paket.dependencies", "nuget Serilog", ""),
    ("bower.json", r#"{"dependencies": {"jquery": "1.9.0"}}"#, ""),
    ("setup.py", "setup(name='a', **options)", ""),
    (
        "pyproject.toml",
        "[project.optional-dependencies]\nserver = ['uvicorn==0.11.0']",
        "uvicorn 0.11.0",
    ),
    (
        "dependencies.gradle",
        "dependencies { shadow 'org.yaml:snakeyaml:1.25' }",
        "org.yaml:snakeyaml 1.25",
    ),
    ("cpanfile", "requires 'Plack';", ""),
];

#[test]
fn a_manifest_without_a_lock_file_gives_its_exact_versions_and_a_gap() {
    for (name, text, pinned) in MANIFESTS {
        let path = format!("app/{name}");
        let sbom = project(&[(&path, text)]);
        assert_eq!(packages(&sbom), *pinned, "{name}");
        assert_eq!(gaps(&sbom), [format!("lock_file_missing /{path}")]);
        let remedy = evidence::find(name).unwrap().evidence.remedy;
        assert!(sbom.problems.iter().any(|problem| problem.message.ends_with(remedy)), "{name}");
    }
    // The cataloger of pom.xml has its own tests.
    let is_manifest = |row: &&evidence::Evidence| matches!(row.role, Role::Manifest(..));
    for row in EVIDENCE.iter().filter(is_manifest).filter(|row| row.patterns != ["pom.xml"]) {
        let is_of_row = |name| evidence::find(name).unwrap().evidence.patterns == row.patterns;
        assert!(
            MANIFESTS.iter().any(|(name, ..)| is_of_row(name)),
            "no test for {:?}",
            row.patterns
        );
    }
}

#[test]
fn a_manifest_is_no_gap_in_an_image_an_installed_package_or_test_data() {
    for (name, text, _) in MANIFESTS {
        let in_image = analyze(&image(), &[(&format!("app/{name}"), text)]);
        assert!(gaps(&in_image).is_empty() && has_remark(&in_image, "lock_file_missing"), "{name}");
        assert_eq!(packages(&in_image), "", "{name}");
        for directory in ["vendor/a/b", "node_modules/a/lib", "tests/fixtures"] {
            let sbom = project(&[(&format!("{directory}/{name}"), text)]);
            assert_eq!(gaps(&sbom), NONE, "{directory}/{name}");
        }
    }
}

#[test]
fn a_manifest_without_run_time_dependencies_is_no_gap() {
    for file in [
        ("package.json", r#"{"type": "module"}"#),
        (
            "package.json",
            r#"{"devDependencies": {"prettier": "^3"}, "dependencies": {"a": "file:../a"}}"#,
        ),
        ("pyproject.toml", "[tool.ruff]\nline-length = 100"),
        ("setup.cfg", "[flake8]\nmax-line-length = 100"),
        ("Cargo.toml", "[workspace]\nmembers = ['a']"),
        (
            "build.gradle",
            "dependencies {\n  implementation project(':core')\n  testImplementation libs.junit\n}",
        ),
        ("composer.json", r#"{"require": {"php": ">=8", "ext-json": "*"}}"#),
        ("rebar.config", "{deps, []}."),
    ] {
        assert_eq!(gaps(&project(&[file])), NONE, "{file:?}");
    }
}

const NPM_LOCK: &str =
    r#"{"lockfileVersion": 3, "packages": {"node_modules/lodash": {"version": "4.17.21"}}}"#;
const NEEDS_LODASH: &str = r#"{"dependencies": {"lodash": "4.17.20"}}"#;

#[test]
fn a_lock_file_covers_its_project_and_workspaces_but_not_a_neighbor() {
    let lock = ("shop/package-lock.json", NPM_LOCK);
    let beside = project(&[lock, ("shop/package.json", &NEEDS_LODASH.replace(".20", ".21"))]);
    assert_eq!((packages(&beside).as_str(), gaps(&beside).len()), ("lodash 4.17.21", 0));
    let member =
        ("shop/packages/ui/package.json", r#"{"dependencies": {"lodash": "^4", "core": "*"}}"#);
    let sibling = ("shop/packages/core/package.json", r#"{"name": "core"}"#);
    let root = ("shop/package.json", r#"{"workspaces": ["packages/*"]}"#);
    assert_eq!(gaps(&project(&[lock, root, member, sibling])), NONE);
    assert_eq!(gaps(&project(&[lock, member, sibling])).len(), 1, "it is not a member");
    let stale = ("shop/package.json", r#"{"dependencies": {"lodash": "^4", "ms": "0.7.0"}}"#);
    let stale = project(&[lock, stale]);
    assert_eq!((packages(&stale).as_str(), gaps(&stale).len()), ("lodash 4.17.21, ms 0.7.0", 1));
    let unlisted = ("shop/tools/package.json", r#"{"dependencies": {"ms": "^2"}}"#);
    let neighbor = ("blog/package.json", NEEDS_LODASH);
    assert_eq!(
        gaps(&project(&[lock, unlisted, neighbor])),
        ["lock_file_missing /blog/package.json", "lock_file_missing /shop/tools/package.json"]
    );
    let empty = project(&[("yarn.lock", "# yarn lockfile v1\n"), ("package.json", NEEDS_LODASH)]);
    assert_eq!(gaps(&empty), ["lock_file_missing /package.json"]);
}

#[test]
fn installed_packages_and_requirements_cover_a_manifest() {
    let lodash = module("lodash", "4.17.21");
    let installed = [("package.json", NEEDS_LODASH), ("node_modules/lodash/package.json", &lodash)];
    assert_eq!(gaps(&project(&installed)), NONE);
    let manifest =
        ("api/pyproject.toml", "[project]\ndependencies = ['Flask', 'colorama; os_name==\"nt\"']");
    let metadata = "api/.venv/lib/python3.12/site-packages/flask-3.0.0.dist-info/METADATA";
    assert_eq!(gaps(&project(&[manifest, (metadata, "Name: Flask\nVersion: 3.0.0\n")])), NONE);
    let pins = "flask==3.0.0\nclick==8.1.0\nitsdangerous==2.1.2\njinja2==3.1.2\nmarkupsafe==2.1.3";
    assert_eq!(gaps(&project(&[manifest, ("api/requirements.lock", pins)])), NONE);
    assert_eq!(gaps(&project(&[manifest, ("api/requirements.txt", "six==1.16.0")])).len(), 1);
    let computed = ("setup.py", "setup(install_requires=open('requirements.txt').readlines())");
    assert_eq!(gaps(&project(&[computed, ("requirements.txt", pins)])), NONE);
    assert_eq!(gaps(&project(&[computed, ("requirements-dev.txt", "six==1.16.0")])).len(), 1);
}

#[test]
fn unread_development_dependencies_are_a_remark() {
    for (path, text, code) in [
        ("requirements-dev.txt", "pytest", "development_version_not_exact"),
        ("docs/requirements.txt", "sphinx", "development_version_not_exact"),
        ("tests/fixtures/go.mod", "not a module", "development_not_read"),
        ("examples/web/package.json", NEEDS_LODASH, "development_not_read"),
        ("package.json", r#"{"devDependencies": {"jest": "^29"}}"#, "development_not_read"),
    ] {
        let sbom = project(&[(path, text)]);
        assert!(gaps(&sbom).is_empty() && has_remark(&sbom, code), "{path}: {:?}", sbom.problems);
    }
}

#[test]
fn a_pin_in_one_service_does_not_cover_another() {
    let files = [("a/requirements.txt", "idna==3.0"), ("b/requirements.txt", "idna")];
    assert_eq!(gaps(&project(&files)), ["version_not_exact /b/requirements.txt"]);
}

#[test]
fn a_file_above_does_not_cover_another_version() {
    let service = ("svc/pyproject.toml", "[project]\ndependencies = ['protobuf==3.14.0']");
    let lock = ("uv.lock", "version = 1\n[[package]]\nname = 'protobuf'\nversion = '4.25.8'");
    for above in [("requirements.txt", "protobuf==4.25.8"), lock] {
        let sbom = project(&[above, service]);
        assert_eq!(packages(&sbom), "protobuf 3.14.0, protobuf 4.25.8");
        assert_eq!(gaps(&sbom), ["lock_file_missing /svc/pyproject.toml"]);
    }
    let member = ("svc/pyproject.toml", "[project]\ndependencies = ['protobuf>=4']");
    assert_eq!(gaps(&project(&[lock, member])), NONE);
}

#[test]
fn an_application_is_not_hidden_by_the_name_of_its_directory() {
    for path in ["services/vendor/package.json", "apps/docs/package.json"] {
        assert_eq!(gaps(&project(&[(path, NEEDS_LODASH)])), [format!("lock_file_missing /{path}")]);
    }
}

#[test]
fn contents_of_a_development_module_are_for_development() {
    let lock = r#"{"lockfileVersion": 3, "packages": {"node_modules/@a/tool": {"version": "1.0.0", "dev": true}}}"#;
    let manifest = module("@a/tool", "1.0.0");
    let sbom = project(&[
        ("package-lock.json", lock),
        ("node_modules/@a/tool/package.json", &manifest),
        ("node_modules/@a/tool/gyp/six-1.0.dist-info/METADATA", "Name: six\nVersion: 1.0\n"),
        ("node_modules/@a/tool/lib/cut.jar", "PK"),
    ]);
    assert_eq!((packages(&sbom).as_str(), gaps(&sbom).len()), ("six 1.0*, @a/tool 1.0.0*", 0));
    assert!(has_remark(&sbom, "development_not_read"));
}

#[test]
fn gradle_is_covered_by_lock_files_or_verification_metadata() {
    let catalog = ("gradle/libs.versions.toml", "[libraries]\nunused = 'a:unused:1.0'");
    let (app, web) = (("app/build.gradle", GRADLE), ("web/build.gradle", GRADLE));
    let lock = ("app/gradle.lockfile", "org.yaml:snakeyaml:2.0=runtimeClasspath");
    let locking = ("build.gradle", "subprojects { dependencyLocking { lockAllConfigurations() } }");
    let locked = project(&[catalog, locking, app, lock]);
    assert_eq!((packages(&locked).as_str(), gaps(&locked).len()), ("org.yaml:snakeyaml 2.0", 0));
    assert_eq!(
        gaps(&project(&[catalog, locking, app, lock, web])),
        ["lock_file_missing /web/build.gradle"]
    );
    let metadata = r#"<verification-metadata><components>
        <component group="org.yaml" name="snakeyaml" version="2.0"><artifact name="snakeyaml-2.0.jar"/></component>
        <component group="org.junit" name="junit-bom" version="5.9.0"><artifact name="junit-bom-5.9.0.pom"/></component>
        </components></verification-metadata>"#;
    let verified = project(&[catalog, app, web, ("gradle/verification-metadata.xml", metadata)]);
    assert_eq!(
        (packages(&verified).as_str(), gaps(&verified).len()),
        ("org.yaml:snakeyaml 2.0", 0)
    );
}

#[test]
fn a_lock_file_without_a_reader_is_a_gap_unless_another_is_beside_it() {
    let unsupported =
        |row: &&evidence::Evidence| matches!(row.role, Role::LockFile(_)) && !row.remedy.is_empty();
    for name in EVIDENCE.iter().filter(unsupported).flat_map(|row| row.patterns) {
        assert_eq!(gaps(&project(&[(name, "x")])), [format!("lock_file_not_read /{name}")]);
    }
    let files =
        [("bun.lockb", "x"), ("package.json", NEEDS_LODASH), ("package-lock.json", NPM_LOCK)];
    assert_eq!(gaps(&project(&files[..2])), ["lock_file_not_read /bun.lockb"]);
    assert_eq!(gaps(&project(&files)), NONE);
    let in_image = analyze(&image(), &files[1..]);
    assert!(gaps(&in_image).is_empty() && has_remark(&in_image, "lock_file_not_read"));
}

#[test]
fn the_lock_file_of_a_bundle_is_a_gap_in_an_image() {
    let gaps_with = |paths: &[&str]| {
        let mut files = vec![("srv/app/package-lock.json", NPM_LOCK)];
        files.extend(paths.iter().map(|path| (*path, "x")));
        gaps(&analyze(&image(), &files))
    };

    let bundle = "srv/app/dist/server.js";
    assert_eq!(gaps_with(&[bundle]), ["lock_file_not_read /srv/app/package-lock.json"]);

    assert_eq!(gaps_with(&[bundle, "srv/app/node_modules/a/index.js"]), NONE);
    assert_eq!(gaps_with(&[bundle, "srv/node_modules/a/index.js"]), NONE);
    assert_eq!(gaps_with(&["srv/app/dist/style.css", "srv/app/src/a.js", "srv/dist/a.js"]), NONE);
}

#[test]
fn plug_and_play_modules_are_installed_in_an_image_and_locked_in_a_project() {
    let registry = r#"{"packageRegistryData": [["ms", [["npm:0.7.0",
        {"packageLocation": "./.yarn/cache/ms.zip/node_modules/ms/"}]]]]}"#;
    let files = [
        ("app/.pnp.cjs", "x"),
        ("app/.pnp.data.json", registry),
        ("app/package.json", r#"{"devDependencies": {"ms": "0.7.0"}}"#),
        ("app/yarn.lock", "ms@0.7.0:\n  version \"0.7.0\"\n"),
    ];

    let installed = analyze(&image(), &files);
    assert_eq!(gaps(&installed), NONE);
    assert_eq!(packages(&installed), "ms 0.7.0");
    assert_eq!(packages(&project(&files)), "ms 0.7.0*");
}

#[test]
fn an_unreadable_plug_and_play_loader_needs_its_lock_file() {
    let files = [("app/.pnp.cjs", "x"), ("app/yarn.lock", "ms@0.7.0:\n  version \"0.7.0\"\n")];
    assert_eq!(gaps(&analyze(&image(), &files)), ["lock_file_not_read /app/.pnp.cjs"]);
    assert_eq!(gaps(&project(&files)), NONE);
}

#[test]
fn python_modules_without_any_metadata_are_a_gap() {
    let files = [
        ("venv/lib/python3.12/site-packages/idna/__init__.py", "x"),
        (
            "venv/lib/python3.12/site-packages/idna-2.8.dist-info/METADATA",
            "Name: idna\nVersion: 2.8\n",
        ),
    ];
    let gap = format!("package_database_missing /{}", files[0].0);
    let vendored = files[1].0.replace("idna-", "idna/_vendor/six-");
    assert_eq!(gaps(&analyze(&image(), &[files[0], (&vendored, files[1].1)])), [gap]);
    assert_eq!(gaps(&analyze(&image(), &files)), NONE);
}

#[test]
fn requirements_include_and_constrain_each_other() {
    let sbom = project(&[
        (
            "requirements.txt",
            "# comment \\\nidna==2.8\n-r requirements/test.txt\n-c requirements/../reqs/pins.txt\nClick",
        ),
        (
            "requirements/test.txt",
            "https://files.example/six-1.15.0-py2.py3-none-any.whl#sha256=00",
        ),
        ("reqs/pins.txt", "click==8.0.1"),
        ("Requirements-Dev.txt", "-r requirements.txt\n-r gone.txt\npytest==8.0.0"),
    ]);
    assert_eq!(packages(&sbom), "click 8.0.1, idna 2.8, pytest 8.0.0*, six 1.15.0");
    assert_eq!(gaps(&sbom), NONE);
    for line in
        ["-r gone.txt", "--requirement=../up.txt", "-rhttps://user:secret@files.example/r.txt"]
    {
        let sbom = project(&[("requirements.txt", line)]);
        assert_eq!(gaps(&sbom), ["include_not_read /requirements.txt"], "{line}");
        assert!(!format!("{:?}", sbom.problems).contains("secret"));
    }
}

#[test]
fn archives_that_are_not_opened() {
    for (path, is_gap_in_project, is_gap_in_image) in [
        ("opt/app/resources/app.asar", true, true),
        ("app/app.pex", true, true),
        ("app/app.pyz", true, true),
        ("wheels/urllib3-1.26.4-py2.py3-none-any.whl", true, false),
        ("libs/okhttp.aar", true, false),
        ("dist/shop-1.0-py3-none-any.whl", false, false),
        ("data/export.tar.gz", false, false),
        ("data/export.zip", false, false),
    ] {
        let files = [(path, "PK")];
        for (sbom, is_gap) in
            [(project(&files), is_gap_in_project), (analyze(&image(), &files), is_gap_in_image)]
        {
            let problem =
                sbom.problems.iter().find(|it| it.code == "archive_not_read").expect(path);
            assert_eq!(problem.is_gap(), is_gap, "{path}");
        }
    }
}

#[test]
fn a_file_that_a_package_owns_is_covered() {
    let status = deb("editor", "1.0");
    let paths = ["usr/share/editor/app.asar", "usr/lib/libssl.so.3"];
    let list = format!("/{}\n/{}\n", paths[0], paths[1]);
    let files = [
        ("var/lib/dpkg/status", status.as_str()),
        (paths[0], "x"),
        (paths[1], "x"),
        ("var/lib/dpkg/info/editor.list", &list),
    ];
    assert_eq!(analyze(&image(), &files).problems, []);
    let unowned = analyze(&image(), &files[..3]);
    assert_eq!(gaps(&unowned), [format!("archive_not_read /{}", paths[0])]);
    assert!(has_remark(&unowned, "library_not_identified"));
}

#[test]
fn an_unrecognized_library_in_a_wheel_is_a_remark() {
    let sbom = analyze(&image(), &[("usr/lib/site-packages/av.libs/libx264-3d1f6fe9.so.165", "x")]);
    assert!(gaps(&sbom).is_empty() && has_remark(&sbom, "library_not_identified"));
}

#[test]
fn a_package_database_without_a_reader_is_a_gap() {
    for path in [
        "var/db/xbps/pkgdb-0.38.plist",
        "var/db/pkg/local.sqlite",
        "mnt/root/var/lib/rpm/rpmdb.sqlite",
    ] {
        let sbom = analyze(&image(), &[(path, "x")]);
        assert_eq!(gaps(&sbom), [format!("package_database_not_read /{path}")]);
    }
}

#[test]
fn windows_in_a_directory_is_a_gap() {
    let files = [("Files/Windows/System32/kernel32.dll", "MZ")];
    assert_eq!(gaps(&project(&files)), [format!("os_not_supported /{}", files[0].0)]);
}

fn remark<'a>(sbom: &'a Sbom, code: &str) -> &'a str {
    sbom.problems.iter().find(|it| it.code == code).map_or("", |it| &it.message)
}

#[test]
fn test_data_is_development_content_and_its_directories_are_named() {
    let sbom = project(&[
        ("tests/fixtures/requirements.txt", "old==1.0"),
        ("examples/requirements.txt", "shown==1.0"),
        ("node_modules/test/package.json", &module("test", "1.0.0")),
        ("node_modules/test/examples/login/package.json", &module("sample", "1.0.0")),
        ("node_modules/test/vendor/copy/package.json", &module("copy", "1.0.0")),
        ("services/templates/package.json", r#"{"dependencies": {"ms": "^2"}}"#),
    ]);

    assert_eq!(packages(&sbom), "old 1.0*, shown 1.0, copy 1.0.0, test 1.0.0");
    assert!(remark(&sbom, "development_directories").ends_with(": services/templates, tests"));
}

#[test]
fn in_an_image_only_the_test_data_of_go_is_development_content() {
    let sbom = analyze(
        &image(),
        &[
            ("usr/local/go/src/debug/testdata/package.json", &module("sample", "1.0.0")),
            ("srv/module/go.mod", "module example.com/a"),
            ("srv/module/x/testdata/package.json", &module("input", "1.0.0")),
            ("srv/testdata/package.json", &module("server", "1.0.0")),
        ],
    );

    assert_eq!(packages(&sbom), "input 1.0.0*, sample 1.0.0*, server 1.0.0");
}

#[test]
fn a_lock_file_that_lacks_a_dependency_is_a_gap() {
    let cargo_lock = "[[package]]\nname = 'log'\nversion = '1.0.0'\n\
        source = 'registry+https://github.com/rust-lang/crates.io-index'";
    let gem_lock = "GEM\n  remote: https://gems.example/\n  specs:\n    log (1.0)\n\n\
        DEPENDENCIES\n  log\n  tzinfo-data\n";

    for (manifest, current, addition, lock) in [
        (
            "pyproject.toml",
            "[tool.poetry.dependencies]\nlog = '^1'\n",
            "http = '^2'",
            ("poetry.lock", "[[package]]\nname = 'log'\nversion = '1.0'"),
        ),
        ("Cargo.toml", "[dependencies]\nlog = '1'\n", "http = '2'", ("Cargo.lock", cargo_lock)),
        (
            "Gemfile",
            "gem 'log'\ngem 'tzinfo-data', platforms: :windows\ngem 'wdm' if Gem.win_platform?\n",
            "gem 'http'",
            ("Gemfile.lock", gem_lock),
        ),
    ] {
        assert_eq!(gaps(&project(&[(manifest, current), lock])), NONE, "{manifest}");

        let stale = project(&[(manifest, &format!("{current}{addition}")), lock]);
        assert_eq!(gaps(&stale), [format!("lock_file_missing /{manifest}")]);
    }
}

#[test]
fn a_lock_file_with_another_version_or_usage_is_stale() {
    let lock = ("uv.lock", "version = 1\n[[package]]\nname = 'protobuf'\nversion = '4.25.0'");
    let with = |text: &str| project(&[lock, ("pyproject.toml", &format!("[project]\n{text}"))]);
    assert_eq!(gaps(&with("dependencies = ['protobuf==04.25']")), NONE);

    let changed = with("dependencies = ['protobuf==3.14.0']");
    assert_eq!(packages(&changed), "protobuf 3.14.0, protobuf 4.25.0");
    assert_eq!(gaps(&changed), ["lock_file_missing /pyproject.toml"]);
    assert!(changed.problems.iter().any(|it| it.message.contains("(protobuf)")));

    let overridden =
        "dependencies = ['protobuf==3.14.0']\n[tool.uv]\noverride-dependencies = ['protobuf>=4']";
    assert_eq!(gaps(&with(overridden)), NONE);

    let lock = r#"{"packages": [{"name": "a/all", "version": "1.0.0", "replace": {"a/part": "*"}}],
        "packages-dev": [{"name": "a/tool", "version": "1.0.0"}]}"#;
    for (name, gap_count) in [("a/all", 0), ("a/part", 0), ("a/tool", 1), ("a/new", 1)] {
        let manifest = format!(r#"{{"require": {{"{name}": "^1"}}}}"#);
        let sbom = project(&[("composer.lock", lock), ("composer.json", &manifest)]);
        assert_eq!(gaps(&sbom).len(), gap_count, "{name}");
    }
}

#[test]
fn the_locks_of_gradle_subprojects_cover_only_the_block_for_them() {
    let shared = "subprojects {\n  dependencies {\n    implementation libs.json\n  }\n}\n";
    let own = format!("{shared}dependencies {{\n  implementation libs.http\n}}\n");
    let lock = ("app/gradle.lockfile", "a.b:json:1.2.0=runtimeClasspath\nempty=\n");

    assert_eq!(gaps(&project(&[("build.gradle", shared), lock])), NONE);
    assert_eq!(gaps(&project(&[("build.gradle", shared)])), ["lock_file_missing /build.gradle"]);
    assert_eq!(
        gaps(&project(&[("build.gradle", &own), lock])),
        ["lock_file_missing /build.gradle"]
    );
}

#[test]
fn a_conan_version_range_is_a_gap() {
    let sbom = project(&[("conanfile.txt", "[requires]\nzlib/[>=1.2 <2]\nfmt/10.2.1\n")]);

    assert_eq!(gaps(&sbom), ["version_not_exact /conanfile.txt"]);
}

#[test]
fn requirements_without_indirect_dependencies_are_a_gap() {
    let handwritten = ("requirements.txt", "Flask==3.0.0");
    assert_eq!(gaps(&project(&[handwritten])), ["requirements_incomplete /requirements.txt"]);

    assert_eq!(gaps(&project(&[("requirements.txt", "Jinja2==3.1.2\nMarkupSafe==2.1.3")])), NONE);

    // The pins of these files are not checked.
    let constrained = ("requirements.txt", "Jinja2==3.1.2\n-c constraints.txt");
    for other in ["constraints.txt", "requirements-dev.txt"] {
        assert_eq!(
            gaps(&project(&[constrained, (other, "MarkupSafe==2.1.3")])).len(),
            1,
            "{other}"
        );
    }

    // The dependency is newer than this release.
    assert_eq!(gaps(&project(&[("requirements.txt", "Django==1.11")])), NONE);
    assert_eq!(gaps(&project(&[("requirements.txt", "Django==4.2")])).len(), 1);

    assert_eq!(gaps(&project(&[("docs/requirements.txt", handwritten.1)])), NONE);

    let installed = (
        ".venv/lib/python3.13/site-packages/werkzeug-3.0.1.dist-info/METADATA",
        "Name: Werkzeug\nVersion: 3.0.1\n",
    );
    assert_eq!(gaps(&project(&[handwritten, installed])), NONE);
}

#[test]
fn a_directory_that_builds_an_image_ships_whatever_its_name() {
    let manifest = r#"{"name": "mail", "dependencies": {"left": "^2"}}"#;
    let gaps_in = |directory: &str, recipe: &str| {
        let paths = ["package.json", recipe].map(|name| format!("{directory}/{name}"));
        gaps(&project(&[(&paths[0], manifest), (&paths[1], "FROM node")]))
    };

    assert_eq!(
        gaps_in("services/templates", "Dockerfile"),
        ["lock_file_missing /services/templates/package.json"]
    );
    assert_eq!(gaps_in("services/templates", "README"), NONE);
    assert_eq!(gaps_in("examples/with-docker", "Dockerfile"), NONE);
    assert_eq!(gaps_in("tests", "Dockerfile"), NONE);
}

#[test]
fn the_encoding_of_a_manifest_does_not_change_the_result() {
    let run = |path: &str, bytes: &[u8]| {
        let sbom = analyze_layer(
            &ImageInfo { kind: TargetKind::Directory, ..image() },
            tar().file(path, bytes),
        );
        (packages(&sbom), gaps(&sbom))
    };
    let manifests = MANIFESTS.iter().map(|(path, text, _)| (*path, *text));

    for (path, text) in manifests.chain([("requirements.txt", "a==1\nb==2\n")]) {
        let marked = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let wide = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();

        for bytes in [text.replace('\n', "\r").into_bytes(), marked.into_bytes(), wide] {
            assert_eq!(run(path, &bytes), run(path, text.as_bytes()), "{path}");
        }
    }
}

#[test]
fn only_the_repositories_of_layered_red_hat_products_are_recorded() {
    let run = |more: &str| {
        let sets = format!(r#"{{"content_sets": ["rhel-9-for-x86_64-baseos-rpms", "{more}"]}}"#);
        analyze(&image(), &[("root/buildinfo/content_manifests/cli.json", &sets)])
    };
    let recorded = |name: &str| {
        let remarks = run(name).problems.into_iter().filter(|it| it.code == "content_set");
        Vec::from_iter(remarks.map(|it| it.place))
    };

    for name in [
        "ubi-9-appstream-rpms",
        "ubi-7-server-extras-rpms",
        "rhel-7-server-eus-rpms__7_DOT_6",
        "rhocp-4-source-rpms",
    ] {
        assert_eq!(recorded(name), NONE);
    }
    for name in [
        "rhocp-4.16-for-rhel-9",
        "rhel-server-rhscl-7-rpms",
        "ubi-server-rhscl-7-rpms",
        "rhel-7-server-ose-4.6-rpms",
    ] {
        assert_eq!(recorded(name), [name]);
        assert_eq!(gaps(&run(name)), NONE);
    }
    for unusable in ["\"", &r#"a", "b"#.repeat(200)] {
        let expected = ["layered_product /root/buildinfo/content_manifests/cli.json"];
        assert_eq!(gaps(&run(unusable)), expected);
    }
}

#[test]
fn the_programs_of_one_conda_or_bitnami_installation_have_one_owner() {
    let program =
        |text: &str| [b"\x7fELF\x02\x01\x01".as_slice(), &[0; 4096], text.as_bytes()].concat();
    let record = |name: &str, file: &str| {
        format!(r#"{{"name": "{name}", "version": "3.11.4", "build": "0", "files": ["{file}"]}}"#)
    };

    let mut layer = tar();
    layer.file("opt/conda/conda-meta/python-3.11.4-0.json", record("python", "bin/python3.11"));
    layer.file(
        "opt/conda/conda-meta/libpython-3.11.4-0.json",
        record("libpython", "lib/libpython3.11.so"),
    );
    layer.file("opt/conda/lib/libpython3.11.so", program("\x003.11.4\0"));
    layer.file("opt/bitnami/.bitnami_components.json", r#"{"airflow": {"version": "2.0.0-1"}}"#);
    layer.file("opt/bitnami/airflow/lib/libpython3.12.so", program("\x003.12.1\0"));
    let sbom = analyze_layer(&image(), &layer);

    let name_of = |id| sbom.packages.iter().find(|it| it.id == id).unwrap().name.as_str();
    let owners: Vec<&str> =
        sbom.packages.iter().filter_map(|it| it.owned_by.clone()).map(name_of).collect();
    assert_eq!(owners, ["python", "airflow"]);
}

#[test]
fn a_system_without_a_feed_is_a_gap() {
    let platform = Some("freebsd/amd64".parse::<Platform>().unwrap());
    let sbom = analyze(&ImageInfo { platform, ..image() }, &[("readme", "x")]);

    assert_eq!(gaps(&sbom), ["os_not_supported freebsd"]);
}

/// Analyzes the top layer of a Windows image. The other layers are foreign.
fn windows_image(os_version: &str, layer_count: usize, file: &str) -> Sbom {
    let diff_ids = vec![format!("sha256:{}", "0".repeat(64)); layer_count];
    let config = serde_json::json!({"os": "windows", "os.version": os_version, "rootfs": {"diff_ids": diff_ids}});
    let config = parse_config(config.to_string().as_bytes()).unwrap();

    let mut layer = tar();
    layer.file(file, "MZ");
    let facts = read_layer(
        &layer.end()[..],
        Encoding::Plain,
        &LayerExpectation::default(),
        &Limits::default(),
    );

    let info = ImageInfo { platform: Some(config.platform()), ..image() };
    let options = SquashOptions { windows: WindowsImage::of(&config), ..SquashOptions::default() };
    squash(&info, &[Arc::new(facts.unwrap())], &options).unwrap().sbom
}

#[test]
fn windows_is_a_package_of_the_lowest_layer() {
    let sbom = windows_image("10.0.20348.2700", 1, "Files/Windows/System32/kernel32.dll");

    assert_eq!(packages(&sbom), "windows-server-2022 10.0.20348.2700");
    assert_eq!(sbom.packages[0].locations[0].layer, Some(sbom.target.layers[0].diff_id));
    assert_eq!(gaps(&sbom), NONE);
}

#[test]
fn an_unknown_windows_version_is_a_gap() {
    for version in
        ["", "10.0.20348", "10.0.20348.0", "10.0.20348.+1", "10.0.203481.1", "10.0.19042.1889"]
    {
        let sbom = windows_image(version, 1, "Files/app/readme");

        assert_eq!(packages(&sbom), "", "{version}");
        assert_eq!(gaps(&sbom), ["os_not_supported windows"], "{version}");
    }
}

#[test]
fn foreign_layers_and_the_dotnet_framework_are_gaps() {
    let runtime = "Files/Windows/Microsoft.NET/Framework64/v4.0.30319/clr.dll";
    let sbom = windows_image("10.0.17763.6189", 3, runtime);

    assert_eq!(packages(&sbom), "windows-server-2019 10.0.17763.6189");
    assert_eq!(
        gaps(&sbom),
        ["os_not_supported /Files/Windows/Microsoft.NET/Framework", "os_not_supported windows",]
    );
}

#[test]
fn a_pin_outside_the_range_of_a_requirement_does_not_stand_in_for_it() {
    for (range, expected) in [("<5.4", &["version_not_exact /requirements.txt"][..]), (">5.4", &[])]
    {
        let neighbor = [
            ("requirements.txt", &*format!("pyyaml{range}")),
            ("requirements-a.txt", "pyyaml==6.0"),
        ];
        assert_eq!(gaps(&project(&neighbor)), expected, "{range}");
    }
}

#[test]
fn requirements_that_are_included_from_tests_ship() {
    let root = ("requirements.txt", "-r tests/requirements.txt");
    let included = ("tests/requirements.txt", "pyyaml==5.3.1");

    assert_eq!(packages(&project(&[root, included])), "pyyaml 5.3.1");
}

#[test]
fn the_vendored_modules_of_a_go_workspace_are_no_gap() {
    let vendored = ("vendor/modules.txt", "## workspace\n# a.org/b v1.0.0");
    let member = ("app/go.mod", "module app\ngo 1.25\nrequire a.org/b v1.0.0");

    assert_eq!(gaps(&project(&[vendored, member])).len(), 1);
    assert_eq!(gaps(&project(&[vendored, member, ("go.work", "use ./app")])), NONE);
}

#[test]
fn a_pin_covers_only_a_requirement_whose_range_allows_it() {
    let pipenv = r#"{"_meta": {}, "default": {"pyyaml": {"version": "==6.0"}}, "develop": {}}"#;
    let poetry = "[[package]]\nname = \"pyyaml\"\nversion = \"6.0\"\n";
    let pins = [
        ("Pipfile.lock", pipenv),
        ("poetry.lock", poetry),
        ("requirements-lock.txt", "PyYAML==6.0\n"),
    ];

    for pin in pins {
        let excluded = project(&[("requirements.txt", "pyyaml<5.4\n"), pin]);
        let allowed = project(&[("requirements.txt", "pyyaml>=5.4\n"), pin]);

        assert_eq!(gaps(&excluded), ["version_not_exact /requirements.txt"], "{}", pin.0);
        assert_eq!(gaps(&allowed), [""; 0], "{}", pin.0);
    }
}
