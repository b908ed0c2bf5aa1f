//! Stored report results. The rows are saved in a blob, from which any format can be written.

use super::output::Piece;
use super::{Head, ReportPart, Reports, Table};
use crate::limits::{REPORT_LINE_BYTES_MAX, REPORT_PIECES_WAITING, REPORT_READER_TIMEOUT};
use crate::runtime::fault::Fault;
use crate::runtime::shared::{DocumentError, blocking};
use crate::runtime::task::AbortOnDrop;
use kedge_artifact::digest::Digest;
use kedge_report::Cell;
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use tokio::sync::mpsc::{Sender, channel};

/// A line of the blob.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Line {
    /// The first line.
    Head(Head),
    Rows(Vec<Vec<Cell>>),
    /// The last line.
    Notes(Vec<String>),
}

type Lines = BufReader<zstd::Decoder<'static, BufReader<File>>>;

fn unreadable(what: impl std::fmt::Display) -> Fault {
    Fault::permanent("report_unreadable", 500, format!("failed to process stored report: {what}"))
}

/// Reads the next line, or returns `None` at the end.
fn read(lines: &mut Lines) -> Result<Option<Line>, Fault> {
    let mut line = Vec::new();
    let bytes = lines.by_ref().take(REPORT_LINE_BYTES_MAX).read_until(b'\n', &mut line);
    if bytes.map_err(unreadable)? == 0 {
        return Ok(None);
    }
    serde_json::from_slice(&line).map(Some).map_err(unreadable)
}

fn write(line: &Line, to: &mut impl Write) -> Result<(), Fault> {
    let mut bytes = serde_json::to_vec(line).map_err(unreadable)?;
    bytes.push(b'\n');
    to.write_all(&bytes).map_err(unreadable)
}

/// Streams a stored result as fast as the client reads it.
async fn send(mut lines: Lines, sender: Sender<Piece>) {
    loop {
        let next = move || {
            let line = read(&mut lines);
            Ok((line, lines))
        };
        let Ok((line, rest)) = blocking(next).await else { return };
        lines = rest;
        let piece = match line {
            Ok(Some(Line::Rows(rows))) => Piece::Rows(rows),
            Ok(Some(Line::Notes(notes))) => Piece::End(Ok(notes)),
            Ok(Some(Line::Head(_)) | None) => {
                Piece::End(Err(unreadable("the last line is missing")))
            }
            Err(fault) => Piece::End(Err(fault)),
        };
        let is_last = matches!(piece, Piece::End(_));
        if sender.send_timeout(piece, REPORT_READER_TIMEOUT).await.is_err() || is_last {
            return;
        }
    }
}

impl Reports {
    /// Stores a complete report. Returns its blob digest and row count.
    pub async fn store(&self, mut table: Table) -> Result<(Digest, u64), Fault> {
        let writer = self.shared.handle.blobs().writer().map_err(DocumentError::from)?;
        let mut packer = zstd::Encoder::new(writer, 3).map_err(unreadable)?;
        write(&Line::Head(table.head.clone()), &mut packer)?;
        let mut count = 0;
        loop {
            let next = table.next().await?;
            let (line, is_last) = match next {
                ReportPart::Rows(rows) => {
                    count += rows.len() as u64;
                    (Line::Rows(rows), false)
                }
                ReportPart::End(notes) => (Line::Notes(notes), true),
            };
            let put = move || {
                let written = write(&line, &mut packer);
                Ok(written.map(|()| packer))
            };
            packer = blocking(put).await??;
            if is_last {
                break;
            }
        }
        let writer = blocking(move || Ok(packer.finish())).await?.map_err(unreadable)?;
        Ok((self.shared.store_blob(writer).await?, count))
    }

    /// Opens a result saved by `Reports::store`.
    pub async fn open_stored(&self, document: Digest) -> Result<Table, Fault> {
        let path = self.shared.fetch_blob(document).await?;
        let open = move || {
            let file = File::open(&path).map_err(unreadable)?;
            let mut lines = BufReader::new(zstd::Decoder::new(file).map_err(unreadable)?);
            match read(&mut lines)? {
                Some(Line::Head(head)) => Ok((head, lines)),
                Some(Line::Rows(_) | Line::Notes(_)) | None => {
                    Err(unreadable("the header is missing"))
                }
            }
        };
        let (head, lines) = blocking(move || Ok(open())).await??;
        let (sender, pieces) = channel(REPORT_PIECES_WAITING);
        let maker = kedge_task::spawn(send(lines, sender));
        Ok(Table { head, pieces, _maker: AbortOnDrop(maker) })
    }
}
