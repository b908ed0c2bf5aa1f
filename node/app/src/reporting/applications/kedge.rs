//! kedge API handlers for the members of an application version and their combined results.

use super::platforms::with_other_platforms;
use super::results::{self, MemberVerdict, MergedFinding, VersionFindings};
use super::{
    ArtifactName, Composition, Member, export, find_version, load_composition, teams,
    update_members,
};
use crate::Context;
use crate::assets::images::anchore::analysis_status;
use crate::error::AppError;
use crate::findings::checks;
use crate::handler::{Handlers, Serialized, large};
use crate::identity::Identity;
use crate::limits::VERSION_MEMBER_CONCURRENCY;
use crate::system::generations::kedge::feed_age;
use futures::stream::{StreamExt as _, TryStreamExt as _};
use kedge_actors::checks::joined::Vulnerability;
use kedge_actors::feeds::age::FeedAge;
use kedge_api::kedge::applications as api;
use kedge_api::kedge::applications::{
    ComposeVersion, GetVersionComposition, GetVersionFindings, GetVersionPackages,
    GetVersionSupport, GetVersionVerdict, Operations, PutVersionSupport, VersionSupport,
};
use kedge_api::kedge::findings::convert::not_checked;
use kedge_artifact::finding::display_id;
use kedge_artifact::not_checked::NotChecked;
use kedge_assess::{Evidence, Gate, GateResult};
use kedge_model::application::Artifact;
use kedge_model::build::Change;
use kedge_model::evaluation::Action;
use kedge_model::permission::Permission;
use kedge_state::application::ArtifactTarget;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(get_version_findings)
        .add(get_version_packages)
        .add(get_version_verdict)
        .add(export::get_version_sbom)
        .add(export::get_version_vex)
        .add(export::export_version)
        .add(get_version_support)
        .add(put_version_support)
        .add(compose_version)
        .add(get_version_composition)
}

fn member_to_api(member: &Member) -> api::VersionMember {
    let kind = match member.association.artifact {
        Artifact::Image(_) | Artifact::NamedImage { .. } => "image",
        Artifact::Tag { .. } => "tag",
        Artifact::Source(_) => "source",
    };
    let state = match &member.target {
        ArtifactTarget::Image(image) => analysis_status(image.analysis).as_str(),
        ArtifactTarget::Source(_) => "analyzed",
        ArtifactTarget::Missing => "missing",
    };
    api::VersionMember {
        association_id: member.association.id.clone(),
        kind: kind.to_owned(),
        name: member.display_name(),
        id: member.key(),
        state: state.to_owned(),
    }
}

fn composition_to_api(composition: &Composition) -> api::VersionComposition {
    api::VersionComposition {
        application: composition.application.name.clone(),
        application_id: composition.application.id.clone(),
        version: composition.version.name.clone(),
        version_id: composition.version.id.clone(),
        members: composition.members.iter().map(member_to_api).collect(),
    }
}

async fn get_version_composition(
    cx: &Context,
    caller: &Identity,
    GetVersionComposition { application, version }: GetVersionComposition,
) -> Result<api::VersionComposition, AppError> {
    Ok(composition_to_api(&load_composition(cx, caller, &application, &version).await?))
}

async fn compose_version(
    cx: &Context,
    caller: &Identity,
    ComposeVersion { application, version, body }: ComposeVersion,
) -> Result<api::VersionComposition, AppError> {
    let api::CompositionRequest { images, tags, sources, remove } = body;
    let images = images.into_iter().map(ArtifactName::Image);
    let tags = tags.into_iter().map(ArtifactName::Tag);
    let sources = sources.into_iter().map(ArtifactName::Source);
    let add: Vec<ArtifactName> = images.chain(tags).chain(sources).collect();
    if add.is_empty() && remove.is_empty() {
        return Err(AppError::Malformed(
            "specify at least one artifact to add or remove".to_owned(),
        ));
    }
    let composition = update_members(cx, caller, &application, &version, &add, remove).await?;
    Ok(composition_to_api(&composition))
}

async fn get_version_support(
    cx: &Context,
    caller: &Identity,
    GetVersionSupport { application, version }: GetVersionSupport,
) -> Result<VersionSupport, AppError> {
    let (_, version) = find_version(cx, caller, &application, &version).await?;
    let supported = cx.handle().read(|view| kedge_state::build::is_supported(view, &version))?;
    Ok(VersionSupport { supported })
}

async fn put_version_support(
    cx: &Context,
    caller: &Identity,
    PutVersionSupport { application, version, body }: PutVersionSupport,
) -> Result<VersionSupport, AppError> {
    let VersionSupport { supported } = body;
    let (application, version) = find_version(cx, caller, &application, &version).await?;

    let change = Change::SetSupport {
        account: caller.account.clone(),
        application: application.id,
        version: version.id,
        is_supported: supported,
    };
    cx.change(caller.caller(), change).await?;
    Ok(body)
}

fn index_to_api(index: usize) -> u32 {
    u32::try_from(index).unwrap_or(u32::MAX)
}

fn finding_to_api(MergedFinding { finding, members }: &MergedFinding<'_>) -> api::VersionFinding {
    let Vulnerability { id, cves, .. } = &*finding.vulnerability;
    api::VersionFinding {
        cve: Some(display_id(id, cves)).filter(|shown| *shown != id).cloned(),
        vulnerability: finding.vulnerability.id.clone(),
        severity: finding.vulnerability.severity.as_str().to_owned(),
        package: finding.package.clone(),
        package_version: finding.version.clone(),
        package_type: finding.kind.as_str().to_owned(),
        fixes: finding.fixes.clone(),
        exploited: finding.vulnerability.is_exploited,
        risk: finding.risk,
        summary: finding.vulnerability.summary.clone(),
        members: members.iter().copied().map(index_to_api).collect(),
    }
}

/// `expired` has each member's gap for old data.
fn findings_to_api(
    findings: &VersionFindings,
    expired: &[Vec<NotChecked>],
) -> api::VersionFindings {
    let gaps = findings.by_member.iter().enumerate().filter_map(|(index, result)| {
        let mut gaps = not_checked(
            result.as_ref().map_or(&findings.composition.members[index].gaps, |it| &it.not_checked),
        );
        gaps.extend(not_checked(&expired[index]));

        let is_gap = result.is_none() || !gaps.is_empty();
        is_gap.then(|| api::MemberGap { member: index_to_api(index), gaps })
    });
    api::VersionFindings {
        composition: composition_to_api(&findings.composition),
        not_checked: gaps.collect(),
        stale_feed: None,
        hidden_count: findings.by_member.iter().flatten().map(|it| it.hidden_count).sum(),
        findings: findings.merge().iter().map(finding_to_api).collect(),
    }
}

async fn get_version_findings(
    cx: &Context,
    caller: &Identity,
    GetVersionFindings { application, version }: GetVersionFindings,
) -> Result<Serialized<api::VersionFindings>, AppError> {
    let composition = load_composition(cx, caller, &application, &version).await?;
    let composition = with_other_platforms(cx, composition).await?;

    let ages = results::stale_feeds(cx, &composition).await?;
    let expired: Vec<_> =
        ages.iter().map(|age| checks::stale_feeds::gaps(cx, age.as_ref())).collect();
    let stale_feed = oldest(ages);

    let findings = results::load_findings(cx, composition).await?;
    large(move || Ok(api::VersionFindings { stale_feed, ..findings_to_api(&findings, &expired) }))
        .await
}

fn oldest(ages: Vec<Option<FeedAge>>) -> Option<kedge_api::kedge::generations::FeedAge> {
    ages.into_iter().flatten().min_by_key(|age| age.fetched).map(feed_age)
}

async fn get_version_packages(
    cx: &Context,
    caller: &Identity,
    GetVersionPackages { application, version }: GetVersionPackages,
) -> Result<Serialized<api::VersionPackages>, AppError> {
    let composition = load_composition(cx, caller, &application, &version).await?;
    let composition = with_other_platforms(cx, composition).await?;

    let mut merged = results::merge_sboms(cx, &composition).await?;
    large(move || {
        let provenance = &mut merged.provenance;
        let packages = merged.sbom.packages.into_iter().map(|package| {
            let (license, category) = kedge_sbom::licenses::rated(&package);
            api::VersionPackage {
                members: provenance.remove(&package.id).unwrap_or_default(),
                name: package.name,
                version: package.version,
                kind: package.kind.as_str().to_owned(),
                purl: package.purl,
                licenses: package.licenses,
                license,
                license_category: category.as_str().to_owned(),
                development: package.development,
            }
        });
        Ok(api::VersionPackages {
            packages: packages.collect(),
            composition: composition_to_api(&composition),
        })
    })
    .await
}

async fn get_version_verdict(
    cx: &Context,
    caller: &Identity,
    GetVersionVerdict { application, version, query }: GetVersionVerdict,
) -> Result<api::VersionVerdict, AppError> {
    let api::VersionVerdictQuery { policy_id } = query;
    let composition = load_composition(cx, caller, &application, &version).await?;
    teams::allow(cx, caller, Permission::GetImageEvaluation, &composition.application).await?;
    let composition = with_other_platforms(cx, composition).await?;

    let policy_id = checks::resolve_policy_id(cx, caller, policy_id.as_deref()).await?;
    let mut evaluations = Vec::new();
    for member in &composition.members {
        evaluations.push(results::evaluate_member(cx, member, &policy_id));
    }
    let evaluations = futures::stream::iter(evaluations).buffered(VERSION_MEMBER_CONCURRENCY);
    let verdicts: Vec<MemberVerdict> = evaluations.try_collect().await?;

    let action_name = |action: Action| action.as_str().to_owned();
    let verdict_to_api = |(index, verdict): (usize, &MemberVerdict)| api::MemberVerdict {
        member: index_to_api(index),
        action: verdict.action.map(action_name),
        verdict: Some(verdict.outcome.as_str().to_owned()),
        name: verdict.name.clone(),
        at: verdict.at,
        not_checked: not_checked(&verdict.evidence.verdict_gaps),
    };
    let assets: Vec<Evidence> = verdicts.iter().map(|verdict| verdict.evidence.clone()).collect();
    let outcome = verdicts.iter().map(|verdict| verdict.outcome).max();
    let worst = verdicts.iter().filter_map(|verdict| verdict.action).max();
    Ok(api::VersionVerdict {
        composition: composition_to_api(&composition),
        stale_feed: oldest(results::stale_feeds(cx, &composition).await?),
        policy_id,
        passed: Gate::of_policy().decide(&assets) == GateResult::Passed,
        verdict: outcome.map(|outcome| outcome.as_str().to_owned()),
        action: worst.map(action_name),
        verdicts: verdicts.iter().enumerate().map(verdict_to_api).collect(),
    })
}
