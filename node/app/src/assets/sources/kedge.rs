//! The verdict history of sources in `/kedge/v1`.

use super::find_source;
use crate::Context;
use crate::assets::images::kedge::verdict;
use crate::assets::sboms::vulnerability_document;
use crate::error::AppError;
use crate::handler::{Handlers, Response};
use crate::identity::Identity;
use kedge_actors::checks::history::changed_inputs;
use kedge_api::kedge::sources::{
    GetSourceCyclonedxJson, GetSourceCyclonedxXml, ListSourceVerdicts, Operations, SourceVerdict,
    SourceVerdictList,
};
use kedge_model::limits::EVALUATIONS_KEPT_MAX;
use kedge_model::source::{Outcome, RecordedVerdict, Source};
use kedge_state::source;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_source_verdicts)
        .add(get_source_cyclonedx_json)
        .add(get_source_cyclonedx_xml)
}

async fn get_source_cyclonedx_json(
    cx: &Context,
    caller: &Identity,
    GetSourceCyclonedxJson { source_id, vuln_type, query }: GetSourceCyclonedxJson,
) -> Result<Response, AppError> {
    let source = find_source(cx, caller, &source_id).await?;
    vulnerability_document(cx, &source, &vuln_type, query, false).await
}

async fn get_source_cyclonedx_xml(
    cx: &Context,
    caller: &Identity,
    GetSourceCyclonedxXml { source_id, vuln_type, query }: GetSourceCyclonedxXml,
) -> Result<Response, AppError> {
    let source = find_source(cx, caller, &source_id).await?;
    vulnerability_document(cx, &source, &vuln_type, query, true).await
}

async fn list_source_verdicts(
    cx: &Context,
    caller: &Identity,
    ListSourceVerdicts { source_id }: ListSourceVerdicts,
) -> Result<SourceVerdictList, AppError> {
    let Source { account, id, .. } = find_source(cx, caller, &source_id).await?;
    let rows = cx.handle().read(|it| source::verdicts(it, &account, &id, EVALUATIONS_KEPT_MAX))?;
    let verdicts = rows.iter().enumerate().map(|(index, row)| convert(row, rows.get(index + 1)));
    Ok(SourceVerdictList { verdicts: verdicts.collect() })
}

fn convert(row: &RecordedVerdict, before: Option<&RecordedVerdict>) -> SourceVerdict {
    let Outcome { policy, action, is_mapped, stop_count, warn_count, stops, gaps } =
        row.outcome.clone();
    let changed = before.map(|before| changed_inputs(before, row)).unwrap_or_default();
    SourceVerdict {
        evaluated_at: row.at,
        policy_id: policy,
        action: verdict(action),
        mapped: is_mapped,
        stop_count,
        warn_count,
        blocked_by: stops,
        not_checked: gaps,
        changed: changed.into_iter().map(str::to_owned).collect(),
    }
}
