//! Gaps: the single definition of "not checked" for gates, tables, APIs and reports.
//!
//! A gap is anything that could contain vulnerable packages but was not read, parsed or matched.
//! The severity of a [`Problem`] decides: `degraded` and `error` are gaps, and `info` is not.

use crate::problem::{Problem, ProblemSeverity};
use crate::sbom::Sbom;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The codes of gaps that leave a whole distribution or ecosystem unchecked.
pub const MAJOR_GAP_CODES: [&str; 4] = [
    "advisory_data_missing",
    "distro_unknown",
    "package_database_missing",
    "package_database_not_read",
];

/// The code of the gap for a gate that has no package or no asset to check.
pub const NOTHING_TO_CHECK: &str = "nothing_to_check";

/// Locations listed per kind of gap. The rest are only counted.
const PLACES_MAX: usize = 10;

/// Locations or messages included in the text of one kind of gap.
const SHOWN_MAX: usize = 3;

/// Problem codes that had a misleading severity in results from the first release. The flag is true
/// if the code is a gap. Current results have the correct severity.
const LEGACY_GAP_OVERRIDES: [(&str, bool); 27] = [
    ("alpm_files_malformed", false),
    ("binaries_not_matched", false),
    ("creation_missing", false),
    ("creators_missing", false),
    ("data_license_invalid", false),
    ("document_id_invalid", false),
    ("file_list_cut", false),
    ("gguf_header_malformed", false),
    ("github_actions_malformed", false),
    ("homebrew_receipt_malformed", false),
    ("id_repeated", false),
    ("java_duplicate_member", false),
    ("kernel_module_not_read", false),
    ("link_cycle", false),
    ("name_missing", false),
    ("namespace_invalid", false),
    ("needs_cut", false),
    ("nix_too_many_references", false),
    ("package_database_elsewhere", true),
    ("reference_dangling", false),
    ("relationships_cut", false),
    ("rpm_file_list", false),
    ("safetensors_header_malformed", false),
    ("serial_number_invalid", false),
    ("spec_version_invalid", false),
    ("timestamp_invalid", false),
    ("version_not_exact", true),
];

/// One kind of gap.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NotChecked {
    pub code: String,
    /// One line that states what was not checked, where and why.
    pub message: String,
    pub count: usize,
    /// The first locations.
    pub places: Vec<String>,
}

impl fmt::Display for NotChecked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.message, self.code)
    }
}

impl Problem {
    #[must_use]
    pub fn is_gap(&self) -> bool {
        match LEGACY_GAP_OVERRIDES.binary_search_by(|(code, _)| (*code).cmp(&self.code)) {
            Ok(at) => LEGACY_GAP_OVERRIDES[at].1,
            Err(_) => self.severity != ProblemSeverity::Info,
        }
    }
}

impl Sbom {
    /// Returns a gap if nothing was found, and no other gap explains that. A project without
    /// dependencies was checked.
    #[must_use]
    pub fn nothing_to_check(&self) -> Option<Problem> {
        let is_empty = self.packages.is_empty() && self.projects.is_empty();
        let what =
            "no packages were found; check that this is the intended target, or accept the gap";

        (is_empty && !self.problems.iter().any(Problem::is_gap))
            .then(|| Problem::error(NOTHING_TO_CHECK, "", what))
    }
}

/// Groups the gaps by code, most severe first. An empty result means that everything was checked.
pub fn not_checked<'a>(problems: impl IntoIterator<Item = &'a Problem>) -> Vec<NotChecked> {
    let mut gaps: Vec<&Problem> = problems.into_iter().filter(|problem| problem.is_gap()).collect();
    gaps.sort();
    gaps.dedup();
    let mut kinds: Vec<&[&Problem]> = gaps.chunk_by(|a, b| a.code == b.code).collect();
    kinds.sort_by_key(|kind| std::cmp::Reverse(kind.iter().map(|problem| problem.severity).max()));
    kinds.into_iter().map(of_one_kind).collect()
}

fn of_one_kind(kind: &[&Problem]) -> NotChecked {
    let first = kind[0];
    let alike = kind.iter().all(|problem| problem.message == first.message);
    let message = match alike && kind.len() > 1 {
        true => {
            let places = kind.iter().map(|problem| problem.place.clone());
            format!("{}: {}", first.message, listed(places, ", "))
        }
        false => listed(kind.iter().map(|problem| with_place(problem)), "; "),
    };
    let places = kind.iter().map(|problem| &problem.place).filter(|place| !place.is_empty());
    let mut places: Vec<String> = places.cloned().collect();
    places.dedup();
    places.truncate(PLACES_MAX);
    NotChecked { code: first.code.clone(), message, count: kind.len(), places }
}

fn with_place(problem: &Problem) -> String {
    let Problem { place, message, .. } = problem;
    match place.is_empty() || message.contains(place.as_str()) {
        true => message.clone(),
        false => format!("{place}: {message}"),
    }
}

/// Joins the first texts and counts the rest.
fn listed(mut texts: impl ExactSizeIterator<Item = String>, between: &str) -> String {
    let more = texts.len().saturating_sub(SHOWN_MAX);
    let shown: Vec<String> = texts.by_ref().take(SHOWN_MAX).collect();
    let shown = shown.join(between);
    if more > 0 { format!("{shown} and {more} more") } else { shown }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(problems: &[Problem]) -> Vec<String> {
        not_checked(problems).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn only_degraded_and_error_problems_are_gaps() {
        let problems = [
            Problem::info("no_os_packages", "", "no OS packages found"),
            Problem::degraded("npm_lock_malformed", "/package-lock.json", "line 3: no key"),
            Problem::error("advisory_data_missing", "debian:12", "no advisory data for debian:12"),
        ];
        assert_eq!(
            lines(&problems),
            [
                "no advisory data for debian:12 (advisory_data_missing)",
                "/package-lock.json: line 3: no key (npm_lock_malformed)",
            ]
        );
        assert!(not_checked(&problems[..1]).is_empty());
    }

    #[test]
    fn five_hundred_of_a_kind_are_one_line() {
        let jar = |index: usize| {
            Problem::degraded("java_group_unknown", format!("/{index:03}.jar"), "no group id")
        };
        let problems: Vec<Problem> = (0..500).map(jar).collect();
        let found = not_checked(&problems);
        assert_eq!(found.len(), 1);
        assert_eq!((found[0].count, found[0].places.len()), (500, PLACES_MAX));
        assert_eq!(found[0].message, "no group id: /000.jar, /001.jar, /002.jar and 497 more");
        let two = [
            Problem::degraded("x_malformed", "/a", "line 1"),
            Problem::degraded("x_malformed", "/b", "line 2"),
        ];
        assert_eq!(lines(&two), ["/a: line 1; /b: line 2 (x_malformed)"]);
    }

    /// The first release gave these codes the wrong severity.
    #[test]
    fn first_release_results_have_the_same_gaps() {
        assert!(LEGACY_GAP_OVERRIDES.is_sorted_by(|a, b| a.0 < b.0));
        assert!(Problem::info("version_not_exact", "/requirements.txt", "").is_gap());
        assert!(!Problem::degraded("needs_cut", "/var/lib/dpkg/status", "").is_gap());
    }
}
