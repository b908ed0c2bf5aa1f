//! The report of packages by license.

use super::ReportContext;
use super::output::{Field, Output, Stop, field};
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
    /// `None` for the row that counts unindexed assets.
    key: Option<Key>,
    images: u64,
    /// `None` if the caller may not see sources and uploaded SBOMs.
    sources: Option<u64>,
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
        None if row.sources.is_some_and(|count| count > 0) => {
            Cell::text("assets that are unreadable or not indexed yet")
        }
        None => Cell::text("images not indexed yet"),
    }),
    field("sources", "Sources", 7, |row| row.sources.map_or(Cell::Unknown, Cell::Count)),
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
    let include_sources = !order.images_only;
    let row =
        |key, images, sources| Row { key, images, sources: include_sources.then_some(sources) };
    let mut found: Smallest<Key, (u64, u64)> = Smallest::new(REPORT_DISTINCT_MAX);
    loop {
        let (mut after, mut missing_sources) = (None, 0_u64);
        let indexed = loop {
            let (page, missing) = estate
                .packages(&order.account, filter.clone(), include_sources, after, PAGE)
                .await?;
            missing_sources = missing_sources.max(missing);
            for DistinctPackage { name, version, kind, licenses, image_count, sources } in
                page.items
            {
                let licenses: Vec<Option<String>> = match licenses.is_empty() {
                    true => vec![None],
                    false => licenses.into_iter().map(Some).collect(),
                };
                for license in licenses {
                    let (package, version) = (name.clone(), version.clone());
                    if let Some(count) = found.entry(Key { license, package, version, kind }) {
                        *count = (image_count, sources.count);
                    }
                }
            }
            after = page.next;
            if after.is_none() {
                break page.indexed;
            }
        };
        for (key, (images, sources)) in found.take() {
            output.push(&row(Some(key), images, sources)).await?;
        }
        if found.has_more() {
            continue;
        }
        let missing = indexed.images.saturating_sub(indexed.indexed);
        if missing > 0 || missing_sources > 0 {
            output.push(&row(None, missing, missing_sources)).await?;
        }
        return Ok(vec![format!("Images checked: {}.", indexed.indexed)]);
    }
}
