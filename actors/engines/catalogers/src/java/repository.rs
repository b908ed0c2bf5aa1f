//! Derives an archive's group, artifact and version from its path in a Maven repository.
//!
//! Layout: Maven, "Repository Layout", `default`: `<group with
//! slashes>/<artifact>/<version>/<artifact>-<version>[-<classifier>].<extension>`. Distributions
//! install archives elsewhere under their own names and link to them from such a repository
//! (Debian: `/usr/share/maven-repo`), where `debian` stands for any version.

use super::super::octets::cut;
use super::limits::NAME_BYTES_MAX;
use super::{listed, names, origin, package};
use kedge_artifact::package::{Package, PackageDetails};

/// Root directories of the Maven repositories found in images.
const ROOTS: [&str; 4] = ["/maven-repo/", "/.m2/repository/", "/m2/repository/", "/maven2/"];

/// The placeholder version under which Debian also links every archive.
const ANY_VERSION: &str = "debian";

/// The coordinates in a repository path.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct RepositoryEntry {
    group: String,
    artifact: String,
    /// `None` for the placeholder version.
    version: Option<String>,
}

/// Parses a path without a leading slash. Returns `None` if it is not in a Maven repository.
pub fn place(path: &str) -> Option<RepositoryEntry> {
    if !names::is_archive(path.as_bytes()) {
        return None;
    }
    let inside = ROOTS.iter().find_map(|root| {
        let at = path.find(root).map(|at| at + root.len());
        at.or_else(|| path.starts_with(&root[1..]).then_some(root.len() - 1))
    })?;
    let mut parts = path[inside..].rsplitn(4, '/');
    let (file, version, artifact) = (parts.next()?, parts.next()?, parts.next()?);
    let group = parts.next()?.replace('/', ".");
    let rest = file.strip_prefix(artifact)?.strip_prefix('-')?.strip_prefix(version)?;
    let fits = rest.starts_with(['.', '-']) && listed(&group, artifact, version).is_some();
    fits.then(|| RepositoryEntry {
        group,
        artifact: artifact.to_owned(),
        version: (version != ANY_VERSION).then(|| version.to_owned()),
    })
}

/// Picks the entry that identifies an archive. If there are several entries, this is the only entry
/// that has the archive's artifact or version. There can be several because repositories also list
/// some archives under the names of the artifacts that they replace.
fn one<'p>(
    places: &'p [RepositoryEntry],
    artifact: &str,
    version: &str,
) -> Option<&'p RepositoryEntry> {
    let only = |test: &dyn Fn(&RepositoryEntry) -> bool| {
        let mut fitting = places.iter().filter(|place| test(place));
        let first = fitting.next()?;
        let same = |place: &RepositoryEntry| {
            (&place.group, &place.artifact) == (&first.group, &first.artifact)
        };
        fitting.all(same).then_some(first)
    };
    // Prefer entries with a version.
    only(&|place| place.version.is_some())
        .or_else(|| only(&|place| place.artifact == artifact && place.version.is_some()))
        .or_else(|| only(&|place| place.version.as_deref() == Some(version)))
        .or_else(|| only(&|_| true))
        .or_else(|| only(&|place| place.artifact == artifact))
}

/// Applies the repository's coordinates to an archive whose group is unknown or inferred.
pub fn rename(archive: &mut Package, places: &[RepositoryEntry]) {
    let PackageDetails::Java { group, artifact, classes, .. } = &mut archive.details else {
        return;
    };
    let Some(place) = one(places, artifact, &archive.version) else { return };
    let version = place.version.clone().unwrap_or_else(|| archive.version.clone());
    let Some(named) = listed(&place.group, &place.artifact, &version) else { return };
    (*group, *artifact) = (Some(place.group.clone()), place.artifact.clone());
    classes.clear();
    (archive.name, archive.version, archive.purl) = (named.name, version, named.purl);
}

/// If the group is still unknown, takes it from the known project whose classes the archive
/// contains. `classes` is kept, because it marks the group as inferred.
pub fn name_by_project(archive: &mut Package) {
    let PackageDetails::Java { group, artifact, classes, .. } = &mut archive.details else {
        return;
    };
    let project = origin::of_project(classes, artifact).filter(|_| group.is_none());
    let Some(project) = project else { return };
    let named = package((Some(project), artifact, &archive.version), None, &[]);
    *group = Some(project.to_owned());
    (archive.name, archive.purl) = (named.name, named.purl);
}

/// Builds the package for an archive that contains no version. Returns `None` if the repositories
/// do not provide a version either.
pub fn named(path: &str, places: &[RepositoryEntry]) -> Option<Package> {
    let place = one(places, &names::parse(path).artifact, "")?;
    let version = cut(place.version.clone()?, NAME_BYTES_MAX);
    Some(package((Some(&place.group), &place.artifact, &version), None, &[]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn coordinates_of(path: &str) -> Option<String> {
        let RepositoryEntry { group, artifact, version } = place(path)?;
        Some(format!("{group}:{artifact}:{}", version.as_deref().unwrap_or("?")))
    }

    #[test]
    fn places_of_repositories() {
        for (path, expected) in [
            ("usr/share/maven-repo/org/ow2/asm/asm/9.4/asm-9.4.jar", Some("org.ow2.asm:asm:9.4")),
            ("maven-repo/a/b/1/b-1.jar", Some("a:b:1")),
            ("usr/share/maven-repo/a/b/debian/b-debian.jar", Some("a:b:?")),
            ("root/.m2/repository/a/b/1/b-1-tests.jar", Some("a:b:1")),
            ("x/.cache/coursier/v1/https/r.org/maven2/a/c/b/1/b-1.jar", Some("a.c:b:1")),
            ("usr/share/maven-repo/a/b/1/b-1.pom", None),
            ("usr/share/maven-repo/a/b/1/c-1.jar", None),
            ("usr/share/maven-repo/a/b/1/b-12.jar", None),
            ("usr/share/maven-repo/b/1/b-1.jar", None),
            ("usr/share/maven-repo/a b/b/1/b-1.jar", None),
            ("usr/share/java/asm-9.4.jar", None),
        ] {
            assert_eq!(coordinates_of(path).as_deref(), expected, "{path}");
        }
    }

    #[test]
    fn one_name_out_of_several() {
        let places = |paths: &[&str]| -> Vec<RepositoryEntry> {
            let path = |text: &&str| place(&format!("maven-repo/{text}"));
            paths.iter().map(|text| path(text).unwrap()).collect()
        };
        let which = |paths: &[&str], artifact: &str, version: &str| {
            let places = places(paths);
            one(&places, artifact, version)
                .map(|place| format!("{}:{}", place.group, place.artifact))
        };
        let both = ["a/x/1/x-1.jar", "b/y/1/y-1.jar"];
        assert_eq!(which(&both, "y", "1").as_deref(), Some("b:y"));
        assert_eq!(which(&both, "z", "1"), None, "either may be it");
        // The old name is linked only under the placeholder version.
        let old = ["asm/asm/debian/asm-debian.jar", "org/ow2/asm/asm/9/asm-9.jar"];
        assert_eq!(which(&old, "asm", "9").as_deref(), Some("org.ow2.asm:asm"));
        assert_eq!(which(&old[..1], "asm", "9").as_deref(), Some("asm:asm"));
        assert!(named("x/asm.jar", &places(&old[..1])).is_none(), "no version anywhere");
        assert_eq!(named("x/asm.jar", &places(&old)).unwrap().purl, "pkg:maven/org.ow2.asm/asm@9");
    }
}
