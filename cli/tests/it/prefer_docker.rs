//! `scan --prefer-docker` against a mock Docker daemon (Engine API: ImageInspect and ImageGet).

use crate::fixtures;
use crate::run::Home;
use crate::stub::Stub;
use std::io::{BufRead as _, BufReader, Write as _};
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

#[test]
fn only_a_missing_daemon_falls_back_to_the_registry() {
    let (registry, host) = registry();
    let name = format!("{host}/app:1");
    let mut home = home_with_daemon("other", 500);
    let failing = scan(&home, &name);
    home.set("DOCKER_HOST", &format!("tcp://{host}"));
    for run in [failing, scan(&home, &name)] {
        assert!(run.code != 0 && run.stderr.contains(&format!("registry:{name}")), "{run:?}");
    }
    assert!(registry.requests().is_empty());
    home.set("DOCKER_HOST", &format!("unix://{}", home.path("missing.sock").display()));
    scan(&home, &name);
    assert!(!registry.requests().is_empty());
}
