//! Caches the exceptions that are in effect, because every evaluation and admission request reads them.

use crate::runtime::fault::Fault;
use crate::runtime::shared::Shared;
use kedge_artifact::time::Timestamp;
use kedge_model::exception::Exception;
use kedge_model::tokens::AccountName;
use kedge_storage::keyspaces::Keyspace;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::ops::{Deref, Range};
use std::sync::Arc;

/// The exceptions of one account that have not expired.
#[derive(Debug, Default)]
pub(crate) struct ActiveExceptions {
    all: Vec<Exception>,
    /// By uppercase vulnerability ID.
    positions: HashMap<String, Vec<usize>>,
    key_lines: Vec<String>,
    /// The period in which the same exceptions are in effect.
    validity: Range<Timestamp>,
}

impl Deref for ActiveExceptions {
    type Target = [Exception];

    fn deref(&self) -> &[Exception] {
        &self.all
    }
}

impl ActiveExceptions {
    fn new(mut all: Vec<Exception>, now: Timestamp) -> Self {
        let expiries = || all.iter().filter_map(|it| it.expires_at);
        let start = expiries().filter(|end| *end <= now).max().unwrap_or(Timestamp(i64::MIN));
        let end = expiries().filter(|end| *end > now).min().unwrap_or(Timestamp(i64::MAX));
        all.retain(|exception| exception.is_active_at(now));

        let mut positions: HashMap<String, Vec<usize>> = HashMap::new();
        for (position, exception) in all.iter().enumerate() {
            let id = exception.subject.vulnerability.to_ascii_uppercase();
            positions.entry(id).or_default().push(position);
        }

        let key_lines = all.iter().map(|it| format!("\n{} {}", it.id, it.created_at)).collect();
        Self { all, positions, key_lines, validity: start..end }
    }

    /// Returns the sorted positions of the exceptions for a vulnerability ID, ignoring case.
    pub(crate) fn positions_for(&self, id: &str) -> &[usize] {
        let positions = if id.bytes().any(|byte| byte.is_ascii_lowercase()) {
            self.positions.get(&id.to_ascii_uppercase())
        } else {
            self.positions.get(id)
        };
        positions.map_or(&[], Vec::as_slice)
    }

    /// Identifies an exception in a cache key. Its text is not needed, because replacing an
    /// exception creates a new exception.
    pub(super) fn key_line(&self, position: usize) -> &str {
        &self.key_lines[position]
    }
}

/// The exceptions of the accounts that were read at one revision of their keyspace.
#[derive(Default)]
pub struct ExceptionCache(Mutex<(u64, HashMap<AccountName, Arc<ActiveExceptions>>)>);

impl ExceptionCache {
    fn get(&self, revision: u64, account: &AccountName) -> Option<Arc<ActiveExceptions>> {
        let (known, accounts) = &*self.0.lock();
        accounts.get(account).filter(|_| *known == revision).cloned()
    }

    fn insert(&self, revision: u64, account: &AccountName, active: &Arc<ActiveExceptions>) {
        let (known, accounts) = &mut *self.0.lock();
        if std::mem::replace(known, revision) != revision {
            accounts.clear();
        }
        accounts.insert(account.clone(), Arc::clone(active));
    }
}

/// Returns the account's exceptions that are currently in effect.
pub(crate) fn of_account(
    shared: &Shared,
    account: &AccountName,
) -> Result<Arc<ActiveExceptions>, Fault> {
    let now = shared.now();
    let revision = shared.handle.revision(Keyspace::Exceptions);
    let cached = revision.and_then(|revision| shared.exceptions.get(revision, account));
    if let Some(cached) = cached.filter(|it| it.validity.contains(&now)) {
        return Ok(cached);
    }

    let all = shared.handle.read(|view| kedge_state::exception::list(view, account))?;
    let active = Arc::new(ActiveExceptions::new(all, now));
    if let Some(revision) = revision {
        shared.exceptions.insert(revision, account, &active);
    }
    Ok(active)
}
