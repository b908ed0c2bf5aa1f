//! The queue of one registry's due checks.

use super::failures::Failures;
use super::schedule::{Allowance, sleeping_ms};
use crate::limits::{
    WATCH_BACKOFF_MAX_MS, WATCH_BACKOFF_MIN_MS, WATCH_FINDS_BURST, WATCH_FINDS_MINUTE,
    WATCH_LOOKS_BURST, WATCH_LOOKS_MINUTE,
};
use crate::runtime::fault::Fault;
use kedge_model::image::Failure;
use kedge_model::subscription::SubscriptionTarget;
use kedge_model::tokens::AccountName;
use std::collections::{BTreeSet, HashMap, HashSet, VecDeque};
use std::sync::Arc;

/// If the clock is set back by more than this, all checks become due. A smaller step only delays
/// the checks by the size of the step.
const CLOCK_STEP_BACK_MS: i64 = 600_000;

/// A tag, or a repository's tag list, to check.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Item {
    pub(super) account: AccountName,
    pub(super) place: SubscriptionTarget,
}

impl Item {
    pub(super) fn is_list(&self) -> bool {
        self.place.tag.is_empty()
    }

    /// Returns the item for the tag's repository.
    pub(super) fn repository(&self) -> Self {
        Self { account: self.account.clone(), place: self.place.without_tag() }
    }

    pub(super) fn is_in(&self, repository: &Self) -> bool {
        self.place.repository == repository.place.repository && self.account == repository.account
    }
}

/// A check that is due.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum DueCheck {
    /// Check whether the item has changed.
    Check(Arc<Item>),
    /// Add a new tag. `true` if it existed when its repository was first checked.
    Find(Arc<Item>, bool),
}

/// An account's backoff for a registry.
#[derive(Default)]
struct AccountBackoff {
    until: i64,
    length_ms: i64,
}

/// The schedule for one registry.
pub(super) struct Agenda {
    at: HashMap<Arc<Item>, i64>,
    order: BTreeSet<(i64, Arc<Item>)>,
    finds: VecDeque<(Arc<Item>, bool)>,
    finding: HashSet<Arc<Item>>,
    looks_allowed: Allowance,
    finds_allowed: Allowance,
    /// Per account, because each has its own credentials, proxy and mirrors, so one account's
    /// failures do not apply to others.
    backoffs: HashMap<AccountName, AccountBackoff>,
    pub(super) failures: Failures,
    /// The latest time that was used for scheduling.
    latest: i64,
}

impl Default for Agenda {
    fn default() -> Self {
        Self {
            at: HashMap::new(),
            order: BTreeSet::new(),
            finds: VecDeque::new(),
            finding: HashSet::new(),
            looks_allowed: Allowance::new(WATCH_LOOKS_MINUTE, WATCH_LOOKS_BURST, 0),
            finds_allowed: Allowance::new(WATCH_FINDS_MINUTE, WATCH_FINDS_BURST, 0),
            backoffs: HashMap::new(),
            failures: Failures::default(),
            latest: 0,
        }
    }
}

impl Agenda {
    /// Makes all checks due if the clock was set back, so that no check waits until the clock
    /// reaches its old time. The rate limits (`Allowance`) prevent a flood of requests to the
    /// registry.
    fn follow_clock(&mut self, now: i64) {
        if now >= self.latest.saturating_sub(CLOCK_STEP_BACK_MS) {
            self.latest = self.latest.max(now);
            return;
        }
        self.latest = now;
        self.backoffs.clear();
        for due in self.at.values_mut() {
            *due = now.min(*due);
        }
        self.order = self.at.iter().map(|(item, due)| (*due, Arc::clone(item))).collect();
    }

    /// Schedules an item at `due`.
    pub(super) fn put(&mut self, item: Arc<Item>, due: i64, now: i64) {
        self.latest = self.latest.max(now);
        if let Some(before) = self.at.insert(Arc::clone(&item), due) {
            self.order.remove(&(before, Arc::clone(&item)));
        }
        self.order.insert((due, item));
    }

    /// Returns the due checks that the request limits allow.
    pub(super) fn due(&mut self, now: i64) -> Vec<DueCheck> {
        self.follow_clock(now);
        let resting = self.backoffs.iter().filter(|(_, rest)| now < rest.until);
        let resting: HashSet<AccountName> = resting.map(|(account, _)| account.clone()).collect();
        let is_awake = |item: &Item| !resting.contains(&item.account);
        let due = self.order.iter().take_while(|(due, _)| *due <= now);
        let due = due.filter(|(_, item)| is_awake(item));
        let due: Vec<_> = due.take(WATCH_LOOKS_BURST as usize).cloned().collect();
        let count = self.looks_allowed.take(due.len(), now);
        let mut taken = Vec::new();
        for (_, item) in due.into_iter().take(count) {
            // Reschedule provisionally, in case the check never finishes.
            self.put(Arc::clone(&item), now + WATCH_BACKOFF_MIN_MS, now);
            taken.push(DueCheck::Check(item));
        }
        let wanted = self.finds.iter().filter(|(item, _)| is_awake(item)).count();
        let mut left = self.finds_allowed.take(wanted, now);
        self.finds.retain(|(item, is_first)| {
            if left == 0 || !is_awake(item) {
                return true;
            }
            left -= 1;
            self.finding.remove(item);
            taken.push(DueCheck::Find(Arc::clone(item), *is_first));
            false
        });
        taken
    }

    /// Schedules a tag unless it is already scheduled. With a failure that it inherits from its
    /// repository, the tag is due now, and counts as failing until it has been read.
    pub(super) fn follow(
        &mut self,
        tag: Arc<Item>,
        due: i64,
        inherited: Option<&Failure>,
        now: i64,
    ) {
        if let Some(failure) = inherited {
            self.failures.record(Arc::clone(&tag), failure.clone(), now);
            self.put(tag, now, now);
        } else if !self.at.contains_key(&tag) {
            self.put(tag, due, now);
        }
    }

    /// Reschedules an item if it is still scheduled.
    pub(super) fn again(&mut self, item: &Arc<Item>, due: i64, now: i64) {
        if self.at.contains_key(item) {
            self.put(Arc::clone(item), due, now);
        }
    }

    /// Queues a new tag. Recently pushed tags go before those that existed at the repository's
    /// first check.
    pub(super) fn find(&mut self, item: Arc<Item>, is_first: bool) {
        if !self.finding.insert(Arc::clone(&item)) {
            return;
        }
        if is_first {
            self.finds.push_back((item, true));
        } else {
            self.finds.push_front((item, false));
        }
    }

    /// Removes a repository's items, including its tag list, for which `keep` returns false.
    pub(super) fn retain(&mut self, repository: &Item, keep: impl Fn(&Item) -> bool) {
        let stays = |item: &Item| !item.is_in(repository) || keep(item);
        self.at.retain(|item, _| stays(item));
        self.order.retain(|(_, item)| stays(item));
        self.finds.retain(|(item, _)| stays(item));
        self.finding.retain(|item| stays(item));
        self.failures.retain(stays);
    }

    /// Postpones the checks that a fault affects: all of the account, or only the item's.
    pub(super) fn postpone(&mut self, item: &Arc<Item>, fault: &Fault, now: i64) {
        let is_limited = matches!(fault.code.as_str(), "rate_limited" | "pull_budget_low");
        // Every transient fault suggests one second, so only a longer delay is the registry's request.
        let requested_ms = i64::from(fault.retry_after_s.unwrap_or_default()) * 1_000;
        let is_throttled = is_limited || requested_ms > 1_000;

        if fault.transient && (is_throttled || !self.failures.is_isolated(item)) {
            self.back_off(item, requested_ms, now);
        } else {
            self.again(item, now + self.sleeping_ms(), now);
        }
    }

    /// Returns the polling interval for unchanged items.
    pub(super) fn sleeping_ms(&self) -> i64 {
        sleeping_ms(self.at.len())
    }

    /// Backs off the item's account, for at least `wanted_ms`.
    fn back_off(&mut self, item: &Item, wanted_ms: i64, now: i64) {
        let rest = self.backoffs.entry(item.account.clone()).or_default();
        if now < rest.until {
            // Concurrent requests count as one failure.
            return;
        }
        rest.length_ms = (rest.length_ms * 2).clamp(WATCH_BACKOFF_MIN_MS, WATCH_BACKOFF_MAX_MS);
        rest.until = now + rest.length_ms.max(wanted_ms);
    }

    /// Clears an elapsed backoff after a successful response.
    pub(super) fn answered(&mut self, item: &Item, now: i64) {
        self.failures.record_answer(&item.account, now);

        if self.backoffs.get(&item.account).is_some_and(|rest| now >= rest.until) {
            self.backoffs.remove(&item.account);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::watches::check::failure;

    fn item(registry: &str, tag: &str) -> Arc<Item> {
        let place = SubscriptionTarget {
            registry: registry.into(),
            repository: "app".into(),
            tag: tag.into(),
        };
        Arc::new(Item { account: "a".into(), place })
    }

    #[test]
    fn most_overdue_checks_run_first_within_the_burst_limit() {
        let mut agenda = Agenda::default();
        for tag in 0..100 {
            agenda.put(item("q.io", &tag.to_string()), 100 - tag, 0);
        }
        let first = agenda.due(1_000);
        assert_eq!(first.len(), WATCH_LOOKS_BURST as usize);
        assert_eq!(first[0], DueCheck::Check(item("q.io", "99")));
        assert!(agenda.due(1_000).is_empty(), "the registry has enough to do");
        let later = agenda.due(60_000);
        assert_eq!(later[0], DueCheck::Check(item("q.io", "79")));
    }

    #[test]
    fn a_failing_registry_is_backed_off_exponentially() {
        let mut agenda = Agenda::default();
        agenda.put(item("q.io", "1"), 0, 0);

        agenda.back_off(&item("q.io", "1"), 0, 0);
        agenda.back_off(&item("q.io", "2"), 0, 0);
        assert!(agenda.due(WATCH_BACKOFF_MIN_MS - 1).is_empty());
        assert_eq!(agenda.due(WATCH_BACKOFF_MIN_MS).len(), 1, "concurrent failures count once");

        agenda.back_off(&item("q.io", "1"), 0, WATCH_BACKOFF_MIN_MS);
        assert!(agenda.due(WATCH_BACKOFF_MIN_MS * 3 - 1).is_empty());
        assert_eq!(agenda.due(WATCH_BACKOFF_MIN_MS * 3).len(), 1);
    }

    #[test]
    fn the_fault_of_one_account_holds_up_no_other() {
        let of_b =
            |tag| Arc::new(Item { account: "b".into(), place: item("q.io", tag).place.clone() });
        let mut agenda = Agenda::default();
        agenda.put(item("q.io", "1"), 0, 0);
        agenda.put(of_b("1"), 0, 0);
        agenda.find(item("q.io", "2"), true);
        agenda.find(of_b("2"), true);
        agenda.back_off(&item("q.io", "1"), 0, 0);
        assert_eq!(agenda.due(0), [DueCheck::Check(of_b("1")), DueCheck::Find(of_b("2"), true)]);
        agenda.answered(&of_b("1"), 0);
        assert!(agenda.due(WATCH_BACKOFF_MIN_MS - 1).is_empty(), "the other one still rests");
        let later = agenda.due(WATCH_BACKOFF_MIN_MS);
        assert!(later.contains(&DueCheck::Check(item("q.io", "1"))), "{later:?}");
        assert!(later.contains(&DueCheck::Find(item("q.io", "2"), true)), "{later:?}");
    }

    #[test]
    fn a_repository_fails_until_its_list_and_all_tags_have_recovered_or_are_gone() {
        let mut agenda = Agenda::default();
        let list = item("q.io", "");
        let shown = |agenda: &Agenda| agenda.failures.of_repository(&list).map(|it| it.code);
        for (tag, code) in [("2", "second"), ("", "list"), ("1", "first")] {
            let failure = Failure { code: code.into(), message: String::new() };
            agenda.failures.record(item("q.io", tag), failure, 0);
        }

        let mut other = list.repository();
        other.place.repository = "another".into();
        assert_eq!(agenda.failures.of_repository(&other), None);
        assert_eq!(shown(&agenda).as_deref(), Some("list"));

        assert!(agenda.failures.clear(&list));
        assert_eq!(shown(&agenda).as_deref(), Some("first"));

        assert!(agenda.failures.clear(&item("q.io", "1")));
        agenda.retain(&list, |item| item.place.tag != "2");
        assert_eq!(shown(&agenda), None);
    }

    #[test]
    fn a_tag_that_fails_alone_pauses_the_account_only_once_unless_it_is_throttled() {
        let broken = item("q.io", "broken");
        let healthy = item("q.io", "healthy");
        let is_paused_by = |agenda: &mut Agenda, code: &str, now| {
            let fault = Fault::transient(code, 503, "");
            agenda.postpone(&broken, &fault, now);
            agenda.failures.record(Arc::clone(&broken), failure(&fault), now);

            agenda.put(Arc::clone(&healthy), now, now);
            agenda.due(now).is_empty()
        };
        let mut agenda = Agenda::default();
        let minute = WATCH_BACKOFF_MIN_MS;
        let outage = "registry_unavailable";

        agenda.answered(&healthy, 0);
        assert!(is_paused_by(&mut agenda, outage, 1));
        assert!(is_paused_by(&mut agenda, outage, 2 * minute), "no check has succeeded since");

        agenda.answered(&healthy, 5 * minute);
        assert!(!is_paused_by(&mut agenda, outage, 6 * minute));
        assert!(!is_paused_by(&mut agenda, outage, 7 * minute));
        assert!(is_paused_by(&mut agenda, "rate_limited", 8 * minute));
    }

    #[test]
    fn disabled_watches_are_not_checked() {
        let mut agenda = Agenda::default();
        for tag in ["", "1", "2"] {
            agenda.put(item("q.io", tag), 0, 0);
        }
        agenda.find(item("q.io", "3"), true);
        agenda.retain(&item("q.io", ""), |item| item.place.tag == "2");
        agenda.again(&item("q.io", "1"), 0, 0);
        assert_eq!(agenda.due(0), [DueCheck::Check(item("q.io", "2"))]);
    }

    #[test]
    fn new_tags_go_before_existing_ones() {
        let mut agenda = Agenda::default();
        for (tag, is_first) in [("old", true), ("old", true), ("new", false)] {
            agenda.find(item("q.io", tag), is_first);
        }
        let expected =
            [DueCheck::Find(item("q.io", "new"), false), DueCheck::Find(item("q.io", "old"), true)];
        assert_eq!(agenda.due(0), expected);
    }

    #[test]
    fn checks_resume_after_a_clock_correction() {
        let (mut agenda, tag) = (Agenda::default(), item("q.io", "1"));
        let jumped = 3_650 * 86_400_000;
        agenda.put(Arc::clone(&tag), jumped + 60_000, jumped);
        agenda.back_off(&tag, 0, jumped);
        assert!(agenda.due(jumped).is_empty());
        assert_eq!(agenda.due(1_000), [DueCheck::Check(tag)]);
        assert!(agenda.due(1_001).is_empty());
    }
}
