//! Finds the npm projects that an image has as bundles. A bundler copies the dependencies into its
//! output, so only the lock file shows them.

use crate::locks::upward;
use std::collections::HashSet;

const OUTPUT_DIRECTORIES: [&str; 5] = ["dist", "build", "out", ".next", ".output"];

/// Returns the directories that have built JavaScript, and no `node_modules` in or above them.
pub(crate) fn bundled_projects<'a>(paths: impl Iterator<Item = &'a str>) -> HashSet<String> {
    let mut built = HashSet::new();
    let mut installed = HashSet::new();

    for path in paths {
        if let Some(root) = parent_of(path, &["node_modules"]) {
            installed.insert(root);
        } else if [".js", ".mjs", ".cjs"].iter().any(|ending| path.ends_with(ending)) {
            built.extend(parent_of(path, &OUTPUT_DIRECTORIES));
        }
    }

    let is_bundled = |root: &&str| !upward(root).any(|directory| installed.contains(directory));
    built.into_iter().filter(is_bundled).map(str::to_owned).collect()
}

/// Returns the parent of the outermost directory with one of the names.
fn parent_of<'a>(path: &'a str, names: &[&str]) -> Option<&'a str> {
    let mut start = 0;

    for (end, _) in path.match_indices('/') {
        if names.contains(&&path[start..end]) {
            return Some(path[..start].trim_end_matches('/'));
        }
        start = end + 1;
    }
    None
}
