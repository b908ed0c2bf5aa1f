//! Previews of how a policy would change the verdicts of an account's assets. Nothing is stored.

use super::{document_bytes, existing_policy, read_with_warnings};
use crate::Context;
use crate::assets::images::kedge::{action, verdict};
use crate::cursor;
use crate::error::AppError;
use crate::findings::list::Reader;
use crate::handler::{Request, parse_json};
use crate::identity::Identity;
use kedge_actors::checks::evaluator;
use kedge_actors::checks::preview::{
    Cause, GapChange, ImageChange, LeftOut, Preview, Reason, SourceChange,
};
use kedge_api::anchore::images::VerdictAction;
use kedge_api::kedge::policies::{
    NewVerdicts, NotLookedAt, PREVIEW_PAGE, PREVIEW_PAGE_MAX, PolicyPreview, PreviewPolicy,
    PreviewRequest, PreviewRule, PreviewedGap, PreviewedGaps, PreviewedImages, PreviewedSources,
    SourceVerdictChange, VerdictCause, VerdictChange,
};
use kedge_artifact::digest::Digest;
use kedge_model::evaluation::Action;
use kedge_model::permission::Permission;
use kedge_policy::Policy;
use std::collections::HashMap;
use std::sync::Arc;

/// The policy to preview.
enum Candidate {
    Document(Vec<u8>),
    Id(String),
}

/// Compares the verdicts of two policies for every image that a tag points to, and for the current
/// sources and uploaded SBOMs.
pub(super) async fn preview_policy(
    cx: &Context,
    mut request: Request,
    _: PreviewPolicy,
) -> Result<PolicyPreview, AppError> {
    let caller = &request.take_caller()?;
    let body = request.read_policy_body().await?;
    let PreviewRequest { policy, policy_id, compare_with, verdict, limit, after } =
        parse_json(&body)?;
    let candidate = match (policy, policy_id) {
        (Some(document), None) => Candidate::Document(document.get().as_bytes().to_vec()),
        (None, Some(id)) => Candidate::Id(id),
        (None, None) | (Some(_), Some(_)) => {
            let text = "exactly one of 'policy' and 'policy_id' is required";
            return Err(AppError::Malformed(text.to_owned()));
        }
    };
    let verdict = verdict.map(action);
    let limit = limit.unwrap_or(PREVIEW_PAGE).clamp(1, PREVIEW_PAGE_MAX);
    cx.allow(caller, Permission::GetImageEvaluation)?;
    cx.allow(caller, Permission::GetPolicy)?;
    let skip = after.as_deref().map(cursor::read::<usize>).transpose()?;
    let bytes = match candidate {
        Candidate::Document(bytes) => bytes,
        Candidate::Id(id) => {
            let policy = existing_policy(cx, caller, &id)?;
            cx.system().get_blob(policy.document).await?
        }
    };
    let read = move || {
        let (document, warnings) = read_with_warnings(&bytes)?;
        let digest = Digest::of(&document_bytes(&document)?);
        Ok::<_, AppError>((Arc::new(Policy::new(document)), digest, warnings))
    };
    let (policy, digest, warnings) = crate::blocking(read).await??;
    let candidate = (Arc::clone(&policy), digest);
    let evaluator = cx.system().evaluator();
    let with = compare_with.as_deref();
    let images = evaluator.preview(&caller.account, candidate, with, skip.is_some());
    let sources = async {
        match skip {
            None => preview_sources(cx, caller, &policy, with, verdict, limit).await.map(Some),
            Some(_) => Ok(None),
        }
    };
    let (preview, sources) = futures::future::join(images, Box::pin(sources)).await;
    let (preview, (sources, source_gaps)) = (preview?, sources?.unzip());

    let matching =
        || preview.changes.iter().filter(|change| verdict.is_none_or(|it| it == change.after));
    let (skip, total) = (skip.unwrap_or_default(), matching().count());
    let changes: Vec<_> =
        matching().skip(skip).take(limit).cloned().map(to_verdict_change).collect();
    let end = skip.saturating_add(changes.len());
    let next = (end < total && !changes.is_empty()).then(|| cursor::write(&end));
    let [go, warn, stop] = preview.newly;
    let unchanged = preview.looked_at_count.saturating_sub(go + warn + stop);
    let newly = NewVerdicts { stop, warn, go, unchanged };
    let gaps = sources.as_ref().zip(source_gaps).and_then(|(sources, source_gaps)| {
        let images = preview.gaps.iter().cloned();
        let images = images.map(|(tag, digest, change)| to_gap(tag, Some(digest), None, change));
        count_gaps(images.chain(source_gaps).collect(), [newly, sources.newly], limit)
    });
    Ok(PolicyPreview {
        policy_id: policy.document().id.clone(),
        compared_with: preview.compared_with.clone(),
        warnings,
        looked_at: to_coverage(&preview),
        newly,
        rules: preview.rules.iter().map(to_rule).collect(),
        changes,
        total: total as u64,
        next,
        sources,
        gaps,
    })
}

/// Adds up the counts of images and sources, and moves each of `assets` to the count that its gaps
/// call for.
fn count_gaps(
    mut assets: Vec<PreviewedGap>,
    [images, sources]: [NewVerdicts; 2],
    limit: usize,
) -> Option<PreviewedGaps> {
    let mut newly = NewVerdicts {
        stop: images.stop + sources.stop,
        warn: images.warn + sources.warn,
        go: images.go + sources.go,
        unchanged: images.unchanged + sources.unchanged,
    };
    let mut incomplete = 0;
    for asset in &assets {
        let changed = match asset.after {
            VerdictAction::Stop => &mut newly.stop,
            VerdictAction::Warn => &mut newly.warn,
            VerdictAction::Go => &mut newly.go,
        };
        if asset.before == asset.after {
            newly.unchanged = newly.unchanged.saturating_sub(1);
        } else {
            *changed = changed.saturating_sub(1);
        }
        if asset.gap.is_some() {
            incomplete += 1;
        } else {
            *changed += 1;
        }
    }
    assets.sort_by_key(|asset| (asset.gap.is_none(), asset.was_incomplete));
    assets.truncate(limit);
    (!assets.is_empty()).then_some(PreviewedGaps { incomplete, newly, assets })
}

fn to_gap(
    name: String,
    image_digest: Option<Digest>,
    source_id: Option<String>,
    GapChange { before, after, was_incomplete, gap }: GapChange,
) -> PreviewedGap {
    let [before, after] = [before, after].map(|action| verdict(evaluator::action(action)));
    PreviewedGap { name, image_digest, source_id, before, after, was_incomplete, gap }
}

fn to_rule(([rule_set, rule, gate, trigger], images): &([String; 4], u64)) -> PreviewRule {
    PreviewRule {
        rule_set_id: rule_set.clone(),
        rule_id: rule.clone(),
        gate: gate.clone(),
        trigger: trigger.clone(),
        images: *images,
    }
}

/// Lists at most `limit` changes, and only those to the verdict `only` if it is set.
async fn preview_sources(
    cx: &Context,
    caller: &Identity,
    policy: &Arc<Policy>,
    with: Option<&str>,
    only: Option<Action>,
    limit: usize,
) -> Result<(PreviewedSources, Vec<PreviewedGap>), AppError> {
    let needed = [Permission::ListSources, Permission::GetSourceEvaluation];
    if let Some(missing) = needed.into_iter().find(|it| cx.allow(caller, *it).is_err()) {
        let name = missing.as_str();
        let text =
            format!("sources and SBOMs were not previewed: the {name} permission is required");
        let sources = PreviewedSources { warnings: vec![text], ..PreviewedSources::default() };
        return Ok((sources, Vec::new()));
    }
    let (system, account) = (cx.system(), &caller.account);
    let assets = Reader::of_caller(cx, caller).await?.assets;
    let sources = system.estate().selected_sources(account, assets).await?;
    let preview = system.evaluator().preview_sources(account, &sources, policy, with).await?;
    let gaps = [
        ("were not previewed before the timeout", preview.late_count),
        ("were not previewed because of an error (see the node's log)", preview.failed_count),
        ("the policy cannot evaluate completely", preview.incomplete_count),
    ];
    let gaps = gaps.into_iter().filter(|(_, count)| *count > 0);
    let warnings = gaps.map(|(gap, count)| format!("sources and SBOMs that {gap}: {count}"));
    let mut changes = preview.changes;
    let [go, warn, stop] = [Action::Go, Action::Warn, Action::Stop]
        .map(|after| changes.iter().filter(|change| change.after == after).count() as u64);
    let unchanged = preview.evaluated_count.saturating_sub(go + warn + stop);
    changes.retain(|change| only.is_none_or(|it| it == change.after));
    let gap_changes: HashMap<_, _> = preview.gaps.iter().map(|(_, id, it)| (id, it)).collect();
    let to_api = |SourceChange { id, name, before, after, causes }| SourceVerdictChange {
        was_incomplete: gap_changes.get(&id).is_some_and(|it| it.was_incomplete),
        gap: gap_changes.get(&id).and_then(|it| it.gap.clone()),
        source_id: id,
        name,
        before: verdict(before),
        after: verdict(after),
        causes: causes.into_iter().map(to_cause).collect(),
    };
    let sources = PreviewedSources {
        count: sources.len() as u64,
        looked_at: preview.evaluated_count,
        newly: NewVerdicts { stop, warn, go, unchanged },
        total: changes.len() as u64,
        changes: changes.into_iter().take(limit).map(to_api).collect(),
        warnings: warnings.collect(),
    };
    let gaps = preview.gaps.into_iter().map(|(name, id, it)| to_gap(name, None, Some(id), it));
    Ok((sources, gaps.collect()))
}

const fn reason_code(reason: Reason) -> &'static str {
    match reason {
        Reason::Time => "out_of_time",
        Reason::NotAnalyzed => "not_analyzed",
        Reason::Unreadable => "unreadable",
    }
}

fn to_coverage(preview: &Preview) -> PreviewedImages {
    let left_out = |(reason, row): (&Reason, &LeftOut)| NotLookedAt {
        reason: reason_code(*reason).to_owned(),
        images: row.count,
        example: row.example.clone(),
    };
    PreviewedImages {
        images: preview.image_count,
        looked_at: preview.looked_at_count,
        incomplete: preview.incomplete_count,
        older_data: 0,
        not_looked_at: preview.left_out.iter().map(left_out).collect(),
    }
}

fn to_cause(cause: Cause) -> VerdictCause {
    VerdictCause {
        rule_set_id: cause.rule_set,
        rule_id: cause.rule,
        gate: cause.gate,
        trigger: cause.trigger,
        message: cause.message,
    }
}

fn to_verdict_change(change: ImageChange) -> VerdictChange {
    VerdictChange {
        image_digest: change.digest,
        tag: change.tag,
        before: verdict(change.before),
        after: verdict(change.after),
        causes: change.causes.into_iter().map(to_cause).collect(),
        was_incomplete: change.gap_change.as_ref().is_some_and(|it| it.was_incomplete),
        gap: change.gap_change.and_then(|it| it.gap),
    }
}
