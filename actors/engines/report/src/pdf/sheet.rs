//! A single A4 page with freely placed text and shapes. Positions are in points from the top left.

use super::file::File;
use super::font::{self, Font};

const WIDTH: f32 = 595.0;
const HEIGHT: f32 = 842.0;

/// A color as `0xRRGGBB`.
pub type Color = u32;

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct TextStyle {
    pub size: f32,
    pub is_bold: bool,
    pub color: Color,
}

impl TextStyle {
    const fn font(self) -> Font {
        if self.is_bold { Font::Bold } else { Font::Plain }
    }

    #[must_use]
    pub fn width(self, text: &str) -> f32 {
        text.chars().map(|letter| self.font().width(letter, self.size)).sum()
    }

    /// Wraps text to `width`. Text beyond `count_max` lines is replaced by an ellipsis.
    #[must_use]
    pub fn lines(self, text: &str, width: f32, count_max: usize) -> Vec<String> {
        let mut lines = font::lines(text, self.font(), self.size, width);
        if lines.len() > count_max {
            let mut last = lines.split_off(count_max.saturating_sub(1)).concat();
            let mut room = width - self.width("…");
            last.retain(|letter| {
                room -= self.font().width(letter, self.size);
                room >= 0.0
            });
            lines.push(last + "…");
        }
        lines
    }
}

pub struct Sheet {
    file: File,
    bytes: Vec<u8>,
}

impl Default for Sheet {
    fn default() -> Self {
        let mut bytes = Vec::new();
        Self { file: File::begin((WIDTH, HEIGHT), &mut bytes), bytes }
    }
}

impl Sheet {
    fn set_color(&mut self, color: Color) {
        let [_, red, green, blue] = color.to_be_bytes().map(|part| f32::from(part) / 255.0);
        let color = format!("{red:.3} {green:.3} {blue:.3}");
        self.file.page.push_str(&format!("{color} rg {color} RG\n"));
    }

    fn path(&mut self, points: &[(f32, f32)], color: Color, paint: &str) {
        self.set_color(color);
        for (index, (x, y)) in points.iter().enumerate() {
            let operator = if index == 0 { 'm' } else { 'l' };
            self.file.page.push_str(&format!("{x:.1} {:.1} {operator} ", HEIGHT - y));
        }
        self.file.page.push_str(paint);
    }

    /// Draws one line of text whose baseline starts at `x` and `y`.
    pub fn text(&mut self, x: f32, y: f32, style: TextStyle, text: &str) {
        self.set_color(style.color);
        self.file.text(x, HEIGHT - y, style.font(), style.size, text);
    }

    /// Draws one line of text that ends at `x`.
    pub fn text_before(&mut self, x: f32, y: f32, style: TextStyle, text: &str) {
        self.text(x - style.width(text), y, style, text);
    }

    /// Draws a line through the points.
    pub fn line(&mut self, points: &[(f32, f32)], thickness: f32, color: Color) {
        self.file.page.push_str(&format!("{thickness} w 1 j "));
        self.path(points, color, "S\n");
    }

    /// Fills a polygon.
    pub fn fill(&mut self, points: &[(f32, f32)], color: Color) {
        self.path(points, color, "f\n");
    }

    pub fn rectangle(&mut self, x: f32, y: f32, width: f32, height: f32, color: Color) {
        self.fill(&[(x, y), (x + width, y), (x + width, y + height), (x, y + height)], color);
    }

    /// Returns the PDF file.
    #[must_use]
    pub fn end(mut self, title: &str) -> Vec<u8> {
        self.file.end(title, &mut self.bytes);
        self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_text_is_cut_to_its_box() {
        let style = TextStyle { size: 10.0, is_bold: false, color: 0 };
        assert_eq!(style.lines("one two", 100.0, 1), ["one two"]);
        let lines = style.lines(&"word ".repeat(50), 100.0, 2);
        assert!(lines.len() == 2 && lines[1].ends_with('…'), "{lines:?}");
        assert!(lines.iter().all(|line| style.width(line) <= 100.0), "{lines:?}");
    }
}
