//! kedge's native API, under `/kedge/v1`. It covers features and fields that the contract lacks.
//! Each submodule declares the routes and bodies of one resource.

pub mod actors;
pub mod admission;
pub mod alerts;
pub mod analyzers;
pub mod applications;
pub mod archives;
pub mod assets;
pub mod audit;
pub mod backup;
pub mod builds;
pub mod changes;
pub mod clients;
pub mod cluster;
pub mod decisions;
pub mod exceptions;
pub mod feeds;
pub mod finding_list;
pub mod findings;
pub mod fix_plan;
pub mod generations;
pub mod images;
pub mod imports;
pub mod jobs;
pub mod keys;
pub mod leases;
pub mod notifications;
pub mod packages;
pub mod parameters;
pub mod policies;
pub mod providers;
pub mod registries;
pub mod repairs;
pub mod reports;
pub mod repositories;
pub mod retention;
pub mod roles;
pub mod running;
pub mod search;
pub mod sessions;
pub mod signatures;
pub mod sources;
pub mod stream;
pub mod summary;
pub mod support;
pub mod team_roles;
pub mod teams;
pub mod triage;
pub mod trust;
pub mod users;
pub mod vex;
pub mod waivers;
pub mod weekly_report;
pub mod workers;
pub mod workloads;

join_operations!(
    analyzers,
    findings,
    feeds,
    generations,
    search,
    images,
    packages,
    summary,
    finding_list,
    assets,
    workloads,
    fix_plan,
    decisions,
    teams,
    team_roles,
    triage,
    vex,
    exceptions,
    alerts,
    notifications,
    changes,
    stream,
    policies,
    signatures,
    jobs,
    clients,
    cluster,
    backup,
    repairs,
    support,
    parameters,
    users,
    roles,
    keys,
    sessions,
    trust,
    providers,
    audit,
    repositories,
    registries,
    actors,
    admission,
    running,
    archives,
    reports,
    retention,
    weekly_report,
    builds,
    waivers,
    imports,
    sources,
    applications,
    workers,
    leases,
);
