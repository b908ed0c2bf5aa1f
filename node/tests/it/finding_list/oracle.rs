//! The expected findings, read from the operations for one asset and filtered by the test.

use super::fixture::{VULNERABILITIES, get, text};
use kedge_testkit::node::Client;
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub(super) const STATES: [&str; 4] = ["open", "accepted", "not_affected", "suppressed"];
/// In ascending order.
pub(super) const SEVERITIES: [&str; 6] =
    ["unknown", "negligible", "low", "medium", "high", "critical"];

/// Query parameters by name.
pub(super) type Filters = BTreeMap<&'static str, String>;

#[derive(Debug, Clone, Default)]
pub(super) struct Asset {
    pub(super) id: String,
    pub(super) kind: &'static str,
    /// Empty for an uploaded SBOM.
    pub(super) host: String,
    pub(super) repository: &'static str,
    pub(super) is_running: bool,
    pub(super) is_current: bool,
    /// The findings of a source or SBOM in an account without exceptions and VEX documents.
    pub(super) baseline: Vec<Value>,
}

impl Asset {
    pub(super) fn team(&self) -> &'static str {
        if self.repository.starts_with("team/") { "core" } else { "none" }
    }

    pub(super) fn full_repository(&self) -> String {
        format!("{}/{}", self.host, self.repository).trim_start_matches('/').to_owned()
    }
}

#[derive(Debug, Clone)]
pub(super) struct Finding {
    pub(super) asset: Asset,
    pub(super) advisory: String,
    pub(super) package: String,
    pub(super) version: String,
    pub(super) path: String,
    pub(super) state: &'static str,
    severity: String,
    is_exploited: bool,
    is_fixable: bool,
}

impl Finding {
    fn vulnerability(&self) -> (&'static [&'static str], Option<f64>) {
        let advisory = self.advisory.as_str();
        VULNERABILITIES.into_iter().find(|(ids, _)| ids.contains(&advisory)).unwrap()
    }

    pub(super) fn ids(&self) -> &'static [&'static str] {
        self.vulnerability().0
    }

    /// Returns the package URL without a version.
    pub(super) fn purl(&self) -> String {
        let prefix = if self.package == "libssl3" { "deb/debian" } else { "pypi" };
        format!("pkg:{prefix}/{}", self.package)
    }

    /// Returns true if the finding matches all filters except `state`.
    pub(super) fn matches(&self, filters: &Filters) -> bool {
        let has_older = filters.contains_key("asset")
            || filters.get("assets").is_some_and(|scope| scope == "all");
        (self.asset.is_current || has_older)
            && filters.iter().all(|(name, value)| self.matches_filter(name, value))
    }

    pub(super) fn matches_state(&self, filters: &Filters) -> bool {
        let states = filters.get("state").map_or("open", String::as_str);
        states.split(',').any(|state| state == "all" || state == self.state)
    }

    fn matches_filter(&self, name: &str, value: &str) -> bool {
        let rank = |severity: &str| SEVERITIES.iter().position(|other| *other == severity).unwrap();
        let repository = self.asset.full_repository();
        match name {
            "state" | "assets" => true,
            "text" => {
                let names = [self.package.as_str(), repository.as_str()];
                let mut texts = self.ids().iter().copied().chain(names);
                texts.any(|text| text.to_lowercase().contains(&value.to_lowercase()))
            }
            "vulnerability" => self.ids().contains(&value),
            "package" => self.package == value,
            "package_version" => self.version == value,
            "severity" => value.split(',').any(|severity| severity == self.severity),
            "min_severity" => {
                rank(&self.severity) >= rank(value)
                    || (self.is_exploited && self.severity == "unknown")
            }
            "min_epss" => self.vulnerability().1 >= Some(value.parse().unwrap()),
            "exploited" => self.is_exploited == (value == "true"),
            "fixable" => self.is_fixable == (value == "true"),
            "running" => self.asset.is_running == (value == "true"),
            "repository" => match value.strip_suffix('*') {
                Some(prefix) => self.asset.repository.starts_with(prefix),
                None => value == self.asset.repository || value == repository,
            },
            "asset" => self.asset.id == value,
            "team" => self.asset.team() == value,
            "kind" => self.asset.kind == value,
            _ => panic!("unknown filter {name}"),
        }
    }

    /// Returns true if an exception's subject covers this finding of a source or SBOM.
    fn is_covered_by(&self, subject: &Value) -> bool {
        let allows = |field: &str, own: &str| subject[field].as_str().is_none_or(|it| it == own);
        self.ids().contains(&subject["vulnerability"].as_str().unwrap())
            && allows("package", &self.purl())
            && allows("image", &self.asset.id)
            && allows("repository", &self.asset.full_repository())
    }
}

/// Returns the findings of all assets in all states. `assets` is ordered from oldest to newest.
pub(super) async fn read_findings(client: &Client, assets: &[Asset]) -> Vec<Finding> {
    let tagged = get(client, "/kedge/v1/images?limit=100").await;
    let tagged = tagged["images"].as_array().unwrap();
    let exceptions = get(client, "/kedge/v1/exceptions").await;
    let exceptions = exceptions["exceptions"].as_array().unwrap();
    let mut findings = Vec::new();
    for (i, asset) in assets.iter().enumerate() {
        let mut asset = asset.clone();
        if asset.kind == "image" {
            let is_tagged = tagged.iter().any(|image| image["image_digest"] == asset.id);
            asset.is_current = is_tagged || asset.is_running;
            findings.extend(image_findings(client, &asset).await);
        } else {
            let newer = &assets[i + 1..];
            let is_newest = newer.iter().all(|other| other.repository != asset.repository);
            asset.is_current = is_newest || asset.kind == "sbom";
            findings.extend(source_findings(client, &asset, exceptions).await);
        }
    }
    findings
}

async fn image_findings(client: &Client, asset: &Asset) -> Vec<Finding> {
    let report = get(client, &format!("/kedge/v1/images/{}/findings", asset.id)).await;
    let convert = |item: &Value, state| Finding {
        asset: asset.clone(),
        advisory: text(&item["vulnerability"]),
        package: text(&item["package"]["name"]),
        version: text(&item["package"]["version"]),
        path: text(&item["package"]["path"]),
        state,
        severity: text(&item["severity"]),
        is_exploited: !item["kev"].is_null(),
        is_fixable: item["fix"]["state"] == "fixed",
    };
    let open = report["findings"].as_array().unwrap().iter().map(|item| convert(item, "open"));
    let suppressed = report["suppressed"].as_array().unwrap().iter().map(|item| {
        let state = match item["rule"].as_str().unwrap() {
            "accepted_risk" => "accepted",
            "vex_not_affected" | "vex_fixed" => "not_affected",
            _ => "suppressed",
        };
        convert(&item["finding"], state)
    });
    open.chain(suppressed).collect()
}

/// Returns the open findings of a source or SBOM, in the contract's format.
pub(super) async fn source_report(client: &Client, id: &str) -> Vec<Value> {
    let report = get(client, &format!("/v2/sources/{id}/vuln/all")).await;
    let items = report["vulnerabilities"].as_array().unwrap().iter();
    items.filter(|item| item["vuln"] != "NOT-CHECKED").cloned().collect()
}

/// No operation lists the suppressed findings of a source, so these are the findings of the
/// baseline that are no longer open. An exception takes precedence over a VEX statement.
async fn source_findings(client: &Client, asset: &Asset, exceptions: &[Value]) -> Vec<Finding> {
    let open = source_report(client, &asset.id).await;
    let convert = |item: &Value| {
        let mut finding = Finding {
            asset: asset.clone(),
            advisory: text(&item["vuln"]),
            package: text(&item["package_name"]),
            version: text(&item["package_version"]),
            path: text(&item["package_path"]).replace("None", ""),
            state: "open",
            severity: text(&item["severity"]).to_lowercase(),
            is_exploited: item["is_kev"] == true,
            is_fixable: item["kedge_fix_state"] == "fixed",
        };
        let is_same = |other: &Value| ["vuln", "package"].iter().all(|key| other[key] == item[key]);
        if !open.iter().any(is_same) {
            let is_accepted = exceptions.iter().any(|it| finding.is_covered_by(&it["subject"]));
            finding.state = if is_accepted { "accepted" } else { "not_affected" };
        }
        finding
    };
    asset.baseline.iter().map(convert).collect()
}

/// Returns the expected value of a `findings` field.
pub(super) fn severity_counts(findings: &[&Finding]) -> Value {
    let mut counts = json!({
        "fixable": findings.iter().filter(|it| it.is_fixable).count(),
        "known_exploited": findings.iter().filter(|it| it.is_exploited).count(),
    });
    for severity in SEVERITIES {
        counts[severity] = findings.iter().filter(|it| it.severity == severity).count().into();
    }
    counts
}

/// Returns the expected value of a `states` field.
pub(super) fn state_counts(findings: &[&Finding]) -> Value {
    let count = |state: &str| findings.iter().filter(|it| it.state == state).count();
    STATES.into_iter().map(|state| (state, count(state))).collect()
}
