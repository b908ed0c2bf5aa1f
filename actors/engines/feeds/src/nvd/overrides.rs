//! Parses the overrides (<https://github.com/anchore/nvd-data-overrides>).
//!
//! Most overrides add products that NVD has not listed yet, and the matcher combines their rows with
//! NVD's. A few *retract* NVD's rows, because those name the wrong product.

use super::configuration::{self, Configuration};
use super::{Cve, Reference, Text, advisory, report_skipped};
use crate::archive;
use crate::json::{self, InputStr, null_default};
use crate::parse::{Output, ParseError, ReadSeek};
use kedge_artifact::advisory::{Advisory, Affected, Verdict};
use kedge_products::catalog;
use serde::Deserialize;
use std::collections::BTreeMap;

/// The overrides' own name for "no product". A row with this name marks a retraction.
const NO_PRODUCT: &str = "null:null";

/// Parts of the reasons that call NVD's products wrong. Any other reason removes no product.
const RETRACTIONS: [&str; 10] = [
    "affected component",
    "broad",
    "false positive",
    "incorrect",
    "intended",
    "only applies",
    "remov",
    "specific",
    "wide",
    "wrong",
];

/// One override file.
#[derive(Deserialize)]
struct Override<'a> {
    #[serde(borrow, rename = "_annotation")]
    annotation: Annotation<'a>,
    cve: Replacement<'a>,
}

#[derive(Deserialize)]
struct Annotation<'a> {
    cve_id: String,
    #[serde(borrow, default, deserialize_with = "null_default")]
    reason: InputStr<'a>,
    #[serde(default, deserialize_with = "null_default")]
    published: InputStr<'a>,
    #[serde(default, deserialize_with = "null_default")]
    modified: InputStr<'a>,
    #[serde(default, deserialize_with = "null_default")]
    description: InputStr<'a>,
    #[serde(default, deserialize_with = "null_default")]
    references: Vec<InputStr<'a>>,
}

#[derive(Deserialize)]
struct Replacement<'a> {
    #[serde(borrow, default, deserialize_with = "null_default")]
    configurations: Vec<Configuration<'a>>,
}

/// Parses the overrides. Each CVE has one record.
pub(crate) fn parse_overrides(
    driver: &str,
    input: &mut dyn ReadSeek,
    out: &mut Output<'_>,
) -> Result<(), ParseError> {
    let mut left_out = 0;
    archive::each_record(input, out, &mut |name, bytes, out| {
        if name.ends_with(".schema.json") {
            return;
        }

        match replacement(driver, bytes, &mut left_out) {
            Ok(advisory) => out.advisory(advisory),
            Err(message) => out.skip("nvd_override_unusable", name, message),
        }
    })?;
    report_skipped(left_out, out);
    Ok(())
}

fn replacement(driver: &str, bytes: &[u8], left_out: &mut usize) -> Result<Advisory, String> {
    let record: Override<'_> = json::record(bytes).map_err(|error| error.to_string())?;
    let about = record.annotation;
    let cve = Cve {
        id: about.cve_id,
        source_identifier: InputStr::default(),
        affected: None,
        published: about.published,
        last_modified: about.modified,
        vuln_status: InputStr::default(),
        cve_tags: Vec::new(),
        descriptions: vec![Text { lang: InputStr("en".into()), value: about.description }],
        metrics: BTreeMap::new(),
        weaknesses: Vec::new(),
        configurations: record.cve.configurations,
        references: Vec::from_iter(
            about.references.into_iter().map(|url| Reference { url, tags: Vec::new() }),
        ),
    };
    let mut advisory = advisory(driver, cve, left_out)?;

    let rows = &mut advisory.affected;
    rows.extend(excluded_builds(rows).into_iter().map(unaffected));

    let reason = about.reason.to_lowercase();
    if !retracts(rows) && RETRACTIONS.iter().any(|part| reason.contains(part)) {
        rows.push(unaffected(NO_PRODUCT));
    }
    Ok(advisory)
}

/// Returns true if an override with these rows states that NVD's rows are wrong.
pub(crate) fn retracts(rows: &[Affected]) -> bool {
    rows.is_empty() || rows.iter().any(|row| row.package == NO_PRODUCT)
}

/// Returns the CPEs of the builds that an override omits while it lists the build whose records
/// they share. An override with only Oracle's JDK states that OpenJDK is not affected.
fn excluded_builds(rows: &[Affected]) -> Vec<&'static str> {
    let products = catalog().products().iter();
    let excluded = products.filter(|product| {
        product
            .shares_records_of
            .as_ref()
            .is_some_and(|cpe| rows.iter().any(|row| row.package == *cpe))
            && !rows.iter().any(|row| product.has_cpe(&row.package))
    });
    excluded.filter_map(|product| product.main_cpe()).collect()
}

fn unaffected(product: &str) -> Affected {
    Affected { verdict: Verdict::Unaffected, ..configuration::row(product.to_owned()) }
}
