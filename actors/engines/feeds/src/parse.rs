//! The entry point for all feed parsers.

use crate::parallel::Threads;
use crate::skips::StatementCounts;
use crate::source::{ALPINE_RATINGS, CHAINGUARD_ARCHIVE, CONTENT_SETS, Format, NVD_FILES, Source};
use crate::text::Problems;
use crate::{
    alpine, arch, bodhi, chainguard, debian, echo, eol, epss, ghsa, kev, limits, nvd, osv, oval,
    photon, published, rhel, trusted_root, ubuntu, updateinfo, wordfence,
};
use kedge_artifact::advisory::{Advisory, EndOfLife, Epss, Kev};
use kedge_artifact::problem::Problem;
use std::io::{Read, Seek};

/// Parser input. It must be seekable for archives.
pub trait ReadSeek: Read + Seek {}

impl<T: Read + Seek> ReadSeek for T {}

/// One item parsed from a feed.
#[derive(Debug, Clone, PartialEq)]
pub enum Item {
    Advisory(Box<Advisory>),
    /// A KEV catalog entry.
    Kev {
        cve: String,
        entry: Kev,
    },
    /// The end-of-life dates of a release.
    EndOfLife(EndOfLife),
    /// The EPSS score of a CVE.
    Epss {
        cve: String,
        entry: Epss,
    },
}

/// The result of parsing one document.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Report {
    /// Number of items passed to the sink.
    pub items: usize,
    /// Number of unusable records. Each is also reported as a problem.
    pub skipped: usize,
    /// Errors and omissions, at most [`limits::PROBLEMS`].
    pub problems: Vec<Problem>,
    pub statements: StatementCounts,
    /// Set for a file of NVD's public copy.
    pub copy: Option<crate::CopyIdentity>,
}

/// The whole document is unusable. The caller must discard any items that the sink already
/// received.
#[derive(Debug, thiserror::Error)]
pub enum ParseError {
    /// Reading failed, or the data ended early.
    #[error("failed to read document: {0}")]
    Io(#[from] std::io::Error),
    /// The archive is damaged or has an unsupported format.
    #[error("damaged or unsupported archive: {0}")]
    Archive(String),
    #[error("document is not the expected JSON: {0}")]
    Json(#[from] serde_json::Error),
    #[error("document is not in the expected format: {0}")]
    Format(String),
    #[error("{name} exceeds the limit of {limit}")]
    Limit {
        /// Description of the limited quantity, including its unit.
        name: &'static str,
        limit: u64,
    },
    /// Too many records are unusable: the format has changed or the data is damaged.
    #[error("{skipped} of {total} records are unusable, for example: {example}")]
    TooManyBad {
        skipped: usize,
        total: usize,
        /// The first problem.
        example: String,
    },
}

/// The destination for a parser's items and problems.
pub(crate) struct Output<'a> {
    pub(crate) sink: &'a mut dyn FnMut(Item),
    pub(crate) problems: Problems,
    pub(crate) items: usize,
    pub(crate) skipped: usize,
    pub(crate) statements: StatementCounts,
    pub(crate) copy: Option<crate::CopyIdentity>,
    first: String,
}

/// The counts and problems of an [`Output`], without its items.
pub(crate) struct Tally {
    problems: Problems,
    skipped: usize,
    statements: StatementCounts,
    first: String,
}

impl<'a> Output<'a> {
    pub(crate) fn new(sink: &'a mut dyn FnMut(Item)) -> Self {
        Self {
            sink,
            problems: Problems::default(),
            items: 0,
            skipped: 0,
            statements: StatementCounts::default(),
            copy: None,
            first: String::new(),
        }
    }

    pub(crate) fn into_tally(self) -> Tally {
        let Self { sink: _, items: _, copy: _, problems, skipped, statements, first } = self;
        Tally { problems, skipped, statements, first }
    }

    /// Adds the results of another output, which has already counted the items' statements.
    pub(crate) fn absorb(&mut self, items: Vec<Item>, tally: Tally) {
        self.items += items.len();
        items.into_iter().for_each(&mut self.sink);

        self.skipped += tally.skipped;
        self.statements.add(&tally.statements);
        self.problems.append(tally.problems);
        if self.first.is_empty() {
            self.first = tally.first;
        }
    }

    pub(crate) fn item(&mut self, item: Item) {
        let rows = if let Item::Advisory(advisory) = &item { advisory.affected.len() } else { 0 };
        self.statements.total += rows.max(1) as u64;
        self.items += 1;
        (self.sink)(item);
    }

    pub(crate) fn advisory(&mut self, advisory: Advisory) {
        self.item(Item::Advisory(Box::new(advisory)));
    }

    /// Counts a statement that is left out of a usable record or document.
    pub(crate) fn omit(&mut self, reason: &str) {
        self.statements.skip(reason, 1);
    }

    /// Reports that an unusable record was skipped.
    pub(crate) fn skip(&mut self, code: &str, place: &str, message: impl std::fmt::Display) {
        self.skipped += 1;
        self.statements.skip(code, 1);
        if self.first.is_empty() {
            self.first = format!("{place}: {message}");
        }
        self.problems.push(Problem::degraded(code, place, message.to_string()));
    }
}

/// Parses one document of `source` and passes its items to `sink`, in document order.
///
/// # Errors
/// Fails if the whole document is unusable. The caller then keeps the feed's previous data.
pub fn parse(
    source: &Source,
    document: &str,
    input: &mut dyn ReadSeek,
    sink: &mut dyn FnMut(Item),
) -> Result<Report, ParseError> {
    read(source, document, input, sink, 0, None)
}

/// Like [`parse`], but spreads Red Hat's and Ubuntu's archives over `threads`. Their items then
/// arrive in any order.
pub fn parse_on(
    threads: &dyn Threads,
    source: &Source,
    document: &str,
    input: &mut dyn ReadSeek,
    sink: &mut dyn FnMut(Item),
) -> Result<Report, ParseError> {
    read(source, document, input, sink, 0, Some(threads))
}

/// Like [`parse`], for the changed records of a document. It tolerates a few unusable records,
/// because in a small update they do not indicate a format change.
pub fn parse_changes(
    source: &Source,
    document: &str,
    input: &mut dyn ReadSeek,
    sink: &mut dyn FnMut(Item),
) -> Result<Report, ParseError> {
    read(source, document, input, sink, limits::BAD_CHANGES, None)
}

fn read(
    source: &Source,
    document: &str,
    input: &mut dyn ReadSeek,
    sink: &mut dyn FnMut(Item),
    tolerated: usize,
    threads: Option<&dyn Threads>,
) -> Result<Report, ParseError> {
    let mut out = Output::new(sink);
    match source.format {
        Format::Osv if document == ALPINE_RATINGS => {
            osv::ratings::parse(source.name, input, &mut out)?;
        }
        Format::Osv => osv::parse(source, document, input, &mut out)?,
        Format::Secdb if document == CHAINGUARD_ARCHIVE => {
            chainguard::parse(source.name, input, &mut out)?;
        }
        Format::Secdb => alpine::parse(source.name, document, input, &mut out)?,
        Format::DebianTracker => debian::parse(source.name, input, &mut out)?,
        Format::Kev => kev::parse(input, &mut out)?,
        Format::Epss => epss::parse(input, &mut out)?,
        Format::Rejections => alpine::rejections::parse(source.name, input, &mut out)?,
        Format::DebianAdvisories => debian::advisories::parse(source.name, input, &mut out)?,
        Format::Ubuntu => ubuntu::parse(source.name, document, input, threads, &mut out)?,
        Format::RedHatVex if document == CONTENT_SETS => {
            rhel::content_sets::parse(source.name, input, &mut out)?;
        }
        Format::RedHatVex => rhel::parse(source.name, input, threads, &mut out)?,
        Format::Oval(dialect) => oval::parse(source.name, dialect, document, input, &mut out)?,
        Format::Photon => photon::parse(source.name, document, input, &mut out)?,
        Format::UpdateInfo => updateinfo::parse(source, document, input, &mut out)?,
        Format::Bodhi => bodhi::parse(source.name, input, &mut out)?,
        Format::Arch => arch::parse(source.name, input, &mut out)?,
        Format::Echo => echo::parse(source.name, input, &mut out)?,
        Format::GitHub => ghsa::parse(source.name, input, &mut out)?,
        Format::Ruby => ghsa::ruby::parse(source.name, input, &mut out)?,
        Format::Wordfence => wordfence::parse(source.name, input, &mut out)?,
        Format::Nvd => nvd::parse(source.name, document.starts_with(NVD_FILES), input, &mut out)?,
        Format::NvdOverrides => nvd::parse_overrides(source.name, input, &mut out)?,
        Format::EndOfLife => eol::parse(input, &mut out)?,
        Format::TrustedRoot => trusted_root::parse(input, &mut out)?,
        Format::Published(registry) => published::parse(source.name, registry, input, &mut out)?,
    }
    let total = out.items + out.skipped;
    if out.skipped > tolerated && out.skipped * 100 > total * limits::BAD_RECORDS_PERCENT {
        return Err(ParseError::TooManyBad {
            skipped: out.skipped,
            total,
            example: crate::text::line(&out.first, 300),
        });
    }
    Ok(Report {
        items: out.items,
        skipped: out.skipped,
        problems: out.problems.finish(),
        statements: out.statements,
        copy: out.copy,
    })
}
