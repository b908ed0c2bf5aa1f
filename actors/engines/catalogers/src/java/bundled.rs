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

/// Lists Netty's modules in the archive: `netty-codec-http.version=4.1.42.Final`.
const NETTY_VERSIONS: &str = "META-INF/io.netty.versions.properties";

/// Netty has fewer than 60 modules.
const NETTY_MODULES_MAX: usize = 200;

/// The embedded Tomcat has no directory of its own: it combines those of several archives.
const TOMCAT: (&str, &str) = ("org.apache.tomcat.embed", "tomcat-embed-core");

/// Maximum size of such a member. Netty's is the largest.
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
            for package in versions_in(member.name, &content.unwrap_or_default()) {
                let mut known = self.packages[own.first..].iter();
                if known.all(|it| artifact_of(it) != artifact_of(&package)) {
                    self.packages.push(package);
                }
            }
        }

        let libraries = Library::all_in(classes);
        let repackaged = repackaged(&libraries, &self.packages[own.first..]);
        self.packages.extend(repackaged);

        let known = &self.packages[own.first..];
        let in_place =
            if is_fork(&libraries, known) { Vec::new() } else { unlisted(&libraries, known) };
        let relocated = unlisted(&Library::relocated_in(classes), known);

        let application = application(&self.packages, own, manifest);
        let application = application.filter(|_| !in_place.is_empty() || !relocated.is_empty());
        let declared = application.map(|it| declared_by(it, archive, members)).unwrap_or_default();

        // Without a version, the matcher reports a gap if the library has advisories.
        for library in in_place {
            let name = library.name("");
            let unknown = || package((Some(name.group), name.artifact, ""), None, &[]);
            self.packages.push(declaration(library, &declared).unwrap_or_else(unknown));
        }

        // A relocated library is private to its user, and often reduced to a part. It is no gap.
        let mut names = Vec::new();
        for library in relocated {
            match declaration(library, &declared) {
                Some(package) => self.packages.push(package),
                None => names.push(library.name("").artifact.to_owned()),
            }
        }

        self.packages.truncate(PACKAGES_MAX);
        for added in &mut self.packages[end_of_stated..] {
            added.locations = locations(place, depth);
        }

        // An ordinary library may have several Java packages of its own.
        let packages = &self.packages[own.first..];
        let is_application =
            !manifest.main_class.is_empty() && members.nested.is_empty() && libraries.is_empty();
        if packages.len() > 1 || is_application {
            let others = unidentified(classes, packages).into_iter();
            names.extend(others.filter(|name| !is_below(&manifest.main_class, name)));
        }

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
    member == NETTY_VERSIONS.as_bytes()
        || VERSION_FILES.iter().any(|(name, ..)| name.as_bytes() == member)
}

/// Returns the libraries whose versions a version file states.
fn versions_in(member: &[u8], content: &[u8]) -> Vec<Package> {
    if member != NETTY_VERSIONS.as_bytes() {
        return library(member, content).into_iter().collect();
    }

    let text = String::from_utf8_lossy(content);
    let modules = text.lines().filter_map(|line| line.trim().split_once(".version="));
    let modules = modules.take(NETTY_MODULES_MAX);
    modules.filter_map(|(artifact, version)| listed("io.netty", artifact, version)).collect()
}

fn library(member: &[u8], content: &[u8]) -> Option<Package> {
    let &(_, directory) = VERSION_FILES.iter().find(|it| it.0.as_bytes() == member)?;
    let version = first_version(content)?;

    let name = Library::at(directory).map(|library| library.name(version));
    let (group, artifact) = name.map_or(TOMCAT, |name| (name.group, name.artifact));
    listed(group, artifact, version)
}

/// Returns the library in an OSGi wrapper: `org.apache.servicemix.bundles.spring-beans` 5.3.5_1.
fn repackaged(libraries: &[Library], known: &[Package]) -> Option<Package> {
    let [library] = libraries else { return None };
    let [wrapper] = known else { return None };

    let (_, artifact) = artifact_of(wrapper).rsplit_once('.')?;
    let (version, _) = wrapper.version.split_once('_')?;

    let name = library.name(version);
    listed(name.group, name.artifact, version).filter(|_| library.is_called(artifact))
}

fn artifact_of(package: &Package) -> &str {
    package.name.rsplit(':').next().unwrap_or_default()
}

/// Returns true for a fork or another edition of a library: `bcprov-ext-jdk15on`.
fn is_fork(libraries: &[Library], known: &[Package]) -> bool {
    let [library] = libraries else { return false };
    let [archive] = known else { return false };

    library.names().any(|name| resembles(name.artifact, artifact_of(archive)))
}

/// Returns those of an archive's `libraries` that none of its `known` packages stands for.
fn unlisted(libraries: &[Library], known: &[Package]) -> Vec<Library> {
    let is_listed = |library: &Library| known.iter().any(|it| library.is_called(artifact_of(it)));
    libraries.iter().filter(|library| !is_listed(library)).copied().collect()
}

fn declaration(library: Library, declared: &[Package]) -> Option<Package> {
    declared.iter().find(|it| !it.development && library.is_called(artifact_of(it))).cloned()
}

/// Returns false for Tomcat's version file in `catalina.jar`, which is only a part of the embedded
/// server, and for the version file in an aggregate of Netty that has no classes.
fn is_whole(member: &[u8], classes: &[(&[u8], usize)]) -> bool {
    if member == NETTY_VERSIONS.as_bytes() {
        return !classes.is_empty();
    }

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
