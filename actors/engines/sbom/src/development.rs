//! Identifies development-only packages from dependency group names and from relationships. A
//! document labels only a project's direct dependencies, so transitive ones have to be derived.

use crate::gather::Edge;
use std::collections::{HashMap, HashSet};

/// Words in the names of groups that are not needed at run time. Any other group, such as `prod` or
/// `server`, may be installed with the application.
const WORDS: [&str; 40] = [
    "bench",
    "benchmark",
    "benchmarks",
    "check",
    "checks",
    "ci",
    "cov",
    "coverage",
    "debug",
    "dev",
    "develop",
    "development",
    "doc",
    "docs",
    "documentation",
    "format",
    "formatting",
    "jupyter",
    "lint",
    "linter",
    "linters",
    "linting",
    "mypy",
    "notebook",
    "notebooks",
    "nox",
    "profiling",
    "qa",
    "quality",
    "style",
    "test",
    "testing",
    "tests",
    "tools",
    "tooling",
    "tox",
    "typecheck",
    "types",
    "typing",
    "typings",
];

/// Names of such groups whose words also occur in other names.
const NAMES: [&str; 3] = ["github-actions", "pre-commit", "precommit"];

/// Returns true if `name` indicates a development group, such as `dev` or `test-integration`.
#[must_use]
pub fn is_group(name: &str) -> bool {
    let mut words = name.split(|c: char| !c.is_ascii_alphanumeric());
    let is_running = ["prod", "production", "deploy", "deployment", "server", "runtime"];
    let has = |list: &[&str], word: &str| list.iter().any(|one| word.eq_ignore_ascii_case(one));

    has(&NAMES, name)
        || !words.clone().any(|word| has(&is_running, word)) && words.any(|word| has(&WORDS, word))
}

/// Returns the IDs of packages that are reachable only through development relationships. The
/// search for runtime packages starts at the nodes that nothing depends on, which are the project
/// and standalone packages.
pub(super) fn development_only_ids(edges: &[(String, String, Edge)]) -> HashSet<&str> {
    let labeled: Vec<&str> = ends(edges, Edge::DevelopsWith).map(|(_, to)| to).collect();
    if labeled.is_empty() {
        return HashSet::new();
    }
    let mut needs: HashMap<&str, Vec<&str>> = HashMap::new();
    for (from, to) in ends(edges, Edge::DependsOn) {
        needs.entry(from).or_default().push(to);
    }
    let needed = ends(edges, Edge::DependsOn).map(|(_, to)| to).chain(labeled.iter().copied());
    let needed: HashSet<&str> = needed.collect();
    let starts = needs.keys().copied().filter(|from| !needed.contains(from)).collect();
    let running = reachable(starts, &needs);
    reachable(labeled, &needs).difference(&running).copied().collect()
}

fn ends(edges: &[(String, String, Edge)], wanted: Edge) -> impl Iterator<Item = (&str, &str)> {
    let wanted = edges.iter().filter(move |(_, _, edge)| *edge == wanted);
    wanted.map(|(from, to, _)| (from.as_str(), to.as_str()))
}

fn reachable<'a>(
    mut left: Vec<&'a str>,
    needs: &HashMap<&'a str, Vec<&'a str>>,
) -> HashSet<&'a str> {
    let mut reached = HashSet::new();
    while let Some(id) = left.pop() {
        if reached.insert(id) {
            left.extend(needs.get(id).into_iter().flatten());
        }
    }
    reached
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn development_groups_are_detected_by_name() {
        for name in ["dev", "test", "Docs", "test-integration", "lint_ci", "pre-commit"] {
            assert!(is_group(name), "{name}");
        }
        for name in
            ["main", "prod", "production", "deploy", "server", "gpu", "github", "dev-server", ""]
        {
            assert!(!is_group(name), "{name}");
        }
    }
}
