//! The words of the REST interface: request and response bodies, and the table of routes.
//!
//! `anchore` has exactly the shapes of the Anchore Enterprise v2 API (OpenAPI 2.13); `kedge` is ours.
//! The server, the command line and the console all compile against these types, so the crate knows
//! no HTTP library, of our other crates only `kedge-model` with its permissions, and does no IO.
//! Conversions from and to the product's own types belong to the server.
//!
//! Rules that every body follows:
//! - a property without a value is left out, never `null`, unless the contract marks it nullable;
//! - times are RFC 3339 text ending in `Z`;
//! - request bodies of ours refuse unknown fields; those of the contract ignore them, as its clients
//!   expect, except in policies; responses are read leniently.

pub mod anchore;
pub mod harbor;
pub mod kedge;

pub mod contract;
pub mod error;
pub mod openapi;
pub mod query;
#[cfg(test)]
mod released;
pub mod routes;
mod table;

pub use kedge_model::password;

/// The literal that stands for "no value" in the items of vulnerability reports, where clients
/// index into every key.
pub const NONE_TEXT: &str = "None";

/// `value`, or [`NONE_TEXT`] when it is empty.
#[must_use]
pub fn text_or_none(value: &str) -> String {
    if value.is_empty() { NONE_TEXT.to_owned() } else { value.to_owned() }
}
