//! Container engines, archives on a stream, and git repositories.

use crate::fixture::{METADATA, STATUS, Store, layers, package_names, run, sbom_bytes};
use kedge_source::{
    AnalyzeOptions, Engine, EngineSettings, GitLocation, ImageSource, NoCache, TargetAnalysis,
    TargetError, analyze, from_engine, from_git, from_stream, quiet,
};
use std::io::{Read as _, Write as _};
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

async fn analyzed(source: Arc<dyn ImageSource>) -> TargetAnalysis {
    analyze(source, Arc::new(NoCache), AnalyzeOptions::default(), quiet()).await.unwrap()
}

/// An archive with one image, as both engines write it today.
fn archive() -> (Store, Vec<u8>) {
    let mut store = Store::default();
    let root = store.image(&layers(), "amd64");
    let file = tempfile::NamedTempFile::new().unwrap();
    let bytes = std::fs::read(store.archive(file.path(), &[root.json()])).unwrap();
    (store, bytes)
}

/// A mock engine that sends the same response to every request.
fn engine(folder: &Path, answer: Vec<u8>) -> (PathBuf, std::thread::JoinHandle<String>) {
    let path = folder.join("engine.sock");
    let listener = UnixListener::bind(&path).unwrap();
    let thread = std::thread::spawn(move || {
        let (mut client, _) = listener.accept().unwrap();
        let mut request = [0; 1000];
        let count = client.read(&mut request).unwrap();
        // The client may disconnect early.
        let _ = client.write_all(&answer);
        String::from_utf8_lossy(&request[..count]).into_owned()
    });
    (path, thread)
}

async fn ask(head: &str, body: &[u8]) -> (Result<Arc<dyn ImageSource>, TargetError>, String) {
    let folder = tempfile::tempdir().unwrap();
    let (path, thread) = engine(folder.path(), [head.as_bytes(), body].concat());
    let docker_host = Some(format!("unix://{}", path.display()));
    let settings = EngineSettings { docker_host, ..EngineSettings::default() };
    let opened = from_engine(Engine::Docker, "team/app:1", settings).await;
    (opened, thread.join().unwrap())
}

#[tokio::test]
async fn an_engine_gives_the_same_as_its_archive() {
    let (_, bytes) = archive();
    let (opened, request) = ask("HTTP/1.0 200 OK\r\nContent-Type: x\r\n\r\n", &bytes).await;
    assert!(request.starts_with("GET /images/team/app:1/get HTTP/1.0\r\n"), "{request}");
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), &bytes).unwrap();
    let source = kedge_source::OciArchiveSource::open(file.path().to_owned(), None).await.unwrap();
    let expect = run(source).await.unwrap();
    let found = analyzed(opened.unwrap()).await;
    assert_eq!(sbom_bytes(&found), sbom_bytes(&expect));
    // The same on standard input.
    let found = analyzed(from_stream(std::io::Cursor::new(bytes), "-", None).await.unwrap()).await;
    assert_eq!(sbom_bytes(&found), sbom_bytes(&expect));
}

#[tokio::test]
async fn engine_failures_have_specific_errors() {
    let (_, bytes) = archive();
    let check = async |head: &str, body: &[u8], code: &str, text: &str| {
        let error = ask(head, body).await.0.err().unwrap();
        assert_eq!(error.code(), code, "{error}");
        assert!(error.to_string().contains(text), "{error}");
    };
    check("HTTP/1.1 404 Not Found\r\n\r\n", b"{}", "image_not_found", "team/app:1").await;
    check("HTTP/1.1 500 Oh\r\n\r\n", b"", "engine_unavailable", "status 500").await;
    check("nonsense\n", b"", "engine_unavailable", "invalid HTTP response").await;
    let long = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", bytes.len() + 1);
    check(&long, &bytes, "target_unreadable", "closed the connection early").await;
    check("HTTP/1.1 200 OK\r\n\r\n", b"no tar", "target_malformed", "not an image archive").await;
    let container_host = Some("unix:///absent/podman.sock".to_owned());
    let settings = EngineSettings { container_host, ..EngineSettings::default() };
    let absent = from_engine(Engine::Podman, "x", settings).await;
    let error = absent.err().unwrap();
    assert_eq!(error.code(), "engine_unavailable");
    assert!(error.to_string().contains("/absent/podman.sock"), "{error}");
}

fn environment() -> Vec<(String, String)> {
    std::env::var("PATH").map(|path| ("PATH".to_owned(), path)).into_iter().collect()
}

fn git(folder: &Path, arguments: &[&str]) {
    let identity =
        ["-c", "user.name=a", "-c", "user.email=a@example.org", "-c", "init.defaultBranch=main"];
    let done = Command::new("git").args(identity).args(arguments).current_dir(folder).output();
    let done = done.expect("git is needed to test what needs git");
    assert!(done.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&done.stderr));
}

/// Creates two commits with one different package each. A hook and an uncommitted change must not
/// affect the result.
fn repository(folder: &Path) {
    git(folder, &["init", "--quiet"]);
    std::fs::create_dir_all(folder.join("var/lib/dpkg")).unwrap();
    std::fs::write(folder.join("var/lib/dpkg/status"), STATUS).unwrap();
    git(folder, &["add", "."]);
    git(folder, &["commit", "--quiet", "-m", "one"]);
    git(folder, &["tag", "v1"]);
    git(folder, &["rm", "--quiet", "-r", "var"]);
    let metadata = folder.join("x/example_tool-3.1.4.dist-info/METADATA");
    std::fs::create_dir_all(metadata.parent().unwrap()).unwrap();
    std::fs::write(&metadata, METADATA).unwrap();
    std::os::unix::fs::symlink("/etc/passwd", folder.join("link")).unwrap();
    git(folder, &["add", "."]);
    git(folder, &["commit", "--quiet", "-m", "two"]);
    std::fs::remove_file(metadata).unwrap();
}

fn place(folder: &Path, revision: Option<&str>) -> GitLocation {
    GitLocation::new(&folder.display().to_string(), revision)
}

#[tokio::test]
async fn a_repository_is_scanned_at_its_revision() {
    let folder = tempfile::tempdir().unwrap();
    repository(folder.path());
    let head =
        analyzed(from_git(place(folder.path(), None), environment(), None).await.unwrap()).await;
    assert_eq!(package_names(&head), ["example-tool"]);
    let paths: Vec<&str> = head.analysis.files.iter().map(|file| file.path.as_str()).collect();
    assert!(paths.contains(&"/link"), "{paths:?}");
    assert!(!paths.iter().any(|path| path.starts_with("/.git")), "{paths:?}");
    assert!(head.notes.iter().any(|note| note.code == "git_commit"));
    let old = from_git(place(folder.path(), Some("v1")), environment(), None).await.unwrap();
    assert_eq!(package_names(&analyzed(old).await), ["zlib1g"]);
}

#[tokio::test]
async fn repository_failures_have_specific_errors() {
    let folder = tempfile::tempdir().unwrap();
    repository(folder.path());
    let absent =
        from_git(place(folder.path(), Some("absent")), environment(), None).await.err().unwrap();
    assert_eq!(absent.code(), "git_failed");
    assert!(absent.to_string().contains("absent"), "{absent}");
    let option = from_git(place(folder.path(), Some("--upload-pack=x")), environment(), None).await;
    assert!(option.err().unwrap().to_string().contains("start with '-'"));
    let empty = tempfile::tempdir().unwrap();
    assert_eq!(
        from_git(place(empty.path(), None), environment(), None).await.err().unwrap().code(),
        "git_failed"
    );
}
