//! A Git revision as the baseline of a working directory, and what must be read alike on both sides.

use super::pull_request::{self, Base};
use super::reports::repository;
use super::target::is_offline;
use super::{ScanArgs, ignore};
use crate::environment;
use crate::exit::Failure;
use kedge_artifact::problem::Problem;
use kedge_catalogers::evidence::{self, Role};
use kedge_source::{Checkout, Revision};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// Code of the remark about the files that Git ignores.
pub(super) const IGNORED_BY_GIT: &str = "ignored_by_git";

/// Ignored paths that the remark names; the rest are counted.
const PATHS_SHOWN_MAX: usize = 3;

/// Returns the repository that contains a path, and the path in it.
pub(crate) fn checkout(
    path: &Path,
    may_fetch: bool,
) -> Result<Option<(Checkout, PathBuf)>, Failure> {
    let path = path.canonicalize().map_err(|error| Failure::file(path, &error))?;
    let Some(root) = repository::root(&path) else { return Ok(None) };

    let inside = path.strip_prefix(root).unwrap_or(&path).to_owned();
    Ok(Some((Checkout { root: root.to_owned(), may_fetch }, inside)))
}

/// Returns the place of `path` in a revision of its repository.
pub(super) fn find(text: &str, path: &Path, args: &ScanArgs) -> Result<Base<Revision>, Failure> {
    // Fetching uses the repository's configuration, which only a CI job is known to trust.
    let may_fetch = environment::is_ci() && !is_offline(args.offline);
    let Some((checkout, path)) = checkout(path, may_fetch)? else {
        let failure =
            Failure::error("the target is not in a Git repository; for a path, write ./PATH");
        return if text == super::baseline::AUTO {
            Ok(Err("the target is not in a Git repository"))
        } else {
            Err(failure)
        };
    };

    let commit = if text == super::baseline::AUTO {
        pull_request::commit(&checkout)?
    } else {
        Ok(named(text, &checkout)?)
    };
    Ok(commit.map(|commit| Revision { checkout, commit, path }))
}

/// For a branch, returns the commit at which the checkout left it. Later fixes there are not the change's findings.
fn named(text: &str, checkout: &Checkout) -> Result<String, Failure> {
    let Some(commit) = checkout.commit(text)? else {
        let hint =
            "in a shallow clone, fetch the revision first: git fetch --depth=1 origin REVISION";
        return Err(
            Failure::error("there is no such Git revision; for a path, write ./PATH").hint(hint)
        );
    };

    let reference = checkout.reference(text)?.unwrap_or_default();
    let is_branch = reference.starts_with("refs/heads/") || reference.starts_with("refs/remotes/");
    let common = if is_branch { checkout.merge_base(&commit)? } else { None };
    Ok(common.unwrap_or(commit))
}

/// Returns the paths in a directory that Git ignores, relative to it. It is empty if Git ignores the directory
/// itself, because the user has then asked for exactly those files.
pub(crate) fn ignored(checkout: &Checkout, directory: &Path) -> Result<BTreeSet<PathBuf>, Failure> {
    let all = checkout.ignored(directory)?;
    if all.iter().any(|path| directory.starts_with(path)) {
        return Ok(BTreeSet::new());
    }

    // Git also lists a directory in which everything is ignored, beside its contents.
    let inside = all.iter().filter_map(|path| path.strip_prefix(directory).ok());
    let inside: BTreeSet<&Path> = inside.collect();
    let is_outermost =
        |path: &Path| path.ancestors().skip(1).all(|parent| !inside.contains(parent));
    Ok(inside
        .iter()
        .filter(|path| is_outermost(path))
        .map(|path| path.components().collect())
        .collect())
}

/// Returns the paths to leave out of the comparison. An ignored lock file stays, because it resolves a manifest that
/// Git tracks.
pub(super) fn omitted(revision: &Revision) -> Result<BTreeSet<PathBuf>, Failure> {
    let directory = revision.checkout.root.join(&revision.path);
    let is_lock_file = |path: &Path| {
        let path = path.to_string_lossy().replace('\\', "/");
        evidence::find(&path).is_some_and(|found| matches!(found.evidence.role, Role::LockFile(_)))
    };

    let mut omitted = BTreeSet::new();
    for path in ignored(&revision.checkout, &revision.path)? {
        if path.ends_with("obj") {
            let entries = std::fs::read_dir(directory.join(&path)).into_iter().flatten().flatten();
            omitted.extend(entries.map(|entry| path.join(entry.file_name())));
        } else {
            omitted.insert(path);
        }
    }

    omitted.retain(|path| !is_lock_file(path));
    Ok(omitted)
}

pub(super) fn omission_remark(omitted: &BTreeSet<PathBuf>) -> Option<Problem> {
    let shown: Vec<_> =
        omitted.iter().take(PATHS_SHOWN_MAX).map(|path| path.to_string_lossy()).collect();
    let more = match omitted.len() - shown.len() {
        0 => String::new(),
        count => format!(" and {count} more"),
    };

    let message = format!(
        "not scanned, because Git ignores them and the baseline is a revision: {}{more}",
        shown.join(", ")
    );
    (!omitted.is_empty()).then(|| Problem::info(IGNORED_BY_GIT, "", message))
}

/// Returns those of the SBOM's paths that Git does not track.
pub(super) fn untracked<'p>(
    revision: &Revision,
    paths: impl Iterator<Item = &'p str>,
) -> Result<BTreeSet<String>, Failure> {
    let tracked = revision.checkout.tracked(&revision.path)?;
    let is_untracked = |path: &&str| {
        let file = revision.path.join(path.trim_start_matches('/'));

        // A submodule is tracked as one path.
        !file.ancestors().any(|it| tracked.contains(it))
    };
    Ok(paths.filter(is_untracked).map(str::to_owned).collect())
}

/// Returns the ignore files as the revision has them. A file outside the repository is not part of the change.
pub(super) fn ignore_files(
    revision: &Revision,
    files: &[ignore::IgnoreFile],
) -> Result<Vec<ignore::IgnoreFile>, Failure> {
    let mut earlier = Vec::new();

    for file in files {
        let path = Path::new(&file.name);
        let absolute = path.canonicalize().unwrap_or_default();
        let bytes = match absolute.strip_prefix(&revision.checkout.root) {
            Ok(inside) => revision.checkout.file(&revision.commit, inside)?,
            Err(_) => std::fs::read(path).ok(),
        };

        // An invalid file ignored nothing.
        earlier
            .extend(bytes.and_then(|bytes| ignore::IgnoreFile::parse(path, &bytes, &|_| ()).ok()));
    }
    Ok(earlier)
}
