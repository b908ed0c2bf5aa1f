//! Gives each package its license files, and concludes its license.

use crate::links::split;
use crate::tree::Squash;
use kedge_artifact::license::LICENSE_TEXT_BYTES_MAX;
use kedge_artifact::license::{LicenseTexts, Licensing};
use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::problem::Problem;
use std::collections::HashMap;

/// The copies of a package in which license files are looked up. Further copies have the same files.
const COPIES_MAX: usize = 3;

/// The license files of a target.
#[derive(Default)]
struct LicenseFiles<'s> {
    /// Paths and contents, by the directory of their package.
    by_directory: HashMap<&'s str, Vec<(&'s str, &'s Licensing)>>,
    /// The directories in Go's module cache and NuGet's packages folders, by `NAME@VERSION`.
    cached: HashMap<String, &'s str>,
    texts: HashMap<&'s String, &'s String>,
}

impl Squash<'_> {
    /// Returns the texts that the packages refer to.
    pub(super) fn conclude_licenses(&mut self, packages: &mut [Package]) -> LicenseTexts {
        let files = self.license_files();

        for package in packages.iter_mut() {
            locate_members(package);
            self.add_copyright_file(package);

            for directory in directories(package, &files) {
                for (path, found) in files.by_directory.get(&*directory).into_iter().flatten() {
                    // A lock file has no licenses, but a vendored crate's manifest does.
                    if package.licenses.is_empty() && !found.expression.is_empty() {
                        package.licenses.push(found.expression.clone());
                    }

                    package.licensing.get_or_insert_default().add(&placed(
                        found,
                        path,
                        package.kind.is_os(),
                    ));
                }
            }
            kedge_sbom::licenses::conclude(package);
        }

        let (texts, is_complete) = referenced_texts(packages, &files);
        if !is_complete {
            let what = "some license texts are omitted, so the notices lack them (limit: 8 MiB)";
            self.problems.push(Problem::info("license_texts_cut", "", what));
        }
        texts
    }

    fn license_files(&self) -> LicenseFiles<'_> {
        let mut files = LicenseFiles::default();

        for visible in self.stack.visible() {
            let Some(facts) = self.stack.facts(visible.place) else { continue };
            files.texts.extend(&facts.found.license_texts);

            let Some(licensing) = facts.found.licensing.as_deref() else { continue };
            let path = &*visible.path;
            let metadata = path.find(".dist-info/").map(|at| &path[..at + ".dist-info".len()]);
            let directory = metadata.unwrap_or_else(|| split(path).0);

            files.by_directory.entry(directory).or_default().push((path, licensing));
            if let Some((_, module)) = directory.split_once("pkg/mod/") {
                files.cached.insert(module.replace('!', ""), directory);
            } else if path.ends_with(".nuspec") {
                let (parent, version) = split(directory);
                files.cached.insert(format!("{}@{version}", split(parent).1), directory);
            }
        }
        files
    }

    /// A Debian package's directory is often a link to that of another package.
    fn add_copyright_file(&self, package: &mut Package) {
        if package.kind != PackageKind::Deb {
            return;
        }

        let path = format!("usr/share/doc/{}/copyright", package.name);
        let facts = self.stack.open(&path).and_then(|file| self.stack.facts(file.place));
        if let Some(found) = facts.and_then(|facts| facts.found.licensing.as_deref()) {
            package.licensing = Some(Box::new(placed(found, &path, true)));
        }
    }
}

/// An OS package's files ship with the image, and are too long to store.
fn placed(found: &Licensing, path: &str, is_of_os: bool) -> Licensing {
    let mut licensing = found.clone();
    for file in &mut licensing.files {
        file.path = format!("/{path}");
        file.text.take_if(|_| is_of_os);
    }
    licensing
}

/// Completes the paths of the files in a package's archive.
fn locate_members(package: &mut Package) {
    let archive = package.locations.first().map_or("", |location| &location.path);
    let files = package.licensing.iter_mut().flat_map(|licensing| &mut licensing.files);

    files
        .filter(|file| file.path.starts_with('!'))
        .for_each(|file| file.path.insert_str(0, archive));
}

/// Returns the directories that may have a package's license files.
fn directories(package: &Package, files: &LicenseFiles<'_>) -> Vec<String> {
    let Package { name, version, .. } = package;
    if package.kind.is_os() {
        return vec![format!("usr/share/licenses/{name}")];
    }

    let of_copy = |path: &str| {
        let (directory, file) = split(path.trim_start_matches('/'));
        let below = |path: String| format!("{directory}/{path}").trim_start_matches('/').to_owned();
        let beside = |path: String| {
            format!("{}/{path}", split(directory).0).trim_start_matches('/').to_owned()
        };

        match file {
            "package.json" | "METADATA" => vec![directory.to_owned()],
            "go.mod" | "composer.lock" => vec![below(format!("vendor/{name}"))],
            "Cargo.lock" => {
                // Of several versions, the newest has the plain name.
                let versioned = below(format!("vendor/{name}-{version}"));
                let is_versioned = files.by_directory.contains_key(&*versioned);
                vec![if is_versioned { versioned } else { below(format!("vendor/{name}")) }]
            }
            "installed.json" => vec![beside(name.clone())],
            _ if file.ends_with(".gemspec") => {
                vec![beside(format!("gems/{}", file.trim_end_matches(".gemspec")))]
            }
            _ => Vec::new(),
        }
    };

    let mut directories: Vec<String> =
        package.locations.iter().take(COPIES_MAX).flat_map(|it| of_copy(&it.path)).collect();
    if matches!(package.kind, PackageKind::Go | PackageKind::Nuget) {
        directories.extend(
            files
                .cached
                .get(&format!("{name}@{version}").to_lowercase())
                .map(|it| (*it).to_owned()),
        );
    }
    directories
}

/// Returns the texts within the limit, and whether that is all of them.
fn referenced_texts(packages: &[Package], files: &LicenseFiles<'_>) -> (LicenseTexts, bool) {
    let evidence = packages.iter().filter_map(|package| package.licensing.as_ref());
    let ids = evidence.flat_map(|licensing| &licensing.files).filter_map(|file| file.text.as_ref());

    let mut texts = LicenseTexts::new();
    let mut bytes = 0;
    for (id, text) in ids.filter_map(|id| Some((id, *files.texts.get(id)?))) {
        if texts.contains_key(id) {
            continue;
        }

        bytes += text.len();
        if bytes > LICENSE_TEXT_BYTES_MAX {
            return (texts, false);
        }
        texts.insert(id.clone(), text.clone());
    }
    (texts, true)
}
