//! Records and reports how the open critical and high findings of each team change. See
//! `docs/decisions/046-ledger.md`.

mod causes;
mod count;
mod holdings;

use super::filter::AssetFilter;
use crate::estate::{Estate, off_thread};
use crate::runtime::fault::Fault;
use crate::runtime::pinned::Priority;
use holdings::Holdings;
use kedge_artifact::time::{DAY_MS, Timestamp};
use kedge_model::ledger::{Baseline, Change, LEVEL, Movement, OTHER_TEAMS};
use kedge_model::limits::LEDGER_TEAMS_MAX;
use kedge_model::tokens::AccountName;
use kedge_state::{build, day, ledger, version};
use std::cmp::Reverse;
use std::collections::BTreeMap;

type Teams = BTreeMap<String, Movement>;

/// The movements from `since` until now.
#[derive(Debug, Clone)]
pub struct Movements {
    pub since: Timestamp,
    pub teams: Teams,
}

impl Movements {
    #[must_use]
    pub fn total(&self) -> Movement {
        let mut total = Movement::default();
        self.teams.values().for_each(|movement| total.add(movement));
        total
    }
}

impl Estate {
    /// Returns the movements since about `start`, or since the last comparison before a downtime that
    /// includes it. Returns `None` if none are recorded yet, or while some assets are being matched.
    /// `assets` must select all current assets.
    pub async fn movements(
        &self,
        account: &AccountName,
        assets: &AssetFilter,
        start: Timestamp,
    ) -> Result<Option<Movements>, Fault> {
        let handle = &self.indexer.shared.handle;
        let baseline = handle.read(|view| ledger::baseline(view, account))?;
        let Some(baseline) = baseline else { return Ok(None) };

        // The leader may have added a period since the baseline was read.
        let mut periods = handle.read(|view| ledger::periods(view, account))?;
        periods.retain(|period| start < period.end && period.end <= baseline.at);

        let Some(earlier) = self.holdings(baseline).await? else { return Ok(None) };
        let Some((_, latest)) = self.compare(account, assets, earlier, false).await? else {
            return Ok(None);
        };

        let opened_at = periods.first().map_or(baseline.at, |period| period.start);
        let days = handle.read(|view| day::list(view, account))?;
        let since = beginning(opened_at, start, days.iter().map(|row| i64::from(row.day)));

        let recorded = periods.into_iter().map(|period| period.teams.into_iter().collect());
        let mut teams = recorded.chain([latest]).reduce(joined).unwrap_or_default();
        teams.values_mut().for_each(Movement::cancel_copies);
        Ok(Some(Movements { since, teams }))
    }

    /// Ends the current period, unless nothing has changed or some assets are being matched.
    pub async fn advance_ledger(
        &self,
        account: &AccountName,
        assets: &AssetFilter,
    ) -> Result<(), Fault> {
        let shared = &self.indexer.shared;
        if shared.handle.read(version::level)? < LEVEL {
            return Ok(());
        }

        let replaces = shared.handle.read(|view| ledger::baseline(view, account))?;
        let earlier = match replaces {
            Some(baseline) => self.holdings(baseline).await?.unwrap_or_default(),
            None => Holdings::default(),
        };
        let assets = &self.with_assets_in_use(account, assets).await?;
        let Some((holdings, teams)) = self.compare(account, assets, earlier, true).await? else {
            return Ok(());
        };
        if replaces.is_none() && holdings.0.is_empty() {
            return Ok(());
        }

        let blob = shared.put_document(off_thread(move || Ok(holdings.encode())).await?).await?;
        if replaces.is_some_and(|baseline| baseline.blob == blob) {
            return Ok(());
        }

        let account = account.clone();
        let baseline = Baseline { at: shared.now(), blob };
        let change = Change::Advance { account, replaces, baseline, teams: limited(teams) };
        shared.propose(change.into()).await?;
        Ok(())
    }

    async fn holdings(&self, baseline: Baseline) -> Result<Option<Holdings>, Fault> {
        let bytes = match self.indexer.shared.get_document(baseline.blob).await.map_err(Fault::from)
        {
            // The next period starts a new baseline.
            Err(error) if error.is_lost_document() => return Ok(None),
            bytes => bytes?,
        };
        off_thread(move || Ok(Holdings::decode(&bytes))).await
    }

    async fn compare(
        &self,
        account: &AccountName,
        assets: &AssetFilter,
        earlier: Holdings,
        keeps_waiting: bool,
    ) -> Result<Option<(Holdings, Teams)>, Fault> {
        let until = self.indexer.prepare_query(Some(account)).await?;
        let (cache, data) = self.updated(account, assets, until).await?;

        let assets = assets.clone();
        let marks = self.indexer.shared.handle.read(|view| build::supersessions(view, account))?;
        off_thread(move || {
            let current = assets.current(&cache.table);
            let lacks_teams = cache.teams.needs_labels() && !cache.details.missing.is_empty();
            if data.is_none() || lacks_teams || !cache.pending(&current).is_empty() {
                return Ok(None);
            }

            let findings = count::Findings::copy(&cache);
            drop(cache);

            Priority::Background.run(move || {
                let mut holdings = count::holdings(&findings, &current, &earlier, &marks);
                let fate = count::fates(&findings.table, &current);
                drop(findings);

                if keeps_waiting {
                    holdings.keep_waiting(&earlier);
                }
                let teams = holdings.since(&earlier, &fate);
                Ok(Some((holdings, teams)))
            })
        })
        .await
    }
}

/// Returns the time at which the counts of a baseline from `opened_at` are last known to be true, up to
/// `start`. A comparison that finds no change stores no period, so only the daily counts, which the same
/// task records, distinguish a quiet time from a downtime.
fn beginning(
    opened_at: Timestamp,
    start: Timestamp,
    recorded_days: impl Iterator<Item = i64>,
) -> Timestamp {
    // A count on the day of `start` may be from after the downtime.
    let day_before = start.0 / DAY_MS - 1;
    let last_day = recorded_days.filter(|day| *day <= day_before).max();
    let compared_at = last_day.map_or(opened_at, |day| opened_at.max(Timestamp(day * DAY_MS)));

    if compared_at.0 / DAY_MS < day_before { compared_at } else { opened_at.max(start) }
}

/// Appends a later period.
fn joined(mut teams: Teams, later: Teams) -> Teams {
    // A team that a period has merged into the others has an opening count of its own later.
    let has_others = teams.contains_key(OTHER_TEAMS);
    for (name, movement) in later {
        let name = if has_others && !teams.contains_key(&name) { OTHER_TEAMS.into() } else { name };
        teams.entry(name).or_default().extend(&movement);
    }
    teams
}

/// Merges the teams with the fewest findings, so that a period fits in a row.
fn limited(teams: Teams) -> Vec<(String, Movement)> {
    let mut teams: Vec<(String, Movement)> = teams.into_iter().collect();
    if teams.len() <= LEDGER_TEAMS_MAX {
        return teams;
    }

    teams.sort_by_key(|(_, movement)| Reverse(movement.opening + movement.opened));
    let mut others = Movement::default();
    teams.drain(LEDGER_TEAMS_MAX - 1..).for_each(|(_, movement)| others.add(&movement));
    teams.push((OTHER_TEAMS.to_owned(), others));
    teams
}

#[cfg(test)]
mod tests {
    use super::*;

    fn noon(day: i64) -> Timestamp {
        Timestamp(day * DAY_MS + DAY_MS / 2)
    }

    #[test]
    fn a_quiet_time_does_not_extend_the_week() {
        assert_eq!(beginning(noon(1), noon(10), 1..=17), noon(10));
    }

    #[test]
    fn a_downtime_extends_the_week_to_the_last_comparison() {
        assert_eq!(beginning(noon(1), noon(10), [1, 17].into_iter()), noon(1));
        assert_eq!(beginning(noon(1), noon(10), (1..=4).chain(10..=17)), Timestamp(4 * DAY_MS));
    }

    #[test]
    fn a_new_ledger_shortens_the_week() {
        assert_eq!(beginning(noon(15), noon(10), 1..=17), noon(15));
    }
}
