//! Text encoding and line breaking for Helvetica, using Adobe's metrics for the standard fonts.

use super::glyphs;

/// A standard font that every PDF reader provides.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Font {
    Plain,
    Bold,
}

/// Widths of the characters from space to tilde, in thousandths of the font size.
const WIDTHS: [u16; 95] = [
    278, 278, 355, 556, 556, 889, 667, 191, 333, 333, 389, 584, 278, 333, 278, 278, 556, 556, 556,
    556, 556, 556, 556, 556, 556, 556, 278, 278, 584, 584, 584, 556, 1015, 667, 667, 722, 722, 667,
    611, 778, 722, 278, 500, 667, 556, 833, 722, 778, 667, 778, 722, 667, 611, 722, 667, 944, 667,
    667, 611, 278, 278, 278, 469, 556, 333, 556, 556, 500, 556, 556, 278, 556, 556, 222, 222, 500,
    222, 833, 556, 556, 556, 556, 333, 500, 278, 556, 500, 722, 500, 500, 500, 334, 260, 334, 584,
];

/// Approximate width of other characters, such as accented letters.
const OTHER_WIDTH: u16 = 667;

/// Upper bound on the width of bold text relative to regular text.
const BOLD: f32 = 1.1;

impl Font {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Plain => "Helvetica",
            Self::Bold => "Helvetica-Bold",
        }
    }

    pub(super) const fn resource(self) -> &'static str {
        match self {
            Self::Plain => "F1",
            Self::Bold => "F2",
        }
    }

    pub(super) fn width(self, letter: char, size: f32) -> f32 {
        let place = (letter as usize).checked_sub(' ' as usize);
        let width = place.and_then(|place| WIDTHS.get(place)).copied();
        let width = width.unwrap_or_else(|| match (letter, standard_code(letter)) {
            ('…' | '—', _) => 1_000,
            ('·', _) => 278,
            (_, Some(_)) => OTHER_WIDTH,
            (_, None) => glyphs::find(letter).advance,
        });
        let width = f32::from(width) * size / 1_000.0;
        if self == Self::Bold { width * BOLD } else { width }
    }
}

/// Returns the code of a character that the standard fonts have.
pub(super) fn standard_code(letter: char) -> Option<u8> {
    match letter {
        ' '..='~' | '\u{a0}'..='\u{ff}' => u8::try_from(letter).ok(),
        _ => extra(letter),
    }
}

/// Encodes characters that have a [`standard_code`] as a PDF string.
pub(super) fn encode(letters: &[char]) -> String {
    let mut encoded = String::with_capacity(letters.len());
    for code in letters.iter().copied().filter_map(standard_code) {
        match code {
            b'(' | b')' | b'\\' => encoded.extend(['\\', char::from(code)]),
            b' '..=b'~' => encoded.push(char::from(code)),
            _ => encoded.push_str(&format!("\\{code:03o}")),
        }
    }
    encoded
}

/// Returns the characters of a line from left to right, which reverses Hebrew and Arabic phrases.
pub(super) fn in_visual_order(text: &str) -> Vec<char> {
    let is_right_to_left = |it: &char| ('\u{590}'..='\u{8ff}').contains(it) && !it.is_numeric();
    let mut letters: Vec<char> = text.chars().collect();
    for phrase in letters.split_mut(|it| it.is_alphanumeric() && !is_right_to_left(it)) {
        let first = phrase.iter().position(is_right_to_left);
        let ends = first.zip(phrase.iter().rposition(is_right_to_left));
        if let Some(run) = ends.and_then(|(first, last)| phrase.get_mut(first..=last)) {
            run.reverse();
        }
    }
    letters
}

/// Maps characters whose code in the font encoding differs from Unicode (ISO 32000-1, annex D.2).
const fn extra(letter: char) -> Option<u8> {
    Some(match letter {
        '€' => 0x80,
        '…' => 0x85,
        '‘' => 0x91,
        '’' => 0x92,
        '“' => 0x93,
        '”' => 0x94,
        '•' => 0x95,
        '–' => 0x96,
        '—' => 0x97,
        _ => return None,
    })
}

/// A line may break after these characters.
const BREAKS: [char; 10] = [' ', '/', '-', ',', ':', '@', '.', '_', '+', '~'];

/// The smallest legible share of the regular font size.
const SCALE_MIN: f32 = 0.7;

/// Returns the largest font size up to `size` at which every word fits into `width`. Words that
/// would fit only at an illegible size are ignored, and [`lines`] breaks them.
pub(super) fn fitting_size(text: &str, font: Font, size: f32, width: f32) -> f32 {
    let scale = |word: &str| {
        let own: f32 = word.trim_end().chars().map(|letter| font.width(letter, size)).sum();
        // Round down, so that a rounding error cannot break the word.
        ((width / own * 50.0 - 0.01).floor() / 50.0).min(1.0)
    };
    let scales = text.split_inclusive(BREAKS).map(scale).filter(|scale| *scale >= SCALE_MIN);
    size * scales.fold(1.0, f32::min)
}

/// Wraps text to `width` after spaces, or else after punctuation. Breaks only words that are wider than a
/// line. Returns at least one line.
pub(super) fn lines(text: &str, font: Font, size: f32, width: f32) -> Vec<String> {
    let (mut lines, mut line, mut used) = (Vec::new(), String::new(), 0.0);
    for letter in text.chars().map(|c| if c.is_control() { ' ' } else { c }) {
        let own = font.width(letter, size);
        while used + own > width && !line.is_empty() {
            let at = line.rfind(' ').or_else(|| line.rfind(BREAKS)).filter(|_| letter != ' ');
            let rest = at.map_or_else(String::new, |at| line.split_off(at + 1));
            lines.push(std::mem::replace(&mut line, rest));
            used = line.chars().map(|c| font.width(c, size)).sum();
        }
        if letter != ' ' || !line.is_empty() {
            line.push(letter);
            used += own;
        }
    }
    lines.push(line);
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrapping_loses_no_text() {
        let text = "registry.example.com/team/application:2024-01-01@sha256:0123456789abcdef";
        let broken = lines(text, Font::Plain, 7.5, 60.0);
        assert!(broken.len() > 3, "{broken:?}");
        assert_eq!(broken.concat(), text);
        let width = |line: &String| line.chars().map(|c| Font::Plain.width(c, 7.5)).sum::<f32>();
        assert!(broken.iter().all(|line| width(line) <= 60.0), "{broken:?}");
        assert_eq!(lines("", Font::Plain, 7.5, 60.0), [""]);
        assert_eq!(lines("WW", Font::Plain, 7.5, 1.0), ["W", "W"]);
    }

    #[test]
    fn words_are_not_broken() {
        assert_eq!(lines("no vulnerability", Font::Plain, 7.5, 45.0), ["no ", "vulnerability"]);
        assert_eq!(lines("in CVE-2021-3156", Font::Plain, 7.5, 58.0), ["in ", "CVE-2021-3156"]);
        let size = fitting_size("no vulnerability", Font::Plain, 7.5, 35.0);
        assert_eq!(lines("no vulnerability", Font::Plain, size, 35.0), ["no ", "vulnerability"]);
        assert!(fitting_size(&"0".repeat(64), Font::Plain, 7.5, 35.0) > 7.4);
    }

    #[test]
    fn text_cannot_terminate_a_pdf_string() {
        let encoded = |text: &str| encode(&in_visual_order(text));
        assert_eq!(encoded("a) Tj (b\\"), "a\\) Tj \\(b\\\\");
        assert_eq!(encoded("é–"), "\\351\\226");
    }

    #[test]
    fn right_to_left_phrases_are_reversed() {
        let expected = ['a', '/', '\u{5d2}', ' ', '\u{5d1}', '\u{5d0}', ':', '1', '2'];
        assert_eq!(in_visual_order("a/\u{5d0}\u{5d1} \u{5d2}:12"), expected);
    }
}
