//! Lists and single objects in every list format.

use crate::anchorectl;
use crate::commands::scan::document::GateDocument;
use crate::commands::scan::reports::GateReport;
use crate::exit::Failure;
use crate::output::table::{Cell, Table};
use crate::output::{API_VERSION, Out, Spec, named, pretty};
use clap::Args;
use serde::Serialize;
use serde_json::Value;
use std::str::FromStr;

/// Format of a list or object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    Table,
    Wide,
    Json,
    JsonLines,
    Csv,
    Markdown,
    Name,
    Id,
    JsonRaw,
}

impl Format {
    pub(crate) const NAMES: [(&str, Self); 10] = [
        ("table", Self::Table),
        ("wide", Self::Wide),
        ("json", Self::Json),
        ("jsonl", Self::JsonLines),
        ("csv", Self::Csv),
        ("markdown", Self::Markdown),
        ("name", Self::Name),
        ("id", Self::Id),
        ("json-raw", Self::JsonRaw),
        ("text", Self::Table),
    ];
}

impl FromStr for Format {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        named(text, &Self::NAMES)
    }
}

/// Output options
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct ListOutput {
    /// Format: table, wide, json, jsonl, csv, markdown, name, id, json-raw; FORMAT=FILE writes to a
    /// file (repeatable)
    #[arg(short = 'o', long = "output", value_name = "FORMAT[=FILE]")]
    output: Vec<Spec<Format>>,
    /// Omit the header row
    #[arg(long)]
    no_header: bool,
    /// Replaces the items in the `json-raw` format.
    #[arg(skip)]
    response: Option<Box<Value>>,
    /// Replaces the items in AnchoreCTL's `json` format.
    #[arg(skip)]
    anchorectl_json: Option<Box<Value>>,
    /// The result of a CI gate, for the `json` and `markdown` formats.
    #[arg(skip)]
    gate: Option<GateDocument>,
}

/// How a column adapts to a narrow terminal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fit {
    /// Cells are truncated.
    Cut,
    /// Never truncated, for values that users copy, such as IDs and names.
    Whole,
    /// Cells wrap, for prose such as reasons and advice.
    Wrapped,
    /// The column is dropped, starting with the leftmost such column. The `wide` format still shows
    /// it.
    Spare,
    /// The column is dropped before any spare column, starting with the rightmost.
    Extra,
}

/// A table column. The first column identifies the row and is never truncated.
pub(crate) struct Column<T> {
    /// Title, upper case.
    pub(crate) title: &'static str,
    /// Only in `wide`, `csv` and `markdown`.
    pub(crate) wide: bool,
    pub(crate) fit: Fit,
    pub(crate) cell: fn(&T) -> Cell,
    text: Option<fn(&T) -> Cell>,
}

impl<T> Column<T> {
    /// Sets another cell for tables. Programs read CSV and names, so those must not change.
    pub(crate) const fn for_people(self, text: fn(&T) -> Cell) -> Self {
        Self { text: Some(text), ..self }
    }

    fn cell_for(&self, format: Format, item: &T) -> Cell {
        self.text.filter(|_| format != Format::Csv).unwrap_or(self.cell)(item)
    }
}

/// A column that may be truncated.
pub(crate) const fn column<T>(title: &'static str, cell: fn(&T) -> Cell) -> Column<T> {
    Column { title, wide: false, fit: Fit::Cut, cell, text: None }
}

/// A column that is never truncated.
pub(crate) const fn whole<T>(title: &'static str, cell: fn(&T) -> Cell) -> Column<T> {
    Column { title, wide: false, fit: Fit::Whole, cell, text: None }
}

/// A column whose cells wrap.
pub(crate) const fn wraps<T>(title: &'static str, cell: fn(&T) -> Cell) -> Column<T> {
    Column { title, wide: false, fit: Fit::Wrapped, cell, text: None }
}

/// A column that is dropped in a narrow terminal.
pub(crate) const fn spare<T>(title: &'static str, cell: fn(&T) -> Cell) -> Column<T> {
    Column { title, wide: false, fit: Fit::Spare, cell, text: None }
}

/// A column that only a terminal with room for all spare columns shows.
pub(crate) const fn extra<T>(title: &'static str, cell: fn(&T) -> Cell) -> Column<T> {
    Column { title, wide: false, fit: Fit::Extra, cell, text: None }
}

/// A column of the wide formats.
pub(crate) const fn wide<T>(title: &'static str, cell: fn(&T) -> Cell) -> Column<T> {
    Column { title, wide: true, fit: Fit::Cut, cell, text: None }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Document<'a, T> {
    api_version: &'static str,
    kind: &'a str,
    items: &'a [T],
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Single<'a, T> {
    api_version: &'static str,
    kind: &'a str,
    #[serde(flatten)]
    item: &'a T,
}

#[derive(Serialize)]
struct Gated<'a, T> {
    #[serde(flatten)]
    document: &'a T,
    #[serde(skip_serializing_if = "Option::is_none")]
    gate: Option<&'a GateDocument>,
}

impl ListOutput {
    pub(crate) fn of(spec: Spec<Format>, no_header: bool) -> Self {
        Self { output: vec![spec], no_header, ..Self::default() }
    }

    /// Sets the API response that contains the items.
    pub(crate) fn with_response(&self, response: &impl Serialize) -> Result<Self, Failure> {
        let response = self.has(Format::JsonRaw).then(|| value(response)).transpose()?;
        Ok(Self { response: response.map(Box::new), ..self.clone() })
    }

    /// Sets the document that AnchoreCTL prints instead of the items.
    pub(crate) fn with_anchorectl_json(&self, document: &impl Serialize) -> Result<Self, Failure> {
        let document = anchorectl::is_invoked().then(|| value(document)).transpose()?;
        Ok(Self { anchorectl_json: document.map(Box::new), ..self.clone() })
    }

    pub(crate) fn with_gate(&self, gate: Option<&GateReport>) -> Self {
        Self { gate: gate.map(GateDocument::from), ..self.clone() }
    }

    pub(crate) fn has(&self, format: Format) -> bool {
        self.specs().iter().any(|spec| spec.format == format)
    }

    /// Returns true if the only output is AnchoreCTL's `text` format on standard output.
    pub(crate) fn is_anchorectl_text(&self) -> bool {
        anchorectl::is_invoked() && self.specs() == [Spec { format: Format::Table, file: None }]
    }

    /// Renders `json` or `json-raw`. `wrapped` is `bare` with `apiVersion` and `kind`.
    fn json(
        &self,
        format: Format,
        bare: &impl Serialize,
        wrapped: &impl Serialize,
    ) -> Result<Vec<u8>, Failure> {
        if format == Format::JsonRaw {
            return self.response.as_ref().map_or_else(|| pretty(bare), pretty);
        }
        if !anchorectl::is_invoked() {
            return pretty(&Gated { document: wrapped, gate: self.gate.as_ref() });
        }
        let document = self.anchorectl_json.as_deref().cloned().map_or_else(|| value(bare), Ok)?;
        pretty(&anchorectl::json::camel_case(document))
    }

    /// Writes a list of one item. `json-raw` and AnchoreCTL's `json` have only the item.
    pub(crate) fn row<T: Serialize>(
        &self,
        out: Out,
        kind: &str,
        item: &T,
        columns: &[Column<T>],
    ) -> Result<(), Failure> {
        let output = self.with_response(item)?.with_anchorectl_json(item)?;
        output.list(out, kind, std::slice::from_ref(item), columns)
    }

    /// Writes words, one per line.
    pub(crate) fn words(&self, out: Out, kind: &str, words: &[String]) -> Result<(), Failure> {
        let columns = [column("NAME", |word: &String| word.as_str().into())];
        Self { no_header: true, ..self.clone() }.list(out, kind, words, &columns)
    }

    fn specs(&self) -> Vec<Spec<Format>> {
        if self.output.is_empty() {
            return vec![Spec { format: Format::Table, file: None }];
        }
        self.output.clone()
    }

    /// Returns true if no output format was specified.
    pub(crate) fn is_plain(&self) -> bool {
        self.output.is_empty()
    }

    /// Returns true if any output is a table for a person to read.
    pub(crate) fn has_table(&self) -> bool {
        self.specs().iter().any(|spec| matches!(spec.format, Format::Table | Format::Wide))
    }

    /// Like [`ListOutput::list`], but JSON output is the whole object that contains the items.
    pub(crate) fn list_in<T: Serialize, W: Serialize>(
        &self,
        out: Out,
        kind: &str,
        whole: &W,
        items: &[T],
        columns: &[Column<T>],
    ) -> Result<(), Failure> {
        for spec in self.specs() {
            let bytes = if matches!(spec.format, Format::Json | Format::JsonRaw) {
                self.json(
                    spec.format,
                    whole,
                    &Single { api_version: API_VERSION, kind, item: whole },
                )?
            } else {
                self.render(out, &spec, kind, items, columns)?
            };
            out.write(&spec, &bytes)?;
        }
        Ok(())
    }

    /// Writes items. `kind` names the JSON document; the first column is the name.
    pub(crate) fn list<T: Serialize>(
        &self,
        out: Out,
        kind: &str,
        items: &[T],
        columns: &[Column<T>],
    ) -> Result<(), Failure> {
        for spec in self.specs() {
            let bytes = self.render(out, &spec, kind, items, columns)?;
            out.write(&spec, &bytes)?;
        }
        Ok(())
    }

    fn render<T: Serialize>(
        &self,
        out: Out,
        spec: &Spec<Format>,
        kind: &str,
        items: &[T],
        columns: &[Column<T>],
    ) -> Result<Vec<u8>, Failure> {
        let table = |all: bool| {
            let chosen: Vec<_> = columns.iter().filter(|column| all || !column.wide).collect();
            let titles: Vec<&'static str> = chosen.iter().map(|column| column.title).collect();
            let mut table = Table::new(&titles);
            table.whole.extend(titles.first());
            for column in &chosen {
                match column.fit {
                    Fit::Cut => {}
                    Fit::Whole => table.whole.push(column.title),
                    Fit::Wrapped => table.wrapped.push(column.title),
                    Fit::Spare => {
                        table.whole.push(column.title);
                        table.spare.push(column.title);
                    }
                    Fit::Extra => {
                        table.whole.push(column.title);
                        table.spare.insert(0, column.title);
                    }
                }
            }
            for item in items {
                table.row(chosen.iter().map(|column| column.cell_for(spec.format, item)).collect());
            }
            table
        };
        let style = |wide| out.style(wide, !self.no_header, spec.file.is_some());
        Ok(match spec.format {
            Format::Table => table(false).text(style(false)).into_bytes(),
            Format::Wide => table(true).text(style(true)).into_bytes(),
            Format::Id => {
                let name = |item: &T| columns.first().map(|column| (column.cell)(item));
                names(items.iter().filter_map(|item| id(item).or_else(|| name(item))))
            }
            Format::Json | Format::JsonRaw => {
                self.json(spec.format, &items, &Document { api_version: API_VERSION, kind, items })?
            }
            Format::JsonLines => lines(items)?,
            Format::Csv => table(true).csv(!self.no_header).into_bytes(),
            Format::Markdown => {
                let gate = self.gate.as_ref().map(GateDocument::markdown);
                (table(true).markdown() + &gate.unwrap_or_default()).into_bytes()
            }
            Format::Name => {
                names(items.iter().filter_map(|item| Some((columns.first()?.cell)(item))))
            }
        })
    }

    /// Writes one object: `facts` as key-value rows, or the whole item as JSON. The first fact is
    /// the name.
    pub(crate) fn object<T: Serialize>(
        &self,
        out: Out,
        kind: &str,
        item: &T,
        facts: Vec<(&str, Cell)>,
    ) -> Result<(), Failure> {
        for spec in self.specs() {
            // Empty values are omitted, except in CSV.
            let table = facts_table(&facts, spec.format == Format::Csv);
            let style = out.style(spec.format == Format::Wide, false, spec.file.is_some());
            let bytes = match spec.format {
                Format::Table | Format::Wide => table.text(style).into_bytes(),
                Format::Id => {
                    names(id(item).or_else(|| Some(facts.first()?.1.clone())).into_iter())
                }
                Format::Json | Format::JsonRaw => {
                    self.json(spec.format, item, &Single { api_version: API_VERSION, kind, item })?
                }
                Format::JsonLines => lines(std::slice::from_ref(item))?,
                Format::Csv => table.csv(!self.no_header).into_bytes(),
                Format::Markdown => table.markdown().into_bytes(),
                Format::Name => names(facts.iter().take(1).map(|(_, cell)| cell.clone())),
            };
            out.write(&spec, &bytes)?;
        }
        Ok(())
    }
}

/// Builds a key-value table. Values are never truncated, because a secret may be shown only once.
fn facts_table(facts: &[(&str, Cell)], all: bool) -> Table {
    let mut table = Table::new(&["FACT", "VALUE"]);
    (table.whole, table.wrapped) = (vec!["FACT", "VALUE"], vec!["VALUE"]);
    for (name, cell) in facts.iter().filter(|(_, cell)| all || !cell.text.is_empty()) {
        table.row(vec![(*name).into(), cell.clone()]);
    }
    table
}

fn lines<T: Serialize>(items: &[T]) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    for item in items {
        serde_json::to_writer(&mut bytes, item).map_err(Failure::error)?;
        bytes.push(b'\n');
    }
    Ok(bytes)
}

fn names(cells: impl Iterator<Item = Cell>) -> Vec<u8> {
    let mut text = String::new();
    for cell in cells {
        text.push_str(&super::table::plain(&cell.text));
        text.push('\n');
    }
    text.into_bytes()
}

fn value(item: &impl Serialize) -> Result<Value, Failure> {
    serde_json::to_value(item).map_err(Failure::error)
}

fn id(item: &impl Serialize) -> Option<Cell> {
    anchorectl::json::id(&value(item).ok()?).map(Cell::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NARROW: Out = Out { terminal: true, color: false, width: Some(80) };

    #[test]
    fn a_secret_that_is_shown_once_is_shown_whole() {
        for length in [40, 64, 200] {
            let secret = "s".repeat(length);
            let facts = [("signing secret, shown once", secret.as_str().into())];
            let text = facts_table(&facts, false).text(NARROW.style(false, false, false));
            assert!(text.contains(&secret), "{text}");
        }
    }

    #[test]
    fn extra_columns_are_dropped_first_and_from_the_right() {
        let cell = |text: &String| Cell::from(text.as_str());
        let columns =
            [whole("NAME", cell), spare("STATE", cell), extra("TEAM", cell), extra("DUE", cell)];
        let (spec, rows) = (Spec { format: Format::Table, file: None }, ["x".repeat(20)]);
        let text = ListOutput::default().render(NARROW, &spec, "List", &rows, &columns).unwrap();
        let text = String::from_utf8(text).unwrap();
        assert!(text.contains("STATE") && text.contains("TEAM") && !text.contains("DUE"), "{text}");
    }

    #[test]
    fn narrow_terminals_cut_no_names_and_no_reasons() {
        let columns: [Column<[&str; 3]>; 4] = [
            column("TYPE", |row| row[0].into()),
            spare("RESOURCE", |row| row[1].into()),
            wraps("MESSAGE", |row| row[2].into()),
            whole("LEVEL", |_| "error".into()),
        ];
        let row = [
            "user.checks.tag.vulnerabilities.update.of.all",
            "image_digest",
            "the vulnerabilities of an image are others than before",
        ];
        let spec = Spec { format: Format::Table, file: None };
        let output = ListOutput::default();
        let text = output.render(NARROW, &spec, "EventTypeList", &[row], &columns).unwrap();
        let text = String::from_utf8(text).unwrap();
        assert!(text.contains(row[0]) && text.contains("error"), "{text}");
        assert!(row[2].split(' ').all(|word| text.contains(word)), "{text}");
        assert!(!text.contains("RESOURCE") && !text.contains('…'), "{text}");
        assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
    }
}
