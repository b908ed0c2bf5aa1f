//! Passes each file body of a layer to the enabled analyzers in a single pass.

use super::ExtrasOptions;
use super::accounts::{self, AccountFile};
use super::content::{Lines, SearchExtent};
use super::keep::BodyBuffer;
use super::limits::{ACCOUNT_FILE_BYTES_MAX, FINDINGS_PER_LAYER_MAX, SIGNATURE_BYTES_MAX};
use super::malware::{BodyScan, Verdict};
use super::package_files::{Hashing, PackageFiles};
use super::secrets::{Scan, ScanExtent};
use crate::budget::Budget;
use crate::layer::LayerError;
use kedge_artifact::digest::Digest;
use kedge_artifact::extras::analyzer;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The analyzer results of one layer. Rows refer to its entry table.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayerExtras {
    /// [`ExtrasOptions::key`] of the options used.
    pub key: String,
    pub(crate) secrets: Vec<SecretRow>,
    pub(crate) content: Vec<ContentRow>,
    pub(crate) kept: Vec<(u32, Vec<u8>)>,
    pub(crate) too_large: Vec<u32>,
    pub(crate) accounts: Vec<(u32, AccountFile)>,
    pub(crate) malware: Vec<(u32, String)>,
    pub(crate) package_files: PackageFiles,
    /// File counts by analyzer and outcome.
    pub(crate) counts: Vec<Count>,
    /// The malware scanner became unreachable, so a retry may give a different result.
    pub(crate) lost: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SecretRow {
    pub(crate) row: u32,
    pub(crate) rule: String,
    pub(crate) line: u64,
    pub(crate) fingerprint: Option<Digest>,
    pub(crate) checked: bool,
}

/// The lines of a file that match an expression.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ContentRow {
    pub(crate) row: u32,
    /// Index of the expression, in the order of their names.
    pub(crate) pattern: u32,
    pub(crate) lines: Vec<u64>,
}

/// The number of files with one outcome in one analyzer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Count {
    pub(crate) analyzer: String,
    /// The outcome, displayed after "N files".
    pub(crate) what: String,
    pub(crate) files: u64,
    /// Whether the outcome is a gap.
    pub(crate) gap: bool,
}

/// Outcomes shared by the analyzers that read bodies.
const SEEN: &str = "searched";
const BINARY: &str = "binary";
const BY_PATH: &str = "excluded by path";
const UNREADABLE: &str = "not readable";
const SPARSE: &str = "sparse";
const DROPPED: &str = "with findings omitted (limit: 10000 findings per layer)";

enum Session {
    Closed,
    Open(Box<dyn BodyScan>),
    Lost,
}

/// The analyzers that receive the current body.
#[derive(Default)]
struct BodyConsumers {
    row: u32,
    any: bool,
    secrets: bool,
    content: bool,
    malware: bool,
    keep: Option<BodyBuffer>,
    account: Option<BodyBuffer>,
    hashing: Option<Box<Hashing>>,
    path: String,
}

/// The analyzers of one layer.
pub struct Taps {
    options: ExtrasOptions,
    held: Budget,
    scan: Scan,
    lines: Lines,
    session: Session,
    wanted: BodyConsumers,
    counts: BTreeMap<(&'static str, String, bool), u64>,
    out: LayerExtras,
}

impl Taps {
    /// Returns `None` if all analyzers are disabled.
    #[must_use]
    pub fn new(options: &ExtrasOptions, held: &Budget) -> Option<Box<Self>> {
        if options.is_off() {
            return None;
        }
        Some(Box::new(Self {
            options: options.clone(),
            held: held.clone(),
            scan: Scan::default(),
            lines: Lines::default(),
            session: Session::Closed,
            wanted: BodyConsumers::default(),
            counts: BTreeMap::new(),
            out: LayerExtras { key: options.key(), ..LayerExtras::default() },
        }))
    }

    /// Returns true if an analyzer needs the file's body. In that case, call `chunk` and then `end`
    /// or [`Taps::abandon`].
    pub fn begin(&mut self, row: u32, path: &str, size: u64, sparse: bool) -> bool {
        self.wanted = BodyConsumers { row, ..BodyConsumers::default() };
        let keep = self.options.retrieve.as_ref().filter(|list| list.wants(path));
        let keep = keep.map(|list| BodyBuffer::new(list.bytes_max()));
        let account = self.options.accounts && matches!(path, accounts::PASSWD | accounts::SHADOW);
        let account = account.then(|| BodyBuffer::new(ACCOUNT_FILE_BYTES_MAX));
        if sparse {
            self.count_all(keep.is_some(), account.is_some(), SPARSE);
            return false;
        }
        if keep.is_some() || account.is_some() {
            path.clone_into(&mut self.wanted.path);
        }
        let secrets = size > 0 && self.begin_secrets(path);
        let content = size > 0 && self.begin_content();
        let malware = size > 0 && self.begin_malware(size);
        let hashing = self.options.package_files.then(|| Box::new(Hashing::new(path)));
        let kept = keep.is_some() || account.is_some() || hashing.is_some();
        let any = secrets || content || malware || kept;
        let path = std::mem::take(&mut self.wanted.path);
        self.wanted =
            BodyConsumers { row, any, secrets, content, malware, keep, account, hashing, path };
        any
    }

    fn begin_secrets(&mut self, path: &str) -> bool {
        let Some(search) = &self.options.secrets else { return false };
        if !search.reads(path) {
            self.count(analyzer::SECRETS, BY_PATH, false);
            return false;
        }
        self.scan.begin();
        true
    }

    fn begin_content(&mut self) -> bool {
        let Some(search) = &self.options.content else { return false };
        self.lines.begin(search);
        true
    }

    fn begin_malware(&mut self, size: u64) -> bool {
        let Some(scanner) = &self.options.malware else { return false };
        if size > scanner.bytes_max() {
            let what = format!("larger than the scan limit of {} bytes", scanner.bytes_max());
            self.count(analyzer::MALWARE, what, true);
            return false;
        }
        if matches!(self.session, Session::Closed) {
            match scanner.open() {
                Ok(session) => self.session = Session::Open(session),
                Err(what) => self.lose(what),
            }
        }
        let Session::Open(session) = &mut self.session else {
            self.count(analyzer::MALWARE, "not scanned", true);
            return false;
        };
        match session.begin() {
            Ok(()) => true,
            Err(what) => {
                self.lose(what);
                self.count(analyzer::MALWARE, "not scanned", true);
                false
            }
        }
    }

    fn lose(&mut self, what: String) {
        self.session = Session::Lost;
        self.out.lost = true;
        self.count(
            analyzer::MALWARE,
            format!("not scanned because the scanner is unreachable: {what}"),
            true,
        );
    }

    /// Adds the next chunk of the current body.
    pub fn chunk(&mut self, bytes: &[u8]) {
        if let (true, Some(search)) = (self.wanted.secrets, &self.options.secrets) {
            self.scan.feed(search, bytes);
        }
        if let (true, Some(search)) = (self.wanted.content, &self.options.content) {
            self.lines.feed(search, bytes);
        }
        for keep in [&mut self.wanted.keep, &mut self.wanted.account].into_iter().flatten() {
            keep.feed(bytes);
        }
        if let Some(hashing) = &mut self.wanted.hashing {
            hashing.feed(bytes);
        }
        if let (true, Session::Open(session)) = (self.wanted.malware, &mut self.session)
            && let Err(what) = session.chunk(bytes)
        {
            self.wanted.malware = false;
            self.lose(what);
        }
    }

    /// Finishes the current body. Fails if the results exceed the memory budget of the analysis.
    pub fn end(&mut self) -> Result<(), LayerError> {
        let wanted = std::mem::take(&mut self.wanted);
        if wanted.secrets {
            self.end_secrets(wanted.row)?;
        }
        if wanted.content {
            self.end_content(wanted.row)?;
        }
        if wanted.malware {
            self.end_malware(wanted.row)?;
        }
        if let Some(hashing) = wanted.hashing {
            self.out.package_files.add(wanted.row, *hashing, &self.held)?;
        }
        if let Some(keep) = wanted.keep {
            self.end_keep(wanted.row, &wanted.path, keep)?;
        }
        if let Some(account) = wanted.account {
            match account.finish().and_then(|bytes| accounts::read(&wanted.path, &bytes)) {
                Some(file) => {
                    self.held.hold(2 * ACCOUNT_FILE_BYTES_MAX)?;
                    self.out.accounts.push((wanted.row, file));
                }
                None => self.count(
                    analyzer::ACCOUNTS,
                    "over the size limit of 1 MiB for account files",
                    true,
                ),
            }
        }
        Ok(())
    }

    fn end_secrets(&mut self, row: u32) -> Result<(), LayerError> {
        let Some(search) = self.options.secrets.clone() else { return Ok(()) };
        let (hits, reached) = self.scan.end(&search);
        let (what, gap) = match reached {
            ScanExtent::End => (SEEN, false),
            ScanExtent::Binary => (BINARY, false),
            ScanExtent::Size => ("partly searched (limit: 32 MiB per file)", true),
            ScanExtent::Candidates => {
                ("partly searched (limit: 1048576 keyword matches per file)", true)
            }
            ScanExtent::Findings => ("partly searched (limit: 100 secrets per file)", true),
        };
        self.count(analyzer::SECRETS, what, gap);
        for hit in hits {
            if self.out.secrets.len() >= FINDINGS_PER_LAYER_MAX {
                self.count(analyzer::SECRETS, DROPPED, true);
                break;
            }
            let rule = search.rules()[usize::from(hit.rule)].name.clone();
            self.held.hold(2 * (size_of::<SecretRow>() + rule.len()) as u64)?;
            let (line, fingerprint, checked) = (hit.line, hit.fingerprint, hit.checked);
            self.out.secrets.push(SecretRow { row, rule, line, fingerprint, checked });
        }
        Ok(())
    }

    fn end_content(&mut self, row: u32) -> Result<(), LayerError> {
        let Some(search) = self.options.content.clone() else { return Ok(()) };
        let (found, searched) = self.lines.end(&search);
        let (what, gap) = match searched {
            SearchExtent::All => (SEEN, false),
            SearchExtent::Binary => (BINARY, false),
            SearchExtent::Cut => (
                "partly searched (limit: 32 MiB per file, or 1000 matching lines per expression)",
                true,
            ),
        };
        self.count(analyzer::CONTENT, what, gap);
        for (index, lines) in found {
            if self.out.content.len() >= FINDINGS_PER_LAYER_MAX {
                self.count(analyzer::CONTENT, DROPPED, true);
                break;
            }
            self.held.hold(2 * (size_of::<ContentRow>() + 8 * lines.len()) as u64)?;
            let pattern = u32::try_from(index).unwrap_or(u32::MAX);
            self.out.content.push(ContentRow { row, pattern, lines });
        }
        Ok(())
    }

    fn end_malware(&mut self, row: u32) -> Result<(), LayerError> {
        let Session::Open(session) = &mut self.session else { return Ok(()) };
        match session.end() {
            Ok(Verdict::Clean) => self.count(analyzer::MALWARE, SEEN, false),
            Ok(Verdict::Skipped(why)) => self.count(analyzer::MALWARE, why, true),
            Ok(Verdict::Found(signature)) => {
                self.count(analyzer::MALWARE, SEEN, false);
                if self.out.malware.len() >= FINDINGS_PER_LAYER_MAX {
                    self.count(analyzer::MALWARE, DROPPED, true);
                    return Ok(());
                }
                self.held.hold(2 * (64 + signature.len()) as u64)?;
                let shown = signature.chars().filter(|one| !one.is_control());
                self.out.malware.push((row, shown.take(SIGNATURE_BYTES_MAX).collect()));
            }
            Err(what) => self.lose(what),
        }
        Ok(())
    }

    fn end_keep(&mut self, row: u32, path: &str, keep: BodyBuffer) -> Result<(), LayerError> {
        let Some(bytes) = keep.finish() else {
            self.out.too_large.push(row);
            return Ok(());
        };
        let bytes = match path {
            accounts::PASSWD => accounts::without_hashes(&bytes),
            _ => bytes,
        };
        // The squash makes a copy.
        self.held.hold(2 * bytes.len() as u64)?;
        self.out.kept.push((row, bytes));
        Ok(())
    }

    /// Discards the current body after a read error.
    pub fn abandon(&mut self) {
        let wanted = std::mem::take(&mut self.wanted);
        if wanted.any {
            if wanted.malware {
                // The scanner would keep waiting for the rest of the file.
                self.session = Session::Closed;
            }
            self.count_all(wanted.keep.is_some(), wanted.account.is_some(), UNREADABLE);
        }
    }

    /// Counts a skipped file for every enabled analyzer.
    fn count_all(&mut self, kept: bool, account: bool, what: &'static str) {
        let on = [
            (analyzer::SECRETS, self.options.secrets.is_some()),
            (analyzer::CONTENT, self.options.content.is_some()),
            (analyzer::MALWARE, self.options.malware.is_some()),
            (analyzer::RETRIEVED, kept),
            (analyzer::ACCOUNTS, account),
            (analyzer::PACKAGE_FILES, self.options.package_files),
        ];
        for (analyzer, _) in on.into_iter().filter(|(_, on)| *on) {
            self.count(analyzer, what, true);
        }
    }

    fn count(&mut self, analyzer: &'static str, what: impl Into<String>, gap: bool) {
        let mut what = what.into();
        // A scanner can return any number of distinct messages, so limit the number of outcomes.
        if self.counts.len() >= COUNTS_MAX {
            what = "with other outcomes".into();
        }
        *self.counts.entry((analyzer, what, gap)).or_default() += 1;
    }

    /// Finishes the layer. `now` maps each row to its row after sorting, or to `None` if the entry
    /// was replaced later in the same layer.
    #[must_use]
    pub fn finish(self, now: impl Fn(u32) -> Option<u32>) -> LayerExtras {
        let mut out = self.out;
        out.secrets.retain_mut(|hit| moved(&mut hit.row, &now));
        out.content.retain_mut(|hit| moved(&mut hit.row, &now));
        out.kept.retain_mut(|(row, _)| moved(row, &now));
        out.too_large.retain_mut(|row| moved(row, &now));
        out.accounts.retain_mut(|(row, _)| moved(row, &now));
        out.malware.retain_mut(|(row, _)| moved(row, &now));
        out.package_files.remap_rows(|row| moved(row, &now));
        let counts = self.counts.into_iter();
        out.counts = counts
            .map(|((analyzer, what, gap), files)| Count {
                analyzer: analyzer.to_owned(),
                what,
                files,
                gap,
            })
            .collect();
        out
    }
}

/// Distinct outcomes counted per layer.
const COUNTS_MAX: usize = 64;

fn moved(row: &mut u32, now: &impl Fn(u32) -> Option<u32>) -> bool {
    match now(*row) {
        Some(to) => {
            *row = to;
            true
        }
        None => false,
    }
}

impl LayerExtras {
    /// Returns true if the result is reproducible and can be cached.
    #[must_use]
    pub const fn is_cacheable(&self) -> bool {
        !self.lost
    }

    /// Returns the rows that have results.
    pub(crate) fn rows(&self) -> impl Iterator<Item = u32> {
        let secrets = self.secrets.iter().map(|hit| hit.row);
        let content = self.content.iter().map(|hit| hit.row);
        let malware = self.malware.iter().map(|(row, _)| *row);
        secrets.chain(content).chain(malware).chain(self.package_files.rows())
    }

    /// Returns the estimated memory use, including the copies made by the squash.
    pub(crate) fn held_bytes(&self) -> usize {
        let secrets = self.secrets.len() * 2 * (size_of::<SecretRow>() + 40);
        let lines: usize = self.content.iter().map(|hit| 64 + 8 * hit.lines.len()).sum();
        let kept: usize = self.kept.iter().map(|(_, bytes)| bytes.len()).sum();
        let accounts = self.accounts.len() * 2 * ACCOUNT_FILE_BYTES_MAX as usize;
        let malware: usize = self.malware.iter().map(|(_, name)| 64 + name.len()).sum();
        secrets + 2 * (lines + kept + malware + self.package_files.held_bytes()) + accounts
    }
}
