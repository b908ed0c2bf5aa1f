//! Substring search over many short texts. They are stored contiguously, so a search runs at about
//! memory speed.

use memchr::memmem;
use roaring::RoaringBitmap;

/// Compaction removes replaced texts once their count exceeds half of all texts plus this number.
/// Removing only a few texts is not worth copying the buffer.
const OLD_MIN: usize = 1_024;

/// Searchable texts, grouped by an item number.
#[derive(Debug, Default)]
pub struct Texts {
    bytes: Vec<u8>,
    /// Sorted by offset.
    lines: Vec<Line>,
    /// The current texts of each item.
    own: Vec<CurrentTexts>,
    old_count: usize,
}

#[derive(Debug, Clone, Copy)]
struct Line {
    start: usize,
    number: u32,
    version: u32,
}

/// The version and count of an item's current texts. A line with another version has been replaced.
#[derive(Debug, Clone, Copy, Default)]
struct CurrentTexts {
    version: u32,
    count: usize,
}

impl Texts {
    /// Replaces an item's texts. Keep numbers low: memory use grows with the highest number.
    pub fn put<T: AsRef<str>>(&mut self, number: u32, texts: impl IntoIterator<Item = T>) {
        let place = number as usize;
        if place >= self.own.len() {
            self.own.resize(place + 1, CurrentTexts::default());
        }
        let CurrentTexts { version, count } = self.own[place];
        self.old_count += count;
        let (version, first) = (version.wrapping_add(1), self.lines.len());
        for text in texts {
            self.lines.push(Line { start: self.bytes.len(), number, version });
            self.bytes.extend_from_slice(text.as_ref().as_bytes());
        }
        self.own[place] = CurrentTexts { version, count: self.lines.len() - first };
        if self.old_count > OLD_MIN + self.lines.len() / 2 {
            self.forget_old();
        }
    }

    fn is_current(&self, line: Line) -> bool {
        self.own.get(line.number as usize).is_some_and(|own| own.version == line.version)
    }

    fn text(&self, place: usize) -> &[u8] {
        let start = self.lines.get(place).map_or(self.bytes.len(), |line| line.start);
        let end = self.lines.get(place + 1).map_or(self.bytes.len(), |line| line.start);
        &self.bytes[start..end]
    }

    fn forget_old(&mut self) {
        let (mut bytes, mut lines) = (Vec::with_capacity(self.bytes.len() / 2), Vec::new());
        for (place, line) in self.lines.iter().enumerate() {
            if self.is_current(*line) {
                lines.push(Line { start: bytes.len(), ..*line });
                bytes.extend_from_slice(self.text(place));
            }
        }
        (self.bytes, self.lines, self.old_count) = (bytes, lines, 0);
    }

    /// Returns the items with a text that contains `part` and satisfies `takes`.
    pub fn find(&self, part: &str, takes: impl Fn(&str) -> bool) -> RoaringBitmap {
        let finder = memmem::Finder::new(part);
        let (mut found, mut place) = (RoaringBitmap::new(), 0);
        let mut from = 0;
        while place < self.lines.len() {
            let Some(hit) = finder.find(&self.bytes[from..]) else { break };
            while self.lines.get(place + 1).is_some_and(|next| next.start <= from + hit) {
                place += 1;
            }
            // A hit may span two texts, so check the text on its own.
            let (line, text) = (self.lines[place], std::str::from_utf8(self.text(place)));
            if self.is_current(line) && text.is_ok_and(|text| text.contains(part) && takes(text)) {
                found.insert(line.number);
            }
            place += 1;
            from = self.lines.get(place).map_or(self.bytes.len(), |next| next.start);
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(texts: &Texts, part: &str) -> Vec<u32> {
        texts.find(part, |_| true).into_iter().collect()
    }

    #[test]
    fn a_part_is_found_in_one_text_and_not_across_two() {
        let mut texts = Texts::default();
        texts.put(3, ["team/app:1", "team/old:1"]);
        texts.put(0, ["other/app:2"]);
        texts.put(1, [""]);
        assert_eq!(find(&texts, "app"), [0, 3]);
        assert_eq!(find(&texts, "1team"), [0; 0]);
        assert_eq!(find(&texts, "1t"), [0; 0]);
        assert_eq!(find(&texts, ""), [0, 1, 3], "every text has nothing in it");
        assert_eq!(texts.find("team/", |text| text.ends_with("old:1")).len(), 1);
    }

    #[test]
    fn replaced_texts_are_not_found_however_many_there_are() {
        let mut texts = Texts::default();
        for round in 0..5_000_u32 {
            texts.put(round % 7, [format!("image {round}")]);
        }
        assert!(texts.lines.len() < 2 * OLD_MIN + 8, "{}", texts.lines.len());
        assert_eq!(find(&texts, "image").len(), 7);
        assert_eq!(find(&texts, "image 4999"), [4999 % 7]);
        assert_eq!(find(&texts, "image 12"), [0; 0]);
        texts.put(4999 % 7, [""; 0]);
        assert_eq!(find(&texts, "image").len(), 6);
    }
}
