//! The `show` and `act` functions of the pages. [`crate::routes`] maps paths to them.

pub(crate) mod access;
pub(crate) mod admission;
pub(crate) mod alerts;
pub(crate) mod applications;
pub(crate) mod archive;
pub(crate) mod asset;
pub(crate) mod assets;
pub(crate) mod audit;
pub(crate) mod builds;
pub(crate) mod cluster;
pub(crate) mod corrections;
pub(crate) mod decisions;
pub(crate) mod events;
pub(crate) mod feeds;
pub(crate) mod findings;
pub(crate) mod fix_plan;
pub(crate) mod image;
pub(crate) mod jobs;
pub(crate) mod notifications;
pub(crate) mod overview;
pub(crate) mod packages;
pub(crate) mod policies;
pub(crate) mod reference;
pub(crate) mod registries;
pub(crate) mod reports;
pub(crate) mod repositories;
pub(crate) mod search;
pub(crate) mod signers;
pub(crate) mod sources;
pub(crate) mod start;
pub(crate) mod system;
pub(crate) mod teams;
pub(crate) mod triage_settings;
mod unidentified;
pub(crate) mod vulnerabilities;
pub(crate) mod waivers;
pub(crate) mod workloads;

/// Path of the setup page.
pub(crate) const START: &str = "/start";
