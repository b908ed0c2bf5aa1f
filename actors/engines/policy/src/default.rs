//! The policy that every new account starts with.

use crate::document::{
    Allowlist, ArtifactType, ImageRef, ImageRefKind, MappingRule, PolicyDocument, PolicyRule,
    RuleParam, RuleSet, SourceMappingRule, VERSION,
};
use crate::gates::ONLY_IF_ENABLED;

/// ID of the default policy. It is the same in every account, and existing clients depend on it.
pub const DEFAULT_POLICY_ID: &str = "2c53a13c-1765-11e8-82ef-23527761d060";

const RULE_SET_ID: &str = "48e6f7d6-1765-11e8-b5f9-8b6f228548b6";
const ALLOWLIST_ID: &str = "37fd763e-1765-11e8-add4-3b16c029ac5c";
const MAPPING_ID: &str = "c4f9bf74-dc38-4ddf-b5cf-00e9c0074611";
const SOURCE_RULE_SET_ID: &str = "0f6f3a52-6f3b-4a0e-9d57-6f0c1b9d7c11";
const SOURCE_MAPPING_ID: &str = "7a1c9c58-5f6e-4a53-8b0a-2f4f5f1f9a20";

fn rule(id: &str, gate: &str, trigger: &str, action: &str, params: &[(&str, &str)]) -> PolicyRule {
    let param = |(name, value): &(&str, &str)| RuleParam {
        name: (*name).to_owned(),
        value: (*value).to_owned(),
    };
    PolicyRule {
        id: id.to_owned(),
        gate: gate.to_owned(),
        trigger: trigger.to_owned(),
        action: action.to_owned(),
        description: None,
        params: params.iter().map(param).collect(),
        recommendation: None,
        warn_until: None,
    }
}

fn severity_rule(id: &str, action: &str, comparison: &str) -> PolicyRule {
    let params =
        [("package_type", "all"), ("severity_comparison", comparison), ("severity", "medium")];
    rule(id, "vulnerabilities", "package", action, &params)
}

/// Returns the rules for source repositories, to which only the vulnerability rules apply.
fn source_rules() -> RuleSet {
    let rules = vec![
        rule(
            "5b0b5a3e-93a5-4f0d-8d5c-0f6a4f8c2f01",
            "vulnerabilities",
            "stale_feed_data",
            "WARN",
            &[("max_days_since_sync", "2")],
        ),
        severity_rule("9d7c1f64-2c1e-4a8e-b8f1-3a6e5d4c7b02", "WARN", "="),
        severity_rule("e2a4b6c8-1d3f-4b5a-9c7e-8f0a1b2c3d03", "STOP", ">"),
    ];
    RuleSet {
        id: SOURCE_RULE_SET_ID.to_owned(),
        name: "Default rules for source repositories".to_owned(),
        description: None,
        version: VERSION.to_owned(),
        artifact_type: ArtifactType::Source,
        rules,
    }
}

fn image_rules() -> Vec<PolicyRule> {
    vec![
        rule(
            "b38369a4-3a2e-4ed5-9f1a-5c2f0a9f5b1e",
            "dockerfile",
            "exposed_ports",
            "STOP",
            &[("ports", "22"), ("type", "denylist")],
        ),
        rule(
            "312d9e41-1c05-4e2f-ad89-b7d34b0855bb",
            "dockerfile",
            "instruction",
            "WARN",
            &[("instruction", "HEALTHCHECK"), ("check", "not_exists")],
        ),
        rule(
            "6b5c14e7-a6f7-48cc-99d2-959273a2c6fa",
            "vulnerabilities",
            "stale_feed_data",
            "WARN",
            &[("max_days_since_sync", "2")],
        ),
        rule(
            "3e79ea94-18c4-4d26-9e29-3b9172a62c2e",
            "vulnerabilities",
            "vulnerability_data_unavailable",
            "WARN",
            &[],
        ),
        severity_rule("6063fdde-b1c5-46af-973a-915739451ac4", "WARN", "="),
        severity_rule("b30e8abc-444f-45b1-8a37-55be1b8c8bb5", "STOP", ">"),
    ]
}

/// Returns the default policy.
///
/// It stops on known exploited vulnerabilities, malware, vulnerabilities above medium severity and an
/// exposed SSH port. It warns about medium and unrated vulnerabilities, secrets, stale or missing
/// advisory data, and a missing health check.
#[must_use]
pub fn default_policy() -> PolicyDocument {
    let exploited = |id| rule(id, "vulnerabilities", "kev_list", "STOP", &[]);
    let unrated = |id| {
        let params =
            [("package_type", "all"), ("severity_comparison", "="), ("severity", "unknown")];
        rule(id, "vulnerabilities", "package", "WARN", &params)
    };
    let of_scan = |id, gate, trigger, action| {
        rule(id, gate, trigger, action, &[(ONLY_IF_ENABLED.name, "true")])
    };

    let mut policy = earlier_default_policy();
    policy.rule_sets[0].rules.extend([
        exploited("1f0c7d52-8b3e-4c61-a9d4-52e7b6f08c28"),
        unrated("74a9e3b1-2d5f-4e87-b0c6-9c1d8a3f5e28"),
        of_scan("c6b2f490-7e1a-4d38-8f25-3a9e0d7b1c28", "malware", "scans", "STOP"),
        of_scan(
            "0d8e5a73-4c9b-4f12-96e0-b7a2c5d41f28",
            "secret_scans",
            "content_regex_checks",
            "WARN",
        ),
    ]);
    policy.rule_sets[1].rules.extend([
        exploited("8c3d1e96-5a7f-4b20-b4e8-6f2a9c0d7e28"),
        unrated("e57b0a24-9f6c-4a83-8d19-2c4e7b3a6f28"),
    ]);

    let description = "stops on known exploited vulnerabilities, malware, vulnerabilities worse than \
                       medium, and an exposed SSH port";
    PolicyDocument { description: Some(description.to_owned()), ..policy }
}

/// Returns true for the default policy of a release before 0.28.
#[must_use]
pub fn is_earlier_default(document: &PolicyDocument) -> bool {
    let mut earlier = earlier_default_policy();

    // The first releases had no rules for sources.
    if document.source_mappings.is_empty() {
        earlier.source_mappings.clear();
        earlier.rule_sets.truncate(1);
    }
    *document == earlier
}

/// Returns the default policy of cluster versions 8 to 27. Never change it, because it identifies the
/// stored policies that no one has edited.
#[must_use]
pub fn earlier_default_policy() -> PolicyDocument {
    PolicyDocument {
        id: DEFAULT_POLICY_ID.to_owned(),
        name: "Default policy".to_owned(),
        description: Some(
            "stops on vulnerabilities worse than medium and on an exposed SSH port".to_owned(),
        ),
        version: VERSION.to_owned(),
        rule_sets: vec![
            RuleSet {
                id: RULE_SET_ID.to_owned(),
                name: "Default rules".to_owned(),
                description: None,
                version: VERSION.to_owned(),
                artifact_type: ArtifactType::Image,
                rules: image_rules(),
            },
            source_rules(),
        ],
        allowlists: vec![Allowlist {
            id: ALLOWLIST_ID.to_owned(),
            name: "Global allowlist".to_owned(),
            version: VERSION.to_owned(),
            description: None,
            items: Vec::new(),
        }],
        mappings: vec![MappingRule {
            id: MAPPING_ID.to_owned(),
            name: "default".to_owned(),
            allowlist_ids: vec![ALLOWLIST_ID.to_owned()],
            rule_set_ids: vec![RULE_SET_ID.to_owned()],
            registry: "*".to_owned(),
            repository: "*".to_owned(),
            image: ImageRef { kind: ImageRefKind::Tag, value: "*".to_owned() },
            description: None,
        }],
        source_mappings: vec![SourceMappingRule {
            id: SOURCE_MAPPING_ID.to_owned(),
            name: "default".to_owned(),
            allowlist_ids: vec![ALLOWLIST_ID.to_owned()],
            rule_set_ids: vec![SOURCE_RULE_SET_ID.to_owned()],
            host: "*".to_owned(),
            repository: "*".to_owned(),
            description: None,
        }],
        sbom_mappings: Vec::new(),
        allowlisted_images: Vec::new(),
        denylisted_images: Vec::new(),
        last_updated: None,
    }
}
