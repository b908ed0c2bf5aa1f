//! The effect of a tag's subscriptions on its events. Below [`LEVEL`] they have no effect.
//!
//! A tag move is reported exactly once, although no row records that it was reported. A report
//! requires the move and the verdicts of both images, and is made when the last of these three is
//! recorded. That is either the move itself, or the first verdict of the image that is evaluated
//! last.

use super::key;
use crate::apply::{Result, Work};
use crate::event::{self, Draft};
use crate::row::{self, at};
use crate::{evaluation, image, policy, refresh, tag};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::evaluation::Evaluation;
use kedge_model::event::EventLevel;
use kedge_model::image::{AnalysisState, Image};
use kedge_model::limits::IMAGE_PLATFORMS_LOOK_MAX;
use kedge_model::message;
use kedge_model::subscription::{
    Subscription, SubscriptionKind, SubscriptionState, SubscriptionTarget,
};
use kedge_model::tokens::AccountName;

/// From this cluster version on, events follow the subscriptions of their tags.
const LEVEL: u32 = 9;

type Details = Vec<(String, String)>;

/// Parses `registry/repository:tag`.
fn place_of(tag: &str) -> Option<SubscriptionTarget> {
    let (registry, rest) = tag.split_once('/')?;
    let (repository, tag) = rest.rsplit_once(':')?;
    Some(SubscriptionTarget {
        registry: registry.into(),
        repository: repository.into(),
        tag: tag.into(),
    })
}

/// Returns the tag's place if its subscription of this kind is active. Takes one lookup.
fn active(
    work: &Work<'_, '_>,
    account: &AccountName,
    kind: SubscriptionKind,
    tag: &str,
) -> Result<Option<SubscriptionTarget>> {
    let Some(place) = place_of(tag).filter(|_| work.knows(LEVEL)) else { return Ok(None) };
    let stored: Option<Subscription> =
        row::get(&work.txn, key::subscription(account, kind, &place))?;
    let is_default = kind == SubscriptionKind::AnalysisUpdate;
    let is_active = stored.map_or(is_default, |row| row.state == SubscriptionState::Active);
    Ok(is_active.then_some(place))
}

/// Adds the tag's subscription to an event's details if it is active, and returns whether it is.
pub(crate) fn mark(
    work: &Work<'_, '_>,
    account: &AccountName,
    (kind, tag): (SubscriptionKind, &str),
    details: &mut Details,
) -> Result<bool> {
    let is_active = active(work, account, kind, tag)?.is_some();
    if is_active {
        details.push(("subscription_key".to_owned(), tag.to_owned()));
        details.push(("subscription_type".to_owned(), kind.as_str().to_owned()));
        details.sort();
    }
    Ok(is_active)
}

/// Returns true if a finished analysis gets an event. One event covers all tags of the image, so
/// one subscribed tag is enough. The newest subscribed tag is added to `details`.
pub(crate) fn wants_analysis(
    work: &Work<'_, '_>,
    image: &Image,
    details: &mut Details,
) -> Result<bool> {
    if !work.knows(LEVEL) || image.tags.is_empty() {
        return Ok(true);
    }
    let kind = SubscriptionKind::AnalysisUpdate;
    for seen in &image.tags {
        if mark(work, &image.account, (kind, &seen.full_tag()), details)? {
            return Ok(true);
        }
    }
    for seen in tag::older_tags(&work.txn, image)? {
        if mark(work, &image.account, (kind, &seen.full_tag()), details)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Handles a tag that moved to `image`. If the image is not analyzed yet, `on_first_verdict`
/// reports the move later.
pub(crate) fn moved(work: &mut Work<'_, '_>, image: &Image, tag: &str) -> Result<()> {
    let account = &image.account;
    if image.result.is_none() {
        return Ok(());
    }
    let Some(place) = active(work, account, SubscriptionKind::PolicyEval, tag)? else {
        return Ok(());
    };
    let Some(policy) = policy::active(&work.txn, account)? else { return Ok(()) };
    let line = line(work, image, &place)?;
    let [(current, _), (last, _), ..] = line[..] else { return Ok(()) };
    // An image known only under other tags has no verdict for this tag, and would never get one
    // otherwise.
    for digest in [last, current] {
        if evaluation::latest(&work.txn, account, &digest, tag, &policy.id)?.is_none()
            && image::brief(&work.txn, account, &digest)?
                .is_some_and(|known| known.result.is_some())
        {
            refresh::queue_reevaluation(work, account, &digest)?;
        }
    }
    if current != image.digest {
        return Ok(());
    }
    compare(work, account, tag, &policy.id, last, current)
}

/// Reports the tag moves that were waiting for the first verdict of `image` for a tag and policy.
pub(crate) fn on_first_verdict(
    work: &mut Work<'_, '_>,
    image: &Image,
    verdict: &Evaluation,
) -> Result<()> {
    let Evaluation { account, digest, tag, .. } = verdict;
    let Some(place) = active(work, account, SubscriptionKind::PolicyEval, tag)? else {
        return Ok(());
    };
    let policy = policy::active(&work.txn, account)?;
    let Some(policy) = policy.filter(|policy| policy.id == verdict.policy) else { return Ok(()) };
    let of_tag = at::evaluations_of(account, digest).text(tag);
    let has_others = row::keys(&work.txn, &of_tag, 2)?.len() > 1;
    for pair in line(work, image, &place)?.windows(2).rev() {
        let [(current, since), (last, _)] = *pair else { continue };
        // Activating a policy later re-evaluates all images. Those verdicts must not be reported as
        // tag moves.
        let is_old = has_others && since < policy.last_updated;
        if !is_old && [last, current].contains(digest) {
            compare(work, account, tag, &policy.id, last, current)?;
        }
    }
    Ok(())
}

/// Returns the tag's recent images for the platform of `image`, newest first. The images of one
/// multi-platform push are adjacent in the history, and do not count as tag moves. Images that
/// cannot be evaluated are skipped.
fn line(
    work: &Work<'_, '_>,
    image: &Image,
    place: &SubscriptionTarget,
) -> Result<Vec<(Digest, Timestamp)>> {
    let SubscriptionTarget { registry, repository, tag } = place;
    let tag = tag::tag(&work.txn, &image.account, registry, repository, tag)?;
    let history = tag.map(|tag| tag.history).unwrap_or_default();
    let mut line = Vec::new();
    for (digest, since) in history.into_iter().take(IMAGE_PLATFORMS_LOOK_MAX) {
        let other = image::brief(&work.txn, &image.account, &digest)?;
        if other.is_some_and(|other| {
            other.platform == image.platform
                && (other.result.is_some() || other.analysis != AnalysisState::Failed)
        }) {
            line.push((digest, since));
        }
    }
    Ok(line)
}

/// Records an event for a move if both images have a verdict and only one passes.
fn compare(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    tag: &str,
    policy: &str,
    last: Digest,
    current: Digest,
) -> Result<()> {
    let before = evaluation::latest(&work.txn, account, &last, tag, policy)?;
    let now = evaluation::latest(&work.txn, account, &current, tag, policy)?;
    let (Some(before), Some(now)) = (before, now) else { return Ok(()) };
    if before.action.status() == now.action.status() {
        return Ok(());
    }
    let mut details = vec![
        ("current".to_owned(), now.action.status().to_owned()),
        ("image_digest".to_owned(), current.to_string()),
        ("last".to_owned(), before.action.status().to_owned()),
        ("last_image_digest".to_owned(), last.to_string()),
        ("policy_id".to_owned(), policy.to_owned()),
    ];
    mark(work, account, (SubscriptionKind::PolicyEval, tag), &mut details)?;
    let draft = Draft {
        kind: "user.checks.tag.policy_evaluation.update",
        level: EventLevel::Info,
        resource: ("image_tag", tag),
        message: message::tag_verdict_changed(),
        details,
        service: "policy_engine",
    };
    event::record_for(work, account, draft)
}
