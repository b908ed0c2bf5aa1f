//! Which group an archive is from, when no `pom.properties` in it says so.
//!
//! Tried on the archives of 519 artifacts whose coordinates are known (Spark 3.5.1, Jetty, Maven and
//! its plugins), as if none had Maven's own data. Right of all that were named:
//!
//! | evidence | right |
//! | --- | --- |
//! | `Implementation-Vendor-Id` of the file's version, but for [`ORGANISATIONS`] | 108 of 108 |
//! | `Bundle-SymbolicName` with an artifact that no package could be called | 54 of 54 |
//! | `Implementation-Vendor-Id` alone | 111 of 140 |
//! | the package that the classes have in common | 91 of 465 |
//! | `Automatic-Module-Name` | 5 of 100 |
//!
//! The first two suggest a group, in this order; the rest would invent some. Without a group, the squash
//! consults the Maven repositories in the image, then [`PROJECTS`].
//!
//! Only Maven's own data and a repository path are certain. Every other archive keeps the package of its
//! classes, which marks its group as inferred: the matcher then looks it up by artifact.

use super::limits::{CLASS_PACKAGE_DEPTH_MAX, NAME_BYTES_MAX};
use super::metadata::Manifest;
use super::names::FileName;
use std::cmp::Reverse;
use std::collections::HashMap;

/// What is known of where an archive is from.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Origin {
    /// Its group.
    pub(super) group: Option<String>,
    /// Its artifact, if the file has another name.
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

/// Organisations that write their own name where others write the group.
const ORGANISATIONS: [&str; 7] = [
    "com.google",
    "com.oracle",
    "com.sun",
    "org.apache",
    "org.eclipse",
    "org.glassfish",
    "org.joda",
];

/// Projects whose archives have no data of Maven and say no group: the package that most classes are
/// in, how the artifact begins, the group. The longest package counts. Those of Spark 3.5.1 are
/// compared with Maven Central's checksums in `testdata/java/spark-3.5.1.tsv`.
const PROJECTS: [(&str, &str, &str); 46] = [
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
    ("org.apache.derby", "derby", "org.apache.derby"),
    ("org.apache.hadoop", "hadoop-", "org.apache.hadoop"),
    ("org.apache.ivy", "ivy", "org.apache.ivy"),
    ("org.apache.kafka", "kafka", "org.apache.kafka"),
    ("org.apache.oro", "oro", "oro"),
    ("org.apache.poi", "poi", "org.apache.poi"),
    ("org.apache.thrift", "libthrift", "org.apache.thrift"),
    ("org.apache.tools.ant", "ant", "org.apache.ant"),
    ("org.apache.velocity", "velocity", "org.apache.velocity"),
    ("org.apache.xml.serializer", "serializer", "xalan"),
    ("org.bson", "bson", "org.mongodb"),
    ("org.codehaus.jackson", "jackson-", "org.codehaus.jackson"),
    ("org.h2", "h2", "com.h2database"),
    ("org.intellij.lang.annotations", "annotations", "org.jetbrains"),
    ("org.jdom", "jdom", "org.jdom"),
    ("org.netlib", "arpack_combined_all", "net.sourceforge.f2j"),
    ("org.objenesis", "objenesis", "org.objenesis"),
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

/// What the names of an archive's members tell.
#[derive(Debug, Default)]
pub(super) struct Signs<'a> {
    /// `<group>/<artifact>/…` below `META-INF/maven`.
    maven: Vec<&'a [u8]>,
    /// Folders of classes, each with how many followed each other there.
    classes: Vec<(&'a [u8], usize)>,
}

impl<'a> Signs<'a> {
    pub(super) fn note(&mut self, member: &'a [u8]) {
        if let Some(folder) = class_folder(member) {
            match self.classes.last_mut() {
                Some((last, count)) if *last == folder => *count += 1,
                _ => self.classes.push((folder, 1)),
            }
        } else if let Some(path) = member.strip_prefix(b"META-INF/maven/") {
            self.maven.push(path);
        }
    }

    /// Asks the evidence in the order of its worth.
    pub(super) fn origin(&self, file: &FileName, manifest: &Manifest) -> Origin {
        if let Some(group) = self.maven_group(&file.artifact) {
            return Origin { group: Some(group.to_owned()), ..Origin::default() };
        }
        let tomcat = of_tomcat(manifest, file);
        let group = tomcat.map(|(group, _)| group);
        let group =
            group.or_else(|| of_vendor(manifest, file)).or_else(|| of_bundle(manifest, file));
        let mut classes = self.package_of_classes();
        if classes.is_empty() {
            classes.push_str(group.unwrap_or_default());
        }
        let artifact = tomcat.and_then(|(_, artifact)| artifact);
        Origin { group: group.map(str::to_owned), artifact, classes }
    }

    /// The group of `META-INF/maven/<group>/<artifact>/`, with or without anything in it.
    fn maven_group(&self, artifact: &str) -> Option<&'a str> {
        let group = |path: &'a [u8]| {
            let (group, rest) = std::str::from_utf8(path).ok()?.split_once('/')?;
            let inside = rest.strip_prefix(artifact)?;
            (inside.starts_with('/') && is_group(group)).then_some(group)
        };
        self.maven.iter().copied().find_map(group)
    }

    /// The longest package that at least half of the classes are in or below; empty when there is
    /// none.
    fn package_of_classes(&self) -> String {
        let total: usize = self.classes.iter().map(|(_, count)| count).sum();
        let mut inside = self.classes.clone();
        let mut package = String::new();
        for _ in 0..CLASS_PACKAGE_DEPTH_MAX {
            let mut below: HashMap<&[u8], usize> = HashMap::new();
            for &(folder, count) in &inside {
                *below.entry(split(folder).0).or_default() += count;
            }
            below.remove(b"".as_slice());
            // The name decides between equals, so that the answer is the same every time.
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

/// Maven and sbt write the group there; others write what they like.
fn of_vendor<'m>(manifest: &'m Manifest, file: &FileName) -> Option<&'m str> {
    let group = manifest.vendor_id.as_str();
    let fits = match &file.version {
        Some(version) => manifest.implementation_version == *version,
        None => manifest.implementation_title == file.artifact,
    };
    (fits && is_group(group) && group.contains('.') && !ORGANISATIONS.contains(&group))
        .then_some(group)
}

/// `org.xerial.snappy.snappy-java` is a group and an artifact: no package has a hyphen. Of
/// `com.google.gson` nobody can tell.
fn of_bundle<'m>(manifest: &'m Manifest, file: &FileName) -> Option<&'m str> {
    let name = manifest.symbolic_name.split(';').next()?.trim();
    // `scala-xml_2.12` is called `scala-xml` there.
    let plain = file.artifact.split('_').next()?;
    let group = [file.artifact.as_str(), plain]
        .into_iter()
        .filter(|artifact| artifact.contains('-'))
        .find_map(|artifact| name.strip_suffix(artifact)?.strip_suffix('.'))?;
    (is_group(group) && group.contains('.') && !ORGANISATIONS.contains(&group)).then_some(group)
}

/// The group of the project whose classes are in an archive, when it is in the list.
pub(super) fn of_project(classes: &str, artifact: &str) -> Option<&'static str> {
    let below = |package: &str| {
        classes.strip_prefix(package).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    let fitting =
        PROJECTS.iter().filter(|(package, start, _)| below(package) && artifact.starts_with(start));
    fitting.max_by_key(|(package, ..)| package.len()).map(|(.., group)| *group)
}

/// What Maven allows in identifiers.
fn is_group(text: &str) -> bool {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    !text.is_empty() && text.len() <= NAME_BYTES_MAX && text.bytes().all(plain)
}

/// The first name of a path, and what follows.
fn split(path: &[u8]) -> (&[u8], &[u8]) {
    match memchr::memchr(b'/', path) {
        Some(at) => (&path[..at], &path[at + 1..]),
        None => (path, b""),
    }
}

/// The folder of a class, below where an application's own classes are.
fn class_folder(member: &[u8]) -> Option<&[u8]> {
    let path = member.strip_suffix(b".class")?;
    let roots: [&[u8]; 2] = [b"BOOT-INF/classes/", b"WEB-INF/classes/"];
    let path = roots.iter().find_map(|root| path.strip_prefix(*root)).unwrap_or(path);
    let folder = &path[..memchr::memrchr(b'/', path)?];
    (!folder.starts_with(b"META-INF")).then_some(folder)
}
