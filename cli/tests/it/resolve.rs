//! Projects whose dependencies a download or another tool resolves.

use crate::baseline::{commit, gate};
use crate::fixtures::put;
use crate::matching::home;
use crate::run::Home;
use crate::stub::Stub;
use serde_json::json;

const RECORDS: [(&str, &str, &str); 1] = [("Maven", "acme:json", "CVE-2030-1")];

fn dependency(artifact: &str, version: &str) -> String {
    format!(
        "<dependencies><dependency><groupId>acme</groupId><artifactId>{artifact}</artifactId><version>{version}</version></dependency></dependencies>"
    )
}

fn pom(artifact: &str, version: &str, body: &str) -> String {
    format!(
        "<project><groupId>acme</groupId><artifactId>{artifact}</artifactId><version>{version}</version>{body}</project>"
    )
}

/// Version 3 of `web` is the first that needs the vulnerable library.
fn repository() -> Stub {
    Stub::new(vec![
        ("GET /acme/web/1/web-1.pom", 200, pom("web", "1", "")),
        ("GET /acme/web/2/web-2.pom", 200, pom("web", "2", "")),
        ("GET /acme/web/3/web-3.pom", 200, pom("web", "3", &dependency("json", "1"))),
        ("GET /acme/json/1/json-1.pom", 200, pom("json", "1", "")),
    ])
}

fn write_project(home: &Home, version: &str, more: &str) {
    put(&home.path("repo"), "pom.xml", pom("shop", "1", &(dependency("web", version) + more)));
}

#[test]
fn fetched_poms_resolve_both_revisions() {
    let home = home(&RECORDS);
    let repository = repository();
    let flag = format!("--fetch-poms={}", repository.url);
    write_project(&home, "1", "");
    commit(&home);

    write_project(&home, "2", "");
    let unresolved = gate(&home, "dir:repo", &["--baseline=HEAD"]);
    assert!(unresolved.code == 1 && unresolved.stdout.contains("--fetch-poms"), "{unresolved:?}");
    assert!(repository.requests().is_empty());

    for (version, code) in [("2", 0), ("3", 2), ("4", 1)] {
        write_project(&home, version, "");
        let run = gate(&home, "dir:repo", &["--baseline=HEAD", &flag]);
        assert_eq!(run.code, code, "{version}: {run:?}");
    }
}

#[test]
fn credentials_go_only_to_the_repositories_in_the_settings() {
    let mut home = home(&RECORDS);
    let mirror = repository();
    let of_project = repository();

    let settings = format!(
        "<settings><mirrors><mirror><id>own</id><mirrorOf>central</mirrorOf><url>{}</url></mirror></mirrors>\
         <servers><server><id>own</id><username>ci</username><password>${{env.TOKEN}}</password></server></servers></settings>",
        mirror.url
    );
    put(&home.path(".m2"), "settings.xml", settings);
    home.set("TOKEN", "s3cret");

    let named = format!(
        "<repositories><repository><id>own</id><url>{}</url></repository></repositories>",
        of_project.url
    );
    for (version, code) in [("3", 2), ("4", 1)] {
        write_project(&home, version, &named);
        assert_eq!(gate(&home, "dir:repo", &["--fetch-poms"]).code, code);
    }

    assert!(mirror.requests()[0].headers.contains("Basic Y2k6czNjcmV0"));
    assert!(of_project.requests().is_empty());
}

#[test]
fn an_offline_scan_refuses_both_flags() {
    let home = home(&RECORDS);
    write_project(&home, "1", "");

    for flag in ["--fetch-poms", "--run-build-tools"] {
        assert_eq!(gate(&home, "dir:repo", &[flag, "--offline"]).code, 64);
    }
}

#[test]
fn a_missing_build_tool_leaves_the_gap() {
    let mut home = home(&RECORDS);
    write_project(&home, "1", "");
    home.set("PATH", "/nonexistent");

    let run = gate(&home, "dir:repo", &["--run-build-tools"]);
    assert!(run.code == 1 && run.stderr.contains("mvn is not installed"), "{run:?}");
}

#[test]
fn a_restored_project_is_covered_until_its_version_changes() {
    let home = home(&[("NuGet", "Other", "CVE-2030-1")]);
    let assets = json!({"targets": {"net8.0": {"Acme.Web/1.0.0": {"type": "package"}}}});
    put(&home.path("app"), "obj/project.assets.json", assets.to_string());

    for (version, code) in [("1.0.0", 0), ("2.0.0", 1)] {
        let reference = format!(r#"<PackageReference Include="Acme.Web" Version="{version}" />"#);
        put(
            &home.path("app"),
            "App.csproj",
            format!("<Project><ItemGroup>{reference}</ItemGroup></Project>"),
        );
        assert_eq!(gate(&home, "dir:app", &[]).code, code, "{version}");
    }
}

#[test]
fn the_lock_file_of_a_uv_workspace_covers_the_dynamic_dependencies_of_members() {
    let home = home(&[("PyPI", "other", "CVE-2030-1")]);
    let app = home.path("app");
    let manifest =
        |name: &str| format!("[project]\nname = \"{name}\"\ndynamic = [\"dependencies\"]\n");
    put(&app, "pyproject.toml", "[tool.uv.workspace]\nmembers = [\"tool\"]\n");
    put(&app, "tool/pyproject.toml", manifest("tool"));
    put(
        &app,
        "uv.lock",
        "[manifest]\nmembers = [\"tool\"]\n[[package]]\nname = \"tool\"\nversion = \"1\"\nsource = { editable = \"tool\" }\n",
    );
    assert_eq!(gate(&home, "dir:app", &[]).code, 0);

    put(&app, "other/pyproject.toml", manifest("outside"));
    assert_eq!(gate(&home, "dir:app", &[]).code, 1);
}
