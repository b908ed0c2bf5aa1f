//! `scan --prefer-docker` against a mock Docker daemon (Engine API: ImageInspect and ImageGet).

use crate::fixtures;
use crate::run::Home;
use crate::stub::Stub;
use kedge_artifact::digest::Digest;
use serde_json::json;
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::UnixListener;

/// Serves `name` on the socket `docker.sock`, and answers other names with `other_status`.
fn home_with_daemon(name: &str, other_status: u16) -> Home {
    let mut home = Home::with_database();
    fixtures::docker_archive(&home.path("app.tar"));
    let archive = std::fs::read(home.path("app.tar")).unwrap();
    let listener = UnixListener::bind(home.path("docker.sock")).unwrap();
    let prefix = format!("GET /images/{name}/");
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            let lines = BufReader::new(&stream).lines().map(Result::unwrap);
            let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            let (status, body): (u16, &[u8]) = match head[0].strip_prefix(&prefix) {
                Some("json HTTP/1.0") => (200, b"{}"),
                Some("get HTTP/1.0") => (200, &archive),
                _ => (other_status, b"{}"),
            };
            let head = format!("HTTP/1.0 {status} x\r\nContent-Length: {}\r\n\r\n", body.len());
            stream.write_all(&[head.as_bytes(), body].concat()).unwrap();
        }
    });
    home.set("DOCKER_HOST", &format!("unix://{}", home.path("docker.sock").display()));
    home.set("PATH", &home.path("bin").display().to_string());
    home
}

/// A registry without images, and its host.
fn registry() -> (Stub, String) {
    let stub = Stub::new(vec![("GET /v2/", 404, "{}".to_owned())]);
    let host = stub.url.trim_start_matches("http://").to_owned();
    (stub, host)
}

fn scan(home: &Home, target: &str) -> crate::run::Run {
    home.run(&["scan", target, "--prefer-docker", "--registry-insecure", "-o", "json"])
}

#[test]
fn a_bare_name_is_read_from_the_daemon_first() {
    let (registry, host) = registry();
    let name = format!("{host}/app:1");
    let home = home_with_daemon(&name, 404);
    let local = scan(&home, &name);
    assert!(local.code == 0 && local.stdout.contains("CVE-"), "{local:?}");
    assert!(local.stdout.contains(&format!("\"{name}\"")), "{local:?}");
    assert!(registry.requests().is_empty());
    for remote in [format!("registry:{name}"), format!("{host}/other:1")] {
        let before = registry.requests().len();
        assert_ne!(scan(&home, &remote).code, 0);
        assert!(registry.requests().len() > before, "{remote}");
    }
}

/// Writes the file of `docker context create`.
fn add_context(home: &Home, name: &str, host: &str) {
    let file = format!("contexts/meta/{}/meta.json", Digest::of(name.as_bytes()).hex());
    let endpoint = json!({"Host": host, "SkipTLSVerify": false});
    let context = json!({"Name": name, "Metadata": {}, "Endpoints": {"docker": endpoint}});
    fixtures::put(&home.path(".docker"), &file, context.to_string());
}

fn socket(home: &Home, name: &str) -> String {
    format!("unix://{}", home.path(name).display())
}

/// Installs a mock client that records its arguments.
fn install(home: &Home, program: &str, script: &str) {
    let directory = home.path("bin");
    fixtures::put(&directory, program, format!("#!/bin/sh\necho \"$*\" >arguments\n{script}\n"));
    std::fs::set_permissions(directory.join(program), std::fs::Permissions::from_mode(0o755))
        .unwrap();
}

fn arguments(home: &Home) -> String {
    std::fs::read_to_string(home.path("arguments")).unwrap().trim().to_owned()
}

/// Asserts that both ways to read from Docker fail, without a request to the registry.
fn assert_fails(home: &Home, message: &str) {
    let (registry, host) = registry();
    for target in [format!("{host}/app:1"), format!("docker:{host}/app:1")] {
        let run = scan(home, &target);
        assert_eq!(run.code, 1, "{run:?}");
        assert!(run.stderr.contains(message), "{run:?}");
    }
    assert!(registry.requests().is_empty());
}

#[test]
fn the_host_overrides_the_context_variable_which_overrides_the_current_context() {
    let (_registry, host) = registry();
    let name = format!("{host}/app:1");
    let mut home = home_with_daemon(&name, 404);
    add_context(&home, "running", &socket(&home, "docker.sock"));
    add_context(&home, "stopped", &socket(&home, "stopped.sock"));
    fixtures::put(&home.path(".docker"), "config.json", r#"{"currentContext": "running"}"#);

    home.set("DOCKER_CONTEXT", "stopped");
    home.ok(&["scan", &name, "--prefer-docker"]);

    home.unset("DOCKER_HOST");
    assert_fails(&home, "stopped.sock");

    home.unset("DOCKER_CONTEXT");
    home.ok(&["scan", &name, "--prefer-docker"]);
}

#[test]
fn an_unusable_engine_never_falls_back_to_the_registry() {
    let mut home = home_with_daemon("other", 500);
    assert_fails(&home, "status 500");

    home.set("DOCKER_HOST", &socket(&home, "missing.sock"));
    assert_fails(&home, "missing.sock");

    home.unset("DOCKER_HOST");
    home.set("DOCKER_CONFIG", "settings");
    for (config, message) in [
        (r#"{"currentContext": "deleted"}"#.to_owned(), "context 'deleted' not found"),
        ("{".to_owned(), "config.json"),
        ("x".repeat(5 << 20), "exceeds the limit"),
    ] {
        fixtures::put(&home.path("settings"), "config.json", config);
        assert_fails(&home, message);
    }
}

#[test]
fn a_remote_engine_is_read_through_its_client() {
    for scheme in ["tcp", "ssh"] {
        let (registry, host) = registry();
        let name = format!("{host}/app:1");
        let mut home = home_with_daemon("other", 500);
        home.set("DOCKER_HOST", &format!("{scheme}://{host}"));
        assert_fails(&home, "not installed");

        // A complete archive does not make up for a failure.
        install(&home, "docker", "/bin/cat app.tar; echo connection reset >&2; exit 1");
        assert_fails(&home, "connection reset");

        install(&home, "docker", "/bin/cat app.tar");
        home.ok(&["scan", &name, "--prefer-docker"]);
        assert_eq!(arguments(&home), format!("image save -- {name}"));
        assert!(registry.requests().is_empty());

        install(
            &home,
            "docker",
            "echo []; echo Error response from daemon: No such image >&2; exit 1",
        );
        let run = scan(&home, &name);
        assert!(run.stderr.contains("reading it from the registry"), "{run:?}");
        assert!(!registry.requests().is_empty());
    }
}

#[test]
fn podman_needs_no_service() {
    let mut home = home_with_daemon("other", 500);
    install(&home, "podman", "/bin/cat app.tar");

    home.ok(&["scan", "podman:app:1"]);
    assert_eq!(arguments(&home), "image save -- app:1");

    home.set("CONTAINER_CONNECTION", "builder");
    home.ok(&["scan", "podman:app:1"]);
    assert_eq!(arguments(&home), "--remote image save -- app:1");
}

#[test]
fn containerd_is_read_by_the_complete_name() {
    let home = home_with_daemon("other", 404);
    install(&home, "ctr", "/bin/cat app.tar");

    home.ok(&["scan", "containerd:app"]);
    assert_eq!(arguments(&home), "images export -- - docker.io/library/app:latest");

    install(
        &home,
        "ctr",
        r#"echo 'ctr: image "docker.io/library/app:latest": not found' >&2; exit 1"#,
    );
    let run = home.run(&["scan", "containerd:app"]);
    assert!(run.stderr.contains("CONTAINERD_NAMESPACE=k8s.io"), "{run:?}");
}
