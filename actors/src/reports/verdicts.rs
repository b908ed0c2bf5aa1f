//! The report of the active policy's verdicts, by tag, source and uploaded SBOM.

use super::output::{Field, Output, Stop, field};
use super::subject::{NOT_ADDED, Subject};
use super::{Images, ReportContext, Reports};
use crate::estate::StoredVerdict;
use crate::estate::finding_list::{
    AssetFilter, AssetReader, AssetSnapshot, AssetState, FingerprintRules, Progress,
};
use crate::reconcile::freshness::AccountInputs;
use crate::runtime::fault::Fault;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::source::Source;
use kedge_policy::Outcome;
use kedge_report::Cell;
use kedge_state::{evaluation, policy};
use kedge_storage::kv::View;
use std::collections::HashMap;
use std::sync::Arc;

struct Evaluation {
    outcome: Outcome,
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
    gaps: Option<String>,
}

impl Row {
    fn of_evaluation(&self, cell: fn(&Evaluation) -> Cell) -> Cell {
        self.evaluation.as_ref().map_or(Cell::Unknown, cell)
    }
}

pub(super) const FIELDS: &[Field<Row>] = &[
    field("image", "Image", 30, |row| Cell::text(row.tag.as_str())),
    field("digest", "Digest", 30, |row| row.image.digest()),
    field("verdict", "Verdict", 8, |row| row.of_evaluation(|it| Cell::text(it.outcome.as_str()))),
    field("status", "Status", 8, |row| row.of_evaluation(|it| Cell::text(status(it.outcome)))),
    field("policy", "Policy", 18, |row| Cell::text(row.policy.as_str())),
    field("evaluated", "Evaluated", 12, |row| row.of_evaluation(|it| Cell::Time(it.at))),
    field("containers", "Containers", 8, |row| row.containers.clone()),
    field("distribution", "Distribution", 10, |row| row.image.distribution()),
    field("note", "Note", 14, |row| match (&row.evaluation, &row.image) {
        (Some(_), _) => row.gaps.as_deref().map_or(Cell::Absent, Cell::text),
        (None, Subject::Report) => Cell::Absent,
        (None, Subject::NotAdded(_)) => Cell::text(NOT_ADDED),
        (None, Subject::Added(image)) if image.content.is_some() => {
            Cell::text(row.failure.as_deref().unwrap_or("not evaluated yet"))
        }
        (None, Subject::Added(image)) => {
            Cell::text(super::findings::no_results_reason(image.state))
        }
    }),
];

const fn status(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Go | Outcome::Warn => "pass",
        Outcome::Incomplete => "incomplete",
        Outcome::Stop => "fail",
    }
}

/// An asset as the list of assets shows it.
struct Listed {
    snapshot: AssetSnapshot,
    /// By name: the outcome, and a note about its gaps.
    verdicts: HashMap<String, (Outcome, Option<String>)>,
}

fn list(reader: &AssetReader<'_>, rules: &FingerprintRules) -> HashMap<Digest, Listed> {
    let states = reader.assets();
    let listed = |(state, snapshot): (&AssetState<'_>, AssetSnapshot)| {
        let describe = |verdict: &StoredVerdict| {
            let note = gap_note(reader, state, verdict);
            (verdict.name.clone(), (state.outcome(Some(verdict)), note))
        };
        let verdicts = state.asset.verdicts.iter().map(describe).collect();
        (state.asset.digest, Listed { snapshot, verdicts })
    };
    states.iter().zip(reader.snapshots(&states, rules)).map(listed).collect()
}

fn gap_note(
    reader: &AssetReader<'_>,
    state: &AssetState<'_>,
    verdict: &StoredVerdict,
) -> Option<String> {
    match state.progress {
        Progress::Checked => {
            let gaps = reader.gaps(state, Some(verdict));
            (!gaps.is_empty()).then(|| format!("incomplete: {}", gaps.join(", ")))
        }
        Progress::Failed(error) => Some(format!("incomplete: {error}")),
        Progress::Matching if !reader.has_data => Some("incomplete: no vulnerability data".into()),
        Progress::Analyzing | Progress::Matching => Some("gaps are not known yet".into()),
    }
}

/// Returns the stored verdict of an image under a tag, and a note.
async fn image_verdict(
    reports: &Reports,
    (current, policy): (&AccountInputs, &str),
    listed: &Listed,
    tag: &str,
) -> Result<Option<(Evaluation, Option<String>)>, Fault> {
    let Some((outcome, note)) = listed.verdicts.get(tag).cloned() else { return Ok(None) };
    let digest = &listed.snapshot.asset.digest;
    let read = |view: &dyn View| evaluation::latest(view, current.account(), digest, tag, policy);
    let Some(row) = reports.shared.handle.read(read)? else { return Ok(None) };

    let is_outdated = reports.evaluator.is_outdated(current, &listed.snapshot, &[tag.into()]).await;
    let note = note.or_else(|| is_outdated.then(|| "outdated: an input has changed".to_owned()));
    Ok(Some((Evaluation { outcome, at: row.at }, note)))
}

async fn source_verdict(
    reports: &Reports,
    source: &Source,
) -> Result<(Evaluation, Option<String>), Fault> {
    let detail = reports.evaluator.evaluate_source(source, None).await?.detail;
    let gaps: Vec<String> = detail.not_checked().into_iter().map(|gap| gap.message).collect();
    let note = (!gaps.is_empty()).then(|| format!("incomplete: {}", gaps.join(", ")));
    Ok((Evaluation { outcome: detail.outcome(), at: detail.evaluated_at }, note))
}

pub(super) async fn write(
    (reports, order): (&Reports, &ReportContext),
    images: &Images,
    output: &mut Output<Row>,
) -> Result<Vec<String>, Stop> {
    let (account, shared) = (&order.account, &reports.shared);
    let policy = shared.handle.read(|view| policy::active(view, account))?;
    let Some((policy, current)) = policy.zip(reports.evaluator.account_inputs(account).await?)
    else {
        return Ok(vec!["No policy is active, so there are no verdicts.".to_owned()]);
    };
    let among = Some(images.all.iter().map(|image| image.digest).collect());
    let assets = AssetFilter { include_older: true, among, ..AssetFilter::default() };
    let rules = current.fingerprint_rules();
    let listed = reports.estate.read_assets(account, assets, move |it| list(it, &rules)).await?;

    let (mut counts, mut incomplete) = ([0_u64; 2], 0);
    for image in &images.all {
        let own = [image.name()];
        // Use the digest for an image without tags.
        let tags = if image.tags.is_empty() { own.as_slice() } else { image.tags.as_slice() };
        for tag in tags {
            let (verdict, failure) = match (&image.source, listed.get(&image.digest)) {
                (Some(source), _) => match source_verdict(reports, source).await {
                    Ok(verdict) => (Some(verdict), None),
                    Err(fault) => (None, Some(format!("cannot be evaluated: {}", fault.message))),
                },
                (None, Some(listed)) => {
                    (image_verdict(reports, (&current, &policy.id), listed, tag).await?, None)
                }
                (None, None) => (None, None),
            };
            let (evaluation, gaps) = verdict.unzip();
            let gaps = gaps.flatten();

            counts[usize::from(evaluation.is_some())] += 1;
            let outcome = evaluation.as_ref().map(|evaluation| evaluation.outcome);
            incomplete += u64::from(outcome == Some(Outcome::Incomplete));
            let row = Row {
                image: Subject::Added(Arc::clone(image)),
                tag: tag.clone(),
                containers: images.containers(image),
                evaluation,
                failure,
                gaps,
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
            gaps: None,
            policy: policy.name.clone(),
        };
        output.push(&row).await?;
    }
    let [without, with] = counts;
    let has_sources = images.all.iter().any(|image| image.source.is_some());
    let kind = if has_sources { "Tags, sources and SBOMs" } else { "Tags" };
    let mut notes =
        vec![format!("{kind} with a verdict: {with}. Without a verdict yet: {without}.")];
    if incomplete > 0 {
        notes.push(format!("Not blocked, but not checked completely: {incomplete}."));
    }
    Ok(notes)
}
