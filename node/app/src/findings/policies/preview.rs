//! Previews of how a policy would change the verdicts of an account's images. Nothing is stored.

use super::{document_bytes, existing_policy, read_with_warnings};
use crate::Context;
use crate::assets::images::kedge::{action, verdict};
use crate::cursor;
use crate::error::AppError;
use crate::handler::{Request, parse_json};
use kedge_actors::checks::preview::{Cause, ImageChange, LeftOut, Preview, Reason};
use kedge_api::kedge::policies::{
    NewVerdicts, NotLookedAt, PREVIEW_PAGE, PREVIEW_PAGE_MAX, PolicyPreview, PreviewPolicy,
    PreviewRequest, PreviewRule, PreviewedImages, VerdictCause, VerdictChange,
};
use kedge_artifact::digest::Digest;
use kedge_model::permission::Permission;
use kedge_policy::Policy;
use std::sync::Arc;

/// The policy to preview.
enum Candidate {
    Document(Vec<u8>),
    Id(String),
}

/// Compares the verdicts of two policies for every image that a tag points to.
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
    let preview = evaluator
        .preview(&caller.account, candidate, compare_with.as_deref(), skip.is_some())
        .await?;

    let matching =
        || preview.changes.iter().filter(|change| verdict.is_none_or(|it| it == change.after));
    let (skip, total) = (skip.unwrap_or_default(), matching().count());
    let changes: Vec<_> =
        matching().skip(skip).take(limit).cloned().map(to_verdict_change).collect();
    let end = skip.saturating_add(changes.len());
    let next = (end < total && !changes.is_empty()).then(|| cursor::write(&end));
    let [go, warn, stop] = preview.newly;
    let unchanged = preview.looked_at_count.saturating_sub(go + warn + stop);
    let rules = preview.rules.iter().map(|([rule_set, rule, gate, trigger], images)| PreviewRule {
        rule_set_id: rule_set.clone(),
        rule_id: rule.clone(),
        gate: gate.clone(),
        trigger: trigger.clone(),
        images: *images,
    });
    Ok(PolicyPreview {
        policy_id: policy.document().id.clone(),
        compared_with: preview.compared_with.clone(),
        warnings,
        looked_at: to_coverage(&preview),
        newly: NewVerdicts { stop, warn, go, unchanged },
        rules: rules.collect(),
        changes,
        total: total as u64,
        next,
    })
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
        older_data: preview.older_data_count,
        not_looked_at: preview.left_out.iter().map(left_out).collect(),
    }
}

fn to_verdict_change(change: ImageChange) -> VerdictChange {
    let causes = change.causes.into_iter().map(|cause: Cause| VerdictCause {
        rule_set_id: cause.rule_set,
        rule_id: cause.rule,
        gate: cause.gate,
        trigger: cause.trigger,
        message: cause.message,
    });
    VerdictChange {
        image_digest: change.digest,
        tag: change.tag,
        before: verdict(change.before),
        after: verdict(change.after),
        causes: causes.collect(),
    }
}
