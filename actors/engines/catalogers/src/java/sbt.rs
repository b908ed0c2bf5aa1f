//! `build.sbt.lock` of sbt-dependency-lock: JSON, one object for each library.
//!
//! Format: stringbean/sbt-dependency-lock, docs "Lockfile format", version 1.

use super::listed;
use crate::listing::{self, Listing, json, limits::LOCK_BYTES_MAX};
use crate::places::file_name;
use crate::{CatalogResult, Cataloger, CatalogerInput, Reads, Want};
use serde::Deserialize;
use serde_json::value::RawValue;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "sbt-lock",
    about: "Java and Scala libraries locked by sbt: build.sbt.lock",
    reads: Reads::Declared,
    version: 2,
    endings: &["build.sbt.lock"],
    wants,
    catalog,
};

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    match file_name(path) == "build.sbt.lock" {
        true => Want::Whole { bytes_max: LOCK_BYTES_MAX },
        false => Want::No,
    }
}

#[derive(Deserialize)]
struct Document<'a> {
    #[serde(borrow)]
    dependencies: Vec<&'a RawValue>,
}

#[derive(Deserialize)]
struct Library<'a> {
    #[serde(borrow)]
    org: json::Text<'a>,
    #[serde(borrow)]
    name: json::Text<'a>,
    #[serde(borrow)]
    version: json::Text<'a>,
    #[serde(borrow, default)]
    configurations: Vec<json::Text<'a>>,
}

/// sbt's configurations for unit and integration tests.
const TEST_CONFIGURATIONS: [&str; 2] = ["test", "it"];

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content = json::text(file.bytes);
    let document = match json::read::<Document<'_>>(&content) {
        Ok(document) => document,
        Err(what) => return listing::malformed(file.path, "sbt_lock_malformed", what),
    };
    let mut lock = Listing::of(file.path);
    for raw in document.dependencies {
        let library = json::member::<Library<'_>>(raw);
        let package = library.and_then(|library| {
            let mut package = listed(&library.org.0, &library.name.0, &library.version.0)?;
            let mut names = library.configurations.iter().map(|name| name.0.as_ref());
            package.development =
                names.len() > 0 && names.all(|name| TEST_CONFIGURATIONS.contains(&name));
            Some(package)
        });
        match package {
            Some(package) => lock.put(package),
            None => lock.degraded("sbt_lock_entry_malformed", raw),
        }
    }
    lock.finish()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::testing::{codes, purls, survives};

    fn read(bytes: &[u8]) -> CatalogResult {
        let path = "app/build.sbt.lock";
        assert_ne!(wants(path, 0o644, bytes.len() as u64), Want::No);
        catalog(CatalogerInput { path, bytes })
    }

    #[test]
    fn a_lock() {
        let bytes = include_bytes!("../../testdata/sbt-lock/build.sbt.lock");
        let found = read(bytes);
        assert_eq!(found.problems, []);
        assert_eq!(
            purls(&found),
            [
                "pkg:maven/org.apache.commons/commons-lang3@3.9",
                "pkg:maven/org.scala-lang/scala-library@2.12.10"
            ]
        );
        survives(bytes, read);
        for text in ["", "{}", "{\"dependencies\":{}}"] {
            assert_eq!(codes(&read(text.as_bytes())), ["sbt_lock_malformed"]);
        }
        let text =
            r#"{"dependencies":[5,{"org":"a","name":"b"},{"org":"a","name":"b/c","version":"1"}]}"#;
        assert_eq!(codes(&read(text.as_bytes())), ["sbt_lock_entry_malformed"; 3]);
    }
}
