//! Searches of the vulnerability data by package version.

use kedge_testkit::node::TestNode;

#[tokio::test]
async fn a_version_selects_the_records_that_affect_it() {
    let node = TestNode::start().await;
    node.sync_feeds().await;

    for (version, is_affected) in [("3.1.7", true), ("3.2.5", false), ("2.2", false)] {
        let query =
            format!("id=PYSEC-2030-1&affected_package=django&affected_package_version={version}");
        let found = node.admin.get(&format!("/v2/query/vulnerabilities?{query}")).await.ok();
        assert_eq!(found["vulnerabilities"][0].is_object(), is_affected, "{version}: {found}");
    }
}

#[tokio::test]
async fn a_package_url_selects_by_type_and_version() {
    let node = TestNode::start().await;
    node.sync_feeds().await;

    let known = ["PYSEC-2030-1", "CVE-2030-0001", "CVE-2030-0002", "CVE-2030-0003"];
    for (purl, expected) in [
        ("pkg:pypi/django", &known[..1]),
        ("pkg:pypi/django@3.1.7", &known[..1]),
        ("pkg:pypi/django@3.2.5", &[]),
        ("pkg:npm/django", &[]),
        ("pkg:deb/debian/openssl@3.0.9-1", &known[1..3]),
        ("pkg:deb/debian/openssl@3.0.11-1", &known[2..3]),
        ("pkg:apk/alpine/openssl", &[]),
    ] {
        let found = node.admin.get(&format!("/kedge/v1/vulnerabilities?purl={purl}")).await.ok();
        let ids: Vec<&str> =
            known.into_iter().filter(|id| found.to_string().contains(id)).collect();
        assert_eq!(ids, expected, "{purl}");
    }
}
