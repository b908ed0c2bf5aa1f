//! Typed access to a rule's parameters.

use crate::document::PolicyRule;
use crate::gates::{Param, Trigger, Validator, to_version_2_name};
use crate::items::Items;
use crate::pattern::{Expression, Expressions, Overrun};
use std::borrow::Cow;
use std::cmp::Ordering;

/// The non-empty parameters of one rule.
pub(crate) struct Params<'a> {
    values: Vec<(&'static Param, &'a str)>,
    expressions: &'a Expressions,
    overrun: &'a Overrun,
}

impl<'a> Params<'a> {
    /// Pairs the rule's parameters with the trigger's definitions. Skips empty values, and unknown
    /// parameters, which validation reports.
    pub(crate) fn new(
        rule: &'a PolicyRule,
        trigger: &'static Trigger,
        expressions: &'a Expressions,
        overrun: &'a Overrun,
    ) -> Self {
        let values = rule
            .params
            .iter()
            .filter(|param| !param.value.trim().is_empty())
            .filter_map(|param| Some((trigger.param(&param.name)?, param.value.trim())))
            .collect();
        Self { values, expressions, overrun }
    }

    pub(crate) fn text(&self, name: &str) -> Option<&'a str> {
        self.values.iter().find(|(param, _)| param.name == name).map(|(_, value)| *value)
    }

    /// Returns an enumerated value in its canonical spelling.
    pub(crate) fn word(&self, name: &str) -> Option<&'static str> {
        let (param, value) = self.values.iter().find(|(param, _)| param.name == name)?;
        let Validator::Words(words) = param.validator else { return None };
        let value = to_version_2_name(value);
        words.iter().copied().find(|word| word.eq_ignore_ascii_case(&value))
    }

    /// Returns a list of enumerated values in their canonical spelling.
    pub(crate) fn words(&self, name: &str) -> Vec<&'static str> {
        let Some((param, value)) = self.values.iter().find(|(param, _)| param.name == name) else {
            return Vec::new();
        };
        let Validator::WordList(words) = param.validator else { return Vec::new() };
        let items = param.validator.items().split(value);
        let is_named = |word: &&str| items.iter().any(|item| word.eq_ignore_ascii_case(item));
        words.iter().copied().filter(is_named).collect()
    }

    pub(crate) fn flag(&self, name: &str) -> Option<bool> {
        self.text(name).map(|value| value.eq_ignore_ascii_case("true"))
    }

    pub(crate) fn integer(&self, name: &str) -> Option<i64> {
        self.text(name)?.parse().ok()
    }

    pub(crate) fn float(&self, name: &str) -> Option<f64> {
        self.text(name)?.parse().ok()
    }

    pub(crate) fn list(&self, name: &str) -> Vec<&'a str> {
        let found = self.values.iter().find(|(param, _)| param.name == name);
        found.map(|(param, value)| param.validator.items().split(value)).unwrap_or_default()
    }

    /// Returns the reasons why values can never match.
    pub(crate) fn flaws(&self) -> impl Iterator<Item = String> {
        self.values.iter().filter_map(|(param, value)| {
            let flaw = param.validator.flaw(value)?;
            Some(format!("parameter '{}': {flaw}", param.name))
        })
    }

    pub(crate) fn comparison(&self, name: &str) -> Option<Comparison> {
        self.word(name).and_then(Comparison::parse)
    }

    /// Compiles the parameter as a regular expression anchored at the start.
    pub(crate) fn regex(&self, name: &str) -> Option<Result<RuleRegex<'a>, String>> {
        self.text(name).map(|raw| self.compile(raw))
    }

    /// Returns the values that are regular expressions.
    pub(crate) fn regex_texts(&self) -> impl Iterator<Item = &'a str> {
        let is_like = |check: &str| matches!(self.word(check), Some("like" | "not_like"));
        let is_regex = move |param: &Param| match param.name {
            "value" => is_like("check"),
            "name" => is_like("name_comparison"),
            _ => param.validator == Validator::Regex,
        };
        self.values.iter().filter(move |(param, _)| is_regex(param)).map(|(_, value)| *value)
    }

    fn compile(&self, raw: &str) -> Result<RuleRegex<'a>, String> {
        Ok(RuleRegex { expression: self.expressions.start(raw)?, overrun: self.overrun })
    }

    /// Returns true if a match reached the backtracking limit, so that "no match" is uncertain.
    pub(crate) fn has_overrun(&self) -> bool {
        self.overrun.occurred()
    }

    /// Prepares `text` as the operand of `check`. `items` determines the separators for `in` and
    /// `not_in`.
    pub(crate) fn text_value(
        &self,
        check: &str,
        text: &'a str,
        items: Items,
    ) -> Result<TextValue<'a>, String> {
        let regex = match check {
            "like" | "not_like" => Some(self.compile(text)?),
            _ => None,
        };
        let items = if matches!(check, "in" | "not_in") { items.split(text) } else { Vec::new() };
        Ok(TextValue { text, regex, items })
    }
}

/// A rule's regular expression. At the backtracking limit, a text counts as neither a match nor a
/// mismatch, and the rule is reported as not evaluated.
pub(crate) struct RuleRegex<'a> {
    expression: Cow<'a, Expression>,
    overrun: &'a Overrun,
}

impl RuleRegex<'_> {
    pub(crate) fn is_match(&self, text: &str) -> bool {
        self.expression.test(text, self.overrun) == Some(true)
    }

    fn differs(&self, text: &str) -> bool {
        self.expression.test(text, self.overrun) == Some(false)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Comparison {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

/// The operators of [`Comparison`].
pub(crate) const COMPARISONS: &[&str] = &["=", "!=", "<", ">", "<=", ">="];

impl Comparison {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        Some(match text {
            "=" => Self::Equal,
            "!=" => Self::NotEqual,
            "<" => Self::Less,
            "<=" => Self::LessOrEqual,
            ">" => Self::Greater,
            ">=" => Self::GreaterOrEqual,
            _ => return None,
        })
    }

    /// Returns true if `left <operator> right` holds for the given ordering.
    pub(crate) fn holds(self, left_to_right: Ordering) -> bool {
        match self {
            Self::Equal => left_to_right.is_eq(),
            Self::NotEqual => left_to_right.is_ne(),
            Self::Less => left_to_right.is_lt(),
            Self::LessOrEqual => left_to_right.is_le(),
            Self::Greater => left_to_right.is_gt(),
            Self::GreaterOrEqual => left_to_right.is_ge(),
        }
    }
}

/// Compares two strings as dotted numbers if both are numeric (`9` before `10`), and bytewise
/// otherwise.
pub(crate) fn order(left: &str, right: &str) -> Ordering {
    let numbers = |text: &str| -> Option<Vec<u64>> {
        text.split('.').map(|part| part.parse().ok()).collect()
    };
    match (numbers(left), numbers(right)) {
        (Some(left), Some(right)) => left.cmp(&right),
        _ => left.cmp(right),
    }
}

/// The comparison operators plus the checks that apply only to strings.
pub(crate) const TEXT_CHECKS: &[&str] =
    &["=", "!=", ">", "<", ">=", "<=", "exists", "not_exists", "like", "not_like", "in", "not_in"];

/// Applies `check` to `text` and `value`. The caller handles `exists` and `not_exists`.
pub(crate) fn text_check(check: &str, text: &str, value: &TextValue<'_>) -> bool {
    match check {
        "like" => value.regex.as_ref().is_some_and(|regex| regex.is_match(text)),
        "not_like" => value.regex.as_ref().is_some_and(|regex| regex.differs(text)),
        "in" => value.items.contains(&text),
        "not_in" => !value.items.contains(&text),
        other => Comparison::parse(other).is_some_and(|c| c.holds(order(text, value.text))),
    }
}

/// The operand of a [`text_check`], compiled or split as the check requires.
pub(crate) struct TextValue<'a> {
    pub(crate) text: &'a str,
    regex: Option<RuleRegex<'a>>,
    items: Vec<&'a str>,
}
