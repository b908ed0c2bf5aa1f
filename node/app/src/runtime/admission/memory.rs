//! Memory budgets for reviews in progress. Each account has its own, to isolate tenants.

use crate::limits::{ADMISSION_ACCOUNT_BYTES_MAX, ADMISSION_NAMES_MAX};
use kedge_model::tokens::AccountName;
use quick_cache::sync::Cache;
use std::sync::Arc;
use tokio::sync::{Semaphore, SemaphorePermit};

#[derive(Debug, Clone)]
pub(super) struct ReviewBudget(Arc<Semaphore>);

impl ReviewBudget {
    /// Reserves memory until the permit is dropped. Returns `None` if the budget is exhausted.
    pub(super) fn reserve(&self, bytes: usize) -> Option<SemaphorePermit<'_>> {
        self.0.try_acquire_many(u32::try_from(bytes).ok()?).ok()
    }
}

pub(super) struct ReviewBudgets(Cache<AccountName, ReviewBudget>);

impl Default for ReviewBudgets {
    fn default() -> Self {
        Self(Cache::new(ADMISSION_NAMES_MAX))
    }
}

impl ReviewBudgets {
    pub(super) fn for_account(&self, account: &AccountName) -> ReviewBudget {
        let full = || ReviewBudget(Arc::new(Semaphore::new(ADMISSION_ACCOUNT_BYTES_MAX)));
        let Ok(budget) = self.0.get_or_insert_with(account, || Ok::<_, !>(full()));
        budget
    }
}
