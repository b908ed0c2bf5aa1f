//! Describes policy rules as sentences, with the wording in `sentences.txt`.

use crate::limits::SENTENCE_VALUE_CHARS_MAX;
use serde::Serialize;
use serde_json::Value;

const WORDING: &str = include_str!("sentences.txt");

/// The wording of a trigger.
#[derive(Debug, Serialize)]
pub(super) struct Check {
    /// `GATE/TRIGGER`.
    pub(super) name: &'static str,
    pub(super) title: &'static str,
    start: &'static str,
    #[serde(skip)]
    pub(super) conditions: Vec<Condition>,
}

/// A parameter, together with the parameter that holds its operator.
#[derive(Debug)]
pub(super) struct Condition {
    pub(super) param: &'static str,
    /// The operator's parameter and default.
    pub(super) operator: Option<(&'static str, &'static str)>,
    pub(super) label: &'static str,
    clause: &'static str,
    pub(super) hint: &'static str,
}

/// A run of text in a sentence.
#[derive(Debug, Serialize)]
pub(super) struct Span {
    text: String,
    is_bold: bool,
}

pub(super) fn checks() -> Vec<Check> {
    let mut checks: Vec<Check> = Vec::new();
    for line in WORDING.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let mut columns = line.trim().split(" | ");
        let [name, label, text, hint] = std::array::from_fn(|_| columns.next().unwrap_or_default());
        if !line.starts_with(' ') {
            checks.push(Check { name, title: label, start: text, conditions: Vec::new() });
        } else if let Some(check) = checks.last_mut() {
            let (param, operator) = name.split_once(' ').unwrap_or((name, ""));
            let operator = operator.split_once(' ');
            check.conditions.push(Condition { param, operator, label, clause: text, hint });
        }
    }
    checks
}

/// Returns a name in the spelling of the specification. Documents may use version 1 names.
pub(super) fn normalize(name: &str) -> String {
    name.to_ascii_lowercase().replace("blacklist", "denylist").replace("whitelist", "allowlist")
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(super) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

pub(super) fn check_of<'a>(checks: &'a [Check], rule: &Value) -> Option<&'a Check> {
    let name = normalize(&format!("{}/{}", text(&rule["gate"]), text(&rule["trigger"])));
    checks.iter().find(|check| check.name == name)
}

/// Returns the value of a rule's parameter, which may be empty.
pub(super) fn param<'a>(rule: &'a Value, name: &str) -> Option<&'a str> {
    let mut params = items(&rule["params"]).iter();
    params.find(|it| text(&it["name"]).eq_ignore_ascii_case(name)).map(|it| text(&it["value"]))
}

fn given<'a>(rule: &'a Value, name: &str) -> Option<&'a str> {
    param(rule, name).map(str::trim).filter(|value| !value.is_empty())
}

pub(super) fn operator_words(operator: &str) -> &str {
    match operator {
        "=" | "equals" | "exact" | "denylist" => "is",
        "!=" | "not_equals" | "allowlist" => "is not",
        ">" => "is above",
        ">=" | "minimum" => "is at least",
        "<" => "is below",
        "<=" => "is at most",
        "like" => "matches",
        "not_like" => "does not match",
        "in" => "is one of",
        "not_in" => "is none of",
        "not_exists" => "does not exist",
        "match" => "has a word that matches",
        "no_match" => "has no word that matches",
        other => other,
    }
}

fn rank(operator: &str, value: &str) -> String {
    match operator {
        ">=" if value == "critical" => value.to_owned(),
        ">=" if value == "unknown" => "of any severity".to_owned(),
        ">=" | "minimum" => format!("{value} or above"),
        "<=" => format!("{value} or below"),
        ">" => format!("above {value}"),
        "<" => format!("below {value}"),
        "!=" => format!("other than {value}"),
        "=" | "exact" => value.to_owned(),
        other => format!("{other} {value}"),
    }
}

fn shorten(value: &str) -> String {
    match value.char_indices().nth(SENTENCE_VALUE_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &value[..end]),
        None => value.to_owned(),
    }
}

fn plain(text: &str) -> Span {
    Span { text: text.to_owned(), is_bold: false }
}

/// Splits wording at its `*` marks. Never pass a value from a document.
fn spans(wording: &str) -> impl Iterator<Item = Span> {
    let span = |(index, text): (usize, &str)| Span { is_bold: index % 2 == 1, ..plain(text) };
    wording.split('*').enumerate().map(span)
}

/// One part of a sentence.
struct Clause {
    spans: Vec<Span>,
    /// Whether the next clause follows without a conjunction.
    is_open: bool,
}

impl Condition {
    /// Returns the words for a value that the clause selects by value.
    pub(super) fn choice(&self, value: &str) -> Option<&'static str> {
        let choices = self.clause.split_once('{')?.1.split_once('}')?.0;
        let mut choices = choices.split('|').filter_map(|choice| choice.split_once('='));
        choices.find(|(own, _)| own.eq_ignore_ascii_case(value)).map(|(_, words)| words)
    }

    /// Returns `None` if the condition does not restrict the rule.
    fn describe(&self, rule: &Value) -> Option<Clause> {
        let own_operator = self.operator.and_then(|(name, _)| given(rule, name));
        let operator = normalize(own_operator.or(self.operator.map(|it| it.1)).unwrap_or_default());
        let value = match (given(rule, self.param), self.param) {
            _ if operator.ends_with("exists") => "",
            (Some(value), _) => value,
            (None, "severity") if own_operator.is_some() => "unknown",
            (None, "match_type") => "found",
            (None, _) => return None,
        };
        if self.choice(value) == Some("") {
            return None;
        }
        let open = self.clause.strip_suffix(" …");
        let (mut rest, mut all) = (open.unwrap_or(self.clause), Vec::new());
        while let Some((before, after)) = rest.split_once('{') {
            let (field, after) = after.split_once('}').unwrap_or((after, ""));
            let text = match field {
                "op" => operator_words(&operator).to_owned(),
                "rank" => rank(&operator, value),
                "list" => value.split(',').map(str::trim).collect::<Vec<_>>().join(" or "),
                _ => self.choice(value).unwrap_or(value).to_owned(),
            };
            all.extend(spans(before));
            all.push(Span { text: shorten(&text), is_bold: field != "op" || value.is_empty() });
            rest = if value.is_empty() { "" } else { after };
        }
        let rest = if value == "1" { rest.replace("days", "day") } else { rest.to_owned() };
        all.extend(spans(&rest));
        Some(Clause { spans: all, is_open: open.is_some() })
    }
}

/// Returns the parameters of a rule that its trigger does not have.
pub(super) fn unknown_params<'a>(check: Option<&Check>, rule: &'a Value) -> Vec<&'a str> {
    let conditions = check.into_iter().flat_map(|check| &check.conditions);
    let known: Vec<&str> =
        conditions.flat_map(|it| [Some(it.param), it.operator.map(|it| it.0)]).flatten().collect();
    let names = items(&rule["params"]).iter().map(|param| text(&param["name"]));
    names.filter(|name| !known.iter().any(|own| own.eq_ignore_ascii_case(name))).collect()
}

/// Returns true if a vulnerability rule omits unrated findings although it has no severity.
fn skips_unrated(rule: &Value) -> bool {
    let is_set = |name: &str| given(rule, name).is_some();
    let is_true = |name: &str| given(rule, name).is_some_and(|it| it.eq_ignore_ascii_case("true"));
    !(["severity", "severity_comparison", "epss_score", "epss_percentile"].into_iter().any(is_set)
        || ["known_exploited_vulnerability", "overdue"].into_iter().any(is_true))
}

/// Returns the part of a rule's sentence that follows its action.
pub(super) fn describe(check: Option<&Check>, rule: &Value) -> Vec<Span> {
    let closed = |spans: Vec<Span>| Clause { spans, is_open: false };
    let conditions = check.into_iter().flat_map(|check| &check.conditions);
    let mut clauses: Vec<Clause> = conditions.filter_map(|it| it.describe(rule)).collect();
    if check.is_some_and(|check| check.name == "vulnerabilities/package") && skips_unrated(rule) {
        clauses.insert(0, closed(spans("has a *severity rating*").collect()));
    }
    // A build has one Git reference, so these last two conditions are alternatives.
    if check.is_some_and(|check| check.name == "signatures/provenance_missing")
        && given(rule, "branch").and(given(rule, "tag")).is_some()
        && let Some(tag) = clauses.pop()
        && let Some(branch) = clauses.last_mut()
    {
        branch.spans.push(plain(" or "));
        branch.spans.extend(tag.spans);
    }
    for name in unknown_params(check, rule) {
        let value = shorten(param(rule, name).unwrap_or_default());
        clauses.push(closed(vec![plain(&format!("{} is {value}", shorten(name)))]));
    }
    let start = if let Some(check) = check {
        match check.start.split_once(" …") {
            Some((start, "")) if clauses.is_empty() => {
                closed(spans(&format!("{start} …")).collect())
            }
            Some((start, end)) if clauses.is_empty() => {
                closed(spans(&[start, end].concat()).collect())
            }
            Some((start, _)) => Clause { spans: spans(start).collect(), is_open: true },
            None => closed(spans(check.start).collect()),
        }
    } else {
        let name = shorten(&format!("{}/{}", text(&rule["gate"]), text(&rule["trigger"])));
        closed(vec![plain(&format!("if the unknown check {name} matches"))])
    };
    let (mut sentence, mut is_open, count) = (start.spans, start.is_open, clauses.len());
    for (index, clause) in clauses.into_iter().enumerate() {
        let conjunction = if index + 1 == count { " and " } else { ", " };
        sentence.push(plain(if is_open { " " } else { conjunction }));
        sentence.extend(clause.spans);
        is_open = clause.is_open;
    }
    sentence.retain(|span| !span.text.is_empty());
    sentence
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn rules_read_as_sentences() {
        let checks = checks();
        for (rule, expected) in [
            (
                "vulnerabilities package package_type:all severity:high severity_comparison:>= \
                 fix_available:true max_days_since_first_seen:1",
                "if a finding is high or above, has a fix and was first seen more than 1 day ago",
            ),
            ("vulnerabilities package severity:medium", "if a finding is above medium"),
            (
                "vulnerabilities package package_type:os",
                "if a finding has a severity rating and is in an OS package",
            ),
            (
                "dockerfile instruction instruction:HEALTHCHECK check:not_exists",
                "if the Dockerfile instruction HEALTHCHECK does not exist",
            ),
            (
                "Dockerfile effective_user users:app,web type:whitelist",
                "if the image’s user is not app or web",
            ),
            ("files name_match regex:.*{a}*", "if a file has a path that matches .*{a}*"),
            ("signatures not_signed", "if an image is not signed by a trusted signer"),
            (
                "signatures provenance_missing signers:ci branch:main tag:v*",
                "if an image has no verified provenance signed by ci and from the branch main or \
                 from the tag v*",
            ),
            ("a b c:d", "if the unknown check a/b matches and c is d"),
        ] {
            let words: Vec<&str> = rule.split(' ').collect();
            let params = words[2..].iter().filter_map(|word| word.split_once(':'));
            let params: Value =
                params.map(|(name, value)| json!({"name": name, "value": value})).collect();
            let rule = json!({"gate": words[0], "trigger": words[1], "params": params});
            let sentence = describe(check_of(&checks, &rule), &rule);
            assert_eq!(sentence.into_iter().map(|span| span.text).collect::<String>(), expected);
        }
    }
}
