//! The replicated state, driven as the consensus layer drives it: entries in, answers out.

// A failed assertion is what these panics are for.
#![allow(clippy::unwrap_used, clippy::wildcard_enum_match_arm)]

mod accounts;
mod alerts;
mod archives;
mod audit;
mod cluster;
mod determinism;
mod exceptions;
mod feeds;
mod golden;
mod identities;
mod images;
mod imports;
mod jobs;
mod keys;
mod kinds;
mod notifications;
mod parameters;
mod policies;
mod privileges;
mod queue;
mod reach;
mod registries;
mod relationships;
mod replay;
mod reports;
mod retention;
mod roles;
mod running;
mod subscriptions;
mod tag_events;
mod tags;
mod upgrade;
mod world;
