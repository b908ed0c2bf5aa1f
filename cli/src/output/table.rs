//! Tables that fit the terminal, with color and with control characters removed.

use crate::limits::CELL_CHARS_MAX;
use crate::output::page::keep_end;
use comfy_table::{Attribute, Color, ColumnConstraint, ContentArrangement, Row, Width, presets};
use kedge_api::kedge::fix_plan::escape_markdown;
use kedge_artifact::advisory::SeverityRank;

/// The meaning of a color. The text always conveys the same information.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tone {
    /// Critical, failed, stop.
    Bad,
    /// High.
    Severe,
    /// Medium, warn.
    Warn,
    /// Fine.
    Good,
    /// Unimportant.
    Dim,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Cell {
    pub(crate) text: String,
    pub(crate) tone: Option<Tone>,
}

impl Cell {
    pub(crate) fn new(text: impl Into<String>) -> Self {
        Self { text: text.into(), tone: None }
    }

    pub(crate) fn toned(text: impl Into<String>, tone: Tone) -> Self {
        Self { text: text.into(), tone: Some(tone) }
    }

    /// A severity in its color.
    pub(crate) fn severity(rank: SeverityRank) -> Self {
        let tone = match rank {
            SeverityRank::Critical => Tone::Bad,
            SeverityRank::High => Tone::Severe,
            SeverityRank::Medium => Tone::Warn,
            SeverityRank::Low | SeverityRank::Negligible | SeverityRank::Unknown => Tone::Dim,
        };
        Self::toned(rank.title(), tone)
    }
}

impl<T: Into<String>> From<T> for Cell {
    fn from(text: T) -> Self {
        Self::new(text)
    }
}

/// Sanitizes untrusted text into one line without control characters, so that a package name cannot
/// inject terminal escape sequences.
pub(crate) fn plain(text: &str) -> String {
    let visible = |c: char| match c {
        '\n' | '\r' | '\t' => ' ',
        c if c.is_control() || is_direction(c) => '\u{fffd}',
        c => c,
    };
    let mut line: String = text.chars().take(CELL_CHARS_MAX).map(visible).collect();
    // Characters have at most four bytes.
    if text.len() > CELL_CHARS_MAX && text.chars().nth(CELL_CHARS_MAX).is_some() {
        line.push_str(" … (truncated)");
    }
    line
}

/// Returns true for Unicode bidirectional control characters.
pub(crate) fn is_direction(c: char) -> bool {
    matches!(c, '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Characters between two columns.
const COLUMN_GAP: usize = 2;

/// Minimum useful width of a column that can be truncated.
const COLUMN_CHARS: usize = 14;

/// Line width of wrapped columns when there is no terminal, which keeps CI logs readable.
const WRAPPED_CHARS: usize = 80;

#[derive(Debug, Clone, Default)]
pub(crate) struct Table {
    pub(crate) header: Vec<String>,
    pub(crate) rows: Vec<Vec<Cell>>,
    /// Columns that are never truncated, because users copy their values.
    pub(crate) whole: Vec<&'static str>,
    /// Columns whose cells wrap. Columns that are also in `whole` break only between words.
    pub(crate) wrapped: Vec<&'static str>,
    /// Columns to drop, in order, when the terminal is too narrow.
    pub(crate) spare: Vec<&'static str>,
    /// A column of names, which lose their start when the terminal is too narrow.
    pub(crate) names: Option<&'static str>,
}

/// How a table is drawn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Style {
    /// Lines between columns.
    pub(crate) boxes: bool,
    pub(crate) color: bool,
    /// Maximum width in characters.
    pub(crate) width: Option<u16>,
    pub(crate) header: bool,
}

impl Style {
    /// Whether columns of these widths fit in a line.
    fn has_room(self, widths: impl Iterator<Item = usize>) -> bool {
        // A boxed table has a vertical line before each column and one after the last column. Most
        // of these lines are invisible.
        let (gap, end) = if self.boxes { (COLUMN_GAP + 1, 1) } else { (COLUMN_GAP, 0) };
        let taken = widths.map(|width| width + gap).sum::<usize>() + end;
        self.width.is_none_or(|width| taken <= usize::from(width))
    }
}

fn longest_word(text: &str) -> usize {
    text.split_whitespace().map(|word| word.chars().count()).max().unwrap_or(0)
}

impl Table {
    pub(crate) fn new(header: &[&str]) -> Self {
        let header = header.iter().map(|name| (*name).to_owned()).collect();
        Self { header, ..Self::default() }
    }

    pub(crate) fn row(&mut self, cells: Vec<Cell>) {
        self.rows.push(cells);
    }

    /// Returns, for each column, whether it fits.
    fn shown(&self, style: Style) -> Vec<bool> {
        let mut shown = vec![true; self.header.len()];
        let widths: Vec<usize> = (0..self.header.len()).map(|at| self.least_width(at)).collect();
        for name in &self.spare {
            let taken = widths.iter().zip(&shown).filter(|(_, shown)| **shown);
            if style.has_room(taken.map(|(width, _)| *width)) {
                break;
            }
            if let Some(at) = self.header.iter().position(|title| title == name) {
                shown[at] = false;
            }
        }
        shown
    }

    /// Returns the minimum useful width of a column.
    fn least_width(&self, column: usize) -> usize {
        let title = &self.header[column];
        let cells = self.rows.iter().filter_map(|row| row.get(column));
        let widest = cells.map(|cell| cell.text.chars().count()).max().unwrap_or(0);
        let is_whole = self.whole.contains(&title.as_str());
        let room = if is_whole { self.unbroken(column) } else { widest.min(COLUMN_CHARS) };
        room.max(title.chars().count())
    }

    /// Returns the width of a column's longest unbreakable text, in its title or its cells.
    fn unbroken(&self, column: usize) -> usize {
        let title = self.header[column].as_str();
        let cells = self.rows.iter().filter_map(|row| row.get(column)).map(|cell| &cell.text);
        let widest = match (self.whole.contains(&title), self.wrapped.contains(&title)) {
            (true, false) => cells.map(|text| text.chars().count()).max(),
            (true, true) => cells.map(|text| longest_word(text)).max(),
            (false, _) => None,
        };
        widest.unwrap_or(0).max(longest_word(title))
    }

    /// Sets the minimum width of each visible column.
    fn constrain(&self, table: &mut comfy_table::Table, shown: &[usize]) {
        for (place, at) in shown.iter().enumerate() {
            let title = self.header[*at].as_str();
            let is_line = self.whole.contains(&title) && !self.wrapped.contains(&title);
            let least = u16::try_from(self.unbroken(*at) + COLUMN_GAP).unwrap_or(u16::MAX);
            if let Some(column) = table.column_mut(place) {
                column.set_constraint(match is_line {
                    true => ColumnConstraint::ContentWidth,
                    false => ColumnConstraint::LowerBoundary(Width::Fixed(least)),
                });
            }
        }
    }

    /// Limits the width of wrapped columns when the table has no width. Words are never broken, and
    /// columns in `whole` stay on one line.
    fn limit(&self, table: &mut comfy_table::Table, shown: &[usize]) {
        for (place, at) in shown.iter().enumerate() {
            let title = self.header[*at].as_str();
            if !self.wrapped.contains(&title) || self.whole.contains(&title) {
                continue;
            }
            let cells = self.rows.iter().filter_map(|row| row.get(*at));
            let word = cells.map(|cell| longest_word(&cell.text)).max().unwrap_or(0);
            let most = u16::try_from(word.max(WRAPPED_CHARS) + COLUMN_GAP).unwrap_or(u16::MAX);
            if let Some(column) = table.column_mut(place) {
                column.set_constraint(ColumnConstraint::UpperBoundary(Width::Fixed(most)));
            }
        }
    }

    /// Returns the table with names that fit beside the others.
    fn with_shortened_names(&self, style: Style, shown: &[bool]) -> Option<Self> {
        let names = self.header.iter().position(|title| Some(title.as_str()) == self.names)?;
        let width = usize::from(style.width?);

        let others = (0..shown.len()).filter(|at| shown[*at] && *at != names);
        let taken: usize = others.map(|at| self.least_width(at) + COLUMN_GAP + 1).sum();
        let room = width.saturating_sub(taken + COLUMN_GAP + 2).max(COLUMN_CHARS);

        let mut table = Self { names: None, ..self.clone() };
        table.whole.extend(self.names);
        for cell in table.rows.iter_mut().filter_map(|row| row.get_mut(names)) {
            cell.text = keep_end(&cell.text, room);
        }
        Some(table)
    }

    /// Renders the table for a terminal or log.
    pub(crate) fn text(&self, style: Style) -> String {
        let shown = self.shown(style);
        if let Some(shortened) = self.with_shortened_names(style, &shown) {
            return shortened.text(style);
        }

        let is_shown = |at: usize| shown.get(at).copied().unwrap_or(true);
        let places: Vec<usize> = (0..self.header.len()).filter(|at| is_shown(*at)).collect();
        // Omit borders if the terminal has to wrap the lines anyway.
        let boxes = style.boxes && style.has_room(places.iter().map(|at| self.unbroken(*at)));
        let wraps = places.iter().any(|at| self.wrapped.contains(&self.header[*at].as_str()));
        let mut table = comfy_table::Table::new();
        if boxes {
            table.load_style(presets::UTF8_BORDERS_ONLY);
        } else {
            table.load_style(presets::NOTHING);
        }
        if style.color {
            table.enforce_styling();
        } else {
            table.force_no_tty();
        }
        match style.width {
            Some(width) => {
                table.set_content_arrangement(ContentArrangement::Dynamic).set_width(width);
            }
            None => {
                table.set_content_arrangement(ContentArrangement::Disabled);
            }
        }
        table.set_truncation_indicator("…");
        if style.header && !self.header.is_empty() {
            let names = self.header.iter().enumerate().filter(|(at, _)| is_shown(*at));
            table.set_header(
                names.map(|(_, n)| comfy_table::Cell::new(n).add_attribute(Attribute::Bold)),
            );
        }
        for cells in &self.rows {
            let cells = cells.iter().enumerate().filter(|(at, _)| is_shown(*at));
            let mut row = Row::from(cells.map(|(_, cell)| drawn(cell)).collect::<Vec<_>>());
            if !wraps {
                row.max_height(1);
            }
            table.add_row(row);
        }
        match style.width {
            Some(_) => self.constrain(&mut table, &places),
            None => self.limit(&mut table, &places),
        }
        if !boxes {
            for column in table.column_iter_mut() {
                column.set_padding((0, 2));
            }
        }
        let mut text = table.trim_fmt();
        if !text.is_empty() {
            text.push('\n');
        }
        text
    }

    /// Comma-separated values (RFC 4180).
    pub(crate) fn csv(&self, header: bool) -> String {
        let mut writer = csv::Writer::from_writer(Vec::new());
        let names = (header && !self.header.is_empty()).then(|| self.header.clone());
        let rows = self.rows.iter().map(|row| row.iter().map(csv_field).collect());
        for record in names.into_iter().chain(rows) {
            let record: Vec<String> = record;
            writer.write_record(&record).expect("rows have equal length and are written to memory");
        }
        let bytes = writer.into_inner().expect("writing to memory cannot fail");
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// A table in Markdown.
    pub(crate) fn markdown(&self) -> String {
        let line = |cells: Vec<String>| format!("| {} |\n", cells.join(" | "));
        let escaped = |text: &str| escape_markdown(&plain(text));
        let mut text = line(self.header.iter().map(|name| escaped(name)).collect());
        text.push_str(&line(self.header.iter().map(|_| "---".to_owned()).collect()));
        for row in &self.rows {
            text.push_str(&line(row.iter().map(|cell| escaped(&cell.text)).collect()));
        }
        text
    }
}

/// Prefixes an apostrophe to text that a spreadsheet could run as a formula, as reports do. Plain
/// numbers and the placeholder `-` are safe.
fn csv_field(Cell { text, .. }: &Cell) -> String {
    let digits = text.strip_prefix(['+', '-']).unwrap_or(text);
    let is_number = digits.starts_with(|c: char| c.is_ascii_digit())
        && digits.chars().all(|c| c.is_ascii_digit() || c == '.');
    let begins = ['=', '+', '-', '@', '\t', '\r', '\n', '＝', '＋', '－', '＠'];
    let is_formula = text.starts_with(begins) && !is_number && text != "-";
    if is_formula { format!("'{text}") } else { text.clone() }
}

fn drawn(cell: &Cell) -> comfy_table::Cell {
    let drawn = comfy_table::Cell::new(plain(&cell.text));
    match cell.tone {
        None => drawn,
        Some(Tone::Bad) => drawn.fg(Color::Red).add_attribute(Attribute::Bold),
        Some(Tone::Severe) => drawn.fg(Color::Red),
        Some(Tone::Warn) => drawn.fg(Color::Yellow),
        Some(Tone::Good) => drawn.fg(Color::Green),
        Some(Tone::Dim) => drawn.fg(Color::DarkGrey),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BARE: Style = Style { boxes: false, color: false, width: None, header: true };

    fn sample() -> Table {
        let mut table = Table::new(&["NAME", "SEVERITY"]);
        table.row(vec!["openssl|x".into(), Cell::severity(SeverityRank::High)]);
        table.row(vec!["a-package-with-a-long-name".into(), "Low".into()]);
        table
    }

    #[test]
    fn bare_tables_have_no_lines_and_no_colours() {
        let text = sample().text(BARE);
        assert_eq!(
            text,
            "NAME                        SEVERITY\nopenssl|x                   High\n\
             a-package-with-a-long-name  Low\n"
        );
    }

    #[test]
    fn long_texts_take_more_lines_without_a_terminal_too() {
        let mut table = Table::new(&["STATE", "FOUND", "ID"]);
        (table.whole, table.wrapped) = (vec!["ID"], vec!["FOUND"]);
        let (link, id) = (format!("https://example.com/{}", "a".repeat(70)), "i".repeat(99));
        let found = format!("{}{link}", "something is wrong ".repeat(12));
        table.row(vec!["fail".into(), found.into(), id.as_str().into()]);
        table.row(vec!["ok".into(), "fine".into(), "1".into()]);
        let text = table.text(BARE);
        assert!(text.contains(&link) && text.contains(&id), "{text}");
        assert!(text.lines().all(|line| line.chars().count() < 6 + 90 + 4 + 99 + 4), "{text}");
        assert!(text.lines().count() > 4, "{text}");
    }

    #[test]
    fn narrow_terminals_cut_with_an_ellipsis() {
        let text = sample().text(Style { width: Some(24), ..BARE });
        assert!(text.contains('…'), "{text}");
        assert!(text.lines().all(|line| line.chars().count() <= 24), "{text}");
    }

    #[test]
    fn ids_stay_whole_and_spare_columns_go() {
        let mut table = Table::new(&["NAME", "ID", "EPSS", "TYPE"]);
        (table.whole, table.spare) = (vec!["ID"], vec!["EPSS", "TYPE"]);
        let (name, id) = ("a-package-with-a-long-name", "GHSA-1234-5678-9abc");
        table.row(vec![name.into(), id.into(), "12.5%".into(), "python".into()]);
        for (width, types, epss) in [(80, true, true), (46, true, false), (38, false, false)] {
            let text = table.text(Style { width: Some(width), ..BARE });
            assert!(text.contains(id), "{width}: {text}");
            assert_eq!(
                (text.contains("TYPE"), text.contains("EPSS")),
                (types, epss),
                "{width}: {text}"
            );
        }
    }

    #[test]
    fn reasons_take_more_lines_and_no_title_breaks() {
        let mut table = Table::new(&["STATE", "VULNERABILITY", "WHAT TO DO"]);
        table.wrapped = vec!["WHAT TO DO"];
        let advice = "free some space on the disk of the node, or give it another one";
        table.row(vec!["fail".into(), "disk".into(), advice.into()]);
        let text = table.text(Style { width: Some(50), boxes: true, ..BARE });
        assert!(text.contains("VULNERABILITY") && !text.contains('…'), "{text}");
        assert!(advice.split(' ').all(|word| text.contains(word)), "{text}");
        assert!(text.lines().all(|line| line.chars().count() <= 50), "{text}");
    }

    #[test]
    fn truncated_text_is_marked() {
        let text = "ä".repeat(CELL_CHARS_MAX);
        assert_eq!(plain(&text), text);
        let cut = plain(&format!("{text}x"));
        assert!(cut.starts_with(&text) && cut.contains("(truncated)"));
    }

    #[test]
    fn color_accompanies_the_text() {
        let text = sample().text(Style { color: true, ..BARE });
        assert!(text.contains("\u{1b}[") && text.contains("High"), "{text:?}");
    }

    #[test]
    fn hostile_names_cannot_steer_the_terminal() {
        let mut table = Table::new(&["NAME"]);
        table.row(vec!["a\u{1b}[2Jb\nc\u{202e}d".into()]);
        let text = table.text(BARE);
        assert!(!text.contains('\u{1b}') && text.lines().count() == 2, "{text:?}");
    }

    #[test]
    fn csv_neutralizes_formulas_but_not_numbers_or_placeholders() {
        let mut table = Table::default();
        table.row(
            ["=1+1", "+A1", "-1+1", "@babel/core", "-", "-1.5", "+3", "a=b"].map(Cell::from).into(),
        );
        assert_eq!(table.csv(false), "'=1+1,'+A1,'-1+1,'@babel/core,-,-1.5,+3,a=b\n");
    }

    #[test]
    fn csv_quotes_and_markdown_escapes() {
        let mut table = Table::new(&["A", "B"]);
        table.row(vec!["x,\"y\"".into(), "p|q".into()]);
        assert_eq!(table.csv(true), "A,B\n\"x,\"\"y\"\"\",p|q\n");
        assert_eq!(table.markdown(), "| A | B |\n| --- | --- |\n| x,\"y\" | p\\|q |\n");
    }
}
