//! Looks up rows in the index and resolves them to an account's images.

use super::Window;
use super::indexer::{Indexer, fault};
use super::pattern;
use super::row::{self, Row};
use crate::runtime::fault::Fault;
use kedge_artifact::digest::Digest;
use kedge_artifact::package::PackageKind;
use kedge_estate::{Error, Index, Numbers};
use kedge_model::image::Image;
use kedge_model::tokens::AccountName;
use kedge_state::image;
use kedge_state::row::StateError;
use kedge_storage::kv::View;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// Maximum number of attempts when one query encounters corrupt index files.
const TRIES_MAX: usize = 8;

/// Selects rows.
pub(super) struct RowFilter<'a> {
    /// Restricts rows to these documents; `None` allows all.
    pub(super) within: Option<&'a Numbers>,
    /// Returns true for the rows to include.
    pub(super) accept: &'a dyn Fn(&Row) -> bool,
}

impl RowFilter<'_> {
    /// Selects every row.
    pub(super) const ALL: Self = Self { within: None, accept: &|_| true };
}

/// Returns the rows for the package names, sorted by kind, name and version.
pub(super) fn rows<'a>(
    index: &Index,
    names: impl IntoIterator<Item = &'a str>,
    wanted: &RowFilter<'_>,
) -> Result<Vec<(Row, Numbers)>, Fault> {
    let terms: BTreeSet<String> = names.into_iter().map(row::name_term).collect();
    let mut rows = retry_on_corruption(|| read(index, &terms, wanted))?;
    rows.sort_by_cached_key(place);
    Ok(rows)
}

/// Returns the rows whose findings depend on advisories for these package names: packages with such
/// a name, and packages owned by an OS package with such a name.
pub(super) fn rows_about(
    index: &Index,
    names: &[&str],
    within: Option<&Numbers>,
) -> Result<Vec<(Row, Numbers)>, Fault> {
    let owners = names.iter().map(|name| row::owner_term(name));
    let terms: BTreeSet<String> =
        names.iter().map(|name| row::name_term(name)).chain(owners).collect();
    retry_on_corruption(|| read(index, &terms, &RowFilter { within, ..RowFilter::ALL }))
}

/// Returns the rows stored directly under these terms, sorted by kind, name and version.
pub(super) fn rows_of(
    index: &Index,
    terms: &[String],
    wanted: &RowFilter<'_>,
) -> Result<Vec<(Row, Numbers)>, Fault> {
    let read = || {
        let postings = terms.iter().map(|term| Ok(index.get(term)?.rows));
        postings.collect::<Result<Vec<_>, Error>>()
    };
    let mut rows: Vec<_> =
        retry_on_corruption(read)?.into_iter().flat_map(|rows| decode(rows, wanted)).collect();
    rows.sort_by_cached_key(place);
    Ok(rows)
}

fn place((row, _): &(Row, Numbers)) -> (PackageKind, String, String) {
    (row.package.kind, row.package.name.clone(), row.package.version.clone())
}

/// Skips rows that cannot be decoded. They come from a newer version, whose index has its own
/// directory.
fn decode(rows: BTreeMap<Vec<u8>, Numbers>, wanted: &RowFilter<'_>) -> Vec<(Row, Numbers)> {
    let rows = rows.into_iter().filter_map(|(row, mut numbers)| {
        if let Some(within) = wanted.within {
            numbers &= within;
        }
        let row = if numbers.is_empty() { None } else { Row::decode(&row).ok() };
        row.map(|row| (row, numbers))
    });
    rows.filter(|(row, _)| (wanted.accept)(row)).collect()
}

/// Returns the name terms of the packages with a license.
pub(super) fn names_with_license(index: &Index, license: &str) -> Result<BTreeSet<String>, Fault> {
    Ok(retry_on_corruption(|| index.get(&row::license_names_term(license)))?.see)
}

/// Returns the primary terms of the packages whose name matches a pattern. The source package name
/// and a Maven artifact name without its group also match.
pub(super) fn terms_matching(index: &Index, wanted: &str) -> Result<BTreeSet<String>, Fault> {
    let all = index.terms(row::NAME, "", usize::MAX);
    let count = all.len();
    let fits =
        |term: &String| pattern::matches(wanted, term.strip_prefix(row::NAME).unwrap_or_default());
    let mut terms: BTreeSet<String> = all.into_iter().filter(fits).collect();
    if terms.len() < count {
        let mut others = BTreeSet::new();
        for term in &terms {
            others.extend(retry_on_corruption(|| index.get(term))?.see);
        }
        terms.append(&mut others);
    }
    Ok(terms)
}

/// Returns the documents that contain a package with a license.
pub(super) fn licensed(index: &Index, license: &str) -> Result<Numbers, Fault> {
    let mut found = retry_on_corruption(|| index.get(&row::license_term(license)))?;
    Ok(found.rows.remove([].as_slice()).unwrap_or_default())
}

/// Retries a read that found a corrupt file. The retry skips that file, and the coverage counts in
/// the response show how many images are missing.
fn retry_on_corruption<T>(read: impl Fn() -> Result<T, Error>) -> Result<T, Fault> {
    let mut result = read();
    for _ in 1..TRIES_MAX {
        if !matches!(result, Err(Error::Damaged { .. })) {
            break;
        }
        result = read();
    }
    result.map_err(fault)
}

/// Reads the rows under the terms and under the terms that they refer to.
fn read(
    index: &Index,
    terms: &BTreeSet<String>,
    wanted: &RowFilter<'_>,
) -> Result<Vec<(Row, Numbers)>, Error> {
    let (mut found, mut others) = (Vec::new(), BTreeSet::new());
    for term in terms {
        let postings = index.get(term)?;
        others.extend(postings.see);
        found.extend(decode(postings.rows, wanted));
    }
    for term in others.difference(terms) {
        found.extend(decode(index.get(term)?.rows, wanted));
    }
    Ok(found)
}

/// Images with their matches, and whether more follow.
type Page<T> = (Vec<(Image, Vec<T>)>, bool);

impl Indexer {
    /// Returns the account's images that contain any of the rows, sorted by digest, and whether
    /// more follow.
    pub(super) fn page<T: Clone>(
        &self,
        account: &AccountName,
        rows: Vec<(T, Numbers)>,
        window: Window,
    ) -> Result<Page<T>, Fault> {
        let found = {
            let inventory = self.inventory.read();
            let Some(images) = inventory.of(account) else { return Ok((Vec::new(), false)) };
            let all = rows.iter().fold(Numbers::new(), |all, (_, numbers)| all | numbers);
            let most = window.limit.saturating_add(1);
            images.page(&(all & images.numbers()), None, window.skip, most)
        };
        let is_more = found.len() > window.limit;
        let digests = found.iter().take(window.limit).map(|(digest, _)| *digest);
        let images = self.read(account, digests)?;
        let numbers: HashMap<Digest, u32> = found.into_iter().collect();
        let with_rows = |image: Image| {
            let number = numbers.get(&image.digest).copied();
            let own = rows.iter().filter(|(_, all)| number.is_some_and(|n| all.contains(n)));
            let own = own.map(|(row, _)| row.clone()).collect();
            (image, own)
        };
        Ok((images.into_iter().map(with_rows).collect(), is_more))
    }

    /// Reads image rows, omitting images that were just deleted.
    pub(super) fn read(
        &self,
        account: &AccountName,
        digests: impl IntoIterator<Item = Digest>,
    ) -> Result<Vec<Image>, Fault> {
        let read = |view: &dyn View| {
            let images = digests.into_iter().map(|digest| image::brief(view, account, &digest));
            images.filter_map(Result::transpose).collect::<Result<Vec<Image>, StateError>>()
        };
        Ok(self.shared.handle.read(read)?)
    }
}

#[cfg(test)]
mod tests {
    use super::super::vulnerable::tests::package;
    use super::*;
    use kedge_artifact::package::PackageId;

    /// Debian's advisories for the package that owns a Python package affect the Python package's
    /// findings, but a search for the owner must not list it.
    #[test]
    fn data_about_an_owner_leads_to_what_it_owns_and_its_name_does_not() {
        let owner = package("python3-jwt", PackageKind::Deb);
        let owned = package("PyJWT", PackageKind::Python);
        let owned_by = Some(PackageId(owner.name.clone()));
        let owned = kedge_artifact::package::Package { owned_by, ..owned };
        let sbom = super::super::vulnerable::tests::sbom(vec![owner, owned]);
        let dir = tempfile::tempdir().unwrap();
        let index = Index::open(dir.path()).unwrap();
        index.add([1; 32], row::entries(&sbom).unwrap());
        let names = |rows: Vec<(Row, Numbers)>| -> Vec<String> {
            rows.into_iter().map(|(row, _)| row.package.name).collect()
        };
        assert_eq!(names(rows(&index, ["python3-jwt"], &RowFilter::ALL).unwrap()), ["python3-jwt"]);
        let mut about = names(rows_about(&index, &["python3-jwt"], None).unwrap());
        about.sort_unstable();
        assert_eq!(about, ["PyJWT", "python3-jwt"]);
    }

    #[test]
    fn a_pattern_finds_a_maven_artifact_without_its_group() {
        let name = "org.apache.logging.log4j:log4j-core";
        let packages = vec![package(name, PackageKind::Java), package("zlib", PackageKind::Deb)];
        let sbom = super::super::vulnerable::tests::sbom(packages);
        let dir = tempfile::tempdir().unwrap();
        let index = Index::open(dir.path()).unwrap();
        index.add([1; 32], row::entries(&sbom).unwrap());
        let terms: Vec<String> = terms_matching(&index, "log4j*").unwrap().into_iter().collect();
        let rows = rows_of(&index, &terms, &RowFilter::ALL).unwrap();
        let names: Vec<&str> = rows.iter().map(|(row, _)| row.package.name.as_str()).collect();
        assert_eq!(names, [name]);
    }
}
