//! `*.dist-info/RECORD`: the files that a distribution installs outside `site-packages`, such as
//! `bin/ruff`, or its top-level directories after `pip install --target`. The sizes of its
//! files show whether another version has overwritten them.
//!
//! Format: packaging.python.org, "Recording installed projects".

use crate::limits::OWNED_BYTES_MAX;
use crate::places::{components, joined};
use crate::{CatalogResult, CatalogerInput, OwnedFiles, file_lists_truncated, own};
use kedge_artifact::package::PackageKind;
use std::collections::BTreeSet;

pub(super) const ENDING: &str = ".dist-info/RECORD";

/// The largest files are the most likely to differ between two versions.
const SIZES_MAX: usize = 8;

pub(super) fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    // Paths are relative to the parent of the `dist-info` directory.
    let directory = file.path.trim_end_matches("/RECORD");
    let content = String::from_utf8_lossy(file.bytes);
    let is_in_site = components(directory).nth(1).is_some_and(|it| it.ends_with("-packages"));

    let outside = content.lines().filter_map(|line| {
        if line.starts_with("../") {
            line.split(',').next()
        } else if is_in_site {
            None
        } else {
            line.split(['/', ',']).next().filter(|name| !matches!(*name, "" | "." | ".."))
        }
    });
    let outside: BTreeSet<&str> = outside.collect();

    let recorded_sizes = largest_files(directory, &content);
    let mut found = CatalogResult { recorded_sizes, ..CatalogResult::default() };
    let mut files = Vec::new();
    let mut left = OWNED_BYTES_MAX;
    for path in outside.into_iter().filter_map(|path| joined(directory, path)) {
        if !own(&mut files, "", &path, &mut left) {
            found.problems.push(file_lists_truncated(file.path));
            break;
        }
    }

    if !files.is_empty() {
        let (name, _) = super::name_and_version_from_path(file.path).unwrap_or_default();
        let kind = PackageKind::Python;
        found.owned.push(OwnedFiles {
            kind,
            name: name.into(),
            architecture: String::new(),
            files,
        });
    }
    found
}

fn largest_files(directory: &str, content: &str) -> Vec<(String, u64)> {
    let rows = content.lines().filter_map(|line| {
        let mut fields = line.rsplitn(3, ',');
        let size: u64 = fields.next()?.parse().ok()?;
        Some((size, fields.nth(1)?))
    });

    // Each version has its own metadata, and its own names for bundled libraries.
    let is_shared = |path: &str| !path.contains(".dist-info/") && !path.contains(".libs/");
    let mut rows: Vec<_> = rows.filter(|(_, path)| is_shared(path)).collect();
    rows.sort_unstable();

    let largest = rows.into_iter().rev().take(SIZES_MAX);
    largest.filter_map(|(size, path)| Some((joined(directory, path)?, size))).collect()
}
