//! Parses declared license names and expressions (SPDX specification, annex "SPDX license
//! expressions"). RPM packages use lowercase operators.
//!
//! Trigger IDs depend on how this module splits a text, so that behavior must not change. Matching
//! by SPDX ID uses `kedge_sbom::licenses`.

/// Maximum nesting of parentheses. A deeper expression is treated as a list of names.
const DEPTH_MAX: usize = 32;

/// Returns the denied licenses that an expression cannot avoid, as written. `MIT OR GPL-2.0-only`
/// allows choosing MIT; with `AND`, both apply. `compounds` are the rule's names for which
/// [`is_compound`] is true.
pub(crate) fn denied<'a>(
    text: &'a str,
    compounds: &[&str],
    is_denied: &dyn Fn(&str) -> bool,
) -> Vec<&'a str> {
    let found = denied_in(&tokens(text, &[]), is_denied);
    if !found.is_empty() || compounds.is_empty() {
        return found;
    }
    denied_in(&tokens(text, &covered(text, compounds)), is_denied)
}

/// Returns true if a name looks like an expression, such as `Common Development and Distribution
/// License` or `GNU General Public License (GPL)`. It is treated as one license only if a rule
/// lists it.
pub(crate) fn is_compound(name: &str) -> bool {
    tokens(name, &[]).len() > 1
}

/// Marks each byte of `text` that is part of one of `names`.
fn covered(text: &str, names: &[&str]) -> Vec<bool> {
    let (lower, mut covered) = (text.to_ascii_lowercase(), vec![false; text.len()]);
    for name in names {
        let name = name.to_ascii_lowercase();
        for (start, _) in lower.match_indices(name.as_str()) {
            covered[start..start + name.len()].fill(true);
        }
    }
    covered
}

fn denied_in<'a>(tokens: &[Token<'a>], is_denied: &dyn Fn(&str) -> bool) -> Vec<&'a str> {
    let mut reader = Reader { tokens, at: 0, is_denied };
    if let Some(found) = reader.either(0)
        && reader.at == tokens.len()
    {
        return found;
    }
    // Not a valid expression, so every name applies.
    let names = tokens.iter().filter_map(|token| match token {
        Token::Name(name) => Some(*name),
        Token::And | Token::Or | Token::Open | Token::Close => None,
    });
    names.filter(|name| is_denied(name)).collect()
}

/// Returns true if two names refer to the same license. `GPL-2.0` is the deprecated form of
/// `GPL-2.0-only`, and the suffix `+` is the deprecated form of `-or-later`.
pub(crate) fn is_same(own: &str, wanted: &str) -> bool {
    own.eq_ignore_ascii_case(wanted) || modern(own) == modern(wanted)
}

fn modern(name: &str) -> String {
    let lower = name.to_ascii_lowercase();
    match lower.strip_suffix('+') {
        Some(name) => format!("{name}-or-later"),
        None => lower.strip_suffix("-only").map(str::to_owned).unwrap_or(lower),
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Token<'a> {
    Name(&'a str),
    And,
    Or,
    Open,
    Close,
}

/// Tokenizes an expression. Consecutive words form one name, such as `Apache License 2.0` or
/// `GPL-2.0-only WITH Classpath-exception-2.0`. A word that starts at a `covered` byte is never an
/// operator.
fn tokens<'a>(text: &'a str, covered: &[bool]) -> Vec<Token<'a>> {
    let mut tokens: Vec<Token<'a>> = Vec::new();
    let mut name: Option<std::ops::Range<usize>> = None;
    let words = words(text);
    for (index, word) in words.iter().cloned().enumerate() {
        // `GPLv2 or later` is one name, not a choice.
        let next = words.get(index + 1).map_or("", |next| &text[next.clone()]);
        let next = next.trim_end_matches([',', '.', ';']);
        let is_later =
            ["later", "newer", "any", "above"].iter().any(|it| next.eq_ignore_ascii_case(it));
        let is_free = covered.get(word.start) != Some(&true);
        let token = match &text[word.clone()] {
            "(" if is_free => Token::Open,
            ")" if is_free => Token::Close,
            text if is_free && text.eq_ignore_ascii_case("and") => Token::And,
            text if is_free && text.eq_ignore_ascii_case("or") && !is_later => Token::Or,
            _ => {
                name = Some(name.map_or(word.start, |name| name.start)..word.end);
                continue;
            }
        };
        tokens.extend(name.take().map(|name| Token::Name(&text[name])));
        tokens.push(token);
    }
    tokens.extend(name.map(|name| Token::Name(&text[name])));
    tokens
}

/// Returns the byte ranges of the words. Each parenthesis is a word.
fn words(text: &str) -> Vec<std::ops::Range<usize>> {
    let mut words = Vec::new();
    let mut start = None;
    for (at, c) in text.char_indices() {
        let is_mark = matches!(c, '(' | ')');
        if is_mark || c.is_whitespace() {
            words.extend(start.take().map(|start| start..at));
            words.extend(is_mark.then_some(at..at + 1));
        } else if start.is_none() {
            start = Some(at);
        }
    }
    words.extend(start.map(|start| start..text.len()));
    words
}

struct Reader<'r, 'a> {
    tokens: &'r [Token<'a>],
    at: usize,
    is_denied: &'r dyn Fn(&str) -> bool,
}

impl<'a> Reader<'_, 'a> {
    fn takes(&mut self, token: Token<'_>) -> bool {
        let is_next = self.tokens.get(self.at) == Some(&token);
        self.at += usize::from(is_next);
        is_next
    }

    /// Parses an `OR` expression. Nothing is denied if one alternative is allowed.
    fn either(&mut self, depth: usize) -> Option<Vec<&'a str>> {
        let mut found = self.all(depth)?;
        let mut is_free = found.is_empty();
        while self.takes(Token::Or) {
            let other = self.all(depth)?;
            is_free |= other.is_empty();
            found.extend(other);
        }
        Some(if is_free { Vec::new() } else { found })
    }

    /// Parses an `AND` expression.
    fn all(&mut self, depth: usize) -> Option<Vec<&'a str>> {
        let mut found = self.one(depth)?;
        while self.takes(Token::And) {
            found.extend(self.one(depth)?);
        }
        Some(found)
    }

    fn one(&mut self, depth: usize) -> Option<Vec<&'a str>> {
        if self.takes(Token::Open) {
            let found = (depth < DEPTH_MAX).then(|| self.either(depth + 1))??;
            return self.takes(Token::Close).then_some(found);
        }
        let Some(Token::Name(name)) = self.tokens.get(self.at) else { return None };
        self.at += 1;
        Some(if (self.is_denied)(name) { vec![*name] } else { Vec::new() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gpl(text: &str) -> Vec<&str> {
        denied(text, &[], &|name| name.to_ascii_lowercase().contains("gpl"))
    }

    #[test]
    fn a_choice_passes_if_one_alternative_is_allowed() {
        for (text, expected) in [
            ("GPL-2.0-only", &["GPL-2.0-only"][..]),
            ("MIT OR GPL-2.0-only", &[]),
            ("MIT AND GPL-2.0-only", &["GPL-2.0-only"]),
            ("GPL-2.0-only OR LGPL-2.1-only", &["GPL-2.0-only", "LGPL-2.1-only"]),
            ("(MIT OR GPL-2.0-only) AND Apache-2.0", &[]),
            ("MIT OR GPL-2.0-only AND GPL-3.0-only", &[]),
            ("(MIT OR ISC) AND (GPL-2.0+ or GPL-3.0+)", &["GPL-2.0+", "GPL-3.0+"]),
            (
                "GPL-2.0-only WITH Classpath-exception-2.0",
                &["GPL-2.0-only WITH Classpath-exception-2.0"],
            ),
            ("GPLv2+ or Artistic", &[]),
            ("GPLv2 or later", &["GPLv2 or later"]),
            ("GPL 2 or any later version", &["GPL 2 or any later version"]),
            ("Apache License 2.0", &[]),
            // Invalid expressions: every name counts.
            ("(MIT OR GPL-2.0-only", &["GPL-2.0-only"]),
            ("OR GPL-2.0-only", &["GPL-2.0-only"]),
            ("", &[]),
        ] {
            assert_eq!(gpl(text), expected, "{text}");
        }
    }

    #[test]
    fn hostile_nesting_is_read_as_a_list() {
        let text = format!("{}GPL{}", "(".repeat(500), ")".repeat(500));
        assert_eq!(gpl(&text), ["GPL"]);
    }

    #[test]
    fn deprecated_license_names_match() {
        assert!(is_same("GPL-2.0", "gpl-2.0-only") && is_same("GPL-2.0+", "GPL-2.0-or-later"));
        assert!(!is_same("GPL-2.0", "GPL-2.0-or-later") && !is_same("MIT", "MIT-0"));
    }
}
