//! Wildcards and regular expressions in policy documents. An expression runs on a linear-time
//! engine unless it requires backtracking. The number of backtracking steps is limited.

use crate::limits::{
    EXPRESSIONS_KEPT_MAX, REGEX_BACKTRACKING_BYTES_MAX, REGEX_BACKTRACKS_MAX, REGEX_BYTES_MAX,
    REGEX_PROGRAM_BYTES_MAX,
};
use kedge_artifact::text::wildcard;
use regex::{Regex, RegexBuilder};
use std::borrow::Cow;
use std::cell::Cell;
use std::collections::HashMap;

/// Prefix that makes a pattern a regular expression.
pub(crate) const REGEX_PREFIX: &str = "regexp:";

/// A pattern in a mapping, image list or allowlist item.
#[derive(Debug, Clone)]
pub(crate) enum Pattern<'a> {
    /// Matches the whole text; `*` matches any substring.
    Wildcard(&'a str),
    /// A regular expression that must match at the start of the text.
    Regex(Cow<'a, Expression>),
}

impl Pattern<'_> {
    /// Returns true on a match, and false on a mismatch or at the backtracking limit.
    pub(crate) fn matches(&self, text: &str, overrun: &Overrun) -> bool {
        match self {
            Self::Wildcard(pattern) => wildcard(pattern, text),
            Self::Regex(regex) => regex.test(text, overrun) == Some(true),
        }
    }
}

/// Records that a match reached the backtracking limit. The owner must report this, because the
/// result of the match is unknown.
#[derive(Debug, Default)]
pub(crate) struct Overrun(Cell<bool>);

impl Overrun {
    pub(crate) fn occurred(&self) -> bool {
        self.0.get()
    }

    /// Returns the error message, with the cause and the fix.
    pub(crate) fn reason() -> String {
        format!(
            "a regular expression exceeds the limit of {REGEX_BACKTRACKS_MAX} backtracking \
             steps; simplify it, or remove look-around and backreferences"
        )
    }
}

/// A regular expression anchored at the start of the text.
#[derive(Debug, Clone)]
pub(crate) enum Expression {
    Linear {
        at_start: Regex,
        /// Unanchored prefilter for an expression that starts with `.*`. An anchored search reads
        /// every byte, whereas this search can test the suffix of `.*\.pem$` first and reject most
        /// texts immediately.
        anywhere: Option<Regex>,
    },
    Backtracking(Box<fancy_regex::Regex>),
}

impl Expression {
    /// Returns whether the text matches, or `None` at the backtracking limit.
    pub(crate) fn test(&self, text: &str, overrun: &Overrun) -> Option<bool> {
        match self {
            Self::Linear { at_start, anywhere } => Some(
                anywhere.as_ref().is_none_or(|regex| regex.is_match(text))
                    && at_start.is_match(text),
            ),
            Self::Backtracking(regex) => {
                regex.is_match(text).inspect_err(|_| overrun.0.set(true)).ok()
            }
        }
    }

    const fn bytes_max(&self) -> usize {
        match self {
            Self::Linear { .. } => REGEX_PROGRAM_BYTES_MAX,
            Self::Backtracking(_) => REGEX_BACKTRACKING_BYTES_MAX,
        }
    }
}

/// Cache of a policy's compiled regular expressions. Expressions beyond [`EXPRESSIONS_KEPT_MAX`]
/// are compiled on every use.
#[derive(Debug, Default)]
pub(crate) struct Expressions(HashMap<String, Expression>);

impl Expressions {
    /// Compiles and caches an expression. An invalid expression is ignored here and reported where
    /// it is used.
    pub(crate) fn keep(&mut self, raw: &str) {
        if self.0.len() < EXPRESSIONS_KEPT_MAX
            && !self.0.contains_key(raw)
            && let Ok(regex) = start_regex(raw)
        {
            self.0.insert(raw.to_owned(), regex);
        }
    }

    /// Caches the pattern if it is a regular expression.
    pub(crate) fn keep_pattern(&mut self, text: &str) {
        if let Some(raw) = text.strip_prefix(REGEX_PREFIX) {
            self.keep(raw);
        }
    }

    /// Returns an upper bound on the size of the cached programs, in bytes.
    pub(crate) fn bytes_max(&self) -> usize {
        self.0.values().map(Expression::bytes_max).sum()
    }

    /// Returns true if `text` definitely matches. Validation rejects patterns that do not compile.
    pub(crate) fn matches(&self, pattern: &str, text: &str, overrun: &Overrun) -> bool {
        self.pattern(pattern).is_ok_and(|pattern| pattern.matches(text, overrun))
    }

    /// Returns the cached expression, or compiles it with [`start_regex`].
    pub(crate) fn start(&self, raw: &str) -> Result<Cow<'_, Expression>, String> {
        match self.0.get(raw) {
            Some(regex) => Ok(Cow::Borrowed(regex)),
            None => start_regex(raw).map(Cow::Owned),
        }
    }

    /// Parses a pattern. Fails if the text after `regexp:` is invalid or exceeds the limits.
    pub(crate) fn pattern<'a>(&'a self, text: &'a str) -> Result<Pattern<'a>, String> {
        match text.strip_prefix(REGEX_PREFIX) {
            Some(raw) => self.start(raw).map(Pattern::Regex),
            None => Ok(Pattern::Wildcard(text)),
        }
    }
}

/// Compiles a regular expression anchored at the start, like Python's `re.match`.
///
/// # Errors
/// Fails if the expression is too long, too large when compiled, or invalid in both Rust's and
/// Python's syntax.
pub(crate) fn start_regex(raw: &str) -> Result<Expression, String> {
    if raw.len() > REGEX_BYTES_MAX {
        return Err(format!("regular expression exceeds the limit of {REGEX_BYTES_MAX} bytes"));
    }
    match linear(raw) {
        Err(regex::Error::Syntax(_)) => {}
        result => return result.map_err(|error| describe(&error)),
    }
    let translated = crate::python_regex::translate(raw);
    match linear(&translated) {
        Err(error @ regex::Error::Syntax(_)) => backtracking(&translated, &error),
        result => result.map_err(|error| describe(&error)),
    }
}

/// Returns true if an expression is valid only in Python's syntax, which older releases reject.
pub(crate) fn needs_python_syntax(raw: &str) -> bool {
    start_regex(raw).is_ok() && linear(raw).is_err()
}

fn anchored(raw: &str) -> String {
    // In verbose mode, a trailing comment would swallow the closing parenthesis.
    let end = "\n".repeat(usize::from(raw.contains("(?x")));
    format!(r"\A(?:{raw}{end})")
}

fn linear(raw: &str) -> Result<Expression, regex::Error> {
    let build = |text: &str| {
        RegexBuilder::new(text)
            .size_limit(REGEX_PROGRAM_BYTES_MAX)
            .dfa_size_limit(REGEX_PROGRAM_BYTES_MAX)
            .build()
    };
    // Compiled alone first, so that an unbalanced parenthesis cannot escape the group.
    let alone = build(raw)?;
    let anywhere = raw.starts_with(".*").then_some(alone);
    Ok(Expression::Linear { at_start: build(&anchored(raw))?, anywhere })
}

fn backtracking(raw: &str, linear_error: &regex::Error) -> Result<Expression, String> {
    // Parsed alone first, so that an unbalanced parenthesis cannot escape the group.
    if let Err(error) = fancy_regex::Expr::parse_tree(raw) {
        // The linear engine's message is clearer. It is not used if it calls a feature unsupported,
        // because the backtracking engine supports more features.
        let message = describe(linear_error);
        return Err(match message.contains("not supported") {
            true => format!("invalid regular expression: {error}"),
            false => message,
        });
    }
    // The library limits each program separately, and may compile one per group, escape and
    // alternative.
    let programs = 1 + raw.matches(['(', '\\', '|']).count();
    let bytes = (REGEX_BACKTRACKING_BYTES_MAX / programs).min(REGEX_PROGRAM_BYTES_MAX);
    let regex = fancy_regex::RegexBuilder::new(&anchored(raw))
        .backtrack_limit(REGEX_BACKTRACKS_MAX)
        // Subroutine calls are inlined; all other syntax needs a few instructions for each byte.
        .max_prog_size(8 * raw.len().max(8))
        .delegate_size_limit(bytes)
        .delegate_dfa_size_limit(bytes)
        .build();
    regex.map(|regex| Expression::Backtracking(Box::new(regex))).map_err(|error| {
        format!(
            "regular expression is not supported or exceeds the limit of \
             {REGEX_BACKTRACKING_BYTES_MAX} bytes when compiled: {error}"
        )
    })
}

fn describe(error: &regex::Error) -> String {
    if matches!(error, regex::Error::CompiledTooBig(_)) {
        return format!(
            "regular expression exceeds the limit of {REGEX_PROGRAM_BYTES_MAX} bytes when \
             compiled"
        );
    }
    // The library's message repeats the expression with a marker. The last line has the reason.
    let text = error.to_string();
    let reason = text.lines().last().unwrap_or_default();
    format!("invalid regular expression: {}", reason.trim_start_matches("error: "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_match(expression: &Expression, text: &str) -> bool {
        expression.test(text, &Overrun::default()).unwrap()
    }

    /// The expected values are those of Python's `re.match`, except in the row with Rust's classes.
    #[test]
    fn python_syntax_is_accepted() {
        for (raw, matching, other, is_linear) in [
            (r"(?!/usr/).*\.pem$", "/etc/a.pem", "/usr/a.pem", false),
            (r".*(?<!\.pub)$", "/id_rsa", "/id_rsa.pub", false),
            (r"(?i)(?=.*CURL).*\| *sh", "curl x | sh", "wget x | sh", false),
            (r"(?P<q>['x]).*(?P=q)", "'a'", "'ax", false),
            (r"(a|b)\1", "bb", "abb", false),
            (r"(?!a)[[:digit:]{]\p{L}", "{é", "1{", false),
            (r".*\${TOKEN}", "echo ${TOKEN}", "echo $TOKEN", true),
            (r"{.*a{2}{x", "{aa{x", "{a{x", true),
            (r"a{}", "a{}", "a", true),
            (r"a{,2}b", "aab", "aaab", true),
            (r"a\Z", "a", "ab", true),
            (r"[[]a", "[a", "a", true),
        ] {
            let expression = start_regex(raw).unwrap_or_else(|error| panic!("{raw}: {error}"));
            assert!(is_match(&expression, matching) && !is_match(&expression, other), "{raw}");
            assert_eq!(matches!(expression, Expression::Linear { .. }), is_linear, "{raw}");
            assert!(needs_python_syntax(raw), "{raw}");
        }
        assert!(!needs_python_syntax("a{2}") && !needs_python_syntax("("));
    }

    #[test]
    fn the_backtracking_limit_is_above_long_lines_and_is_recorded() {
        let line = "apt-get install -y curl && ".repeat(600);
        assert!(!is_match(&start_regex("(?!#).*wget(?! -q)").unwrap(), &line));
        let overrun = Overrun::default();
        let exponential = start_regex("(a|b|ab)*(?=c)").unwrap();
        assert_eq!(exponential.test(&"ab".repeat(40), &overrun), None);
        assert!(overrun.occurred());
    }

    #[test]
    fn regular_expressions_match_at_the_start() {
        let mut expressions = Expressions::default();
        expressions.keep_pattern("regexp:lib|usr");
        let pattern = expressions.pattern("regexp:lib|usr").unwrap();
        assert!(matches!(pattern, Pattern::Regex(Cow::Borrowed(_))), "compiled once");
        assert!(pattern.matches("library", &Overrun::default()));
        assert!(pattern.matches("usr/x", &Overrun::default()));
        assert!(!pattern.matches("/usr", &Overrun::default()));
        // A wildcard pattern treats special characters literally.
        assert!(!expressions.pattern("a.c").unwrap().matches("abc", &Overrun::default()));
    }

    #[test]
    fn an_expression_with_a_leading_wildcard_is_still_anchored() {
        for (raw, text, expect) in [
            (r".*\.pem$", "/etc/key.pem", true),
            (r".*\.pem$", "/etc/key.pem.txt", false),
            (r".*\.pem$", "/a\nb.pem", false),
            (".*a|b", "b", true),
            (".*a|b", "xb", false),
        ] {
            assert_eq!(is_match(&start_regex(raw).unwrap(), text), expect, "{raw} {text:?}");
        }
    }

    #[test]
    fn expressions_beyond_the_limit_work_without_being_kept() {
        let mut expressions = Expressions::default();
        (0..=EXPRESSIONS_KEPT_MAX).for_each(|number| expressions.keep(&format!("a{number}$")));
        assert_eq!(expressions.0.len(), EXPRESSIONS_KEPT_MAX);
        let last = format!("a{EXPRESSIONS_KEPT_MAX}$");
        let last = expressions.start(&last).unwrap();
        assert!(matches!(last, Cow::Owned(_)) && is_match(&last, "a64"));
    }

    #[test]
    fn hostile_expressions_are_refused_or_linear() {
        let evil = start_regex("(a+)+$").unwrap();
        assert!(!is_match(&evil, &format!("{}b", "a".repeat(50_000))));
        assert!(start_regex(&"a".repeat(1 << 20)).unwrap_err().contains("limit of 4096 bytes"));
        let huge = "((a{100}){100}){100}";
        assert!(start_regex(huge).unwrap_err().contains("limit of 1048576 bytes when compiled"));
        let error = start_regex(&format!("(?={huge})")).unwrap_err();
        assert!(error.contains("limit of 8388608 bytes when compiled"), "{error}");
        assert!(start_regex("(?=a))|(b").is_err());
        assert!(start_regex("a)|(b").is_err());
    }
}
