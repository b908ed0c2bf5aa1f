//! Writes a generation as a single file, writes one of its parts as a segment, and collects the
//! rows of releases that upstream has dropped.

use super::builder::{BuildError, GenerationBuilder, origin_of};
use super::part::{Origin, PartBuilder};
use super::{Dataset, DatasetError, Part, RETIRED};
use crate::parse::Item;
use crate::skips::StatementCounts;
use kedge_artifact::advisory::Scope;
use kedge_artifact::time::Timestamp;
use std::collections::BTreeSet;
use std::io::Write;

impl<W: Write> GenerationBuilder<W> {
    /// Finishes a segment. It records no timestamp, so equal records produce equal files.
    pub fn finish_segment(self) -> Result<W, BuildError> {
        Ok(self.finish(Timestamp(0))?.0)
    }
}

impl Dataset {
    /// Writes the feeds that `is_included` accepts as a single file, which every kedge release can
    /// import. The file has its own generation ID.
    pub fn write_file<W: Write>(
        &self,
        is_included: &dyn Fn(&str) -> bool,
        out: W,
    ) -> Result<W, BuildError> {
        let mut builder = GenerationBuilder::new(out)?;
        builder.missing.clone_from(&self.manifest().missing);
        for part in self.parts().iter().filter(|part| is_included(&part.driver)) {
            builder.copy_part(self, &part.driver, &part.document, None)?;
        }
        Ok(builder.finish(self.manifest().built)?.0)
    }

    /// Writes one part as a segment.
    pub fn write_segment<W: Write>(&self, part: &Part, out: W) -> Result<W, BuildError> {
        let mut builder = GenerationBuilder::new(out)?;
        let origin = Origin::of_segment(&part.driver, &part.document);
        builder.copy_part(self, &part.driver, &part.document, Some(origin))?;
        builder.finish_segment()
    }

    /// Collects the rows of a document whose scopes are no longer in `current`. Scopes disappear
    /// because upstream drops releases at their end of life. Returns a part with these rows, to be
    /// written as a segment, and the origin of the rows. Returns `None` if there are no such rows.
    pub fn retired_rows(
        &self,
        driver: &str,
        document: &str,
        current: &BTreeSet<Scope>,
    ) -> Result<Option<(PartBuilder, Origin)>, DatasetError> {
        let retired = format!("{document}{RETIRED}");
        let mut kept = None;
        for old in [document, retired.as_str()] {
            let Some(part) = self.part(driver, old) else { continue };
            if part.scopes.iter().all(|count| current.contains(&count.scope)) {
                continue;
            }
            let Some(origin) = origin_of(self.manifest(), driver, old) else { continue };
            let (rows, _) = kept.get_or_insert_with(|| {
                let rows = PartBuilder::new(Origin::of_segment(driver, &retired));
                (
                    rows,
                    Origin {
                        document: retired.clone(),
                        statements: StatementCounts::default(),
                        ..origin
                    },
                )
            });
            self.each_advisory(part, &mut |mut advisory| {
                advisory.affected.retain(|row| !current.contains(&row.scope));
                if !advisory.affected.is_empty() {
                    rows.add(Item::Advisory(Box::new(advisory)));
                }
            })?;
        }
        Ok(kept)
    }
}
