//! The files of the temporary copy: records their changes, undoes an attempt, and writes the result.

use crate::commands::scan::revision;
use crate::exit::Failure;
use crate::workspace::Workspace;
use similar::TextDiff;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, Write as _};
use std::path::Path;

/// Installed packages and their lists, which a package manager replaces from the lock file.
const INSTALLED: [&str; 6] =
    ["node_modules", ".venv", ".gradle", ".pnp.cjs", ".pnp.js", ".pnp.data.json"];

/// The content of files by relative path. `None` stands for a file that does not exist.
type Contents = BTreeMap<String, Option<Vec<u8>>>;

pub(super) struct Files {
    pub(super) workspace: Workspace,
    /// The user's version of each file that may have changed.
    original: Contents,
    /// The files before the current attempt.
    saved: Contents,
}

pub(super) struct Change {
    path: String,
    before: Option<Vec<u8>>,
    after: Vec<u8>,
}

impl Files {
    /// Leaves out installed packages and the directories that Git ignores. Ignored files such as `.npmrc` stay.
    pub(super) fn copy_of(directory: &Path) -> Result<Self, Failure> {
        let checkout = revision::checkout(directory, false)?;
        let ignored =
            checkout.and_then(|(checkout, path)| revision::ignored(&checkout, &path).ok());
        let ignored: BTreeSet<_> =
            ignored.into_iter().flatten().filter(|it| directory.join(it).is_dir()).collect();

        let is_omitted = |path: &Path| {
            ignored.contains(path) && !path.ends_with(".yarn")
                || INSTALLED.iter().any(|name| path.ends_with(name))
        };
        let workspace = Workspace::of_directory(directory, &is_omitted)?;
        Ok(Self { workspace, original: Contents::new(), saved: Contents::new() })
    }

    pub(super) fn root(&self) -> &Path {
        &self.workspace.root
    }

    /// Returns `None` if the file is missing or is not UTF-8.
    pub(super) fn read(&self, path: &str) -> Option<String> {
        fs::read_to_string(self.root().join(path)).ok()
    }

    /// Must be called before the attempt changes a file.
    pub(super) fn watch(&mut self, path: &str) {
        if !self.saved.contains_key(path) {
            let content = fs::read(self.root().join(path)).ok();
            self.original.entry(path.to_owned()).or_insert_with(|| content.clone());
            self.saved.insert(path.to_owned(), content);
        }
    }

    pub(super) fn write(&mut self, path: &str, text: &str) -> io::Result<()> {
        self.watch(path);
        fs::write(self.root().join(path), text)
    }

    /// Applies an edit, and returns true if it has changed the file.
    pub(super) fn edit(
        &mut self,
        path: &str,
        edit: impl FnOnce(&str) -> Option<String>,
    ) -> io::Result<bool> {
        let Some(before) = self.read(path) else { return Ok(false) };
        let Some(after) = edit(&before).filter(|after| *after != before) else { return Ok(false) };
        self.write(path, &after).map(|()| true)
    }

    pub(super) fn has_changed(&self) -> bool {
        self.saved.iter().any(|(path, content)| fs::read(self.root().join(path)).ok() != *content)
    }

    /// Ends an attempt and keeps its changes. A file keeps its line endings, whatever the tool has written.
    pub(super) fn keep(&mut self) -> io::Result<()> {
        for (path, content) in std::mem::take(&mut self.saved) {
            let had_crlf = content.is_some_and(|bytes| {
                bytes.split(|byte| *byte == b'\n').next().is_some_and(|it| it.ends_with(b"\r"))
            });
            if let Some(text) = self.read(&path).filter(|text| had_crlf && !text.contains('\r')) {
                fs::write(self.root().join(path), text.replace('\n', "\r\n"))?;
            }
        }
        Ok(())
    }

    pub(super) fn undo(&mut self) -> io::Result<()> {
        for (path, content) in std::mem::take(&mut self.saved) {
            let path = self.root().join(path);
            match content {
                Some(bytes) => fs::write(path, bytes)?,
                None if path.exists() => fs::remove_file(path)?,
                None => {}
            }
        }
        Ok(())
    }

    pub(super) fn changes(&self) -> Result<Vec<Change>, Failure> {
        let mut changes = Vec::new();

        for (path, before) in &self.original {
            let file = self.root().join(path);
            let after = match fs::read(&file) {
                Err(_) if before.is_none() => continue,
                read => read.map_err(|error| Failure::file(&file, &error))?,
            };
            if before.as_ref() != Some(&after) {
                changes.push(Change { path: path.clone(), before: before.clone(), after });
            }
        }
        Ok(changes)
    }
}

/// Returns a patch for `git apply`, after an empty line.
pub(super) fn diff(changes: &[Change]) -> String {
    let mut patch = String::new();

    for Change { path, before, after } in changes {
        let old_name =
            before.as_ref().map_or("/dev/null".to_owned(), |_| quoted(&format!("a/{path}")));
        let before = String::from_utf8_lossy(before.as_deref().unwrap_or_default());
        let after = String::from_utf8_lossy(after);

        let diff = TextDiff::from_lines(&*before, &*after);
        patch += &diff.unified_diff().header(&old_name, &quoted(&format!("b/{path}"))).to_string();
    }
    if patch.is_empty() { patch } else { format!("\n{patch}") }
}

/// Quotes a path as Git does, so that its control characters never reach a terminal.
fn quoted(path: &str) -> String {
    let is_special = |character: char| character.is_control() || matches!(character, '"' | '\\');
    if !path.contains(is_special) {
        return path.to_owned();
    }

    let escape = |byte: u8| match byte {
        b'"' | b'\\' => format!("\\{}", char::from(byte)),
        b' '..=b'~' => char::from(byte).to_string(),
        _ => format!("\\{byte:03o}"),
    };
    format!("\"{}\"", path.bytes().map(escape).collect::<String>())
}

/// Writes all files or none: every new version is complete on disk before the first replaces its file.
pub(super) fn apply(directory: &Path, changes: &[Change]) -> Result<(), Failure> {
    let root = directory.canonicalize().map_err(|error| Failure::file(directory, &error))?;
    let mut staged = Vec::new();

    for change in changes {
        let named = root.join(&change.path);
        let path = named.canonicalize().unwrap_or(named);
        let refused =
            |what: &str| Failure::error(format!("{} {what}; no file was changed", change.path));
        if !path.starts_with(&root) {
            return Err(refused("links to a file outside the directory")
                .hint("run the command in a directory that has both"));
        }
        if fs::read(&path).ok() != change.before {
            return Err(refused("was changed while the command ran").hint("run the command again"));
        }

        let file = stage(&path, &change.after)
            .map_err(|error| refused(&format!("cannot be written: {error}")))?;
        staged.push((file, path));
    }

    for (file, path) in staged {
        file.persist(&path).map_err(|error| Failure::file(&path, &error.error))?;
    }
    Ok(())
}

fn stage(path: &Path, content: &[u8]) -> io::Result<tempfile::NamedTempFile> {
    let mut builder = tempfile::Builder::new();
    #[cfg(unix)]
    builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o666));

    let mut file = builder.prefix(".kedge-").tempfile_in(path.parent().unwrap_or(path))?;
    if let Ok(metadata) = fs::metadata(path) {
        file.as_file().set_permissions(metadata.permissions())?;

        // Only root can keep another user's ownership, and only root needs to.
        #[cfg(unix)]
        {
            use std::os::unix::fs::MetadataExt as _;
            let _ = std::os::unix::fs::fchown(
                file.as_file(),
                Some(metadata.uid()),
                Some(metadata.gid()),
            );
        }
    }

    file.write_all(content)?;
    file.as_file().sync_all()?;
    Ok(file)
}
