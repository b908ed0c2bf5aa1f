//! The report of the active policy's verdicts, by tag, source and uploaded SBOM.

use super::output::{Field, Output, Stop, field};
use super::subject::{NOT_ADDED, Subject};
use super::{Images, ReportContext, Reports};
use kedge_artifact::time::Timestamp;
use kedge_model::evaluation::Action;
use kedge_report::Cell;
use kedge_state::{evaluation, policy};
use std::sync::Arc;

struct Evaluation {
    action: Action,
    at: Timestamp,
}

/// The verdict for an image under one tag.
pub(super) struct Row {
    image: Subject,
    tag: String,
    containers: Cell,
    evaluation: Option<Evaluation>,
    policy: String,
    /// Why the evaluation of a source failed.
    failure: Option<String>,
}

impl Row {
    fn of_evaluation(&self, cell: fn(&Evaluation) -> Cell) -> Cell {
        self.evaluation.as_ref().map_or(Cell::Unknown, cell)
    }
}

pub(super) const FIELDS: &[Field<Row>] = &[
    field("image", "Image", 30, |row| Cell::text(row.tag.as_str())),
    field("digest", "Digest", 30, |row| row.image.digest()),
    field("verdict", "Verdict", 8, |row| row.of_evaluation(|it| Cell::text(it.action.as_str()))),
    field("status", "Status", 8, |row| row.of_evaluation(|it| Cell::text(it.action.status()))),
    field("policy", "Policy", 18, |row| Cell::text(row.policy.as_str())),
    field("evaluated", "Evaluated", 12, |row| row.of_evaluation(|it| Cell::Time(it.at))),
    field("containers", "Containers", 8, |row| row.containers.clone()),
    field("distribution", "Distribution", 10, |row| row.image.distribution()),
    field("note", "Note", 14, |row| match (&row.evaluation, &row.image) {
        (Some(_), _) | (None, Subject::Report) => Cell::Absent,
        (None, Subject::NotAdded(_)) => Cell::text(NOT_ADDED),
        (None, Subject::Added(image)) if image.content.is_some() => {
            Cell::text(row.failure.as_deref().unwrap_or("not evaluated yet"))
        }
        (None, Subject::Added(image)) => {
            Cell::text(super::findings::no_results_reason(image.state))
        }
    }),
];

pub(super) async fn write(
    (reports, order): (&Reports, &ReportContext),
    images: &Images,
    output: &mut Output<Row>,
) -> Result<Vec<String>, Stop> {
    let (account, shared) = (&order.account, &reports.shared);
    let policy = shared.handle.read(|view| policy::active(view, account))?;
    let Some(policy) = policy else {
        return Ok(vec!["No policy is active, so there are no verdicts.".to_owned()]);
    };
    let mut counts = [0_u64; 2];
    for image in &images.all {
        let own = [image.name()];
        // Use the digest for an image without tags.
        let tags = if image.tags.is_empty() { own.as_slice() } else { image.tags.as_slice() };
        for tag in tags {
            let (evaluation, failure) = if let Some(source) = &image.source {
                match reports.source_verdict(source).await {
                    Ok(action) => (Some(Evaluation { action, at: shared.now() }), None),
                    Err(fault) => (None, Some(format!("cannot be evaluated: {}", fault.message))),
                }
            } else {
                let stored = shared.handle.read(|view| {
                    evaluation::latest(view, account, &image.digest, tag, &policy.id)
                })?;
                (stored.map(|it| Evaluation { action: it.action, at: it.at }), None)
            };
            counts[usize::from(evaluation.is_some())] += 1;
            let row = Row {
                image: Subject::Added(Arc::clone(image)),
                tag: tag.clone(),
                containers: images.containers(image),
                evaluation,
                failure,
                policy: policy.name.clone(),
            };
            output.push(&row).await?;
        }
    }
    for image in &images.not_added {
        counts[0] += 1;
        let row = Row {
            image: Subject::NotAdded(image.clone()),
            tag: image.name.clone(),
            containers: Cell::Count(image.container_count),
            evaluation: None,
            failure: None,
            policy: policy.name.clone(),
        };
        output.push(&row).await?;
    }
    let [without, with] = counts;
    let has_sources = images.all.iter().any(|image| image.source.is_some());
    let kind = if has_sources { "Tags, sources and SBOMs" } else { "Tags" };
    Ok(vec![format!("{kind} with a verdict: {with}. Without a verdict yet: {without}.")])
}
