//! Java archives (JAR, WAR, EAR and similar) and the archives nested in them, read from memory with
//! `zip`, also inside ZIP files. `gradle`, `sbt` and `pom` catalog source projects instead.
//!
//! An archive's *coordinates* are its group, artifact and version. `identity` determines them:
//!
//! - `pom.properties`, or a `pom.xml` without one, takes precedence. An archive with several is
//!   *shaded*: each is a package, and the one that matches the file name is the archive itself.
//! - Otherwise the artifact comes from the file name, the version from the file name or the
//!   manifest, and the group from the evidence in `origin`. The group may remain unknown.
//!   `renamed` first corrects a file name that the content contradicts.
//! - If a Maven repository contains the archive or a link to it, the squash uses the coordinates
//!   from that path ([`repository`]).
//!
//! An archive larger than `ARCHIVE_BYTES_MAX` arrives
//! reduced by `skim`: it has every member's name, only the content selected by `keep`, and a
//! different hash from the file, which the caller discards.
//!
//! Locations of nested archives are absolute and joined with `!` (`/app/a.war!WEB-INF/lib/b.jar`).
//! The captured file's own packages have no location.

mod bundled;
pub(super) mod gradle;
mod identity;
mod libraries;
mod licensing;
mod limits;
mod metadata;
mod names;
mod origin;
pub mod pom;
mod renamed;
pub mod repository;
pub(super) mod sbt;
pub(super) mod skim;
#[cfg(test)]
mod tests;
pub(super) mod zip;

pub(crate) use self::identity::listed;
use self::identity::{ArchiveIdentity, itself, named, package};
use self::limits::{
    ARCHIVE_BYTES_MAX, ARCHIVES_MAX, INFLATED_BYTES_MAX, LIVE_BYTES_MAX, LOCATION_BYTES_MAX,
    MANIFEST_BYTES_MAX, MEMBERS_MAX, NESTING_MAX, PACKAGES_MAX, POM_BYTES_MAX,
    PROPERTIES_BYTES_MAX, PROPERTIES_FILES_MAX,
};
use self::metadata::{Coordinates, Manifest};
use self::origin::MemberEvidence;
use self::skim::{Contents, Keep};
use self::zip::{Archive, Member, ZipError};
use super::octets::{FileProblems, cut};
use super::{CatalogResult, Cataloger, CatalogerInput, Containment, Reads, Want};
use crate::evidence::is_in_installed_package;
use kedge_artifact::digest::Digest;
use kedge_artifact::hash::Hash;
use kedge_artifact::java::CLASSES_NOT_IDENTIFIED;
use kedge_artifact::package::{Location, Package};
use kedge_artifact::problem::{Problem, ProblemSeverity};
use std::borrow::Cow;
use std::collections::{HashMap, HashSet};

pub(super) const CATALOGER: Cataloger = Cataloger {
    name: "java",
    about: "Java archives, including nested ones: jar, war, ear",
    reads: Reads::Installed,
    version: 9,
    endings: &[
        ".jar", ".war", ".ear", ".par", ".sar", ".nar", ".jpi", ".hpi", ".kar", ".lpkg", ".zip",
    ],
    wants,
    catalog,
};

/// Problem code for an archive whose version cannot be determined.
pub const VERSION_UNKNOWN: &str = "java_version_unknown";

/// Message of the remark about an archive whose name only its file name states.
pub const NAME_NOT_CONFIRMED: &str = "the content does not confirm the name of the archive";

fn wants(path: &str, _mode: u32, size: u64) -> Want {
    let is_wanted =
        names::is_archive(path.as_bytes()) || is_zip(path) && !is_in_installed_package(path);

    if !is_wanted {
        Want::No
    } else if size > ARCHIVE_BYTES_MAX {
        Want::Skimmed { contents: Contents::Java }
    } else {
        Want::Whole { bytes_max: ARCHIVE_BYTES_MAX }
    }
}

fn is_zip(path: &str) -> bool {
    path.rsplit_once('.').is_some_and(|(_, extension)| extension == "zip")
}

/// Selects the members to keep when skimming a large archive. Other members keep only their names.
fn keep(name: &[u8]) -> Keep {
    let of_maven = memchr::memmem::find(name, b"META-INF/maven/").is_some();
    if name.eq_ignore_ascii_case(b"META-INF/MANIFEST.MF")
        || bundled::is_version_file(name)
        || licensing::role(name).is_some()
        || of_maven && (name.ends_with(b"/pom.properties") || name.ends_with(b"/pom.xml"))
    {
        return Keep::Content(MANIFEST_BYTES_MAX + 1);
    }
    if names::is_archive(name) { Keep::Archive } else { Keep::Name }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let mut walk = Walk {
        problems: FileProblems::of(file.path),
        packages: Vec::new(),
        holds: Vec::new(),
        members_left: MEMBERS_MAX,
        archives_left: ARCHIVES_MAX,
        inflated_left: INFLATED_BYTES_MAX,
        live_left: LIVE_BYTES_MAX,
        licenses: licensing::LicenseReader::new(),
    };

    let place = format!("/{}", file.path);
    if is_zip(file.path) {
        walk.container(file.bytes, &place);
    } else {
        walk.archive(file.bytes, &place, 0, None);
    }

    CatalogResult {
        packages: walk.packages,
        holds: walk.holds,
        problems: walk.problems.finish(),
        license_texts: walk.licenses.texts,
        ..CatalogResult::default()
    }
}

/// State and remaining budgets for one captured archive and all archives nested in it.
struct Walk {
    problems: FileProblems,
    packages: Vec<Package>,
    holds: Vec<Containment>,
    members_left: usize,
    archives_left: usize,
    inflated_left: usize,
    live_left: usize,
    licenses: licensing::LicenseReader,
}

/// The members of an archive that the cataloger reads.
#[derive(Default)]
struct RelevantMembers<'a> {
    manifest: Option<Member<'a>>,
    properties: Vec<Member<'a>>,
    /// The `pom.xml` files under `META-INF/maven`.
    poms: Vec<Member<'a>>,
    nested: Vec<Member<'a>>,
    version_files: Vec<Member<'a>>,
    license_files: Vec<Member<'a>>,
    signs: MemberEvidence<'a>,
}

impl Walk {
    fn degraded(&mut self, code: &str, place: &str, message: impl Into<String>) {
        self.problems.push(Problem::degraded(code, place, message));
    }

    /// Catalogs the Java archives in a ZIP file. Most such files have only data, so damage is no gap.
    fn container(&mut self, bytes: &[u8], place: &str) {
        let Ok(archive) = Archive::open(bytes) else { return };

        for member in archive.members().map_while(Result::ok) {
            if names::is_archive(member.name) {
                self.nested(&archive, &member, place, 0, None);
            }
        }
    }

    /// Catalogs one archive. `outer` is the package of the enclosing archive.
    fn archive(&mut self, bytes: &[u8], place: &str, depth: usize, outer: Option<u32>) {
        if self.archives_left == 0 {
            return;
        }
        self.archives_left -= 1;
        if self.archives_left == 0 {
            self.degraded(
                "java_too_many_archives",
                place,
                "too many nested archives (limit: 10000)",
            );
        }
        let archive = match Archive::open(bytes) {
            Ok(archive) => archive,
            Err(error) => return self.not_an_archive(bytes, place, error),
        };
        let interesting = self.members(&archive, place, bytes.starts_with(b"PK\x03\x04"));
        let manifest = interesting.manifest.as_ref().map(|member| {
            let content = self.content(&archive, member, place, MANIFEST_BYTES_MAX, true);
            content.map(|content| metadata::manifest(&content)).unwrap_or_default()
        });
        let coordinates = self.coordinates(&archive, &interesting, place);
        let manifest = manifest.unwrap_or_default();
        let itself = self.identify(place, depth, coordinates, &manifest, &interesting.signs);
        if let Some(package) = itself.itself.map(|index| &mut self.packages[index]) {
            package.hashes.extend(Hash::new("SHA-256", &Digest::of(bytes).hex()));
            self.licenses.read(&archive, &interesting.license_files, package);
        }
        self.add_bundled(&archive, &interesting, &manifest, (place, depth), &itself);
        let itself = self.record_nesting(outer, itself);
        if !interesting.nested.is_empty() && depth == NESTING_MAX {
            self.degraded(
                "java_nested_too_deep",
                place,
                "archives nested more than 8 levels deep are not read",
            );
            return;
        }
        for member in &interesting.nested {
            self.nested(&archive, member, place, depth, itself);
        }
    }

    /// Returns the sorted coordinates in an archive's Maven metadata.
    fn coordinates(
        &mut self,
        archive: &Archive<'_>,
        interesting: &RelevantMembers<'_>,
        place: &str,
    ) -> Vec<Coordinates> {
        let poms: HashMap<&[u8], &Member<'_>> =
            interesting.poms.iter().map(|pom| (member_directory(pom), pom)).collect();
        let mut all = Vec::new();
        for member in &interesting.properties {
            let content = self.content(archive, member, place, PROPERTIES_BYTES_MAX, false);
            let Some(mut stated) = content.and_then(|it| metadata::coordinates(&it)) else {
                continue;
            };
            // Only credits depend on this file, so a read failure is not a gap.
            let bytes_max = POM_BYTES_MAX.min(self.inflated_left);
            if let Some(pom) = poms.get(member_directory(member)) {
                let content = archive.read(pom, bytes_max, true);
                let inflated = content.as_ref().map_or(bytes_max, |it| it.len());
                self.inflated_left -= inflated.min(self.inflated_left);
                stated.credit(&content.unwrap_or_default());
            }
            all.push(stated);
        }
        for member in interesting.poms_alone() {
            let content = self.content(archive, member, place, POM_BYTES_MAX, false);
            all.extend(content.and_then(|content| pom::coordinates(&content)));
        }
        all.sort();
        all.dedup();
        all
    }

    fn not_an_archive(&mut self, bytes: &[u8], place: &str, error: ZipError) {
        let severity = match bytes.starts_with(b"PK") {
            true => ProblemSeverity::Degraded,
            // Not a ZIP file despite its extension, so no packages are missed.
            false => ProblemSeverity::Info,
        };
        let (code, place) = ("java_not_an_archive".to_owned(), place.to_owned());
        self.problems.push(Problem { code, severity, place, message: error.to_string() });
    }

    /// Scans the central directory once. `starts` is true if the file begins with a local header.
    fn members<'a>(
        &mut self,
        archive: &Archive<'a>,
        place: &str,
        starts: bool,
    ) -> RelevantMembers<'a> {
        let mut found = RelevantMembers::default();
        let mut seen = HashSet::new();
        let (mut count, mut is_listed) = (0u64, false);
        for member in archive.members() {
            let member = match member {
                Ok(member) => member,
                Err(error) => {
                    self.degraded("java_archive_damaged", place, error.to_string());
                    return found;
                }
            };
            count += 1;
            is_listed |= archive.begins_with(&member);
            if self.members_left == 0 {
                self.degraded(
                    "java_too_many_members",
                    place,
                    "too many archive members (limit: 2000000)",
                );
                return found;
            }
            self.members_left -= 1;
            found.signs.note(member.name);
            if found.take(member) && !seen.insert(member.name) {
                let name = String::from_utf8_lossy(member.name);
                let message = format!("archive has two members named {name:?}");
                // Both are read.
                self.problems.push(Problem::info("java_duplicate_member", place, message));
            }
        }
        // Old writers store the count modulo 65,536.
        if count != archive.declared_count && count & 0xffff != archive.declared_count {
            let message = format!(
                "archive declares {} members, but its central directory lists {count}",
                archive.declared_count
            );
            self.degraded("java_member_count", place, message);
        }
        if starts && !is_listed {
            // A member was removed from the central directory, or another archive is prepended to
            // this archive.
            let what = "skipped members at the start of the archive that are not in its central \
                 directory; Java ignores them too";
            self.problems.push(Problem::info("java_members_unlisted", place, what));
        }
        if found.properties.len().max(found.poms.len()) > PROPERTIES_FILES_MAX {
            found.properties.truncate(PROPERTIES_FILES_MAX);
            found.poms.truncate(PROPERTIES_FILES_MAX);
            self.degraded(
                "java_too_many_poms",
                place,
                "too many pom.properties or pom.xml files (limit: 5000)",
            );
        }
        found
    }

    /// Reads one member within the budgets. Records a problem on failure.
    fn content<'a>(
        &mut self,
        archive: &Archive<'a>,
        member: &Member<'a>,
        place: &str,
        bytes_max: usize,
        cut_ok: bool,
    ) -> Option<Cow<'a, [u8]>> {
        let bytes_max = bytes_max.min(self.inflated_left);
        let error = match archive.read(member, bytes_max, cut_ok) {
            Ok(content) => {
                if matches!(content, Cow::Owned(_)) {
                    self.inflated_left -= content.len().min(self.inflated_left);
                }
                return Some(content);
            }
            Err(error) => error,
        };
        // Bytes decompressed before a failure also count against the budget.
        if matches!(error, ZipError::TooLarge(_) | ZipError::Data) {
            self.inflated_left -= bytes_max;
        }
        let name = String::from_utf8_lossy(member.name);
        self.degraded("java_member_unreadable", place, format!("{name:?}: {error}"));
        None
    }

    fn nested(
        &mut self,
        archive: &Archive<'_>,
        member: &Member<'_>,
        place: &str,
        depth: usize,
        outer: Option<u32>,
    ) {
        if self.archives_left == 0 {
            return;
        }
        let Some(content) = self.content(archive, member, place, self.live_left, false) else {
            return;
        };
        let name = String::from_utf8_lossy(member.name);
        let below = cut(format!("{place}!{name}"), LOCATION_BYTES_MAX);
        let alive = match &content {
            Cow::Owned(content) => content.len().min(self.live_left),
            Cow::Borrowed(_) => 0,
        };
        self.live_left -= alive;
        self.archive(&content, &below, depth + 1, outer);
        self.live_left += alive;
    }

    /// Adds the packages of one archive: the archive itself and any shaded artifacts.
    fn identify(
        &mut self,
        place: &str,
        depth: usize,
        coordinates: Vec<Coordinates>,
        manifest: &Manifest,
        signs: &MemberEvidence<'_>,
    ) -> ArchivePackages {
        let mut file = names::parse(place);
        let mut own = itself(&file, &coordinates, manifest);
        let mut classes = String::new();
        let library = signs.only_library();
        if !matches!(own, ArchiveIdentity::Stated(_)) {
            classes = signs.package_of_classes();
            file = renamed::original(file, manifest, &classes, library);
            own = itself(&file, &coordinates, manifest);
        }

        let locations = locations(place, depth);
        let mut packages = Vec::new();
        for (index, stated) in coordinates.iter().enumerate() {
            let described = own == ArchiveIdentity::Stated(index);
            packages.push(stated.package(described.then_some(manifest), &locations));
        }
        let mut itself = None;
        match own {
            ArchiveIdentity::Stated(index) => itself = Some(index),
            ArchiveIdentity::Named(version) => {
                let is_unconfirmed = renamed::is_unconfirmed(&file, manifest, &classes, library);
                let origin = signs.origin(&file, manifest, classes);
                if is_unconfirmed && !origin.classes.is_empty() {
                    self.problems.push(Problem::info(
                        CLASSES_NOT_IDENTIFIED,
                        place,
                        NAME_NOT_CONFIRMED,
                    ));
                }
                packages.insert(0, named((&file, &version), origin, manifest, &locations));
                itself = Some(0);
            }
            ArchiveIdentity::Unknown if packages.is_empty() => {
                let origin = signs.origin(&file, manifest, classes);
                if origin.classes.is_empty() {
                    let what = "no version in pom.properties, the file name or the manifest";
                    self.problems.push(Problem::info(VERSION_UNKNOWN, place, what));
                } else {
                    // The matcher reports a gap if there are advisories for this package.
                    packages.push(named((&file, ""), origin, manifest, &locations));
                    itself = Some(0);
                }
            }
            ArchiveIdentity::Unknown => {}
        }
        let left = PACKAGES_MAX - self.packages.len();
        if packages.len() > left {
            self.degraded("java_too_many_packages", place, "archive has more than 50000 packages");
            packages.truncate(left);
        }
        let first = self.packages.len();
        self.packages.append(&mut packages);
        let itself = itself.map(|index| first + index).filter(|at| *at < self.packages.len());
        ArchivePackages { first, itself }
    }

    /// Records that `outer` contains the archive, and that the archive contains its shaded
    /// artifacts. Returns the package that contains any nested archives.
    fn record_nesting(&mut self, outer: Option<u32>, identified: ArchivePackages) -> Option<u32> {
        let ArchivePackages { first, itself } = identified;
        let itself = itself.map(|index| index as u32);
        for inner in first as u32..self.packages.len() as u32 {
            let around = if itself == Some(inner) { outer } else { itself.or(outer) };
            self.holds.extend(around.map(|outer| Containment { outer, inner }));
        }
        itself.or(outer)
    }
}

/// Returns the location of a nested archive. The squash locates the captured file itself.
fn locations(place: &str, depth: usize) -> Vec<Location> {
    match depth {
        0 => Vec::new(),
        _ => vec![Location { path: place.to_owned(), layer: None }],
    }
}

/// The packages of one archive, starting at index `first`. One of them may be the archive itself.
struct ArchivePackages {
    first: usize,
    itself: Option<usize>,
}

impl<'a> RelevantMembers<'a> {
    /// Keeps the member and returns true if it is relevant.
    fn take(&mut self, member: Member<'a>) -> bool {
        let name = member.name;
        if name.eq_ignore_ascii_case(b"META-INF/MANIFEST.MF") {
            self.manifest.get_or_insert(member);
        } else if name.ends_with(b"/pom.properties")
            && memchr::memmem::find(name, b"META-INF/maven/").is_some()
        {
            self.properties.push(member);
        } else if name.ends_with(b"/pom.xml")
            && memchr::memmem::find(name, b"META-INF/maven/").is_some()
        {
            self.poms.push(member);
        } else if bundled::is_version_file(name) {
            self.version_files.push(member);
        } else if names::is_archive(name) {
            self.nested.push(member);
        } else {
            self.license_files.extend(licensing::role(name).map(|_| member));
            return false;
        }
        true
    }

    /// Yields each `pom.xml` that has no `pom.properties` in its directory.
    fn poms_alone(&self) -> impl Iterator<Item = &Member<'a>> {
        let with_properties: HashSet<&[u8]> =
            self.properties.iter().map(member_directory).collect();
        self.poms.iter().filter(move |member| !with_properties.contains(member_directory(member)))
    }
}

/// Returns a member's directory, with the trailing slash.
fn member_directory<'a>(member: &Member<'a>) -> &'a [u8] {
    &member.name[..memchr::memrchr(b'/', member.name).map_or(0, |at| at + 1)]
}
