//! Counts the findings that allowlists, corrections and unapproved VEX documents hide. The table has no
//! state for them: an allowlist only waives a finding in verdicts, and a correction prevents the match.

use super::asset::Asset;
use super::candidates::Selector;
use super::filter::AssetFilter;
use super::loader::Loader;
use super::query::FindingQuery;
use super::waivers::Hidden;
use crate::checks::corrections;
use crate::checks::vex::Statements;
use crate::estate::{Estate, off_thread};
use crate::runtime::fault::Fault;
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::{Finding, Matches};
use kedge_artifact::sbom::Sbom;
use kedge_assess::Name;
use kedge_estate::Numbers;
use kedge_feeds::dataset::Dataset;
use kedge_model::correction::Correction;
use kedge_model::tokens::AccountName;
use kedge_model::vex::VexDocument;
use kedge_policy::waivers::{AllowlistEntry, PackageFinding, Selected};
use kedge_policy::{ImageName, Policy};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use tokio::time::Instant;

impl Estate {
    /// Counts the selected open findings that each allowlist entry of a policy waives.
    pub async fn allowlisted_findings(
        &self,
        account: &AccountName,
        query: FindingQuery,
        policy: Arc<Policy>,
    ) -> Result<HashMap<AllowlistEntry, Hidden>, Fault> {
        let until = self.indexer.prepare_query(Some(account)).await?;
        let (cache, _) = self.updated(account, &query.assets, until).await?;

        off_thread(move || {
            let selector = Selector::new(&cache, &query, HashSet::new());
            let mut groups: HashMap<Selected, Numbers> = HashMap::new();
            for number in &selector.scope {
                groups
                    .entry(select(&policy, cache.table.asset(number)))
                    .or_default()
                    .insert(number);
            }

            let candidates = selector.candidates();
            let mut hidden: HashMap<AllowlistEntry, Hidden> = HashMap::new();
            for (selected, assets) in groups {
                let mut allowlists = policy.allowlists(&selected, cache.now);
                for candidate in
                    candidates.iter().filter(|it| it.is_selected && it.is_in_any(&assets))
                {
                    let record = &candidate.entry.record;
                    let finding = PackageFinding {
                        ids: record.ids().collect(),
                        kind: record.kind,
                        package: &record.package,
                        version: &record.version,
                    };

                    let Some(entry) = allowlists.find(&finding) else { continue };
                    let count = candidate.entry.count_in(&(candidate.assets() & &assets));
                    hidden.entry(entry).or_default().add(record, count);
                }
            }
            Ok(hidden)
        })
        .await
    }

    /// Counts the findings that the selected assets would have without a correction, which need not be
    /// stored yet. This matches each asset with the package twice, and returns `None` at the deadline.
    pub async fn corrected_findings(
        &self,
        account: &AccountName,
        assets: AssetFilter,
        correction: &Correction,
        deadline: Instant,
    ) -> Result<Option<Hidden>, Fault> {
        let data = self.matcher.dataset().await?;
        let Some(data) = data.filter(|_| Instant::now() < deadline) else { return Ok(None) };

        let images = self.corrected_by(account, &corrections::rule(&correction.rule)).await?;
        let images: HashSet<_> = images.into_iter().map(|image| image.digest).collect();
        let mut assets = self.select_assets(account, assets).await?;
        assets.retain(|asset| !asset.is_image() || images.contains(&asset.digest));

        let loader = self.loader(account);
        let mut hidden = Hidden::default();
        for asset in assets {
            if Instant::now() >= deadline {
                return Ok(None);
            }
            add_corrected(&mut hidden, &loader, &asset, &data, correction).await?;
        }
        Ok(Some(hidden))
    }

    /// Counts the findings that a VEX document would hide in the selected assets. This matches each
    /// asset with an open finding that it names twice, and returns `None` at the deadline.
    pub async fn findings_in_document(
        &self,
        account: &AccountName,
        query: FindingQuery,
        document: &VexDocument,
        deadline: Instant,
    ) -> Result<Option<Hidden>, Fault> {
        let statements = Arc::new(self.matcher.statements_in(document).await?);
        let until = self.indexer.prepare_query(Some(account)).await?;
        let (cache, data) = self.updated(account, &query.assets, until).await?;
        let Some(data) = data else { return Ok(None) };

        let own = Arc::clone(&statements);
        let select = move || {
            let selector = Selector::new(&cache, &query, HashSet::new());
            let mut named = selector.candidates();
            named.retain(|it| {
                it.is_selected && it.entry.record.ids().any(|id| own.has_statement_about(id))
            });
            let numbers = named.iter().fold(Numbers::new(), |all, it| all | it.assets());
            Ok(numbers.iter().map(|it| Arc::clone(cache.table.asset(it))).collect::<Vec<_>>())
        };

        let loader = self.loader(account);
        let mut hidden = Hidden::default();
        for asset in off_thread(select).await? {
            if Instant::now() >= deadline {
                return Ok(None);
            }

            let Some(sbom) = loader.plain_sbom(&asset).await? else { continue };
            let names: Vec<Name> = asset.tags().iter().map(|tag| Name::of_full_tag(tag)).collect();
            let statements = statements.with_products(&*loader.stored(&asset)?, &names);
            add_missing(&mut hidden, &loader, sbom, &data, statements).await?;
        }
        Ok(Some(hidden))
    }
}

fn select(policy: &Policy, asset: &Asset) -> Selected {
    if !asset.is_image() {
        let (name, version) = asset.name().rsplit_once('@').unwrap_or((asset.name(), ""));
        let is_sbom = asset.kind == super::AssetKind::Sbom;
        let (host, repository) = name.split_once('/').filter(|_| !is_sbom).unwrap_or(("", name));
        return policy.source_waivers(host, repository, version);
    }

    let Name { registry, repository, tag } = &Name::of_full_tag(asset.name());
    policy.image_waivers(&ImageName {
        registry,
        repository,
        tag,
        digest: &asset.digest,
        image_id: None,
    })
}

async fn add_corrected(
    hidden: &mut Hidden,
    loader: &Loader,
    asset: &Asset,
    data: &Arc<Dataset>,
    correction: &Correction,
) -> Result<(), Fault> {
    let Some((content, sbom)) = loader.plain_sbom(asset).await? else { return Ok(()) };
    let rule = corrections::rule(&correction.rule);
    if !sbom.packages.iter().any(|package| rule.fits(package)) {
        return Ok(());
    }

    add_missing(hidden, loader, (content, sbom), data, corrections::only(correction)).await
}

/// Adds the findings that an SBOM loses through the statements.
async fn add_missing(
    hidden: &mut Hidden,
    loader: &Loader,
    (content, sbom): (Digest, Arc<Sbom>),
    data: &Arc<Dataset>,
    statements: Arc<Statements>,
) -> Result<(), Fault> {
    let before = loader.plain_matches(content, &sbom, data).await?;
    let after =
        loader.matcher.matches_in(Some(Arc::clone(data)), content, sbom, statements).await?;

    for finding in missing(&before, &after) {
        hidden.finding_count += 1;
        hidden.attacked_count += u64::from(finding.kev.is_some() || finding.is_malware());
    }
    Ok(())
}

/// A correction may rename a package, so findings are compared by their path.
fn missing<'a>(before: &'a Matches, after: &'a Matches) -> Vec<&'a Finding> {
    let mut remaining: HashMap<_, usize> = HashMap::new();
    for finding in &after.findings {
        *remaining.entry((finding.display_id(), &finding.path)).or_default() += 1;
    }

    let is_missing = |finding: &&'a Finding| {
        let count = remaining.entry((finding.display_id(), &finding.path)).or_default();
        std::mem::replace(count, count.saturating_sub(1)) == 0
    };
    before.findings.iter().filter(is_missing).collect()
}
