//! `/kedge/v1`: what is our own.

mod admission;
mod alerts;
mod analyzers;
mod applications;
mod archives;
mod audit;
mod backup;
mod changes;
mod cluster;
mod exceptions;
pub(crate) mod feeds;
pub(crate) mod findings;
pub(crate) mod generations;
mod images;
mod imports;
mod jobs;
mod keys;
mod notifications;
mod packages;
mod parameters;
mod policies;
mod providers;
mod registries;
mod reports;
mod repositories;
mod roles;
mod running;
mod search;
mod sessions;
mod stream;
mod summary;
mod support;
mod users;
mod vex;

use crate::frame::dispatch::Handlers;
use kedge_api::kedge::Operations;

/// The handlers of every route of this face.
pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .join(analyzers::handlers())
        .join(findings::handlers())
        .join(feeds::handlers())
        .join(generations::handlers())
        .join(search::handlers())
        .join(images::handlers())
        .join(packages::handlers())
        .join(summary::handlers())
        .join(vex::handlers())
        .join(exceptions::handlers())
        .join(alerts::handlers())
        .join(notifications::handlers())
        .join(changes::handlers())
        .join(stream::handlers())
        .join(policies::handlers())
        .join(jobs::handlers())
        .join(cluster::handlers())
        .join(backup::handlers())
        .join(support::handlers())
        .join(parameters::handlers())
        .join(users::handlers())
        .join(roles::handlers())
        .join(keys::handlers())
        .join(sessions::handlers())
        .join(providers::handlers())
        .join(audit::handlers())
        .join(repositories::handlers())
        .join(registries::handlers())
        .join(admission::handlers())
        .join(running::handlers())
        .join(archives::handlers())
        .join(reports::handlers())
        .join(imports::handlers())
        .join(applications::handlers())
}
