//! PEAR and PECL packages from the registry files `php/.registry/**/*.reg`. Each is the serialized
//! description of one installed package.
//!
//! Source: pear/pear-core, PEAR/Registry.php. package.xml 2.0 has `channel` and `version/release`.
//! Version 1.0 has a plain `version` and implies the channel pear.php.net.

use super::serialized::{self, Value};
use crate::limits::MANIFEST_BYTES_MAX;
use crate::listing::{self, ListedPackage, Listing};
use crate::text;
use crate::{CatalogResult, Cataloger, CatalogerInput, Reads, Want};
use kedge_artifact::package::{Package, PackageKind};

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "pear",
    about: "installed PEAR and PECL packages: .registry/*.reg",
    reads: Reads::Installed,
    version: 1,
    endings: &[".reg"],
    wants,
    catalog,
};

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let in_registry = path.ends_with(".reg")
        && path.rsplit_once('/').is_some_and(|(folder, _)| {
            let (above, last) = folder.rsplit_once('/').unwrap_or(("", folder));
            last == ".registry" || last.starts_with(".channel.") && above.ends_with(".registry")
        });
    if in_registry { Want::Whole { bytes_max: MANIFEST_BYTES_MAX } } else { Want::No }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let value = match serialized::read(file.bytes) {
        Ok(value) => value,
        Err(what) => return listing::malformed(file.path, "pear_registry_malformed", what),
    };
    match package(&value) {
        Some(package) => {
            let mut lock = Listing::of(file.path);
            lock.add(package);
            lock.finish()
        }
        None => listing::malformed(
            file.path,
            "pear_registry_malformed",
            "missing or invalid package name or version",
        ),
    }
}

fn package(value: &Value<'_>) -> Option<Package> {
    let name = value.get("name").or_else(|| value.get("package"))?.text()?;
    let version = value.get("version")?;
    let version = version.text().or_else(|| version.get("release")?.text())?;
    let channel = value.get("channel").and_then(Value::text).unwrap_or("pear.php.net");
    let plain = |text: &str| {
        text.starts_with(|c: char| c.is_ascii_alphanumeric())
            && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
    };
    if !plain(name) || !plain(channel) {
        return None;
    }
    let kind = PackageKind::Pear;
    let listed =
        ListedPackage { kind, namespace: channel, bare: name, name, version, qualifiers: &[] };
    let mut licenses = Vec::new();
    let license = value.get("license").or_else(|| value.get("release_license"));
    let license = license.and_then(|one| one.text().or_else(|| one.get("_content")?.text()));
    license.iter().for_each(|name| text::push_license(&mut licenses, name));
    let lead = value.get("lead");
    let lead = lead.and_then(|lead| lead.get("name").or_else(|| lead.get("0")?.get("name")));
    let origin = lead.and_then(Value::text).map(text::cut);
    listed.installed().map(|package| Package { licenses, origin, ..package })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::testing::{codes, purls, survives};

    fn read(path: &str, bytes: &[u8]) -> CatalogResult {
        assert_ne!(wants(path, 0o644, bytes.len() as u64), Want::No, "{path}");
        catalog(CatalogerInput { path, bytes })
    }

    #[test]
    fn registry_files() {
        let path = "usr/local/lib/php/.registry/.channel.pecl.php.net/redis.reg";
        let bytes = include_bytes!("../../testdata/pear/redis.reg");
        let found = read(path, bytes);
        assert_eq!(found.problems, []);
        assert_eq!(purls(&found), ["pkg:pear/pecl.php.net/redis@6.0.2"]);
        assert_eq!(found.packages[0].licenses, ["PHP"]);
        assert_eq!(found.packages[0].origin.as_deref(), Some("Jane Doe"));
        survives(bytes, |bytes| read(path, bytes));
        let old = b"a:2:{s:7:\"package\";s:4:\"Mail\";s:7:\"version\";s:5:\"1.1.3\";}";
        let found = read("usr/share/php/.registry/mail.reg", old);
        assert_eq!(purls(&found), ["pkg:pear/pear.php.net/Mail@1.1.3"]);
    }

    #[test]
    fn bad_files_and_others_of_that_name() {
        for text in ["", "a:0:{}", "a:1:{s:4:\"name\";s:1:\"x\";}", "O:8:\"stdClass\":0:{}"] {
            let found = read(".registry/x.reg", text.as_bytes());
            assert_eq!(codes(&found), ["pear_registry_malformed"], "{text}");
        }
        for path in ["x.reg", "windows/settings.reg", ".registry/.channel.x/y/z.reg"] {
            assert_eq!(wants(path, 0, 1), Want::No, "{path}");
        }
    }
}
