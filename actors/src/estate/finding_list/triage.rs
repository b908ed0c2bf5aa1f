//! The operations of triage that need the findings table: decisions, teams and first-seen times.

use super::cache::Cache;
use super::coverage::AssetCoverage;
use super::filter::AssetFilter;
use super::query::FindingQuery;
use super::record::State;
use super::selection::{self, Proposal, RequestedFindings};
use super::sightings::{self, Clock, CurrentAssets, SightingChanges};
use super::teams::{TeamReport, Teams};
use super::update::background_turn;
use crate::checks::decisions::CoverageIndex;
use crate::estate::{Estate, off_thread};
use crate::limits::{INDEX_WAIT_TIMEOUT, SIGHTING_CHANGES_AT_A_TIME};
use crate::runtime::fault::Fault;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::decision::{Coverage, Decision, Scope};
use kedge_model::team::TeamRule;
use kedge_model::tokens::AccountName;
use std::collections::HashSet;
use std::sync::Arc;
use tokio::time::Instant;

impl Estate {
    /// Returns what a decision on the selected findings would cover, and how many of the selected
    /// assets were checked.
    pub async fn propose(
        &self,
        account: &AccountName,
        mut query: FindingQuery,
        (scope, closes_findings): (Scope, bool),
    ) -> Result<(Proposal, AssetCoverage), Fault> {
        let until = self.indexer.prepare_query(Some(account)).await?;
        // The scope may cover assets that the query does not select.
        drop(self.updated(account, &query.assets.all_current(), until).await?);
        let (mut cache, data) = self.updated(account, &query.assets, until).await?;
        off_thread(move || {
            let (titled, _) = super::prepare(&mut cache, &mut query, data.as_deref())?;
            let selector = super::Selector::new(&cache, &query, titled);
            let coverage = AssetCoverage::new(&cache, &query.assets, &selector.scope);
            Ok((selection::propose(&selector, scope, closes_findings), coverage))
        })
        .await
    }

    /// Returns what a decision covers now in the selected assets, or would cover once it is approved.
    pub async fn requested_findings(
        &self,
        decision: &Decision,
        mut assets: AssetFilter,
    ) -> Result<RequestedFindings, Fault> {
        let coverage = Arc::new(self.load_coverage(decision).await?);
        if decision.scope == Scope::Asset {
            // The requester can select assets that are not current.
            assets.include_older = true;
            assets.among = Some(coverage.places.keys().filter_map(|it| it.parse().ok()).collect());
        }

        let mut query = FindingQuery { assets, ..FindingQuery::default() };
        query.findings.states = vec![State::Open, State::Accepted, State::NotAffected];
        let until = self.indexer.prepare_query(Some(&decision.account)).await?;
        let (cache, _) = self.updated(&decision.account, &query.assets, until).await?;

        let decision = decision.clone();
        off_thread(move || {
            let selector = super::Selector::new(&cache, &query, HashSet::new());
            Ok(selection::requested(&selector, &decision, coverage))
        })
        .await
    }

    /// Stores the findings of a decision on a quorum, and returns the blob.
    pub async fn store_coverage(&self, coverage: Coverage) -> Result<Digest, Fault> {
        let encode = move || Ok(serde_json::to_vec(&coverage).expect("it has no maps"));
        Ok(self.indexer.shared.put_document(off_thread(encode).await?).await?)
    }

    pub async fn load_coverage(&self, decision: &Decision) -> Result<CoverageIndex, Fault> {
        CoverageIndex::load(&self.indexer.shared, decision).await
    }

    /// Reports how the stored rules, or other rules, assign the selected assets.
    pub async fn team_report(
        &self,
        account: &AccountName,
        mut assets: AssetFilter,
        rules: Option<Vec<TeamRule>>,
    ) -> Result<TeamReport, Fault> {
        assets.needs_details |= rules.iter().flatten().any(|rule| !rule.label.is_empty());
        let (cache, _) =
            self.updated(account, &assets, Instant::now() + INDEX_WAIT_TIMEOUT).await?;
        off_thread(move || {
            let (table, details, stored) = (&cache.table, &cache.details, &cache.teams);
            let proposed = rules.map(|rules| {
                let mut teams = Teams::default();
                teams.update((table, details), rules, Some(&stored.namespaces), table.all());
                teams
            });
            let (scope, teams) = (assets.select(&cache), proposed.as_ref().unwrap_or(stored));
            let unknown = (&details.missing | &details.unreadable).intersection_len(&scope);
            let unknown_count = if teams.needs_labels() { unknown } else { 0 };
            Ok(TeamReport { unknown_count, ..TeamReport::new(table, stored, teams, &scope) })
        })
        .await
    }

    /// Returns the next differences between the findings of the selected assets and the recorded
    /// sightings. Each is returned once. If recording fails, call [`Self::reset_sightings`].
    pub async fn sighting_changes(
        &self,
        account: &AccountName,
        assets: &AssetFilter,
    ) -> Result<SightingChanges, Fault> {
        let mut changes = SightingChanges::default();
        let (cache, data) = self.completed(account, assets).await?;
        drop(cache);
        self.recover_package_names(account).await?;

        let mut has_more = data.is_some();
        while has_more && changes.size() < SIGHTING_CHANGES_AT_A_TIME {
            let cache = self.cache(account).await;
            let (shared, account) = (Arc::clone(&self.indexer.shared), account.clone());
            let assets = assets.clone();
            let clock = Clock { now: self.steady_now()?, guarded: shared.guarded_now()? };
            let compare = move |cache: &mut Cache| {
                let running = assets.running_assets(&cache.table);
                let current = CurrentAssets { all: assets.current(&cache.table), running };
                let empty = std::mem::take(&mut cache.dates.empty_repositories);
                let read = |name: &str| {
                    shared
                        .handle
                        .read(|it| kedge_state::first_seen::of_repository(it, &account, name))
                };
                let has_more =
                    sightings::compare(cache, (&current, empty), read, clock, &mut changes)?;
                Ok((changes, has_more))
            };
            (changes, has_more) = background_turn(cache, compare).await?;
        }
        changes.has_more = has_more;

        // A gate that finds a sighting must also find the name of its package.
        self.record_package_names(account).await?;
        Ok(changes)
    }

    fn steady_now(&self) -> Result<Timestamp, Fault> {
        let shared = &self.indexer.shared;
        let last_known = shared.handle.read(kedge_state::clock::last_known)?;
        Ok(self.clock.lock().read(shared.now(), std::time::Instant::now(), last_known))
    }

    /// Makes [`Self::sighting_changes`] compare all repositories again.
    pub async fn reset_sightings(&self, account: &AccountName) {
        self.cache(account).await.table.compared.clear();
    }
}
