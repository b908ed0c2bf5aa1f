//! What is our own about policies: a preview of what one would change.

use super::images::{action, verdict};
use crate::anchore::policies::{document_of, stored};
use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use crate::frame::extract::{parse_json, read_policy_body, take_caller};
use axum::Json;
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use kedge_api::kedge::policies::{
    ComparePolicyVersions, GetPolicyVersion, ListPolicyPacks, ListPolicyVersions, NewVerdicts,
    NotLookedAt, Operations, PREVIEW_PAGE, PREVIEW_PAGE_MAX, PolicyChange, PolicyChanges,
    PolicyChangesQuery, PolicyPreview, PolicyVersion, PolicyVersionDocument, PolicyVersionList,
    PreviewPolicy, PreviewRequest, PreviewRule, PreviewedImages, RestorePolicyVersion,
    VerdictCause, VerdictChange,
};
use kedge_app::App;
use kedge_app::identity::Identity;
use kedge_app::policies::preview::{
    Candidate, Cause, ImageChange, LeftOut, Preview, PreviewInput, PreviewPage, Reason,
};
use kedge_app::policies::versions::Difference;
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

fn input(request: PreviewRequest) -> Result<PreviewInput, Failure> {
    let PreviewRequest { policy, policy_id, compare_with, verdict, limit, after } = request;
    let candidate = match (policy, policy_id) {
        (Some(document), None) => Candidate::Document(document.get().as_bytes().to_vec()),
        (None, Some(id)) => Candidate::Id(id),
        (None, None) | (Some(_), Some(_)) => {
            let text = "exactly one of 'policy' and 'policy_id' is required";
            return Err(Failure::Malformed(text.to_owned()));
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
    app: &App,
    caller: &Identity,
    _: ListPolicyPacks,
) -> Result<Response, Failure> {
    let packs = app.policy_packs(caller)?.into_iter();
    let packs = packs.map(|(pack, policy)| Pack {
        id: pack.id,
        name: pack.name,
        description: pack.description,
        policy,
    });
    Ok(Json(Packs { packs: packs.collect() }).into_response())
}

async fn preview_policy(
    app: &App,
    mut request: Request,
    _: PreviewPolicy,
) -> Result<PolicyPreview, Failure> {
    let caller = &take_caller(&mut request)?;
    let body = read_policy_body(request).await?;
    let input = input(parse_json(&body)?)?;
    Ok(answer(app.preview_policy(caller, input).await?))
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
    app: &App,
    caller: &Identity,
    ListPolicyVersions { policy_id: id }: ListPolicyVersions,
) -> Result<PolicyVersionList, Failure> {
    let versions = app.list_policy_versions(caller, &id).await?;
    Ok(PolicyVersionList { versions: versions.into_iter().map(version).collect() })
}

async fn get_policy_version(
    app: &App,
    caller: &Identity,
    GetPolicyVersion { policy_id: id, version: number }: GetPolicyVersion,
) -> Result<PolicyVersionDocument, Failure> {
    let (found, document) = app.get_policy_version(caller, &id, number).await?;
    Ok(PolicyVersionDocument { version: version(found), policy: document_of(&document)? })
}

async fn compare_policy_versions(
    app: &App,
    caller: &Identity,
    ComparePolicyVersions { policy_id: id, version: from, query }: ComparePolicyVersions,
) -> Result<PolicyChanges, Failure> {
    let PolicyChangesQuery { to } = query;
    let pair = (from, to);
    let (to, found) = app.compare_policy_versions(caller, &id, pair).await?;
    let change = |it: Difference| PolicyChange {
        change: it.change.to_owned(),
        part: it.part.to_owned(),
        id: it.id,
        text: it.text,
    };
    Ok(PolicyChanges { from, to, changes: found.into_iter().map(change).collect() })
}

async fn restore_policy_version(
    app: &App,
    caller: &Identity,
    RestorePolicyVersion { policy_id: id, version: number }: RestorePolicyVersion,
) -> Result<Response, Failure> {
    Ok(Json(stored(app.restore_policy_version(caller, &id, number).await?)?).into_response())
}
