//! Concurrency limits. Each kind of request has its own limit, so a flood of one kind does not affect
//! the others. Each account gets a share of a limit, so one tenant's slow requests cannot exhaust it.
//! While the CPUs are overloaded, the limits for reads and writes are lower ([`Load`]). A request over
//! a limit is rejected immediately.

use crate::frame::errors::Failure;
use crate::frame::load::Load;
use crate::frame::shares::{Share, Shares};
use crate::limits::{
    CLUSTER_REQUESTS_MAX, LOGIN_REQUESTS_MAX, PROBES_MAX, READS_AT_WORK, VERDICT_SHARE,
    WORKER_REQUESTS_MAX, WRITES_AT_WORK,
};
use kedge_api::routes::{ConcurrencyLimit, Route};
use kedge_app::error::AppError;
use kedge_model::tokens::AccountName;
use parking_lot::Mutex;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::thread::available_parallelism;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

/// One concurrency limit. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct Limiter {
    /// The limit's name in error messages.
    name: &'static str,
    requests_max: usize,
    permits: Arc<Semaphore>,
    /// Lowers the limit under load. `None` for requests that must always get through.
    load: Option<Load>,
    logins: Arc<Shares<u64>>,
    accounts: Arc<Shares<AccountName>>,
}

/// The permits of a request, which are released when the last clone is dropped.
///
/// Reads that have clones of one value in their extensions count as one request. A console page uses this,
/// so that it is not refused after half of its calls.
#[derive(Debug, Clone, Default)]
pub struct Permits(Arc<Mutex<Held>>);

#[derive(Debug, Default)]
struct Held {
    total: Option<OwnedSemaphorePermit>,
    login: Option<Arc<Share<u64>>>,
    account: Option<Share<AccountName>>,
}

impl Permits {
    /// Acquires the permits that precede authentication. Returns the login's share, if there is a login.
    pub(crate) fn enter(
        &self,
        limiter: &Limiter,
        login: Option<u64>,
    ) -> Result<Option<Arc<Share<u64>>>, Failure> {
        let mut held = self.0.lock();
        if held.total.is_none() {
            held.total = Some(limiter.acquire()?);
        }
        if let Some(login) = login.filter(|_| held.login.is_none()) {
            held.login = Some(Arc::new(limiter.acquire_as(login)?));
        }

        Ok(held.login.clone())
    }

    pub(crate) fn enter_account(
        &self,
        limiter: &Limiter,
        account: &AccountName,
    ) -> Result<(), Failure> {
        let mut held = self.0.lock();
        if held.account.is_none() {
            held.account = Some(limiter.acquire_for(account)?);
        }
        Ok(())
    }
}

impl Limiter {
    fn new(name: &'static str, requests_max: usize) -> Self {
        let requests_max = requests_max.min(Semaphore::MAX_PERMITS);
        let permits = Arc::new(Semaphore::new(requests_max));
        let (logins, accounts) = (Shares::new(requests_max), Shares::new(requests_max));
        Self { name, requests_max, permits, load: None, logins, accounts }
    }

    /// Makes the limit depend on the load. `per_processor` requests saturate one CPU.
    fn under(self, load: &Load, per_processor: usize) -> Self {
        let at_work_max = per_processor * available_parallelism().map_or(1, NonZeroUsize::get);
        // Only per login: one runaway script must not reduce the share of its whole account.
        Self { load: Some(load.clone()), logins: Shares::new(at_work_max), ..self }
    }

    fn allowed(&self) -> usize {
        self.load.as_ref().map_or(self.requests_max, |load| load.allowed(self.requests_max))
    }

    /// Acquires a permit before the caller is known.
    fn acquire(&self) -> Result<OwnedSemaphorePermit, Failure> {
        Arc::clone(&self.permits)
            .try_acquire_owned()
            .map_err(|_| Failure::Overloaded { limit: self.name })
    }

    /// Acquires a permit from the share of these credentials, before they are verified. Rejecting a flood
    /// must be very cheap, and authentication is the most expensive part of many requests.
    fn acquire_as(&self, login: u64) -> Result<Share<u64>, Failure> {
        self.logins
            .take(&login, self.allowed(), Instant::now())
            .ok_or(Failure::App(AppError::AccountOverloaded { limit: self.name }))
    }

    fn acquire_for(&self, account: &AccountName) -> Result<Share<AccountName>, Failure> {
        self.accounts
            .take(account, self.allowed(), Instant::now())
            .ok_or(Failure::App(AppError::AccountOverloaded { limit: self.name }))
    }
}

/// The limits that routes share. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Limits {
    cluster: Limiter,
    verdicts: Limiter,
    reads: Limiter,
    writes: Limiter,
    logins: Limiter,
}

impl Limits {
    pub(crate) fn new(requests_max: usize, load: &Load) -> Self {
        let verdicts_max = requests_max / VERDICT_SHARE;
        Self {
            cluster: Limiter::new("cluster requests", CLUSTER_REQUESTS_MAX),
            verdicts: Limiter::new("rest.requests_max, verdicts", verdicts_max),
            reads: Limiter::new("rest.requests_max, reads", requests_max)
                .under(load, READS_AT_WORK),
            writes: Limiter::new("rest.requests_max, writes", requests_max)
                .under(load, WRITES_AT_WORK),
            logins: Limiter::new("logins", LOGIN_REQUESTS_MAX),
        }
    }

    /// Returns the limit that applies to a route.
    pub(crate) fn of(&self, route: &Route) -> Option<Limiter> {
        match route.limit {
            ConcurrencyLimit::Unlimited => None,
            ConcurrencyLimit::Monitoring => Some(Limiter::new("monitoring requests", PROBES_MAX)),
            ConcurrencyLimit::Cluster => Some(self.cluster.clone()),
            ConcurrencyLimit::Verdicts => Some(self.verdicts.clone()),
            ConcurrencyLimit::Reads => Some(self.reads.clone()),
            ConcurrencyLimit::Writes => Some(self.writes.clone()),
            ConcurrencyLimit::Workers => Some(Limiter::new("worker requests", WORKER_REQUESTS_MAX)),
            ConcurrencyLimit::Logins => Some(self.logins.clone()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::{ACCOUNT_SHARE, FLOOD_REFUSALS};
    use kedge_api::routes::by_operation;
    use std::iter::from_fn;

    #[test]
    fn a_reached_limit_leaves_the_others() {
        let limits = Limits::new(1, &Load::default());
        let of = |operation| limits.of(by_operation(operation).unwrap()).unwrap();
        let writes = of("add_image");
        let permit = writes.acquire().unwrap();
        let again = of("add_policy");
        assert!(matches!(again.acquire(), Err(Failure::Overloaded { .. })));
        assert!(matches!(of("import_feeds").acquire(), Err(Failure::Overloaded { .. })));
        drop(of("list_images").acquire().unwrap());
        drop(of("get_cluster_status").acquire().unwrap());
        drop(of("remove_member").acquire().unwrap());
        drop(permit);
        drop(again.acquire().unwrap());
    }

    #[test]
    fn verdicts_and_monitors_have_limits_of_their_own() {
        let limits = Limits::new(VERDICT_SHARE, &Load::default());
        let of = |operation| limits.of(by_operation(operation).unwrap()).unwrap();
        let verdicts = of("get_image_policy_check_by_digest");
        let _permit = verdicts.acquire().unwrap();
        assert!(verdicts.acquire().is_err());
        drop(of("list_images").acquire().unwrap());
        let metrics = of("metrics");
        let _permits: Vec<_> = (0..PROBES_MAX).map(|_| metrics.acquire().unwrap()).collect();
        assert!(metrics.acquire().is_err());
        drop(of("readyz").acquire().unwrap());
    }

    #[test]
    fn a_flood_with_one_login_is_refused_before_the_login_is_checked() {
        let limiter = Limiter::new("test", 2 * ACCOUNT_SHARE);
        let flood = [limiter.acquire_as(1), limiter.acquire_as(1)];
        assert!(flood.iter().all(Result::is_ok));
        assert!(matches!(
            limiter.acquire_as(1),
            Err(Failure::App(AppError::AccountOverloaded { .. }))
        ));
        let others = [limiter.acquire_as(2), limiter.acquire_as(2), limiter.acquire_as(3)];
        assert!(others.iter().all(Result::is_ok), "who has none yet gets in");
    }

    #[tokio::test(start_paused = true)]
    async fn floods_of_reads_and_changes_get_less_and_those_of_verdicts_do_not() {
        let limits = Limits::new(1 << 16, &Load::default());
        let is_cut = |operation| {
            let limiter = limits.of(by_operation(operation).unwrap()).unwrap();
            let burst = || {
                let taken: Vec<_> = from_fn(|| limiter.acquire_as(1).ok()).collect();
                assert!((0..FLOOD_REFUSALS).all(|_| limiter.acquire_as(1).is_err()));
                taken.len()
            };
            let first = burst();
            burst() < first
        };
        assert!(is_cut("list_images") && is_cut("add_image"));
        assert!(!is_cut("get_image_policy_check_by_digest"));
    }

    #[test]
    fn requests_that_share_their_permits_count_as_one() {
        let limiter = Limiter::new("test", 1);
        let account = AccountName::from("one");
        let page = Permits::default();

        for call in [page.clone(), page.clone()] {
            call.enter(&limiter, Some(1)).unwrap();
            call.enter_account(&limiter, &account).unwrap();
        }
        assert!(Permits::default().enter(&limiter, Some(2)).is_err());

        drop(page);
        assert!(Permits::default().enter(&limiter, Some(2)).is_ok());
    }

    #[test]
    fn accounts_do_not_take_each_others_share() {
        let limiter = Limiter::new("test", 2 * ACCOUNT_SHARE);
        let (one, two) = (AccountName::from("one"), AccountName::from("two"));
        let permits = [limiter.acquire_for(&one), limiter.acquire_for(&one)];
        assert!(permits.iter().all(Result::is_ok));
        assert!(matches!(
            limiter.acquire_for(&one),
            Err(Failure::App(AppError::AccountOverloaded { .. }))
        ));
        assert!(limiter.acquire_for(&two).is_ok());
        drop(permits);
        assert!(limiter.acquire_for(&one).is_ok());
        assert!(Limiter::new("test", 0).acquire_for(&one).is_ok());
    }
}
