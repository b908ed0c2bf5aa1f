//! Helpers that the distribution parsers use to build records and rows.

use crate::{limits, text};
use kedge_artifact::advisory::{
    Advisory, Affected, Fix, FixState, Level, Link, Qualifiers, Range, RangeKind, Scope, Severity,
    Ssvc, Verdict, Vulnerability, VulnerabilityStatus,
};

/// Returns the scope for a distribution release or one of its support channels.
pub(crate) fn distro(id: &str, version: &str, channel: &str) -> Scope {
    Scope::Distro { id: id.into(), version: version.into(), channel: channel.into() }
}

/// Returns true if the text is a valid release. A release becomes part of a key and is displayed to
/// users.
pub(crate) fn is_release(version: &str) -> bool {
    !version.is_empty()
        && version.len() <= 20
        && version.chars().all(|c| c.is_ascii_alphanumeric() || c == '.')
}

/// Creates a record with only an ID.
pub(crate) fn vulnerability(driver: &str, id: impl Into<String>) -> Vulnerability {
    Vulnerability {
        id: id.into(),
        driver: driver.into(),
        aliases: Vec::new(),
        upstream: Vec::new(),
        status: VulnerabilityStatus::Active,
        published: None,
        modified: None,
        withdrawn: None,
        summary: String::new(),
        details: String::new(),
        cwes: Vec::new(),
        ssvc: Ssvc::default(),
        references: Vec::new(),
        severities: Vec::new(),
    }
}

/// Returns the advisory link, or no links if the URL is invalid.
pub(crate) fn link(url: &str) -> Vec<Link> {
    text::link(url, "ADVISORY").into_iter().collect()
}

/// Returns the CVE IDs in `ids`, in order and without duplicates.
pub(crate) fn cves<'a>(ids: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    let mut found: Vec<String> = Vec::new();
    for id in ids.into_iter().map(str::trim).filter(|id| text::is_cve(id)) {
        if found.len() < limits::IDS && !found.iter().any(|known| known == id) {
            found.push(id.to_owned());
        }
    }
    found
}

/// Returns the distinct CVE IDs that appear in a text.
pub(crate) fn cves_in(text: &str) -> Vec<String> {
    cves(text.split(|c: char| !c.is_ascii_alphanumeric() && c != '-'))
}

/// Returns the range of versions before `fixed`, or of all versions if it is `None`.
pub(crate) fn until(fixed: Option<&str>) -> Range {
    let fixed = fixed.map(Into::into);
    Range { kind: RangeKind::Ecosystem, introduced: None, fixed, last_affected: None }
}

/// Creates a row in which every version is affected, with the vendor's fix `state`.
pub(crate) fn open(scope: &Scope, package: &str, level: Level, state: FixState) -> Affected {
    Affected {
        scope: scope.clone(),
        package: package.into(),
        level,
        verdict: Verdict::Affected,
        ranges: vec![until(None)],
        versions: Vec::new(),
        qualifiers: Qualifiers::default(),
        fix: Fix { state, ..Fix::default() },
    }
}

/// Creates a row in which versions before `version` are affected.
pub(crate) fn fixed(scope: &Scope, package: &str, level: Level, version: &str) -> Affected {
    let mut row = open(scope, package, level, FixState::Fixed);
    row.ranges = vec![until(Some(version))];
    row.fix.versions = vec![version.into()];
    row
}

/// Creates a row that marks every version as not affected.
pub(crate) fn unaffected(scope: &Scope, package: &str, level: Level) -> Affected {
    let mut row = open(scope, package, level, FixState::Unknown);
    row.verdict = Verdict::Unaffected;
    row.ranges = Vec::new();
    row
}

/// Returns one record for each distinct list of ratings. A vendor rates a package in a release, but
/// ratings are stored per record. "Not affected" rows need no rating and join the first record.
pub(crate) fn split_by_rating(
    vulnerability: Vulnerability,
    rows: Vec<(Vec<Severity>, Affected)>,
) -> Vec<Advisory> {
    let is_rated = |(_, row): &&(Vec<Severity>, Affected)| row.verdict != Verdict::Unaffected;
    let Some((first, _)) = rows.iter().find(is_rated).or(rows.first()) else { return Vec::new() };
    let vulnerability = Vulnerability { severities: first.clone(), ..vulnerability };
    let mut records = vec![Advisory { vulnerability, affected: Vec::new() }];

    for (severities, row) in rows {
        let fits = |record: &&mut Advisory| {
            row.verdict == Verdict::Unaffected || record.vulnerability.severities == severities
        };
        if let Some(record) = records.iter_mut().find(fits) {
            record.affected.push(row);
        } else {
            let vulnerability = Vulnerability { severities, ..records[0].vulnerability.clone() };
            records.push(Advisory { vulnerability, affected: vec![row] });
        }
    }
    records
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cve_ids_in_prose() {
        let text =
            "CVE-2030-0001 libxml2: x (CVE-2030-0002), see CVE-2030-0001; CVE-2030-1 and XCVE";
        assert_eq!(cves_in(text), ["CVE-2030-0001", "CVE-2030-0002"]);
    }

    #[test]
    fn only_web_links() {
        assert_eq!(link("https://a.example/x").len(), 1);
        assert!(link("javascript:alert(1)").is_empty() && link("").is_empty());
    }
}
