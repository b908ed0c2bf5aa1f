//! Packages installed by Composer, from `vendor/composer/installed.json`: an array (Composer 1) or
//! an object with a `packages` array (Composer 2).

use super::composer;
use crate::listing::{self, Listing, json, limits::LOCK_BYTES_MAX};
use crate::{CatalogResult, Cataloger, CatalogerInput, Reads, Want};
use serde::Deserialize;
use serde_json::value::RawValue;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "composer-installed",
    about: "PHP packages installed by Composer: composer/installed.json",
    reads: Reads::Installed,
    version: 4,
    endings: &["installed.json"],
    wants,
    catalog,
};

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let tail = path.strip_suffix("composer/installed.json");
    match tail.is_some_and(|before| before.is_empty() || before.ends_with('/')) {
        true => Want::Whole { bytes_max: LOCK_BYTES_MAX },
        false => Want::No,
    }
}

#[derive(Deserialize)]
struct Document<'a> {
    #[serde(borrow)]
    packages: Vec<&'a RawValue>,
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content = json::text(file.bytes);
    let packages = match content.trim_start().starts_with('[') {
        true => json::read::<Vec<&RawValue>>(&content),
        false => json::read::<Document<'_>>(&content).map(|document| document.packages),
    };
    match packages {
        Ok(packages) => {
            let mut lock = Listing::of(file.path);
            composer::add(&mut lock, packages.into_iter().map(|row| (row, false)));
            lock.finish()
        }
        Err(what) => listing::malformed(file.path, "composer_installed_malformed", what),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::testing::{codes, edges, purls, survives};

    fn read(bytes: &[u8]) -> CatalogResult {
        let path = "srv/app/vendor/composer/installed.json";
        assert_ne!(wants(path, 0o644, bytes.len() as u64), Want::No);
        catalog(CatalogerInput { path, bytes })
    }

    #[test]
    fn composer_1_and_2() {
        let bytes = include_bytes!("../../testdata/composer-installed/installed.json");
        let found = read(bytes);
        assert_eq!(found.problems, []);
        let expected = ["pkg:composer/monolog/monolog@2.9.2", "pkg:composer/psr/log@1.1.4"];
        assert_eq!(purls(&found), expected);
        assert_eq!(edges(&found), ["monolog/monolog 2.9.2 -> psr/log 1.1.4"]);
        let text = String::from_utf8_lossy(bytes);
        let (start, end) = (text.find('[').unwrap(), text.rfind("],").unwrap());
        assert_eq!(purls(&read(text[start..=end].as_bytes())), expected);
        survives(bytes, read);
    }

    #[test]
    fn bad_files_and_others_of_that_name() {
        for text in ["", "{}", "[", "{\"packages\":5}"] {
            assert_eq!(codes(&read(text.as_bytes())), ["composer_installed_malformed"], "{text}");
        }
        for path in ["installed.json", "a/mycomposer/installed.json", "composer/installed.php"] {
            assert_eq!(wants(path, 0, 1), Want::No, "{path}");
        }
    }
}
