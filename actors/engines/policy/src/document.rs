//! The JSON schema of version 2 policy documents.

use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// Format version of a document and of its rule sets and allowlists.
pub const VERSION: &str = "2";

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PolicyDocument {
    pub id: String,
    pub name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// [`VERSION`].
    pub version: String,
    pub rule_sets: Vec<RuleSet>,
    #[serde(default)]
    pub allowlists: Vec<Allowlist>,
    /// Select the rule sets and allowlists for an image. The first match applies.
    pub mappings: Vec<MappingRule>,
    /// Mappings for source repositories.
    #[serde(default)]
    pub source_mappings: Vec<SourceMappingRule>,
    /// Mappings for standalone SBOMs, matched by `sbom_name` and `sbom_version`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sbom_mappings: Vec<serde_json::Value>,
    /// Images that always pass.
    #[serde(default)]
    pub allowlisted_images: Vec<ImageSelectionRule>,
    /// Images that never pass.
    #[serde(default)]
    pub denylisted_images: Vec<ImageSelectionRule>,
    /// Seconds since the Unix epoch; informational.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_updated: Option<f64>,
}

impl PolicyDocument {
    /// Returns true if a rule verifies files against their packages' metadata.
    #[must_use]
    pub fn verifies_packages(&self) -> bool {
        let mut rules = self.rule_sets.iter().flat_map(|set| &set.rules);
        rules.any(|rule| {
            rule.gate.eq_ignore_ascii_case("packages")
                && rule.trigger.eq_ignore_ascii_case("verify")
        })
    }

    /// Returns true if a rule needs vulnerability data.
    #[must_use]
    pub fn needs_advisories(&self) -> bool {
        let mut rules = self.rule_sets.iter().flat_map(|set| &set.rules);
        rules.any(|rule| rule.gate.eq_ignore_ascii_case("vulnerabilities"))
    }

    /// Returns true if a rule needs the results of the secret search.
    #[must_use]
    pub fn needs_secrets(&self) -> bool {
        let mut rules = self.rule_sets.iter().flat_map(|set| &set.rules);
        rules.any(|rule| rule.gate.eq_ignore_ascii_case("secret_scans"))
    }

    /// Returns true if a rule compares CVSS scores, which needs NVD's data for every finding.
    #[must_use]
    pub fn needs_cvss(&self) -> bool {
        let rules = self.rule_sets.iter().flat_map(|set| &set.rules);
        let mut params = rules.flat_map(|rule| &rule.params);
        params
            .any(|it| it.name.to_ascii_lowercase().contains("cvss") && !it.value.trim().is_empty())
    }

    /// Returns true if a rule needs checksums of files that the catalogers do not read.
    #[must_use]
    pub fn needs_checksums(&self) -> bool {
        let rules = self.rule_sets.iter().flat_map(|set| &set.rules);
        let mut params = rules.flat_map(|rule| &rule.params);
        let is_checksum = |param: &RuleParam| {
            param.name.eq_ignore_ascii_case("checksum") && !param.value.trim().is_empty()
        };
        self.verifies_packages() || params.any(is_checksum)
    }
}

/// The kind of artifact that a rule set applies to.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ArtifactType {
    #[default]
    Image,
    Source,
    Sbom,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RuleSet {
    pub id: String,
    pub name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// [`VERSION`].
    pub version: String,
    #[serde(default)]
    pub artifact_type: ArtifactType,
    /// All rules are evaluated, even after a `STOP`.
    pub rules: Vec<PolicyRule>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PolicyRule {
    pub id: String,
    pub gate: String,
    pub trigger: String,
    /// `GO`, `WARN` or `STOP`, in any case.
    pub action: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    pub params: Vec<RuleParam>,
    /// Remediation advice for the rule's findings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recommendation: Option<String>,
    /// Time in RFC 3339 format before which a `STOP` rule only warns. An extension of Anchore's
    /// format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warn_until: Option<String>,
}

impl PolicyRule {
    /// Returns the time at which a `STOP` rule with `warn_until` starts to block.
    #[must_use]
    pub fn blocks_from(&self) -> Option<Timestamp> {
        let text = self.warn_until.as_deref()?;
        text.parse().ok().filter(|_| self.action.eq_ignore_ascii_case("stop"))
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RuleParam {
    pub name: String,
    pub value: String,
}

/// A list of policy findings to waive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Allowlist {
    pub id: String,
    pub name: String,
    /// [`VERSION`].
    pub version: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    pub items: Vec<AllowlistItem>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AllowlistItem {
    pub id: String,
    pub gate: String,
    /// Trigger ID of the findings to waive; `*` matches any text.
    pub trigger_id: String,
    /// Expiry time in RFC 3339 format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_on: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
}

/// Selects the rule sets and allowlists for matching images.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MappingRule {
    pub id: String,
    pub name: String,
    pub allowlist_ids: Vec<String>,
    /// Evaluated in order.
    pub rule_set_ids: Vec<String>,
    /// Registry pattern.
    pub registry: String,
    /// Repository pattern.
    pub repository: String,
    pub image: ImageRef,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
}

/// Selects the rule sets and allowlists for matching source repositories.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SourceMappingRule {
    pub id: String,
    pub name: String,
    pub allowlist_ids: Vec<String>,
    /// Evaluated in order.
    pub rule_set_ids: Vec<String>,
    /// Host pattern.
    pub host: String,
    /// Repository pattern.
    pub repository: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
}

/// How an [`ImageRef`] identifies an image.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ImageRefKind {
    /// Tag pattern.
    Tag,
    /// Manifest digest.
    Digest,
    /// Image ID: the configuration digest, with or without `sha256:`.
    Id,
}

/// Selects images by tag pattern, digest or ID.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ImageRef {
    #[serde(rename = "type")]
    pub kind: ImageRefKind,
    pub value: String,
}

/// An entry in the list of allowed or denied images.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ImageSelectionRule {
    pub id: String,
    pub name: String,
    /// Registry pattern.
    pub registry: String,
    /// Repository pattern.
    pub repository: String,
    pub image: ImageRef,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
}
