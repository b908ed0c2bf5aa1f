//! The settings of other tools are applied, or cause a message.

use crate::fixtures::{self, put};
use crate::run::{Home, Run};
use crate::stub::Stub;
use serde_json::json;

/// Pulls from a registry whose index has only an amd64 image. Podman redirects it, and its credential helper
/// is missing.
fn pull(home: &Home) -> (Run, String) {
    let entry = json!({
        "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "digest": format!("sha256:{}", "0".repeat(64)),
        "size": 1,
        "platform": {"os": "linux", "architecture": "amd64"},
    });
    let index = json!({
        "schemaVersion": 2,
        "mediaType": "application/vnd.oci.image.index.v1+json",
        "manifests": [entry],
    });
    let stub = Stub::new(vec![("GET /v2/app/manifests/1", 200, index.to_string())]);
    let host = stub.url.trim_start_matches("http://").to_owned();

    let registries = format!("[[registry]]\nprefix = '{host}'\nlocation = 'other.example'\n");
    put(&home.path(".config/containers"), "registries.conf", registries);
    put(
        &home.path(".docker"),
        "config.json",
        json!({"credHelpers": {&host: "missing"}}).to_string(),
    );
    (home.run(&["sbom", "generate", &format!("{host}/app:1"), "--registry-insecure"]), host)
}

#[test]
fn the_default_platform_of_docker_selects_the_image() {
    let mut home = Home::new();
    home.set("DOCKER_DEFAULT_PLATFORM", "linux/s390x");

    let (run, _) = pull(&home);
    let error = run.stderr.lines().find(|line| line.starts_with("error:")).unwrap();
    assert!(error.contains("linux/s390x"), "{run:?}");
}

#[test]
fn a_pull_reports_the_settings_that_it_cannot_use() {
    let mut home = Home::new();
    home.set("DOCKER_CONTENT_TRUST", "1");
    home.set("DOCKER_AUTH_CONFIG", r#"{"auths": "canary"}"#);

    let (run, host) = pull(&home);
    for expected in [
        "DOCKER_CONTENT_TRUST is ignored",
        "DOCKER_AUTH_CONFIG is ignored: line 1",
        "docker-credential-missing is not installed",
        &format!("Podman pulls {host} from other.example"),
    ] {
        assert!(run.stderr.contains(expected), "{expected}: {run:?}");
    }
    assert!(!run.stderr.contains("canary"), "{run:?}");
}

#[test]
fn a_scan_reports_the_settings_of_other_scanners() {
    let mut home = Home::with_database();
    fixtures::docker_archive(&home.path("app.tar"));
    home.set("GRYPE_FAIL_ON_SEVERITY", "high");
    home.set("TRIVY_NO_PROGRESS", "true");
    put(&home.path(""), "trivy.yaml", "exit-code: 1\n");
    put(&home.path(""), ".grype.yaml", "ignore: []\n");

    let run = home.ok(&["scan", "app.tar", "-q"]);
    for name in ["GRYPE_FAIL_ON_SEVERITY", "trivy.yaml", ".grype.yaml"] {
        assert!(run.stderr.contains(&format!("{name} is ignored")), "{name}: {run:?}");
    }
    assert!(!run.stderr.contains("TRIVY_"), "{run:?}");

    let run = home.ok(&["scan", "app.tar", "-q", "--ignore-file", ".grype.yaml"]);
    assert!(!run.stderr.contains(".grype.yaml is ignored"), "{run:?}");
}

#[test]
fn the_ecs_agent_does_not_replace_a_profile_with_the_role_of_the_machine() {
    for name in ["AWS_PROFILE", "AWS_ACCESS_KEY_ID"] {
        let mut home = Home::new();
        home.set(name, "production");
        home.set("AWS_EC2_METADATA_DISABLED", "true");

        let run = home.run(&["agent", "ecs", "--region", "eu-west-1"]);
        assert!(run.stderr.contains(&format!("error: {name} is set")), "{run:?}");
    }
}

#[test]
fn a_git_lfs_pointer_in_place_of_an_archive_is_a_gap() {
    let home = Home::with_database();
    let oid = "0".repeat(64);
    let pointer =
        format!("version https://git-lfs.github.com/spec/v1\noid sha256:{oid}\nsize 12345\n");
    let gate = || home.run(&["scan", "dir:repo", "--fail-on", "critical", "--secrets"]);

    put(&home.path("repo"), "requirements.txt", "idna==3.7");
    put(&home.path("repo"), "logo.png", &pointer);
    assert_eq!(gate().code, 0);

    put(&home.path("repo"), "lib/app.jar", &pointer);
    let run = gate();
    assert_eq!(run.code, 1, "{run:?}");
    assert!(run.stdout.contains("Git LFS pointer"), "{run:?}");
}
