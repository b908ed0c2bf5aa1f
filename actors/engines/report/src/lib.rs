//! Streams tables of any length as CSV, JSON, NDJSON, HTML or PDF, holding at most one page in
//! memory.
//!
//! Create a `Writer` with a `Format` and a `Head` (title, metadata and columns), add rows of `Cell`
//! values, and take the output as it accumulates. Every format escapes untrusted text. This crate
//! does not know where rows come from or who may see them. A `Sheet` is a single PDF page with a
//! free layout.

mod csv;
mod format;
mod html;
mod json;
mod pdf;
mod table;
mod totals;

pub use format::{Format, Writer};
pub use pdf::sheet::{Color, Sheet, TextStyle};
pub use table::{Cell, Column, Head};
pub use totals::MORE_ROWS;
