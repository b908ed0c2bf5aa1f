//! Looks up packages by short name ([`Scope::short_name`]).
//!
//! The index in the file uses full names. The index of short names is built on first use, because
//! few SBOMs need it. Building it at read time also works for generations of every version.

use super::record::{Head, Pieces, decode};
use super::{Dataset, DatasetError, Part};
use kedge_artifact::advisory::Scope;
use std::collections::{BTreeMap, BTreeSet};

/// Sorted full names, by scope and short name.
pub(super) type ShortNames = BTreeMap<Scope, BTreeMap<String, BTreeSet<String>>>;

impl Dataset {
    /// Returns the full names of all packages with the given short name.
    pub(super) fn full_names(
        &self,
        scope: &Scope,
        short: &str,
    ) -> Result<impl Iterator<Item = &str>, DatasetError> {
        let names = match self.short_names.get() {
            Some(known) => known,
            None => {
                let made = self.make_short_names()?;
                self.short_names.get_or_init(|| made)
            }
        };
        let names = names.get(scope).and_then(|names| names.get(short));
        Ok(names.into_iter().flatten().map(String::as_str))
    }

    fn make_short_names(&self) -> Result<ShortNames, DatasetError> {
        let summary = self.summary.as_deref();
        let mut names = summary.map(|it| it.short_names.clone()).unwrap_or_default();

        let parts = self.parts().iter().filter(|part| {
            has_short_names(part)
                && summary.is_none_or(|it| it.part(&part.driver, &part.document).is_none())
        });
        self.will_read(parts.clone().flat_map(Part::block_numbers));
        for part in parts {
            add_short_names(self, part, &mut names)?;
        }
        Ok(names)
    }
}

fn has_short_names(part: &Part) -> bool {
    part.scopes.iter().any(|count| count.scope.has_short_names())
}

pub(super) fn add_short_names(
    dataset: &Dataset,
    part: &Part,
    names: &mut ShortNames,
) -> Result<(), DatasetError> {
    if !has_short_names(part) {
        return Ok(());
    }

    for number in part.block_numbers() {
        let heads = dataset.half((number, false))?;
        for head in Pieces(&heads) {
            for row in Head::read(head?)?.rows() {
                // Decode only the first fields of the row.
                let (scope, package): (Scope, String) = decode(row?)?;
                let Some(short) = scope.short_name(&package).map(str::to_owned) else { continue };
                names.entry(scope).or_default().entry(short).or_default().insert(package);
            }
        }
    }
    Ok(())
}
