//! The node's uses of `/proc`, and fallbacks for containers and jails without it.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

/// The running binary, even if its file has been replaced by an upgrade.
const SELF: &str = "/proc/self/exe";

/// Returns the binary to run for reading layers.
#[must_use]
pub fn program() -> PathBuf {
    if is_mounted() {
        return SELF.into();
    }
    let name = std::env::args_os().next().unwrap_or_default();
    file_of(&name, std::env::var_os("PATH").as_deref()).unwrap_or_else(|| SELF.into())
}

/// Logs the limitations of running without `/proc`, if it is not mounted.
pub fn warn_if_unmounted() {
    if !is_mounted() {
        tracing::warn!(
            "/proc is not mounted, so CPU quotas cannot be detected (set work.analyzer_count); \
             also, only the kernel can stop an analysis, when it exceeds its memory limit by 256 \
             MiB"
        );
    }
}

fn is_mounted() -> bool {
    Path::new(SELF).exists()
}

/// Returns the file that a shell would run for `name`.
fn file_of(name: &OsStr, search: Option<&OsStr>) -> Option<PathBuf> {
    let path = Path::new(name);
    if path.components().count() > 1 {
        return std::path::absolute(path).ok().filter(|path| path.is_file());
    }
    let folders = std::env::split_paths(search?);
    folders.map(|folder| folder.join(path)).find(|path| path.is_file())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_program_is_found_as_a_shell_finds_it() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("kedge");
        std::fs::write(&file, "").unwrap();
        let find = |name: &OsStr| file_of(name, Some(folder.path().as_os_str()));
        assert_eq!(find(OsStr::new("kedge")), Some(file.clone()));
        assert_eq!(find(file.as_os_str()), Some(file));
        assert_eq!(find(OsStr::new("./nowhere/kedge")), None);
        assert_eq!(file_of(OsStr::new("kedge"), None), None);
    }
}
