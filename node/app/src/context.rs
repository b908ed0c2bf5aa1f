//! The context that every handler receives.
//!
//! Its methods cover what all areas need: reading the state (here), authorization (`identity`) and
//! proposing commands (`propose`). Feature code does not belong here.

use crate::callers::Callers;
use crate::error::AppError;
use crate::limits::{LISTS_READ_MAX, UPLOADS_MAX};
use crate::options::Options;
use crate::{access, activity, assets, blocking, findings, reporting, runtime, system, upload};
use kedge_actors::system::System;
use kedge_actors::watches::Defaults;
use kedge_artifact::image::Platform;
use kedge_artifact::time::Timestamp;
use kedge_cluster::Handle;
use kedge_model::tokens::AccountName;
use kedge_state::account::{self, AccountKey};
use std::ops::Deref;
use std::sync::{Arc, Weak};
use tokio::sync::Semaphore;

/// A handle to the running node. Cheap to clone.
#[derive(Clone)]
pub struct Context(Arc<Shared>);

/// The fields of a [`Context`]. Only an area can access the fields of its own `State`.
pub struct Shared {
    system: System,
    options: Options,
    /// Limits concurrent calls of [`Context::read_blocking`].
    lists: Arc<Semaphore>,
    /// The platform to select from an image index by default.
    pub(crate) platform: Platform,
    pub(crate) callers: Callers,
    pub(crate) uploads: Arc<Semaphore>,
    pub(crate) documents: upload::Limits,
    pub(crate) access: access::State,
    pub(crate) activity: activity::State,
    pub(crate) assets: assets::State,
    pub(crate) findings: findings::State,
    pub(crate) reporting: reporting::State,
    pub(crate) runtime: runtime::State,
    pub(crate) monitoring: system::State,
}

/// A handle for background tasks, which must not keep the node alive.
#[derive(Clone)]
pub(crate) struct WeakContext(Weak<Shared>);

impl WeakContext {
    pub(crate) fn upgrade(&self) -> Option<Context> {
        self.0.upgrade().map(Context)
    }
}

impl Deref for Context {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.0
    }
}

impl Context {
    pub(crate) fn new(system: System, options: Options) -> Result<Self, AppError> {
        let platform = options.platform()?;
        let image_bytes_max = options.image_compressed_mb_max.saturating_mul(1 << 20);
        system.watches().set_defaults(Defaults { platform: platform.clone(), image_bytes_max });
        Ok(Self(Arc::new(Shared {
            system,
            options,
            lists: Arc::new(Semaphore::new(LISTS_READ_MAX)),
            platform,
            callers: Callers::default(),
            uploads: Arc::new(Semaphore::new(UPLOADS_MAX)),
            documents: upload::Limits::default(),
            access: access::State::new()?,
            activity: activity::State::default(),
            assets: assets::State::default(),
            findings: findings::State::default(),
            reporting: reporting::State::default(),
            runtime: runtime::State::default(),
            monitoring: system::State::default(),
        })))
    }

    /// The node's actors.
    #[must_use]
    pub fn system(&self) -> &System {
        &self.system
    }

    #[must_use]
    pub fn options(&self) -> &Options {
        &self.options
    }

    /// The replicated state.
    pub(crate) fn handle(&self) -> &Handle {
        self.system.handle()
    }

    pub(crate) fn now(&self) -> Timestamp {
        Timestamp(self.handle().now_ms())
    }

    /// Returns the key under which this node caches an account's data.
    pub(crate) fn account_key(&self, name: &AccountName) -> Result<AccountKey, AppError> {
        Ok(self.handle().read(|view| account::key(view, name))?)
    }

    /// Reads many rows on a blocking thread. At most [`LISTS_READ_MAX`] such reads run at a time.
    pub(crate) async fn read_blocking<R, E>(
        &self,
        read: impl FnOnce(&Handle) -> Result<R, E> + Send + 'static,
    ) -> Result<R, AppError>
    where
        R: Send + 'static,
        E: Into<AppError> + Send + 'static,
    {
        let permit = Arc::clone(&self.lists).acquire_owned().await;
        let permit = permit.expect("the semaphore is never closed");
        let handle = self.handle().clone();
        // The read holds the permit, so it still counts if the request is canceled.
        blocking(move || {
            let _permit = permit;
            read(&handle)
        })
        .await?
        .map_err(Into::into)
    }

    pub(crate) fn downgrade(&self) -> WeakContext {
        WeakContext(Arc::downgrade(&self.0))
    }
}
