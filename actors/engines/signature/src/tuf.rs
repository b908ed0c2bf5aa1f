//! Verifies Sigstore's TUF repository, which publishes the public trusted root.
//!
//! The caller does the I/O: [`update`] names the next file that it needs, and is then called again.

use kedge_artifact::time::Timestamp;
use sigstore_tuf::transport::FetchFuture;
use sigstore_tuf::{MemoryStore, MetadataStore, Repository, Updater};
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Waker};

/// The trust anchor: version 16 of Sigstore's TUF root (Apache-2.0), as `sigstore-trust-root` ships
/// it. That crate exports it only with its HTTP client. Later versions are verified from this one,
/// even after it has expired.
pub const ANCHOR: &str = include_str!("../data/tuf_root.json");

const TARGET: &str = "trusted_root.json";

/// Downloaded files by path; `None` if the repository has no such file.
pub type Downloads = BTreeMap<String, Option<Vec<u8>>>;

/// Verified metadata by name. The next update needs it to detect a rollback.
pub type Metadata = BTreeMap<String, String>;

#[derive(Debug)]
pub enum Step {
    Download { path: String, bytes_max: u64 },
    Done { trusted_root: String, metadata: Metadata },
}

struct Replay {
    downloads: Downloads,
    missing: Arc<OnceLock<(String, u64)>>,
}

impl Replay {
    fn get(&self, path: String, bytes_max: u64) -> FetchFuture<'_> {
        if let Some(content) = self.downloads.get(&path) {
            return Box::pin(std::future::ready(Ok(content.clone())));
        }
        self.missing.get_or_init(|| (path, bytes_max));
        Box::pin(std::future::pending())
    }
}

impl Repository for Replay {
    fn fetch_metadata<'a>(&'a self, name: &'a str, max_length: u64) -> FetchFuture<'a> {
        self.get(name.to_owned(), max_length)
    }

    fn fetch_target<'a>(&'a self, path: &'a str, max_length: u64) -> FetchFuture<'a> {
        self.get(format!("targets/{path}"), max_length)
    }
}

/// Runs TUF's client workflow as far as `downloads` allow. The library limits the number of files.
///
/// # Errors
/// Fails if a file is missing, expired, not authentic, or older than in `previous`.
pub fn update(
    anchor: &str,
    previous: &Metadata,
    downloads: Downloads,
    now: Timestamp,
) -> Result<Step, String> {
    crate::install_provider();
    let missing = Arc::default();
    let replay = Replay { downloads, missing: Arc::clone(&missing) };
    let workflow = std::pin::pin!(verify(anchor, previous, replay, now));
    let Poll::Ready(result) = workflow.poll(&mut Context::from_waker(Waker::noop())) else {
        let (path, bytes_max) = missing.get().cloned().ok_or("the TUF client did not finish")?;
        return Ok(Step::Download { path, bytes_max });
    };
    let (trusted_root, metadata) = result.map_err(|error| error.to_string())?;
    crate::validate_root(&trusted_root).map_err(|error| error.to_string())?;
    Ok(Step::Done { trusted_root, metadata })
}

async fn verify(
    anchor: &str,
    previous: &Metadata,
    replay: Replay,
    now: Timestamp,
) -> sigstore_tuf::Result<(String, Metadata)> {
    let invalid_time = |_| sigstore_tuf::Error::transport("the current time is out of range");
    let now = now.to_string().parse().map_err(invalid_time)?;
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    let store = Arc::new(MemoryStore::default());
    for (name, content) in previous {
        store.store(name, content.as_bytes())?;
    }
    let updater = Updater::new(replay, anchor.as_bytes())?;
    let first = updater.trusted().root().version + 1;
    let mut updater = updater.with_store(Arc::clone(&store));
    updater.refresh(now).await?;
    let trusted_root = text(updater.get_target(TARGET, now).await?);
    let versions = first..=updater.trusted().root().version;
    let roots = versions.map(|version| format!("root_history/{version}.root.json"));
    let mut metadata = Metadata::new();
    for name in roots.chain(["timestamp.json", "snapshot.json", "targets.json"].map(String::from)) {
        metadata.extend(store.load(&name)?.map(|content| (name, text(content))));
    }
    Ok((trusted_root, metadata))
}
