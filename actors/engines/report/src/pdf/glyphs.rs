//! Shapes for the characters that the standard fonts lack. `fonts/generate.py` describes the data,
//! and `fonts/LICENSE` credits its authors.

use flate2::read::ZlibDecoder;
use std::io::Read as _;
use std::sync::OnceLock;

static PACKED: &[u8] = include_bytes!("../../fonts/glyphs.bin");
/// Blocks of 256 code points, each unpacked on first use.
static BLOCKS: [OnceLock<Vec<Glyph>>; 256] = [const { OnceLock::new() }; 256];
/// An empty box, for characters without a shape.
static MISSING: Glyph = Glyph { advance: 700, shape: Shape::Missing };

/// A bitmap has 16 rows, of which two are below the baseline.
const ROWS: usize = 16;
const PIXEL: f32 = 62.5;

pub(super) struct Glyph {
    /// In thousandths of the font size.
    pub(super) advance: u16,
    shape: Shape,
}

enum Shape {
    Missing,
    Bitmap(Vec<u8>),
    /// PDF path operators.
    Outline(String),
}

fn unpack(block: usize) -> Option<Vec<Glyph>> {
    let offset = |index: usize| {
        usize::try_from(u32::from_le_bytes(*PACKED.get(index * 4..)?.first_chunk()?)).ok()
    };
    let mut bytes = Vec::new();
    let packed = PACKED.get(offset(block)?..offset(block + 1)?)?;
    ZlibDecoder::new(packed).read_to_end(&mut bytes).ok()?;
    let (mut glyphs, mut rest) = (Vec::new(), bytes.as_slice());
    while let Some((head, tail)) = rest.split_first_chunk::<5>() {
        let advance = u16::from_le_bytes([head[1], head[2]]);
        let (data, tail) = tail.split_at_checked(u16::from_le_bytes([head[3], head[4]]).into())?;
        let shape = match head[0] {
            1 => Shape::Bitmap(data.to_vec()),
            2 => Shape::Outline(String::from_utf8_lossy(data).into_owned()),
            _ => Shape::Missing,
        };
        glyphs.push(Glyph { advance, shape });
        rest = tail;
    }
    Some(glyphs)
}

pub(super) fn find(letter: char) -> &'static Glyph {
    let (block, index) = (letter as usize / 256, letter as usize % 256);
    let glyphs = BLOCKS.get(block).map(|it| it.get_or_init(|| unpack(block).unwrap_or_default()));
    let glyph = glyphs.and_then(|glyphs| glyphs.get(index));
    glyph.filter(|glyph| !matches!(glyph.shape, Shape::Missing)).unwrap_or(&MISSING)
}

impl Glyph {
    /// Returns the operators that draw the glyph. Bold glyphs are also stroked.
    pub(super) fn drawing(&self, is_bold: bool) -> String {
        let (path, stroke) = match &self.shape {
            Shape::Missing => return "50 w 100 25 500 650 re S".to_owned(),
            Shape::Bitmap(bytes) => (self.pixels(bytes), 20),
            Shape::Outline(path) => (path.clone(), 45),
        };
        match (path.is_empty(), is_bold) {
            (true, _) => path,
            (false, true) => format!("{stroke} w {path} B"),
            (false, false) => format!("{path} f"),
        }
    }

    /// Returns a rectangle for each horizontal run of pixels.
    fn pixels(&self, bytes: &[u8]) -> String {
        let row_bytes = (bytes.len() / ROWS).max(1);
        // A combining mark is drawn over the preceding character.
        let left = if self.advance == 0 { -8.0 * row_bytes as f32 } else { 0.0 };
        let mut path = String::new();
        for (row_index, row) in bytes.chunks(row_bytes).enumerate() {
            let bits = row.iter().flat_map(|byte| (0..8).rev().map(move |bit| (byte >> bit) & 1));
            let bits: Vec<u8> = bits.collect();
            let (mut x, y) = (left * PIXEL, (13.0 - row_index as f32) * PIXEL);
            for run in bits.chunk_by(|a, b| a == b) {
                let width = run.len() as f32 * PIXEL;
                if run.first() == Some(&1) {
                    path.push_str(&format!("{x} {y} {width} {PIXEL} re "));
                }
                x += width;
            }
        }
        path
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_script_has_shapes() {
        assert!((0..256).all(|block| unpack(block).is_some_and(|glyphs| glyphs.len() == 256)));
        for letter in "łЖΩש".chars() {
            assert!(matches!(find(letter).shape, Shape::Outline(_)), "{letter}");
        }
        for letter in "日한कก".chars() {
            assert!(find(letter).drawing(false).ends_with("re  f"), "{letter}");
        }
        assert!(matches!(find('🦀').shape, Shape::Missing));
    }
}
