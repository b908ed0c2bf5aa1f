//! Finds the branch of an uploaded commit. Without it, an unmerged branch would replace the main branch.
//!
//! Sources: the predefined variables of GitHub Actions, GitLab CI, Azure Pipelines, Jenkins, Bitbucket Pipelines,
//! Buildkite and CircleCI.

use crate::commands::scan::revision;
use crate::environment;
use std::path::Path;

/// The variables that name the source branch of a pull request.
const PULL_REQUEST_VARIABLES: [&str; 4] = [
    "GITHUB_HEAD_REF",
    "CI_MERGE_REQUEST_SOURCE_BRANCH_NAME",
    "SYSTEM_PULLREQUEST_SOURCEBRANCH",
    "CHANGE_BRANCH",
];

/// The variables that have a full reference, which may be a tag.
const REFERENCE_VARIABLES: [&str; 2] = ["GITHUB_REF", "BUILD_SOURCEBRANCH"];

const BRANCH_VARIABLES: [&str; 5] =
    ["CI_COMMIT_BRANCH", "BRANCH_NAME", "BITBUCKET_BRANCH", "BUILDKITE_BRANCH", "CIRCLE_BRANCH"];

const HEADS: &str = "refs/heads/";

/// Returns the branch of `commit`. `from` is the uploaded directory or file.
pub(super) fn detect(from: &Path, commit: &str) -> Option<String> {
    let directory = if from.is_dir() { from } else { Path::new(".") };
    let (checkout, _) = revision::checkout(directory, false).ok().flatten()?;

    // A file says nothing about the checkout in which the command happens to run.
    let head = checkout.commit("HEAD").ok().flatten()?;
    if !from.is_dir() && !head.starts_with(commit) {
        return None;
    }

    let reference = checkout.reference("HEAD").ok().flatten();
    let checked_out = reference.and_then(|name| Some(name.strip_prefix(HEADS)?.to_owned()));
    of_pull_request(&environment::get).or(checked_out).or_else(|| of_job(&environment::get))
}

fn of_pull_request(get: &dyn Fn(&str) -> Option<String>) -> Option<String> {
    let name = PULL_REQUEST_VARIABLES.into_iter().find_map(get)?;
    let name = name.trim_start_matches(HEADS);

    // A fork can send a pull request from its own main branch.
    Some(if ["main", "master"].contains(&name) { format!("pull/{name}") } else { name.to_owned() })
}

/// CI systems check out a commit, and not its branch.
fn of_job(get: &dyn Fn(&str) -> Option<String>) -> Option<String> {
    let mut references = REFERENCE_VARIABLES.into_iter().filter_map(get);
    let branch = references.find_map(|name| Some(name.strip_prefix(HEADS)?.to_owned()));

    branch.or_else(|| BRANCH_VARIABLES.into_iter().find_map(get))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn branch(variables: &[(&str, &str)]) -> Option<String> {
        let get = |name: &str| variables.iter().find(|it| it.0 == name).map(|it| it.1.to_owned());
        of_pull_request(&get).or_else(|| of_job(&get))
    }

    #[test]
    fn a_job_names_its_branch_but_not_a_tag() {
        assert_eq!(branch(&[("GITHUB_REF", "refs/heads/main")]).as_deref(), Some("main"));
        assert_eq!(branch(&[("CI_COMMIT_BRANCH", "fix/a")]).as_deref(), Some("fix/a"));
        assert_eq!(branch(&[("GITHUB_REF", "refs/tags/v1")]), None);
    }

    #[test]
    fn a_pull_request_is_never_the_main_branch() {
        let of_fork = [("GITHUB_REF", "refs/pull/7/merge"), ("GITHUB_HEAD_REF", "main")];
        assert_eq!(branch(&of_fork).as_deref(), Some("pull/main"));
    }
}
