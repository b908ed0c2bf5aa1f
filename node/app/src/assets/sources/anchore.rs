//! Source operations of the Anchore API.

use super::{find_source, load_source_sbom};
use crate::assets::content::anchore::{display_name, package_content};
use crate::assets::content::package_kinds;
use crate::assets::sboms::{SbomFormat, document_info};
use crate::error::AppError;
use crate::findings::checks::anchore::{action, findings};
use crate::findings::checks::stale_feeds;
use crate::findings::checks::stale_feeds::{OldData, Spared};
use crate::findings::checks::status::fail_if_incomplete;
use crate::findings::vulnerabilities::anchore::{not_checked_placeholder, vulnerability};
use crate::findings::vulnerabilities::{Class, SelectedFinding, Selection, select_findings};
use crate::handler::{Handlers, JSON, Response, Serialized, convert, large, unknown};
use crate::identity::Identity;
use crate::system::generations::kedge::feed_age;
use crate::{Context, blocking};
use kedge_api::anchore::checks::PolicyStatus;
use kedge_api::anchore::content::{CONTENT_TYPES, ContentCount, ImageContentSummary};
use kedge_api::anchore::images::AnalysisStatus;
use kedge_api::anchore::sources::{
    CheckSourceQuery, DeleteSource, DeleteSourceQuery, GetSource, GetSourceContentByType,
    GetSourceContentSummary, GetSourceContentTypes, GetSourcePolicyCheck,
    GetSourceSbomCyclonedxJson, GetSourceSbomNativeJson, GetSourceSbomSpdxJson,
    GetSourceVulnerabilities, GetSourceVulnerabilityTypes, ListSources, Operations, Source,
    SourceContentPackageResponse, SourceManifest, SourceManifestMetadataRecord,
    SourcePackageVulnerabilityResponse, SourcePolicyEvaluation, SourceStatus,
    SourceVulnerabilitiesQuery, SourcesList,
};
use kedge_api::anchore::vulnerabilities::VULNERABILITY_TYPES;
use kedge_api::kedge::findings::convert::not_checked;
use kedge_artifact::advisory::FixState;
use kedge_artifact::finding::Matches;
use kedge_cluster::Handle;
use kedge_model::asset::StoredAsset;
use kedge_model::permission::Permission;
use kedge_model::source;
use kedge_model::tokens::uuid_of;
use kedge_plan::Advice;
use kedge_sbom::{Format, write};
use kedge_state::row::StateError;
use kedge_state::source as state;
use std::sync::Arc;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_sources)
        .add(get_source)
        .add(delete_source)
        .add(get_source_policy_check)
        .add(get_source_content_types)
        .add(get_source_content_summary)
        .add(get_source_content_by_type)
        .add(get_source_sbom_native_json)
        .add(get_source_sbom_cyclonedx_json)
        .add(get_source_sbom_spdx_json)
        .add(get_source_vulnerability_types)
        .add(get_source_vulnerabilities)
}

pub(crate) fn row(source: &source::Source) -> Source {
    Source {
        uuid: source.id.clone(),
        account_name: source.account.0.clone(),
        host: source.name.host.clone(),
        repository_name: source.name.repository.clone(),
        revision: source.name.revision.clone(),
        analysis_status: AnalysisStatus::Analyzed,
        source_status: SourceStatus::Active,
        created_at: source.created_at,
        last_updated: source.last_updated,
    }
}

pub(crate) fn source_manifest(source: source::Source) -> SourceManifest {
    let text = |text: String| Some(text).filter(|text| !text.is_empty());
    let record = |build: source::Build| SourceManifestMetadataRecord {
        uuid: build.id(),
        ci_workflow_name: text(build.workflow),
        ci_workflow_execution_time: build.ran_at,
        branch_name: text(build.branch),
        change_author: text(build.author),
    };
    SourceManifest {
        source: row(&source),
        vcs_type: if source.name.is_repository() { "git" } else { "none" }.to_owned(),
        metadata_records: source.builds.into_iter().map(record).collect(),
        kedge_generator: source.result.catalogers,
        kedge_pending_approval: None,
    }
}

async fn list_sources(
    cx: &Context,
    caller: &Identity,
    _: ListSources,
) -> Result<Serialized<SourcesList>, AppError> {
    let account = caller.account.clone();
    let teams = cx.team_limit(caller, Permission::ListSources)?;
    let own = cx.team_digests(&account, teams, &[]).await?;
    let read = move |handle: &Handle| {
        let mut all = handle.read(|view| state::list(view, &account))?;
        all.retain(|it| own.as_ref().is_none_or(|own| own.contains(&it.digest())));
        all.sort_by(|a, b| (&a.name, &a.id).cmp(&(&b.name, &b.id)));
        Ok::<_, StateError>(all)
    };
    let sources = cx.read_blocking(read).await?;
    large(move || Ok(SourcesList { items: sources.iter().map(row).collect() })).await
}

async fn get_source(
    cx: &Context,
    caller: &Identity,
    GetSource { source_id: id }: GetSource,
) -> Result<SourceManifest, AppError> {
    Ok(source_manifest(find_source(cx, caller, &id).await?))
}

async fn delete_source(
    cx: &Context,
    caller: &Identity,
    DeleteSource { source_id: id, query }: DeleteSource,
) -> Result<(), AppError> {
    let DeleteSourceQuery { force: _ } = query;
    let account = caller.account.clone();
    cx.change(caller.caller(), source::Change::Delete { account, id }).await?;
    Ok(())
}

async fn get_source_policy_check(
    cx: &Context,
    caller: &Identity,
    GetSourcePolicyCheck { source_id: id, query }: GetSourcePolicyCheck,
) -> Result<Serialized<SourcePolicyEvaluation>, AppError> {
    let CheckSourceQuery { policy_id, kedge_allow_incomplete } = query;
    let source = find_source(cx, caller, &id).await?;
    let mut verdict =
        cx.system().evaluator().evaluate_source(&source, policy_id.as_deref()).await?;
    OldData::read(cx, &source, &verdict.policy, Spared::Nothing).await?.add_to(&mut verdict.detail);
    fail_if_incomplete(&mut verdict.detail, kedge_allow_incomplete);

    let evaluation = move || {
        let detail = verdict.detail;
        let evaluation_time = detail.evaluated_at;
        let name = format!("{}\0{}\0{evaluation_time}", source.id, verdict.policy_id);
        Ok(SourcePolicyEvaluation {
            account_name: source.account.0,
            evaluation_id: uuid_of(&name),
            source_id: source.id,
            host: source.name.host,
            repository_name: source.name.repository,
            revision: source.name.revision,
            policy: convert(verdict.policy.document())?,
            source_mapped_to_rule: verdict.mapping.is_some(),
            matched_mapping_rule: convert(&verdict.mapping)?,
            number_of_findings: detail.findings.len() as u64 + detail.unlisted_finding_count,
            kedge_not_checked: not_checked(&detail.not_checked()),
            evaluation_time,
            final_action: action(detail.final_action.as_str()),
            final_action_reason: convert(&detail.final_action_reason)?,
            evaluation_problems: convert(&detail.problems)?,
            status: if detail.passed { PolicyStatus::Pass } else { PolicyStatus::Fail },
            findings: findings(detail.findings, None),
        })
    };
    large(evaluation).await
}

/// Returns the content types that list packages.
fn package_types() -> impl Iterator<Item = &'static str> {
    CONTENT_TYPES.iter().copied().filter(|content_type| package_kinds(content_type).is_some())
}

async fn get_source_content_types(
    cx: &Context,
    caller: &Identity,
    GetSourceContentTypes { source_id: id }: GetSourceContentTypes,
) -> Result<Vec<String>, AppError> {
    find_source(cx, caller, &id).await?;
    Ok(package_types().map(str::to_owned).collect())
}

async fn get_source_content_summary(
    cx: &Context,
    caller: &Identity,
    GetSourceContentSummary { source_id: id }: GetSourceContentSummary,
) -> Result<ImageContentSummary, AppError> {
    let source = find_source(cx, caller, &id).await?;
    let counts = &source.result.package_counts;
    let count = |content_type: &str| -> u64 {
        let kinds = package_kinds(content_type).unwrap_or_default();
        let matching = counts.iter().filter(|(kind, _)| kinds.contains(kind));
        matching.map(|(_, count)| u64::from(*count)).sum()
    };
    let row = |content_type: &str| ContentCount {
        content_type: content_type.to_owned(),
        display_name: display_name(content_type).to_owned(),
        count: count(content_type),
    };
    let items = package_types().map(row).filter(|row| row.count > 0).collect();
    Ok(ImageContentSummary { items })
}

async fn get_source_content_by_type(
    cx: &Context,
    caller: &Identity,
    GetSourceContentByType { source_id: id, content_type }: GetSourceContentByType,
) -> Result<Serialized<SourceContentPackageResponse>, AppError> {
    let types: Vec<&str> = package_types().collect();
    let kinds = package_kinds(&content_type).ok_or_else(|| unknown("content type", &types))?;
    let (source, sbom) = load_source_sbom(cx, caller, &id).await?;
    let response = move || {
        let packages = sbom.packages.iter().filter(|found| kinds.contains(&found.kind));
        let content = packages.map(package_content).collect();
        Ok(SourceContentPackageResponse { source_id: source.id, content_type, content })
    };
    large(response).await
}

async fn sbom_response(
    cx: &Context,
    caller: &Identity,
    id: &str,
    format: SbomFormat,
) -> Result<Response, AppError> {
    let (source, sbom) = load_source_sbom(cx, caller, id).await?;
    let format = match format {
        SbomFormat::Native => Format::Native,
        SbomFormat::CycloneDx => Format::CYCLONEDX,
        SbomFormat::Spdx => Format::SPDX,
    };
    let info = document_info(cx, &source).await?;
    let bytes = blocking(move || write(&sbom, format, &info)).await?;
    Ok(Response::bytes(JSON, bytes))
}

async fn get_source_sbom_native_json(
    cx: &Context,
    caller: &Identity,
    GetSourceSbomNativeJson { source_id: id }: GetSourceSbomNativeJson,
) -> Result<Response, AppError> {
    sbom_response(cx, caller, &id, SbomFormat::Native).await
}

async fn get_source_sbom_cyclonedx_json(
    cx: &Context,
    caller: &Identity,
    GetSourceSbomCyclonedxJson { source_id: id }: GetSourceSbomCyclonedxJson,
) -> Result<Response, AppError> {
    sbom_response(cx, caller, &id, SbomFormat::CycloneDx).await
}

async fn get_source_sbom_spdx_json(
    cx: &Context,
    caller: &Identity,
    GetSourceSbomSpdxJson { source_id: id }: GetSourceSbomSpdxJson,
) -> Result<Response, AppError> {
    sbom_response(cx, caller, &id, SbomFormat::Spdx).await
}

async fn get_source_vulnerability_types(
    cx: &Context,
    caller: &Identity,
    GetSourceVulnerabilityTypes { source_id: id }: GetSourceVulnerabilityTypes,
) -> Result<Vec<String>, AppError> {
    find_source(cx, caller, &id).await?;
    Ok(VULNERABILITY_TYPES.iter().map(ToString::to_string).collect())
}

async fn get_source_vulnerabilities(
    cx: &Context,
    caller: &Identity,
    GetSourceVulnerabilities { source_id: id, vuln_type, query }: GetSourceVulnerabilities,
) -> Result<Serialized<SourcePackageVulnerabilityResponse>, AppError> {
    let SourceVulnerabilitiesQuery { force_refresh: _, include_vuln_description, will_not_fix } =
        query;
    let class = Class::parse(&vuln_type)
        .ok_or_else(|| unknown("vulnerability type", VULNERABILITY_TYPES))?;
    let selection = Selection { class, vendor_only: will_not_fix == Some(false), base: None };
    let (source, sbom) = load_source_sbom(cx, caller, &id).await?;
    let matches = cx.system().matcher().findings(&source, None, Arc::clone(&sbom)).await?;
    let selected = select_findings(&source, &matches, &Matches::default(), &selection);
    let stale_feed = cx.system().evaluator().stale_feed(&source).await?;
    let mut gaps = kedge_artifact::not_checked::not_checked(&matches.gaps(&sbom));
    gaps.extend(stale_feeds::gaps(cx, stale_feed.as_ref()));
    let with_descriptions = include_vuln_description.unwrap_or(false);
    let response = move || {
        let all = &matches.findings;
        let advice = Advice::new(all);
        let item = |finding: &SelectedFinding| {
            vulnerability(&all[finding.index], *finding, &advice, with_descriptions)
        };
        let is_wont_fix =
            |finding: &SelectedFinding| all[finding.index].fix.state == FixState::WontFix;
        let is_match =
            |finding: &&SelectedFinding| will_not_fix.is_none_or(|it| it == is_wont_fix(finding));
        let mut vulnerabilities: Vec<_> = selected.iter().filter(is_match).map(item).collect();
        if vulnerabilities.is_empty() {
            vulnerabilities.extend(not_checked_placeholder(&gaps, source.last_updated));
        }

        let (kedge_accepted_count, kedge_hidden) = selection.hidden(&matches);
        Ok(SourcePackageVulnerabilityResponse {
            source_id: source.id,
            vulnerability_type: vuln_type,
            vulnerabilities,
            kedge_not_checked: Some(not_checked(&gaps)),
            kedge_stale_feed: stale_feed.map(feed_age),
            kedge_accepted_count,
            kedge_hidden,
        })
    };
    large(response).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::handler::read_query;

    #[test]
    fn deletion_accepts_any_value_of_force() {
        for (text, force) in [("", None), ("force=True", Some(true)), ("force=maybe", None)] {
            let query = read_query::<DeleteSourceQuery>(text).unwrap();
            assert_eq!(query.force, force, "{text}");
        }
    }
}
