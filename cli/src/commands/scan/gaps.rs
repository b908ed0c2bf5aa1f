//! The gaps of a scan: those that depend on its flags, and those that its gate may pass with.

use super::data::{Advisories, Query};
use super::ignore::IgnoreFile;
use super::target::Content;
use kedge_artifact::advisory::FixState;
use kedge_artifact::enrichment::KEV_MISSING;
use kedge_artifact::extras::{State, analyzer};
use kedge_artifact::finding::Matches;
use kedge_artifact::not_checked::{NotChecked, not_checked};
use kedge_artifact::problem::Problem;
use kedge_assess::Rating;
use kedge_catalogers::{DEVELOPMENT_NOT_READ, DEVELOPMENT_VERSION_NOT_EXACT, VERSION_NOT_EXACT};
use kedge_feeds::dataset::Dataset;
use kedge_policy::Evaluation;
use std::collections::BTreeSet;

pub(crate) struct Gap {
    pub(super) problem: Problem,
    /// Why a gate may pass with this gap.
    pub(super) excuse: Option<String>,
}

pub(crate) struct Gaps {
    /// One entry per kind, with or without an excuse.
    pub(super) all: Vec<NotChecked>,
    pub(super) each: Vec<Gap>,
    /// The kinds that only the policy evaluation has.
    pub(super) of_policy: Vec<NotChecked>,
}

pub(super) fn problems<'a>(
    matches: &'a Matches,
    content: &'a Content,
) -> impl Iterator<Item = &'a Problem> {
    matches.problems.iter().chain(&content.sbom.problems).chain(&content.notes)
}

impl Gaps {
    /// `unchanged` has the gaps that the baseline has too.
    pub(super) fn new<'a>(
        problems: impl Iterator<Item = &'a Problem>,
        policy: Option<&Evaluation>,
        files: &[IgnoreFile],
        unchanged: &[&Problem],
    ) -> Self {
        let gaps: BTreeSet<&Problem> = problems.filter(|problem| problem.is_gap()).collect();
        let unchanged: BTreeSet<&Problem> = unchanged.iter().copied().collect();
        let mut all = not_checked(gaps.iter().copied());

        // The evaluation repeats the gaps of the vulnerability data.
        let mut of_policy = policy.map(Evaluation::not_checked).unwrap_or_default();
        of_policy.retain(|gap| all.iter().all(|known| known.code != gap.code));

        let with_excuse = |problem: &Problem| {
            let accepted = files.iter().find_map(|file| file.excuse(problem));
            let in_baseline =
                || unchanged.contains(problem).then(|| "also in the baseline".to_owned());
            Gap { problem: problem.clone(), excuse: accepted.or_else(in_baseline) }
        };
        let mut each: Vec<Gap> = gaps.into_iter().map(with_excuse).collect();
        each.sort_by_key(|gap| all.iter().position(|kind| kind.code == gap.problem.code));

        all.extend(of_policy.iter().cloned());
        Self { all, each, of_policy }
    }

    pub(super) fn open_problems(&self) -> impl Iterator<Item = &Problem> {
        self.each.iter().filter(|gap| gap.excuse.is_none()).map(|gap| &gap.problem)
    }

    /// Returns true if there are gaps with this code, and each has an excuse.
    pub(super) fn excuses(&self, code: &str) -> bool {
        let mut gaps = self.each.iter().filter(|gap| gap.problem.code == code).peekable();
        gaps.peek().is_some() && gaps.all(|gap| gap.excuse.is_some())
    }
}

/// Returns the gaps that only matter with the given flags.
pub(super) fn of_query(
    query: &Query<'_>,
    matches: &Matches,
    advisories: &Advisories<'_>,
) -> Vec<Problem> {
    let Query { args, content, .. } = *query;
    let dataset = &*advisories.dataset;
    let threshold = args.gate().threshold;

    let mut gaps = Vec::from_iter(super::age::gap(query, advisories, matches));
    if query.criteria().reads_fix_states() {
        gaps.extend(fix_states_missing(matches, dataset));
    }
    if threshold.needs_kev(matches.findings.iter().map(Rating::from))
        && dataset.kev_entries().is_empty()
    {
        let what = "CISA KEV data is missing (feed kev); download it with 'kedgectl db update', from a mirror that has it";
        gaps.push(Problem::error(KEV_MISSING, "", what));
    }
    if threshold.is_set() {
        gaps.extend(content.sbom.nothing_to_check());
    }
    if args.fail_on_secrets {
        gaps.extend(secrets_not_searched(content));
    }
    if args.dev {
        gaps.extend(development_gaps(content));
    }
    gaps.extend(super::unidentified::gaps(query, matches));
    gaps
}

/// Returns a gap if an unfixed finding comes from the file for one Ubuntu release.
fn fix_states_missing(matches: &Matches, dataset: &Dataset) -> Option<Problem> {
    let mut unfixed = matches.findings.iter().filter(|it| it.fix.state == FixState::NotFixed);
    let finding = unfixed.find(|it| dataset.manifest().has_only_ubuntu_summary(&it.scope))?;

    let what = "the database has only Ubuntu's file for this release, which does not show whether a \
                fix is planned; download the archives with 'kedgectl db update'";
    Some(Problem::error("feed_missing", finding.scope.label(), what))
}

/// Returns a gap if the secret scan did not cover every file.
fn secrets_not_searched(content: &Content) -> Option<Problem> {
    let gap = |what| Some(Problem::error("secrets_not_searched", "", what));
    let Some(analysis) = &content.analysis else {
        return gap("an SBOM has no files to scan for secrets");
    };
    match analysis.analysis.extras.state(analyzer::SECRETS) {
        State::Done => None,
        State::Partial => {
            gap("some files were not scanned for secrets because of size or count limits")
        }
        State::Off | State::NotRun => gap("the secret scan did not run"),
    }
}

/// Returns the remarks that become gaps with `--dev`.
fn development_gaps(content: &Content) -> Vec<Problem> {
    let gaps = content.sbom.problems.iter().filter_map(|remark| {
        let code = match remark.code.as_str() {
            DEVELOPMENT_VERSION_NOT_EXACT => VERSION_NOT_EXACT,
            DEVELOPMENT_NOT_READ => DEVELOPMENT_NOT_READ,
            _ => return None,
        };
        Some(Problem::degraded(code, &*remark.place, &*remark.message))
    });
    gaps.collect()
}
