//! The Anchore Enterprise v2 API (OpenAPI 2.13): `/v2` and the unversioned paths. Each submodule
//! declares the routes and bodies of one resource. Fields that kedge adds start with `kedge_`.

pub mod accounts;
pub mod actions;
pub mod alerts;
pub mod ancestors;
pub mod annotations;
pub mod applications;
pub mod archives;
pub mod artifacts;
pub mod checks;
pub mod content;
pub mod corrections;
pub mod events;
pub mod feeds;
pub mod groups;
pub mod images;
pub mod imports;
pub mod integrations;
pub mod inventory;
pub mod keys;
pub mod lifecycle;
pub mod notifications;
pub mod policies;
pub mod registries;
pub mod relationships;
pub mod reporting;
pub mod roles;
pub mod saml;
pub mod scans;
pub mod search;
pub mod settings;
pub mod sources;
pub mod stigs;
pub mod subscriptions;
pub mod summaries;
pub mod system;
pub mod tokens;
pub mod usage;
pub mod users;
pub mod vulnerabilities;

join_operations!(
    system,
    accounts,
    users,
    roles,
    groups,
    saml,
    keys,
    tokens,
    registries,
    images,
    content,
    artifacts,
    vulnerabilities,
    checks,
    policies,
    feeds,
    search,
    events,
    alerts,
    annotations,
    corrections,
    actions,
    notifications,
    subscriptions,
    inventory,
    integrations,
    archives,
    imports,
    sources,
    applications,
    reporting,
    scans,
    stigs,
    relationships,
    summaries,
    settings,
    usage,
    lifecycle,
);
