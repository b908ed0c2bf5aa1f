//! User-facing queries: search by ID or package name, and list a dataset's contents.

use super::{Dataset, DatasetError};
use crate::names;
use crate::source::Source;
use kedge_artifact::advisory::{Advisory, Affected, Candidate, Scope, Vulnerability};
use kedge_artifact::time::Timestamp;
use kedge_products::red_hat::{CONTENT_SETS_SCOPE, Stream};
use std::collections::BTreeMap;
use std::sync::Arc;

/// One result of a search by package name.
#[derive(Debug, Clone, PartialEq)]
pub struct Hit {
    pub vulnerability: Arc<Vulnerability>,
    pub affected: Affected,
}

/// One scope of a feed. Feed listings call this a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Group {
    pub driver: String,
    /// `None` for the KEV, EPSS and end-of-life tables, and for the trusted root.
    pub scope: Option<Scope>,
    /// Number of rows or table entries.
    pub rows: u64,
    /// The fetch time of the group's oldest document.
    pub fetched: Option<Timestamp>,
}

impl Group {
    /// Returns the scope's label (`debian:12`, `npm`), or the feed name for a table.
    #[must_use]
    pub fn label(&self) -> String {
        self.scope.as_ref().map_or_else(|| self.driver.clone(), Scope::label)
    }
}

impl Dataset {
    /// Returns the records that have `id` as their own ID, an alias or an upstream ID, ignoring
    /// case. Records with the same feed and ID are merged.
    pub fn search(&self, id: &str) -> Result<Vec<Advisory>, DatasetError> {
        Ok(self.merge_records(self.records(id.trim(), true)?))
    }

    /// Returns all rows for packages with this name, in every scope.
    pub fn search_package(&self, name: &str) -> Result<Vec<Hit>, DatasetError> {
        let mut scopes: Vec<&Scope> =
            self.parts().iter().flat_map(|p| p.scopes.iter().map(|count| &count.scope)).collect();
        scopes.sort_unstable();
        scopes.dedup();
        scopes.retain(|scope| scope.label() != CONTENT_SETS_SCOPE);

        let mut hits = Vec::new();
        for scope in scopes {
            let name = names::normalized(scope, name.trim());
            let rows = self.merge_debian_rows(scope, self.read_rows(scope, &name, true)?);
            for Candidate { mut vulnerability, affected } in rows {
                let ratings = vulnerability.ratings(None);
                if ratings != vulnerability.severities {
                    Arc::make_mut(&mut vulnerability).severities = ratings;
                }
                hits.push(Hit { vulnerability, affected });
            }
        }
        Ok(hits)
    }

    /// Returns row counts and fetch times, sorted by feed and scope.
    #[must_use]
    pub fn groups(&self) -> Vec<Group> {
        // Red Hat's products have hundreds of scopes.
        let layered = Scope::of_label("rhel:all+layered");

        let mut groups: BTreeMap<(String, Option<Scope>), Group> = BTreeMap::new();
        for part in self.parts() {
            let fetched = self.manifest().input(&part.driver, &part.document).map(|i| i.fetched);
            let mut add = |scope: Option<&Scope>, rows: u64| {
                let group =
                    groups.entry((part.driver.clone(), scope.cloned())).or_insert_with(|| Group {
                        driver: part.driver.clone(),
                        scope: scope.cloned(),
                        rows: 0,
                        fetched,
                    });
                group.rows += rows;
                group.fetched = group.fetched.min(fetched);
            };
            for count in &part.scopes {
                let is_layered = Stream::of_label(&count.scope.label()).is_some();
                add(Some(if is_layered { &layered } else { &count.scope }), count.rows);
            }
            // Any other part without scopes is an empty document, such as an Alpine repository
            // without fixes.
            let table = Source::named(&part.driver).is_some_and(Source::is_table);
            if table || part.driver == crate::trusted_root::FEED {
                add(None, part.records);
            }
        }
        groups.into_values().collect()
    }
}
