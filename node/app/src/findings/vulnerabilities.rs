//! The vulnerabilities of an image.
//!
//! This module runs the matcher, selects findings and computes CVSS scores. `anchore` reports the
//! selected findings in the contract's format. `kedge` also reports match reasons, suppressed
//! findings and coverage.

pub(crate) mod anchore;
pub(crate) mod kedge;

use crate::Context;
use crate::assets::content;
use crate::assets::content::Inventory;
use crate::assets::images;
use crate::assets::images::ancestors;
use crate::error::AppError;
use crate::identity::Identity;
use kedge_actors::checks::names::Name;
use kedge_actors::estate::finding_list::State;
use kedge_actors::feeds::age::FeedAge;
use kedge_actors::images::results::gap_count;
use kedge_api::anchore::vulnerabilities::HiddenCounts;
use kedge_artifact::advisory::{FixState, Severity, SeverityScheme};
use kedge_artifact::finding::{Finding, Matches};
use kedge_artifact::not_checked::{NotChecked, not_checked};
use kedge_artifact::reference::Reference;
use kedge_artifact::time::Timestamp;
use kedge_model::asset::StoredAsset;
use kedge_model::image::Image;
use kedge_model::permission::Permission;
use std::collections::HashSet;
use std::sync::Arc;

/// The class of packages that a report covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Class {
    /// Packages of the distribution.
    Os,
    NonOs,
    All,
}

impl Class {
    /// Parses the contract's vulnerability type.
    pub(crate) fn parse(word: &str) -> Option<Self> {
        match word {
            "os" => Some(Self::Os),
            "non-os" => Some(Self::NonOs),
            "all" => Some(Self::All),
            _ => None,
        }
    }

    fn contains(self, finding: &Finding) -> bool {
        match self {
            Self::Os => finding.package_kind.is_os(),
            Self::NonOs => !finding.package_kind.is_os(),
            Self::All => true,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Selection {
    pub class: Class,
    /// Exclude findings that the vendor will not fix.
    pub vendor_only: bool,
    /// Digest of a base image to compare with, or `auto`.
    pub base: Option<String>,
}

impl Selection {
    /// Counts the omitted findings of the class: those that are accepted, and the others.
    pub(crate) fn hidden(&self, matches: &Matches) -> (Option<usize>, Option<HiddenCounts>) {
        let count = |state: State| {
            let closed = matches.suppressed.iter().filter(|it| State::of_rule(&it.rule) == state);
            closed.filter(|it| self.class.contains(&it.finding)).count()
        };
        let filtered = matches.findings.iter().filter(|finding| self.filters_out(finding));
        let others = HiddenCounts {
            not_affected: count(State::NotAffected),
            suppressed: count(State::Suppressed),
            wont_fix: filtered.filter(|finding| self.class.contains(finding)).count(),
        };

        let accepted = Some(count(State::Accepted)).filter(|count| *count > 0);
        (accepted, Some(others).filter(|counts| *counts != HiddenCounts::default()))
    }

    fn filters_out(&self, finding: &Finding) -> bool {
        self.vendor_only && finding.fix.state == FixState::WontFix
    }
}

/// The selected findings of an image.
pub(crate) struct Report {
    pub image: Image,
    /// The matcher's unfiltered result.
    pub matches: Arc<Matches>,
    /// The selected findings, in the matcher's order.
    pub chosen: Vec<SelectedFinding>,
    /// The base image of the comparison.
    pub base_digest: Option<String>,
    /// The reason why the comparison with the base image failed.
    pub base_problem: Option<String>,
    pub not_checked: Vec<NotChecked>,
    pub stale_feed: Option<FeedAge>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SelectedFinding {
    /// The position in [`Matches::findings`].
    pub index: usize,
    /// True if the base image has the same finding.
    pub inherited: bool,
    /// The earliest possible detection: the later of the image's analysis and the vulnerability's
    /// publication.
    pub detected_at: Timestamp,
}

/// The scores of a CVSS vector, rounded to one decimal place like published scores.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Scores {
    pub base: f64,
    pub exploitability: f64,
    pub impact: f64,
}

/// Returns `None` unless the severity is a valid CVSS 2 vector.
pub(crate) fn cvss2_scores(severity: &Severity) -> Option<Scores> {
    if severity.scheme != SeverityScheme::Cvss2 {
        return None;
    }
    let vector: cvss::v2::Vector = severity.value.parse().ok()?;
    let base = severity.score.unwrap_or_else(|| vector.score().value());
    let (exploitability, impact) = (vector.exploitability().value(), vector.impact().value());
    Some(rounded(base, exploitability, impact))
}

/// Returns `None` unless the severity is a valid CVSS 3 vector.
pub(crate) fn cvss3_scores(severity: &Severity) -> Option<Scores> {
    match severity.scheme {
        SeverityScheme::Cvss30 | SeverityScheme::Cvss31 => {}
        SeverityScheme::Word | SeverityScheme::Cvss2 | SeverityScheme::Cvss40 => return None,
    }
    let vector: cvss::v3::Vector = severity.value.parse().ok()?;
    // The `cvss` crate accepts a vector that lacks base metrics and gives it a score of 0.
    let has_metric =
        |metric: &&str| severity.value.split('/').any(|part| part.starts_with(*metric));
    if !["AV:", "AC:", "PR:", "UI:", "S:", "C:", "I:", "A:"].iter().all(has_metric) {
        return None;
    }
    let base = severity.score.unwrap_or_else(|| vector.base_score().value());
    // The crate returns the impact sub-score (ISS), from which NVD's impact score is derived
    // (CVSS 3.1 specification, section 7.1).
    let iss = vector.impact().value();
    let impact = if severity.value.contains("/S:C") {
        7.52 * (iss - 0.029) - 3.25 * (iss - 0.02).powi(15)
    } else {
        6.42 * iss
    };
    Some(rounded(base, vector.exploitability().value(), impact))
}

fn rounded(base: f64, exploitability: f64, impact: f64) -> Scores {
    let round = |score: f64| (score.max(0.0) * 10.0).round() / 10.0;
    Scores { base: round(base), exploitability: round(exploitability), impact: round(impact) }
}

pub(crate) fn is_nvd(severity: &Severity) -> bool {
    severity.source.eq_ignore_ascii_case("nvd")
}

/// The vulnerability, package name and version, which identify the same finding in the base image.
type FindingKey<'a> = (&'a str, &'a str, &'a str);

fn finding_key(finding: &Finding) -> FindingKey<'_> {
    (&finding.vulnerability, &finding.package_name, &finding.package_version)
}

pub(crate) fn select_findings(
    asset: &dyn StoredAsset,
    matches: &Matches,
    base: &Matches,
    selection: &Selection,
) -> Vec<SelectedFinding> {
    let inherited: HashSet<FindingKey<'_>> = base.findings.iter().map(finding_key).collect();
    let analyzed = asset.analyzed_at().unwrap_or(asset.added_at());
    let findings = matches.findings.iter().enumerate();
    findings
        .filter(|(_, finding)| selection.class.contains(finding))
        .filter(|(_, finding)| !selection.filters_out(finding))
        .map(|(index, finding)| SelectedFinding {
            index,
            inherited: inherited.contains(&finding_key(finding)),
            detected_at: finding.published.map_or(analyzed, |published| published.max(analyzed)),
        })
        .collect()
}

/// Matches an analyzed image against the current advisory data and selects findings.
pub(crate) async fn vulnerabilities(
    cx: &Context,
    caller: &Identity,
    digest: &str,
    name: Option<&Name>,
    selection: &Selection,
) -> Result<Report, AppError> {
    let (Inventory { image, sbom }, matches) = findings_under(cx, caller, digest, name).await?;
    let base_digest =
        ancestors::resolve_base_digest(cx, caller, &image, selection.base.as_deref()).await?;
    let (base, base_problem) = match &base_digest {
        None if selection.base.is_some() => {
            let text = "no base image was found in the account";
            (Arc::default(), Some(text.to_owned()))
        }
        None => (Arc::default(), None),
        Some(base) => match base_matches(cx, caller, base).await {
            Ok(base) => (base, None),
            Err(error) if error.status() < 500 => (Arc::default(), Some(error.to_string())),
            Err(error) => return Err(error),
        },
    };
    let selection = selection.clone();
    let stale_feed = cx.system().evaluator().stale_feed(&image).await?;
    let expired = super::checks::stale_feeds::gaps(cx, stale_feed.as_ref());
    crate::blocking(move || {
        let chosen = select_findings(&image, &matches, &base, &selection);
        let not_checked = [not_checked(&matches.gaps(&sbom)), expired].concat();
        Report { image, matches, chosen, base_digest, base_problem, not_checked, stale_feed }
    })
    .await
}

async fn base_matches(
    cx: &Context,
    caller: &Identity,
    base: &str,
) -> Result<Arc<Matches>, AppError> {
    let image = images::analyzed_image(cx, caller, base, Permission::GetImage).await?;
    let sbom = cx.system().results().sbom(&image).await?;
    Ok(cx.system().matcher().findings(&image, None, sbom).await?)
}

/// Returns the inventory of an analyzed image and the matcher's unfiltered result.
pub(crate) async fn findings(
    cx: &Context,
    caller: &Identity,
    digest: &str,
) -> Result<(Inventory, Arc<Matches>), AppError> {
    findings_under(cx, caller, digest, None).await
}

/// Parses the repository whose waivers a request selects.
pub(crate) fn parse_repository(text: Option<&str>) -> Result<Option<Name>, AppError> {
    let reference = text.map(str::parse::<Reference>).transpose();
    let reference = reference.map_err(|error| AppError::invalid(format!("repository: {error}")))?;
    Ok(reference.map(|it| Name::new(&it.registry, &it.repository, "")))
}

/// Like [`findings`], with the waivers for one of the image's names.
pub(crate) async fn findings_under(
    cx: &Context,
    caller: &Identity,
    digest: &str,
    name: Option<&Name>,
) -> Result<(Inventory, Arc<Matches>), AppError> {
    let inventory = content::inventory(cx, caller, digest).await?;
    let sbom = Arc::clone(&inventory.sbom);
    let matches = cx.system().matcher().findings(&inventory.image, name, sbom).await?;
    Ok((inventory, matches))
}

/// Returns the gaps in an image's analysis, or an empty list if the image is not analyzed yet.
pub(crate) async fn analysis_gaps(
    cx: &Context,
    image: &Image,
) -> Result<Vec<NotChecked>, AppError> {
    // Most images have no gaps, so avoid loading their SBOM.
    match &image.result {
        Some(result)
            if gap_count(result) > 0 || cx.system().results().has_attached_sbom(image)? =>
        {
            Ok(not_checked(&cx.system().results().sbom(image).await?.problems))
        }
        Some(_) | None => Ok(Vec::new()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::advisory::SeverityRank;

    fn severity(scheme: SeverityScheme, value: &str, score: Option<f64>) -> Severity {
        let (value, source) = (value.to_owned(), "NVD".to_owned());
        Severity { scheme, value, source, score, rank: SeverityRank::Critical }
    }

    #[test]
    fn published_scores() {
        // CVE-2021-44228 and CVE-2014-0160 as NVD publishes them.
        let log4shell = "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:C/C:H/I:H/A:H";
        let scores = cvss3_scores(&severity(SeverityScheme::Cvss31, log4shell, None)).unwrap();
        assert_eq!(scores, Scores { base: 10.0, exploitability: 3.9, impact: 6.0 });
        let heartbleed = severity(SeverityScheme::Cvss2, "AV:N/AC:L/Au:N/C:P/I:N/A:N", Some(5.0));
        let scores = cvss2_scores(&heartbleed).unwrap();
        assert_eq!(scores, Scores { base: 5.0, exploitability: 10.0, impact: 2.9 });
        assert!(is_nvd(&heartbleed));
    }

    #[test]
    fn broken_vectors_have_no_scores() {
        for value in ["", "CVSS:3.1", "AV:X", "high"] {
            assert_eq!(cvss3_scores(&severity(SeverityScheme::Cvss31, value, None)), None);
            assert_eq!(cvss2_scores(&severity(SeverityScheme::Cvss2, value, None)), None);
        }
        assert_eq!(cvss3_scores(&severity(SeverityScheme::Word, "high", None)), None);
    }
}
