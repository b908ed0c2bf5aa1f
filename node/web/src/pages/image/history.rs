//! An image's history of verdicts, tags and analyses.

use super::{check_query, digest, head};
use crate::client::target;
use crate::limits::ROWS_MAX;
use crate::page::{Content, PageError, Visit, if_allowed};
use kedge_api::anchore::checks::{CheckQuery, GetImagePolicyCheckByDigest, PolicyEvaluationResult};
use kedge_api::anchore::events::{ListEvents, ListEventsQuery};
use kedge_api::anchore::images::{AnalysisStatus, GetImage};
use kedge_api::operation::Operation as _;
use minijinja::context;
use minijinja::value::Serde;

/// Returns the stored verdicts, newest first, or `None` if the visitor may not see them.
async fn verdicts(
    visit: &Visit,
    operation: GetImagePolicyCheckByDigest,
) -> Result<Option<Vec<PolicyEvaluationResult>>, PageError> {
    let check = if_allowed(visit.client.call(operation).await)?;
    Ok(check.map(|check| check.evaluations))
}

pub(crate) async fn show(visit: Visit) -> Content {
    let (image, head) = head(&visit, "history").await?;
    let evaluated = head.get_attr("evaluated_tag").unwrap_or_default();
    let tag = evaluated.as_str().or(visit.query("tag")).or(image.name()).map(str::to_owned);
    let is_analyzed = image.analysis_status == AnalysisStatus::Analyzed;
    let image_digest = digest(&visit);
    let (asked, verdicts) = match &tag {
        Some(tag) if is_analyzed => {
            let query = CheckQuery { history: Some(true), ..check_query(tag) };
            let operation = GetImagePolicyCheckByDigest { image_digest, query };
            (target(&operation.encode()), verdicts(&visit, operation).await?)
        }
        Some(_) | None => (target(&GetImage { image_digest }.encode()), Some(Vec::new())),
    };
    let query = ListEventsQuery {
        resource_id: Some(image.image_digest.to_string()),
        limit: u32::try_from(ROWS_MAX).ok(),
        ..Default::default()
    };
    let events = if_allowed(visit.client.call(ListEvents { query }).await)?;
    Ok(context! {
        tag,
        asked,
        rows_max => ROWS_MAX,
        verdicts => verdicts.map(Serde),
        events => events.map(Serde),
        ..head
    })
}
