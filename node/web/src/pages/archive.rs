//! Archived images, archive rules and lifecycle policies.

use crate::client::{Client, encode};
use crate::form::Form;
use crate::page::{Content, PageError, Visit, if_allowed};
use crate::parse;
use http::StatusCode;
use kedge_api::anchore::archives::{
    AnalysisArchiveTransitionRule, AnalysisArchiveTransitionRuleExclude, ArchiveAddStatus,
    ArchiveImageAnalysis, CreateAnalysisArchiveRule, DeleteAnalysisArchiveRule,
    DeleteArchivedAnalysis, DeleteArchivedQuery, ImageAnalysisReferences, ImageSelector,
    ListAnalysisArchive, ListAnalysisArchiveRules, ListArchiveRulesQuery, ListArchives,
};
use kedge_api::anchore::images::{
    AddImage, AddImageQuery, AnalysisArchiveSource, ImageAnalysisRequest, ImageSource,
};
use kedge_api::anchore::lifecycle::{
    ArtifactLifecyclePolicy, ArtifactLifecyclePolicyConditions, CreateArtifactLifecyclePolicy,
    DeleteArtifactLifecyclePolicy, LifecycleAction, LifecycleArtifactType,
    ListArtifactLifecyclePolicies,
};
use kedge_api::kedge::archives::{ArchivePreview, ArchivePreviewRequest, PreviewArchive};
use minijinja::context;
use minijinja::value::Serde;

/// Maximum number of archived images listed, newest first.
const SHOWN: usize = 200;

pub(crate) async fn show(visit: Visit) -> Content {
    let summary = visit.client.call(ListArchives {}).await?;
    let mut images = visit.client.call(ListAnalysisArchive {}).await?;
    images.truncate(SHOWN);
    let query = ListArchiveRulesQuery::default();
    let rules = visit.client.call(ListAnalysisArchiveRules { query }).await?;
    let preview = match visit.form().filter(|_| visit.is_draft()) {
        Some(form) => Some(Serde(preview(&visit, form).await?)),
        None => None,
    };
    let policies = visit.client.call(ListArtifactLifecyclePolicies {}).await;
    let policies = if_allowed(policies)?.map(|list| Serde(list.items));
    let (summary, images, rules) = (Serde(summary), Serde(images), Serde(rules));
    Ok(context! { summary, images, rules, preview, policies })
}

/// Builds a rule from a form.
fn rule(form: &Form) -> Result<AnalysisArchiveTransitionRule, PageError> {
    let number =
        |name: &str| form.optional(name).map(|text| parse::number(name, &text)).transpose();
    let (repository, tag) = (form.optional("repository"), form.optional("tag"));
    Ok(AnalysisArchiveTransitionRule {
        transition: parse::variant("transition", form.text("transition"))?,
        analysis_age_days: number("age")?,
        tag_versions_newer: number("newer")?,
        selector: Some(ImageSelector { registry: None, repository, tag }),
        exclude: Some(AnalysisArchiveTransitionRuleExclude {
            selector: Some(ImageSelector { tag: form.optional("except"), ..Default::default() }),
            expiration_days: None,
            last_seen_in_days: number("ran")?,
        }),
        rule_id: None,
        system_global: None,
        created_at: None,
        last_updated: None,
        max_images_per_account: None,
    })
}

/// Previews the effect of the rule in a form.
async fn preview(visit: &Visit, form: &Form) -> Result<ArchivePreview, PageError> {
    let body = ArchivePreviewRequest { rule: Some(rule(form)?) };
    visit.client.call(PreviewArchive { body }).await
}

/// Archives an image.
pub(super) async fn add(client: &Client, digest: &str) -> Result<(), PageError> {
    let body = ImageAnalysisReferences(vec![digest.to_owned()]);
    let results = client.call(ArchiveImageAnalysis { body }).await?;
    match results.into_iter().find(|result| result.status == ArchiveAddStatus::Error) {
        Some(result) => {
            let message = format!("The image was not archived: {}", result.detail);
            Err(PageError::new(StatusCode::CONFLICT, message))
        }
        None => Ok(()),
    }
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let text = |name: &str| form.text(name).to_owned();
    match form.action() {
        "preview" => {
            // Run the preview here too, so that an error is shown next to the form.
            preview(&visit, &form).await?;
            Err(PageError::Draft)
        }
        "add" => {
            visit.client.send(CreateAnalysisArchiveRule { body: rule(&form)? }).await?;
            Ok("/archive?done=saved".to_owned())
        }
        "delete_rule" => {
            visit.client.send(DeleteAnalysisArchiveRule { rule_id: text("rule") }).await?;
            Ok("/archive?done=deleted".to_owned())
        }
        "add_policy" => {
            let body = ArtifactLifecyclePolicy {
                action: LifecycleAction::Delete,
                name: text("name"),
                description: None,
                enabled: Some(true),
                policy_conditions: ArtifactLifecyclePolicyConditions {
                    artifact_type: LifecycleArtifactType::Image,
                    days_since_analyzed: form.text("days").parse().unwrap_or_default(),
                    even_if_exists_in_runtime_inventory: false,
                    include_failed_analysis: Some(form.is_checked("failed")),
                    ..Default::default()
                },
            };
            visit.client.send(CreateArtifactLifecyclePolicy { body }).await?;
            Ok("/archive?done=saved".to_owned())
        }
        "delete_policy" => {
            visit
                .client
                .send(DeleteArtifactLifecyclePolicy { policy_uuid: text("policy") })
                .await?;
            Ok("/archive?done=deleted".to_owned())
        }
        "restore" => {
            let archive = Some(AnalysisArchiveSource { digest: text("image") });
            let source = Some(ImageSource { archive, ..Default::default() });
            let body = ImageAnalysisRequest { source, ..Default::default() };
            visit.client.send(AddImage { query: AddImageQuery::default(), body }).await?;
            Ok(format!("/images/{}", encode(form.text("image"))))
        }
        "delete" => {
            let query = DeleteArchivedQuery::default();
            visit
                .client
                .send(DeleteArchivedAnalysis { image_digest: text("image"), query })
                .await?;
            Ok("/archive?done=deleted".to_owned())
        }
        _ => Err(PageError::method_not_allowed()),
    }
}
