//! Composer's `composer.lock`: the arrays `packages` and `packages-dev`.

use super::composer;
use crate::listing::{self, Listing, json, limits::LOCK_BYTES_MAX};
use crate::places::file_name;
use crate::{CatalogResult, Cataloger, CatalogerInput, Reads, Want};
use serde::Deserialize;
use serde_json::value::RawValue;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "composer-lock",
    about: "PHP packages locked by Composer: composer.lock",
    reads: Reads::Declared,
    version: 5,
    endings: &["composer.lock"],
    wants,
    catalog,
};

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    // Installed packages ship their authors' lock files.
    match file_name(path) == "composer.lock" && !path.contains("vendor/") {
        true => Want::Whole { bytes_max: LOCK_BYTES_MAX },
        false => Want::No,
    }
}

#[derive(Deserialize)]
struct Document<'a> {
    #[serde(borrow)]
    packages: Vec<&'a RawValue>,
    #[serde(borrow, rename = "packages-dev")]
    dev: Option<Vec<&'a RawValue>>,
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content = json::text(file.bytes);
    match json::read::<Document<'_>>(&content) {
        Ok(document) => {
            let mut lock = Listing::of(file.path);
            let rows = document.packages.into_iter().map(|row| (row, false));
            let dev = document.dev.unwrap_or_default().into_iter().map(|row| (row, true));
            composer::add(&mut lock, rows.chain(dev));
            lock.finish()
        }
        Err(what) => listing::malformed(file.path, "composer_lock_malformed", what),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::testing::{codes, edges, purls, survives};

    fn read(bytes: &[u8]) -> CatalogResult {
        let path = "app/composer.lock";
        assert_ne!(wants(path, 0o644, bytes.len() as u64), Want::No);
        catalog(CatalogerInput { path, bytes })
    }

    #[test]
    fn wordpress_and_its_plugins_are_also_listed_by_their_own_names() {
        let lock = br#"{"packages": [
            {"name": "roots/wordpress-no-content", "version": "6.4.1", "type": "wordpress-core"},
            {"name": "wpackagist-plugin/akismet", "version": "5.3", "type": "wordpress-plugin"},
            {"name": "shop/checkout", "version": "dev-main", "type": "wordpress-plugin"}]}"#;

        let found = read(lock);

        let others = found.packages.iter().filter(|it| !it.purl.starts_with("pkg:composer/"));
        let others: Vec<_> = others.map(|it| format!("{} {}", it.name, it.version)).collect();
        assert_eq!(others, ["wordpress 6.4.1", "akismet 5.3"]);
        assert_eq!(edges(&found).len(), 2);
    }

    #[test]
    fn a_lock() {
        let bytes = include_bytes!("../../testdata/composer-lock/composer.lock");
        let found = read(bytes);
        assert_eq!(found.problems, []);
        assert_eq!(
            purls(&found),
            [
                "pkg:composer/guzzlehttp/guzzle@7.8.1",
                "pkg:composer/psr/http-client@1.0.3",
                "pkg:composer/symfony/symfony@v6.4.2",
                "pkg:composer/phpunit/phpunit@dev-main",
            ]
        );
        assert_eq!(found.packages[0].licenses, ["MIT"]);
        assert_eq!(found.packages[0].origin.as_deref(), Some("Graham <g@example.org>"));
        assert_eq!(
            edges(&found),
            [
                "guzzlehttp/guzzle 7.8.1 -> psr/http-client 1.0.3",
                "guzzlehttp/guzzle 7.8.1 -> symfony/symfony v6.4.2",
                "phpunit/phpunit dev-main -> guzzlehttp/guzzle 7.8.1",
            ]
        );
        let names: Vec<&str> = found.provides.iter().map(|row| row.name.as_str()).collect();
        assert_eq!(names, ["psr/http-client-implementation", "symfony/polyfill-php80"]);
        survives(bytes, read);
    }

    #[test]
    fn bad_files() {
        for text in ["", "{}", "{\"packages\":{}}", "[["] {
            assert_eq!(codes(&read(text.as_bytes())), ["composer_lock_malformed"], "{text}");
        }
        let text = r#"{"packages":[5,{"name":"a/b"},{"name":"ab","version":"1"},
            {"name":"a/b/c","version":"1"},{"name":"a/b","version":"1 2"}]}"#;
        let found = read(text.as_bytes());
        assert_eq!(codes(&found), ["composer_entry_malformed"; 3]);
        assert_eq!(purls(&found), ["pkg:composer/a/b", "pkg:composer/a/b@1%202"], "as written");
        assert_eq!(wants("app/vendor/a/b/composer.lock", 0, 1), Want::No);
    }
}
