//! Re-evaluates images whose verdicts are not from the active policy document, or are older than
//! its activation, the end of a rule's warning period or a change of the signers that it checks.
//!
//! The stored verdicts show what is left to do, so a new leader continues where the last one
//! stopped.

use crate::checks::alerts::AppliedPolicy;
use crate::checks::verdicts::ChangedVerdict;
use crate::limits::{
    ALERTS_INTERVAL, IMAGES_AT_A_TIME, REEVALUATED_AT_A_TIME, REFRESHED_AT_A_TIME,
};
use crate::notifications::running::Running;
use crate::runtime::fault::Fault;
use crate::runtime::periodic::{RunsOn, Task};
use crate::runtime::shared::{Shared, blocking};
use crate::services::Services;
use futures::{StreamExt, stream};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::limits::{ALERTS_SETTLED_MAX, IMAGE_TAGS_MAX};
use kedge_model::policy::Policy;
use kedge_model::tokens::AccountName;
use kedge_model::{alert, refresh};
use kedge_state::row::StateError;
use kedge_state::{account, evaluation, image, listing, policy, signature, version};
use kedge_storage::kv::View;
use std::collections::HashMap;
use std::sync::Arc;

pub(super) const TASK: Task<Services> = Task {
    name: "apply_policies",
    interval: ALERTS_INTERVAL,
    runs_on: RunsOn::Leader,
    is_eager: false,
    failure: "failed to re-evaluate images after a policy change",
    run: |services| Box::pin(apply(services)),
};

/// For each account, the policy that is being applied and the remaining images.
type Backlogs = HashMap<AccountName, (AppliedPolicy, Vec<Digest>)>;

/// Returns the number of images processed. Accounts take turns, so that none waits for a large one.
async fn apply(services: Arc<Services>) -> Result<u64, Fault> {
    let handle = &services.shared.handle;
    let level = handle.read(version::level)?;
    if level < alert::LEVEL {
        return Ok(0);
    }
    let (mut backlogs, mut count) = (Backlogs::new(), 0);
    loop {
        let (before, mut failure) = (count, None);
        for account in handle.read(account::list)? {
            match take_turn(&services, &account.name, level, &mut backlogs).await {
                Ok(images) => count += images as u64,
                Err(error) => failure = Some(error),
            }
        }
        // Below this version, a turn only queues jobs, which need time to finish.
        if count == before || level < refresh::LEVEL {
            return failure.map_or(Ok(count), Err);
        }
    }
}

async fn take_turn(
    services: &Services,
    account: &AccountName,
    level: u32,
    backlogs: &mut Backlogs,
) -> Result<usize, Fault> {
    let Services { shared, evaluator, .. } = services;
    let policy = shared.handle.read(|view| policy::active(view, account))?;
    let Some(policy) = policy else { return Ok(0) };
    let now = shared.now();
    // While a policy is inactive, its verdicts do not follow the feeds.
    let activated = Some(policy.last_updated).filter(|at| *at <= now);
    let compiled = evaluator.compiled(policy.document).await?;
    let signers = shared.handle.read(|view| signature::signer_set(view, account))?.changed_at;
    let signers = signers.filter(|at| *at <= now && compiled.required_context().attestations);
    let since = compiled.last_rule_change(now).max(activated).max(signers);
    let applied = (policy.document, since, level);
    if evaluator.is_applied(account, &applied) {
        return Ok(0);
    }
    let mut images = match backlogs.remove(account) {
        Some((known, images)) if known == applied => images,
        Some(_) | None => outdated(shared, policy, since, level).await?,
    };
    let rest = images.split_off(images.len().min(REEVALUATED_AT_A_TIME));
    for batch in images.chunks(REFRESHED_AT_A_TIME) {
        match level >= refresh::LEVEL {
            true => reevaluate(services, account, batch, since).await?,
            false => queue_jobs(shared, account, batch).await?,
        }
    }
    // Do this once per change, so that an image that cannot be evaluated is not retried forever.
    if rest.is_empty() {
        evaluator.note_applied(account, applied);
    } else {
        backlogs.insert(account.clone(), (applied, rest));
    }
    Ok(images.len())
}

async fn reevaluate(
    services: &Services,
    account: &AccountName,
    images: &[Digest],
    since: Option<Timestamp>,
) -> Result<(), Fault> {
    let all: Vec<_> = images.iter().map(|it| verdicts(services, account, it, since)).collect();
    let results: Vec<_> = stream::iter(all).buffered(services.evaluator.processors).collect().await;
    // An evaluation job retries and reports a failure, without blocking other images.
    let failed = images.iter().zip(&results).filter(|(_, result)| result.is_err());
    let failed: Vec<Digest> = failed.map(|(digest, _)| *digest).collect();
    queue_jobs(&services.shared, account, &failed).await?;
    let changed = results.into_iter().flatten().flatten().collect();
    services.evaluator.commit(changed).await
}

async fn verdicts(
    Services { shared, evaluator, .. }: &Services,
    account: &AccountName,
    digest: &Digest,
    since: Option<Timestamp>,
) -> Result<Vec<ChangedVerdict>, Fault> {
    let image = shared.handle.read(|view| image::get(view, account, digest))?;
    let Some(image) = image.filter(|it| it.result.is_some()) else { return Ok(Vec::new()) };
    let mut baseline = evaluator.baseline(&image).await?;
    baseline.renew_before = since;
    evaluator.reevaluate(&image, evaluator.match_image(&image).await?, baseline).await
}

async fn queue_jobs(
    shared: &Shared,
    account: &AccountName,
    images: &[Digest],
) -> Result<(), Fault> {
    for images in images.chunks(ALERTS_SETTLED_MAX) {
        let (account, tags, images) = (account.clone(), Vec::new(), images.to_vec());
        shared.propose(alert::Change::Settle { account, tags, images }.into()).await?;
    }
    Ok(())
}

/// Returns the images with outdated verdicts: running images first, then tagged, then older ones.
async fn outdated(
    shared: &Shared,
    policy: Policy,
    since: Option<Timestamp>,
    level: u32,
) -> Result<Vec<Digest>, Fault> {
    let (mut found, mut running, mut after) = (Vec::new(), Running::default(), None);
    loop {
        let (handle, policy) = (shared.handle.clone(), policy.clone());
        let read = move |view: &dyn View| {
            let mut images =
                image::of_account(view, &policy.account, after.as_ref(), IMAGES_AT_A_TIME)?;
            let (last, mut page) = (images.last().map(|it| it.digest), Vec::new());
            images.retain(|it| it.result.is_some());
            for listed in listing::with_current_tags(view, images)? {
                if is_outdated(view, &listed, &policy, since)? {
                    page.push(listed);
                }
            }
            Ok::<_, StateError>((page, last))
        };
        let page;
        (page, after) = blocking(move || Ok(handle.read(read))).await??;
        for listing::ListedImage { image, tags, .. } in page {
            // Earlier cluster versions would record an event for each older image.
            if !tags.is_empty() || level >= refresh::LEVEL {
                found.push((!running.has(shared, &image).await, tags.is_empty(), image.digest));
            }
        }
        if after.is_none() {
            found.sort_unstable();
            return Ok(found.into_iter().map(|(_, _, digest)| digest).collect());
        }
    }
}

fn is_outdated(
    view: &dyn View,
    listed: &listing::ListedImage,
    policy: &Policy,
    since: Option<Timestamp>,
) -> Result<bool, StateError> {
    // Admission may have renewed the verdict of only one tag. A re-evaluation renews all tags,
    // unless the image has too many.
    let checks_all =
        since.is_some() && listed.more_tags == 0 && listed.image.tags.len() < IMAGE_TAGS_MAX;
    let tags = if listed.tags.is_empty() { &listed.image.tags } else { &listed.tags };
    for tag in tags.iter().take(if checks_all { IMAGE_TAGS_MAX } else { 1 }) {
        let (digest, tag) = (listed.image.digest, tag.full_tag());
        let last = evaluation::latest(view, &policy.account, &digest, &tag, &policy.id)?;
        if last.is_none_or(|it| it.document != policy.document || Some(it.at) < since) {
            return Ok(true);
        }
    }
    Ok(false)
}
