//! A version of an application as a whole.

use crate::Context;
use crate::assets::images::anchore::analysis_status;
use crate::error::AppError;
use crate::handler::{Handlers, Response, Serialized, large};
use crate::identity::Identity;
use crate::reporting::applications;
use crate::reporting::applications::results;
use crate::reporting::applications::{
    ArtifactName, ArtifactTarget, Composition, JoinedFinding, Member, MemberVerdict,
    VersionFindings, VersionVerdict,
};
use http::header::CONTENT_DISPOSITION;
use kedge_api::kedge::applications as api;
use kedge_api::kedge::applications::{
    ComposeVersion, GetVersionComposition, GetVersionFindings, GetVersionPackages, GetVersionSbom,
    GetVersionVerdict, GetVersionVex, Operations,
};
use kedge_api::kedge::findings::convert::not_checked;
use kedge_model::application::Artifact;
use kedge_model::evaluation::Action;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(get_version_findings)
        .add(get_version_packages)
        .add(get_version_verdict)
        .add(get_version_sbom)
        .add(get_version_vex)
        .add(compose_version)
        .add(get_version_composition)
}

fn member(member: &Member) -> api::VersionMember {
    let kind = match member.association.artifact {
        Artifact::Image(_) => "image",
        Artifact::Tag { .. } => "tag",
        Artifact::Source(_) => "source",
    };
    let state = match &member.thing {
        ArtifactTarget::Image(image) => analysis_status(image.analysis).as_str(),
        ArtifactTarget::Source(_) => "analyzed",
        ArtifactTarget::Missing => "missing",
    };
    api::VersionMember {
        association_id: member.association.id.clone(),
        kind: kind.to_owned(),
        name: member.name(),
        id: member.key(),
        state: state.to_owned(),
    }
}

fn composition(composed: &Composition) -> api::VersionComposition {
    api::VersionComposition {
        application: composed.application.name.clone(),
        application_id: composed.application.id.clone(),
        version: composed.version.name.clone(),
        version_id: composed.version.id.clone(),
        members: composed.members.iter().map(member).collect(),
    }
}

async fn get_version_composition(
    cx: &Context,
    caller: &Identity,
    GetVersionComposition { application, version }: GetVersionComposition,
) -> Result<api::VersionComposition, AppError> {
    Ok(composition(&applications::composition(cx, caller, (&application, &version))?))
}

async fn compose_version(
    cx: &Context,
    caller: &Identity,
    ComposeVersion { application, version, body }: ComposeVersion,
) -> Result<api::VersionComposition, AppError> {
    let api::CompositionRequest { images, tags, sources, remove } = body;
    let images = images.into_iter().map(ArtifactName::Image);
    let others = tags.into_iter().map(ArtifactName::Tag);
    let sources = sources.into_iter().map(ArtifactName::Source);
    let add: Vec<ArtifactName> = images.chain(others).chain(sources).collect();
    if add.is_empty() && remove.is_empty() {
        return Err(AppError::Malformed(
            "specify at least one artifact to add or remove".to_owned(),
        ));
    }
    let names = (application.as_str(), version.as_str());
    Ok(composition(&applications::compose(cx, caller, names, (&add, remove)).await?))
}

/// A place in a list of members.
fn place(index: usize) -> u32 {
    u32::try_from(index).unwrap_or(u32::MAX)
}

fn finding(joined: &JoinedFinding<'_>) -> api::VersionFinding {
    let found = joined.found;
    api::VersionFinding {
        vulnerability: found.vulnerability.id.clone(),
        severity: found.vulnerability.severity.as_str().to_owned(),
        package: found.package.clone(),
        package_version: found.version.clone(),
        package_type: found.kind.as_str().to_owned(),
        fixes: found.fixes.clone(),
        exploited: found.vulnerability.is_exploited,
        risk: found.risk,
        summary: found.vulnerability.summary.clone(),
        members: joined.members.iter().copied().map(place).collect(),
    }
}

fn findings(found: &VersionFindings) -> api::VersionFindings {
    let gaps = found.parts.iter().enumerate().filter_map(|(index, part)| {
        let gaps = part.as_ref().map(|part| not_checked(&part.not_checked)).unwrap_or_default();
        let is_gap = part.is_none() || !gaps.is_empty();
        is_gap.then(|| api::MemberGap { member: place(index), gaps })
    });
    api::VersionFindings {
        composition: composition(&found.composition),
        not_checked: gaps.collect(),
        findings: found.joined().iter().map(finding).collect(),
    }
}

async fn get_version_findings(
    cx: &Context,
    caller: &Identity,
    GetVersionFindings { application, version }: GetVersionFindings,
) -> Result<Serialized<api::VersionFindings>, AppError> {
    let found = results::application_findings(cx, caller, (&application, &version)).await?;
    large(move || Ok(findings(&found))).await
}

async fn get_version_packages(
    cx: &Context,
    caller: &Identity,
    GetVersionPackages { application, version }: GetVersionPackages,
) -> Result<Serialized<api::VersionPackages>, AppError> {
    let names = (application.as_str(), version.as_str());
    let (composed, mut merged) = results::application_packages(cx, caller, names).await?;
    let answer = move || {
        let provenance = &mut merged.provenance;
        let packages = merged.sbom.packages.into_iter().map(|package| api::VersionPackage {
            members: provenance.remove(&package.id).unwrap_or_default(),
            name: package.name,
            version: package.version,
            kind: package.kind.as_str().to_owned(),
            purl: package.purl,
            licenses: package.licenses,
        });
        Ok(api::VersionPackages {
            packages: packages.collect(),
            composition: composition(&composed),
        })
    };
    large(answer).await
}

fn verdict(judged: &VersionVerdict) -> api::VersionVerdict {
    let word = |action: Action| action.as_str().to_owned();
    let row = |(index, member): (usize, &MemberVerdict)| {
        let (action, at) = (member.action.map(word), member.at);
        let not_checked = not_checked(&member.not_checked);
        api::MemberVerdict { member: place(index), action, at, not_checked }
    };
    let is_whole = |it: &MemberVerdict| it.action.is_some() && it.not_checked.is_empty();
    let is_judged = judged.members.iter().all(is_whole);
    let action = judged.action();
    api::VersionVerdict {
        composition: composition(&judged.composition),
        policy_id: judged.policy_id.clone(),
        passed: is_judged && action.is_some_and(|action| action != Action::Stop),
        action: action.map(word),
        verdicts: judged.members.iter().enumerate().map(row).collect(),
    }
}

async fn get_version_verdict(
    cx: &Context,
    caller: &Identity,
    GetVersionVerdict { application, version, query }: GetVersionVerdict,
) -> Result<api::VersionVerdict, AppError> {
    let api::VersionVerdictQuery { policy_id } = query;
    let names = (application.as_str(), version.as_str());
    let judged = results::check_application(cx, caller, names, policy_id.as_deref()).await?;
    Ok(verdict(&judged))
}

async fn get_version_sbom(
    cx: &Context,
    caller: &Identity,
    GetVersionSbom { application, version, query }: GetVersionSbom,
) -> Result<Response, AppError> {
    let api::VersionSbomQuery { format } = query;
    let names = (application.as_str(), version.as_str());
    let format = format.as_deref().unwrap_or("kedge-json");
    let (media_type, bytes) = results::application_sbom(cx, caller, names, format).await?;
    Ok(Response::bytes(media_type, bytes).with_header(CONTENT_DISPOSITION, "attachment"))
}

async fn get_version_vex(
    cx: &Context,
    caller: &Identity,
    GetVersionVex { application, version }: GetVersionVex,
) -> Result<Response, AppError> {
    let bytes = results::application_vex(cx, caller, (&application, &version)).await?;
    Ok(Response::bytes("application/json", bytes).with_header(CONTENT_DISPOSITION, "attachment"))
}
