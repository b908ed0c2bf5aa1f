//! The squash, which combines the facts of all layers into one SBOM. It works on lists of paths and
//! builds no file tree.

use crate::entry_point::EntryPoint;
use crate::excluded::Excluded;
use crate::extras::{self, ExtrasOptions};
use crate::layer::LayerFacts;
use crate::limits::{FILES_LISTED_MAX, LAYERS_MAX, PROBLEMS_MAX};
use crate::linked::{LINK_NOT_READ, LinkNames};
use crate::links::{normalize_path, split};
use crate::stack::{Place, Stack, VisibleEntry};
use crate::windows::WindowsImage;
use kedge_artifact::digest::Digest;
use kedge_artifact::distro::Distro;
use kedge_artifact::extras::{AlteredFile, Extras, SecretFinding};
use kedge_artifact::image::{FileEntry, FileKind, Layer, Platform};
use kedge_artifact::package::PackageId;
use kedge_artifact::problem::Problem;
use kedge_artifact::sbom::{Authorship, Generator, SBOM_SCHEMA, Sbom, Target, TargetKind};
use kedge_catalogers::binary::UserClassifiers;
use kedge_catalogers::{SelectedReader, Selection, distro};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

/// Problem code for a truncated list of problems.
pub const PROBLEMS_DROPPED: &str = "problems_dropped";

/// Remark code for paths that the user excluded.
pub const PATHS_EXCLUDED: &str = "paths_excluded";

/// The metadata of a target, apart from its layers.
#[derive(Debug, Clone)]
pub struct ImageInfo {
    pub kind: TargetKind,
    /// Digest of the manifest.
    pub manifest: Option<Digest>,
    /// Digest of the configuration.
    pub config: Option<Digest>,
    pub platform: Option<Platform>,
}

#[derive(Debug, Clone)]
pub struct SquashOptions {
    /// Whether [`Analysis::files`] is filled; it costs some 200 bytes per file.
    pub files: bool,
    /// The catalogers that the layers were read with.
    pub catalogers: Selection,
    /// The classifiers that the layers were read with.
    pub classifiers: UserClassifiers,
    /// The analyzers that the layers were read with.
    pub extras: ExtrasOptions,
    /// Paths to exclude from the result.
    pub excluded: Excluded,
    pub entry_point: EntryPoint,
    pub windows: Option<WindowsImage>,
    /// The secrets in the image's configuration.
    pub config_secrets: Vec<SecretFinding>,
}

impl Default for SquashOptions {
    fn default() -> Self {
        Self {
            files: true,
            catalogers: Selection::default(),
            classifiers: UserClassifiers::default(),
            extras: ExtrasOptions::default(),
            excluded: Excluded::default(),
            entry_point: EntryPoint::default(),
            windows: None,
            config_secrets: Vec::new(),
        }
    }
}

/// The result of analyzing an image.
#[derive(Debug, Clone, PartialEq)]
pub struct Analysis {
    pub sbom: Sbom,
    /// The squashed file list, sorted by path; empty unless requested.
    pub files: Vec<FileEntry>,
    /// Results of the optional analyzers.
    pub extras: Extras,
    /// Files that differ from their packages' checksums.
    pub altered: Vec<AlteredFile>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SquashError {
    #[error("image has too many layers: {0} (limit: {LAYERS_MAX})")]
    Layers(usize),
    /// The caller canceled the squash.
    #[error("the analysis was canceled")]
    Stopped,
}

/// Combines the layers, lowest first, into one result. The result is byte-identical on every
/// machine, regardless of the order in which the layers were read. Fails if there are more than
/// [`LAYERS_MAX`] layers.
pub fn squash(
    image: &ImageInfo,
    layers: &[Arc<LayerFacts>],
    options: &SquashOptions,
) -> Result<Analysis, SquashError> {
    squash_while(image, layers, options, &|| true)
}

/// Like [`squash`], but returns [`SquashError::Stopped`] soon after `going_on` returns false.
pub fn squash_while(
    image: &ImageInfo,
    layers: &[Arc<LayerFacts>],
    options: &SquashOptions,
    going_on: &dyn Fn() -> bool,
) -> Result<Analysis, SquashError> {
    if layers.len() > LAYERS_MAX {
        return Err(SquashError::Layers(layers.len()));
    }
    let going = || if going_on() { Ok(()) } else { Err(SquashError::Stopped) };
    let stack = Stack::build(layers, options.catalogers, &options.classifiers, going_on);
    going()?;
    let mut squash = Squash {
        stack,
        layers,
        catalogers: options.catalogers,
        entry_point: &options.entry_point,
        windows: options.windows.as_ref(),
        is_directory: image.kind == TargetKind::Directory,
        problems: Vec::new(),
    };
    squash.problems = squash.stack.take_problems();
    // Detect the distribution first, so that exclusions do not affect it.
    let distro = squash.distro();
    squash.stack.hide(&options.excluded);
    squash.report_excluded(&options.excluded);
    squash.keep_layer_problems();

    if !options.catalogers.reads_executables() {
        let what =
            "the binary cataloger is not selected, so unidentified executables are not listed";
        squash.problems.push(Problem::info(
            kedge_artifact::problem::EXECUTABLES_NOT_LISTED,
            "",
            what,
        ));
    }

    // The file list and the extras include download caches.
    let downloads = squash.take_downloads();
    let (mut packages, relationships, projects) = squash.packages(distro.as_ref(), going_on);
    squash.stack.restore(downloads);
    squash.add_module_sums(&mut packages);
    let license_texts = squash.conclude_licenses(&mut packages);

    going()?;
    squash.account_for_os(&packages, distro.as_ref(), image.platform.as_ref());
    let is_listed = squash.may_list_files();
    let files = if options.files && is_listed { squash.files() } else { Vec::new() };
    let (extras, altered) = squash.extras(options, image.config.is_some());
    let mut sbom = Sbom {
        schema: SBOM_SCHEMA,
        generator: Generator {
            name: "kedge".into(),
            version: options.catalogers.version() + &options.classifiers.version(),
        },
        target: Target {
            kind: image.kind,
            manifest: image.manifest,
            config: image.config,
            platform: image.platform.clone(),
            layers: layers.iter().filter_map(|layer| layer_row(layer)).collect(),
        },
        distro,
        packages,
        problems: squash.sorted_problems(),
        relationships,
        projects,
        authorship: Authorship::default(),
        license_texts,
    };
    sbom.remove_credentials();
    Ok(Analysis { sbom, files, extras, altered })
}

/// Returns the link names under which files still need cataloging, by layer index. Call it if the
/// squash reports [`LINK_NOT_READ`], then read those layers again with the names in
/// [`Limits::links`](crate::layer::Limits::links).
#[must_use]
pub fn unread_links(
    layers: &[Arc<LayerFacts>],
    options: &SquashOptions,
) -> BTreeMap<usize, LinkNames> {
    let going_on = || true;
    let stack = Stack::build(layers, options.catalogers, &options.classifiers, &going_on);
    let mut unread: BTreeMap<usize, LinkNames> = BTreeMap::new();
    for link in stack.unread() {
        let file = stack.content(link.place);
        // If the target is in another layer, that layer has no entry for the link.
        if file.0 == link.place.0 {
            let (file, name) = (stack.entry(file).path, stack.entry(link.place).path);
            unread.entry(link.place.0.into()).or_default().add(file, name);
        }
    }
    for (link, file) in stack.unread_symlinks() {
        let names = unread.entry(file.0.into()).or_default();
        match is_of_layer(&stack, link, file) {
            true => names.add(stack.entry(file).path, &link.path),
            false => names.add_of_image(stack.entry(file).path, &link.path),
        }
    }
    unread
}

/// Returns true if the symbolic link resolves to the file within one layer, independently of the
/// other layers.
fn is_of_layer(stack: &Stack<'_>, link: &VisibleEntry<'_>, file: Place) -> bool {
    let entry = stack.entry(link.place);
    let target = match entry.link.starts_with('/') {
        true => entry.link.to_owned(),
        false => format!("{}/{}", split(entry.path).0, entry.link),
    };
    let leads_there =
        normalize_path(target.as_bytes()).is_ok_and(|path| path == stack.entry(file).path);
    link.place.0 == file.0 && *link.path == *entry.path && leads_there
}

fn unread(link: &str, file: &str) -> Problem {
    let what = format!("link target /{file} was not read because no cataloger recognizes its name");
    Problem::degraded(LINK_NOT_READ, format!("/{link}"), what)
}

fn layer_row(layer: &LayerFacts) -> Option<Layer> {
    Some(Layer { diff_id: layer.diff_id?, blob: layer.blob, size: layer.blob_size })
}

/// The state of one squash. `packages.rs` builds the package list.
pub(super) struct Squash<'a> {
    pub(super) stack: Stack<'a>,
    pub(super) layers: &'a [Arc<LayerFacts>],
    pub(super) catalogers: Selection,
    pub(super) entry_point: &'a EntryPoint,
    pub(super) windows: Option<&'a WindowsImage>,
    /// True if the target is a directory, which may be a working tree.
    pub(super) is_directory: bool,
    pub(super) problems: Vec<Problem>,
}

impl<'a> Squash<'a> {
    /// Collects the layers' problems, except for files that a later layer replaced or deleted.
    fn keep_layer_problems(&mut self) {
        for (index, layer) in self.layers.iter().enumerate() {
            for problem in &layer.problems {
                let place = problem.place.trim_start_matches('/');
                let path = place.split('!').next().unwrap_or(place);
                let in_layer = layer.entries.find(path).is_some();
                let visible = self.stack.find(path);
                let is_of_layer = |seen: &VisibleEntry<'_>| usize::from(seen.place.0) == index;
                if !in_layer || visible.is_some_and(is_of_layer) {
                    self.problems.push(problem.clone());
                } else if let Some(moved) = self.stack.resolve_parent(path)
                    && self.stack.find(&moved).is_some_and(is_of_layer)
                {
                    // The file was written through a link, such as `/bin` to `/usr/bin`.
                    let place = format!("/{moved}{}", &place[path.len()..]);
                    self.problems.push(Problem { place, ..problem.clone() });
                }
            }
        }
    }

    fn report_excluded(&mut self, excluded: &Excluded) {
        if !excluded.patterns().is_empty() {
            let what = format!("excluded paths: {}", excluded.patterns().join(", "));
            self.problems.push(Problem::info(PATHS_EXCLUDED, "", what));
        }
    }

    fn sorted_problems(mut self) -> Vec<Problem> {
        self.problems.sort();
        self.problems.dedup();
        if self.problems.len() > PROBLEMS_MAX {
            // Drop gaps last.
            self.problems.sort_by_key(|problem| !problem.is_gap());
            let dropped = self.problems.split_off(PROBLEMS_MAX);
            let what =
                format!("too many problems (limit: 1000); problems not listed: {}", dropped.len());
            self.problems.push(match dropped.iter().any(Problem::is_gap) {
                true => Problem::degraded(PROBLEMS_DROPPED, "", what),
                false => Problem::info(PROBLEMS_DROPPED, "", what),
            });
            self.problems.sort();
        }
        self.problems
    }

    fn distro(&self) -> Option<Distro> {
        distro::PRECEDENCE.iter().find_map(|path| {
            let visible = self.stack.open(path)?;
            self.stack.facts(visible.place)?.found.distro.clone()
        })
    }

    /// Reports links whose targets were not cataloged under the link's name. Skips binaries that a
    /// package owns, because the package already identifies them.
    pub(super) fn report_unread_links(&mut self, owners: &HashMap<String, PackageId>) {
        for link in self.stack.unread() {
            let entry = self.stack.entry(link.place);
            let file = self.stack.entry(self.stack.content(link.place));
            let selected = self.catalogers.select(entry.path, entry.mode, file.size);
            let is_program = matches!(selected, Some(SelectedReader::Binary));
            if !is_program || !owners.contains_key(&*link.path) {
                self.problems.push(unread(&link.path, file.path));
            }
        }
        for (link, file) in self.stack.unread_symlinks() {
            self.problems.push(unread(&link.path, self.stack.entry(file).path));
        }
    }

    /// Combines the results of [`extras`] for visible files and for files that remain only in lower
    /// layers.
    fn extras(&self, options: &SquashOptions, config: bool) -> (Extras, Vec<AlteredFile>) {
        let rows = self.layers.iter().zip(0_u16..);
        let found: HashSet<Place> = rows
            .flat_map(|(layer, index)| layer.extras.rows().map(move |row| (index, row)))
            .collect();
        let mut shown: HashMap<Place, String> = HashMap::new();
        if !found.is_empty() {
            for visible in self.stack.visible() {
                let place = self.stack.content(visible.place);
                // A file's own name takes precedence over the names of its hard links.
                if found.contains(&place) && (place == visible.place || !shown.contains_key(&place))
                {
                    shown.insert(place, visible.path.to_string());
                }
            }
        }
        let open = |path: &str| Some(self.stack.content(self.stack.open(path)?.place));
        let seen = extras::SquashView {
            layers: self.layers,
            shown,
            open: &open,
            files: options.files,
            config,
            config_secrets: &options.config_secrets,
        };
        extras::join(&options.extras, &seen)
    }

    /// Returns true if the file count is within the limit. The remark is added even if no list was
    /// requested, so that the SBOM does not depend on that option.
    fn may_list_files(&mut self) -> bool {
        let files = self.stack.visible().len();
        if files > FILES_LISTED_MAX {
            let what = format!(
                "the file list was omitted: {files} files exceed the limit of {FILES_LISTED_MAX}"
            );
            self.problems.push(Problem::info("file_list_left_out", "", what));
        }
        files <= FILES_LISTED_MAX
    }

    fn files(&self) -> Vec<FileEntry> {
        // With the `package_files` analyzer every file has a checksum; otherwise only cataloged
        // files do.
        let mut sums: HashMap<Place, Digest> = HashMap::new();
        for (layer, index) in self.layers.iter().zip(0_u16..) {
            let own = layer.extras.package_files.checksums();
            sums.extend(own.map(|(row, sum)| ((index, row), sum)));
        }
        let rows = self.stack.visible().iter().filter(|visible| !visible.path.is_empty());
        rows.map(|visible| {
            let entry = self.stack.entry(visible.place);
            let read = self.stack.facts(visible.place).and_then(|facts| facts.sha256);
            FileEntry {
                path: format!("/{}", visible.path),
                kind: entry.kind,
                mode: entry.mode,
                uid: entry.uid,
                gid: entry.gid,
                size: entry.size,
                link: match entry.kind {
                    FileKind::Hardlink => format!("/{}", entry.link),
                    FileKind::Symlink => entry.link.to_owned(),
                    FileKind::File | FileKind::Directory | FileKind::Special => String::new(),
                },
                sha256: read.or_else(|| sums.get(&self.stack.content(visible.place)).copied()),
            }
        })
        .collect()
    }
}
