//! The findings, SBOMs and verdicts of a version's current members.

use super::{Composition, Member};
use crate::error::AppError;
use crate::findings::checks;
use crate::findings::checks::stale_feeds::{OldData, Spared};
use crate::limits::VERSION_MEMBER_CONCURRENCY;
use crate::{Context, blocking};
use futures::stream::{StreamExt as _, TryStreamExt as _};
use kedge_actors::checks::evaluator::action;
use kedge_actors::checks::joined::{ImageFindings, PackageFinding};
use kedge_actors::feeds::age::FeedAge;
use kedge_artifact::sbom::Sbom;
use kedge_artifact::time::Timestamp;
use kedge_assess::Evidence;
use kedge_model::evaluation::Action;
use kedge_policy::Outcome;
use kedge_sbom::correct::relicensed;
use kedge_sbom::merge::{MergedSbom, merge};
use kedge_sbom::{Document, DocumentInfo, Format};
use kedge_state::application::ArtifactTarget;
use std::collections::HashMap;
use std::sync::Arc;

pub(super) struct VersionFindings {
    pub composition: Composition,
    /// One entry per member. `None` if the member is missing or not analyzed.
    pub by_member: Vec<Option<Arc<ImageFindings>>>,
}

/// A finding that one or more members share.
pub(super) struct MergedFinding<'a> {
    /// The finding in the first affected member.
    pub finding: &'a PackageFinding,
    /// The indexes of all affected members.
    pub members: Vec<usize>,
}

impl VersionFindings {
    /// Returns one finding per vulnerability and package version, in descending order of risk, then
    /// severity, then number of affected members.
    pub(super) fn merge(&self) -> Vec<MergedFinding<'_>> {
        let mut indexes: HashMap<_, usize> = HashMap::new();
        let mut merged: Vec<MergedFinding<'_>> = Vec::new();
        for (member, result) in self.by_member.iter().enumerate() {
            for finding in result.iter().flat_map(|result| &result.findings) {
                let vulnerability = &finding.vulnerability;
                let key = (&vulnerability.id, finding.kind, &finding.package, &finding.version);
                let index = *indexes.entry(key).or_insert_with(|| {
                    merged.push(MergedFinding { finding, members: Vec::new() });
                    merged.len() - 1
                });
                if merged[index].members.last() != Some(&member) {
                    merged[index].members.push(member);
                }
            }
        }
        merged.sort_by(|a, b| {
            let rank = |merged: &MergedFinding<'_>| {
                (merged.finding.vulnerability.severity, merged.members.len())
            };
            let by_risk = b.finding.risk.total_cmp(&a.finding.risk);
            by_risk.then_with(|| rank(b).cmp(&rank(a)))
        });
        merged
    }
}

pub(super) struct MemberVerdict {
    pub outcome: Outcome,
    /// `None` if the member is missing or not analyzed.
    pub action: Option<Action>,
    /// The name that the member was evaluated under.
    pub name: Option<String>,
    pub at: Option<Timestamp>,
    pub evidence: Evidence,
}

pub(super) async fn load_findings(
    cx: &Context,
    composition: Composition,
) -> Result<VersionFindings, AppError> {
    let assets: Vec<_> =
        composition.members.iter().map(|it| Some((it.asset()?, it.name()))).collect();
    let is_analyzed: Vec<bool> = assets.iter().map(Option::is_some).collect();

    let analyzed = assets.into_iter().flatten().collect();
    let joined = cx.system().joiner().of(&composition.version.id, analyzed).await?;
    let mut joined = joined.iter().cloned();
    let by_member =
        is_analyzed.into_iter().map(|is_analyzed| is_analyzed.then(|| joined.next())?);
    Ok(VersionFindings { composition, by_member: by_member.collect() })
}

/// Returns, for each member, the oldest stale feed that it needs.
pub(super) async fn stale_feeds(
    cx: &Context,
    composition: &Composition,
) -> Result<Vec<Option<FeedAge>>, AppError> {
    let mut ages = Vec::new();
    for member in &composition.members {
        ages.push(match member.asset() {
            Some(asset) => cx.system().evaluator().stale_feed(&*asset).await?,
            None => None,
        });
    }
    Ok(ages)
}

/// Returns each member's SBOM, or `None` for a member that is missing or not analyzed.
pub(super) async fn load_sboms(
    cx: &Context,
    composition: &Composition,
) -> Result<Vec<Option<Arc<Sbom>>>, AppError> {
    let results = cx.system().results();
    let mut reads = Vec::new();
    for asset in composition.members.iter().map(Member::asset) {
        reads.push(async move {
            match asset {
                Some(asset) => results.sbom(&*asset).await.map(Some),
                None => Ok(None),
            }
        });
    }
    Ok(futures::stream::iter(reads).buffered(VERSION_MEMBER_CONCURRENCY).try_collect().await?)
}

/// Merges the members' SBOMs, and records the members that contain each package.
/// Fails with status 400 if together they exceed the package limit of a single SBOM.
pub(super) async fn merge_sboms(
    cx: &Context,
    composition: &Composition,
) -> Result<MergedSbom, AppError> {
    let sboms = load_sboms(cx, composition).await?;
    let names: Vec<String> = composition.members.iter().map(Member::display_name).collect();
    let corrections =
        cx.system().evaluator().license_corrections(&composition.application.account)?;

    let merged = blocking(move || {
        let named = names.into_iter().zip(sboms);
        let documents: Vec<Document> = named
            .filter_map(|(name, sbom)| {
                Some(to_document(name, &relicensed(sbom.as_deref()?, &corrections)))
            })
            .collect();
        merge(&documents)
    })
    .await?;
    merged.map_err(|error| AppError::invalid(error.to_string()))
}

/// Evaluates a member against a policy. Reuses the newest stored evaluation if it is current.
pub(super) async fn evaluate_member(
    cx: &Context,
    member: &Member,
    policy: &str,
) -> Result<MemberVerdict, AppError> {
    let evaluator = cx.system().evaluator();
    let (name, detail, at) = match &member.target {
        ArtifactTarget::Source(source) => {
            let mut verdict = evaluator.evaluate_source(source, Some(policy)).await?;
            let old_data = OldData::read(cx, &**source, &verdict.policy, Spared::Nothing).await?;
            old_data.add_to(&mut verdict.detail);

            let at = verdict.detail.evaluated_at;
            (source.name.to_string(), verdict.detail, at)
        }
        ArtifactTarget::Image(image) if image.result.is_some() => {
            let tag = evaluator.worst_tag(image, member.tags.clone(), policy).await?;
            let tag = tag.unwrap_or_default();
            let mut verdict =
                evaluator.check(image, &tag, policy, &checks::verdict_memory(cx)).await?;
            let old_data = OldData::read(cx, &**image, &verdict.policy, Spared::Nothing).await?;
            old_data.add_to(&mut verdict.detail);

            (member.qualified(&tag), verdict.detail, verdict.evaluation.at)
        }
        ArtifactTarget::Image(_) | ArtifactTarget::Missing => {
            let outcome = Outcome::Incomplete;
            return Ok(MemberVerdict {
                outcome,
                action: None,
                name: None,
                at: None,
                evidence: Evidence { verdict_gaps: member.gaps.clone(), ..Evidence::default() },
            });
        }
    };

    Ok(MemberVerdict {
        outcome: detail.outcome(),
        action: Some(action(detail.final_action)),
        name: Some(name),
        at: Some(at),
        evidence: Evidence::from(&detail),
    })
}

/// Wraps a stored SBOM as an input for `merge`.
fn to_document(name: String, sbom: &Sbom) -> Document {
    Document {
        format: Format::Native,
        sbom: sbom.clone(),
        info: DocumentInfo { name, ..DocumentInfo::default() },
        dated: true,
        signed: false,
        related: true,
        packages_with_cpe: Default::default(),
        authors: Vec::new(),
        issues: Vec::new(),
        losses: Vec::new(),
    }
}
