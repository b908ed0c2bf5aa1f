//! The vulnerability data of a scan. Without a database, the scan fetches what its target needs.

use super::sources::MirrorFlags;
use super::sync::{self, Incoming};
use super::{DatabaseFlags, store_failure};
use crate::Session;
use crate::exit::Failure;
use kedge_artifact::advisory::Scope;
use kedge_feeds::dataset::Dataset;
use kedge_fetch::{LocalStore, StoreError};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A database that scans populate as needed.
pub(crate) struct OnDemandDatabase<'a> {
    store: LocalStore,
    mirror: &'a MirrorFlags,
}

impl<'a> OnDemandDatabase<'a> {
    /// Opens the database, creating its directory.
    pub(crate) fn open(database: &DatabaseFlags, mirror: &'a MirrorFlags) -> Result<Self, Failure> {
        Ok(Self { store: database.store()?, mirror })
    }

    fn current(&self) -> Result<Option<Arc<Dataset>>, Failure> {
        Ok(self.store.current().map_err(store_failure)?.map(Arc::new))
    }

    /// Fetches the missing and stale data of `scopes`. A failed download only causes a warning. If
    /// the scan needs the feed that failed, the result has a gap.
    pub(crate) async fn get(
        &self,
        session: &Session,
        scopes: &BTreeSet<Scope>,
    ) -> Result<Arc<Dataset>, Failure> {
        let mut options = self.mirror.options(&self.store)?;
        let _incoming = Incoming(options.output.clone());
        let mut lock = None;
        // Check again after taking the lock: another scan may have fetched the same data meanwhile.
        let (mut state, current) = loop {
            let (state, current) = (self.store.on_demand(), self.current()?);
            if let (None, Some(updated)) = (&state, &current) {
                return Ok(Arc::clone(updated));
            }
            let state = state.unwrap_or_default();
            options.now = crate::text::now();
            let manifest = current.as_deref().map(Dataset::manifest);
            let is_due = state.select(&mut options, scopes.clone(), manifest);
            match (current, &lock) {
                (Some(current), _) if !is_due => return Ok(current),
                (current, Some(_)) => break (state, current),
                (current, None) => match (self.lock(session).await, current) {
                    (Ok(file), _) => lock = Some(file),
                    (Err(error), Some(current)) => {
                        session.ui.warn(&format!("failed to update the database: {error}"));
                        return Ok(current);
                    }
                    (Err(error), None) => return Err(store_failure(error)),
                },
            }
        };
        let hosts: Vec<String> = options.hosts().into_iter().collect();
        if !hosts.is_empty() {
            let hosts = hosts.join(", ");
            session.ui.note(&format!(
                "Downloading vulnerability data from {hosts} (--offline prevents this)"
            ));
        }
        self.store.set_on_demand(Some(&state)).map_err(store_failure)?;
        let outcome = sync::run(session, &options, current.clone(), Some(&self.store)).await?;
        if let Some(dataset) = &outcome.dataset {
            self.store.install(dataset.manifest(), &options.output, true).map_err(store_failure)?;
        }
        state.record(&options, &outcome);
        self.store.set_on_demand(Some(&state)).map_err(store_failure)?;
        let empty = || store_failure(StoreError::Empty { path: self.store.dir().to_owned() });
        outcome.dataset.or(current).ok_or_else(empty)
    }

    async fn lock(&self, session: &Session) -> Result<kedge_fetch::FileLock, StoreError> {
        let busy = match self.store.lock_updates(false) {
            Err(busy @ StoreError::Busy { .. }) => busy,
            other => return other,
        };
        session.ui.note("Waiting for another process to update the vulnerability database");
        let store = self.store.clone();
        tokio::task::spawn_blocking(move || store.lock_updates(true)).await.unwrap_or(Err(busy))
    }
}
