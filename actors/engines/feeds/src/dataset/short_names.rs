//! Looks up packages by short name ([`Scope::short_name`]).
//!
//! The index in the file uses full names. The index of short names is built on first use, because
//! few SBOMs need it. Building it at read time also works for generations of every version.

use super::record::{Head, Pieces, decode};
use super::{Dataset, DatasetError};
use kedge_artifact::advisory::Scope;
use std::collections::{BTreeSet, HashMap};

/// Sorted full names, by scope and short name.
pub(super) type ShortNames = HashMap<Scope, HashMap<String, BTreeSet<String>>>;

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
        let mut names = ShortNames::new();
        let has_some =
            |part: &&super::Part| part.scopes.iter().any(|count| count.scope.has_short_names());
        for part in self.parts().iter().filter(has_some) {
            let blocks = part.first_block..part.first_block.saturating_add(part.blocks);
            self.will_read(blocks.clone());
            for number in blocks {
                let heads = self.half((number, false))?;
                for head in Pieces(&heads) {
                    for row in Head::read(head?)?.rows() {
                        // Decode only the first fields of the row.
                        let (scope, package): (Scope, String) = decode(row?)?;
                        let Some(short) = scope.short_name(&package).map(str::to_owned) else {
                            continue;
                        };
                        let of_scope = names.entry(scope).or_default();
                        of_scope.entry(short).or_default().insert(package);
                    }
                }
            }
        }
        Ok(names)
    }
}
