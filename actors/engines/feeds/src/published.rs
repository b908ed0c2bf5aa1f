//! The package names and versions that registries have published, for use in policies. They are
//! stored as rows in a separate scope, which matching does not use.
//!
//! Format: Bundler's compact index (<https://guides.rubygems.org/rubygems-org-compact-index-api/>,
//! `/versions`). After a header that ends with `---`, each line has a name, comma-separated
//! versions and an optional checksum. A name may appear again with later versions. A version with a
//! leading dash was yanked.

use crate::dataset::Dataset;
use crate::parse::{Output, ParseError, ReadSeek};
use crate::{json, limits, record, text};
use kedge_artifact::advisory::{Advisory, AdvisorySource, Affected, Level, Scope, SourceError};
use kedge_artifact::package::{Package, PackageKind};
use std::collections::{BTreeMap, BTreeSet};

/// A package registry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Registry {
    /// rubygems.org.
    RubyGems,
    /// registry.npmjs.org.
    Npm,
}

impl Registry {
    /// Returns the name of the scope that contains the registry's rows.
    pub(crate) const fn ecosystem(self) -> &'static str {
        match self {
            Self::RubyGems => "published gems",
            Self::Npm => "published npms",
        }
    }

    const fn kind(self) -> PackageKind {
        match self {
            Self::RubyGems => PackageKind::Gem,
            Self::Npm => PackageKind::Npm,
        }
    }

    fn scope(self) -> Scope {
        Scope::Ecosystem { name: self.ecosystem().to_owned() }
    }

    /// Strips the platform suffix from a gem version (`1.2-java`).
    fn version(self, text: &str) -> &str {
        match self {
            Self::RubyGems => text.split_once('-').map_or(text, |(version, _)| version),
            Self::Npm => text,
        }
    }
}

/// Returns true if the row lists published versions instead of vulnerable ones.
#[must_use]
pub fn is_published(row: &Affected) -> bool {
    let registries = [Registry::RubyGems, Registry::Npm];
    let Scope::Ecosystem { name } = &row.scope else { return false };
    registries.iter().any(|registry| registry.ecosystem() == name)
}

impl Dataset {
    /// Returns the published versions of each of `packages` that the registry has. Returns `None`
    /// if the dataset has no data for the registry.
    pub fn published(
        &self,
        registry: Registry,
        packages: &[Package],
    ) -> Result<Option<BTreeMap<String, Vec<String>>>, SourceError> {
        let scope = registry.scope();
        if self.coverage(&scope).is_none() {
            return Ok(None);
        }

        // All lookups run before the first error is returned, so that a remote copy needs one round.
        let packages = packages.iter().filter(|package| package.kind == registry.kind());
        let names: BTreeSet<&String> = packages.map(|package| &package.name).collect();
        let rows: Vec<_> = names.iter().map(|name| self.candidates(&scope, name)).collect();

        let mut found = BTreeMap::new();
        for (name, rows) in names.into_iter().zip(rows) {
            let row = rows?.into_iter().next();
            found.extend(row.map(|row| (name.clone(), row.affected.versions)));
        }
        Ok(Some(found))
    }
}

/// Returns true for a plausible package name, as opposed to a fragment of an error page.
fn is_name(name: &str) -> bool {
    text::is_word(name, limits::NAME_CHARS)
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"@/._-~!*'()".contains(&byte))
}

fn is_version(version: &str) -> bool {
    version.len() <= limits::VERSION_CHARS
        && version.starts_with(|first: char| first.is_ascii_digit())
        && version.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-+".contains(&byte))
}

pub(crate) fn parse(
    driver: &str,
    registry: Registry,
    input: &mut dyn ReadSeek,
    out: &mut Output<'_>,
) -> Result<(), ParseError> {
    let bytes = json::read_all(input, limits::PUBLISHED_BYTES, "index size in bytes")?;
    let content = std::str::from_utf8(&bytes)
        .map_err(|error| ParseError::Format(format!("the index is not valid UTF-8: {error}")))?;
    let start = content.find("---\n").map_or(0, |at| at + 4);
    let mut packages: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (number, line) in content[start..].lines().enumerate() {
        let mut words = line.split_ascii_whitespace();
        let (name, versions) = (words.next(), words.next());
        match (name, versions) {
            (None, _) => {}
            (Some(name), Some(versions)) if is_name(name) && has_versions(versions) => {
                packages.entry(name).or_default().push(versions);
            }
            (Some(_), _) => {
                let what = "expected a package name and its versions";
                out.skip("published_line_malformed", &format!("line {}", number + 1), what);
            }
        }
    }
    if packages.is_empty() {
        return Err(ParseError::Format("the index lists no packages".to_owned()));
    }
    let scope = registry.scope();
    for (name, lists) in packages {
        out.advisory(row(driver, registry, &scope, name, &lists));
    }
    Ok(())
}

fn has_versions(list: &str) -> bool {
    list.split(',').all(|version| is_version(version.strip_prefix('-').unwrap_or(version)))
}

fn row(driver: &str, registry: Registry, scope: &Scope, name: &str, lists: &[&str]) -> Advisory {
    let mut versions: Vec<String> = Vec::new();
    for text in lists.iter().flat_map(|list| list.split(',')) {
        let (version, is_yanked) = match text.strip_prefix('-') {
            Some(version) => (registry.version(version), true),
            None => (registry.version(text), false),
        };
        let known = versions.iter().rposition(|known| known == version);
        match (known, is_yanked) {
            (Some(at), true) => _ = versions.remove(at),
            (None, false) if versions.len() < limits::PUBLISHED_VERSIONS => {
                versions.push(version.to_owned());
            }
            (Some(_), false) | (None, _) => {}
        }
    }
    let affected = record::unaffected(scope, name, Level::Module);
    Advisory {
        vulnerability: record::vulnerability(driver, format!("{driver}:{name}")),
        affected: vec![Affected { versions, ..affected }],
    }
}
