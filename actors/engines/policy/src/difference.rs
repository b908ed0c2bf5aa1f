//! Lists the differences between two policy documents.

use crate::document::{PolicyDocument, PolicyRule};
use crate::sboms;
use serde::Serialize;
use std::collections::BTreeMap;

/// A part of a policy that was added, removed or changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Difference {
    /// `added`, `removed` or `changed`.
    pub change: &'static str,
    /// `rule`, `allowlist item`, `mapping`, `source mapping`, `SBOM mapping`, `allowed image`,
    /// `denied image`, or `order of` followed by a kind of mapping.
    pub part: &'static str,
    /// The part's ID, prefixed with the ID of its rule set or allowlist.
    pub id: String,
    /// Summary of the part; `old -> new` for a change.
    pub text: String,
}

/// Extracts all parts of one kind.
type Read = fn(&PolicyDocument) -> Parts;

/// Compares two documents. Ignores names, descriptions and recommendations, which do not affect
/// verdicts.
#[must_use]
pub fn difference(before: &PolicyDocument, after: &PolicyDocument) -> Vec<Difference> {
    let mut found = Vec::new();
    let parts: [(&'static str, Read); 7] = [
        ("rule", rules),
        ("allowlist item", items),
        ("mapping", mappings),
        ("source mapping", source_mappings),
        ("SBOM mapping", sbom_mappings),
        ("allowed image", |document| images(&document.allowlisted_images)),
        ("denied image", |document| images(&document.denylisted_images)),
    ];
    for (part, of) in parts {
        compare(part, &of(before), &of(after), &mut found);
    }
    // Order matters because the first matching mapping applies.
    for ((part, old), (_, new)) in orders(before).into_iter().zip(orders(after)) {
        if common_ids(&old, &new) != common_ids(&new, &old) {
            let text = format!("{} -> {}", old.join(", "), new.join(", "));
            found.push(Difference { change: "changed", part, id: String::new(), text });
        }
    }
    found
}

/// Returns the IDs of each kind of mapping, in order.
fn orders(document: &PolicyDocument) -> [(&'static str, Vec<String>); 3] {
    let images = document.mappings.iter().map(|it| it.id.clone());
    let sources = document.source_mappings.iter().map(|it| it.id.clone());
    [
        ("order of mappings", images.collect()),
        ("order of source mappings", sources.collect()),
        ("order of SBOM mappings", sboms::mappings(document).map(|(_, it)| it.id).collect()),
    ]
}

fn common_ids<'a>(all: &'a [String], other: &[String]) -> Vec<&'a String> {
    all.iter().filter(|id| other.contains(id)).collect()
}

/// Summaries of parts, keyed by ID and by position among the parts with that ID.
type Parts = BTreeMap<(String, usize), String>;

fn collect(all: impl Iterator<Item = (String, String)>) -> Parts {
    let (mut parts, mut counts) = (Parts::new(), BTreeMap::new());
    for (id, text) in all {
        let count: &mut usize = counts.entry(id.clone()).or_default();
        parts.insert((id, *count), text);
        *count += 1;
    }
    parts
}

fn compare(part: &'static str, before: &Parts, after: &Parts, found: &mut Vec<Difference>) {
    for (key, old) in before {
        let (change, text) = match after.get(key) {
            None => ("removed", old.clone()),
            Some(new) if new != old => ("changed", format!("{old} -> {new}")),
            Some(_) => continue,
        };
        found.push(Difference { change, part, id: key.0.clone(), text });
    }
    for (key, new) in after.iter().filter(|(key, _)| !before.contains_key(key)) {
        let (id, text) = (key.0.clone(), new.clone());
        found.push(Difference { change: "added", part, id, text });
    }
}

fn rule(rule: &PolicyRule) -> String {
    let mut params: Vec<String> =
        rule.params.iter().map(|param| format!("{}={}", param.name, param.value)).collect();
    params.sort_unstable();
    let mut action = rule.action.to_ascii_lowercase();
    if let Some(from) = rule.blocks_from() {
        action = format!("warn until {from}, then {action}");
    }
    format!("{action} {}/{} {}", rule.gate, rule.trigger, params.join(" ")).trim_end().to_owned()
}

fn rules(document: &PolicyDocument) -> Parts {
    collect(
        document
            .rule_sets
            .iter()
            .flat_map(|set| set.rules.iter().map(|it| (format!("{}/{}", set.id, it.id), rule(it)))),
    )
}

fn items(document: &PolicyDocument) -> Parts {
    collect(document.allowlists.iter().flat_map(|list| {
        list.items.iter().map(|item| {
            let until = item.expires_on.iter().filter(|text| !text.is_empty());
            let until: String = until.map(|text| format!(" until {text}")).collect();
            let text = format!("{} {}{until}", item.gate, item.trigger_id);
            (format!("{}/{}", list.id, item.id), text)
        })
    }))
}

fn mappings(document: &PolicyDocument) -> Parts {
    collect(document.mappings.iter().map(|it| {
        let image = format!("{}/{}:{}", it.registry, it.repository, it.image.value);
        (it.id.clone(), mapped(&image, &it.rule_set_ids, &it.allowlist_ids))
    }))
}

fn source_mappings(document: &PolicyDocument) -> Parts {
    collect(document.source_mappings.iter().map(|it| {
        let source = format!("{}/{}", it.host, it.repository);
        (it.id.clone(), mapped(&source, &it.rule_set_ids, &it.allowlist_ids))
    }))
}

fn sbom_mappings(document: &PolicyDocument) -> Parts {
    collect(sboms::mappings(document).map(|(_, it)| {
        let text = mapped(&it.patterns().join("@"), &it.rule_set_ids, &it.allowlist_ids);
        (it.id, text)
    }))
}

fn mapped(subject: &str, sets: &[String], lists: &[String]) -> String {
    format!("{subject} rule sets {} allowlists {}", sets.join(","), lists.join(","))
}

fn images(rules: &[crate::document::ImageSelectionRule]) -> Parts {
    collect(
        rules.iter().map(|it| {
            (it.id.clone(), format!("{}/{}:{}", it.registry, it.repository, it.image.value))
        }),
    )
}
