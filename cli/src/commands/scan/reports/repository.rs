//! Locates a scanned directory in its Git repository, because code hosts resolve a report's paths
//! from the repository's root.

use std::path::Path;

/// Returns the path of `directory` with a trailing slash, or an empty string for the root itself.
///
/// The root is the first of these that contains `directory`: the repository of the working
/// directory, the repository of `directory`, and the working directory.
pub(crate) fn prefix(directory: &Path) -> Option<String> {
    let working = Path::new(".").canonicalize().ok()?;
    let directory = working.join(directory).canonicalize().ok()?;
    let roots = [root(&working), root(&directory), Some(working.as_path())];
    let relative = roots.into_iter().flatten().find_map(|it| directory.strip_prefix(it).ok())?;
    Some(relative.iter().map(|part| part.to_string_lossy().into_owned() + "/").collect())
}

pub(crate) fn root(directory: &Path) -> Option<&Path> {
    directory.ancestors().find(|parent| parent.join(".git").exists())
}
