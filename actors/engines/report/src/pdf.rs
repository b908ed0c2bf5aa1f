//! Writes PDF (ISO 32000-1) page by page, keeping only object offsets in memory. Existing libraries
//! buffer the whole document.
//!
//! Western European text uses two standard fonts (`font`), and other text uses embedded `glyphs`.
//! This module lays out tables, and `sheet` is for a single page with a free layout.

mod file;
mod font;
mod glyphs;
pub(crate) mod sheet;

use crate::format::Encoder;
use crate::table::{Cell, Head};
use crate::totals::Totals;
use file::File;
use font::Font;

/// A4 landscape, in points.
const WIDTH: f32 = 842.0;
const HEIGHT: f32 = 595.0;
const MARGIN: f32 = 34.0;
/// Font size and line height of the table.
const SIZE: f32 = 7.5;
const LINE: f32 = 9.5;
/// Space between cells.
const GAP: f32 = 6.0;

pub(crate) struct Pdf {
    title: String,
    /// Left edge, width and title of each column.
    columns: Vec<(f32, f32, String)>,
    file: File,
    /// Baseline of the next line.
    y: f32,
    is_empty: bool,
}

impl Pdf {
    pub(crate) fn begin(head: &Head, out: &mut Vec<u8>) -> Self {
        let all: u32 = head.columns.iter().map(|column| u32::from(column.share.max(1))).sum();
        let mut x = MARGIN;
        let columns = head.columns.iter().map(|column| {
            let share = f32::from(column.share.max(1)) / all as f32;
            let (left, width) = (x, (WIDTH - 2.0 * MARGIN) * share);
            x += width;
            (left, width - GAP, column.title.clone())
        });
        let mut pdf = Self {
            title: head.title.clone(),
            columns: columns.collect(),
            file: File::begin((WIDTH, HEIGHT), out),
            y: HEIGHT - MARGIN - 6.0,
            is_empty: true,
        };
        let title = head.title.clone();
        pdf.file.text(MARGIN, pdf.y, Font::Bold, 14.0, &title);
        pdf.y -= 16.0;
        for (name, value) in &head.facts {
            for line in
                font::lines(&format!("{name}: {value}"), Font::Plain, SIZE, WIDTH - 2.0 * MARGIN)
            {
                pdf.file.text(MARGIN, pdf.y, Font::Plain, SIZE, &line);
                pdf.y -= LINE;
            }
        }
        pdf.y -= LINE;
        pdf.titles();
        pdf
    }

    /// Draws a horizontal rule.
    fn rule(&mut self, y: f32, gray: f32) {
        let right = WIDTH - MARGIN;
        self.file.page.push_str(&format!("{gray} G 0.4 w {MARGIN} {y:.1} m {right} {y:.1} l S\n"));
    }

    /// Draws the column headers.
    fn titles(&mut self) {
        for (x, width, title) in self.columns.clone() {
            let size = font::fitting_size(&title, Font::Bold, SIZE, width);
            let title = font::lines(&title, Font::Bold, size, width).swap_remove(0);
            self.file.text(x, self.y, Font::Bold, size, &title);
        }
        self.rule(self.y - 3.0, 0.3);
        self.y -= LINE + 3.0;
    }

    fn number_page(&mut self) {
        let number = format!("Page {}", self.file.page_number());
        self.file.text(WIDTH - MARGIN - 36.0, MARGIN - 14.0, Font::Plain, SIZE, &number);
    }

    /// Starts a new page if the current page is full.
    fn make_room(&mut self, out: &mut Vec<u8>) {
        if self.y < MARGIN + 4.0 {
            self.next_page(out);
        }
    }

    /// Starts a new page.
    fn next_page(&mut self, out: &mut Vec<u8>) {
        self.number_page();
        self.file.end_page(out);
        self.y = HEIGHT - MARGIN - 6.0;
        let title = self.title.clone();
        self.file.text(MARGIN, HEIGHT - MARGIN + 6.0, Font::Plain, SIZE, &title);
        self.titles();
    }

    fn remark(&mut self, text: &str, out: &mut Vec<u8>) {
        for line in font::lines(text, Font::Plain, SIZE, WIDTH - 2.0 * MARGIN) {
            self.make_room(out);
            self.file.text(MARGIN, self.y, Font::Plain, SIZE, &line);
            self.y -= LINE;
        }
    }
}

impl Encoder for Pdf {
    fn row(&mut self, cells: &[Cell], out: &mut Vec<u8>) {
        self.is_empty = false;
        let columns: Vec<(f32, f32)> =
            self.columns.iter().map(|(x, width, _)| (*x, *width)).collect();
        let cells = cells.iter().zip(&columns);
        let cells: Vec<(f32, f32, Vec<String>)> = cells
            .map(|(cell, (x, width))| {
                let text = cell.shown();
                let size = font::fitting_size(&text, Font::Plain, SIZE, *width);
                (*x, size, font::lines(&text, Font::Plain, size, *width))
            })
            .collect();
        let count = cells.iter().map(|(_, _, lines)| lines.len()).max().unwrap_or_default();
        // Keep a row on one page unless it is taller than half a page.
        let height = LINE * count.saturating_sub(1) as f32;
        if self.y - height < MARGIN + 4.0 && height < HEIGHT / 2.0 {
            self.next_page(out);
        }
        for number in 0..count {
            self.make_room(out);
            for (x, size, lines) in &cells {
                if let Some(line) = lines.get(number).filter(|line| !line.is_empty()) {
                    self.file.text(*x, self.y, Font::Plain, *size, line);
                }
            }
            self.y -= LINE;
        }
        self.rule(self.y + LINE - 2.6, 0.85);
        self.y -= 1.0;
    }

    fn end(&mut self, notes: &[String], totals: &Totals, out: &mut Vec<u8>) {
        if self.is_empty {
            self.remark("No rows match this report.", out);
        }
        for note in totals.before(notes) {
            self.remark(&note, out);
        }
        self.number_page();
        self.file.end(&self.title, out);
    }
}
