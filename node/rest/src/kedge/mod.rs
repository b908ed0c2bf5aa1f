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

use crate::frame::table::Handler;
use kedge_api::kedge::Handlers;

/// The handlers of every route of this face.
pub(crate) fn handlers() -> Handlers<Handler> {
    Handlers {
        analyzers: analyzers::handlers(),
        findings: findings::handlers(),
        feeds: feeds::handlers(),
        generations: generations::handlers(),
        search: search::handlers(),
        images: images::handlers(),
        packages: packages::handlers(),
        summary: summary::handlers(),
        vex: vex::handlers(),
        exceptions: exceptions::handlers(),
        alerts: alerts::handlers(),
        notifications: notifications::handlers(),
        changes: changes::handlers(),
        stream: stream::handlers(),
        policies: policies::handlers(),
        jobs: jobs::handlers(),
        cluster: cluster::handlers(),
        backup: backup::handlers(),
        support: support::handlers(),
        parameters: parameters::handlers(),
        users: users::handlers(),
        roles: roles::handlers(),
        keys: keys::handlers(),
        sessions: sessions::handlers(),
        providers: providers::handlers(),
        audit: audit::handlers(),
        repositories: repositories::handlers(),
        registries: registries::handlers(),
        admission: admission::handlers(),
        running: running::handlers(),
        archives: archives::handlers(),
        reports: reports::handlers(),
        imports: imports::handlers(),
        applications: applications::handlers(),
    }
}
