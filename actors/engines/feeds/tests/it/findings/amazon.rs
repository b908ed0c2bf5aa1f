//! Amazon Linux has several kernel series in one release.

use super::{CLEAN, Document, dataset, findings, rpm};

pub(super) const AL2023: &str = "al2023/core/mirrors/latest/x86_64/mirror.list";

/// Returns a repository with one erratum, which fixes the packages in release 2 of `version`.
pub(super) fn repository(path: &'static str, packages: &[&str], version: &str) -> Document {
    let (epoch, version) = version.split_once(':').unwrap_or(("0", version));
    let package = |name: &&str| {
        format!(
            r#"<package name="{name}" epoch="{epoch}" version="{version}" release="2" arch="x86_64"/>"#
        )
    };
    let packages: String = packages.iter().map(package).collect();

    let errata = format!(
        r#"<updates><update type="security" status="final"><id>ALAS-2030-1</id>
        <severity>important</severity><pkglist><collection>{packages}</collection></pkglist>
        </update></updates>"#
    );
    ("amazon", path, errata.into_bytes())
}

#[test]
fn a_fix_for_one_kernel_series_does_not_apply_to_the_tools_of_another() {
    let data = dataset(&[repository(AL2023, &["kernel6.12", "bpftool"], "6.12.20")]);
    let tool = |version| findings(&data, "amzn:2023", rpm("bpftool", version, ""));

    assert_eq!(tool("6.12.19-1"), ["ALAS-2030-1 high 0:6.12.20-2"]);
    assert_eq!(tool("6.1.130-1"), CLEAN);
}

#[test]
fn a_kernel_series_spans_both_epochs() {
    let data = dataset(&[repository(AL2023, &["kernel6.12", "bpftool"], "1:6.12.35")]);
    let tool = |version| findings(&data, "amzn:2023", rpm("bpftool", version, ""));

    assert_eq!(tool("0:6.12.20-1"), ["ALAS-2030-1 high 1:6.12.35-2"]);
    assert_eq!(tool("1:6.12.31-1"), ["ALAS-2030-1 high 1:6.12.35-2"]);
    assert_eq!(tool("1:6.1.150-1"), CLEAN);
}

#[test]
fn a_fix_for_the_default_kernel_applies_to_all_older_versions() {
    let data = dataset(&[repository(AL2023, &["kernel", "bpftool"], "6.1.130")]);

    let tool = findings(&data, "amzn:2023", rpm("bpftool", "5.15.0-1", ""));
    assert_eq!(tool, ["ALAS-2030-1 high 0:6.1.130-2"]);
}

#[test]
fn a_package_that_names_only_the_build_system_is_amazons() {
    let data = dataset(&[repository(AL2023, &["widget"], "1.0")]);

    for (version, count) in [("1.0-1.amzn2023", 1), ("1.0-1.other", 0)] {
        let vendor = "Koji".to_owned();
        let details =
            kedge_artifact::package::PackageDetails::Rpm { epoch: None, module: None, vendor };
        let package = kedge_artifact::package::Package { details, ..rpm("widget", version, "") };

        assert_eq!(super::scan(&data, "amzn:2023", package).findings.len(), count);
    }
}
