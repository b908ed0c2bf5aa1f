//! The conditions of the rule that is being edited.

use super::sentence::{self, Check, Condition, items, normalize, operator_words, param, text};
use serde_json::{Value, json};

/// The wording of all triggers, and the policy specification with their parameters.
pub(super) struct Language {
    pub(super) checks: Vec<Check>,
    gates: Value,
}

fn named<'a>(all: &'a Value, name: &str) -> &'a Value {
    items(all).iter().find(|it| it["name"] == name).unwrap_or(&Value::Null)
}

impl Language {
    pub(super) fn new(gates: Value) -> Self {
        Self { checks: sentence::checks(), gates }
    }

    fn specification(&self, check: &Check, param: &str) -> &Value {
        let (gate, trigger) = check.name.split_once('/').unwrap_or_default();
        let trigger = named(&named(&self.gates, gate)["triggers"], trigger);
        named(&trigger["parameters"], param)
    }

    fn is_required(&self, check: &Check, condition: &Condition) -> bool {
        let names = [Some(condition.param), condition.operator.map(|it| it.0)];
        names.into_iter().flatten().any(|name| self.specification(check, name)["required"] == true)
    }

    /// Returns the parameters of a new condition. Text starts empty, because no example fits.
    fn initial_params(&self, check: &Check, condition: &Condition) -> Vec<(&'static str, String)> {
        let own = self.specification(check, condition.param);
        let kinds = ["BooleanString", "EnumString", "IntegerString", "FloatString"];
        let has_example = kinds.contains(&text(&own["validator"]["type"]));
        let value = if has_example { text(&own["example"]) } else { "" };
        let mut params = vec![(condition.param, value.to_owned())];
        params.extend(condition.operator.map(|(name, default)| {
            (name, if condition.param == "severity" { ">=" } else { default }.to_owned())
        }));
        if condition.param == "max_days_since_fix" {
            params.push(("fix_available", "true".to_owned()));
        }
        params
    }

    /// Returns the parameters to add to a rule for the condition `name`, or for all of its required
    /// conditions if `name` is empty.
    pub(super) fn params_to_add(&self, rule: &Value, name: &str) -> Vec<(&'static str, String)> {
        let Some(check) = sentence::check_of(&self.checks, rule) else { return Vec::new() };
        let is_selected =
            |it: &&Condition| it.param == name || (name.is_empty() && self.is_required(check, it));
        let conditions = check.conditions.iter().filter(is_selected);
        let params = conditions.flat_map(|condition| self.initial_params(check, condition));
        params.filter(|(name, _)| param(rule, name).is_none()).collect()
    }

    /// Returns the parameter that holds the operator of the condition `name`.
    pub(super) fn operator_of(&self, rule: &Value, name: &str) -> Option<&'static str> {
        let check = sentence::check_of(&self.checks, rule)?;
        Some(check.conditions.iter().find(|it| it.param == name)?.operator?.0)
    }

    /// Returns the rows of the rule's editor, and the conditions that can be added.
    pub(super) fn editor(&self, rule: &Value) -> Value {
        let check = sentence::check_of(&self.checks, rule);
        let (mut rows, mut unused) = (Vec::new(), Vec::new());
        for (check, it) in check.iter().flat_map(|it| it.conditions.iter().map(move |c| (it, c))) {
            let has_operator = it.operator.is_some_and(|(name, _)| param(rule, name).is_some());
            if self.is_required(check, it) || has_operator || param(rule, it.param).is_some() {
                rows.push(self.row(check, it, rule));
            } else {
                unused.push(json!({"name": it.param, "label": it.label, "hint": it.hint}));
            }
        }
        for name in sentence::unknown_params(check, rule) {
            rows.push(json!({"name": name, "label": name, "value": param(rule, name)}));
        }
        json!({"title": check.map(|check| check.title), "rows": rows, "unused": unused})
    }

    fn row(&self, check: &Check, condition: &Condition, rule: &Value) -> Value {
        let own = self.specification(check, condition.param);
        let value = param(rule, condition.param).unwrap_or_default();
        let words: Vec<&str> = match text(&own["validator"]["type"]) {
            "BooleanString" => vec!["true", "false"],
            "EnumString" => items(&own["validator"]["enum"]).iter().map(text).collect(),
            _ => Vec::new(),
        };
        let label = |word: &str| match (condition.param, word) {
            ("package_type", "all") => "any package".to_owned(),
            ("vendor_only" | "skip_missing", "true") => "is ignored".to_owned(),
            _ => match condition.choice(word) {
                Some("") => "does not matter".to_owned(),
                words => words.unwrap_or(word).to_owned(),
            },
        };
        let operator = condition.operator.map(|(name, default)| {
            let own = self.specification(check, name);
            let words: Vec<&str> = items(&own["validator"]["enum"]).iter().map(text).collect();
            let default = if own["required"] == true { "" } else { default };
            let value = param(rule, name).unwrap_or_default();
            let options = options(&words, value, default, |word| operator_words(word).to_owned());
            json!({"name": name, "options": options})
        });
        json!({
            "name": condition.param,
            "label": condition.label,
            "value": value,
            "options": (!words.is_empty()).then(|| options(&words, value, "", label)),
            "operator": operator,
            "is_required": self.is_required(check, condition),
            "example": own["example"],
            "description": own["description"],
        })
    }
}

/// Returns the options of a list. The selected option submits `value` as the document spells it, so
/// that an untouched list changes nothing.
fn options(words: &[&str], value: &str, default: &str, label: impl Fn(&str) -> String) -> Value {
    let current = normalize(if value.is_empty() { default } else { value.trim() });
    let is_current = |word: &str| word.eq_ignore_ascii_case(&current);
    let other = (!words.iter().any(|word| is_current(word)))
        .then(|| json!({"value": value, "label": value, "is_selected": true}));
    let option = |word: &&str| {
        let submitted = if is_current(word) { value } else { *word };
        json!({"value": submitted, "label": label(word), "is_selected": is_current(word)})
    };
    other.into_iter().chain(words.iter().map(option)).collect()
}
