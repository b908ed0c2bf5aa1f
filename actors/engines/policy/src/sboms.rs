//! `sbom_mappings`, which select the rules for a standalone SBOM by its name and version.
//!
//! Stored documents may contain arbitrary values in this list. A mistake in the list is therefore
//! only a validation warning, and stops only the SBOMs that the mapping matches. The same applies
//! to a mistake in a rule set that only this list refers to.

use crate::document::{ArtifactType, PolicyDocument, SourceMappingRule};
use crate::facts::ImageFacts;
use crate::limits::{OBJECTS_MAX, VALIDATION_PROBLEMS_MAX};
use crate::pattern::{Expressions, Overrun};
use crate::policy::Policy;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::HashSet;

/// An element of `sbom_mappings`.
#[derive(Deserialize)]
pub(crate) struct Mapping {
    #[serde(default)]
    pub(crate) id: String,
    #[serde(default)]
    pub(crate) name: String,
    description: Option<String>,
    sbom_name: Option<String>,
    sbom_version: Option<String>,
    pub(crate) rule_set_ids: Vec<String>,
    #[serde(default)]
    pub(crate) allowlist_ids: Vec<String>,
}

impl Mapping {
    /// Returns the name and version patterns. An omitted pattern matches everything.
    pub(crate) fn patterns(&self) -> [&str; 2] {
        [&self.sbom_name, &self.sbom_version].map(|pattern| pattern.as_deref().unwrap_or("*"))
    }

    /// Returns true if all of the mapping's rule sets are in `others`. A matching SBOM would pass
    /// without any rule being evaluated.
    fn is_misplaced(&self, others: &HashSet<&String>) -> bool {
        !self.rule_set_ids.is_empty() && self.rule_set_ids.iter().all(|id| others.contains(id))
    }
}

/// Returns the IDs of the rule sets that are not for SBOMs.
fn other_sets(document: &PolicyDocument) -> HashSet<&String> {
    let others = document.rule_sets.iter().filter(|set| set.artifact_type != ArtifactType::Sbom);
    others.map(|set| &set.id).collect()
}

/// Returns the mappings that can be parsed, with their indexes.
pub(crate) fn mappings(document: &PolicyDocument) -> impl Iterator<Item = (usize, Mapping)> {
    let all = document.sbom_mappings.iter().enumerate().take(OBJECTS_MAX);
    all.filter_map(|(index, value)| Some((index, Mapping::deserialize(value).ok()?)))
}

/// Returns the mappings that can select an SBOM, with their indexes.
pub(crate) fn usable_mappings(document: &PolicyDocument) -> Vec<(usize, Mapping)> {
    let others = other_sets(document);
    mappings(document).filter(|(_, mapping)| !mapping.is_misplaced(&others)).collect()
}

/// Parses a version 2 document. A document with `sbom_mappings` but no `mappings` is for SBOMs
/// only, so its rule sets default to the `sbom` artifact type.
pub(crate) fn read(bytes: &[u8]) -> Result<PolicyDocument, serde_json::Error> {
    let error = match serde_json::from_slice(bytes) {
        Ok(document) => return Ok(document),
        Err(error) => error,
    };
    let Ok(Value::Object(mut members)) = serde_json::from_slice::<Value>(bytes) else {
        return Err(error);
    };
    if members.contains_key("mappings") || !members.contains_key("sbom_mappings") {
        return Err(error);
    }
    members.insert("mappings".to_owned(), json!([]));
    if let Some(Value::Array(sets)) = members.get_mut("rule_sets") {
        for set in sets.iter_mut().filter_map(Value::as_object_mut) {
            set.entry("artifact_type").or_insert_with(|| json!("sbom"));
        }
    }
    serde_json::from_value(Value::Object(members))
}

/// Returns the class, location and message of each mistake in the mappings. The list is truncated
/// so that, together with the `found_count` other problems, it stays within the limit on problems.
/// Exceeding that limit is an error, which would make a previously accepted document stop all
/// images.
pub(crate) fn flaws(
    document: &PolicyDocument,
    found_count: usize,
) -> Vec<(&'static str, String, String)> {
    let sets: HashSet<&String> = document.rule_sets.iter().map(|set| &set.id).collect();
    let lists: HashSet<&String> = document.allowlists.iter().map(|list| &list.id).collect();
    let others = other_sets(document);
    let expressions = Expressions::default();
    let flaw = |value: &Value| {
        let unused = |why: String| {
            let why: String = why.chars().take(200).collect();
            ("ParameterValueInvalidError", format!("{why}; the mapping matches no SBOM"))
        };
        let mapping = match Mapping::deserialize(value) {
            Ok(mapping) => mapping,
            Err(error) => return Some(unused(error.to_string())),
        };
        let patterns = mapping.patterns();
        if let Some(why) = patterns.into_iter().find_map(|text| expressions.pattern(text).err()) {
            return Some(unused(why));
        }
        if mapping.is_misplaced(&others) {
            return Some(unused("none of its rule sets has artifact_type 'sbom'".to_owned()));
        }
        if mapping.rule_set_ids.iter().any(|id| others.contains(id)) {
            let message = "a rule set is not for SBOMs; matching SBOMs are stopped";
            return Some(("ParameterValueInvalidError", message.to_owned()));
        }
        let is_whole = mapping.rule_set_ids.iter().all(|id| sets.contains(id))
            && mapping.allowlist_ids.iter().all(|id| lists.contains(id));
        let message = "a rule set or allowlist does not exist; matching SBOMs are stopped";
        (!is_whole).then(|| ("ReferencedObjectNotFoundError", message.to_owned()))
    };
    let placed = |(index, value): (usize, &Value)| {
        flaw(value).map(|(class, message)| (class, format!("sbom_mappings[{index}]"), message))
    };
    let too_many = (document.sbom_mappings.len() > OBJECTS_MAX).then(|| {
        let message = format!("only the first {OBJECTS_MAX} mappings are used");
        ("LimitExceededWarning", "sbom_mappings".to_owned(), message)
    });
    let used = document.sbom_mappings.iter().enumerate().take(OBJECTS_MAX);
    let room = VALIDATION_PROBLEMS_MAX.saturating_sub(found_count);
    too_many.into_iter().chain(used.filter_map(placed)).take(room).collect()
}

/// Returns a copy of the policy whose only source mapping is the first matching SBOM mapping, so
/// that its rules are validated and evaluated like source rules. Returns `None` if the target is a
/// repository (it has a host) or no mapping matches.
pub(crate) fn policy_for(
    policy: &Policy,
    facts: &ImageFacts<'_>,
    overrun: &Overrun,
) -> Option<Policy> {
    let (index, mapping) =
        mapping_for(policy, facts.registry, facts.repository, facts.tag, overrun)?;
    let repository = mapping.patterns()[0].to_owned();
    let Mapping { id, name, description, rule_set_ids, allowlist_ids, .. } = mapping;
    let host = String::new();
    let rule =
        SourceMappingRule { id, name, allowlist_ids, rule_set_ids, host, repository, description };
    let mut document = policy.document().clone();
    document.source_mappings = vec![rule];
    document.sbom_mappings.clear();
    let mut narrowed = Policy::new(document);
    let place = format!("sbom_mappings[{index}]");
    for problem in &mut narrowed.problems {
        problem.details = problem.details.replace("source_mappings[0]", &place);
    }
    Some(narrowed)
}

/// Returns the SBOM mapping for an asset without a host, with its index.
pub(crate) fn mapping_for(
    policy: &Policy,
    host: &str,
    name: &str,
    version: &str,
    overrun: &Overrun,
) -> Option<(usize, Mapping)> {
    if !host.is_empty() || policy.usable.is_none() {
        return None;
    }

    let matches = |pattern: &str, text: &str| policy.expressions.matches(pattern, text, overrun);
    let others = other_sets(policy.document());
    mappings(policy.document()).find(|(_, mapping)| {
        let [name_pattern, version_pattern] = mapping.patterns();
        matches(name_pattern, name)
            && matches(version_pattern, version)
            && !mapping.is_misplaced(&others)
    })
}
