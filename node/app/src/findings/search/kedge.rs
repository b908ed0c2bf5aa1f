//! Searches across everything, in our own shapes.

use crate::Context;
use crate::assets::content::type_word;
use crate::assets::images::ImageView;
use crate::assets::images::kedge::{action, verdict};
use crate::error::AppError;
use crate::findings::search;
use crate::findings::search::anchore::{Page, check_ids, image, looked_at, severity, versions};
use crate::findings::search::{ByVulnerability, Occurrence, Record, Search, VulnerableImages};
use crate::handler::{Handlers, Serialized, large};
use crate::identity::Identity;
use kedge_api::anchore::search::SEARCH_PAGE_MAX;
use kedge_api::kedge::findings::convert::{epss, fix_word, kev, not_checked};
use kedge_api::kedge::search as api;
use kedge_api::kedge::search::{Operations, QueryImagesByVulnerability, SearchVulnerabilities};
use kedge_artifact::advisory::{Affected, Verdict, VulnerabilityStatus};
use kedge_artifact::time::Timestamp;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(query_images_by_vulnerability).add(search_vulnerabilities)
}

/// What separates id and driver in the place of a page.
const PLACE: char = '/';

async fn query_images_by_vulnerability(
    cx: &Context,
    caller: &Identity,
    QueryImagesByVulnerability { query }: QueryImagesByVulnerability,
) -> Result<api::PaginatedVulnerableImageList, AppError> {
    let api::QueryByVulnerabilityQuery {
        vulnerability_id,
        known_exploited,
        namespace,
        affected_package,
        severity: minimum_severity,
        vendor_only,
        verdict: wanted_verdict,
        running,
        include_suppressed,
        page,
        limit,
    } = query;
    let page = Page::new(page, limit);
    let wanted = ByVulnerability {
        id: vulnerability_id,
        exploited: known_exploited.unwrap_or(false),
        scope: namespace,
        package: affected_package,
        severity: severity(minimum_severity.as_deref())?,
        vendor_only: vendor_only.unwrap_or(true),
        verdict: wanted_verdict.map(action),
        running: running.unwrap_or(false),
        include_suppressed: include_suppressed.unwrap_or(false),
    };
    let window = page.window();
    let VulnerableImages { found, verdicts, containers } =
        search::images_by_vulnerability(cx, caller, &wanted, window).await?;
    let judged = |row: &(ImageView, Vec<Occurrence>)| {
        let digest = &row.0.image.digest;
        api::VulnerableImage {
            verdict: verdicts.get(digest).copied().map(verdict),
            running: containers.get(digest).copied(),
            ..vulnerable_image(row)
        }
    };
    Ok(api::PaginatedVulnerableImageList {
        returned_count: found.images.len(),
        images: found.images.iter().map(judged).collect(),
        next_page: page.next(found.is_more),
        page: page.number.to_string(),
        looked_at: looked_at(found.indexed),
    })
}

/// An image with the packages that have the vulnerability.
pub(crate) fn vulnerable_image(
    (row, findings): &(ImageView, Vec<Occurrence>),
) -> api::VulnerableImage {
    let package = |Occurrence { finding, suppression }: &Occurrence| api::VulnerablePackage {
        vulnerability_id: finding.vulnerability.clone(),
        name: finding.package_name.clone(),
        version: finding.package_version.clone(),
        kind: type_word(finding.package_kind).to_owned(),
        namespace: finding.scope.label(),
        severity: finding.severity.title().to_owned(),
        fix: finding.fix.versions.clone(),
        suppressed_by: suppression.as_ref().map(|(rule, _)| rule.clone()),
        suppression_reason: suppression.as_ref().map(|(_, reason)| reason.clone()),
    };
    let affected_packages = findings.iter().map(package).collect();
    api::VulnerableImage { image: image(row), affected_packages, verdict: None, running: None }
}

async fn search_vulnerabilities(
    cx: &Context,
    caller: &Identity,
    SearchVulnerabilities { query }: SearchVulnerabilities,
) -> Result<Serialized<api::VulnerabilityRecordList>, AppError> {
    let api::SearchVulnerabilitiesQuery {
        id,
        package,
        purl,
        scope,
        severity: minimum_severity,
        kev,
        epss,
        since,
        limit,
        after,
    } = query;
    check_ids(&id)?;
    let malformed =
        |name: &str, what: String| AppError::Malformed(format!("query parameter {name}: {what}"));
    let purl = purl.as_deref().map(|text| {
        kedge_artifact::purl::package(text)
            .map(|(_, name)| name)
            .ok_or_else(|| malformed("purl", "expected pkg:TYPE/NAME".to_owned()))
    });
    let since = since.as_deref().map(|text| {
        text.parse::<Timestamp>().map_err(|error| malformed("since", error.to_string()))
    });
    let after = after.as_deref().map(|text| {
        let parts = text.rsplit_once(PLACE).map(|(id, driver)| (id.to_owned(), driver.to_owned()));
        parts.ok_or_else(|| {
            malformed("after", "expected the 'next' value of an earlier page".to_owned())
        })
    });
    let search = Search {
        ids: id,
        package: purl.transpose()?.or(package),
        scope,
        severity: severity(minimum_severity.as_deref())?,
        kev,
        epss,
        since: since.transpose()?,
    };
    let limit = limit.unwrap_or(SEARCH_PAGE_MAX).clamp(1, SEARCH_PAGE_MAX);
    let found =
        search::search_vulnerabilities(cx, caller, search, after.transpose()?, limit).await?;
    let (generation, records, is_more) = found;
    let not_checked = not_checked(&search::exploited_gap(cx).await?);
    large(move || {
        let last = records.last().map(|record| &record.advisory.vulnerability);
        let next = last.filter(|_| is_more).map(|v| format!("{}{PLACE}{}", v.id, v.driver));
        let vulnerabilities = records.iter().map(record).collect();
        Ok(api::VulnerabilityRecordList { generation, vulnerabilities, not_checked, next })
    })
    .await
}

const fn record_status(status: VulnerabilityStatus, is_withdrawn: bool) -> api::RecordStatus {
    if is_withdrawn {
        return api::RecordStatus::Withdrawn;
    }
    match status {
        VulnerabilityStatus::Active => api::RecordStatus::Active,
        VulnerabilityStatus::Analyzing => api::RecordStatus::Analyzing,
        VulnerabilityStatus::Disputed => api::RecordStatus::Disputed,
        VulnerabilityStatus::Rejected => api::RecordStatus::Rejected,
    }
}

const fn verdict_word(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Affected => "affected",
        Verdict::Unaffected => "unaffected",
        Verdict::UnderInvestigation => "under_investigation",
    }
}

fn record(record: &Record) -> api::VulnerabilityRecord {
    let vulnerability = &record.advisory.vulnerability;
    let affected = |row: &Affected| api::AffectedPackage {
        scope: row.scope.label(),
        package: row.package.clone(),
        verdict: verdict_word(row.verdict).to_owned(),
        versions: versions(row),
        fix_state: fix_word(row.fix.state).to_owned(),
        fixed_in: row.fix.versions.clone(),
    };
    api::VulnerabilityRecord {
        id: vulnerability.id.clone(),
        driver: vulnerability.driver.clone(),
        aliases: vulnerability.aliases.clone(),
        upstream: vulnerability.upstream.clone(),
        status: record_status(vulnerability.status, vulnerability.withdrawn.is_some()),
        severity: record.severity.as_str().to_owned(),
        summary: vulnerability.summary.clone(),
        details: vulnerability.details.clone(),
        references: vulnerability.references.iter().map(|link| link.url.clone()).collect(),
        published: vulnerability.published,
        modified: vulnerability.modified,
        epss: record.epss.map(epss),
        kev: record.kev.as_ref().map(kev),
        affected: record.advisory.affected.iter().map(affected).collect(),
    }
}
