//! Infers the group of an archive that has no `pom.properties`.
//!
//! Each kind of evidence was tested on 519 artifacts with known coordinates (Spark 3.5.1, Jetty,
//! Maven and its plugins), ignoring their Maven metadata:
//!
//! | evidence | correct, of all groups suggested |
//! | --- | --- |
//! | `Implementation-Vendor-Id` with the file's version, except [`ORGANIZATIONS`] | 108 of 108 |
//! | `Bundle-SymbolicName` ending in an artifact that is not a valid Java package name | 54 of 54 |
//! | `Implementation-Vendor-Id` alone | 111 of 140 |
//! | the common package of the classes | 91 of 465 |
//! | `Automatic-Module-Name` | 5 of 100 |
//!
//! Only the first two are used, in this order; the others would produce wrong groups. Without a
//! group, the squash consults the Maven repositories in the image, then [`PROJECTS`].
//!
//! A group is certain only if it comes from Maven metadata or a repository path. For every other
//! archive, the Java package of its classes is recorded. This marks the group as inferred, so the
//! matcher also looks up advisories by artifact name.

use super::libraries::Library;
use super::limits::{CLASS_PACKAGE_DEPTH_MAX, NAME_BYTES_MAX};
use super::metadata::Manifest;
use super::names::FileName;
use super::renamed::is_below;
use std::cmp::Reverse;
use std::collections::HashMap;

/// The inferred origin of an archive.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Origin {
    pub(super) group: Option<String>,
    /// The artifact, if it differs from the file name.
    pub(super) artifact: Option<&'static str>,
    /// The package that most of its classes are in (`com.google.gson`), or the inferred group if there
    /// is no such package. Empty if the group is certain.
    pub(super) classes: String,
}

/// Files in `lib` of Apache's Tomcat archive whose Maven artifact has another name.
const TOMCAT_FILES: [(&str, &str); 8] = [
    ("catalina", "tomcat-catalina"),
    ("catalina-ant", "tomcat-catalina-ant"),
    ("catalina-ha", "tomcat-catalina-ha"),
    ("catalina-ssi", "tomcat-ssi"),
    ("catalina-storeconfig", "tomcat-storeconfig"),
    ("catalina-tribes", "tomcat-tribes"),
    ("jasper", "tomcat-jasper"),
    ("jasper-el", "tomcat-jasper-el"),
];

/// Organizations that put their own name where others put the group.
const ORGANIZATIONS: [&str; 7] = [
    "com.google",
    "com.oracle",
    "com.sun",
    "org.apache",
    "org.eclipse",
    "org.glassfish",
    "org.joda",
];

/// Projects whose archives have no Maven metadata and no group: the package of most classes, the
/// artifact prefix, and the group. The longest matching package wins. The entries for Spark 3.5.1
/// are verified against Maven Central's checksums in `testdata/java/spark-3.5.1.tsv`.
const PROJECTS: [(&str, &str, &str); 50] = [
    ("com.facebook.fb303", "libfb303", "org.apache.thrift"),
    ("com.google.crypto.tink", "tink", "com.google.crypto.tink"),
    ("com.google.gson", "gson", "com.google.code.gson"),
    ("javax.activation", "activation", "javax.activation"),
    ("javax.annotation", "jsr250-api", "javax.annotation"),
    ("javax.annotation", "jsr305", "com.google.code.findbugs"),
    ("javax.jdo", "jdo-api", "javax.jdo"),
    ("javax.transaction", "jta", "javax.transaction"),
    ("javax.transaction", "transaction-api", "javax.transaction"),
    ("jodd", "jodd-", "org.jodd"),
    ("net.jpountz", "lz4-java", "org.lz4"),
    ("org.apache.commons.beanutils", "commons-beanutils", "commons-beanutils"),
    ("org.apache.commons.chain", "commons-chain", "commons-chain"),
    ("org.apache.commons.collections", "commons-collections", "commons-collections"),
    ("org.apache.commons.digester", "commons-digester", "commons-digester"),
    ("org.apache.commons.lang", "commons-lang", "commons-lang"),
    ("org.apache.commons.logging", "spring-jcl", "org.springframework"),
    ("org.apache.derby", "derby", "org.apache.derby"),
    ("org.apache.hadoop", "hadoop-", "org.apache.hadoop"),
    ("org.apache.ivy", "ivy", "org.apache.ivy"),
    ("org.apache.kafka", "kafka", "org.apache.kafka"),
    ("org.apache.oro", "oro", "oro"),
    ("org.apache.poi", "poi", "org.apache.poi"),
    ("org.apache.thrift", "libthrift", "org.apache.thrift"),
    ("org.apache.tools.ant", "ant", "org.apache.ant"),
    ("org.apache.velocity", "velocity", "org.apache.velocity"),
    ("org.apache.xerces", "xercesImpl", "xerces"),
    ("org.apache.xml.serializer", "serializer", "xalan"),
    ("org.bouncycastle", "bc", "org.bouncycastle"),
    ("org.bson", "bson", "org.mongodb"),
    ("org.codehaus.jackson", "jackson-", "org.codehaus.jackson"),
    ("org.h2", "h2", "com.h2database"),
    ("org.intellij.lang.annotations", "annotations", "org.jetbrains"),
    ("org.jdom", "jdom", "org.jdom"),
    ("org.netlib", "arpack_combined_all", "net.sourceforge.f2j"),
    ("org.objenesis", "objenesis", "org.objenesis"),
    ("org.postgresql", "postgresql", "org.postgresql"),
    ("org.roaringbitmap", "", "org.roaringbitmap"),
    ("org.rocksdb", "rocksdbjni", "org.rocksdb"),
    ("org.springframework", "spring-", "org.springframework"),
    ("org.springframework.amqp", "spring-", "org.springframework.amqp"),
    ("org.springframework.batch", "spring-", "org.springframework.batch"),
    ("org.springframework.boot", "spring-boot", "org.springframework.boot"),
    ("org.springframework.integration", "spring-", "org.springframework.integration"),
    ("org.springframework.kafka", "spring-", "org.springframework.kafka"),
    ("org.springframework.retry", "spring-", "org.springframework.retry"),
    ("org.springframework.security", "spring-", "org.springframework.security"),
    ("org.springframework.session", "spring-", "org.springframework.session"),
    ("org.springframework.ws", "spring-", "org.springframework.ws"),
    ("org.tukaani.xz", "xz", "org.tukaani"),
];

/// Evidence collected from an archive's member names.
#[derive(Debug, Default)]
pub(super) struct MemberEvidence<'a> {
    /// `<group>/<artifact>/…` below `META-INF/maven`.
    maven: Vec<&'a [u8]>,
    /// Class directories, each with the number of consecutive classes in it.
    classes: Vec<(&'a [u8], usize)>,
}

impl<'a> MemberEvidence<'a> {
    pub(super) fn note(&mut self, member: &'a [u8]) {
        if let Some(folder) = class_directory(member) {
            match self.classes.last_mut() {
                Some((last, count)) if *last == folder => *count += 1,
                _ => self.classes.push((folder, 1)),
            }
        } else if let Some(path) = member.strip_prefix(b"META-INF/maven/") {
            self.maven.push(path);
        }
    }

    /// Returns the class directories, each with a number of classes.
    pub(super) fn classes(&self) -> &[(&'a [u8], usize)] {
        &self.classes
    }

    /// Returns the known library whose classes the archive has, unless it has those of several.
    pub(super) fn only_library(&self) -> Option<Library> {
        let libraries = Library::all_in(&self.classes);
        libraries.first().copied().filter(|_| libraries.len() == 1)
    }

    /// Infers the origin from the most reliable evidence available.
    pub(super) fn origin(
        &self,
        file: &FileName,
        manifest: &Manifest,
        mut classes: String,
    ) -> Origin {
        if let Some(group) = self.maven_group(&file.artifact) {
            return Origin { group: Some(group.to_owned()), ..Origin::default() };
        }
        let tomcat = of_tomcat(manifest, file);
        let group = file.group.as_deref().or(tomcat.map(|(group, _)| group));
        let group =
            group.or_else(|| of_vendor(manifest, file)).or_else(|| of_bundle(manifest, file));
        let group = group.or_else(|| of_library(self.only_library()?, manifest, file));
        if classes.is_empty() {
            classes.push_str(group.unwrap_or_default());
        }
        let artifact = tomcat.and_then(|(_, artifact)| artifact);
        Origin { group: group.map(str::to_owned), artifact, classes }
    }

    /// Returns the group from `META-INF/maven/<group>/<artifact>/`, even if that directory is
    /// empty.
    fn maven_group(&self, artifact: &str) -> Option<&'a str> {
        let group = |path: &'a [u8]| {
            let (group, rest) = std::str::from_utf8(path).ok()?.split_once('/')?;
            let inside = rest.strip_prefix(artifact)?;
            (inside.starts_with('/') && is_group(group)).then_some(group)
        };
        self.maven.iter().copied().find_map(group)
    }

    /// Returns the longest package that contains at least half of the classes, including
    /// subpackages. Empty if there is none.
    pub(super) fn package_of_classes(&self) -> String {
        let total: usize = self.classes.iter().map(|(_, count)| count).sum();
        let mut inside = self.classes.clone();
        let mut package = String::new();
        for _ in 0..CLASS_PACKAGE_DEPTH_MAX {
            let mut below: HashMap<&[u8], usize> = HashMap::new();
            for &(folder, count) in &inside {
                *below.entry(split(folder).0).or_default() += count;
            }
            below.remove(b"".as_slice());
            // Break ties by name, so the result is deterministic.
            let most = below.into_iter().max_by_key(|(name, count)| (*count, Reverse(*name)));
            let Some((most, _)) = most.filter(|(_, count)| count * 2 >= total) else { break };
            let Some(name) = std::str::from_utf8(most).ok().filter(|name| is_group(name)) else {
                break;
            };
            if package.len() + name.len() >= NAME_BYTES_MAX {
                break;
            }
            if !package.is_empty() {
                package.push('.');
            }
            package.push_str(name);
            inside.retain(|(folder, _)| split(folder).0 == most);
            inside.iter_mut().for_each(|(folder, _)| *folder = split(folder).1);
        }
        package
    }
}

/// The group of one of Tomcat's own archives, and its artifact if the file has another name. Tomcat is
/// built with Ant, and its symbolic names (`org.apache.tomcat-embed-core`) are not coordinates.
fn of_tomcat(manifest: &Manifest, file: &FileName) -> Option<(&'static str, Option<&'static str>)> {
    if manifest.implementation_title != "Apache Tomcat" {
        return None;
    }
    // Tomcat 6 was published under the plain names: `catalina-6.0.53.jar`.
    let renamed =
        TOMCAT_FILES.iter().find(|(name, _)| file.version.is_none() && *name == file.artifact);
    let group = match file.artifact.starts_with("tomcat-embed-") {
        true => "org.apache.tomcat.embed",
        false => "org.apache.tomcat",
    };
    Some((group, renamed.map(|(_, artifact)| *artifact)))
}

/// Returns true for one of the files in Tomcat's `lib` directory.
pub(super) fn is_file_of_tomcat(manifest: &Manifest, file: &FileName) -> bool {
    manifest.implementation_title.starts_with("Apache Tomcat")
        && (file.version.is_none() || file.artifact.starts_with("tomcat-"))
}

/// Returns the group from `Implementation-Vendor-Id`. Maven and sbt write the group there, but
/// other tools write arbitrary values.
fn of_vendor<'m>(manifest: &'m Manifest, file: &FileName) -> Option<&'m str> {
    let group = manifest.vendor_id.as_str();
    let fits = match &file.version {
        Some(version) => manifest.implementation_version == *version,
        None => manifest.implementation_title == file.artifact,
    };
    (fits && is_group(group) && group.contains('.') && !ORGANIZATIONS.contains(&group))
        .then_some(group)
}

/// Returns the group from `Bundle-SymbolicName`. `org.xerial.snappy.snappy-java` must be a group
/// and an artifact, because Java packages have no hyphens. `com.google.gson` is ambiguous.
fn of_bundle<'m>(manifest: &'m Manifest, file: &FileName) -> Option<&'m str> {
    let name = manifest.bundle();
    // The symbolic name of `scala-xml_2.12` ends in `scala-xml`.
    let plain = file.artifact.split('_').next()?;
    let group = [file.artifact.as_str(), plain]
        .into_iter()
        .filter(|artifact| artifact.contains('-'))
        .find_map(|artifact| name.strip_suffix(artifact)?.strip_suffix('.'))?;
    (is_group(group) && group.contains('.') && !ORGANIZATIONS.contains(&group)).then_some(group)
}

/// Returns the group of a library, if the file has the library's name.
fn of_library(library: Library, manifest: &Manifest, file: &FileName) -> Option<&'static str> {
    let version = file.version.as_deref().or_else(|| manifest.version()).unwrap_or_default();
    let mut names = std::iter::once(library.name(version)).chain(library.names());
    names.find(|name| name.artifact == file.artifact).map(|name| name.group)
}

/// Returns the group of the known project that these classes belong to.
pub(super) fn of_project(classes: &str, artifact: &str) -> Option<&'static str> {
    let of_classes = PROJECTS.iter().filter(|(package, ..)| is_below(classes, package));
    let fitting = of_classes.filter(|(_, start, _)| artifact.starts_with(start));
    fitting.max_by_key(|(package, ..)| package.len()).map(|(.., group)| *group)
}

/// Returns true for a valid Maven identifier.
pub(super) fn is_group(text: &str) -> bool {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    !text.is_empty() && text.len() <= NAME_BYTES_MAX && text.bytes().all(plain)
}

/// Splits a path into its first component and the rest.
fn split(path: &[u8]) -> (&[u8], &[u8]) {
    match memchr::memchr(b'/', path) {
        Some(at) => (&path[..at], &path[at + 1..]),
        None => (path, b""),
    }
}

/// Returns the directory of a class, relative to the application's class root.
fn class_directory(member: &[u8]) -> Option<&[u8]> {
    let path = member.strip_suffix(b".class")?;
    let roots: [&[u8]; 2] = [b"BOOT-INF/classes/", b"WEB-INF/classes/"];
    let path = roots.iter().find_map(|root| path.strip_prefix(*root)).unwrap_or(path);
    let folder = &path[..memchr::memrchr(b'/', path)?];
    (!folder.starts_with(b"META-INF")).then_some(folder)
}
