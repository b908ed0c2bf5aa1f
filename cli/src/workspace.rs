//! A temporary copy of a project, in which other programs can run without changing the user's files.

use crate::exit::Failure;
use crate::limits::WORKSPACE_BYTES_MAX;
use kedge_source::Revision;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// The copy is deleted on drop.
pub(crate) struct Workspace {
    /// Only the user can enter it, because the copy may have credentials.
    temporary: TempDir,
    pub(crate) root: PathBuf,
}

impl Workspace {
    fn new(original: &Path) -> Result<Self, Failure> {
        let mut builder = tempfile::Builder::new();
        #[cfg(unix)]
        builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));

        let failed = |error| {
            Failure::error(format!("cannot create a temporary directory: {error}"))
                .hint("set TMPDIR to a writable directory")
        };
        let temporary = builder.prefix("kedge-").tempdir().map_err(failed)?;

        // npm and Gradle name a project after its directory.
        let root =
            temporary.path().join("copy").join(original.file_name().unwrap_or("project".as_ref()));
        fs::create_dir_all(&root).map_err(failed)?;
        Ok(Self { temporary, root })
    }

    /// `is_omitted` receives paths relative to the directory. Git's data is never copied.
    pub(crate) fn of_directory(
        directory: &Path,
        is_omitted: &dyn Fn(&Path) -> bool,
    ) -> Result<Self, Failure> {
        let original =
            directory.canonicalize().map_err(|error| Failure::file(directory, &error))?;
        let workspace = Self::new(&original)?;
        let own = workspace.temporary.path().canonicalize().unwrap_or_default();

        let mut total_bytes = 0;
        let mut pending = vec![PathBuf::new()];
        while let Some(relative) = pending.pop() {
            let parent = original.join(&relative);
            for entry in fs::read_dir(&parent).map_err(|error| Failure::file(&parent, &error))? {
                let entry = entry.map_err(|error| Failure::file(&parent, &error))?;
                let path = relative.join(entry.file_name());
                if is_omitted(&path) || entry.file_name() == ".git" || entry.path() == own {
                    continue;
                }

                let copied = workspace.copy(&original, &path, &mut pending);
                total_bytes += copied.map_err(|error| Failure::file(&entry.path(), &error))?;
                if total_bytes > WORKSPACE_BYTES_MAX {
                    let what = format!(
                        "{} exceeds the limit of {WORKSPACE_BYTES_MAX} bytes for a copy",
                        directory.display()
                    );
                    return Err(Failure::error(what).hint("name the directory of one project"));
                }
            }
        }
        Ok(workspace)
    }

    pub(crate) fn of_revision(revision: &Revision) -> Result<Self, Failure> {
        let original: PathBuf = revision.checkout.root.join(&revision.path).components().collect();
        let workspace = Self::new(&original)?;

        revision.write_to(&workspace.root)?;
        Ok(workspace)
    }

    /// Returns a path beside the copy, for a file that is not part of the project.
    pub(crate) fn scratch(&self, name: &str) -> PathBuf {
        self.temporary.path().join(name)
    }

    /// Copies one entry and returns its size. A directory is added to `pending`.
    fn copy(&self, original: &Path, path: &Path, pending: &mut Vec<PathBuf>) -> io::Result<u64> {
        let from = original.join(path);
        let to = self.root.join(path);
        let kind = from.symlink_metadata()?.file_type();

        if kind.is_dir() {
            pending.push(path.to_owned());
            return fs::create_dir(to).map(|()| 0);
        }
        if kind.is_file() {
            return fs::copy(from, to);
        }

        // A program must not write through a link to one of the user's files.
        let target = from.canonicalize().ok().filter(|_| kind.is_symlink());
        match target.as_deref().map(|target| (target, target.strip_prefix(original))) {
            #[cfg(unix)]
            Some((_, Ok(inside))) => {
                let upward: PathBuf = path.components().skip(1).map(|_| "..").collect();
                std::os::unix::fs::symlink(Path::new(".").join(upward).join(inside), to).map(|()| 0)
            }
            Some((target, _)) if target.is_file() => fs::copy(target, to),
            Some(_) | None => Ok(0),
        }
    }
}
