//! CVEs that NVD has rejected while other feeds still list them.

use kedge_artifact::advisory::VulnerabilityStatus::Rejected;
use kedge_artifact::package::PackageKind::Deb;

use crate::fixture::*;

#[test]
fn a_finding_is_suppressed_when_all_its_cves_are_rejected() {
    let rejected = |id: &str, driver: &str| {
        row("cpe", "a:b", id).status(Rejected).edit(|record, _| record.driver = driver.into())
    };
    let feed = feed(vec![
        row("debian:12", "x", "CVE-1"),
        row("debian:12", "x", "CVE-2"),
        row("debian:12", "x", "DSA-1").upstream(&["CVE-1", "CVE-3"]),
        rejected("CVE-1", "nvd"),
        rejected("CVE-2", "ubuntu"),
    ]);
    let result = matches(distro("debian", "12"), vec![package(Deb, "x", "1-1")], &feed);
    assert_eq!(found(&result), ["CVE-2 x", "DSA-1 x"]);
    assert_eq!(suppressed(&result), ["rejected CVE-1 x"]);
}
