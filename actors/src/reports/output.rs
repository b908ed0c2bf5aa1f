//! A bounded buffer between a report's generator and its reader.

use crate::limits::{REPORT_READER_TIMEOUT, REPORT_ROWS_AT_A_TIME};
use crate::runtime::fault::Fault;
use kedge_report::{Cell, Column, MORE_ROWS};
use kedge_state::row::StateError;
use tokio::sync::mpsc::Sender;

/// A column for rows of type `T`.
pub(super) struct Field<T: 'static> {
    pub(super) name: &'static str,
    pub(super) title: &'static str,
    /// Relative width on a printed page.
    pub(super) share: u16,
    pub(super) cell: fn(&T) -> Cell,
}

pub(super) const fn field<T>(
    name: &'static str,
    title: &'static str,
    share: u16,
    cell: fn(&T) -> Cell,
) -> Field<T> {
    Field { name, title, share, cell }
}

/// A part of a report.
#[derive(Debug)]
pub(super) enum Piece {
    Rows(Vec<Vec<Cell>>),
    /// The last part: closing remarks, or the error that ended the report.
    End(Result<Vec<String>, Fault>),
}

/// Why a report stops early.
#[derive(Debug)]
pub(super) enum Stop {
    /// The row limit was reached.
    Full,
    /// The reader is gone.
    Gone,
    Fault(Fault),
}

impl From<Fault> for Stop {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}

impl From<StateError> for Stop {
    fn from(error: StateError) -> Self {
        Self::Fault(error.into())
    }
}

pub(super) struct Output<T: 'static> {
    fields: Vec<&'static Field<T>>,
    sender: Sender<Piece>,
    waiting: Vec<Vec<Cell>>,
    left: u64,
}

/// Returns the named columns in the given order, or an error for an unknown name.
pub(super) fn choose<T>(
    all: &'static [Field<T>],
    names: &[String],
) -> Result<Vec<&'static Field<T>>, String> {
    let find = |name: &String| {
        let found = all.iter().find(|field| field.name == name);
        found.ok_or_else(|| {
            let known: Vec<&str> = all.iter().map(|field| field.name).collect();
            let name: String = name.chars().take(60).collect();
            format!("unknown column '{name}'; available columns: {}", known.join(", "))
        })
    };
    names.iter().map(find).collect()
}

impl<T> Field<T> {
    pub(super) fn column(&self) -> Column {
        Column { name: self.name.to_owned(), title: self.title.to_owned(), share: self.share }
    }
}

impl<T> Output<T> {
    pub(super) fn new(
        fields: Vec<&'static Field<T>>,
        sender: Sender<Piece>,
        limit: Option<u64>,
    ) -> Self {
        Self { fields, sender, waiting: Vec::new(), left: limit.unwrap_or(u64::MAX) }
    }

    pub(super) const fn rows_left(&self) -> u64 {
        self.left
    }

    /// Adds a row, waiting if the buffer is full.
    pub(super) async fn push(&mut self, row: &T) -> Result<(), Stop> {
        self.push_cells(self.cells(row)).await
    }

    /// Adds a row that has a note in place of a finding. Its severity is empty, because `unknown` is
    /// a severity of findings.
    pub(super) async fn push_note(&mut self, row: &T) -> Result<(), Stop> {
        let mut cells = self.cells(row);
        if let Some(index) = self.fields.iter().position(|field| field.name == "severity") {
            cells[index] = Cell::Absent;
        }
        self.push_cells(cells).await
    }

    fn cells(&self, row: &T) -> Vec<Cell> {
        self.fields.iter().map(|field| (field.cell)(row)).collect()
    }

    async fn push_cells(&mut self, cells: Vec<Cell>) -> Result<(), Stop> {
        if self.left == 0 {
            return Err(Stop::Full);
        }
        self.left -= 1;
        self.waiting.push(cells);
        if self.waiting.len() >= REPORT_ROWS_AT_A_TIME {
            self.flush().await?;
        }
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), Stop> {
        let rows = std::mem::take(&mut self.waiting);
        if rows.is_empty() {
            return Ok(());
        }
        // A client that stops reading must not hold a report slot.
        let sent = self.sender.send_timeout(Piece::Rows(rows), REPORT_READER_TIMEOUT).await;
        sent.map_err(|_| Stop::Gone)
    }

    /// Sends the remaining rows and the final outcome.
    pub(super) async fn end(mut self, ended: Result<Vec<String>, Stop>) {
        let last = match ended {
            Ok(notes) => Ok(notes),
            Err(Stop::Full) => Ok(vec![MORE_ROWS.to_owned()]),
            Err(Stop::Gone) => return,
            Err(Stop::Fault(fault)) => Err(fault),
        };
        if self.flush().await.is_ok() {
            // The reader may be gone.
            let _ = self.sender.send_timeout(Piece::End(last), REPORT_READER_TIMEOUT).await;
        }
    }
}
