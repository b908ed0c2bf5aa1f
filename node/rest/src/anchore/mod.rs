//! `/v2` as the Anchore Enterprise v2 API has it, and the paths beside it that need no version.

pub(crate) mod errors;

mod accounts;
mod actions;
pub(crate) mod alerts;
mod annotations;
pub(crate) mod applications;
pub(crate) mod archives;
mod artifacts;
pub(crate) mod checks;
pub(crate) mod content;
mod corrections;
mod events;
pub(crate) mod feeds;
mod groups;
pub(crate) mod images;
pub(crate) mod imports;
mod integrations;
mod inventory;
pub(crate) mod keys;
pub(crate) mod lifecycle;
pub(crate) mod notifications;
pub(crate) mod policies;
mod registries;
mod relationships;
mod reporting;
mod roles;
mod saml;
mod scans;
pub(crate) mod search;
mod settings;
pub(crate) mod sources;
mod stigs;
mod subscriptions;
mod summaries;
mod system;
mod tokens;
mod usage;
pub(crate) mod users;
pub(crate) mod vulnerabilities;

use crate::frame::dispatch::Handlers;
use kedge_api::anchore::Operations;

/// The handlers of every route of this face.
pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .join(system::handlers())
        .join(accounts::handlers())
        .join(users::handlers())
        .join(roles::handlers())
        .join(groups::handlers())
        .join(saml::handlers())
        .join(keys::handlers())
        .join(tokens::handlers())
        .join(registries::handlers())
        .join(images::handlers())
        .join(content::handlers())
        .join(artifacts::handlers())
        .join(vulnerabilities::handlers())
        .join(checks::handlers())
        .join(policies::handlers())
        .join(feeds::handlers())
        .join(search::handlers())
        .join(events::handlers())
        .join(alerts::handlers())
        .join(annotations::handlers())
        .join(corrections::handlers())
        .join(actions::handlers())
        .join(notifications::handlers())
        .join(subscriptions::handlers())
        .join(inventory::handlers())
        .join(integrations::handlers())
        .join(archives::handlers())
        .join(imports::handlers())
        .join(sources::handlers())
        .join(applications::handlers())
        .join(reporting::handlers())
        .join(scans::handlers())
        .join(stigs::handlers())
        .join(relationships::handlers())
        .join(summaries::handlers())
        .join(settings::handlers())
        .join(usage::handlers())
        .join(lifecycle::handlers())
}
