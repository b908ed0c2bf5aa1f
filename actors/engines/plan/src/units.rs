//! Groups the packages that must be upgraded together.

use crate::base::BaseLayers;
use crate::findings::ByPackage;
use crate::origin::outer_archive;
use kedge_artifact::package::{Package, PackageKind};
use std::collections::HashMap;

/// Maven projects that release all their artifacts with one version, as (group, start of the
/// artifact ID, project). Other groups, such as `org.apache.commons`, contain unrelated projects.
const MAVEN_FAMILIES: [(&str, &str, &str); 17] = [
    ("ch.qos.logback", "logback-", "Logback"),
    ("com.fasterxml.jackson.core", "jackson-", JACKSON),
    ("com.fasterxml.jackson.dataformat", "jackson-", JACKSON),
    ("com.fasterxml.jackson.datatype", "jackson-", JACKSON),
    ("com.fasterxml.jackson.jaxrs", "jackson-", JACKSON),
    ("com.fasterxml.jackson.module", "jackson-", JACKSON),
    ("com.google.protobuf", "protobuf-", "Protocol Buffers"),
    ("io.grpc", "grpc-", "gRPC"),
    ("io.netty", "netty-", "Netty"),
    ("org.apache.logging.log4j", "log4j-", "Log4j"),
    ("org.apache.tomcat", "tomcat-", "Tomcat"),
    ("org.apache.tomcat.embed", "tomcat-", "Tomcat"),
    ("org.bouncycastle", "bc", "Bouncy Castle"),
    ("org.eclipse.jetty", "jetty-", "Jetty"),
    ("org.springframework", "spring-", "Spring Framework"),
    ("org.springframework.boot", "spring-boot", "Spring Boot"),
    ("org.springframework.security", "spring-security-", "Spring Security"),
];

pub(crate) const JACKSON: &str = "Jackson";

/// Packages that move to one version together. At least one of them has a finding.
pub(crate) struct Unit<'a> {
    /// The package with the highest risk comes first.
    pub(crate) members: Vec<&'a Package>,
    pub(crate) from_base: bool,
}

impl<'a> Unit<'a> {
    pub(crate) fn lead(&self) -> &'a Package {
        self.members[0]
    }
}

#[derive(PartialEq, Eq, Hash)]
struct Key<'a> {
    kind: PackageKind,
    name: &'a str,
    version: &'a str,
    /// Separates the copies of a family that different applications or layers contain.
    place: Option<(Option<&'a str>, bool)>,
}

/// Returns the units in the order of the SBOM.
pub(crate) fn group<'a>(
    packages: &[&'a Package],
    findings: &ByPackage<'_>,
    base: &BaseLayers,
) -> Vec<Unit<'a>> {
    let mut indexes = HashMap::new();
    let mut groups: Vec<Vec<&Package>> = Vec::new();
    for package in packages.iter().filter(|package| findings.contains_key(&package.id)) {
        indexes.entry(key(package, base)).or_insert_with(|| {
            groups.push(Vec::new());
            groups.len() - 1
        });
    }
    for &package in packages {
        if let Some(&index) = indexes.get(&key(package, base)) {
            groups[index].push(package);
        }
    }
    let risk =
        |package: &Package| findings.get(&package.id).map_or(-1.0, |it| crate::findings::risk(it));
    let unit = |mut members: Vec<&'a Package>| {
        members.sort_by(|a, b| risk(b).total_cmp(&risk(a)));
        Unit { from_base: members.iter().all(|package| base.contains(package)), members }
    };
    groups.into_iter().map(unit).collect()
}

fn key<'a>(package: &'a Package, base: &BaseLayers) -> Key<'a> {
    let kind = package.kind;
    if kind.is_os() {
        let source = package.source.as_ref().filter(|source| !source.name.is_empty());
        let name = source.map_or(&package.name, |source| &source.name);
        // RPM advisories name binary packages, whose versions can differ within a source package.
        let version =
            if kind == PackageKind::Rpm { &package.version } else { source_version(package) };
        return Key { kind, name, version, place: None };
    }
    let Some(name) = family(package) else {
        return Key { kind, name: &package.name, version: &package.version, place: None };
    };
    // Jackson's modules need only the same minor version.
    let minor = package.version.match_indices('.').nth(1).filter(|_| name == JACKSON);
    let version = minor.map_or(package.version.as_str(), |(end, _)| &package.version[..end]);
    let archive = package.locations.first().and_then(|it| outer_archive(package, &it.path));
    Key { kind, name, version, place: Some((archive, base.contains(package))) }
}

pub(crate) fn source_version(package: &Package) -> &str {
    let version = package.source.as_ref().and_then(|source| source.version.as_deref());
    version.filter(|version| !version.is_empty()).unwrap_or(&package.version)
}

/// Returns the name of the Maven project that releases the package with its other artifacts.
pub(crate) fn family(package: &Package) -> Option<&'static str> {
    let (group, artifact) =
        package.name.split_once(':').filter(|_| package.kind == PackageKind::Java)?;
    let mut families = MAVEN_FAMILIES.iter();
    families.find(|it| it.0 == group && artifact.starts_with(it.1)).map(|it| it.2)
}
