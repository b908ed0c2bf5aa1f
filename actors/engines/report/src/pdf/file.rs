//! The structure of a PDF file: objects, pages, fonts and the cross-reference table.
//!
//! Characters that Helvetica lacks are collected in Type 3 fonts (ISO 32000-1, 9.6.5), which have
//! only the glyphs that the document uses. They are written last, with a map back to Unicode.

use super::font::{self, Font};
use super::glyphs;
use flate2::Compression;
use flate2::write::ZlibEncoder;
use std::collections::HashMap;
use std::io::Write as _;

/// The objects that are written last have reserved numbers.
const CATALOG: usize = 1;
const PAGES: usize = 2;
const INFO: usize = 3;
const RESOURCES: usize = 4;

/// Glyphs in one font. One section of a Unicode map has at most 100 entries.
const FONT_GLYPHS: usize = 100;
/// Maximum number of distinct glyphs in a document, several times as many as a language uses.
/// Further characters appear as U+FFFD.
const GLYPHS_MAX: usize = 30_000;

pub(super) struct File {
    /// Width and height of each page, in points.
    size: (f32, f32),
    /// Byte offsets by object number.
    places: Vec<usize>,
    written: usize,
    pages: Vec<usize>,
    /// The operators of the current page.
    pub(super) page: String,
    glyphs: Vec<(char, Font)>,
    glyph_indexes: HashMap<(char, Font), usize>,
}

/// Encodes text as hexadecimal UTF-16.
fn utf16(text: &str) -> String {
    text.encode_utf16().map(|unit| format!("{unit:04X}")).collect::<Vec<_>>().concat()
}

impl File {
    pub(super) fn begin(size: (f32, f32), out: &mut Vec<u8>) -> Self {
        let mut file = Self {
            size,
            places: vec![0; RESOURCES + 1],
            written: 0,
            pages: Vec::new(),
            page: String::new(),
            glyphs: Vec::new(),
            glyph_indexes: HashMap::new(),
        };
        // The second line marks the file as binary.
        file.put(b"%PDF-1.7\n%\xe2\xe3\xcf\xd3\n", out);
        file
    }

    pub(super) const fn page_number(&self) -> usize {
        self.pages.len() + 1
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

    fn add_stream(&mut self, text: &str, out: &mut Vec<u8>) -> usize {
        let mut packed = ZlibEncoder::new(Vec::new(), Compression::fast());
        let content = packed.write_all(text.as_bytes()).and_then(|()| packed.finish());
        let content = content.expect("writing to memory cannot fail");
        let mut stream =
            format!("<</Length {}/Filter/FlateDecode>>stream\n", content.len()).into_bytes();
        stream.extend(content);
        stream.extend_from_slice(b"\nendstream");
        self.add(&stream, out)
    }

    fn glyph_index(&mut self, letter: char, font: Font) -> usize {
        let fits =
            self.glyphs.len() < GLYPHS_MAX || self.glyph_indexes.contains_key(&(letter, font));
        let key = (if fits { letter } else { char::REPLACEMENT_CHARACTER }, font);
        *self.glyph_indexes.entry(key).or_insert_with(|| {
            self.glyphs.push(key);
            self.glyphs.len() - 1
        })
    }

    /// Draws one line of text whose baseline starts at `x` and `y`.
    pub(super) fn text(&mut self, x: f32, y: f32, font: Font, size: f32, text: &str) {
        self.page.push_str(&format!("BT {x:.1} {y:.1} Td"));
        let letters = font::in_visual_order(text);
        let is_standard = |letter: &char| font::standard_code(*letter).is_some();
        for run in letters.chunk_by(|a, b| is_standard(a) && is_standard(b)) {
            let operators = match run {
                [letter] if !is_standard(letter) => {
                    let index = self.glyph_index(*letter, font);
                    let (number, code) = (index / FONT_GLYPHS, index % FONT_GLYPHS);
                    format!(" /G{number} {size} Tf <{code:02X}> Tj")
                }
                _ => format!(" /{} {size} Tf ({}) Tj", font.resource(), font::encode(run)),
            };
            self.page.push_str(&operators);
        }
        self.page.push_str(" ET\n");
    }

    pub(super) fn end_page(&mut self, out: &mut Vec<u8>) {
        let operators = std::mem::take(&mut self.page);
        let content = self.add_stream(&operators, out);
        let (width, height) = self.size;
        let page = format!(
            "<</Type/Page/Parent {PAGES} 0 R/MediaBox[0 0 {width} {height}]/Contents {content} 0 R\
             /Resources {RESOURCES} 0 R>>"
        );
        let page = self.add(page.as_bytes(), out);
        self.pages.push(page);
    }

    fn add_font(&mut self, letters: &[(char, Font)], out: &mut Vec<u8>) -> usize {
        let [mut names, mut shapes, mut widths, mut unicode] = [const { String::new() }; 4];
        for (code, (letter, font)) in letters.iter().enumerate() {
            let advance = font.width(*letter, 1_000.0).round();
            let drawing = glyphs::find(*letter).drawing(*font == Font::Bold);
            let shape = format!("{advance} 0 -1000 -400 1400 1100 d1 {drawing}");
            let shape = self.add_stream(&shape, out);
            names.push_str(&format!("/g{code}"));
            shapes.push_str(&format!("/g{code} {shape} 0 R"));
            widths.push_str(&format!("{advance} "));
            unicode.push_str(&format!("<{code:02X}> <{}>\n", utf16(&letter.to_string())));
        }
        let count = letters.len();
        let unicode = format!(
            "/CIDInit /ProcSet findresource begin 12 dict begin begincmap\n\
             /CIDSystemInfo <</Registry (Adobe) /Ordering (UCS) /Supplement 0>> def\n\
             /CMapName /Adobe-Identity-UCS def /CMapType 2 def\n\
             1 begincodespacerange <00> <FF> endcodespacerange\n\
             {count} beginbfchar\n{unicode}endbfchar\n\
             endcmap CMapName currentdict /CMap defineresource pop end end"
        );
        let unicode = self.add_stream(&unicode, out);
        let font = format!(
            "<</Type/Font/Subtype/Type3/FontBBox[-1000 -400 1400 1100]\
             /FontMatrix[0.001 0 0 0.001 0 0]/CharProcs<<{shapes}>>\
             /Encoding<</Type/Encoding/Differences[0{names}]>>/FirstChar 0/LastChar {}\
             /Widths[{widths}]/Resources<<>>/ToUnicode {unicode} 0 R>>",
            count.saturating_sub(1)
        );
        self.add(font.as_bytes(), out)
    }

    /// Ends the current page and the file.
    pub(super) fn end(&mut self, title: &str, out: &mut Vec<u8>) {
        self.end_page(out);
        let mut fonts = String::new();
        for font in [Font::Plain, Font::Bold] {
            let text = format!(
                "<</Type/Font/Subtype/Type1/BaseFont/{}/Encoding/WinAnsiEncoding>>",
                font.name()
            );
            fonts.push_str(&format!("/{} {} 0 R", font.resource(), self.add(text.as_bytes(), out)));
        }
        for (number, letters) in std::mem::take(&mut self.glyphs).chunks(FONT_GLYPHS).enumerate() {
            fonts.push_str(&format!("/G{number} {} 0 R", self.add_font(letters, out)));
        }
        self.object(RESOURCES, format!("<</Font<<{fonts}>>>>").as_bytes(), out);
        let kids: Vec<String> = self.pages.iter().map(|page| format!("{page} 0 R")).collect();
        let pages = format!("<</Type/Pages/Count {}/Kids[{}]>>", kids.len(), kids.join(" "));
        self.object(PAGES, pages.as_bytes(), out);
        self.object(CATALOG, format!("<</Type/Catalog/Pages {PAGES} 0 R>>").as_bytes(), out);
        let info = format!("<</Title<FEFF{}>/Producer(kedge)>>", utf16(title));
        self.object(INFO, info.as_bytes(), out);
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_scripts_use_embedded_glyphs() {
        let mut out = Vec::new();
        let mut file = File::begin((100.0, 100.0), &mut out);
        file.text(1.0, 2.0, Font::Plain, 9.0, "a/日Ж日");
        let expected = "BT 1.0 2.0 Td /F1 9 Tf (a/) Tj /G0 9 Tf <00> Tj /G0 9 Tf <01> Tj \
                        /G0 9 Tf <00> Tj ET\n";
        assert_eq!(file.page, expected);
        file.end("日🦀", &mut out);
        let text = String::from_utf8_lossy(&out);
        assert!(text.contains("/Differences[0/g0/g1]") && text.contains("/ToUnicode"), "{text}");
        assert!(text.contains("/Title<FEFF65E5D83EDD80>"), "{text}");
    }
}
