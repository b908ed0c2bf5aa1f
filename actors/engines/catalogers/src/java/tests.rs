//! These tests build archives byte by byte, so that they can be inconsistent.

use super::*;
use flate2::{Compression, write::DeflateEncoder};
use kedge_artifact::package::PackageDetails;
use std::io::Write as _;

fn le(value: usize, width: usize) -> Vec<u8> {
    (value as u128).to_le_bytes()[..width].to_vec()
}

fn deflated(content: &[u8]) -> Vec<u8> {
    let mut encoder = DeflateEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(content).unwrap();
    encoder.finish().unwrap()
}

/// A ZIP writer for stored or deflated members, with hooks to write wrong values.
#[derive(Default)]
struct Jar {
    body: Vec<u8>,
    directory: Vec<u8>,
    count: usize,
}

impl Jar {
    fn stored(self, name: &str, content: &[u8]) -> Self {
        self.member(name, name, 0, content, content.len())
    }

    fn deflated(self, name: &str, content: &[u8]) -> Self {
        let data = deflated(content);
        self.member(name, name, 8, &data, content.len())
    }

    fn member(
        mut self,
        name: &str,
        local_name: &str,
        method: usize,
        data: &[u8],
        size: usize,
    ) -> Self {
        let offset = self.body.len();
        let sizes = [le(0, 4), le(data.len(), 4), le(size, 4)].concat();
        let common = |name: &str| {
            [le(20, 2), le(0, 2), le(method, 2), le(0, 4), sizes.clone(), le(name.len(), 2)]
                .concat()
        };
        self.body.extend([b"PK\x03\x04".to_vec(), common(local_name), le(0, 2)].concat());
        self.body.extend([local_name.as_bytes(), data].concat());
        let central = [
            b"PK\x01\x02".to_vec(),
            le(20, 2),
            common(name),
            le(0, 12),
            le(offset, 4),
            name.as_bytes().to_vec(),
        ];
        self.directory.extend(central.concat());
        self.count += 1;
        self
    }

    fn pom(self, group: &str, artifact: &str, version: &str) -> Self {
        let name = format!("META-INF/maven/{group}/{artifact}/pom.properties");
        let text = format!(
            "#Generated\r\nversion={version}\r\ngroupId={group}\nartifactId = {artifact}\n"
        );
        self.deflated(&name, text.as_bytes())
    }

    fn manifest(self, lines: &str) -> Self {
        self.deflated(
            "META-INF/MANIFEST.MF",
            format!("Manifest-Version: 1.0\r\n{lines}\r\n").as_bytes(),
        )
    }

    fn end(self) -> Vec<u8> {
        let (count, length, offset) = (self.count, self.directory.len(), self.body.len());
        self.end_with(count, length, offset)
    }

    fn end_with(self, count: usize, length: usize, offset: usize) -> Vec<u8> {
        let end = [
            b"PK\x05\x06".to_vec(),
            le(0, 4),
            le(count, 2),
            le(count, 2),
            le(length, 4),
            le(offset, 4),
            le(0, 2),
        ];
        [self.body, self.directory, end.concat()].concat()
    }
}

/// Catalogs an archive outside any Maven repository.
fn read(path: &str, bytes: &[u8]) -> CatalogResult {
    let mut found = catalog(CatalogerInput { path, bytes });
    found.packages.iter_mut().for_each(repository::name_by_project);
    found
}

fn listed(found: &CatalogResult) -> Vec<String> {
    found.packages.iter().map(|package| format!("{} {}", package.name, package.version)).collect()
}

#[track_caller]
fn check(path: &str, bytes: &[u8], expected: &[&str]) -> CatalogResult {
    let found = read(path, bytes);
    assert_eq!(found.problems, [], "{path}");
    assert_eq!(listed(&found), expected, "{path}");
    found
}

#[test]
fn pom_properties_win_over_file_name_and_manifest() {
    let manifest = "Bundle-SymbolicName: org.invented.name\r\nImplementation-Version: 9.9\r\n\
                    Specification-Version: 9\r\nBundle-License: Apache-2.0;link=\"http://x\",MIT\r\n";
    let bytes = Jar::default().manifest(manifest).pom("org.acme", "tool", "1.2").end();
    let found = check("app/tool-1.2.jar", &bytes, &["org.acme:tool 1.2"]);
    let package = &found.packages[0];
    assert_eq!(package.purl, "pkg:maven/org.acme/tool@1.2");
    assert_eq!(package.licenses, ["Apache-2.0", "MIT"]);
    assert_eq!(package.locations, []);
    assert_eq!(
        package.details,
        PackageDetails::Java {
            group: Some("org.acme".to_owned()),
            artifact: "tool".to_owned(),
            implementation_version: "9.9".to_owned(),
            specification_version: "9".to_owned(),
            sha1: String::new(),
            classes: String::new(),
        }
    );
    // Renamed by a distribution, same version; renamed by an application, no version.
    check("app/libtool-java-1.2.jar", &bytes, &["org.acme:tool 1.2"]);
    check("app/app.jar", &bytes, &["org.acme:tool 1.2"]);
    // Artifact names can end in numbers.
    let shims = Jar::default().pom("org.apache.hive.shims", "hive-shims-0.23", "2.3.9").end();
    let name = "org.apache.hive.shims:hive-shims-0.23 2.3.9";
    check("a/hive-shims-0.23-2.3.9.jar", &shims, &[name]);
    // A classifier is not part of the version.
    check("app/tool-1.2-shaded-guava.jar", &bytes, &["org.acme:tool 1.2"]);
}

#[test]
fn shaded_archives_hold_several_packages() {
    let bytes = Jar::default()
        .manifest("Implementation-Version: 2.0\r\n")
        .pom("org.acme", "tool", "2.0")
        .pom("com.google.guava", "guava", "31.1-jre")
        .pom("com.google.guava", "guava", "31.1-jre")
        .end();
    let found = read("app/tool-2.0.jar", &bytes);
    assert_eq!(listed(&found), ["com.google.guava:guava 31.1-jre", "org.acme:tool 2.0"]);
    let version = |index: usize| {
        let details = &found.packages[index].details;
        let PackageDetails::Java { implementation_version, .. } = details else {
            panic!("{details:?}")
        };
        implementation_version.clone()
    };
    // The manifest describes the archive, not its shaded artifacts.
    assert_eq!((version(0), version(1)), (String::new(), "2.0".to_owned()));
    // No POM matches the file name, so the archive is an extra package with an unknown group.
    let found = read("app/other-3.1.jar", &bytes);
    assert_eq!(listed(&found)[0], "other 3.1");
    assert_eq!((found.packages.len(), found.packages[0].purl.as_str()), (3, "pkg:maven/other@3.1"));
}

#[test]
fn without_a_pom_file_name_or_manifest_is_used_and_group_is_unknown() {
    let bytes = Jar::default()
        .manifest(
            "Implementation-Title: x\r\nBundle-SymbolicName: org.acme.tool;singleton:=true\r\n\
                   Bundle-Version: 4.5.6.v2020\r\nImplementation-Version: built by hand\r\n",
        )
        .end();
    check("app/tool-4.5.6.jar", &bytes, &["tool 4.5.6"]);
    check("app/tool.jar", &bytes, &["tool 4.5.6.v2020"]);
    let found = read("app/tool.jar", &Jar::default().stored("a.txt", b"x").end());
    assert_eq!(
        (found.packages.len(), found.problems[0].code.as_str()),
        (0, "java_version_unknown")
    );
}

/// For these archives, other scanners guess a group from the symbolic name, main class or vendor.
/// Some also list a second package in addition to the POM's package, or find nothing without a
/// checksum database.
#[test]
fn groups_are_not_invented_and_nothing_is_listed_twice() {
    let bare = |lines: &str| Jar::default().manifest(lines).end();
    let osgi = "Bundle-SymbolicName: org.eclipse.jetty.server;singleton:=true\r\n\
                Bundle-Version: 9.4.53\r\nMain-Class: org.eclipse.jetty.start.Main\r\n";
    let found = check("a/jetty-server-9.4.53.jar", &bare(osgi), &["jetty-server 9.4.53"]);
    assert_eq!(found.packages[0].purl, "pkg:maven/jetty-server@9.4.53");
    let logging = "Extension-Name: org.apache.commons.logging\r\n\
                   Implementation-Vendor-Id: org.apache\r\nImplementation-Version: 1.2\r\n";
    check("a/commons-logging-1.2.jar", &bare(logging), &["commons-logging 1.2"]);
    let both = Jar::default()
        .manifest("Bundle-SymbolicName: maven3-core\r\nBundle-Version: 3.8.7\r\n")
        .pom("org.apache.maven", "maven-core", "3.8.7");
    check("a/maven3-core-3.8.7.jar", &both.end(), &["org.apache.maven:maven-core 3.8.7"]);
    let scala = "Bundle-SymbolicName: org.scala-lang.scala-compiler\r\nBundle-Version: 2.12.18\r\n";
    let compiler = "org.scala-lang:scala-compiler 2.12.18";
    check("a/scala-compiler-2.12.18.jar", &bare(scala), &[compiler]);
    for (name, artifact, version) in [
        ("scala-library-2.12.18.jar", "scala-library", "2.12.18"),
        ("gson-2.2.4.jar", "gson", "2.2.4"),
        ("snappy-java-1.1.10.3.jar", "snappy-java", "1.1.10.3"),
        ("rocksdbjni-8.3.2.jar", "rocksdbjni", "8.3.2"),
        ("orc-core-1.9.2-shaded-protobuf.jar", "orc-core", "1.9.2"),
    ] {
        let path = format!("opt/jars/{name}");
        check(&path, &Jar::default().end(), &[&format!("{artifact} {version}")]);
    }
}

/// Returns the archive's group and the package of its classes.
fn origin(found: &CatalogResult) -> (Option<&str>, &str) {
    let PackageDetails::Java { group, classes, .. } = &found.packages[0].details else {
        panic!("{found:?}")
    };
    (group.as_deref(), classes)
}

/// Builds a JAR with the member names and manifest from a table row.
fn jar_of(row: &[&str]) -> Vec<u8> {
    let stated = |jar: Jar, name: &str| {
        let [group, artifact, version] = name.split(':').collect::<Vec<_>>()[..] else {
            panic!("{name}")
        };
        jar.pom(group, artifact, version)
    };
    let field = |index: usize| row.get(index).copied().unwrap_or_default();
    let keys = [
        "Implementation-Vendor-Id",
        "Implementation-Title",
        "Implementation-Version",
        "Bundle-SymbolicName",
    ];
    let lines = keys.iter().zip(6..).filter(|(_, index)| !field(*index).is_empty());
    let lines: String = lines.map(|(key, index)| format!("{key}: {}\r\n", field(index))).collect();
    let mut jar = field(4).split_whitespace().fold(Jar::default().manifest(&lines), stated);
    if field(5) == "pom" {
        jar = stated(jar, field(3));
    }
    for folder in field(10).split_whitespace() {
        let (folder, count) = folder.split_once('=').unwrap();
        for number in 0..count.parse().unwrap() {
            jar = jar.stored(&format!("{folder}/C{number}.class"), b"");
        }
    }
    jar.end()
}

/// Every JAR of Spark 3.5.1 gets the name that Maven Central has for its checksum, except
/// `stax-api`, which two groups publish.
#[test]
fn the_jars_of_spark_have_their_names() {
    let table = include_str!("../../testdata/java/spark-3.5.1.tsv");
    let (mut right, mut unknown) = (0, Vec::new());
    for line in table.lines().filter(|line| !line.starts_with('#')) {
        let row: Vec<&str> = line.split('\t').collect();
        let found = read(&format!("opt/spark/jars/{}", row[0]), &jar_of(&row));
        let name = |text: &str| text.rsplit_once(':').map(|(name, v)| format!("{name} {v}"));
        let mut expected: Vec<String> = row[4].split_whitespace().filter_map(name).collect();
        expected.extend(name(row[3]));
        let mut listed = listed(&found);
        if let Some((None, classes)) = found.packages.first().map(|_| origin(&found)) {
            unknown.push((row[0], classes.to_owned()));
            continue;
        }
        expected.sort();
        listed.sort();
        assert_eq!(listed, expected, "{}", row[0]);
        right += 1;
    }
    assert_eq!(unknown, [("stax-api-1.0.1.jar", "javax.xml.stream".to_owned())]);
    assert_eq!(right, 251);
}

#[test]
fn groups_by_the_evidence_in_the_archive() {
    let gson = |path: &str| Jar::default().stored(path, b"");
    // The Maven directory is enough, even if it is empty.
    let folder = gson("META-INF/maven/org.acme/tool/").end();
    check("a/tool-1.0.jar", &folder, &["org.acme:tool 1.0"]);
    let pom = b"<project><parent><groupId>org.acme</groupId><version>7</version></parent>\
                <artifactId>inner</artifactId></project>";
    let poms = Jar::default().deflated("META-INF/maven/org.acme/inner/pom.xml", pom);
    check("a/tool.jar", &poms.end(), &["org.acme:inner 7"]);
    let poms = Jar::default().deflated("META-INF/maven/org.acme/inner/pom.xml", pom);
    let poms = poms.pom("org.acme", "inner", "7.1");
    check("a/inner-7.1.jar", &poms.end(), &["org.acme:inner 7.1"]);
    // Classes alone give no group, but their package is kept for later lookup.
    let found = read("a/tool-1.0.jar", &gson("org/acme/tool/Tool.class").end());
    assert_eq!(origin(&found), (None, "org.acme.tool"));
    assert_eq!(found.packages[0].purl, "pkg:maven/tool@1.0");
    let found = read("a/gson-2.10.jar", &gson("com/google/gson/Gson.class").end());
    assert_eq!(origin(&found), (Some("com.google.code.gson"), "com.google.gson"));
    // Containing a known project's classes does not make a JAR part of that project.
    let found = read("a/shop-1.0.jar", &gson("com/google/gson/Gson.class").end());
    assert_eq!(origin(&found), (None, "com.google.gson"));
    let found = read("a/x-1.jar", &gson("BOOT-INF/classes/a/b/C.class").end());
    assert_eq!(origin(&found), (None, "a.b"));
    // The vendor ID is used if the manifest's version matches the file name.
    let vendor = "Implementation-Vendor-Id: org.acme\r\nImplementation-Version: 1.0\r\n";
    let vendor = |path: &str| read(path, &Jar::default().manifest(vendor).end());
    assert_eq!(origin(&vendor("a/tool-1.0.jar")), (Some("org.acme"), "org.acme"));
    assert_eq!(origin(&vendor("a/tool-1.1.jar")), (None, ""));
}

/// Manifests as in Tomcat 9.0.56 and 8.5.50.
#[test]
fn archives_of_tomcat_get_their_maven_names() {
    for (file, bundle, expected) in [
        ("tomcat-embed-core-9.0.56", "tomcat-embed-core", "tomcat.embed:tomcat-embed-core"),
        ("catalina", "tomcat-catalina", "tomcat:tomcat-catalina"),
        ("catalina-tribes", "", "tomcat:tomcat-tribes"),
        ("tomcat-coyote", "tomcat-coyote", "tomcat:tomcat-coyote"),
    ] {
        let manifest = format!(
            "Bundle-SymbolicName: org.apache.{bundle}\r\nImplementation-Title: Apache Tomcat\r\n\
             Implementation-Version: 9.0.56\r\n"
        );
        let jar = Jar::default().manifest(&manifest).stored("org/apache/catalina/A.class", b"");
        let expected = format!("org.apache.{expected} 9.0.56");
        let found = check(&format!("lib/{file}.jar"), &jar.end(), &[&expected]);
        assert_eq!(origin(&found).1, "org.apache.catalina", "the group is marked as inferred");
    }
    let api = Jar::default().manifest("Bundle-SymbolicName: org.apache.tomcat-el-api\r\n");
    check("tomcat-el-api-9.0.56.jar", &api.end(), &["tomcat-el-api 9.0.56"]);
}

#[test]
fn an_archive_with_classes_and_no_version_is_a_package() {
    let jar = Jar::default().stored("org/apache/xerces/A.class", b"").end();
    let found = check("lib/xercesImpl.jar", &jar, &["xerces:xercesImpl "]);
    assert_eq!(found.packages[0].purl, "pkg:maven/xerces/xercesImpl");
    assert_eq!(origin(&found), (Some("xerces"), "org.apache.xerces"));
}

#[test]
fn licenses_come_from_the_pom_of_each_artifact() {
    let list = |inside: &str| format!("<licenses><license>{inside}</license></licenses>");
    let poms = [
        ("a", list("<name>The Apache License,\n  Version 2.0</name><url>https://a.example</url>")),
        ("b", format!("<build>{}</build>{}", list("<name>X</name>"), list("<name>MIT</name>"))),
        ("c", list("<name>${license}</name><url>https://c.example</url>")),
        ("d", format!("<!-- {} -->", list("<name>X</name>"))),
        ("e", "<damaged></licenses>".to_owned()),
    ];
    let jar = poms.iter().fold(Jar::default(), |jar, (artifact, inside)| {
        let name = format!("META-INF/maven/g/{artifact}/pom.xml");
        jar.pom("g", artifact, "1")
            .deflated(&name, format!("<project>{inside}</project>").as_bytes())
    });
    let found = check("a-1.jar", &jar.end(), &["g:a 1", "g:b 1", "g:c 1", "g:d 1", "g:e 1"]);
    let licenses: Vec<String> = found.packages.iter().map(|it| it.licenses.join("|")).collect();
    assert_eq!(licenses, ["The Apache License, Version 2.0", "MIT", "https://c.example", "", ""]);
}

#[test]
fn the_producer_comes_from_the_manifest_or_else_the_pom() {
    let producer = |manifest: &str, pom: &str| {
        let pom = format!("<project>{pom}</project>");
        let jar = Jar::default().manifest(manifest).pom("a", "b", "1");
        let jar = jar.deflated("META-INF/maven/a/b/pom.xml", pom.as_bytes());
        read("b-1.jar", &jar.end()).packages.remove(0).origin
    };

    let developer = "<developers><developer><name>Author</name><organization>Employer</organization></developer></developers>";
    let both = format!("{developer}<organization><name>Project</name></organization>");

    assert_eq!(producer("Bundle-Vendor: Vendor\r\n", &both).as_deref(), Some("Vendor"));
    assert_eq!(producer("Bundle-Vendor: %key\r\n", &both).as_deref(), Some("Project"));
    assert_eq!(producer("", developer).as_deref(), Some("Author"));
    assert_eq!(producer("", ""), None);
}

#[test]
fn manifest_lines_continue() {
    let text = "Manifest-Version: 1.0\r\nImplementation-Ver\r\nImplementation-Version: 1.\r\n 2\r\n .3\r\n\
                \r\nName: a\r\nSpecification-Version: 7\r\n";
    let manifest = metadata::manifest(text.as_bytes());
    assert_eq!(manifest.implementation_version, "1.2.3");
    // Per-member sections are ignored.
    assert_eq!(manifest.specification_version, "");
    assert_eq!(metadata::manifest(b" \n \n:\n").version(), None);
}

#[test]
fn pom_properties_with_placeholders_are_not_used() {
    let read = |text: &str| metadata::coordinates(text.as_bytes());
    assert_eq!(read("groupId=a\nartifactId=b\nversion=${project.version}\n"), None);
    assert_eq!(read("groupId=a\nartifactId=b\n"), None);
    assert_eq!(read("groupId=a\nartifactId=b\nversion=\n"), None);
    let found = read("! c\n# d\ngroupId: a\nartifactId:b\r\nversion = 1\\:2\nother=x\n").unwrap();
    assert_eq!((found.group.as_str(), found.version.as_str()), ("a", "1:2"));
}

#[test]
fn file_names_are_parsed() {
    let check = |name: &str, artifact: &str, version: Option<&str>| {
        let parsed = names::parse(name);
        assert_eq!(
            (parsed.artifact.as_str(), parsed.version.as_deref()),
            (artifact, version),
            "{name}"
        );
    };
    check("/a/commons-lang3-3.12.0.jar", "commons-lang3", Some("3.12.0"));
    check("spark-core_2.12-3.5.0.jar", "spark-core_2.12", Some("3.5.0"));
    check("log4j-1.2-api-2.20.0.jar", "log4j-1.2-api", Some("2.20.0"));
    check("orc-core-1.9.2-shaded-protobuf.jar", "orc-core", Some("1.9.2"));
    check("guava-31.1-jre.jar", "guava", Some("31.1-jre"));
    check("netty-epoll-4.1.96.Final-linux-x86_64.jar", "netty-epoll", Some("4.1.96.Final"));
    check(
        "geronimo-jcache_1.0_spec-1.0-alpha-1.jar",
        "geronimo-jcache_1.0_spec",
        Some("1.0-alpha-1"),
    );
    check("stax-api-1.0-2.jar", "stax-api", Some("1.0-2"));
    check("foo-1.0-20200101.123456-7.jar", "foo", Some("1.0-20200101.123456-7"));
    check("x-2.0-SNAPSHOT.war", "x", Some("2.0-SNAPSHOT"));
    check("json-20230227.jar", "json", Some("20230227"));
    check("bcprov-jdk18on-1.78.jar", "bcprov-jdk18on", Some("1.78"));
    check("org.eclipse.osgi_3.18.0.v2022.jar", "org.eclipse.osgi", Some("3.18.0.v2022"));
    check("kafka_2.13.jar", "kafka_2.13", None);
    check("app.jar", "app", None);
    check("1.0.jar", "1.0", None);
    check("-1.jar", "", Some("1"));
    check("/a.war!WEB-INF/lib/b-1.jar", "b", Some("1"));
}

#[test]
fn nested_archives_are_read_wherever_they_are() {
    let jar = Jar::default().pom("org.acme", "inner", "1.0").end();
    let war = Jar::default()
        .pom("org.acme", "site", "3.0")
        .deflated("WEB-INF/lib/inner-1.0.jar", &jar)
        .stored("WEB-INF/lib/plain-2.0.jar", &Jar::default().end())
        .end();
    let ear = Jar::default().stored("site.war", &war).end();
    let found = read("srv/all-9.ear", &ear);
    assert_eq!(found.problems, []);
    assert_eq!(listed(&found), ["all 9", "org.acme:site 3.0", "org.acme:inner 1.0", "plain 2.0"]);
    let places: Vec<&str> = found
        .packages
        .iter()
        .flat_map(|package| package.locations.iter().map(|location| location.path.as_str()))
        .collect();
    let inner = "/srv/all-9.ear!site.war!WEB-INF/lib/inner-1.0.jar";
    let plain = "/srv/all-9.ear!site.war!WEB-INF/lib/plain-2.0.jar";
    assert_eq!(places, ["/srv/all-9.ear!site.war", inner, plain]);
    let held: Vec<_> = found.holds.iter().map(|held| (held.outer, held.inner)).collect();
    assert_eq!(held, [(0, 1), (1, 2), (1, 3)], "each lies in the archive right around it");
}

#[test]
fn nesting_and_fan_out_are_bounded() {
    let mut bytes = Jar::default().pom("org.acme", "deep", "1").end();
    for _ in 0..60 {
        bytes = Jar::default().deflated("a.jar", &bytes).end();
    }
    let found = read("a.jar", &bytes);
    assert_eq!(found.packages, []);
    assert!(found.problems.iter().any(|problem| problem.code == "java_nested_too_deep"));
    // 40 x 40 x 40 archives from one small file.
    let mut bytes = Jar::default().pom("org.acme", "leaf", "1").end();
    for _ in 0..3 {
        let fan = (0..40)
            .fold(Jar::default(), |jar, index| jar.deflated(&format!("{index}.jar"), &bytes));
        bytes = fan.end();
    }
    let found = read("a.jar", &bytes);
    assert!(found.packages.len() <= ARCHIVES_MAX);
    assert!(found.problems.iter().any(|problem| problem.code == "java_too_many_archives"));
}

#[test]
fn bombs_are_cut_at_the_budget() {
    let zeros = vec![0u8; LIVE_BYTES_MAX + 1];
    let bytes = Jar::default().deflated("bomb.jar", &zeros).pom("org.acme", "a", "1").end();
    let found = read("a-1.jar", &bytes);
    assert_eq!(listed(&found), ["org.acme:a 1"]);
    let reported = &found.problems[0];
    assert_eq!(reported.code, "java_member_unreadable");
    assert!(reported.message.contains("bytes when decompressed"), "{reported:?}");
}

#[test]
fn inconsistent_directories_are_reported() {
    let pom = "META-INF/maven/a/b/pom.properties";
    let text = b"groupId=a\nartifactId=b\nversion=1\n";
    let mismatch =
        Jar::default().member(pom, "META-INF/maven/a/c/pom.properties", 0, text, text.len());
    let found = read("x-1.jar", &mismatch.end());
    assert_eq!(listed(&found), ["x 1"]);
    assert!(found.problems[0].message.contains("does not match the central directory"));

    let double =
        Jar::default().stored(pom, text).stored(pom, b"groupId=a\nartifactId=b\nversion=2\n");
    let found = read("b.jar", &double.end());
    assert_eq!(listed(&found)[..2], ["a:b 1", "a:b 2"]);
    assert_eq!(found.problems[0].code, "java_duplicate_member");
    let jar = Jar::default().stored(pom, text);
    let (length, offset) = (jar.directory.len(), jar.body.len());
    let found = read("b.jar", &jar.end_with(7, length, offset));
    assert_eq!((listed(&found).len(), found.problems[0].code.as_str()), (1, "java_member_count"));
    let jar = Jar::default().stored(pom, text);
    let found = read("b.jar", &jar.end_with(1, length, 0xffff_fff0));
    assert!(found.problems[0].message.contains("does not point to the central directory"));
    let encrypted = Jar::default().member(pom, pom, 99, text, text.len());
    let found = read("x-1.jar", &encrypted.end());
    assert!(found.problems[0].message.contains("method 99"), "{:?}", found.problems);
}

#[test]
fn a_start_script_in_front_is_no_obstacle() {
    let jar = Jar::default().pom("org.acme", "boot", "1").end();
    let bytes = [b"#!/bin/sh\nexec java -jar $0\n".as_slice(), &jar].concat();
    check("app/boot.jar", &bytes, &["org.acme:boot 1"]);
    let trailing = [jar.as_slice(), &[0; 100]].concat();
    check("app/boot.jar", &trailing, &["org.acme:boot 1"]);
}

/// Java reads the last archive, and streaming readers read the first.
#[test]
fn prepended_archive_is_reported() {
    let (first, last) =
        (Jar::default().pom("a", "first", "1"), Jar::default().pom("a", "last", "2"));
    let found = read("app/x.jar", &[first.end(), last.end()].concat());
    assert_eq!(listed(&found), ["a:last 2"]);
    assert_eq!(found.problems[0].code, "java_members_unlisted");
    assert_eq!((found.problems.len(), found.problems[0].severity), (1, ProblemSeverity::Info));
}

#[test]
fn zip64_is_read_and_validated() {
    let jar = Jar::default().pom("org.acme", "wide", "1");
    let (count, length, offset) = (jar.count, jar.directory.len(), jar.body.len());
    let record_at = offset + length;
    let make = |record_offset: usize, size: usize| {
        let record = [
            b"PK\x06\x06".to_vec(),
            le(44, 8),
            le(0, 12),
            le(count, 8),
            le(count, 8),
            le(size, 8),
            le(offset, 8),
        ];
        let locator = [b"PK\x06\x07".to_vec(), le(0, 4), le(record_offset, 8), le(1, 4)].concat();
        let end = Jar::default().end_with(0xffff, 0xffff_ffff, 0xffff_ffff);
        [jar.body.clone(), jar.directory.clone(), record.concat(), locator, end].concat()
    };
    check("wide.jar", &make(record_at, length), &["org.acme:wide 1"]);
    assert_eq!(read("wide.jar", &make(record_at, usize::MAX)).packages, []);
    // If the record's offset is wrong, it is found at its standard position.
    check("wide.jar", &make(7, length), &["org.acme:wide 1"]);
}

#[test]
fn non_archives_are_detected_by_content() {
    let found = read("notes.jar", b"just text");
    assert_eq!(found.problems[0].severity, ProblemSeverity::Info);
    let found = read("cut.jar", b"PK\x03\x04 and then nothing");
    assert_eq!(found.problems[0].severity, ProblemSeverity::Degraded);
    assert_eq!(found.problems[0].place, "/cut.jar");
}

#[test]
fn a_zip_file_has_only_the_packages_of_its_java_archives() {
    let library = Jar::default().pom("org.e", "inner", "1.2").end();
    let plugin = Jar::default().deflated("lib/inner-1.2.jar", &library).end();
    let found = read("opt/audit-1.0.zip", &plugin);
    assert_eq!(listed(&found), ["org.e:inner 1.2"]);
    assert_eq!(found.packages[0].locations[0].path, "/opt/audit-1.0.zip!lib/inner-1.2.jar");

    let data = Jar::default().deflated("prices.csv", b"1,2").end();
    for bytes in [&data[..], &data[..20]] {
        let found = read("opt/prices-1.0.zip", bytes);
        assert!(found.packages.is_empty() && found.problems.is_empty());
    }
}

#[test]
fn wants_archives_by_extension() {
    for path in ["a/b.jar", "b.WAR", "x.ear", "x.hpi", "x.lpkg", "a.zip"] {
        assert_ne!(wants(path, 0o644, 1), Want::No, "{path}");
    }
    for path in ["jar", "a.jar/b", ".yarn/cache/a.zip", "x.jarx"] {
        assert_eq!(wants(path, 0o644, 1), Want::No, "{path}");
    }
}

#[test]
fn archives_cut_or_damaged_anywhere_never_panic() {
    let inner = Jar::default().pom("org.acme", "inner", "1.0").end();
    let bytes = Jar::default()
        .manifest("Implementation-Version: 3\r\n")
        .pom("org.acme", "outer", "2.0")
        .deflated("lib/inner-1.0.jar", &inner)
        .end();
    assert_eq!(read("outer-2.0.jar", &bytes).packages.len(), 2);
    for length in 0..bytes.len() {
        assert!(!read("outer-2.0.jar", &bytes[..length]).problems.is_empty());
    }
    for at in 0..bytes.len() {
        for value in [0, 1, 0x50, 0x7f, 0x80, 0xff] {
            let mut damaged = bytes.clone();
            damaged[at] = value;
            assert!(read("outer-2.0.jar", &damaged).packages.len() <= 4);
        }
    }
}

fn with_classes(jar: Jar, directory: &str, count: usize) -> Jar {
    (0..count).fold(jar, |jar, index| jar.stored(&format!("{directory}/C{index}.class"), b""))
}

#[test]
fn names_that_build_tools_give_an_archive_keep_its_coordinates() {
    for (group, artifact, version, classes) in [
        ("org.apache.kafka", "kafka-clients", "3.2.2", "org/apache/kafka/clients"),
        ("org.apache.kafka", "kafka_2.13", "3.2.2", "org/apache/kafka/server"),
        ("org.postgresql", "postgresql", "42.3.1", "org/postgresql"),
        ("org.apache.thrift", "libthrift", "0.12.0", "org/apache/thrift"),
        ("org.bouncycastle", "bcprov-jdk15on", "1.60", "org/bouncycastle"),
        ("commons-lang", "commons-lang", "2.6", "org/apache/commons/lang"),
        ("com.h2database", "h2", "2.0.206", "org/h2"),
        ("org.springframework", "spring-core", "5.3.17", "org/springframework/core"),
    ] {
        let jar = with_classes(Jar::default(), classes, 2).end();
        let mut names =
            ["", "processed_", "0a1b2c3d-"].map(|it| format!("{it}{artifact}")).to_vec();
        names.extend([".", "_", "-"].map(|mark| format!("{group}{mark}{artifact}")));

        for name in names {
            let found = read(&format!("lib/{name}-{version}.jar"), &jar);
            assert_eq!(listed(&found), [format!("{group}:{artifact} {version}")], "{name}");
        }
    }
}

#[test]
fn an_artifact_may_be_named_after_its_java_package() {
    let jar = with_classes(Jar::default(), "org/eclipse/jgit/api", 2).end();

    assert_eq!(listed(&read("org.eclipse.jgit-6.1.jar", &jar)), ["org.eclipse.jgit 6.1"]);
    let plain = Jar::default().end();
    assert_eq!(listed(&read("ant-antlr-1.10.jar", &plain)), ["ant-antlr 1.10"]);
    let found = read("org.scala-lang.scala-library-2.13.6.jar", &plain);
    assert_eq!(listed(&found), ["org.scala-lang:scala-library 2.13.6"]);

    let bundle = Jar::default().manifest("Bundle-SymbolicName: org.freemarker.freemarker").end();
    let found = read("org.freemarker.freemarker-2.3.jar", &bundle);
    assert_eq!(listed(&found), ["org.freemarker:freemarker 2.3"]);

    let found = read("org.eclipse.jgit.org.eclipse.jgit-6.1.jar", &jar);
    assert_eq!(listed(&found), ["org.eclipse.jgit:org.eclipse.jgit 6.1"]);
}

#[test]
fn the_content_names_an_archive_with_an_arbitrary_file_name() {
    let manifest = "Implementation-Title: spring-beans\r\nImplementation-Version: 5.3.17";
    let jar = with_classes(Jar::default().manifest(manifest), "org/springframework/beans", 2).end();

    for name in [
        "lib.jar",
        "0a1b2c.jar",
        "spring.jar",
        "spring-5.3.17.jar",
        "spring-beans-latest.jar",
        "dependency-1.0.jar",
    ] {
        assert_eq!(
            listed(&read(name, &jar)),
            ["org.springframework:spring-beans 5.3.17"],
            "{name}"
        );
    }
}

#[test]
fn a_module_of_an_agent_is_not_the_library_that_it_instruments() {
    let manifest = "Implementation-Title: com.acme.weave.netty-3.4\r\nImplementation-Version: 1.0\r\n\
        Weave-Classes: org/jboss/netty/Channel";
    let jar = with_classes(Jar::default().manifest(manifest), "org/jboss/netty", 2).end();

    assert_eq!(listed(&read("netty-3.4-1.0.jar", &jar)), ["com.acme.weave.netty-3.4 1.0"]);
}

#[test]
fn shaded_libraries_without_metadata_are_listed_or_named() {
    let jar = Jar::default().pom("com.acme", "shop", "1.0").pom("org.yaml", "snakeyaml", "1.30");
    let jar = jar.stored("kafka/kafka-version.properties", b"commitId=e23c59d0\nversion=3.3.1\n");
    let directories = ["org/yaml/snakeyaml", "org/apache/kafka/common", "org/jaxen/expr"];
    let jar = directories.iter().fold(jar, |jar, directory| with_classes(jar, directory, 30));

    let found = read("shop-1.0.jar", &jar.end());

    let expected =
        ["com.acme:shop 1.0", "org.yaml:snakeyaml 1.30", "org.apache.kafka:kafka-clients 3.3.1"];
    assert_eq!(listed(&found), expected);
    let messages: Vec<&str> = found.problems.iter().map(|it| it.message.as_str()).collect();
    assert_eq!(messages, ["the archive has classes of unknown libraries: org.jaxen"]);
}

#[test]
fn the_classes_of_a_known_library_correct_its_file_name() {
    let lucene = with_classes(Jar::default(), "org/apache/lucene/util/fst", 10).end();
    for name in ["lucene-7.1.0.jar", "org.apache.lucene.core_7.1.0.jar", "lucene-core-7.1.0.jar"] {
        assert_eq!(listed(&read(name, &lucene)), ["org.apache.lucene:lucene-core 7.1.0"], "{name}");
    }

    assert_eq!(listed(&read("lucene-fork-7.1.0.jar", &lucene)), ["lucene-fork 7.1.0"]);
    assert_eq!(
        listed(&read("shop-1.0.jar", &lucene)),
        ["shop 1.0", "org.apache.lucene:lucene-core "]
    );

    let manifest = "Bundle-SymbolicName: derby\r\nBundle-Version: 10.14.2000000.1828579";
    let derby =
        with_classes(Jar::default().manifest(manifest), "org/apache/derby/impl/sql/compile", 10);
    assert_eq!(listed(&read("db.jar", &derby.end())), ["org.apache.derby:derby 10.14.2.0"]);
}

#[test]
fn a_shaded_library_has_the_version_that_the_application_declares_or_none() {
    let pom = "<project><groupId>com.acme</groupId><artifactId>shop</artifactId><version>1.0</version>\
        <properties><spring>5.3.17</spring></properties><dependencies><dependency>\
        <groupId>org.springframework</groupId><artifactId>spring-beans</artifactId>\
        <version>${spring}</version></dependency></dependencies></project>";
    let jar = Jar::default().manifest("Main-Class: com.acme.shop.Main");
    let jar = jar.pom("com.acme", "shop", "1.0").pom("org.yaml", "snakeyaml", "1.30");
    let jar = jar.deflated("META-INF/maven/com.acme/shop/pom.xml", pom.as_bytes());
    let jar = with_classes(jar, "org/springframework/beans/factory/support", 10);
    let jar = with_classes(jar, "org/springframework/core", 10);
    let with_a_patch = with_classes(jar, "org/dom4j/tree", 1).end();

    let libraries = ["org.springframework:spring-beans 5.3.17", "org.springframework:spring-core "];
    for name in ["shop-1.0.jar", "app.jar"] {
        assert_eq!(listed(&read(name, &with_a_patch))[2..], libraries, "{name}");
    }
}

#[test]
fn an_application_names_the_unknown_library_that_it_contains() {
    let jar = Jar::default().manifest("Main-Class: com.shop.Main").pom("com.acme", "store", "1.0");
    let jar = with_classes(with_classes(jar, "com/shop", 30), "org/jaxen/expr", 30);

    let found = read("store-1.0.jar", &jar.end());

    let messages: Vec<&str> = found.problems.iter().map(|it| it.message.as_str()).collect();
    assert_eq!(messages, ["the archive has classes of unknown libraries: org.jaxen"]);
}

#[test]
fn repackaged_libraries_are_listed_and_relocated_ones_are_named() {
    let versions = b"netty-all.version=4.1.42.Final\nnetty-codec-http.version=4.1.42.Final\n";
    let netty = Jar::default().pom("io.netty", "netty-all", "4.1.42.Final");
    let netty = netty.stored("META-INF/io.netty.versions.properties", versions);
    let netty = with_classes(netty, "io/netty/handler/codec/http/multipart", 10).end();
    let expected = ["io.netty:netty-all 4.1.42.Final", "io.netty:netty-codec-http 4.1.42.Final"];
    assert_eq!(listed(&read("netty-all.jar", &netty)), expected);

    let wrapper = Jar::default().pom("org.acme", "org.acme.bundles.spring-core", "5.3.5_1");
    let wrapper = with_classes(wrapper, "org/springframework/core", 10).end();
    assert_eq!(listed(&read("lib.jar", &wrapper))[1], "org.springframework:spring-core 5.3.5");

    let user = Jar::default().pom("com.acme", "shop", "1.0");
    let found =
        read("shop.jar", &with_classes(user, "com/acme/org/springframework/core", 10).end());
    assert_eq!(listed(&found), ["com.acme:shop 1.0"]);
    assert!(found.problems[0].message.ends_with("unknown libraries: spring-core"));
}

#[test]
fn a_name_that_only_the_file_states_has_a_remark() {
    let remark_count = |name: &str, manifest: &str| {
        let jar = with_classes(Jar::default().manifest(manifest), "io/grpc/xds", 10);
        read(name, &jar.end()).problems.len()
    };

    assert_eq!(remark_count("grpc-1.60.0.jar", ""), 1);
    assert_eq!(remark_count("grpc-1.60.0.jar", "Automatic-Module-Name: io.grpc"), 1);
    assert_eq!(remark_count("grpc-core-1.60.0.jar", "Automatic-Module-Name: io.grpc.xds"), 1);
    assert_eq!(remark_count("grpc-xds-1.60.0.jar", "Automatic-Module-Name: io.grpc.xds"), 0);
    assert_eq!(remark_count("grpc-xds-1.60.0.jar", "Implementation-Title: grpc-xds"), 0);
}
