//! Search handlers of the Anchore API.

use crate::Context;
use crate::assets::content::package_type_name;
use crate::assets::images::ImageView;
use crate::error::AppError;
use crate::findings::search;
use crate::findings::vulnerabilities::anchore::{Ratings, to_nvd_data, to_vendor_data};
use crate::handler::{Handlers, Serialized, large, unknown};
use crate::identity::Identity;
use kedge_actors::estate::{IndexCoverage, PackageFilter, Window};
use kedge_actors::feeds::search::{Record, Search, affects};
use kedge_api::anchore::search as api;
use kedge_api::anchore::search::{
    Operations, QueryImagesByPackage, QueryVulnerabilities, SEARCH_IDS_MAX, SEARCH_PAGE_MAX,
};
use kedge_api::kedge::findings::convert::not_checked;
use kedge_api::text_or_none;
use kedge_artifact::advisory::{Affected, FixState, Range, SeverityRank, Verdict};
use kedge_artifact::package::Package;

/// The maximum number of records for one query, far more than the allowed number of IDs can match.
const RECORDS_MAX: usize = 10_000;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(query_vulnerabilities).add(query_images_by_package)
}

/// A page with a bounded size. The contract numbers pages from 1.
pub(crate) struct Page {
    pub(crate) number: usize,
    limit: usize,
}

impl Page {
    pub(crate) fn new(page: Option<u32>, limit: Option<u32>) -> Self {
        let limit = limit.map_or(SEARCH_PAGE_MAX, |limit| limit as usize).min(SEARCH_PAGE_MAX);
        Self { number: page.unwrap_or(1) as usize, limit }
    }

    pub(crate) fn window(&self) -> Window {
        Window { skip: (self.number - 1).saturating_mul(self.limit), limit: self.limit }
    }

    /// Returns the next page number, or an empty string on the last page. If the field were absent,
    /// a client would keep the value from the previous page.
    pub(crate) fn next(&self, has_more: bool) -> String {
        if has_more { (self.number + 1).to_string() } else { String::new() }
    }
}

pub(crate) fn parse_severity(word: Option<&str>) -> Result<Option<SeverityRank>, AppError> {
    let words: Vec<&str> = SeverityRank::ALL.iter().map(|rank| rank.as_str()).collect();
    word.map(|word| SeverityRank::parse(word).ok_or_else(|| unknown("severity", &words)))
        .transpose()
}

pub(super) fn to_image_reference(view: &ImageView) -> api::ImageReference {
    let image = &view.image;
    let tag = |seen: &kedge_model::image::ImageTag| api::TagEntry {
        full_tag: seen.full_tag(),
        registry: seen.registry.clone(),
        repo: seen.repository.clone(),
        tag: seen.tag.clone(),
        tag_detected_at: seen.detected_at,
    };
    api::ImageReference {
        image_digest: image.digest,
        image_id: image.image_id.map(|id| id.hex()),
        analyzed_at: image.analyzed_at,
        tag_history: view.tags.iter().map(tag).collect(),
        kedge_name: view.other_name(),
        kedge_more_tags: Some(view.more_tags).filter(|count| *count > 0),
    }
}

pub(crate) const fn to_search_coverage(indexed: IndexCoverage) -> api::LookedAt {
    api::LookedAt { indexed: indexed.indexed, images: indexed.images }
}

async fn query_images_by_package(
    cx: &Context,
    caller: &Identity,
    QueryImagesByPackage { query }: QueryImagesByPackage,
) -> Result<api::PaginatedImageList, AppError> {
    let api::QueryByPackageQuery { name, package_type, version, page, limit } = query;
    let page = Page::new(page, limit);
    // No version starts with a range operator.
    let (range, version) = match version {
        Some(text) if text.starts_with(['<', '>', '=', '!', '~', '^']) => (Some(text), None),
        version => (None, version),
    };
    let filter = PackageFilter { name: Some(name), range, ..PackageFilter::default() };
    let matches = move |package: &Package| {
        // Accept both the contract's name for the type and kedge's own.
        let is_kind = |word: &String| {
            word == package_type_name(package.kind)
                || word.eq_ignore_ascii_case(package.kind.as_str())
        };
        package_type.as_ref().is_none_or(is_kind)
            && version.as_ref().is_none_or(|it| *it == package.version)
    };
    let estate = cx.system().estate();
    let found = estate.with_package(&caller.account, filter, matches, page.window()).await?;
    let found = search::with_tags(cx, found).await?;
    let package = |package: &Package| api::PackageReference {
        name: package.name.clone(),
        version: package.version.clone(),
        kind: package_type_name(package.kind).to_owned(),
        will_not_fix: None,
    };
    let images = found.images.iter().map(|(row, packages)| api::ImageWithPackages {
        image: to_image_reference(row),
        packages: packages.iter().map(package).collect(),
    });
    Ok(api::PaginatedImageList {
        returned_count: found.images.len(),
        images: images.collect(),
        next_page: page.next(found.has_more),
        page: page.number.to_string(),
        kedge_looked_at: to_search_coverage(found.indexed),
    })
}

fn format_range(range: &Range) -> String {
    let from = range.introduced.as_deref().filter(|version| *version != "0");
    let bounds = [
        from.map(|version| format!(">= {version}")),
        range.fixed.as_ref().map(|version| format!("< {version}")),
        range.last_affected.as_ref().map(|version| format!("<= {version}")),
    ];
    let bounds: Vec<String> = bounds.into_iter().flatten().collect();
    if bounds.is_empty() { "any version".to_owned() } else { bounds.join(", ") }
}

pub(super) fn affected_versions(row: &Affected) -> Vec<String> {
    row.ranges.iter().map(format_range).chain(row.versions.iter().cloned()).collect()
}

/// Splits a record into one item for each scope, which the contract calls a namespace.
/// Omits the scopes in which no row is selected.
fn split_by_scope(
    record: &Record,
    namespaces: &[String],
    is_selected: impl Fn(&Affected) -> bool,
) -> Vec<api::StandaloneVulnerability> {
    let vulnerability = &record.advisory.vulnerability;
    let mut scopes: Vec<String> = record
        .advisory
        .affected
        .iter()
        .filter(|row| is_selected(row))
        .map(|row| row.scope.label())
        .collect();
    scopes.sort_unstable();
    scopes.dedup();
    scopes.retain(|scope| namespaces.is_empty() || namespaces.contains(scope));
    let ids = vulnerability.aliases.iter().chain(&vulnerability.upstream);
    let ratings = Ratings {
        id: &vulnerability.id,
        cve: ids.into_iter().find(|id| id.starts_with("CVE-")).unwrap_or(&vulnerability.id),
        severities: &vulnerability.severities,
        is_kev: record.kev.is_some(),
        epss: record.epss,
    };
    let text = match vulnerability.details.as_str() {
        "" => &vulnerability.summary,
        details => details,
    };
    let reference = |link: &kedge_artifact::advisory::Link| api::VulnerabilityReference {
        source: vulnerability.driver.clone(),
        tags: Some(link.kind.clone()).filter(|kind| !kind.is_empty()).into_iter().collect(),
        url: link.url.clone(),
    };
    let package = |row: &Affected| api::PackageReference {
        name: row.package.clone(),
        version: match affected_versions(row) {
            versions if versions.is_empty() => "*".to_owned(),
            versions => versions.join(" || "),
        },
        kind: row.scope.label().split(':').next().unwrap_or_default().to_owned(),
        will_not_fix: Some(row.fix.state == FixState::WontFix),
    };
    let item = |scope: String| {
        let rows = record.advisory.affected.iter().filter(|row| row.scope.label() == scope);
        api::StandaloneVulnerability {
            id: vulnerability.id.clone(),
            affected_packages: rows
                .filter(|row| row.verdict != Verdict::Unaffected)
                .map(package)
                .collect(),
            namespace: scope,
            severity: record.severity.title().to_owned(),
            link: text_or_none(vulnerability.references.first().map_or("", |link| &link.url)),
            nvd_data: to_nvd_data(&ratings),
            vendor_data: to_vendor_data(&ratings),
            description: text_or_none(text),
            references: vulnerability.references.iter().map(reference).collect(),
        }
    };
    scopes.into_iter().map(item).collect()
}

async fn query_vulnerabilities(
    cx: &Context,
    caller: &Identity,
    QueryVulnerabilities { query }: QueryVulnerabilities,
) -> Result<Serialized<api::PaginatedVulnerabilityList>, AppError> {
    let api::QueryVulnerabilitiesQuery {
        id: ids,
        affected_package: package,
        affected_package_version: version,
        page,
        limit,
        namespace: namespaces,
    } = query;
    let page = Page::new(page, limit);
    check_ids(&ids)?;
    let search = Search { ids, ..Search::default() };
    let (_, records, has_more) =
        search::search_records(cx, caller, search, None, RECORDS_MAX).await?;
    if has_more {
        let text = format!("these IDs match more than {RECORDS_MAX} records; request fewer IDs");
        return Err(AppError::Malformed(text));
    }
    let kedge_not_checked = not_checked(&search::missing_kev_gap(cx).await?);
    large(move || {
        let is_selected = |row: &Affected| match (&package, &version) {
            (Some(name), _) if *name != row.package => false,
            (_, Some(version)) => affects(row, version),
            (Some(_), None) => row.verdict != Verdict::Unaffected,
            (None, None) => true,
        };
        let items =
            records.iter().flat_map(|record| split_by_scope(record, &namespaces, is_selected));

        let mut items: Vec<_> = items.collect();
        items.sort_by(|a, b| (&b.id, &b.namespace).cmp(&(&a.id, &a.namespace)));
        let Window { skip, limit } = page.window();
        let has_more = items.len() > skip.saturating_add(limit);
        let vulnerabilities: Vec<_> = items.into_iter().skip(skip).take(limit).collect();
        Ok(api::PaginatedVulnerabilityList {
            page: page.number.to_string(),
            next_page: page.next(has_more),
            returned_count: vulnerabilities.len(),
            kedge_not_checked,
            vulnerabilities,
        })
    })
    .await
}

pub(crate) fn check_ids(ids: &[String]) -> Result<(), AppError> {
    if ids.len() > SEARCH_IDS_MAX {
        let text = format!("too many IDs in one request (limit: {SEARCH_IDS_MAX})");
        return Err(AppError::Malformed(text));
    }
    Ok(())
}
