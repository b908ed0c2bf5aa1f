//! Findings, packages and verdicts of a version as a whole: always of what it is made of now.

use super::{ArtifactTarget, Composition, Member};
use crate::Context;
use crate::error::AppError;
use crate::findings::checks;
use crate::identity::Identity;
use crate::limits::MEMBERS_AT_A_TIME;
use crate::reporting::applications;
use futures::stream::{StreamExt as _, TryStreamExt as _};
use kedge_actors::checks::export::openvex_of_all;
use kedge_actors::checks::joined::{ImageFindings, PackageFinding};
use kedge_artifact::not_checked::NotChecked;
use kedge_artifact::purl;
use kedge_artifact::sbom::Sbom;
use kedge_artifact::time::Timestamp;
use kedge_model::application::Artifact;
use kedge_model::evaluation::Action;
use kedge_model::image::Image;
use kedge_model::permission::Permission;
use kedge_sbom::merge::merge;
use kedge_sbom::{Document, DocumentInfo, Format, write};
use std::collections::HashMap;
use std::sync::Arc;

/// What is found in a version.
pub(crate) struct VersionFindings {
    /// The version and what it is made of.
    pub composition: Composition,
    /// What is said of each member; `None` for one that is missing or not analysed.
    pub parts: Vec<Option<Arc<ImageFindings>>>,
}

/// A vulnerability in a package, and where it is.
pub(crate) struct JoinedFinding<'a> {
    /// The finding in the first member that has it.
    pub found: &'a PackageFinding,
    /// All members that have it, by their places.
    pub members: Vec<usize>,
}

impl VersionFindings {
    /// Each vulnerability in each package once, those first that deserve it most.
    pub(crate) fn joined(&self) -> Vec<JoinedFinding<'_>> {
        let mut places: HashMap<_, usize> = HashMap::new();
        let mut all: Vec<JoinedFinding<'_>> = Vec::new();
        for (member, part) in self.parts.iter().enumerate() {
            for found in part.iter().flat_map(|part| &part.findings) {
                let vulnerability = &found.vulnerability;
                let key = (&vulnerability.id, found.kind, &found.package, &found.version);
                let place = *places.entry(key).or_insert_with(|| {
                    all.push(JoinedFinding { found, members: Vec::new() });
                    all.len() - 1
                });
                if all[place].members.last() != Some(&member) {
                    all[place].members.push(member);
                }
            }
        }
        all.sort_by(|a, b| {
            let rank = |it: &JoinedFinding<'_>| (it.found.vulnerability.severity, it.members.len());
            let by_risk = b.found.risk.total_cmp(&a.found.risk);
            by_risk.then_with(|| rank(b).cmp(&rank(a)))
        });
        all
    }

    /// Members of which nothing is known: missing, or not analysed.
    pub(crate) fn unknown(&self) -> impl Iterator<Item = &Member> {
        let all = self.composition.members.iter().zip(&self.parts);
        all.filter(|(_, part)| part.is_none()).map(|(member, _)| member)
    }
}

/// The verdict on one member.
pub(crate) struct MemberVerdict {
    /// The verdict; `None` when it is missing or not analysed.
    pub action: Option<Action>,
    /// When it was reached.
    pub at: Option<Timestamp>,
    /// What was not looked at or could not be judged: a gate does not pass while there is any.
    pub not_checked: Vec<NotChecked>,
}

/// The verdict on a version: the worst of those on what it is made of.
pub(crate) struct VersionVerdict {
    /// The version and what it is made of.
    pub composition: Composition,
    /// Id of the policy.
    pub policy_id: String,
    /// The verdict on each member.
    pub members: Vec<MemberVerdict>,
}

impl VersionVerdict {
    /// The worst verdict; `None` for a version without members.
    pub(crate) fn action(&self) -> Option<Action> {
        self.members.iter().filter_map(|member| member.action).max()
    }
}

/// The vulnerabilities of a version.
///
/// # Errors
/// 403, 404.
pub(crate) async fn application_findings(
    cx: &Context,
    caller: &Identity,
    names: (&str, &str),
) -> Result<VersionFindings, AppError> {
    let composition = applications::composition(cx, caller, names)?;
    let images: Vec<Option<Image>> = analysed(&composition);
    let wanted = images.iter().flatten().cloned().collect();
    let joined = cx.system().joiner().of(&composition.version.id, wanted).await?;
    let mut found = joined.iter();
    let parts =
        images.iter().map(|image| image.as_ref().and_then(|_| found.next()).map(Arc::clone));
    let parts = parts.collect();
    Ok(VersionFindings { composition, parts })
}

/// The SBOMs of a version, one for each member that has one.
///
/// # Errors
/// 403, 404.
pub(crate) async fn application_sboms(
    cx: &Context,
    caller: &Identity,
    names: (&str, &str),
) -> Result<(Composition, Vec<Option<Arc<Sbom>>>), AppError> {
    let composition = applications::composition(cx, caller, names)?;
    let results = cx.system().results();
    let mut read = Vec::new();
    for image in analysed(&composition) {
        read.push(async move {
            match image {
                Some(image) => results.sbom(&image).await.map(Some),
                None => Ok(None),
            }
        });
    }
    let read = futures::stream::iter(read).buffered(MEMBERS_AT_A_TIME);
    let sboms = read.try_collect().await?;
    Ok((composition, sboms))
}

/// All packages of a version as one SBOM: each once, with the members that have it.
///
/// # Errors
/// 400 when there are more than an SBOM may have, 403, 404.
pub(crate) async fn application_packages(
    cx: &Context,
    caller: &Identity,
    names: (&str, &str),
) -> Result<(Composition, kedge_sbom::merge::MergedSbom), AppError> {
    let (composition, sboms) = application_sboms(cx, caller, names).await?;
    let names: Vec<String> = composition.members.iter().map(Member::name).collect();
    let merged = crate::blocking(move || {
        let named = names.into_iter().zip(sboms);
        let documents: Vec<Document> =
            named.filter_map(|(name, sbom)| Some(document(name, sbom.as_deref()?))).collect();
        merge(&documents)
    })
    .await?;
    let merged = merged.map_err(|error| AppError::invalid(error.to_string()))?;
    Ok((composition, merged))
}

/// The same as a document of a format, with its media type.
///
/// # Errors
/// 400 for an unknown format and when there are more packages than an SBOM may have, 403, 404.
pub(crate) async fn application_sbom(
    cx: &Context,
    caller: &Identity,
    names: (&str, &str),
    format: &str,
) -> Result<(&'static str, Vec<u8>), AppError> {
    let format: Format =
        format.parse().map_err(|error| AppError::invalid(format!("format: {error}")))?;
    let (composition, merged) = application_packages(cx, caller, names).await?;
    let name = format!("{}:{}", composition.application.name, composition.version.name);
    let info = DocumentInfo { name, created: Some(composition.version.created_at), digest: None };
    let written = crate::blocking(move || write(&merged.sbom, format, &info)).await?;
    Ok((format.media_type(), written))
}

/// All that is said about vulnerabilities of a version, as OpenVEX: each statement with the images and
/// source repositories that it is about. Those that are missing or not analysed are not in it.
///
/// # Errors
/// 403, 404.
pub(crate) async fn application_vex(
    cx: &Context,
    caller: &Identity,
    names: (&str, &str),
) -> Result<Vec<u8>, AppError> {
    cx.allow(caller, Permission::ListVulnAnnotations)?;
    let composition = applications::composition(cx, caller, names)?;
    let evaluator = cx.system().evaluator();
    let mut said = Vec::new();
    for (member, image) in composition.members.iter().zip(analysed(&composition)) {
        let Some(image) = image else { continue };
        let own = match &member.thing {
            ArtifactTarget::Source(source) => {
                let name = &source.name;
                Some(purl::repository(&name.host, &name.repository, &name.revision))
            }
            ArtifactTarget::Image(_) | ArtifactTarget::Missing => None,
        };
        said.push(async move {
            let mut export = evaluator.vex_of(&image).await?;
            if let Some(own) = own {
                export.products = vec![own];
            }
            Ok::<_, AppError>(export)
        });
    }
    let said = futures::stream::iter(said).buffered(MEMBERS_AT_A_TIME);
    let said: Vec<_> = said.try_collect().await?;
    let author = caller.account.0.clone();
    crate::blocking(move || openvex_of_all(&author, &said)).await
}

/// The verdict on a version by a policy, the active one when none is named.
///
/// # Errors
/// 403, 404.
pub(crate) async fn check_application(
    cx: &Context,
    caller: &Identity,
    names: (&str, &str),
    policy: Option<&str>,
) -> Result<VersionVerdict, AppError> {
    cx.allow(caller, Permission::GetImageEvaluation)?;
    let composition = applications::composition(cx, caller, names)?;
    let policy_id = checks::policy_to_use(cx, caller, policy).await?;
    let id = policy_id.as_str();
    let mut judged = Vec::new();
    for member in &composition.members {
        judged.push(judge_member(cx, member, id));
    }
    let judged = futures::stream::iter(judged).buffered(MEMBERS_AT_A_TIME);
    let members = judged.try_collect().await?;
    Ok(VersionVerdict { composition, policy_id, members })
}

async fn judge_member(
    cx: &Context,
    member: &Member,
    policy: &str,
) -> Result<MemberVerdict, AppError> {
    let evaluator = cx.system().evaluator();
    match &member.thing {
        ArtifactTarget::Source(source) => {
            let verdict = evaluator.evaluate_source(source, Some(policy)).await?;
            let action = match verdict.detail.final_action {
                kedge_policy::Action::Go => Action::Go,
                kedge_policy::Action::Warn => Action::Warn,
                kedge_policy::Action::Stop => Action::Stop,
            };
            let at = Some(verdict.detail.evaluated_at);
            let not_checked = verdict.detail.not_checked();
            Ok(MemberVerdict { action: Some(action), at, not_checked })
        }
        ArtifactTarget::Image(image) if image.result.is_some() => {
            let tag = match &member.association.artifact {
                Artifact::Tag { .. } => Some(member.name()),
                Artifact::Image(_) | Artifact::Source(_) => None,
            };
            let newest = || image.tags.first().map(|seen| seen.full_tag());
            let tag = tag.or_else(newest).unwrap_or_default();
            let stored = checks::stored_evaluations(cx, image, &tag, policy).await?;
            let memory = checks::verdict_memory(cx);
            let judged = match stored.first() {
                Some(newest) if evaluator.is_current(image, newest).await? => {
                    evaluator.load_verdict(newest, &memory).await?
                }
                Some(_) | None => {
                    evaluator.evaluate(image, &tag, Some(policy), true, &memory).await?
                }
            };
            let (action, at) = (Some(judged.evaluation.action), Some(judged.evaluation.at));
            Ok(MemberVerdict { action, at, not_checked: judged.detail.not_checked() })
        }
        ArtifactTarget::Image(_) | ArtifactTarget::Missing => {
            Ok(MemberVerdict { action: None, at: None, not_checked: Vec::new() })
        }
    }
}

/// The members that have results, as images.
fn analysed(composition: &Composition) -> Vec<Option<Image>> {
    let image = |member: &Member| member.as_image().filter(|image| image.result.is_some());
    composition.members.iter().map(image).collect()
}

/// An SBOM of ours as a document that can be merged.
fn document(name: String, sbom: &Sbom) -> Document {
    Document {
        format: Format::Native,
        sbom: sbom.clone(),
        info: DocumentInfo { name, created: None, digest: None },
        dated: true,
        related: true,
        packages_with_cpe: Default::default(),
        authors: Vec::new(),
        issues: Vec::new(),
        losses: Vec::new(),
    }
}
