//! The streams of Amazon Linux 2 extras.

use crate::support::{advisories, gzip, read, tar};
use kedge_feeds::source::AMAZON_EXTRAS;

fn updateinfo(package: &str, versions: &[&str]) -> Vec<u8> {
    let update = |version: &&str| {
        format!(
            "<update type=\"security\"><id>ALAS2X-{version}</id><pkglist><collection><package \
             arch=\"x86_64\" epoch=\"1\" name=\"{package}\" release=\"1.amzn2\" version=\"{version}\"/>\
             </collection></pkglist></update>"
        )
    };
    gzip(
        format!("<updates>{}</updates>", versions.iter().map(update).collect::<String>())
            .as_bytes(),
    )
}

#[test]
fn a_fix_applies_only_to_the_stream_of_its_topic() {
    let archive = tar(&[
        ("php7.4.updateinfo", &updateinfo("php", &["7.4.33"])),
        ("php8.1.updateinfo", &updateinfo("php", &["8.1.31"])),
        ("lamp-mariadb10.2-php7.2.updateinfo", &updateinfo("php", &["7.2.34"])),
        ("postgresql14.updateinfo", &updateinfo("postgresql", &["14.8"])),
        ("docker.updateinfo", &updateinfo("docker", &["25.0.3", "20.10.7"])),
        ("nginx1.updateinfo", &updateinfo("nginx", &["1.20.1", "1.22.1"])),
        ("kernel-ng.updateinfo", &updateinfo("kernel", &["4.19.84", "5.10.9"])),
        ("kernel-5.4.updateinfo", &updateinfo("kernel", &["5.4.250"])),
    ]);
    let (errata, _) = advisories("amazon", AMAZON_EXTRAS, &archive);
    let ranges = errata.iter().flat_map(|erratum| &erratum.affected).flat_map(|row| &row.ranges);
    let found: Vec<String> = ranges
        .map(|it| format!("{} {}", it.introduced.as_ref().unwrap(), it.fixed.as_ref().unwrap()))
        .collect();
    let expected = [
        ("7.4", "7.4.33"),
        ("8.1", "8.1.31"),
        ("7.2", "7.2.34"),
        ("14", "14.8"),
        ("20.10", "25.0.3"),
        ("20.10", "20.10.7"),
        ("1.20", "1.20.1"),
        ("1.20", "1.22.1"),
        ("4.19", "4.19.84"),
        ("5.10", "5.10.9"),
        ("5.4", "5.4.250"),
    ];
    assert_eq!(found, expected.map(|(start, fix)| format!("1:{start}-0 1:{fix}-1.amzn2")));
}

#[test]
fn a_truncated_topic_fails_the_document() {
    let archive = tar(&[
        ("docker.updateinfo", &updateinfo("docker", &["25.0.3"])),
        ("php8.1.updateinfo", b"<updates><update type=\"security\">"),
    ]);
    let error = read("amazon", AMAZON_EXTRAS, &archive).unwrap_err().to_string();
    assert!(error.contains("topic php8.1"), "{error}");
}
