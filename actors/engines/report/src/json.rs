//! JSON as a single document or as one object per line.

use crate::format::Encoder;
use crate::table::{Cell, Column, Head};
use crate::totals::Totals;
use serde::ser::{Serialize, SerializeMap, Serializer};

/// Serializes a row as an object.
struct Row<'a>(&'a [Column], &'a [Cell]);

impl Serialize for Row<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(self.0.len()))?;
        for (column, cell) in self.0.iter().zip(self.1) {
            map.serialize_entry(&column.name, &cell.json())?;
        }
        map.end()
    }
}

/// Cannot fail: the output is in memory and all values are serializable.
fn write(value: &impl Serialize, out: &mut Vec<u8>) {
    serde_json::to_writer(out, value).expect("serializing to memory cannot fail");
}

pub(crate) struct Json {
    columns: Vec<Column>,
    is_first: bool,
}

impl Json {
    pub(crate) fn begin(head: &Head, out: &mut Vec<u8>) -> Self {
        out.extend_from_slice(b"{\"title\":");
        write(&head.title, out);
        out.extend_from_slice(b",\"facts\":[");
        for (place, (name, value)) in head.facts.iter().enumerate() {
            if place > 0 {
                out.push(b',');
            }
            write(&serde_json::json!({ "name": name, "value": value }), out);
        }
        // List the columns explicitly, because JSON parsers may not preserve key order.
        let column =
            |column: &Column| serde_json::json!({ "name": column.name, "title": column.title });
        out.extend_from_slice(b"],\"columns\":");
        write(&head.columns.iter().map(column).collect::<Vec<_>>(), out);
        out.extend_from_slice(b",\"rows\":[");
        Self { columns: head.columns.clone(), is_first: true }
    }
}

impl Encoder for Json {
    fn row(&mut self, cells: &[Cell], out: &mut Vec<u8>) {
        out.extend_from_slice(if self.is_first { b"\n" } else { b",\n" });
        self.is_first = false;
        write(&Row(&self.columns, cells), out);
    }

    fn end(&mut self, notes: &[String], totals: &Totals, out: &mut Vec<u8>) {
        out.extend_from_slice(b"],\"notes\":");
        write(&notes, out);
        out.extend_from_slice(b",\"totals\":");
        write(totals, out);
        out.extend_from_slice(b"}\n");
    }
}

pub(crate) struct Lines(Vec<Column>);

impl Lines {
    pub(crate) fn begin(head: &Head) -> Self {
        Self(head.columns.clone())
    }
}

impl Encoder for Lines {
    fn row(&mut self, cells: &[Cell], out: &mut Vec<u8>) {
        write(&Row(&self.0, cells), out);
        out.push(b'\n');
    }

    /// Omits the notes, because every line must be a row. The rows themselves mark unknown values.
    fn end(&mut self, _: &[String], _: &Totals, _: &mut Vec<u8>) {}
}
