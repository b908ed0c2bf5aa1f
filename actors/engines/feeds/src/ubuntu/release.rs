//! Parses the data for one Ubuntu release, `oval/com.ubuntu.CODENAME.pkg.json.xz`, which Canonical
//! publishes for its Pro client (<https://github.com/canonical/ubuntu-pro-client>).
//!
//! Unlike the archives, the file has no "will not fix" status, no CVSS vectors and no FIPS builds.

use super::{is_rejected, without_pro};
use crate::json::{self, null_default};
use crate::parse::{Output, ParseError, ReadSeek};
use crate::{limits, record, severity, text, unpack};
use kedge_artifact::advisory::{
    Advisory, Affected, Fix, FixState, Level, Scope, Vulnerability, VulnerabilityStatus,
};
use kedge_artifact::ubuntu;
use kedge_version::Scheme;
use serde::Deserialize;
use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};

/// A string that serde can borrow as a key or inside an option.
#[derive(Deserialize, PartialEq, Eq, PartialOrd, Ord)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

#[derive(Deserialize)]
struct Document<'a> {
    release: String,
    #[serde(borrow)]
    packages: BTreeMap<String, Package<'a>>,
    security_issues: Issues,
}

#[derive(Deserialize)]
struct Package<'a> {
    #[serde(default)]
    source_versions: HashMap<String, Build>,
    #[serde(borrow, default)]
    ubuntu_security_notices: HashMap<String, Status<'a>>,
    #[serde(borrow)]
    cves: BTreeMap<Text<'a>, Status<'a>>,
}

#[derive(Deserialize)]
struct Build {
    #[serde(default, deserialize_with = "null_default")]
    pocket: String,
}

#[derive(Deserialize)]
struct Status<'a> {
    #[serde(borrow)]
    source_fixed_version: Option<Text<'a>>,
    #[serde(borrow, default)]
    status: Cow<'a, str>,
}

#[derive(Deserialize)]
struct Issues {
    cves: HashMap<String, Issue>,
    #[serde(default)]
    usns: HashMap<String, Issue>,
}

/// A CVE or a security notice.
#[derive(Deserialize)]
struct Issue {
    #[serde(default, deserialize_with = "null_default")]
    description: String,
    #[serde(default, deserialize_with = "null_default")]
    published_at: String,
    #[serde(default, deserialize_with = "null_default")]
    ubuntu_priority: String,
}

/// A source package, prepared for building its rows.
struct SourcePackage<'a> {
    name: &'a str,
    package: &'a Package<'a>,
    newest_version: Option<&'a str>,
    /// The earliest notice for each fixed version, with its date.
    notices: HashMap<&'a str, (&'a str, &'a str)>,
}

pub(super) fn parse(
    driver: &str,
    release: &str,
    input: &mut dyn ReadSeek,
    out: &mut Output<'_>,
) -> Result<(), ParseError> {
    let mut plain = unpack::stream(input)?;
    let bytes =
        json::read_all(&mut plain, limits::STREAM_DOCUMENT_BYTES, "document size in bytes")?;
    let document: Document<'_> = serde_json::from_slice(&bytes)?;
    if ubuntu::release(&document.release).as_deref() != Some(release) {
        let found = text::line(&document.release, 40);
        return Err(ParseError::Format(format!("expected Ubuntu {release}, found '{found}'")));
    }

    let issues = &document.security_issues;
    let sources = document.packages.iter().map(|(name, it)| SourcePackage::new(name, it, issues));
    let sources: Vec<SourcePackage<'_>> = sources.collect();
    let mut by_cve: HashMap<&str, Vec<_>> = HashMap::new();
    for source in &sources {
        for (cve, status) in &source.package.cves {
            by_cve.entry(&cve.0).or_default().push((source, status));
        }
    }

    let base = record::distro("ubuntu", release, "");
    let pro = record::distro("ubuntu", release, "esm");
    for (cve, statuses) in BTreeMap::from_iter(by_cve) {
        if !text::is_cve(cve) {
            out.skip("ubuntu_record_unusable", "", "invalid CVE ID");
            continue;
        }

        let vulnerability = vulnerability(driver, cve, issues.cves.get(cve));
        let mut affected = Vec::new();
        for (source, status) in statuses {
            if let Err(message) = source.add_rows(status, &base, &pro, &mut affected) {
                out.skip("ubuntu_status_unusable", cve, message);
            }
        }
        if vulnerability.status == VulnerabilityStatus::Rejected {
            affected.clear();
        }
        out.advisory(Advisory { vulnerability, affected });
    }
    Ok(())
}

fn vulnerability(driver: &str, cve: &str, issue: Option<&Issue>) -> Vulnerability {
    let mut record = record::vulnerability(driver, cve);
    // Ignore files may name the ID that the archives use.
    record.aliases.push(format!("UBUNTU-{cve}"));
    record.references = record::link(&format!("https://ubuntu.com/security/{cve}"));

    let Some(issue) = issue else { return record };
    record.published = issue.published_at.parse().ok();
    record.details = text::truncate(&issue.description, limits::DETAILS_CHARS);
    record.severities.extend(severity::word(&issue.ubuntu_priority, driver));
    if is_rejected(&issue.description) {
        record.status = VulnerabilityStatus::Rejected;
    }
    record
}

fn is_before(a: &str, b: &str) -> bool {
    Scheme::Deb.compare(a, b).is_ok_and(|order| order.is_lt())
}

impl<'a> SourcePackage<'a> {
    fn new(name: &'a str, package: &'a Package<'a>, issues: &'a Issues) -> Self {
        let versions = package.source_versions.keys().map(String::as_str);
        let newest_version = versions.reduce(|a, b| if is_before(a, b) { b } else { a });

        let mut notices = HashMap::new();
        for (id, status) in package.ubuntu_security_notices.iter().filter(|it| text::is_id(it.0)) {
            let Some(version) = &status.source_fixed_version else { continue };
            let date = issues.usns.get(id).map_or("", |notice| &notice.published_at);
            let earliest = notices.entry(version.0.as_ref()).or_insert((date, id.as_str()));
            *earliest = (date, id.as_str()).min(*earliest);
        }

        Self { name, package, newest_version, notices }
    }

    fn add_rows(
        &self,
        status: &Status<'_>,
        base: &Scope,
        pro: &Scope,
        rows: &mut Vec<Affected>,
    ) -> Result<(), String> {
        let version = status.source_fixed_version.as_ref().map(|version| version.0.as_ref());
        let is_valid = version.is_none_or(|version| text::is_word(version, limits::VERSION_CHARS));
        if !is_valid || !text::is_word(self.name, limits::NAME_CHARS) {
            return Err("invalid package name or version".into());
        }

        match (status.status.as_ref(), version) {
            ("not-applicable", _) => {}
            ("not-vulnerable", _) => rows.push(record::unaffected(base, self.name, Level::Source)),
            ("fixed", Some(version)) if self.needs_pro(version) => {
                let row = self.fixed_row(pro, version);
                rows.push(without_pro(&row, row.clone()));
                rows.push(row);
            }
            ("fixed", Some(version)) => rows.push(self.fixed_row(base, version)),
            ("vulnerable" | "unknown" | "fixed", _) => {
                rows.push(record::open(base, self.name, Level::Source, FixState::NotFixed));
            }
            (other, _) => return Err(format!("unknown status '{}'", text::line(other, 40))),
        }
        Ok(())
    }

    fn needs_pro(&self, version: &str) -> bool {
        match self.package.source_versions.get(version) {
            Some(build) => build.pocket.starts_with("esm"),
            None => version.contains("+esm") || version.contains("~esm"),
        }
    }

    fn fixed_row(&self, scope: &Scope, version: &str) -> Affected {
        let mut row = record::fixed(scope, self.name, Level::Source, version);
        if let Some((date, notice)) = self.notices.get(version) {
            row.fix.advisory = (*notice).to_owned();
            row.fix.available = date.parse().ok();
        } else if self.newest_version.is_some_and(|newest| is_before(newest, version)) {
            // The file lists a pending fix before it can be installed.
            row.fix = Fix { state: FixState::NotFixed, ..Fix::default() };
        }
        row
    }
}
