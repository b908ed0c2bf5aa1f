//! The recorded changes of an account's open findings.

use crate::apply::{Result, Work};
use crate::row::{self, StateError, rows};
use crate::triage;
use kedge_model::ledger::{Answer, Baseline, Change, Period};
use kedge_model::limits::{LEDGER_KEPT_MS, PAGE_ROWS_MAX};
use kedge_model::tokens::AccountName;
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

rows! {
    Baseline => LedgerBaselines, 1, "ledger baseline", [Baseline::blobs];
    Period => LedgerPeriods, 1, "ledger period", [];
}

type Read<T> = std::result::Result<T, StateError>;

fn baseline_of(account: &AccountName) -> Key {
    Key::new(Keyspace::LedgerBaselines).text(&account.0)
}

fn periods_of(account: &AccountName) -> Key {
    Key::new(Keyspace::LedgerPeriods).text(&account.0)
}

pub fn baseline(view: &dyn View, account: &AccountName) -> Read<Option<Baseline>> {
    row::get(view, baseline_of(account))
}

/// Returns the periods, oldest first. Each starts where the previous one ends.
pub fn periods(view: &dyn View, account: &AccountName) -> Read<Vec<Period>> {
    row::all(view, &periods_of(account))
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    let Change::Advance { account, replaces, baseline: new, teams } = change;
    triage::check_account(work, account)?;
    if baseline(&work.txn, account)? != *replaces {
        return Ok(Answer::Done);
    }
    row::put(&mut work.txn, baseline_of(account), new)?;

    let Some(old) = replaces else { return Ok(Answer::Done) };
    let key = periods_of(account).number(work.fresh());
    row::put(&mut work.txn, key, &Period { start: old.at, end: new.at, teams: teams.clone() })?;

    let horizon = work.guarded_at()?.plus_ms(-LEDGER_KEPT_MS);
    for _ in 0..PAGE_ROWS_MAX {
        let oldest = row::page::<Period>(&work.txn, periods_of(account), None, 1)?.pop();
        let Some((key, _)) = oldest.filter(|(_, period)| period.end < horizon) else { break };
        work.txn.delete(key).map_err(StateError::from)?;
    }
    Ok(Answer::Done)
}
