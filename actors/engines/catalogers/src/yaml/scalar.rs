//! Parses plain, quoted and block scalars.

use std::borrow::Cow;

/// Returns the end of a plain scalar: before `: ` or ` #`, before `,`, `]` or `}` in a flow
/// collection, or else at the end of the line.
pub(super) fn plain_end(line: &str, in_flow: bool) -> usize {
    let bytes = line.as_bytes();
    let ends = |at: usize| {
        let next = bytes.get(at + 1);
        match bytes[at] {
            b':' => next.is_none_or(|next| {
                matches!(next, b' ' | b'\t' | b'\r' | b'\n')
                    || in_flow && matches!(next, b',' | b']' | b'}' | b'[' | b'{')
            }),
            b'#' => at > 0 && matches!(bytes[at - 1], b' ' | b'\t'),
            b',' | b']' | b'}' | b'[' | b'{' => in_flow,
            b'\n' => true,
            _ => false,
        }
    };
    (0..bytes.len()).find(|at| ends(*at)).unwrap_or(bytes.len())
}

/// Parses `text` as exactly one scalar.
pub(super) fn alone(text: &str) -> Option<Cow<'_, str>> {
    if text.starts_with(['"', '\'']) {
        let (scalar, end) = quoted(text)?;
        return text[end..].trim().is_empty().then_some(scalar);
    }
    let plain = !text.is_empty() && plain_end(text, false) == text.len();
    (plain && !text.starts_with(['[', '{', '&', '*', '!', '|', '>'])).then_some(text.into())
}

/// Parses the quoted scalar at the start of `text`. Returns it and the offset after the closing
/// quote.
pub(super) fn quoted(text: &str) -> Option<(Cow<'_, str>, usize)> {
    let bytes = text.as_bytes();
    let quote = *bytes.first()?;
    let mut out: Option<String> = None;
    let mut at = 1;
    // Start of the input that is not yet copied to `out`.
    let mut kept = 1;
    loop {
        let rest = bytes.get(at..)?;
        at += match quote {
            b'"' => memchr::memchr3(b'"', b'\\', b'\n', rest)?,
            _ => memchr::memchr2(b'\'', b'\n', rest)?,
        };
        let doubled = quote == b'\'' && bytes.get(at + 1) == Some(&b'\'');
        if bytes[at] == quote && !doubled {
            break;
        }
        let buffer = out.get_or_insert_default();
        buffer.push_str(&text[kept..at]);
        at = match bytes[at] {
            b'\n' => fold(text, at, buffer),
            b'\'' => {
                buffer.push('\'');
                at + 2
            }
            _ => escape(text, at + 1, buffer)?,
        };
        kept = at;
    }
    let scalar = match out {
        Some(mut out) => {
            out.push_str(&text[kept..at]);
            Cow::Owned(out)
        }
        None => Cow::Borrowed(&text[1..at]),
    };
    Some((scalar, at + 1))
}

/// Folds the line break at `at` inside quotes: a single break becomes a space, and each empty line
/// after it becomes a line break.
fn fold(text: &str, at: usize, out: &mut String) -> usize {
    out.truncate(out.trim_end_matches([' ', '\t', '\r']).len());
    let rest = &text[at..];
    let next = rest.trim_start_matches([' ', '\t', '\r', '\n']);
    let skipped = &rest[..rest.len() - next.len()];
    let breaks = memchr::memchr_iter(b'\n', skipped.as_bytes()).count();
    match breaks {
        0 | 1 => out.push(' '),
        more => out.extend(std::iter::repeat_n('\n', more - 1)),
    }
    at + skipped.len()
}

/// Decodes the escape sequence whose letter is at `at`, and returns its end offset.
fn escape(text: &str, at: usize, out: &mut String) -> Option<usize> {
    let letter = text[at..].chars().next()?;
    let coded = |digits: usize| {
        let code = u32::from_str_radix(text.get(at + 1..at + 1 + digits)?, 16).ok()?;
        // A lone surrogate is not a valid character.
        Some((char::from_u32(code).unwrap_or('\u{fffd}'), at + 1 + digits))
    };
    let (c, end) = match letter {
        '\r' | '\n' => {
            let rest = &text[at..];
            return Some(at + rest.len() - rest.trim_start_matches([' ', '\t', '\r', '\n']).len());
        }
        'x' => coded(2)?,
        'u' => coded(4)?,
        'U' => coded(8)?,
        _ => (simple_escape(letter)?, at + letter.len_utf8()),
    };
    out.push(c);
    Some(end)
}

/// YAML 1.2.2, section 5.7.
fn simple_escape(letter: char) -> Option<char> {
    Some(match letter {
        '0' => '\0',
        'a' => '\u{7}',
        'b' => '\u{8}',
        't' | '\t' => '\t',
        'n' => '\n',
        'v' => '\u{b}',
        'f' => '\u{c}',
        'r' => '\r',
        'e' => '\u{1b}',
        'N' => '\u{85}',
        '_' => '\u{a0}',
        'L' => '\u{2028}',
        'P' => '\u{2029}',
        ' ' | '"' | '/' | '\\' => letter,
        _ => return None,
    })
}

/// The header of a block scalar.
#[derive(Debug, Clone, Copy)]
pub(super) struct Block {
    folded: bool,
    /// Explicit indentation relative to the parent.
    pub(super) indent: Option<usize>,
    /// `-` strips the trailing line breaks, and `+` keeps all of them.
    chomp: Option<u8>,
}

impl Block {
    /// `|`, `>-`, `|2+` and so on.
    pub(super) fn of(header: &str) -> Option<Self> {
        let (style, rest) = header.as_bytes().split_first()?;
        let mut block = Self { folded: *style == b'>', indent: None, chomp: None };
        for byte in rest {
            match byte {
                b'1'..=b'9' if block.indent.is_none() => {
                    block.indent = Some(usize::from(byte - b'0'));
                }
                b'-' | b'+' if block.chomp.is_none() => block.chomp = Some(*byte),
                _ => return None,
            }
        }
        Some(block)
    }
}

/// Joins the lines of a block scalar.
pub(super) struct BlockLines {
    style: Block,
    text: String,
    /// Empty lines since the last one with content.
    pending: usize,
    /// True if the last line with content had extra indentation, so its line breaks are kept.
    raw: bool,
}

impl BlockLines {
    pub(super) fn new(style: Block) -> Self {
        Self { style, text: String::new(), pending: 0, raw: false }
    }

    /// Adds a line without its indentation.
    pub(super) fn push(&mut self, line: &str) {
        if line.trim_end().is_empty() {
            self.pending += 1;
            return;
        }
        let raw = line.starts_with([' ', '\t']);
        let joins = self.style.folded && !self.text.is_empty() && !raw && !self.raw;
        let breaks = match (self.text.is_empty(), joins) {
            (true, _) | (false, true) => self.pending,
            (false, false) => self.pending + 1,
        };
        if joins && breaks == 0 {
            self.text.push(' ');
        }
        self.text.extend(std::iter::repeat_n('\n', breaks));
        self.text.push_str(line);
        (self.pending, self.raw) = (0, raw);
    }

    pub(super) fn finish(mut self) -> String {
        let breaks = match self.style.chomp {
            Some(b'-') => 0,
            Some(_) => self.pending + usize::from(!self.text.is_empty()),
            None => usize::from(!self.text.is_empty()),
        };
        self.text.extend(std::iter::repeat_n('\n', breaks));
        self.text
    }
}
