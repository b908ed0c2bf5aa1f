//! The gate `--fail-on-unidentified`.

use super::data::Query;
use super::gaps;
use kedge_artifact::finding::Matches;
use kedge_artifact::problem::{Problem, ProblemSeverity};
use kedge_artifact::unidentified::{Unidentified, UnidentifiedKind, outdated_gap, unidentified};

pub(super) fn parse_kind(text: &str) -> Result<UnidentifiedKind, String> {
    UnidentifiedKind::parse(&text.replace('-', "_"))
        .ok_or_else(|| "use entry-point, executable or package".to_owned())
}

/// Returns the software of the selected kinds that no ignore file accepts.
pub(super) fn rejected<'a>(query: &Query<'a>, matches: &'a Matches) -> Vec<Unidentified<'a>> {
    let mut items = unidentified(gaps::problems(matches, query.content));
    items.retain(|item| item.kind.is_selected_by(&query.args.fail_on_unidentified));
    items.retain(|item| query.ignored.iter().all(|file| file.excuse(item.problem).is_none()));
    items
}

/// Returns the remarks that become gaps, because the gate would pass on an incomplete list.
pub(super) fn gaps(query: &Query<'_>, matches: &Matches) -> Vec<Problem> {
    let kinds = &query.args.fail_on_unidentified;
    let remarks = gaps::problems(matches, query.content).filter(|problem| !problem.is_gap());
    remarks
        .filter(|remark| kinds.iter().any(|kind| kind.is_hidden_by(remark)))
        .map(as_gap)
        .chain(outdated_gap(&query.content.sbom, kinds))
        .collect()
}

pub(super) fn as_gap(remark: &Problem) -> Problem {
    Problem { severity: ProblemSeverity::Degraded, ..remark.clone() }
}
