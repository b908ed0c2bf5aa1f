//! Java runtimes, from the `release` file at the root of a JDK or JRE, or else from the `java`
//! launcher.
//!
//! Format: `KEY="value"` lines written by the JDK build (OpenJDK, `make/ReleaseFile.gmk`). Adoptium
//! adds `IMAGE_TYPE` and `SOURCE_REPO`. Oracle's JDK has `BUILD_TYPE="commercial"`, which in
//! version 8 is the only sign of the vendor. Versions follow JEP 223 (`21.0.4+7-LTS`) or the older
//! form `1.8.0_422-b05`. Vendor and product names come from the CPE dictionary.

use crate::limits::OS_RELEASE_BYTES_MAX;
use crate::{CatalogResult, Cataloger, CatalogerInput, Reads, Want, blank, cpe, text};
use kedge_artifact::package::{Package, PackageDetails, PackageKind};
use kedge_artifact::purl::{PurlParts, build};
use std::collections::HashSet;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "jvm",
    about: "Java runtimes: release, bin/java",
    reads: Reads::Installed,
    version: 2,
    endings: &["release", "bin/java"],
    wants,
    catalog,
};

/// Maximum size of the `java` launcher, which only starts the virtual machine and is about 10 KB.
const LAUNCHER_BYTES_MAX: u64 = 1 << 20;

/// The `evidence` value of a runtime identified by its `release` file.
const RELEASE: &str = "jvm-release";

/// The `evidence` value of a runtime identified only by its launcher.
const LAUNCHER: &str = "jvm-launcher";

fn wants(path: &str, _mode: u32, size: u64) -> Want {
    let named = |name: &str| {
        path.strip_suffix(name).is_some_and(|before| before.is_empty() || before.ends_with('/'))
    };
    // Many unrelated files have this name, and a large file is not from a JDK.
    if named("release") && size <= OS_RELEASE_BYTES_MAX {
        return Want::Whole { bytes_max: OS_RELEASE_BYTES_MAX };
    }
    match named("bin/java") && size <= LAUNCHER_BYTES_MAX {
        true => Want::Whole { bytes_max: LAUNCHER_BYTES_MAX },
        false => Want::No,
    }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let package = match file.path.ends_with("java") {
        true => from_launcher(file.bytes, file.path),
        false => package(&String::from_utf8_lossy(file.bytes), file.path),
    };
    CatalogResult { packages: package.into_iter().collect(), ..CatalogResult::default() }
}

/// Removes the launchers of runtimes that also have a `release` file, which is more detailed.
pub fn keep_undescribed<T>(
    sightings: &mut Vec<T>,
    package: impl Fn(&T) -> &Package,
    path: impl Fn(&T) -> &str,
) {
    let is_known_by = |sighting: &T, how: &str| match &package(sighting).details {
        PackageDetails::Program { evidence, .. } => evidence == how,
        PackageDetails::None
        | PackageDetails::Rpm { .. }
        | PackageDetails::Go { .. }
        | PackageDetails::Java { .. }
        | PackageDetails::Python { .. }
        | PackageDetails::Npm { .. } => false,
    };
    if !sightings.iter().any(|sighting| is_known_by(sighting, LAUNCHER)) {
        return;
    }
    let described = sightings.iter().filter(|sighting| is_known_by(sighting, RELEASE));
    let homes = described.filter_map(|sighting| path(sighting).strip_suffix("release"));
    let homes: HashSet<String> = homes.map(str::to_owned).collect();
    sightings.retain(|sighting| {
        // `bin/java`, or `jre/bin/java` of a JDK.
        let has_home = ["jre/bin/java", "bin/java"].iter().any(|program| {
            path(sighting).strip_suffix(program).is_some_and(|home| homes.contains(home))
        });
        !has_home || !is_known_by(sighting, LAUNCHER)
    });
}

/// Identifies a runtime from its launcher. The binary contains the product name, `java`, an
/// unrelated number and the version as NUL-separated strings, in an order that depends on the
/// architecture.
fn from_launcher(bytes: &[u8], path: &str) -> Option<Package> {
    let words = || bytes.split(|byte| *byte == 0);
    let has = |name: &[u8]| words().any(|word| word == name);
    let version = words().filter_map(|word| std::str::from_utf8(word).ok()).find(is_full)?;
    if !has(b"java") {
        return None;
    }
    let lower = path.to_ascii_lowercase();
    let (vendor, product) = if version.contains("-jvmci-") {
        ("oracle", "graalvm")
    } else if lower.contains("zulu") {
        ("azul", "zulu")
    } else if has(b"openjdk") {
        ("oracle", "openjdk")
    } else {
        ("oracle", if lower.contains("jre") { "jre" } else { "jdk" })
    };
    runtime(vendor, product, version, "", LAUNCHER)
}

/// Returns true for a version with a build number: `21.0.4+7-LTS`, `1.8.0_422-b05`.
fn is_full(version: &&str) -> bool {
    let Some((numbers, build)) = version.split_once(['+', '_']) else { return false };
    numbers.starts_with(|c: char| c.is_ascii_digit())
        && numbers.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.')
        && build.starts_with(|c: char| c.is_ascii_digit())
        && build.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._+-".contains(&byte))
        && text::is_token(version)
}

fn value<'a>(content: &'a str, key: &str) -> Option<&'a str> {
    let line = content.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('='))?;
    Some(line.trim().trim_matches('"')).filter(|value| !value.is_empty())
}

fn package(content: &str, path: &str) -> Option<Package> {
    let version = version(content)?;
    let implementor = value(content, "IMPLEMENTOR").unwrap_or("").to_ascii_lowercase();
    let lower = path.to_ascii_lowercase();
    let kit = if is_jdk(content, &lower) { "jdk" } else { "jre" };
    let (vendor, product) = if implementor.contains("azul") || lower.contains("zulu") {
        ("azul", "zulu")
    } else if implementor.starts_with("sun ") {
        ("sun", kit)
    } else if value(content, "BUILD_TYPE") == Some("commercial") {
        ("oracle", kit)
    } else {
        // OpenJDK's advisories apply to every vendor's OpenJDK build, including Oracle's.
        ("oracle", "openjdk")
    };
    let repository = value(content, "SOURCE_REPO").or_else(|| value(content, "BUILD_SOURCE_REPO"));
    let mut package = runtime(vendor, product, version, repository.unwrap_or(""), RELEASE)?;
    package.architecture =
        value(content, "OS_ARCH").filter(|arch| text::is_token(arch)).map(str::to_owned);
    package.origin = value(content, "IMPLEMENTOR").map(text::cut);
    Some(package)
}

/// Builds the package for a runtime, with its CPE names.
fn runtime(
    vendor: &str,
    product: &str,
    version: &str,
    repository: &str,
    evidence: &str,
) -> Option<Package> {
    let parts = PurlParts {
        kind: "generic",
        namespace: vendor,
        name: product,
        version,
        qualifiers: &[("repository_url", repository)],
        subpath: "",
    };
    let mut package = blank::package(PackageKind::Binary, product, version)?;
    package.purl = build(&parts)?;
    let (short, update) = short_version(version);
    let mut products = vec![(vendor, product)];
    match (vendor, product) {
        ("azul", _) => products.push(("oracle", "openjdk")),
        (_, "jdk") => products.push((vendor, "jre")),
        _ => {}
    }
    let cpes =
        products.iter().map(|(vendor, product)| cpe::name('a', vendor, product, short, &update));
    let (evidence, cpes) = (evidence.to_owned(), cpes.collect());
    package.details = PackageDetails::Program { evidence, cpes };
    Some(package)
}

/// Returns the most precise version. In OpenJ9 builds `FULL_VERSION` is the version of the virtual
/// machine, so it is used only if its first number matches the Java version.
fn version(content: &str) -> Option<&str> {
    let java = value(content, "JAVA_VERSION");
    let runtime = value(content, "JAVA_RUNTIME_VERSION");
    if java.is_none() && runtime.is_none() {
        return None;
    }
    let first = |text: &str| text.split('.').next().unwrap_or("").to_owned();
    let full = value(content, "FULL_VERSION")
        .filter(|full| java.is_some_and(|java| first(java) == first(full)));
    // Some builds put a sentence there: `Java(TM) SE Runtime Environment (build …)`.
    let plain = |version: &&str| {
        text::is_token(version) && version.starts_with(|c: char| c.is_ascii_digit())
    };
    [runtime, full, java].into_iter().flatten().find(plain)
}

/// Returns true for a JDK. Uses `IMAGE_TYPE` if it is present, then the module list, and finally
/// the path.
fn is_jdk(content: &str, path: &str) -> bool {
    if let Some(kind) = value(content, "IMAGE_TYPE") {
        return !kind.eq_ignore_ascii_case("jre");
    }
    match value(content, "MODULES") {
        Some(modules) => modules.split(' ').any(|module| module == "jdk.compiler"),
        None => !path.contains("jre"),
    }
}

/// Returns the version and update for a CPE name: `1.8.0_302-b08` is 1.8.0 update302, and
/// `21.0.4+7-LTS` is 21.0.4.
fn short_version(version: &str) -> (&str, String) {
    if let Some((short, rest)) = version.split_once('_') {
        let digits = rest.split(|c: char| !c.is_ascii_digit()).next().unwrap_or("");
        let digits = digits.trim_start_matches('0');
        let update = if digits.is_empty() { String::new() } else { format!("update{digits}") };
        return (short, update);
    }
    (version.split(['+', '-']).next().unwrap_or(version), String::new())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(path: &str, text: &str) -> Vec<Package> {
        assert_ne!(wants(path, 0o644, text.len() as u64), Want::No, "{path}");
        catalog(CatalogerInput { path, bytes: text.as_bytes() }).packages
    }

    fn cpes(package: &Package) -> Vec<&str> {
        let PackageDetails::Program { cpes, .. } = &package.details else { panic!("no program") };
        cpes.iter().map(String::as_str).collect()
    }

    #[test]
    fn builds_of_openjdk() {
        let text = include_str!("../testdata/jvm/release-temurin");
        let package = &read("opt/java/openjdk/release", text)[0];
        assert_eq!((package.name.as_str(), package.version.as_str()), ("openjdk", "21.0.4+7-LTS"));
        assert_eq!(
            package.purl,
            "pkg:generic/oracle/openjdk@21.0.4%2B7-LTS?repository_url=https:%2F%2Fgithub.com%2Fadoptium%2Fjdk21u.git"
        );
        assert_eq!(package.origin.as_deref(), Some("Eclipse Adoptium"));
        assert_eq!(package.architecture.as_deref(), Some("aarch64"));
        assert_eq!(cpes(package), ["cpe:2.3:a:oracle:openjdk:21.0.4:*:*:*:*:*:*:*"]);
    }

    #[test]
    fn older_versions_have_updates() {
        let text =
            "JAVA_VERSION=\"1.8.0_302\"\nFULL_VERSION=\"1.8.0_302-b08\"\nIMPLEMENTOR=\"Temurin\"\n";
        let package = &read("usr/lib/jvm/8/release", text)[0];
        assert_eq!(package.version, "1.8.0_302-b08");
        assert_eq!(cpes(package), ["cpe:2.3:a:oracle:openjdk:1.8.0:update302:*:*:*:*:*:*"]);
        // OpenJ9 writes the version of its virtual machine.
        let text = "JAVA_VERSION=\"1.8.0_302\"\nFULL_VERSION=\"8.0.302+8\"\n";
        assert_eq!(read("release", text)[0].version, "1.8.0_302");
    }

    #[test]
    fn vendors_and_kits() {
        let row = |path: &str, text: &str| {
            let package = &read(path, text)[0];
            format!("{} {}", package.purl, cpes(package).len())
        };
        let build = "IMPLEMENTOR=\"Oracle Corporation\"\nJAVA_VERSION=\"22.0.2\"\n";
        assert_eq!(row("usr/java/release", build), "pkg:generic/oracle/openjdk@22.0.2 1");
        let oracle = format!("{build}BUILD_TYPE=\"commercial\"\n");
        assert_eq!(row("usr/java/release", &oracle), "pkg:generic/oracle/jdk@22.0.2 2");
        // Version 8 names no vendor.
        let eight = "JAVA_VERSION=\"1.8.0_411\"\nBUILD_TYPE=\"commercial\"\n";
        assert_eq!(row("opt/jdk/release", eight), "pkg:generic/oracle/jdk@1.8.0_411 2");
        let run = format!("{oracle}MODULES=\"java.base java.xml\"\n");
        assert_eq!(row("usr/java/release", &run), "pkg:generic/oracle/jre@22.0.2 1");
        let azul = "IMPLEMENTOR=\"Azul Systems, Inc.\"\nJAVA_VERSION=\"17.0.9\"\n";
        assert_eq!(row("x/release", azul), "pkg:generic/azul/zulu@17.0.9 2");
    }

    #[test]
    fn programs_of_runtimes() {
        let row = |path: &str, text: &str| {
            read(path, text).first().map_or_else(String::new, |package| package.purl.clone())
        };
        let x86 = "picked up %s\0openjdk\0java\x000.0\x0017.0.15+6-Debian-1deb12u1\0-J-ms8m\0";
        let debian = "pkg:generic/oracle/openjdk@17.0.15%2B6-Debian-1deb12u1";
        assert_eq!(row("opt/java/bin/java", x86), debian);
        let arm = "\x000.0\0\0\0\x001.8.0_352-b08\0\0\0openjdk\0java\0";
        assert_eq!(row("bin/java", arm), "pkg:generic/oracle/openjdk@1.8.0_352-b08");
        let package = &read("bin/java", arm)[0];
        assert_eq!(cpes(package), ["cpe:2.3:a:oracle:openjdk:1.8.0:update352:*:*:*:*:*:*"]);
        let oracle = "\0java\x001.8\x001.8.0_451-b10\0";
        assert_eq!(row("opt/jre/bin/java", oracle), "pkg:generic/oracle/jre@1.8.0_451-b10");
        let graal = "\0openjdk\0java\x000.0\x0017.0.3+7-jvmci-22.1-b06\0";
        assert_eq!(row("bin/java", graal), "pkg:generic/oracle/graalvm@17.0.3%2B7-jvmci-22.1-b06");
        for text in ["", "#!/bin/sh\nexec java\n", "\x001.2+3\0", "java\0GLIBC_2.2.5\x001_x\0"] {
            assert_eq!(row("bin/java", text), "", "{text:?}");
        }
    }

    #[test]
    fn release_file_takes_precedence_over_launcher() {
        let x86 = "openjdk\0java\x0017.0.15+6\0";
        let release = "JAVA_VERSION=\"17.0.15\"\n";
        let one = |path: &str, text: &str| (path.to_owned(), read(path, text).remove(0));
        let mut all = vec![
            one("a/release", release),
            one("a/bin/java", x86),
            one("a/jre/bin/java", x86),
            one("b/bin/java", x86),
        ];
        keep_undescribed(&mut all, |(_, package)| package, |(path, _)| path);
        let left: Vec<&str> = all.iter().map(|(path, _)| path.as_str()).collect();
        assert_eq!(left, ["a/release", "b/bin/java"]);
    }

    #[test]
    fn other_files_of_the_name() {
        for text in
            ["", "12\n", "JAVA_VERSION=\n", "JAVA_VERSION=\"a b\"", "VERSION=\"1\"", "\0=\0"]
        {
            assert!(read("etc/release", text).is_empty(), "{text:?}");
        }
        assert_eq!(wants("etc/os-release", 0, 1), Want::No);
        assert_eq!(wants("a/release", 0, 1 << 20), Want::No);
    }
}
