//! The `metadata` gate.

use super::{CannotEvaluate, Dependency, Gate, Param, Rule, Sink, State, Trigger, Validator};
use crate::items::Items;
use crate::params::{Comparison, TEXT_CHECKS, text_check};
use std::cmp::Ordering;

const ATTRIBUTES: &[&str] =
    &["size", "architecture", "os_type", "distro", "distro_version", "like_distro", "layer_count"];

pub const GATE: Gate = Gate {
    name: "metadata",
    description: "Checks image metadata, such as size, architecture and distribution.",
    state: State::Active,
    triggers: &[Trigger {
        name: "attribute",
        description: "Fires when an image attribute matches the check.",
        params: &[
            Param {
                name: "attribute",
                description: "Attribute to check.",
                example: "size",
                required: true,
                validator: Validator::Words(ATTRIBUTES),
            },
            Param {
                name: "check",
                description: "Operator for comparing the attribute with the value.",
                example: ">",
                required: true,
                validator: Validator::Words(TEXT_CHECKS),
            },
            Param {
                name: "value",
                description: "Value to compare with. Sizes are in bytes, or have the unit kb, mb, gb or \
                     tb.",
                example: "500mb",
                required: false,
                validator: Validator::Linked("attribute"),
            },
        ],
        depends_on: Dependency::Nothing,
        check: attribute,
    }],
};

/// Validates `value` for an attribute ([`Validator::Linked`]). Lists are accepted for the `in` and
/// `not_in` checks.
pub(super) fn accept_value(attribute: &str, value: &str) -> Result<(), String> {
    let all = |ok: fn(&str) -> bool| Items::Numbers.split(value).into_iter().all(ok);
    match attribute.to_ascii_lowercase().as_str() {
        "size" if !all(|item| parse_size(item).is_some()) => {
            Err("expected a size such as 500mb".to_owned())
        }
        "layer_count" if !all(|item| item.parse::<u64>().is_ok()) => {
            Err("expected an integer".to_owned())
        }
        _ => Ok(()),
    }
}

/// Parses a size such as `12`, `12kb` or `12MB` into bytes. Units are powers of 1024.
fn parse_size(text: &str) -> Option<u64> {
    let lower = text.to_ascii_lowercase();
    let digits = lower.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let factor: u64 = match &lower[digits.len()..] {
        "" => 1,
        "kb" => 1 << 10,
        "mb" => 1 << 20,
        "gb" => 1 << 30,
        "tb" => 1 << 40,
        _ => return None,
    };
    if !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    digits.parse::<u64>().ok()?.checked_mul(factor)
}

/// Returns the image's values for an attribute: zero, one or several.
fn values(rule: &Rule<'_>, attribute: &str) -> Result<Vec<String>, CannotEvaluate> {
    let facts = rule.facts;
    let known = |value: Option<u64>, what: &str| match value {
        Some(value) => Ok(vec![value.to_string()]),
        None => Err(CannotEvaluate::because(format!("the image's {what} is unknown"))),
    };
    let text = |value: &str| if value.is_empty() { vec![] } else { vec![value.to_owned()] };
    let distro = facts.sbom.distro.as_ref();
    let is_blank = match attribute {
        "size" => facts.size == Some(0),
        "layer_count" => facts.layer_count == Some(0),
        "architecture" => facts.architecture.is_empty(),
        "os_type" => facts.os.is_empty(),
        _ => false,
    };
    if is_blank && facts.lacks_config() {
        return Err(CannotEvaluate(format!(
            "the image's {attribute} is unknown; import the image with its manifest and \
             configuration"
        )));
    }
    match attribute {
        "size" => known(facts.size, "size"),
        "layer_count" => known(facts.layer_count, "number of layers"),
        "architecture" => Ok(text(facts.architecture)),
        "os_type" => Ok(text(facts.os)),
        "distro" => Ok(distro.map(|d| text(&d.id)).unwrap_or_default()),
        "distro_version" => Ok(distro.map(|d| text(&d.version_id)).unwrap_or_default()),
        // Without `ID_LIKE`, use the distribution's own ID.
        "like_distro" => Ok(distro
            .map(|d| match d.id_like.as_slice() {
                [] => text(&d.id),
                like => like.to_vec(),
            })
            .unwrap_or_default()),
        other => Err(CannotEvaluate::because(format!("unknown attribute '{other}'"))),
    }
}

fn attribute(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    let name = rule.need(rule.params.word("attribute"), "attribute")?;
    let check = rule.need(rule.params.word("check"), "check")?;
    let wanted = rule.params.text("value");
    let found = values(rule, name)?;
    let fires = match (check, wanted) {
        ("exists", _) => !found.is_empty(),
        ("not_exists", _) => found.is_empty(),
        (_, None) => return Err(CannotEvaluate::because("parameter 'value' is not set")),
        // Compare sizes numerically, regardless of their units.
        (_, Some(wanted)) if name == "size" => number_check(check, &found, wanted, parse_size)?,
        (_, Some(wanted)) => {
            let value =
                rule.params.text_value(check, wanted, Items::Names).map_err(CannotEvaluate)?;
            // A positive check needs one matching value. A negated check must hold for all values.
            match check {
                "!=" | "not_in" | "not_like" => {
                    !found.is_empty() && found.iter().all(|text| text_check(check, text, &value))
                }
                _ => found.iter().any(|text| text_check(check, text, &value)),
            }
        }
    };
    if fires {
        let found = if found.is_empty() { "None".to_owned() } else { found.join(",") };
        let message = |value: &str| {
            format!(
                "Attribute check for attribute: '{name}' check: '{check}' check_value: '{value}' \
                 matched image value: '{found}'"
            )
        };
        // An empty value and a missing value produce different trigger IDs, so accept both.
        match wanted {
            // Anchore Engine prints a size in bytes. Earlier releases printed it as written.
            Some(wanted) => match parse_size(wanted).filter(|_| name == "size") {
                Some(bytes) => sink.fire_once(message(&bytes.to_string()), &[message(wanted)]),
                None => sink.fire(message(wanted)),
            },
            None => sink.fire_once(message("None"), &[message("")]),
        }
    }
    Ok(())
}

fn number_check(
    check: &str,
    found: &[String],
    wanted: &str,
    parse: fn(&str) -> Option<u64>,
) -> Result<bool, CannotEvaluate> {
    let bad = || CannotEvaluate(format!("check '{check}' cannot compare a number with '{wanted}'"));
    let Some(number) = found.first().and_then(|text| parse(text)) else { return Ok(false) };
    let listed = || -> Result<bool, CannotEvaluate> {
        let items: Option<Vec<u64>> = Items::Numbers.split(wanted).into_iter().map(parse).collect();
        Ok(items.ok_or_else(bad)?.contains(&number))
    };
    match check {
        "in" => listed(),
        "not_in" => listed().map(|is_in| !is_in),
        other => {
            let comparison = Comparison::parse(other).ok_or_else(bad)?;
            let order: Ordering = number.cmp(&parse(wanted).ok_or_else(bad)?);
            Ok(comparison.holds(order))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes() {
        for (text, bytes) in [
            ("12", Some(12)),
            ("1kb", Some(1024)),
            ("3MB", Some(3 << 20)),
            ("2gb", Some(2 << 30)),
            ("x", None),
            ("1.5gb", None),
            ("12pb", None),
            ("", None),
            ("99999999999999999tb", None),
        ] {
            assert_eq!(parse_size(text), bytes, "{text}");
        }
    }
}
