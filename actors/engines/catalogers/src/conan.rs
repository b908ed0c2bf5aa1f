//! Conan packages in a cache or deployment, from `conaninfo.txt`.
//!
//! Format: docs.conan.io/1 ("conaninfo.txt"): sections of lines. The package's own name comes from
//! its Conan 1 directory (`<name>/<version>/<user>/<channel>/package/<id>/`), and `full_requires`
//! lists the exact versions that it was linked with. Conan 2 writes neither this directory layout
//! nor `full_requires`.

use super::listing::Listing;
use super::places::{components, is_named};
use super::{CatalogResult, Cataloger, CatalogerInput, Reads, Want, blank, text};
use crate::limits::MANIFEST_BYTES_MAX;
use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::purl::{PurlParts, build};

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "conan",
    about: "Conan packages in a cache or deployment: conaninfo.txt",
    reads: Reads::Installed,
    version: 1,
    endings: &["conaninfo.txt"],
    wants,
    catalog,
};

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let info = is_named(path, "conaninfo.txt");
    if info { Want::Whole { bytes_max: MANIFEST_BYTES_MAX } } else { Want::No }
}

/// A package reference: `name/version@user/channel#recipe revision%time:package id#…`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Reference<'a> {
    pub(super) name: &'a str,
    pub(super) version: &'a str,
    user: &'a str,
    channel: &'a str,
    revision: &'a str,
}

impl<'a> Reference<'a> {
    /// Parses a reference. Returns `None` if the name or version is missing.
    pub(super) fn parse(text: &'a str) -> Option<Self> {
        let (recipe, rest) = text.trim().split_once('#').unwrap_or((text.trim(), ""));
        let recipe = recipe.split(':').next().unwrap_or(recipe);
        let revision = rest.split(['%', ':', '#']).next().unwrap_or("");
        let (package, place) = recipe.split_once('@').unwrap_or((recipe, ""));
        let (name, version) = package.split_once('/')?;
        let (user, channel) = place.split_once('/').unwrap_or((place, ""));
        // `_` means none, and `0` is a recipe without revisions.
        let given = |text: &'a str| if text == "_" || text == "0" { "" } else { text };
        let usable = [name, version].into_iter().all(text::is_token) && version != "None";
        usable.then(|| Self {
            name,
            version,
            user: given(user),
            channel: given(channel),
            revision: given(revision),
        })
    }

    /// Returns true if the version is not a range.
    pub(super) fn is_exact(&self) -> bool {
        !self.version.starts_with(['[', '<', '>', '=', '~', '^', '*'])
    }

    pub(super) fn package(&self) -> Option<Package> {
        let purl = build(&PurlParts {
            kind: PackageKind::Conan.purl_type(),
            name: self.name,
            version: self.version,
            qualifiers: &[("channel", self.channel), ("rrev", self.revision), ("user", self.user)],
            ..PurlParts::default()
        });
        blank::of_purl(PackageKind::Conan, self.name, self.version, purl)
    }
}

/// Derives the package reference from the file's path in the cache.
fn of_cache(path: &str) -> Option<Reference<'_>> {
    let mut parts = components(path).skip(1);
    let (_id, packages) = (parts.next()?, parts.next()?);
    let (channel, user) = (parts.next()?, parts.next()?);
    let (version, name) = (parts.next()?, parts.next()?);
    let none = |text| if text == "_" { "" } else { text };
    (packages == "package").then(|| Reference {
        name,
        version,
        user: none(user),
        channel: none(channel),
        revision: "",
    })
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content = String::from_utf8_lossy(file.bytes);
    let mut list = Listing::new(file.path, "conan_info_malformed");
    let own = of_cache(file.path).and_then(|reference| list.add(reference.package()));
    for line in section(&content, &["full_requires"]) {
        let Some(reference) = Reference::parse(line).filter(Reference::is_exact) else {
            list.add_unusable();
            continue;
        };
        list.add(reference.package());
        if let Some(own) = own {
            list.need_named(own, reference.name, reference.version);
        }
    }
    list.finish()
}

/// Yields the lines of the named sections, except blank lines and comments.
pub(super) fn section<'a>(content: &'a str, names: &[&str]) -> impl Iterator<Item = &'a str> {
    let mut within = false;
    content.lines().map(str::trim).filter(move |line| {
        match line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            Some(name) => {
                within = names.contains(&name);
                false
            }
            None => within && !line.is_empty() && !line.starts_with('#'),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::testing::purls;

    fn read(path: &str, text: &str) -> CatalogResult {
        assert_ne!(wants(path, 0o644, 1), Want::No, "{path}");
        catalog(CatalogerInput { path, bytes: text.as_bytes() })
    }

    #[test]
    fn package_of_a_cache() {
        let text = include_str!("../testdata/conan/conaninfo.txt");
        let path = "root/.conan/data/libpng/1.6.37/_/_/package/5ab84d6acfe1f23c4fae0ab88f26e3a396351ac9/conaninfo.txt";
        let found = read(path, text);
        assert_eq!(
            purls(&found),
            ["pkg:conan/libpng@1.6.37", "pkg:conan/zlib@1.2.11?channel=stable&user=acme"]
        );
        assert_eq!(found.needs[0].any_of, ["zlib"]);
        assert_eq!(found.needs[0].version, "1.2.11");
        assert_eq!(found.problems, []);
        let deployed = read("app/conaninfo.txt", text);
        assert_eq!(purls(&deployed), ["pkg:conan/zlib@1.2.11?channel=stable&user=acme"]);
        assert_eq!(
            read("p/b/zlib/p/conaninfo.txt", "[requires]\nzlib/1.2.Z\n"),
            CatalogResult::default()
        );
    }

    #[test]
    fn references() {
        let parse = |text| {
            let r = Reference::parse(text)?;
            Some((r.name, r.version, r.user, r.channel, r.revision))
        };
        assert_eq!(parse("a/1"), Some(("a", "1", "", "", "")));
        assert_eq!(parse(" a/1@u/c#r1%1.5 "), Some(("a", "1", "u", "c", "r1")));
        assert_eq!(parse("a/1#0:pid#0"), Some(("a", "1", "", "", "")));
        assert_eq!(parse("a/1@_/_:pid"), Some(("a", "1", "", "", "")));
        for text in ["", "a", "/1", "a/", "a/1 2", "conanfile.txt/None", "#", "@/"] {
            assert_eq!(parse(text), None, "{text}");
        }
        assert!(!Reference::parse("a/[>=1.0]").is_some_and(|r| r.is_exact()));
    }

    #[test]
    fn malformed_info_files_are_reported() {
        for text in ["[full_requires]\nzlib\n", "[full_requires]\n\u{0}/\u{1}\n"] {
            let found = read("conaninfo.txt", text);
            assert_eq!(found.packages, [], "{text:?}");
            assert_eq!(found.problems[0].code, "conan_info_malformed", "{text:?}");
        }
        assert_eq!(read("conaninfo.txt", ""), CatalogResult::default());
    }
}
