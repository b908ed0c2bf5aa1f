//! What is our own about policies: a preview of what one would change.

use crate::Context;
use crate::assets::images::kedge::{action, verdict};
use crate::error::AppError;
use crate::findings::policies;
use crate::findings::policies::anchore::{document_of, stored};
use crate::findings::policies::preview;
use crate::findings::policies::preview::{
    Candidate, Cause, ImageChange, LeftOut, Preview, PreviewInput, PreviewPage, Reason,
};
use crate::findings::policies::versions;
use crate::findings::policies::versions::Difference;
use crate::handler::{Handlers, Request, Response, parse_json};
use crate::identity::Identity;
use kedge_api::kedge::policies::{
    ComparePolicyVersions, GetPolicyVersion, ListPolicyPacks, ListPolicyVersions, NewVerdicts,
    NotLookedAt, Operations, PREVIEW_PAGE, PREVIEW_PAGE_MAX, PolicyChange, PolicyChanges,
    PolicyChangesQuery, PolicyPreview, PolicyVersion, PolicyVersionDocument, PolicyVersionList,
    PreviewPolicy, PreviewRequest, PreviewRule, PreviewedImages, RestorePolicyVersion,
    VerdictCause, VerdictChange,
};
use serde::Serialize;
use serde_json::Value;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add_http(preview_policy)
        .add(list_policy_packs)
        .add(list_policy_versions)
        .add(get_policy_version)
        .add(compare_policy_versions)
        .add(restore_policy_version)
}

const fn reason(reason: Reason) -> &'static str {
    match reason {
        Reason::Time => "out_of_time",
        Reason::NotAnalyzed => "not_analyzed",
        Reason::Unreadable => "unreadable",
    }
}

fn looked_at(preview: &Preview) -> PreviewedImages {
    let left_out = |(why, row): (&Reason, &LeftOut)| NotLookedAt {
        reason: reason(*why).to_owned(),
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

fn change(change: ImageChange) -> VerdictChange {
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

fn answer(page: PreviewPage) -> PolicyPreview {
    let preview = &page.preview;
    let [go, warn, stop] = preview.newly;
    let unchanged = preview.looked_at_count.saturating_sub(go + warn + stop);
    let rules = preview.rules.iter().map(|([rule_set, rule, gate, trigger], images)| PreviewRule {
        rule_set_id: rule_set.clone(),
        rule_id: rule.clone(),
        gate: gate.clone(),
        trigger: trigger.clone(),
        images: *images,
    });
    PolicyPreview {
        policy_id: page.policy_id,
        compared_with: preview.compared_with.clone(),
        warnings: page.warnings,
        looked_at: looked_at(preview),
        newly: NewVerdicts { stop, warn, go, unchanged },
        rules: rules.collect(),
        changes: page.changes.into_iter().map(change).collect(),
        total: page.total,
        next: page.next,
    }
}

fn input(request: PreviewRequest) -> Result<PreviewInput, AppError> {
    let PreviewRequest { policy, policy_id, compare_with, verdict, limit, after } = request;
    let candidate = match (policy, policy_id) {
        (Some(document), None) => Candidate::Document(document.get().as_bytes().to_vec()),
        (None, Some(id)) => Candidate::Id(id),
        (None, None) | (Some(_), Some(_)) => {
            let text = "exactly one of 'policy' and 'policy_id' is required";
            return Err(AppError::Malformed(text.to_owned()));
        }
    };
    Ok(PreviewInput {
        candidate,
        with: compare_with,
        verdict: verdict.map(action),
        limit: limit.unwrap_or(PREVIEW_PAGE).clamp(1, PREVIEW_PAGE_MAX),
        after,
    })
}

/// A ready policy with its document as it would be stored.
#[derive(Serialize)]
struct Pack {
    id: &'static str,
    name: &'static str,
    description: &'static str,
    policy: Value,
}

#[derive(Serialize)]
struct Packs {
    packs: Vec<Pack>,
}

async fn list_policy_packs(
    cx: &Context,
    caller: &Identity,
    _: ListPolicyPacks,
) -> Result<Response, AppError> {
    let packs = policies::policy_packs(cx, caller)?.into_iter();
    let packs = packs.map(|(pack, policy)| Pack {
        id: pack.id,
        name: pack.name,
        description: pack.description,
        policy,
    });
    Response::json(&Packs { packs: packs.collect() })
}

async fn preview_policy(
    cx: &Context,
    mut request: Request,
    _: PreviewPolicy,
) -> Result<PolicyPreview, AppError> {
    let caller = &request.take_caller()?;
    let body = request.read_policy_body().await?;
    let input = input(parse_json(&body)?)?;
    Ok(answer(preview::preview_policy(cx, caller, input).await?))
}

fn version(version: kedge_model::policy::PolicyVersion) -> PolicyVersion {
    PolicyVersion {
        version: version.number,
        name: version.name,
        changed_at: version.at,
        changed_by: Some(version.by).filter(|user| !user.is_empty()),
    }
}

async fn list_policy_versions(
    cx: &Context,
    caller: &Identity,
    ListPolicyVersions { policy_id: id }: ListPolicyVersions,
) -> Result<PolicyVersionList, AppError> {
    let versions = versions::list_policy_versions(cx, caller, &id).await?;
    Ok(PolicyVersionList { versions: versions.into_iter().map(version).collect() })
}

async fn get_policy_version(
    cx: &Context,
    caller: &Identity,
    GetPolicyVersion { policy_id: id, version: number }: GetPolicyVersion,
) -> Result<PolicyVersionDocument, AppError> {
    let (found, document) = versions::get_policy_version(cx, caller, &id, number).await?;
    Ok(PolicyVersionDocument { version: version(found), policy: document_of(&document)? })
}

async fn compare_policy_versions(
    cx: &Context,
    caller: &Identity,
    ComparePolicyVersions { policy_id: id, version: from, query }: ComparePolicyVersions,
) -> Result<PolicyChanges, AppError> {
    let PolicyChangesQuery { to } = query;
    let pair = (from, to);
    let (to, found) = versions::compare_policy_versions(cx, caller, &id, pair).await?;
    let change = |it: Difference| PolicyChange {
        change: it.change.to_owned(),
        part: it.part.to_owned(),
        id: it.id,
        text: it.text,
    };
    Ok(PolicyChanges { from, to, changes: found.into_iter().map(change).collect() })
}

async fn restore_policy_version(
    cx: &Context,
    caller: &Identity,
    RestorePolicyVersion { policy_id: id, version: number }: RestorePolicyVersion,
) -> Result<Response, AppError> {
    Response::json(&stored(versions::restore_policy_version(cx, caller, &id, number).await?)?)
}
