//! GitHub Actions that a repository uses: `uses:` in workflows and composite actions.
//!
//! Format: docs.github.com "Workflow syntax", "Metadata syntax". Files are read line by line,
//! skipping block scalars, so that actions are found even if a YAML parser could read only part of
//! the file.
//!
//! An action is named by its repository, as in advisories. The text after `@` is the version,
//! whether it is a tag, a branch or a commit. Dependabot and Renovate write the release of a commit
//! in a comment. If there is such a comment, the release is the version. Local actions (`./here`)
//! and container images (`docker://`) are skipped.

use super::listing::Listing;
use super::places::components;
use super::{CatalogResult, Cataloger, CatalogerInput, Reads, Want, blank};
use crate::limits::MANIFEST_BYTES_MAX;
use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::problem::ProblemSeverity;
use kedge_artifact::purl::{PurlParts, build};
use std::collections::HashSet;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "github-actions",
    about: "GitHub Actions in use: .github/workflows/*.yml, .github/actions/**/action.yml",
    reads: Reads::Declared,
    version: 2,
    endings: &[".yml", ".yaml"],
    wants,
    catalog,
};

const MALFORMED: &str = "github_actions_malformed";

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let Some(stem) = path.strip_suffix(".yml").or_else(|| path.strip_suffix(".yaml")) else {
        return Want::No;
    };
    let mut above = components(stem);
    let action = above.next() == Some("action");
    let workflow = above.next() == Some("workflows") && above.next() == Some(".github");
    let at = if action { path.find(".github/actions/") } else { None };
    let action = at.is_some_and(|at| at == 0 || path[..at].ends_with('/'));
    if workflow || action { Want::Whole { bytes_max: MANIFEST_BYTES_MAX } } else { Want::No }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content = String::from_utf8_lossy(file.bytes);
    let mut list = Listing::new(file.path, MALFORMED);
    let mut seen = HashSet::new();
    for scalar in uses(&content) {
        let value = plain(scalar);
        let local = value.starts_with("./") || value.starts_with("docker://");
        // Expressions are evaluated only when the workflow runs.
        if value.is_empty() || local || value.contains("${{") {
            continue;
        }
        // All actions from one repository form one package.
        match action(value, release_in_comment(scalar)) {
            Some(package) if !seen.insert(package.purl.clone()) => {}
            package => {
                list.add(package);
            }
        }
    }
    let mut found = list.finish();
    // Actions are not installed software, so an unrecognized reference is only a remark.
    let odd = found.problems.iter_mut().filter(|problem| problem.code == MALFORMED);
    odd.for_each(|problem| problem.severity = ProblemSeverity::Info);
    found
}

/// Yields the raw values, with quotes and comments, of all `uses:` keys outside block scalars.
fn uses(content: &str) -> impl Iterator<Item = &str> {
    // Indentation of the key whose block scalar is being skipped.
    let mut scalar: Option<usize> = None;
    content.lines().filter_map(move |line| {
        let body = line.trim_start_matches([' ', '\t']);
        let indent = line.len() - body.len();
        if body.trim().is_empty() || scalar.is_some_and(|key| indent > key) {
            return None;
        }
        scalar = None;
        // List dashes before a key add to its indentation.
        let key = body.trim_start_matches(['-', ' ']);
        let indent = indent + (body.len() - key.len());
        if starts_block(key) {
            scalar = Some(indent);
            return None;
        }
        let value = key.strip_prefix("uses:")?;
        value.starts_with([' ', '\t']).then(|| value.trim())
    })
}

/// Returns true for lines such as `key: |`, `key: >-` and `key: |2 # comment`.
fn starts_block(line: &str) -> bool {
    let line = line.split(" #").next().unwrap_or(line).trim_end();
    let Some((_, value)) = line.rsplit_once(": ") else { return false };
    let mut marks = value.trim().chars();
    matches!(marks.next(), Some('|' | '>'))
        && marks.all(|c| c.is_ascii_digit() || matches!(c, '+' | '-'))
}

/// Strips the quotes and comment from a scalar.
fn plain(value: &str) -> &str {
    match value.chars().next() {
        Some(quote @ ('"' | '\'')) => value[1..].split(quote).next().unwrap_or(""),
        _ => value.split(" #").next().unwrap_or("").trim_end(),
    }
}

/// Returns the release of `# v1.2.3`, `# tag=v1.2.3` or `# pin@v1.2.3`.
fn release_in_comment(scalar: &str) -> Option<&str> {
    let word = scalar.split_once(" #")?.1.split_whitespace().next()?;
    let release = word.rsplit(['=', '@']).next()?;
    let numbers: Vec<&str> = release.strip_prefix('v').unwrap_or(release).split('.').collect();
    (numbers.len() == 3 && numbers.iter().all(|it| it.parse::<u32>().is_ok())).then_some(release)
}

/// Parses `owner/repository@ref` or `owner/repository/path@ref`.
fn action(value: &str, release: Option<&str>) -> Option<Package> {
    let (place, reference) = value.split_once('@')?;
    let is_commit = reference.len() == 40 && reference.bytes().all(|b| b.is_ascii_hexdigit());
    let (version, commit) = match release {
        Some(release) if is_commit => (release, reference),
        _ => (reference, ""),
    };
    let mut parts = place.split('/');
    let (owner, repository) = (parts.next()?, parts.next()?);
    let usable = |part: &str| {
        !part.is_empty() && part.bytes().all(|b| b.is_ascii_alphanumeric() || b"._-".contains(&b))
    };
    if !usable(owner) || !usable(repository) {
        return None;
    }
    let purl = build(&PurlParts {
        kind: PackageKind::GithubAction.purl_type(),
        namespace: owner,
        name: repository,
        version,
        qualifiers: &[("commit", commit)],
        ..PurlParts::default()
    });
    blank::of_purl(PackageKind::GithubAction, &format!("{owner}/{repository}"), version, purl)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(path: &str, text: &str) -> CatalogResult {
        assert_ne!(wants(path, 0o644, 1), Want::No, "{path}");
        catalog(CatalogerInput { path, bytes: text.as_bytes() })
    }

    #[test]
    fn workflow() {
        let text = include_str!("../testdata/github_actions/ci.yml");
        let found = read(".github/workflows/ci.yml", text);
        let seen: Vec<_> =
            found.packages.iter().map(|p| (p.name.as_str(), p.purl.as_str())).collect();
        assert_eq!(
            seen,
            [
                ("actions/checkout", "pkg:github/actions/checkout@v4"),
                (
                    "Azure/setup-kubectl",
                    "pkg:github/azure/setup-kubectl@15650b3ad78fff148532a140b8a4c821796b2d6e"
                ),
                ("github/codeql-action", "pkg:github/github/codeql-action@v2"),
                ("acme/flows", "pkg:github/acme/flows@release/v1"),
            ]
        );
        assert_eq!(found.problems, []);
    }

    #[test]
    fn a_commit_has_the_release_in_its_comment() {
        let commit = "de0fac2e4500dabe0009e67214ff5f5447ce83dd";
        let released = format!("pkg:github/a/b@v6.0.2?commit={commit}");
        for (rest, purl) in [
            (format!("{commit} # v6.0.2"), released.clone()),
            (format!("{commit} # tag=v6.0.2 zizmor: ignore"), released),
            (format!("{commit} # v6"), format!("pkg:github/a/b@{commit}")),
            ("v5.0.0 # v6.0.2".to_owned(), "pkg:github/a/b@v5.0.0".to_owned()),
        ] {
            let found = read(".github/workflows/x.yml", &format!("- uses: a/b@{rest}"));
            assert_eq!(found.packages[0].purl, purl);
        }
    }

    #[test]
    fn where_actions_are_used() {
        for path in ["a/.github/workflows/x.yaml", ".github/actions/a/b/action.yml"] {
            assert_ne!(wants(path, 0, 1), Want::No, "{path}");
        }
        for path in ["x.yml", "workflows/x.yml", "a.github/actions/b/action.yml", "action.yml"] {
            assert_eq!(wants(path, 0, 1), Want::No, "{path}");
        }
    }

    #[test]
    fn non_action_references_are_skipped() {
        for text in [
            "uses: checkout@v4",
            "uses: actions/checkout",
            "uses: actions/check out@v4",
            "uses: a/b@\u{0}",
            "uses: \"a/b@",
            "uses: /@x",
        ] {
            let found = read(".github/workflows/x.yml", text);
            assert_eq!(found.packages, [], "{text:?}");
            assert_eq!(found.problems[0].code, "github_actions_malformed", "{text:?}");
        }
        for text in ["", "uses:", "uses:a/b@c", "- uses: ./a", "uses: docker://alpine:3", "\u{0}"] {
            assert_eq!(read(".github/workflows/x.yml", text), CatalogResult::default(), "{text:?}");
        }
    }
}
