//! Selects the smallest set of changes that removes every removable blocker.
//!
//! A finding belongs to one change, so a change that fixes a blocking finding is required. Rules
//! that name no finding, such as a package denylist, are handled by evaluating subsets of the other
//! changes with QuickXplain (Junker, AAAI 2004).

use crate::gate::Assessment;
use crate::input::Checks;
use crate::limits::EVALUATIONS_MAX;
use crate::scenario::Scenario;

pub(crate) struct Required<'a> {
    /// Indexes of the scenario's changes.
    pub(crate) changes: Vec<usize>,
    pub(crate) assessment: Assessment<'a>,
    /// False if the limit on evaluations was reached.
    pub(crate) is_smallest: bool,
}

/// The assessments that the selection starts from.
pub(crate) struct Assessments<'a> {
    pub(crate) now: Assessment<'a>,
    /// After only the change of the base image.
    pub(crate) rebased: Option<Assessment<'a>>,
    pub(crate) all: Assessment<'a>,
}

impl<'a> Assessments<'a> {
    pub(crate) fn of(scenario: &Scenario<'_>, checks: &Checks<'a>) -> Self {
        let assess = |selection: &[usize]| Assessment::of(&scenario.apply(selection), checks);
        let all: Vec<usize> = (0..scenario.changes.len()).collect();
        Self {
            now: assess(&[]),
            rebased: scenario.rebased.map(|_| assess(&[0])),
            all: assess(&all),
        }
    }

    /// Returns the assessment that contains the findings that a change fixes.
    pub(crate) fn before(&self, needs_base: bool) -> &Assessment<'a> {
        self.rebased.as_ref().filter(|_| needs_base).unwrap_or(&self.now)
    }
}

pub(crate) fn select<'a>(
    scenario: &Scenario<'_>,
    checks: &Checks<'a>,
    assessments: &Assessments<'a>,
) -> Required<'a> {
    let assess = |selection: &[usize]| Assessment::of(&scenario.apply(selection), checks);
    if !assessments.now.is_blocked() {
        return Required { changes: Vec::new(), assessment: assess(&[]), is_smallest: true };
    }
    let fixes_blocker = |index: &usize| {
        let change = &scenario.changes[*index];
        let before = assessments.before(change.needs_base);
        change.fixed().iter().any(|finding| before.surely_blocks(finding))
    };
    let (mut changes, mut others): (Vec<_>, Vec<_>) =
        (0..scenario.changes.len()).partition(fixes_blocker);
    if !changes.contains(&0) {
        // The blockers of a new base matter only if that base is needed.
        others.extend(changes.extract_if(.., |index| scenario.changes[*index].needs_base));
    }
    let assessment = assess(&changes);
    if assessment.is_as_good_as(&assessments.all) {
        return Required { changes, assessment, is_smallest: true };
    }
    let mut evaluation_count = 0;
    let mut suffices = |selection: &[usize]| {
        evaluation_count += 1;
        evaluation_count <= EVALUATIONS_MAX && assess(selection).is_as_good_as(&assessments.all)
    };
    changes.extend(quick_xplain(&changes, &others, &mut suffices));
    let changes = scenario.with_dependencies(&changes);
    let assessment = assess(&changes);
    Required { changes, assessment, is_smallest: evaluation_count <= EVALUATIONS_MAX }
}

/// Returns a minimal part of `candidates` that suffices together with `chosen`. `chosen` alone must
/// not suffice, and `chosen` with all candidates must.
fn quick_xplain(
    chosen: &[usize],
    candidates: &[usize],
    suffices: &mut dyn FnMut(&[usize]) -> bool,
) -> Vec<usize> {
    if candidates.len() <= 1 {
        return candidates.to_vec();
    }
    let mut needed = |assumed: &[usize], rest: &[usize]| {
        let chosen = [chosen, assumed].concat();
        if !assumed.is_empty() && suffices(&chosen) {
            return Vec::new();
        }
        quick_xplain(&chosen, rest, suffices)
    };
    let (first, second) = candidates.split_at(candidates.len() / 2);
    let from_second = needed(first, second);
    let from_first = needed(&from_second, first);
    [from_first, from_second].concat()
}
