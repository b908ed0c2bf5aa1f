//! The report of packages by license.

use super::ReportContext;
use super::output::{Field, Output, Stop, field};
use super::smallest::Smallest;
use crate::estate::{DistinctPackage, Estate, PackageFilter};
use crate::limits::REPORT_DISTINCT_MAX;
use kedge_artifact::package::PackageKind;
use kedge_report::Cell;
use kedge_sbom::licenses::{Category, License};
use std::cmp::Reverse;

/// Number of packages read per batch.
const PAGE: usize = 1_000;

/// A package, and one of its declared licenses if the report has that column. Packages without a declared license
/// sort first, or else the strictest licenses.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    license: Option<String>,
    concluded: Option<Concluded>,
    package: String,
    version: String,
    kind: PackageKind,
    /// Set instead of `concluded` in the released order, which does not depend on it.
    concluded_last: Option<Concluded>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Concluded {
    /// Unknown licenses come after those that are known to have obligations.
    rank: Reverse<(bool, Category)>,
    expression: Option<String>,
}

impl Concluded {
    fn of(license: Option<&License>) -> Self {
        let category = license.map_or(Category::Unknown, License::category);
        let has_obligations = !matches!(category, Category::Permissive | Category::Unknown);
        Self {
            rank: Reverse((has_obligations, category)),
            expression: license.map(License::to_string),
        }
    }
}

impl Key {
    fn concluded(&self, cell: fn(&Concluded) -> Cell) -> Cell {
        self.concluded.as_ref().or(self.concluded_last.as_ref()).map_or(Cell::Unknown, cell)
    }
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
    field("category", "Category", 16, |row| {
        row.of_package(|key| key.concluded(|it| Cell::text(it.rank.0.1.as_str())))
    }),
    field("license", "License", 28, |row| {
        row.of_package(|key| {
            key.concluded(|it| it.expression.as_deref().map_or(Cell::Unknown, Cell::text))
        })
    }),
];

fn keys(package: &DistinctPackage, lists_declared: bool) -> Vec<Key> {
    let concluded = Some(Concluded::of(package.license.as_ref()));
    let key = Key {
        license: None,
        concluded: None,
        package: package.name.clone(),
        version: package.version.clone(),
        kind: package.kind,
        concluded_last: None,
    };
    if !lists_declared {
        return vec![Key { concluded, ..key }];
    }

    let key = Key { concluded_last: concluded, ..key };
    let declared =
        package.licenses.iter().map(|name| Key { license: Some(name.clone()), ..key.clone() });
    if package.licenses.is_empty() { vec![key.clone()] } else { declared.collect() }
}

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
                .packages_in(&order.account, filter.clone(), order.visible.clone(), after, PAGE)
                .await?;
            missing_sources = missing_sources.max(missing);
            for package in page.items {
                for key in keys(&package, order.lists_declared) {
                    if let Some(count) = found.entry(key) {
                        *count = (package.image_count, package.sources.count);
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
