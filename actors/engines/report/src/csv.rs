//! CSV (RFC 4180). Cells that look like formulas get a leading apostrophe, so that spreadsheets do
//! not execute them.

use crate::format::Encoder;
use crate::table::{Cell, Head};
use crate::totals::Totals;

pub(crate) struct Csv;

impl Csv {
    pub(crate) fn begin(head: &Head, out: &mut Vec<u8>) -> Self {
        line(head.columns.iter().map(|column| column.name.clone()), out);
        Self
    }
}

impl Encoder for Csv {
    fn row(&mut self, cells: &[Cell], out: &mut Vec<u8>) {
        line(cells.iter().map(Cell::plain), out);
    }

    /// Omits the notes, which would break CSV parsers. The rows themselves mark unknown values.
    fn end(&mut self, _: &[String], _: &Totals, _: &mut Vec<u8>) {}
}

fn line(fields: impl Iterator<Item = String>, out: &mut Vec<u8>) {
    for (place, field) in fields.enumerate() {
        if place > 0 {
            out.push(b',');
        }
        let guard = if is_formula(&field) { "'" } else { "" };
        if field.contains(['"', ',', '\r', '\n', '\t']) {
            out.extend(format!("\"{guard}{}\"", field.replace('"', "\"\"")).into_bytes());
        } else {
            out.extend_from_slice(guard.as_bytes());
            out.extend_from_slice(field.as_bytes());
        }
    }
    out.extend_from_slice(b"\r\n");
}

/// Returns true if a spreadsheet could interpret the text as a formula. Plain numbers are safe.
fn is_formula(text: &str) -> bool {
    let begins = ['=', '+', '-', '@', '\t', '\r', '\n', '＝', '＋', '－', '＠'];
    text.starts_with(begins) && !is_number(text)
}

fn is_number(text: &str) -> bool {
    let digits = text.strip_prefix(['+', '-']).unwrap_or(text);
    digits.starts_with(|c: char| c.is_ascii_digit())
        && digits.chars().all(|c| c.is_ascii_digit() || c == '.')
}
