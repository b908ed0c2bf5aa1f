//! Subscription queries.

use super::{COUNTER, key};
use crate::row::{self, StateError, at};
use crate::tag;
use kedge_artifact::time::Timestamp;
use kedge_model::image::Tag;
use kedge_model::subscription::{
    RegistryHook, Subscription, SubscriptionKind, SubscriptionState, SubscriptionTarget, Watch,
    WatchedRepository, WatchedTag,
};
use kedge_model::tokens::AccountName;
use kedge_storage::keyspaces::{KeyReader, Keyspace};
use kedge_storage::kv::View;
use std::collections::{HashMap, HashSet};

/// A subscription in effect, whether stored or implicit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EffectiveSubscription {
    pub kind: SubscriptionKind,
    /// The repository or tag.
    pub place: SubscriptionTarget,
    pub is_active: bool,
    /// Watch settings, for a repository.
    pub watch: Option<Watch>,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
}

impl From<Subscription> for EffectiveSubscription {
    fn from(row: Subscription) -> Self {
        Self {
            kind: row.kind,
            place: row.place,
            is_active: row.state == SubscriptionState::Active,
            watch: row.watch,
            created_at: row.created_at,
            last_updated: row.last_updated,
        }
    }
}

/// Returns a counter that changes whenever any subscription changes.
pub fn revision(view: &dyn View) -> Result<u64, StateError> {
    row::counter(view, at::system_counter(COUNTER))
}

/// Returns the stored subscriptions of one kind, including tombstones.
pub fn list(
    view: &dyn View,
    account: &AccountName,
    kind: SubscriptionKind,
) -> Result<Vec<Subscription>, StateError> {
    row::all(view, &key::of_kind(account, kind))
}

/// Returns a repository's watch settings if it is actively watched.
pub fn watch(
    view: &dyn View,
    account: &AccountName,
    place: &SubscriptionTarget,
) -> Result<Option<Watch>, StateError> {
    let place = place.without_tag();
    let key = key::subscription(account, SubscriptionKind::RepoUpdate, &place);
    let row: Option<Subscription> = row::get(view, key)?;
    Ok(row.filter(|row| row.state == SubscriptionState::Active).and_then(|row| row.watch))
}

/// Returns a tag's last seen state.
pub fn seen(
    view: &dyn View,
    account: &AccountName,
    place: &SubscriptionTarget,
) -> Result<Option<WatchedTag>, StateError> {
    row::get(view, key::watched_tag(account, place))
}

/// Returns the last seen state of all tags of a repository, sorted by name.
pub fn watched_tags(
    view: &dyn View,
    account: &AccountName,
    place: &SubscriptionTarget,
) -> Result<Vec<(String, WatchedTag)>, StateError> {
    let prefix = key::watched_tags(account, place);
    let name = |key: &[u8]| {
        let mut reader = KeyReader::new(Keyspace::WatchedTags, key)?;
        for _ in 0..3 {
            reader.text()?;
        }
        reader.text()
    };
    let mut found = Vec::new();
    let mut after: Option<Vec<u8>> = None;
    loop {
        let page = row::page::<WatchedTag>(view, prefix.clone(), after.as_deref(), PAGE)?;
        let Some((last, _)) = page.last() else { return Ok(found) };
        after = Some(last.clone());
        found.extend(page.into_iter().filter_map(|(key, row)| Some((name(&key)?, row))));
    }
}

/// Returns the result of a repository's last check.
pub fn repository(
    view: &dyn View,
    account: &AccountName,
    place: &SubscriptionTarget,
) -> Result<Option<WatchedRepository>, StateError> {
    row::get(view, key::watched_repository(account, place))
}

/// Returns the secret with which registries report pushes.
pub fn hook(view: &dyn View, account: &AccountName) -> Result<Option<RegistryHook>, StateError> {
    row::get(view, key::hook(account))
}

/// Returns true if a tag has an image, and therefore implicit subscriptions.
pub(super) fn is_analyzed(
    view: &dyn View,
    account: &AccountName,
    place: &SubscriptionTarget,
) -> Result<bool, StateError> {
    let SubscriptionTarget { registry, repository, tag } = place;
    Ok(tag::tag(view, account, registry, repository, tag)?.is_some())
}

/// Returns a tag's implicit subscription of a kind.
fn implied(kind: SubscriptionKind, tag: &Tag, follows_tags: bool) -> Option<EffectiveSubscription> {
    let is_active = match kind {
        SubscriptionKind::RepoUpdate => return None,
        SubscriptionKind::TagUpdate => follows_tags,
        SubscriptionKind::VulnUpdate | SubscriptionKind::PolicyEval => false,
        SubscriptionKind::AnalysisUpdate => true,
    };
    let since = tag.history.last().map_or(Timestamp(0), |(_, since)| *since);
    Some(EffectiveSubscription {
        kind,
        place: SubscriptionTarget {
            registry: tag.registry.clone(),
            repository: tag.repository.clone(),
            tag: tag.tag.clone(),
        },
        is_active,
        watch: None,
        created_at: since,
        last_updated: since,
    })
}

/// Returns one subscription; `None` if it does not exist or was deleted.
pub fn of_place(
    view: &dyn View,
    account: &AccountName,
    kind: SubscriptionKind,
    place: &SubscriptionTarget,
) -> Result<Option<EffectiveSubscription>, StateError> {
    let row: Option<Subscription> = row::get(view, key::subscription(account, kind, place))?;
    if let Some(row) = row {
        return Ok((row.state != SubscriptionState::Deleted).then(|| row.into()));
    }
    if kind == SubscriptionKind::RepoUpdate {
        return Ok(None);
    }
    let SubscriptionTarget { registry, repository, tag } = place;
    let Some(tag) = tag::tag(view, account, registry, repository, tag)? else { return Ok(None) };
    let follows_tags = watch(view, account, place)?.is_some_and(|watch| watch.follows_tags);
    Ok(implied(kind, &tag, follows_tags))
}

/// Returns all subscriptions to a repository or tag.
pub fn of_tag(
    view: &dyn View,
    account: &AccountName,
    place: &SubscriptionTarget,
) -> Result<Vec<EffectiveSubscription>, StateError> {
    let kinds = SubscriptionKind::ALL.into_iter();
    let found = kinds.map(|kind| of_place(view, account, kind, place));
    Ok(found.collect::<Result<Vec<_>, _>>()?.into_iter().flatten().collect())
}

/// Returns an account's subscriptions of one kind or of all kinds; `None` if there are more than
/// `max`.
pub fn all(
    view: &dyn View,
    account: &AccountName,
    only: Option<SubscriptionKind>,
    max: usize,
) -> Result<Option<Vec<EffectiveSubscription>>, StateError> {
    let kinds = SubscriptionKind::ALL.into_iter().filter(|kind| only.is_none_or(|it| it == *kind));
    let kinds: Vec<SubscriptionKind> = kinds.collect();
    let mut changed: StoredSubscriptions = HashMap::new();
    for kind in &kinds {
        let rows = list(view, account, *kind)?;
        changed.extend(rows.into_iter().map(|row| ((row.kind, row.place.clone()), row)));
    }
    let Some(mut found) = unchanged(view, account, &kinds, &changed, max)? else {
        return Ok(None);
    };
    let rows = changed.into_values().filter(|row| row.state != SubscriptionState::Deleted);
    found.extend(rows.map(EffectiveSubscription::from));
    found.sort_unstable_by(|a, b| (&a.place, a.kind).cmp(&(&b.place, b.kind)));
    Ok((found.len() <= max).then_some(found))
}

/// Subscriptions that were explicitly created or changed.
type StoredSubscriptions = HashMap<(SubscriptionKind, SubscriptionTarget), Subscription>;

/// Returns the implicit subscriptions; `None` if there are more than `max`.
fn unchanged(
    view: &dyn View,
    account: &AccountName,
    kinds: &[SubscriptionKind],
    changed: &StoredSubscriptions,
    max: usize,
) -> Result<Option<Vec<EffectiveSubscription>>, StateError> {
    let mut found = Vec::new();
    if kinds == [SubscriptionKind::RepoUpdate] {
        return Ok(Some(found));
    }
    let watches = list(view, account, SubscriptionKind::RepoUpdate)?;
    let follows = watches.iter().filter(|row| {
        row.state == SubscriptionState::Active
            && row.watch.as_ref().is_some_and(|watch| watch.follows_tags)
    });
    let follows: HashSet<(&str, &str)> =
        follows.map(|row| (&*row.place.registry, &*row.place.repository)).collect();
    let mut after: Option<Vec<u8>> = None;
    loop {
        let page = row::page::<Tag>(view, at::tags(account), after.as_deref(), PAGE)?;
        let Some((last, _)) = page.last() else { return Ok(Some(found)) };
        after = Some(last.clone());
        for (_, tag) in page {
            let follows = follows.contains(&(&*tag.registry, &*tag.repository));
            let implied = kinds.iter().filter_map(|kind| implied(*kind, &tag, follows));
            found.extend(implied.filter(|it| !changed.contains_key(&(it.kind, it.place.clone()))));
        }
        if found.len() > max {
            return Ok(None);
        }
    }
}

/// Rows per read.
const PAGE: usize = 512;
