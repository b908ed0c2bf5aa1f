//! Counts the findings that remain of each ticket.

use super::cache::Cache;
use super::filter::AssetFilter;
use super::record::State;
use super::table::{Entry, Table};
use crate::checks::decisions::ActiveDecision;
use crate::checks::names::repository_part;
use crate::estate::{Estate, off_thread};
use crate::runtime::fault::Fault;
use kedge_artifact::digest::Digest;
use kedge_estate::Numbers;
use kedge_model::decision::Scope;
use kedge_model::tokens::AccountName;
use std::collections::{HashMap, HashSet};

/// The findings of a ticket in the current assets.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TicketFindings {
    pub open_count: u64,
    /// Accepted or not affected.
    pub waived_count: u64,
    /// Whether an asset that may have the findings is not checked.
    pub is_partial: bool,
    /// Whether any current asset could have them.
    pub has_assets: bool,
}

impl Estate {
    /// Returns the findings of those of the decisions that are active.
    pub async fn ticket_findings(
        &self,
        account: &AccountName,
        assets: &AssetFilter,
        decisions: HashSet<u64>,
    ) -> Result<HashMap<u64, TicketFindings>, Fault> {
        let (cache, _) = self.completed(account, assets).await?;
        let assets = assets.clone();

        off_thread(move || {
            let active = cache.overlay.decisions().all.iter();
            let tickets: Vec<_> = active.filter(|it| decisions.contains(&it.row.id)).collect();

            let ids = tickets.iter().flat_map(|ticket| ticket.coverage.vulnerabilities());
            let mut entries: HashMap<&str, Vec<&Entry>> =
                ids.map(|id| (&**id, Vec::new())).collect();
            for entry in
                cache.table.entries.iter().filter(|it| it.record.state != State::Suppressed)
            {
                for id in entry.record.ids() {
                    entries.entry(id).and_modify(|all| all.push(entry));
                }
            }

            let current = assets.current(&cache.table);
            Ok(tickets
                .iter()
                .map(|it| (it.row.id, count(&cache, &current, &entries, it)))
                .collect())
        })
        .await
    }
}

/// Any version of a package counts, because an upgrade that is still vulnerable fixes nothing.
fn count(
    cache: &Cache,
    current: &Numbers,
    entries: &HashMap<&str, Vec<&Entry>>,
    ticket: &ActiveDecision,
) -> TicketFindings {
    let sets: Vec<Numbers> =
        followed(&cache.table, ticket).into_iter().map(|it| it & current).collect();
    let all = sets.iter().fold(Numbers::new(), |all, set| all | set);

    // An unrelated image that cannot be analyzed must not keep a ticket for the account open.
    let unchecked = match ticket.row.scope {
        Scope::Account => {
            cache.pending(&all) | (successors(&cache.table, ticket, &Numbers::new()) & current)
        }
        Scope::Asset | Scope::Repository | Scope::Team => all.clone(),
    };
    let is_partial = !unchecked.is_subset(&cache.table.checked);
    let mut findings =
        TicketFindings { is_partial, has_assets: !all.is_empty(), ..TicketFindings::default() };

    for subject in ticket.coverage.subjects.values().flatten() {
        let Some(assets) = sets.get(subject.set) else { continue };
        let is_own =
            |it: &&&Entry| it.record.kind == subject.kind && it.record.package == subject.package;

        for entry in entries[&*subject.vulnerability].iter().filter(is_own) {
            let open = cache.overlay.undecided(entry, assets.clone());
            let open_count =
                if entry.record.state == State::Open { entry.count_in(&open) } else { 0 };
            findings.open_count += open_count;
            findings.waived_count += entry.count_in(assets) - open_count;
        }
    }
    findings
}

/// Returns the assets for each set of a ticket's coverage.
fn followed(table: &Table, ticket: &ActiveDecision) -> Vec<Numbers> {
    let names: HashMap<u32, &str> =
        ticket.coverage.places.iter().map(|(name, at)| (*at, &**name)).collect();

    let resolve = |set: &Vec<u32>| {
        let names = set.iter().filter_map(|place| names.get(place));
        match ticket.row.scope {
            Scope::Account => table.all(),
            Scope::Repository | Scope::Team => {
                names.flat_map(|name| table.in_repository(name)).collect()
            }
            Scope::Asset => {
                let listed =
                    names.filter_map(|name| table.number(&name.parse::<Digest>().ok()?)).collect();
                successors(table, ticket, &listed) | listed
            }
        }
    };
    ticket.coverage.sets.iter().map(resolve).collect()
}

/// Returns the assets that were added to the repositories of a ticket's assets after it was created.
/// The names in the summary also cover the assets that were deleted since.
fn successors(table: &Table, ticket: &ActiveDecision, listed: &Numbers) -> Numbers {
    let named = ticket.row.summary.assets.iter().map(|name| match name.rsplit_once('@') {
        Some((source, _)) => source,
        None => repository_part(name),
    });
    let known =
        listed.iter().flat_map(|number| &table.asset(number).repositories).map(String::as_str);

    let all: Numbers = named.chain(known).flat_map(|name| table.in_repository(name)).collect();
    table.subset(&all, |asset| asset.added_at > ticket.row.created_at)
}
