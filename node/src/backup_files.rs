//! Turns the arguments of `kedge restore` into files. A restore reads each file twice, so a pipe or an object
//! in a bucket is copied to the disk first.

use crate::boot;
use crate::config::Config;
use anyhow::{Context as _, Result, anyhow};
use kedge_actors::backups::Destination;
use kedge_artifact::time::Timestamp;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use tempfile::TempDir;

pub(crate) const STANDARD_INPUT: &str = "-";
const BUCKET_SCHEME: &str = "s3://";
const BACKUP_EXTENSION: &str = ".kedge";
const COPIES_PREFIX: &str = ".kedge-restore-input-";

/// Deletes its copies when it is dropped.
pub(crate) struct BackupFiles<'a> {
    pub(crate) paths: Vec<PathBuf>,
    data_dir: &'a Path,
    copies: Option<TempDir>,
}

impl<'a> BackupFiles<'a> {
    /// Calls `load_config` only for a bucket.
    pub(crate) fn collect(
        sources: &[PathBuf],
        data_dir: &'a Path,
        load_config: &dyn Fn() -> Result<Config>,
    ) -> Result<Self> {
        let mut files = Self { paths: Vec::new(), data_dir, copies: None };
        for source in sources {
            files.add(source, load_config).with_context(|| source.display().to_string())?;
        }
        Ok(files)
    }

    fn add(&mut self, source: &Path, load_config: &dyn Fn() -> Result<Config>) -> Result<()> {
        if source == Path::new(STANDARD_INPUT) {
            return self.add_stream(io::stdin().lock());
        }
        if let Some(url) = source.to_str().filter(|text| text.starts_with(BUCKET_SCHEME)) {
            return run(self.add_from_bucket(url, &load_config()?));
        }

        match source.metadata() {
            Ok(metadata) if metadata.is_dir() => run(self.add_from_directory(source)),
            Ok(metadata) if !metadata.is_file() => self.add_stream(File::open(source)?),
            // The restore reports a missing file.
            Ok(_) | Err(_) => {
                self.paths.push(source.to_owned());
                Ok(())
            }
        }
    }

    fn add_stream(&mut self, mut stream: impl Read) -> Result<()> {
        let path = self.new_copy(&format!("input-{}", self.paths.len() + 1))?;

        let copied = File::create(&path).and_then(|mut file| io::copy(&mut stream, &mut file));
        copied.map(drop).with_context(|| format!("failed to copy it to {}", path.display()))
    }

    async fn add_from_directory(&mut self, directory: &Path) -> Result<()> {
        let directory = std::path::absolute(directory)?;
        let destination = open(&directory.to_string_lossy(), &Config::default()).await?;

        let names = destination.chain(None).await.map_err(|fault| anyhow!(fault.message))?;
        self.paths.extend(names.iter().map(|name| directory.join(name)));
        Ok(())
    }

    async fn add_from_bucket(&mut self, url: &str, config: &Config) -> Result<()> {
        config.work.trust_ca_bundle().map_err(anyhow::Error::msg)?;
        config.work.install_proxy().map_err(anyhow::Error::msg)?;

        let named = url.rsplit_once('/').filter(|(_, name)| name.ends_with(BACKUP_EXTENSION));
        let (place, name) = named.map_or((url, None), |(place, name)| (place, Some(name)));
        let destination = open(place, config).await?;

        for name in destination.chain(name).await.map_err(|fault| anyhow!(fault.message))? {
            // The base of an incremental backup may also be an argument.
            if !self.paths.iter().any(|path| path.ends_with(&name)) {
                let path = self.new_copy(&name)?;
                destination.download(&name, &path).await.map_err(|fault| anyhow!(fault.message))?;
            }
        }
        Ok(())
    }

    /// Adds the path of a copy. It is next to the data directory if possible, because `/tmp` is often small.
    fn new_copy(&mut self, name: &str) -> Result<PathBuf> {
        let copies = match self.copies.take() {
            Some(copies) => copies,
            None => beside(self.data_dir).or_else(|_| TempDir::with_prefix(COPIES_PREFIX))?,
        };

        let path = self.copies.insert(copies).path().join(name);
        self.paths.push(path.clone());
        Ok(path)
    }
}

/// The name is fixed, so that a retry deletes the copies of a killed restore.
fn beside(data_dir: &Path) -> io::Result<TempDir> {
    let data_dir = std::path::absolute(data_dir)?;
    let (parent, name) =
        data_dir.parent().zip(data_dir.file_name()).ok_or(io::ErrorKind::NotFound)?;
    let name = format!("{COPIES_PREFIX}{}", name.display());

    // If this fails, so does the creation.
    let _ = std::fs::remove_dir_all(parent.join(&name));
    tempfile::Builder::new().prefix(&name).rand_bytes(0).tempdir_in(parent)
}

async fn open(place: &str, config: &Config) -> Result<Destination> {
    let now = Timestamp(crate::offline::now_ms());
    Destination::open(place, &config.work, now).await.map_err(|fault| anyhow!(fault.message))
}

fn run(work: impl Future<Output = Result<()>>) -> Result<()> {
    boot::install_crypto();
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(work)
}
