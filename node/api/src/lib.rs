//! The REST API's operations, request and response bodies, and OpenAPI document.
//!
//! `anchore` mirrors the Anchore Enterprise v2 API (OpenAPI 2.13), called *the contract* in this
//! crate. `harbor` is Harbor's scanner adapter API, and `kedge` is the native API. Each resource
//! module declares its operations (see `operation`) and their bodies. `routes` joins their routes
//! into one table, from which the tests generate the OpenAPI document.
//!
//! The server, the CLI and the console all compile against these types, so the crate uses no HTTP
//! library, does no IO, and depends on no workspace crate except `kedge-model` (for permissions),
//! `kedge-artifact` (for times, digests and findings) and `kedge-remedy` (for fix plans). The
//! server converts between these types and the domain types; the conversion of findings is here,
//! because local scans also use it.
//!
//! Every body follows these rules:
//! - A property without a value is omitted. It is `null` only if the contract marks it nullable.
//! - Timestamps are RFC 3339 strings ending in `Z`.
//! - Native request bodies reject unknown fields. The contract's request bodies ignore unknown
//!   fields, as its clients expect; policies are the exception. Responses are parsed leniently.

#[macro_use]
pub mod operation;
#[macro_use]
mod states;

pub mod anchore;
pub mod harbor;
pub mod kedge;

pub mod contract;
pub mod error;
pub mod names;
pub mod openapi;
pub mod query;
#[cfg(test)]
mod released;
pub mod routes;

// Another crate's `cfg(test)` derives are not visible here, so the tests compile the source of
// `kedge-remedy` themselves to get its OpenAPI schemas (docs/decisions/051-layout.md).
#[cfg(test)]
#[path = "../../../storage/remedy/src/lib.rs"]
mod remedy;
#[cfg(not(test))]
use kedge_remedy as remedy;

pub use kedge_model::password;

/// Placeholder for a missing value in vulnerability report items, where clients expect every key to
/// be present.
pub const NONE_TEXT: &str = "None";

/// Returns `value`, or [`NONE_TEXT`] if it is empty.
#[must_use]
pub fn text_or_none(value: &str) -> String {
    if value.is_empty() { NONE_TEXT.to_owned() } else { value.to_owned() }
}
