//! The policy features that cluster versions 7 to 27 support. Nodes of those versions stop every
//! image if the policy uses a newer feature, so a cluster that still has such nodes must not store
//! that policy.

use crate::allowlist::{is_pattern, trigger_ids};
use crate::document::{ArtifactType, PolicyDocument, PolicyRule};
use crate::gates::{ONLY_IF_ENABLED, analysis, find, package_licenses, signatures};
use crate::limits::ALLOWLIST_PATTERNS_MAX;
use crate::params::Params;
use crate::pattern::{Expressions, Overrun, REGEX_PREFIX, needs_python_syntax};
use crate::policy::HISTORY_PARAMS;
use crate::validate::validate;

/// A gate, space-separated triggers, and the space-separated parameters of each trigger.
type Row = (&'static str, &'static str, &'static str);

/// Features of version 7. Never change this list: anything missing from it counts as newer.
const KNOWN: &[Row] = &[
    ("always", "always", ""),
    ("ancestry", "allowed_base_image_digest", "base_digest"),
    ("ancestry", "allowed_base_image_tag", "base_tag"),
    ("ancestry", "denylist_ancestor_image_digest", "ancestor_digest"),
    ("ancestry", "denylist_ancestor_image_tag", "ancestor_tag"),
    ("distro", "deny", "distro version check"),
    ("dockerfile", "instruction", "instruction check value actual_dockerfile_only"),
    ("dockerfile", "effective_user", "users type"),
    ("dockerfile", "exposed_ports", "ports type actual_dockerfile_only"),
    ("dockerfile", "no_dockerfile_provided", ""),
    ("files", "content_regex_match", "regex_name"),
    ("files", "name_match", "regex"),
    (
        "files",
        "attribute_match",
        "filename checksum_algorithm checksum checksum_match mode mode_op skip_missing",
    ),
    ("files", "suid_or_guid_set", ""),
    ("image_source_drift", "package_downgraded package_removed", "package_type"),
    ("image_source_drift", "no_related_sources", ""),
    ("kedge_analysis", "degraded", "codes ignore"),
    ("licenses", "denylist_exact_match denylist_partial_match", "licenses package_type"),
    ("malware", "scans scan_not_run", ""),
    ("metadata", "attribute", "attribute check value"),
    ("npms", "newer_version_in_feed unknown_in_feeds version_not_in_feeds", ""),
    ("npms", "feed_data_unavailable", ""),
    ("npms", "denylisted_name_version", "name version"),
    ("packages", "required_package", "name version version_match_type"),
    ("packages", "verify", "only_packages only_directories check"),
    ("packages", "denylist", "name version"),
    ("passwd_file", "content_not_available", ""),
    ("passwd_file", "denylist_usernames", "user_names"),
    ("passwd_file", "denylist_userids", "user_ids"),
    ("passwd_file", "denylist_groupids", "group_ids"),
    ("passwd_file", "denylist_shells", "shells"),
    ("passwd_file", "denylist_full_entry", "entry"),
    ("retrieved_files", "content_not_available", "path"),
    ("retrieved_files", "content_regex", "path regex check"),
    ("ruby_gems", "newer_version_found_in_feed not_found_in_feed version_not_found_in_feed", ""),
    ("ruby_gems", "feed_data_unavailable", ""),
    ("ruby_gems", "denylist", "name version"),
    ("secret_scans", "content_regex_checks", "content_regex_name filename_regex match_type"),
    ("tag_drift", "packages_added packages_removed packages_modified", "package_type"),
    (
        "vulnerabilities",
        "package",
        "package_type severity severity_comparison fix_available vendor_only package_path_exclude \
         max_days_since_creation max_days_since_fix \
         cvss_v3_base_score cvss_v3_base_score_comparison \
         cvss_v3_exploitability_score cvss_v3_exploitability_score_comparison \
         cvss_v3_impact_score cvss_v3_impact_score_comparison \
         vendor_cvss_v3_base_score vendor_cvss_v3_base_score_comparison \
         vendor_cvss_v3_exploitability_score vendor_cvss_v3_exploitability_score_comparison \
         vendor_cvss_v3_impact_score vendor_cvss_v3_impact_score_comparison",
    ),
    ("vulnerabilities", "denylist", "vulnerability_ids vendor_only"),
    ("vulnerabilities", "stale_feed_data", "max_days_since_sync"),
    ("vulnerabilities", "vulnerability_data_unavailable kev_list", ""),
];

/// Features added in version 8. Never change this list.
const ADDED_IN_8: &[Row] = &[
    ("ancestry", "no_ancestors_analyzed", ""),
    ("image_source_drift", "package_downgraded package_removed", "package_types"),
    ("packages", "metadata", "name name_comparison version version_comparison package_type"),
    ("stig", "no_stig_evaluations_available", ""),
    ("stig", "stig_evaluations_outdated", "max_days_since_stig_evaluation"),
    (
        "vulnerabilities",
        "package",
        "epss_score epss_score_comparison epss_percentile epss_percentile_comparison \
         known_exploited_vulnerability fix_state vex_status only_new",
    ),
];

/// Returns the cluster version that a document requires, and the first feature that requires it
/// with its location. Returns `None` if cluster version `level` supports the document.
#[must_use]
pub fn required_version(document: &PolicyDocument, level: u32) -> Option<(u32, String)> {
    let only_if_enabled = |rule: &PolicyRule| {
        let name = ONLY_IF_ENABLED.name;
        let has_param = rule.params.iter().any(|param| param.name.eq_ignore_ascii_case(name));
        has_param.then(|| format!("parameter {name}"))
    };
    if level < 28
        && let Some(what) = first_rule(document, only_if_enabled)
    {
        return Some((28, what));
    }
    let by_package = |rule: &PolicyRule| {
        package_licenses::is_rule(rule).then(|| "trigger licenses/package".to_owned())
    };
    if level < 26
        && let Some(what) = first_rule(document, by_package)
    {
        return Some((26, what));
    }
    let unidentified = |rule: &PolicyRule| {
        analysis::is_unidentified_rule(rule)
            .then(|| "trigger kedge_analysis/unidentified".to_owned())
    };
    if level < 21
        && let Some(what) = first_rule(document, unidentified)
    {
        return Some((21, what));
    }
    if level < 16
        && let Some(what) = signatures_gate(document)
    {
        return Some((16, what));
    }
    let warn_until = |rule: &PolicyRule| rule.warn_until.as_ref().map(|_| "warn_until".to_owned());
    if level < 14
        && let Some(what) = first_rule(document, warn_until)
    {
        return Some((14, what));
    }
    if level < 12
        && let Some(what) = first_rule(document, history_param)
    {
        return Some((12, what));
    }
    if level < 10
        && let Some(raw) = python_expression(document)
    {
        let start: String = raw.chars().take(80).collect();
        return Some((10, format!("the regular expression '{start}' in Python's syntax")));
    }
    if level < 9
        && let Some(what) = needs_9(document)
    {
        return Some((9, what));
    }
    if level < 8 { needs_8(document).map(|what| (8, what)) } else { None }
}

fn signatures_gate(document: &PolicyDocument) -> Option<String> {
    let name = signatures::GATE.name;
    let describe = |gate: &str| gate.eq_ignore_ascii_case(name).then(|| format!("gate {name}"));
    first_rule(document, |rule| describe(&rule.gate))
}

/// Returns the first regular expression that releases before version 10 cannot compile.
fn python_expression(document: &PolicyDocument) -> Option<String> {
    let images = document.allowlisted_images.iter().chain(&document.denylisted_images);
    let items = document.allowlists.iter().flat_map(|list| &list.items);
    let patterns = (document.mappings.iter())
        .flat_map(|it| [&it.registry, &it.repository, &it.image.value])
        .chain(images.flat_map(|it| [&it.registry, &it.repository, &it.image.value]))
        .chain(document.source_mappings.iter().flat_map(|it| [&it.host, &it.repository]))
        .chain(items.map(|item| &item.trigger_id))
        .map(String::as_str);
    let sbom_fields = document.sbom_mappings.iter().filter_map(|it| it.as_object()).flatten();
    let mut expressions = patterns
        .chain(sbom_fields.filter_map(|(_, value)| value.as_str()))
        .filter_map(|pattern| pattern.strip_prefix(REGEX_PREFIX));
    let in_rule = |rule: &PolicyRule| {
        let trigger = find(&rule.gate)?.trigger(&rule.trigger)?;
        let (none, overrun) = (Expressions::default(), Overrun::default());
        let params = Params::new(rule, trigger, &none, &overrun);
        params.regex_texts().find(|raw| needs_python_syntax(raw)).map(str::to_owned)
    };
    let mut rules = document.rule_sets.iter().flat_map(|set| &set.rules);
    let in_pattern = expressions.find(|raw| needs_python_syntax(raw));
    in_pattern.map(str::to_owned).or_else(|| rules.find_map(in_rule))
}

fn needs_9(document: &PolicyDocument) -> Option<String> {
    // Version 8 stores `sbom_mappings` but ignores them, so it would evaluate no rules.
    let has_others = !document.mappings.is_empty() || !document.source_mappings.is_empty();
    if !has_others && !document.sbom_mappings.is_empty() {
        return Some("sbom_mappings without other mappings".to_owned());
    }
    // Version 8 counts `VULNERABILITY+*` toward the pattern limit.
    let items = document.allowlists.iter().flat_map(|list| &list.items);
    let ids = items.flat_map(|item| trigger_ids(&item.trigger_id));
    if ids.filter(|id| is_pattern(id)).count() > ALLOWLIST_PATTERNS_MAX {
        return Some(format!(
            "allowlists: more than {ALLOWLIST_PATTERNS_MAX} items with a wildcard"
        ));
    }
    newer_rule(document, &[KNOWN, ADDED_IN_8].concat())
}

fn needs_8(document: &PolicyDocument) -> Option<String> {
    if !document.sbom_mappings.is_empty() {
        return Some("sbom_mappings".to_owned());
    }
    // Version 7 rejects the mistakes that later versions tolerate with a warning.
    let mut problems = validate(document).into_iter();
    if let Some(problem) = problems.find(|problem| !problem.class.ends_with("Warning")) {
        return Some(format!("{}: {}", problem.place, problem.message));
    }
    let mut sets = document.rule_sets.iter();
    if let Some(set_index) = sets.position(|set| set.artifact_type == ArtifactType::Sbom) {
        return Some(format!("rule_sets[{set_index}].artifact_type: sbom"));
    }
    if let Some(what) = newer_rule(document, KNOWN) {
        return Some(what);
    }
    document.allowlists.iter().enumerate().find_map(|(list_index, list)| {
        let mut ends = list.items.iter().map(|item| item.expires_on.as_deref());
        let index = ends.position(|end| end.is_some_and(|text| text.trim().is_empty()))?;
        Some(format!("allowlists[{list_index}].items[{index}]: an empty expires_on"))
    })
}

/// Describes the first rule that uses a feature missing from `known`, with its location.
fn newer_rule(document: &PolicyDocument, known: &[Row]) -> Option<String> {
    first_rule(document, |rule| newer(rule, known))
}

fn history_param(rule: &PolicyRule) -> Option<String> {
    let trigger = find(&rule.gate)?.trigger(&rule.trigger)?;
    let mut params = rule.params.iter().filter_map(|param| trigger.param(&param.name));
    let param = params.find(|param| HISTORY_PARAMS.contains(&param.name))?;
    Some(format!("parameter {}", param.name))
}

/// Returns the first description that `describe` has for a rule, with the rule's location.
fn first_rule(
    document: &PolicyDocument,
    describe: impl Fn(&PolicyRule) -> Option<String>,
) -> Option<String> {
    document.rule_sets.iter().enumerate().find_map(|(set_index, set)| {
        set.rules.iter().enumerate().find_map(|(index, rule)| {
            let what = describe(rule)?;
            Some(format!("rule_sets[{set_index}].rules[{index}]: {what}"))
        })
    })
}

/// Returns the first trigger or parameter of a rule that this release supports but `known` lacks.
fn newer(rule: &PolicyRule, known: &[Row]) -> Option<String> {
    let gate = find(&rule.gate)?;
    let trigger = gate.trigger(&rule.trigger)?;
    let has = |words: &str, name: &str| {
        words.split_whitespace().any(|word| word.eq_ignore_ascii_case(name))
    };
    let rows: Vec<&Row> =
        known.iter().filter(|row| row.0 == gate.name && has(row.1, trigger.name)).collect();
    if rows.is_empty() {
        return Some(format!("trigger {}/{}", gate.name, trigger.name));
    }
    let mut params = rule.params.iter().filter_map(|param| trigger.param(&param.name));
    let param = params.find(|param| !rows.iter().any(|row| has(row.2, param.name)))?;
    Some(format!("parameter {}", param.name))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Stored documents may use any of these features.
    #[test]
    fn features_of_earlier_versions_are_still_supported() {
        for (gate, triggers, params) in KNOWN.iter().chain(ADDED_IN_8) {
            for name in triggers.split_whitespace() {
                let trigger = find(gate).and_then(|gate| gate.trigger(name));
                let trigger = trigger.unwrap_or_else(|| panic!("{gate}/{name}"));
                for param in params.split_whitespace() {
                    assert!(trigger.param(param).is_some(), "{gate}/{name} {param}");
                }
            }
        }
    }
}
