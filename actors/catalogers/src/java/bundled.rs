//! Libraries that have no Maven metadata, and whose classes were copied into another archive, as the
//! Shade and Shadow plugins do. The version of a known library is in one of its members or in the
//! application's POM, or it remains unknown. Other libraries are only named in a remark.

use super::identity::package;
use super::libraries::Library;
use super::limits::{PACKAGES_MAX, POM_BYTES_MAX};
use super::metadata::Manifest;
use super::renamed::is_below;
use super::zip::Archive;
use super::{ArchivePackages, RelevantMembers, Walk, listed, locations, pom};
use kedge_artifact::java::{CLASSES_NOT_IDENTIFIED, is_organization, resembles, words};
use kedge_artifact::package::{Package, PackageDetails};
use kedge_artifact::problem::Problem;
use std::collections::BTreeMap;

/// A member whose first version number is that of a library, with the library's directory.
const VERSION_FILES: [(&str, &str); 5] = [
    ("com/mysql/cj/Constants.class", "com/mysql/cj/jdbc"),
    ("kafka/kafka-version.properties", "org/apache/kafka/common/requests"),
    ("org/apache/catalina/util/ServerInfo.properties", ""),
    ("org/h2/engine/Constants.class", "org/h2/mvstore/db"),
    ("org/postgresql/util/DriverInfo.class", "org/postgresql/core"),
];

/// The embedded Tomcat has no directory of its own: it combines those of several archives.
const TOMCAT: (&str, &str) = ("org.apache.tomcat.embed", "tomcat-embed-core");

/// Maximum size of such a member. The largest has 6 KB.
const VERSION_FILE_BYTES_MAX: usize = 64 << 10;

/// A Java package with fewer classes is not reported as a library.
const LIBRARY_CLASSES_MIN: usize = 20;

/// Maximum Java packages that a remark names.
const NAMES_MAX: usize = 20;

impl Walk {
    /// Adds the libraries that the archive contains without metadata.
    pub(super) fn add_bundled(
        &mut self,
        archive: &Archive<'_>,
        members: &RelevantMembers<'_>,
        manifest: &Manifest,
        (place, depth): (&str, usize),
        own: &ArchivePackages,
    ) {
        let classes = members.signs.classes();
        let end_of_stated = self.packages.len();

        for member in members.version_files.iter().filter(|it| is_whole(it.name, classes)) {
            let content = self.content(archive, member, place, VERSION_FILE_BYTES_MAX, true);
            let known = &self.packages[own.first..];
            let found = content.and_then(|it| library(member.name, &it, known));
            self.packages.extend(found);
        }

        let libraries = Library::all_in(classes);
        let others = unlisted(&libraries, &self.packages[own.first..]);
        if !others.is_empty() {
            let application = application(&self.packages, own, manifest);
            let declared = application.map(|it| declared_by(it, archive, members));
            let declared = declared.unwrap_or_default();
            self.packages.extend(others.into_iter().map(|it| with_declared_version(it, &declared)));
        }

        self.packages.truncate(PACKAGES_MAX);
        for added in &mut self.packages[end_of_stated..] {
            added.locations = locations(place, depth);
        }

        // An ordinary library may have several Java packages of its own.
        let packages = &self.packages[own.first..];
        let is_application =
            !manifest.main_class.is_empty() && members.nested.is_empty() && libraries.is_empty();
        if packages.len() < 2 && !is_application {
            return;
        }

        let mut names = unidentified(classes, packages);
        names.retain(|name| !is_below(&manifest.main_class, name));
        if !names.is_empty() {
            let what =
                format!("the archive has classes of unknown libraries: {}", names.join(", "));
            self.problems.push(Problem::info(CLASSES_NOT_IDENTIFIED, place, what));
        }
    }
}

/// Returns the project that built a shaded archive. In `app.jar`, only the main class tells.
fn application<'p>(
    packages: &'p [Package],
    own: &ArchivePackages,
    manifest: &Manifest,
) -> Option<&'p Package> {
    let has_main_class = |package: &&Package| {
        package.name.split_once(':').is_some_and(|(group, _)| is_below(&manifest.main_class, group))
    };
    let mut candidates = packages[own.first..].iter().filter(has_main_class);
    let only = candidates.next().filter(|_| candidates.next().is_none());

    only.or_else(|| packages.get(own.itself?))
}

/// Returns the direct dependencies in the project's POM. Maven never overrides their versions.
fn declared_by(
    project: &Package,
    archive: &Archive<'_>,
    members: &RelevantMembers<'_>,
) -> Vec<Package> {
    let path = format!("META-INF/maven/{}/pom.xml", project.name.replace(':', "/"));
    let member = members.poms.iter().find(|member| member.name == path.as_bytes());
    let content = member.and_then(|member| archive.read(member, POM_BYTES_MAX, false).ok());

    content.map(|content| pom::declared(&content)).unwrap_or_default()
}

pub(super) fn is_version_file(member: &[u8]) -> bool {
    VERSION_FILES.iter().any(|(name, ..)| name.as_bytes() == member)
}

/// Returns the library that a version file belongs to, unless `known` already has it.
fn library(member: &[u8], content: &[u8], known: &[Package]) -> Option<Package> {
    let &(_, directory) = VERSION_FILES.iter().find(|it| it.0.as_bytes() == member)?;
    let version = first_version(content)?;

    let name = Library::at(directory).map(|library| library.name(version));
    let (group, artifact) = name.map_or(TOMCAT, |name| (name.group, name.artifact));

    listed(group, artifact, version).filter(|_| !known.iter().any(|it| artifact_of(it) == artifact))
}

fn artifact_of(package: &Package) -> &str {
    package.name.rsplit(':').next().unwrap_or_default()
}

/// Returns those of an archive's `libraries` that none of its `known` packages stands for.
fn unlisted(libraries: &[Library], known: &[Package]) -> Vec<Library> {
    // A fork or another edition of the library: `bcprov-ext-jdk15on`.
    if let ([library], [archive]) = (libraries, known)
        && library.names().any(|name| resembles(name.artifact, artifact_of(archive)))
    {
        return Vec::new();
    }

    let is_listed = |library: &Library| known.iter().any(|it| library.is_called(artifact_of(it)));
    libraries.iter().filter(|library| !is_listed(library)).copied().collect()
}

/// Returns the package for a library, with the version that the application `declared`. Without a
/// version, the matcher reports a gap if the library has advisories.
fn with_declared_version(library: Library, declared: &[Package]) -> Package {
    let stated = declared.iter().find(|it| !it.development && library.is_called(artifact_of(it)));
    let name = library.name("");

    stated.cloned().unwrap_or_else(|| package((Some(name.group), name.artifact, ""), None, &[]))
}

/// Returns false for Tomcat's version file in `catalina.jar`, which is only a part of the embedded
/// server.
fn is_whole(member: &[u8], classes: &[(&[u8], usize)]) -> bool {
    !member.starts_with(b"org/apache/catalina/")
        || classes.iter().any(|(directory, _)| directory.starts_with(b"org/apache/coyote"))
}

/// Returns the first word that consists of at least three numbers.
fn first_version(content: &[u8]) -> Option<&str> {
    let words = content.split(|byte| !byte.is_ascii_digit() && *byte != b'.');
    let mut words = words.filter_map(|word| std::str::from_utf8(word).ok());
    words.find(|word| word.split('.').count() >= 3 && word.split('.').all(|it| !it.is_empty()))
}

/// Returns the Java packages whose classes belong to none of the `known` packages. `classes` has
/// directories with their number of classes.
fn unidentified(classes: &[(&[u8], usize)], known: &[Package]) -> Vec<String> {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for (directory, count) in classes {
        *counts.entry(project(&String::from_utf8_lossy(directory))).or_default() += count;
    }

    let is_part_of = |project: &str, package: &Package| {
        let is_own = matches!(&package.details, PackageDetails::Java { classes, .. } if resembles(project, classes));
        is_own || resembles(project, &package.name.replace(':', "."))
    };
    let libraries = counts.into_iter().filter(|(_, count)| *count >= LIBRARY_CLASSES_MIN);
    let names = libraries.map(|(project, _)| project).take(NAMES_MAX * NAMES_MAX);
    names.filter(|name| !known.iter().any(|it| is_part_of(name, it))).take(NAMES_MAX).collect()
}

/// Returns the Java package of a directory up to the name of its project: `org.apache.kafka`.
fn project(directory: &str) -> String {
    let names_project = |part: &str| words(part).any(|word| !is_organization(word));
    let parts: Vec<&str> = directory.split('/').collect();
    let end = parts.iter().position(|part| names_project(part)).map_or(parts.len(), |at| at + 1);
    parts[..end].join(".")
}
