//! Builds the package list of the squashed image: merges the results of the visible files, and adds
//! owners and relationships.

use super::tree::Squash;
use crate::databases::Databases;
use crate::executables;
use crate::graphs::Lists;
use crate::history::History;
use crate::installations::{Installations, home_of};
use crate::limits::PACKAGES_PER_LAYER_MAX;
use crate::links::split;
use crate::merged::{Key, Sighting, Sightings, add};
use crate::numbers::NumberMap;
use crate::owners::{inherit_release, owner_of, owners};
use crate::package_notes;
use crate::purls::os_purl;
use crate::relations::{self, PackageFile};
use crate::repositories::Repositories;
use crate::stack::{Place, VisibleEntry};
use kedge_artifact::distro::Distro;
use kedge_artifact::image::FileKind;
use kedge_artifact::package::{LICENSES_MAX, LOCATIONS_MAX};
use kedge_artifact::package::{Location, Package, PackageId, PackageKind};
use kedge_artifact::problem::Problem;
use kedge_artifact::project::Project;
use kedge_artifact::sbom::Relationship;
use kedge_catalogers::{SelectedReader, chisel, is_package_file, jvm, nix, sbom_file};
use std::collections::BTreeMap;

impl<'a> Squash<'a> {
    /// Returns the packages, their relationships and the projects. Incomplete if `going_on` returns false.
    pub(super) fn packages(
        &mut self,
        distro: Option<&Distro>,
        going_on: &dyn Fn() -> bool,
    ) -> (Vec<Package>, Vec<Relationship>, Vec<Project>) {
        let databases = Databases::of(&self.stack);
        let (os, mut others, mut files) = self.sightings(&databases);
        self.remove_locked_modules(&mut others);
        self.mark_provenance(&mut others);
        self.mark_development(&mut others, &files);
        let is_project = self.is_directory && distro.is_none();
        let mut leftovers = self.account(&mut others, is_project);
        let test_directories = self.mark_test_data(&mut others, is_project);
        sbom_file::keep_unseen(&mut others, |sighting| &sighting.package);
        jvm::keep_undescribed(&mut others, |sighting| &sighting.package, |it| &it.path);
        self.name_archives(&mut others);
        self.remove_replaced_distributions(&mut others);
        self.add_wheel_sources(&mut others);
        let homes = os.iter().chain(&others).filter_map(home_of).collect();
        let mut merged: BTreeMap<Key, Package> = BTreeMap::new();
        for mut sighting in os {
            sighting.package.purl =
                os_purl(&sighting.package, distro).unwrap_or(sighting.package.purl);
            self.add_licenses(&mut sighting.package);
            join(&mut merged, &mut files, sighting, None);
        }
        // Conda and Bitnami also own files, although they are not the distribution's package manager.
        let installs = |it: &mut Sighting| {
            matches!(it.package.kind, PackageKind::Conda | PackageKind::Bitnami)
        };
        for sighting in others.extract_if(.., installs) {
            join(&mut merged, &mut files, sighting, None);
        }
        let unread: Vec<String> = self.stack.unread().map(|seen| seen.path.to_string()).collect();
        let programs = executables::paths(&self.stack, &self.problems);
        let evidence = others
            .iter()
            .map(|seen| &seen.path)
            .chain(&unread)
            .chain(&programs)
            .map(String::as_str);
        let evidence = evidence.chain(leftovers.iter().map(|it| it.path.as_str())).collect();
        let owners = owners(&self.stack, &merged, &files, &evidence, &databases, going_on);

        let installations = Installations::new(&self.stack, &owners, &others, homes);
        let entry_point = self.entry_point.executable(&self.stack);
        executables::account(
            &self.stack,
            &programs,
            &installations,
            entry_point,
            &mut self.problems,
        );

        self.report_unread_links(&owners);
        leftovers.retain(|leftover| !owners.contains_key(&leftover.path));
        self.report_development_directories(test_directories, &leftovers);
        self.report(leftovers);
        package_notes::remove_composed(&mut others);
        package_notes::remove_installed(&mut others, &merged, &owners);

        let mut lists = Lists::default();
        for mut sighting in others {
            let owner = owner_of(&merged, &sighting, owners.get(&sighting.path));
            inherit_release(&merged, &mut sighting, owner.as_ref());

            let listed =
                self.is_directory.then(|| lists.entry(&sighting, self.catalogers)).flatten();
            let id = join(&mut merged, &mut files, sighting, owner);
            lists.add(listed, id);
        }
        let projects = if self.is_directory { self.projects(&lists, &files) } else { Vec::new() };

        if let Some(windows) = self.account_for_windows() {
            add(&mut merged, windows, None);
        }

        let relationships = self.relationships(&files, &databases, going_on);
        let mut packages: Vec<Package> = merged.into_values().collect();
        for package in &mut packages {
            self.finish_package(package);
        }
        packages.sort_by(|a, b| {
            (a.kind, &a.name, &a.version, &a.id).cmp(&(b.kind, &b.name, &b.version, &b.id))
        });
        (packages, relationships, projects)
    }

    fn relationships(
        &mut self,
        files: &[PackageFile<'_>],
        databases: &Databases,
        going_on: &dyn Fn() -> bool,
    ) -> Vec<Relationship> {
        let lists = self.stack.visible().iter().flat_map(|visible| {
            let facts = self.stack.facts(visible.place);
            let owned = facts.map(|facts| facts.found.owned.as_slice()).unwrap_or_default();
            owned.iter().filter(|owned| databases.lists(owned.kind, &visible.path))
        });
        let (relationships, problem) = relations::relationships(files, lists, going_on);
        self.problems.extend(problem);
        relationships
    }

    fn finish_package(&mut self, package: &mut Package) {
        package.locations.sort_by(|a, b| a.path.cmp(&b.path));
        package.locations.dedup();
        if package.locations.len() > LOCATIONS_MAX {
            let what = format!(
                "only {} of {} locations are listed",
                LOCATIONS_MAX,
                package.locations.len()
            );
            let place = format!("{} {}", package.name, package.version);
            self.problems.push(Problem::info("locations_cut", place, what));
            package.locations.truncate(LOCATIONS_MAX);
        }
        package.licenses.truncate(LICENSES_MAX);
    }

    /// Returns the packages of all visible files, with OS packages separate from the rest.
    fn sightings(&mut self, databases: &Databases) -> Sightings<'a> {
        let mut files = Vec::new();
        let mut os = Vec::new();
        let mut others = Vec::new();
        let mut elsewhere = Vec::new();
        let named = self.stack.names_by_links();
        for visible in self.stack.visible() {
            let Some(facts) = self.stack.facts(visible.place) else { continue };
            if facts.found.packages.is_empty() || self.is_second_name(visible, &named) {
                continue;
            }
            // The dpkg status lists the same packages, and their sources too.
            if visible.path == chisel::MANIFEST && databases.has_dpkg_status() {
                self.problems.retain(|it| it.place.get(1..) != Some(chisel::MANIFEST));
                continue;
            }
            let captured = self.stack.read_path(visible.place);
            let mut history = History::default();
            let mut foreign = false;
            let file = files.len();
            for (row, package) in facts.found.packages.iter().enumerate() {
                if package.kind.is_os() && !databases.holds(package.kind, &visible.path) {
                    foreign = true;
                    continue;
                }
                let mut package = package.clone();
                let place = match package.kind.is_os() {
                    true => history.origin(self.layers, visible, &package),
                    false => visible.place,
                };
                self.locate(&mut package, &visible.path, captured, place);
                let path = visible.path.to_string();
                let sighting = Sighting { package, path, origin: Some((file, row)) };
                if sighting.package.kind.is_os() { &mut os } else { &mut others }.push(sighting);
            }
            let (path, ids) = (visible.path.to_string(), vec![None; facts.found.packages.len()]);
            files.push(PackageFile { path, found: &facts.found, ids });
            if foreign {
                elsewhere.push(visible.path.to_string());
            }
        }
        for path in elsewhere {
            let what = "package database belongs to another root and was not read; scan that root \
                 separately";
            self.problems.push(Problem::degraded(
                "package_database_elsewhere",
                format!("/{path}"),
                what,
            ));
        }
        // Cached package files do not show which packages are installed.
        let of_database = |sighting: &Sighting| !is_package_file(&sighting.path);
        if os.iter().any(of_database) {
            os.retain(of_database);
            self.problems.retain(|problem| problem.code != "package_file_malformed");
        }
        self.add_store_directories(&mut os);
        (os, others, files)
    }

    /// Derives packages from the directory names in a Nix store if there is no Nix database.
    fn add_store_directories(&mut self, os: &mut Vec<Sighting>) {
        let has_database = os.iter().any(|sighting| sighting.package.kind == PackageKind::Nix);
        if has_database || !self.catalogers.has("nix") {
            return;
        }
        let visible = self.stack.visible().iter();
        let directory =
            |seen: &&VisibleEntry<'_>| self.stack.entry(seen.place).kind == FileKind::Directory;
        let named = visible.filter_map(|seen| Some((nix::of_directory(&seen.path)?, seen)));
        let mut found: Vec<Sighting> = named
            .filter(|(_, seen)| directory(seen))
            .take(PACKAGES_PER_LAYER_MAX + 1)
            .map(|(package, seen)| self.sighting(package, &seen.path, seen.place))
            .collect();
        if found.len() > PACKAGES_PER_LAYER_MAX {
            found.pop();
            let what =
                format!("the Nix store exceeds the limit of {PACKAGES_PER_LAYER_MAX} packages");
            self.problems.push(Problem::degraded("packages_dropped", "/nix/store", what));
        }
        os.append(&mut found);
    }

    /// Creates a sighting for a package that is identified by an entry rather than its content.
    pub(crate) fn sighting(&self, mut package: Package, path: &str, place: Place) -> Sighting {
        self.locate(&mut package, path, "", place);
        Sighting { package, path: path.to_owned(), origin: None }
    }

    /// Names Java archives after their paths in the image's Maven repositories.
    fn name_archives(&mut self, others: &mut Vec<Sighting>) {
        let repositories = Repositories::of(&self.stack, others, &self.problems);
        for sighting in others.iter_mut() {
            repositories.rename(sighting);
        }
        let named = repositories.named(&self.stack, &mut self.problems);
        others.extend(
            named.into_iter().map(|(package, it)| self.sighting(package, &it.path, it.place)),
        );
    }

    /// Returns true if the entry is only another name for a binary that is already reported.
    ///
    /// A hard link to a visible binary is such a name, unless a later layer replaced the target. A
    /// hard link to a metadata file is not: each of its names is a separate location, as in package
    /// stores that link every file. A binary with an opaque name is reported at its first link with
    /// a descriptive name, which `named` provides.
    fn is_second_name(&self, visible: &VisibleEntry<'_>, named: &NumberMap<Place, Place>) -> bool {
        let entry = self.stack.entry(visible.place);
        let content = self.stack.content(visible.place);
        if entry.kind != FileKind::Hardlink {
            return named.contains_key(&content);
        }
        let binary = matches!(
            self.catalogers.select(entry.path, entry.mode, 1),
            Some(SelectedReader::Binary) | None
        );
        if !binary || self.stack.is_read(visible.place) {
            return false;
        }
        if let Some(first) = named.get(&content) {
            return *first != visible.place;
        }
        let target = self.stack.open(entry.link);
        target.is_some_and(|target| self.stack.content(target.place) == content)
    }

    fn locate(&self, package: &mut Package, path: &str, captured: &str, place: Place) {
        let layer = self.layers[usize::from(place.0)].diff_id;
        let here = format!("/{path}");
        if package.locations.is_empty() {
            package.locations.push(Location { path: here, layer });
            return;
        }
        for location in &mut package.locations {
            let path = location.path.trim_start_matches('/');
            // Member paths start with the archive's path, which may differ from the path it was
            // read under.
            location.path = match path.strip_prefix(captured) {
                Some(member) if member.is_empty() || member.starts_with('!') => {
                    format!("{here}{member}")
                }
                _ if path.starts_with('!') => format!("{here}{path}"),
                _ => format!("{here}!{path}"),
            };
            location.layer = layer;
        }
    }

    /// Adds an OS package's licenses from other files. Debian uses
    /// `/usr/share/doc/<package>/copyright`, often through a link to another package's directory.
    /// Portage uses a file next to the file list.
    fn add_licenses(&self, package: &mut Package) {
        let path = match (package.kind, &package.locations[..]) {
            (PackageKind::Deb, _) => format!("usr/share/doc/{}/copyright", package.name),
            (PackageKind::Portage, [place, ..]) => {
                format!("{}/LICENSE", split(place.path.trim_start_matches('/')).0)
            }
            _ => return,
        };
        let facts = self.stack.open(&path).and_then(|seen| self.stack.facts(seen.place));
        let stated = facts.iter().flat_map(|facts| &facts.found.licenses);
        for license in stated.flat_map(|owned| &owned.licenses) {
            if !package.licenses.contains(license) {
                package.licenses.push(license.clone());
            }
        }
    }
}

/// Merges a sighting and records the resulting package ID.
fn join(
    merged: &mut BTreeMap<Key, Package>,
    files: &mut [PackageFile<'_>],
    sighting: Sighting,
    owner: Option<PackageId>,
) -> PackageId {
    let id = add(merged, sighting.package, owner);
    if let Some((file, row)) = sighting.origin {
        files[file].ids[row] = Some(id.clone());
    }
    id
}
