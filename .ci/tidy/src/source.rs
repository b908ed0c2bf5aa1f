//! A minimal Rust parser that recognizes comments, literals and braces, enough to strip test code
//! and find the end of a function.

use crate::{files, relative, root};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

const TEST: &str = "#[cfg(test)]";

/// A source file without its test code.
#[derive(Debug)]
pub struct Source {
    /// Path relative to the workspace root.
    pub name: String,
    /// The source text. Removed items leave no placeholder lines.
    pub text: String,
}

/// Returns all product source files, excluding tests and test-only modules.
#[must_use]
pub fn sources() -> &'static [Source] {
    static SOURCES: OnceLock<Vec<Source>> = OnceLock::new();
    SOURCES.get_or_init(read_sources)
}

fn read_sources() -> Vec<Source> {
    let mut tests = BTreeSet::new();
    let mut found = Vec::new();
    for path in files(&root(), ".rs") {
        let name = relative(&path);
        if name.contains("/tests/") || name.starts_with("fuzz/") {
            continue;
        }
        let text = fs::read_to_string(&path).unwrap_or_else(|error| panic!("{name}: {error}"));
        tests.extend(test_modules(&path, &text));
        found.push((path, Source { name, text: product(&text) }));
    }
    let is_test = |path: &Path| path.ancestors().any(|part| tests.contains(part));
    found.retain(|(path, _)| !is_test(path) && !is_test(&path.with_extension("")));
    found.into_iter().map(|(_, source)| source).collect()
}

/// Returns the file or directory paths of the test-only modules that `text` declares.
fn test_modules(path: &Path, text: &str) -> Vec<PathBuf> {
    let stem = path.file_stem().and_then(|stem| stem.to_str()).unwrap_or_default();
    let folder = path.parent().unwrap_or(path);
    let below = match stem {
        "lib" | "main" | "mod" => folder.to_owned(),
        stem => folder.join(stem),
    };
    let mut found = Vec::new();
    for (at, _) in text.match_indices(TEST) {
        let item = &text[at..end_of_item(text, after_attributes(text, at))];
        let Some(declared) = item.strip_suffix(';') else { continue };
        if let Some((_, module)) = declared.rsplit_once("mod ") {
            let named = item.split_once("#[path = \"").and_then(|(_, rest)| rest.split('"').next());
            found.push(match named {
                Some(file) => folder.join(file),
                None => below.join(module.trim()),
            });
        }
    }
    found
}

/// Returns `text` without its test-only items.
#[must_use]
pub fn product(text: &str) -> String {
    let (mut kept, mut from, mut at) = (String::new(), 0, 0);
    while at < text.len() {
        if let Some(end) = opaque(text, at) {
            at = end;
        } else if text[at..].starts_with(TEST) {
            kept.push_str(&text[from..at]);
            at = end_of_item(text, after_attributes(text, at));
            from = at;
        } else {
            at = next(text, at);
        }
    }
    kept.push_str(&text[from.min(text.len())..]);
    kept
}

#[derive(Debug, PartialEq, Eq)]
pub struct Function<'a> {
    pub name: &'a str,
    /// Lines from the signature to the end, excluding blank lines and comments.
    pub lines: usize,
}

/// Returns all functions that have a body, including nested ones.
#[must_use]
pub fn functions(text: &str) -> Vec<Function<'_>> {
    let (mut found, mut at) = (Vec::new(), 0);
    while at < text.len() {
        if let Some(end) = opaque(text, at) {
            at = end;
            continue;
        }
        let is_word = is_start_of_word(text, at);
        if let Some(rest) = text[at..].strip_prefix("fn ").filter(|_| is_word) {
            let name = rest.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or("");
            let item = &text[at..end_of_item(text, at)];
            if !name.is_empty() && item.ends_with('}') {
                found.push(Function { name, lines: code_line_count(item) });
            }
        }
        at = next(text, at);
    }
    found
}

/// Counts the lines that contain something other than white space and comments.
#[must_use]
pub fn code_line_count(text: &str) -> usize {
    let mut code = String::with_capacity(text.len());
    let mut at = 0;
    while at < text.len() {
        let end = opaque(text, at).unwrap_or_else(|| next(text, at));
        let token = &text[at..end];
        if token.starts_with("//") || token.starts_with("/*") {
            // Keep the line breaks, so that the code before and after a comment is not joined.
            code.extend(token.matches('\n'));
        } else {
            code.push_str(token);
        }
        at = end;
    }

    code.lines().filter(|line| !line.trim().is_empty()).count()
}

/// Returns the plain string literals of `text` as written, with their quotes.
#[must_use]
pub fn strings(text: &str) -> Vec<&str> {
    let (mut found, mut at) = (Vec::new(), 0);
    while at < text.len() {
        let end = opaque(text, at).unwrap_or_else(|| next(text, at));
        if text[at..].starts_with('"') {
            found.push(&text[at..end]);
        }
        at = end;
    }
    found
}

/// Returns the end of the comment or literal that begins at `at`, if any.
fn opaque(text: &str, at: usize) -> Option<usize> {
    let rest = &text[at..];
    let until = |end: Option<usize>| Some(end.map_or(text.len(), |end| at + end));
    match rest.as_bytes().first()? {
        b'/' if rest.starts_with("//") => until(rest.find('\n')),
        b'/' if rest.starts_with("/*") => until(rest.find("*/").map(|end| end + 2)),
        b'"' => until(end_of_string(rest)),
        b'r' if is_start_of_word(text, at) || text[..at].ends_with('b') => {
            let hashes = rest[1..].bytes().take_while(|byte| *byte == b'#').count();
            let body = rest[1 + hashes..].strip_prefix('"')?;
            let end = format!("\"{}", "#".repeat(hashes));
            until(body.find(&end).map(|found| 1 + hashes + 1 + found + end.len()))
        }
        // Unlike a character literal, a lifetime has no closing quote.
        b'\'' => {
            let mut inside = rest[1..].char_indices();
            let (_, first) = inside.next()?;
            if first == '\\' {
                let escaped = inside.next()?.0 + 1;
                return until(rest[1 + escaped..].find('\'').map(|end| 1 + escaped + end + 1));
            }
            let (end, quote) = inside.next()?;
            (quote == '\'').then_some(at + 1 + end + 1)
        }
        _ => None,
    }
}

/// Returns the end of the string literal at the start of `text`.
fn end_of_string(text: &str) -> Option<usize> {
    let mut is_escaped = false;
    for (at, byte) in text.bytes().enumerate().skip(1) {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => return Some(at + 1),
            _ => {}
        }
    }
    None
}

/// Skips the attributes at `at` and returns the start of the item.
fn after_attributes(text: &str, mut at: usize) -> usize {
    loop {
        at += text[at..].len() - text[at..].trim_start().len();
        if text[at..].starts_with("//") {
            at = opaque(text, at).unwrap_or(text.len());
        } else if text[at..].starts_with("#[") {
            at = end_of_group(text, at + 1);
        } else {
            return at;
        }
    }
}

/// Returns the end of the bracket group that opens at `at`.
fn end_of_group(text: &str, mut at: usize) -> usize {
    let mut depth = 0_usize;
    while at < text.len() {
        if let Some(end) = opaque(text, at) {
            at = end;
            continue;
        }
        match text.as_bytes()[at] {
            b'(' | b'[' | b'{' => depth += 1,
            b')' | b']' | b'}' => depth = depth.saturating_sub(1),
            _ => {}
        }
        at = next(text, at);
        if depth == 0 {
            return at;
        }
    }
    at
}

/// Returns the end of the item at `at`, after its block or semicolon.
fn end_of_item(text: &str, mut at: usize) -> usize {
    while at < text.len() {
        if let Some(end) = opaque(text, at) {
            at = end;
            continue;
        }
        match text.as_bytes()[at] {
            b'{' => {
                let end = end_of_group(text, at);
                // An import list continues to its semicolon.
                return if text[end..].starts_with(';') { end + 1 } else { end };
            }
            b';' => return at + 1,
            b'(' | b'[' => at = end_of_group(text, at),
            _ => at = next(text, at),
        }
    }
    at
}

fn is_start_of_word(text: &str, at: usize) -> bool {
    !text[..at].ends_with(|c: char| c.is_alphanumeric() || c == '_')
}

/// Returns the offset of the next character.
fn next(text: &str, at: usize) -> usize {
    text[at..].chars().next().map_or(text.len(), |c| at + c.len_utf8())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_built_for_tests_is_left_out() {
        let text = r##"
fn first() {}
#[cfg(test)]
/// With braces in a comment: {{{
#[allow(dead_code, reason = "]")]
fn helper(text: &str) -> char { if text == "}" { '}' } else { '\'' } }
fn second<'a>() -> &'a str { r#"}"# }
#[cfg(test)]
use std::{fs, io};
const TEXT: &str = "#[cfg(test)]";
#[cfg(test)]
mod tests { fn inner() {} }
fn third() {}
"##;
        let left = product(text);
        let names = |text: &str| -> Vec<String> {
            functions(text).iter().map(|function| function.name.to_owned()).collect()
        };
        assert_eq!(names(&left), ["first", "second", "third"]);
        assert_eq!(names(text).len(), 5);
        assert!(left.contains("const TEXT") && !left.contains("use std"), "{left}");
    }

    #[test]
    fn lines_of_code_are_counted() {
        let text = "fn a() {\n    // why\n\n    b();\n}\ntrait T { fn without_body(&self); }";
        assert_eq!(functions(text), [Function { name: "a", lines: 3 }]);
    }

    #[test]
    fn blank_lines_and_comments_are_not_counted() {
        let text = "//! Header.\n\n/// Doc.\nconst A: u8 = 1; // Note.\n  \n/* One,\n   two. */\n";

        assert_eq!(code_line_count(text), 1);
    }

    #[test]
    fn code_on_both_sides_of_a_block_comment_is_counted() {
        assert_eq!(code_line_count("a(); /* One,\ntwo,\nthree. */ b();"), 2);
    }

    #[test]
    fn comment_markers_in_a_string_are_counted() {
        assert_eq!(code_line_count("let a = \"\n// text\n/* text\n\";\nb();"), 5);
    }

    #[test]
    fn block_comments_in_a_function_are_not_counted() {
        let text = "fn a() {\n    /* One,\n       two. */\n    b();\n}";

        assert_eq!(functions(text), [Function { name: "a", lines: 3 }]);
    }

    #[test]
    fn modules_for_tests_are_found() {
        let text = "#[cfg(test)]\nmod tests;\nmod real;\n#[cfg(test)]\n#[path = \"a_tests.rs\"]\nmod more;\n";
        let found = test_modules(Path::new("x/src/a.rs"), text);
        assert_eq!(found, [PathBuf::from("x/src/a/tests"), PathBuf::from("x/src/a_tests.rs")]);
    }
}
