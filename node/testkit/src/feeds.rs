//! A feed mirror directory with a few test advisories.

use serde_json::json;
use std::fs;
use std::path::Path;

pub const KEV_PATH: &str =
    "www.cisa.gov/sites/default/files/feeds/known_exploited_vulnerabilities.json";

pub const END_OF_LIFE_PATH: &str = "endoflife.date/api/v1/products/full";

/// The feed `eol`. Without it, the built-in dates would end the releases in the tests one day.
pub const END_OF_LIFE: &str =
    r#"{"result": [{"name": "debian", "releases": [{"name": "12", "eolFrom": "2099-01-01"}]}]}"#;

pub const OVERRIDES_PATH: &str =
    "github.com/anchore/nvd-data-overrides/archive/refs/heads/main.tar.gz";

/// The feed `nvd-overrides`, with a record that changes nothing. A mirror with NVD needs it.
pub const OVERRIDES: &str =
    r#"{"_annotation": {"cve_id": "CVE-2030-9999"}, "cve": {"configurations": []}}"#;

/// Writes the mirror: Debian's tracker with three openssl issues (fixed, unfixed and fixed long
/// ago), one PyPI advisory, KEV and end-of-life dates.
pub fn write(mirror: &Path) {
    let debian = json!({
        "openssl": {
            "CVE-2030-0001": {
                "description": "an issue fixed in bookworm",
                "scope": "remote",
                "releases": {"bookworm": {
                    "status": "resolved", "fixed_version": "3.0.11-1", "urgency": "high",
                    "repositories": {"bookworm": "3.0.11-1"}}}
            },
            "CVE-2030-0002": {
                "description": "an issue without a fix",
                "releases": {"bookworm": {
                    "status": "open", "urgency": "medium",
                    "repositories": {"bookworm": "3.0.11-1"}}}
            },
            "CVE-2030-0003": {
                "description": "fixed long ago",
                "releases": {"bookworm": {
                    "status": "resolved", "fixed_version": "1.1.0-1", "urgency": "low",
                    "repositories": {"bookworm": "3.0.11-1"}}}
            }
        }
    });
    put(mirror, "security-tracker.debian.org/tracker/data/json", &debian.to_string());
    let record = json!({
        "schema_version": "1.6.0",
        "id": "PYSEC-2030-1",
        "modified": "2030-01-02T00:00:00Z",
        "published": "2030-01-01T00:00:00Z",
        "aliases": ["CVE-2030-0100"],
        "summary": "a django issue",
        "details": "made for tests",
        "affected": [{
            "package": {"ecosystem": "PyPI", "name": "django"},
            "ranges": [{"type": "ECOSYSTEM", "events": [{"introduced": "3.0"}, {"fixed": "3.2.5"}]}]
        }],
        "severity": [{"type": "CVSS_V3", "score": "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:H/I:H/A:H"}]
    });
    let folder = "osv-vulnerabilities.storage.googleapis.com/PyPI";
    put(mirror, &format!("{folder}/PYSEC-2030-1.json"), &record.to_string());
    let kev = json!({
        "title": "catalogue", "catalogVersion": "2030.01.01", "dateReleased": "2030-01-01T00:00:00Z",
        "count": 1,
        "vulnerabilities": [{
            "cveID": "CVE-2030-0001", "vendorProject": "openssl", "product": "openssl",
            "vulnerabilityName": "x", "dateAdded": "2030-01-01", "shortDescription": "x",
            "requiredAction": "update", "dueDate": "2030-02-01", "knownRansomwareCampaignUse": "Known",
            "notes": "", "cwes": []
        }]
    });
    put(mirror, KEV_PATH, &kev.to_string());
    put(mirror, END_OF_LIFE_PATH, END_OF_LIFE);
}

pub fn put(mirror: &Path, path: &str, content: &str) {
    let path = mirror.join(path);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, content).unwrap();
}
