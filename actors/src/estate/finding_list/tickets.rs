//! Counts the findings that remain of each ticket.

use super::cache::Cache;
use super::entry::Entry;
use super::filter::AssetFilter;
use super::record::State;
use super::table::Table;
use crate::checks::decisions::ActiveDecision;
use crate::checks::names::repository_part;
use crate::estate::{Estate, off_thread, unreadable};
use crate::runtime::fault::Fault;
use crate::usage::repositories_of_missing_releases;
use kedge_artifact::advisory::{self, Advisory, VulnerabilityStatus};
use kedge_artifact::digest::Digest;
use kedge_artifact::package::PackageKind;
use kedge_estate::Numbers;
use kedge_feeds::dataset::Dataset;
use kedge_matcher::ecosystem_of;
use kedge_model::decision::{Scope, Subject};
use kedge_model::tokens::AccountName;
use std::collections::{BTreeSet, HashMap, HashSet};

/// The findings of a ticket in the current assets.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TicketFindings {
    pub open_count: u64,
    /// Accepted or not affected.
    pub waived_count: u64,
    /// Whether an asset that may have the findings is not checked for them.
    pub is_partial: bool,
    /// Why findings have left. Set only on request, and only if none is open.
    pub departures: BTreeSet<Departure>,
}

/// Why a finding is no longer in the current assets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Departure {
    Fixed,
    Withdrawn,
    /// The asset is unchanged, but the data is not.
    Reassessed,
    Inactive,
    /// The asset was deleted or lost its tag, and has no successor.
    Deleted,
    /// A supported release has an image of the repository that was deleted or archived.
    ReleaseNotChecked,
}

impl Estate {
    /// Returns the findings of those of the decisions that are active. `with_departures` reads
    /// advisories, so use it only for tickets that are about to close.
    pub async fn ticket_findings(
        &self,
        account: &AccountName,
        assets: &AssetFilter,
        decisions: HashSet<u64>,
        with_departures: bool,
    ) -> Result<HashMap<u64, TicketFindings>, Fault> {
        let assets = AssetFilter { needs_missing_platforms: true, ..assets.clone() };
        let (cache, data) = self.completed(account, &assets).await?;
        let handle = self.indexer.shared.handle.clone();
        let account = account.clone();

        off_thread(move || {
            let unchecked_repositories = if with_departures {
                handle.read(|view| repositories_of_missing_releases(view, &account))?
            } else {
                HashSet::new()
            };

            let active = cache.overlay.decisions().all.iter();
            let tickets: Vec<_> = active.filter(|it| decisions.contains(&it.row.id)).collect();

            let ids = tickets.iter().flat_map(|ticket| ticket.coverage.vulnerabilities());
            let mut entries: HashMap<&str, Vec<&Entry>> =
                ids.map(|id| (&**id, Vec::new())).collect();
            for entry in
                cache.table.entries.iter().filter(|it| it.record.state != State::Suppressed)
            {
                for id in entry.record.identity().all_ids() {
                    entries.entry(id).and_modify(|all| all.push(entry));
                }
            }

            let current = assets.current(&cache.table);
            let inactive = with_departures.then(|| cache.table.inactive_builds(&current));

            let mut all = HashMap::new();
            for ticket in tickets {
                let (mut findings, gone) = count(&cache, &current, &entries, ticket);
                if let (Some(inactive), Some(data), 0) = (&inactive, &data, findings.open_count) {
                    findings.departures =
                        gone.departures(&cache.table, data, ticket, &current, inactive)?;

                    let mut names = ticket.row.summary.assets.iter();
                    if names.any(|name| unchecked_repositories.contains(repository_of(name))) {
                        findings.departures.insert(Departure::ReleaseNotChecked);
                    }
                }
                all.insert(ticket.row.id, findings);
            }
            Ok(all)
        })
        .await
    }
}

/// Any version of a package counts, because an upgrade that is still vulnerable fixes nothing.
fn count<'a>(
    cache: &Cache,
    current: &Numbers,
    entries: &HashMap<&str, Vec<&'a Entry>>,
    ticket: &'a ActiveDecision,
) -> (TicketFindings, GoneFindings<'a>) {
    let table = &cache.table;
    let sets: Vec<Numbers> = followed(table, ticket).into_iter().map(|set| set & current).collect();
    let followed_assets = sets.iter().fold(Numbers::new(), |all, set| all | set);

    // An unrelated image that cannot be analyzed must not keep a ticket for the account open.
    let required = match ticket.row.scope {
        Scope::Account => {
            cache.pending(&followed_assets) | (successors(table, ticket, &Numbers::new()) & current)
        }
        Scope::Asset | Scope::Repository | Scope::Team => followed_assets.clone(),
    };
    let mut findings = TicketFindings {
        is_partial: !required.is_subset(&table.checked),
        ..TicketFindings::default()
    };

    // Several subjects can lead to one entry.
    let mut counted: HashMap<*const Entry, Numbers> = HashMap::new();
    let mut unchecked = HashMap::new();
    let mut gone = GoneFindings::default();

    for subject in ticket.coverage.subjects.values().flatten() {
        let Some(assets) = sets.get(subject.set) else { continue };
        let related = &entries[&*subject.vulnerability];
        let is_named = |entry: &Entry| {
            entry.record.kind == subject.kind && entry.record.package == subject.package
        };

        let mut is_present = false;
        for entry in related.iter().copied().filter(|entry| entry.is_in_any(assets)) {
            let present = if is_named(entry) {
                &entry.copies[0] & assets
            } else {
                table.replacing(entry, subject, assets)
            };
            is_present |= !present.is_empty();

            let counted = counted.entry(entry).or_default();
            let added = present - &*counted;
            let open = cache.overlay.undecided(entry, added.clone());
            let open_count =
                if entry.record.state == State::Open { entry.count_in(&open) } else { 0 };

            findings.open_count += open_count;
            findings.waived_count += entry.count_in(&added) - open_count;
            *counted |= added;
        }

        if !is_present {
            let unchecked = unchecked
                .entry(subject.kind)
                .or_insert_with(|| unchecked_for(table, ticket, subject.kind, &required));
            let with_package = table.with_unchecked_package(subject.kind, &subject.package);
            findings.is_partial |= !unchecked.is_disjoint(assets)
                || with_package.is_some_and(|unchecked| !unchecked.is_disjoint(assets));

            gone.subjects.push(subject);
            gone.entries.extend(related.iter().copied().filter(|entry| is_named(entry)));
        }
    }

    if !gone.subjects.is_empty() {
        let older = table.in_same_repositories(&followed_assets) - current;
        let missing = table.on_missing_platforms(&older, current);
        findings.is_partial |= gone.entries.iter().any(|entry| entry.is_in_any(&missing))
            || !cache.pending(&missing).is_empty();
    }
    (findings, gone)
}

/// Returns those of `assets` in which a gap may hide a ticket's findings in this kind of package.
fn unchecked_for(
    table: &Table,
    ticket: &ActiveDecision,
    kind: PackageKind,
    assets: &Numbers,
) -> Numbers {
    // An asset that was alone in its line when the ticket was created is compared with itself.
    let predecessor = |asset: u32| {
        let siblings = table.in_same_repositories(&Numbers::from([asset])) & &table.sets.analyzed;
        let earlier = table.subset(&siblings, |other| other.added_at <= ticket.row.created_at);

        earlier.iter().max_by_key(|&other| {
            (
                other != asset && table.share_line(asset, other),
                other == asset,
                table.asset(other).added_at,
            )
        })
    };

    let incomplete = (table.with_gaps() & assets)
        .into_iter()
        .filter(|asset| table.has_new_gap(kind.is_os(), *asset, None));
    let with_new_gaps: Numbers = incomplete
        .filter(|asset| table.has_new_gap(kind.is_os(), *asset, predecessor(*asset)))
        .collect();
    table.unchecked_for(kind, assets) | with_new_gaps
}

/// The subjects of a ticket that no current asset has.
#[derive(Default)]
struct GoneFindings<'a> {
    subjects: Vec<&'a Subject>,
    /// Their entries in other assets.
    entries: Vec<&'a Entry>,
}

impl GoneFindings<'_> {
    fn departures(
        &self,
        table: &Table,
        data: &Dataset,
        ticket: &ActiveDecision,
        current: &Numbers,
        inactive: &Numbers,
    ) -> Result<BTreeSet<Departure>, Fault> {
        let mut departures = BTreeSet::new();
        let mut has_valid_advisory = false;
        for subject in &self.subjects {
            if is_withdrawn(&data.search(&subject.vulnerability).map_err(unreadable)?, subject) {
                departures.insert(Departure::Withdrawn);
            } else {
                has_valid_advisory = true;
            }
        }
        if !has_valid_advisory {
            return Ok(departures);
        }

        for name in &ticket.row.summary.assets {
            let all: Numbers = table.in_repository(repository_of(name)).iter().collect();
            let named = table.subset(&all, |asset| asset.has_name(name));
            let remaining = &all & current;

            // The successor may have been added before the ticket, while the older build still ran.
            let replaced = &all - current - inactive;
            let has_successor =
                remaining.iter().any(|number| table.asset(number).added_at > ticket.row.created_at)
                    || !remaining.is_empty()
                        && self.entries.iter().any(|entry| entry.is_in_any(&replaced));

            // Deleting the ticket's image also removes its findings if another build already lacks them.
            let is_deleted =
                !named.iter().any(|number| table.asset(number).added_at <= ticket.row.created_at);
            departures.extend(is_deleted.then_some(Departure::Deleted));

            departures.insert(if !named.is_empty() && named.is_subset(inactive) {
                Departure::Inactive
            } else if has_successor {
                Departure::Fixed
            } else if !named.is_empty() && named.is_subset(current) {
                Departure::Reassessed
            } else {
                Departure::Deleted
            });
        }
        Ok(departures)
    }
}

/// `records` are those with the subject's ID. Another ecosystem may keep its record of the same CVE.
fn is_withdrawn(records: &[Advisory], subject: &Subject) -> bool {
    let (valid, withdrawn): (Vec<&Advisory>, Vec<&Advisory>) = records.iter().partition(|record| {
        record.vulnerability.withdrawn.is_none()
            && record.vulnerability.status != VulnerabilityStatus::Rejected
    });
    let applies = |scope: &advisory::Scope| match ecosystem_of(subject.kind) {
        Some(ecosystem) => scope == ecosystem,
        None => subject.kind.is_os() == matches!(scope, advisory::Scope::Distro { .. }),
    };

    let mut rows = valid.iter().flat_map(|record| &record.affected);
    valid.is_empty() || !withdrawn.is_empty() && !rows.any(|row| applies(&row.scope))
}

/// Returns the name of an image or source without its tag or version.
fn repository_of(name: &str) -> &str {
    name.rsplit_once('@').map_or_else(|| repository_part(name), |(source, _)| source)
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
    let named = ticket.row.summary.assets.iter().map(|name| repository_of(name));
    let known =
        listed.iter().flat_map(|number| &table.asset(number).repositories).map(String::as_str);

    let all: Numbers = named.chain(known).flat_map(|name| table.in_repository(name)).collect();
    table.subset(&all, |asset| asset.added_at > ticket.row.created_at)
}
