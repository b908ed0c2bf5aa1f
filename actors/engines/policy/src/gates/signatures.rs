//! The `signatures` gate: requires signatures and attestations from trusted signers.
//!
//! A rule that cannot be evaluated only warns, so these triggers fire if their data is missing.
//! Otherwise, a registry outage would admit unsigned images.

use super::{CannotEvaluate, Dependency, Gate, Param, Rule, Sink, State, Trigger, Validator};
use crate::items::Items;
use crate::limits::SIGNATURE_MESSAGE_CHARS_MAX;
use kedge_artifact::attestation::{
    Attestation, Attestations, BuildProvenance, CYCLONEDX, Kind, PREDICATE_NAMES, is_of_type,
    normalize_repository, predicate_type,
};
use kedge_artifact::text::{truncate_chars, wildcard};

const SIGNERS: Param = Param {
    name: "signers",
    description: "Names of trusted signers, one of which must have signed. Default: any trusted signer.",
    example: "release,ci",
    required: false,
    validator: Validator::List(Items::Words),
};

const fn patterns(name: &'static str, description: &'static str, example: &'static str) -> Param {
    Param { name, description, example, required: false, validator: Validator::List(Items::Words) }
}

pub const GATE: Gate = Gate {
    name: "signatures",
    description: "Checks the image's signatures and attestations. The triggers also fire if the \
                  lookup fails, and for targets that are not in a registry.",
    state: State::Active,
    triggers: &[
        Trigger {
            name: "not_signed",
            description: "Fires unless a trusted signer signed the image or its index.",
            params: &[SIGNERS],
            depends_on: Dependency::Nothing,
            check: not_signed,
        },
        Trigger {
            name: "provenance_missing",
            description: "Fires unless one verified SLSA provenance attestation meets all \
                          conditions. Patterns match the whole value, and `*` matches any text.",
            params: &[
                SIGNERS,
                patterns("builder", "Allowed builder IDs.", "https://ci.example.com/runners/*"),
                patterns("repository", "Allowed source repositories.", "github.com/example/*"),
                patterns("branch", "Allowed Git branches.", "main,release/*"),
                patterns("tag", "Allowed Git tags. With `branch`, either one may match.", "v*"),
            ],
            depends_on: Dependency::Nothing,
            check: provenance_missing,
        },
        Trigger {
            name: "attestation_missing",
            description: "Fires unless the image has a verified attestation of a type.",
            params: &[
                SIGNERS,
                Param {
                    name: "type",
                    description: "Predicate type: a URI, or a short name such as spdx, cyclonedx, \
                                  openvex, slsaprovenance1, vuln or verdict.",
                    example: "cyclonedx",
                    required: true,
                    validator: Validator::PredicateType,
                },
            ],
            depends_on: Dependency::Nothing,
            check: attestation_missing,
        },
    ],
};

pub(super) fn accept_type(value: &str) -> Result<(), String> {
    predicate_type(value).map(|_| ()).ok_or_else(|| {
        let names: Vec<&str> = PREDICATE_NAMES.iter().map(|(name, _)| *name).collect();
        format!("expected a predicate type URI or one of {}", names.join(" "))
    })
}

fn not_signed(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    let found = verified(rule, sink, "signature", |item| item.kind == Kind::Signature);
    if let Err(reason) = found {
        fire(rule, sink, "not_signed", &format!("No trusted signature: {reason}"));
    }
    Ok(())
}

fn provenance_missing(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    let reason = match verified(rule, sink, "provenance", |item| item.kind == Kind::Provenance) {
        Err(reason) => Some(reason),
        Ok(items) => {
            let empty = BuildProvenance::default();
            let all =
                items.iter().map(|it| mismatches(rule, it.provenance.as_ref().unwrap_or(&empty)));
            all.min_by_key(Vec::len)
                .filter(|closest| !closest.is_empty())
                .map(|it| it.join(", and "))
        }
    };
    if let Some(reason) = reason {
        fire(rule, sink, "provenance_missing", &format!("No matching provenance: {reason}"));
    }
    Ok(())
}

/// cosign gives CycloneDX VEX documents the predicate type of SBOMs, but they do not count as SBOMs.
#[must_use]
pub fn has_type(item: &Attestation, wanted: &str) -> bool {
    item.predicate_type.as_deref().is_some_and(|actual| {
        is_of_type(actual, wanted) && !(item.kind == Kind::Vex && is_of_type(actual, CYCLONEDX))
    })
}

fn attestation_missing(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    let name = rule.params.text("type").unwrap_or_default();
    let is_wanted = |item: &Attestation| predicate_type(name).is_some_and(|it| has_type(item, it));
    if let Err(reason) = verified(rule, sink, "attestation of this type", is_wanted) {
        fire(
            rule,
            sink,
            "attestation_missing",
            &format!("No trusted {name} attestation: {reason}"),
        );
    }
    Ok(())
}

/// The trigger ID names the rule, so that an allowlist item waives one rule, whatever the reason.
fn fire(rule: &Rule<'_>, sink: &mut Sink<'_, '_>, trigger: &str, message: &str) {
    let short = truncate_chars(message, SIGNATURE_MESSAGE_CHARS_MAX);
    let end = if short.len() < message.len() { "…" } else { "" };
    sink.fire_as(format!("{trigger}+{}", rule.id), short.replace(char::is_control, " ") + end);
}

/// Returns at least one relevant item that one of the rule's signers signed, or the reason why
/// there is none.
fn verified<'a>(
    rule: &Rule<'a>,
    sink: &mut Sink<'_, '_>,
    noun: &str,
    is_relevant: impl Fn(&Attestation) -> bool,
) -> Result<Vec<&'a Attestation>, String> {
    let Some(Attestations { items, trusted_signers, error }) = rule.facts.context.attestations
    else {
        return Err("signatures were not looked up; they require an image in a registry".to_owned());
    };
    if let Some(error) = error {
        return Err(error.clone());
    }
    let names = rule.params.list("signers");
    let mut unknown = names.clone();
    unknown.retain(|name| !trusted_signers.iter().any(|known| known == name));
    if let Some(name) = unknown.first() {
        let problem = format!("signer '{}' does not exist", truncate_chars(name, 80));
        if unknown.len() == names.len() {
            return Err(format!("{problem}; add the signer or correct the rule"));
        }
        sink.remark("UnknownSignerWarning", format!("rule '{}': {problem}", rule.id));
    }
    if trusted_signers.is_empty() {
        return Err("there are no trusted signers; add one".to_owned());
    }
    let is_allowed = |signer: &String| names.is_empty() || names.contains(&signer.as_str());
    let (accepted, rejected): (Vec<_>, Vec<_>) =
        items.iter().filter(|it| is_relevant(it)).partition(|it| it.signers.iter().any(is_allowed));
    if !accepted.is_empty() {
        return Ok(accepted);
    }
    let reason = |item: &Attestation| item.reason.clone().unwrap_or_else(|| "not verified".into());
    Err(if let Some(other) = rejected.iter().find(|item| item.is_verified()) {
        format!("signed by {}, not by {}", other.signers.join(" and "), names.join(" or "))
    } else if let Some(first) = rejected.first() {
        reason(first)
    } else if let Some(item) = items.iter().find(|item| item.kind == Kind::Unreadable) {
        format!("an attachment is unreadable: {}", reason(item))
    } else {
        format!("the image has no {noun}")
    })
}

/// Describes each condition of the rule that the provenance does not meet.
fn mismatches(rule: &Rule<'_>, provenance: &BuildProvenance) -> Vec<String> {
    let list = |name| rule.params.list(name).into_iter();
    let references = |name, prefix: &'static str| {
        list(name).map(move |it| format!("{prefix}{}", it.strip_prefix(prefix).unwrap_or(it)))
    };
    // Only full references match. A bare name such as `main` could be a branch or a tag.
    let references = references("branch", "refs/heads/").chain(references("tag", "refs/tags/"));
    let conditions: [(_, _, Vec<String>); 3] = [
        (
            "repository",
            &provenance.repository,
            list("repository").map(normalize_repository).collect(),
        ),
        ("Git reference", &provenance.reference, references.collect()),
        ("builder", &provenance.builder, list("builder").map(str::to_owned).collect()),
    ];
    let required = conditions.iter().filter(|(.., patterns)| !patterns.is_empty());
    required
        .filter_map(|(label, value, patterns)| mismatch(label, value.as_deref(), patterns))
        .collect()
}

fn mismatch(label: &str, value: Option<&str>, patterns: &[String]) -> Option<String> {
    match value {
        None | Some("") => Some(format!("the {label} is not recorded")),
        Some(value) if patterns.iter().any(|pattern| wildcard(pattern, value)) => None,
        Some(value) => Some(format!("the {label} is {value}, not {}", patterns.join(" or "))),
    }
}
