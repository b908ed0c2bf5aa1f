//! Checks advisory data against the known answers in `data/probes.txt`.
//!
//! A feed can change its meaning and still parse without a skipped record. Only a result shows that.

use crate::{MatchOptions, blank, distro, find_matches, support};
use kedge_artifact::advisory::{AdvisorySource, Scope, SeverityRank};
use kedge_artifact::distro::Distro;
use kedge_artifact::package::{Package, PackageDetails, PackageKind};
use kedge_artifact::sbom::Sbom;
use kedge_artifact::time::Timestamp;
use std::collections::BTreeSet;

const TABLE: &str = include_str!("../data/probes.txt");

#[derive(Debug, Default)]
pub struct Report {
    pub passed_count: usize,
    /// Each message names the feed and the wrong result.
    pub failures: Vec<String>,
    /// The given feeds for which no probe ran.
    pub unchecked: BTreeSet<String>,
}

struct Probe {
    feed: &'static str,
    answer: Answer,
}

enum Answer {
    Fix(KnownFix),
    End(KnownEnd),
    Exploited(&'static str),
    Scored(&'static str),
    /// The table gives the reason.
    None,
}

struct KnownFix {
    scope: Scope,
    kind: PackageKind,
    package: &'static str,
    cve: &'static str,
    vulnerable: &'static str,
    fixed: &'static str,
    severity_min: SeverityRank,
    /// From this time on, the feed may drop the release.
    optional_from: Option<Timestamp>,
}

struct KnownEnd {
    scope: Scope,
    kind: PackageKind,
    supported: Timestamp,
    ended: Timestamp,
}

/// Runs the probes of `feeds`, whose complete public data must be in `source`.
#[must_use]
pub fn run(source: &dyn AdvisorySource, feeds: &BTreeSet<String>, now: Timestamp) -> Report {
    let mut report = Report { unchecked: feeds.clone(), ..Report::default() };

    for Probe { feed, answer } in probes().filter(|probe| feeds.contains(probe.feed)) {
        let result = match answer {
            Answer::Fix(fix) if fix.applies(source, feeds, now) => fix.check(source, feed),
            Answer::Fix(_) | Answer::None => continue,
            Answer::End(end) => end.check(source),
            Answer::Exploited(cve) => {
                source.kev(cve).map(drop).ok_or_else(|| format!("{cve} is not listed"))
            }
            Answer::Scored(cve) => {
                source.epss(cve).map(drop).ok_or_else(|| format!("{cve} has no score"))
            }
        };

        report.unchecked.remove(feed);
        match result {
            Ok(()) => report.passed_count += 1,
            Err(message) => report.failures.push(format!("feed {feed}: {message}")),
        }
    }
    report
}

/// Returns the feeds that have a probe, or a stated reason for having none.
#[must_use]
pub fn listed_feeds() -> BTreeSet<&'static str> {
    probes().map(|probe| probe.feed).collect()
}

fn probes() -> impl Iterator<Item = Probe> {
    let lines = TABLE.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| parse(line).expect("the tests parse every line of the table"))
}

fn parse(line: &'static str) -> Option<Probe> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let (feed, fields) = words.split_first()?;
    let kind_of = |name: &str| PackageKind::ALL.iter().copied().find(|it| it.as_str() == name);

    let answer = match *fields {
        ["fix", scope, kind, package, cve, vulnerable, fixed, severity, year] => {
            Answer::Fix(KnownFix {
                scope: Scope::of_label(scope),
                kind: kind_of(kind)?,
                package,
                cve,
                vulnerable,
                fixed,
                severity_min: match severity {
                    "-" => SeverityRank::Unknown,
                    name => SeverityRank::ALL
                        .into_iter()
                        .find(|rank| rank.as_str().eq_ignore_ascii_case(name))?,
                },
                optional_from: match year {
                    "-" => None,
                    year => Some(format!("{year}-01-01").parse().ok()?),
                },
            })
        }
        ["end", scope, kind, supported, ended] => Answer::End(KnownEnd {
            scope: Scope::of_label(scope),
            kind: kind_of(kind)?,
            supported: supported.parse().ok()?,
            ended: ended.parse().ok()?,
        }),
        ["exploited", cve] => Answer::Exploited(cve),
        ["scored", cve] => Answer::Scored(cve),
        ["none", _, ..] => Answer::None,
        _ => return None,
    };
    Some(Probe { feed, answer })
}

impl KnownFix {
    fn applies(
        &self,
        source: &dyn AdvisorySource,
        feeds: &BTreeSet<String>,
        now: Timestamp,
    ) -> bool {
        // The overrides are matched only together with NVD.
        if self.scope == Scope::Cpe {
            return feeds.contains("nvd");
        }

        // Debian's advisory lists are matched only when the tracker's download has finished.
        if source.pending_feed(&self.scope).is_some() {
            return false;
        }

        let is_dropped = source.coverage(&self.scope).is_none() || source.is_retired(&self.scope);
        !is_dropped || self.optional_from.is_none_or(|time| now < time)
    }

    fn check(&self, source: &dyn AdvisorySource, feed: &str) -> Result<(), String> {
        let Self { package, cve, vulnerable, fixed, .. } = self;
        let scope = self.scope.label();

        // Another feed with the same finding must not hide the loss of this feed's data.
        let rows = source.rows(&self.scope, package).map_err(|error| error.to_string())?;
        if !rows.iter().any(|row| row.vulnerability.driver == feed) {
            return Err(format!("there are no advisories for {package} in {scope}"));
        }

        let subject = format!("{package} {vulnerable} in {scope}");
        let severity = self
            .reported_severity(source, vulnerable)
            .ok_or_else(|| format!("{cve} is not reported for {subject}"))?;
        if severity == SeverityRank::Negligible || severity < self.severity_min {
            let severity = severity.as_str().to_ascii_lowercase();
            return Err(format!("{cve} is rated too low ({severity}) for {subject}"));
        }

        if self.reported_severity(source, fixed).is_some() {
            return Err(format!("{cve} is reported for the fixed {package} {fixed} in {scope}"));
        }
        Ok(())
    }

    fn reported_severity(
        &self,
        source: &dyn AdvisorySource,
        version: &str,
    ) -> Option<SeverityRank> {
        let sbom = sbom(&self.scope, self.kind, self.package, version);
        let matches = find_matches(&sbom, source, &MatchOptions::default());

        let findings = matches.findings.iter().filter(|finding| finding.is_about(self.cve));
        findings.map(|finding| finding.severity).max()
    }
}

impl KnownEnd {
    /// Checks the dates and not the gap, which a release also gets when its tracker drops it.
    fn check(&self, source: &dyn AdvisorySource) -> Result<(), String> {
        let sbom = sbom(&self.scope, self.kind, "bash", "1");
        let release = distro::choose(&sbom, source, &MatchOptions::default(), &mut Vec::new());
        let has_ended =
            |time| release.as_ref().is_some_and(|it| support::has_ended(it, Some(time)));

        let scope = self.scope.label();
        if has_ended(self.supported) {
            return Err(format!("the end of life of {scope} is too early"));
        }
        if !has_ended(self.ended) {
            return Err(format!("the end of life of {scope} is missing or too late"));
        }
        Ok(())
    }
}

/// Returns an SBOM with one package that is looked up in `scope`.
fn sbom(scope: &Scope, kind: PackageKind, name: &str, version: &str) -> Sbom {
    let mut distro = None;
    let mut details = PackageDetails::None;
    match scope {
        Scope::Distro { id, version: release, .. } => {
            distro = Some(Distro {
                id: id.clone(),
                version_id: release.clone(),
                // Debian's `sid` has no number.
                codename: release.clone(),
                ..Distro::default()
            });
        }
        Scope::Cpe => {
            let cpes = vec![format!("cpe:2.3:a:{name}:{version}:*:*:*:*:*:*:*")];
            details = PackageDetails::Program { evidence: String::new(), cpes };
        }
        Scope::Ecosystem { .. } => {}
    }

    blank::sbom(distro, vec![Package { details, ..blank::package(kind, name, version) }])
}
