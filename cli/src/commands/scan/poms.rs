//! `--fetch-poms`: downloads the POMs that the local Maven repository lacks. Only the user's settings and the flag
//! name repositories. Those of the scanned project are never contacted.

use crate::exit::Failure;
use crate::limits::POM_DOWNLOADS_MAX;
use crate::ui::warn_once;
use crate::{environment, input};
use kedge_artifact::digest::Digest;
use kedge_catalogers::java::pom::LocalRepository;
use kedge_catalogers::java::pom::settings::{self, RemoteRepository};
use kedge_fetch::maven::MavenClient;
use kedge_source::MavenRepository;
use regex::{Captures, Regex};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};
use tokio::runtime::Handle;

static VARIABLE: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"\$\{env\.(\w+)\}").expect("the pattern is valid"));

struct Remote {
    id: String,
    client: MavenClient,
    /// Set after a failure, so that each further POM does not wait for it again.
    is_broken: AtomicBool,
}

/// Its methods block, so they must not be called on a thread of the runtime.
struct Downloader {
    remotes: Vec<Remote>,
    /// A directory for this list of repositories.
    cache: Option<PathBuf>,
    runtime: Handle,
    download_count: AtomicUsize,
}

/// Returns the repository for a scan. `fetch` is the value of the flag: a URL, or an empty text.
pub(crate) fn repository(fetch: Option<&str>) -> Result<Option<MavenRepository>, Failure> {
    let local = environment::maven_repository();
    let Some(url) = fetch else { return Ok(local) };

    let configured = configured(Some(url).filter(|url| !url.is_empty()))?;
    if configured.is_empty() {
        let failure =
            Failure::usage("--fetch-poms found no repository or mirror in Maven's settings");
        return Err(
            failure.hint("pass the URL of Maven Central or of your mirror: --fetch-poms=URL")
        );
    }

    let urls: Vec<&str> = configured.iter().map(|it| it.url.as_str()).collect();
    let cache = environment::pom_cache_dir()
        .map(|it| it.join(Digest::of(urls.join(" ").as_bytes()).short()));
    let downloader = Downloader {
        remotes: configured.into_iter().map(remote).collect::<Result<_, _>>()?,
        cache,
        runtime: Handle::current(),
        download_count: AtomicUsize::new(0),
    };
    Ok(Some(local.unwrap_or_default().with_remote(Arc::new(downloader))))
}

fn configured(central_url: Option<&str>) -> Result<Vec<RemoteRepository>, Failure> {
    let file = environment::maven_settings().filter(|(path, is_named)| *is_named || path.is_file());
    let path = file.map(|(path, _)| path);
    let bytes = path.as_deref().map(input::document).transpose()?.unwrap_or_default();

    let value = |found: &Captures<'_>| environment::get(&found[1]).unwrap_or_default();
    let expand = |text: &str| VARIABLE.replace_all(text, value).into_owned();
    let invalid = |what| Failure::error(format!("{}: {what}", path.unwrap_or_default().display()));
    settings::repositories(&bytes, central_url, &expand).map_err(invalid)
}

fn remote(repository: RemoteRepository) -> Result<Remote, Failure> {
    let RemoteRepository { id, url, login, headers } = repository;
    let unusable =
        |what: &str| Failure::error(format!("cannot use the Maven repository '{id}': {what}"));

    if login
        .as_ref()
        .is_some_and(|(_, password)| password.starts_with('{') && password.ends_with('}'))
    {
        return Err(unusable("its password is encrypted")
            .hint("write it as ${env.NAME}, or use --run-build-tools"));
    }

    let client = MavenClient::new(&url, login, &headers).map_err(|what| unusable(&what))?;
    Ok(Remote { id, client, is_broken: AtomicBool::new(false) })
}

impl Downloader {
    /// Fails if it is unknown whether the repository has the file.
    fn get(&self, remote: &Remote, path: &str) -> Result<Option<Vec<u8>>, ()> {
        if self.download_count.fetch_add(1, Ordering::Relaxed) >= POM_DOWNLOADS_MAX {
            warn_once(&format!(
                "--fetch-poms stopped at its limit of {POM_DOWNLOADS_MAX} requests"
            ));
            return Err(());
        }
        if remote.is_broken.load(Ordering::Relaxed) {
            return Err(());
        }

        self.runtime.block_on(remote.client.get(path)).map_err(|what| {
            // A repository may refuse single artifacts.
            remote.is_broken.store(!what.contains("403"), Ordering::Relaxed);
            warn_once(&format!(
                "cannot fetch {path} from the Maven repository '{}': {what}",
                remote.id
            ));
        })
    }
}

impl LocalRepository for Downloader {
    fn read(&self, path: &str) -> Option<Vec<u8>> {
        let cached =
            self.cache.as_ref().filter(|_| !path.contains("-SNAPSHOT")).map(|it| it.join(path));
        if let Some(bytes) = cached.as_ref().and_then(|file| std::fs::read(file).ok()) {
            return Some(bytes);
        }

        // After a failure, a later repository could supply another package under a private name.
        for remote in &self.remotes {
            if let Some(bytes) = self.get(remote, path).ok()? {
                let is_pom = bytes.windows(b"<project".len()).any(|part| part == b"<project");
                cached.iter().filter(|_| is_pom).for_each(|file| drop(store(file, &bytes)));
                return Some(bytes);
            }
        }
        None
    }

    fn list(&self, directory: &str) -> Vec<String> {
        let path = format!("{directory}/maven-metadata.xml");
        let lists: Result<Vec<_>, ()> =
            self.remotes.iter().map(|remote| self.get(remote, &path)).collect();

        let lists = lists.into_iter().flatten().flatten();
        lists.flat_map(|bytes| settings::listed_versions(&bytes)).collect()
    }
}

fn store(path: &Path, bytes: &[u8]) -> std::io::Result<()> {
    let directory = path.parent().unwrap_or(path);
    std::fs::create_dir_all(directory)?;

    let mut file = tempfile::NamedTempFile::new_in(directory)?;
    file.write_all(bytes)?;
    file.persist(path).map(drop).map_err(|error| error.error)
}
