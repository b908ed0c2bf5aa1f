//! Maven versions, following "Version Order Specification" in Maven's POM reference.
//!
//! A version is a list of tokens, each with a `.` or `-` prefix. A transition between digits and
//! letters counts as a hyphen. Trailing null tokens are dropped at the end and before every hyphen.
//! Where the specification and Maven's `ComparableVersion` disagree (`1.0.final-redhat` versus
//! `1.0-sp1-redhat`), this follows the specification.

use std::cmp::Ordering;

use crate::text::{
    check, compare_digits, compare_lists, compare_numbers, is_plain, is_zero, lower_case,
};
use crate::{Scheme, VersionError};

/// Compares two Maven versions. Any text is valid unless it is empty, too long or has control
/// characters.
pub fn compare(a: &str, b: &str) -> Result<Ordering, VersionError> {
    let (a, b) = (check(Scheme::Maven, a)?, check(Scheme::Maven, b)?);
    // Fast path for plain dotted numbers.
    if is_plain(a) && is_plain(b) {
        return Ok(compare_numbers(a, b));
    }
    let (a, b) = (lower_case(a), lower_case(b));
    Ok(compare_lists(parse(&a), parse(&b), |x, y| match (x, y) {
        (Some(x), Some(y)) => order(&x, &y),
        (Some(x), None) => order(&x, &padding(&x)),
        (None, Some(y)) => order(&padding(&y), &y),
        (None, None) => Ordering::Equal,
    }))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Token<'a> {
    /// A qualifier. Its prefix does not matter: `.x` equals `-x`.
    Word(&'a str),
    /// A number after a hyphen or after a change from letters to digits.
    HyphenNumber(&'a str),
    /// A number after a dot, or the first one.
    DotNumber(&'a str),
}

impl Token<'_> {
    fn is_null(&self) -> bool {
        match self {
            Token::Word(word) => word.is_empty(),
            Token::HyphenNumber(digits) | Token::DotNumber(digits) => is_zero(digits),
        }
    }

    fn rank(&self) -> u8 {
        match self {
            Token::Word(_) => 0,
            Token::HyphenNumber(_) => 1,
            Token::DotNumber(_) => 2,
        }
    }
}

/// Returns the token that pads the shorter version.
fn padding(other: &Token<'_>) -> Token<'static> {
    match other {
        Token::DotNumber(_) => Token::DotNumber("0"),
        Token::Word(_) | Token::HyphenNumber(_) => Token::Word(""),
    }
}

fn order(a: &Token<'_>, b: &Token<'_>) -> Ordering {
    match (a, b) {
        (Token::Word(x), Token::Word(y)) => word_rank(x).cmp(&word_rank(y)).then_with(|| x.cmp(y)),
        (Token::HyphenNumber(x), Token::HyphenNumber(y))
        | (Token::DotNumber(x), Token::DotNumber(y)) => compare_digits(x, y),
        (x, y) => x.rank().cmp(&y.rank()),
    }
}

/// Known qualifiers in their order; unknown ones come after them, alphabetically.
const WORDS: [&str; 7] = ["alpha", "beta", "milestone", "rc", "snapshot", "", "sp"];

fn word_rank(word: &str) -> usize {
    WORDS.iter().position(|known| *known == word).unwrap_or(WORDS.len())
}

/// Normalizes short and alternative spellings of a qualifier.
fn canonical(word: &str, digit_follows: bool) -> &str {
    match word {
        "a" if digit_follows => "alpha",
        "b" if digit_follows => "beta",
        "m" if digit_follows => "milestone",
        "cr" => "rc",
        "ga" | "final" | "release" => "",
        other => other,
    }
}

/// Tokenizes a lowercase version, dropping trailing null tokens.
fn parse(version: &str) -> Vec<Token<'_>> {
    let mut tokens = Vec::with_capacity(8);
    let mut rest = version;
    let mut hyphen = false;
    loop {
        let digits = rest.starts_with(|c: char| c.is_ascii_digit());
        let end = rest
            .find(|c: char| c == '.' || c == '-' || c.is_ascii_digit() != digits)
            .unwrap_or(rest.len());
        let (text, tail) = rest.split_at(end);
        let next = tail.chars().next();
        let separated = matches!(next, Some('.' | '-'));
        let token = match (text.is_empty(), digits, hyphen) {
            (true, _, true) => Token::HyphenNumber("0"),
            (true, _, false) => Token::DotNumber("0"),
            (false, true, true) => Token::HyphenNumber(text),
            (false, true, false) => Token::DotNumber(text),
            (false, false, _) => Token::Word(canonical(text, next.is_some() && !separated)),
        };
        push(&mut tokens, token);
        let Some(next) = next else { break };
        hyphen = next != '.';
        rest = if separated { &tail[1..] } else { tail };
    }
    trim(&mut tokens);
    tokens
}

fn push<'a>(tokens: &mut Vec<Token<'a>>, token: Token<'a>) {
    match token {
        Token::Word(_) | Token::HyphenNumber(_) => trim(tokens),
        Token::DotNumber(_) => {}
    }
    tokens.push(token);
}

fn trim(tokens: &mut Vec<Token<'_>>) {
    while tokens.last().is_some_and(Token::is_null) {
        tokens.pop();
    }
}
