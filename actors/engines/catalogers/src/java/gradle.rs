//! Gradle's lock files: `gradle.lockfile`, `buildscript-gradle.lockfile`, and the older
//! `gradle/dependency-locks/*.lockfile` (one file per configuration).
//! `gradle/verification-metadata.xml` also lists every resolved library.
//!
//! Format: docs.gradle.org, "Locking Versions". Each line is
//! `group:artifact:version=configurations`. The line `empty=` lists the configurations without
//! dependencies. The lock files that `kedgectl` generates also have the graph, in lines
//! `#needs FROM TO`. For a direct dependency, `FROM` is a configuration.

use super::listed;
use crate::listing::{Listing, json, limits::TEXT_BYTES_MAX, malformed, xml};
use crate::places::{file_name, is_named};
use crate::{CatalogResult, Cataloger, CatalogerInput, Reads, Want};
use kedge_artifact::package::Package;
use std::collections::HashMap;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "gradle-lock",
    about: "Java libraries locked by Gradle: *gradle.lockfile, gradle/dependency-locks/*.lockfile, \
            gradle/verification-metadata.xml",
    reads: Reads::Declared,
    version: 5,
    endings: &[".lockfile", "verification-metadata.xml"],
    wants,
    catalog,
};

const VERIFICATION: &str = "gradle/verification-metadata.xml";

/// The first words of the configurations that Gradle and common plugins resolve for their own use.
const TOOL_PREFIXES: [&str; 31] = [
    "_internal-unified-test-platform",
    "androidJacocoAnt",
    "androidLintTool",
    "annotationProcessor",
    "checkstyle",
    "classpath",
    "codenarc",
    "compilePluginsBlocks",
    "composeMappingProducerClasspath",
    "detekt",
    "dokka",
    "errorprone",
    "jacoco",
    "kapt",
    "kotlinAbiValidation",
    "kotlinBouncyCastle",
    "kotlinBuildTools",
    "kotlinCompiler",
    "kotlinInternal",
    "kotlinKlibCommonizer",
    "kotlinNativeCompiler",
    "ksp",
    "ktfmt",
    "ktlint",
    "pmd",
    "protobufToolsLocator",
    "scalaCompilerPlugins",
    "spotbugs",
    "spotless",
    "unified-test-platform",
    "zinc",
];

/// Words that follow the name of a source set or variant in a tool's configuration.
const TOOL_WORDS: [&str; 2] = ["AnnotationProcessor", "LintChecks"];

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let wanted = path.ends_with(".lockfile")
        && (matches!(file_name(path), "gradle.lockfile" | "buildscript-gradle.lockfile")
            || path.contains("gradle/dependency-locks/"))
        || is_named(path, VERIFICATION);
    if wanted { Want::Whole { bytes_max: TEXT_BYTES_MAX } } else { Want::No }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content = json::text(file.bytes);
    if is_named(file.path, VERIFICATION) {
        return verified(file.path, &content);
    }
    let mut lock = Listing::of(file.path);
    let own = file_name(file.path).trim_end_matches(".lockfile");
    let mut indexes = HashMap::new();
    for line in content.lines().map(str::trim) {
        if line.is_empty() || line.starts_with('#') || line.starts_with("empty=") {
            continue;
        }
        let (coordinates, configurations) = line.split_once('=').unwrap_or((line, own));
        let mut parts = coordinates.split(':');
        let parts = (parts.next(), parts.next(), parts.next(), parts.next());
        let package = match parts {
            (Some(group), Some(artifact), Some(version), None) => listed(group, artifact, version),
            _ => None,
        };
        match package {
            Some(package) => {
                let development = configurations.split(',').all(is_development_configuration);
                indexes.extend(
                    lock.add(Package { development, ..package }).map(|it| (coordinates, it)),
                );
            }
            None => lock
                .degraded("gradle_lock_line_malformed", format_args!("cannot parse line {line:?}")),
        }
    }

    for (from, to) in
        content.lines().filter_map(|line| line.strip_prefix("#needs ")?.split_once(' '))
    {
        match (indexes.get(from), indexes.get(to)) {
            (Some(from), Some(to)) => lock.need(*from, *to),
            (None, Some(to)) => lock.root("", *to, "", is_development_configuration(from)),
            (_, None) => {}
        }
    }
    lock.finish()
}

/// Format: docs.gradle.org, "Verifying dependencies". A component with only a POM or module file is a
/// parent, a platform or a version that lost conflict resolution.
fn verified(path: &str, content: &str) -> CatalogResult {
    let root = match xml::document(content) {
        Ok(root) => root,
        Err(what) => return malformed(path, "gradle_verification_malformed", what),
    };
    let mut lock = Listing::new(path, "gradle_verification_malformed");
    for component in root.all("components").flat_map(|list| list.all("component")) {
        let mut files = component.all("artifact").filter_map(|it| it.attribute("name"));
        if files.any(|name| !name.ends_with(".pom") && !name.ends_with(".module")) {
            let field = |name| component.attribute(name).unwrap_or_default();
            lock.add(listed(field("group"), field("name"), field("version")));
        }
    }
    lock.finish()
}

/// Returns true for the configurations of tests, such as `debugUnitTestCompileClasspath`, and of the build's
/// own tools. Any other configuration may be packed into an archive.
pub(crate) fn is_development_configuration(configuration: &str) -> bool {
    let name = configuration.trim();
    let is_word_end = |end: usize| !name[end..].starts_with(|c: char| c.is_ascii_lowercase());
    let starts_with = |word: &str| name.starts_with(word) && is_word_end(word.len());
    let has_word =
        |word: &str| name.match_indices(word).any(|(at, _)| is_word_end(at + word.len()));

    // A source set may have the name of a tool, and its classpath may ship.
    let is_classpath = name.ends_with("RuntimeClasspath");
    let is_tool =
        TOOL_PREFIXES.into_iter().any(starts_with) || TOOL_WORDS.into_iter().any(has_word);

    starts_with("test") || has_word("Test") || is_tool && !is_classpath
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::testing::{codes, found_in, purls};

    fn read(path: &str, text: &str) -> CatalogResult {
        found_in(&CATALOGER, path, text)
    }

    #[test]
    fn locks_of_projects_and_configurations() {
        let text = include_str!("../../testdata/gradle-lock/gradle.lockfile");
        let found = read("app/gradle.lockfile", text);
        assert_eq!(found.problems, []);
        assert_eq!(
            purls(&found),
            [
                "pkg:maven/com.fasterxml.jackson.core/jackson-databind@2.15.2",
                "pkg:maven/org.jetbrains.kotlin/kotlin-stdlib@1.9.0-RC",
            ]
        );
        assert_eq!(found.packages[0].name, "com.fasterxml.jackson.core:jackson-databind");
        let found = read("gradle/dependency-locks/compileClasspath.lockfile", "# x\na.b:c:1\r\n");
        assert_eq!(purls(&found), ["pkg:maven/a.b/c@1"]);
        assert_eq!(wants("a/yarn.lockfile", 0, 1), Want::No);
        assert_ne!(wants("buildscript-gradle.lockfile", 0, 1), Want::No);
    }

    #[test]
    fn only_tests_and_known_tools_do_not_ship() {
        for (configurations, is_development) in [
            ("checkstyle,jacocoAnt,testRuntimeClasspath", true),
            ("debugAnnotationProcessorClasspath,kaptClasspath_kaptDebugKotlin", true),
            ("checkstyle,runtimeClasspath", false),
            ("shadow", false),
            ("kspace", false),
            ("pmdRulesRuntimeClasspath", false),
        ] {
            let found = read("gradle.lockfile", &format!("a.b:c:1={configurations}\n"));

            assert_eq!(found.packages[0].development, is_development, "{configurations}");
        }
    }

    #[test]
    fn malformed_lines_are_reported() {
        let found =
            read("gradle.lockfile", "a:b=c\na:b:=d\na:b:1:2=c\n../x:b:1=c\na:b:1 2=x\n\0\n");
        assert_eq!(
            (found.packages.len(), codes(&found)),
            (0, vec!["gradle_lock_line_malformed"; 6])
        );
        assert_eq!(read("gradle.lockfile", ""), CatalogResult::default());
    }
}
