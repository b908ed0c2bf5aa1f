//! The filter arguments of every command that selects findings.

use crate::Session;
use crate::commands::scan::severity;
use crate::commands::{image, source};
use crate::exit::Failure;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{ArgAction, Args};
use kedge_api::kedge::assets::ListAssetsQuery;
use kedge_api::kedge::finding_list::{
    ALL_STATES, AssetKind, AssetScope, FindingGrouping, FindingOrder, FindingOrigin, FindingState,
    ListFindingsQuery,
};
use kedge_api::kedge::triage::{Exposure, TargetPreset};
use kedge_artifact::advisory::SeverityRank;
use kedge_client::Client;
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;

#[derive(Debug, Args)]
pub(crate) struct Layout {
    /// Group the findings into one row for each of these units (default: vulnerability)
    #[arg(long, value_name = "UNIT", value_parser = choice::<FindingGrouping>(&["vulnerability", "upgrade", "asset", "team", "finding"]))]
    pub(crate) group: Option<FindingGrouping>,
    /// Sort the rows (default: risk for upgrades, otherwise priority)
    #[arg(long, value_name = "ORDER", value_parser = choice::<FindingOrder>(&["priority", "risk", "severity", "epss", "findings", "name", "first_seen", "due"]))]
    pub(crate) sort: Option<FindingOrder>,
}

#[derive(Debug, Args)]
pub(crate) struct Filters {
    /// Vulnerability IDs; a single argument that is not a complete CVE or GHSA ID is used as --text
    #[arg(value_name = "ID|TEXT")]
    search: Vec<String>,
    /// Use the filters of a saved view; other arguments override them
    #[arg(long, value_name = "NAME", value_parser = not_blank)]
    view: Option<String>,
    #[command(flatten)]
    findings: FindingFilters,
    #[command(flatten)]
    asset_filters: AssetFilters,
}

impl Filters {
    /// Makes an image's tag select its repository too.
    pub(crate) const fn for_decision(mut self) -> Self {
        self.asset_filters.is_for_decision = true;
        self
    }

    /// Returns the query, with the name of an asset resolved to its ID.
    pub(crate) async fn resolve(
        self,
        session: &Session,
        client: &Client,
    ) -> Result<ListFindingsQuery, Failure> {
        let Self { search, view, mut findings, asset_filters } = self;
        findings.add_search(&search)?;
        let asset_filters = asset_filters.resolve(session, client).await?;
        if let Some(name) = &mut findings.absent_from {
            *name = image::digest(session, client, name).await?;
        }
        Ok(ListFindingsQuery { view, ..query(findings, asset_filters) })
    }
}

impl FindingFilters {
    fn add_search(&mut self, words: &[String]) -> Result<(), Failure> {
        if let [word] = words
            && (vulnerability_id(word).is_none() || !self.vulnerability.is_empty())
        {
            return match self.text.replace(word.clone()) {
                Some(_) => Err(Failure::usage(
                    "pass the search text as an argument or with --text, not both",
                )),
                None => Ok(()),
            };
        }
        for word in words {
            let word =
                not_blank(word).map_err(|_| Failure::usage("a vulnerability ID is empty"))?;
            self.vulnerability.push(vulnerability_id(&word).unwrap_or(word));
        }
        Ok(())
    }
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Finding filters")]
struct FindingFilters {
    /// Match any part of a vulnerability ID, alias, package name or asset name
    #[arg(long, value_name = "TEXT")]
    text: Option<String>,
    /// Filter by vulnerability IDs or aliases
    #[arg(long, value_name = "ID,…", value_delimiter = ',', value_parser = not_blank)]
    vulnerability: Vec<String>,
    /// Filter by the whole package name
    #[arg(long, value_name = "NAME")]
    package: Option<String>,
    /// Filter by installed package version
    #[arg(long, value_name = "VERSION")]
    package_version: Option<String>,
    /// Filter by package type, such as deb or python
    #[arg(long, value_name = "TYPE")]
    package_type: Option<String>,
    /// Select only these severities
    #[arg(long, value_name = "SEVERITY,…", value_delimiter = ',', value_parser = severity)]
    severity: Vec<SeverityRank>,
    /// Select only this severity or higher, and unrated findings that are exploited or malicious
    #[arg(long, value_name = "SEVERITY", value_parser = severity)]
    min_severity: Option<SeverityRank>,
    /// Select only findings with at least this EPSS score (0 to 1)
    #[arg(long, value_name = "SCORE", value_parser = probability)]
    min_epss: Option<f64>,
    /// Select only known exploited vulnerabilities; =false excludes them
    #[arg(long, aliases = ["kev", "known-exploited"], value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true, action = ArgAction::Set)]
    exploited: Option<bool>,
    /// Select only findings that have a fix; =false excludes them
    #[arg(long, alias = "only-fixed", value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true, action = ArgAction::Set)]
    fixable: Option<bool>,
    /// Select findings in these states (default: open)
    #[arg(long, value_name = "STATE,…", value_delimiter = ',', value_parser = ["open", "accepted", "not_affected", "suppressed", "fixed", ALL_STATES])]
    state: Vec<String>,
    /// Filter by whether the package came with the base image
    #[arg(long, value_name = "ORIGIN", value_parser = choice::<FindingOrigin>(&["base", "own", "unknown"]))]
    origin: Option<FindingOrigin>,
    /// Select only findings that this image has in no version of the package
    #[arg(long, value_name = "IMAGE", value_parser = not_blank)]
    absent_from: Option<String>,
    /// Select only findings that were first seen in this many last days
    #[arg(long, value_name = "DAYS")]
    max_age_days: Option<u32>,
    /// Select only findings that were first seen more than this many days ago
    #[arg(long, value_name = "DAYS")]
    min_age_days: Option<u32>,
    /// Select only findings that are open after their due date; =false excludes them
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true, action = ArgAction::Set)]
    overdue: Option<bool>,
    /// Preview the due dates of this preset of remediation targets
    #[arg(long, value_name = "PRESET", value_parser = choice::<TargetPreset>(PRESETS))]
    preset: Option<TargetPreset>,
    /// Filter by assignee; none selects unassigned findings
    #[arg(long, value_name = "NAME", value_parser = not_blank)]
    assignee: Option<String>,
    /// Select only findings that this active decision covers; add --state all for closed findings
    #[arg(long, value_name = "ID")]
    decision: Option<u64>,
    /// Select only findings that this waiver hides, as shown by 'waiver list'
    #[arg(long, value_name = "ID", value_parser = not_blank)]
    waiver: Option<String>,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Asset filters")]
pub(crate) struct AssetFilters {
    /// Filter by team; none selects assets without a team
    #[arg(long, value_name = "TEAM,…", value_delimiter = ',', value_parser = not_blank)]
    team: Vec<String>,
    /// Filter by image label or annotation; * in the value matches any text
    #[arg(long, value_name = "KEY[=VALUE]", value_parser = not_blank)]
    label: Option<String>,
    /// Select the assets of an application version (default version: the newest)
    #[arg(long, value_name = "NAME[@VERSION]", value_parser = not_blank)]
    application: Option<String>,
    /// Select only images that agents report as running; =false excludes them
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true, action = ArgAction::Set)]
    running: Option<bool>,
    /// Filter by whether the internet can reach a workload with the asset
    #[arg(long, value_name = "EXPOSURE", value_parser = choice::<Exposure>(EXPOSURES))]
    exposure: Option<Exposure>,
    /// Select only images that run in this cluster
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    /// Select only images that run in this Kubernetes namespace
    #[arg(long, value_name = "NAME")]
    namespace: Option<String>,
    /// Filter by repository, with or without its host, or by SBOM name; * matches any text
    #[arg(long, value_name = "PATTERN")]
    repository: Option<String>,
    /// Select only these assets: image tags or digests, or NAME@VERSION or the UUID of a source or SBOM
    #[arg(long, value_name = "ASSET,…")]
    asset: Option<String>,
    /// Select only images that are built on this image
    #[arg(long, value_name = "IMAGE", value_parser = not_blank)]
    base: Option<String>,
    /// Filter by kind of asset
    #[arg(long, value_name = "KIND", value_parser = choice::<AssetKind>(&["image", "source", "sbom"]))]
    kind: Option<AssetKind>,
    /// Select current assets, all with older digests and versions, or only superseded and inactive builds
    /// (default: current)
    #[arg(long, value_name = "SCOPE", value_parser = choice::<AssetScope>(&["current", "all", "superseded"]))]
    assets: Option<AssetScope>,
    #[arg(skip)]
    is_for_decision: bool,
}

impl AssetFilters {
    /// Replaces the names of assets with their IDs.
    pub(crate) async fn resolve(
        mut self,
        session: &Session,
        client: &Client,
    ) -> Result<Self, Failure> {
        if let Some(names) = &mut self.asset {
            // The name of an uploaded SBOM may contain a comma.
            let is_one = names.matches('@').count() == 1 && !names.contains(':');
            let mut ids = Vec::new();
            let mut repositories = BTreeSet::new();
            let all: Vec<&str> =
                if is_one { vec![names.as_str()] } else { names.split(',').collect() };
            for name in all {
                let (repository, id) = match name.contains('@') && !name.contains("@sha256:") {
                    true => (None, source::id(client, name).await?),
                    false if is_uuid(name) => (None, name.to_owned()),
                    false => image::names::repository_and_digest(session, client, name).await?,
                };
                repositories.insert(repository);
                ids.push(id);
            }
            *names = ids.join(",");

            // The same digest may be in other repositories, which a decision must not cover.
            if self.is_for_decision && self.repository.is_none() && repositories.len() == 1 {
                self.repository = repositories.pop_first().flatten();
            }
        }
        if let Some(name) = &mut self.base {
            *name = image::digest(session, client, name).await?;
        }
        Ok(self)
    }

    pub(crate) fn into_query(self) -> ListAssetsQuery {
        ListAssetsQuery {
            team: self.team,
            label: self.label,
            application: self.application,
            running: self.running,
            exposure: self.exposure,
            cluster: self.cluster,
            namespace: self.namespace,
            repository: self.repository,
            asset: self.asset,
            base: self.base,
            kind: self.kind,
            assets: self.assets,
            ..ListAssetsQuery::default()
        }
    }
}

pub(crate) const EXPOSURES: &[&str] = &["exposed", "internal", "unknown"];
pub(super) const PRESETS: &[&str] = &["bod-26-04", "none"];

/// Parses one of the JSON names of an API enum.
pub(crate) fn choice<T>(names: &'static [&'static str]) -> impl TypedValueParser<Value = T>
where
    T: DeserializeOwned + Clone + Send + Sync + 'static,
{
    PossibleValuesParser::new(names.iter().copied())
        .try_map(|word| serde_json::from_value::<T>(word.into()))
}

/// Also rejects NaN, which a query cannot encode: the filter would be dropped.
fn probability(text: &str) -> Result<f64, String> {
    let score = text.parse().ok().filter(|score| (0.0..=1.0).contains(score));
    score.ok_or_else(|| "use a number from 0 to 1, such as 0.1 for 10%".to_owned())
}

/// The node ignores a blank filter, so an unset shell variable would select every finding.
pub(crate) fn not_blank(text: &str) -> Result<String, String> {
    match text.trim() {
        "" => Err("the value is empty".to_owned()),
        text => Ok(text.to_owned()),
    }
}

fn query(findings: FindingFilters, assets: AssetFilters) -> ListFindingsQuery {
    // `all` does not include `fixed`, and the node rejects that combination.
    let has_state = |name: &str| findings.state.iter().any(|state| state == name);
    let is_all_states = has_state(ALL_STATES) && !has_state(FindingState::Fixed.as_str());
    ListFindingsQuery {
        text: findings.text,
        vulnerability: Some(findings.vulnerability.join(",")).filter(|ids| !ids.is_empty()),
        package: findings.package,
        package_version: findings.package_version,
        package_type: findings.package_type,
        severity: findings.severity.iter().map(|rank| rank.as_str().to_owned()).collect(),
        min_severity: findings.min_severity.map(|rank| rank.as_str().to_owned()),
        exploited: findings.exploited,
        min_epss: findings.min_epss,
        fixable: findings.fixable,
        state: if is_all_states { vec![ALL_STATES.to_owned()] } else { findings.state },
        origin: findings.origin,
        max_age_days: findings.max_age_days,
        min_age_days: findings.min_age_days,
        overdue: findings.overdue,
        preset: findings.preset,
        assignee: findings.assignee,
        decision: findings.decision,
        waiver: findings.waiver,
        team: assets.team,
        label: assets.label,
        application: assets.application,
        running: assets.running,
        exposure: assets.exposure,
        cluster: assets.cluster,
        namespace: assets.namespace,
        repository: assets.repository,
        asset: assets.asset,
        base: assets.base,
        absent_from: findings.absent_from,
        kind: assets.kind,
        assets: assets.assets,
        ..Default::default()
    }
}

/// Returns the standard spelling of a complete CVE or GHSA ID.
fn vulnerability_id(text: &str) -> Option<String> {
    let text = text.trim().to_ascii_lowercase();
    let is_number = |part: &str| part.len() >= 4 && part.bytes().all(|b| b.is_ascii_digit());
    let is_block = |part: &str| part.len() == 4 && part.bytes().all(|b| b.is_ascii_alphanumeric());
    match text.split('-').collect::<Vec<_>>()[..] {
        ["cve", year, number] if year.len() == 4 && is_number(year) && is_number(number) => {
            Some(format!("CVE-{year}-{number}"))
        }
        ["ghsa", first, second, third] if [first, second, third].into_iter().all(is_block) => {
            Some(format!("GHSA-{first}-{second}-{third}"))
        }
        _ => None,
    }
}

fn is_uuid(text: &str) -> bool {
    let lengths: Vec<usize> = text.split('-').map(str::len).collect();
    matches!(lengths[..], [8, 4, 4, 4, 12] | [32])
        && text.bytes().all(|b| b == b'-' || b.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_complete_id_is_a_vulnerability() {
        assert_eq!(vulnerability_id(" cve-2021-44228").unwrap(), "CVE-2021-44228");
        assert_eq!(vulnerability_id("ghsa-JFH8-c2jp-5v3q").unwrap(), "GHSA-jfh8-c2jp-5v3q");
        for text in ["", "44228", "CVE-2021", "CVE-2021-44", "GHSA-jfh8", "cve-bin-tool"] {
            assert_eq!(vulnerability_id(text), None, "{text}");
        }
    }
}
