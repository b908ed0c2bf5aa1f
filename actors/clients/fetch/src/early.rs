//! Parses an archive while it is still being downloaded. Red Hat's takes about as long to parse as to
//! download.
//!
//! The result is used only if it equals that of parsing the finished file. In every other case, including
//! errors, the finished file is parsed as usual.

use crate::content::id_of;
use crate::guard::guarded;
use crate::location::Location;
use crate::site::Site;
use crate::threads::SpareCores;
use kedge_feeds::dataset::{Origin, PartBuilder};
use kedge_feeds::source::{ARCHIVE_LATEST, Format};
use kedge_feeds::{Item, Report, Source, parse_on};
use std::collections::BTreeSet;
use std::fmt;
use std::fs::File;
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

/// Pause after which a parser that has reached the end of the file checks for more bytes.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

const BUFFER_BYTES: usize = 256 << 10;

/// The records of an archive, without the outdated ones.
pub(crate) struct ParsedArchive {
    pub(crate) part: PartBuilder,
    pub(crate) report: Report,
}

impl fmt::Debug for ParsedArchive {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.report.fmt(f)
    }
}

/// A running parser. Dropping it stops the parser.
pub(crate) struct EarlyParser {
    omitted: BTreeSet<String>,
    download_finished: Sender<()>,
    task: kedge_task::Blocking<Option<ParsedArchive>>,
}

impl EarlyParser {
    /// Starts parsing, without the records that have the `omitted` IDs. Returns `None` if that saves no time.
    pub(crate) fn start(
        site: &Site<'_>,
        archive: &Location,
        omitted: BTreeSet<String>,
    ) -> Option<Self> {
        // A full sync keeps the cores busy with other documents, and a zip file has its index at the end.
        let Location::Web(url) = archive else { return None };
        let is_useful = site.options.scopes.is_some() && site.source.format == Format::RedHatVex;

        is_useful.then(|| Self::new(site.source, site.cache.partial(url.as_str()), omitted))
    }

    fn new(source: &'static Source, path: PathBuf, omitted: BTreeSet<String>) -> Self {
        let (download_finished, receiver) = channel();
        let download = DownloadState { finished: receiver, is_finished: false };

        let ids = omitted.clone();
        let task = kedge_task::spawn_blocking(move || {
            guarded(|| parse(source, &path, download, &ids)).ok()?
        });
        Self { omitted, download_finished, task }
    }

    /// Waits for the result after the download has finished. `removed` has the IDs of the outdated records.
    pub(crate) async fn finish(self, removed: &BTreeSet<String>) -> Option<ParsedArchive> {
        if *removed != self.omitted {
            return None;
        }

        self.download_finished.send(()).ok()?;
        self.task.await.ok()?
    }
}

fn parse(
    source: &Source,
    path: &Path,
    download: DownloadState,
    omitted: &BTreeSet<String>,
) -> Option<ParsedArchive> {
    let mut part = PartBuilder::new(Origin::of_segment(source.name, ARCHIVE_LATEST));
    let mut add = |item: Item| {
        if id_of(&item).is_none_or(|id| !omitted.contains(&id)) {
            part.add(item);
        }
    };

    let mut input = BufReader::with_capacity(BUFFER_BYTES, GrowingFile::open(path, download).ok()?);
    let report = parse_on(&SpareCores, source, ARCHIVE_LATEST, &mut input, &mut add).ok()?;

    input.into_inner().equals(path).ok()?.then_some(ParsedArchive { part, report })
}

struct DownloadState {
    finished: Receiver<()>,
    is_finished: bool,
}

impl DownloadState {
    /// Waits up to `timeout` for the end of the download. Fails if the parser was dropped.
    fn poll(&mut self, timeout: Duration) -> io::Result<()> {
        match self.finished.recv_timeout(timeout) {
            Ok(()) => self.is_finished = true,
            Err(RecvTimeoutError::Timeout) => {}
            Err(error @ RecvTimeoutError::Disconnected) => return Err(io::Error::other(error)),
        }
        Ok(())
    }
}

/// A file that ends only once its download has finished.
struct GrowingFile {
    file: File,
    download: DownloadState,
}

impl GrowingFile {
    fn open(path: &Path, mut download: DownloadState) -> io::Result<Self> {
        while !download.is_finished && !path.exists() {
            download.poll(POLL_INTERVAL)?;
        }
        Ok(Self { file: File::open(path)?, download })
    }

    fn wait_until_finished(&mut self) -> io::Result<()> {
        while !self.download.is_finished {
            self.download.poll(POLL_INTERVAL)?;
        }
        Ok(())
    }

    /// Compares the content with the finished download, which is another file if it had to start over.
    fn equals(mut self, path: &Path) -> io::Result<bool> {
        self.wait_until_finished()?;
        self.file.rewind()?;

        let finished = File::open(path)?;
        let next_chunk = |file: &File| {
            let mut chunk = Vec::with_capacity(BUFFER_BYTES);
            file.take(BUFFER_BYTES as u64).read_to_end(&mut chunk).map(|_| chunk)
        };

        loop {
            let chunk = next_chunk(&self.file)?;
            if chunk != next_chunk(&finished)? {
                return Ok(false);
            }
            if chunk.is_empty() {
                return Ok(true);
            }
        }
    }
}

impl Read for GrowingFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.download.poll(Duration::ZERO)?;

        loop {
            let length = self.file.read(buffer)?;
            if length > 0 || buffer.is_empty() || self.download.is_finished {
                return Ok(length);
            }
            self.download.poll(POLL_INTERVAL)?;
        }
    }
}

impl Seek for GrowingFile {
    fn seek(&mut self, position: SeekFrom) -> io::Result<u64> {
        if let SeekFrom::End(_) = position {
            self.wait_until_finished()?;
        }
        self.file.seek(position)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;
    use tempfile::NamedTempFile;

    fn downloading(content: &str) -> (NamedTempFile, Sender<()>, GrowingFile) {
        let mut file = NamedTempFile::new().unwrap();
        file.write_all(content.as_bytes()).unwrap();

        let (sender, finished) = channel();
        let reader =
            GrowingFile::open(file.path(), DownloadState { finished, is_finished: false }).unwrap();
        (file, sender, reader)
    }

    /// Returns the number of records, for an archive that arrives after the parser has started.
    async fn record_count(omitted: &[&str], removed: &[&str]) -> Option<u64> {
        let ids = |ids: &[&str]| ids.iter().map(|id| (*id).to_owned()).collect();
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("archive");
        let parser = EarlyParser::new(Source::named("rhel").unwrap(), path.clone(), ids(omitted));

        let mut archive = crate::records::Writer::create(&path).unwrap();
        let record = include_bytes!("../../../engines/feeds/testdata/rhel/cve-2030-8001.json");
        archive.add("2030/cve-2030-8001.json", record).unwrap();
        archive.finish().unwrap();

        parser.finish(&ids(removed)).await.map(|parsed| parsed.part.records())
    }

    #[tokio::test]
    async fn the_result_is_used_only_if_exactly_the_outdated_records_were_omitted() {
        let id = ["CVE-2030-8001"];

        assert!(record_count(&[], &[]).await > Some(0));
        assert_eq!(record_count(&id, &id).await, Some(0));
        assert_eq!(record_count(&id, &[]).await, None);
        assert_eq!(record_count(&[], &id).await, None);
    }

    #[test]
    fn a_finished_download_is_read_to_its_end() {
        let (mut file, sender, mut reader) = downloading("first");
        reader.read_exact(&mut [0; 5]).unwrap();

        file.write_all(b"second").unwrap();
        sender.send(()).unwrap();

        assert_eq!(io::read_to_string(&mut reader).unwrap(), "second");
        assert!(reader.equals(file.path()).unwrap());
    }

    #[test]
    fn an_abandoned_download_is_an_error_and_not_the_end_of_the_file() {
        let (_file, sender, reader) = downloading("first");

        drop(sender);

        assert!(io::read_to_string(reader).is_err());
    }

    #[test]
    fn a_download_that_started_over_is_detected() {
        let (_file, sender, reader) = downloading("first");
        let (replacement, ..) = downloading("other");

        sender.send(()).unwrap();

        assert!(!reader.equals(replacement.path()).unwrap());
    }
}
