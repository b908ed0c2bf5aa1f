//! Handles push notifications from registries by checking the tag immediately.
//!
//! A notification is only a hint. The registry is always queried with the account's own
//! credentials, so a forged notification costs one check of a tag that is watched anyway.

use super::agenda::Item;
use super::check::Reason;
use super::{Watches, choice};
use crate::limits::PUSH_RECHECK_DELAY;
use crate::runtime::fault::Fault;
use kedge_model::subscription::{
    Subscription, SubscriptionKind, SubscriptionState, SubscriptionTarget,
};
use kedge_model::tokens::AccountName;
use kedge_state::row::StateError;
use kedge_state::subscription;
use std::sync::Arc;
use std::time::Duration;

/// A tag that a registry reports as pushed or deleted.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Push {
    /// The registry's own host name. It may be empty or differ from the name that users use.
    pub registry: String,
    pub repository: String,
    pub tag: String,
}

/// The outcome of a push notification.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PushOutcome {
    /// The tag is being checked.
    Accepted,
    /// The tag is not watched.
    Unwatched,
    /// Too many notifications are in progress; the registry should retry.
    Busy,
}

impl Watches {
    /// Starts checking a pushed tag in the background.
    pub async fn pushed(
        self: &Arc<Self>,
        account: &AccountName,
        push: &Push,
    ) -> Result<PushOutcome, Fault> {
        let mut places = Vec::new();
        for place in self.places(account, push)? {
            if self.is_wanted(account, &place).await? {
                places.push(place);
            }
        }
        if places.is_empty() {
            return Ok(PushOutcome::Unwatched);
        }
        for place in places {
            let Ok(permit) = Arc::clone(&self.pushes).try_acquire_owned() else {
                return Ok(PushOutcome::Busy);
            };
            let (watches, account) = (Arc::clone(self), account.clone());
            kedge_task::spawn(async move {
                let _permit = permit;
                let item = Item { account, place };
                watches.check_with_retry(&item).await;
            });
        }
        Ok(PushOutcome::Accepted)
    }

    /// Checks a pushed tag. If the tag is unchanged, checks it a second time, because the
    /// Distribution registry sends its notification before it writes the tag.
    async fn check_with_retry(&self, item: &Item) {
        for pause in [Duration::ZERO, PUSH_RECHECK_DELAY] {
            tokio::time::sleep(pause).await;
            let before = self.seen(item).ok().flatten().map(|seen| seen.digest);
            if let Err(fault) = self.check_tag(item, Reason::Push).await {
                // The leader's next scheduled check picks up the change.
                let (tag, code) = (item.place.key(), fault.code.as_str());
                tracing::warn!(tag, code, error = %fault, "failed to check pushed tag");
            }
            if self.seen(item).ok().flatten().map(|seen| seen.digest) != before {
                return;
            }
        }
    }

    /// Returns the tag under the names by which it is watched. A registry behind a proxy reports a
    /// different host name, so this falls back to matching the repository alone.
    fn places(
        &self,
        account: &AccountName,
        push: &Push,
    ) -> Result<Vec<SubscriptionTarget>, StateError> {
        let Push { registry, repository, tag } = push.clone();
        let named = SubscriptionTarget { registry, repository, tag };
        self.shared.handle.read(|view| {
            let kind = SubscriptionKind::TagUpdate;
            let own = subscription::of_place(view, account, kind, &named)?;
            if own.is_some_and(|own| own.is_active)
                || subscription::watch(view, account, &named)?.is_some()
            {
                return Ok(vec![named]);
            }
            let watches = subscription::list(view, account, SubscriptionKind::RepoUpdate)?;
            let is_same = |row: &Subscription| {
                row.state == SubscriptionState::Active && row.place.repository == named.repository
            };
            let places = watches.into_iter().filter(is_same).map(|row| row.place);
            Ok(places.map(|place| SubscriptionTarget { tag: named.tag.clone(), ..place }).collect())
        })
    }

    /// Returns true if the tag has its own subscription or is selected by its repository's watch.
    async fn is_wanted(
        &self,
        account: &AccountName,
        place: &SubscriptionTarget,
    ) -> Result<bool, Fault> {
        let kind = SubscriptionKind::TagUpdate;
        let (own, watch, seen) = self.shared.handle.read(|view| {
            Ok::<_, StateError>((
                subscription::of_place(view, account, kind, place)?,
                subscription::watch(view, account, place)?,
                subscription::watched_tags(view, account, &place.without_tag())?,
            ))
        })?;
        if own.is_some_and(|own| own.is_active) {
            return Ok(true);
        }
        let Some(watch) = watch else { return Ok(false) };
        if !choice::admits(&watch.choice, &place.tag)
            || self.existing(&watch).await?.contains(&place.tag)
        {
            return Ok(false);
        }
        let there = seen.into_iter().filter(|(_, seen)| !seen.is_gone).map(|(tag, _)| tag);
        let mut tags: Vec<String> = there.filter(|tag| *tag != place.tag).collect();
        tags.push(place.tag.clone());
        Ok(choice::choose(&watch.choice, &tags).contains(&place.tag))
    }
}
