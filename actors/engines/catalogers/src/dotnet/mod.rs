//! .NET packages. `deps` reads the `*.deps.json` of published applications. `nuget_lock`, `assets`
//! and `config` read the packages that a project has locked or restored, and `props` reads those it
//! declares.
//!
//! An assembly that no `*.deps.json` covers is identified by its version resource
//! (`binary/product.rs`).

pub(super) mod assets;
pub(super) mod config;
pub(super) mod deps;
pub(super) mod nuget_lock;
pub(super) mod props;

use super::listing::{ListedPackage, Listing};
use crate::CatalogResult;
use kedge_artifact::package::{Package, PackageKind};
use std::borrow::Cow;
use std::collections::HashMap;

/// Builds a NuGet package. Returns `None` if the name or version is invalid.
pub(crate) fn listed(name: &str, version: &str) -> Option<Package> {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    let number = |byte: u8| byte.is_ascii_alphanumeric() || b".+-".contains(&byte);
    let usable = name.len() <= 256
        && name.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_')
        && name.bytes().all(plain)
        && version.starts_with(|c: char| c.is_ascii_digit())
        && version.bytes().all(number);
    let kind = PackageKind::Nuget;
    let listed = ListedPackage { kind, namespace: "", bare: name, name, version, qualifiers: &[] };
    usable.then(|| listed.package()).flatten()
}

/// Dependency edges within one target, where each name has one version. Names are case-insensitive,
/// as in NuGet.
#[derive(Default)]
struct Edges<'a> {
    by_name: HashMap<String, u32>,
    dependencies: Vec<(u32, Cow<'a, str>)>,
    /// The runtime dependencies of the project, and of the projects that it references.
    roots: Vec<Cow<'a, str>>,
}

impl Edges<'_> {
    fn put(&mut self, name: &str, index: u32) {
        self.by_name.insert(name.to_ascii_lowercase(), index);
    }

    fn connect(self, lock: &mut Listing) {
        for index in self.roots.iter().filter_map(|it| self.by_name.get(&it.to_ascii_lowercase())) {
            lock.root("", *index, "", false);
        }

        for (from, name) in self.dependencies {
            if let Some(to) = self.by_name.get(&name.to_ascii_lowercase()) {
                lock.need(from, *to);
            }
        }
    }
}

/// Records the packages for which NuGet took a later version, because the feed lacks the requested one.
fn with_replaced<'a>(
    mut found: CatalogResult,
    names: impl Iterator<Item = &'a str>,
) -> CatalogResult {
    for name in names {
        found.purpose.get_or_insert_default().resolution.overridden.push(crate::text::cut(name));
    }
    found
}
