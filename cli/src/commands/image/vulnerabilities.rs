//! `image vuln`, and the filters and CI gates that `source vuln` shares.

use super::report::{VulnOutput, rank, rating};
use super::tag::{GatedImage, GatedImages};
use super::{OUTDATED, find_named, first_sync, ignored, names};
use crate::Session;
use crate::commands::documents::Artifact;
use crate::commands::feed::generation::warn_if_stale;
use crate::commands::scan::ignore::IgnoreFile;
use crate::commands::scan::render::totals;
use crate::commands::scan::reports::GateReport;
use crate::commands::scan::{fix_state, severity};
use crate::exit::{Exit, Failure};
use crate::gate::{self, AllowedGaps};
use crate::not_checked::from_api_or_unknown;
use crate::text;
use clap::{ArgAction, Args};
use kedge_api::anchore::vulnerabilities::{
    GetImageVulnerabilitiesByDigest, GetImageVulnerabilitiesByDigestCyclonedxJson,
    GetImageVulnerabilitiesByDigestCyclonedxXml, GetImageVulnerabilityTypes, HiddenCounts,
    ImagePackageVulnerability, NOT_CHECKED, VulnerabilitiesQuery, VulnerabilityDocumentQuery,
};
use kedge_api::kedge::findings::convert::fix_word;
use kedge_api::kedge::generations::FeedAge;
use kedge_api::kedge::sources::{GetSourceCyclonedxJson, GetSourceCyclonedxXml};
use kedge_artifact::advisory::{FixState, SeverityRank};
use kedge_artifact::digest::Digest;
use kedge_artifact::enrichment::KEV_MISSING;
use kedge_artifact::finding::is_malware_id;
use kedge_artifact::not_checked::NotChecked;
use kedge_assess::{Evidence, Gate, Threshold};
use kedge_client::Client;
use serde_json::{Value, json};
use std::collections::HashSet;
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
    /// Hide vulnerabilities that the vendor will not fix; only the name anchorectl hides them by default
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

    fn gate(&self) -> Gate {
        self.accepted
            .threshold_gate(Threshold { severity: self.fail_on, known_exploited: self.fail_on_kev })
    }

    /// Writes the outputs. The CI gate counts only the listed vulnerabilities. `others` are the other
    /// platforms of an image, whose rows and gaps are added.
    pub(crate) async fn show(
        &self,
        session: &Session,
        client: &Client,
        mut listing: Listing,
        mut others: Vec<Listing>,
        ignore_files: &[IgnoreFile],
    ) -> Result<Exit, Failure> {
        let mut rows = Vec::new();
        let mut filtered_count = 0;
        for part in std::iter::once(&mut listing).chain(&mut others) {
            // Only the placeholder for an unchecked asset stays in the listing.
            let mut found: Vec<_> =
                part.rows.extract_if(.., |row| row.vuln != NOT_CHECKED).collect();
            let total = found.len();

            found.retain(|row| self.selects(row));
            ignored::remove(session, client, &part.artifact, ignore_files, &mut found).await?;
            filtered_count += total - found.len();

            let listed: HashSet<_> = rows.iter().map(row_key).collect();
            found.retain(|row| !listed.contains(&row_key(row)));
            rows.append(&mut found);
        }
        sort_by_risk(&mut rows);
        for gap in others.into_iter().flat_map(|other| other.gaps) {
            if !listing.gaps.contains(&gap) {
                listing.gaps.push(gap);
            }
        }

        let findings = rows.iter().map(rating).collect();
        let asset =
            Evidence { findings, finding_gaps: listing.gaps.clone(), ..Evidence::default() };
        let report = GateReport::new(self.gate().decide(&[asset]), "finding", Vec::new());

        self.output.write(session, &listing, &rows, self.gate().is_set().then_some(&report))?;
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
        if filtered_count > 0 {
            let findings = text::count(filtered_count, "finding");
            session.ui.note(&format!("{findings} hidden by filters"));
        } else if rows.is_empty() && accepted_count.is_none() && hidden == HiddenCounts::default() {
            let scope = if gaps.is_empty() { "" } else { " in what could be checked" };
            session.ui.note(&format!("no vulnerabilities found{scope}"));
        }

        gate::enforce(session, &report.result)
    }

    fn selects(&self, row: &ImagePackageVulnerability) -> bool {
        let has_state = |state: &FixState| row.kedge_fix_state.as_deref() == Some(fix_word(*state));
        let is_hidden = self.only_fixed && row.fix == kedge_api::NONE_TEXT
            || self.ignore_states.iter().any(has_state);

        self.severity.is_none_or(|least| rating(row).severity() >= least)
            && (!is_hidden || is_malware_id(&row.vuln))
    }
}

pub(crate) async fn run(session: &Session, args: VulnArgs) -> Result<Exit, Failure> {
    let VulnArgs { image, base_digest, mut flags } = args;
    let ignore_files = flags.prepare(session)?;
    let client = session.client()?;
    flags.vendor_only = flags.vendor_only.or((!crate::anchorectl::is_invoked()).then_some(false));

    // The digest of each image, and the gaps of their tag.
    let (name, digests, mut tag_gaps) = match image.parse::<Digest>() {
        Ok(digest) if !flags.gate().is_set() || flags.available_types => {
            (image, vec![digest], Vec::new())
        }
        Ok(_) | Err(_) => {
            let (stored, name) = find_named(session, &client, &image).await?;
            let GatedImages { images, gaps } = if flags.gate().is_set() {
                GatedImages::resolve(session, &client, &name, stored).await?
            } else {
                GatedImages::only(stored)
            };

            if images.len() > 1 {
                let platforms: Vec<String> = images.iter().map(|it| it.platform.clone()).collect();
                session.ui.note(&format!("checking the platforms {}", platforms.join(", ")));
            }
            (name, images.iter().map(|GatedImage { image, .. }| image.image_digest).collect(), gaps)
        }
    };
    if flags.available_types {
        let image_digest = digests[0].to_string();
        let mut types = client.call(GetImageVulnerabilityTypes { image_digest }).await?;
        types.sort_unstable();
        return flags.write_types(session, &types);
    }

    let mut listings = Vec::new();
    for digest in digests {
        listings.push(fetch(session, &client, &flags, &name, digest, base_digest.clone()).await?);
    }

    let mut first = listings.remove(0);
    first.gaps.append(&mut tag_gaps);
    flags.show(session, &client, first, listings, &ignore_files).await
}

async fn fetch(
    session: &Session,
    client: &Client,
    flags: &VulnFlags,
    name: &str,
    digest: Digest,
    base_digest: Option<String>,
) -> Result<Listing, Failure> {
    let query = VulnerabilitiesQuery {
        vendor_only: flags.vendor_only,
        base_digest,
        kedge_repository: names::repository(name),
        force_refresh: flags.refresh.then_some(true),
        include_vuln_description: flags.needs_descriptions().then_some(true),
    };
    let request = GetImageVulnerabilitiesByDigest {
        image_digest: digest.to_string(),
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

    Ok(Listing {
        artifact: Artifact::Image(digest.to_string()),
        name: name.to_owned(),
        rows: std::mem::take(&mut response.vulnerabilities),
        gaps: from_api_or_unknown(response.kedge_not_checked.clone()),
        envelope: json!(response),
        stale_feed: response.kedge_stale_feed,
        accepted_count: response.kedge_accepted_count,
        hidden: response.kedge_hidden.unwrap_or_default(),
    })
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

/// Identifies a row across the platforms of an image.
fn row_key(row: &ImagePackageVulnerability) -> (String, String) {
    (row.vuln.clone(), row.package.clone())
}

fn sort_by_risk(rows: &mut [ImagePackageVulnerability]) {
    rows.sort_by(|a, b| {
        let risk = b.kedge_risk.unwrap_or_default().total_cmp(&a.kedge_risk.unwrap_or_default());
        risk.then_with(|| (rank(b), &a.vuln, &a.package).cmp(&(rank(a), &b.vuln, &b.package)))
    });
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
