//! Directory trees and single files.

use crate::fixture::{METADATA, OS_RELEASE, STATUS, package_names, run, sbom_bytes};
use kedge_artifact::image::FileKind;
use kedge_artifact::sbom::TargetKind;
use kedge_source::DirectorySource;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;

fn write(root: &Path, name: &str, bytes: &[u8]) {
    let path = root.join(name);
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(&path, bytes).unwrap();
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)).unwrap();
}

fn tree(root: &Path) {
    write(root, "etc/os-release", OS_RELEASE);
    write(root, "var/lib/dpkg/status", STATUS);
    write(root, "usr/lib/python3/dist-packages/example_tool-3.1.4.dist-info/METADATA", METADATA);
}

#[tokio::test]
async fn a_tree_gives_its_packages() {
    let (one, two) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    tree(one.path());
    tree(two.path());
    let first = run(DirectorySource::new(one.path().to_owned())).await.unwrap();
    assert_eq!(package_names(&first), ["example-tool", "zlib1g"]);
    assert_eq!(first.analysis.sbom.target.kind, TargetKind::Directory);
    assert_eq!(first.analysis.sbom.distro.as_ref().unwrap().id, "debian");
    // The SBOM does not depend on the tree's location.
    let second = run(DirectorySource::new(two.path().to_owned())).await.unwrap();
    assert_eq!(sbom_bytes(&first), sbom_bytes(&second));
}

#[tokio::test]
async fn links_are_listed_and_not_followed() {
    let (inside, outside) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    tree(outside.path());
    write(inside.path(), "etc/hostname", b"x");
    symlink(outside.path().join("usr"), inside.path().join("usr")).unwrap();
    symlink(outside.path().join("etc/os-release"), inside.path().join("etc/os-release")).unwrap();
    symlink(".", inside.path().join("loop")).unwrap();
    let got = run(DirectorySource::new(inside.path().to_owned())).await.unwrap();
    assert!(got.analysis.sbom.packages.is_empty());
    assert!(got.analysis.sbom.distro.is_none());
    let links: Vec<&str> = got
        .analysis
        .files
        .iter()
        .filter(|file| file.kind == FileKind::Symlink)
        .map(|file| file.path.as_str())
        .collect();
    assert_eq!(links, ["/etc/os-release", "/loop", "/usr"]);
}

#[tokio::test]
async fn sockets_at_database_paths_are_not_opened() {
    let root = tempfile::tempdir().unwrap();
    std::fs::create_dir_all(root.path().join("var/lib/dpkg")).unwrap();
    let _socket =
        std::os::unix::net::UnixListener::bind(root.path().join("var/lib/dpkg/status")).unwrap();
    let got = run(DirectorySource::new(root.path().to_owned())).await.unwrap();
    assert!(got.analysis.sbom.packages.is_empty());
    assert!(got.analysis.files.iter().any(|file| file.kind == FileKind::Special));
}

#[tokio::test]
async fn one_file_is_a_target() {
    let root = tempfile::tempdir().unwrap();
    write(root.path(), "example_tool-3.1.4.dist-info/METADATA", METADATA);
    write(root.path(), "example_tool-3.1.4.dist-info/other", b"x");
    let path = root.path().join("example_tool-3.1.4.dist-info/METADATA");
    let got = run(DirectorySource::new(path)).await.unwrap();
    let files: Vec<&str> = got.analysis.files.iter().map(|file| file.path.as_str()).collect();
    assert_eq!(files, ["/METADATA"]);
}

#[tokio::test]
async fn a_missing_path_is_named_in_the_error() {
    let error = run(DirectorySource::new("/nowhere/at/all".into())).await.unwrap_err();
    assert_eq!(error.code(), "target_unreadable");
    assert!(error.to_string().contains("/nowhere/at/all"));
}

#[tokio::test]
async fn included_requirements_are_read_under_any_name_but_not_outside_the_tree() {
    let outside = tempfile::tempdir().unwrap();
    let root = outside.path().join("project");
    write(outside.path(), "private.txt", b"private==1.0");
    write(
        &root,
        "requirements.txt",
        b"-r deps/base.txt\n-c pins\nclick\n-r ../private.txt\n-r link",
    );
    write(&root, "deps/base.txt", b"urllib3==1.26.4\n-r ../more\n-r ../requirements.txt");
    write(&root, "more", b"idna");
    write(&root, "pins", b"click==8.0.1\nidna==2.8\nunused==1.0");
    write(&root, "notes.txt", b"unrelated==1.0");
    symlink("../private.txt", root.join("link")).unwrap();
    let got = run(DirectorySource::new(root)).await.unwrap();
    assert_eq!(package_names(&got), ["click", "idna", "urllib3"]);
    let sbom = &got.analysis.sbom;
    assert_eq!(sbom.packages[2].locations[0].path, "/deps/base.txt");
    let gaps: Vec<_> = sbom.problems.iter().filter(|problem| problem.is_gap()).collect();
    assert!(!gaps.is_empty() && gaps.iter().all(|gap| gap.code == "include_not_read"), "{gaps:?}");
}

#[tokio::test]
async fn a_maven_project_is_resolved_from_the_local_repository_or_is_a_gap() {
    let pom = |artifact: &str, needed: Option<&str>| {
        let id = |name: &str| {
            format!("<groupId>g</groupId><artifactId>{name}</artifactId><version>1</version>")
        };
        let needed = needed.map(|name| format!("<dependency>{}</dependency>", id(name)));
        let needed = needed.unwrap_or_default();
        format!("<project>{}<dependencies>{needed}</dependencies></project>", id(artifact))
    };
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    write(home, "app/pom.xml", pom("app", Some("web")).as_bytes());
    write(home, ".m2/repository/g/web/1/web-1.pom", pom("web", Some("log")).as_bytes());
    write(home, ".m2/repository/g/log/1/log-1.pom", pom("log", None).as_bytes());
    for (maven, packages, gaps) in [
        (kedge_source::MavenRepository::of_user(home), "g:app g:log g:web", ""),
        (None, "g:app g:web", "lock_file_missing"),
    ] {
        let got = run(DirectorySource::new(home.join("app")).with_maven(maven)).await.unwrap();
        assert_eq!(package_names(&got).join(" "), packages);
        let problems = got.analysis.sbom.problems.iter().filter(|problem| problem.is_gap());
        assert_eq!(problems.map(|gap| gap.code.as_str()).collect::<String>(), gaps);
    }
}
