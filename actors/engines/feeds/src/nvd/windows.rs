//! Rows for Windows releases.
//!
//! Microsoft's fixed version replaces NVD's analysis, which often names a hotpatch, the update of
//! another month, or no version (docs/decisions/052-product-catalog.md).

use super::configuration;
use kedge_artifact::advisory::{Affected, Fix, FixState, Range, RangeKind};
use kedge_products::{WindowsRelease, catalog};
use std::collections::BTreeMap;

/// The fixed revisions in one of Microsoft's records, by CPE.
#[derive(Default)]
pub(super) struct Fixes(BTreeMap<&'static str, (&'static WindowsRelease, u32)>);

impl Fixes {
    /// Adds a product with the ends of its ranges. Returns false unless it is a Windows release with
    /// a fixed version.
    pub(super) fn add<'a>(
        &mut self,
        vendor: &str,
        name: &str,
        ends: impl Iterator<Item = &'a str>,
    ) -> bool {
        // The prefix saves a lookup for almost all records.
        let product = name.starts_with("Windows").then(|| catalog().by_spelling(vendor, name));
        let release =
            product.flatten().and_then(|it| it.main_cpe().zip(it.windows_release.as_ref()));
        let Some((cpe, release)) = release else { return false };

        // Two ends are one month's cumulative update and hotpatch, and either can be lower. The
        // records of October 2024 have `10.0.20348..2762`.
        let revisions = ends.filter_map(|end| release.revision(&end.replace("..", ".")));
        let Some(revision) = revisions.min() else { return false };

        // An image's configuration does not distinguish Server Core from a full installation.
        let (_, highest) = self.0.entry(cpe).or_insert((release, revision));
        *highest = revision.max(*highest);
        true
    }

    pub(super) fn replace_rows(self, rows: &mut Vec<Affected>) {
        for (cpe, (release, revision)) in self.0 {
            let fixed = release.version(revision);
            let range = Range {
                kind: RangeKind::Ecosystem,
                introduced: Some(release.range_start()),
                fixed: Some(fixed.clone()),
                last_affected: None,
            };
            let fix = Fix { state: FixState::Fixed, versions: vec![fixed], ..Fix::default() };

            rows.retain(|row| row.package != cpe);
            rows.push(Affected { ranges: vec![range], fix, ..configuration::row(cpe.to_owned()) });
        }
    }
}

/// Returns true if `cpe` is a Windows release and `version` is not one of its versions. NVD lists some
/// fixes of a later release under an earlier one, which no update could then reach.
pub(super) fn is_other_build(cpe: &str, version: &str) -> bool {
    catalog().windows_release(cpe).is_some_and(|release| release.revision(version).is_none())
}
