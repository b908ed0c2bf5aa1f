//! Packages of all images of an account.

pub(crate) mod kedge;

use crate::Context;
use crate::assets::content::type_word;
use crate::cursor;
use crate::error::AppError;
use crate::identity::Identity;
use crate::limits::{SEARCH_PAGE_DEFAULT, SEARCH_PAGE_MAX};
use kedge_actors::estate::{PackageFilter, Page};
use kedge_artifact::package::PackageKind;
use kedge_model::permission::Permission;

pub(crate) use kedge_actors::estate::{DistinctPackage, IndexCoverage};

/// Which packages.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct PackageSearch {
    /// `NAME` or `NAME@RANGE`.
    pub package: Option<String>,
    /// The contract's word for a type, or the kind's own.
    pub kind: Option<String>,
    /// Licence.
    pub licence: Option<String>,
}

/// A page of packages.
#[derive(Debug)]
pub(crate) struct PackagePage {
    /// The packages, by name, type and version.
    pub packages: Vec<DistinctPackage>,
    /// What to pass as `after` for the next page.
    pub next: Option<String>,
    /// How many images were looked at.
    pub indexed: IndexCoverage,
}

/// Takes `NAME@RANGE` apart. The `@` of `@scope/name` belongs to the name.
fn name_and_range(text: &str) -> (&str, Option<&str>) {
    let text = text.trim();
    let at = text.char_indices().skip(1).find(|(_, c)| *c == '@').map(|(at, _)| at);
    match at {
        Some(at) => (text[..at].trim(), Some(text[at + 1..].trim())),
        None => (text, None),
    }
}

impl PackageSearch {
    pub(crate) fn read(&self) -> Result<PackageFilter, AppError> {
        let (name, range) = self.package.as_deref().map_or(("", None), name_and_range);
        if self.package.is_some() && (name.is_empty() || range == Some("")) {
            return Err(AppError::invalid(
                "package must be NAME or NAME@RANGE, like 'log4j-core@<2.17.1'",
            ));
        }
        let is_kind = |kind: &PackageKind| {
            let word = self.kind.as_deref().unwrap_or_default();
            word == type_word(*kind) || word.eq_ignore_ascii_case(kind.as_str())
        };
        let kinds: Vec<PackageKind> = PackageKind::ALL.into_iter().filter(is_kind).collect();
        if let Some(word) = &self.kind
            && kinds.is_empty()
        {
            return Err(AppError::invalid(format!("unknown package type '{word}'")));
        }
        Ok(PackageFilter {
            name: Some(name.to_owned()).filter(|name| !name.is_empty()),
            range: range.map(str::to_owned),
            kinds,
            license: self.licence.clone(),
        })
    }
}

/// How many items a page has.
pub(crate) fn page_limit(asked: Option<usize>) -> usize {
    asked.filter(|limit| *limit > 0).unwrap_or(SEARCH_PAGE_DEFAULT).min(SEARCH_PAGE_MAX)
}

/// Packages of the account's images, each with the number of images that have it.
///
/// # Errors
/// 400 for what cannot be read, 403.
pub(crate) async fn search_packages(
    cx: &Context,
    caller: &Identity,
    search: &PackageSearch,
    (after, limit): (Option<&str>, Option<usize>),
) -> Result<PackagePage, AppError> {
    cx.allow(caller, Permission::ListImages)?;
    let filter = search.read()?;
    let after = after.map(cursor::read).transpose()?;
    let estate = cx.system().estate();
    let found = estate.packages(&caller.account, filter, after, page_limit(limit)).await?;
    let Page { items: packages, next, indexed } = found;
    Ok(PackagePage { packages, next: next.as_ref().map(cursor::write), indexed })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_follows_the_name() {
        assert_eq!(name_and_range("log4j-core@<2.17.1"), ("log4j-core", Some("<2.17.1")));
        assert_eq!(name_and_range("@babel/traverse"), ("@babel/traverse", None));
        assert_eq!(name_and_range("@babel/traverse@>=7, <8"), ("@babel/traverse", Some(">=7, <8")));
        assert_eq!(name_and_range("openssl @ 3.0.9"), ("openssl", Some("3.0.9")));
        assert_eq!(name_and_range(""), ("", None));
        assert_eq!(name_and_range("é@1"), ("é", Some("1")));
    }

    #[test]
    fn what_names_nothing_is_refused() {
        let read = |package: &str, kind: Option<&str>| {
            let (package, kind) = (Some(package.to_owned()), kind.map(str::to_owned));
            PackageSearch { package, kind, licence: None }.read()
        };
        assert!(read("a", Some("npm")).is_ok());
        for (package, kind) in [("", None), ("a@", None), ("a", Some("cheese"))] {
            assert!(read(package, kind).is_err(), "{package} {kind:?}");
        }
    }
}
