//! The `vulnerabilities` gate.

use super::conditions::{PARAMS, VulnerabilityFilter};
use super::ratings::RatingMatch;
use super::{
    CannotEvaluate, Dependency, Gate, Param, Rule, Sink, State, Trigger, Validator, report_gap,
};
use crate::evaluation::PolicyFinding;
use crate::items::Items;
use kedge_artifact::advisory::FixState;
use kedge_artifact::anchore::package_type;
use kedge_artifact::finding::{Coverage, Finding, Matches};
use kedge_artifact::time::{DAY_MS, Timestamp};
use std::collections::HashMap;

pub const GATE: Gate = Gate {
    name: "vulnerabilities",
    description: "Checks known vulnerabilities and the freshness of the advisory data.",
    state: State::Active,
    triggers: &[
        Trigger {
            name: "package",
            description: "Fires for each vulnerability in a package that matches all given conditions.",
            params: PARAMS,
            depends_on: Dependency::Advisories,
            check: package,
        },
        Trigger {
            name: "denylist",
            description: "Fires when the image has any of the listed vulnerabilities.",
            params: &[
                Param {
                    name: "vulnerability_ids",
                    description: "Vulnerability IDs.",
                    example: "CVE-2019-1234",
                    required: true,
                    validator: Validator::List(Items::Ids),
                },
                Param {
                    name: "vendor_only",
                    description: "Ignore vulnerabilities that the vendor will not fix. Default: false.",
                    example: "true",
                    required: false,
                    validator: Validator::Boolean,
                },
            ],
            depends_on: Dependency::Advisories,
            check: denylist,
        },
        Trigger {
            name: "stale_feed_data",
            description: "Fires when the advisory data for the image's distribution, or for any of \
                 its other packages, is stale.",
            params: &[Param {
                name: "max_days_since_sync",
                description: "Maximum age of the data, in days.",
                example: "10",
                required: true,
                validator: Validator::Integer(0),
            }],
            depends_on: Dependency::Nothing,
            check: stale_feed_data,
        },
        Trigger {
            name: "vulnerability_data_unavailable",
            description: "Fires when there is no advisory data for the image's distribution.",
            params: &[],
            depends_on: Dependency::Nothing,
            check: vulnerability_data_unavailable,
        },
        Trigger {
            name: "kev_list",
            description: "Fires for each vulnerability in the CISA KEV catalog.",
            params: &[],
            depends_on: Dependency::Advisories,
            check: kev_list,
        },
    ],
};

pub use crate::ids::vulnerability_id as trigger_id;

fn matches<'a>(rule: &Rule<'a>) -> Result<&'a Matches, CannotEvaluate> {
    rule.facts
        .matches
        .ok_or_else(|| CannotEvaluate::because("the image has not been matched against advisories"))
}

/// Returns true if `since` is more than `days` days before the evaluation time.
pub(super) fn older(rule: &Rule<'_>, since: Timestamp, days: i64) -> bool {
    let end = since.0.saturating_add(days.saturating_mul(DAY_MS));
    rule.clock.has_reached(Timestamp(end.saturating_add(1)))
}

fn package(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    let wanted = VulnerabilityFilter::read(rule)?;
    let found = matches(rule)?;
    let findings = found.findings.iter().filter(|finding| wanted.matches(finding));
    let needs_kev = wanted.has_exploited_target();
    let mut gap =
        found.exploited_unknown().filter(|_| needs_kev).map(|it| CannotEvaluate(it.message));
    for finding in findings.filter(|finding| wanted.is_due(rule, finding)) {
        match wanted.check_ratings(finding, found.enrichment) {
            RatingMatch::Matches => {
                sink.fire_for(finding, || message(finding, &wanted.notes(rule, finding)));
            }
            RatingMatch::Differs => {}
            RatingMatch::Unknown(lacks) => gap = gap.or(Some(CannotEvaluate::because(lacks))),
        }
    }
    report_gap(gap)
}

fn message(finding: &Finding, notes: &str) -> String {
    let os = finding.package_kind.is_os();
    let fixed = match finding.fix.versions.as_slice() {
        [] => String::new(),
        versions => format!("(fixed in: {})", versions.join(", ")),
    };
    format!(
        "{} Vulnerability found in {} package type ({}) - {} {fixed}{notes}({} - {})",
        finding.severity.as_str().to_ascii_uppercase(),
        if os { "os" } else { "non-os" },
        package_type(finding.package_kind),
        if os || finding.path.is_empty() { &finding.package_name } else { &finding.path },
        finding.vulnerability,
        finding.references.first().map_or("None", |link| link.url.as_str()),
    )
}

/// The uppercase IDs and aliases of the image's vulnerabilities. The value is true if a finding of
/// that vulnerability has a fix state other than `wont_fix`. Built once for all rules.
#[derive(Debug, Default)]
pub(crate) struct VulnerabilityIds(HashMap<String, bool>);

impl VulnerabilityIds {
    fn of(findings: &[Finding]) -> Self {
        let mut names: HashMap<String, bool> = HashMap::new();
        for finding in findings {
            let is_fixed = finding.fix.state != FixState::WontFix;
            let others = finding.aliases.iter().chain(&finding.cves);
            for name in std::iter::once(&finding.vulnerability).chain(others) {
                *names.entry(name.to_ascii_uppercase()).or_default() |= is_fixed;
            }
        }
        Self(names)
    }
}

fn denylist(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    let findings = &matches(rule)?.findings;
    let names = rule.names.get_or_init(|| VulnerabilityIds::of(findings));
    let vendor_only = rule.params.flag("vendor_only") == Some(true);
    let is_found = |id: &str| {
        names.0.get(&id.to_ascii_uppercase()).is_some_and(|is_fixed| *is_fixed || !vendor_only)
    };
    let ids = rule.params.list("vulnerability_ids").into_iter();
    let detected: Vec<&str> = ids.filter(|id| is_found(id)).collect();
    if !detected.is_empty() {
        let message = |ids: &[&str]| {
            format!("Blacklisted vulnerabilities detected: ['{}']", ids.join("', '"))
        };
        let mut sorted = detected.clone();
        sorted.sort_unstable();
        sorted.dedup();
        sink.fire_once(message(&detected), &[message(&sorted)]);
    }
    Ok(())
}

/// Returns the vulnerabilities that a result of the trigger `denylist` reports. Other results have none.
#[must_use]
pub fn denied_ids(result: &PolicyFinding) -> Vec<&str> {
    if result.gate != GATE.name || result.trigger != "denylist" {
        return Vec::new();
    }

    // The rule has one result, whose message lists the IDs in single quotes.
    result.message.split('\'').skip(1).step_by(2).collect()
}

fn kev_list(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    let found = matches(rule)?;
    if let Some(gap) = found.exploited_unknown() {
        return Err(CannotEvaluate(gap.message));
    }
    for finding in found.findings.iter().filter(|finding| finding.kev.is_some()) {
        let (id, name) = (&finding.vulnerability, &finding.package_name);
        sink.fire_for(finding, || {
            format!("{id} in package {name} is in the catalog of known exploited vulnerabilities")
        });
    }
    Ok(())
}

/// Returns the coverage of the distribution scopes, or `None` without OS packages. Distribution
/// scopes have a version after a colon; language scopes do not.
fn distro_coverage<'a>(rule: &Rule<'a>) -> Result<Option<Vec<&'a Coverage>>, CannotEvaluate> {
    if !rule.facts.sbom.packages.iter().any(|package| package.kind.is_os()) {
        return Ok(None);
    }
    let coverage = &matches(rule)?.coverage;
    Ok(Some(coverage.iter().filter(|part| part.scope.contains(':')).collect()))
}

fn stale_feed_data(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    let days = rule.need(rule.params.integer("max_days_since_sync"), "max_days_since_sync")?;
    let fresh = |part: &Coverage| part.fetched.is_some_and(|at| !older(rule, at, days));
    let coverage = &matches(rule)?.coverage;
    let has_old_data = coverage.iter().any(|part| part.fetched.is_some() && !fresh(part));
    let lacks_data = match distro_coverage(rule)? {
        Some(scopes) => scopes.is_empty() || scopes.iter().any(|part| part.fetched.is_none()),
        // An ecosystem without data is reported as a separate gap. It counts here only if no
        // ecosystem has data.
        None => !coverage.is_empty() && coverage.iter().all(|part| part.fetched.is_none()),
    };

    if has_old_data || lacks_data {
        sink.fire(format!(
            "The vulnerability feed for this image distro is older than MAXAGE ({days}) days"
        ));
    }
    Ok(())
}

/// Windows has no distribution feed. It is matched by CPE, and its gaps name it or its release.
fn is_checked_windows(rule: &Rule<'_>) -> bool {
    let facts = rule.facts;
    let mut coverage = facts.matches.iter().flat_map(|matches| &matches.coverage);

    facts.sbom.target.platform.as_ref().is_some_and(|platform| platform.os == "windows")
        && coverage.any(|part| part.scope == "cpe" && part.fetched.is_some())
        && !facts.problems().any(|it| it.is_gap() && it.place.starts_with("windows"))
}

fn vulnerability_data_unavailable(
    rule: &Rule<'_>,
    sink: &mut Sink<'_, '_>,
) -> Result<(), CannotEvaluate> {
    let scopes = distro_coverage(rule)?;
    if scopes.is_none() && is_checked_windows(rule) {
        return Ok(());
    }

    // Without OS packages, no distribution data was used.
    let scopes = scopes.unwrap_or_default();
    let without: Vec<&str> = scopes
        .iter()
        .filter(|part| part.fetched.is_none())
        .map(|part| part.scope.as_str())
        .collect();
    let distro = rule.facts.sbom.distro.as_ref();
    let namespaces = if scopes.is_empty() {
        vec![distro.map_or_else(|| "unknown".to_owned(), |distro| distro.label())]
    } else {
        without.into_iter().map(str::to_owned).collect()
    };
    for namespace in namespaces {
        let earlier =
            format!("Feed data unavailable, cannot perform CVE scan for distro: {namespace}");
        let message = format!(
            "Distro-specific feed data not found for distro namespace: {namespace}. Cannot perform \
             CVE scan OS/distro packages"
        );
        sink.fire_once(message, &[earlier]);
    }
    Ok(())
}
