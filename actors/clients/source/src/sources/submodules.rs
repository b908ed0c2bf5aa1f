//! Recognizes a Git submodule that is not checked out. Git leaves an empty directory in its place.

use crate::limits::GITMODULES_BYTES_MAX;
use std::fs::{self, File};
use std::io::Read as _;
use std::path::{self, Path};

/// Returns true if the repository around an empty directory lists it in `.gitmodules`. `root` is the scanned
/// directory. Below it, only a directory with `.git` is a repository, because deployed code has no use for
/// the submodules that it lacks.
pub(super) fn is_submodule(directory: &Path, root: &Path) -> bool {
    let (Ok(directory), Ok(root)) = (path::absolute(directory), path::absolute(root)) else {
        return false;
    };

    for parent in directory.ancestors().skip(1) {
        let has_git = parent.join(".git").exists();
        let inside = directory.strip_prefix(parent).unwrap_or(&directory);

        if (has_git || parent == root) && lists(&parent.join(".gitmodules"), inside) {
            return true;
        }
        if has_git {
            break;
        }
    }
    false
}

fn lists(gitmodules: &Path, submodule: &Path) -> bool {
    // Opening a FIFO would block.
    if !fs::symlink_metadata(gitmodules).is_ok_and(|metadata| metadata.is_file()) {
        return false;
    }

    let mut bytes = Vec::new();
    let read = |file: File| file.take(GITMODULES_BYTES_MAX).read_to_end(&mut bytes);
    if File::open(gitmodules).and_then(read).is_err() {
        return false;
    }

    let text = String::from_utf8_lossy(&bytes);
    let mut settings = text.lines().filter_map(|line| line.split_once('='));
    settings.any(|(key, value)| {
        key.trim() == "path" && Path::new(value.trim().trim_matches('"')) == submodule
    })
}
