//! Searches file content line by line for user-defined regular expressions.
//!
//! Matching takes linear time, so look-around and backreferences are not supported. A line longer
//! than [`CONTENT_LINE_BYTES_MAX`] is matched in overlapping chunks.

use super::limits::{
    CONTENT_FILE_BYTES_MAX, CONTENT_LINE_BYTES_MAX, CONTENT_LINES_MAX, CONTENT_OVERLAP_BYTES,
    CONTENT_PATTERN_BYTES_MAX, CONTENT_PATTERNS_MAX, REGEX_BYTES_MAX, SEARCH_BLOCK_BYTES,
    SNIFF_BYTES,
};
use regex::bytes::{RegexBuilder, RegexSet, RegexSetBuilder};

/// A compiled set of named regular expressions.
#[derive(Debug, Clone)]
pub struct ContentSearch {
    patterns: Vec<(String, String)>,
    set: RegexSet,
}

/// An invalid content search pattern.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PatternError {
    #[error("too many expressions: {0} (limit: {CONTENT_PATTERNS_MAX})")]
    Many(usize),
    /// The name cannot be used in a policy.
    #[error("invalid name '{0}': expected 1 to 64 letters, digits, '.', '-' or '_'")]
    Name(String),
    #[error("expression '{0}' is longer than {CONTENT_PATTERN_BYTES_MAX} bytes")]
    Long(String),
    #[error("invalid expression '{name}': {what}")]
    Regex { name: String, what: String },
    /// One expression, or the whole set, needs too much memory.
    #[error("expression '{0}' is too large: it compiles to more than {REGEX_BYTES_MAX} bytes")]
    Large(String),
}

impl ContentSearch {
    /// Compiles pairs of name and regular expression.
    pub fn new<'a>(
        patterns: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<Self, PatternError> {
        let mut kept: Vec<(String, String)> = Vec::new();
        for (name, regex) in patterns {
            let allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
            if name.is_empty() || name.len() > 64 || !name.bytes().all(allowed) {
                return Err(PatternError::Name(name.chars().take(100).collect()));
            }
            if regex.len() > CONTENT_PATTERN_BYTES_MAX {
                return Err(PatternError::Long(name.to_owned()));
            }
            RegexBuilder::new(regex)
                .size_limit(REGEX_BYTES_MAX)
                .build()
                .map_err(|error| refused(name, error))?;
            kept.push((name.to_owned(), regex.to_owned()));
        }
        kept.sort();
        kept.dedup();
        if kept.len() > CONTENT_PATTERNS_MAX {
            return Err(PatternError::Many(kept.len()));
        }
        let set = RegexSetBuilder::new(kept.iter().map(|(_, regex)| regex))
            .size_limit(REGEX_BYTES_MAX * kept.len().max(1))
            .build()
            .map_err(|error| refused("(all expressions combined)", error))?;
        Ok(Self { patterns: kept, set })
    }

    /// Returns the names and expressions, sorted by name.
    #[must_use]
    pub fn patterns(&self) -> &[(String, String)] {
        &self.patterns
    }
}

fn refused(name: &str, error: regex::Error) -> PatternError {
    if matches!(error, regex::Error::CompiledTooBig(_)) {
        return PatternError::Large(name.to_owned());
    }
    // The message spans several lines, and the last one has the cause.
    let text = error.to_string();
    let what = text.lines().last().unwrap_or_default().trim_start_matches("error: ");
    PatternError::Regex { name: name.to_owned(), what: what.to_owned() }
}

/// How much of a file was searched.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SearchExtent {
    All,
    /// Skipped because it is not text.
    Binary,
    /// Stopped at a limit.
    Cut,
}

/// The search state of one file. Reused for the next file to keep its buffer.
#[derive(Default)]
pub(crate) struct Lines {
    buffer: Vec<u8>,
    bytes: u64,
    line: u64,
    /// Matching line numbers for each expression.
    found: Vec<Vec<u64>>,
    searched: Option<SearchExtent>,
    sniffed: bool,
}

impl Lines {
    /// Starts a file.
    pub(crate) fn begin(&mut self, search: &ContentSearch) {
        let mut buffer = std::mem::take(&mut self.buffer);
        buffer.clear();
        let found = vec![Vec::new(); search.patterns.len()];
        *self = Self { buffer, found, line: 1, ..Self::default() };
    }

    pub(crate) fn feed(&mut self, search: &ContentSearch, chunk: &[u8]) {
        if self.searched.is_some() {
            return;
        }
        self.bytes += chunk.len() as u64;
        if self.bytes > CONTENT_FILE_BYTES_MAX {
            self.lines(search, true);
            self.searched = Some(SearchExtent::Cut);
            return;
        }
        self.buffer.extend_from_slice(chunk);
        if !self.sniffed && self.buffer.len() >= SNIFF_BYTES {
            self.sniff();
        }
        if self.buffer.len() >= SEARCH_BLOCK_BYTES && self.searched.is_none() {
            self.lines(search, false);
        }
    }

    /// Finishes the file and returns the index and line numbers of each expression that matched.
    pub(crate) fn end(&mut self, search: &ContentSearch) -> (Vec<(usize, Vec<u64>)>, SearchExtent) {
        if !self.sniffed {
            self.sniff();
        }
        if self.searched.is_none() {
            self.lines(search, true);
        }
        let mut searched = self.searched.unwrap_or(SearchExtent::All);
        let found = std::mem::take(&mut self.found).into_iter().enumerate();
        let mut out = Vec::new();
        for (index, mut lines) in found.filter(|(_, lines)| !lines.is_empty()) {
            if lines.len() > CONTENT_LINES_MAX {
                lines.truncate(CONTENT_LINES_MAX);
                searched = SearchExtent::Cut;
            }
            out.push((index, lines));
        }
        (out, searched)
    }

    fn sniff(&mut self) {
        self.sniffed = true;
        let head = &self.buffer[..self.buffer.len().min(SNIFF_BYTES)];
        if memchr::memchr(0, head).is_some() {
            self.searched = Some(SearchExtent::Binary);
        }
    }

    /// Matches the complete lines in the buffer, and chunks of overlong lines. With `end`, also
    /// matches the final unterminated line.
    fn lines(&mut self, search: &ContentSearch, end: bool) {
        let buffer = std::mem::take(&mut self.buffer);
        let mut rest = buffer.as_slice();
        loop {
            let head = &rest[..rest.len().min(CONTENT_LINE_BYTES_MAX)];
            if let Some(at) = memchr::memchr(b'\n', head) {
                let line = rest[..at].strip_suffix(b"\r").unwrap_or(&rest[..at]);
                self.line(search, line);
                self.line += 1;
                rest = &rest[at + 1..];
            } else if rest.len() > CONTENT_LINE_BYTES_MAX {
                self.line(search, head);
                rest = &rest[CONTENT_LINE_BYTES_MAX - CONTENT_OVERLAP_BYTES..];
            } else {
                break;
            }
        }
        if end && !rest.is_empty() {
            self.line(search, rest);
        }
        let left = rest.len();
        self.buffer = buffer;
        self.buffer.drain(..self.buffer.len() - left);
    }

    fn line(&mut self, search: &ContentSearch, line: &[u8]) {
        if !search.set.is_match(line) {
            return;
        }
        for index in search.set.matches(line) {
            let lines = &mut self.found[index];
            // Keep one line number more than the limit, to detect truncation.
            if lines.last() != Some(&self.line) && lines.len() <= CONTENT_LINES_MAX {
                lines.push(self.line);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(
        search: &ContentSearch,
        text: &[u8],
        piece: usize,
    ) -> (Vec<(usize, Vec<u64>)>, SearchExtent) {
        let mut lines = Lines::default();
        lines.begin(search);
        for chunk in text.chunks(piece) {
            lines.feed(search, chunk);
        }
        lines.end(search)
    }

    #[test]
    fn lines_do_not_depend_on_pieces() {
        let search = ContentSearch::new([("a", "^key=[0-9]+$"), ("b", "b{3}")]).unwrap();
        let mut text = b"key=1\nnothing\r\nkey=22\r\nxbbbx key=3".to_vec();
        for piece in [1, 2, 7, 1000] {
            let (found, searched) = run(&search, &text, piece);
            assert_eq!(found, [(0, vec![1, 3]), (1, vec![4])], "{piece}");
            assert_eq!(searched, SearchExtent::All);
        }
        text.insert(0, 0);
        assert_eq!(run(&search, &text, 3), (vec![], SearchExtent::Binary));
    }

    #[test]
    fn one_long_line() {
        let search = ContentSearch::new([("a", "needle")]).unwrap();
        for at in [0, CONTENT_LINE_BYTES_MAX - 3, 3 * CONTENT_LINE_BYTES_MAX, 7_999_990] {
            let mut text = vec![b'x'; 8_000_000];
            text[at..at + 6].copy_from_slice(b"needle");
            text.extend_from_slice(b"\nneedle");
            assert_eq!(run(&search, &text, 10_007).0, [(0, vec![1, 2])], "{at}");
        }
    }

    #[test]
    fn limits_are_reported() {
        let search = ContentSearch::new([("a", "a")]).unwrap();
        let many = b"a\n".repeat(CONTENT_LINES_MAX + 1);
        let (found, searched) = run(&search, &many, 4096);
        assert_eq!((found[0].1.len(), searched), (CONTENT_LINES_MAX, SearchExtent::Cut));
        let large = vec![b'.'; CONTENT_FILE_BYTES_MAX as usize + 1];
        assert_eq!(run(&search, &large, 1 << 20).1, SearchExtent::Cut);
    }

    #[test]
    fn expressions_that_are_refused() {
        let of = |name: &str, regex: &str| ContentSearch::new([(name, regex)]).unwrap_err();
        assert!(of("", "a").to_string().contains("invalid name"));
        assert!(of("a b", "a").to_string().contains("invalid name"));
        assert_eq!(of("x", "(").to_string(), "invalid expression 'x': unclosed group");
        assert!(of("x", "(?=a)").to_string().contains("look-around"));
        assert!(of("x", r"[\w]{5000}").to_string().contains("compiles to more than"));
        let names: Vec<String> = (0..=CONTENT_PATTERNS_MAX).map(|n| n.to_string()).collect();
        let error = ContentSearch::new(names.iter().map(|name| (name.as_str(), "a"))).unwrap_err();
        assert!(error.to_string().contains("too many expressions"));
    }
}
