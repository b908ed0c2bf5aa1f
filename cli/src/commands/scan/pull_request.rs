//! `--baseline auto`: finds the state that a pull request or a branch is based on.
//!
//! Sources: the predefined variables of GitHub Actions, GitLab CI, Azure Pipelines, Jenkins, Bitbucket Pipelines and
//! Buildkite, and GitHub's payloads for `pull_request` and `merge_group`.

use crate::exit::Failure;
use crate::{environment, input};
use kedge_artifact::reference::Reference;
use kedge_source::Checkout;
use serde_json::Value;
use std::path::Path;

/// The variables that name the target branch of a pull request, and that are unset in other jobs.
const TARGET_BRANCH_VARIABLES: [&str; 7] = [
    "GITHUB_BASE_REF",
    "CI_MERGE_REQUEST_TARGET_BRANCH_NAME",
    "CI_EXTERNAL_PULL_REQUEST_TARGET_BRANCH_NAME",
    "SYSTEM_PULLREQUEST_TARGETBRANCH",
    "CHANGE_TARGET",
    "BITBUCKET_PR_DESTINATION_BRANCH",
    "BUILDKITE_PULL_REQUEST_BASE_BRANCH",
];

const DEFAULT_BRANCHES: [&str; 5] = [
    "refs/remotes/origin/HEAD",
    "refs/remotes/origin/main",
    "refs/remotes/origin/master",
    "refs/heads/main",
    "refs/heads/master",
];

/// A baseline, or the reason why there is none.
pub(super) type Base<T> = Result<T, &'static str>;

const NOT_A_PULL_REQUEST: &str = "this job is not for a pull request";

/// What the CI system states about its job.
#[derive(Debug, Default, PartialEq, Eq)]
struct Job {
    /// The commit that the job was started for.
    commit: Option<String>,
    /// The commit that `commit` is based on.
    base: Option<String>,
    /// True if `commit` is a test merge. Its first parent can be newer than `base`.
    is_test_merge: bool,
    target_branch: Option<String>,
}

impl Job {
    fn read(get: &dyn Fn(&str) -> Option<String>, event: &Value) -> Self {
        let text =
            |pointer: &str| event.pointer(pointer).and_then(Value::as_str).map(str::to_owned);
        let is_gitlab_merge =
            get("CI_MERGE_REQUEST_EVENT_TYPE").is_some_and(|kind| kind != "detached");
        let is_pull_merge = ["GITHUB_REF", "BUILD_SOURCEBRANCH"]
            .into_iter()
            .filter_map(get)
            .any(|name| name.starts_with("refs/pull/") && name.ends_with("/merge"));

        let of_gitlab = if is_gitlab_merge {
            "CI_MERGE_REQUEST_TARGET_BRANCH_SHA"
        } else {
            "CI_MERGE_REQUEST_DIFF_BASE_SHA"
        };
        let of_pull_request = text("/pull_request/base/sha").filter(|_| is_pull_merge);
        let branch = TARGET_BRANCH_VARIABLES
            .into_iter()
            .find_map(get)
            .or_else(|| text("/merge_group/base_ref"));

        Self {
            commit: ["GITHUB_SHA", "CI_COMMIT_SHA", "BUILD_SOURCEVERSION"]
                .into_iter()
                .find_map(get),
            base: text("/merge_group/base_sha").or(of_pull_request).or_else(|| get(of_gitlab)),
            is_test_merge: is_gitlab_merge || is_pull_merge,
            target_branch: branch.map(|name| name.trim_start_matches("refs/heads/").to_owned()),
        }
    }

    fn current() -> Result<Self, Failure> {
        let path = environment::get("GITHUB_EVENT_PATH");
        let event: Option<Value> = input::optional_json(path.as_deref().map(Path::new))?;
        Ok(Self::read(&environment::get, &event.unwrap_or_default()))
    }
}

/// Returns the commit that the checkout is based on.
pub(super) fn commit(checkout: &Checkout) -> Result<Base<String>, Failure> {
    let Some(head) = checkout.commit("HEAD")? else {
        return Ok(Err("the repository has no commit"));
    };
    let job = Job::current()?;

    let Some(branch) = job.target_branch else {
        return if environment::is_ci() {
            Ok(Err(NOT_A_PULL_REQUEST))
        } else {
            of_local_branch(checkout)
        };
    };

    // A job can check out another commit than its own, such as the head of the pull request.
    let is_own_commit = job.commit.as_ref() == Some(&head);
    let parents = checkout.parents()?;
    let stated = match parents.as_slice() {
        _ if !is_own_commit => None,
        [first, _] if job.is_test_merge => Some(first.clone()),
        _ => job.base,
    };

    let found = match &stated {
        Some(commit) => checkout.commit(commit)?,
        None => checkout.merge_base_with_remote(&branch)?,
    };
    let missing = || {
        let failure = Failure::error(format!(
            "the checkout lacks the commit that it has in common with {branch}"
        ));
        failure.hint("clone with the whole history and all branches")
    };

    // With `pull_request_target`, the default checkout is the target branch itself.
    let found = found.ok_or_else(missing)?;
    Ok(if found == head {
        Err("the checkout has no commit that its target branch lacks")
    } else {
        Ok(found)
    })
}

fn of_local_branch(checkout: &Checkout) -> Result<Base<String>, Failure> {
    let Some(current) = checkout.reference("HEAD")? else {
        return Ok(Err("no branch is checked out"));
    };

    for name in DEFAULT_BRANCHES {
        let Some(default) = checkout.reference(name)? else { continue };
        let short = |name: &str| {
            name.replacen("refs/remotes/origin/", "", 1).replacen("refs/heads/", "", 1)
        };
        if short(&default) == short(&current) {
            return Ok(Err("this is the default branch"));
        }
        return Ok(checkout
            .merge_base(&default)?
            .ok_or("the branch has no commit in common with the default branch"));
    }
    Ok(Err("the repository has no default branch"))
}

/// Returns the image of the base commit, if the tag of the scanned image contains the job's commit.
pub(super) fn image(scanned: &Reference) -> Result<Base<Reference>, Failure> {
    let Job { commit: Some(commit), base: Some(base), .. } = Job::current()? else {
        return Ok(Err(NOT_A_PULL_REQUEST));
    };

    // GitLab's short form has eight characters, and Git's has seven.
    let tag = scanned.tag.as_deref().unwrap_or_default();
    let replaced = [commit.len(), 8, 7].into_iter().find_map(|length| {
        let own = commit.get(..length).filter(|own| tag.contains(own))?;
        format!(
            "{}/{}:{}",
            scanned.registry,
            scanned.repository,
            tag.replace(own, base.get(..length)?)
        )
        .parse()
        .ok()
    });
    Ok(replaced.ok_or("the image's tag does not contain the job's commit"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn job(variables: &str, event: &Value) -> Job {
        let get = |name: &str| {
            let mut pairs = variables.split(' ').filter_map(|pair| pair.split_once('='));
            pairs.find(|(known, _)| *known == name).map(|(_, value)| value.to_owned())
        };
        Job::read(&get, event)
    }

    #[test]
    fn a_merge_queue_is_based_on_the_previous_entry() {
        let event = json!({"merge_group": {"base_sha": "b", "base_ref": "refs/heads/main"}});
        let job = job("GITHUB_SHA=h GITHUB_REF=refs/heads/gh-readonly-queue/main/pr-1", &event);

        assert_eq!(job.base.as_deref(), Some("b"));
        assert_eq!(job.target_branch.as_deref(), Some("main"));
        assert!(!job.is_test_merge);
    }

    #[test]
    fn gitlab_states_the_base_by_the_kind_of_pipeline() {
        let common = "CI_MERGE_REQUEST_DIFF_BASE_SHA=fork CI_MERGE_REQUEST_TARGET_BRANCH_SHA=tip";

        for (kind, base) in [("detached", "fork"), ("merged_result", "tip"), ("merge_train", "tip")]
        {
            let job = job(&format!("{common} CI_MERGE_REQUEST_EVENT_TYPE={kind}"), &Value::Null);
            assert_eq!(job.base.as_deref(), Some(base), "{kind}");
        }
    }
}
