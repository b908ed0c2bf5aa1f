//! Parts of documents that must not become findings.

use super::{CLEAN, dataset, encode, findings, osv_record, rpm};
use crate::support::{advisories, gzip, tar};
use kedge_feeds::dataset::Dataset;

#[test]
fn bitnami_configuration_files_are_not_records() {
    let record = encode(&osv_record("BIT-widget-2030-1", "Bitnami", "widget", "1.0.1"));
    let archive = gzip(&tar(&[
        ("vulndb-main/config/components/widget.json", br#"{"name": "widget"}"#),
        ("vulndb-main/data/widget/BIT-widget-2030-1.json", &record),
    ]));

    let (records, report) = advisories("bitnami", "archive/refs/heads/main.tar.gz", &archive);
    assert_eq!(records.len(), 1);
    assert_eq!(report.skipped, 0);
    assert_eq!(report.problems, []);
}

/// A definition for the package `widget`: its `patchable` value, and the operation and version of
/// each test.
type Definition<'a> = (&'a str, &'a [(&'a str, &'a str)]);

fn mariner(definitions: &[Definition<'_>]) -> Dataset {
    let mut body = String::new();
    let mut tests = String::new();
    let mut states = String::new();
    for (i, (patchable, conditions)) in definitions.iter().enumerate() {
        body += &format!(
            r#"<definition id="def:{i}"><metadata><reference ref_id="CVE-2030-0001" source="CVE"/>
            <patchable>{patchable}</patchable><severity>High</severity></metadata><criteria>"#
        );
        for (j, (operation, version)) in conditions.iter().enumerate() {
            body += &format!(r#"<criterion test_ref="tst:{i}{j}"/>"#);
            tests += &format!(
                r#"<rpminfo_test id="tst:{i}{j}"><object object_ref="obj:1"/>
                <state state_ref="ste:{i}{j}"/></rpminfo_test>"#
            );
            states += &format!(
                r#"<rpminfo_state id="ste:{i}{j}"><evr operation="{operation}">{version}</evr>
                </rpminfo_state>"#
            );
        }
        body += "</criteria></definition>";
    }

    let oval = format!(
        r#"<oval_definitions><definitions>{body}</definitions><tests>{tests}</tests><objects>
        <rpminfo_object id="obj:1"><name>widget</name></rpminfo_object></objects>
        <states>{states}</states></oval_definitions>"#
    );
    dataset(&[("mariner", "cbl-mariner-2.0-oval.xml", oval.into_bytes())])
}

fn widget(data: &Dataset, version: &str) -> Vec<String> {
    findings(data, "mariner:2.0", rpm("widget", version, ""))
}

#[test]
fn a_mariner_definition_that_is_not_applicable_neither_matches_nor_suppresses() {
    let data = mariner(&[
        ("Not Applicable", &[("less than or equal", "0:2.0-1.cm2")]),
        ("true", &[("less than", "0:1.0-2.cm2")]),
    ]);

    assert_eq!(widget(&data, "1.0-1.cm2"), ["CVE-2030-0001 high 0:1.0-2.cm2"]);
    assert_eq!(widget(&data, "1.0-2.cm2"), CLEAN);
}

#[test]
fn a_mariner_definition_starts_at_its_lower_bound() {
    let data =
        mariner(&[("true", &[("less than", "0:1.20.7-1.cm2"), ("greater than", "0:1.19.0.cm2")])]);

    assert_eq!(widget(&data, "1.18.8-1.cm2"), CLEAN);
    assert_eq!(widget(&data, "1.19.0-1.cm2"), ["CVE-2030-0001 high 0:1.20.7-1.cm2"]);
}
