//! Attributes hidden findings to the waivers that hide them.

use super::cache::Cache;
use super::candidates::{Candidate, Selector};
use super::coverage::AssetCoverage;
use super::entry::Entry;
use super::filter::{AssetFilter, FindingFilter};
use super::query::FindingQuery;
use super::record::{Record, Source, State};
use super::sightings::{FindingSet, SightingChanges};
use super::table::Table;
use crate::checks::annotations;
use crate::estate::{Estate, off_thread};
use crate::runtime::fault::Fault;
use crate::runtime::shared::Shared;
use kedge_artifact::attestation::Kind;
use kedge_artifact::digest::Digest;
use kedge_estate::Numbers;
use kedge_model::tokens::AccountName;
use kedge_model::vex::VexDocument;
use kedge_model::waiver::{Cause, FactChange, WaiverId};
use kedge_state::{signature, vex};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

/// The findings that one waiver hides in the selected assets.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Hidden {
    pub finding_count: u64,
    /// Known exploited or malicious.
    pub attacked_count: u64,
}

impl Hidden {
    pub(super) fn add(&mut self, record: &Record, count: u64) {
        self.finding_count += count;
        self.attacked_count += count * u64::from(record.is_attacked());
    }
}

/// The changed facts of one waiver.
#[derive(Debug, Clone, Default)]
pub struct ChangedRisk {
    pub changes: BTreeSet<FactChange>,
    pub teams: BTreeSet<String>,
    pub assets: HashSet<Digest>,
}

struct Attribution<'a> {
    cache: &'a Cache,
    shared: &'a Shared,
    account: &'a AccountName,
    documents: Vec<VexDocument>,
}

impl<'a> Attribution<'a> {
    fn new(cache: &'a Cache, shared: &'a Shared, account: &'a AccountName) -> Result<Self, Fault> {
        let documents = shared.handle.read(|view| vex::list(view, account))?;
        Ok(Self { cache, shared, account, documents })
    }

    /// Returns each waiver with the assets in which it hides the candidate.
    fn waivers(&self, candidate: &Candidate<'_>) -> Result<Vec<(WaiverId, Numbers)>, Fault> {
        let record = &candidate.entry.record;
        let assets = candidate.assets();
        if let Some(decision) = candidate.decision {
            return Ok(vec![(WaiverId::Decision(decision.row.id), assets)]);
        }
        let Some(source) = &record.source else { return Ok(Vec::new()) };

        if record.state == State::Accepted {
            let inputs = &self.cache.inputs;
            let all = inputs.exceptions_for(record).into_iter().map(|it| &inputs.exceptions[it]);
            let own = all.filter(|exception| Some(exception.created_at) == source.at);
            return Ok(own
                .map(|it| (WaiverId::Exception(it.id.clone()), assets.clone()))
                .collect());
        }

        if let Some(id) = source.document.strip_prefix(annotations::DOCUMENT) {
            let of_asset = |number: u32| {
                let image = self.cache.table.asset(number).digest;
                (WaiverId::Annotation(image, id.to_owned()), Numbers::from([number]))
            };
            return Ok(assets.iter().map(of_asset).collect());
        }

        match self.uploaded(record, source, &assets) {
            Some(name) => Ok(vec![(WaiverId::Vex(name.to_owned()), assets)]),
            None => self.signers(&assets),
        }
    }

    /// Returns the name of the uploaded document that has the statement.
    fn uploaded(&self, record: &Record, source: &Source, assets: &Numbers) -> Option<&str> {
        let statements = &self.cache.inputs.vex;
        let is_about =
            |it: &&VexDocument| record.ids().any(|id| statements.may_have(&it.document, id));
        let candidates: Vec<&VexDocument> = self.documents.iter().filter(is_about).collect();

        // Reading the statements of a vendor's document takes long, so it is avoided if possible.
        let has_attached =
            assets.iter().any(|number| self.cache.table.asset(number).has_documents());
        let is_certain = candidates.len() == 1 && !has_attached;
        let has_statement = |it: &&VexDocument| {
            record.ids().any(|id| statements.has(&it.document, id, &source.document, source.at))
        };
        candidates.into_iter().find(|it| is_certain || has_statement(it)).map(|it| &*it.name)
    }

    fn signers(&self, assets: &Numbers) -> Result<Vec<(WaiverId, Numbers)>, Fault> {
        let mut signers: BTreeMap<String, Numbers> = BTreeMap::new();
        for number in assets {
            let image = &self.cache.table.asset(number).digest;
            let attached =
                self.shared.handle.read(|it| signature::documents(it, self.account, image))?;
            for name in
                attached.into_iter().filter(|it| it.kind == Kind::Vex).flat_map(|it| it.signers)
            {
                signers.entry(name).or_default().insert(number);
            }
        }
        Ok(signers.into_iter().map(|(name, assets)| (WaiverId::Signer(name), assets)).collect())
    }
}

impl Estate {
    /// Counts the selected findings that each decision and statement hides. A finding that several
    /// could hide counts for the one that applies.
    pub async fn hidden_findings(
        &self,
        account: &AccountName,
        query: FindingQuery,
    ) -> Result<(HashMap<WaiverId, Hidden>, AssetCoverage), Fault> {
        let add =
            |all: &mut HashMap<WaiverId, Hidden>, waiver, _: &Table, entry: &Entry, assets| {
                all.entry(waiver).or_default().add(&entry.record, entry.count_in(&assets));
            };
        self.fold_hidden(account, query, add).await
    }

    /// Returns the selected findings that one decision or statement hides.
    pub async fn findings_hidden_by(
        &self,
        account: &AccountName,
        query: FindingQuery,
        wanted: WaiverId,
    ) -> Result<FindingSet, Fault> {
        let add =
            move |all: &mut FindingSet, waiver, table: &Table, entry: &Entry, assets: Numbers| {
                if waiver == wanted {
                    let digests = assets.iter().map(|number| table.asset(number).digest);
                    all.entry(entry.key).or_default().extend(digests);
                }
            };
        Ok(self.fold_hidden(account, query, add).await?.0)
    }

    async fn fold_hidden<T: Default + Send + 'static>(
        &self,
        account: &AccountName,
        mut query: FindingQuery,
        add: impl Fn(&mut T, WaiverId, &Table, &Entry, Numbers) + Send + 'static,
    ) -> Result<(T, AssetCoverage), Fault> {
        query.findings.states = vec![State::Accepted, State::NotAffected];
        let until = self.indexer.prepare_query(Some(account)).await?;
        let (cache, _) = self.updated(account, &query.assets, until).await?;

        let shared = Arc::clone(&self.indexer.shared);
        let account = account.clone();
        off_thread(move || {
            let attribution = Attribution::new(&cache, &shared, &account)?;
            let selector = Selector::new(&cache, &query, HashSet::new());

            let mut result = T::default();
            for candidate in selector.candidates().iter().filter(|it| it.is_selected) {
                for (waiver, assets) in attribution.waivers(candidate)? {
                    add(&mut result, waiver, &cache.table, candidate.entry, assets);
                }
            }
            Ok((result, AssetCoverage::new(&cache, &query.assets, &selector.scope)))
        })
        .await
    }

    /// Returns the accepted risks whose findings became exploited, more severe or fixable.
    pub async fn changed_risks(
        &self,
        account: &AccountName,
        assets: &AssetFilter,
        changes: &SightingChanges,
    ) -> Result<BTreeMap<WaiverId, ChangedRisk>, Fault> {
        let news = [
            (Cause::Exploited, changes.news(|it| it.has_become_exploited)),
            (Cause::HigherSeverity, changes.news(|it| it.has_higher_severity)),
            (Cause::FirstFix, changes.news(|it| it.has_new_fix)),
        ];
        if news.iter().all(|(_, findings)| findings.is_empty()) {
            return Ok(BTreeMap::new());
        }

        let (cache, _) = self.completed(account, assets).await?;
        let shared = Arc::clone(&self.indexer.shared);
        let account = account.clone();
        let assets = assets.clone();
        off_thread(move || {
            let attribution = Attribution::new(&cache, &shared, &account)?;
            let mut risks = BTreeMap::new();
            for (cause, findings) in news {
                let among = Some(Arc::new(findings));
                let findings = FindingFilter {
                    among,
                    states: vec![State::Accepted],
                    ..FindingFilter::default()
                };
                let query =
                    FindingQuery { assets: assets.clone(), findings, ..FindingQuery::default() };
                add_risks(&mut risks, &attribution, &query, &cause)?;
            }
            Ok(risks)
        })
        .await
    }

    /// Returns the accepted risks in assets that have become exposed.
    pub async fn exposed_risks(
        &self,
        account: &AccountName,
        assets: AssetFilter,
    ) -> Result<BTreeMap<WaiverId, ChangedRisk>, Fault> {
        let (cache, _) = self.completed(account, &assets).await?;
        let shared = Arc::clone(&self.indexer.shared);
        let account = account.clone();

        off_thread(move || {
            let attribution = Attribution::new(&cache, &shared, &account)?;
            let findings =
                FindingFilter { states: vec![State::Accepted], ..FindingFilter::default() };
            let query = FindingQuery { assets, findings, ..FindingQuery::default() };

            let mut risks = BTreeMap::new();
            add_risks(&mut risks, &attribution, &query, &Cause::Exposed)?;
            Ok(risks)
        })
        .await
    }
}

fn add_risks(
    risks: &mut BTreeMap<WaiverId, ChangedRisk>,
    attribution: &Attribution<'_>,
    query: &FindingQuery,
    cause: &Cause,
) -> Result<(), Fault> {
    let cache = attribution.cache;
    let selector = Selector::new(cache, query, HashSet::new());

    for candidate in selector.candidates().iter().filter(|it| it.is_selected) {
        let record = &candidate.entry.record;
        let cause = if *cause == Cause::Exploited && record.is_malicious {
            &Cause::Malicious
        } else {
            cause
        };

        for (waiver, assets) in attribution.waivers(candidate)? {
            let risk = risks.entry(waiver).or_default();
            risk.changes
                .insert(FactChange { cause: cause.clone(), vulnerability: record.id.clone() });
            risk.teams.extend(cache.teams.ranked(&assets));
            risk.assets.extend(assets.iter().map(|number| cache.table.asset(number).digest));
        }
    }
    Ok(())
}
