//! Streams a report as a file download.

use crate::error::AppError;
use crate::handler::Response;
use crate::limits::REPORT_ROWS_COUNTED_AHEAD;
use http::header::{CACHE_CONTROL, CONTENT_DISPOSITION, X_CONTENT_TYPE_OPTIONS};
use kedge_actors::reports::{Format, ReportPart, Table, Writer};

/// Output is buffered until it reaches this size, and then sent.
const CHUNK_BYTES: usize = 64 << 10;

/// The rows of a report that a response contains.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Window {
    pub(super) offset: Option<u64>,
    pub(super) limit: Option<u64>,
}

impl Window {
    /// Returns the number of rows to generate. For a page, that includes the rows for its totals.
    pub(super) fn rows_needed(self) -> Option<u64> {
        let around = self.offset.map_or(0, |it| it.saturating_add(REPORT_ROWS_COUNTED_AHEAD));
        self.limit.map(|limit| limit.saturating_add(around))
    }

    fn contains(self, index: u64) -> bool {
        let position = index.checked_sub(self.offset.unwrap_or(0));
        position.is_some_and(|position| self.limit.is_none_or(|limit| position < limit))
    }
}

/// Returns a response that streams `table` while it is generated.
///
/// A failure before the first rows is returned as an error. A later failure aborts the connection,
/// so that a client cannot mistake a partial report for a complete report.
pub(super) async fn stream(
    mut table: Table,
    format: Format,
    window: Window,
) -> Result<Response, AppError> {
    let first = Some(table.next().await?);
    let stem = table.head.title.replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    let name = format!("{}.{}", stem.to_ascii_lowercase(), format.as_str());
    let writer = Some(Writer::new(format, &table.head));
    let download = Download { table, writer, first, window, row_index: 0 };
    let chunks = futures::stream::unfold(Some(download), |download| async move {
        let mut download = download?;
        match download.next_chunk().await? {
            Ok(chunk) => Some((Ok(bytes::Bytes::from(chunk)), Some(download))),
            Err(error) => Some((Err(std::io::Error::other(error)), None)),
        }
    });
    Ok(Response::stream(format.media_type(), chunks)
        .with_header(CONTENT_DISPOSITION, format!("attachment; filename=\"{name}\""))
        .with_header(CACHE_CONTROL, "no-store")
        .with_header(X_CONTENT_TYPE_OPTIONS, "nosniff"))
}

struct Download {
    table: Table,
    /// `None` after the last chunk or an error.
    writer: Option<Writer>,
    /// The part that was read before the response started.
    first: Option<ReportPart>,
    window: Window,
    row_index: u64,
}

impl Download {
    async fn next_chunk(&mut self) -> Option<Result<Vec<u8>, AppError>> {
        let mut writer = self.writer.take()?;
        loop {
            let next = match self.first.take() {
                Some(next) => Ok(next),
                None => self.table.next().await,
            };
            match next {
                Ok(ReportPart::Rows(rows)) => {
                    for row in &rows {
                        match self.window.contains(self.row_index) {
                            true => writer.row(row),
                            false => writer.skip(row),
                        }
                        self.row_index += 1;
                    }
                }
                Ok(ReportPart::End(notes)) => return Some(Ok(writer.end(&notes))),
                Err(fault) => return Some(Err(fault.into())),
            }
            if writer.waiting() >= CHUNK_BYTES {
                let bytes = writer.take();
                self.writer = Some(writer);
                return Some(Ok(bytes));
            }
        }
    }
}
