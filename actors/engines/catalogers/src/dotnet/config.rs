//! NuGet's legacy `packages.config`: XML with one element per installed package.
//!
//! Format: learn.microsoft.com, "packages.config reference". `version` is exact; `allowedVersions`
//! only constrains updates.

use super::listed;
use crate::listing::{self, Listing, json, limits::TEXT_BYTES_MAX, xml};
use crate::places::file_name;
use crate::{CatalogResult, Cataloger, CatalogerInput, Reads, Want};
use kedge_artifact::package::Package;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "nuget-config",
    about: ".NET packages of older projects: packages.config, packages.*.config",
    reads: Reads::Declared,
    version: 2,
    endings: &[".config"],
    wants,
    catalog,
};

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    match path.ends_with(".config") && file_name(path).starts_with("packages.") {
        true => Want::Whole { bytes_max: TEXT_BYTES_MAX },
        false => Want::No,
    }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let root = match xml::document(&json::text(file.bytes)) {
        Ok(root) if root.name == "packages" => root,
        Ok(_) => {
            return listing::malformed(
                file.path,
                "nuget_config_malformed",
                "root element is not 'packages'",
            );
        }
        Err(what) => return listing::malformed(file.path, "nuget_config_malformed", what),
    };
    let mut lock = Listing::of(file.path);
    for element in root.all("package") {
        let (name, version) = (element.attribute("id"), element.attribute("version"));
        match name.zip(version).and_then(|(name, version)| listed(name, version)) {
            Some(package) => {
                let stated = element.attribute("developmentDependency");
                let development = stated.is_some_and(|text| text.eq_ignore_ascii_case("true"));
                lock.put(Package { development, ..package });
            }
            None => lock.degraded(
                "nuget_config_entry_malformed",
                format_args!("invalid entry for package {name:?}"),
            ),
        }
    }
    lock.finish()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::testing::{codes, purls, survives};

    fn read(bytes: &[u8]) -> CatalogResult {
        let path = "src/packages.config";
        assert_ne!(wants(path, 0o644, bytes.len() as u64), Want::No);
        catalog(CatalogerInput { path, bytes })
    }

    #[test]
    fn a_list() {
        let bytes = include_bytes!("../../testdata/nuget-config/packages.config");
        let found = read(bytes);
        assert_eq!(found.problems, []);
        assert_eq!(
            purls(&found),
            ["pkg:nuget/jQuery@3.1.1", "pkg:nuget/Newtonsoft.Json@13.0.3-beta1"]
        );
        survives(bytes, read);
    }

    #[test]
    fn bad_files() {
        let bomb = "<!DOCTYPE p [<!ENTITY a \"b\">]><packages>&a;</packages>";
        for text in ["", "<a/>", "<packages>", bomb] {
            assert_eq!(codes(&read(text.as_bytes())), ["nuget_config_malformed"], "{text}");
        }
        let text = "<packages><package id='a'/><package version='1'/><package id='a b' version='1'/>\
                    <package id='a' version='[1,2)'/></packages>";
        assert_eq!(codes(&read(text.as_bytes())), ["nuget_config_entry_malformed"; 4]);
        assert_eq!(wants("app/web.config", 0, 1), Want::No);
    }
}
