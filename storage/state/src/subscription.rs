//! Subscriptions, and the last seen state of the tags and repositories that they watch.
//!
//! As in Anchore, an analyzed tag has *implicit* subscriptions: `analysis_update` is active,
//! `vuln_update` and `policy_eval` are inactive, and `tag_update` is active if the repository's
//! watch follows tags. Only changed subscriptions have a row, so a hundred thousand tags do not
//! need half a million rows.
//!
//! A *place* is a repository or a tag. `found` applies the results of registry checks, `events`
//! applies subscriptions to a tag's events, and `query` merges stored and implicit subscriptions.

pub(crate) mod events;
mod found;
mod key;
mod query;

pub use query::{
    EffectiveSubscription, all, hook, list, of_place, of_tag, repository, revision, seen, watch,
    watched_tags,
};

use crate::apply::{Result, Work, reject};
use crate::event::{self, Draft};
use crate::registry;
use crate::row::{self, StateError, at, rows};
use kedge_model::account::{Account, AccountState};
use kedge_model::event::EventLevel;
use kedge_model::limits::{
    PAGE_ROWS_MAX, SUBSCRIPTIONS_MAX, TAGS_NAMED_MAX, WATCH_PATTERN_BYTES_MAX, WATCH_PATTERNS_MAX,
    WATCH_PLATFORMS_MAX, WATCHES_MAX,
};
use kedge_model::message;
use kedge_model::registry::Registry;
use kedge_model::rejection::RejectionCode;
use kedge_model::subscription::{
    Answer, Change, RegistryHook, Subscription, SubscriptionKind, SubscriptionState,
    SubscriptionTarget, Watch, WatchedRepository, WatchedTag,
};
use kedge_model::tokens::AccountName;

rows! {
    Subscription => Subscriptions, 1, "subscription", [Subscription::blobs];
    WatchedTag => WatchedTags, 1, "watched tag", [];
    WatchedRepository => WatchedRepositories, 1, "watched repository", [WatchedRepository::blobs];
    RegistryHook => RegistryHooks, 1, "registry hook", [];
}

/// Name of the per-account subscription counter, and of the system counter that signals any
/// subscription change.
const COUNTER: &str = "subscriptions";

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::Put { account, kind, place, is_active, watch, create } => {
            let update = SubscriptionUpdate {
                is_active: *is_active,
                watch: watch.as_deref(),
                create: *create,
            };
            put(work, (account, *kind, place), &update)
        }
        Change::Delete { account, kind, place } => delete(work, account, *kind, place),
        Change::Found(found) => found::found(work, found),
        Change::Gone { account, place, tags } => found::gone(work, account, place, tags),
        Change::Checked(checked) => found::checked(work, checked),
        Change::PutHook { account, hash } => {
            enabled(work, account)?;
            let hook = RegistryHook { hash: *hash, created_at: work.at() };
            row::put(&mut work.txn, key::hook(account), &hook)?;
            Ok(Answer::Done)
        }
        Change::DeleteHook { account } => {
            row::delete(&mut work.txn, key::hook(account))?;
            Ok(Answer::Done)
        }
    }
}

/// The requested state of a subscription.
struct SubscriptionUpdate<'a> {
    is_active: bool,
    watch: Option<&'a Watch>,
    create: Option<bool>,
}

/// Rejects accounts that are not enabled. A deleted account must not get new rows.
fn enabled(work: &Work<'_, '_>, name: &AccountName) -> Result<()> {
    match row::get::<Account>(&work.txn, at::account(name))? {
        Some(account) if account.state == AccountState::Enabled => Ok(()),
        Some(_) => {
            reject(RejectionCode::AccountNotEnabled, message::endpoint_account_not_enabled())
        }
        None => reject(RejectionCode::AccountNotFound, message::account_not_found()),
    }
}

fn put(
    work: &mut Work<'_, '_>,
    (account, kind, place): (&AccountName, SubscriptionKind, &SubscriptionTarget),
    update: &SubscriptionUpdate<'_>,
) -> Result<Answer> {
    enabled(work, account)?;
    let known = query::of_place(&work.txn, account, kind, place)?;
    match (known.is_some(), update.create) {
        // The contract fixes this text.
        (true, Some(true)) => {
            return reject(RejectionCode::SubscriptionExists, message::subscription_exists());
        }
        (false, Some(false)) => return not_found(),
        (true | false, _) => {}
    }
    let is_watch = kind == SubscriptionKind::RepoUpdate;
    if is_watch != place.tag.is_empty() {
        return reject(RejectionCode::Invalid, message::subscription_key_mismatch());
    }
    let stored: Option<Subscription> =
        row::get(&work.txn, key::subscription(account, kind, place))?;
    if stored.is_none() {
        count(work, account, kind)?;
    }
    let kept = known.and_then(|known| known.watch);
    let watch = update.watch.cloned().or(kept).filter(|_| is_watch);
    let watch = watch.or_else(|| is_watch.then(Watch::default));
    check(watch.as_ref())?;
    let subscription = Subscription {
        account: account.clone(),
        kind,
        place: place.clone(),
        state: match update.is_active {
            true => SubscriptionState::Active,
            false => SubscriptionState::Inactive,
        },
        watch,
        created_at: stored.map_or_else(|| work.at(), |stored| stored.created_at),
        last_updated: work.at(),
    };
    row::put(&mut work.txn, key::subscription(account, kind, place), &subscription)?;
    touch(work)?;
    Ok(Answer::Subscription(Box::new(subscription)))
}

fn not_found<T>() -> Result<T> {
    reject(RejectionCode::SubscriptionNotFound, message::subscription_not_found())
}

/// Increments the account's subscription count, enforcing the limits.
fn count(work: &mut Work<'_, '_>, account: &AccountName, kind: SubscriptionKind) -> Result<()> {
    let counter = at::counter(COUNTER, account);
    let count = row::counter(&work.txn, counter.clone())?;
    if count >= SUBSCRIPTIONS_MAX {
        return reject(RejectionCode::Limit, message::too_many_subscriptions(&SUBSCRIPTIONS_MAX));
    }
    if kind == SubscriptionKind::RepoUpdate
        && row::keys(&work.txn, &key::of_kind(account, kind), WATCHES_MAX)?.len() >= WATCHES_MAX
    {
        return reject(RejectionCode::Limit, message::too_many_watches(&WATCHES_MAX));
    }
    Ok(row::set_counter(&mut work.txn, counter, count + 1)?)
}

/// Signals to nodes that their list of watches is out of date.
pub(crate) fn touch(work: &mut Work<'_, '_>) -> Result<()> {
    let counter = at::system_counter(COUNTER);
    let count = row::counter(&work.txn, counter.clone())?;
    Ok(row::set_counter(&mut work.txn, counter, count + 1)?)
}

fn check(watch: Option<&Watch>) -> Result<()> {
    let Some(Watch { choice, platforms, .. }) = watch else { return Ok(()) };
    let patterns = [&choice.include, &choice.exclude];
    if patterns.iter().any(|patterns| patterns.len() > WATCH_PATTERNS_MAX) {
        return reject(RejectionCode::Limit, message::too_many_patterns(&WATCH_PATTERNS_MAX));
    }
    let mut texts = patterns.into_iter().flatten().chain([&choice.versions]);
    if texts.any(|text| text.len() > WATCH_PATTERN_BYTES_MAX) {
        return reject(RejectionCode::Limit, message::pattern_too_long(&WATCH_PATTERN_BYTES_MAX));
    }
    if platforms.len() > WATCH_PLATFORMS_MAX {
        return reject(RejectionCode::Limit, message::too_many_platforms(&WATCH_PLATFORMS_MAX));
    }
    Ok(())
}

fn delete(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    kind: SubscriptionKind,
    place: &SubscriptionTarget,
) -> Result<Answer> {
    if query::of_place(&work.txn, account, kind, place)?.is_none() {
        return not_found();
    }
    let own = key::subscription(account, kind, place);
    let stored: Option<Subscription> = row::get(&work.txn, own.clone())?;
    if kind != SubscriptionKind::RepoUpdate && query::is_analyzed(&work.txn, account, place)? {
        // Store a tombstone, or the tag would have the subscription implicitly.
        if stored.is_none() {
            count(work, account, kind)?;
        }
        let deleted = Subscription {
            account: account.clone(),
            kind,
            place: place.clone(),
            state: SubscriptionState::Deleted,
            watch: None,
            created_at: stored.map_or_else(|| work.at(), |stored| stored.created_at),
            last_updated: work.at(),
        };
        row::put(&mut work.txn, own, &deleted)?;
    } else {
        row::delete(&mut work.txn, own)?;
        let counter = at::counter(COUNTER, account);
        let count = row::counter(&work.txn, counter.clone())?;
        row::set_counter(&mut work.txn, counter, count.saturating_sub(1))?;
    }
    forget(work, account, kind, place)?;
    touch(work)?;
    Ok(Answer::Done)
}

/// Deletes the last seen state of tags and repositories that are no longer watched. This may also
/// delete the state of a tag that has its own watch. The only effect is that the tag is checked
/// again.
fn forget(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    kind: SubscriptionKind,
    place: &SubscriptionTarget,
) -> Result<()> {
    let repository = place.without_tag();
    let rest = [SubscriptionKind::RepoUpdate, SubscriptionKind::TagUpdate].map(|kind| {
        let others = key::of_repository(account, kind, &repository);
        row::keys(&work.txn, &others, 1).map(|keys| !keys.is_empty())
    });
    let [is_watched, has_tags] = rest;
    let (is_watched, has_tags) = (is_watched?, has_tags?);
    if kind == SubscriptionKind::RepoUpdate || (!is_watched && !has_tags) {
        row::delete(&mut work.txn, key::watched_repository(account, &repository))?;
    }
    if kind == SubscriptionKind::TagUpdate
        && query::seen(&work.txn, account, place)?.is_some_and(|seen| seen.is_gone)
    {
        // The row was kept only for this subscription.
        return Ok(row::delete(&mut work.txn, key::watched_tag(account, place))?);
    }
    if is_watched || !matches!(kind, SubscriptionKind::RepoUpdate | SubscriptionKind::TagUpdate) {
        return Ok(());
    }
    if !place.tag.is_empty() {
        return Ok(row::delete(&mut work.txn, key::watched_tag(account, place))?);
    }
    let seen = key::watched_tags(account, &repository);
    loop {
        let keys = row::keys(&work.txn, &seen, PAGE_ROWS_MAX)?;
        if keys.is_empty() {
            return Ok(());
        }
        for key in keys {
            work.txn.delete(key).map_err(StateError::from)?;
        }
    }
}

/// Records an event that lists the watches left without credentials after a registry entry was
/// deleted.
pub(crate) fn registry_deleted(work: &mut Work<'_, '_>, deleted: &Registry) -> Result<()> {
    let account = &deleted.account;
    let mut without: Vec<String> = Vec::new();
    let mut looked_at = String::new();
    for kind in [SubscriptionKind::RepoUpdate, SubscriptionKind::TagUpdate] {
        let of_host = key::of_kind(account, kind).text(deleted.host());
        let mut after: Option<Vec<u8>> = None;
        loop {
            let page = row::page::<Subscription>(
                &work.txn,
                of_host.clone(),
                after.as_deref(),
                PAGE_ROWS_MAX,
            )?;
            let Some((last, _)) = page.last() else { break };
            after = Some(last.clone());
            for (_, Subscription { place, state, .. }) in page {
                let SubscriptionTarget { registry, repository, .. } = &place;
                let name = place.name();
                if state != SubscriptionState::Active || name == looked_at {
                    continue;
                }
                looked_at.clone_from(&name);
                if deleted.fit(registry, repository).is_some()
                    && registry::fitting(&work.txn, account, registry, repository)?.is_none()
                {
                    without.push(name);
                }
            }
        }
    }
    without.sort_unstable();
    without.dedup();
    if without.is_empty() {
        return Ok(());
    }
    let named = without.iter().take(TAGS_NAMED_MAX).map(String::as_str).collect::<Vec<_>>();
    let draft = Draft {
        kind: "user.registry.watches_without_login",
        level: EventLevel::Error,
        resource: ("registry", &deleted.registry),
        message: message::watched_registry_deleted(),
        details: vec![
            ("count".to_owned(), without.len().to_string()),
            ("repositories".to_owned(), named.join(", ")),
        ],
        service: "catalog",
    };
    event::record_for(work, account, draft)
}
