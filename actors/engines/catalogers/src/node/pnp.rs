//! The modules that Yarn Plug'n'Play loads from archives.
//!
//! Yarn's cache is shared and keeps old versions, so its archives do not show what is installed.
//! The loader's `packageRegistryData` does. It is JSON, in `.pnp.data.json` or inside the loader.

use super::names::{Source, is_own_lock, is_version, listed};
use crate::declaration::Declaration;
use crate::listing::limits::LOCK_BYTES_MAX;
use crate::listing::{Listing, json};
use crate::{CatalogResult, Cataloger, CatalogerInput, Reads, Want};
use kedge_artifact::package::PackageKind;
use serde::Deserialize;
use serde_json::value::RawValue;

pub(crate) const FILES: &[&str] = &[".pnp.cjs", ".pnp.js", ".pnp.data.json"];

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "yarn-pnp",
    about: "Node modules installed by Yarn Plug'n'Play: .pnp.cjs, .pnp.data.json",
    reads: Reads::Installed,
    version: 1,
    endings: FILES,
    wants,
    catalog,
};

/// The installations of each name, by reference. The project's root has neither.
type Registry<'a> = Vec<(Option<String>, Vec<(Option<String>, Installation<'a>)>)>;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Installation<'a> {
    package_location: String,
    #[serde(borrow, default)]
    package_dependencies: Vec<(String, &'a RawValue)>,
}

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    if is_own_lock(path, FILES) { Want::Whole { bytes_max: LOCK_BYTES_MAX } } else { Want::No }
}

/// A file without a readable registry returns a partial declaration. The squash reports it, unless
/// the data file or a lock file covers it.
fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content = json::text(file.bytes);
    let (_, rest) = content.split_once("\"packageRegistryData\":").unwrap_or_default();

    // In the loader, the JSON is a JavaScript string with line continuations.
    let text = rest.replace("\\\r\n", "").replace("\\\n", "").replace("\\'", "'");
    let Ok(registry) = Registry::deserialize(&mut serde_json::Deserializer::from_str(&text)) else {
        let declaration = Declaration::partial().into_field();
        return CatalogResult { declaration, ..CatalogResult::default() };
    };

    let mut listing = Listing::of(file.path);
    for (name, installations) in &registry {
        let Some(name) = name else { continue };
        for (reference, installation) in installations {
            add(&mut listing, name, reference.as_deref().unwrap_or_default(), installation);
        }
    }
    listing.finish()
}

fn add(listing: &mut Listing, name: &str, reference: &str, installation: &Installation<'_>) {
    // Workspaces and unplugged modules are directories with their own `package.json`. Those of
    // other platforms are listed, but not installed.
    if !installation.package_location.contains(".zip/") {
        return;
    }

    let package = version(reference).and_then(|version| listed(name, &version, &Source::default()));
    let Some(package) = package else { return listing.without_version(PackageKind::Npm, name) };
    let Some(index) = listing.add(package) else { return };

    for (alias, target) in installation.package_dependencies.iter().filter(|it| it.0 != name) {
        let plain = || Some((alias.clone(), json::member::<String>(target)?));
        let Some((name, reference)) = plain().or_else(|| json::member(target)) else { continue };
        listing.need_named(index, &name, &version(&reference).unwrap_or_default());
    }
}

/// Parses `npm:1.0.0`, `virtual:HASH#npm:1.0.0` or `patch:NAME@npm%3A1.0.0#FILE::version=1.0.0`.
/// References to repositories and URLs have no version.
fn version(reference: &str) -> Option<String> {
    let reference = match reference.strip_prefix("virtual:") {
        Some(rest) => rest.split_once('#')?.1,
        None => reference,
    };
    let (source, parameters) = reference.split_once("::").unwrap_or((reference, ""));

    let version = match source.strip_prefix("patch:") {
        Some(_) => parameters.split('&').find_map(|it| it.strip_prefix("version="))?,
        None => source.strip_prefix("npm:")?,
    };
    Some(version.replace("%2B", "+")).filter(|version| is_version(version))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::testing::{codes, edges, found_in, purls, survives};

    const STATE: &str = r#"{"packageRegistryData": [
      [null, [[null, {"packageLocation": "./"}]]],
      ["@acme/darwin", [["npm:1.0.0", {"packageLocation": "./.yarn/unplugged/a/"}]]],
      ["debug", [["virtual:6a03#npm:4.3.4", {
        "packageLocation": "./.yarn/__virtual__/d/0/cache/d.zip/node_modules/debug/",
        "packageDependencies": [["color", null], ["old", ["ms", "npm:0.7.0"]]]
      }]]],
      ["ms", [["npm:0.7.0::__archiveUrl=x", {"packageLocation": "../m.zip/node_modules/ms/"}]]],
      ["resolve", [["patch:resolve@npm%3A1.22.8#builtin<compat/resolve>::version=1.22.8&hash=9b", {
        "packageLocation": "../r.zip/node_modules/resolve/",
        "packageDependencies": [["debug", "virtual:6a03#npm:4.3.4"]]
      }]]]
    ]}"#;

    #[test]
    fn archived_modules_are_listed_from_the_loader_and_the_data_file() {
        let loader = format!("const RAW_RUNTIME_STATE =\n'{}';", STATE.replace('\n', "\\\n"));

        for (path, text) in [(".pnp.cjs", loader.as_str()), (".pnp.data.json", STATE)] {
            let found = found_in(&CATALOGER, path, text);

            assert_eq!(found.problems, []);
            assert_eq!(
                purls(&found),
                ["pkg:npm/debug@4.3.4", "pkg:npm/ms@0.7.0", "pkg:npm/resolve@1.22.8"]
            );
            assert_eq!(edges(&found), ["debug 4.3.4 -> ms 0.7.0", "resolve 1.22.8 -> debug 4.3.4"]);
        }
        survives(loader.as_bytes(), |bytes| CATALOGER.read(".pnp.cjs", bytes));
    }

    #[test]
    fn a_module_from_a_repository_has_no_version() {
        let text = STATE.replace("npm:0.7.0::__archiveUrl=x", "https://example.org/m.git#commit=a");

        assert_eq!(codes(&found_in(&CATALOGER, ".pnp.data.json", &text)), ["version_not_exact"]);
    }
}
