//! Libraries that have no Maven metadata, and whose classes were copied into another archive, as the
//! Shade and Shadow plugins do. Some state their version in a member. The others are only named.

use super::listed;
use kedge_artifact::java::{is_organization, resembles, words};
use kedge_artifact::package::{Package, PackageDetails};
use std::collections::BTreeMap;

/// A member whose first version number is that of a library, with the library's group and artifact.
const VERSION_FILES: [(&str, &str, &str); 5] = [
    ("com/mysql/cj/Constants.class", "com.mysql", "mysql-connector-j"),
    ("kafka/kafka-version.properties", "org.apache.kafka", "kafka-clients"),
    (
        "org/apache/catalina/util/ServerInfo.properties",
        "org.apache.tomcat.embed",
        "tomcat-embed-core",
    ),
    ("org/h2/engine/Constants.class", "com.h2database", "h2"),
    ("org/postgresql/util/DriverInfo.class", "org.postgresql", "postgresql"),
];

/// Maximum size of such a member. The largest has 6 KB.
pub(super) const VERSION_FILE_BYTES_MAX: usize = 64 << 10;

/// A Java package with fewer classes is not reported as a library.
const LIBRARY_CLASSES_MIN: usize = 20;

/// Maximum Java packages that a remark names.
const NAMES_MAX: usize = 20;

pub(super) fn is_version_file(member: &[u8]) -> bool {
    VERSION_FILES.iter().any(|(name, ..)| name.as_bytes() == member)
}

/// Returns the library that a version file belongs to, unless `known` already has it.
pub(super) fn library(member: &[u8], content: &[u8], known: &[Package]) -> Option<Package> {
    let &(_, group, artifact) = VERSION_FILES.iter().find(|it| it.0.as_bytes() == member)?;
    let version = first_version(content)?;

    // MySQL's driver moved in release 8.0.31.
    let old_patch = version.strip_prefix("8.0.").and_then(|patch| patch.parse::<u8>().ok());
    let (group, artifact) = match group {
        "com.mysql" if old_patch.is_some_and(|patch| patch < 31) => {
            ("mysql", "mysql-connector-java")
        }
        _ => (group, artifact),
    };

    let is_same = |package: &Package| package.name.rsplit(':').next() == Some(artifact);
    listed(group, artifact, version).filter(|_| !known.iter().any(is_same))
}

/// Returns false for Tomcat's version file in `catalina.jar`, which is only a part of the embedded
/// server.
pub(super) fn is_whole(member: &[u8], classes: &[(&[u8], usize)]) -> bool {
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
pub(super) fn unidentified(classes: &[(&[u8], usize)], known: &[Package]) -> Vec<String> {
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
