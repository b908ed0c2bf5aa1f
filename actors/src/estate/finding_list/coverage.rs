//! Reports which of the selected assets a result does not fully cover.

use super::cache::Cache;
use super::filter::AssetFilter;
use crate::estate::IndexCoverage;
use crate::estate::vulnerable::GAPS as TRUNCATED;
use kedge_artifact::advisory::Scope;
use kedge_artifact::finding::Matches;
use kedge_artifact::package::PackageKind;
use kedge_artifact::problem::Problem;
use kedge_estate::Numbers;
use kedge_matcher::ecosystem_of;
use kedge_model::exposure::Exposure;

/// Problem codes for packages that were not matched against any data.
const GAPS: [&str; 3] = ["advisory_data_missing", "distro_unknown", "nvd_data_missing"];

/// The start of the gap text for an unsupported distribution.
pub(super) const END_OF_LIFE: &str = "end of life of";

const NO_NVD_DATA: &str = "no NVD data";
const UNKNOWN_DISTRIBUTION: &str = "unknown distribution";
const NO_DATA_FOR: &str = "no vulnerability data for ";

/// Returns true if a gap can hide a known vulnerability in this kind of package.
pub(super) fn can_hide(gap: &str, kind: PackageKind) -> bool {
    let ecosystem = |kind| ecosystem_of(kind).map(Scope::label);

    if let Some(place) = gap.strip_prefix(NO_DATA_FOR) {
        let is_for = |kind| ecosystem(kind).is_some_and(|label| label == place);
        let is_ecosystem = PackageKind::ALL.iter().copied().any(is_for);
        return if is_ecosystem { is_for(kind) } else { ecosystem(kind).is_none() };
    }

    match gap {
        UNKNOWN_DISTRIBUTION => kind.is_os(),
        NO_NVD_DATA => !kind.is_os() && ecosystem(kind).is_none(),
        // An ended release has the advisories that it had before, so it depends on the predecessor.
        _ => !gap.starts_with(END_OF_LIFE),
    }
}

/// Describes a problem if it means that packages were not matched against current data.
pub(super) fn gap_text(problem: &Problem) -> Option<String> {
    if problem.code == "distro_end_of_life" && problem.is_gap() {
        return Some(format!("{END_OF_LIFE} {}", problem.place));
    }
    if problem.code == kedge_sbom::attached::UNREADABLE {
        return Some("unreadable attached SBOM".to_owned());
    }
    GAPS.contains(&problem.code.as_str()).then(|| {
        match (problem.code.as_str(), problem.place.as_str()) {
            ("nvd_data_missing", _) => NO_NVD_DATA.to_owned(),
            (_, "") => UNKNOWN_DISTRIBUTION.to_owned(),
            (_, place) => format!("{NO_DATA_FOR}{place}"),
        }
    })
}

/// Starts the gap of a single package. It travels with the other gaps of a batch, but no list shows it.
pub(super) const UNCHECKED_PACKAGE: &str = "package ";

/// Names the gap of a package in any version.
pub(super) fn package_gap(kind: PackageKind, name: &str) -> String {
    format!("{UNCHECKED_PACKAGE}{kind} {}", name.to_lowercase())
}

/// Returns the [`package_gap`] of a problem that left one package unchecked. See [`kedge_matcher::place`].
pub(super) fn package_gap_of(problem: &Problem) -> Option<String> {
    let (kind, rest) = problem.place.split_once(' ').filter(|_| problem.is_gap())?;
    let kind = PackageKind::ALL.iter().find(|known| known.as_str() == kind)?;

    // The name of a scoped npm package starts with the separator.
    let (end, _) = rest.match_indices('@').find(|(position, _)| *position > 0)?;
    Some(package_gap(*kind, &rest[..end]))
}

pub(super) fn package_gaps(matches: &Matches) -> impl Iterator<Item = String> {
    matches.problems.iter().filter_map(package_gap_of)
}

/// Describes a gap of a stored verdict, given its code.
pub(super) fn verdict_gap_text(code: &str) -> String {
    match code {
        "policy_mapping_missing" => "no policy mapping matches".to_owned(),
        "policy_rule_not_judged" => "a policy rule cannot be evaluated".to_owned(),
        "policy_rule_set_not_applied" => "a rule set is for another kind of asset".to_owned(),
        "feed_missing" => "a feed has no data yet".to_owned(),
        "ratings_missing" => "severities are missing until a feed has data".to_owned(),
        _ => format!("not checked: {code}"),
    }
}

/// Describes the reasons why an asset's matches may lack findings.
pub(super) fn gaps(matches: &Matches) -> impl Iterator<Item = String> {
    matches.problems.iter().filter_map(|problem| {
        gap_text(problem).or_else(|| is_truncation(problem).then(|| problem.message.clone()))
    })
}

pub(super) fn is_truncation(problem: &Problem) -> bool {
    problem.is_gap() && TRUNCATED.contains(&problem.code.as_str())
}

/// Counts of the assets that a query selected.
#[derive(Debug, Clone, Default)]
pub struct AssetCoverage {
    pub assets: u64,
    pub checked: u64,
    /// Checked, except for some files or packages.
    pub incomplete: u64,
    /// Analyzed, but not matched yet.
    pub pending: u64,
    pub not_analyzed: u64,
    pub failed: u64,
    /// The running images that a filter for exposed assets omits because their exposure is unknown.
    pub unknown_exposure: u64,
    /// Whether the filters or team rules need the labels or base of an image that was not read.
    pub lacks_details: bool,
    /// Whether the findings are still those of the previous generation.
    pub is_updating: bool,
    /// Why assets are incomplete, with the number of assets for each cause.
    pub gaps: Vec<(String, u64)>,
    /// The name and error of one failed asset.
    pub failure: Option<(String, String)>,
    /// How many of the analyzed images are checked.
    pub images: IndexCoverage,
}

impl AssetCoverage {
    pub(super) fn new(cache: &Cache, filter: &AssetFilter, scope: &Numbers) -> Self {
        let table = &cache.table;
        let checked = scope & &table.checked;
        let analyzed = scope & &table.sets.analyzed;
        let images = &analyzed & &table.sets.images;
        let unread = &checked & &table.sets.with_unread_files;
        let gaps = table.gaps.iter().map(|(gap, assets)| (gap.clone(), assets & &checked));
        let mut gaps: Vec<_> = gaps.chain([("incomplete analysis".to_owned(), unread)]).collect();
        gaps.retain(|(_, assets)| !assets.is_empty());
        let failed: Vec<_> = table.failed.iter().filter(|(it, _)| scope.contains(**it)).collect();
        let describe = |(number, error): &(&u32, &String)| {
            (table.asset(**number).name().to_owned(), (*error).clone())
        };
        Self {
            assets: scope.len(),
            checked: checked.len(),
            incomplete: gaps.iter().fold(Numbers::new(), |all, (_, assets)| all | assets).len(),
            pending: cache.pending(scope).len(),
            not_analyzed: scope.len() - analyzed.len(),
            failed: failed.len() as u64,
            unknown_exposure: unknown_exposure_count(cache, filter),
            lacks_details: cache.needs_details(filter)
                && !(cache.details.missing.is_empty() && cache.details.unreadable.is_empty()),
            is_updating: cache.feed_update.is_some(),
            gaps: gaps.into_iter().map(|(gap, assets)| (gap, assets.len())).collect(),
            failure: failed.first().map(describe),
            images: IndexCoverage {
                indexed: images.intersection_len(&checked),
                images: images.len(),
            },
        }
    }
}

fn unknown_exposure_count(cache: &Cache, filter: &AssetFilter) -> u64 {
    if filter.exposure != Some(Exposure::Exposed) {
        return 0;
    }

    let unknown = AssetFilter { exposure: Some(Exposure::Unknown), ..filter.clone() };
    unknown.select(cache).intersection_len(&filter.running_assets(&cache.table))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_gap_of_a_package_has_no_version_or_path() {
        let gap =
            |place: &str| package_gap_of(&Problem::degraded("package_without_version", place, ""));

        assert_eq!(gap("npm @shop/ui@ /app/a@b"), Some(package_gap(PackageKind::Npm, "@shop/ui")));
        assert_eq!(gap("/app/my files/a@b.jar"), None);
    }

    #[test]
    fn a_gap_hides_only_the_packages_that_it_is_about() {
        for (gap, expected) in [
            ("no vulnerability data for debian:13", [true, false]),
            ("no vulnerability data for npm", [false, true]),
            ("unknown distribution", [true, false]),
            ("no NVD data", [false, false]),
            ("end of life of debian:10", [false, false]),
            ("unreadable attached SBOM", [true, true]),
        ] {
            assert_eq!(
                [PackageKind::Deb, PackageKind::Npm].map(|kind| can_hide(gap, kind)),
                expected,
                "{gap}"
            );
        }
    }
}
