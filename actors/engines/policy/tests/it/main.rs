//! Integration tests of the policy engine.

mod budget;
mod common;
mod compare;
mod conditions;
mod documents;
mod extras;
mod fingerprint;
mod gates;
mod history;
mod ids;
mod licenses;
mod lint;
mod lists;
mod missing_data;
mod parity;
mod ready;
mod reference;
mod sboms;
mod signatures;
mod triggers;
mod unidentified;
mod verdicts;
mod warn_until;
