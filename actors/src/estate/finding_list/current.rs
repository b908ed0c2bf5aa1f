//! Decides which sources and uploaded SBOMs are current.

use kedge_model::line::ParsedTag;
use kedge_model::source::{Build, Source};
use kedge_version::Scheme;
use std::cmp::Ordering;
use std::collections::{BTreeSet, HashMap};

const MAIN_BRANCHES: [&str; 2] = ["main", "master"];

fn by_name(sources: &[Source]) -> impl Iterator<Item = Vec<&Source>> {
    let mut by_name: HashMap<_, Vec<&Source>> = HashMap::new();
    for source in sources {
        by_name.entry((&source.name.host, &source.name.repository)).or_default().push(source);
    }
    by_name.into_values()
}

/// Returns the IDs of the sources and SBOMs that retention keeps, however old they are.
pub(crate) fn latest_sources(sources: &[Source]) -> BTreeSet<String> {
    by_name(sources).flat_map(latest_versions).cloned().collect()
}

/// Returns the IDs of the current sources and SBOMs. Like the tags of an image, the versions of an SBOM
/// stay current unless the account `supersedes` builds.
pub(super) fn current_sources(sources: &[Source], supersedes: bool) -> BTreeSet<String> {
    let mut current = latest_sources(sources);

    for mut versions in by_name(sources) {
        versions.retain(|source| !source.name.is_repository());
        let kept = if supersedes { newest_of_lines(versions) } else { versions };
        current.extend(kept.into_iter().map(|source| source.id.clone()));
    }
    current
}

/// Returns the newest release and the newest pre-release of each line of an SBOM's versions.
fn newest_of_lines(versions: Vec<&Source>) -> Vec<&Source> {
    let mut lines: HashMap<_, Vec<(ParsedTag, &Source)>> = HashMap::new();
    for source in versions {
        let parsed = ParsedTag::new(&source.name.revision);
        let line = parsed.line(true).ok_or(&source.name.revision);
        lines.entry((line, parsed.is_preview())).or_default().push((parsed, source));
    }

    let newest = lines.into_values().filter_map(|line| {
        line.into_iter().max_by(|(a, first), (b, second)| {
            let by_numbers = (&a.version, &a.counters).cmp(&(&b.version, &b.counters));
            by_numbers.then(first.created_at.cmp(&second.created_at))
        })
    });
    newest.map(|(_, source)| source).collect()
}

fn compare_versions(a: &Source, b: &Source) -> Ordering {
    Scheme::Fuzzy.compare(&a.name.revision, &b.name.revision).unwrap_or(Ordering::Equal)
}

/// Returns the IDs of the latest versions of one source or SBOM: the last upload, and the highest
/// version of an SBOM or the last upload from a source's main branch. A later upload of an old
/// release or of a feature branch must not hide the findings of the version in use.
fn latest_versions(mut versions: Vec<&Source>) -> impl Iterator<Item = &String> {
    versions.sort_by_key(|source| (source.last_updated, &source.id));
    let builds = versions.iter().copied().flat_map(|source| &source.builds);
    let branches: Vec<&str> = builds.map(branch_of).filter(|branch| !branch.is_empty()).collect();
    let busiest = busiest_branch(&branches);

    let is_main = |build: &Build| {
        MAIN_BRANCHES.contains(&branch_of(build)) || Some(branch_of(build)) == busiest
    };
    let main = versions.iter().rfind(|source| source.builds.iter().any(is_main));
    let sboms = versions.iter().filter(|source| !source.name.is_repository());
    let highest = sboms.max_by(|a, b| compare_versions(a, b));
    [versions.last(), main, highest]
        .map(Option::<&&Source>::copied)
        .into_iter()
        .flatten()
        .map(|it| &it.id)
}

fn branch_of(build: &Build) -> &str {
    build.branch.strip_prefix("refs/heads/").unwrap_or(&build.branch)
}

/// Guesses the default branch of a source that has none of [`MAIN_BRANCHES`]: the branch with the most
/// uploads, and of those the oldest. `branches` has the branch of each upload, oldest first.
fn busiest_branch<'a>(branches: &[&'a str]) -> Option<&'a str> {
    if branches.iter().any(|branch| MAIN_BRANCHES.contains(branch)) {
        return None;
    }

    let mut counts: HashMap<&str, usize> = HashMap::new();
    for branch in branches {
        *counts.entry(branch).or_default() += 1;
    }

    // Of equal items, `max_by_key` returns the last.
    branches.iter().copied().rev().max_by_key(|branch| counts[branch])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_a_main_branch_the_branch_with_the_most_uploads_counts() {
        assert_eq!(busiest_branch(&["develop", "topic"]), Some("develop"));
        assert_eq!(busiest_branch(&["topic", "trunk", "trunk", "fix"]), Some("trunk"));
        assert_eq!(busiest_branch(&["topic", "topic", "main"]), None);
    }
}
