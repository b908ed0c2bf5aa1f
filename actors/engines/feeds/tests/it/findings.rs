//! Follows documents in the upstreams' formats through the dataset to their findings.

mod amazon;
mod chainguard;
mod conda;
mod debian;
mod errata;
mod go;
mod hardened;
mod oracle;
mod photon;
mod products;
mod ratings;
mod red_hat;
mod releases;
mod ruby;
mod sources;
mod ubuntu;
mod windows;

use crate::support::{Builder, add, open, zip};
use kedge_artifact::advisory::FixState;
use kedge_artifact::distro::Distro;
use kedge_artifact::finding::{Finding, Matches};
use kedge_artifact::package::{Package, PackageDetails, PackageKind, SourcePackage};
use kedge_artifact::time::Timestamp;
use kedge_feeds::dataset::Dataset;
use kedge_matcher::blank::{package, sbom};
use kedge_matcher::{MatchOptions, find_matches};
use serde_json::{Value, json};

const CVE: &str = "CVE-2030-0001";
const CRITICAL: &str = "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:H/I:H/A:H";
const MEDIUM: &str = "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:L/I:N/A:N";
const CLEAN: [&str; 0] = [];

/// Feed name, document name and content.
type Document = (&'static str, &'static str, Vec<u8>);

fn dataset(documents: &[Document]) -> Dataset {
    let mut builder = Builder::new(Vec::new()).unwrap();
    for (driver, document, bytes) in documents {
        add(&mut builder, driver, document, bytes, 5);
    }
    open(builder.finish(Timestamp(9)).unwrap().0)
}

fn encode(value: &Value) -> Vec<u8> {
    serde_json::to_vec(value).unwrap()
}

/// Returns an OSV record in which the versions before `fixed` are affected.
fn osv_record(id: &str, ecosystem: &str, package: &str, fixed: &str) -> Value {
    let events = json!([{"introduced": "0"}, {"fixed": fixed}]);
    json!({"id": id, "affected": [{
        "package": {"ecosystem": ecosystem, "name": package},
        "ranges": [{"type": "ECOSYSTEM", "events": events}],
    }]})
}

fn osv_archive(records: &[Value]) -> Vec<u8> {
    let member = |it: &Value| (format!("{}.json", it["id"].as_str().unwrap()), encode(it));
    let members: Vec<_> = records.iter().map(member).collect();
    zip(&members.iter().map(|(name, bytes)| (name.as_str(), bytes.as_slice())).collect::<Vec<_>>())
}

/// Returns NVD's record for [`CVE`].
fn nvd(vector: &str) -> Document {
    let rating = json!({"source": "nvd@nist.gov", "cvssData": {"vectorString": vector}});
    let item = json!({"cve": {"id": CVE, "metrics": {"cvssMetricV31": [rating]}}});
    let page =
        json!({"resultsPerPage": 1, "startIndex": 0, "totalResults": 1, "vulnerabilities": [item]});
    ("nvd", "rest/json/cves/2.0", encode(&page))
}

fn deb(name: &str, version: &str) -> Package {
    package(PackageKind::Deb, name, version)
}

/// Returns a binary package of the source package `widget`. `module` is its label, or empty.
fn rpm(name: &str, version: &str, module: &str) -> Package {
    let module = Some(module.to_owned());
    Package {
        architecture: Some("x86_64".into()),
        source: Some(SourcePackage { name: "widget".into(), version: Some(version.into()) }),
        details: PackageDetails::Rpm { epoch: None, module, vendor: String::new() },
        ..package(PackageKind::Rpm, name, version)
    }
}

/// `release` is `debian:13`, `debian:trixie`, or empty for no distribution.
fn scan_with(data: &Dataset, release: &str, package: Package, options: &MatchOptions) -> Matches {
    let distro = release.split_once(':').map(|(id, release)| {
        let mut distro = Distro { id: id.into(), ..Distro::default() };
        if release.contains(|c: char| c.is_ascii_digit()) {
            distro.version_id = release.into();
        } else {
            distro.codename = release.into();
        }
        distro
    });

    find_matches(&sbom(distro, vec![package]), data, options)
}

fn scan(data: &Dataset, release: &str, package: Package) -> Matches {
    scan_with(data, release, package, &MatchOptions::default())
}

fn scan_by_cve(data: &Dataset, release: &str, package: Package) -> Matches {
    scan_with(data, release, package, &MatchOptions { by_cve: true, ..MatchOptions::default() })
}

/// Returns the ID, the severity and the fix of each finding. Panics if the package had no data, so
/// that a gap cannot pass for a clean result.
fn lines(matches: &Matches) -> Vec<String> {
    assert!(matches.coverage.iter().all(|it| it.fetched.is_some()), "{:?}", matches.problems);

    let line = |finding: &Finding| {
        let fix = match (finding.fix.state, finding.fix.versions.first()) {
            (FixState::Fixed, Some(version)) => version.clone(),
            (state, _) => format!("{state:?}"),
        };
        format!("{} {} {fix}", finding.vulnerability, finding.severity.as_str())
    };
    matches.findings.iter().map(line).collect()
}

fn findings(data: &Dataset, release: &str, package: Package) -> Vec<String> {
    lines(&scan(data, release, package))
}

fn gaps(matches: &Matches) -> Vec<&str> {
    let gaps = matches.problems.iter().filter(|problem| problem.is_gap());
    gaps.map(|problem| problem.code.as_str()).collect()
}
