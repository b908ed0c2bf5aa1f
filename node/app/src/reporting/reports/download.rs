//! Streams a report as a file download.

use crate::error::AppError;
use crate::handler::Response;
use http::header::{CACHE_CONTROL, CONTENT_DISPOSITION, X_CONTENT_TYPE_OPTIONS};
use kedge_actors::reports::{Format, ReportPart, Table, Writer};

/// Output is buffered until it reaches this size, and then sent.
const CHUNK_BYTES: usize = 64 << 10;

/// Returns a response that streams `table` while it is generated.
///
/// A failure before the first rows is returned as an error. A later failure aborts the connection,
/// so that a client cannot mistake a partial report for a complete report.
pub(super) async fn stream(mut table: Table, format: Format) -> Result<Response, AppError> {
    let first = Some(table.next().await?);
    let stem = table.head.title.replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    let name = format!("{}.{}", stem.to_ascii_lowercase(), format.as_str());
    let writer = Some(Writer::new(format, &table.head));
    let download = Download { table, writer, first };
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
                Ok(ReportPart::Rows(rows)) => rows.iter().for_each(|row| writer.row(row)),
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
