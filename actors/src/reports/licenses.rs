//! The report of packages by license.

use super::ReportContext;
use super::output::{Field, Output, Stop};
use super::smallest::Smallest;
use crate::estate::{DistinctPackage, Estate, PackageFilter};
use crate::limits::REPORT_DISTINCT_MAX;
use kedge_artifact::package::PackageKind;
use kedge_report::Cell;

/// Number of packages read per batch.
const PAGE: usize = 1_000;

/// A package and one of its licenses. Packages without a license sort first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    license: Option<String>,
    package: String,
    version: String,
    kind: PackageKind,
}

pub(super) struct Row {
    /// `None` for the row that counts unindexed images.
    key: Option<Key>,
    images: u64,
}

const fn field(
    name: &'static str,
    title: &'static str,
    share: u16,
    cell: fn(&Row) -> Cell,
) -> Field<Row> {
    Field { name, title, share, cell }
}

impl Row {
    fn of_package(&self, cell: fn(&Key) -> Cell) -> Cell {
        self.key.as_ref().map_or(Cell::Unknown, cell)
    }
}

pub(super) const FIELDS: &[Field<Row>] = &[
    field("licence", "License", 20, |row| {
        let license = |key: &Key| key.license.as_deref().map_or(Cell::Unknown, Cell::text);
        row.of_package(license)
    }),
    field("package", "Package", 24, |row| row.of_package(|key| Cell::text(key.package.as_str()))),
    field("version", "Version", 16, |row| row.of_package(|key| Cell::text(key.version.as_str()))),
    field("type", "Type", 8, |row| row.of_package(|key| Cell::text(key.kind.as_str()))),
    field("images", "Images", 7, |row| Cell::Count(row.images)),
    field("note", "Note", 18, |row| match &row.key {
        Some(_) => Cell::Absent,
        None => Cell::text("images not indexed yet"),
    }),
];

pub(super) async fn write(
    (estate, order): (&Estate, &ReportContext),
    output: &mut Output<Row>,
) -> Result<Vec<String>, Stop> {
    let choice = &order.choice;
    let filter = PackageFilter {
        name: choice.package.clone(),
        license: choice.license.clone(),
        ..PackageFilter::default()
    };
    let mut found: Smallest<Key, u64> = Smallest::new(REPORT_DISTINCT_MAX);
    loop {
        let mut after = None;
        let indexed = loop {
            let (page, _) =
                estate.packages(&order.account, filter.clone(), false, after, PAGE).await?;
            for DistinctPackage { name, version, kind, licenses, image_count, .. } in page.items {
                let licenses: Vec<Option<String>> = match licenses.is_empty() {
                    true => vec![None],
                    false => licenses.into_iter().map(Some).collect(),
                };
                for license in licenses {
                    let (package, version) = (name.clone(), version.clone());
                    if let Some(count) = found.entry(Key { license, package, version, kind }) {
                        *count = image_count;
                    }
                }
            }
            after = page.next;
            if after.is_none() {
                break page.indexed;
            }
        };
        for (key, images) in found.take() {
            output.push(&Row { key: Some(key), images }).await?;
        }
        if found.has_more() {
            continue;
        }
        let missing = indexed.images.saturating_sub(indexed.indexed);
        if missing > 0 {
            output.push(&Row { key: None, images: missing }).await?;
        }
        return Ok(vec![format!("Images checked: {}.", indexed.indexed)]);
    }
}
