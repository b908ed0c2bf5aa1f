//! The services that a node's actors, periodic tasks and handlers call.

use crate::archives::Archives;
use crate::backups::Backups;
use crate::checks::evaluator::Evaluator;
use crate::checks::joined::Joiner;
use crate::checks::matcher::Matcher;
use crate::estate::Estate;
use crate::feeds::Feeds;
use crate::identities::Identities;
use crate::images::analyzer::Analyzer;
use crate::images::imported::Imports;
use crate::images::reanalysis::Reanalysis;
use crate::images::results::Results;
use crate::notifications::Notifications;
use crate::reconcile::Reconciler;
use crate::registries::lookup::Registries;
use crate::remote::dispatch::Dispatcher;
use crate::reports::Reports;
use crate::runtime::shared::Shared;
use crate::watches::Watches;
use kedge_estate::Index;
use std::sync::Arc;

pub(crate) struct Services {
    pub(crate) shared: Arc<Shared>,
    pub(crate) registries: Arc<Registries>,
    pub(crate) watches: Arc<Watches>,
    pub(crate) archives: Archives,
    pub(crate) results: Arc<Results>,
    pub(crate) analyzer: Arc<Analyzer>,
    pub(crate) dispatcher: Dispatcher,
    pub(crate) reanalysis: Reanalysis,
    pub(crate) matcher: Arc<Matcher>,
    pub(crate) evaluator: Arc<Evaluator>,
    pub(crate) reconciler: Reconciler,
    pub(crate) joiner: Joiner,
    pub(crate) imports: Imports,
    pub(crate) feeds: Arc<Feeds>,
    pub(crate) estate: Arc<Estate>,
    pub(crate) reports: Arc<Reports>,
    pub(crate) identities: Identities,
    pub(crate) notifications: Notifications,
    pub(crate) backups: Backups,
}

impl Services {
    /// Creates all services. Fails if the feed service cannot be set up.
    pub(crate) fn new(shared: Arc<Shared>, index: Index) -> Result<Self, String> {
        let results = Arc::new(Results::new(Arc::clone(&shared)));
        let matcher = Arc::new(Matcher::new(Arc::clone(&shared)));
        let parts = || (Arc::clone(&shared), Arc::clone(&results), Arc::clone(&matcher));
        let (s, r, m) = parts();
        let evaluator = Arc::new(Evaluator::new(s, r, m));
        let feeds = Arc::new(Feeds::new(Arc::clone(&shared), Arc::clone(&matcher))?);
        let (s, r, m) = parts();
        let estate = Arc::new(Estate::new(s, r, m, index));
        let (s, m) = (Arc::clone(&shared), Arc::clone(&matcher));
        let reports = Arc::new(Reports::new(s, Arc::clone(&estate), m, Arc::clone(&evaluator)));
        let registries = Arc::new(Registries::new(Arc::clone(&shared)));
        let watches = Arc::new(Watches::new(Arc::clone(&shared), Arc::clone(&registries)));
        let identities = Identities::new(Arc::clone(&shared));
        let backups = Backups::new(Arc::clone(&shared));
        let joiner = Joiner::new(Arc::clone(&results), Arc::clone(&matcher));
        let imports = Imports::new(Arc::clone(&shared), Arc::clone(&results));
        let analyzer = Arc::new(Analyzer::new(Arc::clone(&shared), Arc::clone(&results)));
        Ok(Self {
            reanalysis: Reanalysis::new(Arc::clone(&shared), Arc::clone(&analyzer)),
            dispatcher: Dispatcher::new(
                Arc::clone(&shared),
                Arc::clone(&analyzer),
                Arc::clone(&results),
            ),
            analyzer,
            notifications: Notifications::new(Arc::clone(&shared)),
            reconciler: Reconciler::default(),
            joiner,
            imports,
            archives: Archives::new(Arc::clone(&shared), Arc::clone(&results)),
            identities,
            backups,
            shared,
            registries,
            watches,
            results,
            matcher,
            evaluator,
            feeds,
            estate,
            reports,
        })
    }
}
