//! Parses the target argument of a scan.

use crate::sources::{Engine, GitLocation, Revision};
use kedge_artifact::reference::{Reference, ReferenceError};
use std::fmt;
use std::path::{Path, PathBuf};

/// A target, not yet opened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TargetSpec {
    /// `registry:REFERENCE`, or any text that is neither a scheme nor an existing path.
    Registry(Reference),
    /// `oci:DIR[:NAME]`, `oci-dir:DIR[:NAME]`: an OCI layout; the name is the annotation
    /// `org.opencontainers.image.ref.name` in its `index.json`.
    OciDir {
        /// Directory with `oci-layout`.
        path: PathBuf,
        /// The image to select if there are several.
        name: Option<String>,
    },
    /// `oci-archive:FILE[:NAME]`: the same in a tar file, or on standard input for `-`.
    OciArchive {
        path: PathBuf,
        /// The image to select if there are several.
        name: Option<String>,
    },
    /// `docker-archive:FILE[:NAME]`: the output of `docker save`; `-` is standard input.
    DockerArchive {
        path: PathBuf,
        /// The repository tag of the image to select if there are several.
        name: Option<String>,
    },
    /// `dir:PATH`, `rootfs:PATH`: a directory tree.
    Directory(PathBuf),
    /// `file:PATH`: one file.
    File(PathBuf),
    /// `docker:NAME`, `podman:NAME`, `containerd:NAME`: an image in a local container engine.
    Engine {
        engine: Engine,
        /// Name or ID of the image in the engine.
        name: String,
    },
    /// `git:URL[#REVISION]`, `repo:PATH`: a git repository.
    Git(GitLocation),
    /// A commit of a local checkout. It has no spelling, and serves as a baseline.
    Revision(Revision),
}

/// An invalid target argument.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SpecError {
    /// Nothing after the scheme, or nothing at all.
    #[error("the target '{0}' is empty")]
    Empty(String),
    /// A scheme that does not refer to scannable content, such as `sbom:`.
    #[error("'{0}:' targets are not supported here")]
    Scheme(String),
    #[error("{0} does not exist")]
    Missing(PathBuf),
    #[error("'{text}' is neither an existing path nor an image reference: {source}")]
    Reference { text: String, source: ReferenceError },
    /// A file in an unrecognized format.
    #[error("{path} is neither an OCI archive nor a Docker archive; {what}")]
    File {
        path: PathBuf,
        /// The cause or a hint.
        what: &'static str,
    },
}

const SCHEMES_ELSEWHERE: [&str; 4] = ["sbom", "purl", "pkg", "cpes"];

impl TargetSpec {
    /// Parses a target by its scheme. Without a scheme, an existing path is classified by its
    /// content, and anything else is an image reference. Accesses the file system.
    pub fn parse(text: &str) -> Result<Self, SpecError> {
        let Some((scheme, rest)) = text.split_once(':') else { return Self::detect(text) };
        let known = matches!(
            scheme,
            "registry"
                | "oci"
                | "oci-dir"
                | "oci-archive"
                | "docker-archive"
                | "dir"
                | "rootfs"
                | "file"
                | "docker"
                | "podman"
                | "containerd"
                | "git"
                | "repo"
        ) || SCHEMES_ELSEWHERE.contains(&scheme);
        if !known {
            return Self::detect(text);
        }
        if rest.is_empty() {
            return Err(SpecError::Empty(text.to_owned()));
        }
        match scheme {
            "registry" => reference(rest),
            "oci" | "oci-dir" => {
                let (path, name) = split_name(rest)?;
                Ok(Self::OciDir { path, name })
            }
            "oci-archive" => {
                let (path, name) = split_name(rest)?;
                Ok(Self::OciArchive { path, name })
            }
            "docker-archive" => {
                let (path, name) = split_name(rest)?;
                Ok(Self::DockerArchive { path, name })
            }
            "dir" | "rootfs" => existing(rest).map(Self::Directory),
            "file" => existing(rest).map(Self::File),
            "docker" => Ok(Self::Engine { engine: Engine::Docker, name: rest.to_owned() }),
            "podman" => Ok(Self::Engine { engine: Engine::Podman, name: rest.to_owned() }),
            "git" | "repo" => Ok(Self::Git(git_place(rest))),
            "containerd" => Ok(Self::Engine { engine: Engine::Containerd, name: rest.to_owned() }),
            _ => Err(SpecError::Scheme(scheme.to_owned())),
        }
    }

    fn detect(text: &str) -> Result<Self, SpecError> {
        if text.is_empty() {
            return Err(SpecError::Empty(String::new()));
        }
        let path = Path::new(text);
        match std::fs::metadata(path) {
            Ok(found) if found.is_dir() => Ok(if path.join("oci-layout").is_file() {
                Self::OciDir { path: path.to_owned(), name: None }
            } else {
                Self::Directory(path.to_owned())
            }),
            Ok(_) => crate::archive::detect(path),
            // Do not look up path-like text in a registry.
            Err(_) if looks_like_a_path(text) => Err(SpecError::Missing(path.to_owned())),
            Err(_) => reference(text),
        }
    }
}

/// Extensions of commonly scanned files, which are not used as repository names.
const FILE_ENDINGS: [&str; 16] = [
    ".tar", ".tar.gz", ".tgz", ".tar.xz", ".tar.bz2", ".tar.zst", ".gz", ".zip", ".jar", ".war",
    ".json", ".xml", ".spdx", ".lock", ".txt", ".toml",
];

fn looks_like_a_path(text: &str) -> bool {
    text.starts_with(['/', '.', '~'])
        || text.contains('\\')
        || FILE_ENDINGS.iter().any(|ending| text.ends_with(ending))
}

fn reference(text: &str) -> Result<TargetSpec, SpecError> {
    text.parse()
        .map(TargetSpec::Registry)
        .map_err(|source| SpecError::Reference { text: text.to_owned(), source })
}

/// Parses `PLACE[#REVISION]`. A directory may have a `#` in its name.
fn git_place(text: &str) -> GitLocation {
    let split = text.rsplit_once('#').filter(|_| !Path::new(text).is_dir());
    match split {
        Some((place, revision)) if !revision.is_empty() => GitLocation::new(place, Some(revision)),
        Some(_) | None => GitLocation::new(text, None),
    }
}

fn existing(text: &str) -> Result<PathBuf, SpecError> {
    let path = PathBuf::from(text);
    if path.exists() { Ok(path) } else { Err(SpecError::Missing(path)) }
}

/// Parses `PATH[:NAME]`. Both parts may contain colons, so this tries the whole text first and then
/// the shortest existing path.
fn split_name(text: &str) -> Result<(PathBuf, Option<String>), SpecError> {
    if let Ok(path) = existing(text) {
        return Ok((path, None));
    }
    match text.split_once(':') {
        None if text == "-" => return Ok((text.into(), None)),
        Some(("-", name)) if !name.is_empty() => return Ok(("-".into(), Some(name.to_owned()))),
        Some(_) | None => {}
    }
    // The colon of a drive letter belongs to the path.
    for (at, _) in text.match_indices(':').filter(|(at, _)| !cfg!(windows) || *at != 1) {
        if let (Ok(path), name) = (existing(&text[..at]), &text[at + 1..])
            && !name.is_empty()
        {
            return Ok((path, Some(name.to_owned())));
        }
    }
    Err(SpecError::Missing(PathBuf::from(text)))
}

impl fmt::Display for TargetSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (scheme, path, name) = match self {
            Self::Registry(reference) => return write!(f, "registry:{reference}"),
            Self::Engine { engine, name } => return write!(f, "{engine}:{name}"),
            Self::Git(GitLocation { repository, revision, .. }) => {
                write!(f, "git:{}", crate::sources::without_password(repository))?;
                return revision.as_ref().map_or(Ok(()), |revision| write!(f, "#{revision}"));
            }
            Self::Revision(revision) => return write!(f, "commit {:.12}", revision.commit),
            Self::OciDir { path, name } => ("oci", path, name.as_deref()),
            Self::OciArchive { path, name } => ("oci-archive", path, name.as_deref()),
            Self::DockerArchive { path, name } => ("docker-archive", path, name.as_deref()),
            Self::Directory(path) => ("dir", path, None),
            Self::File(path) => ("file", path, None),
        };
        write!(f, "{scheme}:{}", path.display())?;
        name.map_or(Ok(()), |name| write!(f, ":{name}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn schemes_and_detection() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().to_str().unwrap().to_owned();
        std::fs::create_dir(folder.path().join("layout")).unwrap();
        std::fs::write(folder.path().join("layout/oci-layout"), "{}").unwrap();
        std::fs::write(folder.path().join("plain.txt"), "text").unwrap();
        let check = |text: &str, expect: &str| {
            assert_eq!(TargetSpec::parse(text).unwrap().to_string(), expect, "{text}");
        };
        check("alpine", "registry:docker.io/library/alpine:latest");
        check("localhost:5000/a:1", "registry:localhost:5000/a:1");
        check("registry:q.io/a", "registry:q.io/a:latest");
        check(&root, &format!("dir:{root}"));
        check(&format!("dir:{root}"), &format!("dir:{root}"));
        check(&format!("rootfs:{root}"), &format!("dir:{root}"));
        check(&format!("{root}/layout"), &format!("oci:{root}/layout"));
        check(&format!("oci-dir:{root}/layout:v1:x"), &format!("oci:{root}/layout:v1:x"));
        check(&format!("{root}/plain.txt"), &format!("file:{root}/plain.txt"));
        check(&format!("file:{root}/plain.txt"), &format!("file:{root}/plain.txt"));
        check("docker:team/app:1", "docker:team/app:1");
        check("podman:app", "podman:app");
        check("containerd:app", "containerd:app");
        check("docker-archive:-", "docker-archive:-");
        check("oci-archive:-:v1", "oci-archive:-:v1");
        check("git:https://h.example/x.git#v1", "git:https://h.example/x.git#v1");
        check(&format!("repo:{root}"), &format!("git:{root}"));
        let place = TargetSpec::parse("repo:git@h.example:x.git").unwrap();
        let repository = "git@h.example:x.git".to_owned();
        assert_eq!(place, TargetSpec::Git(GitLocation::new(&repository, None)));
    }

    #[test]
    fn invalid_targets_have_specific_errors() {
        let check = |text: &str, expect: &str| {
            let error = TargetSpec::parse(text).unwrap_err().to_string();
            assert!(error.contains(expect), "{text}: {error}");
        };
        check("", "is empty");
        check("dir:", "is empty");
        check("sbom:x.json", "not supported here");
        check("./gone", "does not exist");
        check("oci:/gone/layout:v1", "does not exist");
        check("Bad Reference", "neither an existing path nor an image reference");
        check("app.tar.gz", "does not exist");
        let file = tempfile::Builder::new().suffix(".tar").tempfile().unwrap();
        std::fs::write(file.path(), "hello").unwrap();
        check(file.path().to_str().unwrap(), "neither an OCI archive nor a Docker archive");
    }
}
