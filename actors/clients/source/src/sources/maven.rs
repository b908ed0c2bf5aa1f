//! The local Maven repository of the user who runs a scan.

use crate::limits::{MAVEN_FILE_BYTES_MAX, MAVEN_VERSIONS_MAX};
use kedge_catalogers::java::pom::{self, LocalRepository};
use std::fmt;
use std::fs::{self, File};
use std::io::Read as _;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

/// A directory in Maven's repository layout.
#[derive(Clone, Default)]
pub struct MavenRepository {
    /// `None` if the user has no repository yet.
    root: Option<PathBuf>,
    /// Supplies the files that the directory lacks.
    remote: Option<Arc<dyn LocalRepository + Send + Sync>>,
}

impl fmt::Debug for MavenRepository {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MavenRepository").field("root", &self.root).finish_non_exhaustive()
    }
}

impl MavenRepository {
    /// Finds the repository that `localRepository` in `.m2/settings.xml` names, or else
    /// `.m2/repository`. Returns `None` if that directory does not exist.
    #[must_use]
    pub fn of_user(home: &Path) -> Option<Self> {
        let settings = read(&home.join(".m2/settings.xml"));
        let root = match settings.and_then(|bytes| pom::configured_repository(&bytes)) {
            Some(path) => {
                let home = home.to_string_lossy();
                path.replace("${user.home}", &home).replace("${env.HOME}", &home).into()
            }
            None => home.join(".m2/repository"),
        };
        root.is_dir().then_some(Self { root: Some(root), remote: None })
    }

    /// Finds the repository that `-Dmaven.repo.local` names in Maven's options.
    #[must_use]
    pub fn of_options(options: &str) -> Option<Self> {
        let mut words = options.split_whitespace().rev();
        let path = words.find_map(|word| word.strip_prefix("-Dmaven.repo.local="))?;
        Some(Self { root: Some(path.trim_matches(['"', '\'']).into()), remote: None })
    }

    #[must_use]
    pub fn with_remote(self, remote: Arc<dyn LocalRepository + Send + Sync>) -> Self {
        Self { remote: Some(remote), ..self }
    }

    /// Returns the versions that the repositories offer, as far as Maven has downloaded their lists.
    #[must_use]
    pub fn published_versions(&self, directory: &str) -> Vec<String> {
        let names =
            self.names(directory).into_iter().filter(|name| name.starts_with("maven-metadata"));
        let lists = names.filter_map(|name| read(&self.inside(&format!("{directory}/{name}"))?));

        let remote = self.remote.iter().flat_map(|remote| remote.list(directory));
        lists.flat_map(|bytes| pom::settings::listed_versions(&bytes)).chain(remote).collect()
    }

    fn names(&self, directory: &str) -> Vec<String> {
        let entries = self.inside(directory).and_then(|path| fs::read_dir(path).ok());
        let entries = entries.into_iter().flatten().take(MAVEN_VERSIONS_MAX);
        entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok()).collect()
    }

    /// Returns the full path, unless it would be outside the repository. The check is needed
    /// because paths come from coordinates in scanned files.
    fn inside(&self, path: &str) -> Option<PathBuf> {
        let is_plain = Path::new(path).components().all(|it| matches!(it, Component::Normal(_)));
        self.root.as_ref().filter(|_| is_plain).map(|root| root.join(path))
    }
}

impl LocalRepository for MavenRepository {
    fn read(&self, path: &str) -> Option<Vec<u8>> {
        let stored = self.inside(path).and_then(|path| read(&path));
        stored.or_else(|| self.remote.as_ref()?.read(path))
    }

    fn list(&self, directory: &str) -> Vec<String> {
        let remote = self.remote.iter().flat_map(|remote| remote.list(directory));
        self.names(directory).into_iter().chain(remote.take(MAVEN_VERSIONS_MAX)).collect()
    }
}

/// Reads a regular file within the limit. Opening a FIFO would block.
fn read(path: &Path) -> Option<Vec<u8>> {
    fs::metadata(path).ok().filter(|it| it.is_file() && it.len() <= MAVEN_FILE_BYTES_MAX)?;
    let mut bytes = Vec::new();
    File::open(path).ok()?.take(MAVEN_FILE_BYTES_MAX).read_to_end(&mut bytes).ok()?;
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_option_names_the_repository() {
        let options = "-Dmaven.repo.local=/a -Xmx1g -Dmaven.repo.local=\"/builds/.m2\"";

        assert_eq!(MavenRepository::of_options(options).unwrap().root, Some("/builds/.m2".into()));
        assert!(MavenRepository::of_options("-Xmx1g").is_none());
    }

    #[test]
    fn the_repository_follows_settings_and_confines_paths() {
        let home = tempfile::tempdir().unwrap();
        let home = home.path();
        assert!(MavenRepository::of_user(home).is_none());
        for (directory, content) in [(".m2/repository", "default"), ("other", "configured")] {
            fs::create_dir_all(home.join(directory).join("g")).unwrap();
            fs::write(home.join(directory).join("g/a.pom"), content).unwrap();
        }
        let repository = MavenRepository::of_user(home).unwrap();
        assert_eq!(repository.read("g/a.pom").unwrap(), b"default");
        assert_eq!(repository.list("g"), ["a.pom"]);
        let absolute = home.join("other/g/a.pom");
        for path in ["../../other/g/a.pom", absolute.to_str().unwrap(), "g"] {
            assert_eq!(repository.read(path), None, "{path}");
        }
        assert!(repository.list("..").is_empty());

        let settings = "<settings><!-- <localRepository>/x</localRepository> -->\
                        <localRepository>${user.home}/other</localRepository></settings>";
        fs::write(home.join(".m2/settings.xml"), settings).unwrap();
        assert_eq!(MavenRepository::of_user(home).unwrap().read("g/a.pom").unwrap(), b"configured");
    }
}
