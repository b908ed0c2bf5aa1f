//! Finds the images that an exception applies to.

use super::finding_list::AssetFilter;
use super::{Estate, ImageMatches, Occurrence, VulnerabilitySelector, Window};
use crate::checks::exceptions;
use crate::runtime::fault::Fault;
use kedge_artifact::finding::Finding;
use kedge_artifact::purl;
use kedge_model::exception::{Scope, Subject};
use kedge_model::limits::EXCEPTION_IMAGES_MAX;
use kedge_model::source::Source;
use kedge_model::tokens::AccountName;
use std::collections::BTreeSet;

const ALL: Window = Window { skip: 0, limit: u32::MAX as usize };

/// Maximum number of repository names in a warning.
const SUGGESTIONS_MAX: usize = 3;

/// Returns true if the finding is in the exception's package.
fn is_in(package: &str, finding: &Finding) -> bool {
    let version = |text: &str| {
        let text = text.split(['?', '#']).next().unwrap_or_default();
        text.rsplit_once('@').map(|(_, version)| version.to_owned())
    };
    package.is_empty()
        || (purl::package(package) == purl::package(&finding.purl)
            && version(package).is_none_or(|own| version(&finding.purl) == Some(own)))
}

impl Estate {
    /// Returns the first `EXCEPTION_IMAGES_MAX` images with findings that an exception would cover.
    pub async fn covered(
        &self,
        account: &AccountName,
        subject: &Subject,
    ) -> Result<ImageMatches<Occurrence>, Fault> {
        let package = subject.package.clone();
        let accept = move |finding: &Finding| is_in(&package, finding);
        let which = VulnerabilitySelector::Id(subject.vulnerability.clone());
        // Fetch all images, because the scope filter is applied afterward.
        let mut found = self.with_vulnerability(account, (which, false), accept, ALL).await?;
        let mut within = Vec::new();
        for (image, findings) in found.images {
            if exceptions::is_within(&self.indexer.shared, &subject.scope, &image)? {
                within.push((image, findings));
            }
        }
        found.is_more |= within.len() > EXCEPTION_IMAGES_MAX;
        within.truncate(EXCEPTION_IMAGES_MAX);
        found.images = within;
        Ok(found)
    }

    /// Returns the names of the selected sources and uploaded SBOMs with findings that an exception
    /// would cover, and the number in its scope that could not be checked.
    pub async fn covered_sources(
        &self,
        account: &AccountName,
        subject: &Subject,
        assets: AssetFilter,
    ) -> Result<(Vec<String>, u64), Fault> {
        let (mut names, mut unchecked) = (Vec::new(), 0);
        for source in self.selected_sources(account, assets).await? {
            if !exceptions::is_within(&self.indexer.shared, &subject.scope, &source)? {
                continue;
            }
            match self.has_covered_finding(&source, subject).await {
                Ok(Some(true)) => names.push(source.name.to_string()),
                Ok(Some(false)) => {}
                Ok(None) | Err(_) => unchecked += 1,
            }
        }
        Ok((names, unchecked))
    }

    /// Returns `None` if there is no vulnerability data.
    async fn has_covered_finding(
        &self,
        source: &Source,
        subject: &Subject,
    ) -> Result<Option<bool>, Fault> {
        if self.matcher.dataset().await?.is_none() {
            return Ok(None);
        }

        let matches = self.matcher.findings(source, None, self.results.sbom(source).await?).await?;
        let is_covered =
            |it: &Finding| it.is_about(&subject.vulnerability) && is_in(&subject.package, it);
        Ok(Some(matches.findings.iter().any(is_covered)))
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
