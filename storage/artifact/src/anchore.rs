//! Anchore's spellings of repositories, packages and package types. kedge stores one spelling, and accepts these too.

use crate::package::{Package, PackageDetails, PackageKind, python_name};
use crate::reference::DEFAULT_REGISTRY;
use crate::sbom::Sbom;
use std::collections::HashMap;

/// Code of the remark that keeps an imported package's name, if its purl has another. The place is the purl.
pub const STATED_NAME: &str = "stated_name";

const ARCHIVE_ENDINGS: [&str; 10] =
    ["ear", "far", "hpi", "jar", "jpi", "kar", "nar", "par", "sar", "war"];

/// Returns the stored name of a repository, and that of an official image of Docker Hub without `library/`.
pub fn repository_names<'a>(registry: &str, repository: &'a str) -> impl Iterator<Item = &'a str> {
    let official = repository.strip_prefix("library/").filter(|name| !name.contains('/'));

    std::iter::once(repository).chain(official.filter(|_| registry == DEFAULT_REGISTRY))
}

/// Returns a package's name as Anchore shows it. A Java package has no group there.
#[must_use]
pub fn package_name(kind: PackageKind, name: &str) -> &str {
    match name.rsplit_once(':') {
        Some((_, artifact)) if kind == PackageKind::Java => artifact,
        Some(_) | None => name,
    }
}

/// Returns true if `wanted` is the stored name of a package, Anchore's, or a spelling that its registry treats as equal.
#[must_use]
pub fn is_package_name(kind: PackageKind, stored: &str, wanted: &str) -> bool {
    stored == wanted
        || package_name(kind, stored) == wanted
        || kind == PackageKind::Python && python_name(stored) == python_name(wanted)
        || kind == PackageKind::Nuget && stored.eq_ignore_ascii_case(wanted)
}

/// The names that a rule may use for the packages of an SBOM.
pub struct PackageNames<'a> {
    /// The number of Java packages in each archive.
    counts: HashMap<&'a str, usize>,
    /// By purl.
    stated: HashMap<&'a str, Vec<&'a str>>,
}

impl<'a> PackageNames<'a> {
    #[must_use]
    pub fn new(sbom: &'a Sbom) -> Self {
        let mut counts: HashMap<&str, usize> = HashMap::new();
        let archives = sbom.packages.iter().filter(|package| package.kind == PackageKind::Java);
        for location in archives.flat_map(|package| &package.locations) {
            *counts.entry(&location.path).or_default() += 1;
        }

        let mut stated: HashMap<&str, Vec<&str>> = HashMap::new();
        for remark in sbom.problems.iter().filter(|problem| problem.code == STATED_NAME) {
            stated.entry(&remark.place).or_default().push(&remark.message);
        }

        Self { counts, stated }
    }

    /// Returns a package's names, with the `spellings` that mean it. Anchore names a Java archive after its file, as in
    /// `catalina` for `org.apache.tomcat:tomcat-catalina`.
    pub fn of<'n>(
        &'n self,
        package: &'n Package,
        spellings: &'n [&'n str],
    ) -> impl Iterator<Item = &'n str> {
        let Package { kind, name, purl, details, .. } = package;

        let stated = self.stated.get(purl.as_str()).into_iter().flatten().copied();
        let spellings = spellings.iter().copied().filter(|it| is_package_name(*kind, name, it));

        let locations = package.locations.iter().filter(|_| *kind == PackageKind::Java);
        let files =
            locations.filter_map(|location| self.archive_name(&location.path, &package.version));

        // Without a POM, Anchore takes the last part of a name such as `javax.mail.glassfish` for the artifact.
        let has_no_pom =
            matches!(details, PackageDetails::Java { classes, .. } if !classes.is_empty());
        let last_parts =
            files.clone().filter(move |_| has_no_pom).filter_map(|file| file.rsplit('.').next());

        let stored = [name.as_str(), package_name(*kind, name)];
        stored.into_iter().chain(stated).chain(spellings).chain(files).chain(last_parts)
    }

    /// Returns the name of an archive without its version, unless the archive only bundles the package.
    fn archive_name<'n>(&self, path: &'n str, version: &str) -> Option<&'n str> {
        let file = path.rsplit(['/', '!']).next()?;
        let (stem, _) =
            file.rsplit_once('.').filter(|(_, ending)| ARCHIVE_ENDINGS.contains(ending))?;

        let mut splits =
            stem.match_indices(['-', '_']).map(|(at, _)| (&stem[..at], &stem[at + 1..]));
        if let Some((name, _)) =
            splits.clone().find(|(_, rest)| !version.is_empty() && rest.starts_with(version))
        {
            return Some(name);
        }

        let versioned = splits.find(|(_, rest)| rest.starts_with(|c: char| c.is_ascii_digit()));
        let is_alone = self.counts.get(path) == Some(&1);
        is_alone.then(|| versioned.map_or(stem, |(name, _)| name))
    }
}

/// Returns the name of a package type in Anchore's lists of vulnerabilities.
#[must_use]
pub const fn package_type(kind: PackageKind) -> &'static str {
    if matches!(kind, PackageKind::Deb) {
        return "dpkg";
    }
    if matches!(kind, PackageKind::Apk) {
        return "APKG";
    }
    kind.as_str()
}

/// Returns true if `word` names the package type, in any case. Anchore's content listings add the file's
/// extension to `java`, as in `JAVA-JAR`.
#[must_use]
pub fn is_package_type(kind: PackageKind, word: &str) -> bool {
    let word = word.to_ascii_lowercase();

    word == kind.as_str()
        || word.eq_ignore_ascii_case(package_type(kind))
        || kind == PackageKind::Java
            && (word.starts_with("java-") || word == "jar" || word == "maven")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_official_image_has_a_short_name() {
        let names =
            |registry, repository| repository_names(registry, repository).collect::<Vec<_>>();

        assert_eq!(names("docker.io", "library/nginx"), ["library/nginx", "nginx"]);
        assert_eq!(names("docker.io", "library/a/b"), ["library/a/b"]);
        assert_eq!(names("harbor.example.com", "library/nginx"), ["library/nginx"]);
    }

    #[test]
    fn only_a_java_package_is_named_without_its_prefix() {
        assert!(is_package_name(PackageKind::Java, "org.yaml:snakeyaml", "snakeyaml"));
        assert!(!is_package_name(PackageKind::Deb, "libc6:amd64", "amd64"));
    }

    #[test]
    fn a_package_type_has_several_spellings() {
        for (kind, word) in [
            (PackageKind::Java, "JAVA-JAR"),
            (PackageKind::Java, "java-archive"),
            (PackageKind::Deb, "DPKG"),
            (PackageKind::Apk, "apkg"),
        ] {
            assert!(is_package_type(kind, word), "{word}");
        }
        assert!(!is_package_type(PackageKind::Npm, "JAVA-JAR"));
    }
}
