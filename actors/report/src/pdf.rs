//! Writes PDF (ISO 32000-1) page by page, keeping only object offsets in memory. Existing libraries
//! buffer the whole document.
//!
//! The output uses two standard fonts, whose metrics and encoding are in `font`. The fonts cover
//! Western European characters. Other characters appear as `?`, and a note on the last page
//! explains this.

mod font;

use crate::format::Encoder;
use crate::table::{Cell, Head};
use flate2::Compression;
use flate2::write::ZlibEncoder;
use font::Font;
use std::io::Write as _;

/// A4 landscape, in points.
const WIDTH: f32 = 842.0;
const HEIGHT: f32 = 595.0;
const MARGIN: f32 = 34.0;
/// Font size and line height of the table.
const SIZE: f32 = 7.5;
const LINE: f32 = 9.5;
/// Space between cells.
const GAP: f32 = 6.0;

/// The objects that are written last have reserved numbers.
const CATALOG: usize = 1;
const PAGES: usize = 2;
const INFO: usize = 3;
const FONTS: [usize; 2] = [4, 5];

pub(crate) struct Pdf {
    title: String,
    /// Left edge, width and title of each column.
    columns: Vec<(f32, f32, String)>,
    /// Byte offsets by object number.
    places: Vec<usize>,
    written: usize,
    pages: Vec<usize>,
    page: String,
    /// Baseline of the next line.
    y: f32,
    is_empty: bool,
    has_missing: bool,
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
            places: vec![0; FONTS[1] + 1],
            written: 0,
            pages: Vec::new(),
            page: String::new(),
            y: HEIGHT - MARGIN - 6.0,
            is_empty: true,
            has_missing: false,
        };
        // The second line marks the file as binary.
        pdf.put(b"%PDF-1.7\n%\xe2\xe3\xcf\xd3\n", out);
        for (number, font) in FONTS.into_iter().zip([Font::Plain, Font::Bold]) {
            let text = format!(
                "<</Type/Font/Subtype/Type1/BaseFont/{}/Encoding/WinAnsiEncoding>>",
                font.name()
            );
            pdf.object(number, text.as_bytes(), out);
        }
        let title = head.title.clone();
        pdf.text(MARGIN, pdf.y, Font::Bold, 14.0, &title);
        pdf.y -= 16.0;
        for (name, value) in &head.facts {
            for line in
                font::lines(&format!("{name}: {value}"), Font::Plain, SIZE, WIDTH - 2.0 * MARGIN)
            {
                pdf.text(MARGIN, pdf.y, Font::Plain, SIZE, &line);
                pdf.y -= LINE;
            }
        }
        pdf.y -= LINE;
        pdf.titles();
        pdf
    }

    fn put(&mut self, bytes: &[u8], out: &mut Vec<u8>) {
        out.extend_from_slice(bytes);
        self.written += bytes.len();
    }

    fn object(&mut self, number: usize, content: &[u8], out: &mut Vec<u8>) {
        if let Some(place) = self.places.get_mut(number) {
            *place = self.written;
        }
        self.put(format!("{number} 0 obj\n").as_bytes(), out);
        self.put(content, out);
        self.put(b"\nendobj\n", out);
    }

    /// Writes an object and returns its new number.
    fn add(&mut self, content: &[u8], out: &mut Vec<u8>) -> usize {
        let number = self.places.len();
        self.places.push(0);
        self.object(number, content, out);
        number
    }

    fn text(&mut self, x: f32, y: f32, font: Font, size: f32, text: &str) {
        let (text, has_missing) = font::encode(text);
        self.has_missing |= has_missing;
        let name = font.resource();
        self.page.push_str(&format!("BT /{name} {size} Tf {x:.1} {y:.1} Td ({text}) Tj ET\n"));
    }

    /// Draws a horizontal rule.
    fn rule(&mut self, y: f32, gray: f32) {
        let right = WIDTH - MARGIN;
        self.page.push_str(&format!("{gray} G 0.4 w {MARGIN} {y:.1} m {right} {y:.1} l S\n"));
    }

    /// Draws the column headers.
    fn titles(&mut self) {
        for (x, width, title) in self.columns.clone() {
            let size = font::fitting_size(&title, Font::Bold, SIZE, width);
            let title = font::lines(&title, Font::Bold, size, width).swap_remove(0);
            self.text(x, self.y, Font::Bold, size, &title);
        }
        self.rule(self.y - 3.0, 0.3);
        self.y -= LINE + 3.0;
    }

    fn end_page(&mut self, out: &mut Vec<u8>) {
        let number = format!("{}", self.pages.len() + 1);
        self.text(WIDTH - MARGIN - 20.0, MARGIN - 14.0, Font::Plain, SIZE, &number);
        let mut packed = ZlibEncoder::new(Vec::new(), Compression::fast());
        let content = packed.write_all(self.page.as_bytes()).and_then(|()| packed.finish());
        let content = content.expect("writing to memory cannot fail");
        self.page.clear();
        let mut stream =
            format!("<</Length {}/Filter/FlateDecode>>stream\n", content.len()).into_bytes();
        stream.extend(content);
        stream.extend_from_slice(b"\nendstream");
        let content = self.add(&stream, out);
        let [plain, bold] = FONTS;
        let page = format!(
            "<</Type/Page/Parent {PAGES} 0 R/MediaBox[0 0 {WIDTH} {HEIGHT}]/Contents {content} 0 R\
             /Resources<</Font<</{} {plain} 0 R/{} {bold} 0 R>>>>>>",
            Font::Plain.resource(),
            Font::Bold.resource()
        );
        let page = self.add(page.as_bytes(), out);
        self.pages.push(page);
        self.y = HEIGHT - MARGIN - 6.0;
    }

    /// Starts a new page if the current page is full.
    fn make_room(&mut self, out: &mut Vec<u8>) {
        if self.y < MARGIN + 4.0 {
            self.next_page(out);
        }
    }

    /// Starts a new page.
    fn next_page(&mut self, out: &mut Vec<u8>) {
        self.end_page(out);
        let title = self.title.clone();
        self.text(MARGIN, HEIGHT - MARGIN + 6.0, Font::Plain, SIZE, &title);
        self.titles();
    }

    fn remark(&mut self, text: &str, out: &mut Vec<u8>) {
        for line in font::lines(text, Font::Plain, SIZE, WIDTH - 2.0 * MARGIN) {
            self.make_room(out);
            self.text(MARGIN, self.y, Font::Plain, SIZE, &line);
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
                    self.text(*x, self.y, Font::Plain, *size, line);
                }
            }
            self.y -= LINE;
        }
        self.rule(self.y + LINE - 2.6, 0.85);
        self.y -= 1.0;
    }

    fn end(&mut self, notes: &[String], out: &mut Vec<u8>) {
        if self.is_empty {
            self.remark("No rows match this report.", out);
        }
        for note in notes {
            self.remark(note, out);
        }
        if self.has_missing {
            let text = "Characters that this document's fonts do not support are shown as ?. Use \
                 another format to see them.";
            self.remark(text, out);
        }
        self.end_page(out);
        let kids: Vec<String> = self.pages.iter().map(|page| format!("{page} 0 R")).collect();
        let pages = format!("<</Type/Pages/Count {}/Kids[{}]>>", kids.len(), kids.join(" "));
        self.object(PAGES, pages.as_bytes(), out);
        self.object(CATALOG, format!("<</Type/Catalog/Pages {PAGES} 0 R>>").as_bytes(), out);
        let title = font::encode(&self.title).0;
        self.object(INFO, format!("<</Title({title})/Producer(kedge)>>").as_bytes(), out);
        let (start, count) = (self.written, self.places.len());
        let mut table = format!("xref\n0 {count}\n0000000000 65535 f \n");
        for place in self.places.iter().skip(1) {
            table.push_str(&format!("{place:010} 00000 n \n"));
        }
        table.push_str(&format!(
            "trailer\n<</Size {count}/Root {CATALOG} 0 R/Info {INFO} 0 R>>\nstartxref\n{start}\n%%EOF\n"
        ));
        self.put(table.as_bytes(), out);
    }
}
