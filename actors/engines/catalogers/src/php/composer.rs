//! The package objects that `composer.lock` and `installed.json` share.
//!
//! Format: getcomposer.org, "The composer.json schema". A version is a tag (`v5.4.0`) or a branch
//! (`dev-main`), and is reported unchanged.

use crate::listing::{ListedPackage, Listing, json, limits::NEEDS_MAX};
use crate::{text, wordpress};
use kedge_artifact::hash::Hash;
use kedge_artifact::package::{Package, PackageKind};
use serde::Deserialize;
use serde_json::value::RawValue;
use std::collections::HashMap;

#[derive(Deserialize)]
struct Entry<'a> {
    #[serde(borrow)]
    name: json::Text<'a>,
    #[serde(borrow)]
    version: Option<&'a RawValue>,
    #[serde(borrow, rename = "type")]
    kind: Option<&'a RawValue>,
    #[serde(borrow)]
    license: Option<&'a RawValue>,
    #[serde(borrow)]
    authors: Option<&'a RawValue>,
    #[serde(borrow)]
    require: Option<&'a RawValue>,
    #[serde(borrow)]
    replace: Option<&'a RawValue>,
    #[serde(borrow)]
    provide: Option<&'a RawValue>,
    #[serde(borrow)]
    dist: Option<&'a RawValue>,
}

#[derive(Deserialize)]
struct Dist<'a> {
    shasum: &'a str,
}

#[derive(Deserialize)]
struct Author<'a> {
    #[serde(borrow)]
    name: Option<json::Text<'a>>,
    #[serde(borrow)]
    email: Option<json::Text<'a>>,
}

/// Adds packages and their dependency edges. Each row's flag is true for a development dependency.
pub(super) fn add<'a>(lock: &mut Listing, rows: impl Iterator<Item = (&'a RawValue, bool)>) {
    let mut by_name: HashMap<String, u32> = HashMap::new();
    let mut others: Vec<(String, u32)> = Vec::new();
    let mut requirements = Vec::new();
    for (row, development) in rows {
        let entry = json::member::<Entry<'a>>(row);
        let Some((entry, mut package)) =
            entry.and_then(|entry| package(&entry).map(|p| (entry, p)))
        else {
            lock.degraded("composer_entry_malformed", row);
            continue;
        };
        let name = package.name.clone();
        package.development = development;

        let kind = json::string(entry.kind).unwrap_or_default();
        let product = wordpress::of_composer(&package, &kind);
        let Some(index) = lock.add(package) else { continue };
        if let Some(product) = product.and_then(|product| lock.add(product)) {
            lock.need(index, product);
        }

        by_name.insert(name, index);
        for other in json::names(entry.replace).into_iter().chain(json::names(entry.provide)) {
            if is_name(&other) && others.len() < NEEDS_MAX {
                others.push((other.to_ascii_lowercase(), index));
            }
        }
        requirements.extend(entry.require.map(|require| (index, require)));
    }
    // A real package takes precedence over another package that replaces or provides its name.
    for (name, index) in others {
        lock.provide(index, &name);
        by_name.entry(name).or_insert(index);
    }
    for (from, require) in requirements {
        for (name, range) in json::strings(Some(require)) {
            if let Some(to) = by_name.get(&name.to_ascii_lowercase()) {
                lock.need_within(from, *to, &range);
            }
        }
    }
}

/// Returns true for `vendor/name`. Platform requirements (`php`, `ext-json`) are not packages.
pub(super) fn is_name(name: &str) -> bool {
    let plain = |part: &str| {
        part.starts_with(|c: char| c.is_ascii_alphanumeric())
            && part.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
    };
    name.split_once('/').is_some_and(|(vendor, bare)| plain(vendor) && plain(bare))
}

fn package(entry: &Entry<'_>) -> Option<Package> {
    if !is_name(&entry.name.0) {
        return None;
    }
    let name = entry.name.0.to_ascii_lowercase();
    let (namespace, bare) = name.split_once('/')?;
    let version = entry.version.map(json::written).unwrap_or_default();
    let kind = PackageKind::Composer;
    let listed =
        ListedPackage { kind, namespace, bare, name: &name, version: &version, qualifiers: &[] };
    let mut licenses = Vec::new();
    let several = entry.license.and_then(json::member::<Vec<json::Text<'_>>>);
    let alone = || json::string(entry.license).map(|one| vec![json::Text(one)]);
    for license in several.or_else(alone).unwrap_or_default() {
        text::push_license(&mut licenses, &license.0);
    }
    let origin = author(entry.authors);
    let dist = entry.dist.and_then(json::member::<Dist<'_>>);
    let hashes = dist.and_then(|dist| Hash::new("SHA-1", dist.shasum)).into_iter().collect();

    let mut package = Package { licenses: licenses.clone(), origin, hashes, ..listed.installed()? };
    kedge_sbom::licenses::stated_choice(&mut package, &licenses);
    Some(package)
}

fn author(authors: Option<&RawValue>) -> Option<String> {
    let authors = authors.and_then(json::member::<Vec<&RawValue>>)?;
    let Author { name, email } = json::member::<Author<'_>>(authors.first()?)?;
    let text = match (name, email) {
        (Some(name), Some(email)) => format!("{} <{}>", name.0, email.0),
        (Some(one), None) | (None, Some(one)) => one.0.into_owned(),
        (None, None) => return None,
    };
    Some(text::cut(&text))
}
