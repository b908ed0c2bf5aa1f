//! Parses NVD's CVE API 2.0 responses and feed files, and third-party overrides for configurations
//! that NVD lacks.
//!
//! Sources: <https://nvd.nist.gov/developers/vulnerabilities> and
//! <https://github.com/anchore/nvd-data-overrides>. Rows identify products by CPE (`cpe`). They
//! come from NVD's configurations (`configuration`) and from the data of the CVE numbering authority
//! (`cna`), or from `overrides`. `file` streams the large feed files.

mod cna;
mod configuration;
mod cpe;
pub(crate) mod file;
mod overrides;
mod ssvc;
mod windows;
mod wordpress;

pub(crate) use overrides::{parse_overrides, retracts};

use crate::json::{InputStr, null_default};
use crate::parse::{Output, ParseError, ReadSeek};
use crate::{archive, limits, severity, text};
use configuration::Configuration;
use file::ItemReader;
use kedge_artifact::advisory::{Advisory, Link, Severity, Vulnerability, VulnerabilityStatus};
use kedge_artifact::problem::Problem;
use serde::Deserialize;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

#[derive(Deserialize)]
struct Item<'a> {
    #[serde(borrow)]
    cve: Cve<'a>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Cve<'a> {
    id: String,
    /// The CNA.
    #[serde(default, deserialize_with = "null_default")]
    source_identifier: InputStr<'a>,
    #[serde(borrow)]
    affected: Option<&'a RawValue>,
    #[serde(default, deserialize_with = "null_default")]
    published: InputStr<'a>,
    #[serde(default, deserialize_with = "null_default")]
    last_modified: InputStr<'a>,
    #[serde(default, deserialize_with = "null_default")]
    vuln_status: InputStr<'a>,
    #[serde(default, deserialize_with = "null_default")]
    cve_tags: Vec<Tags>,
    #[serde(default, deserialize_with = "null_default")]
    descriptions: Vec<Text<'a>>,
    /// Keyed by `cvssMetricV31` and similar. `ssvcV203` and unknown metrics have no vector.
    #[serde(default, deserialize_with = "null_default")]
    metrics: BTreeMap<InputStr<'a>, Vec<Metric<'a>>>,
    #[serde(default, deserialize_with = "null_default")]
    weaknesses: Vec<Weakness<'a>>,
    #[serde(default, deserialize_with = "null_default")]
    configurations: Vec<Configuration<'a>>,
    #[serde(default, deserialize_with = "null_default")]
    references: Vec<Reference<'a>>,
}

#[derive(Deserialize)]
struct Tags {
    #[serde(default, deserialize_with = "null_default")]
    tags: Vec<String>,
}

#[derive(Deserialize)]
struct Text<'a> {
    #[serde(borrow)]
    lang: InputStr<'a>,
    value: InputStr<'a>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Metric<'a> {
    #[serde(borrow, default, deserialize_with = "null_default")]
    source: InputStr<'a>,
    #[serde(default, deserialize_with = "null_default")]
    cvss_data: Cvss<'a>,
    #[serde(borrow)]
    ssvc_data: Option<&'a RawValue>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Cvss<'a> {
    #[serde(borrow, default, deserialize_with = "null_default")]
    vector_string: InputStr<'a>,
}

#[derive(Deserialize)]
struct Weakness<'a> {
    #[serde(borrow, default, deserialize_with = "null_default")]
    description: Vec<Text<'a>>,
}

#[derive(Deserialize)]
struct Reference<'a> {
    #[serde(borrow)]
    url: InputStr<'a>,
    #[serde(default, deserialize_with = "null_default")]
    tags: Vec<InputStr<'a>>,
}

/// A response page. A single record is stored in the same form.
#[derive(Deserialize)]
struct Page<'a> {
    #[serde(borrow)]
    vulnerabilities: Vec<&'a RawValue>,
}

/// Reads a feed file, or an archive of API responses.
pub(crate) fn parse(
    driver: &str,
    is_file: bool,
    input: &mut dyn ReadSeek,
    out: &mut Output<'_>,
) -> Result<(), ParseError> {
    let mut left_out = 0;

    if is_file {
        let copy = file::read_items(
            input,
            &mut Records { driver, place: "", out, left_out: &mut left_out },
        )?;
        out.copy = copy;
    } else {
        archive::each_record_within(input, archive::LARGE, out, &mut |place, bytes, out| {
            match serde_json::from_slice::<Page<'_>>(bytes) {
                Ok(page) => {
                    let mut records = Records { driver, place, out, left_out: &mut left_out };
                    page.vulnerabilities.into_iter().for_each(|raw| records.read(raw, false));
                }
                Err(error) => out.skip("nvd_page_unusable", place, error),
            }
        })?;
    }

    report_skipped(left_out, out);
    Ok(())
}

/// Converts records to advisories.
struct Records<'a, 'o> {
    driver: &'a str,
    place: &'a str,
    out: &'a mut Output<'o>,
    left_out: &'a mut usize,
}

impl Records<'_, '_> {
    fn add(&mut self, record: Result<Cve<'_>, String>) {
        match record.and_then(|cve| advisory(self.driver, cve, self.left_out)) {
            Ok(advisory) => self.out.advisory(advisory),
            Err(message) => self.out.skip("nvd_record_unusable", self.place, message),
        }
    }
}

impl ItemReader for Records<'_, '_> {
    fn read_directly(&mut self, text: &str, is_bare: bool) -> Option<usize> {
        let (cve, length) = first_record(text, is_bare).ok()?;

        self.add(Ok(cve));
        Some(length)
    }

    fn read(&mut self, item: &RawValue, is_bare: bool) {
        self.add(first_record(item.get(), is_bare).map(|(cve, _)| cve));
    }
}

/// Returns the record at the start of `text`, and its length.
fn first_record(text: &str, is_bare: bool) -> Result<(Cve<'_>, usize), String> {
    if is_bare {
        first_value(text)
    } else {
        first_value::<Item<'_>>(text).map(|(item, length)| (item.cve, length))
    }
}

fn first_value<'a, T: Deserialize<'a>>(text: &'a str) -> Result<(T, usize), String> {
    let mut values = serde_json::Deserializer::from_str(text).into_iter();
    let value = values.next().ok_or("the record is empty")?.map_err(|error| error.to_string())?;

    Ok((value, values.byte_offset()))
}

fn report_skipped(left_out: usize, out: &mut Output<'_>) {
    out.statements.skip(crate::skips::AMBIGUOUS_PRODUCT, left_out);
    if left_out > 0 {
        let noun = if left_out == 1 { "name or condition" } else { "names or conditions" };
        let message = format!("{left_out} product {noun} cannot be converted to rows");
        out.problems.push(Problem::info("nvd_names_left_out", "", message));
    }
}

fn advisory(driver: &str, cve: Cve<'_>, left_out: &mut usize) -> Result<Advisory, String> {
    if !text::is_cve(&cve.id) {
        return Err("invalid CVE ID".into());
    }

    let english = cve.descriptions.iter().find(|text| text.lang.starts_with("en"));
    let description = english.map_or("", |text| &text.value);

    let mut rows = configuration::rows(&cve.configurations)?;
    let plugin = wordpress::slug(&cve.references);
    let plugin = plugin.as_deref();
    if let Some(slug) = plugin {
        wordpress::add_slug_rows(&mut rows.rows, slug);
    }

    if let Some(affected) = cve.affected {
        let is_analyzed = !cve.configurations.is_empty();
        let record = cna::VendorRecord {
            affected,
            cna: &cve.source_identifier,
            description,
            is_analyzed,
            plugin,
        };
        record.add_rows(&mut rows);
    }
    *left_out += rows.skipped;

    let mut cwes: Vec<String> = Vec::new();
    for weakness in cve.weaknesses.iter().flat_map(|weakness| &weakness.description) {
        // `NVD-CWE-noinfo` and `NVD-CWE-Other` carry no information.
        let known = cwes.iter().any(|cwe| *cwe == *weakness.value) || cwes.len() >= limits::CWES;
        if !known && weakness.value.starts_with("CWE-") && text::is_id(&weakness.value) {
            cwes.push(weakness.value.to_string());
        }
    }
    let vulnerability = Vulnerability {
        status: status(&cve),
        severities: severities(&cve.metrics),
        ssvc: ssvc::ratings(cve.metrics.values().flatten().filter_map(|it| it.ssvc_data)),
        references: cve.references.iter().filter_map(link).take(limits::LINKS).collect(),
        id: cve.id,
        driver: driver.into(),
        aliases: Vec::new(),
        upstream: Vec::new(),
        published: cve.published.parse().ok(),
        modified: cve.last_modified.parse().ok(),
        withdrawn: None,
        summary: String::new(),
        details: text::truncate(description, limits::DETAILS_CHARS),
        cwes,
    };
    Ok(Advisory { vulnerability, affected: rows.rows })
}

/// Combines NVD's status with the CNA's `disputed` tag. `Deferred` only means that NVD will not
/// analyze the CVE, so the CVE stays active.
fn status(cve: &Cve<'_>) -> VulnerabilityStatus {
    let disputed = cve.cve_tags.iter().flat_map(|tags| &tags.tags).any(|tag| tag == "disputed");
    match cve.vuln_status.to_ascii_lowercase().as_str() {
        "rejected" => VulnerabilityStatus::Rejected,
        _ if disputed => VulnerabilityStatus::Disputed,
        "received" | "awaiting analysis" | "undergoing analysis" => VulnerabilityStatus::Analyzing,
        _ => VulnerabilityStatus::Active,
    }
}

/// Returns the CVSS vectors from all sources: NVD's own first, and newer CVSS versions before older
/// ones.
fn severities(metrics: &BTreeMap<InputStr<'_>, Vec<Metric<'_>>>) -> Vec<Severity> {
    let vector = |metric: &Metric<'_>| {
        severity::vector(&metric.cvss_data.vector_string, &rating_source(metric))
    };
    let mut found: Vec<Severity> = metrics.values().rev().flatten().filter_map(vector).collect();
    found.sort_by_key(|severity| severity.source != "nvd");
    found.dedup();
    found.truncate(limits::SEVERITIES);
    found
}

/// Returns the source of a rating. NVD identifies sources by email address or organization UUID.
fn rating_source(metric: &Metric<'_>) -> String {
    match &*metric.source {
        "nvd@nist.gov" => "nvd".into(),
        // CISA's additions to CVE records ("Vulnrichment").
        "134c704f-9b21-4f2e-91b3-4a467353bcc0" => "cisa-adp".into(),
        other => text::line(other, 80),
    }
}

fn link(reference: &Reference<'_>) -> Option<Link> {
    let tagged = |word: &str| reference.tags.iter().any(|tag| tag.ends_with(word));
    let kind = match () {
        () if tagged("Advisory") => "ADVISORY",
        () if tagged("Patch") => "FIX",
        () => "WEB",
    };
    text::link(&reference.url, kind)
}
