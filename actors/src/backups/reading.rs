//! Reads stored backups without copying them to disk.

use super::Backups;
use crate::runtime::fault::Fault;
use kedge_cluster::Handle;
use kedge_cluster::offline::backup::{Digest, Extractor, Passphrase};
use kedge_offsite::Store;
use std::collections::HashSet;
use std::io::{self, Read};
use tokio::io::{AsyncReadExt as _, DuplexStream};

/// How far the download may be ahead of its reader.
const BUFFER_BYTES: usize = 1 << 20;

type ReadError = Box<dyn std::error::Error + Send + Sync>;

pub(super) struct BlockingReader(DuplexStream);

impl Read for BlockingReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        tokio::runtime::Handle::current().block_on(self.0.read(buffer))
    }
}

/// Passes a file to `consume` on a blocking thread. The download ends when `consume` returns.
pub(super) async fn read<T: Send + 'static>(
    store: &Store,
    name: &str,
    consume: impl FnOnce(BlockingReader) -> Result<T, ReadError> + Send + 'static,
) -> Result<T, String> {
    let (mut output, input) = tokio::io::duplex(BUFFER_BYTES);
    let consuming = kedge_task::spawn_blocking(move || consume(BlockingReader(input)));
    match store.read(name, &mut output).await {
        Err(kedge_offsite::Error::Io { source, .. })
            if source.kind() == io::ErrorKind::BrokenPipe => {}
        Err(error) => return Err(error.to_string()),
        Ok(_) => {}
    }

    drop(output);
    consuming.await.map_err(|error| error.to_string())?.map_err(|error| error.to_string())
}

impl Backups {
    /// Restores lost blobs from the scheduled backups, newest first. Returns an error message for
    /// each backup that cannot be read.
    pub(crate) async fn restore_blobs(
        &self,
        mut lost: HashSet<Digest>,
    ) -> Result<Vec<String>, Fault> {
        if !self.options().is_on() || lost.is_empty() {
            return Ok(Vec::new());
        }
        let store = self.store().await?;
        let passphrase = self.passphrase().await?;

        let mut errors = Vec::new();
        for backup in self.list(&store).await?.iter().rev() {
            let handle = self.shared.handle.clone();
            let passphrase = passphrase.clone();
            let wanted = lost.clone();
            let restore = move |input| restore_from(input, &handle, &passphrase, wanted);

            match read(&store, &backup.name, restore).await {
                Ok(restored) => lost.retain(|digest| !restored.contains(digest)),
                Err(error) => errors.push(format!("backup {}: {error}", backup.name)),
            }
            if lost.is_empty() {
                break;
            }
        }
        Ok(errors)
    }
}

fn restore_from(
    input: BlockingReader,
    handle: &Handle,
    passphrase: &Passphrase,
    lost: HashSet<Digest>,
) -> Result<HashSet<Digest>, ReadError> {
    let mut extractor = Extractor::open(input, passphrase, lost)?;
    let mut restored = HashSet::new();
    loop {
        let mut writer = handle.blobs().writer()?;
        let Some(digest) = extractor.copy_next(&mut writer)? else { return Ok(restored) };

        tokio::runtime::Handle::current().block_on(handle.peer_blobs().restore(writer))?;
        restored.insert(digest);
    }
}
