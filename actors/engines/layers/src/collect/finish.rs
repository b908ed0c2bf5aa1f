//! Finishes a layer: catalogs the files that depend on other files, and sorts the facts.

use super::Collector;
use crate::layer::LayerFacts;
use crate::linked::LinkResult;
use crate::lists::drop_repeated_lists;
use kedge_artifact::problem::Problem;
use kedge_catalogers::java::pom::LocalRepository;

impl Collector {
    /// Catalogs the project files, now that all of them are available.
    fn read_projects(&mut self, maven: Option<&dyn LocalRepository>) {
        for (row, digest, found) in std::mem::take(&mut self.projects).read(&self.entries, maven) {
            self.keep(row, digest, found);
        }
    }

    /// Stores the results read under symbolic link names, for files without facts of their own.
    fn read_links(&mut self) {
        let rest = self.linked.rest(&self.entries);
        if rest.is_empty() {
            return;
        }
        let known: Vec<u32> = self.found.iter().map(|facts| facts.row).collect();
        for (row, LinkResult { sha256, found, kept }) in rest {
            // `known` is sorted because files are added in row order.
            if known.binary_search(&row).is_err() {
                if let (Some(capture), Some(kept)) = (&mut self.capture, kept) {
                    capture.place(row, kept);
                }
                self.keep_if(true, row, sha256, found);
            }
        }
    }

    /// Finishes the layer. The caller fills in the digests and sizes.
    #[must_use]
    pub fn finish(self) -> LayerFacts {
        self.finish_with(None)
    }

    /// Like [`Collector::finish`], and resolves Maven projects from a local repository.
    #[must_use]
    pub fn finish_with(mut self, maven: Option<&dyn LocalRepository>) -> LayerFacts {
        self.read_links();
        self.read_projects(maven);
        if let Some(error) = self.over.take() {
            self.file_problem(Problem::error("packages_dropped", "", error.to_string()));
        }
        if self.problems_dropped > 0 {
            let what = format!(
                "too many problems (limit: 1000); problems not listed: {}",
                self.problems_dropped
            );
            self.problems.push(match self.gap_dropped {
                true => Problem::degraded("problems_dropped", "", what),
                false => Problem::info("problems_dropped", "", what),
            });
        }
        self.problems.sort();
        self.problems.dedup();
        let moved = self.entries.sort();
        let now = |row: u32| moved.get(row as usize).copied().flatten();
        self.found.retain_mut(|facts| match now(facts.row) {
            Some(row) => {
                facts.row = row;
                true
            }
            None => false,
        });
        self.found.sort_by_key(|facts| facts.row);
        drop_repeated_lists(&mut self.found, &self.entries);
        for list in [&mut self.whiteouts, &mut self.opaque] {
            list.sort();
            list.dedup();
        }
        LayerFacts {
            diff_id: None,
            blob: None,
            blob_size: 0,
            tar_size: 0,
            entries: self.entries,
            whiteouts: self.whiteouts,
            opaque: self.opaque,
            found: self.found,
            problems: self.problems,
            catalogers: self.catalogers.version() + &self.classifiers.version(),
            extras: self.taps.map(|taps| taps.finish(now)).unwrap_or_default(),
            captured: self.capture.and_then(|capture| capture.finish(now)),
        }
    }
}
