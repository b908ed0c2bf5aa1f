//! `image vuln`, and the filters and CI gates that `source vuln` shares.

use super::report::{VulnOutput, rank};
use super::{OUTDATED, find_named, first_sync, ignored, names};
use crate::Session;
use crate::commands::documents::Artifact;
use crate::commands::feed::generation::warn_if_stale;
use crate::commands::scan::ignore::IgnoreFile;
use crate::commands::scan::render::totals;
use crate::commands::scan::{fix_state, severity};
use crate::exit::{Exit, Failure};
use crate::not_checked::{AllowedGaps, from_api, from_problems};
use crate::text;
use clap::{ArgAction, Args};
use kedge_api::anchore::vulnerabilities::{
    GetImageVulnerabilitiesByDigest, GetImageVulnerabilitiesByDigestCyclonedxJson,
    GetImageVulnerabilitiesByDigestCyclonedxXml, GetImageVulnerabilityTypes, HiddenCounts,
    ImagePackageVulnerability, NOT_CHECKED, VulnerabilitiesQuery, VulnerabilityDocumentQuery,
};
use kedge_api::kedge::findings::convert::fix_word;
use kedge_api::kedge::findings::{self as api, FindingsQuery, GetImageFindings, ImageFindings};
use kedge_api::kedge::generations::FeedAge;
use kedge_api::kedge::sources::{GetSourceCyclonedxJson, GetSourceCyclonedxXml};
use kedge_artifact::advisory::{FixState, SeverityRank};
use kedge_artifact::digest::Digest;
use kedge_artifact::enrichment::KEV_MISSING;
use kedge_artifact::finding::is_malware_id;
use kedge_artifact::not_checked::{NotChecked, not_checked};
use kedge_artifact::problem::Problem;
use kedge_client::Client;
use serde_json::{Value, json};
use std::path::PathBuf;

#[derive(Debug, Args)]
pub(crate) struct VulnArgs {
    /// Image tag or digest
    image: String,
    /// Mark vulnerabilities that are also in the base image with this digest
    #[arg(long, value_name = "DIGEST")]
    base_digest: Option<String>,
    #[command(flatten)]
    flags: VulnFlags,
}

/// Flags that images and sources share
#[derive(Debug, Args)]
pub(crate) struct VulnFlags {
    /// Package types to include (repeatable)
    #[arg(short = 't', long = "type", value_name = "TYPE", default_value = "all", value_delimiter = ',', value_parser = ["os", "non-os", "all"])]
    types: Vec<String>,
    /// List the available package types
    #[arg(short = 'a', long, conflicts_with = "fail_on")]
    pub(crate) available_types: bool,
    /// Include the advisories' descriptions in JSON output
    #[arg(long)]
    include_description: bool,
    /// Has no effect, because results always reflect the current feed data
    #[arg(short = 'r', long, hide = true)]
    pub(crate) refresh: bool,
    /// Hide vulnerabilities that the vendor will not fix
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true, action = ArgAction::Set)]
    pub(crate) vendor_only: Option<bool>,
    /// Show only this severity or higher
    #[arg(long, value_name = "SEVERITY", value_parser = severity)]
    severity: Option<SeverityRank>,
    /// Show only vulnerabilities that have a fix, and malware
    #[arg(long, alias = "fixable")]
    only_fixed: bool,
    /// Hide vulnerabilities by fix state: fixed, not-fixed, wont-fix, deferred, unknown
    #[arg(long, value_name = "STATE,…", value_delimiter = ',', value_parser = fix_state)]
    ignore_states: Vec<FixState>,
    /// Hide the vulnerabilities in this ignore file, which has the same format as for 'kedgectl
    /// scan'. Affects only this command, not the verdict (repeatable)
    #[arg(long, value_name = "FILE")]
    ignore_file: Vec<PathBuf>,
    /// Exit with code 2 if a vulnerability is known to be exploited
    #[arg(long, conflicts_with = "available_types")]
    fail_on_kev: bool,
    /// Exit with code 2 if a vulnerability has this severity or higher
    #[arg(short = 'f', long, value_name = "SEVERITY", value_parser = severity)]
    fail_on: Option<SeverityRank>,
    #[command(flatten)]
    accepted: AllowedGaps,
    #[command(flatten)]
    output: VulnOutput,
}

/// A node's list of the vulnerabilities of an image or a source.
pub(crate) struct Listing {
    pub(crate) artifact: Artifact,
    pub(crate) name: String,
    pub(crate) rows: Vec<ImagePackageVulnerability>,
    pub(crate) gaps: Vec<NotChecked>,
    /// The response without its rows.
    pub(crate) envelope: Value,
    pub(crate) stale_feed: Option<FeedAge>,
    pub(crate) accepted_count: Option<usize>,
    pub(crate) hidden: HiddenCounts,
}

impl VulnFlags {
    /// Any two different types cover all packages.
    pub(crate) fn kind(&self) -> String {
        let only = self.types.first().filter(|first| self.types.iter().all(|it| it == *first));
        only.map_or("all", String::as_str).to_owned()
    }

    pub(crate) fn needs_descriptions(&self) -> bool {
        self.include_description || self.output.needs_descriptions()
    }

    /// Validates the flags and reads the ignore files.
    pub(crate) fn prepare(&self, session: &Session) -> Result<Vec<IgnoreFile>, Failure> {
        self.check_formats()?;
        self.ignore_file.iter().map(|path| IgnoreFile::read(session, path)).collect()
    }

    /// Rejects filters that a CycloneDX document would not reflect, because the node creates it.
    fn check_formats(&self) -> Result<(), Failure> {
        let filters = [
            ("--severity", self.severity.is_some()),
            ("--only-fixed", self.only_fixed),
            ("--ignore-states", !self.ignore_states.is_empty()),
            ("--ignore-file", !self.ignore_file.is_empty()),
        ];
        match filters.iter().find(|(_, is_set)| *is_set && self.output.cyclonedx().next().is_some())
        {
            None => Ok(()),
            Some((flag, _)) => Err(Failure::usage(format!(
                "{flag} does not apply to CycloneDX output; omit it or choose another format"
            ))),
        }
    }

    pub(crate) fn write_types(&self, session: &Session, types: &[String]) -> Result<Exit, Failure> {
        self.output.write_types(session.out, types).map(|()| Exit::Ok)
    }

    /// Writes the outputs. The CI gate counts only the listed vulnerabilities.
    pub(crate) async fn show(
        &self,
        session: &Session,
        client: &Client,
        mut listing: Listing,
        ignore_files: &[IgnoreFile],
    ) -> Result<Exit, Failure> {
        // Only the placeholder for an unchecked asset stays in the listing.
        let found: Vec<_> = listing.rows.extract_if(.., |row| row.vuln != NOT_CHECKED).collect();
        let total = found.len();
        let mut rows = select(found, self);
        ignored::remove(session, client, &listing.artifact, ignore_files, &mut rows).await?;

        self.output.write(session, &listing, &rows)?;
        for (spec, is_xml) in self.output.cyclonedx() {
            session.out.write(spec, &cyclonedx(client, &listing, self, is_xml).await?)?;
        }

        let Listing { name, gaps, stale_feed, accepted_count, hidden, .. } = listing;
        if !rows.is_empty() {
            session.ui.note(&summary(&rows, &gaps));
        }
        for gap in &gaps {
            session.ui.warn(&format!("NOT CHECKED: {gap}"));
        }
        first_sync::warn(session, client, &gaps).await;
        warn_if_stale(session, stale_feed.as_ref());

        note_hidden(session, &name, accepted_count, hidden);
        if rows.len() < total {
            let findings = text::count(total - rows.len(), "finding");
            session.ui.note(&format!("{findings} hidden by filters"));
        } else if rows.is_empty() && accepted_count.is_none() && hidden == HiddenCounts::default() {
            let scope = if gaps.is_empty() { "" } else { " in what could be checked" };
            session.ui.note(&format!("no vulnerabilities found{scope}"));
        }
        gate(session, self, &rows, &gaps)
    }
}

pub(crate) async fn run(session: &Session, args: VulnArgs) -> Result<Exit, Failure> {
    let VulnArgs { image, base_digest, flags } = args;
    let ignore_files = flags.prepare(session)?;
    let client = session.client()?;
    let (digest, name) = match image.parse::<Digest>() {
        Ok(digest) => (digest.to_string(), image),
        Err(_) => {
            let (image, name) = find_named(session, &client, &image).await?;
            (image.image_digest.to_string(), name)
        }
    };
    if flags.available_types {
        let mut types = client.call(GetImageVulnerabilityTypes { image_digest: digest }).await?;
        types.sort_unstable();
        return flags.write_types(session, &types);
    }

    let query = VulnerabilitiesQuery {
        vendor_only: flags.vendor_only,
        base_digest,
        kedge_repository: names::repository(&name),
        force_refresh: flags.refresh.then_some(true),
        include_vuln_description: flags.needs_descriptions().then_some(true),
    };
    let request = GetImageVulnerabilitiesByDigest {
        image_digest: digest.clone(),
        vuln_type: flags.kind(),
        query,
    };
    let stage = session.ui.stage("Fetching vulnerabilities");
    let mut response = client.call(request).await?;
    drop(stage);

    for problem in response.base_image_problems.iter().flatten() {
        session.ui.warn(&format!("base image: {}", problem.details));
    }
    if response.kedge_analysis_outdated == Some(true) {
        session.ui.warn(&format!("the analysis is {OUTDATED}"));
    }

    let gaps = match response.kedge_not_checked.clone() {
        Some(gaps) => from_api(gaps),
        None => gaps_of_first_release(&client, &digest).await,
    };
    let listing = Listing {
        artifact: Artifact::Image(digest),
        name,
        rows: std::mem::take(&mut response.vulnerabilities),
        gaps,
        envelope: json!(response),
        stale_feed: response.kedge_stale_feed,
        accepted_count: response.kedge_accepted_count,
        hidden: response.kedge_hidden.unwrap_or_default(),
    };
    flags.show(session, &client, listing, &ignore_files).await
}

async fn cyclonedx(
    client: &Client,
    Listing { artifact, name, .. }: &Listing,
    flags: &VulnFlags,
    is_xml: bool,
) -> Result<Vec<u8>, Failure> {
    let vuln_type = flags.kind();
    let query = VulnerabilityDocumentQuery {
        vendor_only: flags.vendor_only,
        include_vuln_description: Some(true),
        kedge_repository: names::repository(name)
            .filter(|_| matches!(artifact, Artifact::Image(_))),
        ..Default::default()
    };

    Ok(match (artifact.clone(), is_xml) {
        (Artifact::Image(image_digest), true) => {
            let operation =
                GetImageVulnerabilitiesByDigestCyclonedxXml { image_digest, vuln_type, query };
            client.bytes(operation).await?
        }
        (Artifact::Image(image_digest), false) => {
            let operation =
                GetImageVulnerabilitiesByDigestCyclonedxJson { image_digest, vuln_type, query };
            client.bytes(operation).await?
        }
        (Artifact::Source(source_id), true) => {
            client.bytes(GetSourceCyclonedxXml { source_id, vuln_type, query }).await?
        }
        (Artifact::Source(source_id), false) => {
            client.bytes(GetSourceCyclonedxJson { source_id, vuln_type, query }).await?
        }
    })
}

/// Applies the filters, and sorts by risk. Nodes older than 0.11 return no risk score and no fix
/// state. With such a node, severity determines the order and `--ignore-states` hides nothing.
fn select(
    mut rows: Vec<ImagePackageVulnerability>,
    args: &VulnFlags,
) -> Vec<ImagePackageVulnerability> {
    rows.retain(|row| {
        let has_state = |state: &FixState| row.kedge_fix_state.as_deref() == Some(fix_word(*state));
        let is_hidden = args.only_fixed && row.fix == kedge_api::NONE_TEXT
            || args.ignore_states.iter().any(has_state);
        args.severity.is_none_or(|least| rank(row) >= least)
            && (!is_hidden || is_malware_id(&row.vuln))
    });
    rows.sort_by(|a, b| {
        let risk = b.kedge_risk.unwrap_or_default().total_cmp(&a.kedge_risk.unwrap_or_default());
        risk.then_with(|| (rank(b), &a.vuln, &a.package).cmp(&(rank(a), &b.vuln, &b.package)))
    });
    rows
}

fn note_hidden(session: &Session, asset: &str, accepted: Option<usize>, hidden: HiddenCounts) {
    for (count, noun, state) in [
        (accepted.unwrap_or(0), "accepted finding", "accepted"),
        (hidden.not_affected, "not affected finding", "not_affected"),
        (hidden.suppressed, "suppressed finding", "suppressed"),
    ] {
        if count > 0 {
            let command = format!("kedgectl finding list --asset {asset} --state {state}");
            session.ui.note(&format!("{} not listed; see '{command}'", text::count(count, noun)));
        }
    }

    if hidden.wont_fix > 0 {
        let findings = text::count(hidden.wont_fix, "finding");
        session.ui.note(&format!(
            "{findings} that the vendor will not fix not listed; pass --vendor-only=false"
        ));
    }
}

fn summary(rows: &[ImagePackageVulnerability], gaps: &[NotChecked]) -> String {
    let ranks: Vec<SeverityRank> = rows.iter().map(rank).collect();
    let fixable = rows.iter().filter(|row| row.fix != kedge_api::NONE_TEXT).count();
    let exploited = rows.iter().filter(|row| row.is_kev).count();
    totals(&ranks, fixable, gaps.iter().all(|gap| gap.code != KEV_MISSING).then_some(exploited))
}

fn gate(
    session: &Session,
    args: &VulnFlags,
    rows: &[ImagePackageVulnerability],
    gaps: &[NotChecked],
) -> Result<Exit, Failure> {
    if args.fail_on.is_none() && !args.fail_on_kev {
        return Ok(Exit::Ok);
    }
    let mut exit = Exit::Ok;
    let mut check = |count: usize, condition: &str| {
        if count > 0 {
            session.ui.note(&format!("gate failed: {} {condition}", text::count(count, "finding")));
            exit = Exit::GateFailed;
        }
    };
    if let Some(least) = args.fail_on {
        check(
            rows.iter().filter(|row| rank(row) >= least).count(),
            &format!("at or above {least}"),
        );
    }
    if args.fail_on_kev {
        check(rows.iter().filter(|row| row.is_kev).count(), "known to be exploited");
    }
    if exit != Exit::Ok {
        return Ok(exit);
    }
    // Missing KEV data does not affect a gate on severity alone.
    let relevant = gaps.iter().filter(|gap| args.fail_on_kev || gap.code != KEV_MISSING).cloned();
    args.accepted.check_gaps(&relevant.collect::<Vec<_>>()).map(|()| Exit::Ok)
}

/// Fetches the gaps from a node that runs the first kedge release. A failure to fetch them is
/// itself reported as a gap.
async fn gaps_of_first_release(client: &Client, digest: &str) -> Vec<NotChecked> {
    // Only the gaps are needed; filtering by the highest severity keeps the response small.
    let query = FindingsQuery { severity: Some("critical".to_owned()), ..Default::default() };
    let operation = GetImageFindings { image_digest: digest.to_owned(), query };
    let answer = client.call(operation).await.map_err(Failure::from);
    let message = match answer {
        Ok(findings) => return from_problems(with_nvd(findings)),
        Err(failure) if failure.exit == Exit::NotFound => {
            "the server does not report what it could not check".to_owned()
        }
        Err(failure) => format!("failed to determine what was not checked: {}", failure.message),
    };
    not_checked(&[Problem::error("gaps_unknown", "", message)])
}

/// Adds the `nvd_data_missing` problem, which the first kedge release does not report. That release
/// did not distinguish binaries that no feed lists from binaries without NVD data.
fn with_nvd(findings: ImageFindings) -> Vec<api::Problem> {
    let mut problems = findings.problems;
    let has_nvd =
        findings.coverage.iter().any(|part| part.scope == "cpe" && part.fetched.is_some());
    let programs = problems.iter().find(|problem| problem.code == "binaries_not_matched");
    if let Some(programs) = programs.filter(|_| !has_nvd) {
        let message = format!("no data from NVD: {}", programs.message);
        let (severity, place) = ("error".to_owned(), "cpe".to_owned());
        let code = "nvd_data_missing".to_owned();
        problems.push(api::Problem { code, severity, place, message });
    }
    problems
}
