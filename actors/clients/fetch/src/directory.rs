//! Reads local directories as substitutes for archives and landing pages.

use crate::cache::{DriverCache, Note};
use crate::limits;
use crate::records::Writer;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// Packs the JSON records under a directory into one archive in the cache. Records are sorted by
/// name, so equal directories produce equal bytes. Returns `None` if there are no records.
pub(crate) fn pack(
    cache: &DriverCache,
    key: &str,
    folder: &Path,
    limit: u64,
) -> io::Result<Option<Note>> {
    let mut files = Vec::new();
    collect(folder, 0, &mut files)?;
    if files.is_empty() {
        return Ok(None);
    }
    let name = |path: PathBuf| {
        let below = path.strip_prefix(folder).unwrap_or(&path);
        (below.to_string_lossy().into_owned(), path)
    };
    let mut files: Vec<(String, PathBuf)> = files.into_iter().map(name).collect();
    files.sort();
    let out = cache.scratch();
    let mut archive = Writer::create(&out)?;
    let mut total = 0;
    for (name, path) in files {
        let mut bytes = Vec::new();
        File::open(&path)?.take(limit + 1).read_to_end(&mut bytes)?;
        total += bytes.len() as u64;
        if total > limit {
            return Err(io::Error::other(format!(
                "directory size exceeds the limit of {limit} bytes"
            )));
        }
        archive.add(&name, &bytes)?;
    }
    archive.finish()?;
    let note = cache.adopt(key, &out)?;
    cache.store_note(key, &note)?;
    Ok(Some(note))
}

/// Collects all `.json` files. Symbolic links to directories are not followed, to avoid loops.
fn collect(folder: &Path, depth: usize, files: &mut Vec<PathBuf>) -> io::Result<()> {
    let entries = match fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound && depth == 0 => return Ok(()),
        other => other?,
    };
    for entry in entries {
        let entry = entry?;
        let path = entry.path();
        if entry.file_type()?.is_dir() {
            if depth >= limits::DIRECTORY_DEPTH {
                return Err(io::Error::other(format!(
                    "directory is nested too deeply (limit: {})",
                    limits::DIRECTORY_DEPTH
                )));
            }
            collect(&path, depth + 1, files)?;
        } else if path.extension().is_some_and(|extension| extension == "json") {
            files.push(path);
        }
        if files.len() > limits::DIRECTORY_FILES {
            return Err(io::Error::other(format!(
                "directory has too many files (limit: {})",
                limits::DIRECTORY_FILES
            )));
        }
    }
    Ok(())
}

/// Returns the names in `folder`, separated by spaces. It is empty if `folder` does not exist.
pub(crate) fn listing(folder: &Path) -> io::Result<String> {
    if !folder.try_exists()? {
        return Ok(String::new());
    }
    let name = |entry: fs::DirEntry| format!("{} ", entry.file_name().to_string_lossy());
    fs::read_dir(folder)?.map(|entry| entry.map(name)).collect()
}

/// Lists the subdirectories of `folder` as a landing page would. The result is empty if `folder`
/// does not exist.
pub(crate) fn landing(folder: &Path) -> io::Result<String> {
    let mut names = Vec::new();
    if !folder.try_exists()? {
        return Ok(String::new());
    }
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.path().is_dir() {
            names.push(format!("{}/", entry.file_name().to_string_lossy()));
        }
    }
    Ok(names.join(" "))
}
