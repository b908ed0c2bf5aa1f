//! Fix plans for images, sources and SBOMs. `kedge-plan` computes them on request.

use crate::Context;
use crate::assets::images;
use crate::assets::sources::find_source;
use crate::error::AppError;
use crate::findings::checks::{parse_tag, resolve_policy_id, tags_to_check};
use crate::handler::Handlers;
use crate::identity::Identity;
use kedge_actors::checks::names::{self, Name};
use kedge_actors::checks::prediction::{NewBase, Predictor};
use kedge_api::kedge::fix_plan::{
    FixPlan, FixPlanQuery, FixStepKind, GetImageFixPlan, GetSourceFixPlan, Operations,
    SourceFixPlanQuery,
};
use kedge_artifact::finding::Finding;
use kedge_artifact::reference::Reference;
use kedge_artifact::sbom::Sbom;
use kedge_model::image::{Image, ImageTag};
use kedge_model::permission::Permission;
use kedge_plan::limits::BASE_CANDIDATES_MAX;
use kedge_plan::{Asset, BaseCandidate, Checks, CurrentBase, PolicyCheck, Prediction, Threshold};
use kedge_state::row::StateError;
use kedge_state::{image, policy, tag};
use std::cmp::Reverse;
use std::collections::HashSet;
use std::sync::Arc;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(get_image_fix_plan).add(get_source_fix_plan)
}

/// An image's base and the images that could replace it.
#[derive(Default)]
struct Bases {
    current: Option<Base<Arc<Sbom>>>,
    layer_count: usize,
    candidates: Vec<Base<NewBase>>,
    /// Advice for a plan that upgrades OS packages because it has no base image to offer.
    advice: Option<String>,
}

struct Base<T> {
    name: String,
    digest: String,
    content: T,
}

/// The findings of a ticket or message. A plan for a selection has separate steps for their OS packages and
/// for the required ones. The API has no selection, because it promises one step for all OS packages.
#[derive(Clone, Default)]
pub(super) struct SelectedFindings {
    pub(super) vulnerabilities: HashSet<String>,
    pub(super) packages: HashSet<String>,
}

impl SelectedFindings {
    pub(super) fn contains(&self, vulnerability: &str, package: &str) -> bool {
        self.vulnerabilities.contains(vulnerability) && self.packages.contains(package)
    }
}

async fn get_image_fix_plan(
    cx: &Context,
    caller: &Identity,
    GetImageFixPlan { image_digest, query }: GetImageFixPlan,
) -> Result<FixPlan, AppError> {
    plan_image(cx, caller, &image_digest, query, None).await
}

pub(super) async fn plan_image(
    cx: &Context,
    caller: &Identity,
    image_digest: &str,
    FixPlanQuery { tag, policy_id }: FixPlanQuery,
    selected: Option<SelectedFindings>,
) -> Result<FixPlan, AppError> {
    let reference = tag.as_deref().map(parse_tag).transpose()?;
    let image = images::analyzed_image(cx, caller, image_digest, Permission::GetImage).await?;
    let permission = Permission::GetImageEvaluation;
    let policy_id = policy_to_use(cx, caller, permission, &image.digest, policy_id).await?;
    let evaluator = cx.system().evaluator();
    let tags = tags_to_check(cx, &image, reference.as_ref())?;
    let tag = match &policy_id {
        Some(id) => evaluator.worst_tag(&image, tags, id).await?,
        None => tags.into_iter().next(),
    };

    let mapped = Name::of_full_tag(tag.as_deref().unwrap_or_default());
    let predictor = evaluator.predictor(&image, mapped, policy_id.as_deref()).await?;
    let bases = bases(cx, &image).await?;
    let name = tag.unwrap_or_else(|| image.digest.to_string());
    crate::blocking(move || compute(&name, "image", &predictor, &bases, selected.as_ref())).await
}

/// Plans for a denial or a message, which have no caller and may name any image of the account.
pub(crate) async fn image_plan(
    cx: &Context,
    image: &Image,
    tag: &str,
    policy_id: &str,
) -> Result<FixPlan, AppError> {
    let evaluator = cx.system().evaluator();
    let predictor = evaluator.predictor(image, Name::of_full_tag(tag), Some(policy_id)).await?;
    let (bases, name) = (bases(cx, image).await?, tag.to_owned());
    let selected = Some(SelectedFindings::default());
    crate::blocking(move || compute(&name, "image", &predictor, &bases, selected.as_ref())).await
}

async fn get_source_fix_plan(
    cx: &Context,
    caller: &Identity,
    GetSourceFixPlan { source_id, query }: GetSourceFixPlan,
) -> Result<FixPlan, AppError> {
    plan_source(cx, caller, &source_id, query, None).await
}

pub(super) async fn plan_source(
    cx: &Context,
    caller: &Identity,
    source_id: &str,
    SourceFixPlanQuery { policy_id }: SourceFixPlanQuery,
    selected: Option<SelectedFindings>,
) -> Result<FixPlan, AppError> {
    let source = find_source(cx, caller, source_id).await?;
    let policy_id =
        policy_to_use(cx, caller, Permission::GetSourceEvaluation, &source.id, policy_id).await?;
    let name = names::of_source(&source);
    let predictor = cx.system().evaluator().predictor(&source, name, policy_id.as_deref()).await?;
    let noun = if source.name.is_repository() { "source" } else { "SBOM" };
    let name = source.name.to_string();
    crate::blocking(move || compute(&name, noun, &predictor, &Bases::default(), selected.as_ref()))
        .await
}

/// Returns the requested policy, or else the active policy. Returns `None` if there is none, or if
/// the caller may not see the asset's verdict.
async fn policy_to_use(
    cx: &Context,
    caller: &Identity,
    permission: Permission,
    asset: &(dyn ToString + Sync),
    id: Option<String>,
) -> Result<Option<String>, AppError> {
    let lacks_permission = id.is_none() && cx.team_limit(caller, permission).is_err();
    if lacks_permission || !cx.is_visible(caller, permission, asset).await? {
        return Ok(None);
    }
    match id {
        Some(id) => resolve_policy_id(cx, caller, Some(&id)).await.map(Some),
        None => Ok(cx.handle().read(|view| policy::active(view, &caller.account))?.map(|it| it.id)),
    }
}

/// Finds the base by its layers, because a declared base does not show which packages are its own.
/// The base may belong to another team, because everyone must get the same plan.
async fn bases(cx: &Context, image: &Image) -> Result<Bases, AppError> {
    let (results, evaluator) = (cx.system().results(), cx.system().evaluator());
    let proven = results.ancestors(image).await?.into_iter().filter(|ancestor| ancestor.is_proven);
    let ancestor = proven.max_by_key(|ancestor| (ancestor.is_base, ancestor.layers.len()));
    let read = |digest| cx.handle().read(|view| image::get(view, &image.account, &digest));
    let base = ancestor.as_ref().map(|ancestor| read(ancestor.digest)).transpose()?.flatten();
    let Some((ancestor, base)) = ancestor.zip(base) else {
        let advice = "The base image is unknown. Add it and its newer tags to the account, and the \
                      plan can offer a rebuild.";
        return Ok(Bases { advice: Some(advice.into()), ..Bases::default() });
    };
    let (layer_count, content) = (ancestor.layers.len(), results.sbom(&base).await?);
    // The longest tag is the most exact one, such as 11.0.12 beside 11.
    let named = base.tags.iter().max_by_key(|seen| seen.tag.len()).cloned();
    let mut candidates = Vec::new();
    for (name, newer) in newer_images(cx, &base, named.clone()).await? {
        let content = evaluator.new_base(&newer).await?;
        candidates.push(Base { name, digest: newer.digest.to_string(), content });
    }
    let name = named.as_ref().map_or_else(|| base.digest.to_string(), ImageTag::full_tag);
    let repository = name.parse::<Reference>().ok().filter(|_| named.is_some());
    let advice = repository.map(|reference| {
        format!(
            "No better base image has been analyzed. To analyze new tags, run: kedgectl repo add {}",
            reference.name()
        )
    });
    let current = Some(Base { name, digest: base.digest.to_string(), content });
    Ok(Bases { current, layer_count, candidates, advice })
}

/// Returns the analyzed images of the base's repository that may be newer, most recently seen first.
async fn newer_images(
    cx: &Context,
    base: &Image,
    named: Option<ImageTag>,
) -> Result<Vec<(String, Image)>, AppError> {
    let Some(ImageTag { registry, repository, tag: current, .. }) = named else {
        return Ok(Vec::new());
    };
    let base = base.clone();
    cx.read_blocking(move |handle| handle.read(|view| {
        let mut tags = tag::of_repository(view, &base.account, &registry, &repository)?;
        tags.retain(|it| {
            base.tags.iter().any(|own| own.tag == it.tag) || kedge_plan::is_newer_tag(&current, &it.tag)
        });
        tags.sort_by_key(|it| Reverse((it.history.first().map(|(_, at)| *at), it.tag.len())));
        let mut found: Vec<(String, Image)> = Vec::new();
        for row in tags {
            // The images of one push share the tag, so the first one may be for another platform.
            let mut images = row.history.iter().map(|(it, _)| image::brief(view, &base.account, it));
            let is_other = |read: &Result<Option<Image>, StateError>| {
                matches!(read, Ok(it) if it.as_ref().is_none_or(|it| it.platform != base.platform))
            };
            let Some(newer) = images.find(|read| !is_other(read)).transpose()?.flatten() else { continue };
            let name = format!("{registry}/{repository}:{}", row.tag);
            if let Some(known) = found.iter_mut().find(|(_, known)| known.digest == newer.digest) {
                if name.len() > known.0.len() {
                    known.0 = name;
                }
            } else if found.len() == BASE_CANDIDATES_MAX {
                break;
            } else if newer.digest != base.digest && newer.result.is_some() {
                found.push((name, newer));
            }
        }
        Ok::<_, StateError>(found)
    }))
    .await
}

fn compute(
    name: &str,
    noun: &str,
    predictor: &Predictor,
    bases: &Bases,
    selected: Option<&SelectedFindings>,
) -> FixPlan {
    let (sbom, matches) = (predictor.sbom(), predictor.matches());
    let base = bases.current.as_ref().map(|Base { name, digest, content }| CurrentBase {
        name,
        digest,
        layer_count: bases.layer_count,
        sbom: Some(content),
    });
    let candidates: Vec<_> = (bases.candidates.iter())
        .map(|Base { name, digest, content }| BaseCandidate { name, digest, sbom: &content.sbom })
        .collect();
    let evaluate = |prediction: &Prediction<'_>| {
        let base = prediction.base.map(|index| &bases.candidates[index].content);
        let evaluation = predictor.evaluate(prediction.sbom, prediction.matches, base);
        evaluation.expect("only a plan with a policy evaluates")
    };
    let current = predictor.evaluate(sbom, matches, None);
    let policy = predictor.policy().zip(current.as_ref()).map(|(policy, current)| PolicyCheck {
        document: policy.document(),
        current,
        evaluate: &evaluate,
    });
    let asset = Asset { name, noun, sbom, matches, problems: &[], base, candidates: &candidates };
    let checks = Checks {
        find: &|sbom| predictor.find(sbom),
        policy,
        threshold: Threshold::default(),
        secret_count: 0,
        accepts_gap: &|_| false,
    };

    let mut plan = match selected {
        Some(selected) => kedge_plan::plan_with_selection(&asset, &checks, &|finding: &Finding| {
            selected.contains(finding.display_id(), &finding.package_name)
        }),
        None => kedge_plan::plan(&asset, &checks),
    };
    let has = |kind| plan.steps.iter().any(|step| step.kind == kind);
    if has(FixStepKind::OsPackages) && !has(FixStepKind::BaseImage) {
        plan.notes.extend(bases.advice.clone());
    }
    plan
}
