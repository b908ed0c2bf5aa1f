//! Patterns of policy documents: wildcards, and regular expressions with a linear engine.

use crate::limits::{EXPRESSIONS_KEPT_MAX, REGEX_BYTES_MAX, REGEX_PROGRAM_BYTES_MAX};
use regex::{Regex, RegexBuilder};
use std::borrow::Cow;
use std::collections::HashMap;

/// Prefix that makes a pattern a regular expression.
const REGEX_PREFIX: &str = "regexp:";

/// A pattern of a mapping, an image list or an allowlist item.
#[derive(Debug, Clone)]
pub(crate) enum Pattern<'a> {
    /// The whole text; `*` stands for any text.
    Wildcard(&'a str),
    /// A regular expression that must match at the start of the text.
    Regex(Cow<'a, Expression>),
}

impl Pattern<'_> {
    /// Whether the text matches.
    pub(crate) fn matches(&self, text: &str) -> bool {
        match self {
            Self::Wildcard(pattern) => wildcard(pattern, text),
            Self::Regex(regex) => regex.is_match(text),
        }
    }
}

/// A regular expression that matches at the start of a text.
#[derive(Debug, Clone)]
pub(crate) struct Expression {
    at_start: Regex,
    /// The same at any place, when it begins with `.*`. From the start every byte of a text has to be
    /// read; so the engine may look for `.pem` of `.*\.pem$` at the end, and most texts fail at once.
    anywhere: Option<Regex>,
}

impl Expression {
    /// Whether the text matches.
    pub(crate) fn is_match(&self, text: &str) -> bool {
        self.anywhere.as_ref().is_none_or(|regex| regex.is_match(text))
            && self.at_start.is_match(text)
    }
}

/// The regular expressions of a policy, compiled once. Those beyond [`EXPRESSIONS_KEPT_MAX`] are
/// compiled whenever they are used.
#[derive(Debug, Default)]
pub(crate) struct Expressions(HashMap<String, Expression>);

impl Expressions {
    /// Compiles an expression to keep it. One that is none is refused where it is used.
    pub(crate) fn keep(&mut self, raw: &str) {
        if self.0.len() < EXPRESSIONS_KEPT_MAX
            && !self.0.contains_key(raw)
            && let Ok(regex) = start_regex(raw)
        {
            self.0.insert(raw.to_owned(), regex);
        }
    }

    /// The same for the expression of a pattern, when it has one.
    pub(crate) fn keep_pattern(&mut self, text: &str) {
        if let Some(raw) = text.strip_prefix(REGEX_PREFIX) {
            self.keep(raw);
        }
    }

    /// How many are kept.
    pub(crate) fn count(&self) -> usize {
        self.0.len()
    }

    /// An expression that matches at the start of a text.
    ///
    /// # Errors
    /// See [`start_regex`].
    pub(crate) fn start(&self, raw: &str) -> Result<Cow<'_, Expression>, String> {
        match self.0.get(raw) {
            Some(regex) => Ok(Cow::Borrowed(regex)),
            None => start_regex(raw).map(Cow::Owned),
        }
    }

    /// Reads a pattern.
    ///
    /// # Errors
    /// When it starts with `regexp:` and the rest is not a regular expression within the limits.
    pub(crate) fn pattern<'a>(&'a self, text: &'a str) -> Result<Pattern<'a>, String> {
        match text.strip_prefix(REGEX_PREFIX) {
            Some(raw) => self.start(raw).map(Pattern::Regex),
            None => Ok(Pattern::Wildcard(text)),
        }
    }
}

/// Whether `text` is `pattern`, in which every `*` stands for any text. Takes no longer than the
/// product of both lengths.
#[must_use]
pub fn wildcard(pattern: &str, text: &str) -> bool {
    let mut parts = pattern.split('*');
    let Some(rest) = text.strip_prefix(parts.next().unwrap_or("")) else { return false };
    if !pattern.contains('*') {
        return rest.is_empty();
    }
    let mut parts: Vec<&str> = parts.collect();
    let last = parts.pop().unwrap_or("");
    // The first place where each middle part occurs leaves the most for the parts behind it.
    let mut rest = rest;
    for part in parts {
        let Some(at) = rest.find(part) else { return false };
        rest = &rest[at + part.len()..];
    }
    rest.ends_with(last)
}

/// A regular expression that matches at the start of a text, like Python's `re.match`.
///
/// # Errors
/// When it is too long, too large when compiled, or uses what a linear engine cannot do
/// (look-around, back-references).
pub(crate) fn start_regex(raw: &str) -> Result<Expression, String> {
    if raw.len() > REGEX_BYTES_MAX {
        return Err(format!(
            "regular expression is longer than {REGEX_BYTES_MAX} bytes (REGEX_BYTES_MAX)"
        ));
    }
    let build = |text: &str| {
        RegexBuilder::new(text)
            .size_limit(REGEX_PROGRAM_BYTES_MAX)
            .dfa_size_limit(REGEX_PROGRAM_BYTES_MAX)
            .build()
            .map_err(|error| describe(&error))
    };
    // Compiled alone first, so that an unbalanced parenthesis cannot escape the group.
    let anywhere = Some(build(raw)?).filter(|_| raw.starts_with(".*"));
    // In verbose mode a comment may run to the end and would swallow the closing parenthesis.
    let end = "\n".repeat(usize::from(raw.contains("(?x")));
    Ok(Expression { at_start: build(&format!(r"\A(?:{raw}{end})"))?, anywhere })
}

fn describe(error: &regex::Error) -> String {
    if matches!(error, regex::Error::CompiledTooBig(_)) {
        return format!(
            "regular expression needs more than {REGEX_PROGRAM_BYTES_MAX} bytes when compiled \
             (REGEX_PROGRAM_BYTES_MAX)"
        );
    }
    // The library draws the error under the expression; its last line is the reason.
    let text = error.to_string();
    let reason = text.lines().last().unwrap_or_default();
    format!("not a regular expression: {}", reason.trim_start_matches("error: "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcards() {
        for (pattern, text, expect) in [
            ("*", "", true),
            ("*", "anything", true),
            ("a", "a", true),
            ("a", "ab", false),
            ("a*", "ab", true),
            ("*b", "ab", true),
            ("a*b*c", "a1b2c", true),
            ("a*b*c", "a1c", false),
            ("CVE-2019-1234+*", "CVE-2019-1234+openssl", true),
            ("*+openssl", "CVE-2019-1234+openssl", true),
            ("a*a", "a", false),
            ("lib.so", "libxso", false),
            ("", "", true),
            ("", "a", false),
        ] {
            assert_eq!(wildcard(pattern, text), expect, "{pattern} {text}");
        }
    }

    #[test]
    fn regular_expressions_match_at_the_start() {
        let mut expressions = Expressions::default();
        expressions.keep_pattern("regexp:lib|usr");
        let pattern = expressions.pattern("regexp:lib|usr").unwrap();
        assert!(matches!(pattern, Pattern::Regex(Cow::Borrowed(_))), "compiled once");
        assert!(pattern.matches("library"));
        assert!(pattern.matches("usr/x"));
        assert!(!pattern.matches("/usr"));
        // A wildcard pattern takes special characters as they are.
        assert!(!expressions.pattern("a.c").unwrap().matches("abc"));
    }

    #[test]
    fn an_expression_that_begins_with_anything_still_begins_at_the_start() {
        for (raw, text, expect) in [
            (r".*\.pem$", "/etc/key.pem", true),
            (r".*\.pem$", "/etc/key.pem.txt", false),
            (r".*\.pem$", "/a\nb.pem", false),
            (".*a|b", "b", true),
            (".*a|b", "xb", false),
        ] {
            assert_eq!(start_regex(raw).unwrap().is_match(text), expect, "{raw} {text:?}");
        }
    }

    #[test]
    fn expressions_beyond_the_limit_work_without_being_kept() {
        let mut expressions = Expressions::default();
        (0..=EXPRESSIONS_KEPT_MAX).for_each(|number| expressions.keep(&format!("a{number}$")));
        assert_eq!(expressions.count(), EXPRESSIONS_KEPT_MAX);
        let last = format!("a{EXPRESSIONS_KEPT_MAX}$");
        let last = expressions.start(&last).unwrap();
        assert!(matches!(last, Cow::Owned(_)) && last.is_match("a64"));
    }

    #[test]
    fn hostile_expressions_are_refused_or_linear() {
        let evil = start_regex("(a+)+$").unwrap();
        assert!(!evil.is_match(&format!("{}b", "a".repeat(50_000))));
        assert!(start_regex(&"a".repeat(1 << 20)).unwrap_err().contains("REGEX_BYTES_MAX"));
        let huge = "((a{100}){100}){100}";
        assert!(start_regex(huge).unwrap_err().contains("REGEX_PROGRAM_BYTES_MAX"));
        assert!(start_regex("(?=a)b").unwrap_err().contains("look-around"));
        assert!(start_regex("a)|(b").is_err());
    }
}
