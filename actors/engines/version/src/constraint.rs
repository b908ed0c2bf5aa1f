//! Evaluates range expressions from advisories and package managers: `>= 1.0, < 2.0 || = 3.0`, `~>
//! 2.1`, `^1.2`, `1.x`, `1.0 - 2.0`, `>= 1.0 and < 2.0`, and Maven and NuGet intervals.
//!
//! Comparators are joined by commas, spaces, `and` or `&&`, and alternatives by `||`, `|` or `or`.
//! Each operator has the meaning that the scheme's package manager gives it, and an unsupported
//! operator is an error. Ranges describe affected versions, not installable ones, so in every
//! scheme a pre-release matches according to its sort order.

use std::cmp::Ordering;

use crate::limits::COMPARATORS_MAX;
use crate::npm::{order_start, significant};
use crate::ranges::{compare_with_bound, is_at_least};
use crate::text::{check_range, is_zero, take_numbers};
use crate::{Options, Scheme, VersionError, npm, pep440};

/// Returns true if `version` satisfies the range expression. Fails if either is invalid in the
/// scheme or exceeds a limit.
pub fn satisfies(scheme: Scheme, version: &str, range: &str) -> Result<bool, VersionError> {
    let range = check_range(scheme, range)?;
    scheme.validate(version)?;
    if matches!(scheme, Scheme::Maven | Scheme::Nuget) && range.starts_with(['[', '(']) {
        return in_intervals(scheme, version, range);
    }
    let bad = |reason| VersionError::range(scheme, range, reason);
    // In npm, an empty range matches every version.
    let nothing_is_all = scheme == Scheme::Npm;
    let (mut found, mut all, mut empty) = (false, true, true);
    for (index, piece) in (Pieces { rest: range, until: false }).enumerate() {
        if index >= COMPARATORS_MAX {
            return Err(bad("too many comparators (limit: 1024)"));
        }
        match piece {
            Piece::Or if empty && !nothing_is_all => return Err(bad("an alternative is empty")),
            Piece::Or => {
                found |= all;
                (all, empty) = (true, true);
            }
            Piece::Comparator(_, "") => return Err(bad("an operator has no version")),
            Piece::Comparator(operator, operand) => {
                // Evaluate every comparator, so that an invalid one is always reported.
                all &= accepts(scheme, version, operator, operand)?;
                empty = false;
            }
        }
    }
    if empty && !nothing_is_all {
        return Err(bad("an alternative is empty"));
    }
    Ok(found | all)
}

fn accepts(
    scheme: Scheme,
    version: &str,
    operator: &str,
    operand: &str,
) -> Result<bool, VersionError> {
    if matches!(scheme, Scheme::Npm | Scheme::Semver) {
        return npm::accepts(scheme, version, operator, operand);
    }
    let bad = |reason| VersionError::range(scheme, operand, reason);
    let equals = matches!(operator, "" | "=" | "==");
    if operand == "*" && (equals || operator == ">=") {
        return Ok(true);
    }
    if let Some(prefix) = wildcard(scheme, operand) {
        return match starts_with(scheme, version, prefix) {
            Some(inside) if equals || operator == "!=" => inside.map(|inside| inside == equals),
            Some(_) | None => Err(bad("a wildcard is not allowed here")),
        };
    }
    if scheme == Scheme::Kb && !equals && operator != "!=" {
        return Err(bad("Windows updates support only = and !="));
    }
    let order = || compare_with_bound(scheme, Options::default(), version, operand);
    match operator {
        "" | "=" | "==" | "===" => order().map(Ordering::is_eq),
        "!=" | "<>" => order().map(Ordering::is_ne),
        "<" => order().map(Ordering::is_lt),
        "<=" => order().map(Ordering::is_le),
        ">" => order().map(Ordering::is_gt),
        ">=" => is_at_least(scheme, Options::default(), version, operand),
        // deb-control(5), "Depends".
        "<<" if scheme == Scheme::Deb => order().map(Ordering::is_lt),
        ">>" if scheme == Scheme::Deb => order().map(Ordering::is_gt),
        "~=" if scheme == Scheme::Pep440 => pep440::is_compatible(version, operand),
        _ => match pinned_count(scheme, operator, release(operand)) {
            Some(kept) => Ok(order()?.is_ge() && has_start(version, operand, kept)),
            None => Err(bad("the operator is not supported in this scheme")),
        },
    }
}

/// Returns how many leading components of `numbers` a range operator holds fixed, or `None` if the
/// scheme has no such operator.
fn pinned_count(scheme: Scheme, operator: &str, numbers: &str) -> Option<usize> {
    let written = numbers.split('.').count();
    match (scheme, operator) {
        // The last number may increase: RubyGems "Pessimistic version constraint", Elixir's
        // `Version`, Composer "Tilde version range".
        (Scheme::Gem | Scheme::Hex, "~>") | (Scheme::Composer, "~") => Some((written - 1).max(1)),
        // Patches only, as in npm.
        (Scheme::Go | Scheme::Conan | Scheme::Julia | Scheme::Bitnami, "~") => Some(written.min(2)),
        (Scheme::Go | Scheme::Composer | Scheme::Conan | Scheme::Julia | Scheme::Bitnami, "^") => {
            Some(significant(numbers))
        }
        // pub: before 1.0.0, the second number marks breaking changes, even if it is zero.
        (Scheme::Pub, "^") if numbers.split('.').next().is_some_and(is_zero) => Some(2),
        (Scheme::Pub, "^") => Some(1),
        // The PVP's major version is the first two numbers.
        (Scheme::Hackage, "^>=") => Some(2),
        _ => None,
    }
}

/// Returns a version's leading numbers, or an empty string if it starts with a word.
fn release(version: &str) -> &str {
    let version = version.strip_prefix("go").unwrap_or(version);
    take_numbers(version.trim_start_matches(['v', 'V', '=']), b".").0
}

fn has_start(version: &str, operand: &str, pinned_count: usize) -> bool {
    let (version, operand) = (release(version), release(operand));
    !version.is_empty() && order_start(version, operand, pinned_count).is_eq()
}

/// Returns the prefix before `.*`, or before Composer's `.x`.
fn wildcard(scheme: Scheme, operand: &str) -> Option<&str> {
    let prefix = operand.trim_end_matches(".*");
    let prefix = if scheme == Scheme::Composer { prefix.trim_end_matches(".x") } else { prefix };
    (prefix.len() < operand.len()).then_some(prefix)
}

/// Returns whether a version starts with the numbers in `prefix`, or `None` if the scheme has no
/// wildcards.
fn starts_with(scheme: Scheme, version: &str, prefix: &str) -> Option<Result<bool, VersionError>> {
    const WITH_WILDCARDS: [Scheme; 5] =
        [Scheme::Composer, Scheme::Conan, Scheme::Hackage, Scheme::Nuget, Scheme::Bitnami];
    if scheme == Scheme::Pep440 {
        return Some(pep440::has_prefix(version, prefix));
    }
    let numbers = release(prefix);
    let plain = !numbers.is_empty() && prefix.ends_with(numbers);
    (plain && WITH_WILDCARDS.contains(&scheme))
        .then(|| Ok(has_start(version, prefix, numbers.split('.').count())))
}

enum Piece<'a> {
    Or,
    /// Operator and version; the operator may be empty.
    Comparator(&'a str, &'a str),
}

/// Tokenizes a range expression.
struct Pieces<'a> {
    rest: &'a str,
    /// True if the previous token was the lower bound of `1.0 - 2.0`.
    until: bool,
}

impl<'a> Iterator for Pieces<'a> {
    type Item = Piece<'a>;

    fn next(&mut self) -> Option<Piece<'a>> {
        let rest = self.rest.trim_start_matches(|c: char| c.is_whitespace() || ",&".contains(c));
        let rest = after_keyword(rest, "and").unwrap_or(rest);
        if rest.is_empty() {
            return None;
        }
        let after_bars = rest.strip_prefix("||").or_else(|| rest.strip_prefix('|'));
        if let Some(tail) = after_bars.or_else(|| after_keyword(rest, "or")) {
            self.rest = tail;
            return Some(Piece::Or);
        }
        let tail = rest.trim_start_matches(['<', '>', '=', '!', '~', '^']);
        let mut operator = &rest[..rest.len() - tail.len()];
        let tail = tail.trim_start();
        let (version, tail) = tail.split_at(version_end(tail));
        self.rest = tail;
        if std::mem::take(&mut self.until) && operator.is_empty() {
            operator = "<=";
        } else if let Some(upper) = tail.trim_start().strip_prefix("- ")
            && operator.is_empty()
        {
            (operator, self.rest, self.until) = (">=", upper, true);
        }
        Some(Piece::Comparator(operator, version))
    }
}

/// Returns the text after `word` and the whitespace that must follow it.
fn after_keyword<'a>(text: &'a str, word: &str) -> Option<&'a str> {
    let rest = text.strip_prefix(word)?;
    rest.starts_with(char::is_whitespace).then(|| rest.trim_start())
}

/// A version ends at whitespace, a comma, a bar or the next operator. `~`, `^` and a lone `!` can
/// occur inside versions (Debian, rpm, PEP 440 epochs).
fn version_end(text: &str) -> usize {
    let bytes = text.as_bytes();
    text.char_indices()
        .find(|(index, c)| {
            c.is_whitespace()
                || matches!(c, ',' | '|' | '&' | '<' | '>' | '=')
                || (*c == '!' && bytes.get(index + 1) == Some(&b'='))
        })
        .map_or(text.len(), |(index, _)| index)
}

/// Evaluates comma-separated intervals such as `[1.0,2.0)`, `(,1.0]` and `[1.5]`. See Maven's
/// "Dependency version requirement specification" and NuGet's "Version ranges".
fn in_intervals(scheme: Scheme, version: &str, range: &str) -> Result<bool, VersionError> {
    let bad = |reason| VersionError::range(scheme, range, reason);
    let bound = |limit: &str| match limit.trim() {
        "" => Ok(None),
        limit => scheme.compare(version, limit).map(Some),
    };
    let mut rest = range;
    let mut found = false;
    while !rest.is_empty() {
        let open = rest.starts_with('(');
        if !open && !rest.starts_with('[') {
            return Err(bad("an interval must start with [ or ("));
        }
        let end = rest.find([']', ')']).ok_or_else(|| bad("an interval is not closed"))?;
        let (body, closed) = (&rest[1..end], rest[end..].starts_with(']'));
        found |= match body.split_once(',') {
            Some((low, high)) => {
                let above =
                    bound(low)?.is_none_or(|order| order.is_gt() || (!open && order.is_eq()));
                let below =
                    bound(high)?.is_none_or(|order| order.is_lt() || (closed && order.is_eq()));
                above && below
            }
            None if open || !closed => {
                return Err(bad("a single version must be enclosed in [ and ]"));
            }
            None => bound(body)?.ok_or_else(|| bad("an interval is empty"))?.is_eq(),
        };
        rest = rest[end + 1..].trim_start_matches([',', ' ']);
    }
    Ok(found)
}
