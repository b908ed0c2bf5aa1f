//! Conda's packages are matched with PyPI's advisories, or as native products.

use super::products::{analysis, nvd_record};
use super::{dataset, gaps, osv_archive, osv_record, package, scan};
use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::problem::PRODUCT_UNKNOWN;
use kedge_feeds::dataset::Dataset;
use serde_json::json;

fn conda(name: &str, build: &str) -> Package {
    let qualifier = if build.is_empty() { String::new() } else { format!("?build={build}") };
    Package {
        purl: format!("pkg:conda/{name}@1.0{qualifier}"),
        ..package(PackageKind::Conda, name, "1.0")
    }
}

fn native() -> super::Document {
    nvd_record(json!({"configurations": analysis("libexpat_project:libexpat", &[("", "2.0")])}))
}

fn data() -> Dataset {
    let names = [
        ("PYSEC-1", "jinja2"),
        ("PYSEC-2", "torch"),
        ("PYSEC-3", "redis"),
        ("MAL-2030-4", "libgcc"),
    ];
    let records = names.map(|(id, name)| osv_record(id, "PyPI", name, "2.0"));
    dataset(&[("osv", "PyPI/all.zip", osv_archive(&records)), native()])
}

#[test]
fn a_package_gets_the_advisories_of_its_own_project() {
    let data = data();

    for (name, build, expected) in [
        ("jinja2", "pyhd8ed1ab_1", "PYSEC-1"),
        ("jinja2", "", "PYSEC-1"),
        ("pytorch", "cpu_mkl_py312_h1_100", "PYSEC-2"),
        ("redis-py", "", "PYSEC-3"),
        ("libexpat", "h5888daf_0", super::CVE),
        ("redis", "", ""),
        ("torch", "h5888daf_0", ""),
        ("libgcc", "", ""),
    ] {
        let matches = scan(&data, "", conda(name, build));

        let ids: String = matches.findings.iter().map(|finding| &*finding.vulnerability).collect();
        assert_eq!(ids, expected, "{name} {build}");
    }
}

#[test]
fn a_python_project_without_data_from_pypi_is_a_gap() {
    let matches = scan(&dataset(&[native()]), "", conda("jinja2", ""));

    assert_eq!(gaps(&matches), ["advisory_data_missing"]);
}

#[test]
fn a_guessed_name_that_no_feed_has_is_a_remark() {
    let data = data();

    for (name, build, expected) in [
        ("libshop", "h1_0", true),
        ("zstd", "h1_0", false),
        ("jinja2", "", false),
        ("python-shop", "py_0", true),
    ] {
        let matches = scan(&data, "", conda(name, build));

        assert_eq!(
            matches.problems.iter().any(|it| it.code == PRODUCT_UNKNOWN),
            expected,
            "{name}"
        );
        assert_eq!(gaps(&matches), [""; 0]);
    }
}

#[test]
fn a_client_is_not_the_server_of_the_same_name() {
    let server = json!({"configurations": analysis("elastic:elasticsearch", &[("", "2.0")])});
    let client = osv_record("PYSEC-5", "PyPI", "elasticsearch", "2.0");
    let data = dataset(&[("osv", "PyPI/all.zip", osv_archive(&[client])), nvd_record(server)]);

    for (build, expected) in [("", "PYSEC-5"), ("pyhd8ed1ab_0", "PYSEC-5"), ("h1_0", super::CVE)] {
        let matches = scan(&data, "", conda("elasticsearch", build));

        let ids: String = matches.findings.iter().map(|finding| &*finding.vulnerability).collect();
        assert_eq!(ids, expected, "{build}");
        assert_eq!(matches.coverage.len(), 1);
    }
}
