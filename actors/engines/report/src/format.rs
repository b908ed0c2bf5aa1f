//! The output formats and their common writer.

use crate::table::{Cell, Head};
use crate::totals::{MORE_ROWS, Totals};
use crate::{csv, html, json, pdf};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Format {
    /// RFC 4180, with a header row.
    #[default]
    Csv,
    /// A single JSON document.
    Json,
    /// One JSON object per line.
    JsonLines,
    /// A self-contained, printable page.
    Html,
    Pdf,
}

impl Format {
    pub const ALL: [Self; 5] = [Self::Csv, Self::Json, Self::JsonLines, Self::Html, Self::Pdf];

    /// Returns the format's name, which is also its file extension.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Csv => "csv",
            Self::Json => "json",
            Self::JsonLines => "ndjson",
            Self::Html => "html",
            Self::Pdf => "pdf",
        }
    }

    /// Looks up a format by name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        // The CLI calls this format `jsonl`.
        let name = if name == "jsonl" { "ndjson" } else { name };
        Self::ALL.into_iter().find(|format| format.as_str() == name)
    }

    #[must_use]
    pub const fn media_type(self) -> &'static str {
        match self {
            Self::Csv => "text/csv; charset=utf-8; header=present",
            Self::Json => "application/json",
            Self::JsonLines => "application/x-ndjson",
            Self::Html => "text/html; charset=utf-8",
            Self::Pdf => "application/pdf",
        }
    }
}

/// The encoder of one format. It appends to the given buffer.
pub(crate) trait Encoder: Send {
    fn row(&mut self, cells: &[Cell], out: &mut Vec<u8>);

    /// Writes the notes and ends the document.
    fn end(&mut self, notes: &[String], totals: &Totals, out: &mut Vec<u8>);
}

pub struct Writer {
    form: Box<dyn Encoder>,
    totals: Totals,
    bytes: Vec<u8>,
}

impl Writer {
    /// Starts a document.
    #[must_use]
    pub fn new(format: Format, head: &Head) -> Self {
        let mut bytes = Vec::new();
        let form: Box<dyn Encoder> = match format {
            Format::Csv => Box::new(csv::Csv::begin(head, &mut bytes)),
            Format::Json => Box::new(json::Json::begin(head, &mut bytes)),
            Format::JsonLines => Box::new(json::Lines::begin(head)),
            Format::Html => Box::new(html::Html::begin(head, &mut bytes)),
            Format::Pdf => Box::new(pdf::Pdf::begin(head, &mut bytes)),
        };
        Self { form, totals: Totals::new(head), bytes }
    }

    /// Adds a row with one cell per column.
    pub fn row(&mut self, cells: &[Cell]) {
        self.totals.add(cells);
        self.form.row(cells, &mut self.bytes);
    }

    /// Counts a row in the totals without writing it.
    pub fn skip(&mut self, cells: &[Cell]) {
        self.totals.add(cells);
    }

    /// Returns the number of buffered bytes.
    #[must_use]
    pub fn waiting(&self) -> usize {
        self.bytes.len()
    }

    /// Returns and clears the buffered bytes.
    pub fn take(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.bytes)
    }

    /// Ends the document with `notes` and returns the remaining bytes.
    #[must_use]
    pub fn end(mut self, notes: &[String]) -> Vec<u8> {
        self.totals.complete = notes.iter().all(|note| note != MORE_ROWS);
        self.form.end(notes, &self.totals, &mut self.bytes);
        self.bytes
    }
}

impl std::fmt::Debug for Writer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Writer").field("waiting", &self.bytes.len()).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::Column;
    use kedge_artifact::time::Timestamp;

    pub(crate) fn head() -> Head {
        let column = |name: &str, title: &str| Column {
            name: name.to_owned(),
            title: title.to_owned(),
            share: 10,
        };
        Head {
            title: "Images <&> more".to_owned(),
            facts: vec![("Account".to_owned(), "a \"team\"".to_owned())],
            columns: vec![column("image", "Image"), column("score", "Score"), column("at", "At")],
        }
    }

    fn write(format: Format, rows: &[[Cell; 3]], notes: &[&str]) -> Vec<u8> {
        let mut writer = Writer::new(format, &head());
        let mut bytes = writer.take();
        for row in rows {
            writer.row(row);
            bytes.extend(writer.take());
        }
        assert_eq!(writer.waiting(), 0);
        let notes: Vec<String> = notes.iter().map(|&note| note.to_owned()).collect();
        bytes.extend(writer.end(&notes));
        bytes
    }

    fn text(format: Format, rows: &[[Cell; 3]], notes: &[&str]) -> String {
        String::from_utf8(write(format, rows, notes)).unwrap()
    }

    fn rows() -> [[Cell; 3]; 2] {
        [
            [Cell::text("=1+2, \"x\""), Cell::Score(0.5), Cell::Time(Timestamp(0))],
            [Cell::text("<script>"), Cell::Absent, Cell::Unknown],
        ]
    }

    #[test]
    fn cells_that_begin_like_a_formula_stay_text() {
        let expected = "image,score,at\r\n\"'=1+2, \"\"x\"\"\",0.5,1970-01-01T00:00:00Z\r\n\
                        <script>,,unknown\r\n";
        assert_eq!(text(Format::Csv, &rows(), &["a note"]), expected);
        let first = |cell: &str| {
            let row = [Cell::text(cell), Cell::Absent, Cell::Absent];
            let text = text(Format::Csv, &[row], &[]);
            text.lines().nth(1).unwrap().trim_end_matches(",,").to_owned()
        };
        for cell in ["+1", "-1.5", "1.2-3", "a=b", "a b"] {
            assert_eq!(first(cell), cell);
        }
        for cell in ["@SUM(1)", "-1+cmd", "+a", "=", "\u{ff1d}1"] {
            assert_eq!(first(cell), format!("'{cell}"), "{cell}");
        }
        assert_eq!(first("\t=1"), "\"'\t=1\"");
    }

    #[test]
    fn json_is_one_document_and_lines_are_one_each() {
        let whole: serde_json::Value =
            serde_json::from_slice(&write(Format::Json, &rows(), &["a note"])).unwrap();
        assert_eq!(whole["title"], "Images <&> more");
        assert_eq!(whole["rows"][0]["score"], 0.5);
        assert_eq!(whole["rows"][1]["score"], serde_json::Value::Null);
        assert_eq!(whole["rows"][1]["at"], "unknown");
        assert_eq!(whole["notes"][0], "a note");
        let empty: serde_json::Value =
            serde_json::from_slice(&write(Format::Json, &[], &[])).unwrap();
        assert_eq!(empty["rows"], serde_json::json!([]));
        let lines = text(Format::JsonLines, &rows(), &["a note"]);
        let lines: Vec<serde_json::Value> =
            lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        assert_eq!(lines.len(), 2);
        assert_eq!(lines[0]["image"], "=1+2, \"x\"");
    }

    #[test]
    fn untrusted_markup_is_escaped_in_html() {
        let page = text(Format::Html, &rows(), &["5 < 6"]);
        assert!(page.contains("&lt;script&gt;") && !page.contains("<script"), "{page}");
        assert!(page.contains("Images &lt;&amp;&gt; more") && page.contains("5 &lt; 6"), "{page}");
        assert!(page.contains("a &quot;team&quot;") && page.ends_with("</html>\n"), "{page}");
        assert!(
            text(Format::Html, &[], &[]).contains("No rows match"),
            "an empty report has a note"
        );
    }

    /// The cross-reference table holds the offset of each object.
    #[test]
    fn pdf_cross_references_point_to_their_objects() {
        let long = [Cell::text("word ".repeat(2_000)), Cell::text("(\\)"), Cell::text("日本")];
        let rows: Vec<[Cell; 3]> =
            (0..200).map(|n| [Cell::Count(n), Cell::Absent, Cell::Unknown]).chain([long]).collect();
        let bytes = write(Format::Pdf, &rows, &["a note"]);
        let text = String::from_utf8_lossy(&bytes);
        assert!(text.starts_with("%PDF-1.") && text.ends_with("%%EOF\n"));
        let start = text.rsplit("startxref\n").next().unwrap();
        let start: usize = start.lines().next().unwrap().parse().unwrap();
        let table = std::str::from_utf8(&bytes[start..]).unwrap();
        let mut lines = table.lines();
        assert_eq!(lines.next(), Some("xref"));
        let count: usize = lines.next().unwrap().strip_prefix("0 ").unwrap().parse().unwrap();
        assert!(count > 12, "several pages: {count}");
        for (number, line) in lines.take(count).enumerate().skip(1) {
            let at: usize = line[..10].parse().unwrap();
            let begin = format!("{number} 0 obj");
            assert!(bytes[at..].starts_with(begin.as_bytes()), "{number}");
        }
    }

    #[test]
    fn totals_include_skipped_rows() {
        let mut head = head();
        head.columns[0].name = "severity".to_owned();
        let written = |format, notes: &[String]| {
            let mut writer = Writer::new(format, &head);
            writer.row(&[Cell::text("low")]);
            writer.skip(&[Cell::text("High")]);
            writer.skip(&[Cell::Absent]);
            String::from_utf8(writer.end(notes)).unwrap()
        };
        assert!(written(Format::Html, &[]).contains("Total rows: 3 (1 high, 1 low)."));
        let json = written(Format::Json, &[MORE_ROWS.to_owned()]);
        assert!(json.contains(r#"{"rows":3,"complete":false,"values":{"high":1,"low":1}}"#));
    }

    #[test]
    fn formats_have_names() {
        for format in Format::ALL {
            assert_eq!(Format::named(format.as_str()), Some(format));
        }
        assert_eq!(Format::named("jsonl"), Some(Format::JsonLines));
        assert_eq!(Format::named("xlsx"), None);
    }
}
