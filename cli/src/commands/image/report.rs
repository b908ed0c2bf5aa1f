//! The output formats of `image vuln` and `source vuln`: the list formats, and the CI reports of `scan`.

use super::vulnerabilities::Listing;
use crate::Session;
use crate::commands::documents::Artifact;
use crate::commands::scan::render::risk_cell;
use crate::commands::scan::reports::{Entry, GateReport, Report, gitlab, junit, sarif};
use crate::exit::Failure;
use crate::output::list::{Column, Format, ListOutput, column, spare, whole, wide, wraps};
use crate::output::table::{Cell, Tone};
use crate::output::{Out, Spec, named, pretty};
use clap::Args;
use kedge_api::NONE_TEXT;
use kedge_api::anchore::vulnerabilities::ImagePackageVulnerability;
use kedge_artifact::advisory::SeverityRank;
use kedge_assess::Rating;
use serde_json::json;
use std::str::FromStr;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum VulnFormat {
    List(Format),
    Sarif,
    Gitlab,
    Junit,
    /// A document that the node creates.
    CycloneDx {
        is_xml: bool,
    },
}

impl FromStr for VulnFormat {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let lists = Format::NAMES.map(|(name, format)| (name, Self::List(format)));
        let reports = [("sarif", Self::Sarif), ("gitlab", Self::Gitlab), ("junit", Self::Junit)];
        let documents = [
            ("cyclonedx-json", Self::CycloneDx { is_xml: false }),
            ("cyclonedx-xml", Self::CycloneDx { is_xml: true }),
        ];
        named(text, &[&lists[..], &reports[..], &documents[..]].concat())
    }
}

#[derive(Debug, Args)]
pub(super) struct VulnOutput {
    /// Output format: table, wide, json, jsonl, csv, markdown, name, sarif, gitlab, junit,
    /// cyclonedx-json or cyclonedx-xml. FORMAT=FILE writes to a file (repeatable)
    #[arg(short = 'o', long = "output", value_name = "FORMAT[=FILE]")]
    output: Vec<Spec<VulnFormat>>,
    /// Omit the header row
    #[arg(long)]
    no_header: bool,
}

impl VulnOutput {
    /// Returns true if a format includes the advisories' descriptions.
    pub(super) fn needs_descriptions(&self) -> bool {
        self.output.iter().any(|spec| !matches!(spec.format, VulnFormat::List(_)))
    }

    /// Returns the CycloneDX outputs, each with whether its format is XML.
    pub(super) fn cyclonedx(&self) -> impl Iterator<Item = (&Spec<VulnFormat>, bool)> {
        self.output.iter().filter_map(|spec| match spec.format {
            VulnFormat::CycloneDx { is_xml } => Some((spec, is_xml)),
            VulnFormat::List(_) | VulnFormat::Sarif | VulnFormat::Gitlab | VulnFormat::Junit => {
                None
            }
        })
    }

    pub(super) fn write_types(&self, out: Out, types: &[String]) -> Result<(), Failure> {
        let output = match &self.output[..] {
            [] => ListOutput::default(),
            [Spec { format: VulnFormat::List(format), file }] => {
                ListOutput::of(Spec { format: *format, file: file.clone() }, true)
            }
            _ => {
                return Err(Failure::usage(
                    "--available-types needs one list format, such as json",
                ));
            }
        };
        output.words(out, "VulnerabilityTypeList", types)
    }

    /// Writes every output except CycloneDX.
    pub(super) fn write(
        &self,
        session: &Session,
        listing: &Listing,
        rows: &[ImagePackageVulnerability],
        gate: Option<&GateReport>,
    ) -> Result<(), Failure> {
        let Listing { artifact, name, gaps, envelope, rows: placeholder, .. } = listing;
        let is_image = matches!(artifact, Artifact::Image(_));
        let out = session.out;
        // A header without rows would be confusing.
        let default = [Spec { format: VulnFormat::List(Format::Table), file: None }];
        let specs =
            if self.output.is_empty() && !rows.is_empty() { &default } else { &self.output[..] };
        let report = || Report {
            target: name,
            is_image,
            prefix: None,
            directory: None,
            copies: Vec::new(),
            distro: rows.iter().map(|row| &row.feed_group).find(|it| it.contains(':')).cloned(),
            findings: rows.iter().map(entry).collect(),
            gaps,
            steps: &[],
            gate,
        };
        for spec in specs {
            match spec.format {
                VulnFormat::List(format) => {
                    let list =
                        ListOutput::of(Spec { format, file: spec.file.clone() }, self.no_header);
                    let mut response = envelope.clone();
                    response["vulnerabilities"] = json!([placeholder, rows].concat());
                    let list = list
                        .with_response(&response)?
                        .with_anchorectl_json(&response["vulnerabilities"])?
                        .with_gate(gate);

                    let mut columns = columns(format);
                    if !is_image {
                        // Programs read the CSV of a source, which has the path in this column.
                        columns[5..10].rotate_right(1);
                    }
                    list.list(out, "VulnerabilityList", rows, &columns)?;
                }
                VulnFormat::Sarif => {
                    out.write(spec, &pretty(&sarif::report(&report()))?)?;
                    if let Some(warning) = sarif::omission(rows.len()) {
                        session.ui.warn(&warning);
                    }
                }
                VulnFormat::Gitlab => out.write(spec, &pretty(&gitlab::report(&report()))?)?,
                VulnFormat::Junit => out.write(spec, junit::report(&report()).as_bytes())?,
                VulnFormat::CycloneDx { .. } => {}
            }
        }
        Ok(())
    }
}

pub(super) fn rank(row: &ImagePackageVulnerability) -> SeverityRank {
    SeverityRank::parse(&row.severity).unwrap_or_default()
}

pub(super) fn rating(row: &ImagePackageVulnerability) -> Rating {
    Rating::new(rank(row), row.is_kev)
}

fn entry(row: &ImagePackageVulnerability) -> Entry {
    let present = |text: &str| Some(text.to_owned()).filter(|text| text != NONE_TEXT);
    let nvd = row.nvd_data.iter().flat_map(|it| [it.cvss_v2.base_score, it.cvss_v3.base_score]);
    let vendor =
        row.vendor_data.iter().flat_map(|it| [it.cvss_v2.base_score, it.cvss_v3.base_score]);
    let fixes = row.fix.split(", ").filter_map(present);
    Entry {
        vulnerability: row.vuln.clone(),
        cves: match &row.kedge_cve {
            Some(cve) => vec![cve.clone()],
            None => row.nvd_data.iter().map(|it| it.id.clone()).collect(),
        },
        package_name: row.package_name.clone(),
        package_version: row.package_version.clone(),
        package_kind: row.package_type.clone(),
        purl: row.purl.clone(),
        path: present(&row.package_path).unwrap_or_default(),
        severity: rank(row),
        // The API uses -1 for a missing score.
        score: nvd.chain(vendor).filter(|score| *score >= 0.0).max_by(f64::total_cmp),
        fixed_in: fixes.collect(),
        upgrade_to: row.kedge_upgrade_to.clone(),
        summary: String::new(),
        details: row.description.as_deref().and_then(present).unwrap_or_default(),
        links: present(&row.url).into_iter().collect(),
    }
}

pub(super) fn columns(format: Format) -> [Column<ImagePackageVulnerability>; 11] {
    [
        column("VULNERABILITY", |row: &ImagePackageVulnerability| row.vuln.as_str().into())
            .for_people(|row| row.kedge_cve.as_ref().unwrap_or(&row.vuln).as_str().into()),
        whole("SEVERITY", |row| Cell::severity(rank(row))),
        wraps("NAME", |row| row.package_name.as_str().into()),
        wraps("INSTALLED", |row| row.package_version.as_str().into()),
        wraps("FIXED IN", |row| match (row.fix.as_str(), row.will_not_fix) {
            (NONE_TEXT, true) => Cell::toned("wont fix", Tone::Dim),
            (NONE_TEXT, false) => "".into(),
            (fix, _) => fix.into(),
        }),
        spare("TYPE", |row| row.package_type.as_str().into()),
        spare("EPSS", |row| {
            let worst = row
                .epss
                .iter()
                .map(|epss| epss.epss)
                .fold(None, |a: Option<f64>, b| Some(a.map_or(b, |a| a.max(b))));
            worst.map_or_else(String::new, |epss| format!("{:.1}%", epss * 100.0)).into()
        }),
        // Programs read CSV and compare this column with "KEV".
        match format == Format::Csv {
            true => whole("RISK", |row| risk_cell(None, row.is_kev.then_some("KEV"))),
            false => whole("RISK", |row| risk_cell(row.kedge_risk, row.is_kev.then_some("KEV"))),
        },
        wide("FEED", |row| row.feed_group.as_str().into()),
        wide("PATH", |row| row.package_path.as_str().into()),
        wide("URL", |row| row.url.as_str().into()),
    ]
}
