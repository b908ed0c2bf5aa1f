//! The parameters of the `vulnerabilities/package` trigger and the conditions that they define.

use super::ratings::{RatingMatch, Ratings};
use super::{CannotEvaluate, Param, Rule, Validator};
use crate::facts::FindingHistory;
use crate::params::{COMPARISONS, Comparison, RuleRegex};
use kedge_artifact::advisory::{FixState, SeverityRank};
use kedge_artifact::enrichment::Enrichment;
use kedge_artifact::finding::Finding;
use kedge_artifact::package::Package;
use kedge_artifact::time::Timestamp;
use std::collections::HashSet;

const SEVERITIES: &[&str] = &["unknown", "negligible", "low", "medium", "high", "critical"];
const FIX_STATES: &[&str] = &["fixed", "not_fixed", "wont_fix", "deferred", "unknown"];

pub(super) const fn optional(
    name: &'static str,
    description: &'static str,
    example: &'static str,
    validator: Validator,
) -> Param {
    Param { name, description, example, required: false, validator }
}

const fn score(name: &'static str, description: &'static str, example: &'static str) -> Param {
    optional(name, description, example, Validator::Float)
}

const fn score_comparison(name: &'static str) -> Param {
    let description = "Comparison operator for the score. Default: >=.";
    optional(name, description, ">=", Validator::Words(COMPARISONS))
}

const VENDOR_ONLY: Param = optional(
    "vendor_only",
    "Ignore vulnerabilities that the vendor will not fix. Default: true, or false with \
     known_exploited_vulnerability=true.",
    "true",
    Validator::Boolean,
);

pub(super) const PARAMS: &[Param] = &[
    Param {
        name: "package_type",
        description: "Packages to check: operating system packages, all other packages, or both.",
        example: "all",
        required: true,
        validator: Validator::Words(&["all", "os", "non-os"]),
    },
    optional(
        "severity_comparison",
        "Comparison operator for the severity. Default: >, or >= in a KEV, EPSS or overdue rule \
         without a severity.",
        ">",
        Validator::Words(COMPARISONS),
    ),
    optional(
        "severity",
        "Severity to compare with. Default: unknown.",
        "high",
        Validator::Words(SEVERITIES),
    ),
    score(
        "cvss_v3_base_score",
        "CVSS v3 base score to compare with. Uses NVD's score, or else the highest available \
         score.",
        "7.5",
    ),
    score_comparison("cvss_v3_base_score_comparison"),
    score(
        "cvss_v3_exploitability_score",
        "CVSS v3 exploitability score to compare with. Uses NVD's score, or else the highest \
         available score.",
        "3.0",
    ),
    score_comparison("cvss_v3_exploitability_score_comparison"),
    score(
        "cvss_v3_impact_score",
        "CVSS v3 impact score to compare with. Uses NVD's score, or else the highest available \
         score.",
        "5.0",
    ),
    score_comparison("cvss_v3_impact_score_comparison"),
    optional(
        "fix_available",
        "Match only vulnerabilities with (true) or without (false) a fixed version.",
        "true",
        Validator::Boolean,
    ),
    VENDOR_ONLY,
    optional(
        "max_days_since_creation",
        "Grace period in days after the vulnerability was first detected in the image.",
        "7",
        Validator::Integer(0),
    ),
    optional(
        "max_days_since_fix",
        "Grace period in days after a fix became available. Requires fix_available=true.",
        "30",
        Validator::Integer(0),
    ),
    score("vendor_cvss_v3_base_score", "Vendor's CVSS v3 base score to compare with.", "7.5"),
    score_comparison("vendor_cvss_v3_base_score_comparison"),
    score(
        "vendor_cvss_v3_exploitability_score",
        "Vendor's CVSS v3 exploitability score to compare with.",
        "3.0",
    ),
    score_comparison("vendor_cvss_v3_exploitability_score_comparison"),
    score("vendor_cvss_v3_impact_score", "Vendor's CVSS v3 impact score to compare with.", "5.0"),
    score_comparison("vendor_cvss_v3_impact_score_comparison"),
    optional(
        "package_path_exclude",
        "Ignore non-OS packages whose path matches this regular expression.",
        ".*/test/.*",
        Validator::Regex,
    ),
    score("epss_score", "EPSS score to compare with, from 0 to 1.", "0.1"),
    score_comparison("epss_score_comparison"),
    score("epss_percentile", "EPSS percentile to compare with, from 0 to 1.", "0.95"),
    score_comparison("epss_percentile_comparison"),
    optional(
        "known_exploited_vulnerability",
        "Match only vulnerabilities that are (true) or are not (false) in the CISA KEV catalog.",
        "true",
        Validator::Boolean,
    ),
    optional(
        "fix_state",
        "Match only vulnerabilities with one of these fix states: fixed, not_fixed, wont_fix, \
         deferred, unknown.",
        "fixed,not_fixed",
        Validator::WordList(FIX_STATES),
    ),
    optional(
        "vex_status",
        "Match only vulnerabilities with one of these VEX statuses: affected, \
         under_investigation, fixed, or none (no VEX statement).",
        "affected,none",
        Validator::WordList(VEX_STATES),
    ),
    optional(
        "only_new",
        "Match only packages that are new or have a different version, compared with the \
         previous image with the same tag.",
        "true",
        Validator::Boolean,
    ),
    optional(
        "inherited_from_base",
        "Match only packages that the base image contains (true) or does not contain (false) \
         with the same version.",
        "false",
        Validator::Boolean,
    ),
    optional(
        "overdue",
        "Match only findings that are (true) or are not (false) past the account's remediation \
         target.",
        "true",
        Validator::Boolean,
    ),
    optional(
        "max_days_since_first_seen",
        "Grace period in days after the finding was first seen in the repository. Rebuilding the \
         image does not restart the period.",
        "30",
        Validator::Integer(0),
    ),
];

const VEX_STATES: &[&str] = &["none", "affected", "under_investigation", "fixed", "not_affected"];

/// Package names and versions.
type Packages<'a> = HashSet<(&'a str, &'a str)>;

/// Returns the value of `inherited_from_base` and the base image's packages. Without a base image,
/// no package counts as inherited.
fn inherited<'a>(rule: &Rule<'a>) -> Result<Option<(bool, Packages<'a>)>, CannotEvaluate> {
    let Some(wanted) = rule.params.flag("inherited_from_base") else { return Ok(None) };
    let base = rule.facts.context.base;
    if wanted && base.is_none() {
        return Err(CannotEvaluate::because(
            "the base image is unknown; add it to the account and evaluate the image on the \
             server",
        ));
    }
    let packages = base.into_iter().flat_map(|sbom| &sbom.packages);
    Ok(Some((wanted, packages.map(|it| (it.name.as_str(), it.version.as_str())).collect())))
}

/// The conditions on when a finding was first seen.
struct AgeFilter<'a> {
    history: &'a dyn FindingHistory,
    overdue: Option<bool>,
    days: Option<i64>,
}

impl<'a> AgeFilter<'a> {
    fn read(rule: &Rule<'a>) -> Result<Option<Self>, CannotEvaluate> {
        let overdue = rule.params.flag("overdue");
        let days = rule.params.integer("max_days_since_first_seen");
        if overdue.is_none() && days.is_none() {
            return Ok(None);
        }
        let history = rule.facts.context.history.ok_or_else(|| {
            CannotEvaluate::because(
                "first-seen times are unknown; add the asset to an account and evaluate it on the \
                 server",
            )
        })?;
        Ok(Some(Self { history, overdue, days }))
    }

    fn matches(&self, rule: &Rule<'_>, finding: &Finding) -> bool {
        let first_seen = self.history.first_seen(finding);
        let is_older = |start: Option<Timestamp>, days| {
            start.is_some_and(|at| super::vulnerabilities::older(rule, at, days))
        };
        let is_overdue = || {
            let start = first_seen.into_iter().chain(self.history.latest_start(finding)).min();
            self.history.target_days(finding).is_some_and(|days| is_older(start, days.into()))
        };

        self.days.is_none_or(|days| is_older(first_seen, days))
            && self.overdue.is_none_or(|wanted| wanted == is_overdue())
    }
}

/// The parsed conditions of a rule.
pub(super) struct VulnerabilityFilter<'a> {
    os: bool,
    non_os: bool,
    comparison: Comparison,
    severity: SeverityRank,
    fix_available: Option<bool>,
    days_since_creation: Option<i64>,
    days_since_fix: Option<i64>,
    age: Option<AgeFilter<'a>>,
    exclude: Option<RuleRegex<'a>>,
    packages: &'a [Package],
    vendor_only: bool,
    ratings: Ratings,
    fix_states: Vec<&'static str>,
    vex_states: Vec<&'static str>,
    /// For `only_new`: the packages of the previous image.
    known: Option<Packages<'a>>,
    /// For `inherited_from_base`: its value and the packages of the base image.
    inherited: Option<(bool, Packages<'a>)>,
}

impl<'a> VulnerabilityFilter<'a> {
    pub(super) fn read(rule: &Rule<'a>) -> Result<Self, CannotEvaluate> {
        let params = &rule.params;
        let class = rule.need(params.word("package_type"), "package_type")?;
        let fix_available = params.flag("fix_available");
        let known = match params.flag("only_new") {
            // Every package in a tag's first image is new.
            Some(true) => Some(rule.previous()?.into_iter().flat_map(|sbom| &sbom.packages)),
            Some(false) | None => None,
        };
        // A rule about exploitation must not skip a vulnerability because it is unrated.
        let is_about_kev = params.flag("known_exploited_vulnerability") == Some(true);
        let is_about_exploits = is_about_kev
            || params.flag("overdue") == Some(true)
            || params.float("epss_score").or(params.float("epss_percentile")).is_some();
        let comparison = match is_about_exploits && params.word("severity").is_none() {
            true => Comparison::GreaterOrEqual,
            false => Comparison::Greater,
        };
        Ok(Self {
            os: class != "non-os",
            non_os: class != "os",
            comparison: params.comparison("severity_comparison").unwrap_or(comparison),
            severity: params.word("severity").and_then(SeverityRank::parse).unwrap_or_default(),
            fix_available,
            days_since_creation: params.integer("max_days_since_creation"),
            days_since_fix: params
                .integer("max_days_since_fix")
                .filter(|_| fix_available == Some(true)),
            age: AgeFilter::read(rule)?,
            exclude: params.regex("package_path_exclude").transpose().map_err(CannotEvaluate)?,
            packages: &rule.facts.sbom.packages,
            vendor_only: params.flag("vendor_only").unwrap_or(!is_about_kev),
            ratings: Ratings::read(params),
            fix_states: params.words("fix_state"),
            vex_states: params.words("vex_status"),
            known: known.map(|all| all.map(|it| (it.name.as_str(), it.version.as_str())).collect()),
            inherited: inherited(rule)?,
        })
    }

    /// Checks all conditions except ages and ratings.
    pub(super) fn matches(&self, finding: &Finding) -> bool {
        let os = finding.package_kind.is_os();
        let fixed = !finding.fix.versions.is_empty();
        let one_of = |words: &[&str], word: &str| words.is_empty() || words.contains(&word);
        let package = (finding.package_name.as_str(), finding.package_version.as_str());
        (if os { self.os } else { self.non_os })
            && self.has_severity(finding)
            && self.fix_available.is_none_or(|wanted| wanted == fixed)
            && !(self.vendor_only && finding.fix.state == FixState::WontFix)
            && one_of(&self.fix_states, fix_word(finding.fix.state))
            && one_of(
                &self.vex_states,
                finding.vex.as_ref().map_or("none", |it| it.status.as_str()),
            )
            && self.known.as_ref().is_none_or(|known| !known.contains(&package))
            && self.inherited.as_ref().is_none_or(|(is_in, base)| base.contains(&package) == *is_in)
            && (os || !self.is_excluded(finding))
    }

    /// An unrated finding that is known exploited matches both as unrated and as critical.
    fn has_severity(&self, finding: &Finding) -> bool {
        let holds = |severity: SeverityRank| self.comparison.holds(severity.cmp(&self.severity));
        holds(finding.severity)
            || finding.severity == SeverityRank::Unknown && holds(finding.ranked_severity())
    }

    /// All copies of a package share one finding, so the pattern must match each of them.
    fn is_excluded(&self, finding: &Finding) -> bool {
        let Some(exclude) = &self.exclude else { return false };
        let package = self.packages.iter().filter(|it| it.id == finding.package).take(1);
        let mut other_copies =
            package.flat_map(|it| it.locations.iter().skip(1)).filter(|it| !it.is_supporting());
        exclude.is_match(&finding.path) && other_copies.all(|it| exclude.is_match(&it.path))
    }

    /// Checks the KEV and score conditions.
    pub(super) fn check_ratings(&self, finding: &Finding, data: Enrichment) -> RatingMatch {
        self.ratings.check(finding, data)
    }

    /// Returns true if the grace periods have passed. An unknown age counts as past the grace
    /// period.
    pub(super) fn is_due(&self, rule: &Rule<'_>, finding: &Finding) -> bool {
        let detected = || rule.facts.detected(finding);
        let is_old = |since: Option<Timestamp>, days: i64| {
            since.is_none_or(|since| super::vulnerabilities::older(rule, since, days))
        };
        // If the feed has no fix date, use the time when the vulnerability was detected.
        let fixed = || finding.fix.available.or_else(detected);
        self.days_since_creation.is_none_or(|days| is_old(detected(), days))
            && self.days_since_fix.is_none_or(|days| is_old(fixed(), days))
            && self.age.as_ref().is_none_or(|age| age.matches(rule, finding))
    }

    /// Returns true if the rule checks due dates that depend on the CISA KEV catalog.
    pub(super) fn has_exploited_target(&self) -> bool {
        self.age
            .as_ref()
            .is_some_and(|age| age.overdue.is_some() && age.history.has_exploited_target())
    }

    /// Formats the scores and age that the rule checks, for the finding's message.
    pub(super) fn notes(&self, rule: &Rule<'_>, finding: &Finding) -> String {
        let day = |time: Timestamp| time.to_string().chars().take(10).collect::<String>();
        let detected = self.days_since_creation.and_then(|_| rule.facts.detected(finding));
        let created = detected.map(|time| format!("(max_days_since_creation={})", day(time)));
        let first_seen = self.age.as_ref().and_then(|age| age.history.first_seen(finding));
        let first_seen = first_seen.map(|time| format!("(first_seen={})", day(time)));
        let by_due_date = self.age.as_ref().filter(|age| age.overdue.is_some());
        let target = by_due_date.and_then(|age| age.history.explain_target(finding));
        let target = target.map(|text| format!("(target={text})"));

        let dates: String = [created, first_seen, target].into_iter().flatten().collect();
        let [nvd, others] = self.ratings.notes(finding);
        format!("{nvd}{dates}{others}")
    }
}

const fn fix_word(state: FixState) -> &'static str {
    match state {
        FixState::Fixed => "fixed",
        FixState::NotFixed => "not_fixed",
        FixState::WontFix => "wont_fix",
        FixState::Deferred => "deferred",
        FixState::Unknown => "unknown",
    }
}
