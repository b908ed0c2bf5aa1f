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

use crate::frame::table::Handler;
use kedge_api::anchore::Handlers;

/// The handlers of every route of this face.
pub(crate) fn handlers() -> Handlers<Handler> {
    Handlers {
        system: system::handlers(),
        accounts: accounts::handlers(),
        users: users::handlers(),
        roles: roles::handlers(),
        groups: groups::handlers(),
        saml: saml::handlers(),
        keys: keys::handlers(),
        tokens: tokens::handlers(),
        registries: registries::handlers(),
        images: images::handlers(),
        content: content::handlers(),
        artifacts: artifacts::handlers(),
        vulnerabilities: vulnerabilities::handlers(),
        checks: checks::handlers(),
        policies: policies::handlers(),
        feeds: feeds::handlers(),
        search: search::handlers(),
        events: events::handlers(),
        alerts: alerts::handlers(),
        annotations: annotations::handlers(),
        corrections: corrections::handlers(),
        actions: actions::handlers(),
        notifications: notifications::handlers(),
        subscriptions: subscriptions::handlers(),
        inventory: inventory::handlers(),
        integrations: integrations::handlers(),
        archives: archives::handlers(),
        imports: imports::handlers(),
        sources: sources::handlers(),
        applications: applications::handlers(),
        reporting: reporting::handlers(),
        scans: scans::handlers(),
        stigs: stigs::handlers(),
        relationships: relationships::handlers(),
        summaries: summaries::handlers(),
        settings: settings::handlers(),
        usage: usage::handlers(),
        lifecycle: lifecycle::handlers(),
    }
}
