//! Stores files in a directory, for example on a network drive.

use crate::store::{Chunks, Entry, Error, Output, is_name, next};
use std::path::Path;
use std::time::Duration;
use tokio::fs;
use tokio::io::{AsyncWriteExt as _, BufReader};

/// The name prefix of an incomplete file.
const UNFINISHED: &str = ".unfinished-";
const UNFINISHED_RETENTION: Duration = Duration::from_secs(2 * 24 * 3600);
/// Large, because each read runs on another thread.
const READ_BYTES: usize = 1 << 20;

pub(crate) async fn list(root: &Path) -> Result<Vec<Entry>, Error> {
    let mut found = Vec::new();
    let mut entries = match fs::read_dir(root).await {
        Ok(entries) => entries,
        // The first write creates the directory.
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(found),
        Err(error) => return Err(Error::io("list", root)(error)),
    };
    while let Some(entry) = entries.next_entry().await.map_err(Error::io("list", root))? {
        let metadata =
            entry.metadata().await.map_err(Error::io("read the metadata of", &entry.path()))?;
        if let Ok(name) = entry.file_name().into_string()
            && metadata.is_file()
            && is_name(&name)
        {
            found.push(Entry { name, bytes: metadata.len() });
        }
    }
    Ok(found)
}

/// Deletes old incomplete files left by a crash. Recent files are kept, because another node may
/// still be writing them.
async fn sweep(root: &Path) {
    let Ok(mut entries) = fs::read_dir(root).await else { return };
    while let Ok(Some(entry)) = entries.next_entry().await {
        let is_unfinished = entry.file_name().to_string_lossy().starts_with(UNFINISHED);
        let modified = entry.metadata().await.and_then(|metadata| metadata.modified());
        let age = modified.ok().and_then(|time| time.elapsed().ok()).unwrap_or_default();
        if is_unfinished && age > UNFINISHED_RETENTION {
            let _ = fs::remove_file(entry.path()).await;
        }
    }
}

pub(crate) async fn write(root: &Path, name: &str, mut pieces: Chunks) -> Result<u64, Error> {
    fs::create_dir_all(root).await.map_err(Error::io("create", root))?;
    sweep(root).await;
    let unfinished = root.join(format!("{UNFINISHED}{name}"));
    let written = fill(&unfinished, &mut pieces).await;
    let written = match written {
        Ok(bytes) => {
            let path = root.join(name);
            fs::rename(&unfinished, &path)
                .await
                .map_err(Error::io("rename a temporary file to", &path))
                .map(|()| bytes)
        }
        Err(error) => Err(error),
    };
    if written.is_err() {
        // Report the original error, not a cleanup failure.
        let _ = fs::remove_file(&unfinished).await;
        return written;
    }
    let synced = fs::File::open(root).await.map_err(Error::io("open", root))?.sync_all().await;
    synced.map_err(Error::io("sync", root))?;
    written
}

async fn fill(path: &Path, pieces: &mut Chunks) -> Result<u64, Error> {
    let mut options = fs::OpenOptions::new();
    // Backups are encrypted, but should still be private.
    options.write(true).create(true).truncate(true).mode(0o600);
    let mut file = options.open(path).await.map_err(Error::io("create", path))?;
    let mut bytes = 0;
    while let Some(piece) = next(pieces).await? {
        file.write_all(&piece).await.map_err(Error::io("write", path))?;
        bytes += piece.len() as u64;
    }
    file.sync_all().await.map_err(Error::io("sync", path))?;
    Ok(bytes)
}

pub(crate) async fn read(root: &Path, name: &str, to: Output<'_>) -> Result<u64, Error> {
    let path = root.join(name);
    let file = fs::File::open(&path).await.map_err(Error::io("open", &path))?;
    tokio::io::copy_buf(&mut BufReader::with_capacity(READ_BYTES, file), to)
        .await
        .map_err(Error::io("copy", &path))
}

pub(crate) async fn delete(root: &Path, name: &str) -> Result<(), Error> {
    let path = root.join(name);
    match fs::remove_file(&path).await {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(Error::io("delete", &path)(error))
        }
        Ok(()) | Err(_) => Ok(()),
    }
}
