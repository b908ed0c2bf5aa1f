//! Lines of sanitized prose for a terminal or a log.

use crate::output::table::{Style, plain};
use owo_colors::OwoColorize;

/// Longest line of prose, also without a terminal. Longer lines are hard to read.
const LINE_CHARS: usize = 100;

pub(crate) struct Page {
    pub(crate) text: String,
    pub(crate) style: Style,
    pub(crate) width: usize,
}

impl Page {
    pub(crate) fn new(style: Style) -> Self {
        let width = style.width.map_or(LINE_CHARS, usize::from).min(LINE_CHARS);
        Self { text: String::new(), style, width }
    }

    pub(crate) fn heading(&mut self, title: &str) {
        let title = plain(title);
        let title = if self.style.color { title.bold().to_string() } else { title };
        self.text.push_str(&format!("\n{title}\n"));
    }

    /// Wraps text between words. `prefix` starts the first line, and sets the indent of the others.
    pub(crate) fn paragraph(&mut self, prefix: &str, text: &str) {
        self.hanging(prefix, prefix.chars().count(), text);
    }

    /// Like [`Page::paragraph`], with another indent. A command in backticks is never broken.
    pub(crate) fn hanging(&mut self, prefix: &str, indent: usize, text: &str) {
        let mut is_in_command = false;
        let is_break = |c: char| {
            is_in_command ^= c == '`';
            c.is_whitespace() && !is_in_command
        };

        let mut column = prefix.chars().count();
        self.text.push_str(prefix);

        for (index, word) in plain(text).split(is_break).filter(|it| !it.is_empty()).enumerate() {
            let length = word.chars().count();
            if index > 0 && column + 1 + length > self.width {
                self.text.push_str(&format!("\n{:indent$}", ""));
                column = indent;
            } else if index > 0 {
                self.text.push(' ');
                column += 1;
            }
            self.text.push_str(word);
            column += length;
        }
        self.text.push('\n');
    }

    /// Adds text that users copy, so it is never wrapped.
    pub(crate) fn verbatim(&mut self, indent: &str, text: &str) {
        for line in text.lines() {
            self.text.push_str(&format!("{indent}{}\n", plain(line)));
        }
    }

    pub(crate) fn list(&mut self, title: &str, items: impl IntoIterator<Item = String>) {
        for (index, item) in items.into_iter().enumerate() {
            if index == 0 {
                self.heading(title);
            }
            self.paragraph("  - ", &item);
        }
    }
}

/// Shortens a name or path at its start, because the end distinguishes it from others.
pub(crate) fn keep_end(text: &str, chars_max: usize) -> String {
    let count = text.chars().count();
    if count <= chars_max {
        return text.to_owned();
    }
    std::iter::once('…').chain(text.chars().skip(count + 1 - chars_max.max(1))).collect()
}

pub(crate) fn keep_start(text: &str, chars_max: usize) -> String {
    if text.chars().count() <= chars_max {
        return text.to_owned();
    }
    text.chars().take(chars_max.saturating_sub(1)).chain(['…']).collect()
}
