//! Which changes of a build change its fingerprint.

use crate::{CatalogerInput, GROUPS, SelectedReader, Selection};
use kedge_artifact::project::Fingerprint;

#[derive(Debug, PartialEq, Eq)]
enum Effect {
    None,
    Development,
    Runtime,
}

/// Returns the fingerprint of the first file. The others belong to its build.
fn fingerprint(files: &[(&str, String)]) -> Fingerprint {
    let Some(SelectedReader::Whole { cataloger, .. }) =
        Selection::directory().select(files[0].0, 0o644, 1)
    else {
        panic!("no cataloger reads {}", files[0].0);
    };
    let inputs: Vec<_> =
        files.iter().map(|(path, text)| CatalogerInput { path, bytes: text.as_bytes() }).collect();

    let found = match GROUPS.iter().find(|group| group.name == cataloger.name) {
        Some(group) => (group.catalog_all)(&inputs, None).swap_remove(0),
        None => cataloger.read(inputs[0].path, inputs[0].bytes),
    };
    *found.fingerprint.unwrap()
}

/// Replaces a text in all files, for each case.
fn assert_effects(files: &[(&str, &str)], cases: &[(&str, &str, Effect)]) {
    let replaced = |old: &str, new: &str| -> Vec<(&str, String)> {
        files.iter().map(|(path, text)| (*path, text.replace(old, new))).collect()
    };
    let before = fingerprint(&replaced("", ""));

    for (old, new, expected) in cases {
        assert!(files.iter().any(|(_, text)| text.contains(old)), "no file has {old}");
        let after = fingerprint(&replaced(old, new));

        let effect = match (before.runtime == after.runtime, before.all == after.all) {
            (true, true) => Effect::None,
            (true, false) => Effect::Development,
            (false, _) => Effect::Runtime,
        };
        assert_eq!(effect, *expected, "{old} → {new}");
    }
}

#[test]
fn a_package_json_counts_only_what_npm_resolves() {
    let text = r#"{"version": "1.0.0", "scripts": {"a": "b"}, "dependencies": {"a": "^1", "b": "^2"},
        "devDependencies": {"c": "^3"}, "overrides": {"d": "^4"}}"#;

    assert_effects(
        &[("package.json", text)],
        &[
            ("1.0.0", "1.1.0", Effect::None),
            (r#""a": "b""#, r#""a": "c""#, Effect::None),
            (r#""a": "^1", "b": "^2""#, r#""b": "^2", "a": "^1""#, Effect::None),
            ("^3", "^5", Effect::Development),
            ("^1", "^5", Effect::Runtime),
            ("^4", "^5", Effect::Runtime),
        ],
    );
}

#[test]
fn a_pyproject_separates_its_groups() {
    let text = "[project]\nversion = '1.0'\ndependencies = ['a>=1']\n[project.optional-dependencies]\n\
        test = ['b>=2']\nweb = ['c>=3']\n[tool.ruff]\nline-length = 88\n";

    assert_effects(
        &[("pyproject.toml", text)],
        &[
            ("1.0", "1.1", Effect::None),
            ("88", "100", Effect::None),
            ("b>=2", "b>=5", Effect::Development),
            ("c>=3", "c>=5", Effect::Runtime),
        ],
    );
}

#[test]
fn a_gradle_build_counts_all_code_except_its_own_version() {
    let script = "version = '1.0'\n/* about\n it */\njavafx {\n  version = '17'\n}\ndependencies {\n\
        implementation Libs.json // why\n  testImplementation 'g:t:2.0'\n}\nsourceSets { exclude 'a/*' }\nx = 'g:b:3.0' /* */\n";
    let files = [
        ("build.gradle", script),
        ("buildSrc/src/main/kotlin/Libs.kt", "object Libs {\n  const val version = \"4.0\"\n}\n"),
        ("gradle.properties", "version=5.0\norg.gradle.jvmargs=-Xmx6g\nnetty=7.0\n"),
    ];

    assert_effects(
        &files,
        &[
            ("'1.0'", "'1.1'", Effect::None),
            ("5.0", "5.1", Effect::None),
            ("6g", "8g", Effect::None),
            ("why", "because", Effect::None),
            ("about", "more\n about", Effect::None),
            ("2.0", "2.1", Effect::Development),
            ("17", "11", Effect::Runtime),
            ("3.0", "3.1", Effect::Runtime),
            ("4.0", "4.1", Effect::Runtime),
            ("7.0", "7.1", Effect::Runtime),
        ],
    );
}

#[test]
fn the_own_version_counts_if_a_gradle_dependency_uses_it() {
    for dependency in
        ["\"g:a:$version\"", "'g:a:' + project.version", "group: 'g', name: 'a', version: version"]
    {
        let script =
            format!("version = '1.0'\ndependencies {{\n  implementation {dependency}\n}}\n");
        assert_effects(&[("build.gradle", &script)], &[("1.0", "1.1", Effect::Runtime)]);
    }
}

#[test]
fn a_maven_module_counts_what_it_inherits() {
    let dependency = |name: &str, rest: &str| {
        format!(
            "<dependency><groupId>g</groupId><artifactId>{name}</artifactId>{rest}</dependency>"
        )
    };
    let module = format!(
        "<project><parent><groupId>g</groupId><artifactId>root</artifactId><version>1.0</version></parent>\
         <artifactId>web</artifactId><!-- why --><dependencies>{}{}</dependencies></project>",
        dependency(
            "a",
            "<exclusions><exclusion><groupId>x</groupId><artifactId>y</artifactId></exclusion></exclusions>"
        ),
        dependency("t", "<scope>test</scope>"),
    );
    let root = format!(
        "<project><parent><groupId>o</groupId><artifactId>boot</artifactId><version>2.0</version></parent>\
         <groupId>g</groupId><artifactId>root</artifactId><version>1.0</version>\
         <properties><netty.version>3.0</netty.version><jar-plugin.version>4.0</jar-plugin.version></properties>\
         <dependencyManagement><dependencies>{}{}{}{}</dependencies></dependencyManagement></project>",
        dependency("a", "<version>5.0</version>"),
        dependency("t", "<version>6.0</version>"),
        dependency("indirect", "<version>7.0</version>"),
        dependency("web", "<version>${project.version}</version>"),
    );

    assert_effects(
        &[("web/pom.xml", &module), ("pom.xml", &root)],
        &[
            ("1.0", "1.1-SNAPSHOT", Effect::None),
            ("why", "because", Effect::None),
            ("4.0", "4.1", Effect::Development),
            ("6.0", "6.1", Effect::Development),
            ("2.0", "2.1", Effect::Runtime),
            ("3.0", "3.1", Effect::Runtime),
            ("5.0", "5.1", Effect::Runtime),
            ("7.0", "7.1", Effect::Runtime),
            (">y<", ">z<", Effect::Runtime),
            (">test<", ">compile<", Effect::Runtime),
        ],
    );
}

#[test]
fn an_msbuild_project_counts_the_files_that_it_imports() {
    let project = r#"<Project Sdk="Microsoft.NET.Sdk"><Import Project="eng/Versions.props"/>
        <PropertyGroup><TargetFramework>net8.0</TargetFramework><Version>1.0</Version><VersionPrefix>5.0</VersionPrefix></PropertyGroup>
        <ItemGroup><Compile Include="a.cs"/><PackageReference Include="A" Version="$(AVersion)"/>
        <PackageReference Include="B" Version="$(VersionPrefix)"/>
        <PackageReference Include="Lint" Version="3.0" IncludeAssets="analyzers"/></ItemGroup></Project>"#;
    let versions = "<Project><PropertyGroup><AVersion>2.0</AVersion></PropertyGroup></Project>";

    assert_effects(
        &[("App.csproj", project), ("eng/Versions.props", versions)],
        &[
            ("1.0", "1.1", Effect::None),
            ("a.cs", "b.cs", Effect::None),
            ("3.0", "3.1", Effect::Development),
            ("2.0", "2.1", Effect::Runtime),
            ("5.0", "5.1", Effect::Runtime),
            ("net8.0", "net9.0", Effect::Runtime),
        ],
    );
}

#[test]
fn a_program_counts_everything_except_comments_and_its_own_version() {
    let setup = "setup(\n    version='1.0',\n    install_requires=['a>=2.0'],  # why\n    url='h#3.0',\n)\n";

    assert_effects(
        &[("setup.py", setup)],
        &[
            ("1.0", "1.1", Effect::None),
            ("why", "because", Effect::None),
            ("2.0", "2.1", Effect::Runtime),
            ("3.0", "3.1", Effect::Runtime),
        ],
    );
}
