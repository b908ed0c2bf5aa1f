//! Files that are read together once a layer is complete, because they depend on each other.

use crate::entries::EntryTable;
use kedge_artifact::digest::Digest;
use kedge_artifact::image::FileKind;
use kedge_catalogers::java::pom::LocalRepository;
use kedge_catalogers::limits::MANIFEST_BYTES_MAX;
use kedge_catalogers::{CatalogResult, Cataloger, CatalogerInput, GROUPS, evidence};
use std::collections::{HashMap, HashSet};

/// A buffered project file.
struct Project {
    /// Index into [`GROUPS`].
    group: usize,
    row: u32,
    digest: Option<Digest>,
    bytes: Vec<u8>,
}

/// A file that another refers to, and that no cataloger selects by its name.
#[derive(Debug)]
pub struct Include {
    pub(crate) group: usize,
    pub(crate) row: u32,
    /// Path without leading slash.
    pub path: String,
    /// Size in bytes.
    pub size: u64,
}

/// The project files of one layer.
#[derive(Default)]
pub(crate) struct Projects {
    files: Vec<Project>,
    /// How many of `files` were searched for includes.
    searched: usize,
}

impl Projects {
    /// Returns the group of a cataloger, if it has one.
    pub(crate) fn group(cataloger: &Cataloger) -> Option<usize> {
        GROUPS.iter().position(|group| group.name == cataloger.name)
    }

    /// Keeps a file until the layer is complete.
    pub(crate) fn add(&mut self, group: usize, row: u32, digest: Option<Digest>, bytes: Vec<u8>) {
        self.files.push(Project { group, row, digest, bytes });
    }

    /// Returns the regular files that are included by the files added since the last call and are
    /// not buffered yet.
    pub(crate) fn includes(&mut self, entries: &EntryTable) -> Vec<Include> {
        let mut groups = HashMap::new();
        for file in &self.files[self.searched..] {
            let captured = CatalogerInput { path: entries.get(file.row).path, bytes: &file.bytes };
            let paths = (GROUPS[file.group].includes)(captured);
            groups.extend(paths.into_iter().map(|path| (path, file.group)));
        }
        self.searched = self.files.len();
        if groups.is_empty() {
            return Vec::new();
        }
        let known: HashSet<u32> = self.files.iter().map(|file| file.row).collect();
        let mut patterns: HashMap<&str, Vec<(&str, usize)>> = HashMap::new();
        for (path, group) in &groups {
            if let Some((directory, ending)) = path.split_once("**") {
                patterns.entry(directory).or_default().push((ending, *group));
            }
        }

        let by_pattern = |path: &str| {
            let directories = path.match_indices('/').map(|(at, _)| &path[..=at]).chain([""]);
            let mut endings = directories.filter_map(|it| patterns.get(it)).flatten();
            let (_, group) = endings.find(|(ending, _)| path.ends_with(ending))?;
            (!evidence::is_in_installed_package(path)).then_some(*group)
        };
        let includes = entries.iter().zip(0..).filter_map(|(entry, row)| {
            let group = groups.get(entry.path).copied().or_else(|| by_pattern(entry.path))?;
            let is_readable = entry.kind == FileKind::File && entry.size <= MANIFEST_BYTES_MAX;
            (is_readable && !known.contains(&row)).then(|| Include {
                group,
                row,
                path: entry.path.to_owned(),
                size: entry.size,
            })
        });
        includes.collect()
    }

    /// Catalogs all files and returns the row, digest and results of each.
    pub(crate) fn read(
        self,
        entries: &EntryTable,
        maven: Option<&dyn LocalRepository>,
    ) -> Vec<(u32, Option<Digest>, CatalogResult)> {
        let mut read = Vec::with_capacity(self.files.len());
        for (index, group) in GROUPS.iter().enumerate() {
            let projects: Vec<&Project> =
                self.files.iter().filter(|it| it.group == index).collect();
            let files = projects
                .iter()
                .map(|one| CatalogerInput { path: entries.get(one.row).path, bytes: &one.bytes });
            let found = (group.catalog_all)(&files.collect::<Vec<_>>(), maven);
            read.extend(projects.iter().zip(found).map(|(it, found)| (it.row, it.digest, found)));
        }
        read
    }
}
