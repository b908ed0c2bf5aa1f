//! Search handlers of the kedge API.

use crate::Context;
use crate::assets::content::package_type_name;
use crate::assets::images::ImageView;
use crate::assets::images::kedge::{action, verdict};
use crate::error::AppError;
use crate::findings::list::coverage_warnings;
use crate::findings::search;
use crate::findings::search::anchore::{
    Page, affected_versions, check_ids, parse_severity, to_image_reference, to_search_coverage,
};
use crate::handler::{Handlers, Serialized, large};
use crate::identity::Identity;
use crate::runtime::inventory::running::{require_placement, running_counts};
use crate::system::status::stale_results_warning;
use kedge_actors::checks::names::repository_part;
use kedge_actors::estate::Window;
use kedge_actors::estate::finding_list::{Asset, Occurrence, VulnerabilityQuery, VulnerableImages};
use kedge_actors::feeds::search::{Record, Search};
use kedge_api::anchore::search::SEARCH_PAGE_MAX;
use kedge_api::kedge::findings::convert::{epss, fix_word, kev, not_checked, severities};
use kedge_api::kedge::search as api;
use kedge_api::kedge::search::{Operations, QueryImagesByVulnerability, SearchVulnerabilities};
use kedge_artifact::advisory::{Affected, Verdict, VulnerabilityStatus};
use kedge_artifact::package::PackageKind;
use kedge_artifact::purl;
use kedge_artifact::time::Timestamp;
use kedge_model::evaluation::Action;
use kedge_policy::Outcome;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(query_images_by_vulnerability).add(search_vulnerabilities)
}

/// Separates the ID from the driver in a page cursor.
const CURSOR_SEPARATOR: char = '/';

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
        verdict: verdict_filter,
        running,
        include_suppressed,
        page,
        limit,
    } = query;
    let page = Page::new(page, limit);
    let exploited_only = known_exploited.unwrap_or(false);
    let running_only = running.unwrap_or(false);
    let verdict_filter = verdict_filter.map(action);
    let query = VulnerabilityQuery {
        id: vulnerability_id,
        exploited_only,
        scope: namespace,
        package: affected_package,
        min_severity: parse_severity(minimum_severity.as_deref())?,
        omit_wont_fix: vendor_only.unwrap_or(false),
        include_waived: include_suppressed.unwrap_or(false),
    };
    check_query(cx, &query).await?;

    // The verdict and running filters apply after the search, so pagination must follow them.
    let filters_images = verdict_filter.is_some() || running_only;
    let (estate, window) = (cx.system().estate(), page.window());
    let search_window = if filters_images { Window { skip: 0, limit: usize::MAX } } else { window };
    let result = estate.with_vulnerability(&caller.account, query, search_window).await?;
    let warnings = warnings(cx, &result);
    let VulnerableImages { matches: mut found, assets, .. } = result;

    if running_only {
        require_placement(cx, &caller.account).await?;
    }
    let containers = running_counts(cx, caller).await?;
    if filters_images {
        found.images.retain(|(image, _)| {
            verdict_filter.is_none_or(|it| listed_action(&assets[&image.digest]) == Some(it))
                && (!running_only || containers.contains_key(&image.digest))
        });
        found.images.drain(..window.skip.min(found.images.len()));
        found.is_more = found.images.len() > window.limit;
        found.images.truncate(window.limit);
    }
    let found = search::with_tags(cx, found).await?;
    let to_api = |row: &(ImageView, Vec<Occurrence>)| {
        let asset = &assets[&row.0.image.digest];
        let running = containers.get(&asset.digest).copied();
        api::VulnerableImage {
            verdict: listed_action(asset).map(verdict),
            running,
            ..vulnerable_image(row, asset, running.is_some())
        }
    };
    Ok(api::PaginatedVulnerableImageList {
        returned_count: found.images.len(),
        images: found.images.iter().map(to_api).collect(),
        next_page: page.next(found.has_more),
        page: page.number.to_string(),
        looked_at: to_search_coverage(found.indexed),
        warnings,
    })
}

async fn check_query(cx: &Context, query: &VulnerabilityQuery) -> Result<(), AppError> {
    if query.exploited_only {
        cx.system().feeds().require_kev_data().await?;
    } else if query.id.is_none() {
        let text = "vulnerability_id is required unless known_exploited=true is set";
        return Err(AppError::invalid(text));
    }
    Ok(())
}

/// Returns the reasons why the result may lack images.
fn warnings(cx: &Context, result: &VulnerableImages) -> Vec<String> {
    let mut warnings = Vec::from_iter(stale_results_warning(cx));
    if !result.has_data {
        let text = "No image was searched, because there is no vulnerability data. Run 'kedgectl \
                    feed status' for details.";
        warnings.push(text.to_owned());
    } else if result.coverage.assets > 0 {
        warnings.extend(coverage_warnings(&result.coverage));
    }
    warnings
}

/// Returns `None` if the verdict is incomplete, or if the image is neither tagged nor in use, so that
/// its verdict no longer follows the policy.
fn listed_action(asset: &Asset) -> Option<Action> {
    let is_evaluated = asset.is_in_use || !asset.tags().is_empty();
    let stored = asset.verdict().filter(|_| is_evaluated)?;
    (stored.outcome(false) != Outcome::Incomplete).then_some(stored.action)
}

pub(crate) fn vulnerable_image(
    (row, findings): &(ImageView, Vec<Occurrence>),
    asset: &Asset,
    is_running: bool,
) -> api::VulnerableImage {
    let package = |Occurrence { record, suppression }: &Occurrence| api::VulnerablePackage {
        vulnerability_id: record.advisory.clone(),
        name: record.package.clone(),
        version: record.version.clone(),
        kind: package_type_name(record.kind).to_owned(),
        namespace: record.scope.clone(),
        severity: record.severity.title().to_owned(),
        fix: record.fixed_versions.clone(),
        suppressed_by: suppression.as_ref().map(|(rule, _)| (*rule).to_owned()),
        suppression_reason: suppression.as_ref().map(|(_, reason)| reason.clone()),
    };
    let affected_packages = findings.iter().map(package).collect();

    // Waivers apply by repository, and the asset is named after one in which a finding is open.
    let mut image = to_image_reference(row);
    let first = image.tag_history.first().map(|tag| tag.full_tag.as_str());
    let displayed = image.kedge_name.as_deref().or(first);
    if displayed.is_some_and(|name| repository_part(name) != asset.repository()) {
        image.kedge_name = (first != Some(asset.name())).then(|| asset.name().to_owned());
    }

    api::VulnerableImage {
        image,
        affected_packages,
        verdict: None,
        running: None,
        current: Some(asset.is_current() || is_running),
    }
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
    let malformed = |name: &str, problem: String| {
        AppError::Malformed(format!("query parameter {name}: {problem}"))
    };
    let (distribution, version) =
        purl.as_deref().map(purl::namespace_and_version).unwrap_or_default();
    let purl = purl.as_deref().map(|text| {
        purl::package(text).ok_or_else(|| malformed("purl", "expected pkg:TYPE/NAME".to_owned()))
    });
    let (purl_type, purl_name) = purl.transpose()?.unzip();
    let since = since.as_deref().map(|text| {
        text.parse::<Timestamp>().map_err(|error| malformed("since", error.to_string()))
    });
    let after = after.as_deref().map(|text| {
        let parts = text
            .rsplit_once(CURSOR_SEPARATOR)
            .map(|(id, driver)| (id.to_owned(), driver.to_owned()));
        parts.ok_or_else(|| {
            malformed("after", "expected the 'next' value of an earlier page".to_owned())
        })
    });
    let search = Search {
        ids: id,
        package: purl_name.or(package),
        kind: purl_type.as_deref().and_then(PackageKind::of_purl_type),
        distribution,
        version,
        scope,
        severity: parse_severity(minimum_severity.as_deref())?,
        kev,
        epss,
        since: since.transpose()?,
    };
    let limit = limit.unwrap_or(SEARCH_PAGE_MAX).clamp(1, SEARCH_PAGE_MAX);
    let (generation, records, has_more) =
        search::search_records(cx, caller, search, after.transpose()?, limit).await?;
    let not_checked = not_checked(&search::missing_kev_gap(cx).await?);
    large(move || {
        let last = records.last().map(|record| &record.advisory.vulnerability);
        let next =
            last.filter(|_| has_more).map(|v| format!("{}{CURSOR_SEPARATOR}{}", v.id, v.driver));
        let vulnerabilities = records.iter().map(to_api_record).collect();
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

const fn verdict_name(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Affected => "affected",
        Verdict::Unaffected => "unaffected",
        Verdict::UnderInvestigation => "under_investigation",
    }
}

fn to_api_record(record: &Record) -> api::VulnerabilityRecord {
    let vulnerability = &record.advisory.vulnerability;
    let affected = |row: &Affected| api::AffectedPackage {
        scope: row.scope.label(),
        package: row.package.clone(),
        verdict: verdict_name(row.verdict).to_owned(),
        versions: affected_versions(row),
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
        severities: severities(&vulnerability.severities),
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
