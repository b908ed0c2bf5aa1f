//! Finds the assets that an exception applies to.

use super::asset::Asset;
use super::filter::AssetFilter;
use super::loader::Loader;
use super::record::Record;
use super::search::{SearchResult, VulnerabilityQuery, VulnerableImages, all_images};
use crate::checks::exceptions;
use crate::estate::{Estate, Window};
use crate::runtime::fault::Fault;
use kedge_artifact::finding::Finding;
use kedge_artifact::purl;
use kedge_estate::Numbers;
use kedge_model::exception::{Scope, Subject};
use kedge_model::limits::EXCEPTION_IMAGES_MAX;
use kedge_model::tokens::AccountName;
use std::collections::BTreeSet;

/// Maximum number of repository names in a warning.
const SUGGESTIONS_MAX: usize = 3;

/// Returns true if the finding is in the exception's package.
fn is_in(package: &str, finding: &Finding) -> bool {
    let version = |text: &str| {
        let text = text.split(['?', '#']).next().unwrap_or_default();
        text.rsplit_once('@').map(|(_, version)| version.to_owned())
    };
    purl::package(package) == purl::package(&finding.purl)
        && version(package).is_none_or(|own| version(&finding.purl) == Some(own))
}

/// Returns true if the scope includes the asset under any name that it has had.
pub(super) fn is_within(scope: &Scope, asset: &Asset) -> bool {
    let mut repositories = asset.exception_repositories().chain([String::new()]);
    repositories.any(|repository| exceptions::includes(scope, &asset.digest, &repository))
}

/// Returns true if the record is in the exception's package. The table has no package URLs, so
/// this reads the findings of one asset that has the record.
async fn has_package(
    loader: &Loader,
    asset: &Asset,
    record: &Record,
    package: &str,
) -> Result<bool, Fault> {
    let data = loader.matcher.dataset().await?;
    let (matches, _) = loader.undecided(asset, data).await?;

    let is_same = |finding: &&Finding| {
        finding.package_kind == record.kind
            && finding.package_name == record.package
            && finding.package_version == record.version
    };
    Ok(matches.findings.iter().filter(is_same).any(|finding| is_in(package, finding)))
}

impl Estate {
    /// Returns the first `EXCEPTION_IMAGES_MAX` images with findings that an exception would cover,
    /// and the number in its scope that could not be checked.
    pub async fn covered(
        &self,
        account: &AccountName,
        subject: &Subject,
    ) -> Result<(VulnerableImages, usize), Fault> {
        let result = self.search_covered(account, subject, all_images()).await?;
        let unchecked_count = result.unchecked.len();

        let window = Window { skip: 0, limit: EXCEPTION_IMAGES_MAX };
        Ok((self.image_page(account, result, window).await?, unchecked_count))
    }

    /// Returns the names of the selected sources and uploaded SBOMs with findings that an exception
    /// would cover, and the number in its scope that could not be checked.
    pub async fn covered_sources(
        &self,
        account: &AccountName,
        subject: &Subject,
        assets: AssetFilter,
    ) -> Result<(Vec<String>, usize), Fault> {
        let selected = self.report_assets(account, assets.clone()).await?;
        let sources = selected.iter().filter(|asset| !asset.is_image());
        let among = Some(sources.map(|asset| asset.digest).collect());
        let result = self.search_covered(account, subject, AssetFilter { among, ..assets }).await?;

        let mut names: Vec<String> =
            result.assets.iter().map(|(_, asset)| asset.name().to_owned()).collect();
        names.sort_unstable();
        Ok((names, result.unchecked.len()))
    }

    /// Returns the open findings in the exception's scope and package.
    async fn search_covered(
        &self,
        account: &AccountName,
        subject: &Subject,
        assets: AssetFilter,
    ) -> Result<SearchResult, Fault> {
        let id = Some(subject.vulnerability.clone());
        let query = VulnerabilityQuery { id, ..VulnerabilityQuery::default() };
        let mut result = self.search(account, assets, query).await?;

        result.assets.retain(|(_, asset)| is_within(&subject.scope, asset));
        result.unchecked.retain(|asset| is_within(&subject.scope, asset));
        if subject.package.is_empty() {
            return Ok(result);
        }

        let loader = self.loader(account);
        let mut covered = Numbers::new();
        for (occurrence, numbers) in std::mem::take(&mut result.findings) {
            let sample = result.assets.iter().find(|(number, _)| numbers.contains(*number));
            if let Some((_, asset)) = sample
                && has_package(&loader, asset, &occurrence.record, &subject.package).await?
            {
                covered |= &numbers;
                result.findings.push((occurrence, numbers));
            }
        }

        result.assets.retain(|(number, _)| covered.contains(*number));
        Ok(result)
    }

    /// Returns a warning if an exception's scope contains none of the visible assets.
    pub async fn scope_warning(
        &self,
        account: &AccountName,
        scope: &Scope,
        visible: AssetFilter,
    ) -> Result<Option<String>, Fault> {
        let name = match scope {
            Scope::Account => return Ok(None),
            Scope::Image(digest) => {
                let filter = AssetFilter { ids: vec![digest.to_string()], ..visible };
                let is_unknown = self.select_assets(account, filter).await?.is_empty();
                let text = format!(
                    "the exception matches nothing, because the account has no image {digest}"
                );
                return Ok(is_unknown.then_some(text));
            }
            Scope::Repository(name) => name,
        };
        let path = name.trim_start_matches('/').to_owned();
        let filter = AssetFilter { repository: Some(path), include_older: true, ..visible };
        let assets = self.select_assets(account, filter).await?;
        let names: BTreeSet<String> =
            assets.iter().flat_map(|asset| asset.exception_repositories()).collect();
        if names.contains(name) {
            return Ok(None);
        }
        let suffix = format!("/{}", name.trim_start_matches('/'));
        let similar = names.into_iter().filter(|it| it.ends_with(&suffix)).take(SUGGESTIONS_MAX);
        let fix = match similar.collect::<Vec<_>>().as_slice() {
            [] => "use the full name, as REGISTRY/REPOSITORY".to_owned(),
            similar => format!("use the full name: {}", similar.join(" or ")),
        };
        Ok(Some(format!(
            "the exception matches nothing, because no asset is in the repository '{name}'; {fix}"
        )))
    }
}
